//! The table "Results of handlers" of `proto/executors.md`, which all SDKs follow. The page is its only source.
//!
//! The name of a case is the payload of its run. Its first word says what the leader does meanwhile.

use std::time::Duration;

use belfry_proto::v1 as pb;
use pb::completion::{Detail, Result as Ending};

use crate::book::{AttemptId, words};
use crate::breach::{Breach, check};
use crate::stage::{Stage, millis};

const PAGE: &str = include_str!("../../../../../proto/executors.md");
/// The attempt timeout of late cases. On a loaded machine the code must still start within it.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The grace of a cancel, which no case uses up.
const GRACE: Duration = Duration::from_secs(30);

struct Case {
    name: &'static str,
    /// The end of the run, in the words of [`end_of`].
    end: &'static str,
}

/// The cases that one scenario plays.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Common,
    /// Some languages refuse these handlers at compile time.
    Lazy,
}

impl Case {
    fn part(&self) -> Part {
        if self.name.starts_with("lazy:") { Part::Lazy } else { Part::Common }
    }
}

pub(super) async fn table_of_results(stage: &mut Stage) -> Result<(), Breach> {
    play(stage, "table", Part::Common).await
}

pub(super) async fn lazy_results(stage: &mut Stage) -> Result<(), Breach> {
    play(stage, "lazy", Part::Lazy).await
}

async fn play(stage: &mut Stage, handler: &str, part: Part) -> Result<(), Breach> {
    let mut started = Vec::new();
    for case in cases() {
        if case.part() == part {
            started.push((start(stage, handler, &case).await?, case));
        }
    }
    assert!(!started.is_empty(), "the table has cases for each scenario");
    for (id, Case { name, end }) in started {
        let expected = format!("the case `{name}` of proto/executors.md is {end}");
        stage.until("RESULT-1", expected.clone(), |book| book.of(id).report().is_some()).await?;
        let report = stage.book.of(id).report().expect("it was just seen");
        let seen = end_of(report);
        check("RESULT-2", seen == end, expected, format!("it is {seen}: {}", words(report)))?;
    }
    Ok(())
}

async fn start(stage: &mut Stage, handler: &str, case: &Case) -> Result<AttemptId, Breach> {
    let mut grant = stage.grant(handler, case.name);
    if case.name.starts_with("late:") {
        grant.attempt_timeout_ms = millis(TIMEOUT);
    }
    if case.name == "item" {
        grant.item = "b".to_owned();
    }
    let id = stage.offer(grant).await?;
    if case.name.starts_with("cancel:") {
        stage.until("BEGIN-1", "the code of the run starts", |book| book.of(id).began > 0).await?;
        let token = stage.book.lease(id);
        stage.cancel(id, token, GRACE);
    }
    Ok(id)
}

/// Reads the rows of the table: the handler's behaviour, the end of the run, and the names of the cases.
fn cases() -> Vec<Case> {
    let (_, table) = PAGE.split_once("| cases |\n|---|---|---|\n").expect("the page has the table");
    let mut cases = Vec::new();
    for row in table.lines().take_while(|line| line.starts_with('|')) {
        let cells: Vec<&str> = row.trim_matches('|').split('|').map(str::trim).collect();
        let [_, end, names]: [&str; 3] = cells.try_into().expect("a row has three cells");
        cases.extend(names.split(", ").map(|name| Case { name: name.trim_matches('`'), end }));
    }
    cases
}

/// The end of a run with retries, if each of its attempts is reported like this one.
fn end_of(report: &pb::Completion) -> &'static str {
    match report.result() {
        Ending::Unspecified => "without a result",
        Ending::Succeeded => "SUCCEEDED",
        Ending::Cancelled => "CANCELLED",
        Ending::NotStarted => "DUE again",
        Ending::TimedOut => "retried, then TIMED_OUT",
        Ending::Failed => match (report.detail(), report.non_retryable) {
            (Detail::Unknown, _) | (Detail::Unanswered, true) => "UNKNOWN",
            (Detail::Unanswered, false) => "retried, then UNKNOWN",
            (_, true) => "FAILED",
            (_, false) => "retried, then FAILED",
        },
    }
}
