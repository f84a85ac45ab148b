//! Items: one run for each shard, tenant or host.
//!
//! A schedule with items is a *group*. Each item is a schedule of its own, named `GROUP@ITEM`, and all items share one
//! definition. So the rules for overlap, retries and coverage do not know items.
//!
//! The group keeps its timing, and passes each command on to its items. A roster is nothing but these schedules.
//!
//! - EACH-1: a group has one schedule for each of its items, with its present timing and target. No item outlives its group.
//! - EACH-2: a group runs nothing itself. An instant gets a SKIPPED row of the group only if its roster is empty.
//! - EACH-3: no run begins while `running_max` runs of its group are running.
//! - EACH-5: chains link groups, never items. A run that waits for a group waits for all of its items, and each item of a
//!   group waits for the schedules that the group names.
//! - EACH-6: from feature level 8 on, only the oldest item that uses a definition stores it. The records of the others have
//!   a *stand-in*. That is a valid definition, because older command lines read and verify each snapshot that they save.

use std::sync::Arc;
use std::time::Duration;

use arcstr::ArcStr;

use crate::data::definition::Definition;
use crate::data::ids::{Revision, ScheduleId, ScheduleKey};
use crate::data::schedule::Schedule;

/// Number of items that a schedule may have.
pub const ITEMS_MAX: usize = 10_000;

/// The character between the name of a group and its item. No declared name has it.
const SEPARATOR: char = '@';

/// The part of a definition that is about items.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Each {
    /// The listed items. Empty for a roster, and in the definition of an item.
    pub items: Vec<ArcStr>,
    /// The items are the names of executors.
    pub is_roster: bool,
    /// Time for which an executor may miss runs before it leaves the roster.
    pub forget_after: Option<Duration>,
    /// Number of runs of all items that may run at once.
    pub running_max: Option<u32>,
    /// The definition of the items. `None` in that definition itself.
    pub of_items: Option<Arc<Definition>>,
    /// In the definition of an item: the small definition that stored records have in its place (EACH-6). Different
    /// declarations have different ones.
    pub stand_in: Option<Arc<Definition>>,
}

/// A change of a roster by the leader. It is void unless the group still has this revision.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RosterChange {
    /// The group.
    pub group: ScheduleId,
    /// The revision that the leader has read.
    pub revision: Revision,
    /// The executors that join.
    pub joined: Vec<String>,
    /// The executors that leave, each with the reason.
    pub left: Vec<(String, String)>,
}

/// The executors that may take a run, as far as its item decides.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub enum Taker {
    /// The run has no item.
    #[default]
    Any,
    /// Executors that pass the item on to their handlers.
    KnowsItems,
    /// Such an executor with this fixed name.
    Named(ArcStr),
}

impl Taker {
    /// Reports whether an executor may take the run.
    pub fn admits(&self, knows_items: bool, fixed_name: Option<&str>) -> bool {
        match self {
            Taker::Any => true,
            Taker::KnowsItems => knows_items,
            Taker::Named(name) => knows_items && fixed_name == Some(name),
        }
    }
}

impl ScheduleKey {
    /// The key of an item of this group.
    pub fn with_item(&self, item: &str) -> ScheduleKey {
        ScheduleKey::new(self.namespace.clone(), format!("{}{SEPARATOR}{item}", self.name))
    }

    /// The item in the key of an item.
    pub fn item(&self) -> Option<&str> {
        Some(self.name.split_once(SEPARATOR)?.1)
    }

    /// The key of the declared schedule: the group of an item, or else this key.
    pub fn declared(&self) -> ScheduleKey {
        let group = self.name.split_once(SEPARATOR).map(|(group, _)| group.into());
        ScheduleKey { namespace: self.namespace.clone(), name: group.unwrap_or_else(|| self.name.clone()) }
    }

    /// Reports whether this is the key of a schedule, or of one of its items.
    pub fn is_within(&self, other: &ScheduleKey) -> bool {
        let Some(rest) = self.name.strip_prefix(&*other.name) else { return false };
        self.namespace == other.namespace && (rest.is_empty() || rest.starts_with(SEPARATOR))
    }
}

impl Definition {
    /// The definition of its items, if it is that of a group.
    #[inline]
    pub fn of_items(&self) -> Option<&Arc<Definition>> {
        self.each.as_ref()?.of_items.as_ref()
    }

    /// The definition that stored records have in its place, if it is that of an item.
    #[inline]
    pub fn stand_in(&self) -> Option<&Arc<Definition>> {
        self.each.as_ref()?.stand_in.as_ref()
    }

    /// Reports whether it only stands in for the definition of an item. Every other definition names a handler.
    pub fn is_stand_in(&self) -> bool {
        self.target.handler.is_empty()
    }

    /// Reports whether it is that of a group with a roster, or of an item of one.
    pub fn has_roster(&self) -> bool {
        self.each.as_ref().is_some_and(|each| each.is_roster)
    }
}

impl Schedule {
    /// Reports whether it is a schedule with items.
    #[inline]
    pub fn is_group(&self) -> bool {
        self.definition.of_items().is_some()
    }

    /// The item that it works on.
    #[inline]
    pub fn item(&self) -> Option<&str> {
        if self.definition.each.is_some() { self.key.item() } else { None }
    }

    /// Reports whether it is a removed item that is kept for its unfinished periods (EACH-7).
    #[inline]
    pub fn is_removed(&self) -> bool {
        self.rare().is_removed
    }

    /// Number of runs that may run at once in the group of this item.
    #[inline]
    pub fn items_running_max(&self) -> Option<u32> {
        self.definition.each.as_ref()?.running_max
    }

    /// The executors that may take its runs.
    #[inline]
    pub fn taker(&self) -> Taker {
        match self.item() {
            None => Taker::Any,
            Some(name) if self.definition.has_roster() => Taker::Named(name.into()),
            Some(_) => Taker::KnowsItems,
        }
    }
}
