//! The answers to commands that were refused.

use arcstr::ArcStr;
use thiserror::Error;

use crate::data::account::TOKENS_MAX;
use crate::data::archive::{ARCHIVED_NAMESPACES_MAX, ARCHIVES_IN_ALL_MAX, ARCHIVES_MAX};
use crate::data::chain::ChainProblem;
use crate::data::channel::CHANNELS_MAX;
use crate::data::coverage::{PeriodKind, PeriodState};
use crate::data::ids::{BackfillId, DrawnId, Generation, Revision, RunId, ScheduleKey, UnixMillis};
use crate::data::object::ObjectName;
use crate::data::params::ParamError;
use crate::data::schedule::HOLDS_MAX;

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
    #[error("{key} {}", match state {
        Some(PeriodKind::Done) => "does not owe this period: it is done",
        Some(PeriodKind::Open) => "does not owe this period: it has a run that is not over, so wait for its end or cancel it",
        Some(PeriodKind::Unknown) => "does not owe this period: it has an UNKNOWN run, so settle that first",
        Some(PeriodKind::PossiblyDone) => "does not owe this period: it is possibly done",
        Some(PeriodKind::PossiblyDoneAndOwed) => "may have done this period already: `belfry repair` says what to check",
        Some(kind) if kind.is_excused() => "does not owe this period: it is excused",
        Some(_) | None => "does not owe this period: it does not end at this time",
    })]
    NotOwed {
        /// The schedule.
        key: ScheduleKey,
        /// State of the period.
        state: Option<PeriodKind>,
    },
    /// A trigger could do the work of a paused period that is in doubt, as after a restore.
    #[error(
        "{key} may have done this work already, although a pause has skipped it: resume it, and \
         `belfry repair {key}` says what to check. For an additional run, set `extra` (--extra)"
    )]
    PausedInDoubt {
        /// The schedule.
        key: ScheduleKey,
    },
    /// A trigger could do the work of a period a second time.
    #[error("{key} {}. For an additional run, set `extra` (--extra)", match state {
        PeriodState::Working => format!("is running already: wait for its end, and if it fails, trigger again or use `belfry repair {key}`"),
        PeriodState::PossiblyDone => format!("may have done this work already: `belfry repair {key}` says what to check"),
        _downstream => format!("is downstream, and has work left: trigger that schedule, or use `belfry repair {key}`"),
    })]
    Outstanding {
        /// The schedule.
        key: ScheduleKey,
        /// State of the period.
        state: PeriodState,
    },
    /// A period cannot be recorded as done, or dismissed, while its run is open.
    #[error("{key} {}", match is_named {
        true => "has a run that is working on one of these periods: wait for its end, or cancel it",
        false => "has an open run that this record does not name whole: give the range of the periods that are done",
    })]
    NotSettled {
        /// The schedule.
        key: ScheduleKey,
        /// The nominal times of the first and the last period of that run.
        instants: (UnixMillis, UnixMillis),
        /// The range of the command has the periods of that run.
        is_named: bool,
    },
    /// A schedule that owes each period still has owed time.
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
    /// The namespace has as many archives as it may.
    #[error(
        "there is no room for an archive of namespace {namespace}: delete one; an account can begin {ARCHIVES_MAX} there, and {ARCHIVED_NAMESPACES_MAX} namespaces can have {ARCHIVES_IN_ALL_MAX} each"
    )]
    TooManyArchives {
        /// The namespace.
        namespace: ArcStr,
    },
    /// The folder of an export does not continue the archive.
    #[error(
        "archive {key} {why}: export into the folder that has its newest files, or begin another archive with a new name and folder"
    )]
    WrongFolder {
        /// The archive.
        key: ScheduleKey,
        /// The mismatch.
        why: &'static str,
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
    /// A person has agreed to a repair with other definitions.
    #[error("{} since the repair was planned: plan it again", match key {
        Some(key) => format!("{key} was changed"),
        None => "a schedule or a run has gone".to_owned(),
    })]
    PlanChanged {
        /// The schedule, if it still exists.
        key: Option<ScheduleKey>,
    },
    /// A person has agreed to a repair whose work has changed since.
    #[error(
        "the work of {key} has changed since the repair was planned, so nothing was started: plan it again"
    )]
    PlanOutdated {
        /// The schedule.
        key: ScheduleKey,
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
    /// A part of the range is possibly done, or its rows were dropped. So the missing instants are unknown.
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
