//! Pages of lists: their sizes and tokens.
//!
//! - PAGING-1: a token is opaque to clients, carries a version, and is valid only for the list (method and
//!   parameters) that issued it. Any other text is refused.

use std::fmt::Write as _;

use belfry_core::object::ObjectName;
use belfry_core::repair::Position;
use belfry_core::run::Series;
use belfry_core::{BackfillId, RunId, ScheduleId, ScheduleKey, UnixMillis};
use belfry_diagnosis::repairable::Repairable;
use belfry_schedule::Violations;
use xxhash_rust::xxh3::xxh3_64;

/// The reason of a refused page token.
const INVALID_PAGE_TOKEN: &str = "INVALID_PAGE_TOKEN";

const FOREIGN: &str =
    "is not a token of this list: pass next_page_token back as it came, with the same parameters";

/// The position at which a page begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// At the schedule of this name, or the one after it.
    Schedule(ScheduleKey),
    /// Before this row of a schedule, by instant.
    Row(ScheduleId, UnixMillis, Series),
    /// Before this row, by creation.
    Run(RunId),
    /// Before this change of a caller.
    Change(u64),
    /// At the calendar, pool or namespace of this name, or the one after it.
    Object(ObjectName),
    /// In the plan of a repair: after this schedule of a namespace, or after all of it.
    Repair(String, Option<Position>),
    /// At the repair of this start and namespace, or the one before it.
    Started(UnixMillis, String),
    /// In a report of this range: at this schedule, before this row of it.
    Report {
        range: (UnixMillis, UnixMillis),
        schedule: ScheduleId,
        before: Option<(UnixMillis, Series)>,
        summary: Option<Summary>,
    },
}

/// The part of a place that only a summarized report has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Summary {
    /// The schedule whose items are being added up.
    pub(super) head: ScheduleId,
    /// True if an earlier page had a discrepancy.
    pub(super) has_discrepancy: bool,
    /// The work of the earlier pages that a repair can take.
    pub(super) repairable: Option<Repairable>,
}

/// Size limit of a page. Clients of other languages accept 4 MiB by default.
pub(super) const PAGE_BYTES_MAX: usize = 2 * 1024 * 1024;

const VERSION: &str = "1";
const PAGE_SIZE_DEFAULT: usize = 100;

/// Returns the number of items of a page. A larger number than `max` is lowered to it, as AIP-158 says.
pub(super) fn size(asked: i32, max: usize, found: &mut Violations) -> usize {
    match usize::try_from(asked) {
        Ok(0) => PAGE_SIZE_DEFAULT.min(max),
        Ok(size) => size.min(max),
        Err(_) => {
            found.add("page_size", "must not be negative");
            max
        }
    }
}

/// Creates the token of a position in a list.
pub(super) fn token(list: &str, place: &Place) -> String {
    let text = match place {
        Place::Schedule(key) | Place::Object(ObjectName::Owner(key) | ObjectName::Archive(key)) => {
            format!("s/{}/{}", key.namespace, key.name)
        }
        Place::Row(schedule, at, series) => format!("r/{schedule}/{}/{}", at.0, series_text(*series)),
        Place::Repair(namespace, None) => format!("f/{namespace}"),
        Place::Repair(namespace, Some(at)) => format!("f/{namespace}/{}/{}", at.depth, at.schedule),
        Place::Started(at, namespace) => format!("b/{}/{namespace}", at.0),
        Place::Run(run) => format!("c/{run}"),
        Place::Change(sequence) => format!("h/{sequence}"),
        Place::Object(ObjectName::Calendar(key)) => format!("k/{}/{}", key.namespace, key.name),
        Place::Object(ObjectName::Channel(key)) => format!("l/{}/{}", key.namespace, key.name),
        Place::Object(ObjectName::Pool(name)) => format!("p/{name}"),
        Place::Object(ObjectName::Namespace(name)) => format!("n/{name}"),
        Place::Object(ObjectName::Account(name) | ObjectName::Token(name, _)) => format!("a/{name}"),
        Place::Report { range: (from, to), schedule, before, summary } => {
            let before =
                before.map_or_else(String::new, |(at, series)| format!("/{}/{}", at.0, series_text(series)));
            let summary = summary.map_or_else(String::new, summary_text);
            format!("e/{}/{}/{schedule}{summary}{before}", from.0, to.0)
        }
    };
    let text = format!("{VERSION}/{:016x}/{text}", seal(list, &text));
    let mut token = String::with_capacity(text.len() * 2);
    for byte in text.bytes() {
        write!(token, "{byte:02x}").expect("writing to a string cannot fail");
    }
    token
}

/// Returns the position of a token; `None` for an empty one, which stands for the beginning.
pub(super) fn place(list: &str, token: &str, found: &mut Violations) -> Option<Place> {
    if token.is_empty() {
        return None;
    }
    let place = read(list, token);
    if place.is_none() {
        found.add_for("page_token", FOREIGN, INVALID_PAGE_TOKEN);
    }
    place
}

/// The refusal of a token whose place lies outside its list.
pub(super) fn foreign() -> Violations {
    Violations::one("page_token", FOREIGN, INVALID_PAGE_TOKEN)
}

fn read(list: &str, token: &str) -> Option<Place> {
    let digit = |digit: u8| if digit.is_ascii_uppercase() { None } else { char::from(digit).to_digit(16) };
    let byte = |pair: &[u8]| u8::try_from(digit(pair[0])? * 16 + digit(*pair.get(1)?)?).ok();
    let bytes: Option<Vec<u8>> = token.as_bytes().chunks(2).map(byte).collect();
    let text = String::from_utf8(bytes?).ok()?;
    let (sealed, text) = text.strip_prefix(VERSION)?.strip_prefix('/')?.split_once('/')?;
    if sealed != format!("{:016x}", seal(list, text)) {
        return None;
    }
    match text.split('/').collect::<Vec<_>>().as_slice() {
        ["s", namespace, name] => Some(Place::Schedule(ScheduleKey::new(*namespace, *name))),
        ["r", schedule, at, series] => {
            Some(Place::Row(ScheduleId(schedule.parse().ok()?), instant(at)?, read_series(series)?))
        }
        ["k", namespace, name] => {
            Some(Place::Object(ObjectName::Calendar(ScheduleKey::new(*namespace, *name))))
        }
        ["l", namespace, name] => {
            Some(Place::Object(ObjectName::Channel(ScheduleKey::new(*namespace, *name))))
        }
        ["p", name] => Some(Place::Object(ObjectName::Pool((*name).into()))),
        ["a", name] => Some(Place::Object(ObjectName::Account((*name).into()))),
        ["n", name] => Some(Place::Object(ObjectName::Namespace((*name).into()))),
        ["f", namespace] => Some(Place::Repair((*namespace).into(), None)),
        ["f", namespace, depth, schedule] => {
            let position =
                Position { depth: depth.parse().ok()?, schedule: ScheduleId(schedule.parse().ok()?) };
            Some(Place::Repair((*namespace).into(), Some(position)))
        }
        ["b", at, namespace] => Some(Place::Started(instant(at)?, (*namespace).into())),
        ["c", run] => Some(Place::Run(RunId(run.parse().ok()?))),
        ["h", sequence] => Some(Place::Change(sequence.parse().ok()?)),
        ["e", from, to, schedule, rest @ ..] => {
            let (summary, before) = match rest {
                ["s", head, has_discrepancy, repairable, before @ ..] => {
                    let head = ScheduleId(head.parse().ok()?);
                    let repairable =
                        if repairable.is_empty() { None } else { Some(read_repairable(repairable)?) };
                    (
                        Some(Summary { head, has_discrepancy: has_discrepancy.parse().ok()?, repairable }),
                        before,
                    )
                }
                before => (None, before),
            };
            let before = match before {
                [] => None,
                [at, series] => Some((instant(at)?, read_series(series)?)),
                _ => return None,
            };
            let (range, schedule) = ((instant(from)?, instant(to)?), ScheduleId(schedule.parse().ok()?));
            Some(Place::Report { range, schedule, before, summary })
        }
        _ => None,
    }
}

fn instant(text: &str) -> Option<UnixMillis> {
    text.parse().ok().map(UnixMillis)
}

fn summary_text(Summary { head, has_discrepancy, repairable }: Summary) -> String {
    let text =
        |it: Repairable| format!("{},{},{},{}", it.is_of_several, it.needs_range, it.first.0, it.last.0);
    format!("/s/{head}/{has_discrepancy}/{}", repairable.map(text).unwrap_or_default())
}

fn read_repairable(text: &str) -> Option<Repairable> {
    let mut parts = text.split(',');
    Some(Repairable {
        is_of_several: parts.next()?.parse().ok()?,
        needs_range: parts.next()?.parse().ok()?,
        first: instant(parts.next()?)?,
        last: instant(parts.next()?)?,
    })
}

fn series_text(series: Series) -> String {
    match series {
        Series::Timing => "0".to_owned(),
        Series::Manual => "1".to_owned(),
        Series::Backfill(id) => format!("b{id}"),
        Series::Repeat(id) => format!("r{id}"),
    }
}

fn read_series(text: &str) -> Option<Series> {
    match text {
        "0" => Some(Series::Timing),
        "1" => Some(Series::Manual),
        other => match other.strip_prefix('r') {
            Some(repeat) => Some(Series::Repeat(RunId(repeat.parse().ok()?))),
            None => Some(Series::Backfill(BackfillId(other.strip_prefix('b')?.parse().ok()?))),
        },
    }
}

/// Binds a token to its list. The seal is no secret, so a list checks that the place of a token lies within it.
fn seal(list: &str, text: &str) -> u64 {
    xxh3_64(format!("{list}\n{text}").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places() -> [Place; 14] {
        let range = (UnixMillis(-5), UnixMillis(7));
        let before = Some((UnixMillis(6), Series::Backfill(BackfillId(3))));
        [
            Place::Schedule(ScheduleKey::new("a", "b-c.d")),
            Place::Row(ScheduleId(7), UnixMillis(-5), Series::Manual),
            Place::Row(ScheduleId(7), UnixMillis(5), Series::Backfill(BackfillId(3))),
            Place::Row(ScheduleId(7), UnixMillis(5), Series::Repeat(RunId(3))),
            Place::Row(ScheduleId(7), UnixMillis(1_795_399_200_000), Series::Timing),
            Place::Run(RunId(u64::MAX)),
            Place::Change(u64::MAX),
            Place::Object(ObjectName::Calendar(ScheduleKey::new("a", "b"))),
            Place::Object(ObjectName::Pool("p".into())),
            Place::Object(ObjectName::Namespace("n".into())),
            Place::Object(ObjectName::Account("a".into())),
            Place::Report { range, schedule: ScheduleId(4), before: None, summary: None },
            Place::Report { range, schedule: ScheduleId(4), before, summary: None },
            Place::Report {
                range,
                schedule: ScheduleId(4),
                before,
                summary: Some(Summary { head: ScheduleId(2), has_discrepancy: true, repairable: None }),
            },
        ]
    }

    fn taken(list: &str, token: &str) -> (Option<Place>, usize) {
        let mut found = Violations::default();
        let place = place(list, token, &mut found);
        assert!(found.all().iter().all(|one| one.reason == INVALID_PAGE_TOKEN && one.field == "page_token"));
        (place, found.all().len())
    }

    #[test]
    fn a_token_leads_back_to_its_place() {
        for place in places() {
            assert_eq!(taken("list", &token("list", &place)), (Some(place), 0));
        }
        assert_eq!(taken("list", ""), (None, 0));
    }

    #[test]
    fn other_texts_are_refused() {
        let good = token("list", &places()[0]);
        assert_eq!(taken("another list", &good), (None, 1));
        let mut others =
            vec!["x".to_owned(), "00".into(), good.to_uppercase(), format!("{good}0"), "é".into()];
        for cut in 1..good.len() {
            others.push(good[..cut].to_owned());
            let mut bent = good.clone().into_bytes();
            bent[cut] = if bent[cut] == b'0' { b'1' } else { b'0' };
            others.push(String::from_utf8(bent).unwrap());
        }
        for other in others {
            assert_eq!(taken("list", &other), (None, 1), "PAGING-1: {other}");
        }
    }

    #[test]
    fn sizes_have_a_default_and_a_limit() {
        let mut found = Violations::default();
        assert_eq!([0, 5, 5000].map(|asked| size(asked, 1000, &mut found)), [100, 5, 1000]);
        assert_eq!(size(0, 10, &mut found), 10);
        assert!(found.all().is_empty());
        size(-1, 10, &mut found);
        assert_eq!(found.all().len(), 1);
    }
}
