//! Stale windows: time that is done, but whose run began before its upstream work was done, or whose rerun broke off.
//!
//! They are a list beside the stretches, because the borders of done periods are not stored.

use super::{Coverage, Window};
use crate::data::repair::joined;

/// Number of stale windows of one schedule: 4 KiB. Beyond it, old windows are joined.
pub const STALE_MAX: usize = 256;

impl Coverage {
    /// Marks the done parts of a window as stale.
    pub(crate) fn mark_stale(&mut self, window: Window) {
        let mut done = Vec::from_iter((!window.is_empty()).then_some(window));
        let from = self.stretches.partition_point(|stretch| stretch.end <= window.start);
        for stretch in self.stretches[from..].iter().take_while(|stretch| stretch.start < window.end) {
            cut_out(&mut done, stretch.window());
        }
        cut_out(&mut self.stale, window);
        let place = self.stale.partition_point(|older| older.end <= window.start);
        self.stale.splice(place..place, done);
    }

    /// Marks the done parts of a window as stale, and the others as [stale if done](Self::stale_if_done).
    pub(crate) fn mark_all_stale(&mut self, window: Window) {
        self.mark_stale(window);
        let from = self.stretches.partition_point(|stretch| stretch.end <= window.start);
        let undone = self.stretches[from..].iter().take_while(|stretch| stretch.start < window.end);
        self.mark_stale_if_done(undone.map(|stretch| stretch.window().within(window)).collect());
    }

    /// Notes that some windows are [stale if done](Self::stale_if_done).
    pub(crate) fn mark_stale_if_done(&mut self, windows: Vec<Window>) {
        if !windows.is_empty() {
            self.stale_if_done = joined(self.stale_if_done.iter().copied().chain(windows));
        }
    }

    /// Takes the time of a window out of that which is stale if done, and gives it.
    pub(crate) fn take_stale_if_done(&mut self, window: Window) -> Vec<Window> {
        let inside = joined(self.stale_if_done.iter().map(|it| it.within(window)));
        cut_out(&mut self.stale_if_done, window);
        inside
    }

    /// Takes the marks from the time of a window.
    pub(crate) fn clear_stale(&mut self, window: Window) {
        cut_out(&mut self.stale, window);
    }

    /// Keeps the lists within their limit, and drops no mark. Windows that adjoin are joined first, because that marks no
    /// further time.
    pub(crate) fn fold_stale(&mut self) {
        for all in [&mut self.stale, &mut self.stale_if_done] {
            while all.len() > STALE_MAX {
                let adjoining = all.array_windows().position(|[older, newer]| older.end == newer.start);
                let place = adjoining.unwrap_or(0);
                all[place].end = all.remove(place + 1).end;
            }
        }
    }
}

/// Takes some time out of windows that are in order.
pub(crate) fn cut_out(windows: &mut Vec<Window>, time: Window) {
    let from = windows.partition_point(|window| window.end <= time.start);
    let until = windows.partition_point(|window| window.start < time.end);
    if from < until && !time.is_empty() {
        let rests =
            [Window::new(windows[from].start, time.start), Window::new(time.end, windows[until - 1].end)];
        windows.splice(from..until, rests.into_iter().filter(|rest| !rest.is_empty()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::coverage::PeriodKind;
    use crate::data::ids::UnixMillis;

    fn window(start: i64, end: i64) -> Window {
        Window::new(UnixMillis(start), UnixMillis(end))
    }

    #[test]
    fn only_done_time_is_stale() {
        let mut coverage = Coverage::default();
        coverage.book(UnixMillis(0), window(10, 20), PeriodKind::Failed, UnixMillis(21));
        coverage.mark_stale(window(0, 50));
        coverage.clear_stale(window(30, 40));
        assert_eq!(coverage.stale, [window(0, 10), window(20, 30), window(40, 50)]);
    }

    #[test]
    fn a_full_list_joins_windows_and_drops_none() {
        let mut coverage = Coverage::default();
        for start in (0..).step_by(20).take(STALE_MAX + 1).chain([70]) {
            coverage.mark_stale(window(start, start + 10));
        }
        coverage.fold_stale();
        assert_eq!(coverage.stale.len(), STALE_MAX);
        assert_eq!(coverage.stale[..4], [window(0, 10), window(20, 30), window(40, 50), window(60, 90)]);
        coverage.mark_stale(window(12, 14));
        coverage.fold_stale();
        assert_eq!(coverage.stale[..2], [window(0, 14), window(20, 30)]);
    }
}
