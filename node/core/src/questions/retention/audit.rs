//! The changes of callers that retention lets go of.

use std::collections::BTreeMap;

use super::{PRUNED_PER_COMMAND, Retention, give_way};
use crate::data::command::Prune;
use crate::data::ids::UnixMillis;
use crate::data::tables::CallerChanges;
use crate::rules::State;

/// Changes that wait for an archive may take their share this many times. With the default limit, that is five minutes of
/// reminders from an account at its limit of request ids.
pub(super) const AWAITED_TIMES: u64 = 2;

/// Selects the changes that are too old or too many.
pub(super) fn select(state: &State, keep: &Retention, now: UnixMillis, prune: &mut Prune) {
    let old = now.minus(keep.changes_for);
    select_oldest(state, old, prune);
    for budget in state.noted().budgets() {
        let bytes_of = |parts: &BTreeMap<_, CallerChanges>| parts.values().map(|part| part.bytes).sum();
        let namespaces = budget.parts.values().map(|parts| (bytes_of(parts), parts));
        give_way(budget.bytes, namespaces, keep.changes_bytes_max, |parts, share| {
            let callers = parts.values().map(|part| (part.bytes, part));
            give_way(bytes_of(parts), callers, share, |part, share| select_of_part(state, part, share, prune))
        });
    }
}

/// Selects the oldest changes of all, while they are too old.
fn select_oldest(state: &State, old: UnixMillis, prune: &mut Prune) {
    let mut has_passed_one = false;
    for (sequence, change) in state.noted().all().iter().take(PRUNED_PER_COMMAND) {
        if change.at >= old {
            break;
        }
        if state.is_change_awaited(sequence, change) {
            has_passed_one = true;
        } else if has_passed_one {
            prune.changes.push(sequence);
        } else {
            prune.changes_before = sequence + 1;
        }
    }
}

/// Selects the oldest changes of a part until it fits into its share. Gives their bytes.
///
/// Former definitions go first, but only down to half of the share. Otherwise a namespace that is full of entries could
/// not take back its latest edit. A change that waits for an archive goes whole or not at all, so that its gap says so.
fn select_of_part(state: &State, part: &CallerChanges, share: u64, prune: &mut Prune) -> u64 {
    let changes = state.noted().all();
    let is_awaited = |sequence: &u64| state.is_change_awaited(*sequence, &changes[sequence]);
    let is_full = |prune: &Prune| prune.formers.len() + prune.changes.len() >= PRUNED_PER_COMMAND;
    let (mut selected, mut formers_from) = (0, 0);
    for sequence in part.formers.iter().take_while(|sequence| !is_awaited(sequence)) {
        if part.bytes - selected <= share || part.former_bytes - selected <= share / 2 || is_full(prune) {
            break;
        }
        selected += changes[sequence].former_bytes();
        formers_from = sequence + 1;
        prune.formers.push(*sequence);
    }
    for sequence in &part.sequences {
        let room = if is_awaited(sequence) { share.saturating_mul(AWAITED_TIMES) } else { share };
        if part.bytes - selected <= room || is_full(prune) {
            break;
        }
        let change = &changes[sequence];
        selected += change.weight_bytes() - if *sequence < formers_from { change.former_bytes() } else { 0 };
        prune.changes.push(*sequence);
    }
    selected
}
