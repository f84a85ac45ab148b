//! Pools and namespaces: their room for runs.

use crate::data::feature::Feature;
use crate::data::ids::{Generation, ObjectId, ScheduleId};
use crate::data::object::{Closed, Declared, Namespace, Object, ObjectKind, ObjectName, Pool};
use crate::data::run::{Ending, Reason, Run, Series};
use crate::data::stored::BlockId;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Notes that a pool or a namespace was full until now. Called when a run ends, while that run still
    /// counts.
    pub(crate) fn note_full(&mut self, schedule: ScheduleId, generation: Generation) {
        if !self.state.has(Feature::WaitReasons) || self.state.catalog.object_ids.is_empty() {
            return;
        }
        let schedule = &self.state.slots[&schedule].schedule;
        let (namespace, pool) = (&schedule.key.namespace, &schedule.definition_of(generation).pool);
        let (reason, name) = match self.state.no_room(namespace, pool) {
            Some(full @ Reason::PoolFull) => (full, ObjectName::Pool(pool.as_str().into())),
            Some(full @ Reason::NamespaceFull) => (full, ObjectName::Namespace(namespace.clone())),
            // The end of a pause is noted when the pause ends.
            Some(_) | None => return,
        };
        let id = self.state.catalog.object_ids[&name];
        self.state.touch(BlockId::of_object(id));
        let object = self.state.objects.get_mut(&id).expect("every name has its object");
        object.closed = Some(Closed { reason, until: self.now });
    }

    /// The last time in which a pool or a namespace took no runs, once it is declared like this.
    pub(crate) fn closed_after(&self, declared: &Declared) -> Option<Closed> {
        let found = self.state.object(&declared.name())?;
        match self.state.closed_by(&found.kind) {
            Some(reason) if self.state.closed_by(&declared.clone().into()).is_none() => {
                Some(Closed { reason, until: self.now })
            }
            Some(_) | None => found.closed,
        }
    }
}

impl State {
    /// Reports whether pool and namespace have room for a run. Judged inside the log entry, so limits hold
    /// across leaders.
    pub(crate) fn has_room(&self, namespace: &str, pool: &str) -> bool {
        self.no_room(namespace, pool).is_none()
    }

    /// The reason why pool and namespace take no more runs, if they do not.
    fn no_room(&self, namespace: &str, pool: &str) -> Option<Reason> {
        let closed = |id: Option<&ObjectId>| self.closed_by(&self.objects.get(id?)?.kind);
        closed(self.catalog.object_ids.pool(pool))
            .or_else(|| closed(self.catalog.object_ids.namespace(namespace)))
    }

    /// The reason why an object that is declared like this takes no more runs, if it does not.
    fn closed_by(&self, kind: &ObjectKind) -> Option<Reason> {
        match kind {
            ObjectKind::Pool(Pool { paused: Some(_), .. }) => Some(Reason::PoolPaused),
            ObjectKind::Pool(Pool { name, slots, .. }) => {
                slots.is_some_and(|slots| self.running_in_pool(name) >= slots).then_some(Reason::PoolFull)
            }
            ObjectKind::Namespace(Namespace { name, running_max, .. }) => running_max
                .is_some_and(|max| self.running_in_namespace(name) >= max)
                .then_some(Reason::NamespaceFull),
            ObjectKind::Calendar(_)
            | ObjectKind::Backfill(_)
            | ObjectKind::Account(_)
            | ObjectKind::Token(_)
            | ObjectKind::Owner(_)
            | ObjectKind::Archive(_)
            | ObjectKind::Channel(_) => None,
        }
    }

    /// The reason why a run that was ready did not begin.
    pub(crate) fn why_not_begun(&self, run: &Run) -> Reason {
        if self.has_waited_for_resume(run) {
            return Reason::ClusterPaused;
        }
        let schedule = &self.slots[&run.schedule].schedule;
        // An item of a rolling group waits for the runs before it.
        let usual = if schedule.items_running_max().is_some() { Reason::Overlap } else { Reason::NoExecutor };
        if self.catalog.object_ids.is_empty() {
            return usual;
        }
        let (namespace, pool) = (&schedule.key.namespace, &schedule.definition_of(run.generation).pool);
        let was_closed = |id: Option<&ObjectId>| {
            let closed = self.objects.get(id?)?.closed;
            closed.filter(|closed| closed.until > run.expected_at()).map(|closed| closed.reason)
        };
        self.no_room(namespace, pool)
            .or_else(|| was_closed(self.catalog.object_ids.pool(pool)))
            .or_else(|| was_closed(self.catalog.object_ids.namespace(namespace)))
            .or_else(|| self.waited_in_freeze(run).then_some(Reason::Blackout))
            .unwrap_or(usual)
    }

    /// Reports whether the instant after that of a waiting run was frozen. The state knows of a freeze by such rows
    /// alone.
    fn waited_in_freeze(&self, run: &Run) -> bool {
        if !self.has(Feature::FreezeReasons) {
            return false;
        }
        let can_freeze = self.slots[&run.schedule].schedule.definition.timing.can_freeze;
        if !can_freeze || run.series() != Series::Timing {
            return false;
        }
        let next =
            self.rows_from(run.schedule, run.nominal_at.next()).find(|row| row.series() == Series::Timing);
        next.is_some_and(|next| next.state.ending() == Some(Ending::Skipped(Reason::Blackout)))
    }

    /// A pool, if a user declared it.
    pub fn pool(&self, name: &str) -> Option<&Pool> {
        match self.objects.get(self.catalog.object_ids.pool(name)?) {
            Some(Object { kind: ObjectKind::Pool(pool), .. }) => Some(pool),
            Some(_) | None => None,
        }
    }

    /// A namespace, if a user declared it.
    pub fn namespace(&self, name: &str) -> Option<&Namespace> {
        match self.objects.get(self.catalog.object_ids.namespace(name)?) {
            Some(Object { kind: ObjectKind::Namespace(namespace), .. }) => Some(namespace),
            Some(_) | None => None,
        }
    }
}
