//! The data: commands and their results, the records of the state, and the tables that hold them.
//!
//! No file here knows [`State`](crate::State). A function here reads or changes only the values that it is given.

pub mod account;
pub mod answer;
pub(crate) mod archive;
pub mod backfill;
pub mod chain;
pub mod change;
pub mod channel;
pub mod chores;
pub mod command;
pub mod coverage;
pub(crate) mod deadline;
pub mod definition;
pub mod digest;
pub mod each;
pub mod feature;
pub mod ids;
pub mod object;
pub(crate) mod owner;
pub mod params;
pub mod recovery;
pub(crate) mod repair;
pub mod run;
pub mod schedule;
pub(crate) mod stored;
pub(crate) mod tables;
pub(crate) mod weight;
pub mod zones;
