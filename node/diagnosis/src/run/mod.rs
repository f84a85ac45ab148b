//! The story of one run or instant: its facts in order, its headline, and the next steps.

mod advice;
pub mod facts;
pub mod holders;

#[cfg(test)]
mod tests;

pub use advice::{bears_on, complete, wait};
