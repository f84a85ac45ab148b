//! The marks that comment out the lines that Belfry has. A mark stands before the bytes of its line, which stay as they are:
//!
//! ```text
//! #belfry cron/web-1-dump 2026-12-30T14:32:00Z# 30 2 * * * shop /opt/dump
//! ```

use std::collections::BTreeMap;

use belfry_schedule::names;
use belfry_timing::format_time;

const START: &str = "#belfry ";
const END: &str = "# ";

/// The words of a mark.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mark {
    /// The resource name of the schedule.
    pub(super) schedule: String,
    /// The first minute that cron does not run.
    pub(super) from: i64,
}

/// The mark of a line, and the line without it.
fn split(line: &[u8]) -> Option<(Mark, &[u8])> {
    let rest = line.strip_prefix(START.as_bytes())?;
    let end = rest.windows(END.len()).position(|part| part == END.as_bytes())?;
    let (name, from) = std::str::from_utf8(&rest[..end]).ok()?.split_once(' ')?;
    let (namespace, id) = name.split_once('/')?;
    let from = from.parse::<jiff::Timestamp>().ok()?.as_millisecond();
    Some((
        Mark { schedule: format!("namespaces/{namespace}/schedules/{id}"), from },
        &rest[end + END.len()..],
    ))
}

/// The lines with their numbers and their ends.
fn lines(text: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    (1..).zip(text.split_inclusive(|byte| *byte == b'\n'))
}

/// The marks of a crontab, by the numbers of their lines.
pub(super) fn read(text: &[u8]) -> BTreeMap<usize, Mark> {
    lines(text).filter_map(|(number, line)| Some((number, split(line)?.0))).collect()
}

/// The crontab with exactly these marks.
pub(super) fn with(text: &[u8], marks: &BTreeMap<usize, Mark>) -> Vec<u8> {
    let mut marked = Vec::new();
    for (number, line) in lines(text) {
        if let Some(Mark { schedule, from }) = marks.get(&number) {
            let (namespace, id) = (names::namespace_of(schedule), names::last(schedule));
            marked.extend(format!("{START}{namespace}/{id} {}{END}", format_time(*from)).bytes());
        }
        marked.extend(split(line).map_or(line, |(_, rest)| rest));
    }
    marked
}

/// The crontab with a blank line for each marked one, which would read as the comment of the next line.
pub(super) fn blanked(text: &str) -> String {
    text.split_inclusive('\n')
        .map(|line| if split(line.as_bytes()).is_some() { "\n" } else { line })
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn marks_change_only_their_lines_and_come_off_without_a_trace(
            parts in prop::collection::vec(prop::sample::select(vec![&b"\n"[..], b"# ", b"#belfry ", b"a/b ", b"\xf6", b"\t", b"* %"]), 0..40),
            wanted in prop::collection::btree_set(1..6_usize, 0..4),
        ) {
            let text = parts.concat();
            let mark = Mark { schedule: "namespaces/cron/schedules/web-1-dump".to_owned(), from: 1_800_000_000_000 };
            let wanted = wanted.into_iter().filter(|number| *number <= lines(&text).count());
            let marks: BTreeMap<_, _> = wanted.map(|number| (number, mark.clone())).collect();
            let marked = with(&text, &marks);
            prop_assert_eq!(&read(&marked), &marks);
            prop_assert_eq!(&with(&marked, &marks), &marked);
            for ((number, before), (_, after)) in lines(&text).zip(lines(&marked)) {
                let is_right = if marks.contains_key(&number) { after.starts_with(b"#") } else { after == before };
                prop_assert!(is_right);
            }
            prop_assert_eq!(with(&marked, &BTreeMap::new()), text);
        }
    }
}
