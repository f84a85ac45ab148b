//! Chains: their links, the rows of followers, and actions that go downstream. The invariants are those of [`crate::chain`].

use std::cell::OnceCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::iter::empty;

use crate::data::chain::{ChainProblem, DEPENDENTS_MAX, Link, Ruling, When};
use crate::data::chores::Duty;
use crate::data::command::{Action, Fire, FireTally, Outcome, Prune, Rejection, TriggerOverlap};
use crate::data::coverage::{Kind, Periods, Stretch, Window};
use crate::data::definition::{Definition, OverlapPolicy};
use crate::data::feature::Feature;
use crate::data::ids::{ScheduleId, ScheduleKey};
use crate::data::params::Values;
use crate::data::repair::joined;
use crate::data::run::{Run, Series, Trigger};
use crate::data::schedule::Schedule;
use crate::data::tables::Slot;
use crate::rules::chains::chores::READS_PER_ROW;
use crate::rules::chains::guard::{input_of, needs_each_period};
use crate::rules::state::Sign;
use crate::rules::{State, Step};

/// Number of upstream coverages that one chore reads for excuses. Further periods become debts, and the guard skips their runs.
const EXCUSES_READ_MAX: usize = 1024;

impl Step<'_> {
    /// Makes the row of a follower for a row of its leader (AFTER-3). Returns false if it takes no such row.
    pub(crate) fn fire_follower(&mut self, id: ScheduleId, window: Window, tally: &mut FireTally) -> bool {
        let keeps_time = self.state.has(Feature::ExcusesByPeople);
        let is_backfilled = self.state.open_backfill(id).is_some();
        let Some(Slot { schedule, .. }) = self.state.slots.get_mut(&id) else { return false };
        if window.end <= schedule.watermark || schedule.is_exhausted() || schedule.is_deleted() {
            return false;
        }
        if schedule.is_retired() {
            return false;
        }
        // The first window is that of the leader, too.
        if schedule.handed_until == schedule.created_at && schedule.coverage().is_none() && !is_backfilled {
            // A schedule from 09:00 has had no instant when it is put behind an hourly one at 11:30. It still covers 09:00 to 11:00.
            schedule.handed_until =
                if keeps_time { window.start.min(schedule.created_at) } else { window.start };
        }
        let fire = Fire::new(id, schedule.generation, None);
        self.fire_one(window.end, fire, tally);
        true
    }

    /// Has the dependents of a schedule judged, after a change that watchers do not hear of.
    pub(crate) fn wake_dependents(&mut self, id: ScheduleId) {
        let id = self.state.declared(id);
        if self.state.is_named(id) {
            self.cause(id, Duty::Wake);
        }
    }

    /// Prunes. The time of an UNKNOWN run changes its state when the row goes.
    pub(crate) fn prune(&mut self, prune: Prune) -> Outcome {
        for id in &prune.runs {
            // A removed item goes with its last row, and guards have counted its work.
            let is_of_removed = |run: &Run| {
                self.state.has(Feature::KeptItems) && self.state.slots[&run.schedule].schedule.is_deleted()
            };
            if !self.state.dependents.is_empty()
                && (self.state.unknown.contains(id) || self.state.run(*id).is_some_and(is_of_removed))
            {
                self.wake_dependents(self.state.runs[id].schedule);
            }
        }
        prune.retired.iter().for_each(|id| self.delete_retired(*id));
        self.state.prune(prune)
    }

    /// Turns periods that were skipped because of a schedule into debts, when that schedule serves their time after all.
    /// It is called before the window is booked.
    pub(crate) fn owe_skipped(&mut self, id: ScheduleId, served: Window) {
        let schedule = &self.state.slots[&id].schedule;
        let stored = schedule.coverage().into_iter().flat_map(|coverage| &coverage.stretches);
        let mut made_up: Vec<_> = stored.map(|stretch| stretch.window().within(served)).collect();
        if schedule.item().is_some() && self.state.has(Feature::DebtsGoDownstream) {
            // `close` is skipped on 31 May, when all items are paused. An item of 15 June may still backfill May.
            made_up.push(Window::new(served.start, schedule.created_at).within(served));
        } else if schedule.coverage().is_none() {
            return;
        }
        made_up.retain(|window| !window.is_empty());
        let id = self.state.declared(id);
        if !self.state.has(Feature::Chores) {
            return self.owe_at_once(id, &made_up);
        }
        if self.state.is_named(id) {
            made_up.into_iter().for_each(|window| self.cause(id, Duty::Served(window)));
        }
    }

    /// Makes debts of the periods that a schedule has skipped because another one was excused for these windows.
    pub(crate) fn owe(&mut self, id: ScheduleId, made_up: &[Window]) {
        let schedule = &self.state.slots[&id].schedule;
        let periods = match schedule.coverage() {
            // A run may hold a skipped period now, and end without serving it.
            Some(stored) if self.state.has(Feature::DebtsGoDownstream) => {
                Periods::of(schedule, (stored, schedule.handed_until), empty(), empty())
            }
            Some(_) | None => self.state.periods_alone(id),
        };
        let touched = made_up.iter().flat_map(|window| {
            let end = periods.period_at(window.end).map_or(window.end, |(period, _)| period.end);
            periods.ending_in(Window::new(window.start, end))
        });
        let skipped = touched.filter(|span| span.kind == Kind::Upstream);
        let mut reads = 0;
        let skipped = self.state.without_other_excuses(id, &periods, skipped, &mut reads);
        self.spend(reads / READS_PER_ROW);
        if !skipped.is_empty() {
            self.rebook(id, &skipped, |_| Some(Kind::Missed));
            self.owe_downstream(id, &skipped);
        }
    }

    /// Passes on that excused time of a schedule has become owed.
    ///
    /// `extract` is paused at 02:00, so `load` and then `publish` are skipped. A resume at 08:00 makes up for the pause.
    /// From then on both owe 02:00, and a repair of `publish` waits for `load`.
    pub(crate) fn owe_downstream(&mut self, id: ScheduleId, owed: &[Window]) {
        if owed.is_empty() || !self.state.has(Feature::DebtsGoDownstream) {
            return;
        }
        let id = self.state.declared(id);
        if self.state.is_named(id) {
            owed.iter().for_each(|window| self.cause(id, Duty::Served(*window)));
            self.cause(id, Duty::Wake);
        }
    }

    /// Carries out a trigger or a backfill for a schedule and all that is downstream of it, or for none of them.
    pub(crate) fn act_downstream(&mut self, action: Action) -> Result<Outcome, Rejection> {
        let followers = self.state.downstream_of(&action)?;
        let request = match &action {
            Action::CreateBackfill { request, .. } => Some(request.clone()),
            _trigger => None,
        };
        let now = self.now;
        if let Action::TriggerSchedule { key, .. } = &action
            && self.state.has(Feature::ManualChains)
        {
            // All runs get one nominal time, by which they find each other.
            let head = self.state.find(key)?;
            let all = || followers.keys().chain([&head]);
            while all().any(|id| self.state.run_at(*id, self.now, Series::Manual).is_some()) {
                self.now = self.now.next();
            }
        }
        let outcome = self.act(action);
        self.now = now;
        let outcome = outcome?;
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
            let run =
                self.add_manual(first.nominal_at, *id, Trigger::Manual, first.rare.actor.clone(), values);
            runs.insert(*id, run);
        }
        for id in followers.keys() {
            let (state, run) = (&*self.state, runs[id]);
            let schedule = &state.slots[id].schedule;
            let awaited = state.named_by(schedule).filter_map(|(other, _)| runs.get(&other.id));
            let notes = awaited.map(|it| ((run, state.runs[it].schedule), state.runs[it].nominal_at));
            let notes: Vec<_> = notes.collect();
            self.state.change_coverage(*id, |coverage| coverage.awaited.extend(notes));
            self.state.watch_deadline(run);
            self.reconcile_extra(run);
        }
    }

    /// Takes back [`State::watch_links`]. A named schedule may have waited for that to delete itself.
    pub(crate) fn unwatch_links(&mut self, id: ScheduleId) {
        self.state.index_handler(Sign::Minus, id);
        self.wake_repairs_above(id, None);
        self.state.lineages.remove(&id);
        let named = self.state.named_by(&self.state.slots[&id].schedule);
        for other in named.map(|(other, _)| other.id).collect::<Vec<_>>() {
            self.state.dependents.remove(&(other, id));
            self.state.failure_links.remove(&(other, id));
            self.state.strict_links.remove(&(other, id));
            self.cause(other, Duty::JUDGE);
        }
    }
}

impl State {
    /// The time among some skipped periods of a schedule that no link excuses any more.
    ///
    /// `close` runs after `post` and `rates`. At 18:00 `post` fails and `rates` is paused, so `close` is skipped. The
    /// repair of `post` leaves it excused, because `rates` still is.
    fn without_other_excuses(
        &self,
        id: ScheduleId,
        periods: &Periods,
        skipped: impl Iterator<Item = Stretch>,
        reads: &mut usize,
    ) -> Vec<Window> {
        let schedule = &self.slots[&id].schedule;
        let has_same_periods =
            schedule.definition.links().len() == 1 && schedule.definition.leader().is_some();
        if has_same_periods || !self.has(Feature::DebtsGoDownstream) {
            return skipped.map(|span| span.window()).collect();
        }
        let mut owed = Vec::new();
        for span in skipped {
            for period in span.periods() {
                if *reads >= EXCUSES_READ_MAX {
                    owed.push(Window::new(period.start, span.end));
                    break;
                }
                if !self
                    .named_by(schedule)
                    .any(|(upstream, when)| self.excuses(upstream, when, period, reads))
                {
                    owed.push(period);
                }
            }
        }
        // One run for 18:00 and 19:00 was skipped because the daily work of 18:00 was excused. Both hours are owed again.
        let end = owed.last().map_or(Window::ALL.end, |last| last.end);
        let later =
            periods.spans(Window::new(end, Window::ALL.end)).take_while(|span| span.kind == Kind::Upstream);
        for period in later.flat_map(Stretch::periods) {
            if *reads >= EXCUSES_READ_MAX
                || self.named_by(schedule).any(|(upstream, when)| self.excuses(upstream, when, period, reads))
            {
                break;
            }
            if self.named_by(schedule).all(|(upstream, _)| {
                self.newest_instant(upstream, period.end, &OnceCell::new()) > period.start
            }) {
                break;
            }
            owed.push(period);
        }
        joined(owed)
    }

    /// Reports whether a link skips a period because all upstream work for it is excused.
    fn excuses(&self, upstream: &Schedule, when: When, period: Window, reads: &mut usize) -> bool {
        *reads += 1 + self.item_count_of(upstream) + self.removed_items_of(&upstream.key).count();
        let newest = self.newest_instant(upstream, period.end, &OnceCell::new());
        let is_excused =
            |it: &Schedule| when.rule(&self.periods_alone(it.id), period, newest, false) == Ruling::Excused;
        let mut items = self
            .items_for(upstream, input_of(period, newest))
            .filter(|item| item.created_at < newest)
            .peekable();
        if self.is_released_by_former_items(upstream, Window::new(period.start, newest)) {
            return false;
        }
        if items.peek().is_some() {
            return items.all(is_excused);
        }
        let has_lost_its_items = upstream.is_group() && newest > upstream.created_at.max(period.start);
        has_lost_its_items || is_excused(upstream)
    }

    /// The schedules that get an instant from a follower, the first one last.
    pub(crate) fn fired_after(&self, id: ScheduleId) -> impl Iterator<Item = ScheduleId> {
        self.followers(id).chain(self.items_under(&self.slots[&id].schedule).rev().map(|item| item.id))
    }

    /// The dependents of a schedule that do not wait for its failure.
    pub(crate) fn needing_work_of(&self, id: ScheduleId) -> impl Iterator<Item = &Schedule> {
        let needs_it = move |link: &Link| {
            link.when != When::Failed && self.slots[&id].schedule.is_called(&link.schedule)
        };
        self.dependents(id).filter(move |dependent| dependent.definition.links().iter().any(needs_it))
    }

    /// Reports whether another schedule names this one.
    pub(crate) fn is_named(&self, id: ScheduleId) -> bool {
        self.dependent_ids(id).next().is_some()
    }

    /// Notes the schedules that a schedule names.
    pub(crate) fn watch_links(&mut self, id: ScheduleId) {
        self.index_handler(Sign::Plus, id);
        if self.slots[&id].schedule.item().is_some() {
            return;
        }
        let schedule = &self.slots[&id].schedule;
        let named: Vec<_> = self.named_by(schedule).map(|(other, when)| (other.id, when)).collect();
        for (other, when) in named {
            self.dependents.insert((other, id));
            if when == When::Failed {
                self.failure_links.insert((other, id));
            }
            if needs_each_period(schedule, when) {
                self.strict_links.insert((other, id));
            }
        }
    }

    /// Refuses a definition whose links break AFTER-4. The `assumed` schedules will be written before it.
    pub fn check_links(
        &self,
        key: &ScheduleKey,
        definition: &Definition,
        assumed: &[String],
    ) -> Result<(), Rejection> {
        let Some(chain) = definition.chain.as_ref().filter(|_| key.item().is_none()) else { return Ok(()) };
        if !self.has(Feature::Chains) {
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
            let can_lead = self.goes_on(other) || self.runs_by_hand(other);
            if definition.leader() == Some(name) && !own.is_some_and(|own| own.follows(other)) && !can_lead {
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
            followers.insert(id, values.map_err(|error| Rejection::Params { key: key.clone(), error })?);
        }
        Ok(followers)
    }
}
