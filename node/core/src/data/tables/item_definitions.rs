//! The items that use each definition. The oldest one *keeps* the definition: its record stores it (EACH-6).

use std::collections::{BTreeMap, BTreeSet};

use arcstr::ArcStr;
use bytes::Bytes;

use crate::data::definition::Definition;
use crate::data::ids::ScheduleId;

/// Items by their namespace and the declaration of their stand-in. No set is empty.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct ItemDefinitions(BTreeMap<(ArcStr, Bytes), BTreeSet<ScheduleId>>);

impl ItemDefinitions {
    /// Adds an item. Returns true if the definition was not in use.
    pub(crate) fn insert(&mut self, namespace: &ArcStr, stand_in: &Definition, item: ScheduleId) -> bool {
        let items = self.0.entry(key(namespace, stand_in)).or_default();
        items.insert(item) && items.len() == 1
    }

    /// Removes an item. Returns true if it was the last one.
    pub(crate) fn remove(&mut self, namespace: &ArcStr, stand_in: &Definition, item: ScheduleId) -> bool {
        let key = key(namespace, stand_in);
        let Some(items) = self.0.get_mut(&key) else { return false };
        items.remove(&item);
        items.is_empty() && self.0.remove(&key).is_some()
    }

    /// The items that use a definition, its keeper first.
    pub(crate) fn users(
        &self,
        namespace: &ArcStr,
        stand_in: &Definition,
    ) -> impl Iterator<Item = ScheduleId> {
        self.0.get(&key(namespace, stand_in)).into_iter().flatten().copied()
    }
}

fn key(namespace: &ArcStr, stand_in: &Definition) -> (ArcStr, Bytes) {
    (namespace.clone(), stand_in.declaration.bytes.clone())
}
