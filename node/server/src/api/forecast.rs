//! `ForecastFires`: the fires of the next hour or day, by time and pool.
//!
//! The work is in proportion to the schedules, not to their fires, because schedules with equal timings share one
//! count. Still it takes some tenths of a second for a million schedules. So the answer for many schedules is kept
//! for a while.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::{DrawnId, Schedule, ScheduleKey, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_timing::Budget;
use bytes::Bytes;

use super::{Api, Freshness, encode, report};
use crate::access::Caller;
use crate::errors::ApiError;
use crate::names;
use crate::shares::pace::breathe;
use crate::timings::{Timings, spread_for};

const MINUTE: i64 = 60_000;
const HOUR: Span = Span { step: MINUTE, steps: STEPS_MAX, kept_for: MINUTE };
const DAY: Span = Span { step: 30 * MINUTE, steps: 48, kept_for: 10 * MINUTE };
const STEPS_MAX: usize = 60;
/// Names for one step: two lines of a page.
const NAMED_MAX: usize = 8;
/// Schedules looked at under one lock: about a millisecond.
const SCHEDULES_PER_SLICE: usize = 2_000;
/// The budget of one forecast: about a second. A fire is one question at least. Beyond it, a schedule whose timing is not
/// known yet counts once.
const QUESTIONS_MAX: u32 = 5_000_000;
/// The cost of reading a timing in questions, about.
const QUESTIONS_PER_TIMING: usize = 50;
/// Instants that are kept while a forecast is made, in 6 MiB. A full cache is emptied.
const KNOWN_INSTANTS_MAX: usize = 250_000;
/// The counts of a timing take the room of so many instants.
const INSTANTS_PER_TIMING: usize = 16;
/// Schedules from which on the answer for an hour is kept. Fewer are counted within some milliseconds.
const KEPT_FROM: usize = 20_000;
/// Answers that are kept. A full cache is emptied.
const KEPT_MAX: usize = 32;

/// The time of a forecast. Lengths are in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Span {
    step: i64,
    steps: usize,
    /// It divides `step`, so a kept answer begins with the present step.
    kept_for: i64,
}

/// Answers by their span and their namespaces, each with the number of the `kept_for` in which it holds.
pub(super) type Kept = BTreeMap<(Span, Vec<Option<String>>), (i64, pb::FireForecast)>;

type Counts = [u32; STEPS_MAX];

/// The fires of a timing within the forecast, without those inside a freeze.
struct Fires {
    /// Each with the one after it.
    instants: Vec<(UnixMillis, Option<UnixMillis>)>,
    counts: Counts,
}

/// A schedule that fires within the forecast. It is read under the lock and counted outside.
struct Firing {
    /// Its first instant that is not paused.
    first: UnixMillis,
    uid: DrawnId,
    key: ScheduleKey,
    spread: Option<Duration>,
    timing: encode::Uncompiled,
    definition: Arc<belfry_core::Definition>,
}

/// A forecast in progress.
struct Forecast {
    now: UnixMillis,
    span: Span,
    /// The start of the first step.
    begin: UnixMillis,
    /// For each step: the number of its schedules, and those with the fewest fires.
    names: Vec<(u64, BTreeSet<(u32, ScheduleKey)>)>,
    pools: BTreeMap<String, Counts>,
    /// By declaration, and by namespace if the timing uses calendars.
    known: HashMap<(Bytes, ArcStr), Arc<Fires>>,
    known_instants: usize,
    looked_at: usize,
    budget: Budget,
    is_partial: bool,
}

impl Api {
    pub(super) async fn forecast(
        &self,
        caller: &Caller,
        request: pb::ForecastFiresRequest,
        freshness: Freshness,
    ) -> Result<pb::FireForecast, ApiError> {
        let mut found = Violations::default();
        let namespace = found.take("parent", names::parse_namespaces(&request.parent, self.name_max()));
        let namespace = found.or(namespace)?;
        let (permit, own) = report::permit(caller, namespace)?;
        self.barrier(&permit, freshness).await?;
        let _turn = self.0.long_reads.turn(caller.party()).await;
        let namespaces = match own {
            Some(own) => own.into_iter().map(Some).collect(),
            None => vec![namespace.map(str::to_owned)],
        };
        let (now, span) = (self.0.clock.now(), if request.whole_day { DAY } else { HOUR });
        let (question, age) = ((span, namespaces), now.0.div_euclid(span.kept_for));
        let kept = || self.0.forecast.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, answer)) = kept().get(&question).filter(|(made, _)| *made == age) {
            return Ok(answer.clone());
        }
        let mut forecast = Forecast::from(now, span);
        for namespace in question.1.iter().map(Option::as_deref) {
            let mut next = Some(ScheduleKey::new(namespace.unwrap_or_default(), ""));
            while let Some(from) = next {
                let timings = &self.0.timings;
                let firing;
                (firing, next) =
                    self.0.replica.read(|state| forecast.read_slice(state, timings, namespace, &from));
                breathe().await;
                for schedule in firing {
                    forecast.count(&schedule).await;
                }
            }
        }
        // A day has 24 times the fires of an hour.
        let is_large = forecast.looked_at * if span == DAY { 24 } else { 1 } >= KEPT_FROM;
        let answer = forecast.answer();
        if is_large {
            let mut kept = kept();
            if kept.len() >= KEPT_MAX {
                kept.clear();
            }
            kept.insert(question, (age, answer.clone()));
        }
        Ok(answer)
    }
}

impl Forecast {
    fn from(now: UnixMillis, span: Span) -> Self {
        Self {
            now,
            span,
            begin: UnixMillis(now.0 - now.0.rem_euclid(span.step)),
            names: vec![Default::default(); span.steps],
            pools: BTreeMap::new(),
            known: HashMap::new(),
            known_instants: 0,
            looked_at: 0,
            budget: Budget::new(QUESTIONS_MAX),
            is_partial: false,
        }
    }

    /// Reads some schedules. Gives those that fire, and the schedule to go on with.
    fn read_slice(
        &mut self,
        state: &State,
        timings: &Timings,
        namespace: Option<&str>,
        from: &ScheduleKey,
    ) -> (Vec<Firing>, Option<ScheduleKey>) {
        let inside = |schedule: &&Schedule| namespace.is_none_or(|name| *schedule.key.namespace == *name);
        let mut schedules = state.schedules_from(from).take_while(inside);
        let mut firing = Vec::new();
        for schedule in schedules.by_ref().take(SCHEDULES_PER_SLICE) {
            self.looked_at += 1;
            firing.extend(self.read(state, timings, schedule));
        }
        (firing, schedules.next().map(|schedule| schedule.key.clone()))
    }

    fn read(&self, state: &State, timings: &Timings, schedule: &Schedule) -> Option<Firing> {
        let next =
            state.next_instant(schedule).filter(|next| self.step(*next).is_some() && !schedule.is_group())?;
        let first = match schedule.pause.as_deref() {
            None => next,
            Some(pause) => next.max(pause.until?),
        };
        let key = schedule.key.clone();
        let spread = schedule.definition.timing.spread.or_else(|| state.namespace(&key.namespace)?.spread);
        let timing = encode::Uncompiled::of(state, timings, schedule);
        Some(Firing {
            first,
            uid: schedule.uid.clone(),
            key,
            spread,
            timing,
            definition: schedule.definition.clone(),
        })
    }

    async fn count(&mut self, schedule: &Firing) {
        let (first, spread, definition) = (schedule.first, schedule.spread, &schedule.definition);
        let fires = self.fires(schedule).await;
        let mut counts = [0; STEPS_MAX];
        match (&fires, spread) {
            (Some(fires), None) if fires.instants.first().is_none_or(|(at, _)| *at >= first) => {
                counts = fires.counts;
            }
            // For an hour, a spent budget shows at the next timing. A day has too many instants to go on.
            (Some(fires), _) if self.budget.pay(fires.instants.len()).is_err() && self.span == DAY => {
                self.is_partial = true;
                self.add(&mut counts, first);
            }
            (Some(fires), spread) => {
                breathe().await;
                for (at, next) in fires.instants.iter().filter(|(at, _)| *at >= first) {
                    let delay = spread.map(|window| spread_for(&schedule.uid, window, *at, *next));
                    self.add(&mut counts, at.plus(delay.unwrap_or_default()));
                }
            }
            (None, _) => self.add(&mut counts, first),
        }
        let sums = self.pools.entry(definition.pool.clone()).or_insert([0; STEPS_MAX]);
        let all: u32 = counts.iter().sum();
        for ((sum, (many, rarest)), count) in sums.iter_mut().zip(&mut self.names).zip(counts) {
            *sum = sum.saturating_add(count);
            *many += u64::from(count > 0);
            if count > 0 && (rarest.len() < NAMED_MAX || rarest.last().is_some_and(|(most, _)| all < *most)) {
                rarest.insert((all, schedule.key.clone()));
                if rarest.len() > NAMED_MAX {
                    rarest.pop_last();
                }
            }
        }
    }

    fn add(&self, counts: &mut Counts, at: UnixMillis) {
        if let Some(step) = self.step(at) {
            counts[step] = counts[step].saturating_add(1);
        }
    }

    /// The place of an instant's step in the forecast.
    fn step(&self, at: UnixMillis) -> Option<usize> {
        let step = at.max(self.begin).0.saturating_sub(self.begin.0) / self.span.step;
        usize::try_from(step).ok().filter(|step| *step < self.span.steps)
    }

    /// The fires of a schedule's timing. `None` if only the next one is known: a fixed delay has no others, and
    /// a forecast has a limit.
    async fn fires(&mut self, schedule: &Firing) -> Option<Arc<Fires>> {
        let timing = &schedule.timing.definition.timing;
        if timing.fixed_delay.is_some() {
            return None;
        }
        let scope = if timing.calendars.is_empty() { ArcStr::new() } else { schedule.key.namespace.clone() };
        let key = (timing.declared.clone(), scope);
        if let Some(known) = self.known.get(&key) {
            return Some(known.clone());
        }
        self.is_partial |= self.budget.pay(QUESTIONS_PER_TIMING).is_err();
        if self.is_partial {
            return None;
        }
        let compiled = schedule.timing.compile()?;
        let end = self.begin.0 + self.span.step * self.span.steps as i64;
        let mut instants: Vec<(UnixMillis, Option<UnixMillis>)> = Vec::new();
        // One more, so that each has the one after it.
        loop {
            breathe().await;
            let after = instants.last().map_or(self.now.0 - 1, |(at, _)| at.0);
            let found = self.budget.next(&compiled, after).inspect_err(|_| self.is_partial = true).ok()?;
            let Some(at) = found.map(UnixMillis) else { break };
            if let Some((_, next)) = instants.last_mut() {
                *next = Some(at);
            }
            if at.0 >= end {
                break;
            }
            instants.push((at, None));
        }
        instants.retain(|(at, _)| compiled.frozen_by(at.0).is_none());
        let mut counts = [0; STEPS_MAX];
        instants.iter().for_each(|(at, _)| self.add(&mut counts, *at));
        let fires = Arc::new(Fires { instants, counts });
        self.remember(key, fires.clone());
        Some(fires)
    }

    fn remember(&mut self, key: (Bytes, ArcStr), fires: Arc<Fires>) {
        if self.known_instants >= KNOWN_INSTANTS_MAX {
            self.known.clear();
            self.known_instants = 0;
        }
        self.known_instants += INSTANTS_PER_TIMING + fires.instants.len();
        self.known.insert(key, fires);
    }

    fn answer(self) -> pb::FireForecast {
        let pool = |(pool, counts): (String, Counts)| pb::fire_forecast::Pool {
            pool,
            counts: counts[..self.span.steps].into(),
        };
        let step = |(many, rarest): &(u64, BTreeSet<(u32, ScheduleKey)>)| pb::fire_forecast::Names {
            schedules: rarest.iter().map(|(_, key)| names::schedule_name(key)).collect(),
            schedule_count: *many,
        };
        let pools = self.pools.into_iter().filter(|(_, counts)| counts.iter().any(|count| *count > 0));
        pb::FireForecast {
            from_time: Some(encode::timestamp(self.begin)),
            pools: pools.map(pool).collect(),
            partial: self.is_partial,
            step: Some(belfry_schedule::duration(Duration::from_millis(self.span.step.unsigned_abs()))),
            steps: self.names.iter().map(step).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Remembers so many different timings. Gives the most that were known at once.
    fn known_at_most(timings: usize, instants_of_each: usize) -> usize {
        let mut forecast = Forecast::from(UnixMillis(0), DAY);
        let instants = vec![(UnixMillis(0), None); instants_of_each];
        let fires = Arc::new(Fires { instants, counts: [0; STEPS_MAX] });
        let known = (0..timings).map(|number| {
            forecast.remember((number.to_string().into(), ArcStr::new()), fires.clone());
            forecast.known.len()
        });
        known.max().unwrap()
    }

    #[test]
    fn a_forecast_remembers_few_dense_timings_and_a_limited_number_of_sparse_ones() {
        assert_eq!(known_at_most(100, 86_400), 3);
        assert_eq!(known_at_most(100_000, 0), KNOWN_INSTANTS_MAX / INSTANTS_PER_TIMING);
    }
}
