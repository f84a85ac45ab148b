//! The coverage of a schedule: the windows that are not done, exactly as they were handed out.
//!
//! ```text
//!   before the first one │  done  │ failed │  done  │ paused · paused · paused │ open │
//!   ─────────────────────┴────────┴────────┴────────┴──────────────────────────┴──────┴──► handed_until
//!           implied                 stretch                  stretch             a row
//! ```
//!
//! Rows record what happened, but the rules decide by the coverage. A healthy schedule stores nothing.
//!
//! A forgotten booking would read as done. The witness of the simulation guards against that.
//!
//! - COVER-1: one run at most holds a moment.
//! - COVER-2: a remedy gets windows with their old nominal times. Edits and retention change nothing here.
//! - COVER-3: a period stays owed until a success or a dismissal, or until the guard of a chain skips its remedy.
//!   Time that is done runs again only if a person says so.
//! - COVER-4: the coverage is bounded. Its oldest stretches fold into one that counts as possibly done, never as done.

mod consent;
mod doubts;
mod gate;
mod periods;
mod restored;
mod stale;
mod stretch;
mod undecided;

use std::collections::{BTreeMap, BTreeSet};

pub use doubts::{DOUBTS_MAX, Doubt, WorkSign};
pub use gate::{Consent, PeriodState};
pub use periods::{Owed, OwedPeriods, Periods};
pub use stale::STALE_MAX;
pub(crate) use stale::cut_out;
pub(crate) use stretch::replace as replace_stretches;
pub use stretch::{PeriodKind, Stretch, Window};

use crate::data::ids::{FencingToken, RunId, ScheduleId, UnixMillis};

/// Limit on the stretches in the coverage of one schedule: 40 KiB.
pub const STRETCHES_MAX: usize = 1024;

/// The stored part of a schedule's coverage.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Coverage {
    /// Time that is not done, in order. The time before the first window is implied, unless the first stretch has no start.
    pub stretches: Vec<Stretch>,
    /// Runs under way whose windows may not grow any more, each with the start of the part that it answers for.
    pub own_starts: BTreeMap<RunId, UnixMillis>,
    /// Runs under way, each with the instants of other schedules that it waits for ([`crate::chain`]).
    pub awaited: BTreeMap<(RunId, ScheduleId), UnixMillis>,
    /// The windows of stale runs, in order. Feature level 8, like the next field.
    pub stale: Vec<Window>,
    /// Running and UNKNOWN runs, each with the attempt that is stale if it succeeds.
    pub stale_attempts: BTreeMap<RunId, FencingToken>,
    /// The windows whose work may be done. Feature level 9, like the next field.
    pub doubts: BTreeMap<Window, Doubt>,
    /// The nominal times whose work may have been done twice, until a person dismisses them.
    pub doubled: BTreeSet<UnixMillis>,
    /// The periods of the time that a restore has marked as possibly done, in order. Feature level 9.
    pub restored: Vec<Stretch>,
    /// The periods that had no successful run of their own, until a person says whether that matters. In order. Feature level 11.
    pub undecided: Vec<Stretch>,
    /// The doubts that a person has answered for runs which are still to come. Feature level 11.
    pub agreed: BTreeMap<Window, Doubt>,
    /// Time whose input came late for a run that may have done it: one under way, or a merged one. In order. Feature level 11.
    pub stale_if_done: Vec<Window>,
}

impl Coverage {
    /// Reports whether the stretches and the stale windows are valid and in order.
    pub fn is_valid(&self) -> bool {
        let are_valid = |all: &[Stretch]| {
            all.iter().all(Stretch::is_valid) && all.is_sorted_by(|one, next| one.end <= next.start)
        };
        are_valid(&self.stretches)
            && are_valid(&self.restored)
            && are_valid(&self.undecided)
            && [&self.stale, &self.stale_if_done].into_iter().all(|all| {
                all.iter().all(|window| !window.is_empty())
                    && all.is_sorted_by(|one, next| one.end <= next.start)
            })
    }

    /// Makes a window one period of a kind, whatever it was.
    pub(crate) fn book(
        &mut self,
        first_window_at: UnixMillis,
        window: Window,
        kind: PeriodKind,
        now: UnixMillis,
    ) {
        if window.is_empty() {
            return;
        }
        if window.start < first_window_at && !self.has_before() {
            self.stretches.insert(0, Stretch::before(first_window_at));
        }
        let booked = (kind != PeriodKind::Done).then(|| Stretch::one(window, kind, now));
        stretch::replace(&mut self.stretches, window, |_| booked.into_iter().collect());
        if self.stretches.first() == Some(&Stretch::before(first_window_at)) {
            self.stretches.remove(0);
        }
    }

    /// Gives the stored periods inside a window another kind. They keep their nominal times.
    pub(crate) fn rebook(
        &mut self,
        window: Window,
        now: UnixMillis,
        to: impl Fn(PeriodKind) -> Option<PeriodKind>,
    ) {
        let rebooked = |former: Stretch| match to(former.kind) {
            // Owed time that becomes possibly done keeps its age, so it raises no second alert.
            Some(kind @ PeriodKind::PossiblyDoneAndOwed) if former.kind.is_owed() => {
                Stretch { is_latest: former.is_latest, ..former.as_kind(kind, former.booked_at) }
            }
            Some(kind) => former.as_kind(kind, now),
            None => former,
        };
        stretch::replace(&mut self.stretches, window, |inside| inside.into_iter().map(rebooked).collect());
    }

    /// Notes a success that comes after the owed periods up to a nominal time.
    pub(crate) fn supersede(&mut self, until: UnixMillis) {
        let older = self.stretches.iter_mut().take_while(|stretch| stretch.end <= until);
        older.for_each(|stretch| stretch.is_latest = false);
    }

    /// Folds the oldest stretches, and the time between them, into one (COVER-4).
    pub(crate) fn fold(&mut self, max: usize) {
        let Some(surplus) = self.stretches.len().checked_sub(max).filter(|surplus| *surplus > 0) else {
            return;
        };
        let first = usize::from(self.has_before());
        let folded = &self.stretches[first..=first + surplus];
        let owed = || folded.iter().filter(|stretch| stretch.kind.is_owed());
        let window = Window::new(folded[0].start, folded[surplus].end);
        let possibly_done = match owed().map(|stretch| stretch.booked_at).max() {
            Some(booked_at) => Stretch {
                is_latest: owed().any(|stretch| stretch.is_latest),
                ..Stretch::one(window, PeriodKind::PossiblyDoneAndOwed, booked_at)
            },
            None => Stretch::one(window, PeriodKind::PossiblyDone, UnixMillis::default()),
        };
        self.stretches.splice(first..=first + surplus, [possibly_done]);
        if self.stretches.capacity() > 2 * max {
            self.stretches.shrink_to(max + 2);
        }
    }

    /// Number of the stretches that count against the limit of all coverage.
    pub(crate) fn stretch_count(&self) -> usize {
        self.stretches.len() + self.undecided.len()
    }

    /// The stored stretch that a moment lies in.
    pub(crate) fn stretch_at(&self, at: UnixMillis) -> Option<&Stretch> {
        stretch::find(&self.stretches, at)
    }

    /// The stored time inside a window that is excused.
    pub(crate) fn excused_in(&self, window: Window) -> Vec<Window> {
        let excused = self.stretches.iter().filter(|stretch| stretch.kind.is_excused());
        excused.map(|stretch| stretch.window().within(window)).filter(|part| !part.is_empty()).collect()
    }

    /// Reports whether any stored time is owed. A run may hold that time.
    pub(crate) fn has_owed_time(&self) -> bool {
        self.stretches.iter().any(|stretch| stretch.kind.is_owed())
    }

    fn has_before(&self) -> bool {
        self.stretches.first().is_some_and(|first| first.start == Window::ALL.start)
    }
}
