//! One team stores reminders until its quota refuses them. Then all come due at once, and no executor takes them.
//!
//! The scenario fails if the node needs more memory than it was told to have.

use std::time::{Duration, SystemTime};

use anyhow::{bail, ensure};
use belfry_sdk::{Client, ClientOptions, Credentials, pb};
use belfry_tests::cluster::{PATIENCE, Setup};
use belfry_tests::usage;
use clap::Args;

use super::{LONG, Neighbour, SHOP, create_all, memory, reminder, wait_until_stored};

#[derive(Args)]
pub(crate) struct QuotaOptions {
    /// The memory that the node is told to have.
    #[arg(long, default_value_t = 8192)]
    memory_mib: u64,
    /// Seconds until the reminders are due. They must all be stored by then. Without it, the scenario ends when they are.
    #[arg(long)]
    due_in: Option<u64>,
    /// Give each reminder a label of its own.
    #[arg(long)]
    labels: bool,
}

pub(crate) async fn run(options: QuotaOptions) -> anyhow::Result<()> {
    let memory_bytes = options.memory_mib << 20;
    let setup = Setup::new(1).secured().environment(1, "BELFRY_MEMORY_BYTES", memory_bytes.to_string());
    let cluster = setup.start().await?;
    cluster.wait_for_level().await?;
    let neighbour = Neighbour::start(&cluster).await?;
    cluster.cli(&[1], &["account", "set", SHOP, "--edit", SHOP]).await?.ok()?;
    let token = cluster.cli(&[1], &["account", "token", SHOP]).await?.ok()?;
    let mut of_team = ClientOptions::new(cluster.endpoints()).credentials(Credentials::token(token.trim())?);
    (of_team.timeout, of_team.try_timeout) = (PATIENCE, PATIENCE);

    let due = SystemTime::now() + options.due_in.map_or(super::DAY, Duration::from_secs);
    fill(&Client::connect(of_team)?, due, options.labels).await?;
    wait_until_stored(&cluster, 1).await?;
    let stored = cluster.status(1).await.map_or(0, |status| status.schedule_count.saturating_sub(1));
    println!("{stored} reminders: {} bytes of the node for each", memory_bytes / stored.max(1));
    println!(
        "asleep: memory {}; another team was at most {} ms late",
        memory(&cluster)?,
        neighbour.take_latest_ms()
    );

    if options.due_in.is_some() {
        let Ok(rest) = due.duration_since(SystemTime::now()) else { bail!("--due-in is too short") };
        tokio::time::sleep(rest).await;
        let client = cluster.default_client()?;
        while client.get_cluster_status(pb::GetClusterStatusRequest {}).await?.due_count < stored {
            ensure!(due.elapsed().unwrap_or_default() < LONG, "the reminders get no rows");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        wait_until_stored(&cluster, 1).await?;
        println!(
            "due: memory {}; another team was at most {} ms late",
            memory(&cluster)?,
            neighbour.take_latest_ms()
        );
    }
    for pid in cluster.pids() {
        ensure!(usage::peak_bytes(pid)? <= memory_bytes, "the node took more memory than it has");
    }
    Ok(())
}

/// Stores reminders until the quota refuses one.
async fn fill(client: &Client, due: SystemTime, has_labels: bool) -> anyhow::Result<()> {
    let one = |number: u64| {
        let mut request = reminder(number, due + Duration::from_millis(number % 1000));
        let labels = has_labels.then(|| ("order".to_owned(), number.to_string()));
        request.schedule.get_or_insert_default().labels.extend(labels);
        request
    };
    match create_all(client, u64::MAX / 2, one).await {
        Err(error) if error.reason() == Some("NAMESPACE_TOO_LARGE") => println!("{error}"),
        ended => ended?,
    }
    Ok(())
}
