//! The coverage as its readers see it: all time up to the last window, each moment in one state.

use std::collections::BTreeSet;

use super::Coverage;
use super::stretch::{self, PeriodKind, Stretch, Window};
use crate::data::definition::Owes;
use crate::data::ids::UnixMillis;
use crate::data::run::{Run, Series};
use crate::data::schedule::Schedule;

/// The time of a schedule, by state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Periods {
    /// In order and without gaps, up to the end of the last window.
    spans: Vec<Stretch>,
    owes: Owes,
    /// A run of the timing or a trigger has begun, and is not over.
    is_running: bool,
    /// The time that strict links wait for, or will. In order, and no two windows touch.
    awaited: Vec<Window>,
}

/// The owed periods of a schedule. Time that a run holds, or that is UNKNOWN, is not among them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct OwedPeriods {
    /// All owed periods.
    pub all: Option<Owed>,
    /// The owed periods that need a person, by [`Owes`] or because a link waits for them.
    pub pressing: Option<Owed>,
}

/// Some owed periods.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Owed {
    /// Number of periods. A possibly done stretch counts as one.
    pub count: u64,
    /// The oldest period.
    pub oldest: Window,
    /// The newest period.
    pub newest: Window,
    /// The kind of the newest period.
    pub kind: PeriodKind,
    /// The time of the last booking.
    pub booked_at: UnixMillis,
}

impl Periods {
    /// Reads the stored coverage together with the runs that are not over, and the UNKNOWN ones.
    pub(crate) fn of<'a>(
        schedule: &Schedule,
        (coverage, handed_until): (&Coverage, UnixMillis),
        active: impl Iterator<Item = &'a Run>,
        unknown: impl Iterator<Item = &'a Run>,
    ) -> Self {
        let never = UnixMillis::default();
        let handed = Window::new(Window::ALL.start, handed_until);
        let before = (!coverage.has_before()).then(|| Stretch::before(schedule.first_window_at));
        let stored = before.iter().chain(&coverage.stretches).flat_map(|stretch| stretch.cut(handed));
        let (mut spans, mut reached) = (Vec::with_capacity(2 * coverage.stretches.len() + 2), handed.start);
        for next in stored.map(Some).chain([None]) {
            let done = Window::new(reached, next.map_or(handed.end, |next| next.start));
            spans.extend((!done.is_empty()).then(|| Stretch::one(done, PeriodKind::Done, never)));
            spans.extend(next);
            reached = next.map_or(reached, |next| next.end);
        }
        for run in unknown {
            let doubted = |span: Stretch| match span.kind {
                // A rerun of done work may still be rewriting its result.
                PeriodKind::Done if !run.redoes_work() => span,
                PeriodKind::PossiblyDone | PeriodKind::PossiblyDoneAndOwed => span,
                _not_done => span.as_kind(PeriodKind::Unknown, never),
            };
            stretch::replace(&mut spans, run.window(), |inside| inside.into_iter().map(doubted).collect());
        }
        let mut is_running = false;
        for run in active {
            let held = run.window().within(handed);
            stretch::replace(&mut spans, held, |_| vec![Stretch::one(held, PeriodKind::Open, never)]);
            let may_cover =
                matches!(run.series(), Series::Timing | Series::Manual) && !run.touches_no_period(schedule);
            is_running |= run.attempt.0 > 0 && may_cover;
        }
        Self { spans, owes: schedule.definition.liveness.owes, is_running, awaited: Vec::new() }
    }

    /// Marks some windows as awaited, so that the owed periods inside them need a person.
    pub(crate) fn set_awaited(&mut self, windows: BTreeSet<Window>) {
        for window in windows {
            match self.awaited.last_mut() {
                Some(last) if last.end >= window.start => last.end = last.end.max(window.end),
                Some(_) | None => self.awaited.push(window),
            }
        }
    }

    /// Reports whether there is an owed period that needs no person.
    pub(crate) fn owes_without_pressing(&self) -> bool {
        self.spans.iter().any(|span| span.kind.is_owed() && !self.presses(span))
    }

    /// The end of the last window.
    pub fn handed_until(&self) -> UnixMillis {
        self.spans.last().map_or(Window::ALL.start, |last| last.end)
    }

    /// The state of a moment, or `None` after the last window.
    pub fn state_at(&self, at: UnixMillis) -> Option<PeriodKind> {
        stretch::find(&self.spans, at).map(|span| span.kind)
    }

    /// The period that a moment lies in, if the coverage knows the periods of that time.
    pub fn period_at(&self, at: UnixMillis) -> Option<(Window, PeriodKind)> {
        let span = stretch::find(&self.spans, at).filter(|span| span.kind.has_periods())?;
        let rest = span.ending_in(Window::of_range(at, Window::ALL.end))?;
        Some((Window::new(rest.start, rest.first), span.kind))
    }

    /// The time inside a window, oldest first and without gaps. A period that the window cuts becomes a shorter one.
    pub fn spans(&self, window: Window) -> impl Iterator<Item = Stretch> + '_ {
        self.near(window).iter().flat_map(move |span| span.cut(window))
    }

    /// The whole periods whose nominal times lie in a window, oldest first. See [`Stretch::ending_in`].
    pub fn ending_in(&self, window: Window) -> impl DoubleEndedIterator<Item = Stretch> + '_ {
        self.near(window).iter().filter_map(move |span| span.ending_in(window))
    }

    /// The unbroken parts of a window whose states fit.
    pub fn parts(&self, window: Window, fits: impl Fn(PeriodKind) -> bool) -> Vec<Window> {
        let mut parts: Vec<Window> = Vec::new();
        for span in self.spans(window).filter(|span| fits(span.kind)) {
            match parts.last_mut().filter(|last| last.end == span.start) {
                Some(last) => last.end = span.end,
                None => parts.push(span.window()),
            }
        }
        parts
    }

    /// Reports whether all of a window is done, and no run holds any of it.
    pub(crate) fn is_done(&self, window: Window) -> bool {
        self.parts(window, |kind| kind == PeriodKind::Done) == [window]
    }

    /// Sums up the owed periods.
    pub fn owed(&self) -> OwedPeriods {
        let owed = || self.spans.iter().filter(|span| span.kind.is_owed());
        OwedPeriods { all: Owed::of(owed()), pressing: Owed::of(owed().filter(|span| self.presses(span))) }
    }

    /// Reports whether a stretch is owed and needs a person.
    pub fn presses(&self, span: &Stretch) -> bool {
        let has_no_successor = match self.owes {
            Owes::Each => true,
            // The run that was in the way may still succeed.
            Owes::Unstated | Owes::Latest => {
                span.is_latest && !(span.kind == PeriodKind::Missed && self.is_running)
            }
        };
        let next = self.awaited.get(self.awaited.partition_point(|window| window.end <= span.start));
        let is_awaited = next.is_some_and(|window| window.start < span.end);
        span.kind.is_owed() && (has_no_successor || is_awaited)
    }

    /// Reports whether a later success has come after an owed stretch, so that it needs no repair.
    pub fn is_overtaken(&self, span: &Stretch) -> bool {
        span.kind.is_owed() && !span.is_latest && !self.presses(span)
    }

    /// Shows the overtaken time as dismissed, except for some stretches.
    pub(crate) fn dismiss_overtaken(&mut self, kept: &[Stretch]) {
        let mut overtaken: Vec<_> =
            self.spans.iter().filter(|span| self.is_overtaken(span)).map(Stretch::window).collect();
        kept.iter().for_each(|it| super::cut_out(&mut overtaken, it.window()));
        let dismissed = |it: Stretch| it.as_kind(it.kind.dismissed().unwrap_or(it.kind), it.booked_at);
        for window in overtaken {
            stretch::replace(&mut self.spans, window, |inside| inside.into_iter().map(dismissed).collect());
        }
    }

    fn near(&self, window: Window) -> &[Stretch] {
        let from = self.spans.partition_point(|span| span.end <= window.start);
        let until = self.spans.partition_point(|span| span.start < window.end);
        &self.spans[from..until.max(from)]
    }
}

impl Owed {
    fn of<'a>(owed: impl Iterator<Item = &'a Stretch>) -> Option<Self> {
        let each = owed.map(|span| Owed {
            count: span.count.into(),
            oldest: Window::new(span.start, span.first),
            newest: span.periods().next_back().unwrap_or(span.window()),
            kind: span.kind,
            booked_at: span.booked_at,
        });
        each.reduce(|older, newer| Owed {
            count: older.count + newer.count,
            oldest: older.oldest,
            booked_at: older.booked_at.max(newer.booked_at),
            ..newer
        })
    }
}
