//! Puts more load on a cluster than it can take. Schedules that fire every second must go on firing, calls
//! beyond the limits must be refused with a time to try again, and due runs without an executor must wait.
//! The program fails if a second has no row, if a run began twice or late because of a flood, if a refusal
//! gives no time, or if waiting runs take more and more memory.
//!
//! ```text
//! cargo run --release -p belfry-tests --bin overload -- flood
//! cargo run --release -p belfry-tests --bin overload -- backlog
//! cargo run --release -p belfry-tests --bin overload -- teams
//! cargo run --release -p belfry-tests --bin overload -- limits
//! cargo run --release -p belfry-tests --bin overload -- repair
//! cargo run --release -p belfry-tests --bin overload -- asleep
//! cargo run --release -p belfry-tests --bin overload -- quota
//! cargo run --release -p belfry-tests --bin overload -- churn
//! ```

mod backlog;
mod begins;
mod callers;
mod flood;
mod limits;
mod repair;
mod sizing;
mod teams;
mod vices;

use std::time::{SystemTime, UNIX_EPOCH};

use clap::{Parser, Subcommand};

#[derive(Parser)]
struct Options {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Calls without end, beside schedules that fire every second.
    Flood(flood::FloodOptions),
    /// Runs that are due, and no executor.
    Backlog(backlog::BacklogOptions),
    /// One team that does its worst, beside another.
    Teams(teams::TeamsOptions),
    /// One team at the limits of the manual, beside another.
    Limits(limits::LimitsOptions),
    /// The plan of a large repair and its forecast, beside another team.
    Repair(repair::RepairOptions),
    /// Many sleeping reminders on one node: memory, everyday commands, a snapshot and restarts.
    Asleep(sizing::asleep::AsleepOptions),
    /// One team that fills its quota with reminders, which all come due without an executor.
    Quota(sizing::quota::QuotaOptions),
    /// Reminders that are created, moved, deleted and sent at a steady rate, on three nodes.
    Churn(sizing::churn::ChurnOptions),
    /// An executor for this program, which starts it by itself.
    Executor(begins::ExecutorOptions),
    /// The callers of a flood, which this program starts by itself.
    Callers(callers::CallersOptions),
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    match Options::parse().command {
        Command::Flood(options) => Box::pin(flood::run(options)).await,
        Command::Backlog(options) => backlog::run(options).await,
        Command::Teams(options) => Box::pin(teams::run(options)).await,
        Command::Limits(options) => Box::pin(limits::run(options)).await,
        Command::Repair(options) => Box::pin(repair::run(options)).await,
        Command::Asleep(options) => Box::pin(sizing::asleep::run(options)).await,
        Command::Quota(options) => Box::pin(sizing::quota::run(options)).await,
        Command::Churn(options) => Box::pin(sizing::churn::run(options)).await,
        Command::Executor(options) => begins::run(options).await,
        Command::Callers(options) => callers::run(options).await,
    }
}

fn now_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}
