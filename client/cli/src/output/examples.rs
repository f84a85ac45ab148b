//! Messages with every field set, made from the descriptors, and recorded texts to compare documents and screens with.
//!
//! `BLESS=1 cargo test -p belfry-cli` records the texts anew.

use std::fs;
use std::path::Path;

use belfry_sdk::pb;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, Value};

use super::{Format, Printer};
use crate::times::Clock;

/// Examples of a message: one for each member of its oneofs, up to four, and one without any field.
pub(crate) fn examples<T: prost::Message + Default>(name: &str) -> Vec<T> {
    (0..4).map(|choice| full(name, choice)).chain([T::default()]).collect()
}

/// A message with every field set. `choice` selects the members of oneofs and varies the values.
pub(crate) fn full<T: prost::Message + Default>(name: &str, choice: usize) -> T {
    let descriptor = belfry_proto::descriptors().get_message_by_name(&format!("belfry.v1.{name}")).unwrap();
    message(&descriptor, choice).transcode_to().unwrap()
}

fn message(descriptor: &MessageDescriptor, choice: usize) -> DynamicMessage {
    let mut message = DynamicMessage::new(descriptor.clone());
    for field in descriptor.fields() {
        let members: Vec<_> = field.containing_oneof().iter().flat_map(|oneof| oneof.fields()).collect();
        if members.is_empty() || members[choice % members.len()] == field {
            message.set_field(&field, value(&field, choice));
        }
    }
    message
}

fn value(field: &FieldDescriptor, choice: usize) -> Value {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let value = single(&entry.map_entry_value_field(), choice);
            Value::Map([(MapKey::String("key".into()), value)].into())
        }
        Kind::Message(item) if field.is_list() => {
            let members = item.oneofs().next().map_or(2, |oneof| oneof.fields().len());
            Value::List((0..members).map(|choice| single(field, choice)).collect())
        }
        _ if field.is_list() => Value::List((0..2).map(|more| single(field, choice + more)).collect()),
        _ => single(field, choice),
    }
}

fn single(field: &FieldDescriptor, choice: usize) -> Value {
    let number = field.number() + u32::try_from(choice).unwrap();
    match field.kind() {
        Kind::Bool => Value::Bool(true),
        Kind::Int32 | Kind::Sint32 => Value::I32(-i32::try_from(number).unwrap()),
        Kind::Int64 | Kind::Sint64 => Value::I64(-i64::from(number)),
        Kind::Uint32 => Value::U32(number),
        Kind::Uint64 => Value::U64(u64::from(number)),
        Kind::String => Value::String(format!("{} {choice}", field.name())),
        Kind::Bytes if choice.is_multiple_of(2) => Value::Bytes("line\n".into()),
        Kind::Bytes => Value::Bytes(b"\xff\x00".as_slice().into()),
        Kind::Enum(values) => {
            let values: Vec<_> = values.values().collect();
            Value::EnumNumber(values[(1 + choice) % values.len()].number())
        }
        Kind::Message(own) if own.package_name() == "google.protobuf" => {
            let mut message = DynamicMessage::new(own);
            message.set_field_by_name("seconds", Value::I64(3600 * i64::from(number)));
            message.set_field_by_name("nanos", Value::I32(250_000_000));
            Value::Message(message)
        }
        Kind::Message(own) => Value::Message(message(&own, choice)),
        other => panic!("the contract has no {other:?}"),
    }
}

/// The clock of the recorded screens, in Berlin.
pub(crate) fn clock() -> Clock {
    Clock { now: 1_798_736_080_000, ..Clock::of("Europe/Berlin").unwrap() }
}

/// The time so many seconds before that of [`clock`].
pub(crate) fn ago(seconds: i64) -> Option<prost_types::Timestamp> {
    Some(crate::text::timestamp(clock().now - 1000 * seconds))
}

/// A step with a command.
pub(crate) fn step(action: pb::step::Action, text: &str, command: &str) -> pb::Step {
    pb::Step { action: action.into(), text: text.into(), command: command.into(), ..Default::default() }
}

/// Compares a screen with the recorded one: on terminals of 80 and 120 columns, in a pipe, and with `-o wide`.
///
/// Checks OUT-7: the pipe gets the text of a wide terminal.
pub(crate) fn check_screen(name: &str, screen: impl Fn(&Printer) -> String) {
    let shown = |format, width| {
        let printer = Printer { format, has_colour: false, width };
        printer.fitted(&screen(&printer))
    };
    assert_eq!(shown(Format::Table, None), shown(Format::Table, Some(1000)));
    let places = [
        ("80 columns", Format::Table, Some(80)),
        ("120 columns", Format::Table, Some(120)),
        ("piped", Format::Table, None),
        ("-o wide", Format::Wide, None),
    ];
    let all = places.map(|(place, format, width)| format!("--- {place}\n{}", shown(format, width)));
    check(&format!("../screens/{name}.txt"), &all.concat());
}

/// Compares a text with the recorded one.
pub(crate) fn check(name: &str, text: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/documents").join(name);
    if std::env::var_os("BLESS").is_some() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
    }
    let recorded = fs::read_to_string(&path).unwrap();
    for (number, (line, recorded)) in text.lines().zip(recorded.lines()).enumerate() {
        assert_eq!(line, recorded, "line {} of {name}", number + 1);
    }
    assert_eq!(text.len(), recorded.len(), "length of {name}");
}
