//! Raises the cluster's feature level once every member understands a higher one.
//!
//! During a rolling deploy some nodes run the old release, and the API refuses the features
//! of the new one. After the last old node is replaced, the leader proposes the new level.
//! Older nodes cannot join after that.
//!
//! A new cluster begins at feature level 1. Before its first leader schedules anything, it raises that to the level
//! of the oldest release that can be a member. It asks no member for that: one of them may be away for long.
//!
//! - TRIAL-1: while a member has `cluster.hold_feature_level`, only a person raises the level. A new cluster has no older
//!   program to go back to, and is not held.
//!
//! The old program must read all that is stored meanwhile, so the beginning of a hold is an entry of the audit.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use belfry_core::change::Note;
use belfry_core::command::{Action, Command, Prune};
use belfry_core::schedule::BELFRY;
use belfry_core::{FEATURE_LEVEL, OLDEST_FEATURE_LEVEL, State, UnixMillis};
use belfry_diagnosis::now::HeldLevel;

use super::Shared;
use crate::clock::SharedClock;
use crate::raft::{MemberLevel, Replica};

/// Pause between two rounds of asking all members. A node restarts in seconds.
const PERIOD: Duration = Duration::from_secs(2);

/// Pause after a failed proposal.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// The method of the audit's entry about the beginning of a hold.
const HOLD: &str = "HoldFeatureLevel";

/// Changes that are read under one lock: about a millisecond.
const SLICE: usize = 10_000;

/// Raises a new cluster to the level of the oldest release that can be a member. Returns true if the cluster was new.
pub(super) async fn raise_new_cluster(replica: &Replica, clock: &SharedClock) -> bool {
    let is_new = replica.read(|state| {
        state.feature_level() < OLDEST_FEATURE_LEVEL
            || (state.feature_level() == OLDEST_FEATURE_LEVEL && state.schedule_count() == 0)
    });
    while replica.read(State::feature_level) < OLDEST_FEATURE_LEVEL {
        let action = Action::RaiseFeatureLevel(OLDEST_FEATURE_LEVEL);
        if replica.propose(&Command { now: clock.now(), request: None, note: None, action }).await.is_err() {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
    is_new
}

/// The member that understands the lowest level. One that does not answer goes first.
pub(crate) fn oldest(members: &[MemberLevel]) -> MemberLevel {
    *members.iter().min_by_key(|member| member.level).expect("a node is a member of its own list")
}

/// The name of a level in the audit.
pub(crate) fn level_name(level: u32) -> String {
    format!("cluster/levels/{level}")
}

/// Raises the level whenever possible, until the reign ends.
pub(super) async fn run(shared: Arc<Shared>, is_new: bool) {
    let mut held: Option<HeldLevel> = None;
    while shared.replica.read(State::feature_level) < FEATURE_LEVEL {
        let members = shared.replica.member_levels().await;
        let current = shared.replica.read(State::feature_level);
        match oldest(&members).level {
            Some(level) if level <= current => held = None,
            Some(level) if !is_new && members.iter().any(|member| member.holds) => {
                held = match held.filter(|held| held.level == level) {
                    Some(held) => Some(held),
                    None => hold(&shared, level).await,
                };
            }
            Some(level) => {
                raise(&shared, level).await;
                continue;
            }
            None => {}
        }
        *shared.held_level.lock().unwrap_or_else(PoisonError::into_inner) = held;
        tokio::time::sleep(PERIOD).await;
    }
    std::future::pending().await
}

async fn raise(shared: &Shared, level: u32) {
    let command = Command {
        now: shared.clock.now(),
        request: None,
        note: None,
        action: Action::RaiseFeatureLevel(level),
    };
    match shared.propose("raise feature level", &command).await {
        Some(_) => {
            tracing::info!(level, "every node understands a higher feature level: it is now in effect")
        }
        None => tokio::time::sleep(RETRY_AFTER).await,
    }
}

/// Finds the beginning of a hold in the audit, or writes it there (TRIAL-1). `None` if that has failed.
async fn hold(shared: &Shared, level: u32) -> Option<HeldLevel> {
    tracing::info!(
        level,
        "every node understands a higher feature level, which waits for `belfry cluster raise-level`"
    );
    let resource = level_name(level);
    if let Some(since) = held_since(&shared.replica, &resource).await {
        return Some(HeldLevel { level, since });
    }
    let note =
        Note { caller: BELFRY.into(), method: HOLD.into(), resource: resource.into(), ..Note::default() };
    // An empty prune changes nothing in any release. Feature level 5 has no audit.
    let note = shared.replica.read(|state| state.has(belfry_core::Feature::Audit)).then_some(note);
    let command =
        Command { now: shared.clock.now(), request: None, note, action: Action::Prune(Prune::default()) };
    shared.propose("hold feature level", &command).await?;
    Some(HeldLevel { level, since: command.now })
}

async fn held_since(replica: &Replica, resource: &str) -> Option<UnixMillis> {
    let mut before = u64::MAX;
    loop {
        let (last, found) = replica.read(|state| {
            let slice = state.changes_before(before).take(SLICE);
            slice.fold((None, None), |(_, found), (sequence, change)| {
                let is_it = change.note.method == HOLD && change.note.resource == resource;
                (Some(sequence), found.or(is_it.then_some(change.at)))
            })
        });
        if found.is_some() {
            return found;
        }
        before = last?;
        tokio::task::yield_now().await;
    }
}
