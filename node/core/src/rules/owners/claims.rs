//! The processes that may take the runs of an owner. A handler's name is no identity: two services may both have `send-mail`.
//!
//! - OWNER-7: if a process of an owner has offered a handler, only that owner's processes get its runs with that handler. That
//!   includes the schedules with its name in [`OWNER_LABEL`]. A service that declares for other programs has offered no such handler.
//! - OWNER-8: the runs of a schedule with a timing go only to those of them that declare it with one. So a job behind a flag stays off.

use crate::data::command::Effect;
use crate::data::definition::Definition;
use crate::data::ids::ScheduleKey;
use crate::data::owner::{Claim, OWNER_LABEL, Role};
use crate::data::schedule::Schedule;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Tells the leader of the ready runs of an owner again, before it gets these roles.
    pub(super) fn renew_claims(&mut self, owner: &ScheduleKey, roles: &[Role]) {
        let state = &*self.state;
        if roles.is_empty() && state.owner(owner).is_none_or(|it| it.standing.roles.is_empty()) {
            return;
        }
        let runs = state.ready().iter().filter(|id| {
            let schedule = &state.slots[&state.runs[id].schedule].schedule;
            schedule.key.namespace == owner.namespace && state.claimant(schedule) == Some(&owner.name)
        });
        self.effects.extend(runs.map(Effect::Offer));
    }
}

impl State {
    /// The processes that may take the runs of a schedule that have a definition. `None` stands for all that have the handler.
    pub fn claim(&self, schedule: &Schedule, definition: &Definition) -> Option<Claim> {
        let name = self.claimant(schedule)?;
        let owner = self.owner(&ScheduleKey::new(schedule.key.namespace.clone(), name))?;
        // With labels or a roster, a person has chosen the executors.
        let is_chosen = !definition.executor_labels.is_empty() || definition.has_roster();
        if is_chosen || !owner.standing.roles.iter().any(|role| role.offers(definition)) {
            return None;
        }
        let declared = self.schedule(self.declared(schedule.id))?;
        let is_timed = owner.role_of(&declared.key.name).is_some_and(|role| role.offers(definition))
            && owner.member(&declared.key.name).is_some_and(|it| !it.definition.timing.allows_never);
        let former = self.ownership(declared).into_iter().flat_map(|it| &it.former_names);
        let names = if is_timed { former.chain([&declared.key.name]).cloned().collect() } else { Vec::new() };
        Some(Claim { owner: owner.key.to_string(), names })
    }

    /// The name of the owner that has declared a schedule, or whose process has set it.
    pub fn claimant<'a>(&'a self, schedule: &'a Schedule) -> Option<&'a str> {
        match self.ownership(schedule) {
            Some(ownership) => Some(&ownership.owner),
            None => schedule.definition.labels.get(OWNER_LABEL).map(String::as_str),
        }
    }
}
