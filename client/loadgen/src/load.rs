//! The common part of a storm, a steady load and a failover: schedules of a plan, executors, and the verdict.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use belfry_sdk::pb;
use clap::Args;
use serde::Serialize;
use tokio::time::{sleep, timeout};

use super::executors::{Crew, Executors, HandlerKind, now_ms, now_us};
use super::fixture::Fixture;
use super::plan::{Plan, Spacing};
use super::recorder::{Begin, BeginCounts, Record};
use super::stats::{Spread, per_second, shown_ms};
use super::usage::Cost;
use super::{Fact, Figures};
use crate::BenchError;

/// Schedules created beforehand, to estimate how long the others take.
const PROBE: u64 = 256;
/// Pause between the last creation and the first instant, in which the cluster comes to rest.
const REST: Duration = Duration::from_secs(1);
/// The measurement begins this long before the first instant.
const MEASURED_BEFORE: Duration = Duration::from_millis(500);
/// Schedules per page of the ledger's report: as many as a node gives.
const PAGE_SIZE: i32 = 1000;
/// Interval between looks at the progress.
pub(super) const LOOK_PERIOD: Duration = Duration::from_millis(500);

/// Flags of all loads.
#[derive(Clone, Debug, Args)]
pub(super) struct LoadArgs {
    /// Executors, each with a connection of its own, all in this process.
    #[arg(long, value_name = "E", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    executors: u32,
    /// Runs that an executor takes at once. Default: 4096, or 16 processes.
    #[arg(long, value_name = "S", value_parser = clap::value_parser!(u32).range(1..=65_536))]
    slots: Option<u32>,
    /// Work of a run.
    #[arg(long, value_name = "HANDLER", value_enum, default_value = "noop")]
    handler: HandlerKind,
    /// Further schedules that are not due.
    #[arg(long, value_name = "N", default_value_t = 0)]
    asleep: u64,
    /// The first instant. Default: as soon as all schedules are there.
    #[arg(long, value_name = "TIME", value_parser = first_instant)]
    at: Option<i64>,
    /// Maximum wait for late runs.
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = belfry_timing::parse_duration)]
    pub(super) patience: Duration,
}

/// Parses a time in RFC 3339 with whole seconds.
fn first_instant(text: &str) -> Result<i64, String> {
    let time: prost_types::Timestamp =
        text.parse().map_err(|_| "write it as 2026-11-23T02:00:00Z".to_owned())?;
    if time.nanos == 0 { Ok(time.seconds.saturating_mul(1000)) } else { Err("use whole seconds".to_owned()) }
}

/// The number of schedules, and of the instants of each.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    pub(super) schedules: u64,
    pub(super) instants: u64,
    pub(super) spacing: Spacing,
}

/// The figures of a load.
#[derive(Clone, Debug, Serialize)]
pub struct LoadFigures {
    #[serde(flatten)]
    pub(super) verdict: BeginCounts,
    /// Time from the scheduled time to the start of the handler.
    pub(super) lag: Spread,
    /// Times of the first and the last begin, after the first instant.
    pub(super) first_begin_ms: f64,
    pub(super) last_begin_ms: f64,
    /// Time at which the cluster had acknowledged all completions, after the first instant.
    pub(super) last_completion_ms: f64,
    /// Runs per second between the first instant and the last completion.
    pub(super) runs_per_second: f64,
    /// The number of instants by their state in the ledger.
    pub(super) ledger: BTreeMap<&'static str, u64>,
    pub(super) created_per_second: f64,
    pub(super) cost: Cost,
}

/// A load that was carried out, with each begin.
pub(super) struct Carried {
    pub(super) plan: Plan,
    pub(super) begins: Vec<Begin>,
    pub(super) figures: LoadFigures,
}

/// Carries out a load. `meanwhile` gets the first instant, and starts right before it.
pub(super) async fn carry_out<F: Future<Output = Result<(), BenchError>>>(
    fixture: &Fixture,
    args: &LoadArgs,
    shape: Shape,
    meanwhile: impl FnOnce(i64) -> F,
) -> Result<Carried, BenchError> {
    let record = Arc::new(Record::new(shape.schedules * shape.instants));
    let crew = Crew { executors: args.executors, slots: args.slots, handler: args.handler };
    let mut executors = Executors::start(fixture, crew, &record)?;
    if args.at.is_none() {
        // The first instant follows from the speed of some creations, which connecting executors would slow down.
        executors.settle().await;
    }
    let (plan, creation) = prepare(fixture, args, shape).await?;

    rest_until(plan.first_ms, MEASURED_BEFORE).await;
    let before = fixture.nodes().read().await?;
    let progress = fixture.progress("begun", plan.expected());
    let complete = async {
        let until_last = Duration::from_millis((plan.end_ms() - now_ms()).max(0).unsigned_abs());
        // Runs that have not begun by then count as missed.
        let _ = timeout(until_last + args.patience, record.complete()).await;
    };
    let told = async {
        loop {
            sleep(LOOK_PERIOD).await;
            progress.say(record.accounted());
        }
    };
    tokio::select! {
        ((), acted) = futures_util::future::join(complete, meanwhile(plan.first_ms)) => acted?,
        failure = executors.failure() => return Err(failure),
        () = told => {}
    }
    executors.drain().await?;
    let completed_us = now_us();
    let after = fixture.nodes().read().await?;

    let mut begins = record.take();
    let verdict = BeginCounts::of(&plan, &mut begins);
    let since_first = |us: i64| (us - plan.first_ms * 1000) as f64 / 1e3;
    let starts = || begins.iter().map(|begin| begin.at_us);
    let taken = Duration::from_micros((completed_us - plan.first_ms * 1000).max(0).unsigned_abs());
    let figures = LoadFigures {
        verdict,
        lag: Spread::of(begins.iter().map(Begin::lag_us)),
        first_begin_ms: starts().min().map_or(0.0, since_first),
        last_begin_ms: starts().max().map_or(0.0, since_first),
        last_completion_ms: since_first(completed_us),
        runs_per_second: per_second(verdict.begun, taken),
        ledger: ledger(fixture, &plan).await?,
        created_per_second: per_second(shape.schedules, creation),
        cost: after.since(&before, verdict.begun),
    };
    Ok(Carried { plan, begins, figures })
}

/// Creates all schedules, and returns how long the due ones took.
async fn prepare(fixture: &Fixture, args: &LoadArgs, shape: Shape) -> Result<(Plan, Duration), BenchError> {
    let probe = if args.at.is_some() { args.asleep } else { args.asleep.max(PROBE) };
    let probed = fixture.create_asleep(probe).await?;
    fixture.settle(args.asleep).await?;
    let first_ms = args.at.unwrap_or_else(|| {
        let each = probed.as_secs_f64() / probe as f64;
        // Allow half as long again: creation gets no faster as the cluster fills.
        let creation = Duration::from_secs_f64(each * shape.schedules as f64 * 1.5);
        let lead_ms = i64::try_from((creation + REST).as_millis()).unwrap_or(i64::MAX / 2);
        ((now_ms() + lead_ms) / 1000 + 1) * 1000
    });
    let Shape { schedules, instants, spacing } = shape;
    let plan = Plan { schedules, first_ms, instants, spacing };
    let target = args.handler.target();
    let schedule = |number| pb::Schedule {
        timing: Some(plan.timing(number)),
        target: Some(target.clone()),
        ..Default::default()
    };
    let creation = fixture.create_due(schedules, schedule).await?;
    let left_ms = first_ms - now_ms();
    if left_ms < i64::try_from(MEASURED_BEFORE.as_millis()).unwrap_or(i64::MAX) {
        let late = format!(
            "creating the schedules took {creation:.1?}, and they are due already: the cluster is too busy for its own pace; try again, or give them time with --at"
        );
        return Err(BenchError::Failed(late));
    }
    fixture.say(&format!("created {schedules} schedules in {creation:.1?}; due in {left_ms} ms"));
    Ok((plan, creation))
}

/// Sleeps until shortly before an instant.
pub(super) async fn rest_until(instant_ms: i64, before: Duration) {
    let at_us = instant_ms * 1000 - i64::try_from(before.as_micros()).unwrap_or(i64::MAX);
    sleep(Duration::from_micros((at_us - now_us()).max(0).unsigned_abs())).await;
}

/// Instants whose rows the ledger has dropped for lack of room.
const DROPPED: &str = "DROPPED";

/// Counts the instants of a plan by their state in the ledger.
async fn ledger(fixture: &Fixture, plan: &Plan) -> Result<BTreeMap<&'static str, u64>, BenchError> {
    let start = Instant::now();
    let mut request = pb::ReportRunsRequest {
        parent: format!("{}/schedules/-", fixture.parent()),
        from_time: Some(belfry_schedule::timestamp(plan.first_ms)),
        to_time: Some(belfry_schedule::timestamp(plan.end_ms())),
        page_size: PAGE_SIZE,
        ..Default::default()
    };
    let mut counts = BTreeMap::new();
    loop {
        let page = fixture.client().report_runs(request.clone()).await?;
        for report in &page.schedules {
            for state in &report.states {
                *counts.entry(state.state().as_str_name()).or_default() += state.count;
            }
            if report.missing_count > 0 {
                *counts.entry("MISSING").or_default() += report.missing_count;
            }
            if report.ledger_start_time.is_some() {
                let rows: u64 = report.states.iter().map(|state| state.count).sum();
                *counts.entry(DROPPED).or_default() +=
                    plan.instants.saturating_sub(rows + report.missing_count);
            }
        }
        if page.next_page_token.is_empty() {
            tracing::debug!(taken = ?start.elapsed(), "the ledger was read");
            return Ok(counts);
        }
        request.page_token = page.next_page_token;
    }
}

impl Figures for LoadFigures {
    fn facts(&self) -> Vec<(&'static str, Fact)> {
        let BeginCounts { expected, begun, missed, doubled, merged, unexpected } = self.verdict;
        let ledger: Vec<_> = self.ledger.iter().map(|(state, count)| format!("{count} {state}")).collect();
        let mut facts = vec![
            ("runs", Fact::from(format!("{begun} of {expected}"))),
            ("missed", Fact::Faults(missed)),
            ("doubled", Fact::Faults(doubled)),
        ];
        for (name, count) in [("merged", merged), ("unexpected", unexpected)] {
            if count > 0 {
                facts.push((name, Fact::Faults(count)));
            }
        }
        facts.extend([
            ("ledger", ledger.join(", ").into()),
            ("lag", self.lag.text().into()),
            ("first begin", shown_ms(self.first_begin_ms).into()),
            ("last begin", shown_ms(self.last_begin_ms).into()),
            ("last completion", shown_ms(self.last_completion_ms).into()),
            ("runs per second", format!("{:.0}", self.runs_per_second).into()),
            ("CPU", self.cost.cpu_text("run").into()),
            ("log", self.cost.log_text("run").into()),
            ("created per second", format!("{:.0}", self.created_per_second).into()),
        ]);
        facts
    }

    fn problem(&self) -> Option<String> {
        let count = |state| self.ledger.get(state).copied().unwrap_or_default();
        let (succeeded, dropped) = (count(pb::run::State::Succeeded.as_str_name()), count(DROPPED));
        let unlike = || {
            let BeginCounts { begun, .. } = self.verdict;
            (succeeded + dropped != begun).then(|| {
                format!(
                    "{begun} runs began, and the ledger has {succeeded} that succeeded and dropped {dropped}"
                )
            })
        };
        self.verdict.problem().or_else(unlike)
    }
}
