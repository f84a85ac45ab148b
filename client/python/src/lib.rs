//! The Rust part of the Python package `belfry`: the executor and the client of the Rust SDK, as Python calls them.
//!
//! ```text
//!  threads of Python                        threads of Rust
//!    main thread ── events() ◄── mailbox ──┐
//!    log thread  ── lines()  ◄── mailbox ──┤
//!    threads     ── next()   ◄── pool ─────┼── handlers ── executor of the SDK ── node
//!    event loop  ── runs()   ◄── mailbox ──┘
//! ```
//!
//! - PY-1: no thread of Rust calls Python. Python's threads come and take what is ready, so the SDK never waits for
//!   the interpreter lock, and the interpreter can end at any time.
//! - PY-2: no thread waits in Rust while it holds the interpreter lock.
//! - PY-3: the code of a run that was given up before it began does not begin.

mod answer;
mod attempt;
mod call;
mod client;
mod engine;
mod errors;
mod handlers;
mod log;
mod mailbox;
mod memory;
mod options;
mod pool;
mod process;
mod repair;
mod schedule;

/// The module `belfry._belfry`. Forks and interrupts rely on the interpreter lock.
#[pyo3::pymodule(gil_used = true)]
mod _belfry {
    #[pymodule_export]
    use crate::attempt::{Attempt, Overdue};
    #[pymodule_export]
    use crate::call::{Call, Inbox};
    #[pymodule_export]
    use crate::client::{Client, Pages};
    #[pymodule_export]
    use crate::engine::Engine;
    #[pymodule_export]
    use crate::memory::Memory;
    #[pymodule_export]
    use crate::pool::Seat;
    #[pymodule_export]
    use crate::process::forked;
    #[pymodule_export]
    use crate::repair::Repair;
    #[pymodule_export]
    use crate::schedule::DeclaredSet;
}
