//! Chains in which a command does all the work that it causes.

use std::collections::BTreeSet;

use crate::data::chores::{Chore, Duty};
use crate::data::command::{Outcome, Prune};
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Run, Series};
use crate::data::schedule::Schedule;
use crate::rules::chains::{Decision, NEAR_MAX, Waits};
use crate::rules::firing::APART_MAX;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Judges the runs that wait for what this command has changed, until nothing changes any more (AFTER-2).
    pub(crate) fn follow_chains_at_once(&mut self) {
        if self.state.link_count() == 0 && self.caused.is_empty() {
            return;
        }
        let (mut runs, mut schedules) = (Vec::new(), Vec::new());
        loop {
            let (state, mut named, mut woken) = (&*self.state, BTreeSet::new(), BTreeSet::new());
            for Chore { schedule, duty } in std::mem::take(&mut self.caused) {
                match duty {
                    Duty::Wake => _ = named.insert(schedule),
                    // The changes below name the schedules whose lineage has changed.
                    Duty::WakeAll => {}
                    _judge => _ = woken.insert(schedule),
                }
            }
            let of_runs = self.changes.runs.iter().filter_map(|id| state.runs.get(id));
            named.extend(of_runs.map(|run| state.declared(run.schedule)));
            let changed: BTreeSet<_> =
                self.changes.schedules.iter().map(|(id, _)| state.declared(*id)).collect();
            for id in changed {
                // The next instant of a schedule is also that of the schedules that it times.
                named.extend(state.downstream(id).into_iter().chain([id]));
            }
            woken.extend(named.into_iter().flat_map(|id| state.dependent_ids(id)));
            runs.append(&mut self.changes.runs);
            schedules.append(&mut self.changes.schedules);
            if woken.is_empty() {
                break;
            }
            for id in woken {
                if let Some(schedule) = self.state.schedule(id) {
                    let waiting =
                        schedule.definition.chain.iter().flat_map(|_| self.state.items_under(schedule));
                    let items: Vec<_> = waiting.map(|item| item.id).collect();
                    items.into_iter().chain([id]).for_each(|id| self.reconcile(id));
                }
            }
        }
        (self.changes.runs, self.changes.schedules) = (runs, schedules);
    }

    /// Judges all rows of a schedule that have not begun. They wait, merge or are skipped.
    pub(crate) fn judge_at_once(&mut self, id: ScheduleId) {
        let rows: Vec<_> = self.state.slots[&id].lanes().not_begun().collect();
        if rows.is_empty() {
            return;
        }
        self.note_awaited_until_7(id, &rows);
        let Some(guard) = self.state.guard_until_7(&self.state.slots[&id].schedule) else { return };
        let decisions: Vec<_> = rows.iter().map(|run| guard.decide(&self.state.runs[run])).collect();
        let mut waits = Waits::new();
        for (run, decision) in rows.into_iter().zip(decisions) {
            match decision {
                // The message of a skip never blames missing items.
                Decision::Skip(reason, other) => self.skip_because_of(run, reason, other, false),
                Decision::Waits(found) => {
                    // A trigger forgets also the failures that have released it.
                    self.note_waits(run, &found, Vec::new());
                    waits.insert(run, found);
                }
            }
        }
        // No row stays apart for the sake of its place.
        self.merge_judged(id, &mut waits, |_, _, _, _| false);
        self.skip_surplus(id, &mut waits, APART_MAX);
    }

    /// Notes for each row the newest instant of each named schedule up to its own, once that schedule has got so far.
    fn note_awaited_until_7(&mut self, id: ScheduleId, rows: &[RunId]) {
        let state = &*self.state;
        let schedule = &state.slots[&id].schedule;
        let mut notes = Vec::new();
        for (other, _) in
            state.named_by(schedule).skip(usize::from(schedule.definition.timing_upstream().is_some()))
        {
            let to_come = self
                .firing_at
                .filter(|at| other.definition.timing_upstream().is_some() && other.watermark < *at);
            let next = to_come.into_iter().chain(state.next_instant(other)).min();
            for run in rows.iter().map(|run| &state.runs[run]).filter(|run| run.is_guarded()) {
                if schedule.awaited(run.id, other.id).is_none()
                    && next.is_none_or(|next| next > run.nominal_at)
                {
                    notes.push(((run.id, other.id), state.newest_instant_until_7(other, run.nominal_at)));
                }
            }
        }
        if !notes.is_empty() {
            self.state.await_instants(id, notes, &[]);
        }
    }

    pub(crate) fn prune_until_7(&mut self, prune: Prune) -> Outcome {
        self.wake_before_pruning(&prune.runs, |run, _| run.state.is_unknown());
        self.state.drop_records(prune, State::drop_row)
    }
}

impl State {
    /// The newest instant of a schedule up to a moment. Where the ledger has dropped it, the moment itself stands for it.
    fn newest_instant_until_7(&self, schedule: &Schedule, until: UnixMillis) -> UnixMillis {
        if schedule.handed_until <= until {
            return schedule.handed_until;
        }
        let id = self.items_under(schedule).map(|item| item.id).min().unwrap_or(schedule.id);
        let has_window = |run: &&Run| !run.window().is_empty();
        let older = self.rows_before(id, (until.next(), Series::Timing)).take(NEAR_MAX).find(has_window);
        let newer = self.rows_from(id, until.next()).take(NEAR_MAX).find(has_window);
        let adjoins = |older: &&Run| newer.is_some_and(|newer| newer.window_start_at <= older.nominal_at);
        older.filter(adjoins).map_or(until, |older| older.nominal_at)
    }
}
