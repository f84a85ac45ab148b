//! Words the warnings of a declaration that switches schedules off, or brings them back.

use std::time::Duration;

use belfry_core::owner::planner::{Pair, Plan};
use belfry_core::owner::{Declare, Owner, Role, is_off};
use belfry_core::{State, UnixMillis};

use super::roles;

/// Time for which a role may be away without a warning at its return: a slow deploy.
const RESTART_MAX: Duration = Duration::from_secs(3600);

/// Names a schedule that a switch turns off. Its other processes may just be down.
pub(super) fn off_warning(Pair { member, current, .. }: &Pair) -> Option<String> {
    (is_off(&member.definition) && !is_off(&current.as_ref()?.definition)).then(|| {
        format!("{}: runs only by hand, because the processes with its timing are gone", member.name)
    })
}

/// Names a schedule that only the role of a known set brings back. It runs, because a stray process looks like a roll-back that begins.
pub(super) fn revival_warning(owner: &Owner, roles: &[Role], pair: &Pair, now: UnixMillis) -> Option<String> {
    let name = &pair.member.name;
    let fate = match &pair.current {
        None => "is created again",
        Some(it) if it.pause.is_none() && now.since(it.retired_at()?) > RESTART_MAX => "runs again",
        Some(_) => return None,
    };
    let brings_it = |role: &Role| roles::runs(&role.members, name) && owner.rank_of(role.digest).is_some();
    roles.iter().any(brings_it).then(|| {
        format!(
            "{name}: {fate}, because a process of another version declares it. \
             If its work has moved elsewhere, that is now done twice: stop that process"
        )
    })
}

/// Tells the fate of the time of a retirement, if another schedule may have done that work.
pub(super) fn gap_warning(state: &State, declare: &Declare, plan: &Plan, pair: &Pair) -> Option<String> {
    let name = &pair.member.name;
    let current = pair.current.as_ref()?;
    if let Some(stand_in) = state.stand_in(declare, current.id) {
        let other = &stand_in.key.name;
        return Some(format!(
            "{name}: does not catch up on the time in which {other} has replaced it: \
             see `belfry schedule coverage {}/{name}`, then dismiss or backfill that time",
            declare.owner.namespace
        ));
    }
    let retired_at = current.retired_at()?;
    if declare.puts.iter().any(|put| put.name == *name && state.returns_after_drop(declare, put, current)) {
        return None;
    }
    let other = &plan.leaving.iter().find(|it| it.handed_until > retired_at)?.key.name;
    Some(format!("{name}: catches up on the time since its retirement, even if {other} has done that work"))
}
