//! The records of items, which share their definitions (EACH-6).

use std::collections::BTreeMap;
use std::sync::Arc;

use arcstr::ArcStr;
use bytes::Bytes;

use crate::data::definition::Definition;
use crate::data::feature::Feature;
use crate::data::ids::ScheduleId;
use crate::data::schedule::Schedule;
use crate::data::stored::{BlockId, RestoreError};
use crate::rules::State;

impl State {
    /// A schedule as its record has it.
    pub(super) fn as_stored(&self, schedule: &Schedule) -> Schedule {
        let is_shared = self.has(Feature::SharedDefinitions) && schedule.definition.each.is_some();
        let mut stored = schedule.clone();
        if is_shared {
            let keeper =
                |stand_in: &Definition| self.usage.items.users(&schedule.key.namespace, stand_in).next();
            stored.map_definitions(|definition| match definition.stand_in() {
                Some(stand_in) if keeper(stand_in) != Some(schedule.id) => stand_in.clone(),
                Some(_) | None => definition.clone(),
            });
        }
        stored
    }

    /// Marks the records of the items that would keep the definitions of this one without it.
    pub(super) fn touch_next_keepers(&mut self, id: ScheduleId) {
        let schedule = &self.slots[&id].schedule;
        for stand_in in schedule.definitions().filter_map(|definition| definition.stand_in()) {
            let next = self.usage.items.users(&schedule.key.namespace, stand_in).find(|other| *other != id);
            if let Some(next) = next.filter(|next| *next > id) {
                self.dirty.insert(BlockId::of_schedule(next));
            }
        }
    }

    /// Marks the records of all items, whose form changes with feature level 8.
    pub(crate) fn touch_items(&mut self) {
        for (id, _) in self.slots.iter().filter(|(_, slot)| slot.schedule.item().is_some()) {
            self.dirty.insert(BlockId::of_schedule(id));
        }
    }
}

/// The definitions that were read so far, by their namespace and the declaration of their stand-in.
#[derive(Default)]
pub(super) struct KeptDefinitions(BTreeMap<(ArcStr, Bytes), Arc<Definition>>);

impl KeptDefinitions {
    /// Notes the definitions that a record keeps, and replaces its stand-ins. Fails if a keeper was not read yet.
    pub(super) fn complete(&mut self, schedule: &mut Schedule) -> Result<(), RestoreError> {
        if schedule.definition.each.is_none() {
            return Ok(());
        }
        let namespace = schedule.key.namespace.clone();
        let key = |stand_in: &Definition| (namespace.clone(), stand_in.declaration.bytes.clone());
        schedule.map_definitions(|definition| match definition.stand_in() {
            Some(stand_in) => self.0.entry(key(stand_in)).or_insert_with(|| definition.clone()).clone(),
            None if definition.is_stand_in() => self.0.get(&key(definition)).unwrap_or(definition).clone(),
            None => definition.clone(),
        });
        if schedule.definitions().any(|definition| definition.is_stand_in()) {
            return Err(RestoreError::Dangling { what: "item", id: schedule.id.0 });
        }
        Ok(())
    }
}
