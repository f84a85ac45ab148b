//! Shares the UNKNOWN runs out among incidents.
//!
//! - INCIDENT-4: each UNKNOWN run is covered by a message that opens an incident. An update would not wake the person who
//!   has acknowledged an older one.
//!
//! A payout is lost at 02:00 and opens an incident. Two more are lost at 05:00, and open a second one together. Each
//! incident ends when its own runs are settled.

use std::collections::BTreeSet;

use belfry_core::UnixMillis;
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Incident, Notice};
use belfry_proto::v1::concern::Cause;

use super::{UPDATE_EVERY, begun, pack, resolution, unpack};
use crate::now::{Findings, cause_of};

/// Told incidents about UNKNOWN runs. They do not compete with other incidents for room.
pub(super) const TOLD_MAX: usize = 20;

/// An incident with more runs forgets the settled ones, which only its resolution needs.
const REMEMBERED_MAX: usize = 64;

/// Reports whether an incident is about UNKNOWN runs.
pub(super) fn is_about(incident: &Incident) -> bool {
    cause_of(&incident.key) == Cause::UnknownOutcome
}

/// Gives the runs that no message has covered to one incident that is not told yet.
pub(super) fn share(memory: &mut ChannelMemory, uid: u64, seen: &Findings, now: UnixMillis) {
    let mut new: BTreeSet<_> = seen.unsettled.iter().map(|run| run.run_id.0).collect();
    let mut told = Vec::new();
    for (place, incident) in memory.incidents.iter_mut().enumerate() {
        if !is_about(incident) || incident.told_count == 0 {
            continue;
        }
        if incident.runs.is_empty() {
            incident.runs = pack(&covered(incident, seen));
        }
        let left: Vec<_> = unpack(&incident.runs).filter(|run| new.remove(run)).collect();
        if !left.is_empty() {
            told.push(place);
            if incident.runs.len() > REMEMBERED_MAX {
                incident.runs = pack(&left);
            }
        }
    }
    if told.len() > TOLD_MAX {
        merge(memory, told[0], told[1], now);
    }
    if let Some(untold) = memory.incidents.iter_mut().find(|it| is_about(it) && it.told_count == 0) {
        untold.runs = pack(&new);
    } else if let Some(first) = seen.unknown(&new).first() {
        let thread = format!("{uid}-{}-{}", now.0, memory.incidents.len());
        let incident = begun(Cause::UnknownOutcome.as_str_name(), &[first], thread, now);
        memory.incidents.push(Incident { runs: pack(&new), ..incident });
    }
}

/// Reports whether such an incident has just opened. The next one waits, because the leases of one executor expire
/// one by one.
pub(super) fn has_just_opened(incidents: &[Incident], now: UnixMillis) -> bool {
    let is_new =
        |last: &Notice| last.kind() == Kind::Opened && now.since(UnixMillis(last.unix_ms)) < UPDATE_EVERY;
    incidents.iter().any(|it| is_about(it) && it.told_count > 0 && it.last.as_ref().is_some_and(is_new))
}

/// The runs of an incident that a leader of feature level 7 has stored: those that were lost before its last message.
fn covered(incident: &Incident, seen: &Findings) -> BTreeSet<u64> {
    let members: BTreeSet<_> = unpack(&incident.members).collect();
    let told_at = UnixMillis(incident.last.as_ref().map_or(0, |last| last.unix_ms));
    let runs = seen.unsettled.iter().filter(|run| run.since <= told_at && members.contains(&run.id.0));
    runs.map(|run| run.run_id.0).collect()
}

/// Makes room by moving the runs of one incident to another.
fn merge(memory: &mut ChannelMemory, from: usize, into: usize, now: UnixMillis) {
    let incidents = &mut memory.incidents;
    let runs: BTreeSet<_> = unpack(&incidents[from].runs).chain(unpack(&incidents[into].runs)).collect();
    incidents[into].runs = pack(&runs);
    let text = "merged into the next incident, because too many are open. The results are still unknown";
    memory.outbox.push(resolution(incidents.remove(from), text.to_owned(), now));
}
