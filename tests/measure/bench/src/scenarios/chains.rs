//! The work of the group `tenfold` on links, items, repairs and declared sets.
//!
//! An executor in this process is the witness: each case checks that the right runs started, once and in order.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use belfry_sdk::executor::{Executor, Outcome, RunContext};
use belfry_tests::cluster::{Cluster, PATIENCE};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::instant::{now_ms, rfc_3339};

/// Links of one schedule in a chain: to the first schedule, and to those just before it.
const LINKS: u64 = 10;
/// Schedules that wait for each period of the items. As many wait for their failure.
const DOWNSTREAM: u64 = 10;
/// Instants at which all items run. A single one costs too little to be measured.
const INSTANTS: u64 = 3;
/// Owners that declare a set each, in two versions.
const OWNERS: u64 = 10;
/// Time from an edit to the instant that it adds. An edit of 10 000 items takes a part of a second.
const LEAD_MS: i64 = 3000;
/// Slots of the witness.
const SLOTS: u32 = 256;
/// Its handlers.
const SUCCEEDS: &str = "succeeds";
const FAILS: &str = "fails";

/// A cluster, and the nodes that the command line calls.
pub(super) struct Chains<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) nodes: &'a [u64],
}

impl Chains<'_> {
    /// Creates a chain that is both deep and wide, and runs it.
    pub(super) async fn links(&self, count: u64) -> anyhow::Result<()> {
        let names = numbered("s", count.div_ceil(LINKS));
        let documents = chain(&names, SUCCEEDS);
        self.apply(&documents, "").await?;
        self.apply(&[due_soon(documents[0].clone())], "").await?;
        self.witness(&names.chunks(1).collect::<Vec<_>>()).await?;
        self.cli("report").await
    }

    /// Creates items and their downstream schedules, and edits and runs them a few times.
    pub(super) async fn items(&self, count: u64) -> anyhow::Result<()> {
        let fan = Fan::of(count);
        self.apply(&fan.documents(), "").await?;
        for _ in 0..INSTANTS {
            self.apply(&[due_soon(fan.group(SUCCEEDS))], "").await?;
            self.witness(&[&fan.items, &fan.closing]).await?;
        }
        self.cli("report").await
    }

    /// Lets all items fail and then succeed, and repairs the first instant. Only the strict links make its owed periods press.
    pub(super) async fn repair(&self, count: u64) -> anyhow::Result<()> {
        let fan = Fan::of(count);
        self.apply(&fan.documents(), "").await?;
        self.apply(&[due_soon(fan.group(FAILS))], "").await?;
        self.witness(&[&fan.items, &fan.undoing]).await?;
        self.apply(&[due_soon(fan.group(SUCCEEDS))], "").await?;
        self.witness(&[&fan.items, &fan.closing]).await?;
        self.cli("repair --reason benchmark --yes").await?;
        self.witness(&[&fan.items, &fan.closing]).await?;
        self.cli("report").await
    }

    /// Declares chains with a handler that fails, and then with one that succeeds. Runs the last of them.
    pub(super) async fn declare(&self, count: u64) -> anyhow::Result<()> {
        let mut names = Vec::new();
        for owner in numbered("o", OWNERS) {
            names = numbered(&format!("{owner}-s"), count);
            for (version, handler) in [(1, FAILS), (2, SUCCEEDS)] {
                let flags = format!("--owner {owner} --owner-version {version}");
                self.apply(&chain(&names, handler), &flags).await?;
            }
        }
        self.cli(&format!("schedule trigger {} --downstream --yes", names[0])).await?;
        self.witness(&names.chunks(1).collect::<Vec<_>>()).await?;
        self.cli("report").await
    }

    async fn apply(&self, documents: &[Value], flags: &str) -> anyhow::Result<()> {
        let file = self.cluster.folder().join("input.yaml").display().to_string();
        std::fs::write(&file, documents.iter().map(Value::to_string).collect::<Vec<_>>().join("\n---\n"))?;
        let words: Vec<_> = ["apply", "--file", &file].into_iter().chain(flags.split_whitespace()).collect();
        self.cluster.cli(self.nodes, &words).await?.ok().map(drop)
    }

    /// Gives a command that must succeed. `report` does so only if nothing needs attention.
    async fn cli(&self, line: &str) -> anyhow::Result<()> {
        self.cluster.cli(self.nodes, &line.split(' ').collect::<Vec<_>>()).await?.ok().map(drop)
    }

    /// Executes runs until the cluster has the results of all stages. A stage names schedules or items.
    async fn witness(&self, stages: &[&[String]]) -> anyhow::Result<()> {
        let started = Arc::new(watch::Sender::new(Vec::new()));
        let mut executor = Executor::builder()
            .all_namespaces()
            .endpoints(self.cluster.endpoints())
            .pool("default")
            .slots(SLOTS);
        for (name, outcome) in [(SUCCEEDS, Outcome::Succeeded), (FAILS, Outcome::failed("as planned"))] {
            let started = started.clone();
            executor = executor.handler(name, move |run: RunContext| {
                let name = run.item.as_deref().unwrap_or(run.run.schedule());
                started.send_modify(|all| all.push(name.to_owned()));
                std::future::ready(outcome.clone())
            });
        }
        let expected: usize = stages.iter().map(|stage| stage.len()).sum();
        let mut news = started.subscribe();
        let all_started = async move {
            drop(tokio::time::timeout(PATIENCE, news.wait_for(|all| all.len() >= expected)).await)
        };
        let summary = Box::pin(executor.build()?.run(all_started)).await?;
        ensure!(summary.undelivered == 0, "the cluster has not acknowledged all results");
        check_order(&started.borrow(), stages)
    }
}

/// Checks that the runs of each stage started once, and before those of the next one.
fn check_order(started: &[String], stages: &[&[String]]) -> anyhow::Result<()> {
    let mut rest = started;
    for (number, stage) in stages.iter().enumerate() {
        let own =
            rest.split_off(..stage.len()).with_context(|| format!("only {} runs started", started.len()))?;
        ensure!(
            BTreeSet::from_iter(own) == BTreeSet::from_iter(*stage),
            "other runs started in stage {number}"
        );
    }
    ensure!(rest.is_empty(), "{} runs too many started", rest.len());
    Ok(())
}

/// The names of the items of one schedule, and of the schedules that run after it.
struct Fan {
    items: Vec<String>,
    closing: Vec<String>,
    undoing: Vec<String>,
}

impl Fan {
    fn of(count: u64) -> Self {
        Self {
            items: numbered("i", count),
            closing: numbered("close", DOWNSTREAM),
            undoing: numbered("undo", DOWNSTREAM),
        }
    }

    fn group(&self, handler: &str) -> Value {
        let mut group = schedule("post", handler, Vec::new());
        group["each"] = json!({"items": self.items});
        group
    }

    fn documents(&self) -> Vec<Value> {
        let mut documents = vec![self.group(SUCCEEDS)];
        for (names, when) in [(&self.closing, "SUCCEEDED"), (&self.undoing, "FAILED")] {
            for name in names {
                let mut document = schedule(name, SUCCEEDS, vec![json!({"schedule": "post", "when": when})]);
                document["liveness"] = json!({"owes": "EACH"});
                documents.push(document);
            }
        }
        documents
    }
}

fn chain(names: &[String], handler: &str) -> Vec<Value> {
    let document = |(place, name): (usize, &String)| {
        let mut earlier = names[..place].iter();
        let upstream = earlier.next().into_iter().chain(earlier.rev()).take(LINKS as usize);
        schedule(name, handler, upstream.map(|name| json!({"schedule": name})).collect())
    };
    names.iter().enumerate().map(document).collect()
}

/// The document of a downstream schedule. Without links it is due once a year.
fn schedule(name: &str, handler: &str, after: Vec<Value>) -> Value {
    let mut document = json!({"kind": "Schedule", "name": name, "target": {"handler": {"handler": handler}}});
    if after.is_empty() {
        document["timing"] = json!({"include": [{"cron": {"expression": "0 3 1 1 *"}}]});
    } else {
        document["after"] = after.into();
    }
    document
}

fn due_soon(mut document: Value) -> Value {
    let rules = document["timing"]["include"].as_array_mut().expect("the schedule has a timing of its own");
    rules.push(json!({"at_time": rfc_3339(now_ms() + LEAD_MS)}));
    document
}

fn numbered(prefix: &str, count: u64) -> Vec<String> {
    (0..count).map(|number| format!("{prefix}{number}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_doubled_or_early_run_fails_the_case() {
        let passes = |started: &str| {
            let started: Vec<_> = started.split(' ').map(str::to_owned).collect();
            check_order(&started, &[&numbered("i", 2), &numbered("close", 1)]).is_ok()
        };
        assert!(passes("i1 i0 close0"));
        assert_eq!(["i0 i1", "i0 i0 close0", "i0 close0 i1", "i0 i1 close0 i1"].map(passes), [false; 4]);
    }
}
