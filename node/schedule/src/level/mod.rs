//! Finds the parts of a message that older nodes and clients do not know, by the marks of the contract.
//!
//! The search reads encoded bytes, and enters only fields that can hold a marked one. So it is cheap enough for each request.

mod keep;

use std::collections::HashMap;
use std::sync::LazyLock;

use belfry_proto::{level_of_value, marks};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{EnumValueDescriptor, FieldDescriptor, MessageDescriptor};

pub use self::keep::keep;

/// A field that is set in a message, and is newer than its message or has a newer value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Part {
    /// The name of the field.
    pub name: &'static str,
    /// The level that a node needs to act on it.
    pub needed: u32,
}

/// The part of an encoded message of the contract, such as `Schedule`, that needs the highest level. `None` if the last release
/// knows all of it.
pub fn newest(message: &str, bytes: &[u8]) -> Option<Part> {
    let mut found = None;
    search(TABLES.get(message)?, bytes, &mut found);
    found
}

/// The source of the levels of fields and values. 0 stands for no mark.
#[derive(Clone, Copy)]
struct Levels {
    of_field: fn(&FieldDescriptor) -> u32,
    of_value: fn(&EnumValueDescriptor) -> u32,
}

/// The marks of the contract. Those of a level go after its release, so tests bring their own.
const CONTRACT: Levels = Levels { of_field: |field| marks(field).level, of_value: level_of_value };

#[cfg(test)]
const PRETENDED: Levels = Levels {
    of_field: |field| match field.name() {
        "warn_after" | "container" => 6,
        "owes" | "workdays" | "quartz" | "after" | "owed_count" => 7,
        _older => 0,
    },
    // The former default.
    of_value: |value| if value.name().ends_with("LATEST") { 5 } else { 0 },
};

/// A field that is marked, has marked values, or holds a field that does.
struct Entry {
    number: u32,
    name: String,
    level: u32,
    /// The marked values of its enum, with their levels.
    values: Vec<(u64, u32)>,
    inner: Vec<Entry>,
}

/// The entries of each message, by its name without the package.
static TABLES: LazyLock<HashMap<String, Vec<Entry>>> = LazyLock::new(|| {
    let table = |message: MessageDescriptor| {
        Some((message.full_name().strip_prefix("belfry.v1.")?.to_owned(), entries(&message, CONTRACT)))
    };
    belfry_proto::descriptors().all_messages().filter_map(table).collect()
});

/// No message of the contract contains itself, so the recursion ends.
fn entries(message: &MessageDescriptor, levels: Levels) -> Vec<Entry> {
    let all = message.fields().filter(|field| !marks(field).output_only).map(|field| entry(&field, levels));
    all.filter(|entry| entry.level > 0 || !entry.values.is_empty() || !entry.inner.is_empty()).collect()
}

fn entry(field: &FieldDescriptor, levels: Levels) -> Entry {
    let kind = field.kind();
    let values = kind.as_enum().into_iter().flat_map(|kind| kind.values());
    let values = values.map(|value| (value.number().unsigned_abs().into(), (levels.of_value)(&value)));
    Entry {
        number: field.number(),
        name: field.name().to_owned(),
        level: (levels.of_field)(field),
        values: values.filter(|(_, level)| *level > 0).collect(),
        inner: kind.as_message().map(|inner| entries(inner, levels)).unwrap_or_default(),
    }
}

/// Replaces `found` by a part of a message that needs a higher level. It stops at bytes that are no protobuf.
fn search(entries: &'static [Entry], mut rest: &[u8], found: &mut Option<Part>) -> Option<()> {
    while !rest.is_empty() && !entries.is_empty() {
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        let start = rest;
        skip_field(wire_type, number, &mut rest, DecodeContext::default()).ok()?;
        let Some(entry) = entries.iter().find(|entry| entry.number == number) else { continue };
        let mut value = &start[..start.len() - rest.len()];
        if wire_type == WireType::LengthDelimited {
            decode_varint(&mut value).ok()?;
        }
        let needed = entry.level_of(value);
        if needed > found.map_or(0, |part| part.needed) {
            *found = Some(Part { name: &entry.name, needed });
        }
        search(&entry.inner, value, found)?;
    }
    Some(())
}

impl Entry {
    /// The level of an encoded value, or the highest one of a packed list.
    fn level_of(&self, mut value: &[u8]) -> u32 {
        if self.values.is_empty() {
            return self.level;
        }
        let numbers =
            std::iter::from_fn(|| if value.is_empty() { None } else { decode_varint(&mut value).ok() });
        let level =
            |number| self.values.iter().find(|(marked, _)| *marked == number).map_or(self.level, |it| it.1);
        numbers.map(level).max().unwrap_or(self.level)
    }
}

#[cfg(test)]
mod tests {
    use belfry_proto::v1 as pb;
    use prost::Message as _;

    use super::*;

    fn newest_of(schedule: pb::Schedule) -> Option<(&'static str, u32)> {
        let message =
            belfry_proto::descriptors().get_message_by_name("belfry.v1.UpdateScheduleRequest").unwrap();
        let request = pb::UpdateScheduleRequest { schedule: Some(schedule), ..Default::default() };
        let mut found = None;
        search(entries(&message, PRETENDED).leak(), &request.encode_to_vec(), &mut found);
        found.map(|part| (part.name, part.needed))
    }

    #[test]
    fn a_request_needs_the_level_of_its_newest_setting() {
        let with = |liveness| pb::Schedule { liveness: Some(liveness), ..Default::default() };
        let slow = pb::Liveness { warn_after: Some(Default::default()), ..Default::default() };
        assert_eq!(newest_of(with(slow)), Some(("warn_after", 6)));
        assert_eq!(newest_of(with(pb::Liveness { owes: pb::Owes::Each.into(), ..slow })), Some(("owes", 7)));
    }

    #[test]
    fn a_status_needs_no_level_and_a_marked_value_its_own() {
        let status = Some(pb::ScheduleStatus { owed_count: 1, ..Default::default() });
        let liveness = Some(pb::Liveness { owes: pb::Owes::Latest.into(), ..Default::default() });
        assert_eq!(newest_of(pb::Schedule { status, ..Default::default() }), None);
        assert_eq!(newest_of(pb::Schedule { liveness, ..Default::default() }), Some(("owes", 5)));
    }
}
