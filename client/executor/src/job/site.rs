//! The namespaces of Kubernetes in which an executor works, and the mirrors that all its runs share in each of them.
//!
//! - JOB-9: an executor with paired namespaces creates and follows the Jobs of a schedule only in the namespace of
//!   Kubernetes that is paired with the schedule's.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belfry_kube::api::Api;
use belfry_kube::mirror::Mirror;
use belfry_kube::objects::{Job, Pod, Warning};

/// One namespace of Kubernetes. Clones share the mirrors.
#[derive(Clone, Debug)]
pub(crate) struct Site {
    pub(crate) api: Api,
    pub(crate) namespace: String,
    /// All Jobs, also those that Belfry has not made.
    pub(crate) jobs: Mirror<Job>,
    /// The pods of all Jobs.
    pub(crate) pods: Mirror<Pod>,
    pub(super) warnings: Mirror<Warning>,
    pub(super) limits: Limits,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// The time for ending an attempt if no cancel sets it.
    pub(super) end_within: Duration,
    /// The time for which an obstacle may keep a Job from its first container.
    pub(super) start_timeout: Duration,
}

/// The namespaces of Kubernetes that schedules may use.
#[derive(Clone, Debug)]
pub(super) enum Scope {
    /// Every schedule may use each of them.
    Open(Vec<String>),
    /// Each namespace of Belfry has its own.
    Paired(BTreeMap<String, String>),
}

impl Site {
    pub(super) fn start(api: &Api, namespace: &str, limits: Limits) -> Self {
        Self {
            api: api.clone(),
            namespace: namespace.to_owned(),
            jobs: Mirror::start(api, namespace),
            pods: Mirror::start(api, namespace),
            warnings: Mirror::start(api, namespace),
            limits,
        }
    }
}

impl Scope {
    /// The namespaces of Kubernetes for the schedules of a namespace of Belfry.
    pub(super) fn of(&self, namespace: &str) -> &[String] {
        match self {
            Self::Open(all) => all,
            Self::Paired(pairs) => pairs.get(namespace).map(std::slice::from_ref).unwrap_or_default(),
        }
    }

    pub(super) fn all(&self) -> BTreeSet<&String> {
        match self {
            Self::Open(all) => all.iter().collect(),
            Self::Paired(pairs) => pairs.values().collect(),
        }
    }

    /// The ways in which the right to edit schedules reaches further than one team. `own` is the namespace of the
    /// executor's pod. `served` are the namespaces of Belfry whose runs it takes: all of them if it is empty.
    pub(super) fn risks(&self, own: Option<&String>, served: &[String]) -> Vec<String> {
        let mut risks = Vec::new();
        if let Self::Open(all) = self
            && served.len() != 1
        {
            let whose = if served.is_empty() { "every namespace".to_owned() } else { served.join(", ") };
            risks.push(format!(
                "schedules of {whose} may create Jobs in {} and read the Secrets there: --pair-namespace keeps teams apart",
                all.join(", ")
            ));
        }
        if let Some(own) = own.filter(|own| self.all().contains(own)) {
            risks.push(format!(
                "schedules may create Jobs in {own}, the namespace of this executor, and read the tokens and keys there: give Jobs other namespaces with --pair-namespace"
            ));
        }
        risks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_where_one_team_reaches_another_or_belfry_itself() {
        let names = |names: &[&str]| Vec::from_iter(names.iter().map(|name| (*name).to_owned()));
        let risks = |scope: &Scope, served: &[&str]| scope.risks(Some(&"belfry".to_owned()), &names(served));
        let open = Scope::Open(names(&["shop", "billing"]));
        assert!(
            risks(&open, &[])[0].starts_with("schedules of every namespace may create Jobs in shop, billing")
        );
        assert!(risks(&open, &["a", "b"])[0].starts_with("schedules of a, b may"));
        assert!(risks(&open, &["a"]).is_empty());
        let paired = |to: &str| Scope::Paired([("shop".to_owned(), to.to_owned())].into());
        assert!(risks(&paired("shop"), &["shop"]).is_empty());
        for scope in [paired("belfry"), Scope::Open(names(&["belfry"]))] {
            assert!(risks(&scope, &["shop"])[0].contains("in belfry, the namespace of this executor"));
        }
    }
}
