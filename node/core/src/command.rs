//! Commands, which go into the state machine, and their outcomes, effects and changes, which come out.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arcstr::ArcStr;
use thiserror::Error;

use crate::account::TOKENS_MAX;
use crate::backfill::{BackfillRequest, BackfillVerb, LastInstants};
use crate::chain::ChainProblem;
use crate::change::{Change, Note};
use crate::channel::{Amendment, CHANNELS_MAX};
use crate::coverage::{Kind, Window};
use crate::definition::Definition;
use crate::each::RosterChange;
use crate::ids::{
    AttemptNo, BackfillId, DrawnId, FencingToken, Generation, Revision, RunId, ScheduleId, ScheduleKey,
    UnixMillis,
};
use crate::object::{Declared, Object, ObjectName};
use crate::params::ParamError;
use crate::run::{AttemptResult, Ending, Reason, Report, Resolution, Run};
use crate::schedule::{HOLDS_MAX, Pause, Schedule};
use crate::zones::LastPart;

/// A change of the state, as the log holds it.
#[derive(Clone, PartialEq, Debug)]
pub struct Command {
    /// The proposer's wall clock.
    pub now: UnixMillis,
    /// Identity of the request, from clients that want to retry safely.
    pub request: Option<RequestKey>,
    /// The caller of the change. Absent for the leader's own commands.
    pub note: Option<Note>,
    /// The change.
    pub action: Action,
}

/// Identity of a client's request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RequestKey {
    /// Chosen by the client.
    pub id: DrawnId,
    /// Hash of the request: the same id with another request is refused.
    pub fingerprint: u64,
}

/// The change that a command makes.
#[derive(Clone, PartialEq, Debug)]
pub enum Action {
    /// Adds a schedule.
    CreateSchedule {
        /// Its name.
        key: ScheduleKey,
        /// Public identity, never used before.
        uid: DrawnId,
        /// The user's declaration.
        definition: Arc<Definition>,
        /// First instant after `now`. From feature level 7 on, that of a one-off may have passed.
        next_fire_at: Option<UnixMillis>,
        /// The newest revision of the calendars that the instant was computed with.
        calendars: Revision,
        /// A pause from the beginning: nothing fires before somebody has looked at the schedule.
        pause: Option<Pause>,
    },
    /// Replaces a schedule's definition.
    UpdateSchedule {
        /// Its name.
        key: ScheduleKey,
        /// Refuse unless this is its revision.
        expected: Option<Revision>,
        /// The user's new declaration.
        definition: Arc<Definition>,
        /// The consequence for its next instant.
        retime: Retime,
        /// The newest revision of the calendars that the instant was computed with.
        calendars: Revision,
    },
    /// Removes a schedule; its rows stay.
    DeleteSchedule {
        /// Its name.
        key: ScheduleKey,
        /// Refuse unless this is its revision.
        expected: Option<Revision>,
        /// Its debts go with it, even if it owes each period.
        dismiss: bool,
    },
    /// Stops a schedule from starting anything by itself.
    PauseSchedule {
        /// Its name.
        key: ScheduleKey,
        /// Refuse unless this is its revision.
        expected: Option<Revision>,
        /// Reason, for the next person who finds it paused.
        reason: String,
        /// The caller.
        actor: String,
        /// Instant at which the pause ends by itself.
        until: Option<UnixMillis>,
    },
    /// Ends a pause.
    ResumeSchedule {
        /// Its name.
        key: ScheduleKey,
        /// Refuse unless this is its revision.
        expected: Option<Revision>,
        /// Lift only the holds of this reason. Feature level 7.
        reason: Option<String>,
        /// The fate of the instants inside it.
        missed: ResumeMissed,
        /// The caller.
        actor: ArcStr,
    },
    /// Ends pauses whose time is up.
    EndPauses(Vec<ScheduleId>),
    /// Makes one run, now.
    TriggerSchedule {
        /// Its name.
        key: ScheduleKey,
        /// The caller.
        actor: ArcStr,
        /// Values for its parameters. Feature level 7.
        params: BTreeMap<String, String>,
        /// The choice if a run of the schedule is running already.
        overlap: TriggerOverlap,
    },
    /// Carries out a trigger or a backfill for the followers of its schedule, too. Feature level 7.
    Downstream(Box<Action>),
    /// Ends a run, or has its executor end it.
    CancelRun {
        /// The run.
        run: RunId,
        /// The caller.
        actor: ArcStr,
        /// Reason, in the caller's words.
        reason: ArcStr,
    },
    /// Settles an UNKNOWN run by the word of an operator.
    ResolveRun {
        /// The run.
        run: RunId,
        /// Its true outcome.
        resolution: Resolution,
        /// The operator.
        actor: ArcStr,
        /// The operator's grounds.
        reason: ArcStr,
    },
    /// Makes a run again, as a row of its own. Feature level 6.
    RepeatRun {
        /// The run.
        run: RunId,
        /// The caller.
        actor: ArcStr,
        /// Reason, in the caller's words.
        reason: ArcStr,
        /// Refuse if no work of its window is left. Feature level 7.
        unless_served: bool,
    },
    /// Makes a run for an owed period. Feature level 7.
    MakeUp {
        /// The schedule.
        key: ScheduleKey,
        /// The end of the period.
        nominal_at: UnixMillis,
        /// The caller.
        actor: ArcStr,
        /// Reason, in the caller's words.
        reason: ArcStr,
    },
    /// Ends debts without a run. Feature level 7.
    DismissDebt {
        /// The schedule.
        key: ScheduleKey,
        /// The time in which the nominal times of the periods lie.
        within: Window,
        /// The caller.
        actor: ArcStr,
        /// Reason, in the caller's words.
        reason: ArcStr,
    },
    /// Makes an object that users declare, or replaces it.
    PutObject {
        /// The user's declaration.
        declared: Declared,
        /// Refuse unless this is its revision.
        expected: Option<Revision>,
    },
    /// Removes an object that nothing refers to.
    DeleteObject {
        /// Its name.
        name: ObjectName,
        /// Refuse unless this is its revision.
        expected: Option<Revision>,
    },
    /// Replaces the parts of channels that the leader maintains. Feature level 7.
    AmendChannels(Vec<Amendment>),
    /// Lets executors join and leave the roster of a schedule. Feature level 7.
    ChangeRoster(RosterChange),
    /// Does a batch of the [chores](crate::chores) that wait. Feature level 8.
    DoChores {
        /// The size of this batch and of later ones.
        batch: u32,
    },
    /// Moves the next instants of schedules whose calendars changed.
    Retime(Vec<Retimed>),
    /// Moves next instants to where newer time-zone data puts them.
    Rezone {
        /// Version of the data.
        version: String,
        /// Schedules whose next instants move.
        rezoned: Vec<Rezoned>,
        /// Position of this part in the whole change.
        last: LastPart,
    },
    /// Begins a backfill.
    CreateBackfill {
        /// The schedule.
        key: ScheduleKey,
        /// The range and the choice of instants.
        request: BackfillRequest,
    },
    /// Makes the row of a backfill's next instant.
    AdvanceBackfill {
        /// The backfill.
        backfill: BackfillId,
        /// The instant of the timing before `instants`, if there is one. Absent below feature level 6.
        previous: Option<UnixMillis>,
        /// The next instants of the timing after the cursor.
        instants: Vec<UnixMillis>,
        /// Position of the instants in the range.
        last: LastInstants,
    },
    /// Pauses, resumes or cancels a backfill.
    ControlBackfill {
        /// The backfill.
        backfill: BackfillId,
        /// The verb.
        verb: BackfillVerb,
        /// The caller.
        actor: ArcStr,
        /// Reason, in the caller's words.
        reason: ArcStr,
    },
    /// Makes the rows of instants that have come.
    Fire(Vec<FireGroup>),
    /// Gives leases.
    Begin(Vec<BeginGroup>),
    /// Ends attempts.
    Complete(Vec<Completion>),
    /// Gives up on executors that vanished.
    ExpireLeases(Vec<LeaseLoss>),
    /// Ends due runs whose start deadline has passed.
    ExpireStarts(Vec<RunId>),
    /// Drops rows, reports and answers that retention no longer keeps.
    Prune(Prune),
    /// Lets commands of a higher level be proposed from here on.
    RaiseFeatureLevel(u32),
}

impl Action {
    /// The one schedule that this action makes, replaces or deletes, or `None` for any other action. One log
    /// entry may hold edits of different schedules. Two edits of one schedule would get one revision there.
    pub fn edited(&self) -> Option<&ScheduleKey> {
        match self {
            Action::CreateSchedule { key, .. }
            | Action::UpdateSchedule { key, .. }
            | Action::DeleteSchedule { key, .. } => Some(key),
            Action::PauseSchedule { .. }
            | Action::ResumeSchedule { .. }
            | Action::EndPauses(_)
            | Action::TriggerSchedule { .. }
            | Action::Downstream(_)
            | Action::CancelRun { .. }
            | Action::ResolveRun { .. }
            | Action::RepeatRun { .. }
            | Action::MakeUp { .. }
            | Action::DismissDebt { .. }
            | Action::PutObject { .. }
            | Action::DeleteObject { .. }
            | Action::AmendChannels(_)
            | Action::ChangeRoster(_)
            | Action::DoChores { .. }
            | Action::Retime(_)
            | Action::Rezone { .. }
            | Action::CreateBackfill { .. }
            | Action::AdvanceBackfill { .. }
            | Action::ControlBackfill { .. }
            | Action::Fire(_)
            | Action::Begin(_)
            | Action::Complete(_)
            | Action::ExpireLeases(_)
            | Action::ExpireStarts(_)
            | Action::Prune(_)
            | Action::RaiseFeatureLevel(_) => None,
        }
    }
}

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

/// The fate of the instants inside a pause.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ResumeMissed {
    /// They stay SKIPPED.
    #[default]
    Skip,
    /// One run stands for all of them.
    Coalesce,
    /// A backfill runs them, one at a time.
    FireAll {
        /// The first instant to run, as far back as the proposer finds right.
        from_at: UnixMillis,
        /// Number of these instants. From feature level 7 on it is a limit, and the newest periods run.
        expected: u64,
    },
}

/// The choice of a trigger if a run of its schedule is running. The numbers are those of the wire.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TriggerOverlap {
    /// The trigger waits, and goes before the runs of the timing.
    #[default]
    Wait = 1,
    /// The trigger begins beside it.
    Allow = 2,
    /// The trigger is refused.
    Refuse = 3,
}

/// The consequence of an edit for the next instant.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Retime {
    /// The timing did not change.
    Keep,
    /// The first instant by the new timing after both `now` and the schedule's watermark.
    From(Option<UnixMillis>),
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
}

impl Prune {
    /// Reports whether there is nothing to drop.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The results of a command.
#[derive(Clone, PartialEq, Debug)]
pub struct Applied {
    /// The answer to the proposer, equal on every node.
    pub outcome: Result<Outcome, Rejection>,
    /// Work for the leader.
    pub effects: Vec<Effect>,
    /// News for watchers.
    pub changes: Changes,
    /// The entry that the command added to the audit.
    pub noted: Option<Box<Change>>,
}

/// The records that a command changed, by name. Watchers read their contents from the state.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Changes {
    /// Rows that were made or changed. A row may be named more than once. Rows that retention dropped are
    /// missing.
    pub runs: Vec<RunId>,
    /// Schedules that were made, changed, paused, resumed or completed. Changes of counters and watermarks by
    /// runs do not count.
    pub schedules: Vec<(ScheduleId, ScheduleChange)>,
    /// Schedules that were deleted. The state may not have them any more.
    pub deleted: Vec<DeletedSchedule>,
}

impl Changes {
    /// Names a row that was made or changed.
    #[inline]
    pub(crate) fn tell_of_run(&mut self, id: RunId) {
        if self.runs.last() != Some(&id) {
            self.runs.push(id);
        }
    }
}

/// Kind of a change of a schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScheduleChange {
    /// The schedule is new.
    Created,
    /// The schedule is different.
    Changed,
}

/// The identity of a schedule that was deleted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DeletedSchedule {
    /// Its former name.
    pub key: ScheduleKey,
    /// Its public identity.
    pub uid: DrawnId,
    /// Its labels.
    pub labels: std::collections::BTreeMap<String, String>,
}

/// The answer to a command that was carried out.
#[derive(Clone, PartialEq, Debug)]
pub enum Outcome {
    /// The schedule as it is now.
    Schedule(Box<Schedule>),
    /// A schedule was deleted.
    Deleted {
        /// The schedule at its deletion.
        schedule: Box<Schedule>,
        /// Number of its runs that waited, and were CANCELLED.
        cancelled: u32,
    },
    /// Debts were dismissed.
    Dismissed {
        /// The schedule as it is now.
        schedule: Box<Schedule>,
        /// Number of the periods.
        count: u64,
    },
    /// The run that was made.
    Run(Box<Run>),
    /// Counts of a fire.
    Fired(FireTally),
    /// Results of begins, in the order of the requests.
    Begun(Vec<BeginResult>),
    /// Results of completions, in the order of the reports.
    Completed(Vec<CompletionResult>),
    /// The runs that lost their leases, each with its ending, or `None` if it waits for its next attempt. A run that
    /// had completed before is not among them.
    Lost(Vec<(RunId, Option<Ending>)>),
    /// Number of runs whose start expired, or of pauses that ended.
    Expired(u32),
    /// Number of records dropped.
    Pruned(u32),
    /// The feature level in force.
    FeatureLevel(u32),
    /// An object as it is now, or as it was when it was deleted.
    Object(Box<Object>),
    /// Number of schedules whose next instant moved.
    Retimed(u32),
    /// Number of rows that a backfill made.
    Advanced(u32),
    /// Number of amended channels that still exist, or of executors that joined or left a roster.
    Amended(u32),
    /// The first request has deleted the object. There is no record left to show.
    Gone,
}

/// Counts of a fire.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FireTally {
    /// Rows made.
    pub created: u32,
    /// Rows made late, because Belfry was away at their instants.
    pub late: u32,
    /// Rows that are SKIPPED.
    pub skipped: u32,
    /// Older rows that became MERGED.
    pub merged: u32,
    /// Fires that were void, because the schedule had moved on.
    pub stale: u32,
}

/// The result of one begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BeginResult {
    /// The executor has the lease.
    Begun {
        /// The right to execute.
        token: FencingToken,
        /// Time from the scheduled instant to the begin.
        lateness: Duration,
        /// The lease was given before, and this answer repeats it.
        again: bool,
    },
    /// The executor had the lease, and lost it before it heard so. It must not run the attempt.
    Lost {
        /// The token with which the executor reports that nothing started.
        token: FencingToken,
    },
    /// The executor must not run it: another one has it, or it is over, or its turn has not come.
    Refused,
}

/// The result of one completion.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CompletionResult {
    /// It is in the ledger.
    Accepted {
        /// The ending of the run, or `None` if it waits to begin again.
        ended: Option<Ending>,
    },
    /// It was in the ledger before.
    Repeated,
    /// Its token is too old. The answer is final.
    Refused,
}

/// The answer to a command that was refused, equal on every node. It changed nothing.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Rejection {
    /// No such schedule.
    #[error("no schedule named {key}")]
    ScheduleNotFound {
        /// The name.
        key: ScheduleKey,
    },
    /// The name is taken.
    #[error("a schedule named {key} already exists")]
    ScheduleExists {
        /// The name.
        key: ScheduleKey,
    },
    /// Another caller changed the schedule in between.
    #[error("{key} was changed concurrently: its etag is now {current}")]
    RevisionMismatch {
        /// The name.
        key: ScheduleKey,
        /// Its revision.
        current: Revision,
    },
    /// The request id was used for something else.
    #[error("request id {id} was already used for another request")]
    RequestIdReused {
        /// The id.
        id: DrawnId,
    },
    /// Instants before the change have no rows yet, or instants after it have some already. The proposer
    /// computes the next instant anew and tries again (LEDGER-2).
    #[error("{key} has instants that are due but not yet recorded: try again")]
    NotCaughtUp {
        /// The name.
        key: ScheduleKey,
    },
    /// More runs triggered by hand wait than one schedule may have.
    #[error("{key} has {waiting} triggered runs waiting already")]
    TooManyWaiting {
        /// The name.
        key: ScheduleKey,
        /// Number of them.
        waiting: usize,
    },
    /// A trigger that wants to run alone found other runs.
    #[error("{key} already has waiting or running runs")]
    Busy {
        /// The name.
        key: ScheduleKey,
    },
    /// A run cannot get the values of its parameters.
    #[error("{key}: {error}")]
    Params {
        /// The name.
        key: ScheduleKey,
        /// The cause.
        error: ParamError,
    },
    /// No such run.
    #[error("no run {run}: the ledger has dropped it")]
    RunNotFound {
        /// Its handle.
        run: RunId,
    },
    /// Only a run whose outcome is unknown can be resolved.
    #[error("the run is {state}: only a run that is UNKNOWN can be resolved")]
    NotUnknown {
        /// State of the run.
        state: &'static str,
    },
    /// Only a run that is over can be repeated.
    #[error("the run is {state}: only a run that is over can be repeated, so wait for its end or cancel it")]
    NotOver {
        /// State of the run.
        state: &'static str,
    },
    /// A remedy would do work again, or beside another run.
    #[error("{key} does not owe this period: it {}", match state {
        Some(Kind::Served) => "is served",
        Some(Kind::Open) => "has a run that is not over, so wait for its end or cancel it",
        Some(Kind::Unknown) => "has an UNKNOWN run, so settle that first",
        Some(Kind::Blurred | Kind::BlurredOwing) => "may have been served",
        Some(kind) if kind.is_excused() => "is excused",
        Some(_) | None => "does not end at this time",
    })]
    NotOwed {
        /// The schedule.
        key: ScheduleKey,
        /// State of the period.
        state: Option<Kind>,
    },
    /// A schedule that owes each period has debts.
    #[error(
        "{key} owes {count} period(s): make up for them, dismiss them, or delete it with `dismiss` (--dismiss)"
    )]
    Owing {
        /// The schedule.
        key: ScheduleKey,
        /// Number of the periods.
        count: u64,
    },
    /// The change would break a chain.
    #[error("{key}: {problem}")]
    Chain {
        /// The schedule.
        key: ScheduleKey,
        /// The obstacle.
        problem: ChainProblem,
    },
    /// The schedule has as many holds as it may.
    #[error("{key} is paused for {HOLDS_MAX} reasons already: lift one of them first")]
    TooManyHolds {
        /// The schedule.
        key: ScheduleKey,
    },
    /// A resume cannot make up for a pause that goes on.
    #[error("{key} stays paused by {actor} ({reason}): only the last resume can make up for missed instants")]
    StillHeld {
        /// The schedule.
        key: ScheduleKey,
        /// The actor of the longest hold that is left.
        actor: String,
        /// Its reason.
        reason: String,
    },
    /// A schedule of this name has had the instant that has passed.
    #[error("{key} already had this instant, so it does not run again")]
    AlreadyFired {
        /// The name.
        key: ScheduleKey,
        /// The instant.
        at: UnixMillis,
    },
    /// The schedule of the run is deleted.
    #[error(
        "the schedule {key} of this run was deleted: if its work is not done, create it again and backfill the instant"
    )]
    ScheduleDeleted {
        /// Its former name.
        key: ScheduleKey,
    },
    /// The cluster does not know any more what the run executed.
    #[error(
        "{key} was changed since this run, and its definition at that time (generation {then}) is not known any more: run the instant with the current one (generation {current}) using a backfill in REPROCESS mode"
    )]
    DefinitionForgotten {
        /// The schedule.
        key: ScheduleKey,
        /// Generation of the run.
        then: Generation,
        /// Generation of the schedule.
        current: Generation,
    },
    /// No such calendar, pool or namespace.
    #[error("there is no {name}")]
    ObjectNotFound {
        /// Its name.
        name: ObjectName,
    },
    /// Another caller changed the object in between.
    #[error("{name} was changed concurrently: its etag is now {current}")]
    ObjectRevisionMismatch {
        /// Its name.
        name: ObjectName,
        /// Its revision.
        current: Revision,
    },
    /// A schedule refers to it.
    #[error("{name} is used by the schedule {by}")]
    ObjectInUse {
        /// Its name.
        name: ObjectName,
        /// A schedule that uses it.
        by: ScheduleKey,
    },
    /// The account has as many tokens as it may.
    #[error("account {account} has {TOKENS_MAX} tokens, which is the limit: revoke one")]
    TooManyTokens {
        /// The account.
        account: ArcStr,
    },
    /// The namespace has as many channels as it may.
    #[error("namespace {namespace} has {CHANNELS_MAX} channels, which is the limit: delete one")]
    TooManyChannels {
        /// The namespace.
        namespace: ArcStr,
    },
    /// The request does not fit a schedule with items, or one of its items.
    #[error("{key} {why}")]
    Items {
        /// The schedule.
        key: ScheduleKey,
        /// The obstacle and the way out.
        why: &'static str,
    },
    /// The token is that of another account.
    #[error("the token belongs to another account: make a new one")]
    TokenTaken,
    /// The namespace has as many schedules as it may.
    #[error("namespace {namespace} has {max} schedules, which is the limit (schedules_max)")]
    TooManySchedules {
        /// The namespace.
        namespace: ArcStr,
        /// Its limit.
        max: u64,
    },
    /// No such backfill.
    #[error("there is no backfill {backfill}")]
    BackfillNotFound {
        /// Its number.
        backfill: BackfillId,
    },
    /// A schedule has one backfill at a time.
    #[error("{key} has the backfill {backfill} already: wait for its end or cancel it")]
    BackfillRunning {
        /// The schedule.
        key: ScheduleKey,
        /// Its open backfill.
        backfill: BackfillId,
    },
    /// Time of the range is blurred, or its rows were dropped. So the missing instants are unknown.
    #[error("the ledger of {key} has dropped rows up to {}: what is missing before is not known", pruned_until.0)]
    LedgerTooShort {
        /// The schedule.
        key: ScheduleKey,
        /// The end of that time.
        pruned_until: UnixMillis,
    },
    /// The command contradicts itself: a bug in its proposer.
    #[error("malformed command: {why}")]
    Malformed {
        /// The contradiction.
        why: &'static str,
    },
}

/// A piece of work for the leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Offer this run to an executor.
    Offer(RunId),
    /// Tell the executor of this run to end it.
    Cancel(RunId),
    /// Read the limits of this pool again: it was declared, changed or deleted.
    LimitPool(ArcStr),
    /// Read the limits of this namespace again: it was declared, changed or deleted.
    LimitNamespace(ArcStr),
}

impl Effect {
    /// The effect of a change of an object, if the object limits runs.
    pub fn limit(name: &ObjectName) -> Option<Self> {
        match name {
            ObjectName::Pool(name) => Some(Self::LimitPool(name.clone())),
            ObjectName::Namespace(name) => Some(Self::LimitNamespace(name.clone())),
            ObjectName::Calendar(_)
            | ObjectName::Channel(_)
            | ObjectName::Account(_)
            | ObjectName::Token(..) => None,
        }
    }
}
