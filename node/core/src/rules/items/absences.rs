//! The time in which an item was off its list.
//!
//! - EACH-9: unless the newest run is enough, a name that returns to a list within [`RETIRED_FOR`] owes the periods in between. If a wrong list
//!   lacks `lyon` from Monday to Thursday, those days need a repair or a dismissal. An owned list catches up instead (OWNER-3).
//!
//! The group keeps its periods while a name may return. The timing of the return could not tell them: it may have changed, and that of
//! a downstream schedule has no instants.

use crate::data::coverage::{PeriodKind, STRETCHES_MAX, Stretch, Window, replace_stretches};
use crate::data::definition::Owes;
use crate::data::ids::{ScheduleId, UnixMillis};
use crate::data::owner::RETIRED_FOR;
use crate::data::run::Reason;
use crate::data::schedule::Schedule;
use crate::rules::{State, Step};

/// Number of stretches that a retired schedule or item keeps: a month of office hours, and 25 MB for 10 000 items.
const RETIRED_STRETCHES_MAX: usize = 64;

impl Step<'_> {
    /// Keeps a period of a group for its departed items. `skipped` is the reason for which the group's items skip it.
    pub(crate) fn note_absence(&mut self, id: ScheduleId, window: Window, skipped: Option<Reason>) {
        if self.state.slots[&id].schedule.rare().departed.is_empty() {
            return;
        }
        // SLIP-2: the first instant of that period may have done its work, or will do it in a repair.
        let is_second = self.state.slots[&id].schedule.rare().doubles_next;
        let kind = match skipped {
            Some(Reason::Paused) if is_second => PeriodKind::PossiblyDone,
            Some(Reason::Paused) => PeriodKind::Paused,
            Some(Reason::Blackout) => PeriodKind::Frozen,
            Some(Reason::MaxRuns) => PeriodKind::Cancelled,
            _wanted if is_second => PeriodKind::PossiblyDoneAndOwed,
            _wanted => PeriodKind::Missed,
        };
        let period = Stretch::one(window, kind, UnixMillis::default());
        self.change_departed(id, |rare| {
            let (periods, since) = (&mut rare.absences, rare.departed.values().min());
            replace_stretches(periods, window, |_| vec![period]);
            periods.retain(|stretch| since.is_some_and(|since| *since < stretch.end));
            periods.drain(..periods.len().saturating_sub(STRETCHES_MAX));
        });
    }

    /// Forgets the departed items of a group that has had another instant, unless their return would owe it.
    pub(super) fn age_departed(&mut self, id: ScheduleId, window: Window) {
        let group = &self.state.slots[&id].schedule;
        let (periods, is_former) = (group.rare().absences.clone(), self.state.is_before_11());
        // A monthly item may have had its last instant weeks before it left, so the time counts from the first one that it missed.
        let is_recent = |end: &UnixMillis| {
            let first = periods.get(periods.partition_point(|it| it.end <= *end));
            let missed = first.filter(|it| it.start <= *end && !is_former);
            let missed = missed.and_then(|it| it.ending_in(Window::new(*end, it.end)));
            missed.map_or(*end, |it| it.first).plus(RETIRED_FOR) >= window.start
        };
        if !self.state.owes_gaps(group) || !group.rare().departed.values().any(is_recent) {
            self.forget_departed(id);
        } else if !group.rare().departed.values().all(is_recent) {
            self.change_departed(id, |rare| rare.departed.retain(|_, end| is_recent(end)));
        }
    }

    /// Lets departed items owe the pause of a group, because its end has not given those periods up.
    pub(crate) fn owe_paused_absence(&mut self, id: ScheduleId, pause: Window) {
        self.rebook_absences(id, pause, without_pause);
    }

    /// Puts the absence of departed items in doubt where another scheduler has had their group (THEIRS-1).
    pub(super) fn doubt_absence(&mut self, id: ScheduleId, theirs: Window) {
        self.rebook_absences(id, theirs, PeriodKind::left_to_others);
    }

    fn rebook_absences(&mut self, id: ScheduleId, window: Window, change: fn(PeriodKind) -> PeriodKind) {
        if self.state.slots[&id].schedule.rare().absences.is_empty() {
            return;
        }
        self.change_departed(id, |rare| rebook(&mut rare.absences, window, change));
    }

    /// Gives a returning item the periods that its group has had in some windows.
    pub(super) fn owe_absence(&mut self, group: ScheduleId, id: ScheduleId, windows: &[Window]) {
        let mut kept = self.state.slots[&group].schedule.rare().absences.clone();
        if let Some(pause) = self.state.slots[&group].schedule.pause.as_ref()
            && !self.state.is_before_11()
        {
            // The end of the group's pause does not reach an item that was resumed alone.
            let own = self.state.slots[&id].schedule.pause.as_ref();
            let unpaused = Window::new(Window::ALL.start, own.map_or(Window::ALL.end, |it| it.paused_at));
            rebook(&mut kept, pause.own_time().within(unpaused), without_pause);
            let theirs = Window::new(pause.own_time().end, Window::ALL.end);
            rebook(&mut kept, theirs.within(unpaused), |kind| without_pause(kind.left_to_others()));
        }
        let periods: Vec<_> =
            kept.iter().flat_map(|stretch| windows.iter().flat_map(|it| stretch.cut(*it))).collect();
        // This remains only where the group has dropped periods at its limit.
        windows.iter().for_each(|window| self.book(id, *window, PeriodKind::PossiblyDoneAndOwed));
        self.book_absences(id, &periods);
        let owed = self.state.time_of_kind(id, windows, PeriodKind::Missed);
        self.note_missed(id, &owed);
        self.owe_downstream(id, &owed);
        if !self.state.is_before_11() {
            self.owe_downstream(id, &self.state.time_of_kind(id, windows, PeriodKind::PossiblyDoneAndOwed));
        }
    }

    /// Books the periods of an absence, inside time that is stored as not done.
    pub(crate) fn book_absences(&mut self, id: ScheduleId, periods: &[Stretch]) {
        self.book_periods(id, periods);
        if let Some(until) = self.state.totals.restored_until {
            // RESTORE-1: the name may have returned in the former cluster, too.
            let before = Window::new(Window::ALL.start, until);
            let restored: Vec<_> =
                periods.iter().filter_map(|it| Some(it.ending_in(before)?.window())).collect();
            self.book_as_restored(id, &restored, PeriodKind::is_failed_or_missed);
            if !self.state.is_before_11() {
                self.rebook(id, &restored, |kind| {
                    (kind == PeriodKind::Paused).then_some(PeriodKind::PossiblyDone)
                });
            }
        }
    }

    /// Keeps some periods for a retired schedule or item (OWNER-10). At the limit, the oldest ones become one possibly done stretch.
    pub(crate) fn keep_absences(&mut self, id: ScheduleId, periods: &[Stretch]) {
        self.change_departed(id, |rare| {
            let kept = &mut rare.absences;
            periods.iter().for_each(|it| replace_stretches(kept, it.window(), |_| vec![*it]));
            if kept.len() > RETIRED_STRETCHES_MAX {
                let oldest = Window::new(kept[0].start, kept[kept.len() - RETIRED_STRETCHES_MAX].end);
                let folded = Stretch::one(oldest, PeriodKind::PossiblyDoneAndOwed, UnixMillis::default());
                replace_stretches(kept, oldest, |_| vec![folded]);
            }
        });
    }

    /// Takes the kept periods from a schedule or item that has returned.
    pub(crate) fn take_absences(&mut self, id: ScheduleId) -> Vec<Stretch> {
        let mut periods = Vec::new();
        if !self.state.slots[&id].schedule.rare().absences.is_empty() {
            self.change_departed(id, |rare| periods = std::mem::take(&mut rare.absences));
        }
        periods
    }
}

/// Gives the periods of an absence another kind, if their nominal times lie in a window.
fn rebook(absences: &mut Vec<Stretch>, window: Window, change: fn(PeriodKind) -> PeriodKind) {
    let inside: Vec<_> = absences.iter().filter_map(|it| it.ending_in(window)).collect();
    for periods in inside.into_iter().filter(|it| change(it.kind) != it.kind) {
        replace_stretches(absences, periods.window(), |_| {
            vec![Stretch { kind: change(periods.kind), ..periods }]
        });
    }
}

/// The kind that a period of an absence has if its pause does not excuse it.
fn without_pause(kind: PeriodKind) -> PeriodKind {
    match kind {
        PeriodKind::Paused => PeriodKind::Missed,
        PeriodKind::PossiblyDone => PeriodKind::PossiblyDoneAndOwed,
        other => other,
    }
}

impl State {
    /// Reports whether an item of a group that leaves and returns owes the time in between.
    pub fn owes_gaps(&self, group: &Schedule) -> bool {
        let owes = group.definition.liveness.owes;
        (owes == Owes::Each || (owes == Owes::Unstated && !self.is_before_11()))
            && !group.definition.has_roster()
            && self.ownership(group).is_none()
            && !self.overlooks_gaps()
    }

    /// Reports whether an item has periods in its present pause, which a resume may still ask for.
    pub(super) fn may_make_up_pause(&self, item: &Schedule) -> bool {
        let owes_each = item.definition.liveness.owes == Owes::Each;
        item.pause.as_ref().is_some_and(|pause| pause.skipped > 0) && owes_each && self.owes_gaps(item)
    }

    /// Reports whether a removed item knows more of its absence than its group does, while its name may return.
    ///
    /// `lyon` is off the list from Monday on, and a person runs its Tuesday by hand. A new `lyon` would owe that day again.
    pub(super) fn is_needed_for_return(&self, item: &Schedule) -> bool {
        let group = &self.slots[&self.declared(item.id)].schedule;
        let Some(left_at) = self.left_at(item) else { return false };
        let periods = self.periods_alone(item.id);
        let mut absence = periods.spans(Window::new(left_at, item.handed_until));
        self.may_make_up_pause(item)
            || (self.owes_gaps(group) && absence.any(|span| span.kind != PeriodKind::Cancelled))
    }

    /// The end of the last window that a departed item had on its list, while its group remembers that.
    pub(crate) fn left_at(&self, item: &Schedule) -> Option<UnixMillis> {
        let name = item.item()?;
        self.slots[&self.declared(item.id)].schedule.rare().departed.get(name).copied()
    }

    /// The time that a name owes if it returns to a group now.
    pub fn absence_of(&self, group: &Schedule, name: &str) -> Option<Window> {
        let absence = Window::new(*group.rare().departed.get(name)?, group.handed_until);
        (self.owes_gaps(group) && !absence.is_empty()).then_some(absence)
    }
}
