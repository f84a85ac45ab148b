//! Decisions of people about runs: to cancel one, and to say what became of an UNKNOWN one.

use crate::data::command::{Effect, Outcome, Rejection};
use crate::data::ids::RunId;
use crate::data::run::{Cancellation, Reason, Resolution, RunEvent, RunState, Verdict};
use crate::rules::Step;
use crate::rules::attempts::completions::unknown_since;

impl Step<'_> {
    /// Ends a run that waits, or asks the executor of a running one to end it. A run that is over stays as it
    /// is.
    pub(crate) fn cancel_run(&mut self, id: RunId, verdict: Verdict) -> Result<Outcome, Rejection> {
        let run = self.state.runs.get(&id).ok_or(Rejection::RunNotFound { run: id })?;
        let schedule = run.schedule;
        self.cancel(id, Cancellation { cause: Reason::CancelRequested, verdict });
        self.reconcile(schedule);
        Ok(Outcome::Run(Box::new(self.state.runs[&id].clone())))
    }

    /// Cancels a run. The caller reconciles the schedule.
    pub(crate) fn cancel(&mut self, id: RunId, cancellation: Cancellation) {
        let run = &self.state.runs[&id];
        let cause = cancellation.cause;
        match &run.state {
            RunState::Ended { .. } => {}
            RunState::Due { .. } => {
                self.state
                    .annotate(id, |run| run.rare.change(|rare| rare.cancel = Some(Box::new(cancellation))));
                self.end_waiting(id, &RunEvent::Cancel(cause));
            }
            // A second request tells the executor again. The first verdict stays.
            RunState::Running(_) => {
                self.state.annotate(id, |run| {
                    run.rare.change(|rare| _ = rare.cancel.get_or_insert_with(|| Box::new(cancellation)))
                });
                self.state.attempts.cancelling.insert(id);
                self.touch_run(id);
                self.effects.push(Effect::Cancel(id));
            }
        }
    }

    /// Settles an UNKNOWN run by the word of an operator.
    pub(crate) fn resolve_run(
        &mut self,
        id: RunId,
        resolution: Resolution,
        verdict: Verdict,
    ) -> Result<Outcome, Rejection> {
        let run = self.state.runs.get(&id).ok_or(Rejection::RunNotFound { run: id })?;
        let schedule = run.schedule;
        let Some(since) = unknown_since(&run.state) else {
            return Err(Rejection::NotUnknown { state: run.state.name() });
        };
        self.state.annotate(id, |run| run.rare.change(|rare| rare.resolution = Some(Box::new(verdict))));
        self.take_up_run(id, Some(resolution));
        // The run ended when its lease was lost, not when the operator decided.

        self.transition_at(id, &RunEvent::Resolve(resolution), since).expect("the row is UNKNOWN");
        self.state.answer_own_doubts(id);
        self.recount_unknown(id, since);
        self.reconcile(schedule);
        Ok(Outcome::Run(Box::new(self.state.runs[&id].clone())))
    }
}
