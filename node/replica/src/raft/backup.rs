//! Snapshots outside the cluster: saved to a file, verified, and made the beginning of another cluster.
//!
//! ```text
//!  "BELFBAK1"
//!  frame       an encoded BackupInfo: cluster, node, time, release         frames as in `snapshot`
//!  snapshot    a whole snapshot file
//! ```
//! - BACKUP-1 a file is verified as a whole before any of it is used: checksums, completeness,
//!   and the digest of its records.
//! - BACKUP-2 a backup from the stores of a stopped node includes its whole log, even entries that it
//!   does not know to be committed. After the loss of a majority their fate is unknown, and a run that
//!   may have begun must not begin again.
//! - BACKUP-3 the log of the new cluster begins at an index above those of all former clusters, so that
//!   revisions and etags are not used twice.
//! - BACKUP-4 a file of a newer feature level is refused as such. No node of this program could start from it. It can be saved all the
//!   same, by its checksums, so that the daily backup of a host with an older CLI goes on after an upgrade.
//! - BACKUP-5 saving a backup of a running cluster does not build its state. The daily one runs on a node's host, which may not have
//!   the memory for a second state.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read as _, Write as _};
use std::iter::Peekable;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use belfry_core::digest::Digest;
use belfry_core::state::{Contents, Digester, Record, counter_after_restore};
use belfry_core::{Action, FEATURE_LEVEL, LogPosition, State, UnixMillis};
use belfry_internal as pb;
use bytes::{BufMut as _, Bytes, BytesMut};
use openraft::EntryPayload;
use prost::Message as _;

use super::checkpoint::{Checkpoints, Head, corrupt, key_of, pack};
use super::convert;
use super::crash::Told;
use super::loading::read_state;
use super::node::Stores;
use super::snapshot::{self, BlockReader, TemporaryPath};
use super::state_machine::{Replicated, Shared, position_of};
use super::types::{Entry, LeaderId, LogId, Membership, StoredMembership};
use super::{Member, NodeId};
use crate::codec::{BlockDecoder, decode_block, decode_command};
use crate::store::{CheckpointPort, Durable, LogPort, Vote};

const MAGIC: &[u8; 8] = b"BELFBAK1";
/// Bytes of entries read from the log at once.
const READ_BYTES: usize = 8 << 20;
/// Changes that a backup names among those that it leaves out: as many as a batch has.
const CHANGES_TOLD_MAX: usize = 1000;

/// The origin of a backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackupInfo {
    /// The cluster it was taken from.
    pub cluster_id: String,
    /// The node that took it.
    pub node: NodeId,
    /// The time of the backup, by the clock of that node.
    pub saved_at: UnixMillis,
    /// The release of that node.
    pub release: String,
}

impl BackupInfo {
    /// The bytes in front of the snapshot.
    pub(super) fn encode(&self) -> io::Result<Bytes> {
        let info = pb::BackupInfo {
            cluster_id: self.cluster_id.clone(),
            node_id: self.node.0,
            saved_unix_ms: self.saved_at.0,
            release: self.release.clone(),
        };
        let mut out = BytesMut::from(MAGIC.as_slice()).writer();
        snapshot::write_frame(&mut out, &[&info.encode_to_vec()])?;
        Ok(out.into_inner().freeze())
    }

    fn decode(bytes: Bytes) -> io::Result<Self> {
        let info = pb::BackupInfo::decode(bytes).map_err(corrupt)?;
        Ok(Self {
            cluster_id: info.cluster_id,
            node: NodeId(info.node_id),
            saved_at: UnixMillis(info.saved_unix_ms),
            release: info.release,
        })
    }
}

/// The whole state of a cluster, at one position of its log.
pub struct Backup {
    /// The origin of the backup.
    pub info: BackupInfo,
    /// The position.
    pub position: LogPosition,
    /// The members at that position.
    pub members: Vec<(NodeId, Member)>,
    /// The state.
    pub state: State,
}

/// A backup without its state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Summary {
    /// The origin of the backup.
    pub info: BackupInfo,
    /// Its position in the log.
    pub position: LogPosition,
    /// The members at that position.
    pub members: Vec<(NodeId, Member)>,
    /// The sums of its records.
    pub contents: Contents,
}

impl Summary {
    /// Reads and verifies a file (BACKUP-1), with the memory of one block (BACKUP-5). The contents of a newer file are only those
    /// that this program knows (BACKUP-4).
    pub fn read(path: &Path) -> io::Result<Self> {
        let (info, head, mut blocks) = open(path)?;
        let is_newer = level_of(&mut blocks) > FEATURE_LEVEL;
        let (mut decoder, mut digester) = (BlockDecoder::default(), Digester::default());
        let (mut stored, mut fault) = (Digest::default(), None);
        let decoded = blocks.map(|block| match decoder.decode(&block?.1) {
            Err(_) if is_newer => Ok(Vec::new()),
            records => records.map_err(corrupt),
        });
        let sound = decoded.map_while(|records| records.map_err(|error| fault = Some(error)).ok());
        let contents =
            Contents::of(sound.inspect(|records| stored = stored.plus(digester.digest_of(records))));
        fault.map_or_else(|| if is_newer { Ok(()) } else { head.must_have(stored) }, Err)?;
        Ok(Self {
            info,
            position: position_of(head.applied.as_ref()),
            members: members_of(&head.membership),
            contents,
        })
    }
}

/// The end of a log that a backup leaves out.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LeftOut {
    /// Number of its entries.
    pub entries: u64,
    /// Number of the changes of callers in them.
    pub change_count: u64,
    /// The first of those changes.
    pub changes: Vec<Told>,
    /// Number of the starts of runs in them.
    pub starts: u64,
    /// Number of the results of runs in them.
    pub results: u64,
}

impl LeftOut {
    fn add(&mut self, entry: &Entry) {
        self.entries += 1;
        let EntryPayload::Normal(proposal) = &entry.payload else { return };
        // An entry that cannot be read may be the reason to stop.
        for command in proposal.commands().iter().filter_map(|command| decode_command(command).ok()) {
            match &command.action {
                Action::Begin(groups) => {
                    self.starts += groups.iter().map(|it| it.begins.len() as u64).sum::<u64>()
                }
                Action::Complete(results) => self.results += results.len() as u64,
                _other if command.note.is_some() => {
                    self.change_count += 1;
                    self.changes.extend((self.changes.len() < CHANGES_TOLD_MAX).then(|| Told::of(&command)));
                }
                _of_the_leader => {}
            }
        }
    }
}

/// A cluster that begins with one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewCluster {
    /// The id of that node.
    pub node: NodeId,
    /// Its addresses, and the incarnation of its disk.
    pub member: Member,
    /// The position at which its log begins.
    pub position: LogPosition,
}

impl Backup {
    /// Reads and verifies a file (BACKUP-1).
    pub fn read(path: &Path) -> io::Result<Backup> {
        let (info, head, mut blocks) = open(path)?;
        refuse_newer(level_of(&mut blocks), &info)?;
        let (state, ledger) = read_state(blocks)?;
        head.must_have(ledger.total)?;
        let replicated = Replicated { state, applied: head.applied, membership: head.membership };
        Ok(Self::of(info, replicated))
    }

    /// Reads everything that the stores of a stopped node hold (BACKUP-2), or everything before an entry.
    pub fn of_stores(
        stores: &Stores,
        snapshots: PathBuf,
        (node, now): (NodeId, UnixMillis),
        stop_before: Option<u64>,
    ) -> io::Result<(Backup, LeftOut)> {
        let (_, replicated) =
            Checkpoints::open(stores.checkpoint.clone(), snapshots, stores.offload.clone())?;
        let applied = replicated.applied.as_ref().map(convert::log_id_to_store);
        stores.identity.verify(&stores.log.state(), applied)?;
        let shared = Shared::new(replicated, usize::MAX);
        let end = stores.log.state().last.map_or(0, |last| last.index + 1);
        let mut next = applied.map_or(0, |applied| applied.index + 1);
        let (stop_before, mut left_out) = (stop_before.unwrap_or(u64::MAX), LeftOut::default());
        if stop_before < next.max(1) {
            let why = format!(
                "entry {stop_before} cannot be left out, because the checkpoint has all entries before {}: give --stop-before \
                 the entry that the node's last error names",
                next.max(1)
            );
            return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
        }
        while next < end {
            let entries = stores.log.read(next, end, READ_BYTES)?;
            if entries.first().is_none_or(|first| first.id.index != next) {
                return Err(corrupt(format!("entry {next} of the log is missing")));
            }
            for entry in entries {
                next = entry.id.index + 1;
                let entry = convert::entry_from_store(entry).map_err(corrupt)?;
                if entry.log_id.index < stop_before {
                    shared.apply(entry)?;
                } else {
                    left_out.add(&entry);
                }
            }
        }
        let info = BackupInfo {
            cluster_id: stores.identity.cluster_id().unwrap_or_default(),
            node,
            saved_at: now,
            release: env!("CARGO_PKG_VERSION").to_owned(),
        };
        Ok((Self::of(info, shared.take()), left_out))
    }

    fn of(info: BackupInfo, replicated: Replicated) -> Backup {
        let Replicated { state, applied, membership } = replicated;
        Backup { info, position: position_of(applied.as_ref()), members: members_of(&membership), state }
    }

    /// Describes the backup.
    pub fn summary(&self) -> Summary {
        let (info, members) = (self.info.clone(), self.members.clone());
        Summary { info, position: self.position, members, contents: self.state.contents() }
    }

    /// Writes the backup into a temporary file, syncs it and renames it.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        let temporary = TemporaryPath::new(temporary_path(path));
        // Only the owner may read the file: it holds everything, commands and their secrets included.
        let file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(temporary.path())?;
        let mut out = BufWriter::with_capacity(1 << 20, file);
        out.write_all(&self.info.encode()?)?;
        let voters = self.members.iter().map(|(id, _)| id.0).collect();
        let members = self.members.iter().map(|(id, member)| (id.0, member.clone())).collect();
        let applied = log_id(self.position, self.info.node);
        // These members are only information: a restored cluster has members of its own.
        let membership = membership(applied, voters, members)?;
        let head = Head { applied: Some(applied), membership, digest: self.state.stored_digest() };
        snapshot::write_to(&mut out, &head, blocks(&self.state))?;
        out.into_inner().map_err(io::IntoInnerError::into_error)?.sync_all()?;
        put_in_place(temporary, path)
    }

    /// The position at which the log of a cluster restored from this backup at `now` begins (BACKUP-3).
    pub fn new_position(&self, now: UnixMillis) -> LogPosition {
        LogPosition {
            term: self.position.term.max(1),
            index: counter_after_restore(self.position.index, now),
        }
    }

    /// Founds a new cluster with this state, in empty stores. It writes the log first. If only one of the two
    /// is written, `DataFolder::verify` refuses the folder.
    pub fn found(
        &self,
        cluster: &NewCluster,
        log: &impl LogPort,
        checkpoint: &impl CheckpointPort,
    ) -> io::Result<()> {
        let applied = log_id(cluster.position, cluster.node);
        let store_id = convert::log_id_to_store(&applied);
        durably(|durable| log.purge(store_id, durable))?;
        let vote = Vote { term: store_id.term, node: cluster.node.0, committed: false };
        durably(|durable| log.save_vote(vote, durable))?;
        let (voters, member) = ([cluster.node.0].into(), cluster.member.clone());
        let membership = membership(applied, voters, [(cluster.node.0, member)].into())?;
        let head = Head { applied: Some(applied), membership, digest: self.state.stored_digest() };
        checkpoint.replace(head.encode(), &mut blocks(&self.state))?;
        log.close();
        checkpoint.close()
    }
}

/// Reads a file up to its blocks.
fn open(path: &Path) -> io::Result<(BackupInfo, Head, Peekable<BlockReader>)> {
    let mut input = BufReader::with_capacity(1 << 20, File::open(path)?);
    let mut magic = [0; MAGIC.len()];
    input.read_exact(&mut magic).map_err(|_| corrupt("it is too short to be a snapshot"))?;
    if &magic != MAGIC {
        return Err(corrupt(
            "it is not a snapshot that `belfry cluster snapshot save` of this release writes",
        ));
    }
    let info = BackupInfo::decode(snapshot::read_frame(&mut input)?)?;
    let (head, blocks) = BlockReader::read(input)?;
    Ok((info, head, blocks.peekable()))
}

fn members_of(membership: &StoredMembership) -> Vec<(NodeId, Member)> {
    membership.membership().nodes().map(|(id, member)| (NodeId(*id), member.clone())).collect()
}

/// The feature level of a file, or 0 if it is damaged. The totals are the first block, and every release can read their level.
fn level_of(blocks: &mut Peekable<BlockReader>) -> u32 {
    let Some(Ok((_, first))) = blocks.peek() else { return 0 };
    match decode_block(first).unwrap_or_default().first() {
        Some(Record::Totals(totals)) => totals.feature_level,
        Some(_) | None => 0,
    }
}

/// Upholds BACKUP-4.
fn refuse_newer(level: u32, info: &BackupInfo) -> io::Result<()> {
    if level <= FEATURE_LEVEL {
        return Ok(());
    }
    let why = format!(
        "it has feature level {level}, and this program knows those up to {FEATURE_LEVEL}: use the release that saved it ({}), or \
         a snapshot from before that level",
        info.release
    );
    Err(io::Error::new(io::ErrorKind::Unsupported, why))
}

/// The name of a file that is not complete yet.
pub(crate) fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".partial");
    name.into()
}

/// Gives a written and synced file its name, durably.
fn put_in_place(temporary: TemporaryPath, path: &Path) -> io::Result<()> {
    fs::rename(temporary.path(), path)?;
    temporary.kept();
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(folder)?.sync_all()
}

fn blocks(state: &State) -> impl Iterator<Item = io::Result<(crate::store::BlockKey, Bytes)>> + '_ {
    state.blocks().into_iter().map(move |id| Ok((key_of(id), pack(&state.block(id)))))
}

fn log_id(position: LogPosition, node: NodeId) -> LogId {
    LogId::new(LeaderId { term: position.term, node_id: node.0 }, position.index)
}

fn membership(
    at: LogId,
    voters: std::collections::BTreeSet<u64>,
    members: std::collections::BTreeMap<u64, Member>,
) -> io::Result<StoredMembership> {
    let membership = Membership::new(vec![voters], members).map_err(|error| corrupt(error.to_string()))?;
    Ok(StoredMembership::new(Some(at), membership))
}

fn durably(ask: impl FnOnce(Durable)) -> io::Result<()> {
    let (answer, answered) = mpsc::sync_channel(1);
    ask(Box::new(move |result| {
        // The receiver waits below until it is told.
        answer.send(result).ok();
    }));
    answered.recv().map_err(io::Error::other)?
}
