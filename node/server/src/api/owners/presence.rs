//! Decides which set of an owner is in force, by the executors that declare each. It reads no clock.
//!
//! - RUNNING-1: a set that the owner lacks comes into force when a new process brings it. A known set changes nothing, so an
//!   old process can restart during a rollout.
//! - RUNNING-2: another set replaces the one in force only after that has had no executors for a whole wait in which
//!   others ran. A leader counts from its own beginning.
//! - RUNNING-3: executors count once their set has had some for a sixth of the wait without a gap. So a release that crashes
//!   at each start neither keeps its set in force nor brings it back.

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_core::owner::{Origin, Owner};
use tokio::time::Instant;

/// The part of the wait for which a set must have had executors (RUNNING-3).
const STEADY_PART: u32 = 6;

/// The executors of one owner, as a leader has seen them.
#[derive(Debug)]
pub(super) struct Presence {
    /// The sets that have executors, by digest, each with the time since which it has had some.
    since: BTreeMap<u64, Instant>,
    /// The sets that new processes have brought and the owner lacks, the oldest first.
    new: Vec<u64>,
    /// The version in force at the last round.
    version: Option<u64>,
    /// The start of the wait of RUNNING-2.
    served_at: Instant,
    /// The last round with any executor.
    seen_at: Instant,
}

/// The next step for an owner.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Move {
    /// The set of a digest comes into force.
    Declare(u64, Origin),
    /// The hold of a person ends, because only the held set has executors.
    Release,
}

impl Presence {
    pub(super) fn new(now: Instant) -> Self {
        Self { since: BTreeMap::new(), new: Vec::new(), version: None, served_at: now, seen_at: now }
    }

    /// Notes an executor. `is_new` if its process has just started, and the owner lacks its set.
    pub(super) fn join(&mut self, digest: u64, is_new: bool, now: Instant) {
        self.since.entry(digest).or_insert(now);
        if is_new && !self.new.contains(&digest) {
            self.new.push(digest);
        }
    }

    /// Notes that the last executor of a set is gone.
    pub(super) fn leave(&mut self, digest: u64) {
        self.since.remove(&digest);
        self.new.retain(|new| *new != digest);
    }

    /// Reports whether no set has had executors for a while. The wait then begins anew with the next one.
    pub(super) fn is_over(&self, wait: Duration, now: Instant) -> bool {
        self.since.is_empty() && now - self.seen_at >= wait / STEADY_PART
    }

    /// The step that is due now.
    pub(super) fn decide(&mut self, owner: Option<&Owner>, wait: Duration, now: Instant) -> Option<Move> {
        if !self.since.is_empty() {
            self.seen_at = now;
        }
        let Some(owner) = owner else {
            let any = self.new.last().or(self.since.keys().next());
            return any.map(|digest| Move::Declare(*digest, Origin::Executor));
        };
        // A set that has come into force overtakes the older ones that still wait.
        let overtaken = self.new.iter().rposition(|digest| owner.set_of_digest(*digest).is_some());
        self.new.drain(..overtaken.map_or(0, |place| place + 1));
        let is_steady = |since: &Instant| now - *since >= wait / STEADY_PART;
        let in_force = owner.digest().and_then(|digest| self.since.get(&digest));
        if self.version.replace(owner.version) != Some(owner.version) || in_force.is_some_and(is_steady) {
            self.served_at = now;
        }
        if let Some(newest) = self.new.last() {
            return Some(Move::Declare(*newest, Origin::Executor));
        }
        if owner.standing.is_held {
            let is_alone = self.since.len() == 1 && in_force.is_some_and(is_steady);
            return is_alone.then_some(Move::Release);
        }
        if !owner.follows_executors() || in_force.is_some() || now - self.served_at < wait {
            return None;
        }
        // The owner lacks a set after a restore, which makes it newer than the kept ones.
        let version = |digest: &u64| owner.set_of_digest(*digest).map_or(u64::MAX, |set| set.version);
        let steady = self.since.iter().filter(|(_, since)| is_steady(since));
        steady
            .map(|(digest, _)| *digest)
            .max_by_key(version)
            .map(|digest| Move::Declare(digest, Origin::Switch))
    }
}

#[cfg(test)]
mod tests {
    use belfry_core::owner::{Set, Standing};
    use belfry_core::{Revision, ScheduleKey, UnixMillis};

    use super::*;

    const WAIT: Duration = Duration::from_secs(60);

    /// An owner whose sets 1 to 3 have their versions as digests.
    fn owner(version: u64) -> Owner {
        let set =
            |version| Set { version, declared_at: UnixMillis(0), members: Vec::new(), digest: Some(version) };
        Owner {
            key: ScheduleKey::new("default", "shop"),
            revision: Revision(1),
            version,
            sets: (1..=3).map(|version| set(version).into()).collect(),
            standing: Standing::default(),
        }
    }

    /// The first step within five minutes, with its second. `runs` tells whether a set has executors in a second.
    fn first_move(owner: &Owner, runs: impl Fn(u64, u64) -> bool) -> Option<(u64, Move)> {
        let start = Instant::now();
        let mut presence = Presence::new(start);
        (0..300).find_map(|second| {
            let now = start + Duration::from_secs(second);
            if presence.is_over(WAIT, now) {
                presence = Presence::new(now);
            }
            for set in 1..=4 {
                if runs(set, second) { presence.join(set, false, now) } else { presence.leave(set) }
            }
            Some((second, presence.decide(Some(owner), WAIT, now)?))
        })
    }

    #[test]
    fn a_set_returns_a_minute_after_the_last_executor_of_the_one_in_force() {
        assert_eq!(
            first_move(&owner(3), |set, second| set < 3 || (set == 3 && second <= 30)),
            Some((90, Move::Declare(2, Origin::Switch)))
        );
        assert_eq!(first_move(&owner(2), |set, _| set <= 3), None);
    }

    #[test]
    fn a_crash_loop_neither_keeps_its_set_nor_brings_it_back() {
        let runs = |set, second| set == 1 || (set == 2 && second % 7 < 4);
        assert_eq!(first_move(&owner(2), runs), Some((60, Move::Declare(1, Origin::Switch))));
        assert_eq!(first_move(&owner(1), |set, second| set == 2 && runs(set, second)), None);
    }

    #[test]
    fn time_without_any_executor_does_not_count() {
        assert_eq!(
            first_move(&owner(2), |set, second| (set == 1 && second >= 100) || (set == 2 && second >= 130)),
            None
        );
        let restarts = |set, second| set == 1 && second % 25 < 22;
        assert_eq!(first_move(&owner(2), restarts), Some((60, Move::Declare(1, Origin::Switch))));
    }

    #[test]
    fn a_set_that_a_restore_has_lost_comes_by_the_same_wait() {
        assert_eq!(
            first_move(&owner(3), |set, _| set == 2 || set == 4),
            Some((60, Move::Declare(4, Origin::Switch)))
        );
    }

    #[test]
    fn a_held_set_stays_until_it_runs_alone() {
        let held = Owner { standing: Standing { is_held: true, ..Standing::default() }, ..owner(1) };
        assert_eq!(first_move(&held, |set, _| set == 2), None);
        assert_eq!(
            first_move(&held, |set, second| set == 1 || (set == 2 && second < 200)),
            Some((200, Move::Release))
        );
    }

    #[test]
    fn a_new_set_that_waits_is_overtaken_by_a_newer_one() {
        let now = Instant::now();
        let (mut presence, mut owner) = (Presence::new(now), owner(2));
        let third = owner.sets.pop().unwrap();
        presence.join(4, true, now);
        assert_eq!(presence.decide(Some(&owner), WAIT, now), Some(Move::Declare(4, Origin::Executor)));
        presence.join(3, true, now);
        assert_eq!(presence.decide(Some(&owner), WAIT, now), Some(Move::Declare(3, Origin::Executor)));
        owner.sets.push(third);
        assert_eq!(presence.decide(Some(&Owner { version: 3, ..owner }), WAIT, now), None);
    }
}
