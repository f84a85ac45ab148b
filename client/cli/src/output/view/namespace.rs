//! Namespaces for people.

use belfry_sdk::pb;

use super::{NamespaceView, Shown, described};
use crate::output::{Cell, Printer, Row};
use crate::text;

impl Shown for pb::Namespace {}

impl NamespaceView {
    /// All about it.
    pub(crate) fn screen(&self, printer: &Printer, now: i64) -> String {
        let of = |used: u64, limit: u64| match limit {
            0 => format!("{used}, no limit"),
            limit => format!("{used} of {limit}"),
        };
        let spread = self.spread.as_ref().map(text::duration);
        let spread = spread.unwrap_or_else(|| "none, unless a schedule has its own".to_owned());
        let mut facts: Vec<(&'static str, Cell)> = vec![
            ("Namespace", self.name.as_str().into()),
            ("Running", of(self.running_count.into(), self.running_max.into()).into()),
            ("Schedules", of(self.schedule_count, self.schedules_max).into()),
            ("Weight", self.weight.to_string().into()),
            ("Spread", spread.into()),
        ];
        if !self.pools.is_empty() {
            facts.push(("Pools", self.pools.join(", ").into()));
        }
        facts.extend(described(&self.description, self.update_time.as_ref(), now));
        printer.facts(facts)
    }
}

impl Row for NamespaceView {
    fn headers(_is_wide: bool) -> Vec<&'static str> {
        vec!["NAMESPACE", "RUNNING", "SCHEDULES", "WEIGHT", "SPREAD", "FOR"]
    }

    fn cells(&self, _is_wide: bool, _now: i64) -> Vec<Cell> {
        let of = |used: u64, limit: u64| match limit {
            0 => used.to_string(),
            limit => format!("{used}/{limit}"),
        };
        vec![
            text::short_name(&self.name).into(),
            of(self.running_count.into(), self.running_max.into()).into(),
            of(self.schedule_count, self.schedules_max).into(),
            self.weight.to_string().into(),
            self.spread.as_ref().map_or("-".to_owned(), text::duration).into(),
            text::shortened(&self.description, 60).into(),
        ]
    }

    fn name(&self) -> &str {
        &self.name
    }
}
