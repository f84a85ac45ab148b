//! Compares schedules setting by setting, and carries the edits of a declared schedule over to its next version.
//!
//! Edits are not stored. An edit is a setting in which the stored schedule differs from its declaration.

use belfry_proto::v1 as pb;
use prost::Message as _;
use prost_reflect::MessageDescriptor;

use crate::mask::{self, Field, fields_of};

/// Fields whose own fields are the settings. Every other field is one setting.
const GROUPS: [&str; 5] = ["timing", "policies", "each", "history", "liveness"];

/// Beginnings of paths whose settings have a meaning only together.
const TIED: [&str; 2] = ["policies.overlap_", "policies.misfire_"];

/// The settings in which two normal forms differ, as paths of an update mask.
pub fn differences(one: &pb::Schedule, other: &pb::Schedule) -> Vec<String> {
    differing(&mask::descriptor(), &one.encode_to_vec(), &other.encode_to_vec())
}

/// The `next` declaration with the edits that `stored` has against the `former` one. Read the result again: the edits
/// may not fit.
///
/// Version 41 has a timeout of 1h, and an operator sets 3h. Version 42 changes the cron expression, so the 3h stay.
/// Version 43 has a timeout of 2h, which replaces them.
pub fn with_edits(former: &pb::Schedule, stored: &pb::Schedule, next: &pb::Schedule) -> pb::Schedule {
    let changed = differences(former, next);
    let mut edited = differences(former, stored);
    edited.retain(|edit| !changed.iter().any(|change| overrules(change, edit)));
    mask::copy(&edited, stored, next)
}

fn overrules(change: &str, edit: &str) -> bool {
    let is_inside = edit.split_once('.').is_some_and(|(group, _)| group == change);
    let is_tied = TIED.iter().any(|start| change.starts_with(start) && edit.starts_with(start));
    change == edit || is_inside || is_tied
}

fn differing(message: &MessageDescriptor, one: &[u8], other: &[u8]) -> Vec<String> {
    let one = fields_of(one);
    let other = fields_of(other);
    let mut paths = Vec::new();
    for field in message.fields() {
        let name = field.name();
        let one: Vec<&Field<'_>> = one.iter().filter(|it| it.number == field.number()).collect();
        let other: Vec<&Field<'_>> = other.iter().filter(|it| it.number == field.number()).collect();
        if GROUPS.contains(&name)
            && let ([one], [other]) = (one.as_slice(), other.as_slice())
            && let Some(group) = field.kind().as_message()
        {
            paths.extend(
                differing(group, one.value, other.value).iter().map(|inner| format!("{name}.{inner}")),
            );
        } else if one.iter().map(|it| it.bytes).ne(other.iter().map(|it| it.bytes)) {
            paths.push(name.to_owned());
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use pb::OverlapPolicy::{Allow, BufferAll, Skip};

    use super::*;

    fn schedule(policy: pb::OverlapPolicy, overlap_limit: u32, pause_after_failures: u32) -> pb::Schedule {
        let overlap_policy = policy.into();
        let policies =
            pb::Policies { overlap_policy, overlap_limit, pause_after_failures, ..Default::default() };
        pb::Schedule { policies: Some(policies), ..Default::default() }
    }

    #[test]
    fn a_limit_goes_with_its_policy() {
        let former = schedule(BufferAll, 5, 0);
        let stored = schedule(BufferAll, 9, 3);
        assert_eq!(
            differences(&former, &stored),
            ["policies.overlap_limit", "policies.pause_after_failures"]
        );
        assert_eq!(with_edits(&former, &stored, &schedule(Skip, 0, 0)), schedule(Skip, 0, 3));
        assert_eq!(with_edits(&former, &schedule(Allow, 5, 0), &former), schedule(Allow, 5, 0));
    }

    #[test]
    fn an_edit_of_items_ends_with_the_items() {
        let with = |max_running| pb::Schedule {
            each: Some(Box::new(pb::Each { max_running, ..Default::default() })),
            ..Default::default()
        };
        assert_eq!(with_edits(&with(0), &with(2), &with(0)), with(2));
        assert_eq!(with_edits(&with(0), &with(2), &pb::Schedule::default()), pb::Schedule::default());
    }
}
