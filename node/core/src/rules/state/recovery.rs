//! The commands about the recovery of a running cluster. `restoration.rs` has the rules that they share with a restore.
//!
//! - SETBACK-1: a cluster that notices a set-back goes on as if it had been restored at that moment. Its fencing tokens exceed
//!   those of the lost history.
//! - SETBACK-2: a run of the lost time that has begun again before that moment is marked as done twice.

use std::time::Duration;

use super::restoration::Instant;
use crate::data::command::Outcome;
use crate::data::coverage::Window;
use crate::data::ids::{FencingToken, UnixMillis};
use crate::data::recovery::{LostHistory, Recovery, SetBack, Standstill};
use crate::data::run::{Ending, Reason, Run, Series, Trigger};
use crate::rules::{State, Step};

/// Shortest wait of an instant that counts. An election takes a second or two.
const STANDSTILL_MIN: Duration = Duration::from_secs(5);

/// Longest time between two dates of a cluster that works. An idle one pays a small log entry for each.
const DATED_EVERY: Duration = Duration::from_secs(10);

/// Number of the standstills that are kept. The nodes may restart several times before an executor brings its proof.
const STANDSTILLS_MAX: usize = 32;

impl Step<'_> {
    /// Upholds SETBACK-1.
    pub(crate) fn note_set_back(&mut self, lost: &LostHistory) -> Outcome {
        if self.state.last_restore().map(|restore| restore.at) != lost.expected {
            // A further executor may have seen more of the same history.
            return self.change_recovery(|recovery| {
                if let Some(SetBack { seen_at: Some(seen_at), until, .. }) = &mut recovery.set_back {
                    *seen_at = lost.seen_at.min(*until).max(*seen_at);
                }
            });
        }
        // The clock of the lost history may have been ahead, so its time does not date this restore.
        let restored_at = self.now.max(lost.restored_at.map_or(self.now, UnixMillis::next));
        let until = self.now.max(lost.seen_at);
        let since = lost.from.min(lost.seen_at);
        let totals = self.state.totals_mut();
        totals.next_token = totals.next_token.max(lost.token.0);
        let skip_until = totals.restored_until.map_or(until, |former| former.max(until));
        self.state.follow_former_cluster(&lost.cluster, Window::new(since.min(restored_at), restored_at));
        // No chore may be left for a later command, which would let its rows run.
        self.budget = usize::MAX;
        self.take_over(skip_until, false, self.passed_instants(since));
        let doubled = self.mark_begun_again(since, lost.seen_at);
        self.enter_rows_ended_after(since);
        let from = (lost.from <= lost.seen_at).then_some(lost.from);
        let seen_at = (!self.state.forgets_standstills()).then_some(lost.seen_at);
        self.change_recovery(|recovery| {
            let former = recovery.set_back.unwrap_or(SetBack { from, until, doubled: 0, seen_at });
            recovery.set_back = Some(SetBack {
                from: former.from.min(from),
                until,
                doubled: former.doubled + doubled,
                seen_at: former.seen_at.max(seen_at),
            });
        })
    }

    /// The instants that the policies have merged or skipped since the set-back. The lost history may have run each.
    fn passed_instants(&self, since: UnixMillis) -> Vec<Instant> {
        let was_passed = |run: &&Run| {
            let is_by_policy = matches!(
                run.state.ending(),
                Some(
                    Ending::Merged { .. }
                        | Ending::Expired
                        | Ending::Skipped(Reason::Misfire | Reason::BufferFull)
                )
            );
            is_by_policy
                && run.series() == Series::Timing
                && run.attempt.0 == 0
                && run.state.ended_at() > Some(since)
        };
        self.state.runs.values().filter(was_passed).map(|run| (run.schedule, run.nominal_at)).collect()
    }

    /// Upholds SETBACK-2. Gives the number of those runs.
    fn mark_begun_again(&mut self, since: UnixMillis, seen_at: UnixMillis) -> u64 {
        let state = &*self.state;
        let is_of_lost_time = |run: &Run| match run.trigger {
            Trigger::CatchUp => true,
            Trigger::Backfill(id) => state.backfill(id).is_some_and(|backfill| backfill.created.at <= since),
            Trigger::Timer => run.scheduled_at <= seen_at,
            Trigger::Manual | Trigger::Resume | Trigger::Repeat => run.created_at <= since,
        };
        let has_begun = |run: &Run| run.state.lease().is_some_and(|lease| lease.begun_at > since);
        let again = state.runs.values().filter(|run| has_begun(run) && is_of_lost_time(run));
        let again: Vec<_> = again.map(|run| (run.schedule, run.nominal_at)).collect();
        again.iter().for_each(|(schedule, at)| self.state.note_doubled(*schedule, *at));
        again.len() as u64
    }

    /// Ends RESTORE-7, and the cause of a set-back. A lost history whose clock was ahead keeps no later instant from running.
    pub(crate) fn resume_cluster(&mut self) -> Outcome {
        let now = self.now;
        self.state.acknowledge_archives();
        if self.state.recovery().set_back.is_some_and(|set_back| set_back.until > now) {
            self.state.totals_mut().restored_until = Some(now);
        }
        self.change_recovery(|recovery| {
            if std::mem::take(&mut recovery.is_paused) {
                recovery.resumed_at = Some(now);
            }
            recovery.set_back = None;
        })
    }

    pub(crate) fn note_snapshot(&mut self) -> Outcome {
        let now = self.now;
        self.change_recovery(|recovery| recovery.snapshot_saved_at = Some(now))
    }

    pub(crate) fn note_alive(&mut self) -> Outcome {
        if self.state.needs_date(self.now) {
            self.state.date(self.now, self.state.standstill_until(self.at.term, self.now));
        }
        Outcome::Recovery(Box::new([self.state.recovery(); 2]))
    }

    fn change_recovery(&mut self, change: impl FnOnce(&mut Recovery)) -> Outcome {
        let before = self.state.recovery();
        change(&mut self.state.totals_mut().recovery);
        Outcome::Recovery(Box::new([before, self.state.recovery()]))
    }
}

impl State {
    /// The last snapshot, and the state of a recovery.
    #[inline]
    pub fn recovery(&self) -> Recovery {
        self.totals.recovery
    }

    /// The last standstills that have ended, oldest first.
    pub fn standstills(&self) -> &[Standstill] {
        &self.totals.standstills
    }

    /// The standstill that a change in this term at `now` would end.
    #[inline]
    pub fn standstill_until(&self, term: u64, now: UnixMillis) -> Option<Standstill> {
        let dated_at = self.totals.dated_at.unwrap_or_default();
        let latest = now.minus(STANDSTILL_MIN);
        let waiting = if dated_at <= latest { self.due().until(latest).next() } else { None };
        // Before its first standstill the state is of a feature level whose idle leaders are silent.
        let was_silent = !self.totals.standstills.is_empty() && dated_at.plus(DATED_EVERY) <= latest;
        let due_at = was_silent.then_some(dated_at).or(waiting.map(|(at, _)| at.max(dated_at)));
        let is_new_term = self.totals.standstills.last().is_none_or(|last| last.term != term);
        (is_new_term || due_at.is_some()).then(|| Standstill {
            dated_at,
            due_at,
            until: now,
            term,
            token: self.last_token(),
        })
    }

    /// Reports whether the leader must propose `NoteAlive`. A state that never had a schedule has no work to lose.
    pub fn needs_date(&self, now: UnixMillis) -> bool {
        let is_off = |at: UnixMillis| now.since(at).max(at.since(now)) >= DATED_EVERY;
        !self.forgets_standstills() && self.totals.dated_at.is_some_and(is_off)
    }

    /// Dates the state, which ends a standstill.
    pub(super) fn date(&mut self, now: UnixMillis, standstill: Option<Standstill>) {
        self.totals_mut().dated_at = Some(now);
        if let Some(standstill) = standstill
            && !self.forgets_standstills()
        {
            let all = &mut self.totals_mut().standstills;
            all.push(standstill);
            all.drain(..all.len().saturating_sub(STANDSTILLS_MAX));
        }
    }

    /// The last fencing token that was handed out.
    pub fn last_token(&self) -> FencingToken {
        FencingToken(self.totals.next_token)
    }

    /// Reports whether the pause after a restore has kept a run from beginning.
    pub(crate) fn has_waited_for_resume(&self, run: &Run) -> bool {
        let Recovery { is_paused, resumed_at, .. } = self.totals.recovery;
        is_paused || resumed_at.is_some_and(|at| at > run.expected_at())
    }
}
