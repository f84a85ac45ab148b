//! Slips: periods that an edit leaves out or doubles, under `Owes::Each`.
//!
//! - SLIP-1: an instant that an edit has left out gets a SKIPPED row, and its period is owed. An hourly timing is replaced by mistake
//!   at 09:30, and returns at 12:30. The hours up to 12:00 are owed, and the run of 13:00 covers only its own. No edit starts a run.
//! - SLIP-2: an instant that an edit has moved into a period with a run is marked as done twice when it comes. If that period is
//!   still owed, it is in doubt instead: the payout of 20:00 moves to 09:00 at noon, and back. Monday needs one run, and not two.

use crate::data::command::Slip;
use crate::data::coverage::{PeriodKind, Window, WorkSign};
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::rules::Step;

impl Step<'_> {
    /// Draws the consequences of a slip for a schedule that was just edited, and for its items.
    pub(crate) fn note_slip(&mut self, id: ScheduleId, slip: Slip) {
        let all = self.state.with_items(&self.state.slots[&id].schedule).filter(|it| !it.is_removed());
        for (id, is_group) in all.map(|it| (it.id, it.is_group())).collect::<Vec<_>>() {
            match slip {
                Slip::LeavesOut(since) if is_group => self.owe_instants_after(id, since),
                Slip::LeavesOut(since) => {
                    self.doubt_done_time_after(id, since);
                    self.owe_instants_after(id, since);
                }
                Slip::Doubles if is_group => {}
                Slip::Doubles => {
                    self.state.touch(BlockId::of_schedule(id));
                    let schedule = &mut self.state.slot_mut(id).schedule;
                    // A new item has had no run.
                    let has_run = schedule.handed_until > schedule.created_at;
                    schedule.change_rare(|rare| rare.doubles_next = has_run);
                    self.doubt_last_period(id);
                }
            }
        }
    }

    fn doubt_last_period(&mut self, id: ScheduleId) {
        let schedule = &self.state.slots[&id].schedule;
        let last = self.state.stored_periods(id).period_at(schedule.handed_until);
        if let (Some((period, kind)), Some(next)) = (last, schedule.next_fire_at)
            && kind.is_failed_or_missed()
        {
            self.state.note_sign(id, &[period], WorkSign::Moved(next));
        }
    }

    /// Marks the time that the runs of a slower timing have done as possibly done and owed.
    fn doubt_done_time_after(&mut self, id: ScheduleId, since: UnixMillis) {
        let later = Window::new(since, Window::ALL.end);
        for window in self.state.periods_alone(id).parts(later, |kind| kind == PeriodKind::Done) {
            self.book(id, window, PeriodKind::PossiblyDoneAndOwed);
        }
    }

    /// Has the leader make rows for the instants that have passed since a time, as far as no window has them (SLIP-1).
    fn owe_instants_after(&mut self, id: ScheduleId, since: UnixMillis) {
        let schedule = &self.state.slots[&id].schedule;
        let (from, until) = (since.max(schedule.handed_until), schedule.watermark);
        let definition = &schedule.definition;
        let has_instants = definition.timing_upstream().is_none()
            && definition.timing.fixed_delay.is_none()
            && !schedule.is_exhausted()
            && !schedule.is_retired()
            && !schedule.is_deleted();
        if from >= until || !has_instants {
            return;
        }
        let schedule = &mut self.state.slot_mut(id).schedule;
        schedule.watermark = from;
        schedule.change_rare(|rare| rare.left_out_until = Some(until));
        self.restart_timing(id, None, Schedule::UNTIMED);
    }

    /// Upholds SLIP-2 for an instant that has just got its row, and forgets a slip that is over.
    pub(super) fn follow_slip(&mut self, id: ScheduleId, nominal_at: UnixMillis) {
        let schedule = &self.state.slots[&id].schedule;
        let rare = schedule.rare();
        if rare.doubles_next {
            let periods = self.state.periods_alone(id);
            let own = periods.period_at(nominal_at).filter(|(_, kind)| *kind == PeriodKind::Open);
            let before = own.and_then(|(period, _)| periods.state_at(period.start));
            if matches!(before, Some(PeriodKind::Done | PeriodKind::Open | PeriodKind::Unknown)) {
                self.state.note_doubled(id, nominal_at);
            }
            self.forget_slip(id);
        } else if rare
            .left_out_until
            .is_some_and(|until| schedule.next_fire_at.is_none_or(|next| next > until))
        {
            self.forget_slip(id);
        }
    }

    /// Forgets the slip of a former edit. The caller marks the block.
    pub(super) fn forget_slip(&mut self, id: ScheduleId) {
        let schedule = &mut self.state.slot_mut(id).schedule;
        if schedule.has_rare() {
            schedule.change_rare(|rare| (rare.left_out_until, rare.doubles_next) = (None, false));
        }
    }
}
