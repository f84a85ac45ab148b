//! The guard of a chain. It stores no judgement, and asks each time.

use std::cell::Cell;

use crate::data::chain::{Obstacle, Ruling, Wait, When};
use crate::data::coverage::{PeriodKind, Periods, Window};
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::run::{Ending, Reason, Run, RunState, Series, Trigger};
use crate::data::schedule::Schedule;
use crate::rules::State;
use crate::rules::chains::{Decision, NEAR_MAX, both_owe_latest};

/// The schedules that one schedule names, with their coverage.
pub(crate) struct FormerGuard<'a> {
    state: &'a State,
    schedule: &'a Schedule,
    named: Vec<Upstream<'a>>,
    /// The item that the last run waited for. It is often in the way of the next run, too.
    last_item: Cell<Option<ScheduleId>>,
}

struct Upstream<'a> {
    schedule: &'a Schedule,
    /// The schedule that the link names. For an item, that is its group.
    id: ScheduleId,
    when: When,
    gives_instants: bool,
    periods: Periods,
}

impl FormerGuard<'_> {
    pub(crate) fn releases(&self, run: &Run) -> bool {
        self.decide(run) == Decision::Waits(Vec::new())
    }

    pub(crate) fn decide(&self, run: &Run) -> Decision {
        let mut waits = Vec::new();
        for named in &self.named {
            match self.by_items(named, run) {
                Ok(wait) => waits.extend(wait),
                Err(reason) => return Decision::Skip(reason, named.schedule.id),
            }
        }
        Decision::Waits(waits)
    }

    /// The wait of a run for one schedule and all of its items, or the reason to skip it.
    fn by_items(&self, named: &Upstream<'_>, run: &Run) -> Result<Option<Wait>, Reason> {
        let (group, own) = (named.schedule, self.by_link(named, run));
        let noted =
            self.schedule.awaited(run.id, group.id).or(named.gives_instants.then_some(run.nominal_at));
        let Some(newest) = noted else { return own };
        if !group.is_group() || !run.is_guarded() {
            return own;
        }
        let by_item = |item: &Schedule| {
            if item.watermark < newest.min(group.watermark) && !item.is_deleted() {
                return Ok(Some(Wait { schedule: item.id, at: newest, obstacle: Obstacle::NoRow }));
            }
            self.by_link(
                &Upstream { schedule: item, periods: self.state.periods_alone(item.id), ..*named },
                run,
            )
        };
        let last = self.last_item.get().and_then(|id| self.state.schedule(id));
        let last = last.filter(|item| item.key.is_within(&group.key));
        let mut decided = None;
        for item in last.into_iter().chain(self.state.items_under(group).rev()) {
            match by_item(item) {
                Ok(Some(wait)) => {
                    self.last_item.set(Some(item.id));
                    return Ok(Some(wait));
                }
                Ok(None) if item.created_at >= newest && named.when != When::Failed => {}
                Ok(None) => decided = Some(Ok(None)),
                Err(reason) => decided = decided.or(Some(Err(reason))),
            }
        }
        let removed =
            self.state.removed_items_of(&group.key).filter(|item| self.state.slots[&item.id].is_active());
        let mut waits = removed.filter_map(|item| by_item(item).ok().flatten());
        if let Some(wait) = waits.find(|wait| matches!(wait.obstacle, Obstacle::Open(_))) {
            return Ok(Some(wait));
        }
        // No run will ever cover an instant that has no item.
        let is_asked_for = run.is_forced() || matches!(run.trigger, Trigger::Backfill(_));
        let is_excused = newest > group.created_at.max(self.state.own_start(run)) && !is_asked_for;
        decided.unwrap_or(own.and(if is_excused { Err(Reason::AfterExcused) } else { Ok(None) }))
    }

    /// The wait of a run for one schedule, or the reason to skip it.
    fn by_link(&self, named: &Upstream<'_>, run: &Run) -> Result<Option<Wait>, Reason> {
        let other = named.schedule;
        let wait = |at, obstacle| Ok(Some(Wait { schedule: other.id, at, obstacle }));
        let noted = self.schedule.awaited(run.id, named.id);
        if !run.is_guarded() {
            let Some(at) = noted else { return Ok(None) };
            let obstacle = self.state.obstacle_of_trigger((other.id, named.when), at)?;

            return obstacle.map_or(Ok(None), |obstacle| wait(at, obstacle));
        }
        let Some(newest) = noted.or(named.gives_instants.then_some(run.nominal_at)) else {
            return wait(run.nominal_at, Obstacle::NoRow);
        };
        let own = Window::new(self.state.own_start(run), run.nominal_at);

        // A backfill works by period, whatever the schedules owe.
        let is_backfill = matches!(run.trigger, Trigger::Backfill(_));
        let backfill = is_backfill.then(|| self.state.backfill(self.state.open_backfill(other.id)?));
        let ahead = backfill.flatten().map(|it| Window::of_range(it.cursor.next(), it.until_at));
        if ahead.is_some_and(|ahead| !ahead.within(Window::new(own.start, newest)).is_empty()) {
            return wait(newest, Obstacle::Backfill);
        }
        let is_lenient = !is_backfill && both_owe_latest(self.schedule, other);
        // The row may come from a former upstream schedule, whose instants this one does not have.
        let newest = newest.min(other.handed_until);
        let is_missed = || {
            let stored = self.schedule.coverage().and_then(|coverage| coverage.stretch_at(run.nominal_at));
            stored.is_some_and(|stretch| stretch.kind == PeriodKind::Missed)
        };

        match named.when.rule(&named.periods, own, newest, is_lenient) {
            // An instant that was skipped beside a running run ends with that run.
            Ruling::Go
                if named.when == When::Ended
                    && named.periods.state_at(newest) == Some(PeriodKind::Missed) =>
            {
                let is_cause = |it: &&Run| it.attempt.0 > 0 && !it.rare.beside && it.nominal_at < newest;
                let cause = self.state.active_runs(other.id).find(is_cause);
                cause.map_or(Ok(None), |cause| wait(newest, Obstacle::Open(cause.id)))
            }
            Ruling::Go => Ok(None),

            // A missed period was never judged, so it may not need its run.
            Ruling::NotNeeded if is_missed() => Err(Reason::NotNeeded),
            // A person has asked for this very period.
            Ruling::Excused | Ruling::NotNeeded if run.is_forced() => Ok(None),
            Ruling::Excused => Err(Reason::AfterExcused),
            Ruling::NotNeeded => Err(Reason::NotNeeded),
            Ruling::Wait(span) => {
                let obstacle = match span.kind {
                    PeriodKind::Open => {
                        (self.state.active_runs(other.id).find(|it| it.window().has(span.end)))
                            .map_or(Obstacle::NoRow, |holder| Obstacle::Open(holder.id))
                    }
                    PeriodKind::Unknown => Obstacle::Unknown,
                    _owed => Obstacle::Owed { is_lenient, presses: named.periods.presses(&span) },
                };
                wait(span.end, obstacle)
            }
        }
    }
}

impl State {
    /// The guard of a schedule, if it names others.
    pub(crate) fn guard_until_7<'a>(&'a self, schedule: &'a Schedule) -> Option<FormerGuard<'a>> {
        let follows = schedule.definition.chain.as_ref()?.follows;
        let named = self.named_by(schedule).enumerate().map(|(place, (other, when))| Upstream {
            schedule: other,
            id: other.id,
            when,
            gives_instants: follows && place == 0,
            periods: self.periods_alone(other.id),
        });
        Some(FormerGuard { state: self, schedule, named: named.collect(), last_item: Cell::default() })
    }

    pub(crate) fn waits_until_7(&self, run: &Run) -> Vec<Wait> {
        if !matches!(run.state, RunState::Due { held: Some(Reason::After), .. }) {
            return Vec::new();
        }
        match self.guard_until_7(&self.slots[&run.schedule].schedule).map(|guard| guard.decide(run)) {
            Some(Decision::Waits(waits)) => waits,
            Some(Decision::Skip(..)) | None => Vec::new(),
        }
    }

    /// The obstacle of an extra run at one schedule upstream, or the reason to skip it. Repeats do not count.
    fn obstacle_of_trigger(
        &self,
        (upstream, when): (ScheduleId, When),
        at: UnixMillis,
    ) -> Result<Option<Obstacle>, Reason> {
        let awaited = self.run_at(upstream, at, Series::Manual).ok_or(Reason::AfterExcused)?;
        match (awaited.state.ending(), when) {
            (None, _) => Ok(Some(Obstacle::Open(awaited.id))),
            (Some(Ending::Unknown(_)), _) => Ok(Some(Obstacle::Unknown)),
            (Some(Ending::Succeeded), When::Succeeded | When::Ended)
            | (Some(Ending::Failed(_) | Ending::TimedOut), When::Failed | When::Ended) => Ok(None),
            (Some(_), When::Failed) => Err(Reason::NotNeeded),
            (Some(_), When::Succeeded | When::Ended) => Err(Reason::AfterExcused),
        }
    }

    /// The time at which a run was released, from the rows of the schedules that it waited for.
    pub(crate) fn released_by_rows(&self, run: &Run, wanted_at: UnixMillis) -> UnixMillis {
        if run.state.reason() != Some(Reason::After) || !self.waits_until_7(run).is_empty() {
            return wanted_at;
        }
        let schedule = &self.slots[&run.schedule].schedule;
        let named = self.named_by(schedule);
        let all =
            named.flat_map(|(named, when)| self.with_items(named).map(move |other| (named.id, other, when)));
        let ends = all.filter_map(|(named, other, when)| {
            let from = schedule.awaited(run.id, named).unwrap_or(run.nominal_at).min(wanted_at);
            let releases = |row: &&Run| match row.state.ending() {
                Some(Ending::Succeeded) => true,
                Some(Ending::Merged { .. }) | None => false,
                Some(_) => when != When::Succeeded,
            };
            self.rows_from(other.id, from).take(NEAR_MAX).find(releases)?.state.ended_at()
        });
        ends.fold(wanted_at, UnixMillis::max)
    }
}
