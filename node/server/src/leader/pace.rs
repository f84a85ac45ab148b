//! Keeps small commits apart.
//!
//! A commit costs about the same for one run as for a hundred: a sync on each node, messages,
//! wake-ups. At a few hundred evenly spread runs a second, a commit for each run would keep
//! the cluster busy with nothing else.
//!
//! - PACE-1: after a quiet spell the next commit starts at once, but for PACE-4.
//! - PACE-2: after a small commit, requests gather until the minimum distance has passed. After a large
//!   commit the next one starts at once.
//! - PACE-3: the distance of fires grows with the time that their commit took, up to a limit. So a slow or busy cluster
//!   makes fewer and larger commits.
//! - PACE-4: a small commit of completions shares its write with the next commit of fires, if one is about to come and no
//!   run is known to wait for them. Until then their rows stay RUNNING, also for the overlap policy.

use std::time::Duration;

use belfry_core::run::Trigger;
use belfry_core::{RunId, State, UnixMillis};
use tokio::time::{Instant, sleep_until};

use crate::raft::Haste;

/// The pace of one kind of commit.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    /// Minimum distance between the start of a small commit and the next one.
    apart: Duration,
    /// The distance after a slow commit.
    apart_max: Duration,
    /// Size from which a commit counts as large. Its cost is spread over many runs, and more may be waiting.
    large: usize,
}

/// The pace of fires. Their commits are small up to some 20 000 runs a second.
pub(super) const FIRES: Pace =
    Pace { apart: Duration::from_millis(10), apart_max: Duration::from_millis(14), large: 256 };

/// The pace of begins. The distance is shorter than that of fires, so that the begins of one fire never wait for those of
/// the one before. An executor with some hundred slots asks for large commits, and does not wait.
pub(super) const BEGINS: Pace = Pace::even(Duration::from_millis(5), 128);

/// The pace of completions.
pub(super) const COMPLETIONS: Pace = Pace::even(FIRES.apart, BEGINS.large);

/// Size from which completions get a write of their own. Those of two commits of fires may come together.
const OWN_WRITE_FROM: usize = 2 * FIRES.large;

/// The distance as a multiple of the time of a commit (PACE-3). Commits of up to 2 ms keep the minimum distance.
const APART_BY_COMMIT: u32 = 5;

/// The time by which a commit of fires may come late: timers have steps of a millisecond, and the batch is computed first.
const FIRES_LATE_BY: Duration = Duration::from_millis(3);

impl Pace {
    /// A pace whose distance does not grow.
    const fn even(apart: Duration, large: usize) -> Self {
        Self { apart, apart_max: apart, large }
    }

    /// Begins a commit. Call it before the proposal.
    pub(super) fn begin(self) -> Commit {
        Commit { pace: self, began_at: Instant::now() }
    }
}

/// One commit.
pub(super) struct Commit {
    pace: Pace,
    began_at: Instant,
}

impl Commit {
    /// Waits until the next commit may start. This one has just ended, and carried `size` items.
    pub(super) async fn rest(self, size: usize) {
        let Pace { apart, apart_max, large } = self.pace;
        if size < large {
            let distance = (APART_BY_COMMIT * self.began_at.elapsed()).clamp(apart, apart_max);
            sleep_until(self.began_at + distance).await;
        }
    }
}

/// Decides when the completions of these runs are written (PACE-4).
pub(super) fn haste_of_completions(state: &State, now: UnixMillis, runs: &[RunId]) -> Haste {
    // An instant that is long past is no sign of the next commit: the leader may be unable to fire its schedule.
    let near = now.minus(FIRES.apart_max)..now.plus(FIRES.apart);
    let fires_soon = state.due().all().next().is_some_and(|(at, _)| near.contains(&at));
    if fires_soon && runs.len() < OWN_WRITE_FROM && !runs.iter().any(|run| holds_others(state, *run)) {
        Haste::WithOthers(Instant::now() + FIRES.apart_max + FIRES_LATE_BY)
    } else {
        Haste::AtOnce
    }
}

/// True if other runs may wait for the end of this one: of its schedule, of its chain, or for its slot.
fn holds_others(state: &State, id: RunId) -> bool {
    let Some(run) = state.run(id) else { return false };
    let Some(schedule) = state.schedule(run.schedule) else { return false };
    let (waiting, _running) = state.active_counts(run.schedule);
    let pool = state.pool(&schedule.definition_of(run.generation).pool);
    waiting > 0
        || state.dependents(run.schedule).next().is_some()
        || matches!(run.trigger, Trigger::Backfill(_))
        || pool.is_some_and(|pool| pool.slots.is_some())
        || state.namespace(&schedule.key.namespace).is_some_and(|namespace| namespace.running_max.is_some())
}

#[cfg(test)]
mod tests {
    use belfry_core::chain::{Chain, Link, When};
    use belfry_core::object::{Declared, Pool};
    use belfry_core::{Action, Command, LogPosition};

    use super::*;
    use crate::leader::expiry::tests::{NOW, running};

    #[belfry_limit::test(paused)]
    async fn small_commits_begin_apart_and_large_ones_do_not_wait() {
        let start = Instant::now();
        FIRES.begin().rest(1).await;
        assert_eq!(start.elapsed(), FIRES.apart);
        FIRES.begin().rest(FIRES.large).await;
        assert_eq!(start.elapsed(), FIRES.apart);
    }

    #[belfry_limit::test(paused)]
    async fn what_comes_after_a_quiet_spell_does_not_wait() {
        let commit = FIRES.begin();
        tokio::time::sleep(2 * FIRES.apart).await;
        let asked_at = Instant::now();
        commit.rest(1).await;
        assert_eq!(asked_at.elapsed(), Duration::ZERO);
    }

    #[belfry_limit::test(paused)]
    async fn pace_3_a_slow_commit_of_fires_has_a_longer_distance() {
        let ms = Duration::from_millis;
        for (pace, taken, distance) in [(FIRES, 1, 10), (FIRES, 4, 14), (FIRES, 30, 30), (BEGINS, 4, 5)] {
            let (start, commit) = (Instant::now(), pace.begin());
            tokio::time::sleep(ms(taken)).await;
            commit.rest(1).await;
            assert_eq!(start.elapsed(), ms(distance), "after a commit of {taken} ms");
        }
    }

    #[belfry_limit::test(paused)]
    async fn pace_4_completions_wait_only_for_near_fires_and_hold_up_no_run() {
        let (mut state, run, _) = running();
        let (due_at, _) = state.due().all().next().unwrap();
        let latest = Instant::now() + FIRES.apart_max + FIRES_LATE_BY;
        assert_eq!(haste_of_completions(&state, due_at, &[run]), Haste::WithOthers(latest));
        assert_eq!(haste_of_completions(&state, due_at.minus(FIRES.apart), &[run]), Haste::AtOnce);
        assert_eq!(haste_of_completions(&state, due_at.plus(2 * FIRES.apart), &[run]), Haste::AtOnce);
        assert_eq!(haste_of_completions(&state, due_at, &[run; OWN_WRITE_FROM]), Haste::AtOnce);

        let mut chained = running().0;
        let upstream = chained.schedule(chained.run(run).unwrap().schedule).unwrap().clone();
        let links = vec![Link { schedule: upstream.key.name.to_string(), when: When::Succeeded }];
        let mut definition = (*upstream.definition).clone();
        definition.chain = Some(Box::new(Chain { links, follows: true }));
        let downstream = Action::CreateSchedule {
            key: belfry_core::ScheduleKey::new(upstream.key.namespace, "downstream"),
            uid: upstream.uid,
            definition: definition.into(),
            previous: None,
            next_fire_at: None,
            calendars: belfry_core::Revision::default(),
            pause: None,
        };
        for (index, action) in (98..).zip([Action::RaiseFeatureLevel(7), downstream]) {
            let command = Command { now: NOW, request: None, note: None, action };
            chained.apply(LogPosition { term: 1, index }, command).outcome.unwrap();
        }
        assert_eq!(haste_of_completions(&chained, due_at, &[run]), Haste::AtOnce);

        let name = state.schedule(state.run(run).unwrap().schedule).unwrap().definition.pool.as_str().into();
        let pool = Pool { name, slots: Some(1), rate: None, paused: None, description: String::new() };
        let action = Action::PutObject { declared: Declared::Pool(pool), expected: None };
        let command = Command { now: NOW, request: None, note: None, action };
        state.apply(LogPosition { term: 1, index: 99 }, command).outcome.unwrap();
        assert_eq!(haste_of_completions(&state, due_at, &[run]), Haste::AtOnce);
    }
}
