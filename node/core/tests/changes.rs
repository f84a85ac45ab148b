//! The changes that callers made, as the cluster keeps them.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::sync::Arc;
use std::time::Duration;

use belfry_core::change::{Change, Former, Note};
use belfry_core::command::{RequestKey, Retime};
use belfry_core::definition::{Declaration, Definition, Target, Timing};
use belfry_core::retention::{Retention, select};
use belfry_core::{
    Action, Command, FEATURE_LEVEL, Generation, LogPosition, Rejection, ScheduleId, ScheduleKey, State,
    UnixMillis,
};

struct Log {
    state: State,
    index: u64,
}

impl Log {
    fn at_level(level: u32) -> Self {
        let mut log = Self { state: State::default(), index: 0 };
        log.apply(0, None, Action::RaiseFeatureLevel(level)).unwrap();
        log
    }

    fn apply(&mut self, now: i64, request: Option<&str>, action: Action) -> Result<(), Rejection> {
        self.index += 1;
        let at = LogPosition { term: 1, index: self.index };
        let request = request.map(|id| RequestKey { id: id.into(), fingerprint: 1 });
        let is_callers = !matches!(action, Action::RaiseFeatureLevel(_) | Action::Prune(_));
        let note = is_callers.then(note);
        self.state.apply(at, Command { now: UnixMillis(now), request, note, action }).outcome.map(drop)
    }

    /// The changes, the newest first.
    fn changes(&self) -> Vec<&Change> {
        self.state.changes_before(u64::MAX).map(|(_, change)| change).collect()
    }
}

fn note() -> Note {
    Note { caller: "anna".into(), method: "M".into(), resource: "r".into(), ..Note::default() }
}

fn key() -> ScheduleKey {
    ScheduleKey::new("a", "b")
}

fn definition(pool: &str) -> Arc<Definition> {
    let target = Target { handler: "h".into(), payload: Default::default() };
    let defined = Definition::new(Declaration::default(), Timing::of("at 10"), target);
    Arc::new(Definition { pool: pool.into(), ..defined })
}

fn create() -> Action {
    Action::CreateSchedule {
        key: key(),
        uid: "u".into(),
        definition: definition("first"),
        next_fire_at: Some(UnixMillis(1_000_000)),
        calendars: Default::default(),
        pause: None,
    }
}

fn update(pool: &str) -> Action {
    let (expected, retime, calendars) = (None, Retime::Keep, Default::default());
    Action::UpdateSchedule { key: key(), expected, definition: definition(pool), retime, calendars }
}

fn pause() -> Action {
    let (reason, actor) = Default::default();
    Action::PauseSchedule { key: key(), expected: None, reason, actor, until: None }
}

#[test]
fn each_change_is_kept_once_with_the_definition_that_it_replaced() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    log.apply(1, Some("one"), create()).unwrap();
    log.apply(2, Some("one"), create()).unwrap();
    log.apply(3, None, create()).unwrap_err();
    log.apply(4, Some("two"), update("second")).unwrap();
    log.apply(5, None, pause()).unwrap();
    log.apply(6, None, Action::DeleteSchedule { dismiss: false, key: key(), expected: None }).unwrap();
    let changes = log.changes();
    assert_eq!(changes.iter().map(|change| change.at.0).collect::<Vec<_>>(), [6, 5, 4, 1]);
    assert_eq!(changes[3].request, Some("one".into()));
    assert!(changes.iter().all(|change| change.note == note()));
    let former = |generation, pool| {
        Some(Former {
            schedule: ScheduleId(1),
            generation: Generation(generation),
            definition: definition(pool),
        })
    };
    let formers: Vec<_> = changes.iter().map(|change| change.former.clone()).collect();
    assert_eq!(formers, [former(2, "second"), None, former(1, "first"), None]);
}

#[test]
fn a_change_that_changes_nothing_leaves_no_trace() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    log.apply(1, None, create()).unwrap();
    log.apply(2, None, update("first")).unwrap();
    assert_eq!(log.changes().iter().map(|change| change.at.0).collect::<Vec<_>>(), [1]);
}

#[test]
fn a_cluster_with_older_members_keeps_none() {
    let mut log = Log::at_level(5);
    log.apply(1, None, create()).unwrap();
    assert!(log.changes().is_empty());
}

#[test]
fn old_changes_go_first_and_the_size_has_a_limit() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    log.apply(1000, None, create()).unwrap();
    for second in 2..=10 {
        log.apply(second * 1000, None, update(&second.to_string())).unwrap();
    }
    let each = log.state.changes_bytes() / 10;
    let keep = Retention {
        rows_for: Duration::from_secs(3600),
        rows_per_schedule_max: 10,
        rows_max: 10,
        reports_bytes_max: 0,
        answers_for: Duration::from_secs(3600),
        changes_for: Duration::from_secs(6),
        changes_bytes_max: u64::MAX,
    };
    let mut prune = |keep: &Retention| {
        let (prune, _) = select(&log.state, keep, UnixMillis(10_000), Default::default());
        log.apply(10_000, None, Action::Prune(prune)).unwrap();
        log.changes().iter().map(|change| change.at.0 / 1000).collect::<Vec<_>>()
    };
    assert_eq!(prune(&keep), [10, 9, 8, 7, 6, 5, 4]);
    assert_eq!(prune(&Retention { changes_bytes_max: each * 2, ..keep }), [10, 9]);
}
