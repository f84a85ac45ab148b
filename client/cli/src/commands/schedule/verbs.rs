//! `belfry schedule delete`, `pause`, `resume` and `trigger`.

use belfry_sdk::{Client, ClientError, pb};
use belfry_timing::{format_time, parse_duration};
use clap::{Args, ValueEnum};

use super::deletion::{Order, statuses};
use super::matched::{Asks, MatchArgs, Matched};
use super::show_changed;
use super::upstream::sort_upstream_first;
use crate::commands::Context;
use crate::commands::common::{self, ActorArgs, CheckArgs, Failures, RequestArgs};
use crate::commands::consequences::{Flags, YesArgs, said};
use crate::commands::range::ZoneArgs;
use crate::commands::run::{self, WaitArgs};
use crate::exit::{Exit, Failure};
use crate::names;
use crate::output::prose;
use crate::output::view::{RunView, ScheduleView};
use crate::text;
use crate::times::{Clock, Toward};

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    schedules: MatchArgs,
    /// Dismiss the periods that it owes. A schedule with `--owes each` needs this while it owes any.
    #[arg(long)]
    dismiss: bool,
    /// Delete it only if it still has this etag.
    #[arg(long, default_value_t, hide_default_value = true)]
    etag: String,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

#[derive(Debug, Args)]
pub(crate) struct PauseArgs {
    #[command(flatten)]
    schedules: MatchArgs,
    /// Reason for the pause, shown to anyone who finds the schedule paused.
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// End the pause automatically: after `2h30m`, at `09:00`, or at `2026-11-23T02:00`.
    #[arg(long, value_name = "TIME|DURATION")]
    until: Option<String>,
    #[command(flatten)]
    zone: ZoneArgs,
    #[command(flatten)]
    actor: ActorArgs,
    /// Pause it only if it still has this etag.
    #[arg(long, default_value_t, hide_default_value = true)]
    etag: String,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ResumeArgs {
    #[command(flatten)]
    schedules: MatchArgs,
    /// Lift only the holds with this reason. Default: all holds of named schedules, and the newest reason of a
    /// selection.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Policy for the instants missed during the pause. By default none runs, and the report names them unless the
    /// schedule has `--owes latest`.
    #[arg(long, value_enum)]
    missed: Option<MissedArg>,
    /// The time at which another scheduler has let go: 2026-11-23T02:00:30Z. The instants
    /// from it on are made up for, and no repair runs earlier ones.
    #[arg(long, value_name = "TIME")]
    missed_since: Option<String>,
    #[command(flatten)]
    zone: ZoneArgs,
    #[command(flatten)]
    actor: ActorArgs,
    /// Resume it only if it still has this etag.
    #[arg(long, default_value_t, hide_default_value = true)]
    etag: String,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

/// Values of `--missed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum MissedArg {
    /// Their work is given up.
    Skip,
    /// One run covers all of them.
    Coalesce,
    /// Each of them runs, one at a time.
    FireAll,
}

#[derive(Debug, Args)]
pub(crate) struct TriggerArgs {
    /// The schedule, as NAME or NAMESPACE/NAME.
    name: String,
    /// Value for a parameter of the schedule; repeatable.
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = text::Pair::parse_equals)]
    params: Vec<text::Pair>,
    /// Start an additional run. Without this, a period that waits or is owed runs first, and one that is running refuses the trigger.
    #[arg(long)]
    extra: bool,
    /// If another run is running: wait for its end, start an extra run alongside it, or refuse.
    #[arg(long, value_enum, default_value_t)]
    overlap: OverlapArg,
    /// Run inside a freeze, which otherwise refuses the trigger.
    #[arg(long)]
    ignore_freeze: bool,
    /// Also run the schedules that have its instants, each after its upstream runs. --wait waits only for the first run.
    #[arg(long)]
    downstream: bool,
    /// Wait for all runs of --downstream, and list them. Exits with 8 when one that is needed does not succeed.
    #[arg(long, group = "waits", requires = "downstream", conflicts_with = "dry_run")]
    wait_all: bool,
    #[command(flatten)]
    actor: ActorArgs,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    yes: YesArgs,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

/// Values of `--overlap`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum OverlapArg {
    /// Begin after the current run has ended.
    #[default]
    Wait,
    /// Begin alongside the current run.
    Allow,
    /// Fail if a run is running or waiting.
    Refuse,
}

impl From<MissedArg> for pb::resume_schedule_request::Missed {
    fn from(missed: MissedArg) -> Self {
        match missed {
            MissedArg::Skip => Self::Skip,
            MissedArg::Coalesce => Self::Coalesce,
            MissedArg::FireAll => Self::FireAll,
        }
    }
}

impl From<OverlapArg> for pb::trigger_schedule_request::Overlap {
    fn from(overlap: OverlapArg) -> Self {
        match overlap {
            OverlapArg::Wait => Self::Wait,
            OverlapArg::Allow => Self::Allow,
            OverlapArg::Refuse => Self::Refuse,
        }
    }
}

pub(crate) async fn delete(context: &Context, args: &DeleteArgs) -> Result<(), Failure> {
    args.schedules.check(&args.etag, &args.request)?;
    let (client, dry_run) = (context.client()?, args.check.dry_run);
    let matched = args.schedules.resolve(context, &client, "delete", Asks::Always, dry_run).await?;
    let like = pb::DeleteScheduleRequest {
        etag: args.etag.clone(),
        request_id: args.request.id(),
        validate_only: dry_run,
        dismiss: args.dismiss,
        ..Default::default()
    };
    delete_matched(&client, &matched, &like).await
}

/// Deletes schedules with their owed work, after listing them (MATCH-1).
pub(crate) async fn delete_listed(
    client: &Client,
    names: Vec<String>,
    yes: bool,
    dry_run: bool,
) -> Result<(), Failure> {
    let like = pb::DeleteScheduleRequest { validate_only: dry_run, dismiss: true, ..Default::default() };
    delete_matched(client, &Matched::selection(names, "delete", yes, dry_run)?, &like).await
}

async fn delete_matched(
    client: &Client,
    matched: &Matched,
    like: &pb::DeleteScheduleRequest,
) -> Result<(), Failure> {
    let (order, dry_run) = (Order::read(client, &matched.names).await, like.validate_only);
    matched.consent.agree_to(&order.consequences(client, like, |_| false).await)?;
    let request = |name: &String| pb::DeleteScheduleRequest {
        name: name.clone(),
        assumed_schedules: order.assumed(name, dry_run, |_| false),
        ..like.clone()
    };
    let done = |name: &str| {
        let owed =
            order.statuses.get(name).and_then(|status| Some((status.owed_count, status.oldest_owed_time?)));
        let dismissed = owed.map_or_else(String::new, |(count, oldest)| {
            format!(", and with it {count} owed period(s) from {} on", format_time(text::millis(&oldest)))
        });
        prose(&format!("{} {name}{dismissed}", if dry_run { "would delete" } else { "deleted" }));
    };
    if let (true, [name]) = (matched.is_one(), &matched.names[..]) {
        client.delete_schedule(request(name)).await?;
        done(name);
        return Ok(());
    }
    let mut failures = Failures::default();
    for names in order.batches() {
        let requests = names.iter().map(request).collect();
        let results = match client.batch_delete_schedules(requests).await {
            Ok(results) => results,
            Err(error) => {
                failures.add(deleting(error).about(&format!("{} schedules from {}", names.len(), names[0])));
                break;
            }
        };
        for (name, result) in names.iter().zip(results) {
            match result.map_err(deleting) {
                Ok(()) => done(name),
                Err(failure) => failures.add(failure.about(name)),
            }
        }
    }
    failures.end()
}

/// Reports an error. Several schedules take no request id, but deleting them again is safe: those already
/// gone are reported as not found.
fn deleting(error: ClientError) -> Failure {
    match error {
        ClientError::OutcomeUnknown { cause, .. } => Failure::new(
            Exit::OutcomeUnknown,
            format!(
                "outcome unknown ({cause}): delete again; schedules that are already gone are reported as not found"
            ),
        ),
        other => other.into(),
    }
}

pub(crate) async fn pause(context: &Context, args: &PauseArgs) -> Result<(), Failure> {
    args.schedules.check(&args.etag, &args.request)?;
    let clock =
        args.zone.clock_for(context, &args.schedules.selection(context), &[args.until.as_deref()]).await?;
    let until = args.until.as_deref().map(|until| end_of_pause(&clock, until)).transpose()?;
    let (client, dry_run) = (context.client()?, args.check.dry_run);
    let matched = args.schedules.resolve(context, &client, "pause", Asks::AboutSelections, dry_run).await?;
    let request = |name: &str, flags: Flags| pb::PauseScheduleRequest {
        name: name.to_owned(),
        reason: args.reason.clone(),
        actor: args.actor.name(),
        etag: args.etag.clone(),
        request_id: args.request.id(),
        validate_only: flags.validate_only,
        explain: flags.explain,
        kind: pb::pause::Kind::Unspecified.into(),
        until,
    };
    let check = async |name: &String, flags| client.pause_schedule(request(name, flags)).await;
    let flags = matched.consent.obtain(&matched.names, check).await?;
    each(context, &matched, async |name: &str| {
        let paused = said(client.pause_schedule(request(name, flags)).await?);
        say_holds(
            name,
            "is also paused by",
            holds_of(&paused).iter().filter(|hold| hold.reason != args.reason),
        );
        let longer =
            holds_of(&paused).iter().filter(|hold| hold.reason == args.reason && hold.until != until);
        for hold in longer {
            let end = hold.until.as_ref().map_or("a resume".to_owned(), |at| format_time(text::millis(at)));
            prose(&format!("{} keeps an earlier pause with this reason, until {end}", names::shown(name)));
        }
        Ok(paused)
    })
    .await?;
    args.check.remark("paused");
    Ok(())
}

/// The instant of `--until`. A duration is printed as an instant, so that the user can repeat the command
/// after a lost answer.
fn end_of_pause(clock: &Clock, until: &str) -> Result<prost_types::Timestamp, Failure> {
    let Ok(after) = parse_duration(until) else {
        let at = clock.read(until, Toward::Future)?;
        if !clock.is_short(until) && !until.ends_with('Z') {
            prose(&format!("`{until}` is read as {}", belfry_timing::format_clock(at, &clock.zone)));
        }
        return Ok(text::timestamp(at));
    };
    let after = i64::try_from(after.as_millis()).unwrap_or(i64::MAX);
    // Round to whole seconds, which are easy to type.
    let until = clock.now.saturating_add(after) / 1000 * 1000;
    prose(&format!("until {}", format_time(until)));
    Ok(text::timestamp(until))
}

pub(crate) async fn resume(context: &Context, args: &ResumeArgs) -> Result<(), Failure> {
    args.schedules.check(&args.etag, &args.request)?;
    let (client, dry_run) = (context.client()?, args.check.dry_run);
    let mut matched =
        args.schedules.resolve(context, &client, "resume", Asks::AboutSelections, dry_run).await?;
    let typed = [args.missed_since.as_deref()];
    let clock = args.zone.clock_for(context, &args.schedules.selection(context), &typed).await?;
    let missed_since = args.missed_since.as_deref().map(|time| clock.read(time, Toward::Past));
    let missed_since = missed_since.transpose()?.map(text::timestamp);
    // Without a policy, the node chooses one for --missed-since.
    let makes_up = args.missed.map_or(missed_since.is_some(), |missed| missed != MissedArg::Skip);
    if matched.names.len() > 1 && makes_up {
        sort_upstream_first(&client, &mut matched.names).await?;
    }
    let reason = match &args.reason {
        None if matched.is_selection => newest_reason(&client, &matched.names).await,
        given => given.clone(),
    };
    let is_lifted = |hold: &&pb::Pause| reason.as_ref().is_none_or(|reason| hold.reason == *reason);
    let resume = async |name: &str, flags: Flags| {
        // Read the pause before it ends: the answer lacks its holds and its count of skipped instants.
        let before = client.get_schedule(pb::GetScheduleRequest { name: name.to_owned() }).await?;
        let stays = !holds_of(&before).iter().all(|hold| is_lifted(&hold));
        // A selection goes on past the schedules that stay held.
        let missed = if stays && matched.is_selection { Some(MissedArg::Skip) } else { args.missed };
        // A pause goes on during the question, so the command that makes up for it must come with the resume itself.
        let drops_periods =
            !makes_up && before.liveness.as_ref().is_some_and(|it| it.owes() == pb::Owes::Each);
        let request = pb::ResumeScheduleRequest {
            name: name.to_owned(),
            actor: args.actor.name(),
            etag: args.etag.clone(),
            request_id: args.request.id(),
            validate_only: flags.validate_only,
            explain: flags.explain || drops_periods,
            missed: missed.map(pb::resume_schedule_request::Missed::from).unwrap_or_default().into(),
            missed_since,
            reason: reason.clone().unwrap_or_default(),
        };
        let resumed = client.resume_schedule(request).await?;
        Ok::<_, ClientError>((resumed, before, missed))
    };
    let check = async |name: &String, flags| Ok(resume(name, flags).await?.0);
    let flags = matched.consent.obtain(&matched.names, check).await?;
    each(context, &matched, async |name: &str| {
        let (resumed, before, missed) = Box::pin(resume(name, flags)).await?;
        say_holds(name, "is no longer paused by", holds_of(&before).iter().filter(is_lifted));
        say_holds(name, "stays paused by", holds_of(&resumed).iter());
        if before.pause.is_none() && before.status.as_ref().is_some_and(|status| status.items.is_some()) {
            prose(&format!(
                "{} was not paused as a whole: the resume applies to its paused items",
                names::shown(name)
            ));
        } else if resumed.pause.is_none() {
            say_skipped(name, before.pause.as_ref(), missed, missed_since.as_ref());
            let owed = resumed.status.as_ref().map_or(0, |status| status.owed_count);
            if owed > 0 && !makes_up {
                let name = names::shown(name);
                prose(&format!(
                    "{name} still owes {owed} period(s). `belfry report {name}` says what to do."
                ));
            }
        }
        Ok(said(resumed))
    })
    .await?;
    args.check.remark("resumed");
    Ok(())
}

/// The reason of the newest hold of some schedules.
async fn newest_reason(client: &Client, names: &[String]) -> Option<String> {
    let holds = statuses(client, names).await.into_values().flat_map(|status| status.holds);
    holds.max_by_key(|hold| hold.pause_time.as_ref().map(text::millis)).map(|hold| hold.reason)
}

fn holds_of(schedule: &pb::Schedule) -> &[pb::Pause] {
    schedule.status.as_ref().map_or(&[], |status| &status.holds)
}

fn say_holds<'a>(name: &str, verb: &str, holds: impl Iterator<Item = &'a pb::Pause>) {
    for hold in holds {
        let words = text::printable(&format!("{}: {}", hold.actor, text::shortened(&hold.reason, 200)));
        prose(&format!("{} {verb} {words}", names::shown(name)));
    }
}

fn say_skipped(
    name: &str,
    pause: Option<&pb::Pause>,
    missed: Option<MissedArg>,
    since: Option<&prost_types::Timestamp>,
) {
    let name = names::shown(name);
    let Some(pause) = pause else {
        return prose(&format!("{name} was not paused"));
    };
    let those = since.map_or("those that are not done".to_owned(), |since| {
        format!("those from {} on", format_time(text::millis(since)))
    });
    let fate = match (pause.skipped_count, missed) {
        (0, _) => String::new(),
        (_, Some(MissedArg::Skip)) => "; they stay skipped".to_owned(),
        (_, Some(MissedArg::Coalesce)) => format!("; {those} run together"),
        (_, Some(MissedArg::FireAll)) => format!("; {those} run one at a time"),
        (_, None) if since.is_some() => format!("; {those} are made up for"),
        (_, None) => "; no run makes up for them".to_owned(),
    };
    prose(&format!("{name}: {} instant(s) were skipped in the pause{fate}", pause.skipped_count));
}

/// Changes each schedule, continues after failures, and shows the changed ones.
async fn each(
    context: &Context,
    matched: &Matched,
    change: impl AsyncFn(&str) -> Result<pb::Schedule, ClientError>,
) -> Result<(), Failure> {
    if let (true, [name]) = (matched.is_one(), matched.names.as_slice()) {
        return show_changed(context, change(name).await?);
    }
    let mut changed = Vec::with_capacity(matched.names.len());
    let mut failures = Failures::default();
    for name in &matched.names {
        match change(name).await {
            Ok(schedule) => changed.push(ScheduleView::from(schedule)),
            Err(error) => failures.add(Failure::from(error).about(name)),
        }
    }
    // Print one page, so that its columns align.
    let mut listing = context.printer.listing::<ScheduleView>("schedules", text::now_millis());
    listing.page(&changed)?;
    listing.end()?;
    failures.end()
}

pub(crate) async fn trigger(context: &Context, args: &TriggerArgs) -> Result<(), Failure> {
    let overlap: pb::trigger_schedule_request::Overlap = args.overlap.into();
    let request = pb::TriggerScheduleRequest {
        name: context.schedule(&args.name)?,
        actor: args.actor.name(),
        request_id: args.request.id(),
        params: text::Pair::map(&args.params),
        overlap: overlap.into(),
        downstream: args.downstream,
        ignore_freeze: args.ignore_freeze,
        extra: args.extra,
        ..Default::default()
    };
    let client = context.client()?;
    let trigger = async |request: &pb::TriggerScheduleRequest, Flags { validate_only, explain }| {
        client
            .trigger_schedule(pb::TriggerScheduleRequest { validate_only, explain, ..request.clone() })
            .await
    };
    let consent = args.yes.consent(args.check.dry_run).quiet(args.wait.wait && !args.downstream);
    let flags = consent.obtain(std::slice::from_ref(&request), &trigger).await?;
    let run = RunView::from(said(trigger(&request, flags).await?));
    if context.printer.is_table()
        && let Ok(schedule) = client.get_schedule(pb::GetScheduleRequest { name: request.name.clone() }).await
    {
        super::edit::warn_of_unmet_labels(&client, &schedule).await;
    }
    if !run.passed.is_empty() {
        prose(&format!("a trigger does not wait for {}", run.passed.join(", ")));
    }
    common::tell_downstream(&run.downstream, &run.schedules_left_out);
    if args.check.dry_run {
        run::show(context, &run)?;
        args.check.remark("triggered");
        return Ok(());
    }
    if !run.item.is_empty() && !run.name.starts_with(&format!("{}/", request.name)) {
        return args.wait.see_items_out(context, &client, &request.name, &run).await;
    }
    if args.wait_all {
        return args.wait.see_chain_out(context, &client, &run).await;
    }
    if args.wait.wait {
        return args.wait.see_out(context, &client, &run).await;
    }
    run::show(context, &run)?;
    prose(&format!("to see the result: `belfry run get {}`, or trigger with --wait", run.short_name()));
    Ok(())
}
