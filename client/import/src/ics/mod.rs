//! Reads the events of an iCalendar file (RFC 5545) as days and periods.
//!
//! `calcard` parses the file, expands recurrence rules and maps the names of zones. It passes over much that it cannot
//! read, so this module checks each value that it uses. A lost holiday would go unnoticed.

mod ending;
mod entries;
mod lines;
#[cfg(test)]
mod tests;
mod zone;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use calcard::common::PartialDateTime;
use calcard::common::timezone::Tz;
use calcard::icalendar::{
    ICalendar, ICalendarComponent, ICalendarComponentType, ICalendarEntry, ICalendarParameterName,
    ICalendarProperty as Property, ICalendarRecurrenceRule, ICalendarStatus, ICalendarValue as Value,
};
use calcard::{Entry, Parser};
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

pub use self::ending::{Ending, Lapse};
pub use self::entries::{Entries, source};
use self::zone::{Zone, Zones};

/// Limit on the occurrences of one rule: every day for more than a century.
const OCCURRENCES_MAX: usize = 50_000;

/// Limit on the occurrences and days of a whole file: 1000 weekly events over ten years, with room to spare.
const FILE_OCCURRENCES_MAX: usize = 2_000_000;

const TOO_OFTEN: &str = "recurs too often: remove it, and give the calendar a period such as 22:00/06:00";

const DAY: SignedDuration = SignedDuration::from_hours(24);

/// An event, with its occurrences between two days.
#[derive(Debug, Default)]
pub struct Event {
    /// The name that its calendar has in the file, or nothing.
    pub feed: String,
    /// Its SUMMARY.
    pub name: String,
    /// Its DESCRIPTION.
    pub description: String,
    /// The days of an all-day event.
    pub days: Vec<Date>,
    /// The start and the end of each period, as a calendar takes them.
    pub periods: Vec<(String, String)>,
    /// The last day that it touches, also before the range. `None` if its rule goes on after the range.
    pub last_day: Option<Date>,
    /// It occurs in the range, at a time of day and without a length. So it covers nothing.
    pub is_moment: bool,
    /// Apple's feeds mark the weekend days on which people work in exchange for a holiday.
    pub is_working_day: bool,
    /// The dates in the range that it touches on its own clock, with or without a time of day.
    pub dates: BTreeSet<Date>,
    /// The years in which it begins, also outside the range. Empty for an event that is shorter than a day.
    pub years: BTreeSet<i16>,
    /// The name of its zone, if the file defines other offsets for its periods than the zone database.
    pub disputed_zone: Option<String>,
    /// The file's X-WR-TIMEZONE, if it is unknown and the periods of this event are therefore in local time.
    pub unknown_zone: Option<String>,
    /// The reason why its times cannot be read. An import that takes this event must fail.
    pub fault: Option<String>,
}

/// A date or a time, as it was written.
#[derive(Clone)]
struct Written {
    civil: DateTime,
    is_date: bool,
    /// The name of a zone that is not known is an error only where the zone matters.
    zone: Result<Option<Zone>, String>,
}

/// Reads the events of a file. Their occurrences are those that touch the days from `first` to `last`.
pub fn read(bytes: Vec<u8>, (first, last): (Date, Date)) -> Result<Vec<Event>, String> {
    let text = lines::unfolded(bytes)?;
    let (mut parser, mut events) = (Parser::new(&text), Vec::new());
    let budget = Budget(Cell::new(FILE_OCCURRENCES_MAX));
    loop {
        let calendar = match parser.entry() {
            Entry::ICalendar(calendar) => calendar,
            Entry::Eof => return Ok(events),
            _text_around_it => continue,
        };
        let of_head =
            |name: &str| Some(text_of(calendar.components.first()?, &Property::Other(name.to_owned())));
        let (zone_name, feed) =
            (of_head("X-WR-TIMEZONE"), source(&of_head("X-WR-CALNAME").unwrap_or_default()));
        let zones = Zones::of(&calendar, &budget);
        let zone = zone_name.as_deref().and_then(|name| zones.get(name).ok());
        let unknown_zone = zone_name.filter(|name| zone.is_none() && !name.is_empty());
        let reader = Reader { zones, zone, unknown_zone, first, last, budget: &budget };
        for Versions { series, replacements } in reader.current_events(&calendar)? {
            for event in series.iter().chain(&replacements).filter(|event| !is_cancelled(event)) {
                let replaced = if is_replacement(event) { &[] } else { &replacements[..] };
                let unread = |why: String| Event { fault: Some(in_event(event, &why)), ..titled(event) };
                events.push(Event {
                    feed: feed.clone(),
                    ..reader.event(event, replaced).unwrap_or_else(unread)
                });
                budget.spend(1 + replaced.len())?;
            }
        }
    }
}

/// The number of occurrences and days that a file may still have.
struct Budget(Cell<usize>);

impl Budget {
    fn spend(&self, count: usize) -> Result<(), String> {
        self.0.set(self.0.get().saturating_sub(count));
        if self.0.get() == 0 {
            return Err("the file has too many occurrences: export fewer events, or give an earlier --until"
                .to_owned());
        }
        Ok(())
    }
}

/// An event without its times.
fn titled(event: &ICalendarComponent) -> Event {
    let special = text_of(event, &Property::Other("X-APPLE-SPECIAL-DAY".to_owned()));
    Event {
        name: text_of(event, &Property::Summary),
        description: text_of(event, &Property::Description),
        is_working_day: special == "ALTERNATE-WORKDAY",
        ..Event::default()
    }
}

/// Outlook writes an all-day event as times in a zone, and marks it.
fn is_marked_all_day(event: &ICalendarComponent) -> bool {
    ["X-MICROSOFT-CDO-ALLDAYEVENT", "X-MICROSOFT-MSNCALENDAR-ALLDAYEVENT"]
        .into_iter()
        .any(|mark| text_of(event, &Property::Other(mark.to_owned())).eq_ignore_ascii_case("TRUE"))
}

fn in_event(event: &ICalendarComponent, why: &str) -> String {
    format!("event `{:.80}`: {why}", text_of(event, &Property::Summary))
}

fn is_replacement(event: &ICalendarComponent) -> bool {
    event.has_property(&Property::RecurrenceId)
}

fn has_range(event: &ICalendarComponent) -> bool {
    event.property(&Property::RecurrenceId).is_some_and(|id| id.has_parameter(&ICalendarParameterName::Range))
}

fn is_cancelled(event: &ICalendarComponent) -> bool {
    event.status() == Some(&ICalendarStatus::Cancelled)
}

fn version(event: &ICalendarComponent) -> i64 {
    event.property(&Property::Sequence).and_then(|entry| entry.values.first()?.as_integer()).unwrap_or(0)
}

/// The events with one UID.
#[derive(Default)]
struct Versions<'a> {
    series: Vec<&'a ICalendarComponent>,
    /// The events that replace one occurrence of the series.
    replacements: Vec<&'a ICalendarComponent>,
}

/// Reads the events of one VCALENDAR.
struct Reader<'a> {
    zones: Zones<'a>,
    budget: &'a Budget,
    /// The zone of events that name none, if the calendar has one.
    zone: Option<Zone>,
    /// The name of that zone, if it is unknown.
    unknown_zone: Option<String>,
    first: Date,
    last: Date,
}

impl Reader<'_> {
    /// The events of a calendar without their outdated versions, in the order of the file.
    fn current_events<'a>(&self, calendar: &'a ICalendar) -> Result<Vec<Versions<'a>>, String> {
        let (mut all, mut newest) = (Vec::new(), BTreeMap::new());
        for event in
            calendar.components.iter().filter(|it| it.component_type == ICalendarComponentType::VEvent)
        {
            // Two versions may write the occurrence that they replace in different zones.
            let id = self.times(event, &Property::RecurrenceId).map_err(|why| in_event(event, &why))?.pop();
            let key =
                (event.uid(), id.map(|id| id.text_of(id.civil).unwrap_or_else(|_| id.civil.to_string())));
            let known: &mut i64 = newest.entry(key.clone()).or_default();
            *known = version(event).max(*known);
            all.push((key, event));
        }
        let (mut groups, mut places) = (Vec::<Versions<'_>>::new(), BTreeMap::new());
        for (key, event) in all.iter().filter(|(key, event)| key.0.is_none() || version(event) >= newest[key])
        {
            let place = *places.entry(key.0).or_insert(groups.len());
            groups.resize_with(groups.len().max(place + 1), Versions::default);
            let group = &mut groups[place];
            if is_replacement(event) { &mut group.replacements } else { &mut group.series }.push(event);
        }
        for Versions { series, replacements } in &mut groups {
            if let [series] = series[..] {
                self.drop_outdated(series, replacements).map_err(|why| in_event(series, &why))?;
            }
        }
        Ok(groups)
    }

    /// Drops the replacements of occurrences that a later version of their series cancels, excludes or ends before. An id
    /// that merely matches no occurrence is no such proof: programs write ids in many ways.
    fn drop_outdated(
        &self,
        series: &ICalendarComponent,
        replacements: &mut Vec<&ICalendarComponent>,
    ) -> Result<(), String> {
        let is_older = |it: &ICalendarComponent| version(it) < version(series) && !has_range(it);
        if is_cancelled(series) {
            replacements.retain(|it| !is_older(it));
        }
        if !replacements.iter().any(|it| is_older(it)) {
            return Ok(());
        }
        let (start, _, is_days) = self.extent(series)?;
        let (starts, goes_on) = self.starts(series, &start, is_days)?;
        let last_day = if goes_on { None } else { starts.iter().max().map(|last| last.date()) };
        let is_excluded = named_by(&self.times(series, &Property::Exdate)?, &start, is_days)?;
        let is_gone = |at: DateTime| last_day.is_some_and(|last| at.date() > last) || is_excluded(&at);
        let replaced = |it| self.times(it, &Property::RecurrenceId).ok()?.pop()?.place(&start, is_days).ok();
        replacements.retain(|it| !(is_older(it) && replaced(*it).is_some_and(is_gone)));
        Ok(())
    }

    /// The start and the length of an event, and whether it covers whole days.
    fn extent(&self, event: &ICalendarComponent) -> Result<(Written, SignedDuration, bool), String> {
        let mut start = self.times(event, &Property::Dtstart)?.pop().ok_or("DTSTART is missing")?;
        let is_floating = start.zone == Ok(None);
        if !start.is_date && is_floating {
            start.zone = Ok(self.zone.clone());
        }
        let length = self.length(event, &start)?;
        // Some programs end a whole day at 23:59.
        let is_whole = !length.is_zero() && (length.as_secs() + 60) % DAY.as_secs() <= 60;
        // Days have the zone of each schedule, so they would move an event that names its own.
        let may_be_days = is_floating || is_marked_all_day(event);
        let is_days = start.is_date || (may_be_days && start.civil.time() == Time::midnight() && is_whole);
        Ok((start, length, is_days))
    }

    fn event(
        &self,
        event: &ICalendarComponent,
        replacements: &[&ICalendarComponent],
    ) -> Result<Event, String> {
        let (start, length, is_days) = self.extent(event)?;
        let (mut starts, goes_on) = self.starts(event, &start, is_days)?;
        let mut ids = Vec::new();
        for other in replacements {
            ids.extend(self.times(other, &Property::RecurrenceId)?);
        }
        let is_replaced = named_by(&ids, &start, is_days)?;
        starts.retain(|start| !is_replaced(start));
        let written_end = self.times(event, &Property::Dtend)?.pop();
        let elapsed = if written_end.is_some() { SignedDuration::ZERO } else { elapsed_part(event) };
        let foreign_end =
            written_end.filter(|end| end.has_zone() && start.has_zone() && end.zone != start.zone);
        let mut read = titled(event);
        let mut last_day = start.civil.date();
        for begin in starts {
            let end = begin.saturating_add(length);
            let until = end.saturating_sub(SignedDuration::from_secs(1)).max(begin).date();
            last_day = last_day.max(until);
            if is_days || length >= DAY - SignedDuration::from_mins(1) {
                read.years.insert(begin.year());
            }
            if until < self.first || begin.date() > self.last {
                continue;
            }
            let from = begin.date().max(self.first).series(jiff::Span::new().days(1));
            for day in from.take_while(|day| *day <= until.min(self.last)) {
                self.budget.spend(1)?;
                read.dates.insert(day);
            }
            if is_days || length.is_zero() {
                continue;
            }
            let mut period = start.period(begin, end, elapsed)?;
            // On the clock of the start, this end could lie in an hour that comes twice.
            if let Some(end) = &foreign_end
                && begin == start.civil
            {
                period.1 = end.text_of(end.civil)?;
            }
            if period.0 >= period.1 {
                return Err("it does not end after it starts: correct DTEND".to_owned());
            }
            read.periods.push(period);
            if let Ok(Some(zone)) = &start.zone
                && let Some(name) = zone.disputed_at(begin)
            {
                read.disputed_zone = Some(name.to_owned());
            }
        }
        if is_days {
            read.days = read.dates.iter().copied().collect();
        }
        if !read.periods.is_empty() && !start.has_zone() {
            read.unknown_zone.clone_from(&self.unknown_zone);
        }
        read.is_moment = !is_days && length.is_zero() && !read.dates.is_empty();
        read.last_day = (!goes_on).then_some(last_day);
        Ok(read)
    }

    /// The length of an event on the clock of its start.
    fn length(&self, event: &ICalendarComponent, start: &Written) -> Result<SignedDuration, String> {
        let duration = event.property(&Property::Duration).and_then(|entry| entry.values.first());
        let length = match (self.times(event, &Property::Dtend)?.pop(), duration) {
            (Some(end), _) => end.beside(start)?.duration_since(start.civil),
            (None, Some(Value::Duration(duration))) => SignedDuration::from_secs(duration.as_seconds()),
            (None, Some(other)) => return Err(unreadable(&Property::Duration, other, "P1D or PT2H")),
            (None, None) => SignedDuration::ZERO,
        };
        if length.is_negative() {
            Err("it ends before it starts: correct DTEND".to_owned())
        } else {
            Ok(length)
        }
    }

    /// The starts of all occurrences, and whether a rule goes on after the last day.
    fn starts(
        &self,
        event: &ICalendarComponent,
        start: &Written,
        is_days: bool,
    ) -> Result<(Vec<DateTime>, bool), String> {
        let place = |time: &Written| time.place(start, is_days);
        if event.has_property(&Property::Exrule) || has_range(event) {
            return Err(
                "EXRULE and RANGE are not supported: export the calendar with single events".to_owned()
            );
        }
        let (mut starts, mut goes_on) = (vec![start.civil], false);
        if is_replacement(event) {
            return Ok((starts, false));
        }
        for value in event.properties(&Property::Rrule).flat_map(|entry| &entry.values) {
            let rule = match value {
                Value::RecurrenceRule(rule) => rule,
                Value::Text(text) if text.is_empty() => continue,
                other => return Err(unreadable(&Property::Rrule, other, "FREQ=YEARLY;BYMONTH=5;BYDAY=-1MO")),
            };
            let horizon = self.last.to_datetime(Time::MAX);
            let until = match rule.until.as_ref().map(|until| self.written(until, None)) {
                Some(Some(until)) if until.is_date => until.civil.date().to_datetime(Time::MAX),
                Some(Some(until)) => place(&until)?,
                Some(None) => return Err("UNTIL is not a date: write 20261225".to_owned()),
                None => DateTime::MAX,
            };
            let found = expand(rule, start.civil, until.min(horizon), self.budget)?;
            goes_on |= until > horizon && rule.count.is_none_or(|count| found.len() < count as usize);
            starts.extend(found);
        }
        for time in self.times(event, &Property::Rdate)? {
            starts.push(if time.is_date {
                time.civil.date().to_datetime(start.civil.time())
            } else {
                place(&time)?
            });
        }
        let is_excluded = named_by(&self.times(event, &Property::Exdate)?, start, is_days)?;
        starts.retain(|start| !is_excluded(start));
        starts.sort_unstable();
        starts.dedup();
        Ok((starts, goes_on))
    }

    /// All values of a property that holds dates or times.
    fn times(&self, event: &ICalendarComponent, property: &Property) -> Result<Vec<Written>, String> {
        let values =
            event.properties(property).flat_map(|entry| entry.values.iter().map(move |it| (entry, it)));
        let read = |(entry, value): (&ICalendarEntry, &Value)| {
            let time = value.as_partial_date_time().and_then(|time| self.written(time, entry.tz_id()));
            time.ok_or_else(|| unreadable(property, value, "20261225 or 20261225T180000"))
        };
        values.filter(|(_, value)| value.as_text() != Some("")).map(read).collect()
    }

    fn written(&self, time: &PartialDateTime, zone: Option<&str>) -> Option<Written> {
        let civil = civil_of(time)?;
        let zone = match ((time.tz_hour, time.tz_minute), zone) {
            ((Some(0), Some(0)), _) => Ok(Some(Zone::UTC)),
            ((Some(_), _), _) => return None,
            (_, Some(name)) => self.zones.get(name).map(Some),
            (_, None) => Ok(None),
        };
        Some(Written { civil, is_date: time.hour.is_none(), zone })
    }
}

impl Written {
    /// This time as the start of an occurrence of an event.
    fn place(&self, start: &Written, is_days: bool) -> Result<DateTime, String> {
        if is_days { Ok(self.day_beside(start).into()) } else { self.beside(start) }
    }

    fn has_zone(&self) -> bool {
        !self.is_date && self.zone != Ok(None)
    }

    /// This time on the clock of an event's start.
    fn beside(&self, start: &Written) -> Result<DateTime, String> {
        if self.is_date || start.is_date || self.zone == start.zone {
            return Ok(self.civil);
        }
        let Some((own, other)) = self.zone.clone()?.zip(start.zone.clone()?) else { return Ok(self.civil) };
        Ok(other.civil(own.instant(self.civil)?))
    }

    /// The day that this time names in an event of whole days. Exchange writes local midnight in UTC without naming the
    /// zone. East of Greenwich, that is a full or half hour in the second half of the day before.
    fn day_beside(&self, start: &Written) -> Date {
        let (civil, is_utc) = (self.civil, self.zone == Ok(Some(Zone::UTC)));
        if start.is_date && is_utc && civil.hour() >= 11 && civil.minute() % 30 == 0 {
            return civil.saturating_add(DAY).date();
        }
        self.beside(start).unwrap_or(civil).date()
    }

    /// A period on this clock. One that begins in the hour that summer time skips is moved, and keeps its length.
    /// Its last part, of the length `elapsed`, ignores changes of the clock.
    fn period(
        &self,
        begin: DateTime,
        end: DateTime,
        elapsed: SignedDuration,
    ) -> Result<(String, String), String> {
        let Some(zone) = self.zone.clone()? else { return Ok((begin.to_string(), end.to_string())) };
        let from = zone.instant(begin)?;
        let moved = zone.civil(from).duration_since(begin);
        let until = zone.instant(end.saturating_add(moved).saturating_sub(elapsed))?;
        let until = until.checked_add(elapsed).map_err(|error| error.to_string())?;
        Ok((from.to_string(), until.to_string()))
    }

    /// A time on this clock as the end of a period: an instant, or a civil time if there is no zone.
    fn text_of(&self, civil: DateTime) -> Result<String, String> {
        let Some(zone) = self.zone.clone()? else { return Ok(civil.to_string()) };
        Ok(zone.instant(civil)?.to_string())
    }
}

/// A test for the occurrences of an event that these times name. A date names all of its day.
fn named_by(
    times: &[Written],
    start: &Written,
    is_days: bool,
) -> Result<impl Fn(&DateTime) -> bool + use<>, String> {
    let mut named = BTreeSet::new();
    for time in times {
        let at = time.place(start, is_days)?;
        named.insert((at.date(), (!time.is_date).then_some(at.time())));
    }
    Ok(move |at: &DateTime| {
        named.contains(&(at.date(), None)) || named.contains(&(at.date(), Some(at.time())))
    })
}

/// The hours, minutes and seconds of a DURATION. They are elapsed time, while its days follow the clock (RFC 5545, 3.3.6).
fn elapsed_part(event: &ICalendarComponent) -> SignedDuration {
    let value = event.property(&Property::Duration).and_then(|entry| entry.values.first());
    let Some(Value::Duration(it)) = value else { return SignedDuration::ZERO };
    SignedDuration::from_secs(i64::from(it.hours) * 3600 + i64::from(it.minutes) * 60 + i64::from(it.seconds))
}

fn civil_of(time: &PartialDateTime) -> Option<DateTime> {
    let small = |part: Option<u8>| i8::try_from(part.unwrap_or(0)).ok();
    let date = Date::new(time.year?.try_into().ok()?, small(time.month)?, small(time.day)?).ok()?;
    Some(date.to_datetime(Time::new(small(time.hour)?, small(time.minute)?, small(time.second)?, 0).ok()?))
}

/// The starts that a rule gives up to `until`. The rule is expanded without a zone, so they keep their time of day.
fn expand(
    rule: &ICalendarRecurrenceRule,
    start: DateTime,
    until: DateTime,
    budget: &Budget,
) -> Result<Vec<DateTime>, String> {
    budget.spend(1)?;
    if until < start {
        return Ok(Vec::new());
    }
    let floating =
        |time: DateTime| PartialDateTime::from_naive_timestamp(time.duration_since(EPOCH).as_secs());
    let entry = |name, value| ICalendarEntry { name, params: Vec::new(), values: vec![value] };
    let rule = ICalendarRecurrenceRule { until: Some(floating(until)), ..rule.clone() };
    let entries = vec![
        entry(Property::Dtstart, Value::PartialDateTime(Box::new(floating(start)))),
        entry(Property::Rrule, Value::RecurrenceRule(Box::new(rule))),
    ];
    let event = ICalendarComponent {
        component_type: ICalendarComponentType::VEvent,
        entries,
        component_ids: Vec::new(),
    };
    let found = ICalendar { components: vec![event] }.expand_dates(Tz::Floating, OCCURRENCES_MAX);
    budget.spend(found.events.len())?;
    if let Some(error) = found.errors.first() {
        return Err(format!("its RRULE is invalid: {}", error.error));
    }
    if found.events.len() == OCCURRENCES_MAX {
        return Err(format!("it {TOO_OFTEN}"));
    }
    let civil = |second| Timestamp::from_second(second).map(|instant| TimeZone::UTC.to_datetime(instant));
    found
        .events
        .iter()
        .map(|event| civil(event.start.timestamp()).map_err(|error| error.to_string()))
        .collect()
}

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

fn text_of(event: &ICalendarComponent, property: &Property) -> String {
    let values = event.properties(property).flat_map(|entry| &entry.values).filter_map(Value::as_text);
    values.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

fn unreadable(property: &Property, value: &Value, example: &str) -> String {
    let text = match value {
        Value::Period(_) => ", which is a period".to_owned(),
        Value::PartialDateTime(time) => {
            let [month, day] = [time.month, time.day].map(Option::unwrap_or_default);
            format!(" `{:04}{month:02}{day:02}`", time.year.unwrap_or_default())
        }
        other => other.as_text().map(|text| format!(" `{text:.80}`")).unwrap_or_default(),
    };
    format!("cannot read {}{text}: write it like {example}", property.as_str())
}
