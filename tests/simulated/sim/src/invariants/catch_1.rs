//! Checks CATCH-1: recovery starts stay within the budget. No period has more starts than the budget allows for it,
//! and one full budget at its beginning. A start may come later than its grant, which uses the budget. A new
//! leader begins with a full budget. The pool's own budget counts as well, for as long as its starts are looked at.

use std::collections::VecDeque;
use std::time::Duration;

use belfry_core::Run;
use belfry_core::run::Trigger;

use super::{Invariant, Look, Say};

/// Recovery starts per second that a cluster of the simulation may make.
pub const BUDGET: u32 = 4;

/// Delay of a row after its instant from which it is recovery work.
const RECOVERY_AFTER_MS: i64 = 60_000;

/// Longest time from a grant to the start. Messages are held for up to 6 s, and an executor starts no run
/// whose lease would be over, which is so after 5 s at most.
const GRANTED_WITHIN: Duration = Duration::from_secs(7);

/// Longest time from a grant to the start without faults.
const GRANTED_WITHIN_CALM: Duration = Duration::from_secs(1);

/// Time after the end of all faults within which delayed messages arrive.
const CALM_AFTER: Duration = Duration::from_millis(500);

/// Longest period that is checked, back from each start.
const LONGEST: Duration = Duration::from_secs(10);

/// Starts that were looked at.
#[derive(Default)]
pub(super) struct Budget {
    seen: usize,
    recovering: VecDeque<Duration>,
    /// The greatest budget that the pool has had of late, and the time until which it counts.
    own: (u32, Duration),
}

impl Invariant for Budget {
    fn look(&mut self, look: &mut Look<'_>, say: &mut Say<'_>) {
        let rate = look.state.pool("default").and_then(|pool| pool.rate);
        let own = if look.now < self.own.1 { self.own.0 } else { 0 };
        self.own = match rate.and_then(|rate| rate.catch_up_per_second(BUDGET)) {
            Some(present) => (own.max(present), look.now + LONGEST + GRANTED_WITHIN),
            None => (own, self.own.1),
        };
        while let Some(start) = look.starts.get(self.seen) {
            let Some(run) = look.names.find(look.state, &start.run) else { return };
            self.seen += 1;
            if !is_recovery(run) || start.attempt > 1 {
                continue;
            }
            self.recovering.push_back(start.at);
            while self.recovering.front().is_some_and(|at| *at + LONGEST < start.at) {
                self.recovering.pop_front();
            }
            for (before, since) in self.recovering.iter().enumerate() {
                let count = self.recovering.len() - before;
                let is_calm = look.healed_at.is_some_and(|at| *since > at + CALM_AFTER);
                let granted_within = if is_calm { GRANTED_WITHIN_CALM } else { GRANTED_WITHIN };
                let paid_from = since.saturating_sub(granted_within);
                let reigns = look.reigns.iter().filter(|at| (paid_from..=start.at).contains(*at)).count();
                let seconds = (start.at - paid_from).as_secs() as usize + 1;
                let allowed = (BUDGET + self.own.0) as usize * (seconds + 1 + reigns);
                if count > allowed {
                    let took = start.at - *since;
                    say("CATCH-1", format!("{count} recovery runs started within {took:?}, {allowed} may"));
                    return;
                }
            }
        }
    }
}

fn is_recovery(run: &Run) -> bool {
    match run.trigger {
        Trigger::Timer | Trigger::Manual => false,
        Trigger::CatchUp => run.created_at.0 - run.scheduled_at.0 >= RECOVERY_AFTER_MS,
        Trigger::Backfill(_) | Trigger::Resume | Trigger::Repeat => true,
    }
}
