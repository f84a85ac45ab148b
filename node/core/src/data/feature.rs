//! Feature levels, and the features that each one switches on.
//!
//! The level in force is part of the replicated state. It rises once every member understands the new one, so old and
//! new nodes decide alike, and an old log entry keeps its meaning. Code asks for a feature by its name
//! ([`State::has`](crate::State::has)), never for a number. A rule that hands over to a former one names one of the
//! features in which the two differ. A setting that needs no rule of its own has no line here: the
//! contract marks its field with the level.
//!
//! Every cluster begins at level 1. Levels 3 (restored states), 4 (compressed blocks) and 5 (several commands in one log
//! entry) only added formats that every supported release reads, so the table has no line for them.

/// The oldest feature level that is served: that of the last release. Lower ones are only replayed, so only the rules ask for a
/// feature up to this level.
pub const OLDEST_FEATURE_LEVEL: u32 = 10;

/// The newest feature level that this build understands.
pub const FEATURE_LEVEL: u32 = 11;

/// Declares the features, each with its level.
macro_rules! features {
    ($($(#[$doc:meta])+ $name:ident = $level:literal,)+) => {
        /// A behaviour that a cluster has from some feature level on.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Feature {
            $($(#[$doc])+ $name,)+
        }

        impl Feature {
            /// The first feature level that has it.
            #[inline]
            pub const fn level(self) -> u32 {
                match self {
                    $(Self::$name => $level,)+
                }
            }
        }
    };
}

features! {
    /// Schedules count their begun runs, their failures in a row and the instants of a pause, and note pruned rows.
    RunCounts = 2,
    /// A retry that a pause holds takes no place, so a trigger passes it. Afterwards it waits for room.
    RetriesTakeTurns = 2,

    /// Schedules are stored as the contract declares them. They can have a window policy.
    Declarations = 6,
    /// Rows have the display name of their executor.
    ExecutorNames = 6,
    /// A run ends when its attempt ended, not when the report arrives. The overlap policy `skip` and the failures
    /// in a row go by that time. Those failures leave out backfills and failed repeats.
    EndTimes = 6,
    /// The runs of backfills and resumes have the windows of their instants. A backfill follows merges.
    RemedyWindows = 6,
    /// A run can be repeated.
    Repeats = 6,
    /// The timing waits neither for a trigger that runs beside it nor for one that needs other executors. A fixed
    /// delay waits only for runs of the timing.
    IndependentTriggers = 6,
    /// A late or merged run names the pool or namespace that was full.
    WaitReasons = 6,
    /// The failures in a row start at 0 after a pause.
    ResumeClearsFailures = 6,
    /// A schedule that deletes itself stays while it is paused, or if its only run was skipped.
    SelfDeletionAfterRun = 6,
    /// Retention can drop an output and keep the rest of the report.
    OutputRetention = 6,
    /// Callers have accounts and tokens.
    Accounts = 6,
    /// A namespace can name the pools that it may use.
    NamespacePools = 6,
    /// The state keeps the changes that callers made.
    Audit = 6,

    /// Each schedule stores which periods are done, owed or excused. Windows, merges, resumes, repeats and
    /// backfills go by that, not by the rows. Owed periods can be listed, made up for and dismissed.
    Coverage = 7,
    /// A pause consists of holds, each with its own actor and reason.
    Holds = 7,
    /// A backfill takes turns with a timing that leaves no gap.
    BackfillTurns = 7,
    /// A freeze goes before a pause as the reason to skip an instant, and explains a late begin.
    FreezeReasons = 7,
    /// A new timing can begin in the past: a late one-off, or a schedule with `after_time`.
    PastInstants = 7,
    /// Calendars can recur or end.
    RecurringCalendars = 7,
    /// Runs have parameters.
    Params = 7,
    /// Schedules keep the usual duration of their runs, to judge `done_within`.
    Durations = 7,
    /// A schedule can run after others. Triggers and backfills can go downstream.
    Chains = 7,
    /// A schedule can have items.
    Items = 7,
    /// Executors report work that could not begin, and results that they do not know. The holder of a lost lease is
    /// told its token.
    AttemptDetails = 7,
    /// The state has the date of its last change, and a restored one names its origin. Runs that the former cluster
    /// may have begun count against `max_runs`.
    RestoreOrigin = 7,
    /// Logins have sessions, and changes name the subject of the login.
    Sessions = 7,
    /// Changes keep their actor and reason, and the rights before and after.
    AuditDetails = 7,
    /// Changes count against two budgets. Retention can drop single changes and former definitions.
    AuditBudgets = 7,
    /// Channels are told when something needs attention.
    Channels = 7,

    /// A checkpoint is written in steps, which only a release that reads its journal can finish.
    CheckpointSteps = 8,
    /// One command runs the work that schedules owe, or records that it was done by hand.
    Repairs = 8,
    /// Runs store their places in the queues, and no merge sets the oldest row of a chain back.
    Places = 8,
    /// A command does one batch of the work of chains, and leaves the rest as chores. Judgements are stored.
    Chores = 8,
    /// A chain that is run by hand doubles no released run, and goes on after a repeat. Its head needs no instants.
    ManualChains = 8,
    /// Checkpoints, snapshots and quotas have one definition for all items of a schedule.
    SharedDefinitions = 8,
    /// A removed item keeps its unfinished periods, and a name that returns continues at its last window.
    KeptItems = 8,
    /// In a namespace where very many rows wait for other schedules, each schedule keeps fewer of them.
    HeldRowsLimit = 8,
    /// The late success of a chained run hides no failure of a newer one.
    OrderedSuccesses = 8,
    /// The guard judges retries, and repeats of time that is not done. If it skips a remedy, that time is no longer owed.
    GuardedAttempts = 8,
    /// The time of Belfry's own pause is owed. So is that of a begun run that is cancelled, in a chain or under `each`.
    ExcusesByPeople = 8,
    /// Excused time that becomes owed is owed by all downstream schedules that have skipped it.
    OwedTimeGoesDownstream = 8,
    /// An owed period that a strict link will wait for needs a person, even after a later success.
    AwaitedOwedTime = 8,
    /// A run is marked as stale when upstream work for its time succeeds after it began.
    StaleRuns = 8,
    /// A schedule records the runs that succeeded after their deadline.
    LateEnds = 8,
    /// A paused schedule with items or an upstream timing can be deleted although it is far behind.
    DeletionWhileBehind = 8,
    /// A change names the settings that a client of an unknown level has dropped. A namespace can refuse such writes.
    StrictClients = 8,
    /// An owner declares its schedules as one set. They can be renamed and retired, and their lists of items can be empty.
    Owners = 8,
    /// A signed request stays UNKNOWN if the start of its next attempt is refused.
    RefusedStarts = 8,
    /// A calendar can declare working days.
    WorkingDays = 8,

    /// Under `each`, periods share a run only if a policy asks for that.
    OwnRuns = 9,
    /// Late work makes downstream runs stale whatever the schedules owe, and only their reruns clear the marks.
    StaleByPeriod = 9,
    /// Coverage remembers attempts that may have done their work. A remedy has the keys of the work that it takes over,
    /// and one that does not succeed leaves done periods done.
    Doubts = 9,
    /// The result of an executor corrects a verdict that it contradicts.
    CorrectedVerdicts = 9,
    /// The parts of a repair know their number, and one command stops them all.
    WholeRepairs = 9,
    /// Archives are registered, and ended rows get entries for them.
    Archives = 9,
    /// A change names the periods, runs and versions that it is about, and whether its schedule is a one-off.
    AuditSubjects = 9,
    /// The cluster knows its last snapshot, notices a set-back, and can be restored as paused. Restored time keeps its periods.
    Recovery = 9,
    /// The set in force follows the executors of its owner, and a switch redefines waiting runs. Former names become free.
    RunningSets = 9,
    /// Moving a reminder cancels its waiting run.
    MovedReminders = 9,
    /// A resume can name the time at which another scheduler has let go. The triggers of a paused import are trials.
    HandOvers = 9,

    /// Under `each`, an attempt that was killed and a trigger that may have done owed work leave doubts.
    SignsOfWork = 10,
    /// Under `each`, a period without a run of its own is owed: an edit or a removed item has left it out, or the former
    /// default policies have merged it. An instant that an edit repeats is marked as done twice.
    OwnPeriods = 10,
    /// A repair gives waiting runs and retries the current definition.
    MendedRuns = 10,
    /// A backfill or a repair that is over begins no further attempt, and releases no downstream run without its input.
    FinalStops = 10,
    /// Under `each` and one run at a time, missed instants go before punctual ones.
    OldestFirst = 10,
    /// A change names the risks that its caller has taken, and the stop of a repair names all parts.
    AuditChoices = 10,
    /// An item without instants neither releases downstream runs nor holds them up. Only items become stale, and not their group.
    IdleItems = 10,
    /// A downstream run waits for upstream instants that had no row when it was judged: retention had dropped it below a widened
    /// window, or the upstream schedule was retired.
    HiddenInstants = 10,
    /// A hold has a field for its purpose.
    HoldKinds = 10,
    /// An archive knows its creator and how far it was read, so it notices a folder that has records of a lost history.
    ArchiveSeams = 10,
    /// The state has the times in which it stood still, and a set-back has the last known moment of the lost history.
    Standstills = 10,
    /// An owner knows all sets that its processes declare, the handlers that they offer, and the digests of its dropped sets.
    Roles = 10,
    /// A reminder lets go of its definition with its last row.
    SmallReminders = 10,
    /// The rows that wait, and those that are UNKNOWN, have a limit in the whole cluster. History gives way to schedules.
    LimitsInAll = 10,

    // The levels above this line are released and frozen. A new rule needs the next level.
    /// A period has one key and one state, whatever its schedule owes. A schedule's first period is whole.
    Periods = 11,
    /// Answers mask the credentials of requests. Every leader keeps them when a mask is written back.
    HiddenCredentials = 11,
}
