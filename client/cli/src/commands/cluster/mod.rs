//! `belfry cluster`: shows and changes the leader and the members, and saves the cluster.

mod members;
mod recovery;
pub(super) mod series;
mod snapshot;

use belfry_diagnosis::words::NOTHING_FIRES;
use belfry_sdk::pb;
use clap::{Args, Subcommand};

use super::common::CheckArgs;
use super::{Context, converse};
use crate::exit::{Exit, Failure};
use crate::output::view::ClusterView;
use crate::output::{prose, warning};
use crate::text;

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show the cluster as the answering node sees it, with the nodes that it cannot reach. Exits with 6 when
    /// there is no leader.
    Status,
    /// Hand leadership to another node.
    TransferLeader(TransferArgs),
    /// List the members with their role, progress and feature level. Exits with 6 when there is no leader.
    Members(members::ListArgs),
    /// Make a running node a member: it catches up, then it votes. If repeated, the command continues where it
    /// stopped.
    Add(members::AddArgs),
    /// Remove a member. The leader hands leadership over first.
    Remove(members::RemoveArgs),
    /// End the trial of an upgrade: raise the held feature level. Older programs cannot start afterwards.
    RaiseLevel(CheckArgs),
    /// End a recovery: start the runs and revive the tokens of a restored cluster, and end the cause WENT_BACK.
    Resume(CheckArgs),
    /// Save the cluster to a file, check such a file, or restore a new cluster from it.
    #[command(subcommand)]
    Snapshot(snapshot::SnapshotCommand),
}

#[derive(Debug, Args)]
pub(crate) struct TransferArgs {
    /// Id of the new leader. Default: the most caught-up node.
    #[arg(long, value_name = "ID", default_value_t = 0, hide_default_value = true)]
    to: u64,
    #[command(flatten)]
    check: CheckArgs,
}

pub(crate) fn run(context: &Context, command: ClusterCommand) -> Result<(), Failure> {
    converse(async {
        match command {
            ClusterCommand::Status => status(context).await,
            ClusterCommand::TransferLeader(args) => transfer_leader(context, &args).await,
            ClusterCommand::Members(args) => members::list(context, &args).await,
            ClusterCommand::Add(args) => members::add(context, &args).await,
            ClusterCommand::Remove(args) => members::remove(context, &args).await,
            ClusterCommand::RaiseLevel(check) => recovery::raise_level(context, &check).await,
            ClusterCommand::Resume(check) => recovery::resume(context, &check).await,
            ClusterCommand::Snapshot(command) => snapshot::run(context, command).await,
        }
    })
}

async fn status(context: &Context) -> Result<(), Failure> {
    let mut status = context.client()?.get_cluster_status(pb::GetClusterStatusRequest {}).await?;
    add_callers_of_others(context, &mut status).await?;
    let view = ClusterView::from(status);
    let name = view.leader_id.to_string();
    context.printer.one(&view, &name, |printer| view.screen(printer))?;
    if view.has_leader() {
        return Ok(());
    }
    Err(no_leader(&view))
}

/// Adds the callers that came to other nodes without a token. Each node knows its own. Without
/// `security.migrating` all of them are locked out.
async fn add_callers_of_others(context: &Context, status: &mut pb::ClusterStatus) -> Result<(), Failure> {
    let asked = status.node_id;
    let Some(security) = status.security.as_mut().filter(|it| it.mode() == pb::security::Mode::Migrating)
    else {
        return Ok(());
    };
    for node in status.nodes.iter().filter(|node| node.node_id != asked && node.answers != Some(false)) {
        let client = context.client_of([&node.api_address])?;
        match client.get_cluster_status(pb::GetClusterStatusRequest {}).await {
            Ok(other) => {
                security
                    .callers_without_token
                    .extend(other.security.unwrap_or_default().callers_without_token);
            }
            Err(error) => warning(&format!("callers of node {} are not listed: {error}", node.node_id)),
        }
    }
    let callers = &mut security.callers_without_token;
    callers.sort_by_key(|caller| std::cmp::Reverse(caller.last_time.as_ref().map(text::millis)));
    let mut addresses = std::collections::BTreeSet::new();
    callers.retain(|caller| addresses.insert(caller.address.clone()));
    Ok(())
}

/// The failure of a cluster without a leader. It names the nodes that the answering node cannot reach.
fn no_leader(view: &ClusterView) -> Failure {
    let away = match view.away() {
        away if away.is_empty() => String::new(),
        away => format!("; no answer from node {away}"),
    };
    let message = format!("the cluster has no leader: {NOTHING_FIRES}{away}");
    Failure::new(Exit::NoLeader, message)
}

async fn transfer_leader(context: &Context, args: &TransferArgs) -> Result<(), Failure> {
    let client = context.client()?;
    let dry_run = args.check.dry_run;
    let request = pb::TransferLeadershipRequest { to_node_id: args.to, validate_only: dry_run };
    let leader_id = client.transfer_leadership(request).await?.leader_id;
    let answer = serde_json::json!({ "leader_id": leader_id });
    context.printer.one(&answer, &leader_id.to_string(), |_| String::new())?;
    prose(&format!("node {leader_id} {}", if dry_run { "would lead" } else { "leads" }));
    args.check.remark("changed");
    Ok(())
}
