//! Schedules by handle and by name. A deleted schedule keeps its name for as long as it has rows.

use crate::data::command::Rejection;
use crate::data::feature::Feature;
use crate::data::ids::{Revision, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::run::{Reason, Run, Series};
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::data::tables::{NameIndex, NameList};
use crate::rules::state::Sign;
use crate::rules::{State, Step};

/// Number of schedules of one name, the newest ones, that are asked for their instants and runs.
pub(crate) const NAMESAKES_MAX: usize = 64;

impl Step<'_> {
    pub(crate) fn move_to(&mut self, id: ScheduleId, key: ScheduleKey) {
        let old = self.state.slots[&id].schedule.key.clone();
        if self.state.slots[&id].schedule.is_deleted() {
            self.state.schedules.deleted.remove(&(old.clone(), id));
            self.state.schedules.deleted.insert((key.clone(), id));
            self.state.touch(BlockId::of_schedule(id));
        } else {
            self.state.schedules.names.insert(&key, id);
            self.state.schedules.names.remove(&old);
            self.schedule_mut(id);
        }
        self.state.weigh(Sign::Minus, id);
        self.state.slot_mut(id).schedule.key = key;
        self.state.weigh(Sign::Plus, id);
        self.rename_working(id, old);
    }
}

impl State {
    pub(super) fn name_is_free(&self, key: &ScheduleKey) -> Result<(), Rejection> {
        if self.id_named(key).is_some() {
            return Err(Rejection::ScheduleExists { key: key.clone() });
        }
        if self.is_counted_by_group(key) {
            return Ok(());
        }
        let max = self.namespace(&key.namespace).and_then(|namespace| namespace.schedules_max);
        match max.filter(|max| self.schedules_in(&key.namespace) >= *max) {
            Some(max) => Err(Rejection::TooManySchedules { namespace: key.namespace.clone(), max }),
            None => Ok(()),
        }
    }

    /// Reports whether the group of a new item has checked the limit. The item that it replaces may be kept for a while.
    fn is_counted_by_group(&self, key: &ScheduleKey) -> bool {
        self.has(Feature::KeptItems) && key.item().is_some()
    }

    /// Refuses an instant that the schedule of a name has had, or a deleted one that is still kept.
    pub fn has_not_fired(&self, key: &ScheduleKey, at: UnixMillis) -> Result<(), Rejection> {
        match self.namesake_that_had(key, at) {
            Some(_) => Err(Rejection::AlreadyFired { key: key.clone(), at }),
            None => Ok(()),
        }
    }

    /// The newest schedule of a name that has had an instant. It may be deleted.
    pub fn namesake_that_had(&self, key: &ScheduleKey, at: UnixMillis) -> Option<&Schedule> {
        let has_had = |schedule: &&Schedule| match self.run_at(schedule.id, at, Series::Timing) {
            Some(run) => !was_taken_back(run),
            None => schedule.handed_until == at && schedule.counters.ended() > 0,
        };
        let namesakes = self.schedule_named(key).into_iter().chain(self.deleted_named(key));
        namesakes.take(NAMESAKES_MAX).find(has_had)
    }

    /// The newest instant that a deleted schedule of a name has had, as far as the ledger keeps it.
    pub fn fired_until(&self, key: &ScheduleKey) -> Option<UnixMillis> {
        let newest = |schedule: &Schedule| {
            let rows = self.rows_before(schedule.id, (schedule.watermark, Series::LAST));
            let mut rows = rows.filter(|run| run.series() == Series::Timing).peekable();
            if rows.peek().is_none() {
                return (schedule.counters.ended() > 0).then_some(schedule.watermark);
            }
            rows.find(|run| !was_taken_back(run)).map(|run| run.nominal_at)
        };
        self.deleted_named(key).take(NAMESAKES_MAX).filter_map(newest).max()
    }

    pub(crate) fn find(&self, key: &ScheduleKey) -> Result<ScheduleId, Rejection> {
        self.id_named(key).ok_or_else(|| Rejection::ScheduleNotFound { key: key.clone() })
    }

    pub(crate) fn find_at(
        &self,
        key: &ScheduleKey,
        expected: Option<Revision>,
    ) -> Result<ScheduleId, Rejection> {
        let id = self.find(key)?;
        let current = self.slots[&id].schedule.revision;
        match expected {
            Some(expected) if expected != current => {
                Err(Rejection::RevisionMismatch { key: key.clone(), current })
            }
            _ => Ok(id),
        }
    }

    /// The schedule of a handle, deleted ones with rows included.
    pub fn schedule(&self, id: ScheduleId) -> Option<&Schedule> {
        self.slots.get(&id).map(|slot| &slot.schedule)
    }

    /// The schedule of a present or former name.
    pub fn schedule_named(&self, key: &ScheduleKey) -> Option<&Schedule> {
        self.id_named(key).and_then(|id| self.schedule(id))
    }

    /// Schedules in order of name, from `from` on.
    pub fn schedules_from<'a>(&'a self, from: &ScheduleKey) -> impl Iterator<Item = &'a Schedule> + use<'a> {
        self.schedules.names.from(from).filter_map(|id| self.schedule(id))
    }

    /// All schedule handles from `from` on, deleted ones with rows included.
    pub fn schedule_ids_from(&self, from: ScheduleId) -> impl DoubleEndedIterator<Item = ScheduleId> + '_ {
        self.slots.range(from..).map(|(id, _)| id)
    }

    /// The handles of a namespace's schedules, deleted ones with rows included.
    pub fn schedule_ids_in<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = ScheduleId> + 'a {
        let first = ScheduleKey::new(namespace, "");
        let named = self.schedules.names.from(&first).take(self.schedules.names.len_in(namespace));
        let deleted = self.schedules.deleted.range((first, ScheduleId(0))..);
        named.chain(deleted.take_while(move |(key, _)| key.namespace == namespace).map(|(_, id)| *id))
    }

    /// Schedules of a name that were deleted but still have rows or answers: newest first.
    pub fn deleted_named(&self, key: &ScheduleKey) -> impl Iterator<Item = &Schedule> {
        let (first, last) = ((key.clone(), ScheduleId(0)), (key.clone(), ScheduleId(u64::MAX)));
        self.schedules.deleted.range(first..=last).rev().filter_map(|(_, id)| self.schedule(*id))
    }

    /// Number of schedules that are not deleted.
    pub fn schedule_count(&self) -> usize {
        self.schedules.names.len()
    }

    /// The schedule or item of a present or former name.
    pub(crate) fn id_named(&self, key: &ScheduleKey) -> Option<ScheduleId> {
        self.schedules.names.get(key).or_else(|| self.schedules.names.get(&self.renamed(key)?))
    }

    /// The schedule of a name in the namespace of a key.
    pub fn beside(&self, key: &ScheduleKey, name: &str) -> Option<&Schedule> {
        match self.schedules.names.get_in(&key.namespace, name) {
            Some(id) => self.schedule(id),
            // It may be a former name. Only that search needs a key, which allocates.
            None => self.schedule_named(&ScheduleKey::new(key.namespace.clone(), name)),
        }
    }

    /// Number of schedules of a namespace that are not deleted.
    pub fn schedules_in(&self, namespace: &str) -> u64 {
        self.schedules.names.len_in(namespace) as u64
    }

    /// The removed items of a name that still have rows.
    pub fn removed_items_of<'a>(&'a self, group: &'a ScheduleKey) -> impl Iterator<Item = &'a Schedule> + 'a {
        let deleted = self.schedules.deleted.range((group.with_item(""), ScheduleId(0))..);
        deleted.take_while(|(key, _)| key.is_within(group)).filter_map(|(_, id)| self.schedule(*id))
    }

    /// Lets a stored schedule share its texts with others, and notes its name and the end of its pause.
    pub(crate) fn restore_name_and_pause(&mut self, schedule: &mut Schedule, names: &mut NameList) {
        let id = schedule.id;
        schedule.key = names.sharing(schedule.key.clone());
        schedule.map_definitions(|definition| self.schedules.definitions.share(definition.clone()));
        if schedule.is_deleted() {
            self.schedules.deleted.insert((schedule.key.clone(), id));
            return;
        }
        if let Some(until) = schedule.pause.as_ref().and_then(|pause| pause.runs_out_at()) {
            self.schedules.pause_ends.insert((until, id));
        }
        names.push(&schedule.key, id);
    }

    pub(crate) fn restore_names(&mut self, names: NameIndex) {
        self.schedules.names = names;
    }

    /// The schedules that are not deleted, by their present names.
    pub(crate) fn names(&self) -> &NameIndex {
        &self.schedules.names
    }
}

/// Reports whether the deletion of its schedule ended a run before it began.
fn was_taken_back(run: &Run) -> bool {
    run.attempt.0 == 0 && run.reason() == Some(Reason::ScheduleDeleted)
}
