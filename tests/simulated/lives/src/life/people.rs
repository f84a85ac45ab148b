//! The acts of the night. Any act meets any schedule, and the core refuses those that make no sense.

use belfry_core::coverage::Window;
use belfry_core::{Action, Feature, Run, RunId, Schedule};

use super::leader::{next_instant, or_never, previous_instant};
use super::{Life, key, seconds};
use crate::draw::{Act, Options, Verb};
use crate::witness::{Checked, Offer, first_name};

/// The options that belong to a timing.
const OF_TIMING: [&str; 5] = ["every", "delay", "end", "freeze", "spread"];

impl Life {
    pub(super) fn act(&mut self, act: &Act) -> Checked {
        match act.verb {
            Verb::Ordinary => self.ordinary = Some(Default::default()),
            Verb::TakeBack => self.take_back(act)?,
            Verb::Cancel if self.may_work_by_hand(act) => self.work_by_hand(act)?,
            Verb::Mistake => self.make_mistake(act)?,
            Verb::Undo => self.undo_mistake(act.schedule)?,
            Verb::Move => self.move_timing(act.schedule)?,
            Verb::Stop => self.stop_repair(act)?,
            Verb::Restore(seconds) => self.restore_paused(seconds),
            Verb::ResumeCluster => drop(self.apply("resume-cluster")),
            Verb::Create => {
                let mut file = act.options.clone();
                let knows_kind =
                    self.ordinary.is_none() || file.get("job").is_some_and(|job| job == "current");
                if knows_kind && act.pick.is_multiple_of(3) {
                    file.insert("owes-latest", "yes".to_owned());
                }
                if self.ordinary.is_some() {
                    file.extend(self.author(act.schedule, &act.options));
                }
                self.declare("create", act.schedule, file)?
            }
            Verb::Edit => self.edit(act.schedule, &act.options)?,
            Verb::Release(release) => self.release(release, act)?,
            Verb::Resolve => self.settle_one(act.pick)?,
            Verb::Repair | Verb::Plan | Verb::GivePlan => self.repair(act, &self.range(act))?,
            Verb::Ask => {
                if let Some(run) = self.pick_run(act, |_| true) {
                    self.follow(&self.why(run))?;
                }
            }
            Verb::Break(trouble, seconds) => {
                if let Some(name) = self.subject(act).map(|it| first_name(&it.key.name)) {
                    self.executors.troubles.insert(name, (trouble, self.now + seconds));
                }
            }
            Verb::Freeze(seconds) => {
                self.freeze = self.now + 1..self.now + seconds;
                self.apply(&format!("calendar ice days={}", self.now));
                self.lead();
            }
            Verb::Outage(seconds) => {
                self.now += seconds;
                self.lead();
                self.note_deletions()?;
            }
            Verb::RetirePool => self.executors.is_pool_retired = true,
            Verb::Restart => self.restart()?,
            Verb::RaiseFrom(_) => self.upgrade()?,
            Verb::Prune => self.prune(),
            Verb::SmallBatches if self.state().has(Feature::Chores) => {
                self.apply("chores 1");
                self.has_slow_chores = true;
            }
            _command => {
                if let Some(line) = self.line_of(act) {
                    self.say(&(line + &written(&act.options)))?;
                }
            }
        }
        Ok(())
    }

    /// The command of an act without its options, or `None` if it finds nothing to act on.
    fn line_of(&self, act: &Act) -> Option<String> {
        let subject = self.subject(act)?;
        let name = &subject.key.name;
        let range = self.range(act);
        let is_over = |run: &Run| run.state.ending().is_some();
        Some(match act.verb {
            Verb::Delete => format!("delete {name}"),
            // No client gives the hold of an import an end.
            Verb::Pause
                if act.pick.is_multiple_of(5)
                    && self.state().has(Feature::HoldKinds)
                    && !act.options.contains_key("until") =>
            {
                format!("pause {name} reason=why kind=import")
            }
            Verb::Pause => format!("pause {name} reason=why"),
            Verb::Resume if self.resumes_plainly(subject, act) => format!("resume {name} missed=owe"),
            Verb::Resume => format!("resume {name} from=0"),
            Verb::Trigger if act.pick.is_multiple_of(4) => format!("trigger {name} ignore-freeze=yes"),
            Verb::Trigger if act.pick.is_multiple_of(3) && self.witness.has_one_state => {
                format!("trigger {name} extra=yes")
            }
            Verb::Trigger => format!("trigger {name}"),
            Verb::Cancel => format!("cancel #{} reason=why", self.pick_run(act, |run| !is_over(run))?),
            Verb::Repeat => format!("repeat #{} reason=why", self.pick_run(act, is_over)?),
            Verb::MakeUp => {
                let periods = self.state().periods(subject.id);
                let owed = pick(periods.spans(Window::ALL).filter(|span| span.kind.is_owed()), act.pick)?;
                format!("make-up {name} {}", seconds(owed.first))
            }
            Verb::Dismiss => format!("dismiss {name} {range}"),
            Verb::Backfill => format!("backfill {name} {range}"),
            Verb::ControlBackfill => {
                let open = self
                    .schedules()
                    .flat_map(|it| self.state().backfills_of(it.id))
                    .filter(|it| !it.state.has_ended());
                let backfill = pick(open, act.pick / 3)?;
                let is_whole = backfill.repair.is_some() && self.state().has(Feature::WholeRepairs);
                let cancel = if is_whole && act.pick.is_multiple_of(2) { "stop-repair" } else { "cancel" };
                format!("control {} {}", backfill.id, ["pause", "resume", cancel][act.pick % 3])
            }
            Verb::Roster if subject.definition.has_roster() => {
                format!("roster {}", subject.key.declared().name)
            }
            Verb::Pool => "pool default".into(),
            Verb::Namespace => "namespace default".into(),
            Verb::DeleteObject => format!(
                "delete-object {}",
                ["pool default", "calendar ice", "namespace default"][act.pick % 3]
            ),
            _other => return None,
        })
    }

    /// Some of the last minute.
    fn range(&self, act: &Act) -> String {
        let until = self.now - (act.pick % 3 * 7) as u64;
        format!("from={} until={until}", until.saturating_sub(5 + (act.pick % 47) as u64).max(1))
    }

    pub(super) fn edit(&mut self, name: &'static str, changes: &Options) -> Checked {
        let Some(mut file) = self.files.get(name).cloned() else { return Ok(()) };
        file.extend(changes.clone());
        file.retain(|option, value| !value.is_empty() && *option != "paused");
        self.declare("update", name, file)
    }

    /// Reports whether a resume names no policy. Half of those without a drawn one say `--missed skip`.
    fn resumes_plainly(&self, subject: &Schedule, act: &Act) -> bool {
        // The witness of effects sees no work of another scheduler.
        let mut all = self.state().items_under(subject).chain([subject]);
        let is_seen = self.ordinary.is_none() || all.all(|it| it.pause.iter().all(|pause| pause.is_plain()));
        self.state().has(Feature::Periods)
            && is_seen
            && !act.options.contains_key("missed")
            && act.pick.is_multiple_of(2)
    }

    /// Creates or updates a schedule, as the API would.
    pub(super) fn declare(&mut self, verb: &str, name: &'static str, mut file: Options) -> Checked {
        make_valid(&mut file);
        let stored = self.named(name).map(|it| it.key.name.to_string());
        // An old process knows only the first name.
        let called = if self.state().schedule_named(&key(name)).is_some() { None } else { stored };
        let is_timed = verb == "create" || self.has_other_timing(name, &file);
        let after = file.get("skips").and_then(|second| second.parse().ok()).unwrap_or(self.now);
        let settings = self.settings(name, &self.with_stored_links(&file), is_timed.then_some(after));
        let mut line = format!("{verb} {}{settings}", called.as_deref().unwrap_or(name));
        if verb == "update" {
            line += " by=ops";
        } else if self.state().has(Feature::Periods) && !file.contains_key("delay") {
            line.extend(previous_instant(&file, self.now).map(|at| format!(" previous={at}")));
        }
        if self.say(&line)? {
            // A slip belongs to one edit.
            file.retain(|option, _| !["slip", "skips"].contains(option));
            if verb == "create" && file.contains_key("roster") {
                self.say(&format!("roster {name} join=p,q"))?;
            }
            self.files.insert(name, file);
            self.note_deletions()?;
        }
        Ok(())
    }

    /// A file whose links name a schedule by its second name, if that has never had the first.
    fn with_stored_links(&self, file: &Options) -> Options {
        let stored = |link: &str| {
            let (name, kind) = link.split_at(1);
            match (self.state().schedule_named(&key(name)), self.named(name)) {
                (None, Some(upstream)) => format!("{}{kind}", upstream.key.name),
                _known_or_missing => link.to_owned(),
            }
        };
        let mut file = file.clone();
        file.entry("after")
            .and_modify(|links| *links = links.split(',').map(stored).collect::<Vec<_>>().join(","));
        file
    }

    pub(super) fn has_other_timing(&self, name: &str, file: &Options) -> bool {
        OF_TIMING.iter().chain(&["max-runs"]).any(|option| self.files[name].get(option) != file.get(option))
    }

    /// The options of a file, with those that the API computes. `timed_after` asks for a new next instant.
    pub(super) fn settings(&mut self, name: &str, file: &Options, timed_after: Option<u64>) -> String {
        let mut line = written(file);
        if let Some(after) = timed_after {
            let begun = self.named(name).map_or(0, |it| it.counters.begun);
            let is_exhausted =
                file.get("max-runs").is_some_and(|max| max.parse().is_ok_and(|max: u64| begun >= max));
            let next = if is_exhausted { None } else { next_instant(file, after) };
            line += &format!(" next={}", or_never(next));
        }
        if file.contains_key("freeze") {
            if self.calendars(true) == 0 {
                self.apply("calendar ice");
            }
            line += &format!(" calendars={}", self.calendars(true));
        }
        if file.get("every").is_some_and(|every| every == "never") {
            line += " by-hand=yes";
        }
        line
    }

    /// Settles an UNKNOWN run: its executor comes back, or a person finds out the truth.
    fn settle_one(&mut self, number: usize) -> Checked {
        let Some(run) = pick(self.state().unknown().iter(), number / 2) else { return Ok(()) };
        if number.is_multiple_of(2) || self.is_stalled(run) {
            return self.say(&format!("resolve #{run} {} reason=seen", self.verdict(run))).map(drop);
        }
        let (token, has_worked) = self.executors.lost[&run];
        self.apply(&format!("complete #{run} t{token} {}", if has_worked { "succeeded" } else { "failed" }));
        self.witness.end(run, has_worked);
        if has_worked
            && self.ordinary.is_some()
            && let Some(run) = self.state().run(run)
        {
            let Offer { name, run, .. } = self.offer(run);
            self.effects().settle(&name, run.window());
        }
        Ok(())
    }

    /// The verdict on an UNKNOWN run. It is true, unless its attempt is still under way.
    pub(super) fn verdict(&self, run: RunId) -> &'static str {
        if let Some(verdict) = self.verdict_by_looking(run) {
            return verdict;
        }
        match self.executors.lost[&run] {
            (_, true) => "succeeded",
            (token, false) if token.0.is_multiple_of(2) => "failed",
            (_, false) => "did-not-run",
        }
    }

    /// The schedule of an act, or one of its items.
    pub(super) fn subject(&self, act: &Act) -> Option<&Schedule> {
        let schedule = self.named(act.schedule)?;
        pick(self.state().items_under(schedule).chain([schedule]), act.pick / 64)
    }

    /// One of the newest fitting runs of the subject of an act.
    pub(super) fn pick_run(&self, act: &Act, fits: impl Fn(&Run) -> bool) -> Option<RunId> {
        let runs: Vec<_> = self.state().rows(self.subject(act)?.id).filter(|run| fits(run)).collect();
        pick(runs.iter().rev().take(4), act.pick).map(|run| run.id)
    }
}

/// Drops the options that the API refuses beside the others.
pub(super) fn make_valid(file: &mut Options) {
    if !file.contains_key("after") {
        file.entry("every").or_insert("10".into());
    }
    if file.get("every").is_none_or(|every| every == "never") {
        file.retain(|option, _| !OF_TIMING[1..].contains(option));
    }
    if file.get("every").is_none_or(|every| every != "never") {
        file.entry("params").and_modify(|params| *params = "mode:final".into());
    }
    if file.contains_key("roster") {
        file.remove("each");
    }
    if file.contains_key("roster") || file.contains_key("each") {
        file.retain(|option, _| !["delay", "max-runs", "then-delete"].contains(option));
    }
}

/// The run that a command names.
pub(super) fn named_run(action: &Action) -> Option<RunId> {
    match action {
        Action::CancelRun { run, .. } | Action::RepeatRun { run, .. } => Some(*run),
        _other => None,
    }
}

pub(super) fn pick<T>(all: impl Iterator<Item = T>, number: usize) -> Option<T> {
    let mut all: Vec<_> = all.collect();
    Some(all.swap_remove(number.checked_rem(all.len())?))
}

fn written(options: &Options) -> String {
    options.iter().map(|(name, value)| format!(" {name}={value}")).collect()
}
