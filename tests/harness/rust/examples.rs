//! The examples of the Rust SDK as processes.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::ensure;
use belfry_sdk::{Client, pb};
use tokio::process::Command;

use crate::binary;
use crate::cluster::{Cluster, PATIENCE};

/// The command that runs an example against this cluster.
pub fn example(cluster: &Cluster, name: &str) -> anyhow::Result<Command> {
    Ok(command(cluster, &binary::example(name)?))
}

/// The command that runs a program of the SDK against this cluster.
pub fn command(cluster: &Cluster, program: &Path) -> Command {
    let mut command = Command::new(program);
    command.env("BELFRY_ENDPOINT", cluster.endpoints().join(",")).stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Waits until an executor is connected that offers this handler.
pub async fn offered(client: &Client, handler: &str) -> anyhow::Result<()> {
    let start = Instant::now();
    loop {
        let listed = client.list_executors(pb::ListExecutorsRequest::default()).await?;
        if listed.executors.iter().any(|executor| executor.handlers.iter().any(|offered| offered == handler))
        {
            return Ok(());
        }
        ensure!(start.elapsed() < PATIENCE, "no executor offers {handler}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
