//! Puts the set of an owner in force, by the rules for single schedules.
//!
//! - OWNER-1: a declaration changes all of its schedules or none. So every reason for which those rules could refuse is
//!   checked first, in `set_checks.rs`.
//! - OWNER-6: a roll-back stops the bad version. Runs that wait, and the retries of those under way, get the restored
//!   definition. So do they for each set of executors. A set with a version of its own moves them only to a renamed handler.

use std::sync::Arc;

use arcstr::ArcStr;

use crate::data::command::{Outcome, Rejection};
use crate::data::ids::{Revision, ScheduleId, ScheduleKey};
use crate::data::object::{Object, ObjectKind, ObjectName};
use crate::data::owner::{Declare, Origin, Owner, Ownership, Put, Standing, is_off};
use crate::data::schedule::Schedule;
use crate::rules::items::regroups;
use crate::rules::state::Sign;
use crate::rules::{State, Step};

impl Step<'_> {
    pub(crate) fn declare(&mut self, declare: &Declare) -> Result<Outcome, Rejection> {
        self.state.check_declare(declare)?;
        self.check_instants(declare)?;
        self.are_links_checked = true;
        let stand_ins: Vec<_> =
            declare.stored().filter_map(|(id, _)| Some((id, self.state.stand_in(declare, id)?.id))).collect();
        let goes_off = |(id, put): &(ScheduleId, &Put)| {
            is_off(&put.definition) && !is_off(&self.state.slots[id].schedule.definition)
        };
        let switched_off: Vec<_> = declare.stored().filter(goes_off).map(|(id, _)| id).collect();
        let is_dropped = |(id, put): &(ScheduleId, &Put)| {
            self.state.returns_after_drop(declare, put, &self.state.slots[id].schedule)
        };
        let dropped: Vec<_> = declare.stored().filter(is_dropped).map(|(id, _)| id).collect();
        declare.terms.freed.iter().for_each(|name| self.free_name(&declare.owner, name));
        // Names go first, because the new links use them.
        for (id, put) in declare.stored() {
            self.adopt(id, &declare.owner);
            if self.state.slots[&id].schedule.key.name != put.name {
                self.rename_schedule(id, &put.name);
            }
            if declare.terms.origin != Origin::Version {
                self.mark_redefined(id, put);
            }
            self.doubt_item_gaps(declare, put, id);
        }
        declare.stored().for_each(|(id, put)| self.miss_unknown_instants(id, &put.definition));
        for put in &declare.puts {
            if self.put(declare, put).is_err() {
                self.leave_out(declare.key_of(put));
            }
        }
        declare.leaving.iter().for_each(|id| self.begin_retirement(*id));
        declare.terms.withdrawn.iter().for_each(|id| self.end_withdrawn(*id));
        if declare.terms.origin == Origin::Switch {
            declare
                .leaving
                .iter()
                .chain(&switched_off)
                .for_each(|id| self.end_unclaimed(*id, declare.set.declared_at));
        }
        stand_ins.into_iter().for_each(|(id, stand_in)| self.pass_over_replaced(id, stand_in));
        // A schedule that returns is behind, and its downstream schedules could take no edit from then on.
        for (id, put) in declare.stored() {
            if dropped.contains(&id) {
                self.doubt_gaps(id);
            } else if !is_off(&put.definition) && declare.asks_for(put) {
                self.note_drop(id, false);
            }
            if self.state.slots[&id].schedule.is_retired() {
                self.end_retirement(id, put.retime, put.calendars);
            } else if !is_off(&put.definition) {
                self.switch_on(id);
            }
        }
        for (put, slip) in declare.puts.iter().filter_map(|put| Some((put, put.slip?))) {
            let id = put.current.map(|(id, _)| id).or_else(|| self.state.id_named(&declare.key_of(put)));
            id.into_iter().for_each(|id| self.note_slip(id, slip));
        }
        let owner = declare.owner_after(self.state.owner(&declare.owner), self.revision(), self.now);
        Ok(self.store_owner(owner))
    }

    /// Replaces the standing of an owner.
    pub(crate) fn set_standing(
        &mut self,
        key: &ScheduleKey,
        expected: Revision,
        standing: Standing,
    ) -> Result<Outcome, Rejection> {
        match self.state.owner(key) {
            Some(owner) if owner.revision == expected => {
                Ok(self.store_owner(Owner { revision: self.revision(), standing, ..owner.clone() }))
            }
            other => Err(Rejection::ObjectRevisionMismatch {
                name: ObjectName::Owner(key.clone()),
                current: other.map(|owner| owner.revision).unwrap_or_default(),
            }),
        }
    }

    /// Deletes an owner. Any executor with the handler may then take its runs.
    pub(crate) fn delete_owner(
        &mut self,
        key: &ScheduleKey,
        expected: Option<Revision>,
    ) -> Result<Outcome, Rejection> {
        let name = ObjectName::Owner(key.clone());
        self.state.deletable(&name, expected)?;
        self.renew_claims(key, &[]);
        self.delete_object(name, expected)
    }

    /// Lets the open runs of a schedule follow the definition that it is about to get (OWNER-6).
    fn mark_redefined(&mut self, id: ScheduleId, put: &Put) {
        let schedule = &self.state.slots[&id].schedule;
        let is_changed = schedule.definition != put.definition;
        let has_former_runs = |it: &&Schedule| {
            (is_changed && self.state.slots[&it.id].is_active()) || !it.rare().retired.is_empty()
        };
        let concerned: Vec<_> =
            self.state.with_items(schedule).filter(has_former_runs).map(|it| it.id).collect();
        if concerned.is_empty() {
            return;
        }
        let Some(ownership) = self.state.ownership(schedule) else { return };
        let ownership = Ownership { redefined_at: Some(self.now), ..ownership.clone() };
        self.set_ownership(id, Some(Arc::new(ownership)));
        if !is_changed {
            // No edit follows that would reconcile them.
            concerned.into_iter().for_each(|id| self.reconcile(id));
        }
    }

    fn put(&mut self, declare: &Declare, put: &Put) -> Result<(), Rejection> {
        let key = declare.key_of(put);
        let action = put.action(key.clone());
        match put.current {
            Some((id, _)) if regroups(&self.state.slots[&id].schedule.definition, &put.definition) => {
                self.regroup(id, action)?
            }
            Some(_) | None => self.act(action)?,
        };
        self.adopt(self.state.find(&key)?, &declare.owner);
        Ok(())
    }

    fn adopt(&mut self, id: ScheduleId, owner: &ScheduleKey) {
        let former = self.state.ownership(&self.state.slots[&id].schedule);
        if former.is_none_or(|former| former.owner != owner.name) {
            let ownership = Ownership { owner: owner.name.clone(), ..former.cloned().unwrap_or_default() };
            self.set_ownership(id, Some(Arc::new(ownership)));
        }
    }

    pub(super) fn set_ownership(&mut self, id: ScheduleId, ownership: Option<Arc<Ownership>>) {
        self.state.weigh(Sign::Minus, id);
        self.state.index_ownership(Sign::Minus, id);
        self.schedule_mut(id).change_rare(|rare| rare.ownership = ownership);
        self.state.index_ownership(Sign::Plus, id);
        self.state.weigh(Sign::Plus, id);
    }

    fn store_owner(&mut self, owner: Owner) -> Outcome {
        self.renew_claims(&owner.key, &owner.standing.roles);
        let name = ObjectName::Owner(owner.key.clone());
        Outcome::Object(Box::new(self.store_object(name, ObjectKind::Owner(Arc::new(owner)))))
    }
}

impl State {
    /// Puts a schedule that is not deleted into the indexes of owners and former names, or takes it out.
    pub(crate) fn index_ownership(&mut self, sign: Sign, id: ScheduleId) {
        let schedule = &self.slots[&id].schedule;
        let (Some(ownership), None) = (&schedule.rare().ownership, schedule.item()) else { return };
        let key = |name: &ArcStr| ScheduleKey::new(schedule.key.namespace.clone(), name.clone());
        let names = ownership.former_names.iter().map(key);
        match sign {
            Sign::Plus => {
                self.owners.owned.insert((key(&ownership.owner), id));
                self.owners.former_names.extend(names.map(|name| (name, id)));
            }
            Sign::Minus => {
                self.owners.owned.remove(&(key(&ownership.owner), id));
                names.for_each(|name| _ = self.owners.former_names.remove(&name));
            }
        }
    }

    // ---- readers

    /// The owner of a name.
    pub fn owner(&self, key: &ScheduleKey) -> Option<&Owner> {
        self.object(&ObjectName::Owner(key.clone()))?.owner()
    }

    /// The owner of a schedule, unless that owner was deleted.
    pub fn owner_of(&self, schedule: &Schedule) -> Option<&Owner> {
        let name = self.ownership(schedule)?.owner.clone();
        self.owner(&ScheduleKey::new(schedule.key.namespace.clone(), name))
    }

    /// Owners in order of name, from `from` on.
    pub fn owners_from<'a>(&'a self, from: &ScheduleKey) -> impl Iterator<Item = &'a Owner> + use<'a> {
        self.objects_from(&ObjectName::Owner(from.clone())).map_while(Object::owner)
    }

    /// The schedules of an owner in order of creation, with the retired ones and without items.
    pub fn owned_by<'a>(&'a self, owner: &ScheduleKey) -> impl Iterator<Item = &'a Schedule> + use<'a> {
        let all = (owner.clone(), ScheduleId(0))..=(owner.clone(), ScheduleId(u64::MAX));
        self.owners.owned.range(all).filter_map(|(_, id)| self.schedule(*id))
    }

    /// The ownership of a schedule. An item has that of its group, unless it is retired.
    pub fn ownership<'a>(&'a self, schedule: &'a Schedule) -> Option<&'a Ownership> {
        let own = schedule.rare().ownership.as_deref();
        if own.is_some() || self.owners.owned.is_empty() || schedule.item().is_none() || schedule.is_deleted()
        {
            return own;
        }
        self.schedule_named(&schedule.key.declared())?.rare().ownership.as_deref()
    }
}
