//! The words before the resolution of an incident that has ended without its work being done.

use belfry_core::{Schedule, ScheduleId, State, UnixMillis};
use belfry_internal::Notice;

use crate::names;
use crate::now::has_excused;

pub(super) const UNWATCHED: &str = "this channel no longer watches it, so it may still be open: ";
const EXCUSED: &str = "some work was excused and did not run: ";
const NOT_AWAITED: &str = "no schedule of this channel waits for it any more: ";
pub(super) const ALL: [&str; 3] = [UNWATCHED, EXCUSED, NOT_AWAITED];

/// The caveat for an incident with this last message and these members. Empty if it needs none.
pub fn of(
    state: &State,
    is_watched: &dyn Fn(&Schedule) -> bool,
    last: &Notice,
    members: &[u64],
) -> &'static str {
    let mut schedules: Vec<_> = members.iter().filter_map(|id| state.schedule(ScheduleId(*id))).collect();
    let mut from = UnixMillis(last.since_unix_ms);
    // The run of 02:00 fails at 02:20, and the incident begins then.
    if let Ok((key, run)) = names::parse_run(&last.run, usize::MAX) {
        from = from.min(run.nominal_at);
        schedules.extend(state.schedule_named(&key));
    }
    let is_upstream = |it: &Schedule| state.dependents(state.declared(it.id)).next().is_some();
    if schedules.iter().any(|it| !is_watched(it) && !is_upstream(it)) {
        UNWATCHED
    } else if schedules.iter().any(|it| has_excused(state, it, from)) {
        EXCUSED
    } else if schedules.iter().any(|it| !is_watched(it)) {
        NOT_AWAITED
    } else {
        ""
    }
}
