//! Reads the owed work of a schedule from its coverage, with the error of the run that left it owed.
//!
//! Not all owed work *needs attention*. A backup fails at 02:00 and succeeds at 03:00. The period of 02:00 needs attention only
//! under `--owes each`, or while a downstream run waits for it. [`Periods::presses`] decides that. Otherwise it is dismissed, or
//! [undecided](crate::undecided).

use belfry_core::coverage::{PeriodKind, Periods, Stretch, Window};
use belfry_core::definition::Owes;
use belfry_core::run::{Ending, Reason, Report, RunState};
use belfry_core::{Run, Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::concern::Cause;

use crate::doubts::DoubtedWork;
use crate::words::clipped;
use crate::{error_pattern, names};

/// The beginning of the message of a command that failed.
pub(crate) const EXIT_CODE: &str = "exit code ";

/// The way in which a period came to be owed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OwedKind {
    /// A run began, and did not succeed.
    Failed,
    /// No run began.
    Missed,
    /// The coverage has no details: some of the work may be done.
    PossiblyDone,
}

impl OwedKind {
    /// Infers the kind from a run where no period says it, as for a trigger.
    pub(crate) fn of(state: pb::run::State, reason: pb::run::Reason) -> Self {
        match (state, reason) {
            (_, pb::run::Reason::Restored) => Self::PossiblyDone,
            (pb::run::State::Failed | pb::run::State::TimedOut, _) => Self::Failed,
            (_, _) => Self::Missed,
        }
    }

    /// The cause for a single period of this kind.
    pub(crate) fn cause(self) -> Cause {
        if self == Self::Failed { Cause::Failing } else { Cause::NotServed }
    }
}

/// Owed periods of one schedule. Sentences and steps name one of them, the *example*.
#[derive(Clone, Debug)]
pub(crate) struct OwedWork {
    pub(crate) schedule: String,
    pub(crate) is_deleted: bool,
    /// True if all these periods need attention, so that their repair needs no range.
    pub(crate) needs_attention: bool,
    pub(crate) cause: Cause,
    /// The instant of the example.
    pub(crate) at: UnixMillis,
    pub(crate) kind: OwedKind,
    /// The newest run for the example, if the ledger still has one.
    pub(crate) run: Option<EndedRun>,
    /// The first and the last instant of the stretch around the example.
    pub(crate) stretch: (UnixMillis, UnixMillis),
    /// The first and the last instant of all periods.
    pub(crate) first: UnixMillis,
    pub(crate) last: UnixMillis,
    /// The number of periods. 0 for a failed trigger, which has none.
    pub(crate) count: u64,
    /// True if some of the time is possibly done. Such a stretch counts as one period, but may have more.
    pub(crate) may_be_more: bool,
    /// The sign that some of this work may be done, in words.
    pub(crate) sign: Option<String>,
    /// True if the run of the example belongs to a repair, which has stopped there.
    pub(crate) stopped_a_repair: bool,
    /// The resource name of the repair that will run all these periods.
    pub(crate) repair: Option<String>,
    /// True if a pause of the schedule holds that repair.
    pub(crate) is_paused: bool,
    /// True if the example's stretch has periods that may have run before a restore. `belfry repair --restored` takes them.
    pub(crate) is_restored: bool,
    /// True if the schedule had no items at these instants, so that nothing can run.
    pub(crate) had_no_items: bool,
    pub(crate) since: UnixMillis,
}

/// A run that ended without success.
#[derive(Clone, Debug, Default)]
pub(crate) struct EndedRun {
    pub(crate) name: String,
    pub(crate) state: pb::run::State,
    pub(crate) reason: pb::run::Reason,
    pub(crate) message: String,
    /// The [pattern](error_pattern) of its error. Empty if that says nothing of the cause.
    pub(crate) pattern: String,
    /// The person who has cancelled or settled it. The name is empty if the caller is not known.
    pub(crate) ended_by: Option<String>,
}

impl OwedWork {
    /// A single owed period, with defaults for all that only the state knows.
    pub(crate) fn one(schedule: &str, at: UnixMillis, kind: OwedKind, run: Option<EndedRun>) -> Self {
        Self {
            schedule: schedule.to_owned(),
            is_deleted: false,
            needs_attention: false,
            cause: kind.cause(),
            at,
            kind,
            run,
            stretch: (at, at),
            first: at,
            last: at,
            count: 1,
            may_be_more: kind == OwedKind::PossiblyDone,
            sign: None,
            stopped_a_repair: false,
            repair: None,
            is_paused: false,
            is_restored: false,
            had_no_items: false,
            since: at,
        }
    }

    /// The person who has cancelled the run of the example.
    pub(crate) fn canceller(&self) -> Option<&str> {
        self.run.as_ref().filter(|run| run.state == pb::run::State::Cancelled)?.ended_by.as_deref()
    }

    /// The owed periods of a schedule that need attention, or else its failed trigger.
    pub(crate) fn needing_attention(state: &State, schedule: &Schedule, periods: &Periods) -> Option<Self> {
        let stretches: Vec<_> = periods.spans(Window::ALL).filter(|span| periods.presses(span)).collect();
        Self::of(state, schedule, &stretches).or_else(|| Self::of_trigger(state, schedule))
    }

    /// The period that contains `at`, if it is owed.
    pub(crate) fn at(state: &State, schedule: &Schedule, at: UnixMillis) -> Option<Self> {
        let periods = state.periods_shown(schedule.id);
        let span = periods.spans(Window::ALL).find(|span| span.kind.is_owed() && span.window().has(at))?;
        let end = periods.period_at(at).map_or(span.end, |(period, _)| period.end);
        Some(Self::of_period(state, schedule, &span, end))
    }

    /// Sums up owed stretches, oldest first. The example is the last failure if a remedy has had it, the newest failure of a failing
    /// schedule, or else the newest period.
    pub(crate) fn of(state: &State, schedule: &Schedule, stretches: &[Stretch]) -> Option<Self> {
        let (oldest, newest) = (stretches.first()?, stretches.last()?);
        let last_failure = schedule.counters.last_failure.get().and_then(|(run, _)| state.run(run));
        let of_remedy =
            last_failure.filter(|run| run.is_remedy() && !run.window().is_empty()).and_then(|run| {
                let has_it =
                    |span: &&Stretch| span.kind == PeriodKind::Failed && span.window().has(run.nominal_at);
                Some((stretches.iter().find(has_it)?, run.nominal_at))
            });
        let (example, at) = of_remedy.unwrap_or_else(|| {
            let span = stretches.iter().rfind(|span| is_failing(schedule, span)).unwrap_or(newest);
            (span, span.end)
        });
        let one = Self::of_period(state, schedule, example, at);
        let is_under_repair = stretches.iter().all(|span| state.will_repair_all(schedule, span.window()));
        let first_end = state.left_owed_by(schedule.id, oldest.first).and_then(|run| run.state.ended_at());
        let needs_attention = one.needs_attention && {
            let periods = state.periods(schedule.id);
            stretches.iter().all(|span| periods.presses(span))
        };
        Some(Self {
            stretch: instants(example),
            needs_attention,
            sign: sign_between(state, schedule, instants(oldest).0, newest.end),
            repair: is_under_repair.then(|| open_repair_name(state, schedule)).flatten(),
            first: instants(oldest).0,
            last: newest.end,
            count: stretches.iter().map(|span| u64::from(span.count)).sum(),
            may_be_more: stretches.iter().any(|span| span.kind.is_possibly_done()),
            since: first_end.unwrap_or(oldest.booked_at),
            ..one
        })
    }

    /// The period of an owed stretch that ends at `at`. A possibly done stretch counts as one period.
    pub(crate) fn of_period(state: &State, schedule: &Schedule, span: &Stretch, at: UnixMillis) -> Self {
        let kind = match span.kind {
            PeriodKind::Failed => OwedKind::Failed,
            PeriodKind::Missed => OwedKind::Missed,
            _possibly_done => OwedKind::PossiblyDone,
        };
        let run = state.left_owed_by(schedule.id, at);
        let stopped_a_repair = kind == OwedKind::Failed && run.is_some_and(|run| state.is_repair(run));
        let run = run.map(|run| EndedRun::of(state, schedule, run));
        let is_under_repair = state.will_repair_all(schedule, Window::of_range(at, at.next()));
        let is_settled_as_not_run = run.as_ref().is_some_and(|run| run.state == pb::run::State::Skipped);
        let is_failing = is_failing(schedule, span) && !is_settled_as_not_run;
        let (first, last) = if kind == OwedKind::PossiblyDone { instants(span) } else { (at, at) };
        Self {
            needs_attention: state.periods(schedule.id).presses(span),
            cause: if is_failing { Cause::Failing } else { Cause::NotServed },
            sign: sign_between(state, schedule, at, at),
            stopped_a_repair,
            is_paused: schedule.pause.as_ref().is_some_and(|pause| !pause.is_automatic()),
            repair: is_under_repair.then(|| open_repair_name(state, schedule)).flatten(),
            is_restored: schedule.coverage().is_some_and(|it| it.restored_in(span.window()).next().is_some()),
            had_no_items: schedule.is_group() && kind != OwedKind::PossiblyDone,
            stretch: (first, last),
            first,
            last,
            ..Self::one(&names::schedule_name(&schedule.key), at, kind, run)
        }
    }

    /// The owed period that the waiting run of a repair holds. It needs attention while a pause or a freeze keeps that run waiting.
    pub(crate) fn of_waiting_repair(state: &State, schedule: &Schedule) -> Option<Self> {
        let repair = open_repair_name(state, schedule)?;
        let waits = |run: &&Run| state.is_repair(run) && matches!(run.state, RunState::Due { .. });
        let run = state.active_runs(schedule.id).find(waits)?;
        let stored = &schedule.coverage()?.stretches;
        let span = stored.iter().find(|span| span.kind.is_owed() && span.window().has(run.nominal_at))?;
        let one = Self::of_period(state, schedule, span, run.nominal_at);
        Some(Self { needs_attention: true, repair: Some(repair), ..one })
    }

    /// The last run of a schedule, if it is a trigger that failed. A later success or a dismissal clears it.
    pub(crate) fn of_trigger(state: &State, schedule: &Schedule) -> Option<Self> {
        let run = state.failed_trigger(schedule)?;
        let since = run.state.ended_at()?;
        let (name, ended) = (names::schedule_name(&schedule.key), EndedRun::of(state, schedule, run));
        let one = Self::one(&name, run.nominal_at, OwedKind::Failed, Some(ended));
        Some(Self {
            needs_attention: true,
            sign: sign_between(state, schedule, run.nominal_at, run.nominal_at),
            count: 0,
            since,
            ..one
        })
    }
}

fn sign_between(state: &State, schedule: &Schedule, first: UnixMillis, last: UnixMillis) -> Option<String> {
    DoubtedWork::between(state, schedule, first, last).pop().map(|work| work.sign)
}

fn open_repair_name(state: &State, schedule: &Schedule) -> Option<String> {
    let part = state.part_with_row(schedule.id).or_else(|| state.open_parts(schedule.id).next())?;
    Some(names::repair_name(&schedule.key.namespace, part.created.at))
}

/// Reads the coverage of a schedule. Adds the stretches that it reads to `looked_at`.
pub(crate) fn periods(state: &State, schedule: &Schedule, looked_at: &mut usize) -> Periods {
    *looked_at += schedule.coverage().map_or(0, |coverage| coverage.stretches.len());
    state.periods_shown(schedule.id)
}

pub(crate) fn owes_each(schedule: &Schedule) -> bool {
    schedule.definition.liveness.owes == Owes::Each
}

/// Reports whether a stretch is overtaken, and the question about undecided periods stands for it.
pub(crate) fn is_left_to_question(schedule: &Schedule, periods: &Periods, span: &Stretch) -> bool {
    !schedule.undecided().is_empty() && periods.is_overtaken(span)
}

/// The owed stretches that a report on a range counts, oldest first (REPORT-1).
pub(crate) fn reported(schedule: &Schedule, periods: &Periods, range: Window) -> Vec<Stretch> {
    let stretches = periods.spans(Window::ALL).filter(|span| span.kind.is_owed());
    let stretches = stretches.filter(|span| !is_left_to_question(schedule, periods, span));
    let counted = |span: Stretch| match owes_each(schedule) {
        true => Some(span),
        false => span.ending_in(range).or(range.has(span.booked_at).then_some(span)),
    };
    stretches.filter_map(counted).collect()
}

/// Reports whether a stretch has failed, and no run has succeeded since.
fn is_failing(schedule: &Schedule, span: &Stretch) -> bool {
    let succeeded_at = schedule.counters.last_success.get().map(|(_, at)| at);
    span.kind == PeriodKind::Failed && span.is_latest && succeeded_at.is_none_or(|at| at <= span.booked_at)
}

/// The first and the last instant of a stretch. In possibly done time, any moment may be an instant.
fn instants(span: &Stretch) -> (UnixMillis, UnixMillis) {
    (if span.kind.has_periods() { span.first } else { span.start.next() }, span.end)
}

impl EndedRun {
    fn of(state: &State, schedule: &Schedule, run: &Run) -> Self {
        // If a run began and was not settled, its reason explains a late start and not its end.
        let is_of_end = run.state.lease().is_none() || run.rare.resolution.is_some();
        let reason = if is_of_end { run.reason() } else { None };
        let is_cancelled = matches!(
            run.state.ending(),
            Some(Ending::Cancelled(Reason::CancelRequested | Reason::BackfillCancelled))
        );
        let cancel = if is_cancelled { run.rare.cancel.as_ref().map(|it| &it.verdict) } else { None };
        let ended_by = run.rare.resolution.as_deref().or(cancel).map(|it| clipped(&it.actor));
        let error = if ended_by.is_none() { state.report(run.id) } else { None };
        Self {
            pattern: error.map(|it| pattern_of_run(schedule, run, it)).unwrap_or_default(),
            ended_by,
            name: names::run_name(&schedule.key, run),
            state: names::run_state(&run.state),
            reason: reason.map_or(pb::run::Reason::Unspecified, names::reason),
            message: state.report(run.id).map_or_else(String::new, error_text),
        }
    }
}

/// The reason that an attempt gave for its failure. An exit code says little, so the error in the output follows it.
pub(crate) fn error_text(report: &Report) -> String {
    error_in(&report.message, &report.output_tail)
}

pub(crate) fn error_in(message: &str, output: &[u8]) -> String {
    let message = clipped(message);
    if !message.starts_with(EXIT_CODE) {
        return message;
    }
    let output = String::from_utf8_lossy(output);
    let newest_first = || output.lines().rev().map(without_colours);
    let mut lines = error_pattern::error_lines(newest_first());
    if lines.is_empty() {
        lines.extend(newest_first().find(|line| !line.trim().is_empty()));
    }
    let Some((last, before)) = lines.split_first() else { return message };
    // A long heading must not push the last line out.
    let before = before.iter().rev().map(|line| line.trim()).collect::<Vec<_>>().join(" ");
    let error = format!("{} {}", clipped(&before), clipped(last));
    format!("{message}: {}", error.trim_start())
}

/// The pattern of a run's error. For an HTTP target it includes the host, so that `status 503` from two hosts is two causes.
fn pattern_of_run(schedule: &Schedule, run: &Run, report: &Report) -> String {
    let target = &schedule.definition_of(run.generation).target;
    // Keep the duration in the message of a timeout. Runs with different timeouts seldom have one cause.
    let is_timeout = run.state.ending() == Some(Ending::TimedOut);
    let pattern = if is_timeout { clipped(&report.message) } else { pattern(report) };
    match belfry_schedule::requested_host(&target.handler, &target.payload) {
        Some(host) if !pattern.is_empty() => format!("{host} {pattern}"),
        Some(_) | None => pattern,
    }
}

/// The pattern of the error in a report. It uses unclipped lines, because two errors may differ only at their ends.
fn pattern(report: &Report) -> String {
    if !report.message.starts_with(EXIT_CODE) {
        return error_pattern::pattern(&report.message);
    }
    let (exit, error) = report.message.split_once(": ").unwrap_or((&report.message, ""));
    let output = String::from_utf8_lossy(&report.output_tail);
    let lines = error.lines().take(1).chain(output.lines().rev());
    error_pattern::of_command(&clipped(exit), lines.map(without_colours))
}

/// Leaves out the control sequences of terminals.
fn without_colours(line: &str) -> String {
    let (mut plain, mut chars) = (String::new(), line.chars());
    while let Some(next) = chars.next() {
        match next {
            '\u{1b}' => _ = chars.find(char::is_ascii_alphabetic),
            '\t' => plain.push(' '),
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
    fn the_error_of_a_command_has_its_last_lines_without_trailers() {
        let report = |message: &str, output: &str| Report {
            message: message.into(),
            output_tail: output.to_owned().into(),
            ..Report::default()
        };
        let output = "sending\n\u{1b}[31mno route to mail\u{1b}[0m\r\n\n";
        assert_eq!(error_text(&report("exit code 75", output)), "exit code 75: no route to mail");
        assert_eq!(error_text(&report("exit code 75", "")), "exit code 75");
        assert_eq!(pattern(&report("exit code 75", output)), "exit code 75: no route to mail");
        assert_eq!(pattern(&report("exit code 75", "")), "");
        assert_eq!(error_text(&report("the host is away", output)), "the host is away");
        let long = format!("Backup\n{}  ERROR: no space\n", "  copied a table with a long name\n".repeat(5));
        assert!(error_text(&report("exit code 1", &long)).ends_with("… ERROR: no space"));
        for (output, error) in [
            ("psql: refused\n\tIs the server running on that host?\n", "psql: refused"),
            (
                "TypeError: fetch failed\n    at f (a.js:1) {\n  [cause]: refused\n}\n\nNode.js v20.1\n",
                "TypeError: fetch failed [cause]: refused",
            ),
            ("404\n", "404"),
        ] {
            assert_eq!(error_text(&report("exit code 1", output)), format!("exit code 1: {error}"));
        }
    }
}
