//! The error in the output of a run, and the reasons why a run has no output to show.

use belfry_proto::v1 as pb;
use pb::run::{Reason, State};

/// The message of a run as its card has it. The error in its output follows an exit code.
pub fn error(run: &pb::Run) -> String {
    crate::owed::error_in(&run.message, &run.output_tail)
}

/// Says why the output of a run is missing. `None` if it has one, or is known to have printed nothing.
pub fn note(run: &pb::Run) -> Option<&'static str> {
    if !run.output_tail.is_empty() {
        return None;
    }
    if run.output_dropped {
        return Some(
            "Its output was dropped to make room for that of newer runs (retention.reports_bytes_max).",
        );
    }
    if run.resolution.is_some() && run.attempt == 0 {
        return Some("It has no output, because a person recorded its work as done by hand.");
    }
    let was_given_up = run.state() == State::Unknown
        || run.resolution.is_some()
        || (run.state() == State::Failed
            && matches!(run.reason(), Reason::LeaseLost | Reason::AttemptTimeout));
    let has_reported = run.exit_code.is_some() || !run.message.is_empty();
    (was_given_up && !has_reported).then_some(
        "Its output was lost with its executor. This does not mean that it did nothing. \
         If the executor keeps outputs, look on its host.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_run_without_a_report_has_lost_its_output() {
        let run = |state: State, reason: Reason| pb::Run {
            state: state.into(),
            reason: reason.into(),
            attempt: 1,
            ..Default::default()
        };
        let is_lost = |run: &pb::Run| note(run).is_some_and(|note| note.contains("lost with its executor"));
        let unknown = run(State::Unknown, Reason::LeaseLost);
        let settled =
            pb::Run { resolution: Some(Default::default()), ..run(State::Skipped, Reason::Resolved) };
        assert!([&unknown, &settled, &run(State::Failed, Reason::LeaseLost)].into_iter().all(is_lost));
        for silent in [
            run(State::Succeeded, Reason::Unspecified),
            run(State::Expired, Reason::NoExecutor),
            pb::Run { message: "no answer came".into(), ..unknown.clone() },
            pb::Run { output_tail: "late".into(), ..unknown.clone() },
        ] {
            assert_eq!(note(&silent), None, "{silent:?}");
        }
        assert!(note(&pb::Run { attempt: 0, ..settled }).unwrap().contains("done by hand"));
        assert!(note(&pb::Run { output_dropped: true, ..unknown }).unwrap().contains("dropped"));
    }
}
