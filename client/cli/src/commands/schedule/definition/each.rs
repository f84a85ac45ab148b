//! Flags for the items of a schedule.

use belfry_sdk::pb;
use clap::Args;

use crate::commands::entries;
use crate::commands::lists::List;
use crate::commands::values::{Count, Limit};
use crate::exit::Failure;

#[derive(Clone, Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "One run for each")]
pub(super) struct EachArgs {
    /// Run once for each of these items, which the run gets as BELFRY_ITEM: `shard-1,shard-2`, or @FILE; repeatable.
    #[arg(long, value_name = "ITEMS", value_parser = List::of_items)]
    each: Vec<List>,
    /// Run once on each matching executor that has a --name. An executor that is away runs when it is back.
    #[arg(long, conflicts_with = "each")]
    each_executor: bool,
    /// Take an executor off the roster once it has missed runs for this long, or `none`.
    #[arg(long, value_name = "DURATION", value_parser = Limit::parse)]
    each_forget_after: Option<Limit>,
    /// Run at most this many items at once, or `none`.
    #[arg(long, value_name = "N", value_parser = Count::parse)]
    each_max: Option<Count>,
}

impl EachArgs {
    pub(super) fn apply(&self, schedule: &mut pb::Schedule) -> Result<Vec<&'static str>, Failure> {
        if *self == Self::default() {
            return Ok(Vec::new());
        }
        let (each, mut paths) = (schedule.each.get_or_insert_default(), Vec::new());
        if !self.each.is_empty() || self.each_executor {
            if self.each_executor || each.executors {
                each.items.clear();
            }
            entries::edit("--each", &mut each.items, &List::joined(&self.each), String::clone)?;
            each.executors = self.each_executor;
            paths.extend(["each.items", "each.executors"]);
        }
        if let Some(after) = self.each_forget_after {
            each.forget_after = after.proto();
            paths.push("each.forget_after");
        }
        if let Some(max) = self.each_max {
            each.max_running = max.get();
            paths.push("each.max_running");
        }
        Ok(paths)
    }
}
