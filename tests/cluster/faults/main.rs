//! Faults of every kind, on real processes: one test reads as one scenario.
//!
//! No run may be lost or doubled in any of them. The tests compare the file that the commands wrote with the
//! ledger (`belfry_tests::judge`), and check the history of reads and writes (`belfry_tests::history`). Each
//! test shows that its fault really happened. A file that needs root or a tool says so.

#![allow(clippy::unwrap_used, reason = "these are tests")]

mod checkpoint;
mod clock;
mod crash;
mod disk;
mod failover;
mod kill;
mod log;
mod partition;
mod power;
mod slow;
mod slow_link;
mod stall;
