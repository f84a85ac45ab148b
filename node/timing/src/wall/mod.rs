//! Rules over wall-clock time: the civil times that match, and the instants at which a zone's clocks show
//! them.
//!
//! ```text
//! days ─┐
//!       ├─► walker: matching wall times ─► rule: instants, by zone and daylight-saving rule
//! times ┘
//! ```
//!
//! Cron expressions and calendar rules are both such rules. They differ in the texts of their days and times.

mod days;
mod rule;
mod times;
mod walker;
mod working;

pub use self::working::{OnHoliday, Workweek, WorkweekError};
pub(crate) use self::{
    days::{Days, Shape, YEAR_MAX, YEAR_MIN, Years},
    rule::{Direction, DstRule, WallRule},
    times::Times,
    walker::Walker,
    working::{Business, Working, month_index},
};
