//! A repair that has started. Its parts are the backfills that one log entry has made, one for each schedule or item.

use std::collections::BTreeSet;

use crate::data::backfill::{Backfill, BackfillState};
use crate::data::ids::UnixMillis;
use crate::data::run::{Ending, Run, RunState, Series};
use crate::data::schedule::{BELFRY, Schedule};
use crate::rules::State;

/// The work of a repair for one schedule or item.
#[derive(Clone, Copy, Debug)]
pub struct Part<'a> {
    /// The schedule.
    pub schedule: &'a Schedule,
    /// Its windows and its counts.
    pub backfill: &'a Backfill,
    /// Its newest run, unless that has succeeded.
    pub run: Option<&'a Run>,
}

/// The state of a part. Those that a person should see first come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum PartState {
    /// Belfry has ended it, as a rule because a run has not succeeded.
    Failed,
    /// No run of it is running.
    Waiting,
    /// A run of it is running.
    Running,
    /// A person has ended it.
    Stopped,
    /// It has no run left.
    Completed,
}

impl Part<'_> {
    /// Its state.
    pub fn state(&self) -> PartState {
        match &self.backfill.state {
            BackfillState::Completed { .. } => PartState::Completed,
            BackfillState::Cancelled(by) if by.actor == BELFRY => PartState::Failed,
            BackfillState::Cancelled(_) => PartState::Stopped,
            BackfillState::Running | BackfillState::Paused(_) => match self.run.map(|run| &run.state) {
                Some(RunState::Running(_)) => PartState::Running,
                Some(RunState::Due { .. } | RunState::Ended { .. }) | None => PartState::Waiting,
            },
        }
    }
}

impl State {
    /// The parts of the repair that began at `at`, upstream first. Empty if there is no such repair.
    pub fn parts_of_repair(&self, namespace: &str, at: UnixMillis) -> Vec<Part<'_>> {
        let all = self.repair_parts(at..=at).filter(|(schedule, _)| schedule.key.namespace == namespace);
        all.map(|(schedule, backfill)| {
            let newest = self.run_at(schedule.id, backfill.cursor, Series::Backfill(backfill.id));
            Part {
                schedule,
                backfill,
                run: newest.filter(|run| run.state.ending() != Some(Ending::Succeeded)),
            }
        })
        .collect()
    }

    /// The start and the namespace of each repair that began at `until` or before, newest first.
    pub fn repairs_until(&self, until: UnixMillis) -> impl Iterator<Item = (UnixMillis, &str)> {
        let mut until = Some(until);
        let same_start = std::iter::from_fn(move || {
            let at = self.repair_parts(UnixMillis(i64::MIN)..=until?).next_back()?.1.created.at;
            until = at.0.checked_sub(1).map(UnixMillis);
            let all = self.repair_parts(at..=at).map(|(schedule, _)| (at, schedule.key.namespace.as_str()));
            Some(all.collect::<BTreeSet<_>>())
        });
        same_start.flat_map(|all| all.into_iter().rev())
    }

    /// The start and the namespace of each repair that has an open part.
    pub fn open_repairs(&self) -> BTreeSet<(UnixMillis, &str)> {
        let key =
            |part: &Backfill| Some((part.created.at, self.schedule(part.schedule)?.key.namespace.as_str()));
        self.open_repair_parts().filter_map(key).collect()
    }
}
