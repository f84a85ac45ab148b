//! The queue of a schedule: the time that its repairs have yet to run. Each repair has a part of its own in it.
//!
//! Anna repairs Monday, and Ben then repairs the whole week. Ben's part has the other days. If Anna stops hers, his goes on.
//!
//! - REPAIR-7: no two parts have the same time, and a person who stops one repair ends no other. The parts share one row at a time, for the
//!   oldest time of all. So a run that does not succeed stops all of them, and a person's pause of one holds all.

use crate::data::backfill::{Backfill, BackfillMode, BackfillRequest, BackfillScope, BackfillState};
use crate::data::chores::Duty;
use crate::data::coverage::{Consent, PeriodKind, Periods, Stretch, Window, cut_out};
use crate::data::ids::{BackfillId, ScheduleId, UnixMillis};
use crate::data::params::have_defaults;
use crate::data::repair::{WINDOWS_MAX, Windows, joined, touches};
use crate::data::run::{Ending, Reason, Series, Verdict};
use crate::data::schedule::{BELFRY, Schedule};
use crate::rules::state::Sign;
use crate::rules::{State, Step};

/// Number of the open parts of one schedule, which each row looks through. The newest one takes the time of further repairs.
const OPEN_MAX: usize = 20;

impl Step<'_> {
    /// Gives the time that no other repair has yet to a new part. Time that shares a run with another part goes to that one.
    pub(super) fn queue_windows(&mut self, schedule: ScheduleId, mut windows: Windows, asked: &Verdict) {
        if windows.all().next().is_none() {
            return;
        }
        let mut others = self.state.open_part_ids(schedule).to_vec();
        let is_full = others.len() >= if self.state.is_before_11() { 1 } else { OPEN_MAX };
        let shared = others.pop_if(|_| is_full);
        for other in &others {
            self.add_windows(*other, Windows::default());
            windows.remove(self.state.windows_of(*other));
        }
        for other in others {
            let owed = self.state.shared_runs(schedule, self.state.windows_of(other), &windows);
            self.add_windows(other, Windows { owed, stale: Vec::new(), renewed: windows.renewed.clone() });
            windows.remove(self.state.windows_of(other));
        }
        let Some(from_at) = windows.all().map(|window| window.start.next()).min() else { return };
        let id = shared.unwrap_or_else(|| {
            let request = BackfillRequest {
                from_at,
                until_at: from_at,
                mode: BackfillMode::Missing,
                scope: BackfillScope { failed: true, partial: false, owed_only: true },
                expected: 0,
                actor: asked.actor.clone(),
                reason: asked.reason.clone(),
            };
            self.insert_backfill(schedule, request, None, Some(Windows::default()))
        });
        self.add_windows(id, windows);
    }

    /// Adds time to a part, and ends its pause after a restore.
    fn add_windows(&mut self, id: BackfillId, mut windows: Windows) {
        let starts: Vec<_> = windows.all().map(|window| window.start.next()).collect();
        windows.add(self.state.windows_of(id).clone());
        let schedule = self.state.backfill(id).expect("an open part exists").schedule;
        let declared = &self.state.slots[&schedule].schedule;
        let windows = self.state.still_needed(declared, windows, None);
        let runs = self.state.count_runs(declared, &windows);
        let part = self.backfill_mut(id);
        part.from_at = starts.into_iter().fold(part.from_at, Ord::min);
        part.until_at = windows.all().map(|window| window.end.next()).fold(part.until_at, Ord::max);
        part.expected = part.counts.created + runs;
        if !is_paused_by_person(part) {
            part.state = BackfillState::Running;
        }
        self.keep_windows(id, windows);
    }

    pub(super) fn keep_windows(&mut self, id: BackfillId, windows: Windows) {
        self.state.weigh_backfill(Sign::Minus, id);
        self.backfill_mut(id).repair = Some(windows);
        self.state.weigh_backfill(Sign::Plus, id);
    }

    /// Makes the next row of a schedule's repairs once the former one has ended, and completes those that have no run left.
    pub(crate) fn advance_repair(&mut self, schedule: ScheduleId) {
        let Some((window, id, mut ahead)) = self.next_of_queue(schedule) else { return };
        let declared = &self.state.slots[&schedule].schedule;
        if declared.pause.is_some() || self.state.undoing(schedule, window).is_some() {
            return;
        }
        if have_defaults(&declared.key, &declared.definition).is_err() {
            return self.stop_repairs(schedule, "a parameter of its schedule has no default");
        }
        if declared.definition.chain.is_some() {
            // A chore judges the row. The guard may skip it, and a thousand more.
            self.cause(schedule, Duty::JUDGE);
        }
        // A run has the key of its last period. A resume may have joined later ones to the time that a person has asked about.
        let is_renewed = ahead.renewed.iter().any(|it| it.has(window.end));
        cut_out(&mut ahead.renewed, window);
        self.keep_windows(id, ahead);
        let run = self.insert_backfill_row(id, window);
        if is_renewed {
            self.state.renew_key(run);
        }
    }

    /// The oldest window of a queue that has no open row, with its part and the rest of that. Completes the parts that have no window.
    fn next_of_queue(&mut self, schedule: ScheduleId) -> Option<(Window, BackfillId, Windows)> {
        let state = &*self.state;
        if state.repairs_ahead(schedule).next().is_none() || state.part_with_row(schedule).is_some() {
            return None;
        }
        let (declared, periods) = (&state.slots[&schedule].schedule, state.periods_alone(schedule));
        let (mut heads, mut exhausted) = (Vec::new(), Vec::new());
        for id in state.advancing_parts(schedule).map(|part| part.id) {
            let mut ahead = state.windows_of(id).clone();
            let next = std::iter::from_fn(|| state.take_next(&mut ahead, declared, &periods))
                // RUN-1. Time that this repair has had before waits for another one.
                .find(|window| state.run_at(schedule, window.end, Series::Backfill(id)).is_none());
            match next {
                Some(window) => heads.push((window, id, ahead)),
                None => exhausted.push(id),
            }
        }
        for id in exhausted {
            let part = self.backfill_mut(id);
            part.expected = part.counts.created;
            self.end_repair(id, BackfillState::Completed { at: self.now });
        }
        heads.into_iter().min_by_key(|(window, ..)| *window)
    }

    /// Stops the repairs of a schedule if the run of one has not succeeded (REPAIR-4).
    ///
    /// The hours from 01:00 to 08:00 are owed, and the database is still down. The run of 01:00 fails, and the other
    /// seven hours stay owed without a run.
    pub(super) fn note_repair_ending(&mut self, schedule: ScheduleId, id: BackfillId, ending: Ending) {
        let goes_on = matches!(
            ending,
            Ending::Succeeded
                | Ending::Skipped(Reason::NotNeeded | Reason::AfterExcused)
                | Ending::Cancelled(Reason::NotNeeded | Reason::AfterExcused)
        );
        if !goes_on && self.state.open_part_ids(schedule).contains(&id) {
            self.stop_repair(id, &format!("its last run ended as {}", ending.name()));
            self.stop_repairs(schedule, &format!("the run of another repair ended as {}", ending.name()));
        }
    }

    /// Stops all parts of a schedule.
    pub(super) fn stop_repairs(&mut self, schedule: ScheduleId, reason: &str) {
        while let Some(id) = self.state.open_part_ids(schedule).first().copied() {
            self.stop_repair(id, reason);
        }
    }

    pub(super) fn stop_repair(&mut self, id: BackfillId, reason: &str) {
        let verdict = Verdict { actor: BELFRY.into(), reason: reason.into(), at: self.now };
        self.end_repair(id, BackfillState::Cancelled(verdict));
    }

    fn end_repair(&mut self, id: BackfillId, state: BackfillState) {
        self.keep_windows(id, Windows::default());
        self.backfill_mut(id).state = state;
        self.state.ask_for_more(id);
    }
}

/// Another repair ends only the pause after a restore.
fn is_paused_by_person(part: &Backfill) -> bool {
    matches!(&part.state, BackfillState::Paused(by) if by.actor != BELFRY)
}

/// The parts of a window that are owed, and have no open doubt.
fn runnable(schedule: &Schedule, periods: &Periods, window: Window) -> Vec<Window> {
    let doubted = schedule.coverage().into_iter().flat_map(|it| it.open_doubts(window));
    periods.admitted(window, doubted, Consent::Owed)
}

fn is_stale(schedule: &Schedule, periods: &Periods, window: Window) -> bool {
    schedule.stale_windows().iter().any(|marked| marked.within(window) == window) && periods.is_done(window)
}

impl State {
    /// Takes the window of the next run out of a repair, and all time before it that needs no run (REPAIR-1).
    fn take_next(&self, ahead: &mut Windows, schedule: &Schedule, periods: &Periods) -> Option<Window> {
        let owed = ahead.owed.iter().find_map(|window| {
            let part = *runnable(schedule, periods, *window).first()?;
            self.repair_runs(schedule, periods, part).first()?.periods().next()
        });
        let stale = ahead.stale.iter().copied().find(|window| is_stale(schedule, periods, *window));
        let next = owed.into_iter().chain(stale).min()?;
        ahead.stale.retain(|window| window.end > next.end);
        ahead.owed.retain_mut(|window| {
            window.start = window.start.max(next.end);
            !window.is_empty()
        });
        Some(next)
    }

    /// Divides unbroken owed time into the runs of a repair (REPAIR-4). Each period of the answer is one run.
    ///
    /// The payouts of 01:00 and 02:00 have both failed. One run for both would have the key of 02:00, and could pay 01:00 again.
    pub(crate) fn repair_runs(&self, schedule: &Schedule, periods: &Periods, owed: Window) -> Vec<Stretch> {
        if schedule.definition.repairs_each_period() {
            return periods.spans(owed).collect();
        }
        let mut runs: Vec<Stretch> = Vec::new();
        let mut shared = vec![owed];
        if !self.is_before_11() && !schedule.definition.covers_failures() {
            runs.extend(periods.spans(owed).filter(|span| span.kind != PeriodKind::Missed));
            shared = periods.parts(owed, |kind| kind == PeriodKind::Missed);
        }
        let shared = shared.into_iter().flat_map(|part| schedule.cut_at_doubts(part));
        runs.extend(shared.map(|part| Stretch::one(part, PeriodKind::Missed, UnixMillis::default())));
        runs.sort_unstable_by_key(|run| run.start);
        runs
    }

    /// The windows of a part's runs, as they are if further time joins them (REPAIR-4).
    fn shared_runs(&self, schedule: ScheduleId, part: &Windows, further: &Windows) -> Vec<Window> {
        let (declared, periods) = (&self.slots[&schedule].schedule, self.periods_alone(schedule));
        let both = joined(part.owed.iter().chain(&further.owed).copied());
        let runs = both.into_iter().flat_map(|owed| self.repair_runs(declared, &periods, owed));
        runs.filter(|it| it.count == 1 && touches(&part.owed, it.window())).map(|it| it.window()).collect()
    }

    /// The part of some windows that a repair may run now (REPAIR-1).
    ///
    /// With `grows_until`, the newest one takes in the owed time that adjoins it. Belfry's own pause skips 08:05 while a person
    /// reads the plan of 08:03: the repair that ends that pause covers this period, too.
    pub(super) fn still_needed(
        &self,
        schedule: &Schedule,
        windows: Windows,
        grows_until: Option<UnixMillis>,
    ) -> Windows {
        let periods = self.periods_alone(schedule.id);
        let mut planned = joined(windows.owed.into_iter().map(|window| window.within(Window::ALL)));
        if let Some((newest, until)) = planned.last_mut().zip(grows_until) {
            let later = periods.ending_in(Window::new(newest.end, until).within(Window::ALL));
            newest.end =
                later.take_while(|span| span.kind.is_failed_or_missed()).fold(newest.end, |_, span| span.end);
        }
        let owed = planned.into_iter().flat_map(|window| runnable(schedule, &periods, window));
        let mut stale = windows.stale;
        stale.retain(|window| is_stale(schedule, &periods, *window));
        stale.sort_unstable();
        stale.dedup_by(|next, last| next.start < last.end);
        stale.truncate(WINDOWS_MAX);
        let owed: Vec<_> = owed.take(WINDOWS_MAX).collect();
        // KEY-1: the wish for new keys ends with the time that it was about.
        let mut renewed = joined(windows.renewed);
        let mut gone = renewed.clone();
        owed.iter().for_each(|window| cut_out(&mut gone, *window));
        gone.into_iter().for_each(|window| cut_out(&mut renewed, window));
        renewed.truncate(WINDOWS_MAX);
        Windows { owed, stale, renewed }
    }

    fn count_runs(&self, schedule: &Schedule, windows: &Windows) -> u64 {
        let periods = self.periods_alone(schedule.id);
        let runs = windows.owed.iter().flat_map(|window| self.repair_runs(schedule, &periods, *window));
        runs.map(|span| u64::from(span.count)).sum::<u64>() + windows.stale.len() as u64
    }

    /// Keeps the index of open parts after a change of one.
    pub(super) fn index_part(&mut self, schedule: ScheduleId, id: BackfillId, is_open: bool) {
        let open = self.remedies.repairs.entry(schedule).or_default();
        match (open.binary_search(&id), is_open) {
            (Err(place), true) => open.insert(place, id),
            (Ok(place), false) => drop(open.remove(place)),
            (Ok(_), true) | (Err(_), false) => {}
        }
        if open.is_empty() {
            self.remedies.repairs.remove(&schedule);
        }
    }

    // ---- readers

    pub(crate) fn has_open_repairs(&self) -> bool {
        !self.remedies.repairs.is_empty()
    }

    /// Reports whether a schedule has a part in a repair that is not over.
    #[inline]
    pub fn is_under_repair(&self, schedule: ScheduleId) -> bool {
        self.remedies.repairs.contains_key(&schedule)
    }

    fn open_part_ids(&self, schedule: ScheduleId) -> &[BackfillId] {
        self.remedies.repairs.get(&schedule).map_or(&[], Vec::as_slice)
    }

    /// The parts of a schedule that are not over, in the order of their repairs.
    pub fn open_parts(&self, schedule: ScheduleId) -> impl Iterator<Item = &Backfill> {
        self.open_part_ids(schedule).iter().filter_map(|id| self.backfill(*id))
    }

    /// The parts of all repairs that are not over.
    pub(crate) fn all_open_parts(&self) -> impl Iterator<Item = &Backfill> {
        self.remedies.repairs.keys().flat_map(|schedule| self.open_parts(*schedule))
    }

    fn windows_of(&self, part: BackfillId) -> &Windows {
        self.backfill(part).and_then(|it| it.repair.as_ref()).expect("an open part has windows")
    }

    /// The open part of a schedule whose row waits or runs.
    pub fn part_with_row(&self, schedule: ScheduleId) -> Option<&Backfill> {
        self.open_parts(schedule).find(|part| self.has_open_row(schedule, part.id))
    }

    /// The first part of a schedule that a person has paused.
    pub fn paused_repair(&self, schedule: ScheduleId) -> Option<&Backfill> {
        self.open_parts(schedule).find(|part| is_paused_by_person(part))
    }

    fn advancing_parts(&self, schedule: ScheduleId) -> impl Iterator<Item = &Backfill> {
        let is_held = self.paused_repair(schedule).is_some();
        self.open_parts(schedule).filter(move |part| part.state == BackfillState::Running && !is_held)
    }

    /// The time for which each repair of a schedule has yet to make rows. Paused repairs have none.
    pub fn repairs_ahead(&self, schedule: ScheduleId) -> impl Iterator<Item = &Windows> {
        self.advancing_parts(schedule).filter_map(|part| part.repair.as_ref())
    }

    /// Reports whether a repair of a schedule has yet to reach some moment of a window.
    pub(crate) fn will_repair(&self, schedule: ScheduleId, window: Window) -> bool {
        self.repairs_ahead(schedule).any(|it| touches(&it.owed, window) || touches(&it.stale, window))
    }

    /// Reports whether the repairs of a schedule will run all of an owed window without a further command.
    pub fn will_repair_all(&self, schedule: &Schedule, window: Window) -> bool {
        let near = self.repairs_ahead(schedule.id).flat_map(|it| &it.owed).map(|it| it.within(window));
        joined(near) == [window]
            && !schedule.has_open_doubt(window)
            && !schedule.pause.as_ref().is_some_and(|pause| pause.is_automatic())
    }

    /// Reports whether a person has paused the repairs of a schedule before a stale moment of a window.
    pub(crate) fn has_paused_rerun(&self, schedule: ScheduleId, window: Window) -> bool {
        let mut ahead = self.open_parts(schedule).filter_map(|part| part.repair.as_ref());
        self.paused_repair(schedule).is_some() && ahead.any(|it| touches(&it.stale, window))
    }
}
