//! The client and the executor runtime against a fake cluster that the test controls.

#![allow(clippy::unwrap_used, reason = "these are tests; clippy does not see it of their fakes")]

mod client;
mod executor;
mod fake_api;
mod fake_health;
mod fake_leader;
mod network;
mod schedules;
mod silence;
