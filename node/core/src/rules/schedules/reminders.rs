//! Reminders: one-offs that delete themselves.
//!
//! - REMIND-1: a reminder that is moved sends only its new message. Its run of the former instant ends once it waits.
//! - REMIND-2: a plain deleted reminder lets go of its definition with its last row. The rest stays as long as its answers: that still keeps
//!   its instant from running again, and tells a repeated request from one with another input.

use crate::data::definition::{CompletionAction, Definition};
use crate::data::feature::Feature;
use crate::data::ids::ScheduleId;
use crate::data::run::{Cancellation, Reason, Run, RunState, Series, Verdict};
use crate::data::schedule::{BELFRY, Schedule};
use crate::data::stored::BlockId;
use crate::data::tables::Slot;
use crate::rules::state::Sign;
use crate::rules::{State, Step};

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

impl State {
    /// Upholds REMIND-2, after a row was dropped.
    pub(crate) fn forget_definition(&mut self, id: ScheduleId) {
        let is_spent =
            |slot: &Slot| slot.rows == 0 && slot.schedule.is_deleted() && needs_no_definition(&slot.schedule);
        if self.reminders_keep_definitions() || !self.slots.get(&id).is_some_and(is_spent) {
            return;
        }
        self.weigh(Sign::Minus, id);
        let schedule = &mut self.slot_mut(id).schedule;
        let former = std::mem::replace(&mut schedule.definition, Definition::none());
        schedule.deletion.as_mut().expect("it is deleted").target = Some(former.target.digest());
        self.weigh(Sign::Plus, id);
        self.touch(BlockId::of_schedule(id));
    }
}

/// Reports whether all questions about a deleted schedule without rows have the same answers without its definition.
fn needs_no_definition(schedule: &Schedule) -> bool {
    let definition = &schedule.definition;
    // Other records read the definitions of items, of chains, and of schedules with rare data.
    let stands_alone = definition.each.is_none() && definition.chain.is_none() && !schedule.has_rare();
    // A report selects by labels, and `why` reads a time by the zone.
    let is_plain = definition.labels.is_empty() && definition.timing.time_zone == "UTC";
    is_reminder(definition) && stands_alone && is_plain
}

fn is_reminder(definition: &Definition) -> bool {
    definition.timing.is_one_off && definition.completion == CompletionAction::Delete
}
