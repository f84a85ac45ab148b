//! Refuses a change with a field or a value that this node does not know.
//!
//! A decoder drops such a part, and the node would carry out the rest: a rule without its `workdays` fires every day. So a client
//! needs no check of its own against a cluster that is older than it.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::LazyLock;

use prost::encoding::decode_varint;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::methods::METHODS;
use super::weight::{Wire, next_field};
use crate::errors::ApiError;

/// The fields of a message. The descriptors themselves are too slow for a large batch.
struct Shape {
    name: String,
    /// In the order of their numbers.
    fields: Vec<(u32, Holds)>,
    /// The numbers of removed fields. They mean nothing, and pass.
    reserved: Vec<Range<u32>>,
}

enum Holds {
    Message(Shape),
    /// A value of an enum, or a list of them.
    Choice {
        field: String,
        values: Vec<i32>,
    },
    /// A plain value, or one that only nodes set.
    Anything,
}

/// The requests of all changes, by the paths of their methods.
static SHAPES: LazyLock<HashMap<&str, Shape>> = LazyLock::new(|| {
    let shape = |path: &'static str| {
        let (service, name) = path.strip_prefix('/')?.split_once('/')?;
        let method = belfry_proto::descriptors()
            .get_service_by_name(service)?
            .methods()
            .find(|it| it.name() == name)?;
        Some((path, Shape::of(&method.input())))
    };
    METHODS.iter().filter(|method| method.is_change).filter_map(|method| shape(method.path)).collect()
});

/// Checks a request that was weighed, and so is well formed. Any request passes that is no change.
pub(super) fn check(path: &str, message: &[u8]) -> Result<(), ApiError> {
    SHAPES.get(path).map_or(Ok(()), |shape| shape.check(message))
}

impl Shape {
    /// No message of the contract contains itself, so the recursion ends.
    fn of(message: &MessageDescriptor) -> Self {
        let mut fields: Vec<_> = message.fields().map(|field| (field.number(), Holds::of(&field))).collect();
        fields.sort_by_key(|(number, _)| *number);
        Self { name: message.name().to_owned(), fields, reserved: message.reserved_ranges().collect() }
    }

    fn check(&'static self, mut rest: &[u8]) -> Result<(), ApiError> {
        let refuse = |what| Err(ApiError::UnknownPart { message: &self.name, what });
        while !rest.is_empty()
            && let Some((number, value)) = next_field(&mut rest)
        {
            let Ok(place) = self.fields.binary_search_by_key(&number, |(number, _)| *number) else {
                if self.reserved.iter().any(|range| range.contains(&number)) {
                    continue;
                }
                return refuse(format!("a field with the number {number}"));
            };
            match (&self.fields[place].1, value) {
                (Holds::Message(inner), Wire::Content(content)) => inner.check(content)?,
                (Holds::Choice { field, values }, value) => {
                    if let Some(unknown) = choices(value).find(|choice| !values.contains(choice)) {
                        return refuse(format!("the value {unknown} in {field}"));
                    }
                }
                (Holds::Message(_) | Holds::Anything, _) => {}
            }
        }
        Ok(())
    }
}

impl Holds {
    fn of(field: &FieldDescriptor) -> Self {
        match field.kind() {
            _ if belfry_proto::marks(field).output_only => Self::Anything,
            Kind::Message(inner) => Self::Message(Shape::of(&inner)),
            Kind::Enum(kind) => Self::Choice {
                field: field.name().to_owned(),
                values: kind.values().map(|value| value.number()).collect(),
            },
            _plain => Self::Anything,
        }
    }
}

/// The numbers in the value of an enum, or in a packed list of them.
fn choices(value: Wire<'_>) -> impl Iterator<Item = i32> {
    let (single, mut packed) = match value {
        Wire::Number(number) => (Some(number), &[][..]),
        Wire::Content(packed) => (None, packed),
        Wire::Other => (None, &[][..]),
    };
    let listed =
        std::iter::from_fn(move || if packed.is_empty() { None } else { decode_varint(&mut packed).ok() });
    // The decoder cuts a number in the same way.
    single.into_iter().chain(listed).map(|number| number as i32)
}

#[cfg(test)]
mod tests {
    use belfry_proto::v1 as pb;
    use prost::Message as _;
    use prost::encoding::{bytes, uint32};

    use super::*;

    /// An encoded message with a single field, which lies within the messages of some other fields.
    fn nested(within: &[u32], number: u32) -> Vec<u8> {
        let mut message = Vec::new();
        uint32::encode(number, &1, &mut message);
        within.iter().rev().fold(message, |inner, number| {
            let mut outer = Vec::new();
            bytes::encode(*number, &inner, &mut outer);
            outer
        })
    }

    fn refusal(method: &str, message: &[u8]) -> Option<String> {
        let refusal = check(&format!("/belfry.v1.{method}"), message).err()?.to_string();
        refusal.split(", which").next().map(str::to_owned)
    }

    fn number(message: &str, field: &str) -> u32 {
        let message =
            belfry_proto::descriptors().get_message_by_name(&format!("belfry.v1.{message}")).unwrap();
        message.get_field_by_name(field).unwrap().number()
    }

    #[test]
    fn every_change_is_checked() {
        assert_eq!(SHAPES.len(), METHODS.iter().filter(|method| method.is_change).count());
    }

    #[test]
    fn an_unknown_field_passes_only_where_it_cannot_matter() {
        let (create, schedule) =
            ("ScheduleService/CreateSchedule", number("CreateScheduleRequest", "schedule"));
        let within = |field| nested(&[schedule, number("Schedule", field)], 999);
        assert_eq!(refusal(create, &within("timing")).unwrap(), "Timing has a field with the number 999");
        assert_eq!(refusal(create, &within("status")), None, "only nodes set it");
        assert_eq!(refusal("ScheduleService/GetSchedule", &nested(&[], 999)), None, "a read");
        let removed = nested(&[number("PutNamespaceRequest", "namespace")], 12);
        assert_eq!(refusal("NamespaceService/PutNamespace", &removed), None, "a removed field");
    }

    #[test]
    fn an_unknown_value_is_refused_alone_and_in_a_list() {
        let resume = |missed| {
            let request = pb::ResumeScheduleRequest { missed, ..Default::default() };
            refusal("ScheduleService/ResumeSchedule", &request.encode_to_vec())
        };
        assert_eq!(
            [1, 77].map(resume),
            [None, Some("ResumeScheduleRequest has the value 77 in missed".into())]
        );
        let channel = Some(pb::Channel { every_run: vec![1, 77], ..Default::default() });
        let request = pb::PutChannelRequest { channel, ..Default::default() }.encode_to_vec();
        assert_eq!(
            refusal("ChannelService/PutChannel", &request).unwrap(),
            "Channel has the value 77 in every_run"
        );
    }
}
