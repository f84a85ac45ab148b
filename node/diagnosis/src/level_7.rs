//! Rewrites (*lowers*) steps for a client of feature level 7. It has no `belfry repair`, but can settle, repeat and backfill.

use belfry_core::coverage::Window;
use belfry_core::{Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::step::Action;

use crate::owed::OwedWork;
use crate::{names, steps, wire};

/// The most items of one schedule that get a step.
const ITEMS_MAX: usize = 5;

/// The treatment of a step that needs feature level 8.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Newer {
    /// The steps of level 7 take its place.
    Replaced,
    /// It stays, and the steps of level 7 follow it, because the client may have either level.
    Kept,
}

/// Gives an answer the steps of level 7.
#[derive(Clone, Copy)]
pub struct Lowering<'a> {
    /// The state that the answer was made from.
    pub state: &'a State,
    /// The treatment of the steps that need level 8.
    pub newer: Newer,
}

impl Lowering<'_> {
    /// Lowers the steps of concerns, and the text in `remedy` that repeats them.
    pub fn concerns(self, concerns: &mut [pb::Concern]) {
        for concern in concerns {
            let steps = std::mem::take(&mut concern.steps);
            for step in steps.iter().filter(|step| is_newer(step) && self.newer == Newer::Replaced) {
                let former = self.former_steps(step, None);
                concern.remedy =
                    concern.remedy.replace(&crate::words::step(step), &crate::words::steps(&former));
            }
            concern.steps = self.steps(steps, None);
        }
    }

    /// Lowers the steps of a report, which are about the instant of their row.
    pub fn report(self, report: &mut pb::ScheduleReport) {
        for row in &mut report.discrepancies {
            let about = wire::instant(row.nominal_time).map(|at| (report.schedule.as_str(), at));
            row.steps = self.steps(std::mem::take(&mut row.steps), about);
        }
    }

    /// Lowers the steps of an explanation.
    pub fn explanation(self, answer: &mut pb::RunExplanation) {
        self.concerns(&mut answer.concerns);
        let about = wire::instant(answer.time).map(|at| (answer.schedule.as_str(), at));
        answer.steps = self.steps(std::mem::take(&mut answer.steps), about);
    }

    fn steps(self, given: Vec<pb::Step>, about: Option<(&str, UnixMillis)>) -> Vec<pb::Step> {
        let mut all = Vec::new();
        for step in given {
            let former = if is_newer(&step) { self.former_steps(&step, about) } else { Vec::new() };
            let is_kept = self.newer == Newer::Kept;
            if is_kept || !is_newer(&step) {
                all.push(step);
            }
            for mut step in former.into_iter().filter(|step| !is_kept || step.action() != Action::Unspecified)
            {
                if is_kept {
                    step.text += " (an older client gives this instead of the repair)";
                }
                if !all.contains(&step) {
                    all.push(step);
                }
            }
        }
        all
    }

    /// The steps of level 7 that do the work of a repair. `about` is the schedule and the instant that the answer is about.
    fn former_steps(self, step: &pb::Step, about: Option<(&str, UnixMillis)>) -> Vec<pb::Step> {
        let is_repair = step.action() == Action::Repair;
        let key = if is_repair { names::parse_schedule(&step.subject, usize::MAX).ok() } else { None };
        let at = about
            .filter(|(schedule, _)| *schedule == step.subject)
            .map(|(_, at)| at)
            .or(wire::instant(step.time));
        let named = key.and_then(|key| self.state.schedule_named(&key));
        let schedules = named.into_iter().flat_map(|it| self.state.items_under(it).chain([it]));
        let former: Vec<_> = schedules.filter_map(|it| self.remedy(it, at)).take(ITEMS_MAX).collect();
        if former.is_empty() {
            return vec![steps::advice(
                format!("{}, with an up-to-date CLI", step.text),
                step.command.as_str(),
            )];
        }
        former
    }

    /// The step for the work at `at`, or else for the work that needs attention.
    fn remedy(self, schedule: &Schedule, at: Option<UnixMillis>) -> Option<pb::Step> {
        let state = self.state;
        let is_about = |window: Window| at.is_none_or(|at| window.has(at) || window.end == at);
        if let Some(run) = state.unknown_runs(schedule.id).rfind(|run| is_about(run.window())) {
            let executor = run.state.lease().map_or("", |lease| &lease.executor_name);
            return Some(steps::settle(&names::run_name(&schedule.key, run), executor));
        }
        let urgent = || OwedWork::needing_attention(state, schedule, &state.periods(schedule.id));
        let owed = at.and_then(|at| OwedWork::at(state, schedule, at)).or_else(urgent)?;
        Some(steps::remedy(&OwedWork { has_repair: false, is_restored: false, repair: None, ..owed }))
    }
}

fn is_newer(step: &pb::Step) -> bool {
    matches!(step.action(), Action::Repair | Action::RepairStale | Action::RecordDone)
        || step.command.starts_with("belfry repair ")
}
