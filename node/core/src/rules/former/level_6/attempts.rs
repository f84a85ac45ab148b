//! Attempts without coverage: a begin fixes its window, and a success moves the mark of `since-success`.

use crate::data::command::{BeginGroup, BeginResult, Completion, CompletionResult, Outcome, Rejection};
use crate::data::feature::Feature;
use crate::data::ids::{RunId, UnixMillis};
use crate::data::run::{Ending, Resolution, RunEvent, RunState, Verdict};
use crate::rules::Step;
use crate::rules::attempts::{Recorded, unknown_since};

impl Step<'_> {
    pub(crate) fn begin_until_6(&mut self, groups: Vec<BeginGroup>) -> Outcome {
        self.begin_each(groups, |step, executor, begin| {
            let granted = match step.grant_lease(executor, begin) {
                Ok(granted) => granted,
                Err(BeginResult::Lost { .. }) => return BeginResult::Refused,
                Err(answer) => return answer,
            };
            step.state.note_window(begin.run);
            if granted.is_first && step.state.has(Feature::RunCounts) {
                step.count_begun(granted.schedule);
            }
            if let Some(former_begun_at) = granted.former_begun_at {
                step.skip_overlapped_until_6(begin.run, (former_begun_at, step.now));
            }
            step.reconcile(granted.schedule);
            granted.result
        })
    }

    pub(crate) fn complete_until_6(&mut self, mut completions: Vec<Completion>) -> Outcome {
        Outcome::Completed(completions.iter_mut().map(|it| self.complete_one_until_6(it)).collect())
    }

    fn complete_one_until_6(&mut self, completion: &mut Completion) -> CompletionResult {
        let id = completion.run;
        let Recorded { schedule, begun_at, ended_at, unknown_since } =
            match self.record_completion(completion) {
                Ok(recorded) => recorded,
                Err(answer) => return answer,
            };
        match &self.state.runs[&id].state {
            RunState::Due { retry: None, .. } => {
                self.wait_again(id);
                self.make_way_until_6(id);
            }
            // A run keeps its place between two attempts.
            RunState::Due { retry: Some(_), .. } | RunState::Running(_) => {}
            RunState::Ended { .. } => {
                self.state.leave_lane(id);
                match unknown_since {
                    Some(since) => self.recount_until_6(id, since),
                    None => self.count_ending(id),
                }
                self.skip_overlapped_until_6(id, (begun_at, ended_at));
            }
        }
        self.reconcile_after(schedule, ended_at);
        CompletionResult::Accepted { ended: self.state.runs[&id].state.ending() }
    }

    fn skip_overlapped_until_6(&mut self, id: RunId, open: (UnixMillis, UnixMillis)) {
        if self.state.has(Feature::EndTimes) {
            self.skip_overlapped(id, open);
        }
    }

    /// Settles an UNKNOWN run by the word of an operator.
    pub(crate) fn resolve_until_6(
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

        let ended_at = if self.state.has(Feature::EndTimes) { since } else { self.now };
        self.transition_at(id, &RunEvent::Resolve(resolution), ended_at).expect("the row is UNKNOWN");
        self.recount_until_6(id, since);
        self.reconcile(schedule);
        Ok(Outcome::Run(Box::new(self.state.runs[&id].clone())))
    }

    pub(crate) fn count_ending_until_6(&mut self, id: RunId) {
        if !self.state.has(Feature::EndTimes) {
            return self.count_ending_by_report(id);
        }
        let Some((ending, may_pause)) = self.add_to_counters(id) else { return };
        if ending == Ending::Succeeded {
            self.state.note_success(id);
        } else if may_pause {
            self.pause_until_6(id, ending);
        }
    }

    fn recount_until_6(&mut self, id: RunId, since: UnixMillis) {
        self.uncount_unknown(id);
        if !self.state.has(Feature::EndTimes) {
            return self.recount_by_report(id, since);
        }
        if self.correct_counters(id, since) == Some(Ending::Succeeded) {
            self.state.note_success(id);
        }
    }

    /// A schedule that is paused already gets no second hold.
    pub(crate) fn pause_until_6(&mut self, id: RunId, ending: Ending) {
        if self.state.slots[&self.state.runs[&id].schedule].schedule.pause.is_none() {
            self.pause_after(id, ending);
        }
    }
}
