//! An executor as the dispatcher sees it.

use std::collections::{BTreeMap, BTreeSet};

use arcstr::ArcStr;

use belfry_core::RunId;
use belfry_diagnosis::fit::{Abilities, Fit, Wanted};
use belfry_proto::v1 as pb;

use super::lanes::Demand;
use super::offers::MessageNo;
use super::ready::{Extras, Need};

/// One stream of one executor. A new stream is a new session.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct SessionId(pub(crate) u64);

/// A connected executor and its free room.
#[derive(Clone, Debug)]
pub(crate) struct Executor {
    pub(crate) executor_id: ArcStr,
    pub(crate) display_name: String,
    pub(crate) version: String,
    pub(crate) pool: ArcStr,
    pub(crate) handlers: Vec<ArcStr>,
    pub(crate) labels: BTreeMap<ArcStr, ArcStr>,
    /// True if it passes parameters on to its handlers.
    pub(crate) takes_params: bool,
    /// True if it reads the siblings of a grant.
    pub(crate) takes_siblings: bool,
    /// The namespaces whose runs it takes. Empty: all.
    pub(crate) namespaces: Vec<ArcStr>,
    pub(crate) knows_items: bool,
    pub(crate) has_fixed_name: bool,
    /// The owner that it declares. Empty: none.
    pub(crate) owner: String,
    /// The schedules that it declares with a timing, sorted.
    pub(crate) timed: Vec<ArcStr>,
    /// The reason why it may begin no runs. Empty if it may.
    pub(crate) refusal: String,
    pub(crate) slots: u32,
    pub(crate) credits: u32,
    pub(crate) draining: bool,
    /// Handlers with fewer slots than the executor.
    limited: BTreeMap<ArcStr, Limited>,
    /// The last message that offered runs to this executor.
    pub(super) last_message: Option<MessageNo>,
    /// The credit under which the pool lists this executor. `None` if it is not listed.
    pub(super) listed: Option<u32>,
}

/// A handler with slots of its own, and the runs that it was offered or works on.
#[derive(Clone, Debug)]
struct Limited {
    slots: u32,
    runs: BTreeSet<RunId>,
}

impl Executor {
    pub(crate) fn new(
        executor_id: ArcStr,
        display_name: String,
        version: String,
        pool: ArcStr,
        handlers: BTreeSet<ArcStr>,
        slots: u32,
    ) -> Self {
        Self {
            executor_id,
            display_name,
            version,
            pool,
            handlers: handlers.into_iter().collect(),
            labels: BTreeMap::new(),
            takes_params: false,
            takes_siblings: false,
            namespaces: Vec::new(),
            knows_items: false,
            has_fixed_name: false,
            owner: String::new(),
            timed: Vec::new(),
            refusal: String::new(),
            slots,
            credits: 0,
            draining: false,
            limited: BTreeMap::new(),
            last_message: None,
            listed: None,
        }
    }

    /// Adds the labels that selectors are compared with.
    pub(crate) fn with_labels(mut self, labels: BTreeMap<ArcStr, ArcStr>) -> Self {
        self.labels = labels;
        self
    }

    /// Limits the executor to the runs of these namespaces, if there are any.
    pub(crate) fn with_namespaces(mut self, namespaces: BTreeSet<ArcStr>) -> Self {
        self.namespaces = namespaces.into_iter().collect();
        self
    }

    /// The executor as the API shows it.
    pub(crate) fn status(&self) -> pb::ExecutorStatus {
        pb::ExecutorStatus {
            executor_id: self.executor_id.to_string(),
            display_name: self.display_name.clone(),
            pool: self.pool.to_string(),
            handlers: self.handlers.iter().map(ToString::to_string).collect(),
            slots: self.slots,
            credits: self.credits,
            running: 0,
            version: self.version.clone(),
            draining: self.draining,
            labels: self.labels.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect(),
            handler_slots: self.handler_slots().collect(),
            takes_params: self.takes_params,
            namespaces: self.namespaces.iter().map(ToString::to_string).collect(),
            knows_items: self.knows_items,
            has_fixed_name: self.has_fixed_name,
            refusal: self.refusal.clone(),
            owner: self.owner.clone(),
        }
    }

    /// Adds handlers with slots of their own.
    pub(crate) fn with_handler_slots(mut self, handler_slots: BTreeMap<ArcStr, u32>) -> Self {
        let limited = |(handler, slots)| (handler, Limited { slots, runs: BTreeSet::new() });
        self.limited = handler_slots.into_iter().map(limited).collect();
        self
    }

    /// Handlers with slots of their own, and their number of slots.
    fn handler_slots(&self) -> impl Iterator<Item = (String, u32)> + '_ {
        self.limited.iter().map(|(handler, limited)| (handler.to_string(), limited.slots))
    }

    /// The number of runs of a handler that the executor takes now.
    pub(super) fn room_for(&self, handler: &str) -> u32 {
        if self.draining {
            return 0;
        }
        let limited = self.limited.get(handler);
        let free = limited.map_or(u32::MAX, |limited| limited.slots.saturating_sub(count(&limited.runs)));
        self.credits.min(free)
    }

    /// Compares the executor with the runs of a need. `None` stands for the namespaces that no executor names.
    pub(super) fn fit(&self, need: &Need, namespace: Option<&str>) -> Fit {
        let abilities = Abilities {
            pool: &self.pool,
            handlers: &self.handlers,
            labels: &self.labels,
            namespaces: &self.namespaces,
            takes_params: self.takes_params,
            knows_items: self.knows_items,
            fixed_name: self.has_fixed_name.then_some(&self.display_name),
            owner: &self.owner,
            timed: Some(&self.timed),
        };
        let Need { pool, handler, extras } = need;
        let Extras { selector: labels, has_params, taker, claim } = &**extras;
        abilities.fit(&Wanted {
            pool,
            handler,
            labels,
            namespace,
            has_params: *has_params,
            taker,
            claim: claim.as_ref(),
        })
    }

    /// True if the executor can run this demand, regardless of free slots.
    pub(super) fn fits(&self, demand: &Demand) -> bool {
        !self.draining && self.fit(&demand.need, demand.namespace.as_deref()) == Fit::Fits
    }

    /// Counts an offered run against the slots of its handler, if it has slots of its own.
    pub(super) fn take(&mut self, run: RunId, handler: &str) {
        if let Some(limited) = self.limited.get_mut(handler) {
            limited.runs.insert(run);
        }
    }

    /// Removes runs that the executor does not hold any more. Returns true if this frees a slot of a handler.
    pub(super) fn release<'a>(&mut self, runs: impl IntoIterator<Item = &'a RunId>) -> bool {
        if self.limited.is_empty() {
            return false;
        }
        let mut released = false;
        for run in runs {
            for limited in self.limited.values_mut() {
                released |= limited.runs.remove(run);
            }
        }
        released
    }
}

/// The size of a set as `u32`. No set here comes near the limit.
pub(super) fn count<T>(set: &BTreeSet<T>) -> u32 {
    u32::try_from(set.len()).unwrap_or(u32::MAX)
}
