//! The workload of a seed, and the seeds that the gate always runs: together they see every kind of fault.

/// The fixed seeds of the gate. A seed that has failed at night joins them with its fix.
pub const FIXED: &[u64] = &[1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 32, 2944, 5010];

/// The people who use the cluster in a simulation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum Workload {
    /// Users change schedules, and check every answer. The ledger keeps all rows, and the invariants read them.
    Requests,
    /// Operators look after schedules, and a witness judges the work. Rows are dropped, and the cluster may be restored.
    Periods,
    /// The executors of a service declare its schedules, through rollouts, roll-backs and crash loops.
    Service,
}

impl Workload {
    /// The workload of a seed: every third one has operators, and every sixteenth of the others a service.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        match (seed % 3, seed % 16) {
            (0, _) => Self::Periods,
            (_, 0) => Self::Service,
            _ => Self::Requests,
        }
    }
}
