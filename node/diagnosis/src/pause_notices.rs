//! Announces the pauses of schedules to a channel with `every_pause`.
//!
//! - PAUSED-1: a channel hears once of each pause that a judgement finds. A further hold belongs to the same pause.
//!
//! The state keeps no list of pauses, so one that ends before a judgement has queued it gets no message.

use std::collections::BTreeSet;

use belfry_core::schedule::Pause;
use belfry_core::{Schedule, ScheduleId, State, UnixMillis};
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Notice, PauseDetails, PauseMemory};

use crate::incidents::{pack, single, unpack};
use crate::names;

/// Characters of a reason that a webhook gets. The queued ones must fit into the memory of the channel.
const REASON_CHARS_MAX: usize = 500;

/// Messages about pauses in the outbox. Further pauses wait in the state, so a bulk pause crowds out no other message.
const QUEUED_MAX: usize = 32;

/// Paused schedules that are remembered, in about 20 KB. At this number the channel begins anew after the newest one.
const TOLD_MAX: usize = 10_000;

/// Queues messages about the new pauses of `watched`, oldest first. The first call leaves out the pauses before `since`.
pub fn announce<'a>(
    memory: &mut ChannelMemory,
    state: &'a State,
    watched: impl IntoIterator<Item = &'a Schedule>,
    uid: u64,
    since: UnixMillis,
) {
    let known =
        memory.pauses.get_or_insert_with(|| PauseMemory { since_unix_ms: since.0, ..Default::default() });
    // A pause that is newer than all announced ones has followed a resume.
    let lasts = |id: &u64| {
        let pause = state.schedule(ScheduleId(*id)).and_then(pause_of);
        pause.is_some_and(|pause| pause.paused_at.0 <= known.newest_unix_ms)
    };
    let mut told: BTreeSet<_> = unpack(&known.told).filter(lasts).collect();
    if told.len() >= TOLD_MAX {
        told.clear();
        known.since_unix_ms = known.newest_unix_ms + 1;
    }
    let paused = watched.into_iter().filter_map(|schedule| Some((schedule, pause_of(schedule)?)));
    let mut new: Vec<_> = paused
        .filter(|(schedule, pause)| {
            pause.paused_at.0 >= known.since_unix_ms && !told.contains(&schedule.id.0)
        })
        .collect();
    new.sort_by_key(|(_, pause)| pause.paused_at);
    let queued = memory.outbox.iter().filter(|notice| notice.kind() == Kind::Paused).count();
    for (schedule, pause) in new.into_iter().take(QUEUED_MAX.saturating_sub(queued)) {
        told.insert(schedule.id.0);
        known.newest_unix_ms = known.newest_unix_ms.max(pause.paused_at.0);
        memory.outbox.push(notice(schedule, pause, uid));
    }
    known.told = pack(&told);
}

fn pause_of(schedule: &Schedule) -> Option<&Pause> {
    if schedule.is_deleted() { None } else { schedule.pause.as_deref() }
}

fn notice(schedule: &Schedule, pause: &Pause, uid: u64) -> Notice {
    let name = names::schedule_name(&schedule.key);
    let Pause { reason, actor, paused_at, until, .. } = pause;
    let by = if actor.is_empty() { String::new() } else { format!(" by {actor}") };
    let end =
        until.map(|until| format!(" until {}", belfry_timing::format_time(until.0))).unwrap_or_default();
    Notice {
        text: format!("{} was paused{by}{end}: {reason:.200}", names::short(&name)),
        schedule_count: 1,
        schedules: vec![name.clone()],
        page: name,
        pause: Some(PauseDetails {
            reason: format!("{reason:.REASON_CHARS_MAX$}"),
            actor: actor.clone(),
            until_unix_ms: until.map(|until| until.0),
        }),
        ..single(Kind::Paused, format!("{uid}-{}-paused-{}", schedule.uid, paused_at.0), *paused_at)
    }
}
