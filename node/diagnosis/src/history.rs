//! Warns if another limit of retention overrules the `--keep-for` or `--keep-count` of a schedule.

use std::time::Duration;

use belfry_core::definition::History;
use belfry_core::retention::Retention;
use belfry_timing::format_duration;

const DAY: u64 = 24 * 3600;

/// The warning for a schedule that makes a row about every `interval`. `interval` is `None` if it runs only by hand.
pub fn overruled(history: History, keep: &Retention, interval: Option<Duration>) -> Option<String> {
    let rows_within = |age: Duration| Some(age.as_millis().checked_div(interval?.as_millis())? as u64);
    let time_of =
        |rows: u64| rounded(interval.unwrap_or_default().saturating_mul(rows.try_into().unwrap_or(u32::MAX)));
    let archive = "or export an archive with `belfry archive export`";
    let wanted = [history.keep_count.map(u64::from), history.keep_for.and_then(rows_within)];
    match (history.keep_for, history.keep_count) {
        _ if wanted.into_iter().flatten().min().is_some_and(|rows| rows > keep.rows_max as u64) => {
            Some(format!(
                "its history is overruled: the whole cluster keeps {} rows (retention.rows_max). Keep less, {archive}",
                keep.rows_max
            ))
        }
        (Some(age), count) => {
            let (rows, max) = (rows_within(age)?, keep.count_max(history));
            // With both flags, warn only if the rows of `--keep-count` cover less than half of `--keep-for`.
            (rows > max * if count.is_some() { 2 } else { 1 }).then(|| {
                format!(
                    "--keep-for {} is overruled: the schedule keeps {max} rows, which is about {}. Add --keep-count {rows}, {archive}",
                    format_duration(age),
                    time_of(max)
                )
            })
        }
        (None, Some(count)) => {
            let kept = rows_within(keep.rows_for)?.max(keep.count_min(history));
            (kept < count.into()).then(|| {
                format!(
                    "--keep-count {count} is overruled: rows are kept for {}, which leaves about {kept}. Add --keep-for {}, {archive}",
                    format_duration(keep.rows_for),
                    time_of(u64::from(count) + 1)
                )
            })
        }
        (None, None) => None,
    }
}

/// A duration in whole days, hours or minutes.
fn rounded(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let unit = [DAY, 3600, 60].into_iter().find(|unit| seconds >= 2 * unit).unwrap_or(1);
    format_duration(Duration::from_secs(seconds / unit * unit))
}

#[cfg(test)]
mod tests {
    use belfry_core::quota::Quota;

    use super::*;

    fn warning(days: Option<u64>, keep_count: Option<u32>, interval: u64) -> String {
        let keep = Retention {
            rows_for: Duration::from_secs(30 * DAY),
            rows_per_schedule_min: 50,
            rows_per_schedule_max: 1000,
            rows_max: 1_000_000,
            reports_bytes_max: 0,
            answers_for: Duration::ZERO,
            changes_for: Duration::ZERO,
            changes_bytes_max: 0,
            quota: Quota::NONE,
            gives_way: true,
        };
        let history = History { keep_for: days.map(|days| Duration::from_secs(days * DAY)), keep_count };
        overruled(history, &keep, Some(Duration::from_secs(interval))).unwrap_or_default()
    }

    #[test]
    fn a_setting_that_cannot_hold_names_the_one_to_add() {
        assert!(warning(Some(366), None, 3600).contains("about 41d. Add --keep-count 8784"));
        assert!(warning(Some(366), Some(100), 3600).contains("keeps 100 rows, which is about 4d"));
        assert!(warning(None, Some(365), DAY).contains("leaves about 50. Add --keep-for 366d"));
        assert!(warning(Some(366), Some(5_000_000), 1).contains("retention.rows_max"));
    }

    #[test]
    fn a_setting_that_holds_has_no_warning() {
        let holding =
            [(Some(366), None, DAY), (None, Some(40), DAY), (Some(366), Some(8784), 3600), (None, None, 1)];
        assert_eq!(holding.map(|(days, count, interval)| warning(days, count, interval)), [""; 4]);
    }
}
