//! Reads expressions as Spring's `CronExpression` does, and writes the rule that has the same days and times.
//!
//! Both day fields must match in Spring, so one kind of rule does not serve all expressions:
//!
//! | the day fields                         | rule                  |
//! |----------------------------------------|-----------------------|
//! | one is open, and the other has no `L-3` | cron                  |
//! | both are plain                         | Quartz                |
//! | all others                             | calendar, without `W` |
//!
//! Two things differ from Spring. Daylight saving follows Belfry's rules. `nW` on a month's last day fires on the Friday
//! before if that day is a Sunday, whereas Spring leaves the month out.

use super::field::{HOUR, Item, Kind, MINUTE, MONTH, MONTH_DAY, SECOND};
use crate::CALENDAR_TIMES_MAX;

/// The days of the week in Java: Monday is 1. A number may also be 0, for Sunday.
const WEEK_DAY: Kind =
    Kind { name: "day of week", min: 1, max: 7, names: &["MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN"] };
const MONDAY_TO_FRIDAY: u64 = 0b11_1110;
/// The largest `n` of `L-n` that stays within every month. Spring's days for larger ones depend on when it is asked.
const BEFORE_LAST_MAX: u32 = 27;

/// The text of a rule in one of Belfry's own grammars.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A cron expression with seconds.
    Cron(String),
    /// A Quartz expression.
    Quartz(String),
    /// A calendar rule.
    Calendar(String),
}

/// Reads an expression. The error says what is wrong with it, or why no rule has its instants.
pub fn rule(text: &str) -> Result<Rule, String> {
    let words: Vec<&str> = expand(trim(text)).split(' ').map(trim).filter(|word| !word.is_empty()).collect();
    let [second, minute, hour, month_day, month, week_day] = words[..] else {
        return Err(format!("has {} fields: Spring takes six, with seconds first", words.len()));
    };
    let expression = Expression {
        seconds: Values::read(second, &SECOND)?,
        minutes: Values::read(minute, &MINUTE)?,
        hours: Values::read(hour, &HOUR)?,
        month_days: Days::read(month_day, &MONTH_DAY, month_day_sign)?,
        months: Values::read(&numbered(month, &MONTH), &MONTH)?,
        week_days: Days::read(&numbered(week_day, &WEEK_DAY), &WEEK_DAY, week_day_sign)?,
    };
    expression.rule()
}

struct Expression {
    seconds: Values,
    minutes: Values,
    hours: Values,
    month_days: Days<MonthDaySign>,
    months: Values,
    week_days: Days<WeekDaySign>,
}

impl Expression {
    fn rule(&self) -> Result<Rule, String> {
        let (month_days, week_days) = (&self.month_days, &self.week_days);
        let has_only_working_days = month_days.plain.items.is_empty()
            && month_days.signs.iter().all(|sign| sign.in_calendar().is_none());
        let is_week_open = week_days.plain.is_all()
            || (has_only_working_days && week_days.plain.bits() & MONDAY_TO_FRIDAY == MONDAY_TO_FRIDAY);
        let month_signs: Option<Vec<_>> = month_days.signs.iter().map(|sign| sign.in_cron()).collect();
        let week_signs = week_days.signs.iter().map(|sign| sign.in_cron());
        let in_week = || list(week_days.plain.names().chain(week_signs));
        match month_signs {
            Some(signs) if is_week_open => {
                Ok(Rule::Cron(self.fields(&list(month_days.plain.texts().into_iter().chain(signs)), "*")))
            }
            _ if month_days.plain.is_all() => Ok(Rule::Cron(self.fields("*", &in_week()))),
            _ if month_days.signs.is_empty() && week_days.signs.is_empty() => {
                Ok(Rule::Quartz(self.fields(&list(month_days.plain.texts()), &in_week())))
            }
            _ => self.calendar().map(Rule::Calendar),
        }
    }

    fn fields(&self, month_days: &str, week_days: &str) -> String {
        let [seconds, minutes, hours, months] =
            [&self.seconds, &self.minutes, &self.hours, &self.months].map(|values| list(values.texts()));
        format!("{seconds} {minutes} {hours} {month_days} {months} {week_days}")
    }

    fn calendar(&self) -> Result<String, String> {
        let (month_days, week_days) = (&self.month_days, &self.week_days);
        let signs: Option<Vec<_>> = month_days.signs.iter().map(|sign| sign.in_calendar()).collect();
        let signs =
            signs.ok_or("has `W` beside `L-n` or days of the week: write one expression for `W` alone")?;
        let count = [&self.hours, &self.minutes, &self.seconds].map(|values| values.numbers().count());
        if count.iter().product::<usize>() > CALENDAR_TIMES_MAX {
            return Err(format!(
                "has more than {CALENDAR_TIMES_MAX} times of day, which is the limit with `L-n`, and with `L` or `#` when \
                 both day fields are set: split the hours between several expressions"
            ));
        }
        let mut times = Vec::new();
        for hour in self.hours.numbers() {
            for minute in self.minutes.numbers() {
                times.extend(
                    self.seconds.numbers().map(|second| format!("{hour:02}:{minute:02}:{second:02}")),
                );
            }
        }
        let days = month_days.plain.numbers().map(|day| day.to_string()).chain(signs);
        let mut parts = vec![format!("days={}", list(days)), format!("times={}", list(times))];
        if !self.months.is_all() {
            parts.push(format!("months={}", list(self.months.numbers().map(|month| month.to_string()))));
        }
        if !week_days.plain.is_all() {
            let plain = week_days.plain.numbers().map(|day| day_name(day).to_owned());
            let signs = week_days.signs.iter().map(|sign| sign.in_calendar());
            parts.push(format!("weekdays={}", list(plain.chain(signs))));
        }
        Ok(parts.join(" "))
    }
}

/// The values, ranges and steps of a field.
struct Values {
    kind: &'static Kind,
    items: Vec<Item>,
}

impl Values {
    fn read(text: &str, kind: &'static Kind) -> Result<Values, String> {
        let items = text.split(',').map(|text| item(text, kind).map_err(|why| wrong(text, kind, why)));
        Ok(Values { kind, items: items.collect::<Result<_, _>>()? })
    }

    fn bits(&self) -> u64 {
        let bits = self.items.iter().fold(0, |bits, item| bits | item.bits(self.kind));
        if is_week(self.kind) { (bits | (bits & 1) << 7) & !1 } else { bits }
    }

    fn numbers(&self) -> impl Iterator<Item = u32> {
        let bits = self.bits();
        (self.kind.min..=self.kind.max).filter(move |value| bits >> value & 1 == 1)
    }

    fn is_all(&self) -> bool {
        self.numbers().eq(self.kind.min..=self.kind.max)
    }

    /// The items, close to how they were written. Hours `0/1` become `*`, so that they fire in a repeated hour, too.
    fn texts(&self) -> Vec<String> {
        if self.is_all() {
            return vec!["*".to_owned()];
        }
        let text = |item: &Item| {
            let (first, last) = item.range.unwrap_or((self.kind.min, self.kind.max));
            match item.step.unwrap_or(1) {
                step if step > last - first => first.to_string(),
                1 => format!("{first}-{last}"),
                step if item.range.is_none() => format!("*/{step}"),
                step if last == self.kind.max => format!("{first}/{step}"),
                step => format!("{first}-{last}/{step}"),
            }
        };
        self.items.iter().map(text).collect()
    }

    /// The days of the week by name, because each grammar numbers them in its own way. No range ends with Sunday.
    fn names(&self) -> impl Iterator<Item = String> {
        let days: Vec<u32> = self.numbers().collect();
        let runs = days.chunk_by(|day, next| day + 1 == *next && *next < 7).map(|run| match *run {
            [first, .., last] => format!("{}-{}", day_name(first), day_name(last)),
            _ => day_name(run[0]).to_owned(),
        });
        runs.collect::<Vec<_>>().into_iter()
    }
}

/// A day field: its plain values, and its items with `L`, `W` or `#`.
struct Days<Sign> {
    plain: Values,
    signs: Vec<Sign>,
}

/// The reading of an item with a sign, or `None` for a plain item.
type Signed<Sign> = Option<Result<Sign, &'static str>>;

impl<Sign> Days<Sign> {
    fn read(text: &str, kind: &'static Kind, sign: fn(&str) -> Signed<Sign>) -> Result<Self, String> {
        // `?` may stand in a list only beside a sign.
        let takes_question = text == "?" || text.split(',').any(|text| sign(text).is_some());
        let mut days = Days { plain: Values { kind, items: Vec::new() }, signs: Vec::new() };
        for text in text.split(',').map(|text| if text == "?" && takes_question { "*" } else { text }) {
            match sign(text) {
                Some(sign) => days.signs.push(sign.map_err(|why| wrong(text, kind, why))?),
                None => days.plain.items.push(item(text, kind).map_err(|why| wrong(text, kind, why))?),
            }
        }
        if days.plain.is_all() {
            days.signs.clear();
        }
        Ok(days)
    }
}

#[derive(Clone, Copy)]
enum MonthDaySign {
    /// `L-n`, or `L` as 0.
    BeforeLast(u32),
    /// `LW`.
    LastWorking,
    /// `nW`.
    NearestWorking(u32),
}

impl MonthDaySign {
    fn in_cron(self) -> Option<String> {
        match self {
            MonthDaySign::BeforeLast(0) => Some("L".to_owned()),
            MonthDaySign::BeforeLast(_) => None,
            MonthDaySign::LastWorking => Some("LW".to_owned()),
            MonthDaySign::NearestWorking(day) => Some(format!("{day}W")),
        }
    }

    fn in_calendar(self) -> Option<String> {
        match self {
            MonthDaySign::BeforeLast(days) => Some(format!("-{}", days + 1)),
            MonthDaySign::LastWorking | MonthDaySign::NearestWorking(_) => None,
        }
    }
}

fn month_day_sign(text: &str) -> Signed<MonthDaySign> {
    const FORMS: &str = "is none of `L`, `L-3`, `LW` and `15W`";
    text.contains(['L', 'W']).then(|| match (text, text.strip_prefix('L'), text.strip_suffix('W')) {
        ("L", ..) => Ok(MonthDaySign::BeforeLast(0)),
        ("LW", ..) => Ok(MonthDaySign::LastWorking),
        (_, Some(offset), _) => match offset.parse::<i32>() {
            Ok(offset @ ..0) if offset.unsigned_abs() <= BEFORE_LAST_MAX => {
                Ok(MonthDaySign::BeforeLast(offset.unsigned_abs()))
            }
            Ok(..0) => Err("reaches into the month before: count the day from the start of the month"),
            Ok(0..) | Err(_) => Err(FORMS),
        },
        (_, None, Some(day)) => value(day, &MONTH_DAY).map(MonthDaySign::NearestWorking),
        (_, None, None) => Err(FORMS),
    })
}

#[derive(Clone, Copy)]
enum WeekDaySign {
    /// `nL`.
    Last(u32),
    /// `n#k`.
    Nth(u32, u32),
}

impl WeekDaySign {
    fn in_cron(self) -> String {
        match self {
            WeekDaySign::Last(day) => format!("{}L", day_name(day)),
            WeekDaySign::Nth(..) => self.in_calendar(),
        }
    }

    fn in_calendar(self) -> String {
        match self {
            WeekDaySign::Last(day) => format!("{}#-1", day_name(day)),
            WeekDaySign::Nth(day, nth) => format!("{}#{nth}", day_name(day)),
        }
    }
}

fn week_day_sign(text: &str) -> Signed<WeekDaySign> {
    text.contains(['L', '#']).then(|| match (text.strip_suffix('L'), text.split_once('#')) {
        (Some(day), _) => value(day, &WEEK_DAY).map(WeekDaySign::Last),
        (None, Some((day, nth))) => match nth.parse() {
            Ok(nth @ 1..=5) => Ok(WeekDaySign::Nth(value(day, &WEEK_DAY)?, nth)),
            Ok(_) | Err(_) => Err("needs a week from 1 to 5 after `#`"),
        },
        (None, None) => Err("needs its day before `L`, as in `FRIL`"),
    })
}

/// Reads `*`, `n` or `a-b`, each with or without a step.
fn item(text: &str, kind: &Kind) -> Result<Item, &'static str> {
    let (base, step) = match text.split_once('/').map(|(base, step)| (base, step.parse::<i32>())) {
        None => (text, None),
        Some((base, Ok(step @ 1..))) => (base, Some(step.unsigned_abs())),
        Some(_) => return Err("needs a step of 1 or more"),
    };
    let range = match base.split_once('-') {
        None if base == "*" => None,
        None => {
            let first = value(base, kind)?;
            Some((first, if step.is_some() { kind.max } else { first }))
        }
        Some((first, last)) => match (value(first, kind)?, value(last, kind)?) {
            (7, 7) if is_week(kind) => {
                return Err("is Sunday or every day, by the version of Spring: write `SUN` or `*`");
            }
            (7, last) if is_week(kind) => Some((0, last)),
            (first, last) if first <= last => Some((first, last)),
            _ => return Err("is a backward range"),
        },
    };
    Ok(Item { range, step })
}

/// Reads a number as Java does, with or without a sign.
fn value(text: &str, kind: &Kind) -> Result<u32, &'static str> {
    let min = if is_week(kind) { 0 } else { kind.min };
    let number = text.parse::<i32>().map_err(|_| "is not a value")?;
    u32::try_from(number).ok().filter(|number| (min..=kind.max).contains(number)).ok_or("is out of range")
}

/// Replaces names by numbers wherever they stand, so `FRIL` is `5L`.
fn numbered(text: &str, kind: &Kind) -> String {
    (kind.min..).zip(kind.names).fold(text.to_ascii_uppercase(), |text, (number, name)| {
        text.replace(&name.to_ascii_uppercase(), &number.to_string())
    })
}

fn expand(text: &str) -> &str {
    match text.to_ascii_lowercase().as_str() {
        "@yearly" | "@annually" => "0 0 0 1 1 *",
        "@monthly" => "0 0 0 1 * *",
        "@weekly" => "0 0 0 * * 0",
        "@daily" | "@midnight" => "0 0 0 * * *",
        "@hourly" => "0 0 * * * *",
        _ => text,
    }
}

/// Removes what Java's `trim` removes.
fn trim(text: &str) -> &str {
    text.trim_matches(|character| character <= ' ')
}

fn is_week(kind: &Kind) -> bool {
    kind.name == WEEK_DAY.name
}

fn day_name(day: u32) -> &'static str {
    WEEK_DAY.names[(day as usize + 6) % 7]
}

fn list(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().collect::<Vec<_>>().join(",")
}

fn wrong(text: &str, kind: &Kind, why: &str) -> String {
    format!("`{text}` in the {} field {why}", kind.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_expression_gets_the_plainest_rule() {
        let (cron, quartz) = (|text: &str| Rule::Cron(text.into()), |text: &str| Rule::Quartz(text.into()));
        let calendar = |text: &str| Rule::Calendar(text.into());
        for (text, expected) in [
            ("0 0/15 9-17 ? * mon-fri", cron("0 0/15 9-17 * * MON-FRI")),
            (" @Weekly\n", cron("0 0 0 * * SUN")),
            ("0 0 0/1 * * ?", cron("0 0 * * * *")),
            ("0 0 9 * * */2", cron("0 0 9 * * MON,WED,FRI,SUN")),
            ("0 0 9 * * SUN-TUE", cron("0 0 9 * * MON-TUE,SUN")),
            ("0 0 9 ? * 0L,2#3", cron("0 0 9 * * SUNL,TUE#3")),
            ("0 0 9 1W,LW * MON-FRI", cron("0 0 9 1W,LW * *")),
            ("0 0 12 1-7 * MON", quartz("0 0 12 1-7 * MON")),
            ("0 0 9 L-3 FEB *", calendar("days=-4 times=09:00:00 months=2")),
            ("0 0 9,18 1,L * 5L", calendar("days=1,-1 times=09:00:00,18:00:00 weekdays=FRI#-1")),
        ] {
            assert_eq!(rule(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn a_refusal_names_the_item_or_the_way_out() {
        for (text, expected) in [
            ("0 9 * * *", "has 5 fields"),
            ("0 0 24 * * *", "`24` in the hour field is out of range"),
            ("0 0 9 * * 5-1", "`5-1` in the day of week field is a backward range"),
            ("0 0 9 * * SUN-SUN", "write `SUN` or `*`"),
            ("0 0 9 L-28 * *", "reaches into the month before"),
            ("0 0 9 15W * MON", "one expression for `W` alone"),
            ("0 * * L-3 * *", "split the hours"),
        ] {
            let error = rule(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
