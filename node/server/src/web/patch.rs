//! The update mask of a PATCH request that gives none: the fields that its body has.
//!
//! So `{"policies": {"attempt_timeout": "1h"}}` changes one policy, as in a JSON Merge Patch (RFC 7396). Without a mask
//! the API would replace the whole schedule.

use belfry_schedule::{INVALID_FIELD, Mask, Violations};
use prost_reflect::MessageDescriptor;
use serde_json::{Map, Value};

const MASK: &str = "update_mask";

/// Adds the mask to a request whose field `body` is changed.
pub(super) fn add_mask(
    request: &mut Map<String, Value>,
    body: &str,
    of: &MessageDescriptor,
) -> Result<(), Violations> {
    if request.get(MASK).is_some_and(|mask| mask.as_str() != Some("")) {
        return Ok(());
    }
    let Some(Value::Object(given)) = request.get(body) else { return Ok(()) };
    let Some(of) = inner(of, body) else { return Ok(()) };
    let mut paths = Vec::new();
    collect("", given, &of, &mut paths);
    if paths.is_empty() {
        let why = "has no field that can be changed; update_mask=* means all of them";
        return Err(Violations::one(body, why, INVALID_FIELD));
    }
    request.insert(MASK.to_owned(), paths.into());
    Ok(())
}

/// Collects the innermost paths that a mask can name. The API ignores those that it sets itself, and the reader
/// reports unknown ones.
fn collect(within: &str, given: &Map<String, Value>, of: &MessageDescriptor, paths: &mut Vec<String>) {
    for (name, value) in given {
        let path = if within.is_empty() { name.clone() } else { format!("{within}.{name}") };
        if !Mask::takes(&path) {
            continue;
        }
        match (value, inner(of, name)) {
            (Value::Object(fields), Some(of)) if is_divided(&path, fields, &of) => {
                collect(&path, fields, &of, paths);
            }
            _whole => paths.push(path),
        }
    }
}

/// The message of a field. `None` for other kinds, lists and maps.
fn inner(of: &MessageDescriptor, field: &str) -> Option<MessageDescriptor> {
    let field = of.get_field_by_name(field).filter(|field| !field.is_map() && !field.is_list())?;
    field.kind().as_message().cloned()
}

/// Returns true if a mask can name the fields of a value one by one. An unknown field that is null is ignored.
fn is_divided(path: &str, inner: &Map<String, Value>, of: &MessageDescriptor) -> bool {
    let is_ignored = |name: &str, value: &Value| value.is_null() && of.get_field_by_name(name).is_none();
    inner.iter().all(|(name, value)| Mask::takes(&format!("{path}.{name}")) || is_ignored(name, value))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn mask(schedule: Value) -> Result<Value, Violations> {
        let mut request = Map::from_iter([("schedule".to_owned(), schedule)]);
        let update =
            belfry_proto::descriptors().get_message_by_name("belfry.v1.UpdateScheduleRequest").unwrap();
        add_mask(&mut request, "schedule", &update).map(|()| request.remove(MASK).unwrap_or_default())
    }

    #[test]
    fn a_patch_means_the_fields_that_it_has() {
        let given = json!({
            "name": "namespaces/a/schedules/b", "etag": "7", "pool": "x", "labels": { "team": "billing" },
            "policies": { "attempt_timeout": "1h", "retry": { "max_attempts": 3 } },
            "target": { "command": { "shell": "true" } },
        });
        let paths = ["pool", "labels", "policies.attempt_timeout", "policies.retry.max_attempts", "target"];
        assert_eq!(mask(given).unwrap(), json!(paths));
    }

    #[test]
    fn a_misspelt_null_does_not_reset_its_neighbours() {
        let given = json!({ "policies": { "pause_after_failures": 2, "start_deadlin": null } });
        assert_eq!(mask(given).unwrap(), json!(["policies.pause_after_failures"]));
    }

    #[test]
    fn a_patch_without_a_field_changes_nothing() {
        assert!(mask(json!({ "etag": "7" })).is_err());
        assert!(mask(json!({})).is_err());
        assert!(mask(json!({ "policies": {} })).is_err());
        assert_eq!(mask(json!({ "policies": {}, "labels": {} })).unwrap(), json!(["labels"]));
    }
}
