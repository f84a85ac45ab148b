//! Lives of ordinary jobs: schedules have default settings, results lie, and people take steps back.
//!
//! The witness of [effects](crate::witness::effects) judges them, in the place of the witness of ideal jobs.
//!
//! - Checks REPAIR-5: a plan takes or names each owed period of the schedules that it is about.

use std::collections::BTreeMap;

use belfry_core::Feature;
use belfry_core::command::ResumeMissed;
use belfry_core::coverage::{PeriodKind, Window};
use belfry_core::repair::{Mode, Plan, Planner, Request};
use belfry_core::run::{Ending, Resolution};
use belfry_core::{Action, FencingToken, Run, RunId, Schedule, ScheduleId};
use belfry_diagnosis::names;

use super::Life;
use super::mistakes::Mistake;
use crate::draw::{Act, Options};
use crate::witness::effects::{Authored, Effects, Job, PERIOD, Told};
use crate::witness::{Checked, Offer, breach, second};

/// Seconds after its loss at which a stalled attempt ends.
const STALLED_FOR: u64 = 14;

/// The policies that the API gives a schedule under `--owes each`, as options of a script.
const OF_EACH: [(&str, &str); 2] = [("overlap", "buffer-all"), ("misfire", "fire-all")];

#[derive(Default)]
pub(super) struct Ordinary {
    pub(super) effects: Effects,
    /// The attempts whose executors are silent, and will come back.
    stalled: Vec<Stalled>,
    /// The edits that have yet to be undone.
    pub(super) mistakes: BTreeMap<&'static str, Mistake>,
    /// The failures of each schedule and item that a success had healed when the feature level rose.
    pub(super) healed: BTreeMap<String, Vec<Window>>,
}

struct Stalled {
    offer: Offer,
    key: String,
    token: FencingToken,
    succeeds: bool,
    ends_at: u64,
}

impl Life {
    /// Tells the witness of the job behind a new schedule, and gives the options that the API would add.
    pub(super) fn author(&mut self, name: &str, file: &Options) -> Options {
        let owes_each = file.contains_key("owes-each");
        // Without `--owes each`, a former level loses periods, and an upstream timing that moves doubles one.
        let keeps_periods = self.state().has(Feature::Periods) && !file.contains_key("after");
        let job = match file.get("job").map(String::as_str) {
            Some("period") if owes_each || keeps_periods => Job::Period,
            Some("current") if !owes_each => Job::Current,
            _other => Job::Window,
        };
        // A former level gives the failed periods of such a schedule one rerun, under the key of the last.
        let has_key = (owes_each || self.state().has(Feature::Periods)) && file.contains_key("keyed");
        let upstream = file.get("after").cloned();
        if let Some(ordinary) = &mut self.ordinary {
            ordinary.effects.create(name, Authored { job, owes_each, has_key, upstream });
        }
        self.policies_of_each(file)
    }

    /// The policies that give each period a run of its own, if a file owes each period and the cluster has them.
    pub(super) fn policies_of_each(&self, file: &Options) -> Options {
        let mut added = Options::new();
        if file.contains_key("owes-each") && self.state().has(Feature::OwnRuns) {
            added.extend(OF_EACH.map(|(option, value)| (option, value.to_owned())));
        }
        added
    }

    /// Notes the instant of a timing for its schedule or item, and for all that follow it.
    pub(super) fn note_instant(&mut self, head: ScheduleId, at: u64) {
        if !at.is_multiple_of(PERIOD) {
            return;
        }
        let has_it = |it: &&belfry_core::Schedule| {
            let is_timed = self.state().timed_by(it).id == head;
            is_timed && !it.is_removed() && second(it.watermark) == at && second(it.created_at) < at
        };
        let all = self.schedules().filter(has_it).map(|it| {
            let pause = it.pause.as_ref().filter(|pause| pause.covers(it.watermark));
            let is_held =
                pause.is_some_and(|pause| pause.is_automatic() && !pause.is_by_person_at(it.watermark));
            (it.key.name.clone(), it.is_group(), pause.is_some(), is_held)
        });
        let all: Vec<_> = all.collect();
        self.accept_deleted_items();
        let Some(ordinary) = &mut self.ordinary else { return };
        for (name, is_group, is_paused, is_held) in all {
            match is_group {
                true => ordinary.effects.instant_of_group(&name, at, is_paused),
                false => ordinary.effects.instant(&name, at, is_paused),
            }
            if is_held {
                ordinary.effects.hold(&name, at);
            }
        }
    }

    /// Tells the witness of effects what the former level has kept no record of.
    pub(super) fn forget_former_level(&mut self) {
        self.effects().forget_signs();
        let kept = self.schedules().map(|it| (it.key.name.to_string(), second(it.first_window_at))).collect();
        self.effects().forget_pauses_except(&kept);
        if self.state().has(Feature::Doubts) {
            return;
        }
        // A remedy of level 8 has a key of its own. Its period may be a done one that the failure of a repeat has made owed.
        let remedies = self.state().runs_from(RunId(0)).filter(|run| run.is_remedy());
        for Offer { name, run, .. } in remedies.map(|run| self.offer(run)).collect::<Vec<_>>() {
            self.effects().force(run.id);
            let is_repeat =
                |it: &Run| it.rare.repeats.is_some() && !it.window().within(run.window()).is_empty();
            let is_repeated = self.state().rows(run.schedule).any(is_repeat);
            if is_repeated && (run.state.ending().is_none() || run.state.is_unknown()) {
                self.effects().permit_redo(&name, run.window());
            }
        }
    }

    /// Lets the attempt of a run have its effect.
    pub(super) fn take_effect(&mut self, id: RunId, told: Told) -> Checked {
        if self.ordinary.is_none() {
            return Ok(());
        }
        let Some(run) = self.state().run(id) else { return Ok(()) };
        let (offer, key) = (self.offer(run), self.key_of(run));
        self.effects().act(&offer, &key, told)
    }

    /// The key that the manual tells a job to guard its effect with.
    fn key_of(&self, run: &Run) -> String {
        let key = if self.first_level >= Feature::Periods.level() {
            names::idempotency_key
        } else {
            names::period_key
        };
        key(self.schedule(run.schedule), run)
    }

    /// Lets an attempt go on although the cluster has lost its executor.
    pub(super) fn stall(&mut self, id: RunId, token: FencingToken, succeeds: bool) {
        let run = self.state().run(id).expect("it has just been lost");
        let stalled = Stalled {
            offer: self.offer(run),
            key: self.key_of(run),
            token,
            succeeds,
            ends_at: self.now + STALLED_FOR,
        };
        self.ordinary.iter_mut().for_each(|it| it.stalled.retain(|it| it.offer.run.id != id));
        self.ordinary.as_mut().expect("only ordinary jobs stall").stalled.push(stalled);
    }

    /// Ends the stalled attempts whose time is up. Their executors report the truth, whatever a person has said meanwhile.
    pub(super) fn end_stalled(&mut self) -> Checked {
        let now = self.now;
        let Some(ordinary) = &mut self.ordinary else { return Ok(()) };
        for stalled in ordinary.stalled.extract_if(.., |it| it.ends_at <= now).collect::<Vec<_>>() {
            let Stalled { offer, key, token, succeeds, .. } = stalled;
            let id = offer.run.id;
            let is_gone = self.state().schedule(offer.run.schedule).is_none_or(|it| it.is_deleted());
            let is_unheard = !self.state().has(Feature::Doubts) && self.first_level < self.last_level;
            let is_called_done =
                self.state().run(id).is_some_and(|it| it.state.ending() == Some(Ending::Succeeded));
            if !succeeds && (is_gone || (is_unheard && is_called_done)) {
                // A person has called the work done. Its item is removed, or level 8 ignores the report.
                self.effects().excuse(&offer.name, offer.run.window());
            }
            if succeeds {
                self.effects().act(&offer, &key, Told::Nothing)?;
                self.effects().settle(&offer.name, offer.run.window());
            }
            self.apply(&format!("complete #{id} t{token} {}", if succeeds { "succeeded" } else { "failed" }));
            if succeeds && self.effects().is_doubled(id) && !self.reports_doubled_work() {
                return breach("EFFECT-3: work is doubled unsaid", format!("#{id} of {}", offer.name));
            }
        }
        Ok(())
    }

    /// Checks EFFECT-3 for a run that has just succeeded.
    pub(super) fn check_haste(&self, id: RunId) -> Checked {
        let is_doubled = self.ordinary.as_ref().is_some_and(|it| it.effects.is_doubled_in_haste(id));
        if is_doubled && !self.reports_doubled_work() {
            return breach("EFFECT-3: a trigger doubles a retry unsaid", format!("#{id}"));
        }
        Ok(())
    }

    fn reports_doubled_work(&self) -> bool {
        self.concerns_with_deleted().iter().any(|concern| concern.text.contains("twice") && !concern.can_wait)
    }

    pub(super) fn is_any_stalled(&self) -> bool {
        self.ordinary.iter().any(|it| !it.stalled.is_empty())
    }

    pub(super) fn is_stalled(&self, run: RunId) -> bool {
        self.ordinary.iter().flat_map(|it| &it.stalled).any(|it| it.offer.run.id == run)
    }

    /// The verdict of a person who looks at the effects. It is wrong if a stalled attempt has yet to end.
    pub(super) fn verdict_by_looking(&self, run: RunId) -> Option<&'static str> {
        let ordinary = self.ordinary.as_ref()?;
        let stalled = ordinary.stalled.iter().find(|it| it.offer.run.id == run)?;
        // A half-written file looks like a result.
        Some(if stalled.succeeds || ordinary.effects.has_effect(run) { "did-not-run" } else { "succeeded" })
    }

    /// Repeats a run by mistake, and cancels the repeat as soon as it has begun.
    pub(super) fn take_back(&mut self, act: &Act) -> Checked {
        let Some(run) = self.pick_run(act, |run| run.state.ending().is_some()) else { return Ok(()) };
        let repeat = self.next_run();
        if self.say(&format!("repeat #{run} reason=mistake"))? {
            self.work()?;
            self.say(&format!("cancel #{repeat} reason=mistake"))?;
            self.work()?;
        }
        Ok(())
    }

    /// Reports whether a person takes the work of an open run on, in the place of cancelling it.
    pub(super) fn may_work_by_hand(&self, act: &Act) -> bool {
        self.ordinary.is_some() && self.witness.has_one_state && act.pick.is_multiple_of(2)
    }

    /// Records the period of an open run as done, and does its work by hand if Belfry accepts that.
    pub(super) fn work_by_hand(&mut self, act: &Act) -> Checked {
        let is_plain = |run: &Run| {
            let is_one_period = run.window().start.0 + 1000 * PERIOD as i64 == run.nominal_at.0;
            run.state.ending().is_none() && is_one_period && !run.redoes_work()
        };
        let Some(run) = self.pick_run(act, is_plain).and_then(|id| self.state().run(id)) else {
            return Ok(());
        };
        let (offer, at) = (self.offer(run), second(run.nominal_at));
        if !self.effects().is_done(&offer.name, offer.run.window())
            && self.say(&format!("repair {} from={at} until={at}.001 mode=done", offer.name))?
        {
            self.effects().do_by_hand(&offer.name, offer.run.window());
        }
        Ok(())
    }

    /// Tells the witness of effects what a person has excused or asked for.
    pub(super) fn hear_ordinary(&mut self, action: &Action, named: Option<&Offer>, made: &[Offer]) {
        let is_advised = self.witness.is_advised;
        match (action, named) {
            (Action::CancelRun { .. }, Some(Offer { name, run, .. })) if !run.is_remedy() && !is_advised => {
                let is_excused = self
                    .state()
                    .periods(run.schedule)
                    .state_at(run.nominal_at)
                    .is_some_and(|it| it.is_excused());
                if run.attempt.0 == 0 || is_excused || self.witness.cancel_excuses(name) {
                    self.effects().excuse(name, run.window());
                }
            }
            // GATE-1: only the repeat of a success is consent.
            (Action::RepeatRun { unless_done: false, .. }, Some(repeated))
                if !self.witness.has_one_state || repeated.run.state.ending() == Some(Ending::Succeeded) =>
            {
                for Offer { name, run, .. } in made {
                    self.effects().force(run.id);
                    self.effects().permit_double(name, run.window());
                    // The person does not count the run into which the period was merged.
                    if named.is_some_and(|it| matches!(it.run.state.ending(), Some(Ending::Merged { .. }))) {
                        self.effects().permit_redo(name, run.window());
                    }
                }
            }
            (Action::TriggerSchedule { is_extra: true, .. }, _) => {}
            (Action::TriggerSchedule { .. }, _) if self.witness.has_one_state => {
                let unasked = made.iter().filter(|offer| offer.run.window().is_empty());
                unasked.for_each(|offer| self.effects().run_unasked(offer));
            }
            (Action::TriggerSchedule { .. }, _) => self.hear_trigger(made),
            (Action::ResumeSchedule { key, missed, .. }, _) => {
                self.effects().resume(&key.name, *missed == ResumeMissed::Owe)
            }
            (Action::Dismiss { key, within, .. }, _) => {
                let within = within.within(Window::new(Window::ALL.start, self.clock()));
                let mut given_up = Vec::new();
                for schedule in self.schedules().filter(|it| it.key.is_within(key)) {
                    // A dismissal names the ends of periods, and a merged period has several instants.
                    let periods = self.state().periods(schedule.id);
                    let whole = periods.ending_in(within).filter(|span| span.kind == PeriodKind::Dismissed);
                    let windows = whole.map(|span| span.window()).chain([within]);
                    given_up.extend(windows.map(|window| (schedule.key.name.clone(), window)));
                }
                given_up.iter().for_each(|(name, window)| self.effects().excuse(name, *window));
            }
            (Action::ResolveRun { run, resolution, .. }, _) => self.hear_verdict(*run, *resolution),
            (Action::Repair { plan, .. }, _) => self.hear_plan(plan),
            _other => {}
        }
        self.note_ended_pauses();
    }

    /// Tells the witness of effects which schedules and items have no hold left.
    pub(super) fn note_ended_pauses(&mut self) {
        let running = self.schedules().filter(|it| it.pause.is_none()).map(|it| it.key.name.clone());
        running.collect::<Vec<_>>().iter().for_each(|name| self.effects().end_pause(name));
        let is_held =
            |it: &&Schedule| it.pause.as_ref().is_some_and(|it| !it.is_by_person_at(self.clock().next()));
        let held: Vec<_> = self.schedules().filter(is_held).map(|it| it.key.name.clone()).collect();
        held.iter().for_each(|name| self.effects().end_holds_of_people(name));
    }

    fn hear_plan(&mut self, plan: &Plan) {
        for target in &plan.targets {
            let name = self.schedule(target.schedule).key.name.clone();
            if plan.request.mode == Mode::Done {
                target.windows.owed.iter().for_each(|window| self.effects().accept(&name, *window));
            }
            if plan.request.renews_keys {
                target.windows.owed.iter().for_each(|window| self.effects().permit_redo(&name, *window));
            }
            if plan.request.mode == Mode::Stale {
                target.windows.stale.iter().for_each(|window| self.effects().permit_redo(&name, *window));
            }
        }
        plan.request.verdicts.iter().for_each(|(run, verdict)| self.hear_verdict(*run, *verdict));
    }

    /// A person who says that a run has not done its work takes the risk, unless its executor is heard again.
    fn hear_verdict(&mut self, run: RunId, verdict: Resolution) {
        let Some(offer) = self.state().run(run).map(|run| self.offer(run)) else { return };
        match verdict {
            Resolution::Succeeded => self.effects().settle(&offer.name, offer.run.window()),
            _not_done => self.effects().permit_double(&offer.name, offer.run.window()),
        }
    }

    /// Checks REPAIR-5 for a repair of the namespace without a range, as an alert prints it.
    pub(super) fn check_plan(&self) -> Checked {
        let state = self.state();
        let mut planner = Planner::new(Request::default());
        self.schedules().filter(|it| state.may_need_repair(it)).for_each(|it| planner.select(state, it));
        while let Some((_, entry)) = planner.step(state, &mut 0) {
            let owed = state
                .periods_shown(entry.target.schedule)
                .parts(Window::ALL, |kind| kind.is_failed_or_missed());
            let is_taken =
                |window: &Window| entry.target.windows.owed.iter().any(|it| it.within(*window) == *window);
            if entry.hindrances.is_empty() && !owed.iter().all(is_taken) {
                return breach(
                    "REPAIR-5: a plan leaves owed periods out unsaid",
                    &self.schedule(entry.target.schedule).key.name,
                );
            }
        }
        Ok(())
    }

    pub(super) fn mistakes(&mut self) -> &mut BTreeMap<&'static str, Mistake> {
        &mut self.ordinary.as_mut().expect("the life has ordinary jobs").mistakes
    }

    pub(super) fn effects(&mut self) -> &mut Effects {
        &mut self.ordinary.as_mut().expect("the life has ordinary jobs").effects
    }
}
