//! Masks the credentials of requests in answers, and finds them again when a mask is written back (HIDDEN-1, HIDDEN-2).

use std::sync::Arc;

use belfry_core::{Definition, Feature, ScheduleKey, State};
use belfry_proto::v1 as pb;
use belfry_schedule::{Violations, secrets};

use super::Api;
use crate::codec::definition::{declared, declared_target};
use crate::names;

/// Reports whether answers have masks. A leader of 0.4.0 would store one that is written back.
pub(super) fn hides_credentials(state: &State) -> bool {
    state.has(Feature::HiddenCredentials)
}

/// The declaration of a schedule as answers show it.
pub(super) fn declaration(definition: &Definition, hides_credentials: bool) -> pb::Schedule {
    let mut declared = declared(definition);
    if hides_credentials && let Some(hidden) = declared.target.as_ref().and_then(secrets::hidden) {
        declared.target = Some(hidden);
    }
    declared
}

impl Api {
    /// Replaces the masks of a written schedule by the values of a generation. 0 stands for the present one.
    pub(super) fn unmask(
        &self,
        key: &ScheduleKey,
        generation: u64,
        given: &mut pb::Schedule,
        found: &mut Violations,
    ) {
        if let Some(target) = given.target.as_mut().filter(|target| secrets::has_masks(target)) {
            let stored = self.0.replica.read(|state| definition_of(state, key, generation));
            secrets::keep(target, stored.as_deref().map(declared_target).as_ref(), found);
        }
    }
}

/// The audit log has former definitions, also those of a deleted schedule.
fn definition_of(state: &State, key: &ScheduleKey, generation: u64) -> Option<Arc<Definition>> {
    let present = state.schedule_named(key).filter(|it| generation == 0 || it.generation.0 == generation);
    if present.is_some() || generation == 0 {
        return present.map(|it| it.definition.clone());
    }
    let name = names::schedule_name(key);
    let own = state.changes_before(u64::MAX).filter(|(_, change)| *change.note.resource == *name);
    let mut formers = own.filter_map(|(_, change)| change.former.as_ref());
    formers.find(|it| it.generation.0 == generation).map(|it| it.definition.clone())
}
