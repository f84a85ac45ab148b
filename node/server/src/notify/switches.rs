//! The messages about sets of owners that have followed their executors. They belong to no incident: nothing is left to do.

use belfry_core::{ScheduleKey, State, UnixMillis};
use belfry_diagnosis::incidents::single;
use belfry_diagnosis::owners;
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Notice};

/// Queues a message for each switch after `since` that has none yet. `None` stands for all namespaces.
pub(super) fn report(
    memory: &mut ChannelMemory,
    uid: u64,
    state: &State,
    namespace: Option<&str>,
    since: UnixMillis,
) {
    let told_until = since.max(UnixMillis(memory.switch_unix_ms));
    let owners = state.owners_from(&ScheduleKey::new(namespace.unwrap_or_default(), ""));
    let owners = owners.take_while(|owner| namespace.is_none_or(|own| owner.key.namespace == own));
    for owner in owners.filter(|owner| owner.standing.switched_from.is_some_and(|(_, at)| at > told_until)) {
        let Some((at, text)) = owners::switch(state, owner) else { continue };
        memory.switch_unix_ms = memory.switch_unix_ms.max(at.0);
        memory.outbox.push(Notice {
            text,
            next_step: format!(
                "If no deploy or roll-back was meant, look at the processes of the service, and at `belfry owner get {}`",
                owner.key
            ),
            ..single(Kind::Switch, format!("{uid}-{}-switch-{}", at.0, owner.revision.0), at)
        });
    }
}
