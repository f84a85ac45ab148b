//! Reasons to refuse a calendar rule. Every message names the field and the way out.

use std::fmt;

use super::{CALENDAR_RULE_BYTES_MAX, range};

/// One of the fields of a calendar rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub enum CalendarField {
    Years,
    Months,
    MonthDays,
    Weekdays,
    Workdays,
    Weeks,
    From,
    Times,
}

impl CalendarField {
    /// All of them.
    pub const ALL: [CalendarField; 8] = [
        CalendarField::Years,
        CalendarField::Months,
        CalendarField::MonthDays,
        CalendarField::Weekdays,
        CalendarField::Workdays,
        CalendarField::Weeks,
        CalendarField::From,
        CalendarField::Times,
    ];

    /// Its name in the text form.
    pub fn key(self) -> &'static str {
        match self {
            CalendarField::Years => "years",
            CalendarField::Months => "months",
            CalendarField::MonthDays => "days",
            CalendarField::Weekdays => "weekdays",
            CalendarField::Workdays => "workdays",
            CalendarField::Weeks => "weeks",
            CalendarField::From => "from",
            CalendarField::Times => "times",
        }
    }

    /// The end of a message about a value of a list.
    fn separator(self) -> &'static str {
        if matches!(self, CalendarField::Weeks | CalendarField::From) { "" } else { ", separated by commas" }
    }

    /// The accepted values, as a part of a message.
    fn values(self) -> String {
        let (first, last) = range(self);
        match self {
            CalendarField::Years => format!("years from {first} to {last}"),
            CalendarField::Months => "1 to 12, or names such as JAN".to_owned(),
            CalendarField::MonthDays => {
                "1 to 31, or -1 to -31 counted from the month's end (-1 is its last day)".to_owned()
            }
            CalendarField::Weekdays => {
                "names such as MON, MON#1 for the first of the month or MON#-1 for the last, up to five"
                    .to_owned()
            }
            CalendarField::Workdays => {
                "1 to 31, or -1 to -31 counted from the month's end (-1 is its last working day)".to_owned()
            }
            CalendarField::Weeks => format!("one number from {first} to {last}"),
            CalendarField::From => "one date such as 2027-01-08".to_owned(),
            CalendarField::Times => "times of day as HH:MM or HH:MM:SS, from 00:00 to 23:59:59".to_owned(),
        }
    }
}

impl fmt::Display for CalendarField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.key())
    }
}

/// The reason to refuse a calendar rule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CalendarRuleError {
    /// A text longer than [`CALENDAR_RULE_BYTES_MAX`].
    #[error(
        "the calendar rule has {bytes} bytes: at most {max} are accepted, use several rules instead",
        max = CALENDAR_RULE_BYTES_MAX
    )]
    TooLong {
        /// Its length.
        bytes: usize,
    },
    /// A word that is not `field=values`.
    #[error(
        "`{text}` is not a field of a calendar rule: write years=, months=, days=, weekdays=, workdays=, weeks=, from= or times="
    )]
    UnknownField {
        /// The text, cut if it is long.
        text: String,
    },
    /// A field twice.
    #[error("{field} is given twice: join its values with commas")]
    Repeated {
        /// The field.
        field: CalendarField,
    },
    /// A text that is none of the field's values.
    #[error("{field}: `{text}` is not a value: use {}{}", field.values(), field.separator())]
    NotAValue {
        /// The field.
        field: CalendarField,
        /// The text, cut if it is long.
        text: String,
    },
    /// A number the field does not have.
    #[error("{field}: {value} is out of range: use {}", field.values())]
    OutOfRange {
        /// The field.
        field: CalendarField,
        /// The number.
        value: i64,
    },
    /// More entries than can differ.
    #[error("{field}: {found} entries are too many: at most {max} are accepted")]
    TooMany {
        /// The field.
        field: CalendarField,
        /// Number of entries.
        found: usize,
        /// Greatest number of entries.
        max: usize,
    },
    /// `weeks` without its first day or its weekdays, or a first day without `weeks`.
    #[error(
        "weeks and from go together, and need weekdays: write `weekdays=FRI weeks=2 from=2027-01-08` for every second Friday"
    )]
    WeeksAlone,
    /// No time of day.
    #[error("times: a calendar rule needs at least one time of day, as in times=09:00")]
    NoTimes,
    /// A well-formed rule that matches no day before the horizon.
    #[error(
        "`{rule}` never fires: month days and weekdays must both match; correct the days, or pass --allow-never if it is meant to run only by hand"
    )]
    NeverFires {
        /// The rule.
        rule: String,
    },
}

impl CalendarRuleError {
    /// The field it is about, if it is about one.
    pub fn field(&self) -> Option<CalendarField> {
        match self {
            CalendarRuleError::Repeated { field }
            | CalendarRuleError::NotAValue { field, .. }
            | CalendarRuleError::OutOfRange { field, .. }
            | CalendarRuleError::TooMany { field, .. } => Some(*field),
            CalendarRuleError::WeeksAlone => Some(CalendarField::Weeks),
            CalendarRuleError::NoTimes => Some(CalendarField::Times),
            CalendarRuleError::TooLong { .. }
            | CalendarRuleError::UnknownField { .. }
            | CalendarRuleError::NeverFires { .. } => None,
        }
    }
}
