//! The facts that a schedule without a timing inherits from its lineage: the upstream schedule that times it, the one
//! that times that one, and so on.
//!
//! An index has them for each such schedule, so a question costs the same at any depth of a chain.
//!
//! - LINEAGE-1: the index follows from the records. A rule that changes the source of a schedule's instants, a zone or
//!   the end of `max_runs` calls [`Step::renew_lineage`].

use crate::data::chores::Duty;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::schedule::Schedule;
use crate::rules::{State, Step};

/// The facts about a schedule and the upstream schedules that it takes its instants from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Lineage {
    /// The one with a timing.
    head: ScheduleId,
    /// The nearest one whose zone is not UTC.
    zoned: Option<ScheduleId>,
    /// One of them is retired, or has begun all runs that `max_runs` allows.
    is_exhausted: bool,
}

impl Lineage {
    /// The facts about a schedule alone.
    fn own(schedule: &Schedule) -> Self {
        let has_zone = !matches!(&*schedule.definition.timing.time_zone, "" | "UTC");
        Self {
            head: schedule.id,
            zoned: has_zone.then_some(schedule.id),
            is_exhausted: schedule.is_exhausted() || schedule.is_retired(),
        }
    }

    fn after(self, upstream: Lineage) -> Self {
        let is_exhausted = self.is_exhausted || upstream.is_exhausted;
        Self { head: upstream.head, zoned: self.zoned.or(upstream.zoned), is_exhausted }
    }
}

impl Step<'_> {
    /// Keeps LINEAGE-1 after a change of a schedule.
    pub(crate) fn renew_lineage(&mut self, id: ScheduleId) {
        if self.state.pass_lineage_on(id) {
            self.cause(id, Duty::WakeAll);
        }
    }
}

impl State {
    /// The schedule whose timing gives a schedule its instants: itself, unless it takes them from upstream.
    pub fn timed_by<'a>(&'a self, schedule: &'a Schedule) -> &'a Schedule {
        self.in_lineage(schedule, self.lineage(schedule).head)
    }

    /// The zone in which the times of a schedule are read and shown. A schedule in UTC, the default, that takes its instants
    /// from an upstream schedule takes that one's zone, too.
    pub fn zone_of<'a>(&'a self, schedule: &'a Schedule) -> &'a str {
        self.lineage(schedule)
            .zoned
            .map_or("UTC", |id| &self.in_lineage(schedule, id).definition.timing.time_zone)
    }

    /// The first instant of a schedule that has no row yet. It comes from upstream if the schedule is timed there.
    pub fn next_instant(&self, schedule: &Schedule) -> Option<UnixMillis> {
        if schedule.definition.timing_upstream().is_none() {
            return schedule.next_fire_at;
        }
        let lineage = self.lineage(schedule);
        if let Some(at) = self.lacked_instant(schedule, lineage) {
            return Some(at);
        }
        if lineage.is_exhausted { None } else { self.in_lineage(schedule, lineage.head).next_fire_at }
    }

    /// Reports whether a schedule may get further instants, also by a fixed delay or a changed calendar.
    pub fn goes_on(&self, schedule: &Schedule) -> bool {
        let lineage = self.lineage(schedule);
        let head = self.in_lineage(schedule, lineage.head);
        let counts = head.definition.timing.fixed_delay.is_some() && self.slots[&head.id].is_active();
        let has_more = head.next_fire_at.is_some() || counts || self.is_outdated(head.id);
        (has_more && !lineage.is_exhausted) || self.lacked_instant(schedule, lineage).is_some()
    }

    /// The instant that the head of a lineage has fired, if this schedule's row for it is still a chore (CHORE-3).
    fn lacked_instant(&self, schedule: &Schedule, lineage: Lineage) -> Option<UnixMillis> {
        self.chores().firing_at(lineage.head).filter(|at| schedule.watermark < *at)
    }

    /// The schedules that take their instants directly from a schedule.
    pub(crate) fn timed_downstream(&self, id: ScheduleId) -> impl Iterator<Item = ScheduleId> {
        let follows = move |it: &&Schedule| it.follows(&self.slots[&id].schedule);
        self.dependents(id).filter(follows).map(|downstream| downstream.id)
    }

    /// Updates the index for a schedule and all that take their instants from it. Returns true if a downstream entry has changed.
    pub(super) fn pass_lineage_on(&mut self, id: ScheduleId) -> bool {
        let schedule = &self.slots[&id].schedule;
        if self.chains.dependents.is_empty() || schedule.item().is_some() {
            return false;
        }
        let own = self.lineage(schedule);
        if own.head != id {
            self.chains.lineages.insert(id, own);
        }
        let mut next: Vec<_> = self.timed_downstream(id).map(|downstream| (downstream, own)).collect();
        let mut has_changed = false;
        while let Some((id, of_upstream)) = next.pop() {
            let lineage = Lineage::own(&self.slots[&id].schedule).after(of_upstream);
            if self.chains.lineages.insert(id, lineage) != Some(lineage) {
                has_changed = true;
                next.extend(self.timed_downstream(id).map(|downstream| (downstream, lineage)));
            }
        }
        has_changed
    }

    /// Checks LINEAGE-1 for one schedule.
    pub(crate) fn has_right_lineage(&self, schedule: &Schedule) -> bool {
        let lineage = self.lineage(schedule);
        let is_indexed = lineage.head != schedule.id && schedule.item().is_none();
        self.chains.lineages.get(&schedule.id) == is_indexed.then_some(&lineage)
    }

    /// The schedule may be one that is only validated, so its own entry is not read.
    fn lineage(&self, schedule: &Schedule) -> Lineage {
        let own = Lineage::own(schedule);
        match schedule.definition.timing_upstream().and_then(|name| self.beside(&schedule.key, name)) {
            Some(upstream) if !schedule.is_deleted() => own.after(
                self.chains.lineages.get(&upstream.id).copied().unwrap_or_else(|| Lineage::own(upstream)),
            ),
            Some(_) | None => own,
        }
    }

    fn in_lineage<'a>(&'a self, schedule: &'a Schedule, id: ScheduleId) -> &'a Schedule {
        if id == schedule.id { schedule } else { &self.slots[&id].schedule }
    }
}
