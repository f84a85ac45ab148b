//! The story of one run or instant: its facts in order, its headline, and the next steps.

mod advice;
mod chain;
pub mod facts;
pub mod holders;
mod period;
mod repairs;

#[cfg(test)]
mod tests;

pub(crate) use advice::on_waiting;
pub use advice::{bears_on, complete, complete_by, wait};
pub use chain::{left_out, passed};
pub use period::{covering, period};
