//! The changes that callers made, as the cluster keeps them.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::sync::Arc;
use std::time::Duration;

use belfry_core::account::Account;
use belfry_core::change::{Change, Former, Note};
use belfry_core::command::{RequestKey, Retime};
use belfry_core::definition::{Declaration, Definition, Target, Timing};
use belfry_core::object::{Declared, Object, ObjectKind, ObjectName};
use belfry_core::quota::Quota;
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

    /// Applies the change of a caller, and names the resource as the API does.
    fn change(&mut self, caller: &str, action: Action) {
        self.index += 1;
        let resource = match action.edited() {
            Some(key) => format!("namespaces/{}/schedules/{}", key.namespace, key.name),
            None => "accounts/ben".to_owned(),
        };
        let note = Some(Note { caller: caller.into(), resource: resource.into(), ..note() });
        let command = Command { now: UnixMillis(0), request: None, note, action };
        self.state.apply(LogPosition { term: 1, index: self.index }, command).outcome.unwrap();
    }

    /// Creates a schedule in a namespace, and edits it. Each definition has `bytes`.
    fn edit(&mut self, namespace: &str, edits: usize, bytes: usize) {
        let sized = |number: usize| {
            let declaration = Declaration { bytes: format!("{number:bytes$}").into(), former: None };
            Arc::new(Definition { declaration, ..(*definition("p")).clone() })
        };
        let (key, calendars) = (ScheduleKey::new(namespace, "s"), Default::default());
        let (uid, definition, next_fire_at, pause) = (namespace.into(), sized(0), None, None);
        let create = Action::CreateSchedule {
            key: key.clone(),
            uid,
            definition,
            previous: None,
            next_fire_at,
            calendars,
            pause,
        };
        self.change("editor", create);
        for definition in (1..=edits).map(sized) {
            let (key, expected, retime) = (key.clone(), None, Retime::Keep);
            self.change(
                "editor",
                Action::UpdateSchedule { key, expected, definition, retime, calendars, slip: None },
            );
        }
    }

    /// Prunes once, and goes on as a node that restarted.
    fn retain(&mut self, bytes_max: u64) {
        let (prune, _) = select(&self.state, &keep(bytes_max), UnixMillis(0), Default::default());
        self.apply(0, None, Action::Prune(prune)).unwrap();
        let records = self.state.blocks().into_iter().flat_map(|block| self.state.block(block));
        let restored = State::restore(records).unwrap();
        assert_eq!(restored.changes_bytes(), self.state.changes_bytes());
        assert!(restored.changes_bytes() <= bytes_max);
        self.state = restored;
    }

    /// Numbers of the entries and of the former definitions that a namespace, or the cluster, keeps.
    fn kept(&self, namespace: Option<&str>) -> (usize, usize) {
        let own: Vec<_> =
            self.changes().into_iter().filter(|change| change.namespace() == namespace).collect();
        (own.len(), own.iter().take_while(|change| change.former.is_some()).count())
    }

    /// The changes, the newest first.
    fn changes(&self) -> Vec<&Change> {
        self.state.changes_before(u64::MAX).map(|(_, change)| change).collect()
    }
}

fn note() -> Note {
    Note { caller: "anna".into(), method: "M".into(), resource: "r".into(), ..Note::default() }
}

fn keep(changes_bytes_max: u64) -> Retention {
    Retention {
        rows_for: Duration::from_secs(3600),
        rows_per_schedule_min: 0,
        rows_per_schedule_max: 10,
        rows_max: 10,
        reports_bytes_max: 0,
        answers_for: Duration::from_secs(3600),
        changes_for: Duration::from_secs(3600),
        changes_bytes_max,
        quota: Quota::NONE,
        gives_way: true,
    }
}

fn put_ben(admin: bool) -> Action {
    let account = Account { name: "ben".into(), admin, ..Account::default() };
    Action::PutObject { declared: Declared::Account(Arc::new(account)), expected: None }
}

fn key() -> ScheduleKey {
    ScheduleKey::new("a", "b")
}

fn definition(pool: &str) -> Arc<Definition> {
    let target = Target { handler: "h".into(), payload: Default::default() };
    let mut defined = Definition::new(Declaration::default(), Timing::of("at 10"), target);
    defined.pool = pool.into();
    Arc::new(defined)
}

fn create() -> Action {
    Action::CreateSchedule {
        key: key(),
        uid: "u".into(),
        definition: definition("first"),
        previous: None,
        next_fire_at: Some(UnixMillis(1_000_000)),
        calendars: Default::default(),
        pause: None,
    }
}

fn update(pool: &str) -> Action {
    let (expected, retime, calendars) = (None, Retime::Keep, Default::default());
    Action::UpdateSchedule {
        key: key(),
        expected,
        definition: definition(pool),
        retime,
        calendars,
        slip: None,
    }
}

fn pause() -> Action {
    let (reason, actor) = Default::default();
    Action::PauseSchedule { key: key(), expected: None, reason, actor, until: None, kind: None }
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
    let keep = Retention { changes_for: Duration::from_secs(6), ..keep(u64::MAX) };
    let mut prune = |keep: &Retention| {
        let (prune, _) = select(&log.state, keep, UnixMillis(10_000), Default::default());
        log.apply(10_000, None, Action::Prune(prune)).unwrap();
        log.changes().iter().map(|change| change.at.0 / 1000).collect::<Vec<_>>()
    };
    assert_eq!(prune(&keep), [10, 9, 8, 7, 6, 5, 4]);
    assert_eq!(prune(&Retention { changes_bytes_max: each * 2, ..keep }), [10, 9]);
}

#[test]
fn large_definitions_go_before_any_entry() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    log.change("anna", put_ben(true));
    log.edit("calm", 3, 100);
    log.edit("busy", 50, 10_000);
    log.retain(100_000);
    assert_eq!([None, Some("calm"), Some("busy")].map(|of| log.kept(of)), [(1, 0), (4, 3), (51, 8)]);
}

#[test]
fn the_namespace_with_most_changes_gives_way_and_keeps_its_latest_definitions() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    log.edit("calm", 3, 77);
    log.edit("busy", 500, 77);
    log.edit("loud", 200, 77);
    // An edit takes 404 bytes. The two large namespaces share the rest equally.
    log.retain(327 + 3 * 404 + 2 * 100 * 404);
    assert_eq!(["calm", "busy", "loud"].map(|of| log.kept(Some(of))), [(4, 3), (100, 100), (100, 100)]);
}

#[test]
fn changes_of_accounts_have_a_budget_of_their_own_which_callers_share() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    log.change("anna", put_ben(true));
    (0..100).for_each(|number| log.change("robot", put_ben(number % 2 == 1)));
    for number in 0..100 {
        log.edit(&format!("n{number}"), 0, 1);
    }
    log.retain(10_000);
    let of_cluster: Vec<_> = log.changes().into_iter().filter(|it| it.namespace().is_none()).collect();
    assert_eq!((of_cluster.len(), of_cluster[10].note.caller.as_str()), (11, "anna"));
}

#[test]
fn a_change_of_an_account_has_it_before_and_after() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    log.change("anna", put_ben(true));
    log.change("anna", put_ben(false));
    log.change("anna", Action::DeleteObject { name: ObjectName::Account("ben".into()), expected: None });
    let is_admin = |object: &Option<Box<Object>>| {
        object.as_ref().map(|it| matches!(&it.kind, ObjectKind::Account(account) if account.admin))
    };
    let sides: Vec<_> =
        log.changes().iter().rev().map(|it| (is_admin(&it.before), is_admin(&it.after))).collect();
    assert_eq!(sides, [(None, Some(true)), (Some(true), Some(false)), (Some(false), None)]);
}

impl Log {
    /// Sets reminders in a namespace, each with a name of its own.
    fn remind(&mut self, namespace: &str, count: usize) {
        let mut timing = definition("p").timing.clone();
        timing.is_one_off = true;
        let definition = Arc::new(Definition { timing, ..(*definition("p")).clone() });
        for _ in 0..count {
            let name = format!("r{:05}", self.index);
            let (key, uid, definition) =
                (ScheduleKey::new(namespace, &*name), name.into(), definition.clone());
            let (next_fire_at, calendars, pause) = (None, Default::default(), None);
            self.change(
                "shop",
                Action::CreateSchedule {
                    key,
                    uid,
                    definition,
                    previous: None,
                    next_fire_at,
                    calendars,
                    pause,
                },
            );
        }
    }

    fn prune(&mut self, now: i64, keep: &Retention) {
        let (prune, _) = select(&self.state, keep, UnixMillis(now), Default::default());
        self.apply(now, None, Action::Prune(prune)).unwrap();
    }
}

#[test]
fn noted_2_reminders_push_out_no_edit_of_a_standing_schedule() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    log.edit("shop", 2, 100);
    log.remind("shop", 300);
    log.retain(10_000);
    let (reminders, edits): (Vec<_>, Vec<_>) =
        log.changes().into_iter().partition(|change| change.is_of_one_off);
    assert_eq!((edits.len(), edits.iter().filter(|change| change.former.is_some()).count()), (3, 2));
    assert!((20..40).contains(&reminders.len()), "{}", reminders.len());
}

#[test]
fn retain_1_changes_wait_for_an_archive_up_to_twice_their_size() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    let key = ScheduleKey::new("shop", "main");
    log.change(
        "shop",
        Action::RegisterArchive {
            key: key.clone(),
            folder: "f".into(),
            by_administrator: false,
            creator: "".into(),
        },
    );
    log.remind("shop", 40);
    log.remind("other", 5);
    let each = log.state.changes_bytes() / 45;
    log.prune(100_000_000, &keep(u64::MAX));
    assert_eq!(
        [Some("shop"), Some("other"), None].map(|it| log.kept(it).0),
        [40, 0, 0],
        "only its own ones stay"
    );
    log.prune(0, &keep(each * 21));
    assert_eq!((log.kept(Some("shop")).0, log.state.archive(&key).unwrap().changes.gap), (40, None));
    log.prune(0, &keep(each * 15));
    let gap = log.state.archive(&key).unwrap().changes.gap.unwrap();
    assert_eq!((log.kept(Some("shop")).0, gap.count), (30, Some(10)));
}

#[test]
fn noted_3_a_program_with_many_standing_schedules_pushes_out_no_edit_of_a_person() {
    let mut log = Log::at_level(FEATURE_LEVEL);
    log.edit("shop", 2, 100);
    for customer in (0..300).map(|number| format!("c{number}")) {
        let (key, uid, definition) = (ScheduleKey::new("shop", &*customer), customer.into(), definition("p"));
        let (next_fire_at, calendars, pause) = (None, Default::default(), None);
        log.change(
            "program",
            Action::CreateSchedule { key, uid, definition, previous: None, next_fire_at, calendars, pause },
        );
    }
    log.retain(10_000);
    let edits = log.changes().into_iter().filter(|change| change.note.caller == "editor");
    assert_eq!(edits.map(|change| change.former.is_some()).collect::<Vec<_>>(), [true, true, false]);
    let newest_first: Vec<_> =
        log.state.changes_in("shop", false, u64::MAX).map(|(_, change)| change).collect();
    assert_eq!(newest_first, log.changes());
}
