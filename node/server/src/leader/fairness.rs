//! Tests of DUE-2: nothing starves. The state machine and the dispatcher work together, second by second, and are judged
//! by the order in which executors start their runs.
//!
//! The promise has limits. No slot is held for a run that cannot start at that moment, though the run keeps its place. With
//! overlaps allowed, a round has up to the overlap limit of starts for each schedule. Catch-up runs, backfills and repeats get
//! only the slots that on-time runs leave, until they hold up their own schedule.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use belfry_core::command::{Begin, BeginGroup, BeginResult, Completion, Fire, FireGroup, Retryable};
use belfry_core::object::{Declared, Namespace, Pool};
use belfry_core::run::{AttemptResult, Report};
use belfry_core::{
    Action, AttemptNo, Command, Effect, FEATURE_LEVEL, FencingToken, LogPosition, Outcome, RunId,
    ScheduleKey, State, UnixMillis,
};
use belfry_proto::v1 as pb;
use belfry_schedule::duration;
use proptest::prelude::*;
use tokio::time::Instant;

use super::dispatch::{Dispatch, Executor, Rate, SessionId};
use super::grants::{self, Form};
use super::ledger::{Ledgered, Needs, all_limits, blockers, namespace_limits, pool_limits, ready_run};
use super::rolling::Rolling;
use crate::codec::testing::{defined, every, schedule};
use crate::codec::{decode_block, encode_block};
use crate::timings::Timings;

const SECOND: Duration = Duration::from_secs(1);
const BUDGET: Rate = Rate { per: SECOND, count: 100 };
/// Each pool has one executor.
const POOLS: [&str; 3] = ["default", "second", "upstream"];
const PLENTY: u32 = 100;
const OVERLAP_LIMIT: u32 = 2;

struct World {
    state: State,
    index: u64,
    now: UnixMillis,
    /// The interval of all schedules.
    every: Duration,
    /// The slots of each executor.
    slots: u32,
    effects: Vec<Effect>,
    dispatch: Dispatch,
    rolling: RefCell<Rolling>,
    running: Vec<Attempt>,
    /// The schedules of the runs that started, but for those in the pool `upstream`.
    starts: Vec<String>,
}

struct Attempt {
    run: RunId,
    token: FencingToken,
    session: SessionId,
    ends_at: UnixMillis,
}

impl World {
    fn new(every: u32, slots: u32) -> Self {
        let mut world = Self {
            state: State::default(),
            index: 0,
            now: UnixMillis(1_800_000_000_000),
            every: every * SECOND,
            slots,
            effects: Vec::new(),
            dispatch: Dispatch::new(BUDGET),
            rolling: RefCell::default(),
            running: Vec::new(),
            starts: Vec::new(),
        };
        world.apply(Action::RaiseFeatureLevel(FEATURE_LEVEL));
        world.restart();
        world
    }

    fn apply(&mut self, action: Action) -> Outcome {
        self.index += 1;
        let command = Command { now: self.now, request: None, note: None, action };
        let applied = self.state.apply(LogPosition { term: 1, index: self.index }, command);
        self.effects.extend(applied.effects);
        applied.outcome.unwrap()
    }

    fn create(&mut self, namespace: &str, name: &str, change: impl FnOnce(&mut pb::Schedule)) {
        let mut declared = schedule(vec![every(self.every.as_secs())]);
        change(&mut declared);
        self.apply(Action::CreateSchedule {
            key: ScheduleKey::new(namespace, name),
            uid: name.into(),
            previous: None,
            next_fire_at: declared.after.is_empty().then(|| self.now.plus(SECOND)),
            definition: defined(declared),
            calendars: Default::default(),
            pause: None,
        });
    }

    /// Makes a new leader, which knows only the stored records.
    fn restart(&mut self) {
        let stored = self.state.blocks().into_iter().map(|block| encode_block(&self.state.block(block)));
        self.state = State::restore(stored.flat_map(|block| decode_block(&block).unwrap())).unwrap();
        (self.dispatch, self.rolling) = (Dispatch::new(BUDGET), RefCell::default());
        self.effects = all_limits(&self.state);
        self.effects.extend(self.state.ready().iter().map(Effect::Offer));
        for (session, pool) in (0..).map(SessionId).zip(POOLS) {
            let handlers = ["h".into(), "other".into()].into();
            let mut executor =
                Executor::new(pool.into(), pool.into(), "1".into(), pool.into(), handlers, self.slots);
            executor.knows_items = true;
            executor.credits =
                self.slots - self.running.iter().filter(|it| it.session == session).count() as u32;
            self.dispatch.join(session, executor);
        }
    }

    /// Lets seconds pass. A run that starts in them lasts `lasts` seconds, and one in the pool `upstream` a second.
    fn pass(&mut self, seconds: u32, lasts: u32) {
        for _ in 0..seconds {
            self.now = self.now.plus(SECOND);
            let now = self.now;
            let expired =
                self.state.start_deadlines().filter(|(at, _)| *at < now).map(|(_, run)| run).collect();
            self.apply(Action::ExpireStarts(expired));
            let fire = |(_, id)| {
                Fire::new(id, self.state.schedule(id).unwrap().generation, Some(now.plus(self.every)))
            };
            let fires = self.state.due().until(now).map(fire).collect();
            self.apply(Action::Fire(vec![FireGroup { nominal_at: now, fires }]));
            self.start_runs(lasts);
            for attempt in self.running.extract_if(.., |it| it.ends_at <= now).collect::<Vec<_>>() {
                self.end(&attempt, AttemptResult::Succeeded);
            }
            self.start_runs(lasts);
        }
    }

    fn end(&mut self, attempt: &Attempt, result: AttemptResult) {
        let Attempt { run, token, session, .. } = *attempt;
        let (ended_ago, retryable, report) = (Duration::ZERO, Retryable::Perhaps, Report::default());
        self.apply(Action::Complete(vec![Completion { run, token, result, ended_ago, retryable, report }]));
        self.dispatch.credit(session, 1);
    }

    fn grants(&mut self) -> Vec<(SessionId, Vec<pb::Grant>)> {
        let (state, dispatch, mut needs) = (&self.state, &mut self.dispatch, Needs::default());
        let mut offered = self.rolling.get_mut().release(state, |run| dispatch.has_waiting(run));
        for effect in self.effects.drain(..) {
            match effect {
                Effect::Offer(run) => offered.push(run),
                Effect::LimitPool(name) => dispatch.set_pool(&name, pool_limits(state, &name)),
                Effect::LimitNamespace(name) => dispatch.set_namespace(&name, namespace_limits(state, &name)),
                Effect::Cancel(_) => {}
            }
        }
        let ready = offered.into_iter().filter_map(|run| ready_run(state, self.now, run, &mut needs));
        dispatch.offer_all(ready.collect(), Instant::now());
        dispatch
            .promote(&blockers(state, dispatch, &state.ready().iter().collect::<Vec<_>>()), Instant::now());
        let timings = Timings::default();
        let ledger = Ledgered::new(state, &timings, self.now, &self.rolling);
        let assigned = dispatch.assign(Instant::now(), usize::MAX, &ledger, |_| usize::MAX);
        assigned
            .into_iter()
            .map(|(session, runs)| (session, grants::write(state, runs, Form::Single)))
            .collect()
    }

    fn start_runs(&mut self, lasts: u32) {
        for (session, grants) in self.grants() {
            for grant in grants {
                let (run, pool) = (RunId(grant.run_id), POOLS[session.0 as usize]);
                self.dispatch.settle(session, [run]);
                let begins = vec![Begin { run, attempt: AttemptNo(grant.attempt) }];
                let group = BeginGroup { executor: pool.into(), executor_name: pool.into(), begins };
                let Outcome::Begun(results) = self.apply(Action::Begin(vec![group])) else { unreachable!() };
                let BeginResult::Begun { token, .. } = results[0] else { panic!("{grant:?} is refused") };
                let mut ends_at = self.now.plus(SECOND);
                if pool != "upstream" {
                    ends_at = self.now.plus(lasts * SECOND);
                    self.starts.push(grant.run.split('/').nth(3).unwrap().to_owned());
                }
                self.running.push(Attempt { run, token, session, ends_at });
            }
        }
    }
}

fn follow(schedule: &mut pb::Schedule) {
    schedule.timing.as_mut().unwrap().include.clear();
    schedule.after = vec![pb::After { schedule: "upstream".into(), when: pb::after::When::Succeeded.into() }];
}

/// The limit at which the schedules queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Limit {
    Pool,
    /// A pool in which each schedule has its own namespace.
    SharedPool,
    Executor,
    /// A namespace whose last schedule has a pool for itself.
    Namespace,
    Items,
}

#[derive(Clone, Debug)]
struct Overload {
    limit: Limit,
    slots: u32,
    count: usize,
    every: u32,
    overlap: pb::OverlapPolicy,
    deadline: Option<u32>,
    are_downstream: bool,
}

fn overload() -> impl Strategy<Value = Overload> {
    use pb::OverlapPolicy::{Allow, BufferAll, CancelRunning, HoldOne, Skip};
    let limit = prop::sample::select(&[
        Limit::Pool,
        Limit::SharedPool,
        Limit::Executor,
        Limit::Namespace,
        Limit::Items,
    ]);
    let overlap = prop::sample::select(&[HoldOne, Skip, BufferAll, Allow, CancelRunning]);
    (limit, 1..3u32, 3..8usize, 1..5u32, overlap, prop::option::weighted(0.3, 2..5u32), any::<bool>())
        .prop_map(|(limit, slots, count, every, overlap, deadline, follows)| {
            let are_downstream = follows && limit != Limit::SharedPool && overlap != CancelRunning;
            Overload { limit, slots, count, every, overlap, deadline, are_downstream }
        })
}

impl Overload {
    /// Creates the schedules, and returns their names.
    fn set_up(&self) -> (World, Vec<String>) {
        let mut world =
            World::new(self.every, if self.limit == Limit::Executor { self.slots } else { PLENTY });
        let (name, slots, description) = ("default".into(), Some(self.slots), String::new());
        let declared = match self.limit {
            Limit::Pool | Limit::SharedPool => {
                Some(Declared::Pool(Pool { name, slots, rate: None, paused: None, description }))
            }
            Limit::Namespace => Some(Declared::Namespace(Namespace {
                name,
                running_max: slots,
                schedules_max: None,
                was_strict: false,
                weight: 1,
                spread: None,
                pools: [].into(),
                description,
            })),
            Limit::Executor | Limit::Items => None,
        };
        if let Some(declared) = declared {
            world.apply(Action::PutObject { declared, expected: None });
        }
        if self.are_downstream {
            world.create("default", "upstream", |it| it.pool = "upstream".into());
        }
        let names: Vec<_> = (0..self.count).map(|number| format!("s{number}")).collect();
        if self.limit == Limit::Items {
            world.create("default", "all", |it| {
                self.shape(it);
                it.each = Some(Box::new(pb::Each {
                    items: names.clone(),
                    max_running: self.slots,
                    ..Default::default()
                }));
            });
            return (world, names.iter().map(|item| format!("all@{item}")).collect());
        }
        for name in &names {
            world.create(if self.limit == Limit::SharedPool { name } else { "default" }, name, |it| {
                self.shape(it);
                if name == "s1" {
                    let handler = pb::HandlerTarget { handler: "other".into(), ..Default::default() };
                    it.target = Some(pb::Target { target: Some(pb::target::Target::Handler(handler)) });
                }
                if self.limit == Limit::Namespace && names.last() == Some(name) {
                    it.pool = "second".into();
                }
            });
        }
        (world, names)
    }

    fn shape(&self, schedule: &mut pb::Schedule) {
        let policies = schedule.policies.as_mut().unwrap();
        policies.overlap_policy = self.overlap.into();
        policies.overlap_limit = OVERLAP_LIMIT;
        policies.start_deadline = self.deadline.map(|seconds| duration(seconds * SECOND));
        if self.are_downstream {
            follow(schedule);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn due_2_each_of_equal_schedules_starts_within_two_rounds(
        overload in overload(),
        lasts in 1..5u32,
        restarts in prop::collection::btree_set(0..100u32, 0..20),
    ) {
        check_rounds(&overload, lasts, &restarts);
    }
}

/// Runs an overload for 100 seconds, with a new leader in some of them.
fn check_rounds(overload: &Overload, lasts: u32, restarts: &BTreeSet<u32>) {
    let (mut world, names) = overload.set_up();
    for second in 0..100 {
        if restarts.contains(&second) {
            world.restart();
        }
        world.pass(1, lasts);
        assert!(world.rolling.borrow().parked_count() <= 4 * names.len(), "replaced runs pile up");
    }
    assert!(!world.starts.is_empty());
    let places = if overload.overlap == pb::OverlapPolicy::Allow { OVERLAP_LIMIT as usize } else { 1 };
    for rounds in world.starts.windows(2 * places * names.len()) {
        assert!(names.iter().all(|name| rounds.contains(name)), "{rounds:?} in {:?}", world.starts);
    }
}

#[test]
fn due_2_a_namespace_whose_runs_expire_keeps_its_turn() {
    let overload = Overload {
        limit: Limit::SharedPool,
        slots: 2,
        count: 7,
        every: 4,
        overlap: pb::OverlapPolicy::HoldOne,
        deadline: Some(2),
        are_downstream: false,
    };
    check_rounds(&overload, 3, &[1].into());
}

#[test]
fn expired_runs_of_items_do_not_pile_up() {
    for (count, every, deadline, lasts) in
        [(6, 2, 3, 2), (7, 1, 2, 4), (7, 1, 4, 4), (7, 2, 4, 4), (5, 2, 3, 3)]
    {
        let (overlap, deadline) = (pb::OverlapPolicy::Allow, Some(deadline));
        let overload =
            Overload { limit: Limit::Items, slots: 1, count, every, overlap, deadline, are_downstream: true };
        let (mut world, _) = overload.set_up();
        for _ in 0..100 {
            world.pass(1, lasts);
            let parked = world.rolling.borrow().parked_count();
            assert!(parked <= 4 * count, "{parked} are parked: {overload:?}");
        }
    }
}

/// Two schedules keep the only slot busy. The schedule `held` must start in each round nevertheless.
fn check_rounds_of_held(mut world: World) {
    world.starts.clear();
    world.pass(40, 2);
    assert!(world.starts.len() >= 18);
    for rounds in world.starts.windows(6) {
        assert!(rounds.iter().any(|name| name == "held"), "{:?}", world.starts);
    }
}

#[test]
fn due_2_a_repeat_does_not_starve_its_schedule() {
    let mut world = World::new(1, 1);
    for name in ["held", "one", "two"] {
        world.create("default", name, |_| ());
    }
    world.pass(1, 2);
    let attempt = world.running.remove(0);
    world.end(&attempt, AttemptResult::Failed);
    world.apply(Action::RepeatRun {
        run: attempt.run,
        actor: "ann".into(),
        reason: "again".into(),
        unless_done: true,
    });
    check_rounds_of_held(world);
}

#[test]
fn due_2_a_buffered_catch_up_run_does_not_starve_its_schedule() {
    let mut world = World::new(1, 1);
    world.create("default", "held", |it| {
        let policies = it.policies.as_mut().unwrap();
        policies.overlap_policy = pb::OverlapPolicy::BufferAll.into();
        policies.overlap_limit = OVERLAP_LIMIT;
    });
    let (nominal_at, id) = world.state.due().all().next().unwrap();
    world.now = world.now.plus(600 * SECOND);
    let fire = Fire::new(id, world.state.schedule(id).unwrap().generation, Some(world.now.plus(SECOND)));
    world.apply(Action::Fire(vec![FireGroup { nominal_at, fires: vec![fire] }]));
    for name in ["one", "two"] {
        world.create("default", name, |_| ());
    }
    check_rounds_of_held(world);
}

#[test]
fn a_low_priority_ages_through_merges_and_restarts() {
    let mut world = World::new(1, 1);
    world.create("default", "high", |it| it.priority = 6);
    world.create("default", "low", |it| it.priority = 4);
    for _ in 0..10 {
        world.pass(7, 7);
        world.restart();
    }
    assert_eq!(world.starts.iter().position(|name| name == "low"), Some(9), "two levels take a minute");
}

#[test]
fn place_1_a_wait_behind_its_own_run_does_not_count() {
    let mut world = World::new(1, 1);
    world.create("default", "slow", |_| ());
    world.pass(5, 10);
    world.create("default", "new", |_| ());
    world.pass(6, 10);
    assert_eq!(world.starts, ["slow", "new"]);
}

#[test]
fn place_1_a_wait_for_the_chain_does_not_count() {
    let mut world = World::new(100, 1);
    world.create("default", "upstream", |_| ());
    world.create("default", "downstream", follow);
    world.pass(5, 10);
    world.create("default", "new", |_| ());
    world.pass(16, 10);
    assert_eq!(world.starts, ["upstream", "new", "downstream"]);
}

#[test]
fn place_2_a_run_that_is_handed_back_goes_next() {
    // The row itself waits again, or it is merged into a newer one.
    for every in [100, 1] {
        let mut world = World::new(every, 1);
        world.create("default", "first", |_| ());
        world.pass(1, 10);
        world.create("default", "second", |_| ());
        world.pass(2, 10);
        world.restart();
        let attempt = world.running.remove(0);
        world.end(&attempt, AttemptResult::NotStarted);
        world.pass(1, 10);
        assert_eq!(world.starts, ["first", "first"]);
    }
}

#[test]
fn place_3_a_schedule_downstream_of_runs_that_take_turns_starts_in_each_round() {
    for limit in [Limit::Items, Limit::Pool] {
        let overlap = pb::OverlapPolicy::HoldOne;
        let overload =
            Overload { limit, slots: 1, count: 4, every: 1, overlap, deadline: None, are_downstream: false };
        let (mut world, names) = overload.set_up();
        let named = if limit == Limit::Items { vec!["all".to_owned()] } else { names };
        world.create("default", "downstream", |it| {
            follow(it);
            it.after =
                named.into_iter().map(|schedule| pb::After { schedule, when: it.after[0].when }).collect();
            it.pool = "second".into();
        });
        world.pass(60, 2);
        assert!(world.starts.len() >= 30);
        for rounds in world.starts.windows(8) {
            assert!(rounds.iter().any(|name| name == "downstream"), "{:?}", world.starts);
        }
    }
}

#[test]
fn a_retry_and_a_blocked_run_queue_anew() {
    for result in [AttemptResult::Failed, AttemptResult::BlockedHere] {
        let mut world = World::new(100, 1);
        let backoff = Some(duration(SECOND));
        let retry = pb::Retry {
            max_attempts: 2,
            initial_backoff: backoff,
            max_backoff: backoff,
            ..Default::default()
        };
        world.create("default", "first", |it| it.policies.as_mut().unwrap().retry = Some(retry));
        world.create("default", "second", |_| ());
        world.pass(2, 10);
        let attempt = world.running.remove(0);
        world.end(&attempt, result);
        world.now = world.now.plus(5 * SECOND);
        world.pass(2, 1);
        assert_eq!(world.starts, ["first", "second", "first"]);
    }
}

#[test]
fn place_2_a_kept_place_does_not_age_while_no_run_waits() {
    let mut world = World::new(100, 1);
    world.create("default", "high", |it| it.priority = 6);
    world.create("default", "low", |it| {
        it.policies.as_mut().unwrap().start_deadline = Some(duration(2 * SECOND))
    });
    world.pass(102, 10);
    assert_eq!(world.starts, ["high", "high"]);
}

#[test]
fn place_2_a_schedule_waits_out_its_spread_only_once() {
    let mut world = World::new(10, 1);
    world.create("default", "spread", |_| ());
    let (mut nominal_at, id) = world.state.due().all().next().unwrap();
    for is_held in [true, false] {
        world.now = nominal_at;
        let next = nominal_at.plus(world.every);
        let fire = Fire::new(id, world.state.schedule(id).unwrap().generation, Some(next));
        world.apply(Action::Fire(vec![FireGroup {
            nominal_at,
            fires: vec![Fire { spread_for: 9 * SECOND, ..fire }],
        }]));
        assert_eq!(world.grants().is_empty(), is_held);
        nominal_at = next;
    }
}
