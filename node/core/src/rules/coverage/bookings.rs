//! Bookings: what the end of a run, a dismissal and a deletion write into the account of a schedule.
//!
//! The invariants are those of [`crate::coverage`], and:
//!
//! - EXCUSE-1: from feature level 8 on, every excused moment traces to a person's command or setting.

use crate::data::coverage::{Kind, Window};
use crate::data::definition::Owes;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, UnixMillis};
use crate::data::run::{Ending, Reason, Run, Series, Trigger};
use crate::data::schedule::Pause;
use crate::rules::{State, Step};

/// The state that a run leaves its window in, or `None` if the run changes nothing.
fn booking_of(run: &Run, ending: Ending) -> Option<Kind> {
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
        if !self.state.has(Feature::ExcusesByPeople) {
            return self.book_until_7(id, after);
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
            && (window.end <= declared.handed_until || window.is_empty())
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
        let is_overtaken = declared.definition.chain.is_some()
            && run.series() == Series::Timing
            && stretches.any(|stretch| stretch.kind == Kind::Failed && stretch.end > window.end);
        let after = if is_overtaken { window.end } else { after };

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
                Some(kind) if ending == Ending::Cancelled(Reason::NotNeeded) => {
                    coverage.book(created_at, own, kind, now);
                    coverage.rebook(window, now, |former| {
                        matches!(former, Kind::Missed | Kind::Failed).then_some(kind)
                    });
                }
                Some(kind) => coverage.book(created_at, own, kind, now),
                // The guard has found that the owed time of a remedy needs no run.
                None => {
                    let Some(excuse) = excuse_by_guard(ending) else { return };
                    let ends = |kind| kind == Kind::Missed || (kind == Kind::Failed);
                    coverage.rebook(window, now, |kind| ends(kind).then_some(excuse));
                }
            }
        });
        let is_decided = booking.is_some() || excuse_by_guard(ending).is_some();
        self.update_stale_marks(id, is_decided.then_some(own));
    }

    /// Books the true ending of a run that was UNKNOWN. Without a success, its debt appears now.
    pub(crate) fn book_settled(&mut self, id: RunId) {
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
}

impl State {
    /// The state that a run leaves its window in, given that only people excuse time.
    ///
    /// A schedule pauses itself at 02:00 and is resumed at 08:00. No person gave up those hours, so they are owed. A
    /// person who cancels the hanging run of 18:00 wants it to stop. That does not let the closing go on without it.
    fn booking(&self, run: &Run, ending: Ending) -> Option<Kind> {
        let kind = booking_of(run, ending)?;
        // A repair or a newer instant has taken the place of a run that never began, so there is no failure to undo.
        if ending == Ending::Cancelled(Reason::Replaced) && run.attempt.0 == 0 {
            return Some(Kind::Missed);
        }
        if !kind.is_excused() {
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
        if !self.has(Feature::ExcusesByPeople) {
            return false;
        }
        let definition = &self.slots[&run.schedule].schedule.definition;
        let is_in_chain = || definition.chain.is_some() || self.is_named(self.declared(run.schedule));
        run.state.ending() == Some(Ending::Cancelled(Reason::CancelRequested))
            && run.attempt.0 > 0
            && (definition.liveness.owes == Owes::Each || is_in_chain())
    }
}
