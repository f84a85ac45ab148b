//! The time fields of a line, as Belfry writes them.

use super::command::first_word;
use crate::{HashSeed, NeverFiring, TimeZone, Timing, Weekday};

/// Splits a line into its time fields and the rest. The fields stay as they are, so that columns are those of
/// the line.
pub(super) fn split_expression(line: &str) -> (&str, &str) {
    let fields = match first_word(line) {
        "@every" => 2,
        word if word.starts_with('@') => 1,
        _five_fields => 5,
    };
    let blanks = [' ', '\t'];
    let mut rest = line;
    let mut end = 0;
    for _ in 0..fields {
        rest = rest[first_word(rest).len()..].trim_start_matches(blanks);
        end = line.len() - rest.len();
    }
    (line[..end].trim_end_matches(blanks), rest)
}

/// Reports whether the word behind the time fields is another one: a weekday or a year.
pub(super) fn is_sixth_field(word: &str) -> bool {
    let is_value = |part: &str| {
        part.bytes().all(|byte| b"*?0123456789".contains(&byte)) || Weekday::parse(part).is_some()
    };
    !word.starts_with(['-', '/']) && word.split([',', '-', '/', '#']).all(is_value)
}

/// The expression with single blanks between its fields.
pub(super) fn normalised(expression: &str) -> String {
    expression.split_ascii_whitespace().collect::<Vec<_>>().join(" ")
}

/// Reports whether a text consists of time fields that Belfry can read.
pub(super) fn is_expression(text: &str) -> bool {
    let seed = HashSeed::new("", "");
    Timing::parse_cron(&normalised(&for_belfry(text)), &TimeZone::utc(), NeverFiring::Allow, &seed).is_ok()
}

/// Translates cronie's time fields for Belfry.
///
/// `a~b` is a random value that cron chooses when it reads the file. It becomes `H(a-b)`, which is chosen
/// once per schedule. Ranges of weekdays that end with 0 end with 7, as cronie reads them. The parser refuses
/// other differences.
pub(super) fn for_belfry(expression: &str) -> String {
    let is_plain = !expression.contains('~') && !expression.contains("-0");
    if is_plain || expression.starts_with('@') {
        return expression.to_owned();
    }
    let fields = expression.split_ascii_whitespace().enumerate();
    let fields = fields.map(|(index, field)| {
        let items = field.split(',').map(|item| match item.split_once('-') {
            Some((first, "0")) if index == WEEK_DAY && first != "0" => format!("{first}-7"),
            _other => stable(item, ENDS.get(index)),
        });
        items.collect::<Vec<_>>().join(",")
    });
    fields.collect::<Vec<_>>().join(" ")
}

/// The first and the last value of the five fields.
const ENDS: [(&str, &str); 5] = [("0", "59"), ("0", "23"), ("1", "31"), ("1", "12"), ("0", "6")];
const WEEK_DAY: usize = 4;

fn stable(item: &str, ends: Option<&(&str, &str)>) -> String {
    let (Some((first, last)), Some((min, max))) = (item.split_once('~'), ends) else {
        return item.to_owned();
    };
    // In both languages a step behind the range begins at the chosen value.
    let (last, step) =
        last.split_once('/').map_or((last, String::new()), |(last, step)| (last, format!("/{step}")));
    let or = |text: &str, end: &str| if text.is_empty() { end.to_owned() } else { text.to_owned() };
    format!("H({}-{}){step}", or(first, min), or(last, max))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_values_become_stable_ones() {
        for (written, expected) in [
            ("0~59 3 * * *", "H(0-59) 3 * * *"),
            ("~ ~5 1~ * *", "H(0-59) H(0-5) H(1-31) * *"),
            ("0,30~40 3 * * *", "0,H(30-40) 3 * * *"),
            ("0~14/15 3 * * *", "H(0-14)/15 3 * * *"),
            ("1-5 3 * * *", "1-5 3 * * *"),
            ("@daily", "@daily"),
        ] {
            assert_eq!(for_belfry(written), expected);
        }
    }

    #[test]
    fn weeks_may_end_with_sunday() {
        assert_eq!(for_belfry("0 3 * * 1,5-0"), "0 3 * * 1,5-7");
        assert_eq!(for_belfry("0 3 * * 0-0"), "0 3 * * 0-0");
    }
}
