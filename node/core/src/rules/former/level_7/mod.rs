//! The rules that were last in force at feature level 7, where chains have no chores and nothing is repaired.

mod chains;
mod coverage;
mod firing;
mod guard;
mod records;
mod turns;

pub(crate) use coverage::kind_until_7;
