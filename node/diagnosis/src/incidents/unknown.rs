//! Assigns UNKNOWN runs to incidents.
//!
//! - INCIDENT-4: each UNKNOWN run is covered by a message that opens an incident. An update would not wake the person who
//!   has acknowledged an older one.
//!
//! A payout is lost at 02:00 and opens an incident. Two more are lost at 05:00, and open a second one together. Each
//! incident follows only its own runs. It is *announced* once its first message is sent (`told_count`), and its `members` are schedules.

use std::collections::BTreeSet;
use std::time::Duration;

use belfry_core::coverage::PeriodKind;
use belfry_core::{Run, RunId, State, UnixMillis};
use belfry_internal::{ChannelMemory, Incident};
use belfry_proto::v1::concern::Cause;

use super::{UPDATE_EVERY, new_incident, pack, resolution, unpack};
use crate::now::{Findings, cause_of};

/// Limit on the announced incidents about UNKNOWN runs. They do not count against the limit for other incidents.
pub(super) const ANNOUNCED_MAX: usize = 20;

/// An incident with more runs than this forgets the settled ones. They only decide when it closes, and with what message.
const REMEMBERED_MAX: usize = 64;

/// The shortest time between two new incidents for one schedule. The index is the number of its open incidents.
///
/// A schedule loses a run each minute from 02:00 on. Incidents open at 02:00, 02:01, 02:06, 02:26, and then hourly.
const GAPS: [Duration; 5] =
    [Duration::ZERO, UPDATE_EVERY, Duration::from_mins(5), Duration::from_mins(20), Duration::from_hours(1)];

/// Reports whether an incident is about UNKNOWN runs.
pub(super) fn is_about_runs(incident: &Incident) -> bool {
    cause_of(&incident.key) == Cause::UnknownOutcome
}

/// Reports whether the work of a settled run of the incident is running again. The resolution waits for that, so that it can say
/// whether the work is done.
pub(super) fn is_being_repaired(state: &State, incident: &Incident) -> bool {
    let is_under_way = |run: &Run| match state.state_of_window(run) {
        Some(kind) if kind.is_failed_or_missed() => state.repairs_ahead(run.schedule).next().is_some(),
        kind => kind == Some(PeriodKind::Open),
    };
    unpack(&incident.runs).filter_map(|id| state.run(RunId(id))).any(is_under_way)
}

/// Collects the UNKNOWN runs that no message has covered in one unannounced incident, which it creates if needed.
pub(super) fn assign_runs(memory: &mut ChannelMemory, uid: u64, judgement: &Findings, now: UnixMillis) {
    let mut new: BTreeSet<_> = judgement.unsettled.iter().map(|run| run.run_id.0).collect();
    let mut announced = Vec::new();
    for (index, incident) in memory.incidents.iter_mut().enumerate() {
        if !is_about_runs(incident) || incident.told_count == 0 {
            continue;
        }
        if incident.runs.is_empty() {
            incident.runs = pack(&runs_of_level_7(incident, judgement));
        }
        // Takes the runs that this incident covers out of the new ones.
        let unsettled: Vec<_> = unpack(&incident.runs).filter(|run| new.remove(run)).collect();
        if !unsettled.is_empty() {
            announced.push(index);
            if incident.runs.len() > REMEMBERED_MAX {
                incident.runs = pack(&unsettled);
            }
        }
    }
    if announced.len() > ANNOUNCED_MAX {
        merge(memory, announced[0], announced[1], now);
    }
    if let Some(unannounced) = memory.incidents.iter_mut().find(|it| is_about_runs(it) && it.told_count == 0)
    {
        unannounced.runs = pack(&new);
    } else if let Some(first) = judgement.of_unknown_runs(&new).first() {
        let thread = format!("{uid}-{}-{}", now.0, memory.incidents.len());
        let incident = new_incident(Cause::UnknownOutcome.as_str_name(), &[first], thread, now);
        memory.incidents.push(Incident { runs: pack(&new), ..incident });
    }
}

/// Reports whether the unannounced incident may send its first message. It waits a minute after the previous one, because the leases
/// of one executor expire one by one. One of its schedules must also be past its [gap](GAPS).
pub(super) fn may_open(incidents: &[Incident], judgement: &Findings, now: UnixMillis) -> bool {
    let Some(unannounced) = incidents.iter().find(|it| is_about_runs(it) && it.told_count == 0) else {
        return false;
    };
    let mut announced = Vec::new();
    for incident in incidents.iter().filter(|it| is_about_runs(it) && it.told_count > 0) {
        let age = now.since(UnixMillis(incident.opened_unix_ms));
        if age < UPDATE_EVERY {
            return false;
        }
        announced.push((age, unpack(&incident.members).collect::<BTreeSet<_>>()));
    }
    let runs: BTreeSet<_> = unpack(&unannounced.runs).collect();
    judgement.unsettled.iter().filter(|run| runs.contains(&run.run_id.0)).any(|run| {
        let own = || announced.iter().filter(|(_, members)| members.contains(&run.schedule_id.0));
        let gap = GAPS[own().count().min(GAPS.len() - 1)];
        own().all(|(age, _)| *age >= gap)
    })
}

/// Infers the runs of an incident, which a leader of feature level 7 does not store: those lost before its last message.
fn runs_of_level_7(incident: &Incident, judgement: &Findings) -> BTreeSet<u64> {
    let members: BTreeSet<_> = unpack(&incident.members).collect();
    let announced_at = UnixMillis(incident.last.as_ref().map_or(0, |last| last.unix_ms));
    let runs = judgement
        .unsettled
        .iter()
        .filter(|run| run.since <= announced_at && members.contains(&run.schedule_id.0));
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
