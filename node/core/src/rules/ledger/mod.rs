//! Ledger.

mod pruning;
mod start;

pub use start::starts_at;
