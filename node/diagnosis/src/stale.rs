//! Stale runs: they began before the upstream work for their time was done.

use belfry_core::coverage::Window;
use belfry_core::run::Ending;
use belfry_core::{Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::step::Action;

use crate::names::{self, short};
use crate::words::time;
use crate::{steps, wire};

/// The stale runs of one schedule that no rerun has taken.
#[derive(Clone, Debug)]
pub(crate) struct Stale {
    /// The resource name of the schedule.
    schedule: String,
    count: usize,
    /// The instant of the oldest one.
    pub(crate) first: UnixMillis,
    /// The last instant of the unbroken stretch that it begins. A dismissal of a wider range might end debts, too.
    unbroken_until: UnixMillis,
    /// The name of the oldest one, if the ledger still has it.
    pub(crate) run: Option<String>,
}

impl Stale {
    pub(crate) fn of(state: &State, schedule: &Schedule) -> Option<Self> {
        let windows: Vec<Window> = state.stale_left(schedule.id).collect();
        let unbroken = windows.chunk_by(|older, newer| older.end == newer.start).next()?;
        let first = unbroken.first()?.end;
        let rows = state.rows_from(schedule.id, first).take_while(|run| run.nominal_at == first);
        let run = rows.filter(|run| run.state.ending() == Some(Ending::Succeeded)).max_by_key(|run| run.id);
        Some(Self {
            schedule: names::schedule_name(&schedule.key),
            count: windows.len(),
            first,
            unbroken_until: unbroken.last()?.end,
            run: run.map(|run| names::run_name(&schedule.key, run)),
        })
    }

    pub(crate) fn text(&self) -> String {
        let runs = match self.count {
            1 => format!("its run of {}", time(self.first)),
            count => format!("{count} runs since {}", time(self.first)),
        };
        format!(
            "{} is stale: {runs} began before the upstream work was done or redone",
            short(&self.schedule)
        )
    }

    pub(crate) fn steps(&self) -> Vec<pb::Step> {
        let name = short(&self.schedule);
        let range = steps::range(self.first, self.unbroken_until);
        let command = format!("belfry schedule dismiss {name} {range} --reason …");
        let dismiss = pb::Step {
            first_time: Some(wire::timestamp(self.first)),
            time: Some(wire::timestamp(self.unbroken_until)),
            ..steps::act(
                Action::Dismiss,
                &self.schedule,
                "If the result is still good, dismiss the mark",
                command,
            )
        };
        vec![steps::repair_stale(&self.schedule), dismiss]
    }
}
