//! Reads documents as messages.
//!
//! Files and REST share this reader. Both forms are released, so their few differences stay, as a [`Dialect`].
//!
//! - DOC-1: an unknown field is an error that names the nearest known one. A typo must not become a default.
//! - DOC-2: all mistakes of a document are reported at once, each with its path.
//! - DOC-3: a number is not a string: `1.10` needs quotes, or it would become `1.1`.

use std::collections::HashMap;
use std::fmt::{Display, Write as _};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_timing::{TimeError, TimeZone, parse_duration, parse_time};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MapKey, Value as Dynamic};
use serde::{Deserialize as _, Deserializer};
use serde_yaml_ng::{Mapping, Value};

use crate::shape::{Documented, Field, Form, Shape, short_choice};

/// Longest unknown name that is compared with the known ones, and number of mistakes after which none is.
const COMPARED_BYTES_MAX: usize = 64;
const COMPARED_MAX: usize = 32;
/// Paths in the text of a mask. Each takes many times its size in memory, and the API accepts no longer list.
const PATHS_MAX: usize = 1 << 17;

/// The two forms of documents. Both are released, so these differences stay:
///
/// | | `File` | `Rest` |
/// |---|---|---|
/// | a time without a zone | in the `time_zone` beside it | refused |
/// | fields that only nodes set | ignored | read: an `etag` is a precondition |
/// | the command of a container | its fields stand beside `image` | under `command` |
/// | `""` as a time or as the value of an enum | left out | an error |
/// | no member of a oneof | an error | left to the API |
/// | an unknown field that is null | an error | ignored |
/// | bytes as text and as base64 | an error | the last one counts |
///
/// Both have the names of the contract. The web listener renames camelCase before it calls the reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// The documents of `belfry apply`.
    File,
    /// The requests of the API as JSON.
    Rest,
}

/// Reads one document. Its functions return what they could read: use that only if nothing was found.
#[derive(Debug)]
pub struct Reader {
    dialect: Dialect,
    /// The path of the value that is being read.
    path: String,
    /// The mistakes so far. The path of the document itself is empty.
    pub found: Violations,
}

/// A field as a document names it.
#[derive(Clone, Copy)]
struct Named {
    name: &'static str,
    field: &'static Field,
    /// The field whose message has this one, if the document leaves that level out.
    within: Option<&'static FieldDescriptor>,
}

impl Reader {
    /// Creates a reader for one document.
    pub fn new(dialect: Dialect) -> Self {
        Self { dialect, path: String::new(), found: Violations::default() }
    }

    /// Reads one string of a document. It is empty unless it is given.
    pub fn text_of(&mut self, document: &Value, name: &str) -> String {
        let value = document.get(name).filter(|value| !value.is_null());
        value.and_then(|value| self.at(name, |this| this.text(value))).unwrap_or_default()
    }

    /// Reads a message. The caller reads the fields in `own`. `zone` applies to times that have no other.
    pub fn message<T: Documented>(&mut self, document: &Value, zone: &TimeZone, own: &[&str]) -> T {
        self.dynamic(document, T::shape(), zone, own)
            .transcode_to()
            .expect("the shape is that of the message")
    }

    /// Reads a message of any type, as [`Reader::message`] does.
    pub fn dynamic(
        &mut self,
        value: &Value,
        shape: &'static Shape,
        zone: &TimeZone,
        own: &[&str],
    ) -> DynamicMessage {
        let mut message = DynamicMessage::new(shape.descriptor.clone());
        let Some(map) = self.mapping(value) else { return message };
        let own_zone = self.zone(map, shape);
        let (zone, before) = (own_zone.as_ref().unwrap_or(zone), self.found.count());
        for inlined in shape.fields.iter().filter(|field| field.is_inlined && self.is_file()) {
            inlined.descriptor.iter().for_each(|field| _ = message.get_field_mut(field));
        }
        let mut given: Vec<&FieldDescriptor> = Vec::new();
        for (key, value) in map {
            let Some(name) = self.key(key).filter(|name| !own.contains(name)) else { continue };
            let Some(named) = self.names(shape).find(|named| named.name == name) else {
                if self.is_file() || !value.is_null() {
                    self.refuse_unknown(name, shape, own);
                }
                continue;
            };
            if !self.is_read(named.field) || self.is_left_out(value, &named.field.form) {
                continue;
            }
            let Some(descriptor) = &named.field.descriptor else { continue };
            let read = self.at(name, |this| {
                this.check_rivals(descriptor, &given)?;
                if name == named.field.name {
                    this.field(value, named.field, zone)
                } else {
                    this.base64(value)
                }
            });
            given.push(descriptor);
            let target = match named.within {
                Some(within) => message.get_field_mut(within).as_message_mut(),
                None => Some(&mut message),
            };
            if let Some((target, read)) = target.zip(read) {
                target.set_field(descriptor, read);
            }
        }
        // A mistake may hide the only member.
        if self.is_file() && self.found.count() == before {
            self.check_oneofs(&message, shape);
        }
        message
    }

    fn is_file(&self) -> bool {
        self.dialect == Dialect::File
    }

    fn is_read(&self, field: &Field) -> bool {
        field.descriptor.is_some() && !(self.is_file() && field.is_set_by_nodes)
    }

    /// Returns true for null, and for the empty string that a template writes for an empty variable.
    fn is_left_out(&self, value: &Value, form: &Form) -> bool {
        let may_be_empty = self.is_file() && matches!(form, Form::Time | Form::Choice(_));
        value.is_null() || (may_be_empty && matches!(value, Value::String(text) if text.is_empty()))
    }

    /// The names that a mapping may have.
    fn names(&self, shape: &'static Shape) -> impl Iterator<Item = Named> + use<> {
        let is_file = self.is_file();
        let known = shape.fields.iter().filter(move |field| is_file || field.descriptor.is_some());
        let fields = known.flat_map(move |field| {
            let (fields, within) = match field.form {
                Form::Message(inner) if field.is_inlined && is_file => {
                    (&*inner.fields, field.descriptor.as_ref())
                }
                _ => (std::slice::from_ref(field), None),
            };
            fields.iter().map(move |field| (field, within))
        });
        fields.flat_map(|(field, within)| field.names().map(move |name| Named { name, field, within }))
    }

    /// The zone in which the times of a message are written, if it names one.
    fn zone(&mut self, map: &Mapping, shape: &Shape) -> Option<TimeZone> {
        let field = shape.fields.iter().find(|field| self.is_file() && field.name == "time_zone")?;
        let zone = map.get(&field.name)?.as_str().filter(|zone| !zone.is_empty())?;
        self.at(&field.name, |this| this.take(TimeZone::parse(zone)))
    }

    fn check_rivals(&mut self, field: &FieldDescriptor, given: &[&FieldDescriptor]) -> Option<()> {
        if self.is_file() && given.contains(&field) {
            return self.refuse("is given both as text and as base64: give one of the two");
        }
        let Some(oneof) = field.containing_oneof() else { return Some(()) };
        match oneof.fields().find(|rival| rival != field && given.contains(&rival)) {
            Some(rival) => {
                self.refuse(format_args!("cannot be combined with {}: give one of the two", rival.name()))
            }
            None => Some(()),
        }
    }

    fn check_oneofs(&mut self, message: &DynamicMessage, shape: &Shape) {
        for oneof in shape.descriptor.oneofs().filter(|oneof| !oneof.is_synthetic()) {
            if !oneof.fields().any(|member| message.has_field(&member)) {
                let names: Vec<_> = oneof.fields().map(|member| member.name().to_owned()).collect();
                self.refuse::<()>(format_args!("must have one of {}", names.join(", ")));
            }
        }
    }

    /// DOC-1
    fn refuse_unknown(&mut self, name: &str, shape: &'static Shape, own: &[&str]) {
        let mut why = format!("unknown field `{name:.80}`");
        // Comparing takes time. A typo is short, and only the first mistakes are reported.
        if name.len() <= COMPARED_BYTES_MAX && self.found.count() <= COMPARED_MAX {
            let read =
                self.names(shape).filter(|named| self.is_read(named.field) && !own.contains(&named.name));
            let known: Vec<&str> =
                own.iter().copied().chain(read.map(|named| -> &str { named.name })).collect();
            let nearest = known.iter().map(|known| (strsim::levenshtein(name, known), known)).min();
            why += &match nearest {
                Some((distance, known)) if distance <= 2.max(name.chars().count() / 2) => {
                    format!(": did you mean `{known}`?")
                }
                Some(_) => format!(": the fields are {}", known.join(", ")),
                None => format!(": {} has no fields", shape.descriptor.name()),
            };
        }
        match self.dialect {
            Dialect::File => self.refuse::<()>(why),
            // Programs find the field by the path in the answer.
            Dialect::Rest => self.at(name, |this| this.refuse(why)),
        };
    }

    /// Reads the value of a field. After a mistake there is none.
    fn field(&mut self, value: &Value, field: &'static Field, zone: &TimeZone) -> Option<Dynamic> {
        let kind = field.descriptor.as_ref()?.kind();
        if let Form::Map(form) = &field.form {
            let (kind, mut entries) = (kind.as_message()?.map_entry_value_field().kind(), HashMap::new());
            for (key, value) in self.mapping(value)? {
                let is_left_out = !value.is_null() && self.is_left_out(value, form);
                let Some(key) = self.key(key) else { continue };
                if is_left_out {
                    continue;
                }
                let value = self.at(key, |this| this.single(value, form, &kind, zone));
                entries.extend(value.map(|value| (MapKey::String(key.to_owned()), value)));
            }
            return Some(Dynamic::Map(entries));
        }
        if !field.is_list {
            return self.single(value, &field.form, &kind, zone);
        }
        let items = value.as_sequence().or_else(|| self.must_be("a list", value))?;
        let read = |(index, item)| {
            self.below(format_args!("[{index}]"), |this| this.single(item, &field.form, &kind, zone))
        };
        Some(Dynamic::List(items.iter().enumerate().filter_map(read).collect()))
    }

    fn single(&mut self, value: &Value, form: &Form, kind: &Kind, zone: &TimeZone) -> Option<Dynamic> {
        match form {
            Form::Text => self.text(value).map(Dynamic::String),
            Form::Bytes { .. } => self.text(value).map(|text| Dynamic::Bytes(text.into())),
            Form::Flag => value.as_bool().or_else(|| self.must_be("true or false", value)).map(Dynamic::Bool),
            Form::Signed | Form::Unsigned | Form::Zigzag => self.number(value, kind),
            Form::Choice(values) => self.choice(value, values).map(Dynamic::EnumNumber),
            Form::Time => dynamic(kind, &self.time(value, zone)?),
            Form::Duration => dynamic(kind, &self.duration(value)?),
            Form::Mask => dynamic(kind, &self.mask(value)?),
            Form::Message(shape) => match value.as_str() {
                Some(text) if shape.descriptor.name() == "Weekday" => dynamic(kind, &self.weekday(text)?),
                _ => Some(Dynamic::Message(self.dynamic(value, shape, zone, &[]))),
            },
            Form::Error | Form::Map(_) => self.refuse("is output only: leave it out"),
        }
    }

    fn mapping<'a>(&mut self, value: &'a Value) -> Option<&'a Mapping> {
        value.as_mapping().or_else(|| self.must_be(self.mapping_word(), value))
    }

    fn key<'a>(&mut self, key: &'a Value) -> Option<&'a str> {
        key.as_str().or_else(|| self.refuse("has a key that is not a string: put it in quotes"))
    }

    /// DOC-3
    fn text(&mut self, value: &Value) -> Option<String> {
        match value {
            Value::String(text) => Some(text.clone()),
            Value::Number(_) | Value::Bool(_) => self.refuse("must be a string: put it in quotes"),
            other => self.must_be("a string", other),
        }
    }

    fn base64(&mut self, value: &Value) -> Option<Dynamic> {
        let bytes = BASE64_STANDARD.decode(self.text(value)?);
        let bytes = self.take(bytes.map_err(|error| format!("is not valid base64: {error}")))?;
        Some(Dynamic::Bytes(bytes.into()))
    }

    /// Reads a whole number. Generated clients write large ones as strings, as do paths, queries and templates.
    fn number(&mut self, value: &Value, kind: &Kind) -> Option<Dynamic> {
        let (min, max): (i128, i128) = match kind {
            Kind::Int32 | Kind::Sint32 => (i32::MIN.into(), i32::MAX.into()),
            Kind::Int64 | Kind::Sint64 => (i64::MIN.into(), i64::MAX.into()),
            Kind::Uint32 => (0, u32::MAX.into()),
            _uint64 => (0, u64::MAX.into()),
        };
        let number = value.as_i64().map(i128::from).or(value.as_u64().map(i128::from));
        // Spreadsheets and some encoders write 3 as 3.0. Below this bound a float is exact.
        let float = value.as_f64().filter(|float| float.fract() == 0.0 && float.abs() < 1e15);
        match (number.or(float.map(|float| float as i128)).or_else(|| value.as_str()?.parse().ok()), kind) {
            (None, _) => self.refuse("must be a whole number"),
            (Some(number), _) if number < min || number > max => {
                self.refuse(format_args!("must be from {min} to {max}"))
            }
            (Some(number), Kind::Int32 | Kind::Sint32) => Some(Dynamic::I32(number as i32)),
            (Some(number), Kind::Int64 | Kind::Sint64) => Some(Dynamic::I64(number as i64)),
            (Some(number), Kind::Uint32) => Some(Dynamic::U32(number as u32)),
            (Some(number), _uint64) => Some(Dynamic::U64(number as u64)),
        }
    }

    /// Reads the value of an enum, as the contract writes it or shorter: `hold-one`.
    fn choice(&mut self, value: &Value, values: &[(i32, String)]) -> Option<i32> {
        let named = values.iter().map(|(number, name)| (*number, name, short_choice(name, values)));
        let written = if let Value::String(text) = value { text.as_str() } else { "" };
        let wanted = written.to_uppercase().replace('-', "_");
        if let Some((number, ..)) =
            named.clone().find(|(_, name, short)| **name == wanted || *short == wanted)
        {
            return Some(number);
        }
        let names: Vec<_> = named.filter(|(number, ..)| *number != 0).map(|(.., short)| short).collect();
        let unknown = if written.is_empty() { String::new() } else { format!(", not `{written:.80}`") };
        self.refuse(format_args!("must be one of {}{unknown}", names.join(", ")))
    }

    fn time(&mut self, value: &Value, zone: &TimeZone) -> Option<prost_types::Timestamp> {
        let Value::String(text) = value else {
            return self.must_be("a time such as 2026-11-23T02:00:00Z", value);
        };
        let at = match parse_time(text, zone) {
            Err(TimeError::Malformed { text }) if !self.is_file() => self.refuse(format_args!(
                "`{text}` is not a time: write `2026-11-23T02:00:00Z` or `2026-11-23T03:00:00+01:00`"
            )),
            Ok(_) if !self.is_file() && belfry_timing::is_local_time(text) => {
                self.refuse(format_args!("`{text}` has no offset: add Z for UTC, or one such as +02:00"))
            }
            parsed => self.take(parsed),
        }?;
        Some(belfry_schedule::timestamp(at))
    }

    /// Reads `1h30m`, `5400s`, `0.250s`, or seconds as a number.
    fn duration(&mut self, value: &Value) -> Option<prost_types::Duration> {
        let seconds = value.as_u64().map(|seconds| seconds.to_string());
        let text = seconds.as_deref().or(value.as_str());
        let text = text.or_else(|| self.refuse("must be a duration such as 1h30m or 5400s"))?;
        // Only the JSON of protobuf has fractions.
        let fraction = if text.contains('.') { text.parse::<prost_types::Duration>().ok() } else { None };
        let fraction = fraction.and_then(|duration| Duration::try_from(duration).ok());
        self.take(fraction.map_or_else(|| parse_duration(text), Ok)).map(belfry_schedule::duration)
    }

    fn mask(&mut self, value: &Value) -> Option<prost_types::FieldMask> {
        match mask_paths(value) {
            Some(paths) if paths.len() > PATHS_MAX => {
                self.refuse(format_args!("has more than {PATHS_MAX} items"))
            }
            Some(paths) => Some(prost_types::FieldMask { paths }),
            None => self.refuse("must be a string such as \"timing,pool\""),
        }
    }

    /// Reads `MON#1`, which the flags take too.
    fn weekday(&mut self, text: &str) -> Option<pb::Weekday> {
        let (day, nth) = text.split_once('#').unwrap_or((text, "0"));
        match nth.parse() {
            Ok(nth) => Some(pb::Weekday { day: day.to_uppercase(), nth }),
            Err(_) => self.refuse(format_args!("must be a weekday such as MON or MON#1, not `{text:.80}`")),
        }
    }

    /// Reads the field or the entry of this name.
    fn at<T>(&mut self, name: &str, read: impl FnOnce(&mut Self) -> T) -> T {
        let dot = if self.path.is_empty() { "" } else { "." };
        self.below(format_args!("{dot}{name}"), read)
    }

    fn below<T>(&mut self, step: impl Display, read: impl FnOnce(&mut Self) -> T) -> T {
        let length = self.path.len();
        write!(self.path, "{step}").expect("a string takes any text");
        let read = read(self);
        self.path.truncate(length);
        read
    }

    fn take<T>(&mut self, result: Result<T, impl Display>) -> Option<T> {
        self.found.take(&self.path, result)
    }

    /// Reports a mistake in place of a value.
    fn refuse<T>(&mut self, why: impl Display) -> Option<T> {
        self.take(Err(why))
    }

    fn must_be<T>(&mut self, wanted: &str, value: &Value) -> Option<T> {
        let is = match value {
            Value::Null => "null",
            Value::Bool(_) => "a boolean",
            Value::Number(_) => "a number",
            Value::String(_) => "a string",
            Value::Sequence(_) => "a list",
            Value::Mapping(_) => self.mapping_word(),
            Value::Tagged(_) => "a tagged value",
        };
        self.refuse(format_args!("must be {wanted}, not {is}"))
    }

    fn mapping_word(&self) -> &'static str {
        if self.is_file() { "a mapping" } else { "an object" }
    }
}

/// The paths of a mask, `timing,pool` or a list, with camelCase turned into the names of the contract. It stops
/// behind the first path beyond the limit.
pub fn mask_paths<'a>(mask: impl Deserializer<'a>) -> Option<Vec<String>> {
    let own_name = |path: &str| {
        let mut name = String::with_capacity(path.len());
        for letter in path.chars() {
            if letter.is_ascii_uppercase() && name.ends_with(|last: char| last.is_ascii_lowercase()) {
                name.extend(['_', letter.to_ascii_lowercase()]);
            } else {
                name.push(letter);
            }
        }
        name
    };
    let mask = Value::deserialize(mask).ok()?;
    let paths: Box<dyn Iterator<Item = Option<&str>>> = match &mask {
        Value::String(text) => Box::new(text.split(',').map(|path| Some(path.trim()))),
        Value::Sequence(paths) => Box::new(paths.iter().map(Value::as_str)),
        _other => return None,
    };
    paths.filter(|path| *path != Some("")).take(PATHS_MAX + 1).map(|path| path.map(own_name)).collect()
}

/// A message of a known type as a dynamic value.
fn dynamic(kind: &Kind, message: &impl prost::Message) -> Option<Dynamic> {
    let mut dynamic = DynamicMessage::new(kind.as_message()?.clone());
    dynamic.transcode_from(message).expect("the kind is that of the message");
    Some(Dynamic::Message(dynamic))
}
