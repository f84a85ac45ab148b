//! Renames. A schedule keeps its handle, so its rows, coverage and pause need no change.
//!
//! - OWNER-2: a former name leads to its schedule until a declaration frees it. If `pay` becomes `payments` at 10:00, and an old
//!   process ensures `pay` at 10:05, there is still one schedule. Links keep the name that their definition has.

use std::sync::Arc;

use arcstr::ArcStr;

use crate::data::ids::{ScheduleId, ScheduleKey};
use crate::rules::{State, Step};

impl Step<'_> {
    /// Gives an owned schedule and its items a name that leads to no other schedule.
    pub(super) fn rename_schedule(&mut self, id: ScheduleId, name: &ArcStr) {
        let old = self.state.slots[&id].schedule.key.clone();
        let new = ScheduleKey::new(old.namespace.clone(), name.clone());
        // Guards find the work of deleted items by the name of their group.
        let items = self.state.items_of(&old).chain(self.state.removed_items_of(&old));
        let items: Vec<_> = items.filter_map(|it| Some((it.id, new.with_item(it.item()?)))).collect();
        self.state.move_running_count(&old, &new);
        self.move_to(id, new);
        for (item, key) in items {
            self.move_to(item, key);
        }
        // A deleted group of the old name may have been kept for those items.
        self.leaving.extend(self.state.deleted_named(&old).filter(|it| it.is_group()).map(|it| it.id));
        let mut ownership = self.state.slots[&id].schedule.rare().ownership.clone();
        if let Some(ownership) = &mut ownership
            && !ownership.former_names.contains(&old.name)
        {
            Arc::make_mut(ownership).former_names.push(old.name);
        }
        self.set_ownership(id, ownership);
    }

    /// Lets a former name lead to no schedule.
    pub(super) fn free_name(&mut self, owner: &ScheduleKey, name: &ArcStr) {
        let key = ScheduleKey::new(owner.namespace.clone(), name.clone());
        let Some(&id) = self.state.owners.former_names.get(&key) else { return };
        let mut ownership = self.state.slots[&id].schedule.rare().ownership.clone();
        ownership.iter_mut().for_each(|it| Arc::make_mut(it).former_names.retain(|former| former != name));
        self.set_ownership(id, ownership);
    }
}

impl State {
    /// The present key for one that has a former name of a schedule.
    pub fn renamed(&self, key: &ScheduleKey) -> Option<ScheduleKey> {
        if self.owners.former_names.is_empty() {
            return None;
        }
        let present = &self.slots[self.owners.former_names.get(&key.declared())?].schedule.key;
        Some(key.item().map_or_else(|| present.clone(), |item| present.with_item(item)))
    }
}
