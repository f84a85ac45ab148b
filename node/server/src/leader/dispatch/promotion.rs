//! Lets a catch-up run or a repeat wait among the on-time runs, in place of the on-time run that it holds up.
//!
//! In a pool that stays full, its own class never gets a slot, and its schedule would never run again (DUE-2).
//!
//! - PROMOTE-1: a promoted run still needs the catch-up budget (CATCH-1). If that is used up at its turn, the run returns to
//!   its class, so that it holds up no other schedule.
//! - PROMOTE-2: while such a run waits, the others leave one start of each budget. Their backlog would take all.

use std::collections::BTreeSet;
use std::time::Duration;

use belfry_core::RunId;
use tokio::time::Instant;

use super::allowance::Allowance;
use super::lanes::LaneKey;
use super::{Class, Dispatch, KnownRun, ReadyRun, Stage};

/// A start is kept free for this long after a promoted run was seen: a round through a million ready runs.
const RESERVED_FOR: Duration = Duration::from_secs(70);

impl Dispatch {
    /// True if a run is queued, and its own class yields to on-time runs.
    pub(crate) fn is_outranked(&self, id: RunId) -> bool {
        let Some(known) = self.runs.get(&id) else { return false };
        matches!(known.stage, Stage::Queued)
            && known.promoted_from.unwrap_or(self.lanes.lanes[known.lane].class).is_recovery()
    }

    /// Moves runs that [are outranked](Self::is_outranked) to the on-time runs. They keep their age.
    pub(crate) fn promote(&mut self, ids: &[RunId], now: Instant) {
        if ids.is_empty() {
            return;
        }
        self.reserved_until = Some(now + RESERVED_FOR);
        let is_new = |id: &RunId| self.runs.get(id).is_some_and(|known| known.promoted_from.is_none());
        let ids: BTreeSet<_> = ids.iter().copied().filter(is_new).collect();
        let runs: Vec<_> = ids.iter().map(|id| self.as_ready(*id)).collect();
        self.forget(&ids);
        for run in runs {
            let (id, class) = (run.id, run.class);
            self.learn(ReadyRun { class: Class::OnTime, ..run }, 0, None);
            self.runs.get_mut(&id).expect("it was just added").promoted_from = Some(class);
        }
    }

    /// The starts that a budget, the cluster's or a pool's, has left for runs that are not promoted (PROMOTE-2).
    pub(super) fn open_part(&self, budget: &Allowance, now: Instant) -> u32 {
        let is_reserved = self.reserved_until.is_some_and(|until| now < until) && budget.count() > 1;
        budget.left(now).saturating_sub(is_reserved.into())
    }

    fn as_ready(&self, id: RunId) -> ReadyRun {
        let known = self.runs.get(&id).expect("callers name runs that are queued");
        known.as_ready(id, self.lanes.lanes.key(known.lane))
    }
}

impl KnownRun {
    /// The run as it came, in its own class.
    pub(super) fn as_ready(&self, id: RunId, lane: &LaneKey) -> ReadyRun {
        let LaneKey { need, namespace, class } = lane.clone();
        let class = self.promoted_from.unwrap_or(class);
        ReadyRun { id, need, namespace, class, priority: self.priority, since: self.since, not_before: None }
    }
}
