//! Writes results and records as the text of a script.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use belfry_core::UnixMillis;
use belfry_core::backfill::BackfillState;
use belfry_core::channel::Channel;
use belfry_core::command::{Applied, BeginResult, CompletionResult, Effect, Outcome};
use belfry_core::coverage::Window;
use belfry_core::object::{Object, ObjectKind};
use belfry_core::run::{Ending, Run, RunState, Trigger};
use belfry_core::schedule::{LastRun, Schedule};

use super::World;

impl World {
    pub(super) fn rows(&self, name: &str) -> String {
        let said = |run: &Run| self.state.report(run.id).and_then(|report| report.exit_code);
        let said = |run| said(run).map_or(String::new(), |code| format!(", exit code {code}"));
        let blocked = |run: &Run| {
            let blocked = self.state.blocked(run.id);
            blocked.map_or(String::new(), |it| {
                format!(", blocked since {}, next try at {}", show(it.since), show(it.next_try_at))
            })
        };
        let rows = self.state.rows(self.schedules[name]);
        rows.map(|run| format!("  {}{}{}\n", render_run(run), said(run), blocked(run))).collect()
    }

    /// The time since the first window by state, and the counts of owed periods.
    pub(super) fn coverage(&self, name: &str) -> String {
        let periods = self.state.periods(self.schedules[name]);
        let mut out = String::new();
        for span in periods.spans(Window::ALL).skip(1) {
            let count = if span.count > 1 { format!(" x{}", span.count) } else { String::new() };
            writeln!(out, "  {}..{} {:?}{count}", show(span.start), show(span.end), span.kind).unwrap();
        }
        for window in self.state.schedule(self.schedules[name]).unwrap().stale_windows() {
            writeln!(out, "  {}..{} is stale", show(window.start), show(window.end)).unwrap();
        }
        if let Some(coverage) = self.state.schedule(self.schedules[name]).unwrap().coverage() {
            for window in coverage.doubts.keys().filter(|window| coverage.doubts[window].is_open) {
                writeln!(out, "  {}..{} may be done", show(window.start), show(window.end)).unwrap();
            }
            for at in &coverage.doubled {
                writeln!(out, "  {} may be done twice", show(*at)).unwrap();
            }
        }
        let owed = periods.owed();
        let [all, pressing] = [owed.all, owed.pressing].map(|owed| owed.map_or(0, |owed| owed.count));
        out + &format!("  owed={all} pressing={pressing}\n")
    }

    /// The periods that the report asks about, and the number of those that people see as owed.
    pub(super) fn undecided(&self, name: &str) -> String {
        let id = self.schedules[name];
        let mut out = String::new();
        for (periods, kind) in self.state.undecided(id) {
            writeln!(out, "  {}..{} {kind:?} x{}", show(periods.start), show(periods.end), periods.count)
                .unwrap();
        }
        out + &format!(
            "  shown as owed={}\n",
            self.state.periods_shown(id).owed().all.map_or(0, |it| it.count)
        )
    }

    /// The window of each run.
    pub(super) fn windows(&self, name: &str) -> String {
        let window =
            |run: &Run| format!("  #{} {}..{}\n", run.id, show(run.window_start_at), show(run.nominal_at));
        self.state.rows(self.schedules[name]).map(window).collect()
    }

    /// The end of each run, the last success and failure of the schedule, and its failures in a row.
    pub(super) fn ends(&self, name: &str) -> String {
        let end = |run: &Run| run.state.ended_at().map_or("not over".into(), show);
        let rows = self.state.rows(self.schedules[name]).map(|run| format!("  #{} {}\n", run.id, end(run)));
        let counters = &self.state.schedule(self.schedules[name]).unwrap().counters;
        let at = |last: LastRun| last.get().map_or("never".into(), |(_, at)| show(at));
        let (success, failure) = (at(counters.last_success), at(counters.last_failure));
        let in_a_row = counters.consecutive_failures;
        let last =
            format!("  last success {success}, last failure {failure}, failures in a row {in_a_row}\n");
        rows.chain([last]).collect()
    }

    pub(super) fn tally(&self, name: &str) -> String {
        let mut counts = BTreeMap::<String, usize>::new();
        for run in self.state.rows(self.schedules[name]) {
            let reason = run.reason().map_or(String::new(), |reason| format!(" because {reason:?}"));
            *counts.entry(format!("{}{reason}", run.state.name())).or_default() += 1;
        }
        counts.into_iter().map(|(what, count)| format!("  {count} {what}\n")).collect()
    }

    pub(super) fn schedule(&self, name: &str) -> String {
        match self.state.schedule(self.schedules[name]) {
            Some(schedule) => format!("  {}\n", render_schedule(schedule)),
            None => "  gone\n".into(),
        }
    }
}

pub(super) fn render(applied: &Applied) -> String {
    let mut out = match &applied.outcome {
        Err(rejection) => format!("  rejected: {rejection}\n"),
        Ok(Outcome::Schedule(schedule)) => format!("  {}\n", render_schedule(schedule)),
        Ok(Outcome::Deleted { schedule, cancelled }) => {
            format!("  deleted {} cancelled={cancelled}\n", schedule.key.name)
        }
        Ok(Outcome::Repaired { .. }) => "  repairing\n".into(),
        Ok(Outcome::Dismissed { count, .. }) => format!("  dismissed={count}\n"),
        Ok(Outcome::Run(run)) => format!("  {}\n", render_run(run)),
        Ok(Outcome::Fired(tally)) => format!(
            "  created={} late={} skipped={} merged={} refused={}\n",
            tally.created, tally.late, tally.skipped, tally.merged, tally.refused
        ),
        Ok(Outcome::Begun(results)) => results
            .iter()
            .map(|result| match result {
                BeginResult::Begun { token, lateness, again } => {
                    let again = if *again { " again" } else { "" };
                    format!("  begun t{token} late={}s{again}\n", lateness.as_secs_f64())
                }
                BeginResult::Lost { token } => format!("  lost t{token}\n"),
                BeginResult::Refused => "  refused\n".into(),
            })
            .collect(),
        Ok(Outcome::Completed(results)) => results
            .iter()
            .map(|result| match result {
                CompletionResult::Accepted { ended: Some(ending) } => {
                    format!("  accepted: {}\n", ending.name())
                }
                CompletionResult::Accepted { ended: None } => "  accepted: DUE again\n".into(),
                CompletionResult::Repeated => "  accepted before\n".into(),
                CompletionResult::Refused => "  refused\n".into(),
            })
            .collect(),
        Ok(Outcome::Lost(lost)) => format!("  expired={}\n", lost.len()),
        Ok(Outcome::Expired(count)) => format!("  expired={count}\n"),
        Ok(Outcome::Pruned(count)) => format!("  pruned={count}\n"),
        Ok(Outcome::Object(object)) => format!("  {}\n", render_object(object)),
        Ok(Outcome::Retimed(count)) => format!("  moved={count}\n"),
        Ok(Outcome::Amended(count)) => format!("  amended={count}\n"),
        Ok(Outcome::Recovery(both)) => {
            let set_back =
                both[1].set_back.map(|it| (it.from.map(|at| at.0 / 1000), it.until.0 / 1000, it.doubled));
            format!("  paused={} set-back={set_back:?}\n", both[1].is_paused)
        }
        Ok(Outcome::Gone) => "  gone\n".into(),
        Ok(Outcome::Advanced(count)) => format!("  made={count}\n"),
        Ok(Outcome::FeatureLevel(level)) => format!("  feature level {level}\n"),
    };
    for effect in &applied.effects {
        match effect {
            Effect::Offer(run) => writeln!(out, "  ! offer #{run}").unwrap(),
            Effect::Cancel(run) => writeln!(out, "  ! cancel #{run}").unwrap(),
            Effect::LimitPool(name) => writeln!(out, "  ! limit pool {name}").unwrap(),
            Effect::LimitNamespace(name) => writeln!(out, "  ! limit namespace {name}").unwrap(),
        }
    }
    out
}

fn render_schedule(schedule: &Schedule) -> String {
    let mut out = format!(
        "{} generation={} etag={} next={} watermark={}",
        schedule.key.name,
        schedule.generation,
        schedule.revision,
        schedule.next_fire_at.map_or("never".into(), show),
        show(schedule.watermark),
    );
    if let Some(pause) = &schedule.pause {
        write!(out, " paused since {} ({})", show(pause.paused_at), pause.reason).unwrap();
        if let Some(until) = pause.until {
            write!(out, " until {}", show(until)).unwrap();
        }
        if pause.several.len() > 1 {
            write!(out, " holds={}", pause.several.len()).unwrap();
        }
        if pause.skipped > 0 {
            write!(out, " skipped={}", pause.skipped).unwrap();
        }
    }
    if *schedule.definition == *belfry_core::Definition::none() {
        out.push_str(" without its definition");
    }
    if schedule.catching_up {
        out.push_str(" catching up");
    }
    if let Some(second) = schedule.rare().second_instant {
        write!(out, " leaves out {}", show(second)).unwrap();
    }
    if !schedule.rare().retired.is_empty() {
        write!(
            out,
            " keeps generations {:?}",
            schedule.rare().retired.keys().map(|g| g.0).collect::<Vec<_>>()
        )
        .unwrap();
    }
    let counters = &schedule.counters;
    write!(
        out,
        " ({} ok, {} not ok, {} not started)",
        counters.succeeded, counters.unsuccessful, counters.not_started
    )
    .unwrap();
    out
}

pub(super) fn render_object(object: &Object) -> String {
    match &object.kind {
        ObjectKind::Channel(it) => {
            let Channel { key, declared, secrets, memory } = &**it;
            let (id, revision, sealed) = (object.id.0, object.revision, &secrets.sealed);
            format!("channel {key} is object {id} at {revision}: {declared:?} {sealed:?} {memory:?}")
        }
        ObjectKind::Backfill(backfill) => {
            let counts = &backfill.counts;
            let state = match &backfill.state {
                BackfillState::Running => "running",
                BackfillState::Paused(_) => "paused",
                BackfillState::Cancelled(_) => "cancelled",
                BackfillState::Completed { .. } => "completed",
            };
            format!(
                "backfill {} {state} up to {}: {} made, {} present, {} ok, {} not ok, {} not started",
                backfill.id,
                show(backfill.cursor),
                counts.created,
                counts.present,
                counts.succeeded,
                counts.unsuccessful,
                counts.not_started
            )
        }
        kind => format!("{} etag={}", kind.name().unwrap(), object.revision),
    }
}

fn render_run(run: &Run) -> String {
    let mut out = format!("run {} of {}: {}", run.id, show(run.nominal_at), run.state.name());
    if let Some(reason) = run.reason() {
        write!(out, " because {reason:?}").unwrap();
    }
    match run.trigger {
        Trigger::Timer => {}
        Trigger::CatchUp => out.push_str(", catch-up"),
        Trigger::Manual => out.push_str(", by hand"),
        Trigger::Resume => out.push_str(", by a resume"),
        Trigger::Backfill(id) => write!(out, ", by backfill {id}").unwrap(),
        Trigger::Repeat => {
            let repeated = run.rare.repeats.as_ref().unwrap();
            write!(out, ", repeats {:?} for {} ({})", repeated.series, run.rare.actor, repeated.reason)
                .unwrap();
        }
    }
    if run.scheduled_at != run.nominal_at {
        write!(out, ", scheduled {}", show(run.scheduled_at)).unwrap();
    }
    if run.generation.0 != 1 {
        write!(out, ", generation {}", run.generation).unwrap();
    }
    if run.merged_count > 0 {
        write!(out, ", stands for {} more since {}", run.merged_count, show(run.window_start_at)).unwrap();
    }
    if let RunState::Ended { ending: Ending::Merged { into, .. }, .. } = run.state {
        write!(out, ", into {into}").unwrap();
    }
    if let Some(lease) = run.state.lease() {
        write!(out, ", t{} on {} since {}", lease.token, lease.executor, show(lease.begun_at)).unwrap();
    }
    if run.attempt.0 > 1 {
        write!(out, ", attempt {}", run.attempt.0).unwrap();
    }
    if let RunState::Due { retry: Some(retry), .. } = &run.state {
        write!(out, ", again from {}", show(retry.not_before)).unwrap();
    }
    if run.has_own_values() {
        write!(out, ", with {:?}", run.rare.params.by_name(&[])).unwrap();
    }
    if run.is_hastened() {
        out.push_str(", hastened");
    }
    if let Some(cancel) = &run.rare.cancel {
        write!(out, ", cancelled by {} ({})", cancel.verdict.actor, cancel.verdict.reason).unwrap();
    }
    if let Some(resolution) = &run.rare.resolution {
        write!(out, ", resolved by {} ({})", resolution.actor, resolution.reason).unwrap();
    }
    out
}

fn show(at: UnixMillis) -> String {
    format!("{}", at.0 as f64 / 1000.0)
}
