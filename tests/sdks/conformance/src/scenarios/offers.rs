//! Offers that are repeated, or that an executor cannot take.

use belfry_proto::v1 as pb;
use pb::completion::Result::Succeeded;

use crate::breach::{Breach, check};
use crate::stage::Stage;

pub(super) async fn unknown_handler(stage: &mut Stage) -> Result<(), Breach> {
    // Each of them uses credit up, which an executor has to give back.
    for _ in 0..=stage.book.hello.slots {
        let grant = stage.grant("unheard-of", "");
        let id = stage.offer(grant).await?;
        let expected = "an offer for an unknown handler is declined";
        stage.until("GRANT-1", expected, |book| book.of(id).declined > 0).await?;
    }
    stage.fence().await
}

pub(super) async fn other_namespace(stage: &mut Stage) -> Result<(), Breach> {
    let mut grant = stage.grant("succeed", "");
    grant.run = grant.run.replacen("conformance", "unheard-of", 1);
    let id = stage.offer(grant).await?;
    let expected = "an offer of another namespace is declined";
    stage.until("GRANT-3", expected, |book| book.of(id).declined > 0 || book.of(id).began > 0).await?;
    check("GRANT-3", stage.book.of(id).began == 0, expected, "its code has started")?;
    stage.fence().await
}

pub(super) async fn full(stage: &mut Stage) -> Result<(), Breach> {
    let slots = stage.book.hello.slots;
    let mut running = Vec::new();
    for _ in 0..slots {
        running.push(stage.running("wait").await?);
    }
    let credits = stage.book.credits;
    check("GRANT-2", credits == 0, format!("no credit while {slots} slots are taken"), credits.to_string())?;
    let grant = stage.grant("succeed", "one too many");
    let id = stage.send(vec![grant]).remove(0);
    stage.until("GRANT-1", "an offer beyond the slots is declined", |book| book.of(id).declined > 0).await?;
    stage.release(running[0]);
    stage.reported(running[0], Succeeded).await?;
    // The slot that has become free takes another run.
    stage.fence().await
}

pub(super) async fn offered_twice(stage: &mut Stage) -> Result<(), Breach> {
    let grant = stage.grant_waiting("wait");
    stage.until("GRANT-2", "credit for two offers", |book| book.credits > 1).await?;
    let id = stage.send(vec![grant.clone(), grant.clone()]).remove(0);
    stage.until("BEGIN-1", "the code of the run starts", |book| book.of(id).began > 0).await?;
    stage.send(vec![grant.clone()]);
    stage.fence().await?;
    stage.release(id);
    stage.reported(id, Succeeded).await?;
    // An offer that was under way when the run ended. Its Begin would be refused.
    stage.send(vec![grant]);
    stage.fence().await
}

pub(super) async fn answered_twice(stage: &mut Stage) -> Result<(), Breach> {
    let id = stage.running("wait").await?;
    stage.answer(id);
    stage.fence().await?;
    stage.release(id);
    stage.reported(id, Succeeded).await?;
    stage.fence().await
}
