//! `belfry run`: shows the runs in the ledger, cancels and repeats them, and records unknown outcomes.

mod logs;
mod outcome;
mod repeat;
mod selection;
pub(super) mod subject;

use belfry_sdk::{Client, pb};
use clap::{ArgGroup, Args, Subcommand, ValueEnum};

use super::common::{ActorArgs, CheckArgs, Failures, RequestArgs};
use super::range::{RangeArgs, Selection};
use super::{Context, common, converse, watch};
use crate::commands::consequences::{Flags, YesArgs, said};
use crate::exit::Failure;
use crate::output::prose;
use crate::output::view::{RunView, policies};
use crate::text;

pub(crate) use logs::LogsArgs;
pub(crate) use outcome::WaitArgs;

/// The most runs that a node puts into one page.
const PAGE_MAX: u32 = 1000;

#[derive(Debug, Subcommand)]
pub(crate) enum RunCommand {
    /// List runs, newest first. --since also lists older instants whose runs have ended in that time.
    List(ListArgs),
    /// Show one run with the tail of its output.
    Get(GetArgs),
    /// Print the output of a run, also while it is running.
    Logs(LogsArgs),
    /// Cancel runs: waiting ones immediately, running ones through their executor.
    Cancel(CancelArgs),
    /// Record the outcome of a run that is UNKNOWN.
    Resolve(ResolveArgs),
    /// Run past runs again, such as SCHEDULE@yesterday, each for the same instant and with the same target.
    Repeat(repeat::RepeatArgs),
    /// Show runs as they begin and end, until interrupted.
    Watch(WatchArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Schedule whose runs to list. Default: all of the namespace.
    schedule: Option<String>,
    /// List only runs in this state; repeatable or comma-separated.
    #[arg(long = "state", value_name = "STATE", value_enum, ignore_case = true, value_delimiter = ',')]
    states: Vec<StateArg>,
    /// List only runs of schedules with these labels: `team=billing,tier!=test,owned,!legacy`.
    #[arg(short = 'l', long, value_name = "SELECTOR", default_value = "", hide_default_value = true)]
    selector: String,
    #[command(flatten)]
    range: RangeArgs,
    /// List at most this many runs; 0 for all.
    #[arg(long, value_name = "N", default_value_t = 50)]
    limit: u32,
    /// Follow runs as they change, until interrupted.
    #[arg(short = 'w', long, conflicts_with = "to")]
    watch: bool,
}

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// Schedule whose runs to watch. Default: all of the namespace.
    schedule: Option<String>,
    /// Only runs in this state; repeatable or comma-separated.
    #[arg(long = "state", value_name = "STATE", value_enum, ignore_case = true, value_delimiter = ',')]
    states: Vec<StateArg>,
    /// Only runs of schedules with these labels: `team=billing,tier!=test,owned,!legacy`.
    #[arg(short = 'l', long, value_name = "SELECTOR", default_value = "", hide_default_value = true)]
    selector: String,
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// The run, as SCHEDULE/RUN or NAMESPACE/SCHEDULE/RUN.
    run: String,
}

#[derive(Debug, Args)]
pub(crate) struct CancelArgs {
    /// The runs, as SCHEDULE/RUN or NAMESPACE/SCHEDULE/RUN.
    #[arg(required = true, value_name = "RUN")]
    runs: Vec<String>,
    /// Reason, recorded with the run.
    #[arg(long, value_name = "TEXT", value_parser = common::reason)]
    reason: String,
    #[command(flatten)]
    actor: ActorArgs,
    #[command(flatten)]
    yes: YesArgs,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("outcome").required(true))]
pub(crate) struct ResolveArgs {
    /// The run, as SCHEDULE/RUN or NAMESPACE/SCHEDULE/RUN.
    run: String,
    /// The run did its work: it becomes SUCCEEDED.
    #[arg(long, group = "outcome")]
    did_run: bool,
    /// The run began and did not do its work: it becomes FAILED.
    #[arg(long, group = "outcome")]
    failed: bool,
    /// The run did nothing at all: it becomes SKIPPED.
    #[arg(long, group = "outcome")]
    did_not_run: bool,
    /// Evidence for this outcome, for the record.
    #[arg(long, value_name = "TEXT", value_parser = common::reason)]
    reason: String,
    #[command(flatten)]
    actor: ActorArgs,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

/// States as people type them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
pub(crate) enum StateArg {
    Due,
    Running,
    Succeeded,
    Failed,
    #[value(alias = "timed-out")]
    TimedOut,
    Unknown,
    Skipped,
    Merged,
    Expired,
    Cancelled,
}

impl From<StateArg> for pb::run::State {
    fn from(state: StateArg) -> Self {
        match state {
            StateArg::Due => Self::Due,
            StateArg::Running => Self::Running,
            StateArg::Succeeded => Self::Succeeded,
            StateArg::Failed => Self::Failed,
            StateArg::TimedOut => Self::TimedOut,
            StateArg::Unknown => Self::Unknown,
            StateArg::Skipped => Self::Skipped,
            StateArg::Merged => Self::Merged,
            StateArg::Expired => Self::Expired,
            StateArg::Cancelled => Self::Cancelled,
        }
    }
}

pub(crate) fn run(context: &Context, command: RunCommand) -> Result<(), Failure> {
    converse(async {
        match command {
            RunCommand::List(args) => list(context, &args).await,
            RunCommand::Get(args) => get(context, &args).await,
            RunCommand::Logs(args) => logs::logs(context, &args).await,
            RunCommand::Cancel(args) => cancel(context, &args).await,
            RunCommand::Resolve(args) => resolve(context, &args).await,
            RunCommand::Repeat(args) => repeat::repeat(context, &args).await,
            RunCommand::Watch(args) => watch_runs(context, &args).await,
        }
    })
}

async fn list(context: &Context, args: &ListArgs) -> Result<(), Failure> {
    let parent = context.schedule(args.schedule.as_deref().unwrap_or("-"))?;
    let states = read_states(&args.states);
    let selector = args.selector.clone();
    let labels = common::Selector::parse(&selector).ok();
    let selection = Selection::of(context, args.schedule.as_slice(), labels.as_ref());
    let [from_time, to_time] = args.range.read(context, &selection).await?;
    let request = pb::ListRunsRequest {
        parent: parent.clone(),
        states: states.clone(),
        selector: selector.clone(),
        from_time,
        to_time,
        include_ended: args.range.since.is_some(),
        ..Default::default()
    };
    let client = context.client()?;
    let mut pages = Pages::new(client.clone(), request, args.limit);
    let mut listing = context.printer.listing::<RunView>("runs", text::now_millis());
    while let Some(runs) = pages.next().await? {
        listing.page(&runs)?;
    }
    let count = listing.end()?;
    if args.watch {
        let start_revision = pages.revision;
        let request = pb::WatchRunsRequest { parent, selector, states, start_revision };
        return watch::runs(context, &client, request).await;
    }
    if count == 0 {
        prose(&format!("no such runs in {parent}"));
        if args.schedule.is_none() && context.printer.is_table() {
            super::scope::explain_emptiness(context, &client, &selector, "run list").await;
        }
    } else if pages.has_more {
        prose(&format!("these are the newest {count}, and there are more: --limit 0 lists all"));
    }
    Ok(())
}

fn read_states(states: &[StateArg]) -> Vec<i32> {
    states.iter().map(|state| pb::run::State::from(*state).into()).collect()
}

async fn watch_runs(context: &Context, args: &WatchArgs) -> Result<(), Failure> {
    let parent = context.schedule(args.schedule.as_deref().unwrap_or("-"))?;
    let (states, selector) = (read_states(&args.states), args.selector.clone());
    watch::say_so(&parent);
    let request = pb::WatchRunsRequest { parent, selector, states, start_revision: 0 };
    watch::runs(context, &context.client()?, request).await
}

async fn get(context: &Context, args: &GetArgs) -> Result<(), Failure> {
    let client = context.client()?;
    let name = subject::run(context, &args.run).await?;
    let mut run = RunView::from(client.get_run(pb::GetRunRequest { name: name.clone() }).await?);
    if let Some((schedule, _)) = name.rsplit_once("/runs/") {
        // The limit of attempts is worth showing, but not worth a failure.
        let schedule = client.get_schedule(pb::GetScheduleRequest { name: schedule.to_owned() }).await.ok();
        run.attempts_max =
            schedule.map(|schedule| policies::attempts(&schedule.policies.unwrap_or_default()));
    }
    show(context, &run)
}

async fn cancel(context: &Context, args: &CancelArgs) -> Result<(), Failure> {
    let (client, mut names) = (context.client()?, Vec::new());
    for run in &args.runs {
        names.push(subject::run(context, run).await?);
    }
    let is_one = names.len() == 1;
    if !is_one && !args.request.id().is_empty() {
        return Err(Failure::usage("--request-id works with only one run"));
    }
    let cancel = async |name: &String, flags: Flags| {
        let request = pb::CancelRunRequest {
            name: name.clone(),
            reason: args.reason.clone(),
            actor: args.actor.name(),
            request_id: args.request.id(),
            validate_only: flags.validate_only,
            explain: flags.explain,
        };
        client.cancel_run(request).await
    };
    let flags = args.yes.consent(args.check.dry_run).obtain(&names, &cancel).await?;
    let mut cancelled = Vec::new();
    let mut failures = Failures::default();
    for name in names {
        match cancel(&name, flags).await.map(said).map(RunView::from).map_err(Failure::from) {
            Ok(run) if is_one => show(context, &run)?,
            Ok(run) => cancelled.push(run),
            Err(failure) => failures.add(if is_one { failure } else { failure.about(&name) }),
        }
    }
    if !is_one {
        // Print one page, so that its columns align.
        let mut listing = context.printer.listing::<RunView>("runs", text::now_millis());
        listing.page(&cancelled)?;
        listing.end()?;
    }
    args.check.remark("cancelled");
    failures.end()
}

async fn resolve(context: &Context, args: &ResolveArgs) -> Result<(), Failure> {
    use pb::resolve_run_request::Outcome;
    let outcome = match (args.did_run, args.failed) {
        (true, _) => Outcome::Succeeded,
        (false, true) => Outcome::Failed,
        // clap requires one of the three flags.
        (false, false) => Outcome::DidNotRun,
    };
    let request = pb::ResolveRunRequest {
        name: subject::run(context, &args.run).await?,
        outcome: outcome.into(),
        reason: args.reason.clone(),
        actor: args.actor.name(),
        request_id: args.request.id(),
        validate_only: args.check.dry_run,
        explain: true,
    };
    let run = RunView::from(said(context.client()?.resolve_run(request).await?));
    show(context, &run)?;
    args.check.remark("changed");
    Ok(())
}

/// Shows everything about a run.
pub(crate) fn show(context: &Context, run: &RunView) -> Result<(), Failure> {
    context.printer.one(run, &run.name, |printer| run.details(printer, text::now_millis()))
}

/// Runs of a schedule or of a namespace, page by page.
pub(crate) struct Pages {
    client: Client,
    request: Option<pb::ListRunsRequest>,
    /// Runs left to read: one more than the limit. The last one is not shown, and tells that there are more.
    left: Option<u32>,
    /// The revision of the first page.
    revision: u64,
    /// True if the limit left out runs.
    has_more: bool,
}

impl Pages {
    /// At most `limit` runs, all for 0.
    pub(crate) fn new(client: Client, request: pb::ListRunsRequest, limit: u32) -> Self {
        let left = (limit > 0).then(|| limit.saturating_add(1));
        Self { client, request: Some(request), left, revision: 0, has_more: false }
    }

    /// The next page, or `None` after the last one.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<RunView>>, Failure> {
        let Some(mut request) = self.request.take() else { return Ok(None) };
        let size = self.left.map_or(PAGE_MAX, |left| left.min(PAGE_MAX));
        request.page_size = i32::try_from(size).expect("a page is small");
        let mut page = self.client.list_runs(request.clone()).await?;
        if self.revision == 0 {
            self.revision = page.revision;
        }
        // Cut the page: a node may return fewer runs than requested, and nothing ensures that it never
        // returns more.
        page.runs.truncate(size as usize);
        if let Some(left) = &mut self.left {
            *left -= u32::try_from(page.runs.len()).expect("a page is small");
        }
        if self.left == Some(0) {
            self.has_more = page.runs.pop().is_some();
        } else if !page.next_page_token.is_empty() {
            self.request = Some(pb::ListRunsRequest { page_token: page.next_page_token, ..request });
        }
        Ok(Some(page.runs.into_iter().map(RunView::from).collect()))
    }
}
