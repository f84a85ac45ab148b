//! Writes the grants of one message. Neighbours with equal terms can share a grant, as its siblings.

use std::collections::BTreeMap;
use std::time::Duration;

use belfry_core::definition::OverlapPolicy;
use belfry_core::run::Trigger;
use belfry_core::{Run, Schedule, State};
use belfry_proto::v1 as pb;
use bytes::Bytes;

use crate::names::RunIds;

/// Approximate size of a grant without its payload: names of up to 128 bytes, numbers, the idempotency key.
const GRANT_BYTES: usize = 512;

/// A run that goes to an executor.
pub(super) struct Offered<'a> {
    schedule: &'a Schedule,
    run: &'a Run,
    params: BTreeMap<String, String>,
}

/// The way in which a message names its runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// Each run has a grant of its own.
    Single,
    /// A run with the terms of the grant before it becomes a sibling there.
    Siblings,
}

/// The fields that a grant shares with its siblings, besides the parameters.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Terms<'a> {
    attempt: u32,
    max_attempts: u32,
    merged_count: u32,
    manual: bool,
    backfill: bool,
    alone: bool,
    attempt_timeout: Duration,
    lease_duration: Duration,
    item: Option<&'a str>,
    handler: &'a str,
    follow_at: Option<&'a str>,
    /// `None` if it is empty: `memcmp` is slow for the dangling pointer of an empty payload.
    payload: Option<&'a Bytes>,
}

impl<'a> Offered<'a> {
    pub(super) fn new(schedule: &'a Schedule, run: &'a Run) -> Self {
        let definition = schedule.definition_of(run.generation);
        let params = run.rare.params.by_name(&definition.params);
        Self { schedule, run, params }
    }

    /// The approximate size of a grant for this run alone.
    pub(super) fn weight_bytes(&self) -> usize {
        let target = &self.schedule.definition_of(self.run.generation).target;
        let params: usize = self.params.iter().map(|(name, value)| name.len() + value.len()).sum();
        target.payload.len() + params + target.handler.len() + GRANT_BYTES
    }
}

/// Writes the grants of runs, in their order.
pub(super) fn write(state: &State, runs: Vec<Offered<'_>>, form: Form) -> Vec<pb::Grant> {
    let mut ids = RunIds::default();
    let mut grants = Vec::<pb::Grant>::with_capacity(if form == Form::Single { runs.len() } else { 1 });
    let mut last_terms = None;
    for Offered { schedule, run, params } in runs {
        let terms = Terms::of(schedule, run, state.followed_at(run));
        let own = pb::Sibling {
            run_id: run.id.0,
            run: ids.name(&schedule.key, run),
            idempotency_key: ids.idempotency_key(schedule, run),
            period_key: match run.rare.keys.as_ref().is_some_and(|keys| keys.period != keys.idempotency) {
                true => belfry_diagnosis::names::period_key(schedule, run),
                false => String::new(),
            },
            nominal_unix_ms: run.nominal_at.0,
            scheduled_unix_ms: run.scheduled_at.0,
            window_start_unix_ms: state.window_start_of(run).0,
        };
        if form == Form::Siblings
            && let Some(last) = grants.last_mut()
            && last_terms == Some(terms)
            && last.params == params
        {
            last.siblings.push(own);
        } else {
            grants.push(terms.grant(own, params));
            last_terms = Some(terms);
        }
    }
    grants
}

impl<'a> Terms<'a> {
    fn of(schedule: &'a Schedule, run: &Run, follow_at: Option<&'a str>) -> Self {
        let definition = schedule.definition_of(run.generation);
        let may_overlap = matches!(schedule.definition.policies.overlap, OverlapPolicy::Allow { .. });
        Self {
            attempt: run.attempt.next().0,
            max_attempts: definition.policies.retry.max_attempts,
            merged_count: run.merged_count,
            manual: matches!(run.trigger, Trigger::Manual),
            backfill: matches!(run.trigger, Trigger::Backfill(_) | Trigger::Resume | Trigger::Repeat),
            alone: !run.rare.beside && !may_overlap,
            attempt_timeout: definition.policies.attempt_timeout,
            lease_duration: definition.policies.lease_duration,
            item: schedule.item(),
            handler: if follow_at.is_some() {
                belfry_schedule::SIGNED_FOLLOW
            } else {
                &definition.target.handler
            },
            follow_at,
            payload: Some(&definition.target.payload).filter(|payload| !payload.is_empty()),
        }
    }

    fn grant(self, own: pb::Sibling, params: BTreeMap<String, String>) -> pb::Grant {
        pb::Grant {
            run_id: own.run_id,
            run: own.run,
            idempotency_key: own.idempotency_key,
            period_key: own.period_key,
            nominal_unix_ms: own.nominal_unix_ms,
            scheduled_unix_ms: own.scheduled_unix_ms,
            window_start_unix_ms: own.window_start_unix_ms,
            attempt: self.attempt,
            max_attempts: self.max_attempts,
            merged_count: self.merged_count,
            manual: self.manual,
            backfill: self.backfill,
            alone: self.alone,
            attempt_timeout_ms: millis(self.attempt_timeout),
            lease_duration_ms: millis(self.lease_duration),
            item: self.item.unwrap_or_default().to_owned(),
            handler: self.handler.to_owned(),
            follow_at: self.follow_at.unwrap_or_default().to_owned(),
            payload: self.payload.cloned().unwrap_or_default(),
            params,
            // The dispatch loop knows whether the cluster sends traces.
            trace_parent: String::new(),
            siblings: Vec::new(),
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use belfry_core::params::Values;
    use belfry_core::{RunId, UnixMillis};

    use super::*;
    use crate::leader::expiry::tests::running;

    /// The grants that a grant with siblings stands for, by the words of the contract.
    fn spelled_out(mut grant: pb::Grant) -> Vec<pb::Grant> {
        let siblings = std::mem::take(&mut grant.siblings).into_iter().map(|own| pb::Grant {
            run_id: own.run_id,
            run: own.run,
            idempotency_key: own.idempotency_key,
            period_key: own.period_key,
            nominal_unix_ms: own.nominal_unix_ms,
            scheduled_unix_ms: own.scheduled_unix_ms,
            window_start_unix_ms: own.window_start_unix_ms,
            ..grant.clone()
        });
        [grant.clone()].into_iter().chain(siblings).collect()
    }

    #[test]
    fn siblings_say_the_same_as_single_grants() {
        let (state, id, _) = running();
        let run = state.run(id).unwrap();
        let schedule = state.schedule(run.schedule).unwrap();
        type Change = fn(&mut Schedule, &mut Run);
        let cases: [(Change, usize); 10] = [
            (|_, run| run.id = RunId(77), 1),
            (|_, run| run.nominal_at = UnixMillis(5), 1),
            (|schedule, _| Arc::make_mut(&mut schedule.definition).max_runs = Some(9), 1),
            (|_, run| run.attempt = run.attempt.next(), 3),
            (|_, run| run.merged_count = 4, 3),
            (|_, run| run.trigger = Trigger::Timer, 3),
            (|_, run| run.rare.change(|rare| rare.params = Values("dry=yes\n".into())), 3),
            (|schedule, _| Arc::make_mut(&mut schedule.definition).target.payload = "other".into(), 3),
            (|schedule, _| Arc::make_mut(&mut schedule.definition).target.handler = "other".into(), 3),
            (|schedule, _| Arc::make_mut(&mut schedule.definition).policies.lease_duration *= 2, 3),
        ];
        for (number, (change, grants)) in cases.into_iter().enumerate() {
            let mut changed = (schedule.clone(), run.clone());
            change(&mut changed.0, &mut changed.1);
            let (usual, other) = ((schedule, run), (&changed.0, &changed.1));
            let written = |form| {
                let runs =
                    [usual, usual, other, other, usual].map(|(schedule, run)| Offered::new(schedule, run));
                write(&state, runs.into(), form)
            };
            let shared = written(Form::Siblings);
            assert_eq!(shared.len(), grants, "case {number}");
            assert_eq!(shared.into_iter().flat_map(spelled_out).collect::<Vec<_>>(), written(Form::Single));
        }
    }
}
