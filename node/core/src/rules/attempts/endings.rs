//! Endings of runs: how schedules count them, and what a schedule does after failures.
//!
//! A run ends when its attempt ended: executors report how long ago that was. The overlap policy `skip` needs this to
//! judge instants whose rows are made late.
//!
//! - ENDINGS-1: a report may wait for a leader, or follow the loss of its lease. The
//!   last success, the last failure and the failures in a row go by the instants at which runs ended, not by
//!   those of the reports.

use std::collections::BTreeMap;

use crate::data::definition::UnknownOutcomePolicy;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Ending, Reason, Resolution, Run, RunState, Trigger};
use crate::data::schedule::{BELFRY, Counters, Hold, LastRun, Pause, Schedule};
use crate::data::stored::BlockId;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Counts and books the ending of a run, and pauses its schedule after too many failures.
    pub(crate) fn count_ending(&mut self, id: RunId) {
        if !self.state.has(Feature::Coverage) {
            return self.count_ending_until_6(id);
        }
        let Some((ending, may_pause)) = self.add_to_counters(id) else { return };
        self.note_late_end(id);
        if ending == Ending::Succeeded && self.state.runs[&id].is_second_try() {
            self.weigh_success(id);
        }
        self.book_ending(id);
        self.weigh_trigger(id);
        if ending == Ending::Succeeded {
            self.note_duration(id);
            self.weigh_remedy(id);
        } else if may_pause {
            self.pause_after(id, ending);
        }
    }

    /// Adds a run that has ended to the counters. Gives its ending, and whether that may pause its schedule.
    pub(crate) fn add_to_counters(&mut self, id: RunId) -> Option<(Ending, bool)> {
        let run = &self.state.runs[&id];
        let RunState::Ended { ending, at, .. } = &run.state else { return None };
        let (ending, ended_at, schedule) = (*ending, *at, run.schedule);
        // A repeat that succeeds mends the schedule. One that fails says nothing of how the timing is doing.
        // The repair of a period does not answer a failed trigger, which has a repair of its own.
        let is_repair = self.state.is_repair(run)
            && self.state.failed_trigger(&self.state.slots[&schedule].schedule).is_none();
        let mends = (run.trigger == Trigger::Repeat || is_repair) && ending == Ending::Succeeded;
        let is_past = self.state.is_past(run) && !mends;
        let is_aside = self.state.is_aside(run);
        let is_stopped = self.state.is_stopped_trigger(run);
        if let Trigger::Backfill(backfill) = run.trigger {
            self.count_backfilled(backfill, &ending);
        }
        let in_a_row = if self.state.answers_last_failure(id, ending) {
            0
        } else if is_past || is_aside {
            self.state.slots[&schedule].schedule.counters.consecutive_failures
        } else if is_stopped {
            self.state.failures_with(schedule, Ending::Failed(None), ended_at)
        } else {
            self.state.failures_with(schedule, ending, ended_at)
        };
        self.state.touch(BlockId::of_schedule(schedule));
        let counters = &mut self.state.slot_mut(schedule).schedule.counters;
        counters.consecutive_failures = in_a_row;
        add(counters, (id, ended_at), ending, |last| !is_aside && ended_by(last, ended_at));
        if is_stopped && ended_by(counters.last_failure, ended_at) {
            counters.last_failure = (id, ended_at).into();
        }
        let may_pause = match ending {
            // The outcome policy PAUSE applies to any run that may have been left half done, also one of a backfill.
            Ending::Unknown(_) => true,
            Ending::Failed(_) | Ending::TimedOut => !is_past,
            Ending::Succeeded
            | Ending::Skipped(_)
            | Ending::Merged { .. }
            | Ending::Expired
            | Ending::Cancelled(_) => false,
        };
        Some((ending, may_pause))
    }

    /// Counts the true ending of a run that was counted as UNKNOWN at `since`. It pauses nothing: UNKNOWN
    /// would have.
    pub(super) fn recount_unknown(&mut self, id: RunId, since: UnixMillis) {
        self.uncount_unknown(id);
        self.correct_counters(id, since);
        self.note_late_end(id);
        self.weigh_late_result(id, since);
        self.book_settled(id);
        self.weigh_trigger(id);
    }

    /// Takes back that a run was counted as UNKNOWN.
    pub(crate) fn uncount_unknown(&mut self, id: RunId) {
        let Run { schedule, trigger, .. } = self.state.runs[&id];
        if let Trigger::Backfill(backfill) = trigger {
            self.uncount_backfilled(backfill);
        }
        self.state.touch(BlockId::of_schedule(schedule));
        let counters = &mut self.state.slot_mut(schedule).schedule.counters;
        counters.unsuccessful = counters.unsuccessful.saturating_sub(1);
    }

    /// Adds the true ending of a run that was UNKNOWN since `since` to the counters. Gives that ending.
    pub(crate) fn correct_counters(&mut self, id: RunId, since: UnixMillis) -> Option<Ending> {
        let run = &self.state.runs[&id];
        let RunState::Ended { ending, at, .. } = &run.state else { return None };
        let (ending, ended_at, schedule, trigger) = (*ending, *at, run.schedule, run.trigger);
        let is_aside = self.state.is_aside(run);
        if let Trigger::Backfill(backfill) = trigger {
            self.count_backfilled(backfill, &ending);
        }
        let counters = &self.state.slots[&schedule].schedule.counters;
        let in_a_row = if self.state.is_past(&self.state.runs[&id]) {
            counters.consecutive_failures
        } else if is_aside {
            // The run leaves the row of failures as one that never began does, and the others stay.
            self.state.failures_without(schedule, Ending::Expired, ended_at, since)
        } else {
            self.state.failures_without(schedule, ending, ended_at, since)
        };
        let is_last_failure = counters.last_failure.get().is_some_and(|(run, _)| run == id);
        let last_failure = is_last_failure.then(|| self.state.last_failure_of(schedule));
        let counters = &mut self.state.slot_mut(schedule).schedule.counters;
        counters.consecutive_failures = in_a_row;
        counters.last_failure = last_failure.unwrap_or(counters.last_failure);
        add(counters, (id, ended_at), ending, |last| !is_aside && ended_by(last, ended_at));
        Some(ending)
    }

    /// Pauses a schedule whose runs keep failing, or one with a run that may have been left half done.
    pub(crate) fn pause_after(&mut self, id: RunId, ending: Ending) {
        let Run { schedule, generation, .. } = self.state.runs[&id];
        let declared = &self.state.slots[&schedule].schedule;
        // A hold of its own outlasts a pause that others end.
        if declared.pause.as_deref().is_some_and(Pause::is_automatic) || declared.is_deleted() {
            return;
        }
        let failures = declared.counters.consecutive_failures;
        let max = declared.definition.policies.pause_after_failures;
        let of_run = declared.definition_of(generation).policies.unknown_outcome;
        let reason = if max.is_some_and(|max| failures >= max) {
            format!("{failures} runs in a row did not succeed (pause_after_failures)")
        } else if matches!(ending, Ending::Unknown(_)) && of_run == UnknownOutcomePolicy::Pause {
            "the outcome of a run is unknown (unknown_outcome_policy PAUSE)".to_owned()
        } else {
            return;
        };
        // The hold joins a pause whose time is up, too: instants inside it may have no rows yet.
        let last = declared.pause.as_ref().and_then(|pause| pause.until).map(|until| UnixMillis(until.0 - 1));
        let since = last.map_or(self.now, |last| last.min(self.now));
        let hold = Hold { reason, actor: BELFRY.to_owned(), since, until: None, kind: None };
        let Ok(pause) = self.state.pause_with(schedule, hold) else { return };
        self.set_pause(schedule, Some(pause));
        self.state.slot_mut(schedule).schedule.revision = self.revision();
    }

    /// Counts a run as UNKNOWN again, which a verdict had given an ending.
    pub(super) fn recount_as_unknown(&mut self, id: RunId, former: Ending) {
        let Run { schedule, trigger, .. } = self.state.runs[&id];
        if let Trigger::Backfill(backfill) = trigger
            && self.state.backfill(backfill).is_some()
        {
            self.backfill_mut(backfill).counts.uncount(&former);
        }
        let successes = self.state.rows(schedule).filter(|run| run.state.ending() == Some(Ending::Succeeded));
        let last_success = successes.filter_map(|run| Some((run.state.ended_at()?, run.id))).max();
        let counters = &mut self.state.slot_mut(schedule).schedule.counters;
        if counters.last_success.get().is_some_and(|(run, _)| run == id) {
            counters.last_success = last_success.map(|(at, run)| (run, at)).into();
        }
        let count = match former {
            Ending::Succeeded => &mut counters.succeeded,
            Ending::Skipped(_) => &mut counters.not_started,
            _failed => &mut counters.unsuccessful,
        };
        *count = count.saturating_sub(1);
        self.add_to_counters(id);
    }
}

impl State {
    /// Reports whether a run makes up for the past. It says nothing of how the timing is doing.
    fn is_past(&self, run: &Run) -> bool {
        // The repair of a trigger leaves no owed period, so only the count of failures remembers it.
        let repairs_trigger =
            run.window().is_empty() && run.rare.repeats.as_ref().is_some_and(|it| it.is_guarded);
        matches!(run.trigger, Trigger::Backfill(_) | Trigger::Repeat)
            && !self.continues_chain(run)
            && !repairs_trigger
    }

    /// Reports whether a trigger has failed by a cancel. It leaves no owed period, so only the count of failures remembers it.
    ///
    /// `extract` is triggered at 09:00 and cancelled at 09:10, so `load` is skipped. A repair runs both. It must not run
    /// a trigger whose last attempt may have done the work.
    pub(crate) fn is_stopped_trigger(&self, run: &Run) -> bool {
        run.window().is_empty()
            && self.has_failed_by_cancel(run)
            && !self.is_past(run)
            && !self.may_have_run(run)
    }

    /// The [failed trigger](State::failed_trigger) that a schedule will have once some UNKNOWN runs have their verdicts.
    ///
    /// A trigger fails at 01:00, and the run of 02:00 is UNKNOWN. The verdict "did not run" makes the trigger the last
    /// failure again, so the repair that brings the verdict repeats it.
    pub(crate) fn failed_trigger_after(
        &self,
        schedule: &Schedule,
        verdicts: &BTreeMap<RunId, Resolution>,
    ) -> Option<&Run> {
        let is_cleared = |run: &Run| {
            run.state.is_unknown() && verdicts.get(&run.id).is_some_and(|it| *it != Resolution::Failed)
        };
        if !is_cleared(self.run(schedule.counters.last_failure.get()?.0)?) {
            return self.failed_trigger(schedule);
        }
        let others = self.rows(schedule.id).filter(|run| !is_cleared(run));
        let last = others.max_by_key(|run| (self.failure_time(run), run.id))?;
        let mut failures = schedule.counters.consecutive_failures;
        for run in self.unknown_runs(schedule.id) {
            if is_cleared(run) && !self.is_past(run) && failed_at(run) >= self.failure_time(last) {
                let has_succeeded = verdicts[&run.id] == Resolution::Succeeded;
                failures = if has_succeeded { 0 } else { failures.saturating_sub(1) };
            }
        }
        (failures > 0 && self.is_failed_trigger(last)).then_some(last)
    }

    /// The end of a run that counts as a failure.
    fn failure_time(&self, run: &Run) -> Option<UnixMillis> {
        if self.is_stopped_trigger(run) { run.state.ended_at() } else { failed_at(run) }
    }

    /// Reports whether a run repeats the extra run that failed last, and the guard has found it needless.
    fn answers_last_failure(&self, id: RunId, ending: Ending) -> bool {
        if ending != Ending::Skipped(Reason::NotNeeded) {
            return false;
        }
        let run = &self.runs[&id];
        let last = self.slots[&run.schedule].schedule.counters.last_failure.get();
        let last = last.and_then(|(last, _)| self.run(last));
        self.continues_chain(run) && last.is_some_and(|last| last.nominal_at == run.nominal_at)
    }

    /// Reports whether a run for no period has succeeded while the latest work of its schedule is not done. Such a
    /// success must not end an alert (PARAMS-2, TRIGGER-2).
    fn is_aside(&self, run: &Run) -> bool {
        let stretches =
            || self.slots[&run.schedule].schedule.coverage().into_iter().flat_map(|it| &it.stretches);
        run.touches_no_period(&self.slots[&run.schedule].schedule)
            && run.state.ending() == Some(Ending::Succeeded)
            && (stretches().any(|stretch| stretch.kind.is_owed() && stretch.is_latest)
                || (self.active_runs(run.schedule).chain(self.unknown_runs(run.schedule)))
                    .any(|other| !other.window().is_empty()))
    }

    /// Failures in a row, with one more run that ended.
    fn failures_with(&self, schedule: ScheduleId, ending: Ending, ended_at: UnixMillis) -> u32 {
        let counters = &self.slots[&schedule].schedule.counters;
        let failures = counters.consecutive_failures;
        match ending {
            Ending::Succeeded if !ended_by(counters.last_failure, ended_at) => {
                failures.min(self.failures_since(schedule, ended_at))
            }
            Ending::Succeeded => 0,
            Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_)
                if self.has_succeeded_since(schedule, ended_at) =>
            {
                failures
            }
            Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_) => failures.saturating_add(1),
            Ending::Skipped(_) | Ending::Merged { .. } | Ending::Expired | Ending::Cancelled(_) => failures,
        }
    }

    /// Failures in a row, once the ending of a run is known that was UNKNOWN since `since`.
    fn failures_without(
        &self,
        schedule: ScheduleId,
        ending: Ending,
        ended_at: UnixMillis,
        since: UnixMillis,
    ) -> u32 {
        let failures = self.slots[&schedule].schedule.counters.consecutive_failures;
        // A success or a resume since then has left the run out already. There are no more failures than came
        // after it then.
        let others = || failures - u32::from(failures > self.failures_since(schedule, since));
        match ending {
            Ending::Succeeded => others().min(self.failures_since(schedule, ended_at)),
            Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_) => failures,
            Ending::Skipped(_) | Ending::Merged { .. } | Ending::Expired | Ending::Cancelled(_) => others(),
        }
    }

    /// Reports whether the last run that succeeded ended after an instant, and is none of a backfill.
    fn has_succeeded_since(&self, schedule: ScheduleId, since: UnixMillis) -> bool {
        let last = self.slots[&schedule].schedule.counters.last_success.get();
        let last = last.filter(|(_, at)| *at > since).and_then(|(id, _)| self.runs.get(&id));
        last.is_some_and(|run| !self.is_past(run))
    }

    /// Number of runs of a schedule that did not succeed and ended after an instant.
    fn failures_since(&self, schedule: ScheduleId, since: UnixMillis) -> u32 {
        let failed = |run: &&Run| self.failure_time(run).is_some_and(|at| at > since) && !self.is_past(run);
        u32::try_from(self.rows(schedule).filter(failed).count()).unwrap_or(u32::MAX)
    }

    /// The run of a schedule that did not succeed and ended last, as far as the ledger has it.
    fn last_failure_of(&self, schedule: ScheduleId) -> LastRun {
        let failures = self.rows(schedule).filter_map(|run| Some((self.failure_time(run)?, run.id)));
        failures.max().map(|(at, id)| (id, at)).into()
    }

    /// Starts the count of failures in a row again, because a person has answered them. The caller marks the block.
    pub(crate) fn clear_failures(&mut self, id: ScheduleId) {
        self.slot_mut(id).schedule.counters.consecutive_failures = 0;
    }

    /// Counts a row that was made as SKIPPED. The caller marks the block.
    pub(crate) fn count_skipped(&mut self, id: ScheduleId) {
        let counters = &mut self.slot_mut(id).schedule.counters;
        counters.not_started = counters.not_started.saturating_add(1);
    }
}

/// The end of a run that did not succeed.
pub(crate) fn failed_at(run: &Run) -> Option<UnixMillis> {
    match &run.state {
        RunState::Ended { ending: Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_), at, .. } => {
            Some(*at)
        }
        RunState::Ended { .. } | RunState::Due { .. } | RunState::Running(_) => None,
    }
}

/// Adds a run that ended to the counters. It becomes the last one of its kind if it `follows` the former last
/// one.
pub(crate) fn add(
    counters: &mut Counters,
    run: (RunId, UnixMillis),
    ending: Ending,
    follows: impl FnOnce(LastRun) -> bool,
) {
    let (count, last) = match ending {
        Ending::Succeeded => (&mut counters.succeeded, Some(&mut counters.last_success)),
        Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_) => {
            (&mut counters.unsuccessful, Some(&mut counters.last_failure))
        }
        Ending::Skipped(_) | Ending::Merged { .. } | Ending::Expired | Ending::Cancelled(_) => {
            (&mut counters.not_started, None)
        }
    };
    *count = count.saturating_add(1);
    if let Some(last) = last.filter(|last| follows(**last)) {
        *last = run.into();
    }
}

/// Reports whether a run had ended by then, or there is none.
pub(crate) fn ended_by(last: LastRun, at: UnixMillis) -> bool {
    last.get().is_none_or(|(_, ended_at)| ended_at <= at)
}
