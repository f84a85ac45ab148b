//! Finds the time in which nothing fired, from the state that a new leader takes over.

use std::time::Duration;

use belfry_core::run::Series;
use belfry_core::{RunId, ScheduleId, State, UnixMillis};

/// Shortest outage. An election takes seconds, and a stalled leader hands over after ten.
pub(super) const OUTAGE_MIN: Duration = Duration::from_secs(30);

/// Schedules and rows that are read before the leader begins to fire: some milliseconds.
const LOOKED_AT_MAX: usize = 20_000;

/// A time in which instants were due, and none got its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Outage {
    pub(crate) from: UnixMillis,
    pub(crate) until: UnixMillis,
}

impl Outage {
    /// The outage that ends when a leader takes over this state at `now`.
    ///
    /// All nodes stop at 01:40, a schedule is due at 02:00, and they return at 05:00: nothing fired from 02:00 to 05:00.
    /// Had they returned at 01:59, there would be no outage. A second leader at 05:01 may still find instants of 02:00
    /// due, but the newest row shows that the first one was firing.
    pub(crate) fn before(state: &State, now: UnixMillis) -> Option<Self> {
        let is_paused = |at: UnixMillis, id: ScheduleId| {
            state.schedule(id).and_then(|it| it.pause.as_ref()).is_some_and(|pause| pause.covers(at))
        };
        let mut due = state.due().until(now).enumerate();
        let (_, (from, _)) = due.find(|(place, (at, id))| *place >= LOOKED_AT_MAX || !is_paused(*at, *id))?;
        let mut rows = state.runs_before(RunId(u64::MAX)).take(LOOKED_AT_MAX);
        let fired_at = rows.find(|run| run.series() == Series::Timing).map_or(from, |run| run.created_at);
        // The former cluster may have fired after its snapshot.
        let restored_at = state.last_restore().map_or(from, |restore| restore.at);
        Self { from, until: now }.after(fired_at.max(restored_at))
    }

    /// The part after `at`, if that is long enough to be an outage.
    pub(crate) fn after(self, at: UnixMillis) -> Option<Self> {
        let from = self.from.max(at);
        (from.plus(OUTAGE_MIN) <= self.until).then_some(Self { from, ..self })
    }

    /// The sentence for the log and for channels.
    pub(crate) fn text(self) -> String {
        let [from, until] = [self.from, self.until].map(|at| UnixMillis(at.0 - at.0.rem_euclid(1000)));
        format!(
            "Belfry was down: nothing fired from {} to {} ({})",
            belfry_timing::format_time(from.0),
            belfry_timing::format_time(until.0),
            belfry_timing::format_duration(until.since(from)),
        )
    }
}

#[cfg(test)]
mod tests {
    use belfry_core::command::{Action, Command, Fire, FireGroup};
    use belfry_core::{Generation, LogPosition, ScheduleKey};

    use super::*;
    use crate::codec::testing::{definition, every};

    fn at(second: i64) -> UnixMillis {
        UnixMillis(second * 1000)
    }

    fn apply(state: &mut State, now: UnixMillis, action: Action) {
        let command = Command { now, request: None, note: None, action };
        state.apply(LogPosition { term: 1, index: 1 }, command).outcome.unwrap();
    }

    #[test]
    fn neither_idle_time_nor_a_failover_is_an_outage() {
        let mut state = State::default();
        assert_eq!(Outage::before(&state, at(9000)), None);
        let creation = Action::CreateSchedule {
            key: ScheduleKey::new("n", "hourly"),
            uid: "hourly".into(),
            definition: definition(vec![every(3600)]),
            previous: None,
            next_fire_at: Some(at(3600)),
            calendars: Default::default(),
            pause: None,
        };
        apply(&mut state, at(0), creation);
        assert_eq!(Outage::before(&state, at(3599)), None);
        assert_eq!(Outage::before(&state, at(3629)), None);
        assert_eq!(Outage::before(&state, at(9000)), Some(Outage { from: at(3600), until: at(9000) }));

        // The leader fails while it catches up.
        let id = state.schedule_ids_from(ScheduleId(0)).next().unwrap();
        let fires = vec![Fire::new(id, Generation(1), Some(at(7200)))];
        apply(&mut state, at(9000), Action::Fire(vec![FireGroup { nominal_at: at(3600), fires }]));
        assert_eq!(Outage::before(&state, at(9005)), None);
        assert_eq!(Outage::before(&state, at(9060)), Some(Outage { from: at(9000), until: at(9060) }));
    }
}
