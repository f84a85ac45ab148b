//! Detects silence: of the leader for a follower, and of other members for the leader.
//!
//! - SILENCE-1 a follower knows a leader only while that leader calls. openraft alone remembers a
//!   leader until a vote replaces it. A node that is cut off asks only for pre-votes, so it would
//!   name the same leader for ever.
//! - SILENCE-2 a member that falls silent is logged once, and once more when it is back. The leader logs it,
//!   and every voter does while there is no leader.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belfry_core::UnixMillis;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::config::RaftConfig;
use crate::release::Release;

/// Election timeouts without a message after which a node counts as silent. The others elect a leader after
/// one or two, and a machine that is only busy has recovered by then.
const ELECTION_TIMEOUTS: u32 = 3;

/// The time without a message after which a node counts as silent.
pub(super) fn bound(config: &RaftConfig) -> Duration {
    config.election_timeout_max * ELECTION_TIMEOUTS
}

/// The calls from a leader. Clones share them.
#[derive(Clone, Default, Debug)]
pub(super) struct Heard {
    last: Arc<Mutex<Option<Call>>>,
    stream_ended: Arc<Notify>,
}

#[derive(Clone, Copy, Debug)]
struct Call {
    term: u64,
    at: Instant,
    /// The highest index that a leader has called committed.
    committed: u64,
    suspicion: Suspicion,
}

/// This node's belief that the leader of a term has crashed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Suspicion {
    None,
    Standing,
    /// The leader has called again.
    Refuted,
}

/// A stream of calls from a leader. It ends when this is dropped.
pub(super) struct Listening(Heard);

impl Listening {
    /// Records a call, as [`Heard::note`] does.
    pub(super) fn note(&self, term: u64, committed: u64) {
        self.0.note(term, committed);
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.0.stream_ended.notify_one();
    }
}

impl Heard {
    /// Begins a stream of calls.
    pub(super) fn listen(&self) -> Listening {
        Listening(self.clone())
    }

    /// Records a call from the leader of `term`. The leader of an older term leads no more and is ignored.
    pub(super) fn note(&self, term: u64, committed: u64) {
        let mut last = self.lock();
        if last.is_none_or(|newest| newest.term <= term) {
            let committed = last.map_or(0, |newest| newest.committed).max(committed);
            let was_suspected = last.is_some_and(|it| it.term == term && it.suspicion != Suspicion::None);
            let suspicion = if was_suspected { Suspicion::Refuted } else { Suspicion::None };
            *last = Some(Call { term, at: Instant::now(), committed, suspicion });
        }
    }

    /// Records that the leader of `term` seems to have crashed.
    pub(super) fn suspect(&self, term: u64) {
        if let Some(last) = self.lock().as_mut().filter(|last| last.term == term) {
            last.suspicion = Suspicion::Standing;
        }
    }

    /// True if the last leader was suspected, and has called since then and within `lease`.
    pub(super) fn was_suspected_wrongly(&self, lease: Duration) -> bool {
        self.lock().is_some_and(|last| last.suspicion == Suspicion::Refuted && last.at.elapsed() <= lease)
    }

    /// The highest index that a leader has called committed.
    pub(super) fn committed(&self) -> u64 {
        self.lock().map_or(0, |last| last.committed)
    }

    /// Waits until a stream of a leader has ended since the last wait.
    pub(super) async fn stream_ended(&self) {
        self.stream_ended.notified().await;
    }

    /// True if the leader of `term` called within `bound` (SILENCE-1).
    pub(super) fn within(&self, term: u64, bound: Duration) -> bool {
        self.ago(term).is_some_and(|ago| ago <= bound)
    }

    /// The time since the last call from the leader of `term`. `None` if there was none.
    pub(super) fn ago(&self, term: u64) -> Option<Duration> {
        self.lock().filter(|last| last.term == term).map(|last| last.at.elapsed())
    }

    fn lock(&self) -> MutexGuard<'_, Option<Call>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The answers of members to this node's questions, whether it leads or not. Clones share them.
#[derive(Clone, Default, Debug)]
pub(super) struct Answers(Arc<Mutex<BTreeMap<u64, Answer>>>);

#[derive(Debug)]
struct Answer {
    asked_since: Instant,
    last: Option<Instant>,
    /// The time from the last question to its answer. `None` if there was none.
    round_trip: Option<Duration>,
    /// Answers in a row that took too long for a leader to last.
    slow: u32,
    disk: DiskTrouble,
    release: Release,
    settings: Arc<BTreeMap<String, String>>,
    certificate: Option<Range<UnixMillis>>,
}

/// The troubles of a node's disk.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct DiskTrouble {
    /// The free bytes, if the disk is nearly full.
    pub low_bytes: Option<u64>,
    /// The time of a sync of the log, if the disk is slow.
    pub slow_sync: Option<Duration>,
}

/// Slow answers in a row that show a long way rather than a busy moment.
const SLOW_ANSWERS_MAX: u32 = 5;

/// The longest round trip with which a leader lasts. A pre-vote must be answered before the shortest election timeout,
/// and two heartbeats in a row within the lease.
pub(super) fn round_trip_max(config: &RaftConfig) -> Duration {
    config.election_timeout_min.min(config.election_timeout_max / 2)
}

impl Answers {
    /// Silence after which a member counts as away. Members are asked for their time every second,
    /// and a busy one may miss a question.
    pub(super) const AWAY_AFTER: Duration = Duration::from_secs(3);

    /// Records a question to a member, and the time to its answer, if it was answered.
    pub(super) fn note(&self, node: u64, round_trip: Option<Duration>) {
        let now = Instant::now();
        let mut all = self.lock();
        let answer = all.entry(node).or_insert(Answer {
            asked_since: now,
            last: None,
            round_trip,
            slow: 0,
            disk: DiskTrouble::default(),
            release: Release::default(),
            settings: Arc::default(),
            certificate: None,
        });
        answer.round_trip = round_trip;
        if round_trip.is_some() {
            answer.last = Some(now);
        }
    }

    /// Records what the member's last answer says of its disk.
    pub(super) fn note_disk(&self, node: u64, disk: DiskTrouble) {
        self.lock().entry(node).and_modify(|answer| answer.disk = disk);
    }

    /// The troubles of the member's disk at its last answer.
    pub(super) fn disk(&self, node: u64) -> DiskTrouble {
        self.lock().get(&node).map(|answer| answer.disk).unwrap_or_default()
    }

    /// Records the release that the member's last answer names.
    pub(super) fn note_release(&self, node: u64, release: Release) {
        self.lock().entry(node).and_modify(|answer| answer.release = release);
    }

    /// The release of the member at its last answer.
    pub(super) fn release(&self, node: u64) -> Release {
        self.lock().get(&node).map(|answer| answer.release.clone()).unwrap_or_default()
    }

    /// Records the settings that the member's last answer names.
    pub(super) fn note_settings(&self, node: u64, settings: BTreeMap<String, String>) {
        self.lock().entry(node).and_modify(|answer| answer.settings = Arc::new(settings));
    }

    /// The settings of the member at its last answer.
    pub(super) fn settings(&self, node: u64) -> Arc<BTreeMap<String, String>> {
        self.lock().get(&node).map(|answer| answer.settings.clone()).unwrap_or_default()
    }

    /// Records the validity of the certificate that the member's last answer names.
    pub(super) fn note_certificate(&self, node: u64, valid: Option<Range<UnixMillis>>) {
        self.lock().entry(node).and_modify(|answer| answer.certificate = valid);
    }

    /// The validity of the member's certificate at its last answer.
    pub(super) fn certificate(&self, node: u64) -> Option<Range<UnixMillis>> {
        self.lock().get(&node)?.certificate.clone()
    }

    /// Counts the member's last answer if it took longer than `bound`. Returns true once for each series of such answers.
    pub(super) fn has_become_slow(&self, node: u64, bound: Duration) -> bool {
        let mut all = self.lock();
        let Some(answer) = all.get_mut(&node) else { return false };
        let Some(round_trip) = answer.round_trip else { return false };
        answer.slow = if round_trip > bound { answer.slow.saturating_add(1) } else { 0 };
        answer.slow == SLOW_ANSWERS_MAX
    }

    /// The time from the last question to the answer of the member. `None` if it did not answer.
    pub(super) fn round_trip(&self, node: u64) -> Option<Duration> {
        self.lock().get(&node)?.round_trip
    }

    /// The time since the member's last answer. `None` if it never answered.
    pub(super) fn ago(&self, node: u64) -> Option<Duration> {
        self.lock().get(&node)?.last.map(|at| at.elapsed())
    }

    /// True if the member answers. `None` until it was asked for long enough to tell.
    pub(super) fn answers(&self, node: u64) -> Option<bool> {
        let all = self.lock();
        let answer = all.get(&node)?;
        match answer.last {
            Some(last) => Some(last.elapsed() <= Self::AWAY_AFTER),
            None => (answer.asked_since.elapsed() > Self::AWAY_AFTER).then_some(false),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Answer>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The members that this node does not hear while it leads, or while there is no leader (SILENCE-2).
#[derive(Default, Debug)]
pub(super) struct SilentMembers {
    silent: BTreeSet<u64>,
    looked_since: BTreeMap<u64, Instant>,
}

/// The changes since the last look.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Changes {
    pub(super) fell_silent: Vec<u64>,
    pub(super) came_back: Vec<u64>,
}

impl SilentMembers {
    /// Takes in the time since each of the others answered. A member that never answered is silent for
    /// as long as this node has looked.
    ///
    /// A new leader counts from its election on, so a member that was away before seems to be back. It stays
    /// among the silent ones until it `answers`.
    pub(super) fn update(
        &mut self,
        answered: impl Iterator<Item = (u64, Option<Duration>)>,
        bound: Duration,
        answers: impl Fn(u64) -> bool,
    ) -> Changes {
        let since = &mut self.looked_since;
        let mut is_silent = |id: u64, ago: Option<Duration>| {
            let looked_since = *since.entry(id).or_insert_with(Instant::now);
            ago.unwrap_or_else(|| looked_since.elapsed()) > bound
        };
        let silent = &self.silent;
        let mut still_silent = |id: u64, ago| is_silent(id, ago) || (silent.contains(&id) && !answers(id));
        let now: BTreeSet<u64> =
            answered.filter(|(id, ago)| still_silent(*id, *ago)).map(|(id, _)| id).collect();
        let changes = Changes {
            fell_silent: now.difference(&self.silent).copied().collect(),
            came_back: self.silent.difference(&now).copied().collect(),
        };
        self.silent = now;
        changes
    }

    /// Forgets everything, because another node leads and watches the members.
    pub(super) fn forget(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_leader_is_heard() {
        let heard = Heard::default();
        assert!(!heard.within(1, Duration::MAX));
        heard.note(1, 0);
        assert!(heard.within(1, Duration::MAX));
        heard.note(2, 0);
        heard.note(1, 0);
        assert!(heard.within(2, Duration::MAX) && !heard.within(1, Duration::MAX));
    }

    #[belfry_limit::test(paused)]
    async fn a_member_that_stops_answering_is_away_after_a_moment() {
        let answers = Answers::default();
        let later = |seconds| tokio::time::advance(Duration::from_secs(seconds));
        assert_eq!(answers.answers(2), None, "nobody asked");
        answers.note(2, None);
        assert_eq!(answers.answers(2), None, "it may yet answer");
        later(4).await;
        assert_eq!(answers.answers(2), Some(false));
        answers.note(2, Some(Duration::ZERO));
        later(2).await;
        answers.note(2, None);
        assert_eq!(answers.answers(2), Some(true), "one answer is missing");
        later(2).await;
        assert_eq!(answers.answers(2), Some(false));
    }

    #[test]
    fn a_long_way_is_said_once_and_a_busy_moment_never() {
        let answers = Answers::default();
        let said = [300, 300, 1, 300, 300, 300, 300, 300, 300].map(|millis| {
            answers.note(2, Some(Duration::from_millis(millis)));
            answers.has_become_slow(2, Duration::from_millis(250))
        });
        assert_eq!(said, [false, false, false, false, false, false, false, true, false]);
    }

    #[test]
    fn silence_is_said_once() {
        const LONG: Duration = Duration::from_secs(3);
        const SHORT: Duration = Duration::from_secs(1);
        let mut silent = SilentMembers::default();
        let answers = std::cell::Cell::new(true);
        let mut check = |answered: [Option<Duration>; 2], fell_silent: &[u64], came_back: &[u64]| {
            let changes = silent.update((2..).zip(answered), Duration::from_secs(2), |_| answers.get());
            let expected = Changes { fell_silent: fell_silent.to_vec(), came_back: came_back.to_vec() };
            assert_eq!(changes, expected);
        };
        check([None, None], &[], &[]);
        check([Some(LONG), Some(LONG)], &[2, 3], &[]);
        check([Some(LONG), Some(LONG)], &[], &[]);
        check([Some(SHORT), Some(LONG)], &[], &[2]);
        // Its heartbeats are acknowledged before it answers a question.
        answers.set(false);
        check([Some(SHORT), Some(SHORT)], &[], &[]);
        answers.set(true);
        check([Some(SHORT), Some(SHORT)], &[], &[3]);
        silent.forget();
        assert_eq!(silent.update([(3, Some(SHORT))].into_iter(), LONG, |_| true).came_back, [0; 0]);
    }
}
