//! Finds the problems in the [`Facts`], groups the schedules that share one, and sorts them by urgency. [The parent](super) has the terms.
//!
//! - ATTENTION-1: a schedule is named only under its main cause. If no executor takes its runs, it is not overdue as well. Work that
//!   is slow, stale, doubled, merged, frozen, undecided, late for its deadline or UNKNOWN is reported in addition.
//! - ATTENTION-2: one cause is one concern, however many schedules it affects. The items of a schedule share its concerns.
//! - ATTENTION-3: the sentence of a concern and its first steps are about one schedule.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_core::each::Taker;
use belfry_proto::v1 as pb;
use belfry_schedule::each::declared;
use pb::concern::Cause;

use super::archives::LateArchive;
use super::cluster::ClusterProblem;
use super::executors::{can_run, fits, refusal};
use super::facts::{Facts, Limit, NamedRun, Need, Suspect, UnknownRun, WaitingRun, needs_slow_disks};
use super::held_up::HeldUp;
use super::moved_work::step_if_moved;
use super::settings::DifferingSettings;
use super::{card, words};
use crate::causes::traits;
use crate::{OwedKind, OwedWork, error_pattern, names, steps, wire};

/// The most schedules, and the most runs, that a concern names.
const NAMED_MAX: usize = 5;

/// A run must wait for this long before the reason is reported. The restart of an executor takes less.
pub const GRACE: Duration = Duration::from_secs(10);

/// A hand-over counts as broken off after this time. Its command waits for some seconds at most.
const OPEN_HAND_OVER: Duration = Duration::from_secs(60);
/// A pause without an end counts as forgotten after this time.
const LONG_PAUSE: Duration = Duration::from_secs(24 * 3600);

/// A channel fails for this long before that is a cause. The restart of a receiver takes less.
const CHANNEL_GRACE: Duration = Duration::from_secs(60);

/// The expiry of a token is a cause for this long before and after it. A token that is valid for less than twice as long is taken to be
/// temporary, and is never a cause.
const TOKEN_NOTICE: Duration = Duration::from_secs(7 * 24 * 3600);

/// The end of a calendar is a cause from this long before it.
const CALENDAR_NOTICE: Duration = Duration::from_secs(30 * 24 * 3600);

/// A cause with its subject, such as "no executor in pool `gpu`". Schedules with equal problems share one concern.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Problem {
    /// The cluster has no leader, as far as this node knows.
    NoLeader,
    /// Instants have come, and the leader has not made their rows.
    LeaderBehind,
    /// No executor takes runs of this pool.
    NoExecutor { pool: String },
    /// The pool has executors, but none with the needed abilities.
    NoFittingExecutor { need: Need },
    /// The executors with the needed abilities take only runs of other namespaces.
    NoExecutorOfNamespace { pool: String, namespace: String },
    /// Items of a roster wait for their own executors, while the pool has others.
    AwayFromRoster { pool: String },
    /// Runs of this executor have an unknown outcome.
    UnknownRuns { executor: String },
    /// Belfry has paused the schedule after failures.
    PausedByFailures { schedule: String, reason: String },
    /// Several schedules have this cause with the same message. For an error, that is its [pattern](error_pattern).
    Alike { cause: Cause, message: String },
    /// The schedule is failing, or owes work for another reason.
    OwedWork { cause: Cause, schedule: String, can_wait: bool },
    /// The schedule has stale runs.
    Stale { schedule: String, can_wait: bool },
    /// The work of a period may have been done twice.
    DoneTwice { schedule: String },
    /// Periods were merged, although the schedule owes each.
    Merged { schedule: String },
    /// A freeze has skipped periods, although the schedule owes each.
    Frozen { schedule: String },
    /// Periods are undecided, because their schedules do not state what they owe.
    OwesUnstated,
    /// Executors take a run, but cannot start its work.
    CannotStart { schedule: String },
    /// A limit keeps these executors off the roster of a schedule.
    RosterFull { schedule: String, executors: String },
    /// The pool is paused, or a limit of the pool, the group or the namespace is reached.
    Limit { pool: String, limit: Limit },
    /// A run is overdue, and no fitting executor has a free slot.
    ExecutorsBusy { pool: String },
    /// A run is overdue, and this node cannot say why, because it does not know the executors.
    OverdueInPool { pool: String },
    /// A run is overdue for no other known reason. `is_behind` is true if it waits for an earlier run.
    Overdue { schedule: String, is_behind: bool },
    /// A run is overdue, because it waits for upstream work that is not under way.
    WaitsForUpstream { schedule: String, upstream: String },
    /// The schedule has not succeeded for longer than expected.
    SuccessMissed { schedule: String },
    /// A wrong clock has made rows for future instants, so nothing starts until then.
    ClockWasAhead,
    /// A run is not done in time, or is expected not to be.
    Late { cause: Cause, schedule: String },
    /// A run with a deadline was skipped. A person has excused the upstream work, so this can wait.
    Skipped { schedule: String },
    /// A run takes longer than `expected`.
    Slow { schedule: String, expected: Duration, can_wait: bool },
    /// A node does not answer.
    NodeAway {
        node: u64,
        address: String,
        /// True if one more failure would cost the majority.
        is_last_spare: bool,
        /// True if the others would survive one more failure once it is removed: one of four voters is away, for example.
        is_surplus: bool,
        is_led: bool,
    },
    /// The clock of a node differs too much from the others.
    ClockOff { node: u64, ahead_ms: i64 },
    /// The disk of a node is nearly full.
    DiskLow { node: u64, free_bytes: u64 },
    /// The disk of a node is slow. `is_needed` is true if commits wait for it.
    DiskSlow { node: u64, sync: Duration, is_needed: bool },
    /// The cluster as a whole has a problem.
    Cluster(ClusterProblem),
    /// A node differs in settings that must be equal on all nodes.
    SettingsDiffer(DifferingSettings),
    /// The export of an archive does not keep up.
    ArchiveBehind(LateArchive),
    /// A service declares schedules that are not in force.
    SetNotInForce(super::StrandedSet),
    /// A channel cannot deliver its messages.
    ChannelFailing { channel: String, error: String },
    /// A calendar in use has run out of days, or soon will.
    CalendarEnding { calendar: String, last_day: String, has_ended: bool },
    /// The last token of an account has expired, or soon will.
    TokenExpiring { account: String, at: UnixMillis, has_expired: bool },
    /// An import from another scheduler has not finished. `command` names the import and its host.
    OpenHandOver { command: String },
    /// The hosts of take-overs are not safe.
    UnsafeHosts(super::UnsafeHosts),
    /// A name matches nothing.
    NoMatch(super::Unmatched),
    /// A pause without an end has lasted for longer than [`LONG_PAUSE`].
    LongPause { actor: String, reason: String },
}

/// The schedules and runs that one problem affects.
#[derive(Debug, Default)]
pub(super) struct Affected<'a> {
    pub(super) schedules: BTreeMap<String, Option<&'a Suspect>>,
    pub(super) runs: BTreeSet<Reverse<NamedRun>>,
    /// The schedule that the sentence and the first steps are about. `None` means the first by name.
    example: Option<String>,
    /// The runs with an unknown outcome.
    pub(super) unsettled: Vec<&'a UnknownRun>,
    /// The kinds of executors that the steps may ask to start.
    pub(super) needs: BTreeSet<&'a Need>,
    /// A sentence to append about a refused executor that could take the runs.
    pub(super) refusal: Option<String>,
    /// The steps for services that may have given their work away, by command.
    pub(super) if_moved: BTreeMap<String, pb::Step>,
    /// The summary of the items, as a further sentence, if all schedules are items of one group.
    items: Option<String>,
    /// The last time at which an executor has heard from the cluster that a restore replaces.
    pub(super) former_seen_at: Option<UnixMillis>,
    pub(super) since: Option<UnixMillis>,
    /// The downstream schedules that wait for the affected ones.
    pub(super) held_up: Vec<&'a HeldUp>,
}

impl<'a> Affected<'a> {
    pub(super) fn add(
        &mut self,
        schedule: String,
        suspect: Option<&'a Suspect>,
        run: Option<NamedRun>,
        since: UnixMillis,
    ) {
        self.schedules.insert(schedule, suspect);
        self.runs.extend(run.map(Reverse));
        if self.runs.len() > NAMED_MAX {
            self.runs.pop_last();
        }
        self.since = Some(self.since.map_or(since, |first| first.min(since)));
    }

    pub(super) fn add_unsettled(&mut self, run: &'a UnknownRun) {
        self.add(run.schedule.clone(), None, Some(run.run.clone()), run.since);
        self.held_up.push(&run.holds_up);
        self.unsettled.push(run);
    }

    fn add_symptom(
        &mut self,
        suspect: &'a Suspect,
        (problem, run, since): Symptom,
        executors: Executors<'_>,
    ) {
        self.add(suspect.name.clone(), Some(suspect), run, since);
        if problem != Problem::OwesUnstated {
            self.held_up.push(&suspect.holds_up);
        }
        // Owed work asks for an executor only if it was missed for want of one.
        let may_need_executor = match &problem {
            Problem::OwedWork { .. } => {
                let is_missed = suspect.owed.as_ref().is_some_and(|one| one.kind == OwedKind::Missed);
                is_missed && no_executor(suspect, executors).is_some()
            }
            _other => true,
        };
        if may_need_executor {
            self.needs.insert(&suspect.need);
        }
        if problem.cause() == Cause::NoExecutor && self.refusal.is_none() {
            let namespace = names::namespace_of(&suspect.name);
            self.refusal = refusal(executors.unwrap_or_default(), &suspect.need, namespace);
            let step = executors.and_then(|executors| step_if_moved(suspect, executors));
            self.if_moved.extend(step.map(|step| (step.command.clone(), step)));
        }
    }

    /// Reports whether a problem is owed work, and repairs are running all of it.
    pub(super) fn is_being_repaired(&self, problem: &Problem) -> bool {
        matches!(problem.cause(), Cause::Failing | Cause::NotServed)
            && self.schedules.values().all(|suspect| suspect.is_some_and(Suspect::is_being_repaired))
    }

    /// The schedules that users have declared: items count as their group.
    pub(super) fn declared(&self) -> BTreeSet<&str> {
        self.schedules.keys().map(|name| declared(name)).collect()
    }

    /// The number of schedules that wait in a chain, and whether there may be more.
    pub(super) fn held_up_count(&self) -> (u64, bool) {
        let mut held_up = self.held_up.clone();
        held_up.dedup_by(|one, next| std::ptr::eq(*one, *next));
        let schedules: BTreeSet<_> = held_up.iter().flat_map(|it| &it.schedules).collect();
        (schedules.len() as u64, held_up.iter().any(|it| it.is_partial))
    }

    /// The schedules that the concern names, beginning with the example.
    pub(super) fn named(&self) -> impl Iterator<Item = (&str, Option<&'a Suspect>)> {
        let example = self.example.as_ref().and_then(|name| self.schedules.get_key_value(name));
        let others = self.schedules.iter().filter(|(name, _)| Some(*name) != self.example.as_ref());
        example.into_iter().chain(others).map(|(name, suspect)| (name.as_str(), *suspect)).take(NAMED_MAX)
    }

    /// Chooses the schedule that will end last, or the one with the newest run if the steps are about runs (ATTENTION-3).
    fn choose_example(&mut self, problem: &Problem) {
        self.example = match problem {
            Problem::Late { .. } | Problem::Alike { cause: Cause::NotDone | Cause::AtRisk, .. } => {
                let suspects = self.schedules.values().flatten();
                let last = suspects.min_by_key(|it| Reverse(it.late.as_ref().map(|late| late.end)));
                last.map(|suspect| suspect.name.clone())
            }
            Problem::Slow { .. }
            | Problem::CannotStart { .. }
            | Problem::Overdue { .. }
            | Problem::WaitsForUpstream { .. }
            | Problem::UnknownRuns { .. }
            | Problem::Skipped { .. } => {
                let newest = self.runs.first().and_then(|Reverse((_, run))| run.rsplit_once("/runs/"));
                newest.map(|(schedule, _)| schedule.to_owned())
            }
            _other => None,
        };
    }
}

impl Problem {
    /// Replaces the schedule that the problem names, for example an item by its group. Other problems stay as they are.
    fn with_schedule(mut self, name: &str) -> Self {
        if let Problem::PausedByFailures { schedule, .. }
        | Problem::OwedWork { schedule, .. }
        | Problem::Stale { schedule, .. }
        | Problem::DoneTwice { schedule }
        | Problem::Merged { schedule }
        | Problem::Frozen { schedule }
        | Problem::CannotStart { schedule }
        | Problem::Overdue { schedule, .. }
        | Problem::WaitsForUpstream { schedule, .. }
        | Problem::SuccessMissed { schedule }
        | Problem::Late { schedule, .. }
        | Problem::Skipped { schedule }
        | Problem::Slow { schedule, .. } = &mut self
        {
            name.clone_into(schedule);
        }
        self
    }

    pub(super) fn cause(&self) -> Cause {
        match self {
            Problem::NoLeader => Cause::NoLeader,
            Problem::LeaderBehind
            | Problem::OverdueInPool { .. }
            | Problem::Overdue { .. }
            | Problem::WaitsForUpstream { .. } => Cause::Overdue,
            Problem::NoExecutor { .. }
            | Problem::NoFittingExecutor { .. }
            | Problem::NoExecutorOfNamespace { .. } => Cause::NoExecutor,
            Problem::AwayFromRoster { .. } => Cause::NoExecutor,
            Problem::UnknownRuns { .. } => Cause::UnknownOutcome,
            Problem::PausedByFailures { .. } => Cause::PausedByFailures,
            Problem::Alike { cause, .. } | Problem::OwedWork { cause, .. } | Problem::Late { cause, .. } => {
                *cause
            }
            Problem::CannotStart { .. } | Problem::RosterFull { .. } => Cause::CannotStart,
            Problem::Limit { limit: Limit::PoolPaused { .. }, .. } => Cause::PoolPaused,
            Problem::Limit { limit: Limit::PoolSlots(_), .. } | Problem::ExecutorsBusy { .. } => {
                Cause::NoSlot
            }
            Problem::Limit { limit: Limit::NamespaceRuns { .. } | Limit::ItemRuns { .. }, .. } => {
                Cause::Overdue
            }
            Problem::SuccessMissed { .. } => Cause::SuccessMissed,
            Problem::ClockWasAhead => Cause::Ahead,
            Problem::Stale { .. } => Cause::StaleRuns,
            Problem::DoneTwice { .. } => Cause::DoneTwice,
            Problem::Merged { .. } => Cause::MergedPeriods,
            Problem::Frozen { .. } => Cause::FrozenPeriods,
            Problem::OwesUnstated => Cause::OwesUnstated,
            Problem::Skipped { .. } => Cause::NotDone,
            Problem::Slow { .. } => Cause::Slow,
            Problem::NodeAway { .. } => Cause::NodeAway,
            Problem::ClockOff { .. } => Cause::ClockOff,
            Problem::DiskLow { .. } => Cause::DiskLow,
            Problem::DiskSlow { .. } => Cause::DiskSlow,
            Problem::ChannelFailing { .. } => Cause::ChannelFailing,
            Problem::Cluster(cluster) => cluster.cause(),
            Problem::SettingsDiffer(_) => Cause::SettingsDiffer,
            Problem::SetNotInForce(_) => Cause::SetNotInForce,
            Problem::ArchiveBehind(_) => Cause::ArchiveBehind,
            Problem::CalendarEnding { .. } => Cause::CalendarEnding,
            Problem::TokenExpiring { .. } => Cause::TokenExpiring,
            Problem::OpenHandOver { .. } | Problem::UnsafeHosts(_) => Cause::OpenHandOver,
            Problem::NoMatch(_) => Cause::NoMatch,
            Problem::LongPause { .. } => Cause::LongPause,
        }
    }

    pub(super) fn can_wait(&self) -> bool {
        match self {
            Problem::NodeAway { is_led, .. } => *is_led,
            Problem::Cluster(cluster) => cluster.can_wait(),
            Problem::Skipped { .. } => true,
            Problem::OwedWork { can_wait, .. }
            | Problem::Stale { can_wait, .. }
            | Problem::Slow { can_wait, .. } => *can_wait,
            other => traits(other.cause()).can_wait,
        }
    }

    /// The urgency, where 0 is the highest. Problems that stop all schedules come right after a missing leader.
    fn rank(&self) -> u8 {
        match self {
            Problem::LeaderBehind | Problem::NodeAway { is_led: false, .. } => {
                traits(Cause::NoLeader).rank + 1
            }
            other => traits(other.cause()).rank,
        }
    }

    pub(super) fn subject(&self) -> String {
        match self {
            Problem::NoLeader
            | Problem::LeaderBehind
            | Problem::ClockWasAhead
            | Problem::OwesUnstated
            | Problem::Alike { .. }
            | Problem::OpenHandOver { .. }
            | Problem::LongPause { .. } => String::new(),
            Problem::Limit { limit: Limit::NamespaceRuns { namespace, .. }, .. } => {
                names::namespace_name(namespace)
            }
            Problem::Limit { limit: Limit::ItemRuns { group, .. }, .. } => group.clone(),
            Problem::NoExecutor { pool }
            | Problem::AwayFromRoster { pool }
            | Problem::NoFittingExecutor { need: Need { pool, .. } }
            | Problem::NoExecutorOfNamespace { pool, .. }
            | Problem::Limit { pool, .. }
            | Problem::ExecutorsBusy { pool }
            | Problem::OverdueInPool { pool } => pool.clone(),
            Problem::UnknownRuns { executor } => executor.clone(),
            Problem::PausedByFailures { schedule, .. }
            | Problem::OwedWork { schedule, .. }
            | Problem::Stale { schedule, .. }
            | Problem::DoneTwice { schedule }
            | Problem::Merged { schedule }
            | Problem::Frozen { schedule }
            | Problem::CannotStart { schedule }
            | Problem::Overdue { schedule, .. }
            | Problem::WaitsForUpstream { schedule, .. }
            | Problem::SuccessMissed { schedule }
            | Problem::Late { schedule, .. }
            | Problem::Skipped { schedule }
            | Problem::RosterFull { schedule, .. }
            | Problem::Slow { schedule, .. } => schedule.clone(),
            Problem::NodeAway { node, .. }
            | Problem::ClockOff { node, .. }
            | Problem::SettingsDiffer(DifferingSettings { node, .. })
            | Problem::DiskLow { node, .. }
            | Problem::DiskSlow { node, .. } => node.to_string(),
            Problem::Cluster(cluster) => cluster.node().map(|node| node.to_string()).unwrap_or_default(),
            Problem::ChannelFailing { channel, .. } => channel.clone(),
            Problem::SetNotInForce(set) => set.name(),
            Problem::UnsafeHosts(hosts) => hosts.subject(),
            Problem::NoMatch(name) => name.subject(),
            Problem::ArchiveBehind(archive) => archive.name.clone(),
            Problem::CalendarEnding { calendar, .. } => calendar.clone(),
            Problem::TokenExpiring { account, .. } => names::account_name(account),
        }
    }
}

/// The connected and the refused executors, if they are known. A refused one is `draining`, so it fits no run.
type Executors<'a> = Option<&'a [pb::ExecutorStatus]>;

/// A problem as one schedule has it, with the run that shows it and the time when it began.
type Symptom = (Problem, Option<NamedRun>, UnixMillis);

/// Returns a concern for each problem, the most urgent first.
pub fn concerns(facts: &Facts) -> Vec<pb::Concern> {
    judge(facts).iter().map(|(problem, affected)| concern(problem, affected)).collect()
}

/// The concern about the main cause of one schedule, or else about its slow run.
pub(crate) fn main_concern(
    suspect: &Suspect,
    executors: Executors<'_>,
    now: UnixMillis,
) -> Option<pb::Concern> {
    let symptom = main_symptom(suspect, executors, now).or_else(|| slow(suspect))?;
    let (problem, mut affected) = (symptom.0.clone(), Affected::default());
    affected.add_symptom(suspect, symptom, executors);
    Some(concern(&problem, &affected))
}

/// Returns each problem with the schedules that it affects, the most urgent first.
pub(super) fn judge(facts: &Facts) -> Vec<(Problem, Affected<'_>)> {
    let executors = facts.executors.as_deref();
    let mut all = BTreeMap::<Problem, Affected<'_>>::new();
    if !facts.is_led {
        all.entry(Problem::NoLeader).or_default();
    }
    for (problem, since) in
        of_nodes(facts).chain(of_channels(facts)).chain(of_calendars(facts)).chain(of_tokens(facts))
    {
        all.entry(problem).or_default().since = since;
    }
    let symptoms = facts.suspects.iter().flat_map(|suspect| {
        let own = slow(suspect)
            .into_iter()
            .chain(late(suspect))
            .chain(stale(suspect))
            .chain(irregular(suspect))
            .chain(main_symptom(suspect, executors, facts.now));
        own.map(move |symptom| (suspect, alike(&symptom.0, suspect), symptom))
    });
    let symptoms: Vec<_> = symptoms.collect();
    // Alike symptoms become one problem if at least two schedules have them. The items of a group count as one schedule.
    let mut sharing = BTreeMap::<Problem, BTreeSet<&str>>::new();
    for (suspect, alike) in symptoms.iter().filter_map(|(suspect, alike, _)| Some((*suspect, alike.clone()?)))
    {
        sharing.entry(alike).or_default().insert(declared(&suspect.name));
    }
    for (suspect, alike, symptom) in symptoms {
        let own = || symptom.0.clone().with_schedule(declared(&suspect.name));
        let problem = alike.filter(|alike| sharing[alike].len() > 1).unwrap_or_else(own);
        all.entry(problem).or_default().add_symptom(suspect, symptom, executors);
    }
    for (schedule, executors) in facts.kept_off.clone() {
        let problem = Problem::RosterFull { schedule: schedule.clone(), executors };
        all.entry(problem).or_default().schedules.insert(schedule, None);
    }
    for (cluster, since) in ClusterProblem::all(facts) {
        let affected = all.entry(Problem::Cluster(cluster)).or_default();
        affected.since = affected.since.or(since);
    }
    for differences in DifferingSettings::among(&facts.nodes) {
        all.entry(Problem::SettingsDiffer(differences)).or_default();
    }
    for set in &facts.sets {
        all.entry(Problem::SetNotInForce(set.clone())).or_default().since = Some(set.since);
    }
    for hosts in &facts.hosts {
        all.entry(Problem::UnsafeHosts(hosts.clone())).or_default();
    }
    // A pool whose runs wait already has the urgent concern.
    let is_told = |name: &super::Unmatched| {
        all.keys().any(|problem| traits(problem.cause()).holds_up && problem.subject() == name.subject())
    };
    for name in facts.unmatched.iter().filter(|name| !is_told(name)).collect::<Vec<_>>() {
        all.entry(Problem::NoMatch(name.clone())).or_default();
    }
    for archive in &facts.archives {
        all.entry(Problem::ArchiveBehind(archive.clone())).or_default().since = archive.since;
    }
    for run in &facts.unsettled {
        let problem = Problem::UnknownRuns { executor: run.executor.clone() };
        all.entry(problem).or_default().add_unsettled(run);
    }
    if !facts.groups.is_empty() {
        for affected in all.values_mut() {
            let declared = affected.declared();
            let only = if declared.len() == 1 { declared.first() } else { None };
            let group = only.and_then(|it| facts.groups.get_key_value(*it));
            affected.items =
                group.map(|(group, summary)| format!(". Items of {}: {summary}", names::short(group)));
        }
    }
    for (problem, affected) in &mut all {
        affected.choose_example(problem);
        affected.former_seen_at = facts.cluster.former_seen_at;
    }
    let mut all: Vec<_> = all.into_iter().collect();
    // At equal rank, problems that affect more schedules come first, and then older ones.
    all.sort_by_key(|(problem, affected)| {
        (problem.can_wait(), problem.rank(), Reverse(affected.schedules.len()), affected.since)
    });
    all
}

pub(super) fn concern(problem: &Problem, affected: &Affected<'_>) -> pb::Concern {
    let step_groups = words::steps(problem, affected);
    // If items share a problem, the sentence names the example item instead of the group.
    let of_example = affected
        .named()
        .next()
        .map_or_else(|| problem.clone(), |(first, _)| problem.clone().with_schedule(first));
    let further = [&affected.refusal, &affected.items].into_iter().flatten();
    pb::Concern {
        cause: problem.cause().into(),
        subject: problem.subject(),
        text: further.fold(words::text(&of_example, affected), |text, more| text + more)
            + &words::held_up_clause(affected),
        remedy: step_groups.first().map(|steps| crate::words::steps(steps)).unwrap_or_default(),
        since: affected.since.map(wire::timestamp),
        schedule_count: affected.schedules.len() as u64,
        schedules: affected.named().map(|(name, _)| name.to_owned()).collect(),
        runs: affected.runs.iter().map(|Reverse((_, name))| name.clone()).collect(),
        can_wait: problem.can_wait(),
        steps: step_groups.concat(),
        card: None,
    }
}

/// The concern about owed periods that no longer need attention.
pub(super) fn past(owed: &OwedWork) -> pb::Concern {
    let steps = steps::for_owed(owed);
    pb::Concern {
        cause: owed.cause.into(),
        subject: owed.schedule.clone(),
        text: words::owed_sentence(owed, 0),
        remedy: crate::words::steps(&steps),
        since: Some(wire::timestamp(owed.since)),
        schedule_count: 1,
        schedules: vec![owed.schedule.clone()],
        runs: owed.run.iter().map(|run| run.name.clone()).collect(),
        can_wait: true,
        card: Some(Box::new(card::past(owed, &steps))),
        steps,
    }
}

fn of_nodes(facts: &Facts) -> impl Iterator<Item = (Problem, Option<UnixMillis>)> {
    let Facts { now, is_led, .. } = *facts;
    let voters = facts.nodes.iter().filter(|node| node.votes);
    let (all, away) = (voters.clone().count(), voters.filter(|node| node.is_away).count());
    let (up, majority) = (all - away, all / 2 + 1);
    let is_last_spare = up <= majority;
    // Four voters need three for a majority. Without the one that is away, the other three need only two.
    let removal_helps = is_led && up / 2 + 1 < majority && up >= 3;
    facts.nodes.iter().flat_map(move |node| {
        let away = node.is_away.then(|| {
            let (address, is_surplus) = (node.address.clone(), node.votes && removal_helps);
            let problem = Problem::NodeAway { node: node.id, address, is_last_spare, is_surplus, is_led };
            (problem, node.silent_for.map(|silent| now.minus(silent)))
        });
        let clock = node.clock_ahead_ms.map(|ahead_ms| (Problem::ClockOff { node: node.id, ahead_ms }, None));
        let disk =
            node.low_disk_bytes.map(|free_bytes| (Problem::DiskLow { node: node.id, free_bytes }, None));
        let is_needed = node.votes && needs_slow_disks(&facts.nodes);
        let slow = if node.is_away { None } else { node.slow_sync };
        let slow = slow.map(|sync| (Problem::DiskSlow { node: node.id, sync, is_needed }, None));
        [away, clock, disk, slow].into_iter().flatten()
    })
}

fn of_channels(facts: &Facts) -> impl Iterator<Item = (Problem, Option<UnixMillis>)> {
    let failing = facts.channels.iter();
    failing.filter(|channel| channel.is_refused || facts.now.since(channel.since) >= CHANNEL_GRACE).map(
        |channel| {
            (
                Problem::ChannelFailing { channel: channel.name.clone(), error: channel.error.clone() },
                Some(channel.since),
            )
        },
    )
}

fn of_calendars(facts: &Facts) -> impl Iterator<Item = (Problem, Option<UnixMillis>)> {
    facts.calendars.iter().filter_map(|it| {
        let (since, has_ended) = (it.ends_at.minus(CALENDAR_NOTICE), it.ends_at <= facts.now);
        let problem = || Problem::CalendarEnding {
            calendar: it.name.clone(),
            last_day: it.last_day.clone(),
            has_ended,
        };
        (since <= facts.now).then(|| (problem(), Some(since)))
    })
}

fn of_tokens(facts: &Facts) -> impl Iterator<Item = (Problem, Option<UnixMillis>)> {
    facts.tokens.iter().filter_map(|token| {
        let (at, since) = (token.expires_at, token.expires_at.minus(TOKEN_NOTICE));
        let is_near = (since..at.plus(TOKEN_NOTICE)).contains(&facts.now);
        let problem =
            || Problem::TokenExpiring { account: token.account.clone(), at, has_expired: at <= facts.now };
        (is_near && at.since(token.created_at) >= 2 * TOKEN_NOTICE).then(|| (problem(), Some(since)))
    })
}

fn slow(suspect: &Suspect) -> Option<Symptom> {
    let slow = suspect.slow.as_ref()?;
    let problem =
        Problem::Slow { schedule: suspect.name.clone(), expected: slow.expected, can_wait: slow.can_wait };
    Some((problem, Some(slow.run.clone()), slow.since))
}

fn irregular(suspect: &Suspect) -> impl Iterator<Item = Symptom> {
    let schedule = || suspect.name.clone();
    let doubled = suspect
        .doubled
        .as_ref()
        .map(|it| (Problem::DoneTwice { schedule: schedule() }, it.run.clone(), it.at));
    let merged = suspect
        .merged
        .as_ref()
        .map(|it| (Problem::Merged { schedule: schedule() }, Some(it.run.clone()), it.run.0));
    let frozen =
        suspect.frozen.as_ref().map(|it| (Problem::Frozen { schedule: it.schedule.clone() }, None, it.first));
    let undecided = suspect.undecided.as_ref().map(|it| (Problem::OwesUnstated, None, it.first));
    doubled.into_iter().chain(merged).chain(frozen).chain(undecided)
}

/// Finds stale runs. They are urgent only if the schedule owes each period.
fn stale(suspect: &Suspect) -> Option<Symptom> {
    let stale = suspect.stale.as_ref()?;
    let problem = Problem::Stale { schedule: suspect.name.clone(), can_wait: !suspect.owes_each };
    Some((problem, stale.run.clone().map(|run| (stale.first, run)), stale.first))
}

/// Finds a run that is late for its deadline, or else one with a deadline that was skipped.
fn late(suspect: &Suspect) -> Option<Symptom> {
    let Some(late) = &suspect.late else {
        let run = suspect.skipped.as_ref()?;
        return Some((Problem::Skipped { schedule: suspect.name.clone() }, Some(run.clone()), run.0));
    };
    Some((Problem::Late { cause: late.cause, schedule: suspect.name.clone() }, late.run.clone(), late.since))
}

/// Finds the main cause of a schedule (ATTENTION-1). An automatic pause and an open hand-over come first. The chains of `or` and
/// `or_else` give the order of the others.
fn main_symptom(suspect: &Suspect, executors: Executors<'_>, now: UnixMillis) -> Option<Symptom> {
    let name = || suspect.name.clone();
    let owed = || {
        let OwedWork { cause, since, .. } = suspect.owed.as_ref()?;
        // A person who pauses a schedule does not expect its latest period to be done before the resume.
        let can_wait = suspect.pause.is_some() && !suspect.owes_each;
        Some((Problem::OwedWork { cause: *cause, schedule: name(), can_wait }, owed_run(suspect), *since))
    };
    let blocked_run = || {
        let blocked = suspect.blocked_run.as_ref().filter(|blocked| now.since(blocked.since) >= GRACE)?;
        // Without an executor, or in a paused pool, the run is not tried any more.
        let is_paused = suspect.waiting.as_ref().is_some_and(|waiting| {
            waiting.is_cluster_paused || matches!(waiting.limit, Some(Limit::PoolPaused { .. }))
        });
        if suspect.has_waited(now) && (is_paused || no_executor(suspect, executors).is_some()) {
            return None;
        }
        Some((Problem::CannotStart { schedule: name() }, Some(blocked.run.clone()), blocked.since))
    };
    if let Some(pause) = &suspect.pause {
        let reason = pause.reason.clone();
        if pause.is_automatic {
            return Some((
                Problem::PausedByFailures { schedule: name(), reason },
                owed_run(suspect),
                pause.since,
            ));
        }
        if let Some((command, since)) = pause.hand_over.clone()
            && now.since(since) > OPEN_HAND_OVER
        {
            return Some((Problem::OpenHandOver { command }, None, since));
        }
        let is_long = !pause.has_end && now.since(pause.since) > LONG_PAUSE;
        let long =
            is_long.then(|| (Problem::LongPause { actor: pause.actor.clone(), reason }, None, pause.since));
        // Triggers and repeats run during a pause, so they can still be kept waiting.
        let waiting = suspect.waiting.as_ref().filter(|waiting| waiting.may_begin);
        let waiting = waiting.and_then(|waiting| of_wait(suspect, waiting, executors, now));
        return blocked_run().or(waiting).or_else(owed).or(long);
    }
    let no_row = suspect.no_row_since.map(|since| (Problem::LeaderBehind, None, since));
    let waiting = || suspect.waiting.as_ref().and_then(|waiting| of_wait(suspect, waiting, executors, now));
    let ahead = || suspect.ahead_until.map(|_| (Problem::ClockWasAhead, None, now));
    let missed = || {
        let at = suspect.success_missed_at?;
        // Runs with a short start deadline expire before anybody sees them wait.
        let problem =
            no_executor(suspect, executors).unwrap_or_else(|| Problem::SuccessMissed { schedule: name() });
        Some((problem, None, at))
    };
    no_row.or_else(blocked_run).or_else(waiting).or_else(ahead).or_else(owed).or_else(missed)
}

fn owed_run(suspect: &Suspect) -> Option<NamedRun> {
    let owed = suspect.owed.as_ref()?;
    Some((owed.at, owed.run.as_ref()?.name.clone()))
}

/// Finds the reason why a run waits. `None` if the wait is not worth reporting.
fn of_wait(
    suspect: &Suspect,
    waiting: &WaitingRun,
    executors: Executors<'_>,
    now: UnixMillis,
) -> Option<Symptom> {
    let pool = || suspect.need.pool.clone();
    let symptom = |problem| Some((problem, Some(waiting.run.clone()), waiting.since));
    let has_waited = suspect.has_waited(now);
    if waiting.is_cluster_paused && (has_waited || waiting.is_overdue) {
        return symptom(Problem::Cluster(ClusterProblem::Paused));
    }
    if has_waited && let Some(limit @ Limit::PoolPaused { .. }) = &waiting.limit {
        return symptom(Problem::Limit { pool: pool(), limit: limit.clone() });
    }
    if (has_waited || (waiting.is_overdue && waiting.may_begin))
        && let Some(problem) = no_executor(suspect, executors)
    {
        return symptom(problem);
    }
    if !waiting.is_overdue {
        return None;
    }
    if let Some(upstream) = &waiting.silent_upstream {
        return symptom(Problem::WaitsForUpstream {
            schedule: suspect.name.clone(),
            upstream: upstream.clone(),
        });
    }
    if !waiting.may_begin {
        // If the earlier run is slow, it has a concern of its own, which explains this wait.
        let problem = Problem::Overdue { schedule: suspect.name.clone(), is_behind: true };
        return if suspect.slow.is_none() { symptom(problem) } else { None };
    }
    let namespace = names::namespace_of(&suspect.name);
    let has_room =
        |executor: &pb::ExecutorStatus| fits(executor, &suspect.need, namespace) && executor.credits > 0;
    symptom(match (&waiting.limit, executors) {
        (Some(limit), _) => Problem::Limit { pool: pool(), limit: limit.clone() },
        (None, None) => Problem::OverdueInPool { pool: pool() },
        (None, Some(executors)) if !executors.iter().any(has_room) => Problem::ExecutorsBusy { pool: pool() },
        (None, Some(_)) => Problem::Overdue { schedule: suspect.name.clone(), is_behind: false },
    })
}

/// Says why no connected executor takes the runs of a schedule. `None` if one does, or if the executors are not known.
fn no_executor(suspect: &Suspect, executors: Executors<'_>) -> Option<Problem> {
    let (executors, need, namespace) = (executors?, &suspect.need, names::namespace_of(&suspect.name));
    if executors.iter().any(|executor| fits(executor, need, namespace)) {
        return None;
    }
    let of_pool = || executors.iter().filter(|executor| executor.pool == need.pool && !executor.draining);
    Some(if of_pool().any(|executor| can_run(executor, need)) {
        Problem::NoExecutorOfNamespace { pool: need.pool.clone(), namespace: namespace.to_owned() }
    } else if of_pool().next().is_some() && matches!(need.taker, Taker::Named(_)) {
        Problem::AwayFromRoster { pool: need.pool.clone() }
    } else if of_pool().next().is_some() {
        Problem::NoFittingExecutor { need: need.clone() }
    } else {
        Problem::NoExecutor { pool: need.pool.clone() }
    })
}

/// The problem that a schedule would share with all others that have a similar error or reason (ATTENTION-2).
pub(super) fn alike(problem: &Problem, suspect: &Suspect) -> Option<Problem> {
    let message = match problem {
        Problem::OwedWork { cause: Cause::Failing, can_wait: false, .. } => {
            suspect.owed.as_ref()?.run.as_ref()?.pattern.clone()
        }
        Problem::OwedWork { can_wait: false, .. } => {
            format!("their runs are {}", words::run_outcome(suspect.owed.as_ref()?)?)
        }
        Problem::Late { cause, .. } => words::are_late(*cause).to_owned(),
        Problem::CannotStart { .. } => error_pattern::pattern(&suspect.blocked_run.as_ref()?.message),
        _other => return None,
    };
    (!message.is_empty()).then(|| Problem::Alike { cause: problem.cause(), message })
}
