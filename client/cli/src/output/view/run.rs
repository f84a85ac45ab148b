//! Runs for people.

use std::ops::Deref;
use std::time::Duration;

use belfry_diagnosis::deadline;
use belfry_diagnosis::words::reason_in_words;
use belfry_document::written;
use belfry_sdk::pb;
use pb::run::{Reason, State, Trigger};
use serde::{Serialize, Serializer};

use super::{Instant, enum_name};
use crate::names;
use crate::output::{Cell, Printer, Row, Table, Tone};
use crate::text;

/// A run. Its documents have `lateness` too: begin time − scheduled time.
#[derive(Clone, Debug)]
pub(crate) struct RunView {
    run: pb::Run,
    /// The attempts that its schedule allows, if that is known.
    pub(crate) attempts_max: Option<u32>,
}

impl From<pb::Run> for RunView {
    fn from(run: pb::Run) -> Self {
        Self { run, attempts_max: None }
    }
}

impl Deref for RunView {
    type Target = pb::Run;

    fn deref(&self) -> &pb::Run {
        &self.run
    }
}

impl Serialize for RunView {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        written(&self.run).with("lateness", self.lateness().map(exact)).serialize(serializer)
    }
}

/// A decision in words: who made it, when and why.
pub(super) fn in_words(verdict: &pb::Verdict, now: i64) -> String {
    let time = Instant::of(verdict.time.as_ref());
    let when = time.map(|time| format!(" {}", text::relative(time.0, now))).unwrap_or_default();
    let by = if verdict.actor.is_empty() { String::new() } else { format!("by {}", verdict.actor) };
    text::shortened(&format!("{by}{when}: {}", verdict.reason), 1024)
}

/// The position of BEGUN among the columns.
const BEGUN: usize = 3;

impl RunView {
    /// The headers of [`Self::log_cells`].
    pub(crate) fn log_headers() -> Vec<&'static str> {
        let mut headers = Self::headers(false);
        headers.remove(BEGUN);
        headers
    }

    /// A row of a log. It has no column with the time since, because a log is read later too.
    pub(crate) fn log_cells(&self, now: i64) -> Vec<Cell> {
        let mut cells = self.cells(false, now);
        cells.remove(BEGUN);
        cells
    }

    /// `SCHEDULE/RUN`, as commands take it.
    pub(crate) fn short_name(&self) -> String {
        names::shown(&self.name)
    }

    /// Returns true once only an operator's verdict can change the run.
    pub(crate) fn has_ended(&self) -> bool {
        !matches!(State::try_from(self.state), Ok(State::Due | State::Running | State::Unspecified))
    }

    /// Returns true for a run that did its work.
    pub(crate) fn has_succeeded(&self) -> bool {
        self.state == i32::from(State::Succeeded)
    }

    /// Returns true for a run that waits to begin.
    pub(crate) fn is_due(&self) -> bool {
        self.state == i32::from(State::Due)
    }

    /// The time of the next attempt and the number of the one that failed, for a run between two attempts.
    pub(crate) fn next_attempt(&self) -> Option<(Instant, u32)> {
        let time = Instant::of(self.next_attempt_time.as_ref())?;
        if self.is_due() { Some((time, self.attempt)) } else { None }
    }

    /// The state, as the contract writes it.
    pub(crate) fn state_name(&self) -> String {
        enum_name(self.state, State::as_str_name)
    }

    pub(crate) fn state_cell(&self) -> Cell {
        Cell::new(self.state_name(), state_tone(self.state))
    }

    fn trigger_name(&self) -> String {
        enum_name(self.trigger, Trigger::as_str_name)
    }

    /// `2 of 4`, where it may have more than one.
    fn attempts(&self) -> Option<String> {
        match (self.attempt, self.attempts_max) {
            (0, _) => None,
            (attempt, Some(max)) if max > 1 => Some(format!("{attempt} of {}", max.max(attempt))),
            (attempt, Some(_) | None) => Some(attempt.to_string()),
        }
    }

    /// The name of its executor beside the id: `web-7 (01MA9TBS07WNBAGQ9MRVN7YE1W)`.
    fn executor_in_words(&self) -> String {
        match self.executor_name.as_str() {
            "" => self.executor.clone(),
            name => format!("{name} ({})", self.executor),
        }
    }

    /// Where the whole output is, as `scp` takes it: `web-7:/var/lib/belfry/outputs/…`.
    pub(crate) fn output_file_in_words(&self) -> Option<String> {
        let pb::OutputFile { host, path, missing_bytes } = self.output_file.as_ref()?;
        let place = text::shortened(&format!("{host}:{path}"), 5000);
        Some(match missing_bytes {
            0 => place,
            bytes => format!("{place} (without {bytes} bytes that could not be kept)"),
        })
    }

    fn took(&self, now: i64) -> Option<Duration> {
        let begin_time = Instant::of(self.begin_time.as_ref())?;
        Some(between(begin_time, Instant::of(self.end_time.as_ref()).unwrap_or(Instant(now))))
    }

    fn lateness(&self) -> Option<Duration> {
        Some(between(Instant::of(self.scheduled_time.as_ref())?, Instant::of(self.begin_time.as_ref())?))
    }

    fn remark(&self) -> String {
        // The handler for commands says it in its message too.
        let exit = self.exit_code.filter(|code| *code != 0).map(|code| format!("exit code {code}"));
        let exit = exit.filter(|exit| !self.message.contains(exit));
        let merged =
            (!self.merged_into.is_empty()).then(|| format!("into {}", text::short_name(&self.merged_into)));
        let retry =
            Instant::of(self.next_attempt_time.as_ref()).map(|time| format!("next attempt at {time}"));
        let cancel = (self.cancel.is_some() && !self.has_ended()).then(|| "being cancelled".to_owned());
        let progress = Some(self.progress.clone()).filter(|progress| !progress.is_empty());
        let parts = [
            self.missed_deadline
                .as_ref()
                .map(|it| format!("deadline missed by {}", deadline::in_words(it.lateness))),
            Some(self.message.clone()).filter(|message| !message.is_empty()),
            exit,
            merged,
            retry,
            cancel,
            progress,
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
    }

    /// The end of its output, for a terminal.
    fn output_lines(&self) -> Vec<String> {
        // One broken byte must not hide the rest.
        let output = String::from_utf8_lossy(&self.output_tail);
        // A carriage return alone would write over what stands before it.
        let lines = output.replace("\r\n", "\n");
        lines.trim_end_matches('\n').split_terminator(['\n', '\r']).map(text::printable).collect()
    }

    /// The output of a run that has ended, and one line about its end. `-o wide` adds its facts.
    pub(crate) fn result(&self, printer: &Printer, now: i64) -> String {
        let output: String = self.output_lines().iter().map(|line| format!("{line}\n")).collect();
        let state = self.state_name().replace('_', " ");
        let (first, rest) = state.split_at(1);
        let took =
            self.took(now).map(|took| format!(" in {}", text::rough(millis_of(took)))).unwrap_or_default();
        let on =
            if self.executor_name.is_empty() { String::new() } else { format!(" on {}", self.executor_name) };
        let code = self.exit_code.filter(|code| *code != 0).map(|code| format!("exit code {code}"));
        // The message of a command repeats the last line of its output.
        let is_repeated =
            !output.is_empty() && code.as_ref().is_some_and(|code| self.message.starts_with(code));
        let why = match self.message.as_str() {
            _ if is_repeated => code,
            "" if self.has_succeeded() => None,
            "" => reason_in_words(self.reason).map(str::to_owned).or(code),
            message => Some(text::shortened(message, 1024)),
        };
        let why = why.map(|why| format!(": {why}")).unwrap_or_default();
        let end = text::printable(&format!("{first}{}{took}{on}{why}.", rest.to_lowercase()));
        let facts = if printer.is_wide() { format!("\n{}", self.facts(printer, now)) } else { String::new() };
        format!("{output}{}\n{facts}", printer.fitted(&end))
    }

    /// All facts about the run and its output, for a screen.
    pub(crate) fn details(&self, printer: &Printer, now: i64) -> String {
        let mut text = self.facts(printer, now);
        if !self.output_tail.is_empty() {
            text.push_str("\nOutput (the last 64 KiB at most)\n");
            text.extend(self.output_lines().iter().map(|line| format!("  {line}\n")));
        } else if let Some(note) = belfry_diagnosis::output::note(self) {
            text.push_str(&format!("\n{note}\n"));
        }
        text
    }

    fn facts(&self, printer: &Printer, now: i64) -> String {
        let time = |time: &Option<_>| {
            let time = Instant::of(time.as_ref())?;
            Some(Cell::from(format!("{time} ({})", text::relative(time.0, now))))
        };
        let some = |text: &str| (!text.is_empty()).then(|| Cell::from(text));
        let window = if self.merged_count > 0 { Instant::of(self.window_start_time.as_ref()) } else { None };
        let window =
            window.map(|start| format!("all instants after {start}: {} merged into it", self.merged_count));
        let missed = self.missed_deadline.as_ref().and_then(|missed| {
            let due = Instant::of(missed.due_time.as_ref())?;
            Some(Cell::new(format!("{due}, missed by {}", deadline::in_words(missed.lateness)), Tone::Bad))
        });
        let rows: Vec<Vec<Cell>> = [
            ("Run", some(&self.short_name())),
            ("State", Some(self.state_cell())),
            ("Reason", reason_in_words(self.reason).map(Cell::from)),
            ("Progress", some(&text::shortened(&self.progress, 1024))),
            ("Message", some(&text::shortened(&self.message, 1024))),
            ("Exit code", self.exit_code.map(|code| code.to_string().into())),
            (
                "Trigger",
                some(&match self.actor.as_str() {
                    "" => self.trigger_name(),
                    actor => format!("{} by {actor}", self.trigger_name()),
                }),
            ),
            ("Parameters", some(&belfry_schedule::words::pairs(&self.params))),
            ("Repeats", some(&names::shown(&self.repeats))),
            ("Repeated because", some(&text::shortened(&self.repeat_reason, 1024))),
            ("Repeated by", some(&names::shown(&self.repeated_by))),
            ("Nominal", time(&self.nominal_time)),
            ("Scheduled", time(&self.scheduled_time.filter(|time| Some(*time) != self.nominal_time))),
            ("Begun", time(&self.begin_time)),
            ("Lateness", self.lateness().map(exact).map(Cell::from)),
            ("Ended", time(&self.end_time)),
            ("Deadline", missed),
            ("Took", self.took(now).map(exact).map(Cell::from)),
            ("Stands for", window.map(Cell::from)),
            ("Merged into", some(&self.merged_into)),
            ("Attempt", self.attempts().map(Cell::from)),
            ("Next attempt", time(&self.next_attempt_time)),
            ("Cancel", self.cancel.as_ref().map(|verdict| in_words(verdict, now).into())),
            ("Resolution", self.resolution.as_ref().map(|verdict| in_words(verdict, now).into())),
            ("Backfill", some(&self.backfill)),
            ("Executor", some(&self.executor_in_words())),
            ("Whole output", self.output_file_in_words().map(Cell::from)),
            ("Fencing token", (self.fencing_token > 0).then(|| self.fencing_token.to_string().into())),
            ("Period key", some(&self.period_key)),
            (
                "Idempotency key",
                if self.idempotency_key == self.period_key { None } else { some(&self.idempotency_key) },
            ),
            ("Generation", Some(self.schedule_generation.to_string().into())),
        ]
        .into_iter()
        .filter_map(|(label, value)| Some(vec![Cell::new(label, Tone::Faint), value?]))
        .collect();
        printer.lay_out(&mut Table::plain(), &rows)
    }
}

impl Row for RunView {
    const OPTIONAL: &'static [&'static str] = &["LATE", "TOOK", "BEGUN"];

    fn headers(is_wide: bool) -> Vec<&'static str> {
        let mut headers = vec!["RUN", "STATE", "REASON", "BEGUN", "LATE", "TOOK", "REMARK"];
        if is_wide {
            headers.extend(["TRIGGER", "ATTEMPT", "EXECUTOR", "TOKEN"]);
        }
        headers
    }

    fn cells(&self, is_wide: bool, now: i64) -> Vec<Cell> {
        let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
        let late = self.lateness().map(millis_of).map(text::rough);
        let took = self.took(now).map(millis_of).map(text::rough);
        let mut cells: Vec<Cell> = vec![
            self.short_name().into(),
            self.state_cell(),
            or_dash((self.reason != 0).then(|| enum_name(self.reason, Reason::as_str_name))).into(),
            or_dash(Instant::of(self.begin_time.as_ref()).map(|time| text::relative(time.0, now))).into(),
            or_dash(late).into(),
            or_dash(took).into(),
            Cell::long(&self.remark(), 60),
        ];
        if is_wide {
            cells.push(self.trigger_name().into());
            cells.push(self.attempt.to_string().into());
            cells.push(or_dash(Some(self.executor_in_words()).filter(|name| !name.is_empty())).into());
            cells.push(self.fencing_token.to_string().into());
        }
        cells
    }

    fn name(&self) -> &str {
        &self.name
    }
}

/// The colour of a state.
fn state_tone(state: i32) -> Tone {
    match State::try_from(state) {
        Ok(State::Succeeded) => Tone::Good,
        Ok(State::Due | State::Running) => Tone::Open,
        Ok(State::Failed | State::TimedOut | State::Unknown | State::Expired) => Tone::Bad,
        Ok(State::Skipped | State::Merged | State::Cancelled) => Tone::Faint,
        Ok(State::Unspecified) | Err(_) => Tone::Plain,
    }
}

/// The time from one instant to a later one, or zero if it is earlier.
fn between(from: Instant, to: Instant) -> Duration {
    Duration::from_millis(u64::try_from(to.0.saturating_sub(from.0)).unwrap_or(0))
}

fn exact(duration: Duration) -> String {
    belfry_timing::format_duration(duration)
}

fn millis_of(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run() -> pb::Run {
        pb::Run {
            name: "namespaces/n/schedules/s/runs/2026-11-23T02:00:00Z".into(),
            state: State::Failed.into(),
            trigger: Trigger::Timer.into(),
            nominal_time: Some(text::timestamp(10_000)),
            scheduled_time: Some(text::timestamp(10_000)),
            begin_time: Some(text::timestamp(11_250)),
            end_time: Some(text::timestamp(14_250)),
            attempt: 1,
            fencing_token: 9,
            exit_code: Some(3),
            message: "no space left".into(),
            output_tail: b"one\ntwo\n".to_vec().into(),
            ..Default::default()
        }
    }

    #[test]
    fn rows_say_how_late_and_why() {
        let view = RunView::from(run());
        let expected: Vec<Cell> = vec![
            "n/s/2026-11-23T02:00:00Z".into(),
            Cell::new("FAILED", Tone::Bad),
            "-".into(),
            "3s ago".into(),
            "1s".into(),
            "3s".into(),
            Cell::long("no space left; exit code 3", 60),
        ];
        assert_eq!(view.cells(false, 14_250), expected);
        assert_eq!(RunView::headers(false)[BEGUN], "BEGUN");
        assert_eq!(view.log_cells(14_250), [&expected[..BEGUN], &expected[BEGUN + 1..]].concat());
        assert!(view.has_ended() && !view.has_succeeded());
    }

    #[test]
    fn documents_hold_text_output_and_lateness() {
        let json = serde_json::to_string(&RunView::from(run())).unwrap();
        for part in [
            r#""state":"FAILED""#,
            r#""begin_time":"1970-01-01T00:00:11.250Z""#,
            r#""lateness":"1s250ms""#,
            r#""exit_code":3"#,
            r#""output_tail":"one\ntwo\n""#,
        ] {
            assert!(json.contains(part), "{part} in {json}");
        }
    }

    #[test]
    fn what_was_decided_and_what_comes_next_is_shown() {
        let verdict = |reason: &str| {
            Some(pb::Verdict { actor: "anna".into(), reason: reason.into(), time: Some(text::timestamp(0)) })
        };
        let mut view = RunView::from(pb::Run {
            state: State::Due.into(),
            cancel: verdict("wrong data"),
            resolution: verdict("looked there"),
            next_attempt_time: Some(text::timestamp(20_000)),
            backfill: "7".into(),
            progress: "half".into(),
            ..run()
        });
        assert_eq!(
            view.remark(),
            "no space left; exit code 3; next attempt at 1970-01-01T00:00:20Z; being cancelled; half"
        );
        view.attempts_max = Some(4);
        let screen = view.details(&Printer::new(crate::output::Format::Table, true), 10_000);
        for line in [
            "Progress       half",
            "Attempt        1 of 4",
            "Next attempt   1970-01-01T00:00:20Z (in 10s)",
            "Cancel         by anna 10s ago: wrong data",
            "Resolution     by anna 10s ago: looked there",
            "Backfill       7",
        ] {
            assert!(screen.contains(line), "{line} in\n{screen}");
        }
        let json = serde_json::to_string(&view).unwrap();
        assert!(
            json.contains(r#""cancel":{"actor":"anna","reason":"wrong data","time":"1970-01-01T00:00:00Z"}"#)
        );
    }

    #[test]
    fn every_reason_has_words() {
        for reason in 1..=17 {
            let words = reason_in_words(reason).unwrap();
            assert!(!words.contains("does not know"), "{reason}: {words}");
        }
        assert_eq!(reason_in_words(0), None);
    }
}
