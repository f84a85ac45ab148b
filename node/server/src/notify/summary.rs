//! Replaces the messages of incidents that began and ended while the receiver was away. Pure functions.
//!
//! - SUMMARY-1: a summary leaves no incident open at the receiver.
//!
//! The receiver fails from 02:00 to 03:00, and five incidents open and close. At 03:00 it gets one message that is not
//! urgent. If the try of an opening timed out, the receiver may have it, so it gets that resolution as well.

use belfry_core::UnixMillis;
use belfry_diagnosis::incidents::single;
use belfry_diagnosis::words::counted;
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Notice};

/// Incidents whose endings a summary quotes: as many as fit into a title.
const QUOTED_MAX: u64 = 4;

/// Folds such incidents into one message at the end of the outbox. `namespace` is `-` for all.
pub(super) fn fold(memory: &mut ChannelMemory, namespace: &str) {
    if memory.deliveries.as_ref().is_none_or(|deliveries| deliveries.failing_unix_ms.is_none()) {
        return;
    }
    let outbox = &mut memory.outbox;
    let ends: Vec<_> = outbox.iter().filter(|notice| notice.kind() == Kind::Resolved).cloned().collect();
    for end in ends {
        let Some(opening) = outbox.iter().find(|notice| notice.id == end.thread).cloned() else { continue };
        outbox.retain(|it| it.thread != end.thread || (opening.may_have_arrived && it.id == end.id));
        let place = outbox.iter().position(|notice| notice.kind() == Kind::Summary);
        let former = place.map(|place| outbox.remove(place));
        outbox.push(extended(former.as_ref(), &end, namespace));
    }
}

/// A summary with one more incident. It has a new id, because the receiver may have the former one.
fn extended(former: Option<&Notice>, end: &Notice, namespace: &str) -> Notice {
    let count = former.map_or(0, |former| former.incident_count) + 1;
    let quote = format!("{} ({})", end.first_cause, end.text);
    let quotes = match former.and_then(|former| former.text.split_once(": ")) {
        None => quote,
        Some((_, quotes)) if count <= QUOTED_MAX => format!("{quotes}, {quote}"),
        Some((_, quotes)) => quotes.to_owned(),
    };
    let incidents = counted(count, "incident", "incidents");
    let among = if count > QUOTED_MAX { ", among them" } else { "" };
    Notice {
        text: format!("{incidents} began and ended while messages could not be delivered{among}: {quotes}"),
        next_step: format!("Look at what happened meanwhile: `belfry report -N {namespace}`"),
        incident_count: count,
        since_unix_ms: former.map_or(end.since_unix_ms, |former| former.since_unix_ms.min(end.since_unix_ms)),
        ..single(Kind::Summary, format!("{}-summary", end.thread), UnixMillis(end.unix_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notify::outbox;
    use crate::outbound::post::Answer;

    fn notice(kind: Kind, thread: &str) -> Notice {
        let id = if kind == Kind::Opened { thread.to_owned() } else { format!("{thread}-1") };
        let text = format!("{thread} succeeded");
        Notice { thread: thread.into(), first_cause: "SLOW".into(), text, ..single(kind, id, UnixMillis(0)) }
    }

    #[test]
    fn summary_1_unheard_incidents_become_one_message() {
        for (error, kept) in [
            ("503 Service Unavailable", "heard-1 open e-summary"),
            ("operation timed out", "heard-1 open a-1 e-summary"),
        ] {
            let mut outbox = vec![notice(Kind::Resolved, "heard"), notice(Kind::Opened, "open")];
            for thread in ["a", "b", "c", "d", "e"] {
                outbox.extend([notice(Kind::Opened, thread), notice(Kind::Resolved, thread)]);
            }
            let mut memory = ChannelMemory { outbox, ..Default::default() };
            fold(&mut memory, "shop");
            assert_eq!(memory.outbox.len(), 12, "the receiver is not away");
            outbox::settle(&mut memory, "a", &Answer::not_now(error), UnixMillis(0));
            fold(&mut memory, "shop");
            fold(&mut memory, "shop");
            assert_eq!(memory.outbox.iter().map(|it| it.id.as_str()).collect::<Vec<_>>().join(" "), kept);
            assert!(memory.outbox.last().unwrap().next_step.ends_with("`belfry report -N shop`"));
            assert_eq!(
                memory.outbox.last().unwrap().text,
                "5 incidents began and ended while messages could not be delivered, among them: \
                 SLOW (a succeeded), SLOW (b succeeded), SLOW (c succeeded), SLOW (d succeeded)"
            );
        }
    }
}
