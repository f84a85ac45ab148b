//! A state that begins anew in another cluster, from a snapshot of a cluster that went on after it was taken.
//!
//! No ledger has the runs that the former cluster began since then. So every run that it may have
//! begun counts as begun:
//!
//! - RESTORE-1: rows that waited in the snapshot end as RESTORED, and instants up to the restore get a row
//!   that says so. None of them begins, and each counts for `max_runs`. Their time is possibly done, and so is all time
//!   that a remedy of the former cluster may have covered. An operator who knows better reprocesses it.
//! - RESTORE-2: rows that were RUNNING stay so, because their executors may still report. If none does within
//!   the lease, the policy for unknown outcomes decides, except that it gives no retry.
//! - RESTORE-3: tokens, and the handles of runs, schedules, objects and changes, jump to the time of the restore. So no
//!   former cluster can have handed them out, not even one that was restored from the same snapshot. Idempotency keys
//!   rest on this: they contain the handle of a backfill or a repeat, and the uid of an item follows from its handle.
//!   A schedule's generation and a channel's `secret_version` go on from the snapshot and can repeat, so clients compare etags.
//! - RESTORE-4: backfills are paused, because the former cluster may have gone on with them.
//! - RESTORE-5: the feature level rises, so that only nodes that know these rules take part.
//! - RESTORE-6: the state names its origin and the time of its restore. So nodes and executors can tell which of two
//!   clusters replaces the other.
//! - RESTORE-7: in a cluster that is restored as paused, no run begins until a person resumes it. Instants get their rows,
//!   and those wait by their policies.

use std::collections::BTreeMap;

use arcstr::ArcStr;

use crate::data::backfill::{BackfillState, BackfillVerb};
use crate::data::command::FireTally;
use crate::data::coverage::{PeriodKind, Window, cut_out};
use crate::data::feature::{Feature, OLDEST_FEATURE_LEVEL};
use crate::data::ids::{BackfillId, LogPosition, ScheduleId, UnixMillis};
use crate::data::object::ObjectName;
use crate::data::run::{Reason, Run, RunEvent, RunState, Series, Verdict};
use crate::data::schedule::BELFRY;
use crate::data::stored::{Restore, Totals};
use crate::rules::{State, Step};

/// Least value of the counters of a restored cluster, in every release. A cluster that begins a million runs a
/// second needs eleven days for as many.
pub const COUNTER_GAP: u64 = 1_000_000_000_000;

/// The value at which a counter goes on after a restore at `now` (RESTORE-3): the microseconds since the epoch.
///
/// No cluster counts a million a second, so no counter overtakes the clock. The values stay below 2^53, where
/// JSON numbers end, until the year 2255.
pub fn counter_after_restore(counter: u64, now: UnixMillis) -> u64 {
    let millis = u64::try_from(now.0).unwrap_or(0);
    match millis.saturating_mul(1000) {
        micros if micros > counter.max(COUNTER_GAP) => micros,
        // The clock is wrong, or was wrong at an earlier restore. A later try still jumps further.
        _ => counter.saturating_add(COUNTER_GAP).saturating_add(millis),
    }
}

/// The terms on which a state begins anew.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Restoration {
    /// The id of the cluster that the snapshot is from.
    pub former_cluster: ArcStr,
    /// True if all tokens of accounts are revoked.
    pub drop_tokens: bool,
    /// Begin of the log of the new cluster. The revisions of the restored state stay below it.
    pub at: LogPosition,
    /// The current time. The former cluster may have begun runs until then.
    pub now: UnixMillis,
    /// True if no run begins until a person resumes the cluster (RESTORE-7).
    pub is_paused: bool,
}

/// Counts of the records that a restoration changed.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct RestoreTally {
    /// Rows that waited, and ended as RESTORED.
    pub not_run: u64,
    /// Rows whose executors may still report.
    pub running: u64,
    /// Backfills that wait for an operator.
    pub paused_backfills: u64,
    /// Tokens of accounts that were revoked.
    pub dropped_tokens: u64,
}

/// An instant of a schedule's timing.
pub(super) type Instant = (ScheduleId, UnixMillis);

impl State {
    /// Turns a state that was read from a snapshot into that of a new cluster.
    pub fn begin_anew(&mut self, restoration: &Restoration) -> RestoreTally {
        let Restoration { ref former_cluster, drop_tokens, at, now, is_paused } = *restoration;
        let mut step = Step::new(self, at, now);
        let from = step.state.totals.dated_at.unwrap_or(now);
        step.state.follow_former_cluster(former_cluster, Window::new(from, now));
        step.state.totals_mut().recovery.is_paused |= is_paused;
        step.raise_feature_level(OLDEST_FEATURE_LEVEL);
        let tally = step.take_over(now, drop_tokens, Vec::new());
        step.know_of_snapshot(from);
        step.follow_chains(&mut FireTally::default());
        step.forget_leaving();
        step.enter_changed_rows();
        tally
    }

    /// Lets numbers and names go on after those of a cluster that may have worked in a window (RESTORE-3, RESTORE-6).
    pub(super) fn follow_former_cluster(&mut self, former_cluster: &ArcStr, unknown: Window) {
        let (totals, now) = (self.totals_mut(), unknown.end);
        // The sequence of answers never leaves the cluster, and their index allows no gap of this size.
        let Totals { next_token, next_run, next_schedule, next_object, next_change, .. } = totals;
        for counter in [next_token, next_run, next_schedule, next_object, next_change] {
            *counter = counter_after_restore(*counter, now);
        }
        totals.restore = Some(match totals.restore.take() {
            Some(Restore { origin, at }) => Restore { origin, at: now.max(UnixMillis(at.0 + 1)) },
            None => Restore { origin: former_cluster.clone(), at: now },
        });
        self.lose_former_cluster(unknown.start, now);
    }

    /// Reports whether the former cluster may have begun the next attempt of a running row (RESTORE-2). An executor that has
    /// done so would decline that attempt for ever.
    pub(crate) fn may_be_retried_elsewhere(&self, run: &Run) -> bool {
        self.has(Feature::Recovery)
            && self.totals.restored_until.is_some()
            && run
                .state
                .lease()
                .zip(self.last_restore())
                .is_some_and(|(lease, restore)| lease.begun_at < restore.at)
    }

    /// The restore that made this cluster, if there was one.
    pub fn last_restore(&self) -> Option<&Restore> {
        self.totals.restore.as_ref()
    }
}

impl Step<'_> {
    /// Takes back everything that the former cluster may have done up to an instant. That includes some `passed` instants,
    /// whose rows have ended without a run.
    pub(super) fn take_over(
        &mut self,
        skip_until: UnixMillis,
        drop_tokens: bool,
        passed: Vec<Instant>,
    ) -> RestoreTally {
        self.state.totals_mut().restored_until = Some(skip_until);
        let running =
            self.state.runs.values().filter(|run| matches!(run.state, RunState::Running(_))).count();
        let mut tally = RestoreTally { running: running as u64, ..RestoreTally::default() };
        self.owe_past_pauses();
        // The former cluster has done them since, so their rows and owed periods fall under the rules below.
        self.take_all_chores();
        self.follow_chains(&mut FireTally::default());
        self.drop_all_sessions();
        if drop_tokens {
            tally.dropped_tokens = self.drop_tokens();
        }
        tally.paused_backfills = self.pause_backfills();
        self.book_as_possibly_done();
        tally.not_run = self.end_waiting_runs(passed);
        tally
    }

    fn drop_tokens(&mut self) -> u64 {
        let tokens = self.state.tokens().map(|token| ObjectName::Token(token.account.clone(), token.hash));
        let tokens: Vec<_> = tokens.collect();
        tokens.iter().for_each(|token| self.remove_object(token));
        tokens.len() as u64
    }

    /// RESTORE-4. Comes before any run ends, because a backfill would make its next row then.
    fn pause_backfills(&mut self) -> u64 {
        let running = |id: &BackfillId| {
            self.state.backfill(*id).is_some_and(|backfill| backfill.state == BackfillState::Running)
        };
        let running: Vec<_> = self.state.backfill_ids().map(|(_, id)| id).filter(running).collect();
        for id in &running {
            let reason = "the cluster was restored from a snapshot: see what has run, then resume it".into();
            let verdict = Verdict { actor: BELFRY.into(), reason, at: self.now };
            self.control_backfill(*id, BackfillVerb::Pause, verdict).expect("it was just found");
        }
        running.len() as u64
    }

    /// RESTORE-1. Owed time stays owed, and no remedy runs it unasked.
    fn book_as_possibly_done(&mut self) {
        for id in self.state.slots.keys().collect::<Vec<_>>() {
            // A person has asked for the periods that an open backfill has ahead.
            if let Some(backfill) = self.state.open_backfill(id).and_then(|open| self.state.backfill(open)) {
                let (periods, scope) = (self.state.periods_alone(id), backfill.scope);
                let ahead = periods.ending_in(Window::of_range(backfill.cursor.next(), backfill.until_at));
                let wanted: Vec<_> =
                    ahead.filter(|span| scope.takes(span.kind)).map(|span| span.window()).collect();
                self.book_as_restored(id, &wanted, |_| true);
            }
            let open: Vec<_> = self.state.active_runs(id).map(|run| run.id).collect();
            open.into_iter().for_each(|run| self.note_shared_rerun(run));
            self.book_as_restored(id, &[Window::ALL], PeriodKind::is_failed_or_missed);
            // The time since its removal is no work of an item. Its return puts that time in doubt (EACH-9).
            let mut listed = vec![Window::ALL];
            if !self.state.is_before_11()
                && let Some(left_at) = self.state.left_at(&self.state.slots[&id].schedule)
            {
                let absence = Window::new(left_at, Window::ALL.end);
                let cancelled =
                    self.state.stored_periods(id).parts(absence, |kind| kind == PeriodKind::Cancelled);
                cancelled.into_iter().for_each(|it| cut_out(&mut listed, it));
            }
            self.rebook(id, &listed, |kind| match kind {
                PeriodKind::Paused
                | PeriodKind::Frozen
                | PeriodKind::Cancelled
                | PeriodKind::Dismissed
                | PeriodKind::Upstream => Some(PeriodKind::PossiblyDone),
                _settled => None,
            });
        }
    }

    /// RESTORE-1.
    fn end_waiting_runs(&mut self, passed: Vec<Instant>) -> u64 {
        let waits = |run: &Run| match &run.state {
            RunState::Due { retry: None, .. } => Some((run.id, RunEvent::Skip(Reason::Restored))),
            // A run between two attempts has begun before. Its next attempt is taken back.
            RunState::Due { retry: Some(_), .. } => Some((run.id, RunEvent::Cancel(Reason::Restored))),
            RunState::Running(_) | RunState::Ended { .. } => None,
        };
        let mut waiting: Vec<_> = self.state.runs.values().filter_map(waits).collect();
        if !self.state.overlooks_signs() {
            // The end of a trigger would cancel a row that waits (SIGN-2), although the former cluster may have run that.
            waiting.sort_by_key(|(id, _)| {
                self.state.runs[id].attempt.0 > 0 && self.state.runs[id].window().is_empty()
            });
        }
        let is_first = |run: &&Run| run.series() == Series::Timing && run.attempt.0 == 0;
        let first = waiting.iter().map(|(id, _)| &self.state.runs[id]).filter(is_first);
        let mut begun: Vec<_> = first.map(|run| (run.schedule, run.nominal_at)).collect();
        for (id, event) in &waiting {
            self.end_waiting(*id, event);
        }
        passed.iter().for_each(|(schedule, at)| self.state.split_restored(*schedule, *at));
        begun.extend(passed);
        self.excuse_beyond_max_runs(&begun);
        begun.iter().for_each(|(schedule, _)| self.count_begun(*schedule));
        begun.iter().for_each(|(schedule, _)| self.pass_restored_delays(*schedule));
        for schedule in self.state.slots.keys().collect::<Vec<_>>() {
            self.reconcile(schedule);
        }
        waiting.len() as u64
    }

    /// Excuses those of some restored instants that `max_runs` had no run left for, also downstream. No repair may run them.
    fn excuse_beyond_max_runs(&mut self, instants: &[Instant]) {
        if !self.state.has(Feature::Recovery) {
            return;
        }
        let mut limited = BTreeMap::<_, Vec<_>>::new();
        for (id, at) in instants {
            if let Some(left) = self.state.slots[id].schedule.runs_left() {
                limited.entry((*id, left)).or_default().push(*at);
            }
        }
        let beyond = limited.into_iter().filter_map(|((id, left), mut instants)| {
            instants.sort_unstable();
            let last_run = *instants.get(left.checked_sub(1)?)?;
            (left < instants.len()).then_some((id, Window::new(last_run, *instants.last()?)))
        });
        let beyond: BTreeMap<_, _> = beyond.collect();
        for id in self.state.slots.keys().collect::<Vec<_>>() {
            let head = self.state.timed_by(&self.state.slots[&id].schedule).id;
            for window in [id, head].iter().filter_map(|id| beyond.get(id)) {
                self.rebook(id, &[*window], |kind| {
                    (kind == PeriodKind::PossiblyDoneAndOwed).then_some(PeriodKind::Cancelled)
                });
            }
        }
    }

    /// A snapshot has no record of itself. Without one, nobody would notice that the restored cluster has no backups.
    fn know_of_snapshot(&mut self, saved_at: UnixMillis) {
        if !self.state.has(Feature::Recovery) {
            return;
        }
        self.state.totals_mut().recovery.snapshot_saved_at = Some(saved_at);
    }
}
