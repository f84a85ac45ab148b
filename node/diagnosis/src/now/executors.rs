//! Compares executors with the runs that wait for them.

use belfry_core::{Run, Schedule, State};
use belfry_proto::v1 as pb;

use super::facts::Need;
use crate::fit::{Abilities, Fit, Wanted};

/// Reports whether an executor takes runs of a namespace.
pub fn takes_namespace(executor: &pb::ExecutorStatus, namespace: &str) -> bool {
    abilities(executor).takes(Some(namespace))
}

/// Reports whether an executor has the pool, the handler and the labels of a need.
pub(super) fn can_run(executor: &pb::ExecutorStatus, need: &Need) -> bool {
    fit(executor, need, None) >= Fit::OtherNamespace
}

/// Reports whether an executor takes runs with this need in this namespace. One that is draining takes none.
pub(crate) fn fits(executor: &pb::ExecutorStatus, need: &Need, namespace: &str) -> bool {
    !executor.draining && fit(executor, need, Some(namespace)) == Fit::Fits
}

/// Reports whether an executor takes the next runs of a schedule.
pub fn takes_runs_of(executor: &pb::ExecutorStatus, schedule: &Schedule) -> bool {
    fits(executor, &Need::of(schedule, schedule.generation), &schedule.key.namespace)
}

/// A sentence to append if the node refuses an executor that could take the run, for example because its token has expired.
pub fn refusal_for(state: &State, run: &Run, executors: &[pb::ExecutorStatus]) -> Option<String> {
    let schedule = state.schedule(run.schedule)?;
    refusal(executors, &Need::of(schedule, run.generation), &schedule.key.namespace)
}

/// Like [`refusal_for`], for all runs with this need in this namespace.
pub(super) fn refusal(executors: &[pb::ExecutorStatus], need: &Need, namespace: &str) -> Option<String> {
    let refused = || executors.iter().filter(|one| !one.refusal.is_empty() && one.pool == need.pool);
    let fitting = refused().find(|one| fit(one, need, Some(namespace)) == Fit::Fits);
    // The handlers of an executor that was never connected are not known.
    let refused = fitting.or_else(|| refused().find(|one| one.handlers.is_empty()))?;
    Some(format!(". An executor is refused ({})", refused.refusal))
}

fn fit(executor: &pb::ExecutorStatus, need: &Need, namespace: Option<&str>) -> Fit {
    let Need { pool, handler, has_params, labels, taker, claim } = need;
    abilities(executor).fit(&Wanted {
        pool,
        handler,
        labels,
        namespace,
        has_params: *has_params,
        taker,
        claim: claim.as_ref(),
    })
}

fn abilities(executor: &pb::ExecutorStatus) -> Abilities<'_, String> {
    Abilities {
        pool: &executor.pool,
        handlers: &executor.handlers,
        labels: &executor.labels,
        namespaces: &executor.namespaces,
        takes_params: executor.takes_params,
        knows_items: executor.knows_items,
        fixed_name: executor.has_fixed_name.then_some(&executor.display_name),
        owner: &executor.owner,
        timed: None,
    }
}
