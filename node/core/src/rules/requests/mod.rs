//! Requests.

mod answers;
