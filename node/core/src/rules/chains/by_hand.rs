//! Chains that are run by hand: a trigger, the extra runs downstream of it, and their repeats.
//!
//! All rows of such a chain have one nominal time, and nothing else ties them together. They have no periods, so each
//! waits for the rows upstream and not for coverage.
//!
//! - MANUAL-1: a trigger and the repeats of its failed runs let each schedule downstream succeed at most once. A
//!   scheduled run that they release counts as that run.

use std::collections::{BTreeMap, BTreeSet};

use crate::data::chain::{Obstacle, Wait, When};
use crate::data::command::{Action, Outcome, Rejection, TriggerOverlap};
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::params::{Param, Values};
use crate::data::run::{Ending, Rare, Reason, Repeated, Report, Run, RunEvent, Series, Trigger};
use crate::data::schedule::Schedule;
use crate::rules::chains::guard::NEAR_MAX;
use crate::rules::chains::release::Waits;
use crate::rules::firing::{MANUAL_WAITING_MAX, Merges, TriggerChoices, TriggeredRun};
use crate::rules::{State, Step};

/// The reason why a trigger or a backfill does not take a schedule along, although it runs after one that takes part.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LeftOut<'a> {
    /// It has a timing of its own.
    OwnTiming,
    /// It has the instants of this schedule, which takes no part.
    TimedBy(&'a str),
    /// It does not declare this parameter, whose default the trigger overrides. It would do real work after a rehearsal.
    LacksParam(&'a str),
}

impl Step<'_> {
    /// Makes the runs again that were skipped behind the run that a new repeat repeats. Unless it is forced, the repeat
    /// itself waits for the runs upstream.
    ///
    /// `extract` is triggered at 09:00 and fails, so `load` and `publish` are skipped. Its repeat at 09:30 gives both a
    /// new row of 09:00. A schedule whose run has begun, or was cancelled, gets none (MANUAL-1).
    pub(crate) fn continue_chain(&mut self, repeat: RunId) {
        let repeat = self.state.runs[&repeat].clone();
        if self.state.continues_chain(&repeat) && !repeat.is_forced() {
            self.await_upstream(repeat.id);
        }
        let mut made = Vec::new();
        for skipped in self.state.skipped_behind(&repeat) {
            match self.state.successor_of(&self.state.runs[&skipped], &repeat) {
                Ok(run) => {
                    let id = self.state.next_run_id();
                    self.add_row(Run { id, ..run });
                    self.state.give_keys(id);
                    self.state.enter_lane(id);
                    made.push(id);
                }
                Err(why) => {
                    let message = format!("its chain was repeated without it, because {why}");
                    self.state.drop_report(skipped);
                    self.state.keep_report(skipped, Report { message, ..Report::default() });
                    self.touch_run(skipped);
                }
            }
        }
        for run in made {
            self.await_upstream(run);
            self.reconcile_extra(run);
        }
    }

    /// Lets a repeat wait for the runs of its chain that are upstream of it.
    fn await_upstream(&mut self, id: RunId) {
        let Run { schedule, nominal_at, .. } = self.state.runs[&id];
        let named = self.state.named_by(&self.state.slots[&schedule].schedule).map(|(other, _)| other);
        let taking_part = named.filter(|other| {
            self.state.takes_part(other.id, nominal_at)
                || self.state.has_lost_part(other, &self.state.runs[&id])
        });
        let mut notes: Vec<_> = taking_part.map(|other| ((id, other.id), nominal_at)).collect();
        // `load` was skipped behind the failed trigger of 09:00, whose row is dropped since. It still has no input.
        if notes.is_empty() && self.state.has_lacked_input(schedule, nominal_at) {
            let first = self.state.named_by(&self.state.slots[&schedule].schedule).next();
            notes.extend(first.map(|(other, _)| ((id, other.id), nominal_at)));
        }
        if !notes.is_empty() {
            self.state.await_instants(schedule, notes, &[]);
        }
    }

    /// Reconciles the schedule of a new extra run. The caller has not asked for that schedule by name, so its pause holds.
    fn reconcile_extra(&mut self, run: RunId) {
        let schedule = self.state.runs[&run].schedule;
        if self.state.slots[&schedule].schedule.pause.is_some() {
            self.end_waiting(run, &RunEvent::Skip(Reason::Paused));
        }
        self.reconcile(schedule);
    }

    /// Merges an extra run that [has advanced](State::has_advanced) into a scheduled run that will do its work.
    ///
    /// `extract` fails at 02:00, and `pay` waits. A trigger of the chain succeeds at 09:00, which releases both runs of
    /// `pay`. Only that of 02:00 begins, and the extra runs further down wait for it (MANUAL-1).
    ///
    /// That holds even if the run of 02:00 still waits for `approve` or a freeze. Otherwise it would pay again later.
    pub(super) fn merge_extra(&mut self, extra: RunId, waits: &mut Waits) {
        let state = &*self.state;
        let run = &state.runs[&extra];
        let slot = &state.slots[&run.schedule];
        // A trigger that covers the time since the last success takes the waiting rows in instead.
        if run.touches_no_period(&slot.schedule)
            || state.covers_since_success(run)
            || slot.schedule.pause.is_some()
        {
            return;
        }
        // The repeat of a failed link has released nothing. A scheduled run that is skipped later would leave it failed.
        if state.rows_in_chain(run.schedule, run.nominal_at).any(|row| state.has_failed(row)) {
            return;
        }
        let is_released = waits.get(&extra).is_some_and(Vec::is_empty);
        // One repair may repeat the trigger and run the failed period, too.
        let is_being_repaired = |wait: &Wait| {
            let Obstacle::Open(holder) = wait.obstacle else { return false };
            state.run(holder).is_some_and(|holder| holder.is_remedy() && state.waits_of(holder).is_empty())
        };
        let stands_for_it = |id: RunId, own: &[Wait]| {
            let other = &state.runs[&id];
            if other.series() != Series::Timing || other.attempt.0 > 0 {
                false
            } else if is_released {
                !own.iter()
                    .any(|wait| state.takes_part(wait.schedule, run.nominal_at) && !is_being_repaired(wait))
            } else {
                // One branch of the chain has just released it, and it will not wait for the others.
                own.is_empty() && slot.schedule.released_since(id).is_none()
            }
        };
        if let Some((&scheduled, _)) = waits.iter().rev().find(|(id, own)| stands_for_it(**id, own)) {
            self.hold(extra, Reason::After);
            self.end_waiting(extra, &RunEvent::Merge(scheduled));
            waits.retain(|run, _| !self.state.has_ended(*run));
        }
    }

    /// Carries out a trigger or a backfill for a schedule and all that is downstream of it, or for none of them.
    pub(crate) fn act_downstream(&mut self, action: Action) -> Result<Outcome, Rejection> {
        let mut downstream = self.state.downstream_of(&action)?;
        let mut at = self.now;
        if let Action::TriggerSchedule { key, .. } = &action
            && let Some(choices) = TriggerChoices::of(&action)
        {
            let head = self.state.find(key)?;
            match self.may_trigger(head, choices)? {
                // The scheduled runs downstream follow that period.
                run if run.is_for_period() => downstream.clear(),
                TriggeredRun::New(values) if !values.are_own() => downstream
                    .iter()
                    .try_for_each(|(id, values)| self.may_follow_trigger(*id, values, choices))?,
                _with_own_values => {}
            }
            // All runs get one nominal time, by which they find each other.
            while downstream
                .keys()
                .chain([&head])
                .any(|id| self.state.run_at(*id, at, Series::Manual).is_some())
            {
                at = at.next();
            }
        }
        self.act_with_downstream(action, downstream, at)
    }

    /// Carries out an action as if it were given at a time, and then for the given downstream schedules.
    pub(crate) fn act_with_downstream(
        &mut self,
        action: Action,
        downstream: BTreeMap<ScheduleId, Values>,
        at: UnixMillis,
    ) -> Result<Outcome, Rejection> {
        let request = match &action {
            Action::CreateBackfill { request, .. } => Some(request.clone()),
            _trigger => None,
        };
        let is_extra = matches!(action, Action::TriggerSchedule { is_extra: true, .. });
        let now = std::mem::replace(&mut self.now, at);
        let outcome = self.act(action);
        self.now = now;
        let outcome = outcome?;
        if let Outcome::Run(first) = &outcome {
            self.trigger_downstream(first, &downstream, is_extra);
        } else if let Some(request) = request {
            downstream.into_keys().for_each(|id| drop(self.add_backfill(id, request.clone())));
        }
        Ok(outcome)
    }

    fn trigger_downstream(&mut self, first: &Run, downstream: &BTreeMap<ScheduleId, Values>, is_extra: bool) {
        let mut runs = BTreeMap::from([(first.schedule, first.id)]);
        for (id, values) in downstream {
            // PARAMS-2: work that follows a dry run covers no period either.
            let declared = &self.state.slots[id].schedule.definition.params;
            let values = if first.has_own_values() { values.as_own(declared) } else { values.clone() };
            let run =
                self.add_manual(first.nominal_at, *id, Trigger::Manual, first.rare.actor.clone(), values);
            self.mark_extra(run, is_extra);
            if first.rare.ignores_freeze {
                self.state.annotate(run, |run| run.rare.change(|rare| rare.ignores_freeze = true));
            }
            runs.insert(*id, run);
        }
        for id in downstream.keys() {
            let (state, run) = (&*self.state, runs[id]);
            let schedule = &state.slots[id].schedule;
            let awaited = state.named_by(schedule).filter_map(|(other, _)| runs.get(&other.id));
            let notes = awaited.map(|it| ((run, state.runs[it].schedule), state.runs[it].nominal_at));
            let notes: Vec<_> = notes.collect();
            self.state.await_instants(*id, notes, &[]);
            self.state.watch_deadline(run);
            self.reconcile_extra(run);
        }
    }
}

impl State {
    /// The schedules that a trigger or a backfill of `head` takes along, in order of creation.
    pub fn taken_along(&self, head: ScheduleId, action: &Action) -> BTreeSet<ScheduleId> {
        if !self.has(Feature::ManualChains) || !matches!(action, Action::TriggerSchedule { .. }) {
            return self.reach(head, |_, it| it.definition.timing_upstream().is_some() && !it.is_retired());
        }
        let overridden = self.overridden(head, action);
        self.reach(head, |named, dependent| {
            dependent.follows(&self.slots[&named].schedule)
                && !dependent.is_retired()
                && undeclared(dependent, &overridden).is_none()
        })
    }

    /// The schedules at which a trigger or a backfill of `head` stops on its way downstream, in order of creation.
    pub fn left_out_of(&self, head: ScheduleId, action: &Action) -> Vec<(&Schedule, LeftOut<'_>)> {
        let overridden = self.overridden(head, action);
        let taken = self.taken_along(head, action);
        let next: BTreeSet<_> = taken.iter().chain([&head]).flat_map(|id| self.dependent_ids(*id)).collect();
        let left_out =
            next.difference(&taken).filter(|id| !self.slots[*id].schedule.is_retired()).map(|id| {
                let schedule = &self.slots[id].schedule;
                let why = match (schedule.definition.timing_upstream(), undeclared(schedule, &overridden)) {
                    (None, _) => LeftOut::OwnTiming,
                    (Some(_), Some(param)) => LeftOut::LacksParam(param),
                    (Some(upstream), None) => LeftOut::TimedBy(upstream),
                };
                (schedule, why)
            });
        left_out.collect()
    }

    /// The parameters whose defaults a trigger overrides.
    fn overridden(&self, head: ScheduleId, action: &Action) -> Vec<&str> {
        let Action::TriggerSchedule { params: given, .. } = action else { return Vec::new() };
        let differs = |param: &&Param| match (&param.default, given.get(&param.name)) {
            (Some(default), Some(value)) => default != value,
            _required_or_not_given => false,
        };
        let declared = &self.slots[&head].schedule.definition.params;
        declared.iter().filter(differs).map(|param| param.name.as_str()).collect()
    }

    /// The run that counts for a schedule in the chain that was triggered at a nominal time.
    ///
    /// A run that is not over goes first, then a success, an UNKNOWN run and a failure. So a repeat that is cancelled
    /// before it begins changes nothing.
    pub fn part_in_chain(&self, schedule: ScheduleId, at: UnixMillis) -> Option<&Run> {
        let runs = self.rows_in_chain(schedule, at).filter_map(|row| {
            let run = self.run(Merges::default().standing(self, row).run?)?;
            Some(if run.state.is_unknown() { self.done_by(run).unwrap_or(run) } else { run })
        });
        let rank = |run: &Run| match run.state.ending() {
            None => 4,
            Some(Ending::Succeeded) => 3,
            Some(Ending::Unknown(_)) => 2,
            Some(_) => u8::from(self.has_failed(run)),
        };
        runs.max_by_key(|run| (rank(run), run.id))
    }

    fn has_failed(&self, run: &Run) -> bool {
        matches!(run.state.ending(), Some(Ending::Failed(_) | Ending::TimedOut))
            || self.has_failed_by_cancel(run)
    }

    /// Reports whether the guard has skipped a link of a triggered chain, and no repeat of it has begun.
    fn has_lacked_input(&self, schedule: ScheduleId, at: UnixMillis) -> bool {
        let is_skipped = |run: &Run| {
            matches!(run.state.ending(), Some(Ending::Skipped(Reason::AfterExcused | Reason::NotNeeded)))
        };
        self.rows_in_chain(schedule, at).any(is_skipped)
            && self.rows_in_chain(schedule, at).all(|run| run.attempt.0 == 0)
    }

    /// Reports whether a schedule without a row in the chain of a skipped link was skipped, too, behind a run that did not succeed.
    fn has_lost_part(&self, schedule: &Schedule, run: &Run) -> bool {
        let has_held_it_up = |(upstream, when): (&Schedule, When)| {
            let first = self.rows_in_chain(upstream.id, run.nominal_at).last();
            when == When::Succeeded
                && schedule.follows(upstream)
                && first.is_some_and(|it| it.state.ending() != Some(Ending::Succeeded))
        };
        // A rehearsal leaves out the schedules that lack its parameter.
        !self.is_before_11()
            && !run.has_own_values()
            && schedule.created_at <= run.nominal_at
            && self.has_lacked_input(run.schedule, run.nominal_at)
            && self.named_by(schedule).any(has_held_it_up)
    }

    fn takes_part(&self, schedule: ScheduleId, at: UnixMillis) -> bool {
        self.rows_in_chain(schedule, at).next().is_some()
    }

    /// The trigger of a schedule at a nominal time and its repeats, newest first.
    fn rows_in_chain(&self, schedule: ScheduleId, at: UnixMillis) -> impl Iterator<Item = &Run> {
        let repeats = self.repeats_at(schedule, at).rev().take(NEAR_MAX);
        repeats.chain(self.run_at(schedule, at, Series::Manual)).filter(|run| self.stems_from_trigger(run))
    }

    /// Reports whether a run is a trigger or repeats one. Under `since-success` both have windows.
    fn stems_from_trigger(&self, run: &Run) -> bool {
        if run.trigger != Trigger::Repeat {
            return run.trigger == Trigger::Manual;
        }
        let first = self.run_at(run.schedule, run.nominal_at, Series::Manual);
        run.window().is_empty()
            || first.is_some_and(|it| it.trigger == Trigger::Manual && !it.window().is_empty())
    }

    /// The obstacle of an extra run at one schedule upstream, or the reason to skip it.
    pub(super) fn obstacle_in_chain(
        &self,
        run: &Run,
        (upstream, when): (ScheduleId, When),
        at: UnixMillis,
    ) -> Result<Option<Obstacle>, Reason> {
        // Retention may drop the failure that has released a run.
        let was_released =
            run.attempt.0 > 0 || self.slots[&run.schedule].schedule.released_since(run.id).is_some();
        let Some(awaited) = self.part_in_chain(upstream, at) else {
            return if was_released { Ok(None) } else { Err(Reason::AfterExcused) };
        };
        match (awaited.state.ending(), when) {
            (None, _) => Ok(Some(Obstacle::Open(awaited.id))),
            (Some(Ending::Unknown(_)), _) => Ok(Some(Obstacle::Unknown)),
            (Some(Ending::Succeeded), When::Succeeded | When::Ended) => Ok(None),
            (Some(Ending::Succeeded), When::Failed) => Err(Reason::NotNeeded),
            (Some(_), When::Failed | When::Ended) if self.has_failed(awaited) || was_released => Ok(None),
            (Some(_), When::Failed) => Err(Reason::NotNeeded),
            (Some(_), When::Succeeded | When::Ended) => Err(Reason::AfterExcused),
        }
    }

    /// Reports whether a run is an extra one that has waited, and has fewer `waits` now than runs upstream.
    pub(super) fn has_advanced(&self, run: &Run, waits: &[Wait]) -> bool {
        if run.is_guarded() || run.attempt.0 > 0 {
            return false;
        }
        let schedule = &self.slots[&run.schedule].schedule;
        let awaited = self.named_by(schedule).filter_map(|(other, _)| schedule.awaited(run.id, other.id));
        schedule.released_since(run.id).is_none() && waits.len() < awaited.count()
    }

    /// The runs that were skipped because a triggered run did not succeed. A repeat of that run makes them again.
    pub(crate) fn skipped_behind(&self, run: &Run) -> Vec<RunId> {
        if !self.has(Feature::ManualChains) || !self.is_named(run.schedule) || !self.stems_from_trigger(run) {
            return Vec::new();
        }
        let at = run.nominal_at;
        if self.rows_in_chain(run.schedule, at).any(|row| row.state.ending() == Some(Ending::Succeeded)) {
            return Vec::new();
        }
        let mut skipped = Vec::new();
        self.reach(run.schedule, |_, dependent| {
            let Some(part) = self.part_in_chain(dependent.id, at) else { return false };
            let is_skipped = !part.is_guarded()
                && matches!(
                    part.state.ending(),
                    Some(Ending::Skipped(Reason::AfterExcused | Reason::NotNeeded))
                );
            if is_skipped {
                skipped.push(part.id);
            }
            is_skipped
        });
        skipped
    }

    /// The row that takes the place of a skipped one, without its handle, or the reason why there is none. It has the
    /// values of that row and the current definition.
    fn successor_of(&self, skipped: &Run, repeat: &Run) -> Result<Run, &'static str> {
        let schedule = &self.slots[&skipped.schedule].schedule;
        if schedule.is_group() {
            return Err("it has items now");
        }
        if self.waiting_triggers(schedule.id) >= MANUAL_WAITING_MAX {
            return Err("too many of its triggered runs wait");
        }
        let declared = &schedule.definition.params;
        let values = Values::resolve(declared, &skipped.rare.params.by_name(declared))
            .map_err(|_| "its parameters have changed")?;
        let repeated = repeat.rare.repeats.as_deref().cloned();
        let rare = Rare {
            actor: repeat.rare.actor.clone(),
            is_extra: skipped.rare.is_extra,
            params: if skipped.has_own_values() { values.as_own(declared) } else { values },
            repeats: repeated
                .map(|it| Box::new(Repeated { series: skipped.series(), is_guarded: true, ..it })),
            ..Rare::default()
        };
        let due =
            Run::due(RunId::default(), schedule, skipped.nominal_at, Trigger::Repeat, repeat.created_at);
        Ok(Run { rare: rare.into(), ..due })
    }

    /// Reports whether a run repeats a trigger of a schedule that runs after others. It may be the first one to begin,
    /// so its failure counts as that of a trigger.
    pub(crate) fn continues_chain(&self, run: &Run) -> bool {
        self.has(Feature::ManualChains)
            && run.trigger == Trigger::Repeat
            && run.window().is_empty()
            && self.slots[&run.schedule].schedule.definition.chain.is_some()
    }

    /// Reports whether a schedule is meant to have no instants, or runs after one that is.
    pub fn runs_by_hand(&self, schedule: &Schedule) -> bool {
        if !self.has(Feature::ManualChains) {
            return false;
        }
        let head = self.timed_by(schedule);
        head.definition.timing.allows_never && head.next_fire_at.is_none() && !head.is_exhausted()
    }

    /// The downstream schedules that a trigger or a backfill takes along, each with the given values that it declares.
    /// An error if one of them cannot take part.
    pub fn downstream_of(&self, action: &Action) -> Result<BTreeMap<ScheduleId, Values>, Rejection> {
        let (Action::TriggerSchedule { key, .. } | Action::CreateBackfill { key, .. }) = action else {
            return Err(Rejection::Malformed { why: "only triggers and backfills go downstream" });
        };
        let (head, mut downstream) = (self.find(key)?, BTreeMap::new());
        self.goes_downstream(head)?;
        for id in self.taken_along(head, action) {
            self.goes_downstream(id)?;
            let Schedule { key, definition, .. } = &self.slots[&id].schedule;
            let mut given = BTreeMap::new();
            if let Action::CreateBackfill { request, .. } = action {
                self.backfill_possible(id, request.mode, request.from_at, request.until_at)?;
            } else if let Action::TriggerSchedule { params, .. } = action {
                self.has_room_for_trigger(id, TriggerOverlap::Wait)?;
                given.clone_from(params);
                given.retain(|name, _| definition.params.iter().any(|param| param.name == *name));
            }
            let values = Values::resolve(&definition.params, &given);
            downstream.insert(id, values.map_err(|error| Rejection::Params { key: key.clone(), error })?);
        }
        Ok(downstream)
    }
}

/// The first of some parameters that a schedule does not declare.
fn undeclared<'a>(schedule: &Schedule, names: &[&'a str]) -> Option<&'a str> {
    names.iter().copied().find(|name| schedule.definition.params.iter().all(|param| param.name != *name))
}
