//! Checkpoints: they have no chores, and each item has its own copy of its definition.

use crate::data::definition::Definition;
use crate::data::feature::Feature;
use crate::rules::State;

impl State {
    /// Reports whether a release of feature level 7 has rewritten the records of a later level.
    pub(crate) fn has_lost_its_chores(&self) -> bool {
        self.has(Feature::Chores) && self.chores().batch == 0
    }

    /// The size of an item's copy of its definition. It is 0 from level 8 on.
    pub(crate) fn copy_bytes_until_7(&self, item: &Definition) -> u64 {
        if self.has(Feature::SharedDefinitions) { 0 } else { item.declaration.bytes.len() as u64 }
    }
}
