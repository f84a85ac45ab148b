//! The choices that an operator makes once for a schedule. Edits draw its timing and its other policies anew.

use belfry_core::UnixMillis;
use belfry_core::coverage::Window;
use belfry_sdk::pb::{self, OverlapPolicy, UnknownOutcomePolicy, WindowPolicy};

use super::timestamp;
use crate::chance::Chance;
use crate::clock::EPOCH_SECONDS;
use crate::executor::HANDLER;
use crate::users::request::{self, seconds};
use crate::witness::AfterLoss;

/// Longest time between two instants of these schedules.
pub(super) const PERIOD_MS_MAX: i64 = 3_000;

/// The operators with a lower number have a one-off.
const ONE_OFFS: usize = 2;

/// The choices.
#[derive(Default, Debug)]
pub(super) struct Plan {
    /// The instant of a one-off.
    pub(super) once_at: Option<UnixMillis>,
    /// True if the schedule uses the calendar that freezes it.
    pub(super) freezes: bool,
    /// The rows that retention keeps. 0 keeps all.
    pub(super) keep_count: u32,
    /// True if the schedule mostly has `since-success`.
    since_success: bool,
    on_unknown: UnknownOutcomePolicy,
    pub(super) owes: pb::Owes,
}

impl Plan {
    pub(super) fn draw(number: usize, now: UnixMillis, chance: &mut Chance) -> Self {
        use UnknownOutcomePolicy::{Fail, Hold, Pause, Retry};
        let ahead_ms = i64::try_from(chance.within(1..16)).expect("small") * 1000;
        Self {
            once_at: (number < ONE_OFFS).then_some(UnixMillis(now.0 - now.0 % 1000 + ahead_ms)),
            freezes: chance.one_in(3),
            keep_count: *chance.pick(&[0, 2, 5]),
            since_success: chance.one_in(3),
            on_unknown: *chance.pick(&[Hold, Hold, Hold, Pause, Retry, Fail]),
            owes: *chance.pick(&[pb::Owes::Latest, pb::Owes::Each]),
        }
    }

    pub(super) fn after_loss(&self) -> AfterLoss {
        match self.on_unknown {
            UnknownOutcomePolicy::Retry | UnknownOutcomePolicy::Fail => AfterLoss::AnyRun,
            _ if (self.since_success && self.owes == pb::Owes::Latest) || self.once_at.is_some() => {
                AfterLoss::NextRun
            }
            _ => AfterLoss::Nothing,
        }
    }

    pub(super) fn schedule(&self, chance: &mut Chance) -> pb::Schedule {
        let handler = pb::HandlerTarget { handler: HANDLER.to_owned(), payload: bytes::Bytes::new() };
        pb::Schedule {
            timing: Some(self.timing(chance)),
            target: Some(pb::Target { target: Some(pb::target::Target::Handler(handler)) }),
            params: crate::invariants::params_1::declared(chance),
            policies: Some(self.policies(chance)),
            history: Some(pb::History { keep_count: self.keep_count, keep_for: None }),
            liveness: Some(pb::Liveness { owes: self.owes.into(), ..Default::default() }),
            ..Default::default()
        }
    }

    /// The windows of the instants in a range that the calendar may freeze.
    pub(super) fn frozen(&self, range: Window) -> impl Iterator<Item = Window> {
        let epoch = i64::try_from(EPOCH_SECONDS * 1000).expect("within range");
        let instants =
            (range.start.0 / 1000..=(range.end.0 + PERIOD_MS_MAX) / 1000).map(|second| second * 1000);
        instants.filter(move |at| self.freezes && request::is_frozen(at - epoch)).map(|at| {
            let start = if self.once_at == Some(UnixMillis(at)) { 0 } else { at - PERIOD_MS_MAX };
            Window::new(UnixMillis(start), UnixMillis(at))
        })
    }

    fn timing(&self, chance: &mut Chance) -> pb::Timing {
        let every = chance.within(1..PERIOD_MS_MAX.unsigned_abs() / 1000 + 1);
        let interval = pb::Interval { every: seconds(every), phase: seconds(chance.within(0..every)) };
        let rule = self
            .once_at
            .and_then(timestamp)
            .map_or(pb::rule::Rule::Interval(interval), pb::rule::Rule::AtTime);
        pb::Timing {
            include: vec![pb::Rule { rule: Some(rule) }],
            calendars: self.freezes.then(request::freeze).into_iter().collect(),
            ..Default::default()
        }
    }

    fn policies(&self, chance: &mut Chance) -> pb::Policies {
        let mut policies = request::policies(chance, self.on_unknown.into());
        if self.since_success && policies.overlap_policy() != OverlapPolicy::Allow {
            policies.set_window_policy(WindowPolicy::SinceSuccess);
        }
        // With both policies that merge, each merged period would need a person (MERGED-1). The lives draw that.
        if self.owes == pb::Owes::Each
            && policies.overlap_policy() == OverlapPolicy::HoldOne
            && policies.misfire_policy() == pb::MisfirePolicy::Coalesce
        {
            policies.set_overlap_policy(OverlapPolicy::BufferAll);
        }
        if chance.one_in(6) {
            policies.pause_after_failures = 2;
        }
        policies
    }
}
