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
    /// Replaces the masks of a written schedule by the values of the version that it was read from.
    pub(super) fn unmask(
        &self,
        key: &ScheduleKey,
        version: &Version,
        given: &mut pb::Schedule,
        found: &mut Violations,
    ) {
        if let Some(target) = given.target.as_mut().filter(|target| secrets::has_masks(target)) {
            let stored = self.0.replica.read(|state| version.definition(state, key));
            secrets::keep(target, stored.as_deref().map(declared_target).as_ref(), found);
        }
    }
}

/// The version that a written schedule names. The default stands for the present one.
#[derive(Default)]
pub(super) struct Version {
    uid: String,
    generation: u64,
}

impl Version {
    pub(super) fn of(given: &pb::Schedule) -> Self {
        Self { uid: given.uid.clone(), generation: given.generation }
    }

    /// The audit log has former definitions, also those of a deleted schedule. `None` if two schedules of this name
    /// had different targets in this generation, and no uid tells them apart.
    fn definition(&self, state: &State, key: &ScheduleKey) -> Option<Arc<Definition>> {
        let present = state.schedule_named(key);
        if self.generation == 0 {
            return present.map(|it| it.definition.clone());
        }
        let known = present.filter(|it| it.uid.with_text(|uid| uid == self.uid)).map(|it| it.id);
        let name = names::schedule_name(key);
        let own = state.changes_before(u64::MAX).filter(|(_, change)| *change.note.resource == *name);
        let formers = own.filter_map(|(_, change)| change.former.as_ref());
        let all = present.map(|it| (it.id, it.generation, &it.definition)).into_iter();
        let all = all.chain(formers.map(|it| (it.schedule, it.generation, &it.definition)));
        let mut fitting = all
            .filter(|(id, generation, _)| {
                generation.0 == self.generation && known.is_none_or(|known| known == *id)
            })
            .map(|(.., definition)| definition);
        let first = fitting.next()?;
        (known.is_some() || fitting.all(|other| other.target == first.target)).then(|| first.clone())
    }
}
