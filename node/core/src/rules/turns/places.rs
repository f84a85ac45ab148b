//! The places of runs in the leader's queues. They are stored from feature level 8 on, so each leader finds the same order.
//!
//! The window of a run cannot tell its place, because it also covers outages and waits for its own schedule or chain.
//!
//! - PLACE-1: a run joins the queue when it may begin for the first time. The time that it waited for its own schedule or
//!   for its chain does not count.
//! - PLACE-2: a place lasts until a run has used it. A run that is handed back keeps it. A run that is merged, expires or
//!   is pushed out by newer ones leaves it to its successor. The time in which no run waits does not count.
//! - PLACE-3: of the rows of a chain that wait only for other schedules to get their turn, the oldest one is not merged
//!   if that could add to its waits.

use crate::data::chain::{Obstacle, Wait};
use crate::data::command::Effect;
use crate::data::coverage::PeriodKind;
use crate::data::feature::Feature;
use crate::data::ids::{RunId, ScheduleId, UnixMillis};
use crate::data::run::Run;
use crate::data::stored::BlockId;
use crate::rules::chains::Waits;
use crate::rules::{State, Step};

impl Step<'_> {
    /// Offers the runs of a schedule that may begin now, each with a place (PLACE-1).
    pub(crate) fn enqueue_ready(&mut self, schedule: ScheduleId) {
        if !self.state.has(Feature::Places) {
            return self.offer_ready(schedule);
        }
        let known = self.effects.len();
        self.offer_ready(schedule);
        for effect in &self.effects[known..] {
            if let Effect::Offer(id) = effect {
                let kept = self.state.take_kept_wait(schedule);
                let own = self.now.max(self.state.runs[id].not_before());
                self.state.move_up(*id, UnixMillis(own.0.saturating_sub(kept)));
            }
        }
    }
}

impl State {
    /// The instant by which a ready run is sorted among the others. A further attempt or try queues anew.
    pub fn queued_at(&self, run: &Run) -> UnixMillis {
        let first = run.queued_at.unwrap_or_else(|| run.created_at.max(run.not_before()));
        let retry_at = run.state.lease().map(|_| run.not_before());
        let next_try_at = self.blocked(run.id).map(|blocked| blocked.next_try_at);
        retry_at.into_iter().chain(next_try_at).fold(first, UnixMillis::max)
    }

    /// Reports whether a row of a chain may have to wait for more runs if it is merged into a newer one (PLACE-3).
    ///
    /// Items or schedules that take turns are never all done with the newest instant. A row that moved on to each new
    /// instant would wait for ever. A wait for an item says nothing of the other items.
    pub(crate) fn would_fall_behind(&self, older: RunId, newer: RunId, judged: &Waits) -> bool {
        let is_for_item = |wait: &Wait| self.slots[&wait.schedule].schedule.item().is_some();
        let may_add = judged[&newer].len() > judged[&older].len() || judged[&older].iter().any(is_for_item);
        let gets_its_turn = |id: &RunId| match judged.get(id) {
            Some(waits) => waits.iter().all(|wait| self.ends_in_turn(wait)),
            // An earlier batch has judged it.
            None => self.waits_of(&self.runs[id]).iter().all(|wait| self.ends_in_turn(wait)),
        };
        let lanes = self.slots[&self.runs[&older].schedule].lanes();
        let mut before = lanes.waiting.iter().take_while(|id| **id != older);
        may_add && gets_its_turn(&older) && !before.any(gets_its_turn)
    }

    /// Reports whether a wait ends once the awaited schedule gets its turn, with no repair by a person.
    ///
    /// Under a lenient link that holds for a run that never began, too: if the run of 10:00 has expired in a queue, the
    /// success of 10:03 releases the row of 10:00.
    fn ends_in_turn(&self, wait: &Wait) -> bool {
        let other = &self.slots[&wait.schedule].schedule;
        match wait.obstacle {
            Obstacle::Open(run) => other.pause.is_none() || self.is_running(run),
            Obstacle::Owed { is_lenient, .. } => {
                let stretch = other.coverage().and_then(|coverage| coverage.stretch_at(wait.at));
                is_lenient
                    && other.pause.is_none()
                    && stretch.is_some_and(|stretch| stretch.kind == PeriodKind::Missed)
            }
            Obstacle::NoRow | Obstacle::Backfill | Obstacle::Unknown => false,
        }
    }

    /// Gives the place of a row to the newer one that it merges into (PLACE-2).
    ///
    /// If the older one has waited out its spread, the newer one gets none. With a spread of 58 seconds each minute, the
    /// schedule would otherwise be in the queue for two seconds a minute.
    pub(crate) fn pass_place_on(&mut self, older: RunId, newer: RunId, now: UnixMillis) {
        let Some(place) = self.runs[&older].queued_at else { return };
        self.move_up(newer, place);
        let was_queued = self.turns.ready.contains(&older) && self.runs[&older].not_before() <= now;
        // A start deadline counts from the scheduled time.
        if was_queued && self.runs[&newer].scheduled_at > now && self.start_deadline(newer).is_none() {
            let run = self.runs.get_mut(&newer).expect("callers name rows that exist");
            run.scheduled_at = run.nominal_at;
        }
    }

    /// Gives a run a place, unless it has an earlier one.
    fn move_up(&mut self, id: RunId, place: UnixMillis) {
        let run = self.runs.get_mut(&id).expect("callers name rows that exist");
        run.queued_at = Some(earlier(run.queued_at, place));
        self.touch(BlockId::of_run(id));
    }

    /// Keeps the place of a run that will not begin for the next run of its schedule (PLACE-2).
    pub(crate) fn keep_place(&mut self, id: RunId, now: UnixMillis) {
        let run = &self.runs[&id];
        if run.queued_at.is_none() {
            return;
        }
        let (id, waited_ms) = (run.schedule, now.0.saturating_sub(self.queued_at(run).0));
        let schedule = &mut self.slot_mut(id).schedule;
        schedule.change_rare(|rare| rare.kept_wait_ms = rare.kept_wait_ms.max(waited_ms));
        self.touch(BlockId::of_schedule(id));
    }

    fn take_kept_wait(&mut self, id: ScheduleId) -> i64 {
        let waited_ms = self.slots[&id].schedule.rare().kept_wait_ms;
        if waited_ms != 0 {
            self.slot_mut(id).schedule.change_rare(|rare| rare.kept_wait_ms = 0);
            self.touch(BlockId::of_schedule(id));
        }
        waited_ms
    }
}

fn earlier(one: Option<UnixMillis>, other: UnixMillis) -> UnixMillis {
    one.map_or(other, |one| one.min(other))
}
