//! The changes of callers, and the part of them that each namespace keeps.
//!
//! - NOTED-1: changes of the cluster itself have a budget of their own, which callers share. So no editor of a
//!   namespace pushes them out.
//! - NOTED-2: triggers have a budget of their own, and so do the changes of one-offs. Programs make those by the
//!   thousand, and push out no change of a standing schedule.
//! - NOTED-3: within the share of a namespace, the caller with the most changes gives way. So a program that keeps a
//!   schedule for each customer pushes out no change of a person.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use arcstr::ArcStr;

use super::table::Table;
use crate::data::change::Change;

/// The changes that are kept.
#[derive(Clone, Default)]
pub(crate) struct Noted {
    by_sequence: Table<u64, Change>,
    of_namespaces: Budget,
    of_triggers: Budget,
    of_one_offs: Budget,
    of_cluster: Budget,
}

/// Changes that count against one limit.
#[derive(Clone, Default)]
pub(crate) struct Budget {
    pub(crate) bytes: u64,
    /// Parts by namespace and caller. Changes of the cluster have the empty namespace. No part and no map is empty.
    pub(crate) parts: BTreeMap<ArcStr, BTreeMap<ArcStr, CallerChanges>>,
}

/// The changes of one caller in one namespace.
#[derive(Clone, Default)]
pub(crate) struct CallerChanges {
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

    pub(crate) fn budgets(&self) -> [&Budget; 4] {
        [&self.of_namespaces, &self.of_triggers, &self.of_one_offs, &self.of_cluster]
    }

    /// The sequences of a namespace's changes before a sequence, the newest first. Those of one-offs are included on request.
    pub(crate) fn sequences_in(
        &self,
        namespace: &str,
        with_one_offs: bool,
        before: u64,
    ) -> impl Iterator<Item = u64> + use<'_> {
        let budgets =
            [Some(&self.of_namespaces), Some(&self.of_triggers), with_one_offs.then_some(&self.of_one_offs)];
        let parts = budgets.into_iter().flatten().filter_map(|budget| budget.parts.get(namespace));
        let mut lists: Vec<_> =
            parts.flat_map(BTreeMap::values).map(|part| part.sequences.range(..before)).collect();
        let mut heads: BinaryHeap<_> = lists
            .iter_mut()
            .enumerate()
            .filter_map(|(place, list)| Some((*list.next_back()?, place)))
            .collect();
        std::iter::from_fn(move || {
            let (sequence, place) = heads.pop()?;
            heads.extend(lists[place].next_back().map(|next| (*next, place)));
            Some(sequence)
        })
    }

    /// Adds a change. Gives the one that had the sequence before.
    pub(crate) fn insert(&mut self, sequence: u64, change: Change) -> Option<Change> {
        let replaced = self.remove(sequence);
        let (budget, name) = self.budget_of(&change);
        if !budget.parts.contains_key(name) {
            budget.parts.insert(name.into(), BTreeMap::new());
        }
        let parts = budget.parts.get_mut(name).expect("it was just added");
        let part = parts.entry(change.note.caller.clone()).or_default();
        budget.bytes += change.weight_bytes();
        part.bytes += change.weight_bytes();
        part.former_bytes += change.former_bytes();
        part.sequences.insert(sequence);
        part.formers.extend(change.former.as_ref().map(|_| sequence));
        self.by_sequence.insert(sequence, change);
        replaced
    }

    pub(crate) fn remove(&mut self, sequence: u64) -> Option<Change> {
        let change = self.by_sequence.remove(&sequence)?;
        let (budget, name) = self.budget_of(&change);
        let parts = budget.parts.get_mut(name).expect("every change is in its part");
        let part = parts.get_mut(&change.note.caller).expect("every change is in its part");
        budget.bytes -= change.weight_bytes();
        part.bytes -= change.weight_bytes();
        part.former_bytes -= change.former_bytes();
        part.sequences.remove(&sequence);
        part.formers.remove(&sequence);
        if part.sequences.is_empty() {
            parts.remove(&change.note.caller);
        }
        if parts.is_empty() {
            budget.parts.remove(name);
        }
        Some(change)
    }

    /// The budget of a change, and its namespace there (NOTED-1, NOTED-2).
    fn budget_of<'c>(&mut self, change: &'c Change) -> (&mut Budget, &'c str) {
        match change.namespace() {
            Some(namespace) if change.is_of_one_off => (&mut self.of_one_offs, namespace),
            Some(namespace) if change.note.method == "TriggerSchedule" => (&mut self.of_triggers, namespace),
            Some(namespace) => (&mut self.of_namespaces, namespace),
            None => (&mut self.of_cluster, ""),
        }
    }
}
