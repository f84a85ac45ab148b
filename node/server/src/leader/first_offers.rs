//! The wait of a service's first reminders for its executor.
//!
//! Upholds OWNER-7 for a process that sets a reminder before it connects. Until then its handler looks like that of another
//! service, so the wait ends by itself, and a leader grants it once for each handler.

use std::collections::HashMap;
use std::time::Duration;

use belfry_core::{Definition, Schedule, ScheduleKey, State, UnixMillis};

/// Time in which a process connects after it has set a schedule. A reminder for another service is this late at most.
const CONNECTS_WITHIN: Duration = Duration::from_secs(10);

/// Handlers that a leader remembers. Beyond that it forgets all, and each may wait once more.
const HANDLERS_MAX: usize = 4096;

/// The end of the wait for each owner and handler.
#[derive(Default)]
pub(super) struct FirstOffers(HashMap<(ScheduleKey, String), UnixMillis>);

impl FirstOffers {
    /// The time until which an unclaimed run waits for the owner whose process has set its schedule.
    pub(super) fn awaited_until(
        &mut self,
        state: &State,
        schedule: &Schedule,
        definition: &Definition,
    ) -> Option<UnixMillis> {
        let name = state.claimant(schedule)?;
        let key = ScheduleKey::new(schedule.key.namespace.clone(), name);
        // An owner with versions of its own offers no handlers.
        let has_versions = state.owner(&key).is_some_and(|owner| owner.digest().is_none());
        if has_versions || state.ownership(schedule).is_some() || !definition.executor_labels.is_empty() {
            return None;
        }
        if self.0.len() >= HANDLERS_MAX {
            self.0.clear();
        }
        let own = schedule.created_at.plus(CONNECTS_WITHIN);
        Some(own.min(*self.0.entry((key, definition.target.handler.to_string())).or_insert(own)))
    }
}
