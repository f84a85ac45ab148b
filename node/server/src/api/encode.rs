//! Encodes schedules and runs as the contract has them, with what the ledger says about them.

use std::sync::Arc;

use belfry_core::coverage::Owed;
use belfry_core::owner::Ownership;
use belfry_core::run::{Ending, OutputFile, Report, RunState, Trigger, Verdict};
use belfry_core::schedule::{HoldKind, Pause};
use belfry_core::{Definition, Run, Schedule, ScheduleId, State, UnixMillis};
use belfry_diagnosis::edits::{contradiction, ended_upstream};
use belfry_proto::v1 as pb;
use belfry_schedule::secrets;
use belfry_timing::{Budget, Occurrences};
use prost::Message as _;

use super::credentials::{declaration, hides_credentials};
use crate::codec::definition;
pub(super) use crate::codec::normal::{duration, timestamp};
use crate::freeze::{self, Freeze};
use crate::names;
pub(super) use crate::names::run_state;
use crate::timings::{Assumed, Calendars, CompiledTiming, Timings, occurrences};

/// Next times shown for one schedule, and for each schedule of a list.
pub(super) const NEXT_TIMES: usize = 10;
pub(super) const NEXT_TIMES_IN_LIST: usize = 1;

/// Schedules that the status of a schedule names as its dependents.
const DEPENDENTS_SHOWN: usize = 100;

/// Room for the encoded fields that a cluster fills in. A usual name and ten next times fit.
const FILLED_IN_BYTES: usize = 320;

/// A schedule with its counts from the ledger. It is read under the lock and encoded outside.
#[derive(Clone, Debug)]
pub(super) struct ScheduleView {
    pub(super) schedule: Schedule,
    pub(super) timing: Uncompiled,
    pub(super) due: usize,
    pub(super) running: usize,
    pub(super) unknown: usize,
    pub(super) owed: Option<Owed>,
    pub(super) dependents: Vec<String>,
    /// The zone of the schedule that it takes its instants from, if that stands in for its own.
    pub(super) upstream_zone: String,
    pub(super) by_hand: bool,
    pub(super) ownership: Option<Box<pb::Ownership>>,
    pub(super) items: Option<Box<pb::ItemCounts>>,
    /// The states of the newest runs, as [`recent`] gives them.
    pub(super) recent: String,
    pub(super) failing: bool,
    /// The warning about links that can never all hold, or whose schedules have ended.
    pub(super) link_warning: Option<String>,
    /// The runs that its own `max_runs` and that of the head of its chain still allow.
    pub(super) runs_left: Option<usize>,
    /// See [`hides_credentials`].
    pub(super) hides_credentials: bool,
}

impl ScheduleView {
    pub(super) fn of(state: &State, timings: &Timings, schedule: Schedule) -> Self {
        Self::assuming(state, timings, schedule, &Assumed::new())
    }

    /// Reads a schedule as if the `assumed` calendars were stored. A schedule that is not stored has no rows
    /// in the ledger.
    pub(super) fn assuming(
        state: &State,
        timings: &Timings,
        mut schedule: Schedule,
        assumed: &Assumed,
    ) -> Self {
        schedule.next_fire_at = state.next_instant(&schedule);
        let dependents =
            state.dependents(schedule.id).take(DEPENDENTS_SHOWN).map(|it| it.key.name.to_string()).collect();
        let upstream_zone = Some(state.zone_of(&schedule))
            .filter(|zone| *zone != "UTC" && *zone != schedule.definition.timing.time_zone);
        let upstream_zone = upstream_zone.unwrap_or_default().to_owned();
        let (due, running) = state.active_counts(schedule.id);
        let timing = Uncompiled::assuming(state, timings, &schedule, assumed);
        let has_coverage = schedule.coverage().is_some() && state.schedule(schedule.id).is_some();
        let owed = if has_coverage { state.periods_shown(schedule.id).owed().all } else { None };
        let mut view = Self {
            unknown: state.unknown_run_ids(schedule.id).count(),
            by_hand: state.runs_by_hand(&schedule),
            ownership: state.ownership(&schedule).map(ownership).map(Box::new),
            link_warning: contradiction(state, &schedule.key, &schedule.definition)
                .or_else(|| ended_upstream(state, &schedule)),
            runs_left: schedule.runs_left().into_iter().chain(state.timed_by(&schedule).runs_left()).min(),
            hides_credentials: hides_credentials(state),
            schedule,
            timing,
            due,
            running,
            owed,
            dependents,
            upstream_zone,
            items: None,
            recent: String::new(),
            failing: false,
        };
        if view.schedule.is_group()
            && let Some(group) = state.schedule(view.schedule.id)
            && group.uid == view.schedule.uid
        {
            view.items = belfry_diagnosis::items::counts(state, group).map(Box::new);
            state.items_under(group).for_each(|item| view.add_item(state, item));
        }
        view
    }

    /// Adds the counts of an item to those of its group.
    fn add_item(&mut self, state: &State, item: &Schedule) {
        let (due, running) = state.active_counts(item.id);
        (self.due, self.running) = (self.due + due, self.running + running);
        self.unknown += state.unknown_run_ids(item.id).count();
        if let Some(more) = item.coverage().and_then(|_| state.periods_shown(item.id).owed().all) {
            let oldest = self.owed.filter(|owed| owed.oldest.end < more.oldest.end).unwrap_or(more);
            self.owed = Some(Owed { count: self.owed.map_or(0, |owed| owed.count) + more.count, ..oldest });
        }
        let (sum, more) = (&mut *self.schedule.counters, &item.counters);
        sum.succeeded = sum.succeeded.saturating_add(more.succeeded);
        sum.unsuccessful = sum.unsuccessful.saturating_add(more.unsuccessful);
        sum.not_started = sum.not_started.saturating_add(more.not_started);
        sum.begun += more.begun;
        sum.consecutive_failures = sum.consecutive_failures.max(more.consecutive_failures);
        for (last, other) in
            [(&mut sum.last_success, more.last_success), (&mut sum.last_failure, more.last_failure)]
        {
            *last = last.get().into_iter().chain(other.get()).max_by_key(|(_, at)| *at).into();
        }
    }
}

/// The timing of a schedule with its calendars. It is read under the lock and compiled outside.
#[derive(Clone, Debug)]
pub(super) struct Uncompiled {
    timings: Timings,
    /// The definition that has the timing. A schedule that takes its instants from upstream uses that of the head of its chain.
    pub(super) definition: Arc<Definition>,
    calendars: Option<Calendars>,
    occurrences: Occurrences,
}

impl Uncompiled {
    pub(super) fn of(state: &State, timings: &Timings, schedule: &Schedule) -> Self {
        Self::assuming(state, timings, schedule, &Assumed::new())
    }

    fn assuming(state: &State, timings: &Timings, schedule: &Schedule, assumed: &Assumed) -> Self {
        let head = state.timed_by(schedule);
        let (definition, occurrences) = (head.definition.clone(), occurrences(head, &head.definition.timing));
        let calendars =
            timings.calendars_assuming(state, &schedule.key.namespace, &definition.timing, assumed);
        Self { timings: timings.clone(), definition, calendars: calendars.ok(), occurrences }
    }

    /// The time of the last change to one of its calendars.
    pub(super) fn calendars_changed_at(&self) -> Option<UnixMillis> {
        self.calendars.as_ref().map(Calendars::changed_at)
    }

    /// Returns `None` if this build cannot read the timing.
    pub(super) fn compile(&self) -> Option<CompiledTiming> {
        self.timings.compile(&self.definition.timing, self.calendars.as_ref()?).ok()
    }
}

/// A run with its schedule, its report, and the names of the run that it was merged into and of its newest repeat.
#[derive(Clone, Debug)]
pub(super) struct RunView {
    pub(super) run: Run,
    schedule: Schedule,
    merged_into: String,
    repeated_by: Option<String>,
    report: Option<Report>,
}

/// Selects whether the output of a run is included.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Output {
    Included,
    LeftOut,
}

impl RunView {
    /// Returns `None` if the schedule of the row does not exist, which an intact state rules out.
    pub(super) fn of(state: &State, run: &Run) -> Option<Self> {
        let schedule = state.schedule(run.schedule)?.clone();
        let merged_into = match run.state {
            RunState::Ended { ending: Ending::Merged { into, .. }, .. } => {
                // Retention may have dropped the newer row first.
                state.run(into).map_or_else(String::new, |into| names::run_name(&schedule.key, into))
            }
            RunState::Due { .. } | RunState::Running(_) | RunState::Ended { .. } => String::new(),
        };
        let repeated_by = state.newest_repeat_of(run).map(|repeat| names::run_name(&schedule.key, repeat));
        let report = state.report(run.id).cloned();
        Some(Self { run: run.clone(), schedule, merged_into, repeated_by, report })
    }

    pub(super) fn into_schedule(self) -> Schedule {
        self.schedule
    }

    /// A run that was not stored.
    pub(super) fn preview(run: Run, schedule: Schedule) -> Self {
        Self { run, schedule, merged_into: String::new(), repeated_by: None, report: None }
    }
}

/// A warning for a payload that the stock handler `job` would refuse. Users may have a handler of that name, too.
fn no_job(target: &pb::target::Target) -> Option<String> {
    #[derive(serde::Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Head {
        api_version: String,
        kind: String,
        #[serde(rename = "spec")]
        _spec: serde::de::IgnoredAny,
    }
    let pb::target::Target::Handler(pb::HandlerTarget { handler, payload }) = target else { return None };
    let is_job = |head: Head| head.api_version == "batch/v1" && head.kind == "Job";
    (handler == "job" && !serde_json::from_slice(payload).is_ok_and(is_job)).then(|| {
        "the payload is not the manifest of a Job: `belfry executor --jobs` needs JSON with apiVersion \"batch/v1\", \
         kind \"Job\" and a spec"
            .to_owned()
    })
}

pub(super) fn schedule(view: &ScheduleView, now: UnixMillis, next_times: usize) -> pb::Schedule {
    let mut encoded = declaration(&view.schedule.definition, view.hides_credentials);
    let warnings = encoded.target.as_ref().map(target_warnings).unwrap_or_default();
    fill_in(&mut encoded, view, warnings, now, next_times);
    encoded
}

/// Encodes a sequence of schedules. A definition that neighbours share is examined once.
#[derive(Default)]
pub(super) struct ScheduleEncoder {
    /// The last definition that can be sent as it is stored, and the warnings about its target.
    last: Option<(Arc<Definition>, Vec<String>)>,
}

impl ScheduleEncoder {
    /// An encoding of [`schedule`]: the declaration as it is stored, and then the other fields. Protobuf allows any order.
    pub(super) fn encode(&mut self, view: &ScheduleView, now: UnixMillis, next_times: usize) -> Vec<u8> {
        let definition = &view.schedule.definition;
        let Some(warnings) = self.warnings_of(definition) else {
            return schedule(view, now, next_times).encode_to_vec();
        };
        let mut rest = pb::Schedule::default();
        fill_in(&mut rest, view, warnings, now, next_times);
        let mut bytes = Vec::with_capacity(definition.declaration.bytes.len() + FILLED_IN_BYTES);
        bytes.extend_from_slice(&definition.declaration.bytes);
        rest.encode_raw(&mut bytes);
        bytes
    }

    /// The warnings about the target of a definition. `None` if it has credentials.
    fn warnings_of(&mut self, definition: &Arc<Definition>) -> Option<Vec<String>> {
        if let Some((last, warnings)) = &self.last
            && Arc::ptr_eq(last, definition)
        {
            return Some(warnings.clone());
        }
        let target = definition::declared_target(definition);
        if secrets::hidden(&target).is_some() {
            return None;
        }
        let warnings = target_warnings(&target);
        self.last = Some((definition.clone(), warnings.clone()));
        Some(warnings)
    }
}

fn target_warnings(target: &pb::Target) -> Vec<String> {
    let Some(target) = &target.target else { return Vec::new() };
    let mut warnings = secrets::warnings(target);
    warnings.extend(no_job(target));
    if let Some(Err(error)) = belfry_schedule::SignedTarget::of(target) {
        warnings.push(error.to_string());
    }
    warnings
}

/// Sets the fields that no declaration has.
fn fill_in(
    encoded: &mut pb::Schedule,
    view: &ScheduleView,
    warnings: Vec<String>,
    now: UnixMillis,
    next_times: usize,
) {
    let ScheduleView { schedule, .. } = view;
    encoded.name = names::schedule_name(&schedule.key);
    encoded.uid = schedule.uid.with_text(str::to_owned);
    encoded.etag = schedule.revision.0.to_string();
    encoded.generation = schedule.generation.0;
    encoded.state = schedule_state(schedule, schedule.next_fire_at).into();
    encoded.pause = schedule.pause.as_deref().map(pause);
    encoded.create_time = Some(timestamp(schedule.created_at));
    encoded.update_time = Some(timestamp(schedule.updated_at));
    let status = encoded.status.insert(status(view, now, next_times));
    status.warnings.extend(warnings);
    status.warnings.extend(view.link_warning.clone());
}

/// Fills in `status.words`, if they are wanted.
pub(super) fn with_words(mut schedule: pb::Schedule, is_wanted: bool) -> pb::Schedule {
    if is_wanted {
        let known = schedule.status.as_mut().and_then(|status| status.words.take());
        let mut words = known.unwrap_or_else(|| Box::new(belfry_schedule::words::of(&schedule)));
        words.timing_phrase = belfry_schedule::words::phrase::of(&schedule);
        schedule.status.get_or_insert_default().words = Some(words);
    }
    schedule
}

fn ownership(ownership: &Ownership) -> pb::Ownership {
    pb::Ownership {
        owner: ownership.owner.to_string(),
        retire_time: ownership.retired_at.map(timestamp),
        former_names: ownership.former_names.iter().map(ToString::to_string).collect(),
    }
}

fn pause(pause: &Pause) -> pb::Pause {
    let kind = pause.kind.unwrap_or_else(|| HoldKind::by_words(&pause.reason));
    pb::Pause {
        reason: pause.reason.clone(),
        actor: pause.actor.clone(),
        pause_time: Some(timestamp(pause.paused_at)),
        until: pause.until.map(timestamp),
        skipped_count: pause.skipped,
        kind: if kind == HoldKind::Plain { 0 } else { kind as i32 },
    }
}

pub(super) fn schedule_state(schedule: &Schedule, next: Option<UnixMillis>) -> pb::schedule::State {
    if schedule.pause.is_some() {
        pb::schedule::State::Paused
    } else if next.is_none() && !repeats_for_ever(schedule) {
        pb::schedule::State::Completed
    } else {
        pb::schedule::State::Active
    }
}

/// Reports whether a schedule has a fixed delay without an end. It has no next instant while its run waits or runs.
fn repeats_for_ever(schedule: &Schedule) -> bool {
    let timing = &schedule.definition.timing;
    let is_over = || schedule.is_exhausted() || schedule.is_retired() || schedule.is_deleted();
    timing.fixed_delay.is_some() && timing.end_at.is_none() && !is_over()
}

fn status(view: &ScheduleView, now: UnixMillis, next_times: usize) -> pb::ScheduleStatus {
    let ScheduleView {
        schedule,
        timing,
        due,
        running,
        unknown,
        owed,
        dependents,
        upstream_zone,
        by_hand,
        ownership,
        items,
        recent,
        failing,
        link_warning: _,
        runs_left,
        hides_credentials: _,
    } = view;
    let (compiled, mut budget) = (timing.compile(), Budget::new(freeze::QUESTIONS_MAX));
    let counters = &schedule.counters;
    // A timing that this build cannot read has no further times to show, and neither has a fixed delay. A
    // paused schedule shows its next times, too: they become SKIPPED rows unless it is resumed before.
    let mut next = Vec::with_capacity(next_times);
    let occurrences = &timing.occurrences;
    let mut candidate = if next_times > 0 { schedule.next_fire_at } else { None };
    while let Some(at) = candidate {
        let Some(timing) = &compiled else {
            next.push(at);
            break;
        };
        let Some(open) = freeze::first_open(timing, at, &mut budget) else { break };
        next.push(open);
        let has_more = next.len() < next_times && runs_left.is_none_or(|left| next.len() < left);
        let following =
            if has_more { occurrences.next(timing, open.0, &mut budget).ok().flatten() } else { None };
        candidate = following.map(UnixMillis);
    }
    let freeze = compiled.as_ref().zip(schedule.next_fire_at);
    let warnings = compiled.as_ref().map_or(&[][..], |compiled| compiled.warnings());
    let mismatches = compiled.as_ref().map(|timing| timing.mismatches(now.0)).unwrap_or_default();
    let done = compiled.as_ref().and_then(|timing| {
        if *occurrences == Occurrences::default() {
            return None;
        }
        let first = budget.next(timing, now.max(schedule.watermark).0).ok()??;
        let is_done = occurrences.next(timing, first - 1, &mut budget).ok()? != Some(first);
        is_done.then(|| {
            format!(
                "{} does not fire: it has already fired at another time",
                belfry_timing::format_time(first)
            )
        })
    });
    let moving = if timing.definition.timing.moves { compiled.as_ref() } else { None };
    let moved_away = moving.and_then(|timing| {
        let (day, at) = timing.moved_away(now.0, &mut budget)?;
        Some(format!(
            "{day} gets no run: it moves to {}, which the start, the end, an exclusion or a calendar leaves out",
            belfry_timing::format_time(at)
        ))
    });
    let count = |size: usize| u32::try_from(size).unwrap_or(u32::MAX);
    pb::ScheduleStatus {
        next_times: next.into_iter().map(timestamp).collect(),
        ledger_complete_time: Some(timestamp(ledger_complete_at(schedule, now))),
        due_count: count(*due),
        running_count: count(*running),
        succeeded_count: counters.succeeded.into(),
        unsuccessful_count: counters.unsuccessful.into(),
        not_started_count: counters.not_started.into(),
        last_success_time: counters.last_success.get().map(|(_, at)| timestamp(at)),
        last_failure_time: counters.last_failure.get().map(|(_, at)| timestamp(at)),
        warnings: warnings
            .iter()
            .chain(&mismatches)
            .map(ToString::to_string)
            .chain(done)
            .chain(moved_away)
            .collect(),
        consecutive_failures: counters.consecutive_failures,
        begun_count: counters.begun,
        dependents: dependents.clone(),
        by_hand: *by_hand,
        ownership: ownership.clone(),
        leader_time_zone: upstream_zone.clone(),
        freeze: freeze.and_then(|(timing, next)| Freeze::around(timing, next)).map(Freeze::encoded),
        items: items.clone(),
        recent: recent.clone(),
        failing: *failing,
        unknown_count: u32::try_from(*unknown).unwrap_or(u32::MAX),
        owed_count: owed.map_or(0, |owed| owed.count),
        oldest_owed_time: owed.map(|owed| timestamp(owed.oldest.end)),
        holds: schedule
            .pause
            .iter()
            .flat_map(|held| held.holds_at(now))
            .map(|hold| pb::Pause { kind: hold.purpose() as i32, ..pause(&hold.into()) })
            .collect(),
        words: None,
        deadline: None,
        consequences: None,
    }
}

/// The instant up to which every instant of the schedule has a row.
///
/// The watermark is the last instant that got a row. No instant lies between it and the next one, so the
/// ledger is complete until just before the next instant, or until now if that comes first. It never reaches
/// into the future, because an edit can still add instants there. A stale read describes the state that it
/// reads.
fn ledger_complete_at(schedule: &Schedule, now: UnixMillis) -> UnixMillis {
    let before_next = schedule.next_fire_at.map_or(now, |next| UnixMillis(next.0.saturating_sub(1)).min(now));
    schedule.watermark.max(before_next)
}

pub(super) fn run(view: RunView, output: Output) -> pb::Run {
    let RunView { run, schedule, merged_into, repeated_by, report } = view;
    let lease = run.state.lease();
    let reason = names::reason_of(&run, report.as_ref()).unwrap_or_default().into();
    // The obstacle of the former try may be gone.
    let is_outdated = |report: &Report| report.blocked.is_some() && matches!(run.state, RunState::Running(_));
    let report = report.filter(|report| !is_outdated(report)).unwrap_or_default();
    let next_try_at = report.blocked().map(|blocked| blocked.next_try_at);
    let present = (run.generation == schedule.generation).then_some(&schedule.definition);
    let known = present.or(schedule.rare().retired.get(&run.generation));
    let mut encoded = pb::Run {
        name: names::run_name(&schedule.key, &run),
        schedule_uid: schedule.uid.to_string(),
        schedule_generation: run.generation.0,
        state: run_state(&run.state).into(),
        reason,
        reason_text: belfry_diagnosis::words::reason_in_words(reason).unwrap_or_default().to_owned(),
        trigger: trigger(run.trigger).into(),
        nominal_time: Some(timestamp(run.nominal_at)),
        scheduled_time: Some(timestamp(run.scheduled_at)),
        create_time: Some(timestamp(run.created_at)),
        begin_time: lease.map(|lease| timestamp(lease.begun_at)),
        end_time: run.state.ended_at().map(timestamp),
        window_start_time: Some(timestamp(run.window_start_at)),
        merged_count: run.merged_count,
        merged_into,
        consequences: None,
        attempt: run.attempt.0,
        executor: lease.map_or_else(String::new, |lease| lease.executor.to_string()),
        fencing_token: lease.map_or(0, |lease| lease.token.0),
        exit_code: report.exit_code,
        message: report.message,
        output_tail: match output {
            Output::Included => report.output_tail,
            Output::LeftOut => Default::default(),
        },
        idempotency_key: names::idempotency_key(&schedule, &run),
        period_key: names::period_key(&schedule, &run),
        params: run.rare.params.by_name(known.map_or(&[], |definition| &definition.params)),
        actor: run.rare.actor.to_string(),
        cancel: run.rare.cancel.as_ref().map(|cancel| verdict(&cancel.verdict)),
        resolution: run.rare.resolution.as_deref().map(verdict),
        next_attempt_time: match &run.state {
            RunState::Due { retry: Some(retry), .. } => Some(timestamp(retry.not_before)),
            RunState::Due { retry: None, .. } => next_try_at.map(timestamp),
            RunState::Running(_) | RunState::Ended { .. } => None,
        },
        backfill: match run.trigger {
            Trigger::Backfill(id) => id.to_string(),
            Trigger::Timer | Trigger::CatchUp | Trigger::Manual | Trigger::Resume | Trigger::Repeat => {
                String::new()
            }
        },
        item: schedule.item().unwrap_or_default().to_owned(),
        progress: String::new(),
        period: None,
        missed_deadline: schedule.late_end_of(run.id).map(belfry_diagnosis::deadline::missed).map(Box::new),
        passed: Vec::new(),
        downstream: Vec::new(),
        schedules_left_out: Vec::new(),
        item_runs: Vec::new(),
        executor_name: lease.map_or_else(String::new, |lease| lease.executor_name.to_string()),
        output_note: String::new(),
        output_dropped: report.output_dropped,
        output_bytes: report.output_bytes,
        output_file: report.output_file.map(|file| {
            let OutputFile { host, path, missing_bytes } = *file;
            pb::OutputFile { host, path, missing_bytes }
        }),
        repeats: names::repeated_name(&schedule.key, &run).unwrap_or_default(),
        repeat_reason: run.rare.repeats.as_ref().map_or_else(String::new, |run| run.reason.to_string()),
        repeated_by: repeated_by.unwrap_or_default(),
    };
    if output == Output::Included {
        encoded.output_note = belfry_diagnosis::output::note(&encoded).unwrap_or_default().to_owned();
    }
    encoded
}

pub(super) fn verdict(verdict: &Verdict) -> pb::Verdict {
    pb::Verdict {
        actor: verdict.actor.to_string(),
        reason: verdict.reason.to_string(),
        time: Some(timestamp(verdict.at)),
    }
}

/// The states of the newest runs of a schedule, a letter for each, the newest last.
pub(super) fn recent(state: &State, schedule: ScheduleId, count: usize) -> String {
    let mut letters: Vec<char> = state.states_back(schedule).take(count).map(letter).collect();
    letters.reverse();
    letters.into_iter().collect()
}

/// The letter of a state in [`pb::ScheduleStatus::recent`].
fn letter(state: &str) -> char {
    match state {
        // SUCCEEDED has the S, and CANCELLED the C.
        "SKIPPED" => 'K',
        other => other.chars().next().unwrap_or('?'),
    }
}

fn trigger(trigger: Trigger) -> pb::run::Trigger {
    match trigger {
        Trigger::Timer => pb::run::Trigger::Timer,
        Trigger::CatchUp => pb::run::Trigger::CatchUpTimer,
        Trigger::Manual => pb::run::Trigger::Manual,
        Trigger::Backfill(_) => pb::run::Trigger::Backfill,
        Trigger::Resume => pb::run::Trigger::Resume,
        Trigger::Repeat => pb::run::Trigger::Repeat,
    }
}

#[cfg(test)]
mod tests {
    use belfry_core::{Revision, ScheduleKey};

    use super::*;
    use crate::codec::testing;

    #[test]
    fn the_ledger_is_complete_up_to_the_next_instant_and_never_beyond_now() {
        let at = |watermark, next| {
            let mut schedule = sample();
            schedule.watermark = UnixMillis(watermark);
            schedule.next_fire_at = next;
            schedule
        };
        let complete = |schedule: Schedule| ledger_complete_at(&schedule, UnixMillis(500)).0;
        assert_eq!(complete(at(100, Some(UnixMillis(900)))), 500);
        assert_eq!(complete(at(100, Some(UnixMillis(300)))), 299);
        assert_eq!(complete(at(100, None)), 500);
        // The proposer's clock was ahead: the watermark wins.
        assert_eq!(complete(at(700, Some(UnixMillis(900)))), 700);
    }

    #[test]
    fn the_warnings_about_a_target_do_not_pass_to_its_neighbour() {
        let (one, other) = (sample().definition, testing::definition(vec![testing::at(2)]));
        let warnings = vec!["a secret in plain text".to_owned()];
        let mut encoder = ScheduleEncoder { last: Some((one.clone(), warnings.clone())) };
        assert_eq!(encoder.warnings_of(&one), Some(warnings));
        assert_eq!(encoder.warnings_of(&other), ScheduleEncoder::default().warnings_of(&other));
    }

    fn sample() -> Schedule {
        let definition = testing::definition(vec![testing::at(1)]);
        let key = ScheduleKey::new("a", "b");
        let mut schedule = Schedule::new(ScheduleId(1), "u".into(), key, definition, UnixMillis(0));
        schedule.revision = Revision(1);
        schedule
    }
}
