//! Checks LEDGER-1: every instant up to the watermark has its row, and the watermark never goes back. The check
//! counts the instants in its own way: all timings of the workload are multiples of some seconds.

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::definition::{Owes, Timing};
use belfry_core::run::{Reason, Series};
use belfry_core::{Generation, Schedule, ScheduleId, UnixMillis};
use belfry_sdk::pb;
use belfry_server::codec::definition::declared_timing;
use pb::rule::Rule;

use super::{Invariant, Look, Say, since_epoch};

/// A timing that fires every `every` milliseconds, at `phase` after a multiple.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Beat {
    every: i64,
    phase: i64,
}

impl Beat {
    pub(super) fn of(timing: &Timing) -> Option<Self> {
        let millis =
            |duration: prost_types::Duration| duration.seconds * 1000 + i64::from(duration.nanos) / 1_000_000;
        let declared = declared_timing(timing);
        let [pb::Rule { rule: Some(rule) }] = declared.include.as_slice() else { return None };
        match rule {
            Rule::Interval(interval) => {
                Some(Self { every: millis(interval.every?), phase: interval.phase.map_or(0, millis) })
            }
            Rule::Cron(cron) => {
                let step =
                    cron.resolved_expression.strip_prefix("*/").and_then(|rest| rest.split(' ').next());
                let seconds: i64 = step?.parse().ok()?;
                Some(Self { every: seconds * 1000, phase: 0 })
            }
            _ => None,
        }
    }

    /// The first instant after `at`.
    fn after(self, at: i64) -> i64 {
        at - (at - self.phase).rem_euclid(self.every) + self.every
    }

    /// The instants from `from` on and before `until`.
    pub(super) fn between(self, from: i64, until: i64) -> impl Iterator<Item = i64> {
        let first = self.after(from - 1);
        std::iter::successors(Some(first), move |at| Some(at + self.every)).take_while(move |at| *at < until)
    }

    /// The last instant before `at`.
    pub(super) fn before(self, at: i64) -> i64 {
        let since = (at - self.phase).rem_euclid(self.every);
        if since == 0 { at - self.every } else { at - since }
    }
}

/// The timings of the generations that were seen, and the generations that have made the rows.
#[derive(Default)]
pub(super) struct Instants {
    index: u64,
    beats: BTreeMap<(ScheduleId, Generation), Option<Beat>>,
    /// The generation of each schedule at the last look.
    seen: BTreeMap<ScheduleId, Generation>,
    /// An edit gives a waiting row a newer generation (EDIT-1). So one from the look before the row up to its own has made it.
    makers: BTreeMap<(ScheduleId, i64), Makers>,
    /// The schedules in which an edit has made rows for the past (SLIP-1). The witness judges those.
    slipped: BTreeSet<ScheduleId>,
}

/// The first and the last generation that may have made a row.
type Makers = (Generation, Generation);

impl Invariant for Instants {
    fn look(&mut self, look: &mut Look<'_>, say: &mut Say<'_>) {
        // A replica that is behind has rows of older generations.
        if look.index < self.index {
            return;
        }
        self.index = look.index;
        let ids: Vec<_> = look.state.schedule_ids_from(ScheduleId::default()).collect();
        for id in ids {
            // The rows of a schedule with items are those of its items.
            let Some(schedule) = look.state.schedule(id).filter(|it| !it.is_group()) else { continue };
            let former = schedule.rare().retired.iter();
            for (generation, definition) in former.chain([(&schedule.generation, &schedule.definition)]) {
                self.beats.entry((id, *generation)).or_insert_with(|| Beat::of(&definition.timing));
            }
            let seen = self.seen.insert(id, schedule.generation).unwrap_or(Generation(1));
            let mut rows = Vec::new();
            for run in look.state.rows(id).filter(|run| run.series() == Series::Timing) {
                let makers = (seen.min(run.generation), run.generation);
                rows.push((run.nominal_at.0, *self.makers.entry((id, run.nominal_at.0)).or_insert(makers)));
                self.slipped.extend((run.reason() == Some(Reason::LeftOut)).then_some(id));
            }
            self.slipped.extend(schedule.rare().left_out_until.map(|_| id));
            rows.sort_unstable();
            rows.extend(
                schedule.next_fire_at.map(|next| (next.0, (schedule.generation, schedule.generation))),
            );
            if !self.slipped.contains(&id) {
                self.check(schedule, &rows, say);
            }
        }
    }
}

impl Instants {
    fn beat(&self, id: ScheduleId, generation: Generation) -> Option<Beat> {
        self.beats.get(&(id, generation)).copied().flatten()
    }

    fn check(&self, schedule: &Schedule, rows: &[(i64, Makers)], say: &mut Say<'_>) {
        let instant = |at| since_epoch(UnixMillis(at));
        if let Some((first, (_, Generation(1)))) = rows.first()
            && let Some(beat) = self.beat(schedule.id, Generation(1))
            && beat.after(schedule.created_at.0) != *first
        {
            let (created, expected) =
                (instant(schedule.created_at.0), instant(beat.after(schedule.created_at.0)));
            say(
                "LEDGER-1",
                format!(
                    "{} of {created} has its first instant at {}, which should be {expected}",
                    schedule.key,
                    instant(*first)
                ),
            );
        }
        for [(one, of_one), (other, of_other)] in rows.array_windows() {
            let mut pairs = (of_one.0.0..=of_one.1.0).flat_map(|old| {
                (of_other.0.0.max(old)..=of_other.1.0).map(move |new| (Generation(old), Generation(new)))
            });
            if !pairs
                .any(|(old, new)| self.may_follow(schedule.id, (*one, old), (*other, new)).unwrap_or(true))
            {
                let (old, new) = (self.beat(schedule.id, of_one.1), self.beat(schedule.id, of_other.1));
                let (one, other) = (instant(*one), instant(*other));
                say(
                    "LEDGER-1",
                    format!(
                        "{}: after {one} ({old:?}, {of_one:?}) comes {other} ({new:?}, {of_other:?})",
                        schedule.key
                    ),
                );
            }
        }
    }

    /// Reports whether two instants of these generations can be neighbours. `None` if a timing was not seen.
    fn may_follow(
        &self,
        id: ScheduleId,
        (one, of_one): (i64, Generation),
        (other, of_other): (i64, Generation),
    ) -> Option<bool> {
        let (old, new) = (self.beat(id, of_one)?, self.beat(id, of_other)?);
        // Generations between the two, without a row of their own.
        let between = (of_one.0 + 1..of_other.0).map(|generation| self.beat(id, Generation(generation)));
        let between = between.collect::<Option<Vec<_>>>()?;
        // An edit that does not touch the timing moves nothing.
        if old == new && between.iter().all(|beat| *beat == old) {
            return Some(old.after(one) == other);
        }
        // SLIP-5: an instant that is less than half a period after the last one does not fire.
        let second = Some(new.before(other)).filter(|second| one < *second && 2 * (second - one) < new.every);
        let follows = |other| changed_between(old, &between, new, one, other);
        Some(follows(other) || (new.after(other - 1) == other && second.is_some_and(follows)))
    }
}

/// The watermark of each schedule, on the replica that was furthest.
#[derive(Default)]
pub(super) struct Watermarks {
    index: u64,
    reached: BTreeMap<ScheduleId, UnixMillis>,
}

impl Invariant for Watermarks {
    fn look(&mut self, look: &mut Look<'_>, say: &mut Say<'_>) {
        // A replica that is behind has older watermarks.
        if look.index < self.index {
            return;
        }
        self.index = look.index;
        for id in look.state.schedule_ids_from(ScheduleId::default()) {
            let Some(schedule) = look.state.schedule(id) else { continue };
            // SLIP-1 takes the watermark back as far as the end of the last window.
            let watermark = if schedule.definition.liveness.owes != Owes::Latest {
                schedule.handed_until
            } else {
                schedule.watermark
            };
            let reached = self.reached.entry(id).or_insert(watermark);
            if watermark < *reached {
                let (now, before) = (since_epoch(watermark), since_epoch(*reached));
                say(
                    "LEDGER-1",
                    format!("the watermark of {} went back from {before} to {now}", schedule.key),
                );
            }
            *reached = watermark;
        }
    }
}

/// Returns true if edits explain two neighbouring instants. The old timing has all its rows up to some
/// moment, the new one has them from a later moment on, and the timings between had no instant in their time.
fn changed_between(old: Beat, between: &[Beat], new: Beat, one: i64, other: i64) -> bool {
    // The latest moment at which the next edit may have come, exclusive.
    let latest = between.iter().fold(old.after(one), |latest, beat| latest.max(beat.after(latest - 1)));
    new.after(other - 1) == other && one.max(new.before(other)) < latest.min(other)
}
