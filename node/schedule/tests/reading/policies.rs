//! Policies: defaults that depend on each other, bounds, and what does not fit together.

use super::{hourly, problems, read, seconds};
use belfry_proto::v1 as pb;

fn with(policies: pb::Policies) -> pb::Schedule {
    pb::Schedule { policies: Some(policies), ..hourly() }
}

#[test]
fn policies_come_back_as_they_were_given() {
    let given = pb::Policies {
        overlap_policy: pb::OverlapPolicy::Allow.into(),
        misfire_policy: pb::MisfirePolicy::FireAll.into(),
        unknown_outcome_policy: pb::UnknownOutcomePolicy::Retry.into(),
        start_deadline: seconds(60),
        attempt_timeout: seconds(7),
        lease_duration: seconds(9),
        overlap_limit: 3,
        misfire_window: seconds(3600),
        misfire_limit: 7,
        retry: Some(pb::Retry {
            max_attempts: 4,
            initial_backoff: seconds(2),
            max_backoff: seconds(20),
            non_retryable_codes: vec![2, 404],
        }),
        pause_after_failures: 5,
        cancel_grace: seconds(3),
        window_policy: pb::WindowPolicy::SinceInstant.into(),
    };
    assert_eq!(read(with(given.clone())).unwrap().policies, Some(given));
}

#[test]
fn limits_and_windows_have_the_default_of_their_policy() {
    let given = |overlap: pb::OverlapPolicy, misfire: pb::MisfirePolicy| {
        let policies = pb::Policies {
            overlap_policy: overlap.into(),
            misfire_policy: misfire.into(),
            ..Default::default()
        };
        let read = read(with(policies)).unwrap().policies.unwrap();
        (read.overlap_limit, read.misfire_window, read.misfire_limit)
    };
    let (buffer, skip) = (pb::OverlapPolicy::BufferAll, pb::MisfirePolicy::Skip);
    assert_eq!(given(buffer, skip), (100, seconds(60), 0));
    assert_eq!(given(pb::OverlapPolicy::Allow, pb::MisfirePolicy::FireAll), (10, seconds(86_400), 100));
}

#[test]
fn policies_are_refused_with_their_bounds() {
    let given = pb::Policies {
        overlap_policy: 99,
        start_deadline: seconds(0),
        lease_duration: seconds(1),
        ..Default::default()
    };
    assert_eq!(
        read(with(given)).unwrap_err(),
        [
            "INVALID_FIELD schedule.policies.overlap_policy: unknown policy 99: this release supports HOLD_ONE, SKIP, BUFFER_ALL, ALLOW and CANCEL_RUNNING",
            "INVALID_FIELD schedule.policies.start_deadline: 0s is not between 1ms and 30d",
            "INVALID_FIELD schedule.policies.lease_duration: 1s is not between 2s and 1h",
        ]
    );
}

#[test]
fn what_does_not_fit_together_is_said() {
    let problem = |policies: pb::Policies| problems(with(policies));
    let limited = problem(pb::Policies { overlap_limit: 5, ..Default::default() });
    assert!(limited.contains("overlap_limit: applies only to BUFFER_ALL and ALLOW"), "{limited}");
    let many = pb::Policies { overlap_policy: 4, overlap_limit: 101, ..Default::default() };
    assert!(problem(many).contains("overlap_limit: 101 is more than 100"));
    let windowed = problem(pb::Policies { misfire_window: seconds(5), ..Default::default() });
    assert!(windowed.contains("misfire_window: applies only to SKIP and FIRE_ALL"));
    let counted = problem(pb::Policies { misfire_policy: 2, misfire_limit: 5, ..Default::default() });
    assert!(counted.contains("misfire_limit: applies only to FIRE_ALL"));
    let retried = problem(pb::Policies { unknown_outcome_policy: 2, ..Default::default() });
    assert!(retried.contains("unknown_outcome_policy: RETRY needs attempts"), "{retried}");
    let side_by_side = problem(pb::Policies { overlap_policy: 4, window_policy: 2, ..Default::default() });
    assert!(side_by_side.contains("policies.window_policy: SINCE_SUCCESS needs runs"), "{side_by_side}");
    let retry = pb::Retry {
        max_attempts: 101,
        initial_backoff: seconds(9),
        max_backoff: seconds(8),
        non_retryable_codes: vec![1; 65],
    };
    let refused = problem(pb::Policies { retry: Some(retry), ..Default::default() });
    assert_eq!(refused.lines().count(), 3, "{refused}");
}

#[test]
fn a_first_wait_beyond_the_default_of_the_longest_one_raises_that() {
    let retry = pb::Retry { max_attempts: 2, initial_backoff: seconds(7200), ..Default::default() };
    let read = read(with(pb::Policies { retry: Some(retry), ..Default::default() })).unwrap();
    assert_eq!(read.policies.unwrap().retry.unwrap().max_backoff, seconds(7200));
}

#[test]
fn a_mistake_is_said_once() {
    let unknown = pb::Policies {
        overlap_policy: 6,
        overlap_limit: 5,
        misfire_policy: 9,
        misfire_limit: 5,
        misfire_window: seconds(5),
        ..Default::default()
    };
    let refused = problems(with(unknown));
    let lines: Vec<&str> = refused.lines().collect();
    assert_eq!(lines.len(), 2, "{refused}");
    assert!(lines[0].contains("overlap_policy: unknown policy 6"), "{refused}");
    assert!(lines[1].contains("misfire_policy: unknown policy 9"), "{refused}");

    let retry = pb::Retry { max_attempts: 2, max_backoff: seconds(0), ..Default::default() };
    assert_eq!(
        problems(with(pb::Policies { retry: Some(retry), ..Default::default() })),
        "INVALID_FIELD schedule.policies.retry.max_backoff: 0s is not between 1ms and 30d"
    );
}
