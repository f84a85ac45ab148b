//! The bytes that each namespace stores, and the pools that it may use.
//!
//! Retention limits ended rows, reports and changes. Everything else that editors can add is counted here, so that
//! the API can refuse more before one namespace fills the memory of the nodes. `apply` decides nothing by it.
//!
//! - USAGE-1: the counts follow from the records. The rules take a record out before they change its weight, and put
//!   it in afterwards.

use arcstr::ArcStr;

use crate::command::{Action, ResumeMissed};
use crate::definition::{Definition, MisfirePolicy};
use crate::ids::{BackfillId, DrawnId, ObjectId, ScheduleId};
use crate::object::{Declared, ObjectKind};
use crate::run::{Run, Trigger};
use crate::schedule::Schedule;
use crate::state::State;
use crate::state::tables::{Counts, ItemDefinitions, Slot, Table};

/// Bytes of a schedule besides its definition, with its place in the indexes.
const SCHEDULE_BYTES: u64 = 400;
/// Bytes of a row that is not over.
const ROW_BYTES: u64 = 200;

/// The pool that every namespace may use, unless it names others.
const DEFAULT_POOL: &str = "default";

/// Counts that follow from schedules, objects and waiting rows.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Usage {
    /// Stored bytes by namespace.
    bytes: Counts,
    /// Schedules that are in the pool with the name of their namespace, by that name.
    in_own_pool: Counts,
    /// Number of namespaces that name a pool, by pool.
    given: Counts,
    /// The items that use each definition, which counts once.
    pub(super) items: ItemDefinitions,
}

/// The direction in which a record changes the counts.
#[derive(Clone, Copy)]
pub(super) enum Sign {
    Plus,
    Minus,
}

impl Sign {
    pub(super) fn count(self, counts: &mut Counts, name: &str, number: u64) {
        match self {
            Sign::Plus => counts.add(name, number),
            Sign::Minus => counts.take_away(name, number),
        }
    }
}

impl Usage {
    /// Counts a schedule. A deleted one counts for as long as it is kept.
    fn schedule(&mut self, sign: Sign, schedule: &Schedule) {
        let namespace = &schedule.key.namespace;
        let mut bytes = SCHEDULE_BYTES;
        for definition in schedule.definitions() {
            let is_its_own = definition.stand_in().is_none_or(|stand_in| match sign {
                Sign::Plus => self.items.insert(namespace, stand_in, schedule.id),
                Sign::Minus => self.items.remove(namespace, stand_in, schedule.id),
            });
            bytes += if is_its_own { weight_of(definition) } else { rows_weight_of(definition) };
        }
        sign.count(&mut self.bytes, namespace, bytes);
        if *schedule.definition.pool == **namespace {
            sign.count(&mut self.in_own_pool, namespace, 1);
        }
    }

    /// Counts a row that a caller asked for, until it is over. Rows of the timing count with their definition.
    #[inline]
    pub(super) fn row(&mut self, sign: Sign, run: &Run, slots: &Table<ScheduleId, Slot>) {
        let is_asked_for = matches!(run.trigger, Trigger::Manual | Trigger::Resume | Trigger::Repeat);
        if is_asked_for && run.state.ended_at().is_none() {
            let reason = run.repeats.as_ref().map_or(0, |repeated| repeated.reason.len() as u64);
            let bytes = ROW_BYTES + reason + run.params.0.len() as u64;
            sign.count(&mut self.bytes, &slots[&run.schedule].schedule.key.namespace, bytes);
        }
    }

    pub(super) fn object(&mut self, sign: Sign, kind: &ObjectKind, slots: &Table<ScheduleId, Slot>) {
        match kind {
            ObjectKind::Calendar(calendar) => {
                sign.count(&mut self.bytes, &calendar.key.namespace, kind.weight_bytes());
            }
            ObjectKind::Channel(channel) => {
                sign.count(&mut self.bytes, &channel.key.namespace, kind.weight_bytes())
            }
            ObjectKind::Backfill(backfill) => {
                let namespace = &slots[&backfill.schedule].schedule.key.namespace;
                sign.count(&mut self.bytes, namespace, kind.weight_bytes());
            }
            ObjectKind::Namespace(namespace) => {
                namespace.pools.iter().for_each(|pool| sign.count(&mut self.given, pool, 1));
            }
            ObjectKind::Pool(_) | ObjectKind::Account(_) | ObjectKind::Token(_) => {}
        }
    }
}

/// The bytes of a definition, with room for its rows.
fn weight_of(definition: &Definition) -> u64 {
    definition.declaration.bytes.len() as u64 + rows_weight_of(definition)
}

/// The bytes of all rows that the policies of a definition let wait. No call makes those rows, so they cannot be refused
/// later.
fn rows_weight_of(definition: &Definition) -> u64 {
    let backlog = match definition.policies.misfire {
        MisfirePolicy::FireAll { count_max, .. } => count_max.into(),
        _one_row_at_most => 0,
    };
    let waiting = definition.policies.overlap.waiting_max() as u64 + backlog;
    waiting * ROW_BYTES
}

/// The account of a request id, if it has one: its name stands before a slash.
pub(super) fn account_of(id: &DrawnId) -> Option<&str> {
    Some(id.as_text()?.split_once('/')?.0)
}

impl State {
    /// Puts a schedule into the counts, or takes it out (USAGE-1).
    pub(super) fn weigh(&mut self, sign: Sign, id: ScheduleId) {
        self.usage.schedule(sign, &self.slots[&id].schedule);
        self.touch_next_keepers(id);
    }

    /// Puts a backfill into the counts, or takes it out (USAGE-1).
    pub(super) fn weigh_backfill(&mut self, sign: Sign, id: BackfillId) {
        self.usage.object(sign, &self.objects[&ObjectId(id.0)].kind, &self.slots);
    }

    /// Counts all records anew. Linear in the number of schedules.
    pub(super) fn count_usage(&self) -> Usage {
        let mut usage = Usage::default();
        for (id, slot) in self.slots.iter() {
            usage.schedule(Sign::Plus, &slot.schedule);
            if slot.is_active() {
                self.active_runs(id).for_each(|run| usage.row(Sign::Plus, run, &self.slots));
            }
        }
        self.objects.values().for_each(|object| usage.object(Sign::Plus, &object.kind, &self.slots));
        usage
    }

    /// The bytes of a namespace's schedules, calendars, channels, backfills and waiting rows in memory, about.
    pub fn stored_bytes(&self, namespace: &str) -> u64 {
        self.usage.bytes.get(namespace)
    }

    /// The namespace that an action adds to, with the bytes, about. `None` if it adds nothing.
    pub fn growth(&self, action: &Action) -> Option<(ArcStr, u64)> {
        let (key, bytes) = match action {
            Action::CreateSchedule { key, definition, .. }
            | Action::UpdateSchedule { key, definition, .. }
                if definition.each.is_some() =>
            {
                let on_roster = if definition.has_roster() { self.items_of(key).count() } else { 0 };
                let with_items = |definition: &Definition| {
                    let count = definition.each.as_ref().map_or(0, |each| each.items.len()) + on_roster;
                    let of_item = definition.of_items().map_or(0, |item| SCHEDULE_BYTES + weight_of(item));
                    SCHEDULE_BYTES + weight_of(definition) + count as u64 * of_item
                };
                let former = self.schedule_named(key).map_or(0, |former| with_items(&former.definition));
                (key, with_items(definition).saturating_sub(former))
            }
            Action::CreateSchedule { key, definition, .. } => (key, SCHEDULE_BYTES + weight_of(definition)),
            Action::UpdateSchedule { key, definition, .. } => {
                let slot = &self.slots[&self.names.get(key)?];
                let former = &slot.schedule.definition;
                // Runs that are not over keep the former definition.
                let stays = slot.is_active() && !former.runs_like(definition);
                (key, weight_of(definition).saturating_sub(if stays { 0 } else { weight_of(former) }))
            }
            Action::PutObject { declared, .. } => {
                let key = match declared {
                    Declared::Calendar(calendar) => &calendar.key,
                    Declared::Channel(channel) => &channel.key,
                    _of_the_cluster => return None,
                };
                let former = self.object(&declared.name()).map_or(0, |object| object.kind.weight_bytes());
                (key, ObjectKind::from(declared.clone()).weight_bytes().saturating_sub(former))
            }
            Action::Downstream(action) => return self.growth(action),
            Action::ResumeSchedule { missed: ResumeMissed::Skip, .. } => return None,
            Action::ResumeSchedule { key, .. }
            | Action::TriggerSchedule { key, .. }
            | Action::MakeUp { key, .. }
            | Action::CreateBackfill { key, .. } => {
                (key, ROW_BYTES * self.items_of(key).count().max(1) as u64)
            }
            Action::RepeatRun { run, .. } => (&self.schedule(self.run(*run)?.schedule)?.key, ROW_BYTES),
            _adds_nothing => return None,
        };
        (bytes > 0).then(|| (key.namespace.clone(), bytes))
    }

    /// Reports whether a request id has its answer already.
    pub fn has_answered(&self, id: &DrawnId) -> bool {
        self.answers.get(id).is_some()
    }

    /// Number of answers that are kept for the account of a request id.
    pub fn answers_beside(&self, id: &DrawnId) -> u64 {
        account_of(id).map_or(0, |account| self.answers_by_account.get(account))
    }

    /// The pools that the editors of a namespace may use.
    ///
    /// The pool with its own name may be meant for another namespace, and have the secrets of that one. So it is closed
    /// while another namespace names it, unless this one has a schedule there already.
    pub fn pools_of<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = &'a str> {
        let named = self.namespace(namespace).map(|it| &it.pools).filter(|pools| !pools.is_empty());
        let is_free = self.usage.given.get(namespace) == 0 || self.usage.in_own_pool.get(namespace) > 0;
        let own = (is_free && namespace != DEFAULT_POOL).then_some(namespace);
        let usual = [DEFAULT_POOL].into_iter().chain(own).filter(move |_| named.is_none());
        named.into_iter().flatten().map(ArcStr::as_str).chain(usual)
    }
}
