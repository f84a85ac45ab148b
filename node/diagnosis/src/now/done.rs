//! Runs that are not done by the limit of their schedule (`liveness.done_within`), or are not expected to be.
//!
//! - DONE-1: an expectation starts and stops nothing.
//! - DONE-2: work without a usual duration counts as taking no time. So no warning rests on a guess.

use std::time::Duration;

use belfry_core::command::Freeze;
use belfry_core::liveness::wanted_at;
use belfry_core::run::{RunState, Series};
use belfry_core::{Run, RunId, Schedule, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_timing::{TimeZone, format_clock, format_duration};
use pb::concern::Cause;

use super::facts::NamedRun;
use crate::{names, steps};

/// Runs of one schedule that are judged, the oldest first.
const JUDGED_MAX: usize = 8;

/// Pieces of work that the expectation of one run looks at.
const WORK_MAX: usize = 64;

/// A run that is not done in time, or is expected not to be.
#[derive(Clone, Debug)]
pub struct Late {
    /// NOT_DONE or AT_RISK.
    pub(crate) cause: Cause,
    pub(crate) id: RunId,
    pub(super) run: NamedRun,
    /// The limit if that has passed, and else the instant of the run.
    pub(super) since: UnixMillis,
    pub(crate) text: String,
    pub(crate) steps: Vec<pb::Step>,
}

/// A run that is not over, with all that must end before it can begin.
#[derive(Clone, Debug, Default)]
struct Work {
    /// The resource name of its schedule.
    schedule: String,
    /// The resource name of the run, if it is running, and the begin of its attempt.
    running: Option<(String, UnixMillis)>,
    not_before: UnixMillis,
    usual: Option<Duration>,
    waits_for: Vec<Work>,
}

impl Late {
    /// The oldest such run of a schedule. Adds the rows that it looks at to `looked_at`.
    pub fn of(
        state: &State,
        schedule: &Schedule,
        (now, freeze): (UnixMillis, Freeze),
        looked_at: &mut usize,
    ) -> Option<Self> {
        let liveness = &schedule.definition.liveness;
        let within = liveness.done_within.filter(|_| !liveness.disabled && !schedule.is_deleted())?;
        let is_stopped =
            freeze == Freeze::Frozen || schedule.pause.as_ref().is_some_and(|pause| pause.holds(now));
        let is_held = |run: &Run| {
            is_stopped && run.series() == Series::Timing && matches!(run.state, RunState::Due { .. })
        };
        let runs = state
            .active_runs(schedule.id)
            .take(WORK_MAX)
            .filter(|run| !run.window().is_empty() && !is_held(run));
        let limited = runs.filter_map(|run| {
            // A run that others were merged into counts from the first of their instants, without the spread.
            let first = wanted_at(state, run, looked_at).minus(run.scheduled_at.since(run.nominal_at));
            let due_at = first.plus(within);
            // A person who asks for work after its limit knows that it is late.
            let is_asked_late = run.is_remedy() && run.created_at >= due_at || schedule.created_at >= due_at;
            (!is_asked_late).then_some((due_at, run))
        });
        let mut limited: Vec<_> = limited.collect();
        limited.sort_by_key(|(due_at, _)| *due_at);
        limited.into_iter().take(JUDGED_MAX).find_map(|(due_at, run)| {
            let mut left = WORK_MAX;
            let work = Work::of(state, schedule, run, &mut left);
            *looked_at += WORK_MAX - left;
            let zone =
                || TimeZone::parse(&schedule.definition.timing.time_zone).unwrap_or_else(|_| TimeZone::utc());
            let (cause, text) = work.judge(due_at, || format_clock(due_at.0, &zone()), now)?;
            let name = names::run_name(&schedule.key, run);
            let steps = match &work.first(now).running {
                Some((running, _)) => steps::running(running),
                None => vec![steps::see_wait(&name)],
            };
            let since = if cause == Cause::NotDone { due_at } else { run.nominal_at };
            Some(Self { cause, id: run.id, run: (run.nominal_at, name), since, text, steps })
        })
    }
}

impl Work {
    /// Reads a run and what it waits for. It reads at most `left` pieces.
    fn of(state: &State, schedule: &Schedule, run: &Run, left: &mut usize) -> Self {
        *left = left.saturating_sub(1);
        let mut work = Self {
            schedule: names::schedule_name(&schedule.key),
            not_before: run.not_before(),
            usual: state.usual_duration(schedule),
            ..Self::default()
        };
        if let RunState::Running(lease) = &run.state {
            work.running = Some((names::run_name(&schedule.key, run), lease.begun_at));
            return work;
        }
        let is_alone = schedule.definition.policies.overlap.running_max() == 1;
        let is_running = |other: &&Run| matches!(other.state, RunState::Running(_)) && !other.beside;
        let ahead = state.open_runs(schedule.id).find(is_running).filter(|_| is_alone && *left > 0);
        work.waits_for.extend(ahead.map(|ahead| Self::of(state, schedule, ahead, left)));
        work
    }

    /// The expected end (DONE-2).
    fn end(&self, now: UnixMillis) -> UnixMillis {
        let usual = self.usual.unwrap_or_default();
        match self.running {
            // A run that is over its usual duration needs as much again as it is over, up to a whole further run.
            Some((_, begun_at)) => now.plus(usual.abs_diff(now.since(begun_at)).min(usual)),
            None => self
                .waits_for
                .iter()
                .map(|work| work.end(now))
                .fold(now.max(self.not_before), Ord::max)
                .plus(usual),
        }
    }

    /// The work at the head of the longest way to this one.
    fn first(&self, now: UnixMillis) -> &Self {
        self.waits_for.iter().max_by_key(|work| work.end(now)).map_or(self, |work| work.first(now))
    }

    /// The cause and its sentence, if the work is not expected to be done by `due_at`. `due` writes that time.
    fn judge(
        &self,
        due_at: UnixMillis,
        due: impl FnOnce() -> String,
        now: UnixMillis,
    ) -> Option<(Cause, String)> {
        let end = Some(self.end(now)).filter(|end| *end > due_at)?;
        let (name, due, first) = (names::short(&self.schedule), due(), self.first(now));
        let subject = match (std::ptr::eq(first, self), first.schedule == self.schedule) {
            (true, _) => "it".to_owned(),
            (false, true) => "an earlier run".to_owned(),
            (false, false) => names::short(&first.schedule),
        };
        let why = match (&first.running, first.usual.map(roughly)) {
            (Some((_, at)), Some(usual)) => {
                format!("{subject} has run for {}, usually {usual}", roughly(now.since(*at)))
            }
            (Some(_), None) => format!("{subject} is still running"),
            (None, Some(usual)) => format!("{subject} has yet to run, and usually takes {usual}"),
            (None, None) => format!("{subject} has yet to run"),
        };
        Some(if now > due_at {
            (Cause::NotDone, format!("{name} was due at {due} and is not done: {why}"))
        } else {
            let late = roughly(end.since(due_at));
            (Cause::AtRisk, format!("{name} is due at {due} and will end about {late} later: {why}"))
        })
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

    fn work(name: &str, usual: Option<u64>, waits_for: Vec<Work>) -> Work {
        let schedule = format!("namespaces/n/schedules/{name}");
        Work { schedule, usual: usual.map(Duration::from_mins), waits_for, ..Work::default() }
    }

    /// Work that began at minute 0.
    fn running(name: &str, usual: Option<u64>) -> Work {
        Work { running: Some((String::new(), at(0))), ..work(name, usual, vec![]) }
    }

    /// The judgement at a minute of work that is due at minute 180.
    fn said(work: &Work, minute: u64) -> Option<String> {
        let (cause, text) = work.judge(at(180), || "six".to_owned(), at(minute))?;
        Some(format!("{} {text}", cause.as_str_name()))
    }

    #[test]
    fn the_warning_names_the_head_of_the_longest_way() {
        let load = work("load", Some(100), vec![running("extract", Some(20))]);
        let publish = work("publish", Some(30), vec![running("rates", Some(60)), load]);
        assert_eq!(said(&publish, 35), None);
        assert_eq!(
            said(&publish, 70).unwrap(),
            "AT_RISK n/publish is due at six and will end about 40m later: n/extract has run for 1h10m, usually 20m"
        );
        assert!(
            said(&publish, 181)
                .unwrap()
                .starts_with("NOT_DONE n/publish was due at six and is not done: n/extract")
        );
    }

    #[test]
    fn a_run_a_little_over_its_usual_duration_is_no_risk() {
        let run = running("load", Some(120));
        assert_eq!([119, 121, 150].map(|minute| said(&run, minute)), [None, None, None]);
        assert!(said(&run, 155).unwrap().ends_with("about 10m later: it has run for 2h35m, usually 2h"));
    }

    #[test]
    fn done_2_without_a_usual_duration_only_the_limit_counts() {
        let waiting = work("publish", None, vec![running("extract", None)]);
        assert_eq!(said(&waiting, 180), None);
        assert!(said(&waiting, 181).unwrap().ends_with("is not done: n/extract is still running"));
        let backing_off = Work { not_before: at(170), ..work("load", Some(20), vec![]) };
        assert!(
            said(&backing_off, 1).unwrap().ends_with("10m later: it has yet to run, and usually takes 20m")
        );
    }
}
