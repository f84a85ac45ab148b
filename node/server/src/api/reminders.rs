//! One-offs that are stored again after their instant: a warning, or with `again` a repair of that instant.

use belfry_core::coverage::Window;
use belfry_core::repair::Request;
use belfry_core::{Action, Definition, ScheduleKey, UnixMillis};
use belfry_diagnosis::reminder::ReminderState;

use super::Api;
use crate::access::Permit;
use crate::codec::definition::declared_timing;
use crate::errors::ApiError;
use crate::timings::Assumed;

impl Api {
    /// The instant of a stored one-off, and the state of its work. `None` until the instant has its row.
    pub(super) fn passed_one_off(
        &self,
        key: &ScheduleKey,
        definition: &Definition,
    ) -> Option<(UnixMillis, ReminderState)> {
        if !belfry_schedule::is_one_off(&declared_timing(&definition.timing)) {
            return None;
        }
        let at = self.next_after(key, &definition.timing, UnixMillis(-1), &Assumed::new()).ok()?.0?;
        self.0.replica.read(|state| {
            let schedule = state.schedule_named(key)?;
            if schedule.next_fire_at.is_some() {
                return None;
            }
            Some((at, ReminderState::of(state, schedule, at)))
        })
    }

    /// Runs an owed instant with the current definition. Two calls at once make one run (REPAIR-2).
    pub(super) async fn repair_instant(
        &self,
        permit: &Permit,
        key: &ScheduleKey,
        at: UnixMillis,
    ) -> Result<(), ApiError> {
        let range = Some(Window::of_range(at, at.next()));
        let plan = self.0.replica.read(|state| {
            // `again` answers the question about work that may be done.
            let request = Request { range, takes_doubtful: true, ..Request::default() };
            state.plan_repair(&request, state.schedule_named(key).map(|it| it.id))
        });
        if plan.has_work() {
            let action = Action::Repair {
                namespace: key.namespace.clone(),
                plan: Box::new(plan),
                actor: permit.signed("").into(),
                reason: "the one-off was stored with `again`".into(),
            };
            self.propose(permit, self.0.clock.now(), None, action).await?;
        }
        Ok(())
    }
}
