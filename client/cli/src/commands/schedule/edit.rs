//! `belfry schedule create` and `set`.

use std::io::{self, IsTerminal as _};

use belfry_sdk::{Client, ClientError, pb};
use clap::Args;

use super::definition::DefinitionArgs;
use super::history::{self, AsOf};
use super::{herd, moved, show_changed, show_changed_with};
use crate::commands::Context;
use crate::commands::common::RequestArgs;
use crate::commands::consequences::{Flags, YesArgs, said};
use crate::exit::Failure;
use crate::output::{prose, warning};
use crate::{names, text};

/// Tries of `set` while concurrent changes win.
const TRIES_MAX: u32 = 5;

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// Name of the schedule: letters, digits, `-`, `_` and `.`.
    name: String,
    #[command(flatten)]
    definition: DefinitionArgs,
    /// Accept one --at or --at-local that has passed: it runs at once.
    #[arg(long)]
    allow_past: bool,
    /// Only check it, and show when it would fire.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    request: RequestArgs,
}

#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// The schedule, as NAME or NAMESPACE/NAME.
    name: String,
    #[command(flatten)]
    definition: DefinitionArgs,
    /// Go back to the definition of an earlier generation, as `belfry schedule history` shows them, or of a time. A
    /// deleted schedule is created again.
    #[arg(long, value_name = "GENERATION|TIME")]
    as_of: Option<String>,
    /// Accept one --at or --at-local that has passed: it runs at once.
    #[arg(long)]
    allow_past: bool,
    /// Change it only if it still has this etag.
    #[arg(long)]
    etag: Option<String>,
    /// Only check it, and show when it would fire and which fires are added or removed.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    yes: YesArgs,
    #[command(flatten)]
    request: RequestArgs,
}

pub(crate) async fn create(context: &Context, args: &CreateArgs) -> Result<(), Failure> {
    let name = context.schedule(&args.name)?;
    let request = pb::CreateScheduleRequest {
        parent: format!("namespaces/{}", text::namespace_of(&name)),
        schedule_id: text::short_name(&name).to_owned(),
        schedule: Some(args.definition.new_schedule()?),
        request_id: args.request.id(),
        validate_only: args.dry_run,
        allow_past: args.allow_past,
        ..Default::default()
    };
    let client = context.client()?;
    let schedule = client.create_schedule(request).await?;
    if args.dry_run {
        prose("dry run: nothing was created");
    }
    warn_of_unmet_labels(&client, &schedule).await;
    show_changed(context, schedule.clone())?;
    if args.dry_run || io::stderr().is_terminal() {
        Box::pin(herd::notice(&client, &schedule)).await;
    }
    Ok(())
}

/// Warns if no executor has the labels of a schedule. A slip there would show only at the next run.
pub(super) async fn warn_of_unmet_labels(client: &Client, schedule: &pb::Schedule) {
    if schedule.executor_labels.is_empty() {
        return;
    }
    let Ok(listed) = client.list_executors(pb::ListExecutorsRequest { pool: schedule.pool.clone() }).await
    else {
        return;
    };
    let fits = |executor: &pb::ExecutorStatus| {
        schedule.executor_labels.iter().all(|(key, value)| executor.labels.get(key) == Some(value))
    };
    if !listed.executors.iter().any(fits) {
        warning(&format!(
            "no executor of pool {} has the labels {} now, so its runs would wait: `belfry executor list -o wide` shows their labels",
            schedule.pool,
            belfry_schedule::words::pairs(&schedule.executor_labels)
        ));
    }
}

pub(crate) async fn set(context: &Context, args: &SetArgs) -> Result<(), Failure> {
    let name = context.schedule(&args.name)?;
    if args.as_of.is_some() && !args.definition.is_empty() {
        return Err(Failure::usage(
            "--as-of restores the whole definition: it cannot be combined with other changes",
        ));
    }
    if args.definition.is_empty() && args.as_of.is_none() {
        return Err(Failure::usage(
            "nothing to change: give at least one flag, see `belfry schedule set --help`",
        ));
    }
    let client = context.client()?;
    let schedule = match &args.as_of {
        Some(typed) => {
            Box::pin(go_back(&client, &name, AsOf::read(context, &name, typed).await?, args)).await?
        }
        None => Box::pin(change(&client, &name, args)).await?,
    };
    warn_of_unmet_labels(&client, &schedule).await;
    if !args.dry_run {
        return show_changed(context, schedule);
    }
    prose("dry run: nothing was changed");
    let moved = match context.printer.is_document() {
        true => None,
        false => Box::pin(moved::read(&client, &schedule)).await?,
    };
    show_changed_with(context, schedule, |printer| {
        moved.map_or_else(String::new, |moved| moved::shown(printer, &moved))
    })
}

/// Writes a former definition. A pause stays as it is.
async fn go_back(client: &Client, name: &str, as_of: AsOf, args: &SetArgs) -> Result<pb::Schedule, Failure> {
    let former = history::as_of(client, name, as_of).await?;
    let request = pb::UpdateScheduleRequest {
        schedule: Some(pb::Schedule { etag: args.etag.clone().unwrap_or_default(), ..former }),
        update_mask: Some(prost_types::FieldMask { paths: vec!["*".to_owned()] }),
        allow_missing: true,
        request_id: args.request.id(),
        allow_past: args.allow_past,
        ..Default::default()
    };
    let request = agreed(client, request, args).await?;
    Ok(said(client.update_schedule(request).await?))
}

/// Returns the request to send, once the user agrees to its consequences.
async fn agreed(
    client: &Client,
    request: pb::UpdateScheduleRequest,
    args: &SetArgs,
) -> Result<pb::UpdateScheduleRequest, Failure> {
    let with = |Flags { validate_only, explain }| pb::UpdateScheduleRequest {
        validate_only,
        explain,
        ..request.clone()
    };
    let check = async |(): &(), flags| client.update_schedule(with(flags)).await;
    Ok(with(args.yes.consent(args.dry_run).obtain(&[()], check).await?))
}

/// Reads, changes and writes the schedule. Without `--etag` the write is bound to the state that was read,
/// and a conflict starts it again: no concurrent change is lost.
async fn change(client: &Client, name: &str, args: &SetArgs) -> Result<pb::Schedule, Failure> {
    let mut tries = 0;
    loop {
        tries += 1;
        let mut schedule = client.get_schedule(pb::GetScheduleRequest { name: name.to_owned() }).await?;
        let before = schedule.clone();
        let paths = args.definition.apply(&mut schedule)?;
        if let Some(etag) = &args.etag {
            schedule.etag.clone_from(etag);
        }
        let request = pb::UpdateScheduleRequest {
            schedule: Some(schedule),
            update_mask: Some(prost_types::FieldMask {
                paths: paths.iter().map(ToString::to_string).collect(),
            }),
            allow_missing: false,
            request_id: args.request.id(),
            allow_past: args.allow_past,
            ..Default::default()
        };
        let request = agreed(client, request, args).await?;
        match client.update_schedule(request).await.map(said) {
            // Do not try again with a request id of the caller: the cluster refuses other content under the
            // same id.
            Err(ClientError::Conflict(_))
                if args.etag.is_none() && args.request.id().is_empty() && tries < TRIES_MAX => {}
            result => {
                let after = result?;
                if let Some(former) = before.timing.as_ref().filter(|it| it.include.len() > 1)
                    && after.timing.as_ref().is_some_and(|timing| timing.include != former.include)
                {
                    prose(&format!(
                        "the new timing replaces {}",
                        belfry_schedule::words::timing::short(former)
                    ));
                }
                if leaves_waiting_run(&before, &after) {
                    let shown = names::shown(name);
                    warning(&format!(
                        "a run for the old time is still waiting, and this change does not cancel it: \
                         `belfry run list {shown} --state due` shows it, `belfry run cancel` cancels it"
                    ));
                }
                return Ok(after);
            }
        }
    }
}

/// Returns true if an edit moves a one-off whose instant has come and whose run waits.
fn leaves_waiting_run(before: &pb::Schedule, after: &pb::Schedule) -> bool {
    let (Some(former), Some(timing), Some(status)) = (&before.timing, &after.timing, &before.status) else {
        return false;
    };
    let waits = status.due_count > 0 && status.next_times.is_empty();
    waits && belfry_schedule::is_one_off(former) && former.include != timing.include
}
