//! A load of chains and items that fires every second, and the verdict of its witness file.
//!
//! ```text
//!   extract ─► load (items) ─► check ─► publish
//!   shards (items) ─► sum ────────────────┘
//! ```
//!
//! Each schedule and item must work all time exactly once, and only after the schedules that it names.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use belfry_sdk::executor::RunContext;
use belfry_sdk::{Client, Schedule, UnixMillis};

use crate::cluster::{Cluster, PATIENCE};
use crate::scenario::now_ms;

/// The handler of the runs. It appends their [`line()`] to the [`witness`].
pub const HANDLER: &str = "link";

struct Link {
    name: &'static str,
    after: &'static [&'static str],
    items: usize,
}

const LINKS: [Link; 6] = [
    Link { name: "extract", after: &[], items: 0 },
    Link { name: "shards", after: &[], items: 20 },
    Link { name: "load", after: &["extract"], items: 6 },
    Link { name: "sum", after: &["shards"], items: 0 },
    Link { name: "check", after: &["load"], items: 0 },
    Link { name: "publish", after: &["check", "sum"], items: 0 },
];

impl Link {
    /// The names under which its runs appear.
    fn names(&self) -> Vec<String> {
        match self.items {
            0 => vec![self.name.to_owned()],
            count => (0..count).map(|item| format!("{}@{item}", self.name)).collect(),
        }
    }

    fn schedule(&self) -> Schedule {
        let timed = match self.after {
            [] => Schedule::cron("* * * * * *"),
            [first, others @ ..] => others.iter().fold(Schedule::following(first), Schedule::after),
        };
        let schedule = timed.named(self.name).handler(HANDLER, &());
        match self.items {
            0 => schedule,
            count => schedule.each((0..count).map(|item| item.to_string())),
        }
    }
}

/// The witness file, which lies beside the journal.
pub fn witness(journal: &Path) -> PathBuf {
    journal.with_file_name("chain.txt")
}

/// The line of a run: its schedule or item, and its window.
pub fn line(run: &RunContext) -> String {
    format!("{} {} {}\n", run.run.schedule(), run.window_start.0, run.nominal_time.0)
}

/// The running load.
pub struct Chain {
    client: Client,
    witness: PathBuf,
}

impl Chain {
    /// Creates the schedules, and waits until each has run.
    pub async fn begin(cluster: &Cluster, journal: &Path) -> anyhow::Result<Self> {
        let chain = Self { client: cluster.client()?, witness: witness(journal) };
        for link in &LINKS {
            chain.client.ensure(link.schedule()).await?;
        }
        chain.wait_for_runs().await?;
        Ok(chain)
    }

    /// Waits until an instant after now has passed through all links.
    pub async fn wait_for_runs(&self) -> anyhow::Result<usize> {
        self.wait_until_worked(now_ms()).await
    }

    /// Ends the timings, and waits until the last instant has passed through all links. Returns the number of runs.
    pub async fn finish(self) -> anyhow::Result<usize> {
        let last = now_ms() / 1000 * 1000 + 3000;
        for link in LINKS.iter().filter(|link| link.after.is_empty()) {
            self.client.ensure(link.schedule().end(UnixMillis(last + 500)).allow_past()).await?;
        }
        self.wait_until_worked(last).await
    }

    async fn wait_until_worked(&self, instant: i64) -> anyhow::Result<usize> {
        let start = Instant::now();
        loop {
            let mut text = std::fs::read_to_string(&self.witness)?;
            // The last line may be half written.
            text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
            let worked = judge(&text)?;
            let mut names = LINKS.iter().flat_map(Link::names);
            let Some(behind) = names.find(|name| worked.get(&**name) < Some(&instant)) else {
                return Ok(text.lines().count());
            };
            ensure!(start.elapsed() < PATIENCE, "{behind} does not get to {instant}: {worked:?}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

/// Checks the lines of a witness file. Returns the instant up to which each schedule or item has worked.
fn judge(text: &str) -> anyhow::Result<BTreeMap<&str, i64>> {
    let mut worked = BTreeMap::new();
    for line in text.lines() {
        let [name, start, end] = line.split(' ').collect::<Vec<_>>()[..] else {
            bail!("malformed line {line:?}")
        };
        let (start, end): (i64, i64) = (start.parse()?, end.parse()?);
        let former = worked.insert(name, end).unwrap_or(start);
        ensure!(former <= start, "PERIOD-1: `{line}` repeats time up to {former}");
        ensure!(former == start, "PERIOD-2: `{line}` leaves out the time since {former}");
        let Some(link) = LINKS.iter().find(|link| name.split('@').next() == Some(link.name)) else {
            bail!("`{line}` is of an unknown schedule")
        };
        for other in LINKS.iter().filter(|other| link.after.contains(&other.name)).flat_map(Link::names) {
            ensure!(worked.get(&*other) >= Some(&end), "AFTER-1: `{line}` ran before {other}");
        }
    }
    Ok(worked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_that_is_doubled_lost_or_early_is_noticed() {
        let good = "extract 0 1\nload@0 0 1\nextract 1 3\n";
        assert_eq!(judge(good).unwrap(), [("extract", 3), ("load@0", 1)].into());
        for (line, problem) in [
            ("extract 2 3", "repeats"),
            ("load@0 2 3", "leaves out"),
            ("load@0 1 4", "before extract"),
            ("check 0 1", "before load@1"),
        ] {
            assert!(judge(&format!("{good}{line}")).unwrap_err().to_string().contains(problem), "{line}");
        }
    }
}
