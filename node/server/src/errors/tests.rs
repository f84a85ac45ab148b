//! Every error as a status.

use belfry_core::account::Right;
use belfry_core::{Revision, ScheduleKey, UnixMillis};
use belfry_trust::StatementError;

use super::*;

fn rejections() -> Vec<Rejection> {
    let key = ScheduleKey::new("a", "b");
    vec![
        Rejection::ScheduleNotFound { key: key.clone() },
        Rejection::ScheduleExists { key: key.clone() },
        Rejection::RevisionMismatch { key: key.clone(), current: Revision(7) },
        Rejection::RequestIdReused { id: "r".into() },
        Rejection::NotCaughtUp { key: key.clone() },
        Rejection::TooManyWaiting { key: key.clone(), waiting: 100 },
        Rejection::Busy { key: key.clone() },
        Rejection::NotOwed { key: key.clone(), state: None },
        Rejection::NotSettled { key: key.clone(), instants: Default::default(), is_named: true },
        Rejection::Outstanding { key: key.clone(), state: belfry_core::coverage::PeriodState::Working },
        Rejection::PlanOutdated { key: key.clone() },
        Rejection::Owing { key: key.clone(), count: 2 },
        Rejection::Chain { key: key.clone(), problem: ChainProblem::Named("c".into()) },
        Rejection::Chain { key: key.clone(), problem: ChainProblem::Missing("c".into()) },
        Rejection::TooManyHolds { key: key.clone() },
        Rejection::StillHeld { key: key.clone(), actor: "a".into(), reason: "r".into() },
        Rejection::AlreadyFired { key: key.clone(), at: belfry_core::UnixMillis(5) },
        Rejection::ObjectNotFound { name: ObjectName::Calendar(key.clone()) },
        Rejection::ObjectRevisionMismatch { name: ObjectName::Pool("p".into()), current: Revision(7) },
        Rejection::ObjectInUse { name: ObjectName::Calendar(key.clone()), by: key.clone() },
        Rejection::TooManySchedules { namespace: "n".into(), max: 1 },
        Rejection::BackfillNotFound { backfill: belfry_core::BackfillId(3) },
        Rejection::PlanChanged { key: Some(key.clone()) },
        Rejection::BackfillRunning { key: key.clone(), backfill: belfry_core::BackfillId(3) },
        Rejection::LedgerTooShort { key, pruned_until: belfry_core::UnixMillis(5) },
        Rejection::RunNotFound { run: belfry_core::RunId(7) },
        Rejection::NotUnknown { state: "DUE" },
        Rejection::NotOver { state: "DUE" },
        Rejection::ScheduleDeleted { key: ScheduleKey::new("a", "b") },
        Rejection::DefinitionForgotten {
            key: ScheduleKey::new("a", "b"),
            then: belfry_core::Generation(1),
            current: belfry_core::Generation(2),
        },
        Rejection::TooManyChannels { namespace: "a".into() },
        Rejection::TooManyArchives { namespace: "a".into() },
        Rejection::WrongFolder { key: belfry_core::ScheduleKey::new("a", "b"), why: "is odd" },
        Rejection::TooManyTokens { account: "a".into() },
        Rejection::Items { key: belfry_core::ScheduleKey::new("a", "b"), why: "has items" },
        Rejection::TokenTaken,
        Rejection::Malformed { why: "so" },
    ]
}

fn errors() -> Vec<ApiError> {
    let member =
        Member { api_address: "n2:7400".into(), peer_address: "n2:7401".into(), incarnation: "".into() };
    let leader = (NodeId(2), member);
    let mut errors: Vec<_> = rejections().into_iter().map(ApiError::Rejected).collect();
    errors.extend([
        ApiError::Invalid(Violations::one("f", "is wrong", INVALID_FIELD)),
        ApiError::Propose(ProposeError::NotLeader { leader: Some(leader.clone()) }),
        ApiError::Propose(ProposeError::NotLeader { leader: None }),
        ApiError::Propose(ProposeError::NoLeader),
        ApiError::Propose(ProposeError::OutcomeUnknown),
        ApiError::Propose(ProposeError::Stopped),
        ApiError::Propose(ProposeError::TooLarge { bytes: 2, max: 1 }),
        ApiError::Transfer(TransferError::NotLeader { leader: Some(leader.clone()) }),
        ApiError::Transfer(TransferError::NotLeader { leader: None }),
        ApiError::Transfer(TransferError::NoSuccessor),
        ApiError::Transfer(TransferError::NotAVoter { to: NodeId(9) }),
        ApiError::Transfer(TransferError::TimedOut { to: NodeId(2) }),
        ApiError::Transfer(TransferError::Stopped),
        ApiError::RunNotFound { name: "r".into() },
        ApiError::ExecutorAway { executor: "e".into() },
        ApiError::ExecutorTooOld { executor: "e".into() },
        ApiError::RepairNotFound { name: "r".into() },
        ApiError::ScheduleNotFound { name: "s".into() },
        ApiError::Membership(MembershipError::QuorumAtRisk { voters: 2, answering: 1, needed: 2 }),
        ApiError::Membership(MembershipError::Busy),
        ApiError::Membership(MembershipError::TooMany),
        ApiError::Saving(SavingError::Busy),
        ApiError::Saving(SavingError::Disk(std::io::ErrorKind::StorageFull.into())),
        ApiError::Membership(ProposeError::NotLeader { leader: Some(leader.clone()) }.into()),
        ApiError::NotLeader { leader },
        ApiError::NoLeader,
        ApiError::StandingDown { reason: "two clusters".into() },
        ApiError::TimeInDoubt,
        ApiError::NoKey,
        ApiError::PoolPaused { pool: "gpu".into() },
        ApiError::NamespaceHasPools { namespace: "team".into() },
        ApiError::TokenNotFound { id: "3f9a2c".into() },
        ApiError::ForwardingFailed { address: "n2:7400".into(), cause: "reset".into() },
        ApiError::DialAgain,
        NoPlace { stock: Stock::Calls, max: 1, held: None }.into(),
        NoPlace { stock: Stock::Watches, max: 2, held: Some(1) }.into(),
        ApiError::MessageTooLarge { bytes: 2, max: 1 },
        ApiError::RevisionCompacted { asked: 1, oldest: 2 },
        ApiError::RevisionAhead { asked: 2, newest: 1 },
        ApiError::NodeBehind { asked: 2, newest: 1 },
        ApiError::Loading(Loading),
        UnknownCaller::Plain.into(),
        UnknownCaller::NoToken.into(),
        UnknownCaller::Malformed.into(),
        UnknownCaller::Token { id: "3f9a2c".into() }.into(),
        UnknownCaller::Expired { account: "ben".into(), at: UnixMillis(0) }.into(),
        UnknownCaller::Statement(StatementError::OtherKey).into(),
        Denied::Namespace {
            account: "ben".into(),
            namespace: "shop".into(),
            has: Some(Right::View),
            needs: Right::Edit,
        }
        .into(),
        Denied::EveryNamespace { account: "ben".into(), own: "shop".into() }.into(),
        Denied::Admin { account: "ben".into() }.into(),
        Denied::Execute { account: "ben".into(), pool: "gpu".into() }.into(),
        Denied::Pool { namespace: "shop".into(), pool: "gpu".into(), allowed: "default".into() }.into(),
        ApiError::NodeStopping,
        ApiError::DeadlineExceeded,
        ApiError::WrongOutcome,
    ]);
    errors
}

#[test]
fn every_error_has_a_reason_and_says_when_to_retry() {
    for error in errors() {
        let status = error.status();
        let details = status.get_error_details();
        let info = details.error_info().unwrap_or_else(|| panic!("ERROR-1: {error}"));
        assert_eq!(info.domain, "belfry");
        assert!(info.reason.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_'), "{}", info.reason);
        let wants_retry = matches!(status.code(), Code::Unavailable | Code::ResourceExhausted);
        assert_eq!(details.retry_info().is_some(), wants_retry, "ERROR-2: {error}");
        assert!(!status.message().is_empty() && !status.message().ends_with('.'), "{error}");
    }
}

#[test]
fn error_5_equal_errors_are_equal_bytes() {
    for error in errors() {
        let first = error.status();
        assert!((0..8).all(|_| error.status().details() == first.details()), "ERROR-5: {error}");
    }
}

#[test]
fn only_what_was_certainly_not_done_says_so() {
    for error in errors() {
        let undone = matches!(
            &error,
            ApiError::NotLeader { .. }
                | ApiError::NoLeader
                | ApiError::StandingDown { .. }
                | ApiError::TimeInDoubt
                | ApiError::Propose(ProposeError::NotLeader { .. } | ProposeError::NoLeader)
                | ApiError::Transfer(TransferError::NotLeader { .. })
                | ApiError::Membership(MembershipError::Propose(ProposeError::NotLeader { .. }))
        );
        let reason = error.row().reason;
        assert_eq!(matches!(reason, "NOT_LEADER" | "NO_LEADER"), undone, "ERROR-3: {error}");
    }
}

#[test]
fn the_codes_are_those_of_the_conventions() {
    let codes: Vec<_> =
        rejections().into_iter().map(|rejection| ApiError::Rejected(rejection).status().code()).collect();
    assert_eq!(
        codes,
        [
            Code::NotFound,
            Code::AlreadyExists,
            Code::Aborted,
            Code::InvalidArgument,
            Code::Unavailable,
            Code::ResourceExhausted,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::NotFound,
            Code::Aborted,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::NotFound,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::NotFound,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::FailedPrecondition,
            Code::AlreadyExists,
            Code::Internal
        ]
    );
}

#[test]
fn error_4_however_much_is_wrong_the_status_fits_into_headers() {
    let wrong = |count: usize, bytes: usize| {
        let mut found = Violations::default();
        (0..count).for_each(|_| found.add("schedule.target.command", "é".repeat(bytes)));
        ApiError::Invalid(found).status()
    };
    for (count, bytes) in [(1, 1_000_000), (2, 1_000_000), (1_000, 30), (100_000, 1)] {
        let status = wrong(count, bytes);
        let mut headers = http::HeaderMap::new();
        status.add_header(&mut headers).unwrap();
        let size: usize = headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 32).sum();
        assert!(size < 8 * 1024, "ERROR-4: {count} of {bytes}: {size}");
    }
    let status = wrong(1_000, 500);
    let details = status.get_error_details();
    let told = &details.bad_request().unwrap().field_violations;
    let last = &told.last().unwrap().description;
    assert_eq!(*last, format!("{} more fields are not valid", 1_000 - (told.len() - 1)));
}

#[test]
fn details_carry_fields_and_the_leader() {
    let status = invalid_argument("schedule.pool", "is wrong");
    assert_eq!(status.message(), "schedule.pool: is wrong");
    let details = status.get_error_details();
    assert_eq!(details.bad_request().unwrap().field_violations[0].field, "schedule.pool");
    let not_leader = errors().into_iter().find(|error| matches!(error, ApiError::NotLeader { .. })).unwrap();
    let details = not_leader.status().get_error_details();
    let metadata = &details.error_info().unwrap().metadata;
    assert_eq!((metadata["leader_id"].as_str(), metadata["leader_address"].as_str()), ("2", "n2:7400"));
}
