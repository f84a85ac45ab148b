//! A repair that has started. Its parts are the backfills that one log entry has made, one for each schedule or item.

use std::collections::BTreeSet;

use crate::data::backfill::{Backfill, BackfillState};
use crate::data::coverage::{PeriodKind, Window};
use crate::data::ids::UnixMillis;
use crate::data::repair::touches;
use crate::data::run::{Ending, Run, Series};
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
    /// Its state.
    pub state: PartState,
}

/// The state of a part. Those that a person should see first come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum PartState {
    /// Belfry has ended it, as a rule because a run has not succeeded.
    Failed,
    /// No run of it is running, and its chain is not the reason.
    Waiting,
    /// A person has ended it.
    Stopped,
    /// Its run waits for work upstream.
    Behind,
    /// A run of it is running.
    Running,
    /// It has no run left.
    Completed,
}

impl Part<'_> {
    /// Reports whether some of its time is still owed or stale. A later remedy may have taken it.
    pub fn has_work_left(&self, state: &State) -> bool {
        let range = Window::of_range(self.backfill.from_at, self.backfill.until_at);
        let periods = state.periods_alone(self.schedule.id);
        touches(self.schedule.stale_windows(), range)
            || periods.spans(range).any(|span| span.kind.is_owed() || span.kind == PeriodKind::Unknown)
    }
}

impl State {
    /// The parts of the repair that began at `at`, upstream first. Empty if there is no such repair.
    ///
    /// An ended repair is forgotten with the first of its parts: the others would not tell whether it has failed.
    pub fn parts_of_repair(&self, namespace: &str, at: UnixMillis) -> Vec<Part<'_>> {
        let mut parts: Vec<_> =
            self.parts_at(namespace, at).map(|(schedule, it)| self.part(schedule, it)).collect();
        let count = parts.len();
        if parts
            .iter()
            .all(|part| part.backfill.state.has_ended() && part.backfill.part_count as usize > count)
        {
            parts.clear();
        }
        parts
    }

    fn part<'a>(&'a self, schedule: &'a Schedule, backfill: &'a Backfill) -> Part<'a> {
        let newest = self.run_at(schedule.id, backfill.cursor, Series::Backfill(backfill.id));
        let run = newest.filter(|run| run.state.ending() != Some(Ending::Succeeded));
        let open = run.filter(|run| run.state.ending().is_none());
        let state = match &backfill.state {
            BackfillState::Completed { .. } => PartState::Completed,
            BackfillState::Cancelled(by) if by.actor == BELFRY => PartState::Failed,
            BackfillState::Cancelled(_) => PartState::Stopped,
            _ if open.is_some_and(|run| self.is_running(run.id)) => PartState::Running,
            BackfillState::Running if open.is_some_and(|run| !self.waits_of(run).is_empty()) => {
                PartState::Behind
            }
            BackfillState::Running | BackfillState::Paused(_) => PartState::Waiting,
        };
        Part { schedule, backfill, run, state }
    }

    /// The newest start of a repair up to `until`, and the namespaces in which one began then. Adds the parts that it reads to `read`.
    pub fn last_repairs(&self, until: UnixMillis, read: &mut usize) -> Option<(UnixMillis, BTreeSet<&str>)> {
        let at = self.repair_parts(UnixMillis(i64::MIN)..=until).next_back()?.1.created.at;
        let parts = self.repair_parts(at..=at).inspect(|_| *read += 1);
        Some((at, parts.map(|(schedule, _)| schedule.key.namespace.as_str()).collect()))
    }

    /// The start and the namespace of each repair that has an open part.
    pub fn open_repairs(&self) -> BTreeSet<(UnixMillis, &str)> {
        let key =
            |part: &Backfill| Some((part.created.at, self.schedule(part.schedule)?.key.namespace.as_str()));
        self.all_open_parts().filter_map(key).collect()
    }
}
