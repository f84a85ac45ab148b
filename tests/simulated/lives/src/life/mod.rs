//! One life: the night with its acts, and the morning after. Time passes in whole seconds.

mod channel;
mod doubts;
mod executors;
mod leader;
mod mistakes;
mod operator;
mod ordinary;
mod people;
mod question;
mod repairs;
mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use belfry_core::coverage::{PeriodKind, Window};
use belfry_core::run::Series;
use belfry_core::{Action, FEATURE_LEVEL, Feature, Outcome, RunId, Schedule, ScheduleKey, State, UnixMillis};

use crate::draw::{Act, Options, Verb};
use crate::script::{TIMETABLE, World, consequences};
use crate::witness::{Breach, Checked, Witness, breach, first_name};

/// Seconds from the last act to the morning.
const LAST_HOURS: u64 = 20;

/// The commands of a life, and the breach that ended it.
pub(crate) struct Story {
    pub(crate) lines: Vec<String>,
    pub(crate) breach: Option<Breach>,
    first_level: u32,
}

impl Story {
    /// The commands of a golden script.
    pub(crate) fn commands(&self) -> String {
        self.lines.iter().map(|line| format!("> {line}\n")).collect()
    }

    /// The world in which those commands are played.
    pub(crate) fn world(&self) -> World {
        world_for(self.first_level)
    }
}

/// A script of a former level raises the level itself.
fn world_for(level: u32) -> World {
    if level == FEATURE_LEVEL { World::default() } else { World::empty() }
}

#[derive(Default)]
struct Life {
    world: World,
    witness: Witness,
    /// Present if the jobs are ordinary ones. The other witness then judges nothing.
    ordinary: Option<ordinary::Ordinary>,
    executors: executors::Executors,
    service: service::Service,
    /// The channel that watches the night.
    channel: Option<channel::Channel>,
    now: u64,
    /// The feature level of the first commands.
    first_level: u32,
    /// The newest feature level that the nodes will know.
    last_level: u32,
    /// All commands so far.
    lines: Vec<String>,
    /// The options of each schedule, as its author has them in a file.
    files: BTreeMap<&'static str, Options>,
    /// The schedules that have lost rows to retention.
    pruned: BTreeSet<String>,
    /// The seconds of the last freeze.
    freeze: Range<u64>,
    /// True while commands get a forecast first. That takes as long as hundreds of commands.
    forecasts: bool,
    /// True while chores take seconds, so that commands come between them.
    has_slow_chores: bool,
}

/// Plays acts at a feature level, or up to it if one of them is a raise.
///
/// A former level keeps its faults, and a raise does not judge the past again. So a breach counts only if the acts before
/// the raise cause none at the former level, or if it shows a damaged state.
pub(crate) fn live(acts: &[Act], level: u32) -> Story {
    let raise = acts.iter().enumerate().find_map(|(place, act)| match act.verb {
        Verb::RaiseFrom(former) if former < level => Some((place, former)),
        _other => None,
    });
    let Some((place, former)) = raise else { return story(acts, level, level) };
    let mut raised = story(acts, former, level);
    raised
        .breach
        .take_if(|breach| !breach.is_damage() && story(&acts[..=place], former, former).breach.is_some());
    raised
}

fn story(acts: &[Act], first_level: u32, last_level: u32) -> Story {
    let mut life = Life { world: world_for(first_level), first_level, last_level, ..Life::default() };
    let ended = catch_unwind(AssertUnwindSafe(|| life.play(acts))).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref().copied());
        let text = text.unwrap_or_default();
        breach(
            if text.contains("FORECAST-1") { "FORECAST-1: the excerpt lacks records" } else { "panic" },
            text,
        )
    });
    Story { lines: life.lines, breach: ended.err(), first_level }
}

impl Life {
    fn play(&mut self, acts: &[Act]) -> Checked {
        self.now = acts.first().map_or(0, |act| act.at);
        self.raise(self.first_level);
        self.channel = acts.first().and_then(|act| channel::Channel::drawn(act.pick));
        for act in acts {
            self.pass(act.at.saturating_sub(self.now))?;
            self.forecasts = act.pick.is_multiple_of(7) && act.verb != Verb::Create;
            self.act(act)?;
            if !self.state().has(Feature::KeptItems) && self.first_level < self.last_level {
                self.witness.forget_removed_items();
            }
        }
        self.pass(LAST_HOURS)?;
        self.restart()?;
        self.has_slow_chores = false;
        self.finish_chores();
        self.check_channel()?;
        self.morning(acts.first().map_or(0, |act| act.pick))?;
        self.check_state()
    }

    fn raise(&mut self, level: u32) {
        if self.state().feature_level() < level {
            self.apply(&format!("raise {level}"));
        }
        self.witness.has_one_state = self.state().has(Feature::Periods);
    }

    /// Raises the level in the night. Time that Belfry's own pause or a cancel has excused at the former level stays excused.
    fn upgrade(&mut self) -> Checked {
        if !self.state().has(Feature::ExcusesByPeople) && self.first_level < self.last_level {
            let mut skipped = Vec::new();
            for schedule in self.schedules() {
                let stored = schedule.coverage().into_iter().flat_map(|it| &it.stretches);
                let excused = stored.filter(|it| {
                    matches!(it.kind, PeriodKind::Paused | PeriodKind::Cancelled | PeriodKind::Upstream)
                });
                // A first window of that level leaves out the time of an upstream trigger.
                let first = self.state().rows(schedule.id).find(|run| run.series() == Series::Timing);
                let before = first.map(|run| Window::new(schedule.created_at, run.window_start_at));
                skipped.extend(
                    excused
                        .map(|it| it.window())
                        .chain(before)
                        .map(|window| (first_name(&schedule.key.name), window)),
                );
            }
            skipped.iter().for_each(|(name, window)| self.witness.excuse(name, *window));
            self.witness.forget_chains();
        }
        if !self.state().has(Feature::KeptItems) && self.first_level < self.last_level {
            // That level has not kept the `unless_done` of a repeat.
            let open = self.schedules().flat_map(|it| self.state().active_runs(it.id));
            let repeats: Vec<_> = open.filter(|run| run.rare.repeats.is_some()).map(|run| run.id).collect();
            repeats.into_iter().for_each(|run| self.witness.force(run));
        }
        if !self.state().has(Feature::HiddenInstants) && self.first_level < self.last_level {
            let open = self.schedules().flat_map(|it| self.state().active_runs(it.id));
            let released: Vec<_> =
                open.filter(|run| self.state().waits_of(run).is_empty()).map(|run| run.id).collect();
            released.into_iter().for_each(|run| self.witness.keep_judgement(run));
        }
        if self.first_level < self.last_level && self.ordinary.is_some() {
            self.forget_former_level();
            self.raise(self.last_level);
            self.note_healed_failures();
        }
        self.raise(self.last_level);
        self.check_state()
    }

    fn pass(&mut self, seconds: u64) -> Checked {
        for _ in 0..seconds {
            self.now += 1;
            self.lead();
            self.work()?;
            self.watch();
            self.note_deletions()?;
        }
        Ok(())
    }

    /// Applies a line of a golden script, and the chores that it leaves. Gives `None` for a rejection.
    fn apply(&mut self, line: &str) -> Option<Outcome> {
        let outcome = self.apply_alone(line);
        if !self.has_slow_chores {
            self.finish_chores();
        }
        outcome
    }

    fn finish_chores(&mut self) {
        for _ in 0..10_000 {
            if self.state().chores().is_empty() {
                return;
            }
            self.apply_alone(&format!("chores {}", self.state().chores().batch));
        }
        panic!("the chores never end");
    }

    fn apply_alone(&mut self, line: &str) -> Option<Outcome> {
        let line = format!("{} {line}", self.now);
        let command = self.world.command(&line);
        self.lines.push(line);
        self.world.apply(command).outcome.ok()
    }

    /// Applies the command of a person in the hearing of the witness. Reports whether it was accepted.
    fn say(&mut self, line: &str) -> Checked<bool> {
        let action = self.world.command(&format!("{} {line}", self.now)).action;
        let named =
            people::named_run(&action).and_then(|run| self.state().run(run)).map(|run| self.offer(run));
        if self.forecasts && !matches!(action, Action::Declare(_)) {
            self.lines.push(format!("forecast {} {line}", self.now));
            consequences::check(self.state(), self.clock(), &action, &TIMETABLE);
        }
        let (first_new, lifts_nothing) = (self.next_run(), self.lifts_no_hold(&action));
        let Some(outcome) = self.apply(line) else { return Ok(false) };
        if lifts_nothing && self.ordinary.is_some() {
            return Ok(true);
        }
        let made: Vec<_> = self.state().runs_from(first_new).map(|run| self.offer(run)).collect();
        self.witness.hear(self.now, &action, named.as_ref(), &made);
        if self.ordinary.is_some() {
            self.hear_ordinary(&action, named.as_ref(), &made);
            return Ok(true);
        }
        // A roster that waits for chores changes nothing, and gives no rejection.
        if let Action::ChangeRoster(change) = &action
            && !matches!(outcome, Outcome::Amended(0))
        {
            let group = key(&first_name(&self.schedule(change.group).key.name));
            change
                .left
                .iter()
                .for_each(|(host, _)| self.witness.remove_item(&group.with_item(host).name, false));
            if !self.state().has(Feature::KeptItems) && self.first_level < self.last_level {
                self.witness.forget_removed_items();
            }
            change
                .joined
                .iter()
                .for_each(|host| self.witness.add_item(self.now, &group.with_item(host).name));
        }
        if let Action::Repair { plan, .. } = &action {
            self.agree(plan, made)?;
        }
        self.note_deletions()?;
        Ok(true)
    }

    /// Reports whether a resume names a reason that no hold has any more.
    fn lifts_no_hold(&self, action: &Action) -> bool {
        let Action::ResumeSchedule { key, reason: Some(reason), .. } = action else { return false };
        let pauses = self.schedules().filter(|it| it.key.is_within(key)).filter_map(|it| it.pause.as_ref());
        pauses.flat_map(|it| it.holds_at(UnixMillis(0))).all(|hold| hold.reason != *reason)
    }

    fn note_deletions(&mut self) -> Checked {
        let gone = self
            .files
            .iter()
            .filter(|(name, file)| file.contains_key("then-delete") && self.named(name).is_none());
        let names: Vec<_> = gone.map(|(name, _)| name.to_string()).collect();
        self.witness.retire(&names, self.now)
    }

    /// Plays a line that changes nothing in the state.
    fn ask(&mut self, line: String) {
        self.lines.push(line.clone());
        self.world.step(&line);
    }

    /// Builds the state anew from its records, as a new leader may have done.
    fn restart(&mut self) -> Checked {
        self.check_state()?;
        self.lines.push("restart".into());
        let state = self.state();
        match State::restore(state.blocks().into_iter().flat_map(|block| state.block(block))) {
            Ok(restored) if restored.ready() == state.ready() => self.world.state = restored,
            Ok(_) => return breach("APPLY-1: a restart changes the runs that may begin", ""),
            Err(error) => return breach("APPLY-1: the records cannot be restored", error),
        }
        Ok(())
    }

    fn check_state(&self) -> Checked {
        match self.state().violations().first() {
            Some(violation) => {
                breach("APPLY-1: the state breaks its own invariants", format!("{violation:?}"))
            }
            None => Ok(()),
        }
    }

    fn state(&self) -> &State {
        &self.world.state
    }

    /// The schedule of an act. One that the service has created under its second name does not answer to the first.
    fn named(&self, name: &str) -> Option<&Schedule> {
        let state = self.state();
        state.schedule_named(&key(name)).or_else(|| state.schedule_named(&key(&format!("{name}2"))))
    }

    fn clock(&self) -> UnixMillis {
        UnixMillis(self.now as i64 * 1000)
    }

    fn next_run(&self) -> RunId {
        self.state().runs_before(RunId(u64::MAX)).next().map_or(RunId(0), |run| run.id.next())
    }

    /// All schedules and items, in order of creation.
    fn schedules(&self) -> impl Iterator<Item = &Schedule> {
        let state = self.state();
        let all = state.schedule_ids_from(Default::default()).filter_map(|id| state.schedule(id));
        all.filter(|schedule| !schedule.is_deleted())
    }
}

fn key(name: &str) -> ScheduleKey {
    ScheduleKey::new("default", name)
}

/// An instant as scripts write it.
fn seconds(at: UnixMillis) -> f64 {
    at.0 as f64 / 1000.0
}
