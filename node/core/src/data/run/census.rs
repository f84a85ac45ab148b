//! The names of the states of runs, and counts and sets of them.

use super::{Ending, RunState};

/// Number of runs by the name of their state.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Census([u64; 10]);

impl Census {
    /// The names of all states.
    const NAMES: [&'static str; 10] = [
        "DUE",
        "RUNNING",
        "SUCCEEDED",
        "FAILED",
        "TIMED_OUT",
        "UNKNOWN",
        "SKIPPED",
        "MERGED",
        "EXPIRED",
        "CANCELLED",
    ];

    /// Runs in the state of this name.
    pub fn get(&self, name: &str) -> u64 {
        self.iter().find(|(state, _)| *state == name).map_or(0, |(_, count)| count)
    }

    /// Every state by its name, in the order of a run's life.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        Self::NAMES.into_iter().zip(self.0)
    }

    pub(crate) fn add(&mut self, state: &RunState) {
        self.0[state.ordinal()] += 1;
    }

    pub(crate) fn take_away(&mut self, state: &RunState) {
        self.0[state.ordinal()] -= 1;
    }
}

/// A set of the states of runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StateSet(u16);

impl StateSet {
    /// Every state.
    pub const ALL: Self = Self(u16::MAX);

    /// The states of these names. Other names are left out.
    pub fn named<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        let places =
            names.into_iter().filter_map(|name| Census::NAMES.iter().position(|known| *known == name));
        Self(places.fold(0, |set, place| set | 1 << place))
    }

    /// Reports whether a state is one of them.
    pub fn has(self, state: &RunState) -> bool {
        self.has_place(state.ordinal())
    }

    fn has_place(self, place: usize) -> bool {
        self.0 & 1 << place != 0
    }
}

/// The endings of up to eight runs, without their reasons.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Endings(u32);

impl Endings {
    /// Bits of each ending.
    const BITS: usize = 4;

    /// Notes the ending of the run in a place, which has none yet.
    pub(crate) fn set(&mut self, place: usize, ending: &Ending) {
        let ordinal = u32::try_from(ending.ordinal()).expect("there are ten states");
        self.0 |= ordinal << (place * Self::BITS);
    }

    fn ordinal(self, place: usize) -> usize {
        (self.0 >> (place * Self::BITS)) as usize & ((1 << Self::BITS) - 1)
    }

    /// The name of the state of the run in a place, which has an ending.
    pub(crate) fn name(self, place: usize) -> &'static str {
        Census::NAMES[self.ordinal(place)]
    }

    /// Reports whether the run in a place ended in one of these states.
    pub(crate) fn is_in(self, place: usize, states: StateSet) -> bool {
        states.has_place(self.ordinal(place))
    }
}

impl RunState {
    /// The state's name as users see it.
    pub fn name(&self) -> &'static str {
        Census::NAMES[self.ordinal()]
    }

    /// Its place in [`Census::NAMES`].
    fn ordinal(&self) -> usize {
        match self {
            RunState::Due { .. } => 0,
            RunState::Running(_) => 1,
            RunState::Ended { ending, .. } => ending.ordinal(),
        }
    }
}

impl Ending {
    /// The state's name as users see it.
    pub fn name(&self) -> &'static str {
        Census::NAMES[self.ordinal()]
    }

    fn ordinal(&self) -> usize {
        match self {
            Ending::Succeeded => 2,
            Ending::Failed(_) => 3,
            Ending::TimedOut => 4,
            Ending::Unknown(_) => 5,
            Ending::Skipped(_) => 6,
            Ending::Merged { .. } => 7,
            Ending::Expired => 8,
            Ending::Cancelled(_) => 9,
        }
    }
}
