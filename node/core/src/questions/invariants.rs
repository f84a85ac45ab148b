//! The invariants as a check of the whole state. It is linear, for tests and simulation.

use std::collections::BTreeMap;

use crate::data::answer::Subject;
use crate::data::backfill::BackfillState;
use crate::data::coverage::STRETCHES_MAX;
use crate::data::ids::{RunId, ScheduleId};
use crate::data::run::{Reason, RunState};
use crate::data::tables::{Counts, RowCounts, Slot};
use crate::rules::State;

/// An invariant that does not hold.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// Id of the invariant.
    pub invariant: &'static str,
    /// The violation, with the ids of the records.
    pub what: String,
}

impl State {
    /// Checks everything that must hold between two commands.
    pub fn violations(&self) -> Vec<Violation> {
        let mut found = Vec::new();
        let mut say = |invariant, what| found.push(Violation { invariant, what });

        let mut leases = 0;
        let mut tokens = BTreeMap::<u64, RunId>::new();
        for run in self.runs.values() {
            let id = run.id;
            if let Some(lease) = run.state.lease() {
                if let Some(other) = tokens.insert(lease.token.0, id) {
                    say("RUN-3", format!("runs {other} and {id} share token {}", lease.token));
                }
                if lease.token.0 > self.totals.next_token {
                    say("RUN-3", format!("run {id} has a token that was never handed out"));
                }
            }
            let slot = &self.slots[&run.schedule];
            let policies = &slot.schedule.definition_of(run.generation).policies;
            let (due, running, watched) = match &run.state {
                RunState::Due { .. } => (true, false, true),
                RunState::Running(lease) => (false, true, self.leases().contains(id, lease, policies)),
                RunState::Ended { .. } => (false, false, true),
            };
            leases += usize::from(running);
            let begun = run.attempt.0 > 0;
            let waits = slot.lanes().not_begun().filter(|waiting| *waiting == id).count();
            let opens = usize::from(slot.lanes().open.contains(&id));
            let expected = match (due || running, begun) {
                (false, _) => (0, 0),
                (true, false) => (1, 0),
                (true, true) => (0, 1),
            };
            if (waits, opens) != expected {
                say("RUN-4", format!("run {id} is {} but its place says otherwise", run.state.name()));
            }
            if !watched {
                say("RUN-4", format!("run {id} is {} but the leases say otherwise", run.state.name()));
            }
            if self.cancelling().contains(&id) != (running && run.rare.cancel.is_some()) {
                say("RUN-4", format!("run {id} is {} and its cancellation is lost", run.state.name()));
            }
            let is_listed =
                [self.unknown().contains(&id), self.unknown_run_ids(run.schedule).any(|it| it == id)];
            if is_listed != [run.state.is_unknown(); 2] {
                say("RUN-4", format!("run {id} is {} but the verdicts say otherwise", run.state.name()));
            }
            if self.ready().contains(&id) != slot.lanes().ready.contains(&id)
                || (slot.lanes().ready.contains(&id) && !due)
            {
                say("DUE-1", format!("run {id} is {} but is offered wrongly", run.state.name()));
            }
        }
        if leases != self.leases().len() {
            say("RUN-4", format!("{leases} runs are RUNNING and {} leases are watched", self.leases().len()));
        }
        if !self.knows_running_handlers() {
            say("UNDO-1", "the running handlers of failures are not those of the index".to_owned());
        }
        self.check_counts(&mut say);
        for (id, slot) in self.slots.iter() {
            self.check_schedule(id, slot, &mut say);
        }
        found
    }

    fn check_schedule(&self, id: ScheduleId, slot: &Slot, say: &mut impl FnMut(&'static str, String)) {
        let schedule = &slot.schedule;
        let deleted = schedule.is_deleted();
        if deleted != self.deleted_named(&schedule.key).any(|it| it.id == id)
            || deleted == (self.names().get(&schedule.key) == Some(id))
        {
            say("API-1", format!("schedule {id} cannot be found by its name"));
        }
        if deleted && !self.is_still_named(id) {
            say("LEDGER-1", format!("schedule {id} is deleted, and kept for nothing"));
        }
        if schedule.is_retired() && schedule.next_fire_at.is_some() {
            say("OWNER-3", format!("schedule {id} is retired and has a next instant"));
        }
        let mut former_names = schedule.rare().ownership.iter().flat_map(|it| &it.former_names);
        if !deleted && former_names.any(|name| self.beside(&schedule.key, name).is_none_or(|it| it.id != id))
        {
            say("OWNER-2", format!("schedule {id} cannot be found by a former name"));
        }
        self.check_overlap(id, slot, say);
        self.check_items(schedule, say);
        self.check_coverage(id, slot, say);
        let until = if deleted { None } else { self.pause_end(id) };
        if self.pause_ends().find(|(_, of)| *of == id).map(|(at, _)| at) != until {
            say("LEDGER-2", format!("the pause of schedule {id} would not end at {until:?}"));
        }
        if let Some(next) = schedule.next_fire_at {
            if next <= schedule.watermark {
                say("LEDGER-1", format!("schedule {id} would fire {next:?} behind its watermark"));
            }
            if !self.due().until(next).any(|(at, due)| at == next && due == id) {
                say("LEDGER-1", format!("schedule {id} is missing from the due index at {next:?}"));
            }
        }
        let lanes = slot.lanes();
        let idle = lanes.open.is_empty() && lanes.manual.is_empty() && self.places_taken(schedule) == 0;
        let may_start = schedule.pause.is_none() && !schedule.catching_up && idle && !self.may_lag(slot);
        if !self.may_lag(slot) && !self.is_judged(schedule) {
            say("AFTER-2", format!("schedule {id} has a row whose judgement is outdated"));
        }
        let is_released = |run: RunId| self.waits_of(&self.runs[&run]).is_empty();
        if lanes.ready.iter().any(|run| !is_released(*run)) {
            say("AFTER-1", format!("schedule {id} offers a run that waits for another schedule"));
        }
        let named =
            self.named_by(schedule).filter(|(other, _)| self.dependent_ids(other.id).any(|it| it == id));
        if !deleted && schedule.item().is_none() && named.count() != schedule.definition.links().len() {
            say("AFTER-4", format!("schedule {id} names a schedule that does not know of it"));
        }
        if !self.has_right_lineage(schedule) {
            say("LINEAGE-1", format!("schedule {id} has outdated facts about its upstream schedules"));
        }
        if may_start && lanes.not_begun().any(is_released) && lanes.ready.is_empty() {
            let invariant = if schedule.definition.chain.is_some() { "AFTER-2" } else { "DUE-1" };
            say(invariant, format!("schedule {id} has a run that could begin and is not offered"));
        }
        if slot.keeps_empty_lanes() {
            say("LANES-1", format!("schedule {id} sleeps and has lanes"));
        }
        if self.rows(id).count() as u64 != slot.rows.into() {
            say("RUN-1", format!("schedule {id} counts {} rows", slot.rows));
        }
    }

    /// Reports whether a chore may still have to judge the rows of a schedule.
    fn may_lag(&self, slot: &Slot) -> bool {
        slot.schedule.definition.chain.is_some() && self.chores().count_in(&slot.schedule.key.namespace) > 0
    }

    /// Checks the counts of running runs and answers, and the sets of schedules and backfills that wait for
    /// the leader.
    fn check_counts(&self, say: &mut impl FnMut(&'static str, String)) {
        let mut pools = BTreeMap::<&str, u64>::new();
        let mut namespaces = BTreeMap::<&str, u64>::new();
        for run in self.runs.values().filter(|run| matches!(run.state, RunState::Running(_))) {
            let schedule = &self.slots[&run.schedule].schedule;
            *pools.entry(&schedule.definition_of(run.generation).pool).or_default() += 1;
            *namespaces.entry(&schedule.key.namespace).or_default() += 1;
        }
        let counted = |counts: &Counts, expected: &BTreeMap<&str, u64>| {
            counts.iter().eq(expected.iter().map(|(name, count)| (*name, *count)))
        };
        let (by_pool, by_namespace) = self.running_counts();
        if !counted(by_pool, &pools) || !counted(by_namespace, &namespaces) {
            say("RUN-2", "what runs in pools and namespaces is not what is counted".to_owned());
        }
        let mut rows = RowCounts::default();
        for (_, slot) in self.slots.iter() {
            (0..slot.rows).for_each(|others| rows.add(&slot.schedule.key.namespace, others));
        }
        if *self.rows_by_namespace() != rows || self.usage != self.count_usage() {
            say("USAGE-1", "the namespaces do not store what is counted".to_owned());
        }
        let mut answered = BTreeMap::<Subject, u32>::new();
        for (_, answer) in self.answer_table().iter() {
            *answered.entry(answer.subject).or_default() += 1;
        }
        let about_schedules = self.slots.iter().map(|(id, slot)| (Subject::Schedule(id), slot.answers));
        let about_others = self.answer_counts().iter().map(|(subject, count)| (*subject, *count));
        let counted: BTreeMap<_, _> =
            about_schedules.filter(|(_, count)| *count > 0).chain(about_others).collect();
        if counted != answered {
            say("API-2", "answers are not counted with what they are about".to_owned());
        }
        if !self.answer_table().are_indexed() {
            say("ANSWERS-1", "an answer cannot be found by its request id".to_owned());
        }
        for (id, slot) in self.slots.iter() {
            let is_outdated =
                !slot.schedule.is_deleted() && self.calendars_revision(id) != slot.schedule.timed_with;
            if is_outdated != self.is_outdated(id) {
                say("LEDGER-2", format!("schedule {id} is not known to wait for its calendars"));
            }
        }
        for (schedule, id) in &self.backfill_ids().collect::<Vec<_>>() {
            let backfill = self.backfill(*id).expect("every backfill is an object");
            let wants = backfill.state == BackfillState::Running && !self.has_open_row(*schedule, *id);
            let is_stuck = if backfill.repair.is_some() {
                let declared = &self.slots[schedule].schedule;
                let may_wait = declared.pause.is_some()
                    || self.part_with_row(*schedule).is_some()
                    || self.paused_repair(*schedule).is_some()
                    || self.undoing(*schedule, crate::data::coverage::Window::ALL).is_some()
                    || self.chores().count_in(&declared.key.namespace) > 0;
                (wants && !may_wait)
                    || backfill.state.has_ended() == self.open_parts(*schedule).any(|part| part.id == *id)
            } else {
                wants != self.advancing().any(|it| it.id == *id)
            };
            if is_stuck {
                say("DUE-1", format!("backfill {id} is {:?} and does not go on", backfill.state));
            }
            let own =
                || backfill.repair.iter().filter(|_| !backfill.state.has_ended()).flat_map(|it| &it.owed);
            let mut others = self.open_parts(*schedule).filter(|it| it.id != *id).flat_map(|it| &it.repair);
            if others.any(|other| own().any(|window| crate::data::repair::touches(&other.owed, *window))) {
                say("REPAIR-7", format!("backfill {id} has the time of another repair"));
            }
        }
    }

    /// Checks the form of a schedule's coverage, and the indexes that follow from it.
    fn check_coverage(&self, id: ScheduleId, slot: &Slot, say: &mut impl FnMut(&'static str, String)) {
        let coverage = slot.schedule.coverage();
        if coverage.is_some_and(|coverage| !coverage.is_valid() || coverage.stretches.len() > STRETCHES_MAX) {
            say("COVER-4", format!("the coverage of schedule {id} is {coverage:?}"));
        }
        if coverage.is_some_and(|coverage| coverage.has_owed_time()) != self.has_owed_time(id) {
            say("COVER-3", format!("the owed periods of schedule {id} are not known"));
        }
        if slot.schedule.has_marks() != self.stale_schedules().any(|stale| stale == id) {
            say("STALE-1", format!("the stale runs of schedule {id} are not known"));
        }
        let mut marked = coverage.iter().flat_map(|coverage| coverage.stale_attempts.keys());
        let is_active = |run: RunId| slot.lanes().active().any(|active| active == run);
        if let Some(run) = marked.find(|run| !is_active(**run) && !self.unknown().contains(run)) {
            say("COVER-4", format!("schedule {id} marks an attempt of run {run}, which is over"));
        }
        let awaiting = coverage.iter().flat_map(|coverage| coverage.awaited.keys().map(|(run, _)| run));
        let mut own = coverage.iter().flat_map(|coverage| coverage.own_starts.keys()).chain(awaiting);
        if let Some(run) = own.find(|run| !is_active(**run)) {
            say("COVER-4", format!("the coverage of schedule {id} names run {run}, which is over"));
        }
    }

    /// Checks that open and waiting runs stay within the policies. An edit may have lowered the limits since.
    fn check_overlap(&self, id: ScheduleId, slot: &Slot, say: &mut impl FnMut(&'static str, String)) {
        let edited = slot.schedule.generation.0 > 1;
        let overlap = slot.schedule.definition.policies.overlap;
        // A trigger may have passed a run between two attempts that a pause held.
        let runs =
            |id: &&RunId| matches!(self.runs[id].state, RunState::Running(_)) && !self.runs[id].rare.beside;
        let lanes = slot.lanes();
        let open = lanes.open.iter().filter(runs).count();
        let windows: Vec<_> = lanes.waiting.iter().map(|id| self.runs[id].window()).collect();
        // Rows with other windows between them do not merge.
        let may_merge = self.may_merge(&slot.schedule);
        let apart = windows.windows(2).filter(|pair| pair[0].end != pair[1].start || !may_merge).count();
        let waiting_max = overlap.waiting_max() + if self.merges_across_gaps() { 0 } else { apart };
        // Neither do rows that have waited for different runs of another schedule.
        // An edit that removes the links makes no new generation, and leaves their rows apart.
        let has_waited = |id: &&RunId| {
            let run = &self.runs[id];
            let is_older = slot.schedule.pause.is_none() && run.created_at <= slot.schedule.updated_at;
            run.state.reason() == Some(Reason::After) || is_older
        };
        let waiting_max = waiting_max + 2 * lanes.waiting.iter().filter(has_waited).count();
        // Two rows with a remedy between them may be judged in different batches.
        let remedies = lanes.not_begun().count() - lanes.waiting.len();
        let waiting_max = waiting_max + if slot.schedule.definition.chain.is_some() { remedies } else { 0 };
        if !edited
            && (open > overlap.running_max() || (lanes.waiting.len() > waiting_max && !self.may_lag(slot)))
        {
            let waiting = lanes.waiting.len();
            say("RUN-2", format!("schedule {id}: {open} open and {waiting} waiting under {overlap:?}"));
        }
        if lanes.recovering.is_some_and(|id| !lanes.open.contains(&id)) {
            say("CATCH-1", format!("schedule {id} recovers a run that is over"));
        }
    }
}
