//! Keeps the plans whose next page will be asked for in a moment.
//!
//! Earlier pages pass their time downstream, so a page without its draft plans them all again. That happens only after a change of
//! the leader or a long pause of the client.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belfry_core::State;
use belfry_core::repair::{Entry, Planner, Position, Request};
use belfry_core::state::Demand;
use belfry_diagnosis::repair::Stages;
use tokio::time::Instant;

/// A draft takes about 200 bytes for each schedule of its plan.
const DRAFTS_MAX: usize = 4;

/// The forecast of a page comes in between.
const KEPT_FOR: Duration = Duration::from_secs(30);

/// The length that a plan assumes for the reason of its repair.
const REASON_BYTES: usize = 100;

/// The plan of one namespace, as far as it has been made.
pub(super) struct Draft {
    request: Request,
    planner: Planner,
    stages: Stages,
    /// The bytes of the quota that the entries so far leave. `None` if they exceed it.
    room: Option<u64>,
    /// The entry that its page had no room for.
    pub(super) left_over: Option<Planned>,
}

/// The plan for one schedule, with its place.
pub(super) struct Planned {
    pub(super) position: Position,
    pub(super) entry: Entry,
    pub(super) stage: u32,
    pub(super) exceeds_quota: bool,
}

impl Draft {
    /// Begins a plan in a namespace that may store `room` more bytes.
    pub(super) fn new(request: Request, planner: Planner, room: u64) -> Self {
        Self { request, planner, stages: Stages::default(), room: Some(room), left_over: None }
    }

    /// Plans the next schedule. Adds the number of records that it reads to `read`.
    pub(super) fn step(&mut self, state: &State, read: &mut usize) -> Option<Planned> {
        if self.left_over.is_some() {
            return self.left_over.take();
        }
        let (position, entry) = self.planner.step(state, read)?;
        let schedule = state.schedule(position.schedule).expect("the planner has just read it");
        let stage =
            if entry.is_notable() { self.stages.add(state, schedule, &entry, self.request.mode) } else { 0 };
        let has_work = entry.target.has_work();
        if has_work {
            let bytes = Demand::of_repair(entry.target.size(), REASON_BYTES);
            self.room = self.room.and_then(|room| room.checked_sub(bytes));
        }
        Some(Planned { position, entry, stage, exceeds_quota: has_work && self.room.is_none() })
    }
}

struct Kept {
    /// The token of the next page.
    token: String,
    since: Instant,
    draft: Draft,
}

/// The drafts of this node, oldest first. Clones share them.
#[derive(Clone, Default)]
pub(in crate::api) struct Drafts(Arc<Mutex<VecDeque<Kept>>>);

impl Drafts {
    pub(super) fn keep(&self, token: String, draft: Draft) {
        let mut all = self.lock();
        all.retain(|kept| kept.token != token);
        all.push_back(Kept { token, since: Instant::now(), draft });
        if all.len() > DRAFTS_MAX {
            all.pop_front();
        }
        let drafts = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(KEPT_FOR).await;
            drafts.lock().retain(|kept| kept.since.elapsed() < KEPT_FOR);
        });
    }

    /// Takes the draft for a page. A token does not cover the verdicts of its request.
    pub(super) fn take(&self, token: &str, request: &Request) -> Option<Draft> {
        let mut all = self.lock();
        let place = all.iter().position(|kept| kept.token == token && kept.draft.request == *request)?;
        all.remove(place).map(|kept| kept.draft)
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Kept>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
