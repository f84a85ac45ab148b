//! The spans of a run, from its row.

use belfry_core::run::{Ending, Lease, RunState, Trigger};
use belfry_core::{Run, State, UnixMillis};

use super::ids::TraceId;
use super::of_schedule;
use super::otlp::{Span, SpanKind, Status, StatusCode, attribute};
use crate::names;

/// The spans of a run whose attempt ended at `attempt_ended_at`: that of the attempt, and all others once the run is over.
/// `None` if no attempt ended, or if sampling leaves the run out.
pub(super) fn of(state: &State, run: &Run, attempt_ended_at: UnixMillis, sample: f64) -> Option<Vec<Span>> {
    let schedule = state.schedule(run.schedule)?;
    let id = TraceId::of(&names::own_key(schedule, run));
    let (ending, ended_at, lease) = match &run.state {
        RunState::Ended { ending, at, lease } => (Some(ending), *at, lease.as_ref()),
        RunState::Due { retry: Some(retry), .. } => (None, attempt_ended_at, Some(&retry.lease)),
        RunState::Due { retry: None, .. } | RunState::Running(_) => return None,
    };
    let is_bad = ending.is_none_or(is_bad);
    if !are_sent(run, id, sample) {
        return None;
    }
    let report = state.report(run.id);
    let message = report.map(|report| report.message.clone()).unwrap_or_default();
    let status = is_bad.then(|| Status { message, code: StatusCode::Error.into() });
    let mut spans = Vec::with_capacity(3);
    if let Some(lease) = lease {
        let mut attempt = span(id, ("attempt", run.attempt.0), lease.begun_at, ended_at);
        attempt.name = format!("attempt {}", run.attempt.0);
        attempt.kind = SpanKind::Consumer.into();
        attempt.status.clone_from(&status);
        attempt.attributes = attributes_of(lease);
        let code = report.and_then(|report| report.exit_code);
        attempt.attributes.extend(code.map(|code| attribute("belfry.exit_code", i64::from(code))));
        spans.push(attempt);
        if run.attempt.0 == 1 {
            spans.push(span(id, ("wait", 1), run.expected_at(), lease.begun_at));
        }
    }
    if let Some(ending) = ending {
        let mut root = span(id, ("run", 0), run.expected_at(), ended_at);
        root.parent_span_id.clear();
        root.name = format!("run {}", schedule.key.name);
        root.status = status;
        root.attributes = vec![
            attribute("belfry.run", names::run_name(&schedule.key, run)),
            attribute("belfry.pool", schedule.definition_of(run.generation).pool.as_str()),
            attribute("belfry.state", ending.name()),
            attribute("belfry.merged_count", i64::from(run.merged_count)),
        ];
        root.attributes.extend(of_schedule(&schedule.key, run.generation.0));
        let reason = names::reason_of(run, report).map(|reason| reason.as_str_name());
        root.attributes.extend(reason.map(|reason| attribute("belfry.reason", reason)));
        spans.push(root);
    }
    Some(spans)
}

/// Reports whether the spans of a run are sent. Those of runs with a failed attempt are sent in any case, also if
/// the run succeeds in the end. So are those of triggers and repeats, because the span of the call links to them.
pub(super) fn are_sent(run: &Run, id: TraceId, sample: f64) -> bool {
    let has_failed = match &run.state {
        RunState::Due { retry, .. } => retry.is_some(),
        RunState::Running(_) => false,
        RunState::Ended { ending, .. } => is_bad(ending),
    };
    let was_called_for = matches!(run.trigger, Trigger::Manual | Trigger::Repeat);
    has_failed || was_called_for || run.attempt.0 > 1 || id.is_within(sample)
}

fn is_bad(ending: &Ending) -> bool {
    match ending {
        Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_) | Ending::Expired => true,
        Ending::Succeeded | Ending::Skipped(_) | Ending::Merged { .. } | Ending::Cancelled(_) => false,
    }
}

/// A span below that of the run.
fn span(id: TraceId, (what, number): (&str, u32), from: UnixMillis, to: UnixMillis) -> Span {
    let nanos = |at: UnixMillis| u64::try_from(at.0).unwrap_or(0).saturating_mul(1_000_000);
    Span {
        trace_id: id.bytes(),
        span_id: id.span(what, number).to_vec(),
        parent_span_id: id.span("run", 0).to_vec(),
        name: what.to_owned(),
        kind: SpanKind::Internal.into(),
        start_time_unix_nano: nanos(from),
        // The clock of a new leader may be behind that of the former one.
        end_time_unix_nano: nanos(to.max(from)),
        ..Default::default()
    }
}

fn attributes_of(lease: &Lease) -> Vec<super::otlp::KeyValue> {
    let executor = if lease.executor_name.is_empty() { &lease.executor } else { &lease.executor_name };
    let token = i64::try_from(lease.token.0).unwrap_or(i64::MAX);
    vec![attribute("belfry.executor", executor.as_str()), attribute("belfry.fencing_token", token)]
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use belfry_core::command::{
        Action, Begin, BeginGroup, BeginResult, Command, Completion, Fire, FireGroup, Outcome, Retryable,
    };
    use belfry_core::run::{AttemptResult, Report};
    use belfry_core::{AttemptNo, Generation, LogPosition, RunId, ScheduleId, ScheduleKey};

    use super::*;
    use crate::codec::testing::{definition, every};

    /// The spans of a run that ended like this, without sampling by its id.
    fn spans_after(result: AttemptResult) -> Option<Vec<Span>> {
        let mut state = State::default();
        let mut apply = |now, action| {
            let command = Command { now: UnixMillis(now), request: None, note: None, action };
            state.apply(LogPosition { term: 1, index: 1 }, command).outcome.expect("nothing is in its way")
        };
        let (key, uid, next_fire_at) =
            (ScheduleKey::new("ops", "backup"), "u".into(), Some(UnixMillis(60_000)));
        let (definition, calendars) = (definition(vec![every(60)]), Default::default());
        apply(
            0,
            Action::CreateSchedule {
                key,
                uid,
                definition,
                previous: None,
                next_fire_at,
                calendars,
                pause: None,
            },
        );
        let fires = vec![Fire::new(ScheduleId(1), Generation(1), Some(UnixMillis(120_000)))];
        apply(60_000, Action::Fire(vec![FireGroup { nominal_at: UnixMillis(60_000), fires }]));
        let run = RunId(1);
        let begins = vec![Begin { run, attempt: AttemptNo(1) }];
        let group = BeginGroup { executor: "e".into(), executor_name: "host-1".into(), begins };
        let Outcome::Begun(begun) = apply(61_000, Action::Begin(vec![group])) else { panic!("it begins") };
        let BeginResult::Begun { token, .. } = begun[0] else { panic!("{begun:?}") };
        let report = Report { message: "no space".into(), exit_code: Some(3), ..Default::default() };
        let (ended_ago, retryable) = (Duration::ZERO, Retryable::Perhaps);
        apply(
            90_000,
            Action::Complete(vec![Completion { run, token, result, ended_ago, retryable, report }]),
        );
        of(&state, state.run(run).expect("it has a row"), UnixMillis(90_000), 0.0)
    }

    #[test]
    fn what_did_not_succeed_is_sent_whatever_the_sampling() {
        assert_eq!(spans_after(AttemptResult::Succeeded), None);
        let spans = spans_after(AttemptResult::Failed).expect("it failed");
        let seconds = |span: &Span| {
            let second = |nanos: u64| nanos / 1_000_000_000;
            (span.name.clone(), second(span.start_time_unix_nano), second(span.end_time_unix_nano))
        };
        let expected = [("attempt 1", 61, 90), ("wait", 60, 61), ("run backup", 60, 90)];
        let expected = expected.map(|(name, from, to)| (name.to_owned(), from, to));
        assert_eq!(spans.iter().map(seconds).collect::<Vec<_>>(), expected);
        let errors = spans.iter().map(|span| span.status.as_ref().map(|status| status.message.as_str()));
        assert_eq!(errors.collect::<Vec<_>>(), [Some("no space"), None, Some("no space")]);
    }
}
