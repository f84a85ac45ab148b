//! An operator who exchanges nodes meanwhile, as `docs/operations.md` says: adds a spare node until it votes,
//! and removes a member, even if it leads. After a restore it adds the other nodes again. Repeats each request until its outcome is known.

use belfry_sdk::{Client, ClientError, pb};

use crate::chance::Chance;
use crate::node::peer;
use crate::record::{Phase, Record};

/// The operator.
pub(super) struct Operator {
    pub(super) chance: Chance,
    pub(super) client: Client,
    pub(super) record: Record,
    /// Nodes that belong to the cluster.
    pub(super) members: Vec<u64>,
    /// Nodes that never belonged to it, the next one last. The id of a removed node is never used again.
    pub(super) spares: Vec<u64>,
    /// True once it has begun to add nodes to a restored cluster.
    pub(super) is_rebuilt: bool,
}

impl Operator {
    /// Exchanges nodes until all faults have ended, or there are no spare nodes left. Finishes a change that
    /// it has begun.
    pub(super) async fn operate(mut self) {
        let wanted = self.members.len();
        while self.record.lock().phase == Phase::Safety {
            tokio::time::sleep(self.chance.millis(500..6_000)).await;
            let begins_with_remove = !self.spares.is_empty() && self.chance.one_in(3);
            if self.members.len() > wanted || (self.members.len() == wanted && begins_with_remove) {
                let index = self.chance.within(0..self.members.len() as u64);
                let member = self.members.remove(usize::try_from(index).expect("few members"));
                self.remove(member).await;
            } else if let Some(spare) = self.spares.pop() {
                self.add(spare).await;
            }
            self.rebuild().await;
        }
    }

    /// Adds the other nodes to a cluster that was restored on the first one.
    async fn rebuild(&mut self) {
        if self.is_rebuilt || !self.record.lock().is_founded_anew() {
            return;
        }
        self.is_rebuilt = true;
        for node in self.members.split_off(1) {
            while !self.try_to_add(node).await {}
        }
    }

    /// Adds a node until it votes. If that takes long, gives up and removes it again.
    async fn add(&mut self, node: u64) {
        let patience = self.chance.within(3..60);
        for _ in 0..patience {
            if self.try_to_add(node).await {
                return;
            }
        }
        self.record.trace(format!("n{node} is given up"));
        self.remove(node).await;
    }

    /// Asks once for a node to be added. Returns true if it votes.
    async fn try_to_add(&mut self, node: u64) -> bool {
        let request = pb::AddMemberRequest { peer_address: peer(node), node_id: node, ..Default::default() };
        let answered = self.client.add_member(request).await;
        let voter = |member: &pb::Member| member.role() != pb::member::Role::Learner;
        match answered {
            Ok(answer) if answer.member.as_ref().is_some_and(voter) => {
                self.record.trace(format!("n{node} votes"));
                self.record.count("member_added");
                self.members.push(node);
                return true;
            }
            Ok(_) => self.record.trace(format!("n{node} learns")),
            Err(error) => self.refused("added", node, &error),
        }
        tokio::time::sleep(self.chance.millis(50..500)).await;
        false
    }

    /// Removes a node until it is gone.
    async fn remove(&mut self, node: u64) {
        loop {
            let request = pb::RemoveMemberRequest { node_id: node, ..Default::default() };
            match self.client.remove_member(request).await {
                Ok(_) => {
                    self.record.trace(format!("n{node} is removed"));
                    self.record.count("member_removed");
                    return;
                }
                Err(error) => self.refused("removed", node, &error),
            }
            tokio::time::sleep(self.chance.millis(50..500)).await;
        }
    }

    fn refused(&self, what: &str, node: u64, error: &ClientError) {
        self.record.trace(format!("n{node} is not {what}: {error}"));
    }
}
