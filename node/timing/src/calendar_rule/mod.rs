//! Structured calendar rules: years, months, days, weekdays and times as lists. Programs send them as data,
//! and not as text.
//!
//! Unlike a cron expression, a calendar rule counts days from the month's end, knows the last but one Friday
//! and names its times one by one: `09:00` and `18:30` are two entries, not four combinations.
//!
//! - RULE-1: an empty list stands for every value. Only `times` must not be empty.
//! - RULE-2: `month_days` and `weekdays` given together must BOTH match: Friday the 13th is `month_days:
//!   [13], weekdays: [FRI]`. Cron's "one is enough" (DAY-1) does not apply. A composition of two rules says
//!   that.
//! - RULE-3: it is always a fixed rule (DST-1). Each of its times fires once a day.
//! - RULE-4: `weeks` counts civil days from `from`, seven at a time. No day before `from` matches.

mod error;
mod text;
mod values;

use crate::{
    cron::{Field, ValueSet},
    parse_date,
    wall::{Business, Days, DstRule, Shape, Times, Walker, WallRule, YEAR_MAX, YEAR_MIN, Years},
    zone::TimeZone,
};

pub use self::{
    error::{CalendarField, CalendarRuleError},
    text::CALENDAR_RULE_BYTES_MAX,
    values::{TimeOfDay, Weekday, WeekdayRule},
};

/// Greatest number of times of one rule: every five minutes of a day.
pub const CALENDAR_TIMES_MAX: usize = 288;

/// Days and times at which something fires (RULE-1 to RULE-4). It is checked when a timing is made of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct CalendarRule {
    /// Years, 1970 to 2100.
    pub years: Vec<i16>,
    /// Months, 1 to 12.
    pub months: Vec<u8>,
    /// Days of the month, 1 to 31, or −1 (the last day) to −31 counted from the month's end.
    pub month_days: Vec<i8>,
    /// Days of the week, each of them or the nth of the month.
    pub weekdays: Vec<WeekdayRule>,
    /// Working days of the month, 1 to 31, or −1 (the last one) to −31.
    pub workdays: Vec<i8>,
    /// Only every nth week, 1 to 520. It needs `from` and `weekdays`.
    pub weeks: Option<i16>,
    /// The first day of the first of those weeks: `2027-01-08`.
    pub from: Option<String>,
    /// Times of the day, at least one and at most [`CALENDAR_TIMES_MAX`].
    pub times: Vec<TimeOfDay>,
}

impl CalendarRule {
    /// Checks all values. Gives the rule with each list sorted and without repetitions.
    pub(crate) fn checked(&self) -> Result<CalendarRule, CalendarRuleError> {
        use CalendarField::{MonthDays, Months, Times, Weekdays, Weeks, Workdays, Years};
        let nth = |rule: &WeekdayRule| rule.nth.map_or(1, i64::from);
        let checked = CalendarRule {
            years: check(Years, &self.years, |year| i64::from(*year))?,
            months: check(Months, &self.months, |month| i64::from(*month))?,
            month_days: check(MonthDays, &self.month_days, |day| i64::from(*day))?,
            weekdays: check(Weekdays, &self.weekdays, nth)?,
            times: check(Times, &self.times, |_exists| 0)?,
            workdays: check(Workdays, &self.workdays, |day| i64::from(*day))?,
            weeks: check(Weeks, self.weeks.as_slice(), |weeks| i64::from(*weeks))?.pop(),
            from: self.from.clone(),
        };
        if let Some(from) = self.from.as_ref().filter(|from| parse_date(from).is_none()) {
            return Err(CalendarRuleError::NotAValue { field: CalendarField::From, text: text::shown(from) });
        }
        if self.weeks.is_some() != self.from.is_some() || (self.weeks.is_some() && self.weekdays.is_empty()) {
            return Err(CalendarRuleError::WeeksAlone);
        }
        if checked.times.is_empty() { Err(CalendarRuleError::NoTimes) } else { Ok(checked) }
    }

    /// The rule in a zone. It must have been checked.
    pub(crate) fn in_zone(&self, zone: TimeZone) -> WallRule {
        let years = match self.years.as_slice() {
            [] => Years::Every,
            years => Years::These(years.iter().map(|year| i64::from(*year)).collect()),
        };
        let months = match self.months.as_slice() {
            [] => ValueSet::all(Field::Month),
            months => months
                .iter()
                .fold(ValueSet::EMPTY, |set, month| set.union(ValueSet::single(u32::from(*month)))),
        };
        let mut days = Days::new(years, months, |month| self.in_month(month));
        let weeks = self.weeks.map(i64::from).zip(self.from.as_deref().and_then(parse_date));
        if weeks.is_some() || !self.workdays.is_empty() {
            days.business =
                Some(Box::new(Business { weeks, numbers: self.workdays.clone(), ..Business::default() }));
        }
        let times = Times::List(self.times.iter().map(|time| time.second_of_day()).collect());
        WallRule { walker: Walker { days, times }, dst: DstRule::Fixed, zone }
    }

    /// RULE-2: the matching days of a month as bits, day `n` at bit `n`.
    fn in_month(&self, month: Shape) -> u32 {
        let by_month_day = match self.month_days.as_slice() {
            [] => month.days(),
            days => days.iter().fold(0, |bits, day| bits | month_day(month, *day)),
        };
        let by_weekday = match self.weekdays.as_slice() {
            [] => month.days(),
            weekdays => weekdays.iter().fold(0, |bits, weekday| bits | weekday.in_month(month)),
        };
        by_month_day & by_weekday
    }
}

/// One day as a bit, or 0 if the month is too short for it.
fn month_day(month: Shape, day: i8) -> u32 {
    let counted = u32::from(day.unsigned_abs());
    let from_start = if day > 0 { Some(counted) } else { (month.length + 1).checked_sub(counted) };
    from_start.map_or(0, |day| 1 << day)
}

/// The first and the last value of a field. Fields that count from both ends have no zero.
fn range(field: CalendarField) -> (i64, i64) {
    match field {
        CalendarField::Years => (YEAR_MIN, YEAR_MAX),
        CalendarField::Months => (1, 12),
        CalendarField::MonthDays | CalendarField::Workdays => (-31, 31),
        CalendarField::Weeks => (1, 520),
        CalendarField::Weekdays => (-5, 5),
        CalendarField::Times | CalendarField::From => (0, 0),
    }
}

/// Greatest number of different entries.
fn entries_max(field: CalendarField) -> usize {
    match field {
        CalendarField::Years => 131,
        CalendarField::Months => 12,
        CalendarField::MonthDays | CalendarField::Workdays => 62,
        CalendarField::Weeks | CalendarField::From => 1,
        CalendarField::Weekdays => 77,
        CalendarField::Times => CALENDAR_TIMES_MAX,
    }
}

fn check<T: Clone + Ord>(
    field: CalendarField,
    values: &[T],
    number: impl Fn(&T) -> i64,
) -> Result<Vec<T>, CalendarRuleError> {
    let max = entries_max(field);
    if values.len() > max {
        return Err(CalendarRuleError::TooMany { field, found: values.len(), max });
    }
    let (first, last) = range(field);
    let counts_from_one =
        matches!(field, CalendarField::MonthDays | CalendarField::Weekdays | CalendarField::Workdays);
    let exists = |number: i64| (first..=last).contains(&number) && !(counts_from_one && number == 0);
    if let Some(value) = values.iter().map(number).find(|number| !exists(*number)) {
        return Err(CalendarRuleError::OutOfRange { field, value });
    }
    let mut values = values.to_vec();
    values.sort();
    values.dedup();
    Ok(values)
}
