//! Adds a deadline to the incident of the work that it waits for.
//!
//! - INCIDENT-5: one cause opens one incident, also if it puts deadlines at risk.
//!
//! `extract` fails at 02:00, and `publish` is due at 06:00. The message of 02:00 names both, and an update follows at
//! 06:00. `extract` is repaired at 07:00. The incident stays open until `publish` is done, too.

use std::collections::BTreeSet;
use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_proto::v1::concern::Cause;

use super::{MEMBERS_MAX, OpenIncident, pack, unpack};
use crate::now::Finding;

/// A schedule's deadline is not announced again for this long. That of a daily schedule is still announced each day.
const KNOWN_FOR: Duration = Duration::from_hours(12);

pub(super) fn is_deadline(finding: &Finding) -> bool {
    matches!(finding.concern.cause(), Cause::AtRisk | Cause::NotDone) && !finding.concern.can_wait
}

/// Moves the deadlines out of unannounced incidents into the incidents that explain them. Drops incidents that become empty.
pub(super) fn attach(all: &mut Vec<OpenIncident<'_>>) {
    for index in (0..all.len()).rev() {
        if all[index].is_announced() || !all[index].findings.iter().any(|finding| is_deadline(finding)) {
            continue;
        }
        for deadline in std::mem::take(&mut all[index].findings) {
            match explaining_incident(all, deadline) {
                Some(cause) => all[cause].deadlines.push(deadline),
                None => all[index].findings.push(deadline),
            }
        }
        if all[index].findings.is_empty() {
            all.remove(index);
        }
    }
}

/// Reports whether all schedules of a deadline already belong to this incident, which must be announced and not quiet.
pub(super) fn is_attached(open: &OpenIncident<'_>, deadline: &Finding) -> bool {
    is_deadline(deadline)
        && open.is_announced()
        && open.incident.quiet_unix_ms.is_none()
        && open.incident.recheck_unix_ms.is_none()
        && deadline.members.is_subset(&unpack(&open.incident.late).collect())
}

/// Finds the index of the incident that has the deadline already, or that is about the work it waits for. `None` if some of that work
/// has no urgent cause.
fn explaining_incident(all: &[OpenIncident<'_>], deadline: &Finding) -> Option<usize> {
    if let Some(index) = all.iter().position(|open| is_attached(open, deadline)) {
        return Some(index);
    }
    let mut first = None;
    for subject in &deadline.work.subjects {
        let has_it =
            |it: &&Finding| !is_deadline(it) && !it.concern.can_wait && it.work.subjects.contains(subject);
        let index = all.iter().position(|open| open.findings.iter().any(has_it))?;
        first.get_or_insert(index);
    }
    first
}

/// Stores the deadlines of an incident. The first risk of a schedule is news, and so is its first miss.
pub(super) fn remember(open: &mut OpenIncident<'_>, now: UnixMillis) {
    // Keep the last deadlines once all causes are gone. The resolution says how late their work ended.
    if open.causes().next().is_some() {
        open.incident.late = pack(&members(open.deadlines.iter().copied()));
    }
    // The message names only the first deadlines, so put the missed ones first.
    open.deadlines.sort_by_key(|it| it.concern.cause() != Cause::NotDone);
    let mut present = open.deadlines.clone();
    if !open.has_changed {
        present.extend(open.findings.iter().copied().filter(|it| is_deadline(it)));
    }
    let mut warned = members(present.iter().copied());
    let mut missed = members(present.iter().copied().filter(|it| it.concern.cause() == Cause::NotDone));
    let incident = &mut open.incident;
    let is_known = warned.is_subset(&unpack(&incident.warned).collect())
        && missed.is_subset(&unpack(&incident.missed).collect());
    if now.since(UnixMillis(incident.warned_unix_ms)) < KNOWN_FOR {
        warned.extend(unpack(&incident.warned).take(MEMBERS_MAX));
        missed.extend(unpack(&incident.missed).take(MEMBERS_MAX));
    }
    if !is_known {
        // Before a relapse, each change of the incident's own cause is announced anyway.
        incident.has_news |= incident.has_relapsed || !open.deadlines.is_empty();
        incident.warned_unix_ms = now.0;
    }
    incident.warned = pack(&warned);
    incident.missed = pack(&missed);
}

fn members<'a>(deadlines: impl Iterator<Item = &'a Finding>) -> BTreeSet<u64> {
    deadlines.flat_map(|it| &it.members).copied().take(MEMBERS_MAX).collect()
}

/// The sentence about a deadline without its reason, which the incident gives already.
pub(super) fn headline(deadline: &Finding) -> &str {
    deadline.concern.text.split(": ").next().unwrap_or_default()
}
