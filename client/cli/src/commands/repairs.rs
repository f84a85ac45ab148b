//! `belfry repairs`: lists, follows and stops the repairs that have started.

use std::time::Duration;

use belfry_sdk::pb::{self, repair_status::State};
use clap::{Args, Subcommand};
use tokio::time::{Instant, sleep};

use super::common::{self, ActorArgs, CheckArgs, RequestArgs};
use super::{Context, converse};
use crate::exit::{Exit, Failure};
use crate::names::Noun;
use crate::output::prose;
use crate::output::view::RepairView;
use crate::text;

/// Interval between looks at a repair.
const LOOK_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Subcommand)]
pub(crate) enum RepairsCommand {
    /// List repairs, newest first.
    List(ListArgs),
    /// Show a repair: who started it, its progress, and what it waits for.
    Get(NameArgs),
    /// Print the progress of a repair until its end. Exits with 8 unless it completes.
    Follow(FollowArgs),
    /// Stop a repair. A run that is running finishes, and the rest stays owed or possibly done.
    Stop(StopArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Only repairs that are not over.
    #[arg(long)]
    open: bool,
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// The repair, as `belfry repairs list` shows it.
    repair: String,
}

#[derive(Debug, Args)]
pub(crate) struct FollowArgs {
    #[command(flatten)]
    name: NameArgs,
    /// Stop following after this time, with exit code 8. The repair goes on.
    #[arg(long, value_name = "DURATION", value_parser = belfry_timing::parse_duration)]
    wait_timeout: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct StopArgs {
    #[command(flatten)]
    name: NameArgs,
    /// Reason for the audit.
    #[arg(long, value_name = "TEXT", value_parser = common::reason)]
    reason: String,
    #[command(flatten)]
    actor: ActorArgs,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

pub(crate) fn run(context: &Context, command: RepairsCommand) -> Result<(), Failure> {
    converse(async {
        match command {
            RepairsCommand::List(args) => list(context, &args).await,
            RepairsCommand::Get(args) => {
                let name = context.named(Noun::Repair, &args.repair)?;
                show(context, context.client()?.get_repair(pb::GetRepairRequest { name }).await?)
            }
            RepairsCommand::Follow(args) => follow(context, &args).await,
            RepairsCommand::Stop(args) => {
                let request = pb::StopRepairRequest {
                    name: context.named(Noun::Repair, &args.name.repair)?,
                    reason: args.reason,
                    actor: args.actor.name(),
                    request_id: args.request.id(),
                    validate_only: args.check.dry_run,
                };
                let status = context.client()?.stop_repair(request).await?;
                args.check.remark("stopped");
                show(context, status)
            }
        }
    })
}

async fn list(context: &Context, args: &ListArgs) -> Result<(), Failure> {
    // As in `report`: a person who was just woken may not know the namespace.
    let parent = if context.global.names_namespace { context.parent() } else { "namespaces/-".to_owned() };
    let mut request = pb::ListRepairsRequest { parent, only_open: args.open, ..Default::default() };
    let client = context.client()?;
    let mut listing = context.printer.listing::<RepairView>("repairs", text::now_millis());
    loop {
        let page = client.list_repairs(request.clone()).await?;
        listing.page(&page.repairs.into_iter().map(RepairView::from).collect::<Vec<_>>())?;
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    if listing.end()? == 0 {
        prose(if args.open { "no repair is under way" } else { "no repairs" });
    }
    Ok(())
}

async fn follow(context: &Context, args: &FollowArgs) -> Result<(), Failure> {
    let request = pb::GetRepairRequest { name: context.named(Noun::Repair, &args.name.repair)? };
    let (client, begun_at) = (context.client()?, Instant::now());
    let mut said = String::new();
    loop {
        let status = client.get_repair(request.clone()).await?;
        let state = status.state();
        if !matches!(state, State::Running | State::Waiting) {
            show(context, status)?;
            return if state == State::Completed {
                Ok(())
            } else {
                Err(Failure::silent(Exit::ConditionFalse))
            };
        }
        if status.summary != said {
            prose(&status.summary);
            said = status.summary;
        }
        if args.wait_timeout.is_some_and(|limit| begun_at.elapsed() >= limit) {
            let why = "the repair has not ended within --wait-timeout, and goes on";
            return Err(Failure::new(Exit::ConditionFalse, why));
        }
        sleep(LOOK_EVERY).await;
    }
}

fn show(context: &Context, status: pb::RepairStatus) -> Result<(), Failure> {
    let view = RepairView::from(status);
    context.printer.one(&view, &view.name, |printer| view.screen(printer, text::now_millis()))
}
