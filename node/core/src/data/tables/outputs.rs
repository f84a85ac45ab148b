//! The reports of one namespace, and its runs that have output, by schedule. Retention takes from the namespace
//! and the schedule that keep most, so that none pushes out the output of another.

use std::collections::{BTreeMap, BTreeSet};

use super::RunIdSet;
use crate::data::ids::{RunId, ScheduleId};
use crate::data::run::Report;

/// The reports that one namespace keeps.
#[derive(Clone, Default)]
pub(crate) struct Reports {
    pub(crate) bytes: u64,
    pub(crate) runs: RunIdSet,
    pub(crate) outputs: Outputs,
}

impl Reports {
    pub(crate) fn insert(&mut self, schedule: ScheduleId, run: RunId, report: &Report) {
        if self.runs.insert(run) {
            self.bytes += report.weight_bytes();
            self.outputs.insert(schedule, run, report.output_tail.len());
        }
    }

    pub(crate) fn remove(&mut self, schedule: ScheduleId, run: RunId, report: &Report) {
        if self.runs.remove(&run) {
            self.bytes -= report.weight_bytes();
            self.outputs.remove(schedule, run, report.output_tail.len());
        }
    }
}

/// The runs whose output is kept. It follows from the reports.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(crate) struct Outputs {
    runs: BTreeSet<(ScheduleId, RunId)>,
    bytes: BTreeMap<ScheduleId, u64>,
    /// Schedules by the bytes that they keep.
    by_size: BTreeSet<(u64, ScheduleId)>,
    bytes_in_all: u64,
}

impl Outputs {
    fn insert(&mut self, schedule: ScheduleId, run: RunId, bytes: usize) {
        if bytes > 0 && self.runs.insert((schedule, run)) {
            self.bytes_in_all += bytes as u64;
            self.resize(schedule, |sum| sum + bytes as u64);
        }
    }

    fn remove(&mut self, schedule: ScheduleId, run: RunId, bytes: usize) {
        if self.runs.remove(&(schedule, run)) {
            self.bytes_in_all -= bytes as u64;
            self.resize(schedule, |sum| sum - bytes as u64);
        }
    }

    fn resize(&mut self, schedule: ScheduleId, change: impl FnOnce(u64) -> u64) {
        let former = self.bytes.remove(&schedule).unwrap_or(0);
        self.by_size.remove(&(former, schedule));
        let sum = change(former);
        if sum > 0 {
            self.bytes.insert(schedule, sum);
            self.by_size.insert((sum, schedule));
        }
    }

    /// The bytes of all outputs.
    pub(crate) fn bytes_in_all(&self) -> u64 {
        self.bytes_in_all
    }

    /// Schedules with the bytes that they keep, the greatest first.
    pub(crate) fn largest(&self) -> impl Iterator<Item = (u64, ScheduleId)> + '_ {
        self.by_size.iter().rev().copied()
    }

    /// Runs of a schedule that have output, oldest first.
    pub(crate) fn of(&self, schedule: ScheduleId) -> impl Iterator<Item = RunId> + '_ {
        self.runs.range((schedule, RunId(0))..=(schedule, RunId(u64::MAX))).map(|(_, run)| *run)
    }
}
