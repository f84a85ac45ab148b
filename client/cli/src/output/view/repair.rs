//! Repairs for people.

use belfry_sdk::pb::{self, repair_status::State};

use super::{Instant, RepairView, enum_name};
use crate::output::{Cell, Printer, Row, Table, Tone};
use crate::{names, text};

impl RepairView {
    /// All about it.
    pub(crate) fn screen(&self, printer: &Printer, now: i64) -> String {
        let when = |time: &Option<_>| {
            Instant::of(time.as_ref()).map(|time| format!("{time} ({})", text::relative(time.0, now)))
        };
        let mut facts: Vec<(&'static str, Cell)> = vec![
            ("Repair", names::shown(&self.name).into()),
            ("State", state_cell(self.state)),
            ("Reason", format!("{} ({})", text::shortened(&self.reason, 200), self.actor).into()),
        ];
        facts.extend(when(&self.start_time).map(|time| ("Started", time.into())));
        facts.extend(when(&self.end_time).map(|time| ("Ended", time.into())));
        facts.push(("Progress", self.summary.clone().into()));
        let rows: Vec<_> = self.parts.iter().map(cells).collect();
        let table = printer.lay_out(&mut Table::new(vec!["SCHEDULE", "STATE", "DONE", "WHY"]), &rows);
        let more = match self.part_count.saturating_sub(rows.len() as u64) {
            0 => String::new(),
            more => format!("and {more} more\n"),
        };
        let mut steps: Vec<_> = self.parts.iter().flat_map(|part| &part.steps).map(names::step).collect();
        steps.dedup();
        let next = if steps.is_empty() {
            String::new()
        } else {
            format!("\nLeft for you\n{}", printer.items(&steps))
        };
        format!("{}\n{table}{more}{next}", printer.facts(facts))
    }
}

impl Row for RepairView {
    const OPTIONAL: &'static [&'static str] = &["REASON", "BY"];

    fn headers(_is_wide: bool) -> Vec<&'static str> {
        vec!["REPAIR", "STATE", "BY", "REASON", "PROGRESS"]
    }

    fn cells(&self, _is_wide: bool, _now: i64) -> Vec<Cell> {
        vec![
            names::shown(&self.name).into(),
            state_cell(self.state),
            self.actor.clone().into(),
            text::shortened(&self.reason, 40).into(),
            self.summary.clone().into(),
        ]
    }

    fn name(&self) -> &str {
        &self.name
    }
}

fn cells(part: &pb::repair_status::Part) -> Vec<Cell> {
    let done = format!("{}/{}", part.succeeded_count, part.run_count);
    vec![names::shown(&part.schedule).into(), state_cell(part.state), done.into(), part.text.clone().into()]
}

fn state_cell(state: i32) -> Cell {
    let tone = match State::try_from(state) {
        Ok(State::Running | State::Waiting) => Tone::Open,
        Ok(State::Completed) => Tone::Good,
        Ok(State::Failed | State::Stopped) => Tone::Bad,
        Ok(State::Unspecified) | Err(_) => Tone::Plain,
    };
    Cell::new(enum_name(state, State::as_str_name), tone)
}
