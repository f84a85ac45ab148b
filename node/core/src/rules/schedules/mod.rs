//! Schedules.

mod edits;
mod pauses;

pub(crate) use edits::{NAMESAKES_MAX, retime_of};
