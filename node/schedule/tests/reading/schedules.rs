//! Whole schedules, and all fields but the timing and the policies.

use std::collections::BTreeMap;

use super::{NOW, hourly, problems, read, read_at, seconds};
use belfry_proto::v1 as pb;
use belfry_schedule::defaults;

#[test]
fn normal_1_every_default_is_filled_in_and_nothing_is_left_to_do() {
    let normal = read(hourly()).unwrap();
    assert_eq!(normal.policies, Some(defaults::POLICIES));
    assert_eq!((normal.pool.as_str(), normal.priority, normal.completion_action), ("default", 5, 1));
    assert_eq!((normal.history, normal.liveness), (Some(Default::default()), Some(Default::default())));
    assert_eq!(normal.timing.as_ref().unwrap().time_zone, "UTC");
    assert_eq!(read(normal.clone()), Ok(normal.clone()));
    // A schedule as a cluster sends it declares the same.
    let sent = pb::Schedule {
        name: "namespaces/ns/schedules/name".into(),
        uid: "U".into(),
        etag: "7".into(),
        generation: 3,
        state: 1,
        create_time: Some(belfry_schedule::timestamp(NOW)),
        status: Some(pb::ScheduleStatus { due_count: 1, ..Default::default() }),
        ..normal.clone()
    };
    assert_eq!(read(sent), Ok(normal));
}

#[test]
fn normal_2_fields_that_are_stored_already_are_not_checked_again() {
    let long = pb::CommandTarget { shell: "x".repeat(131_072), ..Default::default() };
    let mut stored = read(hourly()).unwrap();
    stored.target = Some(pb::Target { target: Some(pb::target::Target::Command(long)) });
    stored.description = "x".repeat(5000);
    stored.labels = (0..65).map(|n| (format!("k{n}"), String::new())).collect();
    stored.policies.as_mut().unwrap().lease_duration = seconds(1);
    let mut given = stored.clone();
    given.policies.as_mut().unwrap().pause_after_failures = 3;
    assert_eq!(read_at(NOW, &stored, given.clone()), Ok(given.clone()));
    assert_eq!(read(given).unwrap_err().len(), 4);
}

#[test]
fn targets_are_refused_with_field_and_way_out() {
    use pb::target::Target as TargetKind;
    let problem = |kind: TargetKind| {
        problems(pb::Schedule { target: Some(pb::Target { target: Some(kind) }), ..hourly() })
    };
    assert_eq!(
        problem(TargetKind::Command(Default::default())),
        "INVALID_FIELD schedule.target.command: is empty: give argv or shell"
    );
    let both = pb::CommandTarget { argv: vec!["a".into()], shell: "b".into(), ..Default::default() };
    assert!(problem(TargetKind::Command(both)).ends_with("has both argv and shell: give one of them"));
    let variable = pb::CommandTarget {
        shell: "a\0b".into(),
        environment: BTreeMap::from([("A=B".into(), "c".into())]),
        ..Default::default()
    };
    let refused = problem(TargetKind::Command(variable));
    assert!(refused.contains("command.shell: contains a NUL") && refused.contains("`A=B` is not the name"));
    let long = |bytes: usize| "x".repeat(bytes);
    let fits = pb::CommandTarget { shell: long(131_071), ..Default::default() };
    let fits = pb::Target { target: Some(TargetKind::Command(fits)) };
    assert!(read(pb::Schedule { target: Some(fits), ..hourly() }).is_ok());
    let argument = pb::CommandTarget { argv: vec!["echo".into(), long(131_072)], ..Default::default() };
    let environment = BTreeMap::from([("BIG".into(), long(131_068)), ("FITS".into(), long(1000))]);
    let variable = pb::CommandTarget { shell: "true".into(), environment, ..Default::default() };
    for (target, field) in [(argument, "argv[1]"), (variable, "environment[BIG]")] {
        let expected = format!(
            "INVALID_FIELD schedule.target.command.{field}: has 131072 bytes, and the limit for one argument or variable is \
             131071: pass it in stdin or in a file"
        );
        assert_eq!(problem(TargetKind::Command(target)), expected);
    }
    let environment = BTreeMap::from([("NOTE".into(), "a\nPATH=/tmp".into())]);
    let command = Some(pb::CommandTarget { environment, ..Default::default() });
    let two_lines = pb::ContainerTarget { image: "backup".into(), command, ..Default::default() };
    assert!(problem(TargetKind::Container(two_lines)).contains("environment[NOTE]: has a line break"));
    let handler = belfry_schedule::SIGNED_HTTP.into();
    let no_json = pb::HandlerTarget { handler, payload: "url=https://a.example/?token=t".into() };
    let refused = problem(TargetKind::Handler(no_json));
    assert!(
        refused.contains("schedule.target.handler.payload: ") && !refused.contains("token=t"),
        "{refused}"
    );
    let option = pb::ContainerTarget { image: "--privileged".into(), ..Default::default() };
    assert!(problem(TargetKind::Container(option)).contains("container.image: is not the name of an image"));
    let options = pb::ContainerTarget {
        image: "backup".into(),
        command: Some(pb::CommandTarget { working_directory: "~".into(), ..Default::default() }),
        volumes: ["/a:/x", "b:/x/", "/a", "/a:x", "/a:/", "/a,b:/y", "/a/..:/z"].map(str::to_owned).into(),
        network: "container:db".into(),
        memory: "512m".into(),
        cpus: "0.001".into(),
        pull: true,
    };
    let refused = problem(TargetKind::Container(options));
    let fields = refused.lines().map(|line| line.split(':').next().unwrap().rsplit('.').next().unwrap());
    assert_eq!(
        fields.collect::<Vec<_>>().join(" "),
        "working_directory volumes[1] volumes[2] volumes[3] volumes[4] volumes[5] volumes[6] network memory cpus"
    );
    let http = pb::HttpTarget {
        url: "example.com".into(),
        method: "P T".into(),
        headers: BTreeMap::from([("X Y".into(), "z".into())]),
        success_codes: vec![7],
        ..Default::default()
    };
    assert_eq!(problem(TargetKind::Http(http)).lines().count(), 4);
    let stock = pb::HandlerTarget { handler: "http".into(), ..Default::default() };
    assert!(
        problem(TargetKind::Handler(stock)).ends_with("`http` is a stock handler: use schedule.target.http")
    );
    let large = pb::HandlerTarget { handler: "h".into(), payload: vec![0; 262_145].into() };
    assert_eq!(
        problem(TargetKind::Handler(large)),
        "PAYLOAD_TOO_LARGE schedule.target.handler.payload: has 262145 bytes: at most 262144 are accepted (limits.payload_bytes_max); pass a reference to larger data"
    );
    assert_eq!(
        problems(pb::Schedule { target: None, ..hourly() }),
        "INVALID_FIELD schedule.target: is required: give command, http, container or handler"
    );
}

#[test]
fn labels_pools_and_descriptions_have_limits() {
    let many: BTreeMap<_, _> = (0..65).map(|n| (format!("k{n}"), String::new())).collect();
    assert_eq!(
        problems(pb::Schedule { labels: many, ..hourly() }),
        "INVALID_FIELD schedule.labels: has 65 labels: at most 64 are accepted"
    );
    let odd = BTreeMap::from([("a b".into(), String::new()), ("ok".into(), "x\n".into())]);
    assert_eq!(problems(pb::Schedule { executor_labels: odd, ..hourly() }).lines().count(), 2);
    for wrong in [
        pb::Schedule { pool: "a/b".into(), ..hourly() },
        pb::Schedule { description: "x".repeat(4097), ..hourly() },
        pb::Schedule { priority: 10, ..hourly() },
        pb::Schedule { completion_action: 7, ..hourly() },
        pb::Schedule { history: Some(pb::History { keep_for: seconds(1), keep_count: 0 }), ..hourly() },
        pb::Schedule {
            liveness: Some(pb::Liveness { start_grace: seconds(0), ..Default::default() }),
            ..hourly()
        },
    ] {
        assert_eq!(problems(wrong).lines().count(), 1);
    }
}

fn with_request(headers: &[&str]) -> pb::Schedule {
    let headers = headers.iter().map(|name| ((*name).to_owned(), "1".to_owned())).collect();
    let request = pb::HttpTarget { url: "http://a.example".into(), headers, ..Default::default() };
    pb::Schedule { target: Some(pb::Target { target: Some(pb::target::Target::Http(request)) }), ..hourly() }
}

#[test]
fn only_a_plain_request_is_killed_after_an_hour_and_other_runs_are_reported_then() {
    for (given, limit, alert) in [(hourly(), 30 * 86_400, Some(3600)), (with_request(&[]), 3600, None)] {
        let normal = read(given).unwrap();
        assert_eq!(normal.policies.as_ref().unwrap().attempt_timeout.unwrap().seconds, limit);
        assert_eq!(defaults::warn_after(&normal).map(|it| it.as_secs()), alert);
        let mut brief = normal.clone();
        defaults::leave_out(&mut brief);
        assert_eq!((brief.policies.is_none(), read(brief)), (true, Ok(normal)));
    }
}

#[test]
fn a_header_in_two_cases_is_refused_unless_it_is_stored_already() {
    let twice = || with_request(&["X-Version", "x-version"]);
    assert!(problems(twice()).contains("has the header `x-version` twice"));
    assert!(read_at(NOW, &twice(), with_request(&["X-Version", "x-version", "Accept"])).is_ok());
}
