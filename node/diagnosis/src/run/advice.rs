//! Derives the headline and the steps of an explanation from its other fields. Only the steps for repairs and owners need the state.

use belfry_core::UnixMillis;
use belfry_proto::v1 as pb;
use pb::fact::{Kind, Wait};
use pb::period::{Cause as PeriodCause, State as Period};
use pb::run::{Reason, State};
use pb::run_explanation::Finding;

use crate::causes::traits;
use crate::names::{self, last_segment, short};
use crate::owed::EndedRun;
use crate::words::{self, time};
use crate::{OwedKind, OwedWork, deadline, steps, wire};

/// The advice for a skipped run of a triggered chain, unless a repair names the failed run.
const REPAIR_UPSTREAM: &str = "If a run before it has failed, repair that one: the chain then continues";

/// Adds the headline, the sentences of the facts, and the steps that need no state.
pub fn complete(answer: &mut pb::RunExplanation) {
    complete_with(answer, None);
}

/// Adds the headline, the sentences of the facts, and the steps.
pub fn complete_by(state: &belfry_core::State, answer: &mut pb::RunExplanation) {
    let repairs = super::repairs::steps(state, answer, final_run(answer));
    complete_with(answer, repairs);
    if wait(&answer.facts).is_some_and(|fact| fact.wait() == Wait::ExecutorWithHandler)
        && let Ok(key) = names::parse_schedule(&answer.schedule, usize::MAX)
        && let Some(step) = state.schedule_named(&key).and_then(|it| steps::use_other_version(state, it))
        && !answer.steps.contains(&step)
    {
        answer.steps.push(step);
    }
}

fn complete_with(answer: &mut pb::RunExplanation, repairs: Option<Vec<pb::Step>>) {
    for fact in &mut answer.facts {
        fact.sentence = words::fact::sentence(fact);
    }
    answer.headline = headline(answer) + &period_sentence(answer).unwrap_or_default();
    // Without its rows, a period that a person has settled would read like one that simply ran.
    if answer.finding() == Finding::Dropped
        && let Some(last) = answer.facts.iter().rfind(|fact| fact.kind() == Kind::Audited)
    {
        let sentence = format!(" {}", last.sentence);
        answer.headline.push_str(&sentence);
    }
    if let Some(missed) = fact(answer, Kind::DeadlineMissed) {
        let lateness = deadline::in_words(missed.duration);
        answer.headline.push_str(&format!(" The work ended {lateness} after its deadline."));
    }
    let mut own = match (final_run(answer), fact(answer, Kind::Deleted)) {
        (Some(run), Some(_)) => on_run_of_deleted(run),
        (Some(run), None) => on_run(answer, run),
        (None, _) => on_finding(answer),
    };
    if let Some(repairs) = repairs {
        let has_one = repairs.iter().any(|step| step.action() == pb::step::Action::Repair);
        let is_former = |step: &pb::Step| {
            matches!(step.action(), pb::step::Action::RepeatRun | pb::step::Action::Repair)
                || (has_one && step.action() == pb::step::Action::Settle)
                || step.text == REPAIR_UPSTREAM
                || step.command.contains(" --reprocess ")
        };
        let index = own.iter().position(is_former).unwrap_or(0);
        own.retain(|step| !is_former(step));
        own.splice(index..index, repairs);
    }
    let ahead = fact(answer, Kind::Ahead).map(|_| steps::create_again(&answer.schedule));
    // Leave out the steps that say `belfry why`: the reader has just run it.
    let is_new = |step: &&pb::Step| !step.command.starts_with("belfry why ");
    let of_concerns = answer.concerns.iter().flat_map(|concern| &concern.steps).filter(is_new).cloned();
    let mut all: Vec<pb::Step> = Vec::new();
    for step in ahead.into_iter().flatten().chain(of_concerns).chain(own) {
        if !all.iter().any(|known| includes(known, &step)) {
            all.push(step);
        }
    }
    answer.steps = all;
}

/// Reports whether a concern of the schedule is relevant to the explained run or instant.
pub fn bears_on(concern: &pb::Concern, answer: &pb::RunExplanation) -> bool {
    let run = final_run(answer);
    let is_named = run.is_some_and(|run| concern.runs.contains(&run.name));
    let waits = answer.finding() == Finding::NoRow || run.is_some_and(|run| run.state() == State::Due);
    let owed = answer.period.as_ref().filter(|period| period.owing);
    let is_owed =
        owed.is_some_and(|period| concern.steps.iter().any(|step| dismisses(step, period.end_time)));
    let is_stale = concern.cause() == pb::concern::Cause::StaleRuns
        && answer.period.as_ref().is_some_and(|period| period.cause() == PeriodCause::Stale);
    let is_merged =
        matches!(concern.cause(), pb::concern::Cause::MergedPeriods | pb::concern::Cause::OwesUnstated)
            && answer.run.as_ref().is_some_and(|run| run.state() == State::Merged);
    is_named || is_owed || is_stale || is_merged || (waits && traits(concern.cause()).holds_up)
}

/// Reports whether a step dismisses the period of an instant.
fn dismisses(step: &pb::Step, at: Option<prost_types::Timestamp>) -> bool {
    let [first, at, last] = [step.first_time, at, step.time].map(wire::instant);
    step.action() == pb::step::Action::Dismiss && first <= at && at <= last
}

/// Reports whether a step makes another one needless.
fn includes(one: &pb::Step, other: &pb::Step) -> bool {
    match other.action() {
        pb::step::Action::Dismiss => dismisses(one, other.time),
        _other if other.command.is_empty() => one.text == other.text,
        _other => one.command == other.command,
    }
}

/// The run that finally covers the instant: one that it was merged into or that made up for it, or else its own.
fn final_run(answer: &pb::RunExplanation) -> Option<&pb::Run> {
    answer.stands_for.as_ref().or(answer.run.as_ref())
}

fn fact(answer: &pb::RunExplanation, kind: Kind) -> Option<&pb::Fact> {
    answer.facts.iter().find(|fact| fact.kind() == kind)
}

/// The number of runs after which the schedule completed, if it did so before the explained time.
fn completed_after(answer: &pb::RunExplanation) -> Option<u32> {
    if answer.next_time.is_some() { None } else { fact(answer, Kind::Completed).map(|fact| fact.count) }
}

fn headline(answer: &pb::RunExplanation) -> String {
    let schedule = short(&answer.schedule);
    let both = |at| wire::instant(at).map(|at| in_both_zones(at, &answer.time_zone));
    let time = both(answer.time).unwrap_or_else(|| "that time".to_owned());
    let is = |run: &pb::Run| format!("{} is {}", short(&run.name), run.state().as_str_name());
    match (answer.finding(), &answer.run, &answer.stands_for) {
        (Finding::Row, Some(run), Some(by)) if by.state() == State::Succeeded && by.attempt == 0 => {
            format!("{}; a person has recorded its work as done, and no further run took place.", is(run))
        }
        (Finding::Row, Some(run), Some(by)) if !by.backfill.is_empty() => {
            format!("{}; backfill {} makes up for it: {}.", is(run), last_segment(&by.backfill), is(by))
        }
        (Finding::Row, Some(run), Some(by)) => {
            format!("{}; another run covers its period: {}.", is(run), is(by))
        }
        (Finding::Row, Some(run), None) => format!("{}. Its time is {time}.", is(run)),
        (Finding::Row, None, _) => format!("{schedule} has a run at {time}."),
        (Finding::NotAnInstant, ..) => match completed_after(answer) {
            Some(runs) => {
                let runs = words::counted(runs.into(), "run", "runs");
                format!("{schedule} has no run at {time}: it completed after {runs}, its --max-runs.")
            }
            None if answer.next_time.is_none() && fact(answer, Kind::Retired).is_some() => {
                format!("{schedule} has no run at {time}: it is retired.")
            }
            None if answer.previous_time.or(answer.next_time).is_none() => {
                format!("{schedule} has no run at {time}, and its timing has no instants.")
            }
            None => {
                let previous = both(answer.previous_time).map(|at| format!(" The previous one is {at}."));
                let next = both(answer.next_time).map(|at| format!(" The next one is {at}."));
                let why = fact(answer, Kind::LeftOut).map(|fact| format!(" {}", fact.text));
                let near: String = why.into_iter().chain(previous).chain(next).collect();
                format!("{time} is not an instant of {schedule}.{near}")
            }
        },
        (Finding::NotYet, ..) if fact(answer, Kind::Paused).is_some() => {
            format!("{schedule} is paused, and not due yet: {time}.")
        }
        (Finding::NotYet, ..) => format!("{schedule} is not due yet: {time}."),
        (Finding::NoRow, ..) => format!("{schedule} should have a run at {time} and has none yet."),
        (Finding::BeforeSchedule, ..) => format!("{schedule} did not exist at {time}."),
        (Finding::AfterSchedule, ..) => format!("{schedule} had been deleted by {time}."),
        (Finding::Dropped, ..) => format!("The ledger has dropped the rows of {schedule} around {time}."),
        (Finding::Unspecified, ..) => format!("{schedule} at {time}."),
    }
}

/// A sentence about the state of the period. `None` if the state of the run implies it.
pub fn period_sentence(answer: &pb::RunExplanation) -> Option<String> {
    let period = answer.period.as_ref()?;
    let is_plain = match final_run(answer).map(pb::Run::state) {
        Some(State::Due | State::Running) => true,
        Some(State::Succeeded) => !period.owing && period.cause() != PeriodCause::Stale,
        Some(State::Unknown) => period.state() == Period::Unknown,
        Some(_) | None => false,
    };
    let verb =
        if matches!(period.state(), Period::Served | Period::Owed | Period::Excused) { " is" } else { ":" };
    (!is_plain).then(|| format!(" Its period{verb} {}.", period.text))
}

/// An instant in UTC, and in the zone of the schedule if that is another one.
fn in_both_zones(at: UnixMillis, zone: &str) -> String {
    match belfry_timing::TimeZone::parse(zone) {
        Ok(local) if zone != "UTC" => format!("{} ({})", time(at), belfry_timing::format_clock(at.0, &local)),
        Ok(_) | Err(_) => time(at),
    }
}

/// The steps for a run of a deleted schedule, which cannot run again.
fn on_run_of_deleted(run: &pb::Run) -> Vec<pb::Step> {
    match run.state() {
        State::Running => steps::for_running(&run.name),
        State::Failed | State::TimedOut => vec![steps::see_output(&run.name)],
        State::Unknown => vec![steps::settle(&run.name, &run.executor_name)],
        State::Due
        | State::Succeeded
        | State::Skipped
        | State::Merged
        | State::Expired
        | State::Cancelled
        | State::Unspecified => Vec::new(),
    }
}

fn on_run(answer: &pb::RunExplanation, run: &pb::Run) -> Vec<pb::Step> {
    let schedule = &answer.schedule;
    let resume = fact(answer, Kind::Paused).map(|_| steps::resume(schedule));
    let is_extra = answer.period.is_none() && run.window_start_time == run.nominal_time;
    let mut all = match run.state() {
        State::Succeeded | State::Merged | State::Unspecified => return on_owed(answer),
        State::Running => return steps::for_running(&run.name),
        State::Unknown => vec![steps::settle(&run.name, &run.executor_name)],
        State::Due => {
            let blocked =
                fact(answer, Kind::Blocked).map(|_| vec![steps::advice(steps::REMOVE_OBSTACLE, "")]);
            [on_waiting(schedule, &answer.facts), blocked.unwrap_or_default()].concat()
        }
        State::Skipped if run.reason() == Reason::MaxRuns => vec![steps::allow_more_runs(schedule)],
        // A triggered run in a chain has no window. Advise no repeat, which would run without its upstream input.
        State::Skipped if is_extra && run.reason() == Reason::NotNeeded => return Vec::new(),
        State::Skipped if is_extra && run.reason() == Reason::AfterExcused => {
            vec![steps::advice(REPAIR_UPSTREAM, "")]
        }
        _ if answer.period.as_ref().is_some_and(needs_no_run) => return Vec::new(),
        State::Failed | State::TimedOut | State::Expired | State::Skipped | State::Cancelled => {
            let freeze = if run.reason() == Reason::Blackout { fact(answer, Kind::FreezeEnds) } else { None };
            let freeze = freeze.map(|freeze| steps::see_freeze(schedule, &freeze.text));
            freeze.into_iter().chain(on_ended(answer, run)).collect()
        }
    };
    all.extend(resume);
    all
}

/// Reports whether a period is done, open, UNKNOWN, dismissed, or possibly done and not owed. No step runs it then (STEP-2).
fn needs_no_run(period: &pb::Period) -> bool {
    let is_given_up =
        period.cause() == PeriodCause::Dismissed || (period.state() == Period::Blurred && !period.owing);
    is_given_up || matches!(period.state(), Period::Served | Period::Open | Period::Unknown)
}

/// The steps for a run that ended without success.
fn on_ended(answer: &pb::RunExplanation, run: &pb::Run) -> Vec<pb::Step> {
    match &answer.period {
        Some(period) if period.owing => on_owed(answer),
        Some(_) if run.attempt > 0 => {
            vec![steps::repeat(
                &run.name,
                "Check whether its attempt has done the work. If that is missing and needed, run it",
            )]
        }
        Some(_) => vec![steps::repeat(&run.name, "If you still need its work, run it")],
        // A trigger has no period.
        None => {
            let at = wire::instant(run.nominal_time).unwrap_or_default();
            steps::for_ended(&run.name, at, OwedKind::of(run.state(), run.reason()), false)
        }
    }
}

/// The steps for the explained period. Empty unless it is owed.
fn on_owed(answer: &pb::RunExplanation) -> Vec<pb::Step> {
    let Some(period) = answer.period.as_ref().filter(|period| period.owing) else { return Vec::new() };
    let [start, at] = [period.start_time, period.end_time].map(|at| wire::instant(at).unwrap_or_default());
    let (kind, first) = match period.cause() {
        PeriodCause::Failed => (OwedKind::Failed, at),
        PeriodCause::Missed => (OwedKind::Missed, at),
        _possibly_done => (OwedKind::PossiblyDone, start.next()),
    };
    let run = (!period.run.is_empty()).then(|| EndedRun { name: period.run.clone(), ..EndedRun::default() });
    // The run of a schedule without items would have waited for an executor.
    let is_of_empty_roster =
        |run: &pb::Run| run.state() == State::Skipped && run.reason() == pb::run::Reason::NoExecutor;
    steps::for_owed(&OwedWork {
        had_no_items: kind == OwedKind::Missed && answer.run.as_ref().is_some_and(is_of_empty_roster),
        stretch: (first, at),
        first,
        ..OwedWork::one(&answer.schedule, at, kind, run)
    })
}

/// The steps for a run that waits. Empty if the wait ends by itself.
pub(crate) fn on_waiting(schedule: &str, facts: &[pb::Fact]) -> Vec<pb::Step> {
    let holders = facts.iter().filter(|fact| fact.kind() == Kind::Holder);
    let mut all: Vec<_> = holders.flat_map(|holder| steps::for_running(&holder.run)).collect();
    let Some(waits) = wait(facts) else { return all };
    let namespace = (waits.wait() == Wait::ExecutorOfNamespace).then(|| names::namespace_of(schedule));
    let start = || steps::start_executor(&waits.pool, &waits.handler, &waits.executor_labels, namespace);
    let list = |text: &str| steps::advice(text, "belfry executor list -o wide");
    all.extend(match waits.wait() {
        Wait::PausedPool => vec![steps::resume_pool(&waits.pool)],
        Wait::PausedCluster => {
            vec![steps::advice("See what the cluster needs first", "belfry cluster status")]
        }
        Wait::PoolSlot => vec![steps::widen_pool(&waits.pool)],
        Wait::NamespaceSlot => vec![steps::see_namespace(names::namespace_of(schedule))],
        Wait::ExecutorWithHandler | Wait::ExecutorOfNamespace => vec![start()],
        Wait::ExecutorWithToken => vec![steps::admit_executor(&waits.pool), start()],
        Wait::ExecutorWithLabels => vec![start(), list("Compare the labels of the connected executors")],
        Wait::ExecutorSlot => vec![list("Look at the slots of the executors"), start()],
        Wait::After => on_chain(facts),
        Wait::Answer
        | Wait::BackOff
        | Wait::CatchUpBudget
        | Wait::PoolRate
        | Wait::ItemSlot
        | Wait::EndOfFreeze
        | Wait::Run
        | Wait::Rows => Vec::new(),
        Wait::Unspecified => vec![list("Look at the executors")],
    });
    all
}

/// The steps for the awaited upstream runs: for all that have ended, or else for the last open one.
fn on_chain(facts: &[pb::Fact]) -> Vec<pb::Step> {
    let awaited = facts.iter().filter(|fact| fact.wait() == Wait::After && !fact.run.is_empty());
    let (failed, open): (Vec<_>, Vec<_>) =
        awaited.partition(|it| !matches!(it.state(), State::Due | State::Running));
    let step = |fact: &&pb::Fact| match fact.state() {
        State::Unknown => steps::settle(&fact.run, ""),
        State::Due | State::Running => steps::inspect(&fact.run, "Look at the run that it waits for", "why"),
        _ended => steps::repeat(&fact.run, "Run that period again, and the chain continues automatically"),
    };
    if failed.is_empty() { Vec::from_iter(open.last().map(step)) } else { failed.iter().map(step).collect() }
}

/// The fact that gives the reason why a run waits.
pub fn wait(facts: &[pb::Fact]) -> Option<&pb::Fact> {
    facts.iter().rfind(|fact| matches!(fact.kind(), Kind::WaitsFor | Kind::Offered))
}

/// The steps for an instant without a run.
fn on_finding(answer: &pb::RunExplanation) -> Vec<pb::Step> {
    let schedule = &answer.schedule;
    let exists = fact(answer, Kind::Deleted).is_none();
    match answer.finding() {
        Finding::NotAnInstant if completed_after(answer).is_some() => vec![steps::allow_more_runs(schedule)],
        Finding::NotAnInstant => {
            let near = |at, text| Some(steps::see_instant(schedule, wire::instant(at)?, text));
            let previous = near(answer.previous_time, "Ask about the previous instant");
            let next = near(answer.next_time, "Ask about the next instant");
            let timing = exists.then(|| steps::inspect(schedule, "Look at its timing", "schedule describe"));
            [previous, next, timing].into_iter().flatten().collect()
        }
        Finding::NotYet => fact(answer, Kind::Paused).map(|_| steps::resume(schedule)).into_iter().collect(),
        Finding::NoRow => vec![steps::see_leader()],
        Finding::AfterSchedule => vec![steps::see_runs(schedule)],
        Finding::Dropped | Finding::BeforeSchedule => on_owed(answer),
        Finding::Row | Finding::Unspecified => Vec::new(),
    }
}
