//! A run that may begin, with everything that decides when it goes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::each::Taker;
use belfry_core::owner::Claim;
use belfry_core::{RunId, UnixMillis};
use tokio::time::Instant;

/// A waiting run gains one level of priority after each step. The lowest priority thus overtakes
/// a run of the highest that comes four minutes later (8 levels). That is about as late as a
/// cron of every five minutes may be.
pub(crate) const AGING_STEP: Duration = Duration::from_secs(30);

/// The kind of executor that a run needs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct Need {
    pub(crate) pool: ArcStr,
    pub(crate) handler: ArcStr,
    /// Behind one pointer, because every waiting run has a need.
    pub(crate) extras: Arc<Extras>,
}

/// The needs that most runs do not have. Those runs share one empty value.
#[derive(PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub(crate) struct Extras {
    /// Labels that an executor must have.
    pub(crate) selector: BTreeMap<ArcStr, ArcStr>,
    /// True if the executor must pass parameters on.
    pub(crate) has_params: bool,
    pub(crate) taker: Taker,
    pub(crate) claim: Option<Claim>,
}

/// Classes of runs, in the order in which they go.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum Class {
    /// The instant has just come, or a user triggered the run.
    OnTime,
    /// The row was made late, after an outage.
    CatchUp,
    /// The run makes up for instants of the past: a backfill, or a resume.
    Backfill,
}

impl Class {
    pub(crate) const ALL: [Class; 3] = [Class::OnTime, Class::CatchUp, Class::Backfill];

    /// True if starts of this class count against the catch-up budget.
    pub(crate) fn is_recovery(self) -> bool {
        match self {
            Class::OnTime => false,
            Class::CatchUp | Class::Backfill => true,
        }
    }

    /// The name in metrics.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Class::OnTime => "on_time",
            Class::CatchUp => "catch_up",
            Class::Backfill => "backfill",
        }
    }
}

/// A level from 1 to 9. The greater goes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct Priority(u8);

impl Priority {
    /// Returns `None` unless the level is 1 to 9.
    pub(crate) fn new(level: u8) -> Option<Self> {
        (1..=9).contains(&level).then_some(Self(level))
    }

    /// The delay that this priority adds to the rank of a run, compared with the highest one.
    pub(super) fn handicap(self) -> Duration {
        AGING_STEP * u32::from(9 - self.0)
    }
}

impl Default for Priority {
    fn default() -> Self {
        Self(5)
    }
}

/// A run that may begin.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ReadyRun {
    pub(crate) id: RunId,
    pub(crate) need: Need,
    pub(crate) namespace: ArcStr,
    pub(crate) class: Class,
    pub(crate) priority: Priority,
    /// The start of its wait, by the ledger.
    pub(crate) since: UnixMillis,
    /// The earliest start: the end of a retry's back-off, or the run's place in its spread.
    pub(crate) not_before: Option<Instant>,
}
