//! Measures the CPU that a number of things costs, so that ten times as many can be compared with it.

use anyhow::Context as _;
use belfry_tests::cluster::Cluster;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

use super::chains::Chains;

/// A kind of thing of which a cluster may have many.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Thing {
    /// A schedule that is created, runs once, has its row read, and is deleted.
    Schedule,
    /// An executor that connects, takes its part of a storm, and leaves.
    Executor {
        /// Runs that it takes at once.
        slots: u32,
        /// Its part of the storm.
        runs: u64,
    },
    /// A namespace with limits, and a schedule in it.
    Namespace,
    /// A calendar, and a schedule that uses it.
    Calendar,
    /// A pool with limits, and a schedule that uses it.
    Pool,
    /// A line of a crontab that is imported. Half of the lines were imported before.
    Line,
    /// A link of a chain that is created and runs once.
    Link,
    /// An item that is edited and runs, and that other schedules wait for.
    Item,
    /// An item that fails and is repaired.
    Repair,
    /// A schedule in a set that an owner declares.
    Declared,
}

impl Thing {
    /// The name of many of them.
    pub fn plural(self) -> String {
        let name = match self {
            Self::Schedule => "schedules with their rows",
            Self::Executor { slots, .. } => return format!("executors ({slots}-slot)"),
            Self::Namespace => "namespaces",
            Self::Calendar => "calendars",
            Self::Pool => "pools",
            Self::Line => "lines of an import",
            Self::Link => "links",
            Self::Item => "items",
            Self::Repair => "repaired items",
            Self::Declared => "declared schedules",
        };
        name.to_owned()
    }

    /// The seconds of CPU that the command line and the nodes spend on `count` of these.
    ///
    /// The nodes are stopped at the end, so that the cost always has the checkpoint of all changes.
    pub async fn cost(self, count: u64, mut cluster: Cluster, nodes: u64) -> anyhow::Result<f64> {
        let nodes: Vec<_> = (1..=nodes).collect();
        let mut before = cpu_of_ended_children()?;
        for id in &nodes {
            before += cluster.metric(*id, "process_cpu_seconds_total").await.context("a node is silent")?;
        }
        self.make(count, &cluster, &nodes).await?;
        for id in &nodes {
            cluster.stop_node(*id).await?;
        }
        let cost = cpu_of_ended_children()? - before;
        eprintln!("   {cost:.2} s of CPU for {count} {}", self.plural());
        Ok(cost)
    }

    /// Makes `count` of these, and uses them.
    async fn make(self, count: u64, cluster: &Cluster, nodes: &[u64]) -> anyhow::Result<()> {
        let chains = Chains { cluster, nodes };
        let words = |line: &str| line.split(' ').map(str::to_owned).collect::<Vec<_>>();
        let reading =
            |command: &str, count: u64, entry: &dyn Fn(u64) -> String| -> std::io::Result<Vec<String>> {
                let file = cluster.folder().join(format!("input-{count}"));
                std::fs::write(&file, (0..count).map(entry).collect::<String>())?;
                Ok([words(command), vec![file.display().to_string()]].concat())
            };
        let applying =
            |entry: &dyn Fn(u64) -> String| reading("apply --file", count, entry).map(|apply| vec![apply]);
        let commands = match self {
            Self::Link => return chains.links(count).await,
            Self::Item => return chains.items(count).await,
            Self::Repair => return chains.repair(count).await,
            Self::Declared => return chains.declare(count).await,
            Self::Schedule => Ok(vec![words(&format!("bench storm --due {count}"))]),
            Self::Executor { slots, runs } => {
                let due = count * runs;
                Ok(vec![words(&format!("bench storm --due {due} --executors {count} --slots {slots}"))])
            }
            Self::Namespace => applying(&|number| {
                let namespace = format!("---\nkind: Namespace\nname: n{number}\nrunning_max: 2\n");
                namespace + &schedule(number, &format!("namespace: n{number}"), "")
            }),
            Self::Calendar => applying(&|number| {
                let calendar = format!("---\nkind: Calendar\nname: c{number}\ndays: ['*-12-25']\n");
                calendar
                    + &schedule(number, "", &format!("calendars: [{{calendar: c{number}, mode: EXCLUDE}}]"))
            }),
            Self::Pool => applying(&|number| {
                let pool = format!("---\nkind: Pool\nname: p{number}\nslots: 2\n");
                pool + &schedule(number, &format!("pool: p{number}"), "")
            }),
            Self::Line => {
                let line = |number| format!("{} 3 1 1 * /bin/echo {number}\n", number % 60);
                let import = |count| reading("import crontab --tz UTC --apply", count, &line);
                [count.div_ceil(2), count].into_iter().map(import).collect()
            }
        };
        for arguments in commands? {
            cluster.cli(nodes, &arguments.iter().map(String::as_str).collect::<Vec<_>>()).await?.ok()?;
        }
        Ok(())
    }
}

/// The document of a schedule that is due once a year, with a further field of its own and one of its timing.
fn schedule(number: u64, field: &str, of_timing: &str) -> String {
    format!(
        "---
kind: Schedule
name: s{number}
{field}
target: {{command: {{argv: [/bin/true]}}}}
timing:
  include: [{{cron: {{expression: 0 3 1 1 *}}}}]
  {of_timing}
"
    )
}

/// Seconds of CPU of the child processes that have ended and were waited for.
fn cpu_of_ended_children() -> nix::Result<f64> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    Ok((usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6)
}
