//! Notices a set-back by the marks that executors carry.
//!
//! A mark says how far the log was committed when the leader wrote it. An executor keeps its last one, and names it in each Hello.
//! If the mark is [of a lost history](origin), the leader proposes `NoteSetBack` before it welcomes the executor. If it is of a second
//! cluster, the leader [refuses](visitors) that executor.
//!
//! - MARK-1: the cluster key signs each mark. So an executor can prove a set-back, and cannot invent one.
//! - MARK-2: a leader that a newer one has replaced signs no entry of that one, and draws no conclusion from its marks.
//! - MARK-3: no run is offered or begun while a proof waits, nor in the first seconds of a cluster that comes up with old work. An
//!   executor that has restarted has no mark, and must not get that work before one with a mark has dialled.
//! - MARK-5: a cluster that waits for its resume writes no mark. So executors keep those of the lost cluster, and tell each leader when
//!   that one was last alive. Each start of a run came with a mark.

mod origin;
pub(super) mod visitors;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use belfry_core::change::Note;
use belfry_core::command::{Action, Command, Outcome};
use belfry_core::recovery::{LostHistory, Standstill};
use belfry_core::{FencingToken, State, UnixMillis};
use belfry_internal::Mark;
use belfry_trust::Signer;
use bytes::Bytes;
use prost::Message as _;
use tokio::sync::watch;
use tokio::time::Instant;

use self::origin::{History, Origin, Start};
use self::visitors::Visitors;
use super::outage::OUTAGE_MIN;
use super::{EXECUTORS_DIAL_FOR, Shared};
use crate::keyring::Keyring;
use crate::raft::Replica;

/// Limit of the numbers in a mark, which anybody can write in a cluster without a key. JSON numbers end there.
const NUMBER_MAX: u64 = 1 << 53;

/// Pause after a proof that could not be committed, and between two looks at the date of the state.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Longest time that an executor spends on one node after a long outage: a pause of 5 seconds, and 2 for a host that is gone.
const DIAL_OF_NODE_MAX: Duration = Duration::from_secs(7);

/// The marks of one reign.
pub(super) struct Marks {
    keyring: Option<Keyring>,
    cluster: String,
    start: Start,
    wait: Option<Wait>,
    /// The newest mark, with its index.
    newest: Mutex<(u64, Bytes)>,
    /// A mark of a lost history.
    proof: watch::Sender<Option<Mark>>,
    /// The time of the newest mark of the cluster that this one replaces (MARK-5).
    former_seen_at: Mutex<Option<UnixMillis>>,
    pub(super) visitors: Visitors,
}

/// The wait for executors with marks (MARK-3).
struct Wait {
    since: Instant,
    /// The time in which each executor has tried all nodes.
    longest: Duration,
    /// True once an executor has shown whether data is lost.
    has_witness: AtomicBool,
}

impl Wait {
    fn is_over(&self) -> bool {
        let has_witness = self.has_witness.load(Ordering::Relaxed);
        self.since.elapsed() >= if has_witness { EXECUTORS_DIAL_FOR } else { self.longest }
    }
}

/// The answer to the mark of a Hello.
pub(super) enum Heard {
    Welcome,
    /// A second cluster has signed it at that time.
    Visitor(UnixMillis),
    /// This node may not lead any more.
    Undecided,
}

impl Marks {
    /// The marks of a reign that begins now. `led_since` is the time at which this process first knew a leader, if it has known one.
    pub(super) fn new(
        replica: &Replica,
        keyring: Option<Keyring>,
        (term, now): (u64, UnixMillis),
        led_since: Option<UnixMillis>,
    ) -> Self {
        let status = replica.status();
        let longest = DIAL_OF_NODE_MAX * u32::try_from(status.members.len()).unwrap_or(1);
        let (start, waits) = replica.read_at(|at, state| {
            let dated_at = state.dated_at().unwrap_or(now);
            let audited_at = state.changes_before(u64::MAX).next().map(|(_, change)| change.at);
            let start = Start {
                at: now,
                led_since: led_since.unwrap_or(now),
                term,
                // A leader has every committed entry, also if it has yet to apply it.
                index: at.index.max(status.last_log_index),
                dated_at,
                alive_at: state.dated_at().max(audited_at).unwrap_or_default(),
            };
            // The first leader may have failed during its wait, or all nodes may have restarted before any run began.
            let is_open = |it: &Standstill| {
                now.since(it.until.min(start.led_since)) < longest
                    || (led_since.is_none() && it.token == state.last_token())
            };
            let mut outages =
                state.standstills().iter().filter(|it| it.until.since(it.dated_at) >= OUTAGE_MIN);
            let standstill = outages.rfind(|it| it.due_at.is_some() && is_open(it));
            let down_since = standstill.map(|it| it.dated_at).or(led_since.is_none().then_some(dated_at));
            let has_work = state.census().get("DUE") > 0 || state.due().until(now).next().is_some();
            (start, has_work && down_since.is_some_and(|since| now.since(since) >= OUTAGE_MIN))
        });
        let marks = Self {
            keyring,
            cluster: replica.cluster_id().unwrap_or_default(),
            start,
            wait: waits.then(|| Wait { since: Instant::now(), longest, has_witness: AtomicBool::new(false) }),
            newest: Mutex::default(),
            proof: watch::Sender::default(),
            former_seen_at: Mutex::default(),
            visitors: Visitors::default(),
        };
        marks.renew(replica, now);
        marks
    }

    /// Upholds MARK-3.
    pub(super) fn let_offer(&self) -> bool {
        self.proof.borrow().is_none() && self.wait.as_ref().is_none_or(Wait::is_over)
    }

    /// The newest mark. It takes no lock of the state, so a keep-alive never waits for a log entry.
    pub(super) fn newest(&self) -> Bytes {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner).1.clone()
    }

    /// The mark for a Welcome, which replaces the executor's `own` even if it is empty (MARK-5).
    pub(super) fn newest_or(&self, own: Bytes) -> Bytes {
        let newest = self.newest();
        if newest.is_empty() { own } else { newest }
    }

    /// Writes a mark of the entries that are applied by now.
    pub(super) fn renew(&self, replica: &Replica, now: UnixMillis) {
        let mark = replica.read_at(|at, state| {
            (at.term == self.start.term && !state.recovery().is_paused).then(|| Mark {
                cluster_id: self.cluster.clone(),
                restored_unix_ms: restored_at(state),
                reign: self.start.at.0.unsigned_abs(),
                term: at.term,
                index: at.index,
                fencing_token: state.last_token().0,
                unix_ms: now.0,
                standstill_unix_ms: state.standstills().last().map(|it| it.until.0),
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
    pub(super) async fn hear(&self, replica: &Replica, signed: &[u8], now: UnixMillis) -> Heard {
        let Some(mark) = self.read(signed) else { return Heard::Welcome };
        if mark.cluster_id != self.cluster {
            self.hear_of_former_cluster(replica, UnixMillis(mark.unix_ms));
            return Heard::Welcome;
        }
        // An executor that has restarted gets a mark with its first Welcome, and that says nothing of the outage.
        let is_witness = mark.unix_ms < self.start.led_since.0;
        match self.origin_of(replica, &mark, now).await {
            Origin::Known => {}
            Origin::Lost(_) => {
                self.proof.send_modify(|proof| {
                    *proof = proof.take().into_iter().chain([mark]).max_by_key(|mark| mark.unix_ms);
                });
                // The sender lives as long as this borrow.
                let _ = self.proof.subscribe().wait_for(Option::is_none).await;
            }
            Origin::SecondCluster if self.still_leads(replica).await => {
                return Heard::Visitor(UnixMillis(mark.unix_ms));
            }
            Origin::SecondCluster => return Heard::Undecided,
        }
        if let Some(wait) = &self.wait {
            wait.has_witness.fetch_or(is_witness, Ordering::Relaxed);
        }
        Heard::Welcome
    }

    /// The last time at which an executor has heard from the cluster that this one replaces.
    pub(super) fn former_seen_at(&self) -> Option<UnixMillis> {
        *self.former_seen_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn hear_of_former_cluster(&self, replica: &Replica, at: UnixMillis) {
        let is_paused = replica.read(State::recovery).is_paused;
        let mut newest = self.former_seen_at.lock().unwrap_or_else(PoisonError::into_inner);
        if is_paused && *newest < Some(at) {
            *newest = Some(at);
            tracing::info!(
                at = belfry_timing::format_time(at.0),
                "an executor last heard from the lost cluster"
            );
        }
    }

    /// MARK-2: a majority confirms this term, after all marks that have been heard were written.
    async fn still_leads(&self, replica: &Replica) -> bool {
        replica.read_barrier().await.is_ok() && replica.read_at(|at, _| at.term) == self.start.term
    }

    /// Reads a mark that the cluster key has signed (MARK-1).
    fn read(&self, signed: &[u8]) -> Option<Mark> {
        let mark = Mark::decode(self.with_signer(|signer| signer.check(signed))?).ok()?;
        let times = [mark.unix_ms, mark.restored_unix_ms.unwrap_or_default()];
        let is_sane =
            mark.fencing_token < NUMBER_MAX && times.iter().all(|at| at.unsigned_abs() < NUMBER_MAX / 1000);
        is_sane.then_some(mark)
    }

    async fn origin_of(&self, replica: &Replica, mark: &Mark, now: UnixMillis) -> Origin {
        let term = replica.term_of(mark.index).await;
        replica.read_at(|at, state| {
            let standstills: Vec<_> = state
                .standstills()
                .iter()
                .copied()
                .chain(state.standstill_until(self.start.term, now))
                .collect();
            let history = History {
                start: self.start,
                now,
                restored_at: restored_at(state),
                set_back: state.recovery().set_back,
                applied_index: at.index,
                term,
                standstills: &standstills,
            };
            history.origin_of(mark)
        })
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

/// Dates an idle state, until the reign ends. So the log shows when the cluster ran (MARK-4).
pub(super) async fn keep_dated(shared: Arc<Shared>) {
    loop {
        let now = shared.clock.now();
        if shared.replica.read(|state| state.needs_date(now)) {
            shared
                .propose("date", &Command { now, request: None, note: None, action: Action::NoteAlive })
                .await;
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

/// Commits each proof of a set-back, until the reign ends.
pub(super) async fn run(shared: Arc<Shared>) {
    let marks = &shared.marks;
    let mut proofs = marks.proof.subscribe();
    loop {
        let proof = proofs.wait_for(Option::is_some).await.ok().and_then(|proof| proof.clone());
        let Some(mark) = proof else { return };
        if settle(&shared, &mark).await {
            marks.renew(&shared.replica, shared.clock.now());
            marks.proof.send_if_modified(|proof| proof.take_if(|proof| *proof == mark).is_some());
        } else {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

/// Returns true once the state knows of the set-back that a mark proves.
async fn settle(shared: &Shared, mark: &Mark) -> bool {
    let Shared { replica, marks, .. } = shared;
    if !marks.still_leads(replica).await {
        return false;
    }
    let expected = replica.read(restored_at);
    let from = match marks.origin_of(replica, mark, shared.clock.now()).await {
        Origin::Known => return true,
        Origin::Lost(from) => from,
        // A proof has waited for its commit until it is too old to be one.
        Origin::SecondCluster => marks.start.dated_at,
    };
    let is_news = mark.restored_unix_ms >= expected;
    let lost = LostHistory {
        cluster: marks.cluster.as_str().into(),
        expected: expected.min(mark.restored_unix_ms).map(UnixMillis),
        restored_at: mark.restored_unix_ms.map(UnixMillis),
        from,
        seen_at: UnixMillis(mark.unix_ms),
        token: FencingToken(mark.fencing_token),
    };
    let action = Action::NoteSetBack(Box::new(lost));
    let note = Note { method: "NoteSetBack".into(), resource: "cluster".into(), ..Note::default() };
    let command = Command { now: shared.clock.now(), request: None, note: is_news.then_some(note), action };
    let Some(Outcome::Recovery(_)) = shared.propose("set-back", &command).await else { return false };
    if !is_news {
        return true;
    }
    tracing::error!(
        copy_of = belfry_timing::format_time(from.0),
        seen_at = belfry_timing::format_time(mark.unix_ms),
        "the cluster went back in time: the work since the copy counts as possibly done; see `belfry report`"
    );
    true
}
