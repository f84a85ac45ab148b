//! The rules that were last in force at feature level 6, where schedules have no coverage.

mod attempts;
mod coverage;
mod firing;
mod records;
mod schedules;

pub(crate) use coverage::pruned_from;
