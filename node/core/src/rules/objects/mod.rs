//! Objects.

mod channels;
mod edits;
mod sessions;
