//! Doubts and doubled work are written into the coverage here. The invariants are those of `data/coverage/doubts.rs`.

use crate::data::coverage::{Doubt, Window, WorkSign};
use crate::data::definition::UnknownOutcomePolicy;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::schedule::Schedule;
use crate::rules::State;

impl State {
    /// Notes that the last attempt of a run may have done its work. An open doubt about an earlier attempt stays open.
    pub(crate) fn note_doubt(&mut self, id: RunId, sign: WorkSign) {
        if !self.has(Feature::Doubts) {
            return;
        }
        let run = &self.runs[&id];
        let policy =
            self.slots[&run.schedule].schedule.definition_of(run.generation).policies.unknown_outcome;
        let may_repeat = matches!(policy, UnknownOutcomePolicy::Retry | UnknownOutcomePolicy::Fail);
        let (window, key, is_open) =
            (run.window(), Some(run.keys().idempotency), !may_repeat && !run.state.is_unknown());
        let last = self.slots[&run.schedule].schedule.handed_until;
        self.change_coverage(run.schedule, |coverage| {
            let open = coverage.doubts.get(&window).filter(|former| former.is_open);
            // A move that is taken back must not take this doubt with it.
            let is_coming = |sign: &WorkSign| matches!(sign, WorkSign::Moved(at) if *at > last);
            let sign = open.map(|former| former.sign).filter(|it| !is_coming(it)).unwrap_or(sign);
            coverage.doubts.insert(window, Doubt { key, is_open: is_open || open.is_some(), sign });
        });
    }

    /// Notes that a person has agreed to run some windows again.
    pub(crate) fn answer_doubts(&mut self, id: ScheduleId, windows: impl IntoIterator<Item = Window>) {
        if self.has_doubts(id) {
            self.change_coverage(id, |coverage| {
                windows.into_iter().for_each(|it| coverage.answer_doubts(it, |_| true))
            });
        }
    }

    /// Notes that a person has said what the attempts of a run did.
    pub(crate) fn answer_own_doubts(&mut self, id: RunId) {
        let (schedule, window) = (self.runs[&id].schedule, self.runs[&id].window());
        if self.has_doubts(schedule) {
            let is_own = |doubt: &Doubt| doubt.sign.other_run().is_none();
            self.change_coverage(schedule, |coverage| coverage.answer_doubts(window, is_own));
        }
    }

    /// Ends the doubts of OWNER-9 about a window.
    pub(crate) fn end_gap_doubts(&mut self, id: ScheduleId, window: Window) {
        let is_of_gap = |doubt: &Doubt| matches!(doubt.sign, WorkSign::Retired(_));
        self.change_coverage(id, |coverage| coverage.answer_doubts(window, is_of_gap));
    }

    /// Notes that another run may have done the work of some windows.
    pub(crate) fn note_sign(&mut self, id: ScheduleId, windows: &[Window], sign: WorkSign) {
        self.change_coverage(id, |coverage| windows.iter().for_each(|it| coverage.add_sign(*it, sign)));
    }

    /// Forgets the doubts about windows whose result is known, or whose work is given up.
    pub(crate) fn end_doubts(&mut self, id: ScheduleId, windows: &[Window]) {
        if self.has_doubts(id) {
            self.change_coverage(id, |coverage| windows.iter().for_each(|it| coverage.end_doubts(*it)));
        }
    }

    /// Ends the doubt about the last period, because the second instant that an edit has given it will not come.
    pub(crate) fn forget_coming_instant(&mut self, id: ScheduleId) {
        let last = self.slots[&id].schedule.handed_until;
        if self.has_doubts(id) {
            self.change_coverage(id, |coverage| coverage.forget_instants_after(last));
        }
    }

    /// Notes that the work of a nominal time may have been done twice.
    pub(crate) fn note_doubled(&mut self, id: ScheduleId, at: UnixMillis) {
        self.change_coverage(id, |coverage| _ = coverage.doubled.insert(at));
    }

    /// The windows whose doubts keep a repeat, a backfill or a resume from running them (DOUBT-3). The consent of a repair is not theirs.
    pub fn barred(&self, schedule: &Schedule) -> Vec<Window> {
        if self.is_before_11() {
            return schedule.signs_of_other_runs().collect();
        }
        let all = schedule.coverage().into_iter();
        all.flat_map(|it| it.open_doubts(Window::ALL).chain(it.agreed.keys().copied())).collect()
    }

    fn has_doubts(&self, id: ScheduleId) -> bool {
        self.slots[&id]
            .schedule
            .coverage()
            .is_some_and(|coverage| !coverage.doubts.is_empty() || !coverage.agreed.is_empty())
    }
}
