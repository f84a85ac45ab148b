//! The baseline: a scheduler as many teams build it on the database that they have.
//!
//! One table has the schedules with the time of the next run, and an index on it. Workers claim due schedules
//! with `FOR UPDATE SKIP LOCKED`, move them on, write a row with a lease for each run, and commit. After the
//! work they mark the rows as complete. They claim a thousand at once, as few teams do, and one by one, as
//! most do.
//!
//! The baseline is one server that replicates nothing and dispatches nothing over a network. So it has less
//! work than a cluster of Belfry.

mod driver;
mod server;

pub use driver::{Measured, Storm};
pub use server::Server;
