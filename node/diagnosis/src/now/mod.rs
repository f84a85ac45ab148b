//! Finds the causes that need attention now, and says whether all is clear.
//!
//! 1. The node collects the [`Facts`]. They have a [`Suspect`] for each schedule that may have a problem.
//! 2. `judge.rs` finds the *symptoms* of each suspect, and groups equal ones into one *problem*: a cause with its subject.
//! 3. `words.rs` gives each problem its sentence and steps, and `card.rs` its *card* for the dashboard.
//!
//! One such pass is a *judgement*. [`attention`] returns it for the API, [`findings()`] for channels, [`counts()`] for metrics, and
//! [`add_health`] for lists.
//! Most other files here read the facts for one kind of cause.
//!
//! - CLEAR-1: all is clear only if the leader has judged the whole view, no concern is urgent, and the last day's report is clean.

mod affected_work;
mod all_clear;
mod archives;
mod card;
mod cluster;
mod counts;
mod cron_hosts;
pub mod event;
mod executors;
mod facts;
mod findings;
mod health;
mod held_up;
mod irregular_periods;
mod judge;
mod lateness;
mod moved_work;
mod next_deadline;
mod settings;
mod stopped_repair;
mod stranded_sets;
mod unmatched;
mod upstream;
mod words;

#[cfg(test)]
pub(crate) mod tests;

use std::cmp::Reverse;

use belfry_proto::v1 as pb;

pub(crate) use self::affected_work::Failure;
pub(crate) use self::all_clear::has_excused;
pub use self::archives::LateArchive;
pub use self::cluster::{Cluster, HeldLevel};
pub use self::counts::{CauseLabels, counts};
pub(crate) use self::cron_hosts::HOST_LABEL;
pub use self::cron_hosts::UnsafeHosts;
pub(crate) use self::executors::fits;
pub use self::executors::{refusal_for, takes_namespace, takes_runs_of};
pub(crate) use self::facts::Need;
pub use self::facts::{
    EndingCalendar, Facts, FailingChannel, LastToken, Node, Suspect, UnknownRun, has_majority, is_suspect,
    waits_since,
};
pub use self::findings::{Finding, Findings, findings};
pub(crate) use self::findings::{cause_of, family};
pub use self::health::{NextRun, add_health};
pub use self::held_up::ChainSearch;
pub(crate) use self::judge::main_concern;
pub use self::judge::{GRACE, concerns};
pub use self::lateness::Late;
pub(crate) use self::lateness::Outlook;
pub use self::next_deadline::NextDeadline;
pub use self::settings::DIGEST;
pub(crate) use self::stopped_repair::StoppedRepair;
pub use self::stranded_sets::{RunningSet, StrandedSet};
pub use self::unmatched::{Unmatched, Watcher, unwatched};
pub use self::upstream::{UpstreamSearch, is_held_up};
use crate::words::counted;

/// The most concerns in one answer.
const CONCERNS_MAX: usize = 200;

/// The most past concerns in one answer. A past concern is about owed periods that no longer need attention.
const PAST_MAX: usize = 20;

/// The sentence about a limit that kept schedules out of an answer.
pub(crate) const PARTIAL: &str = "Not every schedule was checked. `belfry report` checks them all.";

/// Answers `GetAttention`: lists the concerns, and says whether all is clear (CLEAR-1).
pub fn attention(facts: &Facts) -> pb::Attention {
    let problems = judge::judge(facts);
    let urgent = problems.iter().filter(|(problem, _)| !problem.can_wait()).count();
    let unjudged = unjudged(facts);
    let reported = || facts.suspects.iter().filter_map(|suspect| Some((suspect, suspect.reported.as_ref()?)));
    let owed_count: u64 = reported().map(|(_, owed)| owed.count).sum();
    let owing_count = reported().count() as u64;
    let is_late = facts.is_behind || facts.suspects.iter().any(|suspect| suspect.is_late);
    let asks = facts.suspects.iter().any(|suspect| suspect.undecided.is_some());
    let is_spoilt = problems.iter().any(|(problem, _)| crate::report::spoils_runs(problem.cause()));
    let all_clear = urgent == 0 && !is_spoilt && unjudged.is_empty() && owing_count == 0 && !is_late && !asks;

    let mut past: Vec<_> = reported().filter(|(suspect, _)| suspect.owed.is_none()).collect();
    past.sort_by_key(|(_, owed)| Reverse(owed.last));
    let shown = &problems[..problems.len().min(CONCERNS_MAX)];
    let explanations = card::explanations(shown);
    let explained = explanations.iter().filter(|causes| !causes.is_empty()).count();
    let urgent_problems = problems.iter().filter(|(problem, _)| !problem.can_wait());
    let repairing = urgent_problems.filter(|(problem, affected)| affected.is_being_repaired(problem)).count();
    let headline = match urgent - explained - repairing {
        0 if repairing > 0 => "A repair is under way".to_owned(),
        0 if unjudged.is_empty() && asks => "A question needs your answer".to_owned(),
        0 if unjudged.is_empty() && is_spoilt => "Something needs attention soon".to_owned(),
        0 if unjudged.is_empty() => "Nothing needs attention now".to_owned(),
        0 => "This answer is incomplete".to_owned(),
        urgent => format!("{} you", counted(urgent as u64, "problem needs", "problems need")),
    };
    let summary = if all_clear {
        all_clear::summary(facts)
    } else if owing_count > 0 {
        let (periods, verb) =
            (counted(owed_count, "period", "periods"), if owed_count == 1 { "is" } else { "are" });
        let least = if reported().any(|(_, owed)| owed.may_be_more) { "At least " } else { "" };
        format!("{least}{periods} of {} {verb} not done.", counted(owing_count, "schedule", "schedules"))
    } else if is_late {
        "Some runs are late.".to_owned()
    } else {
        String::new()
    };
    let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    let with_card = |(index, (problem, affected)): (usize, &(judge::Problem, judge::Affected<'_>))| {
        let concern = judge::concern(problem, affected);
        let mut card = card::of(problem, affected, &concern.steps, facts);
        card.redundant = !explanations[index].is_empty();
        let deadlines = shown.iter().zip(&explanations).filter(|(_, causes)| causes.contains(&index));
        card.text.extend(deadlines.filter_map(|((_, late), _)| card::deadline_sentence(late)));
        pb::Concern { card: Some(Box::new(card)), ..concern }
    };
    pb::Attention {
        concerns: shown.iter().enumerate().map(with_card).collect(),
        further_count: count(problems.len().saturating_sub(CONCERNS_MAX)),
        urgent_count: count(urgent),
        past_concerns: past.into_iter().take(PAST_MAX).map(|(_, owed)| judge::past(owed)).collect(),
        all_clear,
        headline,
        summary,
        unjudged,
        unserved_count: owed_count,
        unserved_schedule_count: owing_count,
        ..Default::default()
    }
}

/// Returns one sentence for each reason why a judgement of these facts is incomplete.
pub fn unjudged(facts: &Facts) -> Vec<String> {
    let waits = |suspect: &Suspect| suspect.has_waited(facts.now);
    let sentences = [
        (
            !facts.is_leader,
            "This node is not the leader: it cannot see executors, and its copy of the ledger may be out of date.",
        ),
        (
            facts.is_leader
                && facts.executors.is_none()
                && (facts.has_full_roster || facts.suspects.iter().any(waits)),
            "The leader is new: executors may still be connecting.",
        ),
        (facts.is_partial, PARTIAL),
    ];
    sentences.into_iter().filter(|(holds, _)| *holds).map(|(_, sentence)| sentence.to_owned()).collect()
}
