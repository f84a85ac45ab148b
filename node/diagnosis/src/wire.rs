//! Converts times between the core and the contract.

use belfry_core::UnixMillis;
use prost_types::Timestamp;

pub(crate) use belfry_schedule::duration;

pub(crate) fn timestamp(at: UnixMillis) -> Timestamp {
    belfry_schedule::timestamp(at.0)
}

pub(crate) fn instant(at: Option<Timestamp>) -> Option<UnixMillis> {
    belfry_schedule::instant(&at?).map(UnixMillis)
}
