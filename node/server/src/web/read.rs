//! Reads the JSON, the query and the path of a request as a message of the contract.
//!
//! - READ-1: an unknown field is an error that names the nearest known one. A typo must not become a default.
//! - READ-2: all mistakes are reported at once, each with the path of its field.

use std::collections::HashMap;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use belfry_schedule::Violations;
use belfry_timing::{TimeZone, parse_duration, parse_time};
use bytes::Bytes;
use prost_reflect::{
    DynamicMessage, EnumDescriptor, FieldDescriptor, Kind, MapKey, MessageDescriptor, Value as Field,
};
use serde_json::{Map, Value};

/// Longest unknown name that is compared with the known ones, and number of mistakes after which none is.
const COMPARED_BYTES_MAX: usize = 64;
const COMPARED_MAX: usize = 32;

/// The name behind that of a field of bytes that are given as base64.
pub(super) const BASE64: &str = "_base64";

/// Reads an object as a message.
pub(super) fn message(
    object: &Map<String, Value>,
    of: &MessageDescriptor,
) -> Result<DynamicMessage, Violations> {
    let mut found = Violations::default();
    let message = Place { path: String::new(), found: &mut found }.fields(object, of);
    found.or(Some(message))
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

/// A place in the object, for mistakes.
struct Place<'a> {
    path: String,
    found: &'a mut Violations,
}

impl Place<'_> {
    fn at(&mut self, name: &str) -> Place<'_> {
        let path = if self.path.is_empty() { name.to_owned() } else { format!("{}.{name}", self.path) };
        Place { path, found: self.found }
    }

    fn item(&mut self, index: usize) -> Place<'_> {
        Place { path: format!("{}[{index}]", self.path), found: self.found }
    }

    /// Reports a mistake in place of a value.
    fn refuse<T>(&mut self, why: impl std::fmt::Display) -> Option<T> {
        self.found.add(if self.path.is_empty() { "body" } else { &self.path }, why);
        None
    }

    fn is_not<T>(&mut self, value: &Value, wanted: &str) -> Option<T> {
        let is = match value {
            Value::Null => "empty",
            Value::Bool(_) => "true or false",
            Value::Number(_) => "a number",
            Value::String(_) => "a text",
            Value::Array(_) => "a list",
            Value::Object(_) => "an object",
        };
        self.refuse(format_args!("is {is} and should be {wanted}"))
    }

    fn fields(&mut self, object: &Map<String, Value>, of: &MessageDescriptor) -> DynamicMessage {
        let mut message = DynamicMessage::new(of.clone());
        for (name, value) in object.iter().filter(|(_, value)| !value.is_null()) {
            let mut place = self.at(name);
            let Some((field, is_base64)) = field_named(of, name) else {
                place.refuse_unknown(name, of);
                continue;
            };
            let rival =
                field.containing_oneof().into_iter().flat_map(|oneof| oneof.fields().collect::<Vec<_>>());
            if let Some(rival) = rival.into_iter().find(|rival| *rival != field && message.has_field(rival)) {
                place.refuse::<()>(format_args!("is given beside {}: give one of the two", rival.name()));
                continue;
            }
            let read = if is_base64 { place.base64(value) } else { place.field(value, &field) };
            if let Some(value) = read {
                message.set_field(&field, value);
            }
        }
        message
    }

    /// READ-1
    fn refuse_unknown(&mut self, name: &str, of: &MessageDescriptor) {
        // Comparing takes time. A typo is short, and few of many mistakes are told.
        if name.len() > COMPARED_BYTES_MAX || self.found.count() > COMPARED_MAX {
            self.refuse::<()>("is no field");
            return;
        }
        let fields: Vec<_> = of.fields().collect();
        let distance = |field: &&FieldDescriptor| strsim::levenshtein(name, field.name());
        let nearest = fields.iter().min_by_key(distance);
        let nearest = nearest.filter(|field| distance(field) <= 2.max(name.chars().count() / 2));
        let known = || fields.iter().map(FieldDescriptor::name).collect::<Vec<_>>().join(", ");
        match nearest {
            Some(field) => self.refuse::<()>(format_args!("is no field: did you mean `{}`?", field.name())),
            None if fields.is_empty() => self.refuse(format_args!("is no field: {} has none", of.name())),
            None => self.refuse(format_args!("is no field: there are {}", known())),
        };
    }

    fn field(&mut self, value: &Value, field: &FieldDescriptor) -> Option<Field> {
        if field.is_map() {
            let Value::Object(entries) = value else { return self.is_not(value, "an object") };
            let Kind::Message(entry) = field.kind() else { return None };
            let of = entry.map_entry_value_field().kind();
            let read = |(key, value): (&String, &Value)| {
                Some((MapKey::String(key.clone()), self.at(key).single(value, &of)?))
            };
            return Some(Field::Map(entries.iter().filter_map(read).collect::<HashMap<_, _>>()));
        }
        if !field.is_list() {
            return self.single(value, &field.kind());
        }
        let Value::Array(items) = value else { return self.is_not(value, "a list") };
        let kind = field.kind();
        let read = |(index, item): (usize, &Value)| self.item(index).single(item, &kind);
        Some(Field::List(items.iter().enumerate().filter_map(read).collect()))
    }

    fn single(&mut self, value: &Value, kind: &Kind) -> Option<Field> {
        match kind {
            Kind::Bool => match value {
                Value::Bool(flag) => Some(Field::Bool(*flag)),
                other => self.is_not(other, "true or false"),
            },
            Kind::String => match value {
                Value::String(text) => Some(Field::String(text.clone())),
                other => self.is_not(other, "a text: put it in quotes"),
            },
            Kind::Bytes => match value {
                Value::String(text) => Some(Field::Bytes(text.clone().into())),
                other => self.is_not(other, "a text"),
            },
            Kind::Enum(values) => self.choice(value, values),
            Kind::Message(message) => self.message(value, message),
            _number => number(value, kind).or_else(|| self.is_not(value, "a whole number that fits")),
        }
    }

    fn message(&mut self, value: &Value, of: &MessageDescriptor) -> Option<Field> {
        match (of.full_name(), value) {
            ("google.protobuf.Timestamp", Value::String(text)) => match parse_time(text, &TimeZone::utc()) {
                Ok(millis) => Some(dynamic(of, &belfry_schedule::timestamp(millis))),
                Err(error) => self.refuse(format_args!("is no time: {error}")),
            },
            ("google.protobuf.Timestamp", other) => self.is_not(other, "a time such as 2026-11-23T02:00:00Z"),
            ("google.protobuf.Duration", value) => {
                self.duration(value).map(|duration| dynamic(of, &duration))
            }
            ("google.protobuf.FieldMask", value) => {
                let paths: Option<Vec<String>> = match value {
                    Value::String(text) => {
                        // One more than the API takes, so that it refuses them.
                        let paths = text.split(',').map(str::trim).filter(|path| !path.is_empty());
                        Some(paths.take(crate::api::ITEMS_MAX + 1).map(str::to_owned).collect())
                    }
                    Value::Array(paths) => {
                        paths.iter().map(|path| path.as_str().map(str::to_owned)).collect()
                    }
                    _other => None,
                };
                let Some(mut paths) = paths else {
                    return self.is_not(value, "a text such as \"timing,pool\"");
                };
                paths.retain(|path| !path.is_empty());
                Some(dynamic(of, &prost_types::FieldMask { paths }))
            }
            (_, Value::Object(object)) => Some(Field::Message(self.fields(object, of))),
            (_, other) => self.is_not(other, "an object"),
        }
    }

    /// Reads `1h30m`, `3600s`, `0.250s`, or seconds as a number.
    fn duration(&mut self, value: &Value) -> Option<prost_types::Duration> {
        let text = match value {
            Value::String(text) => text,
            Value::Number(number) if number.is_u64() => &number.to_string(),
            other => return self.is_not(other, "a duration such as \"1h30m\" or \"5400s\""),
        };
        // JSON of protobuf writes fractions, and ours never does.
        let fraction = text.contains('.').then(|| text.parse::<prost_types::Duration>().ok()).flatten();
        let fraction = fraction.and_then(|duration| Duration::try_from(duration).ok());
        match fraction.map_or_else(|| parse_duration(text), Ok) {
            Ok(duration) => Some(belfry_schedule::duration(duration)),
            Err(error) => self.refuse(format_args!("is no duration: {error}")),
        }
    }

    fn base64(&mut self, value: &Value) -> Option<Field> {
        match BASE64_STANDARD.decode(value.as_str().unwrap_or("?")) {
            Ok(bytes) => Some(Field::Bytes(Bytes::from(bytes))),
            Err(error) => self.refuse(format_args!("is no base64: {error}")),
        }
    }

    /// Reads a value of an enum, as the contract writes it or shorter: `hold-one`.
    fn choice(&mut self, value: &Value, of: &EnumDescriptor) -> Option<Field> {
        let prefix = of.default_value().name().trim_end_matches("UNSPECIFIED").to_owned();
        let short = |name: &str| name.strip_prefix(&prefix).unwrap_or(name).to_owned();
        let Some(text) = value.as_str() else { return self.is_not(value, "the name of a value") };
        let wanted = text.to_uppercase().replace('-', "_");
        if let Some(found) = of.values().find(|one| one.name() == wanted || short(one.name()) == wanted) {
            return Some(Field::EnumNumber(found.number()));
        }
        let names: Vec<_> =
            of.values().filter(|one| one.number() != 0).map(|one| short(one.name())).collect();
        self.refuse(format_args!("`{text:.80}` is unknown: it can be {}", names.join(", ")))
    }
}

/// The field of a name, and whether the name asks for base64.
fn field_named(of: &MessageDescriptor, name: &str) -> Option<(FieldDescriptor, bool)> {
    if let Some(field) = of.get_field_by_name(name) {
        return Some((field, false));
    }
    let field = of.get_field_by_name(name.strip_suffix(BASE64)?)?;
    matches!(field.kind(), Kind::Bytes).then_some((field, true))
}

/// Reads a whole number. Generated clients write large ones as texts, as do paths and queries.
fn number(value: &Value, kind: &Kind) -> Option<Field> {
    let number: i128 = match value {
        Value::String(text) => text.parse().ok()?,
        Value::Number(number) => number.as_i64().map(i128::from).or(number.as_u64().map(i128::from))?,
        _other => return None,
    };
    match kind {
        Kind::Int32 | Kind::Sint32 => number.try_into().ok().map(Field::I32),
        Kind::Int64 | Kind::Sint64 => number.try_into().ok().map(Field::I64),
        Kind::Uint32 => number.try_into().ok().map(Field::U32),
        Kind::Uint64 => number.try_into().ok().map(Field::U64),
        _ => None,
    }
}

/// A message of a known type as a dynamic value.
fn dynamic(of: &MessageDescriptor, message: &impl prost::Message) -> Field {
    let mut dynamic = DynamicMessage::new(of.clone());
    dynamic.transcode_from(message).expect("the descriptor is that of the message");
    Field::Message(dynamic)
}
