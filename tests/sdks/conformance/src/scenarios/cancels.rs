//! Cancels.

use std::time::Duration;

use belfry_proto::v1 as pb;
use pb::completion::Result::{Cancelled, Failed, Succeeded};

use crate::book::AttemptId;
use crate::breach::{Breach, check};
use crate::stage::{Answers, Stage};

const HOUR: Duration = Duration::from_secs(3600);
const SHORT: Duration = Duration::from_millis(50);
/// Time that an executor has to end code after the grace, if it can end code at all.
const LAST_WORDS: Duration = Duration::from_secs(5);
/// Time in which code that goes on would see that it may end. It looks every 10 milliseconds.
const SEEN_WITHIN: Duration = Duration::from_millis(100);

pub(super) async fn cancelled(stage: &mut Stage) -> Result<(), Breach> {
    let id = stage.running("wait").await?;
    let token = stage.book.lease(id);
    stage.cancel(id, token, HOUR);
    stage.ended_by("CANCEL-2", id, Cancelled).await?;
    stage.until("CANCEL-2", "the code is told, and ends by itself", |book| book.of(id).ended > 0).await
}

pub(super) async fn cancelled_by_next_leader(stage: &mut Stage) -> Result<(), Breach> {
    let id = stage.running("wait").await?;
    stage.new_leader().await?;
    let token = stage.book.lease(id);
    stage.cancel(id, token, HOUR);
    stage.cancel(id, token, HOUR);
    stage.ended_by("CANCEL-2", id, Cancelled).await
}

pub(super) async fn cancelled_before_begin(stage: &mut Stage) -> Result<(), Breach> {
    stage.manners.begins = Answers::Lost;
    let grant = stage.grant_waiting("wait");
    let id = stage.offer(grant).await?;
    stage.until("GRANT-1", "the executor asks to begin", |book| book.of(id).asked > 0).await?;
    let token = stage.book.lease(id);
    stage.cancel(id, token, HOUR);
    stage.answer(id);
    stage.manners.begins = Answers::Given;
    let expected = "a completion of the lease that was cancelled";
    stage.until("CANCEL-3", expected, |book| book.of(id).report().is_some()).await?;
    stage.fence().await?;
    let began = stage.book.of(id).began;
    check(
        "CANCEL-3",
        began == 0,
        "code that was cancelled before its lease does not start",
        "it has started",
    )?;
    stage.ended_by("CANCEL-3", id, Cancelled).await
}

pub(super) async fn older_token(stage: &mut Stage) -> Result<(), Breach> {
    let second = pb::Grant { attempt: 2, ..stage.grant_waiting("wait") };
    let first = pb::Grant { attempt: 1, handler: "fail".to_owned(), ..second.clone() };
    let first = stage.offer(first).await?;
    stage.reported(first, Failed).await?;
    let older = stage.book.lease(first);
    let other = stage.running("wait").await?;
    let second = stage.offer(second).await?;
    stage.until("BEGIN-2", "the second attempt starts", |book| book.of(second).began > 0).await?;
    stage.cancel(second, older, Duration::ZERO);
    stage.cancel(other, older, Duration::ZERO);
    stage.fence().await?;
    let ended = stage.book.of(second).ended + stage.book.of(other).ended;
    check("CANCEL-1", ended == 0, "a cancel with the token of a former lease is ignored", "code has ended")?;
    stage.release(second);
    stage.release(other);
    stage.ended_by("CANCEL-1", second, Succeeded).await?;
    stage.ended_by("CANCEL-1", other, Succeeded).await
}

pub(super) async fn cancelled_after_end(stage: &mut Stage) -> Result<(), Breach> {
    stage.manners.completions = Answers::Lost;
    let grant = stage.grant("succeed", "done");
    let id = stage.offer(grant).await?;
    stage.reported(id, Succeeded).await?;
    let token = stage.book.lease(id);
    stage.cancel(id, token, Duration::ZERO);
    stage.manners.completions = Answers::Given;
    stage.new_leader().await?;
    stage.cancel(id, token, Duration::ZERO);
    // The completion that comes again must be equal to the first one.
    stage.until("RESULT-1", "the completion is sent again", |book| book.of(id).reports.len() > 1).await?;
    stage.cancel(id, token, Duration::ZERO);
    stage.fence().await
}

pub(super) async fn ignores_cancel(stage: &mut Stage) -> Result<(), Breach> {
    let id = stage.running("stubborn").await?;
    let token = stage.book.lease(id);
    stage.cancel(id, token, SHORT);
    if !is_ended_by_force(stage, id).await? {
        return Ok(());
    }
    // The first grace is no reason to wait for the end of the second, shorter one.
    let id = stage.running("stubborn").await?;
    let token = stage.book.lease(id);
    stage.cancel(id, token, HOUR);
    stage.cancel(id, token, SHORT);
    let is_ended = is_ended_by_force(stage, id).await?;
    check("CANCEL-4", is_ended, "a second cancel shortens the grace", "the code went on after it")
}

/// Waits until the executor has ended code that ignores its cancel. Returns false if it cannot: then it must say nothing
/// until the code has ended by itself.
async fn is_ended_by_force(stage: &mut Stage, id: AttemptId) -> Result<bool, Breach> {
    let deadline = tokio::time::Instant::now() + LAST_WORDS;
    while stage.book.of(id).report().is_none() && tokio::time::Instant::now() < deadline {
        stage.pass(SHORT).await?;
    }
    let is_ended = stage.book.of(id).report().is_some();
    stage.release(id);
    if is_ended {
        stage.ended_by("CANCEL-2", id, Cancelled).await?;
        stage.pass(SEEN_WITHIN).await?;
        let ended = stage.book.of(id).ended;
        check("RESULT-6", ended == 0, "a completion once the code has ended", "the code went on after it")?;
    } else {
        stage
            .until("RESULT-1", "a completion once the code has ended", |book| book.of(id).report().is_some())
            .await?;
    }
    Ok(is_ended)
}
