//! Lays the fields of a text, such as an annotation in Kubernetes, over a schedule.
//!
//! - OVERLAY-1: a forbidden field is refused however it is written. The reader knows one name for each field, and
//!   refuses all others as unknown.
//! - OVERLAY-2: an empty value changes nothing. A template writes one for a variable that is not set.

use belfry_document::{BASE64, Dialect, Reader};
use belfry_files::Shape;
use belfry_schedule::{Mask, Violations};
use belfry_sdk::pb;
use belfry_timing::TimeZone;
use serde_yaml_ng::Value;

use crate::document::lines;

/// Bytes that aliases may add: four times the annotations that Kubernetes allows an object. The text may come from
/// another team, and is read by a process that runs for long.
const COPIED_BYTES_MAX: u64 = 1024 * 1024;
/// Longest path that is followed. No field has a longer one, and each value below it would copy it.
const PATH_BYTES_MAX: usize = 256;

/// Returns `schedule` with the fields of `text`, which is one mapping in YAML or JSON with the fields of
/// `belfry apply`.
///
/// Messages are merged field by field, and labels are added. Lists and the target are replaced. A time without a
/// zone is read in the zone of the resulting schedule. `forbidden` has paths such as `timing.include`, each with the
/// reason for the error. The error has a line for each mistake. A node checks the ranges of the values.
pub fn overlay(
    schedule: &pb::Schedule,
    text: &str,
    forbidden: &[(&str, &str)],
) -> Result<pb::Schedule, Vec<String>> {
    let documents = Shape::with_copies_max(COPIED_BYTES_MAX).documents(text);
    let mut documents = documents.map_err(|error| vec![error.to_string()])?;
    documents.retain(|document| !document.is_null());
    let document = match documents.as_slice() {
        [] => return Ok(schedule.clone()),
        [document] => document,
        more => return Err(vec![format!("the text has {} documents: write one mapping", more.len())]),
    };
    let (mut reader, mut paths) = (Reader::new(Dialect::File), Vec::new());
    let forbidden = [forbidden, &[("name", "the schedule already has a name")]].concat();
    collect("", document, &forbidden, &mut reader.found, &mut paths);
    // The mistakes within a forbidden field do not matter.
    std::mem::take(&mut reader.found).check().map_err(|found| lines(&found))?;

    let own = document["timing"]["time_zone"].as_str().filter(|zone| !zone.is_empty());
    let zone = own.or(schedule.timing.as_ref().map(|timing| timing.time_zone.as_str()));
    // The reader or a node reports an unknown zone.
    let zone = zone.and_then(|zone| TimeZone::parse(zone).ok()).unwrap_or_else(TimeZone::utc);
    let given: pb::Schedule = reader.message(document, &zone, &[]);
    // A mask without paths would mean all fields.
    let mask =
        (!paths.is_empty()).then(|| Mask::read(Some(&prost_types::FieldMask { paths }), &mut reader.found));
    reader.found.check().map_err(|found| lines(&found))?;

    let mut merged = mask.map_or_else(|| schedule.clone(), |mask| mask.merged(schedule, &given));
    merged.labels = schedule.labels.clone().into_iter().chain(given.labels).collect();
    merged.executor_labels =
        schedule.executor_labels.clone().into_iter().chain(given.executor_labels).collect();
    merged.pause = given.pause.or(merged.pause);
    Ok(merged)
}

/// Refuses the forbidden paths below `path` (OVERLAY-1), and collects the innermost ones that a mask can name.
/// Returns true if there is a value (OVERLAY-2).
fn collect(
    path: &str,
    value: &Value,
    forbidden: &[(&str, &str)],
    found: &mut Violations,
    paths: &mut Vec<String>,
) -> bool {
    let is_named = |name: &str| name == path || path.strip_suffix(BASE64) == Some(name);
    if let Some((_, reason)) = forbidden.iter().find(|(name, _)| is_named(name)) {
        found.add(path, format_args!("cannot be set here: {reason}"));
        return true;
    }
    let before = paths.len();
    let mut has_value = !(value.is_null() || value.as_str() == Some("") || value.is_mapping());
    if path.len() <= PATH_BYTES_MAX {
        for (key, value) in value.as_mapping().into_iter().flatten() {
            let key = key.as_str().unwrap_or_default();
            let inner = if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
            has_value |= collect(&inner, value, forbidden, found, paths);
        }
        for item in value.as_sequence().into_iter().flatten() {
            collect(path, item, forbidden, found, &mut Vec::new());
        }
    }
    if has_value && paths.len() == before && Mask::takes(path) {
        paths.push(path.to_owned());
    }
    has_value
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::tests::schedule;

    const BASE: &str = "
name: a
labels: {team: shop}
timing: {include: [{cron: {expression: 0 3 * * *}}], exclude: [{cron: {expression: 0 3 1 * *}}], time_zone: Europe/Berlin}
target: {handler: {handler: h, payload: p}}
policies: {overlap_policy: allow, overlap_limit: 50, start_deadline: 1m, retry: {max_attempts: 3, max_backoff: 2h}}
liveness: {disabled: true}
";
    const FORBIDDEN: [(&str, &str); 5] = [
        ("target.handler.payload", "why"),
        ("timing.include", "why"),
        ("timing.calendars.mode", "why"),
        ("executor_labels", "why"),
        ("labels.app.example/owner", "why"),
    ];

    fn laid(text: &str) -> Result<pb::Schedule, Vec<String>> {
        overlay(&schedule(BASE), text, &FORBIDDEN)
    }

    #[test]
    fn given_fields_replace_those_of_the_schedule_and_others_stay() {
        for (text, former, new) in [
            ("labels: {tier: '1'}", "team: shop", "team: shop, tier: '1'"),
            ("labels: {team: ops}", "team: shop", "team: ops"),
            ("timing: {spread: 5m}", "time_zone:", "spread: 5m, time_zone:"),
            ("timing: {exclude: []}", "[{cron: {expression: 0 3 1 * *}}]", "[]"),
            (
                "timing: {exclude: [{at_time: 2027-07-01T09:00}]}",
                "cron: {expression: 0 3 1 * *}",
                "at_time: 2027-07-01T07:00:00Z",
            ),
            (
                "timing: {time_zone: Asia/Tokyo, end_time: 2027-07-01T09:00}",
                "Europe/Berlin",
                "Asia/Tokyo, end_time: 2027-07-01T00:00:00Z",
            ),
            (
                "pause: {reason: r, until: 2027-07-01T09:00}",
                "name: a",
                "name: a\npause: {reason: r, until: 2027-07-01T07:00:00Z}",
            ),
            ("policies: {retry: {max_attempts: 5}}", "max_attempts: 3", "max_attempts: 5"),
            ("policies: {overlap_policy: skip}", "allow, overlap_limit: 50", "skip"),
            ("liveness: {disabled: false, warn_after: 1h}", "disabled: true", "warn_after: 1h"),
            ("target: {command: {shell: x}}", "handler: {handler: h, payload: p}", "command: {shell: x}"),
            ("{\n\t\"description\": \"\\ud83d\\udd14\"}", "name: a", "name: a\ndescription: 🔔"),
        ] {
            assert_eq!(laid(text), Ok(schedule(&BASE.replace(former, new))), "{text}");
        }
    }

    #[test]
    fn overlay_2_empty_values_change_nothing() {
        for text in [
            "",
            "# later",
            "{}",
            "policies:\n",
            "policies: {retry: {}}",
            "policies: {overlap_policy: '', start_deadline: }",
            "timing: {time_zone: ''}",
            "etag: '7'",
        ] {
            assert_eq!(laid(text), Ok(schedule(BASE)), "{text}");
        }
    }

    #[test]
    fn overlay_1_no_spelling_sets_a_forbidden_field() {
        for (text, expected) in [
            ("timing: {include: []}", "timing.include: cannot be set here: why"),
            ("timing: !a {!b include: []}", "timing.include: cannot be set here: why"),
            ("timing.include: []", "timing.include: cannot be set here: why"),
            ("{\"timing\": {\"\\u0069nclude\": []}}", "timing.include: cannot be set here: why"),
            ("timing: {exclude: &a [], include: *a}", "timing.include: cannot be set here: why"),
            (
                "timing: {calendars: [{calendar: c, mode: freeze}]}",
                "timing.calendars.mode: cannot be set here: why",
            ),
            (
                "target: {handler: {payload_base64: YQ==}}",
                "target.handler.payload_base64: cannot be set here: why",
            ),
            ("labels: {app.example/owner: me}", "labels.app.example/owner: cannot be set here: why"),
            ("name: b", "name: cannot be set here: "),
            ("timing: {<<: {include: []}}", "timing.include: cannot be set here: why"),
            ("Timing: {include: []}", "unknown field `Timing`: did you mean `timing`?"),
            ("executorLabels: {a: b}", "unknown field `executorLabels`: did you mean `executor_labels`?"),
        ] {
            let mistakes = laid(text).unwrap_err();
            assert!(mistakes.len() == 1 && mistakes[0].starts_with(expected), "{text}: {mistakes:?}");
        }
    }

    #[test]
    fn a_text_is_one_mapping_within_the_limits() {
        let aliases = format!("description: &a {}\nlabels: [{}]", "x".repeat(1000), "*a,".repeat(1000));
        for (text, expected) in [
            ("pool: a\n---\npool: b", "the text has 2 documents"),
            ("- pool: a", "must be a mapping, not a list"),
            ("pool: [", "invalid YAML: "),
            ("pool: a\npool: b", "duplicate entry"),
            ("priority: high", "priority: must be a whole number"),
            (&"[".repeat(200), "is nested more than 100 levels deep"),
            (&aliases, "aliases to more than 1048576 bytes"),
        ] {
            let mistakes = laid(text).unwrap_err();
            assert!(mistakes[0].contains(expected), "{mistakes:?}");
        }
        let many = laid(&(0..100).map(|n| format!("x{n}: 1\n")).collect::<String>()).unwrap_err();
        assert_eq!((many.len(), many[32].as_str()), (33, "68 more error(s) not shown"));
    }
}
