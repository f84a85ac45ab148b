//! Reports *losses*: settings that a write has removed, although its client may be too old to know them (SENDER-3).

use std::time::Duration;

use belfry_core::change::Change;
use belfry_core::{Schedule, ScheduleKey, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_schedule::level;

use crate::{names, steps, words};

/// A loss is reported only for this long, because it may have been intended. A week covers a long weekend.
const REPORTED_FOR: Duration = Duration::from_secs(7 * 24 * 3600);

/// The most audit entries that one request reads, and the most losses that it names.
const LOOKED_AT_MAX: usize = 20_000;
const NAMED_MAX: usize = 200;

/// The name of the loss if another target replaces a signed request. The signature is in the payload, so it has no field name.
pub const SIGNATURE: &str = "signature";

/// The name of the loss if a schedule is deleted that its owner declares.
pub const DECLARATION: &str = "declaration";

/// The settings that one write dropped.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Dropped {
    /// The resource name of the schedule, calendar or namespace.
    pub resource: String,
    /// The names of the fields, separated by `, `.
    pub parts: String,
    /// The time of the write.
    pub at: UnixMillis,
    /// For a deleted schedule: the owner that still declares it, and the version in force.
    pub owner: Option<(ScheduleKey, u64)>,
}

impl Dropped {
    /// The settings that a change dropped, if it dropped any.
    pub fn by(change: &Change) -> Option<Self> {
        let note = &change.note;
        (!note.dropped.is_empty()).then(|| Self {
            resource: note.resource.to_string(),
            parts: note.dropped.to_string(),
            at: change.at,
            owner: None,
        })
    }

    /// The last loss of a schedule whose settings are still missing.
    pub fn of(state: &State, schedule: &Schedule) -> Option<Self> {
        // Return early. Most clusters have no losses, and a list calls this for each schedule.
        state.dropping_changes(Default::default()).next()?;
        let name = names::schedule_name(&schedule.key);
        let own =
            state.dropping_changes(name.as_str().into()).take_while(|change| change.note.resource == name);
        own.filter(|change| lacks(schedule, change)).last().and_then(Self::by)
    }

    /// Lists the recent losses that were not undone, of the resources whose names begin with `prefix`. `is_about` selects the
    /// schedules. `sees` selects the namespaces of calendars and of deleted schedules.
    pub fn all(
        state: &State,
        prefix: &str,
        now: UnixMillis,
        is_about: impl Fn(&Schedule) -> bool,
        sees: impl Fn(&str) -> bool,
    ) -> Vec<Self> {
        let deleted = |change: &Change| {
            let key = names::parse_schedule(&change.note.resource, usize::MAX).ok()?;
            let owners = state.owners_from(&ScheduleKey::new(key.namespace.clone(), ""));
            let mut owners = owners.take_while(|owner| owner.key.namespace == key.namespace);
            let owner = owners.find(|owner| owner.member(&key.name).is_some())?;
            if !sees(&key.namespace) || state.schedule_named(&key).is_some() {
                return None;
            }
            Some(Self { owner: Some((owner.key.clone(), owner.version)), ..Self::by(change)? })
        };
        let lasts = |change: &Change| {
            if let Ok(key) = names::parse_schedule(&change.note.resource, usize::MAX) {
                return state
                    .schedule_named(&key)
                    .is_some_and(|schedule| is_about(schedule) && lacks(schedule, change));
            }
            let Ok(key) = names::parse_calendar(&change.note.resource, usize::MAX) else { return false };
            sees(&key.namespace)
                && state.calendar(&key).is_some_and(|(calendar, _)| calendar.complete_until.is_empty())
        };
        let lasting = |change: &Change| match change.note.dropped.as_str() {
            DECLARATION => deleted(change),
            _settings if lasts(change) => Self::by(change),
            _restored => None,
        };
        let within = state
            .dropping_changes(prefix.into())
            .take_while(|change| change.note.resource.starts_with(prefix));
        let recent = within.take(LOOKED_AT_MAX).filter(|change| now.since(change.at) < REPORTED_FOR);
        let mut all: Vec<_> = recent.filter_map(lasting).take(NAMED_MAX).collect();
        // A loss that was repaired and happened again is named once, by its last time.
        all.reverse();
        all.dedup_by(|older, newer| older.resource == newer.resource && older.parts == newer.parts);
        all
    }

    /// Reports whether the loss is still worth a warning.
    pub fn is_recent(&self, now: UnixMillis) -> bool {
        now.since(self.at) < REPORTED_FOR
    }

    /// The loss and its remedy.
    pub fn warning(&self) -> String {
        format!("{}. {}", self.text(), words::step(&self.remedy()))
    }

    pub(crate) fn text(&self) -> String {
        if self.parts == DECLARATION {
            let name = names::short(&self.resource);
            return format!(
                "{name} was deleted by a client that may not know owners, although its owner declares it"
            );
        }
        format!(
            "{} lost settings in a write by a client that may not know them: {}",
            names::short(&self.resource),
            self.parts
        )
    }

    pub(crate) fn remedy(&self) -> pb::Step {
        let name = names::short(&self.resource);
        if self.parts == DECLARATION {
            let command = self.owner.as_ref().map_or_else(
                || "belfry owner use OWNER VERSION".to_owned(),
                |(owner, version)| format!("belfry owner use {owner} {version}"),
            );
            return steps::advice(
                "If that was not intended, create it again with an up-to-date CLI, and resume it",
                command,
            );
        }
        let command = match self.resource.split('/').nth(2) {
            Some("schedules") => {
                format!("belfry schedule set {name} --as-of {}", belfry_timing::format_time(self.at.0 - 1))
            }
            Some("calendars") => format!("belfry calendar set {name} --until DATE"),
            Some(_) | None => String::new(),
        };
        steps::advice("If that was not intended, restore them with an up-to-date CLI", command)
    }
}

/// Reports whether a schedule still lacks a setting that a change dropped from it.
fn lacks(schedule: &Schedule, change: &Change) -> bool {
    let parts = level::parts("Schedule", &schedule.definition.declaration.bytes);
    let has = |name: &str| match name {
        SIGNATURE => schedule.definition.target.handler == belfry_schedule::SIGNED_HTTP,
        field => parts.iter().any(|part| part.name == field && part.needed > level::OLDEST),
    };
    change.at >= schedule.created_at && !change.note.dropped.split(", ").all(has)
}
