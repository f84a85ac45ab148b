//! Checks the plan of a repair, which has been with a client, against the state that it meets. Upholds REPAIR-2.

use crate::data::command::Rejection;
use crate::data::coverage::{PeriodKind, Window};
use crate::data::ids::{RunId, ScheduleId};
use crate::data::repair::{Mode, Plan, Request, Target, touches};
use crate::data::run::Run;
use crate::rules::State;

impl State {
    /// Refuses a plan that reaches outside its namespace, or whose definitions have changed. Gives its first schedule.
    pub(crate) fn check_plan(&self, namespace: &str, plan: &Plan) -> Result<ScheduleId, Rejection> {
        let own = |id: ScheduleId| self.schedule(id).filter(|it| it.key.namespace == namespace);
        let gone = || Rejection::PlanChanged { key: None };
        let mut first = None;
        for target in plan.targets.iter().filter(|target| target.has_work()) {
            let schedule = own(target.schedule).ok_or_else(gone)?;
            if schedule.generation != target.generation {
                return Err(Rejection::PlanChanged { key: Some(schedule.key.declared()) });
            }
            if plan.request.mode == Mode::Done && !self.is_before_11() {
                self.may_record(target, plan.request.range.unwrap_or(Window::ALL))?;
            }
            first = first.or(Some(schedule.id));
        }
        for run in plan.request.verdicts.keys().filter_map(|run| self.run(*run)) {
            first = first.or(Some(own(run.schedule).ok_or_else(gone)?.id));
        }
        first.ok_or_else(gone)
    }

    /// Refuses a plan that would no longer do what it has shown. Another person may have repaired or dismissed its work.
    pub(super) fn check_plan_is_exact(&self, plan: &Plan) -> Result<(), Rejection> {
        let request = &plan.request;
        let exact = || plan.targets.iter().filter(|target| target.is_exact && target.has_work());
        let mut runs = request.verdicts.keys().filter_map(|run| self.run(*run));
        let settled = runs.find(|run| !run.state.is_unknown()).map(|run| run.schedule);
        let changed = || exact().find(|target| !self.is_as_planned(target, request));
        // A plan also takes the runs that will be stale after its other work, or after that of an earlier repair.
        let has_cause = |target: &Target| {
            let marked = self.schedule(target.schedule).map_or(&[][..], |it| it.stale_windows());
            !target.windows.owed.is_empty()
                || !target.is_exact
                || target.windows.stale.iter().any(|it| touches(marked, *it))
        };
        let is_needless = request.verdicts.is_empty() && !plan.targets.iter().any(has_cause);
        let redone = || exact().find(|target| is_needless && !target.windows.stale.is_empty());
        match settled.or_else(|| Some(changed().or_else(redone)?.schedule)) {
            Some(id) => Err(Rejection::PlanOutdated { key: self.slots[&id].schedule.key.clone() }),
            None => Ok(()),
        }
    }

    fn is_as_planned(&self, target: &Target, request: &Request) -> bool {
        let schedule = &self.slots[&target.schedule].schedule;
        let (undone, unknown): (Vec<_>, Vec<_>) =
            self.unknown_runs(schedule.id).partition(|run| request.calls_undone(run.id));
        let periods = match request.takes_restored {
            true => self.periods_as_vouched(schedule, unknown.into_iter()),
            false => self.periods_beside(schedule, unknown.into_iter()),
        };
        let is_owed = |window: &Window| {
            let is_answered = request.takes_doubtful
                || request.mode == Mode::Done
                || undone.iter().any(|run| run.window().shares_work(*window));
            periods.parts(*window, PeriodKind::is_failed_or_missed) == [*window]
                && (is_answered || !schedule.has_open_doubt(*window))
        };
        let is_unanswered = |run: &Run| {
            !matches!(self.state_of_window(run), Some(PeriodKind::Open | PeriodKind::Done))
                && (self.last_try(run).id == run.id || !request.verdicts.is_empty())
        };
        let is_open = |id: &RunId| self.run(*id).is_some_and(|run| run.state.ending().is_none());
        let is_rerun = |window: &Window| self.active_runs(schedule.id).any(|it| it.window() == *window);
        target.windows.owed.iter().all(is_owed)
            && !target.windows.stale.iter().any(is_rerun)
            && target.triggers.iter().all(|id| self.run(*id).is_some_and(is_unanswered))
            && target.replaced.iter().all(is_open)
            && (!target.resumes || schedule.pause.as_ref().is_some_and(|pause| pause.is_automatic()))
    }
}
