//! Reads from the state how an incident has ended, and how long it stays open in case it comes back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belfry_core::change::Change;
use belfry_core::coverage::{PeriodKind, Window};
use belfry_core::run::{Ending as RunEnding, Series};
use belfry_core::{Run, RunId, Schedule, ScheduleId, State, UnixMillis};
use belfry_internal::{Incident, Notice};
use belfry_proto::v1::concern::Cause;
use belfry_schedule::each::declared;

use super::{QUIET_FOR, ended_unix_ms, unpack};
use crate::names::{self, short};
use crate::now::{StoppedRepair, cause_of, family, has_excused};
use crate::words::{by, clipped, counted};

/// The most schedules that the repair command in a resolution names. More are selected by their namespace.
const NAMED_MAX: usize = 8;

/// The number of periods for which a schedule that has recovered by itself must stay well.
///
/// An hourly schedule fails at 02:00 and succeeds at 03:00. A failure at 05:00 belongs to the same incident. Without one,
/// the incident is resolved at 06:00.
const QUIET_PERIODS: u32 = 3;

/// An incident does not rest for a schedule with longer periods. Its next failure would reach other people on call.
const PERIOD_MAX: Duration = Duration::from_secs(6 * 3600);

/// The most audit entries that are searched for an actor, the newest first: about a millisecond.
const CHANGES_MAX: usize = 2048;

/// The most reasons that one resolution names.
const REASONS_MAX: usize = 4;

/// The text and the timing of the message that resolves an incident.
pub(super) struct IncidentEnd {
    pub(super) text: String,
    /// The time for which the incident must be quiet first.
    pub(super) quiet_for: Duration,
}

/// The reason why a schedule or a run no longer needs attention. A resolution names them in this order, undone work first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum EndReason {
    /// The channel no longer selects the schedule.
    Unwatched,
    /// The schedule is upstream of the channel's view, and no longer holds it up.
    NotAwaited,
    Deleted,
    Dismissed,
    Cancelled,
    Paused,
    PartlyRepaired,
    /// A person has settled the UNKNOWN run with this result.
    Settled(WorkOutcome, &'static str),
    /// The executor of the UNKNOWN run has come back, and reported this state.
    Reported(WorkOutcome, &'static str),
    Repaired,
    Succeeded,
    /// The state does not show why the cause is gone.
    CauseGone,
}

/// The state of the work of a run that was UNKNOWN.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum WorkOutcome {
    Owed,
    NotDone,
    PossiblyDone,
    Excused,
    /// Another run has done it.
    MadeUp,
    /// The run itself has done it.
    Done,
}

impl WorkOutcome {
    fn of(state: &State, run: &Run) -> Self {
        match state.shown_state_of_window(run) {
            _ if run.state.ending() == Some(RunEnding::Succeeded) => Self::Done,
            Some(PeriodKind::Done) => Self::MadeUp,
            Some(PeriodKind::Unknown | PeriodKind::PossiblyDone | PeriodKind::PossiblyDoneAndOwed) => {
                Self::PossiblyDone
            }
            Some(kind) if kind.is_failed_or_missed() => Self::Owed,
            Some(kind) if kind.is_excused() => Self::Excused,
            Some(_) | None => Self::NotDone,
        }
    }

    fn clause(self) -> &'static str {
        match self {
            Self::Owed => ", and the work is still owed",
            Self::NotDone => ", and the work is not done",
            Self::PossiblyDone => ", and it is not known whether the work is done by now",
            Self::Excused => ", and the work was excused and is not done",
            Self::MadeUp => ", and the work has been done since",
            Self::Done => "",
        }
    }
}

/// Finds the [`EndReason`] of each member of one incident, in the state and the audit.
struct EndReader<'a> {
    state: &'a State,
    is_watched: &'a dyn Fn(&Schedule) -> bool,
    cause: Cause,
    since: UnixMillis,
    /// The start of the incident's rest. A cancel at 04:00 has not ended an incident that has been quiet since 03:00.
    until: UnixMillis,
    /// The earliest instant that the incident is known to be about.
    first_instant: UnixMillis,
    /// The newest audit entry from `since` to `until`, by its method and the resource name of its schedule.
    changes: BTreeMap<(&'a str, &'a str), &'a Change>,
}

/// Finds out how a quiet incident has ended. `last` is its last message.
pub(super) fn of(
    state: &State,
    is_watched: &dyn Fn(&Schedule) -> bool,
    incident: &Incident,
    last: &Notice,
) -> IncidentEnd {
    let cause = cause_of(&incident.key);
    if last.schedules.is_empty() {
        return IncidentEnd { text: without_schedules(&incident.key), quiet_for: Duration::ZERO };
    }
    let since = UnixMillis(last.since_unix_ms);
    let mut ids: BTreeSet<_> = unpack(&incident.members).map(ScheduleId).collect();
    let mut from = since;
    // Go back to the instant: the run of 02:00 fails at 02:20, and the incident begins only then.
    if let Ok((key, run)) = names::parse_run(&last.run, usize::MAX) {
        from = from.min(run.nominal_at);
        if ids.is_empty() || family(cause) == Cause::NotDone {
            ids.extend(state.schedule_named(&key).map(|schedule| schedule.id));
        }
    }
    let until = ended_unix_ms(incident).map_or(since, UnixMillis).plus(QUIET_FOR);
    let changes = changes_between(state, since, until);
    let reader = EndReader { state, is_watched, cause, since, until, first_instant: from, changes };
    let mut reasons = NamesByReason::new();
    for (name, reason) in unpack(&incident.runs).filter_map(|id| reader.run(RunId(id))) {
        reasons.entry(reason).or_default().push(name);
    }
    if !reasons.is_empty() {
        return IncidentEnd { text: sentence(&reasons, cause, "runs"), quiet_for: Duration::ZERO };
    }
    for id in &ids {
        let (name, reason) = match state.schedule(*id) {
            Some(schedule) => (short(&names::schedule_name(&schedule.key)), reader.schedule(schedule)),
            None if ids.len() == 1 => (short(&last.schedules[0]), reader.deletion(&last.schedules[0])),
            None => ("a schedule".to_owned(), (EndReason::Deleted, String::new())),
        };
        reasons.entry(reason).or_default().push(name);
    }
    if reasons.is_empty() {
        reasons.insert((EndReason::CauseGone, String::new()), vec![short(&last.schedules[0])]);
    }

    let schedules = || ids.iter().filter_map(|id| state.schedule(*id)).filter(|it| !it.is_deleted());
    let mut text = sentence(&reasons, cause, "schedules");
    let is_given_up =
        reasons.keys().any(|(reason, _)| matches!(reason, EndReason::Dismissed | EndReason::Cancelled));
    if !is_given_up && schedules().any(|it| has_excused(state, it, from)) {
        text += "; some work was excused and did not run";
    }
    text += &still_owed(state, schedules(), since).unwrap_or_default();
    let has_recovered =
        reasons.keys().all(|(reason, _)| matches!(reason, EndReason::Succeeded | EndReason::CauseGone));
    let mut quiet_for = Duration::ZERO;
    if has_recovered && may_flap(cause) {
        let periods = schedules().filter_map(|it| period(state, it)).filter(|period| *period <= PERIOD_MAX);
        quiet_for = QUIET_PERIODS * periods.max().unwrap_or_default();
    }
    IncidentEnd { text, quiet_for }
}

/// The clause about the periods that became owed since `since` and still are, with the command that repairs them.
fn still_owed<'a>(
    state: &State,
    schedules: impl Iterator<Item = &'a Schedule>,
    since: UnixMillis,
) -> Option<String> {
    let (mut count, mut owing) = (0, BTreeSet::new());
    for schedule in schedules {
        let periods = state.periods_shown(schedule.id);
        let owed = periods.spans(Window::ALL).filter(|span| span.kind.is_owed() && span.booked_at >= since);
        for owed in owed.filter(|span| !crate::owed::is_left_to_question(schedule, &periods, span)) {
            count += u64::from(owed.count);
            owing.insert(schedule.key.declared());
        }
    }
    if count == 0 {
        return None;
    }
    let (first, last) = owing.first().zip(owing.last())?;
    let selection = if owing.len() <= NAMED_MAX {
        owing.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    } else {
        format!("-N {}", if first.namespace == last.namespace { &first.namespace } else { "-" })
    };
    Some(format!(
        "; {} owed: `belfry repair {selection} --reason …`",
        counted(count, "period remains", "periods remain")
    ))
}

/// The short names of schedules or runs, grouped by reason and actor.
type NamesByReason = BTreeMap<(EndReason, String), Vec<String>>;

impl EndReader<'_> {
    /// Returns the short name, the reason and the actor for a run that was UNKNOWN.
    fn run(&self, id: RunId) -> Option<(String, (EndReason, String))> {
        let run = self.state.run(id)?;
        let schedule = self.state.schedule(run.schedule)?;
        let work = WorkOutcome::of(self.state, run);
        let reason = match (&run.rare.resolution, run.state.ending()) {
            _ if run.state.is_unknown() => {
                self.absence(schedule).unwrap_or((EndReason::NotAwaited, String::new()))
            }
            (Some(by), Some(RunEnding::Succeeded)) => {
                (EndReason::Settled(work, "done"), by.actor.to_string())
            }
            (Some(by), Some(RunEnding::Failed(_))) => {
                (EndReason::Settled(work, "failed"), by.actor.to_string())
            }
            (Some(by), _) => (EndReason::Settled(work, "not run"), by.actor.to_string()),
            (None, Some(ending)) => (EndReason::Reported(work, ending.name()), String::new()),
            (None, None) => (EndReason::CauseGone, String::new()),
        };
        Some((short(&names::run_name(&schedule.key, run)), reason))
    }

    /// Returns the reason and the actor for a schedule.
    fn schedule(&self, schedule: &Schedule) -> (EndReason, String) {
        if let Some(absence) = self.absence(schedule) {
            return absence;
        }
        let name = names::schedule_name(&schedule.key);
        // A repair at 02:10 has not ended an incident whose schedule failed again at 03:00.
        let from = schedule.counters.last_failure.get().map_or(self.since, |(_, at)| at.max(self.since));
        let has_succeeded = schedule.counters.last_success.get().is_some_and(|(_, at)| at >= from);
        let is_about_work = matches!(
            family(self.cause),
            Cause::Failing | Cause::NotDone | Cause::Slow | Cause::StaleRuns | Cause::DoneTwice
        );
        if is_about_work && let Some(actor) = self.actor("DismissDebt", &name, from) {
            (EndReason::Dismissed, actor)
        } else if is_about_work && let Some(actor) = self.repairer(schedule, &name, from) {
            let is_stopped = StoppedRepair::of(self.state, schedule).is_some_and(|it| it.stopped_at >= from);
            let is_partial = is_stopped && self.state.has_owed_time(schedule.id);
            (if is_partial { EndReason::PartlyRepaired } else { EndReason::Repaired }, actor)
        } else if let Some(actor) = self.actor("CancelRun", &name, from) {
            (EndReason::Cancelled, actor)
        } else if has_succeeded {
            (if is_about_work { EndReason::Succeeded } else { EndReason::CauseGone }, String::new())
        } else if let Some(pause) = &schedule.pause {
            (EndReason::Paused, pause.actor.clone())
        } else if (self.is_watched)(schedule) {
            (EndReason::CauseGone, String::new())
        } else {
            (EndReason::NotAwaited, String::new())
        }
    }

    /// Returns the reason and the actor if a schedule was deleted, or has left the channel's view.
    fn absence(&self, schedule: &Schedule) -> Option<(EndReason, String)> {
        if schedule.is_deleted() {
            return Some(self.deletion(&names::schedule_name(&schedule.key)));
        }
        let is_upstream = self.state.dependents(self.state.declared(schedule.id)).next().is_some();
        if is_upstream || (self.is_watched)(schedule) {
            None
        } else {
            Some((EndReason::Unwatched, String::new()))
        }
    }

    fn deletion(&self, name: &str) -> (EndReason, String) {
        (EndReason::Deleted, self.actor("DeleteSchedule", name, self.since).unwrap_or_default())
    }

    /// Finds the actor who has repaired, repeated or triggered the work of a schedule since `from`.
    fn repairer(&self, schedule: &Schedule, name: &str, from: UnixMillis) -> Option<String> {
        // A run that is started during the rest counts as a repair only if it is for an instant that failed.
        let is_for_owed = |first: UnixMillis, end: UnixMillis| {
            family(self.cause) == Cause::Failing && first <= from && end > self.first_instant
        };
        let backfills = self.state.backfills_of(schedule.id);
        let backfills =
            backfills.filter(|it| it.created.at <= self.until || is_for_owed(it.from_at, it.until_at));
        if let Some(backfill) = backfills.filter(|it| it.created.at >= from && it.counts.succeeded > 0).last()
        {
            return Some(backfill.created.actor.to_string());
        }
        let success = schedule.counters.last_success.get().and_then(|(id, _)| self.state.run(id));
        if let Some(run) = success.filter(|run| run.created_at >= from && run.series() != Series::Timing)
            && (run.created_at <= self.until || is_for_owed(run.nominal_at, run.nominal_at.next()))
        {
            return Some(run.rare.actor.to_string());
        }
        if self.actor("CancelRun", name, from).is_some() {
            return None;
        }
        // Ask the audit too, because a regular run may have replaced the repeat as the last success.
        self.actor("RepeatRun", name, from).or_else(|| self.actor("Repair", name, from))
    }

    /// The actor of a call for a schedule or its group since `from`. It is empty if the caller is not known.
    fn actor(&self, method: &str, name: &str, from: UnixMillis) -> Option<String> {
        let mut changes = [name, declared(name)].into_iter().filter_map(|it| self.changes.get(&(method, it)));
        let Change { actor, note, .. } = changes.find(|change| change.at >= from)?;
        let known = [actor, &note.person, &note.caller].into_iter().find(|name| !name.is_empty());
        Some(known.map(ToString::to_string).unwrap_or_default())
    }
}

fn changes_between(state: &State, since: UnixMillis, until: UnixMillis) -> BTreeMap<(&str, &str), &Change> {
    let mut changes = BTreeMap::new();
    for (_, change) in state.changes_before(u64::MAX).take(CHANGES_MAX).take_while(|(_, it)| it.at >= since) {
        // A deletion also ends a rest.
        if change.at > until && change.note.method.as_str() != "DeleteSchedule" {
            continue;
        }
        let resource = change.note.resource.as_str();
        // The first four segments of a run's name are the name of its schedule.
        let end = resource.match_indices('/').nth(3).map_or(resource.len(), |(at, _)| at);
        changes.entry((change.note.method.as_str(), &resource[..end])).or_insert(change);
    }
    changes
}

/// Reports whether a cause can come and go with each run.
fn may_flap(cause: Cause) -> bool {
    matches!(family(cause), Cause::Failing | Cause::NotDone | Cause::Slow)
        || matches!(cause, Cause::Overdue | Cause::NoSlot | Cause::CannotStart)
}

/// The time between the last instant of a schedule and its next one.
fn period(state: &State, schedule: &Schedule) -> Option<Duration> {
    let next = state.next_instant(schedule);
    next.map(|next| next.since(schedule.handed_until)).or(schedule.definition.timing.fixed_delay)
}

fn sentence(reasons: &NamesByReason, cause: Cause, plural: &str) -> String {
    let mut clauses = Vec::new();
    for ((reason, actor), names) in reasons.iter().take(REASONS_MAX) {
        let (it, is, was) = match names.as_slice() {
            [only] => (only.clone(), "is", "was"),
            several => (format!("{} {plural}", several.len()), "are", "were"),
        };
        let by = by(&clipped(actor));
        clauses.push(match reason {
            EndReason::Unwatched => format!("this channel no longer watches {it}, so the problem may remain"),
            EndReason::NotAwaited => format!("no schedule of this channel waits for {it} any more"),
            EndReason::Deleted => format!("{it} {was} deleted{by}"),
            EndReason::Dismissed if cause == Cause::DoneTwice => {
                format!("the doubled work of {it} was acknowledged{by}, and needs no further run")
            }
            EndReason::Dismissed if cause == Cause::StaleRuns => {
                format!("the stale runs of {it} were dismissed{by} and not done again")
            }
            EndReason::Dismissed => format!("the work of {it} was dismissed{by} and did not run"),
            EndReason::Cancelled => format!("the work of {it} was cancelled{by} and is not done"),
            EndReason::Paused => format!("{it} {was} paused{by}"),
            EndReason::PartlyRepaired => format!("the repair of {it}{by} did not finish"),
            EndReason::Settled(work, result) => {
                format!("{it} {was} settled as {result}{by}{}", work.clause())
            }
            EndReason::Reported(work, state) => {
                format!("the executor reported {it} as {state}{}", work.clause())
            }
            EndReason::Repaired => format!("{it} {was} repaired{by}"),
            EndReason::Succeeded => format!("{it} succeeded"),
            EndReason::CauseGone => match family(cause) {
                Cause::NoExecutor => format!("{it} {is} no longer waiting"),
                Cause::NotDone | Cause::Slow => format!("{it} {is} no longer late"),
                Cause::LongPause | Cause::OpenHandOver => format!("{it} {is} no longer paused"),
                _other => format!("no attention is needed for {it} any more"),
            },
        });
    }
    clauses.join("; ")
}

/// The text that resolves an incident without schedules, such as one about a node or a channel.
fn without_schedules(key: &str) -> String {
    let cause = cause_of(key);
    let subject = key.split(' ').nth(1).unwrap_or_default();
    let name = short(subject);
    match (cause, subject.is_empty()) {
        (Cause::NodeAway, false) => format!("node {subject} answers again, or has left the cluster"),
        (Cause::ClockOff, false) => format!("the clock of node {subject} is no longer off"),
        (Cause::DiskLow, false) => format!("node {subject} no longer reports a nearly full disk"),
        (Cause::DiskSlow, false) => format!("node {subject} no longer reports a slow disk"),
        (Cause::SettingsDiffer, false) => {
            format!("node {subject} has the settings of the others, or has left the cluster")
        }
        (Cause::ArchiveBehind, false) => {
            format!("archive {} is up to date, or was deleted", crate::names::short_archive(subject))
        }
        (Cause::SetNotInForce, false) => {
            format!("no other set of owner {} waits to come into force", crate::names::last_segment(subject))
        }
        (Cause::WentBack, _) => "a person has checked the cluster that went back in time".to_owned(),
        (Cause::ClusterPaused, _) => "the cluster was resumed".to_owned(),
        (Cause::CertificateExpiring, false) => {
            format!("node {subject} has a new certificate, or does not answer")
        }
        (Cause::ChannelFailing, false) => format!("channel {name} no longer fails"),
        // Some warnings end by their age, so these words promise no fix.
        (_, false) => format!("the warning {} about {name} has ended", cause.as_str_name()),
        (_, true) => format!("the warning {} has ended", cause.as_str_name()),
    }
}
