//! A schedule, with the lanes in which its runs wait.
//!
//! ```text
//!   manual ───► triggers, resumes and repeats, in order
//!   waiting ──► rows of the timing, as the overlap policy keeps them       ──► ready ──► (begin) ──► open
//!   backlog ──► missed instants that FIRE_ALL makes up for, one at a time
//!   backfill ─► the rows that a backfill and a repair are at
//! ```
//!
//! A run is *open* from its first begin to its end, also between two attempts. The overlap policy takes it
//! for running. Lanes follow from the rows alone, so that a restart finds every run in its place (APPLY-1).
//!
//! - LANES-1: a schedule without open or waiting runs has no lanes, and one with a single run of its timing
//!   needs no memory for them. A node must have room for a million schedules that sleep, and for a storm of a
//!   hundred thousand with one run each.

use std::ops::Deref;

use smallvec::SmallVec;

use super::run_set::RunSet;
use crate::data::definition::MisfirePolicy;
use crate::data::ids::RunId;
use crate::data::run::{Run, Trigger};
use crate::data::schedule::Schedule;

/// A schedule with the data that follows from its runs.
#[derive(Clone)]
pub(crate) struct Slot {
    pub(crate) schedule: Schedule,
    active: Active,
    /// Number of its rows. The schedule stays as long as there are any.
    pub(crate) rows: u32,
    /// Number of answers about it. The schedule stays as long as there are any (API-2).
    pub(crate) answers: u32,
}

/// The runs of a schedule that are not over, in the form that takes least memory (LANES-1).
#[derive(Clone)]
enum Active {
    None,
    One(Alone),
    Many(Box<Lanes>),
}

/// The only run of a schedule that is not over: it is open, or waits as a row of the timing.
#[derive(Clone, Copy)]
pub(crate) struct Alone {
    pub(crate) run: RunId,
    pub(crate) is_open: bool,
    pub(crate) is_ready: bool,
}

/// The runs of one schedule that are not over.
#[derive(Clone, Default)]
pub(crate) struct Lanes {
    /// Rows of the timing that wait to begin, oldest first.
    pub(crate) waiting: RunSet,
    /// Missed instants that FIRE_ALL makes up for, oldest first.
    pub(crate) backlog: RunSet,
    /// The row that a backfill waits for, and that of a repair.
    pub(crate) backfill: RunSet,
    /// Triggered rows that wait to begin, in order.
    pub(crate) manual: RunSet,
    /// Runs that began and are not over.
    pub(crate) open: RunSet,
    /// The open run that came from the backlog or a backfill.
    pub(crate) recovering: Option<RunId>,
    /// Runs that may begin now.
    pub(crate) ready: Ready,
}

/// The lanes of a schedule that sleeps.
static NO_LANES: Lanes = Lanes {
    waiting: RunSet::new(),
    backlog: RunSet::new(),
    backfill: RunSet::new(),
    manual: RunSet::new(),
    open: RunSet::new(),
    recovering: None,
    ready: Ready::new(),
};

/// Lanes for a reader, made for it if the schedule keeps none.
pub(crate) enum Seen<'a> {
    Kept(&'a Lanes),
    Made(Lanes),
}

impl Deref for Seen<'_> {
    type Target = Lanes;

    fn deref(&self) -> &Lanes {
        match self {
            Self::Kept(lanes) => lanes,
            Self::Made(lanes) => lanes,
        }
    }
}

/// The few runs of one schedule that may begin now, in the order in which they became ready.
pub(crate) type Ready = SmallVec<RunId, 2>;

/// The lane of a run before its first begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Lane {
    Waiting,
    Backlog,
    Backfill,
    Manual,
}

impl Lane {
    /// Reports whether the runs of this lane make up for the past, one at a time.
    fn is_recovery(self) -> bool {
        match self {
            Lane::Backlog | Lane::Backfill => true,
            Lane::Waiting | Lane::Manual => false,
        }
    }
}

impl Slot {
    pub(crate) fn new(schedule: Schedule) -> Self {
        Self { schedule, active: Active::None, rows: 0, answers: 0 }
    }

    /// The runs that are not over.
    pub(crate) fn lanes(&self) -> Seen<'_> {
        match &self.active {
            Active::None => Seen::Kept(&NO_LANES),
            Active::One(alone) => Seen::Made(Lanes::from(*alone)),
            Active::Many(lanes) => Seen::Kept(lanes),
        }
    }

    fn lanes_mut(&mut self) -> &mut Lanes {
        if !matches!(self.active, Active::Many(_)) {
            let lanes = match self.lanes() {
                Seen::Made(lanes) => lanes,
                Seen::Kept(_) => Lanes::default(),
            };
            self.active = Active::Many(Box::new(lanes));
        }
        match &mut self.active {
            Active::Many(lanes) => lanes,
            Active::None | Active::One(_) => unreachable!("it was just made"),
        }
    }

    /// The only run that is not over, if the schedule keeps it without lanes.
    pub(crate) fn alone(&self) -> Option<Alone> {
        match self.active {
            Active::One(alone) => Some(alone),
            Active::None | Active::Many(_) => None,
        }
    }

    /// Reports whether any of its runs is not over.
    pub(crate) fn is_active(&self) -> bool {
        !matches!(self.active, Active::None)
    }

    /// Puts a run that is not over into its lane.
    pub(crate) fn enter(&mut self, run: &Run) {
        let (lane, is_open) = (self.lane_of(run), run.attempt.0 > 0);
        if lane == Lane::Waiting && matches!(self.active, Active::None) {
            self.active = Active::One(Alone { run: run.id, is_open, is_ready: false });
            return;
        }
        let lanes = self.lanes_mut();
        if is_open {
            lanes.open.insert(run.id);
            if lane.is_recovery() {
                lanes.recovering = Some(run.id);
            }
            return;
        }
        match lane {
            Lane::Waiting => lanes.waiting.insert(run.id),
            Lane::Backlog => lanes.backlog.insert(run.id),
            Lane::Backfill => lanes.backfill.insert(run.id),
            Lane::Manual => lanes.manual.insert(run.id),
        }
    }

    /// Takes a run out of every lane. Reports whether it was ready.
    pub(crate) fn leave(&mut self, id: RunId) -> bool {
        match &mut self.active {
            Active::None => false,
            Active::One(alone) => {
                let was_ready = alone.run == id && alone.is_ready;
                if alone.run == id {
                    self.active = Active::None;
                }
                was_ready
            }
            Active::Many(lanes) => {
                lanes.waiting.remove(&id);
                lanes.backlog.remove(&id);
                lanes.manual.remove(&id);
                lanes.open.remove(&id);
                lanes.backfill.remove(&id);
                lanes.recovering.take_if(|recovering| *recovering == id);
                let place = lanes.ready.iter().position(|ready| *ready == id);
                place.map(|place| lanes.ready.remove(place));
                if !lanes.is_active() {
                    self.active = Active::None;
                }
                place.is_some()
            }
        }
    }

    /// Sets the runs that may begin from now on. Gives the former ones.
    pub(crate) fn replace_ready(&mut self, ready: Ready) -> Ready {
        match &mut self.active {
            Active::None => Ready::new(),
            Active::One(alone) => {
                let were = std::mem::replace(&mut alone.is_ready, !ready.is_empty());
                were.then_some(alone.run).into_iter().collect()
            }
            Active::Many(lanes) => std::mem::replace(&mut lanes.ready, ready),
        }
    }

    /// Lets no run begin from now on. Gives the runs that might have.
    pub(crate) fn take_ready(&mut self) -> Ready {
        self.replace_ready(Ready::new())
    }

    /// Sets whether the only run may begin.
    pub(crate) fn set_alone_ready(&mut self, is_ready: bool) {
        if let Active::One(alone) = &mut self.active {
            alone.is_ready = is_ready;
        }
    }

    /// Reports whether it has lanes with nothing in them, which LANES-1 forbids.
    pub(crate) fn keeps_empty_lanes(&self) -> bool {
        matches!(&self.active, Active::Many(lanes) if !lanes.is_active())
    }

    /// The lane of a run, by its trigger and the misfire policy that it was made under.
    fn lane_of(&self, run: &Run) -> Lane {
        match run.trigger {
            Trigger::Manual | Trigger::Resume | Trigger::Repeat => Lane::Manual,
            Trigger::Backfill(_) => Lane::Backfill,
            Trigger::Timer | Trigger::CatchUp if run.is_hastened() => Lane::Manual,
            Trigger::Timer => Lane::Waiting,
            Trigger::CatchUp => match self.schedule.definition_of(run.generation).policies.misfire {
                MisfirePolicy::FireAll { .. } => Lane::Backlog,
                MisfirePolicy::Coalesce | MisfirePolicy::Skip { .. } => Lane::Waiting,
            },
        }
    }
}

impl From<Alone> for Lanes {
    fn from(Alone { run, is_open, is_ready }: Alone) -> Self {
        let mut lanes = Lanes::default();
        if is_open { &mut lanes.open } else { &mut lanes.waiting }.insert(run);
        if is_ready {
            lanes.ready.push(run);
        }
        lanes
    }
}

impl Lanes {
    /// Runs that have not begun.
    pub(crate) fn not_begun(&self) -> impl Iterator<Item = RunId> + '_ {
        self.waiting.iter().chain(&self.backlog).chain(&self.backfill).chain(&self.manual).copied()
    }

    /// These lanes without the runs that have not begun and fail a test.
    pub(crate) fn only(&self, passes: impl Fn(&RunId) -> bool) -> Lanes {
        let mut lanes = self.clone();
        for lane in [&mut lanes.waiting, &mut lanes.backlog, &mut lanes.backfill, &mut lanes.manual] {
            lane.clone().iter().filter(|id| !passes(id)).for_each(|id| lane.remove(id));
        }
        lanes
    }

    /// Runs that are not over.
    pub(crate) fn active(&self) -> impl Iterator<Item = RunId> + '_ {
        self.not_begun().chain(self.open.iter().copied())
    }

    /// Number of runs that have not begun.
    pub(crate) fn waiting_count(&self) -> usize {
        self.waiting.len() + self.backlog.len() + self.backfill.len() + self.manual.len()
    }

    /// Reports whether a run is open, or one of the timing waits.
    pub(crate) fn delays_timing(&self) -> bool {
        !self.open.is_empty() || !self.waiting.is_empty() || !self.backlog.is_empty()
    }

    /// Reports whether any run is not over.
    pub(crate) fn is_active(&self) -> bool {
        !self.open.is_empty() || self.waiting_count() > 0
    }
}
