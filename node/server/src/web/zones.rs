//! Warns of times without a zone. REST reads them as UTC, while `belfry apply` reads them in the schedule's zone.
//!
//! - LOCAL-1: the answer warns if such a time would be another instant in the zone of its schedule. The warning is
//!   not stored.

use std::collections::BTreeMap;

use belfry_proto::v1 as pb;
use belfry_timing::{TimeZone, format_time, parse_time};
use bytes::Bytes;
use pb::batch_schedules_response::result::Result as Item;
use prost_reflect::MessageDescriptor;
use serde_yaml_ng::Value;

/// Warnings for one schedule. The fix is the same for all of its times.
const WARNINGS_MAX: usize = 3;

/// The times of a request that may lack a zone, by the index of their item in a batch. Other requests have item 0.
#[derive(Debug, Default)]
pub(super) struct LocalTimes(BTreeMap<usize, Times>);

#[derive(Debug)]
struct Times {
    /// The zone that the request names, or an empty string.
    zone: String,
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
                let zone = item.get("schedule").unwrap_or(item)["timing"]["time_zone"].as_str();
                Times { zone: zone.unwrap_or_default().to_owned(), all: Vec::new() }
            });
            times.all.push((path.strip_prefix("schedule.").unwrap_or(path).to_owned(), text));
        }
        Self(items)
    }

    /// Adds the warnings to an encoded answer of type `of` (LOCAL-1).
    pub(super) fn warn(&self, answer: Bytes, of: &MessageDescriptor) -> Bytes {
        match of.name() {
            _ if self.0.is_empty() => answer,
            "Schedule" => edited(answer, |schedule| self.warn_in(0, schedule)),
            "BatchSchedulesResponse" => edited(answer, |batch: &mut pb::BatchSchedulesResponse| {
                for (index, result) in batch.results.iter_mut().enumerate() {
                    if let Some(Item::Schedule(schedule)) = &mut result.result {
                        self.warn_in(index, schedule);
                    }
                }
            }),
            "TimingPreview" => edited(answer, |preview: &mut pb::TimingPreview| {
                preview.warnings.extend(self.warnings(0, None))
            }),
            _without_zone => answer,
        }
    }

    fn warn_in(&self, index: usize, schedule: &mut pb::Schedule) {
        // A PATCH need not name the zone, and the shortened answer in a large batch does not.
        let stored = schedule.timing.as_ref().map(|timing| timing.time_zone.as_str());
        for warning in self.warnings(index, stored) {
            schedule.status.get_or_insert_default().warnings.push(warning);
        }
    }

    fn warnings(&self, index: usize, stored_zone: Option<&str>) -> Vec<String> {
        let Some(times) = self.0.get(&index) else { return Vec::new() };
        let Ok(zone) = TimeZone::parse(stored_zone.unwrap_or(&times.zone)) else { return Vec::new() };
        let utc = TimeZone::utc();
        let warning = |(path, text): &(String, String)| {
            let meant = parse_time(text, &zone).ok().filter(|meant| parse_time(text, &utc) != Ok(*meant))?;
            let (meant, zone) = (format_time(meant), zone.name());
            Some(format!(
                "{path} `{text}` has no zone and was read as UTC: write {meant} if you mean {zone} time"
            ))
        };
        times.all.iter().filter_map(warning).take(WARNINGS_MAX).collect()
    }
}

fn edited<T: prost::Message + Default>(encoded: Bytes, edit: impl FnOnce(&mut T)) -> Bytes {
    let Ok(mut message) = T::decode(encoded.clone()) else { return encoded };
    edit(&mut message);
    message.encode_to_vec().into()
}
