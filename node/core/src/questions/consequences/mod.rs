//! The consequences of actions, found by the real rules.
//!
//! ```text
//!                        ┌──► actions ──► play ──┐
//!   State ──► Excerpt ───┤                       ├──► difference ──► Consequences
//!                        └──────────────► play ──┘
//! ```
//!
//! The command alone tells too little: a repeat releases the runs downstream only when it has succeeded, and a cancel
//! acts when the executor reports. So both copies are played to their end. Work that happens anyway is no consequence.
//!
//! - FORECAST-1: a complete forecast equals the one made from the whole state, and so does a rejection. Limits on the
//!   number of schedules and of their links are the exception: callers check them on the whole state.

mod difference;
mod play;

use std::collections::BTreeMap;

use crate::data::backfill::Backfill;
use crate::data::command::{Action, Outcome, Rejection};
use crate::data::ids::{ScheduleKey, UnixMillis};
use crate::data::run::Run;
use crate::rules::State;
use play::Play;

pub use crate::questions::excerpt::Excerpt;

/// The decisions of the leader that need time zones.
pub trait Timetable {
    /// The next [`Action::AdvanceBackfill`] of a backfill. `None` makes the forecast incomplete.
    fn advance(&self, state: &State, backfill: &Backfill) -> Option<Action>;

    /// Reports whether a freeze keeps a ready run from beginning.
    fn is_frozen(&self, state: &State, run: &Run, now: UnixMillis) -> bool;
}

/// The results of some actions on an excerpt.
pub struct Forecast {
    /// The outcome of the last action.
    pub outcome: Outcome,
    /// The excerpt right after the actions.
    pub state: State,
    /// The work that differs because of them.
    pub consequences: Consequences,
}

/// The work that differs because of some actions, if all runs succeed and no further instant comes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Consequences {
    /// The work of each schedule or item.
    pub work: BTreeMap<(Fate, ScheduleKey), Work>,
    /// The excerpt or the play has reached its limit.
    pub is_incomplete: bool,
}

/// The kinds of consequences.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Fate {
    /// New runs for work that is not done.
    Starts,
    /// New runs for work that is done, or may be.
    Redoes,
    /// Runs that exist, and would not have begun.
    Releases,
    /// Runs that are cancelled or skipped.
    Skips,
    /// Periods that are given up.
    Excuses,
    /// Periods that become owed, and get no run.
    Owes,
    /// Runs that went ahead without an input that now arrives.
    MakesStale,
    /// Runs that cannot begin yet.
    Waits,
    /// Runs that wait for a failure which does not come.
    NotNeeded,
}

/// Some runs or periods of one schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Work {
    /// The oldest nominal time.
    pub first_at: UnixMillis,
    /// The newest nominal time.
    pub last_at: UnixMillis,
    /// Number of the runs or periods.
    pub count: u64,
}

impl Excerpt {
    /// Applies actions in order, and plays on. The first rejection is the answer.
    pub fn forecast(
        self,
        now: UnixMillis,
        actions: &[Action],
        timetable: &impl Timetable,
    ) -> Result<Forecast, Rejection> {
        let is_incomplete = self.is_incomplete();
        let mut before = Play::new(self.into_state(), now);
        let mut with = before.clone();
        with.act(actions)?;
        let mut without = before.clone();
        with.finish(timetable);
        without.finish(timetable);
        let mut consequences = difference::between(&before.state, &with.state, &without.state);
        let is_cut_short = with.is_cut_short || without.is_cut_short;
        if is_cut_short {
            // The play may just not have reached that work.
            consequences.work.retain(|(fate, _), _| !matches!(fate, Fate::Owes | Fate::Waits));
        }
        consequences.is_incomplete = is_incomplete || is_cut_short;
        // Acting again saves a fourth copy of the excerpt.
        drop((with, without));
        let outcome = before.act(actions)?;
        Ok(Forecast { outcome, state: before.state, consequences })
    }

    /// Applies actions in order, and does not play on. The forecast has no consequences.
    pub fn check(self, now: UnixMillis, actions: &[Action]) -> Result<Forecast, Rejection> {
        let mut play = Play::new(self.into_state(), now);
        let outcome = play.act(actions)?;
        Ok(Forecast { outcome, state: play.state, consequences: Consequences::default() })
    }
}

impl Consequences {
    /// Number of the runs or periods that have a fate.
    pub fn count(&self, fate: Fate) -> u64 {
        self.work.iter().filter(|((of, _), _)| *of == fate).map(|(_, work)| work.count).sum()
    }

    /// Reports whether work is redone or dropped, or may be.
    pub fn needs_confirmation(&self) -> bool {
        self.is_incomplete
            || self.work.keys().any(|(fate, _)| matches!(fate, Fate::Redoes | Fate::Skips | Fate::Excuses))
    }

    fn add(&mut self, fate: Fate, key: &ScheduleKey, more: Work) {
        let work = self.work.entry((fate, key.clone())).or_insert(Work { count: 0, ..more });
        work.first_at = work.first_at.min(more.first_at);
        work.last_at = work.last_at.max(more.last_at);
        work.count += more.count;
    }
}
