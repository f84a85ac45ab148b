//! `belfry executor`: executes runs. Its subcommands list and drain executors.
//!
//! Only the leader knows the executors. Each node passes `ListExecutors` on to it. A drain has to notice a new leader,
//! so it finds the leader itself.

mod containers;
mod drain;
pub(crate) mod files;
mod forget;
pub(crate) mod init;
mod list;
mod metrics;
mod outputs;
mod serve;

use belfry_sdk::{Client, pb};
use clap::{Args, Subcommand};

use super::{Context, converse};
use crate::exit::{Exit, Failure};

/// Without a subcommand the process is an executor.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct ExecutorArgs {
    #[command(subcommand)]
    command: Option<ExecutorCommand>,
    #[command(flatten)]
    serve: Box<serve::ServeArgs>,
}

#[derive(Debug, Subcommand)]
enum ExecutorCommand {
    /// List the executors that are connected.
    List(list::ListArgs),
    /// Drain executors: they take no more runs, and end after their last one.
    Drain(drain::DrainArgs),
    /// Take executors that are gone off the rosters of schedules with --each-executor.
    Forget(forget::ForgetArgs),
}

pub(crate) fn run(context: &Context, args: ExecutorArgs) -> Result<(), Failure> {
    match args.command {
        None => serve::run(context, *args.serve),
        Some(ExecutorCommand::List(args)) => converse(list::run(context, &args)),
        Some(ExecutorCommand::Drain(args)) => converse(drain::run(context, &args)),
        Some(ExecutorCommand::Forget(args)) => converse(forget::run(context, &args)),
    }
}

/// The executors that are connected, in order of pool and name.
pub(super) async fn connected(context: &Context) -> Result<Vec<pb::ExecutorStatus>, Failure> {
    Ok(listed(context, String::new()).await?.executors)
}

/// The connected and the refused executors of a pool, or of all pools if it is empty.
async fn listed(context: &Context, pool: String) -> Result<pb::ListExecutorsResponse, Failure> {
    Ok(context.client()?.list_executors(pb::ListExecutorsRequest { pool }).await?)
}

/// Asks the leader for the executors.
struct Leader<'a> {
    context: &'a Context,
    /// The client of the nodes that the user named. It finds the next leader when one goes away.
    named: Client,
    /// The client of the leader that answered last.
    client: Client,
    term: u64,
}

impl<'a> Leader<'a> {
    fn find(context: &'a Context) -> Result<Self, Failure> {
        let client = context.client()?;
        Ok(Self { context, named: client.clone(), client, term: 0 })
    }

    /// The executors that are connected.
    async fn executors(&mut self) -> Result<Vec<pb::ExecutorStatus>, Failure> {
        let status = self.named.get_cluster_status(pb::GetClusterStatusRequest {}).await?;
        if status.leader_id == status.node_id && status.leader_id != 0 {
            (self.client, self.term) = (self.named.clone(), status.term);
            return Ok(status.executors);
        }
        let address = leader_address(&status)?;
        self.client = self.context.client_of([address])?;
        let status = self.client.get_cluster_status(pb::GetClusterStatusRequest {}).await?;
        if status.leader_id == status.node_id {
            self.term = status.term;
            return Ok(status.executors);
        }
        Err(no_leader("leadership is moving: try again"))
    }
}

fn leader_address(status: &pb::ClusterStatus) -> Result<&str, Failure> {
    let leads = |node: &&pb::NodeStatus| node.node_id == status.leader_id && status.leader_id != 0;
    match status.nodes.iter().find(leads) {
        Some(leader) if !leader.api_address.is_empty() => Ok(&leader.api_address),
        Some(_) | None => Err(no_leader(
            "the cluster has no leader, and only a leader knows the executors: see `belfry cluster status`",
        )),
    }
}

fn no_leader(message: &str) -> Failure {
    Failure::new(Exit::NoLeader, message)
}
