//! The policies for overlap and misfire: which rows of a schedule start, wait, merge or are skipped.
//!
//! [`decide`] reads the rows that wait and run, and changes nothing. `instants.rs` and `waiting.rs` carry out its
//! decisions about rows, and `turns/ready.rs` those about turns.
//!
//! HOLD_ONE and COALESCE are one rule: the newest row waits, and an older row that has not begun merges into it. So a
//! slow run and an outage of thirteen hours both leave one run. Where rows may not merge, they wait one behind the other,
//! and the oldest is skipped at the limit.

#[cfg(test)]
mod tests;

use std::time::Duration;

use smallvec::SmallVec;

use crate::data::coverage::Window;
use crate::data::definition::{MisfirePolicy, OverlapPolicy};
use crate::data::ids::{RunId, UnixMillis};
use crate::data::run::Reason;
use crate::data::schedule::Schedule;
use crate::data::tables::{Lanes, Ready};
use crate::rules::state::LATE_AFTER_MS;

/// [`LATE_AFTER_MS`] as a duration.
const LATE_AFTER: Duration = Duration::from_millis(LATE_AFTER_MS.unsigned_abs());

/// Number of rows that may wait beyond the limit of their policy, because skipped instants lie between them.
pub(crate) const APART_MAX: usize = 100;

/// The occasion for a decision.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Occasion {
    /// An instant has come, and is about to get this row.
    Instant { row: RunId, window: Window, lateness: Duration },
    /// A run got a lease and handed it back. It waits again.
    HandedBack(RunId),
    /// A run is now known to have been open from one time to another.
    WasOpen(RunId, (UnixMillis, UnixMillis)),
    /// The schedule or its runs have changed, so other runs may have their turn. Some places may be `taken` by no row.
    Turn { order: Order, taken: usize },
}

/// The order of the rows of a timing, if some were missed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Order {
    PunctualFirst,
    OldestFirst,
    /// Repairs, repeats and the runs of a resume take their places in that order, too.
    ByPeriod,
}

/// The room that the waiting rows of a schedule have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Room {
    /// One run may stand for several instants.
    Shared,
    /// Each instant needs a run of its own.
    Own,
    /// So it does, and very many rows of the namespace wait already. No quota has paid for more than a few.
    Scarce,
}

impl Room {
    /// Number of rows that may wait under a limit.
    fn of(self, limit: usize) -> usize {
        if self == Room::Scarce { limit.min(crate::data::weight::APART_SCARCE) } else { limit }
    }
}

/// The facts about a run that waits or is open.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    pub(crate) kind: RowKind,
    pub(crate) window: Window,
    pub(crate) scheduled_at: UnixMillis,
    pub(crate) created_at: UnixMillis,
    /// An attempt is under way. An open run without one waits for its next attempt.
    pub(crate) is_running: bool,
    /// A freeze may hold the other runs, so it must not wait behind them.
    pub(crate) ignores_freeze: bool,
    /// The time at which a trigger has taken it. Only a later pause holds it.
    pub(crate) hastened_at: Option<UnixMillis>,
}

/// The origin of a row, as far as the policies tell rows apart.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RowKind {
    OnTime,
    /// A row of the timing that was made late.
    Late,
    /// A trigger, a repeat, a resume, or a row of the timing that a trigger has hastened before its first attempt.
    Asked,
    /// Such a row that needs the executors of a former definition. They may be gone for ever.
    Stranded,
    /// A trigger that runs beside the other runs, and takes no place from them.
    Beside,
    Backfill,
    /// A row of the backfill that makes up for a pause.
    Resumed,
    Repair,
}

/// The consequences for the rows of a schedule. Rows that it does not name stay as they are.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Fates {
    /// The reason why the row of a new instant is made as SKIPPED.
    pub(crate) skips_instant: Option<Reason>,
    /// Open runs that make way for a new instant.
    pub(crate) cancels: Vec<RunId>,
    /// A waiting row, and the newer one that it merges into.
    pub(crate) merges: Option<(RunId, RunId)>,
    /// Waiting rows that will never begin.
    pub(crate) skips: Vec<(RunId, Reason)>,
    /// At a turn: all runs that may begin now, in order.
    pub(crate) starts: Ready,
    /// At a turn: the first and the newest row that have to wait, and the first missed one. Each row is one of them
    /// when it comes.
    pub(crate) waits: SmallVec<(RunId, Reason), 3>,
}

/// Decides about the rows of a schedule. `row` gives the facts about each run in `lanes`, and about that of the occasion.
#[inline]
pub(crate) fn decide(
    schedule: &Schedule,
    room: Room,
    lanes: &Lanes,
    row: impl Fn(RunId) -> Row,
    occasion: Occasion,
) -> Fates {
    let rows = ActiveRows { schedule, room, lanes, row };
    match occasion {
        Occasion::Instant { row, window, lateness } => match rows.skips_instant(lateness) {
            Some(reason) => Fates { skips_instant: Some(reason), ..Fates::default() },
            None => rows.make_room(row, window, lateness > LATE_AFTER),
        },
        Occasion::HandedBack(id) => Fates { merges: rows.merge_of_handed_back(id), ..Fates::default() },
        Occasion::WasOpen(id, open) => Fates { skips: rows.overlapped_by(id, open), ..Fates::default() },
        Occasion::Turn { order, taken } if schedule.definition.chain.is_some() => {
            ActiveRows { lanes: &lanes.only(|id| schedule.released_since(*id).is_some()), ..rows }
                .turn(order, taken)
        }
        Occasion::Turn { order, taken } => rows.turn(order, taken),
    }
}

/// The reason why no row of the timing may begin, when `free` more runs may run.
pub(crate) fn held_back(schedule: &Schedule, free: usize) -> Option<Reason> {
    if free == 0 {
        Some(Reason::Overlap)
    } else if schedule.pause.is_some() {
        Some(Reason::Paused)
    } else if schedule.catching_up {
        Some(Reason::CatchUp)
    } else {
        None
    }
}

/// Reports whether one run can stand for two windows: no other window lies between them (COVER-1).
pub(crate) fn adjoin(older: Window, newer: Window) -> bool {
    older.end == newer.start || older.is_empty()
}

struct ActiveRows<'a, F> {
    schedule: &'a Schedule,
    room: Room,
    lanes: &'a Lanes,
    row: F,
}

impl<F: Fn(RunId) -> Row> ActiveRows<'_, F> {
    fn skips_instant(&self, lateness: Duration) -> Option<Reason> {
        let (policies, is_late) = (&self.schedule.definition.policies, lateness > LATE_AFTER);
        if let MisfirePolicy::Skip { window } | MisfirePolicy::FireAll { window, .. } = policies.misfire
            && is_late
            && lateness > window
        {
            return Some(Reason::Misfire);
        }
        match policies.overlap {
            // The end of the open run decides about an instant that has passed (`overlapped_by`).
            OverlapPolicy::Skip => {
                let is_overlapped = !is_late && self.lanes.open.iter().any(|id| self.skips_others(*id));
                is_overlapped.then_some(Reason::Overlap)
            }
            OverlapPolicy::BufferAll { waiting_max } => {
                let is_full = self.lanes.waiting.len() >= self.room.of(waiting_max as usize);
                (is_full && !self.coalesces(is_late)).then_some(Reason::BufferFull)
            }
            OverlapPolicy::HoldOne | OverlapPolicy::Allow { .. } | OverlapPolicy::CancelRunning => None,
        }
    }

    /// Lets older rows make way for the row of a new instant.
    fn make_room(&self, new: RunId, window: Window, is_late: bool) -> Fates {
        let (definition, lanes) = (&self.schedule.definition, self.lanes);
        let mut fates = Fates::default();
        if is_late && let MisfirePolicy::FireAll { count_max, .. } = definition.policies.misfire {
            // Several rows are too many after an edit that lowered the limit, or after a run was handed back.
            let surplus = (lanes.backlog.len() + 1).saturating_sub(self.room.of(count_max as usize));
            let oldest = lanes.backlog.iter().copied().chain([new]).take(surplus);
            fates.skips.extend(oldest.map(|id| (id, Reason::Misfire)));
            return fates;
        }
        let overlap = definition.policies.overlap;
        if overlap == OverlapPolicy::CancelRunning {
            let is_of_timing = |id: &RunId| matches!(self.kind(*id), RowKind::OnTime | RowKind::Late);
            fates.cancels.extend(lanes.open.iter().copied().filter(is_of_timing));
        }
        let Some(&newest) = lanes.waiting.last() else { return fates };
        // The guard decides which rows of a chain merge.
        if definition.chain.is_some() || !(self.coalesces(is_late) || self.shares_a_place(newest)) {
            return fates;
        }
        if self.room == Room::Shared && adjoin((self.row)(newest).window, window) {
            fates.merges = Some((newest, new));
        } else if lanes.waiting.len() >= overlap.waiting_max() + self.room.of(APART_MAX) {
            fates.skips.extend(lanes.waiting.first().map(|oldest| (*oldest, Reason::BufferFull)));
        }
        fates
    }

    /// One row waits behind those that run: the newest.
    fn merge_of_handed_back(&self, id: RunId) -> Option<(RunId, RunId)> {
        if self.schedule.definition.chain.is_some() || !self.lanes.waiting.contains(&id) {
            return None;
        }
        let newer = *self.lanes.waiting.range(id.next()..).next()?;
        let merges = self.shares_a_place(newer) && adjoin((self.row)(id).window, (self.row)(newer).window);
        (merges && self.room == Room::Shared).then_some((id, newer))
    }

    /// The rows whose instants came while a run was open, under SKIP.
    ///
    /// A row that is made late waits for the end of the run that is open then: that run may have been over at the
    /// instant, with no leader to report to. Once it has ended, the instants between its begin and its end are skipped,
    /// and the others run. Merged instants share the fate of the newest one. The end of an UNKNOWN run is not known, so
    /// it skips nothing.
    fn overlapped_by(&self, id: RunId, (begun_at, until): (UnixMillis, UnixMillis)) -> Vec<(RunId, Reason)> {
        if self.schedule.definition.policies.overlap != OverlapPolicy::Skip || !self.skips_others(id) {
            return Vec::new();
        }
        let is_overlapped = |id: &&RunId| {
            let row = (self.row)(**id);
            row.kind == RowKind::Late && row.scheduled_at > begun_at && row.scheduled_at < until
        };
        let waiting = self.lanes.waiting.iter().chain(&self.lanes.backlog);
        waiting.filter(is_overlapped).map(|id| (*id, Reason::Overlap)).collect()
    }

    /// Decides which runs may begin.
    ///
    /// Next attempts go first. Triggers follow, and pass a pause, because a person asked for them. Then come rows of the
    /// timing. Runs that make up for missed instants go one at a time, those of a repair before those of a backfill, and last unless
    /// `order` says otherwise.
    fn turn(&self, order: Order, taken: usize) -> Fates {
        let lanes = self.lanes;
        let (mut starts, mut free) = self.next_attempts(taken);
        let manual = |is_first: bool| {
            lanes.manual.iter().copied().filter(move |id| (self.row)(*id).ignores_freeze == is_first)
        };
        let queued = self.backfill_rows().filter(|id| self.kind(*id) != RowKind::Backfill);
        let queued = queued.min_by_key(|id| (self.row)(*id).window.end).filter(|_| order == Order::ByPeriod);
        let backfill =
            queued.or_else(|| self.backfill_rows().max_by_key(|id| self.kind(*id) == RowKind::Repair));
        let oldest = if order == Order::ByPeriod { self.oldest_period(queued) } else { None };
        for id in manual(true).chain(manual(false)).filter(|id| !self.is_paused(*id)) {
            if oldest.is_some_and(|oldest| oldest != id) && self.is_asked_for_period(id) {
                continue;
            }
            let kind = self.kind(id);
            if kind == RowKind::Beside || free > 0 {
                starts.push(id);
            }
            if kind == RowKind::Asked {
                free = free.saturating_sub(1);
            }
        }
        let is_next = |id: RunId| if queued.is_some() { oldest == queued } else { self.has_waited_a_run(id) };
        let goes_first = backfill.filter(|id| free > 0 && lanes.recovering.is_none() && is_next(*id));
        if let Some(id) = goes_first {
            starts.push(id);
            free -= 1;
        }
        let held = held_back(self.schedule, free);
        let is_behind_backlog = order >= Order::OldestFirst
            && lanes.recovering.is_none()
            && lanes.backlog.first().is_some_and(|missed| Some(missed) < lanes.waiting.first());
        let timed = if held.is_none() && !is_behind_backlog { free.min(lanes.waiting.len()) } else { 0 };
        starts.extend(lanes.waiting.iter().copied().take(timed));
        if timed < free && lanes.recovering.is_none() && goes_first.is_none() {
            let missed = if held.is_none() { lanes.backlog.first().copied() } else { None };
            starts.extend(missed.or(backfill));
        }
        let mut behind = lanes.waiting.iter().skip(timed);
        let behind = [behind.next(), behind.next_back(), held.and(lanes.backlog.first())];
        let waits = behind.into_iter().flatten().map(|id| (*id, held.unwrap_or(Reason::Overlap))).collect();
        Fates { starts, waits, ..Fates::default() }
    }

    /// The row of the oldest period among those that could begin, if a rerun is among them. `queued` is that of a repair or a resume.
    fn oldest_period(&self, queued: Option<RunId>) -> Option<RunId> {
        let lanes = self.lanes;
        let asked = lanes.manual.iter().copied().filter(|id| self.is_asked_for_period(*id));
        let mut reruns = asked.chain(queued.filter(|_| lanes.recovering.is_none())).peekable();
        reruns.peek()?;
        let timed = [lanes.backlog.first().filter(|_| lanes.recovering.is_none()), lanes.waiting.first()];
        let timed = timed.into_iter().flatten().copied().filter(|_| held_back(self.schedule, 1).is_none());
        reruns.chain(timed).min_by_key(|id| (self.row)(*id).window.end)
    }

    /// Reports whether a pause holds a row that has begun, or that somebody has asked for.
    fn is_paused(&self, id: RunId) -> bool {
        let Some(pause) = &self.schedule.pause else { return false };
        let row = (self.row)(id);
        match row.hastened_at {
            Some(at) => at < pause.several.iter().map(|hold| hold.since).fold(pause.paused_at, Ord::max),
            None => matches!(row.kind, RowKind::OnTime | RowKind::Late | RowKind::Repair),
        }
    }

    fn is_asked_for_period(&self, id: RunId) -> bool {
        let row = (self.row)(id);
        row.kind == RowKind::Asked && !row.window.is_empty() && !row.ignores_freeze
    }

    /// The open runs that may begin their next attempt, and the number of places that are left for other runs.
    ///
    /// A run that a pause or a guard holds takes no place. Otherwise a trigger, which passes the pause, would wait behind
    /// it for the resume. After the resume the next attempt waits its turn, until there is room again. Nor does a run take
    /// the place of one that ignores a freeze.
    fn next_attempts(&self, taken: usize) -> (Ready, usize) {
        let open = || self.lanes.open.iter().map(|id| (*id, (self.row)(*id)));
        let running = open().filter(|(_, row)| row.is_running && row.kind != RowKind::Beside).count();
        let mut free =
            self.schedule.definition.policies.overlap.running_max().saturating_sub(running + taken);
        let mut starts = Ready::new();
        let is_urgent = |id: &RunId| {
            let row = (self.row)(*id);
            row.ignores_freeze && !matches!(row.kind, RowKind::Beside | RowKind::Stranded) && !row.is_running
        };
        let has_urgent = self.lanes.manual.iter().chain(&self.lanes.open).any(is_urgent);
        for (id, row) in open().filter(|(_, row)| !row.is_running && (row.ignores_freeze || !has_urgent)) {
            let is_paused = self.is_paused(id);
            let is_guarded =
                self.schedule.definition.chain.is_some() && self.schedule.released_since(id).is_none();
            if is_paused || is_guarded {
                continue;
            }
            if row.kind == RowKind::Beside {
                starts.push(id);
            } else if free > 0 {
                free -= 1;
                starts.push(id);
            }
        }
        (starts, free)
    }

    /// The waiting rows of the backfill and of the repair. A pause holds the latter.
    fn backfill_rows(&self) -> impl Iterator<Item = RunId> {
        let is_free = |id: &RunId| !self.is_paused(*id);
        self.lanes.backfill.iter().copied().filter(is_free)
    }

    /// Reports whether the row of a backfill has waited for a run to end, and no instant has come since that end.
    ///
    /// It then goes before the rows of the timing, whose runs may follow each other without a gap. A backfill that finds
    /// no executor delays the timing by one instant at most.
    fn has_waited_a_run(&self, backfill: RunId) -> bool {
        let Schedule { counters, watermark, .. } = self.schedule;
        let mut ends =
            [counters.last_success, counters.last_failure].into_iter().filter_map(|last| last.get());
        ends.any(|(_, ended_at)| ended_at > (self.row)(backfill).created_at && ended_at >= *watermark)
    }

    /// Reports whether a waiting row shares one place with the other rows that wait.
    fn shares_a_place(&self, id: RunId) -> bool {
        match self.schedule.definition.policies.overlap {
            OverlapPolicy::HoldOne | OverlapPolicy::Skip | OverlapPolicy::CancelRunning => true,
            OverlapPolicy::BufferAll { .. } => false,
            // Rows that are ready have places of their own. Behind them, one row waits.
            OverlapPolicy::Allow { .. } => !self.lanes.ready.contains(&id),
        }
    }

    /// Reports whether a new instant and the one that waits before it were both missed, and become one run.
    fn coalesces(&self, is_late: bool) -> bool {
        is_late
            && self.schedule.definition.policies.misfire == MisfirePolicy::Coalesce
            && self.lanes.waiting.last().is_some_and(|id| self.kind(*id) == RowKind::Late)
    }

    /// Reports whether SKIP drops the instants that come while a run is open. They wait for a repair, which would cause
    /// new owed periods otherwise.
    fn skips_others(&self, id: RunId) -> bool {
        !matches!(self.kind(id), RowKind::Beside | RowKind::Repair)
    }

    fn kind(&self, id: RunId) -> RowKind {
        (self.row)(id).kind
    }
}
