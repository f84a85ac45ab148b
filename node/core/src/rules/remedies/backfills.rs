//! Backfills: periods of the past, run one at a time.
//!
//! The coverage has the periods that were handed out and are not done. Time that was never handed out is cut by the
//! timing: the leader evaluates it and proposes instants. When a row ends, its backfill asks for the next instants.

use crate::data::backfill::{
    Backfill, BackfillCounts, BackfillMode, BackfillRequest, BackfillState, BackfillVerb, LastInstants,
};
use crate::data::command::{Outcome, Rejection};
use crate::data::coverage::{Consent, PeriodKind, Stretch, Window};
use crate::data::definition::Timing;
use crate::data::feature::Feature;
use crate::data::ids::{BackfillId, ObjectId, RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::object::{Object, ObjectKind};
use crate::data::params::have_defaults;
use crate::data::repair::Windows;
use crate::data::run::{Ending, Rare, Reason, Run, RunEvent, Trigger, Verdict};
use crate::data::schedule::{BELFRY, Schedule};
use crate::data::stored::BlockId;
use crate::rules::former::pruned_from;
use crate::rules::schedules::NAMESAKES_MAX;
use crate::rules::state::Sign;
use crate::rules::{State, Step};

/// Number of ended backfills that a schedule keeps.
const ENDED_MAX: usize = 20;

impl Step<'_> {
    pub(crate) fn create_backfill(
        &mut self,
        key: ScheduleKey,
        request: BackfillRequest,
    ) -> Result<Outcome, Rejection> {
        let schedule = self.may_backfill(&key, &request)?;
        Ok(self.add_backfill(schedule, request))
    }

    /// Refuses a backfill that a schedule cannot take now. Gives that schedule.
    pub(crate) fn may_backfill(
        &self,
        key: &ScheduleKey,
        request: &BackfillRequest,
    ) -> Result<ScheduleId, Rejection> {
        let schedule = self.state.find(key)?;
        if request.from_at >= request.until_at || request.until_at > self.now.next() {
            return Err(Rejection::Malformed {
                why: "the range of a backfill ends before it begins, or after now",
            });
        }
        self.state.backfill_possible(schedule, request.mode, request.from_at, request.until_at)?;
        Ok(schedule)
    }

    pub(crate) fn add_backfill(&mut self, schedule: ScheduleId, request: BackfillRequest) -> Outcome {
        let timing = self.state.timed_by(&self.state.slots[&schedule].schedule).definition.timing.clone();
        let id = self.insert_backfill(schedule, request, Some(timing), None);
        self.owe_doubted_in_backfill(schedule);
        self.state.backfill_outcome(id)
    }

    /// Makes the skipped periods owed that the open backfill of a schedule wants, and has to leave out (DOUBT-3).
    pub(crate) fn owe_doubted_in_backfill(&mut self, schedule: ScheduleId) {
        let open = self.state.open_backfill(schedule).and_then(|id| self.state.backfill(id));
        if let Some(open) = open.filter(|it| it.mode == BackfillMode::Missing && !it.scope.owed_only) {
            self.owe_doubted(schedule, Window::of_range(open.cursor.next(), open.until_at));
        }
    }

    /// Makes the skipped periods that end in a window owed, if another run may have done their work. A repair then asks about them.
    pub(crate) fn owe_doubted(&mut self, id: ScheduleId, window: Window) {
        let (schedule, periods) = (&self.state.slots[&id].schedule, self.state.stored_periods(id));
        let skipped = periods.ending_in(window).filter(|span| span.kind.is_skipped());
        let doubted: Vec<_> = skipped
            .flat_map(|span| schedule.signs_of_other_runs().map(move |it| it.within(span.window())))
            .filter(|part| !part.is_empty())
            .collect();
        if !doubted.is_empty() {
            self.rebook(id, &doubted, |_| Some(PeriodKind::Missed));
        }
    }

    pub(crate) fn insert_backfill(
        &mut self,
        schedule: ScheduleId,
        request: BackfillRequest,
        timing: Option<Timing>,
        repair: Option<Windows>,
    ) -> BackfillId {
        self.state.forget_old_backfills(schedule);
        let id = self.state.next_object_id();
        self.wake_dependents(schedule);

        let backfill = Backfill {
            id: BackfillId(id.0),
            schedule,
            from_at: request.from_at,
            until_at: request.until_at,
            mode: request.mode,
            scope: request.scope,
            timing,
            repair,
            part_count: 0,
            created: Verdict { actor: request.actor, reason: request.reason, at: self.now },
            expected: request.expected,
            cursor: UnixMillis(request.from_at.0.saturating_sub(1)),
            state: BackfillState::Running,
            counts: BackfillCounts::default(),
        };
        self.state.index_backfill(&backfill);
        let kind = ObjectKind::Backfill(Box::new(backfill));
        let object = Object { id, revision: self.revision(), updated_at: self.now, closed: None, kind };
        self.state.touch(BlockId::of_object(id));
        self.state.objects.insert(id, object);
        self.state.ask_for_more(BackfillId(id.0));
        self.state.weigh_backfill(Sign::Plus, BackfillId(id.0));
        BackfillId(id.0)
    }

    /// Makes the row of the next instant that wants one.
    ///
    /// `instants` are the next ones of the timing after the cursor, and `previous` is the one before them.
    /// `last` says that the range has none behind them.
    pub(crate) fn advance_backfill(
        &mut self,
        id: BackfillId,
        previous: Option<UnixMillis>,
        instants: &[UnixMillis],
        last: LastInstants,
    ) -> Outcome {
        if !self.state.is_advancing(id) {
            return Outcome::Advanced(0);
        }
        let schedule = self.state.backfill(id).expect("a backfill that advances exists").schedule;
        self.hand_out_triggered(schedule);
        let held_elsewhere = self.state.held_by_former_items(&self.state.slots[&schedule].schedule.key);
        self.advance_by_coverage(id, previous, instants, last, &held_elsewhere)
    }

    /// Advances a backfill. It reprocesses no window that its schedule is running, or that is `held_elsewhere`.
    pub(crate) fn advance_by_coverage(
        &mut self,
        id: BackfillId,
        previous: Option<UnixMillis>,
        instants: &[UnixMillis],
        last: LastInstants,
        held_elsewhere: &[Window],
    ) -> Outcome {
        let backfill = self.state.backfill(id).expect("a backfill that advances exists");
        let schedule = backfill.schedule;
        let (instants, last) =
            if backfill.scope.owed_only { (&[][..], LastInstants::Yes) } else { (instants, last) };
        let mut ahead = Window::of_range(backfill.cursor.next(), backfill.until_at);
        if last == LastInstants::No {
            ahead.end = ahead.end.min(instants.last().copied().unwrap_or(ahead.start));
        }
        let next = self.state.next_window(backfill, ahead, previous, instants, held_elsewhere);
        let passed = Window::new(ahead.start, next.map_or(ahead.end, |next| UnixMillis(next.end.0 - 1)));
        let backfill = self.backfill_mut(id);
        for at in instants.iter().filter(|at| passed.has(**at)) {
            backfill.counts.present += 1;
            backfill.cursor = *at;
        }
        let Some(window) = next else {
            if last == LastInstants::Yes {
                backfill.expected = backfill.counts.created + backfill.counts.present;
                self.complete_backfill(id);
            }
            return Outcome::Advanced(0);
        };
        // The coverage may have more periods than the timing has instants.
        backfill.expected = backfill.expected.max(backfill.counts.created + backfill.counts.present + 1);
        // After an edit, the timing has instants beyond the last window. The next window must not have that time again.
        let start = self.state.hand_out(schedule, window.end);
        // The next instant would have covered the time in between.
        let has_next = self.state.next_instant(&self.state.slots[&schedule].schedule).is_some();
        self.book(
            schedule,
            Window::new(start, window.start),
            if has_next { PeriodKind::Missed } else { PeriodKind::Before },
        );
        self.book(schedule, Window::new(start.max(window.start), window.end), PeriodKind::Missed);
        self.add_backfill_row(id, window);
        Outcome::Advanced(1)
    }

    pub(crate) fn complete_backfill(&mut self, id: BackfillId) {
        let at = self.now;
        let backfill = self.backfill_mut(id);
        backfill.state = BackfillState::Completed { at };
        let schedule = backfill.schedule;
        self.state.remedies.advancing.remove(&id);
        // A schedule that deletes itself may have waited for this backfill.
        self.reconcile(schedule);
    }

    pub(crate) fn add_backfill_row(&mut self, id: BackfillId, window: Window) {
        let run = self.insert_backfill_row(id, window);
        self.reconcile(self.state.runs[&run].schedule);
    }

    /// Gives the new row. The caller reconciles its schedule.
    pub(super) fn insert_backfill_row(&mut self, id: BackfillId, window: Window) -> RunId {
        let backfill = self.backfill_mut(id);
        backfill.cursor = window.end;
        backfill.counts.created += 1;
        let (schedule, actor) = (backfill.schedule, backfill.created.actor.clone());
        let run = self.state.next_run_id();
        let due =
            Run::due(run, &self.state.slots[&schedule].schedule, window.end, Trigger::Backfill(id), self.now);
        let rare = Rare { actor, ..Rare::default() }.into();
        self.add_row(Run { rare, window_start_at: window.start, ..due });
        self.state.give_keys(run);
        self.state.enter_lane(run);
        self.state.remedies.advancing.remove(&id);
        run
    }

    pub(crate) fn control_backfill(
        &mut self,
        id: BackfillId,
        verb: BackfillVerb,
        verdict: Verdict,
    ) -> Result<Outcome, Rejection> {
        let backfill = self.state.backfill(id).ok_or(Rejection::BackfillNotFound { backfill: id })?;
        let schedule = backfill.schedule;
        if !backfill.state.has_ended() {
            let state = backfill.state.after(verb, verdict);
            self.backfill_mut(id).state = state;
            self.state.ask_for_more(id);
            let waits = |run: &&Run| {
                run.trigger == Trigger::Backfill(id)
                    && !self.state.is_running(run.id)
                    && (run.attempt.0 == 0 || self.state.is_stopped(run))
            };
            let waiting = self.state.active_runs(schedule).find(waits).map(|run| run.id);
            if let (BackfillVerb::Cancel, Some(waiting)) = (verb, waiting) {
                self.end_waiting(waiting, &RunEvent::Cancel(Reason::BackfillCancelled));
            }
            self.reconcile(schedule);
        }
        Ok(self.state.backfill_outcome(id))
    }

    /// Counts the ending of a row with its backfill, which may go on now.
    pub(crate) fn count_backfilled(&mut self, id: BackfillId, ending: &Ending) {
        if let Some(schedule) = self.state.backfill(id).map(|backfill| backfill.schedule) {
            self.backfill_mut(id).counts.count(ending);
            self.note_repair_ending(schedule, id, *ending);
            self.state.ask_for_more(id);
        }
    }

    /// Takes back that a row was counted as UNKNOWN. The caller counts its true ending.
    pub(crate) fn uncount_backfilled(&mut self, id: BackfillId) {
        if self.state.backfill(id).is_some() {
            let counts = &mut self.backfill_mut(id).counts;
            counts.unsuccessful = counts.unsuccessful.saturating_sub(1);
        }
    }

    /// Cancels the open backfill and the repairs of a schedule that is deleted.
    pub(crate) fn cancel_backfills(&mut self, schedule: ScheduleId) {
        self.stop_repairs(schedule, "its schedule was deleted");
        if let Some(id) = self.state.open_backfill(schedule) {
            let reason = "its schedule was deleted".into();
            let verdict = Verdict { actor: BELFRY.into(), reason, at: self.now };
            self.backfill_mut(id).state = BackfillState::Cancelled(verdict);
            self.state.remedies.advancing.remove(&id);
        }
    }

    /// The backfill, marked as changed.
    pub(crate) fn backfill_mut(&mut self, id: BackfillId) -> &mut Backfill {
        self.state.touch(BlockId::of_object(ObjectId(id.0)));
        if let Some(schedule) = self.state.backfill(id).map(|backfill| backfill.schedule) {
            self.wake_dependents(schedule);
        }
        let (revision, now) = (self.revision(), self.now);
        let object = self.state.objects.get_mut(&ObjectId(id.0)).expect("callers name backfills that exist");
        (object.revision, object.updated_at) = (revision, now);
        match &mut object.kind {
            ObjectKind::Backfill(backfill) => backfill,
            _other => {
                unreachable!("a backfill's handle is a backfill")
            }
        }
    }
}

impl State {
    /// Refuses a second backfill, and one of missing instants whose range has time that may have been done.
    pub fn backfill_possible(
        &self,
        schedule: ScheduleId,
        mode: BackfillMode,
        from_at: UnixMillis,
        until_at: UnixMillis,
    ) -> Result<(), Rejection> {
        self.runs_itself(schedule)?;
        self.no_backfill_is_open(schedule)?;
        let declared = &self.slots[&schedule].schedule;
        have_defaults(&declared.key, &declared.definition)?;
        let unknown_until = match mode {
            BackfillMode::Reprocess => None,
            BackfillMode::Missing => self.possibly_done_until(declared, from_at, until_at),
        };
        match unknown_until {
            Some(until) => Err(Rejection::LedgerTooShort { key: declared.key.clone(), pruned_until: until }),
            None => Ok(()),
        }
    }

    /// The end of the newest time that may have been done, if a range has some of it.
    fn possibly_done_until(
        &self,
        schedule: &Schedule,
        from_at: UnixMillis,
        until_at: UnixMillis,
    ) -> Option<UnixMillis> {
        if !self.has(Feature::Coverage) {
            return pruned_from(schedule, from_at);
        }
        let possibly_done = self.periods_alone(schedule.id).parts(Window::ALL, PeriodKind::is_possibly_done);
        let range = Window::of_range(from_at, until_at);
        possibly_done.iter().rfind(|part| !part.within(range).is_empty()).map(|part| part.end)
    }

    pub(crate) fn no_backfill_is_open(&self, schedule: ScheduleId) -> Result<(), Rejection> {
        let key = || self.slots[&schedule].schedule.key.clone();
        self.open_backfill(schedule)
            .map_or(Ok(()), |backfill| Err(Rejection::BackfillRunning { key: key(), backfill }))
    }

    /// The next window that a backfill runs, among those that end in `ahead` (COVER-2).
    fn next_window(
        &self,
        backfill: &Backfill,
        ahead: Window,
        previous: Option<UnixMillis>,
        instants: &[UnixMillis],
        held_elsewhere: &[Window],
    ) -> Option<Window> {
        let periods = self.periods_alone(backfill.schedule);
        let schedule = &self.slots[&backfill.schedule].schedule;
        let barred = self.barred(schedule);
        let first_of = |takes: &dyn Fn(PeriodKind) -> bool| {
            let mut all = periods.ending_in(ahead).filter(|span| takes(span.kind)).flat_map(Stretch::periods);
            all.find(|period| periods.admitted(*period, barred.iter().copied(), Consent::Named) == [*period])
        };
        let starts = instants.iter().scan(previous, |previous, at| {
            Some(previous.replace(*at).unwrap_or(UnixMillis(at.0.saturating_sub(1))))
        });
        let timed = starts.zip(instants).map(|(start, at)| Window::new(start, *at).within(Window::ALL));
        // An instant that has come and has no row yet is the ticker's.
        // So are those of a retired schedule, if it returns.
        let next_fire_at =
            if schedule.is_retired() { Some(schedule.watermark.next()) } else { self.next_instant(schedule) };
        let is_free = |window: &Window| next_fire_at.is_none_or(|next| window.end < next);
        let mut timed = timed.filter(|window| ahead.has(window.end) && !window.is_empty() && is_free(window));
        // A removed item is kept only for the work that it has left (EACH-7).
        if schedule.is_removed() {
            if self.is_before_11() {
                return first_of(&PeriodKind::is_failed_or_missed);
            }
            let left = first_of(&|kind| {
                kind.is_failed_or_missed() || (kind == PeriodKind::Paused && backfill.scope.takes(kind))
            });
            let is_doubted =
                |window: &Window| periods.state_at(window.end) == Some(PeriodKind::PossiblyDoneAndOwed);
            let doubted = timed.find(|it| backfill.mode == BackfillMode::Reprocess && is_doubted(it));
            return left.into_iter().chain(doubted).min_by_key(|window| window.end);
        }
        if backfill.mode == BackfillMode::Reprocess {
            let mut held = periods.parts(Window::ALL, |kind| kind == PeriodKind::Open);
            held.extend(held_elsewhere);
            return timed.find(|window| held.iter().all(|part| part.within(*window).is_empty()));
        }
        let not_done = first_of(&|kind| backfill.scope.takes(kind));
        let untouched =
            timed.find(|window| periods.spans(*window).all(|span| span.kind == PeriodKind::Before));
        let before = if backfill.scope.partial {
            periods.parts(Window::ALL, |kind| kind == PeriodKind::Before)
        } else {
            vec![]
        };
        // The rest of a window that is partly handed out: from an instant to the end of such time, or from its start on.
        let borders = || previous.iter().chain(instants).copied();
        let rests = before.into_iter().filter_map(|part| {
            let end = borders()
                .find(|at| *at > part.start.max(ahead.start))
                .map_or(part.end, |at| at.min(part.end));
            let start = borders().rfind(|at| *at < end)?.max(part.start);
            Some(Window::new(start, end)).filter(|rest| ahead.has(rest.end) && is_free(rest))
        });
        not_done.into_iter().chain(untouched).chain(rests).min_by_key(|window| window.end)
    }

    /// The windows that deleted items of a name are still running.
    ///
    /// `lyon` is removed at 18:10 and returns at 19:10, while its former run of 18:00 is still under way.
    fn held_by_former_items(&self, key: &ScheduleKey) -> Vec<Window> {
        if key.item().is_none() {
            return Vec::new();
        }
        let former = self.deleted_named(key).take(NAMESAKES_MAX);
        former.flat_map(|item| self.active_runs(item.id)).map(Run::window).collect()
    }

    #[inline]
    pub(crate) fn has_advancing(&self) -> bool {
        !self.remedies.advancing.is_empty()
    }

    pub(crate) fn is_advancing(&self, id: BackfillId) -> bool {
        self.remedies.advancing.contains(&id)
    }

    pub(crate) fn backfill_outcome(&self, id: BackfillId) -> Outcome {
        Outcome::Object(Box::new(self.objects[&ObjectId(id.0)].clone()))
    }

    /// Reports whether a run belongs to a backfill that also takes time which is not owed.
    pub fn fills_history(&self, run: &Run) -> bool {
        matches!(run.trigger, Trigger::Backfill(id) if self.backfill(id).is_some_and(|it| !it.scope.owed_only))
    }

    /// Reports whether a run was made by a backfill that is over.
    pub(crate) fn is_abandoned(&self, run: RunId) -> bool {
        match self.runs[&run].trigger {
            Trigger::Backfill(id) => self.backfill(id).is_none_or(|backfill| backfill.state.has_ended()),
            Trigger::Timer | Trigger::CatchUp | Trigger::Manual | Trigger::Resume | Trigger::Repeat => false,
        }
    }

    /// Reports whether a run gets no further attempt, because its backfill is over. An attempt that only follows the work of a
    /// receiver starts nothing, so it goes on.
    pub(crate) fn is_stopped(&self, run: &Run) -> bool {
        self.is_abandoned(run.id) && self.followed_at(run).is_none() && !self.work_outlasts_stops()
    }

    /// Makes room for one more backfill among the ended ones.
    fn forget_old_backfills(&mut self, schedule: ScheduleId) {
        let ended: Vec<_> = self
            .backfills_of(schedule)
            .filter(|backfill| backfill.state.has_ended())
            .map(|backfill| backfill.id)
            .collect();
        let surplus = (ended.len() + 1).saturating_sub(ENDED_MAX);
        ended.into_iter().take(surplus).for_each(|id| self.forget_backfill(schedule, id));
    }

    pub(crate) fn forget_backfills(&mut self, schedule: ScheduleId) {
        let all: Vec<_> = self.backfills_of(schedule).map(|backfill| backfill.id).collect();
        all.into_iter().for_each(|id| self.forget_backfill(schedule, id));
    }

    fn forget_backfill(&mut self, schedule: ScheduleId, id: BackfillId) {
        self.remedies.backfills.remove(&(schedule, id));
        if let Some(at) = self.backfill(id).map(|it| it.created.at) {
            self.remedies.started.remove(&(at, id));
        }
        self.remedies.advancing.remove(&id);
        self.weigh_backfill(Sign::Minus, id);
        self.objects.remove(&ObjectId(id.0));
        self.touch(BlockId::of_object(ObjectId(id.0)));
    }

    // ---- readers

    /// A backfill.
    pub fn backfill(&self, id: BackfillId) -> Option<&Backfill> {
        match self.objects.get(&ObjectId(id.0)).map(|object| &object.kind) {
            Some(ObjectKind::Backfill(backfill)) => Some(backfill),
            Some(_) | None => None,
        }
    }

    /// A backfill with its revision.
    pub fn backfill_object(&self, id: BackfillId) -> Option<&Object> {
        self.objects.get(&ObjectId(id.0)).filter(|object| matches!(object.kind, ObjectKind::Backfill(_)))
    }

    /// Backfills of a schedule, oldest first.
    pub fn backfills_of(&self, schedule: ScheduleId) -> impl Iterator<Item = &Backfill> {
        let (first, last) = ((schedule, BackfillId(0)), (schedule, BackfillId(u64::MAX)));
        self.remedies.backfills.range(first..=last).filter_map(|(_, id)| self.backfill(*id))
    }

    /// The backfill of a schedule that is not over, if there is one. A repair may be open beside it.
    pub fn open_backfill(&self, schedule: ScheduleId) -> Option<BackfillId> {
        let backfills = self.backfills_of(schedule).filter(|it| !it.state.has_ended() && it.repair.is_none());
        backfills.map(|backfill| backfill.id).next()
    }

    /// Backfills that want their next instant.
    pub fn advancing(&self) -> impl Iterator<Item = &Backfill> {
        self.remedies.advancing.iter().filter_map(|id| self.backfill(*id))
    }

    /// Notes whether a backfill wants its next instant: it does while it is running and none of its rows
    /// waits or runs.
    pub(crate) fn ask_for_more(&mut self, id: BackfillId) {
        let Some(backfill) = self.backfill(id) else { return };
        if backfill.repair.is_some() {
            // A repair needs no instants.
            self.index_part(backfill.schedule, id, !backfill.state.has_ended());
        } else if backfill.state == BackfillState::Running && !self.has_open_row(backfill.schedule, id) {
            self.remedies.advancing.insert(id);
        } else {
            self.remedies.advancing.remove(&id);
        }
    }

    /// Reports whether a row of a backfill waits or runs.
    pub(crate) fn has_open_row(&self, schedule: ScheduleId, id: BackfillId) -> bool {
        let lanes = self.slots[&schedule].lanes();
        let is_its = |run: &RunId| self.runs[run].trigger == Trigger::Backfill(id);
        lanes.backfill.iter().chain(&lanes.recovering).any(is_its)
    }

    /// All backfills and repairs, each with its schedule.
    pub(crate) fn backfill_ids(&self) -> impl Iterator<Item = (ScheduleId, BackfillId)> {
        self.remedies.backfills.iter().copied()
    }

    pub(crate) fn index_backfill(&mut self, backfill: &Backfill) {
        self.remedies.backfills.insert((backfill.schedule, backfill.id));
        self.remedies.started.extend(backfill.repair.as_ref().map(|_| (backfill.created.at, backfill.id)));
    }
}
