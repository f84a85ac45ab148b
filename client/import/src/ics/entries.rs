//! Puts the events that an import takes into a calendar, within the calendar's limits.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use belfry_schedule::calendar_entries::{self, SOURCE_BYTES_MAX, dated};
use belfry_sdk::pb;
use belfry_timing::CALENDAR_PERIODS_MAX;
use jiff::ToSpan;
use jiff::civil::Date;

use super::{Ending, Event};

/// Past days whose periods a full calendar keeps: runs that catch up after an outage still need them.
const PAST_DAYS_KEPT: i32 = 31;

/// Days that a file may lack without any doubt, because people add a few by hand.
const OWN_DAYS_MAX: usize = 2;

/// Days around a file's first and last date in which a holiday may have been moved or cancelled.
const MOVED_DAYS_MAX: i32 = 31;

/// Days that one warning names.
const LACKING_SHOWN: usize = 20;

/// The content of an import.
pub struct Entries<'a> {
    /// The [name](source) of its feed. One without a name only adds.
    pub source: String,
    /// The days that the file knows about.
    pub range: RangeInclusive<Date>,
    /// The events that become days and periods.
    pub covered: Vec<&'a Event>,
    /// The events whose dates become working days.
    pub working: Vec<&'a Event>,
    /// The end of these events.
    pub ending: Ending,
    /// The first day, if the user gave one. No later period is dropped as too old.
    pub from: Option<Date>,
    /// The last day, if the user gave one. The calendar is complete until then.
    pub until: Option<Date>,
    /// The day of the import.
    pub today: Date,
}

impl Entries<'_> {
    /// Replaces the entries that this feed has brought for the time of the file, and returns warnings. A second call changes nothing.
    ///
    /// Entries outside that time stay: next year's file must not remove this year's Christmas.
    pub fn import(&self, calendar: &mut pb::Calendar) -> Result<Vec<String>, String> {
        let mut warnings = Vec::new();
        let is_in_file = |name: &str| date_of(dated(name)).is_some_and(|day| self.range.contains(&day));
        let former = calendar.sources.iter().filter(|(name, feed)| **feed == self.source && is_in_file(name));
        let former = former.map(|(name, _)| name.clone()).collect();
        calendar_entries::remove(calendar, &former);
        warnings.extend(self.lacking_days(calendar));
        let mut foreign = calendar_entries::names(calendar);
        foreign.retain(|name| calendar.sources.get(name) != Some(&self.source));
        self.add_days(calendar, &mut warnings);
        let full_after = self.add_periods(calendar, &mut warnings)?;
        for name in self.names() {
            // No import may remove an entry that a person or another feed has brought, too.
            if foreign.contains(&name) || self.source.is_empty() {
                calendar.sources.remove(&name);
            } else {
                calendar.sources.insert(name, self.source.clone());
            }
        }
        calendar_entries::forget_removed(calendar);
        let end = self.until.unwrap_or_else(|| self.end_after(calendar, &mut warnings));
        let end = full_after.map_or(end, |day| day.min(end));
        if end < self.today {
            warnings.push(format!("the calendar ended on {end}: import a newer file"));
        }
        calendar.complete_until = end.to_string();
        Ok(warnings)
    }

    fn days(&self) -> BTreeSet<Date> {
        self.covered.iter().flat_map(|event| &event.days).copied().collect()
    }

    /// A warning of the coming days off that the file lacks within its range. The publisher may have withdrawn them.
    fn lacking_days(&self, calendar: &pb::Calendar) -> Option<String> {
        let known: BTreeSet<Date> =
            self.covered.iter().chain(&self.working).flat_map(|event| &event.dates).copied().collect();
        let (first, last) = (*known.first()?, *known.last()?);
        let first = first.saturating_sub(MOVED_DAYS_MAX.days()).max(first.first_of_year());
        let last = last.saturating_add(MOVED_DAYS_MAX.days()).min(last.last_of_year());
        let (first, last) = (first.max(self.from.unwrap_or(first)), last.min(self.until.unwrap_or(last)));
        if self.lacks_most_days(calendar, first, last) {
            return None;
        }
        let stored = calendar.days.iter().map(String::as_str).filter_map(date_of);
        let lacking: BTreeSet<Date> = stored
            .filter(|day| (first.max(self.today)..=last).contains(day) && !known.contains(day))
            .collect();
        if lacking.is_empty() {
            return None;
        }
        let shown = lacking.iter().take(LACKING_SHOWN).map(Date::to_string).collect::<Vec<_>>();
        let more = match lacking.len() - shown.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        let name = calendar.name.trim_start_matches("namespaces/").replacen("/calendars/", "/", 1);
        Some(format!(
            "the calendar keeps days off that the file lacks ({}{more}): remove each one that was moved or cancelled, as in `belfry calendar set {name} --day {}-`",
            shown.join(", "),
            shown[0]
        ))
    }

    /// The names of its entries.
    fn names(&self) -> impl Iterator<Item = String> {
        let working = self.working.iter().flat_map(|event| &event.dates).map(calendar_entries::working_day);
        let periods = self.covered.iter().flat_map(|event| &event.periods);
        let periods = periods.map(|(start, end)| calendar_entries::period(start, end));
        self.days().into_iter().map(|day| day.to_string()).chain(working).chain(periods)
    }

    fn add_days(&self, calendar: &mut pb::Calendar, warnings: &mut Vec<String>) {
        let has = |days: &BTreeSet<String>, day: &Date| {
            days.contains(&day.to_string())
                || days.contains(&format!("*-{:02}-{:02}", day.month(), day.day()))
        };
        let mut days: BTreeSet<String> = calendar.days.drain(..).collect();
        let mut working_days: BTreeSet<String> = calendar.working_days.drain(..).collect();
        let working: BTreeSet<Date> = self.working.iter().flat_map(|event| &event.dates).copied().collect();
        for day in &working {
            // A working day would overrule the day off that the calendar has.
            if !has(&days, day) || has(&working_days, day) {
                working_days.insert(day.to_string());
            } else if *day >= self.today {
                warnings.push(format!(
                    "{day} is a working day in the file, and stays a day off in the calendar: `belfry calendar set` changes that"
                ));
            }
        }
        for day in self.days() {
            if day >= self.today && has(&working_days, &day) && !working.contains(&day) {
                warnings.push(format!(
                    "{day} is a day off in the file, and stays a working day in the calendar: `belfry calendar set` changes that"
                ));
            }
            days.insert(day.to_string());
        }
        calendar.days.extend(days);
        calendar.working_days.extend(working_days);
    }

    /// Adds the periods that fit. If coming ones do not, it returns the last day before them.
    fn add_periods(
        &self,
        calendar: &mut pb::Calendar,
        warnings: &mut Vec<String>,
    ) -> Result<Option<Date>, String> {
        let stored: BTreeSet<_> = calendar.periods.drain(..).map(|it| (it.start, it.end)).collect();
        let mut all: BTreeSet<_> =
            self.covered.iter().flat_map(|event| &event.periods).chain(&stored).collect();
        let count = all.len();
        let excess = count.saturating_sub(CALENDAR_PERIODS_MAX);
        let limit = format!("a calendar holds {CALENDAR_PERIODS_MAX} periods");

        let kept_from = self.from.unwrap_or(self.today.saturating_sub(PAST_DAYS_KEPT.days())).min(self.today);
        let is_old = |end: &str| date_of(end).is_some_and(|day| day < kept_from);
        let old: Vec<_> = all.iter().copied().filter(|it| is_old(&it.1)).take(excess).collect();
        for period in &old {
            all.remove(*period);
        }
        if let Some((start, _)) = old.last() {
            warnings.push(format!("{limit}, so past ones up to {start:.10} are left out"));
        }

        let far: Vec<_> =
            all.iter().rev().copied().filter(|it| !stored.contains(*it)).take(excess - old.len()).collect();
        for period in &far {
            all.remove(*period);
        }
        let full_after = far.last().and_then(|(start, _)| date_of(start)?.yesterday().ok());
        if let Some(day) = full_after {
            if self.until.is_some() || day <= self.today {
                return Err(format!(
                    "{limit}, and this one would have {count}: give a shorter range with --from and --until, or fewer events with --only"
                ));
            }
            warnings.push(format!(
                "{limit}, so the file's periods after {day} are left out: import the file again before that day"
            ));
        }
        calendar
            .periods
            .extend(all.into_iter().cloned().map(|(start, end)| pb::calendar::Period { start, end }));
        Ok(full_after)
    }

    /// The last complete day of a calendar that has the new entries and its former end.
    fn end_after(&self, calendar: &pb::Calendar, warnings: &mut Vec<String>) -> Date {
        let Some(stored) = date_of(&calendar.complete_until) else { return self.ending.last_day };
        let next_year = (stored.year() + 1).max(self.today.year());
        let first = self.covered.iter().chain(&self.working).filter_map(|event| event.dates.first()).min();
        if first.is_some_and(|first| first.year() > next_year) {
            warnings.push(format!(
                "the file leaves out {next_year}, so the calendar stays complete only until {stored}: import that year first, or give --until"
            ));
            return stored;
        }
        if self.ending.last_day > stored
            && first.is_some_and(|first| self.lacks_most_days(calendar, *first, stored))
        {
            warnings.push(format!(
                "the file lacks most days of the calendar, so the calendar stays complete only until {stored}: import a file that continues those days, or give --until"
            ));
            return stored;
        }
        if self.ending.goes_on { self.ending.last_day } else { self.ending.last_day.max(stored) }
    }

    /// Reports whether the file lacks most days of a calendar from `first` to `last`. It then lists other holidays.
    fn lacks_most_days(&self, calendar: &pb::Calendar, first: Date, last: Date) -> bool {
        let dates = calendar.days.iter().map(String::as_str).filter_map(date_of);
        let dates: BTreeSet<Date> = dates.filter(|day| (first..=last).contains(day)).collect();
        let lacking = dates.difference(&self.days()).count();
        lacking > OWN_DAYS_MAX.max(dates.len() / 2)
    }
}

/// The name of a feed as a calendar stores it.
pub fn source(name: &str) -> String {
    name[..name.floor_char_boundary(SOURCE_BYTES_MAX)].to_owned()
}

/// The date with which a text begins. A period of each week or day has none.
fn date_of(text: &str) -> Option<Date> {
    text.get(..10)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    const TODAY: Date = date(2026, 12, 1);

    /// Imports a file of one event, whose name is that of the feed. Checks that a second import changes nothing.
    fn merge(calendar: &mut pb::Calendar, event: &str, today: Date) -> Result<String, String> {
        let file =
            format!("BEGIN:VCALENDAR BEGIN:VEVENT {event} END:VEVENT END:VCALENDAR ").replace(' ', "\n");
        let range = (date(today.year() - 1, 1, 1), date(today.year() + 5, 12, 31));
        let events = crate::ics::read(file.into(), range)?;
        let (working, covered): (Vec<_>, Vec<_>) = events.iter().partition(|event| event.name == "Work");
        let ending = Ending::of(&covered, &working, today, range.1);
        let dates: BTreeSet<Date> = events.iter().flat_map(|event| &event.dates).copied().collect();
        let (source, range) = (events[0].name.clone(), *dates.first().unwrap()..=*dates.last().unwrap());
        let entries = Entries { source, range, covered, working, ending, from: None, until: None, today };
        let warnings = entries.import(calendar)?;
        let once = calendar.clone();
        entries.import(calendar)?;
        assert_eq!(*calendar, once);
        Ok(warnings.join("\n"))
    }

    #[test]
    fn a_merge_keeps_the_days_of_the_calendar_and_skips_no_year() {
        let mut calendar = pb::Calendar { days: vec!["*-10-09".into()], ..Default::default() };
        for (event, until, warning) in [
            ("DTSTART:20261231", "2026-12-31", ""),
            ("DTSTART:20271231", "2027-12-31", ""),
            ("DTSTART:20261224", "2027-12-31", "lacks (2026-12-31)"),
            ("DTSTART:20290101", "2027-12-31", "leaves out 2028"),
            ("SUMMARY:Work DTSTART:20271009 DTEND:20271011", "2027-12-31", "stays a day off"),
        ] {
            let said = merge(&mut calendar, event, TODAY).unwrap();
            assert!(said.contains(warning) && said.is_empty() == warning.is_empty(), "{event}: {said}");
            assert_eq!(calendar.complete_until, until, "{event}");
        }
        assert_eq!(calendar.days, ["*-10-09", "2026-12-24", "2026-12-31", "2027-12-31", "2029-01-01"]);
        assert_eq!(calendar.working_days, ["2027-10-10"]);
    }

    #[test]
    fn a_file_of_other_holidays_does_not_hide_the_end_of_a_calendar() {
        let mut calendar = pb::Calendar::default();
        let christmas = "DTSTART:20261223 DTEND:20261228";
        merge(&mut calendar, christmas, TODAY).unwrap();
        let said = merge(&mut calendar, "DTSTART:20200601 RRULE:FREQ=YEARLY", TODAY).unwrap();
        assert!(said.contains("lacks most days"), "{said}");
        assert_eq!(calendar.complete_until, "2026-12-27");
        let said = merge(&mut calendar, &format!("{christmas} RDATE:20271223"), TODAY).unwrap();
        assert!(!said.contains("lacks most days"), "{said}");
        assert_eq!(calendar.complete_until, "2027-12-27");
    }

    #[test]
    fn an_import_replaces_only_the_dates_of_its_feed_within_its_time() {
        let mut calendar =
            pb::Calendar { days: vec!["2027-05-03".into(), "2027-08-02".into()], ..Default::default() };
        for (feed, dates) in [
            ("Bank", "20261225"),
            ("Bank", "20270101,20270503,20270531,20271227"),
            ("Town", "20270101,20270714,20271227,20271231"),
            ("Town", "20270101,20270714,20271231"),
            ("Bank", "20270101,20270604,20271227"),
        ] {
            let event = format!("SUMMARY:{feed} DTSTART;VALUE=DATE:{dates:.8} RDATE;VALUE=DATE:{dates}");
            merge(&mut calendar, &event, TODAY).unwrap();
        }
        let kept = [
            "2026-12-25",
            "2027-01-01",
            "2027-05-03",
            "2027-06-04",
            "2027-07-14",
            "2027-08-02",
            "2027-12-27",
            "2027-12-31",
        ];
        assert_eq!(calendar.days, kept);
        assert_eq!(Vec::from_iter(calendar.sources.values()), ["Bank", "Bank", "Town", "Town"]);
    }

    #[test]
    fn a_merge_names_the_coming_days_that_the_file_has_moved_or_cancelled() {
        let stored = ["2026-11-26", "2026-12-25", "2027-05-03", "2027-12-25", "2027-12-26", "*-10-03"];
        for (dates, lacking) in [
            ("20261101,20261225,20270503,20271225,20271226", None),
            ("20261225,20270507,20271225,20271226", Some("2027-05-03")),
            ("20270101,20270503,20271225", Some("2027-12-26")),
            ("20280101,20281225", None),
        ] {
            let name = "namespaces/shop/calendars/holidays".to_owned();
            let mut calendar =
                pb::Calendar { name, days: stored.map(String::from).into(), ..Default::default() };
            let event = format!("DTSTART;VALUE=DATE:{dates:.8} RDATE;VALUE=DATE:{dates}");
            let said = merge(&mut calendar, &event, TODAY).unwrap();
            assert_eq!(said.contains("keeps days off"), lacking.is_some(), "{dates}: {said}");
            if let Some(day) = lacking {
                assert!(said.contains(&format!("({day})")), "{said}");
                assert!(
                    said.contains(&format!("`belfry calendar set shop/holidays --day {day}-`")),
                    "{said}"
                );
            }
        }
    }

    #[test]
    fn a_merge_names_a_day_off_that_a_working_day_overrides() {
        let mut calendar = pb::Calendar { working_days: vec!["2027-02-20".into()], ..Default::default() };
        let said = merge(&mut calendar, "DTSTART:20270220", TODAY).unwrap();
        assert!(said.starts_with("2027-02-20 is a day off in the file, and stays a working day"), "{said}");
    }

    #[test]
    fn a_full_calendar_drops_the_past_first_and_ends_before_the_first_missing_period() {
        let nights = |rule: &str| format!("DTSTART:20240101T220000Z DURATION:PT10M RRULE:FREQ={rule}");
        let mut calendar = pb::Calendar::default();
        let said = merge(&mut calendar, &nights("WEEKLY;BYDAY=MO,WE,FR"), TODAY).unwrap();
        assert!(said.contains("past ones up to 2025-06"), "{said}");
        assert_eq!((calendar.periods.len(), calendar.complete_until.as_str()), (1024, "2031-12-31"));

        let own = pb::calendar::Period { start: "SAT 22:00".into(), end: "SUN 06:00".into() };
        let mut calendar = pb::Calendar { periods: vec![own.clone()], ..Default::default() };
        for today in [TODAY, date(2029, 8, 1)] {
            let said = merge(&mut calendar, &nights("DAILY"), today).unwrap();
            let end = (today + (1022 - PAST_DAYS_KEPT).days()).to_string();
            assert!(said.contains(&format!("periods after {end} are left out")), "{said}");
            assert!(calendar.periods[1022].start.starts_with(&end) && calendar.periods[1023] == own);
            assert_eq!(calendar.complete_until, end);
        }
        let dense = "DTSTART:20261101T000000Z DURATION:PT1M RRULE:FREQ=HOURLY;BYMINUTE=0,30;COUNT=1500";
        assert!(
            merge(&mut pb::Calendar::default(), dense, TODAY).unwrap_err().contains("--from and --until")
        );
    }
}
