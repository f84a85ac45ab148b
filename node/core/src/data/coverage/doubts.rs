//! Doubts: windows that no run of their own has done, and whose work may be done all the same.
//!
//! A proxy answers 504 for the payout of 02:00, and the receiver pays at 02:01. The period is owed, and in doubt.
//!
//! - DOUBT-1: no repair runs owed time with an open doubt.
//! - DOUBT-2: a window in doubt shares no run of a repair with other time.
//! - DOUBT-3: a resume, a backfill or a repeat of the work that is not done leaves out the time with an open doubt. That time is
//!   owed then, and only a repair asks about it.

use super::{Coverage, Window};
use crate::data::ids::UnixMillis;
use crate::data::run::Series;
use crate::data::schedule::Schedule;

/// Number of doubts of one schedule: 10 KiB. Beyond it, old ones are dropped or joined.
pub const DOUBTS_MAX: usize = 256;
/// Number of doubled runs that one schedule remembers. The older ones keep their rows.
const DOUBLED_MAX: usize = 64;

/// The doubt about a window. That of a trigger is empty.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Doubt {
    /// The series in the key of the attempt for this window, if there was one.
    pub key: Option<Series>,
    /// No person and no policy has said that the work may run again. An UNKNOWN run asks by its row instead.
    pub is_open: bool,
    /// The reason for the doubt.
    pub sign: WorkSign,
}

/// A sign that owed work may be done.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum WorkSign {
    /// The result of an attempt was lost, or came from a proxy.
    #[default]
    Unanswered,
    /// An attempt did not choose to fail. Feature level 10, like the next four.
    Killed,
    /// The trigger with this nominal time ran while the window was owed.
    Triggered(UnixMillis),
    /// The window was merged into the run with this nominal time, which has begun.
    Merged(UnixMillis),
    /// An edit has given the same day or hour a further instant, at this time.
    Moved(UnixMillis),
    /// The schedule was retired until this time, and its work may have moved elsewhere (OWNER-9).
    Retired(UnixMillis),
    /// The cluster may have done it before a restore, and the repair that a person vouched for has stopped. Feature level 11.
    Restored,
}

impl WorkSign {
    /// The nominal time of the other run that may have done the work. A verdict on the window's own run says nothing of that one.
    pub fn other_run(self) -> Option<UnixMillis> {
        match self {
            Self::Unanswered | Self::Killed | Self::Restored => None,
            Self::Triggered(at) | Self::Merged(at) | Self::Moved(at) | Self::Retired(at) => Some(at),
        }
    }

    /// Its stored number and time.
    pub fn to_numbers(self) -> (u32, i64) {
        match self {
            Self::Unanswered => (0, 0),
            Self::Killed => (1, 0),
            Self::Triggered(at) => (2, at.0),
            Self::Merged(at) => (3, at.0),
            Self::Moved(at) => (4, at.0),
            Self::Retired(at) => (5, at.0),
            Self::Restored => (6, 0),
        }
    }

    /// The sign of a stored number and time.
    pub fn from_numbers(number: u32, at: i64) -> Option<Self> {
        let all = [
            Self::Unanswered,
            Self::Killed,
            Self::Triggered(UnixMillis(at)),
            Self::Merged(UnixMillis(at)),
            Self::Moved(UnixMillis(at)),
            Self::Retired(UnixMillis(at)),
            Self::Restored,
        ];
        all.into_iter().find(|sign| sign.to_numbers().0 == number)
    }
}

impl Coverage {
    /// The windows with open doubts that share a moment with a window.
    pub fn open_doubts(&self, window: Window) -> impl Iterator<Item = Window> {
        let open = self.doubts.iter().filter(|(_, doubt)| doubt.is_open);
        open.map(|(doubted, _)| *doubted).filter(move |doubted| doubted.shares_work(window))
    }

    /// Reports whether a moment is in doubt, open or not.
    pub(crate) fn doubts_at(&self, at: UnixMillis) -> bool {
        self.doubts.keys().any(|doubted| doubted.has(at))
    }

    /// The pairs of instants that an edit has put into one period, as far as one of the two is not done.
    pub(crate) fn moved_instants(&self) -> impl Iterator<Item = (UnixMillis, UnixMillis)> {
        self.doubts.iter().filter_map(|(window, doubt)| match doubt.sign {
            WorkSign::Moved(other) => Some((window.end, other)),
            _other => None,
        })
    }

    /// Forgets the signs of moved instants after a moment.
    pub(crate) fn forget_instants_after(&mut self, last: UnixMillis) {
        self.doubts.retain(|_, doubt| {
            let is_void = matches!(doubt.sign, WorkSign::Moved(at) if at > last);
            if is_void {
                (doubt.is_open, doubt.sign) = (false, WorkSign::default());
            }
            !is_void || doubt.key.is_some()
        });
    }

    /// Notes that another run may have done the work of a window.
    pub(crate) fn add_sign(&mut self, window: Window, sign: WorkSign) {
        let key = self.doubts.get(&window).and_then(|former| former.key);
        self.doubts.insert(window, Doubt { key, is_open: true, sign });
    }

    /// Closes the doubts about a window that `is_answered` picks. The rest of a longer window in doubt stays open.
    pub(crate) fn answer_doubts(&mut self, window: Window, is_answered: impl Fn(&Doubt) -> bool) {
        let mut rests = Vec::new();
        let touched = self.doubts.iter_mut().filter(|(doubted, _)| doubted.shares_work(window));
        for (doubted, doubt) in touched.filter(|(_, doubt)| is_answered(doubt)) {
            let sides =
                [Window::new(Window::ALL.start, window.start), Window::new(window.end, Window::ALL.end)];
            let beside = sides.map(|side| doubted.within(side)).into_iter();
            rests.extend(beside.filter(|rest| doubt.is_open && !rest.is_empty()).map(|rest| (rest, *doubt)));
            doubt.is_open = false;
        }
        // A closed doubt stays only for its key, or for its other instant.
        self.doubts.retain(|_, it| it.is_open || it.key.is_some() || matches!(it.sign, WorkSign::Moved(_)));
        rests.into_iter().for_each(|(rest, doubt)| self.reopen_doubt(rest, doubt));
    }

    /// Gives a window an open doubt that it has had.
    pub(super) fn reopen_doubt(&mut self, window: Window, doubt: Doubt) {
        let kept = self.doubts.entry(window).or_insert(doubt);
        kept.is_open = true;
        // The sign of another run must outlast a verdict on the window's own attempt.
        if kept.sign.other_run().is_none() && doubt.sign.other_run().is_some() {
            kept.sign = doubt.sign;
        }
    }

    /// Forgets the doubts that lie inside a window, because its result is known.
    pub(crate) fn end_doubts(&mut self, window: Window) {
        self.take_consent(window);
        self.answer_doubts(window, |doubt| doubt.key.is_none());
        self.doubts.retain(|doubted, _| !(doubted.shares_work(window) && doubted.within(window) == *doubted));
    }

    /// Keeps the lists within their limits. It drops only an old doubt, and only if no period stays open by it.
    pub(crate) fn fold_doubts(&mut self, max: usize) {
        let max = max.min(DOUBTS_MAX);
        while self.doubts.len() > max {
            let spare = self
                .doubts
                .iter()
                .take(max / 2)
                .find(|(doubted, doubt)| !doubt.is_open || doubted.is_empty());
            if let Some(spare) = spare.map(|(doubted, _)| *doubted) {
                self.doubts.remove(&spare);
            } else if let Some(((older, _), (newer, doubt))) =
                self.doubts.pop_first().zip(self.doubts.pop_first())
            {
                self.doubts.insert(Window::new(older.start, newer.end.max(older.end)), doubt);
            }
        }
        while self.doubled.len() > DOUBLED_MAX {
            self.doubled.pop_first();
        }
    }
}

impl Schedule {
    /// The windows that are in doubt because the schedule was retired (OWNER-9).
    pub fn doubted_gaps(&self) -> impl Iterator<Item = Window> {
        let doubts = self.coverage().into_iter().flat_map(|coverage| &coverage.doubts);
        doubts.filter(|(_, it)| it.is_open && matches!(it.sign, WorkSign::Retired(_))).map(|(gap, _)| *gap)
    }

    /// The parts of a window that have no open doubt (DOUBT-1).
    pub(crate) fn beyond_doubt(&self, window: Window) -> Vec<Window> {
        let mut parts = vec![window];
        self.coverage()
            .into_iter()
            .flat_map(|coverage| coverage.open_doubts(window))
            .for_each(|doubted| super::stale::cut_out(&mut parts, doubted));
        parts
    }

    /// The unbroken parts of a window that have open doubts, each with a sign. That of another run goes first.
    pub fn doubted_parts(&self, window: Window) -> Vec<(Window, WorkSign)> {
        let doubts = self.coverage().into_iter().flat_map(|coverage| &coverage.doubts);
        let mut parts: Vec<(Window, WorkSign)> = Vec::new();
        for (doubted, doubt) in doubts.filter(|(doubted, doubt)| doubt.is_open && doubted.shares_work(window))
        {
            let part = doubted.within(window);
            match parts.last_mut().filter(|(last, _)| last.end >= part.start) {
                Some((last, sign)) => {
                    last.end = last.end.max(part.end);
                    *sign = if sign.other_run().is_some() { *sign } else { doubt.sign };
                }
                None => parts.push((part, doubt.sign)),
            }
        }
        parts
    }

    /// Reports whether another run may have done some work of a window, and no person has agreed to run it again.
    pub(crate) fn has_sign_of_other_run(&self, window: Window) -> bool {
        self.signs_of_other_runs().any(|doubted| doubted.shares_work(window))
    }

    /// The windows with such a sign.
    pub fn signs_of_other_runs(&self) -> impl Iterator<Item = Window> {
        let doubts = self.coverage().into_iter().flat_map(|coverage| &coverage.doubts);
        doubts.filter(|(_, it)| it.is_open && it.sign.other_run().is_some()).map(|(doubted, _)| *doubted)
    }

    /// A window, cut wherever a doubt begins or ends (DOUBT-2).
    pub(crate) fn cut_at_doubts(&self, window: Window) -> Vec<Window> {
        let doubted = self
            .coverage()
            .into_iter()
            .flat_map(|coverage| coverage.doubts.keys())
            .filter(|doubted| doubted.shares_work(window));
        let mut borders: Vec<_> =
            doubted.flat_map(|it| [it.start, it.end]).filter(|at| window.has(*at)).collect();
        borders.extend([window.start, window.end]);
        borders.sort_unstable();
        borders.dedup();
        borders.array_windows().map(|[start, end]| Window::new(*start, *end)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(start: i64, end: i64) -> Window {
        Window::new(UnixMillis(start), UnixMillis(end))
    }

    fn doubting(all: impl IntoIterator<Item = (Window, bool)>) -> Coverage {
        let doubts = all.into_iter().map(|(window, is_open)| {
            (window, Doubt { key: Some(Series::Timing), is_open, sign: WorkSign::Unanswered })
        });
        Coverage { doubts: doubts.collect(), ..Coverage::default() }
    }

    #[test]
    fn a_success_ends_only_the_doubts_about_its_own_work() {
        let mut coverage = doubting([(window(10, 20), true), (window(15, 15), true), (window(20, 40), true)]);
        coverage.end_doubts(window(0, 30));
        assert_eq!(Vec::from_iter(coverage.doubts.keys().copied()), [window(15, 15), window(20, 40)]);
        coverage.end_doubts(window(15, 15));
        assert_eq!(coverage.doubts.len(), 1);
    }

    #[test]
    fn an_answer_about_one_period_of_a_merged_run_leaves_the_others_in_doubt() {
        let mut coverage = doubting([(window(10, 40), true)]);
        coverage.answer_doubts(window(20, 30), |_| true);
        assert_eq!(Vec::from_iter(coverage.open_doubts(Window::ALL)), [window(10, 20), window(30, 40)]);
    }

    #[test]
    fn the_sign_of_a_trigger_ends_period_by_period() {
        let mut coverage = Coverage::default();
        coverage.add_sign(window(10, 40), WorkSign::Triggered(UnixMillis(45)));
        coverage.end_doubts(window(20, 30));
        assert_eq!(Vec::from_iter(coverage.open_doubts(Window::ALL)), [window(10, 20), window(30, 40)]);
        coverage.answer_doubts(window(10, 20), |_| true);
        coverage.end_doubts(window(30, 40));
        assert_eq!(coverage, Coverage::default());
    }

    #[test]
    fn an_answer_about_one_period_leaves_the_sign_of_a_trigger_on_a_lost_one() {
        let mut coverage = doubting([(window(10, 20), false)]);
        coverage.add_sign(window(10, 30), WorkSign::Triggered(UnixMillis(35)));
        coverage.answer_doubts(window(20, 30), |_| true);
        let kept = coverage.doubts[&window(10, 20)];
        assert_eq!((kept.key, kept.sign), (Some(Series::Timing), WorkSign::Triggered(UnixMillis(35))));
    }

    #[test]
    fn no_period_loses_its_open_doubt_at_the_limit() {
        let periods =
            || (0..3 * DOUBTS_MAX as i64).map(|place| (window(20 * place, 20 * place + 10), place % 3 > 0));
        let mut coverage = doubting(periods());
        coverage.fold_doubts(usize::MAX);
        assert_eq!(coverage.doubts.len(), DOUBTS_MAX);
        assert!(coverage.doubts.contains_key(&window(15_300, 15_310)), "a new doubt keeps its key");
        assert!(periods().all(|(period, is_open)| !is_open
            || coverage.open_doubts(period).any(|it| it.within(period) == period)));
    }
}
