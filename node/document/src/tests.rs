//! Tests of the reader and the writer together.

use belfry_proto::v1 as pb;
use belfry_timing::TimeZone;
use prost::Message as _;
use prost_reflect::Kind;
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::{Dialect, Documented as _, Reader, Shape, number_in, rest_json};

/// Reads a document, and writes the message as REST does. The error has the mistakes.
fn read(dialect: Dialect, shape: &'static Shape, document: &Value) -> Result<Value, String> {
    let mut reader = Reader::new(dialect);
    let document = serde_yaml_ng::Value::deserialize(document).unwrap();
    let bytes = reader.dynamic(&document, shape, &TimeZone::utc(), &[]).encode_to_vec();
    let mistakes: Vec<_> = reader.found.all().iter().map(ToString::to_string).collect();
    if !mistakes.is_empty() {
        return Err(mistakes.join("; "));
    }
    Ok(serde_json::from_slice(&rest_json(shape, &bytes, |_| Value::Null).unwrap()).unwrap())
}

/// A value for one item of a field.
fn sample(kind: &Kind) -> Value {
    match kind {
        Kind::Bool => json!(true),
        Kind::String | Kind::Bytes => json!("é"),
        Kind::Enum(values) => json!(values.values().last().unwrap().name()),
        Kind::Message(message) => match message.full_name() {
            "google.protobuf.Timestamp" => json!("2026-11-23T02:00:00.250Z"),
            "google.protobuf.Duration" => json!("5400.250s"),
            "google.protobuf.FieldMask" => json!("timing,pool"),
            _own => json!({}),
        },
        _number => json!(7),
    }
}

#[test]
fn every_field_is_read_as_it_is_written() {
    let messages = belfry_proto::descriptors().all_messages();
    let own = messages.filter(|message| message.package_name() == "belfry.v1" && !message.is_map_entry());
    let mut count = 0;
    for field in own.flat_map(|message| message.fields().collect::<Vec<_>>()) {
        let value = match field.kind() {
            // Only answers have errors.
            Kind::Message(message) if message.full_name() == "google.rpc.Status" => continue,
            Kind::Message(entry) if field.is_map() => {
                json!({ "a": sample(&entry.map_entry_value_field().kind()) })
            }
            kind if field.is_list() => json!([sample(&kind), sample(&kind)]),
            kind => sample(&kind),
        };
        let given = json!({ field.name(): value });
        let written = read(Dialect::Rest, Shape::of(field.parent_message()), &given);
        assert_eq!(written, Ok(given), "{}", field.full_name());
        count += 1;
    }
    assert!(count > 400, "only {count} fields");
}

#[test]
fn bytes_that_are_no_text_are_base64_under_another_name() {
    let given = json!({ "output_tail_base64": "/w==" });
    assert_eq!(read(Dialect::Rest, pb::Run::shape(), &given), Ok(given));
}

#[test]
fn the_dialects_differ_as_their_table_says() {
    let timing = |start: &str| json!({ "timing": { "time_zone": "Europe/Berlin", "start_time": start } });
    let container = |fields: Value| json!({ "target": { "container": fields } });
    let handler = |fields: Value| json!({ "target": { "handler": fields } });
    let nested = container(json!({ "command": { "shell": "x" } }));
    let (no_member, policies) = (json!({ "target": {} }), json!({ "policies": {} }));
    for (given, file, rest) in [
        (timing("2027-07-01T09:00"), Ok(timing("2027-07-01T07:00:00Z")), Err("has no offset")),
        (json!({ "priority": 3.0 }), Ok(json!({ "priority": 3 })), Ok(json!({ "priority": 3 }))),
        (json!({ "priority": 3.5 }), Err("must be a whole number"), Err("must be a whole number")),
        (json!({ "etag": "7" }), Ok(json!({})), Ok(json!({ "etag": "7" }))),
        (
            container(json!({ "shell": "x" })),
            Ok(nested.clone()),
            Err("container.shell: unknown field `shell`"),
        ),
        (nested.clone(), Err("target.container: unknown field `command`"), Ok(nested.clone())),
        (timing(""), Ok(json!({ "timing": { "time_zone": "Europe/Berlin" } })), Err("is not a time")),
        (json!({ "policies": { "overlap_policy": "" } }), Ok(policies), Err("must be one of HOLD_ONE, SKIP")),
        (no_member.clone(), Err("target: must have one of command, http"), Ok(no_member)),
        (json!({ "pol": null }), Err("unknown field `pol`: did you mean `pool`?"), Ok(json!({}))),
        (
            handler(json!({ "payload": "a", "payload_base64": "Yg==" })),
            Err("is given both as text and as base64"),
            Ok(handler(json!({ "payload": "b" }))),
        ),
    ] {
        for (dialect, expected) in [(Dialect::File, file), (Dialect::Rest, rest)] {
            match (read(dialect, pb::Schedule::shape(), &given), expected) {
                (Err(mistakes), Err(part)) => assert!(mistakes.contains(part), "{dialect:?}: {mistakes}"),
                (read, expected) => assert_eq!(read, expected.map_err(str::to_owned), "{dialect:?} {given}"),
            }
        }
    }
}

#[test]
fn both_dialects_take_the_short_forms() {
    let schedule = |weekday: Value, priority: Value, grace: Value, timeout: Value| {
        json!({
            "timing": { "include": [{ "calendar": { "weekdays": [weekday] } }] },
            "policies": { "attempt_timeout": timeout, "cancel_grace": grace },
            "priority": priority,
        })
    };
    let given = schedule(json!("mon#1"), json!("7"), json!("0.250s"), json!(90));
    let expected = schedule(json!({ "day": "MON", "nth": 1 }), json!(7), json!("0.250s"), json!("90s"));
    for dialect in [Dialect::File, Dialect::Rest] {
        assert_eq!(read(dialect, pb::Schedule::shape(), &given), Ok(expected.clone()));
    }
}

#[test]
fn a_mask_has_a_limit() {
    let update = belfry_proto::descriptors().get_message_by_name("belfry.v1.UpdateScheduleRequest").unwrap();
    let refusal = read(Dialect::Rest, Shape::of(&update), &json!({ "update_mask": "a,".repeat(200_000) }));
    assert_eq!(refusal, Err("update_mask: has more than 131072 items".to_owned()));
}

#[test]
fn fields_of_a_newer_node_are_left_out() {
    // Field 3 with 64 bits, field 4 with 32 bits, and field 2000 with one byte.
    let mut bytes = [&[0x19][..], &[0xff; 8], &[0x25], &[0xff; 4], &[0x82, 0x7d, 1, b'x']].concat();
    bytes.extend(pb::WatchSchedulesResponse { events: Vec::new(), revision: 7 }.encode_to_vec());
    let watch = belfry_proto::descriptors().get_message_by_name("belfry.v1.WatchSchedulesResponse").unwrap();
    assert_eq!(rest_json(Shape::of(&watch), &bytes, |_| Value::Null).unwrap(), br#"{"revision":7}"#);
    assert_eq!(number_in(Shape::of(&watch), &bytes, "revision"), 7);
}
