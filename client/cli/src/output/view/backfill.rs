//! Backfills for people.

use std::ops::Deref;

use belfry_document::written;
use belfry_sdk::pb;
use pb::backfill::{Mode, State};
use serde::{Serialize, Serializer};

use super::{Instant, enum_name};
use crate::names;
use crate::output::{Cell, Printer, Row, Tone};
use crate::text;

/// A backfill. Its documents have the first and the last of its instants too, if those are known.
#[derive(Clone, Debug)]
pub(crate) struct BackfillView {
    backfill: pb::Backfill,
    pub(crate) first_time: Option<Instant>,
    pub(crate) last_time: Option<Instant>,
}

impl From<pb::Backfill> for BackfillView {
    fn from(backfill: pb::Backfill) -> Self {
        Self { backfill, first_time: None, last_time: None }
    }
}

impl Deref for BackfillView {
    type Target = pb::Backfill;

    fn deref(&self) -> &pb::Backfill {
        &self.backfill
    }
}

impl Serialize for BackfillView {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let document = written(&self.backfill).with("first_time", self.first_time);
        document.with("last_time", self.last_time).serialize(serializer)
    }
}

impl BackfillView {
    /// `SCHEDULE/NUMBER`, as commands take it.
    pub(crate) fn short_name(&self) -> String {
        names::shown(&self.name)
    }

    pub(crate) fn is_running(&self) -> bool {
        self.state() == State::Running
    }

    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.state(), State::Completed | State::Cancelled)
    }

    /// The number of instants that have been dealt with.
    pub(crate) fn done(&self) -> u64 {
        self.present_count + self.succeeded_count + self.unsuccessful_count + self.not_started_count
    }

    /// Its progress in a line.
    pub(crate) fn progress(&self) -> String {
        let paused = match self.state() == State::Paused {
            true => format!("; paused by {}: {}", self.changed_by, self.change_reason),
            false => String::new(),
        };
        format!("{} of {} done: {}{paused}", self.done(), self.instant_count, self.outcomes())
    }

    /// The reason why it did not succeed, if it has ended so.
    pub(crate) fn shortcoming(&self) -> Option<String> {
        if self.state() == State::Cancelled {
            return Some(format!("was cancelled by {}: {}", self.changed_by, self.change_reason));
        }
        match self.unsuccessful_count + self.not_started_count {
            0 => None,
            count => Some(format!(
                "has {count} run(s) that did not succeed: `belfry run list` of its schedule shows them"
            )),
        }
    }

    fn outcomes(&self) -> String {
        let mut parts = vec![
            format!("{} succeeded", self.succeeded_count),
            format!("{} unsuccessful", self.unsuccessful_count),
            format!("{} not started", self.not_started_count),
        ];
        if self.present_count > 0 {
            parts.push(format!(
                "{} left alone because they ran or may have, are under way or were cancelled",
                self.present_count
            ));
        }
        parts.join(", ")
    }

    /// All about it.
    pub(crate) fn screen(&self, printer: &Printer, now: i64) -> String {
        let time =
            |time: &Option<_>| Instant::of(time.as_ref()).map_or("-".to_owned(), |time| time.to_string());
        let which = match Mode::try_from(self.mode) {
            Ok(Mode::Reprocess) => "all, including those that ran".to_owned(),
            Ok(Mode::Missing | Mode::Unspecified) if self.include_failed => {
                "those that never began or failed".to_owned()
            }
            Ok(Mode::Missing | Mode::Unspecified) => {
                "those that never began (--reprocess runs all)".to_owned()
            }
            Err(newer) => newer.0.to_string(),
        };
        let mut facts: Vec<(&'static str, Cell)> = Vec::new();
        if !self.name.is_empty() {
            facts.push(("Backfill", self.short_name().into()));
            facts.push(("State", self.state_cell()));
        }
        if !self.repair_name.is_empty() {
            facts.push(("Part of repair", names::shown(&self.repair_name).into()));
        }
        facts.push((
            "Range",
            format!("from {} to before {}", time(&self.start_time), time(&self.end_time)).into(),
        ));
        facts.push(("Instants", format!("{}; the backfill runs {which}", self.instant_count).into()));
        facts.extend(self.first_time.map(|time| ("First", time.to_string().into())));
        facts.extend(self.last_time.map(|time| ("Last", time.to_string().into())));
        if !self.name.is_empty() {
            let done = format!("{} of {}: {}", self.done(), self.instant_count, self.outcomes());
            facts.push(("Done", done.into()));
        }
        facts.push(("Reason", format!("{} ({})", text::shortened(&self.reason, 200), self.actor).into()));
        if !self.name.is_empty()
            && let Some(time) = Instant::of(self.create_time.as_ref())
        {
            facts.push(("Created", format!("{time} ({})", text::relative(time.0, now)).into()));
        }
        if !self.changed_by.is_empty() || !self.change_reason.is_empty() {
            let change = format!("by {}: {}", self.changed_by, text::shortened(&self.change_reason, 200));
            facts.push(("Changed", change.into()));
        }
        printer.facts(facts)
    }

    fn state_cell(&self) -> Cell {
        let tone = match State::try_from(self.state) {
            Ok(State::Running | State::Paused) => Tone::Open,
            Ok(State::Completed) if self.shortcoming().is_none() => Tone::Good,
            Ok(State::Completed | State::Cancelled) => Tone::Bad,
            Ok(State::Unspecified) | Err(_) => Tone::Plain,
        };
        Cell::new(enum_name(self.state, State::as_str_name), tone)
    }
}

impl Row for BackfillView {
    const OPTIONAL: &'static [&'static str] = &["OK", "REASON", "BEFORE"];

    fn headers(_is_wide: bool) -> Vec<&'static str> {
        vec!["BACKFILL", "STATE", "FROM", "BEFORE", "DONE", "OK", "NOT OK", "REASON"]
    }

    fn cells(&self, _is_wide: bool, _now: i64) -> Vec<Cell> {
        let time =
            |time: &Option<_>| Instant::of(time.as_ref()).map_or("-".to_owned(), |time| time.to_string());
        vec![
            self.short_name().into(),
            self.state_cell(),
            time(&self.start_time).into(),
            time(&self.end_time).into(),
            format!("{}/{}", self.done(), self.instant_count).into(),
            self.succeeded_count.to_string().into(),
            (self.unsuccessful_count + self.not_started_count).to_string().into(),
            text::shortened(&self.reason, 60).into(),
        ]
    }

    fn name(&self) -> &str {
        &self.name
    }
}
