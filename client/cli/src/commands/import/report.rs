//! The report of an import: a table or a document on stdout; remarks, reasons and totals on stderr.

use std::collections::BTreeMap;

use belfry_import::{Fate, Import, ImportArgs, Mailto, Outcome, Plan, Rejected, Remarks};
use serde::Serialize;

use crate::commands::Context;
use crate::exit::{Exit, Failure};
use crate::output::{Cell, Row, Tone, prose, warning};
use crate::{names, text};

/// Places named in one remark: the rest is counted.
const PLACES_SHOWN: usize = 8;
/// Differing fires shown per schedule. Documents have more of them.
const DIFFERENCES_SHOWN: usize = 3;

#[derive(Debug, Serialize)]
struct Document<'a> {
    schedules: &'a [Plan],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    channels: &'a [Mailto],
    not_imported: &'a [Rejected],
    summary: Summary,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
struct Summary {
    same: usize,
    changed: usize,
    not_imported: usize,
}

impl std::fmt::Display for Summary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let total = self.same + self.changed + self.not_imported;
        let word = if total == 1 { "schedule" } else { "schedules" };
        write!(
            f,
            "{total} {word}: {} same, {} with changed meaning, {} not imported",
            self.same, self.changed, self.not_imported
        )
    }
}

/// An import, to be shown.
pub(super) struct Report<'a>(pub(super) &'a Import);

impl Report<'_> {
    /// Writes everything but the verdict.
    pub(super) fn write(&self, context: &Context, now: i64) -> Result<(), Failure> {
        for Rejected { place, text, reason } in &self.0.rejected {
            prose(&format!("{place}: not imported: {text}: {reason}"));
        }
        self.0.remarks.iter().for_each(|remark| prose(remark));
        for (remark, places) in self.grouped() {
            prose(&format!("{}: {remark}", shown(&places)));
        }
        self.0.plans.iter().for_each(|plan| say_differences(plan, &self.called(plan)));
        self.0.channels.iter().for_each(say_channel);
        let summary = self.summary();
        let document = Document {
            schedules: &self.0.plans,
            channels: &self.0.channels,
            not_imported: &self.0.rejected,
            summary,
        };
        let names: Vec<&str> = self.0.plans.iter().map(|plan| plan.name.as_str()).collect();
        context.printer.one(&document, &names.join("\n"), |printer| {
            let is_wide = printer.is_wide();
            let rows: Vec<_> = self.0.plans.iter().map(|plan| plan.cells(is_wide, now)).collect();
            let mut table = Plan::empty_table(is_wide);
            if rows.is_empty() { String::new() } else { printer.lay_out(&mut table, &rows) }
        })?;
        prose(&summary.to_string());
        Ok(())
    }

    /// Writes the results of the channels, after a plan that was written without them.
    pub(super) fn say_results_of_channels(&self) {
        self.0.channels.iter().filter(|channel| channel.result.is_some()).for_each(say_channel);
    }

    /// Fails with exit code 1 if the schedules differ from their source.
    pub(super) fn verdict(&self, args: &ImportArgs) -> Result<(), Failure> {
        let outcomes =
            |wanted: Outcome| self.0.plans.iter().filter(|plan| plan.result == Some(wanted)).count();
        let changed = match (args.apply, args.accept_changes) {
            (_, true) => 0,
            (true, false) => outcomes(Outcome::LeftOut),
            (false, false) => self.summary().changed,
        };
        let problems = [
            (self.0.rejected.len(), "cannot be imported, see above"),
            (changed, "with changed meaning, see above: --accept-changes creates them"),
            (outcomes(Outcome::SourceChanged), "whose source has changed since: --update changes them"),
            (
                outcomes(Outcome::NameTaken),
                "whose name is taken by a schedule that was not imported: choose a --prefix, or --overwrite it",
            ),
            (
                outcomes(Outcome::ChangedHere),
                "that were edited after the import, or have other executors: --overwrite changes them",
            ),
        ];
        let problems: Vec<String> = problems
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, what)| format!("{count} schedule(s) {what}"))
            .collect();
        if problems.is_empty() { Ok(()) } else { Err(Failure::new(Exit::Failed, problems.join("; "))) }
    }

    fn summary(&self) -> Summary {
        let planned = || self.0.plans.iter().filter(|plan| plan.result != Some(Outcome::Failed));
        let (total, same) = (planned().count(), planned().filter(|plan| plan.is_same()).count());
        Summary {
            same,
            changed: total - same,
            not_imported: self.0.rejected.len() + self.0.plans.len() - total,
        }
    }

    /// The name of a plan for people: that of its schedule, or its place in the input.
    fn called(&self, plan: &Plan) -> String {
        if self.0.origin.has_names { names::shown(&plan.name) } else { plan.place.clone() }
    }

    /// Groups equal remarks of several plans, each with their places.
    fn grouped(&self) -> Vec<(String, Vec<String>)> {
        let mut order = Vec::new();
        let mut places: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for plan in &self.0.plans {
            for remark in said_of(plan) {
                if !places.contains_key(&remark) {
                    order.push(remark.clone());
                }
                places.entry(remark).or_default().push(self.called(plan));
            }
        }
        order.into_iter().filter_map(|remark| places.remove(&remark).map(|places| (remark, places))).collect()
    }
}

fn said_of(plan: &Plan) -> Vec<String> {
    let Remarks { changes, not_carried, notes } = &plan.remarks;
    let changes = changes.iter().map(|change| format!("changed: {}: {}", change.field, change.meaning));
    let not_carried =
        (!not_carried.is_empty()).then(|| format!("changed: not carried: {}", not_carried.join(", ")));
    let notes = notes.iter().map(|note| format!("note: {note}"));
    changes.chain(not_carried).chain(notes).collect()
}

/// Shortens a list of places: `line 3, line 5 and 12 more`.
fn shown(places: &[String]) -> String {
    // A file is named once for its lines in a row.
    let mut file = None;
    let short = places.iter().take(PLACES_SHOWN).map(|place| match place.rsplit_once(" line ") {
        Some((own, number)) if file.replace(own) == Some(own) => format!("line {number}"),
        _ => place.clone(),
    });
    let named = short.collect::<Vec<_>>().join(", ");
    match places.len().saturating_sub(PLACES_SHOWN) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

fn say_differences(plan: &Plan, name: &str) {
    let mut reason = "";
    for difference in plan.differences.iter().take(DIFFERENCES_SHOWN) {
        let why = match difference.reason() {
            same if same == reason => String::new(),
            other => format!(": {other}"),
        };
        reason = difference.reason();
        prose(&format!("{name}: changed: fires {difference}{why}"));
    }
    match plan.differences.len().saturating_sub(DIFFERENCES_SHOWN) {
        0 => {}
        more => prose(&format!("{name}: changed: more fires differ ({more}); -o json lists them")),
    }
}

fn say_channel(channel: &Mailto) {
    let subject = format!("channel {} for {}", names::shown(&channel.name), channel.to.join(", "));
    match channel.result {
        None => prose(&format!(
            "{subject}: would be created, if the nodes have a mail server (`[mail]` in their configuration)"
        )),
        Some(Fate::Created) => prose(&format!("{subject}: created")),
        Some(Fate::Exists) => prose(&format!("{subject}: exists, and was left as it is")),
        Some(Fate::LeftOut) => prose(&format!("{subject}: left out, like its schedules")),
        Some(Fate::Refused) => {
            warning(&format!(
                "{subject}: refused, so no mail is sent: {}; fix that, and import again",
                channel.reason
            ));
        }
    }
}

fn cell(outcome: Outcome) -> Cell {
    match outcome {
        Outcome::Created => Cell::new("created, paused", Tone::Good),
        Outcome::TakenOver => Cell::new("taken over", Tone::Good),
        Outcome::Unchanged => Cell::new("unchanged", Tone::Faint),
        Outcome::Updated => Cell::new("updated", Tone::Good),
        Outcome::SourceChanged => Cell::new("source changed", Tone::Bad),
        Outcome::ChangedHere => Cell::new("changed here", Tone::Bad),
        Outcome::NameTaken => Cell::new("name taken", Tone::Bad),
        Outcome::LeftOut => Cell::new("left out", Tone::Open),
        Outcome::Failed => Cell::new("failed", Tone::Bad),
    }
}

impl Row for Plan {
    const OPTIONAL: &'static [&'static str] = &["COMMAND", "NEXT", "WHERE"];

    fn headers(is_wide: bool) -> Vec<&'static str> {
        let mut headers = vec!["WHERE", "SCHEDULE", "RESULT", "MEANING", "TIMING", "ZONE", "NEXT", "COMMAND"];
        if is_wide {
            headers.insert(7, "AFTER THAT");
        }
        headers
    }

    fn cells(&self, is_wide: bool, now: i64) -> Vec<Cell> {
        let result = self.result.map_or_else(|| "would create".into(), cell);
        let meaning =
            if self.is_same() { Cell::new("same", Tone::Good) } else { Cell::new("changed", Tone::Bad) };
        let next = self.next.first();
        let next =
            next.map_or("never".to_owned(), |time| format!("{time} ({})", text::relative(time.0, now)));
        let mut cells: Vec<Cell> = vec![
            self.place.as_str().into(),
            names::shown(&self.name).into(),
            result,
            meaning,
            self.shown_timing().into(),
            self.time_zone.as_str().into(),
            next.into(),
            text::shortened(&self.command, 50).into(),
        ];
        if is_wide {
            let later: Vec<String> = self.next.iter().skip(1).take(2).map(ToString::to_string).collect();
            cells.insert(7, later.join(" ").into());
        }
        cells
    }

    fn name(&self) -> &str {
        &self.name
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_places_are_counted() {
        let places: Vec<String> = (1..=20).map(|line| format!("line {line}")).collect();
        assert_eq!(shown(&places[..2]), "line 1, line 2");
        assert_eq!(
            shown(&["a line 1", "a line 4", "b line 2"].map(str::to_owned)),
            "a line 1, line 4, b line 2"
        );
        assert!(shown(&places).ends_with("line 8 and 12 more"));
    }

    #[test]
    fn the_sum_is_one_line() {
        let summary = Summary { same: 9, changed: 2, not_imported: 1 };
        assert_eq!(summary.to_string(), "12 schedules: 9 same, 2 with changed meaning, 1 not imported");
    }
}
