//! A service with two handlers and their schedules. `service now` runs one of them at once.

use std::time::Duration;

use belfry_sdk::{Client, Executor, NonRetryable, RunContext, Schedule};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Report {
    team: String,
}

async fn report(run: RunContext, report: Report) -> anyhow::Result<()> {
    anyhow::ensure!(!report.team.is_empty(), NonRetryable::new("the report needs a team"));
    run.output.line(&format!("the report of team {} for {}", report.team, run.nominal_time));
    Ok(())
}

async fn scan(run: RunContext) -> anyhow::Result<()> {
    let files = tokio::task::spawn_blocking(|| std::fs::read_dir(".").map(Iterator::count)).await??;
    run.output.line(&format!("{files} files"));
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().log_internal_errors(false).init();
    if std::env::args().nth(1).as_deref() == Some("now") {
        let run = Client::from_env()?.trigger("report").wait(Duration::from_secs(60)).await?;
        anyhow::ensure!(run.has_succeeded(), "{run}");
        print!("{}", run.output());
        return Ok(());
    }
    let sales = Report { team: "sales".to_owned() };
    let daily = Schedule::cron("0 9 * * 1-5").tz("Europe/Berlin").handler("report", &sales);
    let hourly = Schedule::every(Duration::from_secs(3600)).handler("scan", &());
    let executor = Executor::from_env().handler("report", report).handler("scan", scan);
    executor.declare("office", [daily, hourly]).build()?.run_until_signal().await?;
    Ok(())
}
