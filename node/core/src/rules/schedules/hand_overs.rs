//! Hand-overs: the time in which another scheduler has done the work of a paused schedule.
//!
//! - THEIRS-1: the periods that another scheduler has had are possibly done, so they run again only if a person says so.
//! - TRIED-1: a trigger during the pause of an import is a trial. Its failure leaves nothing to repair, also after the resume.

use crate::data::coverage::{PeriodKind, Window};
use crate::data::feature::Feature;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::run::Run;
use crate::data::schedule::Pause;
use crate::data::stored::BlockId;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Marks paused and missed periods as possibly done if their nominal times lie in a window (THEIRS-1).
    pub(super) fn leave_to_other_scheduler(&mut self, id: ScheduleId, window: Window) {
        if window.is_empty() {
            return;
        }
        // A removed item has owed its paused periods since before this resume.
        let is_former = self.state.is_before_11();
        let in_doubt = |kind: PeriodKind| {
            Some(kind.left_to_others()).filter(|it| *it != kind && !(is_former && kind == PeriodKind::Missed))
        };
        let periods = self.state.periods_alone(id);
        let skipped = periods.ending_in(window).filter(|span| in_doubt(span.kind).is_some());
        let windows: Vec<_> = skipped.map(|span| span.window()).collect();
        self.rebook(id, &windows, in_doubt);
    }

    /// Notes the end of the trials, if a resume has lifted the hold of an import from the `former` pause.
    pub(super) fn end_trials(&mut self, id: ScheduleId, former: &Pause) {
        let schedule = &self.state.slots[&id].schedule;
        if !former.is_of_import() || schedule.pause.as_deref().is_some_and(Pause::is_of_import) {
            return;
        }
        let has_runs = schedule.counters.ended() > 0 || self.state.slots[&id].is_active();
        if has_runs {
            self.schedule_mut(id);
            self.excuse_triggers_until(id, self.now);
            self.state.clear_failures(id);
        }
    }

    /// Makes the triggers up to a nominal time trials, whose failures leave nothing to repair.
    pub(crate) fn excuse_triggers_until(&mut self, id: ScheduleId, until: UnixMillis) {
        self.state.touch(BlockId::of_schedule(id));
        self.state.slot_mut(id).schedule.change_rare(|rare| rare.trials_until = Some(until));
    }
}

impl State {
    /// Reports whether a trigger, or the repeat of one, is a trial (TRIED-1, SIGN-2).
    pub(crate) fn is_trial(&self, trigger: &Run) -> bool {
        if !self.has(Feature::HandOvers) {
            return false;
        }
        let schedule = &self.slots[&trigger.schedule].schedule;
        schedule.pause.as_deref().is_some_and(Pause::is_of_import)
            || schedule.rare().trials_until.is_some_and(|until| trigger.nominal_at <= until)
    }
}
