//! The actions: every change that the log can hold, and the choices that callers make in them.

use std::collections::BTreeMap;
use std::sync::Arc;

use arcstr::ArcStr;

use super::{BeginGroup, Completion, FireGroup, LeaseLoss, Prune, Retimed, Rezoned};
use crate::data::archive::Position;
use crate::data::backfill::{BackfillRequest, BackfillVerb, LastInstants};
use crate::data::channel::Amendment;
use crate::data::coverage::Window;
use crate::data::definition::Definition;
use crate::data::each::RosterChange;
use crate::data::ids::{BackfillId, DrawnId, Revision, RunId, ScheduleId, ScheduleKey, UnixMillis};
use crate::data::object::{Declared, ObjectName};
use crate::data::owner::{Declare, Standing};
use crate::data::recovery::LostHistory;
use crate::data::repair::Plan;
use crate::data::run::Resolution;
use crate::data::schedule::{HoldKind, Pause};
use crate::data::zones::LastPart;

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
        /// The due time before the first one, where the first window begins. Feature level 11.
        previous: Option<Previous>,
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
        /// The periods that the new timing leaves out or doubles.
        slip: Option<Slip>,
    },
    /// Removes a schedule; its rows stay.
    DeleteSchedule {
        /// Its name.
        key: ScheduleKey,
        /// Refuse unless this is its revision.
        expected: Option<Revision>,
        /// Its owed periods go with it, even if it owes each period.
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
        /// The purpose of the hold. Feature level 10.
        kind: Option<HoldKind>,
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
        /// Another scheduler has had the instants before this time. Feature level 9.
        since: Option<UnixMillis>,
        /// The caller.
        actor: ArcStr,
    },
    /// Ends pauses whose time is up.
    EndPauses(Vec<ScheduleId>),
    /// Runs a schedule now: the work that is outstanding, or else an extra run.
    TriggerSchedule {
        /// Its name.
        key: ScheduleKey,
        /// The caller.
        actor: ArcStr,
        /// Values for its parameters. Feature level 7.
        params: BTreeMap<String, String>,
        /// The choice if a run of the schedule is running already.
        overlap: TriggerOverlap,
        /// No freeze holds the run. Feature level 11.
        ignores_freeze: bool,
        /// The caller wants additional work, whatever is outstanding. Feature level 11.
        is_extra: bool,
    },
    /// Carries out a trigger or a backfill for its schedule, and for the downstream ones that it times. Feature level 7.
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
        unless_done: bool,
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
    /// Gives up owed periods without a run. Feature level 7.
    Dismiss {
        /// The schedule.
        key: ScheduleKey,
        /// The time in which the nominal times of the periods lie.
        within: Window,
        /// The caller.
        actor: ArcStr,
        /// Reason, in the caller's words.
        reason: ArcStr,
    },
    /// Runs owed work, or records that it was done by hand. Feature level 8.
    Repair {
        /// The namespace of all its schedules.
        namespace: ArcStr,
        /// The most that it may do.
        plan: Box<Plan>,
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
    /// Puts the set of an owner in force. Feature level 8.
    Declare(Box<Declare>),
    /// Registers an archive. Feature level 9.
    RegisterArchive {
        /// Its name.
        key: ScheduleKey,
        /// The id of its folder.
        folder: ArcStr,
        /// The caller may view the changes of the cluster.
        by_administrator: bool,
        /// The caller. Empty below feature level 10.
        creator: ArcStr,
    },
    /// Lets a folder read all records so far (ARCHIVE-3). Feature level 10.
    ReadArchive {
        /// The name of its archive.
        key: ScheduleKey,
        /// Its id.
        folder: ArcStr,
        /// The first records that it lacks.
        position: Position,
    },
    /// Lets retention drop the records that an archive has written. Feature level 9.
    ConfirmArchive {
        /// Its name.
        key: ScheduleKey,
        /// The id of its folder.
        folder: ArcStr,
        /// The first records that the folder lacks.
        position: Position,
    },
    /// Treats the time since the date of an older copy as after a restore. Feature level 9, like the next two.
    NoteSetBack(Box<LostHistory>),
    /// Ends the pause after a restore, and acknowledges a set-back.
    ResumeCluster,
    /// Records that a snapshot was saved now.
    NoteSnapshot,
    /// Dates the state of an idle cluster, so that idle time differs from an outage. Feature level 10.
    NoteAlive,
    /// Replaces the standing of an owner. Feature level 9.
    SetStanding {
        /// The owner.
        owner: ScheduleKey,
        /// The revision that the proposer has read.
        expected: Revision,
        /// The new standing.
        standing: Box<Standing>,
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
            | Action::Dismiss { .. }
            | Action::Repair { .. }
            | Action::Declare(_)
            | Action::RegisterArchive { .. }
            | Action::ReadArchive { .. }
            | Action::ConfirmArchive { .. }
            | Action::NoteSetBack(_)
            | Action::ResumeCluster
            | Action::NoteSnapshot
            | Action::NoteAlive
            | Action::SetStanding { .. }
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

/// The fate of the instants inside a pause.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ResumeMissed {
    /// They stay SKIPPED, and their work is given up.
    #[default]
    Skip,
    /// They stay SKIPPED, and their work is owed as the schedule says. Feature level 11.
    Owe,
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

impl ResumeMissed {
    /// Reports whether the resume starts runs for them.
    pub fn makes_up(self) -> bool {
        !matches!(self, Self::Skip | Self::Owe)
    }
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

/// The due time before the first one of a new schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Previous {
    /// A due time of its own timing.
    At(UnixMillis),
    /// The last due time of a deleted schedule of its name, with the periods that are left out or doubled since.
    OfNamesake(Slip),
}

impl Previous {
    /// The time, if the command names it.
    pub fn at(self) -> Option<UnixMillis> {
        if let Self::At(at) = self { Some(at) } else { None }
    }

    /// The slip, if there is one.
    pub fn slip(self) -> Option<Slip> {
        if let Self::OfNamesake(slip) = self { Some(slip) } else { None }
    }
}

/// The periods that a new timing leaves out or doubles. Only its proposer can compare timings. Feature level 10.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Slip {
    /// The instants of the new timing after this time have passed without a run of their own.
    LeavesOut(UnixMillis),
    /// This instant lies in a period that has had its run, and does not fire. The edit names the one after it. Feature level 11.
    Skips(UnixMillis),
    /// The next instant lies in a period that has had its run. Only proposers at feature level 10 say this.
    Doubles,
}

/// The consequence of an edit for the next instant.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Retime {
    /// The timing did not change.
    Keep,
    /// The first instant by the new timing after both `now` and the schedule's watermark.
    From(Option<UnixMillis>),
}
