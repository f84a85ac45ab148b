//! The runs that hold the slots which another run waits for.

use belfry_core::object::{ObjectKind, ObjectName};
use belfry_core::run::RunState;
use belfry_core::{Run, State};
use belfry_proto::v1 as pb;
use pb::fact::Wait;

use super::facts;

/// The most running runs that are read, and the most that are named.
const LOOKED_AT_MAX: usize = 10_000;
const NAMED_MAX: usize = 3;

/// Names the oldest running runs that hold a slot which `run` waits for. It leaves out the namespaces that `sees` rejects.
pub fn of(state: &State, sees: impl Fn(&str) -> bool, run: &Run, wait: Wait) -> Vec<pb::Fact> {
    let Some(schedule) = state.schedule(run.schedule) else { return Vec::new() };
    let pool = &schedule.definition_of(run.generation).pool;
    let is_in_the_way = |other: &Run| {
        let Some(of_other) = state.schedule(other.schedule) else { return false };
        if !sees(&of_other.key.namespace) {
            return false;
        }
        match wait {
            Wait::PoolSlot | Wait::ExecutorSlot => of_other.definition_of(other.generation).pool == *pool,
            Wait::NamespaceSlot => of_other.key.namespace == schedule.key.namespace,
            Wait::ItemSlot => of_other.key.is_within(&schedule.key.declared()),
            Wait::Unspecified
            | Wait::Answer
            | Wait::After
            | Wait::BackOff
            | Wait::CatchUpBudget
            | Wait::PausedCluster
            | Wait::PausedPool
            | Wait::PoolRate
            | Wait::ExecutorWithHandler
            | Wait::ExecutorWithLabels
            | Wait::ExecutorOfNamespace
            | Wait::ExecutorWithToken
            | Wait::EndOfFreeze
            | Wait::Run
            | Wait::Rows => false,
        }
    };
    let leases = state.leases();
    let running = leases.executors().flat_map(|(executor, _)| leases.held_by(executor));
    let running = running.take(LOOKED_AT_MAX).filter_map(|id| state.run(id));
    let mut holders: Vec<_> = running.filter(|other| is_in_the_way(other)).collect();
    holders.sort_by_key(|other| match &other.state {
        RunState::Running(lease) => Some(lease.begun_at),
        RunState::Due { .. } | RunState::Ended { .. } => None,
    });
    holders.into_iter().take(NAMED_MAX).filter_map(|other| facts::holder(state, other)).collect()
}

/// The person who paused the pool that a run waits for, as the end of a sentence.
pub fn pause_of_pool(state: &State, run: &Run, wait: Wait) -> Option<String> {
    if wait != Wait::PausedPool {
        return None;
    }
    let pool = &state.schedule(run.schedule)?.definition_of(run.generation).pool;
    let ObjectKind::Pool(pool) = &state.object(&ObjectName::Pool(pool.as_str().into()))?.kind else {
        return None;
    };
    let pause = pool.paused.as_ref()?;
    let since = belfry_timing::format_time(pause.at.0);
    Some(format!(" by {} since {since}: {}", pause.actor, pause.reason))
}
