//! Turns.

mod freezes;
mod lanes;
mod places;
mod ready;
mod reconcile;
mod start_deadlines;

pub(crate) use start_deadlines::start_deadline_of;
