//! Tests of whole systems: real processes and real faults, judged by the lines that the executed commands
//! write.
//!
//! - [`binary`] builds the programs under test, and gives the test a [`deadline`].
//! - [`commands`] runs the CLI, and [`examples`] the examples of the Rust SDK.
//! - [`cluster`] starts, stalls, kills and restarts nodes and executors, each ended by its own process id.
//! - [`port`] reserves the ports of nodes and other servers.
//! - [`netns`] is a network of namespaces that can be cut and made to lose packets, [`proxy`] one that
//!   delays.
//! - [`disk`] is a disk that gets full, and files that are damaged. [`slow_syncs`] is a disk that is slow.
//! - [`rolling`] is a rolling deploy under load, with an [`executor`] of its own. [`chain`] adds chains and items to it.
//! - [`mixed`] is a cluster of two releases, through elections and snapshots.
//! - [`journal`] is a file to which every run appends a line. It shows the real runs, independently of the
//!   ledger.
//! - [`ledger`] reads the rows of a cluster through the SDK, [`judge`] compares them with the journal.
//! - [`usage`] measures the memory, the CPU and the disk space of processes.
//! - [`scenario`] is the common begin and end of tests: schedules that fire every second, and the verdict.
//! - [`kubernetes`] is a small API server that keeps Jobs, and fails on request.
//! - [`browser`] is a browser without a screen, for the dashboard. [`prefix`] serves it below a path.
//! - [`provider`] is an OpenID provider, for single sign-on.
//! - [`limits`] lets one team take each limit to its maximum, beside another.
//! - [`by_hand`] makes schedules that run only when they are triggered.
//! - [`writes`] makes writes and reads through the SDK, [`history`] checks the answers.

pub mod binary;
pub mod browser;
pub mod by_hand;
pub mod chain;
pub mod cluster;
pub mod commands;
pub mod creation;
pub mod deadline;
pub mod disk;
pub mod examples;
pub mod executor;
pub mod history;
pub mod journal;
pub mod judge;
pub mod kubernetes;
pub mod ledger;
pub mod limits;
pub mod mixed;
pub mod netns;
pub mod port;
pub mod prefix;
pub mod provider;
pub mod proxy;
pub mod receivers;
pub mod rolling;
pub mod scenario;
pub mod secured;
pub mod securing;
pub mod slow_syncs;
pub mod usage;
pub mod writes;
