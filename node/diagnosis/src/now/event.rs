//! The concerns that webhook events carry. Each is about the subject of its event, in the words of `belfry report`.

use belfry_core::command::Freeze;
use belfry_core::coverage::Window;
use belfry_core::run::RunState;
use belfry_core::{Run, Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;

use super::facts::{Facts, Suspect, UnknownRun};
use super::held_up::ChainSearch;
use super::judge::{self, Affected, Problem};
use crate::{OwedWork, names, steps};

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

/// The concern about the owed periods of a schedule that need attention.
pub fn of_owed_work(state: &State, schedule: &Schedule) -> Option<pb::Concern> {
    OwedWork::needing_attention(state, schedule, &state.periods(schedule.id)).as_ref().map(judge::past)
}

/// The concern about a run that takes longer than expected, or took longer.
pub fn of_slow(schedule: &Schedule, run: &Run) -> Option<pb::Concern> {
    let (name, expected) = (names::schedule_name(&schedule.key), schedule.definition.liveness.warn_after?);
    let run_name = names::run_name(&schedule.key, run);
    let mut affected = Affected::default();
    affected.add(name.clone(), None, Some((run.nominal_at, run_name.clone())), run.created_at);
    let concern = judge::concern(&Problem::Slow { schedule: name.clone(), expected }, &affected);
    if matches!(run.state, RunState::Running(_)) {
        return Some(concern);
    }
    let text =
        format!("{} ran for longer than {}", names::short(&name), belfry_timing::format_duration(expected));
    Some(pb::Concern { text, steps: vec![steps::see_output(&run_name)], ..concern })
}

/// The main concern of a schedule that is overdue, ahead of the clock, or without a recent success. `executors` are the connected
/// ones, if they are known.
pub fn of_unwell(
    state: &State,
    schedule: &Schedule,
    executors: Option<&[pb::ExecutorStatus]>,
    (now, freeze): (UnixMillis, Freeze),
) -> Option<pb::Concern> {
    judge::main_concern(
        &Suspect::of(state, schedule, (now, freeze), &mut ChainSearch::for_one(), &mut 0),
        executors,
        now,
    )
}
