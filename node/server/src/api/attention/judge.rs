//! Judges what needs a person now. A pure function of the [`Facts`].
//!
//! - ATTENTION-1: a schedule is named under its greatest cause. If no executor takes its runs, it is not overdue as well.
//!   Only a run that is slow, or that has an unknown outcome, is a matter of its own.
//! - ATTENTION-2: one cause is one concern, however many schedules it affects.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_proto::v1 as pb;
use pb::concern::Cause;

use super::facts::{EXIT_CODE, Facts, Failing, Limit, Name, NamedRun, Need, Node, Suspect, Waits};
use super::words;
use crate::api::encode;

/// Schedules and runs that a concern names.
const NAMED_MAX: usize = 5;

/// A run waits for this long before its cause is told. The restart of an executor takes less.
pub(super) const GRACE: Duration = Duration::from_secs(10);

/// A pause without an end counts as forgotten after this time.
const LONG_PAUSE: Duration = Duration::from_secs(24 * 3600);

/// A cause with what distinguishes it from others of its kind. The order is that of urgency.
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
    /// An executor vanished.
    Vanished {
        executor: String,
    },
    PausedByFailures {
        schedule: Name,
        reason: String,
    },
    /// Several schedules fail with the same message.
    FailingAlike {
        message: String,
    },
    Failing {
        schedule: Name,
        in_a_row: u32,
        state: &'static str,
        message: String,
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
        schedule: Name,
        is_behind: bool,
    },
    SuccessMissed {
        schedule: Name,
    },
    Ahead,
    Slow {
        schedule: Name,
        expected: Duration,
    },
    NodeAway {
        node: u64,
        address: String,
        is_last_spare: bool,
    },
    ClockOff {
        node: u64,
        ahead_ms: i64,
    },
    LongPause {
        actor: String,
        reason: String,
    },
}

/// The schedules and runs that suffer from one cause.
#[derive(Debug, Default)]
pub(super) struct Affected {
    pub(super) schedules: BTreeSet<Name>,
    pub(super) runs: BTreeSet<Reverse<NamedRun>>,
    pub(super) needs: BTreeSet<Need>,
    pub(super) since: Option<UnixMillis>,
}

impl Affected {
    fn add(&mut self, schedule: Name, run: Option<NamedRun>, since: UnixMillis) {
        let may_name = matches!(schedule, Name::Known(_));
        self.schedules.insert(schedule);
        self.runs.extend(run.filter(|_| may_name).map(Reverse));
        if self.runs.len() > NAMED_MAX {
            self.runs.pop_last();
        }
        self.since = Some(self.since.map_or(since, |first| first.min(since)));
    }

    /// The names of the first schedules.
    pub(super) fn named(&self) -> impl Iterator<Item = &str> {
        let names = self.schedules.iter().filter_map(|name| match name {
            Name::Known(name) => Some(name.as_str()),
            Name::Hidden(_) => None,
        });
        names.take(NAMED_MAX)
    }
}

impl Why {
    pub(super) fn cause(&self) -> Cause {
        match self {
            Why::NoLeader => Cause::NoLeader,
            Why::NoRow | Why::InPool { .. } | Why::Overdue { .. } => Cause::Overdue,
            Why::NoExecutor { .. } | Why::NoFittingExecutor { .. } => Cause::NoExecutor,
            Why::Vanished { .. } => Cause::UnknownOutcome,
            Why::PausedByFailures { .. } => Cause::PausedByFailures,
            Why::FailingAlike { .. } | Why::Failing { .. } => Cause::Failing,
            Why::Limit { limit: Limit::PoolPaused { .. }, .. } => Cause::PoolPaused,
            Why::Limit { limit: Limit::PoolSlots(_), .. } | Why::ExecutorsBusy { .. } => Cause::NoSlot,
            Why::Limit { limit: Limit::NamespaceRuns { .. }, .. } => Cause::Overdue,
            Why::SuccessMissed { .. } => Cause::SuccessMissed,
            Why::Ahead => Cause::Ahead,
            Why::Slow { .. } => Cause::Slow,
            Why::NodeAway { .. } => Cause::NodeAway,
            Why::ClockOff { .. } => Cause::ClockOff,
            Why::LongPause { .. } => Cause::LongPause,
        }
    }

    fn subject(&self) -> String {
        match self {
            Why::NoLeader | Why::NoRow | Why::Ahead | Why::FailingAlike { .. } | Why::LongPause { .. } => {
                String::new()
            }
            Why::Limit { limit: Limit::NamespaceRuns { namespace, .. }, .. } => {
                crate::names::namespace_name(namespace)
            }
            Why::NoExecutor { pool }
            | Why::NoFittingExecutor { need: Need { pool, .. } }
            | Why::Limit { pool, .. }
            | Why::ExecutorsBusy { pool }
            | Why::InPool { pool } => pool.clone(),
            Why::Vanished { executor } => executor.clone(),
            Why::PausedByFailures { schedule, .. }
            | Why::Failing { schedule, .. }
            | Why::Overdue { schedule, .. }
            | Why::SuccessMissed { schedule }
            | Why::Slow { schedule, .. } => match schedule {
                Name::Known(name) => name.clone(),
                Name::Hidden(_) => String::new(),
            },
            Why::NodeAway { node, .. } | Why::ClockOff { node, .. } => node.to_string(),
        }
    }

    /// Reports whether the cause lies with a pool. Every caller may know of it, but not whom it affects.
    fn is_of_pool(&self) -> bool {
        let is_of_schedules = matches!(self, Why::NoFittingExecutor { .. });
        !is_of_schedules && matches!(self.cause(), Cause::NoExecutor | Cause::NoSlot | Cause::PoolPaused)
    }
}

/// Everything that needs a person, the most urgent first.
pub(super) fn judge(facts: &Facts) -> Vec<pb::Concern> {
    let mut found = BTreeMap::<Why, Affected>::new();
    if !facts.is_led {
        found.entry(Why::NoLeader).or_default();
    }
    for (why, since) in of_nodes(&facts.nodes, facts.now) {
        found.entry(why).or_default().since = since;
    }
    for suspect in &facts.suspects {
        let slow = suspect.slow.as_ref().map(|slow| {
            let why = Why::Slow { schedule: suspect.name.clone(), expected: slow.expected };
            (why, Some(slow.run.clone()), slow.since)
        });
        for (why, run, since) in slow.into_iter().chain(greatest(suspect, facts)) {
            if matches!(suspect.name, Name::Known(_)) || why.is_of_pool() {
                let affected = found.entry(why).or_default();
                affected.add(suspect.name.clone(), run, since);
                // The handler and the labels of a hidden schedule stay hidden.
                affected.needs.extend(matches!(suspect.name, Name::Known(_)).then(|| suspect.need.clone()));
            }
        }
    }
    for run in &facts.unsettled {
        let why = Why::Vanished { executor: run.executor.clone() };
        let schedule = Name::Known(run.schedule.clone());
        found.entry(why).or_default().add(schedule, Some(run.run.clone()), run.since);
    }
    let mut concerns: Vec<_> = gather_alike(found).into_iter().collect();
    // Equal causes: first those that affect more schedules, then the older ones.
    concerns.sort_by_key(|(why, affected)| (urgency(why), Reverse(affected.schedules.len()), affected.since));
    concerns.iter().map(|(why, affected)| concern(why, affected)).collect()
}

/// The place of a kind of cause in the order of urgency.
fn urgency(why: &Why) -> u8 {
    match why {
        Why::NoLeader => 0,
        Why::NoRow => 1,
        Why::NoExecutor { .. } | Why::NoFittingExecutor { .. } => 2,
        Why::Vanished { .. } => 3,
        Why::PausedByFailures { .. } => 4,
        Why::FailingAlike { .. } | Why::Failing { .. } => 5,
        Why::Limit { .. } | Why::ExecutorsBusy { .. } | Why::InPool { .. } | Why::Overdue { .. } => 6,
        Why::SuccessMissed { .. } | Why::Ahead => 7,
        Why::Slow { .. } => 8,
        Why::NodeAway { .. } => 9,
        Why::ClockOff { .. } => 10,
        Why::LongPause { .. } => 11,
    }
}

fn concern(why: &Why, affected: &Affected) -> pb::Concern {
    let cause = why.cause();
    pb::Concern {
        cause: cause.into(),
        subject: why.subject(),
        text: words::text(why, affected),
        remedy: words::remedy(why, affected),
        since: affected.since.map(encode::timestamp),
        schedule_count: affected.schedules.len() as u64,
        schedules: affected.named().map(str::to_owned).collect(),
        runs: affected.runs.iter().map(|Reverse((_, name))| name.clone()).collect(),
        can_wait: matches!(cause, Cause::NodeAway | Cause::ClockOff | Cause::LongPause),
        steps: Vec::new(),
    }
}

fn of_nodes(nodes: &[Node], now: UnixMillis) -> impl Iterator<Item = (Why, Option<UnixMillis>)> {
    let voters = nodes.iter().filter(|node| node.votes);
    let (all, away) = (voters.clone().count(), voters.filter(|node| node.is_away).count());
    let is_last_spare = all - away <= all / 2 + 1;
    nodes.iter().flat_map(move |node| {
        let away = node.is_away.then(|| {
            let why = Why::NodeAway { node: node.id, address: node.address.clone(), is_last_spare };
            (why, node.silent_for.map(|silent| now.minus(silent)))
        });
        let clock = node.clock_ahead_ms.map(|ahead_ms| (Why::ClockOff { node: node.id, ahead_ms }, None));
        [away, clock].into_iter().flatten()
    })
}

type Found = (Why, Option<NamedRun>, UnixMillis);

/// The greatest cause from which a schedule suffers (ATTENTION-1).
fn greatest(suspect: &Suspect, facts: &Facts) -> Option<Found> {
    if suspect.pause.is_some() {
        return of_pause(suspect, facts.now);
    }
    let name = || suspect.name.clone();
    let no_row = suspect.no_row_since.map(|since| (Why::NoRow, None, since));
    let waits = || suspect.waits.as_ref().and_then(|waits| of_wait(suspect, waits, facts));
    let ahead = || suspect.ahead_until.map(|_| (Why::Ahead, None, facts.now));
    let failing = || {
        let Failing { since, in_a_row, last, state, message } = suspect.failing.clone()?;
        Some((Why::Failing { schedule: name(), in_a_row, state, message }, Some(last), since))
    };
    let missed = || {
        let at = suspect.success_missed_at?;
        // Runs with a short start deadline expire before anybody sees them wait.
        let why =
            no_executor(&suspect.need, facts).unwrap_or_else(|| Why::SuccessMissed { schedule: name() });
        Some((why, None, at))
    };
    no_row.or_else(waits).or_else(ahead).or_else(failing).or_else(missed)
}

fn of_pause(suspect: &Suspect, now: UnixMillis) -> Option<Found> {
    let pause = suspect.pause.as_ref()?;
    let reason = pause.reason.clone();
    let why = if pause.is_automatic {
        Why::PausedByFailures { schedule: suspect.name.clone(), reason }
    } else if !pause.has_end && now.since(pause.since) > LONG_PAUSE {
        Why::LongPause { actor: pause.actor.clone(), reason }
    } else {
        return None;
    };
    let last = suspect.failing.as_ref().filter(|_| pause.is_automatic).map(|failing| failing.last.clone());
    Some((why, last, pause.since))
}

/// The cause for which a run waits.
fn of_wait(suspect: &Suspect, waits: &Waits, facts: &Facts) -> Option<Found> {
    let pool = || suspect.need.pool.clone();
    let found = |why| Some((why, Some(waits.run.clone()), waits.since));
    let has_waited = waits.may_begin && facts.now.since(waits.since) >= GRACE;
    if has_waited && let Some(limit @ Limit::PoolPaused { .. }) = &waits.limit {
        return found(Why::Limit { pool: pool(), limit: limit.clone() });
    }
    if has_waited && let Some(why) = no_executor(&suspect.need, facts) {
        return found(why);
    }
    if !waits.is_overdue {
        return None;
    }
    if !waits.may_begin {
        // The run before it is told already if it is slow.
        let why = Why::Overdue { schedule: suspect.name.clone(), is_behind: true };
        return found(why).filter(|_| suspect.slow.is_none());
    }
    let has_room = |executor: &pb::ExecutorStatus| fits(executor, &suspect.need) && executor.credits > 0;
    found(match (&waits.limit, &facts.executors) {
        (Some(limit), _) => Why::Limit { pool: pool(), limit: limit.clone() },
        (None, None) => Why::InPool { pool: pool() },
        (None, Some(executors)) if !executors.iter().any(has_room) => Why::ExecutorsBusy { pool: pool() },
        (None, Some(_)) => Why::Overdue { schedule: suspect.name.clone(), is_behind: false },
    })
}

/// The cause of runs that no connected executor takes.
fn no_executor(need: &Need, facts: &Facts) -> Option<Why> {
    let executors = facts.executors.as_ref()?;
    if executors.iter().any(|executor| fits(executor, need)) {
        return None;
    }
    let is_of_pool = |executor: &pb::ExecutorStatus| executor.pool == need.pool && !executor.draining;
    Some(match executors.iter().any(is_of_pool) {
        true => Why::NoFittingExecutor { need: need.clone() },
        false => Why::NoExecutor { pool: need.pool.clone() },
    })
}

fn fits(executor: &pb::ExecutorStatus, need: &Need) -> bool {
    executor.pool == need.pool
        && !executor.draining
        && executor.handlers.contains(&need.handler)
        && need.labels.iter().all(|(key, value)| executor.labels.get(key) == Some(value))
}

/// Makes one cause of schedules that fail with the same message (ATTENTION-2). An exit code alone says nothing of the
/// cause.
fn gather_alike(found: BTreeMap<Why, Affected>) -> BTreeMap<Why, Affected> {
    let telling = |why: &Why| match why {
        // A bare exit code says nothing.
        Why::Failing { message, .. } => {
            let code = message.strip_prefix(EXIT_CODE);
            let is_telling = code.map_or(!message.is_empty(), |code| code.contains(": "));
            is_telling.then(|| message.clone())
        }
        _other => None,
    };
    let mut counts = BTreeMap::<String, usize>::new();
    found.keys().filter_map(telling).for_each(|message| *counts.entry(message).or_default() += 1);
    let mut gathered = BTreeMap::<Why, Affected>::new();
    for (why, affected) in found {
        let alike = telling(&why).filter(|message| counts.get(message).is_some_and(|count| *count > 1));
        let into = gathered.entry(alike.map_or(why, |message| Why::FailingAlike { message })).or_default();
        into.since = into.since.into_iter().chain(affected.since).min();
        into.schedules.extend(affected.schedules);
        into.needs.extend(affected.needs);
        into.runs.extend(affected.runs);
        while into.runs.len() > NAMED_MAX {
            into.runs.pop_last();
        }
    }
    gathered
}
