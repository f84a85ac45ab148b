//! A run is one row of the ledger. [`RunState::after`] is the total function of its moves.

mod census;
mod rare;
mod reason;
mod report;
mod state;
mod transition;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use crate::data::coverage::Window;
use crate::data::definition::Owes;
use crate::data::ids::{AttemptNo, BackfillId, Generation, RunId, ScheduleId, UnixMillis};
use crate::data::schedule::Schedule;

pub(crate) use census::Endings;
pub use census::{Census, StateSet};
pub use rare::{Keys, Rare, RareBox};
pub use reason::Reason;
pub use report::{Blocked, OutputFile, Report};
pub use state::{Ending, Lease, Retrying, RunState};
pub use transition::{AttemptResult, IllegalTransition, Resolution, RunEvent};

/// A row of the ledger.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Run {
    /// Handle.
    pub id: RunId,
    /// Schedule it belongs to.
    pub schedule: ScheduleId,
    /// Generation of the schedule that made it.
    pub generation: Generation,
    /// The instant that the timing names: the run's identity within its schedule.
    pub nominal_at: UnixMillis,
    /// The instant at which it should begin: the nominal time and its spread.
    pub scheduled_at: UnixMillis,
    /// The cause of the row.
    pub trigger: Trigger,
    /// Instant at which the row was made.
    pub created_at: UnixMillis,
    /// Its place in the leader's queues: since then it could have begun, or a run that it replaced. A run that has ended
    /// has none. Feature level 8.
    pub queued_at: Option<UnixMillis>,
    /// Begin of its window: it stands for the instants in (window_start_at, nominal_at].
    pub window_start_at: UnixMillis,
    /// Number of older instants merged into it.
    pub merged_count: u32,
    /// Attempts begun so far.
    pub attempt: AttemptNo,
    /// Data that few runs have.
    pub rare: RareBox,
    /// State.
    pub state: RunState,
}

impl Run {
    /// A run that waits to begin, with the schedule's current generation. Its window is empty, and it has no
    /// spread.
    pub fn due(
        id: RunId,
        schedule: &Schedule,
        nominal_at: UnixMillis,
        trigger: Trigger,
        now: UnixMillis,
    ) -> Self {
        Self {
            id,
            schedule: schedule.id,
            generation: schedule.generation,
            nominal_at,
            scheduled_at: nominal_at,
            trigger,
            created_at: now,
            queued_at: None,
            window_start_at: nominal_at,
            merged_count: 0,
            attempt: AttemptNo(0),
            rare: RareBox::default(),
            state: RunState::Due { held: None, retry: None },
        }
    }

    /// The reason for its state, or for its late begin.
    pub fn reason(&self) -> Option<Reason> {
        match &self.rare.resolution {
            Some(_) => Some(Reason::Resolved),
            None => self.state.reason(),
        }
    }

    /// The instant from which its lateness counts. A run that makes up for the past counts from its request.
    pub fn expected_at(&self) -> UnixMillis {
        match self.trigger {
            Trigger::Timer | Trigger::CatchUp | Trigger::Manual => self.scheduled_at,
            Trigger::Backfill(_) | Trigger::Resume | Trigger::Repeat => self.created_at,
        }
    }

    /// The earliest instant at which it may begin. A run without a spread may begin as soon as its row
    /// exists. Its instant has come once, even if the clock of a new leader is behind that of the former one.
    pub fn not_before(&self) -> UnixMillis {
        match &self.state {
            RunState::Due { retry: Some(retry), .. } => retry.not_before,
            RunState::Due { retry: None, .. } | RunState::Running(_) | RunState::Ended { .. } => {
                let is_spread = self.scheduled_at > self.nominal_at;
                if is_spread { self.scheduled_at } else { UnixMillis::default() }
            }
        }
    }

    /// The time that it stands for. That of a trigger is empty, as a rule.
    pub fn window(&self) -> Window {
        Window::new(self.window_start_at, self.nominal_at)
    }

    /// Reports whether it makes up for the past.
    pub fn is_remedy(&self) -> bool {
        match self.trigger {
            Trigger::Backfill(_) | Trigger::Resume | Trigger::Repeat => true,
            Trigger::Timer | Trigger::CatchUp | Trigger::Manual => false,
        }
    }

    /// Reports whether it waits for the work of its upstream schedules. A trigger does not, nor its repeat.
    pub fn is_guarded(&self) -> bool {
        self.trigger != Trigger::Manual && !self.window().is_empty()
    }

    /// Reports whether it is additional work that says nothing of the periods of its schedule (PARAMS-2, TRIGGER-2).
    pub fn touches_no_period(&self, schedule: &Schedule) -> bool {
        self.has_own_values() || (self.rare.is_extra && schedule.definition.liveness.owes != Owes::Latest)
    }

    /// Reports whether a trigger has taken it for its own run.
    pub fn is_hastened(&self) -> bool {
        self.rare.hastened_at.is_some()
    }

    /// Reports whether a person wants this very run again, even if the upstream time is excused or has not failed.
    pub(crate) fn is_forced(&self) -> bool {
        self.rare.repeats.as_ref().is_some_and(|repeated| !repeated.is_guarded)
    }

    /// Reports whether a person had it made for an instant of the timing, beside the row of the timing.
    pub fn is_for_instant(&self) -> bool {
        match self.trigger {
            Trigger::Backfill(_) => true,
            Trigger::Repeat => self.rare.repeats.as_ref().is_some_and(|run| run.series != Series::Manual),
            Trigger::Timer | Trigger::CatchUp | Trigger::Manual | Trigger::Resume => false,
        }
    }

    /// The series in its keys.
    #[inline]
    pub fn keys(&self) -> Keys {
        self.rare.keys.as_deref().copied().unwrap_or(Keys {
            period: self.series(),
            idempotency: self.series(),
            is_renewed: false,
        })
    }

    /// Reports whether it is for a period that is not done.
    pub(crate) fn does_period(&self) -> bool {
        !self.redoes_work() && !self.window().is_empty()
    }

    /// Reports whether it is a retry or a remedy for a period that is not done.
    pub fn is_second_try(&self) -> bool {
        let is_retry = self.attempt.0 > 1 || matches!(self.state, RunState::Due { retry: Some(_), .. });
        (is_retry || self.is_remedy()) && self.does_period()
    }

    /// Reports whether a person has asked for it although its work was done. Always false below feature level 9.
    pub fn redoes_work(&self) -> bool {
        self.rare.keys.as_ref().is_some_and(|keys| {
            !keys.is_renewed && matches!(keys.period, Series::Backfill(_) | Series::Repeat(_))
        })
    }

    /// The part of its schedule's ledger that it belongs to.
    pub fn series(&self) -> Series {
        match self.trigger {
            Trigger::Timer | Trigger::CatchUp => Series::Timing,
            Trigger::Manual | Trigger::Resume => Series::Manual,
            Trigger::Backfill(id) => Series::Backfill(id),
            Trigger::Repeat => Series::Repeat(self.id),
        }
    }
}

/// The run that another one repeats. Both have the same schedule and nominal time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Repeated {
    /// Its part of the ledger. The ledger may have dropped its row.
    pub series: Series,
    /// Reason of the repetition, in the words of the one who asked for it.
    pub reason: ArcStr,
    /// It was asked for only as far as its work is missing, so the guard of a chain may skip it. Feature level 8.
    pub is_guarded: bool,
}

/// A decision of a person or a program.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Verdict {
    /// The one who decided.
    pub actor: ArcStr,
    /// Reason, in the actor's words.
    pub reason: ArcStr,
    /// Instant of the decision.
    pub at: UnixMillis,
}

/// A request to cancel a run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Cancellation {
    /// [`Reason::CancelRequested`] or [`Reason::Replaced`].
    pub cause: Reason,
    /// The request.
    pub verdict: Verdict,
}

/// Part of a schedule's ledger. Each part has a nominal time once (RUN-1).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Series {
    /// Rows of the timing.
    Timing,
    /// Triggers by hand, and resumes.
    Manual,
    /// Rows of a backfill.
    Backfill(BackfillId),
    /// A repeat of another run, by its own handle. So an instant may be repeated any number of times.
    Repeat(RunId),
}

impl Series {
    /// The last series in order.
    pub const LAST: Self = Self::Repeat(RunId(u64::MAX));
}

/// The cause of a run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Trigger {
    /// The timing, on time.
    Timer,
    /// The timing, but the row was made late: Belfry was away at its instant.
    CatchUp,
    /// A person or a program.
    Manual,
    /// A backfill.
    Backfill(BackfillId),
    /// A resume, for the instants of the pause.
    Resume,
    /// A person or a program that had another run repeated.
    Repeat,
}
