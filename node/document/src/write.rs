//! Writes messages as documents.
//!
//! The fields are written straight from the encoded message. Lists of schedules are long, and making dynamic
//! messages of them alone would take longer than this.
//!
//! Numbers are written as numbers: no counter comes near 2^53, beyond which JavaScript rounds.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use belfry_timing::{format_duration, format_time};
use prost::Message as _;
use prost::encoding::{WireType, decode_key, decode_varint};
use serde::ser::{Error, SerializeMap, SerializeSeq as _};
use serde::{Serialize, Serializer};
use serde_json::Value;
use smallvec::SmallVec;

use crate::shape::{Documented, Field, Form, Shape, short_choice};

/// A message as a document.
#[derive(Clone, Debug)]
pub struct Written {
    shape: &'static Shape,
    bytes: Vec<u8>,
    computed: Vec<(&'static str, Value)>,
    style: Style,
}

#[derive(Clone, Copy, Debug)]
enum Style {
    /// The fields in the order of their shape, with durations as `1h30m`.
    Whole,
    /// As `Whole`, without the fields that only nodes set.
    Declared,
    /// As `Declared`, without the fields that have no value, and with the short names of choices: `hold-one`.
    Brief,
    /// The fields that have a value in the order of their numbers, with durations as `5400s`.
    Rest(WriteError),
}

/// Turns an encoded `google.rpc.Status` into JSON.
type WriteError = fn(&[u8]) -> Value;

/// The document of a message.
pub fn written<T: Documented>(message: &T) -> Written {
    let bytes = message.encode_to_vec();
    Written { shape: T::shape(), bytes, computed: Vec::new(), style: Style::Whole }
}

/// An encoded message as the JSON of a REST answer. Fields that this release does not know are left out.
pub fn rest_json(shape: &Shape, bytes: &[u8], error: WriteError) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(&Encoded { shape, bytes, computed: &[], style: Style::Rest(error) })
}

/// The unsigned number in a field of an encoded message, or 0 if it has none of this name.
pub fn number_in(shape: &Shape, bytes: &[u8], name: &str) -> u64 {
    raw_in(shape, bytes, name).number()
}

/// The string in a field of an encoded message. It is empty if the message has none of this name.
pub fn text_in<'a>(shape: &Shape, bytes: &'a [u8], name: &str) -> &'a str {
    std::str::from_utf8(raw_in(shape, bytes, name).bytes()).unwrap_or_default()
}

fn raw_in<'a>(shape: &Shape, bytes: &'a [u8], name: &str) -> Raw<'a> {
    let field = shape.fields.iter().find(|field| field.name == name);
    let record = field.and_then(|field| Records(bytes).find(|(number, _)| *number == field.number));
    record.map_or(Raw::Unset, |(_, raw)| raw)
}

impl Written {
    /// Adds a computed value, unless it is `None`. It replaces the field of the same name.
    pub fn with(mut self, name: &'static str, value: impl Serialize) -> Self {
        let value = serde_json::to_value(value).expect("computed values have texts as keys");
        if !value.is_null() {
            self.computed.push((name, value));
        }
        self
    }

    /// Leaves out the fields that only nodes set.
    pub fn declared(mut self) -> Self {
        self.style = Style::Declared;
        self
    }

    /// Leaves out the fields that only nodes set and those without a value, and writes choices as people do.
    pub fn brief(mut self) -> Self {
        self.style = Style::Brief;
        self
    }
}

impl Serialize for Written {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { shape, bytes, computed, style } = self;
        Encoded { shape, bytes, computed, style: *style }.serialize(serializer)
    }
}

/// An encoded message.
#[derive(Clone, Copy)]
struct Encoded<'a> {
    shape: &'a Shape,
    bytes: &'a [u8],
    computed: &'a [(&'static str, Value)],
    style: Style,
}

/// Fields that are read without an allocation: a schedule has fewer.
const FIELDS_USUAL: usize = 24;

/// The encoded value of a field.
#[derive(Clone, Copy)]
enum Raw<'a> {
    Unset,
    Number(u64),
    Bytes(&'a [u8]),
    /// The bytes from the first item of a list or map on. The items lie behind one another.
    Items(&'a [u8]),
}

impl<'a> Raw<'a> {
    fn number(self) -> u64 {
        match self {
            Self::Number(number) => number,
            Self::Unset | Self::Bytes(_) | Self::Items(_) => 0,
        }
    }

    fn bytes(self) -> &'a [u8] {
        match self {
            Self::Bytes(bytes) | Self::Items(bytes) => bytes,
            Self::Unset | Self::Number(_) => &[],
        }
    }
}

/// The numbers and values of the encoded fields of a message. They are well formed: prost encoded them, in this
/// program or in another node.
struct Records<'a>(&'a [u8]);

impl<'a> Iterator for Records<'a> {
    type Item = (u32, Raw<'a>);

    fn next(&mut self) -> Option<(u32, Raw<'a>)> {
        let (number, wire_type) = decode_key(&mut self.0).ok()?;
        let length = match wire_type {
            WireType::Varint => return Some((number, Raw::Number(decode_varint(&mut self.0).ok()?))),
            WireType::LengthDelimited => usize::try_from(decode_varint(&mut self.0).ok()?).ok()?,
            WireType::SixtyFourBit => 8,
            WireType::ThirtyTwoBit => 4,
            WireType::StartGroup | WireType::EndGroup => return None,
        };
        let (own, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some((number, Raw::Bytes(own)))
    }
}

impl Serialize for Encoded<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        self.write_fields(&mut map)?;
        map.end()
    }
}

impl<'a> Encoded<'a> {
    fn write_fields<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        let fields = &self.shape.fields;
        let mut values: SmallVec<Raw<'_>, FIELDS_USUAL> = SmallVec::new();
        values.resize(fields.len(), Raw::Unset);
        let mut records = Records(self.bytes);
        loop {
            let rest = records.0;
            let Some((number, raw)) = records.next() else { break };
            let Some(&Some(place)) = self.shape.places.get(number as usize) else { continue };
            values[place] = match values[place] {
                Raw::Items(items) => Raw::Items(items),
                _ if fields[place].has_items() => Raw::Items(rest),
                _ => raw,
            };
        }
        if let Style::Rest(_) = self.style {
            let mut set =
                self.shape.places.iter().flatten().filter(|place| !matches!(values[**place], Raw::Unset));
            return set.try_for_each(|place| self.write_field(&fields[*place], values[*place], map));
        }
        for (field, raw) in fields.iter().zip(&values) {
            let is_left_out = match self.style {
                Style::Declared => field.is_set_by_nodes,
                Style::Brief => field.is_set_by_nodes || matches!(raw, Raw::Unset),
                Style::Whole | Style::Rest(_) => false,
            };
            if is_left_out {
                continue;
            }
            match self.computed.iter().find(|(name, _)| *name == field.name) {
                Some((_, value)) => map.serialize_entry(&field.name, value)?,
                None => self.write_field(field, *raw, map)?,
            }
        }
        Ok(())
    }

    fn write_field<M: SerializeMap>(
        &self,
        field: &'a Field,
        raw: Raw<'a>,
        map: &mut M,
    ) -> Result<(), M::Error> {
        let (name, form, message) = (&field.name, &field.form, *self);
        match form {
            Form::Message(shape) if field.is_inlined && !matches!(self.style, Style::Rest(_)) => {
                self.within(shape, raw).write_fields(map)
            }
            _ if matches!(raw, Raw::Unset) && (field.is_left_out_empty || field.has_presence) => Ok(()),
            Form::Map(form) => map.serialize_entry(name, &Map { form, number: field.number, raw, message }),
            _ if field.is_list => {
                map.serialize_entry(name, &List { form, number: field.number, raw, message })
            }
            Form::Bytes { encoded } => match std::str::from_utf8(raw.bytes()) {
                Ok("") if !field.has_presence => Ok(()),
                Ok(text) => map.serialize_entry(name, text),
                Err(_) => map.serialize_entry(encoded, &BASE64_STANDARD.encode(raw.bytes())),
            },
            _ => map.serialize_entry(name, &Single { form, raw, message }),
        }
    }

    /// A message in a field of this one.
    fn within(&self, shape: &'a Shape, raw: Raw<'a>) -> Self {
        Self { shape, bytes: raw.bytes(), computed: &[], style: self.style }
    }
}

/// A single value. An unset one is empty or 0.
struct Single<'a> {
    form: &'a Form,
    raw: Raw<'a>,
    message: Encoded<'a>,
}

impl Serialize for Single<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (number, bytes) = (self.raw.number(), self.raw.bytes());
        match self.form {
            Form::Flag => serializer.serialize_bool(number != 0),
            Form::Unsigned => serializer.serialize_u64(number),
            Form::Signed => serializer.serialize_i64(number.cast_signed()),
            Form::Zigzag => {
                serializer.serialize_i64((number >> 1).cast_signed() ^ -((number & 1).cast_signed()))
            }
            Form::Choice(values) => {
                let number = number.cast_signed();
                match values.iter().find(|(value, _)| i64::from(*value) == number) {
                    Some((_, name)) if matches!(self.message.style, Style::Brief) => {
                        serializer.serialize_str(&short_choice(name, values).to_lowercase().replace('_', "-"))
                    }
                    Some((_, name)) => serializer.serialize_str(name),
                    // A newer node sent it.
                    None => serializer.collect_str(&number),
                }
            }
            Form::Text | Form::Bytes { .. } => {
                serializer.serialize_str(std::str::from_utf8(bytes).map_err(S::Error::custom)?)
            }
            Form::Time => {
                let time = prost_types::Timestamp::decode(bytes).map_err(S::Error::custom)?;
                let millis =
                    time.seconds.saturating_mul(1000).saturating_add(i64::from(time.nanos / 1_000_000));
                serializer.serialize_str(&format_time(millis))
            }
            Form::Duration => {
                let duration = prost_types::Duration::decode(bytes).map_err(S::Error::custom)?;
                match self.message.style {
                    Style::Rest(_) => serializer.collect_str(&duration),
                    Style::Whole | Style::Declared | Style::Brief => {
                        serializer.serialize_str(&format_duration(belfry_schedule::span(duration)))
                    }
                }
            }
            Form::Mask => {
                let mask = prost_types::FieldMask::decode(bytes).map_err(S::Error::custom)?;
                serializer.serialize_str(&mask.paths.join(","))
            }
            Form::Error => match self.message.style {
                Style::Rest(error) => error(bytes).serialize(serializer),
                Style::Whole | Style::Declared | Style::Brief => {
                    Err(S::Error::custom("an error in a document"))
                }
            },
            Form::Message(shape) => self.message.within(shape, self.raw).serialize(serializer),
            Form::Map(_) => Err(S::Error::custom("a map in a map")),
        }
    }
}

struct List<'a> {
    form: &'a Form,
    number: u32,
    raw: Raw<'a>,
    message: Encoded<'a>,
}

impl Serialize for List<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { form, message, .. } = *self;
        let mut list = serializer.serialize_seq(None)?;
        for (_, raw) in Records(self.raw.bytes()).take_while(|(number, _)| *number == self.number) {
            if !form.is_number() {
                list.serialize_element(&Single { form, raw, message })?;
                continue;
            }
            // All numbers of a list are in one piece.
            let mut numbers = raw.bytes();
            while let Ok(number) = decode_varint(&mut numbers) {
                list.serialize_element(&Single { form, raw: Raw::Number(number), message })?;
            }
        }
        list.end()
    }
}

/// A map from texts. Its entries have the key in field 1 and the value in field 2.
struct Map<'a> {
    form: &'a Form,
    number: u32,
    raw: Raw<'a>,
    message: Encoded<'a>,
}

impl Serialize for Map<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { form, message, .. } = *self;
        let mut map = serializer.serialize_map(None)?;
        for (_, entry) in Records(self.raw.bytes()).take_while(|(number, _)| *number == self.number) {
            let part = |number| Records(entry.bytes()).find(|(found, _)| *found == number);
            let part = |number| part(number).map_or(Raw::Unset, |(_, raw)| raw);
            let key = std::str::from_utf8(part(1).bytes()).map_err(S::Error::custom)?;
            map.serialize_entry(key, &Single { form, raw: part(2), message })?;
        }
        map.end()
    }
}
