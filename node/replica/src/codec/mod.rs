//! Converts the core's types to their stored form, protobuf `belfry.internal.v1`.
//!
//! Invariants:
//! - CODEC-1: decoding what was encoded gives the same value.
//! - CODEC-2: decoding never panics, and checks every length in the input before it allocates memory.
//! - CODEC-3: the output of an old build keeps its meaning for ever. An unknown kind is an error.

mod archives;
mod chains;
mod changes;
mod command;
#[cfg(test)]
mod compat;
mod coverage;
mod creation;
pub mod definition;
mod details;
mod fields;
mod level_5;
pub mod normal;
mod objects;
mod owners;
pub mod packed;
mod records;
mod recovery;
pub mod repairs;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use command::{CommandDecoder, CommandEncoder, decode_command, encode_command};
pub use records::{BlockDecoder, compress_block, decode_block, encode_block};

use thiserror::Error;

/// The error for stored bytes that are damaged, or that a newer build wrote.
#[derive(Debug, Error)]
pub enum CodecError {
    /// It is not protobuf, or another message.
    #[error("not a readable message: {0}")]
    Message(#[from] prost::DecodeError),
    /// A field of a record is cut, or has another type.
    #[error("field {field} of a stored {message} is not what was written")]
    Field {
        /// Message type.
        message: &'static str,
        /// Field number.
        field: u32,
    },
    /// A field that every build writes is missing.
    #[error("{message} has no {field}")]
    Missing {
        /// Message type.
        message: &'static str,
        /// Field name.
        field: &'static str,
    },
    /// A value that this build does not know. A newer one wrote it.
    #[error("{field} has the unknown value {value}: written by a newer release?")]
    Unknown {
        /// Field name.
        field: &'static str,
        /// Its value.
        value: u64,
    },
    /// A number is larger than this build can count.
    #[error("{field} is {value}, which is more than this release counts: written by another release?")]
    TooLarge {
        /// Field name.
        field: &'static str,
        /// Its value.
        value: u64,
    },
    /// A compressed block is cut or malformed.
    #[error("a compressed block is not what was written: {0}")]
    Compressed(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// A compressed block states a wrong size.
    #[error("a compressed block says that it holds {said} bytes, and holds {max} at most")]
    CompressedSize {
        /// The stated size.
        said: usize,
        /// The size that it has, or the largest one that it can have.
        max: usize,
    },
    /// A block has records next to its compressed part, or is compressed twice.
    #[error("a compressed block contains unexpected data: was it written by a newer release?")]
    CompressedWithMore,
    /// A packed blob is cut or malformed.
    #[error("packed {what} is malformed at byte {at}")]
    Packed {
        /// Kind of blob.
        what: &'static str,
        /// Offset in it.
        at: usize,
    },
}

fn required<T>(value: Option<T>, message: &'static str, field: &'static str) -> Result<T, CodecError> {
    value.ok_or(CodecError::Missing { message, field })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use arcstr::ArcStr;
    use belfry_core::account::{Account, Login, Right, Token};
    use belfry_core::backfill::{BackfillMode, BackfillRequest, BackfillVerb, LastInstants};
    use belfry_core::change::Note;
    use belfry_core::command::{
        Action, Begin, BeginGroup, Command, Completion, Fire, FireGroup, Freeze, LeaseLoss, Prune,
        RequestKey, ResumeMissed, Retime, Retimed, Retryable, Rezoned, TriggerOverlap,
    };
    use belfry_core::object::{Calendar, Declared, Namespace, Pool, Rate};
    use belfry_core::run::{AttemptResult, Reason, Report, Resolution, Verdict};
    use belfry_core::schedule::{Pause, Schedule};
    use belfry_core::state::{Record, Totals};
    use belfry_core::zones::{LastPart, ZoneData};
    use belfry_core::{
        AttemptNo, BackfillId, FencingToken, Generation, LogPosition, Revision, RunId, ScheduleId,
        ScheduleKey, State, UnixMillis,
    };
    use belfry_internal as pb;
    use belfry_proto::v1;
    use bytes::Bytes;
    use prost::Message as _;
    use v1::rule::Rule;

    use super::testing::{at, cron, defined, definition, every, full_schedule, schedule};
    use super::*;

    fn create(name: &str, rule: Rule, pause: Option<Pause>) -> Action {
        let mut declared = schedule(vec![rule]);
        let deadline = belfry_schedule::duration(Duration::from_secs(90));
        declared.policies.as_mut().unwrap().start_deadline = Some(deadline);
        Action::CreateSchedule {
            key: ScheduleKey::new("default", name),
            uid: format!("uid-{name}").into(),
            definition: defined(declared),
            previous: None,
            next_fire_at: Some(UnixMillis(10_000)),
            calendars: Revision::default(),
            pause,
        }
    }

    fn nightly() -> Rule {
        cron("H 3 * * *", "17 3 * * *")
    }

    fn fire(schedule: u64, nominal: i64, next: Option<i64>) -> FireGroup {
        FireGroup {
            nominal_at: UnixMillis(nominal),
            fires: vec![Fire::new(ScheduleId(schedule), Generation(1), next.map(UnixMillis))],
        }
    }

    fn calendar(day: &str) -> Declared {
        Declared::Calendar(Calendar {
            complete_until: "2027-12-31".into(),
            working_days: vec!["2027-02-20".into()],
            sources: std::sync::Arc::new([("working 2027-02-20".into(), "Holidays".into())].into()),
            key: ScheduleKey::new("default", "holidays"),
            time_zone: Some("Europe/Berlin".into()),
            days: vec![day.into()],
            periods: vec![("2026-11-27T18:00".into(), "2026-11-30T06:00".into())],
            description: "closed".into(),
        })
    }

    fn pool() -> Declared {
        Declared::Pool(Pool {
            name: "default".into(),
            slots: Some(3),
            rate: Some(Rate { count: 5, per: Duration::from_secs(2) }),
            paused: Some(Verdict { actor: "ops".into(), reason: "why".into(), at: UnixMillis(7) }),
            description: "all".into(),
        })
    }

    fn namespace() -> Declared {
        Declared::Namespace(Namespace {
            name: "default".into(),
            running_max: Some(4),
            schedules_max: Some(100),
            was_strict: true,
            weight: 2,
            spread: Some(Duration::from_secs(9)),
            pools: ["gpu".into()].into(),
            description: "us".into(),
        })
    }

    fn account() -> Declared {
        Declared::Account(Arc::new(Account {
            name: "ben".into(),
            description: "him".into(),
            admin: true,
            namespaces: [("shop".into(), Right::Edit), ("*".into(), Right::View)].into(),
            pools: ["gpu".into()].into(),
            login: Some(Login { issuer: "ci".into(), claims: [("sub".into(), "x".into())].into() }),
        }))
    }

    fn token() -> Declared {
        Declared::Token(Token {
            account: "ben".into(),
            hash: [7; 32],
            cluster_key: [8; 16],
            created_at: UnixMillis(5),
            expires_at: Some(UnixMillis(6)),
            session: None,
        })
    }

    fn trigger(key: ScheduleKey, overlap: TriggerOverlap) -> Action {
        Action::TriggerSchedule {
            ignores_freeze: false,
            is_extra: false,
            params: Default::default(),
            key,
            actor: "ops".into(),
            overlap,
        }
    }

    fn resume(key: ScheduleKey, missed: ResumeMissed) -> Action {
        Action::ResumeSchedule { reason: None, since: None, key, expected: None, missed, actor: "ops".into() }
    }

    /// One command of every kind of feature level 2, and rows in every state.
    fn second_story() -> Vec<(i64, Action)> {
        let key = || ScheduleKey::new("default", "full");
        let detailed = |nominal, freeze| FireGroup {
            nominal_at: UnixMillis(nominal),
            fires: vec![Fire {
                spread_for: Duration::from_secs(2),
                freeze,
                ..Fire::new(ScheduleId(1), Generation(1), Some(UnixMillis(nominal + 10_000)))
            }],
        };
        let begin = |run, attempt| {
            let begins = vec![Begin { run: RunId(run), attempt: AttemptNo(attempt) }];
            Action::Begin(vec![BeginGroup { executor: "A".into(), executor_name: "".into(), begins }])
        };
        let failed = |run, token| {
            Action::Complete(vec![Completion {
                run: RunId(run),
                token: FencingToken(token),
                result: AttemptResult::Failed,
                ended_ago: Duration::ZERO,
                retryable: Retryable::Perhaps,
                report: Report::default(),
            }])
        };
        let (actor, reason): (ArcStr, ArcStr) = ("ops".into(), "why".into());
        let put = |declared| Action::PutObject { declared, expected: None };
        let advance = |id, instants: Vec<i64>, last| Action::AdvanceBackfill {
            backfill: BackfillId(id),
            previous: None,
            instants: instants.into_iter().map(UnixMillis).collect(),
            last,
        };
        let control = |verb| Action::ControlBackfill {
            backfill: BackfillId(4),
            verb,
            actor: "ops".into(),
            reason: "why".into(),
        };
        let retimed = Retimed {
            occurrences: vec![1, 2],
            schedule: ScheduleId(1),
            generation: Generation(1),
            calendars: Revision(21),
            next_fire_at: Some(UnixMillis(200_000)),
        };
        let rezoned = Rezoned {
            schedule: ScheduleId(1),
            generation: Generation(1),
            former: UnixMillis(200_000),
            next_fire_at: Some(UnixMillis(203_600)),
        };
        let request = BackfillRequest {
            scope: Default::default(),
            from_at: UnixMillis(11_000),
            until_at: UnixMillis(29_000),
            mode: BackfillMode::Reprocess,
            expected: 2,
            actor: "ops".into(),
            reason: "why".into(),
        };
        let lost = LeaseLoss { run: RunId(4), token: FencingToken(3), reason: Reason::LeaseLost };
        vec![
            (0, Action::RaiseFeatureLevel(2)),
            (0, put(calendar("2026-12-25"))),
            (
                0,
                Action::CreateSchedule {
                    key: key(),
                    uid: "full".into(),
                    definition: testing::of_level_5(&full_schedule()),
                    previous: None,
                    next_fire_at: Some(UnixMillis(10_000)),
                    calendars: Revision(2),
                    pause: None,
                },
            ),
            (10_000, Action::Fire(vec![detailed(10_000, Freeze::Open)])),
            (12_000, begin(1, 1)),
            (13_000, failed(1, 1)),
            (20_000, Action::Fire(vec![detailed(20_000, Freeze::Frozen)])),
            (
                21_000,
                Action::PauseSchedule {
                    key: key(),
                    expected: None,
                    reason: "why".into(),
                    actor: "me".into(),
                    until: Some(UnixMillis(45_000)),
                    kind: None,
                },
            ),
            (30_000, Action::Fire(vec![detailed(30_000, Freeze::Open)])),
            (31_000, resume(key(), ResumeMissed::Coalesce)),
            (31_000, trigger(key(), TriggerOverlap::Allow)),
            (32_000, begin(5, 1)),
            (33_000, Action::CancelRun { run: RunId(5), actor: actor.clone(), reason: reason.clone() }),
            (34_000, begin(4, 1)),
            (80_000, Action::ExpireLeases(vec![lost])),
            (81_000, Action::ResolveRun { run: RunId(4), resolution: Resolution::Failed, actor, reason }),
            (82_000, Action::EndPauses(vec![ScheduleId(1)])),
            (83_000, put(pool())),
            (83_000, put(namespace())),
            (84_000, put(calendar("*-12-26"))),
            (85_000, Action::Retime(vec![retimed])),
            (86_000, Action::CreateBackfill { key: key(), request }),
            (86_000, advance(1, vec![15_000, 25_000], LastInstants::No)),
            (87_000, advance(4, vec![15_000, 25_000], LastInstants::Yes)),
            (88_000, control(BackfillVerb::Pause)),
            (88_000, control(BackfillVerb::Cancel)),
            (88_000, Action::PutObject { declared: pool(), expected: Some(Revision(1)) }),
            (89_000, Action::DeleteObject { name: pool().name(), expected: None }),
            (89_000, Action::DeleteObject { name: namespace().name(), expected: Some(Revision(1)) }),
            (89_000, Action::DeleteObject { name: calendar("").name(), expected: None }),
            (89_000, Action::Rezone { version: "2026b".into(), rezoned: vec![rezoned], last: LastPart::No }),
            (89_000, Action::Rezone { version: "2026b".into(), rezoned: vec![], last: LastPart::Yes }),
            (89_000, resume(key(), ResumeMissed::FireAll { from_at: UnixMillis(5), expected: 7 })),
            (89_000, put(account())),
            (89_000, put(token())),
            (89_000, Action::DeleteObject { name: token().name(), expected: None }),
            (89_000, put(token())),
            (89_000, Action::DeleteObject { name: account().name(), expected: None }),
            (90_000, Action::RaiseFeatureLevel(6)),
            (
                91_000,
                Action::RepeatRun {
                    unless_done: false,
                    run: RunId(1),
                    actor: "ops".into(),
                    reason: "why".into(),
                },
            ),
        ]
    }

    /// One command of every kind of feature level 1, and rows in every state of that level.
    fn story() -> Vec<(i64, Action)> {
        let key = || ScheduleKey::new("default", "a");
        let pause = Pause {
            reason: "imported".into(),
            actor: "ops".into(),
            paused_at: UnixMillis(0),
            until: None,
            kind: None,
            skipped: 0,
            several: Vec::new(),
        };
        let begin = |run, executor: &str| {
            Action::Begin(vec![BeginGroup {
                executor: executor.into(),
                executor_name: "".into(),
                begins: vec![Begin { run: RunId(run), attempt: AttemptNo(1) }],
            }])
        };
        let complete = |run, token, result, report| {
            let (run, token, retryable) = (RunId(run), FencingToken(token), Retryable::Perhaps);
            Action::Complete(vec![Completion {
                run,
                token,
                result,
                ended_ago: Duration::ZERO,
                retryable,
                report,
            }])
        };
        let output_tail = b"\xfe".as_slice().into();
        let report = Report { exit_code: Some(-2), message: "no".into(), output_tail, ..Report::default() };
        vec![
            (0, create("a", nightly(), None)),
            (0, create("b", every(10), Some(pause))),
            (0, create("c", at(10_000), None)),
            (10_000, Action::Fire(vec![fire(1, 10_000, Some(20_000)), fire(2, 10_000, Some(20_000))])),
            (10_000, Action::Fire(vec![fire(3, 10_000, None)])),
            (12_000, begin(1, "A")),
            (13_000, complete(1, 1, AttemptResult::Failed, report)),
            (13_000, begin(3, "A")),
            (20_000, Action::Fire(vec![fire(1, 20_000, Some(30_000))])),
            (30_000, Action::Fire(vec![fire(1, 30_000, Some(40_000))])),
            (
                60_000,
                Action::ExpireLeases(vec![LeaseLoss {
                    run: RunId(3),
                    token: FencingToken(2),
                    reason: Reason::LeaseLost,
                }]),
            ),
            (31_000, begin(5, "B")),
            (32_000, trigger(key(), TriggerOverlap::Wait)),
            (
                33_000,
                Action::UpdateSchedule {
                    key: key(),
                    expected: Some(Revision(1)),
                    definition: definition(vec![at(99_000)]),
                    retime: Retime::From(Some(UnixMillis(99_000))),
                    calendars: Revision::default(),
                    slip: None,
                },
            ),
            (
                34_000,
                Action::PauseSchedule {
                    key: key(),
                    expected: None,
                    reason: "why".into(),
                    actor: "me".into(),
                    until: None,
                    kind: None,
                },
            ),
            (35_000, resume(key(), ResumeMissed::Skip)),
            (200_000, Action::ExpireStarts(vec![RunId(6)])),
            (
                200_000,
                Action::DeleteSchedule {
                    dismiss: false,
                    key: ScheduleKey::new("default", "c"),
                    expected: None,
                },
            ),
            (200_000, Action::RaiseFeatureLevel(1)),
            (
                200_000,
                Action::Prune(Prune {
                    runs: vec![RunId(2)],
                    reports: vec![RunId(9)],
                    answers: vec![99],
                    ..Prune::default()
                }),
            ),
        ]
    }

    /// Checks CODEC-1 for a block, plain and compressed.
    fn survives(records: &[Record]) {
        let plain = encode_block(records);
        assert_eq!(decode_block(&plain).unwrap(), records);
        let compressed = compress_block(plain.clone());
        assert!(compressed.len() <= plain.len());
        assert_eq!(decode_block(&compressed).unwrap(), records);
    }

    #[test]
    fn codec_1_commands_and_records_survive() {
        let mut state = State::default();
        let (mut encoder, mut decoder) = (CommandEncoder::default(), CommandDecoder::default());
        for (index, (now, action)) in story().into_iter().enumerate() {
            let request = (index % 2 == 0)
                .then(|| RequestKey { id: format!("r{index}").into(), fingerprint: u64::MAX - index as u64 });
            let command = Command { now: UnixMillis(now), request, note: None, action };
            let entry = encode_command(&command);
            assert_eq!(decode_command(&entry).unwrap(), command);
            // The second time, encoder and decoder know the definition.
            for _ in 0..2 {
                assert_eq!(encoder.encode(&command), entry);
                assert_eq!(decoder.decode(&entry).expect("it was just encoded"), command);
            }
            state.apply(LogPosition { term: 1, index: index as u64 + 1 }, command);
            for block in state.blocks() {
                let records = state.block(block);
                survives(&records);
            }
        }
        let states: Vec<_> =
            state.census().iter().filter(|(_, count)| *count > 0).map(|(state, _)| state).collect();
        assert_eq!(states, ["RUNNING", "FAILED", "UNKNOWN", "MERGED", "EXPIRED"], "the story covers these");
    }

    #[test]
    fn codec_1_what_feature_level_2_brought_survives() {
        let mut state = State::default();
        for (index, (now, action)) in second_story().into_iter().enumerate() {
            let command = Command { now: UnixMillis(now), request: None, note: None, action };
            assert_eq!(decode_command(&encode_command(&command)).unwrap(), command);
            let applied = state.apply(LogPosition { term: 1, index: index as u64 + 1 }, command);
            if let Err(rejection) = applied.outcome {
                let expected = match now {
                    81_000 => belfry_core::Rejection::NotUnknown { state: "DUE" },
                    88_000 => belfry_core::Rejection::ObjectRevisionMismatch {
                        name: pool().name(),
                        current: Revision(18),
                    },
                    _ => continue,
                };
                assert_eq!(rejection, expected, "at {now}");
            }
            for block in state.blocks() {
                let records = state.block(block);
                survives(&records);
            }
        }
        let shapes: Vec<_> = state.runs_from(RunId(0)).map(|run| (run.state.name(), run.reason())).collect();
        assert_eq!(
            shapes,
            [
                ("DUE", Some(Reason::RetryBackoff)),
                ("SKIPPED", Some(Reason::Blackout)),
                ("SKIPPED", Some(Reason::Paused)),
                ("DUE", Some(Reason::LeaseLost)),
                ("RUNNING", None),
                ("CANCELLED", Some(Reason::BackfillCancelled)),
            ]
        );
    }

    #[test]
    fn codec_1_what_feature_level_6_brought_survives() {
        let mut state = State::default();
        let mut declared = schedule(vec![nightly()]);
        declared.policies.as_mut().unwrap().window_policy = v1::WindowPolicy::SinceSuccess.into();
        let key = ScheduleKey::new("default", "a");
        let created = |key| Action::CreateSchedule {
            key,
            uid: "u".into(),
            definition: defined(declared.clone()),
            previous: None,
            next_fire_at: Some(UnixMillis(10_000)),
            calendars: Revision::default(),
            pause: None,
        };
        let begin = |run| {
            let begins = vec![Begin { run: RunId(run), attempt: AttemptNo(1) }];
            let executor_name = "web-7".into();
            Action::Begin(vec![BeginGroup { executor: "A".into(), executor_name, begins }])
        };
        let complete = |run, output_tail: &'static [u8]| {
            Action::Complete(vec![Completion {
                run: RunId(run),
                token: FencingToken(run),
                result: AttemptResult::Succeeded,
                ended_ago: Duration::from_millis(700),
                retryable: Retryable::Perhaps,
                report: Report { output_tail: output_tail.into(), ..Report::default() },
            }])
        };
        let one_slot = Declared::Pool(Pool {
            name: "default".into(),
            slots: Some(1),
            rate: None,
            paused: None,
            description: String::new(),
        });
        let request = BackfillRequest {
            scope: Default::default(),
            from_at: UnixMillis(5_000),
            until_at: UnixMillis(11_000),
            mode: BackfillMode::Reprocess,
            expected: 1,
            actor: "ops".into(),
            reason: "why".into(),
        };
        let story = [
            (0, Action::RaiseFeatureLevel(6)),
            (0, created(key.clone())),
            (0, Action::PutObject { declared: one_slot, expected: None }),
            (10_000, Action::Fire(vec![fire(1, 10_000, Some(20_000))])),
            (10_000, begin(1)),
            (12_000, complete(1, b"out")),
            (13_000, Action::Prune(Prune { outputs: vec![RunId(1)], changes_before: 1, ..Prune::default() })),
            (14_000, Action::CreateBackfill { key: key.clone(), request }),
            (
                14_000,
                Action::AdvanceBackfill {
                    backfill: BackfillId(2),
                    previous: Some(UnixMillis(3_000)),
                    instants: vec![UnixMillis(10_000)],
                    last: LastInstants::Yes,
                },
            ),
            (15_000, Action::DeleteSchedule { dismiss: false, key, expected: None }),
        ];
        let note = Note {
            caller: "anna".into(),
            token: "3f9a2c".into(),
            address: Some([10, 0, 0, 7].into()),
            method: "CreateSchedule".into(),
            resource: "namespaces/a/schedules/b".into(),
            ..Note::default()
        };
        for (index, (now, action)) in (1..).zip(story) {
            let note = (index % 2 == 0).then(|| note.clone());
            let command = Command { now: UnixMillis(now), request: None, note, action };
            assert_eq!(decode_command(&encode_command(&command)).unwrap(), command);
            let applied = state.apply(LogPosition { term: 1, index }, command);
            assert!(applied.outcome.is_ok(), "{applied:?}");
            state.blocks().into_iter().for_each(|block| survives(&state.block(block)));
        }
        let run = state.run(RunId(1)).unwrap();
        assert_eq!(run.state.ended_at(), Some(UnixMillis(11_300)));
        assert_eq!(run.state.lease().unwrap().executor_name, "web-7");
        let report = state.report(RunId(1)).unwrap();
        assert!(report.output_tail.is_empty() && report.output_dropped);
        assert_eq!(state.run(RunId(2)).unwrap().window_start_at, UnixMillis(3_000));
        assert!(state.changes_before(u64::MAX).any(|(_, change)| change.former.is_some()));
    }

    #[test]
    fn each_6_items_store_their_definition_once_from_level_8_on() {
        const PAYLOAD_BYTES: usize = 20_000;
        let key = ScheduleKey::new("default", "s");
        let group = |first: usize, letter: u8| {
            let handler =
                v1::HandlerTarget { handler: "h".into(), payload: vec![letter; PAYLOAD_BYTES].into() };
            let items = (first..130).map(|item| format!("t{item:03}")).collect();
            defined(v1::Schedule {
                target: Some(v1::Target { target: Some(v1::target::Target::Handler(handler)) }),
                each: Some(Box::new(v1::Each { items, ..Default::default() })),
                ..schedule(vec![nightly()])
            })
        };
        let calendars = Revision::default();
        let edit = |definition| Action::UpdateSchedule {
            key: key.clone(),
            expected: None,
            definition,
            retime: Retime::Keep,
            calendars,
            slip: None,
        };
        let (uid, definition, next_fire_at) = ("u".into(), group(0, b'a'), Some(UnixMillis(10_000)));
        let (actor, params, overlap) = ("ops".into(), Default::default(), TriggerOverlap::Wait);
        let (mut state, mut stored) = (State::default(), std::collections::BTreeMap::new());
        for (index, (action, copies)) in (1..).zip([
            (Action::RaiseFeatureLevel(7), 0),
            (
                Action::CreateSchedule {
                    key: key.clone(),
                    uid,
                    definition,
                    previous: None,
                    next_fire_at,
                    calendars,
                    pause: None,
                },
                131,
            ),
            (Action::RaiseFeatureLevel(8), 2),
            // The item that keeps the definition goes, with its whole block.
            (edit(group(70, b'a')), 2),
            (
                Action::TriggerSchedule {
                    ignores_freeze: false,
                    is_extra: false,
                    key: key.clone(),
                    actor,
                    params,
                    overlap,
                },
                2,
            ),
            // Waiting runs and removed items keep the former one.
            (edit(group(80, b'b')), 3),
            (Action::DoChores { batch: 7 }, 3),
        ]) {
            let command = Command { now: UnixMillis(5), request: None, note: None, action };
            assert_eq!(decode_command(&encode_command(&command)).unwrap(), command);
            state.apply(LogPosition { term: 1, index }, command).outcome.unwrap();
            stored.extend(state.take_dirty().into_iter().map(|id| (id, encode_block(&state.block(id)))));
            let letters = stored.values().flatten().filter(|byte| matches!(byte, b'a' | b'b')).count();
            assert_eq!(letters / PAYLOAD_BYTES, copies, "after entry {index}");
            let restored =
                State::restore(stored.values().rev().flat_map(|block| decode_block(block).unwrap())).unwrap();
            assert!(
                state.schedule_ids_from(ScheduleId(0)).all(|id| restored.schedule(id) == state.schedule(id))
            );
            assert_eq!((restored.digest(), restored.violations()), (state.digest(), vec![]));
        }
        assert!(state.stored_bytes("default") < 7 * PAYLOAD_BYTES as u64);
    }

    #[test]
    fn codec_1_an_owner_survives_and_is_a_calendar_to_older_clis() {
        use belfry_core::command::{Prune, Retime};
        use belfry_core::owner::{Declare, Member, Put, Set};
        use belfry_proto::v1 as pb;
        use prost::Message as _;
        let target = pb::Target { target: Some(pb::target::Target::Command(Default::default())) };
        let schedule = pb::Schedule {
            timing: Some(Default::default()),
            target: Some(target),
            priority: 5,
            ..Default::default()
        };
        let definition = definition::define(schedule, belfry_core::FEATURE_LEVEL).unwrap();
        let declare = |version: u64, name: &str, current, leaving| {
            let member =
                Member { name: name.into(), formerly: Some("a".into()), definition: definition.clone() };
            let put = Put {
                previous: None,
                name: name.into(),
                current,
                uid: name.into(),
                pause: Some(Default::default()),
                definition: definition.clone(),
                retime: Retime::From(Some(UnixMillis(9))),
                slip: (version > 1).then_some(belfry_core::command::Slip::LeavesOut(UnixMillis(4))),
                calendars: Revision(0),
            };
            let set = Set {
                version,
                declared_at: UnixMillis(5),
                members: vec![member.clone()],
                digest: Some(version),
            }
            .into();
            let owner = ScheduleKey::new("default", "billing");
            let expected = (version > 1).then_some(Revision(version));
            let origin = belfry_core::owner::Origin::Switch;
            let terms = belfry_core::owner::Terms {
                origin,
                running: vec![1],
                withdrawn: Vec::clone(&leaving),
                freed: Vec::new(),
                roles: vec![belfry_core::owner::Role {
                    digest: version,
                    handlers: vec![("default".into(), "pay".into())],
                    removed: vec!["tidy".into()],
                    members: vec![member],
                }],
                warnings: vec!["a day is left out".into()],
            };
            Action::Declare(Box::new(Declare { owner, expected, set, puts: vec![put], leaving, terms }))
        };
        let first = belfry_core::ScheduleId(1);
        let mut state = State::default();
        for (index, action) in (1..).zip([
            Action::RaiseFeatureLevel(belfry_core::FEATURE_LEVEL),
            declare(1, "a", None, vec![]),
            declare(2, "b", Some((first, Revision(2))), vec![]),
            declare(3, "c", None, vec![first]),
            Action::Prune(Prune { retired: vec![first], ..Prune::default() }),
        ]) {
            let command = Command { now: UnixMillis(5), request: None, note: None, action };
            assert_eq!(decode_command(&encode_command(&command)).unwrap(), command);
            state.apply(LogPosition { term: 1, index }, command).outcome.unwrap();
        }
        for records in state.blocks().into_iter().map(|id| state.block(id)) {
            survives(&records);
            let mut block = belfry_internal::Block::decode(encode_block(&records)).unwrap();
            block.objects.iter_mut().for_each(|object| object.owner = None);
            block.schedules.iter_mut().for_each(|schedule| schedule.ownership = None);
            let older = decode_block(&block.encode_to_vec()).unwrap();
            assert_eq!(belfry_core::state::digest_of(&older), belfry_core::state::digest_of(&records));
        }
    }

    #[test]
    fn codec_1_a_channel_survives_and_is_a_calendar_to_the_cli_of_level_6() {
        use belfry_core::channel::{Amendment, Channel, Secrets};
        use prost::Message as _;
        let secrets = Secrets { version: 3, sealed: "sealed".into() };
        let key = ScheduleKey::new("default", "c");
        let channel =
            Channel { key, declared: "d".into(), secrets: secrets.clone(), memory: Default::default() };
        let (declared, memory) = (Declared::Channel(channel.into()), Some("told".into()));
        let amendment = Amendment { channel: belfry_core::ObjectId(1), memory, secrets: Some(secrets) };
        let mut state = State::default();
        for (index, action) in (1..).zip([
            Action::RaiseFeatureLevel(7),
            Action::DeleteObject { name: declared.name(), expected: None },
            Action::PutObject { declared, expected: Some(Revision(0)) },
            Action::AmendChannels(vec![amendment]),
            Action::ChangeRoster(belfry_core::each::RosterChange {
                group: belfry_core::ScheduleId(3),
                revision: Revision(4),
                joined: vec!["web-1".into()],
                left: vec![("web-2".into(), "away".into())],
            }),
        ]) {
            let command = Command { now: UnixMillis(5), request: None, note: None, action };
            assert_eq!(decode_command(&encode_command(&command)).unwrap(), command);
            state.apply(LogPosition { term: 1, index }, command);
        }
        let records = [Record::Object(Box::new(state.channels().next().unwrap().0.clone()))];
        survives(&records);
        // That CLI skips the field that it does not know, and must compute the stored digest from the rest.
        let mut block = belfry_internal::Block::decode(encode_block(&records)).unwrap();
        block.objects[0].channel.take().unwrap();
        assert_eq!(decode_block(&block.encode_to_vec()).unwrap()[0].digest(), records[0].digest());
    }

    #[test]
    fn what_neighbours_have_in_common_is_stored_once() {
        let mut state = State::default();
        for index in 1..=63 {
            let action = create(&format!("s{index}"), nightly(), None);
            let command = Command { now: UnixMillis(0), request: None, note: None, action };
            state.apply(LogPosition { term: 1, index }, command);
        }
        let records = state.block(state.blocks().into_iter().next_back().unwrap());
        assert_eq!(records.len(), 63);
        let (plain, compressed) = (encode_block(&records), compress_block(encode_block(&records)));
        assert!(compressed.len() * 3 < plain.len(), "{} of {} bytes", compressed.len(), plain.len());
    }

    #[test]
    fn codec_2_no_size_of_a_compressed_block_is_believed() {
        let zones = ZoneData { version: "v".repeat(4096), change: None };
        let plain = encode_block(&[Record::Totals(Box::new(Totals { zones, ..Totals::default() }))]);
        let compressed = compress_block(plain.clone());
        assert!(compressed.len() < plain.len() / 4);
        let lz4 = pb::Block::decode(compressed).unwrap().lz4;
        let decode = |block: pb::Block| decode_block(&block.encode_to_vec());
        let block = |lz4: Bytes| pb::Block { lz4, ..Default::default() };
        for size in [u32::MAX, 256 << 20, plain.len() as u32 + 1, plain.len() as u32 - 1, 0] {
            let bytes = [&size.to_le_bytes(), &lz4[4..]].concat();
            assert!(decode(block(bytes.into())).is_err(), "{size} bytes");
        }
        for length in 1..lz4.len() {
            assert!(decode(block(lz4.slice(..length))).is_err(), "{length} bytes");
        }
        let both = pb::Block { totals: pb::Block::decode(plain).unwrap().totals, ..block(lz4.clone()) };
        assert!(matches!(decode(both), Err(CodecError::CompressedWithMore)));
        let twice = lz4_flex::block::compress_prepend_size(&block(lz4).encode_to_vec());
        assert!(matches!(decode(block(twice.into())), Err(CodecError::CompressedWithMore)));
    }

    /// CODEC-2: one or two bytes of input could otherwise create a record of hundreds.
    #[test]
    fn codec_2_a_block_has_no_more_records_than_one_is_written_with() {
        // Field 5, totals, of no bytes.
        let block = |count| [5 << 3 | 2, 0].repeat(count);
        assert!(decode_block(&block(256)).is_ok_and(|records| records.len() == 256));
        assert!(matches!(decode_block(&block(257)), Err(CodecError::TooLarge { .. })));
    }

    #[test]
    fn codec_3_an_unknown_kind_of_record_is_an_error() {
        let block = [9 << 3 | 2, 1, 0];
        assert!(matches!(decode_block(&block), Err(CodecError::Unknown { value: 9, .. })));
    }

    #[test]
    fn a_definition_of_several_blocks_is_decoded_once() {
        let block = |number: i64| {
            let id = ScheduleId(1);
            let schedule = Schedule::new(
                id,
                "u".into(),
                ScheduleKey::new("n", "s"),
                definition(vec![at(number)]),
                UnixMillis(0),
            );
            encode_block(&[Record::Schedule(Box::new(schedule))])
        };
        let mut decoder = BlockDecoder::default();
        let mut decoded =
            |number| match decoder.decode(&block(number)).expect("it was just encoded").as_slice() {
                [Record::Schedule(schedule)] => schedule.definition.clone(),
                other => panic!("one schedule was encoded, not {other:?}"),
            };
        let (one, two) = (decoded(1), decoded(2));
        assert!(Arc::ptr_eq(&one, &decoded(1)) && Arc::ptr_eq(&two, &decoded(2)));
        assert_eq!((one.clone(), two), (definition(vec![at(1)]), definition(vec![at(2)])));
        (3..5000).for_each(|number| drop(decoded(number)));
        assert!(!Arc::ptr_eq(&one, &decoded(1)), "it is kept for ever");

        let damaged = pb::Schedule { definition: vec![0xff].into(), ..Default::default() };
        let damaged = pb::Block { schedules: vec![damaged], ..Default::default() }.encode_to_vec();
        assert!(decoder.decode(&damaged).is_err() && decoder.decode(&damaged).is_err());
    }

    #[test]
    fn codec_2_a_last_run_without_its_number_is_an_error() {
        let counters = pb::Counters { last_success: Some(pb::LastRun::default()), ..Default::default() };
        let definition = encode_command(&Command {
            now: UnixMillis(0),
            request: None,
            note: None,
            action: create("a", at(1), None),
        });
        let pb::command::Action::CreateSchedule(create) =
            pb::Command::decode(definition).unwrap().action.unwrap()
        else {
            unreachable!("it was just made")
        };
        let create = pb::CreateSchedule::decode(create).unwrap();
        let damaged =
            pb::Schedule { declared: create.declared, counters: Some(counters), ..Default::default() };
        let damaged = pb::Block { schedules: vec![damaged], ..Default::default() }.encode_to_vec();
        assert!(matches!(decode_block(&damaged), Err(CodecError::Missing { message: "LastRun", .. })));
    }

    #[test]
    fn codec_3_an_unknown_command_is_an_error() {
        // Field 200 of a future release decodes as a command without an action.
        let entry = bytes::Bytes::from_static(&[0xc2, 0x0c, 0x01, 0x00]);
        assert!(matches!(decode_command(&entry), Err(CodecError::Missing { field: "action", .. })));
    }
}
