//! Announces that the repair of an incident's work has failed or was stopped.
//!
//! - INCIDENT-7: an incident reports the early end of a repair once, in place of its cause.
//!
//! `pay` fails at 02:00, and Ann repairs it at 08:00. The first run of the repair fails, too. The update of 08:00 names
//! the repair and counts the work that is still owed.

use std::collections::BTreeSet;

use belfry_core::UnixMillis;
use belfry_proto::v1::concern::Cause;
use belfry_schedule::each::declared;

use super::{OpenIncident, UPDATE_EVERY};
use crate::names::short;
use crate::now::StoppedRepair;

/// The most repairs that an incident remembers: more than people try for one cause.
const REMEMBERED_MAX: usize = 32;

/// Finds a repair that stopped early and has not been announced yet. Also returns the index of its finding.
pub(super) fn unannounced<'a>(open: &OpenIncident<'a>) -> Option<(usize, &'a StoppedRepair)> {
    // Look back a little, because the failure of the repair may have opened the incident.
    let from = UnixMillis(open.incident.opened_unix_ms).minus(UPDATE_EVERY);
    let announced = &open.incident.stopped_repairs;
    let is_news = |it: &&StoppedRepair| it.stopped_at >= from && !announced.contains(&it.started_at.0);
    if announced.len() >= REMEMBERED_MAX {
        return None;
    }
    let mut findings = open.findings.iter().copied().enumerate();
    findings.find_map(|(index, finding)| Some((index, finding.work.stopped_repairs.iter().find(is_news)?)))
}

/// Marks the next stopped repair as announced, and moves its finding to the front. Returns its sentence and its failed run.
pub(super) fn announce(open: &mut OpenIncident<'_>) -> Option<(String, Option<String>)> {
    let (index, repair) = unannounced(open)?;
    open.incident.stopped_repairs.push(repair.started_at.0);
    open.findings[..=index].rotate_right(1);
    let owing = open.findings.iter().filter(|it| it.work.owed_count > 0);
    let count: u64 = owing.clone().map(|it| it.work.owed_count).sum();
    let schedules: BTreeSet<_> = owing.flat_map(|it| &it.work.subjects).map(|it| declared(it)).collect();
    let of = match schedules.first() {
        Some(only) if schedules.len() == 1 => short(only),
        Some(_) => format!("{} schedules", schedules.len()),
        None => short(declared(&repair.schedule)),
    };
    let left = match count {
        0 if open.findings[0].concern.cause() == Cause::StaleRuns => format!("work of {of} is still stale"),
        0 => format!("work of {of} is still owed"),
        1 => format!("1 period of {of} is still owed"),
        count => format!("{count} periods of {of} are still owed"),
    };
    Some((repair.text(&left), repair.run.clone()))
}
