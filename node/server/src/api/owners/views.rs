//! Reads owners.

use std::collections::BTreeMap;

use belfry_core::account::Right;
use belfry_core::owner::Owner;
use belfry_core::{ScheduleKey, State};
use belfry_diagnosis::now::StrandedSet;
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_schedule::settings::differences;
use pb::owner::{Entry, Version};

use crate::access::Caller;
use crate::api::encode::timestamp;
use crate::api::pages::{self, Place};
use crate::api::{Api, Freshness};
use crate::codec::definition::declared;
use crate::errors::ApiError;
use crate::names;

impl Api {
    pub(super) async fn read_owner(
        &self,
        caller: &Caller,
        request: pb::GetOwnerRequest,
        freshness: Freshness,
    ) -> Result<pb::Owner, ApiError> {
        let key = self.owner_key(&request.name, Violations::default())?;
        self.barrier(&caller.may(Right::View, &key.namespace)?, freshness).await?;
        let found = self.0.replica.read(|state| {
            let owned = state.owned_by(&key).map(|schedule| {
                let retired_at = state.ownership(schedule).and_then(|it| it.retired_at);
                (schedule.key.name.clone(), schedule.definition.clone(), retired_at)
            });
            Some((state.owner(&key)?.clone(), owned.collect::<Vec<_>>()))
        });
        let (owner, owned) = found.ok_or(ApiError::OwnerNotFound { key })?;
        let deleted = Entry { deleted: true, ..Default::default() };
        let mut entries: BTreeMap<_, _> =
            owner.members().map(|it| (it.name.clone(), deleted.clone())).collect();
        for (name, definition, retired_at) in owned {
            let mut entry = Entry { retire_time: retired_at.map(timestamp), ..Default::default() };
            if let Some(member) = owner.member(&name)
                && member.definition != definition
            {
                entry.edited_fields = differences(&declared(&member.definition), &declared(&definition));
            }
            entries.insert(name, entry);
        }
        let schedules =
            entries.into_iter().map(|(name, entry)| Entry { schedule_id: name.to_string(), ..entry });
        Ok(pb::Owner {
            schedules: schedules.collect(),
            ..self.0.replica.read(|state| self.show_owner(state, &owner))
        })
    }

    pub(super) async fn read_owners(
        &self,
        caller: &Caller,
        request: pb::ListOwnersRequest,
        freshness: Freshness,
    ) -> Result<pb::ListOwnersResponse, ApiError> {
        let mut found = Violations::default();
        let namespace = found.take("parent", names::parse_namespaces(&request.parent, self.name_max()));
        let size = pages::size(request.page_size, self.0.limits.page_size_max, &mut found);
        let list = format!("ListOwners {}", request.parent);
        let place = pages::place(&list, &request.page_token, &mut found);
        let namespace = found.or(namespace)?;
        let from = match place {
            Some(Place::Schedule(key)) => key,
            Some(_of_another_list) => return Err(pages::foreign().into()),
            None => ScheduleKey::new(namespace.unwrap_or_default(), ""),
        };
        self.barrier(&caller.may_on(Right::View, namespace)?, freshness).await?;
        Ok(self.0.replica.read(|state| {
            let mut inside = state
                .owners_from(&from)
                .take_while(|it| namespace.is_none_or(|name| it.key.namespace == name));
            let owners: Vec<_> = inside.by_ref().take(size).map(|it| self.show_owner(state, it)).collect();
            let next = inside.next().map(|next| pages::token(&list, &Place::Schedule(next.key.clone())));
            pb::ListOwnersResponse { owners, next_page_token: next.unwrap_or_default() }
        }))
    }

    fn show_owner(&self, state: &State, owner: &Owner) -> pb::Owner {
        let running = self.0.leader.declarations().running().get(&owner.key).cloned().unwrap_or_default();
        let versions = owner.sets.iter().rev().map(|set| Version {
            version: set.version,
            declare_time: Some(timestamp(set.declared_at)),
            schedule_count: set.members.len() as u32,
            executor_count: running
                .iter()
                .find(|it| Some(it.digest) == set.digest)
                .map_or(0, |it| it.executors),
        });
        let stranded = StrandedSet::read(state, &owner.key, &running, self.0.clock.now());
        pb::Owner {
            warning: stranded.iter().map(StrandedSet::text).collect::<Vec<_>>().join(". "),
            name: names::owner_name(&owner.key),
            version: owner.version,
            highest_version: owner.highest_version(),
            versions: versions.collect(),
            schedules: Vec::new(),
            follows_executors: owner.follows_executors(),
        }
    }
}
