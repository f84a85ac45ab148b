//! The rules of a schedule: policies, limits and labels.

use std::time::Duration;

use belfry_schedule::duration;

use super::Schedule;
use crate::pb;

/// The policy for an instant that comes while a run is running.
pub use pb::OverlapPolicy as Overlap;

/// The owed periods of a schedule that need a person.
pub use pb::Owes;

/// The policy for instants that passed while the cluster was down.
pub use pb::MisfirePolicy as Misfire;

/// The policy for a run whose executor vanished.
pub use pb::UnknownOutcomePolicy as OnUnknown;

/// The beginning of the period that a run covers.
pub use pb::WindowPolicy as Window;

/// Methods that set a duration. `None` takes the default back.
macro_rules! durations {
    ($($(#[$doc:meta])* $name:ident => $path:literal, $($field:ident).+;)+) => {
        impl Schedule {$(
            $(#[$doc])*
            pub fn $name(self, time: impl Into<Option<Duration>>) -> Self {
                self.policy($path, |policies| policies.$($field).+ = time.into().map(duration))
            }
        )+}
    };
}

durations! {
    /// Latest begin after the scheduled time. A run that has not begun by then becomes EXPIRED. Default: none, so a run
    /// is late and not dropped.
    start_deadline => "start_deadline", start_deadline;
    /// Longest time of an attempt, after which it is ended. Default: 1 h.
    attempt_timeout => "attempt_timeout", attempt_timeout;
    /// Longest silence of an executor before its runs become UNKNOWN. Default: 30 s.
    lease => "lease_duration", lease_duration;
    /// Time that a cancelled run has to end before it is killed. Default: 10 s.
    cancel_grace => "cancel_grace", cancel_grace;
    /// With [`Misfire::Skip`] the lateness that still counts as on time (1 min), with [`Misfire::FireAll`] how far back
    /// it goes (1 day).
    misfire_window => "misfire_window", misfire_window;
}

impl Schedule {
    /// The policy for an instant that comes while a run is running. Default: [`Overlap::HoldOne`], or
    /// [`Overlap::BufferAll`] with [`Owes::Each`].
    pub fn overlap(self, policy: Overlap) -> Self {
        self.policy("overlap_policy", |policies| policies.set_overlap_policy(policy))
    }

    /// With [`Overlap::BufferAll`] the most waiting runs (100), with [`Overlap::Allow`] the most running ones (10).
    pub fn overlap_limit(self, runs: u32) -> Self {
        self.policy("overlap_limit", |policies| policies.overlap_limit = runs)
    }

    /// The policy for instants that passed while the cluster was down. Default: [`Misfire::Coalesce`], or
    /// [`Misfire::FireAll`] with [`Owes::Each`].
    pub fn misfire(self, policy: Misfire) -> Self {
        self.policy("misfire_policy", |policies| policies.set_misfire_policy(policy))
    }

    /// The most missed instants that [`Misfire::FireAll`] makes up for. Default: 100.
    pub fn misfire_limit(self, runs: u32) -> Self {
        self.policy("misfire_limit", |policies| policies.misfire_limit = runs)
    }

    /// The policy for a run whose executor vanished. Default: [`OnUnknown::Hold`], which never runs it twice.
    pub fn on_unknown(self, policy: OnUnknown) -> Self {
        self.policy("unknown_outcome_policy", |policies| policies.set_unknown_outcome_policy(policy))
    }

    /// The beginning of the period that a run covers. Default: [`Window::SinceInstant`].
    pub fn window(self, policy: Window) -> Self {
        self.policy("window_policy", |policies| policies.set_window_policy(policy))
    }

    /// Further attempts after a failed one. Default: 0.
    pub fn retries(self, count: u32) -> Self {
        self.retry("max_attempts", |retry| retry.max_attempts = count.saturating_add(1))
    }

    /// Wait before the first retry, doubled for each further one. Default: 10 s.
    pub fn retry_backoff(self, wait: impl Into<Option<Duration>>) -> Self {
        self.retry("initial_backoff", |retry| retry.initial_backoff = wait.into().map(duration))
    }

    /// Longest wait before a retry. Default: 1 h.
    pub fn retry_max_backoff(self, wait: impl Into<Option<Duration>>) -> Self {
        self.retry("max_backoff", |retry| retry.max_backoff = wait.into().map(duration))
    }

    /// Adds an exit code or HTTP status after which a retry is useless.
    pub fn no_retry_code(self, code: i32) -> Self {
        self.retry("non_retryable_codes", |retry| retry.non_retryable_codes.push(code))
    }

    /// Pauses the schedule after so many runs in a row that were FAILED, TIMED_OUT or UNKNOWN. 0: never.
    pub fn pause_after_failures(self, runs: u32) -> Self {
        self.policy("pause_after_failures", |policies| policies.pause_after_failures = runs)
    }

    /// The pool whose executors run it. Default: `default`.
    pub fn pool(self, pool: impl Into<String>) -> Self {
        self.set("pool", |schedule| schedule.pool = pool.into())
    }

    /// Only executors with this label, and with all others that are given so, run it.
    pub fn executor_label(self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.set("executor_labels", |schedule| {
            schedule.executor_labels.insert(key.into(), value.into());
        })
    }

    /// Adds a label. The labels of the program replace all labels of the schedule.
    pub fn label(self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.set("labels", |schedule| {
            schedule.labels.insert(key.into(), value.into());
        })
    }

    /// A text for people.
    pub fn description(self, text: impl Into<String>) -> Self {
        self.set("description", |schedule| schedule.description = text.into())
    }

    /// 1 to 9: of the runs that wait for the same executors, greater ones go first. Default: 5.
    pub fn priority(self, priority: u32) -> Self {
        self.set("priority", |schedule| schedule.priority = priority)
    }

    /// Begins at most this many runs of the timing. 0: no limit.
    pub fn max_runs(self, runs: u64) -> Self {
        self.set("max_runs", |schedule| schedule.max_runs = runs)
    }

    /// Deletes the schedule when its timing has no instant left and its last run has succeeded. Its ledger stays.
    pub fn then_delete(self) -> Self {
        self.set("completion_action", |schedule| {
            schedule.set_completion_action(pb::CompletionAction::Delete);
        })
    }

    /// Keeps the schedule when its timing has no instant left, which is the default.
    pub fn then_keep(self) -> Self {
        self.set("completion_action", |schedule| schedule.set_completion_action(pb::CompletionAction::Keep))
    }

    fn policy(self, field: &str, set: impl FnOnce(&mut pb::Policies)) -> Self {
        self.set(&format!("policies.{field}"), |schedule| set(schedule.policies.get_or_insert_default()))
    }

    fn retry(self, field: &str, set: impl FnOnce(&mut pb::Retry)) -> Self {
        self.policy(&format!("retry.{field}"), |policies| set(policies.retry.get_or_insert_default()))
    }
}
