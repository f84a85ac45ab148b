//! One command on its way through the state.
//!
//! A [`Step`] holds the data that belongs to the command and not to the state. The rules are its methods, and
//! every change of a row goes through [`Step::add_row`] or [`Step::transition`], so that checkpoints write it
//! and watchers hear of it.

use std::collections::BTreeSet;
use std::sync::Arc;

use arcstr::ArcStr;

use crate::data::change::Change;
use crate::data::chores::Chore;
use crate::data::command::{Changes, DeletedSchedule, Effect, Rejection, ScheduleChange};
use crate::data::definition::Definition;
use crate::data::ids::{LogPosition, Revision, RunId, ScheduleId, UnixMillis};
use crate::data::run::{IllegalTransition, Run, RunEvent};
use crate::data::stored::BlockId;
use crate::rules::State;
use crate::rules::state::usage::Sign;

/// One command that is being applied.
pub(crate) struct Step<'a> {
    pub(crate) state: &'a mut State,
    /// Place of the command in the log.
    at: LogPosition,
    /// Clock of the proposer.
    pub(crate) now: UnixMillis,
    /// Work for the leader.
    pub(crate) effects: Vec<Effect>,
    /// News for watchers.
    pub(crate) changes: Changes,
    /// The entry for the audit.
    pub(crate) noted: Option<Box<Change>>,
    /// Chores that this command has caused and not queued yet.
    pub(crate) caused: BTreeSet<Chore>,
    /// The namespaces whose chores this command works on. In the others, older chores wait for the leader.
    pub(crate) tended: BTreeSet<ArcStr>,
    /// Number of rows of chains that it may still make or judge (CHORE-1).
    pub(crate) budget: usize,
    /// Below feature level 8: the instant for which followers are getting their rows. Some of them may still lack it.
    pub(crate) firing_at: Option<UnixMillis>,
    /// Schedules that deleted themselves. They are forgotten at the end, because the rules may still read
    /// them.
    pub(crate) leaving: Vec<ScheduleId>,
    /// The error about the first item that the command has left out (EACH-1).
    pub(crate) left_out: Option<Rejection>,
    /// The links of a declaration were checked as a whole. Those of a half-applied set may break the rules.
    pub(crate) are_links_checked: bool,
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
        state.needs = None;
        Self {
            state,
            at,
            now,
            effects: Vec::new(),
            changes: Changes::default(),
            noted: None,
            caused: BTreeSet::new(),
            tended: BTreeSet::new(),
            budget: usize::MAX,
            firing_at: None,
            leaving: Vec::new(),
            left_out: None,
            are_links_checked: false,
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

    /// Forgets the schedules that deleted themselves.
    pub(super) fn forget_leaving(&mut self) {
        for id in std::mem::take(&mut self.leaving) {
            self.state.forget_deleted(id);
        }
    }

    // ---- changes of rows

    pub(crate) fn add_row(&mut self, run: Run) -> RunId {
        let id = run.id;
        self.touch_run(id);
        self.state.insert_run(run);
        id
    }

    /// Moves a run along its life cycle now. An illegal move changes nothing.
    pub(crate) fn transition(&mut self, id: RunId, event: &RunEvent) -> Result<&mut Run, IllegalTransition> {
        self.transition_at(id, event, self.now)
    }

    /// Moves a run along its life cycle at an instant that may have passed.
    pub(crate) fn transition_at(
        &mut self,
        id: RunId,
        event: &RunEvent,
        at: UnixMillis,
    ) -> Result<&mut Run, IllegalTransition> {
        let run = self.state.runs.get_mut(&id).expect("callers move rows that exist");
        let state = run.state.after(event, at)?;
        self.state.census.take_away(&run.state);
        self.state.census.add(&state);
        if state.is_unknown() {
            self.state.unknown.insert(id);
            self.state.unknown_of.insert((run.schedule, id));
        } else if run.state.is_unknown() {
            self.state.unknown.remove(&id);
            self.state.unknown_of.remove(&(run.schedule, id));
        }
        self.state.usage.row(Sign::Minus, run, &self.state.slots);
        if state.ended_at().is_some() {
            run.queued_at = None;
        }
        run.state = state;
        self.state.usage.row(Sign::Plus, run, &self.state.slots);
        self.state.dirty.insert(BlockId::of_run(id));
        self.changes.tell_of_run(id);
        Ok(run)
    }

    /// Marks a row as changed.
    pub(crate) fn touch_run(&mut self, id: RunId) {
        self.state.touch(BlockId::of_run(id));
        self.changes.tell_of_run(id);
    }

    // ---- news of schedules

    /// Tells watchers of a change of a schedule.
    pub(crate) fn tell_of(&mut self, id: ScheduleId, change: ScheduleChange) {
        if self.changes.schedules.last().is_none_or(|(last, _)| *last != id) {
            self.changes.schedules.push((id, change));
        }
    }

    /// Tells watchers that a schedule was deleted.
    pub(crate) fn tell_of_deleted(&mut self, id: ScheduleId) {
        let schedule = &self.state.slots[&id].schedule;
        let labels = schedule.definition.labels.clone();
        let deleted = DeletedSchedule { key: schedule.key.clone(), uid: schedule.uid.clone(), labels };
        self.changes.deleted.push(deleted);
    }
}
