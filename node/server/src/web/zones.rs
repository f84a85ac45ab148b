//! Warns of times without a zone. REST reads them as UTC, while `belfry apply` reads them in the schedule's zone.
//!
//! - LOCAL-1: the answer warns if such a time would be another instant in the zone of its schedule. If neither the
//!   request nor the answer shows that zone, as with a backfill, it warns of every such time.

use std::collections::BTreeMap;

use belfry_timing::{TimeZone, format_time, parse_time};
use serde_yaml_ng::Value;

/// Warnings for one schedule. The fix is the same for all of its times.
const WARNINGS_MAX: usize = 3;

/// The times of a request that may lack a zone, by the index of their item in a batch. Other requests have item 0.
#[derive(Debug, Default)]
pub(super) struct LocalTimes(BTreeMap<usize, Times>);

#[derive(Debug)]
struct Times {
    /// The zone of the request's timing, which may be empty. `None` if the request has no timing.
    zone: Option<String>,
    /// The path and the text of each time.
    all: Vec<(String, String)>,
}

impl LocalTimes {
    /// Groups the times that the reader found in a request.
    pub(super) fn of(request: &Value, times: Vec<(String, String)>) -> Self {
        let mut items = BTreeMap::new();
        for (path, text) in times {
            let in_batch = path.strip_prefix("requests[").and_then(|rest| rest.split_once("]."));
            let (index, item, path) =
                match in_batch.and_then(|(index, path)| Some((index.parse().ok()?, path))) {
                    Some((index, path)) => (index, &request["requests"][index], path),
                    None => (0, request, path.as_str()),
                };
            let times = items.entry(index).or_insert_with(|| {
                let timing = item.get("schedule").unwrap_or(item).get("timing");
                let zone = timing.map(|timing| timing["time_zone"].as_str().unwrap_or_default().to_owned());
                Times { zone, all: Vec::new() }
            });
            times.all.push((path.strip_prefix("schedule.").unwrap_or(path).to_owned(), text));
        }
        Self(items)
    }

    /// The indexes of the items that have such times.
    pub(super) fn items(&self) -> impl Iterator<Item = usize> {
        self.0.keys().copied()
    }

    /// The warnings of an item (LOCAL-1). A PATCH need not name the zone, so that of the answer counts first.
    pub(super) fn warnings(&self, index: usize, stored_zone: Option<&str>) -> Vec<String> {
        let Some(times) = self.0.get(&index) else { return Vec::new() };
        let named = stored_zone.or(times.zone.as_deref());
        // This zone never has the offset of UTC, so only a time with an offset means the same in both.
        let Ok(zone) = TimeZone::parse(named.unwrap_or("Etc/GMT-1")) else { return Vec::new() };
        let utc = TimeZone::utc();
        let warning = |(path, text): &(String, String)| {
            let meant = parse_time(text, &zone).ok().filter(|meant| parse_time(text, &utc) != Ok(*meant))?;
            let fix = match named {
                Some(_) => format!("write {} if you mean {} time", format_time(meant), zone.name()),
                None => "add Z, or an offset such as +02:00".to_owned(),
            };
            Some(format!("{path} `{text}` has no zone and was read as UTC: {fix}"))
        };
        times.all.iter().filter_map(warning).take(WARNINGS_MAX).collect()
    }
}
