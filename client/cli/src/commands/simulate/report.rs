//! The report on a simulated outage, as a document and on one screen.

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_core::definition::MisfirePolicy;
use belfry_timing::format_duration;
use serde::Serialize;

use super::Downtime;
use super::outage::{Affected, InstantCounts, Simulated};
use crate::names;
use crate::output::view::Instant;
use crate::output::{Cell, Printer, Table, Tone};

/// Schedules and lines of the histogram on the screen.
const SCHEDULES_SHOWN: usize = 10;
const LINES_SHOWN: usize = 12;
/// Characters of the longest bar.
const BAR: u64 = 40;

/// The report on a simulated outage.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    start_time: Instant,
    end_time: Instant,
    budget: u32,
    #[serde(skip)]
    run_time: Duration,
    /// The number of schedules that were read.
    schedule_count: u64,
    total: InstantCounts,
    pools: Vec<Pool>,
    recovery: RecoveryView,
    schedules: Vec<Schedule>,
}

#[derive(Debug, Serialize)]
struct Pool {
    pool: String,
    #[serde(flatten)]
    fate: InstantCounts,
}

#[derive(Debug, Serialize)]
struct Schedule {
    name: String,
    pool: String,
    misfire: String,
    missed: u64,
    run: u64,
    merged: u64,
    skipped: u64,
    expired: u64,
    #[serde(skip_serializing_if = "is_zero")]
    waiting: u64,
}

#[derive(Debug, Serialize)]
struct RecoveryView {
    starts: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_start_after: Option<String>,
    /// Starts of recovery in each minute after the cluster is back.
    starts_per_minute: Vec<u64>,
}

impl Report {
    pub(super) fn new(
        span: Downtime,
        (budget, run_time): (u32, Duration),
        schedule_count: u64,
        simulated: Simulated,
    ) -> Self {
        let mut total = InstantCounts::default();
        let mut pools = BTreeMap::<String, InstantCounts>::new();
        for affected in &simulated.affected {
            total.add(affected.fate);
            pools.entry(affected.pool.clone()).or_default().add(affected.fate);
        }
        let schedule = |Affected { name, pool, misfire, fate }| Schedule {
            misfire: in_words(misfire),
            name,
            pool,
            missed: fate.missed,
            run: fate.run,
            merged: fate.merged,
            skipped: fate.skipped,
            expired: fate.expired,
            waiting: fate.waiting,
        };
        let mut schedules: Vec<_> = simulated.affected.into_iter().map(schedule).collect();
        // Show the schedules with most runs first.
        schedules.sort_by(|a, b| (b.run, b.missed, &a.name).cmp(&(a.run, a.missed, &b.name)));
        Self {
            start_time: Instant(span.from),
            end_time: Instant(span.until),
            budget,
            run_time,
            schedule_count,
            total,
            pools: pools.into_iter().map(|(pool, fate)| Pool { pool, fate }).collect(),
            recovery: RecoveryView {
                starts: simulated.starts.iter().sum(),
                last_start_after: simulated.last_start.map(format_duration),
                starts_per_minute: simulated.starts,
            },
            schedules,
        }
    }

    /// The schedules that miss anything, one per line.
    pub(super) fn names(&self) -> String {
        self.schedules.iter().map(|schedule| schedule.name.as_str()).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn screen(&self, printer: &Printer) -> String {
        let mut screen = printer.facts(self.facts());
        if self.schedules.is_empty() {
            return screen;
        }
        screen.push('\n');
        screen.push_str(&self.pool_table(printer));
        screen.push('\n');
        screen.push_str(&self.schedule_table(printer));
        if !self.recovery.starts_per_minute.is_empty() {
            screen.push('\n');
            screen.push_str(&self.histogram(printer));
        }
        screen
    }

    fn facts(&self) -> Vec<(&'static str, Cell)> {
        let total = &self.total;
        let outage = long(self.end_time.0.abs_diff(self.start_time.0));
        let mut facts: Vec<(&'static str, Cell)> = vec![
            ("Outage", format!("{outage}, from {} to {}", self.start_time, self.end_time).into()),
            ("Schedules", format!("{} of {} miss instants", total.schedules, self.schedule_count).into()),
            (
                "Instants",
                format!(
                    "{} missed: {} run, {} merged into those, {} skipped, {} expired",
                    total.missed, total.run, total.merged, total.skipped, total.expired
                )
                .into(),
            ),
        ];
        let recovery = match &self.recovery.last_start_after {
            Some(after) => {
                format!(
                    "{} start(s), at most {} a second, the last after {after}",
                    self.recovery.starts, self.budget
                )
            }
            None => "none".to_owned(),
        };
        facts.push(("Recovery", recovery.into()));
        if total.on_time > 0 {
            facts.push((
                "On time",
                format!("{} other start(s), less than a minute late", total.on_time).into(),
            ));
        }
        if total.waiting > 0 {
            let waiting = format!("{} run(s), for work that another schedule has not done", total.waiting);
            facts.push(("Still waiting", waiting.into()));
        }
        let run_time = format_duration(self.run_time);
        let assumed = format!("enough executors and free slots in every pool; a run takes {run_time}");
        facts.push(("Assumed", assumed.into()));
        facts
    }

    fn pool_table(&self, printer: &Printer) -> String {
        let row = |pool: &Pool| {
            let fate = &pool.fate;
            let counts = [fate.schedules, fate.missed, fate.run, fate.merged, fate.skipped, fate.expired];
            let mut row: Vec<Cell> = vec![pool.pool.as_str().into()];
            row.extend(counts.map(|count| Cell::from(count.to_string())));
            row
        };
        let headers = vec!["POOL", "SCHEDULES", "MISSED", "RUN", "MERGED", "SKIPPED", "EXPIRED"];
        printer.lay_out(&mut Table::new(headers), &self.pools.iter().map(row).collect::<Vec<_>>())
    }

    fn schedule_table(&self, printer: &Printer) -> String {
        let shown = if printer.is_wide() { self.schedules.len() } else { SCHEDULES_SHOWN };
        let row = |schedule: &Schedule| {
            let counts = [schedule.missed, schedule.run, schedule.merged, schedule.skipped, schedule.expired];
            let mut row: Vec<Cell> = vec![names::shown(&schedule.name).into()];
            row.extend(counts.map(|count| Cell::from(count.to_string())));
            row.push(schedule.misfire.as_str().into());
            row
        };
        let headers = vec!["SCHEDULE", "MISSED", "RUN", "MERGED", "SKIPPED", "EXPIRED", "POLICY"];
        let rows: Vec<_> = self.schedules.iter().take(shown).map(row).collect();
        let mut table = printer.lay_out(&mut Table::new(headers), &rows);
        if self.schedules.len() > rows.len() {
            table.push_str(&format!("… and {} more: -o wide\n", self.schedules.len() - rows.len()));
        }
        table
    }

    fn histogram(&self, printer: &Printer) -> String {
        let minutes = &self.recovery.starts_per_minute;
        let per_line = minutes.len().div_ceil(LINES_SHOWN);
        let lines: Vec<u64> = minutes.chunks(per_line).map(|chunk| chunk.iter().sum()).collect();
        let most = lines.iter().copied().max().unwrap_or(0).max(1);
        let row = |(index, starts): (usize, &u64)| -> Vec<Cell> {
            let bar = "#".repeat(usize::try_from((starts * BAR).div_ceil(most)).expect("it is short"));
            let minute = format!("{}m", index * per_line);
            vec![minute.into(), starts.to_string().into(), Cell::new(bar, Tone::Open)]
        };
        let rows: Vec<_> = lines.iter().enumerate().map(row).collect();
        printer.lay_out(&mut Table::new(vec!["AFTER", "STARTS", ""]), &rows)
    }
}

fn in_words(misfire: MisfirePolicy) -> String {
    match misfire {
        MisfirePolicy::Coalesce => "COALESCE".to_owned(),
        MisfirePolicy::Skip { window } => format!("SKIP after {}", format_duration(window)),
        MisfirePolicy::FireAll { window, count_max } => {
            format!("FIRE_ALL {count_max} of {}", format_duration(window))
        }
    }
}

pub(super) fn is_zero(count: &u64) -> bool {
    *count == 0
}

fn long(millis: u64) -> String {
    format_duration(Duration::from_millis(millis))
}
