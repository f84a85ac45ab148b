//! The messages of a channel that wait, and the bound of its memory. Pure functions.
//!
//! - OUTBOX-1: a message stays until its receiver takes it. The messages of one incident keep their order.
//! - OUTBOX-2: a message that is refused for good holds up no other incident. It is given up only if the receiver takes
//!   others: a receiver that refuses everything has a wrong address or key, which a person can fix.
//! - OUTBOX-3: each message that is dropped is counted, and a message reports the count.

use std::collections::BTreeSet;
use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_core::channel::MEMORY_BYTES_MAX;
use belfry_diagnosis::incidents::single;
use belfry_diagnosis::words::counted;
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Notice};
use prost::Message as _;

use crate::outbound::post::{Acceptance, Answer};

/// Time after which a refused message is tried again, unless its channel is edited before.
const REFUSED_FOR: Duration = Duration::from_secs(300);

/// The message to send now (OUTBOX-1, OUTBOX-2).
pub(super) fn next(memory: &ChannelMemory, edited_at: UnixMillis, now: UnixMillis) -> Option<&Notice> {
    let tried_after = edited_at.max(now.minus(REFUSED_FOR));
    let mut parked = BTreeSet::new();
    memory.outbox.iter().find(|notice| {
        if notice.refused_unix_ms.is_some_and(|at| at > tried_after.0) {
            parked.insert(&notice.thread);
        }
        !parked.contains(&notice.thread)
    })
}

/// Records the answer to the message with this id.
pub(super) fn settle(memory: &mut ChannelMemory, id: &str, answer: &Answer, now: UnixMillis) {
    let deliveries = memory.deliveries.get_or_insert_default();
    let place = memory.outbox.iter().position(|notice| notice.id == id);
    if answer.acceptance == Acceptance::Taken {
        (deliveries.delivered_unix_ms, deliveries.failing_unix_ms) = (Some(now.0), None);
        let Some(Notice { thread, .. }) = place.map(|place| memory.outbox.remove(place)) else { return };
        for incident in &mut memory.incidents {
            if incident.last.as_ref().is_some_and(|last| last.thread == thread) {
                incident.delivered_unix_ms = Some(now.0);
            }
        }
        return;
    }
    (deliveries.error, deliveries.error_unix_ms) = (answer.words.clone(), Some(now.0));
    if let Some(place) = place {
        memory.outbox[place].may_have_arrived |= answer.is_unclear();
    }
    deliveries.refused = answer.acceptance == Acceptance::Refused;
    if deliveries.refused
        && let Some(place) = place
    {
        let refused_before = memory.outbox[place].refused_unix_ms.replace(now.0);
        if refused_before.is_some() && refused_before < deliveries.delivered_unix_ms {
            memory.outbox.remove(place);
            memory.dropped += 1;
            return;
        }
    }
    deliveries.failing_unix_ms.get_or_insert(now.0);
}

/// Reports dropped messages once the receiver takes messages again (OUTBOX-3).
pub(super) fn report_dropped(memory: &mut ChannelMemory, uid: u64, now: UnixMillis) {
    let is_failing =
        memory.deliveries.as_ref().is_some_and(|deliveries| deliveries.failing_unix_ms.is_some());
    if memory.dropped == 0 || is_failing || memory.outbox.iter().any(|notice| notice.kind() == Kind::Dropped)
    {
        return;
    }
    let count = counted(std::mem::take(&mut memory.dropped), "message was", "messages were");
    memory.outbox.push(Notice {
        text: format!("{count} dropped: too many waited, or the receiver refused them"),
        next_step: "Look at what happened meanwhile: `belfry report`".to_owned(),
        ..single(Kind::Dropped, format!("{uid}-{}-dropped", now.0), now)
    });
}

/// Makes a memory fit into the state. It gives up what is needed least (OUTBOX-3).
pub(super) fn fit(memory: &mut ChannelMemory) {
    while memory.encoded_len() > MEMORY_BYTES_MAX {
        let ChannelMemory { outbox, incidents, dropped, resends, .. } = memory;
        // The receiver knows nothing of such an incident, so it is not left with an open one.
        let is_unheard = |thread: &&String| outbox.iter().any(|first| first.id == **thread);
        let resolved = outbox.iter().filter(|notice| notice.kind() == Kind::Resolved);
        let largest = incidents.iter_mut().max_by_key(|incident| incident.members.len());
        if !resends.is_empty() {
            *dropped += u64::from(!resends.remove(0).to.is_empty());
        } else if let Some(thread) = resolved.map(|notice| &notice.thread).find(is_unheard).cloned() {
            *dropped += outbox.extract_if(.., |notice| notice.thread == thread).count() as u64;
        } else if let Some(largest) = largest.filter(|largest| largest.members.len() > 1) {
            // Without any member, an incident whose cause is only hidden would look over.
            largest.members.truncate(largest.members.len() / 2);
        } else if let Some(place) =
            outbox.iter().rposition(|it| !matches!(it.kind(), Kind::Opened | Kind::Resolved))
        {
            outbox.remove(place);
            *dropped += 1;
        } else if outbox.pop().is_some() || incidents.pop().is_some() {
            *dropped += 1;
        } else {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEVER: UnixMillis = UnixMillis(0);

    fn at(seconds: i64) -> UnixMillis {
        UnixMillis(1_000_000 + seconds * 1000)
    }

    fn notice(kind: Kind, thread: &str) -> Notice {
        let id = if kind == Kind::Opened { thread.to_owned() } else { format!("{thread}-1") };
        Notice { thread: thread.into(), text: "x".repeat(1000), ..single(kind, id, NEVER) }
    }

    /// Sends the next message, and returns its id.
    fn send(memory: &mut ChannelMemory, acceptance: Acceptance, seconds: i64) -> Option<String> {
        let id = next(memory, NEVER, at(seconds))?.id.clone();
        settle(memory, &id, &Answer::new(acceptance, "no"), at(seconds));
        Some(id)
    }

    fn failing_since(memory: &ChannelMemory) -> Option<i64> {
        memory.deliveries.as_ref()?.failing_unix_ms
    }

    #[test]
    fn outbox_2_a_refused_message_is_given_up_only_if_others_are_taken() {
        let outbox = vec![notice(Kind::Opened, "a"), notice(Kind::Resolved, "a"), notice(Kind::Opened, "b")];
        let mut memory = ChannelMemory { outbox, ..Default::default() };
        let not_now = Acceptance::NotNow { wait: Duration::ZERO };
        for (acceptance, seconds, id) in [
            (not_now, 0, Some("a")),
            (Acceptance::Refused, 1, Some("a")),
            (Acceptance::Refused, 2, Some("b")),
            (Acceptance::Taken, 3, None),
            (Acceptance::Refused, 302, Some("a")),
        ] {
            assert_eq!(send(&mut memory, acceptance, seconds).as_deref(), id, "{seconds}");
        }
        assert_eq!((memory.outbox.len(), failing_since(&memory)), (3, Some(at(0).0)));
        assert_eq!(next(&memory, at(303), at(303)).unwrap().id, "a", "an edit may be the fix");
        assert_eq!(send(&mut memory, Acceptance::Taken, 303).unwrap(), "b");
        assert_eq!(send(&mut memory, Acceptance::Refused, 603).unwrap(), "a");
        assert_eq!((memory.dropped, failing_since(&memory)), (1, None));
        assert_eq!(send(&mut memory, Acceptance::Taken, 604).unwrap(), "a-1");
    }

    #[test]
    fn outbox_3_reminders_go_before_ends_and_before_the_last_member() {
        let mut outbox: Vec<_> = (0..200).map(|_| notice(Kind::Reminder, "a")).collect();
        outbox.push(notice(Kind::Resolved, "b"));
        let mut memory = ChannelMemory { outbox, incidents: vec![Default::default()], ..Default::default() };
        memory.incidents[0].members = vec![7, 1, 1];
        fit(&mut memory);
        assert!(memory.encoded_len() <= MEMORY_BYTES_MAX && memory.dropped > 0);
        assert_eq!(
            (memory.outbox.last().unwrap().kind(), &*memory.incidents[0].members),
            (Kind::Resolved, &[7][..])
        );
    }

    #[test]
    fn outbox_3_the_oldest_unheard_incidents_go_first_and_are_counted() {
        let mut outbox = vec![notice(Kind::Resolved, "heard"), notice(Kind::Opened, "open")];
        let pair = |number: u32| [Kind::Opened, Kind::Resolved].map(|kind| notice(kind, &number.to_string()));
        outbox.extend((0..100).flat_map(pair));
        let mut memory = ChannelMemory { outbox, ..Default::default() };
        send(&mut memory, Acceptance::NotNow { wait: Duration::ZERO }, 0);
        fit(&mut memory);
        let dropped = memory.dropped;
        assert!(memory.encoded_len() <= MEMORY_BYTES_MAX && dropped > 0);
        assert_eq!(memory.outbox.len() as u64 + dropped, 202);
        let ids: Vec<_> = memory.outbox.iter().take(3).map(|notice| notice.id.clone()).collect();
        assert_eq!(ids, ["heard-1", "open", &(dropped / 2).to_string()]);

        report_dropped(&mut memory, 7, at(1));
        assert_eq!(memory.dropped, dropped, "the count may still rise");
        send(&mut memory, Acceptance::Taken, 2);
        report_dropped(&mut memory, 7, at(3));
        assert!(memory.outbox.last().unwrap().text.starts_with(&format!("{dropped} messages were dropped")));
        assert_eq!(memory.dropped, 0);
    }
}
