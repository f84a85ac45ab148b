//! Reminders: one-offs that delete themselves.
//!
//! - REMIND-1: a reminder that is moved sends only its new message. Its run of the former instant ends once it waits.

use crate::data::definition::{CompletionAction, Definition};
use crate::data::feature::Feature;
use crate::data::ids::ScheduleId;
use crate::data::run::{Cancellation, Reason, Run, RunState, Series, Verdict};
use crate::data::schedule::BELFRY;
use crate::rules::Step;

impl Step<'_> {
    /// Upholds REMIND-1. An attempt that is under way goes on, and gets no retry.
    pub(crate) fn cancel_moved(&mut self, id: ScheduleId) {
        if !self.state.has(Feature::MovedReminders) {
            return;
        }
        let schedule = &self.state.slots[&id].schedule;
        if schedule.rare().retired.is_empty() || !is_reminder(&schedule.definition) {
            return;
        }
        let has_successor = |run: &Run| {
            let is_newer =
                |other: &Run| other.series() == Series::Timing && other.generation > run.generation;
            schedule.next_fire_at.is_some() || self.state.rows(id).any(is_newer)
        };
        let is_moved = |run: &&Run| {
            let former = schedule.definition_of(run.generation);
            matches!(run.state, RunState::Due { .. })
                && run.series() == Series::Timing
                && is_reminder(former)
                && former.timing != schedule.definition.timing
                && has_successor(run)
        };
        for run in self.state.active_runs(id).filter(is_moved).map(|run| run.id).collect::<Vec<_>>() {
            let reason = arcstr::literal!("the reminder was moved");
            let verdict = Verdict { actor: BELFRY.into(), reason, at: self.now };
            self.cancel(run, Cancellation { cause: Reason::CancelRequested, verdict });
        }
    }
}

fn is_reminder(definition: &Definition) -> bool {
    definition.timing.is_one_off && definition.completion == CompletionAction::Delete
}
