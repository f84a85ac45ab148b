//! The guard of a chain: it decides whether a run may begin, waits or is skipped.
//!
//! - Upholds AFTER-1.

use std::cell::Cell;

use crate::data::backfill::Backfill;
use crate::data::chain::{Judgement, Obstacle, Ruling, Wait, When};
use crate::data::coverage::{Coverage, PeriodKind, Periods, Window, WorkSign};
use crate::data::definition::Owes;
use crate::data::feature::Feature;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::run::{Reason, Run, RunState, Trigger};
use crate::data::schedule::Schedule;
use crate::rules::State;
use crate::rules::chains::links::{both_owe_latest, needs_each_period};

/// Number of rows among which to look for one near an instant. The others are triggers and remedies.
pub(crate) const NEAR_MAX: usize = 256;

/// The schedules that one schedule names, with their coverage.
pub(crate) struct Guard<'a> {
    state: &'a State,
    schedule: &'a Schedule,
    named: Vec<Named<'a>>,
    /// The item that the last run waited for. It is often in the way of the next run, too.
    last_item: Cell<Option<ScheduleId>>,
    /// Number of items that it has looked at.
    items_read: Cell<usize>,
    /// It looks only at the items that the stored judgements name. Readers ask often, and under a lock.
    is_reader: bool,
}

struct Named<'a> {
    schedule: &'a Schedule,
    /// The schedule that the link names. For an item, that is its group.
    id: ScheduleId,
    when: When,
    /// The waiting schedule takes its instants from this one.
    gives_instants: bool,
    periods: Periods,
}

/// The decision about a run that waits for an attempt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Decision {
    /// It may begin once it has no wait left.
    Waits(Vec<Wait>),
    /// It is skipped because of this schedule.
    Skip(Reason, ScheduleId),
}

impl Guard<'_> {
    /// Reports whether a run may begin (AFTER-1).
    pub(crate) fn releases(&self, run: &Run) -> bool {
        self.decide(run) == Decision::Waits(Vec::new())
    }

    pub(crate) fn items_read(&self) -> usize {
        self.items_read.get()
    }

    pub(crate) fn decide(&self, run: &Run) -> Decision {
        let mut waits = Vec::new();
        if run.is_hastened() {
            return Decision::Waits(waits);
        }
        let mut skip = None;
        for named in &self.named {
            match self.by_items(named, run) {
                Ok(wait) => waits.extend(wait),
                // `alert` runs after `close` and `load:failed`, and a repair at 09:00 reruns `close`. A skip at 09:00 would
                // clear the mark of `alert`, and the success of `close` at 09:10 would set it again. So the skip waits.
                Err(reason) if self.state.is_stale_rerun(run) => {
                    skip = skip.or(Some(Decision::Skip(reason, named.schedule.id)))
                }
                Err(reason) => return Decision::Skip(reason, named.schedule.id),
            }
        }
        let is_under_way = |wait: &Wait| matches!(wait.obstacle, Obstacle::Open(_) | Obstacle::Backfill);
        match skip {
            Some(skip) if !waits.iter().any(is_under_way) => skip,
            Some(_) | None => Decision::Waits(waits),
        }
    }

    /// The wait of a run for one schedule and all of its items, or the reason to skip it (EACH-5).
    ///
    /// One item in the way is enough. Items begin in order, so the search starts with the last one.
    fn by_items(&self, named: &Named<'_>, run: &Run) -> Result<Option<Wait>, Reason> {
        let (group, own) = (named.schedule, self.by_link(named, run));
        let noted =
            self.schedule.awaited(run.id, group.id).or(named.gives_instants.then_some(run.nominal_at));
        let Some(newest) = noted else { return own };
        if !group.is_group() || !run.is_guarded() {
            return own;
        }
        let by_item = |item: &Schedule| {
            self.items_read.update(|count| count + 1);
            if item.watermark < newest.min(group.watermark) && !item.is_deleted() && !item.is_retired() {
                return Ok(Some(Wait { schedule: item.id, at: newest, obstacle: Obstacle::NoRow }));
            }
            let (id, when, gives_instants) = (group.id, named.when, named.gives_instants);
            let periods = self.state.periods_alone(item.id);
            self.by_link(&Named { schedule: item, id, when, gives_instants, periods }, run)
        };
        let behind = self.schedule.judgements_of(run.id).find_map(|judgement| match judgement {
            Judgement::Behind(id) => self.state.schedule(id).filter(|item| item.key.is_within(&group.key)),
            Judgement::Released(_) => None,
        });
        if self.is_reader {
            return Ok(behind.and_then(|item| by_item(item).ok().flatten()));
        }
        let last =
            behind.filter(|item| !item.is_deleted()).or_else(|| self.state.schedule(self.last_item.get()?));
        let input = input_of(Window::new(self.state.own_start(run), run.nominal_at), newest);
        // The row may come from a former upstream schedule, whose instants this one does not have.
        let own_input = input_of(input, newest.min(group.handed_until));
        let mut decided = None;
        for item in last
            .filter(|item| item.key.is_within(&group.key))
            .into_iter()
            .chain(self.state.items_under(group).rev())
            .filter(|item| !self.state.was_retired_before(item, input))
        {
            match by_item(item) {
                Ok(Some(wait)) => {
                    self.last_item.set(Some(item.id));
                    return Ok(Some(wait));
                }
                // An item that is added on 15 June has no run for 31 May, so it cannot release the closing of May.
                Ok(None) if item.created_at >= newest && named.when != When::Failed => {}
                Ok(None) if self.state.cannot_release(item, own_input) && named.when != When::Failed => {}
                Ok(None) => decided = Some(Ok(None)),
                Err(reason) => decided = decided.or(Some(Err(reason))),
            }
        }
        let is_running = |item: &&Schedule| self.state.slots[&item.id].is_active();
        let removed = self
            .state
            .removed_items_of(&group.key)
            .inspect(|_| self.items_read.update(|count| count + 1))
            .filter(is_running);
        if let Some(wait) = removed
            .filter_map(|item| by_item(item).ok().flatten())
            .find(|wait| matches!(wait.obstacle, Obstacle::Open(_)))
        {
            return Ok(Some(wait));
        }
        if decided != Some(Ok(None))
            && named.when != When::Failed
            && self.state.is_released_by_former_items(group, Window::new(self.state.own_start(run), newest))
        {
            return Ok(None);
        }
        // No run will ever cover an instant that has no item.
        let is_asked_for =
            run.is_forced() || (matches!(run.trigger, Trigger::Backfill(_)) && !self.state.is_repair(run));
        let newest = if self.state.counts_idle_items() { newest } else { own_input.end };
        let is_awaited = newest > group.created_at.max(self.state.own_start(run)) && !is_asked_for;
        let is_excused = is_awaited && !self.has_begun(run);
        decided.unwrap_or(own.and(if is_excused { Err(Reason::AfterExcused) } else { Ok(None) }))
    }

    /// Reports whether the work of a run may be half done, by an earlier attempt or by a failed run of its period.
    ///
    /// `load` fails at 02:00, and `undo` fails at 02:05. A dismissal of `load` at 09:00 has undone nothing, so `undo` is
    /// still owed. Likewise, a failed `close` is still owed after the items that released it were replaced.
    fn has_begun(&self, run: &Run) -> bool {
        let stored = self.schedule.coverage().and_then(|coverage| coverage.stretch_at(run.nominal_at));
        run.attempt.0 > 0 || stored.is_some_and(|stretch| stretch.kind == PeriodKind::Failed)
    }

    /// Reports whether the command of a backfill's run was to make its input, too, and has left it out.
    ///
    /// A backfill of 2025 takes `load` and `publish`, which were created in 2026. A person cancels that of `load` in March. Time
    /// before a creation needs no run, so `publish` would go on with April.
    fn is_left_without_input(&self, named: &Named<'_>, run: &Run, input: Window) -> bool {
        let Trigger::Backfill(own) = run.trigger else { return false };
        let command = |it: &Backfill| (it.created.at, it.from_at, it.until_at);
        let asked = self.state.backfill(own).map(command);
        !self.state.work_outlasts_stops()
            && named.periods.spans(input).all(|span| span.kind == PeriodKind::Before)
            && self.state.backfills_of(named.schedule.id).any(|it| Some(command(it)) == asked)
    }

    /// A trigger that is not over, and may do the work of an earlier instant (SIGN-2).
    fn open_try(&self, upstream: &Schedule, instant: UnixMillis) -> Option<&Run> {
        if upstream.definition.liveness.owes != Owes::Each || self.state.overlooks_signs() {
            return None;
        }
        let is_try = |run: &&Run| run.window().is_empty() && !run.rare.is_extra && run.created_at >= instant;
        self.state.active_runs(upstream.id).find(is_try)
    }

    /// A remedy for some time that is not over. A lenient link reads only the newest moment, but its clean-up covers all of that time.
    fn open_remedy(&self, upstream: &Schedule, input: Window) -> Option<&Run> {
        if self.state.overlooks_hidden_instants() {
            return None;
        }
        self.state
            .active_runs(upstream.id)
            .find(|run| run.is_remedy() && !run.window().within(input).is_empty())
    }

    /// The wait of a run for one schedule, or the reason to skip it.
    fn by_link(&self, named: &Named<'_>, run: &Run) -> Result<Option<Wait>, Reason> {
        let other = named.schedule;
        let wait = |at, obstacle| Ok(Some(Wait { schedule: other.id, at, obstacle }));
        let noted = self.schedule.awaited(run.id, named.id);
        if !run.is_guarded() {
            let Some(at) = noted else { return Ok(None) };
            let obstacle = self.state.obstacle_in_chain(run, (other.id, named.when), at)?;
            return obstacle.map_or(Ok(None), |obstacle| wait(at, obstacle));
        }
        let Some(newest) = noted.or(named.gives_instants.then_some(run.nominal_at)) else {
            return wait(run.nominal_at, Obstacle::NoRow);
        };
        let own = Window::new(self.state.own_start(run), run.nominal_at);
        // `load` failed at 01:00 and 02:00, and its repair is at 01:00. The `undo` of 02:00 waits to see if it is needed.
        let is_repair = self.state.is_repair(run);
        let input = input_of(own, newest);
        if (is_repair || named.when == When::Failed) && self.state.will_repair(other.id, input) {
            return wait(newest, Obstacle::Backfill);
        }
        if is_repair && self.state.has_paused_rerun(other.id, input) && self.state.is_stale_rerun(run) {
            return wait(newest, Obstacle::Backfill);
        }
        if is_repair && let Some(remedy) = self.state.renewing(run, other.id, input) {
            return wait(remedy.nominal_at.min(newest), Obstacle::Open(remedy.id));
        }
        // A backfill works by period, whatever the schedules owe. A repair keeps the usual strictness of each link.
        let is_backfill = matches!(run.trigger, Trigger::Backfill(_)) && !is_repair;
        let backfill = is_backfill.then(|| self.state.backfill(self.state.open_backfill(other.id)?));
        let ahead = backfill.flatten().map(|it| Window::of_range(it.cursor.next(), it.until_at));
        if ahead.is_some_and(|ahead| !ahead.within(Window::new(own.start, newest)).is_empty()) {
            return wait(newest, Obstacle::Backfill);
        }
        let needs_input = named.gives_instants || named.when == When::Succeeded;
        if is_backfill && needs_input && self.is_left_without_input(named, run, input) {
            return Err(Reason::AfterExcused);
        }
        let is_lenient = !is_backfill && both_owe_latest(self.schedule, other);
        // The row may come from a former upstream schedule, whose instants this one does not have.
        let newest = newest.min(other.handed_until);
        let is_missed = || {
            let stored = self.schedule.coverage().and_then(|coverage| coverage.stretch_at(run.nominal_at));
            stored.is_some_and(|stretch| stretch.kind == PeriodKind::Missed)
        };
        let is_dismissed = || {
            let all = named.periods.spans(input_of(own, newest)).map(|span| span.kind);
            let mut kinds = all.filter(|kind| *kind == PeriodKind::Dismissed || !kind.is_excused());
            if is_lenient {
                kinds.last() == Some(PeriodKind::Dismissed)
            } else {
                kinds.any(|kind| kind == PeriodKind::Dismissed)
            }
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
            Ruling::Go
                if named.gives_instants
                    && named.when == When::Succeeded
                    && lacks_doubted_input(run, other) =>
            {
                wait(newest, Obstacle::Owed { is_lenient, presses: true })
            }
            Ruling::Go if named.when == When::Failed && !run.is_forced() => {
                match self.open_try(other, newest).or_else(|| self.open_remedy(other, input)) {
                    Some(rerun) => wait(newest, Obstacle::Open(rerun.id)),
                    None if may_be_made_up(named, input) => {
                        wait(newest, Obstacle::Owed { is_lenient, presses: true })
                    }
                    None => Ok(None),
                }
            }
            Ruling::Go => Ok(None),
            Ruling::Excused if self.has_begun(run) => Ok(None),
            Ruling::NotNeeded if self.has_begun(run) && is_dismissed() => Ok(None),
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
                    _owed => {
                        let is_awaited = needs_each_period(self.schedule, named.when);
                        Obstacle::Owed { is_lenient, presses: is_awaited || named.periods.presses(&span) }
                    }
                };
                wait(span.end, obstacle)
            }
        }
    }
}

/// The upstream time that a run with the window `own` reads. `newest` is the last upstream instant up to its end.
pub(crate) fn input_of(own: Window, newest: UnixMillis) -> Window {
    Window::new(own.start.min(UnixMillis(newest.0.saturating_sub(1))), newest)
}

/// Reports whether the upstream schedule that timed a run owes that very instant, and was in doubt about it.
///
/// The payout of Monday is UNKNOWN, and that of Tuesday succeeds. "It did not run" must not send Monday's remittance.
pub(super) fn lacks_doubted_input(run: &Run, upstream: &Schedule) -> bool {
    let at = run.nominal_at;
    let is_owed = |it: &Coverage| it.stretch_at(at).is_some_and(|stretch| stretch.kind.is_failed_or_missed());
    !run.is_remedy() && upstream.coverage().is_some_and(|it| it.doubts_at(at) && is_owed(it))
}

/// Reports whether another run may have done the work of each failure in some time.
///
/// `load` fails at 02:00, and a person triggers it at 02:05 while `undo` still waits. That run would take the trigger's work back.
fn may_be_made_up(named: &Named<'_>, input: Window) -> bool {
    let mut failures = named.periods.spans(input).filter(|span| span.kind == PeriodKind::Failed).peekable();
    let is_doubted = |failed: Window| match named.schedule.doubted_parts(failed)[..] {
        [(part, WorkSign::Triggered(_) | WorkSign::Merged(_))] => part == failed,
        _ => false,
    };
    failures.peek().is_some() && failures.all(|span| is_doubted(span.window()))
}

impl State {
    /// An item that is retired on 15 June has no run for 30 June, so the closing of June does not wait for it. Nor does that item
    /// release the closing if it was only added on 10 June.
    fn was_retired_before(&self, item: &Schedule, input: Window) -> bool {
        let is_before = item.handed_until <= input.start;
        item.is_retired()
            && if self.counts_idle_items() { is_before } else { self.cannot_release(item, input) }
    }

    /// Reports whether an item has no part in some time: its last window ends before that, or it has had no window at all.
    fn cannot_release(&self, item: &Schedule, input: Window) -> bool {
        let has_no_window = || self.rows(item.id).take(NEAR_MAX).all(|run| run.window().is_empty());
        let is_idle = || item.handed_until <= item.first_window_at && has_no_window();
        !self.counts_idle_items() && (item.handed_until <= input.start || is_idle())
    }

    /// The items of a schedule, without those that were retired before some time.
    pub(super) fn items_for<'a>(
        &'a self,
        group: &Schedule,
        input: Window,
    ) -> impl Iterator<Item = &'a Schedule> + use<'a> {
        self.items_under(group).filter(move |item| !self.was_retired_before(item, input))
    }

    /// The guard of a schedule, if it names others.
    pub(super) fn guard<'a>(&'a self, schedule: &'a Schedule) -> Option<Guard<'a>> {
        let follows = schedule.definition.chain.as_ref()?.follows;
        let named = self.named_by(schedule).enumerate().map(|(place, (other, when))| Named {
            schedule: other,
            id: other.id,
            when,
            gives_instants: follows && place == 0,
            periods: self.periods_alone(other.id),
        });
        Some(Guard {
            state: self,
            schedule,
            named: named.collect(),
            last_item: Cell::default(),
            items_read: Cell::default(),
            is_reader: false,
        })
    }

    /// Reports whether the strict links of a schedule let a released run cover some earlier time, too (AFTER-1).
    pub(crate) fn may_cover(&self, id: ScheduleId, window: Window) -> bool {
        let schedule = &self.slots[&id].schedule;
        self.named_by(schedule).filter(|(other, _)| !both_owe_latest(schedule, other)).all(|(other, when)| {
            let rule = |it: &Schedule| when.rule(&self.periods_alone(it.id), window, window.end, false);
            let items = self.items_for(other, window).filter(|item| item.created_at < window.end);
            let (absent, items): (Vec<_>, Vec<_>) = items.partition(|item| self.cannot_release(item, window));
            let mut rulings: Vec<_> =
                if items.is_empty() { absent } else { items }.into_iter().map(rule).collect();
            if rulings.is_empty() {
                rulings.push(rule(other));
            }
            let mut leaving = self.removed_items_of(&other.key).flat_map(|item| self.active_runs(item.id));
            if !self.counts_idle_items() && leaving.any(|run| run.window().shares_work(window)) {
                return false;
            }
            rulings.contains(&Ruling::Go) && !rulings.iter().any(|it| matches!(it, Ruling::Wait(_)))
        })
    }

    /// Reports whether items that were removed, or have returned since, let a run with some input begin.
    ///
    /// `lyon` does its work of 18:00, and is renamed at 18:10 while `close` still waits for something else. That work counts.
    pub(super) fn is_released_by_former_items(&self, group: &Schedule, input: Window) -> bool {
        if !group.is_group() {
            return false;
        }
        let returned = self.items_under(group).filter(|item| item.created_at >= input.end);
        self.removed_items_of(&group.key).chain(returned).any(|item| {
            if item.handed_until <= input.start {
                // It was there all that time and got no instant, so there was no work to wait for.
                return item.created_at <= input.start && item.watermark >= input.end;
            }
            // An UNKNOWN rerun takes nothing from the first result.
            let is_redone = |run: &Run| run.redoes_work() && run.window().shares_work(input);
            // A returned item owes its absence. That is no excuse, also where a lenient link does not wait for it.
            let may_owe = !item.is_deleted() && !self.is_before_11();
            self.periods_alone(item.id)
                .spans(input)
                .any(|span| span.kind == PeriodKind::Done || (may_owe && span.kind.is_owed()))
                || (!self.counts_idle_items() && self.unknown_runs(item.id).any(is_redone))
        })
    }

    /// The waits of a run for other schedules. Empty if none of them keeps it from beginning.
    pub fn waits_of(&self, run: &Run) -> Vec<Wait> {
        if !self.has(Feature::Chores) {
            return self.waits_until_7(run);
        }
        if !matches!(run.state, RunState::Due { held: Some(Reason::After), .. }) {
            return Vec::new();
        }
        let schedule = &self.slots[&run.schedule].schedule;
        let is_unjudged = run.attempt.0 > 0 && !self.is_guarded_retry(run);
        if schedule.released_since(run.id).is_some() || is_unjudged {
            return Vec::new();
        }
        let Some(guard) = self.guard(schedule) else { return Vec::new() };
        let guard = Guard { is_reader: true, ..guard };
        match (guard.decide(run), guard.named.first()) {
            (Decision::Waits(waits), _) if !waits.is_empty() => waits,
            // A chore will judge it.
            (_, Some(named)) if self.chores().count_in(&schedule.key.namespace) > 0 => {
                vec![Wait { schedule: named.id, at: run.nominal_at, obstacle: Obstacle::NoRow }]
            }
            _released_or_skipped => Vec::new(),
        }
    }
}
