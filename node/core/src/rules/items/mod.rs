//! Items.

mod groups;
mod regrouping;
mod removals;

pub(crate) use groups::BOTH_HAVE_ITEMS;
pub(crate) use regrouping::regroups;

pub use groups::ItemChanges;
