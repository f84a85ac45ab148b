//! `belfry kubernetes prepare`: the chart's hook.
//!
//! - PREPARE-1: a key that exists, or that the nodes use, is never replaced.
//! - PREPARE-2: members are removed while their pods still run, so that each step has a quorum. If that fails, the
//!   hook fails, and the StatefulSet keeps its pods.
//! - PREPARE-3: an upgrade that takes no pod away does not need a working cluster, because it may be the repair.
//! - PREPARE-4: a restore never stops nodes that run.

use belfry_kube::metadata::{Metadata, Object};
use belfry_sdk::pb;
use belfry_trust::ClusterKeys;
use clap::Args;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Namespace, Secret, cannot};
use crate::commands::Context;
use crate::exit::{Exit, Failure};
use crate::output::{prose, warning};

/// The port of the API in the chart.
const API_PORT: u16 = 7400;

#[derive(Debug, Args)]
pub(crate) struct PrepareArgs {
    /// Secret to make with a new cluster key, unless it exists.
    #[arg(long, value_name = "NAME")]
    key_secret: Option<String>,
    /// StatefulSet of the nodes.
    #[arg(long, value_name = "NAME")]
    stateful_set: Option<String>,
    /// Number of pods that the StatefulSet will have.
    #[arg(long, value_name = "N", requires = "stateful_set", value_parser = clap::value_parser!(u64).range(1..))]
    replicas: Option<u64>,
    /// The release restores a snapshot: fail if its nodes run.
    #[arg(long, requires = "stateful_set")]
    restore: bool,
}

pub(super) async fn run(context: &Context, namespace: &Namespace, args: &PrepareArgs) -> Result<(), Failure> {
    let set = match &args.stateful_set {
        Some(name) => {
            let set = namespace.api.get::<StatefulSet>(&namespace.name, name).await;
            set.map_err(|error| cannot(format_args!("read the StatefulSet {name}"), &error))?
        }
        None => None,
    };
    if args.restore && set.as_ref().is_some_and(|set| set.spec["replicas"] != 0) {
        let why =
            "backup.restore is set while the nodes run: remove the value, or uninstall the release first";
        return Err(Failure::new(Exit::Failed, why));
    }
    if let Some(secret) = &args.key_secret {
        provide_key(namespace, secret, set.as_ref()).await?;
    }
    let (Some(set), Some(replicas)) = (set, args.replicas) else { return Ok(()) };
    let name = &set.metadata.name;
    let pods = Pods { name, service: set.spec["serviceName"].as_str().unwrap_or_default(), replicas };
    let present = set.spec["replicas"].as_u64().unwrap_or_default();
    if replicas < present {
        let subject = format!("cannot go from {present} to {replicas} nodes");
        return remove_surplus(context, &pods).await.map_err(|failure| failure.about(&subject));
    }
    // `kubectl scale` may have left members behind (PREPARE-3).
    if set.status["readyReplicas"].as_u64() > Some(0)
        && let Err(failure) = remove_surplus(context, &pods).await
    {
        warning(&format!("the members were not checked: {failure}"));
    }
    Ok(())
}

async fn provide_key(namespace: &Namespace, secret: &str, set: Option<&StatefulSet>) -> Result<(), Failure> {
    let running = set.filter(|set| set.spec["replicas"] != 0);
    let volumes = running.and_then(|set| set.spec["template"]["spec"]["volumes"].as_array());
    if volumes.is_some_and(|volumes| volumes.iter().any(|volume| volume["secret"]["secretName"] == secret)) {
        // The hook may create Secrets, and read none.
        let probe = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": secret}});
        if namespace.api.check::<Secret>(&namespace.name, &probe).await.is_ok() {
            let why = format!(
                "the Secret {secret} with the nodes' key is missing: create it again from your copy, or from `belfry key new`, which invalidates all tokens"
            );
            return Err(Failure::new(Exit::Failed, why));
        }
    }
    let is_new = namespace.create_secret(secret, "cluster.key", &ClusterKeys::generate().to_pem()).await?;
    prose(&format!(
        "the Secret {secret} {}",
        if is_new { "has a new cluster key" } else { "exists already" }
    ));
    Ok(())
}

async fn remove_surplus(context: &Context, pods: &Pods<'_>) -> Result<(), Failure> {
    // The Service also leads to nodes that were just removed.
    let staying =
        (0..pods.replicas).map(|ordinal| format!("{}-{ordinal}.{}:{API_PORT}", pods.name, pods.service));
    let client = context.client_of(staying)?;
    let members = client.list_members(pb::ListMembersRequest {}).await?.members;
    for member in pods.surplus(&members).map_err(|why| Failure::new(Exit::Failed, why))? {
        client
            .remove_member(pb::RemoveMemberRequest { node_id: member.node_id, validate_only: false })
            .await?;
        prose(&format!("removed the member at {}", member.peer_address));
    }
    Ok(())
}

#[derive(Deserialize)]
struct StatefulSet {
    metadata: Metadata,
    spec: Value,
    #[serde(default)]
    status: Value,
}

impl Object for StatefulSet {
    const API: &'static str = "/apis/apps/v1";
    const PLURAL: &'static str = "statefulsets";

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }
}

/// The pods of a StatefulSet after the upgrade.
struct Pods<'a> {
    name: &'a str,
    service: &'a str,
    replicas: u64,
}

impl Pods<'_> {
    /// The members to remove, in order. Fails unless a majority of the voters that stay answers.
    fn surplus<'m>(&self, members: &'m [pb::Member]) -> Result<Vec<&'m pb::Member>, String> {
        let answers = |member: &pb::Member| member.feature_level.is_some();
        let (mut going, mut staying): (Vec<_>, Vec<_>) =
            members.iter().partition(|member| self.ordinal(member) >= Some(self.replicas));
        staying.retain(|member| member.role() != pb::member::Role::Learner);
        let answering = staying.iter().filter(|member| answers(member)).count();
        if !going.is_empty() && answering * 2 <= staying.len() {
            return Err(format!(
                "only {answering} of the {} voters that would stay answer: wait until the first pods are ready",
                staying.len()
            ));
        }
        // Silent members go first, which keeps the quorum. The leader goes last, so it hands over to one that stays.
        going.sort_by_key(|member| (answers(member), member.role() == pb::member::Role::Leader));
        Ok(going)
    }

    /// The number of the member's pod. `None` for a member outside of the StatefulSet.
    fn ordinal(&self, member: &pb::Member) -> Option<u64> {
        let mut labels = member.peer_address.split(['.', ':']);
        let ordinal = labels.next()?.strip_prefix(self.name)?.strip_prefix('-')?.parse().ok()?;
        (labels.next()? == self.service).then_some(ordinal)
    }
}

#[cfg(test)]
mod tests {
    use pb::member::Role;

    use super::*;

    /// One member for each letter: `L`eader, `F`ollower, `S`ilent follower, or `N`ew learner.
    fn surplus(letters: &str, replicas: u64) -> Result<Vec<u64>, String> {
        let member = |(node_id, letter): (u64, char)| pb::Member {
            node_id,
            peer_address: format!("cron-{node_id}.cron-peers.ops.svc:7401"),
            feature_level: (letter != 'S').then_some(7),
            role: match letter {
                'L' => Role::Leader,
                'N' => Role::Learner,
                _ => Role::Follower,
            }
            .into(),
            ..Default::default()
        };
        let members: Vec<_> = (0..).zip(letters.chars()).map(member).collect();
        let going = Pods { name: "cron", service: "cron-peers", replicas }.surplus(&members)?;
        Ok(going.iter().map(|member| member.node_id).collect())
    }

    #[test]
    fn prepare_2_silent_members_go_first_and_the_leader_last() {
        assert_eq!(surplus("FLFSF", 1), Ok(vec![3, 2, 4, 1]));
        assert_eq!(surplus("LFSFN", 3), Ok(vec![3, 4]));
        assert_eq!(surplus("LFF", 3), Ok(vec![]));
        assert_eq!(surplus("LFF", 5), Ok(vec![]));
    }

    #[test]
    fn prepare_2_nothing_is_removed_unless_those_that_stay_have_a_quorum() {
        for (letters, replicas) in [("SLF", 1), ("SLF", 2), ("SSLFF", 3), ("NLF", 1)] {
            assert!(surplus(letters, replicas).unwrap_err().contains("voters that would stay"), "{letters}");
        }
    }

    #[test]
    fn members_outside_of_the_stateful_set_stay() {
        let pods = Pods { name: "cron", service: "cron-peers", replicas: 1 };
        for address in ["cron-4.example.com:7401", "cron-b-4.cron-peers:7401", "10.0.0.4:7401", "cron-4"] {
            let member = pb::Member { peer_address: address.to_owned(), ..Default::default() };
            assert_eq!(pods.ordinal(&member), None, "{address}");
        }
    }
}
