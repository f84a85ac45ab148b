//! BACKFILL-1: a completed backfill has made the rows of its range, one for each period at most. If it runs everything
//! once more, it leaves out only instants whose time another run held. Otherwise it runs the skipped periods and the
//! instants before the creation, unless another run has made up for them.

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::backfill::{Backfill, BackfillMode, BackfillState};
use belfry_core::coverage::Window;
use belfry_core::run::{Ending, Reason, Trigger};
use belfry_core::{BackfillId, Run, RunId, Schedule, ScheduleId, State, UnixMillis};

use super::ledger_1::Beat;
use super::{since_epoch, span};

/// The order of backfills and the ends of runs. Times would not tell, because the clocks of leaders differ.
#[derive(Default)]
pub(super) struct Order {
    /// The newest log index that was looked at.
    index: u64,
    /// For each backfill, the index of the last look before its creation.
    created_after: BTreeMap<BackfillId, u64>,
    /// For each run that is over for good, the index of the first look that saw it so.
    ended_by: BTreeMap<RunId, u64>,
}

impl Order {
    pub(super) fn look(&mut self, index: u64, state: &State) {
        if index <= self.index {
            return;
        }
        for (backfill, _) in all(state) {
            self.created_after.entry(backfill.id).or_insert(self.index);
        }
        for run in state.runs_from(RunId::default()) {
            if run.state.ending().is_some() && !run.state.is_unknown() {
                self.ended_by.entry(run.id).or_insert(index);
            }
        }
        self.index = index;
    }

    fn is_over_before(&self, run: &Run, backfill: &Backfill) -> bool {
        let order = self.ended_by.get(&run.id).zip(self.created_after.get(&backfill.id));
        order.is_some_and(|(ended_by, created_after)| ended_by <= created_after)
    }
}

/// Reports completed backfills that have made wrong rows.
pub(super) fn wrong(order: &Order, state: &State) -> Vec<String> {
    let mut wrong = Vec::new();
    for (backfill, schedule) in completed(state) {
        let (made, others): (Vec<_>, Vec<_>) =
            state.rows(schedule.id).partition(|run| run.trigger == Trigger::Backfill(backfill.id));
        let range = Window::of_range(backfill.from_at, backfill.until_at);
        let of = format!("{} of {} ({:?}, {})", backfill.id, schedule.key, backfill.mode, span(range));
        let instants: BTreeSet<_> =
            made.iter().map(|run| run.nominal_at).filter(|at| range.has(*at)).collect();
        if instants.len() != made.len() || made.len() as u64 != backfill.counts.created {
            wrong.push(format!(
                "{of} has {} rows for {instants:?}, and says {:?}",
                made.len(),
                backfill.counts
            ));
        }
        let (wanted, may_be) = wanted(order, backfill, schedule, &others);
        for at in wanted.difference(&instants) {
            wrong.push(format!("{of} has left out {}", since_epoch(*at)));
        }
        for at in instants.difference(&may_be) {
            wrong.push(format!("{of} has run {}, which is not one of its periods", since_epoch(*at)));
        }
    }
    wrong
}

/// The nominal times that a backfill must run, and those that it may run. `others` are the other rows of its schedule.
fn wanted(
    order: &Order,
    backfill: &Backfill,
    schedule: &Schedule,
    others: &[&Run],
) -> (BTreeSet<UnixMillis>, BTreeSet<UnixMillis>) {
    let near = |window: Window| others.iter().filter(move |run| !run.window().within(window).is_empty());
    // A backfill that was made below feature level 7 has no timing of its own.
    let beat = Beat::of(backfill.timing.as_ref().unwrap_or(&schedule.definition.timing));
    let timed: Vec<_> = beat
        .into_iter()
        .flat_map(|beat| {
            let instants = beat.between(backfill.from_at.0, backfill.until_at.0);
            instants.map(move |at| Window::new(UnixMillis(beat.before(at)), UnixMillis(at)))
        })
        .collect();
    let mut may_be: BTreeSet<_> = timed.iter().map(|window| window.end).collect();
    if backfill.mode == BackfillMode::Reprocess {
        let is_free = |window: &&Window| {
            window.end <= schedule.handed_until
                && near(**window).all(|run| order.is_over_before(run, backfill))
        };
        return (timed.iter().filter(is_free).map(|window| window.end).collect(), may_be);
    }
    may_be.extend(
        others.iter().filter(|run| run.state.ending() != Some(Ending::Succeeded)).map(|run| run.nominal_at),
    );
    let is_history = |window: &&Window| {
        !backfill.scope.owed_only && window.end <= schedule.created_at && near(**window).next().is_none()
    };
    let is_skipped = |run: &&&Run| {
        let is_wanted = match run.state.ending() {
            Some(Ending::Skipped(Reason::Blackout)) => !backfill.scope.owed_only,
            Some(Ending::Skipped(Reason::Paused | Reason::Misfire | Reason::Overlap) | Ending::Expired) => {
                true
            }
            _other => false,
        };
        is_wanted
            && (backfill.from_at..backfill.until_at).contains(&run.nominal_at)
            && order.is_over_before(run, backfill)
            && !run.is_remedy()
            && !run.window().is_empty()
            && near(run.window()).all(|other| !other.is_remedy())
    };
    let history = timed.iter().filter(is_history).map(|window| window.end);
    (history.chain(others.iter().filter(is_skipped).map(|run| run.nominal_at)).collect(), may_be)
}

fn completed(state: &State) -> impl Iterator<Item = (&Backfill, &Schedule)> {
    all(state).filter(|(backfill, _)| matches!(backfill.state, BackfillState::Completed { .. }))
}

/// Reports backfills that have not ended in time, unless their schedule is paused.
pub(super) fn open(state: &State, now: UnixMillis, waits_ms_max: i64) -> Vec<String> {
    let is_open = |(backfill, schedule): &(&Backfill, &Schedule)| {
        !backfill.state.has_ended()
            && schedule.pause.is_none()
            && !schedule.is_deleted()
            && backfill.created.at.0 < now.0 - waits_ms_max
    };
    let say = |(backfill, schedule): (&Backfill, &Schedule)| {
        format!("{} of {} is {:?}, at {:?}", backfill.id, schedule.key, backfill.state, backfill.cursor)
    };
    all(state).filter(is_open).map(say).collect()
}

fn all(state: &State) -> impl Iterator<Item = (&Backfill, &Schedule)> {
    let ids = state.schedule_ids_from(ScheduleId::default());
    ids.flat_map(|id| state.backfills_of(id))
        .filter_map(|backfill| Some((backfill, state.schedule(backfill.schedule)?)))
}
