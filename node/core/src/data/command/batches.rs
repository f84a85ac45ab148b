//! The elements of the leader's own actions, each of which carries many schedules or runs.

use std::time::Duration;

use arcstr::ArcStr;

use crate::data::ids::{AttemptNo, FencingToken, Generation, Revision, RunId, ScheduleId, UnixMillis};
use crate::data::run::{AttemptResult, Reason, Report};

/// The next instant of a schedule, computed with its calendars as they are now.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Retimed {
    /// The schedule.
    pub schedule: ScheduleId,
    /// Generation of the timing that the instant was computed from.
    pub generation: Generation,
    /// The newest revision of the calendars that the instant was computed with.
    pub calendars: Revision,
    /// The first instant after the watermark and the change.
    pub next_fire_at: Option<UnixMillis>,
    /// The new [occurrences](crate::schedule::Rare::occurrences) of the schedule. Empty below feature level 7.
    pub occurrences: Vec<u8>,
}

/// The next instant of a schedule by newer time-zone data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Rezoned {
    /// The schedule.
    pub schedule: ScheduleId,
    /// Generation of the timing that the instant was computed from.
    pub generation: Generation,
    /// Its next instant so far. The move is void if that has changed.
    pub former: UnixMillis,
    /// Its next instant by the newer data.
    pub next_fire_at: Option<UnixMillis>,
}

/// Schedules that are due at the same instant.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FireGroup {
    /// The instant.
    pub nominal_at: UnixMillis,
    /// A fire for each schedule.
    pub fires: Vec<Fire>,
}

/// One schedule's fire. It is void unless the schedule still has this next instant and this generation. So a
/// second leader, a retry or a replay cannot make one run twice (RUN-1).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fire {
    /// The schedule.
    pub schedule: ScheduleId,
    /// Generation of the timing that `next_fire_at` was computed from.
    pub generation: Generation,
    /// The instant after this one.
    pub next_fire_at: Option<UnixMillis>,
    /// Time from the nominal instant of the run to its scheduled one.
    pub spread_for: Duration,
    /// The verdict of the freeze calendars.
    pub freeze: Freeze,
}

/// The verdict of the freeze calendars on an instant.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Freeze {
    /// None of them covers it.
    #[default]
    Open,
    /// One of them covers it, so its row is SKIPPED.
    Frozen,
}

impl Fire {
    /// A fire at its nominal time.
    pub fn new(schedule: ScheduleId, generation: Generation, next_fire_at: Option<UnixMillis>) -> Self {
        Self { schedule, generation, next_fire_at, spread_for: Duration::ZERO, freeze: Freeze::Open }
    }

    /// Reports whether [`Fire::new`] can make it.
    pub fn is_plain(&self) -> bool {
        self.spread_for.is_zero() && self.freeze == Freeze::Open
    }
}

/// Begins asked for by one executor.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BeginGroup {
    /// Id of the executor process.
    pub executor: ArcStr,
    /// Its display name. Empty below feature level 6.
    pub executor_name: ArcStr,
    /// The begins.
    pub begins: Vec<Begin>,
}

/// A begin asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Begin {
    /// The run.
    pub run: RunId,
    /// Number of the attempt. It makes a second request harmless.
    pub attempt: AttemptNo,
}

/// The end of an attempt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Completion {
    /// The run.
    pub run: RunId,
    /// The fencing token of the attempt.
    pub token: FencingToken,
    /// Its result.
    pub result: AttemptResult,
    /// Time from the end of the attempt to the command. 0 below feature level 6.
    pub ended_ago: Duration,
    /// The executor's opinion on another attempt.
    pub retryable: Retryable,
    /// Exit code, message and output.
    pub report: Report,
}

/// The executor's opinion on another attempt.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Retryable {
    /// Another attempt may help: the policy decides.
    #[default]
    Perhaps,
    /// Another attempt is useless, whatever the policy says.
    Never,
}

/// A lease whose executor vanished, or overran.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaseLoss {
    /// The run.
    pub run: RunId,
    /// The fencing token of the lease.
    pub token: FencingToken,
    /// Reason of the loss.
    pub reason: Reason,
}

/// Records for retention to drop, chosen by [`crate::retention::select`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Prune {
    /// Rows. A row that has not ended stays.
    pub runs: Vec<RunId>,
    /// Reports of rows that stay.
    pub reports: Vec<RunId>,
    /// Runs whose reports lose their output and stay. Empty below feature level 6.
    pub outputs: Vec<RunId>,
    /// Answers, by sequence.
    pub answers: Vec<u64>,
    /// Changes of callers before this sequence. 0 below feature level 6.
    pub changes_before: u64,
    /// Further changes of callers, by sequence. Empty below feature level 7.
    pub changes: Vec<u64>,
    /// Changes of callers that lose their former definition and stay. Empty below feature level 7.
    pub formers: Vec<u64>,
    /// Retired schedules and items to delete. Empty below feature level 8.
    pub retired: Vec<ScheduleId>,
}

impl Prune {
    /// Reports whether there is nothing to drop.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
