//! The work that a schedule has left undone.

use belfry_core::run::{Ending, Report};
use belfry_core::{Run, Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::concern::Cause;

use crate::names;
use crate::words::clipped;

/// The beginning of the message of a command that failed.
pub(crate) const EXIT_CODE: &str = "exit code ";

/// The way in which a period came to be owed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Owing {
    /// A run began.
    Failed,
    /// No run began.
    Missed,
    /// The account has no details: some of the work may be done.
    Blurred,
}

impl Owing {
    /// The debt that the row of a run suggests. Only for answers of nodes that keep no account.
    pub(crate) fn of(state: pb::run::State, reason: pb::run::Reason) -> Self {
        match (state, reason) {
            (_, pb::run::Reason::Restored) => Self::Blurred,
            (pb::run::State::Failed | pb::run::State::TimedOut, _) => Self::Failed,
            (_, _) => Self::Missed,
        }
    }
}

/// Periods of one schedule that are not served. One of them stands for the others in sentences and steps.
#[derive(Clone, Debug)]
pub(crate) struct Unserved {
    pub(crate) schedule: String,
    pub(crate) is_deleted: bool,
    pub(crate) cause: Cause,
    /// The instant of the period that stands for the others.
    pub(crate) at: UnixMillis,
    pub(crate) owing: Owing,
    /// Its newest run, if the ledger still has one.
    pub(crate) run: Option<Ended>,
    /// The first and the last instant of the unbroken row of periods around it.
    pub(crate) stretch: (UnixMillis, UnixMillis),
    /// The first and the last instant of all periods.
    pub(crate) first: UnixMillis,
    pub(crate) last: UnixMillis,
    /// The number of periods. 0 for a failed trigger, which has none.
    pub(crate) count: u64,
    pub(crate) since: UnixMillis,
}

/// A run that ended without success.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ended {
    pub(crate) name: String,
    pub(crate) state: pb::run::State,
    pub(crate) reason: pb::run::Reason,
    pub(crate) message: String,
}

impl Unserved {
    /// One period.
    pub(crate) fn one(schedule: &str, at: UnixMillis, owing: Owing, run: Option<Ended>) -> Self {
        Self {
            schedule: schedule.to_owned(),
            is_deleted: false,
            cause: if owing == Owing::Failed { Cause::Failing } else { Cause::NotServed },
            at,
            owing,
            run,
            stretch: (at, at),
            first: at,
            last: at,
            count: 1,
            since: at,
        }
    }

    /// The work for which a schedule needs a person.
    pub(crate) fn pressing(state: &State, schedule: &Schedule) -> Option<Self> {
        let counters = &schedule.counters;
        let (last, since) = counters.last_failure.get().filter(|_| counters.consecutive_failures > 0)?;
        let run = state
            .run(last)
            .filter(|run| matches!(run.state.ending(), Some(Ending::Failed(_) | Ending::TimedOut)))?;
        let (name, ended) = (names::schedule_name(&schedule.key), Ended::of(state, schedule, run));
        Some(Self { count: 0, since, ..Self::one(&name, run.nominal_at, Owing::Failed, Some(ended)) })
    }
}

impl Ended {
    fn of(state: &State, schedule: &Schedule, run: &Run) -> Self {
        // The reason of a run that began is that of its late start.
        let reason = run.reason().filter(|_| run.state.lease().is_none() || run.resolution.is_some());
        Self {
            name: names::run_name(&schedule.key, run),
            state: names::run_state(&run.state),
            reason: reason.map_or(pb::run::Reason::Unspecified, names::reason),
            message: state.report(run.id).map_or_else(String::new, told),
        }
    }
}

/// The reason that an attempt gave for its failure. An exit code says little, so the last line of the output follows it.
fn told(report: &Report) -> String {
    let message = clipped(&report.message);
    let output = String::from_utf8_lossy(&report.output_tail);
    let last = output.lines().rev().map(without_colours).find(|line| !line.trim().is_empty());
    match last.filter(|_| message.starts_with(EXIT_CODE)) {
        Some(line) => format!("{message}: {}", clipped(&line)),
        None => message,
    }
}

/// Leaves out the control sequences of terminals.
fn without_colours(line: &str) -> String {
    let (mut plain, mut chars) = (String::new(), line.chars());
    while let Some(next) = chars.next() {
        match next {
            '\u{1b}' => _ = chars.find(char::is_ascii_alphabetic),
            next if next.is_control() => {}
            next => plain.push(next),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_command_is_told_by_its_last_words() {
        let report = |message: &str, output: &str| Report {
            message: message.into(),
            output_tail: output.to_owned().into(),
            ..Report::default()
        };
        let output = "sending\n\u{1b}[31mno route to mail\u{1b}[0m\r\n\n";
        assert_eq!(told(&report("exit code 75", output)), "exit code 75: no route to mail");
        assert_eq!(told(&report("exit code 75", "")), "exit code 75");
        assert_eq!(told(&report("the host is away", output)), "the host is away");
    }
}
