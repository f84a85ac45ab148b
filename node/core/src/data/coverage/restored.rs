//! Restored periods: the periods inside time that a restore has marked as possibly done.
//!
//! An hourly payout is restored at 11:00 from a snapshot of 02:00. Its coverage has one possibly done stretch, which no rule runs.
//! The list here keeps the nine periods, so that a person can vouch for those after 09:00.
//!
//! - RESTORED-1: a restored period lies in time that is possibly done and owed. It leaves the list when its time gets another kind.

use super::Coverage;
use super::stretch::{self, PeriodKind, Stretch, Window};
use crate::data::ids::UnixMillis;

impl Coverage {
    /// The restored periods whose nominal times lie in a window, oldest first.
    pub fn restored_in(&self, window: Window) -> impl Iterator<Item = Stretch> + '_ {
        self.restored.iter().filter_map(move |periods| periods.ending_in(window))
    }

    /// Keeps some periods that are possibly done from now on. All but failed ones count as missed.
    pub(crate) fn note_restored(&mut self, periods: Stretch) {
        let kind = if periods.kind == PeriodKind::Failed { PeriodKind::Failed } else { PeriodKind::Missed };
        let periods = Stretch { kind, is_latest: false, booked_at: UnixMillis::default(), ..periods };
        stretch::replace(&mut self.restored, periods.window(), |_| vec![periods]);
    }

    /// Makes a moment the end of a period, if it lies in a restored one.
    pub(crate) fn split_restored(&mut self, at: UnixMillis) {
        if let Some(start) = stretch::find(&self.restored, at).map(|periods| periods.start) {
            stretch::replace(&mut self.restored, Window::new(start, at), |inside| inside);
        }
    }

    /// Turns the restored periods inside a window into failed or missed ones, because a person vouches for them.
    pub(crate) fn owe_restored(&mut self, window: Window) {
        for periods in self.restored.iter().flat_map(|periods| periods.cut(window)).collect::<Vec<_>>() {
            stretch::replace(&mut self.stretches, periods.window(), |possibly_done| {
                let owed =
                    |it: &Stretch| Stretch { is_latest: it.is_latest, booked_at: it.booked_at, ..periods };
                possibly_done.last().map(owed).into_iter().collect()
            });
        }
    }

    /// Upholds RESTORED-1, and keeps the newest `max` stretches of the list.
    pub(crate) fn trim_restored(&mut self, max: usize) {
        if self.restored.is_empty() {
            return;
        }
        let mut kept = Vec::new();
        for owed in self.stretches.iter().filter(|stretch| stretch.kind == PeriodKind::PossiblyDoneAndOwed) {
            let from = self.restored.partition_point(|periods| periods.end <= owed.start);
            let inside = self.restored[from..].iter().take_while(|periods| periods.start < owed.end);
            kept.extend(inside.flat_map(|periods| periods.cut(owed.window())));
        }
        kept.drain(..kept.len().saturating_sub(max));
        self.restored = kept;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(start: i64, end: i64) -> Window {
        Window::new(UnixMillis(start), UnixMillis(end))
    }

    fn ends(coverage: &Coverage) -> Vec<i64> {
        coverage.restored_in(Window::ALL).flat_map(Stretch::periods).map(|period| period.end.0).collect()
    }

    #[test]
    fn restored_1_a_period_leaves_the_list_when_its_time_gets_another_kind() {
        let (mut coverage, never) = (Coverage::default(), UnixMillis::default());
        coverage.book(never, window(0, 45), PeriodKind::PossiblyDoneAndOwed, never);
        coverage.note_restored(Stretch::one(window(0, 45), PeriodKind::Missed, never));
        [10, 20, 30, 99].into_iter().for_each(|at| coverage.split_restored(UnixMillis(at)));
        assert_eq!(ends(&coverage), [10, 20, 30, 45]);

        coverage.book(never, window(0, 10), PeriodKind::Done, never);
        coverage.owe_restored(window(20, 45));
        coverage.trim_restored(usize::MAX);
        assert_eq!(ends(&coverage), [20]);
        let kinds: Vec<_> = coverage.stretches.iter().map(|it| (it.end.0, it.kind)).collect();
        assert_eq!(kinds, [(20, PeriodKind::PossiblyDoneAndOwed), (45, PeriodKind::Missed)]);
        assert_eq!(coverage.stretches[1].periods().collect::<Vec<_>>(), [window(20, 30), window(30, 45)]);
    }
}
