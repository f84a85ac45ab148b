//! Pools for people.

use belfry_sdk::pb;

use super::run::in_words;
use super::{PoolView, Shown, described};
use crate::output::{Cell, Printer, Row, Tone};
use crate::text;

impl Shown for pb::Pool {}

impl PoolView {
    /// All about it.
    pub(crate) fn screen(&self, printer: &Printer, now: i64) -> String {
        let state = match &self.pause {
            Some(pause) => Cell::new(format!("PAUSED {}", in_words(pause, now)), Tone::Open),
            None => Cell::new("open", Tone::Good),
        };
        let slots = match self.slots {
            0 => format!("{} in use, no limit", self.running_count),
            slots => format!("{} in use of {slots}", self.running_count),
        };
        let mut facts = vec![("Pool", self.name.as_str().into()), ("State", state), ("Slots", slots.into())];
        let rate = self.rate_in_short().map_or("no limit".to_owned(), |rate| format!("{rate} starts"));
        facts.push(("Rate", rate.into()));
        facts.extend(described(&self.description, self.update_time.as_ref(), now));
        printer.facts(facts)
    }

    fn rate_in_short(&self) -> Option<String> {
        let rate = self.rate.as_ref()?;
        Some(format!("{}/{}", rate.count, rate.per.as_ref().map_or(String::new(), text::duration)))
    }
}

impl Row for PoolView {
    fn headers(_is_wide: bool) -> Vec<&'static str> {
        vec!["POOL", "STATE", "IN USE", "SLOTS", "RATE", "FOR"]
    }

    fn cells(&self, _is_wide: bool, _now: i64) -> Vec<Cell> {
        let state = match self.pause {
            Some(_) => Cell::new("PAUSED", Tone::Open),
            None => Cell::new("open", Tone::Good),
        };
        let slots = if self.slots == 0 { "-".to_owned() } else { self.slots.to_string() };
        vec![
            text::short_name(&self.name).into(),
            state,
            self.running_count.to_string().into(),
            slots.into(),
            self.rate_in_short().unwrap_or_else(|| "-".to_owned()).into(),
            text::shortened(&self.description, 60).into(),
        ]
    }

    fn name(&self) -> &str {
        &self.name
    }
}
