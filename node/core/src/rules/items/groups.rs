//! Commands about a schedule with items: they apply to the group, and then to each item.
//!
//! A rejection changes nothing. So all items are checked before the group is changed. The invariants are those of
//! [`crate::each`].

use std::collections::BTreeSet;

use arcstr::ArcStr;
use ulid::Ulid;

use crate::data::command::{Action, Outcome, Previous, Rejection, ResumeMissed, Retime};
use crate::data::coverage::Window;
use crate::data::definition::Definition;
use crate::data::each::{ITEMS_MAX, RosterChange};
use crate::data::ids::{Revision, ScheduleId, ScheduleKey};
use crate::data::params::have_defaults;
use crate::data::run::Series;
use crate::data::schedule::{Hold, Schedule};
use crate::rules::firing::TriggerChoices;
use crate::rules::firing::retime_of;
use crate::rules::items::removals::WAS_REMOVED;
use crate::rules::state::Sign;
use crate::rules::{State, Step};

/// Reasons of a [`Rejection::Items`].
const IS_ITEM: &str = "is an item: change the schedule that it belongs to";
const IS_GROUP: &str = "has items: name one of them, as SCHEDULE@ITEM";
const NO_ITEMS: &str = "has no items yet: start an executor with a fixed name (--name) that fits it";
const EMPTY_LIST: &str = "has an empty list of items, so there is nothing to run";
const OTHER_KIND: &str = "cannot change between a list of items, a roster and no items: delete it and create it again right after a run, because the new schedule covers no earlier time";
const TOO_MANY: &str = "has more items than its namespace has room for: each counts as a schedule, so list fewer or raise schedules_max";
const NOT_DOWNSTREAM: &str =
    "has items, which --downstream cannot take along: leave the flag out, and name each schedule in turn";
const TOO_MANY_REMOVED: &str = "keeps too many removed items to take new ones: repair or dismiss their periods, and wait for the next instant";
const LEFT_OUT: &str =
    "was left out of a change that the rest of its schedule has taken: this is a bug, please report it";
pub(crate) const BOTH_HAVE_ITEMS: &str =
    "has items, and cannot run after a schedule with items: put a schedule without items between them";

/// The effect of a new definition on the present items of a group.
#[derive(Default)]
pub struct ItemChanges {
    /// The items that get the definition. Removed items that are kept are among them (EACH-7).
    pub kept: Vec<ScheduleId>,
    /// The items that leave the list or the roster.
    pub removed: Vec<ScheduleId>,
    /// The removed items that were kept, and are listed again.
    pub returning: Vec<ScheduleId>,
}

impl Step<'_> {
    /// Carries out an action, also for the items of its schedule.
    pub(crate) fn act(&mut self, mut action: Action) -> Result<Outcome, Rejection> {
        if let Some((key, _)) = subject(&mut action)
            && let Some(present) = self.state.renamed(key)
        {
            *key = present;
        }
        if let Action::UpdateSchedule { key, slip, .. } = &mut action
            && let Some(slip) = slip.take()
        {
            // A schedule with a slip is behind, and would take no edit.
            let id = self.state.find(key)?;
            return self.act(action).inspect(|_| self.note_slip(id, slip));
        }
        if let Action::CreateSchedule { key, previous, .. } = &mut action
            && let Some(Previous::OfNamesake(slip)) = *previous
        {
            *previous = self.state.deleted_named(key).next().map(|it| Previous::At(it.handed_until));
            let id = ScheduleId(self.state.totals.next_schedule);
            return self.act(action).inspect(|_| self.note_slip(id, slip));
        }
        let has_items = match &action {
            Action::CreateSchedule { definition, .. } | Action::UpdateSchedule { definition, .. } => {
                definition.each.is_some()
            }
            _other => false,
        };
        if !has_items && self.state.items.groups.is_empty() {
            return self.act_alone(action);
        }
        self.act_among_groups(action, has_items)
    }

    /// Carries out an action in a cluster in which a schedule has items, or gets them.
    fn act_among_groups(&mut self, mut action: Action, has_items: bool) -> Result<Outcome, Rejection> {
        if let Action::CreateSchedule { key, definition, next_fire_at, .. } = &action {
            let (key, added) = (key.clone(), self.state.items_to_add(key, definition)?);
            added.iter().try_for_each(|item| self.passed(&key.with_item(item), *next_fire_at).map(drop))?;
            let outcome = self.act_alone(action)?;
            let group = self.state.find(&key)?;
            added.iter().for_each(|item| self.add_item(group, item));
            return Ok(outcome);
        }
        let Some((key, expected)) = subject(&mut action) else { return self.act_alone(action) };
        let id = self.state.find_at(key, expected.and_then(|expected| *expected))?;
        let schedule = &self.state.slots[&id].schedule;
        match &action {
            Action::UpdateSchedule { .. } if has_items || schedule.definition.each.is_some() => {
                self.update_items(id, action)
            }
            Action::DeleteSchedule { dismiss, .. } if schedule.item().is_some() => {
                let group = self.state.find(&schedule.key.declared())?;
                let reason =
                    if schedule.is_removed() { WAS_REMOVED } else { "the executor was taken off the roster" };
                self.caught_up(group)?;
                self.caught_up(id)?;
                self.state.may_delete(id, *dismiss)?;
                let outcome = self.delete_item(id, reason);
                self.note_departed(group, &[id]);
                Ok(outcome)
            }
            _other if schedule.is_group() => self.act_on_items(id, action),
            _other => self.act_alone(action),
        }
    }

    fn update_items(&mut self, group: ScheduleId, action: Action) -> Result<Outcome, Rejection> {
        let Action::UpdateSchedule { key, definition, retime, calendars, .. } = action.clone() else {
            return self.act_alone(action);
        };
        let added = self.state.items_to_add(&key, &definition)?;
        let former = &self.state.slots[&group].schedule.definition;
        let (Some(each), Some(of_items)) = (&definition.each, definition.of_items()) else {
            return Err(Rejection::Items { key, why: IS_ITEM });
        };
        if *former == definition {
            return self.act_alone(action);
        }
        let ItemChanges { kept, removed, returning } = self.state.item_changes(&key, &definition);
        if kept.iter().any(|id| self.state.open_backfill(*id).is_some()) {
            have_defaults(&key, &definition)?;
        }
        if former.timing_upstream() != definition.timing_upstream() {
            kept.iter().try_for_each(|id| self.caught_up(*id))?;
        }
        if !removed.is_empty() {
            self.state.check_owed_time_arrived(group)?;
        }
        if !added.is_empty() || !removed.is_empty() {
            removed.iter().chain([&group]).try_for_each(|id| self.caught_up(*id))?;
        }
        if let Retime::From(next) = retime_of(&self.state.slots[&group].schedule, retime) {
            added.iter().try_for_each(|item| self.passed(&key.with_item(item), next).map(drop))?;
            kept.iter().try_for_each(|id| self.check_retime(*id, next).map(drop))?;
        }
        let outcome = self.act_alone(action)?;
        let reason = if each.is_roster { "the schedule moved to another pool" } else { WAS_REMOVED };
        removed.iter().for_each(|id| self.remove_item(*id, reason));
        self.note_departed(group, &removed);
        returning.iter().for_each(|id| self.readmit_item(group, *id));
        let definition = of_items.clone();
        self.for_each(
            &kept,
            Action::UpdateSchedule { key, expected: None, definition, retime, calendars, slip: None },
        );
        returning.into_iter().for_each(|id| self.end_retirement_of_item(group, id));
        added.iter().for_each(|item| self.add_item(group, item));
        Ok(outcome)
    }

    /// Deletes, pauses, resumes or triggers a group, or dismisses its owed periods.
    fn act_on_items(&mut self, group: ScheduleId, action: Action) -> Result<Outcome, Rejection> {
        if let Some(choices) = TriggerChoices::of(&action) {
            let now = self.now;
            let first = self.trigger_items(group, &action, choices);
            self.now = now;
            return first;
        }
        let key = self.state.slots[&group].schedule.key.clone();
        let items: Vec<_> = self.state.items_of(&key).map(|item| item.id).collect();
        items.iter().chain([&group]).try_for_each(|id| self.may_act(*id, &action))?;
        let mut own = action.clone();
        let pause = self.state.slots[&group].schedule.pause.as_ref();
        let made_up = match (&action, pause) {
            (Action::ResumeSchedule { missed, .. }, Some(pause)) if missed.makes_up() => {
                Some(Window::new(pause.paused_at, Window::ALL.end))
            }
            _other => None,
        };
        let mut theirs = None;
        if let Action::ResumeSchedule { missed, since, .. } = &mut own {
            theirs = pause.zip(*since).map(|(pause, since)| Window::of_range(pause.paused_at.next(), since));
            // EACH-2.
            (*missed, *since) = (if missed.makes_up() { ResumeMissed::Skip } else { *missed }, None);
        }
        let mut outcome = self.act_alone(own)?;
        made_up.into_iter().for_each(|pause| self.owe_paused_absence(group, pause));
        if let Some(theirs) = theirs.filter(|_| !self.state.is_before_11()) {
            self.doubt_absence(group, theirs);
        }
        if let Outcome::Deleted { cancelled, .. } = &mut outcome {
            for id in items {
                if let Outcome::Deleted { cancelled: more, .. } = self.delete_and_forget(id) {
                    *cancelled += more;
                }
            }
            return Ok(outcome);
        }
        let outcomes = self.for_each(&items, action);
        if items.iter().any(|id| self.state.slots[id].schedule.revision == self.revision()) {
            // The audit keeps a change only if its schedule has a new revision.
            self.schedule_mut(group);
        }
        if !matches!(outcome, Outcome::Dismissed { .. }) {
            return Ok(self.state.schedule_outcome(group));
        }
        let count = outcomes.iter().chain([&outcome]).map(|outcome| match outcome {
            Outcome::Dismissed { count, .. } => *count,
            _other => 0,
        });
        let schedule = Box::new(self.state.slots[&group].schedule.clone());
        Ok(Outcome::Dismissed { schedule, count: count.sum() })
    }

    /// Asks the rule of an action whether one schedule of a group can take it.
    fn may_act(&self, id: ScheduleId, action: &Action) -> Result<(), Rejection> {
        let is_paused = self.state.slots[&id].schedule.pause.is_some();
        match action {
            Action::DeleteSchedule { .. } => self.may_end_timing(id),
            Action::PauseSchedule { reason, actor, until, kind, .. } => {
                let (reason, actor) = (reason.clone(), actor.clone());
                let hold = Hold { reason, actor, since: self.now, until: *until, kind: *kind };
                self.may_pause(id, hold).map(drop)
            }
            Action::ResumeSchedule { reason, missed, .. } if is_paused => {
                self.may_resume(id, reason.as_deref(), *missed)?;
                // A group assumes that each item has something to make up for.
                if missed.makes_up() {
                    self.may_make_up(id, matches!(missed, ResumeMissed::FireAll { .. }))?;
                }
                Ok(())
            }
            Action::Dismiss { within, .. } => {
                self.state.dismissed_runs(id, within.within(Window::ALL)).map(drop)
            }
            _other => Ok(()),
        }
    }

    /// Triggers the items that have outstanding work, or else all of them (TRIGGER-1). Gives the first run.
    ///
    /// Lyon has failed, and Berlin has succeeded, so only Lyon runs. Extra runs get one nominal time, by which callers find
    /// them. That may move the clock of the step on, and the caller sets it back.
    fn trigger_items(
        &mut self,
        group: ScheduleId,
        action: &Action,
        choices: TriggerChoices<'_>,
    ) -> Result<Outcome, Rejection> {
        let schedule = &self.state.slots[&group].schedule;
        let why = if schedule.definition.has_roster() { NO_ITEMS } else { EMPTY_LIST };
        let key = schedule.key.clone();
        let items: Vec<_> = self.state.items_of(&key).filter(|it| !it.is_removed()).map(|it| it.id).collect();
        while items.iter().any(|id| self.state.run_at(*id, self.now, Series::Manual).is_some()) {
            self.now = self.now.next();
        }
        let mut with_work = Vec::new();
        for id in items.iter().chain([&group]) {
            if self.may_trigger(*id, choices)?.is_for_period() {
                with_work.push(*id);
            }
        }
        let runs = self.for_each(if with_work.is_empty() { &items } else { &with_work }, action.clone());
        runs.into_iter().next().ok_or(Rejection::Items { key, why })
    }

    /// Carries out an action for items that were checked for it.
    fn for_each(&mut self, items: &[ScheduleId], action: Action) -> Vec<Outcome> {
        let act = |id: &ScheduleId| {
            let mut action = action.clone();
            let (key, expected) = subject(&mut action)?;
            *key = self.state.slots[id].schedule.key.clone();
            expected.into_iter().for_each(|expected| *expected = None);
            let outcome = self.act_alone(action);
            if outcome.is_err() {
                self.leave_out(self.state.slots[id].schedule.key.clone());
            }
            outcome.ok()
        };
        items.iter().filter_map(act).collect()
    }

    /// Adds an item. It has the next instant, the passed occurrences, the pause and the generation of its group.
    pub(super) fn add_item(&mut self, group_id: ScheduleId, item: &str) {
        let group = &self.state.slots[&group_id].schedule;
        let Some(definition) = group.definition.of_items().cloned() else { return };
        let id = ScheduleId(self.state.totals.next_schedule);
        let uid = Ulid(xxhash_rust::xxh3::xxh3_128_with_seed(group.uid.as_bytes(), id.0)).into();
        let pause = group.pause.as_deref().filter(|pause| pause.holds(self.now)).cloned();
        let Schedule { next_fire_at, timed_with, generation, watermark, .. } = *group;
        let (key, occurrences) = (group.key.with_item(item), group.rare().occurrences.clone());
        let departed_at = group.rare().departed.get(item).copied();
        let (is_retired, doubles_next) = (group.is_retired(), group.rare().doubles_next);
        let absence = self.state.absence_of(group, item);
        // The first items share the first period of their group.
        let is_first =
            group.handed_until == group.first_window_at && group.first_window_at < group.created_at;
        let previous =
            (is_first && !self.state.is_added_at_return(group, item)).then_some(group.first_window_at);
        // The clock may be behind the last instant of the group, and downstream runs would wait for the item's row of it.
        let now = self.now;
        self.now = now.max(watermark);
        let made = self.create_schedule(
            key.clone(),
            uid,
            definition,
            (previous, next_fire_at),
            timed_with,
            pause.clone(),
        );
        self.now = now;
        if made.is_err() {
            return self.leave_out(key);
        }
        self.state.set_generation(id, generation);
        if let Some(end) = departed_at {
            // EACH-8.
            self.state.start_first_window(id, end);
            if is_retired && !self.state.is_before_11() {
                // It catches up with its group (OWNER-3).
                self.state.set_watermark(id, watermark);
            }
            if doubles_next {
                self.mark_next_as_second(id);
            }
        }
        if let Some(absence) = absence {
            self.state.hand_out(id, absence.end);
            if pause.is_some() {
                // The pause keeps its start, so that a resume can make up for all of it.
                self.set_pause(id, pause);
            }
            self.owe_absence(group_id, id, &[absence]);
        }
        if !occurrences.is_empty() {
            self.state.set_occurrences(id, occurrences);
        }
        if is_retired {
            self.begin_retirement(id);
        }
    }

    /// Notes an item that has passed its checks and then refused. Only a bug causes that.
    ///
    /// The group has changed by then, and a panic would end every node at each start. So the other items go on, and the
    /// proposer gets an error in the place of the outcome.
    pub(crate) fn leave_out(&mut self, key: ScheduleKey) {
        self.left_out.get_or_insert(Rejection::Items { key, why: LEFT_OUT });
    }

    pub(crate) fn delete_and_forget(&mut self, id: ScheduleId) -> Outcome {
        self.end_timing(id);
        self.leaving.push(id);
        self.mark_deleted(id)
    }

    /// Lets executors join and leave a roster. The leader tries again if the group or an item is behind.
    pub(crate) fn change_roster(&mut self, change: RosterChange) -> Outcome {
        let group = self.state.schedule(change.group);
        let is_current = |group: &&Schedule| {
            self.state.items.groups.contains(&group.id)
                && group.definition.has_roster()
                && group.revision == change.revision
                && self.caught_up(group.id).is_ok()
                && (change.left.is_empty() || self.state.check_owed_time_arrived(group.id).is_ok())
        };
        let Some(key) = group.filter(is_current).map(|group| group.key.clone()) else {
            return Outcome::Amended(0);
        };
        let mut removed = Vec::new();
        for (name, reason) in change.left {
            if let Some(id) = self.state.names().get(&key.with_item(&name))
                && self.caught_up(id).is_ok()
                && !self.state.slots[&id].schedule.is_removed()
            {
                self.remove_item(id, &reason);
                removed.push(id);
            }
        }
        self.note_departed(change.group, &removed);
        let mut changed = u32::try_from(removed.len()).unwrap_or(u32::MAX);
        let mut room = self.state.room_on_roster(&key);
        for name in change.joined {
            match self.state.schedule_named(&key.with_item(&name)) {
                Some(item) if item.is_removed() => {
                    let id = item.id;
                    self.readmit_item(change.group, id);
                    self.end_retirement_of_item(change.group, id);
                }
                None if room > 0 => {
                    self.add_item(change.group, &name);
                    room -= 1;
                }
                Some(_) | None => continue,
            }
            changed += 1;
        }
        Outcome::Amended(changed)
    }

    /// Notes an instant of a group whose items have the rows (EACH-2). Returns false if the schedule needs a row itself.
    pub(crate) fn leaves_to_items(&mut self, id: ScheduleId, window: Window) -> bool {
        self.age_departed(id, window);
        let schedule = &self.state.slots[&id].schedule;
        // An empty list is meant to run nothing. An empty roster lacks its executors.
        let lacks_executors =
            schedule.definition.has_roster() && self.state.listed_items_of(&schedule.key).next().is_none();
        if !schedule.is_group() || lacks_executors {
            return false;
        }
        if schedule.coverage().is_some() {
            // The instants without any item are not the latest ones any more.
            self.state.supersede_owed(id);
        }
        self.state.count_in_pause(id, window.end);
        self.wake_dependents(id);
        true
    }
}

/// The schedule of an action that applies to all of its items, and the revision that the action expects.
fn subject(action: &mut Action) -> Option<(&mut ScheduleKey, Option<&mut Option<Revision>>)> {
    match action {
        Action::UpdateSchedule { key, expected, .. }
        | Action::DeleteSchedule { key, expected, .. }
        | Action::PauseSchedule { key, expected, .. }
        | Action::ResumeSchedule { key, expected, .. } => Some((key, Some(expected))),
        Action::TriggerSchedule { key, .. } | Action::Dismiss { key, .. } => Some((key, None)),
        _other => None,
    }
}

impl State {
    /// The items that a schedule gains by a definition. An error if it cannot have that definition.
    pub fn items_to_add(&self, key: &ScheduleKey, definition: &Definition) -> Result<Vec<ArcStr>, Rejection> {
        let former = self.schedule_named(key);
        let kind = |definition: &Definition| definition.each.as_ref().map(|each| each.is_roster);
        if key.item().is_some() || (definition.each.is_some() && definition.of_items().is_none()) {
            return Err(Rejection::Items { key: key.clone(), why: IS_ITEM });
        }
        if former.is_some_and(|former| kind(&former.definition) != kind(definition)) {
            return Err(Rejection::Items { key: key.clone(), why: OTHER_KIND });
        }
        let listed: BTreeSet<_> = definition.each.iter().flat_map(|each| &each.items).collect();
        let is_new = |item: &&&ArcStr| self.id_named(&key.with_item(item)).is_none();
        let added: Vec<_> = listed.iter().filter(is_new).map(|item| ArcStr::clone(item)).collect();
        if added.is_empty() {
            return Ok(added);
        }
        let is_listed =
            |item: &Schedule| item.item().is_some_and(|name| listed.contains(&ArcStr::from(name)));
        let removed = self.items_of(key).filter(|item| item.is_removed() && !is_listed(item)).count();
        if removed > ITEMS_MAX {
            return Err(Rejection::Items { key: key.clone(), why: TOO_MANY_REMOVED });
        }
        if let Some(max) = self.namespace(&key.namespace).and_then(|namespace| namespace.schedules_max) {
            let others = self.schedules_in(&key.namespace) - (self.items_of(key).count() - removed) as u64;
            if others + listed.len() as u64 + u64::from(former.is_none()) > max {
                return Err(Rejection::Items { key: key.clone(), why: TOO_MANY });
            }
        }
        Ok(added)
    }

    /// Sorts the items of a group by the effect that a new definition has on them.
    pub fn item_changes(&self, group: &ScheduleKey, definition: &Definition) -> ItemChanges {
        let listed: BTreeSet<&str> =
            definition.each.iter().flat_map(|each| &each.items).map(ArcStr::as_str).collect();
        let mut changes = ItemChanges::default();
        for item in self.items_of(group) {
            let belongs = if definition.has_roster() {
                item.definition.pool == definition.pool && !item.is_removed()
            } else {
                item.item().is_some_and(|name| listed.contains(name))
            };
            let leaves = !belongs && !item.is_removed();
            if leaves {
                changes.removed.push(item.id);
            }
            if !leaves || self.outlasts_removal(item) {
                changes.kept.push(item.id);
            }
            if belongs && item.is_removed() {
                changes.returning.push(item.id);
            }
        }
        changes
    }

    /// Number of executors that can still join a roster, by the limits on the number of schedules.
    pub(crate) fn room_on_roster(&self, group: &ScheduleKey) -> usize {
        let max = self.namespace(&group.namespace).and_then(|namespace| namespace.schedules_max);
        let free = max.map_or(u64::MAX, |max| max.saturating_sub(self.schedules_in(&group.namespace)));
        ITEMS_MAX
            .saturating_sub(self.items_of(group).count())
            .min(usize::try_from(free).unwrap_or(usize::MAX))
    }

    /// Refuses a run of a group itself (EACH-2).
    pub(crate) fn runs_itself(&self, id: ScheduleId) -> Result<(), Rejection> {
        let schedule = &self.slots[&id].schedule;
        if schedule.is_group() {
            Err(Rejection::Items { key: schedule.key.clone(), why: IS_GROUP })
        } else {
            Ok(())
        }
    }

    /// Refuses a schedule that a trigger or a backfill cannot take downstream.
    pub(crate) fn goes_downstream(&self, id: ScheduleId) -> Result<(), Rejection> {
        let schedule = &self.slots[&id].schedule;
        let refusal = |_| Err(Rejection::Items { key: schedule.key.declared(), why: NOT_DOWNSTREAM });
        schedule.definition.each.as_ref().map_or(Ok(()), refusal)
    }

    /// Refuses a link between two groups. The end of each item of one would judge each item of the other.
    pub(crate) fn may_wait_for(
        key: &ScheduleKey,
        own: &Definition,
        other: &Schedule,
    ) -> Result<(), Rejection> {
        match own.each.is_some() && other.is_group() {
            true => Err(Rejection::Items { key: key.clone(), why: BOTH_HAVE_ITEMS }),
            false => Ok(()),
        }
    }

    /// Refuses to delete an item of a list, and a group whose items may not be deleted.
    pub(crate) fn may_delete_items(&self, schedule: &Schedule, dismiss: bool) -> Result<(), Rejection> {
        if schedule.item().is_some() && !schedule.definition.has_roster() && !schedule.is_removed() {
            return Err(Rejection::Items { key: schedule.key.clone(), why: IS_ITEM });
        }
        self.items_under(schedule).try_for_each(|item| self.may_delete_alone(item.id, dismiss))
    }

    /// Puts a schedule that is not deleted into the indexes of groups and items, or takes it out.
    pub(crate) fn index_items(&mut self, sign: Sign, id: ScheduleId) {
        let schedule = &self.slots[&id].schedule;
        match (sign, schedule.is_group()) {
            (Sign::Plus, true) => _ = self.items.groups.insert(id),
            (Sign::Minus, true) => _ = self.items.groups.remove(&id),
            (_, false) if schedule.item().is_none() => {}
            (_, false) => sign.count(&mut self.items.items_by_namespace, &schedule.key.namespace, 1),
        }
    }

    // ---- readers

    /// The schedules with items.
    pub fn groups(&self) -> impl Iterator<Item = &Schedule> {
        self.items.groups.iter().filter_map(|id| self.schedule(*id))
    }

    /// The items of the schedule of a name, in order of name.
    pub fn items_of<'a>(
        &'a self,
        group: &ScheduleKey,
    ) -> impl DoubleEndedIterator<Item = &'a Schedule> + use<'a> {
        self.names().items(self.renamed(group).as_ref().unwrap_or(group)).filter_map(|id| self.schedule(id))
    }

    /// The items of a schedule. It costs nothing for a schedule without any.
    pub fn items_under<'a>(
        &'a self,
        schedule: &Schedule,
    ) -> impl DoubleEndedIterator<Item = &'a Schedule> + use<'a> {
        let has_items = schedule.is_group() && !schedule.is_deleted();
        has_items.then(|| self.items_of(&schedule.key)).into_iter().flatten()
    }

    /// Number of the items of a schedule.
    pub(crate) fn item_count_of(&self, schedule: &Schedule) -> usize {
        match &schedule.definition.each {
            Some(each) if each.is_roster => self.names().items(&schedule.key).count(),
            Some(each) => each.items.len(),
            None => 0,
        }
    }

    /// The items of a schedule, and then the schedule itself.
    pub(crate) fn with_items<'a>(&'a self, schedule: &'a Schedule) -> impl Iterator<Item = &'a Schedule> {
        self.items_under(schedule).chain([schedule])
    }

    /// The schedule that chains know in the place of this one: the group of an item, or else the schedule itself.
    pub fn declared(&self, id: ScheduleId) -> ScheduleId {
        let item = self.schedule(id).filter(|schedule| schedule.item().is_some());
        item.and_then(|item| self.names().get(&item.key.declared())).unwrap_or(id)
    }

    /// Number of items in a namespace, or in all of them.
    pub fn item_count(&self, namespace: Option<&str>) -> u64 {
        let counts = &self.items.items_by_namespace;
        namespace
            .map_or_else(|| counts.iter().map(|(_, count)| count).sum(), |namespace| counts.get(namespace))
    }

    /// Checks EACH-1 and EACH-2 for one schedule.
    pub(crate) fn check_items(&self, schedule: &Schedule, say: &mut impl FnMut(&'static str, String)) {
        let (id, exists) = (schedule.id, !schedule.is_deleted());
        if (exists && schedule.is_group()) != self.items.groups.contains(&id)
            || (schedule.is_group() && self.slots[&id].is_active())
        {
            say("EACH-2", format!("group {id} is not known as one, or has a run"));
        }
        let group = self.schedule_named(&schedule.key.declared());
        let is_current = |group: &Schedule| {
            group.definition.of_items() == Some(&schedule.definition)
                && group.generation == schedule.generation
        };
        if exists && schedule.item().is_some() && !group.is_some_and(is_current) {
            say("EACH-1", format!("item {} has not the definition of its group", schedule.key));
        }
        if let Some(each) = schedule.definition.each.as_ref().filter(|each| exists && !each.items.is_empty())
        {
            let listed: BTreeSet<&str> = each.items.iter().map(ArcStr::as_str).collect();
            if !self.listed_items_of(&schedule.key).filter_map(Schedule::item).eq(listed) {
                say("EACH-1", format!("group {} has other items than it lists", schedule.key));
            }
        }
    }

    /// Reports whether any schedule has items.
    pub(crate) fn has_groups(&self) -> bool {
        !self.items.groups.is_empty()
    }
}
