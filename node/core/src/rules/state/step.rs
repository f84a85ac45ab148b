//! One command on its way through the state.
//!
//! A [`Step`] holds the data that belongs to the command and not to the state. The rules are its methods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arcstr::ArcStr;

use crate::data::change::{Change, Work};
use crate::data::chores::Chore;
use crate::data::command::{Changes, Effect, Rejection, ScheduleChange};
use crate::data::coverage::Window;
use crate::data::definition::Definition;
use crate::data::feature::Feature;
use crate::data::ids::{LogPosition, Revision, ScheduleId, UnixMillis};
use crate::data::recovery::Standstill;
use crate::data::schedule::Rare;
use crate::rules::State;

/// One command that is being applied.
pub(crate) struct Step<'a> {
    pub(crate) state: &'a mut State,
    /// Place of the command in the log.
    pub(super) at: LogPosition,
    /// Clock of the proposer.
    pub(crate) now: UnixMillis,
    /// Work for the leader.
    pub(crate) effects: Vec<Effect>,
    /// News for watchers.
    pub(crate) changes: Changes,
    /// The entry for the audit.
    pub(crate) noted: Option<Box<Change>>,
    /// The work that the caller has taken up, for that entry.
    pub(crate) taken_up: BTreeMap<ScheduleId, Work>,
    /// Chores that this command has caused and not queued yet.
    pub(crate) caused: BTreeSet<Chore>,
    /// The namespaces whose chores this command works on. In the others, older chores wait for the leader.
    pub(crate) tended: BTreeSet<ArcStr>,
    /// Number of rows of chains that it may still make or judge (CHORE-1).
    pub(crate) budget: usize,
    /// Only for feature level 7: the instant for which downstream schedules are getting their rows. Some may still lack it.
    pub(crate) firing_at: Option<UnixMillis>,
    /// Schedules that deleted themselves. They are forgotten at the end, because the rules may still read
    /// them.
    pub(crate) leaving: Vec<ScheduleId>,
    /// The error about the first item that the command has left out (EACH-1).
    pub(crate) left_out: Option<Rejection>,
    /// The links of a declaration were checked as a whole. Those of a half-applied set may break the rules.
    pub(crate) are_links_checked: bool,
    /// The rare data of the schedule that has merged a row last, which the next one may [share](crate::Schedule::share_rare).
    pub(crate) last_merged: Option<Arc<Rare>>,
    /// The [open pauses](State::open_pauses_above) above each group. All its removed items ask for them.
    pub(crate) open_pauses: BTreeMap<ScheduleId, Vec<Window>>,
    /// The two definitions that were compared last. All items of a schedule have the same two, which may be large.
    compared: Option<([Arc<Definition>; 2], Edit)>,
}

/// The difference between the definition of a schedule and a new one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Edit {
    Nothing,
    /// The new one makes equal runs.
    KeepsRuns,
    ChangesRuns,
}

impl<'a> Step<'a> {
    pub(super) fn new(state: &'a mut State, at: LogPosition, now: UnixMillis) -> Self {
        state.close_needs_cache();
        Self {
            state,
            at,
            now,
            effects: Vec::new(),
            changes: Changes::default(),
            noted: None,
            taken_up: BTreeMap::new(),
            caused: BTreeSet::new(),
            tended: BTreeSet::new(),
            budget: usize::MAX,
            firing_at: None,
            leaving: Vec::new(),
            left_out: None,
            are_links_checked: false,
            last_merged: None,
            open_pauses: BTreeMap::new(),
            compared: None,
        }
    }

    /// The revision of each record that a user changes by this command.
    pub(crate) fn revision(&self) -> Revision {
        Revision(self.at.index)
    }

    /// Compares the definition of a schedule with a new one.
    pub(crate) fn edit_of(&mut self, id: ScheduleId, new: &Arc<Definition>) -> Edit {
        let former = &self.state.slots[&id].schedule.definition;
        if let Some(([one, other], edit)) = &self.compared
            && Arc::ptr_eq(one, former)
            && Arc::ptr_eq(other, new)
        {
            return *edit;
        }
        let edit = if former == new {
            Edit::Nothing
        } else if former.runs_like(new) {
            Edit::KeepsRuns
        } else {
            Edit::ChangesRuns
        };
        self.compared = Some(([former.clone(), new.clone()], edit));
        edit
    }

    /// Tells watchers of a change of a schedule.
    pub(crate) fn tell_of(&mut self, id: ScheduleId, change: ScheduleChange) {
        if self.changes.schedules.last().is_none_or(|(last, _)| *last != id) {
            self.changes.schedules.push((id, change));
        }
    }

    /// Dates the state, if the command has changed a schedule or a row.
    pub(super) fn note_date(&mut self, standstill: Option<Standstill>) {
        if self.state.has(Feature::RestoreOrigin)
            && !(self.changes.runs.is_empty() && self.changes.schedules.is_empty())
        {
            self.state.date(self.now, standstill);
        }
    }
}
