//! Windows, and rows of windows at even steps.

use crate::data::ids::UnixMillis;

/// The time (start, end]. The end of a run's window is its nominal time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Window {
    /// The moment before its first one.
    pub start: UnixMillis,
    /// Its last moment.
    pub end: UnixMillis,
}

impl Window {
    /// All time. The distance of its ends is a number still.
    pub const ALL: Self = Self::new(UnixMillis(i64::MIN / 4), UnixMillis(i64::MAX / 4));

    /// The time (start, end].
    pub const fn new(start: UnixMillis, end: UnixMillis) -> Self {
        Self { start, end }
    }

    /// The moments of the range [from, until).
    pub fn of_range(from: UnixMillis, until: UnixMillis) -> Self {
        let before = |at: UnixMillis| UnixMillis(at.0.saturating_sub(1));
        Self::new(before(from), before(until)).within(Self::ALL)
    }

    /// Reports whether it has no moment.
    pub fn is_empty(self) -> bool {
        self.start >= self.end
    }

    /// Reports whether it has a moment.
    pub fn has(self, at: UnixMillis) -> bool {
        self.start < at && at <= self.end
    }

    /// Reports whether two runs with these windows do some of the same work. A trigger has an empty one, as its repeats do.
    pub fn shares_work(self, other: Window) -> bool {
        self == other || !self.within(other).is_empty()
    }

    /// The moments that it shares with another window.
    #[must_use]
    pub fn within(self, other: Window) -> Self {
        Self::new(self.start.max(other.start), self.end.min(other.end))
    }
}

/// The state of a moment in a schedule's coverage. The numbers are stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PeriodKind {
    /// Owed: a run began, and did not succeed.
    Failed = 1,
    /// Owed: no run began.
    Missed = 2,
    /// Excused by a pause.
    Paused = 3,
    /// Excused by a freeze.
    Frozen = 4,
    /// Excused, because its run was cancelled, or not needed under `:failed` or `max_runs`.
    Cancelled = 5,
    /// Excused by the word of a person.
    Dismissed = 6,
    /// Excused, because a schedule that it runs after was excused.
    Upstream = 40,
    /// Excused, because it was never handed to a run.
    Before = 7,
    /// The details were given up, and none of the time was owed.
    PossiblyDone = 8,
    /// The details were given up, and some of the time may be owed.
    PossiblyDoneAndOwed = 9,
    /// A run has succeeded. It is never stored.
    Done = 10,
    /// A run that is not over holds it. It is never stored.
    Open = 11,
    /// It is not done, and an UNKNOWN run covers it. It is never stored.
    Unknown = 12,
}

impl PeriodKind {
    /// The kind of a stored number.
    pub fn from_number(number: u32) -> Option<Self> {
        use PeriodKind::{
            Before, Cancelled, Dismissed, Failed, Frozen, Missed, Paused, PossiblyDone, PossiblyDoneAndOwed,
        };
        let stored =
            [Failed, Missed, Paused, Frozen, Cancelled, Dismissed, Before, PossiblyDone, PossiblyDoneAndOwed];
        stored.into_iter().chain([PeriodKind::Upstream]).find(|kind| *kind as u32 == number)
    }

    /// Reports whether it takes a success or a dismissal to end it.
    pub fn is_owed(self) -> bool {
        self.is_failed_or_missed() || self == PeriodKind::PossiblyDoneAndOwed
    }

    /// Reports whether the time is owed and its periods are known.
    pub fn is_failed_or_missed(self) -> bool {
        matches!(self, PeriodKind::Failed | PeriodKind::Missed)
    }

    /// Reports whether a pause, a freeze or a link has excused it. A backfill makes up for such a period.
    pub(crate) fn is_skipped(self) -> bool {
        matches!(self, PeriodKind::Paused | PeriodKind::Frozen | PeriodKind::Upstream)
    }

    /// Reports whether its work is not done because a person wanted that.
    pub fn is_excused(self) -> bool {
        matches!(
            self,
            PeriodKind::Paused
                | PeriodKind::Frozen
                | PeriodKind::Cancelled
                | PeriodKind::Dismissed
                | PeriodKind::Upstream
                | PeriodKind::Before
        )
    }

    /// Reports whether some of its work may be done.
    pub fn is_possibly_done(self) -> bool {
        matches!(self, PeriodKind::PossiblyDone | PeriodKind::PossiblyDoneAndOwed)
    }

    /// Reports whether stretches of this kind know their periods.
    pub fn has_periods(self) -> bool {
        !self.is_possibly_done() && !matches!(self, PeriodKind::Before | PeriodKind::Done)
    }

    /// The kind of a skipped period if another scheduler may have done it.
    pub(crate) fn left_to_others(self) -> PeriodKind {
        match self {
            PeriodKind::Paused => PeriodKind::PossiblyDone,
            PeriodKind::Missed => PeriodKind::PossiblyDoneAndOwed,
            other => other,
        }
    }

    /// The kind after a dismissal, if that changes it.
    pub(crate) fn dismissed(self) -> Option<PeriodKind> {
        self.is_owed().then_some(if self.is_failed_or_missed() {
            PeriodKind::Dismissed
        } else {
            PeriodKind::PossiblyDone
        })
    }
}

/// Periods of one kind in a row: (start, first], and then windows of one length up to `end`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stretch {
    /// The start of the first period.
    pub start: UnixMillis,
    /// The nominal time of the first period.
    pub first: UnixMillis,
    /// The nominal time of the last period.
    pub end: UnixMillis,
    /// Number of periods, at least 1. It is 1 for a kind that does not know its periods.
    pub count: u32,
    /// State.
    pub kind: PeriodKind,
    /// For owed time: no later run has succeeded since it was booked.
    pub is_latest: bool,
    /// For owed time: the time at which its newest part was booked.
    pub booked_at: UnixMillis,
}

impl Stretch {
    /// A stretch of one period.
    pub(crate) fn one(Window { start, end }: Window, kind: PeriodKind, now: UnixMillis) -> Self {
        Self { start, first: end, end, count: 1, kind, is_latest: false, booked_at: now }.as_kind(kind, now)
    }

    /// All time before the first window of a schedule.
    pub(super) fn before(first_window_at: UnixMillis) -> Self {
        Self::one(Window::new(Window::ALL.start, first_window_at), PeriodKind::Before, first_window_at)
    }

    /// Its time, booked anew.
    pub(crate) fn as_kind(self, kind: PeriodKind, now: UnixMillis) -> Self {
        let (first, count) = if kind.has_periods() { (self.first, self.count) } else { (self.end, 1) };
        let booked_at = if kind.is_owed() { now } else { UnixMillis::default() };
        Self { first, count, kind, is_latest: kind.is_owed(), booked_at, ..self }
    }

    /// Reports whether its numbers describe periods at even steps.
    pub fn is_valid(&self) -> bool {
        let is_ordered = Window::ALL.start <= self.start && self.start < self.first && self.first <= self.end;
        is_ordered
            && self.end <= Window::ALL.end
            && self.count > 0
            && self.nominal(i64::from(self.count) - 1) == self.end
            && (self.count == 1 || self.first < self.end)
    }

    /// All of its time.
    pub fn window(&self) -> Window {
        Window::new(self.start, self.end)
    }

    /// Its periods, oldest first.
    pub fn periods(self) -> impl DoubleEndedIterator<Item = Window> {
        (0..i64::from(self.count)).map(move |place| self.slice(place, place + 1).window())
    }

    /// Its periods whose nominal times lie in a window. Time without known periods is cut at the ends of the window.
    pub fn ending_in(self, window: Window) -> Option<Stretch> {
        if !self.kind.has_periods() {
            return self.cut(window).next();
        }
        let (from, until) = (self.count_until(window.start), self.count_until(window.end));
        (from < until).then(|| self.slice(from, until))
    }

    /// Its time inside a window. A period that the window cuts becomes a shorter one.
    pub(crate) fn cut(self, window: Window) -> impl Iterator<Item = Stretch> {
        let inside = self.window().within(window);
        let (from, until) = (self.count_until(inside.start), self.count_until(inside.end));
        let whole = (from < until).then(|| Stretch { start: inside.start, ..self.slice(from, until) });
        let rest = Window::new(whole.map_or(inside.start, |whole| whole.end), inside.end);
        let short = Stretch { start: rest.start, first: rest.end, end: rest.end, count: 1, ..self };
        whole.into_iter().chain((!rest.is_empty()).then_some(short))
    }

    /// One stretch for this one and the next, if there is such a one.
    fn joined(self, next: Stretch) -> Option<Stretch> {
        if self.end != next.start || self.kind != next.kind {
            return None;
        }
        let (is_latest, booked_at) = (self.is_latest || next.is_latest, self.booked_at.max(next.booked_at));
        let joined = Stretch { end: next.end, is_latest, booked_at, ..self };
        if !self.kind.has_periods() {
            return Some(Stretch { first: next.end, ..joined });
        }
        let step = next.first.0 - next.start.0;
        let is_even = [self, next].iter().all(|stretch| stretch.count == 1 || stretch.step() == step);
        let count = self.count.checked_add(next.count)?;
        is_even.then_some(Stretch { count, ..joined })
    }

    fn step(&self) -> i64 {
        (self.end.0 - self.first.0) / i64::from(self.count.max(2) - 1)
    }

    fn nominal(&self, place: i64) -> UnixMillis {
        UnixMillis(self.first.0 + place * self.step())
    }

    /// Number of its nominal times up to a moment.
    fn count_until(&self, at: UnixMillis) -> i64 {
        match at {
            at if at < self.first => 0,
            at if at >= self.end => self.count.into(),
            at => (at.0 - self.first.0) / self.step() + 1,
        }
    }

    /// Its periods in the places from `from` on and before `until`.
    fn slice(self, from: i64, until: i64) -> Stretch {
        let start = if from == 0 { self.start } else { self.nominal(from - 1) };
        let count = u32::try_from(until - from).expect("a part is not longer than the whole");
        Stretch { start, first: self.nominal(from), end: self.nominal(until - 1), count, ..self }
    }
}

/// The stretch that a moment lies in.
pub(super) fn find(stretches: &[Stretch], at: UnixMillis) -> Option<&Stretch> {
    stretches.get(stretches.partition_point(|stretch| stretch.end < at)).filter(|found| found.start < at)
}

/// Replaces the stretches inside a window. Neighbours that fit together become one.
pub(crate) fn replace(
    stretches: &mut Vec<Stretch>,
    window: Window,
    with: impl FnOnce(Vec<Stretch>) -> Vec<Stretch>,
) {
    if window.is_empty() {
        return;
    }
    let from = stretches.partition_point(|stretch| stretch.end < window.start);
    let until = stretches.partition_point(|stretch| stretch.start <= window.end);
    let near = &stretches[from..until];
    let part = |window: Window| near.iter().flat_map(move |stretch| stretch.cut(window));
    let before = part(Window::new(Window::ALL.start, window.start));
    let after = part(Window::new(window.end, Window::ALL.end));
    let mut replaced: Vec<Stretch> = Vec::new();
    for next in before.chain(with(part(window).collect())).chain(after) {
        match replaced.last_mut().and_then(|last| Some((last.joined(next)?, last))) {
            Some((joined, last)) => *last = joined,
            None => replaced.push(next),
        }
    }
    stretches.splice(from..until, replaced);
}
