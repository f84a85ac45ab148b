//! Flags for the schedules that a schedule runs after.

use belfry_sdk::pb;
use clap::Args;

use crate::commands::entries::{self, Change};
use crate::exit::Failure;

#[derive(Clone, Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "After other schedules")]
pub(super) struct ChainArgs {
    /// Wait for the success of this schedule, for NAME:ended or for NAME:failed, or `none`; repeatable. Without a rule
    /// of its own, the schedule has the instants of the first one.
    #[arg(long, value_name = "NAME")]
    after: Vec<Change<String>>,
    /// Drop its own timing, and take the instants of the first schedule of --after.
    #[arg(long)]
    follow: bool,
}

impl ChainArgs {
    /// Applies the flags after those of the timing, whose paths are `named`.
    pub(super) fn apply(
        &self,
        schedule: &mut pb::Schedule,
        named: &mut Vec<&'static str>,
    ) -> Result<(), Failure> {
        if self.follow {
            if named.contains(&"timing") {
                return Err(Failure::usage(
                    "--follow removes the timing: it cannot be combined with timing flags",
                ));
            }
            let time_zone = schedule.timing.take().unwrap_or_default().time_zone;
            schedule.timing = Some(pb::Timing { time_zone, ..Default::default() });
            named.push("timing");
        }
        if !self.after.is_empty() {
            let refused = |why| Failure::usage(format!("--after: {why}"));
            let links =
                entries::read(&self.after, |link| belfry_schedule::after::parse(link).map_err(refused))?;
            entries::edit("--after", &mut schedule.after, &links, |link| link.schedule.clone())?;
            named.push("after");
        }
        Ok(())
    }
}
