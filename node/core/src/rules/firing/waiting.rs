//! Rows that wait to begin: this asks the [policies](super::overlap) about them, and carries the answer out.

use crate::data::command::FireTally;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Cancellation, Reason, Run, RunEvent, RunState, Trigger, Verdict};
use crate::data::schedule::{BELFRY, Schedule};
use crate::rules::firing::overlap::Room;
use crate::rules::firing::overlap::{Fates, Occasion, Row, RowKind, decide};
use crate::rules::{State, Step};

impl Step<'_> {
    /// Puts the row of an instant into its lane, and lets older rows make way.
    pub(super) fn queue(&mut self, id: RunId, fates: Fates, tally: &mut FireTally) {
        self.state.enter_lane(id);
        self.state.watch_deadline(id);
        tally.merged += u32::from(fates.merges.is_some());
        tally.skipped += u32::try_from(fates.skips.len()).unwrap_or(u32::MAX);
        self.carry_out_fates(fates);
        self.replace_namesakes(id);
    }

    /// Merges a row that was handed back into a newer one, if the policies say so.
    pub(crate) fn make_way(&mut self, id: RunId) {
        self.carry_out_fates(self.state.fates(self.state.runs[&id].schedule, Occasion::HandedBack(id)));
    }

    /// Skips the instants that came while a run was open, if the policies say so.
    pub(crate) fn skip_overlapped(&mut self, id: RunId, open: (UnixMillis, UnixMillis)) {
        self.carry_out_fates(self.state.fates(self.state.runs[&id].schedule, Occasion::WasOpen(id, open)));
    }

    /// Ends the rows that make way. The caller reconciles the schedule.
    fn carry_out_fates(&mut self, fates: Fates) {
        for id in fates.cancels {
            self.cancel_for_newer(id);
        }
        if let Some((older, newer)) = fates.merges
            && !self.state.has_ended(older)
            && !self.state.has_ended(newer)
        {
            self.merge(older, newer);
        }
        for (id, reason) in fates.skips {
            self.end_waiting(id, &RunEvent::Skip(reason));
        }
    }

    /// Ends a row that waits. The caller reconciles the schedule.
    ///
    /// The end of a trigger can cancel other rows (SIGN-2). A caller that goes through a list may therefore meet ended ones.
    pub(crate) fn end_waiting(&mut self, id: RunId, event: &RunEvent) {
        if self.state.has_ended(id) {
            return;
        }
        if matches!(event, RunEvent::Expire | RunEvent::Skip(Reason::Misfire | Reason::BufferFull)) {
            self.state.keep_place(id, self.now);
        }
        self.state.unwatch_deadline(id);
        self.state.leave_lane(id);
        self.transition(id, event).expect("a waiting row is DUE");
        self.count_ending(id);
    }

    pub(crate) fn cancel_for_newer(&mut self, id: RunId) {
        let reason = "a newer instant took its place (CANCEL_RUNNING)".into();
        let verdict = Verdict { actor: BELFRY.into(), reason, at: self.now };
        self.cancel(id, Cancellation { cause: Reason::Replaced, verdict });
    }
}

impl State {
    pub(crate) fn has_ended(&self, id: RunId) -> bool {
        self.runs[&id].state.ending().is_some()
    }

    /// The decision of the policies about the rows of a schedule.
    #[inline]
    pub(crate) fn fates(&self, id: ScheduleId, occasion: Occasion) -> Fates {
        let slot = &self.slots[&id];
        let room = match self.may_merge(&slot.schedule) {
            true => Room::Shared,
            false if self.has_long_queues(&slot.schedule.key.namespace) => Room::Scarce,
            false => Room::Own,
        };
        decide(&slot.schedule, room, &slot.lanes(), |id| self.row_facts(&self.runs[&id]), occasion)
    }

    fn row_facts(&self, run: &Run) -> Row {
        let kind = match run.trigger {
            Trigger::Timer | Trigger::CatchUp if run.is_hastened() && run.attempt.0 == 0 => RowKind::Asked,
            Trigger::Timer => RowKind::OnTime,
            Trigger::CatchUp => RowKind::Late,
            Trigger::Backfill(_) if self.is_repair(run) => RowKind::Repair,
            Trigger::Backfill(_) if !self.fills_history(run) => RowKind::Resumed,
            Trigger::Backfill(_) => RowKind::Backfill,
            Trigger::Manual | Trigger::Resume | Trigger::Repeat if run.rare.beside => RowKind::Beside,
            Trigger::Manual | Trigger::Resume | Trigger::Repeat if self.waits_elsewhere(run) => {
                RowKind::Stranded
            }
            Trigger::Manual | Trigger::Resume | Trigger::Repeat => RowKind::Asked,
        };
        let is_running = matches!(run.state, RunState::Running(_));
        Row {
            kind,
            window: run.window(),
            scheduled_at: run.scheduled_at,
            created_at: run.created_at,
            is_running,
            ignores_freeze: run.rare.ignores_freeze,
            hastened_at: run.rare.hastened_at,
        }
    }

    /// Reports whether one run of a schedule's timing may stand for several instants.
    #[inline]
    pub fn may_merge(&self, schedule: &Schedule) -> bool {
        schedule.definition.merges_periods() || !self.has(Feature::OwnRuns)
    }
}
