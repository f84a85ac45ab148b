//! Tests of the reader, from the text of a file to its days and periods.

use std::collections::BTreeSet;

use jiff::civil::date;

use super::*;

const HOLIDAYS: &str = include_str!("../../../cli/tests/data/calendars/holidays.ics");
const COMPANY: &str = include_str!("../../../cli/tests/data/calendars/company.ics");

/// One line for each event of 2027 and 2028.
fn lines(file: impl Into<Vec<u8>>) -> Result<Vec<String>, String> {
    let line = |event: Event| {
        let periods = event.periods.iter().map(|(start, end)| format!("{start}/{end}"));
        let all: Vec<_> = event.days.iter().map(ToString::to_string).chain(periods).collect();
        format!("{}: {}", event.name, BTreeSet::from_iter(all).into_iter().collect::<Vec<_>>().join(" "))
    };
    let events = read(file.into(), (date(2027, 1, 1), date(2028, 12, 31)))?;
    events.into_iter().map(|event| event.fault.clone().map_or_else(|| Ok(line(event)), Err)).collect()
}

fn event(lines: &str) -> String {
    format!("BEGIN:VEVENT\nSUMMARY:A\n{}\nEND:VEVENT\n", lines.replace(' ', "\n"))
}

#[test]
fn whole_days_are_read_however_they_end_recur_and_move() {
    let expected = [
        "Christmas Day: 2028-12-25",
        "Christmas Day: 2027-12-27",
        "Spring holiday: 2027-05-31",
        "Fête du village, été: 2027-07-14",
        "Mother's Day: 2027-05-09",
    ];
    assert_eq!(lines(HOLIDAYS).unwrap(), expected);
    let (before, after) = HOLIDAYS.as_bytes().split_at(HOLIDAYS.find('ê').unwrap() + 1);
    assert_eq!(lines([before, b"\r\n\t", after].concat()).unwrap(), expected, "a fold inside a letter");
    let bell = HOLIDAYS.replace('ê', "🔔");
    for inside in 1..4 {
        let (before, after) = bell.as_bytes().split_at(bell.find('🔔').unwrap() + inside);
        assert_eq!(lines([before, b"\n ", after].concat()), lines(bell.clone()));
    }
    for end in ["\r\n", "\r", " \n", "\r\r\n"] {
        assert_eq!(lines(format!("\u{feff}{}", HOLIDAYS.replace('\n', end))).unwrap(), expected, "{end:?}");
    }
}

#[test]
fn times_follow_their_zones() {
    let expected = [
        "Founding day: 2027-03-02 2028-03-02",
        "Stocktaking: 2027-01-03T15:00:00Z/2027-01-05T15:00:00Z",
        "Patches: 2027-03-06T21:00:00Z/2027-03-07T01:00:00Z 2027-04-03T20:00:00Z/2027-04-04T00:00:00Z",
        "Move: 2027-06-01T08:00:00/2027-06-01T09:30:00",
    ];
    assert_eq!(lines(COMPANY).unwrap(), expected);
}

#[test]
fn versions_and_zones_are_read_as_their_programs_mean_them() {
    let file = [
        event("UID:1 SEQUENCE:2 DTSTART:20270102"),
        event("UID:1 SEQUENCE:1 DTSTART:20270101"),
        event("UID:2 DTSTART:20270201 EXDATE:"),
        event("UID:2 DTSTART:20270202"),
        event("DTSTART:20270301T090000 DURATION:PT1H"),
        event("DTSTART;TZID=/example.org/Europe/berlin:20270301T090000 DURATION:PT1H"),
        event("DTSTART;TZID=Europe/Berlin:20270328T020000 DURATION:PT1H"),
    ];
    let expected = [
        "A: 2027-01-02",
        "A: 2027-02-01",
        "A: 2027-02-02",
        "A: 2027-03-01T00:00:00Z/2027-03-01T01:00:00Z",
        "A: 2027-03-01T08:00:00Z/2027-03-01T09:00:00Z",
        "A: 2027-03-28T01:00:00Z/2027-03-28T02:00:00Z",
    ];
    let file = format!("BEGIN:VCALENDAR\nX-WR-TIMEZONE:Asia/Tokyo\n{}END:VCALENDAR\n", file.concat());
    assert_eq!(lines(file).unwrap(), expected);
}

#[test]
fn a_moved_occurrence_stays_until_a_later_version_of_its_series_removes_it() {
    let read = |events: &[&str]| {
        let events: String = events.iter().map(|lines| event(&format!("UID:1 {lines}"))).collect();
        lines(format!("BEGIN:VCALENDAR\n{events}END:VCALENDAR\n")).unwrap().join(", ")
    };
    let moved = "SEQUENCE:2 RECURRENCE-ID:20290101 DTSTART:20281231";
    for (series, expected) in [
        ("SEQUENCE:3 RRULE:FREQ=YEARLY", "A: 2028-01-01, A: 2028-12-31"),
        ("SEQUENCE:3 RRULE:FREQ=YEARLY EXDATE:20290101", "A: 2028-01-01"),
        ("SEQUENCE:3 RRULE:FREQ=YEARLY;COUNT=1", "A: 2028-01-01"),
        ("SEQUENCE:3 RRULE:FREQ=YEARLY STATUS:CANCELLED", ""),
        ("SEQUENCE:2 RRULE:FREQ=YEARLY EXDATE:20290101", "A: 2028-01-01, A: 2028-12-31"),
    ] {
        assert_eq!(read(&[moved, &format!("DTSTART:20280101 {series}")]), expected, "{series}");
    }
    let in_nepal = "RECURRENCE-ID:20270110T181500Z DTSTART:20270113";
    let weekly = "SEQUENCE:1 DTSTART:20270111 RRULE:FREQ=WEEKLY;COUNT=2";
    assert!(read(&[in_nepal, weekly]).ends_with("A: 2027-01-13"), "an id that matches nothing");
    let newer = "SEQUENCE:2 RECURRENCE-ID;TZID=Europe/Berlin:20270101T090000 DTSTART:20270103";
    assert_eq!(read(&[newer, "RECURRENCE-ID:20270101T080000Z DTSTART:20270102"]), "A: 2027-01-03");
}

#[test]
fn a_file_that_would_lose_a_day_is_refused_with_the_cause() {
    for (right, wrong, cause) in [
        ("DATE:20260302", "DATE:20260230", "event `Founding day`: cannot read DTSTART `20260230`"),
        ("DTSTART:20270601T080000", "DTSTART:01.06.2027", "event `Move`: cannot read DTSTART"),
        ("DTSTART:20270601T080000\n", "", "DTSTART is missing"),
        ("DATE:20260303", "DATE:20260301", "it ends before it starts"),
        ("DURATION:PT90M", "RECURRENCE-ID:soon", "cannot read RECURRENCE-ID"),
        ("PT90M", "90 minutes", "cannot read DURATION"),
        ("FREQ=YEARLY", "FREQ=ANNUALLY", "cannot read RRULE"),
        ("FREQ=YEARLY", "FREQ=YEARLY;BYEASTER=1", "unknown part `BYEASTER`"),
        ("FREQ=YEARLY", "FREQ=YEARLY;BYMONTH=13", "RRULE"),
        ("FREQ=YEARLY", "FREQ=YEARLY;COUNT=-1", "negative COUNT"),
        ("FREQ=YEARLY", "FREQ=MINUTELY", "recurs too often"),
        ("FREQ=YEARLY", "FREQ=SECONDLY;BYSETPOS=2;BYSECOND=1", "recurs too often"),
        ("FREQ=YEARLY", "FREQ=MONTHLY;BYMONTHDAY=257", "out of range in `BYMONTHDAY=257`"),
        ("W. Europe", "Middle Earth", "unknown time zone `Middle Earth Standard Time`"),
        ("Founding day\nEND:VEVENT", "Founding day", "line 21: `END:VCALENDAR` does not match"),
        ("Move\nEND:VEVENT\nEND:VCALENDAR", "Mo", "END:VEVENT is missing"),
        (COMPANY, "<html>Please sign in</html>", "no line BEGIN:VCALENDAR"),
    ] {
        let refusal = lines(COMPANY.replace(right, wrong)).unwrap_err();
        assert!(refusal.contains(cause), "{wrong}: {refusal}");
    }
}

/// The rules of central Europe, as Outlook writes them.
const EUROPE: &str = "BEGIN:STANDARD DTSTART:16010101T030000 TZOFFSETFROM:+0200 TZOFFSETTO:+0100 \
    RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=10 END:STANDARD BEGIN:DAYLIGHT DTSTART:16010101T020000 \
    TZOFFSETFROM:+0100 TZOFFSETTO:+0200 RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=3 END:DAYLIGHT";

/// An event of an hour in a zone that the file defines by `rules`.
fn in_zone(name: &str, rules: &str, start: &str) -> Event {
    let zone = format!(
        "BEGIN:VTIMEZONE\nTZID:{}\n{}\nEND:VTIMEZONE\n",
        name.replace(',', "\\,"),
        rules.replace(' ', "\n")
    );
    let zone = if rules.is_empty() { "" } else { &zone };
    let event = format!("BEGIN:VEVENT\nDTSTART;TZID=\"{name}\":{start}\nDURATION:PT1H\nEND:VEVENT\n");
    let file = format!("BEGIN:VCALENDAR\n{zone}{event}END:VCALENDAR\n");
    read(file.into(), (date(2027, 1, 1), date(2028, 12, 31))).unwrap().remove(0)
}

#[test]
fn a_zone_of_the_file_agrees_with_the_database_around_both_changes() {
    for day in ["20270328", "20270710", "20271031"] {
        for time in ["015959", "020000", "023000", "030000"] {
            let start = format!("{day}T{time}");
            let own = in_zone("(UTC+01:00) Bruxelles, Paris", EUROPE, &start);
            assert_eq!(own.periods[0], in_zone("Europe/Paris", "", &start).periods[0], "{start}");
        }
    }
}

#[test]
fn the_file_decides_for_the_time_that_it_describes() {
    let once = |start: &str, from: &str, to: &str| {
        format!("BEGIN:STANDARD DTSTART:{start}T030000 TZOFFSETFROM:{from} TZOFFSETTO:{to} END:STANDARD")
    };
    let abolished = EUROPE.replace("BYMONTH=3", "BYMONTH=3;UNTIL=20260329T010000Z");
    for (name, rules, utc, is_disputed) in [
        ("Customized Time\u{a0}Zone", EUROPE.to_owned(), "10:00", false),
        ("Own", abolished.replace("20260329", "20270328"), "10:00", false),
        ("Own", abolished, "11:00", false),
        ("Own", once("16010101", "-0330", "-0330"), "15:30", false),
        ("Europe/London", EUROPE.to_owned(), "10:00", true),
        ("Europe/Berlin", once("19700101", "+0100", "+0100"), "11:00", true),
        ("Europe/Berlin", once("20201025", "+0200", "+0100"), "10:00", false),
        ("Europe/Berlin", once("20280326", "+0100", "+0200"), "10:00", false),
    ] {
        let event = in_zone(name, &rules, "20270710T120000");
        assert_eq!(event.periods[0].0, format!("2027-07-10T{utc}:00Z"), "{name} {rules}");
        assert_eq!(event.disputed_zone.is_some(), is_disputed, "{name} {rules}");
    }
}

#[test]
fn no_zone_is_guessed() {
    for name in ["(UTC+01:00) Bruxelles, Paris", "(GMT+05:30) Somewhere", "Eastern"] {
        assert!(in_zone(name, "", "20270710T120000").fault.unwrap().contains("unknown time zone"), "{name}");
    }
    let broken = in_zone("Own", &EUROPE.replace("TO:+0200", "TO:summer"), "20270710T120000");
    assert!(broken.fault.unwrap().contains("cannot read TZOFFSETTO"));
}

#[test]
fn a_time_with_a_zone_keeps_its_instant() {
    for (times, expected) in [
        ("DTSTART:20270710T000000Z DTEND:20270713T000000Z", "2027-07-10T00:00:00Z/2027-07-13T00:00:00Z"),
        (
            "DTSTART;TZID=Europe/Paris:20270328T000000 DURATION:P1D",
            "2027-03-27T23:00:00Z/2027-03-28T22:00:00Z",
        ),
        (
            "DTSTART;TZID=Europe/Paris:20270328T000000 DURATION:PT6H",
            "2027-03-27T23:00:00Z/2027-03-28T05:00:00Z",
        ),
        (
            "DTSTART;TZID=Europe/Paris:20271031T000000 DTEND:20271031T013000Z",
            "2027-10-30T22:00:00Z/2027-10-31T01:30:00Z",
        ),
        (
            "DTSTART;TZID=Europe/Paris:20270710T000000 DURATION:P1D X-MICROSOFT-CDO-ALLDAYEVENT:TRUE",
            "2027-07-10",
        ),
        ("DTSTART:20270710T000000 DTEND:20270710T235900", "2027-07-10"),
    ] {
        let file = format!("BEGIN:VCALENDAR\n{}END:VCALENDAR\n", event(times));
        assert_eq!(lines(file).unwrap(), [format!("A: {expected}")], "{times}");
    }
}

#[test]
fn an_unknown_zone_of_the_file_is_named_where_it_matters() {
    for (zone, start, expected) in [
        ("Eastern", "20270710T220000", Some("Eastern")),
        ("Eastern", "20270710T220000Z", None),
        ("Eastern", "20270710", None),
        ("Asia/Tokyo", "20270710T220000", None),
    ] {
        let freeze = event(&format!("DTSTART:{start} DURATION:P1D"));
        let file = format!("BEGIN:VCALENDAR\nX-WR-TIMEZONE:{zone}\n{freeze}END:VCALENDAR\n");
        let events = read(file.into_bytes(), (date(2027, 1, 1), date(2027, 12, 31))).unwrap();
        assert_eq!(events[0].unknown_zone.as_deref(), expected, "{zone} {start}");
    }
}
