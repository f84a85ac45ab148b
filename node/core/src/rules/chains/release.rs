//! The consequences of the guard for the rows of a schedule: they are released, wait, merge or are skipped.
//!
//! The invariants are those of [`crate::chain`] and [`crate::chores`].

use std::cell::OnceCell;
use std::collections::BTreeMap;

use crate::data::chain::{Judgement, Obstacle, Wait};
use crate::data::chores::Duty;
use crate::data::coverage::{PeriodKind, Window};
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Reason, Report, Run, RunEvent, RunState, Series};
use crate::data::schedule::Schedule;
use crate::data::stored::BlockId;
use crate::data::tables::Lanes;
use crate::rules::chains::chores::READS_PER_ROW;
use crate::rules::chains::guard::{Decision, NEAR_MAX};
use crate::rules::firing::adjoin;
use crate::rules::{State, Step};

/// The waits of the rows that were just judged. A row without any is released.
pub(crate) type Waits = BTreeMap<RunId, Vec<Wait>>;

impl Step<'_> {
    /// Judges the rows of a schedule that has changed. Rows that the batch has no room for wait for a chore.
    pub(crate) fn judge_anew(&mut self, id: ScheduleId) {
        let slot = &self.state.slots[&id];
        let has_rows = slot.schedule.definition.chain.is_some()
            && self.state.rows_to_judge(&slot.lanes()).next().is_some();
        let mut judgements = Vec::new();
        if has_rows && self.budget > 0 {
            judgements = self.judge(id, RunId(0)).0;
        } else if has_rows {
            self.keep_offered_windows(id);
            self.cause(id, Duty::JUDGE);
        }
        self.keep_judgements(id, judgements);
    }

    /// Judges the rows of a schedule from one on, after a change of another schedule. The other rows keep their judgements.
    pub(super) fn judge_from(&mut self, id: ScheduleId, from: RunId) {
        let (mut judgements, stopped_at) = self.judge(id, from);
        let is_left = |run: RunId| run < from || stopped_at.is_some_and(|last| run > last);
        let former = &self.state.slots[&id].schedule.rare().judgements;
        judgements.extend(former.iter().filter(|(run, _)| is_left(*run)));
        self.keep_judgements(id, judgements);
    }

    pub(crate) fn keep_judgements(&mut self, id: ScheduleId, mut judgements: Vec<(RunId, Judgement)>) {
        judgements.sort_unstable();
        if self.state.slots[&id].schedule.rare().judgements != judgements {
            judgements.shrink_to_fit();
            self.state.touch(BlockId::of_schedule(id));
            self.state.slot_mut(id).schedule.change_rare(|rare| rare.judgements = judgements);
        }
    }

    /// Judges rows from one on. Gives their judgements, and the last of them if a chore has to go on from there.
    fn judge(&mut self, id: ScheduleId, from: RunId) -> (Vec<(RunId, Judgement)>, Option<RunId>) {
        let slot = &self.state.slots[&id];
        let mut rows: Vec<_> = self.state.rows_to_judge(&slot.lanes()).filter(|run| *run >= from).collect();
        if rows.is_empty() || slot.schedule.definition.chain.is_none() {
            return (Vec::new(), None);
        }
        rows.sort_unstable();
        self.note_awaited(id, &rows);
        let decisions = self.decide(id, &rows);
        // The chore begins with the last row again, which may merge into the next one.
        let stopped_at = (decisions.len() < rows.len()).then(|| rows[decisions.len() - 1]);
        let mut waits = Waits::new();
        let mut extras = Vec::new();
        for (run, decision) in rows.into_iter().zip(decisions) {
            match decision {
                // The end of a trigger has taken it back (SIGN-2).
                _ if self.state.has_ended(run) => {}
                Decision::Skip(reason, other) => {
                    self.skip_because_of(run, reason, other, self.state.lacks_items(other, run))
                }
                Decision::Waits(found) => {
                    if found.is_empty() && self.stop_futile_rerun(run) {
                        continue;
                    }
                    if self.state.has_advanced(&self.state.runs[&run], &found) {
                        extras.push(run);
                    }
                    // A failure may still be repaired before the run begins.
                    self.note_waits(run, &found, self.state.failures_awaited_by(id));
                    waits.insert(run, found);
                }
            }
        }
        waits.retain(|run, _| !self.state.has_ended(*run));
        self.merge_waiting(id, &mut waits);
        match stopped_at {
            Some(last) => self.cause(id, Duty::Judge(last)),
            None => self.skip_surplus(id, &mut waits, self.state.apart_max(&self.state.slots[&id].schedule)),
        }
        extras.into_iter().for_each(|extra| self.merge_extra(extra, &mut waits));
        let (state, schedule) = (&*self.state, &self.state.slots[&id].schedule);
        let since = |run: RunId| schedule.released_since(run).unwrap_or(self.now);
        (
            waits.iter().flat_map(|(run, waits)| state.judgements(*run, waits, since(*run))).collect(),
            stopped_at,
        )
    }

    /// Asks the guard about the first rows: at least two, and no more once it has read a batch's worth of items.
    pub(crate) fn decide(&mut self, id: ScheduleId, rows: &[RunId]) -> Vec<Decision> {
        let state = &*self.state;
        let guard = state.guard(&state.slots[&id].schedule).expect("the schedule has a chain");
        let reads_max = state.chores().batch as usize * READS_PER_ROW;
        let mut decisions = Vec::new();
        for run in rows {
            if decisions.len() >= 2 && guard.items_read() >= reads_max {
                break;
            }
            decisions.push(guard.decide(&state.runs[run]));
        }
        let links = state.slots[&id].schedule.definition.links().len();
        self.spend(decisions.len() + (guard.items_read() + decisions.len() * links) / READS_PER_ROW);
        decisions
    }

    /// Notes the waits of a run. A trigger forgets the runs that have released it, because retention may drop them. It
    /// remembers those of the `kept` schedules.
    pub(crate) fn note_waits(&mut self, run: RunId, waits: &[Wait], mut kept: Vec<ScheduleId>) {
        if !waits.is_empty() && self.state.runs[&run].state.reason() != Some(Reason::After) {
            self.transition(run, &RunEvent::Hold(Reason::After)).expect("a waiting row is DUE");
        }
        let row = &self.state.runs[&run];
        if !row.is_guarded() && self.state.slots[&row.schedule].schedule.coverage().is_some() {
            kept.extend(waits.iter().map(|wait| wait.schedule));
            self.state.await_only(run, &kept);
        }
    }

    /// WINDOW-3.
    fn keep_offered_windows(&mut self, id: ScheduleId) {
        let newer: Vec<_> = self.state.slots[&id].lanes().waiting.iter().skip(1).copied().collect();
        newer.into_iter().for_each(|run| self.keep_offered_window(run));
    }

    /// Merges judged rows of the timing, and judges again those that have grown.
    fn merge_waiting(&mut self, id: ScheduleId, waits: &mut Waits) {
        if !self.state.may_merge(&self.state.slots[&id].schedule) {
            return self.keep_offered_windows(id);
        }
        let mut grown = self.merge_judged(id, waits, State::would_fall_behind);
        // A row is released only if its whole window is.
        grown.retain(|run| waits.get(run).is_some_and(Vec::is_empty));
        for run in grown {
            if self.decide(id, &[run]) != [Decision::Waits(Vec::new())] {
                waits.remove(&run);
                self.cause(id, Duty::JUDGE);
            }
        }
    }

    /// Merges judged rows of the timing while more wait than the overlap policy allows, except a pair that `stays` apart.
    /// Gives the rows that have grown.
    pub(crate) fn merge_judged(
        &mut self,
        id: ScheduleId,
        waits: &mut Waits,
        stays: impl Fn(&State, RunId, RunId, &Waits) -> bool,
    ) -> Vec<RunId> {
        self.keep_offered_windows(id);
        let slot = &self.state.slots[&id];
        let waiting: Vec<_> = slot.lanes().waiting.iter().copied().collect();
        let mut surplus =
            waiting.len().saturating_sub(slot.schedule.definition.policies.overlap.waiting_max());
        let mut grown = Vec::new();
        for [older, newer] in waiting.array_windows() {
            if surplus > 0
                && !self.state.has_decided_window(&self.state.runs[newer])
                && adjoin(self.state.runs[older].window(), self.state.runs[newer].window())
                && waits
                    .get(older)
                    .zip(waits.get(newer))
                    .is_some_and(|(older, newer)| may_merge(older, newer))
                && !stays(self.state, *older, *newer, waits)
            {
                self.merge(*older, *newer);
                waits.remove(older);
                surplus -= 1;
                grown.push(*newer);
            }
        }
        grown
    }

    /// Skips the oldest rows if too many could not merge.
    pub(crate) fn skip_surplus(&mut self, id: ScheduleId, waits: &mut Waits, apart_max: usize) {
        let slot = &self.state.slots[&id];
        let kept = slot.schedule.definition.policies.overlap.waiting_max() + apart_max;
        let surplus: Vec<_> = slot.lanes().waiting.iter().rev().skip(kept).copied().collect();
        for run in surplus.into_iter().rev() {
            self.end_waiting(run, &RunEvent::Skip(Reason::BufferFull));
            waits.remove(&run);
        }
    }

    /// Notes for each row the newest instant of each named schedule up to its own, once that schedule has got so far.
    fn note_awaited(&mut self, id: ScheduleId, rows: &[RunId]) {
        let state = &*self.state;
        let schedule = &state.slots[&id].schedule;
        let (mut notes, mut outdated, mut reads) = (Vec::new(), Vec::new(), 0);
        for (other, _) in
            state.named_by(schedule).skip(usize::from(schedule.definition.timing_upstream().is_some()))
        {
            let next = state.next_instant(other);
            let oldest = OnceCell::new();
            for run in rows.iter().map(|run| &state.runs[run]).filter(|run| run.is_guarded()) {
                let noted = schedule.awaited(run.id, other.id);
                let is_noted = noted.is_some();
                let is_behind = next.is_some_and(|next| next <= run.nominal_at);
                // A retired schedule may have returned and caught up while this judgement waited as a chore.
                let has_caught_up = noted < Some(other.handed_until)
                    && other.handed_until <= run.nominal_at
                    && other.rare().ownership.is_some()
                    && !state.overlooks_hidden_instants();
                if (!is_noted || has_caught_up) && !is_behind {
                    notes.push(((run.id, other.id), state.newest_instant(other, run.nominal_at, &oldest)));
                } else if is_noted && is_behind && !state.overlooks_hidden_instants() {
                    // A retired schedule has returned, and catches up (OWNER-3).
                    outdated.push((run.id, other.id));
                }
            }
            reads += oldest.get().map_or(0, |_| state.item_count_of(other));
        }
        self.spend(reads / READS_PER_ROW);
        if !notes.is_empty() || !outdated.is_empty() {
            self.state.await_instants(id, notes, &outdated);
        }
    }

    pub(crate) fn skip_because_of(
        &mut self,
        run: RunId,
        reason: Reason,
        other: ScheduleId,
        lacks_items: bool,
    ) {
        if self.state.runs[&run].attempt.0 > 0 {
            // SKIPPED would say that nothing ran. The row keeps the report of its last attempt.
            return self.end_waiting(run, &RunEvent::Cancel(reason));
        }
        let name = &self.state.slots[&other].schedule.key.name;
        let message = match (reason, self.state.runs[&run].is_guarded()) {
            (Reason::NotNeeded, _) => format!("{name} has not failed"),
            (_, true) if lacks_items => format!("{name} has no item left for this period"),
            (_, true) => format!("{name} is excused for this period"),
            (_, false) => format!("the triggered run of {name} did not succeed"),
        };
        if reason == Reason::AfterExcused {
            self.end_excused(run, other);
        } else {
            self.end_waiting(run, &RunEvent::Skip(reason));
        }
        self.state.drop_report(run);
        self.state.keep_report(run, Report { message, ..Report::default() });
    }
}

/// Reports whether one run may stand for two rows. Both may begin, or the older one would not begin before the newer one
/// anyway. So an upstream schedule that takes longer than its period does not starve the schedules that it times.
fn may_merge(older: &[Wait], newer: &[Wait]) -> bool {
    let is_shared = |wait: &Wait| match wait.obstacle {
        Obstacle::Owed { is_lenient, .. } => is_lenient,
        Obstacle::Open(_) => newer.iter().any(|other| other.obstacle == wait.obstacle),
        Obstacle::NoRow | Obstacle::Backfill | Obstacle::Unknown => false,
    };
    if older.is_empty() { newer.is_empty() } else { older.iter().all(is_shared) }
}

impl State {
    /// The rows of a schedule with a chain that need the word of its guard before they begin.
    fn rows_to_judge(&self, lanes: &Lanes) -> impl Iterator<Item = RunId> {
        let retries = lanes.open.iter().copied().filter(|id| self.is_guarded_retry(&self.runs[id]));
        lanes.not_begun().chain(retries)
    }

    /// Reports whether a run is between two attempts, and a guard judges the next one (AFTER-1).
    ///
    /// `load` fails at 02:00, and so does the first attempt of `undo --after load:failed`. A repeat of `load` succeeds at
    /// 02:05. The second attempt of `undo` at 02:10 would take that work back.
    pub(crate) fn is_guarded_retry(&self, run: &Run) -> bool {
        run.attempt.0 > 0
            && matches!(run.state, RunState::Due { .. })
            && self.slots[&run.schedule].schedule.definition.chain.is_some()
    }

    /// The stored form of the waits of a row.
    pub(crate) fn judgements(
        &self,
        run: RunId,
        waits: &[Wait],
        released_at: UnixMillis,
    ) -> impl Iterator<Item = (RunId, Judgement)> {
        let items =
            waits.iter().map(|wait| wait.schedule).filter(|id| self.slots[id].schedule.item().is_some());
        let released = waits.is_empty().then_some(Judgement::Released(released_at));
        items.map(Judgement::Behind).chain(released).map(move |judgement| (run, judgement))
    }

    /// Checks that the stored judgements of a schedule are those that its guard gives now.
    pub(crate) fn is_judged(&self, schedule: &Schedule) -> bool {
        if !self.has(Feature::Chores) {
            return schedule.rare().judgements.is_empty();
        }
        let Some(guard) = self.guard(schedule) else { return schedule.rare().judgements.is_empty() };
        let is_right =
            |run: RunId| guard.releases(&self.runs[&run]) == schedule.released_since(run).is_some();
        self.rows_to_judge(&self.slots[&schedule.id].lanes()).all(is_right)
    }

    /// The newest instant of a schedule up to a moment. Where the ledger has dropped it, the moment itself stands for it.
    /// `oldest` remembers the item whose rows tell.
    pub(super) fn newest_instant<'a>(
        &'a self,
        schedule: &'a Schedule,
        until: UnixMillis,
        oldest: &OnceCell<&'a Schedule>,
    ) -> UnixMillis {
        if schedule.handed_until <= until {
            return schedule.handed_until;
        }
        let schedule = oldest.get_or_init(|| {
            self.items_under(schedule).min_by_key(|item| (item.is_retired(), item.id)).unwrap_or(schedule)
        });
        let has_window = |run: &&Run| !run.window().is_empty();
        // The window of an instant is empty if a trigger has taken its time.
        let is_instant =
            |run: &&Run| has_window(run) || (run.series() == Series::Timing && !self.is_before_11());
        let older =
            self.rows_before(schedule.id, (until.next(), Series::Timing)).take(NEAR_MAX).find(is_instant);
        let newer = self.rows_from(schedule.id, until.next()).take(NEAR_MAX).find(has_window);
        // The row of 15:00 may stand for 13:00 and 14:00, whose rows are dropped. Then 12:00 is not the instant before it.
        let hides_instants = |older: &Run, newer: &Run| {
            let between = Window::new(older.nominal_at, until);
            let not_done = schedule.coverage().and_then(|coverage| coverage.stretch_at(between.start.next()));
            // A failed repair joins its periods, so owed time in its window, or in a widened one, may have had any instants.
            let is_joined =
                self.covers_since_success(newer) || (newer.is_remedy() && !self.overlooks_hidden_instants());
            let is_widened = not_done.is_some_and(|stretch| {
                between.has(stretch.first) || (stretch.kind == PeriodKind::Failed && is_joined)
            });
            // A merged or widened window may reach back beyond a row that a repair has made since.
            let adjoins = newer.window_start_at == older.nominal_at;
            // It may also have taken in more rows than the older one and its predecessors.
            let has_further = older.is_remedy() || newer.merged_count > older.merged_count.saturating_add(1);
            let is_inside = has_further && !self.overlooks_hidden_instants();
            // A merged run that has expired leaves one missed period, and only its dropped row knew of the others.
            let may_have_merged = not_done.is_some_and(|stretch| stretch.kind == PeriodKind::Missed)
                && newer.is_remedy()
                && self.run_at(schedule.id, newer.nominal_at, Series::Timing).is_none()
                && !self.is_before_11();
            // An owned item may have been retired at instants of a timing that an edit has replaced since.
            let may_have_left = schedule.item().is_some()
                && older.generation != newer.generation
                && self.retires_on_removal(schedule)
                && !self.is_before_11();
            (newer.merged_count > 0 && (adjoins || is_inside))
                || may_have_left
                || may_have_merged
                || (is_widened && (adjoins || !self.overlooks_hidden_instants()))
                || self.has_passed_instant(schedule, between)
        };
        let adjoins = |older: &&Run| {
            newer.is_some_and(|newer| {
                newer.window_start_at <= older.nominal_at && !hides_instants(older, newer)
            })
        };
        older.filter(adjoins).map_or(until, |older| older.nominal_at)
    }

    /// Reports whether an owned item may have been retired at an instant of its upstream schedule. Its next window covers that.
    fn has_passed_instant(&self, item: &Schedule, time: Window) -> bool {
        if item.item().is_none() || !self.retires_on_removal(item) || self.overlooks_hidden_instants() {
            return false;
        }
        // That schedule has no items, so the search reads only its rows.
        let upstream = item.definition.timing_upstream().and_then(|name| self.beside(&item.key, name));
        upstream.is_some_and(|it| time.has(self.newest_instant(it, time.end, &OnceCell::new())))
    }

    /// Reports whether a schedule with items had none at the nominal time of a run.
    fn lacks_items(&self, upstream: ScheduleId, run: RunId) -> bool {
        let (upstream, nominal_at) = (&self.slots[&upstream].schedule, self.runs[&run].nominal_at);
        upstream.is_group() && self.items_under(upstream).all(|item| item.created_at >= nominal_at)
    }

    /// The schedules whose failures a schedule runs after.
    fn failures_awaited_by(&self, id: ScheduleId) -> Vec<ScheduleId> {
        self.handled_by(id).map(|upstream| upstream.id).collect()
    }
}
