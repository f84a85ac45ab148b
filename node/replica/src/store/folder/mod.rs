//! The data folder of a node: its owner, the process that uses it, and the places of its files.
//!
//! ```text
//!  identity.json   format, cluster id, node id, incarnation, created
//!  LOCK            held by the running process, whose id is in it
//!  log/  state/  snapshots/
//! ```
//! - FOLDER-1 a folder that belongs to another node or cluster is refused and left untouched.
//! - FOLDER-2 an incarnation lives exactly as long as the folder. A node that lost its disk is another node,
//!   and must not vote under its old name.
//! - FOLDER-3 only one process uses the folder at a time.
//! - FOLDER-4 the first start writes the identity last. If it is there, everything else must be there too.
//! - FOLDER-5 a node joins a cluster only after its log was made. So a member with an empty log folder has
//!   lost its votes.
//! - FOLDER-6 a folder with a restore that has not ended is refused.
//! - FOLDER-7 a process that opens the folder reads the content of its disk, not the system's copy in
//!   memory (STORE-3).

mod error;

#[cfg(test)]
mod tests;

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use ulid::Ulid;

use super::files::{self, LOST_AND_FOUND};
use super::wal::{CLUSTER_ID_BYTES_MAX, LogOwner};
use super::{LogId, LogState};
pub use error::FolderError;

const FORMAT: u32 = 1;
const IDENTITY: &str = "identity.json";
const LOCK: &str = "LOCK";
const RESTORING: &str = "RESTORING";
const LOG: &str = "log";
const STATE: &str = "state";
const SNAPSHOTS: &str = "snapshots";

/// The identity that a node expects in its folder.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identity {
    /// The cluster, if the configuration names one.
    pub cluster_id: Option<String>,
    /// The node's id, which is never reused after a lost disk. `None` accepts any id, and a new
    /// folder draws one.
    pub node_id: Option<u64>,
}

/// Drawn ids have nine digits: enough that none is drawn twice in the life of a cluster, and few
/// enough to read aloud.
const DRAWN_IDS: std::ops::Range<u64> = 100_000_000..1_000_000_000;

/// The stored owner of a folder.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredIdentity {
    /// Format of the folder.
    pub format: u32,
    /// `None` until the node has bootstrapped or joined a cluster.
    pub cluster_id: Option<String>,
    /// The node's id.
    pub node_id: u64,
    /// Made at the first start, and lost with the disk.
    pub incarnation: String,
    /// The time of the first start, for people.
    pub created: String,
}

/// An opened data folder. The lock is held until it is released or dropped.
#[derive(Debug)]
pub struct DataFolder {
    path: PathBuf,
    identity: StoredIdentity,
    incarnation: Ulid,
    lock: File,
}

impl DataFolder {
    /// Gives up the lock. Call it after the stores are closed.
    pub fn release(&self) {
        // If this fails, closing the file gives it up.
        let _ = self.lock.unlock();
    }

    /// Opens the folder at `path` for this node. Makes it if it does not exist or is empty.
    pub fn open(path: &Path, identity: Identity) -> Result<DataFolder, FolderError> {
        check_cluster_id(identity.cluster_id.as_deref())?;
        files::make_private_folder(path).map_err(unwritable(path))?;
        if path.join(RESTORING).exists() {
            return Err(FolderError::HalfRestored(path.to_path_buf()));
        }
        Self::open_as_it_is(path, identity)
    }

    /// Opens the folder of a stopped node with any id.
    pub fn open_stopped(path: &Path) -> Result<DataFolder, FolderError> {
        let stored = read_identity(path)?.ok_or_else(|| FolderError::NoNode(path.to_path_buf()))?;
        Self::open(path, Identity { cluster_id: None, node_id: Some(stored.node_id) })
    }

    /// Makes a folder to restore into. It is refused until [`DataFolder::restored`] (FOLDER-6).
    pub fn begin_restore(path: &Path, identity: Identity) -> Result<DataFolder, FolderError> {
        files::make_private_folder(path).map_err(unwritable(path))?;
        let items = fs::read_dir(path).map_err(unwritable(path))?;
        for item in items {
            if item.map_err(unwritable(path))?.file_name() != LOST_AND_FOUND {
                return Err(FolderError::Used(path.to_path_buf()));
            }
        }
        // Write this mark first: a folder with an identity and nothing else would count as
        // that of a new node.
        files::write_whole(&path.join(RESTORING), b"")?;
        Self::open_as_it_is(path, identity)
    }

    /// Marks the restore as complete.
    pub fn restored(&self) -> Result<(), FolderError> {
        let mark = self.path.join(RESTORING);
        fs::remove_file(&mark).map_err(unwritable(&mark))?;
        Ok(files::sync_folder(&self.path)?)
    }

    fn open_as_it_is(path: &Path, identity: Identity) -> Result<DataFolder, FolderError> {
        must_be_ours_or_empty(path)?;
        let lock = take_lock(path)?;
        // FOLDER-7. Snapshots are not read at a start.
        for part in [IDENTITY, LOG, STATE] {
            files::read_from_disk(&path.join(part))?;
        }
        let stored = match read_identity(path)? {
            Some(stored) => {
                must_have_its_log(path, &stored)?;
                stored
            }
            None => first_start(path, &identity)?,
        };
        let incarnation = check_identity(path, &stored, &identity)?;
        for part in [LOG, STATE, SNAPSHOTS].map(|name| path.join(name)) {
            if !part.is_dir() {
                return Err(FolderError::Missing(part));
            }
        }
        let mut folder = DataFolder { path: path.to_path_buf(), identity: stored, incarnation, lock };
        if let Some(cluster_id) = identity.cluster_id {
            folder.set_cluster_id(&cluster_id)?;
        }
        Ok(folder)
    }

    /// Durably stores the cluster that this node now belongs to. Refuses it if the node
    /// belongs to another one.
    pub fn set_cluster_id(&mut self, cluster_id: &str) -> Result<(), FolderError> {
        check_cluster_id(Some(cluster_id))?;
        match &self.identity.cluster_id {
            Some(found) if found == cluster_id => Ok(()),
            Some(found) => Err(FolderError::OtherCluster {
                path: self.path.clone(),
                found: found.clone(),
                expected: cluster_id.to_owned(),
            }),
            None => {
                let identity =
                    StoredIdentity { cluster_id: Some(cluster_id.to_owned()), ..self.identity.clone() };
                write_identity(&self.path, &identity)?;
                self.identity = identity;
                Ok(())
            }
        }
    }

    /// The owner of this folder.
    pub fn identity(&self) -> &StoredIdentity {
        &self.identity
    }

    /// The incarnation of the node's disk (FOLDER-2).
    pub fn incarnation(&self) -> Ulid {
        self.incarnation
    }

    /// The owner that every segment of the log names.
    pub fn log_owner(&self) -> LogOwner {
        LogOwner {
            cluster_id: self.identity.cluster_id.clone(),
            node_id: self.identity.node_id,
            incarnation: self.incarnation,
        }
    }

    /// The folder of the log.
    pub fn log_path(&self) -> PathBuf {
        self.path.join(LOG)
    }

    /// The folder of the state's checkpoints.
    pub fn state_path(&self) -> PathBuf {
        self.path.join(STATE)
    }

    /// The folder of snapshots, both received ones and those to send.
    pub fn snapshots_path(&self) -> PathBuf {
        self.path.join(SNAPSHOTS)
    }

    /// Refuses a checkpoint and a log that do not belong together: either some entries are in neither, or the
    /// log was removed while the checkpoint stayed. Call it once both are open, with the applied id in the
    /// checkpoint's head.
    pub fn verify(&self, log: &LogState, applied: Option<LogId>) -> Result<(), FolderError> {
        let path = self.path.clone();
        let applied = applied.map(|applied| applied.index);
        if let Some(purged) = log.purged.filter(|purged| applied.is_none_or(|applied| applied < purged.index))
        {
            let applied = applied.map_or("none".to_owned(), |applied| applied.to_string());
            return Err(FolderError::CheckpointBehindLog { path, applied, purged: purged.index });
        }
        match applied {
            // A checkpoint comes from a log entry or from a leader's snapshot, and both come after
            // a vote was saved.
            Some(applied) if log.vote.is_none() => Err(FolderError::LogLost { path, applied }),
            Some(_) | None => Ok(()),
        }
    }
}

fn check_cluster_id(cluster_id: Option<&str>) -> Result<(), FolderError> {
    match cluster_id {
        Some(id) if id.is_empty() || id.len() > CLUSTER_ID_BYTES_MAX => {
            Err(FolderError::BadClusterId(id.to_owned()))
        }
        Some(_) | None => Ok(()),
    }
}

/// Refuses a folder with other files before the lock file is made, so that it stays as it is (FOLDER-1).
fn must_be_ours_or_empty(path: &Path) -> Result<(), FolderError> {
    if path.join(IDENTITY).exists() {
        return Ok(());
    }
    for item in fs::read_dir(path).map_err(unwritable(path))? {
        let item = item.map_err(unwritable(path))?.path();
        let name = item.file_name().unwrap_or_default().to_string_lossy().into_owned();
        // A first start that was cut off has made these, and has put nothing into them (FOLDER-4).
        let harmless = match name.as_str() {
            LOCK | LOST_AND_FOUND | RESTORING => true,
            LOG | STATE | SNAPSHOTS => fs::read_dir(&item).is_ok_and(|mut items| items.next().is_none()),
            name => files::fresh_name(Path::new(IDENTITY)) == Path::new(name),
        };
        if !harmless {
            return Err(FolderError::NotOurs { path: path.to_path_buf(), example: name });
        }
    }
    Ok(())
}

impl Drop for DataFolder {
    /// Closing the file is not enough: a child that another thread is starting has a copy of it.
    fn drop(&mut self) {
        self.release();
    }
}

fn take_lock(path: &Path) -> Result<File, FolderError> {
    let lock_path = path.join(LOCK);
    let opened = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&lock_path);
    let mut lock = opened.map_err(unwritable(&lock_path))?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let mut text = String::new();
            // The holder may be writing its id right now. It stays unknown then.
            let known = lock.read_to_string(&mut text).is_ok() && !text.trim().is_empty();
            let holder =
                if known { format!("process {}", text.trim()) } else { "another process".to_owned() };
            return Err(FolderError::InUse { path: path.to_path_buf(), holder });
        }
        Err(TryLockError::Error(source)) => return Err(FolderError::Unwritable { path: lock_path, source }),
    }
    let mut write_id = || -> io::Result<()> {
        lock.set_len(0)?;
        lock.rewind()?;
        writeln!(lock, "{}", std::process::id())
    };
    write_id().map_err(unwritable(&lock_path))?;
    Ok(lock)
}

fn first_start(path: &Path, identity: &Identity) -> Result<StoredIdentity, FolderError> {
    for part in [LOG, STATE, SNAPSHOTS].map(|name| path.join(name)) {
        files::make_private_folder(&part).map_err(unwritable(&part))?;
    }
    let stored = StoredIdentity {
        format: FORMAT,
        cluster_id: identity.cluster_id.clone(),
        node_id: identity
            .node_id
            .unwrap_or_else(|| DRAWN_IDS.start + crate::random::number() % (DRAWN_IDS.end - DRAWN_IDS.start)),
        incarnation: Ulid::generate().to_string(),
        created: jiff::Timestamp::now().to_string(),
    };
    write_identity(path, &stored)?;
    Ok(stored)
}

/// Refuses a member without its log (FOLDER-5). With a new log the node could vote again in terms in
/// which it has voted.
fn must_have_its_log(path: &Path, stored: &StoredIdentity) -> Result<(), FolderError> {
    let Some(cluster) = &stored.cluster_id else { return Ok(()) };
    let log = path.join(LOG);
    let is_empty = fs::read_dir(&log).is_ok_and(|mut items| items.next().is_none());
    if is_empty { Err(FolderError::LogEmptied { path: log, cluster: cluster.clone() }) } else { Ok(()) }
}

fn read_identity(folder: &Path) -> Result<Option<StoredIdentity>, FolderError> {
    let path = folder.join(IDENTITY);
    let unreadable = |what: String| FolderError::UnreadableIdentity { path: path.clone(), what };
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(unreadable(error.to_string())),
    };
    // Read the format first. A newer one may have fields that this release does not know.
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    let found = serde_json::from_str::<Format>(&text).map_err(|error| unreadable(error.to_string()))?.format;
    if found > FORMAT {
        return Err(FolderError::NewerFormat { path: folder.to_path_buf(), found, supported: FORMAT });
    }
    serde_json::from_str(&text).map(Some).map_err(|error| unreadable(error.to_string()))
}

fn write_identity(path: &Path, identity: &StoredIdentity) -> Result<(), FolderError> {
    let text = serde_json::to_string_pretty(identity).expect("an identity has only strings and numbers");
    files::write_whole(&path.join(IDENTITY), format!("{text}\n").as_bytes())?;
    Ok(())
}

fn check_identity(path: &Path, stored: &StoredIdentity, expected: &Identity) -> Result<Ulid, FolderError> {
    if let Some(expected) = expected.node_id.filter(|expected| *expected != stored.node_id) {
        let found = stored.node_id;
        return Err(FolderError::OtherNode { path: path.to_path_buf(), found, expected });
    }
    if let (Some(found), Some(expected)) = (&stored.cluster_id, &expected.cluster_id)
        && found != expected
    {
        let (found, expected) = (found.clone(), expected.clone());
        return Err(FolderError::OtherCluster { path: path.to_path_buf(), found, expected });
    }
    Ulid::from_string(&stored.incarnation).map_err(|error| FolderError::UnreadableIdentity {
        path: path.join(IDENTITY),
        what: format!("the incarnation is not a ULID ({error})"),
    })
}

fn unwritable(path: &Path) -> impl Fn(io::Error) -> FolderError {
    let path = path.to_path_buf();
    move |source| FolderError::Unwritable { path: path.clone(), source }
}
