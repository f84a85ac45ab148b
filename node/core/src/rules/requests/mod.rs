//! Requests.

mod answers;
mod audit;
