//! Works on snapshots and data folders without a running node: verifies a snapshot, reads its history, saves one from
//! the folder of a stopped node, and restores one.
//!
//! ```text
//!   a cluster that runs ── save ──► FILE ◄── save --data ── the folder of a stopped node
//!                                    │
//!                           verify ◄─┴─ restore ──► a folder: the one node of a new cluster
//! ```
//! - OFFLINE-1 a restored cluster has an id of its own, so that nodes and folders of
//!   the former one never mix with it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use belfry_core::archive::{Archive, Position};
use belfry_core::object::{ObjectKind, token_id};
use belfry_core::state::{Restoration, RestoreTally};
use belfry_core::{ScheduleKey, State, UnixMillis};
use belfry_proto::v1::ArchivePage;

use crate::api::ArchiveReader;
use crate::clock::{Clock as _, SystemClock};
use crate::raft::{Backup, LeftOut, Member, NewCluster, NodeId, Stores, Summary};
use crate::store::{
    DataFolder, FolderError, Identity, Offload, SledCheckpoint, StoreError, WalLog, WalOptions,
};

/// The start of the year 2255, in which the microseconds since the epoch reach 2^53.
const RESTORE_AT_MAX: UnixMillis = UnixMillis(8_993_721_600_000);

/// The reason why an operation failed.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// The snapshot is damaged, or is none.
    #[error("snapshot {} cannot be used: {source}; take another one", path.display())]
    Snapshot {
        /// The file.
        path: PathBuf,
        /// The fault.
        source: io::Error,
    },
    /// The snapshot is of a newer release.
    #[error("snapshot {} cannot be used: {source}", path.display())]
    Newer {
        /// The file.
        path: PathBuf,
        /// The levels, and the way out.
        source: io::Error,
    },
    /// The folder cannot be used.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// A store in it cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The data in the folder cannot be read, or new data cannot be written.
    #[error("data folder {}: {source}", path.display())]
    Data {
        /// The folder.
        path: PathBuf,
        /// The fault.
        source: io::Error,
    },
    /// The counters of the new cluster would not fit into JSON numbers.
    #[error(
        "the clock of this host is past the year 2254, and fencing tokens begin at its time: correct the clock"
    )]
    ClockAhead,
    /// The file cannot be written.
    #[error("cannot write {}: {source}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
}

/// Verifies a whole snapshot, and builds its state as a restore does.
pub fn verify(file: &Path) -> Result<Summary, OfflineError> {
    Ok(read(file)?.summary())
}

/// Verifies a whole snapshot without building its state.
pub fn scan(file: &Path) -> Result<Summary, OfflineError> {
    Summary::read(file).map_err(|source| unusable(file, source))
}

/// Reads the ended runs and the audit of a snapshot as the pages of an archive, of one namespace or of all.
pub fn archive_pages(
    file: &Path,
    namespace: &str,
) -> Result<impl Iterator<Item = ArchivePage> + use<>, OfflineError> {
    let Backup { state, .. } = read(file)?;
    // Without any entry, each row is read once by its handle.
    let archive = Archive::new(ScheduleKey::new(namespace, "snapshot"), Default::default(), true, u64::MAX);
    let reader = ArchiveReader { now: SystemClock.now().max(state.dated_at().unwrap_or_default()) };
    let mut next = Some(Position::default());
    Ok(std::iter::from_fn(move || {
        let page = reader.page(&state, &archive, next?);
        next = (!page.caught_up).then_some(Position { runs: page.next_run, changes: page.next_change });
        Some(page)
    }))
}

fn read(file: &Path) -> Result<Backup, OfflineError> {
    Backup::read(file).map_err(|source| unusable(file, source))
}

fn unusable(file: &Path, source: io::Error) -> OfflineError {
    match source.kind() {
        io::ErrorKind::Unsupported => OfflineError::Newer { path: file.to_path_buf(), source },
        _damaged => OfflineError::Snapshot { path: file.to_path_buf(), source },
    }
}

/// Saves a snapshot of a stopped node, from its checkpoint and its log up to the entry `stop_before`.
pub fn save(data: &Path, file: &Path, stop_before: Option<u64>) -> Result<(Summary, LeftOut), OfflineError> {
    let folder = DataFolder::open_stopped(data)?;
    let node = NodeId(folder.identity().node_id);
    let snapshots = folder.snapshots_path();
    let stores = stores(folder)?;
    let damaged = |source| OfflineError::Data { path: data.to_path_buf(), source };
    let (backup, left_out) =
        Backup::of_stores(&stores, snapshots, (node, SystemClock.now()), stop_before).map_err(damaged)?;
    stores.log.close();
    stores.checkpoint.close().map_err(damaged)?;
    let unwritable = |source| OfflineError::Write { path: file.to_path_buf(), source };
    backup.write(file).map_err(unwritable)?;
    Ok((backup.summary(), left_out))
}

/// The options of a restore.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RestoreOptions {
    /// A folder that does not exist or is empty.
    pub data: PathBuf,
    /// The one member of the new cluster.
    pub node_id: u64,
    /// host:port of its API.
    pub api: String,
    /// host:port of its node-to-node service.
    pub peer: String,
    /// True if all tokens of accounts are revoked.
    pub drop_tokens: bool,
}

/// The result of a restore.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Restored {
    /// The id of the new cluster.
    pub cluster_id: String,
    /// The content of the snapshot.
    pub summary: Summary,
    /// Instants up to this one are not run.
    pub skip_until: UnixMillis,
    /// The changes to the state.
    pub tally: RestoreTally,
    /// The accounts of the new cluster. The former cluster may have deleted or narrowed them after the snapshot.
    pub accounts: Vec<RestoredAccount>,
    /// The channels that need a cluster key. The former cluster may have changed its key after the snapshot.
    pub sealed_channels: Vec<SealedChannels>,
}

/// Channels whose secrets are sealed with the same cluster keys.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize)]
pub struct SealedChannels {
    /// The fingerprints of the keys. Any of them opens the secrets.
    pub keys: Vec<String>,
    /// The channels, as `NAMESPACE/NAME`.
    pub channels: Vec<String>,
}

fn sealed_channels(state: &State) -> Vec<SealedChannels> {
    let mut by_keys = BTreeMap::<Vec<_>, Vec<_>>::new();
    for (_, channel) in state.channels() {
        let keys = belfry_trust::sealing_keys(&channel.secrets.sealed).map(|key| key.to_string());
        by_keys.entry(keys.collect()).or_default().push(channel.key.to_string());
    }
    let sealed = by_keys.into_iter().filter(|(keys, _)| !keys.is_empty());
    sealed.map(|(keys, channels)| SealedChannels { keys, channels }).collect()
}

/// An account that is valid after a restore.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize)]
pub struct RestoredAccount {
    /// Its name.
    pub name: String,
    /// True if it may do everything.
    pub admin: bool,
    /// The identity provider whose tokens stand for it, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login: Option<String>,
    /// The ids of its tokens that are still of use.
    pub tokens: Vec<String>,
}

fn accounts(state: &State, now: UnixMillis) -> Vec<RestoredAccount> {
    let id = |kind: &ObjectKind| match kind {
        ObjectKind::Token(token) if !token.is_spent(now) => Some(token_id(&token.hash)),
        _other => None,
    };
    let accounts = state.accounts().map(|account| RestoredAccount {
        name: account.name.to_string(),
        admin: account.admin,
        login: account.login.as_ref().map(|login| login.issuer.to_string()),
        tokens: state.tokens_of(&account.name).filter_map(|token| id(&token.kind)).collect(),
    });
    accounts.collect()
}

/// Makes a snapshot the data folder of the first node of a new cluster.
pub fn restore(file: &Path, options: &RestoreOptions) -> Result<Restored, OfflineError> {
    let mut backup = read(file)?;
    let summary = backup.summary();
    let now = SystemClock.now();
    if now >= RESTORE_AT_MAX {
        return Err(OfflineError::ClockAhead);
    }
    let (former_cluster, at) = (summary.info.cluster_id.as_str().into(), backup.new_position(now));
    let drop_tokens = options.drop_tokens;
    let restoration = Restoration { former_cluster, drop_tokens, at, now, is_paused: true };
    let tally = backup.state.begin_anew(&restoration);
    let cluster_id = ulid::Ulid::generate().to_string();
    let identity = Identity { cluster_id: Some(cluster_id.clone()), node_id: Some(options.node_id) };
    let folder = DataFolder::begin_restore(&options.data, identity)?;
    let member = Member {
        api_address: options.api.clone(),
        peer_address: options.peer.clone(),
        incarnation: folder.incarnation().to_string(),
    };
    let log = WalLog::open(&folder.log_path(), folder.log_owner(), WalOptions::default())?;
    let checkpoint = SledCheckpoint::open(&folder.state_path())?;
    let cluster = NewCluster { node: NodeId(options.node_id), member, position: at };
    backup
        .found(&cluster, &log, &checkpoint)
        .map_err(|source| OfflineError::Data { path: options.data.clone(), source })?;
    folder.restored()?;
    Ok(Restored {
        cluster_id,
        summary,
        skip_until: now,
        tally,
        accounts: accounts(&backup.state, now),
        sealed_channels: sealed_channels(&backup.state),
    })
}

fn stores(folder: DataFolder) -> Result<Stores, OfflineError> {
    let log = WalLog::open(&folder.log_path(), folder.log_owner(), WalOptions::default())?;
    let checkpoint = SledCheckpoint::open(&folder.state_path())?;
    Ok(Stores {
        identity: Arc::new(Mutex::new(folder)),
        log: Arc::new(log),
        checkpoint: Arc::new(checkpoint),
        offload: Offload::default(),
    })
}
