//! The rules that were last in force at feature level 8.

mod schedules;
mod stale_runs;
