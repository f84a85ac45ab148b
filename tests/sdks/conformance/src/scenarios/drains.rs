//! Ends of the executor.

use std::time::Duration;

use belfry_proto::v1 as pb;
use pb::completion::Result::{Failed, NotStarted, Succeeded};

use crate::book::Book;
use crate::breach::{Breach, check};
use crate::stage::{Answers, Stage};

/// The grace period of executors under test. Other scenarios play on within it after SIGTERM, on slow machines, too.
const GRACE: Duration = Duration::from_secs(10);
/// Time in which an executor ends that has nothing to do any more.
const END_WITHIN: Duration = Duration::from_secs(10);
/// Time in which an executor would end too early.
const SOON: Duration = Duration::from_millis(200);

pub(super) async fn terminated(stage: &mut Stage) -> Result<(), Breach> {
    drains(stage, Cause::Signal).await
}

pub(super) async fn drained_by_the_cluster(stage: &mut Stage) -> Result<(), Breach> {
    drains(stage, Cause::Cluster).await
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Signal,
    Cluster,
}

async fn drains(stage: &mut Stage, cause: Cause) -> Result<(), Breach> {
    let running = stage.running("wait").await?;
    stage.manners.begins = Answers::Lost;
    let grant = stage.grant("succeed", "too late");
    let asked = stage.offer(grant).await?;
    stage.until("GRANT-1", "the executor asks to begin", |book| book.of(asked).asked > 0).await?;
    match cause {
        Cause::Signal => stage.terminate(),
        Cause::Cluster => stage.drain(),
    }
    stage.until("DRAIN-1", "the executor says Drain", |book| book.draining).await?;
    let grant = stage.grant("succeed", "after the drain");
    let offered = stage.send(vec![grant]).remove(0);
    stage.until("DRAIN-1", "later offers are declined", |book| book.of(offered).declined > 0).await?;
    stage.answer(asked);
    stage.ended_by("DRAIN-1", asked, NotStarted).await?;
    if cause == Cause::Cluster {
        stage.new_leader().await?;
        stage.until("DRAIN-1", "Drain is said on the next stream, too", |book| book.draining).await?;
    }
    // All of the above can pass within one tick of the executor's timer.
    stage.pass(GRACE / 10).await?;
    let ended = stage.book.of(running).ended;
    check("DRAIN-2", ended == 0, "running code goes on", "it has ended")?;
    stage.release(running);
    stage.ended_by("DRAIN-2", running, Succeeded).await?;
    ends(stage).await
}

pub(super) async fn terminated_before_acknowledgement(stage: &mut Stage) -> Result<(), Breach> {
    stage.manners.completions = Answers::Lost;
    let grant = stage.grant("succeed", "heard late");
    let id = stage.offer(grant).await?;
    stage.reported(id, Succeeded).await?;
    stage.terminate();
    let is_early = stage.ends_within(SOON).await?;
    let expected = "the process goes on until its last completion is acknowledged";
    check("DRAIN-3", !is_early, expected, "it has ended before")?;
    stage.manners.completions = Answers::Given;
    let reports = stage.book.of(id).reports.len();
    stage.new_leader().await?;
    stage
        .until("RESULT-1", "the completion is sent again", |book| book.of(id).reports.len() > reports)
        .await?;
    ends(stage).await
}

pub(super) async fn terminated_with_long_run(stage: &mut Stage) -> Result<(), Breach> {
    let id = stage.running("wait").await?;
    stage.terminate();
    let expected = "code that outlasts the grace is told to end, and reported";
    let is_reported = |book: &Book| book.of(id).report().is_some();
    stage.within(GRACE + END_WITHIN, "DRAIN-2", expected, is_reported).await?;
    stage.ended_by("DRAIN-2", id, Failed).await?;
    let detail = stage.reported(id, Failed).await?.detail();
    check("DRAIN-2", detail == pb::completion::Detail::Killed, "the detail KILLED", detail.as_str_name())?;
    ends(stage).await
}

async fn ends(stage: &mut Stage) -> Result<(), Breach> {
    let has_ended = stage.ends_within(END_WITHIN).await?;
    let happened = format!("it goes on for more than {END_WITHIN:?}");
    check("DRAIN-3", has_ended, "the process ends once nothing is left to do", happened)
}
