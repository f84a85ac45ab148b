//! Replication: keeps the state machine equal on all nodes, and on their disks.
//!
//! ```text
//!   raft ──► { store, codec }
//! ```
//! The server sees [`raft::Replica`]: propose, read, watch leadership. This crate knows no caller and no executor.
//! The clock, the random numbers and the owners of tasks are here because consensus is their lowest user.

pub mod clock;
pub mod codec;
pub mod raft;
pub mod random;
pub mod release;
pub mod store;
pub mod tasks;
