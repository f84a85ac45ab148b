//! The schedules that are unwell, as of the last round.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arcstr::ArcStr;
use belfry_core::coverage::Owed;
use belfry_core::definition::Owes;
use belfry_core::liveness::{self, Fault, Finding};
use belfry_core::{Definition, DrawnId, RunId, Schedule, ScheduleId, ScheduleKey, State, UnixMillis};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::recovery::Mark;
use crate::timings::Timings;
use crate::{freeze, names};

/// Schedules judged under one lock.
pub(super) const SLICE_MAX: usize = 2048;
/// Rows read for them.
const ROWS_MAX: usize = 3 * SLICE_MAX;

/// Schedules in each list of `GET /liveness`. The counts include the others.
const LISTED_MAX: usize = 1000;

/// Recoveries that are remembered: as many as may wait to be sent.
const RECOVERED_MAX: usize = 4096;

/// Deadlines that are kept for each namespace. The later ones stand in for those that are met before the next round.
const DEADLINES_MAX: usize = 16;

/// The earliest deadlines of each namespace.
type Deadlines = BTreeMap<ArcStr, BTreeSet<(UnixMillis, ScheduleId)>>;

/// Namespaces with metrics of their own. The others are added up.
const NAMESPACES_MAX: usize = 100;

/// The name under which the other namespaces are added up. No namespace begins with a dot.
const OTHER_NAMESPACES: &str = ".other";

/// For each namespace, the numbers of schedules that have each fault, in the order of [`Fault::ALL`].
pub type Namespaces = BTreeMap<String, [u64; Fault::ALL.len()]>;

/// A schedule that is unwell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Condition {
    pub(super) id: ScheduleId,
    pub(super) key: ScheduleKey,
    pub(super) uid: DrawnId,
    pub(super) definition: Arc<Definition>,
    pub(super) troubles: Vec<Trouble>,
    /// The time at which this node found it unwell.
    pub(super) found_at: UnixMillis,
    /// Its successes and dismissals when it was last found unwell.
    pub(super) mark: Mark,
}

impl Condition {
    pub(super) fn of(schedule: &Schedule, troubles: Vec<Trouble>, now: UnixMillis) -> Self {
        let (key, uid, definition) =
            (schedule.key.clone(), schedule.uid.clone(), schedule.definition.clone());
        Self { id: schedule.id, key, uid, definition, troubles, found_at: now, mark: Mark::now(schedule) }
    }
}

/// A fault of a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Trouble {
    pub(super) fault: Fault,
    /// The instant since which there is the fault; for a ledger that is ahead of the clock, the end of that time.
    pub(super) at: UnixMillis,
    /// The name of the run that shows it, or an empty text.
    pub(super) run: String,
    pub(super) run_id: Option<RunId>,
}

/// A change in the health of a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Transition {
    pub(super) kind: TransitionKind,
    pub(super) condition: Condition,
    /// The moment that distinguishes this transition from others of its kind. It comes from the ledger, so it
    /// is the same on every node. For a ledger that is ahead of the clock, it is the end of that time.
    pub(super) moment: UnixMillis,
    /// The moment from which on the schedule was unwell.
    pub(super) since: UnixMillis,
    pub(super) at: UnixMillis,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransitionKind {
    Raised(Fault),
    /// The schedule had a fault and has none now, and a success or a dismissal has followed (LIVE-4).
    Recovered,
    /// A schedule that owes each period has a newly owed one.
    Owes(Owed),
}

/// The result for a part of the schedules.
pub(super) struct Slice {
    from: ScheduleId,
    pub(super) next: Option<ScheduleId>,
    unwell: BTreeMap<ScheduleId, Condition>,
    owing: BTreeMap<ScheduleId, (Condition, Owed)>,
    noted: Vec<(ScheduleId, ArcStr)>,
    /// Schedules with runs that wait in a chain, with their namespaces.
    held_up: Vec<(ScheduleId, ArcStr)>,
    /// The next deadline of each schedule that has one, with its namespace.
    deadlines: Vec<(UnixMillis, ScheduleId, ArcStr)>,
}

impl Slice {
    /// The schedules of this slice that a map has.
    fn ids_in<T>(&self, map: &BTreeMap<ScheduleId, T>) -> Vec<ScheduleId> {
        let ids = map.range(self.from..).map(|(id, _)| *id);
        ids.take_while(|id| self.next.is_none_or(|next| *id < next)).collect()
    }
}

/// Judges a bounded number of schedules (LIVE-1).
pub(super) fn judge_slice(state: &State, timings: &Timings, from: ScheduleId, now: UnixMillis) -> Slice {
    let mut slice = Slice {
        from,
        next: None,
        unwell: BTreeMap::new(),
        owing: BTreeMap::new(),
        noted: Vec::new(),
        held_up: Vec::new(),
        deadlines: Vec::new(),
    };
    let mut looked_at = 0;
    for (seen, id) in state.schedule_ids_from(from).enumerate() {
        if seen == SLICE_MAX || looked_at >= ROWS_MAX {
            slice.next = Some(id);
            break;
        }
        let Some(schedule) = state.schedule(id) else { continue };
        let moment = freeze::moment(state, timings, schedule, now, &mut looked_at);
        let judgement = liveness::judge(state, id, moment, &mut looked_at);
        if let Some(owed) = liveness::owing(state, schedule, now, &mut looked_at) {
            slice.owing.insert(id, (Condition::of(schedule, Vec::new(), now), owed));
        }
        if belfry_diagnosis::now::is_suspect(state, schedule, now)
            || belfry_diagnosis::now::Late::of(state, schedule, moment, &mut looked_at).is_some()
        {
            slice.noted.push((id, schedule.key.namespace.clone()));
        }
        if belfry_diagnosis::now::is_held_up(state, schedule) {
            slice.held_up.push((id, schedule.key.namespace.clone()));
        }
        if let Some(next) = freeze::next_deadline(state, timings, schedule, now, &mut looked_at) {
            slice.deadlines.push((next.due_at, id, schedule.key.namespace.clone()));
        }
        if judgement.is_well() {
            continue;
        }
        let trouble = |(fault, Finding { at, run })| {
            let run = run.and_then(|run| state.run(run));
            Trouble {
                fault,
                at,
                run_id: run.map(|run| run.id),
                run: run.map_or_else(String::new, |run| names::run_name(&schedule.key, run)),
            }
        };
        slice.unwell.insert(id, Condition::of(schedule, judgement.found().map(trouble).collect(), now));
    }
    slice
}

/// The present problems. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Board {
    known: Arc<Mutex<BoardState>>,
    /// True once every schedule has been judged.
    is_whole: Arc<watch::Sender<bool>>,
}

#[derive(Debug, Default)]
struct BoardState {
    unwell: BTreeMap<ScheduleId, Condition>,
    /// Schedules whose faults have ended without a recovery, as they were last found (LIVE-4).
    unrecovered: BTreeMap<ScheduleId, Condition>,
    /// Schedules with owed periods that need a person.
    owing: BTreeMap<ScheduleId, (Condition, Owed)>,
    /// Other schedules that may need a person, with their namespaces.
    noted: BTreeMap<ScheduleId, ArcStr>,
    /// Schedules with runs that wait in a chain. They are no suspects, so they cannot crowd one out.
    held_up: BTreeMap<ScheduleId, ArcStr>,
    /// The deadlines of the last whole round.
    deadlines: Deadlines,
    /// The deadlines of the round under way.
    new_deadlines: Deadlines,
    /// Recent recoveries, oldest first.
    recovered: VecDeque<Transition>,
    /// The end of the last whole round.
    judged_at: Option<UnixMillis>,
}

impl BoardState {
    fn remember(&mut self, recovered: Transition) {
        if self.recovered.len() == RECOVERED_MAX {
            self.recovered.pop_front();
        }
        self.recovered.push_back(recovered);
    }
}

impl Board {
    /// Takes in a slice, and returns the new faults and newly owed periods.
    pub(super) fn take(&self, slice: &Slice, now: UnixMillis) -> Vec<Transition> {
        let mut known = self.known();
        let mut transitions = Vec::new();
        // Touch only this slice: a round has hundreds of them.
        for id in slice.ids_in(&known.noted) {
            known.noted.remove(&id);
        }
        known.noted.extend(slice.noted.iter().cloned());
        for id in slice.ids_in(&known.held_up) {
            known.held_up.remove(&id);
        }
        known.held_up.extend(slice.held_up.iter().cloned());
        for (due_at, id, namespace) in &slice.deadlines {
            let earliest = known.new_deadlines.entry(namespace.clone()).or_default();
            earliest.insert((*due_at, *id));
            if earliest.len() > DEADLINES_MAX {
                earliest.pop_last();
            }
        }
        let mut well = slice.ids_in(&known.unwell);
        well.retain(|id| !slice.unwell.contains_key(id));
        for (id, condition) in &slice.unwell {
            let before = known.unwell.get(id);
            let found_at = before.map_or(condition.found_at, |before| before.found_at);
            let condition = Condition { found_at, ..condition.clone() };
            transitions.extend(raised(&condition, before, now));
            known.unwell.insert(*id, condition);
            known.unrecovered.remove(id);
        }
        let ended: Vec<_> = well.iter().filter_map(|id| known.unwell.remove_entry(id)).collect();
        known.unrecovered.extend(ended);
        for (id, (condition, owed)) in &slice.owing {
            if known.owing.get(id).is_none_or(|(before, was)| {
                was.booked_at < owed.booked_at || before.definition.liveness.owes != Owes::Each
            }) {
                transitions.extend(owes(condition, *owed, now));
            }
        }
        for id in slice.ids_in(&known.owing) {
            known.owing.remove(&id);
        }
        known.owing.extend(slice.owing.clone());
        transitions
    }

    /// Takes in a fault that began and ended between two rounds, so that its recovery is reported.
    pub(super) fn take_past(&self, condition: Condition) {
        let mut known = self.known();
        if !known.unwell.contains_key(&condition.id) {
            known.unrecovered.entry(condition.id).or_insert(condition);
        }
    }

    /// Returns the schedules of a slice that have recovered (LIVE-4).
    pub(super) fn recover(&self, state: &State, slice: &Slice, now: UnixMillis) -> Vec<Transition> {
        let mut known = self.known();
        let mut transitions = Vec::new();
        let mut ids = slice.ids_in(&known.unrecovered);
        ids.retain(|id| known.unrecovered[id].mark.is_passed(state, *id));
        for condition in ids.iter().filter_map(|id| known.unrecovered.remove(id)).collect::<Vec<_>>() {
            let began_at = began_at(&condition.troubles);
            let since = began_at.unwrap_or(condition.found_at);
            // Only an end is known of a ledger that was ahead of the clock.
            let moment = began_at.or(condition.troubles.first().map(|ahead| ahead.at)).unwrap_or(since);
            let recovered = Transition { kind: TransitionKind::Recovered, condition, moment, since, at: now };
            known.remember(recovered.clone());
            transitions.push(recovered);
        }
        transitions
    }

    /// The schedules of some namespaces, or of all, that may need a person: at most `max`, those with a fault first. They are
    /// as of the last round: judge them again. After a start this waits for the end of the first round.
    pub async fn suspects(&self, namespaces: Option<&BTreeSet<String>>, max: usize) -> BTreeSet<ScheduleId> {
        let first_round = self.is_whole.subscribe().wait_for(|is_whole| *is_whole).await.map(drop);
        first_round.expect("the board holds the sender");
        let known = self.known();
        let is_inside = |of: &ArcStr| namespaces.is_none_or(|wanted| wanted.contains(of.as_str()));
        let unwell = known.unwell.iter().filter(|(_, condition)| is_inside(&condition.key.namespace));
        let noted = known.noted.iter().filter(|(id, of)| is_inside(of) && !known.unwell.contains_key(id));
        unwell.map(|(id, _)| *id).chain(noted.map(|(id, _)| *id)).take(max).collect()
    }

    /// Up to `max` schedules with runs that waited in a chain at the last round.
    pub fn held_up(&self, namespaces: Option<&BTreeSet<String>>, max: usize) -> Vec<ScheduleId> {
        let is_inside = |of: &ArcStr| namespaces.is_none_or(|wanted| wanted.contains(of.as_str()));
        self.known().held_up.iter().filter(|(_, of)| is_inside(of)).map(|(id, _)| *id).take(max).collect()
    }

    /// The schedules of some namespaces, or of all, that had the earliest deadlines at the last round.
    pub fn next_deadlines(&self, namespaces: Option<&BTreeSet<String>>) -> Vec<ScheduleId> {
        let known = self.known();
        let is_inside = |of: &ArcStr| namespaces.is_none_or(|wanted| wanted.contains(of.as_str()));
        let inside = known.deadlines.iter().filter(|(of, _)| is_inside(of));
        let mut all: Vec<_> = inside.flat_map(|(_, earliest)| earliest).collect();
        all.sort_unstable();
        all.into_iter().take(DEADLINES_MAX).map(|(_, id)| *id).collect()
    }

    pub(super) fn round_ended(&self, now: UnixMillis, has_state: bool) {
        let mut known = self.known();
        known.judged_at = Some(now);
        known.deadlines = std::mem::take(&mut known.new_deadlines);
        drop(known);
        if has_state {
            self.is_whole.send_replace(true);
        }
    }

    /// Recent recoveries, and all present problems as if they had just been found. A new leader needs them,
    /// because the former one may not have reported them.
    pub(super) fn all(&self, now: UnixMillis) -> Vec<Transition> {
        let known = self.known();
        let wrong = known.unwell.values();
        let wrong = wrong.flat_map(|condition| raised(condition, None, now));
        let owing = known.owing.values().filter_map(|(condition, owed)| owes(condition, *owed, now));
        known.recovered.iter().cloned().chain(wrong).chain(owing).collect()
    }

    /// The numbers of schedules with owed periods that need a person, bounded like [`Board::namespaces`].
    pub fn owing(&self) -> BTreeMap<String, u64> {
        let mut all = BTreeMap::new();
        self.known().owing.values().for_each(|(condition, _)| *line_of(&mut all, condition) += 1);
        all
    }

    /// Counts by namespace, for metrics. The number of namespaces is bounded, and the rest is under `.other`.
    pub fn namespaces(&self) -> Namespaces {
        let known = self.known();
        let mut all = Namespaces::new();
        for condition in known.unwell.values() {
            let counts = line_of(&mut all, condition);
            condition.troubles.iter().for_each(|trouble| counts[trouble.fault as usize] += 1);
        }
        all
    }

    /// The answer to `GET /liveness`.
    pub fn document(&self) -> Value {
        let known = self.known();
        let time = |at: UnixMillis| belfry_timing::format_time(at.0);
        let mut document = json!({ "judged_time": known.judged_at.map(time) });
        for fault in Fault::ALL {
            let found = known.unwell.values().filter_map(|condition| {
                Some((&condition.key, condition.troubles.iter().find(|trouble| trouble.fault == fault)?))
            });
            let item = |(key, trouble): (&ScheduleKey, &Trouble)| {
                let schedule = names::schedule_name(key);
                let mut item = json!({ "schedule": schedule, moment_name(fault): time(trouble.at) });
                if !trouble.run.is_empty() {
                    item["run"] = trouble.run.as_str().into();
                }
                item
            };
            document[format!("{}_count", fault.name())] = found.clone().count().into();
            document[fault.name()] = found.take(LISTED_MAX).map(item).collect();
        }
        document
    }

    fn known(&self) -> MutexGuard<'_, BoardState> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The counts to which a schedule adds: those of its namespace, or of all further ones.
fn line_of<'a, T: Default>(all: &'a mut BTreeMap<String, T>, condition: &Condition) -> &'a mut T {
    let namespace = condition.key.namespace.as_ref();
    let full = all.len() >= NAMESPACES_MAX && !all.contains_key(namespace);
    all.entry(if full { OTHER_NAMESPACES } else { namespace }.to_owned()).or_default()
}

/// The transition for newly owed work, if the schedule owes each period.
fn owes(condition: &Condition, owed: Owed, now: UnixMillis) -> Option<Transition> {
    (condition.definition.liveness.owes == Owes::Each).then(|| Transition {
        kind: TransitionKind::Owes(owed),
        condition: condition.clone(),
        moment: owed.booked_at,
        since: owed.booked_at,
        at: now,
    })
}

/// The name of the moment of a fault in documents and events.
pub(super) fn moment_name(fault: Fault) -> &'static str {
    match fault {
        Fault::Overdue | Fault::SuccessMissed | Fault::Slow => "since",
        Fault::Ahead => "until",
    }
}

/// The time at which a schedule ceased to be well, by the ledger. The ledger does not
/// tell when it got ahead of the clock.
fn began_at(troubles: &[Trouble]) -> Option<UnixMillis> {
    troubles.iter().filter(|trouble| trouble.fault != Fault::Ahead).map(|trouble| trouble.at).min()
}

/// The faults that are new since `before`.
pub(super) fn raised(condition: &Condition, before: Option<&Condition>, now: UnixMillis) -> Vec<Transition> {
    let had = |fault| before.is_some_and(|before| before.troubles.iter().any(|one| one.fault == fault));
    let raised = condition.troubles.iter().filter(|trouble| !had(trouble.fault));
    let transition = |trouble: &Trouble| Transition {
        kind: TransitionKind::Raised(trouble.fault),
        condition: condition.clone(),
        moment: trouble.at,
        since: if trouble.fault == Fault::Ahead { condition.found_at } else { trouble.at },
        at: now,
    };
    raised.map(transition).collect()
}

#[cfg(test)]
mod tests {
    use belfry_core::command::{Action, Begin, BeginGroup, Command, Completion, Fire, FireGroup};
    use belfry_core::run::AttemptResult;
    use belfry_core::{AttemptNo, FencingToken, Generation, LogPosition};
    use futures_util::FutureExt;

    use super::*;
    use crate::codec::testing::{definition, frozen};

    fn slice(from: u64, next: Option<u64>, unwell: &[(u64, Vec<Trouble>)]) -> Slice {
        let condition = |(id, troubles): &(u64, Vec<Trouble>)| {
            let key = ScheduleKey::new(format!("n{}", id % 200), format!("s{id}"));
            let (troubles, found_at) = (troubles.clone(), UnixMillis(9));
            let definition = definition(Vec::new());
            let (id, mark) = (ScheduleId(*id), Mark::default());
            (id, Condition { id, key, uid: "u".into(), definition, troubles, found_at, mark })
        };
        let (from, next) = (ScheduleId(from), next.map(ScheduleId));
        Slice {
            from,
            next,
            unwell: unwell.iter().map(condition).collect(),
            owing: BTreeMap::new(),
            noted: Vec::new(),
            held_up: Vec::new(),
            deadlines: Vec::new(),
        }
    }

    fn trouble(fault: Fault, at: i64) -> Trouble {
        Trouble { fault, at: UnixMillis(at), run: String::new(), run_id: None }
    }

    fn overdue(at: i64) -> Vec<Trouble> {
        vec![trouble(Fault::Overdue, at)]
    }

    /// LIVE-1.
    #[test]
    fn a_slice_ends_where_many_rows_had_to_be_looked_at() {
        let (schedules, minutes) = (100, 200);
        let state = frozen(schedules, minutes);
        let (mut from, mut slices) = (ScheduleId(0), 1);
        while let Some(next) =
            judge_slice(&state, &Timings::default(), from, UnixMillis((minutes + 1) * 60_000)).next
        {
            assert!(next > from, "it goes on");
            (from, slices) = (next, slices + 1);
        }
        let rows = usize::try_from(schedules * minutes.unsigned_abs()).expect("few");
        assert_eq!(slices, rows.div_ceil(ROWS_MAX));
    }

    #[test]
    fn a_ledger_that_is_ahead_of_the_clock_is_found() {
        let board = Board::default();
        let now = UnixMillis(60 * 60_000);
        let found = board.take(&judge_slice(&frozen(1, 120), &Timings::default(), ScheduleId(0), now), now);
        assert_eq!(
            found.iter().map(|one| one.kind).collect::<Vec<_>>(),
            [TransitionKind::Raised(Fault::Ahead)]
        );
        let document = board.document();
        assert_eq!((&document["ahead_count"], &document["overdue_count"]), (&1.into(), &0.into()));
        assert_eq!(document["ahead"][0]["until"], "1970-01-01T02:00:00Z");
        assert_eq!(board.namespaces()["n"], [0, 0, 1, 0]);
        let later = |minutes: i64| UnixMillis(now.0 + minutes * 60_000);
        assert_eq!(
            board.take(&judge_slice(&frozen(1, 120), &Timings::default(), ScheduleId(0), later(1)), later(1)),
            []
        );
        let well = slice(0, None, &[]);
        board.take(&well, later(61));
        assert_eq!(board.recover(&frozen(1, 120), &well, later(61)), [], "LIVE-4: nothing has succeeded");
        // The schedule was deleted.
        let recovered = board.recover(&State::default(), &well, later(61));
        let since = recovered.iter().map(|one| (one.kind, one.since)).collect::<Vec<_>>();
        assert_eq!(since, [(TransitionKind::Recovered, now)], "not since the time until which it was ahead");
    }

    #[test]
    fn a_board_says_what_changed_in_its_slice_and_leaves_the_rest() {
        use TransitionKind::Recovered;
        let [overdue_raised, missed] = [Fault::Overdue, Fault::SuccessMissed].map(TransitionKind::Raised);
        let board = Board::default();
        let take = |slice: Slice| {
            let mut changed = board.take(&slice, UnixMillis(9));
            changed.extend(board.recover(&State::default(), &slice, UnixMillis(9)));
            changed.into_iter().map(|one| (one.kind, one.condition.key.name.to_string())).collect::<Vec<_>>()
        };
        let name = |number: u64| format!("s{number}");
        assert_eq!(take(slice(0, Some(5), &[(1, overdue(1))])), [(overdue_raised, name(1))]);
        assert_eq!(take(slice(5, None, &[(7, overdue(2))])), [(overdue_raised, name(7))]);
        let both = [overdue(1), vec![trouble(Fault::SuccessMissed, 3)]].concat();
        assert_eq!(take(slice(0, Some(5), &[(1, both)])), [(missed, name(1))]);
        assert_eq!(take(slice(0, Some(5), &[])), [(Recovered, name(1))]);
        assert_eq!(take(slice(0, Some(5), &[])), []);
        let all: Vec<_> = board.all(UnixMillis(9)).into_iter().map(|one| (one.kind, one.since.0)).collect();
        assert_eq!(all, [(Recovered, 1), (overdue_raised, 2)], "the other slice is as it was");
        assert_eq!(board.document()["overdue_count"], 1);
    }

    /// LIVE-4.
    #[test]
    fn a_pause_ends_a_fault_and_only_a_success_is_a_recovery() {
        let (mut state, board) = (frozen(1, 0), Board::default());
        let at = |minute: i64| UnixMillis(minute * 60_000);
        let mut then = |minute, action| {
            let (now, position) = (at(minute), LogPosition { term: 1, index: 9 });
            state.apply(position, Command { now, request: None, note: None, action }).outcome.unwrap();
            let slice = judge_slice(&state, &Timings::default(), ScheduleId(0), now);
            let changed = board.take(&slice, now).into_iter().chain(board.recover(&state, &slice, now));
            changed.map(|one| one.kind).collect::<Vec<_>>()
        };
        let fires = vec![Fire::new(ScheduleId(1), Generation(1), Some(at(60)))];
        let fire = Action::Fire(vec![FireGroup { nominal_at: at(1), fires }]);
        assert_eq!(then(10, fire), [TransitionKind::Raised(Fault::Overdue)]);
        let (key, actor) = (ScheduleKey::new("n", "s1"), "ann".to_owned());
        let pause = Action::PauseSchedule {
            key,
            expected: None,
            reason: "r".into(),
            actor,
            until: Some(at(12)),
            kind: None,
        };
        assert_eq!(then(11, pause), []);
        assert_eq!(board.document()["overdue_count"], 0);
        then(12, Action::EndPauses(vec![ScheduleId(1)]));
        let begins = vec![Begin { run: RunId(1), attempt: AttemptNo(1) }];
        let group = BeginGroup { executor: "A".into(), executor_name: "".into(), begins };
        assert_eq!(then(12, Action::Begin(vec![group])), []);
        let done = Completion {
            run: RunId(1),
            token: FencingToken(1),
            result: AttemptResult::Succeeded,
            report: Default::default(),
            retryable: Default::default(),
            ended_ago: Default::default(),
        };
        assert_eq!(then(13, Action::Complete(vec![done])), [TransitionKind::Recovered]);
    }

    #[belfry_limit::test]
    async fn suspects_are_told_once_all_schedules_were_judged() {
        let board = Board::default();
        board.take(&slice(0, Some(5), &[(1, overdue(1))]), UnixMillis(9));
        let suspects = |namespace: Option<&str>, max| {
            board.suspects(namespace.map(|it| BTreeSet::from([it.to_owned()])).as_ref(), max).now_or_never()
        };
        assert_eq!(suspects(None, 9), None, "the schedules from 5 on may be unwell, too");
        let noted = vec![(ScheduleId(6), "n6".into()), (ScheduleId(7), "n7".into())];
        board.take(&Slice { noted, ..slice(5, None, &[(7, overdue(2))]) }, UnixMillis(9));
        board.round_ended(UnixMillis(9), true);
        let found = |ids: &[u64]| Some(ids.iter().copied().map(ScheduleId).collect());
        assert_eq!(suspects(None, 9), found(&[1, 6, 7]));
        assert_eq!(suspects(None, 2), found(&[1, 7]), "those with a fault go first");
        assert_eq!(suspects(Some("n6"), 9), found(&[6]));
    }

    #[test]
    fn the_deadlines_of_one_namespace_hide_none_of_another() {
        let board = Board::default();
        let mut deadlines: Vec<_> =
            (1..100).map(|id| (UnixMillis(50), ScheduleId(id), "busy".into())).collect();
        deadlines.push((UnixMillis(40), ScheduleId(100), "busy".into()));
        deadlines.push((UnixMillis(60), ScheduleId(101), "calm".into()));
        board.take(&Slice { deadlines, ..slice(0, None, &[]) }, UnixMillis(9));
        board.round_ended(UnixMillis(9), true);
        let all = board.next_deadlines(None);
        assert_eq!((all[0], all.len()), (ScheduleId(100), DEADLINES_MAX));
        assert_eq!(board.next_deadlines(Some(&["calm".to_owned()].into())), [ScheduleId(101)]);
        board.round_ended(UnixMillis(10), true);
        assert_eq!(board.next_deadlines(None), []);
    }

    #[test]
    fn namespaces_are_bounded() {
        let board = Board::default();
        let many: Vec<_> = (0..400).map(|id| (id, overdue(1))).collect();
        board.take(&slice(0, None, &many), UnixMillis(9));
        let counts = board.namespaces();
        assert_eq!(counts.len(), NAMESPACES_MAX + 1);
        assert_eq!(counts.values().map(|[overdue, ..]| overdue).sum::<u64>(), 400);
        assert_eq!(counts[OTHER_NAMESPACES], [200, 0, 0, 0]);
    }
}
