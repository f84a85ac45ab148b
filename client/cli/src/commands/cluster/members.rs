//! `belfry cluster members|add|remove`.
//!
//! Each call takes the change one step further and returns its state; the command repeats the call until the
//! change is done. So an interrupted command can simply be given again.

use std::io::IsTerminal as _;
use std::pin::pin;
use std::time::{Duration, Instant};

use belfry_sdk::pb;
use clap::Args;

use super::no_leader;
use crate::commands::Context;
use crate::commands::common::CheckArgs;
use crate::exit::{Exit, Failure};
use crate::output::prose;
use crate::output::view::{ClusterView, MemberView};
use crate::text;

/// Wait for a leader. An election takes about a second, so after this time there is no majority.
const LEADER_WAIT: Duration = Duration::from_secs(3);
/// Pause between calls while a node catches up. Each call also waits for a moment.
const AGAIN_AFTER: Duration = Duration::from_millis(100);
/// Interval between lines of progress.
const SAY_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Exit with 8 unless the cluster has exactly this many members, and all of them vote and answer.
    #[arg(long, value_name = "N")]
    expect: Option<usize>,
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// host:port of the node's `listen.peer`, as the other nodes reach it. The node reports its id and its API
    /// address.
    #[arg(value_name = "PEER_ADDRESS")]
    peer_address: String,
    /// Add the node only if it has this id.
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    id: u64,
    /// Maximum wait for the node to catch up. After that it is a learner that keeps catching up: repeat the
    /// command.
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = belfry_timing::parse_duration)]
    wait: Duration,
    #[command(flatten)]
    check: CheckArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveArgs {
    /// Members to remove, one after the other: the id, or the host of the address, also without its domain.
    #[arg(value_name = "NODE", required = true)]
    nodes: Vec<String>,
    #[command(flatten)]
    check: CheckArgs,
}

pub(super) async fn list(context: &Context, args: &ListArgs) -> Result<(), Failure> {
    let client = context.client()?;
    let mut asked = pin!(client.list_members(pb::ListMembersRequest {}));
    let answered = match tokio::time::timeout(LEADER_WAIT, &mut asked).await {
        Ok(answered) => answered,
        Err(_elapsed) => {
            // Only the leader can answer. Without one, show the state that any node knows.
            let status = client.get_cluster_status(pb::GetClusterStatusRequest {}).await?;
            let view = ClusterView::from(status.clone());
            if !view.has_leader() {
                show(context, status.nodes)?;
                return Err(no_leader(&view));
            }
            asked.await
        }
    };
    let members = answered?.members;
    let expected = args.expect.map_or(Ok(()), |count| expect(&members, count));
    show(context, members).and(expected)
}

fn expect(members: &[pb::Member], count: usize) -> Result<(), Failure> {
    let is_well =
        |member: &&pb::Member| member.feature_level.is_some() && member.role() != pb::member::Role::Learner;
    let (all, well) = (members.len(), members.iter().filter(is_well).count());
    if all == count && well == count {
        return Ok(());
    }
    let message = format!(
        "expected {count} members, but the cluster has {all}, of which {well} vote and answer: start the missing nodes, \
         and `belfry cluster remove` those that are gone for good"
    );
    Err(Failure::new(Exit::ConditionFalse, message))
}

fn show(context: &Context, members: Vec<impl Into<MemberView>>) -> Result<(), Failure> {
    let mut listing = context.printer.listing::<MemberView>("members", text::now_millis());
    listing.page(&members.into_iter().map(Into::into).collect::<Vec<_>>())?;
    listing.end().map(drop)
}

pub(super) async fn add(context: &Context, args: &AddArgs) -> Result<(), Failure> {
    let client = context.client()?;
    let request = pb::AddMemberRequest {
        peer_address: args.peer_address.clone(),
        node_id: args.id,
        validate_only: args.check.dry_run,
    };
    let (begun, mut said) = (Instant::now(), None);
    let mut changed = false;
    loop {
        let answer = client.add_member(request.clone()).await?;
        let member = MemberView::from(answer.member.unwrap_or_default());
        changed |= answer.changed;
        if args.check.dry_run || member.votes() {
            prose(&added(&member, changed, args.check.dry_run));
            return context.printer.one(&member, &member.id(), |printer| member.table(printer));
        }
        if begun.elapsed() >= args.wait {
            let message = format!(
                "node {} is a learner and has not caught up within {}: {}; it keeps catching up; repeat the command to make it a voter",
                member.id(),
                belfry_timing::format_duration(args.wait),
                member.progress(),
            );
            return Err(Failure::new(Exit::ConditionFalse, message));
        }
        let is_due = said.is_none_or(|at: Instant| at.elapsed() >= SAY_EVERY);
        if is_due && std::io::stderr().is_terminal() {
            prose(&format!("node {} is catching up: {}", member.id(), member.progress()));
            said = Some(Instant::now());
        }
        tokio::time::sleep(AGAIN_AFTER).await;
    }
}

fn added(member: &MemberView, changed: bool, is_dry: bool) -> String {
    let id = member.id();
    match (changed, is_dry) {
        (true, true) => format!("node {id} would be added; nothing was changed"),
        (false, _) => format!("node {id} is already a member"),
        (true, false) => format!("node {id} is a member and votes"),
    }
}

pub(super) async fn remove(context: &Context, args: &RemoveArgs) -> Result<(), Failure> {
    let client = context.client()?;
    let mut left = Vec::new();
    for node in &args.nodes {
        let id = match node.parse() {
            Ok(id) => id,
            Err(_) => find(&client.list_members(pb::ListMembersRequest {}).await?.members, node)?,
        };
        let request = pb::RemoveMemberRequest { node_id: id, validate_only: args.check.dry_run };
        let answer = client.remove_member(request).await?;
        prose(&match (answer.changed, args.check.dry_run) {
            (true, true) => format!("node {node} would be removed; nothing was changed"),
            (false, _) => format!("node {node} is not a member"),
            (true, false) => format!("node {node} is no longer a member: stop it, and disable its service"),
        });
        left = answer.members;
    }
    show(context, left)
}

/// Finds the member with this host in one of its addresses.
fn find(members: &[pb::Member], host: &str) -> Result<u64, Failure> {
    let is_called = |address: &str| {
        let of_address = address.rsplit_once(':').map_or(address, |(host, _port)| host);
        let of_address = of_address.trim_matches(['[', ']']);
        address == host || of_address == host || of_address.split('.').next() == Some(host)
    };
    let called =
        members.iter().filter(|member| is_called(&member.peer_address) || is_called(&member.api_address));
    match called.map(|member| member.node_id).collect::<Vec<_>>()[..] {
        [id] => Ok(id),
        [] => {
            Err(Failure::usage(format!("no member has the host {host}: `belfry cluster members` shows them")))
        }
        [..] => Err(Failure::usage(format!(
            "several members have the host {host}: give the id, which `belfry cluster members` shows"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_members_that_vote_and_answer_are_as_expected() {
        let well = pb::Member {
            feature_level: Some(7),
            role: pb::member::Role::Follower.into(),
            ..Default::default()
        };
        let silent = pb::Member { feature_level: None, ..well.clone() };
        let learner = pb::Member { role: pb::member::Role::Learner.into(), ..well.clone() };
        assert_eq!(expect(&[well.clone(), well.clone()], 2), Ok(()));
        for (other, count) in [(silent.clone(), 1), (silent, 2), (learner, 2), (well.clone(), 3)] {
            assert_eq!(expect(&[well.clone(), other], count).unwrap_err().exit(), Exit::ConditionFalse);
        }
    }

    #[test]
    fn a_member_is_found_by_its_host() {
        let member =
            |node_id, peer: &str| pb::Member { node_id, peer_address: peer.to_owned(), ..Default::default() };
        let members = [
            member(11, "belfry-0.belfry-peers.ops.svc:7401"),
            member(12, "belfry-1.belfry-peers.ops.svc:7401"),
            member(13, "10.0.0.3:7401"),
            member(14, "10.0.0.4:7401"),
            member(15, "10.0.0.4:7411"),
        ];
        assert_eq!(find(&members, "belfry-1").unwrap(), 12);
        assert_eq!(find(&members, "belfry-0.belfry-peers.ops.svc").unwrap(), 11);
        assert_eq!(find(&members, "10.0.0.3").unwrap(), 13);
        assert_eq!(find(&members, "10.0.0.4:7411").unwrap(), 15);
        assert!(find(&members, "10.0.0.4").is_err(), "two of them");
        assert!(find(&members, "belfry").is_err(), "no part of a name");
    }
}
