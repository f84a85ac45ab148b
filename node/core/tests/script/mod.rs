//! Plays scripts of commands, and checks the invariants and a restart after each command.
//!
//! Times are seconds. Runs are named `#1`, `#2`, …, tokens `t1`, `t2`, …. `NAME@10..50/10` is the chain of
//! instants with which the ticker catches up. `tally NAME` counts rows that are too many to read.
//!
//! `tests/simulated/lives` writes its commands in this language, and includes this module.

#![allow(clippy::unwrap_used, reason = "this is a test")]

mod actions;
mod archives;
pub(crate) mod consequences;
mod declarations;
mod items;
mod owners;
mod render;
mod repairs;
mod words;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use belfry_core::change::Note;
use belfry_core::command::{Action, Applied, Command, Outcome, RequestKey};
use belfry_core::state::{BlockId, Record, Restoration};
use belfry_core::{BackfillId, FEATURE_LEVEL, LogPosition, RunId, ScheduleId, State, UnixMillis};

use consequences::Every;
pub(crate) use items::group;
use render::{render, render_object};
use words::{Words, at, run_id};

/// The timing of most scripts.
pub(crate) const TIMETABLE: Every = Every { millis: 10_000 };

/// Plays the commands of a script and writes the script anew. Comments and empty lines keep their places among the commands.
pub(crate) fn play(mut world: World, script: &str) -> String {
    let mut out = String::new();
    for line in script.lines() {
        if let Some(command) = line.strip_prefix("> ") {
            writeln!(out, "> {command}").unwrap();
            out.push_str(&world.step(command));
        } else if matches!(line, "" | "#") || line.starts_with("# ") {
            writeln!(out, "{line}").unwrap();
        }
    }
    out
}

pub(crate) struct World {
    pub(crate) state: State,
    /// Checks FORECAST-1 before each command.
    pub(crate) checks_forecasts: bool,
    /// The blocks on disk, as checkpoints of changed blocks after every command leave them.
    stored: BTreeMap<BlockId, Vec<Record>>,
    index: u64,
    plan: belfry_core::repair::Plan,
    schedules: BTreeMap<String, ScheduleId>,
}

/// A cluster at the newest feature level.
impl Default for World {
    fn default() -> Self {
        Self::at_level(FEATURE_LEVEL)
    }
}

impl World {
    /// A cluster with an empty log. It has feature level 1 until a command raises it.
    pub(crate) fn empty() -> Self {
        Self {
            state: State::default(),
            checks_forecasts: false,
            stored: BTreeMap::new(),
            index: 0,
            plan: Default::default(),
            schedules: BTreeMap::new(),
        }
    }

    /// A cluster whose first log entry has raised the feature level.
    pub(crate) fn at_level(level: u32) -> Self {
        let mut world = Self::empty();
        world.step(&format!("0 raise {level}"));
        world
    }

    /// Begins a run, and lets it end at once with a result.
    pub(crate) fn execute(&mut self, now: u32, run: RunId, result: &str) {
        self.step(&format!("{now} begin A #{run}.1"));
        let token = self.state.run_state(run).unwrap().lease().unwrap().token;
        self.step(&format!("{now} complete #{run} t{} {result}", token.0));
    }

    /// Fires all schedules that are due, and gives them their next instant.
    pub(crate) fn fire_due(&mut self, now: u32, next: u32) {
        let mut line = format!("{now} fire");
        for (_, id) in self.state.due().until(at(&now.to_string())) {
            write!(line, " {}@{now}->{next}", self.state.schedule(id).unwrap().key.name).unwrap();
        }
        self.step(&line);
    }

    /// The runs that may begin, of the schedules whose names start with a prefix. The longest wait comes first.
    pub(crate) fn queue(&self, prefix: &str) -> Vec<RunId> {
        let mut runs: Vec<_> = self.state.ready().iter().map(|id| self.state.run(id).unwrap()).collect();
        runs.retain(|run| self.state.schedule(run.schedule).unwrap().key.name.starts_with(prefix));
        runs.sort_by_key(|run| self.state.queued_at(run));
        runs.iter().map(|run| run.id).collect()
    }

    /// Makes the state the beginning of a new cluster, as if it came from a snapshot.
    pub(crate) fn restore(&mut self, now: UnixMillis, is_paused: bool) {
        let (former_cluster, at) = ("former".into(), LogPosition { term: 2, index: self.index });
        self.state.begin_anew(&Restoration { former_cluster, drop_tokens: false, at, now, is_paused });
    }

    /// Plays one command, and gives its results.
    pub(crate) fn step(&mut self, line: &str) -> String {
        let words = Words::of(line);
        match words.words[0] {
            "rows" => return self.rows(words.words[1]),
            "tally" => return self.tally(words.words[1]),
            "windows" => return self.windows(words.words[1]),
            "coverage" => return self.coverage(words.words[1]),
            "undecided" => return self.undecided(words.words[1]),
            "restore" => {
                self.restore(at(words.words[1]), words.options.contains_key("paused"));
                self.checkpoint(line);
                return "restored\n".into();
            }
            "forecast" => return self.forecast(&words.from(1)),
            "plan" => return self.show_plan(&words),
            "progress" => return self.show_progress(at(words.words[1])),
            "message" => {
                return format!("  {}\n", self.state.report(run_id(words.words[1])).unwrap().message);
            }
            "keys" => {
                let keys = self.state.run(run_id(words.words[1])).unwrap().keys();
                return format!("  period={:?} idempotency={:?}\n", keys.period, keys.idempotency);
            }
            "unconfirmed" => return self.unconfirmed(words.words[1]),
            "audited" => return self.audited(),
            "ends" => return self.ends(words.words[1]),
            "backfills" => {
                let backfills = self.state.backfills_of(self.schedules[words.words[1]]);
                let ids: Vec<_> = backfills.map(|backfill| backfill.id).collect();
                let object = |id: BackfillId| render_object(&self.state.backfill_object(id).unwrap().clone());
                return ids.into_iter().map(|id| format!("  {}\n", object(id))).collect();
            }
            "outdated" => {
                let outdated: Vec<_> = self.state.outdated().map(|id| id.0).collect();
                return format!("  {outdated:?}\n");
            }
            "schedule" => return self.schedule(words.words[1]),
            "restart" => {
                self.state = State::restore(self.stored.values().flatten().cloned()).unwrap();
                return "restarted\n".into();
            }
            _ => {}
        }
        if let Some(refusal) = self.refusal(line) {
            return format!("  refused: {refusal}\n");
        }
        let applied = self.apply(self.command(line));
        assert_eq!(self.state.violations(), [], "after {line}");
        self.checkpoint(line);
        render(&applied)
    }

    /// Reads a line that changes the state.
    pub(crate) fn command(&self, line: &str) -> Command {
        let words = Words::of(line);
        let now = at(words.words[0]);
        let action = self.whole_action(&words);
        if self.checks_forecasts {
            consequences::check(&self.state, now, &action, &TIMETABLE);
        }
        let request = words.options.get("request").map(|id| RequestKey {
            id: (*id).into(),
            fingerprint: words.options.get("fingerprint").map_or(1, |value| value.parse().unwrap()),
        });
        // A change with by=NAME is kept, with the definition that it replaced.
        let note = words.options.get("by").map(|by| Note { caller: (*by).into(), ..Note::default() });
        Command { now, request, note, action }
    }

    /// Applies a command without any check.
    pub(crate) fn apply(&mut self, command: Command) -> Applied {
        self.index += 1;
        let position = LogPosition { term: 1, index: self.index };
        let declares = matches!(command.action, Action::Declare(_));
        let applied = self.state.apply(position, command);
        if declares {
            let first = words::key("");
            self.schedules
                .extend(self.state.schedules_from(&first).map(|it| (it.key.name.to_string(), it.id)));
        }
        if let Ok(Outcome::Schedule(schedule)) = &applied.outcome {
            self.schedules.insert(schedule.key.name.to_string(), schedule.id);
        }
        let items = self.state.groups().flat_map(|group| self.state.items_under(group));
        self.schedules.extend(items.map(|item| (item.key.name.to_string(), item.id)));
        applied
    }

    fn whole_action(&self, words: &Words<'_>) -> Action {
        let action = self.action(words);
        if words.options.contains_key("downstream") { Action::Downstream(Box::new(action)) } else { action }
    }

    /// The consequences of a command, which is not applied.
    fn forecast(&self, words: &Words<'_>) -> String {
        let now = at(words.words[0]);
        let action = self.whole_action(words);
        consequences::check(&self.state, now, &action, &TIMETABLE);
        consequences::render(&self.state, now, action, &TIMETABLE)
    }

    fn checkpoint(&mut self, line: &str) {
        for block in self.state.take_dirty() {
            self.stored.insert(block, self.state.block(block));
        }
        let restored = State::restore(self.stored.values().flatten().cloned()).unwrap();
        assert_eq!(restored.digest(), self.state.digest(), "a block that {line} changed was not marked");
        assert_eq!(restored.ready(), self.state.ready(), "after {line}");
        assert_eq!(restored.violations(), [], "after {line} and a restart");
    }
}
