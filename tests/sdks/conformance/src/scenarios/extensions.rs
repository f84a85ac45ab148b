//! Code that asks for more time.

use std::time::Duration;

use belfry_proto::v1 as pb;
use pb::completion::Result::{Succeeded, TimedOut};

use crate::book::{AttemptId, Book};
use crate::breach::{Breach, check};
use crate::stage::{Stage, millis};

/// The attempt timeout. The code asks every 10 ms, so a loaded machine may stall it for nearly this long.
const TIMEOUT: Duration = Duration::from_secs(2);

async fn extending(stage: &mut Stage) -> Result<AttemptId, Breach> {
    let grant = stage.grant_waiting("extend");
    let id = stage.offer(pb::Grant { attempt_timeout_ms: millis(TIMEOUT), ..grant }).await?;
    stage.until("BEGIN-1", "the code of the run starts", |book| book.of(id).began > 0).await?;
    Ok(id)
}

pub(super) async fn extended(stage: &mut Stage) -> Result<(), Breach> {
    let id = extending(stage).await?;
    let token = stage.book.lease(id);
    let expected = "an Extension, because the code asks for more time";
    let is_over = |book: &Book| !book.extensions.is_empty() || book.of(id).report().is_some();
    stage.until("EXTEND-1", expected, is_over).await?;
    let is_within = |for_ms: u64| (1..=millis(TIMEOUT)).contains(&for_ms);
    let first = stage.book.extensions.first();
    let fits =
        first.is_some_and(|it| it.run_id == id.run && it.fencing_token == token && is_within(it.for_ms));
    check(
        "EXTEND-1",
        fits,
        format!("an Extension of this lease by at most {TIMEOUT:?}"),
        format!("{first:?}"),
    )?;
    stage.pass(TIMEOUT).await?;
    stage.new_leader().await?;
    let held = &stage.book.hello.held;
    let is_named = held.iter().any(|held| is_within(held.extended_for_ms));
    check("EXTEND-1", is_named, "Hello names the time to the new deadline", format!("{held:?}"))?;
    stage.release(id);
    stage.ended_by("EXTEND-1", id, Succeeded).await
}

pub(super) async fn extended_to_the_limit(stage: &mut Stage) -> Result<(), Breach> {
    for attempt_max in [Duration::ZERO, TIMEOUT * 3 / 2] {
        stage.manners.attempt_max = attempt_max;
        stage.new_leader().await?;
        let id = extending(stage).await?;
        stage.ended_by("EXTEND-2", id, TimedOut).await?;
        let is_allowed = !attempt_max.is_zero() || stage.book.extensions.is_empty();
        check("EXTEND-2", is_allowed, "no Extensions for a leader without `attempt_max_ms`", "one came")?;
    }
    Ok(())
}
