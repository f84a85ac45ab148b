//! Reads the JSON, the query and the path of a request as a message of the contract.

use belfry_document::{Dialect, Reader, Shape};
use belfry_schedule::Violations;
use belfry_timing::TimeZone;
use bytes::Bytes;
use prost::Message as _;
use prost_reflect::{Kind, MessageDescriptor};
use serde::Deserialize as _;
use serde_json::{Map, Value};

/// Reads an object as a message, and encodes it.
pub(super) fn message(object: Map<String, Value>, of: &MessageDescriptor) -> Result<Bytes, Violations> {
    let request =
        serde_yaml_ng::Value::deserialize(Value::Object(object)).expect("YAML has all values of JSON");
    let mut reader = Reader::new(Dialect::Rest);
    let message = reader.dynamic(&request, Shape::of(of), &TimeZone::utc(), &[]);
    reader.found.check()?;
    Ok(message.encode_to_vec().into())
}

/// Puts a text from a path or a query into the object that becomes a message. Dots lead into messages, and a name that
/// is given again adds to a list.
pub(super) fn put(
    object: &mut Map<String, Value>,
    of: &MessageDescriptor,
    path: &str,
    text: &str,
) -> Result<(), Violations> {
    let refuse = |why: String| Err(Violations::one(path, why, belfry_schedule::INVALID_FIELD));
    let (mut object, mut of, mut rest) = (object, of.clone(), path);
    while let Some((name, after)) = rest.split_once('.') {
        let inner = of.get_field_by_name(name).map(|field| (field.is_map(), field.kind()));
        // The reader names the mistake in a field that is unknown or no message.
        let Some((false, Kind::Message(inner))) = inner else { break };
        let slot = object.entry(name).or_insert_with(|| Value::Object(Map::new()));
        let Some(slot) = slot.as_object_mut() else {
            return refuse("is given in the body, too: give it once".to_owned());
        };
        (object, of, rest) = (slot, inner, after);
    }
    let Some(field) = of.get_field_by_name(rest) else {
        object.insert(rest.to_owned(), text.into());
        return Ok(());
    };
    let value = match (field.kind(), text) {
        (Kind::Bool, "" | "true" | "1") => Value::Bool(true),
        (Kind::Bool, "false" | "0") => Value::Bool(false),
        _ => text.into(),
    };
    if field.is_list() {
        let list = object.entry(rest).or_insert_with(|| Value::Array(Vec::new()));
        let Some(list) = list.as_array_mut() else { return refuse("is given in the body, too".to_owned()) };
        list.push(value);
        return Ok(());
    }
    match object.insert(rest.to_owned(), value.clone()) {
        Some(former) if former != value => refuse(format!("is given twice: as {former} and as {value}")),
        Some(_) | None => Ok(()),
    }
}
