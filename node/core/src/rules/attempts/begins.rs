//! Begins: an executor gets the lease of a run.
//!
//! A begin is a compare-and-set on the row. One executor wins, and all others are refused for ever (RUN-2).
//!
//! A run is not leased in the entry that fires it. That would save one of two commits, but every offer on its way to
//! an executor that dies would become UNKNOWN, though it never began. Fencing tokens are a counter of the state and
//! not the position in the log, because many begins share one entry.
//!
//! A run that must wait for a time (spread, retry) has that time in its row. The dispatcher holds it back, and an
//! earlier begin is refused. So no log entry is needed to wake it.

use arcstr::ArcStr;

use crate::data::command::{Begin, BeginGroup, BeginResult, Outcome};
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::run::{Lease, Reason, RunEvent, RunState, Series};
use crate::rules::Step;
use crate::rules::turns::start_deadline_of;

/// An attempt that has just got its lease.
pub(crate) struct Granted {
    pub(crate) schedule: ScheduleId,
    /// It is the first attempt of a run of the timing.
    pub(crate) is_first: bool,
    /// The begin of the attempt before it.
    pub(crate) former_begun_at: Option<UnixMillis>,
    pub(crate) result: BeginResult,
}

impl Step<'_> {
    #[inline(never)] // tests/measure/counts finds this stage by its name.
    pub(crate) fn begin(&mut self, groups: Vec<BeginGroup>) -> Outcome {
        self.begin_each(groups, Self::begin_one)
    }

    /// Gives a rule each begin, with the id and the name of its executor.
    pub(crate) fn begin_each(
        &mut self,
        groups: Vec<BeginGroup>,
        rule: impl Fn(&mut Self, (&ArcStr, &ArcStr), Begin) -> BeginResult,
    ) -> Outcome {
        let mut results = Vec::with_capacity(groups.iter().map(|group| group.begins.len()).sum());
        for group in groups {
            for begin in group.begins {
                results.push(rule(self, (&group.executor, &group.executor_name), begin));
            }
        }
        Outcome::Begun(results)
    }

    fn begin_one(&mut self, executor: (&ArcStr, &ArcStr), begin: Begin) -> BeginResult {
        let granted = match self.grant_lease(executor, begin) {
            Ok(granted) => granted,
            Err(answer) => return answer,
        };
        if granted.is_first {
            self.count_begun(granted.schedule);
        }
        if let Some(former_begun_at) = granted.former_begun_at {
            // The run has been open since its former attempt, and the end of this one says nothing of that time.
            self.skip_overlapped(begin.run, (former_begun_at, self.now));
        }
        self.doubt_other_instants(begin.run);
        // From here on, this run holds the rows of the timing that wait behind it.
        self.reconcile(granted.schedule);
        granted.result
    }

    /// Writes the lease of an attempt into its row. The error is the answer to a begin that gets no new lease.
    pub(crate) fn grant_lease(
        &mut self,
        (executor, executor_name): (&ArcStr, &ArcStr),
        begin: Begin,
    ) -> Result<Granted, BeginResult> {
        let now = self.now;
        let Some(run) = self.state.runs.get(&begin.run) else { return Err(BeginResult::Refused) };
        if let RunState::Running(lease) = &run.state {
            // The reply was lost, and the same process asks again for the same attempt.
            return Err(if lease.executor == *executor && run.attempt == begin.attempt {
                let lateness = lease.begun_at.since(run.expected_at());
                BeginResult::Begun { token: lease.token, lateness, again: true }
            } else {
                BeginResult::Refused
            });
        }
        if !self.state.ready().contains(&begin.run) || run.attempt.next() != begin.attempt {
            // The request alone settles nothing: it may be a late copy of one whose answer started the code.
            let is_lost = run.state.is_unknown() && run.attempt == begin.attempt;
            let lost = run.state.lease().filter(|lease| is_lost && lease.executor == *executor);
            return Err(lost.map_or(BeginResult::Refused, |lease| BeginResult::Lost { token: lease.token }));
        }
        let schedule = &self.state.slots[&run.schedule].schedule;
        let definition = schedule.definition_of(run.generation);
        if self.state.recovery().is_paused
            || !self.state.has_room(&schedule.key.namespace, &definition.pool)
            || self.state.room_in_group(schedule) == Some(0)
        {
            return Err(BeginResult::Refused);
        }
        if now < run.not_before() {
            // By the leader's clock, the spread or the back-off is not over.
            return Err(BeginResult::Refused);
        }
        let start_deadline = start_deadline_of(run, definition);
        if start_deadline.is_some_and(|deadline| now > deadline) {
            // ExpireStarts ends the run, and gives the reason in the ledger.
            return Err(BeginResult::Refused);
        }
        if run.is_remedy() && run.attempt.0 == 0 && !self.state.is_before_11() && !self.state.passes_gate(run)
        {
            let schedule = run.schedule;
            self.drop_rerun(begin.run, "its work may have been done while it waited");
            self.reconcile(schedule);
            return Err(BeginResult::Refused);
        }
        let lateness = now.since(self.state.released_at(run, run.expected_at()));
        // Only its reason tells a trigger that came from upstream from one that passed the guard.
        let is_downstream = !run.is_guarded() && run.state.reason() == Some(Reason::After);
        let late = (self.is_late(run.expected_at()) || is_downstream)
            .then(|| run.state.reason().unwrap_or_else(|| self.state.why_not_begun(run)));
        let former_begun_at = run.state.lease().map(|lease| lease.begun_at);
        let (schedule, generation) = (run.schedule, run.generation);
        let is_first = begin.attempt.0 == 1 && run.series() == Series::Timing;
        let token = self.state.next_token();
        let (executor, executor_name) = (executor.clone(), executor_name.clone());
        let lease = Lease { executor, executor_name, token, begun_at: now, late };
        if start_deadline.is_some() {
            self.state.unwatch_deadline(begin.run);
        }
        self.state.leave_lane(begin.run);
        self.state.watch_lease(begin.run, &lease, schedule, generation);
        let run = self.transition(begin.run, &RunEvent::Begin(lease)).expect("a ready row is DUE");
        run.attempt = begin.attempt;
        self.state.enter_lane(begin.run);
        Ok(Granted {
            schedule,
            is_first,
            former_begun_at,
            result: BeginResult::Begun { token, lateness, again: false },
        })
    }
}
