//! The settings that must be equal on all nodes, because the node that leads decides by its own.
//!
//! Each node tells the others its values as texts. A value that may hold a secret travels as a digest.
//!
//! - EQUAL-1: the leader prunes nothing that another member would keep. While the settings of a member are unknown, only
//!   the limits that protect memory apply.

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_core::retention::Retention;
use serde::Deserialize;
use serde_json::Value;
use xxhash_rust::xxh3::xxh3_64;

use super::{Config, Period, Retain, text};

/// The values of a node by dotted key.
pub type Settings = BTreeMap<String, String>;

/// Whole sections, and single keys.
const SHARED: [&str; 14] = [
    "clock.offset_max",
    "cluster.snapshot_age_max",
    "dispatch",
    "limits",
    "liveness.ping_url",
    "mail.domains",
    "mail.from",
    "mail.server",
    "notify",
    "retention",
    "security.issuers",
    "security.session_for",
    "security.token_lifetime_max",
    "web.public_url",
];

/// Keys of those sections that describe the capacity of one machine.
const OF_ONE_NODE: [&str; 3] =
    ["limits.connections_max", "limits.request_concurrency_max", "limits.watchers_max"];

/// The first character of a digest.
const DIGEST: char = belfry_diagnosis::now::DIGEST;

/// An age that no record reaches.
const FOR_EVER: Duration = Duration::from_secs(100 * 366 * 24 * 3600);

impl Config {
    /// The settings that this node tells the others.
    pub fn shared(&self) -> Settings {
        let values = text::values(self);
        let sections = values.as_object().into_iter().flatten();
        let all = sections.flat_map(|(section, fields)| {
            let fields = fields.as_object().into_iter().flatten();
            fields.map(move |(field, value)| (section.as_str(), format!("{section}.{field}"), value))
        });
        let shared = all.filter(|(section, key, _)| {
            (SHARED.contains(section) || SHARED.contains(&key.as_str()))
                && !OF_ONE_NODE.contains(&key.as_str())
        });
        shared.map(|(_, key, value)| (key, told(value))).collect()
    }

    /// A sentence for each setting of retention that another one overrules.
    pub fn overruled(&self) -> Vec<String> {
        let (keep, usual) = (&self.retention, Retain::default());
        let Retain { rows_per_schedule_min: min, rows_per_schedule_max: max, rows_max, .. } = *keep;
        let mut all = Vec::new();
        if keep.rows_for > usual.rows_for && max == usual.rows_per_schedule_max {
            let every = belfry_timing::format_duration(Duration::from_secs(
                keep.rows_for.0.as_secs() / max / 60 * 60,
            ));
            all.push(format!(
                "retention.rows_for does not hold for schedules that run more often than every {every}: \
                 retention.rows_per_schedule_max keeps {max} rows of each"
            ));
        }
        if min != usual.rows_per_schedule_min && min > max {
            all.push(format!(
                "retention.rows_per_schedule_min is overruled by retention.rows_per_schedule_max = {max}"
            ));
        }
        if max != usual.rows_per_schedule_max && max > rows_max as u64 {
            all.push(format!(
                "retention.rows_per_schedule_max is overruled by retention.rows_max = {rows_max}"
            ));
        }
        all
    }
}

impl Retain {
    /// Reports whether none of these limits exceeds its default. An operator who raises one has sized the nodes for it.
    pub(super) fn is_usual(rows_max: usize, reports_bytes_max: u64, changes_bytes_max: u64) -> bool {
        let usual = Self::default();
        rows_max <= usual.rows_max
            && reports_bytes_max <= usual.reports_bytes_max
            && changes_bytes_max <= usual.changes_bytes_max
    }
}

/// A number or a duration as it is written, and the digest of anything else. The order of a list does not count.
fn told(value: &Value) -> String {
    let digest = |value: &Value| xxh3_64(value.to_string().as_bytes());
    match value {
        Value::Number(_) | Value::Bool(_) => value.to_string(),
        Value::String(text) if Period::deserialize(value).is_ok() => text.clone(),
        Value::Array(items) => {
            format!("{DIGEST}{:016x}", items.iter().map(digest).fold(0, u64::wrapping_add))
        }
        Value::String(_) | Value::Object(_) | Value::Null => format!("{DIGEST}{:016x}", digest(value)),
    }
}

/// The retention that drops nothing which this node or one of the others would keep (EQUAL-1).
pub fn kept_by_all<'a>(own: &Retention, others: impl IntoIterator<Item = &'a Settings>) -> Retention {
    others.into_iter().fold(own.clone(), |keep, settings| {
        if settings.is_empty() {
            return Retention {
                rows_for: FOR_EVER,
                rows_per_schedule_max: u64::MAX,
                changes_for: FOR_EVER,
                ..keep
            };
        }
        let number = |key: &str| settings.get(key).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0);
        let age = |key: &str| {
            settings.get(key).and_then(|text| belfry_timing::parse_duration(text).ok()).unwrap_or_default()
        };
        let mut quota = keep.quota;
        quota.namespace_bytes_max = quota.namespace_bytes_max.max(number("limits.namespace_bytes_max"));
        let rows_max = keep.rows_max.max(usize::try_from(number("retention.rows_max")).unwrap_or(usize::MAX));
        let reports_bytes_max = keep.reports_bytes_max.max(number("retention.reports_bytes_max"));
        let changes_bytes_max = keep.changes_bytes_max.max(number("retention.changes_bytes_max"));
        Retention {
            rows_for: keep.rows_for.max(age("retention.rows_for")),
            rows_per_schedule_min: keep.rows_per_schedule_min.max(number("retention.rows_per_schedule_min")),
            rows_per_schedule_max: keep.rows_per_schedule_max.max(number("retention.rows_per_schedule_max")),
            rows_max,
            reports_bytes_max,
            answers_for: keep.answers_for.max(age("retention.answers_for")),
            changes_for: keep.changes_for.max(age("retention.changes_for")),
            changes_bytes_max,
            quota,
            gives_way: Retain::is_usual(rows_max, reports_bytes_max, changes_bytes_max),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 3600;

    #[test]
    fn equal_1_each_limit_is_that_of_the_member_that_keeps_most() {
        let (usual, mut more) = (Config::default(), Config::default());
        more.retention = Retain {
            rows_for: Period::from_secs(2557 * DAY),
            rows_per_schedule_min: 60,
            rows_per_schedule_max: 5000,
            rows_max: 2_000_000,
            reports_bytes_max: 1 << 30,
            answers_for: Period::from_secs(7200),
            changes_for: Period::from_secs(2557 * DAY),
            changes_bytes_max: 1 << 30,
        };
        assert_eq!(kept_by_all(&usual.retention(), [&usual.shared(), &more.shared()]), more.retention());
        assert_eq!(kept_by_all(&more.retention(), [&usual.shared()]), more.retention());
        assert!(usual.retention().gives_way && !more.retention().gives_way);
    }

    #[test]
    fn equal_1_a_member_that_has_not_answered_leaves_only_the_limits_of_memory() {
        let own = Config::default().retention();
        let keep = kept_by_all(&own, [&Settings::new()]);
        assert_eq!(
            (keep.rows_for, keep.changes_for, keep.rows_per_schedule_max),
            (FOR_EVER, FOR_EVER, u64::MAX)
        );
        assert_eq!((keep.rows_max, keep.answers_for), (own.rows_max, own.answers_for));
    }

    #[test]
    fn texts_travel_as_digests_and_the_order_of_a_list_does_not_count() {
        let mut config = Config::default();
        config.liveness.ping_url = "https://ping.example/secret".into();
        let shared = config.shared();
        assert!(shared.values().all(|value| !value.contains("secret")), "{shared:?}");
        assert_ne!(shared["liveness.ping_url"], Config::default().shared()["liveness.ping_url"]);
        config.notify.hosts.reverse();
        config.limits.connections_max += 1;
        config.node.id = 7;
        assert_eq!(config.shared(), shared);
        let is_told = |name: &&str| shared.keys().any(|key| key.starts_with(name));
        assert!(SHARED.iter().all(is_told), "{shared:?}");
    }

    #[test]
    fn a_setting_that_another_overrules_is_named() {
        let mut config = Config::default();
        assert_eq!(config.overruled(), [""; 0]);
        config.retention.rows_for = Period::from_secs(2000 * DAY);
        assert!(config.overruled()[0].contains("more often than every 2d"), "{:?}", config.overruled());
        config.retention.rows_per_schedule_max = 2_000_000;
        assert!(config.overruled()[0].contains("by retention.rows_max"), "{:?}", config.overruled());
    }
}
