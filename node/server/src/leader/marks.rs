//! Notices a set-back by the marks that executors carry.
//!
//! A mark says how far the log was committed when the leader wrote it. An executor keeps its last one, and names it in each Hello.
//! A leader whose log lacks that entry has an older copy of the data, and proposes `NoteSetBack` before it welcomes the executor.
//!
//! - MARK-1: the cluster key signs each mark. So an executor can prove a set-back, and cannot invent one.
//! - MARK-2: a leader that a newer one has replaced signs no entry of that one, and draws no conclusion from its marks.
//! - MARK-3: no run is offered or begun while a proof waits, nor in the first seconds of a cluster that comes up with old work. An
//!   executor that has restarted has no mark, and must not get that work before one with a mark has dialled.

use std::cmp::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use belfry_core::change::Note;
use belfry_core::command::{Action, Command, Outcome};
use belfry_core::recovery::LostHistory;
use belfry_core::{Feature, FencingToken, State, UnixMillis};
use belfry_internal::Mark;
use belfry_trust::Signer;
use bytes::Bytes;
use prost::Message as _;
use tokio::sync::watch;
use tokio::time::Instant;

use super::outage::OUTAGE_MIN;
use super::{EXECUTORS_DIAL_FOR, Shared};
use crate::keyring::Keyring;
use crate::raft::Replica;

/// Limit of the numbers in a mark, which anybody can write in a cluster without a key. JSON numbers end there.
const NUMBER_MAX: u64 = 1 << 53;

/// Pause after a proof that could not be committed.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The marks of one reign.
pub(super) struct Marks {
    keyring: Option<Keyring>,
    cluster: String,
    term: u64,
    /// The time at which the reign began, which tells its marks from those of others.
    reign: u64,
    /// The end of the log and the date of the state at that time.
    first_index: u64,
    dated_at: UnixMillis,
    /// The end of the wait for executors (MARK-3).
    offers_from: Option<Instant>,
    /// The newest mark, with its index. It is empty below feature level 9.
    newest: Mutex<(u64, Bytes)>,
    /// A mark whose entry this node lacks.
    proof: watch::Sender<Option<Mark>>,
}

/// The history of a leader, as far as a mark can contradict it.
#[derive(Clone, Copy)]
struct History {
    restored_at: Option<i64>,
    /// The last entry that the writer of the mark can have known.
    index: u64,
    /// The term of the entry that the mark names, if the log still has it.
    term: Option<u64>,
}

impl History {
    fn lacks(self, mark: &Mark) -> bool {
        match mark.restored_unix_ms.cmp(&self.restored_at) {
            // The cluster has dealt with that history.
            Ordering::Less => false,
            Ordering::Greater => true,
            Ordering::Equal => mark.index > self.index || self.term.is_some_and(|term| term != mark.term),
        }
    }
}

impl Marks {
    /// The marks of a reign that begins now. `is_first` if this process has known no leader before.
    pub(super) fn new(
        replica: &Replica,
        keyring: Option<Keyring>,
        (term, now): (u64, UnixMillis),
        is_first: bool,
    ) -> Self {
        let (at, dated_at, has_work) = replica.read_at(|at, state| {
            let has_work = state.census().get("DUE") > 0 || state.due().until(now).next().is_some();
            (at, state.dated_at().unwrap_or(now), has_work)
        });
        let waits = is_first && has_work && now.since(dated_at) >= OUTAGE_MIN;
        let marks = Self {
            keyring,
            cluster: replica.cluster_id().unwrap_or_default(),
            term,
            reign: now.0.unsigned_abs(),
            // A leader has every committed entry, also if it has yet to apply it.
            first_index: at.index.max(replica.status().last_log_index),
            dated_at,
            offers_from: waits.then(|| Instant::now() + EXECUTORS_DIAL_FOR),
            newest: Mutex::default(),
            proof: watch::Sender::default(),
        };
        marks.renew(replica, now);
        marks
    }

    /// Upholds MARK-3.
    pub(super) fn let_offer(&self) -> bool {
        self.proof.borrow().is_none() && self.offers_from.is_none_or(|from| from <= Instant::now())
    }

    /// Returns true if a proof waits for a higher feature level.
    pub(super) fn is_stuck(&self, replica: &Replica) -> bool {
        let has_proof = self.proof.borrow().is_some();
        has_proof && !replica.read(|state| state.has(Feature::Recovery))
    }

    /// The newest mark. It takes no lock of the state, so a keep-alive never waits for a log entry.
    pub(super) fn newest(&self) -> Bytes {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner).1.clone()
    }

    /// Writes a mark of the entries that are applied by now.
    pub(super) fn renew(&self, replica: &Replica, now: UnixMillis) {
        let mark = replica.read_at(|at, state| {
            (at.term == self.term && state.has(Feature::Recovery)).then(|| Mark {
                cluster_id: self.cluster.clone(),
                restored_unix_ms: restored_at(state),
                reign: self.reign,
                term: at.term,
                index: at.index,
                fencing_token: state.last_token().0,
                unix_ms: now.0,
            })
        });
        let Some(mark) = mark else { return };
        let signed = self.with_signer(|signer| signer.sign(&mark.encode_to_vec()));
        let mut newest = self.newest.lock().unwrap_or_else(PoisonError::into_inner);
        if newest.0 <= mark.index {
            *newest = (mark.index, signed.into());
        }
    }

    /// Judges the mark of a Hello. If it proves a set-back, this returns once the cluster has dealt with that.
    pub(super) async fn hear(&self, replica: &Replica, signed: &[u8]) {
        let Some(mark) = self.read(signed) else { return };
        if self.is_lost(replica, &mark).await {
            self.proof.send_modify(|proof| {
                *proof = proof.take().into_iter().chain([mark]).max_by_key(|mark| mark.unix_ms);
            });
            // The sender lives as long as this borrow.
            let _ = self.proof.subscribe().wait_for(Option::is_none).await;
        }
    }

    /// Reads a mark of this cluster (MARK-1).
    fn read(&self, signed: &[u8]) -> Option<Mark> {
        let mark = Mark::decode(self.with_signer(|signer| signer.check(signed))?).ok()?;
        let times = [mark.unix_ms, mark.restored_unix_ms.unwrap_or_default()];
        let is_sane =
            mark.fencing_token < NUMBER_MAX && times.iter().all(|at| at.unsigned_abs() < NUMBER_MAX / 1000);
        (is_sane && mark.cluster_id == self.cluster).then_some(mark)
    }

    async fn is_lost(&self, replica: &Replica, mark: &Mark) -> bool {
        let term = replica.term_of(mark.index).await;
        let (applied, restored_at) = replica.read_at(|at, state| (at.index, restored_at(state)));
        let index = if mark.reign == self.reign { applied } else { self.first_index };
        History { restored_at, index, term }.lacks(mark)
    }

    fn with_signer<T>(&self, work: impl FnOnce(&Signer) -> T) -> T {
        match &self.keyring {
            Some(keyring) => work(&keyring.now().signer),
            None => work(&Signer::default()),
        }
    }
}

fn restored_at(state: &State) -> Option<i64> {
    state.last_restore().map(|restore| restore.at.0)
}

/// Commits each proof of a set-back, until the reign ends.
pub(super) async fn run(shared: Arc<Shared>) {
    let (marks, mut has_warned) = (&shared.marks, false);
    let mut proofs = marks.proof.subscribe();
    loop {
        let proof = proofs.wait_for(Option::is_some).await.ok().and_then(|proof| proof.clone());
        let Some(mark) = proof else { return };
        if settle(&shared, &mark, &mut has_warned).await {
            marks.renew(&shared.replica, shared.clock.now());
            marks.proof.send_if_modified(|proof| proof.take_if(|proof| *proof == mark).is_some());
        } else {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

/// Returns true once the state knows of the set-back that a mark proves.
async fn settle(shared: &Shared, mark: &Mark, has_warned: &mut bool) -> bool {
    let Shared { replica, marks, .. } = shared;
    // MARK-2: a majority has confirmed this term after the mark was written.
    if replica.read_barrier().await.is_err() || replica.read_at(|at, _| at.term) != marks.term {
        return false;
    }
    let (expected, has_rule) = replica.read(|state| (restored_at(state), state.has(Feature::Recovery)));
    if !marks.is_lost(replica, mark).await {
        return true;
    }
    if !has_rule {
        if !std::mem::replace(has_warned, true) {
            tracing::error!(
                "the data of this cluster is an older copy: no run starts before its feature level has risen; upgrade all \
                 nodes, and give `belfry cluster raise-level`"
            );
        }
        return false;
    }
    let lost = LostHistory {
        cluster: marks.cluster.as_str().into(),
        expected: expected.map(UnixMillis),
        restored_at: mark.restored_unix_ms.map(UnixMillis),
        from: marks.dated_at,
        seen_at: UnixMillis(mark.unix_ms),
        token: FencingToken(mark.fencing_token),
    };
    let action = Action::NoteSetBack(Box::new(lost));
    let note = Note { method: "NoteSetBack".into(), resource: "cluster".into(), ..Note::default() };
    let command = Command { now: shared.clock.now(), request: None, note: Some(note), action };
    let Some(Outcome::Recovery(_)) = shared.propose("set-back", &command).await else { return false };
    tracing::error!(
        copy_of = belfry_timing::format_time(marks.dated_at.0),
        seen_at = belfry_timing::format_time(mark.unix_ms),
        "the cluster went back in time: the work since the copy counts as possibly done; see `belfry report`"
    );
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_lacks_later_entries_and_those_of_other_terms() {
        let own = History { restored_at: Some(50), index: 10, term: None };
        let mark = |restored, index| Mark { restored_unix_ms: restored, index, term: 3, ..Mark::default() };
        assert!(!own.lacks(&mark(Some(50), 10)) && own.lacks(&mark(Some(50), 11)));
        assert!(!History { term: Some(3), ..own }.lacks(&mark(Some(50), 9)));
        assert!(History { term: Some(4), ..own }.lacks(&mark(Some(50), 9)), "the copy has caught up");
        assert!(!own.lacks(&mark(None, 99)), "that set-back is known");
        assert!(own.lacks(&mark(Some(51), 1)), "the cluster went back to before its last set-back");
    }
}
