//! The period that a [trigger](crate::rules::firing) is for, and its state. Upholds TRIGGER-1 and GATE-1.

use super::repeats::repeat;
use crate::data::coverage::{Consent, PeriodKind, Stretch, Window};
use crate::data::definition::Owes;
use crate::data::ids::{RunId, ScheduleId};
use crate::data::run::{Run, Verdict};
use crate::data::schedule::Schedule;
use crate::rules::{State, Step};

/// A period that is neither done nor dismissed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Outstanding {
    Waiting(RunId),
    Working,
    Owed(Window),
    PossiblyDone,
    /// The present pause has skipped it, and a restore has made it possibly done. No repair names it before the resume.
    PausedInDoubt,
}

impl Step<'_> {
    /// Adds the rerun of a period, with the current definition. The caller reconciles the schedule.
    pub(crate) fn add_rerun(&mut self, id: ScheduleId, window: Window, asked: &Verdict) -> RunId {
        let (run, schedule) = (self.state.next_run_id(), &self.state.slots[&id].schedule);
        let mut row = repeat(schedule, self.state.left_owed_by(id, window.end), window, asked, true);
        // The run that failed may have had a parameter that is gone.
        row.rare.change(|rare| rare.params = Default::default());
        self.add_row(Run { id: run, generation: schedule.generation, ..row });
        self.state.give_keys(run);
        self.state.enter_lane(run);
        run
    }
}

impl State {
    /// The oldest period that is neither done nor dismissed under `Owes::Each`. Otherwise the newest period, if it is such a one.
    pub(crate) fn outstanding(&self, id: ScheduleId) -> Option<Outstanding> {
        let schedule = &self.slots[&id].schedule;
        if schedule.is_group() || self.runs_by_hand(schedule) {
            return None;
        }
        let periods = self.periods_without_open_runs(schedule);
        let left = periods.spans(Window::ALL).filter_map(|span| left_to_do(schedule, span));
        // The period of an open run may not be booked yet. A backfill of history is other work.
        let open = self.active_runs(id).filter(|run| run.does_period() && !self.fills_history(run));
        let open = open.map(|run| run.nominal_at);
        let at = match schedule.definition.liveness.owes {
            Owes::Each => left.map(|span| span.first).chain(open).min()?,
            // The periods since its removal are no work of an item (EACH-7).
            Owes::Unstated | Owes::Latest if schedule.is_removed() => {
                let is_listed =
                    |span: &Stretch| schedule.undecided().iter().any(|it| it.window().has(span.end));
                let left = left.filter(|span| !periods.is_overtaken(span) || is_listed(span));
                left.map(|span| span.end).chain(open).max()?
            }
            Owes::Unstated | Owes::Latest => {
                left.map(|span| span.end).chain(open).find(|at| *at == periods.handed_until())?
            }
        };
        if let Some(run) = self.active_runs(id).find(|run| run.window().has(at)) {
            return Some(if self.is_running(run.id) {
                Outstanding::Working
            } else {
                Outstanding::Waiting(run.id)
            });
        }
        if schedule.pause.is_some() && periods.state_at(at) == Some(PeriodKind::PossiblyDone) {
            return Some(Outstanding::PausedInDoubt);
        }
        let is_admitted =
            |window: &Window| self.admitted(schedule, &periods, *window, Consent::Named) == [*window];
        let owed = periods.period_at(at).map(|(window, _)| window).filter(is_admitted);
        Some(owed.map_or(Outstanding::PossiblyDone, Outstanding::Owed))
    }
}

/// The periods of a span whose work is not given up. Those of a pause become owed or undecided when it ends.
fn left_to_do(schedule: &Schedule, span: Stretch) -> Option<Stretch> {
    if span.kind.is_owed() || span.kind == PeriodKind::Unknown {
        return Some(span);
    }
    // A restore has made the undecided periods of a pause possibly done.
    let may_be_paused = matches!(span.kind, PeriodKind::Paused | PeriodKind::PossiblyDone);
    if !may_be_paused || schedule.definition.liveness.owes == Owes::Latest {
        return None;
    }
    let in_pause = schedule.pause.as_ref().and_then(|pause| pause.skipped_in(span));
    in_pause.or_else(|| schedule.undecided().iter().rev().find_map(|listed| span.ending_in(listed.window())))
}
