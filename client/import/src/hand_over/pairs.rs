//! Decides which schedule belongs to which entry, and how far its hand-over has come.

use belfry_schedule::words::timing;
use belfry_schedule::{instant, is_by_hand, names};
use belfry_sdk::pb;

use super::binding::{HOST_LABEL, MACHINE_LABEL};
use super::{Entry, SOURCE_LABEL, Side};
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
            Some(hold) if hold.kind() == pb::pause::Kind::TakeOver => Self::Coming,
            Some(_) => Self::Leaving,
            None => Self::Active,
        }
    }
}

fn all_holds(schedule: &pb::Schedule) -> impl Iterator<Item = &pb::Pause> {
    schedule.status.iter().flat_map(|status| &status.holds)
}

fn is_hand_over(hold: &pb::Pause) -> bool {
    matches!(hold.kind(), pb::pause::Kind::TakeOver | pb::pause::Kind::GiveBack)
}

/// The hold of a hand-over.
pub(super) fn own_hold(schedule: &pb::Schedule) -> Option<&pb::Pause> {
    all_holds(schedule).find(|hold| is_hand_over(hold))
}

/// A hold that a person or the cluster has set.
pub(super) fn other_hold(schedule: &pb::Schedule) -> Option<&pb::Pause> {
    all_holds(schedule).find(|hold| !is_hand_over(hold))
}

/// A hold that keeps a hand-over from making up for its time, or from leaving the earlier time to the other scheduler.
pub(super) fn hold_in_the_way(schedule: &pb::Schedule) -> Option<&pb::Pause> {
    let held_at = held_at(schedule)?;
    let is_later = |hold: &&pb::Pause| hold.pause_time.as_ref().and_then(instant) >= Some(held_at);
    other_hold(schedule).filter(is_later)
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
    /// Schedules of the source without an entry.
    pub(super) others: Vec<pb::Schedule>,
    /// Schedules that a mark names and that have its command, but that belong to another host or source. The file may be a
    /// copy, or it or the host may have a new name.
    pub(super) doubtful: Vec<String>,
}

/// The facts by which a source knows its schedules.
pub(super) struct Home<'a> {
    pub(super) host: &'a str,
    pub(super) machine: &'a str,
    pub(super) namespace: &'a str,
    /// The value of the label of its source.
    pub(super) source: &'a str,
}

/// Pairs entries by their marks, and else by their keys.
pub(super) fn pair(entries: &[Entry], stored: Vec<pb::Schedule>, home: &Home<'_>) -> Pairs {
    let has_key =
        |schedule: &pb::Schedule, entry: &Entry| schedule.labels.get(identity::LABEL) == Some(&entry.key);
    let is_named_by = |schedule: &pb::Schedule, entry: &Entry| matches!(&entry.side, Side::Marked(name) if *name == schedule.name);
    let has_its_mark = |schedule: &pb::Schedule| {
        entries.iter().any(|entry| is_named_by(schedule, entry) && has_key(schedule, entry))
    };
    let (mut stored, foreign): (Vec<_>, Vec<_>) = stored.into_iter().partition(|schedule| {
        // A user may have replaced its labels.
        let is_bound_here =
            || schedule.executor_labels.get(HOST_LABEL).is_some_and(|bound| bound == home.host);
        // Another team may have a host of this name (HANDS-5).
        let is_near = || {
            names::namespace_of(&schedule.name) == home.namespace
                || entries.iter().any(|entry| is_named_by(schedule, entry))
        };
        schedule.labels.get(SOURCE_LABEL).map_or_else(is_bound_here, |label| label == home.source)
            && schedule.executor_labels.get(MACHINE_LABEL).map_or_else(is_near, |it| it == home.machine)
    });
    let is_doubtful =
        |schedule: &pb::Schedule| has_its_mark(schedule) || !schedule.labels.contains_key(SOURCE_LABEL);
    let doubtful = foreign.into_iter().filter(is_doubtful).map(|schedule| schedule.name).collect();
    let mut take =
        |is_its: &dyn Fn(&pb::Schedule) -> bool| Some(stored.remove(stored.iter().position(is_its)?));
    let mut of_entries: Vec<_> = entries.iter().map(|entry| take(&|it| is_named_by(it, entry))).collect();
    for (entry, paired) in entries.iter().zip(&mut of_entries) {
        if !matches!(entry.side, Side::Marked(_)) {
            *paired = take(&|it| has_key(it, entry) && Stage::of(it) != Stage::Left);
        }
    }
    Pairs { of_entries, others: stored, doubtful }
}

impl Pairs {
    /// The reason why a new schedule for an entry could double work. `planned` is that schedule.
    pub(super) fn twin_of(&self, entry: &Entry, planned: &pb::Schedule) -> Option<String> {
        let rules = |schedule: &pb::Schedule| schedule.timing.as_ref().map(timing::short);
        let is_copy = |it: &&pb::Schedule| {
            it.labels.get(identity::LABEL) == Some(&entry.key) && rules(it) == rules(planned)
        };
        let mut marked = self.of_entries.iter().flatten().filter(|it| Stage::of(it) == Stage::Active);
        if let Some(first) = marked.find(is_copy) {
            return Some(format!(
                "it repeats the line of {}, so the job runs twice: remove it",
                shown(&first.name)
            ));
        }
        let orphans = self.others.iter().filter(|it| Stage::of(it) == Stage::Active);
        let orphan = orphans.max_by_key(|it| rules(it) == rules(planned))?;
        Some(format!(
            "{} has lost its line, and is still there. If this is that line, the job runs twice: delete the schedule first",
            shown(&orphan.name)
        ))
    }
}

/// A schedule as NAMESPACE/NAME.
pub(super) fn shown(name: &str) -> String {
    format!("{}/{}", names::namespace_of(name), names::last(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOME: Home<'_> = Home { host: "web-1", machine: "one", namespace: "n", source: "shop" };

    fn schedule(name: &str, key: &str, host: &str, source: &str) -> pb::Schedule {
        let labels = [(identity::LABEL, key), (SOURCE_LABEL, source)];
        pb::Schedule {
            name: name.to_owned(),
            labels: labels.map(|(label, value)| (label.to_owned(), value.to_owned())).into(),
            executor_labels: [(HOST_LABEL.to_owned(), host.to_owned())].into(),
            ..Default::default()
        }
    }

    fn entry(key: &str, mark: Option<&str>) -> Entry {
        let side = mark.map_or(Side::Runs, |name| Side::Marked(name.to_owned()));
        Entry { place: String::new(), key: key.to_owned(), digest: String::new(), side }
    }

    #[test]
    fn a_mark_ends_no_schedule_of_another_line_or_host() {
        let marks = [None, None, Some("a"), Some("moved"), Some("cloned"), Some("reused")];
        let stored = vec![
            schedule("a", "dump", "web-1", "shop"),
            schedule("b", "dump", "web-1", "shop"),
            schedule("moved", "dump", "web-1", "former-name"),
            schedule("cloned", "dump", "web-2", "shop-of-web-2"),
            schedule("reused", "tidy", "web-1", "other-file"),
        ];
        let pairs = pair(
            &marks.map(|mark| entry("dump", mark)),
            stored,
            &Home { namespace: names::namespace_of("b"), ..HOME },
        );
        let names: Vec<_> =
            pairs.of_entries.iter().map(|it| it.as_ref().map(|it| it.name.as_str())).collect();
        assert_eq!(names, [Some("b"), None, Some("a"), None, None, None]);
        assert_eq!(
            (pairs.others, pairs.doubtful),
            (Vec::new(), vec!["moved".to_owned(), "cloned".to_owned()])
        );
    }

    /// HANDS-5
    #[test]
    fn a_host_of_the_same_name_has_its_own_schedules() {
        for (namespace, machine, is_marked, is_own) in [
            ("n", Some("one"), false, true),
            ("other", Some("one"), false, true),
            ("n", Some("two"), false, false),
            ("n", Some("two"), true, false),
            ("n", None, false, true),
            ("other", None, false, false),
            ("other", None, true, true),
        ] {
            let name = format!("namespaces/{namespace}/schedules/a");
            let mut stored = schedule(&name, "dump", "web-1", "shop");
            stored.executor_labels.extend(machine.map(|it| (MACHINE_LABEL.to_owned(), it.to_owned())));
            let pairs = pair(&[entry("dump", is_marked.then_some(&name))], vec![stored], &HOME);
            assert_eq!(pairs.of_entries[0].is_some(), is_own, "{namespace} {machine:?} {is_marked}");
            assert_eq!((pairs.others.len(), pairs.doubtful.len()), (0, usize::from(is_marked && !is_own)));
        }
    }

    #[test]
    fn a_line_that_comes_back_beside_its_mark_or_with_other_text_is_a_twin() {
        let stored = || vec![schedule("namespaces/n/schedules/a", "dump", "web-1", "shop")];
        let twin =
            |entries: &[Entry]| pair(entries, stored(), &HOME).twin_of(&entries[0], &Default::default());
        let marked = entry("dump", Some("namespaces/n/schedules/a"));
        assert!(twin(&[entry("dump", None), marked.clone()]).unwrap().contains("repeats the line of n/a"));
        assert!(twin(&[entry("dump quietly", None)]).unwrap().contains("n/a has lost its line"));
        assert_eq!(twin(&[entry("tidy", None), marked]), None);
    }

    #[test]
    fn only_a_later_hold_is_in_the_way() {
        let hold = |kind: pb::pause::Kind, at| pb::Pause {
            kind: kind.into(),
            pause_time: Some(belfry_schedule::timestamp(at)),
            ..Default::default()
        };
        for (at, expected) in [(1000, false), (3000, true)] {
            let holds = vec![hold(pb::pause::Kind::GiveBack, 2000), hold(pb::pause::Kind::Unspecified, at)];
            let held = pb::Schedule {
                status: Some(pb::ScheduleStatus { holds, ..Default::default() }),
                ..Default::default()
            };
            assert_eq!(hold_in_the_way(&held).is_some(), expected);
        }
    }
}
