//! The one table of defaults: the values of fields that a declaration leaves unset, and the bounds of those
//! that depend on a policy.

use std::ops::Range;
use std::time::Duration;

use belfry_proto::v1 as pb;

/// The pool of a schedule that names none.
pub const POOL: &str = "default";

/// The priority of a schedule that has none.
pub const PRIORITY: u32 = 5;

/// The statuses by which a request succeeds if it names none.
pub const SUCCESS_CODES: Range<u32> = 200..300;

/// The policies of a schedule that says nothing of them.
pub const POLICIES: pb::Policies = pb::Policies {
    overlap_policy: pb::OverlapPolicy::HoldOne as i32,
    misfire_policy: pb::MisfirePolicy::Coalesce as i32,
    unknown_outcome_policy: pb::UnknownOutcomePolicy::Hold as i32,
    start_deadline: None,
    attempt_timeout: seconds(30 * 24 * 3600),
    lease_duration: seconds(30),
    overlap_limit: 0,
    misfire_window: None,
    misfire_limit: 0,
    retry: Some(RETRY),
    pause_after_failures: 0,
    cancel_grace: seconds(10),
    window_policy: pb::WindowPolicy::SinceInstant as i32,
};

/// The time limit of an attempt. A plain request that has no answer after an hour will get none.
pub fn attempt_timeout(target: Option<&pb::Target>) -> Option<prost_types::Duration> {
    match target.and_then(|it| it.target.as_ref()) {
        Some(pb::target::Target::Http(_)) => seconds(3600),
        Some(_) | None => POLICIES.attempt_timeout,
    }
}

/// The time after which an attempt without a shorter limit is reported.
pub const WARN_AFTER: Duration = Duration::from_secs(3600);

/// The time after which an attempt is slow. A limit of its own says that it may take that long.
pub fn warn_after(schedule: &pb::Schedule) -> Option<Duration> {
    let is_unlimited =
        schedule.policies.as_ref().is_some_and(|it| it.attempt_timeout == POLICIES.attempt_timeout);
    schedule.liveness.and_then(|it| it.warn_after).map(crate::span).or(is_unlimited.then_some(WARN_AFTER))
}

/// The policies for overlap and misfire of a schedule that says nothing of them.
///
/// Under `--owes each` every period gets a run of its own. A window since the last success is meant for many periods.
pub fn waiting(owes: pb::Owes, window: pb::WindowPolicy) -> (pb::OverlapPolicy, pb::MisfirePolicy) {
    if owes == pb::Owes::Each && window != pb::WindowPolicy::SinceSuccess {
        (pb::OverlapPolicy::BufferAll, pb::MisfirePolicy::FireAll)
    } else {
        (POLICIES.overlap_policy(), POLICIES.misfire_policy())
    }
}

/// The window of FIRE_ALL where that is the default: a payout that is two days late still runs.
pub const EACH_MISFIRE_WINDOW: Option<prost_types::Duration> = seconds(30 * 24 * 3600);

/// No second attempt. The waits are those of a schedule that only asks for more attempts.
pub const RETRY: pb::Retry = pb::Retry {
    max_attempts: 1,
    initial_backoff: seconds(10),
    max_backoff: seconds(3600),
    non_retryable_codes: Vec::new(),
};

/// The time after which a run that has not begun is overdue.
pub const START_GRACE: Option<prost_types::Duration> = seconds(5 * 60);

/// Window and limit of FIRE_ALL.
pub const FIRE_ALL: (Duration, u32) = (Duration::from_secs(24 * 3600), MISFIRES.default);

/// The lateness that SKIP accepts. A change of leader takes seconds.
const SKIP_WINDOW: Duration = Duration::from_secs(60);

/// Runs that may wait under BUFFER_ALL: each of them is a row in memory.
const WAITING: Count = Count { default: 100, max: 1000 };
/// Runs that may run at once under ALLOW.
const RUNNING: Count = Count { default: 10, max: 100 };
/// Missed instants that FIRE_ALL makes up for.
const MISFIRES: Count = Count { default: 100, max: 1000 };

/// A number that goes with some policies only.
#[derive(Clone, Copy, Debug)]
pub struct Count {
    /// Its value where none is given.
    pub default: u32,
    /// The largest value.
    pub max: u32,
}

/// `overlap_limit` under a policy; `None` where it means nothing.
pub fn overlap_limit(policy: pb::OverlapPolicy) -> Option<Count> {
    use pb::OverlapPolicy::{Allow, BufferAll, CancelRunning, HoldOne, Skip, Unspecified};
    match policy {
        BufferAll => Some(WAITING),
        Allow => Some(RUNNING),
        Unspecified | HoldOne | Skip | CancelRunning => None,
    }
}

/// `misfire_limit` under a policy; `None` where it means nothing.
pub fn misfire_limit(policy: pb::MisfirePolicy) -> Option<Count> {
    use pb::MisfirePolicy::{Coalesce, FireAll, Skip, Unspecified};
    match policy {
        FireAll => Some(MISFIRES),
        Unspecified | Coalesce | Skip => None,
    }
}

/// `misfire_window` under a policy; `None` where it means nothing.
pub fn misfire_window(policy: pb::MisfirePolicy) -> Option<Duration> {
    use pb::MisfirePolicy::{Coalesce, FireAll, Skip, Unspecified};
    match policy {
        Skip => Some(SKIP_WINDOW),
        FireAll => Some(self::FIRE_ALL.0),
        Unspecified | Coalesce => None,
    }
}

/// Writes out the defaults that documents show and a message may leave out. The event of a deleted schedule has only
/// its name and labels.
pub fn write_out(schedule: &mut pb::Schedule) {
    write_out_timing(schedule.timing.get_or_insert_default());
    if let Some(pb::target::Target::Http(http)) = &mut schedule.target.get_or_insert_default().target {
        write_out_request(http);
    }
    schedule.policies.get_or_insert_default();
    schedule.history.get_or_insert_default();
    schedule.liveness.get_or_insert_default();
    schedule.status.get_or_insert_default();
    if schedule.pool.is_empty() {
        schedule.pool = POOL.to_owned();
    }
    if schedule.priority == 0 {
        schedule.priority = PRIORITY;
    }
}

pub(crate) fn write_out_request(request: &mut pb::HttpTarget) {
    if request.method.is_empty() {
        request.method = "POST".to_owned();
    }
}

/// Leaves out the values that a node would fill in. A node reads the result as the same schedule.
pub fn leave_out(schedule: &mut pb::Schedule) {
    let owes = schedule.liveness.unwrap_or_default().owes();
    if let Some(policies) = &mut schedule.policies {
        unset(&mut policies.attempt_timeout, attempt_timeout(schedule.target.as_ref()));
        leave_out_policies(policies, owes);
    }
    if let Some(timing) = &mut schedule.timing {
        unset(&mut timing.time_zone, "UTC".to_owned());
    }
    schedule.after.iter_mut().for_each(|link| unset(&mut link.when, pb::after::When::Succeeded.into()));
    unset(&mut schedule.timing, Some(pb::Timing::default()));
    unset(&mut schedule.policies, Some(pb::Policies::default()));
    unset(&mut schedule.history, Some(pb::History::default()));
    unset(&mut schedule.liveness, Some(pb::Liveness::default()));
    unset(&mut schedule.pool, POOL.to_owned());
    unset(&mut schedule.priority, PRIORITY);
    unset(&mut schedule.completion_action, pb::CompletionAction::Keep.into());
}

fn leave_out_policies(policies: &mut pb::Policies, owes: pb::Owes) {
    let (overlap, misfire) = (policies.overlap_policy(), policies.misfire_policy());
    let usual = waiting(owes, policies.window_policy());
    let window = match misfire {
        pb::MisfirePolicy::FireAll if misfire == usual.1 => EACH_MISFIRE_WINDOW,
        _ => misfire_window(misfire).map(crate::duration),
    };
    unset(&mut policies.overlap_policy, usual.0.into());
    unset(&mut policies.overlap_limit, overlap_limit(overlap).map_or(0, |count| count.default));
    unset(&mut policies.misfire_policy, usual.1.into());
    unset(&mut policies.misfire_window, window);
    unset(&mut policies.misfire_limit, misfire_limit(misfire).map_or(0, |count| count.default));
    unset(&mut policies.unknown_outcome_policy, POLICIES.unknown_outcome_policy);
    unset(&mut policies.window_policy, POLICIES.window_policy);
    unset(&mut policies.lease_duration, POLICIES.lease_duration);
    unset(&mut policies.cancel_grace, POLICIES.cancel_grace);
    if let Some(retry) = &mut policies.retry {
        unset(&mut retry.max_attempts, RETRY.max_attempts);
        unset(&mut retry.initial_backoff, RETRY.initial_backoff);
        unset(&mut retry.max_backoff, RETRY.max_backoff);
    }
    unset(&mut policies.retry, Some(pb::Retry::default()));
}

fn unset<T: Default + PartialEq>(field: &mut T, default: T) {
    if *field == default {
        *field = T::default();
    }
}

/// Writes out the defaults of a timing, as [`write_out`] does.
pub fn write_out_timing(timing: &mut pb::Timing) {
    use pb::rule::Rule;
    if timing.time_zone.is_empty() {
        timing.time_zone = "UTC".to_owned();
    }
    for rule in timing.include.iter_mut().chain(&mut timing.exclude) {
        match &mut rule.rule {
            Some(Rule::Interval(interval)) => {
                interval.every.get_or_insert_default();
                interval.phase.get_or_insert_default();
            }
            Some(Rule::FixedDelay(fixed)) => drop(fixed.delay.get_or_insert_default()),
            Some(
                Rule::Cron(_) | Rule::Quartz(_) | Rule::AtTime(_) | Rule::AtLocalTime(_) | Rule::Calendar(_),
            )
            | None => {}
        }
    }
}

const fn seconds(seconds: i64) -> Option<prost_types::Duration> {
    Some(prost_types::Duration { seconds, nanos: 0 })
}
