//! Flags for the policies of a schedule: limits of a run, overlaps, missed instants and failures.

use belfry_sdk::pb;
use clap::{Args, ValueEnum};

use crate::commands::entries::{self, Change};
use crate::commands::values::{Count, Limit};
use crate::exit::Failure;

#[derive(Clone, Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "Limits of a run")]
pub(super) struct PolicyArgs {
    /// Maximum delay between the scheduled time and the start, or `none` to run however late.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse)]
    start_deadline: Option<Limit>,
    /// Time limit for one attempt, or `none` for the default of 30d, or 1h for a plain HTTP request.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse)]
    attempt_timeout: Option<Limit>,
    /// Maximum time that an executor may be silent, or `none` for the default of 30s.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse)]
    lease: Option<Limit>,
    /// Time that a cancelled run has to end before it is killed, or `none` for the default of 10s.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse)]
    cancel_grace: Option<Limit>,
    /// Policy for an instant that comes while a run is running. Default: hold-one, or buffer-all with `--owes each`.
    #[arg(long, value_enum, help_heading = "Overlaps and missed instants")]
    overlap: Option<OverlapArg>,
    /// buffer-all: how many may wait (100); allow: how many may run at once (10). `none` for the default.
    #[arg(long, value_name = "N", value_parser = Count::parse, help_heading = "Overlaps and missed instants")]
    overlap_limit: Option<Count>,
    /// Policy for instants that Belfry missed. Default: coalesce, or fire-all with `--owes each`.
    #[arg(long, value_enum, help_heading = "Overlaps and missed instants")]
    misfire: Option<MisfireArg>,
    /// skip: later than this is missed (1m); fire-all: how far back to go (1d). `none` for the default.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse, help_heading = "Overlaps and missed instants")]
    misfire_window: Option<Limit>,
    /// fire-all: how many missed instants run at most (100). `none` for the default.
    #[arg(long, value_name = "N", value_parser = Count::parse, help_heading = "Overlaps and missed instants")]
    misfire_limit: Option<Count>,
    /// Start of the time window that a run covers (BELFRY_WINDOW_START). Default: since-instant.
    #[arg(long, value_enum, help_heading = "Overlaps and missed instants")]
    window: Option<WindowArg>,
    /// Further attempts after a failed one. Default: 0.
    #[arg(long, value_name = "N", help_heading = "Failures")]
    retries: Option<u32>,
    /// Wait before the first retry, doubled for each further one, or `none` for the default of 10s.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse, help_heading = "Failures")]
    retry_backoff: Option<Limit>,
    /// Maximum wait before a retry, or `none` for the default of 1h.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse, help_heading = "Failures")]
    retry_max_backoff: Option<Limit>,
    /// Exit code or HTTP status that is never retried, or `none`; repeatable.
    #[arg(
        long = "no-retry-code",
        value_name = "CODE",
        allow_negative_numbers = true,
        help_heading = "Failures"
    )]
    no_retry_codes: Vec<Change<i32>>,
    /// Pause the schedule after this many runs in a row that did not succeed, or `none`.
    #[arg(long, value_name = "N", value_parser = Count::parse, help_heading = "Failures")]
    pause_after_failures: Option<Count>,
    /// Policy for a run whose executor vanished. Default: hold. With retry, work may be done twice.
    #[arg(long, value_enum, help_heading = "Failures")]
    on_unknown: Option<UnknownArg>,
}

/// Overlap policies as people type them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OverlapArg {
    /// One run at a time; the newest instant waits.
    HoldOne,
    /// One run at a time; instants during it are skipped.
    Skip,
    /// One run at a time; the others wait.
    BufferAll,
    /// Runs may overlap.
    Allow,
    /// The new run replaces the current one.
    CancelRunning,
}

/// Misfire policies as people type them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum MisfireArg {
    /// One run covers all of them.
    Coalesce,
    /// They stay skipped.
    Skip,
    /// Each of them runs.
    FireAll,
}

/// Policies for unknown outcomes as people type them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum UnknownArg {
    /// The run stays UNKNOWN; the next instant runs as usual.
    Hold,
    /// The run is retried, so its work may be done twice.
    Retry,
    /// The run stays UNKNOWN, and the schedule is paused.
    Pause,
    /// The run becomes FAILED.
    Fail,
}

/// Window policies as people type them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum WindowArg {
    /// The time since the instant before its own.
    SinceInstant,
    /// The time since the last run that succeeded: the next one covers what a failure left undone.
    SinceSuccess,
}

impl From<OverlapArg> for pb::OverlapPolicy {
    fn from(policy: OverlapArg) -> Self {
        match policy {
            OverlapArg::HoldOne => Self::HoldOne,
            OverlapArg::Skip => Self::Skip,
            OverlapArg::BufferAll => Self::BufferAll,
            OverlapArg::Allow => Self::Allow,
            OverlapArg::CancelRunning => Self::CancelRunning,
        }
    }
}

impl From<MisfireArg> for pb::MisfirePolicy {
    fn from(policy: MisfireArg) -> Self {
        match policy {
            MisfireArg::Coalesce => Self::Coalesce,
            MisfireArg::Skip => Self::Skip,
            MisfireArg::FireAll => Self::FireAll,
        }
    }
}

impl From<UnknownArg> for pb::UnknownOutcomePolicy {
    fn from(policy: UnknownArg) -> Self {
        match policy {
            UnknownArg::Hold => Self::Hold,
            UnknownArg::Retry => Self::Retry,
            UnknownArg::Pause => Self::Pause,
            UnknownArg::Fail => Self::Fail,
        }
    }
}

impl From<WindowArg> for pb::WindowPolicy {
    fn from(policy: WindowArg) -> Self {
        match policy {
            WindowArg::SinceInstant => Self::SinceInstant,
            WindowArg::SinceSuccess => Self::SinceSuccess,
        }
    }
}

impl PolicyArgs {
    pub(super) fn apply(&self, schedule: &mut pb::Schedule) -> Result<Vec<&'static str>, Failure> {
        let mut policies = schedule.policies.take().unwrap_or_default();
        let mut paths = self.limits(&mut policies);
        if let Some(overlap) = self.overlap {
            policies.set_overlap_policy(overlap.into());
            paths.push("policies.overlap_policy");
        }
        if let Some(misfire) = self.misfire {
            policies.set_misfire_policy(misfire.into());
            paths.push("policies.misfire_policy");
        }
        if let Some(window) = self.misfire_window {
            policies.misfire_window = window.proto();
            paths.push("policies.misfire_window");
        }
        if let Some(unknown) = self.on_unknown {
            policies.set_unknown_outcome_policy(unknown.into());
            paths.push("policies.unknown_outcome_policy");
        }
        if let Some(window) = self.window {
            policies.set_window_policy(window.into());
            paths.push("policies.window_policy");
        }
        for (count, field, path) in [
            (self.overlap_limit, &mut policies.overlap_limit, "policies.overlap_limit"),
            (self.misfire_limit, &mut policies.misfire_limit, "policies.misfire_limit"),
            (self.pause_after_failures, &mut policies.pause_after_failures, "policies.pause_after_failures"),
        ] {
            if let Some(count) = count {
                *field = count.get();
                paths.push(path);
            }
        }
        if self.retry(&mut policies.retry)? {
            paths.push("policies.retry");
        }
        schedule.policies = Some(policies);
        Ok(paths)
    }

    fn limits(&self, policies: &mut pb::Policies) -> Vec<&'static str> {
        let mut paths = Vec::new();
        for (limit, field, path) in [
            (self.start_deadline, &mut policies.start_deadline, "policies.start_deadline"),
            (self.attempt_timeout, &mut policies.attempt_timeout, "policies.attempt_timeout"),
            (self.lease, &mut policies.lease_duration, "policies.lease_duration"),
            (self.cancel_grace, &mut policies.cancel_grace, "policies.cancel_grace"),
        ] {
            if let Some(limit) = limit {
                *field = limit.proto();
                paths.push(path);
            }
        }
        paths
    }

    fn retry(&self, retry: &mut Option<pb::Retry>) -> Result<bool, Failure> {
        let mut changed = retry.clone().unwrap_or_default();
        if let Some(retries) = self.retries {
            changed.max_attempts = retries.saturating_add(1);
        }
        if let Some(backoff) = self.retry_backoff {
            changed.initial_backoff = backoff.proto();
        }
        if let Some(backoff) = self.retry_max_backoff {
            changed.max_backoff = backoff.proto();
        }
        entries::edit(
            "--no-retry-code",
            &mut changed.non_retryable_codes,
            &self.no_retry_codes,
            i32::to_string,
        )?;
        let is_named = self.retries.is_some()
            || self.retry_backoff.is_some()
            || self.retry_max_backoff.is_some()
            || !self.no_retry_codes.is_empty();
        if is_named {
            *retry = Some(changed);
        }
        Ok(is_named)
    }
}
