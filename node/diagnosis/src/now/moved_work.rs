//! Advice for runs that wait for a service which may have given their work away. Belfry cannot tell that from an outage.

use std::time::Duration;

use belfry_core::{Run, Schedule, ScheduleKey, State};
use belfry_proto::v1 as pb;

use super::executors::fits;
use super::facts::{Need, Suspect};
use crate::steps;

/// Age up to which a schedule may return to its old timer: two monthly runs. A later outage gets no advice that deletes work.
const NEW_FOR: Duration = Duration::from_secs(62 * 24 * 3600);

/// The owner whose processes have declared or set a schedule.
#[derive(Clone, Debug)]
pub(super) struct Service {
    owner: ScheduleKey,
    version: u64,
    may_have_old_timer: bool,
}

impl Service {
    /// Reads the service for which a run waits.
    pub(super) fn of(state: &State, schedule: &Schedule, run: &Run) -> Option<Self> {
        let owner =
            state.owner(&ScheduleKey::new(schedule.key.namespace.clone(), state.claimant(schedule)?))?;
        let may_have_old_timer =
            run.nominal_at.since(schedule.created_at) < NEW_FOR && !schedule.definition.timing.is_one_off;
        owner.digest().map(|_| Self { owner: owner.key.clone(), version: owner.version, may_have_old_timer })
    }
}

/// The step for a schedule that no executor fits, in case its work has moved to another timer or program.
pub(super) fn step_if_moved(suspect: &Suspect, executors: &[pb::ExecutorStatus]) -> Option<pb::Step> {
    let Service { owner, version, may_have_old_timer } = suspect.service.as_deref()?;
    let name = owner.to_string();
    if executors.iter().all(|it| it.owner != name) {
        return may_have_old_timer.then(|| steps::leave_to_old_timer(&name));
    }
    let unclaimed = Need { claim: None, ..suspect.need.clone() };
    let has_taker = executors.iter().any(|it| fits(it, &unclaimed, &owner.namespace));
    has_taker.then(|| steps::give_up_handler(&name, *version, &unclaimed.handler))
}
