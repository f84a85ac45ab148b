//! Explains one run or instant, for `belfry why`.
//!
//! A *fact* is one line of the explanation, such as "It was recorded on time". The node collects the [`facts`] about the row, the
//! [`holders`] of the slots that it waits for, and its [`period()`]. Then [`complete_by`] adds the text and the steps.

mod advice;
mod chain;
pub mod facts;
pub mod holders;
mod period;
mod repairs;

#[cfg(test)]
mod tests;

pub(crate) use advice::on_waiting;
pub use advice::{bears_on, complete, complete_by, period_sentence, wait};
pub use chain::{left_out, passed};
pub use period::{covering, period};
