//! The actions that a former feature level refuses, or carries out by a rule of its own.

use crate::data::command::{Action, Outcome, Rejection};
use crate::data::feature::Feature;
use crate::data::run::Verdict;
use crate::rules::Step;

impl Step<'_> {
    /// Carries out an action below feature level 8.
    pub(crate) fn act_until_7(&mut self, action: Action) -> Result<Outcome, Rejection> {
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
                Ok(self.advance_by_coverage(backfill, previous, &instants, last))
            }
            Action::Prune(prune) => Ok(self.prune_until_7(prune)),
            other => self.act_without_level_8(other),
        }
    }

    fn act_until_6(&mut self, action: Action) -> Result<Outcome, Rejection> {
        match action {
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
                Err(Rejection::Malformed { why: "schedules have no account below feature level 7" })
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
            other => self.apply_rule(other),
        }
    }
}
