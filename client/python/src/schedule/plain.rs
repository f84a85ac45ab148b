//! The settings that are one span of time or one count. A line serves both directions.

use std::time::Duration;

use belfry_sdk::{Schedule, pb, prost_types};

/// A keyword, the method that sets it, and its field in a stored schedule.
type Setting<Given, Stored> =
    (&'static str, fn(Schedule, Given) -> Schedule, fn(&pb::Schedule) -> Option<Stored>);

pub(super) const SPANS: &[Setting<Duration, prost_types::Duration>] = &[
    ("spread", Schedule::spread, |it| it.timing.as_ref()?.spread),
    ("start_deadline", Schedule::start_deadline, |it| it.policies.as_ref()?.start_deadline),
    ("attempt_timeout", Schedule::attempt_timeout, |it| it.policies.as_ref()?.attempt_timeout),
    ("lease", Schedule::lease, |it| it.policies.as_ref()?.lease_duration),
    ("cancel_grace", Schedule::cancel_grace, |it| it.policies.as_ref()?.cancel_grace),
    ("misfire_window", Schedule::misfire_window, |it| it.policies.as_ref()?.misfire_window),
    ("retry_backoff", Schedule::retry_backoff, |it| it.policies.as_ref()?.retry.as_ref()?.initial_backoff),
    ("retry_max_backoff", Schedule::retry_max_backoff, |it| {
        it.policies.as_ref()?.retry.as_ref()?.max_backoff
    }),
    ("each_forget_after", Schedule::each_forget_after, |it| it.each.as_ref()?.forget_after),
    ("keep_for", Schedule::keep_for, |it| it.history.as_ref()?.keep_for),
    ("start_grace", Schedule::start_grace, |it| it.liveness.as_ref()?.start_grace),
    ("success_within", Schedule::success_within, |it| it.liveness.as_ref()?.success_within),
    ("warn_after", Schedule::warn_after, |it| it.liveness.as_ref()?.warn_after),
    ("done_within", Schedule::done_within, |it| it.liveness.as_ref()?.done_within),
];

pub(super) const COUNTS: &[Setting<u32, u32>] = &[
    ("overlap_limit", Schedule::overlap_limit, |it| Some(it.policies.as_ref()?.overlap_limit)),
    ("misfire_limit", Schedule::misfire_limit, |it| Some(it.policies.as_ref()?.misfire_limit)),
    ("pause_after_failures", Schedule::pause_after_failures, |it| {
        Some(it.policies.as_ref()?.pause_after_failures)
    }),
    ("each_max", Schedule::each_max, |it| Some(it.each.as_ref()?.max_running)),
    ("keep_count", Schedule::keep_count, |it| Some(it.history.as_ref()?.keep_count)),
    ("priority", Schedule::priority, |it| Some(it.priority)),
];
