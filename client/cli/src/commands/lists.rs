//! Flags that take a list, either separated by commas or as `@FILE`.
//!
//! A file has one entry on each line, or all entries on one line. Any other line is refused, so no entry is lost unsaid.

use std::collections::BTreeSet;
use std::path::Path;

use super::entries::Change;

/// The entries that one use of a flag gives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct List(Vec<Change<String>>);

/// A line of a file that is neither empty nor a comment.
struct Line<'a> {
    number: usize,
    text: &'a str,
}

type Reader = for<'a> fn(&[Line<'a>]) -> Result<Vec<&'a str>, String>;

impl List {
    /// Reads the items of a schedule.
    pub(super) fn of_items(argument: &str) -> Result<Self, String> {
        Self::parse(argument, items)
    }

    /// Reads the days of a calendar.
    pub(super) fn of_days(argument: &str) -> Result<Self, String> {
        Self::parse(argument, days)
    }

    /// The entries of all uses of a flag.
    pub(super) fn joined(lists: &[Self]) -> Vec<Change<String>> {
        lists.iter().flat_map(|Self(entries)| entries).cloned().collect()
    }

    fn parse(argument: &str, reader: Reader) -> Result<Self, String> {
        let Some(file) = argument.strip_prefix('@') else {
            return argument.split(',').map(str::parse).collect::<Result<_, _>>().map(Self);
        };
        let text = belfry_files::read_for(Path::new(file), |text| entries(text, reader).ok());
        let entries = entries(&text.map_err(|error| error.to_string())?, reader)?;
        Ok(Self(entries.into_iter().map(Change::Put).collect()))
    }
}

/// The entries of a file, each once.
fn entries(text: &str, reader: Reader) -> Result<Vec<String>, String> {
    let lines = text.lines().zip(1..).map(|(line, number)| {
        let text = line.trim();
        let text =
            if text.starts_with('#') { "" } else { text.split(" # ").next().unwrap_or(text).trim_end() };
        Line { number, text: text.strip_prefix("- ").unwrap_or(text) }
    });
    let lines: Vec<_> =
        lines.filter(|line| line.text != "---" && cells(line.text).next().is_some()).collect();
    let mut seen = BTreeSet::new();
    let entries: Vec<_> =
        reader(&lines)?.into_iter().filter(|it| seen.insert(*it)).map(str::to_owned).collect();
    if entries.is_empty() {
        return Err("the file has no entries: check the command that wrote it".to_owned());
    }
    Ok(entries)
}

/// The parts of a line, without the quotes and brackets of CSV and JSON.
fn cells(line: &str) -> impl Iterator<Item = &str> {
    let is_wrapping = |sign: char| sign.is_whitespace() || "\"'[]".contains(sign);
    line.split([',', ';', '\t'])
        .map(move |cell| cell.trim_matches(is_wrapping))
        .filter(|cell| !cell.is_empty())
}

fn items<'a>(lines: &[Line<'a>]) -> Result<Vec<&'a str>, String> {
    let mut items = Vec::new();
    for Line { number, text } in lines {
        let own: Vec<_> = cells(text).collect();
        if own.len() > 1 && lines.len() > 1 {
            return Err(format!(
                "line {number} has {} columns: keep only the items, one on each line",
                own.len()
            ));
        }
        for item in &own {
            belfry_schedule::each::check_item(item).map_err(|error| format!("line {number}: {error}"))?;
        }
        items.extend(own);
    }
    Ok(items)
}

/// A day may stand beside its name, and below headings. A heading has no number but a year.
fn days<'a>(lines: &[Line<'a>]) -> Result<Vec<&'a str>, String> {
    let mut days = Vec::new();
    for Line { number, text } in lines {
        let words = cells(text).flat_map(str::split_whitespace).map(|word| word.trim_end_matches(':'));
        let (own, others): (Vec<_>, Vec<_>) = words.partition(|word| is_day(word));
        let is_list = lines.len() == 1 && others.is_empty();
        let is_heading = days.is_empty()
            && matches!(text.matches(|sign: char| sign.is_ascii_digit()).count(), 0 | 4)
            && numbers_in(text) <= 1;
        if own.len() > 1 && !is_list {
            return Err(format!(
                "line {number} has {} days, which may be a range: write each day on its own line",
                own.len()
            ));
        }
        if own.is_empty() && !is_heading {
            return Err(format!(
                "line {number} has no valid day: write 2026-12-25, or *-12-25 for every year"
            ));
        }
        if let Some(other) =
            others.iter().find(|word| word.contains(['-', '.', '/']) && numbers_in(word) >= 2)
        {
            return Err(format!("line {number}: {other:.32} is no valid day: write it like 2026-12-25"));
        }
        let is_range = |pair: &[&str]| {
            // An undecodable sign may be the dash of Windows-1252.
            ["to", "until", "through", "-", "–", "\u{fffd}"].contains(&pair[0])
                && pair[1].bytes().all(|byte| byte.is_ascii_digit())
        };
        if others.windows(2).any(is_range) {
            return Err(format!("line {number} may be a range: write each day on its own line"));
        }
        days.extend(own);
    }
    Ok(days)
}

fn is_day(word: &str) -> bool {
    // A leap year has every date that any year has.
    belfry_timing::parse_date(&word.replacen('*', "2000", 1)).is_some()
}

fn numbers_in(text: &str) -> usize {
    text.split(|sign: char| !sign.is_ascii_digit()).filter(|digits| !digits.is_empty()).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_read_as_people_save_them() {
        for text in [
            "a\nb-1\n",
            "# shards\n\n  a \nb-1 # new\na",
            "a, b-1",
            "\"a\";;\n\"b-1\";;\n;;\n",
            "[\"a\",\"b-1\"]",
            "[\n  \"a\",\n  \"b-1\"\n]\n",
            "---\n- a\n- 'b-1'\n",
        ] {
            assert_eq!(entries(text, items).unwrap(), ["a", "b-1"], "{text}");
        }
    }

    #[test]
    fn days_are_found_beside_their_names() {
        for text in [
            "2027-01-01\n*-02-29\n",
            "2027-01-01,*-02-29",
            "Office #1 closed,2027-01-01\n*-02-29 # rare\n",
            "Holidays 2027\n\ndate;name\n2027-01-01;New Year\n*-02-29;Leap day 2\n",
            "\"New Year, observed\",2027-01-01 00:00:00\nLeap day\t*-02-29\n",
        ] {
            assert_eq!(entries(text, days).unwrap(), ["2027-01-01", "*-02-29"], "{text}");
        }
    }

    #[test]
    fn a_doubtful_file_is_refused_with_its_line() {
        for (text, reader, expected) in [
            ("", items as Reader, "the file has no entries"),
            ("[]\n", items, "the file has no entries"),
            ("id,name\na,Acme\n", items, "line 1 has 2 columns"),
            ("a\n\n(1 row)\n", items, "line 3: "),
            ("shop#1\nshop#2\n", items, "line 1: "),
            ("2027-12-24 to 26.12.2027\n", days, "line 1: 26.12.2027 is no valid day"),
            ("2027-12-24 to 26\n", days, "line 1 may be a range"),
            ("New Year;1 January\n2027-04-01\n", days, "line 1 has no valid day"),
            ("date\n", days, "the file has no entries"),
            ("25.12.2026\n2027-01-01\n", days, "line 1 has no valid day"),
            ("2027-01-01\nEaster\n", days, "line 2 has no valid day"),
            ("2027-01-01,2027-02-30\n", days, "line 1: 2027-02-30 is no valid day"),
            ("2026-12-24 to 2026-12-26\n", days, "line 1 has 2 days"),
            ("from,until\n2026-12-24,2026-12-26\n", days, "line 2 has 2 days"),
        ] {
            let refusal = entries(text, reader).unwrap_err();
            assert!(refusal.starts_with(expected), "{text}: {refusal}");
        }
    }

    #[test]
    fn a_flag_takes_commas_or_a_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("b,c.txt");
        std::fs::write(&file, "\u{feff}b\r\nc\r\n").unwrap();
        let lists = ["a,z", &format!("@{}", file.display())].map(|it| List::of_items(it).unwrap());
        let put = |entry: &str| Change::Put(entry.to_owned());
        assert_eq!(List::joined(&lists), ["a", "z", "b", "c"].map(put));
        let days = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            List::of_days(&format!("@{}", file.display())).map(|list| List::joined(&[list]))
        };
        assert_eq!(days(b"2027-12-25;No\xebl\n").unwrap(), [put("2027-12-25")]);
        let range = days(b"# f\xeates\n2027-12-24 \x96 26\n").unwrap_err();
        assert!(range.contains("b,c.txt: line 2 is not UTF-8"), "{range}");
        assert!(List::of_days("@/no/such/file").unwrap_err().starts_with("cannot read /no/such/file"));
    }
}
