//! Plays the dispatcher and the executors after an outage, in whole seconds. Runs start in the order of their offers, take
//! equally long, and succeed.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::Duration;

use belfry_core::chores::BATCH_DEFAULT;
use belfry_core::command::{Begin, BeginGroup, Completion, Retryable};
use belfry_core::run::{AttemptResult, Report};
use belfry_core::{
    Action, Command, Effect, FEATURE_LEVEL, LogPosition, Outcome, Rejection, Run, RunId, ScheduleId, State,
    UnixMillis,
};
use belfry_server::leader::is_recovery;

use crate::exit::Failure;

/// The longest recovery. The report has a number for each of its minutes.
const RECOVERY_MAX: Duration = Duration::from_secs(10 * 366 * 86_400);

/// A state machine with a clock, and without a log.
pub(super) struct Cluster {
    pub(super) state: State,
    pub(super) now: UnixMillis,
    position: LogPosition,
    /// Offered runs, by the time from which they may begin.
    offers: BTreeSet<(UnixMillis, RunId)>,
}

impl Cluster {
    pub(super) fn new(now: UnixMillis) -> Self {
        let mut cluster =
            Self { state: State::default(), now, position: LogPosition::default(), offers: BTreeSet::new() };
        cluster.apply(Action::RaiseFeatureLevel(FEATURE_LEVEL));
        cluster
    }

    pub(super) fn apply(&mut self, action: Action) -> Outcome {
        self.try_apply(action).expect("only a creation can be refused")
    }

    /// Applies an action, and the chores that it leaves.
    pub(super) fn try_apply(&mut self, action: Action) -> Result<Outcome, Rejection> {
        let outcome = self.step(action)?;
        while !self.state.chores().is_empty() {
            self.step(Action::DoChores { batch: BATCH_DEFAULT })?;
        }
        Ok(outcome)
    }

    fn step(&mut self, action: Action) -> Result<Outcome, Rejection> {
        self.position.index += 1;
        let applied =
            self.state.apply(self.position, Command { now: self.now, request: None, note: None, action });
        for effect in applied.effects {
            if let Effect::Offer(id) = effect {
                self.offer(id);
            }
        }
        applied.outcome
    }

    fn offer(&mut self, id: RunId) {
        self.offers.insert((self.run(id).not_before(), id));
    }

    fn run(&self, id: RunId) -> &Run {
        self.state.run(id).expect("no row is dropped")
    }
}

/// Starts and ends runs until none is left that can begin.
pub(super) fn run(cluster: &mut Cluster, budget: u32, run_for: Duration) -> Result<(), Failure> {
    let back_at = cluster.now;
    let mut recovery = Recovery {
        cluster,
        run_for,
        queue: VecDeque::new(),
        running: VecDeque::new(),
        parked: HashMap::new(),
    };
    loop {
        recovery.pass_second(budget);
        let Some(next) = recovery.next_event() else { return Ok(()) };
        if next.since(back_at) > RECOVERY_MAX {
            return Err(Failure::usage(
                "the recovery would take more than ten years: choose a shorter --run-time",
            ));
        }
        recovery.cluster.now = back_at.plus(Duration::from_secs(next.0.abs_diff(back_at.0).div_ceil(1000)));
    }
}

struct Recovery<'a> {
    cluster: &'a mut Cluster,
    run_for: Duration,
    /// Runs that wait for the budget.
    queue: VecDeque<RunId>,
    /// Runs with their ends, the earliest first.
    running: VecDeque<(UnixMillis, RunId)>,
    /// Runs of items that wait for a place under `--each-max`, by their declared schedule.
    parked: HashMap<ScheduleId, VecDeque<RunId>>,
}

impl Recovery<'_> {
    /// Does all that the present second allows (SIM-3).
    fn pass_second(&mut self, mut budget: u32) {
        let now = self.cluster.now;
        let expired = self.cluster.state.start_deadlines().take_while(|(at, _)| *at < now);
        let expired = expired.map(|(_, id)| id).collect();
        self.cluster.apply(Action::ExpireStarts(expired));
        loop {
            if let Some((_, id)) = self.running.pop_front_if(|(end, _)| *end <= now) {
                self.complete(id);
            } else if let Some(&(at, id)) = self.cluster.offers.first()
                && at <= now
            {
                self.cluster.offers.pop_first();
                if is_recovery(self.cluster.run(id)) {
                    self.queue.push_back(id);
                } else {
                    self.begin(id);
                }
            } else if budget > 0
                && let Some(id) = self.queue.pop_front()
            {
                budget -= u32::from(self.begin(id));
            } else {
                return;
            }
        }
    }

    fn next_event(&self) -> Option<UnixMillis> {
        if !self.queue.is_empty() {
            return Some(self.cluster.now.next());
        }
        let expiry = self
            .cluster
            .state
            .start_deadlines()
            .next()
            .map(|(at, _)| at.next())
            .filter(|at| *at > self.cluster.now);
        self.running
            .front()
            .into_iter()
            .chain(self.cluster.offers.first())
            .map(|(at, _)| *at)
            .chain(expiry)
            .min()
    }

    /// Returns true if the run has begun.
    fn begin(&mut self, id: RunId) -> bool {
        if !self.cluster.state.ready().contains(&id) {
            self.pass_place_on(id);
            return false;
        }
        let begins = vec![Begin { run: id, attempt: self.cluster.run(id).attempt.next() }];
        let group = BeginGroup { executor: "simulated".into(), executor_name: Default::default(), begins };
        self.cluster.apply(Action::Begin(vec![group]));
        if self.cluster.run(id).state.lease().is_none() {
            self.parked.entry(self.declared(id)).or_default().push_back(id);
            return false;
        }
        self.running.push_back((self.cluster.now.plus(self.run_for), id));
        true
    }

    fn complete(&mut self, id: RunId) {
        let completion = Completion {
            run: id,
            token: self.cluster.run(id).state.lease().expect("it has begun").token,
            result: AttemptResult::Succeeded,
            ended_ago: Duration::ZERO,
            retryable: Retryable::Perhaps,
            report: Report::default(),
        };
        self.cluster.apply(Action::Complete(vec![completion]));
        self.pass_place_on(id);
    }

    /// Offers the next parked item in place of a run that needs no place any more.
    fn pass_place_on(&mut self, id: RunId) {
        if let Some(next) = self.parked.get_mut(&self.declared(id)).and_then(VecDeque::pop_front) {
            self.cluster.offer(next);
        }
    }

    fn declared(&self, id: RunId) -> ScheduleId {
        self.cluster.state.declared(self.cluster.run(id).schedule)
    }
}
