//! Explains why a run waits, by asking the same gates that let runs go.

use std::time::Duration;

use belfry_core::RunId;
use belfry_core::each::Taker;
use belfry_diagnosis::fit::Fit;
use belfry_proto::v1::fact::Wait;
use tokio::time::Instant;

use super::executor::SessionId;
use super::{Dispatch, Extras, Ledger, Need, Stage};

/// The reason of a wait. "It" followed by `text` makes a sentence.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct WaitExplanation {
    pub(crate) text: String,
    pub(crate) wait: Wait,
    pub(crate) need: Need,
}

/// The reason why a run waits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Waiting {
    /// An executor was offered the run and has not begun it yet.
    Offered { session: SessionId },
    /// The end of a back-off, of a retry's delay or of a spread has not come.
    BackOff { until: Instant },
    /// The catch-up budget is used up.
    Budget { until: Option<Instant> },
    /// The pool is paused.
    PoolPaused,
    /// All slots of the pool are in use.
    PoolFull { in_use: u32, slots: u32 },
    /// The rate of the pool is used up.
    PoolRate { until: Option<Instant> },
    /// The namespace has as many runs as it may.
    NamespaceFull { in_use: u32, max: u32 },
    /// No executor of the pool has the handler.
    NoExecutorWithHandler,
    /// No executor with the handler has the labels. `others` have the handler.
    NoExecutorWithLabels { others: usize },
    /// `others` have the handler and the labels, and take only runs of other namespaces.
    NoExecutorOfNamespace { others: usize },
    /// No fitting executor has room. About `ahead` similar runs go first.
    NoCredit { ahead: usize },
}

impl Waiting {
    /// The reason as part of a sentence: "it waits …", or "it is offered …". `need` belongs to the run;
    /// `name` names the executor of a session.
    pub(crate) fn in_words(&self, need: &Need, now: Instant, name: impl Fn(SessionId) -> String) -> String {
        let Need { pool, handler, extras } = need;
        let Extras { selector, has_params, taker, claim } = &**extras;
        let within = |until: Instant| {
            belfry_timing::format_duration(Duration::from_secs(
                until.saturating_duration_since(now).as_secs().max(1),
            ))
        };
        if let (Waiting::NoExecutorWithHandler | Waiting::NoExecutorWithLabels { .. }, Taker::Named(host)) =
            (self, taker)
        {
            return format!(
                "waits for executor {host} of pool {pool}: it is not connected, or does not match"
            );
        }
        match self {
            Waiting::Offered { session } => format!("is offered to {} right now", name(*session)),
            Waiting::BackOff { until } => format!("waits out a back-off of {} more", within(*until)),
            Waiting::Budget { until: Some(until) } => {
                format!(
                    "waits {} more for the catch-up budget (dispatch.catch_up_starts_per_second)",
                    within(*until)
                )
            }
            Waiting::Budget { until: None } => "waits for the catch-up budget".to_owned(),
            Waiting::PoolPaused => format!("waits for its pool {pool}, which is paused"),
            Waiting::PoolFull { in_use, slots } => {
                format!("waits for a slot of its pool {pool}: {in_use} of {slots} are in use")
            }
            Waiting::PoolRate { .. } => format!("waits for the rate of its pool {pool}"),
            Waiting::NamespaceFull { in_use, max } => {
                format!("waits for its namespace: {in_use} of {max} runs are running")
            }
            Waiting::NoExecutorWithHandler => {
                let params = if *has_params { belfry_diagnosis::words::TAKES_PARAMS } else { "" };
                let of = claim
                    .as_ref()
                    .map(|it| format!(" that declares it for {}", it.owner))
                    .unwrap_or_default();
                format!(
                    "waits for an executor of pool {pool} with handler {handler}{params}{of}: none is connected"
                )
            }
            Waiting::NoExecutorWithLabels { others } => {
                let mut labels: Vec<_> =
                    selector.iter().map(|(key, value)| format!("{key}={value}")).collect();
                labels.extend((*taker != Taker::Any).then(|| "a release that supports items".to_owned()));
                format!(
                    "waits for an executor of pool {pool} with handler {handler} and {}: none is connected, but {others} with other \
                     labels",
                    labels.join(",")
                )
            }
            Waiting::NoExecutorOfNamespace { others } => format!(
                "waits for an executor of pool {pool} that takes runs of its namespace: none is connected, but {others} for \
                 other namespaces"
            ),
            Waiting::NoCredit { ahead } => {
                format!("waits for an executor with a free slot, behind about {ahead} others like it")
            }
        }
    }

    /// The reason in the form of the API.
    pub(crate) fn on_the_wire(&self) -> Wait {
        match self {
            Waiting::Offered { .. } => Wait::Answer,
            Waiting::BackOff { .. } => Wait::BackOff,
            Waiting::Budget { .. } => Wait::CatchUpBudget,
            Waiting::PoolPaused => Wait::PausedPool,
            Waiting::PoolFull { .. } => Wait::PoolSlot,
            Waiting::PoolRate { .. } => Wait::PoolRate,
            Waiting::NamespaceFull { .. } => Wait::NamespaceSlot,
            Waiting::NoExecutorWithHandler => Wait::ExecutorWithHandler,
            Waiting::NoExecutorWithLabels { .. } => Wait::ExecutorWithLabels,
            Waiting::NoExecutorOfNamespace { .. } => Wait::ExecutorOfNamespace,
            Waiting::NoCredit { .. } => Wait::ExecutorSlot,
        }
    }

    /// The earliest time at which the run can go, if it is known.
    pub(super) fn until(&self) -> Option<Instant> {
        match self {
            Waiting::BackOff { until } => Some(*until),
            Waiting::Budget { until } | Waiting::PoolRate { until } => *until,
            Waiting::Offered { .. }
            | Waiting::PoolPaused
            | Waiting::PoolFull { .. }
            | Waiting::NamespaceFull { .. }
            | Waiting::NoExecutorWithHandler
            | Waiting::NoExecutorWithLabels { .. }
            | Waiting::NoExecutorOfNamespace { .. }
            | Waiting::NoCredit { .. } => None,
        }
    }
}

impl Dispatch {
    /// The need of a run that the dispatcher knows.
    pub(crate) fn need_of(&self, id: RunId) -> Option<&Need> {
        let lane = &self.lanes.lanes[self.runs.get(&id)?.lane];
        Some(&self.lanes.demands[lane.demand].need)
    }

    /// Explains why a run waits. Returns `None` if it does not wait here.
    pub(crate) fn why_waiting(&mut self, id: RunId, now: Instant, ledger: &impl Ledger) -> Option<Waiting> {
        let lane = &self.lanes.lanes[self.runs.get(&id)?.lane];
        let (pool, namespace) = (lane.pool, lane.namespace);
        // Forget the begins that were answered. Otherwise a free slot would seem to be in use.
        self.pool_free(pool, now, ledger);
        self.namespace_free(namespace, ledger);
        let run = self.runs.get(&id)?;
        let lane = &self.lanes.lanes[run.lane];
        match run.stage {
            Stage::Offered(message) => {
                return self.offers.session(message).map(|session| Waiting::Offered { session });
            }
            Stage::Delayed { until } => return Some(Waiting::BackOff { until }),
            Stage::Beginning => return None,
            Stage::Queued => {}
        }
        let pool = &self.lanes.pools[lane.pool];
        match &pool.gate.budget {
            Some(own) if lane.class.is_recovery() && self.open_part(own, now) == 0 => {
                return Some(Waiting::PoolRate { until: own.next_at(now) });
            }
            None if lane.class.is_recovery() && self.open_part(&self.budget, now) == 0 => {
                return Some(Waiting::Budget { until: self.budget.next_at(now) });
            }
            Some(_) | None => {}
        }
        let running = || ledger.running_in_pool(self.lanes.pools.key(lane.pool));
        if let Err(why) = pool.gate.free(now, running) {
            return Some(why);
        }
        let running = || ledger.running_in_namespace(self.lanes.namespaces.key(lane.namespace));
        if let Err(why) = self.lanes.namespaces[lane.namespace].free(running) {
            return Some(why);
        }
        let need = &self.lanes.demands[lane.demand].need;
        let namespace = self.lanes.namespaces.key(lane.namespace);
        let fits =
            || self.executors.values().filter(|it| !it.draining).map(|it| it.fit(need, Some(namespace)));
        let best = fits().max().unwrap_or(Fit::OtherHandler);
        let others = fits().filter(|fit| *fit == best).count();
        Some(match best {
            Fit::OtherHandler => Waiting::NoExecutorWithHandler,
            Fit::OtherLabels => Waiting::NoExecutorWithLabels { others },
            Fit::OtherNamespace => Waiting::NoExecutorOfNamespace { others },
            Fit::Fits => Waiting::NoCredit { ahead: lane.queue.ahead_of(id, run.priority, run.since) },
        })
    }
}
