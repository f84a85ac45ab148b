//! A state from its records.

use std::collections::BTreeSet;

use crate::data::feature::Feature;
use crate::data::ids::{BackfillId, LogPosition, Revision, ScheduleId, UnixMillis};
use crate::data::object::{Object, ObjectKind};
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
        let (mut runs, mut timed) = (Vec::new(), Vec::new());
        let (mut kept, mut before_their_keepers) = (KeptDefinitions::default(), Vec::new());
        for record in records {
            match record {
                Record::Totals(totals) => state.totals = *totals,
                Record::Schedule(mut schedule) => match kept.complete(&mut schedule) {
                    Ok(()) => state.restore_schedule(*schedule, &mut names, &mut timed)?,
                    Err(_) => before_their_keepers.push(schedule),
                },
                Record::Run(run) => runs.push(run),
                Record::Report(id, report) => {
                    state.reports_weight_bytes += report.weight_bytes();
                    state.reports.insert(id, *report);
                }
                Record::Answer(sequence, answer) => answers.push(sequence, answer)?,
                Record::Object(object) => state.restore_object(*object)?,
                Record::Change(sequence, change) => {
                    if state.noted.insert(sequence, *change).is_some() {
                        return Err(RestoreError::Twice { what: "change", id: sequence });
                    }
                }
            }
        }
        if state.has(Feature::Chores) && state.chores().batch == 0 {
            return Err(RestoreError::RestoredByOlder);
        }
        for mut schedule in before_their_keepers {
            kept.complete(&mut schedule)?;
            state.restore_schedule(*schedule, &mut names, &mut timed)?;
        }
        let twice = |id: ScheduleId| RestoreError::Twice { what: "schedule", id: id.0 };
        state.names = names.into_index().map_err(twice)?;
        let chained = state.slots.iter().filter(|(_, slot)| slot.schedule.definition.chain.is_some());
        for id in chained.map(|(id, _)| id).collect::<Vec<_>>() {
            state.watch_links(id);
        }
        let named: BTreeSet<_> = state.dependents.iter().map(|(named, _)| *named).collect();
        for id in named {
            if state.slots[&id].schedule.definition.leader().is_none() {
                state.pass_lineage_on(id);
            }
        }
        // Runs enter their lanes in order of creation.
        runs.sort_by_key(|run| run.id);
        let mut active = BTreeSet::new();
        for run in runs {
            if run.state.ended_at().is_none() {
                active.insert(run.schedule);
            }
            state.restore_run(*run)?;
        }
        for (id, report) in &state.reports {
            if let Some(run) = state.runs.get(id) {
                let namespace = state.slots[&run.schedule].schedule.key.namespace.clone();
                state.reports_by_namespace.entry(namespace).or_default().insert(run.schedule, *id, report);
            }
        }
        state.restore_answers(answers)?;
        let alone = |(schedule, _): &&(ScheduleId, BackfillId)| !state.slots.contains_key(schedule);
        if let Some((_, id)) = state.backfills.iter().find(alone) {
            return Err(RestoreError::Dangling { what: "backfill", id: id.0 });
        }
        state.usage = state.count_usage();
        for id in timed {
            state.watch_calendars(id);
        }
        for (_, id) in state.backfills.clone() {
            state.ask_for_more(id);
        }
        // The clock of this step counts for nothing: rows that wait have their reasons already.
        let mut step = Step::new(&mut state, LogPosition::default(), UnixMillis::default());
        active.into_iter().for_each(|id| step.offer_ready(id));
        state.needs = Some(Default::default());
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
        schedule.key = names.sharing(schedule.key);
        schedule.map_definitions(|definition| self.definitions.share(definition.clone()));
        if schedule.is_deleted() {
            self.deleted.insert((schedule.key.clone(), id));
        } else {
            if let Some(until) = schedule.pause.as_ref().and_then(|pause| pause.until) {
                self.pause_ends.insert((until, id));
            }
            names.push(&schedule.key, id);
            // The records of its calendars may come later.
            if !schedule.definition.timing.calendars.is_empty() || schedule.timed_with != Revision::default()
            {
                timed.push(id);
            }
        }
        if let Some(next) = schedule.next_fire_at {
            self.due.insert(next, id);
        }
        self.late_ends.extend(schedule.late_ends().iter().map(|end| (end.revision, id, end.run)));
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

    fn restore_object(&mut self, object: Object) -> Result<(), RestoreError> {
        let id = object.id;
        let twice = RestoreError::Twice { what: "object", id: id.0 };
        if let ObjectKind::Backfill(backfill) = &object.kind {
            self.backfills.insert((backfill.schedule, backfill.id));
        }
        if let ObjectKind::Token(token) = &object.kind {
            self.tokens.insert(token.hash, id);
        }
        if let Some(name) = object.kind.name()
            && self.object_ids.insert(name, id).is_some()
        {
            return Err(twice);
        }
        if self.objects.insert(id, object).is_some() { Err(twice) } else { Ok(()) }
    }

    fn restore_run(&mut self, run: Run) -> Result<(), RestoreError> {
        let id = run.id;
        if !self.slots.contains_key(&run.schedule) {
            return Err(RestoreError::Dangling { what: "run", id: id.0 });
        }
        if self.runs.contains_key(&id) || self.by_identity.get(run.schedule, identity_of(&run)).is_some() {
            return Err(RestoreError::Twice { what: "run", id: id.0 });
        }
        if let RunState::Running(lease) = &run.state {
            self.watch_lease(id, lease, run.schedule, run.generation);
            if run.rare.cancel.is_some() {
                self.cancelling.insert(id);
            }
        }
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
