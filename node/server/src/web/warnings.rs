//! The warnings of a call that succeeds: about ignored fields and headers.
//!
//! - WARNING-1: each warning is a header `Belfry-Warning`. Those about fields are also in the `warnings` of a schedule
//!   or a preview. They are not stored.
//! - WARNING-2: the headers have a bounded size, because proxies refuse an answer whose head is large.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderValue};
use prost_reflect::MessageDescriptor;
use serde_json::{Map, Value};

use super::ignored::Ignored;
use super::rules::{BodyOf, Rule};
use super::spelling::message_in;

/// Bytes of the warnings in the head of an answer. nginx takes 4 KiB for the whole head.
const HEADER_BYTES_MAX: usize = 2000;

/// The possible warnings of a request, by the index of their item in a batch. Other requests have item 0.
#[derive(Debug, Default)]
pub(super) struct Warnings {
    ignored: BTreeMap<usize, Ignored>,
}

impl Warnings {
    /// Finds the ignored fields of a request that does not have the values of its path yet.
    pub(super) fn of(rule: &Rule, request: &Map<String, Value>) -> Self {
        let input = rule.method.input();
        let items = input.get_field_by_name("requests").as_ref().and_then(message_in);
        let mut ignored: BTreeMap<_, _> =
            match (request.get("requests").and_then(Value::as_array).zip(items), &rule.body) {
                (Some((items, of)), _) => {
                    let of_item = |(index, item): (usize, &Value)| {
                        let ignored = Ignored::of(item.as_object()?, &of, "schedule");
                        Some((
                            index,
                            if of.name().starts_with("Create") { ignored } else { ignored.without_name() },
                        ))
                    };
                    items.iter().enumerate().filter_map(of_item).collect()
                }
                (None, BodyOf::Field(resource)) => [(0, Ignored::of(request, &input, resource))].into(),
                (None, BodyOf::Request | BodyOf::Nothing) => [(0, Ignored::of(request, &input, ""))].into(),
            };
        ignored.retain(|_, ignored| !ignored.is_empty());
        Self { ignored }
    }

    /// The warnings of an item, given its answer.
    pub(super) fn of_item(&self, index: usize, answer: &Value) -> Vec<String> {
        self.ignored.get(&index).map_or_else(Vec::new, |ignored| ignored.warnings(answer))
    }

    /// Adds the warnings to the JSON of an answer of type `of`, and returns them (WARNING-1).
    pub(super) fn add_to(&self, json: &mut Vec<u8>, of: &MessageDescriptor) -> Vec<String> {
        if self.ignored.is_empty() {
            return Vec::new();
        }
        let mut answer: Value = serde_json::from_slice(json).expect("the writer made this JSON");
        let mut all = Vec::new();
        for &index in self.ignored.keys() {
            let (pointer, prefix) = match of.name() {
                "BatchSchedulesResponse" => {
                    (format!("/results/{index}/schedule"), format!("requests[{index}]: "))
                }
                _single => (String::new(), String::new()),
            };
            let Some(item) = answer.pointer_mut(&pointer) else {
                // A refused item has its error, and a deleted one has no schedule.
                let is_deleted = answer["results"][index].get("deleted").is_some();
                let warnings = if is_deleted { self.of_item(index, &Value::Null) } else { Vec::new() };
                all.extend(warnings.iter().map(|warning| format!("{prefix}{warning}")));
                continue;
            };
            let warnings = self.of_item(index, item);
            all.extend(warnings.iter().map(|warning| format!("{prefix}{warning}")));
            let list = match of.name() {
                _ if warnings.is_empty() => continue,
                "Schedule" | "BatchSchedulesResponse" => &mut item["status"]["warnings"],
                "TimingPreview" => &mut item["warnings"],
                _without_warnings => continue,
            };
            let former = list.as_array().cloned().unwrap_or_default();
            *list = former.into_iter().chain(warnings.into_iter().map(Value::from)).collect();
        }
        if !all.is_empty() {
            *json = answer.to_string().into_bytes();
        }
        all
    }
}

/// Adds warnings to the head of an answer (WARNING-2).
pub(super) fn put(warnings: &[String], headers: &mut HeaderMap) {
    let mut bytes = 0;
    for (index, warning) in warnings.iter().enumerate() {
        bytes += warning.len();
        let is_last = bytes > HEADER_BYTES_MAX;
        let text = if is_last {
            format!("{} more warnings are not shown here", warnings.len() - index)
        } else {
            // The name of an unknown field may have any character.
            warning.replace(|letter: char| !(letter == ' ' || letter.is_ascii_graphic()), "?")
        };
        headers.append("belfry-warning", HeaderValue::try_from(text).expect("the text is plain"));
        if is_last {
            break;
        }
    }
}
