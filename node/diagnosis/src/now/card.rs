//! A concern in parts, for a client that lays it out.
//!
//! - CARD-1: the message of a run, and the reason that a person gave, stand only in `quote`. So a client can put every
//!   time in `text` into its reader's zone, and "no rates for 2027-01-15T00:00:00Z" stays as the run wrote it.
//! - CARD-2: one cause has one card. A deadline that is in danger only by other causes is a sentence on their cards.

use std::collections::BTreeSet;

use belfry_proto::v1 as pb;
use belfry_timing::format_duration;
use pb::concern::{Card, Cause};
use pb::step::Action;

use super::facts::{Facts, Limit, Suspect};
use super::held_up::NAMED_MAX;
use super::judge::{Affected, Why};
use super::words;
use super::work::Work;
use crate::names::short;
use crate::owed::EXIT_CODE;
use crate::words::{NOTHING_FIRES, reason_in_words, time};
use crate::{OwedWork, Owing, steps};

/// The card of a cause whose remedy is `steps`.
pub(super) fn of(why: &Why, affected: &Affected<'_>, steps: &[pb::Step], facts: &Facts) -> Card {
    let mut card = wording(why, affected);
    card.primary_step = primary(steps);

    let declared = affected.declared();
    if let Some(title) = title(why) {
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

    let names: BTreeSet<_> = affected.waiting.iter().flat_map(|it| &it.names).collect();
    card.held_up = names.into_iter().take(NAMED_MAX).cloned().collect();
    (card.held_up_count, card.held_up_partial) = affected.held_up_count();
    card
}

/// For each cause, the places of the others that explain it. Only a deadline has any (CARD-2).
pub(super) fn explanations(found: &[(Why, Affected<'_>)]) -> Vec<BTreeSet<usize>> {
    let is_deadline = |why: &Why| matches!(why.cause(), Cause::AtRisk | Cause::NotDone);
    if !found.iter().any(|(why, _)| is_deadline(why)) {
        return vec![BTreeSet::new(); found.len()];
    }
    let urgent = |(why, affected): &(Why, Affected<'_>)| {
        if why.can_wait() { BTreeSet::new() } else { Work::of(why.cause(), affected).subjects }
    };
    let subjects: Vec<_> = found.iter().map(urgent).collect();
    let causes = || (0..found.len()).filter(|place| !is_deadline(&found[*place].0));
    let heads = |place: usize| -> Option<BTreeSet<usize>> {
        let awaited = is_deadline(&found[place].0).then_some(&subjects[place])?;
        awaited.iter().map(|subject| causes().find(|cause| subjects[*cause].contains(subject))).collect()
    };
    (0..found.len()).map(|place| heads(place).unwrap_or_default()).collect()
}

/// The sentence about a deadline on the card of its cause.
pub(super) fn deadline(affected: &Affected<'_>) -> Option<String> {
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

/// The card of periods that need nobody any more.
pub(super) fn past(owed: &OwedWork, steps: &[pb::Step]) -> Card {
    Card {
        title: short(&owed.schedule),
        schedule: owed.schedule.clone(),
        primary_step: primary(steps),
        ..owed(owed, 0)
    }
}

/// The first step that gets work done, or else the first one that shows more. A step that drops work is never primary.
fn primary(steps: &[pb::Step]) -> Option<pb::Step> {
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
        Action::Dismiss | Action::CancelRun => None,
    };
    steps.iter().filter(|step| rank(step).is_some()).min_by_key(|step| rank(step)).cloned()
}

/// The title of a cause that does not lie with its schedules.
fn title(why: &Why) -> Option<String> {
    Some(match why {
        Why::NoLeader | Why::NoRow => "The cluster".to_owned(),
        Why::Limit { limit: Limit::NamespaceRuns { namespace, .. }, .. } => format!("Namespace {namespace}"),
        Why::NoFittingExecutor { need } => format!("Pool {}", need.pool),
        Why::NoExecutor { pool }
        | Why::NoExecutorOfNamespace { pool, .. }
        | Why::Away { pool }
        | Why::ExecutorsBusy { pool }
        | Why::InPool { pool }
        | Why::Limit { pool, limit: Limit::PoolPaused { .. } | Limit::PoolSlots(_) } => {
            format!("Pool {pool}")
        }
        Why::NodeAway { node, .. }
        | Why::ClockOff { node, .. }
        | Why::DiskLow { node, .. }
        | Why::DiskSlow { node, .. } => {
            format!("Node {node}")
        }
        Why::Cluster(notice) => {
            notice.node().map_or_else(|| "The cluster".to_owned(), |node| format!("Node {node}"))
        }
        Why::SettingsDiffer(differences) => format!("Node {}", differences.node),
        Why::SetNotInForce(set) => format!("Owner {}", set.owner),
        Why::ArchiveBehind(archive) => format!("Archive {}", crate::names::short_archive(&archive.name)),
        Why::ChannelFailing { channel, .. } => format!("Channel {}", short(channel)),
        Why::CalendarEnding { calendar, .. } => format!("Calendar {}", short(calendar)),
        Why::TokenExpiring { account, .. } => format!("Account {account}"),
        Why::Dropped(dropped) => short(&dropped.resource),
        _of_schedules => return None,
    })
}

/// The state, the sentence and the quote.
fn wording(why: &Why, affected: &Affected<'_>) -> Card {
    let suspect = affected.named().find_map(|(_, suspect)| suspect);
    let whole = |state: &str| {
        plain(state, &(words::text(why, affected) + affected.refusal.as_deref().unwrap_or_default()))
    };
    match why {
        Why::NoLeader => plain("No leader", &format!("Without a leader, {NOTHING_FIRES}")),
        Why::NoRow => whole("Behind"),
        Why::NoExecutor { .. }
        | Why::NoFittingExecutor { .. }
        | Why::NoExecutorOfNamespace { .. }
        | Why::Away { .. } => whole("No executor"),
        Why::Limit { limit: Limit::PoolPaused { actor, reason }, .. } => {
            quoting(plain("Paused", "Its runs wait until it is resumed"), actor, reason)
        }
        Why::Limit { .. } | Why::ExecutorsBusy { .. } => whole("No free slot"),
        Why::InPool { .. } => whole("Overdue"),
        Why::Vanished { executor } => unknown(affected, executor),
        Why::PausedByFailures { reason, .. } => {
            let card = plain("Paused by failures", &format!("It paused itself: {reason}"));
            with_error(card, suspect.and_then(|it| it.owed.as_ref()))
        }
        Why::CannotStart { .. } | Why::Alike { cause: Cause::CannotStart, .. } => {
            let message = suspect.and_then(|it| it.not_started.as_ref()).map_or("", |it| &it.message);
            quoting(plain("Cannot start", "Executors take the work and cannot start it"), "", message)
        }
        Why::Late { cause, .. } | Why::Alike { cause: cause @ (Cause::NotDone | Cause::AtRisk), .. } => {
            suspect.map(|it| late(*cause, it, affected)).unwrap_or_default()
        }
        Why::Alike { cause, .. } => {
            let card = if *cause == Cause::Failing {
                plain("Failed", "They fail with the same error")
            } else {
                plain("Not done", "They owe work for the same reason")
            };
            with_error(card, suspect.and_then(|it| it.owed.as_ref()))
        }
        Why::OwedWork { .. } => {
            let card = suspect.and_then(|it| Some(owed(it.owed.as_ref()?, it.failures_in_a_row)));
            let mut card = card.unwrap_or_default();
            if suspect.is_some_and(|it| it.pause.is_some()) {
                card.text += " The schedule is paused.";
            }
            card
        }
        Why::DoneTwice { .. } => {
            plain("Done twice", "The work began again before its first attempt was known")
        }
        Why::Frozen { .. } => plain("Frozen", "It owes each period, and a freeze has skipped some"),
        Why::Merged { .. } => {
            plain("Merged", "It owes each period, and its policies merged some into later runs")
        }
        Why::Stale { .. } if suspect.and_then(|it| it.stale.as_ref()).is_some_and(|it| it.has_broken_off) => {
            plain("Stale", "The work was done, then a rerun of it broke off")
        }
        Why::Stale { .. } => {
            plain("Stale", "Work began before the upstream work for its time was done or redone")
        }
        Why::KeptOff { .. } => whole("Roster full"),
        Why::Overdue { is_behind: true, .. } => {
            plain("Overdue", "A run waits, because an earlier one is not over")
        }
        Why::Overdue { is_behind: false, .. } => plain("Overdue", "A run has not begun in time"),
        Why::After { other, .. } => {
            plain("Overdue", &format!("It waits for work of {} that is not under way", short(other)))
        }
        Why::SuccessMissed { .. } => plain("No success", "It has not succeeded for longer than expected"),
        Why::Ahead => whole("Ahead of the clock"),
        Why::Skipped { .. } => plain("Skipped", "It misses its deadline, because upstream work was excused"),
        Why::Slow { expected, .. } => {
            plain("Slow", &format!("It has been running for longer than {}", format_duration(*expected)))
        }
        Why::NodeAway { .. } => whole("No answer"),
        Why::ClockOff { .. } => whole("Clock off"),
        Why::DiskLow { .. } => whole("Disk low"),
        Why::DiskSlow { .. } => whole("Disk slow"),
        Why::ChannelFailing { error, .. } => {
            quoting(plain("Failing", "It cannot deliver its messages"), "", error)
        }
        Why::Cluster(notice) => whole(notice.state()),
        Why::SettingsDiffer(_) => whole("Settings differ"),
        Why::SetNotInForce(_) => whole("Not in force"),
        Why::ArchiveBehind(_) => whole("Behind"),
        Why::Dropped(_) => whole("Settings lost"),
        Why::CalendarEnding { has_ended, .. } => whole(if *has_ended { "Ended" } else { "Ends soon" }),
        Why::TokenExpiring { has_expired, .. } => {
            whole(if *has_expired { "Expired" } else { "Expires soon" })
        }
        Why::OpenHandOver { .. } => whole("Open hand-over"),
        Why::LongPause { actor, reason } => {
            quoting(plain("Paused", "Paused for more than a day, with no end time"), actor, reason)
        }
    }
}

fn unknown(affected: &Affected<'_>, executor: &str) -> Card {
    let runs = match affected.unsettled.as_slice() {
        [only] => format!("The run of {}", time(only.run.0)),
        all => format!("{} runs", all.len()),
    };
    let on = if executor.is_empty() { String::new() } else { format!(" on {executor}") };
    plain("Unknown", &format!("{runs} may or may not have done the work{on}"))
}

fn late(cause: Cause, example: &Suspect, affected: &Affected<'_>) -> Card {
    let state = if cause == Cause::NotDone { "Deadline missed" } else { "Deadline at risk" };
    let subject = if affected.schedules.len() == 1 {
        "It".to_owned()
    } else {
        format!("For example, {}", short(&example.name))
    };
    let predicate = example.late.as_ref().map_or("", |late| &late.predicate);
    plain(state, &format!("{subject} {predicate}"))
}

fn owed(owed: &OwedWork, failures_in_a_row: u32) -> Card {
    let ending = owed.run.as_ref().map(|run| run.state);
    let state = match (owed.cause, ending) {
        _ if owed.canceller().is_some() => "Cancelled".to_owned(),
        (Cause::Failing, _) if failures_in_a_row > 1 => format!("Failed {failures_in_a_row} times"),
        (_, Some(pb::run::State::TimedOut)) => "Timed out".to_owned(),
        (Cause::Failing, _) | (_, Some(pb::run::State::Failed)) => "Failed".to_owned(),
        (_, _) => "Not done".to_owned(),
    };
    let at = time(owed.at);
    let text = match owed.count {
        _ if owed.owing == Owing::PossiblyDone => format!("It is not known which work up to {at} was done"),
        0 => format!("The manual run of {at} failed"),
        1 => format!("The run of {at} is owed"),
        count => {
            let least = if owed.may_be_more { "At least " } else { "" };
            format!("{least}{count} periods are owed since {}", time(owed.first))
        }
    };
    with_error(plain(&state, &text), Some(owed))
}

/// Quotes the message of the run behind a debt, or else the reason for its state.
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
