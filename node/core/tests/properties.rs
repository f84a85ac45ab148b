//! Properties of the state machine under any sequence of commands, sensible or not.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use belfry_core::archive::Position;
use belfry_core::archive::pages::{self, Item};
use belfry_core::backfill::{BackfillMode, BackfillRequest, BackfillVerb, LastInstants};
use belfry_core::chain::{Chain, Link, When};
use belfry_core::change::Note;
use belfry_core::channel::{Amendment, Channel, Secrets};
use belfry_core::command::{
    Action, Begin, BeginGroup, BeginResult, Command, Completion, Fire, FireGroup, Freeze, LeaseLoss, Outcome,
    Previous, Prune, RequestKey, ResumeMissed, Retime, Retimed, Retryable, Slip, TriggerOverlap,
};
use belfry_core::coverage::Window;
use belfry_core::definition::{
    CompletionAction, Declaration, Definition, Liveness, MisfirePolicy, OverlapPolicy, Owes, Policies, Retry,
    Settings, Target, Timing, UnknownOutcomePolicy,
};
use belfry_core::each::{Each, RosterChange};
use belfry_core::object::{Calendar, Declared, Namespace, ObjectName, Pool};
use belfry_core::owner::planner::{Names, Plan, freed_names};
use belfry_core::owner::{Declare, Member, Origin, Put, Role, Set, Terms};
use belfry_core::params::Param;
use belfry_core::repair;
use belfry_core::run::{AttemptResult, Reason, Report, Resolution, RunState, Series};
use belfry_core::schedule::Pause;
use belfry_core::{
    AttemptNo, BackfillId, Changes, FEATURE_LEVEL, Feature, FencingToken, Generation, LogPosition, Revision,
    Run, RunId, ScheduleId, ScheduleKey, State, UnixMillis,
};
use proptest::prelude::*;

use crate::script::consequences::{self, Every};

/// The unit of instants. Every schedule fires every second, so that a test can count the expected rows.
const SECOND: i64 = 1000;

/// A definition with any rules that fires every second.
fn definition() -> impl Strategy<Value = Arc<Definition>> {
    let plain = (0..3u8, prop::option::of(1..5u64));
    let rules = (overlap(), misfire(), unknown_outcome(), 1..4u32, prop::option::weighted(0.3, 1..4u32));
    let owes = prop::sample::select(&[Owes::Unstated, Owes::Latest, Owes::Each][..]);
    let rest = (prop::option::weighted(0.2, 1..4u64), any::<bool>(), chain(), owes);
    (plain, rules, rest).prop_map(|((payload, deadline), rules, (max_runs, delete, chain, owes))| {
        let (overlap, misfire, unknown_outcome, max_attempts, pause_after_failures) = rules;
        let every = Duration::from_secs(1);
        let calendars = if payload == 2 && !chain.as_ref().is_some_and(|chain| chain.follows) {
            vec!["c".to_owned()]
        } else {
            vec![]
        };
        let mut timing = Timing::of("every second");
        timing.is_one_off = delete && calendars.is_empty();
        timing.calendars = calendars;
        let target = Target { handler: "h".into(), payload: vec![payload].into() };
        let settings = Settings {
            policies: Policies {
                start_deadline: deadline.map(Duration::from_secs),
                overlap,
                misfire,
                unknown_outcome,
                retry: Retry { max_attempts, initial_backoff: every, ..Retry::default() },
                pause_after_failures,
                ..Policies::default()
            },
            pool: if payload == 1 { "other".into() } else { "default".into() },
            params: (payload > 0)
                .then(|| Param { name: "p".into(), default: Some("a".into()), choices: vec![] })
                .into_iter()
                .collect(),
            max_runs,
            chain,
            liveness: Liveness { owes, ..Liveness::default() },
            completion: if delete { CompletionAction::Delete } else { CompletionAction::Keep },
            ..Settings::default()
        };
        Arc::new(Definition {
            declaration: Declaration::default(),
            timing,
            target,
            settings: settings.into(),
        })
    })
}

/// Links to any schedules: also to missing ones, and in circles.
fn chain() -> impl Strategy<Value = Option<Box<Chain>>> {
    let when = prop::sample::select(vec![When::Succeeded, When::Succeeded, When::Ended, When::Failed]);
    let links = prop::collection::btree_map(0..3u8, when, 1..3);
    prop::option::weighted(
        0.4,
        (links, any::<bool>()).prop_map(|(links, follows)| {
            let links = links.into_iter().map(|(n, when)| Link { schedule: format!("s{n}"), when });
            Box::new(Chain { links: links.collect(), follows })
        }),
    )
}

fn without_end(mut definition: Definition) -> Definition {
    (definition.max_runs, definition.completion) = (None, CompletionAction::Keep);
    definition
}

fn slip() -> impl Strategy<Value = Option<Slip>> {
    let leaves_out = (0..60i64).prop_map(|since| Slip::LeavesOut(UnixMillis(since * SECOND)));
    prop::option::weighted(0.3, prop_oneof![leaves_out, Just(Slip::Doubles)])
}

/// A definition that may have items. A node refuses those with an end of their own.
fn declared_with_items() -> impl Strategy<Value = Arc<Definition>> {
    let each = (prop::sample::subsequence(vec!["a", "b", "c"], 0..3), prop::option::of(1..3u32));
    (definition(), prop::option::weighted(0.3, each)).prop_map(|(definition, each)| {
        let Some((items, running_max)) = each else { return definition };
        let plain = without_end(Definition::clone(&definition));
        let items: Vec<_> = items.into_iter().map(Into::into).collect();
        Arc::new(super::group(
            plain,
            Each { is_roster: items.is_empty(), items, running_max, ..Each::default() },
        ))
    })
}

fn overlap() -> impl Strategy<Value = OverlapPolicy> {
    prop_oneof![
        4 => Just(OverlapPolicy::HoldOne),
        1 => Just(OverlapPolicy::Skip),
        1 => (1..4u32).prop_map(|waiting_max| OverlapPolicy::BufferAll { waiting_max }),
        2 => (1..4u32).prop_map(|running_max| OverlapPolicy::Allow { running_max }),
        1 => Just(OverlapPolicy::CancelRunning),
    ]
}

fn misfire() -> impl Strategy<Value = MisfirePolicy> {
    let window = || (0..6u64).prop_map(Duration::from_secs);
    prop_oneof![
        3 => Just(MisfirePolicy::Coalesce),
        1 => window().prop_map(|window| MisfirePolicy::Skip { window }),
        2 => (window(), 1..4u32).prop_map(|(window, count_max)| MisfirePolicy::FireAll { window, count_max }),
    ]
}

fn unknown_outcome() -> impl Strategy<Value = UnknownOutcomePolicy> {
    prop_oneof![
        3 => Just(UnknownOutcomePolicy::Hold),
        1 => Just(UnknownOutcomePolicy::Retry),
        1 => Just(UnknownOutcomePolicy::Pause),
        1 => Just(UnknownOutcomePolicy::Fail),
    ]
}

fn name() -> impl Strategy<Value = ScheduleKey> {
    (0..3u8, 0..10u8).prop_map(|(n, item)| {
        ScheduleKey::new("default", format!("s{n}{}", if item == 0 { "@a" } else { "" }))
    })
}

fn action() -> impl Strategy<Value = Action> {
    let run = || (1..40u64).prop_map(RunId);
    let token = || (1..30u64).prop_map(FencingToken);
    let expected = || prop::option::weighted(0.1, (1..100u64).prop_map(Revision));
    prop_oneof![
        2 => (name(), declared_with_items(), any::<bool>(), slip()).prop_map(|(key, definition, paused, slip)| {
            Action::CreateSchedule {
                key,
                uid: "uid".into(),
                definition,
                previous: slip.map(Previous::OfNamesake), next_fire_at: None,
                calendars: Revision::default(),
                pause: paused.then(|| Pause {
                    reason: "r".into(),
                    actor: "a".into(),
                    paused_at: UnixMillis::default(),
                    until: None,
                    kind: None,
                    skipped: 0, several: Vec::new(),
                }),
            }
        }),
        2 => (name(), declared_with_items(), expected(), any::<bool>(), slip()).prop_map(|(key, definition, expected, retime, slip)| {
            Action::UpdateSchedule {
                key,
                expected,
                definition,
                calendars: Revision::default(),
                retime: if retime { Retime::From(None) } else { Retime::Keep },
                slip,
            }
        }),
        1 => (name(), expected()).prop_map(|(key, expected)| Action::DeleteSchedule { dismiss: false, key, expected }),
        1 => (name(), prop::option::of(1..60i64)).prop_map(|(key, until)| Action::PauseSchedule {
            key, expected: None, reason: "r".into(), actor: "a".into(),
            until: until.map(|until| UnixMillis(until * SECOND + 500)), kind: None }),
        2 => (name(), 0..4usize, prop::option::weighted(0.3, 0..60i64)).prop_map(|(key, missed, since)| Action::ResumeSchedule { reason: None, key,
            since: since.map(|since| UnixMillis(since * SECOND)),
            expected: None,
            missed: [
                ResumeMissed::Skip,
                ResumeMissed::Owe,
                ResumeMissed::Coalesce,
                ResumeMissed::FireAll { from_at: UnixMillis(0), expected: 1 },
            ][missed],
            actor: "a".into(),
        }),
        2 => (1..4u64).prop_map(|id| Action::EndPauses(vec![ScheduleId(id)])),
        2 => (name(), 0..3usize, prop::option::weighted(0.3, "[ab]")).prop_map(|(key, overlap, value)| Action::TriggerSchedule {
            ignores_freeze: value.is_some(), is_extra: overlap == 1,
            params: value.map(|value| ("p".to_owned(), value)).into_iter().collect(),
            key,
            actor: "a".into(),
            overlap: [TriggerOverlap::Wait, TriggerOverlap::Allow, TriggerOverlap::Refuse][overlap],
        }),
        1 => (0..4u8, 0..3u32).prop_map(|(kind, number)| Action::PutObject {
            declared: declared(kind, number), expected: None,
        }),
        1 => (1..5u64, 0..3u32).prop_map(|(id, number)| Action::AmendChannels(vec![Amendment {
            channel: belfry_core::ObjectId(id),
            memory: (number > 0).then(|| number.to_string().into()),
            secrets: Some(Secrets { version: number.into(), sealed: "sealed anew".into() }),
        }])),
        1 => (name(), 0..9u64, 0..3u8).prop_map(|(key, runs, kind)| match kind {
            0 => Action::RegisterArchive { key, folder: "f".into(), by_administrator: false, creator: "ann".into() },
            1 => Action::ReadArchive { key, folder: "f".into(), position: Position { runs, changes: runs / 2 } },
            _ => Action::ConfirmArchive { key, folder: "f".into(), position: Position { runs, changes: runs / 2 } },
        }),
        1 => (0..5u8, 0..60i64).prop_map(|(kind, at)| match (kind, UnixMillis(at * SECOND)) {
            (0, _) => Action::ResumeCluster,
            (1, _) => Action::NoteSnapshot,
            (2, _) => Action::NoteAlive,
            (_, seen_at) => Action::NoteSetBack(Box::new(belfry_core::recovery::LostHistory {
                cluster: "c".into(), expected: None, restored_at: None, from: UnixMillis(0), seen_at, token: FencingToken(9),
            })),
        }),
        2 => (any::<bool>(), any::<bool>()).prop_map(|(joins, leaves)| Action::ChangeRoster(RosterChange {
            group: ScheduleId(1),
            revision: Revision::default(),
            joined: if joins { vec!["a".into(), "b".into(), "a".into()] } else { vec!["c".into()] },
            left: if leaves { vec![("a".into(), "away".into())] } else { vec![] },
        })),
        1 => (0..4u8).prop_map(|kind| Action::DeleteObject {
            name: declared(kind, 0).name(), expected: None,
        }),
        2 => (1..4u64, 1..3u64).prop_map(|(schedule, generation)| Action::Retime(vec![Retimed { occurrences: Vec::new(),
            schedule: ScheduleId(schedule),
            generation: Generation(generation),
            calendars: Revision::default(),
            next_fire_at: None,
        }])),
        1 => (name(), 0..20i64, 1..9i64, any::<bool>()).prop_map(|(key, from, length, all)| {
            Action::CreateBackfill {
                key,
                request: BackfillRequest { scope: Default::default(),
                    from_at: UnixMillis(from * SECOND),
                    until_at: UnixMillis((from + length) * SECOND),
                    mode: if all { BackfillMode::Reprocess } else { BackfillMode::Missing },
                    expected: 1,
                    actor: "a".into(),
                    reason: "r".into(),
                },
            }
        }),
        4 => (1..9u64).prop_map(|id| Action::AdvanceBackfill {
            backfill: BackfillId(id), previous: None, instants: vec![], last: LastInstants::No,
        }),
        1 => (1..9u64, 0..4usize).prop_map(|(id, verb)| Action::ControlBackfill {
            backfill: BackfillId(id),
            verb: [BackfillVerb::Pause, BackfillVerb::Resume, BackfillVerb::Cancel, BackfillVerb::StopRepair][verb],
            actor: "a".into(),
            reason: "r".into(),
        }),
        1 => run().prop_map(|run| Action::CancelRun { run, actor: "a".into(), reason: "r".into() }),
        1 => (run(), 0..3usize).prop_map(|(run, resolution)| Action::ResolveRun {
            run,
            resolution: [Resolution::Succeeded, Resolution::Failed, Resolution::DidNotRun][resolution],
            actor: "a".into(),
            reason: "r".into(),
        }),
        2 => run().prop_map(|run| Action::RepeatRun { unless_done: false, run, actor: "a".into(), reason: "r".into() }),
        1 => (name(), 0..20i64).prop_map(|(key, at)| Action::MakeUp {
            key, nominal_at: UnixMillis(at * SECOND), actor: "a".into(), reason: "r".into(),
        }),
        1 => (name(), any::<i64>(), any::<i64>()).prop_map(|(key, start, end)| Action::Dismiss {
            key, within: Window::new(UnixMillis(start), UnixMillis(end)), actor: "a".into(), reason: "r".into(),
        }),
        // A client can send any plan.
        3 => (1..4u64, 1..3u64, 0..3usize, (0..20i64, 0..40i64), run()).prop_map(|(id, generation, mode, (start, end), run)| {
            let window = Window::new(UnixMillis(start * SECOND), UnixMillis(end * SECOND));
            let target = repair::Target {
                schedule: ScheduleId(id),
                generation: Generation(generation),
                is_exact: window.start.0 % 2 == 0,
                windows: repair::Windows { owed: vec![window; 2], stale: vec![window], renewed: vec![window] },
                triggers: vec![run; 2],
                replaced: vec![run],
                resumes: true,
            };
            let mode = [repair::Mode::Run, repair::Mode::Done, repair::Mode::Stale][mode];
            let verdicts = [(run, Resolution::Failed)].into();
            let request = repair::Request { mode, range: None, verdicts, takes_doubtful: run.0 % 2 == 0, takes_restored: run.0 % 3 > 0, renews_keys: run.0 % 5 == 0 };
            let plan = Box::new(repair::Plan { request, targets: vec![target; 2] });
            Action::Repair { namespace: "default".into(), plan, actor: "a".into(), reason: "r".into() }
        }),
        // Random fires: most are stale, and none may do harm.
        2 => (1..4u64, 0..60i64, 1..3u64).prop_map(|(schedule, at, generation)| {
            Action::Fire(vec![FireGroup {
                nominal_at: UnixMillis(at * SECOND),
                fires: vec![Fire::new(
                    ScheduleId(schedule),
                    Generation(generation),
                    Some(UnixMillis((at + 1) * SECOND)),
                )],
            }])
        }),
        8 => (prop::sample::select(vec!["A", "B"]), run(), 1..4u32).prop_map(|(executor, run, attempt)| {
            let begins = vec![Begin { run, attempt: AttemptNo(attempt) }];
            Action::Begin(vec![BeginGroup { executor: executor.into(), executor_name: "host".into(), begins }])
        }),
        8 => (run(), token(), 0..9u8, 0..3u64).prop_map(|(run, token, result, ago)| {
            let result = [
                AttemptResult::Succeeded, AttemptResult::Failed, AttemptResult::TimedOut, AttemptResult::NotStarted,
                AttemptResult::Cancelled, AttemptResult::Blocked, AttemptResult::BlockedHere, AttemptResult::Unknown,
                AttemptResult::Unanswered,
                AttemptResult::Doubtful,
                AttemptResult::Killed,
            ][usize::from(result)];
            let report = Report { exit_code: Some(1), ..Report::default() };
            let (ended_ago, retryable) = (Duration::from_secs(ago), Retryable::Perhaps);
            Action::Complete(vec![Completion { run, token, result, ended_ago, retryable, report }])
        }),
        2 => (run(), token()).prop_map(|(run, token)| {
            Action::ExpireLeases(vec![LeaseLoss { run, token, reason: Reason::LeaseLost }])
        }),
        2 => run().prop_map(|run| Action::ExpireStarts(vec![run])),
        1 => run().prop_map(|run| {
            let (next, answers, changes_before) = (run.next(), vec![run.0], run.0);
            Action::Prune(Prune { runs: vec![run], reports: vec![run], outputs: vec![next], answers, changes_before, changes: vec![run.0 + 1], formers: vec![run.0 + 2], retired: vec![ScheduleId(run.0)] })
        }),
        3 => declaration(),
        1 => Just(Action::RaiseFeatureLevel(FEATURE_LEVEL)),
        6 => prop::sample::select(vec![1, 2, 5, 4096]).prop_map(|batch| Action::DoChores { batch }),
    ]
}

/// Any set of one of two owners, without its plan.
fn declaration() -> impl Strategy<Value = Action> {
    let members =
        prop::collection::btree_map(0..5u8, (prop::option::of(0..5u8), declared_with_items()), 0..4);
    let origin =
        prop::sample::select(vec![Origin::Version, Origin::Person, Origin::Executor, Origin::Switch]);
    (prop::sample::select(vec!["o", "o", "o", "p"]), 1..9u64, members, origin).prop_map(
        |(owner, version, members, origin)| {
            let members = members.into_iter().map(|(n, (formerly, definition))| Member {
                name: format!("s{n}").into(),
                formerly: formerly.map(|n| format!("s{n}").into()),
                definition,
            });
            let set = Arc::new(Set {
                version,
                declared_at: UnixMillis(0),
                members: members.collect(),
                digest: None,
            });
            let owner = ScheduleKey::new("default", owner);
            Action::Declare(Box::new(Declare {
                owner,
                expected: None,
                set,
                puts: Vec::new(),
                leaving: Vec::new(),
                terms: Terms { origin, ..Terms::default() },
            }))
        },
    )
}

/// Plans a declaration as a node does.
fn planned(state: &State, mut declare: Box<Declare>, now: UnixMillis) -> Action {
    if state.has(Feature::RunningSets) {
        declare.terms.freed = freed_names(state, &declare.owner, &declare.set.members, &["s4".to_owned()]);
    } else {
        declare.terms = Terms::default();
    }
    let names = Names { state, owner: &declare.owner, freed: &declare.terms.freed };
    let Ok(plan) = Plan::of(names, &declare.set.members) else {
        return Action::EndPauses(Vec::new());
    };
    declare.expected = state.owner(&declare.owner).map(|owner| owner.revision);
    declare.leaving = plan.leaving.iter().map(|it| it.id).collect();
    let has_role = state.has(Feature::Roles) && declare.set.version > 3;
    if has_role {
        let mut role = Role { digest: declare.set.version, ..Role::default() };
        let definitions = declare.set.members.iter().map(|it| &it.definition);
        role.add_handlers(definitions.map(|it| (it.pool.as_str().into(), it.target.handler.as_str().into())));
        if declare.set.version.is_multiple_of(2) {
            role.members.clone_from(&declare.set.members);
        }
        declare.terms.roles = vec![role];
    }
    if declare.terms.origin == Origin::Switch && !has_role {
        declare.terms.withdrawn = declare.leaving.clone();
    }
    for pair in plan.pairs {
        let after = match &pair.current {
            Some(current) if pair.restores() => current.watermark,
            Some(current) => current.watermark.max(now),
            None => now,
        };
        let Member { name, definition, .. } = pair.member;
        let next = UnixMillis((after.0.div_euclid(SECOND) + 1) * SECOND);
        declare.puts.push(Put {
            previous: None,
            name,
            current: pair.current.map(|it| (it.id, it.revision)),
            uid: "uid".into(),
            pause: None,
            retime: Retime::From(definition.timing_upstream().is_none().then_some(next)),
            calendars: calendars_of(state, &definition),
            definition,
            slip: None,
        });
    }
    Action::Declare(declare)
}

/// Time between two commands. It is negative if the clock of the next leader is behind.
fn passed() -> impl Strategy<Value = i64> {
    prop_oneof![15 => 0..700i64, 1 => -3000..0i64]
}

/// The revision of the calendars that a proposer computes with.
fn calendars_of(state: &State, definition: &Definition) -> Revision {
    let name = ObjectName::Calendar(ScheduleKey::new("default", "c"));
    let calendar = state.object(&name).map(|calendar| calendar.revision);
    if definition.timing.calendars.is_empty() { Revision::default() } else { calendar.unwrap_or_default() }
}

/// Fills in the fields that a proposer computes: the first instant after now, or after the watermark.
fn proposed(state: &State, action: Action, now: UnixMillis) -> Action {
    let watermark = match &action {
        Action::UpdateSchedule { key, expected: None, .. } => state.schedule_named(key).map(|s| s.watermark),
        _ => None,
    };
    let after = watermark.map_or(now, |watermark| watermark.max(now));
    let next = UnixMillis((after.0.div_euclid(SECOND) + 1) * SECOND);
    match action {
        Action::Declare(declare) => planned(state, declare, now),
        // Nodes refuse the name of an item in a creation.
        Action::CreateSchedule { key, .. } if key.item().is_some() => Action::EndPauses(Vec::new()),
        Action::ChangeRoster(change) => match state.groups().find(|group| group.definition.has_roster()) {
            Some(group) => {
                Action::ChangeRoster(RosterChange { group: group.id, revision: group.revision, ..change })
            }
            None => Action::ChangeRoster(change),
        },
        Action::CreateSchedule { key, uid, definition, pause, previous, .. } => {
            let calendars = calendars_of(state, &definition);
            Action::CreateSchedule {
                key,
                uid,
                definition,
                calendars,
                pause,
                previous,
                next_fire_at: Some(next),
            }
        }
        Action::UpdateSchedule { key, expected, definition, retime, slip, .. } => {
            let timing = state.schedule_named(&key).map(|schedule| &schedule.definition.timing);
            let was_timed_upstream =
                state.schedule_named(&key).is_some_and(|it| it.definition.timing_upstream().is_some());
            let is_kept = retime == Retime::Keep && timing == Some(&definition.timing) && !was_timed_upstream;
            let retime = if is_kept { Retime::Keep } else { Retime::From(Some(next)) };
            let calendars = calendars_of(state, &definition);
            Action::UpdateSchedule {
                key,
                expected,
                definition,
                calendars,
                retime,
                slip: if is_kept { None } else { slip },
            }
        }
        // The leader computes the next instant of a schedule whose calendar changed.
        Action::Retime(retimed) => {
            let fresh = |retimed: Retimed| {
                let watermark = state.schedule(retimed.schedule).map_or(now, |s| s.watermark);
                let calendar = state.calendar(&ScheduleKey::new("default", "c"));
                let changed_at = calendar.map_or(watermark, |(_, changed_at)| changed_at);
                let second = watermark.max(changed_at.min(now)).0.div_euclid(SECOND) + 1;
                Retimed {
                    occurrences: Vec::new(),
                    calendars: state.calendars_revision(retimed.schedule),
                    next_fire_at: Some(UnixMillis(second * SECOND)),
                    ..retimed
                }
            };
            Action::Retime(retimed.into_iter().map(fresh).collect())
        }
        Action::AdvanceBackfill { backfill, .. } => {
            let id = state.advancing().next().map_or(backfill, |backfill| backfill.id);
            let cursor = state.backfill(id).map_or(0, |backfill| backfill.cursor.0.div_euclid(SECOND));
            let instants = (1..4).map(|n| UnixMillis((cursor + n) * SECOND)).collect();
            let over = state.backfill(id).is_some_and(|b| UnixMillis((cursor + 4) * SECOND) >= b.until_at);
            let last = if over { LastInstants::Yes } else { LastInstants::No };
            let previous = Some(UnixMillis(cursor * SECOND));
            Action::AdvanceBackfill { backfill: id, previous, instants, last }
        }
        other => other,
    }
}

fn declared(kind: u8, number: u32) -> Declared {
    match kind {
        0 => Declared::Calendar(Calendar {
            complete_until: String::new(),
            sources: Arc::new((0..number % 2).map(|day| (format!("working {day}"), "feed".into())).collect()),
            working_days: (0..number % 2).map(|day| day.to_string()).collect(),
            key: ScheduleKey::new("default", "c"),
            time_zone: None,
            days: vec![number.to_string()],
            periods: vec![],
            description: String::new(),
        }),
        1 => Declared::Pool(Pool {
            name: "default".into(),
            slots: (number > 0).then_some(number),
            rate: None,
            paused: None,
            description: String::new(),
        }),
        3 => Declared::Channel(Arc::new(Channel {
            key: ScheduleKey::new("default", "c"),
            declared: number.to_string().into(),
            secrets: Secrets { version: number.into(), sealed: "sealed".into() },
            memory: Default::default(),
        })),
        _ => Declared::Namespace(Namespace {
            name: "default".into(),
            running_max: (number > 0).then_some(number),
            schedules_max: (number > 1).then_some(2),
            was_strict: number == 1,
            weight: 1,
            spread: None,
            pools: Default::default(),
            description: String::new(),
        }),
    }
}

/// A fire whose next instant is the next second. Some instants are spread, and some are frozen.
fn fire_of(state: &State, schedule: ScheduleId, nominal_at: UnixMillis) -> Fire {
    let second = nominal_at.0 / SECOND;
    let generation = state.schedule(schedule).unwrap().generation;
    Fire {
        spread_for: Duration::from_millis(if second % 4 == 1 { 700 } else { 0 }),
        freeze: if second % 7 == 3 { Freeze::Frozen } else { Freeze::Open },
        ..Fire::new(schedule, generation, Some(UnixMillis(nominal_at.0 + SECOND)))
    }
}

/// The fires that the ticker would propose.
fn fire_due(state: &State, now: UnixMillis) -> Action {
    let groups = state
        .due()
        .until(now)
        .map(|(nominal_at, schedule)| FireGroup {
            nominal_at,
            fires: vec![fire_of(state, schedule, nominal_at)],
        })
        .collect();
    Action::Fire(groups)
}

/// LEDGER-1: every second after the creation and up to the watermark has exactly one row of the timing. A
/// schedule whose last run had begun, and that goes on since an edit, had no instants in between.
fn check_ledger(state: &State, pruned: bool, were_over: &mut BTreeSet<ScheduleId>) {
    if pruned {
        return;
    }
    for id in state.schedule_ids_from(ScheduleId(0)) {
        let schedule = state.schedule(id).unwrap();
        // A schedule that takes its instants from another has the same holes.
        if schedule.is_exhausted() || schedule.definition.timing_upstream().is_some() {
            were_over.insert(id);
        }
        // A schedule that gains or loses items leaves its rows behind.
        if schedule.is_group() || (schedule.item().is_some() && state.ownership(schedule).is_some()) {
            were_over.insert(id);
        }
        if were_over.contains(&id) {
            continue;
        }
        let mut expected = schedule.created_at.0.div_euclid(SECOND) + 1;
        for run in state.rows(id).filter(|run| run.series() == Series::Timing) {
            assert_eq!(run.nominal_at.0, expected * SECOND, "schedule {id} has a hole");
            expected += 1;
        }
        let upto = schedule.watermark.0.div_euclid(SECOND);
        assert!(expected > upto, "schedule {id} has no row at {expected}, its watermark is {upto}");
    }
}

/// The state as watchers see it.
struct Seen {
    runs: BTreeMap<RunId, Run>,
    schedules: BTreeMap<ScheduleId, (Revision, Option<String>, bool)>,
}

impl Seen {
    fn of(state: &State) -> Self {
        // Watchers are not shown the place of a run.
        let runs =
            state.runs_from(RunId(0)).map(|run| (run.id, Run { queued_at: None, ..run.clone() })).collect();
        let schedules = state.schedule_ids_from(ScheduleId(0)).filter_map(|id| {
            let schedule = state.schedule(id).filter(|schedule| !schedule.is_deleted())?;
            let pause = schedule.pause.as_ref().map(|pause| pause.reason.clone());
            Some((id, (schedule.revision, pause, schedule.next_fire_at.is_none())))
        });
        Self { runs, schedules: schedules.collect() }
    }

    /// Checks that the changes name every record that changed, and only records that exist.
    fn check(&self, state: &State, changes: &Changes) {
        let after = Self::of(state);
        for (id, run) in &after.runs {
            let told = changes.runs.contains(id);
            assert!(told || self.runs.get(id) == Some(run), "run {id} changed in silence");
        }
        for (id, schedule) in &after.schedules {
            let told = changes.schedules.iter().any(|(told, _)| told == id);
            assert!(told || self.schedules.get(id) == Some(schedule), "schedule {id} changed in silence");
        }
        let gone = self.schedules.keys().filter(|id| !after.schedules.contains_key(id)).count();
        assert_eq!(gone, changes.deleted.len(), "a schedule was deleted in silence");
    }
}

/// A state of a cluster whose members understand a feature level.
fn state_at(level: u32) -> State {
    let mut state = State::default();
    let command =
        Command { now: UnixMillis(0), request: None, note: None, action: Action::RaiseFeatureLevel(level) };
    state.apply(LogPosition { term: 1, index: 0 }, command).outcome.unwrap();
    state
}

/// The levels at which a cluster may begin. The newest one is drawn twice as often.
fn level() -> impl Strategy<Value = u32> {
    prop::sample::select((5..=FEATURE_LEVEL).chain([FEATURE_LEVEL]).collect::<Vec<_>>())
}

fn has_chains(state: &State) -> bool {
    state.schedule_ids_from(ScheduleId(0)).any(|id| state.dependents(id).next().is_some())
}

/// The state after a restart of the node.
fn restarted(state: &State) -> State {
    let records: Vec<_> = state.blocks().into_iter().flat_map(|block| state.block(block)).collect();
    State::restore(records).unwrap()
}

/// The creations of a head, a second schedule that it times, and a third that names the second or both.
fn linked() -> impl Strategy<Value = Vec<Action>> {
    let when = prop::sample::select(vec![When::Succeeded, When::Succeeded, When::Ended, When::Failed]);
    let drawn = (prop::array::uniform3((definition(), when)), 0..4usize, any::<(bool, bool)>());
    drawn.prop_map(|(drawn, with_items, (follows, joins))| {
        let named: [&[u8]; 3] = [&[], &[0], if joins { &[0, 1] } else { &[1] }];
        let create = |(number, (drawn, when)): (usize, (Arc<Definition>, When))| {
            let links = named[number].iter().map(|n| Link { schedule: format!("s{n}"), when }).collect();
            let chain = (number > 0).then(|| Box::new(Chain { links, follows: follows || number == 1 }));
            let mut definition =
                Definition { timing: Timing::of("every second"), ..Definition::clone(&drawn) };
            definition.chain = chain;
            if number == with_items {
                let plain = without_end(definition);
                definition = super::group(
                    plain,
                    Each { items: ('a'..='e').map(|it| it.to_string().into()).collect(), ..Each::default() },
                );
            }
            let (key, uid) = (ScheduleKey::new("default", format!("s{number}")), "uid".into());
            Action::CreateSchedule {
                key,
                uid,
                definition: definition.into(),
                previous: None,
                next_fire_at: None,
                calendars: Revision::default(),
                pause: None,
            }
        };
        drawn.into_iter().enumerate().map(create).collect()
    })
}

/// Begins all ready runs, or ends the running ones if none is ready.
fn work(state: &State) -> Action {
    let ready = state.runs_from(RunId(0)).filter(|run| state.ready().contains(&run.id));
    let begins: Vec<_> = ready.map(|run| Begin { run: run.id, attempt: run.attempt.next() }).collect();
    if !begins.is_empty() {
        return Action::Begin(vec![BeginGroup { executor: "A".into(), executor_name: "".into(), begins }]);
    }
    let ended = state.runs_from(RunId(0)).filter_map(|run| {
        let RunState::Running(lease) = &run.state else { return None };
        let result = if run.id.0 % 11 == 0 { AttemptResult::Failed } else { AttemptResult::Succeeded };
        let (ended_ago, retryable, report) = (Duration::ZERO, Retryable::Perhaps, Report::default());
        Some(Completion { run: run.id, token: lease.token, result, ended_ago, retryable, report })
    });
    Action::Complete(ended.collect())
}

proptest! {
    /// Checks FORECAST-1.
    #[test]
    fn a_forecast_from_an_excerpt_equals_that_from_the_whole_state(
        level in belfry_core::OLDEST_FEATURE_LEVEL..=FEATURE_LEVEL,
        creations in prop::option::weighted(0.7, linked()),
        steps in prop::collection::vec((action(), passed(), 0..8u8), 40..120),
    ) {
        let mut state = state_at(level);
        let mut now = UnixMillis(0);
        let creations = creations.into_iter().flatten().map(|action| (action, 0, 0));
        for (index, (action, passed, kind)) in (1..).zip(creations.chain(steps)) {
            now = UnixMillis((now.0 + passed).max(0));
            let mut action = proposed(&state, action, now);
            if index % 2 == 0 && matches!(action, Action::TriggerSchedule { .. } | Action::CreateBackfill { .. }) {
                action = Action::Downstream(Box::new(action));
            }
            consequences::check(&state, now, &action, &Every { millis: SECOND });
            let action = match kind {
                0..3 => action,
                3..6 => fire_due(&state, now),
                _ => work(&state),
            };
            let note = Some(Note::default());
            state.apply(LogPosition { term: 1, index }, Command { now, request: None, note, action });
        }
    }

    /// CHORE-1, AFTER-2, APPLY-1: any command and any restart may come between two batches.
    #[test]
    fn chores_come_to_an_end_whatever_happens_between_their_batches(
        creations in linked(),
        batch in 1..6u32,
        steps in prop::collection::vec((action(), passed(), 0..8u8), 20..80),
    ) {
        let (mut state, mut now, mut index) = (state_at(FEATURE_LEVEL), UnixMillis(0), 0);
        let mut apply = |state: &mut State, now, action| {
            index += 1;
            let (at, mut replica) = (LogPosition { term: 1, index }, restarted(state));
            let command = Command { now, request: None, note: None, action };
            let applied = state.apply(at, command.clone());
            assert!(applied.outcome.is_ok() || applied.changes == Changes::default(), "{applied:?}");
            assert_eq!(applied, replica.apply(at, command));
            assert_eq!((state.digest(), state.ready()), (replica.digest(), replica.ready()));
            assert_eq!(state.violations(), []);
        };
        for (action, passed, kind) in creations.into_iter().map(|action| (action, 0, 0)).chain(steps) {
            now = UnixMillis((now.0 + passed).max(0));
            let action = match kind {
                0 | 1 => proposed(&state, action, now),
                2 => fire_due(&state, now),
                3 | 4 => work(&state),
                _ => Action::DoChores { batch },
            };
            apply(&mut state, now, action);
        }
        for left in (0..2000).rev() {
            if state.chores().is_empty() {
                break;
            }
            prop_assert!(left > 0, "{:?}", state.chores());
            apply(&mut state, now, Action::DoChores { batch });
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 800, ..ProptestConfig::default() })]

    #[test]
    fn invariants_hold_under_any_commands(
        level in level(),
        steps in prop::collection::vec((action(), passed(), any::<bool>(), 0..20u8), 1..120),
    ) {
        let mut state = state_at(level);
        let mut replica = state_at(level);
        let mut now = UnixMillis(0);
        let mut pruned = false;
        let mut were_over = BTreeSet::new();
        let mut begun = BTreeMap::<RunId, Vec<FencingToken>>::new();
        let mut last_token = FencingToken(0);
        for (index, (action, passed, tick, request)) in steps.into_iter().enumerate() {
            now = UnixMillis((now.0 + passed).max(0));
            pruned |= matches!(action, Action::Prune(_));
            let action = if tick { fire_due(&state, now) } else { proposed(&state, action, now) };
            // Draw from few ids, so that some come again, with equal requests and with others.
            let request = (request < 4).then(|| RequestKey {
                id: format!("r{request}").into(), fingerprint: u64::from(request % 2),
            });
            let note = (index % 3 > 0).then(|| Note { caller: "anna".into(), ..Note::default() });
            let goes_on = index % 2 == 0 && matches!(action, Action::TriggerSchedule { .. } | Action::CreateBackfill { .. });
            let action = if goes_on { Action::Downstream(Box::new(action)) } else { action };
            let command = Command { now, request, note, action };
            let at = LogPosition { term: 1, index: index as u64 + 1 };
            let before = Seen::of(&state);
            let applied = state.apply(at, command.clone());
            before.check(&state, &applied.changes);
            prop_assert!(applied.outcome.is_ok() || applied.changes == Changes::default(), "{:?}", applied);

            // APPLY-1, also across a restart from records in between.
            if index % 7 == 3 {
                replica = restarted(&replica);
            }
            prop_assert_eq!(&replica.apply(at, command.clone()), &applied);
            prop_assert_eq!(replica.digest(), state.digest());
            // AFTER-2: a restart judges every waiting run anew.
            if matches!(command.action, Action::RaiseFeatureLevel(_)) || has_chains(&state) {
                prop_assert!(restarted(&state).ready() == state.ready(), "APPLY-1: ready after a restart");
            }

            prop_assert_eq!(state.violations(), vec![]);
            check_ledger(&state, pruned, &mut were_over);
            if let (Action::Begin(groups), Ok(Outcome::Begun(results))) = (&command.action, &applied.outcome) {
                for (begin, result) in groups.iter().flat_map(|group| &group.begins).zip(results) {
                    if let BeginResult::Begun { token, again: false, .. } = result {
                        prop_assert!(*token > last_token, "RUN-3");
                        last_token = *token;
                        begun.entry(begin.run).or_default().push(*token);
                    }
                }
            }
        }
        // RUN-2: a second lease only after the first was handed back as not started.
        for (run, tokens) in begun {
            if let Some(lease) = state.run(run).and_then(|run| run.state.lease()) {
                prop_assert_eq!(Some(&lease.token), tokens.last());
            }
            let unknown = state.run_state(run).is_some_and(|state| {
                matches!(state, RunState::Ended { ending: belfry_core::run::Ending::Unknown(_), .. })
            });
            prop_assert!(!unknown || !tokens.is_empty());
        }
    }

    /// Checks ARCHIVE-1 and ARCHIVE-2 with a reader that stops anywhere, and confirms only at times.
    #[test]
    fn an_archive_has_the_last_form_of_each_ended_row_once_or_a_gap(
        before in 0..40usize,
        steps in prop::collection::vec((action(), passed(), 0..4u8, 0..12usize), 40..140),
    ) {
        let (mut state, mut now) = (state_at(belfry_core::FEATURE_LEVEL), UnixMillis(0));
        let key = ScheduleKey::new("-", "main");
        let (mut next, mut lost) = (0, 0);
        let (mut ended, mut written) = (BTreeMap::new(), BTreeMap::new());
        let (last, mut index) = (steps.len() - 1, 0);
        let mut apply = |state: &mut State, now, action| {
            index += 1;
            state.apply(LogPosition { term: 1, index }, Command { now, request: None, note: None, action }).outcome
        };
        let form = |state: &State, run: &belfry_core::Run| {
            let mut run = run.clone();
            run.rare.change(|rare| rare.entry = 0);
            (state.report(run.id).cloned(), run)
        };
        for (step, (action, passed, kind, reads)) in steps.into_iter().enumerate() {
            now = UnixMillis((now.0 + passed).max(0));
            let action = match kind {
                0 => fire_due(&state, now),
                1 => work(&state),
                _ if step == before => Action::EndPauses(Vec::new()),
                _ => proposed(&state, action, now),
            };
            // A report that retention drops is no news.
            let action = match action {
                Action::Prune(prune) => Action::Prune(Prune { reports: Vec::new(), outputs: Vec::new(), ..prune }),
                other => other,
            };
            drop(apply(&mut state, now, action));
            if step == before {
                apply(&mut state, now, Action::RegisterArchive { key: key.clone(), folder: "f".into(), by_administrator: false, creator: "".into() }).unwrap();
            } else if step < before {
                continue;
            }
            for run in state.runs_from(RunId(0)) {
                match run.state.ended_at() {
                    Some(_) => ended.insert(run.id, form(&state, run)),
                    None => ended.remove(&run.id).and(written.remove(&run.id)),
                };
            }
            if step % 9 == 4 {
                state = restarted(&state);
            }
            let position = Position { runs: next, changes: 0 };
            apply(&mut state, now, Action::ReadArchive { key: key.clone(), folder: "f".into(), position }).unwrap();
            prop_assert_eq!(state.archive(&key).unwrap().set_back, None);
            let most = if step == last { usize::MAX } else { reads.saturating_sub(7) };
            for (sequence, item) in pages::runs(&state, state.archive(&key).unwrap(), next).take(most) {
                prop_assert!(sequence >= next);
                next = sequence + 1;
                match item {
                    Some(Item::Run(run)) => _ = written.insert(run.id, form(&state, run)),
                    // The gap of a set-back has no size.
                    Some(Item::Gap(gap)) => lost = gap.count.map_or(u64::MAX, |count| count.saturating_add(lost)),
                    Some(Item::Change(_)) | None => {}
                }
            }
            if reads % 2 == 0 {
                let position = Position { runs: next, changes: 0 };
                apply(&mut state, now, Action::ConfirmArchive { key: key.clone(), folder: "f".into(), position }).unwrap();
            }
        }
        let missing: Vec<_> = ended.iter().filter(|(id, form)| written.get(*id) != Some(*form)).collect();
        prop_assert!(missing.iter().all(|(id, _)| state.run(**id).is_none()), "{:?}", missing);
        prop_assert!(missing.len() as u64 <= lost, "{} are in gaps: {:?}", lost, missing);
    }

    #[test]
    fn only_dirty_blocks_differ(
        level in level(),
        steps in prop::collection::vec((action(), passed(), any::<bool>()), 1..80),
    ) {
        // Checkpoints of the changed blocks add up to the whole state.
        let mut state = state_at(level);
        let mut stored = BTreeMap::new();
        let mut now = UnixMillis(0);
        for (index, (action, passed, tick)) in steps.into_iter().enumerate() {
            now = UnixMillis((now.0 + passed).max(0));
            let action = if tick { fire_due(&state, now) } else { proposed(&state, action, now) };
            state.apply(LogPosition { term: 1, index: index as u64 + 1 }, Command { now, request: None, note: None, action });
            if index % 5 == 0 {
                for block in state.take_dirty() {
                    stored.insert(block, state.block(block));
                }
            }
        }
        for block in state.take_dirty() {
            stored.insert(block, state.block(block));
        }
        let restored = State::restore(stored.into_values().flatten()).unwrap();
        for block in state.blocks() {
            prop_assert_eq!(restored.block(block), state.block(block));
        }
        prop_assert_eq!(restored.blocks(), state.blocks());
        prop_assert_eq!(restored.digest(), state.digest());
    }
}
