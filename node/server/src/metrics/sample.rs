//! The values that are read for a scrape, because the log, the state and the system know them anyway.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use belfry_core::liveness::Fault;
use belfry_diagnosis::now::CauseLabels;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

use super::{Label, Selected, gauge};
use crate::process::{DiskRoom, ProcessUsage};

/// The values that are read for a scrape.
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// The term that this node is in.
    pub term: u64,
    /// True if this node leads.
    pub is_leader: bool,
    /// True if this node knows a leader.
    pub has_leader: bool,
    /// The last entry of its log.
    pub last_log_index: u64,
    /// The last entry that it knows to be committed.
    pub committed_index: u64,
    /// The last entry that it has applied.
    pub applied_index: u64,
    /// The last entry in its durable checkpoint.
    pub checkpoint_index: u64,
    /// The last entry that is gone from its log.
    pub purged_index: u64,
    /// Bytes of the entries appended to its log since its start.
    pub log_appended_bytes: u64,
    /// Schedules that are not deleted.
    pub schedules: u64,
    /// Rows of the ledger by state.
    pub runs: BTreeMap<&'static str, u64>,
    /// Rows that the ledger keeps.
    pub rows_max: u64,
    /// Age of the oldest instant that has no row, in seconds.
    pub ledger_behind_seconds: f64,
    /// By pool, the time for which its oldest run has waited, in seconds.
    pub oldest_waiting_seconds: BTreeMap<String, f64>,
    /// Schedules by what they do next.
    pub schedules_by_state: Vec<(&'static str, u64)>,
    /// By namespace, the schedules that have each fault.
    pub liveness: BTreeMap<String, [u64; Fault::ALL.len()]>,
    /// By namespace, the schedules with owed periods that need a person.
    pub owing: BTreeMap<String, u64>,
    /// The counts of causes. Empty unless this node leads.
    pub attention: BTreeMap<CauseLabels, u64>,
    /// The schedules that have metrics of their own.
    pub selected: Arc<Selected>,
    /// Seconds by which this node's clock is ahead of the median of all. `None` before the first comparison.
    pub clock_ahead_seconds: Option<f64>,
    /// The time at which the last snapshot was saved, in seconds since 1970.
    pub snapshot_saved_seconds: Option<f64>,
    /// The end of the certificate in `security.tls_dir`, in seconds since 1970.
    pub certificate_end_seconds: Option<f64>,
    /// By member that answers, the time from a question to its answer in seconds.
    pub round_trip_seconds: BTreeMap<String, f64>,
    /// Durations of the syncs of the log: upper bounds in seconds with their counts, the last one without
    /// a bound, and the sum in seconds.
    pub log_syncs: (Vec<(f64, u64)>, f64),
    /// CPU and memory of the process. `None` if the system does not tell it.
    pub process: Option<ProcessUsage>,
    /// Room on the disk of the data folder. `None` if the system does not tell it.
    pub disk: Option<DiskRoom>,
}

impl Collector for Sample {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let to = &mut encoder;
        for (name, help, value) in [
            ("raft_term", "Term that this node is in.", self.term),
            ("raft_is_leader", "1 if this node leads.", self.is_leader.into()),
            ("raft_has_leader", "1 if this node knows a leader.", self.has_leader.into()),
            ("raft_last_log_index", "Last entry of this node's log.", self.last_log_index),
            ("raft_committed_index", "Last entry known to be committed.", self.committed_index),
            ("raft_applied_index", "Last entry applied to the state.", self.applied_index),
            ("raft_checkpoint_index", "Last entry in the durable checkpoint.", self.checkpoint_index),
            ("raft_purged_index", "Last entry that is gone from this node's log.", self.purged_index),
            (
                "raft_apply_lag",
                "Entries committed and not yet applied.",
                self.committed_index.saturating_sub(self.applied_index),
            ),
            ("schedules", "Schedules that are not deleted.", self.schedules),
            (
                "rows_max",
                "Rows that the ledger keeps (retention.rows_max, or as many as fit).",
                self.rows_max,
            ),
        ] {
            one(to, name, help, ConstGauge::new(gauge(value)))?;
        }
        if let Some(DiskRoom { free_bytes, size_bytes }) = self.disk {
            let help = "Free space on the disk of the data directory.";
            one(to, "data_free_bytes", help, ConstGauge::new(gauge(free_bytes)))?;
            let help = "Size of the disk of the data directory.";
            one(to, "data_size_bytes", help, ConstGauge::new(gauge(size_bytes)))?;
        }
        if let Some(ahead) = self.clock_ahead_seconds {
            let help =
                "How far this node's clock is ahead of the median of all nodes' clocks; behind is negative.";
            one(to, "clock_ahead_seconds", help, ConstGauge::new(ahead))?;
        }
        let help = "Time at which the last snapshot was saved, in seconds since 1970.";
        optional(to, "snapshot_saved_timestamp_seconds", help, self.snapshot_saved_seconds)?;
        let help = "End of the certificate in security.tls_dir, in seconds since 1970.";
        optional(to, "certificate_expiry_timestamp_seconds", help, self.certificate_end_seconds)?;
        let help = "Age of the oldest instant that has no row yet. Beyond seconds, nothing fires.";
        one(to, "ledger_behind_seconds", help, ConstGauge::new(self.ledger_behind_seconds))?;
        let help = "Bytes of the entries appended to this node's log.";
        one(to, "raft_log_bytes", help, ConstCounter::new(self.log_appended_bytes))?;
        self.families(to)?;
        self.selected.encode(to)?;

        let (buckets, sum) = &self.log_syncs;
        let count = buckets.iter().map(|(_, count)| count).sum();
        let help = "Duration of each sync of the log to disk.";
        to.encode_descriptor("log_sync_seconds", help, None, MetricType::Histogram)?
            .encode_histogram::<Label>(*sum, count, buckets, None)
    }
}

impl Sample {
    fn families(&self, to: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let by_state = |counts: &mut dyn Iterator<Item = (&'static str, u64)>| -> Vec<_> {
            counts.map(|(state, count)| ([("state", state)], ConstGauge::new(gauge(count)))).collect()
        };
        let runs = &mut self.runs.iter().map(|(state, count)| (*state, *count));
        family(to, "runs", "Rows of the ledger by state.", by_state(runs))?;
        let help =
            "Schedules by state at the last liveness check: active, paused, or idle (no future instant).";
        let schedules = &mut self.schedules_by_state.iter().copied();
        family(to, "schedules_by_state", help, by_state(schedules))?;

        let seconds = |label: &'static str, all: &BTreeMap<String, f64>| -> Vec<_> {
            all.iter().map(|(name, value)| ([(label, name.clone())], ConstGauge::new(*value))).collect()
        };
        let help = "Time for which the oldest run of a pool has waited though it may begin. \
                    A pool without any has no line.";
        let waiting = seconds("pool", &self.oldest_waiting_seconds);
        family(to, "oldest_waiting_seconds", help, waiting)?;
        let help = "Round-trip time from this node to each member that answers.";
        family(to, "peer_round_trip_seconds", help, seconds("peer", &self.round_trip_seconds))?;

        for fault in Fault::ALL {
            let (name, help) =
                (format!("schedules_{}", fault.name()), format!("{}, by namespace.", fault.description()));
            let counted = self.liveness.iter().map(|(namespace, counts)| {
                // Operators of Prometheus give `namespace` to the target, and rename ours.
                let namespace = namespace.as_str();
                let labels = [("namespace", namespace), ("schedule_namespace", namespace)];
                (labels, ConstGauge::new(gauge(counts[fault as usize])))
            });
            family(to, &name, &help, counted)?;
        }
        let causes = self.attention.iter().map(|(counted, count)| {
            let labels = [
                ("cause", counted.cause.as_str_name()),
                ("schedule_namespace", counted.namespace.as_str()),
                ("urgent", if counted.is_urgent { "true" } else { "false" }),
            ];
            (labels, ConstGauge::new(gauge(*count)))
        });
        let help = "Schedules, nodes or channels that need attention, by cause. Only the leader has lines.";
        family(to, "attention", help, causes)?;
        let owing = self.owing.iter().map(|(namespace, count)| {
            ([("schedule_namespace", namespace.as_str())], ConstGauge::new(gauge(*count)))
        });
        family(to, "schedules_owing", "Schedules with owed periods that need attention, by namespace.", owing)
    }
}

/// CPU and memory of a process. Their metrics have the names that all programs use, without our prefix.
#[derive(Clone, Copy, Debug)]
pub(super) struct OfProcess(pub(super) ProcessUsage);

impl Collector for OfProcess {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let to = &mut encoder;
        let ProcessUsage { cpu, resident_bytes, started_at, open_files, open_files_max } = self.0;
        let help = "User and system CPU time since the start of the process.";
        one(to, "process_cpu_seconds", help, ConstCounter::new(cpu.as_secs_f64()))?;
        if let Some(started_at) = started_at {
            let help = "Start of the process, in seconds since 1970.";
            one(to, "process_start_time_seconds", help, ConstGauge::new(started_at.as_secs_f64()))?;
        }
        for (name, help, value) in [
            ("process_resident_memory_bytes", "Resident memory of the process.", resident_bytes),
            ("process_open_fds", "Files and connections that the process has open.", open_files),
            ("process_max_fds", "Files and connections that the process may have open.", open_files_max),
        ] {
            if let Some(value) = value {
                one(to, name, help, ConstGauge::new(gauge(value)))?;
            }
        }
        Ok(())
    }
}

/// Writes a metric without labels.
pub(super) fn one(
    to: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    metric: impl EncodeMetric,
) -> fmt::Result {
    metric.encode(to.encode_descriptor(name, help, None, metric.metric_type())?)
}

/// Writes a gauge that may have no value. Its help is there all the same.
fn optional(to: &mut DescriptorEncoder<'_>, name: &str, help: &str, value: Option<f64>) -> fmt::Result {
    let encoder = to.encode_descriptor(name, help, None, MetricType::Gauge)?;
    value.map_or(Ok(()), |value| ConstGauge::new(value).encode(encoder))
}

/// Writes a gauge for each set of labels.
pub(super) fn family<L: EncodeLabelSet>(
    to: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    metrics: impl IntoIterator<Item = (L, impl EncodeMetric)>,
) -> fmt::Result {
    let mut family = to.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for (labels, metric) in metrics {
        metric.encode(family.encode_family(&labels)?)?;
    }
    Ok(())
}
