//! Executors: they take every run that may begin, and tell the witness what they really did.

use belfry_core::Feature;
use std::collections::BTreeMap;

use belfry_core::command::BeginResult;
use belfry_core::run::Trigger;
use belfry_core::{FencingToken, Outcome, Run, RunId};

use super::{Life, seconds};
use crate::draw::Trouble;
use crate::witness::effects::Told;
use crate::witness::{Checked, Offer, first_name};

#[derive(Default)]
pub(super) struct Executors {
    /// The trouble of a schedule or an item, and the second at which it ends.
    pub(super) troubles: BTreeMap<String, (Trouble, u64)>,
    pub(super) is_pool_retired: bool,
    /// True if even the payload `broken` works.
    pub(super) is_payload_fixed: bool,
    running: Vec<Attempt>,
    /// The second of the last begin. A pool with a rate allows one in each second.
    begun_at: u64,
    /// The token of each lost attempt, and true if its work was done.
    pub(super) lost: BTreeMap<RunId, (FencingToken, bool)>,
}

struct Attempt {
    run: RunId,
    token: FencingToken,
    trouble: Option<Trouble>,
    ends_at: u64,
}

impl Life {
    pub(super) fn work(&mut self) -> Checked {
        self.end_stalled()?;
        for attempt in std::mem::take(&mut self.executors.running) {
            if attempt.ends_at <= self.now {
                self.end(&attempt)?;
            } else if self.state().cancelling().contains(&attempt.run) {
                self.complete(&attempt, "cancelled");
            } else {
                self.executors.running.push(attempt);
            }
        }
        // A judgement holds until a chore renews it, and the witness allows for no such delay.
        if !self.state().chores().is_empty() {
            return Ok(());
        }
        let mut ready: Vec<_> = self.state().ready().iter().collect();
        // The order of offers is not promised.
        if self.now.is_multiple_of(3) {
            ready.reverse();
        }
        ready.into_iter().try_for_each(|run| self.begin(run))
    }

    fn begin(&mut self, id: RunId) -> Checked {
        let Some(run) = self.state().run(id).filter(|run| self.is_offered(run)) else { return Ok(()) };
        let schedule = self.schedule(run.schedule);
        let definition = schedule.definition_of(run.generation);
        let names = [schedule.key.name.clone(), schedule.key.declared().name];
        let mut troubles = names.iter().filter_map(|name| self.executors.troubles.get(&first_name(name)));
        let mut trouble = troubles.find(|(_, until)| self.now < *until).map(|(trouble, _)| *trouble);
        if trouble == Some(Trouble::NoExecutor) {
            return Ok(());
        }
        if definition.target.payload == "broken" && !self.executors.is_payload_fixed {
            trouble = Some(Trouble::Fails);
        }
        let takes = match trouble {
            Some(Trouble::Hangs) => definition.policies.attempt_timeout.as_secs(),
            Some(Trouble::Slow) => 14,
            Some(Trouble::TimesOut | Trouble::Vanishes { .. } | Trouble::Stalls { .. }) => 4,
            _other => 1,
        };
        let offer = self.offer(run);
        // Scripts ignore the option. It tells their readers which work this is.
        let work = format!("{}:{}..{}", offer.name, seconds(run.window_start_at), seconds(run.nominal_at));
        if let Some(Outcome::Begun(results)) =
            self.apply(&format!("begin A #{id}.{} work={work}", run.attempt.0 + 1))
            && let [BeginResult::Begun { token, .. }] = results[..]
        {
            self.executors.begun_at = self.now;
            if self.ordinary.is_some() {
                self.hear_of_doubles();
            }
            self.executors.running.push(Attempt { run: id, token, trouble, ends_at: self.now + takes });
            match &mut self.ordinary {
                Some(ordinary) => ordinary.effects.begin(self.now, &offer)?,
                None => self.witness.begin(offer)?,
            }
        }
        Ok(())
    }

    /// Reports whether the dispatcher finds a place for a run.
    fn is_offered(&self, run: &Run) -> bool {
        let state = self.state();
        let schedule = self.schedule(run.schedule);
        let pool = &schedule.definition_of(run.generation).pool;
        let is_closed = state.pool(pool).is_some_and(|limits| {
            limits.paused.is_some()
                || (limits.rate.is_some() && self.executors.begun_at == self.now)
                || limits.slots.is_some_and(|slots| state.running_in_pool(pool) >= slots)
        });
        let running_max = state.namespace("default").and_then(|namespace| namespace.running_max);
        let is_full = running_max.is_some_and(|max| state.running_in_namespace("default") >= max)
            || state.room_in_group(schedule) == Some(0);
        let is_frozen = self.freeze.contains(&self.now) && state.freezer_of(run).is_some();
        let is_retired = pool == "old" && self.executors.is_pool_retired;
        state.ready().contains(&run.id)
            && run.not_before() <= self.clock()
            && !(is_closed || state.recovery().is_paused || is_full || is_frozen || is_retired)
    }

    fn end(&mut self, attempt: &Attempt) -> Checked {
        let effect = match attempt.trouble {
            None | Some(Trouble::Slow) => Some(Told::Success),
            Some(Trouble::FailsAfterEffect) => Some(Told::Failure),
            Some(Trouble::Proxied { has_worked: true }) => Some(Told::Doubt),
            Some(Trouble::Killed { has_worked: true }) if self.doubts_kill_of(attempt.run) => {
                Some(Told::Killed)
            }
            Some(Trouble::Killed { has_worked: true }) => Some(Told::Failure),
            Some(Trouble::Vanishes { has_worked: true }) => Some(Told::Nothing),
            Some(_without_effect) => None,
        };
        if let Some(told) = effect {
            self.take_effect(attempt.run, told)?;
        }
        match attempt.trouble {
            Some(Trouble::Proxied { .. }) if self.state().has(Feature::Doubts) => {
                self.complete(attempt, "doubtful exit=504")
            }
            Some(Trouble::Proxied { .. }) => self.complete(attempt, "failed exit=504"),
            // A job that handles the signal chooses its exit code.
            Some(Trouble::Killed { .. }) if self.state().has(Feature::Periods) => {
                self.complete(attempt, "killed exit=1")
            }
            Some(Trouble::Killed { .. })
                if self.state().has(Feature::SignsOfWork) && self.now.is_multiple_of(2) =>
            {
                self.complete(attempt, "killed")
            }
            Some(Trouble::Killed { .. }) => self.complete(attempt, "failed exit=143"),
            Some(Trouble::Stalls { succeeds }) => {
                self.apply(&format!("lose #{} t{}", attempt.run, attempt.token));
                self.executors.lost.insert(attempt.run, (attempt.token, succeeds));
                self.stall(attempt.run, attempt.token, succeeds);
            }
            None | Some(Trouble::Slow) => {
                self.complete(attempt, "succeeded");
                self.check_haste(attempt.run)?;
            }
            Some(Trouble::Fails | Trouble::FailsAfterEffect) => self.complete(attempt, "failed exit=1"),
            Some(Trouble::TimesOut | Trouble::Hangs) => self.complete(attempt, "timed-out"),
            Some(Trouble::HandsBack | Trouble::NoExecutor) => self.complete(attempt, "not-started"),
            Some(Trouble::Vanishes { has_worked }) => {
                let Attempt { run, token, .. } = attempt;
                // Some executors report that they do not know the result.
                if self.now.is_multiple_of(3) {
                    self.apply(&format!("complete #{run} t{token} unknown"));
                } else {
                    self.apply(&format!("lose #{run} t{token}"));
                }
                self.executors.lost.insert(attempt.run, (attempt.token, has_worked));
                self.witness.lose(attempt.run, self.state().unknown().contains(&attempt.run));
            }
        }
        Ok(())
    }

    /// Below level 11, a kill is a failure like any other unless the schedule owes each period.
    fn doubts_kill_of(&self, run: RunId) -> bool {
        let owes = self.state().run(run).map(|run| self.schedule(run.schedule).definition.liveness.owes);
        self.state().has(Feature::Periods) || owes == Some(belfry_core::definition::Owes::Each)
    }

    fn complete(&mut self, attempt: &Attempt, result: &str) {
        self.apply(&format!("complete #{} t{} {result}", attempt.run, attempt.token));
        match result {
            "not-started" => self.witness.hand_back(attempt.run),
            _ended => self.witness.end(attempt.run, result == "succeeded"),
        }
    }

    pub(super) fn is_any_running(&self) -> bool {
        !self.executors.running.is_empty()
    }

    pub(super) fn hangs(&self, run: RunId) -> bool {
        self.executors.running.iter().any(|it| it.run == run && it.trouble == Some(Trouble::Hangs))
    }

    /// A run as an executor or a person sees it.
    pub(super) fn offer(&self, run: &Run) -> Offer {
        let schedule = self.schedule(run.schedule);
        let backfill = match run.trigger {
            Trigger::Backfill(id) => self.state().backfill(id).map(|backfill| backfill.mode),
            _other => None,
        };
        Offer {
            name: first_name(&schedule.key.name),
            definition: schedule.definition_of(run.generation).clone(),
            backfill,
            is_repair: self.state().is_repair(run),
            run: run.clone(),
        }
    }
}
