//! Flags for the retention of runs and for alarms.

use belfry_sdk::pb;
use clap::{Args, ValueEnum};

use crate::commands::values::{Count, Limit};

#[derive(Clone, Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "Ledger and alerts")]
pub(super) struct UpkeepArgs {
    /// Keep ended runs for this long, or `none` for the default of the cluster.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse)]
    keep_for: Option<Limit>,
    /// Keep this many ended runs, or `none` for the default of the cluster.
    #[arg(long, value_name = "N", value_parser = Count::parse)]
    keep_count: Option<Count>,
    /// Delay after which a run that has not begun is overdue, or `none` for the default of 5m.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse)]
    start_grace: Option<Limit>,
    /// Maximum time between two successes, or `none` for the default of two periods.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse)]
    success_within: Option<Limit>,
    /// Raise an alert when an attempt takes longer than this, or `none` for the default: 1h, unless --attempt-timeout is shorter than 30d. The run continues.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse)]
    warn_after: Option<Limit>,
    /// Raise an alert when a run is not done this long after its instant, or is not expected to be; or `none`. The
    /// run continues.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse)]
    done_within: Option<Limit>,
    /// Say whether every run matters. Without it, the report asks when a period first goes without its run.
    #[arg(long, value_enum)]
    owes: Option<OwesArg>,
    /// Raise no alert about missed, late or slow runs.
    #[arg(long, overrides_with = "liveness")]
    no_liveness: bool,
    /// Raise an alert when the schedule does not run, which is the default.
    #[arg(long, overrides_with = "no_liveness")]
    liveness: bool,
}

/// Values of `--owes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OwesArg {
    /// A period needs attention until a later run succeeds.
    Latest,
    /// A period needs attention until it is done or dismissed.
    Each,
}

impl UpkeepArgs {
    pub(super) fn apply(&self, schedule: &mut pb::Schedule) -> Vec<&'static str> {
        let mut paths = Vec::new();
        if self.keep_for.is_some() || self.keep_count.is_some() {
            let history = schedule.history.get_or_insert_default();
            if let Some(keep_for) = self.keep_for {
                history.keep_for = keep_for.proto();
            }
            if let Some(count) = self.keep_count {
                history.keep_count = count.get();
            }
            paths.push("history");
        }
        let mut liveness = schedule.liveness.unwrap_or_default();
        if self.alarms(&mut liveness) {
            schedule.liveness = Some(liveness);
            paths.push("liveness");
        }
        paths
    }

    /// Returns true if a flag names a field.
    fn alarms(&self, liveness: &mut pb::Liveness) -> bool {
        let mut is_named = false;
        for (limit, field) in [
            (self.start_grace, &mut liveness.start_grace),
            (self.success_within, &mut liveness.success_within),
            (self.warn_after, &mut liveness.warn_after),
            (self.done_within, &mut liveness.done_within),
        ] {
            if let Some(limit) = limit {
                *field = limit.proto();
                is_named = true;
            }
        }
        if let Some(owes) = self.owes {
            liveness.set_owes(if owes == OwesArg::Each { pb::Owes::Each } else { pb::Owes::Latest });
            is_named = true;
        }
        if self.no_liveness || self.liveness {
            liveness.disabled = self.no_liveness;
            is_named = true;
        }
        is_named
    }
}
