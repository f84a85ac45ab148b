//! The policies of a schedule in words.
//!
//! - DEFAULT-1: the defaults are those of [`defaults`]. A value equal to its default is marked,
//!   even if a user wrote it: the cluster does not keep the difference.

use belfry_proto::v1 as pb;

use super::{MARK, duration};
use crate::defaults::{self, POLICIES, RETRY};

/// The treatment of an instant that comes while a run is running.
pub fn overlap(policies: &pb::Policies) -> String {
    let limit = || count_or(policies.overlap_limit, defaults::overlap_limit(policies.overlap_policy()));
    match pb::OverlapPolicy::try_from(policies.overlap_policy) {
        Ok(pb::OverlapPolicy::Unspecified | pb::OverlapPolicy::HoldOne) => {
            format!("one run at a time, the newest instant waits{MARK}")
        }
        Ok(pb::OverlapPolicy::Skip) => "one run at a time, instants during it are skipped".to_owned(),
        Ok(pb::OverlapPolicy::BufferAll) => format!("one run at a time, up to {} wait", limit()),
        Ok(pb::OverlapPolicy::Allow) => format!("up to {} runs at once", limit()),
        Ok(pb::OverlapPolicy::CancelRunning) => "a new instant cancels the current run".to_owned(),
        Err(newer) => newer.0.to_string(),
    }
}

/// The treatment of instants that Belfry missed.
pub fn misfire(policies: &pb::Policies) -> String {
    let policy = policies.misfire_policy();
    let default = defaults::misfire_window(policy).map(crate::duration);
    let window = || duration_or(policies.misfire_window, default);
    match pb::MisfirePolicy::try_from(policies.misfire_policy) {
        Ok(pb::MisfirePolicy::Unspecified | pb::MisfirePolicy::Coalesce) => {
            format!("one run covers all of them{MARK}")
        }
        Ok(pb::MisfirePolicy::Skip) => format!("skipped when missed by more than {}", window()),
        Ok(pb::MisfirePolicy::FireAll) => {
            let limit = count_or(policies.misfire_limit, defaults::misfire_limit(policy));
            format!("the newest {limit} of the last {} run", window())
        }
        Err(newer) => newer.0.to_string(),
    }
}

/// The treatment of a run whose executor vanished.
pub fn unknown_outcome(policies: &pb::Policies) -> String {
    match pb::UnknownOutcomePolicy::try_from(policies.unknown_outcome_policy) {
        Ok(pb::UnknownOutcomePolicy::Unspecified | pb::UnknownOutcomePolicy::Hold) => {
            format!("stays UNKNOWN, never started again{MARK}")
        }
        Ok(pb::UnknownOutcomePolicy::Retry) => "retried: its work may be done twice".to_owned(),
        Ok(pb::UnknownOutcomePolicy::Pause) => "stays UNKNOWN, and the schedule is paused".to_owned(),
        Ok(pb::UnknownOutcomePolicy::Fail) => "counts as FAILED".to_owned(),
        Err(newer) => newer.0.to_string(),
    }
}

/// The window of a run.
pub fn window(policies: &pb::Policies) -> String {
    match pb::WindowPolicy::try_from(policies.window_policy) {
        Ok(pb::WindowPolicy::Unspecified | pb::WindowPolicy::SinceInstant) => {
            format!("a run covers the time since the instant before it{MARK}")
        }
        Ok(pb::WindowPolicy::SinceSuccess) => {
            "a run covers the time since the last one that succeeded".to_owned()
        }
        Err(newer) => newer.0.to_string(),
    }
}

/// The time limits of a run.
pub fn limits(policies: &pb::Policies, target: Option<&pb::Target>) -> String {
    let begin = match &policies.start_deadline {
        Some(deadline) => format!("begins within {} or expires", duration(deadline)),
        None => format!("begins however late{MARK}"),
    };
    format!(
        "{begin}; ends within {}; its executor may be silent for {}; killed {} after a cancel",
        duration_or(policies.attempt_timeout, defaults::attempt_timeout(target)),
        duration_or(policies.lease_duration, POLICIES.lease_duration),
        duration_or(policies.cancel_grace, POLICIES.cancel_grace),
    )
}

/// The number of attempts that a run may have.
pub fn attempts(policies: &pb::Policies) -> u32 {
    policies.retry.as_ref().map_or(1, |retry| retry.max_attempts.max(1))
}

/// The consequences of a failure.
pub fn failure(policies: &pb::Policies) -> String {
    let pause = match policies.pause_after_failures {
        0 => format!("never paused for failures{MARK}"),
        count => format!("paused after {count} failures in a row"),
    };
    let more = attempts(policies) - 1;
    let retry = match &policies.retry {
        Some(retry) if more > 0 => retry,
        _ => return format!("no retries{MARK}; {pause}"),
    };
    let mut text = format!(
        "{more} more {}, after {} and then twice as long each time, up to {}",
        if more == 1 { "attempt" } else { "attempts" },
        duration_or(retry.initial_backoff, RETRY.initial_backoff),
        duration_or(retry.max_backoff, RETRY.max_backoff),
    );
    if !retry.non_retryable_codes.is_empty() {
        let codes: Vec<String> = retry.non_retryable_codes.iter().map(ToString::to_string).collect();
        text.push_str(&format!("; none after code {}", codes.join(", ")));
    }
    format!("{text}; {pause}")
}

/// The rows that the ledger keeps.
pub fn history(history: &pb::History) -> String {
    let time = history.keep_for.as_ref().map(duration);
    let time = time.unwrap_or_else(|| format!("as long as the cluster does{MARK}"));
    let count = match history.keep_count {
        0 => format!("as many as the cluster does{MARK}"),
        1 => "at most 1 run".to_owned(),
        count => format!("at most {count} runs"),
    };
    format!("kept {time}, {count}")
}

/// The times after which a schedule counts as overdue.
pub fn liveness(liveness: &pb::Liveness) -> String {
    if liveness.disabled {
        return "no alert when it does not run".to_owned();
    }
    let success = liveness.success_within.as_ref().map(duration);
    let owes = match liveness.owes() {
        pb::Owes::Each => "; each period is owed until it is done or dismissed",
        pb::Owes::Latest => "; the newest run is enough",
        pb::Owes::Unspecified => "",
    };
    let slow = liveness.warn_after.as_ref().map(|after| format!("; a run is slow after {}", duration(after)));
    let done = liveness
        .done_within
        .as_ref()
        .map(|within| format!("; done within {} of its instant", duration(within)));
    format!(
        "overdue {} after its time; a success is expected every {}{}{}{owes}",
        duration_or(liveness.start_grace, defaults::START_GRACE),
        success.unwrap_or_else(|| format!("two periods{MARK}")),
        slow.unwrap_or_default(),
        done.unwrap_or_default(),
    )
}

/// A number that goes with a policy, or its default.
fn count_or(count: u32, of_policy: Option<defaults::Count>) -> String {
    let default = of_policy.map_or(0, |count| count.default);
    if count == 0 || count == default { format!("{default}{MARK}") } else { count.to_string() }
}

/// A duration, or its default.
fn duration_or(given: Option<prost_types::Duration>, default: Option<prost_types::Duration>) -> String {
    let text = duration(&given.or(default).unwrap_or_default());
    if given.is_none() || given == default { format!("{text}{MARK}") } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(seconds: i64) -> Option<prost_types::Duration> {
        Some(prost_types::Duration { seconds, nanos: 0 })
    }

    fn words(policies: &pb::Policies) -> [String; 6] {
        [overlap, misfire, unknown_outcome, |it: &pb::Policies| limits(it, None), failure, window]
            .map(|in_words| in_words(policies))
    }

    #[test]
    fn what_nobody_chose_is_marked_however_it_is_sent() {
        assert_eq!(words(&POLICIES), words(&pb::Policies::default()));
        for text in words(&POLICIES) {
            assert!(text.contains("(default)"), "{text}");
        }
        assert_eq!(history(&pb::History::default()).matches(MARK).count(), 2);
        assert_eq!(liveness(&pb::Liveness::default()).matches(MARK).count(), 2);
    }

    #[test]
    fn what_somebody_chose_is_not() {
        let chosen = pb::Policies {
            overlap_policy: pb::OverlapPolicy::Allow.into(),
            overlap_limit: 3,
            misfire_policy: pb::MisfirePolicy::FireAll.into(),
            misfire_window: seconds(7200),
            misfire_limit: 7,
            unknown_outcome_policy: pb::UnknownOutcomePolicy::Retry.into(),
            start_deadline: seconds(60),
            attempt_timeout: seconds(7),
            lease_duration: seconds(9),
            cancel_grace: seconds(3),
            retry: Some(pb::Retry {
                max_attempts: 4,
                initial_backoff: seconds(2),
                max_backoff: seconds(20),
                non_retryable_codes: vec![2, 404],
            }),
            pause_after_failures: 5,
            window_policy: pb::WindowPolicy::SinceSuccess.into(),
        };
        assert_eq!(
            words(&chosen),
            [
                "up to 3 runs at once",
                "the newest 7 of the last 2h run",
                "retried: its work may be done twice",
                "begins within 1m or expires; ends within 7s; its executor may be silent for 9s; killed 3s after a cancel",
                "3 more attempts, after 2s and then twice as long each time, up to 20s; none after code 2, 404; paused after 5 failures in a row",
                "a run covers the time since the last one that succeeded",
            ]
        );
    }

    #[test]
    fn policies_of_newer_nodes_are_numbers() {
        assert_eq!(overlap(&pb::Policies { overlap_policy: 99, ..Default::default() }), "99");
    }
}
