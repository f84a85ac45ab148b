//! Raises the feature level, and converts the state for the features that it gains.

use crate::data::chores::BATCH_DEFAULT;
use crate::data::command::Outcome;
use crate::data::feature::Feature;
use crate::data::ids::ScheduleId;
use crate::data::stored::BlockId;
use crate::data::tables::Slot;
use crate::rules::chains::Decision;
use crate::rules::{State, Step};

impl Step<'_> {
    pub(crate) fn raise_feature_level(&mut self, level: u32) -> Outcome {
        let former = self.state.feature_level();
        let gains = |feature: Feature| former < feature.level() && feature.level() <= level;
        if gains(Feature::Chores) {
            // The former rules make these judgements, so this goes before the level rises.
            self.keep_first_judgements();
            self.state.totals_mut().chores.batch = BATCH_DEFAULT;
        }
        self.state.totals_mut().feature_level = former.max(level);
        if gains(Feature::RunCounts) {
            self.state.note_what_was_pruned();
        }
        if gains(Feature::Coverage) {
            self.state.open_coverage();
        }
        if gains(Feature::RetriesTakeTurns)
            || gains(Feature::IndependentTriggers)
            || gains(Feature::BackfillTurns)
        {
            // The level decides which runs may begin. A restart would decide by the new one (APPLY-1).
            for id in self.state.slots.keys().collect::<Vec<_>>() {
                self.offer_ready(id);
                if self.state.has(Feature::GuardedAttempts) {
                    self.widen_ready(id);
                } else {
                    self.widen_until_7(id);
                }
            }
        }
        if gains(Feature::GuardedAttempts) {
            let state = &*self.state;
            let has_retry = |id: &ScheduleId| state.open_runs(*id).any(|run| state.is_guarded_retry(run));
            for id in state.slots.keys().filter(has_retry).collect::<Vec<_>>() {
                self.reconcile(id);
            }
        }
        if gains(Feature::SharedDefinitions) {
            self.state.touch_items();
        }
        if gains(Feature::OldestFirst) {
            // Backlogs get their order, and chains the judgement of today's guard.
            let is_affected = |slot: &Slot| {
                !slot.lanes().backlog.is_empty()
                    || (slot.is_active() && slot.schedule.definition.chain.is_some())
            };
            let affected = self.state.slots.iter().filter(|(_, slot)| is_affected(slot));
            for id in affected.map(|(id, _)| id).collect::<Vec<_>>() {
                self.reconcile(id);
            }
        }
        if gains(Feature::Periods) {
            // Level 9 has left the mark on done time that a late result made owed. No repair could clear it.
            for id in self.state.stale_schedules().collect::<Vec<_>>() {
                let stored =
                    self.state.slots[&id].schedule.coverage().into_iter().flat_map(|it| &it.stretches);
                let undone: Vec<_> = stored.map(|it| it.window()).collect();
                self.state.clear_stale_windows(id, &undone);
            }
            // Deleted namesakes take places now, and reruns get their order.
            let waiting = self.state.slots.iter().filter(|(_, slot)| slot.is_active());
            for id in waiting.map(|(id, _)| id).collect::<Vec<_>>() {
                self.reconcile(id);
            }
        }
        Outcome::FeatureLevel(self.state.totals.feature_level)
    }

    /// Stores the decisions of feature level 7, which computed them whenever it needed them.
    fn keep_first_judgements(&mut self) {
        for id in self.state.slots.keys().collect::<Vec<_>>() {
            let (state, slot) = (&*self.state, &self.state.slots[&id]);
            let Some(guard) = state.guard_until_7(&slot.schedule) else { continue };
            let mut judgements = Vec::new();
            for run in slot.lanes().not_begun().map(|run| &state.runs[&run]) {
                if let Decision::Waits(waits) = guard.decide(run) {
                    judgements.extend(state.judgements(
                        run.id,
                        &waits,
                        state.released_at(run, run.expected_at()),
                    ));
                }
            }
            self.keep_judgements(id, judgements);
        }
    }
}

impl State {
    /// Notes the watermark of each schedule that has lost rows, because feature level 1 did not note which
    /// ones it dropped. A backfill would take for missing what ran. Once in the life of a cluster, and
    /// linear.
    fn note_what_was_pruned(&mut self) {
        for slot in self.slots.values_mut() {
            let ended = slot.schedule.counters.ended();
            let active = slot.lanes().active().count() as u64;
            if ended + active > slot.rows.into() {
                let watermark = slot.schedule.watermark;
                slot.schedule.change_rare(|rare| rare.pruned_until = Some(watermark));
                self.dirty.insert(BlockId::of_schedule(slot.schedule.id));
            }
        }
    }
}
