//! Chains.

mod awaited;
mod by_hand;
mod chores;
mod debts;
mod followers;
mod guard;
mod lineage;
mod links;
mod release;
mod undoing;
mod waits;

pub(crate) use awaited::NeedsCache;
pub(crate) use chores::READS_PER_ROW;
pub(crate) use guard::{Decision, NEAR_MAX, input_of};
pub(crate) use lineage::Lineage;
pub(crate) use links::both_owe_latest;
pub(crate) use release::Waits;

pub use by_hand::LeftOut;
