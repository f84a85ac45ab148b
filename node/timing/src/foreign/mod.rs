//! Expressions as other schedulers read them. The code follows their behaviour and never calls Belfry's own cron, so that
//! an import can compare the two.

pub mod field;
pub mod go;
pub mod robfig;
pub mod spring;

use jiff::Timestamp;
use jiff::tz::TimeZone;

/// The offset in force, in seconds. Instants outside the range of the calendar have the offset of UTC.
pub fn offset_at(zone: &TimeZone, seconds: i64) -> i64 {
    Timestamp::from_second(seconds).map_or(0, |instant| i64::from(zone.to_offset(instant).seconds()))
}
