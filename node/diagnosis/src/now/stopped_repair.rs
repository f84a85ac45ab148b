//! Repairs that ended before their work was done: a run failed, or a person stopped them.

use belfry_core::backfill::BackfillState;
use belfry_core::run::{Ending, Series};
use belfry_core::schedule::BELFRY;
use belfry_core::{Schedule, State, UnixMillis};

use crate::names::{self, short};
use crate::owed::error_text;
use crate::words::{by, clipped};

/// One schedule's part of a repair that stopped early.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoppedRepair {
    /// The resource name of the schedule.
    pub(crate) schedule: String,
    /// The start of the repair. All its parts share this time, so it identifies the repair.
    pub(crate) started_at: UnixMillis,
    pub(crate) actor: String,
    pub(crate) stopped_at: UnixMillis,
    /// The person who stopped it. `None` if it has failed.
    pub(crate) stopper: Option<String>,
    /// The resource name of the run that has failed, if that ended it.
    pub(crate) run: Option<String>,
    /// The error of that run, or else the reason for the stop.
    pub(crate) reason: String,
}

impl StoppedRepair {
    /// The repair of a schedule that has ended last, if that was early and no other is open.
    pub(crate) fn of(state: &State, schedule: &Schedule) -> Option<Self> {
        let parts = state.backfills_of(schedule.id).filter(|it| it.repair.is_some());
        // One failure stops all repairs of a schedule, and only its own has the error.
        let newest = parts
            .max_by_key(|it| (!it.state.has_ended(), it.state.ended_at(), it.counts.unsuccessful > 0))?;
        let BackfillState::Cancelled(stop) = &newest.state else { return None };
        let last = state.run_at(schedule.id, newest.cursor, Series::Backfill(newest.id));
        let has_failed = |ending| matches!(ending, Ending::Failed(_) | Ending::TimedOut);
        let failed = last.filter(|run| stop.actor == BELFRY && run.state.ending().is_some_and(has_failed));
        let error = failed.and_then(|run| state.report(run.id)).map(error_text).filter(|it| !it.is_empty());
        Some(Self {
            schedule: names::schedule_name(&schedule.key),
            started_at: newest.created.at,
            actor: clipped(&newest.created.actor),
            stopped_at: stop.at,
            stopper: (stop.actor != BELFRY).then(|| clipped(&stop.actor)),
            run: failed.map(|run| names::run_name(&schedule.key, run)),
            reason: error.unwrap_or_else(|| clipped(&stop.reason)),
        })
    }

    /// The sentence that reports the stop. `left` is a clause about the work that is not done.
    pub(crate) fn text(&self, left: &str) -> String {
        let name = short(&names::repair_name(names::namespace_of(&self.schedule), self.started_at));
        let end = match &self.stopper {
            Some(person) => format!("was stopped{}", by(person)),
            None => format!("has failed at {}", short(&self.schedule)),
        };
        let reason = if self.reason.is_empty() { String::new() } else { format!(": {}", self.reason) };
        format!("The repair {name}{} {end}, and {left}{reason}", by(&self.actor))
    }
}
