//! Bookings: the end of a run is written into the coverage of its schedule, as [the policy](super::done_or_owed) says.
//!
//! The invariants are those of [`crate::coverage`].

use crate::data::coverage::{PeriodKind, Stretch, Window, WorkSign};
use crate::data::definition::Owes;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, UnixMillis};
use crate::data::run::{Ending, Reason, Run, Trigger};
use crate::data::schedule::Schedule;
use crate::rules::coverage::done_or_owed::{Booking, Circumstances, booking_of};
use crate::rules::{State, Step};

impl Step<'_> {
    /// Books the window of a run that has ended.
    pub(crate) fn book_ending(&mut self, id: RunId) {
        self.book_run(id, Window::ALL.end);
    }

    /// Books the window of a run. Its success comes after the owed periods up to `follows_until`.
    fn book_run(&mut self, id: RunId, follows_until: UnixMillis) {
        if !self.state.has(Feature::ExcusesByPeople) {
            return self.book_until_7(id, follows_until);
        }
        let run = &self.state.runs[&id];
        let Some(ending) = run.state.ending() else { return };
        let schedule = &self.state.slots[&run.schedule].schedule;
        if run.touches_no_period(schedule) {
            // PARAMS-2, TRIGGER-2: the run covers no period.
            if schedule.coverage().is_some() {
                let done = (ending == Ending::Succeeded).then_some((run.schedule, run.window()));
                let tried = (run.attempt.0 > 0).then_some((run.schedule, run.window()));
                self.state.await_only(id, &[]);
                if let Some((schedule, window)) = tried {
                    self.state.change_coverage(schedule, |coverage| _ = coverage.take_consent(window));
                }
                done.into_iter().for_each(|(schedule, window)| self.state.end_doubts(schedule, &[window]));
            }
            return;
        }
        let is_implied = ending == Ending::Succeeded && is_done_by_default(schedule, run.window());
        let booking = (!is_implied).then(|| {
            let is_cut_short = self.state.has_failed_by_cancel(run);
            let is_in_doubt = self.state.report(id).is_some_and(|report| report.is_unknown);
            booking_of(run, ending, schedule, Circumstances { is_cut_short, is_in_doubt, follows_until })
        });
        if ending == Ending::Succeeded {
            self.overtake_downstream(id);
        }
        if let Some(booking) = booking {
            self.write_booking(id, booking);
        }
    }

    fn write_booking(&mut self, id: RunId, booking: Booking) {
        let run = &self.state.runs[&id];
        // The removal of an item gives up none of its periods (EACH-7).
        let is_removed = self.state.slots[&run.schedule].schedule.is_removed();
        let (merged, window) = match booking {
            Booking::Period(kind) | Booking::PeriodAndOwed(kind) if kind.is_excused() && !is_removed => {
                (Vec::new(), run.window())
            }
            _leaves_merged_periods_owed => self.state.split_off_merged(run),
        };
        let (schedule, own) =
            (run.schedule, Window::new(self.state.own_start(run).max(window.start), window.end));
        let doubted = if run.attempt.0 > 0 { merged } else { Vec::new() };
        let unbooked = self.state.unbooked_before(run, window.start);
        let declared = &self.state.slots[&schedule].schedule;
        let (first_window_at, now) = (declared.first_window_at, self.now);
        let is_restored = booking == Booking::Period(PeriodKind::PossiblyDoneAndOwed)
            && run.reason() == Some(Reason::Restored);
        let is_by_person = run.reason() == Some(Reason::CancelRequested);
        let restored = (is_restored && !own.is_empty()).then(|| Stretch::one(own, PeriodKind::Missed, now));
        let kept = if matches!(booking, Booking::Period(_)) { self.state.kept_by(run) } else { Vec::new() };
        // An UNKNOWN rerun holds its window until its verdict, unless only a part of that was done.
        let has_broken_off = self.state.has_broken_off(run) || (run.state.is_unknown() && !run.redoes_work());
        let widened =
            (run.attempt.0 > 0 && self.state.covers_since_success(run) && !self.state.is_before_11())
                .then(|| Window::new(window.start, own.start))
                .filter(|it| !it.is_empty());
        match booking {
            Booking::Done { .. } if !window.is_empty() => {
                // The trigger of a one-off has covered time beyond its instant.
                self.state.hand_out(schedule, window.end);
                self.owe_skipped(schedule, window);
                self.note_success(id);
            }
            Booking::Period(kind) | Booking::PeriodAndOwed(kind) if kind.is_owed() => {
                let excused = declared.coverage().map(|coverage| coverage.excused_in(own));
                self.owe_downstream(schedule, &excused.unwrap_or_default());
                widened.into_iter().for_each(|time| self.owe_widened(schedule, time));
                if self.state.runs[&id].attempt.0 > 0 {
                    self.note_shared_rerun(id);
                }
            }
            _changes_nothing_downstream => {}
        }
        let is_asked_about = self.state.asks_about(schedule);
        let has_begun = self.state.runs[&id].attempt.0 > 0;
        self.state.change_coverage(schedule, |coverage| {
            coverage.own_starts.remove(&id);
            if has_begun {
                coverage.take_consent(window);
            }
            coverage.awaited.retain(|(run, _), _| *run != id);
            match booking {
                Booking::Done { overtakes_until } => {
                    coverage.book(first_window_at, window, PeriodKind::Done, now);
                    coverage.end_doubts(window);
                    overtakes_until.into_iter().for_each(|until| coverage.overtake(until, &is_asked_about));
                }
                // The person has seen one run, and not the periods that were merged into it.
                Booking::Period(PeriodKind::Cancelled) if is_by_person => coverage.decide_last_period(own),
                Booking::Period(PeriodKind::Cancelled)
                | Booking::Owed(PeriodKind::Cancelled)
                | Booking::PeriodAndOwed(PeriodKind::Cancelled) => coverage.decide(window),
                _leaves_it_undecided => {}
            }
            doubted.iter().for_each(|period| coverage.add_sign(*period, WorkSign::Merged(window.end)));
            if let Booking::Period(kind) | Booking::PeriodAndOwed(kind) = booking {
                unbooked
                    .iter()
                    .chain([&own])
                    .for_each(|part| coverage.book(first_window_at, *part, kind, now));
            }
            for done in &kept {
                coverage.book(first_window_at, *done, PeriodKind::Done, now);
                if has_broken_off {
                    coverage.mark_stale(*done);
                }
            }
            if let Booking::Owed(kind) | Booking::PeriodAndOwed(kind) = booking {
                coverage.rebook(window, now, |former| former.is_failed_or_missed().then_some(kind));
            }
        });
        self.state.note_restored(schedule, restored.as_slice());
        self.update_stale_marks(id, (booking != Booking::Nothing && kept.is_empty()).then_some(own));
    }

    /// Books the true ending of a run that was UNKNOWN. Without a success, its period becomes owed now.
    pub(crate) fn book_settled(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        let Some(ending) = run.state.ending() else { return };
        if ending == Ending::Succeeded {
            let window = run.window();
            self.narrow_waiting(run.schedule, window);
            // Runs that have failed since then are newer than this success.
            return self.book_run(id, window.end);
        }
        let never_began = matches!(ending, Ending::Skipped(_))
            && run.attempt.0 <= 1
            && run.trigger != Trigger::Repeat
            && !self.state.follows_attempt(run);
        let (schedule, window, now) = (run.schedule, run.window(), self.now);
        let has_broken_off = run.redoes_work() && self.state.has_broken_off(run);
        self.update_stale_marks(id, None);
        if has_broken_off {
            self.state.mark_windows_stale(schedule, [window]);
        }
        let Some((own, _)) = self.state.periods_alone(schedule).period_at(window.end) else { return };
        let owed = if never_began { PeriodKind::Missed } else { PeriodKind::Failed };
        let owes_latest = self.state.slots[&schedule].schedule.definition.liveness.owes == Owes::Latest
            && !self.state.is_before_11();
        self.state.change_coverage(schedule, |coverage| {
            // Under `Owes::Latest`, a later success has dismissed the period, whatever the verdict is.
            let overtaken = coverage
                .stretch_at(window.end)
                .filter(|it| owes_latest && it.kind.is_owed() && !it.is_latest);
            let dismissed_until = overtaken.map(|_| {
                let all = coverage.stretches.iter().filter(|it| it.kind.is_owed() && !it.is_latest);
                all.map(|it| it.end).fold(window.end, Ord::max)
            });
            coverage.rebook(own.within(window), now, |kind| (kind == PeriodKind::Failed).then_some(owed));
            dismissed_until.into_iter().for_each(|until| coverage.supersede(until));
        });
        self.note_missed(schedule, &[window]);
    }
}

impl State {
    /// Reports whether a run was cancelled after it began, and that counts as a failure.
    ///
    /// A person who cancels the hanging run of 18:00 wants it to stop. That gives no work up, unless the run is a trigger that
    /// nothing else counts on.
    pub fn has_failed_by_cancel(&self, run: &Run) -> bool {
        if !self.has(Feature::ExcusesByPeople)
            || run.state.ending() != Some(Ending::Cancelled(Reason::CancelRequested))
        {
            return false;
        }
        let definition = &self.slots[&run.schedule].schedule.definition;
        let is_counted_on = definition.liveness.owes == Owes::Each
            || definition.chain.is_some()
            || self.is_named(self.declared(run.schedule));
        run.attempt.0 > 0 && (is_counted_on || (!run.window().is_empty() && !self.is_before_11()))
    }

    /// Reports whether an earlier run has begun the work of a rerun. That period keeps its own run and key (KEY-1).
    fn follows_attempt(&self, run: &Run) -> bool {
        let mut rows =
            self.rows_from(run.schedule, run.nominal_at).take_while(|it| it.nominal_at == run.nominal_at);
        !self.is_before_11()
            && rows.any(|it| it.id < run.id && it.window() == run.window() && self.has_broken_off(it))
    }

    /// The time in the window of a remedy that was done before it, and stays so (COVER-3).
    fn kept_by(&self, run: &Run) -> Vec<Window> {
        // Only the remedies of feature level 9 have keys.
        if run.rare.keys.is_none() {
            return Vec::new();
        }
        self.stored_periods(run.schedule).parts(run.window(), |kind| kind == PeriodKind::Done)
    }

    /// Reports whether the work of an ended run began, and is known not to have come to its end.
    fn has_broken_off(&self, run: &Run) -> bool {
        let begun = match run.state.ending() {
            Some(Ending::Failed(_) | Ending::TimedOut | Ending::Cancelled(_)) => run.attempt.0,
            // Its last attempt did not run.
            Some(Ending::Skipped(_)) => run.attempt.0.saturating_sub(1),
            _unknown_or_done => 0,
        };
        begun > 0 && !self.report(run.id).is_some_and(|report| report.has_not_begun)
    }
}

/// Reports whether the coverage of a schedule calls a window done without a booking. A healthy schedule stores none.
fn is_done_by_default(schedule: &Schedule, window: Window) -> bool {
    schedule.coverage().is_none()
        && window.start >= schedule.first_window_at
        && (window.end <= schedule.handed_until || window.is_empty())
}
