//! Turns steps, reasons, facts and discrepancies into sentences. The sentences about causes are in `now/words.rs`.
//!
//! - VERBATIM-1: the sentence of a fact or a concern quotes a message or a reason only after its first `: `. In "a/b was due at
//!   06:00 UTC and is not done: no file for 06:00 UTC", a client may show the first time in another zone, but not the second.

pub mod discrepancy;
pub(crate) mod fact;

use belfry_core::UnixMillis;
use belfry_proto::v1 as pb;
use pb::run::Reason;

/// The consequence of a missing leader.
pub const NOTHING_FIRES: &str = "nothing fires until a majority of nodes are up and connected";

/// Follows the description of an executor that a run with parameters needs.
pub const TAKES_PARAMS: &str = " that takes parameters (those of older releases do not)";

/// The longest message or reason that the sentence of a cause quotes, in characters.
const QUOTED_CHARS_MAX: usize = 120;

/// A step as one line, with its command between backquotes.
pub fn step(step: &pb::Step) -> String {
    if step.command.is_empty() { step.text.clone() } else { format!("{}: `{}`", step.text, step.command) }
}

/// Several steps as one text.
pub fn steps(steps: &[pb::Step]) -> String {
    steps.iter().map(step).collect::<Vec<_>>().join(". ")
}

/// A number with its noun: `1 run`, `2 runs`.
pub fn counted(count: u64, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}

/// ` by ann`, or nothing if the actor is not known.
pub(crate) fn by(actor: &str) -> String {
    if actor.is_empty() { String::new() } else { format!(" by {actor}") }
}

pub(crate) fn time(at: UnixMillis) -> String {
    belfry_timing::format_time(at.0)
}

/// The first line of a text, cut to [`QUOTED_CHARS_MAX`] characters.
pub(crate) fn clipped(text: &str) -> String {
    cut(text.lines().next().unwrap_or_default().trim(), QUOTED_CHARS_MAX)
}

fn cut(line: &str, chars_max: usize) -> String {
    match line.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    }
}

/// The reason of a run as a clause, or `None` if there is nothing to explain.
pub fn reason_in_words(reason: i32) -> Option<&'static str> {
    let Ok(reason) = Reason::try_from(reason) else {
        return Some("a reason that this release of belfry does not know: use the release of the cluster");
    };
    Some(match reason {
        Reason::Unspecified => return None,
        Reason::Overlap => "the previous run was still running",
        Reason::Paused => "the schedule was paused",
        Reason::CatchUp => "its instant had passed when Belfry recorded it",
        Reason::NoExecutor => "no executor took it or could start it in time",
        Reason::CannotStart => "an executor took it and could not start its work",
        Reason::LeaseLost => "its executor was silent for longer than the lease, so its result is unknown",
        Reason::ResultUnknown => "its work began, and its executor could not find out the result",
        Reason::AttemptTimeout => "its executor did not end it within the attempt timeout",
        Reason::StartDeadline => "its start deadline passed before an executor began it",
        Reason::ScheduleDeleted => "the schedule was deleted",
        Reason::Blackout => "a freeze calendar covered its instant or held its start",
        Reason::Misfire => "it was missed, and its misfire policy does not make up for it",
        Reason::BufferFull => "the buffer of waiting runs was full",
        Reason::CancelRequested => "it was cancelled",
        Reason::Replaced => "a newer instant, a repair or a trigger took its place",
        Reason::RetryBackoff => "the previous attempt failed, and this one waited for its back-off",
        Reason::MaxRuns => "the schedule had reached its limit of runs (max_runs)",
        Reason::Resolved => "an operator set its result",
        Reason::BackfillCancelled => "its backfill was cancelled",
        Reason::Restored => "the cluster was restored from a snapshot, and the former one may have run it",
        Reason::After => "it had to wait for a schedule that it runs after",
        Reason::AfterExcused => "the work that it runs after was left out at the time",
        Reason::NotNeeded => "it runs only after a failure, and there was none or it was repaired",
        Reason::PoolFull => "its pool had no free slot",
        Reason::Withdrawn => "the last process with the code of its schedule had ended",
        Reason::LeftOut => "an edit or a release had left its instant out",
        Reason::ClusterPaused => "the cluster was paused after its restore",
        Reason::PoolPaused => "its pool was paused",
        Reason::NamespaceFull => "its namespace had reached its limit of running runs",
    })
}
