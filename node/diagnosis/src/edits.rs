//! Warnings about an edit: periods that it drops or doubles, removed items that owe work, and links that cannot work.
//!
//! Windows have no gaps and no overlaps, whatever is edited. But a payment is made once per run, whatever its window is. So
//! this compares the instants before and after an edit as a person would: by nearness, and by day, week, month or year.

use std::collections::BTreeSet;
use std::sync::Arc;

use belfry_core::chain::When;
use belfry_core::command::Slip;
use belfry_core::definition::{Owes, WindowPolicy};
use belfry_core::run::Series;
use belfry_core::{Definition, Feature, Schedule, ScheduleKey, State, UnixMillis};
use belfry_timing::{Budget, TimeZone, Timing, format_clock, format_local};
use jiff::civil::Date;

use crate::items::listed;
use crate::{names, returns, steps};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

/// The number of gaps between instants that are read to find the pace of a timing. One of them spans no weekend or holiday.
const GAPS: usize = 4;

/// The most upstream schedules that one check of links visits. A list checks each of its schedules, under the lock.
const UPSTREAM_MAX: usize = 64;

/// The most entries of the audit that are read to find a former timing: about a millisecond.
const CHANGES_READ_MAX: usize = 10_000;

/// The most former timings that an edit is compared with, and the number of instants in which they must agree.
const FORMER_TIMINGS_MAX: usize = 8;
const COMPARED: usize = 16;

/// A slower timing that is taken back within this time counts as a mistake. A later return may be that of a season.
const MISTAKE_WITHIN_MS: i64 = 7 * DAY_MS;

/// The effects of a new timing on the periods of a schedule.
#[derive(Clone, Debug, Default)]
pub struct Effects {
    /// The warnings for the person who edits.
    pub notes: Vec<String>,
    /// The effect that the cluster must remember.
    pub slip: Option<Slip>,
}

/// A schedule before an edit of its timing or calendars, or a deleted schedule before its name is used again.
#[derive(Clone, Debug)]
pub struct Before {
    /// The name of the schedule.
    pub key: ScheduleKey,
    /// The definition that has its timing. That is an upstream schedule's, if it takes its instants from one.
    pub definition: Arc<Definition>,
    deleted_at: Option<UnixMillis>,
    /// It is deleted, and the time after its last window is left to nobody: no window joins it, and no other timer has it.
    leaves_gap: bool,
    /// It is deleted, and the new schedule goes on from it (RETURN-1).
    is_continued: bool,
    /// The first window of a new schedule begins at the due time before it. Below feature level 11 it begins at the creation.
    has_whole_periods: bool,
    /// The newest instant that has had a row.
    last: Option<UnixMillis>,
    /// The length of the window of that row, for a deleted schedule.
    last_window_ms: Option<i64>,
    /// The end of the last window, or else the creation.
    handed_until: UnixMillis,
    next: Option<UnixMillis>,
    /// The fate of an instant that the edit moves into a period with a run.
    second: Second,
    /// An earlier edit has moved the next instant into the last period.
    doubles_next: bool,
    /// True if the periods that this edit leaves out are owed.
    owes: bool,
    /// Its former definitions, newest first, each with the time of the edit that replaced it.
    former: Vec<(UnixMillis, Arc<Definition>)>,
    /// The edit takes back an earlier one, which replaced the new timing at this time.
    undoes_edit_of: Option<UnixMillis>,
    /// The timing of the last instant or of the creation, if an earlier edit has replaced it.
    last_fired: Option<Beat>,
}

/// The fate of the second instant of a period.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Second {
    /// It does not fire (SLIP-5).
    LeftOut,
    /// It fires, and feature level 10 marks it (SLIP-2).
    Marked,
    /// It fires, because it comes from a calendar or from a retired schedule, and no edit of the timing can leave it out.
    Fires,
}

/// The pace of a former timing, and the instant that it would have had next.
#[derive(Clone, Copy, Debug)]
struct Beat {
    gap_ms: i64,
    next: Option<UnixMillis>,
}

/// A schedule after an edit.
#[derive(Clone, Copy, Debug)]
pub struct After<'a> {
    /// Its definition.
    pub definition: &'a Definition,
    /// Its timing, with the calendars after the edit.
    pub timing: &'a Timing,
    /// The instant that fires next.
    pub next: UnixMillis,
}

impl Before {
    /// Reads the schedule with this name, or else the last deleted one.
    pub fn of(state: &State, key: &ScheduleKey) -> Option<Self> {
        let present = state.schedule_named(key);
        let mut deleted = state.deleted_named(key).take(returns::NAMESAKES_READ_MAX).peekable();
        let schedule = present.or(deleted.peek().copied())?;
        let fired = present.filter(|it| it.handed_until > it.created_at);
        let fired = fired.or_else(|| deleted.find(|it| it.handed_until > it.first_window_at));
        Some(Self {
            key: key.clone(),
            definition: state.timed_by(schedule).definition.clone(),
            deleted_at: schedule.deleted_at(),
            leaves_gap: false,
            is_continued: false,
            has_whole_periods: state.has(Feature::Periods),
            last: fired.map(|it| it.handed_until),
            last_window_ms: None,
            handed_until: schedule.handed_until.max(schedule.created_at),
            next: state.next_instant(schedule),
            second: Second::Fires,
            doubles_next: false,
            owes: false,
            former: Vec::new(),
            undoes_edit_of: None,
            last_fired: None,
        })
    }

    /// Reads the schedule whose timing `new` replaces. `None` if the timing stays.
    pub fn of_edit(state: &State, key: &ScheduleKey, new: &Definition, now: UnixMillis) -> Option<Self> {
        let Some(schedule) = state.schedule_named(key) else { return Self::of_return(state, key, new, now) };
        // A process that has a job switched off may declare it without its settings.
        let was_off = state.ownership(schedule).is_some() && belfry_core::owner::is_off(&schedule.definition);
        let owes = new.keeps_owing() && (was_off || schedule.definition.keeps_owing());
        // A limit of runs ends a timing, so its undoing brings instants back, too.
        let minds_limit = owes && schedule.definition.timing == new.timing;
        if schedule.definition.timing == new.timing
            && (!minds_limit || schedule.definition.max_runs == new.max_runs)
        {
            return None;
        }
        if schedule.is_retired() {
            return Self::of(state, key);
        }
        let read = if schedule.generation.0 > 1 { CHANGES_READ_MAX } else { 0 };
        let changes = state.changes_in(&key.namespace, false, u64::MAX).take(read);
        let own = changes.filter_map(|(_, change)| {
            let former = change.former.as_ref().filter(|former| former.schedule == schedule.id)?;
            Some((change.at, &former.definition))
        });
        let mut former: Vec<_> = own.filter(|(_, it)| !minds_limit || it.max_runs == new.max_runs).collect();
        former.dedup_by(|(_, older), (_, newer)| older.timing == newer.timing);
        let former = former.into_iter().take(FORMER_TIMINGS_MAX).map(|(at, it)| (at, it.clone())).collect();
        let second = if state.has(Feature::Periods) { Second::LeftOut } else { Second::Marked };
        Some(Self {
            second,
            doubles_next: schedule.rare().doubles_next,
            owes,
            former,
            ..Self::of(state, key)?
        })
    }

    /// Reads the deleted schedule whose name `new` takes.
    fn of_return(state: &State, key: &ScheduleKey, new: &Definition, now: UnixMillis) -> Option<Self> {
        let deleted = state.deleted_named(key).next()?;
        let (before, is_continued) = (Self::of(state, key)?, returns::continued(state, key, now).is_some());
        // The deletion has given up a period that was not done, so a further instant in it is its only run.
        let worker = before.last.and_then(|last| returns::worker_of(state, key, last));
        let row = worker.zip(before.last).and_then(|(it, last)| state.run_at(it.id, last, Series::Timing));
        Some(Self {
            last: worker.and(before.last),
            last_window_ms: row.map(|run| run.nominal_at.0 - run.window_start_at.0),
            second: if state.has(Feature::Periods) && !deleted.is_exhausted() {
                Second::LeftOut
            } else {
                Second::Fires
            },
            leaves_gap: !is_continued && !returns::has_lost_owner(state, deleted),
            is_continued,
            owes: is_continued && deleted.definition.keeps_owing() && new.keeps_owing(),
            ..before
        })
    }

    /// Compares the new timing with the former ones, which `compile` reads.
    pub fn look_back(
        &mut self,
        after: After<'_>,
        now: UnixMillis,
        compile: impl Fn(&Definition) -> Option<Timing>,
        budget: &mut Budget,
    ) {
        let is_alike = |(_, former): &&(UnixMillis, Arc<Definition>)| {
            former.timing == after.definition.timing
                || compile(former).is_some_and(|it| fire_alike(&it, after.timing, now, budget))
        };
        self.undoes_edit_of = self.former.iter().filter(|_| self.owes).find(is_alike).map(|(at, _)| *at);
        let in_force = self.former.iter().rfind(|(replaced_at, _)| self.handed_until <= *replaced_at);
        self.last_fired = in_force.and_then(|(_, definition)| {
            let timing = compile(definition)?;
            let next = budget.next(&timing, self.handed_until.0).ok()?.map(UnixMillis);
            Some(Beat { gap_ms: shortest_gap(&timing, now, budget)?, next })
        });
    }

    /// Names the periods that an edit at `now` drops or doubles. `former` is the timing before it, if that is still known.
    ///
    /// A closing runs at 18:00 on the last day. At noon on 31 May, a move to 09:00 leaves May without a run. At 18:30, a
    /// move to 20:00 closes May twice. An edit to another pace, such as from daily to hourly, has no periods to compare.
    pub fn effects(
        &self,
        former: Option<&Timing>,
        after: After<'_>,
        now: UnixMillis,
        budget: &mut Budget,
    ) -> Effects {
        let Some(gap_ms) = shortest_gap(after.timing, now, budget) else { return Effects::default() };
        let is_deleted = self.deleted_at.is_some();
        let mut former_up_to =
            |at: UnixMillis| budget.previous(former?, at.next().0).ok().flatten().map(UnixMillis);
        // After an edit or a change of its calendars, the timing of a deleted schedule no longer tells what was to come. The last
        // run of a faster timing has not done a whole period of the new one.
        let whole = self.last.filter(|_| self.last_window_ms.is_some_and(|length| 3 * length > 2 * gap_ms));
        let was_planned = whole.is_none_or(|last| former_up_to(last) == Some(last));
        let due_before_deletion = self.deleted_at.and_then(former_up_to);
        let has_holidays = self.definition.timing.moves || after.definition.timing.moves;
        let pace = Pace {
            gap_ms,
            zone: after.timing.time_zone().cloned().unwrap_or_else(TimeZone::utc),
            has_new_rules: self.definition.timing != after.definition.timing
                || !(was_planned || has_holidays),
            has_holidays,
        };
        let former_gap_ms = former.and_then(|former| shortest_gap(former, now, budget)).unwrap_or(gap_ms);
        let keeps_pace = |former_ms: i64| 2 * gap_ms.max(former_ms) < 3 * gap_ms.min(former_ms);
        let mut former_after = |at: UnixMillis| budget.next(former?, at.0).ok().flatten().map(UnixMillis);
        let (mut next, mut left_since) = (self.next, self.undoes_edit_of);
        if let Some(deleted_at) = self.deleted_at {
            let has_missed = former_after(deleted_at).is_some_and(|missed| missed <= now);
            left_since = (self.owes && has_missed && keeps_pace(former_gap_ms))
                .then(|| due_before_deletion.unwrap_or(deleted_at));
            next = former_after(now);
        }
        if let Some(effects) =
            left_since.and_then(|at| self.undone(at, after, former_gap_ms, &pace, now, budget))
        {
            return effects;
        }
        let mut up_to =
            |at: UnixMillis| budget.previous(after.timing, at.next().0).ok().flatten().map(UnixMillis);
        // A typing error that is corrected before it fires must hide no move, so its own instants do not count.
        let before_typo = self.last_fired.filter(|it| keeps_pace(it.gap_ms) && !keeps_pace(former_gap_ms));
        let planned = next.filter(|_| before_typo.is_none());
        let expected = planned.filter(|_| was_planned);
        let counts_runs =
            gap_ms >= HOUR_MS || self.second != Second::Fires || after.definition.liveness.owes == Owes::Each;
        let mut effects = Effects::default();
        if expected == Some(after.next) {
            effects.slip = self.doubles_next.then_some(Slip::Doubles);
        } else if (keeps_pace(former_gap_ms) || before_typo.is_some()) && counts_runs {
            // An instant that is due gets its row before the edit.
            let lost = before_typo.map_or(planned.filter(|next| *next > now), |beat| beat.next);
            let lost = lost.filter(|_| !is_deleted || self.is_continued);
            // A timing that still has the last instant has not moved it. A further one near it is meant.
            let is_added = pace.has_new_rules && self.last.is_some_and(|last| up_to(last) == Some(last));
            let doubled = if is_added { None } else { self.doubled(expected, after.next, &pace) };
            effects = doubled.or_else(|| self.dropped(lost?, after, up_to(now), &pace)).unwrap_or_default();
        }
        // With a slip, the windows join.
        if self.leaves_gap && effects.slip.is_none() {
            let start = up_to(now).filter(|_| self.has_whole_periods).unwrap_or(now);
            effects.notes.splice(..0, self.uncovered(start, after, &pace));
        }
        effects
    }

    /// The effects if a timing returns, and has had instants without a run of their own meanwhile.
    ///
    /// An hourly timing becomes daily by mistake on Monday, and returns on Wednesday at 12:30. The last daily run was at 09:00. The
    /// three hours since are owed. The daily runs have covered the time before, but only a job that reads its window has done that work.
    fn undone(
        &self,
        edited_at: UnixMillis,
        after: After<'_>,
        former_gap_ms: i64,
        pace: &Pace,
        now: UnixMillis,
        budget: &mut Budget,
    ) -> Option<Effects> {
        let mut next = |at: UnixMillis| budget.next(after.timing, at.0).ok().flatten().map(UnixMillis);
        let was_slower = 2 * former_gap_ms >= 3 * pace.gap_ms;
        let is_mistake = was_slower && now.0 - edited_at.0 <= MISTAKE_WITHIN_MS;
        let mut since = if is_mistake { edited_at } else { edited_at.max(self.handed_until) };
        // The last run of the other timing may have been for the period of the first instant.
        let first = next(since)?;
        if self.last.is_some_and(|last| (!was_slower || last <= edited_at) && pace.is_one_period(last, first))
        {
            since = first;
        }
        let first = next(since).filter(|first| *first <= now)?;
        let note =
            format!("{} has had no run of its own for the instants from {} on.", self.key, pace.show(first));
        Some(self.left_out(&note, since, (first, now)))
    }

    /// The effects if instants after `since` have passed without a run, and are owed for that.
    fn left_out(&self, note: &str, since: UnixMillis, instants: (UnixMillis, UnixMillis)) -> Effects {
        Effects { notes: vec![owed_note(note, &self.key, instants)], slip: Some(Slip::LeavesOut(since)) }
    }

    /// The effects if `next` falls into a period that has had its run already. `planned` was to fire next.
    fn doubled(&self, planned: Option<UnixMillis>, next: UnixMillis, pace: &Pace) -> Option<Effects> {
        let last = self.last?;
        let was_expected =
            planned.is_some_and(|former| pace.is_one_period(last, former)) && !self.doubles_next;
        let is_second = pace.is_one_period(last, next);
        if was_expected || !(is_second || pace.is_near(last, next)) {
            return None;
        }
        // From 21:00 to 06:00, a daily job has its run on each date, and two in one night. Only its author knows which counts.
        let fate = if is_second { self.second } else { Second::Fires };
        let (key, last, second) = (&self.key, pace.show(last), pace.show(next));
        let (note, slip) = match fate {
            Second::LeftOut => (
                format!("{key} was due at {last}, so it leaves out {second}, which lies in the same period."),
                Some(Slip::Skips(next)),
            ),
            Second::Marked | Second::Fires => (
                format!(
                    "{key} fired at {last} and fires again at {second}, so that period may be worked twice."
                ),
                (fate == Second::Marked).then_some(Slip::Doubles),
            ),
        };
        Some(Effects { notes: vec![note], slip })
    }

    /// The effects if the period of `lost`, which was to fire next, gets no run. `passed` is the new timing's last instant up to now.
    fn dropped(
        &self,
        lost: UnixMillis,
        after: After<'_>,
        passed: Option<UnixMillis>,
        pace: &Pace,
    ) -> Option<Effects> {
        // An occurrence that a holiday moves is never lost (ONCE-2).
        let had_run = |at: UnixMillis| self.last.is_some_and(|last| pace.is_one_period(last, at));
        if after.next <= lost || had_run(lost) || (after.definition.timing.moves && !pace.has_new_rules) {
            return None;
        }
        let no_run = format!("{} gets no run for {}", self.key, pace.show(lost));
        let covered = format!("The next run, at {}, covers that time.", pace.show(after.next));
        let note = match passed.filter(|passed| pace.is_one_period(*passed, lost)) {
            Some(passed) if passed > self.handed_until && !had_run(passed) => {
                let note = format!("{no_run}: it moves to {}, which has passed.", pace.show(passed));
                if self.owes {
                    return Some(self.left_out(&note, UnixMillis(passed.0 - 1), (passed, passed)));
                }
                let backfill = steps::backfill(&names::schedule_name(&self.key), (passed, passed), "");
                format!("{note} {covered} For a run of its own: `{backfill}`.")
            }
            None if !pace.is_one_period(lost, after.next) => {
                format!("{no_run}: the change leaves it out. {covered}")
            }
            Some(_) | None => return None,
        };
        Some(Effects { notes: vec![note], slip: None })
    }

    /// Names the time between a deleted schedule and the `start` of the new one's first window, if its windows matter.
    fn uncovered(&self, start: UnixMillis, after: After<'_>, pace: &Pace) -> Option<String> {
        let new = after.definition;
        let needs_all_time = new.each.is_some()
            || new.liveness.owes != Owes::Latest
            || new.policies.window == WindowPolicy::SinceSuccess;
        let (flag, hint) = match new.policies.window {
            WindowPolicy::SinceSuccess => (" --partial", ""),
            _may_ignore_it => ("", " Add --partial if the job reads its window."),
        };
        (start > self.handed_until && needs_all_time).then(|| {
            format!(
                "No run of {} covers the time from {} until {}, between the last window of the deleted schedule of this name and the first of the new one. Unless another timer has done that work, give this after its first instant: `{}`.{hint}",
                self.key,
                pace.show(self.handed_until),
                pace.show(start),
                steps::backfill(&names::schedule_name(&self.key), (self.handed_until.next(), after.next), flag)
            )
        })
    }
}

/// Adds the way to repair some instants to a sentence about them. It names a range, because a later success may overtake them.
pub(crate) fn owed_note(note: &str, key: &ScheduleKey, instants: (UnixMillis, UnixMillis)) -> String {
    let repair = steps::repair_within(&names::schedule_name(key), instants, "").command;
    format!("{note} That work is owed until you repair or dismiss it: `{repair}`.")
}

/// The length of the periods of a timing.
struct Pace {
    gap_ms: i64,
    zone: TimeZone,
    /// True if the timing itself was edited. A holiday alone may move the run of 1 February into January, which doubles nothing.
    has_new_rules: bool,
    /// True if a holiday may have moved an instant into another day or month.
    has_holidays: bool,
}

impl Pace {
    /// Reports whether a person would take two instants for the same period.
    fn is_one_period(&self, one: UnixMillis, other: UnixMillis) -> bool {
        let shares_unit =
            self.has_new_rules && self.unit(one).is_some_and(|unit| self.unit(other) == Some(unit));
        // Days, months and years begin at one time for everybody. Weeks do not.
        let is_by_calendar = matches!((self.gap_ms + DAY_MS / 2) / DAY_MS, 1 | 28..=31 | 365 | 366)
            && self.unit(one).is_some();
        shares_unit
            || (self.is_near(one, other) && !(is_by_calendar && self.has_new_rules && !self.has_holidays))
    }

    fn is_near(&self, one: UnixMillis, other: UnixMillis) -> bool {
        2 * (one.0 - other.0).abs() < self.gap_ms
    }

    /// The year of an instant, and its day, week or month, if the timing fires about once in each.
    fn unit(&self, at: UnixMillis) -> Option<(i16, i16)> {
        let date: Date = format_local(at.0, &self.zone).get(..10)?.parse().ok()?;
        // Add an hour, because a day has only 23 when summer time starts.
        match (self.gap_ms + HOUR_MS) / DAY_MS {
            1 => Some((date.year(), date.day_of_year())),
            5..=7 => Some((date.iso_week_date().year(), date.iso_week_date().week().into())),
            24..=31 => Some((date.year(), date.month().into())),
            358..=366 => Some((date.year(), 0)),
            _other => None,
        }
    }

    fn show(&self, at: UnixMillis) -> String {
        format_clock(at.0, &self.zone)
    }
}

/// Reports whether two timings say the same in other words, as far as their next instants show.
fn fire_alike(one: &Timing, other: &Timing, now: UnixMillis, budget: &mut Budget) -> bool {
    let shared = |at: &i64| {
        let [one, other] = [one, other].map(|timing| budget.next(timing, *at).ok().flatten());
        one.filter(|_| one == other)
    };
    std::iter::successors(Some(now.0), shared).nth(COMPARED).is_some()
}

/// The shortest time between the next instants, in milliseconds. If only one is left, the time since the one before it.
fn shortest_gap(timing: &Timing, now: UnixMillis, budget: &mut Budget) -> Option<i64> {
    let instants = std::iter::successors(Some(now.0), |at| budget.next(timing, *at).ok().flatten());
    let instants: Vec<_> = instants.skip(1).take(GAPS + 1).collect();
    match instants[..] {
        [last] => Some(last - budget.previous(timing, last).ok().flatten()?),
        _ => instants.array_windows().map(|[one, next]| next - one).min(),
    }
}

/// Names the items that leave or rejoin a list which owes their gaps (EACH-9).
pub fn changed_items(state: &State, key: &ScheduleKey, definition: &Definition) -> Vec<String> {
    let group = state.schedule_named(key).filter(|it| it.is_group() && state.owes_gaps(it));
    let Some((group, each)) = group.zip(definition.each.as_ref()) else { return Vec::new() };
    let removed = state.item_changes(key, definition).removed;
    let removed = listed(removed.iter().filter_map(|id| state.schedule(*id)?.item()));
    let owes_gap = |item: &&str| {
        state.absence_of(group, item).is_some()
            && state.schedule_named(&key.with_item(item)).is_none_or(Schedule::is_removed)
    };
    let returning = listed(each.items.iter().map(|item| item.as_str()).filter(owes_gap));
    let repair = steps::repair(&names::schedule_name(key), "").command;
    let notes = [
        (!removed.is_empty()).then(|| format!("These items leave {key}, and get no further run: {removed}.")),
        (!returning.is_empty()).then(|| {
            format!("These items return to {key}, and owe the time since they left: {returning}. Repair or dismiss it: `{repair}`.")
        }),
    ];
    notes.into_iter().flatten().collect()
}

/// Names the items that a new definition removes although they have unfinished periods (EACH-7).
pub fn kept_items(state: &State, key: &ScheduleKey, definition: &Definition) -> Option<String> {
    definition.each.as_ref()?;
    let removed = state.item_changes(key, definition).removed;
    let paused = state.open_pauses_above(state.schedule(*removed.first()?)?);
    // An owned item outlasts its removal even if it owes nothing.
    let is_kept = |item: &&Schedule| {
        state.outlasts_removal(item)
            && (state.has_unfinished_periods(item.id) || state.was_skipped_in(item, &paused))
    };
    let kept = removed.iter().filter_map(|id| state.schedule(*id)).filter(is_kept);
    let names = listed(kept.filter_map(Schedule::item));
    let has_downstream = state.schedule_named(key).is_some_and(|it| state.dependents(it.id).next().is_some());
    let retires =
        !definition.has_roster() && state.schedule_named(key).is_some_and(|it| state.ownership(it).is_some());
    let owes = if retires { Owes::Each } else { definition.liveness.owes };
    let until = match owes {
        Owes::Unstated if state.has(Feature::Periods) => "until you repair or dismiss them",
        Owes::Each => "until you repair or dismiss them",
        Owes::Unstated | Owes::Latest if has_downstream => {
            "until the next instant, which dismisses them. Downstream runs then go on without that work, or are skipped if no item did any"
        }
        Owes::Unstated | Owes::Latest => "until the next instant, which dismisses them",
    };
    (!names.is_empty())
        .then(|| format!("Removed items of {key} have unfinished periods: {names}. Those stay owed {until}."))
}

/// A warning about links that can never all hold.
///
/// `alert --after a:failed --after b:failed` never runs if `b` runs after `a`. When `a` fails at 02:00, `b` waits. When a
/// repair lets `b` begin at 08:00, `a` has no failure left. With another timing in between, the links may mean other instants.
pub fn contradiction(state: &State, key: &ScheduleKey, definition: &Definition) -> Option<String> {
    let links = definition.links();
    if links.len() < 2
        || definition.timing_upstream().is_none()
        || links.iter().all(|link| link.when != When::Failed)
    {
        return None;
    }
    let named = |name: &str| state.schedule_named(&ScheduleKey::new(key.namespace.clone(), name));
    let must_fail =
        |it: &Schedule| links.iter().any(|link| link.when == When::Failed && it.is_called(&link.schedule));
    let head = state.timed_by(named(&links[0].schedule)?).id;
    let mut visited = BTreeSet::new();
    for link in links {
        let mut next = vec![(named(&link.schedule)?, link.when)];
        while let Some((upstream, when)) = next.pop() {
            // A run that expires has ended without its own upstream runs.
            let may_expire = when == When::Ended && upstream.definition.policies.start_deadline.is_some();
            if may_expire || state.timed_by(upstream).id != head {
                continue;
            }
            if when == When::Succeeded && must_fail(upstream) {
                return Some(format!(
                    "{key} never runs: all of its links must hold, but it needs {failed} to fail, and {} runs only after {failed} has succeeded. Use one schedule for each failure.",
                    link.schedule,
                    failed = upstream.key.name
                ));
            }
            if visited.len() < UPSTREAM_MAX && visited.insert(upstream.id) {
                next.extend(state.named_by(upstream));
            }
        }
    }
    None
}

/// A warning about upstream schedules that have ended while a schedule goes on.
pub fn ended_upstream(state: &State, schedule: &Schedule) -> Option<String> {
    let awaited = state.named_by(schedule).filter(|(_, when)| *when != When::Failed);
    let ended = awaited.filter(|(it, _)| !state.goes_on(it) && !state.runs_by_hand(it));
    let names = listed(ended.map(|(it, _)| &*it.key.name));
    (!names.is_empty() && state.next_instant(schedule).is_some()).then(|| {
        format!(
            "{} keeps firing without new work from {names}, whose timing has ended. Change its --after, or end it too.",
            schedule.key
        )
    })
}

#[cfg(test)]
mod tests {
    use belfry_core::definition::{self, Declaration, Target};
    use belfry_timing::{NeverFiring, parse_time};

    use super::*;

    /// The notes on an edit between two cron expressions.
    fn notes(former: &str, new: &str, now: &str) -> String {
        let zone = TimeZone::utc();
        let now = parse_time(&format!("2027-{now}"), &zone).unwrap();
        let read = |text: &str| {
            let target = Target { handler: "close".into(), payload: Default::default() };
            let declaration = Declaration { bytes: Default::default(), former: None };
            let definition = Definition::new(declaration, definition::Timing::of(text.to_owned()), target);
            // Only the dialect of Quartz has years.
            let timing = match text.contains('?') {
                true => Timing::parse_quartz(text, &zone, NeverFiring::Refuse),
                false => Timing::parse_cron(
                    text,
                    &zone,
                    NeverFiring::Refuse,
                    &belfry_timing::HashSeed::new("", ""),
                ),
            };
            (Arc::new(definition), timing.unwrap())
        };
        let (definition, former) = read(former);
        let last = UnixMillis(former.previous(now).unwrap());
        let before = Before {
            key: ScheduleKey::new("fin", "close"),
            definition,
            deleted_at: None,
            leaves_gap: false,
            is_continued: false,
            has_whole_periods: true,
            last: Some(last),
            last_window_ms: None,
            handed_until: last,
            next: former.next(now).map(UnixMillis),
            second: Second::LeftOut,
            doubles_next: false,
            owes: false,
            former: Vec::new(),
            undoes_edit_of: None,
            last_fired: None,
        };
        let (definition, timing) = read(new);
        let after =
            After { definition: &definition, timing: &timing, next: UnixMillis(timing.next(now).unwrap()) };
        before.effects(Some(&former), after, UnixMillis(now), &mut Budget::new(u32::MAX)).notes.concat()
    }

    #[test]
    fn an_edit_names_the_period_that_it_drops_or_doubles() {
        for (former, new, now, said) in [
            ("0 18 L * *", "0 9 L * *", "05-31T12:00", "which has passed"),
            ("0 9 28 * *", "0 9 1 * *", "05-10T12:00", "which has passed"),
            ("0 9 * * MON-FRI", "0 9 * * TUE-FRI", "05-30T12:00", "leaves it out"),
            ("0 18 L * *", "0 20 L * *", "05-31T18:30", "in the same period"),
            ("0 9 1 * *", "0 9 28 * *", "05-10T12:00", "in the same period"),
            ("0 9 * * MON", "0 9 * * FRI", "06-01T12:00", "in the same period"),
            ("*/5 * * * *", "2-59/5 * * * *", "05-31T12:01", "in the same period"),
            ("0 21 * * *", "0 6 * * *", "06-01T22:00", "fires again"),
            ("0 9 25 * *", "0 9 5 * *", "05-26T12:00", "fires again"),
            ("0 1 * * *", "0 23 * * *", "06-01T12:00", "in the same period"),
            ("0 0 1 * * ? 2027", "0 0 23 * * ? 2027", "12-31T12:00", "in the same period"),
        ] {
            let notes = notes(former, new, now);
            assert!(notes.contains(said), "{former} to {new}: {notes}");
        }
    }

    #[test]
    fn an_edit_that_keeps_each_period_or_changes_the_pace_has_no_note() {
        for (former, new, now) in [
            ("0 18 L * *", "0 9 L * *", "05-20T12:00"),
            ("0 18 L * *", "0 20 L * *", "05-31T12:00"),
            ("0 18 L * *", "0 20 L * *", "05-31T21:00"),
            ("0 18 L * *", "0 9 L * *", "05-31T19:00"),
            ("0 9 * * *", "0 * * * *", "05-31T12:30"),
            ("0 6 * * *", "0 21 * * *", "05-31T22:00"),
        ] {
            assert_eq!(notes(former, new, now), "", "{former} to {new} at {now}");
        }
    }
}
