//! Limits on the records that one team adds to the replicated state, which every node holds in memory.
//!
//! - ROOM-1: a full namespace can still be paused, cancelled, settled, shrunk and deleted.
//! - ROOM-2: a repeated request adds nothing, and gets its first answer (API-2).

use arcstr::ArcStr;
use belfry_core::{Command, DrawnId, State};

use crate::config::Limits;
use crate::errors::NoRoom;

/// The room that a command needs.
pub(super) struct Demand {
    request: Option<DrawnId>,
    /// The namespace that grows, and the bytes.
    growth: Option<(ArcStr, u64)>,
}

impl Demand {
    pub(super) fn of(state: &State, command: &Command) -> Self {
        let request = command.request.as_ref().map(|request| request.id.clone());
        Self { request, growth: state.growth(&command.action) }
    }

    /// Refuses a demand that exceeds a limit.
    pub(super) fn check(self, state: &State, limits: &Limits) -> Result<(), NoRoom> {
        match &self.request {
            Some(id) if state.has_answered(id) => return Ok(()),
            Some(id) if state.answers_beside(id) >= limits.request_ids_max => {
                return Err(NoRoom::RequestIds { max: limits.request_ids_max });
            }
            Some(_) | None => {}
        }
        let Some((namespace, more)) = self.growth else { return Ok(()) };
        let (stored, max) = (state.stored_bytes(&namespace), limits.namespace_bytes_max);
        if stored + more > max { Err(NoRoom::Namespace { namespace, stored, more, max }) } else { Ok(()) }
    }
}
