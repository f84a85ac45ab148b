//! `belfry simulate`: computes the effect of an outage on the schedules of a cluster.
//!
//! It copies the schedules into an empty [`State`](belfry_core::State), and plays leader and executors for it. So the
//! state machine decides which instants merge, are skipped, expire, or wait for other schedules.
//! It assumes that pools and namespaces have no limits and that no work is owed, and it ignores priorities.
//!
//! - SIM-1: each missed instant is counted once: it runs, is merged, skipped or expired, or still waits.
//! - SIM-2: [bundles](instants) of instants give the same counts as single instants.
//! - SIM-3: recovery starts at most `budget` runs in a second. Runs that are on time start beside the budget.

mod instants;
mod outage;
mod recovery;
mod report;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belfry_schedule::{after, each};
use belfry_sdk::{Client, pb};
use belfry_server::config::Config;
use belfry_timing::parse_duration;
use clap::Args;

use self::outage::Outage;
use self::report::Report;
use super::common::{Selector, items, schedules};
use super::range::{Selection, ZoneArgs};
use super::timings::Timings;
use super::{Context, converse};
use crate::exit::Failure;
use crate::output::warning;
use crate::text;
use crate::times::{Clock, Toward};

/// The longest outage. Even the instants of a schedule that fires every second are counted at once.
const OUTAGE_MAX: Duration = Duration::from_secs(31 * 86_400);

#[derive(Debug, Args)]
pub(crate) struct SimulateArgs {
    /// Time without a leader, at most 31d.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    outage: Duration,
    /// Start of the outage: 2026-11-23T02:00:00Z. Default: now.
    #[arg(long, value_name = "TIME")]
    at: Option<String>,
    #[command(flatten)]
    zone: ZoneArgs,
    /// Only schedules with these labels: `team=billing,tier!=test`.
    #[arg(short = 'l', long, default_value = "", value_parser = Selector::parse, hide_default_value = true)]
    selector: Selector,
    /// Catch-up starts per second, the node's `dispatch.catch_up_starts_per_second`. Default: that key's default.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    budget: Option<u32>,
    /// Assumed duration of each run.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "10s")]
    run_time: Duration,
}

pub(crate) fn run(context: &Context, args: &SimulateArgs) -> Result<(), Failure> {
    converse(async {
        let selection = Selection::of(context, &[], Some(&args.selector));
        let span =
            Downtime::read(args, &args.zone.clock_for(context, &selection, &[args.at.as_deref()]).await?)?;
        let client = context.client()?;
        let mut timings = Timings::read_with_spreads(&client, &context.parent()).await?;
        let schedules = Box::pin(read(&client, &context.parent(), &args.selector)).await?;
        let report = simulate(schedules, &mut timings, span, args)?;
        let names = report.names();
        context.printer.one(&report, &names, |printer| report.screen(printer))
    })
}

/// Reads the selected schedules, all that they wait for, and the items of both.
async fn read(client: &Client, parent: &str, selector: &Selector) -> Result<Vec<pb::Schedule>, Failure> {
    let mut all = Vec::new();
    let mut pages = schedules(client, parent);
    while let Some(page) = pages.next().await? {
        let selected = page.into_iter().filter(|schedule| selector.fits(&schedule.labels));
        all.extend(selected.map(|schedule| pb::Schedule { target: None, ..schedule }));
    }
    let mut known: BTreeSet<_> = all.iter().map(|schedule| schedule.name.clone()).collect();
    let mut upstream: Vec<_> = all.iter().flat_map(after::named).collect();
    while let Some(name) = upstream.pop() {
        if known.insert(name.clone()) {
            let schedule = client.get_schedule(pb::GetScheduleRequest { name }).await?;
            upstream.extend(after::named(&schedule));
            all.push(schedule);
        }
    }
    if all.iter().any(|schedule| schedule.each.is_some()) {
        all.extend(items(client, parent, "@").await?);
    }
    Ok(all)
}

fn simulate(
    schedules: Vec<pb::Schedule>,
    timings: &mut Timings,
    span: Downtime,
    args: &SimulateArgs,
) -> Result<Report, Failure> {
    let mut declared = Vec::new();
    let mut items = BTreeMap::<&str, Vec<&pb::Schedule>>::new();
    for schedule in &schedules {
        match each::declared(&schedule.name) {
            group if group != schedule.name => items.entry(group).or_default().push(schedule),
            _itself => declared.push(schedule),
        }
    }
    let selected = declared.iter().filter(|schedule| args.selector.fits(&schedule.labels)).count();
    let mut outage = Outage::new(span, declared.iter().copied().flat_map(after::named).collect());
    for schedule in after::in_rounds(declared, |schedule| Some(*schedule)).into_iter().flatten() {
        let items = items.remove(schedule.name.as_str()).unwrap_or_default();
        if let Err(failure) = outage.add(schedule, &items, args.selector.fits(&schedule.labels), timings) {
            // Go on, because the other schedules are worth showing.
            warning(&format!("left out: {failure}"));
        }
        outage.check_size()?;
    }
    drop(schedules);
    outage.fire();
    let budget = args.budget.unwrap_or(Config::default().dispatch.catch_up_starts_per_second);
    recovery::run(&mut outage.cluster, budget, args.run_time)?;
    Ok(Report::new(span, (budget, args.run_time), selected as u64, outage.count()))
}

/// The outage. The instant `until` is excluded.
#[derive(Clone, Copy, Debug)]
struct Downtime {
    from: i64,
    until: i64,
}

impl Downtime {
    fn read(args: &SimulateArgs, clock: &Clock) -> Result<Self, Failure> {
        if args.outage.is_zero() || args.outage > OUTAGE_MAX {
            return Err(Failure::usage(
                "an outage must be longer than 0s and at most 31d: choose another --outage",
            ));
        }
        let from = match &args.at {
            Some(at) => clock.read(at, Toward::Future)?,
            None => text::now_millis(),
        };
        let long = i64::try_from(args.outage.as_millis()).expect("it is at most a month");
        Ok(Self { from, until: from.saturating_add(long) })
    }
}
