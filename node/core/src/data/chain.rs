//! Chains: the runs of a schedule wait for the work of other schedules.
//!
//! A chain has no events. Its guard reads the coverage of the named schedules, so a change of the leader loses nothing,
//! and a repair releases the runs that wait.
//!
//! - AFTER-1: no attempt begins before what it waits for is done. Only a trigger passes the guard.
//! - AFTER-2: no waiting run is forgotten. A command that changes a schedule also judges the runs that wait for it,
//!   or leaves that as a [chore](crate::chores).
//! - AFTER-3: a schedule without a timing has a row for each instant of the upstream schedule that times it. The command that
//!   fires the instant makes that row, or its chores do.
//! - AFTER-4: every named schedule exists, and no schedule waits for itself.

use thiserror::Error;

use crate::data::coverage::{PeriodKind, Periods, Stretch, Window};
use crate::data::ids::{RunId, ScheduleId, UnixMillis};

/// Number of schedules that may name one schedule. One chore visits all of them.
pub const DEPENDENTS_MAX: usize = 1000;

/// The part of a definition that names other schedules.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Chain {
    /// At least one.
    pub links: Vec<Link>,
    /// The schedule has no timing of its own. It takes its instants from the schedule of the first link.
    pub follows: bool,
}

/// A schedule whose work the runs of another one wait for.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Link {
    /// Its name, in the same namespace.
    pub schedule: String,
    /// The result that releases a run.
    pub when: When,
}

/// The result that releases a run.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum When {
    /// The work is done.
    Succeeded,
    /// The run is over, whatever its result.
    Ended,
    /// The run has failed.
    Failed,
}

/// The reason why a run may not begin yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Wait {
    /// The schedule that it waits for.
    pub schedule: ScheduleId,
    /// The last moment of the time that is in the way.
    pub at: UnixMillis,
    /// The state of that time.
    pub obstacle: Obstacle,
}

/// The last decision of the guard about a row that waits for an attempt. Feature level 8 stores it, because the next one may be
/// a [chore](crate::chores) that still waits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Judgement {
    /// The row may begin, since this time.
    Released(UnixMillis),
    /// This item is in its way. A row has one for each schedule with items that it waits for.
    Behind(ScheduleId),
}

/// The state of time that a run waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Obstacle {
    /// The schedule has yet to make its rows up to the instant of the run.
    NoRow,
    /// A backfill has yet to reach it.
    Backfill,
    /// This run holds it.
    Open(RunId),
    /// An UNKNOWN run covers it.
    Unknown,
    /// It is owed.
    Owed {
        /// A later success ends the wait, too.
        is_lenient: bool,
        /// The owed period needs a person by the rules of its own schedule.
        presses: bool,
    },
}

/// The decision about a run, by one link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Ruling {
    Go,
    /// This part of the coverage is in the way.
    Wait(Stretch),
    /// All that the run awaits is excused.
    Excused,
    /// The run needs a failure, and there was none.
    NotNeeded,
}

impl When {
    /// Judges a run with the window `own`. `newest` is the last instant of the named schedule up to the end of that window.
    ///
    /// A strict link reads all of the window. A lenient one reads the newest moment that is not excused.
    pub(crate) fn rule(self, periods: &Periods, own: Window, newest: UnixMillis, is_lenient: bool) -> Ruling {
        let awaited = Window::new(own.start.min(UnixMillis(newest.0.saturating_sub(1))), newest);
        let (excused, mut spans): (Vec<_>, Vec<_>) =
            periods.spans(awaited).partition(|span| span.kind.is_excused());
        if is_lenient {
            spans.drain(..spans.len().saturating_sub(1));
        }
        let is_superseded = |owed: &Stretch| {
            let mut later = periods.spans(Window::new(owed.end, Window::ALL.end));
            is_lenient && (!owed.is_latest || later.any(|span| span.kind == PeriodKind::Done))
        };
        let is_in_the_way = |span: &&Stretch| match span.kind {
            PeriodKind::Open | PeriodKind::Unknown => true,
            kind if kind.is_failed_or_missed() => self == When::Succeeded && !is_superseded(span),
            kind => kind.is_owed() && !is_superseded(span),
        };
        // Owed time goes first, because time alone does not end it.
        if let Some(span) =
            spans.iter().filter(is_in_the_way).min_by_key(|span| span.kind == PeriodKind::Open)
        {
            return Ruling::Wait(*span);
        }
        if self == When::Failed {
            let has_failed = spans.iter().any(|span| span.kind == PeriodKind::Failed);
            return if has_failed { Ruling::Go } else { Ruling::NotNeeded };
        }
        let is_excused = own.has(newest) && excused.iter().any(|span| span.kind != PeriodKind::Before);
        if spans.is_empty() && is_excused { Ruling::Excused } else { Ruling::Go }
    }
}

/// The reason why a change of a chain is refused. The names are those of one namespace.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum ChainProblem {
    /// A named schedule does not exist.
    #[error("`after` names {0}, which does not exist in its namespace: create {0} first")]
    Missing(String),
    /// The path from the schedule back to itself.
    #[error("`after` forms a cycle ({}): remove one of these links", path_in_words(.0))]
    Circle(Vec<String>),
    /// The upstream schedule that would time it has no instant left.
    #[error("it cannot follow {0}, which is COMPLETED: give one of them a timing with future instants")]
    Completed(String),
    /// The named schedule has as many dependents as it may.
    #[error("{DEPENDENTS_MAX} schedules run after {0}, which is the limit: name one of those instead")]
    Crowded(String),
    /// A row that may never begin would cancel the running run.
    #[error("`after` does not work with the overlap policy CANCEL_RUNNING: use another one, and a timeout")]
    CancelsRunning,
    /// Another schedule names the one that is to be deleted.
    #[error("{0} runs after it: delete {0} first, or change its `after`")]
    Named(String),
}

/// Number of names that an error shows from each end of a path. Clients accept some kilobytes of an error.
const PATH_END_MAX: usize = 5;

fn path_in_words(path: &[String]) -> String {
    let hidden = path.len().saturating_sub(2 * PATH_END_MAX);
    if hidden < 2 {
        return path.join(" after ");
    }
    [&path[..PATH_END_MAX], &[format!("{hidden} more")], &path[PATH_END_MAX + hidden..]]
        .concat()
        .join(" after ")
}
