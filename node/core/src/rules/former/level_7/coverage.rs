//! Bookings, windows and resumes. Time is excused whoever has caused its skip, and no run is stale.

use arcstr::ArcStr;

use crate::data::backfill::{BackfillMode, BackfillRequest, BackfillScope};
use crate::data::command::{Rejection, ResumeMissed};
use crate::data::coverage::{PeriodKind, Window};
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::{Ending, Reason, Run, Series, Verdict};
use crate::data::schedule::Pause;
use crate::rules::firing::MANUAL_WAITING_MAX;
use crate::rules::remedies::Repeats;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Books the window of a run. Its success comes after the owed periods up to `after`. No rule of level 6 books.
    pub(crate) fn book_until_7(&mut self, id: RunId, after: UnixMillis) {
        let run = &self.state.runs[&id];
        let Some(ending) = run.state.ending() else { return };
        let (schedule, window, booking) = (run.schedule, run.window(), kind_until_7(run, ending));
        let declared = &self.state.slots[&schedule].schedule;
        if run.has_own_values() {
            if declared.coverage().is_some() {
                self.state.await_only(id, &[]);
            }
            return;
        }
        if booking == Some(PeriodKind::Done)
            && declared.coverage().is_none()
            && window.start >= declared.created_at
        {
            return;
        }
        let is_doubtful =
            matches!(ending, Ending::Cancelled(_)) && self.state.report(id).is_some_and(|it| it.is_unknown);
        let booking = if is_doubtful { Some(PeriodKind::PossiblyDoneAndOwed) } else { booking };
        let is_remedy = run.is_remedy() && !window.is_empty();
        let own = Window::new(self.state.own_start(run), window.end);
        let (created_at, is_deleted, now) = (declared.created_at, declared.is_deleted(), self.now);
        if booking == Some(PeriodKind::Done) && !window.is_empty() {
            self.state.hand_out(schedule, window.end);
            self.owe_skipped_at_once(schedule, window);
        }
        let mut coverage = self.state.slots[&schedule].schedule.coverage().cloned().unwrap_or_default();
        coverage.own_starts.remove(&id);
        coverage.awaited.retain(|(run, _), _| *run != id);
        match (booking, ending) {
            (Some(PeriodKind::Done), _) => {
                let newest = coverage.stretches.iter().rev().find(|stretch| stretch.kind.is_owed());
                let is_later = !is_remedy || newest.is_some_and(|owed| owed.end <= window.end);
                coverage.book(created_at, window, PeriodKind::Done, now);
                if is_later {
                    coverage.supersede(after);
                }
            }
            (Some(kind), _) if is_deleted => {
                coverage.book(created_at, own, kind.dismissed().unwrap_or(kind), now)
            }
            (Some(kind), _) => coverage.book(created_at, own, kind, now),
            (None, Ending::Skipped(Reason::NotNeeded)) => {
                coverage.rebook(window, now, |kind| {
                    (kind == PeriodKind::Missed).then_some(PeriodKind::Cancelled)
                });
            }
            (None, Ending::Skipped(Reason::AfterExcused)) => {
                coverage
                    .rebook(window, now, |kind| (kind == PeriodKind::Missed).then_some(PeriodKind::Upstream));
            }
            (None, _) => {}
        }
        self.state.set_coverage(schedule, coverage);
    }

    /// Marks periods as owed that were skipped because of a schedule, when that schedule does the work of their time after all.
    fn owe_skipped_at_once(&mut self, id: ScheduleId, done: Window) {
        let Some(coverage) = self.state.slots[&id].schedule.coverage() else { return };
        let made_up = coverage.stretches.iter().map(|stretch| stretch.window().within(done));
        let made_up: Vec<_> = made_up.filter(|window| !window.is_empty()).collect();
        let dependents =
            self.state.needing_work_of(self.state.declared(id)).flat_map(|it| self.state.with_items(it));
        for dependent in dependents.map(|it| it.id).collect::<Vec<_>>() {
            let periods = self.state.periods_alone(dependent);
            let touched = made_up.iter().flat_map(|window| {
                let end = periods.period_at(window.end).map_or(window.end, |(period, _)| period.end);
                periods.ending_in(Window::new(window.start, end))
            });
            let skipped: Vec<_> =
                touched.filter(|span| span.kind == PeriodKind::Upstream).map(|span| span.window()).collect();
            if !skipped.is_empty() {
                self.rebook(dependent, &skipped, |_| Some(PeriodKind::Missed));
            }
        }
    }

    /// Decides the windows of the runs of a schedule that have just become ready.
    pub(crate) fn widen_until_7(&mut self, schedule: ScheduleId) {
        if !self.state.has(Feature::Coverage) {
            return;
        }
        let mut ready = self.state.slots[&schedule].lanes().ready.clone();
        ready.retain(|id| !self.state.has_decided_window(&self.state.runs[id]));
        for id in ready {
            if self.state.may_widen(id) {
                self.widen(id);
            }
        }
    }

    /// Marks the time of a deleted schedule as possibly done in the new one of its name, so that no backfill runs it again.
    pub(crate) fn book_predecessor_until_7(&mut self, id: ScheduleId) {
        if !self.state.has(Feature::Coverage) {
            return;
        }
        let schedule = &self.state.slots[&id].schedule;
        let Some(former) = self.state.deleted_named(&schedule.key).next() else { return };
        let periods = self.state.periods_alone(former.id);
        let Some(first) = periods.spans(Window::ALL).find(|span| span.kind != PeriodKind::Before) else {
            return;
        };
        let end = periods.handed_until().min(schedule.handed_until);

        self.book(id, Window::new(first.start, end), PeriodKind::PossiblyDone);
    }

    /// Ends a pause. To make up for it, its periods become owed. So those that get no run stay owed.
    pub(crate) fn resume_until_7(
        &mut self,
        id: ScheduleId,
        pause: &Pause,
        missed: ResumeMissed,
        actor: ArcStr,
    ) -> Result<(), Rejection> {
        if !self.state.has(Feature::Coverage) {
            return self.resume_by_rows(id, pause, missed, actor);
        }
        let inside = Window::new(pause.paused_at, Window::ALL.end);
        let is_skipped = |kind: PeriodKind| kind == PeriodKind::Paused;

        let is_wanted = |kind: PeriodKind| {
            (is_skipped(kind) || kind == PeriodKind::PossiblyDone) && missed != ResumeMissed::Skip
        };
        let wanted: Vec<_> =
            self.state.periods_alone(id).ending_in(inside).filter(|span| is_wanted(span.kind)).collect();
        let paused = || wanted.iter().filter(|span| is_skipped(span.kind));
        let backfill = match missed {
            ResumeMissed::FireAll { from_at, expected } => {
                let newest =
                    paused().flat_map(|span| span.periods()).rev().take_while(|period| period.end >= from_at);
                newest.zip(1..=expected).last()
            }
            ResumeMissed::Skip | ResumeMissed::Owe | ResumeMissed::Coalesce => None,
        };
        if paused().next().is_some() {
            self.may_make_up(id, backfill.is_some())?;
        }
        if let Some((oldest, expected)) = backfill {
            let (mode, scope) =
                (BackfillMode::Missing, BackfillScope { owed_only: true, ..Default::default() });
            let (from_at, until_at) = (oldest.end, self.state.slots[&id].schedule.handed_until.next());
            let (reason, actor) = (format!("resumed from: {}", pause.reason).into(), actor.clone());
            self.add_backfill(
                id,
                BackfillRequest { from_at, until_at, mode, scope, expected, actor, reason },
            );
        }
        self.set_pause(id, None);
        // Periods that another run holds are wanted, too: that run may end without doing their work.
        let stored = self.state.slots[&id].schedule.coverage().into_iter().flat_map(|all| &all.stretches);
        let stored = stored.filter(|span| is_wanted(span.kind)).filter_map(|span| span.ending_in(inside));
        let windows: Vec<_> = stored.map(|span| span.window()).collect();
        self.rebook(id, &windows, |kind| {
            Some(if is_skipped(kind) { PeriodKind::Missed } else { PeriodKind::PossiblyDoneAndOwed })
        });

        if missed == ResumeMissed::Coalesce {
            let mut runs: Vec<(Window, u64)> = Vec::new();
            for span in paused() {
                match runs.last_mut().filter(|(window, _)| window.end == span.start) {
                    Some((window, count)) => {
                        (window.end, *count) = (span.end, *count + u64::from(span.count))
                    }
                    None => runs.push((span.window(), span.count.into())),
                }
            }
            // A trigger may have that very nominal time. A later one would reach into the next window.
            runs.retain(|(window, _)| self.state.run_at(id, window.end, Series::Manual).is_none());
            for (window, count) in runs.into_iter().take(MANUAL_WAITING_MAX) {
                self.add_resume(id, window, count, actor.clone());
            }
        }
        Ok(())
    }
}

/// The state that a run leaves its window in, or `None` if the run changes nothing.
pub(crate) fn kind_until_7(run: &Run, ending: Ending) -> Option<PeriodKind> {
    let kind = match ending {
        Ending::Succeeded => return Some(PeriodKind::Done),
        // The newer row holds the window.
        Ending::Merged { .. } => return None,

        // The former cluster may have done the work.
        Ending::Skipped(Reason::Restored) | Ending::Cancelled(Reason::Restored) => {
            return Some(PeriodKind::PossiblyDoneAndOwed);
        }
        Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_) | Ending::Cancelled(Reason::Replaced) => {
            PeriodKind::Failed
        }
        Ending::Skipped(Reason::Paused) => PeriodKind::Paused,
        Ending::Skipped(Reason::Blackout) => PeriodKind::Frozen,
        Ending::Skipped(Reason::AfterExcused) => PeriodKind::Upstream,
        Ending::Cancelled(_) | Ending::Skipped(Reason::MaxRuns | Reason::NotNeeded) => PeriodKind::Cancelled,
        Ending::Skipped(_) | Ending::Expired => PeriodKind::Missed,
    };
    match run.is_remedy() {
        true => (run.attempt.0 > 0).then_some(PeriodKind::Failed),
        false => Some(kind),
    }
}

impl State {
    /// The rows that repeat a run. No guard skips them, and without coverage they have the whole window unless that is refused.
    pub(crate) fn repeats_until_7(
        &self,
        id: RunId,
        unless_done: bool,
        asked: &Verdict,
    ) -> Result<Repeats, Rejection> {
        let (run, definition) = self.repeatable(id)?;
        let parts = if self.has(Feature::Coverage) || unless_done {
            self.left_until_10(run, unless_done)?
        } else {
            Vec::new()
        };
        self.repeats_for(run, definition, parts, asked, false)
    }
}
