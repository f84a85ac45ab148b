//! Finds runs that have missed their deadline (`liveness.done_within`), or are expected to miss it.
//!
//! The expected end adds up the usual durations along the chain. At 05:00 `load` begins, and usually takes 50 minutes. `publish`
//! waits for it and takes 30, so it is expected to end at 06:20. A deadline of 06:00 is AT_RISK now, and NOT_DONE after 06:00.
//!
//! - DONE-1: an expected end only raises warnings. It never starts or stops a run.
//! - DONE-2: work without a usual duration counts as taking no time. So no warning rests on a guess.

use std::time::Duration;

use belfry_core::chain::{Wait, When};
use belfry_core::command::Freeze;
use belfry_core::coverage::{PeriodKind, Window};
use belfry_core::deadline::first_instant;
use belfry_core::run::{RunState, Series};
use belfry_core::{Run, RunId, Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_timing::format_duration;
use pb::concern::Cause;

use super::facts::NamedRun;
use crate::owed::owes_each;
use crate::words::time;
use crate::{OwedWork, deadline, names, steps};

/// The most runs of one schedule whose deadlines are checked, the earliest first.
pub(super) const JUDGED_MAX: usize = 8;

/// The most pieces of work that are read for the expected end of one run. The items of a schedule count as one.
const WORK_MAX: usize = 64;

/// The expected end of work that cannot go on without a person.
const NEVER: UnixMillis = UnixMillis(i64::MAX);

/// A run that is not done in time, or is expected not to be.
#[derive(Clone, Debug)]
pub struct Late {
    /// NOT_DONE or AT_RISK.
    pub(crate) cause: Cause,
    /// The late run. `None` if the instant has no row yet, and for a schedule with items.
    pub(crate) id: Option<RunId>,
    pub(super) run: Option<NamedRun>,
    /// The deadline, if it has passed. Otherwise the instant of the work that causes the delay, but not later than now.
    pub(super) since: UnixMillis,
    /// The expected end.
    pub(super) end: UnixMillis,
    pub(crate) text: String,
    /// The sentence for its card, without the subject.
    pub(super) predicate: String,
    pub(crate) steps: Vec<pb::Step>,
}

/// Work that is not done. It is the root of a tree: `waits_for` has all work that must end before it can begin.
#[derive(Clone, Debug, Default)]
pub(super) struct OpenWork {
    /// The resource name of its schedule.
    pub(super) schedule: String,
    instant: UnixMillis,
    pub(super) phase: Phase,
    pub(super) not_before: UnixMillis,
    pub(super) usual: Option<Duration>,
    pub(super) waits_for: Vec<OpenWork>,
}

/// The progress of open work. Runs are given by their resource names.
#[derive(Clone, Debug, Default)]
pub(super) enum Phase {
    /// Its instant has no row yet.
    #[default]
    NoRow,
    Waiting(String),
    /// The run, and the start of its attempt.
    Running(String, UnixMillis),
    /// The number of items that wait or run, and the number that may run at once.
    QueuedItems(usize, u32),
    /// The work is paused, owed or UNKNOWN. The values are a clause that says so, and the steps against it.
    Stuck(String, Vec<pb::Step>),
}

/// Builds a tree of [`OpenWork`] from the state, following the chain upstream.
struct WorkReader<'a> {
    state: &'a State,
    now: UnixMillis,
    /// The number of pieces of work that it may still read.
    left: usize,
    looked_at: &'a mut usize,
}

impl Late {
    /// Finds the late run of a schedule that has the earliest deadline. Adds the rows that it reads to `looked_at`.
    pub fn of(
        state: &State,
        schedule: &Schedule,
        (now, freeze): (UnixMillis, Freeze),
        looked_at: &mut usize,
    ) -> Option<Self> {
        let within = schedule.done_within()?;
        let runs = state.active_runs(schedule.id).take(WORK_MAX);
        let with_deadline =
            runs.filter_map(|run| Some((deadline_of(state, schedule, run, (now, freeze), looked_at)?, run)));
        let mut with_deadline: Vec<_> = with_deadline.collect();
        with_deadline.sort_by_key(|(due_at, _)| *due_at);
        let mut reader = WorkReader { state, now, left: 0, looked_at };
        let late = |work: OpenWork, due_at: UnixMillis, run: Option<&Run>| {
            let due = || deadline::clock(state, schedule, due_at);
            let ((cause, text), bottleneck) = (work.judge(due_at, due, now)?, work.bottleneck(now));
            let steps = match &bottleneck.phase {
                Phase::NoRow | Phase::QueuedItems(..) => vec![steps::see_runs(&bottleneck.schedule)],
                Phase::Waiting(run) => vec![steps::see_wait(run)],
                Phase::Running(run, _) => steps::for_running(run),
                Phase::Stuck(_, steps) => steps.clone(),
            };
            let since = if cause == Cause::NotDone { due_at } else { bottleneck.instant.min(now) };
            let named = run.map(|run| (run.nominal_at, names::run_name(&schedule.key, run)));
            Some(Self {
                cause,
                id: run.map(|run| run.id),
                run: named,
                since,
                end: work.end(now),
                text,
                predicate: work.predicate(due_at, now),
                steps,
            })
        };
        for (due_at, run) in with_deadline.into_iter().take(JUDGED_MAX) {
            reader.left = WORK_MAX;
            if let Some(late) = late(reader.run(schedule, run), due_at, Some(run)) {
                return Some(late);
            }
        }
        reader.left = WORK_MAX;
        if is_stopped(schedule, (now, freeze)) || runs_after_failure(schedule) {
            return None;
        }
        if schedule.is_group() {
            // Each item is judged by itself. The group is late only if the queue under `--each-max` causes the delay.
            schedule.items_running_max()?;
            let work = reader.items(
                schedule,
                schedule.watermark,
                LinkNeed { when: When::Ended, is_lenient: true },
            )?;
            let due_at = work.instant.plus(within);
            let is_queued = matches!(work.bottleneck(now).phase, Phase::QueuedItems(..)) && now <= due_at;
            return if is_queued { late(work, due_at, None) } else { None };
        }
        // The work that the next instant will wait for may be late already.
        schedule.definition.chain.as_ref()?;
        let work = reader.without_row(schedule, state.next_instant(schedule)?);
        let due_at = work.instant.plus(within);
        if matches!(work.bottleneck(now).phase, Phase::NoRow) { None } else { late(work, due_at, None) }
    }
}

/// The deadline and the expected end of open work, whether or not it is late.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outlook {
    pub(crate) due_at: UnixMillis,
    /// The expected end. `None` if a usual duration is unknown, or the work waits for a person.
    pub(crate) ends_at: Option<UnixMillis>,
}

impl Outlook {
    /// The outlook of the oldest open run of a schedule, or of its open items.
    pub(crate) fn of_open(state: &State, schedule: &Schedule, moment: (UnixMillis, Freeze)) -> Option<Self> {
        let oldest = |of: &Schedule| {
            let runs = state.active_runs(of.id).take(WORK_MAX);
            runs.filter_map(|run| Some((deadline_of(state, of, run, moment, &mut 0)?, run.id))).min()
        };
        if !schedule.is_group() {
            return Self::of_run(state, schedule, state.run(oldest(schedule)?.1)?, moment);
        }
        let (due_at, run) = state.items_under(schedule).filter_map(oldest).min()?;
        let run = state.run(run)?;
        let work = OpenWork::of(state, schedule, run.nominal_at, Some(run), moment.0);
        Some(Self { due_at, ends_at: work.and_then(|work| work.known_end(moment.0)) })
    }

    /// The outlook of a run that is not over.
    pub(crate) fn of_run(
        state: &State,
        schedule: &Schedule,
        run: &Run,
        moment: (UnixMillis, Freeze),
    ) -> Option<Self> {
        let due_at = deadline_of(state, schedule, run, moment, &mut 0)?;
        let mut reader = WorkReader { state, now: moment.0, left: WORK_MAX, looked_at: &mut 0 };
        Some(Self { due_at, ends_at: reader.run(schedule, run).known_end(moment.0) })
    }

    /// The outlook of an instant that has no row yet.
    pub(crate) fn of_instant(
        state: &State,
        schedule: &Schedule,
        instant: UnixMillis,
        now: UnixMillis,
    ) -> Option<Self> {
        let due_at = deadline_of_instant(schedule, instant)?;
        let mut reader = WorkReader { state, now, left: WORK_MAX, looked_at: &mut 0 };
        Some(Self { due_at, ends_at: reader.without_row(schedule, instant).known_end(now) })
    }
}

/// The deadline of an open run. It has none while a pause or a freeze holds it, or while it waits for an upstream failure.
pub(super) fn deadline_of(
    state: &State,
    schedule: &Schedule,
    run: &Run,
    moment: (UnixMillis, Freeze),
    looked_at: &mut usize,
) -> Option<UnixMillis> {
    let within = schedule.done_within()?;
    let is_held = is_stopped(schedule, moment)
        && run.series() == Series::Timing
        && matches!(run.state, RunState::Due { .. });
    if is_held || (runs_after_failure(schedule) && !state.waits_of(run).is_empty()) {
        return None;
    }
    let due_at = first_instant(state, run, looked_at)?.plus(within);
    // A person who asks for work after its deadline knows that it is late.
    let is_asked_late = run.is_remedy() && run.created_at >= due_at || schedule.created_at >= due_at;
    (!is_asked_late).then_some(due_at)
}

/// The deadline of an instant that has no row yet, if it has one.
pub(super) fn deadline_of_instant(schedule: &Schedule, instant: UnixMillis) -> Option<UnixMillis> {
    if runs_after_failure(schedule) || schedule.pause.as_ref().is_some_and(|pause| pause.covers(instant)) {
        return None;
    }
    Some(instant.plus(schedule.done_within()?))
}

fn is_stopped(schedule: &Schedule, (now, freeze): (UnixMillis, Freeze)) -> bool {
    freeze == Freeze::Frozen || schedule.pause.as_ref().is_some_and(|pause| pause.holds(now))
}

/// Reports whether a schedule runs after a failure. Its runs are not needed as long as they wait.
fn runs_after_failure(schedule: &Schedule) -> bool {
    schedule.definition.links().iter().any(|link| link.when == When::Failed)
}

/// The result that a run needs of an upstream schedule.
#[derive(Clone, Copy)]
struct LinkNeed {
    when: When,
    /// True if a later success makes up for a failure, because neither schedule owes each period.
    is_lenient: bool,
}

impl LinkNeed {
    fn of(schedule: &Schedule, upstream: &Schedule, when: When) -> Self {
        Self { when, is_lenient: !owes_each(schedule) && !owes_each(upstream) }
    }
}

impl WorkReader<'_> {
    fn work(&mut self, schedule: &Schedule, instant: UnixMillis, phase: Phase) -> OpenWork {
        (self.left, *self.looked_at) = (self.left.saturating_sub(1), *self.looked_at + 1);
        let (usual, schedule) = (self.state.usual_duration(schedule), names::schedule_name(&schedule.key));
        OpenWork { schedule, instant, phase, usual, ..OpenWork::default() }
    }

    /// Reads an open run, with the earlier run and the upstream work that it waits for.
    fn run(&mut self, schedule: &Schedule, run: &Run) -> OpenWork {
        let (state, name) = (self.state, names::run_name(&schedule.key, run));
        if let RunState::Running(lease) = &run.state {
            return self.work(schedule, run.nominal_at, Phase::Running(name, lease.begun_at));
        }
        let mut work = self.work(schedule, run.nominal_at, Phase::Waiting(name));
        work.not_before = run.not_before();
        if let Some(pause) = &schedule.pause
            && pause.holds(self.now)
            && run.series() == Series::Timing
        {
            let why = format!("{} is paused", names::short(&work.schedule));
            work.phase =
                Phase::Stuck(why, vec![steps::resume(&crate::items::paused_with(self.state, &schedule.key))]);
            work.not_before = pause.until.unwrap_or(NEVER);
        }
        if self.left == 0 {
            return work;
        }
        let is_alone = schedule.definition.policies.overlap.running_max() == 1;
        let is_running = |other: &&Run| matches!(other.state, RunState::Running(_)) && !other.rare.beside;
        if is_alone && let Some(earlier) = state.open_runs(schedule.id).find(is_running) {
            work.waits_for.push(self.run(schedule, earlier));
        }
        let waits = state.waits_of(run);
        for (upstream, when) in state.named_by(schedule) {
            let is_for_it = |wait: &&Wait| {
                state.schedule(wait.schedule).is_some_and(|it| it.key.is_within(&upstream.key))
            };
            if let Some(wait) = waits.iter().find(is_for_it) {
                work.waits_for.extend(self.awaited(
                    upstream,
                    wait.at,
                    LinkNeed::of(schedule, upstream, when),
                ));
            }
        }
        work
    }

    /// Reads the work of an instant that has no row yet.
    fn without_row(&mut self, schedule: &Schedule, instant: UnixMillis) -> OpenWork {
        let mut work = OpenWork { not_before: instant, ..self.work(schedule, instant, Phase::NoRow) };
        for (upstream, when) in self.state.named_by(schedule) {
            work.waits_for.extend(self.awaited(upstream, instant, LinkNeed::of(schedule, upstream, when)));
        }
        work
    }

    /// Reads the work that an upstream schedule must finish for the time up to `until`. `None` if nothing is in the way.
    fn awaited(&mut self, schedule: &Schedule, until: UnixMillis, need: LinkNeed) -> Option<OpenWork> {
        let (state, next) = (self.state, self.state.next_instant(schedule));
        if self.left == 0 {
            return None;
        } else if let Some(next) = next.filter(|next| *next <= until) {
            return Some(self.without_row(schedule, next));
        } else if schedule.is_group() {
            return self.items(schedule, until, need);
        }
        let (periods, at) = (state.periods(schedule.id), until.min(schedule.handed_until));
        let span = periods.spans(Window::of_range(at, at.next())).next()?;
        let is_owed = span.kind.is_owed() && need.when == When::Succeeded;
        let name = names::schedule_name(&schedule.key);
        let (phase, not_before) = if span.kind == PeriodKind::Open {
            return Some(
                self.run(schedule, state.active_runs(schedule.id).find(|run| run.window().has(at))?),
            );
        } else if span.kind == PeriodKind::Unknown {
            let why = format!("the result of {} is unknown", names::short(&name));
            let run = state.unknown_runs(schedule.id).find(|run| run.window().has(at));
            let can_repair = steps::can_repair(schedule);
            let step =
                run.map(|run| steps::for_unknown(&names::run_name(&schedule.key, run), "", can_repair));
            (Phase::Stuck(why, step.into_iter().collect()), NEVER)
        } else if !is_owed || need.is_lenient && !span.is_latest {
            return None;
        } else if let Some(later) = state.active_runs(schedule.id).find(|run| !run.has_own_values())
            && need.is_lenient
        {
            return Some(self.run(schedule, later));
        } else {
            let owed = OwedWork::of_period(state, schedule, &span, at);
            let phase = Phase::Stuck(super::words::owed_sentence(&owed, 0), steps::for_owed(&owed));
            (phase, if need.is_lenient { next.unwrap_or(NEVER) } else { NEVER })
        };
        Some(OpenWork { not_before, ..self.work(schedule, at, phase) })
    }

    /// Reads the open item of a group that will end last. Under `--each-max`, the result also waits for the queue of all items.
    fn items(&mut self, group: &Schedule, until: UnixMillis, need: LinkNeed) -> Option<OpenWork> {
        let (state, now, left) = (self.state, self.now, self.left);
        let (mut last, mut count, mut needed) = (None::<(UnixMillis, &Schedule)>, 0, Duration::ZERO);
        for item in state.items_under(group) {
            (self.left, *self.looked_at) = (1, *self.looked_at + 1);
            let Some(work) = self.awaited(item, until, need) else { continue };
            let end = work.end(now);
            if matches!(work.phase, Phase::Waiting(_) | Phase::Running(..)) {
                (count, needed) = (count + 1, needed + end.since(now.max(work.not_before)));
            }
            if last.is_none_or(|(last, _)| end > last) {
                last = Some((end, item));
            }
        }
        self.left = left;
        let last = self.awaited(last?.1, until, need)?;
        let Some(max) = group.items_running_max() else { return Some(last) };
        let (schedule, phase) = (names::schedule_name(&group.key), Phase::QueuedItems(count, max));
        let not_before = now.plus(needed / max.max(1));
        Some(OpenWork {
            schedule,
            instant: last.instant,
            phase,
            not_before,
            usual: None,
            waits_for: vec![last],
        })
    }
}

impl OpenWork {
    /// The work of a schedule for an instant. `run` is its open run, or that of one of its items.
    pub(super) fn of(
        state: &State,
        schedule: &Schedule,
        instant: UnixMillis,
        run: Option<&Run>,
        now: UnixMillis,
    ) -> Option<Self> {
        let mut reader = WorkReader { state, now, left: WORK_MAX, looked_at: &mut 0 };
        match run {
            Some(_) if schedule.is_group() => {
                reader.items(schedule, instant, LinkNeed { when: When::Succeeded, is_lenient: false })
            }
            Some(run) => Some(reader.run(schedule, run)),
            None => Some(reader.without_row(schedule, instant)),
        }
    }

    /// The expected end (DONE-2).
    pub(super) fn end(&self, now: UnixMillis) -> UnixMillis {
        let usual = self.usual.unwrap_or_default();
        if let Phase::Running(_, begun_at) = self.phase {
            // A run that usually takes 60 minutes is expected to need 10 more after 50 or 70 minutes, and never more than 60.
            return now.plus(usual.abs_diff(now.since(begun_at)).min(usual));
        }
        let ends = self.waits_for.iter().map(|work| work.end(now));
        ends.fold(now.max(self.not_before), Ord::max).plus(usual)
    }

    /// The expected end, unless it rests on work without a usual duration or needs a person.
    pub(super) fn known_end(&self, now: UnixMillis) -> Option<UnixMillis> {
        let end = self.end(now);
        (self.has_durations() && end < NEVER).then_some(end)
    }

    fn has_durations(&self) -> bool {
        let is_known = self.usual.is_some() || matches!(self.phase, Phase::QueuedItems(..));
        is_known && self.waits_for.iter().all(Self::has_durations)
    }

    /// The work that causes the delay: the first one on the path through `waits_for` that ends last. It may be this work itself.
    fn bottleneck(&self, now: UnixMillis) -> &Self {
        let last = self.waits_for.iter().max_by_key(|work| work.end(now));
        last.filter(|work| work.end(now) >= self.not_before).map_or(self, |work| work.bottleneck(now))
    }

    /// Returns the cause and its sentence, if the work is not expected to be done by `due_at`. `due` formats that time.
    fn judge(
        &self,
        due_at: UnixMillis,
        due: impl FnOnce() -> String,
        now: UnixMillis,
    ) -> Option<(Cause, String)> {
        let end = Some(self.end(now)).filter(|end| *end > due_at)?;
        let (name, due, bottleneck) = (names::short(&self.schedule), due(), self.bottleneck(now));
        let why =
            if let Phase::Stuck(why, _) = &bottleneck.phase { why.clone() } else { self.delay_clause(now) };
        Some(if now > due_at {
            (Cause::NotDone, format!("{name} was due at {due} and is not done: {why}"))
        } else if matches!(bottleneck.phase, Phase::Stuck(..)) {
            (Cause::AtRisk, format!("{name} is due at {due} and will miss that without help: {why}"))
        } else {
            let late = roughly(end.since(due_at));
            (Cause::AtRisk, format!("{name} is due at {due} and will end about {late} later: {why}"))
        })
    }

    /// The sentence of a card about late work, without its subject.
    fn predicate(&self, due_at: UnixMillis, now: UnixMillis) -> String {
        let is = if now > due_at { "was" } else { "is" };
        let end = match self.known_end(now) {
            Some(end) => format!(" and is expected to end at {}", time(end)),
            None => String::new(),
        };
        format!("{is} due at {}{end}: {}", time(due_at), self.delay_clause(now))
    }

    /// The state of the bottleneck, as a clause. Upholds CARD-1: it quotes no message.
    fn delay_clause(&self, now: UnixMillis) -> String {
        let bottleneck = self.bottleneck(now);
        let subject = match (std::ptr::eq(bottleneck, self), bottleneck.schedule == self.schedule) {
            (true, _) => "it".to_owned(),
            (false, true) => "an earlier run".to_owned(),
            (false, false) => names::short(&bottleneck.schedule),
        };
        match (&bottleneck.phase, bottleneck.usual.map(roughly)) {
            (Phase::Stuck(..), _) => format!("{subject} needs attention first"),
            (Phase::QueuedItems(count, max), _) => {
                format!("{subject} has {count} items left, of which {max} may run at once")
            }
            (Phase::Running(_, at), Some(usual)) => {
                format!("{subject} has run for {}, usually {usual}", roughly(now.since(*at)))
            }
            (Phase::Running(..), None) => format!("{subject} is still running"),
            (Phase::NoRow | Phase::Waiting(_), Some(usual)) => {
                format!("{subject} has yet to run, and usually takes {usual}")
            }
            (Phase::NoRow | Phase::Waiting(_), None) => format!("{subject} has yet to run"),
        }
    }
}

/// A duration in whole minutes, or in seconds if it is short.
fn roughly(duration: Duration) -> String {
    let unit = if duration < Duration::from_secs(120) { 1 } else { 60 };
    format_duration(Duration::from_secs(((duration.as_secs() + unit / 2) / unit * unit).max(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(minute: u64) -> UnixMillis {
        UnixMillis(0).plus(Duration::from_mins(minute))
    }

    fn work(name: &str, usual: Option<u64>, waits_for: Vec<OpenWork>) -> OpenWork {
        let schedule = format!("namespaces/n/schedules/{name}");
        OpenWork { schedule, usual: usual.map(Duration::from_mins), waits_for, ..OpenWork::default() }
    }

    /// Work that began at minute 0.
    fn running(name: &str, usual: Option<u64>) -> OpenWork {
        OpenWork { phase: Phase::Running(String::new(), at(0)), ..work(name, usual, vec![]) }
    }

    /// The judgement at a minute of work that is due at minute 180.
    fn judged(work: &OpenWork, minute: u64) -> Option<String> {
        let (cause, text) = work.judge(at(180), || "six".to_owned(), at(minute))?;
        Some(format!("{} {text}", cause.as_str_name()))
    }

    #[test]
    fn the_warning_names_the_bottleneck() {
        let load = work("load", Some(100), vec![running("extract", Some(20))]);
        let publish = work("publish", Some(30), vec![running("rates", Some(60)), load]);
        assert_eq!(judged(&publish, 35), None);
        assert_eq!(
            judged(&publish, 70).unwrap(),
            "AT_RISK n/publish is due at six and will end about 40m later: n/extract has run for 1h10m, usually 20m"
        );
        assert!(
            judged(&publish, 181)
                .unwrap()
                .starts_with("NOT_DONE n/publish was due at six and is not done: n/extract")
        );
    }

    #[test]
    fn a_run_a_little_over_its_usual_duration_is_no_risk() {
        let run = running("load", Some(120));
        assert_eq!([119, 121, 150].map(|minute| judged(&run, minute)), [None, None, None]);
        assert!(judged(&run, 155).unwrap().ends_with("about 10m later: it has run for 2h35m, usually 2h"));
    }

    #[test]
    fn done_2_without_a_usual_duration_only_the_deadline_counts() {
        let waiting = work("publish", None, vec![running("extract", None)]);
        assert_eq!(judged(&waiting, 180), None);
        assert!(judged(&waiting, 181).unwrap().ends_with("is not done: n/extract is still running"));
        let backing_off = OpenWork { not_before: at(170), ..work("load", Some(20), vec![]) };
        assert!(
            judged(&backing_off, 1).unwrap().ends_with("10m later: it has yet to run, and usually takes 20m")
        );
    }
}
