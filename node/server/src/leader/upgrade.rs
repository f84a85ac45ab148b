//! Raises the cluster's feature level once every member understands a higher one.
//!
//! During a rolling deploy some nodes run the old release, and the API refuses the features
//! of the new one. After the last old node is replaced, the leader proposes the new level.
//! Older nodes cannot join after that.
//!
//! A new cluster begins at feature level 1, and the data of an earlier release has that release's level. Before a leader schedules
//! anything, it raises such a level to the oldest one that is served (LEVEL-1). A majority is enough for that: a member may be away for long.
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
use belfry_core::{FEATURE_LEVEL, OLDEST_FEATURE_LEVEL, ScheduleId, State, UnixMillis};
use belfry_diagnosis::consequences::of_merging;
use belfry_diagnosis::now::HeldLevel;

use super::Shared;
use crate::clock::SharedClock;
use crate::level_guard::too_old;
use crate::raft::{MemberLevel, NodeId, Replica};

/// Pause between two rounds of asking all members. A node restarts in seconds.
const PERIOD: Duration = Duration::from_secs(2);

/// Pause after a failed proposal.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// The method of the audit's entry about the beginning of a hold.
const HOLD: &str = "HoldFeatureLevel";

/// Changes or schedules that are read under one lock: about a millisecond.
const SLICE: usize = 10_000;

/// Number of schedules that a raise names.
const NOTES_MAX: usize = 100;

/// Raises the cluster to the oldest level that is served. Returns true if the cluster is new.
pub(super) async fn raise_to_oldest(replica: &Replica, clock: &SharedClock) -> bool {
    let (former, is_empty) = replica.read(|state| (state.feature_level(), state.schedule_count() == 0));
    if former >= OLDEST_FEATURE_LEVEL {
        return false;
    }
    while replica.read(State::feature_level) < OLDEST_FEATURE_LEVEL {
        let voters: Vec<_> = replica.status().members.iter().filter(|it| it.voter).map(|it| it.id).collect();
        let action = Action::RaiseFeatureLevel(OLDEST_FEATURE_LEVEL);
        if !may_raise_to_oldest(&voters, &replica.member_levels().await)
            || replica
                .propose(&Command { now: clock.now(), request: None, note: None, action })
                .await
                .is_err()
        {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
    if !is_empty {
        tracing::warn!(
            from = former,
            to = OLDEST_FEATURE_LEVEL,
            "the feature level has risen, also if it was held: programs of a lower level cannot start on this data"
        );
        merging_schedules(replica).await.iter().for_each(|note| tracing::warn!("{note}"));
    }
    is_empty
}

/// Upholds LEVEL-2: no member answers with a lower level, and a majority of the voters has answered.
fn may_raise_to_oldest(voters: &[NodeId], members: &[MemberLevel]) -> bool {
    let answered = members.iter().filter(|it| it.level.is_some() && voters.contains(&it.node)).count();
    too_old(members).is_none() && answered > voters.len() / 2
}

/// A note on each of the first schedules that merge periods by accident, and the number of the others.
async fn merging_schedules(replica: &Replica) -> Vec<String> {
    let (mut notes, mut others, mut from) = (Vec::new(), 0, Some(ScheduleId::default()));
    while let Some(first) = from {
        from = replica.read(|state| {
            let mut ids = state.schedule_ids_from(first);
            for note in ids.by_ref().take(SLICE).filter_map(|id| of_merging(state.schedule(id)?)) {
                if notes.len() < NOTES_MAX {
                    notes.push(note);
                } else {
                    others += 1;
                }
            }
            ids.next()
        });
        tokio::task::yield_now().await;
    }
    notes.extend(
        (others > 0).then(|| format!("So do {others} more. The report names each one once it has merged.")),
    );
    notes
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
    // An empty prune changes nothing in any release.
    let command = Command {
        now: shared.clock.now(),
        request: None,
        note: Some(note),
        action: Action::Prune(Prune::default()),
    };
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_2_an_old_level_rises_by_a_majority_and_never_past_an_older_member() {
        let may_raise = |levels: [Option<u32>; 4]| {
            let members =
                (1..).zip(levels).map(|(id, level)| MemberLevel { node: NodeId(id), level, holds: true });
            may_raise_to_oldest(&[1, 2, 3].map(NodeId), &members.collect::<Vec<_>>())
        };
        let (own, oldest, older) =
            (Some(FEATURE_LEVEL), Some(OLDEST_FEATURE_LEVEL), Some(OLDEST_FEATURE_LEVEL - 1));
        assert!(may_raise([own, oldest, None, None]));
        assert!(!may_raise([own, None, None, own]), "the fourth member does not vote");
        assert!(!may_raise([own, own, older, None]));
    }
}
