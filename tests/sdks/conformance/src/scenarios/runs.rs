//! Runs without any fault.

use belfry_proto::v1 as pb;
use pb::completion::Detail;
use pb::completion::Result::{Failed, NotStarted, Succeeded};
use pb::executor_reply::Message as Reply;

use crate::book::words;
use crate::breach::{Breach, check};
use crate::stage::Stage;

pub(super) async fn succeeds(stage: &mut Stage) -> Result<(), Breach> {
    let payload = "héllo, world";
    let grant = stage.grant("succeed", payload);
    let id = stage.offer(grant).await?;
    let report = stage.reported(id, Succeeded).await?;
    check("RESULT-2", report.output_tail == payload, format!("the output {payload:?}"), words(&report))?;
    stage.until("BEGIN-1", "the code of the run starts", |book| book.of(id).began == 1).await
}

pub(super) async fn fails(stage: &mut Stage) -> Result<(), Breach> {
    let grant = stage.grant("fail", "no such table");
    let id = stage.offer(grant).await?;
    let report = stage.reported(id, Failed).await?;
    let is_whole = report.exit_code.unwrap_or(3) == 3 && report.message.contains("no such table");
    check("RESULT-2", is_whole, "the message \"no such table\", and exit code 3 or none", words(&report))
}

pub(super) async fn long_texts(stage: &mut Stage) -> Result<(), Breach> {
    let output: String = (0..20_000).map(|number| format!("{number} ")).collect();
    let grant = stage.grant("succeed", output.clone());
    let id = stage.offer(grant).await?;
    let report = stage.reported(id, Succeeded).await?;
    let is_tail = !report.output_tail.is_empty() && output.as_bytes().ends_with(&report.output_tail);
    check("RESULT-3", is_tail, "the last 64 KiB of the output", words(&report))?;
    // Each character has two bytes, so a cut at a byte may leave half of one.
    let grant = stage.grant("fail", format!("a{}", "é".repeat(2000)));
    let id = stage.offer(grant).await?;
    let report = stage.reported(id, Failed).await?;
    check("RESULT-3", report.message.contains("aé"), "the beginning of the message", words(&report))
}

pub(super) async fn second_attempt(stage: &mut Stage) -> Result<(), Breach> {
    let first = stage.grant("fail", "the first attempt");
    let second = pb::Grant { attempt: 2, handler: "succeed".to_owned(), ..first.clone() };
    let first = stage.offer(first).await?;
    stage.reported(first, Failed).await?;
    let second = stage.offer(second).await?;
    stage.reported(second, Succeeded).await?;
    stage.until("BEGIN-2", "the code starts once for each attempt", |book| book.of(second).began == 1).await
}

/// A reminder that is set again after retention has dropped its run gets a run of the same name.
pub(super) async fn name_used_again(stage: &mut Stage) -> Result<(), Breach> {
    let first = stage.grant("succeed", "");
    let second = pb::Grant { run: first.run.clone(), ..stage.grant("succeed", "") };
    let first = stage.offer(first).await?;
    stage.reported(first, Succeeded).await?;
    let id = stage.offer(second).await?;
    let expected = "a run with another `run_id` starts, although its name is known";
    stage.until("BEGIN-2", expected, |book| book.of(id).declined > 0 || book.of(id).began > 0).await?;
    check("BEGIN-2", stage.book.of(id).began > 0, expected, "it was declined")
}

pub(super) async fn blocked(stage: &mut Stage) -> Result<(), Breach> {
    let grant = stage.grant_waiting("blocked");
    let id = stage.offer(grant.clone()).await?;
    let report = stage.reported(id, NotStarted).await?;
    let says_so = report.detail() == Detail::Blocked && !report.message.is_empty();
    check("RESULT-7", says_so, "the detail BLOCKED, and a message", words(&report))?;
    stage.release(id);
    stage.book.handed_back(id);
    stage.offer(grant).await?;
    stage
        .until("RESULT-7", "the same attempt starts when it is offered again", |book| book.of(id).began == 1)
        .await?;
    stage.reported(id, Succeeded).await.map(|_| ())
}

pub(super) async fn result_unknown(stage: &mut Stage) -> Result<(), Breach> {
    fails_with(stage, "unknown", Detail::Unknown).await
}

pub(super) async fn unanswered(stage: &mut Stage) -> Result<(), Breach> {
    fails_with(stage, "unanswered", Detail::Unanswered).await
}

pub(super) async fn period_key(stage: &mut Stage) -> Result<(), Breach> {
    for given in ["the-period-of-monday", ""] {
        let grant = pb::Grant { period_key: given.to_owned(), ..stage.grant("key", "") };
        let key = if given.is_empty() { grant.idempotency_key.clone() } else { given.to_owned() };
        let id = stage.offer(grant).await?;
        let report = stage.reported(id, Failed).await?;
        check("GRANT-4", report.message.contains(&key), format!("the period key {key}"), words(&report))?;
    }
    Ok(())
}

async fn fails_with(stage: &mut Stage, handler: &str, detail: Detail) -> Result<(), Breach> {
    let grant = stage.grant(handler, "the line broke");
    let id = stage.offer(grant).await?;
    let report = stage.reported(id, Failed).await?;
    let says_so = report.detail() == detail && report.message.contains("the line broke");
    check(
        "RESULT-8",
        says_so,
        format!("the detail {}, and the message", detail.as_str_name()),
        words(&report),
    )
}

pub(super) async fn output_on_request(stage: &mut Stage) -> Result<(), Breach> {
    let id = stage.running("wait").await?;
    let fencing_token = stage.book.lease(id);
    let payload = stage.book.of(id).grant.payload.clone();
    let request = pb::OutputRequest { id: 5, run_id: id.run, fencing_token, position: 2, at_once: false };
    stage.say(Reply::OutputRequests(pb::OutputRequests { requests: vec![request] }));
    stage.until("OUTPUT-1", "an answer to the request for output", |book| !book.outputs.is_empty()).await?;
    let output = &stage.book.outputs[0];
    let is_rest = output.request_id == 5 && output.position == 2 && payload[2..].starts_with(&output.data);
    let happened = format!("{output:?}");
    check("OUTPUT-1", is_rest && !output.data.is_empty(), "the output from the position on", happened)?;
    stage.release(id);
    stage.reported(id, Succeeded).await.map(|_| ())
}
