//! Checkpoints: they have no chores.

use crate::data::feature::Feature;
use crate::rules::State;

impl State {
    /// Reports whether a release of feature level 7 has rewritten the records of a later level.
    pub(crate) fn has_lost_its_chores(&self) -> bool {
        self.has(Feature::Chores) && self.chores().batch == 0
    }
}
