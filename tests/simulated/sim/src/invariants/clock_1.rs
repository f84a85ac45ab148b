//! Checks CLOCK-1: no row is made for an instant that is further ahead of the lower median of the clocks than the
//! bound.
//!
//! A leader has heard from at least one other node. The lower median of two or more clocks is never later
//! than the second latest of all clocks. So this holds for any members, and for any clocks that a node knows.
//! Two things keep it from being exact:
//!
//! - A reading counts for 30 s, even if the clock was set since. So the check takes the greatest recent error
//!   of each clock.
//! - A leader that gets no reading within 2 s of its election believes its own clock. Readings have a limit
//!   of 500 ms, which only a slow link exceeds between nodes that take part in an election. So nothing is
//!   judged while a link is slow.

use std::collections::VecDeque;
use std::time::Duration;

use belfry_core::run::Series;
use belfry_core::{RunId, UnixMillis};

use super::{Invariant, Look, Say, since_epoch};
use crate::clock::SimClock;

/// Longest time that a reading counts: 30 s, and the next round of readings, which may take as long as its
/// limit.
const READING_COUNTS_FOR: Duration = Duration::from_secs(33);

/// `clock.offset_max`.
const OFFSET_MAX_MS: i64 = 500;

/// Uncertainty of a reading: half of the time that it may take, because the clock was read at some moment in
/// it.
const UNCERTAIN_MS: i64 = 251;

/// The clocks of all nodes, with their recent errors.
pub(super) struct Clocks(Vec<(SimClock, VecDeque<(Duration, i64)>)>);

impl Clocks {
    pub(super) fn new(clocks: Vec<SimClock>) -> Self {
        Self(clocks.into_iter().map(|clock| (clock, VecDeque::new())).collect())
    }

    /// The latest time that any node may assume.
    pub(super) fn time_max(&mut self, now: Duration, is_any_link_slow: bool) -> Option<UnixMillis> {
        let mut most = Vec::new();
        for (clock, lately) in &mut self.0 {
            lately.push_back((now, clock.take_most_ms()));
            while lately.front().is_some_and(|(at, _)| *at + READING_COUNTS_FOR < now) {
                lately.pop_front();
            }
            most.extend(lately.iter().map(|(_, ahead)| *ahead).max());
        }
        most.sort_unstable();
        let second = *most.get(most.len().checked_sub(2)?)?;
        let (clock, _) = self.0.first()?;
        let time_max = clock.true_time(now).0 + second + OFFSET_MAX_MS + UNCERTAIN_MS;
        (!is_any_link_slow).then_some(UnixMillis(time_max))
    }
}

/// The rows that were checked so far.
#[derive(Default)]
pub(super) struct Rows {
    upto: RunId,
}

impl Invariant for Rows {
    fn look(&mut self, look: &mut Look<'_>, say: &mut Say<'_>) {
        for run in look.state.runs_from(self.upto).filter(|run| run.series() == Series::Timing) {
            if let Some(time_max) = look.time_max.filter(|time_max| run.nominal_at > *time_max) {
                let (nominal, time_max) = (since_epoch(run.nominal_at), since_epoch(time_max));
                say(
                    "CLOCK-1",
                    format!("row {} of {nominal} was there when it was {time_max} at most", run.id.0),
                );
            }
        }
        if let Some(last) = look.state.runs_from(self.upto).last() {
            self.upto = last.id.next();
        }
    }
}
