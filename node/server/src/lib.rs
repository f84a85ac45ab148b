//! The daemon around the core.
//!
//! ```text
//!   { node, offline } ──► web ──► { api, admin } ──► notify ──► inquiry ──► { leader, liveness } ──► access ──► { errors, clock_guard }
//! ```
//! The other modules stand beside the picture: all may use them, and they use nothing in it. Below all of them lies the
//! crate `belfry-replica`, with [`raft::Replica`]: propose, read, watch leadership.
//!
//! - LAYER-1: no module imports from one that stands left of it.

pub mod access;
pub mod admin;
pub mod api;
mod channels;
pub mod clock;
mod clock_guard;
pub mod config;
pub mod errors;
mod freeze;
pub mod inquiry;
pub mod issuers;
pub mod keyring;
#[cfg(test)]
mod layers;
pub mod leader;
mod level_guard;
pub mod liveness;
pub mod memory;
pub mod metrics;
pub mod node;
pub mod notify;
pub mod offline;
mod outbound;
pub mod process;
pub mod shares;
pub mod timings;
pub mod traces;
pub mod transport;
mod web;

pub use belfry_diagnosis::names;
pub use belfry_replica::{codec, raft, random, release, store, tasks};
