//! The table that says how urgent each cause is.

use belfry_proto::v1::concern::Cause;

/// The properties of a cause.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct CauseTraits {
    /// The urgency, where 0 is the highest.
    pub(crate) rank: u8,
    /// True if it need not wake a person, because runs go on.
    pub(crate) can_wait: bool,
    /// True if it explains why runs wait, or why instants have no row.
    pub(crate) holds_up: bool,
}

pub(crate) fn traits(cause: Cause) -> CauseTraits {
    let (rank, can_wait, holds_up) = match cause {
        Cause::NoLeader => (0, false, true),
        Cause::WentBack => (1, false, false),
        Cause::ClusterPaused => (1, false, true),
        Cause::NoExecutor => (2, false, true),
        Cause::UnknownOutcome | Cause::DoneTwice => (3, false, false),
        Cause::PausedByFailures | Cause::OpenHandOver => (4, false, false),
        Cause::Failing => (5, false, false),
        Cause::NotServed | Cause::StaleRuns => (6, false, false),
        Cause::CannotStart => (7, false, true),
        Cause::PoolPaused | Cause::NoSlot | Cause::Overdue => (8, false, true),
        Cause::SuccessMissed => (9, false, false),
        Cause::Ahead => (9, false, true),
        Cause::Slow => (10, false, true),
        Cause::NotDone | Cause::AtRisk => (9, false, false),
        Cause::SetNotInForce | Cause::MergedPeriods | Cause::FrozenPeriods | Cause::OwesUnstated => {
            (10, true, false)
        }
        Cause::NodeAway => (11, true, false),
        Cause::ClockOff => (12, true, false),
        Cause::DiskLow => (13, true, false),
        Cause::DiskSlow => (13, true, true),
        Cause::SettingsDiffer => (13, true, false),
        Cause::ArchiveBehind | Cause::BackupsStopped | Cause::ChannelFailing | Cause::NoMatch => {
            (14, true, false)
        }
        Cause::TokenExpiring | Cause::CalendarEnding | Cause::CertificateExpiring => (15, true, false),
        Cause::LongPause | Cause::LevelHeld | Cause::ZoneDataOld => (16, true, false),
        Cause::Unspecified => (u8::MAX, false, false),
    };
    CauseTraits { rank, can_wait, holds_up }
}
