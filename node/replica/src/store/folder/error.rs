//! The reasons why a data folder is refused, and their fixes.

use std::io;
use std::path::PathBuf;

use crate::store::{LOST_DATA_ADVICE, StoreError};

/// The reason why a data folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// The folder belongs to another cluster (FOLDER-1).
    #[error(
        "data folder {} belongs to cluster {found}, not to {expected}; point the node at its own folder, or wipe \
         this one if that cluster is gone",
        path.display()
    )]
    OtherCluster {
        /// The folder.
        path: PathBuf,
        /// The cluster that it belongs to.
        found: String,
        /// The cluster of this node.
        expected: String,
    },
    /// The folder belongs to another node (FOLDER-1).
    #[error(
        "data folder {} belongs to node {found}, but this is node {expected}; point the node at its own folder, \
         or start it with the id it had",
        path.display()
    )]
    OtherNode {
        /// The folder.
        path: PathBuf,
        /// The node that it belongs to.
        found: u64,
        /// This node.
        expected: u64,
    },
    /// A restore into the folder was cut off (FOLDER-6).
    #[error(
        "data folder {} is half restored: the restore was cut off; empty the folder and restore again",
        .0.display()
    )]
    HalfRestored(PathBuf),
    /// The folder has content. A restore makes a new node and replaces none.
    #[error("data folder {} is already in use; restore into a folder that does not exist or is empty", .0.display())]
    Used(PathBuf),
    /// The folder has no identity.
    #[error("{} is not a node's data folder: it has no identity.json", .0.display())]
    NoNode(PathBuf),
    /// Another process uses the folder (FOLDER-3).
    #[error("data folder {} is in use by {holder}; stop that process, or give this node its own folder", path.display())]
    InUse {
        /// The folder.
        path: PathBuf,
        /// The process that the lock file names.
        holder: String,
    },
    /// The folder cannot be written to, so that not even its lock can be taken.
    #[error("cannot write to data folder {}: {source}; make it a folder that this user may write to", path.display())]
    Unwritable {
        /// The folder, or the file in it that cannot be written.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The folder was used by a newer release.
    #[error(
        "data folder {} has format {found}, this release knows formats up to {supported}; start the newer release \
         again",
        path.display()
    )]
    NewerFormat {
        /// The folder.
        path: PathBuf,
        /// Its format.
        found: u32,
        /// The newest format that this release knows.
        supported: u32,
    },
    /// The folder has files, but no identity that names their owner.
    #[error(
        "{} is not empty ({example}) and has no identity.json; give the node an empty folder, or restore \
         the missing file if this was its folder",
        path.display()
    )]
    NotOurs {
        /// The folder.
        path: PathBuf,
        /// One of the files.
        example: String,
    },
    /// The identity cannot be read.
    #[error("{} cannot be read: {what}; {LOST_DATA_ADVICE}", path.display())]
    UnreadableIdentity {
        /// The file.
        path: PathBuf,
        /// The reason.
        what: String,
    },
    /// A part of the folder is missing (FOLDER-4).
    #[error("{} is missing from the data folder; {LOST_DATA_ADVICE}", .0.display())]
    Missing(PathBuf),
    /// The log of a member is empty (FOLDER-5).
    #[error(
        "{} is empty, but this node belongs to cluster {cluster}: its votes and its log are lost on this node; \
         {LOST_DATA_ADVICE}",
        path.display()
    )]
    LogEmptied {
        /// The folder of the log.
        path: PathBuf,
        /// The cluster that the node belongs to.
        cluster: String,
    },
    /// The cluster id is empty or too long.
    #[error("cluster id {0:?} cannot be used; it needs 1 to 64 bytes")]
    BadClusterId(String),
    /// The checkpoint has gone back, or the log has gone ahead without it.
    #[error(
        "the checkpoint in {} ends at log index {applied}, but the log begins after {purged}: the entries between \
         are lost on this node; {LOST_DATA_ADVICE}",
        path.display()
    )]
    CheckpointBehindLog {
        /// The folder.
        path: PathBuf,
        /// Last index in the checkpoint, `none` without one.
        applied: String,
        /// Last index purged from the log.
        purged: u64,
    },
    /// The log was removed. Its votes are gone, and the node might vote twice.
    #[error(
        "the checkpoint in {} ends at log index {applied}, but the log is empty and has no vote: both are lost on this \
         node; {LOST_DATA_ADVICE}",
        path.display()
    )]
    LogLost {
        /// The folder.
        path: PathBuf,
        /// Last index in the checkpoint.
        applied: u64,
    },
    /// A file of the folder cannot be written.
    #[error(transparent)]
    Store(#[from] StoreError),
}
