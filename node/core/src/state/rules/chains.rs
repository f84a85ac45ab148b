//! Chains: their links, the rows of followers, and the runs that wait. The invariants are those of [`crate::chain`].

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use crate::chain::{ChainProblem, DEPENDENTS_MAX, Obstacle, Wait, When};
use crate::command::{Action, Fire, FireTally, Outcome, Prune, Rejection, TriggerOverlap};
use crate::coverage::{Kind, Window};
use crate::definition::{Definition, OverlapPolicy};
use crate::ids::{RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::params::Values;
use crate::run::{Reason, Report, Run, RunEvent, Series, Trigger};
use crate::schedule::Schedule;
use crate::state::State;
use crate::state::rules::fire::APART_MAX;
use crate::state::rules::guard::{Decision, NEAR_MAX};
use crate::state::step::Step;

impl Step<'_> {
    /// Makes the rows of the followers of a schedule that has fired, and of theirs (AFTER-3).
    pub(super) fn fire_followers(&mut self, leader: ScheduleId, window: Window, tally: &mut FireTally) {
        let mut next: Vec<_> = self.state.followers(leader).collect();
        self.firing_at = Some(window.end);
        while let Some(id) = next.pop() {
            let is_backfilled = self.state.open_backfill(id).is_some();
            let schedule = &mut self.state.slot_mut(id).schedule;
            if window.end <= schedule.watermark || schedule.is_exhausted() {
                continue;
            }
            // The first window is that of the leader, too.
            if schedule.handed_until == schedule.created_at && schedule.coverage().is_none() && !is_backfilled
            {
                schedule.handed_until = window.start;
            }
            let fire = Fire::new(id, schedule.generation, None);
            self.fire_one(window.end, fire, tally);
            next.extend(self.state.followers(id));
            next.extend(self.state.items_under(&self.state.slots[&id].schedule).rev().map(|item| item.id));
        }
        self.firing_at = None;
    }

    /// Judges the runs that wait for what this command has changed, until nothing changes any more (AFTER-2).
    pub(in crate::state) fn follow_chains(&mut self) {
        if self.state.dependents.is_empty() && self.woken.is_empty() {
            return;
        }
        let (mut runs, mut schedules) = (Vec::new(), Vec::new());
        loop {
            let state = &*self.state;
            let of_runs =
                self.changes.runs.iter().filter_map(|id| state.runs.get(id)).map(|run| run.schedule);
            let of_runs = of_runs.map(|id| state.declared(id));
            self.woken.extend(of_runs.flat_map(|id| state.dependents(id)).map(|dependent| dependent.id));
            let changed: BTreeSet<_> =
                self.changes.schedules.iter().map(|(id, _)| state.declared(*id)).collect();
            for id in &changed {
                // The next instant of a leader is that of its followers.
                let followers = state.reach(*id, |_, dependent| dependent.definition.leader().is_some());
                let named = followers.into_iter().chain([*id]);
                self.woken.extend(named.flat_map(|id| state.dependents(id)).map(|dependent| dependent.id));
            }
            runs.append(&mut self.changes.runs);
            schedules.append(&mut self.changes.schedules);
            if self.woken.is_empty() {
                break;
            }
            for id in std::mem::take(&mut self.woken) {
                if let Some(schedule) = self.state.schedule(id) {
                    let waiting =
                        schedule.definition.chain.iter().flat_map(|_| self.state.items_under(schedule));
                    let items: Vec<_> = waiting.map(|item| item.id).collect();
                    items.into_iter().chain([id]).for_each(|id| self.settle(id));
                }
            }
        }
        (self.changes.runs, self.changes.schedules) = (runs, schedules);
    }

    /// Has the dependents of a schedule judged at the end of the command, after a change that watchers do not hear of.
    pub(super) fn wake_dependents(&mut self, id: ScheduleId) {
        self.woken.extend(self.state.dependents(self.state.declared(id)).map(|dependent| dependent.id));
    }

    /// Prunes. The time of an UNKNOWN run changes its state when the row goes.
    pub(super) fn prune(&mut self, prune: Prune) -> Outcome {
        for id in &prune.runs {
            if !self.state.dependents.is_empty() && self.state.unknown.contains(id) {
                self.wake_dependents(self.state.runs[id].schedule);
            }
        }
        self.state.prune(prune)
    }

    /// Draws the consequences of the guard for the rows of a schedule that have not begun: they wait, merge or are
    /// skipped.
    pub(super) fn tend_chain(&mut self, id: ScheduleId) {
        let rows: Vec<_> = self.state.slots[&id].lanes().not_begun().collect();
        if rows.is_empty() {
            return;
        }
        self.note_awaited(id, &rows);
        let Some(guard) = self.state.guard(&self.state.slots[&id].schedule) else { return };
        let decisions: Vec<_> =
            rows.into_iter().map(|run| (run, guard.decide(&self.state.runs[&run]))).collect();
        let mut waits = BTreeMap::new();
        for (run, decision) in decisions {
            match decision {
                Decision::Skip(reason, other) => self.skip_because_of(run, reason, other),
                Decision::Waits(found) => {
                    if !found.is_empty() && self.state.runs[&run].state.reason() != Some(Reason::After) {
                        self.transition(run, &RunEvent::Hold(Reason::After)).expect("a waiting row is DUE");
                    }
                    // A trigger forgets the runs that have released it, because retention may drop them.
                    if !self.state.runs[&run].is_guarded()
                        && self.state.slots[&id].schedule.coverage().is_some()
                    {
                        let stays = |other: &ScheduleId| found.iter().any(|wait| wait.schedule == *other);
                        self.state.change_coverage(id, |it| {
                            it.awaited.retain(|(of, other), _| *of != run || stays(other))
                        });
                    }
                    waits.insert(run, found);
                }
            }
        }
        let slot = &self.state.slots[&id];
        let waiting_max = slot.schedule.definition.policies.overlap.waiting_max();
        let waiting: Vec<_> = slot.lanes().waiting.iter().copied().collect();
        waiting.iter().skip(1).for_each(|run| self.keep_offered_window(*run));
        let mut count = waiting.len();
        for (older, newer) in waiting.iter().zip(waiting.iter().skip(1)) {
            if count > waiting_max
                && !self.state.has_decided_window(&self.state.runs[newer])
                && self.state.adjoins(*older, *newer)
                && may_merge(&waits[older], &waits[newer])
                && !self.state.would_fall_behind(*older, &waits[older], &waits[newer])
            {
                self.merge(*older, *newer);
                count -= 1;
            }
        }
        let lanes = self.state.slots[&id].lanes();
        let surplus = lanes.waiting.iter().take(count.saturating_sub(waiting_max + APART_MAX));
        let surplus: Vec<_> = surplus.copied().collect();
        drop(lanes);
        surplus.into_iter().for_each(|run| self.end_waiting(run, &RunEvent::Skip(Reason::BufferFull)));
    }

    /// Notes for each row the newest instant of each named schedule up to its own, once that schedule has got so far.
    fn note_awaited(&mut self, id: ScheduleId, rows: &[RunId]) {
        let state = &*self.state;
        let schedule = &state.slots[&id].schedule;
        let mut notes = Vec::new();
        for (other, _) in state.named_by(schedule).skip(usize::from(schedule.definition.leader().is_some())) {
            let to_come =
                self.firing_at.filter(|at| other.definition.leader().is_some() && other.watermark < *at);
            let next = to_come.into_iter().chain(state.next_instant(other)).min();
            for run in rows.iter().map(|run| &state.runs[run]).filter(|run| run.is_guarded()) {
                if schedule.awaited(run.id, other.id).is_none()
                    && next.is_none_or(|next| next > run.nominal_at)
                {
                    notes.push(((run.id, other.id), state.newest_instant(other, run.nominal_at)));
                }
            }
        }
        if !notes.is_empty() {
            self.state.change_coverage(id, |coverage| coverage.awaited.extend(notes));
        }
    }

    fn skip_because_of(&mut self, run: RunId, reason: Reason, other: ScheduleId) {
        let other = &self.state.slots[&other].schedule.key.name;
        let message = match (reason, self.state.runs[&run].is_guarded()) {
            (Reason::NotNeeded, _) => format!("{other} has not failed"),
            (_, true) => format!("{other} is excused for this period"),
            (_, false) => format!("the triggered run of {other} did not succeed"),
        };
        self.end_waiting(run, &RunEvent::Skip(reason));
        self.state.drop_report(run);
        self.state.keep_report(run, Report { message, ..Report::default() });
    }

    /// Turns periods that were skipped because of a schedule into debts, when that schedule serves their time after all.
    /// It is called before the window is booked.
    pub(super) fn owe_skipped(&mut self, id: ScheduleId, served: Window) {
        let Some(coverage) = self.state.slots[&id].schedule.coverage() else { return };
        let made_up = coverage.stretches.iter().map(|stretch| stretch.window().within(served));
        let made_up: Vec<_> = made_up.filter(|window| !window.is_empty()).collect();
        let id = self.state.declared(id);
        let needs_it = |dependent: &&Schedule| {
            self.state.named_by(dependent).any(|(other, when)| other.id == id && when != When::Failed)
        };
        let dependents = self.state.dependents(id).filter(needs_it).flat_map(|it| self.state.with_items(it));
        let dependents: Vec<_> = dependents.map(|it| it.id).collect();
        for dependent in dependents {
            let periods = self.state.periods(dependent);
            let touched = made_up.iter().flat_map(|window| {
                let end = periods.period_at(window.end).map_or(window.end, |(period, _)| period.end);
                periods.ending_in(Window::new(window.start, end))
            });
            let skipped = touched.filter(|span| span.kind == Kind::Upstream);
            let skipped: Vec<_> = skipped.map(|span| span.window()).collect();
            if !skipped.is_empty() {
                self.rename(dependent, &skipped, |_| Some(Kind::Missed));
            }
        }
    }

    /// Carries out a trigger or a backfill for a schedule and all that is downstream of it, or for none of them.
    pub(super) fn act_downstream(&mut self, action: Action) -> Result<Outcome, Rejection> {
        let followers = self.state.downstream_of(&action)?;
        let request = match &action {
            Action::CreateBackfill { request, .. } => Some(request.clone()),
            _trigger => None,
        };
        let outcome = self.act(action)?;
        if let Outcome::Run(first) = &outcome {
            self.trigger_followers(first, &followers);
        } else if let Some(request) = request {
            followers.into_keys().for_each(|id| drop(self.add_backfill(id, request.clone())));
        }
        Ok(outcome)
    }

    fn trigger_followers(&mut self, first: &Run, followers: &BTreeMap<ScheduleId, Values>) {
        let mut runs = BTreeMap::from([(first.schedule, first.id)]);
        for (id, values) in followers {
            // PARAMS-2: work that follows a dry run serves no period either.
            let declared = &self.state.slots[id].schedule.definition.params;
            let values = if first.has_own_values() { values.as_own(declared) } else { values.clone() };
            let run = self.add_manual(first.nominal_at, *id, Trigger::Manual, first.actor.clone(), values);
            runs.insert(*id, run);
        }
        for id in followers.keys() {
            let (state, run) = (&*self.state, runs[id]);
            let schedule = &state.slots[id].schedule;
            let is_paused = schedule.pause.is_some();
            let awaited = state.named_by(schedule).filter_map(|(other, _)| runs.get(&other.id));
            let notes = awaited.map(|it| ((run, state.runs[it].schedule), state.runs[it].nominal_at));
            let notes: Vec<_> = notes.collect();
            self.state.change_coverage(*id, |coverage| coverage.awaited.extend(notes));
            self.state.watch_deadline(run);
            // The caller has not asked for this schedule by name, so its pause holds.
            if is_paused {
                self.end_waiting(run, &RunEvent::Skip(Reason::Paused));
            }
            self.settle(*id);
        }
    }

    /// Takes back [`State::watch_links`]. A named schedule may have waited for that to delete itself.
    pub(super) fn unwatch_links(&mut self, id: ScheduleId) {
        self.state.lineages.remove(&id);
        let named = self.state.named_by(&self.state.slots[&id].schedule);
        for other in named.map(|(other, _)| other.id).collect::<Vec<_>>() {
            self.state.dependents.remove(&(other, id));
            self.woken.insert(other);
        }
    }
}

/// Reports whether one run may stand for two rows. Both may begin, or the older one would not begin before the newer one
/// anyway. So a leader that takes longer than its period does not starve its follower.
fn may_merge(older: &[Wait], newer: &[Wait]) -> bool {
    let is_shared = |wait: &Wait| match wait.obstacle {
        Obstacle::Debt { is_lenient, .. } => is_lenient,
        Obstacle::Open(_) => newer.iter().any(|other| other.obstacle == wait.obstacle),
        Obstacle::NoRow | Obstacle::Backfill | Obstacle::Unknown => false,
    };
    if older.is_empty() { newer.is_empty() } else { older.iter().all(is_shared) }
}

impl State {
    /// Notes the schedules that a schedule names.
    pub(in crate::state) fn watch_links(&mut self, id: ScheduleId) {
        if self.slots[&id].schedule.item().is_some() {
            return;
        }
        let named: Vec<_> =
            self.named_by(&self.slots[&id].schedule).map(|(other, _)| (other.id, id)).collect();
        self.dependents.extend(named);
    }

    /// Refuses a definition whose links break AFTER-4. The `assumed` schedules will be written before it.
    pub fn check_links(
        &self,
        key: &ScheduleKey,
        definition: &Definition,
        assumed: &[String],
    ) -> Result<(), Rejection> {
        let Some(chain) = definition.chain.as_ref().filter(|_| key.item().is_none()) else { return Ok(()) };
        if !self.knows_level_7() {
            return Err(Rejection::Malformed { why: "schedules have no chains below feature level 7" });
        }
        let refusal = |problem| Rejection::Chain { key: key.clone(), problem };
        if definition.policies.overlap == OverlapPolicy::CancelRunning {
            return Err(refusal(ChainProblem::CancelsRunning));
        }
        if let Some(path) = self.circle(key, definition, assumed) {
            return Err(refusal(ChainProblem::Circle(path)));
        }
        let own = self.schedule_named(key);
        for name in chain.links.iter().map(|link| &link.schedule).filter(|name| !assumed.contains(name)) {
            let other = self.beside(key, name).ok_or_else(|| refusal(ChainProblem::Missing(name.clone())))?;
            Self::may_wait_for(key, definition, other)?;
            let leads = |definition: &Definition| definition.leader() == Some(name);
            if leads(definition) && !own.is_some_and(|own| leads(&own.definition)) && !self.goes_on(other) {
                return Err(refusal(ChainProblem::Completed(name.clone())));
            }
            if self.dependent_ids(other.id).filter(|id| own.is_none_or(|own| own.id != *id)).count()
                >= DEPENDENTS_MAX
            {
                return Err(refusal(ChainProblem::Crowded(name.clone())));
            }
        }
        Ok(())
    }

    /// The path by which a schedule with this definition would wait for itself.
    ///
    /// Only a new link can close a circle, and only through schedules that wait for this one. So a creation searches nothing.
    fn circle(&self, key: &ScheduleKey, definition: &Definition, assumed: &[String]) -> Option<Vec<String>> {
        let names = || definition.links().iter().map(|link| &link.schedule);
        if names().any(|name| **name == *key.name) {
            return Some(vec![key.name.to_string(); 2]);
        }
        let own = self.schedule_named(key)?;
        let is_new = |name: &&String| own.definition.links().iter().all(|link| link.schedule != **name);
        let id_of = |name: &String| Some(self.beside(key, name)?.id);
        let added: BTreeSet<_> = names().filter(is_new).filter_map(id_of).collect();
        if added.is_empty() {
            return None;
        }
        let assumed: BTreeSet<_> = assumed.iter().filter_map(id_of).collect();
        // Each schedule that was reached, with the one that it names.
        let (mut reached, mut next) = (BTreeMap::new(), vec![own.id]);
        while let Some(named) = next.pop() {
            if added.contains(&named) {
                let back = std::iter::successors(Some(named), |id| reached.get(id).copied());
                let path = [own.id].into_iter().chain(back);
                return Some(path.map(|id| self.slots[&id].schedule.key.name.to_string()).collect());
            }
            for id in self.dependent_ids(named).filter(|id| !assumed.contains(id)) {
                if let Entry::Vacant(place) = reached.entry(id) {
                    place.insert(named);
                    next.push(id);
                }
            }
        }
        None
    }

    /// Refuses to delete a schedule that others name (AFTER-4). The `assumed` ones will be changed or deleted before.
    pub fn is_not_named(&self, id: ScheduleId, assumed: &[String]) -> Result<(), Rejection> {
        let mut names = self.dependents(id).map(|dependent| dependent.key.name.to_string());
        names.find(|name| !assumed.contains(name)).map_or(Ok(()), |name| {
            Err(Rejection::Chain {
                key: self.slots[&id].schedule.key.clone(),
                problem: ChainProblem::Named(name),
            })
        })
    }

    /// The followers that a trigger or a backfill takes along, each with those of the given values that it declares.
    /// An error if one of them cannot take part.
    pub fn downstream_of(&self, action: &Action) -> Result<BTreeMap<ScheduleId, Values>, Rejection> {
        let (Action::TriggerSchedule { key, .. } | Action::CreateBackfill { key, .. }) = action else {
            return Err(Rejection::Malformed { why: "only triggers and backfills go downstream" });
        };
        let (head, mut followers) = (self.find(key)?, BTreeMap::new());
        self.goes_downstream(head)?;
        for id in self.downstream(head) {
            self.goes_downstream(id)?;
            let Schedule { key, definition, .. } = &self.slots[&id].schedule;
            let mut given = BTreeMap::new();
            if let Action::CreateBackfill { request, .. } = action {
                self.backfill_possible(id, request.mode, request.from_at, request.until_at)?;
            } else if let Action::TriggerSchedule { params, .. } = action {
                self.may_trigger(id, TriggerOverlap::Wait)?;
                given.clone_from(params);
                given.retain(|name, _| definition.params.iter().any(|param| param.name == *name));
            }
            let values = Values::resolve(&definition.params, &given);
            followers.insert(id, values.map_err(|error| Rejection::Params { key: key.clone(), error })?);
        }
        Ok(followers)
    }

    /// The newest instant of a schedule up to a moment. Where the ledger has dropped it, the moment itself stands for it.
    fn newest_instant(&self, schedule: &Schedule, until: UnixMillis) -> UnixMillis {
        if schedule.handed_until <= until {
            return schedule.handed_until;
        }
        let schedule = self.items_under(schedule).min_by_key(|item| item.id).unwrap_or(schedule);
        let has_window = |run: &&Run| !run.window().is_empty();
        let older =
            self.rows_before(schedule.id, (until.next(), Series::Timing)).take(NEAR_MAX).find(has_window);
        let newer = self.rows_from(schedule.id, until.next()).take(NEAR_MAX).find(has_window);
        let adjoins = |older: &&Run| newer.is_some_and(|newer| newer.window_start_at <= older.nominal_at);
        older.filter(adjoins).map_or(until, |older| older.nominal_at)
    }
}
