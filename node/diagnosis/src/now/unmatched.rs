//! Finds the names that match nothing, and the schedules that no channel watches. Things may be created in any order, so the API
//! cannot refuse a typo in such a name.

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::account::Account;
use belfry_core::{Schedule, ScheduleKey, State};
use belfry_proto::v1 as pb;
use belfry_schedule::selector::Selector;
use belfry_schedule::words::pairs;

use crate::steps::advice;
use crate::words::{clipped, counted};
use crate::{items, names};

/// A name that matches nothing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Unmatched {
    /// No executor is in this pool, or none there has these labels.
    Executors {
        /// The pool.
        pool: String,
        /// The labels as text. Empty if the pool has no executor.
        labels: String,
        /// The short names of the schedules that need one.
        schedules: BTreeSet<String>,
    },
    /// A channel watches no schedule.
    Channel {
        /// Its name.
        key: ScheduleKey,
        /// Its selector. Empty if its namespace has no schedule.
        selector: String,
    },
    /// An account has a right in a namespace that has neither schedules nor settings.
    Right {
        /// The account.
        account: String,
        /// The namespace.
        namespace: String,
    },
}

/// The schedules that a channel watches.
#[derive(Clone, Debug)]
pub struct Watcher {
    key: ScheduleKey,
    shown: pb::Channel,
    selector: Selector,
}

impl Watcher {
    /// Reads the declaration of a channel.
    pub fn of(key: ScheduleKey, shown: pb::Channel) -> Self {
        Self { key, selector: Selector::parse(&shown.selector).unwrap_or_default(), shown }
    }

    fn watches(&self, schedule: &Schedule) -> bool {
        (self.shown.all_namespaces || self.key.namespace == schedule.key.namespace)
            && self.selector.fits(&schedule.definition.labels)
    }

    /// Judges it. `all` has every schedule that it may watch, unless they are too many to read.
    pub fn unmatched(&self, state: &State, all: Option<&[&Schedule]>) -> Option<Unmatched> {
        let is_empty = !self.shown.all_namespaces && state.schedules_in(&self.key.namespace) == 0;
        let selector = match self.selector.is_empty() {
            // One that has `cluster` may be meant for the cluster alone.
            true => (is_empty && !self.shown.cluster).then(String::new),
            false => (is_empty || all.is_some_and(|all| !all.iter().any(|it| self.watches(it))))
                .then(|| clipped(&self.shown.selector)),
        };
        Some(Unmatched::Channel { key: self.key.clone(), selector: selector? })
    }
}

/// The sentence about those schedules that no channel watches, or nothing. `is_whole` is false if there are further schedules.
pub fn unwatched(schedules: &[&Schedule], watchers: &[Watcher], is_whole: bool) -> String {
    let mut by_namespace = BTreeMap::<_, Vec<_>>::new();
    for watcher in watchers {
        let namespace = (!watcher.shown.all_namespaces).then_some(&watcher.key.namespace);
        by_namespace.entry(namespace).or_default().push(watcher);
    }
    let is_watched = |schedule: &Schedule| {
        let near = [None, Some(&schedule.key.namespace)].into_iter().filter_map(|it| by_namespace.get(&it));
        near.flatten().any(|watcher| watcher.watches(schedule))
    };
    let names: BTreeSet<_> =
        schedules.iter().filter(|it| !is_watched(it)).map(|it| it.key.to_string()).collect();
    let Some(first) = names.first() else { return String::new() };
    let which = match (names.len() as u64, is_whole) {
        (1, true) => first.clone(),
        (count, true) => format!("{}, such as {first}", counted(count, "schedule", "schedules")),
        (_, false) => format!("some schedules, such as {first}"),
    };
    format!("No channel watches {which}, so a failure there sends no alert.")
}

impl Unmatched {
    /// Judges the pools and executor labels of schedules that are to fire. One that has run since its last edit has no typo, although
    /// its executors may be away.
    pub fn executors(schedules: &[&Schedule], executors: &[pb::ExecutorStatus]) -> Vec<Self> {
        let mut needs = BTreeMap::<_, BTreeSet<_>>::new();
        let fires = |it: &Schedule| it.next_fire_at.is_some() || it.definition.timing_upstream().is_some();
        for schedule in schedules.iter().filter(|it| fires(it) && it.pause.is_none()) {
            let ends = [schedule.counters.last_success.get(), schedule.counters.last_failure.get()];
            if ends.into_iter().flatten().all(|(_, at)| at < schedule.updated_at) {
                let need = (&schedule.definition.pool, &schedule.definition.executor_labels);
                needs.entry(need).or_default().insert(schedule.key.to_string());
            }
        }
        let mut unmet = BTreeMap::<_, BTreeSet<_>>::new();
        for ((pool, labels), schedules) in needs {
            let mut joined = executors.iter().filter(|it| it.pool == *pool).peekable();
            let named = if joined.peek().is_some() { clipped(&pairs(labels)) } else { String::new() };
            if !joined.any(|it| labels.iter().all(|(key, value)| it.labels.get(key) == Some(value))) {
                unmet.entry((pool.clone(), named)).or_default().extend(schedules);
            }
        }
        unmet
            .into_iter()
            .map(|((pool, labels), schedules)| Self::Executors { pool, labels, schedules })
            .collect()
    }

    /// Judges the rights of an account.
    pub fn rights(state: &State, account: &Account) -> Vec<Self> {
        let is_unknown =
            |name: &str| name != "*" && state.schedules_in(name) == 0 && state.namespace(name).is_none();
        let unknown = account.namespaces.keys().filter(|name| is_unknown(name));
        unknown
            .map(|name| Self::Right { account: account.name.to_string(), namespace: name.to_string() })
            .collect()
    }

    pub(super) fn subject(&self) -> String {
        match self {
            Self::Executors { pool, .. } => pool.clone(),
            Self::Channel { key, .. } => names::channel_name(key),
            Self::Right { account, .. } => names::account_name(account),
        }
    }

    pub(super) fn title(&self) -> String {
        match self {
            Self::Executors { pool, .. } => format!("Pool {pool}"),
            Self::Channel { key, .. } => format!("Channel {key}"),
            Self::Right { account, .. } => format!("Account {account}"),
        }
    }

    pub(super) fn text(&self) -> String {
        match self {
            Self::Executors { pool, labels, schedules } => {
                let with =
                    if labels.is_empty() { String::new() } else { format!(" with the labels {labels}") };
                let schedules = items::listed(schedules.iter().map(String::as_str));
                format!("Pool {pool} has no executor{with}, so the runs of {schedules} will wait")
            }
            Self::Channel { key, selector } if selector.is_empty() => {
                format!("Channel {key} watches only the namespace {}, which has no schedule", key.namespace)
            }
            Self::Channel { key, selector } => {
                format!("Channel {key} watches no schedule, because none has the labels {selector}")
            }
            Self::Right { account, namespace } => {
                format!("Account {account} has a right in the namespace {namespace}, which has no schedule")
            }
        }
    }

    pub(super) fn steps(&self) -> Vec<pb::Step> {
        match self {
            Self::Executors { pool, labels, schedules } => {
                let schedule = schedules.first().map_or("NAME", String::as_str);
                let (flag, how) = match labels.is_empty() {
                    true => ("--pool", ""),
                    false => ("--executor-label", ". KEY- removes a label"),
                };
                vec![
                    advice(
                        format!("Start a fitting executor in pool {pool}. These are connected"),
                        "belfry executor list -o wide",
                    ),
                    advice(
                        format!("Or correct the schedule{how}"),
                        format!("belfry schedule set {schedule} {flag} …"),
                    ),
                ]
            }
            Self::Channel { key, selector } if selector.is_empty() => vec![advice(
                "Create its schedules. Or delete it, and create it in their namespace or with --all-namespaces",
                format!("belfry channel delete {key}"),
            )],
            Self::Channel { key, .. } => {
                vec![advice(
                    "Label its schedules, or correct it",
                    format!("belfry channel set {key} --selector …"),
                )]
            }
            Self::Right { account, namespace } => vec![
                advice(
                    "If the name is wrong, remove the right",
                    format!("belfry account set {account} --no-access {namespace}"),
                ),
                advice(
                    "If it is right, declare the namespace",
                    format!("belfry namespace set {namespace} --description …"),
                ),
            ],
        }
    }
}
