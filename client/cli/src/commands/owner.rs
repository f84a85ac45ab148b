//! `belfry owner`: the services that declare schedules, and their versions.

use belfry_core::owner::OWNER_LABEL;
use belfry_sdk::{Client, pb};
use clap::{Args, Subcommand};

use super::common::{CheckArgs, RequestArgs, schedules};
use super::documents::{self, PAGE_SIZE};
use super::schedule::verbs::delete_listed;
use super::{Context, converse};
use crate::exit::Failure;
use crate::names::{self, Noun};
use crate::output::view::{DeclarationView, OwnerView};
use crate::output::{prose, warning};
use crate::text;

#[derive(Debug, Subcommand)]
pub(crate) enum OwnerCommand {
    /// List the owners, with the versions in force.
    List,
    /// Show an owner: its versions, its schedules, and the edits that were made to them.
    Get {
        /// The owner.
        name: String,
    },
    /// Put a kept version in force, as after a roll-back.
    Use(UseArgs),
    /// Forget an owner and its versions. By default its schedules keep running.
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// The owner.
    name: String,
    /// Also delete its schedules and their waiting work, as after a return to another timer. Reminders stay.
    #[arg(long, conflicts_with = "request_id")]
    with_schedules: bool,
    /// Do not ask for confirmation.
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

#[derive(Debug, Args)]
pub(crate) struct UseArgs {
    /// The owner.
    name: String,
    /// One of the versions that `belfry owner get` lists.
    #[arg(value_name = "VERSION")]
    number: u64,
    /// Also undo the edits that were made to its schedules. Pauses stay.
    #[arg(long)]
    reset: bool,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

pub(crate) fn run(context: &Context, command: OwnerCommand) -> Result<(), Failure> {
    converse(async {
        match command {
            OwnerCommand::List => list(context).await,
            OwnerCommand::Get { name } => get(context, &name).await,
            OwnerCommand::Use(args) => use_version(context, &args).await,
            OwnerCommand::Delete(args) => delete(context, &args).await,
        }
    })
}

async fn list(context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let mut listing = context.printer.listing::<OwnerView>("owners", text::now_millis());
    let fetch = async |page_token| {
        let request = pb::ListOwnersRequest { parent: context.parent(), page_size: PAGE_SIZE, page_token };
        let page = client.list_owners(request).await?;
        Ok((page.owners, page.next_page_token))
    };
    let show =
        |owners: Vec<pb::Owner>| listing.page(&owners.into_iter().map(OwnerView::from).collect::<Vec<_>>());
    documents::pages(fetch, show).await?;
    if listing.end()? == 0 {
        prose("no owners: `declare` in an SDK creates one, and so does `belfry apply --owner`");
    }
    Ok(())
}

async fn get(context: &Context, typed: &str) -> Result<(), Failure> {
    let name = context.named(Noun::Owner, typed)?;
    let owner = OwnerView::from(context.client()?.get_owner(pb::GetOwnerRequest { name }).await?);
    context.printer.one(&owner, &owner.name, |printer| owner.screen(printer, text::now_millis()))
}

async fn use_version(context: &Context, args: &UseArgs) -> Result<(), Failure> {
    let name = context.named(Noun::Owner, &args.name)?;
    let request = pb::UseOwnerVersionRequest {
        name: name.clone(),
        version: args.number,
        reset: args.reset,
        request_id: args.request.id(),
        validate_only: args.check.dry_run,
        explain: true,
    };
    show(context, &name, context.client()?.use_owner_version(request).await?)?;
    args.check.remark("changed");
    Ok(())
}

async fn delete(context: &Context, args: &DeleteArgs) -> Result<(), Failure> {
    let name = context.named(Noun::Owner, &args.name)?;
    let validate_only = args.check.dry_run;
    let request = pb::DeleteOwnerRequest { name: name.clone(), request_id: args.request.id(), validate_only };
    let client = context.client()?;
    if args.with_schedules {
        // The node refuses this while the service runs. The owner goes last, so that the command can be repeated.
        client.delete_owner(pb::DeleteOwnerRequest { validate_only: true, ..request.clone() }).await?;
        let (declared, ensured) = schedules_of(&client, &name).await?;
        if let Some(first) = ensured.first() {
            warning(&format!(
                "{} schedule(s) from `ensure` go too, such as {}. No deploy brings them back, unless its code sets each of them again",
                ensured.len(),
                names::shown(first)
            ));
        }
        delete_listed(&client, [declared, ensured].concat(), args.yes, validate_only).await?;
    }
    client.delete_owner(request).await?;
    let verb = if validate_only { "would delete" } else { "deleted" };
    let rest = if args.with_schedules {
        "its next deploy creates the schedules that it declares"
    } else {
        "its schedules stay"
    };
    prose(&format!("{verb} {name}; {rest}"));
    args.check.remark("deleted");
    Ok(())
}

/// The schedules that an owner has declared, and the recurring ones that its processes have set.
async fn schedules_of(client: &Client, owner: &str) -> Result<(Vec<String>, Vec<String>), Failure> {
    let (parent, owner) = owner.rsplit_once("/owners/").unwrap_or_default();
    let is_ensured = |it: &pb::Schedule| {
        it.labels.get(OWNER_LABEL).is_some_and(|label| label == owner)
            && !it.timing.as_ref().is_some_and(belfry_schedule::is_one_off)
    };
    let (mut declared, mut ensured, mut pages) = (Vec::new(), Vec::new(), schedules(client, parent));
    while let Some(page) = pages.next().await? {
        for schedule in page {
            match schedule.status.as_ref().and_then(|status| status.ownership.as_ref()) {
                Some(ownership) if ownership.owner == owner => declared.push(schedule.name),
                None if is_ensured(&schedule) => ensured.push(schedule.name),
                Some(_) | None => {}
            }
        }
    }
    Ok((declared, ensured))
}

/// Prints the result of a declaration, or its plan.
pub(super) fn show(context: &Context, owner: &str, mut declaration: pb::Declaration) -> Result<(), Failure> {
    let consequences = declaration.consequences.take();
    let view = DeclarationView::from(declaration);
    context.printer.one(&view, owner, |printer| view.table(printer))?;
    super::consequences::say(consequences.as_ref());
    view.warnings.iter().for_each(|sentence| warning(sentence));
    if !view.applied {
        prose(&format!("this version is not new: {} stays at version {}", names::shown(owner), view.version));
    }
    Ok(())
}
