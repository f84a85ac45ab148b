//! Executors for people.

use belfry_sdk::pb;

use super::{ExecutorView, Shown};
use crate::output::{Cell, Row, Tone};
use crate::text;

/// The most characters of a column that has no end of its own.
const COLUMN_MAX: usize = 60;

impl Shown for pb::ExecutorStatus {}

impl ExecutorView {
    /// The handlers, with the number of slots for those that have their own: `command=2,http`.
    fn handlers_in_short(&self) -> String {
        let short = |handler: &String| match self.handler_slots.get(handler) {
            Some(slots) => format!("{handler}={slots}"),
            None => handler.clone(),
        };
        self.handlers.iter().map(short).collect::<Vec<_>>().join(",")
    }
}

impl Row for ExecutorView {
    const OPTIONAL: &'static [&'static str] = &["CREDITS", "SLOTS"];

    fn headers(is_wide: bool) -> Vec<&'static str> {
        let mut headers = vec!["EXECUTOR", "POOL", "RUNNING", "SLOTS", "CREDITS", "STATE", "HANDLERS"];
        if is_wide {
            headers.extend(["NAMESPACES", "LABELS", "VERSION", "ID"]);
        }
        headers
    }

    fn cells(&self, is_wide: bool, _now: i64) -> Vec<Cell> {
        let state = match self.draining {
            true if !self.refusal.is_empty() => Cell::new("token expired", Tone::Bad),
            true => Cell::new("draining", Tone::Open),
            false => Cell::new("ready", Tone::Good),
        };
        let mut cells = vec![
            self.display_name.as_str().into(),
            self.pool.as_str().into(),
            self.running.to_string().into(),
            self.slots.to_string().into(),
            self.credits.to_string().into(),
            state,
            text::shortened(&self.handlers_in_short(), COLUMN_MAX).into(),
        ];
        if is_wide {
            let namespaces =
                if self.namespaces.is_empty() { "*".to_owned() } else { self.namespaces.join(",") };
            cells.push(text::shortened(&namespaces, COLUMN_MAX).into());
            let labels: Vec<_> = self.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
            cells.push(text::shortened(&labels.join(","), COLUMN_MAX).into());
            cells.push(self.version.as_str().into());
            cells.push(self.executor_id.as_str().into());
        }
        cells
    }

    fn name(&self) -> &str {
        &self.executor_id
    }
}
