//! Saves a snapshot of the cluster, and founds a new cluster with it, as `belfry cluster snapshot` does.

use std::io;
use std::path::Path;

use belfry_core::run::RunState;
use belfry_core::state::Restoration;
use belfry_core::{RunId, State, UnixMillis};
use belfry_server::names;
use belfry_server::raft::{Backup, BackupInfo, Member, NewCluster, NodeId};

use crate::node::{self, Site};
use crate::record::{Inner, Record};

/// Writes the state with all applied entries to a file. Returns false if no running node has it.
///
/// The call `SaveSnapshot` reads its file on other threads, so a seed would not repeat itself with it.
pub fn save(record: &Record, file: &Path) -> io::Result<bool> {
    let mut record = record.lock();
    let newest = record.replicas.values().find_map(|replica| {
        if replica.read_at(|at, _| at.index) != record.newest_index {
            return None;
        }
        let cluster_id = replica.cluster_id()?;
        let node = replica.node_id();
        let info = BackupInfo { cluster_id, node, saved_at: record.true_now, release: String::new() };
        let members = vec![(node, member(node.0, String::new()))];
        Some(replica.read_at(|position, state| Backup { info, position, members, state: state.clone() }))
    });
    let Some(backup) = newest else { return Ok(false) };
    backup.write(file)?;
    note_saved(&mut record, &backup.state);
    Ok(true)
}

/// Tells the witness of the state that the cluster will come back to.
pub(crate) fn note_saved(record: &mut Inner, state: &State) {
    record.witness.saved_at = Some(record.now);
    for run in state.runs_from(RunId::default()) {
        if let RunState::Running(lease) = &run.state
            && let Some(schedule) = state.schedule(run.schedule)
            && let Some(page) = record.witness.pages.get_mut(&names::schedule_name(&schedule.key))
        {
            page.in_snapshot.push((lease.token.0, run.window()));
        }
    }
}

/// Makes the file the beginning of a cluster of one node, whose disk is empty.
pub fn found(file: &Path, site: &Site, now: UnixMillis) -> io::Result<()> {
    let mut backup = Backup::read(file)?;
    let (former_cluster, at) = (backup.info.cluster_id.as_str().into(), backup.new_position(now));
    backup.state.begin_anew(&Restoration { former_cluster, drop_tokens: false, at, now, is_paused: false });
    let member = member(site.id, site.disk.incarnation());
    site.disk.found(&backup, &NewCluster { node: NodeId(site.id), member, position: at })
}

fn member(id: u64, incarnation: String) -> Member {
    Member { api_address: node::api(id), peer_address: node::peer(id), incarnation }
}
