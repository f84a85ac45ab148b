//! Keeps a node from serving a state of an old feature level. The log of such a level is only replayed.
//!
//! - LEVEL-1: below [`OLDEST_FEATURE_LEVEL`] a node is not ready, answers UNAVAILABLE and judges nothing. So no code outside of the
//!   rules asks for a feature up to that level. A leader raises the level before it does anything else.
//! - LEVEL-2: below that level a node ends if a member understands less. Its raise would stop that member, and perhaps a majority.

use std::time::Duration;

use belfry_core::{OLDEST_FEATURE_LEVEL, State};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::raft::{Fault, MemberLevel, Replica};

/// Longest wait of a call. The first leader of a cluster raises the level well within it.
const PATIENCE: Duration = Duration::from_secs(2);

/// Pause between two rounds of asking all members.
const PERIOD: Duration = Duration::from_secs(1);

/// Time between two warnings about a held level.
const WARN_EVERY: Duration = Duration::from_secs(30);

/// The state of this node has a feature level that this release does not serve.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "this node waits for feature level {OLDEST_FEATURE_LEVEL}: if the cluster holds a lower one, run `belfry cluster raise-level` against \
     its leader"
)]
pub struct OldLevel;

/// Knows whether the level is served. A level never falls, so the answer changes once. It takes no lock of the state.
#[derive(Clone, Debug)]
pub(crate) struct LevelGuard(watch::Receiver<bool>);

impl LevelGuard {
    /// The guard of a replica, and the task that keeps it up to date. That task does not end.
    pub(crate) fn new(replica: Replica) -> (Self, BoxFuture<'static, ()>) {
        let (served, watched) = watch::channel(is_served(&replica));
        let task = async move {
            tokio::select! {
                biased;
                () = until_served(&replica) => served.send_modify(|is_served| *is_served = true),
                fault = find_older_member(&replica) => replica.fail(fault),
            }
            std::future::pending().await
        };
        (Self(watched), task.boxed())
    }

    /// A guard for a test without a replica.
    #[cfg(test)]
    pub(crate) fn open() -> Self {
        Self(watch::channel(true).1)
    }

    /// Succeeds if the level is served.
    pub(crate) fn check(&self) -> Result<(), OldLevel> {
        if *self.0.borrow() { Ok(()) } else { Err(OldLevel) }
    }

    /// Succeeds if the level is served now, or in a moment.
    pub(crate) async fn check_patiently(&self) -> Result<(), OldLevel> {
        if self.check().is_ok() {
            return Ok(());
        }
        timeout(PATIENCE, self.then(async {})).await.map_err(|_elapsed| OldLevel)
    }

    /// Begins some work once the level is served.
    pub(crate) fn then(&self, work: impl Future<Output = ()> + Send + 'static) -> BoxFuture<'static, ()> {
        let (mut served, work) = (self.0.clone(), work.boxed());
        Box::pin(async move {
            if served.wait_for(|is_served| *is_served).await.is_err() {
                // The node is stopping.
                std::future::pending::<()>().await;
            }
            work.await;
        })
    }
}

fn is_served(replica: &Replica) -> bool {
    replica.read(State::feature_level) >= OLDEST_FEATURE_LEVEL
}

async fn until_served(replica: &Replica) {
    let mut applied = replica.applied();
    while !is_served(replica) {
        if applied.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Upholds LEVEL-2.
async fn find_older_member(replica: &Replica) -> Fault {
    let mut warned_at = Instant::now();
    loop {
        let members = replica.member_levels().await;
        if let Some(fault) = too_old(&members) {
            return fault;
        }
        if members.iter().any(|member| member.holds) && warned_at.elapsed() >= WARN_EVERY {
            tracing::warn!("{OldLevel}");
            warned_at = Instant::now();
        }
        sleep(PERIOD).await;
    }
}

/// The fault of having a member that cannot understand the oldest served level.
pub(crate) fn too_old(members: &[MemberLevel]) -> Option<Fault> {
    members.iter().find_map(|member| {
        let level = member.level.filter(|level| *level < OLDEST_FEATURE_LEVEL)?;
        Some(Fault::OlderMember { node: member.node.0, level })
    })
}
