//! The morning: the faults heal, and an operator gives the commands that the diagnosis prints.
//!
//! The operator gives up only work that cannot run, and knows only two things beyond the printed text: which runs hang, and which work
//! was really done.

use belfry_core::backfill::BackfillState;
use belfry_core::command::Freeze;
use belfry_core::{Feature, Run, RunId, Schedule, UnixMillis};
use belfry_diagnosis::now::{self, ChainSearch, Facts, Suspect, UnknownRun, UpstreamSearch};
use belfry_diagnosis::{names, run as story};
use belfry_proto::v1 as pb;

use super::{Life, key, seconds};
use crate::draw::Options;
use crate::witness::{Checked, breach};

/// Number of times that the operator reads the report. The old verbs need a round for each link and period. A queue of runs
/// with a broken definition and retries takes 40 seconds for each.
const ROUNDS_MAX: usize = 80;

/// Seconds between two looks at the report.
const ROUND_FOR: u64 = 10;

impl Life {
    pub(super) fn morning(&mut self, number: usize) -> Checked {
        self.heal()?;
        let dawn = self.now;
        if self.ordinary.is_some() {
            self.check_plan()?;
        } else if !number.is_multiple_of(3) && self.state().has(Feature::Repairs) {
            self.repair_at_once(dawn, number % 3 == 1)?;
        }
        for _ in 0..ROUNDS_MAX {
            self.pass(ROUND_FOR)?;
            let attention = self.attention();
            if self.answer_question(&attention)? {
                continue;
            }
            // Stale work can wait under `latest`, and the report prints its steps all the same.
            let has_steps = self.state().has(Feature::StaleByPeriod)
                && attention.concerns.iter().any(|it| it.cause() == pb::concern::Cause::StaleRuns);
            if attention.all_clear && !has_steps && self.is_calm(dawn) {
                return match &self.ordinary {
                    Some(ordinary) => ordinary.effects.close(dawn),
                    None => self.witness.close(dawn),
                };
            }
            for concern in attention.concerns.iter().chain(&attention.past_concerns) {
                self.follow(&concern.steps)?;
            }
            for run in self.open_runs(dawn).map(|run| run.id).collect::<Vec<_>>() {
                self.follow(&self.why(run))?;
            }
            self.forecasts = false;
        }
        breach("REPAIR-3: the printed steps never clear the night", self.left(dawn))
    }

    /// Ends the faults, fixes the definitions, and lifts the pauses and limits that people have set.
    fn heal(&mut self) -> Checked {
        self.executors.troubles.clear();
        self.freeze = 0..0;
        for (name, file) in self.files.clone() {
            // A start deadline and overlap policies that drop runs would leave new owed periods while the old ones are repaired.
            let is_harmful = |(option, value): &(&str, String)| {
                ["in-pool", "payload", "deadline", "limit"].contains(option)
                    || (*option == "overlap" && ["skip", "cancel-running"].contains(&&**value))
            };
            let mut fixes: Options =
                file.into_iter().filter(is_harmful).map(|(option, _)| (option, String::new())).collect();
            if self.files[name].get("params").is_some_and(|params| params.ends_with("customer")) {
                fixes.insert("params", "mode:final,customer:1".into());
            }
            // The advice of `raise-level` and of the report.
            if self.named(name).is_some_and(|it| it.definition.merges_by_accident())
                || fixes.contains_key("overlap")
            {
                fixes.extend(self.policies_of_each(&self.files[name]));
            }
            if !fixes.is_empty() {
                self.edit(name, &fixes)?;
            }
        }
        let mut lines = Vec::new();
        lines.extend(self.state().recovery().is_paused.then(|| "resume-cluster".to_owned()));
        lines.extend(self.state().pool("default").map(|_| "pool default".to_owned()));
        lines.extend(self.state().namespace("default").map(|_| "namespace default".to_owned()));
        for schedule in self.schedules() {
            if schedule.is_group() && schedule.definition.has_roster() {
                lines.push(format!("roster {} join=p", schedule.key.name));
            }
            let holds = schedule.pause.iter().flat_map(|pause| pause.holds_at(self.clock()));
            for hold in holds.filter(|hold| hold.actor == "ops") {
                lines.push(format!("resume {} reason={}", schedule.key.name, hold.reason));
            }
            for backfill in self.state().backfills_of(schedule.id) {
                if matches!(backfill.state, BackfillState::Paused(_)) {
                    lines.push(format!("control {} resume", backfill.id));
                }
            }
        }
        for line in &lines {
            // A host that has just returned lacks its rows, and the refusal says to try again.
            if !self.say(line)? && self.state().outdated().next().is_some() {
                self.lead();
                self.say(line)?;
            }
        }
        Ok(())
    }

    pub(super) fn is_calm(&self, dawn: u64) -> bool {
        self.open_runs(dawn).next().is_none() && self.state().advancing().next().is_none()
    }

    /// The runs of the night and the remedies that are not over.
    pub(super) fn open_runs(&self, dawn: u64) -> impl Iterator<Item = &Run> {
        let all =
            self.state().schedule_ids_from(Default::default()).flat_map(|id| self.state().active_runs(id));
        all.filter(move |run| run.is_remedy() || seconds(run.window_start_at) <= dawn as f64)
    }

    /// The concerns and open runs, for the text of a breach.
    pub(super) fn left(&self, dawn: u64) -> String {
        let attention = self.attention();
        let concerns = attention.concerns.iter().chain(&attention.past_concerns);
        let concerns: String = concerns.map(|it| format!("\n{}: {}", it.text, it.remedy)).collect();
        let open: Vec<_> = self.open_runs(dawn).map(|run| run.id.0).collect();
        format!("open runs {open:?}. {}{concerns}", attention.summary)
    }

    /// The answer of `belfry report` about the present.
    pub(super) fn attention(&self) -> pb::Attention {
        now::attention(&self.facts(&|_| true))
    }

    /// The causes with those about deleted schedules. The node reports their doubled work for a day, and no step ends that.
    pub(super) fn concerns_with_deleted(&self) -> Vec<pb::Concern> {
        let (state, mut facts) = (self.state(), self.facts(&|_| true));
        for schedule in state.stale_schedules().map(|id| self.schedule(id)).filter(|it| it.is_deleted()) {
            if now::is_suspect(state, schedule, facts.now) {
                let chains = &mut ChainSearch::for_many();
                facts.suspects.push(Suspect::of(state, schedule, (facts.now, Freeze::Open), chains, &mut 0));
            }
        }
        now::attention(&facts).concerns
    }

    /// The facts about some schedules, and about those that hold them up.
    pub(super) fn facts(&self, is_about: &dyn Fn(&Schedule) -> bool) -> Facts {
        let state = self.state();
        let executor = pb::ExecutorStatus {
            pool: "default".into(),
            handlers: vec!["command".into(), "new".into()],
            takes_params: true,
            knows_items: true,
            has_fixed_name: true,
            credits: 100,
            ..Default::default()
        };
        let executors =
            ["p", "q", "r"].map(|name| pb::ExecutorStatus { display_name: name.into(), ..executor.clone() });
        let mut facts = Facts {
            now: self.clock(),
            is_led: true,
            is_leader: true,
            executors: Some(executors.into()),
            ..Facts::default()
        };
        let held_up = self.schedules().filter(|it| is_about(it) && now::is_held_up(state, it));
        let mut upstream = UpstreamSearch::of(held_up.map(|it| it.id).collect());
        while !upstream.is_done() {
            upstream.step(state, facts.now);
        }
        let chains = &mut ChainSearch::for_many();
        for schedule in self.schedules().filter(|it| is_about(it) || upstream.has(it.id)) {
            // The node finds waiting and running runs through its sweep.
            if now::is_suspect(state, schedule, facts.now)
                || state.active_counts(schedule.id) != (0, 0)
                || !schedule.undecided().is_empty()
            {
                let suspect = Suspect::of(state, schedule, (facts.now, Freeze::Open), chains, &mut 0);
                facts.suspects.push(if is_about(schedule) { suspect } else { upstream.narrow(suspect) });
            }
        }
        for run in state.unknown().iter().filter_map(|id| state.run(id)) {
            let schedule = self.schedule(run.schedule);
            if is_about(schedule) || upstream.needs_verdict(schedule.id) {
                facts.unsettled.extend(UnknownRun::of(state, schedule, run, chains));
            }
        }
        facts
    }

    /// The steps of `belfry why` for a run.
    pub(super) fn why(&self, id: RunId) -> Vec<pb::Step> {
        let state = self.state();
        let Some(run) = state.run(id) else { return Vec::new() };
        let schedule = self.schedule(run.schedule);
        let times = belfry_diagnosis::periods::period(run.window(), belfry_core::coverage::PeriodKind::Open);
        let is_manual = run.trigger == belfry_core::run::Trigger::Manual;
        let shown = pb::Run {
            name: names::run_name(&schedule.key, run),
            state: names::run_state(&run.state).into(),
            reason: names::reason_of(run, state.report(id)).unwrap_or_default().into(),
            trigger: if is_manual { pb::run::Trigger::Manual.into() } else { 0 },
            window_start_time: times.start_time,
            nominal_time: times.end_time,
            merged_count: run.merged_count,
            attempt: run.attempt.0,
            ..Default::default()
        };
        let mut answer = pb::RunExplanation {
            schedule: names::schedule_name(&schedule.key),
            finding: pb::run_explanation::Finding::Row.into(),
            run: Some(shown),
            facts: story::facts::of(state, schedule, run, self.clock()),
            period: story::period(state, schedule, run.nominal_at, Some(run)),
            ..Default::default()
        };
        story::complete_by(state, &mut answer);
        answer.steps
    }

    /// Gives the commands of some steps. Of several ways, the operator takes the first.
    pub(super) fn follow(&mut self, steps: &[pb::Step]) -> Checked {
        for step in steps.iter().filter(|step| !step.text.starts_with("Or ")) {
            if step.text.contains("cannot tell") || step.command.contains(" --restored ") {
                self.check_possibly_done(step)?;
            } else if let Some(line) = self.typed(step) {
                self.answer_plan(&line)?;
                // This step gives up a run that cannot begin.
                if step.text.contains("values do not fit") {
                    self.say(&line)?
                } else {
                    self.obey(&line)?
                };
            }
        }
        Ok(())
    }

    /// Gives a printed command. A person who follows the report wants each period done once, so it excuses and permits nothing.
    pub(super) fn obey(&mut self, line: &str) -> Checked<bool> {
        self.witness.is_advised = true;
        let is_accepted = self.say(line)?;
        self.witness.is_advised = false;
        Ok(is_accepted)
    }

    /// A printed command as a line of a script. `None` if it changes nothing, gives work up, or does not apply.
    pub(super) fn typed(&self, step: &pb::Step) -> Option<String> {
        let words: Vec<_> = step.command.split(' ').map(|word| word.trim_start_matches("default/")).collect();
        let mut options = String::new();
        for (place, word) in words.iter().enumerate() {
            let time = || {
                let at: jiff::Timestamp = words[place + 1].parse().expect("a printed time can be read");
                seconds(UnixMillis(at.as_millisecond()))
            };
            match *word {
                "--from" => options += &format!(" from={}", time()),
                "--to" => options += &format!(" until={}", time()),
                "--reprocess" | "--stale" => options += &format!(" mode={}", &word[2..]),
                "--unless-served" => options += " unless-done=yes",
                "--failed" | "--downstream" | "--possibly-done" | "--restored" => {
                    options += &format!(" {}=yes", &word[2..])
                }
                _other => {}
            }
        }
        let run = || self.run_named(&step.subject);
        Some(match words[1..] {
            [.., "--dry-run"] => return None,
            ["run", "cancel", ..] if step.text.contains("hangs") && !self.hangs(run()?) => return None,
            ["run", "repeat", ..] if step.text.starts_with("Check whether") && self.has_worked(run()?) => {
                return None;
            }
            ["run", verb @ ("cancel" | "repeat"), ..] => {
                format!("{verb} #{} reason=printed{options}", run()?)
            }
            ["run", "resolve", ..] => format!("resolve #{} {} reason=printed", run()?, self.verdict(run()?)),
            ["schedule", verb @ ("resume" | "trigger"), name, ..] => format!("{verb} {name}{options}"),
            ["repair", name, ..] if step.text.contains("asks for each result") => {
                format!("repair {name}{options}{}", self.verdicts())
            }
            ["repair", name, ..] => format!("repair {name}{options}"),
            ["backfill", "create", name, ..] => format!("backfill {name}{options}"),

            ["schedule", "dismiss", name, ..]
                if step.text.starts_with("Once you have undone") || self.cannot_run(name) =>
            {
                format!("dismiss {name}{options}")
            }
            _ => return None,
        })
    }

    /// Reports whether a schedule owes the instants of an empty roster, or a trigger whose parameters are gone.
    fn cannot_run(&self, name: &str) -> bool {
        let state = self.state();
        let Some(schedule) = state.schedule_named(&key(name)) else { return false };
        let is_unfit = |run: &Run| run.values_under(&schedule.definition).is_none();
        schedule.is_group()
            || (!state.has_owed_time(schedule.id) && state.failed_trigger(schedule).is_some_and(is_unfit))
    }

    fn run_named(&self, name: &str) -> Option<RunId> {
        let state = self.state();
        let (key, run) = names::parse_run(name, usize::MAX).ok()?;
        let mut schedules = state.schedule_named(&key).into_iter().chain(state.deleted_named(&key));
        schedules.find_map(|it| state.run_at(it.id, run.nominal_at, run.series)).map(|run| run.id)
    }
}
