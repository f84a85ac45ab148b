//! Checks API-2: a request id always gives the same answer, at every node and across changes of the leader.

use belfry_sdk::ClientError;

use crate::record::Record;
use crate::users::request::Answer;

/// Checks two answers to one request.
pub fn same(record: &Record, id: &str, first: &Answer, second: &Answer) {
    if about(first) != about(second) {
        record.violation(
            "API-2",
            format!("request {id} was answered with {first:?}, and then with {second:?}"),
        );
    }
}

/// The part of an answer that must stay. A run that was told to end may have ended since.
fn about(answer: &Answer) -> Answer {
    match answer {
        Answer::Cancelled(run, _) => Answer::Run(run.clone()),
        Answer::Schedule(_) | Answer::Run(_) | Answer::Object(_) | Answer::Deleted => answer.clone(),
    }
}

/// Reports the refusal of a request that was answered before.
pub fn refused(record: &Record, id: &str, first: &Answer, error: &ClientError) {
    record.violation("API-2", format!("request {id} was answered with {first:?}, and then refused: {error}"));
}
