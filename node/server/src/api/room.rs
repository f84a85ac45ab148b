//! Limits on the records that one team adds to the replicated state, which every node holds in memory.
//!
//! - ROOM-1: a full namespace can still be paused, cancelled, settled, shrunk and deleted.
//! - ROOM-2: a repeated request adds nothing, and gets its first answer (API-2).
//! - ROOM-3: a command holds its room from its check until it is applied. So concurrent commands cannot take the same.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use arcstr::ArcStr;
use belfry_core::quota::Quota;
use belfry_core::state::Demand;
use belfry_core::{DrawnId, State};

use crate::errors::NoRoom;

/// The limits, and the room of the commands that are being proposed.
pub(super) struct Room {
    pub(super) quota: Quota,
    /// 0 follows the memory.
    request_ids_max: u64,
    /// By namespace. No entry is 0.
    reserved: Mutex<BTreeMap<ArcStr, Reserved>>,
}

/// The stored bytes and the load that commands will add.
#[derive(Clone, Copy, Default)]
struct Reserved {
    stored: u64,
    load: u64,
}

/// The room of one command, until this is dropped.
pub(super) struct Reservation<'a> {
    room: &'a Room,
    demand: Demand,
}

impl Room {
    pub(super) fn new(quota: Quota, request_ids_max: u64) -> Self {
        Self { quota, request_ids_max, reserved: Mutex::default() }
    }

    /// Refuses a demand that exceeds a limit. Gives `None` if it needs no room.
    pub(super) fn reserve(
        &self,
        state: &State,
        request: Option<&DrawnId>,
        demand: Demand,
    ) -> Result<Option<Reservation<'_>>, NoRoom> {
        match request {
            Some(id) if state.has_answered(id) => return Ok(None),
            Some(id) => {
                let own = state.answers_beside(id);
                let max = match self.request_ids_max {
                    0 => self.quota.request_ids(state, id),
                    set => set,
                };
                if own >= max {
                    return Err(NoRoom::RequestIds { max });
                }
            }
            None => {}
        }
        let (namespace, more) = (demand.namespace.clone(), demand.bytes);
        if demand.load_bytes() == 0 {
            return Ok(None);
        }
        let mut reserved = self.reserved.lock().unwrap_or_else(PoisonError::into_inner);
        let own = reserved.get(&namespace).copied().unwrap_or_default();
        let (stored, max) = (state.stored_bytes(&namespace) + own.stored, self.quota.namespace_bytes_max);
        if more > 0 && stored + more > max {
            return Err(NoRoom::Namespace { namespace, stored, more, max });
        }
        let (stored, more) = (state.load_bytes(&namespace) + own.load, demand.load_bytes());
        let max =
            self.quota.share(state, &namespace, reserved.values().map(|it| it.load).sum::<u64>() - own.load);
        let is_spared = || demand.is_work && own.load + more <= self.quota.beyond_share(state, &namespace);
        if stored + more > max && !is_spared() {
            let memory_mib = self.quota.memory_bytes >> 20;
            return Err(NoRoom::Memory { namespace, stored, more, max, memory_mib });
        }
        reserved.insert(namespace, Reserved { stored: own.stored + demand.bytes, load: own.load + more });
        Ok(Some(Reservation { room: self, demand }))
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        let mut reserved = self.room.reserved.lock().unwrap_or_else(PoisonError::into_inner);
        let own = reserved.get_mut(&self.demand.namespace).expect("every reservation is counted");
        own.stored -= self.demand.bytes;
        own.load -= self.demand.load_bytes();
        if own.load == 0 {
            reserved.remove(&self.demand.namespace);
        }
    }
}

#[cfg(test)]
mod tests {
    use belfry_core::definition::{Declaration, Target, Timing};
    use belfry_core::{Action, Command, Definition, LogPosition, Revision, ScheduleKey, UnixMillis};

    use super::*;

    #[test]
    fn beyond_its_share_a_namespace_gets_some_runs_but_no_items() {
        let declaration = Declaration { bytes: vec![0; 1 << 20].into(), former: None };
        let target = Target { handler: "h".into(), payload: Default::default() };
        let action = Action::CreateSchedule {
            key: ScheduleKey::new("a", "large"),
            uid: "u".into(),
            definition: Definition::new(declaration, Timing::of("at"), target).into(),
            previous: None,
            next_fire_at: None,
            calendars: Revision(0),
            pause: None,
        };
        let (room, mut state) =
            (Room::new(Quota { memory_bytes: 1 << 20, ..Quota::NONE }, 0), State::default());
        let command = Command { now: UnixMillis(0), request: None, note: None, action };
        state.apply(LogPosition::default(), command).outcome.unwrap();
        let is_taken = |bytes, firing, is_work| {
            let demand = Demand { namespace: "a".into(), bytes, firing, is_work, reach: 0 };
            room.reserve(&state, None, demand).is_ok()
        };
        assert!(is_taken(60_000, 0, true));
        assert!(!is_taken(70_000, 0, true) && !is_taken(1, 0, false) && !is_taken(0, 1, false));
    }
}
