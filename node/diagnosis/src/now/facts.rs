//! The input of [`judge`](super::judge), and the functions that read it from the state.

use super::irregular_periods::{DoubledWork, FrozenPeriods, MergedPeriods};
use super::moved_work::Service;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use belfry_core::command::Freeze;
use belfry_core::coverage::{Stretch, Window};
use belfry_core::definition::Settings;
use belfry_core::each::Taker;
use belfry_core::liveness::{self, Fault};
use belfry_core::owner::Claim;
use belfry_core::run::{RunState, Series};
use belfry_core::{Definition, Generation, Run, RunId, Schedule, ScheduleId, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_schedule::defaults;

use super::all_clear::{self, ExcusedOrOpen};
use super::archives::LateArchive;
use super::cluster::Cluster;
use super::held_up::{ChainSearch, HeldUp};
use super::lateness::Late;
use super::stopped_repair::StoppedRepair;
use crate::range::{USUAL_RANGE, is_overdue};
use crate::stale::StaleRuns;
use crate::undecided::Undecided;
use crate::words::clipped;
use crate::{OwedWork, names, owed};

/// The most rows of one schedule that a search reads.
pub(super) const ROWS_MAX: usize = 256;

/// A run that could not start still counts as blocked for this long into its next try. Most tries fail sooner. During a longer one,
/// the stock handlers report the obstacle.
const TRY_FOR: Duration = Duration::from_secs(3);

/// The input of one judgement.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The time of the judgement.
    pub now: UnixMillis,
    /// True if the cluster has a leader, as far as this node knows.
    pub is_led: bool,
    /// True if this node is that leader.
    pub is_leader: bool,
    /// True if a limit kept schedules or runs out of these facts.
    pub is_partial: bool,
    /// True if schedules without a sign of a fault may be missing from `suspects`.
    pub omits_healthy: bool,
    /// True if an instant in the view has had no row for longer than [`ROW_GRACE`](crate::range::ROW_GRACE).
    pub is_behind: bool,
    /// The selector of the channel that asks, for a step that repairs several schedules.
    pub selector: String,
    /// The schedules of a narrowed view that wait in a chain, with their short names. Items count as their schedule.
    pub waiting: BTreeMap<ScheduleId, String>,
    /// The cluster as a whole.
    pub cluster: Cluster,
    /// The members of the cluster.
    pub nodes: Vec<Node>,
    /// The connected and the refused executors, if they are known here.
    pub executors: Option<Vec<pb::ExecutorStatus>>,
    /// The schedules that may need attention.
    pub suspects: Vec<Suspect>,
    /// The summary of the items of each group with a suspect, by its resource name.
    pub groups: BTreeMap<String, String>,
    /// True if a roster in the view has no room for another executor.
    pub has_full_roster: bool,
    /// The executors that a limit keeps off the roster of each group, by its resource name.
    pub kept_off: BTreeMap<String, String>,
    /// The runs with an unknown outcome.
    pub unsettled: Vec<UnknownRun>,
    /// The channels whose last message was not delivered.
    pub channels: Vec<FailingChannel>,
    /// The archives that are behind.
    pub archives: Vec<LateArchive>,
    /// The declared sets that are not in force.
    pub sets: Vec<super::StrandedSet>,
    /// The hosts of take-overs that are not safe.
    pub hosts: Vec<super::UnsafeHosts>,
    /// The names that match nothing.
    pub unmatched: Vec<super::Unmatched>,
    /// The calendars in use that have an end.
    pub calendars: Vec<EndingCalendar>,
    /// The token of each account that expires last. Empty unless the caller may see accounts.
    pub tokens: Vec<LastToken>,
}

/// A channel whose last message was not delivered.
#[derive(Clone, Debug, Default)]
pub struct FailingChannel {
    /// Its resource name.
    pub name: String,
    /// The time of the first failure since its last delivery.
    pub since: UnixMillis,
    /// True if the receiver has refused a message for good.
    pub is_refused: bool,
    /// The last error.
    pub error: String,
}

/// A calendar in use that has an end.
#[derive(Clone, Debug, Default)]
pub struct EndingCalendar {
    /// Its resource name.
    pub name: String,
    /// The last day for which it is complete.
    pub last_day: String,
    /// The end of that day in UTC.
    pub ends_at: UnixMillis,
}

/// The token of an account that expires last.
#[derive(Clone, Debug, Default)]
pub struct LastToken {
    /// The name of the account.
    pub account: String,
    /// The time at which it was made.
    pub created_at: UnixMillis,
    /// The time at which it expires.
    pub expires_at: UnixMillis,
}

/// A member of the cluster.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// Its id.
    pub id: u64,
    /// The address of its API.
    pub address: String,
    /// True for a voter.
    pub votes: bool,
    /// True if it does not answer.
    pub is_away: bool,
    /// The time since its last answer.
    pub silent_for: Option<Duration>,
    /// The offset of its clock from the others, if that is too large. Negative if it is behind.
    pub clock_ahead_ms: Option<i64>,
    /// The free bytes of its disk, if that is nearly full.
    pub low_disk_bytes: Option<u64>,
    /// The duration of a sync of its log, if its disk is slow.
    pub slow_sync: Option<Duration>,
    /// Its settings that must be equal on all nodes, by dotted key. Empty if they are unknown.
    pub settings: Arc<BTreeMap<String, String>>,
    /// The time in which its own certificate for callers is valid, if it has one.
    pub certificate: Option<std::ops::Range<UnixMillis>>,
}

/// Reports whether enough voters answer to have a leader.
pub fn has_majority(nodes: &[Node]) -> bool {
    let voters = nodes.iter().filter(|node| node.votes);
    2 * voters.clone().filter(|node| !node.is_away).count() > voters.count()
}

/// Reports whether commits wait for a slow disk: the voters that answer and have fast disks are not a majority.
pub(super) fn needs_slow_disks(nodes: &[Node]) -> bool {
    let voters = nodes.iter().filter(|node| node.votes);
    2 * voters.clone().filter(|node| !node.is_away && node.slow_sync.is_none()).count() <= voters.count()
}

impl Facts {
    /// Drops the problems of the nodes and the cluster, for a request about one schedule. Slow disks stay if runs wait for them.
    pub fn of_one_schedule(mut self) -> Self {
        let are_needed = needs_slow_disks(&self.nodes);
        self.nodes.retain(|node| are_needed && node.votes && !node.is_away && node.slow_sync.is_some());
        for node in &mut self.nodes {
            (node.clock_ahead_ms, node.low_disk_bytes, node.settings, node.certificate) = Default::default();
        }
        self.cluster = Cluster::default();
        self
    }
}

/// The facts about one schedule or item that may need attention.
#[derive(Clone, Debug)]
pub struct Suspect {
    pub(super) id: ScheduleId,
    /// Its resource name.
    pub(super) name: String,
    /// True if it is judged only because a run in the view waits for it.
    pub(super) is_outside: bool,
    pub(super) need: Need,
    /// The run that has waited longest.
    pub(super) waiting: Option<WaitingRun>,
    /// The step for the waiting run, if it has a former definition.
    pub(super) replace_step: Option<Box<belfry_proto::v1::Step>>,
    /// The step for the waiting run in case its service was rolled back.
    pub(super) roll_back_step: Option<Box<pb::Step>>,
    pub(super) service: Option<Box<Service>>,
    /// The first instant without a row, if that is overdue.
    pub(super) no_row_since: Option<UnixMillis>,
    pub(super) pause: Option<SchedulePause>,
    pub(super) blocked_run: Option<BlockedRun>,
    /// The owed work that needs attention.
    pub(super) owed: Option<OwedWork>,
    /// The owed periods that the report of the last day counts, including those that need no attention.
    pub(super) reported: Option<OwedWork>,
    pub(super) owes_each: bool,
    /// True if a freeze holds its runs now.
    pub(super) is_frozen: bool,
    /// True if an open run is for past work: it belongs to a backfill, a repair, a repeat or a resume.
    pub(super) is_making_up: bool,
    /// Its newest repair, if that has ended early and work is left.
    pub(super) stopped_repair: Option<Box<StoppedRepair>>,
    pub(super) failures_in_a_row: u32,
    /// True if a later run can make up for a failure: the schedule fires again and has no deadline, and neither it nor a downstream
    /// schedule needs each period.
    pub(super) may_recover: bool,
    /// The last time at which one of its periods became owed.
    pub(super) owed_at: Option<UnixMillis>,
    /// True if the schedule is overdue, slow, ahead of the clock or without a recent success. This prevents the all-clear.
    pub(super) is_late: bool,
    pub(super) slow: Option<SlowRun>,
    pub(super) stale: Option<StaleRuns>,
    pub(super) doubled: Option<DoubledWork>,
    pub(super) merged: Option<MergedPeriods>,
    pub(super) frozen: Option<FrozenPeriods>,
    pub(super) undecided: Option<Box<Undecided>>,
    pub(super) late: Option<Late>,
    /// A run that misses its deadline because it was skipped.
    pub(super) skipped: Option<NamedRun>,
    pub(super) excused_or_open: ExcusedOrOpen,
    pub(super) success_missed_at: Option<UnixMillis>,
    pub(super) ahead_until: Option<UnixMillis>,
    pub(super) lingering: Lingering,
    /// The schedules whose runs wait for it.
    pub(super) holds_up: Arc<HeldUp>,
}

/// Signs that an earlier cause may not be over, although the judge no longer names it. They keep an incident open.
///
/// `pay` fails at 02:00, and a repair starts at 08:00. Nothing is owed while the repair runs, but it may fail too.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lingering {
    /// A run has waited for long, or could not start, and is not over.
    pub(super) has_waiting_run: bool,
    /// An open or UNKNOWN run follows a failure or makes up for past work, so the work may still end up owed.
    pub(super) may_owe: bool,
    pub(super) has_unknown_run: bool,
    /// The last run has ended, but its work is not known to be done.
    pub(super) is_not_done: bool,
    /// A window is stale, although its rerun may be under way.
    pub(super) is_stale: bool,
    /// A period is undecided, although a run may hold it.
    pub(super) has_undecided: bool,
}

/// The abilities that an executor needs to take the runs of a schedule.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Need {
    pub(super) pool: String,
    pub(super) handler: String,
    pub(super) has_params: bool,
    pub(crate) labels: BTreeMap<String, String>,
    pub(super) taker: Taker,
    pub(super) claim: Option<Claim>,
}

/// The nominal time and the resource name of a run. The time comes first, so that runs sort by it.
pub(super) type NamedRun = (UnixMillis, String);

/// A run that waits to begin.
#[derive(Clone, Debug)]
pub(super) struct WaitingRun {
    pub(super) run: NamedRun,
    /// The start of its wait: see [`waits_since`].
    pub(super) since: UnixMillis,
    /// True if no other run of its schedule is in its way.
    pub(super) may_begin: bool,
    pub(super) is_overdue: bool,
    /// An upstream schedule that it waits for, if that wait does not end by itself and the upstream schedule raises no alert.
    pub(super) silent_upstream: Option<String>,
    pub(super) is_cluster_paused: bool,
    /// The limit that keeps it from beginning.
    pub(super) limit: Option<Limit>,
}

/// A limit or a pause that keeps the runs of a pool, a group or a namespace from starting.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Limit {
    PoolPaused { actor: String, reason: String },
    PoolSlots(u32),
    ItemRuns { group: String, max: u32 },
    NamespaceRuns { namespace: String, max: u32 },
}

/// The pause of a schedule.
#[derive(Clone, Debug)]
pub(super) struct SchedulePause {
    /// The schedule to resume. For an item of a paused group, it is the group.
    pub(super) resume_target: String,
    pub(super) since: UnixMillis,
    pub(super) has_end: bool,
    /// True if Belfry paused it after failures.
    pub(super) is_automatic: bool,
    /// The import command of an unfinished hand-over from another scheduler, and the start of its hold.
    pub(super) hand_over: Option<(String, UnixMillis)>,
    pub(super) actor: String,
    pub(super) reason: String,
}

/// A run that executors took and could not start.
#[derive(Clone, Debug)]
pub(super) struct BlockedRun {
    pub(super) run: NamedRun,
    /// The first time that it could not start.
    pub(super) since: UnixMillis,
    pub(super) message: String,
}

/// A run that takes longer than expected.
#[derive(Clone, Debug)]
pub(super) struct SlowRun {
    pub(super) since: UnixMillis,
    pub(super) run: NamedRun,
    pub(super) expected: Duration,
    /// True if only the default calls it slow, and it holds up no other run.
    pub(super) can_wait: bool,
}

/// An UNKNOWN run, which a person has yet to settle.
#[derive(Clone, Debug)]
pub struct UnknownRun {
    pub(crate) schedule_id: ScheduleId,
    pub(crate) run_id: RunId,
    pub(super) schedule: String,
    pub(super) run: NamedRun,
    pub(super) executor: String,
    pub(super) can_repair: bool,
    /// True if it is judged only because a run in the view waits for it.
    pub(super) is_outside: bool,
    pub(super) holds_up: Arc<HeldUp>,
    pub(crate) since: UnixMillis,
}

impl Need {
    pub(crate) fn of(schedule: &Schedule, generation: Generation) -> Self {
        let Definition { target, settings, .. } = &**schedule.definition_of(generation);
        let Settings { pool, params, executor_labels, .. } = &**settings;
        let (handler, labels) = (target.handler.clone(), executor_labels.clone());
        let has_params = !params.is_empty();
        Self { pool: pool.clone(), handler, has_params, labels, taker: schedule.taker(), claim: None }
    }
}

impl Suspect {
    /// Reads the facts about a schedule from the state. Adds the rows that it reads to `looked_at`.
    pub fn of(
        state: &State,
        schedule: &Schedule,
        (now, freeze): (UnixMillis, Freeze),
        chains: &mut ChainSearch,
        looked_at: &mut usize,
    ) -> Self {
        let judgement = liveness::judge(state, schedule.id, (now, freeze), looked_at);
        let overdue = judgement.get(Fault::Overdue);
        let is_held = |run: &Run| freeze == Freeze::Frozen && run.series() == Series::Timing;
        let longest = longest_waiting(state, schedule.id).filter(|(_, run)| !is_held(run));
        *looked_at += 1;
        let waiting = longest.map(|(since, run)| WaitingRun {
            run: named_run(schedule, run),
            since,
            may_begin: state.waits_for_executor(run),
            is_overdue: overdue.is_some_and(|overdue| overdue.run.is_some()),
            silent_upstream: (state.waits_of(run).iter().find(|wait| !state.is_explained(wait)))
                .and_then(|wait| Some(names::schedule_name(&state.schedule(wait.schedule)?.key))),
            is_cluster_paused: state.recovery().is_paused,
            limit: reached_limit(state, schedule, schedule.definition_of(run.generation)),
        });
        let generation = longest.map_or(schedule.generation, |(_, run)| run.generation);
        let mut need = Need::of(schedule, generation);
        // The schedules of one owner share a cause.
        let claim = state.claim(schedule, schedule.definition_of(generation));
        need.claim = claim.map(|claim| Claim { names: Vec::new(), ..claim });
        if longest.is_some_and(|(_, run)| state.followed_at(run).is_some()) {
            belfry_schedule::SIGNED_FOLLOW.clone_into(&mut need.handler);
        }
        let slow = judgement.get(Fault::Slow).and_then(|slow| {
            let run = state.run(slow.run?)?;
            let expected = schedule.definition.liveness.warn_after.unwrap_or_default();
            let policies = &schedule.definition.policies;
            let is_default = expected == defaults::WARN_AFTER
                && defaults::POLICIES.attempt_timeout.map(belfry_schedule::span)
                    == Some(policies.attempt_timeout);
            // A later instant waits, or was skipped. With a fixed delay there is none until the run ends.
            let holds_up = schedule.watermark > run.nominal_at.max(run.created_at)
                || (schedule.next_fire_at.is_none()
                    && schedule.definition.timing.rules.fixed_delay.is_some())
                || state.open_runs(schedule.id).any(|other| !matches!(other.state, RunState::Running(_)))
                || state
                    .schedule_named(&schedule.key.declared())
                    .is_some_and(|it| state.dependents(it.id).next().is_some());
            Some(SlowRun {
                since: slow.at,
                run: named_run(schedule, run),
                expected,
                can_wait: is_default && !holds_up,
            })
        });
        let pause = schedule.pause.as_ref().filter(|pause| pause.holds(now));
        // The report counts overdue runs also where alerts are turned off.
        let mut active = state.active_runs(schedule.id).take(ROWS_MAX);
        let is_unwatched = schedule.definition.liveness.disabled;
        let is_late = !judgement.is_well()
            || (is_unwatched && active.any(|run| is_overdue(state, schedule, run, (now, freeze))));
        let periods = owed::periods(state, schedule, looked_at);
        let reported = owed::reported(schedule, &periods, last_day(now));
        let is_stopped = pause.is_some() || freeze == Freeze::Frozen;
        let held_repair = || {
            (is_stopped && owed::owes_each(schedule))
                .then(|| OwedWork::of_waiting_repair(state, schedule))
                .flatten()
        };
        let was_troubled = schedule.counters.consecutive_failures > 0
            || periods.spans(Window::ALL).any(|span| span.kind.is_owed() && span.is_latest);
        let is_kept_waiting = |run: &Run| {
            matches!(run.state, RunState::Due { .. })
                && (is_stopped || state.waits_for_executor(run))
                && now.since(waits_since(state, run)) >= super::GRACE
        };
        let has_unknown_run = state.unknown_runs(schedule.id).next().is_some();
        let mut lingering = Lingering {
            has_waiting_run: false,
            may_owe: has_unknown_run && was_troubled,
            has_unknown_run,
            is_not_done: has_unknown_run || was_troubled,
            is_stale: !schedule.stale_windows().is_empty(),
            has_undecided: !schedule.undecided().is_empty() && !owed::owes_each(schedule),
        };
        for run in state.active_runs(schedule.id).take(ROWS_MAX) {
            lingering.has_waiting_run |= is_kept_waiting(run) || state.blocked(run.id).is_some();
            lingering.may_owe |= was_troubled || run.is_remedy();
        }
        let mut suspect = Self {
            id: schedule.id,
            name: names::schedule_name(&schedule.key),
            is_outside: false,
            need,
            waiting,
            replace_step: longest
                .and_then(|(_, run)| crate::steps::for_former_definition(state, run))
                .map(Box::new),
            roll_back_step: longest
                .and_then(|_| crate::steps::use_other_version(state, schedule))
                .map(Box::new),
            service: longest.and_then(|(_, run)| Service::of(state, schedule, run)).map(Box::new),
            no_row_since: overdue.filter(|overdue| overdue.run.is_none()).and(schedule.next_fire_at),
            pause: pause.map(|pause| SchedulePause {
                since: pause.paused_at,
                resume_target: crate::items::paused_with(state, &schedule.key),
                has_end: pause.until.is_some(),
                is_automatic: pause.is_automatic(),
                hand_over: pause
                    .holds_at(now)
                    .iter()
                    .find_map(|hold| Some((crate::consequences::hand_over_command(hold)?, hold.since))),
                actor: pause.actor.clone(),
                reason: clipped(&pause.reason),
            }),
            blocked_run: if freeze == Freeze::Open { blocked_run(state, schedule, now) } else { None },
            owed: OwedWork::needing_attention(state, schedule, &periods).or_else(held_repair),
            is_frozen: freeze == Freeze::Frozen,
            reported: OwedWork::of(state, schedule, &reported),
            owes_each: owed::owes_each(schedule),
            stopped_repair: None,
            is_making_up: state.active_runs(schedule.id).take(ROWS_MAX).any(Run::is_remedy),
            failures_in_a_row: schedule.counters.consecutive_failures,
            may_recover: !owed::owes_each(schedule)
                && !state.has_strict_dependents(schedule.id)
                && schedule.definition.liveness.done_within.is_none()
                && (state.next_instant(schedule).is_some()
                    || schedule.definition.timing.fixed_delay.is_some()),
            owed_at: periods
                .spans(Window::ALL)
                .filter(|span| span.kind.is_owed())
                .map(|owed| owed.booked_at)
                .max(),
            is_late,
            slow,
            stale: StaleRuns::of(state, schedule),
            doubled: DoubledWork::of(state, schedule),
            merged: MergedPeriods::of(state, schedule, now),
            frozen: FrozenPeriods::of(schedule, now),
            undecided: Undecided::of(state, schedule, Window::ALL).map(Box::new),
            late: Late::of(state, schedule, (now, freeze), looked_at),
            skipped: all_clear::skipped(state, schedule, now),
            excused_or_open: ExcusedOrOpen::of(state, schedule, &periods, now),
            success_missed_at: judgement.get(Fault::SuccessMissed).map(|missed| missed.at),
            ahead_until: judgement.get(Fault::Ahead).map(|ahead| ahead.at),
            lingering,
            holds_up: Arc::default(),
        };
        if suspect.owed.is_some() || suspect.stale.is_some() {
            suspect.stopped_repair = StoppedRepair::of(state, schedule).map(Box::new);
        }
        // Skip a schedule that only waits for upstream work. It has no cause of its own, and would use up the search's budget.
        if suspect.may_have_cause() || state.open_runs(schedule.id).next().is_some() {
            suspect.holds_up = chains.held_up_by(state, schedule.id);
        }
        suspect
    }

    fn may_have_cause(&self) -> bool {
        self.is_late
            || self.failures_in_a_row > 0
            || self.waiting.is_some()
            || self.pause.is_some()
            || self.blocked_run.is_some()
            || self.owed.is_some()
            || self.reported.is_some()
            || self.late.is_some()
    }

    /// Reports whether a repair is running its owed work, so that no person is needed for that.
    pub(super) fn is_being_repaired(&self) -> bool {
        self.owed.as_ref().is_some_and(|owed| owed.repair.is_some())
            && self.pause.is_none()
            && !self.is_frozen
    }

    /// The id of the schedule.
    pub fn id(&self) -> ScheduleId {
        self.id
    }

    /// Records that an executor cannot start the work of a running attempt. Only the leader hears of such obstacles.
    pub fn add_obstacle(&mut self, state: &State, schedule: &Schedule, run: &Run, obstacle: &str) {
        let RunState::Running(lease) = &run.state else { return };
        let since = state.blocked(run.id).map_or(lease.begun_at, |blocked| blocked.since);
        if self.blocked_run.as_ref().is_none_or(|known| since < known.since) {
            self.blocked_run =
                Some(BlockedRun { run: named_run(schedule, run), since, message: clipped(obstacle) });
        }
    }

    /// Reports whether a run that may begin has waited for [`GRACE`](super::GRACE) or longer.
    pub(super) fn has_waited(&self, now: UnixMillis) -> bool {
        self.waiting
            .as_ref()
            .is_some_and(|waiting| waiting.may_begin && now.since(waiting.since) >= super::GRACE)
    }

    /// Ignores the waiting run if one of `owners` declares the schedule. These owners are about to switch to another set of
    /// schedules, which lets the run start or ends it.
    pub fn await_switch(&mut self, state: &State, owners: &[belfry_core::ScheduleKey]) {
        let owner = state.schedule(self.id).and_then(|schedule| state.owner_of(schedule));
        if owner.is_some_and(|owner| owners.contains(&owner.key)) {
            self.waiting = None;
        }
    }
}

/// Reports whether a schedule must be judged even if it has no [`Fault`]. It reads no row of a healthy schedule.
pub fn is_suspect(state: &State, schedule: &Schedule, now: UnixMillis) -> bool {
    let Schedule { counters, pause, definition, .. } = schedule;
    let counts =
        |owed: &Stretch| owed.is_latest || owed::owes_each(schedule) || owed.booked_at > last_day(now).start;
    let mut stored = schedule.coverage().into_iter().flat_map(|coverage| &coverage.stretches).rev();
    let may_owe = stored.any(|stretch| stretch.kind.is_owed() && counts(stretch));
    let is_awaited = || {
        state.has_owed_time(schedule.id)
            && state.dependents(state.declared(schedule.id)).next().is_some()
            && state.periods(schedule.id).owed().pressing.is_some()
    };
    let has_work = may_owe
        || schedule.has_marks()
        || MergedPeriods::of(state, schedule, now).is_some()
        || FrozenPeriods::of(schedule, now).is_some()
        || is_awaited()
        || all_clear::skipped(state, schedule, now).is_some();
    // A run may wait for the executors of a former definition, or without alerts.
    let may_wait = !schedule.rare().retired.is_empty()
        || (definition.liveness.disabled && state.active_counts(schedule.id).0 > 0);
    if schedule.is_deleted() {
        // A one-off that has deleted itself may have run twice. That cannot be dismissed any more, so it is a cause for one day.
        let succeeded_at = counters.last_success.get().map(|(_, at)| at);
        return schedule.has_marks() && succeeded_at.is_some_and(|at| last_day(now).has(at));
    }
    has_work || may_wait || counters.consecutive_failures > 0 || pause.is_some()
}

/// The range of the default report. It has no end, so that setting the clock back hides nothing.
pub(super) fn last_day(now: UnixMillis) -> Window {
    Window::of_range(now.minus(USUAL_RANGE), Window::ALL.end)
}

impl UnknownRun {
    /// Reads the row of an UNKNOWN run.
    pub fn of(state: &State, schedule: &Schedule, run: &Run, chains: &mut ChainSearch) -> Option<Self> {
        let names = run.state.lease().map(|lease| [&lease.executor_name, &lease.executor]);
        let name = names.into_iter().flatten().find(|name| !name.is_empty());
        Some(Self {
            schedule_id: schedule.id,
            run_id: run.id,
            schedule: names::schedule_name(&schedule.key),
            run: named_run(schedule, run),
            executor: name.map_or_else(String::new, ToString::to_string),
            can_repair: crate::steps::can_repair(schedule),
            is_outside: false,
            since: run.state.ended_at()?,
            holds_up: chains.held_up_by(state, schedule.id),
        })
    }

    /// Marks it as a run outside the view.
    #[must_use]
    pub fn outside(self) -> Self {
        Self { is_outside: true, ..self }
    }
}

/// The start of a run's wait: the oldest instant that it covers, or the earliest start of its retry.
pub fn waits_since(state: &State, run: &Run) -> UnixMillis {
    let first = liveness::overdue_at(state, run, Duration::ZERO);
    first.unwrap_or_else(|| state.released_at(run, run.not_before().max(run.created_at)))
}

/// Finds the run that has waited longest. It prefers runs that wait only for an executor.
fn longest_waiting(state: &State, id: ScheduleId) -> Option<(UnixMillis, &Run)> {
    let waiting =
        state.active_runs(id).take(ROWS_MAX).filter(|run| matches!(run.state, RunState::Due { .. }));
    // Skip runs that wait for upstream work which is under way, or has an alert of its own.
    let waiting = waiting.filter(|run| !state.is_waiting_well(run));
    let waiting = waiting.map(|run| (waits_since(state, run), run));
    waiting.min_by_key(|(since, run)| (!state.waits_for_executor(run), *since))
}

/// The run that executors have tried to start for the longest time.
fn blocked_run(state: &State, schedule: &Schedule, now: UnixMillis) -> Option<BlockedRun> {
    let is_tried = |run: &&Run| match &run.state {
        RunState::Running(lease) => now.since(lease.begun_at) < TRY_FOR,
        RunState::Due { .. } | RunState::Ended { .. } => state.ready().contains(&run.id),
    };
    let tried = state.active_runs(schedule.id).take(ROWS_MAX).filter(is_tried);
    let (since, run) =
        tried.filter_map(|run| Some((state.blocked(run.id)?.since, run))).min_by_key(|(since, _)| *since)?;
    Some(BlockedRun {
        run: named_run(schedule, run),
        since,
        message: clipped(&state.report(run.id)?.message),
    })
}

fn reached_limit(state: &State, schedule: &Schedule, definition: &Definition) -> Option<Limit> {
    let pool = state.pool(&definition.pool);
    if let Some(pause) = pool.and_then(|pool| pool.paused.as_ref()) {
        return Some(Limit::PoolPaused { actor: pause.actor.to_string(), reason: clipped(&pause.reason) });
    }
    if let Some(max) = schedule.items_running_max()
        && state.room_in_group(schedule) == Some(0)
    {
        return Some(Limit::ItemRuns { group: names::schedule_name(&schedule.key.declared()), max });
    }
    let slots = pool.and_then(|pool| pool.slots);
    if let Some(slots) = slots.filter(|slots| state.running_in_pool(&definition.pool) >= *slots) {
        return Some(Limit::PoolSlots(slots));
    }
    let namespace = &schedule.key.namespace;
    let max = state.namespace(namespace).and_then(|namespace| namespace.running_max)?;
    let is_full = state.running_in_namespace(namespace) >= max;
    is_full.then(|| Limit::NamespaceRuns { namespace: namespace.to_string(), max })
}

pub(super) fn named_run(schedule: &Schedule, run: &Run) -> NamedRun {
    (run.nominal_at, names::run_name(&schedule.key, run))
}
