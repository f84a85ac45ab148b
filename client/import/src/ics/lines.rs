//! Decodes a file, and refuses the faults that the parser would pass over.

use belfry_files::Text;

use super::TOO_OFTEN;

/// The parts of a rule in RFC 5545. The parser would ignore any other.
const RULE_PARTS: &str = "FREQ UNTIL COUNT INTERVAL BYSECOND BYMINUTE BYHOUR BYDAY BYMONTHDAY BYYEARDAY BYWEEKNO BYMONTH BYSETPOS WKST";

/// The text with whole lines. Refuses a file whose BEGIN and END lines do not match, or whose rules have unknown parts.
pub(super) fn unfolded(mut bytes: Vec<u8>) -> Result<String, String> {
    move_folds_out_of_characters(&mut bytes);
    let text = Text::decode(&bytes).with_plain_lines().whole().map_err(|error| error.to_string())?;
    let text = text.replace('\r', "\n");
    let (mut open, mut has_calendar) = (Vec::new(), false);
    for (line, number) in text.to_ascii_uppercase().lines().map(str::trim_end).zip(1..) {
        match line.split_once(':') {
            Some(("BEGIN", name)) => {
                has_calendar |= name == "VCALENDAR";
                open.push(name.to_owned());
            }
            Some(("END", name)) if open.pop().is_none_or(|begun| begun != name) => {
                return Err(format!(
                    "line {number}: `{line:.40}` does not match its BEGIN: export the file again"
                ));
            }
            _other => {}
        }
    }
    if !has_calendar {
        return Err(
            "it has no line BEGIN:VCALENDAR: give a calendar in the iCalendar format (.ics)".to_owned()
        );
    }
    if let Some(name) = open.pop() {
        return Err(format!(
            "END:{name:.40} is missing, so the file is cut off: download or export it again"
        ));
    }
    let text = text.replace("\n ", "").replace("\n\t", "");
    for rule in text.to_ascii_uppercase().lines().filter_map(|line| line.strip_prefix("RRULE:")) {
        let mut names = rule.split(';').filter_map(|part| part.split('=').next()).map(str::trim);
        if let Some(name) = names.find(|name| !RULE_PARTS.split(' ').chain([""]).any(|known| known == *name))
        {
            return Err(format!(
                "the RRULE `{rule:.80}` has the unknown part `{name:.40}`: correct or remove it"
            ));
        }
        if rule.contains("COUNT=-") || rule.contains("INTERVAL=-") {
            return Err(format!(
                "the RRULE `{rule:.80}` has a negative COUNT or INTERVAL: correct or remove it"
            ));
        }
        // The search for the occurrences of such a rule can take many seconds.
        if rule.contains("FREQ=SECONDLY") || rule.contains("FREQ=MINUTELY") {
            return Err(format!("the RRULE `{rule:.80}` {TOO_OFTEN}"));
        }
        if let Some(part) = rule.split(';').find(|part| is_out_of_range(part)) {
            return Err(format!(
                "the RRULE `{rule:.80}` has a number out of range in `{part:.40}`: correct it"
            ));
        }
    }
    Ok(text.lines().flat_map(|line| [line.trim_end(), "\n"]).collect())
}

/// Moves each fold that splits a character of UTF-8 to the end of that character. RFC 5545, section 3.1, has readers
/// expect such folds. Lines keep their numbers.
fn move_folds_out_of_characters(bytes: &mut [u8]) {
    for at in 1..bytes.len() {
        let length = match bytes[at - 1..] {
            [0x80..=0xff, b'\n', b' ' | b'\t', 0x80..=0xbf, ..] => 2,
            [0x80..=0xff, b'\r', b'\n', b' ' | b'\t', 0x80..=0xbf, ..] => 3,
            _ => continue,
        };
        // The next turn finds the fold again, if the character has a further byte.
        bytes[at..=at + length].rotate_right(1);
    }
}

/// Reports whether a part of a rule has a number outside its range. The parser would read day 257 as day 1.
fn is_out_of_range(part: &str) -> bool {
    let Some((name, values)) = part.split_once('=') else { return false };
    let (min, max): (i64, i64) = match name.trim() {
        "BYSECOND" => (0, 60),
        "BYMINUTE" => (0, 59),
        "BYHOUR" => (0, 23),
        "BYMONTH" => (1, 12),
        "BYMONTHDAY" => (-31, 31),
        "BYDAY" | "BYWEEKNO" => (-53, 53),
        "BYYEARDAY" | "BYSETPOS" => (-366, 366),
        "INTERVAL" => (0, 65_535),
        _other => return false,
    };
    let is_valid = |number: i64| (min..=max).contains(&number) && (number != 0 || min == 0);
    values
        .split(',')
        .map(|value| value.trim().trim_end_matches(char::is_alphabetic))
        .any(|number| !number.is_empty() && !number.parse::<i64>().is_ok_and(is_valid))
}
