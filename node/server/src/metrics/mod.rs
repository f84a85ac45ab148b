//! All metrics of a node, with their help texts. Names follow the conventions of Prometheus: base units,
//! `_total` for counters, and no ids as labels. Only [`Selected`] schedules are named.
//!
//! Events are counted where they happen, in the fields of [`Metrics`]. Values that the log and the state know
//! anyway are read for each scrape ([`Metrics::encode`] with a [`Sample`]).
//!
//! - METRIC-1: a counter whose labels are known beforehand has all its series from the
//!   start, at 0. `increase()` sees nothing of a series that begins at 1, so an alert would
//!   miss the first event of each node.
//! - METRIC-2: labels that users choose (pools, namespaces) have at most [`NAMES_MAX`] values. The others are
//!   added up as [`OTHER_NAMES`].

mod sample;
mod schedules;
mod text;

pub use sample::Sample;
pub use schedules::Selected;
pub use text::Format;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use belfry_core::UnixMillis;
use belfry_core::run::Census;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::exemplar::HistogramWithExemplars;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;

use self::sample::OfProcess;
use crate::process::ProcessUsage;

/// One label whose values are known beforehand.
pub type Label = [(&'static str, &'static str); 1];
/// The trace of an exemplar.
pub type TraceLabel = [(&'static str, String); 1];
/// The pool of an executor.
pub type PoolLabel = [(&'static str, String); 1];
/// A pool and a class of traffic.
pub type WaitingLabels = [(&'static str, String); 2];
/// A namespace and the state of runs.
pub type EndLabels = [(&'static str, String); 2];
/// The method and the code of a call.
pub type RpcLabels = [(&'static str, &'static str); 2];

/// Pools and namespaces with series of their own (METRIC-2).
pub const NAMES_MAX: usize = 100;
/// The name under which the others are added up. No pool and no namespace begins with a dot.
pub const OTHER_NAMES: &str = ".other";

/// Buckets from a begin on time to one after a long outage.
const LATENESS_BUCKETS: [f64; 15] =
    [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 30.0, 60.0, 600.0, 3600.0];
/// Buckets from a local read to a call that waits for an election.
const RPC_BUCKETS: [f64; 13] =
    [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];
/// Buckets from a call of a service to the backup of a night.
const DURATION_BUCKETS: [f64; 13] =
    [0.1, 0.5, 1.0, 5.0, 10.0, 30.0, 60.0, 300.0, 600.0, 1800.0, 3600.0, 14_400.0, 86_400.0];
/// Buckets from a single fire to a full log entry.
const BATCH_BUCKETS: [f64; 9] = [1.0, 4.0, 16.0, 64.0, 256.0, 1024.0, 4096.0, 16_384.0, 65_536.0];

/// The ends of runs that are counted by namespace.
const ENDS_BY_NAMESPACE: [&str; 5] = ["SUCCEEDED", "FAILED", "TIMED_OUT", "UNKNOWN", "EXPIRED"];
/// The values of the label `trigger`, for rows that a leader makes.
const TRIGGERS: [&str; 3] = ["timer", "catch_up", "manual"];
/// The values of the label `what`, for the leader's own commands.
const OWN_COMMANDS: [&str; 15] = [
    "fire",
    "retime",
    "begin",
    "complete",
    "expire",
    "end pauses",
    "advance backfill",
    "prune",
    "rezone",
    "roster",
    "raise feature level",
    "hold feature level",
    "date",
    "set-back",
    "refusal",
];
/// The reasons of refused calls, as callers get them.
const REFUSALS: [&str; 12] = [
    "NO_TLS",
    "OTHER_USER",
    "NO_TOKEN",
    "TOKEN_UNKNOWN",
    "TOKEN_EXPIRED",
    "TOKEN_SUSPENDED",
    "KEY_REFUSED",
    "LOGIN_REFUSED",
    "ISSUER_NOT_READ",
    "CUT_OFF",
    "NODE_BEHIND",
    "NOT_ALLOWED",
];
/// The results of spans for the collector.
const SPAN_OUTCOMES: [&str; 3] = ["delivered", "failed", "dropped"];
/// The results of pings.
const PING_OUTCOMES: [&str; 3] = ["delivered", "failed", "withheld"];

/// The metrics of a node. Cheap to clone, and clones share them.
#[derive(Clone)]
pub struct Metrics(Arc<Handles>);

/// The handles. `register` has the help text of each.
#[allow(missing_docs, reason = "the help texts below are the documentation")]
pub struct Handles {
    registry: Registry,
    pub rows_created: Family<Label, Counter>,
    pub runs_ended: Family<Label, Counter>,
    pub namespace_runs_ended: Family<EndLabels, Counter>,
    pub runs_begun: Counter,
    pub lateness_seconds: HistogramWithExemplars<TraceLabel>,
    pub run_duration_seconds: Family<PoolLabel, Histogram, fn() -> Histogram>,
    pub due_backlog: Gauge,
    pub executors: Family<PoolLabel, Gauge>,
    pub credits: Family<PoolLabel, Gauge>,
    pub slots: Family<PoolLabel, Gauge>,
    pub runs_waiting: Family<WaitingLabels, Gauge>,
    pub catch_up_budget: Gauge,
    pub begins_refused: Counter,
    pub offers_timed_out: Counter,
    pub declines: Counter,
    pub fire_batch_size: Histogram,
    pub proposals_failed: Family<Label, Counter>,
    pub commit_seconds: Histogram,
    pub rpc_duration_seconds: Family<RpcLabels, Histogram, fn() -> Histogram>,
    pub rpcs_in_progress: Gauge,
    pub rpcs_forwarded: Counter,
    pub refused: Family<Label, Counter>,
    pub messages_dropped: Counter,
    pub pings: Family<Label, Counter>,
    pub spans: Family<Label, Counter>,
    pub watchers: Gauge,
    pools: Names,
    namespaces: Names,
}

impl std::ops::Deref for Metrics {
    type Target = Handles;

    fn deref(&self) -> &Handles {
        &self.0
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Metrics")
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}

impl Metrics {
    /// Creates all metrics, at zero.
    pub fn new() -> Self {
        let mut handles = Handles {
            registry: Registry::with_prefix("belfry"),
            rows_created: Family::default(),
            runs_ended: Family::default(),
            namespace_runs_ended: Family::default(),
            runs_begun: Counter::default(),
            lateness_seconds: HistogramWithExemplars::new(LATENESS_BUCKETS.into_iter()),
            run_duration_seconds: Family::new_with_constructor(duration_histogram as fn() -> Histogram),
            due_backlog: Gauge::default(),
            executors: Family::default(),
            credits: Family::default(),
            slots: Family::default(),
            runs_waiting: Family::default(),
            catch_up_budget: Gauge::default(),
            begins_refused: Counter::default(),
            offers_timed_out: Counter::default(),
            declines: Counter::default(),
            fire_batch_size: Histogram::new(BATCH_BUCKETS),
            proposals_failed: Family::default(),
            commit_seconds: Histogram::new(RPC_BUCKETS),
            rpc_duration_seconds: Family::new_with_constructor(rpc_histogram as fn() -> Histogram),
            rpcs_in_progress: Gauge::default(),
            rpcs_forwarded: Counter::default(),
            refused: Family::default(),
            messages_dropped: Counter::default(),
            pings: Family::default(),
            spans: Family::default(),
            watchers: Gauge::default(),
            pools: Names::default(),
            namespaces: Names::default(),
        };
        register(&mut handles);
        // METRIC-1
        let ends: Vec<_> = ends().collect();
        for (family, label, values) in [
            (&handles.rows_created, "trigger", &TRIGGERS[..]),
            (&handles.runs_ended, "state", &ends),
            (&handles.proposals_failed, "what", &OWN_COMMANDS),
            (&handles.refused, "reason", &REFUSALS),
            (&handles.pings, "outcome", &PING_OUTCOMES),
            (&handles.spans, "outcome", &SPAN_OUTCOMES),
        ] {
            values.iter().for_each(|value| _ = family.get_or_create(&[(label, *value)]));
        }
        Self(Arc::new(handles))
    }

    /// All metrics as text, for a scrape.
    pub fn encode(&self, sample: &Sample, format: Format) -> String {
        let mut sampled = Registry::with_prefix("belfry");
        sampled.register_collector(Box::new(sample.clone()));
        encode(&[&self.registry, &sampled], sample.process, format)
    }

    /// Counts rows of the ledger that were made. `trigger` is `timer`, `catch_up` or `manual`.
    pub fn count_rows_created(&self, trigger: &'static str, count: u64) {
        debug_assert!(TRIGGERS.contains(&trigger), "METRIC-1: {trigger}");
        self.rows_created.get_or_create(&[("trigger", trigger)]).inc_by(count);
    }

    /// Counts runs that ended. `state` has the name that users see.
    pub fn count_runs_ended(&self, state: &'static str, count: u64) {
        debug_assert!(ends().any(|end| end == state), "METRIC-1: {state}");
        self.runs_ended.get_or_create(&[("state", state)]).inc_by(count);
    }

    /// Counts runs of a namespace that ended. States that are not counted by namespace are ignored.
    pub fn count_runs_ended_in(&self, namespace: &str, state: &'static str, count: u64) {
        if !ENDS_BY_NAMESPACE.contains(&state) {
            return;
        }
        let (namespace, is_new) = self.namespaces.label(namespace);
        let labels = |state: &str| [("schedule_namespace", namespace.clone()), ("state", state.to_owned())];
        if is_new {
            // So at least a failure after the first success is seen (METRIC-1).
            ENDS_BY_NAMESPACE.iter().for_each(|state| {
                _ = self.namespace_runs_ended.get_or_create(&labels(state));
            });
        }
        self.namespace_runs_ended.get_or_create(&labels(state)).inc_by(count);
    }

    /// Records the last attempts of runs of a pool that ended.
    pub fn observe_durations(&self, pool: &str, taken: &[Duration]) {
        let histogram = self.run_duration_seconds.get_or_create(&[("pool", self.pools.label(pool).0)]);
        taken.iter().for_each(|taken| histogram.observe(taken.as_secs_f64()));
    }

    /// Counts a committed begin, with its delay after the scheduled time. The id of its trace, with the time of the
    /// begin, becomes the exemplar of its bucket.
    pub fn observe_begin(&self, lateness: Duration, trace: Option<(&str, UnixMillis)>) {
        self.runs_begun.inc();
        let label = trace.map(|(id, _)| [("trace_id", id.to_owned())]);
        let at = trace.map(|(_, at)| UNIX_EPOCH + at.since(UnixMillis(0)));
        self.lateness_seconds.observe(lateness.as_secs_f64(), label, at);
    }

    /// Counts begins that lost the compare-and-set.
    pub fn count_begins_refused(&self, count: u64) {
        self.begins_refused.inc_by(count);
    }

    /// Counts offers that no executor answered.
    pub fn count_offers_timed_out(&self, count: u64) {
        self.offers_timed_out.inc_by(count);
    }

    /// Counts offers that an executor declined.
    pub fn count_declines(&self, count: u64) {
        self.declines.inc_by(count);
    }

    /// Counts a command of the leader itself that did not go through.
    pub fn count_proposal_failed(&self, what: &'static str) {
        debug_assert!(OWN_COMMANDS.contains(&what), "METRIC-1: {what}");
        self.proposals_failed.get_or_create(&[("what", what)]).inc();
    }

    /// Sets the gauges of the dispatch loop.
    pub fn set_dispatch_gauges(&self, gauges: &DispatchGauges<'_>) {
        self.due_backlog.set(gauge(gauges.due_backlog));
        self.catch_up_budget.set(gauge(gauges.catch_up_budget));
        // Forget the former values: a pool without executors, or without waiting
        // runs, must not keep its last one.
        self.executors.clear();
        self.credits.clear();
        self.slots.clear();
        self.runs_waiting.clear();
        for (pool, of_pool) in &gauges.pools {
            let label = [("pool", (*pool).to_owned())];
            self.executors.get_or_create(&label).set(gauge(of_pool.executors));
            self.credits.get_or_create(&label).set(gauge(of_pool.credits));
            self.slots.get_or_create(&label).set(gauge(of_pool.slots));
        }
        for (pool, class, count) in &gauges.waiting {
            let labels = [("pool", (*pool).to_owned()), ("class", (*class).to_owned())];
            self.runs_waiting.get_or_create(&labels).set(gauge(*count));
        }
    }

    /// Counts a call that was refused because of its caller.
    pub fn count_refused(&self, reason: &'static str) {
        debug_assert!(REFUSALS.contains(&reason), "METRIC-1: {reason}");
        self.refused.get_or_create(&[("reason", reason)]).inc();
    }

    /// Counts spans for the collector. `outcome` is `delivered`, `failed` or `dropped`.
    pub fn count_spans(&self, outcome: &'static str, count: u64) {
        debug_assert!(SPAN_OUTCOMES.contains(&outcome), "METRIC-1: {outcome}");
        self.spans.get_or_create(&[("outcome", outcome)]).inc_by(count);
    }

    /// Counts a ping. `outcome` is `delivered`, `failed` or `withheld`.
    pub fn count_pings(&self, outcome: &'static str) {
        debug_assert!(PING_OUTCOMES.contains(&outcome), "METRIC-1: {outcome}");
        self.pings.get_or_create(&[("outcome", outcome)]).inc();
    }

    /// Clears the gauges that only a leader can set.
    pub fn clear_leader_gauges(&self) {
        self.set_dispatch_gauges(&DispatchGauges::default());
    }

    /// Records a call that has ended. Both words are from fixed tables.
    pub fn observe_rpc(&self, method: &'static str, code: &'static str, taken: Duration) {
        let labels = [("method", method), ("code", code)];
        self.rpc_duration_seconds.get_or_create(&labels).observe(taken.as_secs_f64());
    }
}

/// Metrics as text, for a scrape, with those of this process.
pub fn encode(registries: &[&Registry], usage: Option<ProcessUsage>, format: Format) -> String {
    use prometheus_client::encoding::text::{encode_eof, encode_registry};
    let mut process = Registry::default();
    if let Some(usage) = usage {
        process.register_collector(Box::new(OfProcess(usage)));
    }
    let mut text = String::new();
    // Writing to a string cannot fail. If an encoder does, half a text is better than a process that stops.
    let mut all = registries.iter().copied().chain([&process]);
    let written = all.try_for_each(|registry| encode_registry(&mut text, registry));
    if let Err(error) = written.and_then(|()| encode_eof(&mut text)) {
        tracing::error!(%error, "metrics cannot be encoded");
    }
    format.write(text)
}

/// The states in which a run can end.
fn ends() -> impl Iterator<Item = &'static str> {
    let all: Vec<_> = Census::default().iter().map(|(state, _)| state).collect();
    all.into_iter().filter(|state| !matches!(*state, "DUE" | "RUNNING"))
}

fn rpc_histogram() -> Histogram {
    Histogram::new(RPC_BUCKETS)
}

/// A histogram for the time that runs take.
pub fn duration_histogram() -> Histogram {
    Histogram::new(DURATION_BUCKETS)
}

/// Names that have series of their own (METRIC-2).
#[derive(Debug, Default)]
struct Names(Mutex<BTreeMap<String, ()>>);

impl Names {
    /// The label for a name, and whether it is used for the first time.
    fn label(&self, name: &str) -> (String, bool) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let label = bounded(&known, name).to_owned();
        let is_new = known.insert(label.clone(), ()).is_none();
        (label, is_new)
    }
}

/// The name, or [`OTHER_NAMES`] if it is new and there are [`NAMES_MAX`] others (METRIC-2).
pub fn bounded<'a, T>(known: &BTreeMap<String, T>, name: &'a str) -> &'a str {
    if known.len() >= NAMES_MAX && !known.contains_key(name) { OTHER_NAMES } else { name }
}

fn gauge(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

/// Registers the handles with their help texts. The registry adds a full stop to each.
fn register(handles: &mut Handles) {
    let Handles {
        registry,
        rows_created,
        runs_ended,
        namespace_runs_ended,
        runs_begun,
        lateness_seconds,
        run_duration_seconds,
        due_backlog,
        executors,
        credits,
        slots,
        runs_waiting,
        catch_up_budget,
        begins_refused,
        offers_timed_out,
        declines,
        fire_batch_size,
        proposals_failed,
        commit_seconds,
        rpc_duration_seconds,
        rpcs_in_progress,
        rpcs_forwarded,
        refused,
        messages_dropped,
        pings,
        spans,
        watchers,
        pools: _,
        namespaces: _,
    } = handles;
    let build = [("version", env!("CARGO_PKG_VERSION")), ("tzdata", belfry_timing::tzdata_version())];
    registry.register("build", "Release of this node and of its time-zone data", Info::new(build));
    registry.register(
        "rows_created",
        "Rows of the ledger made while this node led, by what made them",
        rows_created.clone(),
    );
    registry.register(
        "runs_ended",
        "Runs that ended while this node led, by how they ended",
        runs_ended.clone(),
    );
    registry.register(
        "namespace_runs_ended",
        "Runs that executors ended, that expired or that were lost while this node led, by namespace",
        namespace_runs_ended.clone(),
    );
    registry.register("runs_begun", "Attempts begun while this node led", runs_begun.clone());
    registry.register(
        "run_lateness_seconds",
        "Delay from scheduled time to start of each attempt started while this node led",
        lateness_seconds.clone(),
    );
    registry.register(
        "run_duration_seconds",
        "Duration of the last attempt of each run that ended while this node led, by pool",
        run_duration_seconds.clone(),
    );
    registry.register(
        "due_backlog",
        "Runs that may begin and wait for a matching executor with credit. 0 on nodes that do not lead",
        due_backlog.clone(),
    );
    registry.register("executors", "Executors connected to this leader", executors.clone());
    registry.register("executor_credits", "Runs that connected executors would take now", credits.clone());
    registry.register("executor_slots", "Runs that connected executors can have at once", slots.clone());
    registry.register(
        "runs_waiting",
        "Runs that wait at the dispatcher of this leader for an executor, a limit or a back-off, by pool and class",
        runs_waiting.clone(),
    );
    registry.register(
        "catch_up_budget",
        "Catch-up and backfill runs that this leader may start at once. 0 on nodes that do not lead",
        catch_up_budget.clone(),
    );
    registry.register(
        "begins_refused",
        "Start requests that came too late: another executor was first, or the run was over",
        begins_refused.clone(),
    );
    registry.register(
        "offers_timed_out",
        "Offers that an executor did not answer in time and that went to another one",
        offers_timed_out.clone(),
    );
    registry.register("declines", "Offers that executors declined", declines.clone());
    registry.register("fire_batch_size", "Fires per log entry", fire_batch_size.clone());
    registry.register(
        "proposals_failed",
        "Commands of the leader itself that failed and were decided again",
        proposals_failed.clone(),
    );
    registry.register(
        "commit_seconds",
        "Time until a majority had stored a command of the leader itself and it was applied; completions that waited for other commands are left out",
        commit_seconds.clone(),
    );
    registry.register(
        "rpc_duration_seconds",
        "Time from the arrival of a call to the end of its answer, by method and code. Streams of executors are not in it",
        rpc_duration_seconds.clone(),
    );
    registry.register("rpcs_in_progress", "Calls being worked on", rpcs_in_progress.clone());
    registry.register(
        "messages_dropped",
        "Messages that channels gave up while this node led",
        messages_dropped.clone(),
    );
    registry.register(
        "pings",
        "Pings of the dead man's switch while this node led: delivered, failed, or withheld while the cluster was unhealthy",
        pings.clone(),
    );
    registry.register(
        "spans",
        "Spans of traces for the collector: delivered, failed (given up) or dropped, because too many waited",
        spans.clone(),
    );
    registry.register("watchers", "Streams of changes served by this node", watchers.clone());
    registry.register(
        "refused",
        "Calls refused because the caller was not authenticated or not authorized",
        refused.clone(),
    );
    registry.register("rpcs_forwarded", "Calls and streams passed on to the leader", rpcs_forwarded.clone());
}

/// The connected executors of a pool.
#[derive(Clone, Copy, Debug, Default)]
pub struct PoolGauges {
    /// Their number.
    pub executors: u64,
    /// Runs that they would take now.
    pub credits: u64,
    /// Runs that they can have at once.
    pub slots: u64,
}

/// The values of the dispatch loop at one moment.
#[derive(Clone, Debug, Default)]
pub struct DispatchGauges<'a> {
    /// Runs that may begin.
    pub due_backlog: u64,
    /// Connected executors, by pool.
    pub pools: BTreeMap<&'a str, PoolGauges>,
    /// Runs that wait at the dispatcher, by pool and class.
    pub waiting: Vec<(&'a str, &'static str, u64)>,
    /// Starts that the catch-up budget still allows.
    pub catch_up_budget: u64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::{DiskRoom, ProcessUsage};

    const PROCESS: ProcessUsage = ProcessUsage {
        cpu: Duration::from_millis(1500),
        resident_bytes: Some(8192),
        started_at: Some(Duration::from_secs(1_700_000_000)),
        open_files: Some(12),
        open_files_max: Some(1024),
    };

    #[test]
    fn the_text_has_what_was_counted_and_what_was_sampled() {
        let metrics = Metrics::new();
        metrics.count_rows_created("timer", 3);
        metrics.count_runs_ended("SUCCEEDED", 2);
        let trace = "4bf92f3577b34da6a3ce929d0e0e4736";
        metrics.observe_begin(Duration::from_millis(3), Some((trace, UnixMillis(1_700_000_000_500))));
        metrics.observe_begin(Duration::from_millis(20), None);
        metrics.set_dispatch_gauges(&DispatchGauges {
            due_backlog: 7,
            pools: BTreeMap::from([("default", PoolGauges { executors: 2, credits: 9, slots: 16 })]),
            waiting: vec![("default", "catch_up", 6)],
            catch_up_budget: 50,
        });
        metrics.observe_durations("default", &[Duration::from_secs(2), Duration::from_secs(7)]);
        metrics.count_runs_ended_in("billing", "SUCCEEDED", 2);
        metrics.count_runs_ended_in("billing", "MERGED", 2);
        metrics.observe_rpc("GetSchedule", "OK", Duration::from_millis(1));
        let sample = Sample {
            committed_index: 12,
            applied_index: 10,
            checkpoint_index: 9,
            purged_index: 8,
            log_appended_bytes: 4096,
            process: Some(PROCESS),
            disk: Some(DiskRoom { free_bytes: 100, size_bytes: 1000 }),
            runs: BTreeMap::from([("DUE", 4)]),
            ledger_behind_seconds: 2.5,
            oldest_waiting_seconds: BTreeMap::from([("mainframe".to_owned(), 90.0)]),
            schedules_by_state: vec![("paused", 3)],
            round_trip_seconds: BTreeMap::from([("2".to_owned(), 0.002)]),
            liveness: BTreeMap::from([("team".to_owned(), [1, 0, 0, 0])]),
            owing: BTreeMap::from([("team".to_owned(), 2)]),
            clock_ahead_seconds: Some(-0.25),
            log_syncs: (vec![(0.001, 5), (f64::INFINITY, 1)], 0.25),
            ..Sample::default()
        };
        let text = metrics.encode(&sample, Format::OpenMetrics);
        for line in [
            "belfry_rows_created_total{trigger=\"timer\"} 3",
            "belfry_runs_ended_total{state=\"SUCCEEDED\"} 2",
            "belfry_namespace_runs_ended_total{schedule_namespace=\"billing\",state=\"SUCCEEDED\"} 2",
            "belfry_namespace_runs_ended_total{schedule_namespace=\"billing\",state=\"FAILED\"} 0",
            "belfry_run_duration_seconds_bucket{le=\"5.0\",pool=\"default\"} 1",
            "belfry_run_duration_seconds_sum{pool=\"default\"} 9.0",
            "belfry_executor_slots{pool=\"default\"} 16",
            "belfry_ledger_behind_seconds 2.5",
            "belfry_oldest_waiting_seconds{pool=\"mainframe\"} 90.0",
            "belfry_schedules_by_state{state=\"paused\"} 3",
            "belfry_peer_round_trip_seconds{peer=\"2\"} 0.002",
            "belfry_schedules_overdue{namespace=\"team\",schedule_namespace=\"team\"} 1",
            "process_start_time_seconds 1700000000.0",
            "process_open_fds 12",
            "process_max_fds 1024",
            "belfry_runs_begun_total 2",
            "belfry_run_lateness_seconds_bucket{le=\"0.0025\"} 0",
            &format!(
                "belfry_run_lateness_seconds_bucket{{le=\"0.005\"}} 1 # {{trace_id=\"{trace}\"}} 0.003 1700000000.5"
            ),
            "belfry_run_lateness_seconds_bucket{le=\"0.025\"} 2",
            "belfry_due_backlog 7",
            "belfry_executor_credits{pool=\"default\"} 9",
            "belfry_runs_waiting{pool=\"default\",class=\"catch_up\"} 6",
            "belfry_catch_up_budget 50",
            "belfry_rpc_duration_seconds_count{method=\"GetSchedule\",code=\"OK\"} 1",
            "belfry_raft_apply_lag 2",
            "belfry_raft_checkpoint_index 9",
            "belfry_raft_purged_index 8",
            "belfry_raft_log_bytes_total 4096",
            "process_cpu_seconds_total 1.5",
            "process_resident_memory_bytes 8192",
            "belfry_data_free_bytes 100",
            "belfry_data_size_bytes 1000",
            "belfry_runs{state=\"DUE\"} 4",
            "belfry_clock_ahead_seconds -0.25",
            "belfry_log_sync_seconds_bucket{le=\"0.001\"} 5",
            "belfry_log_sync_seconds_bucket{le=\"+Inf\"} 6",
            "belfry_log_sync_seconds_sum 0.25",
        ] {
            assert!(text.lines().any(|found| found == line), "no line {line} in\n{text}");
        }
        assert!(text.ends_with("# EOF\n") && !text.contains("MERGED\"} 2"));
        metrics.clear_leader_gauges();
        let text = metrics.encode(&Sample::default(), Format::Classic);
        assert!(text.contains("belfry_run_lateness_seconds_bucket{le=\"0.005\"} 1\n"), "{text}");
        assert!(!text.contains("belfry_executors{") && !text.contains("belfry_runs_waiting{"), "{text}");
    }

    /// METRIC-1.
    #[test]
    fn what_may_be_counted_is_at_zero_from_the_start() {
        let text = Metrics::new().encode(&Sample::default(), Format::Classic);
        for line in [
            "belfry_runs_ended_total{state=\"UNKNOWN\"} 0",
            "belfry_runs_ended_total{state=\"FAILED\"} 0",
            "belfry_runs_ended_total{state=\"TIMED_OUT\"} 0",
            "belfry_runs_ended_total{state=\"EXPIRED\"} 0",
            "belfry_rows_created_total{trigger=\"catch_up\"} 0",
            "belfry_proposals_failed_total{what=\"fire\"} 0",
            "belfry_messages_dropped_total 0",
            "belfry_pings_total{outcome=\"withheld\"} 0",
        ] {
            assert!(text.lines().any(|found| found == line), "no line {line} in\n{text}");
        }
        assert!(!text.contains("DUE"), "a run does not end so");
    }

    /// METRIC-2.
    #[test]
    fn labels_that_users_choose_are_bounded() {
        let metrics = Metrics::new();
        for number in 0..NAMES_MAX + 2 {
            metrics.count_runs_ended_in(&format!("n{number}"), "FAILED", 1);
        }
        let text = metrics.encode(&Sample::default(), Format::Classic);
        let failed =
            text.lines().filter(|line| line.contains("schedule_namespace") && line.contains("FAILED"));
        assert_eq!(failed.clone().count(), NAMES_MAX + 1);
        assert!(failed.clone().any(|line| line.contains(OTHER_NAMES) && line.ends_with(" 2")), "{text}");
    }

    #[test]
    fn every_metric_has_help_and_a_conventional_name() {
        let sample = Sample { process: Some(PROCESS), ..Sample::default() };
        let text = Metrics::new().encode(&sample, Format::OpenMetrics);
        let described: Vec<_> = text.lines().filter_map(|line| line.strip_prefix("# HELP ")).collect();
        assert!(described.len() > 15, "{described:?}");
        for line in described {
            let (name, help) = line.split_once(' ').unwrap();
            let is_ours = name.starts_with("belfry_") || name.starts_with("process_");
            assert!(is_ours && !name.ends_with("_total"), "{name}");
            assert!(help.ends_with('.') && !help.ends_with(".."), "{name}: {help}");
        }
    }
}
