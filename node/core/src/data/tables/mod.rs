//! The parts that a [`State`](crate::state::State) is made of. They keep order, find quickly and take little
//! memory; no rule of a schedule is here.
//!
//! ```text
//!   records by handle     table ◄── runs ◄── ended (packed)     answers · definitions · noted
//!   schedules             slot (with its lanes) · names · due
//!   sets of handles       bitset ◄── run_id_set · handle_set    run_set (a few)
//!   other indexes         rows · leases · outputs · counts · item_definitions · object_names
//! ```

mod answers;
mod bitset;
mod counts;
mod definitions;
mod due;
mod ended;
mod handle_set;
mod item_definitions;
mod leases;
mod names;
mod noted;
mod object_names;
mod outputs;
mod row_counts;
mod rows;
mod run_id_set;
mod run_set;
mod runs;
mod slot;
mod table;

pub(crate) use answers::{AnswerList, Answers};
pub(crate) use counts::Counts;
pub(crate) use definitions::{ByDefinition, Definitions};
pub(crate) use item_definitions::ItemDefinitions;
pub(crate) use names::{NameIndex, NameList};
pub(crate) use noted::{CallerChanges, Noted};
pub(crate) use object_names::ObjectNames;
pub(crate) use outputs::{Outputs, Reports};
pub(crate) use row_counts::RowCounts;
pub(crate) use rows::{RowIndex, identity_of};
pub(crate) use run_set::RunSet;
pub(crate) use runs::{ALL as ALL_RUNS, Runs};
pub(crate) use slot::{Alone, Lanes, Ready, Slot};
pub(crate) use table::Table;

pub use due::DueIndex;
pub use leases::LeaseIndex;
pub use run_id_set::RunIdSet;
