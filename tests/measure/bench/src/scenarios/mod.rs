//! The scenarios. Most run `belfry bench …` against a cluster of real processes. Some also control the
//! processes: they kill a node or restart the cluster.

mod bench;
mod chains;
mod cold_start;
mod instant;
mod kill;
mod tenants;
mod tenfold;

pub use bench::{Bench, Figures, Interval};
pub use cold_start::{ColdStart, cold_start, restart};
pub use kill::{Failure, Kill, kill_the_leader};
pub use tenants::{Tenants, storm_beside_others};
pub use tenfold::Thing;

/// The smaller numbers of things in a comparison with ten times as many. Most cost about a second of CPU.
const TENFOLD: [(Thing, u64); 11] = [
    (Thing::Schedule, 10_000),
    (Thing::Executor { slots: 1, runs: 30 }, 100),
    (Thing::Executor { slots: 16, runs: 100 }, 100),
    (Thing::Namespace, 1_000),
    (Thing::Calendar, 1_000),
    (Thing::Pool, 1_000),
    (Thing::Line, 5_000),
    // Ten times these are the limits: of the schedules after one schedule, of its items, and of a set.
    (Thing::Link, 1_000),
    (Thing::Item, 1_000),
    (Thing::Repair, 1_000),
    (Thing::Declared, 25),
];

/// The sizes of all scenarios.
#[derive(Clone, Debug)]
pub struct Sizes {
    /// Schedules that are due at once.
    pub storms: Vec<u64>,
    /// Runs in the storm of one tenant beside which the lag of others is measured.
    pub tenants: u64,
    /// Runs in the storm that is compared with PostgreSQL.
    pub beside: u64,
    /// Runs of that storm that PostgreSQL does one by one.
    pub one_by_one: u64,
    /// Rounds in which the two are measured in turn, and in which things are compared with ten times as many.
    pub rounds: u32,
    /// Runs per second, and the number of seconds.
    pub steady: (u64, u64),
    /// Seconds in each of which one run is due alone.
    pub alone: u64,
    /// Calls of each kind.
    pub crud: u64,
    /// Schedules that are made in batches.
    pub bulk: u64,
    /// Schedules that are due when leadership moves, and how often each case is repeated.
    pub failover: (u64, u32),
    /// Sleeping schedules, whose cost is measured, and a start with them.
    pub asleep: u64,
    /// Schedules that are deleted, and moved: few and many.
    pub change: [u64; 2],
    /// Schedules that sleep beside a storm, from few to many.
    pub growth: Vec<u64>,
    /// Runs in the storm beside these schedules.
    pub growth_storm: u64,
    /// Rows that one day leaves in the ledger: more than the storm itself leaves.
    pub history_day: u64,
    /// Things whose cost is compared with that of ten times as many, and their number.
    pub tenfold: Vec<(Thing, u64)>,
}

impl Sizes {
    /// The sizes that the targets are for.
    pub fn full() -> Self {
        Self {
            storms: vec![1_000, 10_000, 100_000, 1_000_000],
            tenants: 1_000_000,
            beside: 100_000,
            one_by_one: 10_000,
            rounds: 5,
            steady: (10_000, 300),
            alone: 100,
            crud: 10_000,
            bulk: 100_000,
            failover: (10_000, 5),
            asleep: 1_000_000,
            change: [10_000, 1_000_000],
            growth: vec![10_000, 100_000, 1_000_000],
            growth_storm: 10_000,
            // Thirty days have nine tenths of the rows that the ledger keeps.
            history_day: 30_000,
            tenfold: TENFOLD.to_vec(),
        }
    }

    /// Sizes for some minutes. They show that all scenarios work, and orders of magnitude.
    pub fn quick() -> Self {
        Self {
            storms: vec![1_000, 10_000],
            tenants: 10_000,
            beside: 10_000,
            one_by_one: 2_000,
            rounds: 2,
            steady: (500, 10),
            alone: 10,
            crud: 1_000,
            bulk: 20_000,
            // A smaller storm is over before the leader is killed.
            failover: (10_000, 1),
            asleep: 5_000,
            change: [1_000, 5_000],
            growth: vec![0, 1_000, 5_000],
            growth_storm: 1_000,
            history_day: 2_000,
            tenfold: TENFOLD.map(|(thing, few)| (thing, few / 10)).to_vec(),
        }
    }
}
