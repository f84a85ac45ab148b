//! A state from its records.

use std::collections::BTreeSet;

use crate::data::ids::{BackfillId, LogPosition, Revision, ScheduleId, UnixMillis};
use crate::data::run::{Run, RunState};
use crate::data::schedule::Schedule;
use crate::data::stored::{DirtyBlocks, Record, RestoreError};
use crate::data::tables::{AnswerList, NameList, Slot, identity_of};
use crate::rules::state::stand_ins::KeptDefinitions;
use crate::rules::state::usage::Sign;
use crate::rules::{State, Step};

impl State {
    /// Makes a state from its records, which may come in any order, and rebuilds every index.
    pub fn restore(records: impl IntoIterator<Item = Record>) -> Result<State, RestoreError> {
        let mut state = State::default();
        let (mut names, mut answers) = (NameList::default(), AnswerList::default());
        let (mut runs, mut timed, mut last_rare) = (Vec::new(), Vec::new(), None);
        let (mut kept, mut before_their_keepers) = (KeptDefinitions::default(), Vec::new());
        for record in records {
            match record {
                Record::Totals(totals) => state.totals = *totals,
                Record::Schedule(mut schedule) => match kept.complete(&mut schedule) {
                    Ok(()) => {
                        schedule.share_rare(&mut last_rare);
                        state.restore_schedule(*schedule, &mut names, &mut timed)?;
                    }
                    Err(_) => before_their_keepers.push(schedule),
                },
                Record::Run(run) => runs.push(run),
                Record::Report(id, report) => state.restore_report(id, *report),
                Record::Answer(sequence, answer) => answers.push(sequence, answer)?,
                Record::Object(object) => state.restore_object(*object)?,
                Record::Change(sequence, change) => state.restore_change(sequence, *change)?,
            }
        }
        if state.has_lost_its_chores() {
            return Err(RestoreError::RestoredByOlder);
        }
        for mut schedule in before_their_keepers {
            kept.complete(&mut schedule)?;
            state.restore_schedule(*schedule, &mut names, &mut timed)?;
        }
        let twice = |id: ScheduleId| RestoreError::Twice { what: "schedule", id: id.0 };
        state.restore_names(names.into_index().map_err(twice)?);
        state.restore_next_instants();
        state.restore_links();
        // Runs enter their lanes in order of creation.
        runs.sort_by_key(|run| run.id);
        let mut active = BTreeSet::new();
        for run in runs {
            if run.state.ended_at().is_none() {
                active.insert(run.schedule);
            }
            state.restore_run(*run)?;
        }
        state.index_reports();
        state.restore_answers(answers)?;
        let alone = |(schedule, _): &(ScheduleId, BackfillId)| !state.slots.contains_key(schedule);
        if let Some((_, id)) = state.backfill_ids().find(alone) {
            return Err(RestoreError::Dangling { what: "backfill", id: id.0 });
        }
        state.usage = state.count_usage();
        for id in timed {
            state.watch_calendars(id);
        }
        for (_, id) in state.backfill_ids().collect::<Vec<_>>() {
            state.ask_for_more(id);
        }
        active.iter().for_each(|id| state.watch_working(*id));
        // The clock of this step counts for nothing: rows that wait have their reasons already.
        let mut step = Step::new(&mut state, LogPosition::default(), UnixMillis::default());
        active.into_iter().for_each(|id| step.offer_ready(id));
        state.open_needs_cache();
        state.dirty = DirtyBlocks::default();
        Ok(state)
    }

    fn restore_schedule(
        &mut self,
        mut schedule: Schedule,
        names: &mut NameList,
        timed: &mut Vec<ScheduleId>,
    ) -> Result<(), RestoreError> {
        let id = schedule.id;
        self.restore_name_and_pause(&mut schedule, names);
        // The records of its calendars may come later.
        let is_timed =
            !schedule.definition.timing.calendars.is_empty() || schedule.timed_with != Revision::default();
        if is_timed && !schedule.is_deleted() {
            timed.push(id);
        }
        self.watch_late_ends(&schedule);
        let has_coverage = schedule.coverage().is_some();
        let has_items = schedule.definition.each.is_some() && !schedule.is_deleted();
        let is_owned = schedule.rare().ownership.is_some() && !schedule.is_deleted();
        if self.slots.insert(id, Slot::new(schedule)).is_some() {
            return Err(RestoreError::Twice { what: "schedule", id: id.0 });
        }
        if has_items {
            self.index_items(Sign::Plus, id);
        }
        if is_owned {
            self.index_ownership(Sign::Plus, id);
        }
        if has_coverage {
            self.watch_coverage(id);
        }
        Ok(())
    }

    fn restore_run(&mut self, run: Run) -> Result<(), RestoreError> {
        let id = run.id;
        if !self.slots.contains_key(&run.schedule) {
            return Err(RestoreError::Dangling { what: "run", id: id.0 });
        }
        if self.runs.contains_key(&id) || self.row_index().get(run.schedule, identity_of(&run)).is_some() {
            return Err(RestoreError::Twice { what: "run", id: id.0 });
        }
        self.restore_lease(&run);
        self.restore_entry(&run);
        let (is_due, is_over) = (matches!(run.state, RunState::Due { .. }), run.state.ended_at().is_some());
        self.insert_run(run);
        if !is_over {
            self.enter_lane(id);
        }
        if is_due {
            self.watch_deadline(id);
        }
        Ok(())
    }
}
