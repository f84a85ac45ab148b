//! Builds the card of a concern: its title, state, sentence, quote and main step as separate fields, for the dashboard.
//!
//! - CARD-1: the message of a run, and the reason that a person gave, stand only in `quote`. So a client can put every
//!   time in `text` into its reader's zone, and "no rates for 2027-01-15T00:00:00Z" stays as the run wrote it.
//! - CARD-2: one cause has one card. If other causes fully explain a late run, its deadline is a sentence on their cards.

use std::collections::BTreeSet;

use belfry_proto::v1 as pb;
use belfry_timing::format_duration;
use pb::concern::{Card, Cause};
use pb::step::Action;

use super::affected_work::AffectedWork;
use super::facts::{Facts, Limit, Suspect};
use super::held_up::NAMED_MAX;
use super::judge::{Affected, Problem};
use super::words;
use crate::names::short;
use crate::owed::EXIT_CODE;
use crate::undecided::QUESTION;
use crate::words::{NOTHING_FIRES, reason_in_words, time};
use crate::{OwedKind, OwedWork, steps};

/// The state of owed work that repairs are running.
const REPAIRING: &str = "Repairing";

/// The state that the card of a problem has.
pub(super) fn state(problem: &Problem, affected: &Affected<'_>) -> String {
    if affected.is_being_repaired(problem) { REPAIRING.to_owned() } else { wording(problem, affected).state }
}

/// Builds the card of a problem. `steps` are the steps of its concern.
pub(super) fn of(problem: &Problem, affected: &Affected<'_>, steps: &[pb::Step], facts: &Facts) -> Card {
    let mut card = wording(problem, affected);
    // Upholds UNDECIDED-2.
    card.primary_step = if *problem == Problem::OwesUnstated { None } else { primary_step(steps) };
    if affected.is_being_repaired(problem) {
        REPAIRING.clone_into(&mut card.state);
        card.text += " A repair is under way.";
    }

    let declared = affected.declared();
    if let Some(title) = title(problem) {
        card.title = title;
    } else if declared.len() > 1 {
        card.title = format!("{} schedules", declared.len());
    } else if let Some((first, _)) = affected.named().next() {
        let group = belfry_schedule::each::declared(first);
        let name = if affected.schedules.len() == 1 { first } else { group };
        card.title = short(name);
        name.clone_into(&mut card.schedule);
        if let Some(summary) = facts.groups.get(group) {
            card.text += &format!(" Items: {summary}.");
        }
        // One repair of the group takes all its items, also those that the concern does not name.
        if let Some(step) = &mut card.primary_step
            && name != first
            && step.subject == first
            && step.action() == Action::Repair
        {
            *step = steps::repair(group, &step.text);
        }
    }

    let names: BTreeSet<_> = affected.held_up.iter().flat_map(|it| &it.names).collect();
    card.held_up = names.into_iter().take(NAMED_MAX).cloned().collect();
    (card.held_up_count, card.held_up_partial) = affected.held_up_count();
    card
}

/// Returns, for each problem, the indexes of the urgent problems that explain it. Only a deadline has any (CARD-2).
///
/// `publish` will miss 06:00 because it waits for `load`, which has failed. The entry of `publish` has the index of that failure. The
/// entry is empty if `publish` also waits for work that no urgent problem names.
pub(super) fn explanations(problems: &[(Problem, Affected<'_>)]) -> Vec<BTreeSet<usize>> {
    let is_deadline = |problem: &Problem| matches!(problem.cause(), Cause::AtRisk | Cause::NotDone);
    if !problems.iter().any(|(problem, _)| is_deadline(problem)) {
        return vec![BTreeSet::new(); problems.len()];
    }
    let urgent = |(problem, affected): &(Problem, Affected<'_>)| {
        if problem.can_wait() {
            BTreeSet::new()
        } else {
            AffectedWork::of(problem.cause(), affected).subjects
        }
    };
    let subjects: Vec<_> = problems.iter().map(urgent).collect();
    let causes = || (0..problems.len()).filter(|index| !is_deadline(&problems[*index].0));
    let causes_of = |index: usize| -> Option<BTreeSet<usize>> {
        let awaited = is_deadline(&problems[index].0).then_some(&subjects[index])?;
        awaited.iter().map(|subject| causes().find(|cause| subjects[*cause].contains(subject))).collect()
    };
    (0..problems.len()).map(|index| causes_of(index).unwrap_or_default()).collect()
}

/// The sentence about a deadline on the card of its cause.
pub(super) fn deadline_sentence(affected: &Affected<'_>) -> Option<String> {
    let (name, suspect) = affected.named().next()?;
    let late = suspect?.late.as_ref()?;
    let due = late.predicate.split(": ").next()?;
    let state = if late.cause == Cause::NotDone { "missed" } else { "at risk" };
    let others = match affected.schedules.len() - 1 {
        0 => String::new(),
        more => format!(", for {} schedules", more + 1),
    };
    Some(format!(" Deadline {state}{others}: {} {due}.", short(name)))
}

/// The card of owed periods that no longer need attention.
pub(super) fn past(owed: &OwedWork, steps: &[pb::Step]) -> Card {
    Card {
        title: short(&owed.schedule),
        schedule: owed.schedule.clone(),
        primary_step: primary_step(steps),
        ..of_owed(owed, 0)
    }
}

/// The first step that gets work done, or else the first one that shows more. A step that drops work is never primary.
fn primary_step(steps: &[pb::Step]) -> Option<pb::Step> {
    let rank = |step: &pb::Step| match step.action() {
        Action::Repair
        | Action::RepairStale
        | Action::RepeatRun
        | Action::MakeUp
        | Action::Settle
        | Action::Resume
        | Action::ResumePool
        | Action::Trigger => Some(0),
        Action::Inspect => Some(1),
        Action::StartExecutor | Action::Unspecified => Some(2),
        Action::Dismiss | Action::CancelRun | Action::RecordDone | Action::OweEach | Action::OweLatest => {
            None
        }
    };
    steps.iter().filter(|step| rank(step).is_some()).min_by_key(|step| rank(step)).cloned()
}

/// The title of a problem with a pool, a node or another resource. `None` if the affected schedules give the title.
fn title(problem: &Problem) -> Option<String> {
    Some(match problem {
        Problem::NoLeader | Problem::LeaderBehind => "The cluster".to_owned(),
        Problem::Limit { limit: Limit::NamespaceRuns { namespace, .. }, .. } => {
            format!("Namespace {namespace}")
        }
        Problem::NoFittingExecutor { need } => format!("Pool {}", need.pool),
        Problem::NoExecutor { pool }
        | Problem::NoExecutorOfNamespace { pool, .. }
        | Problem::AwayFromRoster { pool }
        | Problem::ExecutorsBusy { pool }
        | Problem::OverdueInPool { pool }
        | Problem::Limit { pool, limit: Limit::PoolPaused { .. } | Limit::PoolSlots(_) } => {
            format!("Pool {pool}")
        }
        Problem::NodeAway { node, .. }
        | Problem::ClockOff { node, .. }
        | Problem::DiskLow { node, .. }
        | Problem::DiskSlow { node, .. } => {
            format!("Node {node}")
        }
        Problem::Cluster(cluster) => {
            cluster.node().map_or_else(|| "The cluster".to_owned(), |node| format!("Node {node}"))
        }
        Problem::SettingsDiffer(differences) => format!("Node {}", differences.node),
        Problem::SetNotInForce(set) => format!("Owner {}", set.owner),
        Problem::UnsafeHosts(hosts) => hosts.title(),
        Problem::NoMatch(name) => name.title(),
        Problem::ArchiveBehind(archive) => format!("Archive {}", crate::names::short_archive(&archive.name)),
        Problem::ChannelFailing { channel, .. } => format!("Channel {}", short(channel)),
        Problem::CalendarEnding { calendar, .. } => format!("Calendar {}", short(calendar)),
        Problem::TokenExpiring { account, .. } => format!("Account {account}"),
        _of_schedules => return None,
    })
}

/// Starts a card with its state, sentence and quote.
fn wording(problem: &Problem, affected: &Affected<'_>) -> Card {
    let suspect = affected.named().find_map(|(_, suspect)| suspect);
    let whole = |state: &str| {
        plain(state, &(words::text(problem, affected) + affected.refusal.as_deref().unwrap_or_default()))
    };
    match problem {
        Problem::NoLeader => plain("No leader", &format!("Without a leader, {NOTHING_FIRES}")),
        Problem::LeaderBehind => whole("Behind"),
        Problem::NoExecutor { .. }
        | Problem::NoFittingExecutor { .. }
        | Problem::NoExecutorOfNamespace { .. }
        | Problem::AwayFromRoster { .. } => whole("No executor"),
        Problem::Limit { limit: Limit::PoolPaused { actor, reason }, .. } => {
            quoting(plain("Pool paused", "Its runs wait until it is resumed"), actor, reason)
        }
        Problem::Limit { .. } | Problem::ExecutorsBusy { .. } => whole("No free slot"),
        Problem::OverdueInPool { .. } => whole("Overdue"),
        Problem::UnknownRuns { executor } => of_unknown_runs(affected, executor),
        Problem::PausedByFailures { reason, .. } => {
            let card = plain("Paused by failures", &format!("It paused itself: {reason}"));
            with_error(card, suspect.and_then(|it| it.owed.as_ref()))
        }
        Problem::CannotStart { .. } | Problem::Alike { cause: Cause::CannotStart, .. } => {
            let message = suspect.and_then(|it| it.blocked_run.as_ref()).map_or("", |it| &it.message);
            quoting(plain("Cannot start", "Executors take the work and cannot start it"), "", message)
        }
        Problem::Late { cause, .. }
        | Problem::Alike { cause: cause @ (Cause::NotDone | Cause::AtRisk), .. } => {
            suspect.map(|it| of_late(*cause, it, affected)).unwrap_or_default()
        }
        Problem::Alike { cause, .. } => {
            let card = if *cause == Cause::Failing {
                plain("Failed", "They fail with the same error")
            } else {
                plain("Owed", "They owe work for the same reason")
            };
            with_error(card, suspect.and_then(|it| it.owed.as_ref()))
        }
        Problem::OwedWork { .. } => {
            let card = suspect.and_then(|it| Some(of_owed(it.owed.as_ref()?, it.failures_in_a_row)));
            let mut card = card.unwrap_or_default();
            if suspect.is_some_and(|it| it.pause.is_some()) {
                card.text += " The schedule is paused.";
            } else if suspect.is_some_and(|it| it.is_frozen) {
                card.text += " A freeze holds its runs.";
            }
            card
        }
        Problem::OwesUnstated => plain("Undecided", &format!("{QUESTION}? {}", words::undecided(affected))),
        Problem::DoneTwice { .. } => plain("Done twice", "A second run began for one period"),
        Problem::Frozen { .. } => plain("Frozen", "It owes each period, and a freeze has skipped some"),
        Problem::Merged { .. } => {
            plain("Merged", "It owes each period, and its policies merged some into later runs")
        }
        Problem::Stale { .. }
            if suspect.and_then(|it| it.stale.as_ref()).is_some_and(|it| it.has_broken_off) =>
        {
            plain("Stale", "The work was done, then a rerun of it broke off")
        }
        Problem::Stale { .. } => {
            plain("Stale", "Work began before the upstream work for its time was done, redone or recorded")
        }
        Problem::RosterFull { .. } => whole("Roster full"),
        Problem::Overdue { is_behind: true, .. } => {
            plain("Overdue", "A run waits, because an earlier one is not over")
        }
        Problem::Overdue { is_behind: false, .. } => plain("Overdue", "A run has not begun in time"),
        Problem::WaitsForUpstream { upstream, .. } => {
            plain("Overdue", &format!("It waits for work of {} that is not under way", short(upstream)))
        }
        Problem::SuccessMissed { .. } => plain("No success", "It has not succeeded for longer than expected"),
        Problem::ClockWasAhead => whole("Ahead of the clock"),
        Problem::Skipped { .. } => {
            plain("Skipped", "It misses its deadline, because upstream work was excused")
        }
        Problem::Slow { expected, .. } => {
            plain("Slow", &format!("It has been running for longer than {}", format_duration(*expected)))
        }
        Problem::NodeAway { .. } => whole("No answer"),
        Problem::ClockOff { .. } => whole("Clock off"),
        Problem::DiskLow { .. } => whole("Disk low"),
        Problem::DiskSlow { .. } => whole("Disk slow"),
        Problem::ChannelFailing { error, .. } => {
            quoting(plain("Failing", "It cannot deliver its messages"), "", error)
        }
        Problem::Cluster(cluster) => whole(cluster.state()),
        Problem::SettingsDiffer(_) => whole("Settings differ"),
        Problem::SetNotInForce(_) => whole("Not in force"),
        Problem::ArchiveBehind(archive) => whole(archive.state()),
        Problem::CalendarEnding { has_ended, .. } => whole(if *has_ended { "Ended" } else { "Ends soon" }),
        Problem::TokenExpiring { has_expired, .. } => {
            whole(if *has_expired { "Expired" } else { "Expires soon" })
        }
        Problem::UnsafeHosts(hosts) => whole(hosts.state()),
        Problem::NoMatch(_) => whole("Matches nothing"),
        Problem::OpenHandOver { .. } => whole("Open hand-over"),
        Problem::LongPause { actor, reason } => {
            quoting(plain("Paused", "Paused for more than a day, with no end time"), actor, reason)
        }
    }
}

fn of_unknown_runs(affected: &Affected<'_>, executor: &str) -> Card {
    let runs = match affected.unsettled.as_slice() {
        [only] => format!("The run of {}", time(only.run.0)),
        all => format!("{} runs", all.len()),
    };
    let on = if executor.is_empty() { String::new() } else { format!(" on {executor}") };
    plain("Unknown", &format!("{runs} may or may not have done the work{on}"))
}

fn of_late(cause: Cause, example: &Suspect, affected: &Affected<'_>) -> Card {
    let state = if cause == Cause::NotDone { "Deadline missed" } else { "Deadline at risk" };
    let subject = if affected.schedules.len() == 1 {
        "It".to_owned()
    } else {
        format!("For example, {}", short(&example.name))
    };
    let predicate = example.late.as_ref().map_or("", |late| &late.predicate);
    plain(state, &format!("{subject} {predicate}"))
}

fn of_owed(owed: &OwedWork, failures_in_a_row: u32) -> Card {
    let ending = owed.run.as_ref().map(|run| run.state);
    let state = match (owed.cause, ending) {
        _ if owed.canceller().is_some() => "Cancelled".to_owned(),
        (Cause::Failing, _) if failures_in_a_row > 1 => format!("Failed {failures_in_a_row} times"),
        (Cause::Failing, Some(pb::run::State::TimedOut)) => "Timed out".to_owned(),
        (Cause::Failing, _) => "Failed".to_owned(),
        (_, _) if owed.count == 0 => "Not done".to_owned(),
        (_, _) => format!("{}{} owed", owed.count, if owed.may_be_more { "+" } else { "" }),
    };
    let at = time(owed.at);
    let text = match owed.count {
        _ if owed.kind == OwedKind::PossiblyDone => format!("It is not known which work up to {at} was done"),
        0 => format!("The manual run of {at} failed"),
        1 => format!("The run of {at} is owed"),
        count => {
            let least = if owed.may_be_more { "At least " } else { "" };
            format!("{least}{count} periods are owed since {}", time(owed.first))
        }
    };
    let bad = if owed.stopped_a_repair && owed.count > 1 {
        format!(". A repair has stopped at {at}")
    } else {
        String::new()
    };
    with_error(plain(&state, &(text + &bad)), Some(owed))
}

/// Quotes the message of the run that left the work owed. Without a message, it quotes the reason for the run's state.
fn with_error(card: Card, owed: Option<&OwedWork>) -> Card {
    let Some(run) = owed.and_then(|it| it.run.as_ref()) else { return card };
    if let Some((code, last_line)) = run.message.split_once(": ")
        && code.starts_with(EXIT_CODE)
    {
        return quoting(card, code, last_line);
    }
    match reason_in_words(run.reason.into()) {
        Some(reason) if run.message.is_empty() => quoting(card, run.state.as_str_name(), reason),
        Some(_) | None => quoting(card, "", &run.message),
    }
}

fn plain(state: &str, sentence: &str) -> Card {
    Card { state: state.to_owned(), text: format!("{sentence}."), ..Card::default() }
}

fn quoting(card: Card, label: &str, quote: &str) -> Card {
    Card { quote_label: label.to_owned(), quote: quote.to_owned(), ..card }
}
