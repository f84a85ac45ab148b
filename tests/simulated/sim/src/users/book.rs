//! The knowledge of users: all acknowledged states of each schedule, in order, and the pending changes.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use belfry_sdk::pb;

/// The part of a schedule that is compared with the book.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Value {
    /// Its description.
    pub text: String,
    /// True if it is paused.
    pub paused: bool,
}

impl Value {
    /// The value of a schedule that was read.
    pub fn of(schedule: &pb::Schedule) -> Self {
        Self { text: schedule.description.clone(), paused: schedule.pause.is_some() }
    }
}

#[derive(Default)]
struct Page {
    /// All acknowledged states. `None` means that there is no such schedule, as at the beginning.
    states: Vec<Option<Value>>,
    /// The requested state, until there is an answer.
    pending: Option<Option<Value>>,
    /// The number of the user who owns the schedule.
    owner: usize,
}

/// The book of all users.
#[derive(Default)]
pub struct Book {
    pages: Mutex<BTreeMap<String, Page>>,
    triggered: Mutex<Vec<String>>,
    changed_last: Mutex<Option<String>>,
}

impl Book {
    fn pages(&self) -> MutexGuard<'_, BTreeMap<String, Page>> {
        self.pages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a request that makes a schedule `after`.
    pub fn begin(&self, name: &str, after: Option<Value>) {
        let mut pages = self.pages();
        let page = pages.entry(name.to_owned()).or_default();
        if page.states.is_empty() {
            page.states.push(None);
            page.owner = owner_of(name);
        }
        page.pending = Some(after);
    }

    /// Notes that the request was done.
    pub fn done(&self, name: &str) {
        if let Some(page) = self.pages().get_mut(name)
            && let Some(after) = page.pending.take()
        {
            page.states.push(after);
            *self.changed_last.lock().unwrap_or_else(PoisonError::into_inner) = Some(name.to_owned());
        }
    }

    /// The schedule that was changed last.
    pub fn changed_last(&self) -> Option<String> {
        self.changed_last.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Notes that the request was refused.
    pub fn not_done(&self, name: &str) {
        if let Some(page) = self.pages().get_mut(name) {
            page.pending = None;
        }
    }

    /// Notes the run of an acknowledged trigger.
    pub fn triggered(&self, run: &str) {
        self.triggered.lock().unwrap_or_else(PoisonError::into_inner).push(run.to_owned());
    }

    /// All runs of acknowledged triggers.
    pub fn all_triggered(&self) -> Vec<String> {
        self.triggered.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The last acknowledged state of a schedule.
    pub fn now(&self, name: &str) -> Option<Value> {
        self.pages().get(name).and_then(|page| page.states.last().cloned()).flatten()
    }

    /// The names of all schedules that were ever requested.
    pub fn all(&self) -> Vec<String> {
        self.pages().keys().cloned().collect()
    }

    /// The names of all schedules that one user has ever requested.
    pub fn all_of(&self, owner: usize) -> Vec<String> {
        self.pages().iter().filter(|(_, page)| page.owner == owner).map(|(name, _)| name.clone()).collect()
    }

    /// The names of the schedules that a user has.
    pub fn living_of(&self, owner: usize) -> Vec<String> {
        let pages = self.pages();
        let lives = |page: &Page| page.owner == owner && page.states.last().is_some_and(Option::is_some);
        pages.iter().filter(|(_, page)| lives(page)).map(|(name, _)| name.clone()).collect()
    }

    /// The number of acknowledged states, and the pending one, to be noted before a read.
    pub fn versions(&self, name: &str) -> (usize, Option<Option<Value>>) {
        self.pages().get(name).map_or((0, None), |page| (page.states.len(), page.pending.clone()))
    }

    /// The states that a read may find if it began with these versions and ends now.
    pub fn since(&self, name: &str, before: (usize, Option<Option<Value>>)) -> Vec<Option<Value>> {
        let pages = self.pages();
        let Some(page) = pages.get(name) else { return vec![None] };
        let states = page.states[before.0.saturating_sub(1)..].iter().cloned();
        states.chain(before.1).chain(page.pending.clone()).collect()
    }
}

/// The owner of a schedule, from its name: `…/u{number}-…`.
fn owner_of(name: &str) -> usize {
    let id = name.rsplit('/').next().unwrap_or_default();
    id.trim_start_matches('u').split('-').next().and_then(|number| number.parse().ok()).unwrap_or_default()
}
