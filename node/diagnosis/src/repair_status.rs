//! Describes a repair that has started: its progress, and the reason for each wait. It has one *part* for each schedule or item.

use std::collections::BTreeSet;

use belfry_core::backfill::{Backfill, BackfillState};
use belfry_core::chain::Obstacle;
use belfry_core::repair::{Part, PartState};
use belfry_core::run::RunState;
use belfry_core::{Run, Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::fact::{Kind, Wait};
use pb::repair_status::State as Status;

use crate::run::{self, facts};
use crate::words::{self, counted};
use crate::{downstream, items, names, owed, steps, wire};

/// The most downstream schedules with released runs that a summary names.
const RELEASED_NAMED_MAX: usize = 5;

/// The status of a repair as far as the state has it. The caller adds facts to the [waiting runs](Self::waiting), because only the
/// leader knows why a ready run has not begun.
#[derive(Debug)]
pub struct Draft {
    status: pb::RepairStatus,
    /// The shown parts, each with its run if that waits.
    parts: Vec<(pb::repair_status::Part, Option<Waiting>)>,
    /// The states of all parts.
    states: BTreeSet<PartState>,
    /// True if a part has failed, was stopped or has lost a run, and its work is still left.
    has_work_left: bool,
    /// The sentences about the downstream runs that go on after the end of the repair.
    released: String,
}

/// A run that has not begun.
#[derive(Debug)]
pub struct Waiting {
    /// The run.
    pub run: Run,
    /// All that is known about it.
    pub facts: Vec<pb::Fact>,
    schedule: String,
    /// The schedule to resume if this one is paused: itself, or its group.
    paused_with: String,
}

impl Waiting {
    /// Reads the facts about a run from the state. `None` unless the run waits.
    pub fn of(state: &State, run: &Run, now: UnixMillis) -> Option<Self> {
        let RunState::Due { .. } = run.state else { return None };
        let schedule = state.schedule(run.schedule)?;
        Some(Self {
            run: run.clone(),
            facts: facts::of(state, schedule, run, now),
            schedule: names::schedule_name(&schedule.key),
            paused_with: items::paused_with(state, &schedule.key),
        })
    }

    /// The reason for the wait, as a sentence that names the schedule. `None` if the run is about to begin.
    pub fn sentence(&self) -> Option<String> {
        self.reason().map(|fact| about(&self.schedule, &words::fact::sentence(fact)))
    }

    fn reason(&self) -> Option<&pb::Fact> {
        let pause = self.facts.iter().find(|fact| fact.kind() == Kind::Paused);
        pause.or_else(|| run::wait(&self.facts)).filter(|fact| fact.kind() != Kind::Offered)
    }

    fn steps(&self) -> Vec<pb::Step> {
        match self.reason() {
            Some(fact) if fact.kind() == Kind::Paused => vec![steps::resume(&self.paused_with)],
            // It waits for an upstream schedule or for another run, so the person has nothing to do here.
            Some(fact) if matches!(fact.wait(), Wait::After | Wait::Run) => Vec::new(),
            Some(_) | None => run::on_waiting(&self.schedule, &self.facts),
        }
    }
}

impl Draft {
    /// Reads the repair that began at `at`, and shows at most `parts_max` of its parts.
    pub fn read(
        state: &State,
        (at, namespace): (UnixMillis, &str),
        parts_max: usize,
        now: UnixMillis,
    ) -> Option<Self> {
        let parts = state.parts_of_repair(namespace, at);
        let created = &parts.first()?.backfill.created;
        let mut status = pb::RepairStatus {
            name: names::repair_name(namespace, at),
            actor: created.actor.to_string(),
            reason: created.reason.to_string(),
            start_time: Some(wire::timestamp(at)),
            part_count: parts.len() as u64,
            ..Default::default()
        };
        let mut ended_at = Some(at);
        for part in &parts {
            let ends = part.backfill.counts;
            status.run_count += part.backfill.expected;
            status.succeeded_count += ends.succeeded;
            status.ended_count += ends.succeeded + ends.unsuccessful + ends.not_started;
            ended_at = ended_at.zip(part.backfill.state.ended_at()).map(|(all, own)| all.max(own));
        }
        status.end_time = ended_at.map(wire::timestamp);
        let has_ended_early = |part: &&Part<'_>| {
            matches!(part.state, PartState::Failed | PartState::Stopped)
                || part.backfill.counts.not_started > 0
        };
        let has_work_left = parts.iter().filter(has_ended_early).any(|part| part.has_work_left(state));
        let is_stopped = parts.iter().any(|part| part.state == PartState::Stopped);
        let released =
            if ended_at.is_some() || is_stopped { released_runs(state, &parts) } else { String::new() };
        // Prefer the first part in each state, so that many failed parts do not hide a waiting one.
        let mut states = BTreeSet::new();
        let mut ranked: Vec<_> = parts.into_iter().map(|part| (!states.insert(part.state), part)).collect();
        ranked.sort_by_key(|(is_further, part)| (*is_further, part.state));
        ranked.truncate(parts_max);
        ranked.sort_by_key(|(_, part)| part.state);
        let shown = |(_, part): (_, Part<'_>)| {
            (shown(state, &part), part.run.and_then(|run| Waiting::of(state, run, now)))
        };
        Some(Self { status, parts: ranked.into_iter().map(shown).collect(), states, has_work_left, released })
    }

    /// The runs that wait.
    pub fn waiting(&mut self) -> impl Iterator<Item = &mut Waiting> {
        self.parts.iter_mut().filter_map(|(_, waiting)| waiting.as_mut())
    }

    /// Adds the reasons for the waits, the overall state and the summary.
    pub fn finish(mut self) -> pb::RepairStatus {
        for (part, waiting) in &mut self.parts {
            // A paused part has its text already. The pause matters more than the wait of its run.
            if part.text.is_empty()
                && let Some(waiting) = waiting
            {
                match waiting.reason() {
                    Some(fact) => (part.text, part.steps) = (words::fact::sentence(fact), waiting.steps()),
                    None => part.set_state(Status::Running),
                }
            }
        }
        let mut status = self.status;
        status.parts = self.parts.into_iter().map(|(part, _)| part).collect();
        let has = |state| self.states.contains(&state);
        let first = |state| status.parts.iter().find(|part| part.state() == state);
        let state = if has(PartState::Running) || first(Status::Running).is_some() {
            Status::Running
        } else if has(PartState::Waiting)
            || (has(PartState::Behind) && !(has(PartState::Failed) && self.has_work_left))
        {
            Status::Waiting
        } else if has(PartState::Stopped) {
            Status::Stopped
        } else if has(PartState::Failed) {
            Status::Failed
        } else {
            Status::Completed
        };
        let mut summary =
            format!("{} of {} succeeded.", status.succeeded_count, counted(status.run_count, "run", "runs"));
        let wait = if state == Status::Waiting { first(Status::Waiting) } else { None };
        for part in [first(Status::Failed), first(Status::Stopped), wait].into_iter().flatten() {
            summary = format!("{summary} {}", about(&part.schedule, &part.text));
        }
        match state {
            Status::Completed if self.has_work_left => summary += " The rest is still owed: see the report.",
            Status::Completed if status.succeeded_count < status.run_count => {
                summary += " The others were not needed.";
            }
            Status::Failed | Status::Stopped if self.has_work_left => summary += " The rest is not done.",
            Status::Failed | Status::Stopped => summary += " None of its work is owed any more.",
            Status::Completed | Status::Running | Status::Waiting | Status::Unspecified => {}
        }
        pb::RepairStatus { state: state.into(), summary: summary + &self.released, ..status }
    }
}

/// Names the downstream runs that waited for a repair, and may begin now or after the work under way. They are runs of their own, so no stop ends them.
fn released_runs(state: &State, parts: &[Part<'_>]) -> String {
    let ends = parts.iter().map(|part| part.backfill.until_at);
    let (Some(first), Some(until)) = (parts.first(), ends.max()) else { return String::new() };
    let is_released = |run: &&Run| {
        !run.is_remedy()
            && run.created_at < first.backfill.created.at
            && run.window_start_at < until
            && matches!(run.state, RunState::Due { .. })
            && state.waits_of(run).iter().all(|wait| matches!(wait.obstacle, Obstacle::Open(_)))
    };
    let sentence = |schedule: &Schedule| {
        let unpaused = state.items_under(schedule).chain([schedule]).filter(|it| it.pause.is_none());
        let count = unpaused.flat_map(|it| state.active_runs(it.id)).filter(is_released).count() as u64;
        let (key, runs) = (&schedule.key, counted(count, "run", "runs"));
        (count > 0).then(|| format!(
            " It releases {runs} of {}, which a stop does not end. To hold that work: `belfry schedule pause {key} --reason …`.",
            key.name
        ))
    };
    let downstream = downstream::of(state, parts.iter().map(|part| part.schedule.id));
    downstream.into_iter().filter_map(sentence).take(RELEASED_NAMED_MAX).collect()
}

/// Converts a part to the contract, without the reason why its run waits.
fn shown(state: &State, part: &Part<'_>) -> pb::repair_status::Part {
    let (key, backfill) = (&part.schedule.key, part.backfill);
    let schedule = names::schedule_name(key);
    let run = part.run.map(|run| names::run_name(key, run));
    let see_why = || {
        Vec::from_iter(
            part.has_work_left(state).then(|| steps::inspect(&schedule, "See what is left", "why")),
        )
    };
    let is_open = part.run.is_some_and(|run| run.state.ending().is_none());
    let (text, steps) = match (&backfill.state, part.state) {
        (BackfillState::Cancelled(by), PartState::Failed) => {
            let error = part.run.and_then(|run| state.report(run.id)).filter(|it| !it.message.is_empty());
            let error = error.map_or_else(String::new, |it| format!(" ({})", owed::error_text(it)));
            (format!("Its repair has stopped, because {}{error}.", by.reason), see_why())
        }
        (BackfillState::Cancelled(by), _) => {
            let goes_on = if is_open { " The attempt under way goes on to its end." } else { "" };
            (format!("{} stopped its repair ({}).{goes_on}", by.actor, words::clipped(&by.reason)), see_why())
        }
        (BackfillState::Paused(by), _) => (
            format!("{} paused its repair ({}).", by.actor, words::clipped(&by.reason)),
            vec![steps::resume_repair(key, backfill.id)],
        ),
        (BackfillState::Running, _) if !is_open => match &part.schedule.pause {
            Some(pause) => (
                words::fact::sentence(&facts::paused(pause)),
                vec![steps::resume(&items::paused_with(state, key))],
            ),
            None => wait_in_queue(state, part),
        },
        (BackfillState::Running | BackfillState::Completed { .. }, _) => Default::default(),
    };
    let state = match part.state {
        PartState::Failed => Status::Failed,
        PartState::Waiting | PartState::Behind => Status::Waiting,
        PartState::Running => Status::Running,
        PartState::Stopped => Status::Stopped,
        PartState::Completed => Status::Completed,
    };
    pb::repair_status::Part {
        schedule,
        state: state.into(),
        run_count: backfill.expected,
        succeeded_count: backfill.counts.succeeded,
        run: if state == Status::Completed { String::new() } else { run.unwrap_or_default() },
        text,
        steps,
    }
}

/// The reason why a part has no row, although neither it nor its schedule is paused.
fn wait_in_queue(state: &State, part: &Part<'_>) -> (String, Vec<pb::Step>) {
    let (schedule, key) = (part.schedule.id, &part.schedule.key);
    let name = |other: &Backfill| names::short(&names::repair_name(&key.namespace, other.created.at));
    match (state.paused_repair(schedule), state.part_with_row(schedule)) {
        (Some(paused), _) => (
            format!("It waits for the repair {}, which is paused.", name(paused)),
            vec![steps::resume_repair(key, paused.id)],
        ),
        (None, Some(ahead)) => {
            (format!("It waits for the repair {}, whose turn it is.", name(ahead)), Vec::new())
        }
        (None, None) => ("It waits for the run that handles its failure.".to_owned(), Vec::new()),
    }
}

/// Puts the name of a schedule into a sentence about it: "It waits" becomes "load waits".
fn about(schedule: &str, sentence: &str) -> String {
    let name = names::last_segment(schedule);
    sentence
        .strip_prefix("It ")
        .map_or_else(|| format!("{name}: {sentence}"), |rest| format!("{name} {rest}"))
}
