//! Rows by handle. Rows that are over are packed (see `ended`).
//!
//! - RUNS-1: a page is either packed or open. The newest page is open, because new rows go there.
//! - RUNS-2: packing changes nothing but the memory that rows take. A row that is read is unpacked with its
//!   neighbours until [`Runs::forget`], and a row that changes until [`Runs::pack`].

use std::ops::{Index, Range};
use std::sync::{Mutex, PoisonError};

use super::ended::{EndedPage, SPAN};
use super::table::Table;
use crate::data::ids::RunId;
use crate::data::run::{Run, StateSet};

/// Number of pages that one [`Runs::pack`] looks at: some 0.3 ms, during which no command is applied.
const PACKED_AT_ONCE: usize = 64;
/// Number of pages that one [`Runs::forget`] lets go of, in as much time.
const FORGOTTEN_AT_ONCE: usize = 4096;

/// The range of all handles. They are counted up from 1 and never reach the end.
pub(crate) const ALL: Range<RunId> = RunId(0)..RunId(u64::MAX);

#[derive(Default)]
pub(crate) struct Runs {
    open: Table<RunId, Run>,
    /// Packed pages by number.
    ended: Table<u64, EndedPage>,
    ended_len: usize,
    /// Numbers of the packed pages whose unpacked rows are kept for readers.
    read: Mutex<Vec<u64>>,
}

impl Clone for Runs {
    fn clone(&self) -> Self {
        let read = self.read.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Self {
            open: self.open.clone(),
            ended: self.ended.clone(),
            ended_len: self.ended_len,
            read: Mutex::new(read),
        }
    }
}

fn page_of(id: RunId) -> u64 {
    id.0 / SPAN
}

impl Runs {
    #[inline]
    pub(crate) fn get(&self, id: &RunId) -> Option<&Run> {
        self.open.get(id).or_else(|| self.get_ended(*id))
    }

    #[cold]
    fn get_ended(&self, id: RunId) -> Option<&Run> {
        let page = self.ended.get(&page_of(id)).filter(|page| page.contains(id))?;
        self.rows(page_of(id), page).find(|run| run.id == id)
    }

    /// The name of the state of a row. Packed rows stay packed.
    pub(crate) fn state_name(&self, id: &RunId) -> Option<&'static str> {
        let ended = || self.ended.get(&page_of(*id))?.state_name(*id);
        self.open.get(id).map(|run| run.state.name()).or_else(ended)
    }

    fn rows<'a>(
        &self,
        number: u64,
        page: &'a EndedPage,
    ) -> impl DoubleEndedIterator<Item = &'a Run> + use<'a> {
        page.rows(number, &|| self.read.lock().unwrap_or_else(PoisonError::into_inner).push(number))
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, id: &RunId) -> Option<&mut Run> {
        if !self.open.contains_key(id) {
            self.reopen(page_of(*id));
        }
        self.open.get_mut(id)
    }

    /// Unpacks a page, if it is packed, so that its rows can change.
    #[cold]
    fn reopen(&mut self, number: u64) {
        let Some(page) = self.ended.remove(&number) else { return };
        self.ended_len -= page.len();
        for run in page.copies(number) {
            self.open.insert(run.id, run);
        }
    }

    pub(crate) fn contains_key(&self, id: &RunId) -> bool {
        self.open.contains_key(id) || self.ended.get(&page_of(*id)).is_some_and(|page| page.contains(*id))
    }

    /// Adds a row with a handle above all others.
    pub(crate) fn insert(&mut self, id: RunId, run: Run) {
        let newest_ended = self.ended.last_key();
        assert!(newest_ended.is_none_or(|newest| newest < page_of(id)), "RUNS-1: run {id}");
        self.open.insert(id, run);
    }

    pub(crate) fn remove(&mut self, id: &RunId) -> Option<Run> {
        if let Some(run) = self.open.remove(id) {
            return Some(run);
        }
        let run = self.get_ended(*id)?.clone();
        let page = self.ended.get_mut(&page_of(*id)).expect("it has the row");
        page.remove(*id);
        if page.len() == 0 {
            self.ended.remove(&page_of(*id));
        }
        self.ended_len -= 1;
        Some(run)
    }

    /// Packs some pages whose rows are all over, from a handle on. Gives the handle to go on from, or `None`
    /// at the end.
    pub(crate) fn pack(&mut self, from: RunId) -> Option<RunId> {
        let newest = page_of(self.open.last_key()?);
        let mut number = page_of(from);
        for _ in 0..PACKED_AT_ONCE {
            // Go to the next page that has rows. Gaps cost nothing.
            number = page_of(self.open.range(RunId(number * SPAN)..).next()?.0);
            if number == newest {
                return None;
            }
            let ids = RunId(number * SPAN)..RunId((number + 1) * SPAN);
            if self.open.range(ids.clone()).all(|(_, run)| run.state.ended_at().is_some()) {
                let page = EndedPage::pack(&self.open.take(ids)).expect("all of them are over");
                self.ended_len += page.len();
                assert!(self.ended.insert(number, page).is_none(), "RUNS-1: page {number}");
            }
            number += 1;
        }
        Some(RunId(number * SPAN))
    }

    /// Takes out some of the unpacked rows, or `None` if there are no more. The caller frees them, which
    /// takes longer than to find them.
    pub(crate) fn forget(&mut self) -> Option<Vec<Box<[Run]>>> {
        let read = self.read.get_mut().unwrap_or_else(PoisonError::into_inner);
        let some = read.drain(read.len().saturating_sub(FORGOTTEN_AT_ONCE)..);
        let forget = |number| self.ended.get_mut(&number)?.forget();
        (some.len() > 0).then(|| some.filter_map(forget).collect())
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len() + self.ended_len
    }

    /// All handles: first those of open rows, then those of packed ones.
    pub(crate) fn keys(&self) -> impl Iterator<Item = RunId> {
        let ended = self.ended.iter().flat_map(|(number, page)| page.ids(number));
        self.open.keys().chain(ended)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Run> {
        self.range(ALL)
    }

    /// Rows of a range of handles, in order.
    pub(crate) fn range(&self, ids: Range<RunId>) -> impl Iterator<Item = &Run> {
        let open = self.open.range(ids.clone()).map(|(_, run)| run);
        let ended = self.pages(&ids).flat_map(|(number, page)| self.rows(number, page));
        in_order(open, ended.filter(move |run| ids.contains(&run.id)), |one, other| one < other)
    }

    /// Rows of a range of handles that are in one of these states, newest first. Pages without such a row
    /// stay packed.
    pub(crate) fn range_back(&self, ids: Range<RunId>, states: StateSet) -> impl Iterator<Item = &Run> {
        let open = self.open.range(ids.clone()).map(|(_, run)| run);
        let pages = self.pages(&ids).filter(move |(_, page)| page.has_any(states));
        let ended = pages.flat_map(|(number, page)| self.rows(number, page));
        let ended = ended.filter(move |run| ids.contains(&run.id));
        in_order(open.rev(), ended.rev(), |one, other| one > other).filter(move |run| states.has(&run.state))
    }

    /// The packed pages that overlap a range of handles.
    fn pages(&self, ids: &Range<RunId>) -> impl DoubleEndedIterator<Item = (u64, &EndedPage)> + use<'_> {
        self.ended.range(page_of(ids.start)..ids.end.0.div_ceil(SPAN))
    }

    /// Copies of the rows of a range of handles, in order. Packed rows stay packed.
    pub(crate) fn copies(&self, ids: Range<RunId>) -> Vec<Run> {
        let mut runs: Vec<_> = self.open.range(ids.clone()).map(|(_, run)| run.clone()).collect();
        let ended = self.pages(&ids).flat_map(|(number, page)| page.copies(number));
        runs.extend(ended.filter(|run| ids.contains(&run.id)));
        runs.sort_by_key(|run| run.id);
        runs
    }
}

/// Merges two ordered sequences into one.
fn in_order<'a>(
    some: impl Iterator<Item = &'a Run>,
    others: impl Iterator<Item = &'a Run>,
    is_before: fn(RunId, RunId) -> bool,
) -> impl Iterator<Item = &'a Run> {
    let (mut some, mut others) = (some.peekable(), others.peekable());
    std::iter::from_fn(move || match (some.peek(), others.peek()) {
        (Some(one), Some(other)) if is_before(other.id, one.id) => others.next(),
        (Some(_), _) => some.next(),
        (None, _) => others.next(),
    })
}

impl Index<&RunId> for Runs {
    type Output = Run;

    #[inline]
    fn index(&self, id: &RunId) -> &Run {
        self.get(id).expect("callers index rows that exist")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::data::ids::{AttemptNo, FencingToken, Generation, ScheduleId, UnixMillis};
    use crate::data::run::{
        Cancellation, Ending, Lease, Rare, RareBox, Reason, Repeated, RunState, Series, Trigger, Verdict,
    };

    fn instant() -> impl Strategy<Value = UnixMillis> {
        prop_oneof![9 => 1_700_000_000_000..1_700_000_100_000i64, 1 => any::<i64>()].prop_map(UnixMillis)
    }

    fn verdict() -> impl Strategy<Value = Option<Verdict>> {
        let verdict = ("[a-z]{0,5}", ".{0,5}", instant());
        let verdict = verdict.prop_map(|(actor, reason, at)| Verdict {
            actor: actor.into(),
            reason: reason.into(),
            at,
        });
        prop::option::weighted(0.1, verdict)
    }

    fn state() -> impl Strategy<Value = RunState> {
        let ending = prop_oneof![
            5 => Just(Ending::Succeeded),
            1 => Just(Ending::Failed(None)),
            1 => Just(Ending::Failed(Some(Reason::AttemptTimeout))),
            1 => Just(Ending::Unknown(Reason::LeaseLost)),
            1 => any::<u64>().prop_map(|id| Ending::Merged { into: RunId(id), reason: Reason::Overlap }),
        ];
        let lease =
            ("[ab]", any::<u64>(), instant(), any::<bool>()).prop_map(|(executor, token, at, late)| {
                let late = late.then_some(Reason::NoExecutor);
                Lease {
                    executor: executor.into(),
                    executor_name: "".into(),
                    token: FencingToken(token),
                    begun_at: at,
                    late,
                }
            });
        prop_oneof![
            1 => Just(RunState::Due { held: None, retry: None }),
            9 => (ending, instant(), prop::option::of(lease))
                .prop_map(|(ending, at, lease)| RunState::Ended { ending, at, lease }),
        ]
    }

    fn run() -> impl Strategy<Value = Run> {
        let trigger = prop_oneof![Just(Trigger::Timer), Just(Trigger::Manual)];
        let instants = (instant(), instant(), instant(), instant());
        let numbers = (any::<u64>(), any::<u64>(), any::<u32>(), any::<u32>(), any::<bool>());
        (state(), trigger, instants, numbers, verdict(), verdict()).prop_map(
            |(state, trigger, instants, numbers, cancel, resolution)| Run {
                id: RunId(0),
                schedule: ScheduleId(numbers.0),
                generation: Generation(numbers.1),
                nominal_at: instants.0,
                scheduled_at: instants.1,
                trigger,
                created_at: instants.2,
                window_start_at: instants.3,
                merged_count: numbers.2,
                attempt: AttemptNo(numbers.3),
                queued_at: None,
                rare: RareBox::from(Rare {
                    actor: cancel.as_ref().map(|verdict| verdict.actor.clone()).unwrap_or_default(),
                    beside: numbers.4,
                    ignores_freeze: numbers.4,
                    is_extra: !numbers.4,
                    hastened_at: numbers.4.then_some(UnixMillis(7)),
                    entry: if numbers.4 { numbers.0 } else { 0 },
                    keys: numbers.4.then(|| {
                        Box::new(crate::data::run::Keys {
                            period: Series::Timing,
                            idempotency: Series::Manual,
                            is_renewed: true,
                        })
                    }),
                    cancel: cancel
                        .map(|verdict| Box::new(Cancellation { cause: Reason::CancelRequested, verdict })),
                    params: crate::data::params::Values(
                        resolution.as_ref().map(|it| it.actor.clone()).unwrap_or_default(),
                    ),
                    repeats: resolution.as_ref().map(|verdict| {
                        Box::new(Repeated {
                            series: Series::Repeat(RunId(7)),
                            reason: verdict.reason.clone(),
                            is_guarded: true,
                        })
                    }),
                    resolution: resolution.map(Box::new),
                }),
                state,
            },
        )
    }

    fn pack_all(runs: &mut Runs) {
        let mut unpacked = Some(RunId::default());
        while let Some(from) = unpacked {
            unpacked = runs.pack(from);
        }
    }

    proptest! {
        /// RUNS-2: any sequence of changes has the same effect as on a map, whatever is packed in between.
        #[test]
        fn runs_2_it_is_a_map(
            rows in prop::collection::vec((run(), prop_oneof![9 => Just(1), 1 => 1..40u64]), 1..60),
            steps in prop::collection::vec((0..7u8, any::<prop::sample::Index>(), state()), 0..30),
            (from, to) in (0..200u64, 0..200u64),
        ) {
            let (mut runs, mut map, mut next) = (Runs::default(), BTreeMap::new(), 0);
            let mut add = |runs: &mut Runs, map: &mut BTreeMap<RunId, Run>, (row, gap): &(Run, u64)| {
                next += gap;
                let row = Run { id: RunId(next), ..row.clone() };
                runs.insert(row.id, row.clone());
                map.insert(row.id, row);
            };
            rows.iter().for_each(|row| add(&mut runs, &mut map, row));
            for (step, which, state) in steps {
                let id = map.keys().nth(which.index(map.len().max(1))).copied().unwrap_or_default();
                match step {
                    0 => pack_all(&mut runs),
                    1 => prop_assert_eq!(runs.remove(&id), map.remove(&id)),
                    2 => match (runs.get_mut(&id), map.get_mut(&id)) {
                        (Some(one), Some(other)) => (one.state, other.state) = (state.clone(), state),
                        (one, other) => prop_assert!(one.is_none() && other.is_none()),
                    },
                    3 => add(&mut runs, &mut map, &rows[which.index(rows.len())]),
                    4 => prop_assert_eq!(runs.get(&id), map.get(&id)),
                    5 => drop(runs.forget()),
                    _ => runs = runs.clone(),
                }
                prop_assert_eq!(runs.len(), map.len());
            }
            prop_assert!(runs.values().eq(map.values()));
            prop_assert!(runs.range_back(ALL, StateSet::ALL).eq(map.values().rev()));
            let mut keys: Vec<_> = runs.keys().collect();
            keys.sort_unstable();
            prop_assert!(keys.iter().eq(map.keys()));
            let within = RunId(from.min(to))..RunId(from.max(to));
            let expected: Vec<_> = map.range(within.clone()).map(|(_, run)| run.clone()).collect();
            prop_assert_eq!(runs.copies(within.clone()), &*expected);
            prop_assert!(runs.range(within.clone()).eq(&expected));
            prop_assert!(runs.range_back(within.clone(), StateSet::ALL).eq(expected.iter().rev()));
            let failed = expected.iter().rev().filter(|run| ["DUE", "FAILED"].contains(&run.state.name()));
            prop_assert!(runs.range_back(within, StateSet::named(["DUE", "FAILED"])).eq(failed));
            for id in (0..=next).map(RunId) {
                prop_assert_eq!(runs.get(&id), map.get(&id));
                prop_assert_eq!(runs.contains_key(&id), map.contains_key(&id));
                prop_assert_eq!(runs.state_name(&id), map.get(&id).map(|run| run.state.name()));
            }
        }
    }

    /// Rows of a storm: neighbours that began and ended within a second.
    fn rows_of_a_storm(count: u64) -> impl Iterator<Item = Run> {
        let at = |millis: u64| UnixMillis(1_700_000_000_000 + millis.cast_signed());
        (1..=count).map(move |id| Run {
            id: RunId(id),
            schedule: ScheduleId(id),
            generation: Generation(1),
            nominal_at: at(0),
            scheduled_at: at(0),
            trigger: Trigger::Timer,
            created_at: at(10),
            window_start_at: UnixMillis(at(0).0 - 3_600_000),
            merged_count: 0,
            attempt: AttemptNo(1),
            queued_at: None,
            rare: RareBox::default(),
            state: RunState::Ended {
                ending: Ending::Succeeded,
                at: at(300 + id % 100),
                lease: Some(Lease {
                    executor: "executor-of-some-length-01J9ZK3V5T8QXYZ0123456789A".into(),
                    executor_name: "host".into(),
                    token: FencingToken(id),
                    begun_at: at(200 + id % 100),
                    late: None,
                }),
            },
        })
    }

    #[test]
    fn a_row_that_is_over_takes_a_fourth() {
        let rows: Vec<_> = rows_of_a_storm(SPAN - 1).collect();
        let page = EndedPage::pack(&rows).expect("all of them are over");
        let (packed, unpacked) = (page.packed_len() + size_of::<EndedPage>(), rows.len() * size_of::<Run>());
        assert!(packed * 4 < unpacked, "{packed} bytes instead of {unpacked}");
    }

    #[test]
    fn what_was_looked_at_is_let_go_of() {
        let mut runs = Runs::default();
        rows_of_a_storm(SPAN * 9).for_each(|run| runs.insert(run.id, run));
        pack_all(&mut runs);
        assert!(runs.open.len() <= SPAN as usize, "{} rows are not packed", runs.open.len());
        assert!(runs.forget().is_none(), "nobody has looked at any");
        for _ in 0..2 {
            assert_eq!(runs.range(RunId(SPAN)..RunId(SPAN * 3)).count() as u64, SPAN * 2);
        }
        assert_eq!(runs.forget().map(|pages| pages.len()), Some(2));
        assert!(runs.forget().is_none(), "they are packed alone again");
    }
}
