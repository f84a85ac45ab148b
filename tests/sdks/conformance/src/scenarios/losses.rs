//! Answers that get lost with their stream, and refusals.

use std::time::Duration;

use belfry_proto::v1 as pb;
use pb::completion::Result::{NotStarted, Succeeded};
use tokio::time::Instant;

use crate::book::{AttemptId, words};
use crate::breach::{Breach, check};
use crate::stage::{Answers, Stage, millis};

/// The time without a leader. An executor that does not count it reports a wrong end.
const OUTAGE: Duration = Duration::from_millis(300);

pub(super) async fn begin_answer_lost(stage: &mut Stage) -> Result<(), Breach> {
    stage.manners.begins = Answers::Lost;
    let grant = stage.grant("succeed", "once");
    let id = stage.offer(grant).await?;
    stage.until("GRANT-1", "the executor asks to begin", |book| book.of(id).asked > 0).await?;
    let asked = stage.book.of(id).asked;
    stage.manners.begins = Answers::Given;
    stage.new_leader().await?;
    let expected = "Begin is sent again on the next stream, because its answer was lost";
    stage.until("BEGIN-3", expected, |book| book.of(id).asked > asked).await?;
    stage.reported(id, Succeeded).await?;
    stage.fence().await
}

pub(super) async fn lease_lost_unheard(stage: &mut Stage) -> Result<(), Breach> {
    stage.manners.begins = Answers::Lost;
    let grant = stage.grant("succeed", "never");
    let id = stage.offer(grant).await?;
    stage.until("GRANT-1", "the executor asks to begin", |book| book.of(id).asked > 0).await?;
    stage.manners.begins = Answers::Given;
    stage.answer_as_lost(id);
    let expected = "a lease that was lost before its answer is reported as NOT_STARTED";
    stage.until("BEGIN-5", expected, |book| book.of(id).report().is_some()).await?;
    let (began, report) = (stage.book.of(id).began, stage.book.of(id).report().map(pb::Completion::result));
    let happened = format!("{report:?}, and its code has started {began} times");
    check("BEGIN-5", began == 0 && report == Some(NotStarted), expected, happened)
}

pub(super) async fn begin_refused(stage: &mut Stage) -> Result<(), Breach> {
    stage.manners.begins = Answers::Refused;
    for _ in 0..stage.book.hello.slots {
        let grant = stage.grant("succeed", "never");
        let id = stage.offer(grant).await?;
        stage.until("GRANT-1", "the executor asks to begin", |book| book.of(id).asked > 0).await?;
    }
    stage.manners.begins = Answers::Given;
    // Refused runs have left their slots. Their code has no token to write if it starts.
    stage.fence().await
}

pub(super) async fn completion_lost(stage: &mut Stage) -> Result<(), Breach> {
    stage.manners.completions = Answers::Lost;
    let offered_at = Instant::now();
    let grant = stage.grant("fail", "said again and again");
    let id = stage.offer(grant).await?;
    stage.reported(id, pb::completion::Result::Failed).await?;
    let (first_at, first) = stage.book.of(id).reports[0].clone();
    let possible = millis(first_at - offered_at);
    let happened = words(&first);
    check(
        "RESULT-4",
        first.ended_ago_ms <= possible,
        format!("an end within the last {possible} ms"),
        happened,
    )?;

    stage.door.shut();
    stage.hang_up();
    stage.pass(OUTAGE).await?;
    stage.door.refuse(0);
    repeated_on_next_stream(stage, id).await?;
    let (_, again) = &stage.book.of(id).reports[1];
    // The outage lies between the two messages.
    let grown = again.ended_ago_ms.saturating_sub(first.ended_ago_ms);
    let expected = format!("an `ended_ago_ms` that has grown by at least the outage of {OUTAGE:?}");
    check("RESULT-4", grown + 1 >= millis(OUTAGE), expected, format!("it has grown by {grown} ms"))?;

    stage.manners.completions = Answers::Given;
    stage.hang_up();
    repeated_on_next_stream(stage, id).await?;
    forgotten(stage, id).await
}

pub(super) async fn completion_refused(stage: &mut Stage) -> Result<(), Breach> {
    stage.manners.completions = Answers::Refused;
    let grant = stage.grant("succeed", "settled by a person");
    let id = stage.offer(grant).await?;
    stage.reported(id, Succeeded).await?;
    stage.manners.completions = Answers::Given;
    forgotten(stage, id).await
}

async fn repeated_on_next_stream(stage: &mut Stage, id: AttemptId) -> Result<(), Breach> {
    let reports = stage.book.of(id).reports.len();
    stage.next_stream().await?;
    let expected = "a completion without an acknowledgement is sent again on the next stream";
    stage.until("RESULT-1", expected, |book| book.of(id).reports.len() > reports).await
}

/// Checks that the executor drops a completion whose acknowledgement was sent.
pub(super) async fn forgotten(stage: &mut Stage, id: AttemptId) -> Result<(), Breach> {
    stage.fence().await?;
    let reports = stage.book.of(id).reports.len();
    stage.new_leader().await?;
    stage.fence().await?;
    let is_named = stage.book.hello.held.iter().any(|held| held.run_id == id.run);
    let again = stage.book.of(id).reports.len() - reports;
    let happened = format!("named in Hello: {is_named}, sent again: {again} times");
    check("RESULT-5", !is_named && again == 0, "an answered completion is forgotten", happened)
}
