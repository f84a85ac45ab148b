//! `belfry bench`: measures the speed of a cluster from outside, with the public calls.
//!
//! ```text
//!   scenarios: storm steady failover ── load ── plan, record (pure)   expected begins, and actual ones
//!              crud idle change         │  └─── executors             they begin the runs
//!              cold_start               │
//!                  └────────────────────┴────── site, usage, stats    schedules; CPU and memory; percentiles (pure)
//! ```
//!
//! - BENCH-1: a benchmark works in its own namespace and pool. It deletes its schedules at the end, also
//!   after an interrupt. Rows of the ledger stay until their retention ends.
//! - BENCH-2: a benchmark refuses a cluster that has schedules unless `--yes` is given, because it takes all
//!   capacity that it can get.
//! - BENCH-3: a run that was missed, or that began twice, by the executors' own record, is a failure at any
//!   speed.

mod change;
mod cold_start;
mod crud;
mod executors;
mod failover;
mod idle;
mod load;
mod plan;
mod progress;
mod record;
mod shell;
mod site;
mod stats;
mod steady;
mod storm;
mod usage;

use belfry_sdk::pb;
use clap::{Args, Subcommand};
use serde::Serialize;

use self::change::Change;
use self::site::Site;
use self::usage::Nodes;
use super::{Context, cannot_start, signals};
use crate::exit::{Exit, Failure};
use crate::output::{Cell, Printer, Tone, prose};

#[derive(Debug, Args)]
pub(crate) struct BenchArgs {
    /// Run even if the cluster has schedules. They will be late.
    #[arg(long, global = true)]
    yes: bool,
    /// Admin addresses of the nodes, for their CPU, memory and log: host:port; repeatable or comma-separated.
    #[arg(long, global = true, value_name = "ADDR", value_delimiter = ',')]
    admin: Vec<String>,
    #[command(subcommand)]
    scenario: Scenario,
}

#[derive(Debug, Subcommand)]
enum Scenario {
    /// Many schedules that are due at one instant.
    Storm(storm::StormArgs),
    /// A constant rate of runs per second.
    Steady(steady::SteadyArgs),
    /// Create, read, change, list and delete schedules, one at a time and many at once.
    Crud(crud::CrudArgs),
    /// A restart of all nodes with many schedules. Needs --admin.
    ColdStart(cold_start::ColdStartArgs),
    /// A storm during which leadership is handed over, or the leader killed.
    Failover(failover::FailoverArgs),
    /// Cost of schedules that are not due. Needs --admin.
    Idle(idle::IdleArgs),
    /// Delete many schedules.
    Remove(change::ChangeArgs),
    /// Move the next instant of many schedules.
    Reschedule(change::ChangeArgs),
}

/// The result of a scenario.
trait Figures: Serialize {
    /// The result for people.
    fn screen(&self, printer: &Printer) -> String;
    /// The reason why the benchmark failed, if it did (BENCH-3).
    fn problem(&self) -> Option<String>;
}

pub(crate) fn run(context: &Context, args: &BenchArgs) -> Result<(), Failure> {
    // Use many threads, because the executors run in this process.
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.map_err(|error| cannot_start(&error))?.block_on(Box::pin(bench(context, args)))
}

async fn bench(context: &Context, args: &BenchArgs) -> Result<(), Failure> {
    let mut signals = signals()?;
    let site = Site::new(context, Nodes::new(args.admin.clone()))?;
    let mut ended = tokio::select! {
        ended = measure(context, &site, args) => ended,
        () = signals.next() => Err(Failure::silent(Exit::Interrupted)),
    };
    let cleaned = tokio::select! {
        cleaned = site.clean_up() => cleaned,
        () = signals.next() => Err(Failure::new(
            Exit::Interrupted,
            format!("interrupted again: schedules of namespace {} are left", site.namespace()),
        )),
    };
    match (&mut ended, cleaned) {
        (_, Ok(())) => ended,
        (Ok(()), Err(failure)) => Err(failure),
        (Err(first), Err(failure)) => {
            first.also(failure);
            ended
        }
    }
}

async fn measure(context: &Context, site: &Site, args: &BenchArgs) -> Result<(), Failure> {
    require_empty(site, args.yes).await?;
    site.nodes().require_all().await?;
    match &args.scenario {
        Scenario::Storm(args) => show(context, &storm::run(site, args).await?),
        Scenario::Steady(args) => show(context, &steady::run(site, args).await?),
        Scenario::Crud(args) => show(context, &crud::run(site, args).await?),
        Scenario::ColdStart(args) => show(context, &cold_start::run(site, args).await?),
        Scenario::Failover(args) => show(context, &failover::run(site, args).await?),
        Scenario::Idle(args) => show(context, &idle::run(site, args).await?),
        Scenario::Remove(args) => show(context, &change::run(site, args, Change::Remove).await?),
        Scenario::Reschedule(args) => show(context, &change::run(site, args, Change::Reschedule).await?),
    }
}

/// Refuses a cluster that has schedules, unless `yes` is set (BENCH-2).
async fn require_empty(site: &Site, yes: bool) -> Result<(), Failure> {
    let status = site.client().get_cluster_status(pb::GetClusterStatusRequest {}).await?;
    match status.schedule_count {
        0 => Ok(()),
        count if yes => {
            prose(&format!("this cluster has schedules ({count}): they affect the measurement"));
            Ok(())
        }
        count => Err(Failure::usage(format!(
            "this cluster has schedules ({count}), and a benchmark would make them late: use another cluster, or add --yes"
        ))),
    }
}

fn show<T: Figures>(context: &Context, figures: &T) -> Result<(), Failure> {
    context.printer.one(figures, "bench", |printer| figures.screen(printer))?;
    match figures.problem() {
        None => Ok(()),
        Some(problem) => Err(Failure::new(Exit::Failed, problem)),
    }
}

/// A count that should be zero.
fn none_wanted(count: u64) -> Cell {
    Cell::new(count.to_string(), if count == 0 { Tone::Good } else { Tone::Bad })
}
