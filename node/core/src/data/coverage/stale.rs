//! Stale windows: time that is done, but whose run began before its upstream work was done, or whose rerun broke off.
//!
//! They are a list beside the stretches, because the borders of done periods are not stored.

use super::{Coverage, Window};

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

    /// Takes the marks from the time of a window.
    pub(crate) fn clear_stale(&mut self, window: Window) {
        cut_out(&mut self.stale, window);
    }

    /// Keeps the list within its limit, and drops no mark. Windows that adjoin are joined first, because that marks no
    /// further time.
    pub(crate) fn fold_stale(&mut self) {
        while self.stale.len() > STALE_MAX {
            let adjoining = self.stale.array_windows().position(|[older, newer]| older.end == newer.start);
            let place = adjoining.unwrap_or(0);
            self.stale[place].end = self.stale.remove(place + 1).end;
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
