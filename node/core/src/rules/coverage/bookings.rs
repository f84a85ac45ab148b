//! Bookings: what the end of a run, a dismissal and a deletion write into the account of a schedule.
//!
//! The invariants are those of [`crate::coverage`], and:
//!
//! - EXCUSE-1: from feature level 8 on, every excused moment traces to a person's command or setting.

use crate::data::command::{Outcome, Rejection};
use crate::data::coverage::{Coverage, Kind, Periods, STRETCHES_MAX, Window};
use crate::data::definition::Owes;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::run::{Ending, Reason, Run, Series, Trigger};
use crate::data::schedule::{Pause, Schedule};
use crate::data::stored::BlockId;
use crate::rules::{State, Step};

/// Number of stretches in all accounts, from which on an account that changes keeps [`STRETCHES_SCARCE`]: 40 MB.
/// That holds only in namespaces that have more than an equal share of them.
const STRETCHES_IN_ALL_MAX: usize = 1_000_000;
const STRETCHES_SCARCE: usize = 16;

/// Number of unsettled UNKNOWN rows of one schedule that retention leaves alone.
pub const UNKNOWN_KEPT_MAX: usize = 100;

/// Number of rows among which to look for the run that served a period. More than a schedule keeps by default.
const LOOKED_AT_MAX: usize = 2048;

/// The state that a run leaves its window in, or `None` if the run changes nothing.
pub(crate) fn booking_of(run: &Run, ending: Ending) -> Option<Kind> {
    let kind = match ending {
        Ending::Succeeded => return Some(Kind::Served),
        // The newer row holds the window.
        Ending::Merged { .. } => return None,
        // The guard has refused a further attempt of a remedy, so the former attempts leave no debt.
        Ending::Cancelled(Reason::NotNeeded | Reason::AfterExcused) if run.is_remedy() => return None,
        // The former cluster may have done the work.
        Ending::Skipped(Reason::Restored) | Ending::Cancelled(Reason::Restored) => {
            return Some(Kind::BlurredOwing);
        }
        Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_) | Ending::Cancelled(Reason::Replaced) => {
            Kind::Failed
        }
        Ending::Skipped(Reason::Paused) => Kind::Paused,
        Ending::Skipped(Reason::Blackout) => Kind::Frozen,
        Ending::Skipped(Reason::AfterExcused) | Ending::Cancelled(Reason::AfterExcused) => Kind::Upstream,
        Ending::Cancelled(_) | Ending::Skipped(Reason::MaxRuns | Reason::NotNeeded) => Kind::Cancelled,
        Ending::Skipped(_) | Ending::Expired => Kind::Missed,
    };
    match run.is_remedy() {
        true => (run.attempt.0 > 0).then_some(Kind::Failed),
        false => Some(kind),
    }
}

/// The excuse for the time of a run that its guard has ended.
fn excuse_by_guard(ending: Ending) -> Option<Kind> {
    match ending {
        Ending::Skipped(Reason::NotNeeded) | Ending::Cancelled(Reason::NotNeeded) => Some(Kind::Cancelled),
        Ending::Skipped(Reason::AfterExcused) | Ending::Cancelled(Reason::AfterExcused) => {
            Some(Kind::Upstream)
        }
        _other => None,
    }
}

impl Step<'_> {
    /// Books the window of a run that has ended.
    pub(crate) fn book_ending(&mut self, id: RunId) {
        self.book_run(id, Window::ALL.end);
    }

    /// Books the window of a run. Its success comes after the debts up to `after`.
    fn book_run(&mut self, id: RunId, after: UnixMillis) {
        if !self.state.has(Feature::Coverage) {
            return;
        }
        let run = &self.state.runs[&id];
        let Some(ending) = run.state.ending() else { return };
        if run.has_own_values() {
            let schedule = run.schedule;
            if self.state.slots[&schedule].schedule.coverage().is_some() {
                self.state.change_coverage(schedule, |it| it.awaited.retain(|(run, _), _| *run != id));
            }
            return;
        }
        if ending == Ending::Succeeded {
            self.overtake_downstream(id);
        }
        let run = &self.state.runs[&id];
        let (schedule, window, booking) = (run.schedule, run.window(), self.state.booking(run, ending));
        let declared = &self.state.slots[&schedule].schedule;
        if booking == Some(Kind::Served)
            && declared.coverage().is_none()
            && window.start >= declared.created_at
            && (window.end <= declared.handed_until
                || window.is_empty()
                || !self.state.has(Feature::ManualChains))
        {
            return;
        }
        // A run that is cancelled between two attempts keeps the doubt about the former one.
        let is_doubtful = || self.state.report(id).is_some_and(|report| report.is_unknown);
        let booking = if matches!(ending, Ending::Cancelled(_)) && is_doubtful() {
            Some(Kind::BlurredOwing)
        } else {
            booking
        };
        // The rows of a chain can be released out of order. Monday's late success must not hide Tuesday's failure.
        let mut stretches = declared.coverage().into_iter().flat_map(|coverage| &coverage.stretches);
        let is_overtaken = self.state.has(Feature::OrderedSuccesses)
            && declared.definition.chain.is_some()
            && run.series() == Series::Timing
            && stretches.any(|stretch| stretch.kind == Kind::Failed && stretch.end > window.end);
        let after = if is_overtaken { window.end } else { after };
        let ends_failures = self.state.has(Feature::GuardedAttempts);
        let is_remedy = run.is_remedy() && !window.is_empty();
        let own = Window::new(self.state.own_start(run), window.end);
        let (created_at, is_deleted, now) = (declared.created_at, declared.is_deleted(), self.now);
        if booking.is_some_and(Kind::is_debt) && !is_deleted {
            let excused = declared.coverage().map(|coverage| coverage.excused_in(own));
            self.owe_downstream(schedule, &excused.unwrap_or_default());
        }
        if booking == Some(Kind::Served) && !window.is_empty() {
            // The trigger of a one-off has served time beyond its instant.
            self.state.hand_out(schedule, window.end);
            self.owe_skipped(schedule, window);
        }
        self.state.change_coverage(schedule, |coverage| {
            coverage.own_starts.remove(&id);
            coverage.awaited.retain(|(run, _), _| *run != id);
            match booking {
                Some(Kind::Served) => {
                    let newest = coverage.stretches.iter().rev().find(|stretch| stretch.kind.is_debt());
                    let is_later = !is_remedy || newest.is_some_and(|debt| debt.end <= window.end);
                    coverage.book(created_at, window, Kind::Served, now);
                    if is_later {
                        coverage.supersede(after);
                    }
                }
                // A deleted schedule has no remedy any more.
                Some(kind) if is_deleted => {
                    coverage.book(created_at, own, kind.dismissed().unwrap_or(kind), now)
                }
                // The `:failed` run of 03:00 has widened over the debt of 02:00. The guard has judged both hours.
                Some(kind) if ending == Ending::Cancelled(Reason::NotNeeded) && ends_failures => {
                    coverage.book(created_at, own, kind, now);
                    coverage.rebook(window, now, |former| {
                        matches!(former, Kind::Missed | Kind::Failed).then_some(kind)
                    });
                }
                Some(kind) => coverage.book(created_at, own, kind, now),
                // The guard has found that the owed time of a remedy needs no run.
                None => {
                    let Some(excuse) = excuse_by_guard(ending) else { return };
                    let ends = |kind| kind == Kind::Missed || (kind == Kind::Failed && ends_failures);
                    coverage.rebook(window, now, |kind| ends(kind).then_some(excuse));
                }
            }
        });
        let is_decided = booking.is_some() || excuse_by_guard(ending).is_some();
        self.update_stale_marks(id, is_decided.then_some(own));
    }

    /// Books the true ending of a run that was UNKNOWN. Without a success, its debt appears now.
    pub(crate) fn book_settled(&mut self, id: RunId) {
        if !self.state.has(Feature::Coverage) {
            return;
        }
        let run = &self.state.runs[&id];
        let Some(ending) = run.state.ending() else { return };
        if ending == Ending::Succeeded {
            let window = run.window();
            self.narrow_waiting(run.schedule, window);
            // Runs that have failed since then are newer than this success.
            return self.book_run(id, window.end);
        }
        let never_began =
            matches!(ending, Ending::Skipped(_)) && run.attempt.0 <= 1 && run.trigger != Trigger::Repeat;
        let (schedule, window, now) = (run.schedule, run.window(), self.now);
        self.update_stale_marks(id, None);
        let Some((own, _)) = self.state.periods_alone(schedule).period_at(window.end) else { return };
        let debt = if never_began { Kind::Missed } else { Kind::Failed };
        self.state.change_coverage(schedule, |coverage| {
            coverage.rebook(own.within(window), now, |kind| (kind == Kind::Failed).then_some(debt));
        });
    }

    /// Books a window outside the end of a run.
    pub(crate) fn book(&mut self, schedule: ScheduleId, window: Window, kind: Kind) {
        let (created_at, now) = (self.state.slots[&schedule].schedule.created_at, self.now);
        self.state.change_coverage(schedule, |coverage| coverage.book(created_at, window, kind, now));
    }

    /// Gives some stored periods of a schedule another kind.
    pub(crate) fn rebook(
        &mut self,
        schedule: ScheduleId,
        windows: &[Window],
        to: impl Fn(Kind) -> Option<Kind>,
    ) {
        let now = self.now;
        if self.state.slots[&schedule].schedule.coverage().is_some() {
            self.state.change_coverage(schedule, |coverage| {
                windows.iter().for_each(|window| coverage.rebook(*window, now, &to));
            });
        }
    }

    /// Ends the debts and stale marks whose nominal times lie in a window, by the word of a person.
    pub(crate) fn dismiss_debt(&mut self, key: &ScheduleKey, within: Window) -> Result<Outcome, Rejection> {
        let id = self.state.find(key)?;
        let debts: Vec<_> =
            self.state.periods_alone(id).ending_in(within).filter(|span| span.kind.is_debt()).collect();
        let windows: Vec<_> = debts.iter().map(|debt| debt.window()).collect();
        self.rebook(id, &windows, Kind::dismissed);
        // A failed trigger has no period. The dismissal answers it, too.
        let counters = &self.state.slots[&id].schedule.counters;
        let last = counters.last_failure.get().and_then(|(run, _)| self.state.run(run));
        let has_failed =
            counters.consecutive_failures > 0 && last.is_some_and(|run| within.has(run.nominal_at));
        if has_failed {
            self.schedule_mut(id).counters.consecutive_failures = 0;
        }
        let stale = self.dismiss_stale(id, within);
        if !debts.is_empty() || stale > 0 {
            self.schedule_mut(id);
        }
        self.reconcile(id);
        let count = stale + debts.iter().map(|debt| u64::from(debt.count)).sum::<u64>();
        Ok(Outcome::Dismissed { schedule: Box::new(self.state.slots[&id].schedule.clone()), count })
    }

    /// Blurs the time of a deleted schedule for the new one of its name, so that no backfill does it again.
    ///
    /// Blurred time releases downstream runs, so for an item it ends with the last time that is not excused. `lyon` is
    /// paused all Monday, and is removed and added again at 12:00. The closing of Monday still has no input.
    pub(crate) fn blur_predecessor(&mut self, id: ScheduleId) {
        let schedule = &self.state.slots[&id].schedule;
        let Some(former) = self.state.deleted_named(&schedule.key).next() else { return };
        let periods = self.state.periods_alone(former.id);
        let Some(first) = periods.spans(Window::ALL).find(|span| span.kind != Kind::Before) else { return };
        let mut end = periods.handed_until().min(schedule.handed_until);
        if schedule.item().is_some() && self.state.has(Feature::KeptItems) {
            let unexcused = periods.spans(Window::ALL).filter(|span| !span.kind.is_excused());
            let Some(last) = unexcused.map(|span| span.end).max() else { return };
            end = end.min(last);
        }
        self.book(id, Window::new(first.start, end), Kind::Blurred);
    }
}

impl State {
    /// The state that a run leaves its window in, given that only people excuse time.
    ///
    /// A schedule pauses itself at 02:00 and is resumed at 08:00. No person gave up those hours, so they are owed. A
    /// person who cancels the hanging run of 18:00 wants it to stop. That does not let the closing go on without it.
    fn booking(&self, run: &Run, ending: Ending) -> Option<Kind> {
        let kind = booking_of(run, ending)?;
        // A repair or a newer instant has taken the place of a run that never began, so there is no failure to undo.
        if ending == Ending::Cancelled(Reason::Replaced) && run.attempt.0 == 0 && self.has(Feature::Repairs) {
            return Some(Kind::Missed);
        }
        if !kind.is_excused() || !self.has(Feature::ExcusesByPeople) {
            return Some(kind);
        }
        let schedule = &self.slots[&run.schedule].schedule;
        let is_own = |pause: &Pause| pause.is_automatic() && !pause.is_by_person_at(run.nominal_at);
        if kind == Kind::Paused && schedule.pause.as_deref().is_some_and(is_own) {
            return Some(Kind::Missed);
        }
        Some(if self.has_failed_by_cancel(run) { Kind::Failed } else { kind })
    }

    /// Reports whether a run was cancelled after it began, and that counts as a failure.
    pub fn has_failed_by_cancel(&self, run: &Run) -> bool {
        let definition = &self.slots[&run.schedule].schedule.definition;
        let is_in_chain = || definition.chain.is_some() || self.is_named(self.declared(run.schedule));
        run.state.ending() == Some(Ending::Cancelled(Reason::CancelRequested))
            && run.attempt.0 > 0
            && self.has(Feature::ExcusesByPeople)
            && (definition.liveness.owes == Owes::Each || is_in_chain())
    }

    /// Hands out the time up to an instant, and gives the start of that window.
    pub(crate) fn hand_out(&mut self, id: ScheduleId, until: UnixMillis) -> UnixMillis {
        self.touch(BlockId::of_schedule(id));
        let schedule = &mut self.slot_mut(id).schedule;
        let start = schedule.handed_until.min(until);
        schedule.handed_until = schedule.handed_until.max(until);
        start
    }

    /// The start of the part of its window that a run answers for if it does not succeed.
    pub(crate) fn own_start(&self, run: &Run) -> UnixMillis {
        let coverage = self.slots[&run.schedule].schedule.coverage();
        coverage.and_then(|coverage| coverage.own_starts.get(&run.id).copied()).unwrap_or(run.window_start_at)
    }

    /// Changes the account of a schedule, and keeps it within its limit (COVER-4).
    pub(crate) fn change_coverage(&mut self, id: ScheduleId, change: impl FnOnce(&mut Coverage)) {
        let max = self.stretches_max(&self.slots[&id].schedule.key.namespace, STRETCHES_IN_ALL_MAX);
        self.touch(BlockId::of_schedule(id));
        let mut former = 0;
        self.slot_mut(id).schedule.change_coverage(|coverage| {
            former = coverage.stretches.len();
            change(coverage);
            coverage.fold(max);
            coverage.fold_stale();
        });
        self.stretch_count -= former;
        self.stretches_by_namespace.take_away(&self.slots[&id].schedule.key.namespace, former as u64);
        self.watch_coverage(id);
    }

    /// Number of stretches that an account of a namespace may keep.
    fn stretches_max(&self, namespace: &str, in_all_max: usize) -> usize {
        let counts = &self.stretches_by_namespace;
        let is_above_share = || counts.get(namespace) * counts.iter().len() as u64 > in_all_max as u64;
        if self.stretch_count > in_all_max && is_above_share() { STRETCHES_SCARCE } else { STRETCHES_MAX }
    }

    /// Blurs the unserved time of an UNKNOWN run whose row is dropped.
    pub(crate) fn blur_unknown(&mut self, run: &Run) {
        let is_deleted = self.slots[&run.schedule].schedule.is_deleted();
        let blurred = if is_deleted { Kind::Blurred } else { Kind::BlurredOwing };
        let ended_at = run.state.ended_at().unwrap_or(run.created_at);
        self.change_coverage(run.schedule, |coverage| {
            coverage.stale_attempts.remove(&run.id);
            coverage.rebook(run.window(), ended_at, |kind| (kind != Kind::Dismissed).then_some(blurred));
        });
    }

    // ---- readers

    /// The time of a schedule, by state. Below feature level 7 it is computed from the rows.
    ///
    /// It reads downstream schedules to learn which debts press. [`State::periods_alone`] is cheaper for other questions.
    ///
    /// # Panics
    /// If the schedule does not exist.
    pub fn periods(&self, id: ScheduleId) -> Periods {
        let mut periods = self.periods_alone(id);
        if self.has(Feature::AwaitedDebts) && periods.has_calm_debt() {
            periods.set_awaited(self.awaited_time(&self.slots[&id].schedule));
        }
        periods
    }

    /// The time of a schedule, with debts that press by its own rules alone. It reads no downstream schedule.
    pub fn periods_alone(&self, id: ScheduleId) -> Periods {
        self.periods_beside(&self.slots[&id].schedule, self.unknown_runs(id))
    }

    /// The time of a schedule, as if only some of its UNKNOWN runs were unsettled.
    pub(crate) fn periods_beside<'a>(
        &'a self,
        schedule: &Schedule,
        unknown: impl Iterator<Item = &'a Run>,
    ) -> Periods {
        let id = schedule.id;
        let (first, handed_until) = if self.has(Feature::Coverage) {
            (Coverage::default(), schedule.handed_until)
        } else {
            self.first_coverage(schedule)
        };
        let coverage = (schedule.coverage().unwrap_or(&first), handed_until);
        Periods::of(schedule, coverage, self.active_runs(id), unknown)
    }

    /// Schedules that may have debts, in order of creation. No other schedule has any.
    pub fn unwell(&self) -> impl Iterator<Item = ScheduleId> + '_ {
        let without_account = (!self.has(Feature::Coverage)).then(|| self.slots.iter()).into_iter().flatten();
        let troubled = without_account.filter(|(_, slot)| slot.schedule.counters.has_trouble());
        troubled.map(|(id, _)| id).chain(self.owing.iter().copied())
    }

    /// Reports whether the stored account of a schedule has a debt. A run may hold that time.
    pub fn has_debts(&self, id: ScheduleId) -> bool {
        self.owing.contains(&id)
    }

    /// Unsettled UNKNOWN runs of a schedule, in order of creation.
    pub fn unknown_runs(&self, id: ScheduleId) -> impl DoubleEndedIterator<Item = &Run> {
        self.unknown_run_ids(id).filter_map(|run| self.runs.get(&run))
    }

    /// The handles of [`State::unknown_runs`]. Packed rows stay packed.
    pub fn unknown_run_ids(&self, id: ScheduleId) -> impl DoubleEndedIterator<Item = RunId> {
        self.unknown_of.range((id, RunId(0))..=(id, RunId(u64::MAX))).map(|(_, run)| *run)
    }

    /// Reports whether a row must stay for a verdict: it is one of the newest UNKNOWN ones of a schedule that exists.
    pub fn awaits_verdict(&self, run: &Run) -> bool {
        let newer = || self.unknown_of.range((run.schedule, run.id.next())..=(run.schedule, RunId(u64::MAX)));
        run.state.is_unknown()
            && !self.slots[&run.schedule].schedule.is_deleted()
            && newer().nth(UNKNOWN_KEPT_MAX - 1).is_none()
    }

    /// The run that succeeded for the instant of a run, if the ledger has it. It may be that run itself.
    pub fn served_by(&self, run: &Run) -> Option<&Run> {
        self.runs_for(run).find(|other| other.state.ending() == Some(Ending::Succeeded))
    }

    /// The run that is not over and holds some of the window of a run. It may be that run itself.
    pub fn held_by(&self, run: &Run) -> Option<&Run> {
        self.active_runs(run.schedule).find(|other| match run.window().is_empty() {
            true => other.nominal_at == run.nominal_at && other.window().is_empty(),
            false => !other.window().within(run.window()).is_empty(),
        })
    }

    /// The state of the window of a run, as a repeat finds it: work that is left goes first. A trigger has no window,
    /// and gets a state only from its own row and its repeats.
    pub fn state_of_window(&self, run: &Run) -> Option<Kind> {
        if run.window().is_empty() {
            let unknown =
                || self.runs_for(run).any(|other| other.state.is_unknown()).then_some(Kind::Unknown);
            let served = || self.served_by(run).map(|_| Kind::Served);
            return self.held_by(run).map(|_| Kind::Open).or_else(served).or_else(unknown);
        }
        let rank = |kind: &Kind| match kind {
            Kind::Failed | Kind::Missed => 5,
            Kind::Paused
            | Kind::Frozen
            | Kind::Cancelled
            | Kind::Dismissed
            | Kind::Upstream
            | Kind::Before => 4,
            Kind::Open => 3,
            Kind::Unknown => 2,
            Kind::Blurred | Kind::BlurredOwing => 1,
            Kind::Served => 0,
        };
        self.periods_alone(run.schedule).spans(run.window()).map(|span| span.kind).max_by_key(rank)
    }

    /// The rows whose windows have the instant of a run. For a trigger: its own row and its repeats.
    fn runs_for(&self, run: &Run) -> impl Iterator<Item = &Run> + use<'_> {
        let (at, is_trigger) = (run.nominal_at, run.window().is_empty());
        let rows = self.rows_from(run.schedule, at).take(LOOKED_AT_MAX);
        rows.take_while(move |other| !is_trigger || other.nominal_at == at)
            .filter(move |other| if is_trigger { other.window().is_empty() } else { other.window().has(at) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stretches_of_one_namespace_fold_no_account_of_another() {
        let mut state = State { stretch_count: 1001, ..State::default() };
        state.stretches_by_namespace.add("busy", 960);
        state.stretches_by_namespace.add("calm", 41);
        let kept = |in_all_max| ["busy", "calm"].map(|namespace| state.stretches_max(namespace, in_all_max));
        assert_eq!(kept(1000), [STRETCHES_SCARCE, STRETCHES_MAX]);
        assert_eq!(kept(1001), [STRETCHES_MAX; 2]);
    }
}
