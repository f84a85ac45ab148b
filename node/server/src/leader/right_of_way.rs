//! Lets a run begin before the next instant of its schedule replaces it.
//!
//! An instant replaces a run that has not begun. If a commit takes as long as the period, the next instant is due as soon
//! as a run is offered, and its `Fire` is in the log before the `Begin`. The same happens if the way to the executor takes
//! that long. No run of the schedule would ever begin:
//!
//! ```text
//!   log:       Fire 1 ───────► Fire 2 ─ Begin 1 ───────► Fire 3 ─ Begin 2 ───────►
//!   ledger:                 1 is offered         1 is merged, and refused    2 is merged, and refused
//! ```
//! - WAY-1: after a begin has come too late, the instants of that schedule wait while a run that they would replace may begin.
//!   They stay due, and get their rows afterwards.
//! - WAY-2: an instant waits for a limited time, and only for a while after such a begin. So a schedule without an executor
//!   gets its rows, and other schedules cost nothing.
//! - WAY-3: a change that needs the rows of all instants so far, such as a deletion, ends the wait.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belfry_core::definition::OverlapPolicy;
use belfry_core::run::{Ending, Run, RunState, Trigger};
use belfry_core::{RunId, ScheduleId, ScheduleKey, State, UnixMillis};
use tokio::time::Instant;

/// The wait of an instant, as a multiple of the time by which a begin was too late. The executor may need the answer to
/// that begin before it has a slot for the next one, and each begin may wait for the commit before its own.
const WAIT_BY_DELAY: u32 = 3;
/// Longest wait for one event: three commits, each of which is given up after ten seconds.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// Time for which a schedule has the right of way. It then loses one more begin if the cluster is still slow.
const LASTS_FOR: Duration = Duration::from_secs(60);

/// The schedules whose runs go before their next instants.
#[derive(Default, Debug)]
pub(super) struct RightOfWay(Mutex<HashMap<ScheduleId, Right>>);

#[derive(Debug)]
struct Right {
    until: Instant,
    /// The longest wait of an instant.
    wait: Duration,
    /// The last instant that has waited, and the end of its wait.
    waiting: Option<((UnixMillis, Awaited), Instant)>,
}

/// The event that an instant waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Awaited {
    Begin,
    /// The end of a run that the instant would cancel. Without this wait, the cancel would follow the lease at once.
    End,
}

impl Awaited {
    fn of(state: &State, id: ScheduleId) -> Option<Self> {
        let overlap = &state.schedule(id)?.definition.policies.overlap;
        if state.active_runs(id).any(|run| state.ready().contains(&run.id) && may_be_replaced(run, overlap)) {
            return Some(Self::Begin);
        }
        let cancels = *overlap == OverlapPolicy::CancelRunning;
        (cancels && state.open_runs(id).any(|run| run.rare.cancel.is_none())).then_some(Self::End)
    }
}

/// False for a run that no instant replaces. A wait for it would only make instants late, and late ones are merged.
fn may_be_replaced(run: &Run, overlap: &OverlapPolicy) -> bool {
    let is_first_attempt = matches!(run.state, RunState::Due { retry: None, .. });
    let is_late = run.trigger == Trigger::CatchUp;
    match overlap {
        OverlapPolicy::HoldOne | OverlapPolicy::Skip | OverlapPolicy::CancelRunning => {
            is_first_attempt && (is_late || run.trigger == Trigger::Timer)
        }
        OverlapPolicy::BufferAll { .. } | OverlapPolicy::Allow { .. } => is_first_attempt && is_late,
    }
}

impl RightOfWay {
    /// Looks at begins that the ledger has refused by `answered_at` (WAY-1).
    pub(super) fn note_refused(&self, state: &State, runs: &[RunId], answered_at: UnixMillis, now: Instant) {
        // An executor that has stalled asks for all offers that it has missed. The newest one shows the wait that was missing.
        let mut replaced_at = BTreeMap::new();
        for run in runs.iter().filter_map(|id| state.run(*id)) {
            if let RunState::Ended { ending: Ending::Merged { .. } | Ending::Skipped(_), at, .. } = run.state
            {
                let newest = replaced_at.entry(run.schedule).or_insert(at);
                *newest = at.max(*newest);
            }
        }
        for (schedule, at) in replaced_at {
            self.grant(schedule, answered_at.since(at), now);
        }
    }

    /// Ends the right of a schedule, and of the one whose instants it takes (WAY-3).
    pub(super) fn revoke(&self, state: &State, key: &ScheduleKey) {
        let Some(schedule) = state.schedule_named(key) else { return };
        let mut rights = self.lock();
        rights.remove(&schedule.id);
        rights.remove(&state.timed_by(schedule).id);
    }

    fn grant(&self, schedule: ScheduleId, too_late_by: Duration, now: Instant) {
        let (more, until) = (WAIT_BY_DELAY * too_late_by, now + LASTS_FOR);
        let mut rights = self.lock();
        let right = rights.entry(schedule).or_insert(Right { until, wait: Duration::ZERO, waiting: None });
        // The begin was too late although its instant may have waited already.
        (right.until, right.wait) = (until, (right.wait + more).min(WAIT_MAX));
    }

    /// The end of the wait, if the instant of a schedule has to wait now. The first question begins the wait.
    fn holds_until(
        &self,
        state: &State,
        (nominal_at, schedule): (UnixMillis, ScheduleId),
        now: Instant,
    ) -> Option<Instant> {
        let mut rights = self.lock();
        let right = rights.get_mut(&schedule)?;
        let waiting = (nominal_at, Awaited::of(state, schedule)?);
        let known = right.waiting.filter(|(known, _)| *known == waiting);
        let (_, until) = *right.waiting.insert(known.unwrap_or((waiting, now + right.wait)));
        (now < until).then_some(until)
    }

    /// Forgets the rights that have ended (WAY-2).
    pub(super) fn forget_ended(&self, now: Instant) {
        let mut rights = self.lock();
        rights.retain(|_, right| now < right.until);
        rights.shrink_to_fit();
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<ScheduleId, Right>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The instants that wait in one round of the ticker.
#[derive(Default)]
pub(super) struct HeldInstants<'a> {
    /// `None` if no schedule has the right of way, so that a storm takes no lock for each instant.
    rights: Option<&'a RightOfWay>,
    ends: BTreeMap<ScheduleId, Instant>,
}

impl<'a> HeldInstants<'a> {
    pub(super) fn new(rights: &'a RightOfWay) -> Self {
        Self { rights: (!rights.lock().is_empty()).then_some(rights), ends: BTreeMap::new() }
    }

    /// Decides whether an instant that is due has to wait.
    pub(super) fn holds(&mut self, state: &State, due: (UnixMillis, ScheduleId)) -> bool {
        let until = self.rights.and_then(|rights| rights.holds_until(state, due, Instant::now()));
        until.inspect(|until| _ = self.ends.insert(due.1, *until)).is_some()
    }

    /// True if the instant of a schedule was held in this round.
    pub(super) fn contains(&self, schedule: ScheduleId) -> bool {
        self.ends.contains_key(&schedule)
    }

    /// The time until the first wait ends.
    pub(super) fn first_end(&self) -> Option<Duration> {
        self.ends.values().min().map(|end| end.saturating_duration_since(Instant::now()))
    }
}

#[cfg(test)]
mod tests {
    use belfry_core::command::{Action, Begin, BeginGroup, Command, Fire, FireGroup};
    use belfry_core::{AttemptNo, LogPosition, Revision};
    use tokio::time::sleep;

    use super::*;
    use crate::codec::testing::{definition, every};

    const ID: ScheduleId = ScheduleId(1);
    const SECOND: Duration = Duration::from_secs(1);

    /// A schedule of every second.
    struct Ledger(State, u64);

    impl Ledger {
        /// Fires two instants. Returns the run of the first, which the second has replaced.
        fn overtaken() -> (Self, RunId) {
            let mut ledger = Self(State::default(), 0);
            let create = Action::CreateSchedule {
                key: ScheduleKey::new("default", "s"),
                uid: "s".into(),
                definition: definition(vec![every(1)]),
                previous: None,
                next_fire_at: Some(UnixMillis(1000)),
                calendars: Revision::default(),
                pause: None,
            };
            ledger.apply(0, create);
            let first = ledger.fire(1000);
            ledger.fire(2000);
            (ledger, first)
        }

        fn fire(&mut self, ms: i64) -> RunId {
            let fire = Fire::new(ID, self.0.schedule(ID).unwrap().generation, Some(UnixMillis(ms + 1000)));
            self.apply(ms, Action::Fire(vec![FireGroup { nominal_at: UnixMillis(ms), fires: vec![fire] }]));
            self.0.ready().iter().next().unwrap()
        }

        fn apply(&mut self, ms: i64, action: Action) {
            self.1 += 1;
            let command = Command { now: UnixMillis(ms), request: None, note: None, action };
            self.0.apply(LogPosition { term: 1, index: self.1 }, command).outcome.unwrap();
        }

        /// The time for which the next instant still waits.
        fn wait(&self, rights: &RightOfWay) -> Option<Duration> {
            let mut held = HeldInstants::new(rights);
            held.holds(&self.0, self.0.due().all().next().unwrap());
            held.first_end()
        }
    }

    #[belfry_limit::test(paused)]
    async fn way_1_the_next_instant_waits_until_the_run_has_begun() {
        let ((mut ledger, first), rights) = (Ledger::overtaken(), RightOfWay::default());
        let run = ledger.0.ready().iter().next().unwrap();
        rights.note_refused(&ledger.0, &[run], UnixMillis(3000), Instant::now());
        assert_eq!(ledger.wait(&rights), None, "a run that is refused and still waits was not replaced");
        rights.note_refused(&ledger.0, &[first], UnixMillis(3000), Instant::now());
        assert_eq!(ledger.wait(&rights), Some(3 * SECOND));
        ledger.fire(3000);
        rights.note_refused(&ledger.0, &[run], UnixMillis(4000), Instant::now());
        assert_eq!(ledger.wait(&rights), Some(6 * SECOND), "a wait that was too short grows");
        let run = ledger.0.ready().iter().next().unwrap();
        let begins = vec![Begin { run, attempt: AttemptNo(1) }];
        ledger.apply(
            3100,
            Action::Begin(vec![BeginGroup { executor: "e".into(), executor_name: "".into(), begins }]),
        );
        assert_eq!(ledger.wait(&rights), None);
    }

    #[belfry_limit::test(paused)]
    async fn way_1_the_offers_that_a_stalled_executor_has_missed_count_once() {
        let ((mut ledger, first), rights) = (Ledger::overtaken(), RightOfWay::default());
        let missed = [ledger.fire(3000), first, ledger.fire(4000)];
        ledger.fire(5000);
        rights.note_refused(&ledger.0, &missed, UnixMillis(6000), Instant::now());
        assert_eq!(ledger.wait(&rights), Some(3 * SECOND));
    }

    #[test]
    fn way_1_no_instant_waits_for_a_run_that_it_would_not_replace() {
        let (ledger, _) = Ledger::overtaken();
        let ready = ledger.0.run(ledger.0.ready().iter().next().unwrap()).unwrap();
        let replaced = |overlap| {
            let triggers = [Trigger::Timer, Trigger::CatchUp, Trigger::Manual];
            triggers.map(|trigger| may_be_replaced(&Run { trigger, ..ready.clone() }, &overlap))
        };
        assert_eq!(replaced(OverlapPolicy::HoldOne), [true, true, false]);
        assert_eq!(replaced(OverlapPolicy::BufferAll { waiting_max: 9 }), [false, true, false]);
    }

    #[belfry_limit::test(paused)]
    async fn way_3_a_change_ends_the_wait_of_its_own_schedule() {
        let ((ledger, first), rights) = (Ledger::overtaken(), RightOfWay::default());
        rights.note_refused(&ledger.0, &[first], UnixMillis(3000), Instant::now());
        rights.revoke(&ledger.0, &ScheduleKey::new("default", "other"));
        assert_eq!(ledger.wait(&rights), Some(3 * SECOND));
        rights.revoke(&ledger.0, &ScheduleKey::new("default", "s"));
        assert_eq!(ledger.wait(&rights), None);
    }

    #[belfry_limit::test(paused)]
    async fn way_2_a_run_without_an_executor_holds_each_instant_for_a_limited_time() {
        let ((mut ledger, first), rights) = (Ledger::overtaken(), RightOfWay::default());
        rights.note_refused(&ledger.0, &[first], UnixMillis(3_600_000), Instant::now());
        for instant in [3000, 4000] {
            assert_eq!(ledger.wait(&rights), Some(WAIT_MAX));
            sleep(WAIT_MAX - SECOND).await;
            assert_eq!(ledger.wait(&rights), Some(SECOND));
            sleep(SECOND).await;
            assert_eq!(ledger.wait(&rights), None);
            ledger.fire(instant);
        }
        rights.forget_ended(Instant::now() + LASTS_FOR);
        assert_eq!(ledger.wait(&rights), None);
    }
}
