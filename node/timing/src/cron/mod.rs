//! Cron expressions: from a text to sets of values and rules, by a strict grammar.
//!
//! ```text
//! grammar ─► items ─► fields, days        advice: the right way to write a text that is refused
//! quartz: the other dialect, which the crate `cron` reads into the same sets
//! ```
//!
//! The result is a rule over wall-clock time. `wall` finds its fires.
//!
//! The grammar is our own, because the crate `cron` has neither Vixie's day rule nor `L`, `W`, `#` and `H`.

mod advice;
mod days;
mod error;
mod fields;
mod grammar;
mod hash;
mod items;
mod piece;
pub(crate) mod quartz;

pub(crate) use self::{
    days::{Combine, MonthDays, WeekDays},
    fields::ValueSet,
    grammar::{Expression, Parsed, parse},
};
pub use self::{
    error::{CronError, EXPRESSION_BYTES_MAX, Problem},
    fields::Field,
    hash::HashSeed,
};

use std::fmt;

use crate::{
    wall::{Days, DstRule, Times, Walker, WallRule, Years},
    zone::TimeZone,
};

/// The answer to an expression that matches no instant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NeverFiring {
    /// Refuse it, because it is almost always a slip.
    Refuse,
    /// Accept it. People write `0 0 31 2 *` for "only by hand".
    Allow,
}

impl Expression {
    /// The rule in a zone.
    pub(crate) fn in_zone(&self, zone: TimeZone) -> WallRule {
        let days = Days::new(self.years.clone(), self.months, |month| self.days.in_month(month));
        let times = Times::Product { hours: self.hours, minutes: self.minutes, seconds: self.seconds };
        WallRule { walker: Walker { days, times }, dst: self.dst, zone }
    }
}

impl fmt::Display for Expression {
    /// Writes a text that identifies the meaning.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dst = match self.dst {
            DstRule::Fixed => "fixed",
            DstRule::Wildcard => "wildcard",
        };
        let (seconds, minutes) = (self.seconds.text(Field::Second), self.minutes.text(Field::Minute));
        let (hours, months) = (self.hours.text(Field::Hour), self.months.text(Field::Month));
        write!(f, "{seconds} {minutes} {hours} {} {months} {dst}", self.days)?;
        match &self.years {
            Years::Every => Ok(()),
            Years::These(years) => write!(f, " {years:?}"),
        }
    }
}
