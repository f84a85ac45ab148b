//! Calendars, and the schedules that use them.

use std::collections::BTreeSet;
use std::collections::btree_map::Entry;

use crate::data::command::Rejection;
use crate::data::definition::Definition;
use crate::data::ids::{Revision, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::object::{Calendar, Object, ObjectKind, ObjectName};
use crate::rules::State;

impl State {
    /// Refuses a definition whose calendars do not exist.
    pub(crate) fn check_calendars(
        &self,
        schedule: &ScheduleKey,
        definition: &Definition,
    ) -> Result<(), Rejection> {
        for calendar in &definition.timing.calendars {
            let key = ScheduleKey::new(schedule.namespace.clone(), calendar.as_str());
            let name = ObjectName::Calendar(key);
            if !self.catalog.object_ids.contains_key(&name) {
                return Err(Rejection::ObjectNotFound { name });
            }
        }
        Ok(())
    }

    /// The schedules and items whose own timing uses a calendar.
    pub fn users_of_calendar(&self, key: &ScheduleKey) -> impl Iterator<Item = ScheduleId> {
        self.catalog.calendar_users.get(key).into_iter().flatten().copied()
    }

    /// Reports whether any schedule uses a calendar.
    pub fn uses_calendars(&self) -> bool {
        !self.catalog.calendar_users.is_empty()
    }

    /// The calendars that schedules use.
    pub fn calendars_in_use(&self) -> impl Iterator<Item = &Calendar> {
        self.catalog.calendar_users.keys().filter_map(|key| Some(self.calendar(key)?.0))
    }

    /// A calendar, with the instant of its last change.
    pub fn calendar(&self, key: &ScheduleKey) -> Option<(&Calendar, UnixMillis)> {
        match self.object(&ObjectName::Calendar(key.clone())) {
            Some(Object { kind: ObjectKind::Calendar(calendar), updated_at, .. }) => {
                Some((calendar, *updated_at))
            }
            Some(_) | None => None,
        }
    }

    /// Notes the calendars of a schedule, and whether its next instant was computed with them as they are.
    pub(crate) fn watch_calendars(&mut self, id: ScheduleId) {
        let schedule = &self.slots[&id].schedule;
        for key in calendar_keys(&schedule.key, &schedule.definition) {
            self.catalog.calendar_users.entry(key).or_default().insert(id);
        }
        self.set_outdated(id, self.calendars_revision(id) != self.slots[&id].schedule.timed_with);
    }

    /// Takes back [`State::watch_calendars`].
    pub(crate) fn unwatch_calendars(&mut self, id: ScheduleId) {
        let schedule = &self.slots[&id].schedule;
        for key in calendar_keys(&schedule.key, &schedule.definition) {
            if let Entry::Occupied(mut users) = self.catalog.calendar_users.entry(key) {
                users.get_mut().remove(&id);
                if users.get().is_empty() {
                    users.remove();
                }
            }
        }
        self.set_outdated(id, false);
    }

    /// The newest revision of the calendars that a schedule uses; 0 if it uses none.
    pub fn calendars_revision(&self, id: ScheduleId) -> Revision {
        let Some(schedule) = self.schedule(id) else { return Revision::default() };
        let keys = calendar_keys(&schedule.key, &schedule.definition);
        let objects = keys.filter_map(|key| self.object(&ObjectName::Calendar(key)));
        objects.map(|object| object.revision).max().unwrap_or_default()
    }

    pub(crate) fn user_count_of_calendar(&self, key: &ScheduleKey) -> usize {
        self.catalog.calendar_users.get(key).map_or(0, BTreeSet::len)
    }
}

fn calendar_keys<'a>(
    key: &'a ScheduleKey,
    definition: &'a Definition,
) -> impl Iterator<Item = ScheduleKey> + 'a {
    let calendars = definition.timing.calendars.iter();
    calendars.map(|calendar| ScheduleKey::new(key.namespace.clone(), calendar.as_str()))
}
