//! Plans of repairs: `plan NAME… [except=a,b]` shows and keeps one, `T repair plan=kept` gives it, and `progress T` follows it.

use std::fmt::Write as _;

use belfry_core::coverage::Window;
use belfry_core::repair::{Hindrance, Mode, Plan, Planner, Request, Tracker};
use belfry_core::run::Resolution;
use belfry_core::{Action, ScheduleId, UnixMillis};

use super::World;
use super::words::{Words, at, pairs, run_id};

impl World {
    /// `T repair [NAME…] [from=10 until=40] [mode=done|stale] [verdicts=#1:failed] [possibly-done=yes] [restored=yes] [plan=kept]`
    pub(super) fn repair(&self, words: &Words<'_>) -> Action {
        let plan = if words.options.contains_key("plan") {
            self.plan.clone()
        } else {
            self.state.plan_repair(&request(words), self.selected(&words.words[2..]))
        };
        let namespace = words.options.get("namespace").copied().unwrap_or("default").into();
        Action::Repair { namespace, plan: Box::new(plan), actor: "ops".into(), reason: "fixed".into() }
    }

    pub(super) fn show_plan(&mut self, words: &Words<'_>) -> String {
        let mut planner = Planner::new(request(words));
        for id in self.selected(&words.words[1..]) {
            planner.select(&self.state, self.state.schedule(id).unwrap());
        }
        for name in words.options.get("except").into_iter().flat_map(|names| names.split(',')) {
            planner.exclude(self.schedules[name]);
        }
        self.plan = Plan { request: request(words), targets: Vec::new() };
        let mut out = String::new();
        while let Some((_, entry)) = planner.step(&self.state, &mut 0) {
            if !entry.is_notable() {
                continue;
            }
            let target = entry.target;
            let window = |it: &Window| format!("({}, {}]", it.start.0 / 1000, it.end.0 / 1000);
            let mut parts = vec![format!("{} run(s) for {} period(s)", entry.runs, entry.periods)];
            parts.extend(target.windows.owed.iter().map(window));
            parts.extend(target.windows.stale.iter().map(|it| format!("stale {}", window(it))));
            parts.extend(target.triggers.iter().map(|run| format!("repeats #{run}")));
            parts.extend(target.replaced.iter().map(|run| format!("replaces #{run}")));
            parts.extend(target.resumes.then(|| "resumes".to_owned()));
            parts.extend(entry.follows.map(|id| format!("after {}", self.name_of(id))));
            parts.extend(entry.hindrances.iter().map(|it| match it {
                Hindrance::LeftOut(why, tally) => format!("leaves out {} {why:?}", tally.count),
                other => format!("{other:?}"),
            }));
            writeln!(out, "  {}: {}", self.name_of(target.schedule), parts.join(", ")).unwrap();
            self.plan.targets.push(target);
        }
        out
    }

    pub(super) fn show_progress(&self, started_at: UnixMillis) -> String {
        let mut tracker = Tracker::new(&self.state, self.plan.clone(), started_at);
        while tracker.step(&self.state, &mut 0) {}
        let it = tracker.progress;
        let left: Vec<_> = it.left.iter().map(|id| self.name_of(*id)).collect();
        let state = if it.goes_on { "goes on" } else { "over" };
        format!(
            "  {state}: {} ok, {} not ok, {} open, left {left:?}\n",
            it.succeeded, it.unsuccessful, it.open
        )
    }

    fn selected(&self, names: &[&str]) -> Vec<ScheduleId> {
        if names.is_empty() {
            return self.state.schedule_ids_in("default").collect();
        }
        names.iter().map(|name| self.schedules[*name]).collect()
    }

    fn name_of(&self, id: ScheduleId) -> &str {
        &self.state.schedule(id).unwrap().key.name
    }
}

fn request(words: &Words<'_>) -> Request {
    let verdicts = pairs(words, "verdicts").map(|(run, verdict)| {
        let verdict = match verdict.as_deref() {
            Some("succeeded") => Resolution::Succeeded,
            Some("failed") => Resolution::Failed,
            Some("did-not-run") => Resolution::DidNotRun,
            other => panic!("unknown verdict {other:?}"),
        };
        (run_id(&run), verdict)
    });
    Request {
        mode: match words.options.get("mode") {
            None => Mode::Run,
            Some(&"done") => Mode::Done,
            Some(&"stale") => Mode::Stale,
            Some(other) => panic!("unknown mode {other}"),
        },
        range: words.options.get("from").map(|from| Window::of_range(at(from), at(words.options["until"]))),
        verdicts: verdicts.collect(),
        takes_restored: words.options.contains_key("restored"),
        renews_keys: words.options.contains_key("new-key"),
        takes_doubtful: words.options.contains_key("possibly-done"),
    }
}
