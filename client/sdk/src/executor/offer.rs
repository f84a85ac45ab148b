//! An offer that this executor can carry out. A grant makes one for its own run, and one for each sibling.

use std::mem::take;
use std::sync::Arc;

use super::context::RunName;
use super::handler::AnyHandler;
use super::recent::Attempt;
use crate::pb;
use crate::time::UnixMillis;

/// The offer of one run.
pub(super) struct Offer {
    pub(super) run_id: u64,
    pub(super) run: RunName,
    pub(super) idempotency_key: String,
    /// Empty if it equals the idempotency key.
    pub(super) period_key: String,
    pub(super) nominal_time: UnixMillis,
    pub(super) scheduled_time: UnixMillis,
    pub(super) window_start: UnixMillis,
    pub(super) terms: Arc<Terms>,
}

/// The part that the offers of one grant share.
pub(super) struct Terms {
    pub(super) handler: Arc<dyn AnyHandler>,
    /// The grant after [`take_runs`].
    pub(super) grant: pb::Grant,
}

impl Offer {
    /// Makes the offer of a run. Returns its name if that is not the name of a run.
    pub(super) fn new(own: pb::Sibling, terms: Arc<Terms>) -> Result<Self, String> {
        Ok(Self {
            run_id: own.run_id,
            run: RunName::of(own.run)?,
            idempotency_key: own.idempotency_key,
            period_key: own.period_key,
            nominal_time: UnixMillis(own.nominal_unix_ms),
            scheduled_time: UnixMillis(own.scheduled_unix_ms),
            window_start: UnixMillis(own.window_start_unix_ms),
            terms,
        })
    }

    /// Makes the offer of a grant's own run.
    pub(super) fn single(mut grant: pb::Grant, handler: Arc<dyn AnyHandler>) -> Result<Self, String> {
        let own = take_own(&mut grant);
        Self::new(own, Arc::new(Terms { handler, grant }))
    }

    pub(super) fn attempt(&self) -> Attempt {
        Attempt::new(self.run_id, &self.run, self.terms.grant.attempt)
    }
}

/// Takes all runs out of a grant, its own first.
pub(super) fn take_runs(grant: &mut pb::Grant) -> impl Iterator<Item = pb::Sibling> + use<> {
    std::iter::once(take_own(grant)).chain(take(&mut grant.siblings))
}

fn take_own(grant: &mut pb::Grant) -> pb::Sibling {
    pb::Sibling {
        run_id: take(&mut grant.run_id),
        run: take(&mut grant.run),
        idempotency_key: take(&mut grant.idempotency_key),
        period_key: take(&mut grant.period_key),
        nominal_unix_ms: take(&mut grant.nominal_unix_ms),
        scheduled_unix_ms: take(&mut grant.scheduled_unix_ms),
        window_start_unix_ms: take(&mut grant.window_start_unix_ms),
    }
}
