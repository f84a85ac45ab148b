//! The explanation for people: the outcome and its error first, and a timeline only if the run has a story. `-o wide` adds the
//! usual events to the timeline, and the names to look up.

use belfry_diagnosis::words::reason_in_words;
use belfry_sdk::pb;
use pb::concern::Cause;
use pb::fact::Kind;
use pb::run::{Reason, State};

use crate::output::view::Instant;
use crate::output::{Cell, Printer, Table, Tone, paragraphs};
use crate::times::{Clock, coarse};
use crate::{names, text};

/// A start is worth a line from this delay on.
const LATE_MS: i64 = 60_000;

/// Letters of an error that are shown. `belfry logs` has the rest.
const QUOTED_MAX: usize = 300;

pub(super) fn screen(printer: &Printer, answer: &pb::RunExplanation, clock: &Clock) -> String {
    let own = answer.run.as_ref().filter(|_| answer.stands_for.is_none());
    let outcome = own.and_then(|run| outcome(run, clock));
    let last = answer.stands_for.as_ref().or(answer.run.as_ref());
    let quote = last.map(quote).filter(|quote| !quote.is_empty()).map(|quote| format!("  {quote}"));
    // The other problems of the schedule would repeat the error of this run.
    let has_cause =
        outcome.is_some() && (quote.is_some() || own.is_some_and(|run| run.state() == State::Unknown));
    let sentence = |fact: &pb::Fact| match printer.is_wide() {
        true => Some(clock.retimed(&fact.sentence)),
        false if is_prompt_start(fact, &answer.facts) => None,
        false => notable(fact, outcome.is_some(), clock),
    };
    let story: Vec<_> =
        answer.facts.iter().filter_map(|fact| Some((time(fact, clock), sentence(fact)?))).collect();
    let steps = answer.steps.iter().map(|step| pb::Step { text: clock.retimed(&step.text), ..step.clone() });
    paragraphs([
        text::printable(&outcome.clone().unwrap_or_else(|| clock.retimed(&answer.headline))),
        quote.unwrap_or_default(),
        match story.iter().all(|(time, _)| time.is_empty()) {
            true => story.iter().map(|(_, sentence)| text::printable(sentence) + "\n").collect(),
            false => printer.lay_out(&mut Table::plain(), &story.into_iter().map(cells).collect::<Vec<_>>()),
        },
        text::printable(&sequel(answer, outcome.is_some(), has_cause && !printer.is_wide(), clock)),
        printer.steps(&steps.collect::<Vec<_>>()),
        if printer.is_wide() { printer.facts(references(answer)) } else { String::new() },
    ])
}

/// The name, the exact time and the trace of the run, as far as it has them.
fn references(answer: &pb::RunExplanation) -> Vec<(&'static str, Cell)> {
    let all = [
        ("Run", answer.run.as_ref().map(|run| names::shown(&run.name))),
        ("Time", Instant::of(answer.time.as_ref()).map(|at| at.to_string())),
        ("Trace", Some(answer.trace_id.clone()).filter(|id| !id.is_empty())),
    ];
    all.into_iter().filter_map(|(label, text)| Some((label, text?.into()))).collect()
}

/// The first sentence about a run. `None` for a state that only the node's headline explains.
fn outcome(run: &pb::Run, clock: &Clock) -> Option<String> {
    let code = run.exit_code.map(|code| format!(" with exit code {code}")).unwrap_or_default();
    let did = match run.state() {
        State::Due => "waits".to_owned(),
        State::Running => "is running".to_owned(),
        State::Succeeded => "succeeded".to_owned(),
        State::Failed => format!("failed{code}"),
        State::TimedOut => "timed out".to_owned(),
        State::Unknown => "may or may not have done its work".to_owned(),
        State::Skipped => "was skipped".to_owned(),
        State::Expired => "expired".to_owned(),
        State::Cancelled => "was cancelled".to_owned(),
        State::Merged | State::Unspecified => return None,
    };
    let item = if run.item.is_empty() { String::new() } else { format!(" for {}", run.item) };
    // The end of an UNKNOWN run is that of its lease, and the end of a resolved one is that of the verdict.
    let has_length = run.state() != State::Unknown && run.resolution.is_none();
    let ends =
        Instant::of(run.begin_time.as_ref()).zip(Instant::of(run.end_time.as_ref())).filter(|_| has_length);
    let took = ends.map(|(begin, end)| format!(" after {}", coarse(end.0 - begin.0))).unwrap_or_default();
    let on = if run.executor_name.is_empty() || run.state() == State::Due {
        String::new()
    } else {
        format!(" on {}", run.executor_name)
    };
    // The reason of any other run says why it had to wait.
    let has_reason = !matches!(run.state(), State::Due | State::Running | State::Succeeded | State::Failed);
    let reason = reason_in_words(run.reason)
        .filter(|_| has_reason || matches!(run.reason(), Reason::LeaseLost | Reason::CannotStart));
    let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
    let at = clock.show(Instant::of(run.nominal_time.as_ref())?.0);
    Some(format!("The run of {at}{item} {did}{took}{on}{reason}."))
}

/// The message of a run, without the exit code that the first sentence has.
fn quote(run: &pb::Run) -> String {
    let code = run.exit_code.map(|code| format!("exit code {code}")).unwrap_or_default();
    let has_error = run.exit_code.is_some() && !run.output_tail.is_empty();
    let error = if has_error { belfry_diagnosis::output::error(run) } else { run.message.clone() };
    let message = if run.progress.is_empty() { &error } else { &run.progress };
    let rest = message.strip_prefix(&code).filter(|rest| rest.is_empty() || rest.starts_with(": "));
    text::printable(&text::shortened(rest.map_or(message, |rest| rest.trim_start_matches(": ")), QUOTED_MAX))
}

/// Reports whether a fact is a first attempt that began soon after its instant, or after the late creation of its run.
fn is_prompt_start(fact: &pb::Fact, all: &[pb::Fact]) -> bool {
    let at = |fact: &pb::Fact| fact.time.as_ref().map(text::millis);
    let created =
        all.iter().filter(|it| matches!(it.kind(), Kind::Recorded | Kind::Backfilled)).filter_map(at).max();
    let late = fact.duration.as_ref().map_or(0, text::duration_millis);
    let waited = at(fact).zip(created).map_or(late, |(begun, created)| late.min(begun - created));
    fact.kind() == Kind::Begun && fact.attempt <= 1 && waited < LATE_MS
}

/// The sentence of a fact. `None` for one that every run has, or that the first sentence has told.
fn notable(fact: &pb::Fact, is_told: bool, clock: &Clock) -> Option<String> {
    let late = fact.duration.as_ref().map_or(0, text::duration_millis);
    let sentence = match fact.kind() {
        Kind::Nominal if fact.text.is_empty() => return None,
        Kind::Recorded if fact.duration.is_none() => return None,
        // The line about its late record says the same.
        Kind::Held if fact.reason() == Reason::CatchUp => return None,
        Kind::NextInstant | Kind::AttemptDeadline | Kind::NeedsVerdict => return None,
        Kind::Ended if is_told && fact.run.is_empty() => return None,
        Kind::Begun => format!("Attempt {} began, {} after its scheduled time.", fact.attempt, coarse(late)),
        _other => clock.retimed(&fact.sentence),
    };
    let exact = fact.duration.as_ref().map(text::duration).filter(|exact| exact.ends_with("ms"));
    Some(exact.map_or(sentence.clone(), |exact| sentence.replacen(&exact, &coarse(late), 1)))
}

/// The time of a fact. It is empty unless the fact is an event.
fn time(fact: &pb::Fact, clock: &Clock) -> String {
    let time = Instant::of(fact.time.as_ref()).filter(|_| fact.kind() != Kind::StandsFor);
    time.map(|at| clock.show(at.0)).unwrap_or_default()
}

fn cells((time, sentence): (String, String)) -> Vec<Cell> {
    vec![Cell::new(time, Tone::Faint), sentence.into()]
}

/// The sentences about the period, the other problems of the schedule, and its next run.
fn sequel(answer: &pb::RunExplanation, is_told: bool, has_cause: bool, clock: &Clock) -> String {
    let mut sentences = Vec::new();
    if is_told {
        sentences
            .extend(belfry_diagnosis::run::period_sentence(answer).map(|it| clock.retimed(it.trim_start())));
    }
    let is_new = |concern: &&pb::Concern| match concern.cause() {
        Cause::Failing | Cause::NotServed => !has_cause,
        Cause::UnknownOutcome => {
            !has_cause || answer.run.as_ref().is_none_or(|run| run.state() != State::Unknown)
        }
        _other => true,
    };
    sentences.extend(
        answer.concerns.iter().filter(is_new).map(|concern| format!("{}.", clock.retimed(&concern.text))),
    );
    let next = answer.facts.iter().find(|fact| fact.kind() == Kind::NextInstant);
    let next = next.and_then(|fact| Instant::of(fact.time.as_ref())).filter(|at| at.0 > clock.now);
    sentences.extend(next.map(|at| format!("The next run is {}.", clock.away(at.0))));
    sentences.join(" ")
}
