//! The record of a simulation: the trace, the starts of executors, the faults and the violations. All hosts
//! share one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_server::raft::{Leadership, Replica};
use tokio_util::sync::CancellationToken;

use crate::witness::Witness;

/// Most violations that are kept: one may repeat itself at every look.
const VIOLATIONS_MAX: usize = 50;

/// The record. Clones share its content.
#[derive(Clone, Default)]
pub struct Record(Arc<Mutex<Inner>>);

/// The error that the record is locked.
#[derive(Clone, Copy, Debug)]
pub struct Busy;

/// A start of user code, as its executor saw it. Every promise about starts is checked against these.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Start {
    /// The run's name.
    pub run: String,
    /// The number of the attempt.
    pub attempt: u32,
    /// The fencing token of its lease.
    pub token: u64,
    /// The executor.
    pub executor: String,
    /// The time of the start, since the beginning of the simulation.
    pub at: Duration,
    /// A log index: a replica that has applied it knows the lease.
    pub index: u64,
}

/// An end of user code that its executor had to report.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct End {
    /// The host of the executor, and the number of its process there.
    pub life: (String, u64),
    /// The time of the end.
    pub at: Duration,
}

/// The content of the record.
#[derive(Default)]
pub struct Inner {
    hash: u64,
    lines: u64,
    /// The text of the trace, kept only on request.
    kept: Option<String>,
    /// Simulated time since the beginning, set by the loop.
    pub now: Duration,
    /// The true time, set by the loop.
    pub true_now: UnixMillis,
    /// The latest time that the clock of any node has shown, set by the loop.
    pub latest_clock: UnixMillis,
    /// The highest log index that any replica has ever applied.
    pub newest_index: u64,
    /// Every start of user code, in order.
    pub starts: Vec<Start>,
    /// Runs that were ended before they began or between two attempts, with the time of the acknowledgement.
    pub cancelled: BTreeMap<String, Duration>,
    /// The values of parameters that were seen first, by the name of a trigger without its suffix.
    pub values: BTreeMap<(String, &'static str), String>,
    /// The schedules whose repair an operator has asked for.
    pub repaired: BTreeSet<String>,
    /// Ends of user code, by the token of its lease.
    pub ends: BTreeMap<u64, End>,
    /// The number of the last process on each host of a node or an executor, from 1 on.
    pub lives: BTreeMap<String, u64>,
    /// The time at which all faults ended, if they have.
    pub healed_at: Option<Duration>,
    /// The number of events of each kind.
    pub counts: BTreeMap<&'static str, u64>,
    /// Violations, in order of time.
    pub violations: Vec<String>,
    /// The replicas of the nodes that run.
    pub replicas: BTreeMap<u64, Replica>,
    /// The times at which a node began to lead.
    pub reigns: Vec<Duration>,
    /// Nodes whose process has ended by itself, with the reasons.
    pub exited: BTreeMap<String, String>,
    /// The present phase of the simulation.
    pub phase: Phase,
    /// The number of slow links.
    pub slow_links: usize,
    /// The number of users that have finished.
    pub users_done: usize,
    /// The work that executors did for the schedules of operators.
    pub witness: Witness,
    /// Is cancelled when the cluster is destroyed and restored, or its folders are set back.
    pub restored: CancellationToken,
    /// True once the folders were set back. The cluster keeps its members then.
    pub is_set_back: bool,
    /// True until the cluster has noticed that. No executor dies meanwhile, because it may have the only proof.
    pub awaits_proof: bool,
}

impl Inner {
    /// Returns true if a restore has founded a new cluster on the first node.
    #[must_use]
    pub fn is_founded_anew(&self) -> bool {
        self.restored.is_cancelled() && !self.is_set_back
    }
}

/// The phases, in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub enum Phase {
    /// Faults happen, and only safety is required.
    #[default]
    Safety,
    /// Faults have ended, and users finish their requests.
    Heal,
    /// All due work must come to its end within the bound.
    Progress,
}

impl Record {
    /// A record that keeps the text of its trace.
    #[must_use]
    pub fn keeping_text() -> Self {
        let record = Self::default();
        record.lock().kept = Some(String::new());
        record
    }

    /// Locks the record. The lock is never held across an await.
    pub fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the record unless it is locked already: for the last words of a process.
    pub fn try_lock(&self) -> Result<MutexGuard<'_, Inner>, Busy> {
        self.0.try_lock().map_err(|_| Busy)
    }

    /// Adds an event on the current host to the trace.
    pub fn trace(&self, what: impl AsRef<str>) {
        let at = turmoil::sim_elapsed();
        self.lock().trace_at(at, what.as_ref());
    }

    /// Counts an event that a simulation must have seen.
    pub fn count(&self, what: &'static str) {
        *self.lock().counts.entry(what).or_default() += 1;
    }

    /// Notes that a node's process has ended by itself.
    pub fn exited(&self, node: u64, why: &str) {
        let mut record = self.lock();
        if let Some(replica) = record.replicas.remove(&node) {
            // Note its index: other hosts may know of its entries before the next step.
            record.newest_index = record.newest_index.max(replica.read_at(|at, _| at.index));
        }
        record.exited.insert(crate::node::host(node), why.to_owned());
    }

    /// Adds a violation.
    pub fn violation(&self, invariant: &str, what: impl AsRef<str>) {
        self.lock().violation(invariant, what.as_ref());
    }
}

impl Inner {
    /// Adds a line to the trace.
    pub fn trace_at(&mut self, at: Option<Duration>, what: &str) {
        let at = at.unwrap_or(self.now);
        let line = format!("{:>10.3} {what}\n", at.as_secs_f64());
        // FNV-1a, over the whole trace.
        let start = if self.lines == 0 { 0xCBF2_9CE4_8422_2325 } else { self.hash };
        self.hash = line
            .bytes()
            .fold(start, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01B3));
        self.lines += 1;
        if let Some(kept) = &mut self.kept {
            kept.push_str(&line);
        }
    }

    /// Adds a violation.
    pub fn violation(&mut self, invariant: &str, what: &str) {
        let said = format!("{invariant}: {what}");
        if self.violations.len() < VIOLATIONS_MAX && !self.violations.contains(&said) {
            let now = self.now;
            self.trace_at(Some(now), &format!("VIOLATION {said}"));
            self.violations.push(said);
        }
    }

    /// The nodes that claim to lead, each with its term.
    pub fn leaders(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        self.replicas.iter().filter_map(|(node, replica)| match &*replica.leadership().borrow() {
            Leadership::Leader { term } => Some((*node, *term)),
            Leadership::Follower { .. } => None,
        })
    }

    /// The hash of the trace, and its length.
    #[must_use]
    pub fn fingerprint(&self) -> (u64, u64) {
        (self.hash, self.lines)
    }

    /// The trace, if it was kept.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        self.kept.as_deref()
    }

    /// The counts as one line.
    #[must_use]
    pub fn counted(&self) -> String {
        let mut line = String::new();
        for (what, count) in &self.counts {
            let _ = write!(line, "{}{what}={count}", if line.is_empty() { "" } else { " " });
        }
        line
    }
}
