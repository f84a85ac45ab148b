//! A limit on the memory of each node, as a container has it: cgroups(7), in either version.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use super::NODES;
use crate::cluster::{Cluster, place};

/// One control group for each node. Drop the cluster first, because only an empty group can be removed.
pub(super) struct Cap {
    bytes: u64,
    root: &'static Path,
    /// The file of a group that has its limit.
    file: &'static str,
}

impl Cap {
    pub(super) fn new(bytes: u64) -> Self {
        match Path::new("/sys/fs/cgroup/memory") {
            root if root.is_dir() => Self { bytes, root, file: "memory.limit_in_bytes" },
            _version_2 => Self { bytes, root: Path::new("/sys/fs/cgroup"), file: "memory.max" },
        }
    }

    /// Moves each node into its group.
    pub(super) fn hold(&self, cluster: &Cluster) -> anyhow::Result<()> {
        let pids = cluster.processes();
        for node in NODES {
            let group = self.group(node);
            fs::create_dir_all(&group)
                .and_then(|()| fs::write(group.join(self.file), self.bytes.to_string()))
                .and_then(|()| fs::write(group.join("cgroup.procs"), pids[&place(node)].to_string()))
                .with_context(|| {
                    format!("cannot limit the memory by {}: run this as root", group.display())
                })?;
        }
        Ok(())
    }

    fn group(&self, node: u64) -> PathBuf {
        self.root.join(format!("belfry-test-{}-{node}", std::process::id()))
    }
}

impl Drop for Cap {
    fn drop(&mut self) {
        // A killed node leaves its group a moment later.
        for _ in 0..100 {
            NODES.into_iter().for_each(|node| drop(fs::remove_dir(self.group(node))));
            if !NODES.into_iter().any(|node| self.group(node).exists()) {
                return;
            }
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
    }
}
