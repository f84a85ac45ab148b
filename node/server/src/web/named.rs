//! The newer fields that a body names with an empty value. Protobuf cannot tell those from fields that a client does not know.
//!
//! - Upholds SENDER-5.

use belfry_proto::marks;
use belfry_schedule::level;
use prost_reflect::MessageDescriptor;
use serde_json::{Map, Value};

use super::rules::{BodyOf, Rule};

/// Their paths from the resource on, separated by commas. The contract limits their number.
pub(super) fn of(rule: &Rule, request: &Map<String, Value>) -> String {
    let mut paths = Vec::new();
    if let BodyOf::Field(field) = &rule.body
        && let Some(Value::Object(resource)) = request.get(field.as_str())
        && let Some(field) = rule.method.input().get_field_by_name(field)
        && let Some(message) = field.kind().as_message()
    {
        collect(message, resource, "", &mut paths);
    }
    paths.join(",")
}

fn collect(message: &MessageDescriptor, object: &Map<String, Value>, within: &str, paths: &mut Vec<String>) {
    for field in message.fields() {
        let Some(value) = object.get(field.name()) else { continue };
        let path = format!("{within}{}", field.name());
        if marks(&field).level > level::OLDEST && is_empty(value) {
            paths.push(path);
        } else if let (Value::Object(inner), Some(message)) = (value, field.kind().as_message()) {
            collect(message, inner, &format!("{path}."), paths);
        }
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(is_set) => !is_set,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty() || text == "0",
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}
