//! Keeps the list of [undecided periods](crate::coverage::Coverage::undecided), and books them once a schedule states what it owes.
//!
//! | the schedule states | its undecided periods |
//! |---|---|
//! | nothing | stay on the list, and the report asks |
//! | `latest` | leave the list, so they are [shown](State::periods_shown) as dismissed |
//! | `each` | become owed. Merged ones are in doubt, because the job may have read its window (MERGED-1) |
//!
//! Upholds UNDECIDED-1.

use crate::data::coverage::{PeriodKind, Periods, Stretch, Window, WorkSign, cut_out};
use crate::data::definition::Owes;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::repair::joined;
use crate::data::run::{Ending, Run, Trigger};
use crate::data::schedule::{Pause, Schedule};
use crate::rules::chains::NEAR_MAX;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Lists the periods of a row that is about to be merged into a newer one.
    pub(crate) fn note_merged(&mut self, older: RunId) {
        let run = &self.state.runs[&older];
        let (id, window) = (run.schedule, run.window());
        if self.state.asks(id) && !window.is_empty() && !self.state.covers_since_success(run) {
            self.state.leave_undecided(id, &[Stretch::one(window, PeriodKind::Missed, self.now)]);
        }
    }

    /// Lists periods that have had no row, and that the next window will cover.
    pub(crate) fn note_passed_over(&mut self, id: ScheduleId, periods: &[Stretch]) {
        let schedule = &self.state.slots[&id].schedule;
        let has_runs = !schedule.is_group() && !schedule.is_removed();
        if has_runs && self.state.asks(id) && !schedule.definition.covers_failures() {
            let later = Window::new(schedule.handed_until, Window::ALL.end);
            let merged: Vec<_> = periods.iter().filter_map(|it| it.ending_in(later)).collect();
            self.state.leave_undecided(id, &merged);
        }
    }

    /// Lists the missed periods of some windows, if a later success would take them for ones that a policy has dropped.
    pub(crate) fn note_missed(&mut self, id: ScheduleId, windows: &[Window]) {
        let definition = &self.state.slots[&id].schedule.definition;
        if self.state.asks(id) && definition.policies.drop_runs() && !definition.covers_failures() {
            let periods = self.state.stored_periods(id);
            let spans = windows.iter().flat_map(|window| periods.ending_in(*window));
            let missed: Vec<_> = spans.filter(|span| span.kind == PeriodKind::Missed).collect();
            self.state.leave_undecided(id, &missed);
        }
    }

    /// Updates the list for a run that has succeeded, before its window is booked.
    pub(super) fn note_success(&mut self, run: RunId) {
        let run = &self.state.runs[&run];
        let (id, window) = (run.schedule, run.window());
        let schedule = &self.state.slots[&id].schedule;
        let Some(coverage) = schedule.coverage() else { return };
        if coverage.undecided.is_empty() && !self.state.minds_sharing(run) {
            return;
        }
        // A person has asked for one run, or has said that the job reads its window.
        let has_done_all =
            run.trigger == Trigger::Resume || schedule.definition_of(run.generation).covers_failures();
        let is_record = run.attempt.0 == 0;
        let not_done: Vec<_> = coverage.stretches.iter().flat_map(|it| it.cut(window)).collect();
        self.state.change_coverage(id, |coverage| {
            if has_done_all {
                coverage.decide(window);
            } else if is_record {
                // The person has checked each period, and not those that were merged into it.
                not_done
                    .into_iter()
                    .flat_map(Stretch::periods)
                    .for_each(|it| coverage.decide_last_period(it));
            } else {
                // The missed periods of a repair share one run.
                let missed = not_done.into_iter().filter(|it| it.kind == PeriodKind::Missed);
                missed.for_each(|periods| coverage.leave_undecided(periods));
                coverage.decide_last_period(window);
            }
        });
    }

    /// Lists the missed periods that have shared a rerun with a later one, before a failure or a restore books them as one.
    pub(crate) fn note_shared_rerun(&mut self, run: RunId) {
        let run = &self.state.runs[&run];
        let (id, schedule) = (run.schedule, &self.state.slots[&run.schedule].schedule);
        let is_shared = run.is_remedy() && run.trigger != Trigger::Resume;
        if is_shared
            && self.state.minds_sharing(run)
            && !schedule.definition_of(run.generation).covers_failures()
        {
            let earlier = Window::of_range(run.window_start_at.next(), run.nominal_at);
            let stored = schedule.coverage().into_iter().flat_map(|it| &it.stretches);
            let missed =
                stored.filter(|it| it.kind == PeriodKind::Missed).filter_map(|it| it.ending_in(earlier));
            self.state.leave_undecided(id, &missed.collect::<Vec<_>>());
        }
    }

    /// Lists the periods that a pause has skipped, at its end. Another scheduler has had those of a hand-over. The
    /// caller reconciles the schedule.
    pub(crate) fn owe_pause(&mut self, id: ScheduleId, pause: &Pause) {
        let definition = &self.state.slots[&id].schedule.definition;
        if definition.covers_failures() || self.state.is_before_11() {
            return;
        }
        let periods = self.state.stored_periods(id);
        // Belfry's own hold has left its periods owed.
        self.note_missed(id, &[pause.own_time()]);
        let paused = periods.ending_in(pause.own_time()).filter_map(|span| pause.skipped_in(span));
        // A person who finds restored work done dismisses it. The schedules downstream must then still ask about theirs.
        let is_needed = self.state.is_needed_downstream(id);
        let is_owed =
            |span: &Stretch| is_needed || (span.kind == PeriodKind::PossiblyDone && self.state.asks(id));
        let (owed, undecided): (Vec<_>, Vec<_>) = paused.partition(is_owed);
        owed.into_iter().for_each(|span| self.owe_after_all(id, span, span.kind));
        self.state.leave_undecided(id, &undecided);
    }

    /// Makes the periods of its present pause owed for a removed item, which may get neither a resume nor a next run (HOLD-2).
    pub(crate) fn owe_paused_work(&mut self, id: ScheduleId) {
        for periods in self.state.paused_work(id) {
            self.owe_after_all(id, periods, periods.kind);
            self.note_missed(id, &[periods.window()]);
        }
    }

    /// Makes the undecided periods of past pauses owed, here and downstream, before a restore puts them in doubt.
    ///
    /// The former cluster may have made up for the pause of `extract`, and not yet for that of `load`.
    pub(crate) fn owe_past_pauses(&mut self) {
        for id in self.state.slots.keys().collect::<Vec<_>>() {
            let paused = self.state.undecided(id).into_iter().filter(|(_, now)| *now == PeriodKind::Paused);
            paused.for_each(|(periods, now)| self.owe_after_all(id, periods, now));
        }
    }

    /// Books the listed periods of a schedule as its definition says. A period that a run holds stays listed until that ends.
    pub(crate) fn follow_owes(&mut self, id: ScheduleId) {
        let schedule = &self.state.slots[&id].schedule;
        if schedule.undecided().is_empty() {
            return;
        }
        match schedule.definition.liveness.owes {
            Owes::Unstated => {}
            Owes::Each if !schedule.is_deleted() => self.owe_undecided(id),
            Owes::Each | Owes::Latest => {
                self.state.change_coverage(id, |coverage| coverage.decide(Window::ALL))
            }
        }
    }

    /// Lists the owed periods of a schedule that has stopped saying `each`, as after the `apply` of an older file.
    pub(crate) fn ask_again(&mut self, id: ScheduleId) {
        let stored = self.state.slots[&id].schedule.coverage().into_iter().flat_map(|it| &it.stretches);
        let owed: Vec<_> = stored.filter(|it| it.kind.is_owed()).copied().collect();
        if self.state.asks(id) {
            self.state.leave_undecided(id, &owed);
        }
    }

    /// Gives their own periods back to the instants that were merged into an unsuccessful or restored run, as MERGED-1 books them.
    fn split_owed(&mut self, id: ScheduleId) {
        let periods = self.state.periods_alone(id);
        // A restore has hidden the UNKNOWN runs. The success of one would still book its merged periods as done.
        let mut settled = vec![Window::ALL];
        self.state.unknown_runs(id).for_each(|run| cut_out(&mut settled, run.window()));
        let owed = self.state.listed(id, &periods, |now| now.kind.is_owed());
        let owed = owed.into_iter().flat_map(|(listed, kind)| {
            settled.iter().flat_map(move |window| listed.cut(*window)).map(move |part| (part, kind))
        });
        for (listed, kind) in owed {
            let mut rest = Some(listed).filter(|it| it.kind.has_periods());
            while let Some(left) = rest
                && let Some((whole, _)) = periods.period_at(left.first)
            {
                if let Some(merged) = left.ending_in(Window::of_range(left.first, whole.end)) {
                    self.book_periods(id, &[merged]);
                    if kind == PeriodKind::Failed {
                        self.state.note_sign(id, &[merged.window()], WorkSign::Merged(whole.end));
                    }
                }
                rest = left.ending_in(Window::new(whole.end, left.end));
            }
            self.state.change_coverage(id, |coverage| {
                if kind.is_possibly_done() {
                    listed.periods().for_each(|period| coverage.split_restored(period.end));
                }
                coverage.decide(listed.window());
            });
        }
    }

    fn owe_undecided(&mut self, id: ScheduleId) {
        self.split_owed(id);
        for (periods, now) in self.state.merged_or_paused(id) {
            let window = periods.window();
            self.state.change_coverage(id, |coverage| coverage.decide(window));
            if now == PeriodKind::Done {
                self.book_periods(id, &[periods]);
                self.state.change_coverage(id, |coverage| {
                    let stale = joined(coverage.stale.iter().map(|it| it.within(window)));
                    coverage.clear_stale(window);
                    coverage.mark_stale_if_done(stale);
                });
                self.state.note_sign(id, &[window], WorkSign::Merged(self.state.merged_into(id, window.end)));
            } else {
                self.owe_after_all(id, periods, now);
            }
        }
    }

    /// Makes periods owed that are excused as `now`, here and downstream.
    fn owe_after_all(&mut self, id: ScheduleId, periods: Stretch, now: PeriodKind) {
        let is_known = now != PeriodKind::PossiblyDone && periods.kind.has_periods();
        let kind = if is_known { PeriodKind::Missed } else { PeriodKind::PossiblyDoneAndOwed };
        self.book_periods(id, &[Stretch { kind, ..periods }]);
        self.owe_downstream(id, &[periods.window()]);
        self.weigh_newly_owed(id, periods.first);
    }
}

impl State {
    /// The periods of a schedule that wait for a person to say whether they matter, oldest first. Each has its present kind, so a
    /// merged one is `Done`.
    pub fn undecided(&self, id: ScheduleId) -> Vec<(Stretch, PeriodKind)> {
        let schedule = &self.slots[&id].schedule;
        if schedule.undecided().is_empty() || !self.asks(id) {
            return Vec::new();
        }
        let periods = self.periods(id);
        self.listed(id, &periods, |now| is_merged_or_paused(now.kind) || periods.is_overtaken(now))
    }

    /// The periods that the present pause of a schedule has skipped, and that still matter after its end.
    pub(crate) fn paused_work(&self, id: ScheduleId) -> Vec<Stretch> {
        let Schedule { pause, definition, deletion, .. } = &self.slots[&id].schedule;
        let counts = definition.liveness.owes != Owes::Latest && !self.is_before_11();
        let Some(pause) = pause.as_ref().filter(|_| counts && deletion.is_none()) else { return Vec::new() };
        self.stored_periods(id)
            .ending_in(pause.own_time())
            .filter_map(|span| pause.skipped_in(span))
            .collect()
    }

    /// The time of a schedule as people see it: an overtaken period that is not undecided is dismissed.
    ///
    /// The rules keep such a period as owed, because a `:failed` link or a window since the last success may still need it.
    pub fn periods_shown(&self, id: ScheduleId) -> Periods {
        let mut periods = self.periods(id);
        if !self.is_before_11() {
            periods.dismiss_overtaken(self.slots[&id].schedule.undecided());
        }
        periods
    }

    /// The kinds of owed periods that stay undecided when a success overtakes them. A one-off has a single piece of work, which
    /// that success has done.
    pub(super) fn asks_about(&self, id: ScheduleId) -> impl Fn(PeriodKind) -> bool + use<> {
        let definition = &self.slots[&id].schedule.definition;
        let (asks, drops_runs) =
            (self.asks(id) && !definition.timing.is_one_off, definition.policies.drop_runs());
        move |kind| asks && !(drops_runs && kind == PeriodKind::Missed)
    }

    /// The listed periods of a schedule that are not owed and that no run holds, each with its present kind.
    pub(super) fn merged_or_paused(&self, id: ScheduleId) -> Vec<(Stretch, PeriodKind)> {
        self.listed(id, &self.periods_alone(id), |now| is_merged_or_paused(now.kind))
    }

    /// Reports whether a schedule keeps undecided periods.
    fn asks(&self, id: ScheduleId) -> bool {
        let schedule = &self.slots[&id].schedule;
        schedule.definition.liveness.owes == Owes::Unstated && !schedule.is_deleted() && !self.is_before_11()
    }

    /// Reports whether the periods that share a run are listed. A rerun may stem from before the schedule said `each`.
    fn minds_sharing(&self, run: &Run) -> bool {
        let schedule = &self.slots[&run.schedule].schedule;
        let owes_each = schedule.definition.liveness.owes == Owes::Each && !self.is_before_11();
        self.asks(run.schedule) || (owes_each && run.is_remedy() && !self.answers_for_one_period(run))
    }

    /// Reports whether a schedule that runs after this one, directly or not, owes each period.
    fn is_needed_downstream(&self, id: ScheduleId) -> bool {
        let below = self.downstream(self.declared(id));
        below.into_iter().chain([id]).any(|it| self.has_strict_dependents(it))
    }

    fn leave_undecided(&mut self, id: ScheduleId, periods: &[Stretch]) {
        if !periods.is_empty() {
            self.change_coverage(id, |coverage| periods.iter().for_each(|it| coverage.leave_undecided(*it)));
        }
    }

    /// The listed periods of a schedule that lie in fitting spans of `periods`, each with the kind of its span.
    fn listed(
        &self,
        id: ScheduleId,
        periods: &Periods,
        fits: impl Fn(&Stretch) -> bool,
    ) -> Vec<(Stretch, PeriodKind)> {
        let mut found = Vec::new();
        for listed in self.slots[&id].schedule.undecided() {
            for now in periods.spans(listed.window()).filter(&fits) {
                found.extend(listed.cut(now.window()).map(|part| (part, now.kind)));
            }
        }
        found
    }

    /// The nominal time of the run that has covered a moment. Without its row, it is the next moment, which that run has done, too.
    fn merged_into(&self, id: ScheduleId, at: UnixMillis) -> UnixMillis {
        let mut later = self.rows_from(id, at.next()).take(NEAR_MAX);
        let run = later.find(|run| run.state.ending() == Some(Ending::Succeeded) && run.window().has(at));
        run.map_or(at.next(), |run| run.nominal_at)
    }
}

/// Reports whether a listed period of this kind was merged or paused. The run that it was merged into may have been
/// cancelled, and a restore makes either possibly done.
fn is_merged_or_paused(kind: PeriodKind) -> bool {
    matches!(kind, PeriodKind::Done | PeriodKind::Cancelled | PeriodKind::Paused | PeriodKind::PossiblyDone)
}
