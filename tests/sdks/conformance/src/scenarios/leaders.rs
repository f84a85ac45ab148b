//! Leaders and nodes that change while code runs.

use std::time::Duration;

use belfry_proto::v1 as pb;
use pb::completion::Result::Succeeded;

use super::losses::forgotten;
use crate::book::{AttemptId, Book};
use crate::breach::{Breach, check};
use crate::stage::{Answers, Stage};

pub(super) async fn leadership_moves(stage: &mut Stage) -> Result<(), Breach> {
    let id = stage.running("wait").await?;
    stage.new_leader().await?;
    goes_on(stage, id).await
}

pub(super) async fn replaced_cluster(stage: &mut Stage) -> Result<(), Breach> {
    const RESTORED_UNIX_MS: i64 = 1_795_000_000_000;
    stage.manners.restored_unix_ms = RESTORED_UNIX_MS;
    stage.new_leader().await?;
    stage.fence().await?;
    stage.manners.restored_unix_ms = 0;
    stage.hang_up();
    stage.next_stream().await?;
    let (streams, expected) = (stage.book.streams, "the executor leaves the former cluster without a credit");
    stage.until("DIAL-6", expected, |book| book.credits > 0 || book.streams > streams).await?;
    check("DIAL-6", stage.book.credits == 0, expected, "it asks for offers")?;
    stage.manners.restored_unix_ms = RESTORED_UNIX_MS;
    stage.fence().await
}

pub(super) async fn mark_comes_back(stage: &mut Stage) -> Result<(), Breach> {
    stage.mark("older");
    stage.mark("newer");
    // These messages have no mark, and replace none.
    stage.fence().await?;
    stage.new_leader().await?;
    let mark = String::from_utf8_lossy(&stage.book.hello.mark).into_owned();
    check("DIAL-7", mark == "newer", "Hello has the last mark", format!("it has {mark:?}"))
}

pub(super) async fn newer_leader(stage: &mut Stage) -> Result<(), Breach> {
    let id = stage.running("wait").await?;
    let streams = stage.book.streams;
    stage.say_something_new();
    let grant = stage.grant("succeed", "on the same stream");
    let next = stage.offer(grant).await?;
    let is_over = |book: &Book| book.of(next).report().is_some() || book.streams > streams;
    stage.until("DIAL-5", "offers after a message of an unknown kind are taken", is_over).await?;
    let happened = format!("{} new streams", stage.book.streams - streams);
    check("DIAL-5", stage.book.streams == streams, "a message of an unknown kind is ignored", happened)?;
    goes_on(stage, id).await
}

pub(super) async fn node_dies(stage: &mut Stage) -> Result<(), Breach> {
    let id = stage.running("wait").await?;
    stage.crash();
    stage.next_stream().await?;
    goes_on(stage, id).await
}

pub(super) async fn redirected(stage: &mut Stage) -> Result<(), Breach> {
    let id = stage.running("wait").await?;
    // Both nodes are asked before one of them leads.
    stage.door.refuse(3);
    stage.new_leader().await?;
    goes_on(stage, id).await
}

pub(super) async fn ends_without_leader(stage: &mut Stage) -> Result<(), Breach> {
    let id = stage.running("wait").await?;
    stage.door.shut();
    stage.hang_up();
    stage.release(id);
    stage
        .until("DIAL-4", "the code goes on without a leader, to its end", |book| book.of(id).ended > 0)
        .await?;
    stage.door.refuse(0);
    stage.next_stream().await?;
    stage.reported(id, Succeeded).await.map(|_| ())
}

pub(super) async fn unknown_to_the_leader(stage: &mut Stage) -> Result<(), Breach> {
    let running = stage.running("wait").await?;
    stage.manners.begins = Answers::Lost;
    let grant = stage.grant("succeed", "never");
    let asked = stage.offer(grant).await?;
    stage.until("GRANT-1", "the executor asks to begin", |book| book.of(asked).asked > 0).await?;
    // The cluster was restored from a backup that has neither run.
    (stage.manners.begins, stage.manners.completions) = (Answers::Refused, Answers::Refused);
    stage.new_leader().await?;
    stage.until("BEGIN-3", "Begin is sent again", |book| book.of(asked).asked > 1).await?;
    stage.release(running);
    stage.reported(running, Succeeded).await?;
    (stage.manners.begins, stage.manners.completions) = (Answers::Given, Answers::Given);
    forgotten(stage, running).await
}

pub(super) async fn silent_leader(stage: &mut Stage) -> Result<(), Breach> {
    let id = stage.running("wait").await?;
    stage.manners.keep_alive = Duration::from_millis(100);
    stage.manners.answers_keep_alives = false;
    stage.new_leader().await?;
    let streams = stage.book.streams;
    let expected = "another dial, because the leader answers no KeepAlive";
    stage.until("ALIVE-2", expected, |book| book.streams > streams).await?;
    stage.manners.answers_keep_alives = true;
    stage.new_leader().await?;
    goes_on(stage, id).await
}

/// Checks that a running attempt was not told to end, and lets it end.
async fn goes_on(stage: &mut Stage, id: AttemptId) -> Result<(), Breach> {
    stage.fence().await?;
    let ended = stage.book.of(id).ended;
    check("DIAL-4", ended == 0, "code goes on when its stream ends", "the code has ended")?;
    stage.release(id);
    stage.ended_by("DIAL-4", id, Succeeded).await
}
