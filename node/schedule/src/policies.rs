//! The policies of a schedule.

use std::fmt::{self, Display};
use std::time::Duration;

use belfry_proto::v1 as pb;

use crate::defaults::{self, Count, POLICIES, RETRY};
use crate::reader::choose;
use crate::time::{check_duration, duration, span};
use crate::{Reader, Violations};

/// Longest attempt, start deadline, misfire window and back-off: beyond a month a schedule is a project.
const LONG: Duration = Duration::from_secs(30 * 24 * 3600);
/// Longest silence of an executor that may still be believed in, and longest grace of a cancelled run.
const HOUR: Duration = Duration::from_secs(3600);
const MILLISECOND: Duration = Duration::from_millis(1);

/// Attempts of one run, and codes that a retry policy may name.
const ATTEMPTS_MAX: u32 = 100;
const CODES_MAX: usize = 64;

fn field(name: &str) -> impl Display {
    fmt::from_fn(move |f| write!(f, "schedule.policies.{name}"))
}

impl Reader<'_> {
    pub(crate) fn policies(
        &self,
        given: Option<pb::Policies>,
        (owes, target): (pb::Owes, Option<&pb::Target>),
        found: &mut Violations,
    ) -> pb::Policies {
        let mut policies = given.unwrap_or_default();
        let stored = self.stored.policies.as_ref();
        if stored == Some(&policies) {
            return policies;
        }
        read_choices(&mut policies, owes, found);
        // Limits and windows depend on their policy. Nothing is known about those of an unknown policy.
        if let Ok(overlap) = pb::OverlapPolicy::try_from(policies.overlap_policy) {
            let (limit, count) = (&mut policies.overlap_limit, defaults::overlap_limit(overlap));
            read_count("overlap_limit", limit, count, "BUFFER_ALL and ALLOW", found);
        }
        if let Ok(misfire) = pb::MisfirePolicy::try_from(policies.misfire_policy) {
            read_misfire_window(misfire, &mut policies.misfire_window, found);
            let (limit, count) = (&mut policies.misfire_limit, defaults::misfire_limit(misfire));
            read_count("misfire_limit", limit, count, "FIRE_ALL", found);
        }

        let lease_min = match stored.and_then(|stored| stored.lease_duration) {
            // The configuration may have changed since.
            Some(stored) if policies.lease_duration == Some(stored) => Duration::ZERO,
            Some(_) | None => self.limits.lease_min,
        };
        let lease = POLICIES.lease_duration.map(|default| duration(span(default).max(lease_min)));
        read_periods(
            "",
            [
                ("start_deadline", &mut policies.start_deadline, None, (MILLISECOND, LONG)),
                (
                    "attempt_timeout",
                    &mut policies.attempt_timeout,
                    defaults::attempt_timeout(target),
                    (MILLISECOND, LONG),
                ),
                ("lease_duration", &mut policies.lease_duration, lease, (lease_min, HOUR)),
                ("cancel_grace", &mut policies.cancel_grace, POLICIES.cancel_grace, (Duration::ZERO, HOUR)),
            ],
            found,
        );
        let retry = read_retry(policies.retry.take(), found);
        let attempts = retry.max_attempts;
        policies.retry = Some(retry);

        if policies.unknown_outcome_policy() == pb::UnknownOutcomePolicy::Retry && attempts < 2 {
            let why = "RETRY needs attempts to try: set retry.max_attempts to 2 or more";
            found.add(field("unknown_outcome_policy"), why);
        }
        if policies.window_policy() == pb::WindowPolicy::SinceSuccess
            && policies.overlap_policy() == pb::OverlapPolicy::Allow
        {
            let why =
                "SINCE_SUCCESS needs runs that do not overlap: with ALLOW, two would cover the same time";
            found.add(field("window_policy"), why);
        }
        policies
    }
}

fn read_choices(policies: &mut pb::Policies, owes: pb::Owes, found: &mut Violations) {
    let (overlap, misfire) = defaults::waiting(owes, policies.window_policy());
    if policies.misfire_policy == 0 && misfire == pb::MisfirePolicy::FireAll {
        policies.misfire_window = policies.misfire_window.or(defaults::EACH_MISFIRE_WINDOW);
    }
    choose(
        field("overlap_policy"),
        &mut policies.overlap_policy,
        overlap,
        "HOLD_ONE, SKIP, BUFFER_ALL, ALLOW and CANCEL_RUNNING",
        found,
    );
    choose(
        field("misfire_policy"),
        &mut policies.misfire_policy,
        misfire,
        "COALESCE, SKIP and FIRE_ALL",
        found,
    );
    choose(
        field("unknown_outcome_policy"),
        &mut policies.unknown_outcome_policy,
        POLICIES.unknown_outcome_policy(),
        "HOLD, RETRY, PAUSE and FAIL",
        found,
    );
    choose(
        field("window_policy"),
        &mut policies.window_policy,
        POLICIES.window_policy(),
        "SINCE_INSTANT and SINCE_SUCCESS",
        found,
    );
}

fn read_misfire_window(
    policy: pb::MisfirePolicy,
    window: &mut Option<prost_types::Duration>,
    found: &mut Violations,
) {
    let default = defaults::misfire_window(policy);
    match *window {
        None => *window = default.map(duration),
        Some(given) if default.is_some() => {
            check_duration(field("misfire_window"), given, (Duration::from_secs(1), LONG), found);
        }
        Some(_) => {
            found.add(field("misfire_window"), "applies only to SKIP and FIRE_ALL: leave it out");
        }
    }
}

/// Reads a number that goes with some policies only.
fn read_count(name: &str, value: &mut u32, count: Option<Count>, goes_with: &str, found: &mut Violations) {
    match (count, *value) {
        (Some(count), 0) => *value = count.default,
        (Some(count), given) if given > count.max => {
            found.add(field(name), format_args!("{given} is more than {}", count.max));
        }
        (None, 1..) => {
            found.add(field(name), format_args!("applies only to {goes_with}: leave it 0"));
        }
        (Some(_), _) | (None, 0) => {}
    }
}

type Period<'a> =
    (&'a str, &'a mut Option<prost_types::Duration>, Option<prost_types::Duration>, (Duration, Duration));

/// Fills in periods that are not given, and checks the others against their bounds.
fn read_periods<const N: usize>(of: &str, periods: [Period<'_>; N], found: &mut Violations) {
    for (name, value, default, bounds) in periods {
        match *value {
            None => *value = default,
            Some(given) => {
                check_duration(format_args!("schedule.policies.{of}{name}"), given, bounds, found);
            }
        }
    }
}

fn read_retry(given: Option<pb::Retry>, found: &mut Violations) -> pb::Retry {
    let mut retry = given.unwrap_or_default();
    if retry.max_attempts > ATTEMPTS_MAX {
        let why = format_args!("{} is more than {ATTEMPTS_MAX}", retry.max_attempts);
        found.add(field("retry.max_attempts"), why);
    }
    retry.max_attempts = retry.max_attempts.max(RETRY.max_attempts);
    found.limit(field("retry.non_retryable_codes"), retry.non_retryable_codes.len(), CODES_MAX, "codes");
    let is_bounded = retry.max_backoff.is_some();
    let before = found.count();
    read_periods(
        "retry.",
        [
            ("initial_backoff", &mut retry.initial_backoff, RETRY.initial_backoff, (MILLISECOND, LONG)),
            ("max_backoff", &mut retry.max_backoff, RETRY.max_backoff, (MILLISECOND, LONG)),
        ],
        found,
    );
    if found.count() == before && retry.max_backoff.map(span) < retry.initial_backoff.map(span) {
        if is_bounded {
            let why = "is shorter than initial_backoff: make it at least as long";
            found.add(field("retry.max_backoff"), why);
        }
        retry.max_backoff = retry.initial_backoff;
    }
    retry
}
