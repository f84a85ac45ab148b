//! Commands of the CLI as lines of text, and the lines that runs leave in a witness file. A failure panics.

#![allow(clippy::unwrap_used, reason = "only tests call these")]

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::cluster::{Cluster, Ended};

/// Longest wait for a text. Commands about hundreds of items are slow in a debug build.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// Runs a command at nodes 1 to 3. Its words are separated by single spaces.
pub async fn cli(cluster: &Cluster, line: &str) -> Ended {
    cluster.cli(&[1, 2, 3], &line.split(' ').collect::<Vec<_>>()).await.unwrap()
}

/// Repeats a command until it prints a text, and returns its output with single spaces.
pub async fn until(cluster: &Cluster, line: &str, text: &str) -> String {
    until_at(cluster, &[1, 2, 3], line, text).await
}

/// Does [`until`] at some nodes.
pub async fn until_at(cluster: &Cluster, nodes: &[u64], line: &str, text: &str) -> String {
    let start = Instant::now();
    loop {
        let ended = cluster.cli(nodes, &line.split(' ').collect::<Vec<_>>()).await.unwrap();
        let output = ended.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        if output.contains(text) {
            return output;
        }
        assert!(start.elapsed() < PATIENCE, "`{line}` lacks {text:?}: {ended:?}\n{}", cluster.logs());
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

/// The number of times that each line stands in a witness file.
pub fn lines(witness: &Path) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for line in std::fs::read_to_string(witness).unwrap().lines() {
        *counts.entry(line.to_owned()).or_default() += 1;
    }
    counts
}
