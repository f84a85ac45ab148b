//! `belfry archive`: copies ended runs and the audit into files, which retention waits for.

mod export;
mod folder;

use belfry_core::archive::ALL_NAMESPACES;
use belfry_sdk::pb;
use clap::{Args, Subcommand};

use super::common::{CheckArgs, RequestArgs};
use super::documents::{self, PAGE_SIZE};
use super::{Context, converse};
use crate::exit::Failure;
use crate::output::prose;
use crate::output::view::ArchiveView;
use crate::text;

#[derive(Debug, Subcommand)]
pub(crate) enum ArchiveCommand {
    /// Write ended runs and the audit into a folder, as JSON lines by day. Each export continues the one before.
    ///
    /// The first export registers the archive, and retention then waits for it. It has all namespaces, or that of -N.
    Export(export::ExportArgs),
    /// List the registered archives, and say which are behind.
    List,
    /// Forget an archive, so that retention stops waiting for it. Its files stay, and cannot be continued.
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// The archive, as `belfry archive list` shows it.
    name: String,
    #[command(flatten)]
    check: CheckArgs,
    #[command(flatten)]
    request: RequestArgs,
}

pub(crate) fn run(context: &Context, command: ArchiveCommand) -> Result<(), Failure> {
    converse(async {
        match command {
            ArchiveCommand::Export(args) => export::run(context, &args).await,
            ArchiveCommand::List => list(context).await,
            ArchiveCommand::Delete(args) => delete(context, &args).await,
        }
    })
}

/// The namespace that the user has named, or else all of them.
fn namespace(context: &Context) -> &str {
    if context.global.names_namespace { &context.global.namespace } else { ALL_NAMESPACES }
}

/// The resource name for `NAME`, `NAMESPACE/NAME`, or a resource name.
fn resource_name(context: &Context, typed: &str) -> String {
    match typed.split('/').collect::<Vec<_>>()[..] {
        [name] => format!("namespaces/{}/archives/{name}", namespace(context)),
        [namespace, name] => format!("namespaces/{namespace}/archives/{name}"),
        _ => typed.to_owned(),
    }
}

async fn list(context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let mut listing = context.printer.listing::<ArchiveView>("archives", text::now_millis());
    let fetch = async |page_token| {
        let parent = format!("namespaces/{}", namespace(context));
        let page = client
            .list_archives(pb::ListArchivesRequest { parent, page_size: PAGE_SIZE, page_token })
            .await?;
        Ok((page.archives, page.next_page_token))
    };
    let show =
        |page: Vec<pb::Archive>| listing.page(&page.into_iter().map(ArchiveView::from).collect::<Vec<_>>());
    documents::pages(fetch, show).await?;
    if listing.end()? == 0 {
        prose("no archives: `belfry archive export FOLDER` begins one");
    }
    Ok(())
}

async fn delete(context: &Context, args: &DeleteArgs) -> Result<(), Failure> {
    let (name, validate_only) = (resource_name(context, &args.name), args.check.dry_run);
    let request =
        pb::DeleteArchiveRequest { name: name.clone(), request_id: args.request.id(), validate_only };
    context.client()?.delete_archive(request).await?;
    prose(&format!("{} {name}; its files stay", if validate_only { "would delete" } else { "deleted" }));
    args.check.remark("deleted");
    Ok(())
}
