//! Schedules and items that their owner has dropped.
//!
//! - OWNER-3: a retired schedule or item gets no instant, and time does not move its watermark. If a daily one is retired on Monday noon
//!   and returns on Thursday noon, it has missed Tuesday to Thursday, as in an outage. One that takes its instants from an
//!   upstream schedule covers those days by its next window, or owes them (OWNER-10).

use std::sync::Arc;

use crate::data::command::Retime;
use crate::data::coverage::{PeriodKind, Window};
use crate::data::definition::{Owes, TimingRules};
use crate::data::ids::{Revision, ScheduleId, UnixMillis};
use crate::data::owner::{Declare, Ownership, RETIRED_FOR, Set, are_related};
use crate::data::run::Series;
use crate::data::schedule::Schedule;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Retires an owned schedule with its items, or one item. Their runs and owed periods stay.
    pub(crate) fn begin_retirement(&mut self, id: ScheduleId) {
        let schedule = &self.state.slots[&id].schedule;
        let Some(ownership) = self.state.ownership(schedule) else { return };
        let retired = Arc::new(Ownership { retired_at: Some(self.now), ..ownership.clone() });
        let all = self.state.with_items(schedule).filter(|it| !it.is_retired());
        let of_item = Arc::new(Ownership { former_names: Vec::new(), ..Ownership::clone(&retired) });
        for (id, is_item) in all.map(|it| (it.id, it.item().is_some())).collect::<Vec<_>>() {
            self.set_ownership(id, Some(Arc::clone(if is_item { &of_item } else { &retired })));
            self.move_next(id, None);
            self.renew_lineage(id);
            self.reconcile(id);
        }
    }

    /// Lets a retired schedule and its listed items take instants again. The next one may have passed.
    pub(super) fn end_retirement(&mut self, id: ScheduleId, retime: Retime, calendars: Revision) {
        let schedule = &self.state.slots[&id].schedule;
        let items: Vec<_> = self.state.listed_items_of(&schedule.key).map(|item| item.id).collect();
        let ownership = self.state.ownership(schedule).map(|it| Ownership {
            retired_at: None,
            withdrawn: Vec::new(),
            ..it.clone()
        });
        let TimingRules { moves, fixed_delay, end_at, .. } = *schedule.definition.timing;
        let watermark = schedule.watermark;
        self.owe_withdrawn(id);
        self.set_ownership(id, ownership.map(Arc::new));
        self.owe_missed_instants(id);
        match retime {
            Retime::From(next) if next.is_none_or(|next| next > watermark) => {
                self.restart_timing(id, next, if moves { Schedule::UNTIMED } else { calendars })
            }
            // The leader computes no instant of a fixed delay.
            Retime::From(_) if fixed_delay.is_some() => {
                let next = fixed_delay.map(|delay| watermark.plus(delay));
                self.restart_timing(id, next.filter(|next| end_at.is_none_or(|end| *next < end)), calendars)
            }
            // The leader computes the first instant after the watermark, which this command may have moved.
            Retime::From(_) | Retime::Keep => self.restart_timing(id, None, Schedule::UNTIMED),
        }
        items.into_iter().for_each(|item| self.end_retirement_of_item(id, item));
    }

    /// Passes over the time in which another schedule may have done the work of a retired one.
    ///
    /// Daily `pay` is replaced by `payments` on Monday, and a roll-back restores it on Thursday noon. It goes on with Friday.
    /// Only a person knows whether both do the same work, so the days between become possibly done and owed. An item that
    /// `payments` lacks catches up.
    pub(super) fn pass_over_replaced(&mut self, id: ScheduleId, stand_in: ScheduleId) {
        let stand_in = &self.state.slots[&stand_in].schedule;
        let until = stand_in.handed_until;
        let was_replaced = |it: &&Schedule| match it.item() {
            Some(item) if stand_in.is_group() => self.state.id_named(&stand_in.key.with_item(item)).is_some(),
            Some(_) | None => true,
        };
        let all = self.state.with_items(&self.state.slots[&id].schedule).filter(|it| !it.is_removed());
        for (id, is_group) in all.filter(was_replaced).map(|it| (it.id, it.is_group())).collect::<Vec<_>>() {
            self.hand_out_triggered(id);
            let window = Window::new(self.state.hand_out(id, until), until);
            if !is_group && !window.is_empty() {
                self.book(id, window, PeriodKind::PossiblyDoneAndOwed);
            }
            self.pass_over(id, until);
        }
    }

    /// Lets a listed item take instants again, if it is retired and its group is not.
    pub(crate) fn end_retirement_of_item(&mut self, group: ScheduleId, id: ScheduleId) {
        let group = &self.state.slots[&group].schedule;
        let item = &self.state.slots[&id].schedule;
        if group.is_retired() || !item.is_retired() {
            return;
        }
        let Schedule { next_fire_at, timed_with, watermark, .. } = *group;
        let is_level = item.watermark >= watermark && next_fire_at.is_none_or(|next| next > item.watermark);
        let is_timed_upstream = item.definition.timing_upstream().is_some();
        self.owe_withdrawn(id);
        self.set_ownership(id, None);
        self.owe_missed_instants(id);
        if is_timed_upstream {
            // The instants that its group has had will not come again, so no downstream run may wait for their rows.
            self.pass_over(id, watermark);
        }
        if is_level {
            self.restart_timing(id, next_fire_at, timed_with);
        } else {
            // The leader computes the first instant after its own watermark.
            self.restart_timing(id, None, Schedule::UNTIMED);
        }
    }

    /// Books the window of a returned item as missed, because downstream runs have not waited for it (STALE-1).
    ///
    /// `post@lyon` is dropped at 17:00, so `close` goes ahead at 18:05, or is skipped if no item is left. Lyon returns at
    /// 20:00 and catches up. That makes `close` stale, or owed.
    pub(crate) fn owe_gap(&mut self, item: ScheduleId, window: Window) {
        if !window.is_empty() {
            self.book(item, window, PeriodKind::Missed);
            self.owe_downstream(item, &[window]);
        }
    }

    /// Deletes a retired schedule or item that retention has chosen, if it may still go.
    pub(crate) fn delete_retired(&mut self, id: ScheduleId) {
        let Some(schedule) = self.state.schedule(id) else { return };
        if !self.state.is_retirement_over(schedule, self.now) {
            return;
        }
        let group = self.state.declared(id);
        for id in self.state.with_items(schedule).map(|it| it.id).collect::<Vec<_>>() {
            self.delete_and_forget(id);
        }
        if group != id {
            self.note_departed(group, &[id]);
        }
    }
}

impl State {
    /// The schedule that seems to have taken the place of a returning one.
    ///
    /// It has run since the retirement, resembles it, and no set has had both.
    pub fn stand_in(&self, declare: &Declare, id: ScheduleId) -> Option<&Schedule> {
        let returning = self.schedule(id)?;
        let retired_at = returning.retired_at()?;
        let kept = self.owner(&declare.owner).map_or(&[][..], |owner| &owner.sets);
        let has = |set: &Set, it: &Schedule| set.members.iter().any(|member| it.is_called(&member.name));
        let own_sets: Vec<_> = kept.iter().filter(|set| has(set, returning)).collect();
        let stood_in = |other: &&Schedule| {
            other.handed_until > retired_at.max(other.created_at)
                && self.resemble(returning, other)
                && declare.stored().all(|(staying, _)| staying != other.id)
                && !own_sets.iter().any(|set| has(set, other))
        };
        self.owned_by(&declare.owner).filter(stood_in).max_by_key(|other| other.handed_until)
    }

    /// Reports whether two schedules have one target, or one timing and related names such as `pay` and `payments`.
    fn resemble<'a>(&'a self, one: &'a Schedule, other: &'a Schedule) -> bool {
        let timing = |it| &self.timed_by(it).definition.timing;
        one.definition.target == other.definition.target
            || (are_related(&one.key.name, &other.key.name) && timing(one) == timing(other))
            || self.resemble_until_8(one, other)
    }

    /// Reports whether the next window of an awaited schedule or item may have instants at which it was retired.
    ///
    /// The return is not stored. It is an edit after the instant, or it has moved the watermark of a downstream item on.
    pub(crate) fn may_follow_retirement(&self, id: ScheduleId, nominal_at: UnixMillis) -> bool {
        if self.owners.owned.is_empty() {
            return false;
        }
        let item = &self.slots[&id].schedule;
        let has_passed_instants =
            item.definition.timing_upstream().is_some() && item.watermark > item.handed_until;
        // A schedule with other instants can be put behind a retired one, and then goes on without it.
        let has_other_instants = |it: &&Schedule| {
            it.definition.timing_upstream().is_none() || (!it.follows(item) && !self.is_before_11())
        };
        let was_passed = || {
            let mut others = self.dependents(id).filter(has_other_instants);
            !self.overlooks_hidden_instants() && others.any(|it| it.handed_until >= nominal_at)
        };
        // After an edit of the timing, it does not catch up with the instants that its group has passed on meanwhile.
        let hides_instants = || {
            let followers = self.timed_downstream(self.declared(id)).map(|it| &self.slots[&it].schedule);
            let mut rows = followers
                .flat_map(|it| self.with_items(it).take(2))
                .filter_map(|it| self.rows_from(it.id, item.handed_until.next()).next());
            !self.is_before_11()
                && rows.any(|run| run.series() == Series::Timing && run.nominal_at < nominal_at)
        };
        (item.updated_at >= nominal_at
            || has_passed_instants
            || (item.updated_at > item.handed_until && hides_instants()))
            && (item.item().is_some() || was_passed())
            && self.ownership(item).is_some()
            && self.is_named(self.declared(id))
    }

    /// Reports whether a schedule or a removed item has been retired for long enough, and nothing needs it any more.
    pub(crate) fn is_retirement_over(&self, schedule: &Schedule, now: UnixMillis) -> bool {
        schedule.retired_at().is_some_and(|at| at.plus(RETIRED_FOR) <= now)
            && !schedule.is_deleted()
            && (schedule.item().is_none() || schedule.is_removed())
            && !self.is_named(schedule.id)
            && self.check_owed_time_arrived(schedule.id).is_ok()
            && self.with_items(schedule).all(|it| self.is_at_rest(it))
    }

    /// Reports whether a schedule has no work that is under way or needs a person.
    pub(crate) fn is_at_rest(&self, schedule: &Schedule) -> bool {
        let id = schedule.id;
        !self.slots[&id].is_active()
            && self.open_backfill(id).is_none()
            && !self.is_under_repair(id)
            && self.failed_trigger(schedule).is_none()
            && self.unknown_run_ids(id).next().is_none()
            && (!self.has_owed_time(id) || self.periods(id).owed().pressing.is_none())
            && (schedule.stale_windows().is_empty() || schedule.definition.liveness.owes != Owes::Each)
            && self.undecided(id).is_empty()
    }
}
