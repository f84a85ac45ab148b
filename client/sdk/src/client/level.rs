//! Keeps requests from a cluster that is too old for them.
//!
//! A node drops the fields that it does not know, and carries out the rest: a rule without its `workdays` fires every
//! day. A new leader refuses such requests by itself, but during an upgrade the leader may be an old node.

use std::sync::atomic::Ordering;

use belfry_proto::methods::Mutation;
use belfry_schedule::level::{self, Part};

use super::Client;
use crate::error::ClientError;
use crate::pb;

fn refusal(what: &str, needed: u32, level: u32) -> ClientError {
    let why = format!(
        "{what} needs feature level {needed}, and the cluster has {level}: upgrade all nodes; a held level needs `belfry cluster raise-level`"
    );
    ClientError::precondition("FEATURE_LEVEL", why)
}

/// Takes the items out of a batch that a cluster of this level is too old for. Returns their places and refusals, in order.
pub(super) fn take_too_new<T: Mutation>(items: &mut Vec<T>, level: u32) -> Vec<(usize, ClientError)> {
    let mut refusals = Vec::new();
    for (place, item) in std::mem::take(items).into_iter().enumerate() {
        match level::newest(T::NAME, &item.encode_to_vec()) {
            Some(Part { name, needed, .. }) if needed > level => {
                refusals.push((place, refusal(name, needed, level)))
            }
            Some(_) | None => items.push(item),
        }
    }
    refusals
}

impl Client {
    /// Refuses `what` unless the cluster has the `needed` feature level.
    pub(super) async fn needs_level(&self, needed: u32, what: &str) -> Result<(), ClientError> {
        self.level_below(needed).await?.map_or(Ok(()), |level| Err(refusal(what, needed, level)))
    }

    /// The level in force, if it is below `needed`. A level never falls, so a client that has seen enough asks no more.
    pub(super) async fn level_below(&self, needed: u32) -> Result<Option<u32>, ClientError> {
        if self.shared.level.load(Ordering::Relaxed) >= needed {
            return Ok(None);
        }
        let seen = self.get_cluster_status(pb::GetClusterStatusRequest::default()).await?.feature_level;
        self.shared.level.fetch_max(seen, Ordering::Relaxed);
        if seen >= needed {
            return Ok(None);
        }
        // That node may lag, or may not have joined yet. The leader answers this call.
        let level = self.list_members(pb::ListMembersRequest::default()).await?.feature_level;
        Ok((level < needed).then_some(level))
    }
}
