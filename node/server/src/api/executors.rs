//! The part of executors and pools that a caller may see.
//!
//! - SIGHT-1: names, labels and accounts of executors, and descriptions of pools, are for callers that execute the
//!   runs of the pool, or view a namespace that may use it. Others get the numbers, which the metrics have, too.

use belfry_core::State;
use belfry_core::account::Right;
use belfry_proto::v1 as pb;

use super::Api;
use crate::access::Caller;

/// The name of an executor that the caller may not see.
const UNNAMED: &str = "(not shown)";

impl Api {
    /// The executors of this leader, as far as the caller may see them.
    pub(super) fn executors_for(&self, caller: &Caller) -> pb::ListExecutorsResponse {
        let pb::ListExecutorsResponse { executors, refused } = self.0.leader.all_executors();
        let seen = |executor: pb::ExecutorStatus| {
            let pb::ExecutorStatus { pool, slots, credits, running, draining, .. } = &executor;
            if is_unlimited(caller, pool) {
                return Ok(executor);
            }
            let is_taken = |namespace: &str| belfry_diagnosis::now::takes_namespace(&executor, namespace);
            if self.0.replica.read(|state| namespaces_in(state, caller, pool).any(is_taken)) {
                let namespaces =
                    executor.namespaces.iter().filter(|name| caller.sees(name)).cloned().collect();
                return Ok(pb::ExecutorStatus { namespaces, ..executor });
            }
            Err(Box::new(pb::ExecutorStatus {
                display_name: UNNAMED.to_owned(),
                pool: pool.clone(),
                slots: *slots,
                credits: *credits,
                running: *running,
                draining: *draining,
                ..Default::default()
            }))
        };
        pb::ListExecutorsResponse {
            executors: executors
                .into_iter()
                .map(|one| seen(one).unwrap_or_else(|numbers| *numbers))
                .collect(),
            refused: refused.into_iter().filter_map(|one| seen(one).ok()).collect(),
        }
    }

    /// Reports whether the caller may read the description of a pool.
    pub(super) fn sees_pool(&self, caller: &Caller, pool: &str) -> bool {
        is_unlimited(caller, pool)
            || self.0.replica.read(|state| namespaces_in(state, caller, pool).next().is_some())
    }
}

/// Reports whether the caller sees everything about a pool.
fn is_unlimited(caller: &Caller, pool: &str) -> bool {
    caller.may_execute(pool).is_ok() || caller.may_on(Right::View, None).is_ok()
}

/// The caller's namespaces that may use a pool.
fn namespaces_in<'a>(state: &'a State, caller: &'a Caller, pool: &'a str) -> impl Iterator<Item = &'a str> {
    let (own, permit) =
        (caller.account().into_iter().flat_map(|account| account.namespaces.keys()), caller.is_known());
    own.map(|name| name.as_str()).filter(move |name| permit.may_use(state, name, pool).is_ok())
}
