//! Changes of callers for people.

use belfry_sdk::pb;

use super::{ChangeView, Instant, Shown};
use crate::names;
use crate::output::{Cell, Row};
use crate::text;

impl Shown for pb::Change {}

impl ChangeView {
    /// The caller as people know it: its account, with the person of a login, or else its address.
    pub(crate) fn by(&self) -> String {
        let person = if self.person.is_empty() { &self.subject } else { &self.person };
        match (self.caller.as_str(), self.address.as_str()) {
            ("", "") => "-".to_owned(),
            ("", address) => address.to_owned(),
            (caller, _) if person.is_empty() => caller.to_owned(),
            (caller, _) => format!("{caller} ({person})"),
        }
    }

    /// The rights that were given and taken: `+admin, -edit billing`.
    fn rights(&self) -> String {
        let only_in = |sign: char, these: &[String], others: &[String]| -> Vec<String> {
            these
                .iter()
                .filter(|right| !others.contains(right))
                .map(|right| format!("{sign}{right}"))
                .collect()
        };
        let (before, after) = (&self.rights_before, &self.rights_after);
        [only_in('+', after, before), only_in('-', before, after)].concat().join(", ")
    }

    /// The headers of [`Self::log_cells`].
    pub(crate) fn log_headers() -> Vec<&'static str> {
        vec!["TIME", "BY", "CALL", "OF"]
    }

    pub(crate) fn log_cells(&self) -> Vec<Cell> {
        let time = Instant::of(self.change_time.as_ref()).map_or_else(String::new, |time| time.to_string());
        let of = match self.resource.strip_prefix("executors/") {
            // The id of an executor has the name of its account and a slash before it.
            Some(executor) => executor.to_owned(),
            None if self.resource.is_empty() => "-".to_owned(),
            None => names::shown(&self.resource),
        };
        vec![time.into(), self.by().into(), self.method.as_str().into(), of.into()]
    }
}

impl Row for ChangeView {
    fn headers(is_wide: bool) -> Vec<&'static str> {
        let mut headers = Self::log_headers();
        headers.extend(if is_wide { &["ADDRESS", "TOKEN", "REQUEST"][..] } else { &[] });
        headers.push("DETAILS");
        headers
    }

    fn cells(&self, is_wide: bool, _now: i64) -> Vec<Cell> {
        let mut cells = self.log_cells();
        if is_wide {
            let or_dash = |text: &str| Cell::from(if text.is_empty() { "-" } else { text });
            cells.extend([&self.address, &self.token_id, &self.request_id].map(|text| or_dash(text)));
        }
        let actor = if self.actor.is_empty() { String::new() } else { format!("({})", self.actor) };
        let said = [self.summary.clone(), text::shortened(&self.reason, 60).to_string()];
        let said: Vec<_> = said.into_iter().filter(|text| !text.is_empty()).collect();
        let details = format!("{}{} {actor}{}", self.rights(), said.join("; "), self.warning);
        cells.push(details.trim().into());
        cells
    }

    fn name(&self) -> &str {
        &self.resource
    }
}
