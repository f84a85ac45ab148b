//! Firing.

mod instants;
mod max_runs;
mod merges;
mod next_instant;
mod triggers;
mod waiting;
mod zones;

pub(crate) use next_instant::retime_of;
pub(crate) use waiting::APART_MAX;

pub use merges::{Merges, Standing, first_instant, wanted_at};
pub use triggers::MANUAL_WAITING_MAX;
