//! Update masks: which fields of a schedule an update means. Fields are found by their descriptors, and copied as
//! they are encoded, so that a new one needs nothing here.

use crate::defaults;
use std::borrow::Cow;
use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::LazyLock;

use belfry_proto::v1 as pb;
use prost::Message as _;
use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field,
};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::Violations;

/// Fields that no update changes: the name, the pause, which has calls of its own, and those that only a
/// cluster fills in.
const FIXED: [&str; 9] =
    ["name", "uid", "etag", "generation", "state", "pause", "create_time", "update_time", "status"];

/// The fields that an update means.
#[derive(Clone, Debug)]
pub struct Mask {
    /// The numbers of the fields, each path from the outermost field inwards. `None`: everything that can be
    /// changed.
    paths: Option<BTreeSet<Vec<u32>>>,
    /// True if the mask names the overlap policy, and the misfire policy, by themselves.
    overlap: bool,
    misfire: bool,
    /// True if policies with default values follow a change of `owes`.
    follows_owes: bool,
    /// True if the default time limit follows the kind of the target.
    follows_target: bool,
}

impl Mask {
    /// Returns true if a mask can name this path.
    pub fn takes(path: &str) -> bool {
        fields(path).is_some()
    }

    /// Reads a mask. None, an empty one and `*` mean everything that can be changed.
    pub fn read(mask: Option<&prost_types::FieldMask>, found: &mut Violations) -> Self {
        let paths = mask.map_or(&[][..], |mask| &mask.paths);
        if paths.is_empty() || paths == ["*"] {
            return Self {
                paths: None,
                overlap: false,
                misfire: false,
                follows_owes: false,
                follows_target: false,
            };
        }
        let known = LazyCell::new(known_paths);
        let read = |path: &str| {
            let fields = fields(path);
            if fields.is_none() {
                let why = format_args!(
                    "`{path:.80}` cannot be updated: the paths are {}, and fields of these such as policies.attempt_timeout",
                    *known
                );
                found.add("update_mask", why);
            }
            Some(fields?.iter().map(FieldDescriptor::number).collect())
        };
        // A request can repeat a path many times. Each one is read once.
        let paths: BTreeSet<&str> = paths.iter().map(String::as_str).collect();
        let [overlap, misfire] =
            ["policies.overlap_policy", "policies.misfire_policy"].map(|path| paths.contains(path));
        let follows_owes = !paths.contains("policies");
        let follows_target = follows_owes && !paths.contains("policies.attempt_timeout");
        Self {
            paths: Some(paths.into_iter().filter_map(read).collect()),
            overlap,
            misfire,
            follows_owes,
            follows_target,
        }
    }

    /// `current` with the masked fields of `given`.
    pub fn merged(&self, current: &pb::Schedule, given: &pb::Schedule) -> pb::Schedule {
        let Some(paths) = &self.paths else { return given.clone() };
        let mut current = Cow::Borrowed(current);
        if (self.overlap || self.misfire)
            && let Some(current) = &mut current.to_mut().policies
        {
            let given = given.policies.clone().unwrap_or_default();
            // Another policy begins with its own limit and window, unless the mask names them too.
            if self.overlap && given.overlap_policy != current.overlap_policy {
                current.overlap_limit = 0;
            }
            if self.misfire && given.misfire_policy != current.misfire_policy {
                (current.misfire_limit, current.misfire_window) = (0, None);
            }
        }
        let paths: Vec<_> = paths.iter().map(Vec::as_slice).collect();
        let merged = merge(&paths, &current.encode_to_vec(), &given.encode_to_vec());
        let mut merged = pb::Schedule::decode(merged.as_slice()).expect(SOUND);
        if self.follows_target
            && let Some(policies) = &mut merged.policies
            && policies.attempt_timeout == defaults::attempt_timeout(current.target.as_ref())
        {
            policies.attempt_timeout = defaults::attempt_timeout(merged.target.as_ref());
        }
        if self.follows_owes {
            unset_defaults(&current, &mut merged, self);
        }
        merged
    }
}

/// Unsets the policies that had their defaults before a change of `owes`, so that they get the new ones.
fn unset_defaults(before: &pb::Schedule, after: &mut pb::Schedule, mask: &Mask) {
    let [former, owes] = [before, after].map(|it| it.liveness.unwrap_or_default().owes() == pb::Owes::Each);
    if former == owes {
        return;
    }
    let Some(policies) = &mut after.policies else { return };
    let former = if former { pb::Owes::Each } else { pb::Owes::Latest };
    let (overlap, misfire) = defaults::waiting(former, policies.window_policy());
    let window = if misfire == pb::MisfirePolicy::FireAll { defaults::EACH_MISFIRE_WINDOW } else { None };
    let is_default = |limit: u32, count: Option<defaults::Count>| limit == count.map_or(0, |it| it.default);
    if !mask.overlap
        && policies.overlap_policy() == overlap
        && is_default(policies.overlap_limit, defaults::overlap_limit(overlap))
    {
        (policies.overlap_policy, policies.overlap_limit) = (0, 0);
    }
    if !mask.misfire
        && policies.misfire_policy() == misfire
        && is_default(policies.misfire_limit, defaults::misfire_limit(misfire))
        && policies.misfire_window == window
    {
        (policies.misfire_policy, policies.misfire_limit, policies.misfire_window) = (0, 0, None);
    }
}

/// `to` with exactly the fields of `from` at these paths.
pub(crate) fn copy(paths: &[String], from: &pb::Schedule, to: &pb::Schedule) -> pb::Schedule {
    let numbers = |path: &String| Some(fields(path)?.iter().map(FieldDescriptor::number).collect());
    let paths = paths.iter().filter_map(numbers).collect();
    Mask { paths: Some(paths), overlap: false, misfire: false, follows_owes: false, follows_target: false }
        .merged(to, from)
}

const SOUND: &str = "it was just encoded";

/// A field of an encoded message: all of its bytes, and those of its value alone.
pub(crate) struct Field<'a> {
    pub(crate) number: u32,
    pub(crate) bytes: &'a [u8],
    pub(crate) value: &'a [u8],
}

pub(crate) fn fields_of(mut rest: &[u8]) -> Vec<Field<'_>> {
    let mut fields = Vec::new();
    while !rest.is_empty() {
        let field = rest;
        let (number, wire_type) = decode_key(&mut rest).expect(SOUND);
        let mut value = rest;
        if wire_type == WireType::LengthDelimited {
            let length = usize::try_from(decode_varint(&mut rest).expect(SOUND)).expect(SOUND);
            (value, rest) = rest.split_at(length);
        } else {
            skip_field(wire_type, number, &mut rest, DecodeContext::default()).expect(SOUND);
        }
        fields.push(Field { number, bytes: &field[..field.len() - rest.len()], value });
    }
    fields
}

/// The fields of `current`, but those at `paths` as they are in `given`.
fn merge(paths: &[&[u32]], current: &[u8], given: &[u8]) -> Vec<u8> {
    let (current, given) = (fields_of(current), fields_of(given));
    let named: BTreeSet<u32> = paths.iter().map(|path| path[0]).collect();
    let stay = current.iter().filter(|field| !named.contains(&field.number));
    let mut merged = stay.flat_map(|field| field.bytes).copied().collect::<Vec<_>>();
    for number in named {
        let inner: Vec<_> = paths.iter().filter(|path| path[0] == number).map(|path| &path[1..]).collect();
        if inner.iter().any(|path| path.is_empty()) {
            let fields = given.iter().filter(|field| field.number == number);
            fields.for_each(|field| merged.extend_from_slice(field.bytes));
            continue;
        }
        // An unset message reads as one whose fields are all unset.
        let [current, given] = [&current, &given].map(|fields| {
            let field = fields.iter().find(|field| field.number == number);
            field.map_or(&[][..], |field| field.value)
        });
        let message = merge(&inner, current, given);
        encode_key(number, WireType::LengthDelimited, &mut merged);
        encode_varint(message.len() as u64, &mut merged);
        merged.extend(message);
    }
    merged
}

pub(crate) fn descriptor() -> MessageDescriptor {
    static SCHEDULE: LazyLock<MessageDescriptor> = LazyLock::new(|| {
        let schedule = belfry_proto::descriptors().get_message_by_name("belfry.v1.Schedule");
        schedule.expect("the contract has schedules")
    });
    SCHEDULE.clone()
}

/// The fields of a path, such as `policies.retry`; `None` if no update can change it.
fn fields(path: &str) -> Option<Vec<FieldDescriptor>> {
    let (mut message, mut fields) = (Some(descriptor()), Vec::new());
    for name in path.split('.') {
        let field = message?.get_field_by_name(name)?;
        if field.containing_oneof().is_some() {
            // Setting one member unsets the others, which the mask does not name.
            return None;
        }
        message = match field.kind() {
            // A duration is one value.
            Kind::Message(inner)
                if !field.is_map() && !field.is_list() && inner.package_name() == "belfry.v1" =>
            {
                Some(inner)
            }
            _value => None,
        };
        fields.push(field);
    }
    fields.first().is_some_and(|outermost| !FIXED.contains(&outermost.name())).then_some(fields)
}

/// The outermost fields that an update can change, for the text of a refusal.
fn known_paths() -> String {
    let schedule = descriptor();
    let names = schedule.fields().map(|field| field.name().to_owned());
    names.filter(|name| !FIXED.contains(&name.as_str())).collect::<Vec<_>>().join(", ")
}
