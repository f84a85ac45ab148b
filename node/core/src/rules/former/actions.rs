//! The actions that a former feature level refuses, or carries out by a rule of its own.

use crate::data::backfill::BackfillVerb;
use crate::data::command::{Action, Outcome, Rejection};
use crate::data::feature::Feature;
use crate::data::run::Verdict;
use crate::rules::Step;

impl Step<'_> {
    /// Carries out an action below feature level 9.
    pub(crate) fn act_until_8(&mut self, action: Action) -> Result<Outcome, Rejection> {
        if !self.state.has(Feature::Chores) {
            return self.act_until_7(action);
        }
        self.act_without_level_9(action)
    }

    fn act_until_7(&mut self, action: Action) -> Result<Outcome, Rejection> {
        // A command does all the work that it causes, also the one that raises the level.
        self.budget = usize::MAX;
        if !self.state.has(Feature::Coverage) {
            return self.act_until_6(action);
        }
        match action {
            Action::Fire(groups) => Ok(self.fire_until_7(groups)),
            Action::AdvanceBackfill { backfill, previous, instants, last }
                if self.state.is_advancing(backfill) =>
            {
                Ok(self.advance_by_coverage(backfill, previous, &instants, last, &[]))
            }
            Action::MakeUp { key, nominal_at, actor, reason } => {
                let asked = Verdict { actor, reason, at: self.now };
                let mut repeats = self.state.make_up_of(&key, nominal_at, &asked)?;
                repeats.last.rare.change(|rare| rare.repeats.iter_mut().for_each(|it| it.is_guarded = false));
                Ok(self.add_repeats(repeats))
            }
            Action::Prune(prune) => Ok(self.prune_until_7(prune)),
            other => self.act_without_level_8(other),
        }
    }

    fn act_until_6(&mut self, action: Action) -> Result<Outcome, Rejection> {
        match action {
            Action::CreateSchedule { definition, .. } if definition.each.is_some() => {
                Err(Rejection::Malformed { why: "schedules have no items below feature level 7" })
            }
            Action::CreateSchedule { definition, .. } | Action::UpdateSchedule { definition, .. }
                if definition.chain.is_some() =>
            {
                Err(Rejection::Malformed { why: "schedules have no chains below feature level 7" })
            }
            Action::Fire(groups) => Ok(self.fire_until_6(groups)),
            Action::Begin(groups) => Ok(self.begin_until_6(groups)),
            Action::Complete(completions) => Ok(self.complete_until_6(completions)),
            Action::ResolveRun { run, resolution, actor, reason } => {
                self.resolve_until_6(run, resolution, Verdict { actor, reason, at: self.now })
            }
            Action::CreateBackfill { key, request } => {
                let schedule = self.may_backfill(&key, &request)?;
                Ok(self.add_backfill_until_6(schedule, request))
            }
            Action::AdvanceBackfill { backfill, previous, instants, last }
                if self.state.is_advancing(backfill) =>
            {
                Ok(self.advance_by_rows(backfill, previous, &instants, last))
            }
            Action::PutObject { declared, expected } => self.put_object_until_6(declared, expected),
            Action::Prune(prune) => Ok(self.state.prune_until_6(prune)),
            Action::MakeUp { .. } | Action::Dismiss { .. } => {
                Err(Rejection::Malformed { why: "schedules have no coverage below feature level 7" })
            }
            other => self.act_without_level_8(other),
        }
    }

    /// Carries out an action whose rule is equal at all levels up to 7. Most of those rules are still in force.
    fn act_without_level_8(&mut self, action: Action) -> Result<Outcome, Rejection> {
        match action {
            Action::Downstream(action) => {
                let downstream = self.state.downstream_of(&action)?;
                self.act_with_downstream(*action, downstream, self.now)
            }
            Action::Repair { .. } => Err(Rejection::Malformed { why: "repairs need feature level 8" }),
            Action::DoChores { .. } => {
                Err(Rejection::Malformed { why: "chores need feature level 8 and a batch" })
            }
            Action::Declare(_) => {
                Err(Rejection::Malformed { why: "schedules have no owners below feature level 8" })
            }
            other => self.act_without_level_9(other),
        }
    }

    /// Carries out an action by the rule that it has at level 8.
    fn act_without_level_9(&mut self, action: Action) -> Result<Outcome, Rejection> {
        match action {
            // No result corrects a verdict.
            Action::Complete(mut completions) => {
                Ok(Outcome::Completed(completions.iter_mut().map(|it| self.complete_one(it)).collect()))
            }
            Action::ResumeSchedule { key, expected, reason, missed, actor, .. } => {
                let id = self.state.find_at(&key, expected)?;
                self.resume_until_8(id, reason.as_deref(), missed, actor)?;
                Ok(self.state.schedule_outcome(id))
            }
            // The parts of a repair do not know their number.
            Action::Repair { namespace, plan, actor, reason } => {
                let first = self.state.check_plan(&namespace, &plan)?;
                let repaired = self.start_parts(*plan, &Verdict { actor, reason, at: self.now })?;
                self.hold_handlers(repaired);
                Ok(Outcome::Repaired { first, at: self.now })
            }
            Action::ControlBackfill { verb: BackfillVerb::StopRepair, .. } => {
                Err(Rejection::Malformed { why: "the stop of a whole repair needs feature level 9" })
            }
            Action::RegisterArchive { .. } => {
                Err(Rejection::Malformed { why: "there are no archives below feature level 9" })
            }
            other => self.apply_rule(other),
        }
    }
}
