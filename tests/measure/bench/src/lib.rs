//! Benchmarks of whole clusters, and of a baseline to compare them with.
//!
//! ```text
//!   bin/report ──► scenarios ──► `belfry bench … -o json`, on clusters of real processes
//!             ├──► postgres      the design that people use today, on a server of its own
//!             └──► page, chart   the table and the picture of these figures, as pure functions
//! ```
//!
//! - FIGURES-1: a scenario with a missed or a doubled run has failed, whatever its speed.
//! - FIGURES-2: figures that stand side by side were measured in the same round, one after the other.
//! - FIGURES-3: the page says which figures could not be measured. It never takes a figure from an earlier
//!   time.

#![cfg(feature = "measure")]

pub mod chart;
pub mod machine;
pub mod page;
pub mod postgres;
pub mod scenarios;
