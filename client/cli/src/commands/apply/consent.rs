//! The consequences of an apply, before anything is written.

use std::time::Instant;

use belfry_apply::{Document, Mode, differences, in_calls, update};
use belfry_sdk::{Client, ClientError, pb};
use prost::Message as _;

use crate::commands::consequences::{Answer as _, has_checked_enough, not_checked};
use crate::commands::schedule::deletion::Order;

/// Checks the documents that change a calendar or a schedule, or create one. The write itself reports those that are refused.
pub(super) async fn of_edits(
    client: &Client,
    documents: &[Document],
) -> Result<Vec<pb::Consequences>, ClientError> {
    let mode = Mode::check(documents);
    let mut checks = Vec::new();
    for declared in in_calls(documents.iter().filter_map(Document::schedule), |schedule| schedule.name.len())
    {
        let stored = client.batch_get_schedules(declared.iter().map(|it| it.name.clone()).collect()).await?;
        for (declared, stored) in declared.into_iter().zip(stored) {
            if stored.ok().is_none_or(|stored| !differences(declared, &stored).is_empty()) {
                checks.push(update(declared.clone(), &mode));
            }
        }
    }
    let mut all: Vec<pb::Consequences> = Vec::new();
    for document in documents.iter().filter(|document| matches!(document, Document::Calendar(_))) {
        if let Ok((_, Document::Calendar(mut checked))) = belfry_apply::made(client, document, &mode).await {
            all.extend(checked.take_consequences());
        }
    }
    let began = Instant::now();
    let count = checks.len();
    let mut done = 0;
    for checks in in_calls(checks, pb::UpdateScheduleRequest::encoded_len) {
        // Most checks are cheap, so they go on until the node cuts one short. The person is asked then in any case.
        if has_checked_enough(done, began) && all.iter().any(|consequences| consequences.incomplete) {
            all.push(not_checked(count - done));
            break;
        }
        done += checks.len();
        let checked = client.batch_update_schedules(checks).await?;
        all.extend(checked.into_iter().filter_map(|checked| checked.ok()?.take_consequences()));
    }
    Ok(all)
}

/// Checks the deletions of `--prune`. They come last, when no document names these schedules any more.
pub(super) async fn of_pruning(client: &Client, surplus: &[String]) -> Vec<pb::Consequences> {
    Order::read(client, surplus)
        .await
        .consequences(client, &pb::DeleteScheduleRequest::default(), |_| true)
        .await
}
