//! Decides whether an executor fits a run. Dispatch and diagnosis both ask here, so they agree.

use std::collections::BTreeMap;
use std::ops::Deref;

use belfry_core::each::Taker;
use belfry_core::owner::Claim;

/// The abilities that an executor has declared. `T` is the caller's string type.
pub struct Abilities<'a, T> {
    /// Its pool.
    pub pool: &'a T,
    /// Its handlers, sorted.
    pub handlers: &'a [T],
    /// Its labels.
    pub labels: &'a BTreeMap<T, T>,
    /// The namespaces whose runs it takes, sorted. Empty: all.
    pub namespaces: &'a [T],
    /// True if it passes parameters on to its handlers.
    pub takes_params: bool,
    /// True if it passes items on to its handlers.
    pub knows_items: bool,
    /// Its name, if that stays the same across restarts.
    pub fixed_name: Option<&'a str>,
    /// The owner that it declares. Empty: none.
    pub owner: &'a str,
    /// The schedules that it declares with a timing, sorted, if the caller knows them.
    pub timed: Option<&'a [T]>,
}

/// The abilities that a run asks for.
pub struct Wanted<'a, T> {
    /// Its pool.
    pub pool: &'a T,
    /// Its handler.
    pub handler: &'a T,
    /// The labels that an executor must have.
    pub labels: &'a BTreeMap<T, T>,
    /// Its namespace, or `None` for one that no executor names. Then only executors that take all namespaces fit.
    pub namespace: Option<&'a str>,
    /// True if it has parameters.
    pub has_params: bool,
    /// The executors that its item allows.
    pub taker: &'a Taker,
    /// The executors that its owner allows.
    pub claim: Option<&'a Claim>,
}

/// The first thing that an executor lacks. A greater value is nearer to a fit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Fit {
    /// It is of another pool or service, lacks the handler, or cannot pass parameters to it.
    OtherHandler,
    /// It lacks a label, or may not take the item.
    OtherLabels,
    /// It takes only runs of other namespaces.
    OtherNamespace,
    /// It can take the run.
    Fits,
}

impl<T: Ord + Deref<Target = str>> Abilities<'_, T> {
    /// Compares the executor with a run, regardless of its free slots.
    pub fn fit(&self, run: &Wanted<'_, T>) -> Fit {
        let has_labels = || run.labels.iter().all(|(key, value)| self.labels.get(key) == Some(value));
        if self.pool != run.pool
            || self.handlers.binary_search(run.handler).is_err()
            || (run.has_params && !self.takes_params)
            || run.claim.is_some_and(|claim| !self.meets(claim))
        {
            Fit::OtherHandler
        } else if !has_labels() || !run.taker.admits(self.knows_items, self.fixed_name) {
            Fit::OtherLabels
        } else if !self.takes(run.namespace) {
            Fit::OtherNamespace
        } else {
            Fit::Fits
        }
    }

    fn meets(&self, Claim { owner, names }: &Claim) -> bool {
        let has_name =
            |timed: &[T]| names.iter().any(|name| timed.binary_search_by(|it| (**it).cmp(name)).is_ok());
        self.owner == owner && (names.is_empty() || self.timed.is_none_or(has_name))
    }

    pub(crate) fn takes(&self, namespace: Option<&str>) -> bool {
        self.namespaces.is_empty()
            || self.namespaces.binary_search_by_key(&namespace, |named| Some(named)).is_ok()
    }
}
