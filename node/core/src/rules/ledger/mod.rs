//! Ledger.

mod pruning;
mod reports;
mod rows;
mod start;

pub use rows::UNKNOWN_KEPT_MAX;
pub use start::starts_at;
