//! The hasty acts and the disasters of ordinary lives: an edit and its undoing, a trigger for owed work, a stop, and a restore.

use belfry_core::coverage::{PeriodKind, Window};
use belfry_core::definition::Owes;
use belfry_core::run::{RunState, Series};
use belfry_core::{Feature, Run, UnixMillis};
use belfry_diagnosis::now;

use super::people::pick;
use super::{Life, key};
use crate::draw::{Act, Options};
use crate::witness::effects::{PERIOD, instants_in, is_moved};
use crate::witness::{Checked, Offer, second};

/// An edit that takes periods away from a schedule which keeps owing them.
pub(super) struct Mistake {
    at: UnixMillis,
    /// The feature level at that time.
    level: u32,
    /// The item that it leaves out. Without one, it has slowed the timing down, or deleted the schedule.
    item: Option<&'static str>,
}

impl Life {
    /// Reports whether the cluster minds the periods that an edit of a schedule leaves out.
    fn minds_slips(&self, file: &Options) -> bool {
        file.contains_key("owes-each")
            || (self.state().has(Feature::Periods) && !file.contains_key("owes-latest"))
    }

    pub(super) fn make_mistake(&mut self, act: &Act) -> Checked {
        let Some(file) = self.files.get(act.schedule).filter(|file| self.minds_slips(file)) else {
            return Ok(());
        };
        if act.pick % 7 == 1 && self.state().has(Feature::Periods) {
            return self.delete_by_mistake(act.schedule);
        }
        let (change, item) = if file.contains_key("each") && act.pick.is_multiple_of(2) {
            (("each", "p".to_owned()), Some("q"))
        } else if file.contains_key("every") {
            (("every", "1000".to_owned()), None)
        } else {
            return Ok(());
        };
        let (at, level) = (self.clock(), self.state().feature_level());
        if self.mistakes().contains_key(act.schedule) {
            return Ok(());
        }
        if let Some(item) = item {
            self.excuse_healed_failures(&format!("{}@{item}", act.schedule));
        }
        self.edit(act.schedule, &Options::from([change.clone()]))?;
        if self.files[act.schedule][change.0] == change.1 {
            self.mistakes().insert(act.schedule, Mistake { at, level, item });
            self.accept_deleted_items();
        }
        Ok(())
    }

    /// Gives up the failures of an item that a success has healed before the raise. They count as dismissed, and do not keep it.
    fn excuse_healed_failures(&mut self, name: &str) {
        let healed = self.ordinary.as_ref().and_then(|it| it.healed.get(name)).cloned();
        healed.into_iter().flatten().for_each(|window| self.effects().excuse(name, window));
    }

    /// Notes those failures, right after the raise.
    pub(super) fn note_healed_failures(&mut self) {
        let healed = self.schedules().filter(|it| it.definition.liveness.owes != Owes::Each).map(|it| {
            let (stored, shown) = (self.state().periods(it.id), self.state().periods_shown(it.id));
            let owed = stored.parts(Window::ALL, PeriodKind::is_owed).into_iter();
            (
                it.key.name.to_string(),
                owed.flat_map(|owed| shown.parts(owed, |kind| !kind.is_owed())).collect(),
            )
        });
        let healed = healed.collect();
        self.ordinary.as_mut().expect("the life has ordinary jobs").healed = healed;
    }

    /// Deletes a schedule, and gives up its work so far.
    fn delete_by_mistake(&mut self, name: &'static str) -> Checked {
        let all = self.schedules().filter(|it| it.key.declared().name == name);
        // The API takes the deletion of a paused schedule for no mistake, and forgets one that has no rows.
        let is_final = |it: &belfry_core::Schedule| {
            it.pause.is_some() || (!it.is_group() && self.state().rows(it.id).next().is_none())
        };
        let (names, are_final): (Vec<_>, Vec<_>) = all.map(|it| (it.key.name.clone(), is_final(it))).unzip();
        if self.mistakes().contains_key(name) || are_final.contains(&true) {
            return Ok(());
        }
        if self.say(&format!("delete {name} dismiss=yes"))? {
            let (at, level) = (self.clock(), self.state().feature_level());
            names.iter().for_each(|name| self.effects().excuse(name, Window::new(UnixMillis(0), at)));
            self.mistakes().insert(name, Mistake { at, level, item: None });
        }
        Ok(())
    }

    /// Undoes a mistake. Its author wants the work of the time in between.
    pub(super) fn undo_mistake(&mut self, name: &'static str) -> Checked {
        let Some(Mistake { at, level, item }) = self.mistakes().remove(name) else { return Ok(()) };
        let mut changes =
            Options::from([if item.is_some() { ("each", "p,q".into()) } else { ("every", "10".into()) }]);
        let gap = Window::new(at, self.clock());
        let minds_slips = self.files.get(name).is_some_and(|file| self.minds_slips(file));
        if item.is_none()
            && minds_slips
            && instants_in(gap).next().is_some()
            && self.state().has(Feature::OwnPeriods)
        {
            // The API finds this time in the audit.
            changes.insert("slip", second(at).to_string());
        }
        let mut timed_by = None;
        if self.named(name).is_some() {
            self.edit(name, &changes)?;
        } else {
            let mut file = self.files[name].clone();
            file.extend(changes.remove_entry("slip"));
            self.declare("create", name, file)?;
            timed_by = self.named(name).filter(|it| it.definition.chain.is_some());
        }
        // A schedule with a link has the instants that the head of its chain has had.
        let head = timed_by.map(|it| self.state().timed_by(it).key.name.clone());
        // A former level keeps no record of the item, and finds no slip.
        let now = self.state().feature_level();
        if (item.is_some() && level < now) || now < self.last_level || !minds_slips {
            return Ok(());
        }
        let Some(declared) = self.named(name) else { return Ok(()) };
        let (group, group_pause) = (declared.key.name.clone(), declared.pause.clone());
        let is_wanted =
            |it: &&belfry_core::Schedule| !it.is_group() && item.is_none_or(|item| it.item() == Some(item));
        let all = self.state().items_under(declared).chain([declared]).filter(is_wanted);
        for (name, pause) in all.map(|it| (it.key.name.clone(), it.pause.clone())).collect::<Vec<_>>() {
            for at in instants_in(gap) {
                if head.as_ref().is_some_and(|head| !self.effects().has_had(head, at)) {
                    continue;
                }
                // A mistake upstream may have taken the instant from the whole list.
                if let Some(is_paused) =
                    item.map_or(Some(false), |_| self.effects().pause_of_group(&group, at))
                {
                    let [has_own_pause, is_group_paused] = [&pause, &group_pause]
                        .map(|it| it.as_ref().is_some_and(|it| it.covers(UnixMillis(at as i64 * 1000))));
                    self.effects().instant(&name, at, is_paused || (item.is_some() && has_own_pause));
                    self.effects().leave_out(&name, at, has_own_pause || is_group_paused);
                }
            }
        }
        Ok(())
    }

    /// Accepts the results of the items that a mistake has deleted. No mark can make those stale.
    pub(super) fn accept_deleted_items(&mut self) {
        let mistakes = self.ordinary.iter().flat_map(|it| &it.mistakes);
        let items = mistakes.filter_map(|(group, mistake)| Some(format!("{group}@{}", mistake.item?)));
        let deleted: Vec<_> =
            items.filter(|name| self.state().schedule_named(&key(name)).is_none()).collect();
        let so_far = Window::new(UnixMillis(0), self.clock());
        deleted.iter().for_each(|name| self.effects().accept(name, so_far));
    }

    /// Moves a timing to the middle of its period, which has had its instant already. The edit is undone after the second instant.
    pub(super) fn move_timing(&mut self, name: &'static str) -> Checked {
        let (day, moved) = (self.now / PERIOD * PERIOD, self.now / PERIOD * PERIOD + PERIOD / 2);
        let is_fit =
            |file: &Options| self.minds_slips(file) && file.get("every").is_some_and(|every| every == "10");
        let has_had_it = self.named(name).is_some_and(|it| second(it.handed_until) == day);
        if !self.files.get(name).is_some_and(is_fit)
            || !has_had_it
            || self.now >= moved
            || !self.state().has(Feature::OwnPeriods)
        {
            return Ok(());
        }
        // The API finds this slip by comparing the timings.
        let slip = match self.state().has(Feature::Periods) {
            true => ("skips", moved.to_string()),
            false => ("slip", "doubles".into()),
        };
        self.edit(name, &Options::from([("every", "10+5".into()), slip]))?;
        self.pass(moved - self.now)?;
        self.hear_of_doubles();
        self.edit(name, &Options::from([("every", "10".into())]))
    }

    /// Tells the witness of the periods whose second instants the report calls done twice.
    pub(super) fn hear_of_doubles(&mut self) {
        let marks = self.schedules().flat_map(|it| it.doubled().map(|at| (it.key.name.clone(), second(at))));
        for (name, moved) in marks.filter(|(_, at)| !at.is_multiple_of(PERIOD)).collect::<Vec<_>>() {
            let facts = self.facts(&|it| it.key.name == name);
            if now::attention(&facts).concerns.iter().any(|it| it.text.contains("twice") && !it.can_wait) {
                self.effects().hear_of_double(&name, moved / PERIOD * PERIOD);
            }
        }
    }

    /// Notes that a person has triggered some runs below feature level 11, in order to do a period of each: the one of a retry, else the newest owed one,
    /// else the one just paused, else one whose run waits, else one that a mistake has left out.
    pub(super) fn hear_trigger(&mut self, made: &[Offer]) {
        for Offer { name, run, .. } in made {
            let awaits_retry = |it: &&Run| {
                matches!(it.state, RunState::Due { retry: Some(_), .. })
                    && it.series() == Series::Timing
                    && !is_moved(it.window())
            };
            let retry = self.state().active_runs(run.schedule).find(awaits_retry);
            if let Some(retry) = retry.map(|it| (it.id, second(it.nominal_at)))
                && self.state().has(Feature::SignsOfWork)
            {
                self.effects().hasten(run.id, name, retry);
                continue;
            }
            let periods = self.state().periods(run.schedule);
            let owed = periods.spans(Window::ALL).filter(|span| span.kind.is_failed_or_missed()).last();
            // A trigger makes no run downstream stale.
            let is_alone = self.state().downstream(self.state().declared(run.schedule)).is_empty();
            let last =
                periods.spans(Window::ALL).last().filter(|it| is_alone && it.kind == PeriodKind::Paused);
            let rows = self.state().active_runs(run.schedule).filter(|it| it.series() == Series::Timing);
            let waiting = rows.max_by_key(|it| it.nominal_at).filter(|it| {
                let has_input = self.state().waits_of(it).is_empty();
                self.state().has(Feature::SignsOfWork)
                    && it.attempt.0 == 0
                    && has_input
                    && !is_moved(it.window())
            });
            let period = owed.or(last).map(|span| span.end).or(waiting.map(|it| it.nominal_at));
            let left_out = if is_alone { self.left_out_instant(name) } else { None };
            self.effects().run_by_hand(run.id, name, period.map(second).or(left_out));
        }
    }

    /// The newest instant that a slower timing has left out.
    fn left_out_instant(&self, name: &str) -> Option<u64> {
        let mistake = self.ordinary.as_ref()?.mistakes.get(name)?;
        let is_remembered = mistake.level >= Feature::OwnPeriods.level();
        if is_remembered { instants_in(Window::new(mistake.at, self.clock())).last() } else { None }
    }

    pub(super) fn stop_repair(&mut self, act: &Act) -> Checked {
        let all = self.schedules().flat_map(|it| self.state().backfills_of(it.id));
        let open = all.filter(|it| it.repair.is_some() && !it.state.has_ended());
        if let Some(part) = pick(open, act.pick).map(|it| it.id)
            && self.state().has(Feature::WholeRepairs)
            && self.say(&format!("control {part} stop-repair"))?
        {
            self.effects().stop(part);
        }
        Ok(())
    }

    /// Loses some seconds of history. In their first half, the lost cluster still did the work at the head of each chain.
    pub(super) fn restore_paused(&mut self, seconds: u64) {
        if self.is_any_running() || self.is_any_stalled() || !self.state().has(Feature::Recovery) {
            return;
        }
        let worked = Window::new(self.clock(), UnixMillis((self.now + seconds / 2) as i64 * 1000));
        let is_head = |it: &&belfry_core::Schedule| it.definition.chain.is_none() && it.pause.is_none();
        for name in self.schedules().filter(is_head).map(|it| it.key.name.clone()).collect::<Vec<_>>() {
            instants_in(worked).for_each(|at| self.effects().act_unseen(&name, at));
        }
        self.now += seconds;
        self.lines.push(format!("restore {} paused=yes", self.now));
        self.world.restore(self.clock(), true);
        self.lead();
    }
}
