//! Durations, and clocks that differ.

use std::time::Duration;

use belfry_proto::v1 as pb;
use pb::completion::Result::{NotStarted, Succeeded, TimedOut};
use tokio::time::Instant;

use crate::breach::{Breach, check};
use crate::stage::{Answers, Stage, millis};

const TIMEOUT: Duration = Duration::from_millis(300);

/// 1970 and 2255: clocks of leaders that were never set.
const FAR_AWAY: [i64; 2] = [1000, 9_000_000_000_000];

fn at(unix_ms: i64, grant: pb::Grant) -> pb::Grant {
    let (nominal_unix_ms, scheduled_unix_ms, window_start_unix_ms) = (unix_ms, unix_ms, unix_ms - 1000);
    pb::Grant { nominal_unix_ms, scheduled_unix_ms, window_start_unix_ms, ..grant }
}

pub(super) async fn other_clocks(stage: &mut Stage) -> Result<(), Breach> {
    for unix_ms in FAR_AWAY {
        let grant = at(unix_ms, stage.grant("succeed", "whenever"));
        let id = stage.offer(grant).await?;
        stage.reported(id, Succeeded).await?;
    }
    Ok(())
}

pub(super) async fn attempt_timeout(stage: &mut Stage) -> Result<(), Breach> {
    for unix_ms in FAR_AWAY {
        let grant = at(unix_ms, stage.grant_waiting("wait"));
        let offered_at = Instant::now();
        let id = stage.offer(pb::Grant { attempt_timeout_ms: millis(TIMEOUT), ..grant }).await?;
        stage.ended_by("TIMEOUT-1", id, TimedOut).await?;
        let taken = stage.book.of(id).reports[0].0 - offered_at;
        check(
            "TIMEOUT-1",
            taken >= TIMEOUT,
            format!("an end after {TIMEOUT:?}"),
            format!("it came after {taken:?}"),
        )?;
    }
    Ok(())
}

pub(super) async fn late_answer(stage: &mut Stage) -> Result<(), Breach> {
    stage.manners.begins = Answers::Lost;
    let grant = stage.grant("succeed", "too late");
    let id = stage.offer(pb::Grant { lease_duration_ms: millis(TIMEOUT), ..grant }).await?;
    stage.until("GRANT-1", "the executor asks to begin", |book| book.of(id).asked > 0).await?;
    stage.pass(TIMEOUT).await?;
    stage.answer(id);
    stage.manners.begins = Answers::Given;
    stage.until("BEGIN-4", "a completion of the late lease", |book| book.of(id).report().is_some()).await?;
    stage.fence().await?;
    let (began, report) = (stage.book.of(id).began, stage.book.of(id).report().map(pb::Completion::result));
    let expected = "a lease whose answer took longer than the lease is handed back as NOT_STARTED";
    let happened = format!("{report:?}, and its code has started {began} times");
    check("BEGIN-4", began == 0 && report == Some(NotStarted), expected, happened)
}

/// The lease of runs that compute. It is many keep-alives long, so that only a blocked executor loses it.
const LEASE: Duration = Duration::from_secs(2);
const COMPUTE: Duration = Duration::from_secs(4);

pub(super) async fn computes(stage: &mut Stage) -> Result<(), Breach> {
    stage.manners.keep_alive = LEASE / 20;
    stage.new_leader().await?;
    let mut ids = Vec::new();
    for _ in 0..2 {
        let grant = stage.grant("compute", millis(COMPUTE).to_string());
        ids.push(stage.offer(pb::Grant { lease_duration_ms: millis(LEASE), ..grant }).await?);
    }
    for id in ids {
        stage.reported(id, Succeeded).await?;
    }
    Ok(())
}
