//! Raises the cluster's feature level once every member understands a higher one.
//!
//! During a rolling deploy some nodes run the old release, and the API refuses the features
//! of the new one. After the last old node is replaced, the leader proposes the new level.
//! Older nodes cannot join after that.
//!
//! A new cluster begins at feature level 1. Before its first leader schedules anything, it raises that to the level
//! of the oldest release that can be a member. It asks no member for that: one of them may be away for long.

use std::sync::Arc;
use std::time::Duration;

use belfry_core::command::{Action, Command};
use belfry_core::{FEATURE_LEVEL, OLDEST_FEATURE_LEVEL, State};

use super::Shared;
use crate::clock::SharedClock;
use crate::raft::Replica;

/// Pause between two rounds of asking all members. A node restarts in seconds.
const PERIOD: Duration = Duration::from_secs(2);

/// Pause after a failed proposal.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// Raises a new cluster to the level of the oldest release that can be a member.
pub(super) async fn raise_new_cluster(replica: &Replica, clock: &SharedClock) {
    while replica.read(State::feature_level) < OLDEST_FEATURE_LEVEL {
        let action = Action::RaiseFeatureLevel(OLDEST_FEATURE_LEVEL);
        if replica.propose(&Command { now: clock.now(), request: None, note: None, action }).await.is_err() {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

/// Raises the level whenever possible, until the reign ends.
pub(super) async fn run(shared: Arc<Shared>) {
    while shared.replica.read(State::feature_level) < FEATURE_LEVEL {
        let current = shared.replica.read(State::feature_level);
        match shared.replica.common_feature_level().await {
            Some(level) if level > current => {
                let action = Action::RaiseFeatureLevel(level);
                let command = Command { now: shared.clock.now(), request: None, note: None, action };
                match shared.propose("raise feature level", &command).await {
                    Some(_) => tracing::info!(
                        level,
                        "every node understands a higher feature level: it is now in effect"
                    ),
                    None => tokio::time::sleep(RETRY_AFTER).await,
                }
            }
            Some(_) | None => tokio::time::sleep(PERIOD).await,
        }
    }
    std::future::pending().await
}
