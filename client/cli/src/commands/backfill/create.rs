//! `belfry backfill create`.

use belfry_sdk::{Client, pb};
use clap::Args;

use super::watch::WaitArgs;
use super::{show, watch};
use crate::commands::Context;
use crate::commands::common::{self, ActorArgs, Failures, RequestArgs};
use crate::commands::consequences::{Flags, YesArgs, said};
use crate::commands::timings::{Timings, lacks_instants};
use crate::exit::Failure;
use crate::output::prose;
use crate::output::view::{BackfillView, Instant};
use crate::text;
use crate::times::Clock;

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// The schedule, as NAME or NAMESPACE/NAME.
    schedule: String,
    /// Start of the period, in the time zone of the schedule: `yesterday`, `2026-11-23`, `2026-11-23T02:00`.
    #[arg(long, value_name = "TIME")]
    from: String,
    /// End of the period. This instant is excluded, and must not be in the future.
    #[arg(long, value_name = "TIME")]
    to: String,
    /// Run all instants, including those that ran. Default: only those that never began and that no other run
    /// covers.
    #[arg(long)]
    reprocess: bool,
    /// Also run the periods whose runs began and failed, with the current target.
    #[arg(long, conflicts_with = "reprocess")]
    failed: bool,
    /// Also run the rest of a partly covered window, such as the one in which the schedule was created.
    #[arg(long, conflicts_with = "reprocess")]
    partial: bool,
    /// Also backfill its downstream schedules. Each of their runs waits for the upstream run of the same period.
    #[arg(long)]
    downstream: bool,
    /// Reason, for the record.
    #[arg(long, value_name = "TEXT", value_parser = common::reason)]
    reason: String,
    #[command(flatten)]
    actor: ActorArgs,
    /// Only count the instants, and show the first and the last one.
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    /// Wait for the backfill to end, and print its progress. Exits with 8 when it does not succeed.
    #[arg(long)]
    wait: bool,
    /// Wait for all backfills of --downstream, and list them. Exits with 8 once one is cancelled or ends with failed runs.
    #[arg(long, requires = "downstream", conflicts_with_all = ["wait", "dry_run"])]
    wait_all: bool,
    #[command(flatten)]
    waiting: WaitArgs,
    #[command(flatten)]
    yes: YesArgs,
    #[command(flatten)]
    request: RequestArgs,
}

pub(super) async fn run(context: &Context, args: &CreateArgs) -> Result<(), Failure> {
    let (name, client) = (context.schedule(&args.schedule)?, context.client()?);
    let schedule = client.get_schedule(pb::GetScheduleRequest { name: name.clone() }).await?;
    let request = request(args, &schedule)?;
    let is_group = schedule.each.as_ref().is_some_and(|each| !each.is_item);
    let mut schedules = vec![schedule];
    if is_group {
        schedules =
            common::items(&client, &namespace_of(&name), &format!("{}@", text::short_name(&name))).await?;
        schedules.retain(|item| belfry_schedule::each::declared(&item.name) == name);
    }
    let create = async |schedule: &pb::Schedule, Flags { validate_only, explain }| {
        let mut request = pb::CreateBackfillRequest {
            parent: schedule.name.clone(),
            validate_only,
            explain,
            ..request.clone()
        };
        if is_group && !request.request_id.is_empty() {
            request.request_id += &format!("-{}", schedule.uid);
        }
        client.create_backfill(request).await
    };
    let flags = args.yes.consent(args.dry_run).obtain(&schedules, &create).await?;
    let mut failures = Failures::default();
    for schedule in &schedules {
        let shown = match create(schedule, flags).await {
            Ok(backfill) => see_out(context, args, &client, schedule, said(backfill)).await,
            Err(error) => Err(error.into()),
        };
        if let Err(failure) = shown {
            failures.add(if is_group { failure.about(&schedule.name) } else { failure });
        }
    }
    failures.end()
}

/// The part of the request that all items of a schedule share.
fn request(args: &CreateArgs, schedule: &pb::Schedule) -> Result<pb::CreateBackfillRequest, Failure> {
    let clock = Clock::of(belfry_schedule::after::zone(schedule))?;
    let [from, to] = clock.read_range([Some(&args.from), Some(&args.to)])?;
    let mode = if args.reprocess { pb::backfill::Mode::Reprocess } else { pb::backfill::Mode::Missing };
    Ok(pb::CreateBackfillRequest {
        backfill: Some(pb::Backfill {
            start_time: from.map(text::timestamp),
            end_time: to.map(text::timestamp),
            mode: mode.into(),
            include_failed: args.failed,
            include_partial: args.partial,
            reason: args.reason.clone(),
            actor: args.actor.name(),
            ..Default::default()
        }),
        request_id: args.request.id(),
        downstream: args.downstream,
        ..Default::default()
    })
}

/// Shows the new backfill of a schedule without items or of one item, or waits for it.
async fn see_out(
    context: &Context,
    args: &CreateArgs,
    client: &Client,
    schedule: &pb::Schedule,
    backfill: pb::Backfill,
) -> Result<(), Failure> {
    let [from, to] =
        [backfill.start_time, backfill.end_time].map(|time| time.as_ref().map_or(0, text::millis));
    let mut view = BackfillView::from(backfill);
    for rest in &view.left_out {
        let [start, end] =
            [rest.start_time, rest.end_time].map(|time| Instant(time.as_ref().map_or(0, text::millis)));
        prose(&format!(
            "left out: the time from {start} to {end} is only part of a window; --partial runs it"
        ));
    }
    common::tell_downstream(&view.downstream, &view.schedules_left_out);
    if args.dry_run {
        if !lacks_instants(schedule) {
            let timing = Timings::read(client, &namespace_of(&schedule.name)).await?.compile(schedule)?;
            view.first_time = timing.next(from - 1).filter(|first| *first < to).map(Instant);
            view.last_time = timing.previous(to).filter(|last| *last >= from).map(Instant);
        }
        show(context, &view)?;
        prose("dry run: nothing was created");
        return Ok(());
    }
    if args.wait_all {
        return watch::until_all_end(context, client, view, &args.waiting).await;
    }
    if args.wait {
        if view.chain_count > 1 {
            let count = view.chain_count - 1;
            prose(&format!(
                "--wait does not wait for the {count} backfill(s) downstream: they continue by themselves"
            ));
        }
        prose(&format!("waiting for {}", view.short_name()));
        return watch::until_it_ends(context, client, &view.name, &args.waiting).await;
    }
    show(context, &view)?;
    prose(&format!("to follow its progress: `belfry backfill watch {}`", view.short_name()));
    Ok(())
}

fn namespace_of(name: &str) -> String {
    format!("namespaces/{}", text::namespace_of(name))
}
