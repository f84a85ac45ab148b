//! `belfry audit`: the changes that callers made.

use std::time::Duration;

use belfry_sdk::{Client, pb};
use clap::Args;

use super::documents::{self, PAGE_SIZE};
use super::{Context, converse, watch};
use crate::exit::Failure;
use crate::output::view::ChangeView;
use crate::output::{Row as _, prose};
use crate::text;

/// Time between two questions for new changes.
const ASKED_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    /// Only changes by this account, or by this person or subject of a login.
    #[arg(long, value_name = "ACCOUNT")]
    by: Option<String>,
    /// Only changes within this duration before now.
    #[arg(long, value_name = "DURATION", default_value = "7d", value_parser = belfry_timing::parse_duration)]
    since: Duration,
    /// Print the oldest change first, and follow new ones until interrupted.
    #[arg(short = 'w', long)]
    watch: bool,
}

pub(crate) fn run(context: &Context, args: &AuditArgs) -> Result<(), Failure> {
    converse(async {
        let client = context.client()?;
        let now = text::now_millis();
        let since = i64::try_from(args.since.as_millis()).unwrap_or(i64::MAX);
        let request = pb::ListChangesRequest {
            parent: if context.global.names_namespace { context.parent() } else { "namespaces/-".to_owned() },
            caller: args.by.clone().unwrap_or_default(),
            start_time: Some(text::timestamp(now.saturating_sub(since).max(0))),
            ..Default::default()
        };
        if args.watch {
            return follow(context, &client, request).await;
        }
        let mut listing = context.printer.listing::<ChangeView>("changes", now);
        each_page(&client, &request, |changes| {
            listing.page(&changes.into_iter().map(ChangeView::from).collect::<Vec<_>>())
        })
        .await?;
        if listing.end()? == 0 {
            prose(&format!("no changes within {}", belfry_timing::format_duration(args.since)));
        }
        Ok(())
    })
}

/// Reads all changes that a request selects, the newest first.
pub(crate) async fn each_page(
    client: &Client,
    request: &pb::ListChangesRequest,
    take: impl FnMut(Vec<pb::Change>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let fetch = async |page_token| {
        let request = pb::ListChangesRequest { page_size: PAGE_SIZE, page_token, ..request.clone() };
        let page = client.list_changes(request).await?;
        Ok((page.changes, page.next_page_token))
    };
    documents::pages(fetch, take).await
}

/// A time from which on all later changes are found: the clocks of two leaders differ.
fn before(time: prost_types::Timestamp) -> prost_types::Timestamp {
    prost_types::Timestamp { seconds: time.seconds - 60, ..time }
}

async fn follow(
    context: &Context,
    client: &Client,
    mut request: pb::ListChangesRequest,
) -> Result<(), Failure> {
    watch::say_so("changes");
    let mut rows = watch::Changes::new(context.printer, ChangeView::headers(context.printer.is_wide()));
    let mut shown = 0;
    loop {
        let mut new = Vec::new();
        each_page(client, &request, |changes| {
            new.extend(changes.into_iter().filter(|change| change.id >= shown));
            Ok(())
        })
        .await?;
        for change in new.into_iter().rev().map(ChangeView::from) {
            (shown, request.start_time) = (change.id + 1, change.change_time.map(before));
            rows.print(&change, &change.resource, change.cells(context.printer.is_wide(), 0))?;
        }
        tokio::time::sleep(ASKED_EVERY).await;
    }
}
