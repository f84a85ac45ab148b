//! Holds the flags and the builder of the Rust SDK against the descriptors, by the schedules of `client/every-field.txt`.

use std::collections::BTreeSet;
use std::time::Duration;

use belfry_schedule::{Mask, Violations};
use belfry_sdk::{
    Misfire, OnHoliday, OnUnknown, Overlap, Owes, Rule, Schedule, StoredSchedule, UnixMillis, Window, pb,
};
use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};

use super::tests::args;

/// Fields that no client sets, beside those that no update takes: the name, the pause, and the output of nodes.
const EXCEPTIONS: [(&str, &str); 11] = [
    (
        "timing.include.cron.dialect=SPRING",
        "only `--spring` and the SDK for Java need it, and nodes do not store it",
    ),
    ("timing.exclude.cron.dialect=SPRING", "only the SDK for Java needs it, and nodes do not store it"),
    ("timing.include.cron.dialect=ROBFIG", "only the SDK for Go needs it, and nodes do not store it"),
    ("timing.exclude.cron.dialect=ROBFIG", "only the SDK for Go needs it, and nodes do not store it"),
    ("each.is_item", "only nodes set it"),
    ("timing.include.cron.resolved_expression", "only nodes set it"),
    ("timing.exclude.cron.resolved_expression", "only nodes set it"),
    ("timing.exclude.cron.allow_never", "an exclusion that never fires leaves nothing out"),
    ("timing.exclude.quartz.allow_never", "an exclusion that never fires leaves nothing out"),
    ("timing.exclude.fixed_delay.delay", "nodes refuse it: a delay names no instants"),
    ("target.container.command.secrets", "nodes refuse it: containers get no secrets"),
];

#[test]
fn every_field_has_a_flag() {
    let mut missing = BTreeSet::new();
    leaves("", &descriptor(), &mut missing);
    missing.retain(|leaf| leaf.split(['.', '=']).next().is_some_and(Mask::takes));
    for (exception, why) in EXCEPTIONS {
        assert!(
            missing.remove(exception),
            "{exception} is not a field any more, and was excepted because {why}"
        );
    }
    for (_, schedule) in by_flags() {
        for (leaf, _) in values_of(&schedule) {
            missing.remove(&leaf);
        }
    }
    assert!(
        missing.is_empty(),
        "no flag sets {missing:?}: add one in client/cli/src/commands/schedule/definition, and use it in \
         client/every-field.txt. The tests of the SDKs then ask for the same"
    );
}

#[test]
fn the_builder_sets_what_the_flags_set() {
    for (name, schedule) in by_flags() {
        let (flags, built) = (values_of(&schedule), values_of(&sent(by_builder(name).named(name))));
        let differences: Vec<_> = flags.symmetric_difference(&built).collect();
        assert!(
            differences.is_empty(),
            "the builder and the line `{name}` of client/every-field.txt differ in {differences:?}: add a method in \
             client/sdk/src/schedule, and call it in `by_builder`"
        );
    }
}

#[test]
fn a_stored_schedule_can_be_ensured_again() {
    for (name, schedule) in by_flags() {
        let stored = pb::Schedule {
            name: format!("namespaces/other/schedules/{name}"),
            etag: "7".to_owned(),
            pause: Some(pb::Pause::default()),
            ..schedule.clone()
        };
        let again = Schedule::from(StoredSchedule::from(stored));
        let message = again.clone().into_request("ops").unwrap().schedule.unwrap();
        assert_eq!(message.name, format!("namespaces/ops/schedules/{name}"));
        assert_eq!((message.etag.as_str(), message.pause), ("", None));
        assert_eq!(values_of(&sent(again)), values_of(&schedule), "{name}");
    }
}

/// A line of `client/every-field.txt` by methods, without `with` and `target`, which take any message.
fn by_builder(name: &str) -> Schedule {
    let (minutes, hours) = (Duration::from_mins, Duration::from_hours);
    let (year_2098, year_2099) = (UnixMillis(4_039_372_800_000), UnixMillis(4_070_908_800_000));
    let hourly = Schedule::every(hours(1));
    let handled = hourly.clone().handler("h", &());
    let monday = Rule::calendar_rule("years=2099 months=1 days=1,2,3,4,5,6,7 weekdays=MON#1 times=09:00");
    match name {
        "rules" => Schedule::cron("0 9 * * *")
            .and(Rule::quartz("0 0 10 ? * 2"))
            .and(Rule::every(hours(2)).phase(minutes(5)))
            .and(Rule::at(year_2099))
            .and(Rule::at_local("2099-12-24T18:00"))
            .and(monday)
            .handler("h", &()),
        "exclusions" => handled
            .exclude(Rule::cron("0 9 * * *"))
            .exclude(Rule::quartz("0 0 10 ? * 2"))
            .exclude(Rule::every(hours(24)).phase(hours(3)))
            .exclude(Rule::at(year_2099))
            .exclude(Rule::at_local("2099-12-24T18:00"))
            .exclude(monday),
        "bounds" => handled
            .tz("Europe/Berlin")
            .start(year_2098)
            .end(year_2099)
            .spread(minutes(1))
            .calendar("open")
            .exclude_calendar("closed")
            .freeze_calendar("frozen"),
        "payday" => Schedule::on(Rule::calendar_rule("weekdays=FRI weeks=2 from=2027-01-08 times=09:00"))
            .on_holiday(OnHoliday::Previous)
            .workweek("SUN-THU")
            .handler("h", &()),
        "closing" => Schedule::on(Rule::calendar_rule("workdays=-1 times=18:00"))
            .exclude(Rule::calendar_rule("weekdays=FRI workdays=-1 weeks=2 from=2027-01-08 times=18:00"))
            .on_holiday(OnHoliday::Next)
            .handler("h", &()),
        "working" => Schedule::cron("0 9 * * *").on_holiday(OnHoliday::Skip).handler("h", &()),
        "never" => Schedule::on(Rule::cron("0 0 30 2 *").allow_never())
            .and(Rule::quartz("0 0 0 30 2 ?").allow_never())
            .handler("h", &()),
        "delay" => Schedule::on(Rule::delay(hours(1))).handler("h", &serde_json::json!({ "order": 7 })),
        "chain" => Schedule::following("extract:succeeded")
            .after("rates:ended")
            .after("load:failed")
            .handler("h", &()),
        "shell" => hourly
            .command("date")
            .env("A", "b")
            .secret("KEY", "shop")
            .workdir("/data")
            .user("shop")
            .stdin("text"),
        "program" => hourly.argv(["id", "-u"]),
        "container-shell" => {
            hourly.image("backup:3").env("A", "b").command("date").workdir("/data").user("shop").stdin("text")
        }
        "container-options" => {
            let mounted = hourly.volume("/srv/in:/in:ro").volume("cache:/cache").image("backup:3");
            mounted.network("shop").memory("512MiB").cpus(0.5).pull().argv(["id", "-u"])
        }
        "container-program" => hourly.argv(["id", "-u"]).image("backup:3"),
        "request" => hourly
            .url("https://shop.example/")
            .http_method("PUT")
            .header("X-Team", "shop")
            .secret_header("Authorization", "shop")
            .body("text")
            .success_code(204),
        "params" => Schedule::on(Rule::cron("0 0 30 2 *").allow_never())
            .handler("h", &())
            .param("region", "eu")
            .required_param("customer")
            .param_choices("region", ["eu", "us"]),
        "placement" => handled
            .pool("mail")
            .executor_label("zone", "eu")
            .priority(7)
            .label("team", "shop")
            .description("text")
            .max_runs(100),
        "items" => handled.each(["a", "b"]).each_max(1),
        "roster" => handled.each_executor().each_forget_after(hours(2)),
        "limits" => handled
            .start_deadline(minutes(1))
            .attempt_timeout(minutes(2))
            .lease(minutes(3))
            .cancel_grace(minutes(4)),
        "failures" => handled
            .on_unknown(OnUnknown::Retry)
            .retries(2)
            .retry_backoff(minutes(1))
            .retry_max_backoff(minutes(2))
            .no_retry_code(64)
            .pause_after_failures(3),
        "upkeep" => handled
            .keep_for(hours(2))
            .keep_count(50)
            .start_grace(minutes(1))
            .success_within(hours(3))
            .warn_after(minutes(4))
            .done_within(hours(5)),
        "defaults" => by_builder("no-defaults")
            .overlap(Overlap::HoldOne)
            .misfire(Misfire::Coalesce)
            .on_unknown(OnUnknown::Hold)
            .window(Window::SinceInstant)
            .owes(Owes::Latest)
            .then_keep()
            .liveness(),
        "no-defaults" => handled
            .overlap(Overlap::Skip)
            .misfire(Misfire::Skip)
            .on_unknown(OnUnknown::Pause)
            .window(Window::SinceSuccess)
            .owes(Owes::Each)
            .then_delete()
            .no_liveness(),
        "buffer-all" => handled
            .overlap(Overlap::BufferAll)
            .overlap_limit(3)
            .misfire(Misfire::FireAll)
            .misfire_limit(4)
            .misfire_window(hours(5)),
        "allow" => handled.overlap(Overlap::Allow).on_unknown(OnUnknown::Fail),
        "cancel-running" => handled.overlap(Overlap::CancelRunning),
        _ => panic!("declare the line `{name}` of client/every-field.txt in `by_builder`"),
    }
}

/// The schedule of each line, as far as the mask of `belfry schedule set` names it.
fn by_flags() -> impl Iterator<Item = (&'static str, pb::Schedule)> {
    let lines = include_str!("../../../../../every-field.txt").lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| {
        let (name, flags) = line.split_once(": ").unwrap();
        let mut words = Vec::new();
        for (part, is_quoted) in flags.split('\'').zip([false, true].into_iter().cycle()) {
            if is_quoted { words.push(part) } else { words.extend(part.split_whitespace()) }
        }
        let mut schedule = pb::Schedule::default();
        let paths = args(&words).apply(&mut schedule).unwrap().into_iter().map(str::to_owned).collect();
        (name, masked(&schedule, &prost_types::FieldMask { paths }))
    })
}

fn sent(schedule: Schedule) -> pb::Schedule {
    let request = schedule.into_request("ops").unwrap();
    masked(&request.schedule.unwrap(), &request.update_mask.unwrap())
}

/// Leaves out the fields that an update would not heed.
fn masked(schedule: &pb::Schedule, mask: &prost_types::FieldMask) -> pb::Schedule {
    Mask::read(Some(mask), &mut Violations::default()).merged(&pb::Schedule::default(), schedule)
}

fn descriptor() -> MessageDescriptor {
    belfry_proto::descriptors().get_message_by_name("belfry.v1.Schedule").unwrap()
}

/// The message of a field that has fields of its own. Maps, durations and instants are single values.
fn parts_of(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    field.kind().as_message().filter(|inner| inner.package_name() == "belfry.v1" && !field.is_map()).cloned()
}

/// Collects the paths of all single values, and `path=NAME` for each value of an enum.
fn leaves(prefix: &str, message: &MessageDescriptor, all: &mut BTreeSet<String>) {
    for field in message.fields() {
        let path = format!("{prefix}{}", field.name());
        match (parts_of(&field), field.kind()) {
            (Some(inner), _) if inner.fields().len() > 0 => leaves(&format!("{path}."), &inner, all),
            (_, Kind::Enum(choice)) => {
                let named = choice.values().filter(|value| value.number() != 0);
                all.extend(named.map(|value| format!("{path}={}", value.name())));
            }
            _single => drop(all.insert(path)),
        }
    }
}

/// The leaves that a schedule sets, each with its value.
fn values_of(schedule: &pb::Schedule) -> BTreeSet<(String, String)> {
    let mut all = BTreeSet::new();
    values("", &DynamicMessage::decode(descriptor(), schedule.encode_to_vec().as_slice()).unwrap(), &mut all);
    all
}

fn values(prefix: &str, message: &DynamicMessage, all: &mut BTreeSet<(String, String)>) {
    for (field, value) in message.fields() {
        let path = format!("{prefix}{}", field.name());
        for item in value.as_list().unwrap_or(std::slice::from_ref(value)) {
            let leaf = match (item, field.kind()) {
                (Value::Message(inner), _) if parts_of(&field).is_some_and(|it| it.fields().len() > 0) => {
                    values(&format!("{path}."), inner, all);
                    continue;
                }
                (Value::EnumNumber(number), Kind::Enum(choice)) => {
                    (format!("{path}={}", choice.get_value(*number).unwrap().name()), String::new())
                }
                (Value::Message(inner), _) => (path.clone(), format!("{:?}", inner.encode_to_vec())),
                (Value::Map(map), _) => {
                    let pairs: BTreeSet<_> = map.iter().map(|pair| format!("{pair:?}")).collect();
                    (path.clone(), format!("{pairs:?}"))
                }
                _single => (path.clone(), format!("{item:?}")),
            };
            all.insert(leaf);
        }
    }
}
