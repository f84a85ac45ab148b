//! Disks that take long for each sync, as throttled volumes do. A library that the nodes preload adds the delay, so this
//! needs Linux and a C compiler, but not root.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tempfile::TempDir;

use crate::cluster::Setup;

/// The library, and the delay of each node.
pub struct SlowSyncs(TempDir);

impl SlowSyncs {
    /// Builds the library. No sync is delayed yet.
    pub fn new() -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        std::fs::write(folder.path().join("slow.c"), include_str!("slow_syncs.c"))?;
        let mut cc = Command::new("cc");
        cc.args(["-shared", "-fPIC", "slow.c", "-o", "slow.so", "-ldl"]).current_dir(folder.path());
        let built = cc.output().context("no C compiler")?;
        ensure!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
        Ok(Self(folder))
    }

    /// Lets a node load the library.
    pub fn preload(&self, setup: Setup, node: u64) -> Setup {
        let setup = setup.environment(node, "LD_PRELOAD", self.0.path().join("slow.so"));
        setup.environment(node, "SLOW_SYNCS", self.file(node))
    }

    /// Sets the delay of a node's next syncs.
    pub fn set(&self, node: u64, delay: Duration) -> anyhow::Result<()> {
        Ok(std::fs::write(self.file(node), delay.as_millis().to_string())?)
    }

    fn file(&self, node: u64) -> PathBuf {
        self.0.path().join(node.to_string())
    }
}
