//! The gate: the one judge of whether the work of a period may run, or may be settled without a run.
//!
//! | the period is | run it | record it as done, or dismiss it |
//! |---|---|---|
//! | open, waiting | no second run | yes, and its run is cancelled |
//! | open, working | refused | refused |
//! | owed | yes | yes |
//! | possibly done | only with consent | yes |
//! | done | only with consent | nothing to do |
//! | dismissed | only if it is named | nothing to do |
//!
//! - GATE-1: every repair, repeat, backfill and resume asks this table at its command, and its run asks again for its first lease.

use super::{PeriodKind, Periods, Window, cut_out};
use crate::data::repair::joined;

/// The state of a period, without its reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PeriodState {
    /// Its run waits for an attempt.
    Waiting,
    /// An attempt is under way.
    Working,
    /// Its work is not done.
    Owed,
    /// Its work may be done.
    PossiblyDone,
    /// Its work is done.
    Done,
    /// Its work was given up, or lies before the schedule.
    Dismissed,
}

/// The work that a person has agreed to. Each value includes the ones before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Consent {
    /// Owed work runs.
    Owed,
    /// The person has named the period, by a range or by its run.
    Named,
    /// Work runs again although it is done, or may be.
    Again,
}

impl PeriodState {
    /// The state of a kind of time that has no open doubt. Only its run tells whether open time waits.
    pub fn of(kind: PeriodKind) -> Self {
        match kind {
            PeriodKind::Open => Self::Working,
            PeriodKind::Failed | PeriodKind::Missed => Self::Owed,
            PeriodKind::Unknown | PeriodKind::PossiblyDone | PeriodKind::PossiblyDoneAndOwed => {
                Self::PossiblyDone
            }
            PeriodKind::Done => Self::Done,
            PeriodKind::Paused
            | PeriodKind::Frozen
            | PeriodKind::Cancelled
            | PeriodKind::Dismissed
            | PeriodKind::Upstream
            | PeriodKind::Before => Self::Dismissed,
        }
    }

    /// Reports whether a new run may do the work.
    pub fn admits(self, consent: Consent) -> bool {
        match self {
            Self::Waiting | Self::Working => false,
            Self::Owed => true,
            Self::PossiblyDone | Self::Done => consent >= Consent::Again,
            Self::Dismissed => consent >= Consent::Named,
        }
    }

    /// Reports whether a person may record the work as done, or give it up.
    pub fn may_be_settled(self) -> bool {
        self != Self::Working
    }
}

impl Periods {
    /// The unbroken parts of a window that a new run may do. The time in `doubted` is possibly done, whatever its kind.
    pub(crate) fn admitted(
        &self,
        window: Window,
        doubted: impl IntoIterator<Item = Window>,
        consent: Consent,
    ) -> Vec<Window> {
        let mut parts = self.parts(window, |kind| PeriodState::of(kind).admits(consent));
        if !PeriodState::PossiblyDone.admits(consent) {
            joined(doubted).into_iter().for_each(|it| cut_out(&mut parts, it));
        }
        parts
    }
}
