//! The question *does every run matter?* It is asked for the undecided periods of a schedule that does not state what it owes.
//!
//! - UNDECIDED-2: each step answers for one schedule, and none is the primary one. Only a person knows what a job does.

use std::collections::BTreeMap;

use belfry_core::coverage::{PeriodKind, Window};
use belfry_core::{Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_schedule::each::declared;
use pb::step::Action;

use crate::doubts::{DoubtedWork, warning_of};
use crate::items::listed;
use crate::names::{self, short};
use crate::steps;
use crate::words::{counted, time};

/// The question, without its mark.
pub(crate) const QUESTION: &str = "Does every run matter";

/// The way in which a period has become undecided.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Fate {
    Unfinished,
    Doubted,
    Restored,
    Untold,
    Merged,
    Cancelled,
    Paused,
}

impl Fate {
    fn of(schedule: &Schedule, periods: Window, kind: PeriodKind) -> Self {
        match kind {
            PeriodKind::Done => Self::Merged,
            PeriodKind::Cancelled => Self::Cancelled,
            PeriodKind::Paused => Self::Paused,
            _ if schedule.coverage().is_some_and(|it| it.restored_in(periods).next().is_some()) => {
                Self::Restored
            }
            _ if kind.is_possibly_done() => Self::Untold,
            _ if schedule.has_open_doubt(periods) => Self::Doubted,
            _not_done => Self::Unfinished,
        }
    }

    fn words(self) -> &'static str {
        match self {
            Self::Unfinished => "left unfinished before a later success",
            Self::Doubted => "left in doubt before a later success",
            Self::Restored => "left in doubt by the restore",
            Self::Untold => "left in doubt, without details",
            Self::Merged => "merged into a later run",
            Self::Cancelled => "merged into a cancelled run, and never ran",
            Self::Paused => "skipped in a pause",
        }
    }
}

/// The undecided periods of one schedule or item.
#[derive(Clone, Debug)]
pub(crate) struct Undecided {
    schedule: String,
    counts: BTreeMap<Fate, u64>,
    /// Number of the periods that have had no attempt. A repair gives adjoining ones one run (REPAIR-4).
    missed: u64,
    /// The schedules that have skipped the paused periods, too, as a list. An answer settles theirs with these.
    followers: String,
    /// The nominal times of the first and the last paused period. A backfill refuses a range with time in doubt.
    paused: Option<(UnixMillis, UnixMillis)>,
    /// The steps that record the oldest periods in doubt as done, or run them. A plain repair leaves those out.
    of_doubt: Option<[pb::Step; 2]>,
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
                counts: BTreeMap::new(),
                missed: 0,
                followers: String::new(),
                paused: None,
                of_doubt: None,
                may_be_more: false,
                first: if is_folded { periods.start.next() } else { periods.first },
                last: periods.end,
            });
            let fate = Fate::of(schedule, periods.window(), kind);
            *sum.counts.entry(fate).or_default() += u64::from(periods.count);
            if fate == Fate::Doubted && sum.of_doubt.is_none() {
                let doubted = DoubtedWork::between(state, schedule, periods.first, periods.end);
                // The names would cost each of 10 000 items a walk through all items downstream.
                let has_dependents = state.dependents(state.declared(schedule.id)).next().is_some();
                let others =
                    if has_dependents { warning_of("the schedules downstream") } else { String::new() };
                sum.of_doubt = doubted.first().map(|work| work.steps(schedule, &others));
            }
            sum.missed += u64::from(if kind == PeriodKind::Missed { periods.count } else { 0 });
            if kind == PeriodKind::Paused {
                sum.paused = Some((sum.paused.map_or(periods.first, |(first, _)| first), periods.end));
            }
            if kind == PeriodKind::Paused && sum.followers.is_empty() {
                let downstream = state.downstream(state.declared(schedule.id));
                sum.followers =
                    listed(downstream.iter().filter_map(|id| Some(&*state.schedule(*id)?.key.name)));
            }
            sum.may_be_more |= is_folded;
            sum.last = periods.end;
        }
        sum
    }

    /// The fate of the periods, as a clause: `since 02:00, 3 periods were merged into later runs`.
    pub(crate) fn clause(&self) -> String {
        let least = if self.may_be_more { "at least " } else { "" };
        let all: Vec<_> = (self.counts.iter())
            .map(|(fate, count)| {
                format!("{least}{} {}", counted(*count, "period was", "periods were"), fate.words())
            })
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
        let also = match &*self.followers {
            "" => String::new(),
            names => format!(", and the paused ones also in {names}"),
        };
        let mut all = vec![
            answer(
                Action::OweEach,
                "each",
                "If every run matters, as for invoices, leave these periods to a repair",
            ),
            answer(
                Action::OweLatest,
                "latest",
                &format!("If the newest run is enough, as for a backup, give them up{also}"),
            ),
        ];
        let has = |fate| self.counts.contains_key(&fate);
        if has(Fate::Unfinished) {
            let command = steps::repair_within(&self.schedule, range, "").command;
            let sharing = if self.missed > 1 {
                " (missed ones share a run, and are then asked about as merged)"
            } else {
                ""
            };
            all.push(steps::advice(format!("Or run only those that were left unfinished{sharing}"), command));
        }
        if let Some([record, run]) = &self.of_doubt {
            all.push(steps::advice(
                format!("Or settle only the work in doubt. {}", record.text),
                record.command.clone(),
            ));
            all.push(steps::advice("Or, if it was not done, run it again", run.command.clone()));
        }
        if has(Fate::Restored) {
            let name = short(&self.schedule);
            all.extend([steps::repair_restored(&name), steps::record_restored_as_done(&name)]);
        }
        if has(Fate::Untold) {
            let command = steps::check_possibly_done(&self.schedule, range).command;
            all.push(steps::advice("Or check which of that work was done, and run only the rest", command));
        }
        if let Some(paused) = self.paused {
            all.push(steps::advice(
                "Or run only those of the pause",
                steps::backfill(&self.schedule, paused, ""),
            ));
        }
        all.push(steps::dismiss(
            &self.schedule,
            range,
            format!(
                "Or, if they are done or not needed, dismiss only these periods{also}, and be asked again"
            ),
        ));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn undecided(fate: Fate, missed: u64) -> Undecided {
        Undecided {
            schedule: "namespaces/default/schedules/pay".into(),
            counts: [(fate, 3)].into(),
            missed,
            followers: String::new(),
            paused: None,
            of_doubt: None,
            may_be_more: false,
            first: UnixMillis(1000),
            last: UnixMillis(3000),
        }
    }

    fn repairs_of(fate: Fate, missed: u64) -> Vec<pb::Step> {
        undecided(fate, missed)
            .steps()
            .into_iter()
            .filter(|step| step.command.starts_with("belfry repair"))
            .collect()
    }

    #[test]
    fn restored_periods_get_the_steps_of_a_restore_and_no_plain_repair() {
        let [run, record] = &repairs_of(Fate::Restored, 0)[..] else { panic!("there are two steps") };
        assert!(run.command.contains("--restored --from") && record.command.contains("--restored --done"));
    }

    #[test]
    fn time_without_details_gets_no_repair_that_would_leave_it_out() {
        assert_eq!(repairs_of(Fate::Untold, 0), []);
    }

    #[test]
    fn the_backfill_of_a_pause_leaves_out_older_time_in_doubt() {
        let paused = Some((UnixMillis(2000), UnixMillis(3000)));
        let steps = Undecided { paused, ..undecided(Fate::Untold, 0) }.steps();
        let backfill = steps.iter().find(|step| step.text.contains("those of the pause")).unwrap();
        assert!(backfill.command.contains("--from 1970-01-01T00:00:02Z"), "{}", backfill.command);
    }

    #[test]
    fn the_repair_says_that_missed_periods_share_a_run() {
        assert!(repairs_of(Fate::Unfinished, 3)[0].text.contains("share a run"));
        assert!(!repairs_of(Fate::Unfinished, 0)[0].text.contains("share a run"));
    }
}
