//! Describes the plan and the progress of a repair. A plan has one *entry* for each schedule or item.

use crate::left_out;
use belfry_core::repair::{Omission, Tally};
use std::collections::BTreeMap;

use belfry_core::chain::When;
use belfry_core::repair::{Entry, Hindrance, Mode, Progress, Request};
use belfry_core::run::{Ending, Reason};
use belfry_core::{Run, RunId, Schedule, ScheduleId, State, UnixMillis};
use belfry_proto::v1 as pb;

use crate::doubts::{self, DoubtedWork};
use crate::words::{counted, time};
use crate::{names, steps, wire};

/// The most steps for one entry, and the most for the work that is left after a repair.
const ENTRY_STEPS_MAX: usize = 10;
const LEFT_STEPS_MAX: usize = 100;

const CHAIN_CONTINUES: &str = "then the skipped runs downstream";

/// The sums over the entries of a plan.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sums {
    runs: u64,
    replaced: u64,
    reruns: u64,
    periods: u64,
    resumed: u64,
    under_way: u64,
    hindered: u64,
    frozen: u64,
    continues_chain: bool,
}

impl Sums {
    /// Adds an entry.
    pub fn add(&mut self, state: &State, entry: &Entry, is_frozen: bool) {
        let target = &entry.target;
        self.frozen += u64::from(is_frozen);
        self.runs += run_count(entry);
        self.replaced += target.replaced.len() as u64;
        self.reruns += target.windows.stale.len() as u64;
        self.periods += entry.periods;
        self.resumed += u64::from(target.resumes);
        self.under_way += u64::from(entry.is_under_way);
        self.hindered += u64::from(entry.hindrances.iter().any(Hindrance::needs_person));
        self.continues_chain |= continues_chain(state, entry);
    }

    /// The plan in a few sentences, with the work that it leaves out.
    pub fn summary(&self, request: &Request, left_out: &[pb::repair_response::LeftOut]) -> String {
        self.of_plan(request, !left_out.is_empty()) + &left_out::sentences(left_out)
    }

    fn of_plan(&self, request: &Request, leaves_out: bool) -> String {
        let is_done = request.mode == Mode::Done;
        let parts = [
            (request.verdicts.len() as u64, "verdict", "verdicts"),
            if is_done {
                (self.periods, "period done by hand", "periods done by hand")
            } else {
                (self.periods, "owed period", "owed periods")
            },
            if is_done {
                (self.runs - self.replaced, "triggered run done by hand", "triggered runs done by hand")
            } else {
                (self.runs, "run", "runs")
            },
            (self.reruns, "stale run to do again", "stale runs to do again"),
            (self.resumed, "schedule to resume", "schedules to resume"),
        ];
        let mut parts: Vec<_> = parts
            .iter()
            .filter(|part| part.0 > 0)
            .map(|(count, one, many)| counted(*count, one, many))
            .collect();
        if self.continues_chain && !is_done {
            parts.push(CHAIN_CONTINUES.to_owned());
        }
        let mut plan = if !parts.is_empty() {
            format!("Plan: {}.", parts.join(", "))
        } else if self.under_way > 0 {
            "A repair is already under way.".to_owned()
        } else if self.hindered > 0 {
            "There is nothing to run yet.".to_owned()
        } else if request.range.is_some() {
            "Nothing is owed in that time.".to_owned()
        } else if leaves_out {
            "There is nothing to run unless you ask for it.".to_owned()
        } else {
            "Nothing needs a repair.".to_owned()
        };
        if self.frozen > 0 {
            plan +=
                &format!(" A freeze holds the runs of {}.", counted(self.frozen, "schedule", "schedules"));
        }
        match self.hindered {
            0 => plan,
            count => format!("{plan} {} a person.", counted(count, "schedule needs", "schedules need")),
        }
    }
}

/// The number of runs that an entry makes.
pub fn run_count(entry: &Entry) -> u64 {
    entry.runs + (entry.target.triggers.len() + entry.target.replaced.len()) as u64
}

/// The sentence for a page of a plan that its namespace has no room for.
pub const EXCEEDS_QUOTA: &str = " This part may exceed the quota of the namespace, and then does not start. An \
    administrator has no quota, and can repair the rest.";

/// Numbers the entries of a plan in the order in which they run. If `post@lyon` runs 18:00 again, it has stage 1, the downstream
/// `close` has 2, and `statements` after that 3. Stage 0 means that nothing runs, as for all three while a person pauses `post`.
#[derive(Debug, Default)]
pub struct Stages {
    /// The stage of each schedule so far. A group has the highest of its items.
    known: BTreeMap<ScheduleId, u32>,
}

impl Stages {
    /// Adds an entry, and returns its stage. Upstream entries come first.
    pub fn add(&mut self, state: &State, schedule: &Schedule, entry: &Entry, mode: Mode) -> u32 {
        let upstream = state.named_by(schedule).filter_map(|(other, _)| self.known.get(&other.id));
        let before = upstream.copied().max().unwrap_or(0);
        let stage = if self.goes_ahead(state, entry, mode) { before + 1 } else { 0 };
        let known = self.known.entry(state.declared(schedule.id)).or_default();
        *known = stage.max(*known);
        stage
    }

    fn goes_ahead(&self, state: &State, entry: &Entry, mode: Mode) -> bool {
        let is_pause = |it: &Hindrance| matches!(it, Hindrance::Paused | Hindrance::PausedRepair(_));
        if mode != Mode::Done && entry.hindrances.iter().any(is_pause) {
            return false;
        }
        if entry.target.has_work() || entry.is_under_way {
            return true;
        }
        if entry.hindrances.iter().any(|it| matches!(it, Hindrance::Upstream(_))) {
            return false;
        }
        entry.follows.is_some_and(|id| self.known.get(&state.declared(id)) != Some(&0))
    }
}

/// The warning about downstream doubts for each schedule of a plan. It reads all downstream items, so the items of a schedule share it.
#[derive(Debug, Default)]
pub struct Warnings(BTreeMap<ScheduleId, String>);

impl Warnings {
    fn of(&mut self, state: &State, schedule: &Schedule) -> &str {
        self.0.entry(state.declared(schedule.id)).or_insert_with(|| doubts::warning(state, schedule))
    }
}

/// Converts the plan for one schedule to the contract, with its text and steps.
pub fn entry(
    state: &State,
    schedule: &Schedule,
    entry: &Entry,
    mode: Mode,
    stage: u32,
    warnings: &mut Warnings,
) -> pb::repair_response::Entry {
    let target = &entry.target;
    let hindrances = entry.hindrances.iter().filter_map(|it| hindrance(state, schedule, *it, warnings));
    let (mut obstacles, steps): (Vec<_>, Vec<_>) = hindrances.take(ENTRY_STEPS_MAX).unzip();
    obstacles.dedup();
    let steps = steps.into_iter().flatten().collect();
    let (parts, others) = match mode {
        Mode::Done => (done_by_hand(entry), 0),
        Mode::Run | Mode::Stale => (
            work(state, schedule, entry),
            target.triggers.len() + target.replaced.len() + target.windows.stale.len(),
        ),
    };
    pb::repair_response::Entry {
        schedule: names::schedule_name(&schedule.key),
        first_time: entry.instants.map(|(first, _)| wire::timestamp(first)),
        last_time: entry.instants.map(|(_, last)| wire::timestamp(last)),
        period_count: entry.periods,
        run_count: entry.runs + others as u64,
        text: [parts, obstacles].concat().join("; "),
        steps,
        stage,
    }
}

/// The facts that a person should know before the verdict on an UNKNOWN run.
pub fn unknown_note(state: &State, id: RunId) -> Option<String> {
    let run = state.run(id)?;
    let (lease, lost_at) = (run.state.lease()?, run.state.ended_at()?);
    let executor = if lease.executor_name.is_empty() { &lease.executor } else { &lease.executor_name };
    let heard = if run.reason() == Some(Reason::LeaseLost) && !state.may_have_run(run) {
        let silence = state.schedule(run.schedule)?.definition_of(run.generation).policies.lease_duration;
        format!(
            "Its executor {executor} was last heard at about {}.",
            time(lost_at.minus(silence).max(lease.begun_at))
        )
    } else {
        format!("Its executor {executor} had no result at {}.", time(lost_at))
    };
    Some(format!("Its work may still be running. {heard}"))
}

/// The refusal of a record that does not say whether the work of an open run is done, too.
pub fn unnamed_run(key: &belfry_core::ScheduleKey, (first, last): (UnixMillis, UnixMillis)) -> String {
    let record = steps::record_done(&names::schedule_name(key), (first, last), String::new()).command;
    let merged = if first < last {
        format!(", which covers the periods from {} on", time(first))
    } else {
        String::new()
    };
    format!(
        "has an open run for {}{merged}, so nothing was recorded. If you have done all its work: `{record}`. For earlier periods, give their range",
        time(last)
    )
}

/// The resource name of a run.
pub fn run_name(state: &State, id: RunId) -> Option<String> {
    let run = state.run(id)?;
    Some(names::run_name(&state.schedule(run.schedule)?.key, run))
}

/// Reports whether a run of a triggered chain was skipped because a run upstream did not succeed.
pub(crate) fn is_skipped_link(run: &Run) -> bool {
    !run.is_guarded() && run.state.ending() == Some(Ending::Skipped(Reason::AfterExcused))
}

/// Reports whether an entry repeats a failed trigger whose downstream run was skipped.
fn continues_chain(state: &State, entry: &Entry) -> bool {
    entry.target.triggers.iter().filter_map(|id| state.run(*id)).any(|failed| {
        state
            .dependents(failed.schedule)
            .any(|next| state.part_in_chain(next.id, failed.nominal_at).is_some_and(is_skipped_link))
    })
}

fn done_by_hand(entry: &Entry) -> Vec<String> {
    let mut parts = Vec::new();
    if entry.periods > 0 {
        parts.push(format!("{} done by hand", counted(entry.periods, "period", "periods")));
    }
    if !entry.target.replaced.is_empty() {
        let runs = counted(entry.target.replaced.len() as u64, "waiting run", "waiting runs");
        parts.push(format!("cancels {runs}"));
    }
    if !entry.target.triggers.is_empty() {
        parts.push("triggered run done by hand".to_owned());
    }
    parts
}

fn work(state: &State, schedule: &Schedule, entry: &Entry) -> Vec<String> {
    let target = &entry.target;
    let mut parts = Vec::new();
    if entry.is_under_way {
        parts.push("under way".to_owned());
    }
    if target.resumes {
        parts.push("resume".to_owned());
    }
    if entry.runs > 0 {
        parts.push(owed_runs(state, schedule, entry));
    }
    for (count, one, many) in [
        (target.triggers.len(), "triggered run again", "triggered runs again"),
        (target.replaced.len(), "waiting run gets the new definition", "waiting runs get the new definition"),
        (target.windows.stale.len(), "stale run again", "stale runs again"),
    ] {
        if count > 0 {
            parts.push(counted(count as u64, one, many));
        }
    }
    if continues_chain(state, entry) {
        parts.push(CHAIN_CONTINUES.to_owned());
    }
    let after_failure = schedule.definition.links().iter().find(|link| link.when == When::Failed);
    let upstream = entry.follows.and_then(|id| state.schedule(id));
    if let Some(link) = after_failure
        && (target.has_work() || upstream.is_some())
    {
        parts.push(format!("not needed if {} succeeds", link.schedule));
    } else if let Some(upstream) = upstream {
        parts.push(format!("runs after {}", upstream.key.name));
    }
    parts
}

fn owed_runs(state: &State, schedule: &Schedule, entry: &Entry) -> String {
    let mut text = counted(entry.runs, "run", "runs");
    if entry.periods > entry.runs {
        text = format!("{text} for {} periods", entry.periods);
    }
    if entry.runs > 1 {
        text += ", one at a time";
    }
    let oldest = entry.instants.and_then(|(first, _)| state.left_owed_by(schedule.id, first));
    if oldest.is_some_and(|run| run.generation != schedule.generation) {
        text += ", with the current settings";
    }
    text
}

/// Describes an obstacle to the repair of a schedule: a clause, and its steps unless only the plan's summary has those.
fn hindrance(
    state: &State,
    schedule: &Schedule,
    hindrance: Hindrance,
    warnings: &mut Warnings,
) -> Option<(String, Vec<pb::Step>)> {
    let name = &names::schedule_name(&schedule.key);
    let (clause, step) = match hindrance {
        Hindrance::Unknown(run) => {
            ("an UNKNOWN run needs a verdict", steps::settle_by_repair(&run_name(state, run)?))
        }
        Hindrance::Doubtful(run) => (
            "a run waits for its former executors, and may have done its work",
            steps::for_former_definition(state, state.run(run)?)?,
        ),
        Hindrance::Undoing(run) => (
            "left out while a run handles its failure",
            steps::inspect(&run_name(state, run)?, "Repair again once this run has ended", "run get"),
        ),
        Hindrance::Open(run) => (
            "a run that is not over is left out",
            steps::cancel(
                &run_name(state, run)?,
                "If you have done its work too, cancel this run and give --done again",
            ),
        ),
        Hindrance::PausedRepair(id) => ("its repair is paused", steps::resume_repair(&schedule.key, id)),
        Hindrance::PossiblyDone(window) => {
            let clause = format!("the time up to {} has no details, and is left out", time(window.end));
            let instants = (window.start.next(), window.end);
            let settle = steps::dismiss(name, instants, "If nothing is missing, dismiss that time");
            return Some((clause, vec![steps::check_possibly_done(name, instants), settle]));
        }
        Hindrance::Paused => {
            ("held by a pause", steps::resume(&crate::items::paused_with(state, &schedule.key)))
        }
        Hindrance::Params => (
            "left out, because a parameter has no valid value",
            steps::inspect(
                name,
                "Give the parameter a default, or trigger a run with a value",
                "schedule describe",
            ),
        ),
        Hindrance::NoItems => (
            "it had no items, so nothing can run",
            steps::inspect(name, "Look at those periods, then dismiss them", "schedule coverage"),
        ),
        Hindrance::LeftOut(omission, Tally { count, first, last }) => {
            let mut clause = format!("leaves out {}", left_out::in_words(omission, count));
            let steps = match omission {
                Omission::PossiblyDone => {
                    let doubted = DoubtedWork::between(state, schedule, first, last);
                    clause.extend(doubted.last().map(|work| format!(": {}", work.sign)));
                    steps_for_doubts(schedule, &doubted, (first, last), warnings.of(state, schedule))
                }
                Omission::Restored => {
                    let name = names::short(name);
                    vec![steps::repair_restored(&name), steps::record_restored_as_done(&name)]
                }
                Omission::Overtaken => Vec::new(),
                Omission::Stale => vec![steps::repair_stale(name)],
                Omission::Excused => vec![steps::make_up_excused(state, &schedule.key, (first, last))],
            };
            return Some((clause, steps));
        }
        Hindrance::Upstream(id) => {
            let upstream = &state.schedule(id)?.key;
            let step = steps::inspect(&names::schedule_name(upstream), "See what holds it up", "why");
            return Some((format!("waits for {}, which is not selected", upstream.name), vec![step]));
        }
    };
    Some((clause.to_owned(), vec![step]))
}

/// The answers to the first doubts of a schedule. Those of restored time have no `doubted` work, because it is not plainly owed.
fn steps_for_doubts(
    schedule: &Schedule,
    doubted: &[DoubtedWork],
    instants: (UnixMillis, UnixMillis),
    warning: &str,
) -> Vec<pb::Step> {
    if doubted.is_empty() {
        let name = names::schedule_name(&schedule.key);
        return vec![steps::repair_restored_in_doubt(&name, instants, warning)];
    }
    let (named, others) = doubted.split_at(doubted.len().min(ENTRY_STEPS_MAX / 2));
    let mut all: Vec<_> = named.iter().flat_map(|work| work.steps(schedule, warning)).collect();
    if !others.is_empty() {
        let more = counted(others.len() as u64, "further doubt", "further doubts");
        all[0].text.insert_str(
            0,
            &format!("{} has {more} after these, which a rerun of all would take, too. ", schedule.key.name),
        );
    }
    all
}

/// Converts the progress of a repair to the contract. Once the repair is over, steps point to the work that is left.
pub fn progress(state: &State, progress: &Progress) -> pb::RepairProgress {
    let Progress { goes_on, succeeded, unsuccessful, open, .. } = *progress;
    let left_count = progress.left.len() as u64;
    let failed = if unsuccessful > 0 { format!(", {unsuccessful} did not") } else { String::new() };
    let rest = if goes_on {
        format!("{} running or waiting.", counted(open, "is", "are"))
    } else if left_count > 0 {
        format!("{} a person.", counted(left_count, "schedule needs", "schedules need"))
    } else if !progress.left_out.is_empty() {
        let schedules = counted(progress.left_out.len() as u64, "schedule", "schedules");
        format!("The repair has ended, and has left out work of {schedules}.")
    } else {
        "The repair is complete.".to_owned()
    };
    let left = progress.left.iter().map(|id| (id, "See what is left", "why"));
    let left_out = progress.left_out.iter().map(|id| (id, "See what is left out", "schedule coverage"));
    let left = left.chain(left_out).take(LEFT_STEPS_MAX);
    let step = |(id, text, command): (&ScheduleId, &str, &str)| {
        Some(steps::inspect(&names::schedule_name(&state.schedule(*id)?.key), text, command))
    };
    pb::RepairProgress {
        is_over: !goes_on,
        succeeded_count: succeeded,
        unsuccessful_count: unsuccessful,
        open_count: open,
        left_count,
        steps: if goes_on { Vec::new() } else { left.filter_map(step).collect() },
        summary: format!("{} succeeded{failed}. {rest}", counted(succeeded, "run", "runs")),
    }
}
