//! The concern that a message about a single run carries, in the words of `belfry report`.

use belfry_core::coverage::Window;
use belfry_core::{Run, Schedule, State};
use belfry_proto::v1 as pb;

use super::facts::{Facts, UnknownRun};
use super::held_up::ChainSearch;
use super::judge;
use crate::OwedWork;

/// The concern about a run that ended without success. `None` if its work is done or dismissed by now.
pub fn of_ended(state: &State, schedule: &Schedule, run: &Run) -> Option<pb::Concern> {
    if run.state.is_unknown() {
        let facts = Facts {
            is_led: true,
            unsettled: vec![UnknownRun::of(state, schedule, run, &mut ChainSearch::for_one())?],
            ..Facts::default()
        };
        return judge::concerns(&facts).pop();
    }
    let owed = if run.window().is_empty() {
        OwedWork::of_trigger(state, schedule).filter(|trigger| trigger.at == run.nominal_at)?
    } else {
        let (periods, instant) =
            (state.periods(schedule.id), Window::of_range(run.nominal_at, run.nominal_at.next()));
        let stretch = periods.ending_in(instant).find(|span| span.kind.is_owed())?;
        OwedWork::of_period(state, schedule, &stretch, run.nominal_at)
    };
    Some(judge::past(&owed))
}
