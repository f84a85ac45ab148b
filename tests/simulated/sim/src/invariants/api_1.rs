//! Checks API-1: schedule operations are linearizable, and an acknowledged write survives.

use std::time::Duration;

use belfry_sdk::ClientError;

use crate::record::Record;
use crate::users::book::Value;

/// Checks a read: it may find a value that was acknowledged when it began, or one that was written meanwhile.
pub fn may_read(record: &Record, name: &str, allowed: &[Option<Value>], read: Option<&Value>) {
    if !allowed.iter().any(|allowed| allowed.as_ref() == read) {
        record.violation("API-1", format!("{name} was read as {read:?}, which must be one of {allowed:?}"));
    }
}

/// Checks a list. It is in order of name, and has each schedule of its reader once and no deleted one. The
/// names of the reader's schedules begin with `prefix`.
pub fn must_list(record: &Record, known: &[(Value, String)], listed: &[(Value, String)], prefix: &str) {
    if !listed.is_sorted_by(|(_, one), (_, next)| one < next) {
        record.violation("API-1", format!("a list is not in order of name: {listed:?}"));
    }
    let listed: Vec<_> = listed.iter().filter(|(_, name)| name.starts_with(prefix)).collect();
    if !known.iter().eq(listed.iter().copied()) {
        record.violation("API-1", format!("the list of {prefix} has {listed:?}, which must be {known:?}"));
    }
}

/// Checks a start: a run does not start after its cancellation was acknowledged, unless it was running then.
pub fn starts(record: &Record, run: &str, attempt: u32, at: Duration) {
    let cancelled = record.lock().cancelled.get(run).copied();
    if let Some(since) = cancelled.filter(|since| *since < at) {
        let what = format!("attempt {attempt} of {run} started at {at:?}, and was cancelled at {since:?}");
        record.violation("API-1", what);
    }
}

/// Checks a refusal: it must fit the knowledge of its user, because no other user changes these schedules.
pub fn refused(record: &Record, name: &str, what: &str, error: &ClientError) {
    match error {
        // The overlap policy of a trigger may refuse it, for example.
        ClientError::FailedPrecondition(_) => {}
        error => record.violation("API-1", format!("{what} of {name} was refused: {error}")),
    }
}
