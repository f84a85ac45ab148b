//! The log line at the end of an attempt. Its target is `belfry_sdk::executor::ends`, which the manual names.

use super::context::RunName;
use crate::pb;
use crate::pb::completion::{Detail, Result as RunResult};

/// Logs the end as the cluster hears it, with secrets masked.
pub(super) fn log(run: &RunName, attempt: u32, completion: &pb::Completion) {
    let cause = completion.message.as_str();
    match completion.result() {
        RunResult::Succeeded => tracing::debug!(%run, attempt, "the attempt succeeded"),
        RunResult::Cancelled => tracing::info!(%run, attempt, cause, "the attempt was cancelled"),
        RunResult::NotStarted => tracing::warn!(%run, attempt, cause, "the attempt could not start"),
        RunResult::TimedOut => tracing::error!(%run, attempt, cause, "the attempt timed out"),
        RunResult::Failed if matches!(completion.detail(), Detail::Unknown | Detail::Unanswered) => {
            tracing::error!(%run, attempt, cause, "the result of the attempt is unknown");
        }
        RunResult::Failed | RunResult::Unspecified => {
            tracing::error!(%run, attempt, cause, "the attempt failed")
        }
    }
}
