//! Runs as the ledger has them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// The state of a run.
pub use pb::run::State as RunState;

/// The reason for the state of a run, or for its late begin.
pub use pb::run::Reason as RunReason;

use crate::pb;
use crate::time::UnixMillis;

/// A run: a row of the ledger. The message of the contract has everything that has no method here: `pb::Run::from(run)`.
///
/// It displays as one line that says how it went.
#[derive(Clone, Debug, PartialEq)]
pub struct Run(pb::Run);

impl From<pb::Run> for Run {
    fn from(message: pb::Run) -> Self {
        Self(message)
    }
}

impl From<Run> for pb::Run {
    fn from(run: Run) -> Self {
        run.0
    }
}

impl Run {
    /// The resource name: `namespaces/{namespace}/schedules/{schedule}/runs/{run}`.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// The item that the run works on, if its schedule has items.
    #[must_use]
    pub fn item(&self) -> Option<&str> {
        Some(self.0.item.as_str()).filter(|item| !item.is_empty())
    }

    /// The state. [`RunState::Unspecified`] is one that only a newer release knows.
    #[must_use]
    pub fn state(&self) -> RunState {
        self.0.state()
    }

    /// Returns true if the run did its work.
    #[must_use]
    pub fn has_succeeded(&self) -> bool {
        self.state() == RunState::Succeeded
    }

    /// Returns true unless the run waits or is running. An UNKNOWN run counts as ended, although its executor may still
    /// report.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        !matches!(self.state(), RunState::Due | RunState::Running | RunState::Unspecified)
    }

    /// The reason for the state, or for a late begin.
    #[must_use]
    pub fn reason(&self) -> Option<RunReason> {
        Some(self.0.reason()).filter(|reason| *reason != RunReason::Unspecified)
    }

    /// [`Run::reason`] in words. Empty without a reason.
    #[must_use]
    pub fn reason_text(&self) -> &str {
        &self.0.reason_text
    }

    /// The latest progress note of a running run. Empty if there is none.
    #[must_use]
    pub fn progress(&self) -> &str {
        &self.0.progress
    }

    /// One line that the handler, or the cluster, says about the end. It may be empty.
    #[must_use]
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// The exit code of a command, the status of an HTTP request, or the code that a handler returned.
    #[must_use]
    pub fn exit_code(&self) -> Option<i32> {
        self.0.exit_code
    }

    /// The end of the output, at most 64 KiB. Only runs that were read by themselves have it, not those of lists and
    /// watches.
    #[must_use]
    pub fn output(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.0.output_tail)
    }

    /// The values of its parameters.
    #[must_use]
    pub fn params(&self) -> &BTreeMap<String, String> {
        &self.0.params
    }

    /// The instant that the run stands for.
    #[must_use]
    pub fn nominal_time(&self) -> Option<UnixMillis> {
        self.0.nominal_time.map(UnixMillis::from)
    }

    /// The planned begin: the nominal time and the spread of the schedule.
    #[must_use]
    pub fn scheduled_time(&self) -> Option<UnixMillis> {
        self.0.scheduled_time.map(UnixMillis::from)
    }

    /// The begin of the latest attempt.
    #[must_use]
    pub fn begin_time(&self) -> Option<UnixMillis> {
        self.0.begin_time.map(UnixMillis::from)
    }

    /// The end of the run.
    #[must_use]
    pub fn end_time(&self) -> Option<UnixMillis> {
        self.0.end_time.map(UnixMillis::from)
    }

    /// The time from the begin to the end.
    #[must_use]
    pub fn duration(&self) -> Option<Duration> {
        Some(self.end_time()?.since(self.begin_time()?))
    }

    /// The time from the planned to the actual begin.
    #[must_use]
    pub fn lateness(&self) -> Option<Duration> {
        Some(self.begin_time()?.since(self.scheduled_time()?))
    }

    /// The number of attempts that have begun.
    #[must_use]
    pub fn attempt(&self) -> u32 {
        self.0.attempt
    }

    /// The name of the executor for people. Empty before the begin.
    #[must_use]
    pub fn executor_name(&self) -> &str {
        &self.0.executor_name
    }
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {}", self.name(), self.state().as_str_name())?;
        if self.has_ended()
            && let Some(duration) = self.duration()
        {
            write!(f, " after {}", belfry_timing::format_duration(duration))?;
        }
        if let Some(reason) = self.reason() {
            write!(f, " ({})", reason.as_str_name())?;
        }
        match self.message() {
            "" => Ok(()),
            message => write!(f, ": {message}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: i64) -> Option<prost_types::Timestamp> {
        Some(UnixMillis(millis).into())
    }

    #[test]
    fn a_run_says_in_one_line_how_it_went() {
        let message = pb::Run {
            name: "namespaces/n/schedules/s/runs/1".to_owned(),
            state: RunState::Failed.into(),
            scheduled_time: at(0),
            begin_time: at(250),
            end_time: at(1_750),
            message: "no such customer".to_owned(),
            ..Default::default()
        };
        let run = Run::from(message.clone());
        assert_eq!(
            run.to_string(),
            "namespaces/n/schedules/s/runs/1 is FAILED after 1s500ms: no such customer"
        );
        assert_eq!((run.lateness(), run.reason()), (Some(Duration::from_millis(250)), None));
        assert!(run.has_ended() && !run.has_succeeded());
        assert_eq!(pb::Run::from(run), message);
    }

    #[test]
    fn a_run_that_waits_has_no_end() {
        let message = pb::Run { state: RunState::Due.into(), reason: 4, ..Default::default() };
        let run = Run::from(message);
        assert_eq!((run.has_ended(), run.duration()), (false, None));
        assert_eq!(run.to_string(), " is DUE (NO_EXECUTOR)");
    }
}
