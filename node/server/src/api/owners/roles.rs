//! Decides which of the sets that run side by side defines each schedule. It reads no clock.
//!
//! - RUNNING-4: a schedule stays while any process of its owner declares it, unless a newer set has it in `remove`. The set in force
//!   defines its own schedules, and each other schedule has the definition of the first role with it.

use arcstr::ArcStr;
use belfry_core::owner::planner::Names;
use belfry_core::owner::{HANDLERS_MAX, Member, Owner, Role, is_off};
use belfry_proto::v1 as pb;

/// Leaves each role the members that it defines. The first role is that of the set in force, whose members are `own`.
pub(super) fn divide(names: Names<'_>, own: &[Member], roles: &mut [Role]) {
    let (mut defined, mut removed) = (own.to_vec(), Vec::new());
    for role in roles {
        let lacks = |newer: &&Member| role.members.iter().all(|it| it.name != newer.name);
        let successors: Vec<_> = defined.iter().filter(lacks).cloned().collect();
        while let Some(place) = role.members.iter().position(|it| needs_any(it, &removed)) {
            let member = role.members.remove(place);
            removed.extend(defined.iter().all(|it| it.name != member.name).then_some(member.name));
        }
        role.members.retain(|member| {
            let stays = match defined.iter().rfind(|it| is_same(names, it, member)) {
                // A process with a job switched off stops it nowhere else.
                Some(newer) => {
                    newer.name == member.name && is_off(&newer.definition) && !is_off(&member.definition)
                }
                None => may_add(names, member, &role.removed, &successors),
            };
            defined.extend(stays.then(|| member.clone()));
            stays
        });
        removed.extend(role.removed.iter().filter(|name| !runs(&defined, name)).cloned());
    }
}

/// The roles that a new set may replace: those with most of its names.
pub(super) fn predecessors<'a>(own: &[Member], others: &'a [Role]) -> Vec<&'a Role> {
    let is_shared = |member: &&Member| own.iter().any(|it| it.name == member.name);
    let shared = |role: &Role| role.members.iter().filter(is_shared).count();
    let most = others.iter().map(shared).max();
    others.iter().filter(|role| Some(shared(role)) == most).collect()
}

/// Gives the first role the handlers of those that have left, so that their open runs go to no other service. A handler that a
/// remaining schedule needs has moved to another program.
pub(super) fn inherit_handlers(roles: &mut [Role], former: &[Role], members: &[Member]) {
    let left = former.iter().filter(|it| roles.iter().all(|role| role.digest != it.digest));
    let is_needed = |handler: &str| members.iter().any(|it| it.definition.target.handler == handler);
    let orphans: Vec<_> = left.flat_map(|it| &it.handlers).filter(|it| !is_needed(&it.1)).cloned().collect();
    if let Some(first) = roles.first_mut() {
        first.add_handlers(orphans.into_iter().take(HANDLERS_MAX / 2));
    }
}

/// The roles after `owner use`. Another version retires the schedules that it lacks at once. The version in force keeps them, and
/// gives up the handlers that no process of the owner offers any more.
pub(super) fn after_command(owner: &Owner, version: u64, executors: &[pb::ExecutorStatus]) -> Vec<Role> {
    let (name, mut roles) = (owner.key.to_string(), owner.standing.roles.clone());
    let own: Vec<_> = executors.iter().filter(|it| it.owner == name).collect();
    for role in &mut roles {
        if version != owner.version {
            role.members.clear();
        } else if !own.is_empty() {
            role.handlers.retain(|(pool, handler)| {
                own.iter().any(|it| *pool == it.pool && it.handlers.iter().any(|it| handler == it))
            });
        }
    }
    roles
}

/// Reports whether some members have a schedule that is not switched off.
pub(super) fn runs(members: &[Member], name: &str) -> bool {
    members.iter().any(|it| it.name == name && !is_off(&it.definition))
}

fn needs_any(member: &Member, removed: &[ArcStr]) -> bool {
    let links = member.definition.links();
    removed.iter().any(|name| *name == member.name || links.iter().any(|link| *name == link.schedule))
}

fn is_same(names: Names<'_>, one: &Member, other: &Member) -> bool {
    let id = |member: &Member| names.stored(&member.name, member.formerly.as_deref()).map(|it| it.id);
    let renames = |new: &Member, old: &Member| new.formerly.as_ref() == Some(&old.name);
    one.name == other.name
        || renames(one, other)
        || renames(other, one)
        || (id(one).is_some() && id(one) == id(other))
}

/// Reports whether a role may add a schedule. An old process brings back none that another owner or a newer schedule has taken over.
fn may_add(names: Names<'_>, member: &Member, removed: &[ArcStr], others: &[Member]) -> bool {
    let stored = |it: &Member| names.stored(&it.name, it.formerly.as_deref());
    if let Some(active) = stored(member).filter(|it| !it.is_retired()) {
        return names.state.owner_of(active).is_none_or(|owner| owner.key == *names.owner);
    }
    let retired_at = stored(member).and_then(|it| it.retired_at());
    let has_run_beside = |other: &Member| {
        stored(other).is_some_and(|it| Some(it.created_at) < retired_at)
            && other.definition.target != member.definition.target
            && !removed.contains(&other.name)
    };
    let came_instead = |other: &Member| stored(other).is_some_and(|it| Some(it.created_at) == retired_at);
    others.iter().filter(|it| it.resembles(member) || came_instead(it)).all(has_run_beside)
}
