//! Turns discrepancies into text. A discrepancy is an entry of `belfry report` about an instant that is not clean.

use belfry_proto::v1 as pb;
use pb::discrepancy::Kind;

use super::reason_in_words;
use crate::deadline;

/// The discrepancy in a few words, for a column of a table.
pub fn what(discrepancy: &pb::Discrepancy) -> String {
    let state = discrepancy.state().as_str_name();
    match discrepancy.kind() {
        Kind::NotSucceeded => state.to_owned(),
        Kind::MergedIntoUnsuccessful => format!("MERGED into one that is {state}"),
        Kind::MergedIntoDropped => "MERGED into one that is gone".to_owned(),
        Kind::Overdue => "OVERDUE: not begun".to_owned(),
        Kind::NoRow => "OVERDUE: no row".to_owned(),
        Kind::Late => format!("LATE by {}", lateness(discrepancy)),
        Kind::DeadlineMissed => format!("DEADLINE missed by {}", deadline::in_words(discrepancy.lateness)),
        Kind::Open => format!("{state}: not over"),
        Kind::SuccessMissed => "SUCCESS MISSED".to_owned(),
        Kind::Ahead => "AHEAD of the clock".to_owned(),
        Kind::Owed => "OWED".to_owned(),
        Kind::Blurred => "POSSIBLY DONE".to_owned(),
        Kind::Undecided => "UNDECIDED".to_owned(),
        Kind::Unspecified => format!("kind {}", discrepancy.kind),
    }
}

/// The reason for the discrepancy, as a clause. Empty if none is known.
pub fn why(discrepancy: &pb::Discrepancy) -> String {
    let message = Some(discrepancy.message.as_str()).filter(|message| !message.is_empty());
    let reason = match discrepancy.kind() {
        Kind::NoRow => Some("the cluster had no leader, or the leader could not write"),
        Kind::MergedIntoDropped => Some("the ledger has dropped the run that covered it"),
        Kind::SuccessMissed => Some("runs were due since the last success, and none succeeded"),
        Kind::Ahead => Some("a clock was ahead, so nothing starts before that time"),
        Kind::Owed => Some("the ledger has no row for it"),
        Kind::Blurred => Some("the coverage has no details of it"),
        Kind::Undecided => None,
        Kind::Overdue if message.is_some() => None,
        Kind::Overdue => reason_in_words(discrepancy.reason).or(Some("no executor has begun it yet")),
        Kind::NotSucceeded
        | Kind::MergedIntoUnsuccessful
        | Kind::Late
        | Kind::DeadlineMissed
        | Kind::Open
        | Kind::Unspecified => reason_in_words(discrepancy.reason),
    };
    [message, reason].into_iter().flatten().collect::<Vec<_>>().join("; ")
}

/// The discrepancy and its reason, in one sentence.
pub(crate) fn sentence(discrepancy: &pb::Discrepancy) -> String {
    let state = discrepancy.state().as_str_name();
    let what = match discrepancy.kind() {
        Kind::NotSucceeded => format!("The run is {state}"),
        Kind::MergedIntoUnsuccessful => format!("The instant was merged into a run that is {state}"),
        Kind::MergedIntoDropped => "The instant was merged".to_owned(),
        Kind::Overdue => "The run is overdue".to_owned(),
        Kind::NoRow => "The instant has no run yet".to_owned(),
        Kind::Late => format!("The run began {} late", lateness(discrepancy)),
        Kind::DeadlineMissed => format!("The work ended {} late", deadline::in_words(discrepancy.lateness)),
        Kind::Open => format!("The run is still {state}"),
        Kind::SuccessMissed => "The schedule has not succeeded in time".to_owned(),
        Kind::Ahead => "The ledger is ahead of the clock".to_owned(),
        Kind::Owed => "The period is owed".to_owned(),
        Kind::Blurred => "Some of the time up to then may be owed".to_owned(),
        Kind::Undecided => "The schedule does not say whether every run matters".to_owned(),
        Kind::Unspecified => "The instant is not clean".to_owned(),
    };
    match why(discrepancy) {
        why if why.is_empty() => format!("{what}."),
        why => format!("{what}: {why}."),
    }
}

fn lateness(discrepancy: &pb::Discrepancy) -> String {
    belfry_timing::format_duration(discrepancy.lateness.map(belfry_schedule::span).unwrap_or_default())
}
