//! Judges what needs a person now. A pure function of the [`Facts`].
//!
//! - ATTENTION-1: a schedule is named under its greatest cause. If no executor takes its runs, it is not overdue as well.
//!   Only a run that is slow, stale, doubled, merged, frozen, late for its limit, or of an unknown outcome, is a matter of its own.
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
use super::cluster::Notice;
use super::executors::{can_run, fits, refusal};
use super::facts::{Facts, Limit, NamedRun, Need, Suspect, Unsettled, Waits, needs_slow_disks};
use super::held_up::HeldUp;
use super::settings::Differences;
use super::{card, words};
use crate::causes::traits;
use crate::dropped::Dropped;
use crate::{OwedWork, Owing, likeness, names, steps, wire};

/// Schedules and runs that a concern names.
const NAMED_MAX: usize = 5;

/// A run waits for this long before its cause is told. The restart of an executor takes less.
pub const GRACE: Duration = Duration::from_secs(10);

/// A hand-over counts as broken off after this time. Its command waits for some seconds at most.
const OPEN_HAND_OVER: Duration = Duration::from_secs(60);
/// A pause without an end counts as forgotten after this time.
const LONG_PAUSE: Duration = Duration::from_secs(24 * 3600);

/// A channel fails for this long before that is a cause. The restart of a receiver takes less.
const CHANNEL_GRACE: Duration = Duration::from_secs(60);

/// The end of a token is a cause for this long before and after it. A token that lasts less than twice as long is meant to
/// end.
const TOKEN_NOTICE: Duration = Duration::from_secs(7 * 24 * 3600);

/// The end of a calendar is a cause from this long before it.
const CALENDAR_NOTICE: Duration = Duration::from_secs(30 * 24 * 3600);

/// A cause with what distinguishes it from others of its kind.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Why {
    NoLeader,
    /// Instants have no rows.
    NoRow,
    /// No executor takes runs of this pool.
    NoExecutor {
        pool: String,
    },
    /// The pool has executors, and none of them can run this.
    NoFittingExecutor {
        need: Need,
    },
    /// The executors that could run this take only runs of other namespaces.
    NoExecutorOfNamespace {
        pool: String,
        namespace: String,
    },
    /// Executors on rosters are away, and the pool has others.
    Away {
        pool: String,
    },
    /// Runs of this executor have an unknown outcome.
    Vanished {
        executor: String,
    },
    PausedByFailures {
        schedule: String,
        reason: String,
    },
    /// Several schedules have this cause with the same message. For an error, that is its [pattern](likeness).
    Alike {
        cause: Cause,
        message: String,
    },
    /// The schedule is failing, or has other debts.
    OwedWork {
        cause: Cause,
        schedule: String,
        can_wait: bool,
    },
    Stale {
        schedule: String,
        can_wait: bool,
    },
    DoneTwice {
        schedule: String,
    },
    Merged {
        schedule: String,
    },
    Frozen {
        schedule: String,
    },
    CannotStart {
        schedule: String,
    },
    /// A limit keeps these executors off the roster of a schedule.
    KeptOff {
        schedule: String,
        executors: String,
    },
    /// A limit of this pool is reached, or of a namespace.
    Limit {
        pool: String,
        limit: Limit,
    },
    ExecutorsBusy {
        pool: String,
    },
    /// Executors are not known here.
    InPool {
        pool: String,
    },
    /// A run of this schedule is overdue. `is_behind` another one.
    Overdue {
        schedule: String,
        is_behind: bool,
    },
    /// A run of this schedule is overdue, because it waits for another schedule.
    After {
        schedule: String,
        other: String,
    },
    SuccessMissed {
        schedule: String,
    },
    Ahead,
    /// A run is not done in time, or is expected not to be.
    Late {
        cause: Cause,
        schedule: String,
    },
    /// A run with such a limit was skipped. A person has excused the upstream work, so this can wait.
    Skipped {
        schedule: String,
    },
    Slow {
        schedule: String,
        expected: Duration,
    },
    NodeAway {
        node: u64,
        address: String,
        is_last_spare: bool,
        /// The others would survive one more failure without its vote.
        is_surplus: bool,
        is_led: bool,
    },
    ClockOff {
        node: u64,
        ahead_ms: i64,
    },
    DiskLow {
        node: u64,
        free_bytes: u64,
    },
    /// `is_needed` if the nodes with fast disks are no majority.
    DiskSlow {
        node: u64,
        sync: Duration,
        is_needed: bool,
    },
    Cluster(Notice),
    SettingsDiffer(Differences),
    ArchiveBehind(LateArchive),
    SetNotInForce(super::StrandedSet),
    ChannelFailing {
        channel: String,
        error: String,
    },
    Dropped(Dropped),
    CalendarEnding {
        calendar: String,
        last_day: String,
        has_ended: bool,
    },
    TokenExpiring {
        account: String,
        at: UnixMillis,
        has_expired: bool,
    },
    OpenHandOver {
        /// The command and its host, in the words of the hold.
        command: String,
    },
    LongPause {
        actor: String,
        reason: String,
    },
}

/// The schedules and runs that suffer from one cause.
#[derive(Debug, Default)]
pub(super) struct Affected<'a> {
    pub(super) schedules: BTreeMap<String, Option<&'a Suspect>>,
    pub(super) runs: BTreeSet<Reverse<NamedRun>>,
    /// The schedule that the sentence and the first steps are about. Without it, that is the first by name.
    example: Option<String>,
    /// The runs with an unknown outcome.
    pub(super) unsettled: Vec<&'a Unsettled>,
    /// The executors that are missing.
    pub(super) needs: BTreeSet<&'a Need>,
    /// The refusal of an executor that could take their runs, as the end of a sentence.
    pub(super) refusal: Option<String>,
    /// The summary of the items, as a further sentence, if all schedules are items of one group.
    items: Option<String>,
    pub(super) since: Option<UnixMillis>,
    /// The schedules whose runs wait for them.
    pub(super) waiting: Vec<&'a HeldUp>,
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

    pub(super) fn add_unsettled(&mut self, run: &'a Unsettled) {
        self.add(run.schedule.clone(), None, Some(run.run.clone()), run.since);
        self.waiting.push(&run.holds_up);
        self.unsettled.push(run);
    }

    fn add_found(&mut self, suspect: &'a Suspect, (why, run, since): Found, executors: Executors<'_>) {
        self.add(suspect.name.clone(), Some(suspect), run, since);
        self.waiting.push(&suspect.holds_up);
        let is_missing = match &why {
            Why::OwedWork { .. } => {
                let is_missed = suspect.owed.as_ref().is_some_and(|one| one.owing == Owing::Missed);
                is_missed && no_executor(suspect, executors).is_some()
            }
            _other => true,
        };
        if is_missing {
            self.needs.insert(&suspect.need);
        }
        if why.cause() == Cause::NoExecutor && self.refusal.is_none() {
            let namespace = names::namespace_of(&suspect.name);
            self.refusal = refusal(executors.unwrap_or_default(), &suspect.need, namespace);
        }
    }

    /// The schedules that users have declared: items count as their group.
    pub(super) fn declared(&self) -> BTreeSet<&str> {
        self.schedules.keys().map(|name| declared(name)).collect()
    }

    /// The number of schedules that wait in a chain, and whether there may be more.
    pub(super) fn held_up_count(&self) -> (u64, bool) {
        let mut found = self.waiting.clone();
        found.dedup_by(|one, next| std::ptr::eq(*one, *next));
        let schedules: BTreeSet<_> = found.iter().flat_map(|it| &it.schedules).collect();
        (schedules.len() as u64, found.iter().any(|it| it.is_partial))
    }

    /// The first schedules, beginning with the example.
    pub(super) fn named(&self) -> impl Iterator<Item = (&str, Option<&'a Suspect>)> {
        let example = self.example.as_ref().and_then(|name| self.schedules.get_key_value(name));
        let others = self.schedules.iter().filter(|(name, _)| Some(*name) != self.example.as_ref());
        example.into_iter().chain(others).map(|(name, suspect)| (name.as_str(), *suspect)).take(NAMED_MAX)
    }

    /// Chooses the schedule that will end last, or the one with the newest run if the steps are about runs (ATTENTION-3).
    fn choose_example(&mut self, why: &Why) {
        self.example = match why {
            Why::Late { .. } | Why::Alike { cause: Cause::NotDone | Cause::AtRisk, .. } => {
                let suspects = self.schedules.values().flatten();
                let last = suspects.min_by_key(|it| Reverse(it.late.as_ref().map(|late| late.end)));
                last.map(|suspect| suspect.name.clone())
            }
            Why::Slow { .. }
            | Why::CannotStart { .. }
            | Why::Overdue { .. }
            | Why::After { .. }
            | Why::Vanished { .. }
            | Why::Skipped { .. } => {
                let newest = self.runs.first().and_then(|Reverse((_, run))| run.rsplit_once("/runs/"));
                newest.map(|(schedule, _)| schedule.to_owned())
            }
            _other => None,
        };
    }
}

impl Why {
    /// Moves a cause of one schedule to another schedule. Other causes stay as they are.
    fn about(mut self, name: &str) -> Self {
        if let Why::PausedByFailures { schedule, .. }
        | Why::OwedWork { schedule, .. }
        | Why::Stale { schedule, .. }
        | Why::DoneTwice { schedule }
        | Why::Merged { schedule }
        | Why::Frozen { schedule }
        | Why::CannotStart { schedule }
        | Why::Overdue { schedule, .. }
        | Why::After { schedule, .. }
        | Why::SuccessMissed { schedule }
        | Why::Late { schedule, .. }
        | Why::Skipped { schedule }
        | Why::Slow { schedule, .. } = &mut self
        {
            name.clone_into(schedule);
        }
        self
    }

    pub(super) fn cause(&self) -> Cause {
        match self {
            Why::NoLeader => Cause::NoLeader,
            Why::NoRow | Why::InPool { .. } | Why::Overdue { .. } | Why::After { .. } => Cause::Overdue,
            Why::NoExecutor { .. } | Why::NoFittingExecutor { .. } | Why::NoExecutorOfNamespace { .. } => {
                Cause::NoExecutor
            }
            Why::Away { .. } => Cause::NoExecutor,
            Why::Vanished { .. } => Cause::UnknownOutcome,
            Why::PausedByFailures { .. } => Cause::PausedByFailures,
            Why::Alike { cause, .. } | Why::OwedWork { cause, .. } | Why::Late { cause, .. } => *cause,
            Why::CannotStart { .. } | Why::KeptOff { .. } => Cause::CannotStart,
            Why::Limit { limit: Limit::PoolPaused { .. }, .. } => Cause::PoolPaused,
            Why::Limit { limit: Limit::PoolSlots(_), .. } | Why::ExecutorsBusy { .. } => Cause::NoSlot,
            Why::Limit { limit: Limit::NamespaceRuns { .. } | Limit::ItemRuns { .. }, .. } => Cause::Overdue,
            Why::SuccessMissed { .. } => Cause::SuccessMissed,
            Why::Ahead => Cause::Ahead,
            Why::Stale { .. } => Cause::StaleRuns,
            Why::DoneTwice { .. } => Cause::DoneTwice,
            Why::Merged { .. } => Cause::MergedPeriods,
            Why::Frozen { .. } => Cause::FrozenPeriods,
            Why::Skipped { .. } => Cause::NotDone,
            Why::Slow { .. } => Cause::Slow,
            Why::NodeAway { .. } => Cause::NodeAway,
            Why::ClockOff { .. } => Cause::ClockOff,
            Why::DiskLow { .. } => Cause::DiskLow,
            Why::DiskSlow { .. } => Cause::DiskSlow,
            Why::ChannelFailing { .. } => Cause::ChannelFailing,
            Why::Cluster(notice) => notice.cause(),
            Why::SettingsDiffer(_) => Cause::SettingsDiffer,
            Why::SetNotInForce(_) => Cause::SetNotInForce,
            Why::ArchiveBehind(_) => Cause::ArchiveBehind,
            Why::Dropped(_) => Cause::SettingsDropped,
            Why::CalendarEnding { .. } => Cause::CalendarEnding,
            Why::TokenExpiring { .. } => Cause::TokenExpiring,
            Why::OpenHandOver { .. } => Cause::OpenHandOver,
            Why::LongPause { .. } => Cause::LongPause,
        }
    }

    pub(super) fn can_wait(&self) -> bool {
        match self {
            Why::NodeAway { is_led, .. } => *is_led,
            Why::Cluster(notice) => notice.can_wait(),
            Why::Skipped { .. } => true,
            Why::OwedWork { can_wait, .. } | Why::Stale { can_wait, .. } => *can_wait,
            other => traits(other.cause()).can_wait,
        }
    }

    /// The place in the order of urgency. Causes that stop all schedules follow the missing leader.
    fn rank(&self) -> u8 {
        match self {
            Why::NoRow | Why::NodeAway { is_led: false, .. } => traits(Cause::NoLeader).rank + 1,
            other => traits(other.cause()).rank,
        }
    }

    pub(super) fn subject(&self) -> String {
        match self {
            Why::NoLeader
            | Why::NoRow
            | Why::Ahead
            | Why::Alike { .. }
            | Why::OpenHandOver { .. }
            | Why::LongPause { .. } => String::new(),
            Why::Limit { limit: Limit::NamespaceRuns { namespace, .. }, .. } => {
                names::namespace_name(namespace)
            }
            Why::Limit { limit: Limit::ItemRuns { group, .. }, .. } => group.clone(),
            Why::NoExecutor { pool }
            | Why::Away { pool }
            | Why::NoFittingExecutor { need: Need { pool, .. } }
            | Why::NoExecutorOfNamespace { pool, .. }
            | Why::Limit { pool, .. }
            | Why::ExecutorsBusy { pool }
            | Why::InPool { pool } => pool.clone(),
            Why::Vanished { executor } => executor.clone(),
            Why::PausedByFailures { schedule, .. }
            | Why::OwedWork { schedule, .. }
            | Why::Stale { schedule, .. }
            | Why::DoneTwice { schedule }
            | Why::Merged { schedule }
            | Why::Frozen { schedule }
            | Why::CannotStart { schedule }
            | Why::Overdue { schedule, .. }
            | Why::After { schedule, .. }
            | Why::SuccessMissed { schedule }
            | Why::Late { schedule, .. }
            | Why::Skipped { schedule }
            | Why::KeptOff { schedule, .. }
            | Why::Slow { schedule, .. } => schedule.clone(),
            Why::NodeAway { node, .. }
            | Why::ClockOff { node, .. }
            | Why::SettingsDiffer(Differences { node, .. })
            | Why::DiskLow { node, .. }
            | Why::DiskSlow { node, .. } => node.to_string(),
            Why::Cluster(notice) => notice.node().map(|node| node.to_string()).unwrap_or_default(),
            Why::ChannelFailing { channel, .. } => channel.clone(),
            Why::SetNotInForce(set) => set.name(),
            Why::ArchiveBehind(archive) => archive.name.clone(),
            Why::Dropped(dropped) => dropped.resource.clone(),
            Why::CalendarEnding { calendar, .. } => calendar.clone(),
            Why::TokenExpiring { account, .. } => names::account_name(account),
        }
    }
}

/// The connected and the refused executors, if they are known.
type Executors<'a> = Option<&'a [pb::ExecutorStatus]>;

type Found = (Why, Option<NamedRun>, UnixMillis);

/// Everything that needs a person, the most urgent first.
pub fn concerns(facts: &Facts) -> Vec<pb::Concern> {
    judge(facts).iter().map(|(why, affected)| concern(why, affected)).collect()
}

/// The greatest cause of one schedule.
pub(crate) fn greatest_concern(
    suspect: &Suspect,
    executors: Executors<'_>,
    now: UnixMillis,
) -> Option<pb::Concern> {
    let found = greatest(suspect, executors, now).or_else(|| slow(suspect))?;
    let (why, mut affected) = (found.0.clone(), Affected::default());
    affected.add_found(suspect, found, executors);
    Some(concern(&why, &affected))
}

pub(super) fn judge(facts: &Facts) -> Vec<(Why, Affected<'_>)> {
    let executors = facts.executors.as_deref();
    let mut all = BTreeMap::<Why, Affected<'_>>::new();
    if !facts.is_led {
        all.entry(Why::NoLeader).or_default();
    }
    for (why, since) in
        of_nodes(facts).chain(of_channels(facts)).chain(of_calendars(facts)).chain(of_tokens(facts))
    {
        all.entry(why).or_default().since = since;
    }
    let found = facts.suspects.iter().flat_map(|suspect| {
        let found = slow(suspect)
            .into_iter()
            .chain(late(suspect))
            .chain(stale(suspect))
            .chain(irregular(suspect))
            .chain(greatest(suspect, executors, facts.now));
        found.map(move |found| (suspect, alike(&found.0, suspect), found))
    });
    let found: Vec<_> = found.collect();
    let mut sharing = BTreeMap::<Why, BTreeSet<&str>>::new();
    for (suspect, alike) in found.iter().filter_map(|(suspect, alike, _)| Some((*suspect, alike.clone()?))) {
        sharing.entry(alike).or_default().insert(declared(&suspect.name));
    }
    for (suspect, alike, found) in found {
        let own = || found.0.clone().about(declared(&suspect.name));
        let why = alike.filter(|alike| sharing[alike].len() > 1).unwrap_or_else(own);
        all.entry(why).or_default().add_found(suspect, found, executors);
    }
    for (schedule, executors) in facts.kept_off.clone() {
        let why = Why::KeptOff { schedule: schedule.clone(), executors };
        all.entry(why).or_default().schedules.insert(schedule, None);
    }
    for (notice, since) in Notice::all(facts) {
        let affected = all.entry(Why::Cluster(notice)).or_default();
        affected.since = affected.since.or(since);
    }
    for differences in Differences::among(&facts.nodes) {
        all.entry(Why::SettingsDiffer(differences)).or_default();
    }
    for set in &facts.sets {
        all.entry(Why::SetNotInForce(set.clone())).or_default().since = Some(set.since);
    }
    for archive in &facts.archives {
        all.entry(Why::ArchiveBehind(archive.clone())).or_default().since = archive.since;
    }
    for dropped in &facts.dropped {
        all.entry(Why::Dropped(dropped.clone())).or_default().since = Some(dropped.at);
    }
    for run in &facts.unsettled {
        let why = Why::Vanished { executor: run.executor.clone() };
        all.entry(why).or_default().add_unsettled(run);
    }
    for affected in all.values_mut().filter(|_| !facts.groups.is_empty()) {
        let declared = affected.declared();
        let group =
            declared.first().filter(|_| declared.len() == 1).and_then(|it| facts.groups.get_key_value(*it));
        affected.items =
            group.map(|(group, summary)| format!(". Items of {}: {summary}", names::short(group)));
    }
    for (why, affected) in &mut all {
        affected.choose_example(why);
    }
    let mut all: Vec<_> = all.into_iter().collect();
    // Equal causes: first those that affect more schedules, then the older ones.
    all.sort_by_key(|(why, affected)| {
        (why.can_wait(), why.rank(), Reverse(affected.schedules.len()), affected.since)
    });
    all
}

pub(super) fn concern(why: &Why, affected: &Affected<'_>) -> pb::Concern {
    let groups = words::steps(why, affected);
    // The cause of several items is told by the first one.
    let told = affected.named().next().map_or_else(|| why.clone(), |(first, _)| why.clone().about(first));
    let further = [&affected.refusal, &affected.items].into_iter().flatten();
    pb::Concern {
        cause: why.cause().into(),
        subject: why.subject(),
        text: further.fold(words::text(&told, affected), |text, more| text + more)
            + &words::waiting(affected),
        remedy: groups.first().map(|steps| crate::words::steps(steps)).unwrap_or_default(),
        since: affected.since.map(wire::timestamp),
        schedule_count: affected.schedules.len() as u64,
        schedules: affected.named().map(|(name, _)| name.to_owned()).collect(),
        runs: affected.runs.iter().map(|Reverse((_, name))| name.clone()).collect(),
        can_wait: why.can_wait(),
        steps: groups.concat(),
        card: None,
    }
}

/// The concern about periods that need nobody any more.
pub(super) fn past(owed: &OwedWork) -> pb::Concern {
    let steps = steps::serve(owed);
    pb::Concern {
        cause: owed.cause.into(),
        subject: owed.schedule.clone(),
        text: words::owed(owed, 0),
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

fn of_nodes(facts: &Facts) -> impl Iterator<Item = (Why, Option<UnixMillis>)> {
    let Facts { now, is_led, .. } = *facts;
    let voters = facts.nodes.iter().filter(|node| node.votes);
    let (all, away) = (voters.clone().count(), voters.filter(|node| node.is_away).count());
    let is_last_spare = all - away <= all / 2 + 1;
    let would_gain = is_led && (all - away) / 2 < all / 2 && all - away >= 3;
    facts.nodes.iter().flat_map(move |node| {
        let away = node.is_away.then(|| {
            let (address, is_surplus) = (node.address.clone(), node.votes && would_gain);
            let why = Why::NodeAway { node: node.id, address, is_last_spare, is_surplus, is_led };
            (why, node.silent_for.map(|silent| now.minus(silent)))
        });
        let clock = node.clock_ahead_ms.map(|ahead_ms| (Why::ClockOff { node: node.id, ahead_ms }, None));
        let disk = node.low_disk_bytes.map(|free_bytes| (Why::DiskLow { node: node.id, free_bytes }, None));
        let is_needed = node.votes && needs_slow_disks(&facts.nodes);
        let slow = node.slow_sync.filter(|_| !node.is_away);
        let slow = slow.map(|sync| (Why::DiskSlow { node: node.id, sync, is_needed }, None));
        [away, clock, disk, slow].into_iter().flatten()
    })
}

fn of_channels(facts: &Facts) -> impl Iterator<Item = (Why, Option<UnixMillis>)> {
    let failing = facts.channels.iter();
    failing.filter(|channel| channel.is_refused || facts.now.since(channel.since) >= CHANNEL_GRACE).map(
        |channel| {
            (
                Why::ChannelFailing { channel: channel.name.clone(), error: channel.error.clone() },
                Some(channel.since),
            )
        },
    )
}

fn of_calendars(facts: &Facts) -> impl Iterator<Item = (Why, Option<UnixMillis>)> {
    facts.calendars.iter().filter_map(|it| {
        let (since, has_ended) = (it.ends_at.minus(CALENDAR_NOTICE), it.ends_at <= facts.now);
        let why =
            || Why::CalendarEnding { calendar: it.name.clone(), last_day: it.last_day.clone(), has_ended };
        (since <= facts.now).then(|| (why(), Some(since)))
    })
}

fn of_tokens(facts: &Facts) -> impl Iterator<Item = (Why, Option<UnixMillis>)> {
    facts.tokens.iter().filter_map(|token| {
        let (at, since) = (token.expires_at, token.expires_at.minus(TOKEN_NOTICE));
        let is_near = (since..at.plus(TOKEN_NOTICE)).contains(&facts.now);
        let why = || Why::TokenExpiring { account: token.account.clone(), at, has_expired: at <= facts.now };
        (is_near && at.since(token.created_at) >= 2 * TOKEN_NOTICE).then(|| (why(), Some(since)))
    })
}

fn slow(suspect: &Suspect) -> Option<Found> {
    let slow = suspect.slow.as_ref()?;
    let why = Why::Slow { schedule: suspect.name.clone(), expected: slow.expected };
    Some((why, Some(slow.run.clone()), slow.since))
}

fn irregular(suspect: &Suspect) -> impl Iterator<Item = Found> {
    let schedule = || suspect.name.clone();
    let doubled =
        suspect.doubled.as_ref().map(|it| (Why::DoneTwice { schedule: schedule() }, it.run.clone(), it.at));
    let merged = suspect
        .merged
        .as_ref()
        .map(|it| (Why::Merged { schedule: schedule() }, Some(it.run.clone()), it.run.0));
    let frozen =
        suspect.frozen.as_ref().map(|it| (Why::Frozen { schedule: it.schedule.clone() }, None, it.first));
    doubled.into_iter().chain(merged).chain(frozen)
}

/// Under `latest`, an old period wakes nobody.
fn stale(suspect: &Suspect) -> Option<Found> {
    let stale = suspect.stale.as_ref()?;
    let why = Why::Stale { schedule: suspect.name.clone(), can_wait: !suspect.owes_each };
    Some((why, stale.run.clone().map(|run| (stale.first, run)), stale.first))
}

fn late(suspect: &Suspect) -> Option<Found> {
    let Some(late) = &suspect.late else {
        let run = suspect.skipped.as_ref()?;
        return Some((Why::Skipped { schedule: suspect.name.clone() }, Some(run.clone()), run.0));
    };
    Some((Why::Late { cause: late.cause, schedule: suspect.name.clone() }, late.run.clone(), late.since))
}

/// The greatest cause from which a schedule suffers (ATTENTION-1).
fn greatest(suspect: &Suspect, executors: Executors<'_>, now: UnixMillis) -> Option<Found> {
    let name = || suspect.name.clone();
    let owed = || {
        let OwedWork { cause, since, .. } = suspect.owed.as_ref()?;
        // A person who pauses a schedule does not expect its latest period to be served before the resume.
        let can_wait = suspect.pause.is_some() && !suspect.owes_each;
        Some((Why::OwedWork { cause: *cause, schedule: name(), can_wait }, unserved_run(suspect), *since))
    };
    let not_started = || {
        let wait = suspect.not_started.as_ref().filter(|wait| now.since(wait.since) >= GRACE)?;
        // Without an executor, or in a paused pool, the run is not tried any more.
        let is_paused = suspect
            .waits
            .as_ref()
            .is_some_and(|waits| waits.is_paused || matches!(waits.limit, Some(Limit::PoolPaused { .. })));
        if suspect.has_waited(now) && (is_paused || no_executor(suspect, executors).is_some()) {
            return None;
        }
        Some((Why::CannotStart { schedule: name() }, Some(wait.run.clone()), wait.since))
    };
    if let Some(pause) = &suspect.pause {
        let reason = pause.reason.clone();
        if pause.is_automatic {
            return Some((
                Why::PausedByFailures { schedule: name(), reason },
                unserved_run(suspect),
                pause.since,
            ));
        }
        if let Some((command, since)) = pause.hand_over.clone()
            && now.since(since) > OPEN_HAND_OVER
        {
            return Some((Why::OpenHandOver { command }, None, since));
        }
        let is_long = !pause.has_end && now.since(pause.since) > LONG_PAUSE;
        let long =
            is_long.then(|| (Why::LongPause { actor: pause.actor.clone(), reason }, None, pause.since));
        // Triggers and repeats pass a pause.
        let waits = suspect.waits.as_ref().filter(|waits| waits.may_begin);
        let waits = waits.and_then(|waits| of_wait(suspect, waits, executors, now));
        return not_started().or(waits).or_else(owed).or(long);
    }
    let no_row = suspect.no_row_since.map(|since| (Why::NoRow, None, since));
    let waits = || suspect.waits.as_ref().and_then(|waits| of_wait(suspect, waits, executors, now));
    let ahead = || suspect.ahead_until.map(|_| (Why::Ahead, None, now));
    let missed = || {
        let at = suspect.success_missed_at?;
        // Runs with a short start deadline expire before anybody sees them wait.
        let why = no_executor(suspect, executors).unwrap_or_else(|| Why::SuccessMissed { schedule: name() });
        Some((why, None, at))
    };
    no_row.or_else(not_started).or_else(waits).or_else(ahead).or_else(owed).or_else(missed)
}

fn unserved_run(suspect: &Suspect) -> Option<NamedRun> {
    let owed = suspect.owed.as_ref()?;
    Some((owed.at, owed.run.as_ref()?.name.clone()))
}

/// The cause for which a run waits.
fn of_wait(suspect: &Suspect, waits: &Waits, executors: Executors<'_>, now: UnixMillis) -> Option<Found> {
    let pool = || suspect.need.pool.clone();
    let found = |why| Some((why, Some(waits.run.clone()), waits.since));
    let has_waited = suspect.has_waited(now);
    if waits.is_paused && (has_waited || waits.is_overdue) {
        return found(Why::Cluster(Notice::Paused));
    }
    if has_waited && let Some(limit @ Limit::PoolPaused { .. }) = &waits.limit {
        return found(Why::Limit { pool: pool(), limit: limit.clone() });
    }
    if (has_waited || waits.is_overdue && waits.may_begin)
        && let Some(why) = no_executor(suspect, executors)
    {
        return found(why);
    }
    if !waits.is_overdue {
        return None;
    }
    if let Some(other) = &waits.after {
        return found(Why::After { schedule: suspect.name.clone(), other: other.clone() });
    }
    if !waits.may_begin {
        // The run before it is told already if it is slow.
        let why = Why::Overdue { schedule: suspect.name.clone(), is_behind: true };
        return found(why).filter(|_| suspect.slow.is_none());
    }
    let namespace = names::namespace_of(&suspect.name);
    let has_room =
        |executor: &pb::ExecutorStatus| fits(executor, &suspect.need, namespace) && executor.credits > 0;
    found(match (&waits.limit, executors) {
        (Some(limit), _) => Why::Limit { pool: pool(), limit: limit.clone() },
        (None, None) => Why::InPool { pool: pool() },
        (None, Some(executors)) if !executors.iter().any(has_room) => Why::ExecutorsBusy { pool: pool() },
        (None, Some(_)) => Why::Overdue { schedule: suspect.name.clone(), is_behind: false },
    })
}

/// The cause of runs that no connected executor takes.
fn no_executor(suspect: &Suspect, executors: Executors<'_>) -> Option<Why> {
    let (executors, need, namespace) = (executors?, &suspect.need, names::namespace_of(&suspect.name));
    if executors.iter().any(|executor| fits(executor, need, namespace)) {
        return None;
    }
    let of_pool = || executors.iter().filter(|executor| executor.pool == need.pool && !executor.draining);
    Some(if of_pool().any(|executor| can_run(executor, need)) {
        Why::NoExecutorOfNamespace { pool: need.pool.clone(), namespace: namespace.to_owned() }
    } else if of_pool().next().is_some() && matches!(need.taker, Taker::Named(_)) {
        Why::Away { pool: need.pool.clone() }
    } else if of_pool().next().is_some() {
        Why::NoFittingExecutor { need: need.clone() }
    } else {
        Why::NoExecutor { pool: need.pool.clone() }
    })
}

/// The cause that a schedule shares with others that have a like message (ATTENTION-2).
pub(super) fn alike(why: &Why, suspect: &Suspect) -> Option<Why> {
    let message = match why {
        Why::OwedWork { cause: Cause::Failing, can_wait: false, .. } => {
            suspect.owed.as_ref()?.run.as_ref()?.pattern.clone()
        }
        Why::OwedWork { can_wait: false, .. } => {
            format!("their runs are {}", words::fate(suspect.owed.as_ref()?)?)
        }
        Why::Late { cause, .. } => words::are_late(*cause).to_owned(),
        Why::CannotStart { .. } => likeness::pattern(&suspect.not_started.as_ref()?.message),
        _other => return None,
    };
    (!message.is_empty()).then(|| Why::Alike { cause: why.cause(), message })
}
