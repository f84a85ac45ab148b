//! Finds the hosts whose crontabs and timers were taken over, and that are not safe.

use std::collections::{BTreeMap, BTreeSet};

use belfry_proto::v1 as pb;

use crate::steps::advice;
use crate::words::clipped;
use crate::{items, names};

/// The label by which `belfry-cron.service` names its host.
pub(crate) const HOST_LABEL: &str = "cron-host";

/// The hosts of a namespace that have one fault.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct UnsafeHosts {
    namespace: String,
    fault: HostFault,
    hosts: BTreeSet<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum HostFault {
    /// Callers need no token, so each local user can run commands as the users of the jobs.
    NoKey,
    /// Two executors of one pool have its name.
    Twice,
}

impl UnsafeHosts {
    /// Judges the executors of the namespaces that `sees` accepts. `is_open` is true if callers need no token.
    pub fn among(executors: &[pb::ExecutorStatus], is_open: bool, sees: impl Fn(&str) -> bool) -> Vec<Self> {
        let (mut seen, mut all) = (BTreeSet::new(), BTreeMap::<_, BTreeSet<_>>::new());
        for executor in executors.iter().filter(|it| !it.draining) {
            let Some(host) = executor.labels.get(HOST_LABEL) else { continue };
            let usual = executor.namespaces.is_empty().then_some("default");
            for namespace in executor.namespaces.iter().map(String::as_str).chain(usual).filter(|it| sees(it))
            {
                let is_twice = !seen.insert((namespace, &executor.pool, host));
                for fault in is_open
                    .then_some(HostFault::NoKey)
                    .into_iter()
                    .chain(is_twice.then_some(HostFault::Twice))
                {
                    all.entry((namespace, fault)).or_default().insert(clipped(host));
                }
            }
        }
        all.into_iter()
            .map(|((namespace, fault), hosts)| Self { namespace: namespace.to_owned(), fault, hosts })
            .collect()
    }

    pub(super) fn subject(&self) -> String {
        names::namespace_name(&self.namespace)
    }

    pub(super) fn title(&self) -> String {
        format!("Hosts of {}", self.namespace)
    }

    /// The state on its card.
    pub(super) fn state(&self) -> &'static str {
        match self.fault {
            HostFault::NoKey => "No key",
            HostFault::Twice => "Same name",
        }
    }

    pub(super) fn text(&self) -> String {
        let hosts = items::listed(self.hosts.iter().map(String::as_str));
        match self.fault {
            HostFault::NoKey => format!(
                "The cluster asks for no token, so every user of {hosts} can run commands as the users of its cron jobs"
            ),
            HostFault::Twice => format!(
                "Two executors in the namespace {} are called {hosts}, so cron jobs may run on the wrong host",
                self.namespace
            ),
        }
    }

    pub(super) fn steps(&self) -> Vec<pb::Step> {
        match self.fault {
            HostFault::NoKey => vec![
                advice(
                    "If the package's node is alone, secure it on its host. Other clients then need a token",
                    "sudo /usr/lib/belfry/secure",
                ),
                advice("Otherwise follow \"Secure a running cluster\" in the manual", ""),
            ],
            HostFault::Twice => vec![
                advice("Find the copy", "belfry executor list -o wide"),
                advice("Give the copy another name with `hostnamectl`, and restart belfry-cron there", ""),
            ],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn executor(host: &str, namespace: &str) -> pb::ExecutorStatus {
        let labels = [(HOST_LABEL.to_owned(), host.to_owned())].into();
        pb::ExecutorStatus { labels, namespaces: vec![namespace.to_owned()], ..Default::default() }
    }

    fn faults(executors: &[pb::ExecutorStatus], is_open: bool) -> Vec<(String, HostFault, usize)> {
        let all = UnsafeHosts::among(executors, is_open, |namespace| namespace != "hidden");
        all.into_iter().map(|it| (it.namespace, it.fault, it.hosts.len())).collect()
    }

    #[test]
    fn a_name_counts_within_its_namespace() {
        let draining = pb::ExecutorStatus { draining: true, ..executor("a", "shop") };
        let mut all = vec![executor("a", "shop"), executor("a", "books"), executor("b", "shop"), draining];
        all.extend([executor("a", "hidden"), executor("a", "hidden")]);
        assert_eq!(faults(&all, false), []);
        all.push(executor("a", "books"));
        assert_eq!(faults(&all, false), [("books".to_owned(), HostFault::Twice, 1)]);
    }

    #[test]
    fn a_cluster_without_a_key_is_named_once_for_all_hosts() {
        assert_eq!(faults(&[pb::ExecutorStatus::default()], true), []);
        let all = [executor("a", "cron"), executor("b", "cron")];
        assert_eq!(faults(&all, true), [("cron".to_owned(), HostFault::NoKey, 2)]);
    }
}
