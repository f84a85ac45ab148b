//! Updates: the masked fields of one schedule on top of another.

use belfry_proto::v1 as pb;
use belfry_schedule::{Mask, Violations, defaults};

use super::{cron, hourly, read, seconds, timing};

fn mask(paths: &[&str]) -> Mask {
    let mut found = Violations::default();
    let mask = prost_types::FieldMask { paths: paths.iter().map(ToString::to_string).collect() };
    let mask = Mask::read(Some(&mask), &mut found);
    found.check().expect("the paths can be updated");
    mask
}

/// A schedule of which every field that an update can change differs from [`hourly`].
fn other() -> pb::Schedule {
    let http = pb::HttpTarget { url: "http://127.0.0.1/".into(), ..Default::default() };
    let given = pb::Schedule {
        labels: [("team".into(), "billing".into())].into(),
        description: "other".into(),
        timing: Some(pb::Timing { spread: seconds(60), ..timing(vec![cron("5 * * * *")], "Europe/Berlin") }),
        target: Some(pb::Target { target: Some(pb::target::Target::Http(http)) }),
        policies: Some(pb::Policies {
            overlap_policy: 4,
            misfire_policy: 3,
            unknown_outcome_policy: 2,
            start_deadline: seconds(5),
            attempt_timeout: seconds(6),
            lease_duration: seconds(7),
            overlap_limit: 3,
            misfire_window: seconds(8),
            misfire_limit: 5,
            retry: Some(pb::Retry { max_attempts: 3, ..Default::default() }),
            pause_after_failures: 7,
            cancel_grace: seconds(9),
            window_policy: 1,
        }),
        pool: "gpu".into(),
        priority: 9,
        max_runs: 4,
        completion_action: 2,
        executor_labels: [("gpu".into(), "yes".into())].into(),
        history: Some(pb::History { keep_for: seconds(7200), keep_count: 3 }),
        liveness: Some(pb::Liveness {
            done_within: seconds(6),
            start_grace: seconds(3),
            success_within: seconds(4),
            disabled: true,
            warn_after: seconds(5),
            owes: pb::Owes::Each.into(),
        }),
        ..Default::default()
    };
    read(given).expect("it is valid")
}

#[test]
fn nothing_and_a_star_mean_everything() {
    let stored = read(hourly()).unwrap();
    for mask in [mask(&[]), mask(&["*"]), Mask::read(None, &mut Violations::default())] {
        assert_eq!(mask.merged(&stored, &other()), other());
    }
}

#[test]
fn every_field_that_can_be_changed_can_be_changed_by_itself() {
    let (stored, other) = (read(hourly()).unwrap(), other());
    let fields = [
        "labels",
        "description",
        "timing",
        "target",
        "policies",
        "pool",
        "priority",
        "max_runs",
        "completion_action",
        "executor_labels",
        "history",
        "liveness",
    ];
    let mut merged = stored.clone();
    for field in fields {
        let before = merged.clone();
        merged = mask(&[field]).merged(&merged, &other);
        assert_ne!(merged, before, "{field}");
    }
    assert_eq!(merged, other);
    assert_eq!(mask(&fields).merged(&stored, &other), other);
}

#[test]
fn fields_of_messages_can_be_changed_by_themselves() {
    let (stored, other) = (read(hourly()).unwrap(), other());
    let merged = mask(&["policies.attempt_timeout", "timing.time_zone", "history.keep_count"]);
    let merged = merged.merged(&stored, &other);
    let mut expected = stored.clone();
    expected.policies.as_mut().unwrap().attempt_timeout = seconds(6);
    expected.timing.as_mut().unwrap().time_zone = "Europe/Berlin".into();
    expected.history.as_mut().unwrap().keep_count = 3;
    assert_eq!(merged, expected);
    // A masked field that is not given takes its default.
    let cleared = mask(&["policies.attempt_timeout"]).merged(&other, &pb::Schedule::default());
    assert_eq!(
        read(cleared).unwrap().policies.unwrap().attempt_timeout,
        defaults::attempt_timeout(other.target.as_ref())
    );
}

#[test]
fn what_belongs_to_a_policy_stays_with_it_and_goes_with_it() {
    let stored = other();
    let of = |path: &str, given: pb::Policies| {
        let given = pb::Schedule { policies: Some(given), ..Default::default() };
        let merged = mask(&[path]).merged(&stored, &given).policies.unwrap();
        (merged.overlap_policy, merged.overlap_limit, merged.misfire_policy, merged.misfire_limit)
    };
    let given = pb::Policies { overlap_policy: 4, overlap_limit: 9, ..Default::default() };
    assert_eq!(of("policies.overlap_limit", given.clone()), (4, 9, 3, 5));
    assert_eq!(of("policies.overlap_policy", given), (4, 3, 3, 5));
    let given = pb::Policies { overlap_policy: 1, misfire_policy: 2, ..Default::default() };
    assert_eq!(of("policies.overlap_policy", given.clone()), (1, 0, 3, 5), "the limit went with its policy");
    assert_eq!(of("policies.misfire_policy", given), (4, 3, 2, 0));
    assert_eq!(of("policies.overlap_policy", pb::Policies::default()).1, 0);
}

#[test]
fn paths_that_cannot_be_updated_are_refused() {
    for path in [
        "uid",
        "name",
        "status.due_count",
        "target.command",
        "labels.team",
        "history.keep_for.seconds",
        "policies.",
        "policies.x",
        "pause",
        "",
    ] {
        let mut found = Violations::default();
        let given = prost_types::FieldMask { paths: vec!["labels".into(), path.into()] };
        Mask::read(Some(&given), &mut found);
        assert_eq!(found.count(), 1, "{path}");
        let problem = &found.all()[0].description;
        assert!(
            problem.starts_with(&format!("`{path}` cannot be updated: the paths are labels, description,"))
        );
    }
}

#[test]
fn a_path_counts_once_however_often_it_is_repeated() {
    let (stored, mut given) = (read(hourly()).unwrap(), other());
    given.labels = (0..10_000).map(|number| (format!("label-{number}"), String::new())).collect();
    // Without an end, if each path were copied.
    let merged = mask(&["labels"; 500_000]).merged(&stored, &given);
    assert_eq!(merged, pb::Schedule { labels: given.labels, ..stored });

    let mut found = Violations::default();
    Mask::read(Some(&prost_types::FieldMask { paths: vec!["uid".into(); 500_000] }), &mut found);
    assert_eq!(found.count(), 1);
}

#[test]
fn a_target_comes_whole_from_one_of_the_two() {
    let (stored, other) = (read(hourly()).unwrap(), other());
    assert_eq!(mask(&["target", "pool"]).merged(&stored, &other).target, other.target);
    assert_eq!(mask(&["description", "pool"]).merged(&stored, &other).target, stored.target);
    assert_eq!(mask(&["target"]).merged(&stored, &pb::Schedule::default()).target, None);
}

#[test]
fn the_policies_that_have_their_defaults_follow_owes() {
    use pb::MisfirePolicy::{Coalesce, FireAll};
    use pb::OverlapPolicy::{BufferAll, HoldOne, Skip};
    let owing = |owes: pb::Owes| pb::Schedule {
        liveness: Some(pb::Liveness { owes: owes.into(), ..Default::default() }),
        ..hourly()
    };
    let set =
        |stored: &pb::Schedule, owes| read(mask(&["liveness.owes"]).merged(stored, &owing(owes))).unwrap();
    let waiting = |it: &pb::Schedule| {
        it.policies.as_ref().map(|it| (it.overlap_policy(), it.misfire_policy())).unwrap()
    };
    let (latest, each) = (read(hourly()).unwrap(), read(owing(pb::Owes::Each)).unwrap());
    assert_eq!([waiting(&latest), waiting(&each)], [(HoldOne, Coalesce), (BufferAll, FireAll)]);
    assert_eq!(set(&latest, pb::Owes::Each).policies, each.policies);
    assert_eq!(set(&each, pb::Owes::Latest).policies, latest.policies, "the step back");

    let policies = Some(pb::Policies { overlap_policy: Skip.into(), ..Default::default() });
    let skipping = read(pb::Schedule { policies, ..hourly() }).unwrap();
    assert_eq!(waiting(&set(&skipping, pb::Owes::Each)), (Skip, FireAll));
    let stored = pb::Schedule { policies: latest.policies, ..each };
    assert_eq!(
        waiting(&set(&stored, pb::Owes::Each)),
        (HoldOne, Coalesce),
        "a stored schedule stays as it is"
    );
}
