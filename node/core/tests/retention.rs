//! The records that retention drops. No record may hide from it.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::sync::Arc;
use std::time::Duration;

use belfry_core::answer::Answer;
use belfry_core::backfill::{BackfillMode, BackfillRequest};
use belfry_core::command::{
    Action, Begin, BeginGroup, Command, Completion, Fire, FireGroup, Prune, RequestKey,
};
use belfry_core::definition::{Declaration, Definition, History, Target, Timing};
use belfry_core::quota::Quota;
use belfry_core::retention::{Cursor, Retention, select};
use belfry_core::run::{AttemptResult, Report};
use belfry_core::state::{Record, RestoreError};
use belfry_core::{
    AttemptNo, FEATURE_LEVEL, FencingToken, Generation, LogPosition, RunId, ScheduleId, ScheduleKey, State,
    UnixMillis, ledger,
};

struct World {
    state: State,
    index: u64,
}

impl World {
    fn new() -> Self {
        let mut world = Self { state: State::default(), index: 0 };
        world.apply(0, None, Action::RaiseFeatureLevel(FEATURE_LEVEL));
        world
    }

    fn apply(&mut self, now: i64, request: Option<&str>, action: Action) {
        self.index += 1;
        let request = request.map(|id| RequestKey { id: id.into(), fingerprint: 1 });
        let at = LogPosition { term: 1, index: self.index };
        self.state.apply(at, Command { now: UnixMillis(now), request, note: None, action }).outcome.unwrap();
    }

    fn create(&mut self, count: u64) {
        self.create_with(count, |_| History::default());
    }

    fn create_with(&mut self, count: u64, history: impl Fn(u64) -> History) {
        self.create_in("default", count, history);
    }

    fn create_in(&mut self, namespace: &str, count: u64, history: impl Fn(u64) -> History) {
        let target = Target { handler: "h".into(), payload: Default::default() };
        let timing = Timing::of("at 10");
        for number in 0..count {
            let mut definition = Definition::new(Declaration::default(), timing.clone(), target.clone());
            definition.history = history(number);
            let action = Action::CreateSchedule {
                key: ScheduleKey::new(namespace, format!("s{number}")),
                uid: format!("uid-{number}").into(),
                definition: Arc::new(definition),
                previous: None,
                next_fire_at: Some(UnixMillis(10)),
                calendars: Default::default(),
                pause: None,
            };
            self.apply(0, None, action);
        }
    }

    /// Makes one successful run of each schedule.
    fn succeed(&mut self, nominal: i64, count: u64) {
        self.end(nominal, count, AttemptResult::Succeeded);
    }

    fn end(&mut self, nominal: i64, count: u64, result: AttemptResult) {
        let first = self.state.run_count() as u64 + 1;
        let runs = || (first..first + count).map(RunId);
        let fires = (1..=count)
            .map(|id| Fire::new(ScheduleId(id), Generation(1), Some(UnixMillis(nominal + 10))))
            .collect();
        self.apply(nominal, None, Action::Fire(vec![FireGroup { nominal_at: UnixMillis(nominal), fires }]));
        let begins = runs().map(|run| Begin { run, attempt: AttemptNo(1) }).collect();
        self.apply(
            nominal,
            None,
            Action::Begin(vec![BeginGroup { executor: "A".into(), executor_name: "".into(), begins }]),
        );
        let done = |run: RunId| Completion {
            retryable: Default::default(),
            ended_ago: Duration::ZERO,
            run,
            token: FencingToken(run.0),
            result,
            report: Report::default(),
        };
        self.apply(nominal, None, Action::Complete(runs().map(done).collect()));
    }

    /// Makes one run of one schedule, with the report of its executor.
    fn run(&mut self, nominal: i64, schedule: u64, result: AttemptResult, report: Report) {
        let run = RunId(self.state.run_count() as u64 + 1);
        let fires = vec![Fire::new(ScheduleId(schedule), Generation(1), Some(UnixMillis(nominal + 10)))];
        self.apply(nominal, None, Action::Fire(vec![FireGroup { nominal_at: UnixMillis(nominal), fires }]));
        let begins = vec![Begin { run, attempt: AttemptNo(1) }];
        let group = BeginGroup { executor: "A".into(), executor_name: "".into(), begins };
        self.apply(nominal, None, Action::Begin(vec![group]));
        let (retryable, ended_ago, token) = (Default::default(), Duration::ZERO, FencingToken(run.0));
        let done = Completion { retryable, ended_ago, run, token, result, report };
        self.apply(nominal, None, Action::Complete(vec![done]));
    }

    /// Makes one round of selections. Gives the ids of the dropped rows.
    fn round(&mut self, now: i64, keep: &Retention) -> Vec<u64> {
        let mut cursor = Cursor::default();
        let mut gone = Vec::new();
        loop {
            let (prune, next) = select(&self.state, keep, UnixMillis(now), cursor);
            gone.extend(prune.runs.iter().map(|run| run.0));
            self.apply(now, None, Action::Prune(prune));
            cursor = next;
            if cursor.is_at_start() {
                return gone;
            }
        }
    }
}

fn keep() -> Retention {
    Retention {
        rows_for: Duration::from_secs(3600),
        rows_per_schedule_min: 0,
        rows_per_schedule_max: u64::MAX,
        rows_max: usize::MAX,
        reports_bytes_max: u64::MAX,
        answers_for: Duration::from_secs(3600),
        changes_for: Duration::from_secs(3600),
        changes_bytes_max: u64::MAX,
        quota: Quota::NONE,
        gives_way: true,
    }
}

#[test]
fn old_rows_go_and_last_words_stay() {
    let mut world = World::new();
    world.create(2);
    world.succeed(10, 2);
    world.succeed(20, 2);
    assert_eq!(world.round(3_600_015, &keep()), [1, 2]);
    assert_eq!(world.round(9_999_999, &keep()), [], "the last success of each stays");
}

#[test]
fn quota_3_history_gives_way_to_schedules() {
    let keep = Retention { quota: Quota { memory_bytes: 1210 << 10, ..Quota::NONE }, ..keep() };
    let mut world = World::new();
    world.create(10);
    (1..=150).for_each(|number| world.succeed(10 * number, 10));
    assert!(!keep.is_overrun(&world.state));
    assert_eq!(world.round(2000, &keep.clone().within_memory(&world.state)), []);

    world.create_in("shop", 70, |_| History::default());
    assert!(keep.is_overrun(&world.state));
    let raised = Retention { gives_way: false, ..keep.clone() };
    assert_eq!(world.round(2000, &raised.within_memory(&world.state)), []);
    let rows_max = keep.rows_within_memory(&world.state);
    let gone = world.round(2000, &keep.clone().within_memory(&world.state));
    assert_eq!(gone, Vec::from_iter(1..=1500 - rows_max as u64));
    assert!(rows_max > 500 && !keep.is_overrun(&world.state), "{rows_max}");
}

#[test]
fn the_unknown_rows_of_a_namespace_have_a_limit_and_their_periods_stay_in_doubt() {
    let mut world = World::new();
    world.create(4000);
    (1..=50).for_each(|number| world.end(10 * number, 4000, AttemptResult::Unknown));
    let full = Retention { rows_max: 1000, ..keep() };
    assert_eq!(select(&world.state, &full, UnixMillis(2000), Cursor::default()).0.runs, []);
    world.end(510, 3, AttemptResult::Unknown);
    world.round(2000, &full);
    assert_eq!(world.state.unknown().len(), 200_000);
    let first = world.state.periods_alone(ScheduleId(1)).state_at(UnixMillis(5));
    assert_eq!(format!("{first:?}"), "Some(PossiblyDoneAndOwed)");
}

#[test]
fn the_repeat_of_a_failed_trigger_stays_with_it() {
    let mut world = crate::script::World::default();
    world.step("0 create a next=100");
    let runs = [
        ("trigger a", "failed"),
        ("repair a", "succeeded"),
        ("trigger a", "succeeded"),
        ("trigger a", "succeeded"),
    ];
    for (run, (command, result)) in (1..).zip(runs) {
        world.step(&format!("{run} {command}"));
        world.step(&format!("{run} begin A #{run}.1"));
        world.step(&format!("{run} complete #{run} t{run} {result}"));
    }
    let later = UnixMillis(5000).plus(keep().rows_for);
    assert_eq!(select(&world.state, &keep(), later, Cursor::default()).0.runs, [RunId(3)]);
}

#[test]
fn rows_that_stay_do_not_hide_those_behind_them() {
    // Many quiet schedules, whose only rows stay, lie in front of a busy one.
    const QUIET: u64 = 20_000;
    let mut world = World::new();
    world.create(QUIET);
    world.succeed(10, QUIET);
    for nominal in [20, 30, 40] {
        world.succeed(nominal, 1);
    }
    let few = Retention { rows_max: 10, ..keep() };
    // The busy schedule keeps its newest row alone.
    assert_eq!(world.round(50, &few), [1, QUIET + 1, QUIET + 2]);
    assert_eq!(world.state.run_count() as u64, QUIET);
}

#[test]
fn a_chatty_schedule_pushes_out_its_own_output_alone() {
    let mut world = World::new();
    world.create(2);
    let said = |bytes: usize, exit_code| Report {
        exit_code: Some(exit_code),
        message: "m".into(),
        output_tail: vec![b'x'; bytes].into(),
        output_dropped: false,
        is_unknown: false,
        follow_at: None,
        has_not_begun: false,
        blocked: None,
        output_bytes: 0,
        output_file: None,
    };
    // The first schedule failed once, with little output, before the second one wrote much.
    world.run(10, 1, AttemptResult::Failed, said(50, 3));
    world.run(10, 2, AttemptResult::Failed, said(300, 4));
    for nominal in [20, 30, 40] {
        world.run(nominal, 2, AttemptResult::Succeeded, said(300, 0));
    }
    let little = Retention { reports_bytes_max: 5 * 33 + 700, ..keep() };
    world.round(50, &little);
    let report = |run: u64| world.state.report(RunId(run)).unwrap();
    let kept: Vec<_> = (1..=5).map(|run| report(run).output_tail.len()).collect();
    assert_eq!(kept, [50, 300, 0, 0, 300], "its last failure is the last to go");
    assert_eq!((report(3).exit_code, report(3).message.as_str()), (Some(0), "m"));
    assert!(report(3).output_dropped && !report(1).output_dropped);

    let nothing = Retention { reports_bytes_max: 5 * 33, ..keep() };
    world.round(50, &nothing);
    let said = |run: u64| world.state.report(RunId(run)).map(|report| report.exit_code);
    assert_eq!((said(1), said(2)), (Some(Some(3)), Some(Some(4))), "what they said stays");

    // Exit codes and messages alone are too large, so the oldest reports go.
    world.run(
        50,
        2,
        AttemptResult::Succeeded,
        Report { output_tail: vec![b'x'; 99].into(), ..Report::default() },
    );
    world.round(60, &Retention { reports_bytes_max: 2 * 33, ..keep() });
    let kept: Vec<_> = (1..=6).filter(|run| world.state.report(RunId(*run)).is_some()).collect();
    assert_eq!(kept, [5, 6]);
}

/// A schedule of the namespace `calm` with five runs, and then `count` schedules of `busy` with three runs each.
fn two_teams(count: u64, calm: &Report, busy: &Report) -> World {
    let mut world = World::new();
    world.create_in("calm", 1, |_| History::default());
    world.create_in("busy", count, |_| History::default());
    (1..=5).for_each(|step| world.run(step * 10, 1, AttemptResult::Succeeded, calm.clone()));
    for (step, schedule) in (1..=3).flat_map(|step| (2..2 + count).map(move |id| (step, id))) {
        world.run(step * 10, schedule, AttemptResult::Succeeded, busy.clone());
    }
    world
}

#[test]
fn the_namespace_with_most_rows_gives_way() {
    let mut world = two_teams(10, &Report::default(), &Report::default());
    assert_eq!(world.round(60, &Retention { rows_max: 32, ..keep() }), [6, 7, 8]);
    // Rows that must stay take nothing from the share of another namespace.
    assert_eq!(world.round(60, &Retention { rows_max: 10, ..keep() }), (9..=25).collect::<Vec<_>>());
    assert_eq!(world.round(60, &Retention { rows_max: 6, ..keep() }), [1, 2]);
    assert_eq!(world.state.violations(), []);
}

#[test]
fn many_small_outputs_or_messages_push_out_no_report_of_another_namespace() {
    let output = |bytes: usize| Report { output_tail: vec![b'x'; bytes].into(), ..Report::default() };
    for busy in [output(100), Report { message: "m".repeat(100), ..Report::default() }] {
        let mut world = two_teams(20, &output(200), &busy);
        let records = world.state.blocks().into_iter().flat_map(|block| world.state.block(block));
        world.state = State::restore(records).unwrap();
        world.round(60, &Retention { reports_bytes_max: 4000, ..keep() });
        let weight = |run| world.state.report(RunId(run)).map_or(0, Report::weight_bytes);
        assert_eq!((1..=5).map(weight).collect::<Vec<_>>(), [232; 5]);
        assert!((3800..=4000).contains(&(1..=65).map(weight).sum::<u64>()));
    }
}

#[test]
fn deleted_schedules_make_room_in_a_crowded_namespace() {
    let mut world = two_teams(3, &Report::default(), &Report::default());
    for namespace in ["calm", "busy"] {
        let key = ScheduleKey::new(namespace, "s0");
        world.apply(35, None, Action::DeleteSchedule { dismiss: false, key, expected: None });
    }
    let stored = world.state.stored_bytes("busy");
    let quota = |namespace_bytes_max| Quota { namespace_bytes_max, ..Quota::NONE };
    assert_eq!(world.round(60, &Retention { quota: quota(stored / 3 * 4 + 8), ..keep() }), []);
    assert_eq!(world.round(60, &Retention { quota: quota(stored / 3 * 4), ..keep() }), [6, 9, 12]);
    assert_eq!(world.state.stored_bytes("busy"), stored / 3 * 2);
}

#[test]
fn a_full_quota_takes_no_deleted_item_that_a_downstream_period_needs() {
    let mut world = crate::script::World::default();
    for line in
        ["0 create scan roster=yes next=10", "0 roster scan join=p", "0 create sum after=scan owes-each=yes"]
    {
        world.step(line);
    }
    world.fire_due(10, 20);
    for result in ["succeeded", "failed"] {
        world.execute(11, world.queue("")[0], result);
    }
    world.step("12 roster scan leave=p");
    let full = Retention { quota: Quota { namespace_bytes_max: 1, ..Quota::NONE }, ..keep() };
    let dropped = |state: &State| select(state, &full, UnixMillis(7_200_000), Cursor::default()).0.runs.len();
    assert_eq!(dropped(&world.state), 1, "only the row that says why the host has left");
    world.step("13 dismiss sum from=0 until=11");
    assert_eq!(dropped(&world.state), 2);
}

#[test]
fn a_row_that_is_an_answer_is_not_chosen() {
    let mut world = World::new();
    world.create(1);
    let key = ScheduleKey::new("default", "s0");
    world.apply(
        1,
        Some("r1"),
        Action::TriggerSchedule {
            ignores_freeze: false,
            is_extra: false,
            params: Default::default(),
            key: key.clone(),
            actor: "".into(),
            overlap: Default::default(),
        },
    );
    world.apply(2, None, Action::DeleteSchedule { dismiss: false, key, expected: None });
    let few = Retention { rows_max: 0, ..keep() };
    assert_eq!(world.round(3, &few), []);
    world.apply(4, None, Action::Prune(Prune { answers: vec![1], ..Prune::default() }));
    assert_eq!(world.round(5, &few), [1]);
    assert_eq!(world.state.schedule_ids_from(ScheduleId(0)).count(), 0);
}

#[test]
fn a_schedule_may_keep_fewer_rows_or_keep_them_for_longer() {
    let mut world = World::new();
    world.create_with(3, |number| match number {
        0 => History { keep_count: Some(2), keep_for: None },
        1 => History { keep_for: Some(Duration::from_secs(60)), keep_count: None },
        _ => History { keep_for: Some(Duration::from_secs(36_000)), keep_count: None },
    });
    for nominal in [10, 20, 30] {
        world.succeed(nominal, 3);
    }
    // The first schedule has one row too many. The rows of the second are too old, except the last success.
    assert_eq!(world.round(70_000, &keep()), [1, 2, 5]);
    // The third keeps its rows beyond the hour that the cluster keeps them.
    assert_eq!(world.round(3_700_000, &keep()), [4]);
    assert_eq!(world.round(36_100_000, &keep()), [3, 6]);
}

#[test]
fn the_ledger_knows_from_where_on_it_is_whole() {
    let mut world = World::new();
    world.create(1);
    for nominal in [10, 20, 30, 40] {
        world.succeed(nominal, 1);
    }
    let schedule = ScheduleId(1);
    assert_eq!(ledger::starts_at(&world.state, schedule), None, "nothing was dropped");
    let drop = |runs: &[u64]| {
        Action::Prune(Prune { runs: runs.iter().copied().map(RunId).collect(), ..Default::default() })
    };
    world.apply(50, None, drop(&[1, 2]));
    assert_eq!(ledger::starts_at(&world.state, schedule), Some(UnixMillis(30)));
    world.apply(50, None, drop(&[3]));
    // The last success stays in any case.
    assert_eq!(ledger::starts_at(&world.state, schedule), Some(UnixMillis(41)));
    assert_eq!(ledger::starts_at(&world.state, ScheduleId(9)), None);
}

#[test]
fn a_store_that_has_lost_a_schedule_is_refused_and_says_whose_record_is_left() {
    let mut world = World::new();
    world.create(1);
    let request = BackfillRequest {
        scope: Default::default(),
        from_at: UnixMillis(1),
        until_at: UnixMillis(5),
        mode: BackfillMode::Missing,
        expected: 0,
        actor: "ops".into(),
        reason: "lost".into(),
    };
    world.apply(9, None, Action::CreateBackfill { key: ScheduleKey::new("default", "s0"), request });
    let blocks = world.state.blocks();
    let all = || blocks.iter().flat_map(|block| world.state.block(*block));
    assert!(State::restore(all()).is_ok());
    let left = all().filter(|record| !matches!(record, Record::Schedule(_)));
    assert_eq!(State::restore(left).err(), Some(RestoreError::Dangling { what: "backfill", id: 1 }));
}

#[test]
fn a_store_with_answers_about_what_is_lost_or_with_two_of_one_place_is_refused() {
    let mut world = World::new();
    world.create(1);
    let key = ScheduleKey::new("default", "s0");
    let pause = Action::PauseSchedule {
        key,
        expected: None,
        reason: "r".into(),
        actor: "ops".into(),
        until: None,
        kind: None,
    };
    world.apply(9, Some("one"), pause);
    let blocks = world.state.blocks();
    let all: Vec<_> = blocks.iter().flat_map(|block| world.state.block(*block)).collect();
    let restored = State::restore(all.clone()).unwrap();
    assert_eq!(restored.violations(), []);
    let digest = Some(world.state.digest());
    let enough = (0..).find(|bytes| world.state.digest_within(*bytes) == digest).unwrap();
    assert_eq!(
        (world.state.digest_within(enough - 1), world.state.digest_within(usize::MAX)),
        (None, digest)
    );
    let is_left = |record: &&Record| !matches!(record, Record::Schedule(_));
    let left = all.iter().filter(is_left).cloned();
    assert_eq!(State::restore(left).err(), Some(RestoreError::Dangling { what: "answer", id: 1 }));
    let answers = all.iter().filter_map(|record| match record {
        Record::Answer(sequence, answer) => {
            Some(Record::Answer(*sequence, Answer { id: "another".into(), ..answer.clone() }))
        }
        _ => None,
    });
    let twice = all.iter().cloned().chain(answers);
    assert_eq!(State::restore(twice).err(), Some(RestoreError::Twice { what: "answer", id: 1 }));
    // Two schedules share a name, one schedule has two names, and one of them is deleted.
    for (id, name, deleted_at) in [(7, "s0", None), (1, "other", None), (1, "s0", Some(UnixMillis(9)))] {
        let schedules = all.iter().filter_map(|record| match record {
            Record::Schedule(schedule) => {
                let mut again = schedule.clone();
                (again.id, again.key) = (ScheduleId(id), ScheduleKey::new("default", name));
                again.deletion =
                    deleted_at.map(|at| Box::new(belfry_core::schedule::Deletion { at, target: None }));
                Some(Record::Schedule(again))
            }
            _ => None,
        });
        let twice = all.iter().cloned().chain(schedules);
        assert_eq!(State::restore(twice).err(), Some(RestoreError::Twice { what: "schedule", id }));
    }
}

#[test]
fn a_state_of_level_8_that_an_older_release_has_rewritten_is_refused() {
    let totals = belfry_core::state::Totals { feature_level: 8, ..Default::default() };
    assert_eq!(State::restore([Record::Totals(totals.into())]).err(), Some(RestoreError::RestoredByOlder));
}

#[test]
fn a_long_reason_counts_until_a_crowded_namespace_drops_its_row() {
    let mut world = World::new();
    world.create(2);
    let stored = world.state.stored_bytes("default");
    let fires = (1..=2).map(|id| Fire::new(ScheduleId(id), Generation(1), None)).collect();
    world.apply(10, None, Action::Fire(vec![FireGroup { nominal_at: UnixMillis(10), fires }]));
    for (run, bytes) in [(1, 256), (2, 1256)] {
        world.apply(
            10,
            None,
            Action::CancelRun { run: RunId(run), actor: "ops".into(), reason: "r".repeat(bytes).into() },
        );
    }
    assert_eq!(world.state.stored_bytes("default"), stored + 1000);
    let roomy = Retention { answers_for: Duration::from_millis(100), ..keep() };
    let crowded = Retention { quota: Quota { namespace_bytes_max: stored, ..Quota::NONE }, ..roomy.clone() };
    assert_eq!(
        [world.round(50, &crowded), world.round(500, &roomy), world.round(500, &crowded)],
        [vec![], vec![], vec![2]]
    );
    assert_eq!(world.state.stored_bytes("default"), stored);
}

impl World {
    /// Gives a schedule `count` successful runs, 10 ms apart from 10 ms on.
    fn run_often(&mut self, schedule: u64, count: i64) {
        (1..=count).for_each(|at| self.run(at * 10, schedule, AttemptResult::Succeeded, Report::default()));
    }

    fn row_counts(&self, schedules: u64) -> Vec<u64> {
        (1..=schedules).map(|id| self.state.row_count(ScheduleId(id))).collect()
    }

    /// Registers an archive of the default namespace, and confirms all before a sequence.
    fn archive_until(&mut self, runs: u64) {
        let key = || ScheduleKey::new("default", "main");
        self.apply(
            0,
            None,
            Action::RegisterArchive {
                key: key(),
                folder: "f".into(),
                by_administrator: false,
                creator: "".into(),
            },
        );
        let position = belfry_core::archive::Position { runs, changes: 0 };
        self.apply(0, None, Action::ConfirmArchive { key: key(), folder: "f".into(), position });
    }

    fn gap(&self) -> Option<u64> {
        self.state.archive(&ScheduleKey::new("default", "main")).unwrap().runs.gap?.count
    }
}

const YEARS_LATER: i64 = 100_000_000_000;

#[test]
fn a_schedule_keeps_its_newest_rows_at_any_age_unless_it_says_otherwise_or_is_deleted() {
    let mut world = World::new();
    world.create_with(4, |number| match number {
        1 => History { keep_count: Some(3), keep_for: None },
        2 => History { keep_for: Some(Duration::from_secs(3600)), keep_count: None },
        _ => History::default(),
    });
    (1..=4).for_each(|schedule| world.run_often(schedule, 8));
    let key = ScheduleKey::new("default", "s3");
    world.apply(85, None, Action::DeleteSchedule { key, expected: None, dismiss: true });
    world.round(YEARS_LATER, &Retention { rows_per_schedule_min: 5, ..keep() });
    assert_eq!(world.row_counts(4), [5, 3, 1, 0]);
    assert_eq!(ledger::starts_at(&world.state, ScheduleId(1)), Some(UnixMillis(40)));
}

#[test]
fn a_full_ledger_takes_from_busy_schedules_first_and_still_keeps_its_limit() {
    let mut world = World::new();
    world.create(5);
    world.run_often(1, 10);
    (2..=5).for_each(|schedule| world.run_often(schedule, 100));
    let keep = |rows_max| Retention { rows_per_schedule_min: 20, rows_max, ..keep() };
    world.round(2000, &keep(200));
    assert_eq!(
        (world.row_counts(1), world.state.run_count()),
        (vec![10], 200),
        "the oldest rows are the rare ones"
    );
    world.round(2000, &keep(45));
    assert_eq!((world.row_counts(1), world.state.run_count()), (vec![5], 45));
}

#[test]
fn retain_1_only_the_limit_of_all_rows_takes_those_that_an_archive_waits_for() {
    let mut world = World::new();
    world.create(1);
    world.run_often(1, 10);
    world.archive_until(4);
    assert_eq!(world.round(YEARS_LATER, &Retention { rows_per_schedule_max: 2, ..keep() }), [1, 2, 3]);
    assert_eq!((world.gap(), ledger::starts_at(&world.state, ScheduleId(1))), (None, Some(UnixMillis(40))));
    assert_eq!(world.round(YEARS_LATER, &Retention { rows_max: 5, ..keep() }), [4, 5]);
    assert_eq!(world.gap(), Some(2));
    world.archive_until(11);
    assert_eq!((world.round(YEARS_LATER, &keep()), world.gap()), (vec![6, 7, 8, 9], None));
}
