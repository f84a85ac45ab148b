//! The bounds of values, alone and together (CONFIG-2).

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use belfry_schedule::selector::Selector;

use super::{Config, Issuer, Period, Problem, Provenance};

/// All problems of a configuration.
pub(super) fn check(config: &Config, provenance: &Provenance) -> Vec<Problem> {
    let mut check = Check { provenance, problems: Vec::new() };
    check_places(config, &mut check);
    check_raft(config, &mut check);
    check_limits(config, &mut check);
    check_retention_and_dispatch(config, &mut check);
    check_metrics(config, &mut check);
    check_outbound(config, &mut check);
    check_channels(config, &mut check);
    check_security(config, &mut check);
    check.problems
}

fn check_places(config: &Config, check: &mut Check<'_>) {
    check.that(!config.node.data.is_empty(), "node.data", || "name a folder".to_owned());
    check.that(!config.cluster.name.is_empty(), "cluster.name", || "give the cluster a name".to_owned());
    for (key, address) in [
        ("listen.api", &config.listen.api),
        ("listen.peer", &config.listen.peer),
        ("listen.admin", &config.listen.admin),
        ("listen.web", &config.listen.web),
    ] {
        let is_off = key == "listen.web" && address.is_empty();
        check.that(is_off || address.parse::<SocketAddr>().is_ok(), key, || {
            format!("`{address}` is not an address to listen on: write it as 0.0.0.0:7400 or [::]:7400")
        });
    }
    check_ports_differ(config, check);
    check.that(!config.log.level.is_empty(), "log.level", || "write a level such as info".to_owned());
    check_members(config, check);
    for host in &config.web.hosts {
        check.that(is_host(host), "web.hosts", || {
            format!("`{host}` is not a name: write it as browsers show it, such as belfry.example.com, without https:// and path")
        });
    }
}

/// A name or an address, with or without a port.
fn is_host(text: &str) -> bool {
    !text.contains('@') && text.parse::<http::uri::Authority>().is_ok()
}

/// Refuses one port for two of the addresses. The system's error would blame another process. Port 0
/// stands for a new port each time.
fn check_ports_differ(config: &Config, check: &mut Check<'_>) {
    let listen = &config.listen;
    let mut taken: Vec<(&str, SocketAddr)> = Vec::new();
    // A node whose usual web port is taken goes on without it.
    let web = (!listen.web_is_usual()).then_some(("listen.web", &listen.web));
    let others =
        [("listen.api", &listen.api), ("listen.peer", &listen.peer), ("listen.admin", &listen.admin)];
    for (key, address) in others.into_iter().chain(web) {
        let Ok(address) = address.parse::<SocketAddr>() else { continue };
        let clash = taken.iter().find(|(_, other)| clash(*other, address));
        check.that(clash.is_none(), key, || {
            let other = clash.map_or("another", |(key, _)| *key);
            format!("{address} is taken by {other}: give each its own port")
        });
        taken.push((key, address));
    }
}

fn clash(one: SocketAddr, other: SocketAddr) -> bool {
    let everywhere = one.ip().is_unspecified() || other.ip().is_unspecified();
    one.port() == other.port() && one.port() != 0 && (everywhere || one.ip() == other.ip())
}

fn check_members(config: &Config, check: &mut Check<'_>) {
    let key = "cluster.members";
    let members = &config.cluster.members;
    let (mut ids, mut addresses) = (BTreeSet::new(), BTreeSet::new());
    for member in members {
        check.that(member.id != 0, key, || "0 is not a valid id: count from 1".to_owned());
        check.that(ids.insert(member.id), key, || format!("id {} is given twice", member.id));
        for address in [&member.api, &member.peer] {
            check.that(is_reachable(address), key, || {
                format!(
                    "`{address}` of member {} is not an address that other nodes can reach: write host:port",
                    member.id
                )
            });
            check.that(addresses.insert(address), key, || {
                format!("`{address}` is given twice: every member has its own api and peer address")
            });
        }
    }
    check_join(config, check);
    if members.is_empty() {
        return;
    }
    let own = config.node.id;
    check.that(own != 0, "node.id", || "is not set: give this node its id of cluster.members".to_owned());
    check.that(own == 0 || ids.contains(&own), "node.id", || {
        format!("{own} is not among cluster.members, which are {}", list(&ids))
    });
}

fn check_join(config: &Config, check: &mut Check<'_>) {
    let (key, join) = ("cluster.join", &config.cluster.join);
    if join.is_empty() {
        check.that(config.node.host.is_empty(), "node.host", || {
            "belongs to cluster.join, which is empty".to_owned()
        });
        return;
    }
    check.that(config.cluster.members.is_empty(), key, || {
        "cluster.members is given too: give one of the two".to_owned()
    });
    let mut seen = BTreeSet::new();
    for address in join {
        check.that(is_reachable(address), key, || {
            format!("`{address}` is not an address that other nodes can reach: write host:port, with the port of listen.peer")
        });
        check.that(seen.insert(address), key, || format!("`{address}` is given twice"));
    }
    check.that(config.node.id == 0, "node.id", || {
        "is given, but with cluster.join a node picks its own: leave it out".to_owned()
    });
    let host = &config.node.host;
    check.that(!host.is_empty(), "node.host", || {
        "is not set: with cluster.join, give the name by which the other nodes reach this one".to_owned()
    });
    check.that(
        host.is_empty() || is_reachable(&format!("{}:1", config.node.host_in_address())),
        "node.host",
        || {
            format!(
                "`{host}` is not a name or an address that other nodes can reach: write it without a port"
            )
        },
    );
}

fn check_raft(config: &Config, check: &mut Check<'_>) {
    let raft = &config.raft;
    check.within("raft.heartbeat_ms", raft.heartbeat_ms, 10..=10_000);
    check.within("raft.election_min_ms", raft.election_min_ms, 20..=60_000);
    check.within("raft.election_max_ms", raft.election_max_ms, 40..=120_000);
    check.that(raft.election_min_ms >= 2 * raft.heartbeat_ms, "raft.election_min_ms", || {
        format!(
            "{} is less than two heartbeats of {} ms: one lost packet would start an election",
            raft.election_min_ms, raft.heartbeat_ms
        )
    });
    check.that(raft.election_max_ms > raft.election_min_ms, "raft.election_max_ms", || {
        format!(
            "{} is not greater than raft.election_min_ms ({}): nodes would stand for election at once",
            raft.election_max_ms, raft.election_min_ms
        )
    });
    check.period("raft.checkpoint_interval", raft.checkpoint_interval, 1, DAY);
    // With a smaller bound, the error of a reading over a busy network would accuse good clocks.
    check.millis("clock.offset_max", config.clock.offset_max, 50, 60_000);
    check.period("clock.jump_held_for", config.clock.jump_held_for, 0, 3600);
    check.within("raft.log_keep_mib", raft.log_keep_mib, 1..=1_048_576);
}

fn check_limits(config: &Config, check: &mut Check<'_>) {
    let limits = &config.limits;
    check.within("limits.payload_bytes_max", limits.payload_bytes_max, 1024..=1024 * 1024);
    check.within("limits.name_bytes_max", limits.name_bytes_max, 1..=128);
    check.within("limits.labels_max", limits.labels_max, 0..=1024);
    check.within("limits.label_bytes_max", limits.label_bytes_max, 1..=4096);
    check.within("limits.description_bytes_max", limits.description_bytes_max, 0..=65_536);
    check.within("limits.message_bytes_max", limits.message_bytes_max, 4 * MIB..=256 * MIB);
    check.within("limits.page_size_max", limits.page_size_max, 1..=1000);
    check.within("limits.executors_max", limits.executors_max, 1..=1_000_000);
    check.within("limits.slots_max", limits.slots_max, 1..=1_000_000);
    check.within("limits.request_concurrency_max", limits.request_concurrency_max, 1..=1_000_000);
    check.within("limits.connections_max", limits.connections_max, 16..=1_000_000);
    check.within("limits.watchers_max", limits.watchers_max, 0..=100_000);
    check.within("limits.namespace_bytes_max", limits.namespace_bytes_max, 1 << 16..=1 << 40);
    check.within("limits.request_ids_max", limits.request_ids_max, 0..=1 << 32);
    check.millis("limits.lease_min", limits.lease_min, 20, 3_600_000);
    check.period("limits.request_timeout_max", limits.request_timeout_max, 1, 3600);
}

fn check_retention_and_dispatch(config: &Config, check: &mut Check<'_>) {
    let retention = &config.retention;
    check.period("retention.rows_for", retention.rows_for, 60, 3660 * DAY);
    check.within("retention.rows_per_schedule_min", retention.rows_per_schedule_min, 0..=1000);
    check.within("retention.rows_per_schedule_max", retention.rows_per_schedule_max, 1..=10_000_000);
    check.within("retention.rows_max", retention.rows_max, 1000..=100_000_000);
    check.within("retention.reports_bytes_max", retention.reports_bytes_max, 0..=1 << 40);
    check.period("retention.answers_for", retention.answers_for, 60, 30 * DAY);
    check.period("retention.changes_for", retention.changes_for, 60, 3660 * DAY);
    check.within("retention.changes_bytes_max", retention.changes_bytes_max, 0..=1 << 40);
    let dispatch = &config.dispatch;
    check.millis("dispatch.roll_back_after", dispatch.roll_back_after, 1000, 3_600_000);
    check.millis("dispatch.offer_timeout", dispatch.offer_timeout, 100, 600_000);
    let catch_up = dispatch.catch_up_starts_per_second;
    check.within("dispatch.catch_up_starts_per_second", catch_up, 1..=1_000_000);
    check.millis("dispatch.keep_alive", dispatch.keep_alive, 10, 60_000);
    let (lease_min, keep_alive) = (config.limits.lease_min.0, dispatch.keep_alive.0);
    check.that(lease_min >= 2 * keep_alive, "limits.lease_min", || {
        let text = belfry_timing::format_duration;
        let (lease_min, keep_alive) = (text(lease_min), text(keep_alive));
        format!("{lease_min} is less than two of dispatch.keep_alive ({keep_alive}): one lost packet would lose leases")
    });
    check.within("dispatch.fire_batch_max", dispatch.fire_batch_max, 1..=65_536);
    check.within("dispatch.begin_batch_max", dispatch.begin_batch_max, 1..=65_536);
    check.within("dispatch.complete_batch_max", dispatch.complete_batch_max, 1..=65_536);
}

fn check_metrics(config: &Config, check: &mut Check<'_>) {
    let key = "metrics.schedule_selector";
    match Selector::parse(&config.metrics.schedule_selector) {
        Ok(selector) => check.that(selector.is_empty() || config.liveness.list_schedules, key, || {
            "would name schedules on listen.admin, which liveness.list_schedules = false forbids: leave one of the two out"
                .to_owned()
        }),
        Err(why) => check.that(false, key, || why),
    }
    // A scrape has up to 1.2 KB for each schedule with a name of usual length.
    check.within("metrics.schedules_max", config.metrics.schedules_max, 1..=10_000);
}

fn check_outbound(config: &Config, check: &mut Check<'_>) {
    let traces = &config.traces;
    check.that(traces.endpoint.is_empty() || is_web_address(&traces.endpoint), "traces.endpoint", || {
        format!("`{}` is not an address: write http://host:4318 or https://host", traces.endpoint)
    });
    check.within("traces.sample", traces.sample, 0.0..=1.0);
    let liveness = &config.liveness;
    check.that(
        liveness.ping_url.is_empty() || is_web_address(&liveness.ping_url),
        "liveness.ping_url",
        || format!("`{}` is not an address: write http://host/path or https://host/path", liveness.ping_url),
    );
    check.period("liveness.ping_interval", liveness.ping_interval, 1, DAY);
    check.period("liveness.row_grace", liveness.row_grace, 1, DAY);
}

fn check_channels(config: &Config, check: &mut Check<'_>) {
    let url = &config.web.public_url;
    let is_base = is_web_address(url) && !url.contains(['?', '#', '@']) && url.len() <= 200;
    check.that(url.is_empty() || is_base, "web.public_url", || {
        format!("`{url}` is not the address of a dashboard: write https://belfry.example.com, in at most 200 bytes")
    });
    for host in &config.notify.hosts {
        let name = host.strip_prefix("*.").unwrap_or(host);
        check.that(is_host(name) && !name.contains('*'), "notify.hosts", || {
            format!("`{host}` is not a host: write chat.example.com, alertmanager:9093 or *.example.com")
        });
    }
    let mail = &config.mail;
    for domain in &mail.domains {
        let name = domain.strip_prefix("*.").unwrap_or(domain);
        check.that(is_host(name) && !name.contains(['*', ':', '@']), "mail.domains", || {
            format!("`{domain}` is not a domain: write example.com or *.example.com")
        });
    }
    if mail.server.is_empty() {
        return;
    }
    check.that(is_reachable(&mail.server), "mail.server", || {
        format!("`{}` is not an address: write host:port, such as smtp.example.com:587", mail.server)
    });
    check.that(crate::outbound::mail::is_mailbox(&mail.from), "mail.from", || {
        format!("`{}` is not a mail address: write belfry@example.com", mail.from)
    });
    check.that(mail.user.is_empty() == mail.password_file.is_empty(), "mail.password_file", || {
        "mail.user and mail.password_file belong together: set both or neither".to_owned()
    });
    check.that(mail.user.is_empty() || mail.tls != super::MailTls::None, "mail.tls", || {
        "`none` would send the password unencrypted: choose starttls or tls".to_owned()
    });
}

fn check_security(config: &Config, check: &mut Check<'_>) {
    let security = &config.security;
    let has_key = !security.key_file.is_empty();
    check.that(has_key || !security.migrating, "security.migrating", || {
        "needs a key to migrate to: give security.key_file".to_owned()
    });
    let needs_key =
        |key: &str| format!("needs a cluster key, too: give security.key_file, or leave {key} out");
    check.that(has_key || security.tls_dir.is_empty(), "security.tls_dir", || needs_key("it"));
    let key = "security.issuers";
    check.that(has_key || security.issuers.is_empty(), key, || needs_key("them"));
    check.that(security.issuers.len() <= 16, key, || "has more than 16 issuers".to_owned());
    for (index, issuer) in security.issuers.iter().enumerate() {
        let Issuer { name, url, audience, keys, sso, .. } = issuer;
        let is_whole = [name, url, audience].iter().all(|text| !text.is_empty());
        check.that(is_whole, key, || format!("{name:?} needs name, url and audience"));
        check.that(!keys.is_empty() || crate::outbound::is_protected(url), key, || {
            format!("{name:?} has no url for discovery: write https://host/path, or give keys")
        });
        check.that(!sso || keys.is_empty(), key, || {
            format!("{name:?} has sso, which needs discovery: leave keys out")
        });
        check.that(!issuer.lifetime_max.0.is_zero(), key, || {
            format!("{name:?} has a lifetime_max of 0s, which refuses all tokens: give a longer one")
        });
        let is_second = security.issuers[..index].iter().any(|other| other.name == *name);
        check.that(!is_second, key, || format!("has two issuers named {name:?}"));
        check.that(!keys.starts_with("http://"), key, || {
            format!("{name:?} has its keys at an address without TLS: anyone on the network path could change them")
        });
    }
    check.that(security.issuers.iter().filter(|issuer| issuer.sso).count() <= 1, key, || {
        "has several issuers with sso: keep it for one of them".to_owned()
    });
    check.period("security.session_for", security.session_for, 60, 7 * DAY);
    check.period("security.token_lifetime_max", security.token_lifetime_max, 0, 3650 * DAY);
    check.period("security.cut_off_for", security.cut_off_for, 1, 30 * DAY);
    check.that(!has_key || !security.insecure, "security.insecure", || {
        "cannot be combined with security.key_file: leave one of the two out".to_owned()
    });
}

pub(super) fn is_web_address(url: &str) -> bool {
    let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
    rest.is_some_and(|rest| !rest.is_empty() && !rest.starts_with('/')) && url.parse::<http::Uri>().is_ok()
}

const DAY: u64 = 24 * 3600;
const MIB: usize = 1024 * 1024;

struct Check<'a> {
    provenance: &'a Provenance,
    problems: Vec<Problem>,
}

impl Check<'_> {
    fn that(&mut self, holds: bool, key: &str, why: impl FnOnce() -> String) {
        if !holds {
            let origin = self.provenance.origin(key).to_owned();
            self.problems.push(Problem { key: key.to_owned(), origin, why: why() });
        }
    }

    fn within<T: PartialOrd + Display>(&mut self, key: &str, value: T, bounds: RangeInclusive<T>) {
        self.that(bounds.contains(&value), key, || {
            format!("{value} is not between {} and {}", bounds.start(), bounds.end())
        });
    }

    fn period(&mut self, key: &str, value: Period, min_seconds: u64, max_seconds: u64) {
        self.millis(key, value, min_seconds * 1000, max_seconds * 1000);
    }

    fn millis(&mut self, key: &str, value: Period, min: u64, max: u64) {
        let bounds = Duration::from_millis(min)..=Duration::from_millis(max);
        self.that(bounds.contains(&value.0), key, || {
            let text = belfry_timing::format_duration;
            format!("{} is not between {} and {}", text(value.0), text(*bounds.start()), text(*bounds.end()))
        });
    }
}

/// `host:port`, with a port that can be dialled. The name need not resolve yet.
fn is_reachable(address: &str) -> bool {
    let Ok(authority) = address.parse::<http::uri::Authority>() else { return false };
    let host = authority.host().trim_start_matches('[').trim_end_matches(']');
    !host.is_empty()
        && host != "0.0.0.0"
        && host != "::"
        && authority.port_u16().is_some_and(|port| port != 0)
}

fn list(ids: &BTreeSet<u64>) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
