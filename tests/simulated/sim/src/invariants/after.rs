//! Checks AFTER-1: no run begins before what it waits for is done. It is checked whenever user code starts.
//! Checks AFTER-2: no waiting run is forgotten. After the faults, remedies lead each link of the chain to work all of its time.
//!
//! The witness judges both. Each replica also checks that it offers every run that its guard releases.

use belfry_core::UnixMillis;
use belfry_core::coverage::Window;
use belfry_sdk::executor::RunContext;

use super::period_2::first_gap;
use super::span;
use crate::record::Record;
use crate::witness::Page;

/// The start of the names of the chain's schedules.
pub const PREFIX: &str = "namespaces/chains/schedules/";

/// The schedules in the order of their creation: name, own period in seconds, and `after`. Only `head` changes its period.
pub const CHAIN: [(&str, Option<u64>, &[&str]); 6] = [
    ("head", Some(4), &[]),
    ("rates", Some(3), &[]),
    ("load", None, &["head"]),
    ("join", None, &["load", "rates"]),
    ("daily", Some(7), &["rates"]),
    ("tidy", None, &["head:ended"]),
];

/// The choices of the chain's operator.
#[derive(Default)]
pub struct Chain {
    /// The schedules owe only their latest period.
    pub is_lenient: bool,
    /// Time that a pause may have excused. `rates` is never paused.
    pub paused: Vec<Window>,
}

/// Checks an attempt that starts. A trigger has no window, and passes the guard.
pub fn starts(record: &Record, run: &RunContext) {
    let own = Window::new(UnixMillis(run.window_start.0), UnixMillis(run.nominal_time.0));
    let name = run.run.to_string();
    let link = CHAIN.iter().find(|(link, ..)| name.starts_with(&format!("{PREFIX}{link}/")));
    let Some((_, _, after)) = link else { return };
    if own.is_empty() {
        return;
    }
    for (other, ..) in CHAIN.iter().filter(|(other, ..)| after.contains(other)) {
        let mut record = record.lock();
        let (page, chain) = (&record.witness.pages[&format!("{PREFIX}{other}")], &record.witness.chain);
        let (newest, paused) = match *other {
            "rates" => (UnixMillis(own.end.0 - own.end.0.rem_euclid(3_000)), &[][..]),
            _timing_upstream => (own.end, &chain.paused[..]),
        };
        let start = own.start.min(UnixMillis(newest.0 - 1)).max(page.created_at);
        let mut done: Vec<_> = worked(page).collect();
        if chain.is_lenient {
            // Any work since that instant will do, and a pause sends the guard further back.
            done.iter_mut().for_each(|window| window.start = start);
            done.extend(
                paused.iter().map(|window| Window::new(start, window.end)).filter(|it| it.has(newest)),
            );
        }
        done.extend(paused);
        match first_gap(Window::new(start, newest), done) {
            Some(gap) => record
                .violation("AFTER-1", &format!("{name} starts, and {other} has not worked {}", span(gap))),
            None => *record.counts.entry("started_after").or_default() += 1,
        }
    }
}

/// Describes the first time up to `until` that a link has not worked.
pub fn not_worked(record: &Record, until: UnixMillis) -> Option<String> {
    let record = record.lock();
    CHAIN.iter().find_map(|(link, ..)| {
        let page = &record.witness.pages[&format!("{PREFIX}{link}")];
        let gap = first_gap(Window::new(page.created_at, until), worked(page).collect())?;
        Some(format!("{link} has not worked {}", span(gap)))
    })
}

fn worked(page: &Page) -> impl Iterator<Item = Window> {
    page.attempts.values().filter(|attempt| attempt.has_worked).map(|attempt| attempt.window)
}
