//! Finds the repairs to advise for an explained run or instant, including those of upstream schedules.

use std::collections::BTreeSet;

use belfry_core::chain::Obstacle;
use belfry_core::{Run, Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::period::Cause;

use crate::repair::is_skipped_link;
use crate::{OwedWork, names, steps, wire};

/// The most runs or schedules that are followed upstream.
const FOLLOWED_MAX: usize = 32;

/// The steps that replace the advice to repeat or settle. `None` if no repair applies. `final_run` covers the instant.
pub(super) fn steps(
    state: &State,
    answer: &pb::RunExplanation,
    final_run: Option<&pb::Run>,
) -> Option<Vec<pb::Step>> {
    let schedule = state.schedule_named(&names::parse_schedule(&answer.schedule, usize::MAX).ok()?)?;
    let run = final_run.and_then(|run| {
        let (_, key) = names::parse_run(&run.name, usize::MAX).ok()?;
        state.run_at(schedule.id, key.nominal_at, key.series)
    });
    let owed = match (run, &answer.period) {
        (Some(run), _) if run.state.ending().is_none() => return Some(for_waiting(state, run)),
        (Some(run), _) if run.state.is_unknown() => return Some(vec![for_unknown(schedule, run)]),
        (Some(run), _) if state.failed_trigger(schedule) == Some(run) => {
            OwedWork::of_trigger(state, schedule)
        }
        (_, Some(period)) if period.owing => OwedWork::at(state, schedule, wire::instant(period.end_time)?),
        (Some(run), Some(period)) if matches!(period.cause(), Cause::Paused | Cause::Frozen) => {
            return Some(vec![steps::make_up_excused(
                state,
                &schedule.key,
                (run.nominal_at, run.nominal_at),
            )]);
        }
        (Some(run), _) if is_skipped_link(run) => {
            let all = for_skipped(state, schedule, run.nominal_at);
            return (!all.is_empty()).then_some(all);
        }
        // A person has given this period up, and may have done it by other means since.
        (Some(_), Some(period)) if period.state() == pb::period::State::Excused => return Some(Vec::new()),
        _owes_nothing => None,
    };
    Some(vec![steps::remedy(&owed?)])
}

fn for_unknown(schedule: &Schedule, run: &Run) -> pb::Step {
    let executor = run.state.lease().map_or("", |lease| &lease.executor_name);
    steps::for_unknown(&names::run_name(&schedule.key, run), executor, steps::can_repair(schedule))
}

/// For a skipped run of a triggered chain, the repairs of the upstream triggers that failed.
fn for_skipped(state: &State, schedule: &Schedule, at: UnixMillis) -> Vec<pb::Step> {
    let mut all = Vec::new();
    let mut visited = BTreeSet::new();
    let mut next = vec![schedule];
    while visited.len() < FOLLOWED_MAX
        && let Some(schedule) = next.pop()
    {
        if !visited.insert(schedule.id) {
            continue;
        }
        if state.failed_trigger(schedule).is_some_and(|run| run.nominal_at == at) {
            let text = format!("Fix the cause, then run {} again: the chain continues", schedule.key.name);
            all.push(steps::repair(&names::schedule_name(&schedule.key), &text));
        } else if state.part_in_chain(schedule.id, at).is_some_and(is_skipped_link) {
            next.extend(state.named_by(schedule).map(|(upstream, _)| upstream));
        }
    }
    all
}

/// For a waiting run, the repairs of all that holds it up: owed periods, UNKNOWN runs, and runs of a former definition.
fn for_waiting(state: &State, run: &Run) -> Vec<pb::Step> {
    let mut all = Vec::new();
    let mut visited = BTreeSet::new();
    let mut next = vec![run];
    while visited.len() < FOLLOWED_MAX
        && let Some(run) = next.pop()
    {
        if !visited.insert(run.id) {
            continue;
        }
        // The run may wait behind a retry that still has the broken command.
        let ahead = || state.active_runs(run.schedule).find(|it| it.id < run.id && state.lacks_edit(it));
        all.extend(
            steps::for_former_definition(state, run)
                .or_else(|| steps::for_former_definition(state, ahead()?)),
        );
        for wait in state.waits_of(run) {
            match wait.obstacle {
                Obstacle::Open(other) => next.extend(state.run(other)),
                Obstacle::Owed { .. } => {
                    let owed = state.schedule(wait.schedule).and_then(|it| OwedWork::at(state, it, wait.at));
                    all.extend(owed.as_ref().map(steps::remedy));
                }
                Obstacle::Unknown => {
                    let lost =
                        state.schedule(wait.schedule).zip(state.unknown_runs(wait.schedule).next_back());
                    all.extend(lost.map(|(schedule, run)| for_unknown(schedule, run)));
                }
                Obstacle::NoRow | Obstacle::Backfill => {}
            }
        }
    }
    all
}
