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

/// Request ids for each GiB of a node. An id takes about 100 bytes, so they fill a fifth of it.
const IDS_IN_A_GIB: u64 = 2_000_000;

/// The limits, and the room of the commands that are being proposed.
pub(super) struct Room {
    pub(super) quota: Quota,
    /// 0 follows the memory.
    request_ids_max: u64,
    /// Bytes by namespace. No entry is 0.
    reserved: Mutex<BTreeMap<ArcStr, u64>>,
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

    /// The limit on an account's request ids, while other accounts have so many. By default, all accounts share those that exceed
    /// [`IDS_IN_A_GIB`].
    fn request_ids_beside(&self, others: u64) -> u64 {
        // ANSWERS-2 needs fewer than 2^32 of all accounts.
        const GIB_MAX: u64 = 64;
        let in_all = (self.quota.memory_bytes >> 30).min(GIB_MAX) * IDS_IN_A_GIB;
        match self.request_ids_max {
            0 => in_all.saturating_sub(others).max(IDS_IN_A_GIB),
            set => set,
        }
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
                let max = self.request_ids_beside(state.answer_count().saturating_sub(own));
                if own >= max {
                    return Err(NoRoom::RequestIds { max });
                }
            }
            None => {}
        }
        let (namespace, more) = (demand.namespace.clone(), demand.bytes);
        if more == 0 {
            return Ok(None);
        }
        let mut reserved = self.reserved.lock().unwrap_or_else(PoisonError::into_inner);
        let own = reserved.get(&namespace).copied().unwrap_or(0);
        let stored = state.stored_bytes(&namespace) + own;
        let max = self.quota.of(state, &namespace, reserved.values().sum::<u64>() - own);
        if stored + more <= max {
            *reserved.entry(namespace).or_default() += more;
            Ok(Some(Reservation { room: self, demand }))
        } else if max == self.quota.namespace_bytes_max {
            Err(NoRoom::Namespace { namespace, stored, more, max })
        } else {
            Err(NoRoom::Memory { namespace, stored, more, max, memory_mib: self.quota.memory_bytes >> 20 })
        }
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        let mut reserved = self.room.reserved.lock().unwrap_or_else(PoisonError::into_inner);
        let bytes = reserved.get_mut(&self.demand.namespace).expect("every reservation is counted");
        *bytes -= self.demand.bytes;
        if *bytes == 0 {
            reserved.remove(&self.demand.namespace);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_on_request_ids_follows_the_memory_unless_it_is_set() {
        let room = |mib: u64, set| Room::new(Quota { memory_bytes: mib << 20, ..Quota::NONE }, set);
        let limit = |mib, set| room(mib, set).request_ids_beside(0);
        assert_eq!([limit(256, 0), limit(8192, 0), limit(8192, 7)], [2_000_000, 16_000_000, 7]);
        let beside = |others| room(8192, 0).request_ids_beside(others);
        assert_eq!([beside(10_000_000), beside(16_000_000)], [6_000_000, 2_000_000]);
    }
}
