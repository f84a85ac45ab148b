//! Counts the causes for metrics.

use std::collections::{BTreeMap, BTreeSet};

use belfry_proto::v1::concern::Cause;

use super::{Facts, judge};
use crate::names;

/// The labels of one count.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CauseLabels {
    /// The namespace. Empty for a cause of the cluster.
    pub namespace: String,
    /// The cause.
    pub cause: Cause,
    /// False if it can wait until the morning.
    pub is_urgent: bool,
}

/// The number of schedules with each cause. Items count as their schedule. A cause without schedules counts its subjects,
/// such as nodes or channels.
pub fn counts(facts: &Facts) -> BTreeMap<CauseLabels, u64> {
    let mut all = BTreeMap::<CauseLabels, BTreeSet<String>>::new();
    for (problem, affected) in judge::judge(facts) {
        let mut subjects: Vec<_> = affected.declared().into_iter().map(str::to_owned).collect();
        if subjects.is_empty() {
            subjects.push(problem.subject());
        }
        for subject in subjects {
            let namespace =
                if subject.starts_with("namespaces/") { names::namespace_of(&subject) } else { "" };
            let counted = CauseLabels {
                namespace: namespace.to_owned(),
                cause: problem.cause(),
                is_urgent: !problem.can_wait(),
            };
            all.entry(counted).or_default().insert(subject);
        }
    }
    all.into_iter().map(|(counted, subjects)| (counted, subjects.len() as u64)).collect()
}
