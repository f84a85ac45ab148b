//! Coverage.

mod bookings;
mod stale_runs;
mod windows;

pub(crate) use bookings::booking_of;

pub use bookings::UNKNOWN_KEPT_MAX;
