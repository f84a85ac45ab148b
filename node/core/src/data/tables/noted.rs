//! The changes of callers, and the part of them that each namespace keeps.
//!
//! - NOTED-1: changes of the cluster itself have a budget of their own, which callers share. So no editor of a
//!   namespace pushes them out.

use std::collections::{BTreeMap, BTreeSet};

use arcstr::ArcStr;

use super::table::Table;
use crate::data::change::Change;

/// The changes that are kept.
#[derive(Clone, Default)]
pub(crate) struct Noted {
    by_sequence: Table<u64, Change>,
    of_namespaces: Budget,
    of_cluster: Budget,
    /// The changes that dropped settings, by resource.
    dropping: BTreeSet<(ArcStr, u64)>,
}

/// Changes that count against one limit.
#[derive(Clone, Default)]
pub(crate) struct Budget {
    pub(crate) bytes: u64,
    /// Parts by namespace, or by caller for changes of the cluster. No part is empty.
    pub(crate) parts: BTreeMap<ArcStr, Part>,
}

/// The changes of one namespace or caller.
#[derive(Clone, Default)]
pub(crate) struct Part {
    pub(crate) bytes: u64,
    pub(crate) sequences: BTreeSet<u64>,
    /// The bytes of the former definitions, which `bytes` includes.
    pub(crate) former_bytes: u64,
    /// Sequences of the changes that have a former definition.
    pub(crate) formers: BTreeSet<u64>,
}

impl Noted {
    pub(crate) fn all(&self) -> &Table<u64, Change> {
        &self.by_sequence
    }

    pub(crate) fn budgets(&self) -> [&Budget; 2] {
        [&self.of_namespaces, &self.of_cluster]
    }

    /// The changes that dropped settings, in order of their resources from `first` on, and then oldest first.
    pub(crate) fn dropping(&self, first: ArcStr) -> impl Iterator<Item = &Change> {
        self.dropping.range((first, 0)..).filter_map(|(_, sequence)| self.by_sequence.get(sequence))
    }

    /// Adds a change. Gives the one that had the sequence before.
    pub(crate) fn insert(&mut self, sequence: u64, change: Change) -> Option<Change> {
        let replaced = self.remove(sequence);
        let (budget, name) = self.budget_of(&change);
        let part = match budget.parts.get_mut(name) {
            Some(part) => part,
            None => budget.parts.entry(name.into()).or_default(),
        };
        budget.bytes += change.weight_bytes();
        part.bytes += change.weight_bytes();
        part.former_bytes += change.former_bytes();
        part.sequences.insert(sequence);
        part.formers.extend(change.former.as_ref().map(|_| sequence));
        if !change.note.dropped.is_empty() {
            self.dropping.insert((change.note.resource.clone(), sequence));
        }
        self.by_sequence.insert(sequence, change);
        replaced
    }

    pub(crate) fn remove(&mut self, sequence: u64) -> Option<Change> {
        let change = self.by_sequence.remove(&sequence)?;
        let (budget, name) = self.budget_of(&change);
        let part = budget.parts.get_mut(name).expect("every change is in its part");
        budget.bytes -= change.weight_bytes();
        part.bytes -= change.weight_bytes();
        part.former_bytes -= change.former_bytes();
        part.sequences.remove(&sequence);
        part.formers.remove(&sequence);
        if part.sequences.is_empty() {
            budget.parts.remove(name);
        }
        if !change.note.dropped.is_empty() {
            self.dropping.remove(&(change.note.resource.clone(), sequence));
        }
        Some(change)
    }

    /// The budget of a change, and the name of its part (NOTED-1).
    fn budget_of<'c>(&mut self, change: &'c Change) -> (&mut Budget, &'c str) {
        match change.namespace() {
            Some(namespace) => (&mut self.of_namespaces, namespace),
            None => (&mut self.of_cluster, &change.note.caller),
        }
    }
}
