//! Working days, and the parts of a rule that no shape of a month can tell.
//!
//! - WORK-1: a working day is a day of the workweek, or one that an excluded calendar declares. No excluded calendar
//!   covers it from midnight to midnight, or at a time of a rule that can move.
//!   So a half day off moves an instant, and never removes it.
//! - WORK-2: a move keeps the time of day and the order of days. Days that meet are one day.

use std::{fmt, str::FromStr, sync::Arc};

use super::days::{Shape, YEAR_MIN};
use crate::{Weekday, civil::Month, cron::ValueSet};

/// The days of the week on which people work. There is at least one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Workweek(pub(crate) ValueSet);

/// A text that is not a workweek.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0:.32}` is not a workweek: write days and ranges, such as SUN-THU or MON,WED-SAT")]
pub struct WorkweekError(String);

/// The fate of an instant that does not fall on a working day.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnHoliday {
    /// It is removed.
    Skip,
    /// It moves to the next working day.
    Next,
    /// It moves to the previous working day.
    Previous,
}

/// The working days of a timing (WORK-1).
#[derive(Clone, Debug, Default)]
pub(crate) struct Working {
    pub(crate) week: Workweek,
    /// For each excluded calendar, the days that it covers in each month since 1970, as bits.
    pub(crate) holidays: Vec<Arc<[u32]>>,
    /// For each excluded calendar, the working days that it declares, in the form of `holidays`.
    pub(crate) declared: Vec<Arc<[u32]>>,
}

/// The conditions of a rule that depend on weeks and on working days.
#[derive(Clone, Debug, Default)]
pub(crate) struct Business {
    /// Every nth week, and the first day of the first one.
    pub(crate) weeks: Option<(i64, i64)>,
    /// Numbers of working days of the month. Empty: any day.
    pub(crate) numbers: Vec<i8>,
    pub(crate) working: Arc<Working>,
    pub(crate) on_holiday: Option<OnHoliday>,
}

impl Working {
    pub(crate) fn contains(&self, day: i64) -> bool {
        let (month, of_month) = Month::containing(day);
        self.in_month(month) >> of_month & 1 == 1
    }

    /// The working days of a month as bits, day `n` at bit `n`.
    pub(super) fn in_month(&self, month: Month) -> u32 {
        let week = Shape { first_weekday: month.first_weekday(), length: month.length }.every(self.week.0);
        let holidays = self.holidays.iter().filter_map(|months| months.get(month_index(month)?));
        let declared = self.declared.iter().filter_map(|months| months.get(month_index(month)?));
        let usual = declared.fold(week, |days, declared| days | declared);
        holidays.fold(usual, |days, holidays| days & !holidays)
    }
}

/// The place of a month in [`Working::holidays`].
pub(crate) fn month_index(month: Month) -> Option<usize> {
    usize::try_from((month.year - YEAR_MIN) * 12 + i64::from(month.number) - 1).ok()
}

impl Business {
    /// The days of a month that meet the conditions, before any move.
    pub(super) fn in_month(&self, month: Month) -> u32 {
        let in_weeks = self.weeks.map_or(u32::MAX, |(every, from)| {
            let since = |day: u32| month.first_day + i64::from(day) - 1 - from;
            let days = (1..=month.length).filter(|day| since(*day) >= 0 && since(*day) / 7 % every == 0);
            days.fold(0, |bits, day| bits | 1 << day)
        });
        if self.numbers.is_empty() && self.on_holiday != Some(OnHoliday::Skip) {
            return in_weeks;
        }
        let working = self.working.in_month(month);
        match self.numbers.as_slice() {
            [] => in_weeks & working,
            numbers => in_weeks & numbers.iter().fold(0, |bits, number| bits | numbered(working, *number)),
        }
    }
}

/// The nth set bit, counted from the highest if `number` is negative, or 0 if there are fewer.
fn numbered(mut bits: u32, number: i8) -> u32 {
    if number < 0 {
        return numbered(bits.reverse_bits(), -number).reverse_bits();
    }
    for _ in 1..number {
        bits &= bits.wrapping_sub(1);
    }
    bits.isolate_lowest_one()
}

impl Default for Workweek {
    /// Monday to Friday.
    fn default() -> Workweek {
        Workweek(ValueSet::stepped(1, 5, 1))
    }
}

impl FromStr for Workweek {
    type Err = WorkweekError;

    /// Reads days and ranges: `MON,WED-SAT`. A range may pass the end of the week.
    fn from_str(text: &str) -> Result<Workweek, WorkweekError> {
        let day = |name: &str| Weekday::parse(name.trim()).map(Weekday::sunday_zero);
        let mut days = ValueSet::EMPTY;
        for part in text.split(',') {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let (first, last) = day(first).zip(day(last)).ok_or_else(|| WorkweekError(text.to_owned()))?;
            (0..=(last + 7 - first) % 7).for_each(|step| days.insert((first + step) % 7));
        }
        Ok(Workweek(days))
    }
}

impl fmt::Display for Workweek {
    /// Writes the normal form: one range if the days follow each other, and else a list.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let has = |day: &Weekday, step: u32| self.0.contains((day.sunday_zero() + step) % 7);
        let days = || Weekday::ALL.into_iter().filter(|day| has(day, 0));
        let firsts: Vec<_> = days().filter(|day| !has(day, 6)).collect();
        match (firsts.as_slice(), days().find(|day| !has(day, 1))) {
            ([], _) => f.write_str("MON-SUN"),
            ([first], Some(last)) if *first != last => {
                write!(f, "{}-{}", first.short_name(), last.short_name())
            }
            _ => f.write_str(&days().map(Weekday::short_name).collect::<Vec<_>>().join(",")),
        }
    }
}
