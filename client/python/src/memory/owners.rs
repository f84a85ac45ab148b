//! `declare` in memory: versions, renames and retirement. It keeps no edits and no aliases.

use belfry_schedule::names::last;
use belfry_sdk::{ClientError, Schedule, names, pb};
use pb::declaration::{Action, Entry};

use super::{Kept, ownership, refusal};
use crate::schedule::mistakes_of_set;

impl Kept {
    /// Carries out a declaration. An error leaves it half done, so the caller works on a copy.
    pub(super) fn declare(
        &mut self,
        owner: &str,
        version: u64,
        schedules: Vec<Schedule>,
        remove: &[String],
        now: i64,
    ) -> Result<pb::Declaration, ClientError> {
        let set = schedules.into_iter().map(|schedule| schedule.into_declared(&self.namespace));
        let set: Vec<_> = set.collect::<Result<_, _>>()?;
        let mut found = mistakes_of_set(owner, &set, remove);
        if version == 0 {
            found.add("version", "must be at least 1");
        }
        found.check().map_err(ClientError::invalid)?;
        let highest = self.versions.entry(owner.to_owned()).or_default();
        if version <= *highest {
            return Ok(pb::Declaration { version: *highest, ..Default::default() });
        }
        *highest = version;
        if set.is_empty() && remove.is_empty() {
            return Err(refused("the set is empty: name all schedules in `remove`".to_owned()));
        }
        let mut entries = Vec::new();
        for declared in set {
            entries.push(self.take_in(owner, declared, now)?);
        }
        let retired = self.retire_others(owner, &entries, remove, now)?;
        entries.extend(retired);
        Ok(pb::Declaration { applied: true, version, schedules: entries, ..Default::default() })
    }

    /// Stores one schedule of the set.
    fn take_in(
        &mut self,
        owner: &str,
        declared: pb::DeclaredSchedule,
        now: i64,
    ) -> Result<Entry, ClientError> {
        let name = names::schedule(&self.namespace, &declared.schedule_id)?;
        let mut entry = Entry { schedule_id: declared.schedule_id, ..Default::default() };
        let mut before = self.schedules.get(&name).cloned();
        if before.is_none() && !declared.formerly.is_empty() {
            before = self.rename(&names::schedule(&self.namespace, &declared.formerly)?, &name);
        }
        let tie = before.as_ref().and_then(ownership);
        if let Some(other) = tie
            && other.owner != owner
            && other.retire_time.is_none()
        {
            return Err(refused(format!("{name} belongs to the owner {}", other.owner)));
        }
        let mut given = declared.schedule.unwrap_or_default();
        if declared.by_hand {
            given.timing.get_or_insert_default().include =
                vec![pb::Rule { rule: Some(belfry_schedule::by_hand()) }];
        }
        let empty_list = given.each.take_if(|each| each.items.is_empty() && !each.executors);
        self.store(pb::UpdateScheduleRequest { schedule: Some(given), ..Default::default() }, now)?;
        let after = self.existing(&name)?;
        after.each = after.each.take().or(empty_list);
        let own = pb::Ownership { owner: owner.to_owned(), ..Default::default() };
        after.status.get_or_insert_default().ownership = Some(Box::new(own));
        let settings = |it: &pb::Schedule| pb::Schedule { status: None, pause: None, state: 0, ..it.clone() };
        let action = match (&before, tie) {
            (None, _) => Action::Created,
            (Some(before), _) if before.name != name => {
                entry.formerly = declared.formerly;
                Action::Renamed
            }
            (Some(_), None) => Action::Adopted,
            (Some(_), Some(tie)) if tie.retire_time.is_some() => Action::Restored,
            (Some(before), Some(_)) if settings(before) == settings(after) => Action::Unchanged,
            (Some(_), Some(_)) => Action::Updated,
        };
        entry.set_action(action);
        self.hold(&name, |_| ())?;
        Ok(entry)
    }

    /// Gives the pauses and runs of a schedule to a new name, and takes the schedule out.
    fn rename(&mut self, old: &str, new: &str) -> Option<pb::Schedule> {
        let schedule = self.schedules.remove(old)?;
        let holds = self.holds.remove(old).unwrap_or_default();
        self.holds.insert(new.to_owned(), holds);
        for run in self.runs.iter_mut().filter(|run| super::is_of(run, old)) {
            run.name = run.name.replacen(old, new, 1);
        }
        Some(schedule)
    }

    /// Retires the schedules of the owner that are not in the set.
    fn retire_others(
        &mut self,
        owner: &str,
        set: &[Entry],
        remove: &[String],
        now: i64,
    ) -> Result<Vec<Entry>, ClientError> {
        let action_of = |it: &pb::Schedule| {
            set.iter().find(|entry| entry.schedule_id == last(&it.name)).map(Entry::action)
        };
        let is_live = |it: &pb::Schedule| {
            ownership(it).is_some_and(|tie| tie.owner == owner && tie.retire_time.is_none())
        };
        let gone: Vec<_> =
            self.schedules.values().filter(|it| is_live(it) && action_of(it).is_none()).cloned().collect();
        let mut entries = Vec::new();
        for old in gone {
            let id = last(&old.name).to_owned();
            if !remove.contains(&id) {
                if set.is_empty() {
                    return Err(refused(format!("the set is empty: name {id} in `remove`")));
                }
                if self
                    .schedules
                    .values()
                    .any(|new| action_of(new) == Some(Action::Created) && new.target == old.target)
                {
                    let why =
                        format!("a new schedule has the target of {id}: name {id} in `formerly` or `remove`");
                    return Err(refused(why));
                }
            }
            let status = self.existing(&id)?.status.get_or_insert_default();
            status.next_times.clear();
            status.ownership.get_or_insert_default().retire_time = Some(belfry_schedule::timestamp(now));
            self.hold(&id, |_| ())?;
            entries.push(Entry { schedule_id: id, action: Action::Retired.into(), ..Default::default() });
        }
        Ok(entries)
    }
}

fn refused(why: String) -> ClientError {
    ClientError::FailedPrecondition(refusal("SET_REFUSED", why))
}
