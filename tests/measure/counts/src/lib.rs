//! Counts the cost of one run and of one created schedule. Unlike times, counts do not depend on the load of the machine.
//!
//! ```text
//!   main ──► valgrind ──► work ──► node      the shipping node, client and executor on one thread
//!               └───────► stages             the stage of each call stack
//!   tests/pins ─────────► work               allocations and bytes alone, with simulated timers
//! ```

mod node;
pub mod stages;
pub mod valgrind;
pub mod work;
