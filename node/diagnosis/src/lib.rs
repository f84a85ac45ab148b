//! Says what is wrong and what to do about it. Everything here is a pure function: no clock, no I/O, no Raft.

pub mod names;
pub mod output;
pub mod words;
