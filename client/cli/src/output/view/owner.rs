//! Owners and their declarations for people.

use belfry_sdk::pb;
use pb::declaration::Action;

use super::{DeclarationView, Instant, OwnerView, Shown, enum_name};
use crate::output::{Cell, Printer, Row, Table, Tone};
use crate::{names, text};

impl Shown for pb::Declaration {}
impl Shown for pb::Owner {}

impl OwnerView {
    /// Its versions, and then its schedules.
    pub(crate) fn screen(&self, printer: &Printer, now: i64) -> String {
        let mut facts: Vec<(&'static str, Cell)> =
            vec![("Owner", self.name.as_str().into()), ("Version", self.version_cell())];
        for (index, kept) in self.versions.iter().enumerate() {
            let declared = ago(kept.declare_time.as_ref(), now);
            let mut text =
                format!("{}: {} schedule(s), declared {declared}", kept.version, kept.schedule_count);
            if kept.executor_count > 0 {
                text += &format!(", {} executor(s)", kept.executor_count);
            }
            facts.push((if index == 0 { "Kept" } else { "" }, text.into()));
        }
        if !self.warning.is_empty() {
            facts.push(("Warning", Cell::new(self.warning.clone(), Tone::Open)));
        }
        let row = |entry: &pb::owner::Entry| {
            let state = match entry.retire_time.as_ref() {
                Some(time) => Cell::new(format!("retired {}", ago(Some(time), now)), Tone::Faint),
                None if entry.deleted => Cell::new("deleted", Tone::Bad),
                None => Cell::new("declared", Tone::Good),
            };
            vec![entry.schedule_id.as_str().into(), state, entry.edited_fields.join(",").into()]
        };
        let rows: Vec<_> = self.schedules.iter().map(row).collect();
        let table = printer.lay_out(&mut Table::new(vec!["SCHEDULE", "STATE", "EDITS"]), &rows);
        format!("{}\n{table}", printer.facts(facts))
    }

    fn version_cell(&self) -> Cell {
        let other = self.versions.iter().find(|kept| kept.version != self.version && kept.executor_count > 0);
        if !self.follows_executors
            && let Some(other) = other
        {
            return Cell::new(
                format!("{} (held, although executors declare {})", self.version, other.version),
                Tone::Open,
            );
        }
        if self.version < self.highest_version {
            return Cell::new(
                format!("{} (rolled back from {})", self.version, self.highest_version),
                Tone::Open,
            );
        }
        self.version.to_string().into()
    }
}

impl Row for OwnerView {
    fn headers(_is_wide: bool) -> Vec<&'static str> {
        vec!["OWNER", "VERSION", "SCHEDULES", "DECLARED"]
    }

    fn cells(&self, _is_wide: bool, now: i64) -> Vec<Cell> {
        let in_force =
            self.versions.iter().find(|kept| kept.version == self.version).copied().unwrap_or_default();
        vec![
            names::shown(&self.name).into(),
            self.version_cell(),
            in_force.schedule_count.to_string().into(),
            ago(in_force.declare_time.as_ref(), now).into(),
        ]
    }

    fn name(&self) -> &str {
        &self.name
    }
}

impl DeclarationView {
    /// A row for each schedule. Empty if there is none.
    pub(crate) fn table(&self, printer: &Printer) -> String {
        if self.schedules.is_empty() {
            return String::new();
        }
        let row = |entry: &pb::declaration::Entry| {
            let word = enum_name(entry.action, Action::as_str_name).to_lowercase();
            let result = match entry.action() {
                Action::Unspecified | Action::Unchanged => Cell::new(word, Tone::Faint),
                Action::Created | Action::Updated | Action::Adopted | Action::Restored => {
                    Cell::new(word, Tone::Good)
                }
                Action::Renamed => Cell::new(format!("{word} from {}", entry.formerly), Tone::Good),
                Action::Retired => Cell::new(word, Tone::Open),
            };
            vec![
                entry.schedule_id.as_str().into(),
                result,
                entry.changed_fields.join(",").into(),
                entry.edited_fields.join(",").into(),
            ]
        };
        let rows: Vec<_> = self.schedules.iter().map(row).collect();
        printer.lay_out(&mut Table::new(vec!["SCHEDULE", "RESULT", "FIELDS", "EDITS KEPT"]), &rows)
    }
}

fn ago(time: Option<&prost_types::Timestamp>, now: i64) -> String {
    Instant::of(time).map_or("-".to_owned(), |time| text::relative(time.0, now))
}
