//! A storm, and a leader that is killed, hangs or is cut off around its instant.

use std::time::Duration;

use belfry_tests::cluster::{Cluster, place};

use super::instant::{instant_ms, now_ms, rfc_3339};
use super::{Bench, Figures};

/// The result of a storm whose leader is killed.
#[derive(Clone, Debug)]
pub struct Kill {
    /// The figures of the storm.
    pub figures: Figures,
    /// Time from the first moment with both a new leader and due runs until the first run began.
    pub idle_leader_ms: Option<f64>,
}

/// The way in which a leader fails.
#[derive(Clone, Copy, Debug)]
pub enum Failure {
    /// SIGKILL, which closes its connections.
    Killed,
    /// SIGSTOP: its machine still accepts connections.
    Hangs,
    /// All its packets are lost. The cluster must have a network of its own.
    CutOff,
}

/// Makes the leader fail `offset_ms` milliseconds after the instant at which `due` runs are due
/// (negative: before it), and brings it back at the end. `created_per_second` determines the earliest
/// possible instant.
pub async fn kill_the_leader(
    cluster: &mut Cluster,
    nodes: u64,
    failure: Failure,
    due: u64,
    offset_ms: i64,
    created_per_second: f64,
) -> anyhow::Result<Kill> {
    let bench = Bench::of(cluster, nodes)?.without_usage();
    let due_ms = instant_ms(due, created_per_second);
    let storm = bench.start(&["storm", "--due", &due.to_string(), "--at", &rfc_3339(due_ms)])?;
    let leader = cluster.wait_for_leader().await?;
    let wait_ms = (due_ms + offset_ms - now_ms()).max(0);
    tokio::time::sleep(Duration::from_millis(wait_ms.unsigned_abs())).await;
    let killed_ms = now_ms();
    match failure {
        Failure::Killed => cluster.kill_node(leader).await?,
        Failure::Hangs => cluster.stall_node(leader).await?,
        Failure::CutOff => cluster.network().unplug(&place(leader))?,
    }
    let mut figures = Bench::finish(storm).await?;
    let last_begin_ms = figures.number("/last_begin_ms");
    figures.problem = figures.problem.or_else(|| shows_nothing(offset_ms, last_begin_ms));
    let logs: Vec<_> = (1..=nodes).map(|id| cluster.log(id)).collect::<Result<_, _>>()?;
    let led_ms = logs.iter().filter_map(|log| leadership_after_ms(log, killed_ms)).min();
    let first_begin_ms = figures.number("/first_begin_ms");
    let idle_leader_ms = first_begin_ms.zip(led_ms).map(|(first, led)| first - (led - due_ms).max(0) as f64);
    match failure {
        Failure::Killed => cluster.start_node(leader)?,
        Failure::Hangs => cluster.wake_node(leader)?,
        Failure::CutOff => anyhow::ensure!(cluster.network().heal()? > 0, "no packet was dropped"),
    }
    cluster.wait_until_ready(leader).await?;
    Ok(Kill { figures, idle_leader_ms })
}

/// The time at which a node began to lead after a moment, by its log. A leader that has doubted its role logs
/// this line again.
fn leadership_after_ms(log: &str, after_ms: i64) -> Option<i64> {
    let led = log.lines().filter(|line| line.contains("this node leads"));
    let mut at_ms = led.filter_map(|line| {
        let at: prost_types::Timestamp = line.split(' ').next()?.parse().ok()?;
        Some(at.seconds * 1000 + i64::from(at.nanos) / 1_000_000)
    });
    at_ms.find(|at_ms| *at_ms >= after_ms)
}

/// The reason why a kill shows nothing, if so: the last run had begun before it.
fn shows_nothing(offset_ms: i64, last_begin_ms: Option<f64>) -> Option<String> {
    let last = last_begin_ms.filter(|last| *last < offset_ms as f64)?;
    Some(format!(
        "the last run began {last:.0} ms after the instant, before the leader was killed: take more schedules"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_leadership_after_the_kill_counts() {
        let log = "1970-01-01T00:00:01.500Z INFO this node leads, in term 1 node=1\n\
                   1970-01-01T00:00:02.000Z INFO no leader is known node=1\n\
                   1970-01-01T00:00:03.250Z INFO this node leads, in term 3 node=1\n\
                   1970-01-01T00:00:04.000Z INFO something else\n\
                   1970-01-01T00:00:05.000Z INFO this node leads, in term 3 node=1\n";
        assert_eq!(leadership_after_ms(log, 1501), Some(3250));
        assert_eq!(leadership_after_ms(log, 5001), None);
    }

    #[test]
    fn a_kill_after_the_storm_shows_nothing() {
        assert!(shows_nothing(100, Some(38.0)).is_some());
        assert!(shows_nothing(100, Some(101.0)).is_none() && shows_nothing(-300, Some(38.0)).is_none());
        assert!(shows_nothing(100, None).is_none(), "it failed in another way");
    }
}
