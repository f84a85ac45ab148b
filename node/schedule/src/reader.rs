//! Reads schedules: gives back the same message in normal form.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use belfry_proto::v1 as pb;
use belfry_timing::HashSeed;

use crate::time::{check_duration, span};
use crate::{Violations, after, defaults, is_one_off, names};

/// The part of a cluster's configuration that declarations are checked against (`limits`).
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Encoded target.
    pub payload_bytes_max: usize,
    /// Each segment of a name.
    pub name_bytes_max: usize,
    /// Labels of a schedule.
    pub labels_max: usize,
    /// Key, and value, of one label.
    pub label_bytes_max: usize,
    /// Description, and reason of a pause.
    pub description_bytes_max: usize,
    /// Shortest lease.
    pub lease_min: Duration,
}

impl Limits {
    /// Longest request id, in every cluster. A ULID has 26 bytes, a UUID 36.
    pub const REQUEST_ID_BYTES_MAX: usize = 64;

    /// The limits of a cluster whose configuration does not change them.
    pub const DEFAULT: Self = Self {
        payload_bytes_max: 256 * 1024,
        name_bytes_max: 128,
        labels_max: 64,
        label_bytes_max: 256,
        description_bytes_max: 4096,
        lease_min: Duration::from_secs(2),
    };

    /// For a reader that knows no cluster: only a cluster can say what is too large for it.
    pub const UNKNOWN: Self = Self {
        payload_bytes_max: usize::MAX,
        name_bytes_max: usize::MAX,
        labels_max: usize::MAX,
        label_bytes_max: usize::MAX,
        description_bytes_max: usize::MAX,
        lease_min: Duration::ZERO,
    };
}

/// Reads declarations of one schedule. Its functions note what is wrong and give back what they could read:
/// go on only if nothing was noted.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    /// Limits of the cluster.
    pub limits: Limits,
    /// Decides the value of each `H`: that of the schedule's name.
    pub seed: HashSeed,
    /// Instants up to here have passed. `None`: none has.
    pub now: Option<i64>,
    /// The schedule as it is stored, in normal form (NORMAL-2). An empty message for one that is not there.
    pub stored: &'a pb::Schedule,
}

impl Reader<'_> {
    /// Reads a whole schedule.
    pub fn schedule(&self, given: pb::Schedule, found: &mut Violations) -> pb::Schedule {
        let stored = self.stored;
        let timing = match after::timing_upstream(&given) {
            Some(_) => Some(after::timing_from_upstream(given.timing, found)),
            None => self.timing(given.timing, found),
        };
        let target = self.target(given.target, found);
        let policies = Some(self.policies(
            given.policies,
            (given.liveness.unwrap_or_default().owes(), target.as_ref()),
            found,
        ));
        let mut schedule = pb::Schedule {
            timing,
            target,
            policies,
            // Only a cluster fills these in.
            name: String::new(),
            uid: String::new(),
            etag: String::new(),
            generation: 0,
            state: pb::schedule::State::Unspecified.into(),
            pause: None,
            create_time: None,
            update_time: None,
            status: None,
            ..given
        };
        crate::params::check(&schedule, found);
        self.after(&mut schedule.after, found);
        if schedule.pool.is_empty() {
            defaults::POOL.clone_into(&mut schedule.pool);
        }
        if schedule.pool != stored.pool {
            let max = self.limits.name_bytes_max;
            found.take("schedule.pool", names::check_segment("pool", &schedule.pool, max));
        }
        if schedule.labels != stored.labels {
            self.check_labels("schedule.labels", &schedule.labels, found);
        }
        if schedule.description != stored.description {
            let max = self.limits.description_bytes_max;
            found.limit("schedule.description", schedule.description.len(), max, "bytes");
        }
        if schedule.executor_labels != stored.executor_labels {
            self.check_labels("schedule.executor_labels", &schedule.executor_labels, found);
        }
        match schedule.priority {
            0 => schedule.priority = defaults::PRIORITY,
            1..=9 => {}
            other => {
                let why = format_args!("{other} is not from 1 to 9, where 9 goes first");
                found.add("schedule.priority", why);
            }
        }
        choose::<pb::CompletionAction>(
            "schedule.completion_action",
            &mut schedule.completion_action,
            pb::CompletionAction::Keep,
            "KEEP and DELETE",
            found,
        );
        crate::each::read(&mut schedule, stored, found);
        let (second, hour, year) =
            (Duration::from_secs(1), Duration::from_secs(3600), Duration::from_secs(366 * 86_400));
        let history = schedule.history.get_or_insert_default();
        let liveness = schedule.liveness.get_or_insert_default();
        if pb::Owes::try_from(liveness.owes).is_err() {
            found.add("schedule.liveness.owes", "must be LATEST or EACH");
        }
        if let Some(keep_for) = history.keep_for {
            check_duration(format_args!("schedule.history.keep_for"), keep_for, (hour, 10 * year), found);
        }
        for (field, value, min) in [
            ("liveness.start_grace", liveness.start_grace, second),
            ("liveness.success_within", liveness.success_within, second),
            ("liveness.warn_after", liveness.warn_after, second),
            ("liveness.done_within", liveness.done_within, second),
        ] {
            if let Some(value) = value {
                check_duration(format_args!("schedule.{field}"), value, (min, year), found);
            }
        }
        self.check_alert_precedes_kill(&schedule, found);
        schedule
    }

    /// Refuses an edit after which no attempt would reach `warn_after`. A handler can ask for more time.
    fn check_alert_precedes_kill(&self, schedule: &pb::Schedule, found: &mut Violations) {
        let [given, stored] = [schedule, self.stored]
            .map(|it| Some((span(it.liveness?.warn_after?), span(it.policies.as_ref()?.attempt_timeout?))));
        let target = schedule.target.as_ref().and_then(|it| it.target.as_ref());
        if let Some((alert, limit)) = given
            && given != stored
            && alert > limit
            && !matches!(target, Some(pb::target::Target::Handler(_)))
        {
            let limit = belfry_timing::format_duration(limit);
            let why = format_args!(
                "would come after the attempt is killed at {limit}: shorten it, or raise policies.attempt_timeout"
            );
            found.add("schedule.liveness.warn_after", why);
        }
    }

    /// Reads a schedule for a request with `allow_past`: the instant of a one-off may have passed.
    pub fn schedule_allowing_past(&self, given: pb::Schedule, found: &mut Violations) -> pb::Schedule {
        let may_have_passed = given.timing.as_ref().is_some_and(is_one_off);
        Reader { now: if may_have_passed { None } else { self.now }, ..*self }.schedule(given, found)
    }

    fn check_labels(&self, field: &str, labels: &BTreeMap<String, String>, found: &mut Violations) {
        found.limit(field, labels.len(), self.limits.labels_max, "labels");
        let max = self.limits.label_bytes_max;
        for (key, value) in labels.iter().take(self.limits.labels_max) {
            let fits = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'/');
            if key.is_empty() || key.len() > max || !key.bytes().all(fits) {
                let why = format_args!(
                    "the key `{key:.80}` may have 1 to {max} letters, digits, `-`, `_`, `.` and `/`"
                );
                found.add(field, why);
            } else if value.len() > max || value.chars().any(char::is_control) {
                let why = "may have no control characters and at most";
                found.add(format_args!("{field}[{key}]"), format_args!("the value {why} {max} bytes"));
            }
        }
    }
}

/// Fills in a choice that was not made, and notes one that this release does not know.
pub(crate) fn choose<T: TryFrom<i32> + Into<i32>>(
    field: impl Display,
    value: &mut i32,
    default: T,
    known: &str,
    found: &mut Violations,
) {
    if *value == 0 {
        *value = default.into();
    } else if T::try_from(*value).is_err() {
        found.add(field, format_args!("unknown policy {value}: this release supports {known}"));
    }
}
