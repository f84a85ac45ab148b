//! The time zones of a file. Its VTIMEZONE decides, and a name counts only where the file gives no offsets.
//!
//! `calcard` does not read the rules of a VTIMEZONE, and `jiff` cannot build a zone from them.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use calcard::common::PartialDateTime;
use calcard::common::timezone::Tz;
use calcard::icalendar::{
    ICalendar, ICalendarComponent, ICalendarFrequency, ICalendarProperty as Property, ICalendarValue as Value,
};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};

use super::{Budget, DAY, civil_of, expand, text_of, unreadable};

/// A leap year before 1970, where calendars begin. Outlook's rules begin in 1601, and are expanded from here.
const FIRST_YEAR: i16 = 1968;

/// Calendars end with the year 2100.
const HORIZON: DateTime = DateTime::constant(2101, 1, 1, 0, 0, 0, 0);

/// The zones that the events of one VCALENDAR can name.
pub(super) struct Zones<'a> {
    calendar: &'a ICalendar,
    budget: &'a Budget,
    defined: BTreeMap<String, Definition<'a>>,
}

/// A VTIMEZONE. It is read when an event first uses it.
struct Definition<'a> {
    component: &'a ICalendarComponent,
    zone: OnceCell<Result<Zone, String>>,
}

/// A zone of the zone database, or of the file.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Zone {
    Known(TimeZone),
    Own(Rc<Rules>),
}

/// The content of a VTIMEZONE.
#[derive(PartialEq, Eq)]
pub(super) struct Rules {
    /// In order, and not empty.
    changes: Vec<ClockChange>,
    /// The zone of the same name in the database.
    namesake: Option<TimeZone>,
}

/// A change of the clocks.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ClockChange {
    at: Timestamp,
    from: Offset,
    to: Offset,
}

impl<'a> Zones<'a> {
    pub(super) fn of(calendar: &'a ICalendar, budget: &'a Budget) -> Self {
        let entry = |component: &'a ICalendarComponent| {
            (key(&text_of(component, &Property::Tzid)), Definition { component, zone: OnceCell::new() })
        };
        Self { calendar, budget, defined: calendar.timezones().map(entry).collect() }
    }

    pub(super) fn get(&self, name: &str) -> Result<Zone, String> {
        match self.defined.get(&key(name)) {
            Some(defined) => defined.zone.get_or_init(|| self.read(name, defined.component)).clone(),
            None => known(name).map(Zone::Known).ok_or_else(|| {
                format!("unknown time zone `{name:.80}`: replace it with a name such as Europe/Berlin")
            }),
        }
    }

    fn read(&self, name: &str, zone: &ICalendarComponent) -> Result<Zone, String> {
        let location = text_of(zone, &Property::Other("X-LIC-LOCATION".to_owned()));
        match (self.changes(zone), known(name).or_else(|| known(&location))) {
            (Ok(changes), namesake) => Ok(Zone::Own(Rc::new(Rules { changes, namesake }))),
            (Err(_), Some(namesake)) => Ok(Zone::Known(namesake)),
            (Err(why), None) => Err(format!("VTIMEZONE `{name:.80}`: {why}")),
        }
    }

    fn changes(&self, zone: &ICalendarComponent) -> Result<Vec<ClockChange>, String> {
        let mut changes = Vec::new();
        for part in zone.component_ids.iter().filter_map(|id| self.calendar.components.get(*id as usize)) {
            let from = offset(part, &Property::Tzoffsetfrom)?;
            let to = offset(part, &Property::Tzoffsetto)?;
            for onset in self.onsets(part, from)? {
                changes.push(ClockChange {
                    at: from.to_timestamp(onset).map_err(|error| error.to_string())?,
                    from,
                    to,
                });
            }
        }
        if changes.is_empty() {
            return Err("it has no offsets: replace its name with one such as Europe/Berlin".to_owned());
        }
        changes.sort_by_key(|change| change.at);
        Ok(changes)
    }

    /// The times at which a STANDARD or DAYLIGHT part begins, on the clock before it.
    fn onsets(&self, part: &ICalendarComponent, from: Offset) -> Result<Vec<DateTime>, String> {
        let local = |time: &PartialDateTime| {
            let civil = civil_of(time)?;
            Some(if time.tz_hour.is_some() {
                civil.saturating_add(from.duration_since(Offset::UTC))
            } else {
                civil
            })
        };
        let times = |property: &Property| -> Result<Vec<DateTime>, String> {
            let read = |value: &Value| {
                value
                    .as_partial_date_time()
                    .and_then(local)
                    .ok_or_else(|| unreadable(property, value, "19701025T030000"))
            };
            part.properties(property).flat_map(|entry| &entry.values).map(read).collect()
        };
        let start = times(&Property::Dtstart)?.pop().ok_or("DTSTART is missing")?;
        let mut onsets = times(&Property::Rdate)?;
        onsets.push(start);
        for value in part.properties(&Property::Rrule).flat_map(|entry| &entry.values) {
            let rule = match value {
                Value::RecurrenceRule(rule) if rule.freq == ICalendarFrequency::Yearly => rule,
                other => return Err(unreadable(&Property::Rrule, other, "FREQ=YEARLY;BYMONTH=3;BYDAY=-1SU")),
            };
            let until = rule.until.as_ref().map_or(Some(HORIZON), local);
            // Some programs write UNTIL as a date, or on the wrong clock. The next change is a year away.
            let until = until.ok_or("UNTIL is not a date: write 20261025T010000Z")?.saturating_add(DAY);
            let is_every_year =
                rule.until.is_none() && rule.count.is_none() && rule.interval.unwrap_or(1) == 1;
            let year = if is_every_year { start.year().max(FIRST_YEAR) } else { start.year() };
            let start = start.with().year(year).build().map_err(|error| error.to_string())?;
            onsets.extend(expand(rule, start, until.min(HORIZON), self.budget)?);
        }
        Ok(onsets)
    }
}

impl Zone {
    pub(super) const UTC: Zone = Zone::Known(TimeZone::UTC);

    /// The instant of a time. One that is skipped or repeated has the offset before the change (RFC 5545, 3.3.5).
    pub(super) fn instant(&self, civil: DateTime) -> Result<Timestamp, String> {
        let zone = self.after(|change| change.from.max(change.to).to_datetime(change.at) <= civil);
        zone.to_timestamp(civil).map_err(|error| error.to_string())
    }

    pub(super) fn civil(&self, instant: Timestamp) -> DateTime {
        self.after(|change| change.at <= instant).to_datetime(instant)
    }

    /// The name of the zone in the database, if that gives another instant for this time than the file.
    pub(super) fn disputed_at(&self, civil: DateTime) -> Option<&str> {
        let Zone::Own(rules) = self else { return None };
        let namesake = rules.namesake.as_ref()?;
        if namesake.to_timestamp(civil).ok() == self.instant(civil).ok() {
            None
        } else {
            namesake.iana_name()
        }
    }

    /// The zone in force after the changes that have passed.
    ///
    /// Some programs export the changes of a few years only, beside events that recur for ever. The namesake continues
    /// such a list. Otherwise a list that ends in October 2026 would mean winter time in July 2027.
    fn after(&self, has_passed: impl Fn(&ClockChange) -> bool) -> TimeZone {
        let Rules { changes, namesake } = match self {
            Zone::Known(zone) => return zone.clone(),
            Zone::Own(rules) => &**rules,
        };
        let passed = changes.partition_point(has_passed);
        let nearest = changes[passed.saturating_sub(1)];
        let is_outside = passed == 0 || passed == changes.len();
        match namesake {
            Some(zone) if is_outside && nearest.fits(zone) => zone.clone(),
            Some(_) | None => TimeZone::fixed(if passed == 0 { nearest.from } else { nearest.to }),
        }
    }
}

impl ClockChange {
    /// Reports whether it moves the clocks to the offset that a zone has on the next day.
    fn fits(self, zone: &TimeZone) -> bool {
        self.from != self.to && self.at.checked_add(DAY).is_ok_and(|later| zone.to_offset(later) == self.to)
    }
}

/// A name without the case, spaces and quotes in which its definition and its uses may differ.
fn key(name: &str) -> String {
    name.to_lowercase().replace(|letter: char| letter.is_whitespace() || letter == '"', "")
}

/// The zone that a name of IANA or Windows stands for.
fn known(name: &str) -> Option<TimeZone> {
    // Some programs write a name behind a path of their own.
    let mut starts = (0..name.len().min(200)).filter(|at| *at == 0 || name.as_bytes()[at - 1] == b'/');
    if let Some(zone) = starts.find_map(|at| TimeZone::get(&name[at..]).ok()) {
        return Some(zone);
    }
    // `calcard` would make a fixed offset of "(UTC+01:00)", and New York of "Eastern".
    let places = name
        .strip_prefix('(')
        .and_then(|rest| rest.split_once(')'))
        .map_or(name, |(_, places)| places)
        .trim();
    if places.starts_with('(') || !(name.contains(' ') || name.starts_with("UTC")) {
        return None;
    }
    match places.parse::<Tz>().ok()? {
        Tz::Tz(zone) => TimeZone::get(zone.name()).ok(),
        Tz::Fixed(_) | Tz::Floating => None,
    }
}

fn offset(part: &ICalendarComponent, property: &Property) -> Result<Offset, String> {
    let read = || {
        let time = part.property(property)?.values.first()?.as_partial_date_time()?;
        let seconds = i32::from(time.tz_hour?) * 3600 + i32::from(time.tz_minute.unwrap_or(0)) * 60;
        Offset::from_seconds(if time.tz_minus { -seconds } else { seconds }).ok()
    };
    read().ok_or_else(|| format!("cannot read {}: write it like +0100", property.as_str()))
}
