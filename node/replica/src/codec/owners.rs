//! Owners, their command, and the ownership of schedules.

use std::sync::Arc;

use belfry_core::command::Retime;
use belfry_core::coverage::Window;
use belfry_core::owner::{
    Declare, Ignored, Member, Origin, Owner, Ownership, Put, Role, Set, Standing, Terms,
};
use belfry_core::{Action, Revision, ScheduleId, ScheduleKey, UnixMillis};
use belfry_internal as pb;

use super::command::{decode_slip, encode_slip};
use super::definition::{DefinitionDecoder, Stored};
use super::records::{decode_pause, encode_pause};
use super::{CodecError, required};

pub(super) fn encode(owner: &Owner) -> pb::Owner {
    pb::Owner {
        namespace: owner.key.namespace.to_string(),
        name: owner.key.name.to_string(),
        version: owner.version,
        sets: owner.sets.iter().map(|set| encode_set(set)).collect(),
        standing: encode_standing(&owner.standing),
        dropped: owner.dropped.clone(),
    }
}

pub(super) fn decode(owner: pb::Owner, revision: Revision) -> Result<Arc<Owner>, CodecError> {
    let mut definitions = DefinitionDecoder::default();
    let sets =
        owner.sets.into_iter().map(|set| decode_set(set, &mut definitions)).collect::<Result<_, _>>()?;
    let key = ScheduleKey::new(owner.namespace, owner.name);
    Ok(Arc::new(Owner {
        key,
        revision,
        version: owner.version,
        sets,
        standing: decode_standing(owner.standing, &mut definitions)?,
        dropped: owner.dropped,
    }))
}

/// Leaves out the default, which is all that feature level 8 has.
fn encode_standing(standing: &Standing) -> Option<pb::Standing> {
    let dated = |(version, at): (u64, UnixMillis)| pb::standing::Dated { version, unix_ms: at.0 };
    (*standing != Standing::default()).then(|| pb::Standing {
        is_held: standing.is_held,
        switched_from: standing.switched_from.map(dated),
        ignored: standing.ignored.map(|it| dated((it.version, it.since))),
        ignored_as_kept: standing.ignored.and_then(|it| it.kept),
        roles: standing.roles.iter().map(encode_role).collect(),
        warnings: standing.warnings.clone(),
    })
}

fn decode_standing(
    standing: Option<pb::Standing>,
    definitions: &mut DefinitionDecoder,
) -> Result<Standing, CodecError> {
    let pb::Standing { is_held, switched_from, ignored, ignored_as_kept: kept, roles, warnings } =
        standing.unwrap_or_default();
    let dated = |it: pb::standing::Dated| (it.version, UnixMillis(it.unix_ms));
    let ignored = ignored.map(dated).map(|(version, since)| Ignored { version, since, kept });
    let roles = decode_roles(roles, definitions)?;
    Ok(Standing { is_held, switched_from: switched_from.map(dated), ignored, roles, warnings })
}

fn encode_role(role: &Role) -> pb::OwnerRole {
    let handlers = role.handlers.iter();
    pb::OwnerRole {
        digest: role.digest,
        handlers: handlers
            .map(|it| pb::owner_role::Handler { pool: it.0.to_string(), name: it.1.to_string() })
            .collect(),
        removed: role.removed.iter().map(ToString::to_string).collect(),
        members: role.members.iter().map(encode_member).collect(),
    }
}

fn decode_roles(
    roles: Vec<pb::OwnerRole>,
    definitions: &mut DefinitionDecoder,
) -> Result<Vec<Role>, CodecError> {
    let decode = |role: pb::OwnerRole| {
        Ok(Role {
            digest: role.digest,
            handlers: role.handlers.into_iter().map(|it| (it.pool.into(), it.name.into())).collect(),
            removed: role.removed.into_iter().map(Into::into).collect(),
            members: decode_members(role.members, definitions)?,
        })
    };
    roles.into_iter().map(decode).collect()
}

pub(super) fn encode_set_standing(
    owner: &ScheduleKey,
    expected: Revision,
    standing: &Standing,
) -> pb::SetStanding {
    pb::SetStanding {
        namespace: owner.namespace.to_string(),
        owner: owner.name.to_string(),
        expected_revision: expected.0,
        standing: encode_standing(standing),
    }
}

pub(super) fn decode_set_standing(given: pb::SetStanding) -> Result<Action, CodecError> {
    Ok(Action::SetStanding {
        owner: ScheduleKey::new(given.namespace, given.owner),
        expected: Revision(given.expected_revision),
        standing: Box::new(decode_standing(given.standing, &mut DefinitionDecoder::default())?),
    })
}

pub(super) fn encode_ownership(ownership: &Ownership) -> pb::Ownership {
    pb::Ownership {
        owner: ownership.owner.to_string(),
        retired_unix_ms: ownership.retired_at.map(|at| at.0),
        former_names: ownership.former_names.iter().map(ToString::to_string).collect(),
        was_dropped: ownership.was_dropped,
        redefined_unix_ms: ownership.redefined_at.map(|at| at.0),
        withdrawn_unix_ms: ownership
            .withdrawn
            .iter()
            .flat_map(|window| [window.start.0, window.end.0])
            .collect(),
    }
}

pub(super) fn decode_ownership(ownership: pb::Ownership) -> Arc<Ownership> {
    Arc::new(Ownership {
        owner: ownership.owner.into(),
        retired_at: ownership.retired_unix_ms.map(UnixMillis),
        former_names: ownership.former_names.into_iter().map(Into::into).collect(),
        was_dropped: ownership.was_dropped,
        redefined_at: ownership.redefined_unix_ms.map(UnixMillis),
        withdrawn: ownership
            .withdrawn_unix_ms
            .as_chunks()
            .0
            .iter()
            .map(|&[start, end]| Window::new(UnixMillis(start), UnixMillis(end)))
            .collect(),
    })
}

pub(super) fn encode_declare(declare: &Declare) -> pb::Declare {
    pb::Declare {
        namespace: declare.owner.namespace.to_string(),
        owner: declare.owner.name.to_string(),
        expected_revision: declare.expected.map(|revision| revision.0),
        set: Some(encode_set(&declare.set)),
        puts: declare.puts.iter().map(encode_put).collect(),
        leaving: declare.leaving.iter().map(|id| id.0).collect(),
        origin: declare.terms.origin as i32,
        running: declare.terms.running.clone(),
        freed: declare.terms.freed.iter().map(ToString::to_string).collect(),
        withdrawn: declare.terms.withdrawn.iter().map(|id| id.0).collect(),
        roles: declare.terms.roles.iter().map(encode_role).collect(),
        warnings: declare.terms.warnings.clone(),
    }
}

pub(super) fn decode_declare(
    declare: pb::Declare,
    definitions: &mut DefinitionDecoder,
) -> Result<Declare, CodecError> {
    let mut origins = [Origin::Version, Origin::Person, Origin::Executor, Origin::Switch].into_iter();
    let terms = Terms {
        origin: required(origins.find(|origin| *origin as i32 == declare.origin), "Declare", "origin")?,
        running: declare.running,
        freed: declare.freed.into_iter().map(Into::into).collect(),
        withdrawn: declare.withdrawn.into_iter().map(ScheduleId).collect(),
        roles: decode_roles(declare.roles, definitions)?,
        warnings: declare.warnings,
    };
    Ok(Declare {
        terms,
        owner: ScheduleKey::new(declare.namespace, declare.owner),
        expected: declare.expected_revision.map(Revision),
        set: decode_set(required(declare.set, "Declare", "set")?, definitions)?,
        puts: declare.puts.into_iter().map(|put| decode_put(put, definitions)).collect::<Result<_, _>>()?,
        leaving: declare.leaving.into_iter().map(ScheduleId).collect(),
    })
}

fn encode_put(put: &Put) -> pb::declare::Put {
    let next = match put.retime {
        Retime::From(next) => next,
        Retime::Keep => None,
    };
    pb::declare::Put {
        name: put.name.to_string(),
        schedule: put.current.map(|(id, _)| id.0),
        revision: put.current.map_or(0, |(_, revision)| revision.0),
        uid: put.uid.to_string(),
        pause: put.pause.as_ref().map(encode_pause),
        declared: put.definition.declaration.bytes.clone(),
        retime: put.retime != Retime::Keep,
        next_fire_unix_ms: next.map(|at| at.0),
        first_period_ms: super::creation::encode_previous(put.previous, next),
        calendars_revision: put.calendars.0,
        slip: put.slip.map(encode_slip),
    }
}

fn decode_put(put: pb::declare::Put, definitions: &mut DefinitionDecoder) -> Result<Put, CodecError> {
    Ok(Put {
        name: put.name.into(),
        current: put.schedule.map(|id| (ScheduleId(id), Revision(put.revision))),
        uid: put.uid.into(),
        pause: put.pause.map(decode_pause),
        definition: definitions.decode(&Stored::Declared(&put.declared[..]))?,
        previous: super::creation::decode_previous(
            put.first_period_ms,
            put.next_fire_unix_ms.map(UnixMillis),
        ),
        retime: if put.retime { Retime::From(put.next_fire_unix_ms.map(UnixMillis)) } else { Retime::Keep },
        calendars: Revision(put.calendars_revision),
        slip: put.slip.map(decode_slip),
    })
}

fn encode_member(member: &Member) -> pb::declared_set::Member {
    pb::declared_set::Member {
        name: member.name.to_string(),
        formerly: member.formerly.as_ref().map(ToString::to_string),
        declared: member.definition.declaration.bytes.clone(),
    }
}

fn encode_set(set: &Set) -> pb::DeclaredSet {
    pb::DeclaredSet {
        version: set.version,
        declared_unix_ms: set.declared_at.0,
        members: set.members.iter().map(encode_member).collect(),
        digest: set.digest,
    }
}

fn decode_members(
    given: Vec<pb::declared_set::Member>,
    definitions: &mut DefinitionDecoder,
) -> Result<Vec<Member>, CodecError> {
    let mut members = Vec::new();
    for member in given {
        let definition = definitions.decode(&Stored::Declared(&member.declared[..]))?;
        members.push(Member {
            name: member.name.into(),
            formerly: member.formerly.map(Into::into),
            definition,
        });
    }
    Ok(members)
}

fn decode_set(set: pb::DeclaredSet, definitions: &mut DefinitionDecoder) -> Result<Arc<Set>, CodecError> {
    Ok(Arc::new(Set {
        version: set.version,
        declared_at: UnixMillis(set.declared_unix_ms),
        members: decode_members(set.members, definitions)?,
        digest: set.digest,
    }))
}
