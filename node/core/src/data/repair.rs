//! A repair runs the work that schedules owe, with their current definitions.
//!
//! ```text
//!   Request ──► Planner ──► Plan ──► a person ──► Action::Repair ──► one backfill for each schedule or item
//!               (reads)                           (rules/remedies)           └──► Tracker, Part (read)
//! ```
//!
//! Such a backfill has a list of [`Windows`] in the place of a timing. The guard puts its runs into the order of their chain.
//!
//! - REPAIR-1: no repair runs time that is UNKNOWN, possibly done, excused or held by another run. It runs done time only in
//!   the mode [`Mode::Stale`]. Restored periods that a person vouches for no longer count as possibly done.
//! - REPAIR-2: a plan is a ceiling, so one that is given twice doubles nothing. One that a person has read is refused if its work has
//!   changed. Otherwise the time that is done meanwhile drops out.
//! - REPAIR-3: once faults are fixed, pauses lifted and UNKNOWN runs settled, one repair leaves nothing owed that needs attention.
//! - REPAIR-4: adjoining periods share one run, unless the schedule asks for each of them, or one has had an attempt or is in doubt. The
//!   repair of a schedule stops at its first unsuccessful run.
//! - REPAIR-6: the time of its start is the id of a repair. Of two in one millisecond and namespace, the second starts in the next.

use std::collections::BTreeMap;

use crate::data::chain::When;
use crate::data::coverage::{Window, cut_out};
use crate::data::definition::{Definition, MisfirePolicy, OverlapPolicy, Owes, Policies, WindowPolicy};
use crate::data::ids::{Generation, RunId, ScheduleId};
use crate::data::run::{Resolution, Run};
use crate::data::schedule::Schedule;

/// The [size](Target::size) from which on a plan takes no further schedule. A plan is one log entry.
pub const PAGE_SIZE: usize = 10_000;

/// Number of windows of each kind that one schedule's repair keeps: as many as its coverage can have.
pub(crate) const WINDOWS_MAX: usize = crate::data::coverage::STRETCHES_MAX;

/// The choices of a person, besides the schedules.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Request {
    /// The fate of the work.
    pub mode: Mode,
    /// Takes every owed period whose nominal time is in this range. `None` takes those that need attention.
    pub range: Option<Window>,
    /// The true outcomes of UNKNOWN runs.
    pub verdicts: BTreeMap<RunId, Resolution>,
    /// Also runs work that may be done already (DOUBT-1).
    pub takes_doubtful: bool,
    /// Also takes restored periods, for which the person vouches. The mode [`Mode::Done`] then takes no other work.
    pub takes_restored: bool,
    /// The owed work of the selected schedules gets new keys (KEY-1). Feature level 11.
    pub renews_keys: bool,
}

/// The fate of the work. The numbers are those of the wire.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Mode {
    /// Owed work runs.
    #[default]
    Run = 1,
    /// Owed work was done by hand.
    Done = 2,
    /// Owed work runs, and stale work runs again.
    Stale = 3,
}

/// The most that a repair may do (REPAIR-2).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Plan {
    /// The request that it was made for.
    pub request: Request,
    /// Upstream schedules come first.
    pub targets: Vec<Target>,
}

/// The part of a plan for one schedule or item.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Target {
    /// The schedule.
    pub schedule: ScheduleId,
    /// The definition that the person has agreed to.
    pub generation: Generation,
    /// The time to run.
    pub windows: Windows,
    /// Failed triggers to repeat.
    pub triggers: Vec<RunId>,
    /// Runs of a former definition, which get the current one. Those that wait for other executors give way to new runs.
    /// In the mode [`Mode::Done`]: the open runs whose work is done.
    pub replaced: Vec<RunId>,
    /// Belfry's own pause ends.
    pub resumes: bool,
    /// The repair is refused unless all of this work is left (REPAIR-2). Feature level 11.
    pub is_exact: bool,
}

/// The time that a repair has yet to run. Each list is in order, and its windows share no moment.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Windows {
    /// Unbroken stretches of owed time.
    pub owed: Vec<Window>,
    /// The windows of stale runs.
    pub stale: Vec<Window>,
    /// The owed time whose runs get new keys. Feature level 11.
    pub renewed: Vec<Window>,
}

impl Request {
    /// Reports whether a verdict says that a run has not done its work.
    pub(crate) fn calls_undone(&self, run: RunId) -> bool {
        self.verdicts.get(&run).is_some_and(|verdict| *verdict != Resolution::Succeeded)
    }
}

impl Plan {
    /// Reports whether it changes anything.
    pub fn has_work(&self) -> bool {
        !self.request.verdicts.is_empty() || self.targets.iter().any(Target::has_work)
    }
}

impl Target {
    /// Reports whether the repair changes this schedule. If not, the plan only names it.
    pub fn has_work(&self) -> bool {
        self.resumes || self.count() > 0
    }

    /// Its share of a [page](PAGE_SIZE).
    pub fn size(&self) -> usize {
        self.count().max(1)
    }

    fn count(&self) -> usize {
        self.windows.owed.len() + self.windows.stale.len() + self.triggers.len() + self.replaced.len()
    }
}

impl Windows {
    /// The windows of both kinds.
    pub fn all(&self) -> impl Iterator<Item = Window> + Clone {
        self.owed.iter().chain(&self.stale).copied()
    }

    /// Appends other windows. The caller puts the lists into order.
    pub(crate) fn add(&mut self, other: Windows) {
        self.owed.extend(other.owed);
        self.stale.extend(other.stale);
        self.renewed.extend(other.renewed);
    }

    /// Leaves out the time that another repair runs.
    pub(crate) fn remove(&mut self, other: &Windows) {
        self.owed = joined(self.owed.drain(..));
        other.owed.iter().for_each(|window| cut_out(&mut self.owed, *window));
        self.stale.retain(|window| !touches(&other.stale, *window));
    }
}

impl Definition {
    /// Reports whether one run of the timing may stand for several instants. Under `each`, a policy must ask for that.
    pub fn merges_periods(&self) -> bool {
        let policies = &self.policies;
        self.liveness.owes != Owes::Each
            || policies.overlap == OverlapPolicy::HoldOne
            || policies.misfire == MisfirePolicy::Coalesce
            || policies.window == WindowPolicy::SinceSuccess
    }

    /// Reports whether it owes each period, and has the two policies that merge and that were the defaults up to feature level 8.
    /// If only one policy merges, or the window reaches back, its author has chosen that.
    pub fn merges_by_accident(&self) -> bool {
        self.liveness.owes == Owes::Each
            && self.policies.overlap == OverlapPolicy::HoldOne
            && self.policies.misfire == MisfirePolicy::Coalesce
            && self.policies.window != WindowPolicy::SinceSuccess
    }

    /// Reports whether an instant that an edit leaves out is owed. Under `since-success` the next run takes it in, unless each must run.
    pub fn keeps_owing(&self) -> bool {
        match self.liveness.owes {
            Owes::Each => true,
            Owes::Unstated => !self.covers_failures(),
            Owes::Latest => false,
        }
    }

    /// Reports whether a failed run has covered the failed periods before it, too. Its rerun then needs that window, for its key.
    pub(crate) fn covers_failures(&self) -> bool {
        self.policies.window == WindowPolicy::SinceSuccess
    }

    /// Reports whether a repair gives each period a run of its own (REPAIR-4).
    ///
    /// A schedule that runs after a failure needs that, too. `load` and `undo` both failed at 01:00 and 02:00, and only the
    /// load of 01:00 is repaired. One `undo` for both hours would take that load back.
    pub fn repairs_each_period(&self) -> bool {
        self.liveness.owes == Owes::Each
            || matches!(self.policies.misfire, MisfirePolicy::FireAll { .. })
            || self.links().iter().any(|link| link.when == When::Failed)
    }
}

impl Policies {
    /// Reports whether their author has chosen to drop runs that cannot begin in time.
    pub(crate) fn drop_runs(&self) -> bool {
        matches!(self.overlap, OverlapPolicy::Skip | OverlapPolicy::CancelRunning)
            || matches!(self.misfire, MisfirePolicy::Skip { .. })
            || self.start_deadline.is_some()
    }
}

impl Schedule {
    /// Reports whether a pause keeps a repair from repeating a trigger.
    ///
    /// A trigger fails at 09:00, and a person pauses the schedule at 09:10: that holds the repair. A pause of 08:00 does
    /// not, because the trigger was meant to pass it.
    pub(crate) fn holds_repair_of(&self, trigger: &Run) -> bool {
        let pause = self.pause.as_ref().and_then(|pause| pause.without_automatic_holds());
        pause.is_some_and(|pause| {
            pause.holds_at(pause.paused_at).iter().any(|hold| hold.since > trigger.created_at)
        })
    }
}

/// Sorts windows, and joins those that overlap or adjoin.
pub fn joined(windows: impl IntoIterator<Item = Window>) -> Vec<Window> {
    let mut all: Vec<_> = windows.into_iter().filter(|window| !window.is_empty()).collect();
    all.sort_unstable();
    all.dedup_by(|next, last| {
        let adjoins = next.start <= last.end;
        if adjoins {
            last.end = last.end.max(next.end);
        }
        adjoins
    });
    all
}

/// Reports whether a window shares a moment with a list of [`Windows`].
pub(crate) fn touches(windows: &[Window], window: Window) -> bool {
    let first = windows.partition_point(|it| it.end <= window.start);
    windows.get(first).is_some_and(|it| !it.within(window).is_empty())
}
