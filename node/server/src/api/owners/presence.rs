//! Decides which set of an owner is in force, by the executors that declare each. It reads no clock.
//!
//! - RUNNING-1: a set that the owner lacks comes into force when a new process brings it. A known set changes nothing, so an
//!   old process can restart during a rollout.
//! - RUNNING-2: another set replaces the one in force only after that has had no executors for a whole wait in which
//!   others ran. A leader counts from its own beginning.
//! - RUNNING-3: an executor counts once it has been connected for a sixth of the wait. So a release that crashes at each start
//!   neither keeps its set in force nor brings it back, however its processes overlap.
//!
//! The wait is `dispatch.roll_back_after`. Executors that drain, or whose token has expired, do not count. Of several sets that run,
//! the highest version follows. A set with a version of its own has no visible processes, so a roll-back to it needs `owner use`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belfry_core::owner::{Origin, Owner, RUNNING_SETS_MAX, Role};
use tokio::time::Instant;

/// The part of the wait for which an executor must have been connected (RUNNING-3).
const STEADY_PART: u32 = 6;

/// The sets that have executors, by digest, each with the time since which its oldest one is connected.
pub(super) type Sets = BTreeMap<u64, Instant>;

/// The executors of one owner, as a leader has seen them.
#[derive(Debug)]
pub(super) struct Presence {
    wait: Duration,
    /// The sets that new processes have brought and the owner lacks, the oldest first.
    new: Vec<u64>,
    /// The version in force at the last round.
    version: Option<u64>,
    /// The start of the wait of RUNNING-2.
    served_at: Instant,
    /// The last round with any executor.
    seen_at: Instant,
    /// The last round in which each role had an executor that counts.
    counted_at: BTreeMap<u64, Instant>,
}

/// The next step for an owner.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Move {
    /// The set of a digest comes into force.
    Declare(u64, Origin),
    /// The set of a digest comes into force after the wait, unless an executor of the present one comes.
    Await(u64),
    /// The hold of a person ends, because the held set has executors, and the one that it has replaced has none.
    Release,
}

impl Presence {
    pub(super) fn new(wait: Duration, now: Instant) -> Self {
        Self {
            wait,
            new: Vec::new(),
            version: None,
            served_at: now,
            seen_at: now,
            counted_at: BTreeMap::new(),
        }
    }

    /// Notes that a process has just started with a set that the owner lacks.
    pub(super) fn bring(&mut self, digest: u64) {
        if !self.new.contains(&digest) {
            self.new.push(digest);
        }
    }

    /// Reports whether no set has had executors for a while. The wait then begins anew with the next one.
    pub(super) fn is_over(&self, now: Instant) -> bool {
        now - self.seen_at >= self.wait / STEADY_PART
    }

    /// The sets that run beside the one that is in force after a step, in order of precedence. A role stays for a wait without executors.
    pub(super) fn roles_beside(
        &mut self,
        owner: &Owner,
        sets: &Sets,
        step: Option<Move>,
        now: Instant,
    ) -> Vec<u64> {
        let stored = &owner.standing.roles;
        let steady = sets.iter().filter(|(_, since)| now - **since >= self.wait / STEADY_PART);
        let last = |digest: u64| (digest, self.counted_at.get(&digest).copied().unwrap_or(now));
        let mut counted_at: BTreeMap<_, _> = stored.iter().map(|role| last(role.digest)).collect();
        counted_at.extend(steady.map(|(digest, _)| (*digest, now)));
        self.counted_at = counted_at;
        let (next, is_new) = match step {
            Some(Move::Declare(digest, origin)) => (Some(digest), origin == Origin::Executor),
            Some(Move::Await(_) | Move::Release) | None => (None, false),
        };
        // A role whose leaving is refused must not hold up a release.
        let recent = self.counted_at.iter().filter(|(_, at)| is_new || now - **at < self.wait);
        let mut roles: BTreeSet<_> = recent.map(|(digest, _)| *digest).collect();
        if let Some(former) = owner.digest() {
            // The only role of a service that was stopped for its deploy does not return.
            if is_new && sets.contains_key(&former) {
                roles.insert(former);
            } else if !is_new || stored.len() <= 1 {
                roles.remove(&former);
            }
        }
        let mut roles: Vec<_> =
            roles.into_iter().filter(|it| Some(*it) != next && !self.new.contains(it)).collect();
        roles.sort_by_key(|digest| !sets.contains_key(digest));
        roles.truncate(RUNNING_SETS_MAX);
        // RUNNING-1: a known set that returns replaces no definition.
        let place = |digest: u64| stored.iter().position(|role| role.digest == digest).unwrap_or(usize::MAX);
        roles.sort_by_key(|digest| (place(*digest), Reverse(owner.rank_of(*digest).unwrap_or(u64::MAX))));
        roles
    }

    /// The step that is due now.
    pub(super) fn decide(&mut self, owner: Option<&Owner>, sets: &Sets, now: Instant) -> Option<Move> {
        self.new.retain(|digest| sets.contains_key(digest));
        let youngest = *sets.iter().max_by_key(|(_, since)| **since)?.0;
        self.seen_at = now;
        let Some(owner) = owner else {
            return Some(Move::Declare(self.new.last().copied().unwrap_or(youngest), Origin::Executor));
        };
        // A set that has come into force overtakes the older ones that still wait.
        let overtaken = self.new.iter().rposition(|digest| owner.set_of_digest(*digest).is_some());
        self.new.drain(..overtaken.map_or(0, |place| place + 1));
        let steady_after = self.wait / STEADY_PART;
        let is_steady = |since: &Instant| now - *since >= steady_after;
        let in_force = owner.digest().and_then(|digest| sets.get(&digest));
        let is_served = in_force.is_some_and(is_steady);
        if self.version.replace(owner.version) != Some(owner.version) || is_served {
            self.served_at = now;
        }
        if let Some(newest) = self.new.last() {
            return Some(Move::Declare(*newest, Origin::Executor));
        }
        if owner.standing.is_held {
            // Only the bad one of several roles leaves. One that still has members shows that the command stopped none.
            let ends_hold = |role: &Role| !sets.contains_key(&role.digest) || !role.members.is_empty();
            let is_over = sets.len() == 1 || owner.standing.roles.iter().any(ends_hold);
            return (is_served && is_over).then_some(Move::Release);
        }
        if !owner.follows_executors() || is_served {
            return None;
        }
        // The owner lacks a set after a restore, which makes it newer than the kept ones.
        let version = |digest: u64| owner.rank_of(digest).unwrap_or(u64::MAX);
        let others = sets.iter().filter(|(digest, _)| Some(**digest) != owner.digest());
        let (next, since) = others.max_by_key(|(digest, since)| (is_steady(since), version(**digest)))?;
        let wait = match in_force {
            // That executor may be about to count.
            Some(_) => self.wait + steady_after,
            None if version(*next) == u64::MAX => steady_after,
            None => self.wait,
        };
        let is_due = is_steady(since) && now - self.served_at >= wait;
        match (is_due, now - self.served_at < self.wait + 2 * steady_after) {
            (true, _) => Some(Move::Declare(*next, Origin::Switch)),
            (false, is_soon) => is_soon.then_some(Move::Await(*next)),
        }
    }
}

/// The step for an owner whose set stays in force, and whose roles should be these.
pub(super) fn step_of_roles(owner: &Owner, roles: &[Role], sets: &Sets) -> Option<Move> {
    let digest = owner.digest().filter(|digest| owner.follows_executors() && sets.contains_key(digest))?;
    if owner.standing.roles != roles {
        return Some(Move::Declare(digest, Origin::Switch));
    }
    let is_leaving = |role: &Role| !role.members.is_empty() && !sets.contains_key(&role.digest);
    roles.iter().any(is_leaving).then_some(Move::Await(digest))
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
            dropped: Vec::new(),
        }
    }

    /// The first change within five minutes, with its second. `runs` tells whether a set has an executor in a second.
    fn first_move(owner: &Owner, runs: impl Fn(u64, u64) -> bool) -> Option<(u64, Move)> {
        let start = Instant::now();
        let (mut presence, mut sets) = (Presence::new(WAIT, start), Sets::new());
        (0..300).find_map(|second| {
            let now = start + Duration::from_secs(second);
            if presence.is_over(now) {
                presence = Presence::new(WAIT, now);
            }
            for set in 1..=4 {
                if runs(set, second) { _ = sets.entry(set).or_insert(now) } else { _ = sets.remove(&set) }
            }
            let step = presence.decide(Some(owner), &sets, now);
            Some((second, step.filter(|step| !matches!(step, Move::Await(_)))?))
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
    fn a_set_that_a_restore_has_lost_comes_once_it_counts() {
        assert_eq!(
            first_move(&owner(3), |set, _| set == 2 || set == 4),
            Some((10, Move::Declare(4, Origin::Switch)))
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
    fn processes_that_crash_in_turn_hold_nothing() {
        let start = Instant::now();
        let mut presence = Presence::new(WAIT, start);
        let mut at = |second| {
            let now = start + Duration::from_secs(second);
            presence.decide(
                Some(&owner(2)),
                &[(1, start), (2, now - Duration::from_secs(second.min(1)))].into(),
                now,
            )
        };
        assert_eq!(
            [0, 69, 70].map(&mut at),
            [Move::Await(1), Move::Await(1), Move::Declare(1, Origin::Switch)].map(Some)
        );
    }

    #[test]
    fn a_new_set_that_waits_is_overtaken_by_a_newer_one() {
        let now = Instant::now();
        let (mut presence, mut owner, sets) =
            (Presence::new(WAIT, now), owner(2), [(3, now), (4, now)].into());
        let third = owner.sets.pop().unwrap();
        for digest in [4, 3] {
            presence.bring(digest);
            assert_eq!(
                presence.decide(Some(&owner), &sets, now),
                Some(Move::Declare(digest, Origin::Executor))
            );
        }
        owner.sets.push(third);
        assert_eq!(presence.decide(Some(&Owner { version: 3, ..owner }), &sets, now), Some(Move::Await(4)));
    }
}
