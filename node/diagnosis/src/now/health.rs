//! Says in a word or two how a schedule is, for lists and for the head of its page.
//!
//! - HEALTH-1: a schedule has the states of the cards that count it. So a list, the report and the dashboard agree.
//!   The words can differ where a card joins like failures of schedules that are not judged together.

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::chain::When;
use belfry_core::run::RunState;
use belfry_core::{Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_schedule::each::declared;
use pb::concern::Cause;
use pb::schedule_words::Health;
use pb::schedule_words::health::Tone;

use super::facts::Facts;
use super::{card, judge};

/// The fate of a schedule's next run, as far as its own status does not show it.
#[derive(Clone, Copy, Debug, Default)]
pub struct NextRun {
    /// A pause of its pool, of all its items or of a schedule upstream holds it back.
    pub(super) is_paused: bool,
    /// An attempt has failed, and another will follow.
    pub(super) is_retry: bool,
}

impl NextRun {
    /// Reads it from the state.
    pub fn of(state: &State, schedule: &Schedule, now: UnixMillis) -> Self {
        let skips_next = |it: &Schedule| {
            it.pause.as_ref().is_some_and(|pause| pause.holds(it.next_fire_at.unwrap_or(now).max(now)))
        };
        let is_held = |it: &Schedule| {
            let mut items = state.items_under(it).peekable();
            skips_next(it)
                || state.pool(&it.definition.pool).is_some_and(|pool| pool.paused.is_some())
                || (items.peek().is_some() && items.all(skips_next))
        };
        let (mut seen, mut unvisited, mut is_paused) = (BTreeSet::new(), vec![schedule], false);
        while !is_paused && let Some(next) = unvisited.pop() {
            is_paused = is_held(next);
            let needed = state
                .named_by(next)
                .filter(|(upstream, when)| *when != When::Ended && seen.insert(upstream.id));
            unvisited.extend(needed.map(|(upstream, _)| upstream));
        }
        let first = state.active_runs(schedule.id).next();
        let is_retry = first.is_some_and(|run| matches!(run.state, RunState::Due { retry: Some(_), .. }));
        Self { is_paused, is_retry }
    }
}

/// Fills in the health of schedules that have their words. The facts are about these schedules and their items.
pub fn add_health<'a>(facts: &Facts, schedules: impl IntoIterator<Item = (&'a mut pb::Schedule, NextRun)>) {
    let problems = judge::judge(facts);
    let mut found = BTreeMap::<&str, Vec<Health>>::new();
    // A long pause needs no word beside "Paused".
    for (problem, affected) in problems.iter().filter(|(problem, _)| problem.cause() != Cause::LongPause) {
        let tone = match problem.cause() {
            _ if problem.can_wait() => Tone::Waiting,
            Cause::UnknownOutcome => Tone::Unknown,
            _other => Tone::Bad,
        };
        let own = word(&card::state(problem, affected), tone);
        for name in affected.schedules.keys().flat_map(|name| [name.as_str(), declared(name)]) {
            let words = found.entry(name).or_default();
            if !words.contains(&own) {
                words.push(own.clone());
            }
        }
    }
    for (schedule, next) in schedules {
        let (problems, state) = (found.remove(schedule.name.as_str()).unwrap_or_default(), schedule.state());
        let status = schedule.status.get_or_insert_default();
        let health = health(problems, state, status, next);
        status.words.get_or_insert_default().health = health;
    }
}

fn health(
    mut words: Vec<Health>,
    state: pb::schedule::State,
    status: &pb::ScheduleStatus,
    next: NextRun,
) -> Vec<Health> {
    // A judgement reads a limited number of UNKNOWN runs.
    if status.unknown_count > 0 && words.iter().all(|it| it.tone() != Tone::Unknown) {
        words.push(word("Unknown", Tone::Unknown));
    }
    if state == pb::schedule::State::Paused || (next.is_paused && state != pb::schedule::State::Completed) {
        words.push(word("Paused", Tone::Held));
    } else if status.freeze.is_some() {
        words.push(word("Frozen", Tone::Held));
    }
    if words.is_empty() {
        words.push(if next.is_retry {
            word("Retrying", Tone::Waiting)
        } else {
            without_problems(state, status)
        });
    }
    words
}

fn without_problems(state: pb::schedule::State, status: &pb::ScheduleStatus) -> Health {
    if status.running_count > 0 {
        word("Running", Tone::Running)
    } else if status.due_count > 0 {
        word("Waiting", Tone::Waiting)
    } else if status.ownership.as_ref().is_some_and(|it| it.retire_time.is_some()) {
        word("Retired", Tone::Idle)
    } else if status.by_hand {
        word("By hand", Tone::Idle)
    } else if state == pb::schedule::State::Completed {
        word("Completed", Tone::Idle)
    } else {
        word("OK", Tone::Good)
    }
}

fn word(text: &str, tone: Tone) -> Health {
    Health { text: text.to_owned(), tone: tone.into() }
}
