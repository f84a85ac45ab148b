//! Metrics, traces and log lines of runs with an attempt that ended. They come from the rows, which are read together.

use std::collections::BTreeMap;
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::run::{Ending, RunState};
use belfry_core::{Run, RunId, State, UnixMillis};

use super::Shared;
use crate::names;

/// Rows read under one lock.
const SLICE: usize = 1024;

/// An attempt that ended by a log entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct EndedAttempt {
    pub(super) run: RunId,
    pub(super) at: UnixMillis,
    /// The ending of the run, or `None` if it waits for its next attempt.
    pub(super) ending: Option<Ending>,
}

impl EndedAttempt {
    /// The row with the time. `None` if a later log entry has changed the row: that one tells of it.
    fn row(self, state: &State) -> Option<(&Run, UnixMillis)> {
        let run = state.run(self.run)?;
        (run.state.ending() == self.ending).then_some((run, self.at))
    }
}

/// Counts the runs that are over, by their state.
pub(super) fn count(shared: &Shared, ended: &[EndedAttempt]) {
    for alike in ended.chunk_by(|one, next| one.ending == next.ending) {
        if let Some(ending) = alike[0].ending {
            shared.metrics.count_runs_ended(ending.name(), alike.len() as u64);
        }
    }
}

/// Tells of runs with an attempt that ended. Those that are over are counted by namespace and state, and timed by
/// pool.
pub(super) fn tell(shared: &Shared, ended: &[EndedAttempt]) {
    for slice in ended.chunks(SLICE) {
        let (figures, spans, lines) = shared.replica.read(|state| {
            let rows: Vec<_> = slice.iter().filter_map(|ended| ended.row(state)).collect();
            (Figures::of(state, &rows), shared.traces.spans(state, &rows), LogLine::all(shared, state, &rows))
        });
        shared.traces.send(spans);
        lines.iter().for_each(LogLine::write);
        for ((namespace, state), count) in figures.ended {
            shared.metrics.count_runs_ended_in(&namespace, state, count);
        }
        for (pool, taken) in figures.taken {
            shared.metrics.observe_durations(&pool, &taken);
        }
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Figures {
    ended: BTreeMap<(ArcStr, &'static str), u64>,
    /// By pool, the durations of the last attempts.
    taken: BTreeMap<String, Vec<Duration>>,
}

impl Figures {
    fn of(state: &State, rows: &[(&Run, UnixMillis)]) -> Self {
        let over = rows.iter().filter_map(|(run, _)| {
            let RunState::Ended { ending, at, lease } = &run.state else { return None };
            let schedule = state.schedule(run.schedule)?;
            let labels = (&schedule.key.namespace, *ending, &schedule.definition_of(run.generation).pool);
            Some((labels, lease.as_ref().map(|lease| at.since(lease.begun_at))))
        });
        let over: Vec<_> = over.collect();
        let mut figures = Self::default();
        // Runs that end together mostly have the same labels.
        for alike in over.chunk_by(|(one, _), (next, _)| one == next) {
            let ((namespace, ending, pool), _) = alike[0];
            *figures.ended.entry((namespace.clone(), ending.name())).or_default() += alike.len() as u64;
            let taken = alike.iter().filter_map(|(_, taken)| *taken);
            match figures.taken.get_mut(pool) {
                Some(all) => all.extend(taken),
                None if alike.iter().all(|(_, taken)| taken.is_none()) => {}
                None => _ = figures.taken.insert(pool.clone(), taken.collect()),
            }
        }
        figures
    }
}

/// A log line about an attempt that ended.
struct LogLine {
    names: RunNames,
    attempt: u32,
    state: &'static str,
}

impl LogLine {
    /// The lines of all rows. None at the usual level: a storm would be in the log, too.
    fn all(shared: &Shared, state: &State, rows: &[(&Run, UnixMillis)]) -> Vec<Self> {
        if !tracing::enabled!(tracing::Level::DEBUG) {
            return Vec::new();
        }
        let line = |(run, _): &(&Run, UnixMillis)| {
            let names = RunNames::of(shared, state, run)?;
            let state = run.state.ending().map_or("DUE", |ending| ending.name());
            Some(Self { names, attempt: run.attempt.0, state })
        };
        rows.iter().filter_map(line).collect()
    }

    fn write(&self) {
        let Self { names: RunNames { run, schedule, trace_id }, attempt, state } = self;
        tracing::debug!(run, schedule, trace_id, attempt, state, "an attempt has ended");
    }
}

/// The fields of each log line about a run. Commands take these names.
pub(super) struct RunNames {
    pub(super) run: String,
    pub(super) schedule: String,
    /// `None` if no trace of the run is sent.
    pub(super) trace_id: Option<String>,
}

impl RunNames {
    pub(super) fn of(shared: &Shared, state: &State, run: &Run) -> Option<Self> {
        let schedule = state.schedule(run.schedule)?;
        let trace_id = shared.traces.id_of(run, &names::own_key(schedule, run));
        Some(Self {
            run: names::run_name(&schedule.key, run),
            schedule: names::schedule_name(&schedule.key),
            trace_id: trace_id.map(|id| id.to_string()),
        })
    }
}
