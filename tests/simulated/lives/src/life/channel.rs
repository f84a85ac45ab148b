//! A channel that watches the night.
//!
//! - TOLD-1: work that needs a person reaches every channel that covers it.
//!
//! The check reads that work from the state, not from the judgement that the channel gets.

use std::time::Duration;

use belfry_core::chain::Obstacle;
use belfry_core::coverage::Window;
use belfry_core::definition::Owes;
use belfry_core::{Run, Schedule, ScheduleId, UnixMillis};
use belfry_diagnosis::incidents::{self, ChannelSettings};
use belfry_diagnosis::now;
use belfry_internal::notice::Kind;
use belfry_internal::{ChannelMemory, Notice};

use super::Life;
use crate::witness::{Checked, breach};

/// Seconds between two judgements.
const JUDGE_EVERY: u64 = 4;

/// The minutes after the night at which a channel is judged. It may hold back further UNKNOWN runs for an hour.
const CATCH_UP_AT: [u64; 6] = [0, 1, 2, 3, 5, 65];

#[derive(Default)]
pub(super) struct Channel {
    /// Its selector, as the first letter of a name. Empty for the whole namespace.
    selector: &'static str,
    wishes: ChannelSettings,
    memory: ChannelMemory,
    received: Vec<Notice>,
}

impl Channel {
    /// Every other life has a channel.
    pub(super) fn drawn(pick: usize) -> Option<Self> {
        let selector = *["", "", "m", "d", "x"].get(pick % 10)?;
        let wishes = ChannelSettings {
            urgent_only: pick % 11 < 2,
            after_failures: if pick % 13 < 4 { 3 } else { 0 },
            ..ChannelSettings::default()
        };
        Some(Self { selector, wishes, ..Self::default() })
    }

    fn judge(&mut self, life: &Life, at: UnixMillis) {
        let covers = |schedule: &Schedule| schedule.key.name.starts_with(self.selector);
        incidents::decide(&mut self.memory, self.wishes, now::findings(&life.facts(&covers)).as_ref(), at);
        incidents::resolve(&mut self.memory, life.state(), &covers, at);
        self.received.append(&mut self.memory.outbox);
    }

    /// The first messages of the incidents that are open at the receiver.
    fn open(&self) -> impl Iterator<Item = &Notice> {
        let is_resolved =
            |thread: &str| self.received.iter().any(|it| it.kind() == Kind::Resolved && it.thread == thread);
        self.received.iter().filter(move |it| it.kind() == Kind::Opened && !is_resolved(&it.thread))
    }

    fn has_woken_for(&self, run: &Run) -> bool {
        let mut pages = self.open().filter(|it| it.urgent && it.cause == "UNKNOWN_OUTCOME");
        pages.any(|it| Some(UnixMillis(it.unix_ms)) >= run.state.ended_at())
    }

    fn has_told_of(&self, schedule: ScheduleId) -> bool {
        let mut told = self.memory.incidents.iter().filter(|it| it.told_count > 0);
        told.any(|it| incidents::unpack(&it.members).any(|member| member == schedule.0))
    }
}

impl Life {
    pub(super) fn watch(&mut self) {
        if self.now.is_multiple_of(JUDGE_EVERY)
            && let Some(mut channel) = self.channel.take()
        {
            channel.judge(self, self.clock());
            self.channel = Some(channel);
        }
    }

    /// Lets the channel catch up while the schedules stand still, and ends it.
    pub(super) fn check_channel(&mut self) -> Checked {
        let Some(mut channel) = self.channel.take() else { return Ok(()) };
        for minute in CATCH_UP_AT {
            channel.judge(self, self.clock().plus(Duration::from_mins(minute)));
        }
        let state = self.state();
        let untold = |kind, schedule: &Schedule| {
            let texts: Vec<_> =
                channel.received.iter().map(|it| (it.unix_ms / 1000, it.kind(), &it.text)).collect();
            breach(
                kind,
                format!("{} in `{}*`, {:?}: {texts:?}", schedule.key, channel.selector, channel.wishes),
            )
        };
        for schedule in self.schedules().filter(|it| it.key.name.starts_with(channel.selector)) {
            if !state.unknown_runs(schedule.id).all(|run| channel.has_woken_for(run)) {
                return untold("TOLD-1: an UNKNOWN run wakes nobody", schedule);
            }
            let owes_each = schedule.definition.liveness.owes == Owes::Each;
            if channel.wishes.urgent_only || (channel.wishes.after_failures > 0 && !owes_each) {
                continue;
            }
            if self.needs_a_person(schedule) && !channel.has_told_of(schedule.id) {
                return untold("TOLD-1: owed work has no open incident", schedule);
            }
            // The diagnosis follows the eight oldest runs that wait. It reaches the others as those begin.
            let all = state.active_runs(schedule.id).map(|run| state.waits_of(run));
            for wait in all.filter(|waits| !waits.is_empty()).take(8).flatten() {
                let is_stuck = matches!(wait.obstacle, Obstacle::Owed { .. })
                    && self.needs_a_person(self.schedule(wait.schedule));
                // An incident names the first cause in a chain.
                let mut further = state.active_runs(wait.schedule).flat_map(|run| state.waits_of(run));
                let is_told =
                    channel.has_told_of(wait.schedule) || further.any(|it| channel.has_told_of(it.schedule));
                if is_stuck && !is_told {
                    return untold("TOLD-1: the upstream cause has no open incident", schedule);
                }
            }
        }
        Ok(())
    }

    fn needs_a_person(&self, schedule: &Schedule) -> bool {
        let state = self.state();
        let periods = state.periods(schedule.id);
        let owes = periods.spans(Window::ALL).any(|span| periods.presses(&span));
        let is_stale =
            schedule.definition.liveness.owes == Owes::Each && state.stale_left(schedule.id).next().is_some();
        (owes || is_stale) && !state.is_under_repair(schedule.id)
    }
}
