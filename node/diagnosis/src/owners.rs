//! Describes the declarations of owners, and *switches*: another version comes into force because only its executors are left.

use belfry_core::owner::Owner;
use belfry_core::{ScheduleKey, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::declaration::Action;

use crate::items::listed;

/// A sentence for each schedule that a declaration changes, and for each of its consequences.
pub fn changes(declaration: &pb::Declaration) -> impl Iterator<Item = String> {
    let changed = declaration.schedules.iter().filter(|entry| entry.action() != Action::Unchanged);
    let changed = changed.map(|entry| {
        let action = entry.action().as_str_name().to_lowercase();
        let fields = entry.changed_fields.join(", ");
        let fields = if fields.is_empty() { fields } else { format!(" ({fields})") };
        format!("{}: {action}{fields}", entry.schedule_id)
    });
    let effects = declaration.consequences.iter().flat_map(|it| &it.effects);
    changed.chain(effects.map(|effect| effect.text.clone()))
}

/// The time and the description of the switch that put the owner's current version in force. `None` if no switch did.
pub fn switch(state: &State, owner: &Owner) -> Option<(UnixMillis, String)> {
    let (former, at) = owner.standing.switched_from?;
    let Owner { key, version, .. } = owner;
    let mut text = if former == *version {
        format!(
            "The schedules of {key} have changed, because the executors of another version than {version} have come or gone"
        )
    } else {
        format!(
            "{key} has gone from version {former} of its schedules to version {version}, because the executors of version {former} are gone"
        )
    };
    let had =
        |name: &str| owner.set(former).is_none_or(|set| set.members.iter().any(|member| member.name == name));
    // Another role may have kept a schedule running.
    let is_changed = |name: &str| {
        let stored = state.schedule_named(&ScheduleKey::new(key.namespace.clone(), name));
        stored.is_some_and(|it| it.updated_at >= at)
    };
    let names = listed(
        owner.members().map(|member| member.name.as_str()).filter(|name| !had(name) && is_changed(name)),
    );
    if !names.is_empty() {
        text += &format!(". That brings back {names}");
    }
    let retired = || state.owned_by(&owner.key).filter(|it| it.retired_at() == Some(at));
    let names = listed(retired().map(|it| it.key.name.as_str()));
    if !names.is_empty() {
        text += &format!(". That retires {names}");
    }
    let has_withdrawn = |it| state.items_under(it).chain([it]).any(|it| !it.withdrawn().is_empty());
    let names = listed(retired().filter(|it| has_withdrawn(*it)).map(|it| it.key.name.as_str()));
    if !names.is_empty() {
        text +=
            &format!(". The waiting runs of {names} have no handler, and run only if the schedule returns");
    }
    // Their cause may continue an open incident, which sends no message.
    if !owner.standing.warnings.is_empty() {
        text += &format!(". {}", owner.standing.warnings.join("; "));
    }
    Some((at, text))
}
