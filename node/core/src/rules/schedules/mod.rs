//! Schedules.

mod deletion;
mod edits;
mod names;
mod pauses;

pub(crate) use names::NAMESAKES_MAX;
