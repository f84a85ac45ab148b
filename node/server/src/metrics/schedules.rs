//! The metrics of single schedules. The sweep of `liveness` reads their values, and a scrape only writes them.
//!
//! - METRIC-3: at most `metrics.schedules_max` schedules have lines. Namespaces share these places equally, and each
//!   fills its part with the oldest that the selector fits. So all nodes choose alike, and a namespace within its share
//!   loses no line to another.
//! - METRIC-4: the values come from the schedule, its coverage, and the rows that retention keeps. A node counts nothing
//!   itself, so they are equal on all nodes and after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use arcstr::ArcStr;
use belfry_core::run::RunState;
use belfry_core::{Schedule, ScheduleId, ScheduleKey, State, UnixMillis, liveness};
use belfry_schedule::selector::Selector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::gauge::ConstGauge;

use super::gauge;
use super::sample::{family, one};
use crate::config;

/// Reads the value of a schedule at a time. Without a value the schedule has no line.
type Read = fn(&State, &Schedule, UnixMillis) -> Option<f64>;

/// Adds the value of an item to that of its schedule. `None` if the schedule keeps its own value.
type Fold = Option<fn(f64, f64) -> f64>;

const OWN: Fold = None;
const SUM: Fold = Some(|sum, item| sum + item);
const MAX: Fold = Some(f64::max);
const MIN: Fold = Some(f64::min);

/// The name behind `belfry_schedule_`, the part of items, the help and the value of each metric.
const GAUGES: [(&str, Fold, &str, Read); 13] = [
    ("created_timestamp_seconds", OWN, "Creation of the schedule.", |_, schedule, _| {
        Some(seconds(schedule.created_at))
    }),
    ("last_success_timestamp_seconds", MAX, "End of the last run that succeeded.", |_, schedule, _| {
        schedule.counters.last_success.get().map(|(_, at)| seconds(at))
    }),
    (
        "last_failure_timestamp_seconds",
        MAX,
        "End of the last run that is FAILED, TIMED_OUT or UNKNOWN.",
        |_, schedule, _| schedule.counters.last_failure.get().map(|(_, at)| seconds(at)),
    ),
    (
        "last_duration_seconds",
        MAX,
        "Duration of the last attempt of the last success or failure.",
        last_duration,
    ),
    (
        "last_scheduled_timestamp_seconds",
        MAX,
        "End of the last period, also of a skipped one.",
        last_scheduled,
    ),
    (
        "next_scheduled_timestamp_seconds",
        OWN,
        "The next instant. A paused schedule has none.",
        |state, schedule, now| {
            if is_paused(schedule, now) { None } else { state.next_instant(schedule).map(seconds) }
        },
    ),
    ("paused", OWN, "1 if the schedule is paused.", |_, schedule, now| Some(is_paused(schedule, now).into())),
    ("running", SUM, "Runs that are RUNNING.", |state, schedule, _| {
        Some(state.active_counts(schedule.id).1 as f64)
    }),
    ("running_since_timestamp_seconds", MIN, "Start of the oldest attempt that is running.", running_since),
    ("owed_periods", SUM, "Periods that are neither done nor excused.", |state, schedule, _| {
        let owed = schedule.coverage().and_then(|_| state.periods_shown(schedule.id).owed().all);
        Some(owed.map_or(0.0, |owed| owed.count as f64))
    }),
    ("owing", MAX, "1 if the schedule has owed periods that need attention.", |state, schedule, now| {
        Some(liveness::owing(state, schedule, now, &mut 0).is_some().into())
    }),
    ("missed_deadlines", SUM, "Runs that have succeeded after their deadline.", |_, schedule, _| {
        schedule.done_within()?;
        Some(schedule.late_end_count() as f64)
    }),
    (
        "deadline_lateness_seconds",
        MAX,
        "Time from its deadline to the last success; 0 if that was in time.",
        deadline_lateness,
    ),
];

/// The schedules that have metrics of their own, with their values.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Selected {
    selector: Selector,
    max: usize,
    /// By name, because a round can meet a schedule and later the one that has replaced it.
    values: BTreeMap<ScheduleKey, [Option<f64>; GAUGES.len()]>,
    /// The number of schedules that the selector has fitted so far, by namespace.
    counts: BTreeMap<ArcStr, usize>,
    /// The schedules in `values`, by their rank within their namespace. The last one gives way first.
    places: BTreeSet<(usize, ScheduleId, ScheduleKey)>,
    /// Schedules that the selector fits beyond the limit.
    omitted: u64,
}

impl Selected {
    /// An empty selection.
    pub(crate) fn new(config: &config::Metrics) -> Self {
        // CONFIG-2: the selector is valid.
        let selector = Selector::parse(&config.schedule_selector).unwrap_or_default();
        Self { selector, max: config.schedules_max, ..Self::default() }
    }

    /// Takes the values of a schedule if it is selected. Add schedules in order of creation (METRIC-3).
    pub(crate) fn add(&mut self, state: &State, schedule: &Schedule, now: UnixMillis) {
        if self.selector.is_empty() || !self.selector.fits(&schedule.definition.labels) {
            return;
        }
        let has_place = self.values.contains_key(&schedule.key) || self.take_place(schedule);
        if !has_place && schedule.item().is_none() {
            return;
        }
        let values = GAUGES.map(|(_, _, _, read)| read(state, schedule, now));
        if has_place {
            self.values.insert(schedule.key.clone(), values);
        }
        // A schedule is older than its items, so it has been added before them.
        if schedule.item().is_some()
            && let Some(totals) = self.values.get_mut(&schedule.key.declared())
        {
            for (place, (_, fold, _, _)) in GAUGES.iter().enumerate() {
                if let Some(fold) = fold {
                    totals[place] = totals[place].into_iter().chain(values[place]).reduce(fold);
                }
            }
        }
    }

    /// Gives a schedule a place, if need be that of the newest one in the largest namespace. False if it gets none.
    fn take_place(&mut self, schedule: &Schedule) -> bool {
        let rank = self.counts.entry(schedule.key.namespace.clone()).or_default();
        *rank += 1;
        self.places.insert((*rank, schedule.id, schedule.key.clone()));
        if self.places.len() > self.max
            && let Some((_, id, key)) = self.places.pop_last()
        {
            self.values.remove(&key);
            self.omitted += 1;
            return id != schedule.id;
        }
        true
    }

    pub(super) fn encode(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        for (place, (name, _, help, _)) in GAUGES.iter().enumerate() {
            let lines = self.values.iter().filter_map(|(key, values)| {
                let labels =
                    [("schedule_namespace", key.namespace.as_str()), ("schedule", key.name.as_str())];
                Some((labels, ConstGauge::new(values[place]?)))
            });
            family(to, &format!("schedule_{name}"), help, lines)?;
        }
        let help = "Selected schedules that have no metrics of their own, because of metrics.schedules_max.";
        one(to, "schedules_omitted", help, ConstGauge::new(gauge(self.omitted)))
    }
}

fn last_duration(state: &State, schedule: &Schedule, _: UnixMillis) -> Option<f64> {
    let last = [schedule.counters.last_success.get(), schedule.counters.last_failure.get()];
    let (run, ended_at) = last.into_iter().flatten().max_by_key(|(run, at)| (*at, *run))?;
    // A lost attempt ends with its lease or with its verdict, and neither is the end of its work.
    let run = state.run(run).filter(|run| !run.state.is_unknown() && run.rare.resolution.is_none())?;
    Some(ended_at.since(run.state.lease()?.begun_at).as_secs_f64())
}

fn deadline_lateness(_: &State, schedule: &Schedule, _: UnixMillis) -> Option<f64> {
    schedule.done_within()?;
    let (run, _) = schedule.counters.last_success.get()?;
    Some(schedule.late_end_of(run).map_or(0.0, |end| end.lateness().as_secs_f64()))
}

/// The watermark would not do, because an edit moves it.
fn last_scheduled(state: &State, schedule: &Schedule, _: UnixMillis) -> Option<f64> {
    let has_had_rows = schedule.counters.ended() > 0 || state.row_count(schedule.id) > 0;
    (has_had_rows && schedule.handed_until != schedule.first_window_at)
        .then(|| seconds(schedule.handed_until))
}

fn running_since(state: &State, schedule: &Schedule, _: UnixMillis) -> Option<f64> {
    let begins = state.open_runs(schedule.id).filter_map(|run| match &run.state {
        RunState::Running(lease) => Some(lease.begun_at),
        RunState::Due { .. } | RunState::Ended { .. } => None,
    });
    begins.min().map(seconds)
}

fn is_paused(schedule: &Schedule, now: UnixMillis) -> bool {
    schedule.pause.as_ref().is_some_and(|pause| pause.holds(now))
}

fn seconds(at: UnixMillis) -> f64 {
    at.0 as f64 / 1e3
}
