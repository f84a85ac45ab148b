//! The right to report one attempt, written down for another process.
//!
//! A lease belongs to the id of its executor. A successor dials under that id and names in Hello
//! the leases that the executor held, as the executor itself does after a lost connection. The
//! leader sees no difference.

use std::fmt;
use std::time::Duration;

use prost::Message as _;

use super::context::{RunContext, RunName};
use crate::pb;
use crate::time::UnixMillis;

/// An attempt whose work goes on while it has no executor. A process that has the
/// claim can become its executor.
///
/// Displays as one line of ASCII, to be kept beside the work. [`Claim::parse`] reads that line. See
/// [`ExecutorBuilder::take_up`](super::ExecutorBuilder::take_up).
#[derive(Clone, Debug, PartialEq)]
pub struct Claim {
    pub(super) executor_id: String,
    pub(super) run: RunName,
    pub(super) fencing_token: u64,
    pub(super) deadline: UnixMillis,
    /// The grant without its payload and its parameters.
    pub(super) grant: pb::Grant,
}

impl Claim {
    pub(super) fn of(run: &RunContext, executor_id: &str, run_id: u64) -> Self {
        let grant = pb::Grant {
            run_id,
            run: run.run.to_string(),
            attempt: run.attempt,
            max_attempts: run.max_attempts,
            idempotency_key: run.idempotency_key.clone(),
            period_key: Some(run.period_key())
                .filter(|key| *key != run.idempotency_key)
                .unwrap_or_default()
                .to_owned(),
            nominal_unix_ms: run.nominal_time.0,
            scheduled_unix_ms: run.scheduled_time.0,
            window_start_unix_ms: run.window_start.0,
            merged_count: run.merged_count,
            item: run.item.clone().unwrap_or_default(),
            manual: run.manual,
            backfill: run.backfill,
            trace_parent: run.trace_parent.clone(),
            lease_duration_ms: u64::try_from(run.lease.as_millis()).unwrap_or(u64::MAX),
            ..Default::default()
        };
        Self {
            executor_id: executor_id.to_owned(),
            run: run.run.clone(),
            fencing_token: run.fencing_token,
            deadline: UnixMillis::now().after(run.time_left()),
            grant,
        }
    }

    /// Reads the line that a claim displays. `None` if the text is no claim.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(':');
        let executor_id = parts.next().filter(|id| !id.is_empty())?.to_owned();
        let fencing_token = parts.next()?.parse().ok()?;
        let deadline = UnixMillis(parts.next()?.parse().ok()?);
        let grant = pb::Grant::decode(&*bytes(parts.next()?)?).ok()?;
        let run = RunName::parse(grant.run.clone())?;
        parts.next().is_none().then_some(Self { executor_id, run, fencing_token, deadline, grant })
    }

    /// The executor that began the attempt.
    #[must_use]
    pub fn executor_id(&self) -> &str {
        &self.executor_id
    }

    /// The run that the attempt belongs to.
    #[must_use]
    pub fn run(&self) -> &RunName {
        &self.run
    }

    /// Returns true if this attempt was the last one of `run`. Another cluster, or one that was set up anew,
    /// may have another run of that name.
    #[must_use]
    pub fn is_of(&self, run: &pb::Run) -> bool {
        // In a cluster with a key, the name of the account stands before the id.
        let executor = run.executor.split_once('/').map_or(run.executor.as_str(), |(_, id)| id);
        let known = (run.idempotency_key.as_str(), executor, run.fencing_token);
        known == (self.grant.idempotency_key.as_str(), self.executor_id.as_str(), self.fencing_token)
    }

    /// The time until the attempt times out, by the clock of this machine.
    pub(super) fn time_left(&self) -> Duration {
        let millis = self.deadline.0.saturating_sub(UnixMillis::now().0);
        Duration::from_millis(u64::try_from(millis).unwrap_or(0))
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}:", self.executor_id, self.fencing_token, self.deadline.0)?;
        self.grant.encode_to_vec().iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

fn bytes(hex: &str) -> Option<Vec<u8>> {
    let pairs = hex.as_bytes().chunks(2);
    pairs.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_read_as_it_was_written() {
        let name = RunName::parse("namespaces/n/schedules/s/runs/r".to_owned()).unwrap();
        let mut run = RunContext::for_trial(name, "a payload");
        (run.attempt, run.fencing_token) = (3, 77);
        let claim = Claim::of(&run, "01J", 7);
        assert_eq!(Claim::parse(&claim.to_string()), Some(claim.clone()));
        assert_eq!((claim.executor_id(), claim.run().schedule(), claim.grant.attempt), ("01J", "s", 3));
        assert!(claim.time_left() > Duration::from_secs(3000));
        let known = pb::Run {
            idempotency_key: run.idempotency_key.clone(),
            executor: "01J".to_owned(),
            fencing_token: 77,
            ..Default::default()
        };
        assert!(claim.is_of(&known));
        assert!(
            claim.is_of(&pb::Run { executor: format!("jobs/{}", known.executor), ..known.clone() }),
            "of an account"
        );
        assert!(!claim.is_of(&pb::Run { fencing_token: 78, ..known.clone() }), "a later attempt");
        assert!(!claim.is_of(&pb::Run { idempotency_key: "other".to_owned(), ..known }), "another cluster");
        for text in ["", "01J", "01J:7:8:zz", "01J:7:8:", &format!("{claim}:"), &claim.to_string()[1..9]] {
            assert_eq!(Claim::parse(text), None, "{text}");
        }
    }
}
