//! Compares executors with the runs that wait for them.

use belfry_core::{Run, State};
use belfry_proto::v1 as pb;

use super::facts::Need;

/// Reports whether an executor takes runs of a namespace.
pub fn takes_namespace(executor: &pb::ExecutorStatus, namespace: &str) -> bool {
    executor.namespaces.is_empty() || executor.namespaces.iter().any(|named| named == namespace)
}

/// Reports whether an executor has the pool, the handler and the labels of a need.
pub(super) fn can_run(executor: &pb::ExecutorStatus, need: &Need) -> bool {
    executor.pool == need.pool
        && executor.handlers.contains(&need.handler)
        && (executor.takes_params || !need.has_params)
        && need.taker.admits(executor.knows_items, executor.has_fixed_name.then_some(&executor.display_name))
        && need.labels.iter().all(|(key, value)| executor.labels.get(key) == Some(value))
}

/// Reports whether an executor takes the runs of a need and a namespace.
pub(crate) fn fits(executor: &pb::ExecutorStatus, need: &Need, namespace: &str) -> bool {
    !executor.draining && can_run(executor, need) && takes_namespace(executor, namespace)
}

/// The refusal of an executor that could take a run, as the end of a sentence.
pub fn refusal_for(state: &State, run: &Run, executors: &[pb::ExecutorStatus]) -> Option<String> {
    let schedule = state.schedule(run.schedule)?;
    refusal(executors, &Need::of(schedule, run.generation), &schedule.key.namespace)
}

/// The refusal of an executor that could take the runs of a need and a namespace, as the end of a sentence.
pub(super) fn refusal(executors: &[pb::ExecutorStatus], need: &Need, namespace: &str) -> Option<String> {
    let refused = || executors.iter().filter(|one| !one.refusal.is_empty() && one.pool == need.pool);
    let fitting = refused().find(|one| can_run(one, need) && takes_namespace(one, namespace));
    // The handlers of an executor that was never connected are not known.
    let refused = fitting.or_else(|| refused().find(|one| one.handlers.is_empty()))?;
    Some(format!(". An executor is refused ({})", refused.refusal))
}
