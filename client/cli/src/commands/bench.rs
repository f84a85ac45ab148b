//! `belfry bench`: runs a scenario of [`belfry_loadgen`], shows its figures, and cleans up.

use belfry_loadgen::bulk::{self, Change};
use belfry_loadgen::{BenchError, Fact, Figures, Fixture, cold_start, crud, failover, idle, steady, storm};
use clap::{Args, Subcommand};

use super::{Context, cannot_start, executor_of, signals};
use crate::exit::{Exit, Failure};
use crate::output::{Cell, Printer, Table, Tone, prose};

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
    Remove(bulk::ChangeArgs),
    /// Move the next instant of many schedules.
    Reschedule(bulk::ChangeArgs),
}

pub(crate) fn run(context: &Context, args: &BenchArgs) -> Result<(), Failure> {
    // Use many threads, because the executors run in this process.
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.map_err(|error| cannot_start(&error))?.block_on(Box::pin(bench(context, args)))
}

async fn bench(context: &Context, args: &BenchArgs) -> Result<(), Failure> {
    let mut signals = signals()?;
    let client = context.client()?;
    let endpoints = context.global.endpoint.clone();
    let credentials = context.credentials()?;
    let executor = Box::new(move || executor_of(&endpoints, credentials.clone()));
    let fixture = Fixture::new(client, executor, args.admin.clone(), prose);
    let mut ended = tokio::select! {
        ended = measure(context, &fixture, args) => ended,
        () = signals.next() => Err(Failure::silent(Exit::Interrupted)),
    };
    let left =
        format!("cannot clean up; delete what is left (`belfry schedule list -N {}`)", fixture.namespace());
    let cleaned = tokio::select! {
        cleaned = fixture.clean_up() => cleaned.map_err(|error| Failure::from(error).about(&left)),
        () = signals.next() => Err(Failure::new(
            Exit::Interrupted,
            format!("interrupted again: schedules of namespace {} are left", fixture.namespace()),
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

async fn measure(context: &Context, fixture: &Fixture, args: &BenchArgs) -> Result<(), Failure> {
    fixture.check(args.yes).await?;
    match &args.scenario {
        Scenario::Storm(args) => show(context, &storm::run(fixture, args).await?),
        Scenario::Steady(args) => show(context, &steady::run(fixture, args).await?),
        Scenario::Crud(args) => show(context, &crud::run(fixture, args).await?),
        Scenario::ColdStart(args) => show(context, &cold_start::run(fixture, args).await?),
        Scenario::Failover(args) => show(context, &failover::run(fixture, args).await?),
        Scenario::Idle(args) => show(context, &idle::run(fixture, args).await?),
        Scenario::Remove(args) => show(context, &bulk::run(fixture, args, Change::Remove).await?),
        Scenario::Reschedule(args) => show(context, &bulk::run(fixture, args, Change::Reschedule).await?),
    }
}

fn show<T: Figures>(context: &Context, figures: &T) -> Result<(), Failure> {
    context.printer.one(figures, "bench", |printer| screen(printer, figures))?;
    match figures.problem() {
        None => Ok(()),
        Some(problem) => Err(Failure::new(Exit::Failed, problem)),
    }
}

fn screen(printer: &Printer, figures: &impl Figures) -> String {
    let mut parts = Vec::new();
    let facts: Vec<_> = figures.facts().into_iter().map(|(label, fact)| (label, cell(fact))).collect();
    if !facts.is_empty() {
        parts.push(printer.facts(facts));
    }
    if let Some(table) = figures.table() {
        let cells = |row: Vec<String>| row.into_iter().map(Cell::from).collect();
        let rows: Vec<_> = table.rows.into_iter().map(cells).collect();
        parts.push(printer.lay_out(&mut Table::new(table.headers), &rows));
    }
    parts.join("\n")
}

fn cell(fact: Fact) -> Cell {
    match fact {
        Fact::Text(text) => text.into(),
        Fact::Faults(count) => Cell::new(count.to_string(), if count == 0 { Tone::Good } else { Tone::Bad }),
    }
}

impl From<BenchError> for Failure {
    fn from(error: BenchError) -> Self {
        match error {
            BenchError::Usage(message) => Self::usage(message),
            BenchError::Failed(message) => Self::new(Exit::Failed, message),
            BenchError::Call(error) => error.into(),
        }
    }
}
