//! The days that a rule matches, month by month.
//!
//! The matching days of a month follow from the weekday of day 1 and the length of the month. So there are 28
//! shapes, each computed once. The answer for a month is then one look-up, and a search over all years until
//! the horizon looks at 1572 months (TIMING-2).

use super::{Business, Direction, OnHoliday, Working};
use crate::{
    HORIZON_SECONDS,
    civil::{DAY_SECONDS, Month},
    cron::ValueSet,
};

/// The first and the last year that a rule can match (TIMING-3).
pub(crate) const YEAR_MIN: i64 = 1970;
pub(crate) const YEAR_MAX: i64 = 2100;

/// The last day of [`YEAR_MAX`], in days since the epoch.
const DAY_MAX: i64 = HORIZON_SECONDS / DAY_SECONDS - 1;

/// Number of lengths of a month, 28 to 31, and number of weekdays of day 1.
const LENGTHS: usize = 4;
const WEEKDAYS: usize = 7;

/// The matching days.
#[derive(Clone, Debug)]
pub(crate) struct Days {
    years: Years,
    months: ValueSet,
    /// Matching days by length and by weekday of day 1. Bit `n` is day `n`.
    shapes: [[u32; WEEKDAYS]; LENGTHS],
    pub(crate) business: Option<Box<Business>>,
}

/// The matching years.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Years {
    Every,
    /// Years in order.
    These(Box<[i64]>),
}

/// The shape of a month: all that a rule needs to pick days of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    /// The weekday of day 1, Sunday being 0.
    pub(crate) first_weekday: u32,
    pub(crate) length: u32,
}

impl Days {
    /// The days of these years and months that `pick` picks. Its answer has day `n` at bit `n`.
    pub(crate) fn new(years: Years, months: ValueSet, pick: impl Fn(Shape) -> u32) -> Days {
        let shape = |length: usize, weekday: usize| Shape {
            first_weekday: weekday as u32,
            length: 28 + length as u32,
        };
        let shapes = std::array::from_fn(|length| {
            std::array::from_fn(|weekday| {
                let shape = shape(length, weekday);
                pick(shape) & shape.days()
            })
        });
        Days { years, months, shapes, business: None }
    }

    pub(crate) fn contains(&self, day: i64) -> bool {
        if self.moves().is_some() {
            return self.from(day) == Some(day);
        }
        let (month, of_month) = Month::containing(day);
        self.in_month(month) >> of_month & 1 == 1
    }

    /// The first matching day from `day` on.
    pub(crate) fn from(&self, day: i64) -> Option<i64> {
        let named = |day| first(day, |month| self.in_month(month));
        match self.moves() {
            None => named(day),
            Some((Direction::Forward, working)) => {
                working.from(named(working.until(day - 1).map_or(0, |before| before + 1))?)
            }
            Some((Direction::Backward, working)) => working.until(named(working.from(day)?)?),
        }
    }

    /// The last matching day up to `day`.
    pub(crate) fn until(&self, day: i64) -> Option<i64> {
        let named = |day| last(day, |month| self.in_month(month));
        match self.moves() {
            None => named(day),
            Some((Direction::Forward, working)) => working.from(named(working.until(day)?)?),
            Some((Direction::Backward, working)) => {
                working.until(named(working.from(day + 1).map_or(DAY_MAX, |after| after - 1))?)
            }
        }
    }

    /// The way on which days move to working days (WORK-2). Numbered working days never move.
    pub(crate) fn moves(&self) -> Option<(Direction, &Working)> {
        let business = self.business.as_deref().filter(|business| business.numbers.is_empty())?;
        match business.on_holiday? {
            OnHoliday::Skip => None,
            OnHoliday::Next => Some((Direction::Forward, &business.working)),
            OnHoliday::Previous => Some((Direction::Backward, &business.working)),
        }
    }

    /// The oldest and the newest day for which a matching day stands. A numbered working day stands for its month.
    pub(crate) fn unmoved(&self, day: i64) -> (i64, i64) {
        let (from, until) = match self.moves() {
            Some((Direction::Forward, working)) => (working.until(day - 1).map_or(0, |it| it + 1), day),
            Some((Direction::Backward, working)) => (day, working.from(day + 1).map_or(DAY_MAX, |it| it - 1)),
            None if self.numbers().is_empty() => return (day, day),
            None => return (Month::containing(day).0.first_day, Month::containing(day).0.first_day),
        };
        let named = |month| self.in_month(month);
        (first(from, named).unwrap_or(day), last(until, named).unwrap_or(day))
    }

    /// Reports whether the rule names a day, before any move.
    pub(crate) fn names(&self, day: i64) -> bool {
        first(day, |month| self.in_month(month)) == Some(day)
    }

    /// The numbers of its working days.
    pub(crate) fn numbers(&self) -> &[i8] {
        self.business.as_ref().map_or(&[], |business| &business.numbers)
    }

    /// The days of each number of a working day, or all days with the number 0.
    pub(crate) fn by_number(&self) -> Vec<(i8, Days)> {
        let only = |number: &i8| {
            let mut days = self.clone();
            days.business.get_or_insert_default().numbers = vec![*number];
            (*number, days)
        };
        if self.numbers().is_empty() {
            vec![(0, self.clone())]
        } else {
            self.numbers().iter().map(only).collect()
        }
    }

    fn in_month(&self, month: Month) -> u32 {
        let is_year = match &self.years {
            Years::Every => (YEAR_MIN..=YEAR_MAX).contains(&month.year),
            Years::These(years) => years.binary_search(&month.year).is_ok(),
        };
        if is_year && self.months.contains(month.number) {
            let days = self.shapes[(month.length - 28) as usize][month.first_weekday() as usize];
            self.business.as_ref().map_or(days, |business| days & business.in_month(month))
        } else {
            0
        }
    }
}

impl Working {
    fn from(&self, day: i64) -> Option<i64> {
        first(day, |month| self.in_month(month))
    }

    fn until(&self, day: i64) -> Option<i64> {
        last(day, |month| self.in_month(month))
    }
}

/// The first day from `day` on among those that `in_month` gives.
fn first(day: i64, in_month: impl Fn(Month) -> u32) -> Option<i64> {
    let (mut month, mut of_month) = Month::containing(day);
    if month.year < YEAR_MIN {
        (month, of_month) = (Month::new(YEAR_MIN, 1), 1);
    }
    let mut mask = u32::MAX << of_month;
    while month.year <= YEAR_MAX {
        let days = in_month(month) & mask;
        if days != 0 {
            return Some(month.first_day + i64::from(days.trailing_zeros()) - 1);
        }
        (month, mask) = (month.next(), u32::MAX);
    }
    None
}

/// The last day up to `day` among those that `in_month` gives.
fn last(day: i64, in_month: impl Fn(Month) -> u32) -> Option<i64> {
    let (mut month, mut of_month) = Month::containing(day);
    if month.year > YEAR_MAX {
        (month, of_month) = (Month::new(YEAR_MAX, 12), 31);
    }
    // Shift right, because a mask up to day 31 would need `1 << 32`.
    let mut mask = u32::MAX >> (31 - of_month);
    while month.year >= YEAR_MIN {
        let days = in_month(month) & mask;
        if days != 0 {
            return Some(month.first_day + i64::from(31 - days.leading_zeros()) - 1);
        }
        (month, mask) = (month.previous(), u32::MAX);
    }
    None
}

impl Shape {
    /// All its days as bits.
    pub(crate) fn days(self) -> u32 {
        (u32::MAX >> (31 - self.length)) & !1
    }

    pub(crate) fn weekday(self, day: u32) -> u32 {
        (self.first_weekday + day - 1) % 7
    }

    /// The days that fall on one of the weekdays, as bits.
    pub(crate) fn every(self, weekdays: ValueSet) -> u32 {
        // Take seven bits that begin with the weekday of day 1, and repeat them for five weeks. That saves a
        // loop over days.
        let week = weekdays.bits() & 0x7f;
        let from_first = ((week | week << 7) >> self.first_weekday) & 0x7f;
        let weeks = from_first * 0x1020_4081;
        // Day 1 is bit 1. The fifth week reaches past bit 31, and the cast cuts it.
        (weeks << 1) as u32 & self.days()
    }

    /// The days that fall on one weekday, as bits.
    pub(crate) fn every_weekday(self, weekday: u32) -> u32 {
        self.every(ValueSet::single(weekday))
    }

    /// The `nth` such weekday of the month, from 1, as a bit, or 0 if the month has fewer.
    pub(crate) fn nth(self, weekday: u32, nth: u32) -> u32 {
        let mut days = self.every_weekday(weekday);
        for _ in 1..nth {
            days &= days.wrapping_sub(1);
        }
        days.isolate_lowest_one()
    }

    /// The `nth` such weekday from the month's end, from 1, as a bit, or 0 if the month has fewer.
    pub(crate) fn nth_last(self, weekday: u32, nth: u32) -> u32 {
        let count = self.every_weekday(weekday).count_ones();
        if nth <= count { self.nth(weekday, count + 1 - nth) } else { 0 }
    }
}
