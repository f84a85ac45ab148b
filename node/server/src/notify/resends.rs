//! Delivered messages that are sent again. Pure functions.
//!
//! - RESEND-1: an address that a mail server defers gets the mail later, and holds up no other address. If Ann is accepted
//!   at 09:00 and Bob gets 450, the mail leaves the outbox. Bob alone is tried at 09:01, 09:02, 09:04 and so on.
//! - RESEND-2: Alertmanager gets resolutions and single alerts again, like open incidents. A peer that is away at 09:00,
//!   when an incident ends, would otherwise fire until 10:00.

use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_internal::notice::Kind;
use belfry_internal::{Notice, Resend};
use belfry_proto::v1::channel::Receiver;
use prost::Message as _;

use super::letter::ALERT_FOR;

/// A quarter of the memory of a channel: about 50 messages.
const BYTES_MAX: usize = 32 * 1024;

/// Prometheus repeats a resolution for as long.
const RESOLUTION_FOR: Duration = Duration::from_secs(15 * 60);

/// Time after which an address is given up: RFC 5321, 4.5.4.1.
const MAIL_FOR: Duration = Duration::from_secs(4 * 24 * 3600);

/// The wait for a deferred address doubles from the first value to the second. Greylisting takes some minutes.
const MAIL_BACKOFF: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(30 * 60));

/// Returns true for a message about an incident that is not over.
pub(super) fn is_open(notice: &Notice) -> bool {
    matches!(notice.kind(), Kind::Opened | Kind::Updated | Kind::Reminder)
}

/// Adds a message that was just delivered. The oldest ones make room, those about runs first. Returns the number of
/// mails that are given up.
pub(super) fn add(resends: &mut Vec<Resend>, notice: Notice, to: Vec<String>, now: UnixMillis) -> u64 {
    // The count of dropped messages would make room by dropping the next one, for ever.
    if notice.kind() == Kind::Dropped {
        return 0;
    }
    let mut given_up = 0;
    resends.push(Resend { notice: Some(notice), to, delivered_unix_ms: now.0, tried_unix_ms: now.0 });
    while resends.iter().map(Resend::encoded_len).sum::<usize>() > BYTES_MAX {
        let place = resends.iter().position(|resend| is_of_kind(resend, Kind::Run));
        given_up += u64::from(!resends.remove(place.unwrap_or(0)).to.is_empty());
    }
    given_up
}

/// Removes the messages whose time is over, and the addresses that the channel no longer has. Returns the number of
/// mails that are given up.
pub(super) fn prune(resends: &mut Vec<Resend>, receiver: Option<&Receiver>, now: UnixMillis) -> u64 {
    let mut given_up = 0;
    resends.retain_mut(|resend| {
        let age = now.since(UnixMillis(resend.delivered_unix_ms));
        match receiver {
            Some(Receiver::Mail(mail)) => {
                resend.to.retain(|to| mail.to.contains(to));
                given_up += u64::from(!resend.to.is_empty() && age >= MAIL_FOR);
                !resend.to.is_empty() && age < MAIL_FOR
            }
            Some(Receiver::Alertmanager(_)) => {
                let age_max = if is_of_kind(resend, Kind::Resolved) { RESOLUTION_FOR } else { ALERT_FOR };
                resend.to.is_empty() && age < age_max
            }
            _others => false,
        }
    });
    given_up
}

/// The mail to try now. An edit of the channel ends the wait.
pub(super) fn due_mail(resends: &[Resend], edited_at: UnixMillis, now: UnixMillis) -> Option<&Resend> {
    resends.iter().filter(|resend| !resend.to.is_empty()).find(|resend| {
        let tried_at = UnixMillis(resend.tried_unix_ms);
        let wait = tried_at.since(UnixMillis(resend.delivered_unix_ms)).clamp(MAIL_BACKOFF.0, MAIL_BACKOFF.1);
        (tried_at < edited_at && edited_at <= now) || tried_at.plus(wait) <= now
    })
}

/// Records a try of the mail with this id, after which `deferred` still wait for it.
pub(super) fn settle(resends: &mut [Resend], id: &str, deferred: Vec<String>, now: UnixMillis) {
    if let Some(resend) = resends.iter_mut().find(|it| it.notice.as_ref().is_some_and(|it| it.id == id)) {
        resend.to = deferred;
        resend.tried_unix_ms = now.0;
    }
}

fn is_of_kind(resend: &Resend, kind: Kind) -> bool {
    resend.notice.as_ref().is_some_and(|notice| notice.kind() == kind)
}

#[cfg(test)]
mod tests {
    use belfry_proto::v1::channel::Mail;

    use super::*;

    fn minute(number: i64) -> UnixMillis {
        UnixMillis(number * 60_000)
    }

    fn notice(kind: Kind) -> Notice {
        Notice { kind: kind.into(), id: "a".into(), text: "x".repeat(500), ..Notice::default() }
    }

    #[test]
    fn resend_1_an_address_is_tried_ever_less_often_until_it_is_removed_or_given_up() {
        let bob = vec!["bob@example.org".to_owned()];
        let mut resends = Vec::new();
        add(&mut resends, notice(Kind::Opened), bob.clone(), minute(0));
        let mut tries = Vec::new();
        for now in 0..100 {
            if due_mail(&resends, minute(0), minute(now)).is_some() {
                settle(&mut resends, "a", bob.clone(), minute(now));
                tries.push(now);
            }
        }
        assert_eq!(tries, [1, 2, 4, 8, 16, 32, 62, 92]);
        for (to, now, count) in [(&*bob[0], 100, 1), (&*bob[0], 4 * 24 * 60, 0), ("ann@example.org", 100, 0)]
        {
            let mut left = resends.clone();
            prune(&mut left, Some(&Receiver::Mail(Mail { to: vec![to.into()] })), minute(now));
            assert_eq!(left.len(), count, "{to} {now}");
        }
    }

    #[test]
    fn outbox_3_each_mail_that_is_given_up_is_counted() {
        let to = vec!["bob@example.org".to_owned()];
        let mut resends = Vec::new();
        let kinds = [Kind::Opened; 100].into_iter().chain([Kind::Dropped]);
        let pushed_out: u64 = kinds.map(|kind| add(&mut resends, notice(kind), to.clone(), minute(0))).sum();
        let too_old = prune(&mut resends, Some(&Receiver::Mail(Mail { to })), minute(4 * 24 * 60));
        assert_eq!(pushed_out + too_old, 100);
    }

    #[test]
    fn resend_2_a_resolution_outlasts_many_runs_and_all_end_in_time() {
        let receiver = Receiver::Alertmanager(Default::default());
        let mut resends = Vec::new();
        for kind in [Kind::Resolved].into_iter().chain([Kind::Run; 200]) {
            add(&mut resends, notice(kind), Vec::new(), minute(0));
        }
        assert!(resends.len() < 70);
        for (now, first) in [(14, Some(Kind::Resolved)), (15, Some(Kind::Run)), (60, None)] {
            prune(&mut resends, Some(&receiver), minute(now));
            assert_eq!(resends.first().and_then(|it| it.notice.as_ref()).map(Notice::kind), first);
        }
    }
}
