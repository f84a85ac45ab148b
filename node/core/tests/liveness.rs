//! Starts that are overdue, and successes that are missed.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::sync::Arc;
use std::time::Duration;

use belfry_core::command::{Action, Begin, BeginGroup, Command, Completion, Fire, FireGroup, Freeze};
use belfry_core::coverage::Window;
use belfry_core::definition::{
    Declaration, Definition, Liveness, OverlapPolicy, Target, Timing, WindowPolicy,
};
use belfry_core::liveness::{Fault, Judgement, judge};
use belfry_core::object::{Calendar, Declared};
use belfry_core::run::{AttemptResult, Report};
use belfry_core::{
    AttemptNo, FencingToken, Generation, LogPosition, Revision, RunId, ScheduleId, ScheduleKey, State,
    UnixMillis,
};

const MINUTE: i64 = 60_000;

/// One schedule that fires every ten minutes.
struct World {
    state: State,
    index: u64,
    token: u64,
}

impl World {
    fn new(liveness: Liveness) -> Self {
        Self::with(|definition| definition.liveness = liveness)
    }

    fn with(change: impl FnOnce(&mut Definition)) -> Self {
        let mut world = Self { state: State::default(), index: 0, token: 0 };
        let target = Target { handler: "h".into(), payload: Default::default() };
        let mut definition = Definition::new(Declaration::default(), Timing::of("every 10m"), target);
        change(&mut definition);
        world.apply(0, Action::RaiseFeatureLevel(belfry_core::FEATURE_LEVEL));
        for name in &definition.timing.calendars {
            let (key, description) = (ScheduleKey::new("n", name.as_str()), String::new());
            let calendar = Calendar {
                complete_until: String::new(),
                working_days: vec![],
                sources: Default::default(),
                key,
                time_zone: None,
                days: Vec::new(),
                periods: Vec::new(),
                description,
            };
            world.apply(0, Action::PutObject { declared: Declared::Calendar(calendar), expected: None });
        }
        let calendars = Revision(if definition.timing.calendars.is_empty() { 0 } else { world.index });
        world.apply(
            1,
            Action::CreateSchedule {
                key: ScheduleKey::new("n", "s"),
                uid: "u".into(),
                definition: Arc::new(definition),
                previous: None,
                next_fire_at: Some(UnixMillis(10 * MINUTE)),
                calendars,
                pause: None,
            },
        );
        world
    }

    fn apply(&mut self, now: i64, action: Action) {
        self.index += 1;
        let at = LogPosition { term: 1, index: self.index };
        self.state
            .apply(at, Command { now: UnixMillis(now), request: None, note: None, action })
            .outcome
            .unwrap();
    }

    /// The row of an instant, made in time.
    fn fire(&mut self, minute: i64) {
        let nominal_at = UnixMillis(minute * MINUTE);
        let fire = Fire::new(ScheduleId(1), Generation(1), Some(UnixMillis((minute + 10) * MINUTE)));
        self.apply(minute * MINUTE, Action::Fire(vec![FireGroup { nominal_at, fires: vec![fire] }]));
    }

    fn begin(&mut self, minute: i64, run: u64) {
        self.token += 1;
        let begins = vec![Begin { run: RunId(run), attempt: AttemptNo(1) }];
        self.apply(
            minute * MINUTE,
            Action::Begin(vec![BeginGroup { executor: "A".into(), executor_name: "".into(), begins }]),
        );
    }

    fn end(&mut self, minute: i64, run: u64, result: AttemptResult) {
        let (run, token, report) = (RunId(run), FencingToken(self.token), Report::default());
        let done = Completion {
            retryable: Default::default(),
            ended_ago: Duration::ZERO,
            run,
            token,
            result,
            report,
        };
        self.apply(minute * MINUTE, Action::Complete(vec![done]));
    }

    /// The run of an instant, which fails at once.
    fn fail(&mut self, minute: i64, run: u64) {
        self.fire(minute);
        self.begin(minute, run);
        self.end(minute, run, AttemptResult::Failed);
    }

    fn at(&self, minute: i64) -> Judgement {
        judge(&self.state, ScheduleId(1), (UnixMillis(minute * MINUTE + 1), Freeze::Open), &mut 0)
    }

    /// The minute since which a start is overdue, and the run.
    fn overdue(&self, minute: i64) -> Option<(i64, Option<u64>)> {
        let overdue = self.at(minute).get(Fault::Overdue);
        overdue.map(|overdue| (overdue.at.0 / MINUTE, overdue.run.map(|run| run.0)))
    }

    fn missed(&self, minute: i64) -> Option<i64> {
        self.at(minute).get(Fault::SuccessMissed).map(|missed| missed.at.0 / MINUTE)
    }
}

#[test]
fn a_start_is_overdue_after_its_grace_and_so_is_a_row() {
    let mut world = World::new(Liveness::default());
    assert_eq!((world.overdue(14), world.overdue(15)), (None, Some((15, None))));
    world.fire(10);
    assert_eq!((world.overdue(14), world.overdue(15)), (None, Some((15, Some(1)))));
    world.begin(16, 1);
    assert_eq!(world.overdue(19), None);
}

#[test]
fn what_waits_behind_a_stuck_run_is_overdue_though_it_is_always_new() {
    let mut world = World::new(Liveness::default());
    world.fire(10);
    world.begin(10, 1);
    for minute in [20, 30, 40] {
        world.fire(minute);
    }
    // The run of minute 40 stands for 20 and 30 too.
    assert_eq!(world.overdue(41), Some((25, Some(4))));
}

#[test]
fn what_a_window_covers_beside_its_instants_does_not_make_a_run_overdue() {
    let mut world = World::with(|definition| definition.policies.window = WindowPolicy::SinceSuccess);
    world.fire(10);
    world.begin(10, 1);
    world.end(11, 1, AttemptResult::Failed);
    world.fire(20);
    world.fire(30);
    // The run of minute 30 stands for 20 too. Its window begins with the schedule.
    assert_eq!(world.overdue(31), Some((25, Some(3))));
    let mut looked_at = 0;
    judge(&world.state, ScheduleId(1), (UnixMillis(31 * MINUTE), Freeze::Open), &mut looked_at);
    assert_eq!(looked_at, 4, "the run that waits, the one merged into it, two without success");
}

#[test]
fn instants_that_have_rows_and_lie_in_the_future_are_found() {
    let mut world = World::new(Liveness::default());
    world.fire(10);
    // A clock may be a little behind.
    let ahead = |minute| world.at(minute).get(Fault::Ahead).map(|ahead| ahead.at);
    assert_eq!((ahead(9), ahead(8)), (None, Some(UnixMillis(10 * MINUTE))));
}

#[test]
fn a_success_is_missed_after_two_instants_without_one() {
    let mut world = World::new(Liveness::default());
    world.fire(10);
    world.begin(10, 1);
    world.end(13, 1, AttemptResult::Succeeded);
    world.fire(20);
    world.begin(20, 2);
    world.end(21, 2, AttemptResult::Failed);
    assert_eq!(world.missed(29), None);
    world.fire(30);
    world.begin(30, 3);
    // The run has the grace, and the time that the last success took.
    assert_eq!((world.missed(37), world.missed(38)), (None, Some(38)));
    world.end(39, 3, AttemptResult::Succeeded);
    assert_eq!(world.missed(40), None);
}

#[test]
fn a_schedule_may_say_how_long_and_nobody_is_told_if_it_wants() {
    let within = Some(Duration::from_secs(60 * 60));
    let mut world = World::new(Liveness { success_within: within, ..Liveness::default() });
    world.fire(10);
    world.begin(10, 1);
    world.end(10, 1, AttemptResult::Failed);
    assert_eq!((world.missed(59), world.missed(61)), (None, Some(60)));
    let mut world = World::new(Liveness { disabled: true, ..Liveness::default() });
    world.fire(10);
    assert!(world.at(1000).is_well());
}

#[test]
fn an_attempt_is_slow_after_the_time_that_its_schedule_expects() {
    let mut world = World::with(|definition| {
        definition.liveness.warn_after = Some(Duration::from_secs(120));
        definition.policies.overlap = OverlapPolicy::BufferAll { waiting_max: 1000 };
    });
    world.fire(10);
    world.begin(11, 1);
    let slow = |world: &World, minute| {
        let slow = world.at(minute).get(Fault::Slow);
        slow.map(|slow| (slow.at.0 / MINUTE, slow.run.map(|run| run.0)))
    };
    assert_eq!((slow(&world, 12), slow(&world, 13)), (None, Some((13, Some(1)))));
    // A long queue behind it does not hide it.
    (2..400).for_each(|instant| world.fire(10 * instant));
    assert_eq!(slow(&world, 4000), Some((13, Some(1))));
    world.end(4001, 1, AttemptResult::Succeeded);
    assert_eq!(slow(&world, 4001), None);
}

#[test]
fn a_pause_keeps_what_it_holds_from_being_overdue() {
    let mut world = World::new(Liveness::default());
    world.fire(10);
    let key = ScheduleKey::new("n", "s");
    let pause = Action::PauseSchedule {
        key: key.clone(),
        expected: None,
        reason: "r".into(),
        actor: "a".into(),
        until: None,
        kind: None,
    };
    world.apply(11 * MINUTE, pause);
    world.fire(20);
    world.fire(30);
    assert!(world.at(34).is_well());
    assert_eq!(world.overdue(46), Some((45, None)), "rows are made all the same");
}

#[test]
fn a_missed_success_goes_by_the_coverage_and_not_by_rows() {
    let mut world = World::new(Liveness::default());
    (1..=3).for_each(|run| world.fail(10 * run, run.unsigned_abs()));
    assert_eq!(world.missed(31), Some(25));
    let prune = belfry_core::command::Prune { runs: vec![RunId(1), RunId(2)], ..Default::default() };
    world.apply(31 * MINUTE, Action::Prune(prune));
    assert_eq!((world.state.run_count(), world.missed(31)), (1, Some(25)));
    let (key, actor, reason) = (ScheduleKey::new("n", "s"), "ann".into(), "obsolete".into());
    world.apply(32 * MINUTE, Action::Dismiss { key, within: Window::ALL, actor, reason });
    assert_eq!(world.missed(39), None);
}

#[test]
fn a_run_that_is_always_new_misses_a_success_by_the_instants_that_it_stands_for() {
    let mut world = World::new(Liveness::default());
    (1..=9).for_each(|instant| world.fire(10 * instant));
    assert_eq!(world.missed(91), Some(25));
}

#[test]
fn a_schedule_that_ends_or_pauses_itself_after_a_failure_misses_a_success() {
    let ends: fn(&mut Definition) = |definition| definition.max_runs = Some(1);
    for stop in [ends, |definition| definition.policies.pause_after_failures = Some(1)] {
        let mut world = World::with(stop);
        world.fail(10, 1);
        assert_eq!((world.missed(14), world.missed(16)), (None, Some(15)));
    }
}

#[test]
fn a_schedule_whose_calendar_has_run_out_misses_the_success_that_it_expects() {
    for (calendars, missed) in [(vec!["open".to_owned()], Some(71)), (Vec::new(), None)] {
        let mut world = World::with(|definition| {
            definition.liveness.success_within = Some(Duration::from_secs(3600));
            definition.timing.calendars = calendars;
        });
        let fires = vec![Fire::new(ScheduleId(1), Generation(1), None)];
        world
            .apply(10 * MINUTE, Action::Fire(vec![FireGroup { nominal_at: UnixMillis(10 * MINUTE), fires }]));
        world.begin(10, 1);
        world.end(11, 1, AttemptResult::Succeeded);
        assert_eq!((world.missed(70), world.missed(72)), (None, missed));
    }
}
