//! Faults of every kind, on real processes: one test reads as one scenario.
//!
//! No run may be lost or doubled in any of them. The tests compare the file that the commands wrote with the
//! ledger (`belfry_tests::judge`), and check the history of reads and writes (`belfry_tests::history`). Each
//! test shows that its fault really happened. The faults that need root are in `tests/machine`.

#![allow(clippy::unwrap_used, reason = "these are tests")]

mod kill;
mod log;
mod slow;
mod stall;
