//! The witness of ordinary jobs. It counts their effects for each period, whatever they report.
//!
//! A period is named by the second of its instant. All schedules of such a life have one instant every [`PERIOD`].
//!
//! - EFFECT-1: unless the schedule says `--owes latest`, each period has its effect, or the report is not clean, or a person has excused it.
//! - EFFECT-2: a job that guards its effect with the period key has it twice only if a person asks to redo done work.
//! - EFFECT-3: no job has an effect twice, unless Belfry said before that it might, or says afterwards that it did.
//! - EFFECT-4: a job that reads the clock starts once after an outage, and for no past period unless a person asks.
//! - EFFECT-5: after the printed steps, each period has reached each window job of a chain, after its input.
//! - EFFECT-6: under `--owes each`, the periods of a timing begin in order. A stopped repair begins no attempt.

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::coverage::Window;
use belfry_core::run::Trigger;
use belfry_core::{BackfillId, RunId, UnixMillis};

use super::{Checked, Offer, breach, declared_name, is_within, second};

/// Seconds between two instants.
pub(crate) const PERIOD: u64 = 10;

/// The way in which a job finds its work.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Job {
    /// It reads the clock, as a backup does.
    Current,
    /// It reads the nominal time, as the payout of a month does.
    Period,
    /// It reads both ends of its window.
    Window,
}

/// A schedule as its author knows it.
pub(crate) struct Authored {
    pub(crate) job: Job,
    pub(crate) owes_each: bool,
    /// The job skips its effect if it has had it under the same key.
    pub(crate) has_key: bool,
    pub(crate) upstream: Option<String>,
}

/// The result that the cluster has heard for an attempt with an effect.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Told {
    Success,
    Failure,
    /// A proxy has answered in its place.
    Doubt,
    /// A shutdown or a signal has ended it.
    Killed,
    /// Its executor is lost.
    Nothing,
}

#[derive(Default)]
pub(crate) struct Effects {
    schedules: BTreeMap<String, Authored>,
    /// The periods of each schedule and item.
    periods: BTreeMap<(String, u64), Period>,
    /// The keys under which each schedule and item has had an effect.
    keys: BTreeSet<(String, String)>,
    /// The runs that a person has asked for by name, done or not.
    forced: BTreeSet<RunId>,
    /// The triggers by which a person wants to do an owed period, each with that period.
    by_hand: BTreeMap<RunId, u64>,
    /// The triggers by which a person wants to hasten a retry, each with the run of that retry.
    hastening: BTreeMap<RunId, RunId>,
    /// The runs for the second instant of a period, each with its schedule and that instant. Their key is not that of the first.
    moved: BTreeMap<RunId, (String, UnixMillis)>,
    /// The parts of repairs that a person has stopped.
    stopped: BTreeSet<BackfillId>,
    /// The newest period that the timing of each schedule and item has begun.
    newest_begun: BTreeMap<String, u64>,
    /// Number of effects so far. It orders them.
    count: u32,
}

#[derive(Default)]
struct Period {
    effects: Vec<Effect>,
    /// The place of the last attempt that had its effect, or found by its key that it was done.
    last_order: u32,
    /// The place of that attempt for a second instant, which an edit has moved into the period.
    second_order: u32,
    is_due: bool,
    /// An edit had left its instant out.
    is_left_out: bool,
    /// An executor or a person has said that its work is done.
    is_settled: bool,
    /// It is an instant that a whole list has had. Only the items have its work.
    is_of_group: bool,
    is_excused: bool,
    /// It lies in the present pause, and nothing else excuses it.
    is_paused: bool,
    /// A pause has skipped it.
    was_paused: bool,
    /// A person has agreed to run it again although it is done.
    may_redo: bool,
    /// A person has agreed to run it although it may be done.
    may_double: bool,
    /// The report has said that an edit has given it a second run.
    is_told_doubled: bool,
}

#[derive(Clone, Copy)]
struct Effect {
    run: RunId,
    told: Told,
    order: u32,
    /// The last instant of the coalescing resume or the lost merged run that had it. Only a run for that instant has the same key.
    resumed_until: Option<UnixMillis>,
}

impl Effects {
    pub(crate) fn create(&mut self, name: &str, authored: Authored) {
        self.schedules.insert(name.to_owned(), authored);
    }

    pub(crate) fn job_of(&self, name: &str) -> Job {
        self.schedules[name].job
    }

    pub(crate) fn owe_each(&mut self, name: &str) {
        self.schedules.entry(name.to_owned()).and_modify(|it| it.owes_each = true);
    }

    /// Notes that the work of a period is due, unless a person has paused its schedule or item.
    pub(crate) fn instant(&mut self, name: &str, at: u64, is_paused: bool) {
        let period = self.period(name, at);
        period.is_due = true;
        period.is_paused |= is_paused && !period.is_excused;
        period.is_excused |= is_paused;
        period.was_paused |= is_paused;
    }

    /// Reports whether a schedule or a whole list has had an instant.
    pub(crate) fn has_had(&self, name: &str, at: u64) -> bool {
        self.periods.get(&(name.to_owned(), at)).is_some_and(|it| it.is_due || it.is_of_group)
    }

    /// Notes that only Belfry's own hold has skipped an instant. That excuses no work, although the resume may.
    pub(crate) fn hold(&mut self, name: &str, at: u64) {
        let has_work = self.job_of(declared_name(name)) != Job::Current;
        let period = self.period(name, at);
        period.is_excused &= !(period.is_paused && has_work);
    }

    /// Notes that a pause is over, so that no later resume is about its periods.
    pub(crate) fn end_pause(&mut self, name: &str) {
        self.periods.iter_mut().filter(|((own, _), _)| own == name).for_each(|(_, it)| it.is_paused = false);
    }

    /// Notes that an instant has got its row only when an edit was undone. The pause that has skipped it may be over.
    pub(crate) fn leave_out(&mut self, name: &str, at: u64, is_in_present_pause: bool) {
        let period = self.period(name, at);
        period.is_left_out = true;
        period.is_paused &= is_in_present_pause;
    }

    /// Notes whether a whole list was paused at an instant. That excuses the items that it lacks, too.
    pub(crate) fn instant_of_group(&mut self, name: &str, at: u64, is_paused: bool) {
        let period = self.period(name, at);
        period.is_of_group = true;
        period.is_excused |= is_paused;
    }

    pub(crate) fn excuse(&mut self, name: &str, window: Window) {
        for at in instants_in(window) {
            let period = self.period(name, at);
            (period.is_excused, period.is_paused) = (true, false);
        }
    }

    /// Takes back the excuse of periods that a person has dismissed because they were done. The work downstream is still wanted.
    pub(crate) fn confirm(&mut self, name: &str, window: Window) {
        instants_in(window).for_each(|at| self.period(name, at).is_excused = false);
        self.accept(name, window);
    }

    /// Notes the end of a hold. Unless a person gives its periods up, their work is wanted.
    pub(crate) fn resume(&mut self, name: &str, is_wanted: bool) {
        let is_wanted = is_wanted && self.job_of(declared_name(name)) != Job::Current;
        for (_, period) in
            self.periods.iter_mut().filter(|((own, _), it)| it.is_paused && is_within(own, name))
        {
            period.is_excused = !is_wanted;
        }
    }

    /// Notes that only Belfry's own hold is left, so that the periods which a person has given up stay so.
    pub(crate) fn end_holds_of_people(&mut self, name: &str) {
        let own = self.periods.iter_mut().filter(|((own, _), _)| own == name);
        own.for_each(|(_, it)| it.is_paused &= !it.is_excused);
    }

    /// Reports whether a person has excused an instant of a whole list. `None` if the list has not had that instant.
    pub(crate) fn pause_of_group(&mut self, name: &str, at: u64) -> Option<bool> {
        let period = self.period(name, at);
        period.is_of_group.then_some(period.is_excused)
    }

    pub(crate) fn force(&mut self, run: RunId) {
        self.forced.insert(run);
    }

    pub(crate) fn permit_redo(&mut self, name: &str, window: Window) {
        self.periods_in(name, window).into_iter().for_each(|at| self.period(name, at).may_redo = true);
    }

    pub(crate) fn permit_double(&mut self, name: &str, window: Window) {
        self.periods_in(name, window).into_iter().for_each(|at| self.period(name, at).may_double = true);
    }

    /// The periods whose first or second instant lies in a window.
    fn periods_in(&self, name: &str, window: Window) -> Vec<u64> {
        let moved = self.moved.values().filter(|(own, at)| own == name && window.has(*at));
        instants_in(window).chain(moved.map(|(_, at)| second(*at) / PERIOD * PERIOD)).collect()
    }

    pub(crate) fn hear_of_double(&mut self, name: &str, at: u64) {
        self.period(name, at).is_told_doubled = true;
    }

    /// Lets a trigger do an owed period under `--owes each`. That is how people say "run it again".
    pub(crate) fn run_by_hand(&mut self, run: RunId, name: &str, owed: Option<u64>) {
        self.force(run);
        if self.schedules[declared_name(name)].owes_each {
            self.by_hand.extend(owed.map(|at| (run, at)));
        }
    }

    /// Lets an extra run that no person has asked for do the work that its trigger was meant for, as a careless job would (TRIGGER-1).
    pub(crate) fn run_unasked(&mut self, Offer { name, run, .. }: &Offer) {
        let own = &self.schedules[declared_name(name)];
        let mut due = self.periods.iter().filter(|((other, _), it)| other == name && it.is_due);
        let is_left = |((_, at), it): &(&(String, u64), &Period)| {
            !it.is_settled && !self.is_excused(name, *at) && (own.owes_each || !self.follows_pause(name, *at))
        };
        let meant = if own.owes_each { due.find(is_left) } else { due.next_back().filter(is_left) };
        if let Some(((_, at), _)) = meant.filter(|_| own.job != Job::Current) {
            self.by_hand.insert(run.id, *at);
        }
    }

    /// Notes that an executor or a person has called the work of a window done.
    pub(crate) fn settle(&mut self, name: &str, window: Window) {
        self.periods_in(name, window).into_iter().for_each(|at| self.period(name, at).is_settled = true);
    }

    /// Lets a trigger do the period of a run that waits for its retry.
    pub(crate) fn hasten(&mut self, trigger: RunId, name: &str, (retried, at): (RunId, u64)) {
        self.run_by_hand(trigger, name, Some(at));
        self.hastening.insert(trigger, retried);
    }

    /// Reports whether a run is such a trigger or such a retry, and both have succeeded.
    pub(crate) fn is_doubled_in_haste(&self, run: RunId) -> bool {
        let effects = || self.periods.values().flat_map(|period| &period.effects);
        let has_succeeded = |run: &RunId| effects().any(|it| it.run == *run && it.told == Told::Success);
        let mut pairs = self.hastening.iter().map(|(trigger, retried)| [*trigger, *retried]);
        pairs.any(|pair| pair.contains(&run) && pair.iter().all(has_succeeded))
    }

    /// Takes the signs of work so far for plain failures. A former level may have kept no record of them.
    pub(crate) fn forget_signs(&mut self) {
        for effect in self.periods.values_mut().flat_map(|period| &mut period.effects) {
            if matches!(effect.told, Told::Doubt | Told::Killed) || self.by_hand.contains_key(&effect.run) {
                effect.told = Told::Failure;
            }
        }
    }

    /// Gives up the paused periods of the items that a former level has deleted. `kept` has the others, each with the second since which it is known.
    pub(crate) fn forget_pauses_except(&mut self, kept: &BTreeMap<String, u64>) {
        let is_lost = |(own, at): &&(String, u64)| kept.get(own).is_none_or(|since| at <= since);
        for (own, at) in self.periods.keys().filter(is_lost).cloned().collect::<Vec<_>>() {
            let follows_pause = self.follows_pause(&own, at);
            let period = self.period(&own, at);
            (period.is_paused, period.is_excused) = (false, period.is_excused || follows_pause);
        }
    }

    pub(crate) fn stop(&mut self, part: BackfillId) {
        self.stopped.insert(part);
    }

    /// Notes an effect of a cluster whose history is lost.
    pub(crate) fn act_unseen(&mut self, name: &str, at: u64) {
        self.count += 1;
        let effect = Effect { run: RunId(0), told: Told::Doubt, order: self.count, resumed_until: None };
        // Its key is lost, too.
        self.force(effect.run);
        let period = self.period(name, at);
        period.last_order = effect.order;
        period.effects.push(effect);
    }

    /// Notes that a person has looked at the result of some periods and accepts it, whatever its input was.
    pub(crate) fn accept(&mut self, name: &str, window: Window) {
        self.settle(name, window);
        instants_in(window).for_each(|at| self.period(name, at).last_order = u32::MAX);
    }

    /// Notes the effect of a person's own work on a window.
    pub(crate) fn do_by_hand(&mut self, name: &str, window: Window) {
        self.count += 1;
        let effect =
            Effect { run: RunId::default(), told: Told::Success, order: self.count, resumed_until: None };
        // No key guards it.
        self.forced.insert(effect.run);
        self.work_in(name, window).into_iter().for_each(|at| self.period(name, at).effects.push(effect));
        self.accept(name, window);
    }

    /// Reports whether a person has excused all periods of a window.
    pub(crate) fn is_given_up(&self, name: &str, window: Window) -> bool {
        instants_in(window)
            .all(|at| self.periods.contains_key(&(name.to_owned(), at)) && self.is_excused(name, at))
    }

    /// Reports whether all the work of a window is there.
    pub(crate) fn is_done(&self, name: &str, window: Window) -> bool {
        let wanted = self.work_in(name, window);
        !wanted.is_empty() && wanted.into_iter().all(|at| self.has_had_effect(name, at))
    }

    /// Reports whether each period of a window has had its effect, also for a job that reads only its nominal time.
    pub(crate) fn is_all_done(&self, name: &str, window: Window) -> bool {
        self.is_done(name, window) && instants_in(window).all(|at| self.has_had_effect(name, at))
    }

    fn has_had_effect(&self, name: &str, at: u64) -> bool {
        self.periods.get(&(name.to_owned(), at)).is_some_and(|it| !it.effects.is_empty())
    }

    /// The periods that a job works on if it gets a window.
    fn work_in(&self, name: &str, window: Window) -> Vec<u64> {
        match self.schedules[declared_name(name)].job {
            Job::Current => Vec::new(),
            Job::Period if is_moved(window) => vec![second(window.end) / PERIOD * PERIOD],
            Job::Period => instants_in(window).last().into_iter().collect(),
            Job::Window => instants_in(window).collect(),
        }
    }

    /// Judges the begin of an attempt.
    pub(crate) fn begin(&mut self, now: u64, Offer { name, run, definition, .. }: &Offer) -> Checked {
        let own = &self.schedules[declared_name(name)];
        let is_unasked =
            !run.is_remedy() && !run.is_hastened() && !run.window().is_empty() && run.attempt.0 == 0;
        if is_moved(run.window()) {
            self.moved.insert(run.id, (name.clone(), run.nominal_at));
        }
        if matches!(run.trigger, Trigger::Backfill(part) if self.stopped.contains(&part)) {
            return breach("EFFECT-6: a stopped repair goes on", format!("#{} of {name}", run.id));
        }
        if is_unasked && own.owes_each && own.upstream.is_none() && !definition.merges_by_accident() {
            let at = second(run.nominal_at);
            if self.newest_begun.insert(name.clone(), at) > Some(at) {
                return breach("EFFECT-6: periods begin out of order", format!("#{} of {name}", run.id));
            }
        }
        let has_newer =
            self.periods.get(&(name.clone(), now / PERIOD * PERIOD)).is_some_and(|it| !it.is_excused)
                && second(run.nominal_at) + PERIOD <= now;
        // A row cannot merge over the instants of a pause, or over those that an edit has left out.
        let is_apart = self
            .periods
            .get(&(name.clone(), second(run.nominal_at) + PERIOD))
            .is_some_and(|it| it.is_excused || it.is_left_out);
        if own.job == Job::Current && own.upstream.is_none() && is_unasked && has_newer && !is_apart {
            return breach(
                "EFFECT-4: a job that reads the clock starts for a past period",
                format!("#{} of {name}", run.id),
            );
        }
        Ok(())
    }

    /// Lets an attempt have its effect. `key` is the one that the manual tells a job to guard its effect with.
    pub(crate) fn act(&mut self, offer: &Offer, key: &str, told: Told) -> Checked {
        let Offer { name, run, .. } = offer;
        let own = &self.schedules[declared_name(name)];
        let has_key = own.has_key;
        let mut instants = self.work_in(name, run.window());
        instants.extend(self.by_hand.get(&run.id));
        self.count += 1;
        for at in &instants {
            // A person who triggers a run has been told that it does not wait for its input.
            self.period(name, *at).last_order = if run.is_hastened() { u32::MAX } else { self.count };
        }
        if told == Told::Success {
            self.settle(name, run.window());
        }
        // The window of a second instant has no whole period. It reads the input of that instant, which may be the period's only one.
        if is_moved(run.window()) {
            self.period(name, second(run.nominal_at) / PERIOD * PERIOD).second_order = self.count;
        }
        if has_key && !self.keys.insert((name.clone(), key.to_owned())) {
            return Ok(());
        }
        let resumed_until = (run.trigger == Trigger::Resume
            || (run.merged_count > 0 && told == Told::Nothing))
            .then_some(run.nominal_at);
        let (effect, is_forced) =
            (Effect { run: run.id, told, order: self.count, resumed_until }, self.forced.contains(&run.id));
        let is_moved = is_moved(run.window());
        for at in instants {
            let period = self.periods.entry((name.clone(), at)).or_default();
            let details = format!("#{} of {name} has period {at}", run.id);
            let is_asked_for = is_forced || (period.may_redo && run.is_remedy());
            for former in &period.effects {
                let is_retry = former.run == run.id;
                let was_moved = self.moved.contains_key(&former.run);
                let is_guarded = has_key
                    && !self.forced.contains(&former.run)
                    && was_moved == is_moved
                    && former.resumed_until.is_none_or(|it| it == run.nominal_at);
                match former.told {
                    _ if is_asked_for => {}
                    // A retry goes on after a trigger. The report must say so if both succeed.
                    _ if self.hastening.get(&former.run) == Some(&run.id) => {}
                    _ if period.is_told_doubled && is_moved != was_moved => {}
                    // The warning of the edit says that the period is owed, and fires again.
                    Told::Doubt | Told::Killed if is_moved && !was_moved => {}
                    // A person has asked for the first instant by name, after that warning.
                    _ if is_moved && self.forced.contains(&former.run) => {}
                    // The effect of a stalled attempt may come after that of a redo.
                    _ if is_guarded && told != Told::Nothing => {
                        return breach("EFFECT-2: a key does not guard the effect", details);
                    }
                    // The report must say so once the lost executor is back.
                    _ if told == Told::Nothing && !run.is_remedy() => {}
                    Told::Success if told != Told::Nothing => {
                        return breach("EFFECT-3: done work runs again unasked", details);
                    }
                    Told::Doubt | Told::Killed if !is_retry && !period.may_double => {
                        return breach("EFFECT-3: work that may be done runs again unasked", details);
                    }
                    // A plan says that a failed run may have done a part of its work.
                    Told::Success | Told::Doubt | Told::Killed | Told::Failure | Told::Nothing => {}
                }
            }
            period.effects.push(effect);
        }
        Ok(())
    }

    /// Reports whether an attempt of a run has had an effect, as a person finds by looking.
    pub(crate) fn has_effect(&self, run: RunId) -> bool {
        self.periods.values().any(|period| period.effects.iter().any(|effect| effect.run == run))
    }

    /// Reports whether a newer run that no person has forced has had an effect of this run, too.
    pub(crate) fn is_doubled(&self, run: RunId) -> bool {
        let has =
            |period: &Period, fits: &dyn Fn(RunId) -> bool| period.effects.iter().any(|it| fits(it.run));
        self.periods.values().any(|period| {
            !period.may_redo
                && has(period, &|it| it == run)
                && has(period, &|it| it > run && !self.forced.contains(&it))
        })
    }

    /// Judges the night, once the report is clean.
    pub(crate) fn close(&self, dawn: u64) -> Checked {
        for ((name, at), period) in self.periods.iter().filter(|((_, at), it)| it.is_due && *at <= dawn) {
            let own = &self.schedules[declared_name(name)];
            if own.job == Job::Current || self.is_excused(name, *at) {
                continue;
            }
            if period.effects.is_empty() {
                let kind = match own.owes_each || own.job == Job::Period {
                    true => "EFFECT-1: a period has no effect behind a clean report",
                    false => "EFFECT-5: a period never reaches a window job",
                };
                return breach(kind, format!("period {at} of {name}"));
            }
            for (upstream, input) in self.inputs(name, *at) {
                let is_late = |first: &Effect| {
                    let was_read = self.moved.contains_key(&first.run) && first.order < period.second_order;
                    first.order > period.last_order && !was_read
                };
                if own.job == Job::Window && input.effects.first().is_some_and(is_late) {
                    return breach(
                        "EFFECT-5: a period has passed a link before its input",
                        format!("period {at} of {name}, after {upstream}"),
                    );
                }
            }
        }
        Ok(())
    }

    /// Reports whether a person has excused a period, or all of its input.
    fn is_excused(&self, name: &str, at: u64) -> bool {
        let mut inputs = self.inputs(name, at).peekable();
        self.periods[&(name.to_owned(), at)].is_excused
            || (inputs.peek().is_some() && inputs.all(|(upstream, _)| self.is_excused(upstream, at)))
    }

    /// Reports whether a pause upstream has skipped all input of a period. The period is excused while that one is undecided.
    fn follows_pause(&self, name: &str, at: u64) -> bool {
        let mut inputs = self.inputs(name, at).peekable();
        inputs.peek().is_some() && inputs.all(|(other, it)| it.was_paused || self.follows_pause(other, at))
    }

    /// Finds that period in the upstream schedule, or in each of its items.
    fn inputs<'a>(&'a self, name: &str, at: u64) -> impl Iterator<Item = (&'a str, &'a Period)> + use<'a> {
        let upstream = self.schedules[declared_name(name)].upstream.as_deref();
        let all = self.periods.iter().filter(move |((other, other_at), period)| {
            *other_at == at && period.is_due && upstream.is_some_and(|upstream| is_within(other, upstream))
        });
        all.map(|((name, _), period)| (name.as_str(), period))
    }

    fn period(&mut self, name: &str, at: u64) -> &mut Period {
        self.periods.entry((name.to_owned(), at)).or_default()
    }
}

/// Reports whether a window ends at an instant that an edit has moved into the middle of a period.
pub(crate) fn is_moved(window: Window) -> bool {
    !window.is_empty() && second(window.end) % PERIOD == PERIOD / 2
}

pub(crate) fn instants_in(window: Window) -> impl Iterator<Item = u64> {
    (second(window.start) / PERIOD + 1..=second(window.end) / PERIOD).map(|number| number * PERIOD)
}
