//! Builds the timeline of the dashboard. It has a *lane* for the cluster, for namespaces, and for schedules with problems. Each
//! *cell* of a lane counts the outcomes of the work that was due in a slice of time. A *mark* shows an edit, a pause or an election.
//!
//! - TIMELINE-1: owed periods come from the coverage, so retention hides none. All other outcomes come from the rows of the ledger.
//! - TIMELINE-2: a period counts once, however many of its runs failed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use belfry_core::change::Change;
use belfry_core::coverage::{PeriodKind, Window};
use belfry_core::liveness::slow_at;
use belfry_core::{Run, RunState, Schedule, ScheduleId, ScheduleKey, State, UnixMillis};
use belfry_proto::v1 as pb;
use pb::run::State as RowState;
use pb::timeline::{Mark, Outcome, mark};

use crate::wire::{duration, timestamp};
use crate::words::{clipped, counted};
use crate::{names, now};

const MINUTE: i64 = 60_000;
/// Lengths of cells that are easy to read on an axis, in minutes. Longer ones are whole days.
const STEPS: [i64; 9] = [1, 5, 15, 30, 60, 180, 360, 720, 1440];
/// The most cells in a lane: as many as fit on a phone.
const CELLS_MAX: i64 = 60;
/// The range of a request that names none: a night, up to the end of the present cell.
const USUAL_RANGE: Duration = Duration::from_secs(12 * 3600);
const USUAL_STEP: i64 = 15 * MINUTE;
/// The end of the year 9999, where the times of the contract end.
const END_OF_TIME: UnixMillis = UnixMillis(253_402_300_800_000);
/// The most lanes of namespaces, and of schedules below each. Together they fill a few screens.
const NAMESPACES_MAX: usize = 12;
const SCHEDULES_MAX: usize = 5;
/// The most changes of leader that a node remembers: more than a timeline has cells.
const ELECTIONS_MAX: usize = 64;

/// The states of runs that may need attention. A ledger has few such runs.
pub const TROUBLED_STATES: &[&str] = &["FAILED", "TIMED_OUT", "EXPIRED", "UNKNOWN", "DUE", "RUNNING"];

/// The other states that a timeline shows.
pub const USUAL_STATES: &[&str] = &["SUCCEEDED", "MERGED", "SKIPPED", "CANCELLED"];

/// A timeline that is being built. Add owed periods and troubled runs first: only they give a schedule a lane of its own.
#[derive(Debug, Default)]
pub struct Timeline {
    now: UnixMillis,
    from: UnixMillis,
    to: UnixMillis,
    /// The length of a cell, in milliseconds.
    step: i64,
    cluster: Lane,
    namespaces: BTreeMap<String, Lane>,
    schedules: BTreeMap<ScheduleKey, Lane>,
    /// The periods for which a run without success was counted (TIMELINE-2).
    counted: BTreeSet<(ScheduleId, UnixMillis)>,
}

type OutcomeCounts = BTreeMap<Outcome, u64>;

#[derive(Debug, Default)]
struct Lane {
    cells: BTreeMap<u32, OutcomeCounts>,
    total: OutcomeCounts,
    /// The newest mark of each cell and kind, with the number of older ones.
    marks: BTreeMap<(u32, mark::Kind), (Mark, u64)>,
}

/// The changes of leader that one node has seen since its start.
#[derive(Debug, Default)]
pub struct Elections {
    sentences: VecDeque<(UnixMillis, String)>,
    leader: Option<u64>,
    lost_at: UnixMillis,
}

impl Elections {
    /// Notes the leader that the node `own` knows now.
    pub fn note(&mut self, now: UnixMillis, own: u64, leader: Option<u64>) {
        let former = std::mem::replace(&mut self.leader, leader);
        if former.is_some() {
            self.lost_at = now;
        }
        if leader == former {
            return;
        }
        let Some(leader) = leader else { return };
        let text = match (self.sentences.is_empty(), now.since(self.lost_at).as_secs()) {
            (true, _) => {
                format!(
                    "Node {own} started, with node {leader} as the leader. It has no record of earlier leaders"
                )
            }
            (false, 0) => format!("Node {leader} became the leader"),
            (false, gap) => format!("Node {leader} became the leader, after {gap} s without one"),
        };
        self.sentences.push_front((now, text));
        self.sentences.truncate(ELECTIONS_MAX);
    }
}

impl Timeline {
    /// An empty timeline of the range [from, to). `None` if it is empty, or not within the years 1970 to 9999.
    pub fn new(now: UnixMillis, from: Option<UnixMillis>, to: Option<UnixMillis>) -> Option<Self> {
        let to = to.unwrap_or(UnixMillis((now.0.div_euclid(USUAL_STEP) + 1) * USUAL_STEP));
        let from = from.unwrap_or(to.minus(USUAL_RANGE));
        if from.0 < 0 || from >= to || to > END_OF_TIME {
            return None;
        }
        let least = (to.0 - from.0 - 1) / (CELLS_MAX * MINUTE) + 1;
        let minutes = STEPS.into_iter().find(|step| *step >= least).unwrap_or((least / 1440 + 1) * 1440);
        Some(Self { now, from, to, step: minutes * MINUTE, ..Self::default() })
    }

    /// The start of the first cell.
    pub fn start(&self) -> UnixMillis {
        self.from
    }

    /// The end of the last cell.
    pub fn end(&self) -> UnixMillis {
        self.to
    }

    /// Adds the owed periods of a schedule (TIMELINE-1), and its pause after failures, which the audit does not have.
    /// Returns the cost, as the number of rows that could be read in the same time.
    pub fn add_owed(&mut self, state: &State, schedule: &Schedule) -> usize {
        let (periods, mut cost) = (state.periods_shown(schedule.id), coverage_cost(schedule));
        for owed in periods.ending_in(self.window(0, CELLS_MAX)).filter(|span| span.kind.is_owed()) {
            let [first, last] = [owed.first, owed.end].map(|at| (at.0 - self.from.0) / self.step);
            for cell in first..=last {
                cost += 1;
                if let Some(part) = owed.ending_in(self.window(cell, cell + 1)) {
                    self.add(&schedule.key.declared(), part.end, Outcome::Owed, part.count.max(1).into());
                }
            }
        }
        if let Some(pause) = schedule.pause.as_ref().filter(|pause| pause.is_automatic()) {
            let name = names::schedule_name(&schedule.key);
            let text = format!("{} was paused: {}", names::short(&name), clipped(&pause.reason));
            self.mark(pause.paused_at, mark::Kind::Pause, &name, text);
        }
        cost
    }

    /// Adds a run, unless its period is owed or possibly done. Returns the cost, as [`Self::add_owed`] does.
    pub fn add_run(&mut self, state: &State, schedule: &Schedule, run: &Run) -> usize {
        let row = names::run_state(&run.state);
        let is_in_time = || match &run.state {
            RunState::Due { .. } => self.now.since(now::waits_since(state, run)) < now::GRACE,
            RunState::Running(_) => slow_at(schedule, run).is_none_or(|at| self.now <= at),
            RunState::Ended { .. } => false,
        };
        if self.cell(run.nominal_at).is_none() || is_in_time() {
            return 0;
        }
        let period = (schedule.id, run.nominal_at);
        if self.counted.contains(&period) {
            return 0;
        }
        if row == RowState::Succeeded {
            self.add(&schedule.key.declared(), run.nominal_at, Outcome::Succeeded, 1);
            return 0;
        }
        let window =
            if schedule.is_deleted() { Some(PeriodKind::Dismissed) } else { state.state_of_window(run) };
        if let Some(outcome) = outcome(row, window) {
            self.counted.insert(period);
            self.add(&schedule.key.declared(), run.nominal_at, outcome, 1);
        }
        coverage_cost(schedule)
    }

    /// Adds an audit entry as a mark, if it is an edit, a pause or a resume. Add newer entries first.
    pub fn add_change(&mut self, Change { at, note, actor, reason, .. }: &Change) {
        let (kind, noun, verb) = match note.method.as_str() {
            "UpdateSchedule" => (mark::Kind::Edit, "", "changed"),
            "DeleteSchedule" => (mark::Kind::Edit, "", "deleted"),
            "PutCalendar" => (mark::Kind::Edit, "Calendar ", "set"),
            "PutPool" => (mark::Kind::Edit, "Pool ", "set"),
            "PauseSchedule" => (mark::Kind::Pause, "", "paused"),
            "ResumeSchedule" => (mark::Kind::Resume, "", "resumed"),
            _other => return,
        };
        let by = [actor, &note.person, &note.caller].into_iter().find(|name| !name.is_empty());
        let by = by.map(|name| format!(" by {}", clipped(name))).unwrap_or_default();
        let why = if reason.is_empty() { String::new() } else { format!(": {}", clipped(reason)) };
        let text = format!("{noun}{} was {verb}{by}{why}", names::short(&note.resource));
        self.mark(*at, kind, &note.resource, text);
    }

    /// Adds the changes of leader.
    pub fn add_elections(&mut self, elections: &Elections) {
        for (at, text) in &elections.sentences {
            self.mark(*at, mark::Kind::Leader, "", text.clone());
        }
    }

    /// Builds the answer. `is_whole` is true if all owed periods and troubled runs were added.
    pub fn answer(self, is_whole: bool) -> pb::Timeline {
        let mut total = OutcomeCounts::new();
        for (outcome, count) in self.namespaces.values().flat_map(|lane| &lane.total) {
            *total.entry(*outcome).or_default() += count;
        }
        let mut lanes = vec![self.cluster.encode(String::new(), 0)];
        for (namespace, lane) in worst(self.namespaces.iter(), NAMESPACES_MAX) {
            let own = self.schedules.range(ScheduleKey::new(namespace.as_str(), "")..);
            let own: Vec<_> = own.take_while(|(key, _)| *key.namespace == **namespace).collect();
            lanes
                .push(lane.encode(names::namespace_name(namespace), own.len().saturating_sub(SCHEDULES_MAX)));
            let own = worst(own.into_iter(), SCHEDULES_MAX);
            lanes.extend(own.map(|(key, lane)| lane.encode(names::schedule_name(key), 0)));
        }
        let summary = match (troubles(&total).as_str(), is_whole) {
            // Do not claim that nothing failed. Retention drops failed rows, and a backfill is shown at the time of its periods.
            ("", true) => "No work that was due in this time is owed, or has a failure on record.".to_owned(),
            ("", false) => "Nothing failed among the runs that were read, but there are more.".to_owned(),
            (some, true) => format!("Did not go as planned: {some}."),
            (some, false) => {
                format!("Did not go as planned: at least {some}. There are too many to read all.")
            }
        };
        pb::Timeline {
            from_time: Some(timestamp(self.from)),
            step: Some(duration(Duration::from_millis(self.step.unsigned_abs()))),
            to_time: Some(timestamp(self.to)),
            lanes,
            further_count: self.namespaces.len().saturating_sub(NAMESPACES_MAX) as u64,
            summary,
            partial: !is_whole,
            ..Default::default()
        }
    }

    fn window(&self, first: i64, end: i64) -> Window {
        let start = |cell: i64| UnixMillis(self.from.0 + cell * self.step).min(self.to);
        Window::of_range(start(first), start(end))
    }

    fn cell(&self, at: UnixMillis) -> Option<u32> {
        (self.from..self.to).contains(&at).then(|| ((at.0 - self.from.0) / self.step) as u32)
    }

    fn add(&mut self, key: &ScheduleKey, at: UnixMillis, outcome: Outcome, count: u64) {
        let Some(cell) = self.cell(at) else { return };
        let own = match is_trouble(outcome) {
            true => Some(self.schedules.entry(key.clone()).or_default()),
            false => self.schedules.get_mut(key),
        };
        for lane in own.into_iter().chain([self.namespaces.entry(key.namespace.to_string()).or_default()]) {
            *lane.cells.entry(cell).or_default().entry(outcome).or_default() += count;
            *lane.total.entry(outcome).or_default() += count;
        }
    }

    fn mark(&mut self, at: UnixMillis, kind: mark::Kind, subject: &str, text: String) {
        let Some(cell) = self.cell(at) else { return };
        let mark = Mark { cell, kind: kind.into(), time: Some(timestamp(at)), subject: subject.into(), text };
        let key = names::parse_schedule(subject, usize::MAX).ok();
        let own = key.and_then(|key| self.schedules.get_mut(&key));
        let above = match subject.starts_with("namespaces/") {
            true => self.namespaces.entry(names::namespace_of(subject).to_owned()).or_default(),
            false => &mut self.cluster,
        };
        for lane in own.into_iter().chain([above]) {
            lane.marks.entry((cell, kind)).and_modify(|(_, more)| *more += 1).or_insert((mark.clone(), 0));
        }
    }
}

impl Lane {
    fn encode(&self, name: String, further: usize) -> pb::timeline::Lane {
        let cell = |(index, counts): (&u32, &OutcomeCounts)| pb::timeline::Cell {
            index: *index,
            outcome: counts.keys().max().copied().unwrap_or_default().into(),
            text: in_words(counts.iter()),
        };
        let mark = |(mark, more): &(Mark, u64)| match more {
            0 => mark.clone(),
            _ => {
                let more = counted(*more, "similar change", "similar changes");
                Mark { text: format!("{} (and {more})", mark.text), ..mark.clone() }
            }
        };
        pb::timeline::Lane {
            name,
            cells: self.cells.iter().map(cell).collect(),
            marks: self.marks.values().map(mark).collect(),
            text: troubles(&self.total),
            further_count: further as u64,
        }
    }
}

/// The outcome of a run that did not succeed. `None` if its window is possibly done, or owed: [`Timeline::add_owed`] counts that.
fn outcome(row: RowState, window: Option<PeriodKind>) -> Option<Outcome> {
    let has_failed =
        matches!(row, RowState::Failed | RowState::TimedOut | RowState::Expired | RowState::Unknown);
    match window {
        None => has_failed.then_some(Outcome::FailedByHand),
        Some(
            PeriodKind::Failed
            | PeriodKind::Missed
            | PeriodKind::PossiblyDoneAndOwed
            | PeriodKind::PossiblyDone,
        ) => None,
        Some(PeriodKind::Unknown) => Some(Outcome::Unknown),
        Some(PeriodKind::Open) => Some(Outcome::Open),
        Some(PeriodKind::Done) => Some(if has_failed { Outcome::MadeUp } else { Outcome::Succeeded }),
        Some(
            PeriodKind::Paused
            | PeriodKind::Frozen
            | PeriodKind::Cancelled
            | PeriodKind::Dismissed
            | PeriodKind::Upstream
            | PeriodKind::Before,
        ) => Some(if has_failed { Outcome::Dismissed } else { Outcome::Excused }),
    }
}

fn is_trouble(outcome: Outcome) -> bool {
    outcome > Outcome::Succeeded
}

/// The cost of reading the coverage of a schedule, in rows.
fn coverage_cost(schedule: &Schedule) -> usize {
    2 + schedule.coverage().map_or(0, |coverage| coverage.stretches.len() / 16)
}

/// The lanes with the worst outcomes. Equal ones keep their order.
fn worst<'a, K>(
    lanes: impl Iterator<Item = (K, &'a Lane)>,
    most: usize,
) -> impl Iterator<Item = (K, &'a Lane)> {
    let mut lanes: Vec<_> = lanes.collect();
    lanes.sort_by_key(|(_, lane)| Reverse(lane.total.last_key_value().filter(|(it, _)| is_trouble(**it))));
    lanes.into_iter().take(most)
}

fn troubles(counts: &OutcomeCounts) -> String {
    in_words(counts.iter().filter(|(outcome, _)| is_trouble(**outcome)))
}

fn in_words<'a>(counts: impl DoubleEndedIterator<Item = (&'a Outcome, &'a u64)>) -> String {
    let word = |outcome: &Outcome| match outcome {
        Outcome::Owed => "still owed",
        Outcome::Unknown => "unknown",
        Outcome::FailedByHand => "started by hand and failed",
        Outcome::Open => "not done yet",
        Outcome::MadeUp => "made up for",
        Outcome::Dismissed => "dismissed",
        Outcome::Succeeded => "succeeded",
        Outcome::Excused | Outcome::Unspecified => "excused",
    };
    counts.rev().map(|(outcome, count)| format!("{count} {}", word(outcome))).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_tells_its_own_start_from_a_change_of_leader() {
        let mut elections = Elections::default();
        let seen =
            [(0, None), (1, Some(1)), (50, Some(1)), (60, None), (61, None), (63, Some(2)), (99, Some(3))];
        for (second, leader) in seen {
            elections.note(UnixMillis(second * 1000), 3, leader);
        }
        let sentences: Vec<_> = elections.sentences.iter().rev().map(|(_, text)| text.as_str()).collect();
        let expected = [
            "Node 3 started, with node 1 as the leader. It has no record of earlier leaders",
            "Node 2 became the leader, after 3 s without one",
            "Node 3 became the leader",
        ];
        assert_eq!(sentences, expected);
    }

    #[test]
    fn a_range_has_at_most_60_cells() {
        let minutes = |length: i64| {
            let timeline =
                Timeline::new(UnixMillis(0), Some(UnixMillis(0)), Some(UnixMillis(length * MINUTE)));
            timeline.map(|timeline| timeline.step / MINUTE)
        };
        assert_eq!(
            [1, 60, 61, 14 * 60, 7 * 1440, 90 * 1440].map(minutes),
            [1, 1, 5, 15, 180, 2880].map(Some)
        );
        assert_eq!([0, -5, i64::MAX / MINUTE].map(minutes), [None; 3]);
    }

    #[test]
    fn an_answer_has_the_worst_lanes_and_counts_the_others() {
        let now = UnixMillis(100 * USUAL_STEP);
        let mut timeline = Timeline::new(now, None, None).unwrap();
        for (namespace, schedule) in (0..14).flat_map(|namespace| (0..7).map(move |it| (namespace, it))) {
            let outcome = if (namespace, schedule) == (9, 6) { Outcome::Owed } else { Outcome::MadeUp };
            timeline.add(&ScheduleKey::new(format!("n{namespace}"), format!("s{schedule}")), now, outcome, 1);
        }
        let answer = timeline.answer(false);
        assert_eq!((answer.lanes.len(), answer.further_count, answer.partial), (1 + 12 * 6, 2, true));
        let [namespace, schedule] = [&answer.lanes[1], &answer.lanes[2]];
        assert_eq!((namespace.further_count, schedule.name.as_str()), (2, "namespaces/n9/schedules/s6"));
        assert!(answer.summary.contains("at least 1 still owed, 97 made up for"), "{}", answer.summary);
    }
}
