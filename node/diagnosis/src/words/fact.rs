//! Turns the facts about a run into the sentences that `belfry why` prints.

use belfry_proto::v1 as pb;
use pb::fact::Kind;

use super::{counted, reason_in_words, time};
use crate::names::{last_segment, short};
use crate::{deadline, wire};

/// The longest message that the sentence of a fact quotes, in characters.
const MESSAGE_CHARS_MAX: usize = 300;

/// A fact as a sentence. Clients print the time of the fact before it, so "then" means that time.
pub(crate) fn sentence(fact: &pb::Fact) -> String {
    let duration =
        fact.duration.map(|duration| belfry_timing::format_duration(belfry_schedule::span(duration)));
    let late = duration.as_deref().unwrap_or("0s");
    let reason = reason_in_words(fact.reason).unwrap_or("the reason was not recorded");
    let actor = if fact.actor.is_empty() { "A user" } else { &fact.actor };
    // The message of the command handler only repeats the exit code.
    let is_silent =
        fact.text.is_empty() || fact.exit_code.is_some_and(|code| fact.text == format!("exit code {code}"));
    let message = if is_silent { String::new() } else { format!(": {}", on_one_line(&fact.text)) };
    let exit = fact.exit_code.map(|code| format!(" with exit code {code}")).unwrap_or_default();
    let run = last_segment(&fact.run);
    let executor = if fact.executor_name.is_empty() { &fact.executor } else { &fact.executor_name };
    let prefix = match fact.kind() {
        Kind::Offered | Kind::WaitsFor | Kind::Merged | Kind::Holder | Kind::Repeated => String::new(),
        _other if fact.run.is_empty() => String::new(),
        _other => format!("[{run}] "),
    };
    let sentence = match fact.kind() {
        Kind::Created => "The schedule was created.".to_owned(),
        Kind::Nominal if !fact.text.is_empty() => format!("This instant falls in {}.", fact.text),
        Kind::Nominal => "Its timing includes this instant.".to_owned(),
        Kind::Triggered => format!("{actor} triggered it by hand."),
        Kind::Resumed => format!("{actor} resumed the schedule and asked for one run for the pause."),
        Kind::Repeated if run.is_empty() => format!("{actor} asked for this run{message}."),
        Kind::Repeated => format!("{actor} asked to repeat {run}{message}."),
        Kind::Audited => format!("{actor} {}.", on_one_line(&fact.text)),
        Kind::Passed => format!("As a trigger, it does not wait for {}.", fact.text),
        Kind::Backfilled => format!("Backfill {} created the run.", fact.text),
        Kind::Spread => format!("Its spread moves its start to {late} after its nominal time."),
        Kind::Recorded => match duration {
            Some(late) if !fact.text.is_empty() => format!("It was recorded {late} late{message}."),
            Some(late) => {
                format!(
                    "It was recorded {late} late: the cluster had no leader, or the leader could not write."
                )
            }
            None => "It was recorded on time.".to_owned(),
        },
        Kind::StandsFor => {
            let after = wire::instant(fact.time).map(|at| format!(" after {}", time(at))).unwrap_or_default();
            format!(
                "It also covers {}{after}.",
                counted(fact.count.into(), "older instant", "older instants")
            )
        }
        Kind::Held => format!("It could not begin at once: {reason}."),
        Kind::Paused => format!("{actor} paused the schedule{message}."),
        Kind::Offered | Kind::WaitsFor if run.is_empty() => format!("It {}.", fact.text),
        Kind::Offered | Kind::WaitsFor => format!("It {} ({run}).", fact.text),
        Kind::Begun => format!(
            "{executor} began attempt {}, {late} after its scheduled time (fencing token {}).",
            fact.attempt, fact.fencing_token
        ),
        Kind::Blocked => format!(
            "Its work could not start in {}{message}.",
            super::counted(fact.count.into(), "try", "tries")
        ),
        Kind::CancelAsked => format!("{actor} asked to cancel it{message}."),
        Kind::AttemptEnded => format!("Attempt {} ended{exit}{message}; another one follows.", fact.attempt),
        Kind::Ended => {
            let state = fact.state().as_str_name();
            let why = match reason_in_words(fact.reason) {
                Some(reason) if message.is_empty() => format!(": {reason}"),
                _ => message,
            };
            match duration {
                Some(after) => format!("It ended {state}{exit} after {after}{why}."),
                None => format!("It ended {state}{why}."),
            }
        }
        Kind::Merged if run.is_empty() => {
            format!("It was merged into a run that the ledger has dropped: {reason}.")
        }
        Kind::Merged if fact.count > 1 => {
            format!("It was merged into newer runs, and finally into {run}: {reason}.")
        }
        Kind::Merged => format!("It was merged into {run}: {reason}."),
        Kind::Resolved => format!("{actor} settled it as {}{message}.", fact.state().as_str_name()),
        Kind::Deleted => "The schedule was deleted.".to_owned(),
        Kind::LeftOut => fact.text.clone(),
        Kind::Retired => "The schedule was retired: its owner no longer declares it.".to_owned(),
        Kind::Completed => {
            format!(
                "The schedule completed after {}, its --max-runs.",
                counted(fact.count.into(), "run", "runs")
            )
        }
        Kind::LedgerStarts => "The ledger has every row from here on. Older rows were dropped.".to_owned(),
        Kind::MayBegin => "It may begin then.".to_owned(),
        Kind::StartDeadline => {
            "Its start deadline: it becomes EXPIRED unless it has begun by then.".to_owned()
        }
        Kind::AttemptDeadline => "Its attempt timeout: it will be killed then.".to_owned(),
        Kind::Deadline => format!("The deadline of {}.", fact.text),
        Kind::ExpectedEnd => format!("The expected end of {}, by the usual durations.", fact.text),
        Kind::DeadlineMissed => {
            format!("The deadline passed. The work ended {} later.", deadline::in_words(fact.duration))
        }
        Kind::NextInstant => "The schedule's next instant.".to_owned(),
        Kind::Holder => {
            let on = if executor.is_empty() { String::new() } else { format!(" on {executor}") };
            format!("{} has been running{on} since then.", short(&fact.run))
        }
        Kind::FreezeEnds => format!("The freeze by calendar {} ends.", fact.text),
        Kind::OlderDefinition => {
            "The schedule was changed after this run was created. The run keeps the older definition."
                .to_owned()
        }
        Kind::Ahead => {
            "Nothing starts before then: a clock was ahead, so earlier instants have their rows already."
                .to_owned()
        }
        Kind::NeedsVerdict => {
            "It stays UNKNOWN until its executor reports a result, or a person settles it.".to_owned()
        }
        Kind::Unspecified => {
            format!("A fact that this release of belfry does not know (kind {}).", fact.kind)
        }
    };
    prefix + &sentence
}

fn on_one_line(text: &str) -> String {
    super::cut(&text.split_whitespace().collect::<Vec<_>>().join(" "), MESSAGE_CHARS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verbatim_1_a_message_follows_the_first_colon() {
        use Kind::{AttemptEnded, Blocked, CancelAsked, Ended, Paused, Repeated, Resolved};
        for kind in [AttemptEnded, Blocked, CancelAsked, Ended, Paused, Repeated, Resolved] {
            let text =
                sentence(&pb::Fact { kind: kind.into(), text: "no file".into(), ..Default::default() });
            assert!(text.split_once(": ").unwrap().1.starts_with("no file"), "{text}");
        }
    }

    #[test]
    fn every_kind_of_fact_has_a_sentence() {
        for kind in (1..200).filter(|kind| Kind::try_from(*kind).is_ok()) {
            let text = sentence(&pb::Fact { kind, ..Default::default() });
            assert!(!text.contains("does not know") && text.ends_with('.'), "{kind}: {text}");
        }
    }
}
