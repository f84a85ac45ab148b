//! The schedules that are unwell, as of the last round.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arcstr::ArcStr;
use belfry_core::liveness::{self, Fault, Finding};
use belfry_core::{ScheduleId, ScheduleKey, State, UnixMillis};
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::timings::Timings;
use crate::{freeze, names};

/// Schedules judged under one lock.
pub(super) const SLICE_MAX: usize = 2048;
/// Rows read for them.
const ROWS_MAX: usize = 3 * SLICE_MAX;

/// Schedules in each list of `GET /liveness`. The counts include the others.
const LISTED_MAX: usize = 1000;

/// Schedules with undecided periods that one judgement reads. The report reads them all.
const UNDECIDED_MAX: usize = 5000;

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
struct Condition {
    key: ScheduleKey,
    troubles: Vec<Trouble>,
}

/// A fault of a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Trouble {
    fault: Fault,
    /// The instant since which there is the fault; for a ledger that is ahead of the clock, the end of that time.
    at: UnixMillis,
    /// The name of the run that shows it, or an empty text.
    run: String,
}

/// The result for a part of the schedules.
pub(super) struct Slice {
    from: ScheduleId,
    pub(super) next: Option<ScheduleId>,
    unwell: BTreeMap<ScheduleId, Condition>,
    owing: Vec<(ScheduleId, ArcStr)>,
    noted: Vec<(ScheduleId, ArcStr)>,
    undecided: Vec<(ScheduleId, ArcStr)>,
    /// Schedules with runs that wait in a chain, with their namespaces.
    held_up: Vec<(ScheduleId, ArcStr)>,
    /// The next deadline of each schedule that has one, with its namespace.
    deadlines: Vec<(UnixMillis, ScheduleId, ArcStr)>,
}

impl Slice {
    /// Replaces the entries of this slice's schedules in a map. It touches no others: a round has hundreds of slices.
    fn replace<T>(
        &self,
        map: &mut BTreeMap<ScheduleId, T>,
        entries: impl IntoIterator<Item = (ScheduleId, T)>,
    ) {
        let ids = map.range(self.from..).map(|(id, _)| *id);
        let ids: Vec<_> = ids.take_while(|id| self.next.is_none_or(|next| *id < next)).collect();
        for id in ids {
            map.remove(&id);
        }
        map.extend(entries);
    }
}

/// Judges a bounded number of schedules (LIVE-1).
pub(super) fn judge_slice(state: &State, timings: &Timings, from: ScheduleId, now: UnixMillis) -> Slice {
    let mut slice = Slice {
        from,
        next: None,
        unwell: BTreeMap::new(),
        owing: Vec::new(),
        noted: Vec::new(),
        undecided: Vec::new(),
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
        if liveness::owing(state, schedule, now, &mut looked_at).is_some() {
            slice.owing.push((id, schedule.key.namespace.clone()));
        }
        if belfry_diagnosis::now::is_suspect(state, schedule, now)
            || belfry_diagnosis::now::Late::of(state, schedule, moment, &mut looked_at).is_some()
        {
            slice.noted.push((id, schedule.key.namespace.clone()));
        }
        if !schedule.undecided().is_empty() {
            slice.undecided.push((id, schedule.key.namespace.clone()));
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
                run: run.map_or_else(String::new, |run| names::run_name(&schedule.key, run)),
            }
        };
        let troubles = judgement.found().map(trouble).collect();
        slice.unwell.insert(id, Condition { key: schedule.key.clone(), troubles });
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
    /// Schedules with owed periods that need a person, with their namespaces.
    owing: BTreeMap<ScheduleId, ArcStr>,
    /// Other schedules that may need a person, with their namespaces.
    noted: BTreeMap<ScheduleId, ArcStr>,
    /// Schedules with undecided periods. One outage can leave them in all schedules, so they must not crowd out the others.
    undecided: BTreeMap<ScheduleId, ArcStr>,
    /// Schedules with runs that wait in a chain. They are no suspects, so they cannot crowd one out.
    held_up: BTreeMap<ScheduleId, ArcStr>,
    /// The deadlines of the last whole round.
    deadlines: Deadlines,
    /// The deadlines of the round under way.
    new_deadlines: Deadlines,
    /// The end of the last whole round.
    judged_at: Option<UnixMillis>,
}

impl Board {
    /// Takes in a slice.
    pub(super) fn take(&self, slice: &Slice) {
        let mut known = self.known();
        slice.replace(&mut known.unwell, slice.unwell.clone());
        slice.replace(&mut known.owing, slice.owing.iter().cloned());
        slice.replace(&mut known.noted, slice.noted.iter().cloned());
        slice.replace(&mut known.undecided, slice.undecided.iter().cloned());
        slice.replace(&mut known.held_up, slice.held_up.iter().cloned());
        for (due_at, id, namespace) in &slice.deadlines {
            let earliest = known.new_deadlines.entry(namespace.clone()).or_default();
            earliest.insert((*due_at, *id));
            if earliest.len() > DEADLINES_MAX {
                earliest.pop_last();
            }
        }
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
        let undecided = known.undecided.iter().filter(|(_, of)| is_inside(of)).take(UNDECIDED_MAX);
        unwell.map(|(id, _)| *id).chain(noted.chain(undecided).map(|(id, _)| *id)).take(max).collect()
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

    /// The numbers of schedules with owed periods that need a person, bounded like [`Board::namespaces`].
    pub fn owing(&self) -> BTreeMap<String, u64> {
        let mut all = BTreeMap::new();
        self.known().owing.values().for_each(|namespace| *line_of(&mut all, namespace) += 1);
        all
    }

    /// Counts by namespace, for metrics. The number of namespaces is bounded, and the rest is under `.other`.
    pub fn namespaces(&self) -> Namespaces {
        let known = self.known();
        let mut all = Namespaces::new();
        for condition in known.unwell.values() {
            let counts = line_of(&mut all, &condition.key.namespace);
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
fn line_of<'a, T: Default>(all: &'a mut BTreeMap<String, T>, namespace: &str) -> &'a mut T {
    let full = all.len() >= NAMESPACES_MAX && !all.contains_key(namespace);
    all.entry(if full { OTHER_NAMESPACES } else { namespace }.to_owned()).or_default()
}

/// The name of the moment of a fault in `GET /liveness`.
fn moment_name(fault: Fault) -> &'static str {
    match fault {
        Fault::Overdue | Fault::SuccessMissed | Fault::Slow => "since",
        Fault::Ahead => "until",
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::codec::testing::{frozen, waiting};

    fn slice(from: u64, next: Option<u64>, unwell: &[(u64, Vec<Trouble>)]) -> Slice {
        let condition = |(id, troubles): &(u64, Vec<Trouble>)| {
            let key = ScheduleKey::new(format!("n{}", id % 200), format!("s{id}"));
            (ScheduleId(*id), Condition { key, troubles: troubles.clone() })
        };
        let (from, next) = (ScheduleId(from), next.map(ScheduleId));
        Slice {
            from,
            next,
            unwell: unwell.iter().map(condition).collect(),
            owing: Vec::new(),
            noted: Vec::new(),
            undecided: Vec::new(),
            held_up: Vec::new(),
            deadlines: Vec::new(),
        }
    }

    fn trouble(fault: Fault, at: i64) -> Trouble {
        Trouble { fault, at: UnixMillis(at), run: String::new() }
    }

    fn overdue(at: i64) -> Vec<Trouble> {
        vec![trouble(Fault::Overdue, at)]
    }

    /// LIVE-1.
    #[test]
    fn a_slice_ends_where_many_rows_had_to_be_looked_at() {
        let (schedules, minutes) = (100, 200);
        let state = waiting(schedules, minutes);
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
        board.take(&judge_slice(&frozen(1, 120), &Timings::default(), ScheduleId(0), now));
        let document = board.document();
        assert_eq!((&document["ahead_count"], &document["overdue_count"]), (&1.into(), &0.into()));
        assert_eq!(document["ahead"][0]["until"], "1970-01-01T02:00:00Z");
        assert_eq!(board.namespaces()["n"], [0, 0, 1, 0]);
    }

    #[test]
    fn a_slice_replaces_its_own_schedules_and_leaves_the_rest() {
        let board = Board::default();
        let take = |slice: Slice| {
            board.take(&slice);
            ["overdue_count", "success_missed_count"].map(|count| board.document()[count].as_u64().unwrap())
        };
        assert_eq!(take(slice(0, Some(5), &[(1, overdue(1))])), [1, 0]);
        assert_eq!(take(slice(5, None, &[(7, overdue(2))])), [2, 0]);
        let both = [overdue(1), vec![trouble(Fault::SuccessMissed, 3)]].concat();
        assert_eq!(take(slice(0, Some(5), &[(1, both)])), [2, 1]);
        assert_eq!(take(slice(0, Some(5), &[])), [1, 0]);
    }

    #[belfry_limit::test]
    async fn suspects_are_told_once_all_schedules_were_judged() {
        let board = Board::default();
        board.take(&slice(0, Some(5), &[(1, overdue(1))]));
        let suspects = |namespace: Option<&str>, max| {
            board.suspects(namespace.map(|it| BTreeSet::from([it.to_owned()])).as_ref(), max).now_or_never()
        };
        assert_eq!(suspects(None, 9), None, "the schedules from 5 on may be unwell, too");
        let noted = vec![(ScheduleId(6), "n6".into()), (ScheduleId(7), "n7".into())];
        board.take(&Slice { noted, ..slice(5, None, &[(7, overdue(2))]) });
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
        board.take(&Slice { deadlines, ..slice(0, None, &[]) });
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
        board.take(&slice(0, None, &many));
        let counts = board.namespaces();
        assert_eq!(counts.len(), NAMESPACES_MAX + 1);
        assert_eq!(counts.values().map(|[overdue, ..]| overdue).sum::<u64>(), 400);
        assert_eq!(counts[OTHER_NAMESPACES], [200, 0, 0, 0]);
    }
}
