//! Remedies.

mod backfills;
mod repairs;
mod repeats;

pub use repeats::Repeats;
