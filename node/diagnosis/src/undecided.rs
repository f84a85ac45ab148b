//! The question *does every run matter?* It is asked for the undecided periods of a schedule that does not state what it owes.
//!
//! - UNDECIDED-2: each step answers for one schedule, and none is the primary one. Only a person knows what a job does.

use belfry_core::coverage::{PeriodKind, Window};
use belfry_core::{Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_schedule::each::declared;
use pb::step::Action;

use crate::names::{self, short};
use crate::steps;
use crate::words::{counted, time};

/// The question, without its mark.
pub(crate) const QUESTION: &str = "Does every run matter";

/// The undecided periods of one schedule or item.
#[derive(Clone, Debug)]
pub(crate) struct Undecided {
    schedule: String,
    /// Number of the periods that failed or were missed, that were merged, and that were paused.
    counts: [u64; 3],
    /// True if the details of older periods were given up.
    may_be_more: bool,
    pub(crate) first: UnixMillis,
    pub(crate) last: UnixMillis,
}

impl Undecided {
    /// Sums up the undecided periods whose nominal times lie in a window, without those that a repair is about to run.
    pub(crate) fn of(state: &State, schedule: &Schedule, window: Window) -> Option<Self> {
        let mut sum: Option<Self> = None;
        for (periods, kind) in state.undecided(schedule.id) {
            let Some(periods) = periods.ending_in(window) else { continue };
            if state.will_repair_all(schedule, periods.window()) {
                continue;
            }
            let is_folded = !periods.kind.has_periods();
            let sum = sum.get_or_insert_with(|| Self {
                schedule: names::schedule_name(&schedule.key),
                counts: [0; 3],
                may_be_more: false,
                first: if is_folded { periods.start.next() } else { periods.first },
                last: periods.end,
            });
            let place = match kind {
                PeriodKind::Done | PeriodKind::Cancelled => 1,
                PeriodKind::Paused => 2,
                _not_done => 0,
            };
            sum.counts[place] += u64::from(periods.count);
            sum.may_be_more |= is_folded;
            sum.last = periods.end;
        }
        sum
    }

    /// The fate of the periods, as a clause: `since 02:00, 3 periods were merged into later runs`.
    pub(crate) fn clause(&self) -> String {
        let least = if self.may_be_more { "at least " } else { "" };
        let fates =
            ["left unfinished before a later success", "merged into a later run", "skipped in a pause"];
        let all = self.counts.into_iter().zip(fates).filter(|(count, _)| *count > 0);
        let all: Vec<_> = all
            .map(|(count, fate)| format!("{least}{} {fate}", counted(count, "period was", "periods were")))
            .collect();
        format!("since {}, {}", time(self.first), all.join(", and "))
    }

    /// The two answers, and the ways to settle only these periods (UNDECIDED-2). An item has the definition of its group.
    pub(crate) fn steps(&self) -> Vec<pb::Step> {
        let answer = |action, owes: &str, text: &str| {
            let schedule = declared(&self.schedule);
            let text = format!("{text} (in a file: `liveness: {{owes: {owes}}}`)");
            steps::act(
                action,
                schedule,
                text,
                format!("belfry schedule set {} --owes {owes}", short(schedule)),
            )
        };
        let range = (self.first, self.last);
        let mut all = vec![
            answer(
                Action::OweEach,
                "each",
                "If every run matters, as for invoices, leave these periods to a repair",
            ),
            answer(Action::OweLatest, "latest", "If the newest run is enough, as for a backup, give them up"),
        ];
        if self.counts[0] > 0 {
            let command = steps::repair_within(&self.schedule, range, "").command;
            all.push(steps::advice("Or run only those that were left unfinished", command));
        }
        if self.counts[2] > 0 {
            all.push(steps::advice(
                "Or run only those of the pause",
                steps::backfill(&self.schedule, range, ""),
            ));
        }
        all.push(steps::dismiss(&self.schedule, range, "Or give up only these periods, and be asked again"));
        all
    }
}
