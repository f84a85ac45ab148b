//! EACH-4: each item is worked once for each instant, with its own item and on its own executor. The witness judges that.
//! EACH-3, the limit of a rolling schedule, is judged by the rows.

use belfry_core::UnixMillis;
use belfry_core::coverage::Window;
use belfry_sdk::executor::RunContext;

use super::{Invariant, Look, Say, since_epoch, span};
use crate::record::Record;

/// The `--each-max` of the schedule with a list.
pub const RUNNING_MAX: u32 = 2;

/// Checks the item of an attempt that starts on a host.
pub fn starts(record: &Record, run: &RunContext, host: &str) {
    let named = run.run.schedule().split_once('@');
    let is_elsewhere = named.is_some_and(|(group, item)| group == "roster" && item != host);
    if run.item.as_deref() != named.map(|(_, item)| item) || is_elsewhere {
        record.violation("EACH-4", format!("{} starts on {host} with the item {:?}", run.run, run.item));
    }
}

/// Checks that the work of an item covers its time from its creation to `until`, without a gap and without an overlap.
pub fn worked(record: &Record, item: &str, created_at: UnixMillis, until: UnixMillis) {
    let mut windows: Vec<Window> = {
        let record = record.lock();
        let works = record.witness.pages[item].attempts.values().filter(|attempt| attempt.has_worked);
        works.map(|work| work.window).filter(|window| !window.is_empty() && window.end > created_at).collect()
    };
    windows.sort_by_key(|window| window.start);
    // Checks EACH-8: a name that has returned begins before its creation.
    let mut reached = windows.first().map_or(created_at, |first| first.start.min(created_at));
    for window in windows.into_iter().take_while(|window| window.start < until) {
        if window.start != reached {
            let after = since_epoch(reached);
            return record.violation(
                "EACH-4",
                format!("{item} was worked up to {after}, and then for {}", span(window)),
            );
        }
        reached = window.end;
    }
    if reached < until {
        return record.violation("EACH-4", format!("{item} was worked only up to {}", since_epoch(reached)));
    }
    record.count("item_worked_once");
}

/// The runs of each schedule with a limit.
pub(super) struct Rolling;

impl Invariant for Rolling {
    fn look(&mut self, look: &mut Look<'_>, say: &mut Say<'_>) {
        for group in look.state.groups().filter(|group| !group.definition.has_roster()) {
            let items = look.state.items_of(&group.key).chain(look.state.removed_items_of(&group.key));
            let running: usize = items.map(|item| look.state.active_counts(item.id).1).sum();
            if running > RUNNING_MAX as usize {
                say("EACH-3", format!("{running} items of {} are running", group.key));
            }
        }
    }
}
