//! Rows that are over, packed. Nine tenths of a ledger are over, and few of those rows are ever read again.
//!
//! The packed form exists in memory alone, so it may change with each release.
//!
//! These rows are not read back from the store, because `apply` would have to wait for a disk.

use std::sync::OnceLock;

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use crate::data::ids::{AttemptNo, FencingToken, Generation, RunId, ScheduleId, UnixMillis};
use crate::data::run::{Ending, Endings, Lease, RareBox, Reason, Run, RunState, StateSet, Trigger};

/// Number of handles of a page: one for each bit of [`EndedPage::present`]. Larger pages would pack better.
/// But the rows of one schedule lie in different pages, and its readers unpack each page whole.
pub(crate) const SPAN: u64 = 8;

/// Rows of neighbouring handles that are all over. A row takes some 30 bytes instead of 168.
#[derive(Clone)]
pub(crate) struct EndedPage {
    /// Bit n: the n-th handle has a row.
    present: u8,
    /// Bit n: the n-th handle had a row when the page was packed. Dropped rows keep their bytes until the
    /// page goes.
    packed_places: u8,
    /// The endings of the rows by place, to be read without unpacking.
    endings: Endings,
    packed: Box<[u8]>,
    /// Executors of the rows, each named once.
    executors: Box<[Holder]>,
    /// The unpacked rows, from the first read until [`EndedPage::forget`].
    unpacked: OnceLock<Box<[Run]>>,
}

/// A row as differences: its numbers from those of the row before, its instants from its nominal one. Most
/// are small.
#[derive(Serialize, Deserialize)]
struct PackedRun {
    schedule: i64,
    generation: Generation,
    nominal: i64,
    scheduled: i64,
    created: i64,
    window_start: i64,
    ended: i64,
    trigger: Trigger,
    merged_count: u32,
    attempt: AttemptNo,
    rare: RareBox,
    ending: Ending,
    lease: Option<PackedLease>,
}

/// An executor that held leases: its id and its display name.
type Holder = (ArcStr, ArcStr);

#[derive(Serialize, Deserialize)]
struct PackedLease {
    /// Place among the executors of the page.
    executor: usize,
    token: i64,
    begun: i64,
    late: Option<Reason>,
}

/// The numbers of the row before, from which a [`PackedRun`] differs.
#[derive(Clone, Copy, Default)]
struct PreviousRow {
    schedule: i64,
    nominal: i64,
    token: i64,
}

impl EndedPage {
    /// Packs rows of one page, in order; `None` if one of them is not over.
    pub(crate) fn pack(rows: &[Run]) -> Option<Self> {
        let (mut packed, mut executors, mut former) =
            (Vec::with_capacity(512), Vec::new(), PreviousRow::default());
        let (mut present, mut endings) = (0, Endings::default());
        for run in rows {
            present |= bit_of(run.id);
            endings.set(place_in_page(run.id), &run.state.ending()?);
            let row = PackedRun::of(run, &mut former, &mut executors)?;
            postcard::to_extend(&row, &mut packed).expect("a row has nothing that cannot be written");
        }
        let (packed, executors) = (packed.into(), executors.into());
        Some(Self { present, packed_places: present, endings, packed, executors, unpacked: OnceLock::new() })
    }

    pub(crate) fn len(&self) -> usize {
        self.present.count_ones() as usize
    }

    pub(crate) fn contains(&self, id: RunId) -> bool {
        self.present & bit_of(id) != 0
    }

    /// The name of the state of a row. The page stays packed.
    pub(crate) fn state_name(&self, id: RunId) -> Option<&'static str> {
        self.contains(id).then(|| self.endings.name(place_in_page(id)))
    }

    /// Reports whether one of its rows is in one of these states. The page stays packed.
    pub(crate) fn has_any(&self, states: StateSet) -> bool {
        (0..SPAN).any(|place| {
            self.contains(RunId(place)) && self.endings.is_in(place_in_page(RunId(place)), states)
        })
    }

    /// Handles of its rows, in order. `number` is that of the page.
    pub(crate) fn ids(&self, number: u64) -> impl Iterator<Item = RunId> + use<> {
        ids_of(number, self.present)
    }

    /// Drops a row.
    pub(crate) fn remove(&mut self, id: RunId) {
        self.present &= !bit_of(id);
    }

    /// Unpacks all rows, in order.
    fn unpack(&self, number: u64) -> Box<[Run]> {
        let (mut packed, mut former) = (&*self.packed, PreviousRow::default());
        let rows = ids_of(number, self.packed_places).map(|id| {
            let (row, rest) = postcard::take_from_bytes::<PackedRun>(packed).expect("it was packed here");
            packed = rest;
            row.run(id, &mut former, &self.executors)
        });
        rows.collect()
    }

    /// Its rows, in order. They stay unpacked until [`EndedPage::forget`]. `first` is called if this call
    /// unpacks them.
    pub(crate) fn rows<'a>(
        &'a self,
        number: u64,
        first: &dyn Fn(),
    ) -> impl DoubleEndedIterator<Item = &'a Run> + use<'a> {
        let unpacked = self.unpacked.get_or_init(|| {
            first();
            // The last success of a quiet schedule may be all that is left of its page.
            self.unpack(number).into_iter().filter(|run| self.contains(run.id)).collect()
        });
        unpacked.iter().filter(|run| self.contains(run.id))
    }

    /// Copies of its rows, in order. The page stays packed.
    pub(crate) fn copies(&self, number: u64) -> impl Iterator<Item = Run> {
        let unpacked = self.unpacked.get().cloned().unwrap_or_else(|| self.unpack(number));
        unpacked.into_iter().filter(|run| self.contains(run.id))
    }

    /// Takes out the unpacked rows. The packed ones stay.
    pub(crate) fn forget(&mut self) -> Option<Box<[Run]>> {
        self.unpacked.take()
    }

    #[cfg(test)]
    pub(crate) fn packed_len(&self) -> usize {
        self.packed.len()
    }
}

fn place_in_page(id: RunId) -> usize {
    (id.0 % SPAN) as usize
}

fn bit_of(id: RunId) -> u8 {
    1 << place_in_page(id)
}

fn ids_of(number: u64, places: u8) -> impl Iterator<Item = RunId> {
    (0..SPAN).map(move |place| RunId(number * SPAN + place)).filter(move |id| places & bit_of(*id) != 0)
}

impl PackedRun {
    fn of(run: &Run, former: &mut PreviousRow, executors: &mut Vec<Holder>) -> Option<Self> {
        let RunState::Ended { ending, at, lease } = &run.state else { return None };
        let nominal = run.nominal_at.0;
        let after = |at: UnixMillis| at.0.wrapping_sub(nominal);
        let since = |former: &mut i64, now: i64| now.wrapping_sub(std::mem::replace(former, now));
        let lease = lease.as_ref().map(|lease| PackedLease {
            executor: place_of(lease, executors),
            token: since(&mut former.token, lease.token.0.cast_signed()),
            begun: after(lease.begun_at),
            late: lease.late,
        });
        Some(Self {
            schedule: since(&mut former.schedule, run.schedule.0.cast_signed()),
            generation: run.generation,
            nominal: since(&mut former.nominal, nominal),
            scheduled: after(run.scheduled_at),
            created: after(run.created_at),
            window_start: after(run.window_start_at),
            ended: after(*at),
            trigger: run.trigger,
            merged_count: run.merged_count,
            attempt: run.attempt,
            rare: run.rare.clone(),
            ending: *ending,
            lease,
        })
    }

    fn run(self, id: RunId, former: &mut PreviousRow, executors: &[Holder]) -> Run {
        let then = |former: &mut i64, more: i64| {
            *former = former.wrapping_add(more);
            *former
        };
        let nominal = then(&mut former.nominal, self.nominal);
        let at = |after: i64| UnixMillis(nominal.wrapping_add(after));
        let lease = self.lease.map(|lease| Lease {
            executor: executors[lease.executor].0.clone(),
            executor_name: executors[lease.executor].1.clone(),
            token: FencingToken(then(&mut former.token, lease.token).cast_unsigned()),
            begun_at: at(lease.begun),
            late: lease.late,
        });
        Run {
            id,
            schedule: ScheduleId(then(&mut former.schedule, self.schedule).cast_unsigned()),
            generation: self.generation,
            nominal_at: UnixMillis(nominal),
            scheduled_at: at(self.scheduled),
            trigger: self.trigger,
            created_at: at(self.created),
            window_start_at: at(self.window_start),
            merged_count: self.merged_count,
            attempt: self.attempt,
            rare: self.rare,
            queued_at: None,
            state: RunState::Ended { ending: self.ending, at: at(self.ended), lease },
        }
    }
}

/// The place of a lease's executor among those of a page. A page has few, and mostly it is the last one.
fn place_of(lease: &Lease, executors: &mut Vec<Holder>) -> usize {
    let is_same = |(id, name): &Holder| *id == lease.executor && *name == lease.executor_name;
    executors.iter().rposition(is_same).unwrap_or_else(|| {
        executors.push((lease.executor.clone(), lease.executor_name.clone()));
        executors.len() - 1
    })
}
