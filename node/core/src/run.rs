//! A run is one row of the ledger. [`RunState::after`] is the total function of its moves.
//!
//! ```text
//!              ┌────── NotStarted (handed back) · Retry (failed, or lost under RETRY) ──────┐
//!              ▼                                                                            │
//!  created ─► DUE ──── Begin ───► RUNNING ──── Completed ──► SUCCEEDED │ FAILED │ TIMED_OUT │ CANCELLED
//!     │        │                     ├───────── LeaseLost ──► UNKNOWN ── late completion, Resolve ──┘
//!     │        │                     └───────── Fail ───────► FAILED
//!     │        └─ Merge ─► MERGED · Expire ─► EXPIRED · Cancel ─► CANCELLED · Skip ─► SKIPPED
//!     └─ SKIPPED
//! ```

use arcstr::ArcStr;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::coverage::Window;
use crate::ids::{AttemptNo, BackfillId, FencingToken, Generation, RunId, ScheduleId, UnixMillis};
use crate::params::Values;
use crate::schedule::Schedule;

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
    /// The caller who asked for it; empty for runs of the timing.
    pub actor: ArcStr,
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
    /// It runs beside other runs of its schedule.
    pub beside: bool,
    /// The values of its parameters.
    pub params: Values,
    /// The request to cancel it, if there was one.
    pub cancel: Option<Box<Cancellation>>,
    /// The word of the operator who settled it after it was UNKNOWN.
    pub resolution: Option<Box<Verdict>>,
    /// The run that it repeats. Only with [`Trigger::Repeat`].
    pub repeats: Option<Box<Repeated>>,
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
            actor: ArcStr::new(),
            created_at: now,
            queued_at: None,
            window_start_at: nominal_at,
            merged_count: 0,
            attempt: AttemptNo(0),
            beside: false,
            params: Values::default(),
            cancel: None,
            resolution: None,
            repeats: None,
            state: RunState::Due { held: None, retry: None },
        }
    }

    /// The reason for its state, or for its late begin.
    pub fn reason(&self) -> Option<Reason> {
        match &self.resolution {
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

    /// Reports whether it waits for the accounts of the schedules that its own names. A trigger does not, nor its repeat.
    pub fn is_guarded(&self) -> bool {
        self.trigger != Trigger::Manual && !self.window().is_empty()
    }

    /// Reports whether a person had it made for an instant of the timing, beside the row of the timing.
    pub fn is_for_instant(&self) -> bool {
        match self.trigger {
            Trigger::Backfill(_) => true,
            Trigger::Repeat => self.repeats.as_ref().is_some_and(|run| run.series != Series::Manual),
            Trigger::Timer | Trigger::CatchUp | Trigger::Manual | Trigger::Resume => false,
        }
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

/// The reason for the state of a run, or for its late begin. The numbers are those of the wire.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Reason {
    /// The previous run was still running.
    Overlap = 1,
    /// The schedule was paused.
    Paused = 2,
    /// Belfry was away at its instant.
    CatchUp = 3,
    /// No executor took the run in time.
    NoExecutor = 4,
    /// The executor was silent for longer than the lease.
    LeaseLost = 5,
    /// The executor did not end the attempt within its timeout.
    AttemptTimeout = 6,
    /// The start deadline passed.
    StartDeadline = 7,
    /// The schedule was deleted.
    ScheduleDeleted = 8,
    /// A freeze calendar covered its instant.
    Blackout = 9,
    /// The instant was missed, and the misfire policy does not make up for it.
    Misfire = 10,
    /// The buffer of waiting runs was full.
    BufferFull = 11,
    /// A caller cancelled it.
    CancelRequested = 12,
    /// A newer instant took its place.
    Replaced = 13,
    /// The former attempt failed.
    RetryBackoff = 14,
    /// The schedule has begun its last run (`max_runs`).
    MaxRuns = 15,
    /// An operator settled it after it was UNKNOWN.
    Resolved = 16,
    /// Its backfill was cancelled.
    BackfillCancelled = 17,
    /// The cluster was restored from a snapshot, and the former cluster may have run it.
    Restored = 18,
    /// Its pool had no free slot.
    PoolFull = 19,
    /// Its pool was paused.
    PoolPaused = 20,
    /// Its namespace had reached its limit of running runs.
    NamespaceFull = 21,
    /// It waited for a schedule that its own names. Feature level 7, like the next two.
    After = 40,
    /// The work that it waited for was left out at the time.
    AfterExcused = 41,
    /// It runs only after a failure, and there was none.
    NotNeeded = 42,
}

/// State of a run. Each variant carries exactly the data that the state has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RunState {
    /// It waits to begin, and has proof that nothing runs.
    Due {
        /// The first reason that kept it from being offered, if there was one.
        held: Option<Reason>,
        /// The former attempt, if this run waits for another one.
        retry: Option<Retrying>,
    },
    /// An executor holds the lease.
    Running(Lease),
    /// It is over.
    Ended {
        /// Its ending.
        ending: Ending,
        /// Instant of the end.
        at: UnixMillis,
        /// Its last lease, if it ever began.
        lease: Option<Lease>,
    },
}

/// A run between two attempts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Retrying {
    /// Earliest begin of the next attempt.
    pub not_before: UnixMillis,
    /// Lease of the former attempt.
    pub lease: Lease,
    /// [`Reason::RetryBackoff`] if the executor reported a failure, or else the reason of the loss.
    pub cause: Reason,
}

/// The committed right of one executor to execute one attempt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lease {
    /// Id of the executor process.
    pub executor: ArcStr,
    /// Display name of the executor; empty if it is unknown.
    pub executor_name: ArcStr,
    /// Greater than every token handed out before.
    pub token: FencingToken,
    /// Instant of the begin, by the leader's clock.
    pub begun_at: UnixMillis,
    /// Reason of a late begin.
    pub late: Option<Reason>,
}

/// Ending of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Ending {
    /// The executor reported success.
    Succeeded,
    /// The executor reported a failure, or a policy or an operator called it one.
    Failed(Option<Reason>),
    /// The executor killed it at its timeout.
    TimedOut,
    /// It may have run or not.
    Unknown(Reason),
    /// It never started, by policy.
    Skipped(Reason),
    /// It never started. A newer run stands for it.
    Merged {
        /// The newer run.
        into: RunId,
        /// Reason why it had not begun.
        reason: Reason,
    },
    /// It never started, because its start deadline passed.
    Expired,
    /// It was cancelled.
    Cancelled(Reason),
}

impl Ending {
    /// The state's name as users see it.
    pub fn name(&self) -> &'static str {
        Census::NAMES[self.ordinal()]
    }

    fn ordinal(&self) -> usize {
        match self {
            Ending::Succeeded => 2,
            Ending::Failed(_) => 3,
            Ending::TimedOut => 4,
            Ending::Unknown(_) => 5,
            Ending::Skipped(_) => 6,
            Ending::Merged { .. } => 7,
            Ending::Expired => 8,
            Ending::Cancelled(_) => 9,
        }
    }
}

/// Number of runs by the name of their state.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Census([u64; 10]);

impl Census {
    /// The names of all states.
    const NAMES: [&'static str; 10] = [
        "DUE",
        "RUNNING",
        "SUCCEEDED",
        "FAILED",
        "TIMED_OUT",
        "UNKNOWN",
        "SKIPPED",
        "MERGED",
        "EXPIRED",
        "CANCELLED",
    ];

    /// Runs in the state of this name.
    pub fn get(&self, name: &str) -> u64 {
        self.iter().find(|(state, _)| *state == name).map_or(0, |(_, count)| count)
    }

    /// Every state by its name, in the order of a run's life.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        Self::NAMES.into_iter().zip(self.0)
    }

    pub(crate) fn add(&mut self, state: &RunState) {
        self.0[state.ordinal()] += 1;
    }

    pub(crate) fn take_away(&mut self, state: &RunState) {
        self.0[state.ordinal()] -= 1;
    }
}

/// A set of the states of runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StateSet(u16);

impl StateSet {
    /// Every state.
    pub const ALL: Self = Self(u16::MAX);

    /// The states of these names. Other names are left out.
    pub fn named<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        let places =
            names.into_iter().filter_map(|name| Census::NAMES.iter().position(|known| *known == name));
        Self(places.fold(0, |set, place| set | 1 << place))
    }

    /// Reports whether a state is one of them.
    pub fn has(self, state: &RunState) -> bool {
        self.has_place(state.ordinal())
    }

    fn has_place(self, place: usize) -> bool {
        self.0 & 1 << place != 0
    }
}

/// The endings of up to eight runs, without their reasons.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Endings(u32);

impl Endings {
    /// Bits of each ending.
    const BITS: usize = 4;

    /// Notes the ending of the run in a place, which has none yet.
    pub(crate) fn set(&mut self, place: usize, ending: &Ending) {
        let ordinal = u32::try_from(ending.ordinal()).expect("there are ten states");
        self.0 |= ordinal << (place * Self::BITS);
    }

    fn ordinal(self, place: usize) -> usize {
        (self.0 >> (place * Self::BITS)) as usize & ((1 << Self::BITS) - 1)
    }

    /// The name of the state of the run in a place, which has an ending.
    pub(crate) fn name(self, place: usize) -> &'static str {
        Census::NAMES[self.ordinal(place)]
    }

    /// Reports whether the run in a place ended in one of these states.
    pub(crate) fn is_in(self, place: usize, states: StateSet) -> bool {
        states.has_place(self.ordinal(place))
    }
}

/// Result of an attempt, as its executor reports it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AttemptResult {
    /// User code succeeded.
    Succeeded,
    /// User code failed.
    Failed,
    /// The executor killed it at the attempt timeout.
    TimedOut,
    /// User code did not begin, and the executor hands the lease back.
    NotStarted,
    /// It ended on request.
    Cancelled,
    /// The work could not begin, because something that it needs is away. Feature level 7.
    Blocked,
    /// The work could not begin on this executor. Feature level 7.
    BlockedHere,
    /// The work began, and its result is unknown. Feature level 7.
    Unknown,
    /// A request with the idempotency key got no answer, and may be repeated. Feature level 7.
    Unanswered,
}

impl AttemptResult {
    /// Reports whether the work may or may not be done.
    pub fn is_unknown(self) -> bool {
        matches!(self, Self::Unknown | Self::Unanswered)
    }
}

/// An event in the life of a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RunEvent {
    /// A rule keeps it from being offered.
    Hold(Reason),
    /// An executor takes the lease.
    Begin(Lease),
    /// The executor with this token reports a result.
    Complete(FencingToken, AttemptResult),
    /// The executor with this token reports that it ended the attempt on request.
    CompleteCancelled(FencingToken, Reason),
    /// The attempt with this token did not succeed. Another one may begin from this instant on.
    Retry(FencingToken, UnixMillis, Reason),
    /// The executor with this token vanished, or overran its timeout.
    LoseLease(FencingToken, Reason),
    /// The executor with this token vanished, or overran its timeout, and the policy calls that a failure.
    Fail(FencingToken, Reason),
    /// An operator settles an UNKNOWN run.
    Resolve(Resolution),
    /// A newer run takes its place.
    Merge(RunId),
    /// Its start deadline passed.
    Expire,
    /// It is cancelled.
    Cancel(Reason),
    /// A policy skips it.
    Skip(Reason),
}

/// The true outcome of an UNKNOWN run, by the word of an operator. The numbers are those of the wire.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resolution {
    /// The run did its work.
    Succeeded = 1,
    /// The run began and did not do its work.
    Failed = 2,
    /// The run did nothing at all.
    DidNotRun = 3,
}

/// A move that does not exist. The row stays as it is.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[error("a run that is {from} cannot {event}")]
pub struct IllegalTransition {
    /// Name of the state.
    pub from: &'static str,
    /// Name of the event.
    pub event: &'static str,
}

impl RunState {
    /// The state after `event` at `now`, or an error if the event cannot happen in this state (RUN-4).
    pub fn after(&self, event: &RunEvent, now: UnixMillis) -> Result<RunState, IllegalTransition> {
        let ended = |ending, lease| RunState::Ended { ending, at: now, lease };
        match (self, event) {
            (RunState::Due { held, retry }, RunEvent::Hold(reason)) => {
                // The guard of a chain outlasts other obstacles, so its reason goes first.
                let held = held.filter(|_| *reason != Reason::After);
                Ok(RunState::Due { held: held.or(Some(*reason)), retry: retry.clone() })
            }
            (RunState::Due { .. }, RunEvent::Begin(lease)) => Ok(RunState::Running(lease.clone())),
            (RunState::Due { held, retry: None }, RunEvent::Merge(into)) => {
                let reason = held.unwrap_or(Reason::NoExecutor);
                Ok(ended(Ending::Merged { into: *into, reason }, None))
            }
            (RunState::Due { retry: None, .. }, RunEvent::Expire) => Ok(ended(Ending::Expired, None)),
            (RunState::Due { retry: None, .. }, RunEvent::Skip(reason)) => {
                Ok(ended(Ending::Skipped(*reason), None))
            }
            (RunState::Due { retry, .. }, RunEvent::Cancel(reason)) => {
                let lease = retry.as_ref().map(|retry| retry.lease.clone());
                Ok(ended(Ending::Cancelled(*reason), lease))
            }
            // The executor was believed lost, but knows best, as long as no other one has begun.
            (RunState::Due { retry: Some(retry), .. }, RunEvent::Complete(token, result))
                if retry.is_lost() && retry.lease.token == *token =>
            {
                match settled(*result) {
                    Some(ending) => Ok(ended(ending, Some(retry.lease.clone()))),
                    None => Err(IllegalTransition { from: self.name(), event: event.name() }),
                }
            }

            // A failure that is reported late becomes the cause of the next attempt.
            (RunState::Due { held, retry: Some(retry) }, RunEvent::Retry(token, _, cause))
                if retry.is_lost() && retry.lease.token == *token =>
            {
                Ok(RunState::Due { held: *held, retry: Some(Retrying { cause: *cause, ..retry.clone() }) })
            }

            (RunState::Running(lease), RunEvent::Complete(token, result)) if lease.token == *token => {
                Ok(match settled(*result) {
                    Some(ending) => ended(ending, Some(lease.clone())),
                    None => RunState::Due { held: Some(Reason::NoExecutor), retry: None },
                })
            }
            (RunState::Running(lease), RunEvent::CompleteCancelled(token, reason))
                if lease.token == *token =>
            {
                Ok(ended(Ending::Cancelled(*reason), Some(lease.clone())))
            }
            (RunState::Running(lease), RunEvent::Retry(token, not_before, cause))
                if lease.token == *token =>
            {
                let retry = Retrying { not_before: *not_before, lease: lease.clone(), cause: *cause };
                Ok(RunState::Due { held: Some(*cause), retry: Some(retry) })
            }
            (RunState::Running(lease), RunEvent::LoseLease(token, reason)) if lease.token == *token => {
                Ok(ended(Ending::Unknown(*reason), Some(lease.clone())))
            }
            (RunState::Running(lease), RunEvent::Fail(token, reason)) if lease.token == *token => {
                Ok(ended(Ending::Failed(Some(*reason)), Some(lease.clone())))
            }

            // The executor came back after its lease was lost, with the right token: it knows best. A late
            // hand-back proves that nothing ran. The schedule has gone on meanwhile, so the row ends as
            // SKIPPED.
            (
                RunState::Ended { ending: Ending::Unknown(reason), lease: Some(lease), .. },
                RunEvent::Complete(token, result),
            ) if lease.token == *token => {
                Ok(ended(settled(*result).unwrap_or(Ending::Skipped(*reason)), Some(lease.clone())))
            }
            (
                RunState::Ended { ending: Ending::Unknown(_), lease: Some(lease), .. },
                RunEvent::CompleteCancelled(token, reason),
            ) if lease.token == *token => Ok(ended(Ending::Cancelled(*reason), Some(lease.clone()))),
            (RunState::Ended { ending: Ending::Unknown(_), lease, .. }, RunEvent::Resolve(resolution)) => {
                let ending = match resolution {
                    Resolution::Succeeded => Ending::Succeeded,
                    Resolution::Failed => Ending::Failed(Some(Reason::Resolved)),
                    Resolution::DidNotRun => Ending::Skipped(Reason::Resolved),
                };
                Ok(ended(ending, lease.clone()))
            }

            (from, event) => Err(IllegalTransition { from: from.name(), event: event.name() }),
        }
    }

    /// The state's name as users see it.
    pub fn name(&self) -> &'static str {
        Census::NAMES[self.ordinal()]
    }

    /// Its place in [`Census::NAMES`].
    fn ordinal(&self) -> usize {
        match self {
            RunState::Due { .. } => 0,
            RunState::Running(_) => 1,
            RunState::Ended { ending, .. } => ending.ordinal(),
        }
    }

    /// The reason for this state, or for the late begin of the run.
    pub fn reason(&self) -> Option<Reason> {
        match self {
            RunState::Due { held, .. } => *held,
            RunState::Running(lease) => lease.late,
            RunState::Ended { ending, lease, .. } => match ending {
                Ending::Unknown(reason) | Ending::Skipped(reason) | Ending::Cancelled(reason) => {
                    Some(*reason)
                }
                Ending::Merged { reason, .. } => Some(*reason),
                Ending::Expired => Some(Reason::StartDeadline),
                Ending::Failed(Some(reason)) => Some(*reason),
                Ending::Succeeded | Ending::Failed(None) | Ending::TimedOut => {
                    lease.as_ref().and_then(|l| l.late)
                }
            },
        }
    }

    /// The current or last lease.
    pub fn lease(&self) -> Option<&Lease> {
        match self {
            RunState::Due { retry, .. } => retry.as_ref().map(|retry| &retry.lease),
            RunState::Running(lease) => Some(lease),
            RunState::Ended { lease, .. } => lease.as_ref(),
        }
    }

    /// The ending of a run that is over.
    pub fn ending(&self) -> Option<Ending> {
        match self {
            RunState::Ended { ending, .. } => Some(*ending),
            RunState::Due { .. } | RunState::Running(_) => None,
        }
    }

    /// Reports whether it may have run or not.
    pub fn is_unknown(&self) -> bool {
        matches!(self, RunState::Ended { ending: Ending::Unknown(_), .. })
    }

    /// The end of a run that is over.
    pub fn ended_at(&self) -> Option<UnixMillis> {
        match self {
            RunState::Ended { at, .. } => Some(*at),
            RunState::Due { .. } | RunState::Running(_) => None,
        }
    }
}

/// The ending for a result, or `None` for a lease that was handed back.
fn settled(result: AttemptResult) -> Option<Ending> {
    match result {
        AttemptResult::Succeeded => Some(Ending::Succeeded),
        // The cluster has no request to cancel this run. So it did not do its work.
        AttemptResult::Failed | AttemptResult::Cancelled => Some(Ending::Failed(None)),
        AttemptResult::TimedOut => Some(Ending::TimedOut),
        // Stored rows have no reason of their own for this. `Report::is_unknown` tells it from a silent executor.
        AttemptResult::Unknown | AttemptResult::Unanswered => Some(Ending::Unknown(Reason::LeaseLost)),
        AttemptResult::NotStarted | AttemptResult::Blocked | AttemptResult::BlockedHere => None,
    }
}

impl Retrying {
    /// Reports whether the outcome of the former attempt is unknown.
    pub fn is_lost(&self) -> bool {
        matches!(self.cause, Reason::LeaseLost | Reason::AttemptTimeout)
    }
}

impl RunEvent {
    /// The event as a verb, for messages.
    pub fn name(&self) -> &'static str {
        match self {
            RunEvent::Hold(_) => "be held",
            RunEvent::Begin(_) => "begin",
            RunEvent::Complete(..) | RunEvent::CompleteCancelled(..) => "complete",
            RunEvent::Retry(..) => "be retried",
            RunEvent::Fail(..) => "fail",
            RunEvent::Resolve(_) => "be resolved",
            RunEvent::Skip(_) => "be skipped",
            RunEvent::LoseLease(..) => "lose its lease",
            RunEvent::Merge(_) => "be merged",
            RunEvent::Expire => "expire",
            RunEvent::Cancel(_) => "be cancelled",
        }
    }
}

impl Reason {
    /// The reason that stands for it where readers of feature level 6 look.
    #[must_use]
    pub fn of_level_6(self) -> Reason {
        match self {
            Reason::After => Reason::Overlap,
            Reason::AfterExcused | Reason::NotNeeded => Reason::Paused,
            older => older,
        }
    }

    /// The reason, unless feature level 6 has it.
    pub fn if_newer(self) -> Option<Reason> {
        (self != self.of_level_6()).then_some(self)
    }

    /// The reason of a number on the wire.
    pub fn from_number(number: u32) -> Option<Reason> {
        [
            Reason::Overlap,
            Reason::Paused,
            Reason::CatchUp,
            Reason::NoExecutor,
            Reason::LeaseLost,
            Reason::AttemptTimeout,
            Reason::StartDeadline,
            Reason::ScheduleDeleted,
            Reason::Blackout,
            Reason::Misfire,
            Reason::BufferFull,
            Reason::CancelRequested,
            Reason::Replaced,
            Reason::RetryBackoff,
            Reason::MaxRuns,
            Reason::Resolved,
            Reason::BackfillCancelled,
            Reason::Restored,
            Reason::PoolFull,
            Reason::PoolPaused,
            Reason::NamespaceFull,
            Reason::After,
            Reason::AfterExcused,
            Reason::NotNeeded,
        ]
        .into_iter()
        .find(|reason| *reason as u32 == number)
    }
}

/// The report of an executor about a run, beside the result.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Report {
    /// Exit code of a command, status code of an HTTP request.
    pub exit_code: Option<i32>,
    /// The failure in one line.
    pub message: String,
    /// The tail of its output.
    pub output_tail: Bytes,
    /// The output was dropped to make room. The rest stays with the row.
    pub output_dropped: bool,
    /// Size of the whole output; 0 if it is unknown, as below feature level 6.
    pub output_bytes: u64,
    /// The file with the whole output. `None` below feature level 6.
    pub output_file: Option<Box<OutputFile>>,
    /// The last attempt that began has no known result, by the word of its executor. Set by the state machine.
    pub is_unknown: bool,
    /// The wait of a run whose work could not begin. Set by the state machine.
    pub blocked: Option<Box<Blocked>>,
}

/// The wait of an attempt whose work could not begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Blocked {
    /// Begin of the first try.
    pub since: UnixMillis,
    /// Tries so far.
    pub tries: u32,
    /// End of the back-off. The leader offers the run from then on.
    pub next_try_at: UnixMillis,
}

/// A file on the machine of an executor.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OutputFile {
    /// The name of the machine.
    pub host: String,
    /// The path on it.
    pub path: String,
    /// Bytes of the output that the file lacks.
    pub missing_bytes: u64,
}

impl Report {
    /// Reports whether there is nothing to keep.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The wait of the run, if its work could not begin.
    pub fn blocked(&self) -> Option<Blocked> {
        self.blocked.as_deref().copied()
    }

    /// Rough size in memory.
    pub fn weight_bytes(&self) -> u64 {
        let file = self.output_file.as_ref().map_or(0, |file| file.host.len() + file.path.len() + 56);
        (self.message.len() + self.output_tail.len() + file) as u64 + 32
    }

    /// Copies the output. A slice would keep the whole log entry or message in memory.
    #[must_use]
    pub fn detached(self) -> Self {
        Self { output_tail: Bytes::copy_from_slice(&self.output_tail), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_that_is_kept_does_not_keep_what_it_came_in() {
        let entry = Bytes::from(vec![7; 1000]);
        let report = Report { output_tail: entry.slice(10..20), ..Report::default() };
        let kept = report.clone().detached();
        assert_eq!(kept, report);
        drop(report);
        assert!(entry.is_unique());
    }
}
