//! Calendars, channels, pools and namespaces: small documents that are read as schedules are. Their names are read by
//! the caller.

use std::time::Duration;

use belfry_proto::v1 as pb;
use belfry_timing::Calendar;

use crate::calendar_entries::SOURCE_BYTES_MAX;
use crate::compile::{CalendarProblem, calendar};
use crate::selector::Selector;
use crate::time::check_duration;
use crate::timing::SPREAD;
use crate::{Limits, Violations};

/// Largest weight: beyond it the least share of a neighbour would be too small to notice.
const WEIGHT_MAX: u32 = 100;

/// Bounds of the time of a rate.
const PER: (Duration, Duration) = (Duration::from_millis(1), Duration::from_secs(24 * 3600));

/// The text that stands for a secret of a channel.
pub const HIDDEN: &str = "***";

/// Bounds of the time between two messages about one incident.
const REMIND: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(30 * 24 * 3600));
/// Limit on the addresses of a channel. A longer list belongs into the mail server.
pub const MAIL_ADDRESSES_MAX: usize = 20;

/// Failures in a row that a channel may wait for: most of a day at one a minute.
const AFTER_FAILURES_MAX: u32 = 1000;
/// Longest mail address: RFC 5321, 4.5.3.1.3.
const MAIL_ADDRESS_BYTES_MAX: usize = 254;
/// Limit on the other peers of an Alertmanager. Its clusters usually have two or three members.
const PEERS_MAX: usize = 8;
/// Longest name of a host: RFC 1035, 2.3.4.
const HOST_BYTES_MAX: usize = 255;
/// Longest selector of a channel.
const SELECTOR_BYTES_MAX: usize = 4096;

/// Reads a calendar, and gives it compiled. `field` is its path in the request.
pub fn read_calendar(
    field: &str,
    given: &pb::Calendar,
    limits: &Limits,
    found: &mut Violations,
) -> Option<Calendar> {
    let max = limits.description_bytes_max;
    found.limit(format_args!("{field}.description"), given.description.len(), max, "bytes");
    if !given.complete_until.is_empty() && belfry_timing::parse_date(&given.complete_until).is_none() {
        let why =
            format_args!("`{:.32}` is not a date from 1970 to 2100: write 2027-12-31", given.complete_until);
        found.add(format_args!("{field}.complete_until"), why);
    }
    let longest = given.sources.values().map(String::len).max().unwrap_or_default();
    found.limit(format_args!("{field}.sources"), longest, SOURCE_BYTES_MAX, "bytes in the name of a feed");
    match calendar(given) {
        Ok(valid) => return Some(valid),
        Err(CalendarProblem::Zone(error)) => found.add(format_args!("{field}.time_zone"), error),
        // The error names the entry and the way out.
        Err(CalendarProblem::Entry(error)) => found.add(field, error),
    }
    None
}

/// Reads a channel, and returns its normal form, which has no name. Only a node reads its URL and its secrets.
pub fn read_channel(given: pb::Channel, limits: &Limits, found: &mut Violations) -> pb::Channel {
    let pb::Channel { description, receiver, selector, urgent_only, remind, mut every_run, cluster, .. } =
        given;
    found.limit("channel.description", description.len(), limits.description_bytes_max, "bytes");
    match &receiver {
        None => found.add("channel", "must have one of slack, teams, pagerduty, mail, alertmanager, webhook"),
        Some(pb::channel::Receiver::Mail(mail)) => {
            if !(1..=MAIL_ADDRESSES_MAX).contains(&mail.to.len()) {
                found.add(
                    "channel.mail.to",
                    format_args!("must have from 1 to {MAIL_ADDRESSES_MAX} addresses"),
                );
            }
            for (index, to) in mail.to.iter().enumerate().filter(|(_, to)| !is_mail_address(to)) {
                let why = format!(
                    "`{:.80}` is not an address such as ops@example.org",
                    to.escape_debug().to_string()
                );
                found.add(format_args!("channel.mail.to[{index}]"), why);
            }
        }
        Some(pb::channel::Receiver::Alertmanager(alertmanager)) => {
            let field = "channel.alertmanager.peers";
            found.limit(field, alertmanager.peers.len(), PEERS_MAX, "peers");
            // The error quotes no peer: a whole address may have a password.
            if !alertmanager.peers.iter().all(|peer| is_host_and_port(peer)) {
                found.add(field, "must each be a host and a port, such as alertmanager-1:9093");
            }
        }
        Some(_with_secrets) => {}
    }
    found.limit("channel.selector", selector.len(), SELECTOR_BYTES_MAX, "bytes");
    let selector = found.take("channel.selector", Selector::parse(&selector)).unwrap_or_default().to_string();
    remind.into_iter().for_each(|remind| check_duration("channel.remind", remind, REMIND, found));
    if given.after_failures > AFTER_FAILURES_MAX {
        found.add("channel.after_failures", format_args!("must be at most {AFTER_FAILURES_MAX}"));
    }
    every_run.sort_unstable();
    every_run.dedup();
    if every_run.iter().any(|it| *it == 0 || pb::channel::EveryRun::try_from(*it).is_err()) {
        found.add("channel.every_run", "may have only FAILED, SUCCEEDED, OUTPUT, UNKNOWN, EXPIRED and SLOW");
    }
    pb::Channel {
        description,
        receiver,
        selector,
        urgent_only,
        remind,
        every_run,
        every_pause: given.every_pause,
        cluster,
        after_failures: given.after_failures,
        all_namespaces: given.all_namespaces,
        ..Default::default()
    }
}

/// The reason why the `remind` of a channel would remind nobody.
pub fn ignores_reminders(channel: &pb::Channel) -> Option<&'static str> {
    match channel.remind.and(channel.receiver.as_ref())? {
        pb::channel::Receiver::Pagerduty(_) => {
            Some("has no effect on PagerDuty: use the acknowledgement timeout of its service")
        }
        pb::channel::Receiver::Alertmanager(_) => {
            Some("has no effect on Alertmanager: use the repeat_interval of its route")
        }
        _others => None,
    }
}

fn is_host_and_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let is_name = !host.is_empty() && host.chars().all(|it| it.is_ascii_alphanumeric() || "-._".contains(it));
    let is_valid = (is_name && port.parse::<u16>().is_ok()) || text.parse::<std::net::SocketAddr>().is_ok();
    is_valid && text.len() <= HOST_BYTES_MAX
}

/// Returns true for a plain address with a domain: no display name, no quotes, and ASCII only.
pub fn is_mail_address(text: &str) -> bool {
    let has_only = |part: &str, signs: &str| {
        let fits = |it: char| it.is_ascii_alphanumeric() || signs.contains(it);
        part.split('.').all(|atom| !atom.is_empty() && atom.chars().all(fits))
    };
    let Some((user, domain)) = text.split_once('@') else { return false };
    text.len() <= MAIL_ADDRESS_BYTES_MAX && has_only(user, "!#$%&'*+-/=?^_`{|}~") && has_only(domain, "-")
}

/// Reads a pool.
pub fn read_pool(given: &pb::Pool, limits: &Limits, found: &mut Violations) {
    let max = limits.description_bytes_max;
    found.limit("pool.description", given.description.len(), max, "bytes");
    if let Some(rate) = &given.rate {
        if rate.count == 0 {
            found
                .add("pool.rate.count", "must be at least 1: to stop all runs from starting, pause the pool");
        }
        match rate.per {
            Some(per) => check_duration("pool.rate.per", per, PER, found),
            None => found.add("pool.rate.per", "is required: give the period that the count applies to"),
        }
    }
    if let Some(pause) = &given.pause {
        read_pause("pool.pause.", (&pause.actor, &pause.reason), limits, found);
    }
}

/// Reads the actor and the reason of a pause. `prefix` is its path in the request, with the dot behind it.
pub fn read_pause(prefix: &str, (actor, reason): (&str, &str), limits: &Limits, found: &mut Violations) {
    if reason.trim().is_empty() {
        let why = "is required: say why it is paused";
        found.add(format_args!("{prefix}reason"), why);
    }
    found.limit(format_args!("{prefix}reason"), reason.len(), limits.description_bytes_max, "bytes");
    found.limit(format_args!("{prefix}actor"), actor.len(), limits.name_bytes_max, "bytes");
}

/// Reads a namespace, and fills in the weight where none is given.
pub fn read_namespace(given: &mut pb::Namespace, limits: &Limits, found: &mut Violations) {
    let max = limits.description_bytes_max;
    found.limit("namespace.description", given.description.len(), max, "bytes");
    match given.weight {
        0 => given.weight = 1,
        1..=WEIGHT_MAX => {}
        other => found.add("namespace.weight", format_args!("{other} is not from 1 to {WEIGHT_MAX}")),
    }
    if let Some(spread) = given.spread {
        check_duration("namespace.spread", spread, SPREAD, found);
    }
}
