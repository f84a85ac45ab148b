//! Attempts.

mod begins;
mod completions;
mod durations;
mod endings;
mod late_ends;
mod leases;
mod unfinished;
mod verdicts;

pub(crate) use endings::{add, ended_by, failed_at};
