//! Describes the edit of a calendar: the future entries that it removes, and the fires of schedules that it changes.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use belfry_core::{ScheduleKey, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_timing::{Budget, ChangedFires, Comparison, Removed, Spent, TimeZone, format_clock};

use crate::items::listed;

/// Fires are compared for two years, so that all of next year is covered.
const AHEAD_MS: i64 = 731 * 86_400_000;

/// Number of removed entries that one sentence names: a year of holidays.
const ENTRIES_MAX: usize = 30;

/// Number of differences that one sentence names: three moves.
const CHANGES_MAX: usize = 6;

/// Number of sentences about fires: half a screen.
const SENTENCES_MAX: usize = 10;

/// The most comparisons for one edit, and the [`Budget`] of each. It allows ten moved fires a day, and takes some milliseconds.
const COMPARISONS_MAX: usize = 200;
const QUESTIONS_MAX: u32 = 100_000;

/// A `max_runs` with more runs left than this is ignored, because counting them would use up the budget.
const RUNS_COUNTED_MAX: usize = 1000;

/// The former timing, the passed occurrences and the runs that are left. Schedules with equal keys share one comparison.
type ComparisonKey = (String, Vec<u8>, Option<usize>);

/// A change of a calendar, with its effect on the schedules that were added so far.
#[derive(Debug)]
pub struct CalendarChange {
    calendar: ScheduleKey,
    removed: Removed,
    now: UnixMillis,
    compared: HashMap<ComparisonKey, Result<Option<String>, Spent>>,
    /// The names of the affected schedules, grouped by the text about their fires.
    changed: BTreeMap<String, Vec<String>>,
    unchecked: Vec<String>,
}

impl CalendarChange {
    /// Begins with the entries that the change removes.
    pub fn new(calendar: ScheduleKey, removed: Removed, now: UnixMillis) -> Self {
        Self {
            calendar,
            removed,
            now,
            compared: HashMap::new(),
            changed: BTreeMap::new(),
            unchecked: Vec::new(),
        }
    }

    /// Compares the fires of a schedule that uses the calendar.
    pub fn add(&mut self, schedule: &ScheduleKey, comparison: Comparison<'_>, runs_left: Option<usize>) {
        if comparison.former == comparison.new {
            return;
        }
        let runs_left = runs_left.filter(|left| *left <= RUNS_COUNTED_MAX);
        let inputs = (comparison.former.canonical().to_owned(), comparison.passed.encode(), runs_left);
        if self.compared.len() >= COMPARISONS_MAX && !self.compared.contains_key(&inputs) {
            self.skip(schedule);
            return;
        }
        match self.compared.entry(inputs).or_insert_with(|| compare(comparison, runs_left, self.now.0)) {
            Ok(Some(words)) => self.changed.entry(words.clone()).or_default().push(schedule.to_string()),
            Ok(None) => {}
            Err(Spent) => self.skip(schedule),
        }
    }

    /// Notes a schedule whose fires are not compared.
    pub fn skip(&mut self, schedule: &ScheduleKey) {
        self.unchecked.push(schedule.to_string());
    }

    /// Adds its sentences before the other notes of `answer`. Asks for confirmation if the answer is incomplete, or if entries are
    /// removed and fires change.
    pub fn add_notes(self, answer: &mut pb::Consequences) {
        let Removed { days, working_days, periods } = &self.removed;
        let kinds = [("days", days), ("working days", working_days), ("periods", periods)];
        let mut notes: Vec<_> =
            kinds.into_iter().filter_map(|(kind, entries)| self.loss(kind, entries)).collect();
        answer.incomplete |= !self.unchecked.is_empty();
        answer.needs_confirmation |= answer.incomplete || !(notes.is_empty() || self.changed.is_empty());
        let mut changed = self.changed.iter();
        for (words, names) in changed.by_ref().take(SENTENCES_MAX) {
            notes.push(format!("{} {words}", listed(names.iter().map(String::as_str))));
        }
        let others = listed(changed.flat_map(|(_, names)| names).map(String::as_str));
        if !others.is_empty() {
            notes.push(format!("The fires of {others} change, too."));
        }
        if !self.unchecked.is_empty() {
            let names = listed(self.unchecked.iter().map(String::as_str));
            notes
                .push(format!("The comparison reached its limit, so the fires of {names} were not checked."));
        }
        if self.changed.is_empty() && !self.compared.is_empty() && !answer.incomplete {
            notes.push(format!(
                "The change of calendar {} affects no fire in the next two years.",
                self.calendar
            ));
        }
        answer.notes.splice(0..0, notes);
    }

    fn loss(&self, kind: &str, entries: &BTreeSet<String>) -> Option<String> {
        let mut named = Vec::from_iter(entries.iter().take(ENTRIES_MAX).map(String::as_str)).join(", ");
        if entries.len() > ENTRIES_MAX {
            named.push_str(&format!(" and {} more", entries.len() - ENTRIES_MAX));
        }
        (!entries.is_empty())
            .then(|| format!("Calendar {} loses these coming {kind}: {named}.", self.calendar))
    }
}

/// Describes how the fires of a schedule change, as in "will not fire at …". `None` if they stay.
fn compare(comparison: Comparison<'_>, runs_left: Option<usize>, now: i64) -> Result<Option<String>, Spent> {
    let budget = &mut Budget::new(QUESTIONS_MAX);
    let zone = comparison.new.time_zone().cloned().unwrap_or_else(TimeZone::utc);
    let until = match runs_left {
        Some(count) => comparison.end_of(count, now, now + AHEAD_MS, budget)?,
        None => now + AHEAD_MS,
    };
    let mut added = Vec::from_iter(comparison.has_overdue(now, budget)?.then(|| "at once".to_owned()));
    let mut removed = Vec::new();
    let mut after = now;
    let later = loop {
        match comparison.next(after, until, budget) {
            Ok(None) => break "",
            Ok(Some(_)) if added.len() + removed.len() >= CHANGES_MAX => break " Later fires change, too.",
            Ok(Some(fires)) => {
                let list = if fires.are_added { &mut added } else { &mut removed };
                list.push(in_words(fires, &zone));
                after = fires.last;
            }
            Err(Spent) if after == now => return Err(Spent),
            Err(Spent) => break " Later fires were not checked.",
        }
    };
    Ok(match (added.join(" and ").as_str(), removed.join(" or ").as_str()) {
        ("", "") => None,
        (added, "") => Some(format!("will also fire {added}.{later}")),
        ("", removed) => Some(format!("will not fire {removed}.{later}")),
        (added, removed) => Some(format!("will fire {added}, but not {removed}.{later}")),
    })
}

fn in_words(fires: ChangedFires, zone: &TimeZone) -> String {
    let [first, last] = [fires.first, fires.last].map(|at| format_clock(at, zone));
    if fires.first == fires.last { format!("at {first}") } else { format!("from {first} to {last}") }
}
