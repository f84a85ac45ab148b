//! Carries out the plan of a repair, whose time then waits in [the queue](super::queue) of each schedule. The invariants are those of [`crate::repair`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use crate::data::backfill::{Backfill, BackfillState, BackfillVerb};
use crate::data::chain::When;
use crate::data::command::{Outcome, Rejection};
use crate::data::coverage::{PeriodKind, Window};
use crate::data::feature::Feature;
use crate::data::ids::{BackfillId, RunId, ScheduleId, UnixMillis};
use crate::data::repair::{Mode, Plan, Target, joined, touches};
use crate::data::run::{Cancellation, Ending, Reason, Run, RunEvent, RunState, Trigger, Verdict};
use crate::data::schedule::{BELFRY, Schedule};
use crate::rules::attempts::failed_at;
use crate::rules::chains::input_of;
use crate::rules::firing::MANUAL_WAITING_MAX;
use crate::rules::remedies::repeats::{Repeats, repeat};
use crate::rules::{State, Step};

impl Step<'_> {
    /// Carries out a plan (REPAIR-2). The plan has been with a client, so no part of it is trusted.
    pub(crate) fn repair(
        &mut self,
        namespace: &str,
        plan: Plan,
        asked: &Verdict,
    ) -> Result<Outcome, Rejection> {
        let first = self.state.check_plan(namespace, &plan)?;
        let now = self.now;
        if !self.state.is_before_11() {
            self.state.check_plan_is_exact(&plan)?;
            // REPAIR-6.
            while self.state.parts_at(namespace, self.now).next().is_some() {
                self.now = self.now.next();
            }
        }
        let started = self.start_parts(plan, asked).map(|repaired| {
            self.count_parts(namespace);
            self.hold_handlers(repaired);
        });
        let at = std::mem::replace(&mut self.now, now);
        started.map(|()| Outcome::Repaired { first, at })
    }

    /// Records the verdicts of a checked plan, and starts its work. Gives the schedules that have some of that work.
    pub(crate) fn start_parts(
        &mut self,
        plan: Plan,
        asked: &Verdict,
    ) -> Result<BTreeSet<ScheduleId>, Rejection> {
        for (run, resolution) in plan.request.verdicts {
            // Its executor may have reported meanwhile, and knows best.
            if self.state.unknown().contains(&run) {
                self.resolve_run(run, resolution, asked.clone())?;
            }
        }
        let until = plan.request.range.unwrap_or(Window::ALL).end;
        let renews_keys = plan.request.renews_keys && !self.state.is_before_11();
        let mut repaired = BTreeSet::new();
        for mut target in plan.targets.into_iter().filter(Target::has_work) {
            // A one-off may have deleted itself after its verdict.
            if self.state.slots[&target.schedule].schedule.is_deleted() || !repaired.insert(target.schedule) {
                continue;
            }
            if plan.request.mode != Mode::Stale {
                target.windows.stale.clear();
            }
            let (id, mut answered) = (target.schedule, BTreeMap::new());
            if plan.request.takes_restored {
                let coverage = self.state.slots[&id].schedule.coverage();
                answered.extend(coverage.into_iter().flat_map(|it| it.restored_inside(&target.windows.owed)));
                self.state.owe_restored(target.schedule, &target.windows.owed);
            }
            let answers_all = match plan.request.mode {
                Mode::Done => self.state.overlooks_signs(),
                Mode::Run | Mode::Stale => plan.request.takes_doubtful,
            };
            if answers_all {
                let triggers = target.triggers.iter().filter_map(|run| self.state.run(*run)).map(Run::window);
                let agreed: Vec<_> = target.windows.owed.iter().copied().chain(triggers).collect();
                let coverage = self.state.slots[&id].schedule.coverage();
                answered.extend(coverage.into_iter().flat_map(|it| it.doubts_inside(&agreed)));
                self.state.answer_doubts(id, agreed);
            }
            if plan.request.mode == Mode::Done {
                self.record_done(target, asked);
            } else {
                self.start_repair(target, until, renews_keys, asked);
                self.state.keep_consent(id, answered);
            }
        }
        Ok(repaired)
    }

    /// Notes in each part of a new repair how many there are, so that a forgotten one is missed.
    fn count_parts(&mut self, namespace: &str) {
        let parts = self.state.parts_at(namespace, self.now).map(|(_, part)| part.id);
        let parts: Vec<_> = parts.collect();
        let count = u32::try_from(parts.len()).unwrap_or(u32::MAX);
        parts.into_iter().for_each(|id| self.backfill_mut(id).part_count = count);
    }

    fn start_repair(&mut self, target: Target, until: UnixMillis, renews_keys: bool, asked: &Verdict) {
        let Target { schedule: id, mut windows, .. } = target;
        // An earlier repair stops if its row is replaced. This one takes over the rest.
        let earlier: Vec<_> = self.state.repairs_ahead(id).cloned().collect();
        let mut repeated = Vec::new();
        let is_mended = |run: &Run| run.schedule == id && self.state.lacks_edit(run);
        let mended: Vec<_> = target
            .replaced
            .iter()
            .copied()
            .filter(|run| self.state.run(*run).is_some_and(is_mended))
            .collect();
        if !mended.is_empty() {
            self.pass_edit_on(id);
        }
        mended.into_iter().for_each(|run| self.take_up_run(run, None));
        for run in target.replaced {
            match self.withdraw(id, run, asked) {
                Some(Withdrawn::Owed(window)) => windows.owed.push(window),
                Some(Withdrawn::AskedFor) => repeated.push(run),
                None => {}
            }
        }
        for run in repeated {
            self.repeat_as_defined(run, asked);
        }
        for run in target.triggers {
            if let Some(failed) = self.state.run(run)
                && failed.schedule == id
                && self.state.is_unanswered(failed)
                && !self.state.slots[&id].schedule.holds_repair_of(failed)
                && !self.state.slots[&id].schedule.has_open_doubt(failed.window())
                && let Some(repeat) = self.repeat_as_defined(run, asked)
                && renews_keys
            {
                self.state.renew_key(repeat);
            }
        }
        if self.state.can_be_stale(id) {
            self.mark_planned_stale(id, &windows.stale);
        }
        let schedule = &self.state.slots[&id].schedule;
        if !schedule.is_group() && !schedule.is_deleted() {
            let may_grow =
                target.resumes || (self.state.is_before_11() && !schedule.definition.repairs_each_period());
            let mut windows = self.state.still_needed(schedule, windows, may_grow.then_some(until));
            self.take_up_periods(id, windows.all());
            windows.renewed.retain(|_| renews_keys);
            earlier.into_iter().for_each(|it| windows.add(it));
            self.queue_windows(id, windows, asked);
        }
        // The pause ends last, or an earlier repair would make its next row before this one has joined it.
        if target.resumes {
            self.lift_automatic_holds(id);
        }
        self.reconcile(id);
    }

    /// Ends Belfry's own pause, unless a run is UNKNOWN. Instants without a row need none first, because that pause excuses nothing.
    fn lift_automatic_holds(&mut self, id: ScheduleId) {
        let Some(pause) = self.state.slots[&id].schedule.pause.clone() else { return };
        if pause.is_automatic() && self.state.unknown_run_ids(id).next().is_none() {
            self.set_pause(id, pause.without_automatic_holds());
            self.note_missed(id, &[pause.own_time()]);
            self.schedule_mut(id);
            self.taken_up_of(id);
            self.state.clear_failures(id);
        }
    }

    /// Cancels a run that waits for the executors of a former definition.
    ///
    /// The run of 02:00 waits for the pool `old`, and the schedule moves to `new` at 07:50. The repair runs the window of
    /// that row in `new`, whatever the timing is by then.
    fn withdraw(&mut self, schedule: ScheduleId, id: RunId, asked: &Verdict) -> Option<Withdrawn> {
        let run = self.state.run(id)?;
        if run.schedule != schedule || !self.state.is_stranded(run) || self.state.may_have_run(run) {
            return None;
        }
        run.values_under(&self.state.slots[&schedule].schedule.definition)?;
        let is_named = matches!(run.trigger, Trigger::Manual | Trigger::Repeat);
        let window = run.window();
        self.cancel(id, Cancellation { cause: Reason::Replaced, verdict: asked.clone() });
        let is_owed = self
            .state
            .periods_alone(schedule)
            .state_at(window.end)
            .is_some_and(PeriodKind::is_failed_or_missed);
        Some(if is_owed && !is_named { Withdrawn::Owed(window) } else { Withdrawn::AskedFor })
    }

    /// Repeats a run with its values and the current definition. Gives the new row.
    fn repeat_as_defined(&mut self, id: RunId, asked: &Verdict) -> Option<RunId> {
        let run = &self.state.runs[&id];
        let schedule = &self.state.slots[&run.schedule].schedule;
        let params = run.values_under(&schedule.definition)?;
        if schedule.is_group() || schedule.is_deleted() || self.state.held_by(run).is_some() {
            return None;
        }
        let mut last = repeat(schedule, Some(run), run.window(), asked, true);
        last.generation = schedule.generation;
        last.rare.change(|rare| rare.params = params);
        let made =
            self.add_repeats(Repeats { last, earlier: Vec::new(), definition: schedule.definition.clone() });
        self.take_up_run(id, None);
        if let Outcome::Run(repeat) = made { Some(repeat.id) } else { None }
    }

    /// Marks the planned runs that the reruns upstream will make stale, so that each waits for all of those and runs once.
    fn mark_planned_stale(&mut self, id: ScheduleId, planned: &[Window]) {
        if planned.is_empty() {
            return;
        }
        let state = &*self.state;
        let schedule = &state.slots[&id].schedule;
        let mut found = BTreeSet::new();
        for (other, _) in state.named_by(schedule) {
            let marks = state.with_items(other).flat_map(|it| {
                // A stale run upstream that no repair takes renews no input.
                let is_planned = |window: &Window| {
                    state.overlooks_gaps()
                        || state.will_repair(it.id, *window)
                        || state.has_paused_rerun(it.id, *window)
                        || state.active_runs(it.id).any(|run| run.window().shares_work(*window))
                };
                let rerun =
                    it.stale_windows().iter().copied().filter(is_planned).chain(state.being_made_up(it.id));
                rerun.map(|window| (window, it.id))
            });
            for (window, upstream) in marks.collect::<BTreeMap<_, _>>() {
                found.extend(state.overtaken_by_rerun(schedule, (upstream, window)));
            }
        }
        found.retain(|window| planned.contains(window));
        self.state.mark_windows_stale(id, found);
    }

    /// Cancels a released rerun and its repair if its input [stays stale](State::stopped_upstream). Reports whether it did.
    pub(crate) fn stop_futile_rerun(&mut self, id: RunId) -> bool {
        let run = &self.state.runs[&id];
        let Trigger::Backfill(repair) = run.trigger else { return false };
        let Some(upstream) = self.state.stopped_upstream(run, repair) else { return false };
        let reason = format!("the repair of {} has stopped, so its input is still stale", upstream.key.name);
        self.stop_repair(repair, &reason);
        self.end_waiting(id, &RunEvent::Cancel(Reason::BackfillCancelled));
        true
    }

    /// Cancels all open parts of the repair that `part` belongs to. Downstream ones go first, so that none is released on the way.
    pub(crate) fn stop_whole_repair(
        &mut self,
        part: BackfillId,
        asked: &Verdict,
    ) -> Result<Outcome, Rejection> {
        let state = &*self.state;
        let given = state.backfill(part).filter(|it| it.repair.is_some());
        let given = given.ok_or(Rejection::BackfillNotFound { backfill: part })?;
        let (at, namespace) = (given.created.at, &state.slots[&given.schedule].schedule.key.namespace);
        let all = state.parts_at(namespace, at);
        let open: Vec<_> = all.filter(|(_, it)| !it.state.has_ended()).map(|(_, it)| it.id).collect();
        // The audit keeps a command whose answer is a record that it has changed.
        let answer = open.last().copied().unwrap_or(part);
        for id in open.into_iter().rev() {
            if let Some(part) = self.state.backfill(id)
                && !self.state.audits_one_part()
            {
                self.take_up_periods(part.schedule, [Window::of_range(part.from_at, part.until_at)]);
            }
            self.control_backfill(id, BackfillVerb::Cancel, asked.clone())?;
        }
        Ok(self.state.backfill_outcome(answer))
    }

    /// Cancels a run that has not begun and may not be needed any more. The repairs of its schedule go on with the rest.
    pub(crate) fn drop_rerun(&mut self, id: RunId, reason: &str) {
        let run = &self.state.runs[&id];
        let open = self.state.open_parts(run.schedule);
        let before: Vec<_> = open.map(|it| (it.id, it.state.clone(), it.repair.clone())).collect();
        let is_queued = before.iter().any(|(repair, ..)| run.trigger == Trigger::Backfill(*repair));
        let verdict = Verdict { actor: BELFRY.into(), reason: reason.into(), at: self.now };
        self.cancel(id, Cancellation { cause: Reason::Replaced, verdict });
        for (repair, state, ahead) in before.into_iter().filter(|_| is_queued) {
            self.keep_windows(repair, ahead.unwrap_or_default());
            self.backfill_mut(repair).state = state;
            self.state.ask_for_more(repair);
        }
    }
}

/// The work that a cancelled run leaves behind.
enum Withdrawn {
    Owed(Window),
    /// A person has asked for that run, although its time may not be owed.
    AskedFor,
}

impl State {
    /// Reports whether a trigger has ended without success, and no repeat has taken its work up since.
    pub(super) fn is_unanswered(&self, run: &Run) -> bool {
        run.window().is_empty()
            && self.state_of_window(run).is_none()
            && self.last_try(run).id == run.id
            && self.undoing(run.schedule, run.window()).is_none()
            && self.waiting_triggers(run.schedule) < MANUAL_WAITING_MAX
    }

    /// The newest repeat of a trigger that has failed, or else that trigger. A lost one may report its failure after its repeat.
    pub(crate) fn last_try<'a>(&'a self, run: &'a Run) -> &'a Run {
        let has_failed_since =
            |other: &&Run| other.id > run.id && failed_at(other).is_some() && other.window().is_empty();
        self.repeats_at(run.schedule, run.nominal_at).rfind(has_failed_since).unwrap_or(run)
    }

    // ---- readers

    /// The last run of a schedule, if it is a trigger that failed. A success or a dismissal answers it.
    pub fn failed_trigger(&self, schedule: &Schedule) -> Option<&Run> {
        if schedule.counters.consecutive_failures == 0 {
            return None;
        }
        let run = self.run(schedule.counters.last_failure.get()?.0)?;
        self.is_failed_trigger(run).then_some(run)
    }

    /// Reports whether a run is a trigger that failed, and no repeat has answered it.
    pub(crate) fn is_failed_trigger(&self, run: &Run) -> bool {
        let has_failed = matches!(run.state.ending(), Some(Ending::Failed(_) | Ending::TimedOut))
            || self.is_stopped_trigger(run);
        has_failed
            && run.window().is_empty()
            && !self.is_trial(run)
            && self.held_by(run).is_none()
            && self.done_by(run).is_none()
            && !self.is_refused_by_guard(run)
    }

    /// Reports whether the guard has skipped the last repeat of a failed trigger.
    /// Such a skip answers the failure, just as it excuses an owed period.
    fn is_refused_by_guard(&self, run: &Run) -> bool {
        self.repeats_at(run.schedule, run.nominal_at).rfind(|repeat| repeat.window().is_empty()).is_some_and(
            |repeat| {
                matches!(
                    repeat.state.ending(),
                    Some(Ending::Skipped(Reason::AfterExcused | Reason::NotNeeded))
                )
            },
        )
    }

    /// Reports whether a run waits for other executors than its schedule has now.
    pub fn is_stranded(&self, run: &Run) -> bool {
        matches!(run.state, RunState::Due { .. })
            && run.generation != self.slots[&run.schedule].schedule.generation
            && self.waits_elsewhere(run)
    }

    /// Reports whether a run waits for another attempt, and the result of its last one is unknown.
    pub fn may_have_run(&self, run: &Run) -> bool {
        matches!(&run.state, RunState::Due { retry: Some(retry), .. } if retry.is_lost())
            || self.report(run.id).is_some_and(|report| report.is_unknown)
    }

    /// Reports whether a run that is not over needs only time and an executor.
    pub(crate) fn can_go_on(&self, run: &Run) -> bool {
        if self.is_stranded(run) && self.may_have_run(run) {
            return false;
        }
        if self.is_running(run.id) || self.ready().contains(&run.id) {
            return true;
        }
        self.slots[&run.schedule].schedule.pause.is_none() && self.waits_of(run).is_empty()
    }

    /// The parts of the repairs that began in a range, each with its schedule. Those of one repair come upstream first.
    pub(crate) fn repair_parts(
        &self,
        starts: RangeInclusive<UnixMillis>,
    ) -> impl DoubleEndedIterator<Item = (&Schedule, &Backfill)> {
        let range = (*starts.start(), BackfillId(0))..=(*starts.end(), BackfillId(u64::MAX));
        let parts = self.remedies.started.range(range).filter_map(|(_, id)| self.backfill(*id));
        parts.filter_map(|part| Some((self.schedule(part.schedule)?, part)))
    }

    /// The parts of one repair.
    pub(crate) fn parts_at(
        &self,
        namespace: &str,
        at: UnixMillis,
    ) -> impl Iterator<Item = (&Schedule, &Backfill)> {
        self.repair_parts(at..=at).filter(move |(schedule, _)| schedule.key.namespace == namespace)
    }

    /// Reports whether a run is the row of a repair for stale time.
    pub(crate) fn is_stale_rerun(&self, run: &Run) -> bool {
        self.is_repair(run) && touches(self.slots[&run.schedule].schedule.stale_windows(), run.window())
    }

    /// The upstream schedule or item whose repair has stopped before it renewed the input of a waiting rerun.
    ///
    /// A repair of 09:00 is to rerun `close` and then `statements`. A person cancels the part of `close` at 09:01. A rerun
    /// of `statements` would read the old closing, and be needed once more later. So it stops too, and both stay stale.
    fn stopped_upstream(&self, run: &Run, repair: BackfillId) -> Option<&Schedule> {
        let schedule = &self.slots[&run.schedule].schedule;
        if run.attempt.0 > 0 || !self.is_stale_rerun(run) {
            return None;
        }
        let began_at = self.backfill(repair)?.created.at;
        let has_stopped = |it: &Backfill| {
            it.repair.is_some() && matches!(&it.state, BackfillState::Cancelled(by) if by.at >= began_at)
        };
        self.named_by(schedule).filter(|(_, when)| *when == When::Succeeded).find_map(|(upstream, _)| {
            let newest = schedule.awaited(run.id, upstream.id).unwrap_or(run.nominal_at);
            let input = input_of(run.window(), newest);
            let is_left = |it: &Schedule| touches(it.stale_windows(), input) || self.owes_input(it, input);
            self.with_items(upstream).find(|it| self.backfills_of(it.id).any(has_stopped) && is_left(it))
        })
    }

    /// Reports whether a run is the row of a repair for some time. The repeat of a failed trigger is none.
    pub fn is_repair(&self, run: &Run) -> bool {
        matches!(run.trigger, Trigger::Backfill(id) if self.backfill(id).is_some_and(|it| it.repair.is_some()))
    }

    /// The time that the repair and the other remedies of a schedule are about to run.
    fn being_made_up(&self, id: ScheduleId) -> Vec<Window> {
        if !self.has(Feature::StaleByPeriod) {
            return Vec::new();
        }
        let held = self.active_runs(id).filter(|run| run.is_remedy()).map(Run::window);
        joined(self.repairs_ahead(id).flat_map(|ahead| ahead.owed.iter().copied()).chain(held))
    }

    /// The upstream remedy that renews the input of a stale run's rerun. A lenient link alone would not wait for it.
    pub(crate) fn renewing(&self, run: &Run, upstream: ScheduleId, input: Window) -> Option<&Run> {
        if !self.has(Feature::StaleByPeriod) || !self.is_stale_rerun(run) {
            return None;
        }
        self.active_runs(upstream).find(|it| it.is_remedy() && !it.window().within(input).is_empty())
    }

    fn owes_input(&self, upstream: &Schedule, input: Window) -> bool {
        self.has(Feature::StaleByPeriod)
            && self
                .periods_alone(upstream.id)
                .spans(input)
                .any(|span| span.kind.is_owed() || span.kind == PeriodKind::Unknown)
    }
}
