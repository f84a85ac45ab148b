//! The bytes that records take in memory, about. [Quotas](crate::quota) count them.

use crate::data::definition::{Definition, MisfirePolicy};
use crate::data::object::OBJECT_BYTES;
use crate::data::owner::{Member, Owner};
use crate::data::run::{Run, Trigger};
use crate::data::schedule::{Pause, Schedule};

/// Bytes of a schedule besides its name and its definition, with its place in the indexes.
const SCHEDULE_BYTES: u64 = 400;
/// Bytes that a schedule takes besides once it has fired: its counters, its last row, and the coverage that a failure leaves.
pub(crate) const FIRED_BYTES: u64 = 800;
/// Further bytes of one that repeats and sometimes fails: its last failure beside its last success, and more coverage.
pub(crate) const REPEATING_BYTES: u64 = 1600;
/// Bytes of a row that is not over.
pub(crate) const ROW_BYTES: u64 = 200;
/// Bytes by which a schedule keeps a former definition, besides that definition.
pub(crate) const RETIRED_BYTES: u64 = 200;
/// Bytes of an entry of a list or a map, besides its text.
const ENTRY_BYTES: u64 = 48;

/// Bytes of a usual reason, or of usual values. The limit on the number of rows allows for them.
pub(crate) const SHORT_TEXT_BYTES: u64 = 256;

/// Bytes of a pause with two short holds. A full namespace may add those, so they must not take the room of others.
const FREE_PAUSE_BYTES: u64 = 1200;

/// Number of rows of a chain that may always wait beyond the limit of their policy.
pub(crate) const APART_SCARCE: usize = 2;

/// The bytes that the runs of a schedule or an item will leave. No call adds those, so they cannot be refused later.
pub(crate) fn of_firing(definition: &Definition) -> u64 {
    FIRED_BYTES + if definition.timing.is_one_off { 0 } else { REPEATING_BYTES }
}

/// A schedule without its definitions.
pub(crate) fn of_schedule(schedule: &Schedule) -> u64 {
    let retired = schedule.rare().retired.len() as u64 * RETIRED_BYTES;
    let departed = of_texts(schedule.rare().departed.keys()) + size_of_val(&*schedule.rare().absences) as u64;
    let former_names = of_texts(schedule.rare().ownership.iter().flat_map(|it| &it.former_names));
    of_new_schedule(schedule.key.name.len(), &schedule.definition, schedule.pause.as_deref())
        + retired
        + departed
        + former_names
}

/// An owner with its kept sets.
pub(crate) fn of_owner(owner: &Owner) -> u64 {
    let of_member = |member: &Member| {
        let definitions = member.definition.of_items().into_iter().chain([&member.definition]);
        let bytes: u64 = definitions.map(|definition| RETIRED_BYTES + of_definition(definition)).sum();
        bytes + of_texts(member.formerly.iter().chain([&member.name]))
    };
    let roles = &owner.standing.roles;
    let members =
        owner.sets.iter().flat_map(|set| &set.members).chain(roles.iter().flat_map(|role| &role.members));
    let handlers = roles.iter().flat_map(|role| &role.handlers).flat_map(|(pool, handler)| [pool, handler]);
    let texts = of_texts(handlers.chain(roles.iter().flat_map(|role| &role.removed)));
    (OBJECT_BYTES + size_of_val(&owner.dropped[..])) as u64 + members.map(of_member).sum::<u64>() + texts
}

/// A new schedule without its definition.
pub(crate) fn of_new_schedule(name_bytes: usize, definition: &Definition, pause: Option<&Pause>) -> u64 {
    let of_pause = |pause: &Pause| {
        let holds = pause.several.iter().flat_map(|hold| [&hold.reason, &hold.actor]);
        of_texts(holds.chain([&pause.reason, &pause.actor])).saturating_sub(FREE_PAUSE_BYTES)
    };
    SCHEDULE_BYTES + name_bytes as u64 + of_waiting_rows(definition) + pause.map_or(0, of_pause)
}

/// The declaration of a definition, and the copies of its texts in the rules.
pub(crate) fn of_definition(definition: &Definition) -> u64 {
    let labels = definition.labels.iter().chain(&definition.executor_labels);
    let params =
        definition.params.iter().flat_map(|it| it.choices.iter().chain(&it.default).chain([&it.name]));
    definition.declaration.bytes.len() as u64
        + of_texts(labels.flat_map(|(key, value)| [key, value]))
        + of_texts(params)
        + of_texts(definition.links().iter().map(|link| &link.schedule))
        + of_texts(definition.each.iter().flat_map(|each| &each.items))
}

/// All rows that the policies of a definition let wait. No call makes those rows, so they cannot be refused later.
pub(crate) fn of_waiting_rows(definition: &Definition) -> u64 {
    let backlog = match definition.policies.misfire {
        MisfirePolicy::FireAll { count_max, .. } => count_max.into(),
        _one_row_at_most => 0,
    };
    let apart = if definition.chain.is_some() { APART_SCARCE } else { 0 };
    let mut waiting = (definition.policies.overlap.waiting_max() + apart) as u64 + backlog;
    if !definition.merges_periods() {
        // Its namespace has a limit on further rows.
        waiting = waiting.min((2 * APART_SCARCE + apart) as u64);
    }
    waiting * (ROW_BYTES + definition.links().len() as u64 * ENTRY_BYTES)
}

/// A row that a caller asked for counts whole until it is over. Of any other row, only long texts count.
#[inline]
pub(crate) fn of_row(run: &Run) -> u64 {
    let is_asked_for = matches!(run.trigger, Trigger::Manual | Trigger::Resume | Trigger::Repeat);
    if !is_asked_for && run.rare.is_empty() {
        return 0;
    }
    let texts = run.rare.params.0.len()
        + run.rare.repeats.as_ref().map_or(0, |repeated| repeated.reason.len())
        + run.rare.cancel.as_ref().map_or(0, |cancel| cancel.verdict.reason.len())
        + run.rare.resolution.as_ref().map_or(0, |verdict| verdict.reason.len());
    if is_asked_for && run.state.ended_at().is_none() {
        ROW_BYTES + texts as u64
    } else {
        (texts as u64).saturating_sub(SHORT_TEXT_BYTES)
    }
}

pub(crate) fn of_texts(texts: impl IntoIterator<Item: AsRef<str>>) -> u64 {
    texts.into_iter().map(|text| ENTRY_BYTES + text.as_ref().len() as u64).sum()
}
