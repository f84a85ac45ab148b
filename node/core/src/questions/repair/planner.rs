//! Plans a repair from the coverage of schedules, one schedule at a time, so that the caller can let go of the state in between.
//!
//! - REPAIR-5: a plan takes or names each owed period and each stale run of the schedules that it is about.

use std::collections::{BTreeMap, BTreeSet};

use super::walk::{Position, Walk};
use crate::data::chain::{Obstacle, When};
use crate::data::coverage::{PeriodKind, Periods, Stretch, Window, cut_out};
use crate::data::definition::Owes;
use crate::data::ids::{BackfillId, RunId, ScheduleId, UnixMillis};
use crate::data::params::have_defaults;
use crate::data::repair::{Mode, Plan, Request, Target, WINDOWS_MAX, joined, touches};
use crate::data::run::{Resolution, Run};
use crate::data::schedule::Schedule;
use crate::rules::State;

/// Number of the waiting runs of one schedule whose waits are looked up. The oldest ones tell the cause.
const WAITS_READ_MAX: usize = 4;

/// A plan in the making.
#[derive(Debug)]
pub struct Planner {
    request: Request,
    walk: Walk<Scope>,
    visited: BTreeSet<ScheduleId>,
    excluded: BTreeSet<ScheduleId>,
    /// The time that each schedule has passed downstream. All items of a schedule pass the same, as a rule.
    passed: BTreeSet<(ScheduleId, Window, Passed)>,
    /// Number of the items of each group that the plan names.
    item_counts: BTreeMap<ScheduleId, usize>,
}

/// The reasons for which a plan looks at a schedule.
#[derive(Clone, Debug, Default)]
struct Scope {
    is_selected: bool,
    /// The time that upstream schedules will run.
    upstream: BTreeSet<Window>,
    /// The windows among it that make runs stale, each with its schedule.
    reruns: BTreeSet<(ScheduleId, Window)>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Passed {
    /// Downstream runs wait for it.
    Owed,
    /// It also makes the downstream runs stale that have gone ahead.
    Late,
}

/// The plan for one schedule or item, with the facts that a person wants to know about it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Entry {
    /// The work.
    pub target: Target,
    /// Number of its owed periods.
    pub periods: u64,
    /// Number of the runs for those.
    pub runs: u64,
    /// The first and the last nominal time of its work.
    pub instants: Option<(UnixMillis, UnixMillis)>,
    /// A run of the schedule waits for this one, which is part of the repair. A group stands for several items.
    pub follows: Option<ScheduleId>,
    /// An earlier repair is not over.
    pub is_under_way: bool,
    /// The work that is left for a person.
    pub hindrances: BTreeSet<Hindrance>,
}

/// A reason why a repair leaves work undone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Hindrance {
    /// This run needs a verdict.
    Unknown(RunId),
    /// This run waits for the executors of a former definition, and its last attempt may have done the work.
    Doubtful(RunId),
    /// This run takes the failure back, so it must end before the work is done again.
    Undoing(RunId),
    /// This trigger or rerun is not over, so its work cannot be recorded as done by hand.
    Open(RunId),
    /// A person has paused the earlier repair, which this one extends.
    PausedRepair(BackfillId),
    /// Some of this time may be done.
    PossiblyDone(Window),
    /// The pause of a person holds the runs.
    Paused,
    /// The runs cannot get the values of their parameters.
    Params,
    /// The schedule owes instants at which it had no items.
    NoItems,
    /// The request does not ask for these.
    LeftOut(Omission, Tally),
    /// The runs wait for this schedule, which the repair does not reach.
    Upstream(ScheduleId),
}

/// Work that a repair runs only if a person asks for it (REPAIR-5).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Omission {
    /// Owed work that is in doubt.
    PossiblyDone,
    /// Periods that the cluster may have done before its restore.
    Restored,
    /// Owed periods that a later run has overtaken. A job that reads the clock would only do today's work again.
    Overtaken,
    /// Runs that are stale, or will be after this repair.
    Stale,
    /// Periods of the given range that a pause or a freeze has excused. A backfill runs them.
    Excused,
}

/// Some periods or runs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Tally {
    /// Their number.
    pub count: u64,
    /// The oldest nominal time.
    pub first: UnixMillis,
    /// The newest nominal time.
    pub last: UnixMillis,
}

impl Tally {
    /// These and some more.
    #[must_use]
    pub fn and(self, more: Self) -> Self {
        Self {
            count: self.count + more.count,
            first: self.first.min(more.first),
            last: self.last.max(more.last),
        }
    }

    fn of(span: Stretch) -> Self {
        Self { count: span.count.into(), first: span.first, last: span.end }
    }

    fn one(at: UnixMillis) -> Self {
        Self { count: 1, first: at, last: at }
    }
}

impl Hindrance {
    /// Reports whether the report asks a person for this work.
    pub fn needs_person(&self) -> bool {
        !matches!(self, Hindrance::LeftOut(Omission::Overtaken | Omission::Excused, _))
    }
}

impl State {
    /// Plans the repair of some schedules in one piece, for a caller that wants whatever is left of it (REPAIR-2).
    pub fn plan_repair(&self, request: &Request, selected: impl IntoIterator<Item = ScheduleId>) -> Plan {
        let mut planner = Planner::new(request.clone());
        selected.into_iter().filter_map(|id| self.schedule(id)).for_each(|it| planner.select(self, it));
        let entries = std::iter::from_fn(|| planner.step(self, &mut 0));
        let targets = entries.filter(|(_, entry)| entry.is_notable()).map(|(_, entry)| entry.target);
        let targets = targets.map(|target| Target { is_exact: false, ..target });
        Plan { request: request.clone(), targets: targets.collect() }
    }

    /// Reports whether a plan can have an entry for a schedule. It is cheap, and false for nearly all.
    pub fn may_need_repair(&self, schedule: &Schedule) -> bool {
        schedule.coverage().is_some()
            || schedule.counters.unsuccessful > 0
            || schedule.pause.as_ref().is_some_and(|pause| pause.is_automatic())
            || !schedule.rare().retired.is_empty()
            || (schedule.definition.chain.is_some() && self.active_counts(schedule.id).0 > 0)
    }
}

impl Planner {
    /// A planner without schedules.
    pub fn new(request: Request) -> Self {
        Self {
            request,
            walk: Walk::default(),
            visited: BTreeSet::new(),
            excluded: BTreeSet::new(),
            passed: BTreeSet::new(),
            item_counts: BTreeMap::new(),
        }
    }

    /// Adds a schedule, with its items, to the selection. All calls come before the first step.
    pub fn select(&mut self, state: &State, schedule: &Schedule) {
        self.walk.add(state, schedule).is_selected = true;
    }

    /// Leaves the work of a schedule and its items out. The plan still names its runs that the repair releases.
    pub fn exclude(&mut self, schedule: ScheduleId) {
        self.excluded.insert(schedule);
    }

    /// Plans the next schedule. Adds the number of records that it reads to `read`.
    pub fn step(&mut self, state: &State, read: &mut usize) -> Option<(Position, Entry)> {
        let (position, schedule, scope) = self.walk.pop(state)?;
        let is_excluded =
            [schedule.id, state.declared(schedule.id)].iter().any(|id| self.excluded.contains(id));
        for item in state.items_under(schedule) {
            *read += 1;
            if !scope.reruns.is_empty() || state.may_need_repair(item) {
                let own = self.walk.add(state, item);
                *own = Scope { is_selected: own.is_selected || scope.is_selected, ..scope.clone() };
            }
        }
        let (waiting, running) = state.active_counts(schedule.id);
        *read += 1 + waiting + running + schedule.coverage().map_or(0, |it| it.stretches.len());
        // A person vouches only for the schedules that they have selected. The plan names the restored periods downstream.
        let is_vouched_for = self.request.takes_restored && scope.is_selected;
        let look = Look {
            state,
            schedule,
            request: &self.request,
            is_vouched_for,
            periods: match is_vouched_for {
                true => state.periods_as_vouched(schedule, state.unknown_runs(schedule.id)),
                false => state.periods(schedule.id),
            },
            is_selected: scope.is_selected && !is_excluded,
            upstream: joined(scope.upstream),
            reruns: scope.reruns,
        };
        let target = Target {
            schedule: schedule.id,
            generation: schedule.generation,
            // An earlier repair goes on with its work while a person reads this plan.
            is_exact: !state.is_under_repair(schedule.id) && !state.is_before_11(),
            ..Target::default()
        };
        let mut entry = Entry { target, ..Entry::default() };
        if !is_excluded {
            look.add_work(&mut entry, read);
        }
        if self.request.mode != Mode::Done {
            look.add_waits(&mut entry, &self.visited, read);
        }
        if !is_excluded || entry.follows.is_some() {
            self.visited.insert(schedule.id);
            let passed = if self.request.mode == Mode::Done { Vec::new() } else { look.passed_on(&entry) };
            self.pass_on(state, schedule.id, passed, read);
        }
        if schedule.item().is_some() && entry.is_notable() {
            *self.item_counts.entry(state.declared(schedule.id)).or_default() += 1;
        }
        if let Some(group) = entry.follows.map(|id| state.declared(id))
            && self.item_counts.get(&group).is_some_and(|count| *count > 1)
        {
            entry.follows = Some(group);
        }
        Some((position, entry))
    }

    fn pass_on(&mut self, state: &State, own: ScheduleId, mut time: Vec<(Window, Passed)>, read: &mut usize) {
        let id = state.declared(own);
        if state.dependents(id).next().is_none() {
            return;
        }
        time.retain(|(window, passed)| self.passed.insert((id, *window, *passed)));
        if time.is_empty() {
            return;
        }
        for downstream in state.dependents(id) {
            *read += time.len();
            let scope = self.walk.add(state, downstream);
            for (window, passed) in &time {
                scope.upstream.insert(*window);
                if *passed == Passed::Late {
                    scope.reruns.insert((own, *window));
                }
            }
        }
    }
}

impl Entry {
    /// Reports whether the entry belongs in the plan.
    pub fn is_notable(&self) -> bool {
        self.target.has_work() || self.follows.is_some() || self.is_under_way || !self.hindrances.is_empty()
    }

    fn leave_out(&mut self, omission: Omission, all: impl IntoIterator<Item = Tally>) {
        let tally = all.into_iter().reduce(Tally::and);
        self.hindrances.extend(tally.map(|tally| Hindrance::LeftOut(omission, tally)));
    }

    fn reach(&mut self, at: UnixMillis) {
        let (first, last) = self.instants.unwrap_or((at, at));
        self.instants = Some((first.min(at), last.max(at)));
    }
}

/// One schedule as the planner sees it.
struct Look<'a> {
    state: &'a State,
    schedule: &'a Schedule,
    request: &'a Request,
    periods: Periods,
    /// Its restored periods count as owed.
    is_vouched_for: bool,
    is_selected: bool,
    /// The time that upstream schedules will run.
    upstream: Vec<Window>,
    /// The windows among it that make runs stale, each with its schedule.
    reruns: BTreeSet<(ScheduleId, Window)>,
}

impl Look<'_> {
    /// Reports whether the repair is about the work of this window. That of a trigger is empty.
    fn concerns(&self, window: Window) -> bool {
        (self.is_selected && self.request.range.is_none_or(|range| range.has(window.end)))
            || touches(&self.upstream, window)
    }

    fn add_work(&self, entry: &mut Entry, read: &mut usize) {
        let mut doubted = self.add_owed(entry, read);
        if self.takes_only_restored() {
            return;
        }
        self.add_triggers(entry, &mut doubted);
        entry.leave_out(Omission::PossiblyDone, doubted);
        if self.request.mode == Mode::Done {
            self.add_leftovers(entry);
        } else {
            self.add_replacements(entry);
            self.add_stale(entry);
            self.add_pause(entry);
        }
    }

    /// Reports whether the person vouches that restored work was done. That says nothing of other owed periods.
    fn takes_only_restored(&self) -> bool {
        self.request.takes_restored && self.request.mode == Mode::Done
    }

    /// The restored periods whose nominal times lie in a window.
    fn restored_in(&self, window: Window) -> impl Iterator<Item = Stretch> {
        self.schedule.coverage().into_iter().flat_map(move |coverage| coverage.restored_in(window))
    }

    /// Adds possibly done time to the hindrances. Returns its restored periods, which another request can take.
    fn add_possibly_done(&self, entry: &mut Entry, possibly_done: Window) -> Vec<Tally> {
        let mut rest = vec![possibly_done];
        self.restored_in(Window::ALL).for_each(|periods| cut_out(&mut rest, periods.window()));
        entry.hindrances.extend(rest.into_iter().map(Hindrance::PossiblyDone));
        self.restored_in(possibly_done).map(Tally::of).collect()
    }

    /// The windows whose owed periods the repair is asked for. A period counts by its nominal time.
    ///
    /// If `hourly` runs the hour to 03:00, then `daily` is asked for the day that has this hour, and ends at 24:00.
    fn wanted(&self) -> Vec<Window> {
        let whole = |window: &Window| {
            let last = self.periods.period_at(window.end);
            Window::new(window.start, last.map_or(window.end, |(period, _)| period.end))
        };
        let mut wanted: Vec<_> = self.upstream.iter().map(whole).collect();
        match self.request.range {
            _ if !self.is_selected => {}
            Some(range) => wanted.extend(self.without_dismissed(range)),
            None => {
                let spans = self.periods.spans(Window::ALL);
                let pressing =
                    spans.filter(|span| self.periods.presses(span) || span.kind == PeriodKind::Unknown);
                wanted.extend(pressing.map(|span| span.window()));
                // The verdict "failed" on 02:00 makes it owed. If 03:00 is owed already, both form one stretch and need a person.
                let undone =
                    self.state.unknown_runs(self.schedule.id).filter(|run| self.request.calls_undone(run.id));
                let undone = joined(undone.map(Run::window));
                if !undone.is_empty() {
                    let not_done = self
                        .periods
                        .parts(Window::ALL, |kind| kind.is_failed_or_missed() || kind == PeriodKind::Unknown);
                    wanted.extend(not_done.into_iter().filter(|part| touches(&undone, *part)));
                }
                if self.takes_newest_run() {
                    let needed = undone.into_iter().chain(self.upstream.iter().map(whole));
                    let needed = joined(needed.chain(self.newest_run(&joined(wanted.clone()))));
                    wanted = joined(wanted)
                        .into_iter()
                        .flat_map(|it| needed.iter().map(move |other| it.within(*other)))
                        .collect();
                }
            }
        }
        joined(wanted)
    }

    /// A range without the periods that `Owes::Latest` has given up. One range over a namespace must not rerun old backups.
    fn without_dismissed(&self, range: Window) -> Vec<Window> {
        let mut rest = vec![range];
        let owes_latest =
            self.schedule.definition.liveness.owes == Owes::Latest && !self.state.is_before_11();
        if owes_latest && !self.request.takes_restored {
            let is_given_up =
                |span: &Stretch| span.kind.is_failed_or_missed() && self.periods.is_overtaken(span);
            // The report judges a stretch as a whole, also if a link waits for only a part of it.
            let given_up = self.periods.spans(Window::ALL).filter(is_given_up);
            given_up.for_each(|span| cut_out(&mut rest, span.window()));
        }
        rest
    }

    /// Reports whether a request without a range leaves out all but the newest run. A job that reads the clock would do today's
    /// work once for each failure. The success of that run would release downstream runs for all the failed time, so a schedule
    /// with dependents gets all its runs.
    fn takes_newest_run(&self) -> bool {
        self.request.mode != Mode::Done
            && !self.request.takes_restored
            && !self.schedule.definition.repairs_each_period()
            && !self.state.is_named(self.state.declared(self.schedule.id))
            && !self.state.is_before_11()
    }

    /// The window of the last run that a repair of some time would make.
    fn newest_run(&self, wanted: &[Window]) -> Option<Window> {
        let owed = wanted.iter().rev().find_map(|it| self.periods.parts(*it, PeriodKind::is_owed).pop())?;
        self.state.repair_runs(self.schedule, &self.periods, owed).pop()?.periods().next_back()
    }

    /// Reports whether a doubt keeps the work of a window out of the plan.
    fn is_doubted(&self, window: Window) -> bool {
        (!self.request.takes_doubtful || self.has_second_instant(window))
            && self.request.mode != Mode::Done
            && self.schedule.has_open_doubt(window)
    }

    /// Reports whether a window has the second instant of a period whose first one the repair runs (SLIP-3).
    fn has_second_instant(&self, window: Window) -> bool {
        let mut pairs = self.schedule.coverage().into_iter().flat_map(|it| it.moved_instants());
        pairs.any(|(second, first)| {
            first < second
                && window.has(second)
                && self.concerns(Window::of_range(first, first.next()))
                && self.periods.state_at(first).is_some_and(PeriodKind::is_failed_or_missed)
        })
    }

    /// Names the owed and the excused time that the request concerns, but does not ask for.
    fn add_unwanted(&self, entry: &mut Entry, periods: &Periods, wanted: &[Window]) {
        if !self.is_selected || self.schedule.is_group() || self.request.mode == Mode::Done {
            return;
        }
        if let Some(range) = self.request.range {
            let excused = periods
                .ending_in(range)
                .filter(|span| matches!(span.kind, PeriodKind::Paused | PeriodKind::Frozen));
            return entry.leave_out(Omission::Excused, excused.map(Tally::of));
        }
        let starts = [Window::ALL.start].into_iter().chain(wanted.iter().map(|window| window.end));
        let ends = wanted.iter().map(|window| window.start).chain([Window::ALL.end]);
        let others = starts.zip(ends).flat_map(|(start, end)| periods.ending_in(Window::new(start, end)));
        let shown = self.state.periods_shown(self.schedule.id);
        let others = others.filter(|span| span.kind.is_owed()).flat_map(|span| shown.spans(span.window()));
        entry.leave_out(Omission::Overtaken, others.filter(|span| span.kind.is_owed()).map(Tally::of));
    }

    /// Adds the owed periods. Gives those that are left out, because they may be done.
    fn add_owed(&self, entry: &mut Entry, read: &mut usize) -> Vec<Tally> {
        let unknown = self.state.unknown_runs(self.schedule.id);
        let (undone, others): (Vec<_>, Vec<_>) = unknown.partition(|run| self.request.calls_undone(run.id));
        for run in &others {
            if self.concerns(run.window()) && !self.request.verdicts.contains_key(&run.id) {
                entry.hindrances.insert(Hindrance::Unknown(run.id));
                entry.reach(run.nominal_at);
            }
        }
        *read += undone.len() + others.len();
        let answered: Vec<_> = undone.iter().map(|run| run.window()).collect();
        // The verdicts come first, and the time of those runs is owed from then on.
        let settled = (!undone.is_empty()).then(|| match self.is_vouched_for {
            true => self.state.periods_as_vouched(self.schedule, others.into_iter()),
            false => self.state.periods_beside(self.schedule, others.into_iter()),
        });
        let periods = settled.as_ref().unwrap_or(&self.periods);
        let mut wanted = self.wanted();
        self.add_unwanted(entry, periods, &wanted);
        if self.takes_only_restored() {
            wanted =
                joined(wanted.iter().flat_map(|it| self.restored_in(*it)).map(|periods| periods.window()));
        }
        let (mut owed, mut doubted, mut restored) = (Vec::new(), Vec::new(), Vec::new());
        for span in wanted.iter().flat_map(|window| periods.ending_in(*window)).filter(|it| it.kind.is_owed())
        {
            if span.kind.is_possibly_done() {
                restored.extend(self.add_possibly_done(entry, span.window()));
            } else if self.schedule.is_group() {
                entry.hindrances.insert(Hindrance::NoItems);
            } else if let Some(run) = self.undoing(span.window()) {
                entry.hindrances.insert(Hindrance::Undoing(run.id));
            } else if self.request.mode != Mode::Done && !self.has_defaults() {
                entry.hindrances.insert(Hindrance::Params);
            } else if self.is_doubted(span.window()) {
                for part in self.schedule.cut_at_doubts(span.window()) {
                    let tally = span.cut(part).map(Tally::of).reduce(Tally::and);
                    let is_answered = answered.iter().any(|window| window.shares_work(part))
                        && !self.schedule.has_sign_of_other_run(part);
                    if self.is_doubted(part) && !is_answered {
                        doubted.extend(tally);
                    } else {
                        entry.periods += tally.map_or(0, |tally| tally.count);
                        owed.push(part);
                    }
                }
            } else {
                entry.periods += u64::from(span.count);
                owed.push(span.window());
            }
            entry.reach(span.first);
            entry.reach(span.end);
        }
        entry.leave_out(Omission::Restored, restored);
        entry.target.windows.owed = joined(owed);
        if self.request.renews_keys && self.is_selected {
            entry.target.windows.renewed = entry.target.windows.owed.clone();
        }
        entry.runs = match self.request.mode {
            Mode::Done => 0,
            Mode::Run | Mode::Stale => {
                let owed = entry.target.windows.owed.iter();
                let runs = owed.flat_map(|it| self.state.repair_runs(self.schedule, periods, *it));
                runs.map(|it| u64::from(it.count)).sum()
            }
        };
        doubted
    }

    fn has_defaults(&self) -> bool {
        have_defaults(&self.schedule.key, &self.schedule.definition).is_ok()
    }

    /// The run that keeps a person from calling the work of a window done. The run of a repair would wait for it.
    fn undoing(&self, window: Window) -> Option<&Run> {
        if self.request.mode == Mode::Done { self.state.undoing(self.schedule.id, window) } else { None }
    }

    /// Adds the open runs, which would do the work again that a person has done by hand. Names a pause that stays.
    fn add_leftovers(&self, entry: &mut Entry) {
        let range = self.request.range.unwrap_or(Window::ALL);
        for run in self.state.active_runs(self.schedule.id).filter(|_| self.is_selected) {
            if run.does_period() && !self.state.is_before_11() {
                let (first, last) = self.state.instants_of(run);
                if range.shares_work(Window::of_range(first, last.next())) {
                    entry.target.replaced.push(run.id);
                    entry.periods += 1 + u64::from(run.merged_count);
                    [first, last].into_iter().for_each(|at| entry.reach(at));
                }
            } else if self.concerns(run.window()) {
                entry.hindrances.insert(Hindrance::Open(run.id));
            }
        }
        if self.schedule.pause.as_ref().is_some_and(|pause| pause.is_automatic()) {
            entry.hindrances.insert(Hindrance::Paused);
        }
    }

    fn add_triggers(&self, entry: &mut Entry, doubted: &mut Vec<Tally>) {
        let settled =
            self.state.unknown_runs(self.schedule.id).filter(|run| self.request.calls_undone(run.id));
        let failed = self.state.failed_trigger_after(self.schedule, &self.request.verdicts);
        let failed = failed.map(|run| self.state.last_try(run)).filter(|run| !run.state.is_unknown());
        for run in settled.chain(failed) {
            if !run.window().is_empty() || !self.concerns(run.window()) || self.state.is_trial(run) {
                continue;
            }
            entry.reach(run.nominal_at);
            if let Some(undo) = self.state.undoing(self.schedule.id, run.window()) {
                entry.hindrances.insert(Hindrance::Undoing(undo.id));
            } else if self.request.mode != Mode::Done && self.schedule.holds_repair_of(run) {
                entry.hindrances.insert(Hindrance::Paused);
            } else if self.is_doubted(run.window()) && !self.request.calls_undone(run.id) {
                doubted.push(Tally::one(run.nominal_at));
            } else if self.request.mode == Mode::Done || run.values_under(&self.schedule.definition).is_some()
            {
                entry.target.triggers.push(run.id);
            } else {
                entry.hindrances.insert(Hindrance::Params);
            }
        }
    }

    fn add_replacements(&self, entry: &mut Entry) {
        for run in self.state.active_runs(self.schedule.id) {
            let is_stranded = self.state.is_stranded(run) && !self.state.has_moved_away(run);
            if !(is_stranded || self.state.lacks_edit(run)) || !self.concerns(run.window()) {
                continue;
            }
            entry.reach(run.nominal_at);
            if is_stranded && self.state.may_have_run(run) {
                entry.hindrances.insert(Hindrance::Doubtful(run.id));
            } else if run.values_under(&self.schedule.definition).is_none() {
                entry.hindrances.insert(Hindrance::Params);
            } else if entry.target.replaced.len() < WINDOWS_MAX {
                entry.target.replaced.push(run.id);
            }
        }
    }

    fn add_stale(&self, entry: &mut Entry) {
        let marked = self.schedule.stale_windows().iter().copied().filter(|window| self.concerns(*window));
        let marked: Vec<_> = marked.collect();
        let overtaken =
            self.reruns.iter().flat_map(|rerun| self.state.overtaken_by_rerun(self.schedule, *rerun));
        // A new mark inside an older one would divide it, and the rest of that would get no run.
        let overtaken = overtaken.filter(|window| marked.iter().all(|it| it.within(*window) != *window));
        let done = |window| self.periods.parts(window, |kind| kind == PeriodKind::Done);
        let mut stale: BTreeSet<_> = marked.iter().copied().chain(overtaken).flat_map(done).collect();
        let has_failed = |run: &&Run| self.request.verdicts.get(&run.id) == Some(&Resolution::Failed);
        let broken =
            self.state.unknown_runs(self.schedule.id).filter(|run| run.redoes_work()).filter(has_failed);
        stale.extend(broken.map(Run::window).filter(|window| !window.is_empty() && self.concerns(*window)));
        if stale.is_empty() {
            return;
        }
        if self.request.mode != Mode::Stale {
            entry.leave_out(Omission::Stale, stale.iter().map(|window| Tally::one(window.end)));
        } else if self.has_defaults() {
            stale.iter().for_each(|window| entry.reach(window.end));
            entry.target.windows.stale = stale.into_iter().take(WINDOWS_MAX).collect();
        } else {
            entry.hindrances.insert(Hindrance::Params);
        }
    }

    fn add_pause(&self, entry: &mut Entry) {
        entry.is_under_way = self.state.is_under_repair(self.schedule.id);
        entry
            .hindrances
            .extend(self.state.paused_repair(self.schedule.id).map(|it| Hindrance::PausedRepair(it.id)));
        let Some(pause) = &self.schedule.pause else { return };
        let mut waiting = self.state.active_runs(self.schedule.id);
        let has_work = entry.target.windows.all().next().is_some()
            || !entry.target.replaced.is_empty()
            || entry.is_under_way
            || waiting.any(|run| touches(&self.upstream, run.window()));
        if has_work && pause.without_automatic_holds().is_some() {
            entry.hindrances.insert(Hindrance::Paused);
        }
        if pause.is_automatic() && (self.is_selected || has_work) {
            entry.target.resumes = true;
            for run in self.state.unknown_run_ids(self.schedule.id) {
                if !self.request.verdicts.contains_key(&run) {
                    entry.target.resumes = false;
                    entry.hindrances.insert(Hindrance::Unknown(run));
                }
            }
        }
    }

    /// Names the schedules that the runs wait for, or will wait for.
    fn add_waits(&self, entry: &mut Entry, visited: &BTreeSet<ScheduleId>, read: &mut usize) {
        if self.schedule.definition.chain.is_none() {
            return;
        }
        let runs = self.state.active_runs(self.schedule.id).filter(|run| self.concerns(run.window()));
        for (place, run) in runs.enumerate() {
            if place >= WAITS_READ_MAX {
                if entry.follows.is_some() && touches(&self.upstream, run.window()) {
                    entry.reach(run.nominal_at);
                }
                continue;
            }
            for wait in self.state.waits_of(run) {
                let needs_person = match wait.obstacle {
                    Obstacle::Owed { .. } | Obstacle::Unknown => true,
                    Obstacle::Open(other) => {
                        self.state.run(other).is_some_and(|it| !self.state.can_go_on(it))
                    }
                    Obstacle::NoRow | Obstacle::Backfill => false,
                };
                if !visited.contains(&wait.schedule) && needs_person {
                    entry.hindrances.insert(Hindrance::Upstream(wait.schedule));
                    entry.reach(run.nominal_at);
                } else if touches(&self.upstream, run.window()) {
                    entry.follows = Some(wait.schedule);
                    entry.reach(run.nominal_at);
                }
            }
        }
        if entry.target.windows.owed.is_empty() {
            return;
        }
        for (other, _) in self.state.named_by(self.schedule).filter(|(_, when)| *when == When::Succeeded) {
            let is_in_the_way = |it: &&Schedule| {
                *read += 1;
                if visited.contains(&it.id) || !self.state.has_owed_time(it.id) {
                    return false;
                }
                let periods = self.state.periods(it.id);
                let mut pressing = periods.spans(Window::ALL).filter(|span| periods.presses(span));
                pressing.any(|span| touches(&entry.target.windows.owed, span.window()))
            };
            let found = self.state.items_under(other).chain([other]).find(is_in_the_way);
            entry.hindrances.extend(found.map(|it| Hindrance::Upstream(it.id)));
        }
    }

    /// The time that this schedule will run because of this repair or an earlier one.
    fn passed_on(&self, entry: &Entry) -> Vec<(Window, Passed)> {
        let is_part = |run: &&Run| {
            touches(&self.upstream, run.window())
                || self.state.is_repair(run)
                || entry.target.resumes
                || entry.target.replaced.contains(&run.id)
        };
        let open = self.state.active_runs(self.schedule.id).filter(is_part);
        let settled = self
            .state
            .unknown_runs(self.schedule.id)
            .filter(|run| self.request.verdicts.contains_key(&run.id));
        let mut owed = entry.target.windows.owed.clone();
        owed.extend(open.chain(settled).map(Run::window));
        owed.extend(self.state.repairs_ahead(self.schedule.id).flat_map(|ahead| &ahead.owed));
        let mut late = entry.target.windows.stale.clone();
        let repairs = self.state.active_runs(self.schedule.id).filter(|run| self.state.is_repair(run));
        let ahead = self.state.repairs_ahead(self.schedule.id).flat_map(|ahead| &ahead.owed);
        late.extend(joined(ahead.chain(&entry.target.windows.owed).copied().chain(repairs.map(Run::window))));
        let late = late.into_iter().map(|window| (window, Passed::Late));
        joined(owed).into_iter().map(|window| (window, Passed::Owed)).chain(late).collect()
    }
}
