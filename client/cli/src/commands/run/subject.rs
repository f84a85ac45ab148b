//! Finds the run that a person means by SCHEDULE@TIME.

use std::collections::BTreeSet;

use belfry_sdk::{Client, pb};
use belfry_timing::{format_clock, format_time};

use crate::commands::Context;
use crate::commands::range::{Selection, ZoneArgs};
use crate::exit::{Exit, Failure};
use crate::output::prose;
use crate::times::{Clock, Toward};
use crate::{names, text};

/// Rows of a day that are read. Two instants are enough to know that the day has several.
const ROWS_MAX: i32 = 1000;

/// A question for the node.
pub(crate) struct Question {
    pub(crate) request: pb::ExplainRunRequest,
    /// The start and the end of the day that the person has named, if that has several instants.
    crowded_day: Option<[i64; 2]>,
}

/// Reads SCHEDULE@TIME, a run, or a schedule. A day stands for its last instant that has a row.
pub(crate) async fn question(context: &Context, client: &Client, subject: &str) -> Result<Question, Failure> {
    let asking = |name, at| Question { request: pb::ExplainRunRequest { name, at }, crowded_day: None };
    let Some((schedule, typed)) = with_time(context, client, subject).await else {
        let name = names::schedule_or_run(&context.global.namespace, subject).map_err(Failure::usage)?;
        return Ok(asking(name, String::new()));
    };
    if typed.is_empty() {
        return Err(Failure::usage("write a time after the @, or no @ for the newest run"));
    }
    let name = context.schedule(schedule)?;
    // The node reads whole times and `03:00` itself, also for a deleted schedule.
    if !Clock::utc().is_short(typed) || typed.get(2..3) == Some(":") {
        return Ok(asking(name, typed.to_owned()));
    }
    let clock = ZoneArgs::default()
        .clock_for(context, &Selection::of(context, std::slice::from_ref(&name), None), &[Some(typed)])
        .await?;
    let Some(day) = clock.day(typed) else {
        return Ok(asking(name, format_time(clock.read(typed, Toward::Past)?)));
    };
    let instants = instants(client, &name, day).await?;
    let at = instants.last().copied().unwrap_or(day[0]);
    let which = if instants.len() > 1 { ", the last of its runs" } else { "" };
    prose(&format!("`{typed}` is read as {}{which}", format_clock(at, &clock.zone)));
    Ok(Question { crowded_day: (instants.len() > 1).then_some(day), ..asking(name, format_time(at)) })
}

/// The resource name of a run that is given as SCHEDULE/RUN or SCHEDULE@TIME.
pub(super) async fn run(context: &Context, subject: &str) -> Result<String, Failure> {
    // The id of a run has no `@`.
    match text::short_name(subject).contains('@') {
        true => Box::pin(run_name(context, &context.client()?, subject)).await,
        false => context.run(subject),
    }
}

/// Does as [`run`], and tells a person who names only a schedule how to name its run.
pub(super) async fn run_name(context: &Context, client: &Client, subject: &str) -> Result<String, Failure> {
    let as_run = context.run(subject);
    // NAMESPACE/NAME has the form of a run, too. The id of a run has no `@`.
    if as_run.is_ok() && context.schedule(subject).is_err() && !text::short_name(subject).contains('@') {
        return as_run;
    }
    let Question { request, crowded_day } = question(context, client, subject).await?;
    let schedule = names::shown(&request.name);
    if request.at.is_empty() {
        let newest = match client.explain_run(request).await {
            Ok(answer) => answer.run,
            // It is no schedule, so the node says what is wrong with it as a run.
            Err(_) if as_run.is_ok() => return as_run,
            Err(_) => None,
        };
        let newest =
            newest.map(|run| format!(". Its newest is {}", names::shown(&run.name))).unwrap_or_default();
        return Err(Failure::usage(format!(
            "say which run of {schedule}, as in {schedule}@yesterday or {schedule}@09:00{newest}"
        )));
    }
    let again = |range: [i64; 2]| {
        let [from, to] = range.map(|at| format_time(at.min(text::now_millis())));
        format!("`belfry backfill create {schedule} --from {from} --to {to} --reprocess --reason …`")
    };
    if let Some(day) = crowded_day {
        return Err(Failure::usage(format!(
            "{schedule} has several runs on that day: name a time, or run them all with {}",
            again(day)
        )));
    }
    let answer = client.explain_run(request.clone()).await?;
    let at = answer.time.as_ref().map_or(0, text::millis);
    match answer.run {
        Some(run) if answer.schedule == request.name => Ok(run.name),
        Some(_) => Err(Failure::usage(format!(
            "{schedule} has items: name one, or run them all with {}",
            again([at, at + 1])
        ))),
        None => Err(Failure::new(
            Exit::NotFound,
            format!("{} `belfry backfill create` runs instants that have no run", answer.headline),
        )),
    }
}

/// Reports whether a name that could be SCHEDULE@ITEM has a time in place of the item.
pub(super) async fn has_time(context: &Context, client: &Client, subject: &str) -> bool {
    with_time(context, client, subject)
        .await
        .is_some_and(|(_, typed)| typed.contains(':') || Clock::utc().is_short(typed))
}

/// Splits SCHEDULE@TIME. `None` if the last `@` is followed by an item, or by a run of one.
async fn with_time<'a>(context: &Context, client: &Client, subject: &'a str) -> Option<(&'a str, &'a str)> {
    let (schedule, rest) = subject.rsplit_once('@')?;
    let is_item = match context.schedule(subject) {
        _ if rest.is_empty() || rest.contains(':') => false,
        _ if rest.contains('/') => true,
        Ok(name) => client.get_schedule(pb::GetScheduleRequest { name }).await.is_ok(),
        Err(_) => false,
    };
    (!is_item).then_some((schedule, rest))
}

/// The newest instants of a range that have rows. Triggers count only if the timing has none there.
async fn instants(client: &Client, schedule: &str, range: [i64; 2]) -> Result<BTreeSet<i64>, Failure> {
    let [from_time, to_time] = range.map(|at| Some(text::timestamp(at)));
    let parent = schedule.to_owned();
    let request =
        pb::ListRunsRequest { parent, from_time, to_time, page_size: ROWS_MAX, ..Default::default() };
    let runs = client.list_runs(request).await?.runs;
    let (triggered, timed): (Vec<_>, Vec<_>) =
        runs.iter().partition(|run| run.window_start_time == run.nominal_time);
    let counted = if timed.is_empty() { triggered } else { timed };
    Ok(counted.iter().filter_map(|run| run.nominal_time.as_ref().map(text::millis)).collect())
}
