//! Finds the parts of a message that older nodes and clients do not know, by the marks of the contract.
//!
//! The search reads encoded bytes, and enters only fields that can hold a marked one. So it is cheap enough for each request.

mod keep;

use std::collections::HashMap;
use std::sync::LazyLock;

use belfry_proto::{level_of_value, marks};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{FieldDescriptor, MessageDescriptor};

pub use self::keep::{Hidden, keep};

/// A field that is set in a message, and is newer than its message or has a newer value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Part {
    /// The name of the field.
    pub name: &'static str,
    /// The level that its sender must have known.
    pub known: u32,
    /// The level that a node needs to act on it. 0 if any node will do.
    pub needed: u32,
}

/// The marked parts of an encoded message of the contract, such as `Schedule`.
pub fn parts(message: &str, bytes: &[u8]) -> Vec<Part> {
    let mut found = Vec::new();
    search(TABLES.get(message).map_or(&[], Vec::as_slice), bytes, true, &mut found);
    found
}

/// The part of an encoded message that needs the highest level, if any needs more than the oldest supported one.
pub fn newest(message: &str, bytes: &[u8]) -> Option<Part> {
    parts(message, bytes).into_iter().filter(|part| part.needed > OLDEST).rev().max_by_key(|part| part.needed)
}

/// The level of the first released contract.
pub const OLDEST: u32 = 5;

/// A field that is marked, has marked values, or holds a field that does.
struct Entry {
    number: u32,
    name: String,
    level: u32,
    /// False if an older node may drop it.
    matters: bool,
    /// The marked values of its enum, with their levels.
    values: Vec<(u64, u32)>,
    inner: Vec<Entry>,
}

/// The entries of each message, by its name without the package.
static TABLES: LazyLock<HashMap<String, Vec<Entry>>> = LazyLock::new(|| {
    let table = |message: MessageDescriptor| {
        Some((message.full_name().strip_prefix("belfry.v1.")?.to_owned(), entries(&message)))
    };
    belfry_proto::descriptors().all_messages().filter_map(table).collect()
});

/// No message of the contract contains itself, so the recursion ends.
fn entries(message: &MessageDescriptor) -> Vec<Entry> {
    let all = message.fields().map(|field| entry(&field));
    all.filter(|entry| entry.level > 0 || !entry.values.is_empty() || !entry.inner.is_empty()).collect()
}

fn entry(field: &FieldDescriptor) -> Entry {
    let kind = field.kind();
    let values = kind.as_enum().into_iter().flat_map(|kind| kind.values());
    let values = values.map(|value| (value.number().unsigned_abs().into(), level_of_value(&value)));
    let marks = marks(field);
    Entry {
        number: field.number(),
        name: field.name().to_owned(),
        level: marks.level,
        matters: !marks.output_only && !marks.ignorable,
        values: values.filter(|(_, level)| *level > 0).collect(),
        inner: kind.as_message().map(entries).unwrap_or_default(),
    }
}

/// Adds the parts of a message to `found`. It stops at bytes that are no protobuf.
fn search(entries: &'static [Entry], mut rest: &[u8], matters: bool, found: &mut Vec<Part>) -> Option<()> {
    while !rest.is_empty() && !entries.is_empty() {
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        let start = rest;
        skip_field(wire_type, number, &mut rest, DecodeContext::default()).ok()?;
        let Some(entry) = entries.iter().find(|entry| entry.number == number) else { continue };
        let mut value = &start[..start.len() - rest.len()];
        if wire_type == WireType::LengthDelimited {
            decode_varint(&mut value).ok()?;
        }
        let matters = matters && entry.matters;
        let level = entry.level_of(value);
        let part = Part {
            name: &entry.name,
            known: level.max(entry.level),
            needed: if matters { level } else { 0 },
        };
        if level > 0 && !found.contains(&part) {
            found.push(part);
        }
        search(&entry.inner, value, matters, found)?;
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
        let request =
            pb::UpdateScheduleRequest { schedule: Some(schedule), allow_past: true, ..Default::default() };
        newest("UpdateScheduleRequest", &request.encode_to_vec()).map(|part| (part.name, part.needed))
    }

    #[test]
    fn a_request_needs_the_level_of_its_newest_setting() {
        let with = |liveness| pb::Schedule { liveness: Some(liveness), ..Default::default() };
        let slow = pb::Liveness { warn_after: Some(Default::default()), ..Default::default() };
        assert_eq!(newest_of(with(slow)), Some(("warn_after", 6)));
        assert_eq!(newest_of(with(pb::Liveness { owes: pb::Owes::Each.into(), ..slow })), Some(("owes", 7)));
    }

    #[test]
    fn a_status_and_a_former_default_need_no_level() {
        let status = Some(pb::ScheduleStatus { owed_count: 1, ..Default::default() });
        let liveness = Some(pb::Liveness { owes: pb::Owes::Latest.into(), ..Default::default() });
        let policies = Some(crate::defaults::POLICIES);
        assert_eq!(newest_of(pb::Schedule { status, liveness, policies, ..Default::default() }), None);
    }
}
