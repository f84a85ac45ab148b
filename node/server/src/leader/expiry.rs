//! Gives up work that will get no report: leases of silent executors, attempts that overran their
//! timeout, and runs that missed their start deadline. Also ends pauses whose time is up. The state
//! machine checks each decision again.
//!
//! Lease renewals and extended deadlines are not replicated. The executor keeps the time, and tells each new leader
//! what it holds and until when. So a leader gives up an attempt that overran its timeout only after it has heard its
//! executor.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::command::{Action, Command, LeaseLoss, Outcome};
use belfry_core::run::{Ending, Lease, Reason};
use belfry_core::state::counter_after_restore;
use belfry_core::{RunId, ScheduleId, State, UnixMillis};
use tokio::time::Instant;

use super::Shared;
use super::endings::{self, EndedAttempt, RunNames};
use crate::names::reason_name;

/// Interval between two checks of leases and deadlines. It is the precision of both.
const PERIOD: Duration = Duration::from_millis(500);

/// Runs given up by one command.
pub(super) const BATCH_MAX: usize = 4096;

/// Time that executors have, beside their lease, to be heard after the beginning of a reign. They dial with a
/// back-off of up to 5 seconds, and a lease may be shorter than that.
const REDIAL_FOR: Duration = Duration::from_secs(5);

/// A check that comes this much too late shows that the process stood still. It could
/// not hear any executor meanwhile.
const STALL_MIN: Duration = Duration::from_secs(1);

/// Interval between two clean-ups of silent executors.
const FORGET_EVERY: Duration = Duration::from_secs(60);
/// Silence after which an executor without a lease is forgotten.
const FORGET_AFTER: Duration = Duration::from_secs(600);

/// The time at which each executor was last heard.
///
/// A new leader has heard no executor yet, so silence counts from the beginning of its reign. A
/// change of leader never costs a lease.
#[derive(Debug)]
pub(super) struct LastHeard(Mutex<Heard>);

#[derive(Debug)]
struct Heard {
    /// The time for executors that are not in `at`. It may lie in the future.
    since: Instant,
    at: HashMap<ArcStr, Instant>,
}

impl LastHeard {
    pub(super) fn new(now: Instant) -> Self {
        Self(Mutex::new(Heard { since: now + REDIAL_FOR, at: HashMap::new() }))
    }

    pub(super) fn hear(&self, executor: &ArcStr, now: Instant) {
        let mut heard = self.heard();
        match heard.at.get_mut(executor) {
            Some(at) => *at = now,
            None => {
                heard.at.insert(executor.clone(), now);
            }
        }
    }

    /// Counts all silence from now on, because this process stood still.
    fn listen_anew(&self, now: Instant) {
        *self.heard() = Heard { since: now, at: HashMap::new() };
    }

    /// Forgets executors that hold no lease and have been silent since `before`.
    fn forget(&self, before: Instant, holds_lease: impl Fn(&str) -> bool) {
        self.heard().at.retain(|executor, at| *at >= before || holds_lease(executor));
    }

    /// True if the executor was heard in this reign.
    fn has_heard(&self, executor: &str) -> bool {
        self.heard().at.contains_key(executor)
    }

    fn silent_for(&self, executor: &str, now: Instant) -> Duration {
        let heard = self.heard();
        now.saturating_duration_since(heard.at.get(executor).copied().unwrap_or(heard.since))
    }

    fn heard(&self) -> MutexGuard<'_, Heard> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Gives up on leases and starts until the reign ends.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut forgotten_at = Instant::now();
    loop {
        let before = Instant::now();
        tokio::time::sleep(PERIOD).await;
        let (now, instant) = (shared.clock.now(), Instant::now());
        if instant.saturating_duration_since(before) > PERIOD + STALL_MIN {
            tracing::warn!("this process was stalled: restarting the executors' timeouts");
            shared.liveness.listen_anew(instant);
        }
        let (losses, starts, pauses) = shared.replica.read(|state| {
            let silent = |executor: &str| shared.liveness.silent_for(executor, instant);
            let goes_on = |run, lease: &Lease| goes_on(&shared, state, now, run, lease);
            (lost_leases(state, now, silent, goes_on), passed_starts(state, now), passed_pauses(state, now))
        });
        if !losses.is_empty() {
            lose(&shared, now, losses).await;
        }
        if !starts.is_empty() {
            expire(&shared, now, starts).await;
        }
        if !pauses.is_empty() {
            let action = Action::EndPauses(pauses);
            shared.propose("end pauses", &Command { now, request: None, note: None, action }).await;
        }
        shared.right_of_way.forget_ended(instant);
        if instant.saturating_duration_since(forgotten_at) >= FORGET_EVERY {
            forgotten_at = instant;
            forget_silent(&shared, instant);
        }
    }
}

/// Logs lost leases. The names of runs and executors are those of `belfry why` and `belfry executor list`.
fn say_lost(shared: &Shared, lost: &[EndedAttempt], reasons: &BTreeMap<RunId, Reason>) {
    let name = |state: &State, lost: &EndedAttempt| {
        let run = state.run(lost.run)?;
        let lease = run.state.lease()?;
        let has_name = !lease.executor_name.is_empty();
        let executor = if has_name { &lease.executor_name } else { &lease.executor }.to_string();
        Some((RunNames::of(shared, state, run)?, executor, reasons.get(&lost.run).copied().map(reason_name)))
    };
    let named: Vec<_> = shared.replica.read(|state| lost.iter().filter_map(|one| name(state, one)).collect());
    for (RunNames { run, schedule, trace_id }, executor, reason) in named {
        tracing::warn!(run, schedule, trace_id, executor, reason, "the lease of a run is lost");
    }
}

fn forget_silent(shared: &Shared, now: Instant) {
    let holders: HashSet<ArcStr> = shared
        .replica
        .read(|state| state.leases().executors().map(|(executor, _)| executor.clone()).collect());
    shared.replica.read(|state| {
        shared.progress.keep_held(state);
        shared.extended.keep_held(state);
    });
    if let Some(before) = now.checked_sub(FORGET_AFTER) {
        shared.liveness.forget(before, |executor| holders.contains(executor));
    }
}

/// Gives up leases. The policies of each run decide what becomes of it: UNKNOWN, FAILED, or another attempt.
pub(super) async fn lose(shared: &Shared, now: UnixMillis, losses: Vec<LeaseLoss>) {
    let reasons = losses.iter().map(|loss| (loss.run, loss.reason)).collect();
    let command = Command { now, request: None, note: None, action: Action::ExpireLeases(losses) };
    if let Some(Outcome::Lost(lost)) = shared.propose("expire", &command).await {
        let ended: Vec<_> =
            lost.into_iter().map(|(run, ending)| EndedAttempt { run, at: now, ending }).collect();
        say_lost(shared, &ended, &reasons);
        endings::count(shared, &ended);
        endings::tell(shared, &ended);
    }
}

pub(super) async fn expire(shared: &Shared, now: UnixMillis, starts: Vec<RunId>) {
    let expired = |run: &RunId| EndedAttempt { run: *run, at: now, ending: Some(Ending::Expired) };
    let ended: Vec<_> = starts.iter().map(expired).collect();
    let command = Command { now, request: None, note: None, action: Action::ExpireStarts(starts) };
    if let Some(Outcome::Expired(count)) = shared.propose("expire", &command).await {
        shared.metrics.count_runs_ended("EXPIRED", u64::from(count));
        endings::tell(shared, &ended);
    }
}

/// True if an attempt may go on beyond its timeout. Either it was extended, or this leader has not heard its
/// executor and cannot know of an extension; then only silence ends the attempt.
fn goes_on(shared: &Shared, state: &State, now: UnixMillis, run: RunId, lease: &Lease) -> bool {
    let extended = shared.extended.of(run, lease.token);
    !shared.liveness.has_heard(&lease.executor)
        || extended.is_some_and(|until| is_within(state, now, run, until))
}

/// True until one lease duration after `until`.
fn is_within(state: &State, now: UnixMillis, run: RunId, until: UnixMillis) -> bool {
    let Some(run) = state.run(run) else { return false };
    let Some(schedule) = state.schedule(run.schedule) else { return false };
    now <= until.plus(schedule.definition_of(run.generation).policies.lease_duration)
}

/// Finds the leases to give up. Either the executor has been silent for longer than the lease, or the attempt
/// overran its timeout by a lease duration and may not go on.
fn lost_leases(
    state: &State,
    now: UnixMillis,
    silent_for: impl Fn(&str) -> Duration,
    goes_on: impl Fn(RunId, &Lease) -> bool,
) -> Vec<LeaseLoss> {
    let leases = state.leases();
    let silent =
        leases.executors().flat_map(|(executor, _)| leases.lost_after(executor, silent_for(executor)));
    // Executors end attempts at the timeout. This covers an executor that did not.
    let overrun = leases.overrun_at(now).map(|run| (run, Reason::AttemptTimeout));
    silent
        .map(|run| (run, Reason::LeaseLost))
        .chain(overrun)
        .filter_map(|(run, reason)| {
            let lease = state.run_state(run)?.lease()?;
            let is_lost = reason != Reason::AttemptTimeout || !goes_on(run, lease);
            is_lost.then_some(LeaseLoss { run, token: lease.token, reason })
        })
        .take(BATCH_MAX)
        .collect()
}

/// Leases from the snapshot of a restore that their executor does not hold (RESTORE-2). It has reported them to the
/// former cluster, and it is not silent, so nothing else would end them before the attempt timeout.
pub(super) fn reported_elsewhere(state: &State, executor: &str, held: &HashSet<u64>) -> Vec<LeaseLoss> {
    let Some(restore) = state.last_restore() else { return Vec::new() };
    // RESTORE-3: newer leases have larger tokens. The executor may still wait for the answer that grants one of those.
    let first_new = counter_after_restore(0, restore.at);
    let loss = |run: RunId| {
        let lease = state.run_state(run)?.lease()?;
        let is_lost = lease.token.0 < first_new && lease.begun_at <= restore.at && !held.contains(&run.0);
        is_lost.then_some(LeaseLoss { run, token: lease.token, reason: Reason::LeaseLost })
    };
    state.leases().held_by(executor).filter_map(loss).collect()
}

/// Runs whose start deadline has passed.
fn passed_starts(state: &State, now: UnixMillis) -> Vec<RunId> {
    state.start_deadlines().take_while(|(at, _)| *at < now).take(BATCH_MAX).map(|(_, id)| id).collect()
}

/// Schedules whose pause has run out.
fn passed_pauses(state: &State, now: UnixMillis) -> Vec<ScheduleId> {
    state.pause_ends().take_while(|(at, _)| *at <= now).take(BATCH_MAX).map(|(_, id)| id).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use belfry_core::command::{Begin, BeginGroup, BeginResult, TriggerOverlap};
    use belfry_core::{AttemptNo, FencingToken, LogPosition, ScheduleKey};

    use super::*;
    use crate::codec::testing::{definition, every};

    /// The time at which the run of [`running`] began.
    pub(in crate::leader) const NOW: UnixMillis = UnixMillis(1_795_399_200_000);
    /// The executor of that run.
    pub(in crate::leader) const EXECUTOR: &str = "E";

    /// A state with one running run, of a schedule with the default policies.
    pub(in crate::leader) fn running() -> (State, RunId, FencingToken) {
        let mut state = State::default();
        let mut index = 0;
        let mut apply = |action| {
            index += 1;
            let command = Command { now: NOW, request: None, note: None, action };
            state.apply(LogPosition { term: 1, index }, command).outcome.unwrap()
        };
        let key = ScheduleKey::new("ns", "s");
        apply(Action::CreateSchedule {
            key: key.clone(),
            uid: "u".into(),
            definition: definition(vec![every(3600)]),
            previous: None,
            next_fire_at: Some(NOW.plus(3600 * SECOND)),
            calendars: Default::default(),
            pause: None,
        });
        let trigger = Action::TriggerSchedule {
            ignores_freeze: false,
            is_extra: false,
            params: Default::default(),
            key,
            actor: "ann".into(),
            overlap: TriggerOverlap::Wait,
        };
        let Outcome::Run(run) = apply(trigger) else { panic!("a run was made") };
        let begins = vec![Begin { run: run.id, attempt: AttemptNo(1) }];
        let Outcome::Begun(results) = apply(Action::Begin(vec![BeginGroup {
            executor: EXECUTOR.into(),
            executor_name: "".into(),
            begins,
        }])) else {
            panic!("it was begun")
        };
        let BeginResult::Begun { token, .. } = results[0] else { panic!("it was begun") };
        (state, run.id, token)
    }

    #[test]
    fn an_attempt_that_overran_is_given_up_unless_it_goes_on() {
        let (state, run, token) = running();
        let heard = |_: &str| Duration::ZERO;
        let timeout = NOW.plus(3600 * SECOND);
        let late = timeout.plus(31 * SECOND);
        assert_eq!(lost_leases(&state, timeout, heard, |_, _| false), []);
        let loss = LeaseLoss { run, token, reason: Reason::AttemptTimeout };
        assert_eq!(lost_leases(&state, late, heard, |_, _| false), [loss]);
        assert_eq!(lost_leases(&state, late, heard, |_, _| true), []);
        assert!(is_within(&state, late, run, timeout.plus(SECOND)), "a lease of 30 s after its deadline");
        assert!(!is_within(&state, late.plus(SECOND), run, timeout.plus(SECOND)));
        let lost = lost_leases(&state, late, |_| 31 * SECOND, |_, _| true);
        assert_eq!(lost[0].reason, Reason::LeaseLost, "silence ends what goes on, too");
    }

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn silence_counts_from_the_last_word_and_in_a_new_reign_from_a_redial() {
        let start = Instant::now();
        let liveness = LastHeard::new(start);
        let a: ArcStr = "A".into();
        assert_eq!(liveness.silent_for("A", start + REDIAL_FOR + SECOND), SECOND);
        assert_eq!(liveness.silent_for("A", start + SECOND), Duration::ZERO);
        liveness.hear(&a, start + SECOND);
        assert_eq!(liveness.silent_for("A", start + 3 * SECOND), 2 * SECOND);
    }

    #[test]
    fn a_process_that_stood_still_blames_nobody() {
        let start = Instant::now();
        let liveness = LastHeard::new(start);
        liveness.hear(&"A".into(), start);
        let late = start + 60 * SECOND;
        liveness.listen_anew(late);
        assert_eq!(liveness.silent_for("A", late + SECOND), SECOND);
    }

    #[test]
    fn only_silent_executors_without_leases_are_forgotten() {
        let start = Instant::now();
        let liveness = LastHeard::new(start);
        for executor in ["silent", "holder"] {
            liveness.hear(&executor.into(), start);
        }
        let later = start + 60 * SECOND;
        liveness.hear(&"alive".into(), later);
        liveness.forget(later, |executor| executor == "holder");
        let mut left: Vec<_> = liveness.heard().at.keys().map(ToString::to_string).collect();
        left.sort();
        assert_eq!(left, ["alive", "holder"]);
    }
}
