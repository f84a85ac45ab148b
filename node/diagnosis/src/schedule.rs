//! Steps that follow from the state of a schedule, although nothing is wrong with it.

use belfry_proto::v1 as pb;

use crate::names::{namespace_of, short};
use crate::steps;

/// The steps for a schedule that starts no runs by itself: it is frozen, paused, completed or retired.
pub fn steps(schedule: &pb::Schedule) -> Vec<pb::Step> {
    let (name, status) = (&schedule.name, schedule.status.as_ref());
    let freeze = status.and_then(|status| status.freeze.as_ref());
    let is_exhausted =
        schedule.max_runs > 0 && status.is_some_and(|status| status.begun_count >= schedule.max_runs);
    if let Some(ownership) = status.and_then(|status| status.ownership.as_ref())
        && ownership.retire_time.is_some()
    {
        let text = "The schedule is retired, because its owner no longer declares it. Look at the owner";
        return vec![steps::advice(
            text,
            format!("belfry owner get {}/{}", namespace_of(name), ownership.owner),
        )];
    }
    let of_state = match schedule.state() {
        pb::schedule::State::Paused => Some(steps::resume(name)),
        pb::schedule::State::Completed
            if schedule.timing.as_ref().is_some_and(belfry_schedule::allows_never) =>
        {
            Some(steps::trigger(name, "The schedule runs by hand only. Trigger it when you need a run"))
        }
        pb::schedule::State::Completed if status.is_some_and(|status| status.by_hand) => Some(steps::advice(
            "The schedule runs when the first one of its chain is triggered with --downstream",
            "",
        )),
        pb::schedule::State::Completed if is_exhausted => Some(steps::allow_more_runs(name)),
        pb::schedule::State::Completed => Some(steps::advice(
            "The timing has no instant left. Delete the schedule, or give it another timing",
            format!("belfry schedule set {}", short(name)),
        )),
        pb::schedule::State::Active | pb::schedule::State::Unspecified => None,
    };
    freeze.map(|freeze| steps::see_freeze(name, &freeze.calendar)).into_iter().chain(of_state).collect()
}

#[cfg(test)]
mod tests {
    use pb::schedule::State;

    use super::*;

    #[test]
    fn a_schedule_that_starts_nothing_says_how_to_go_on() {
        let commands = |state: State, change: fn(&mut pb::Schedule)| {
            let name = "namespaces/ops/schedules/backup".into();
            let mut schedule = pb::Schedule { name, state: state.into(), ..Default::default() };
            change(&mut schedule);
            steps(&schedule).into_iter().map(|step| step.command).collect::<Vec<_>>()
        };
        assert_eq!(commands(State::Active, |_| {}), [""; 0]);
        assert_eq!(commands(State::Paused, |_| {}), ["belfry schedule resume ops/backup"]);
        assert_eq!(commands(State::Completed, |_| {}), ["belfry schedule set ops/backup"]);
        let exhausted = commands(State::Completed, |schedule| {
            schedule.max_runs = 2;
            schedule.status.get_or_insert_default().begun_count = 2;
        });
        assert_eq!(exhausted, ["belfry schedule set ops/backup --max-runs N"]);
        let retired = commands(State::Completed, |schedule| {
            let ownership = schedule.status.get_or_insert_default().ownership.get_or_insert_default();
            ownership.owner = "shop".into();
            ownership.retire_time = Some(Default::default());
        });
        assert_eq!(retired, ["belfry owner get ops/shop"]);
        let frozen = commands(State::Active, |schedule| {
            let freeze = pb::schedule_status::Freeze { calendar: "release".into(), end_time: None };
            schedule.status.get_or_insert_default().freeze = Some(freeze);
        });
        assert_eq!(frozen, ["belfry calendar get ops/release"]);
    }
}
