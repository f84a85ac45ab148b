//! The shipping code — core, raft glue, leader, API, the SDK's client and executor runtime — as a whole
//! cluster in one process, from one seed.
//!
//! ```text
//!   seed ─► chance ─► faults ──► turmoil: hosts, time, network ──► n1 n2 n3 (Node), e1 e2 (Executor), users (Client)
//!                        └─────► disks that lose unsynced changes, clocks that are wrong
//!   every 250 ms, and at the end: invariants ◄── replicas, starts by executors ── record ──► trace and its hash
//! ```
//! - A seed gives the same trace in every process. Time is turmoil's, chance is seeded (`chance`, and
//!   `random` in server and SDK), no other thread runs beside the simulation (`disk`), and every
//!   iteration has an order.
//!   It needs `--cfg tokio_unstable` (`.cargo/config.toml`): only so does tokio seed its own choices.
//! - Not simulated: the files of the log and sled (their in-memory twins stand for them), the admin port,
//!   channels, processes.
//!
//! `README.md` beside this crate tells how to run it, replay a seed and read a trace.

pub mod chance;
pub mod clock;
pub mod disk;
pub mod executor;
pub mod faults;
pub mod invariants;
pub mod net;
pub mod node;
pub mod record;
pub mod restore;
pub mod run;
pub mod seeds;
pub mod slow;
pub mod users;
pub mod witness;

#[cfg(not(tokio_unstable))]
compile_error!(
    "tokio seeds its choices only with --cfg tokio_unstable: see .cargo/config.toml, or unset RUSTFLAGS"
);
