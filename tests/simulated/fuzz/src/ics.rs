//! Bytes as an `.ics` file.

use belfry_import::ics::{Ending, Entries, read};
use belfry_proto::v1 as pb;
use belfry_timing::CALENDAR_PERIODS_MAX;

/// Files with rules, exceptions and a zone of their own.
pub(crate) const FILES: [&str; 3] = [
    include_str!("../../../../client/cli/tests/data/calendars/holidays.ics"),
    include_str!("../../../../client/cli/tests/data/calendars/company.ics"),
    "BEGIN:VCALENDAR\nBEGIN:VTIMEZONE\nTZID:Own\nBEGIN:STANDARD\nDTSTART:16010101T030000\nTZOFFSETFROM:+0200\n\
     TZOFFSETTO:+0100\nRRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=10\nEND:STANDARD\nBEGIN:DAYLIGHT\nDTSTART:20260329T020000\n\
     TZOFFSETFROM:+0100\nTZOFFSETTO:+0200\nRDATE:20270328T020000\nEND:DAYLIGHT\nEND:VTIMEZONE\nBEGIN:VEVENT\n\
     DTSTART;TZID=Own:20270327T023000\nDURATION:PT1H\nRRULE:FREQ=DAILY;COUNT=3\nEND:VEVENT\nEND:VCALENDAR\n",
];

/// Reads a file and imports it. Its days lie in the range, its periods fit, and a second import changes nothing.
pub fn ics(input: &[u8]) {
    let [first, today, last] =
        ["2026-01-01", "2027-02-01", "2029-12-31"].map(|day| day.parse().expect("a date"));
    let Ok(events) = read(input.to_vec(), (first, last)) else { return };
    assert!(events.iter().flat_map(|event| &event.dates).all(|day| (first..=last).contains(day)));
    let readable = events.iter().filter(|event| event.fault.is_none());
    let (working, covered): (Vec<_>, Vec<_>) = readable.partition(|event| event.name.starts_with('M'));
    let ending = Ending::of(&covered, &working, today, last);
    let entries = Entries {
        source: String::new(),
        range: first..=last,
        covered,
        working,
        ending,
        from: None,
        until: None,
        today,
    };
    let mut calendar = pb::Calendar::default();
    if entries.import(&mut calendar).is_err() {
        return;
    }
    assert!(calendar.periods.len() <= CALENDAR_PERIODS_MAX);
    let imported = calendar.clone();
    entries.import(&mut calendar).expect("it fitted before");
    assert_eq!(calendar, imported);
}
