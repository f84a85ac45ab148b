//! Puts the signs of work into words, and gives the two answers to each doubt: the work was done, or it should run.

use belfry_core::coverage::{PeriodKind, Window, WorkSign};
use belfry_core::run::Ending;
use belfry_core::{Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;

use crate::words::{clipped, time};
use crate::{downstream, items, names, steps};

/// Adjoining owed periods, or a failed trigger, whose work may be done.
pub(crate) struct DoubtedWork {
    /// The first and the last instant. No other owed period lies between them, so one command can record them all as done.
    instants: (UnixMillis, UnixMillis),
    /// The sign as a clause, such as "its attempt was killed".
    pub(crate) sign: String,
}

impl DoubtedWork {
    /// The work in doubt from one instant to another, oldest first.
    pub(crate) fn between(
        state: &State,
        schedule: &Schedule,
        first: UnixMillis,
        last: UnixMillis,
    ) -> Vec<Self> {
        if schedule.coverage().is_none_or(|coverage| coverage.doubts.is_empty()) {
            return Vec::new();
        }
        let (periods, range) = (state.periods_alone(schedule.id), Window::of_range(first, last.next()));
        // A plan with a verdict is about an UNKNOWN period, too.
        let owed =
            periods.parts(Window::ALL, |kind| kind.is_failed_or_missed() || kind == PeriodKind::Unknown);
        let doubted = owed.into_iter().flat_map(|window| schedule.doubted_parts(window));
        let of_periods = doubted.filter_map(|(part, sign)| {
            let mut spans = periods.ending_in(part.within(range));
            let oldest = spans.next()?;
            Some(((oldest.first, spans.next_back().unwrap_or(oldest).end), sign))
        });
        let trigger = state.failed_trigger(schedule).filter(|run| range.has(run.nominal_at));
        let of_trigger = trigger.into_iter().flat_map(|run| schedule.doubted_parts(run.window()));
        let all = of_periods.chain(of_trigger.map(|(at, sign)| ((at.end, at.end), sign)));
        all.map(|(instants, sign)| Self { instants, sign: in_words(state, schedule, sign) }).collect()
    }

    /// The step that records the work as done, and the one that runs it. `others` is the [`warning`].
    pub(crate) fn steps(&self, schedule: &Schedule, others: &str) -> [pb::Step; 2] {
        let (name, (first, last)) = (names::schedule_name(&schedule.key), self.instants);
        let span = if first == last { time(first) } else { format!("{} to {}", time(first), time(last)) };
        let narrow = if first == last { "" } else { " If only a part was done, narrow the range." };
        let text = format!(
            "Check the work of {} for {span}: {}.{others}{narrow} If it was done, record that",
            schedule.key.name, self.sign
        );
        [steps::record_done(&name, self.instants, text), steps::repair_possibly_done(&name, self.instants)]
    }
}

/// A sentence on the downstream schedules with open doubts, because the consent takes their work, too. Empty if there are none.
pub(crate) fn warning(state: &State, schedule: &Schedule) -> String {
    // A doubt about excused time matters only once that is owed.
    let has_work = |it: &Schedule| state.has_owed_time(it.id) || state.failed_trigger(it).is_some();
    let has_doubts = |declared: &&Schedule| {
        let mut all = state.items_under(declared).chain([*declared]);
        all.any(|it| it.has_open_doubt(Window::ALL) && has_work(it))
    };
    let all = downstream::of(state, [schedule.id]);
    let others = items::listed(all.into_iter().filter(has_doubts).map(|it| it.key.name.as_str()));
    if others.is_empty() { others } else { warning_of(&others) }
}

/// The [`warning`] about some schedules.
pub(crate) fn warning_of(others: &str) -> String {
    format!(" A rerun can also run work of {others} that may be done, so check and record that first.")
}

fn in_words(state: &State, schedule: &Schedule, sign: WorkSign) -> String {
    match sign {
        WorkSign::Unanswered => "its attempt left no sure result".to_owned(),
        WorkSign::Killed => "its attempt was killed".to_owned(),
        WorkSign::Restored => "the cluster may have run it before its restore".to_owned(),
        WorkSign::Retired(at) => {
            format!(
                "no process declared it until {}, so a release may have moved its work elsewhere",
                time(at)
            )
        }
        WorkSign::Merged(at) => {
            format!("the run of {} covered it, which counts only if the job reads its window", time(at))
        }
        WorkSign::Moved(at) => {
            format!(
                "an edit has given the period of {} two instants, and only a job that reads its window needs both runs",
                time(at)
            )
        }
        WorkSign::Triggered(at) => {
            let rows = state.rows_from(schedule.id, at).take_while(|run| run.nominal_at == at);
            let run =
                rows.filter(|run| run.window().is_empty() && run.attempt.0 > 0).max_by_key(|run| run.id);
            let actor = run.map(|run| clipped(&run.rare.actor)).filter(|actor| !actor.is_empty());
            let result = match run.and_then(|run| run.state.ending()) {
                Some(Ending::Succeeded) => ", and it succeeded",
                Some(_) => ", and it broke off",
                None => "",
            };
            format!(
                "{} ran the job once by hand at {}{result}",
                actor.as_deref().unwrap_or("a person"),
                time(run.map_or(at, |run| run.created_at)),
            )
        }
    }
}
