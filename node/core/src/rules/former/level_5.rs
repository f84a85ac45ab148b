//! Endings as feature levels 1 to 5 count them: in the order of their reports.

use crate::data::feature::Feature;
use crate::data::ids::{RunId, UnixMillis};
use crate::data::run::{Ending, RunState, Trigger};
use crate::data::schedule::LastRun;
use crate::data::stored::BlockId;
use crate::rules::Step;
use crate::rules::attempts::{add, ended_by, failed_at};

impl Step<'_> {
    /// Counts the ending of a run as the newest one, and pauses its schedule after too many failures.
    pub(super) fn count_ending_by_report(&mut self, id: RunId) {
        let run = &self.state.runs[&id];
        let RunState::Ended { ending, at, .. } = run.state else { return };
        let schedule = run.schedule;

        if let Trigger::Backfill(backfill) = run.trigger {
            self.count_backfilled(backfill, &ending);
        }
        let counts_failures = self.state.has(Feature::RunCounts);
        self.state.touch(BlockId::of_schedule(schedule));
        let counters = &mut self.state.slot_mut(schedule).schedule.counters;
        add(counters, (id, at), ending, |_| true);
        match ending {
            Ending::Succeeded => {
                counters.consecutive_failures = 0;
                self.state.note_success(id);
            }
            Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_) => {
                if counts_failures {
                    counters.consecutive_failures = counters.consecutive_failures.saturating_add(1);
                }
                self.pause_until_6(id, ending);
            }
            Ending::Skipped(_) | Ending::Merged { .. } | Ending::Expired | Ending::Cancelled(_) => {}
        }
    }

    /// Counts the true ending of a run that became UNKNOWN at `since`. Every run that ended since then counts as newer.
    pub(super) fn recount_by_report(&mut self, id: RunId, since: UnixMillis) {
        if !self.state.has(Feature::RunCounts) {
            // Feature level 1 takes no note of the runs that ended in between.
            return self.count_ending_by_report(id);
        }
        let run = &self.state.runs[&id];
        let RunState::Ended { ending, at, .. } = run.state else { return };
        let schedule = run.schedule;
        if let Trigger::Backfill(backfill) = run.trigger {
            self.count_backfilled(backfill, &ending);
        }
        let was_known = |last: LastRun| last.get().is_some_and(|(run, _)| run == id) || ended_by(last, since);
        let counters = &self.state.slots[&schedule].schedule.counters;
        let failures = counters.consecutive_failures;
        let in_a_row = match ending {
            _ if !was_known(counters.last_success) => failures,
            Ending::Succeeded if was_known(counters.last_failure) => 0,
            Ending::Succeeded => {
                let newer = self.state.rows(schedule).filter_map(failed_at).filter(|at| *at > since).count();
                failures.min(u32::try_from(newer).unwrap_or(u32::MAX))
            }
            Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_) => failures,
            Ending::Skipped(_) | Ending::Merged { .. } | Ending::Expired | Ending::Cancelled(_) => {
                failures.saturating_sub(1)
            }
        };
        let counters = &mut self.state.slot_mut(schedule).schedule.counters;
        counters.consecutive_failures = in_a_row;
        add(counters, (id, at), ending, was_known);
        if ending == Ending::Succeeded {
            self.state.note_success(id);
        }
    }
}
