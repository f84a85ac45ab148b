//! Undecided periods: they had no successful run of their own, and their schedule has not said whether that matters.
//!
//! The invoices of 01:00 and 02:00 merge into the run of 03:00. A job that reads its window has written all three, and one that
//! reads its nominal time only the last. The list here changes no run. It keeps those periods until a person answers.
//!
//! - UNDECIDED-1: under `Owes::Unstated`, a period that was merged, paused, or overtaken by a later success stays on the list until
//!   its own run succeeds, a person gives it up, or the schedule states what it owes.

use super::Coverage;
use super::stale::cut_out;
use super::stretch::{self, PeriodKind, Stretch, Window};
use crate::data::ids::UnixMillis;

impl Coverage {
    /// Puts some periods on the list. Time that is on it already keeps its periods if it knows them: they may be shorter ones.
    pub(crate) fn leave_undecided(&mut self, periods: Stretch) {
        let kind =
            if periods.kind.has_periods() { PeriodKind::Missed } else { PeriodKind::PossiblyDoneAndOwed };
        let periods = Stretch { kind, is_latest: false, booked_at: UnixMillis::default(), ..periods };
        let mut new = vec![periods.window()];
        let from = self.undecided.partition_point(|known| known.end <= periods.start);
        let kept = self.undecided[from..].iter().filter(|known| known.kind.has_periods());
        kept.for_each(|known| cut_out(&mut new, known.window()));
        for part in new {
            stretch::replace(&mut self.undecided, part, |_| periods.cut(part).collect());
        }
    }

    /// Notes a success that comes after the owed periods up to a nominal time, and lists those of some kinds.
    pub(crate) fn overtake(&mut self, until: UnixMillis, is_asked_about: impl Fn(PeriodKind) -> bool) {
        let older = self.stretches.iter().take_while(|it| it.end <= until);
        let asked: Vec<_> = older.filter(|it| it.is_latest && is_asked_about(it.kind)).copied().collect();
        asked.into_iter().for_each(|periods| self.leave_undecided(periods));
        self.supersede(until);
    }

    /// Takes the time of a window off the list.
    pub(crate) fn decide(&mut self, window: Window) {
        stretch::replace(&mut self.undecided, window, |_| Vec::new());
    }

    /// Takes the period off the list that the successful run of a window was for. The earlier ones have only been merged into it.
    pub(crate) fn decide_last_period(&mut self, window: Window) {
        let Some(found) = stretch::find(&self.undecided, window.end) else { return };
        // After an edit of the timing, the run may have had only a part of a listed period.
        let own =
            if found.kind.has_periods() { Window::of_range(window.end, Window::ALL.end) } else { window };
        if let Some(period) = found.ending_in(own).and_then(|rest| rest.periods().next()) {
            self.decide(period.within(window));
        }
    }

    /// Folds the oldest stretches of the list, and the time between them, into one whose periods are not known (COVER-4).
    pub(crate) fn fold_undecided(&mut self, max: usize) {
        let surplus = self.undecided.len().saturating_sub(max);
        if surplus > 0 {
            let folded = Window::new(self.undecided[0].start, self.undecided[surplus].end);
            self.undecided.drain(..=surplus);
            self.leave_undecided(Stretch::one(folded, PeriodKind::PossiblyDoneAndOwed, folded.end));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(start: i64, end: i64) -> Window {
        Window::new(UnixMillis(start), UnixMillis(end))
    }

    fn listing(periods: impl IntoIterator<Item = Window>) -> Coverage {
        let mut coverage = Coverage::default();
        periods
            .into_iter()
            .for_each(|it| coverage.leave_undecided(Stretch::one(it, PeriodKind::Failed, it.end)));
        coverage
    }

    fn periods(coverage: &Coverage) -> Vec<Window> {
        coverage.undecided.iter().flat_map(|it| it.periods()).collect()
    }

    #[test]
    fn undecided_1_the_success_of_a_merged_run_decides_only_its_own_period() {
        let mut coverage = listing([window(0, 10), window(0, 20), window(0, 30)]);
        assert_eq!(periods(&coverage), [window(0, 10), window(10, 20), window(20, 30)]);
        coverage.decide_last_period(window(0, 30));
        assert_eq!(periods(&coverage), [window(0, 10), window(10, 20)]);
    }

    #[test]
    fn undecided_1_no_period_leaves_the_list_at_its_limit() {
        let all = || (0..200).map(|place| window(20 * place, 20 * place + 10));
        let mut coverage = listing(all());
        coverage.fold_undecided(64);
        assert_eq!(coverage.undecided.len(), 64);
        assert!(coverage.is_valid());
        assert!(all().all(|period| stretch::find(&coverage.undecided, period.end).is_some()));
    }
}
