//! `belfry pool`: limits for runs that share a resource.

use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;

use belfry_sdk::{Client, ClientError, pb};
use belfry_timing::parse_duration;
use clap::{Args, Subcommand};

use super::common::{ActorArgs, Failures, schedules};
use super::documents::{self, ChangeArgs, DeleteArgs, PAGE_SIZE};
use super::values::Count;
use super::{Context, converse};
use crate::exit::{Exit, Failure};
use crate::output::prose;
use crate::output::view::PoolView;
use crate::text;

#[derive(Debug, Subcommand)]
pub(crate) enum PoolCommand {
    /// List the pools that were declared.
    List,
    /// Show a pool, and how much of it is in use.
    Get(NameArgs),
    /// Declare a pool, or change only the given fields.
    Set(SetArgs),
    /// Pause a pool, or all for maintenance. Its runs wait, and begin late after the resume. Runs in progress continue.
    Pause(PauseArgs),
    /// Resume a paused pool.
    Resume(ResumeArgs),
    /// Remove the limits of pools. An undeclared pool has none.
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// The pool.
    name: String,
}

#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// The pool.
    name: String,
    /// Maximum concurrent runs across all its executors, or none.
    #[arg(long, value_name = "N", value_parser = Count::parse)]
    slots: Option<Count>,
    /// Maximum starts per period, as in 100/1s, or none.
    #[arg(long, value_name = "N/DURATION")]
    rate: Option<Rate>,
    /// Free-text description.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct PauseArgs {
    #[command(flatten)]
    pools: WhichArgs,
    /// Reason for the pause, shown to anyone who finds the pool paused.
    #[arg(long, value_name = "TEXT")]
    reason: String,
    #[command(flatten)]
    actor: ActorArgs,
    #[command(flatten)]
    change: ChangeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ResumeArgs {
    #[command(flatten)]
    pools: WhichArgs,
    /// With --all: the reason of the pause that ends. Other pauses stay.
    #[arg(long, value_name = "TEXT", conflicts_with = "name")]
    reason: Option<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

#[derive(Debug, Args)]
struct WhichArgs {
    /// The pool.
    #[arg(required_unless_present = "all")]
    name: Option<String>,
    /// All pools. A resume needs the --reason of the pause that it ends.
    #[arg(long, conflicts_with_all = ["etag", "request_id"])]
    all: bool,
}

/// A number per period, or `none`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Rate(Option<(u32, Duration)>);

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "none" {
            return Ok(Self(None));
        }
        let refused = || "write a count and a period, as in 100/1s, or none".to_owned();
        let (count, per) = text.split_once('/').ok_or_else(refused)?;
        let count = count.trim().parse().ok().filter(|count| *count > 0).ok_or_else(refused)?;
        let per = parse_duration(per.trim()).map_err(|error| error.to_string())?;
        Ok(Self(Some((count, per))))
    }
}

impl Rate {
    fn proto(self) -> Option<pb::pool::Rate> {
        self.0.map(|(count, per)| pb::pool::Rate { count, per: Some(text::proto_duration(per)) })
    }
}

pub(crate) fn run(context: &Context, command: PoolCommand) -> Result<(), Failure> {
    converse(async {
        match command {
            PoolCommand::List => list(context).await,
            PoolCommand::Get(args) => {
                let name = context.pool(&args.name)?;
                show(context, context.client()?.get_pool(pb::GetPoolRequest { name }).await?)
            }
            PoolCommand::Set(args) => set(context, &args).await,
            PoolCommand::Pause(args) => pause(context, &args).await,
            PoolCommand::Resume(args) => resume(context, &args).await,
            PoolCommand::Delete(args) => delete(context, &args).await,
        }
    })
}

async fn list(context: &Context) -> Result<(), Failure> {
    let mut listing = context.printer.listing::<PoolView>("pools", text::now_millis());
    each_page(&context.client()?, |pools| {
        listing.page(&pools.into_iter().map(PoolView::from).collect::<Vec<_>>())
    })
    .await?;
    if listing.end()? == 0 {
        prose("no pools are declared: undeclared pools have no limits");
    }
    Ok(())
}

/// Reads all pools that were declared.
pub(crate) async fn each_page(
    client: &Client,
    take: impl FnMut(Vec<pb::Pool>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let fetch = async |page_token| {
        let page = client.list_pools(pb::ListPoolsRequest { page_size: PAGE_SIZE, page_token }).await?;
        Ok((page.pools, page.next_page_token))
    };
    documents::pages(fetch, take).await
}

async fn set(context: &Context, args: &SetArgs) -> Result<(), Failure> {
    if args.slots.is_none() && args.rate.is_none() && args.description.is_none() {
        return Err(Failure::usage(
            "nothing to change: give at least one flag, see `belfry pool set --help`",
        ));
    }
    let edit = |pool: &mut pb::Pool| {
        if let Some(slots) = args.slots {
            pool.slots = slots.get();
        }
        if let Some(rate) = args.rate {
            pool.rate = rate.proto();
        }
        if let Some(description) = &args.description {
            pool.description.clone_from(description);
        }
        Ok(())
    };
    show(context, change(context, &args.name, &args.change, edit).await?)
}

/// Refuses a name that is neither stored nor used. A pause of it would stop nothing.
async fn check_exists(context: &Context, name: &str) -> Result<(), Failure> {
    let client = context.client()?;
    // A stored pool needs no search of all schedules.
    let is_stored = !read(&client, &context.pool(name)?).await?.etag.is_empty();
    if is_stored || in_use(&client).await?.contains(text::short_name(name)) {
        return Ok(());
    }
    let why =
        format!("no schedule uses the pool {name}: check the name, or create it with `belfry pool set`");
    Err(Failure::new(Exit::NotFound, why))
}

async fn pause(context: &Context, args: &PauseArgs) -> Result<(), Failure> {
    let verdict = pb::Verdict { actor: args.actor.name(), reason: args.reason.clone(), ..Default::default() };
    let edit = |pool: &mut pb::Pool| {
        // `resume --all` must not lift the pause that a pool had before.
        if args.pools.name.is_some() || pool.pause.is_none() {
            pool.pause = Some(verdict.clone());
        }
        Ok(())
    };
    match &args.pools.name {
        Some(name) => {
            check_exists(context, name).await?;
            show(context, change(context, name, &args.change, edit).await?)?;
        }
        None => {
            let pause_one = async |name: &str| change(context, name, &args.change, &edit).await;
            change_each(context, in_use(&context.client()?).await?, pause_one).await?;
        }
    }
    let resume = args.pools.name.clone().unwrap_or_else(|| resume_all(&args.reason));
    prose(&format!(
        "Runs wait until `belfry pool resume {resume}`. By default one run then covers the instants that a schedule has missed. \
         A run with a --start-deadline expires, and is owed."
    ));
    Ok(())
}

async fn resume(context: &Context, args: &ResumeArgs) -> Result<(), Failure> {
    let resume_one = async |name: &str| {
        let (client, change) = (context.client()?, &args.change);
        let pool = read(&client, &context.pool(name)?).await?;
        if pool.pause.is_none() {
            prose("it was not paused");
            return Ok(pool);
        }
        let (etag, request_id, validate_only) =
            (change.etag(&pool.etag), change.request.id(), change.check.dry_run);
        let resumed = client
            .resume_pool(pb::ResumePoolRequest { name: pool.name, etag, request_id, validate_only })
            .await?;
        change.check.remark("changed");
        Ok(resumed)
    };
    if let Some(name) = &args.pools.name {
        check_exists(context, name).await?;
        return show(context, resume_one(name).await?);
    }
    let pauses = pauses(&context.client()?).await?;
    // Only the reason tells the pause of all pools from that of a broken one.
    let Some(reason) = &args.reason else {
        let reasons: BTreeSet<_> = pauses.iter().map(|(_, pause)| resume_all(&pause.reason)).collect();
        let commands: Vec<_> = reasons.iter().map(|flags| format!("`belfry pool resume {flags}`")).collect();
        return Err(Failure::usage(match commands[..] {
            [] => "no pool is paused".to_owned(),
            _ => format!("say which pause ends: {}", commands.join(", or ")),
        }));
    };
    let (lifted, others): (Vec<_>, Vec<_>) =
        pauses.into_iter().partition(|(_, pause)| pause.reason == *reason);
    if lifted.is_empty() {
        prose("no pool is paused with this reason");
    }
    change_each(context, lifted.into_iter().map(|(name, _)| name).collect(), resume_one).await?;
    for (name, pause) in others {
        prose(&format!(
            "{} stays paused by {}: {}",
            text::short_name(&name),
            pause.actor,
            text::shortened(&pause.reason, 200)
        ));
    }
    Ok(())
}

/// The paused pools, each with its pause.
pub(super) async fn pauses(client: &Client) -> Result<Vec<(String, pb::Verdict)>, Failure> {
    let mut all = Vec::new();
    each_page(client, |pools| {
        all.extend(pools.into_iter().filter_map(|pool| Some((pool.name, pool.pause?))));
        Ok(())
    })
    .await?;
    Ok(all)
}

/// The flags of `pool resume` that end a pause of all pools.
fn resume_all(reason: &str) -> String {
    format!("--all --reason {}", belfry_schedule::text::quoted(reason))
}

/// The pools that are declared or that a schedule names, and the pool of new schedules.
async fn in_use(client: &Client) -> Result<BTreeSet<String>, Failure> {
    let mut names = BTreeSet::from([belfry_schedule::defaults::POOL.to_owned()]);
    each_page(client, |pools| {
        names.extend(pools.iter().map(|pool| text::short_name(&pool.name).to_owned()));
        Ok(())
    })
    .await?;
    let mut pages = schedules(client, "namespaces/-");
    while let Some(page) = pages.next().await? {
        names.extend(page.into_iter().map(|schedule| schedule.pool));
    }
    Ok(names)
}

/// Changes each pool, continues after failures, and lists the changed ones.
async fn change_each(
    context: &Context,
    names: BTreeSet<String>,
    change: impl AsyncFn(&str) -> Result<pb::Pool, Failure>,
) -> Result<(), Failure> {
    let (mut changed, mut failures) = (Vec::new(), Failures::default());
    for name in names {
        match change(&name).await {
            Ok(pool) => changed.push(PoolView::from(pool)),
            Err(failure) => failures.add(failure.about(&name)),
        }
    }
    let mut listing = context.printer.listing::<PoolView>("pools", text::now_millis());
    listing.page(&changed)?;
    listing.end()?;
    failures.end()
}

async fn change(
    context: &Context,
    name: &str,
    args: &ChangeArgs,
    edit: impl Fn(&mut pb::Pool) -> Result<(), Failure>,
) -> Result<pb::Pool, Failure> {
    let (name, client) = (context.pool(name)?, context.client()?);
    let read = async || read(&client, &name).await;
    let write = async |pool: pb::Pool| {
        let pool = pb::Pool { etag: args.etag(&pool.etag), ..pool };
        let request = pb::PutPoolRequest {
            pool: Some(pool),
            request_id: args.request.id(),
            validate_only: args.check.dry_run,
        };
        client.put_pool(request).await
    };
    documents::change(args, read, edit, write).await
}

async fn read(client: &Client, name: &str) -> Result<pb::Pool, ClientError> {
    let read = client.get_pool(pb::GetPoolRequest { name: name.to_owned() }).await;
    documents::or_new(read, || pb::Pool { name: name.to_owned(), ..Default::default() })
}

async fn delete(context: &Context, args: &DeleteArgs) -> Result<(), Failure> {
    let client = context.client()?;
    let call = async |deletion: documents::Deletion| {
        let documents::Deletion { name, etag, allow_missing, validate_only, request_id } = deletion;
        client
            .delete_pool(pb::DeletePoolRequest { name, etag, allow_missing, request_id, validate_only })
            .await
    };
    documents::delete(args, |name| context.pool(name), call).await
}

fn show(context: &Context, pool: pb::Pool) -> Result<(), Failure> {
    let view = PoolView::from(pool);
    context.printer.one(&view, &view.name, |printer| view.screen(printer, text::now_millis()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_starts_and_time() {
        assert_eq!("100/1s".parse(), Ok(Rate(Some((100, Duration::from_secs(1))))));
        assert_eq!("5 / 1m30s".parse(), Ok(Rate(Some((5, Duration::from_secs(90))))));
        assert_eq!("none".parse(), Ok(Rate(None)));
        for wrong in ["100", "0/1s", "x/1s", "-1/1s", "1/", "1/x", ""] {
            assert!(wrong.parse::<Rate>().is_err(), "{wrong}");
        }
    }
}
