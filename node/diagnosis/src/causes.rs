//! The table of causes.

use belfry_proto::v1::concern::Cause;

/// The properties of a cause.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Traits {
    /// The place in the order of urgency. 0 is the most urgent.
    pub(crate) rank: u8,
    /// True if everything runs nevertheless.
    pub(crate) can_wait: bool,
    pub(crate) bearing: Bearing,
}

/// The runs that a cause explains, beside those that its concern names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Bearing {
    None,
    /// Runs that wait, and instants without a row.
    Waiting,
    /// Runs and instants whose period is owed.
    Owed,
}

/// Looks a cause up.
pub(crate) fn traits(cause: Cause) -> Traits {
    let (rank, can_wait, bearing) = match cause {
        Cause::NoLeader => (0, false, Bearing::Waiting),
        Cause::NoExecutor => (2, false, Bearing::Waiting),
        Cause::UnknownOutcome => (3, false, Bearing::None),
        Cause::PausedByFailures => (4, false, Bearing::Owed),
        Cause::Failing => (5, false, Bearing::Owed),
        Cause::NotServed => (6, false, Bearing::Owed),
        Cause::CannotStart => (7, false, Bearing::Waiting),
        Cause::PoolPaused | Cause::NoSlot | Cause::Overdue => (8, false, Bearing::Waiting),
        Cause::SuccessMissed => (9, false, Bearing::Owed),
        Cause::Ahead => (9, false, Bearing::Waiting),
        Cause::Slow => (10, false, Bearing::Waiting),
        Cause::NodeAway => (11, true, Bearing::None),
        Cause::ClockOff => (12, true, Bearing::None),
        Cause::LongPause => (13, true, Bearing::None),
        Cause::Unspecified => (u8::MAX, false, Bearing::None),
    };
    Traits { rank, can_wait, bearing }
}
