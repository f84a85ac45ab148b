//! `belfry kubernetes prepare`: the chart's hook.
//!
//! - PREPARE-1: a key that exists, or that the nodes use, is never replaced.
//! - PREPARE-2: members are removed while their pods still run, so that each step has a quorum. If that fails, the
//!   hook fails, and the StatefulSet keeps its pods.
//! - PREPARE-3: an upgrade that takes no pod away does not need a working cluster, because it may be the repair.
//! - PREPARE-4: a restore never stops nodes that run.
//! - PREPARE-5: the nodes restart only if a majority stays up.
//! - PREPARE-6: no release replaces the nodes unless it understands their feature level. A rollback runs the hook of the older release.
//! - PREPARE-7: nodes without a key get one only by a migration, which locks no caller out.

use belfry_core::FEATURE_LEVEL;
use belfry_kube::metadata::{Metadata, Object};
use belfry_sdk::{Client, ClientOptions, pb};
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
/// The annotation of the StatefulSet that has the digest of its pods.
const ROLLOUT: &str = "belfry/rollout";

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
    /// Digest of the pods that the release rolls out. If it is not the StatefulSet's, fail unless a majority stays up.
    #[arg(long, value_name = "DIGEST", requires = "stateful_set")]
    rollout: Option<String>,
    /// The release refuses callers without a token: fail if its nodes have no key yet.
    #[arg(long, requires = "stateful_set")]
    needs_tokens: bool,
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
    if args.needs_tokens && set.as_ref().is_some_and(StatefulSet::runs_without_key) {
        let why = "the nodes have no cluster key, and this upgrade would lock their callers out. Either add a key with \
                   security.migrating=true, as in \"Add a key to a running installation\" in the manual, or set security.insecure=true, which lets \
                   everybody who reaches port 7400 run any pod";
        return Err(Failure::new(Exit::Failed, why));
    }
    if let Some(secret) = &args.key_secret {
        provide_key(namespace, secret, set.as_ref()).await?;
    }
    let Some(set) = set else { return Ok(()) };
    let present = set.spec["replicas"].as_u64().unwrap_or_default();
    let replicas = args.replicas.unwrap_or(present);
    let pods = Pods {
        name: &set.metadata.name,
        service: set.spec["serviceName"].as_str().unwrap_or_default(),
        replicas,
    };
    let shrinks = replicas < present;
    if !shrinks && set.status["readyReplicas"].as_u64().unwrap_or_default() == 0 {
        return Ok(());
    }
    let unchecked = |failure: Failure| {
        if shrinks {
            return Err(failure.about(&format!("cannot go from {present} to {replicas} nodes")));
        }
        // PREPARE-3
        warning(&format!("the members were not checked: {failure}"));
        Ok(())
    };
    let (client, cluster) = match members(context, &pods, set.runs_without_key()).await {
        Ok(found) => found,
        Err(failure) => return unchecked(failure),
    };
    if let Some(why) = level_obstacle(cluster.feature_level) {
        return Err(Failure::new(Exit::Failed, why));
    }
    if args.rollout.as_ref().is_some_and(|digest| set.would_roll(digest))
        && let Some(why) = pods.rollout_obstacle(&cluster.members)
    {
        return Err(Failure::new(Exit::Failed, why));
    }
    // `kubectl scale` may have left members behind.
    if args.replicas.is_some() {
        remove_surplus(&client, &pods, &cluster.members).await.or_else(unchecked)?;
    }
    Ok(())
}

/// Upholds PREPARE-6.
fn level_obstacle(level: u32) -> Option<String> {
    (level > FEATURE_LEVEL).then(|| {
        format!(
            "the cluster is at feature level {level}, and this release understands only {FEATURE_LEVEL}, so its nodes would not start: \
             stay with the newer release, or restore a snapshot from before the level rose"
        )
    })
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

async fn members(
    context: &Context,
    pods: &Pods<'_>,
    is_keyless: bool,
) -> Result<(Client, pb::ListMembersResponse), Failure> {
    // The Service also leads to nodes that were just removed.
    let staying =
        (0..pods.replicas).map(|ordinal| format!("{}-{ordinal}.{}:{API_PORT}", pods.name, pods.service));
    // The release may bring a key that these nodes do not have yet.
    let client = if is_keyless {
        Client::connect(ClientOptions::new(staying))?
    } else {
        context.client_of(staying)?
    };
    let members = client.list_members(pb::ListMembersRequest {}).await?;
    Ok((client, members))
}

async fn remove_surplus(client: &Client, pods: &Pods<'_>, members: &[pb::Member]) -> Result<(), Failure> {
    for member in pods.surplus(members).map_err(|why| Failure::new(Exit::Failed, why))? {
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

impl StatefulSet {
    /// With OnDelete, the pods may be older than the digest.
    fn would_roll(&self, digest: &str) -> bool {
        self.metadata.annotations.get(ROLLOUT) != Some(digest)
            || self.spec["updateStrategy"]["type"] == "OnDelete"
    }

    fn runs_without_key(&self) -> bool {
        let volumes = self.spec["template"]["spec"]["volumes"].as_array();
        self.spec["replicas"] != 0 && !volumes.into_iter().flatten().any(|volume| volume["name"] == "key")
    }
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

    /// Upholds PREPARE-5. Kubernetes replaces the pods from the highest number down. It waits for each, and does not look at lower ones.
    fn rollout_obstacle(&self, members: &[pb::Member]) -> Option<String> {
        let stays = |it: &&pb::Member| {
            it.role() != pb::member::Role::Learner && self.ordinal(it) < Some(self.replicas)
        };
        let (up, silent): (Vec<_>, Vec<_>) =
            members.iter().filter(stays).partition(|it| it.feature_level.is_some());
        let first = up.iter().filter_map(|it| self.ordinal(it)).max()?;
        let missing = silent.iter().filter(|it| self.ordinal(it) < Some(first));
        let missing: Vec<_> =
            missing.map(|it| it.peer_address.split('.').next().unwrap_or_default()).collect();
        let voters = up.len() + silent.len();
        (!missing.is_empty() && (voters - missing.len() - 1) * 2 <= voters).then(|| {
            format!(
                "{} does not answer, so the restart of {}-{first} would end the majority. Bring the missing pod back first. If this \
                 upgrade repairs it, add updateStrategy.type=OnDelete, delete that pod, and then upgrade with \
                 updateStrategy.type=RollingUpdate",
                missing.join(" and "),
                self.name
            )
        })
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
    fn members(letters: &str) -> Vec<pb::Member> {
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
        (0..).zip(letters.chars()).map(member).collect()
    }

    fn surplus(letters: &str, replicas: u64) -> Result<Vec<u64>, String> {
        let members = members(letters);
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
    fn prepare_5_no_restart_ends_the_majority_unless_the_missing_pod_goes_first() {
        let obstacle = |letters: &str| {
            Pods { name: "cron", service: "cron-peers", replicas: letters.len() as u64 }
                .rollout_obstacle(&members(letters))
        };
        for letters in ["L", "LF", "LFF", "LFS", "SLFFF", "LFFSS", "SLFFS"] {
            assert_eq!(obstacle(letters), None, "{letters}");
        }
        for letters in ["SLF", "LSF", "SSLFF", "SLFN"] {
            assert!(obstacle(letters).unwrap().contains("would end the majority"), "{letters}");
        }
    }

    #[test]
    fn prepare_6_only_a_higher_level_stops_this_release() {
        assert_eq!(level_obstacle(FEATURE_LEVEL), None);
        assert!(level_obstacle(FEATURE_LEVEL + 1).unwrap().contains("would not start"));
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
