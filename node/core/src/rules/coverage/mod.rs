//! Coverage.

mod bookings;
mod dismissals;
mod periods;
mod stale_runs;
mod stretches;
mod windows;

pub(crate) use bookings::booking_of;
