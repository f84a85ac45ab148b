//! The state, and the rules that change it. `actions.rs` names the rule for each action.
//!
//! Each folder is a subject, and its header says which part of the state it owns. Other folders change that part only
//! through its functions. For the indexes and the coverage, the compiler sees to that. `tests/layers.rs` does for the fields
//! of a schedule.
//!
//! Decisions are functions of values, of `&State`, or of `&Step` where the clock counts. The methods that take `&mut self`
//! carry them out.

mod actions;

mod archives;
mod attempts;
mod chains;
mod coverage;
mod firing;
mod former;
mod items;
mod ledger;
mod objects;
mod owners;
mod remedies;
mod requests;
mod schedules;
mod state;
mod turns;

use state::Step;

pub use chains::LeftOut;
pub use firing::{MANUAL_WAITING_MAX, Merges, Standing, first_instant, wanted_at};
pub use items::ItemChanges;
pub use ledger::{UNKNOWN_KEPT_MAX, starts_at};
pub(crate) use remedies::Outstanding;
pub use remedies::Repeats;
pub use state::{COUNTER_GAP, LATE_AFTER_MS, Restoration, RestoreTally, State, counter_after_restore};
