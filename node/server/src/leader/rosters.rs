//! Keeps the rosters of schedules that run on each executor.
//!
//! An executor with a fixed name joins while it is connected and fits. It stays while it is away. It leaves when it is
//! connected without the labels of the schedule, or has missed runs for `forget_after`.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use belfry_core::each::RosterChange;
use belfry_core::quota::Quota;
use belfry_core::{Action, Command, Schedule, ScheduleId, State, UnixMillis, liveness};
use belfry_diagnosis::items::{fits_group, roster_name};
use belfry_proto::v1 as pb;
use tokio::time::Instant;

use super::{EXECUTORS_DIAL_FOR, Shared};

/// Shortest time between two rounds. The list of executors is as old as this.
const PERIOD: Duration = Duration::from_millis(250);

/// A round is followed by a rest of this many times its length, so that large rosters take little of the leader's time.
const REST_FACTOR: u32 = 20;

/// Longest rest. A round seems long if its thread was held up, too.
const REST_MAX: Duration = Duration::from_secs(5);

/// Proposes changes of rosters until the reign ends.
pub(super) async fn run(shared: Arc<Shared>, executors: Arc<Mutex<pb::ListExecutorsResponse>>) {
    let (began_at, mut rest) = (Instant::now(), PERIOD);
    loop {
        tokio::time::sleep(rest).await;
        let rosters: Vec<_> = shared.replica.read(|state| {
            state.groups().filter(|group| group.definition.has_roster()).map(|group| group.id).collect()
        });
        if rosters.is_empty() {
            rest = PERIOD;
            continue;
        }
        let connected = executors.lock().unwrap_or_else(PoisonError::into_inner).executors.clone();
        let mut busy_for = Duration::ZERO;
        for group in rosters {
            busy_for += update(&shared, group, &connected, began_at.elapsed() >= EXECUTORS_DIAL_FOR).await;
            tokio::task::yield_now().await;
        }
        rest = (busy_for * REST_FACTOR).clamp(PERIOD, REST_MAX);
    }
}

/// Brings one roster up to date. Executors leave only if `are_all` known. Returns the time that the comparison took.
pub(super) async fn update(
    shared: &Shared,
    group: ScheduleId,
    connected: &[pb::ExecutorStatus],
    are_all: bool,
) -> Duration {
    let (began_at, now) = (Instant::now(), shared.clock.now());
    let change = shared.replica.read(|state| {
        change(state, state.schedule(group)?, connected, are_all, now, shared.limits.retention.quota)
    });
    let took = began_at.elapsed();
    if let Some(change) = change {
        let command = Command { now, request: None, note: None, action: Action::ChangeRoster(change) };
        shared.propose("roster", &command).await;
    }
    took
}

/// The change that a roster needs, if it needs one.
fn change(
    state: &State,
    group: &Schedule,
    connected: &[pb::ExecutorStatus],
    are_all: bool,
    now: UnixMillis,
    quota: Quota,
) -> Option<RosterChange> {
    let each = group.definition.each.as_ref().filter(|each| each.is_roster && !group.is_deleted())?;
    let [fitting, present] = [true, false].map(|with_labels| {
        let fits_group = fits_group(group, with_labels);
        connected.iter().filter(|one| fits_group(one)).filter_map(roster_name).collect::<BTreeSet<_>>()
    });
    let (mut new, mut left) = (fitting.clone(), Vec::new());
    let mut joined = Vec::new();
    for item in state.items_under(group) {
        let name = item.item()?;
        if item.is_removed() {
            // It still has its place.
            joined.extend(new.take(name).map(str::to_owned));
            continue;
        }
        if new.remove(name) || !are_all {
            continue;
        }
        let is_over = |after: &Duration| {
            liveness::missing_since(state, item).is_some_and(|since| since.plus(*after) <= now)
        };
        let reason = match each.forget_after.filter(is_over) {
            _ if present.contains(name) => "the executor does not have the labels of the schedule".to_owned(),
            Some(after) => format!("the executor was away for {}", belfry_timing::format_duration(after)),
            None => continue,
        };
        left.push((name.to_owned(), reason));
    }
    let room = if new.is_empty() { 0 } else { state.places_on_roster(group, quota) };
    joined.extend(new.into_iter().take(room).map(str::to_owned));
    (joined.len() + left.len() > 0).then_some(RosterChange {
        group: group.id,
        revision: group.revision,
        joined,
        left,
    })
}
