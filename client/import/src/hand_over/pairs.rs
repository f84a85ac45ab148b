//! Decides which schedule belongs to which entry, and how far its hand-over has come.

use belfry_schedule::{holds, instant, is_by_hand};
use belfry_sdk::pb;

use super::{Entry, HOST_LABEL, Side};
use crate::identity;

/// The state of a schedule that an entry has become.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// It has never been active.
    Coming,
    Active,
    /// It is held for a give-back.
    Leaving,
    /// It was given back, and only ends its last runs.
    Left,
}

impl Stage {
    pub(super) fn of(schedule: &pb::Schedule) -> Self {
        let deletes_itself = schedule.completion_action() == pb::CompletionAction::Delete;
        match own_hold(schedule) {
            _ if deletes_itself && schedule.timing.as_ref().is_some_and(is_by_hand) => Self::Left,
            Some(hold) if hold.reason.starts_with(holds::IMPORTED) => Self::Coming,
            Some(_) => Self::Leaving,
            None => Self::Active,
        }
    }
}

fn all_holds(schedule: &pb::Schedule) -> impl Iterator<Item = &pb::Pause> {
    schedule.status.iter().flat_map(|status| &status.holds)
}

/// The hold of a hand-over.
pub(super) fn own_hold(schedule: &pb::Schedule) -> Option<&pb::Pause> {
    all_holds(schedule).find(|hold| holds::hand_over(&hold.reason).is_some())
}

/// A hold that a person or the cluster has set.
pub(super) fn other_hold(schedule: &pb::Schedule) -> Option<&pb::Pause> {
    all_holds(schedule).find(|hold| holds::hand_over(&hold.reason).is_none())
}

pub(super) fn held_at(schedule: &pb::Schedule) -> Option<i64> {
    instant(own_hold(schedule)?.pause_time.as_ref()?)
}

pub(super) fn created_at(schedule: &pb::Schedule) -> i64 {
    schedule.create_time.as_ref().and_then(instant).unwrap_or_default()
}

/// The schedules of one source.
#[derive(Debug, Default)]
pub(super) struct Pairs {
    /// The schedule of each entry.
    pub(super) of_entries: Vec<Option<pb::Schedule>>,
    /// Schedules without an entry.
    pub(super) others: Vec<pb::Schedule>,
}

/// Pairs entries by their marks, and else by their keys. A copy of a file on another host has marks, too, so a schedule that
/// is bound to another host belongs to no entry.
pub(super) fn pair(entries: &[Entry], mut stored: Vec<pb::Schedule>, host: &str) -> Pairs {
    stored.retain(|schedule| schedule.executor_labels.get(HOST_LABEL).is_none_or(|bound| bound == host));
    let mut take =
        |is_its: &dyn Fn(&pb::Schedule) -> bool| Some(stored.remove(stored.iter().position(is_its)?));
    let marked = entries.iter().map(|entry| match &entry.side {
        Side::Marked(name) => take(&|schedule| schedule.name == *name),
        Side::Runs | Side::Stopped => None,
    });
    let mut of_entries: Vec<_> = marked.collect();
    for (entry, paired) in entries.iter().zip(&mut of_entries) {
        if !matches!(entry.side, Side::Marked(_)) {
            *paired = take(&|it| {
                it.labels.get(identity::LABEL) == Some(&entry.key) && Stage::of(it) != Stage::Left
            });
        }
    }
    Pairs { of_entries, others: stored }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_goes_before_a_key_and_another_host_keeps_its_schedule() {
        let schedule = |name: &str, host: &str| pb::Schedule {
            name: name.to_owned(),
            labels: [(identity::LABEL.to_owned(), "dump".to_owned())].into(),
            executor_labels: [(HOST_LABEL.to_owned(), host.to_owned())].into(),
            ..Default::default()
        };
        let entry = |side| Entry { place: String::new(), key: "dump".to_owned(), side };
        let marked = |name: &str| entry(Side::Marked(name.to_owned()));
        let entries = [entry(Side::Runs), entry(Side::Runs), marked("a"), marked("cloned")];
        let stored = vec![schedule("a", "web-1"), schedule("b", "web-1"), schedule("cloned", "web-2")];
        let Pairs { of_entries, others } = pair(&entries, stored, "web-1");
        let names: Vec<_> = of_entries.iter().map(|it| it.as_ref().map(|it| it.name.as_str())).collect();
        assert_eq!((names, others), (vec![Some("b"), None, Some("a"), None], Vec::new()));
    }
}
