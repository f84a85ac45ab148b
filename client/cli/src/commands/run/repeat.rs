//! `belfry run repeat`: makes runs again, named ones or those of an incident.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use belfry_sdk::{Client, ClientError, pb};
use clap::Args;

use super::selection::{Again, NOT_OWED, SelectionArgs};
use super::{WaitArgs, show, subject};
use crate::commands::Context;
use crate::commands::common::{self, ActorArgs, CheckArgs, Failures, RequestArgs};
use crate::commands::consequences::{Consent, Flags, said};
use crate::exit::Failure;
use crate::output::view::RunView;
use crate::output::{prose, warning};
use crate::text;

/// Time between two words about the progress.
const TELL_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(crate) struct RepeatArgs {
    /// The runs, as SCHEDULE@TIME or SCHEDULE/RUN. TIME is in the zone of the schedule: `yesterday`, `2026-11-23`, `09:00`.
    #[arg(value_name = "RUN", required_unless_present = "selector")]
    runs: Vec<String>,
    #[command(flatten)]
    selection: SelectionArgs,
    /// Also refuse a run that has succeeded. The repeat of any other is refused if its work is done, or may be.
    #[arg(long, visible_alias = "unless-served")]
    unless_done: bool,
    /// Reason, recorded with the new run.
    #[arg(long, value_name = "TEXT", value_parser = common::reason)]
    reason: String,
    #[command(flatten)]
    actor: ActorArgs,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

impl RepeatArgs {
    async fn call(&self, client: &Client, again: &Again, flags: Flags) -> Result<pb::Run, ClientError> {
        let (reason, actor) = (self.reason.clone(), self.actor.name());
        let request_id = self.request.id();
        let Flags { validate_only, explain } = flags;
        match again {
            Again::Period { schedule, nominal_time } => {
                let (name, nominal_time) = (schedule.clone(), *nominal_time);
                client
                    .make_up(pb::MakeUpRequest {
                        name,
                        nominal_time,
                        reason,
                        actor,
                        request_id,
                        validate_only,
                        explain,
                    })
                    .await
            }
            Again::Run { name, unless_done } => {
                let request = pb::RepeatRunRequest {
                    name: name.clone(),
                    reason,
                    actor,
                    request_id,
                    validate_only,
                    unless_served: *unless_done,
                    unless_unknown: self.unless_done && !self.runs.is_empty(),
                    explain,
                };
                client.repeat_run(request).await
            }
        }
    }

    async fn repeated(&self, client: &Client, again: &Again, flags: Flags) -> Result<RunView, ClientError> {
        let run = said(self.call(client, again, flags).await?);
        common::tell_downstream(&run.downstream, &[]);
        Ok(run.into())
    }

    /// Asks at a terminal before work is redone.
    async fn consent(&self, client: &Client, chosen: &[Again]) -> Result<Flags, Failure> {
        let consent = Consent::new(self.selection.yes, self.check.dry_run);
        consent.obtain(chosen, async |again: &Again, flags| self.call(client, again, flags).await).await
    }

    fn named(&self, name: String) -> Again {
        Again::Run { name, unless_done: self.unless_done }
    }
}

pub(super) async fn repeat(context: &Context, args: &RepeatArgs) -> Result<(), Failure> {
    let client = context.client()?;
    let mut names = Vec::with_capacity(args.runs.len());
    for run in &args.runs {
        names.push(Box::pin(subject::run_name(context, &client, run)).await?);
    }
    if let [name] = &names[..] {
        return repeat_one(context, &client, args, &args.named(name.clone())).await;
    }
    if args.wait.wait || !args.request.id().is_empty() {
        return Err(Failure::usage("--wait and --request-id work with only one run"));
    }
    if args.selection.is_given() {
        let selected = args.selection.resolve(context, &client, args.check.dry_run).await?;
        return repeat_each(context, &client, args, selected).await;
    }
    let named: Vec<_> = names.into_iter().map(|name| args.named(name)).collect();
    if args.unless_done {
        // One UNKNOWN run stops the command before any other run is repeated.
        for again in &named {
            if let Err(error) = args.call(&client, again, Flags { validate_only: true, explain: false }).await
                && error.reason() == Some("RUN_UNKNOWN")
            {
                return Err(error.into());
            }
        }
    }
    repeat_each(context, &client, args, named).await
}

/// Repeats runs one after the other. A failure does not stop the others. Once as many runs of a schedule wait as may, its
/// further ones are left for later.
async fn repeat_each(
    context: &Context,
    client: &Client,
    args: &RepeatArgs,
    chosen: Vec<Again>,
) -> Result<(), Failure> {
    let flags = args.consent(client, &chosen).await?;
    let (mut repeats, mut failures) = (Vec::new(), Failures::default());
    let (count, mut told_at) = (chosen.len(), Instant::now());
    let (mut full, mut left, mut refused) = (BTreeSet::new(), 0, 0);
    for (done, again) in chosen.into_iter().enumerate() {
        if told_at.elapsed() >= TELL_EVERY {
            told_at = Instant::now();
            prose(&format!("{done} of {count}"));
        }
        let schedule = again.schedule();
        if full.contains(schedule) {
            left += 1;
            continue;
        }
        match args.repeated(client, &again, flags).await {
            Ok(run) => repeats.push(run),
            Err(error) if error.reason() == Some(NOT_OWED) && args.selection.is_given() => refused += 1,
            Err(error) => {
                if error.reason() == Some("TOO_MANY_WAITING") {
                    full.insert(schedule.to_owned());
                }
                failures.add(Failure::from(error).about(&again.name()));
            }
        }
    }
    // Print one page, so that its columns align.
    let mut listing = context.printer.listing::<RunView>("runs", text::now_millis());
    listing.page(&repeats)?;
    listing.end()?;
    if count > 0 && !args.check.dry_run {
        prose(&format!("repeated {} of {count}", repeats.len()));
    }
    if refused > 0 {
        prose(&format!(
            "left out {refused}, because the work may be done: `belfry repair` says what to check"
        ));
    }
    if left > 0 {
        prose(&format!("{left} more are left for later: repeat the command once the earlier ones have run"));
    }
    args.check.remark("repeated");
    failures.end()
}

async fn repeat_one(
    context: &Context,
    client: &Client,
    args: &RepeatArgs,
    again: &Again,
) -> Result<(), Failure> {
    let flags = args.consent(client, std::slice::from_ref(again)).await?;
    let run = args.repeated(client, again, flags).await?;
    let schedule = client.get_schedule(pb::GetScheduleRequest { name: again.schedule().to_owned() }).await;
    if schedule.is_ok_and(|schedule| schedule.generation != run.schedule_generation) {
        warning(
            "the schedule has changed since this run, and a repeat uses the old definition: `belfry backfill create --failed` uses the current one",
        );
    }
    if args.wait.wait {
        return args.wait.see_out(context, client, &run).await;
    }
    show(context, &run)?;
    if args.check.dry_run {
        args.check.remark("repeated");
    } else {
        prose(&format!("to see the result: `belfry run get {}`, or repeat with --wait", run.short_name()));
    }
    Ok(())
}
