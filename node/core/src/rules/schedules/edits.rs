//! Schedules are created and changed.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::data::command::{Outcome, Rejection, Retime, ScheduleChange};
use crate::data::definition::{Definition, Owes, WindowPolicy};
use crate::data::ids::{DrawnId, Generation, Revision, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::params::have_defaults;
use crate::data::schedule::{Pause, Schedule};
use crate::data::stored::BlockId;
use crate::data::tables::Slot;
use crate::rules::firing::retime_of;
use crate::rules::state::{Edit, Sign};
use crate::rules::{State, Step};

impl Step<'_> {
    pub(crate) fn create_schedule(
        &mut self,
        key: ScheduleKey,
        uid: DrawnId,
        definition: Arc<Definition>,
        (previous, next_fire_at): (Option<UnixMillis>, Option<UnixMillis>),
        calendars: Revision,
        pause: Option<Pause>,
    ) -> Result<Outcome, Rejection> {
        let now = self.now;
        self.state.name_is_free(&key)?;
        self.state.check_calendars(&key, &definition)?;
        self.check_own_links(&key, &definition)?;
        let next_fire_at = if definition.timing_upstream().is_none() { next_fire_at } else { None };
        let passed = self.passed(&key, next_fire_at)?;
        let (key, definition) =
            (self.state.schedules.names.sharing(key), self.state.schedules.definitions.share(definition));
        let id = ScheduleId(self.state.totals.next_schedule);
        self.state.totals_mut().next_schedule += 1;
        let mut schedule = Schedule::new(id, uid, key, definition, now);
        // An item has a `previous` only if its group is new.
        let of_link = self
            .state
            .last_upstream_instant(&schedule)
            .filter(|_| schedule.item().is_none() || previous.is_some());
        if let Some(previous) = of_link.or(previous.filter(|previous| Some(*previous) < next_fire_at)) {
            self.state.begin_with_whole_period(&mut schedule, previous);
        }
        self.state.inherit_occurrences(&mut schedule);
        schedule.revision = self.revision();
        schedule.pause = pause.map(|pause| Box::new(Pause { paused_at: now, skipped: 0, ..pause }));
        self.state.touch(BlockId::of_schedule(id));
        self.state.schedules.names.insert(&schedule.key, id);
        self.state.start_timing(&mut schedule, next_fire_at, calendars);
        if let Some(until) = schedule.pause.as_ref().and_then(|pause| pause.runs_out_at()) {
            self.state.schedules.pause_ends.insert((until, id));
        }
        self.state.slots.insert(id, Slot::new(schedule));
        self.state.weigh(Sign::Plus, id);
        self.state.index_items(Sign::Plus, id);
        self.state.watch_calendars(id);
        self.state.watch_links(id);
        self.renew_lineage(id);
        self.tell_of(id, ScheduleChange::Created);
        if let Some(at) = passed {
            self.state.go_back_before(id, at);
        }
        self.book_predecessor(id);
        Ok(self.state.schedule_outcome(id))
    }

    /// Stores an equal definition in the newer form of declarations. That is no edit.
    fn renew_form(&mut self, id: ScheduleId, definition: Arc<Definition>) {
        let is_former = |definition: &Definition| definition.declaration.former.is_some();
        if is_former(&self.state.slots[&id].schedule.definition) && !is_former(&definition) {
            self.state.touch(BlockId::of_schedule(id));
            let definition = self.state.schedules.definitions.share(definition);
            self.state.slot_mut(id).schedule.definition = definition;
        }
    }

    pub(crate) fn update_schedule(
        &mut self,
        key: ScheduleKey,
        expected: Option<Revision>,
        definition: Arc<Definition>,
        retime: Retime,
        calendars: Revision,
    ) -> Result<Outcome, Rejection> {
        let id = self.state.find_at(&key, expected)?;
        let edit = self.edit_of(id, &definition);
        if edit == Edit::Nothing {
            self.renew_form(id, definition);
            return Ok(self.state.schedule_outcome(id));
        }
        self.state.check_calendars(&key, &definition)?;
        if self.state.open_backfill(id).is_some() {
            have_defaults(&key, &definition)?;
        }
        self.check_own_links(&key, &definition)?;
        if definition.chain != self.state.slots[&id].schedule.definition.chain {
            self.state.check_owed_time_arrived(id)?;
        }
        let is_relinked = self.state.is_relinked(&self.state.slots[&id].schedule, &definition);
        if is_relinked && self.state.is_firing(self.state.timed_by(&self.state.slots[&id].schedule).id) {
            // CHORE-3.
            return Err(Rejection::NotCaughtUp { key });
        }
        let retime = match definition.timing_upstream() {
            Some(_) if is_relinked => Retime::From(None),
            Some(_) => Retime::Keep,
            None => retime_of(&self.state.slots[&id].schedule, retime),
        };
        if let Retime::From(next) = retime {
            let passed = self.check_retime(id, next)?;
            let waits = self.state.withholds_next_instant(id, &definition);
            if let Some(rows) = self.state.slots[&id].schedule.unmoved_rows(&definition.timing) {
                self.state.set_occurrences(id, rows);
            }
            self.retime(id, if waits { None } else { next });
            if !waits && let Some(at) = passed {
                self.state.go_back_before(id, at);
            }
        }
        let in_use = self.state.slots[&id].is_active();
        let definition = self.state.schedules.definitions.share(definition);
        self.state.weigh(Sign::Minus, id);
        let schedule = self.schedule_mut(id);
        if edit == Edit::ChangesRuns {
            if in_use {
                // An attempt that is under way keeps its definition, and so do the runs that EDIT-1 leaves out.
                let former = (schedule.generation, schedule.definition.clone());
                schedule.change_rare(|rare| rare.retired.extend([former]));
            }
            schedule.generation = schedule.generation.next();
        }
        self.state.unwatch_calendars(id);
        self.unwatch_links(id);
        let schedule = &mut self.state.slot_mut(id).schedule;
        let former = std::mem::replace(&mut schedule.definition, definition);
        if schedule.definition.policies.window == WindowPolicy::SinceInstant {
            schedule.change_rare(|rare| rare.covered_until = None);
        }
        if let Retime::From(_) = retime {
            let timed_with = if schedule.definition.timing.moves { Schedule::UNTIMED } else { calendars };
            self.state.set_timed_with(id, timed_with);
        }
        self.state.weigh(Sign::Plus, id);
        self.state.watch_calendars(id);
        self.state.watch_links(id);
        self.renew_lineage(id);
        if former.liveness.owes == Owes::Each {
            self.ask_again(id);
        }
        self.reconcile(id);
        Ok(self.state.schedule_outcome(id))
    }

    fn check_own_links(&self, key: &ScheduleKey, definition: &Definition) -> Result<(), Rejection> {
        if self.are_links_checked { Ok(()) } else { self.state.check_links(key, definition, &[]) }
    }

    /// The schedule, marked as changed by a user.
    pub(crate) fn schedule_mut(&mut self, id: ScheduleId) -> &mut Schedule {
        self.state.touch(BlockId::of_schedule(id));
        self.tell_of(id, ScheduleChange::Changed);
        let revision = self.revision();
        let schedule = &mut self.state.slot_mut(id).schedule;
        schedule.revision = revision;
        schedule.updated_at = self.now;
        schedule
    }
}

impl State {
    pub(crate) fn schedule_outcome(&self, id: ScheduleId) -> Outcome {
        Outcome::Schedule(Box::new(self.slots[&id].schedule.clone()))
    }

    /// Reports whether an edit has a schedule take its instants from elsewhere. A new name of its upstream schedule loses none.
    fn is_relinked(&self, schedule: &Schedule, definition: &Definition) -> bool {
        let names = [schedule.definition.timing_upstream(), definition.timing_upstream()];
        let [former, new] = names.map(|name| Some(self.beside(&schedule.key, name?)?.id));
        names[0] != names[1] && (former.is_none() || former != new || self.overlooks_gaps())
    }

    /// Forgets the older definitions that no open or waiting run was made from.
    pub(crate) fn forget_former_definitions(&mut self, schedule: ScheduleId) {
        let slot = &self.slots[&schedule];
        if slot.schedule.rare().retired.is_empty() {
            return;
        }
        let wanted: BTreeSet<_> = slot.lanes().active().map(|id| self.runs[&id].generation).collect();
        self.weigh(Sign::Minus, schedule);
        let slot = self.slot_mut(schedule);
        let former = slot.schedule.rare().retired.len();
        slot.schedule.change_rare(|rare| {
            rare.retired.retain(|generation, _| wanted.contains(generation));
            if rare.retired.is_empty() {
                rare.redefined_at = None;
            }
        });
        if slot.schedule.rare().retired.len() != former {
            self.touch(BlockId::of_schedule(schedule));
        }
        self.weigh(Sign::Plus, schedule);
    }

    /// Keeps an older definition of a schedule for a new run that is made from it.
    pub(crate) fn keep_former_definition(
        &mut self,
        id: ScheduleId,
        generation: Generation,
        definition: Arc<Definition>,
    ) {
        let schedule = &self.slots[&id].schedule;
        if generation != schedule.generation && !schedule.rare().retired.contains_key(&generation) {
            self.touch(BlockId::of_schedule(id));
            self.weigh(Sign::Minus, id);
            self.slot_mut(id).schedule.change_rare(|rare| rare.retired.extend([(generation, definition)]));
            self.weigh(Sign::Plus, id);
        }
    }

    /// Gives a new item the generation of its group.
    pub(crate) fn set_generation(&mut self, item: ScheduleId, generation: Generation) {
        self.slot_mut(item).schedule.generation = generation;
    }

    /// Makes a new item as old as its group. If the item is paused, its pause began with that of the group.
    pub(crate) fn backdate(&mut self, item: ScheduleId, group: &Schedule) {
        let schedule = &mut self.slot_mut(item).schedule;
        schedule.created_at = group.created_at;
        if schedule.pause.is_some() {
            schedule.pause.clone_from(&group.pause);
        }
        self.set_watermark(item, group.watermark);
        if let Some(second) = group.rare().second_instant {
            self.leave_out_instant(item, second);
        }
        self.take_over_windows(item, group);
    }
}
