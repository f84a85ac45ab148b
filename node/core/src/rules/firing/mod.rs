//! Firing.

mod instants;
mod merges;
mod triggers;
mod zones;

pub(crate) use instants::APART_MAX;

pub use merges::{Merges, Standing, first_instant, wanted_at};
pub use triggers::MANUAL_WAITING_MAX;
