//! Limits on the runs that a pool or a namespace has under way at once.
//!
//! Runs are under way when they are offered, when an executor has asked to begin them and the
//! ledger has not answered, and while they run. The ledger counts those that run. Asking it under
//! the same lock makes the sum exact.

use std::collections::BTreeSet;

use belfry_core::RunId;
use tokio::time::Instant;

use super::allowance::{Allowance, Rate};
use super::executor::count;
use super::lanes::Lane;
use super::slab::Id;
use super::why::Waiting;

/// The limits of a pool.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) struct PoolLimits {
    /// Runs under way at once.
    pub(crate) slots: Option<u32>,
    /// Starts in a period.
    pub(crate) rate: Option<Rate>,
    /// No run starts while this is true.
    pub(crate) paused: bool,
}

/// The limits of a namespace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct NamespaceLimits {
    /// Its share where several namespaces wait for the same executors, relative to the others. 0 counts as 1.
    pub(crate) weight: u32,
    /// Runs under way at once.
    pub(crate) max_running: Option<u32>,
}

impl Default for NamespaceLimits {
    fn default() -> Self {
        Self { weight: 1, max_running: None }
    }
}

/// Offered runs, and begins without an answer.
#[derive(Default, Debug)]
pub(super) struct UnderWay {
    pub(super) offered: u32,
    /// Kept only where there is a limit. Some of these runs may have begun already.
    pub(super) beginning: BTreeSet<RunId>,
    /// The size of `beginning` above which it is compared with the ledger.
    confirm_above: usize,
}

/// Begins that may gather before they are compared with the ledger: a few log entries of them.
const UNCONFIRMED_MIN: usize = 4096;

impl UnderWay {
    /// True if `beginning` is due for a comparison with the ledger. A comparison looks at all entries, so
    /// their number must have doubled since the last one.
    pub(super) fn is_crowded(&self) -> bool {
        self.beginning.len() > self.confirm_above.max(UNCONFIRMED_MIN)
    }

    /// Notes that `beginning` was just compared with the ledger.
    pub(super) fn confirmed(&mut self) {
        self.confirm_above = 2 * self.beginning.len();
    }

    fn with(&self, running: u32) -> u32 {
        self.offered.saturating_add(count(&self.beginning)).saturating_add(running)
    }
}

/// Decides how many runs a pool takes.
#[derive(Default, Debug)]
pub(super) struct PoolGate {
    limits: PoolLimits,
    allowance: Option<Allowance>,
    /// The pool's own budget for catch-up, which replaces that of the cluster (CATCH-1).
    pub(super) budget: Option<Allowance>,
    pub(super) under_way: UnderWay,
}

impl PoolGate {
    /// Changes the limits. The cluster's budget has `shared` starts a second.
    pub(super) fn set(&mut self, limits: PoolLimits, shared: u32) {
        self.limits = limits;
        let budget = limits.rate.and_then(|rate| rate.own_budget(shared));
        for (rate, allowance) in [(limits.rate, &mut self.allowance), (budget, &mut self.budget)] {
            match (rate, allowance) {
                (None, allowance) => *allowance = None,
                (Some(rate), Some(allowance)) => allowance.set(rate),
                (Some(rate), allowance) => *allowance = Some(Allowance::new(rate)),
            }
        }
    }

    pub(super) fn has_slots(&self) -> bool {
        self.limits.slots.is_some()
    }

    pub(super) fn is_open(&self) -> bool {
        self.limits == PoolLimits::default()
    }

    /// The number of further runs that the pool takes, or the reason why it takes none.
    pub(super) fn free(&self, now: Instant, running: impl FnOnce() -> u32) -> Result<u32, Waiting> {
        let PoolLimits { slots, rate, paused } = self.limits;
        if paused {
            return Err(Waiting::PoolPaused);
        }
        let mut free = u32::MAX;
        if let Some(slots) = slots {
            let in_use = self.under_way.with(running());
            if in_use >= slots {
                return Err(Waiting::PoolFull { in_use, slots });
            }
            free = slots - in_use;
        }
        if let (Some(_), Some(allowance)) = (rate, &self.allowance) {
            let left = allowance.left(now);
            if left == 0 {
                return Err(Waiting::PoolRate { until: allowance.next_at(now) });
            }
            free = free.min(left);
        }
        Ok(free)
    }

    pub(super) fn draw(&mut self, now: Instant, count: u32) {
        if let Some(allowance) = &mut self.allowance {
            allowance.draw(now, count);
        }
    }
}

/// Decides how many runs a namespace takes.
#[derive(Default, Debug)]
pub(super) struct NamespaceGate {
    pub(super) limits: NamespaceLimits,
    pub(super) under_way: UnderWay,
    /// Lanes set aside because the namespace is full.
    pub(super) parked: Vec<Id<Lane>>,
    /// The number of pools in which the namespace has lanes.
    pub(super) pools: usize,
}

impl NamespaceGate {
    /// The number of further runs that the namespace takes, or the reason why it takes none.
    pub(super) fn free(&self, running: impl FnOnce() -> u32) -> Result<u32, Waiting> {
        let Some(max) = self.limits.max_running else { return Ok(u32::MAX) };
        let in_use = self.under_way.with(running());
        if in_use >= max { Err(Waiting::NamespaceFull { in_use, max }) } else { Ok(max - in_use) }
    }
}
