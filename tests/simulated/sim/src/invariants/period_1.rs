//! Checks PERIOD-1: no period is worked twice unless a person says so. It is checked whenever an attempt does its work.

use belfry_core::UnixMillis;
use belfry_core::coverage::Window;

use super::{since_epoch, span};
use crate::record::Record;
use crate::witness::{AfterLoss, Attempt, Page, Witness};

/// Checks the window of an attempt that has just done its work.
pub fn worked(record: &Record, schedule: &str, token: u64) {
    let mut record = record.lock();
    let page = &record.witness.pages[schedule];
    let Attempt { run, window, .. } = &page.attempts[&token];
    let said = format!("{run} works {} with token {token}", span(*window));
    let doubled = doubled(&record.witness, page, *window);
    record.trace_at(None, &said);
    if let Some(doubled) = doubled {
        record.violation("PERIOD-1", &doubled);
    }
}

/// Describes a moment of a window that was worked more often than people allowed.
fn doubled(witness: &Witness, page: &Page, window: Window) -> Option<String> {
    let works = page.attempts.iter().map(|(token, attempt)| (*token, attempt));
    let works: Vec<_> =
        works.filter(|(_, work)| work.has_worked && !work.window.within(window).is_empty()).collect();
    // The counts change only at the ends of windows.
    let windows = works.iter().map(|(_, work)| &work.window).chain(&page.again);
    let moments = windows.flat_map(|window| [window.start, window.end]);
    moments.filter(|at| window.has(*at)).find_map(|at| {
        let works: Vec<_> = works.iter().copied().filter(|(_, work)| work.window.has(at)).collect();
        let counts = |(token, work): &&(u64, &Attempt)| {
            !may_be_done_again(witness, page, *token, &works)
                && !is_beyond_the_snapshot(witness, page, (*token, work), at, &works)
        };
        let allowed = 1 + page.again.iter().filter(|again| again.has(at)).count();
        (works.iter().filter(counts).count() > allowed).then(|| {
            let by: Vec<_> =
                works.iter().map(|(token, work)| format!("{} (token {token})", work.run)).collect();
            format!("{} may be worked {allowed} times, and was by {}", since_epoch(at), by.join(", "))
        })
    })
}

/// Returns true if an attempt was lost, and a policy lets one of the later `works` repeat it.
fn may_be_done_again(witness: &Witness, page: &Page, token: u64, works: &[(u64, &Attempt)]) -> bool {
    let mut later = works.iter().filter(|(other, _)| *other > token);
    witness.lost.contains(&token)
        && match page.after_loss {
            AfterLoss::Nothing => false,
            AfterLoss::NextRun => later.any(|(_, work)| !work.is_remedy),
            AfterLoss::AnyRun => later.next().is_some(),
        }
}

/// Returns true if the former cluster did the work of a moment in a way that its snapshot could not foresee.
fn is_beyond_the_snapshot(
    witness: &Witness,
    page: &Page,
    (token, work): (u64, &Attempt),
    at: UnixMillis,
    works: &[(u64, &Attempt)],
) -> bool {
    let (Some(saved_at), Some(restored_at)) = (witness.saved_at, witness.restored_at) else { return false };
    let is_history = at <= page.created_at;
    // An edit or a trigger hands out time that the timing of the snapshot gives to its first run after the restore.
    let is_in_first_window = works.iter().any(|(_, other)| other.window.has(restored_at.next()));
    let was_moved = page.moved_at >= saved_at && is_in_first_window;
    let follows_a_running_run = page.in_snapshot.iter().any(|(held, window)| *held < token && window.has(at));
    witness.is_forgotten(token, work) && (is_history || was_moved || follows_a_running_run)
}
