//! Committers gather the begins and completions of all executors into log entries.
//!
//! Each committer has one proposal under way. Requests that arrive meanwhile, or shortly after a small commit
//! ([`pace`]), share the next one. A single begin is thus committed at once, and a storm in entries of
//! thousands. No run costs a consensus round or a sync of its own.
//!
//! The messages of one executor that share an entry get one answer. Its runs then begin together, so that their ends
//! can share a message again.
//!
//! A message costs as much as several runs, so a busy leader needs large ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use arcstr::ArcStr;
use belfry_core::command::{
    Action, Begin, BeginGroup, BeginResult, Command, Completion, CompletionResult, Outcome,
};
use belfry_core::{AttemptNo, State, UnixMillis};
use belfry_proto::v1 as pb;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::dispatch::SessionId;
use super::dispatch_loop::Event;
use super::endings::{self, EndedAttempt, RunNames};
use super::inbox::Inbox;
use super::ledger::is_frozen;
use super::session::Outbox;
use super::{Shared, pace};
use crate::raft::{BulkTurn, Haste};

/// Time between two looks at whether runs may begin again.
const PROOF_LOOK_EVERY: std::time::Duration = std::time::Duration::from_millis(50);

/// Approximate bytes of one log entry. An entry must always fit a message between nodes.
pub(super) const ENTRY_BYTES_MAX: usize = 1 << 20;

/// Begins asked for by one executor in one message.
pub(super) struct BeginBatch {
    pub(super) session: SessionId,
    pub(super) executor: ArcStr,
    /// The display name of the executor.
    pub(super) executor_name: ArcStr,
    pub(super) begins: Vec<Begin>,
    pub(super) outbox: Outbox,
}

/// Completions reported by one executor in one message.
pub(super) struct CompletionBatch {
    pub(super) session: SessionId,
    pub(super) completions: Vec<Completion>,
    /// The time of arrival. The wait for the commit is added to the age of each completion.
    pub(super) received_at: UnixMillis,
    pub(super) turn: BulkTurn,
    pub(super) outbox: Outbox,
}

impl BeginBatch {
    pub(super) fn weight_bytes(&self) -> usize {
        self.executor.len() + self.executor_name.len() + size_of_val(&*self.begins)
    }
}

impl CompletionBatch {
    pub(super) fn weight_bytes(&self) -> usize {
        self.completions.iter().map(|completion| completion.report.weight_bytes() as usize).sum()
    }
}

/// Commits begins until the reign ends.
pub(super) async fn run_begins(
    shared: Arc<Shared>,
    mut batches: Inbox<BeginBatch>,
    events: mpsc::Sender<Event>,
) {
    while let Some(taken) = batches.take().await {
        // MARK-3: an executor may ask for an offer of the lost history.
        while !shared.marks.let_offer() {
            tokio::time::sleep(PROOF_LOOK_EVERY).await;
        }
        let pace = pace::BEGINS.begin();
        let size = taken.iter().map(|batch| batch.begins.len()).sum();
        let max = shared.limits.begin_batch_max;
        for batch in split(taken, max, |batch| batch.begins.len()) {
            for batch in split(joined(batch), ENTRY_BYTES_MAX, BeginBatch::weight_bytes) {
                commit_begins(&shared, batch, &events).await;
            }
        }
        pace.rest(size).await;
    }
}

/// Adds the later batches of each session to its first one.
fn joined(batches: Vec<BeginBatch>) -> Vec<BeginBatch> {
    let (mut joined, mut places) = (Vec::<BeginBatch>::new(), BTreeMap::new());
    for batch in batches {
        let place = *places.entry(batch.session).or_insert(joined.len());
        match joined.get_mut(place) {
            Some(first) => first.begins.extend(batch.begins),
            None => joined.push(batch),
        }
    }
    joined
}

async fn commit_begins(shared: &Shared, batch: Vec<BeginBatch>, events: &mpsc::Sender<Event>) {
    let mut groups: Vec<_> = batch
        .iter()
        .map(|batch| BeginGroup {
            executor: batch.executor.clone(),
            executor_name: batch.executor_name.clone(),
            begins: batch.begins.clone(),
        })
        .collect();
    let now = shared.clock.now();
    shared.replica.read(|state| void_frozen(state, shared, &mut groups, now));
    let command = Command { now, request: None, note: None, action: Action::Begin(groups) };
    let Some(Outcome::Begun(results)) = shared.propose("begin", &command).await else {
        // Do not answer: this node does not know whether the begins were committed. The
        // executor dials again and repeats its request. If it does not return, and nothing was
        // committed, the runs go to other executors.
        for batch in batch {
            batch.outbox.end();
            let runs = batch.begins.iter().map(|begin| begin.run).collect();
            if events.send(Event::Refused { session: batch.session, runs }).await.is_err() {
                return;
            }
        }
        return;
    };
    let begins = batch.iter().flat_map(|batch| &batch.begins);
    observe(shared, begins.zip(&results), command.now);
    // No run starts before its executor can prove that it has begun.
    shared.marks.renew(&shared.replica, command.now);
    let mut results = results.into_iter();
    for batch in batch {
        let mut refused = Vec::new();
        let replies = batch
            .begins
            .iter()
            .zip(results.by_ref())
            .map(|(begin, result)| {
                let (fencing_token, lost_fencing_token) = match result {
                    BeginResult::Begun { token, .. } => (token.0, 0),
                    BeginResult::Lost { token } => (0, token.0),
                    BeginResult::Refused => (0, 0),
                };
                if fencing_token == 0 {
                    refused.push(begin.run);
                }
                pb::BeginReply { run_id: begin.run.0, fencing_token, lost_fencing_token }
            })
            .collect();
        let replies = pb::executor_reply::Message::BeginReplies(pb::BeginReplies { replies });
        batch.outbox.send_marked(replies, shared.marks.newest());
        if !refused.is_empty() {
            shared.metrics.count_begins_refused(refused.len() as u64);
            let (at, now) = (shared.clock.now(), Instant::now());
            shared.replica.read(|state| shared.right_of_way.note_refused(state, &refused, at, now));
            // The dispatcher offers a refused run again if it may still begin.
            let event = Event::Refused { session: batch.session, runs: refused };
            if events.send(event).await.is_err() {
                return;
            }
        }
    }
}

/// Voids the begins of runs that were offered before their freeze began (FREEZE-2). Attempts count from 1, so the state
/// machine refuses them, and the executor gets the same answer as for any other refusal.
fn void_frozen(state: &State, shared: &Shared, groups: &mut [BeginGroup], now: UnixMillis) {
    if !state.uses_calendars() {
        return;
    }
    for begin in groups.iter_mut().flat_map(|group| &mut group.begins) {
        if is_frozen(state, &shared.timings, begin.run, now) {
            begin.attempt = AttemptNo(0);
        }
    }
}

/// Counts attempts that began at a time. The latest of them shows its trace beside its lateness, if it has one.
fn observe<'a>(shared: &Shared, results: impl Iterator<Item = (&'a Begin, &'a BeginResult)>, at: UnixMillis) {
    let begun = results.filter_map(|(begin, result)| match result {
        BeginResult::Begun { lateness, again: false, .. } => Some((begin.run, *lateness)),
        BeginResult::Begun { again: true, .. } | BeginResult::Lost { .. } | BeginResult::Refused => None,
    });
    let begun: Vec<_> = begun.collect();
    let latest =
        if shared.traces.are_on() { begun.iter().max_by_key(|(_, lateness)| *lateness) } else { None };
    let trace = latest.and_then(|(run, _)| {
        let names = shared.replica.read(|state| RunNames::of(shared, state, state.run(*run)?));
        Some((*run, names?.trace_id?))
    });
    for (run, lateness) in &begun {
        let trace = trace.as_ref().filter(|(latest, _)| latest == run).map(|(_, id)| id.as_str());
        shared.metrics.observe_begin(*lateness, trace.map(|id| (id, at)));
    }
}

/// Commits completions until the reign ends.
pub(super) async fn run_completions(
    shared: Arc<Shared>,
    mut batches: Inbox<CompletionBatch>,
    events: mpsc::Sender<Event>,
) {
    while let Some(taken) = batches.take().await {
        let pace = pace::COMPLETIONS.begin();
        let runs: Vec<_> = taken.iter().flat_map(|batch| &batch.completions).map(|ended| ended.run).collect();
        let haste = shared.replica.read(|state| pace::haste_of_completions(state, shared.clock.now(), &runs));
        let max = shared.limits.complete_batch_max;
        for batch in split(taken, max, |batch| batch.completions.len()) {
            for batch in split(batch, ENTRY_BYTES_MAX, CompletionBatch::weight_bytes) {
                commit_completions(&shared, batch, haste).await;
                // Wake the dispatcher even if the commit failed. A run that waits for a slot must
                // not wait for the next completion.
                if events.send(Event::Completed).await.is_err() {
                    return;
                }
            }
        }
        pace.rest(runs.len()).await;
    }
}

async fn commit_completions(shared: &Shared, mut batch: Vec<CompletionBatch>, haste: Haste) {
    let _turns: Vec<_> = batch.iter_mut().filter_map(|batch| batch.turn.take()).collect();
    let now = shared.clock.now();
    let mut all = Vec::with_capacity(batch.iter().map(|batch| batch.completions.len()).sum());
    let mut senders = Vec::with_capacity(batch.len());
    for CompletionBatch { session, mut completions, received_at, outbox, .. } in batch {
        let waited = now.since(received_at);
        for completion in &mut completions {
            completion.ended_ago += waited;
        }
        senders.push((session, outbox, completions.len()));
        all.append(&mut completions);
    }
    let what = |completion: &Completion| (completion.run, completion.token, now.minus(completion.ended_ago));
    let whats: Vec<_> = all.iter().map(what).collect();
    let command = Command { now, request: None, note: None, action: Action::Complete(all) };
    let Some(Outcome::Completed(results)) = shared.propose_with("complete", &command, haste).await else {
        senders.iter().for_each(|(_, outbox, _)| outbox.end());
        return;
    };
    let mut ended_attempts = Vec::with_capacity(whats.len());
    let mut answers = whats.into_iter().zip(results);
    let mut replies = BTreeMap::new();
    for (session, outbox, size) in senders {
        let acks = answers.by_ref().take(size).map(|((run, token, ended_at), answer)| {
            let accepted = match answer {
                CompletionResult::Accepted { ended } => {
                    ended_attempts.push(EndedAttempt { run, at: ended_at, ending: ended });
                    true
                }
                CompletionResult::Repeated => true,
                CompletionResult::Refused => false,
            };
            pb::CompletionAck { run_id: run.0, fencing_token: token.0, accepted }
        });
        replies.entry(session).or_insert_with(|| (outbox, Vec::new())).1.extend(acks);
    }
    endings::count(shared, &ended_attempts);
    for (outbox, acks) in replies.into_values() {
        outbox.send(pb::executor_reply::Message::CompletionAcks(pb::CompletionAcks { acks }));
    }
    endings::tell(shared, &ended_attempts);
}

/// Splits a list of batches into lists of at most `max` items each. A larger batch gets a list of its own.
fn split<T>(batches: Vec<T>, max: usize, size: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let mut out = Vec::<Vec<T>>::new();
    let mut room = 0;
    for batch in batches {
        let size = size(&batch);
        match out.last_mut() {
            Some(last) if size <= room => {
                room -= size;
                last.push(batch);
            }
            _ => {
                room = max.saturating_sub(size);
                out.push(vec![batch]);
            }
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_gathered_up_to_the_limit() {
        let sizes = |lists: Vec<Vec<usize>>| lists;
        assert_eq!(sizes(split(vec![3, 3, 3, 3], 7, |n| *n)), [vec![3, 3], vec![3, 3]]);
        assert_eq!(sizes(split(vec![9, 1], 7, |n| *n)), [vec![9], vec![1]]);
        assert_eq!(sizes(split(vec![], 7, |n| *n)), Vec::<Vec<usize>>::new());
    }
}
