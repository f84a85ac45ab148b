//! Objects.

mod accounts;
mod calendars;
mod channels;
mod edits;
mod limits;
mod sessions;
