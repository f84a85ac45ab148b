//! Announces *late ends* to a channel: work that has succeeded, but after its deadline.
//!
//! - DONE-4: a channel hears of a late end once: in the resolution of the incident about that work, or else in a message
//!   that has all late ends since the last one.
//!
//! `sync` is late every minute from 03:00 on. The channel hears of that at 03:00, and of the next 360 times at 09:00.
//! If `close` is late at 06:10, that is news and does not wait.

use std::collections::BTreeSet;
use std::time::Duration;

use belfry_core::deadline::LateEnd;
use belfry_core::{Revision, Schedule, State, UnixMillis};
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Incident, LateGroup, LateMemory, Notice};
use belfry_proto::v1::concern::Cause;

use crate::incidents::{ChannelSettings, is_opening_queued, pack, unpack};
use crate::{deadline, names, steps, words};

/// Time from a late end to its message. The work that catches up after an outage then shares one message.
const GATHER_FOR: Duration = Duration::from_secs(30);

/// Shortest time between two messages.
const NEWS_EVERY: Duration = Duration::from_mins(5);

/// Further late ends of the same schedule are collected for this long: four messages a day.
const REPEAT_EVERY: Duration = Duration::from_hours(6);

/// The most schedules that are remembered as late, in about 2 KB. Further ones are treated as if they had been late before.
const KNOWN_MAX: usize = 1000;

/// One call stops after this many late ends, at the end of their log entry. That takes some milliseconds.
const READ_MAX: usize = 4096;

/// Reads the new late ends. Call it before [`decide`](crate::incidents::decide), which forgets the deadlines that are over.
pub fn read(
    memory: &mut ChannelMemory,
    state: &State,
    is_watched: &dyn Fn(&Schedule) -> bool,
    now: UnixMillis,
) {
    let mut new = Vec::new();
    for (count, (schedule, end)) in state.late_ends_after(Revision(memory.late_revision)).enumerate() {
        if count >= READ_MAX && end.revision.0 > memory.late_revision {
            break;
        }
        memory.late_revision = end.revision.0;
        if is_watched(schedule) {
            new.push((schedule, end));
        }
    }
    if !new.is_empty() {
        gather(memory.late.get_or_insert_default(), &memory.incidents, state, &new, now);
    }
}

/// Announces the late ends that are due. Call it after [`resolve`](crate::incidents::resolve), so that resolutions can carry them.
pub fn announce(memory: &mut ChannelMemory, wishes: ChannelSettings, now: UnixMillis) {
    let Some(mut late) = memory.late.take() else { return };
    add_to_resolutions(&mut late, memory, wishes, now);
    if wishes.urgent_only {
        late.groups.retain(|group| !group.thread.is_empty());
    } else if !memory.outbox.iter().any(|it| it.kind() == Kind::Late && it.refused_unix_ms.is_none()) {
        memory.outbox.extend(due_notice(&mut late, wishes.uid, now));
    }
    if !late.groups.is_empty() || now.since(UnixMillis(late.told_unix_ms)) < REPEAT_EVERY {
        memory.late = Some(late);
    }
}

/// Adds each late end to the group of its incident, or to the group without one.
fn gather(
    late: &mut LateMemory,
    incidents: &[Incident],
    state: &State,
    new: &[(&Schedule, &LateEnd)],
    now: UnixMillis,
) {
    let announced: Vec<_> = incidents.iter().filter_map(AnnouncedIncident::of).collect();
    let mut known: BTreeSet<_> = unpack(&late.known).collect();
    if now.since(UnixMillis(late.known_unix_ms)) >= REPEAT_EVERY {
        known.clear();
        late.known_unix_ms = now.0;
    }
    let mut added = BTreeSet::new();
    for (schedule, end) in new {
        let declared = state.declared(schedule.id).0;
        let has_it = |ids: &BTreeSet<u64>| ids.contains(&schedule.id.0) || ids.contains(&declared);
        // An incident about Monday's lost run may stay open for days. It must not hold back that Tuesday's was late.
        let about_work = || announced.iter().find(|it| has_it(&it.members) && it.opened_at >= end.instant);
        let incident = announced.iter().find(|it| has_it(&it.deadlines)).or_else(about_work);
        let has_room = known.len() + added.len() < KNOWN_MAX;
        let is_news = incident.is_none() && has_room && !known.contains(&declared);
        if is_news {
            added.insert(declared);
        }
        let one = LateGroup {
            thread: incident.map(|it| it.thread.to_owned()).unwrap_or_default(),
            count: 1,
            since_unix_ms: now.0,
            is_news,
            lateness_ms: end.ended_at.0.saturating_sub(end.due_at.0),
            text: deadline::sentence(state, schedule, end),
            schedule: names::schedule_name(&schedule.key),
            instant_unix_ms: end.instant.0,
        };
        add(&mut late.groups, one);
    }
    late.known = pack(known.union(&added));
}

/// An urgent incident whose resolution can report late ends.
struct AnnouncedIncident<'a> {
    thread: &'a str,
    opened_at: UnixMillis,
    members: BTreeSet<u64>,
    /// The schedules whose deadlines it is about.
    deadlines: BTreeSet<u64>,
}

impl<'a> AnnouncedIncident<'a> {
    fn of(incident: &'a Incident) -> Option<Self> {
        let last = incident.last.as_ref()?;
        if incident.told_count == 0 || !last.urgent {
            return None;
        }
        let members: BTreeSet<_> = unpack(&incident.members).collect();
        let mut deadlines: BTreeSet<_> = unpack(&incident.late).collect();
        let is_deadline =
            |cause: &str| matches!(Cause::from_str_name(cause), Some(Cause::AtRisk | Cause::NotDone));
        if is_deadline(&last.first_cause) || is_deadline(&last.cause) {
            deadlines.extend(&members);
        }
        Some(Self {
            thread: &last.thread,
            opened_at: UnixMillis(incident.opened_unix_ms),
            members,
            deadlines,
        })
    }
}

/// Merges late ends into the group of their thread. A group names one example: news if it has any, and then the greatest lateness.
fn add(groups: &mut Vec<LateGroup>, more: LateGroup) {
    let Some(group) = groups.iter_mut().find(|group| group.thread == more.thread) else {
        return groups.push(more);
    };
    group.count += more.count;
    if (more.is_news, more.lateness_ms) > (group.is_news, group.lateness_ms) {
        let since_unix_ms =
            if more.is_news == group.is_news { group.since_unix_ms } else { more.since_unix_ms };
        *group = LateGroup { count: group.count, since_unix_ms, ..more };
    }
}

/// Appends each group to the resolution of its incident. A group goes into a separate message instead if it has waited for
/// [`REPEAT_EVERY`], or if the resolution was dropped or may be replaced by a summary.
fn add_to_resolutions(
    late: &mut LateMemory,
    memory: &mut ChannelMemory,
    wishes: ChannelSettings,
    now: UnixMillis,
) {
    for group in std::mem::take(&mut late.groups) {
        let is_its = |notice: &Notice| notice.thread == group.thread;
        let is_open = memory.incidents.iter().any(|it| it.last.as_ref().is_some_and(is_its));
        // A channel for urgent causes hears of lateness only in resolutions.
        let may_wait = wishes.urgent_only || now.since(UnixMillis(group.since_unix_ms)) < REPEAT_EVERY;
        let may_append = wishes.urgent_only || !is_opening_queued(memory, &group.thread);
        let resolution = memory.outbox.iter_mut().find(|it| it.kind() == Kind::Resolved && is_its(it));
        if group.thread.is_empty() || (is_open && may_wait) {
            add(&mut late.groups, group);
        } else if may_append && let Some(resolution) = resolution {
            resolution.text = format!("{}; {}", resolution.text, text(&group));
        } else {
            add(&mut late.groups, LateGroup { thread: String::new(), is_news: true, ..group });
        }
    }
}

/// The message about the late ends without an incident, if its time has come.
fn due_notice(late: &mut LateMemory, uid: u64, now: UnixMillis) -> Option<Notice> {
    let index = late.groups.iter().position(|group| group.thread.is_empty())?;
    let group = &late.groups[index];
    let silence = if group.is_news { NEWS_EVERY } else { REPEAT_EVERY };
    let is_early = late.told_unix_ms != 0 && now.since(UnixMillis(late.told_unix_ms)) < silence;
    if is_early || now.since(UnixMillis(group.since_unix_ms)) < GATHER_FOR {
        return None;
    }
    let group = late.groups.remove(index);
    late.told_unix_ms = now.0;
    let step = if group.count == 1 {
        steps::see_instant(&group.schedule, UnixMillis(group.instant_unix_ms), "See where the time went")
    } else {
        steps::advice("List the missed deadlines", "belfry report -N -")
    };
    let id = format!("{uid}-{}-late", now.0);
    Some(Notice {
        kind: Kind::Late.into(),
        thread: id.clone(),
        id,
        cause: Kind::Late.as_str_name().to_owned(),
        first_cause: Kind::Late.as_str_name().to_owned(),
        unix_ms: now.0,
        since_unix_ms: group.since_unix_ms,
        text: text(&group),
        schedule_count: 1,
        schedules: vec![group.schedule.clone()],
        next_step: words::step(&step),
        page: group.schedule,
        ..Notice::default()
    })
}

fn text(group: &LateGroup) -> String {
    match group.count.saturating_sub(1) {
        0 => group.text.clone(),
        more => format!("{} (and {})", group.text, words::counted(more, "more late run", "more late runs")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn done_4_lateness_is_announced_without_a_resolution_that_arrives() {
        let opening = Notice { id: "a".into(), thread: "a".into(), ..Notice::default() };
        let end = Notice { kind: Kind::Resolved.into(), id: "a-1".into(), ..opening.clone() };
        let endless = Incident { last: Some(opening.clone()), ..Incident::default() };
        for (incidents, outbox, after, expected) in [
            (vec![endless.clone()], vec![], NEWS_EVERY, None),
            (vec![endless], vec![], REPEAT_EVERY, Some(Kind::Late)),
            (vec![], vec![end.clone()], NEWS_EVERY, Some(Kind::Resolved)),
            (vec![], vec![opening, end], NEWS_EVERY, Some(Kind::Late)),
        ] {
            let group = LateGroup { thread: "a".into(), text: "5m late".into(), ..LateGroup::default() };
            let late = Some(LateMemory { groups: vec![group], ..LateMemory::default() });
            let mut memory = ChannelMemory { incidents, outbox, late, ..ChannelMemory::default() };
            announce(&mut memory, ChannelSettings::default(), UnixMillis(0).plus(after));
            assert_eq!(
                memory.outbox.iter().find(|it| it.text.contains("5m late")).map(Notice::kind),
                expected
            );
        }
    }
}
