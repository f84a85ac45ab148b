//! Schedules that programs declare: the messages and masks that they become, and the mistakes that are found before a call.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use belfry_sdk::{ClientError, Misfire, OnUnknown, Overlap, Rule, Schedule, UnixMillis, Window, pb};
use pb::target::Target;

fn request(schedule: Schedule) -> (pb::Schedule, Vec<String>) {
    let request = schedule.into_request("ops").unwrap();
    assert!(request.allow_missing);
    (request.schedule.unwrap(), request.update_mask.unwrap().paths)
}

/// The fields that are wrong, with their descriptions.
fn refused(schedule: Schedule) -> BTreeMap<String, String> {
    let error = schedule.into_request("ops").unwrap_err();
    assert!(matches!(error, ClientError::InvalidArgument(_)), "{error}");
    error.fields().iter().map(|found| (found.field.clone(), found.description.clone())).collect()
}

fn minutes(count: u64) -> Duration {
    Duration::from_secs(60 * count)
}

#[test]
fn every_weekday_at_nine_the_handler_invoice() {
    let (schedule, paths) = request(Schedule::cron("0 9 * * 1-5").tz("Europe/Berlin").handler("invoice", &7));
    let cron = pb::Cron { expression: "0 9 * * 1-5".into(), ..Default::default() };
    let target = pb::HandlerTarget { handler: "invoice".into(), payload: "7".into() };
    let expected = pb::Schedule {
        name: "namespaces/ops/schedules/invoice".into(),
        timing: Some(pb::Timing {
            include: vec![pb::Rule { rule: Some(pb::rule::Rule::Cron(cron)) }],
            time_zone: "Europe/Berlin".into(),
            ..Default::default()
        }),
        target: Some(pb::Target { target: Some(Target::Handler(target)) }),
        ..Default::default()
    };
    assert_eq!(schedule, expected);
    assert_eq!(paths, with_rules(&["target"]));
}

/// These paths with those that each program names (DECLARE-1).
fn with_rules<'a>(paths: &[&'a str]) -> Vec<&'a str> {
    let rules =
        ["timing.end_time", "timing.exclude", "timing.include", "timing.start_time", "timing.time_zone"];
    paths.iter().copied().chain(rules).collect()
}

/// DECLARE-1.
#[test]
fn the_mask_has_what_the_program_names() {
    let (_, paths) = request(
        Schedule::every(minutes(60))
            .and(Rule::at_local("2026-12-24T18:00"))
            .exclude(Rule::cron("* * 24 12 *"))
            .start(UnixMillis(0))
            .end(SystemTime::UNIX_EPOCH + minutes(50_000_000))
            .spread(minutes(5))
            .freeze_calendar("release")
            .command("backup")
            .named("backup")
            .overlap(Overlap::Allow)
            .overlap_limit(3)
            .misfire(Misfire::FireAll)
            .misfire_window(minutes(90))
            .misfire_limit(5)
            .on_unknown(OnUnknown::Retry)
            .window(Window::SinceInstant)
            .start_deadline(None)
            .attempt_timeout(minutes(2))
            .lease(minutes(1))
            .cancel_grace(minutes(3))
            .retries(2)
            .retry_backoff(minutes(1))
            .retry_max_backoff(minutes(8))
            .no_retry_code(3)
            .pause_after_failures(0)
            .pool("gpu")
            .executor_label("zone", "eu-1")
            .label("team", "billing")
            .description("nightly")
            .priority(9)
            .max_runs(0)
            .then_delete()
            .with(|schedule| {
                schedule.liveness.get_or_insert_default().warn_after = Some(Default::default());
                schedule.liveness.get_or_insert_default().warn_after.as_mut().unwrap().seconds = 60;
                schedule.history = Some(pb::History { keep_count: 7, ..Default::default() });
            }),
    );
    let expected = "completion_action description executor_labels history.keep_count labels liveness.warn_after max_runs \
        policies.attempt_timeout policies.cancel_grace policies.lease_duration policies.misfire_limit \
        policies.misfire_policy policies.misfire_window policies.overlap_limit \
        policies.overlap_policy policies.pause_after_failures policies.retry.initial_backoff \
        policies.retry.max_attempts policies.retry.max_backoff policies.retry.non_retryable_codes \
        policies.start_deadline policies.unknown_outcome_policy policies.window_policy pool priority target \
        timing.calendars timing.end_time timing.exclude timing.include timing.spread timing.start_time timing.time_zone";
    let expected: Vec<_> = expected.split(' ').collect();
    assert_eq!(paths, expected);
    // A node accepts each of these paths.
    assert!(paths.iter().all(|path| belfry_schedule::Mask::takes(path)), "{paths:?}");
}

#[test]
fn a_change_of_the_message_names_what_it_changes() {
    let by_hand = Schedule::by_hand().handler("h", &());
    let (schedule, paths) = request(
        by_hand
            .with(|schedule| {
                schedule.target = None;
                let url = "https://shop.example/tidy".to_owned();
                schedule.target = Some(pb::Target {
                    target: Some(Target::Http(pb::HttpTarget { url, ..Default::default() })),
                });
                schedule.timing.get_or_insert_default().time_zone = "Europe/Berlin".into();
                // A new schedule begins with it, and an update ignores it.
                schedule.pause = Some(pb::Pause { reason: "not yet".into(), ..Default::default() });
            })
            .named("tidy"),
    );
    assert!(matches!(schedule.target.unwrap().target, Some(Target::Http(_))));
    assert_eq!(paths, with_rules(&["target"]));
}

#[test]
fn zero_is_another_value_than_none() {
    let (schedule, paths) = request(Schedule::cron("@daily").handler("h", &()).with(|schedule| {
        schedule.policies.get_or_insert_default().cancel_grace = Some(Default::default());
        schedule.liveness.get_or_insert_default();
    }));
    assert_eq!(paths, with_rules(&["policies.cancel_grace", "target"]));
    assert_eq!(schedule.policies.unwrap().cancel_grace, Some(Default::default()));
}

#[test]
fn a_reset_names_a_field_as_it_is() {
    let daily = || Schedule::cron("@daily").handler("h", &());
    let (schedule, paths) = request(daily().reset("policies").retries(1).reset("labels"));
    assert_eq!(paths, with_rules(&["labels", "policies", "policies.retry.max_attempts", "target"]));
    assert_eq!(schedule.policies.unwrap().retry.unwrap().max_attempts, 2);
    for path in ["label", "pause", "*"] {
        let found = refused(daily().reset(path));
        assert!(found["update_mask"].contains("cannot be updated: the paths are labels,"), "{found:?}");
    }
}

#[test]
fn a_reminder_is_a_schedule_that_deletes_itself() {
    let at = UnixMillis(1_795_399_200_000);
    let (schedule, paths) = request(Schedule::reminder("order-4711", at, "remind", "text"));
    assert_eq!(schedule.name, "namespaces/ops/schedules/order-4711");
    let rule = schedule.timing.unwrap().include.remove(0).rule;
    assert_eq!(rule, Some(pb::rule::Rule::AtTime(at.into())));
    assert_eq!(paths, with_rules(&["completion_action", "target"]));
    let allows_past = |schedule: Schedule| schedule.into_request("ops").unwrap().allow_past;
    assert!(allows_past(Schedule::reminder("order-4711", at, "remind", "text")));
    assert!(!allows_past(Schedule::at(at).handler("remind", "text")));
}

#[test]
fn targets_are_handlers_commands_and_requests() {
    let target = |schedule: Schedule| request(schedule.named("x")).0.target.unwrap().target.unwrap();
    let daily = || Schedule::cron("@daily");
    let handler = |payload: &str| {
        Target::Handler(pb::HandlerTarget { handler: "h".into(), payload: payload.to_owned().into() })
    };
    assert_eq!(target(daily().handler("h", &())), handler(""));
    assert_eq!(target(daily().handler("h", &[1, 2])), handler("[1,2]"));
    assert_eq!(target(daily().handler_with_payload("h", "bytes")), handler("bytes"));
    let command = pb::CommandTarget { argv: vec!["tar".into(), "-c".into()], ..Default::default() };
    assert_eq!(target(daily().argv(["tar", "-c"])), Target::Command(command));
    let Target::Http(post) = target(daily().http_post("https://shop.example/", &1)) else {
        panic!("no request")
    };
    assert_eq!((post.body.as_ref(), post.headers["Content-Type"].as_str()), (&b"1"[..], "application/json"));
}

/// DECLARE-2.
#[test]
fn mistakes_are_found_without_a_cluster() {
    let found = refused(
        Schedule::cron("61 * * * *")
            .tz("Berlin")
            .command("")
            .named("a/b")
            .retries(200)
            .and(Rule::calendar_rule("days=1")),
    );
    let fields: Vec<_> = found.keys().map(String::as_str).collect();
    assert_eq!(
        fields,
        [
            "schedule.name",
            "schedule.policies.retry.max_attempts",
            "schedule.target.command",
            "schedule.timing.include",
            "schedule.timing.time_zone",
        ]
    );
    assert!(found["schedule.timing.time_zone"].contains("Europe/Berlin"), "{found:?}");

    let column = refused(Schedule::cron("61 * * * *").handler("h", &()));
    assert!(column["schedule.timing.include[0].cron.expression"].contains("column"), "{column:?}");
    let shifted = refused(Schedule::on(Rule::cron("@daily").phase(minutes(5))).handler("h", &()));
    assert!(shifted["schedule.timing.include"].contains("use it with `Rule::every("), "{shifted:?}");
    let unnamed = refused(Schedule::cron("@daily").command("backup"));
    assert!(unnamed["schedule.name"].contains(".named("), "{unnamed:?}");
    let untargeted = refused(Schedule::cron("@daily").named("x"));
    assert!(untargeted["schedule.target"].starts_with("is required"), "{untargeted:?}");
    let no_json = refused(Schedule::cron("@daily").handler("h", &BTreeMap::from([([1], 2)])));
    assert!(
        no_json["schedule.target.handler.payload"].starts_with("cannot be written as JSON"),
        "{no_json:?}"
    );
    let error = Schedule::cron("@daily").named("x").into_request("ops").unwrap_err().to_string();
    assert!(error.starts_with("invalid request: schedule.target: is required"), "{error}");
}

#[test]
fn settings_of_another_kind_of_target_are_refused() {
    let handled = || Schedule::cron("@daily").handler("h", &());
    for (schedule, words) in [
        (handled().image("backup:3"), "only a command runs in a container"),
        (handled().command("date").named("n").pull(), "`volume`, `network`"),
        (handled().env("A", "b"), "only a command takes `env`"),
        (handled().command("date").named("n").header("A", "b"), "only an HTTP request takes"),
    ] {
        assert!(refused(schedule)["schedule.target"].starts_with(words), "{words}");
    }
}

#[test]
fn a_header_replaces_the_content_type_of_a_post() {
    let post = Schedule::cron("@daily").named("n").http_post("https://shop.example", &7);
    let (schedule, _) = request(post.header("content-type", "text/plain"));
    let Some(Target::Http(http)) = schedule.target.unwrap().target else { panic!("not a request") };
    assert_eq!(http.headers, [("content-type".to_owned(), "text/plain".to_owned())].into());
    assert_eq!(&http.body[..], b"7");
}

#[test]
fn another_command_for_a_stored_container_stays_in_the_container() {
    let (stored, _) = request(Schedule::cron("@daily").named("backup").image("backup:3").volume("a:/a"));
    let (schedule, _) = request(Schedule::from(belfry_sdk::StoredSchedule::from(stored)).command("date"));
    let Some(Target::Container(container)) = schedule.target.unwrap().target else {
        panic!("not a container")
    };
    assert_eq!((container.image.as_str(), container.command.unwrap().shell.as_str()), ("backup:3", "date"));
    assert_eq!(container.volumes, ["a:/a"]);
}

#[test]
fn a_stored_schedule_tells_its_timing_and_its_input() {
    let stored = |schedule| belfry_sdk::StoredSchedule::from(request(schedule).0);
    let invoice =
        stored(Schedule::cron("0 8 * * *").tz("Europe/Berlin").handler("mail", &7).label("team", "shop"));
    assert_eq!((invoice.timing().as_str(), invoice.tz()), ("0 8 * * *", "Europe/Berlin"));
    assert_eq!((invoice.handler(), invoice.input::<u32>().unwrap()), (Some("mail"), 7));
    assert_eq!(invoice.labels()["team"], "shop");
    let backup = stored(Schedule::cron("@daily").named("backup").command("date"));
    assert_eq!((backup.handler(), backup.input::<Option<u32>>().unwrap()), (None, None));
}
