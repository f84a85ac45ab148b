//! The witness: the work that executors did, by the windows in their contexts, and the repetitions that people allowed.
//! It outlasts a restore. PERIOD-1 and PERIOD-2 are judged by it.
//!
//! The work and the words of people never come from the ledger. Two facts do, and they only select an exception
//! of PERIOD-1: the leases that were lost, and the runs that were running in the snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use belfry_core::coverage::Window;
use belfry_core::run::{Ending, Reason, RunState};
use belfry_core::state::COUNTER_GAP;
use belfry_core::{RunId, State, UnixMillis};
use belfry_sdk::executor::RunContext;

use crate::invariants::{after, period_1};
use crate::record::Record;

/// The witness of all schedules that have an operator.
#[derive(Default)]
pub struct Witness {
    /// The schedules, by their names.
    pub pages: BTreeMap<String, Page>,
    /// The tokens of the attempts whose result the cluster did not learn in time.
    pub lost: BTreeSet<u64>,
    /// The choices of the operator of the chain.
    pub chain: after::Chain,
    /// The time at which the snapshot was saved.
    pub saved_at: Option<Duration>,
    /// The instant of the restore.
    pub restored_at: Option<UnixMillis>,
}

/// The witness of one schedule.
#[derive(Default)]
pub struct Page {
    /// All attempts, by their tokens.
    pub attempts: BTreeMap<u64, Attempt>,
    /// The runs that may do the work of a lost attempt again.
    pub after_loss: AfterLoss,
    /// Time that a person has asked to have worked once more, once for each request.
    pub again: Vec<Window>,
    /// The creation of the schedule.
    pub created_at: UnixMillis,
    /// The end of the last edit or trigger. `Duration::MAX` while one has no answer.
    pub moved_at: Duration,
    /// The windows of the runs that were running in the snapshot, with their tokens.
    pub in_snapshot: Vec<(u64, Window)>,
}

/// The runs that may do the work of a lost attempt again, by the choice of the owner of a schedule.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum AfterLoss {
    /// None.
    #[default]
    Nothing,
    /// A later run of the timing or a trigger: under `since-success` with `--owes latest`, and for a one-off.
    NextRun,
    /// Any run: under `--on-unknown retry` and `fail`.
    AnyRun,
}

/// An attempt, as its user code saw it.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// The name of its run.
    pub run: String,
    /// The window in its context.
    pub window: Window,
    /// True for a backfill, a resume or a repeat.
    pub is_remedy: bool,
    /// The time of its start.
    pub started_at: Duration,
    /// True once it has done the work of its window.
    pub has_worked: bool,
    /// True once its code has ended, or its process has.
    pub is_over: bool,
}

/// An attempt that is under way. It is over when this is dropped.
pub struct Working {
    record: Record,
    schedule: String,
    token: u64,
}

impl Working {
    /// Notes the start of an attempt. `None` if its schedule has no operator.
    pub fn begin(record: &Record, run: &RunContext) -> Option<Self> {
        let name = run.run.to_string();
        let (schedule, id) = name.split_once("/runs/")?;
        let mut inner = record.lock();
        let attempt = Attempt {
            run: name.clone(),
            window: Window::new(UnixMillis(run.window_start.0), UnixMillis(run.nominal_time.0)),
            is_remedy: run.backfill || id.contains("-repeat"),
            started_at: inner.now,
            has_worked: false,
            is_over: false,
        };
        inner.witness.pages.get_mut(schedule)?.attempts.insert(run.fencing_token, attempt);
        Some(Self { record: record.clone(), schedule: schedule.to_owned(), token: run.fencing_token })
    }

    /// Does the work of the window, all at once.
    pub fn work(&self) {
        self.change(|attempt| attempt.has_worked = true);
        self.record.count("worked");
        period_1::worked(&self.record, &self.schedule, self.token);
    }

    fn change(&self, change: impl FnOnce(&mut Attempt)) {
        let mut record = self.record.lock();
        let page = record.witness.pages.get_mut(&self.schedule);
        change(page.and_then(|page| page.attempts.get_mut(&self.token)).expect("its start was noted"));
    }
}

impl Drop for Working {
    fn drop(&mut self) {
        self.change(|attempt| attempt.is_over = true);
    }
}

impl Witness {
    /// Notes the leases that are lost in a state.
    pub fn note_losses(&mut self, state: &State) {
        if self.pages.values().all(|page| page.after_loss == AfterLoss::Nothing) {
            return;
        }
        self.lost.extend(state.runs_from(RunId::default()).filter_map(|run| {
            let is_lost = match &run.state {
                RunState::Ended { ending, .. } => matches!(
                    ending,
                    Ending::Unknown(_) | Ending::Failed(Some(Reason::LeaseLost | Reason::AttemptTimeout))
                ),
                RunState::Due { retry, .. } => retry.as_ref().is_some_and(|retry| retry.is_lost()),
                RunState::Running(_) => false,
            };
            if is_lost { run.state.lease().map(|lease| lease.token.0) } else { None }
        }));
    }

    /// Returns true if a restore has left the cluster without knowledge of an attempt.
    #[must_use]
    pub fn is_forgotten(&self, token: u64, attempt: &Attempt) -> bool {
        self.restored_at.is_some()
            && token < COUNTER_GAP
            && self.saved_at.is_some_and(|saved_at| attempt.started_at >= saved_at)
    }

    /// A moment up to which the present cluster has certainly handed out the time of a schedule.
    #[must_use]
    pub fn horizon(&self, schedule: &str) -> UnixMillis {
        let page = &self.pages[schedule];
        let known = page.attempts.iter().filter(|(token, attempt)| !self.is_forgotten(**token, attempt));
        let windows = known.map(|(_, attempt)| attempt.window).filter(|window| !window.is_empty());
        windows.map(|window| window.end).fold(page.created_at, UnixMillis::max)
    }
}
