//! A state that begins anew in another cluster (RESTORE): runs that may have begun since the snapshot do not
//! begin again.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "this is a test")]

use std::sync::Arc;

use belfry_core::backfill::{BackfillMode, BackfillRequest, BackfillState};
use belfry_core::command::{Action, Begin, BeginGroup, Command, Fire, FireGroup, Outcome, TriggerOverlap};
use belfry_core::definition::{Declaration, Definition, Target, Timing};
use belfry_core::each::Each;
use belfry_core::run::Reason;
use belfry_core::state::{COUNTER_GAP, Record, Restoration, Restore, Totals, counter_after_restore};
use belfry_core::{
    AttemptNo, FEATURE_LEVEL, LogPosition, RunId, RunState, ScheduleId, ScheduleKey, State, UnixMillis,
};

struct World {
    state: State,
    index: u64,
}

fn key(name: &str) -> ScheduleKey {
    ScheduleKey::new("default", name)
}

fn at(seconds: i64) -> UnixMillis {
    UnixMillis(seconds * 1000)
}

fn reprocessing() -> BackfillRequest {
    BackfillRequest {
        scope: Default::default(),
        from_at: at(10),
        until_at: at(50),
        mode: BackfillMode::Reprocess,
        expected: 4,
        actor: "a".into(),
        reason: "r".into(),
    }
}

impl World {
    fn new() -> Self {
        Self::at_level(FEATURE_LEVEL)
    }

    fn at_level(level: u32) -> Self {
        let mut world = Self { state: State::default(), index: 0 };
        world.act(0, Action::RaiseFeatureLevel(level));
        world
    }

    fn act(&mut self, now: i64, action: Action) -> Outcome {
        self.index += 1;
        let command = Command { now: at(now), request: None, note: None, action };
        let applied = self.state.apply(LogPosition { term: 1, index: self.index }, command);
        assert_eq!(self.state.violations(), []);
        applied.outcome.unwrap()
    }

    fn create(&mut self, name: &str, next: i64) -> ScheduleId {
        let target = Target { handler: "command".into(), payload: Default::default() };
        let action = Action::CreateSchedule {
            key: key(name),
            uid: name.into(),
            definition: Arc::new(Definition::new(Declaration::default(), Timing::of("every 10s"), target)),
            previous: None,
            next_fire_at: Some(at(next)),
            calendars: Default::default(),
            pause: None,
        };
        let Outcome::Schedule(schedule) = self.act(0, action) else { panic!("not created") };
        schedule.id
    }

    /// Makes the row of one instant.
    fn fire(&mut self, now: i64, schedule: ScheduleId, nominal: i64) -> RunId {
        let generation = self.state.schedule(schedule).unwrap().generation;
        let fire = Fire::new(schedule, generation, Some(at(nominal + 10)));
        let Outcome::Fired(tally) =
            self.act(now, Action::Fire(vec![FireGroup { nominal_at: at(nominal), fires: vec![fire] }]))
        else {
            panic!("not fired")
        };
        assert_eq!(tally.refused, 0);
        self.state.runs_from(RunId(0)).last().unwrap().id
    }

    fn begin(&mut self, now: i64, run: RunId) {
        let begins = vec![Begin { run, attempt: AttemptNo(1) }];
        self.act(
            now,
            Action::Begin(vec![BeginGroup { executor: "e".into(), executor_name: "".into(), begins }]),
        );
        assert!(matches!(self.state.run(run).unwrap().state, RunState::Running(_)));
    }

    /// The state as another cluster reads it from a snapshot.
    fn restored(&self, now: i64) -> World {
        let records = self.state.blocks().into_iter().flat_map(|block| self.state.block(block));
        let mut state = State::restore(records.collect::<Vec<_>>()).unwrap();
        let index = counter_after_restore(self.index, at(now));
        let restoration = Restoration {
            is_paused: false,
            former_cluster: format!("cluster at {}", self.index).into(),
            drop_tokens: false,
            at: LogPosition { term: 1, index },
            now: at(now),
        };
        state.begin_anew(&restoration);
        assert_eq!(state.violations(), []);
        World { state, index }
    }

    fn told(&self, run: RunId) -> (&'static str, Option<Reason>) {
        let run = self.state.run(run).unwrap();
        (run.state.name(), run.reason())
    }
}

#[test]
fn an_idle_state_tells_the_time_in_which_it_was_alive_from_an_outage() {
    let after_signs_of_life = |level| {
        let mut world = World::at_level(level);
        world.create("s", 9000);
        for now in [10, 21, 600, 610] {
            world.act(now, Action::NoteAlive);
        }
        let outages = world.state.standstills().iter().filter_map(|it| Some(it.due_at?..it.until));
        (world.state.dated_at(), outages.collect::<Vec<_>>())
    };
    assert_eq!(after_signs_of_life(10), (Some(at(610)), vec![at(21)..at(600)]));
    assert_eq!(after_signs_of_life(9), (Some(at(0)), vec![]));
}

#[test]
fn restore_1_what_waited_and_what_came_since_does_not_begin() {
    let mut world = World::new();
    let schedule = world.create("s", 10);
    let due = world.fire(10, schedule, 10);
    let other = world.create("by-hand", 1000);
    world.act(
        11,
        Action::TriggerSchedule {
            ignores_freeze: false,
            is_extra: false,
            params: Default::default(),
            key: key("by-hand"),
            actor: "a".into(),
            overlap: TriggerOverlap::Wait,
        },
    );
    let manual = world.state.runs_from(RunId(0)).last().unwrap().id;

    let mut restored = world.restored(45);
    assert_eq!(restored.told(due), ("SKIPPED", Some(Reason::Restored)));
    assert_eq!(restored.told(manual), ("SKIPPED", Some(Reason::Restored)));
    assert_eq!(restored.state.ready().len(), 0);
    for nominal in [20, 30, 40] {
        let row = restored.fire(46, schedule, nominal);
        assert_eq!(restored.told(row), ("SKIPPED", Some(Reason::Restored)), "LEDGER-1: a row with a reason");
        assert_eq!(restored.state.ready().len(), 0);
    }
    // Instants after the restore run as usual.
    let next = restored.fire(50, schedule, 50);
    assert_eq!(restored.told(next).0, "DUE");
    assert_eq!(restored.state.ready().len(), 1);
    assert!(restored.state.schedule(other).is_some());
    // The next restart of the node keeps that.
    let again = restored.restored(51);
    assert_eq!(again.told(next), ("SKIPPED", Some(Reason::Restored)));
}

#[test]
fn restore_2_and_3_a_running_run_keeps_its_lease_and_numbers_go_on_above() {
    let mut world = World::new();
    let schedule = world.create("s", 10);
    let run = world.fire(10, schedule, 10);
    world.begin(11, run);
    let token = world.state.run(run).unwrap().state.lease().unwrap().token;
    // The former cluster goes on. Its tokens and handles stay below those of the new one.
    let lost = world.fire(20, schedule, 20);

    let mut restored = world.restored(45);
    assert_eq!(restored.told(run).0, "RUNNING");
    assert_eq!(restored.state.run(run).unwrap().state.lease().unwrap().token, token);
    let late = restored.fire(46, schedule, 30);
    assert!(late.0 >= COUNTER_GAP && late != lost);
    let other = restored.create("other", 50);
    let run = restored.fire(50, other, 50);
    restored.begin(51, run);
    let newer = restored.state.run(run).unwrap().state.lease().unwrap().token;
    assert!(newer.0 > token.0 + COUNTER_GAP / 2, "RUN-3");
}

#[test]
fn restore_5_a_restore_raises_a_level_that_is_not_served_and_no_other() {
    for (level, restored) in [(5, 10), (9, 10), (10, 10), (FEATURE_LEVEL, FEATURE_LEVEL)] {
        assert_eq!(World::at_level(level).restored(45).state.feature_level(), restored);
    }
}

#[test]
fn restore_4_a_backfill_waits_for_somebody_to_look() {
    let mut world = World::new();
    let schedule = world.create("s", 1000);
    world.act(60, Action::CreateBackfill { key: key("s"), request: reprocessing() });
    let restored = world.restored(70);
    let backfill = restored.state.backfills_of(schedule).next().unwrap();
    assert!(matches!(backfill.state, BackfillState::Paused(_)), "{backfill:?}");
    assert_eq!(restored.state.advancing().count(), 0);
}

/// Seconds since the epoch in November 2026.
const TODAY: i64 = 1_795_000_000;

#[test]
fn restore_3_numbers_rise_across_any_restore() {
    let begin_one = |world: &mut World, now: i64| {
        let schedule = world.create(&format!("s{now}"), now + 1);
        let run = world.fire(now + 1, schedule, now + 1);
        world.begin(now + 1, run);
        [world.state.run(run).unwrap().state.lease().unwrap().token.0, run.0, world.index]
    };
    let mut worlds = vec![World::new()];
    let mut last = begin_one(&mut worlds[0], TODAY);
    // Twice from the first cluster, twice from a restored one, and from the first one again.
    for (now, from) in (TODAY + 10..).step_by(10).zip([0, 0, 2, 2, 0]) {
        let mut restored = worlds[from].restored(now);
        let numbers = begin_one(&mut restored, now);
        for (number, last) in numbers.into_iter().zip(last) {
            assert!((last + 1_000_000..1 << 53).contains(&number), "{number} after {last}");
        }
        last = numbers;
        worlds.push(restored);
    }
}

#[test]
fn restore_3_items_and_backfills_share_no_key_with_those_of_the_former_cluster() {
    let onboard = |world: &mut World, item: &str| {
        let with = |each: Each| {
            let target = Target { handler: "command".into(), payload: Default::default() };
            let mut definition = Definition::new(Declaration::default(), Timing::of("every 10s"), target);
            definition.each = Some(each.into());
            Arc::new(definition)
        };
        let action = Action::CreateSchedule {
            key: key("bill"),
            uid: "equal in all clusters".into(),
            definition: with(Each {
                items: vec![item.into()],
                of_items: Some(with(Each::default())),
                ..Each::default()
            }),
            previous: None,
            next_fire_at: Some(at(TODAY + 100)),
            calendars: Default::default(),
            pause: None,
        };
        world.act(TODAY + 20, action);
        let key = key("bill").with_item(item);
        world.act(TODAY + 20, Action::CreateBackfill { key: key.clone(), request: reprocessing() });
        let item = world.state.schedule_named(&key).unwrap();
        [item.uid.to_string(), world.state.backfills_of(item.id).next().unwrap().id.to_string()]
    };
    let mut former = World::new();
    let [mut one, mut other] = [TODAY, TODAY + 10].map(|now| former.restored(now));
    let parts = [onboard(&mut former, "acme"), onboard(&mut one, "globex"), onboard(&mut other, "initech")];
    assert_eq!(parts.iter().flatten().collect::<std::collections::BTreeSet<_>>().len(), 6, "{parts:?}");
}

#[test]
fn restore_3_numbers_rise_under_a_clock_that_is_behind_the_last_restore() {
    let counter = counter_after_restore(7, at(TODAY));
    let [first, second] = [TODAY - 7200, TODAY - 7190].map(|now| counter_after_restore(counter, at(now)));
    assert!(counter + COUNTER_GAP < first && first < second && second < 1 << 53);
}

#[test]
fn restore_6_a_line_of_restores_has_one_origin_and_rising_times() {
    let first = World::new().restored(50);
    let restore = |at| Some(Restore { origin: "cluster at 1".into(), at });
    assert_eq!(first.state.last_restore().cloned(), restore(at(50)));
    assert_eq!(first.restored(60).state.last_restore().cloned(), restore(at(60)));
    let by_a_slow_clock = first.restored(40);
    assert_eq!(by_a_slow_clock.state.last_restore().cloned(), restore(UnixMillis(50_001)));
}

#[test]
fn the_cli_of_level_6_computes_the_digest_of_totals_of_level_7() {
    let restore = Some(Restore { origin: "first".into(), at: at(50) });
    let newer = Totals { restore, dated_at: Some(at(60)), ..Totals::default() };
    assert_eq!(Record::Totals(Box::new(newer)).digest(), Record::Totals(Box::default()).digest());
}
