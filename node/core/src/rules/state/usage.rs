//! The bytes that each namespace stores, and the pools that it may use.
//!
//! Retention limits ended rows, reports and changes. Everything else that editors can add is counted here, so that
//! the API can refuse more before one namespace fills the memory of the nodes. `apply` decides nothing by the bytes.
//!
//! - USAGE-1: the counts follow from the records. The rules take a record out before they change its weight, and put
//!   it in afterwards.

use arcstr::ArcStr;

use crate::data::ids::{BackfillId, ObjectId, ScheduleId};
use crate::data::object::ObjectKind;
use crate::data::run::{Reason, Run, RunState};
use crate::data::schedule::Schedule;
use crate::data::tables::{Counts, ItemDefinitions, Slot, Table};
use crate::data::weight;
use crate::data::weight::APART_SCARCE;
use crate::rules::State;
use crate::rules::firing::APART_MAX;

/// Number of rows that wait for other schedules in one namespace, from which on each schedule keeps only
/// [`APART_SCARCE`] beyond its policy: 60 MB. The older ones are skipped and owed.
const HELD_ROWS_MAX: u64 = 200_000;
const HELD_ROWS_IN_ALL_MAX: u64 = 2 * HELD_ROWS_MAX;

/// The pool that every namespace may use, unless it names others.
const DEFAULT_POOL: &str = "default";

/// Counts that follow from schedules, objects and waiting rows.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    /// Stored bytes by namespace.
    bytes: Counts,
    /// The part of them that is of rows and backfills, by namespace.
    work: Counts,
    /// Schedules and items that are no one-offs, by namespace.
    repeating: Counts,
    /// Unsettled UNKNOWN rows, by namespace.
    unknown: Counts,
    /// Ended rows that count, by namespace.
    heavy_rows: Counts,
    /// Rows that wait for other schedules, by namespace.
    held: Counts,
    /// Rows that wait behind others of their schedule, by namespace.
    queued: Counts,
    /// Schedules that are in the pool with the name of their namespace, by that name.
    in_own_pool: Counts,
    /// Number of namespaces that name a pool, by pool.
    given: Counts,
    /// The items that use each definition, which counts once.
    pub(crate) items: ItemDefinitions,
}

/// The direction in which a record changes the counts.
#[derive(Clone, Copy)]
pub(crate) enum Sign {
    Plus,
    Minus,
}

impl Sign {
    pub(crate) fn count(self, counts: &mut Counts, name: &str, number: u64) {
        match self {
            Sign::Plus => counts.add(name, number),
            Sign::Minus => counts.take_away(name, number),
        }
    }
}

impl Usage {
    fn bytes(&mut self, sign: Sign, namespace: &str, bytes: u64) {
        sign.count(&mut self.bytes, namespace, bytes);
    }

    /// Counts a schedule. A deleted one counts for as long as it is kept.
    fn schedule(&mut self, sign: Sign, schedule: &Schedule) {
        let namespace = &schedule.key.namespace;
        let mut bytes = weight::of_schedule(schedule);
        for definition in schedule.definitions() {
            let is_its_own = definition.stand_in().is_none_or(|stand_in| match sign {
                Sign::Plus => self.items.insert(namespace, stand_in, schedule.id),
                Sign::Minus => self.items.remove(namespace, stand_in, schedule.id),
            });
            if is_its_own {
                bytes += weight::of_definition(definition);
            }
        }
        self.bytes(sign, namespace, bytes);
        if !schedule.definition.timing.is_one_off {
            sign.count(&mut self.repeating, namespace, 1);
        }
        if *schedule.definition.pool == **namespace {
            sign.count(&mut self.in_own_pool, namespace, 1);
        }
    }

    /// Counts a row.
    #[inline]
    pub(crate) fn row(&mut self, sign: Sign, run: &Run, slots: &Table<ScheduleId, Slot>) {
        let namespace = || &slots[&run.schedule].schedule.key.namespace;
        let bytes = weight::of_row(run);
        if bytes > 0 {
            self.bytes(sign, namespace(), bytes);
            sign.count(&mut self.work, namespace(), bytes);
        }
        if run.state.is_unknown() {
            sign.count(&mut self.unknown, namespace(), 1);
        }
        match run.state {
            RunState::Due { held: Some(Reason::After), .. } => sign.count(&mut self.held, namespace(), 1),
            RunState::Due { held: Some(Reason::Overlap | Reason::CatchUp), .. } => {
                sign.count(&mut self.queued, namespace(), 1)
            }
            RunState::Ended { .. } if bytes > 0 => sign.count(&mut self.heavy_rows, namespace(), 1),
            RunState::Due { .. } | RunState::Running(_) | RunState::Ended { .. } => {}
        }
    }

    pub(crate) fn object(&mut self, sign: Sign, kind: &ObjectKind, slots: &Table<ScheduleId, Slot>) {
        match kind {
            ObjectKind::Calendar(calendar) => {
                self.bytes(sign, &calendar.key.namespace, kind.weight_bytes());
            }
            ObjectKind::Channel(channel) => self.bytes(sign, &channel.key.namespace, kind.weight_bytes()),
            ObjectKind::Owner(owner) => self.bytes(sign, &owner.key.namespace, kind.weight_bytes()),
            ObjectKind::Backfill(backfill) => {
                let namespace = &slots[&backfill.schedule].schedule.key.namespace;
                self.bytes(sign, namespace, kind.weight_bytes());
                sign.count(&mut self.work, namespace, kind.weight_bytes());
            }
            ObjectKind::Namespace(namespace) => {
                namespace.pools.iter().for_each(|pool| sign.count(&mut self.given, pool, 1));
            }
            ObjectKind::Pool(_) | ObjectKind::Account(_) | ObjectKind::Token(_) | ObjectKind::Archive(_) => {}
        }
    }
}

impl State {
    /// Puts a schedule into the counts, or takes it out (USAGE-1).
    pub(crate) fn weigh(&mut self, sign: Sign, id: ScheduleId) {
        self.usage.schedule(sign, &self.slots[&id].schedule);
        self.touch_next_keepers(id);
    }

    /// Puts a backfill into the counts, or takes it out (USAGE-1).
    pub(crate) fn weigh_backfill(&mut self, sign: Sign, id: BackfillId) {
        self.usage.object(sign, &self.objects[&ObjectId(id.0)].kind, &self.slots);
    }

    /// Counts all records anew. Linear in their number.
    pub(crate) fn count_usage(&self) -> Usage {
        let mut usage = Usage::default();
        self.slots.iter().for_each(|(_, slot)| usage.schedule(Sign::Plus, &slot.schedule));
        self.runs.values().for_each(|run| usage.row(Sign::Plus, run, &self.slots));
        self.objects.values().for_each(|object| usage.object(Sign::Plus, &object.kind, &self.slots));
        usage
    }

    /// The bytes of a namespace's schedules, calendars, channels, backfills and waiting rows in memory, about.
    pub fn stored_bytes(&self, namespace: &str) -> u64 {
        self.usage.bytes.get(namespace)
    }

    /// The bytes that a namespace takes of [the memory of a node](crate::quota) once all its schedules have fired.
    pub fn load_bytes(&self, namespace: &str) -> u64 {
        load(self.stored_bytes(namespace), self.schedules_in(namespace), self.usage.repeating.get(namespace))
    }

    /// The load of all namespaces together.
    pub(crate) fn load_bytes_in_all(&self) -> u64 {
        load(self.usage.bytes.sum(), self.schedule_count() as u64, self.usage.repeating.sum())
    }

    /// The bytes of the rows and backfills of a namespace, and of all namespaces.
    pub(crate) fn work_bytes(&self, namespace: &str) -> (u64, u64) {
        (self.usage.work.get(namespace), self.usage.work.sum())
    }

    /// The namespaces that store anything.
    pub(crate) fn storing(&self) -> impl Iterator<Item = &str> {
        self.usage.bytes.iter().map(|(namespace, _)| namespace)
    }

    /// The namespaces with ended rows that count, because of their long texts.
    pub(crate) fn with_heavy_rows(&self) -> impl Iterator<Item = &str> {
        self.usage.heavy_rows.iter().map(|(namespace, _)| namespace)
    }

    /// Number of rows of a schedule that may wait for other schedules beyond the limit of its overlap policy.
    pub(crate) fn apart_max(&self, schedule: &Schedule) -> usize {
        let is_scarce = self.has_too_many(&schedule.key.namespace, &[&self.usage.held]);
        if is_scarce { APART_SCARCE } else { APART_MAX }
    }

    /// Reports whether so many rows of a namespace wait that a schedule which merges none keeps only a few.
    pub(crate) fn has_long_queues(&self, namespace: &str) -> bool {
        self.has_too_many(namespace, &[&self.usage.held, &self.usage.queued])
    }

    /// Reports whether so many rows of a namespace are UNKNOWN that retention leaves only the newest of each schedule alone.
    pub(crate) fn has_many_unknown(&self, namespace: &str) -> bool {
        self.has_too_many(namespace, &[&self.usage.unknown]) && !self.has_no_limits_in_all()
    }

    /// Reports whether these rows of a namespace exceed its own limit, or its equal share of the cluster's.
    fn has_too_many(&self, namespace: &str, rows: &[&Counts]) -> bool {
        let own: u64 = rows.iter().map(|counts| counts.get(namespace)).sum();
        let in_all: u64 = rows.iter().map(|counts| counts.sum()).sum();
        let holders: u64 = rows.iter().map(|counts| counts.iter().len() as u64).sum();
        let exceeds_share = in_all > HELD_ROWS_IN_ALL_MAX && own * holders > HELD_ROWS_IN_ALL_MAX;
        own > HELD_ROWS_MAX || (exceeds_share && !self.has_no_limits_in_all())
    }

    /// The pools that the editors of a namespace may use.
    ///
    /// The pool with its own name may be meant for another namespace, and have the secrets of that one. So it is closed
    /// while another namespace names it, unless this one has a schedule there already.
    pub fn pools_of<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = &'a str> {
        let named = self.namespace(namespace).map(|it| &it.pools).filter(|pools| !pools.is_empty());
        let is_free = self.usage.given.get(namespace) == 0 || self.usage.in_own_pool.get(namespace) > 0;
        let own = (is_free && namespace != DEFAULT_POOL).then_some(namespace);
        let usual = if named.is_none() { [Some(DEFAULT_POOL), own] } else { [None, None] };
        named.into_iter().flatten().map(ArcStr::as_str).chain(usual.into_iter().flatten())
    }
}

fn load(stored_bytes: u64, schedules: u64, repeating: u64) -> u64 {
    stored_bytes + schedules * weight::FIRED_BYTES + repeating * weight::REPEATING_BYTES
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::data::chain::{Chain, Link, When};
    use crate::data::command::{Fire, FireGroup};
    use crate::data::definition::{Declaration, OverlapPolicy, Target, Timing};
    use crate::{Action, Command, Definition, FEATURE_LEVEL, LogPosition, Revision, ScheduleKey, UnixMillis};

    /// The waiting rows and the owed periods of a schedule after ten instants whose upstream runs never begin. The count of
    /// `namespace` starts at `held`, which saves making that many rows.
    fn waiting_and_owed(level: u32, namespace: &str, held: u64) -> (usize, u64) {
        let mut state = State::default();
        state.usage.held.add(namespace, held);
        let apply = |state: &mut State, now: i64, action: Action| {
            let command = Command { now: UnixMillis(now), request: None, note: None, action };
            state.apply(LogPosition { term: 1, index: 1 }, command).outcome.unwrap();
        };
        apply(&mut state, 0, Action::RaiseFeatureLevel(level));
        let target = Target { handler: "command".into(), payload: Bytes::new() };
        let mut up =
            Definition::new(Declaration { bytes: Bytes::new(), former: None }, Timing::of("1"), target);
        let links = vec![Link { schedule: "up".into(), when: When::Succeeded }];
        let mut down = up.clone();
        down.chain = Some(Box::new(Chain { links, follows: true }));
        up.policies.overlap = OverlapPolicy::BufferAll { waiting_max: 100 };
        let [up, down] = [("up", up), ("down", down)].map(|(name, definition)| {
            let key = ScheduleKey::new("own", name);
            let create = Action::CreateSchedule {
                key: key.clone(),
                uid: name.into(),
                definition: definition.into(),
                previous: None,
                next_fire_at: Some(UnixMillis(1)),
                calendars: Revision(0),
                pause: None,
            };
            apply(&mut state, 0, create);
            state.schedule_named(&key).unwrap().clone()
        });
        for now in 1..=10 {
            let fires = vec![Fire::new(up.id, up.generation, Some(UnixMillis(now + 1)))];
            apply(&mut state, now, Action::Fire(vec![FireGroup { nominal_at: UnixMillis(now), fires }]));
        }
        let owed = state.periods_alone(down.id).owed().all.map_or(0, |owed| owed.count);
        (state.active_runs(down.id).count(), owed)
    }

    #[test]
    fn a_namespace_with_too_many_held_rows_owes_the_older_ones() {
        assert_eq!(waiting_and_owed(FEATURE_LEVEL, "own", HELD_ROWS_MAX - 10), (10, 0));
        assert_eq!(waiting_and_owed(FEATURE_LEVEL, "own", HELD_ROWS_MAX - 9), (3, 7));
        assert_eq!(waiting_and_owed(FEATURE_LEVEL, "other", HELD_ROWS_MAX + 1), (10, 0));
        assert_eq!(waiting_and_owed(7, "own", HELD_ROWS_MAX + 1), (10, 0));
    }

    #[test]
    fn many_namespaces_share_a_limit_on_waiting_rows() {
        let with_long_queues = |level| {
            let mut state = State::default();
            let action = Action::RaiseFeatureLevel(level);
            let raise = Command { now: UnixMillis(0), request: None, note: None, action };
            state.apply(LogPosition { term: 1, index: 1 }, raise).outcome.unwrap();
            let queued = [("a", 190_000), ("b", 190_000), ("c", 30_000)];
            queued.iter().for_each(|(namespace, rows)| state.usage.queued.add(namespace, *rows));
            queued.map(|(namespace, _)| state.has_long_queues(namespace))
        };
        assert_eq!(with_long_queues(FEATURE_LEVEL), [true, true, false]);
        assert_eq!(with_long_queues(9), [false; 3]);
    }
}
