//! Thousands of runs, while the leadership moves again and again.

use std::collections::{BTreeMap, VecDeque};

use belfry_proto::v1 as pb;

use crate::book::{Attempt, Book};
use crate::breach::{Breach, check};
use crate::stage::{Answers, Stage};

const RUNS: usize = 3000;
/// Ends of runs between two changes of the leadership.
const REIGN: usize = 500;

pub(super) async fn flood(stage: &mut Stage) -> Result<(), Breach> {
    let mut waiting: VecDeque<_> =
        (0..RUNS).map(|number| stage.grant("succeed", number.to_string())).collect();
    let mut reign_ends_at = REIGN;
    while stage.book.settled < RUNS {
        let is_done = move |settled: usize| settled >= reign_ends_at.min(RUNS);
        let has_waiting = !waiting.is_empty();
        let expected = "offers, begins and completions go on";
        stage
            .until("GRANT-2", expected, |book| is_done(book.settled) || (has_waiting && book.credits > 0))
            .await?;
        if is_done(stage.book.settled) && stage.book.settled < RUNS {
            reign_ends_at += REIGN;
            lose_begins(stage, &mut waiting).await?;
            stage.new_leader().await?;
            // The next leader offers all runs that have not begun.
            let open = stage.book.attempts().filter(|(_, attempt)| attempt.token.is_none());
            let open: BTreeMap<_, _> = open.map(|(id, attempt)| (id.run, attempt.grant.clone())).collect();
            waiting.retain(|grant| !open.contains_key(&grant.run_id));
            waiting.extend(open.into_values());
        } else {
            offer(stage, &mut waiting);
        }
    }
    let began = stage.book.attempts().map(|(_, attempt)| attempt.began as usize).sum::<usize>();
    // The last lines may still be under way. A line too many is a breach by itself.
    check("BEGIN-2", began <= RUNS, format!("{RUNS} starts"), format!("{began} starts"))
}

/// Commits the last leases of a leader, and answers none of them.
async fn lose_begins(stage: &mut Stage, waiting: &mut VecDeque<pb::Grant>) -> Result<(), Breach> {
    stage.manners.begins = Answers::Lost;
    let is_lost = |attempt: &Attempt| attempt.token.is_some() && attempt.answered == 0;
    let has_lost = |book: &Book| book.attempts().any(|(_, attempt)| is_lost(attempt));
    while !has_lost(&stage.book) && !waiting.is_empty() {
        offer(stage, waiting);
        let expected = "offers and begins go on";
        stage.until("GRANT-2", expected, |book| has_lost(book) || book.credits > 0).await?;
    }
    stage.manners.begins = Answers::Given;
    Ok(())
}

/// Offers as many runs as the executor allows.
fn offer(stage: &mut Stage, waiting: &mut VecDeque<pb::Grant>) {
    let room = usize::try_from(stage.book.credits).unwrap_or(usize::MAX).min(waiting.len());
    let grants: Vec<_> = waiting.drain(..room).collect();
    if !grants.is_empty() {
        stage.send(grants);
    }
}
