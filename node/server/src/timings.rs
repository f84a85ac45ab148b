//! Evaluates the timings of stored schedules. `belfry_schedule` compiles them.
//!
//! Compiled timings are shared: ten thousand schedules of `* * * * *` have one. A timing with calendars is
//! compiled for the current version of each ([`Calendars`]).

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::Hash;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use belfry_core::definition::Timing;
use belfry_core::object::{Object, ObjectKind, ObjectName};
use belfry_core::{DrawnId, ObjectId, Revision, Schedule, ScheduleKey, State, UnixMillis};
use belfry_timing::{Budget, Calendar, Occurrences, TimeZone};
use bytes::Bytes;
use thiserror::Error;

use crate::codec::{definition, normal};

/// Limits on cached timings, and on the memory of their calendars' instants. A full cache is emptied.
const COMPILED_MAX: usize = 65_536;
const COVERAGE_BYTES_MAX: usize = 128 << 20;
/// Cached calendars from which on the deleted ones are looked for.
const SWEEP_FROM: usize = 64;

/// A compiled timing, which computes instants. It is cheap to clone.
pub type CompiledTiming = belfry_timing::Timing;

/// This build cannot evaluate a timing that another build accepted.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[error("cannot evaluate the timing: {0}")]
pub struct TimingFault(String);

impl TimingFault {
    fn new(why: impl std::fmt::Display) -> Self {
        Self(why.to_string())
    }
}

/// The calendars of a timing, each in its current version.
#[derive(Clone, Default, Debug)]
pub struct Calendars {
    used: Vec<(Version, Arc<LazyCalendar>)>,
    changed_at: UnixMillis,
    /// True if some are assumed. Timings compiled with them are not cached.
    has_assumed: bool,
}

/// Calendars that a request assumes to be stored.
pub type Assumed = BTreeMap<ScheduleKey, Arc<Calendar>>;

/// A calendar that is read when it is first needed, and so not under the lock of the state.
#[derive(Debug)]
struct LazyCalendar {
    declared: Option<belfry_core::object::Calendar>,
    read: OnceLock<Result<Arc<Calendar>, TimingFault>>,
}

impl LazyCalendar {
    fn get(&self) -> Result<Arc<Calendar>, TimingFault> {
        let read = || {
            let declared =
                self.declared.as_ref().ok_or_else(|| TimingFault::new("the object is not a calendar"))?;
            belfry_schedule::calendar(&normal::calendar(declared)).map(Arc::new).map_err(TimingFault::new)
        };
        self.read.get_or_init(read).clone()
    }
}

/// The current version of each stored calendar that was used.
#[derive(Default, Debug)]
struct KnownCalendars {
    by_id: HashMap<ObjectId, (Revision, Arc<LazyCalendar>)>,
    sweep_at: usize,
}

impl KnownCalendars {
    fn get(&mut self, state: &State, object: &Object) -> Arc<LazyCalendar> {
        if let Some((_, known)) =
            self.by_id.get(&object.id).filter(|(revision, _)| *revision == object.revision)
        {
            return known.clone();
        }
        if self.by_id.len() >= self.sweep_at.max(SWEEP_FROM) {
            self.by_id.retain(|id, (_, known)| {
                let stored = known
                    .declared
                    .as_ref()
                    .and_then(|it| state.object(&ObjectName::Calendar(it.key.clone())));
                stored.is_some_and(|stored| stored.id == *id)
            });
            self.sweep_at = 2 * self.by_id.len();
        }
        let declared = match &object.kind {
            ObjectKind::Calendar(declared) => Some(declared.clone()),
            _other => None,
        };
        let unread = Arc::new(LazyCalendar { declared, read: OnceLock::new() });
        self.by_id.insert(object.id, (object.revision, unread.clone()));
        unread
    }
}

/// Timings with calendars, and the coverages that they keep in memory.
#[derive(Default, Debug)]
struct WithCalendars {
    compiled: HashMap<(Bytes, Vec<Version>), CompiledTiming>,
    coverages: HashSet<(Version, String)>,
    bytes: usize,
}

/// A calendar, and the revision of its last change.
type Version = (ObjectId, Revision);

impl Calendars {
    /// Returns the revision of the last change to any of them; 0 without calendars.
    pub fn revision(&self) -> Revision {
        self.used.iter().map(|((_, revision), _)| *revision).max().unwrap_or_default()
    }

    /// Returns the time of the last change. Instants up to then follow the former versions.
    pub fn changed_at(&self) -> UnixMillis {
        self.changed_at
    }

    /// Returns true if a calendar that the timing excludes was changed after a revision. Only those move instants.
    pub fn has_new_holidays(&self, timing: &Timing, since: Revision) -> bool {
        let uses = definition::declared_timing(timing).calendars;
        self.used.iter().zip(uses).any(|(((_, revision), _), used)| {
            *revision > since && used.mode() == belfry_proto::v1::calendar_use::Mode::Exclude
        })
    }

    /// Returns true if the timing uses no calendars.
    pub fn is_empty(&self) -> bool {
        self.used.is_empty()
    }

    /// Returns the number of those that were not read yet. Reading one takes up to some milliseconds.
    pub fn unread(&self) -> usize {
        self.used.iter().filter(|(_, calendar)| calendar.read.get().is_none()).count()
    }

    /// Reads them, in the order of the timing.
    pub fn read(&self) -> Result<Vec<Arc<Calendar>>, TimingFault> {
        self.used.iter().map(|(_, calendar)| calendar.get()).collect()
    }

    fn versions(&self) -> Vec<Version> {
        self.used.iter().map(|(version, _)| *version).collect()
    }
}

/// Compiled timings and calendars, shared by the parts of a node.
#[derive(Clone, Default, Debug)]
pub struct Timings {
    /// By the declaration of the timing.
    compiled: Kept<Bytes, CompiledTiming>,
    with_calendars: Arc<Mutex<WithCalendars>>,
    calendars: Arc<Mutex<KnownCalendars>>,
}

/// A shared cache.
type Kept<K, V> = Arc<Mutex<HashMap<K, V>>>;

impl Timings {
    /// Compiles a stored timing, or takes it from the cache.
    pub fn compile(&self, timing: &Timing, calendars: &Calendars) -> Result<CompiledTiming, TimingFault> {
        let fresh = || Self::compile_once(timing, calendars);
        if calendars.has_assumed {
            return fresh();
        }
        let declared = &timing.declared;
        // A copy: the declaration around it has the payload, too.
        let own = |declared: &Bytes| Bytes::copy_from_slice(declared);
        if calendars.is_empty() {
            let known = self.compiled.lock().unwrap_or_else(PoisonError::into_inner).get(declared).cloned();
            return known.map_or_else(|| remember(&self.compiled, own(declared), COMPILED_MAX, fresh), Ok);
        }
        if let Some(known) = self.compile_quickly(timing, calendars)? {
            return Ok(known);
        }
        let compiled = fresh()?;
        let zone = compiled.time_zone().cloned().unwrap_or_else(TimeZone::utc);
        let read = calendars.versions().into_iter().zip(calendars.read()?);
        let coverages: Vec<_> = read
            .map(|(version, it)| {
                ((version, it.zone().unwrap_or(&zone).name().to_owned()), it.coverage(&zone).bytes())
            })
            .collect();
        let mut kept = self.with_calendars.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.compiled.len() >= COMPILED_MAX || kept.bytes >= COVERAGE_BYTES_MAX {
            *kept = WithCalendars::default();
        }
        for (coverage, bytes) in coverages {
            if kept.coverages.insert(coverage) {
                kept.bytes += bytes;
            }
        }
        kept.compiled.insert((own(declared), calendars.versions()), compiled.clone());
        Ok(compiled)
    }

    /// Compiles a timing unless that may take long: the days of calendars are resolved for 130 years.
    pub fn compile_quickly(
        &self,
        timing: &Timing,
        calendars: &Calendars,
    ) -> Result<Option<CompiledTiming>, TimingFault> {
        if calendars.is_empty() {
            return self.compile(timing, calendars).map(Some);
        }
        let key = (timing.declared.clone(), calendars.versions());
        Ok(self.with_calendars.lock().unwrap_or_else(PoisonError::into_inner).compiled.get(&key).cloned())
    }

    /// Compiles a timing that is not stored, without a place in the cache.
    pub fn compile_once(timing: &Timing, calendars: &Calendars) -> Result<CompiledTiming, TimingFault> {
        let used = calendars.read()?;
        belfry_schedule::compile(&definition::declared_timing(timing), &used).map_err(|found| {
            // One unreadable field is enough to find the rest. The count alone names none.
            TimingFault::new(found.all().first().expect("a refusal has a violation"))
        })
    }

    /// Reads the calendars of a timing from the state.
    pub fn calendars(
        &self,
        state: &State,
        namespace: &str,
        timing: &Timing,
    ) -> Result<Calendars, TimingFault> {
        self.calendars_assuming(state, namespace, timing, &Assumed::new())
    }

    /// Reads the calendars of a timing. Those in `assumed` replace the stored ones.
    pub fn calendars_assuming(
        &self,
        state: &State,
        namespace: &str,
        timing: &Timing,
        assumed: &Assumed,
    ) -> Result<Calendars, TimingFault> {
        let mut found = Calendars::default();
        for calendar in &timing.calendars {
            let key = ScheduleKey::new(namespace, calendar.as_str());
            if let Some(calendar) = assumed.get(&key) {
                found.has_assumed = true;
                let read = OnceLock::from(Ok(calendar.clone()));
                found.used.push((Version::default(), Arc::new(LazyCalendar { declared: None, read })));
                continue;
            }
            let name = ObjectName::Calendar(key);
            let object =
                state.object(&name).ok_or_else(|| TimingFault::new(format!("there is no {name}")))?;
            let version = (object.id, object.revision);
            let calendar = self.calendars.lock().unwrap_or_else(PoisonError::into_inner).get(state, object);
            found.changed_at = found.changed_at.max(object.updated_at);
            found.used.push((version, calendar));
        }
        Ok(found)
    }

    /// Computes the first instant of a new timing. A fixed delay counts from `after`.
    pub fn first(
        &self,
        timing: &Timing,
        calendars: &Calendars,
        after: UnixMillis,
    ) -> Result<Option<UnixMillis>, TimingFault> {
        match timing.fixed_delay {
            Some(delay) => {
                let first = after.max(timing.start_at.unwrap_or(after)).plus(delay);
                Ok(timing.end_at.is_none_or(|end| first < end).then_some(first))
            }
            None => self.next(timing, calendars, after),
        }
    }

    /// Computes the first instant strictly after `after`. `None` for a fixed delay: the state machine counts
    /// that from the end of a run.
    pub fn next(
        &self,
        timing: &Timing,
        calendars: &Calendars,
        after: UnixMillis,
    ) -> Result<Option<UnixMillis>, TimingFault> {
        if timing.fixed_delay.is_some() {
            return Ok(None);
        }
        Ok(self.compile(timing, calendars)?.next(after.0).map(UnixMillis))
    }

    /// Computes the first instant strictly after `after` whose occurrence has had no row.
    pub fn next_open(
        &self,
        (timing, calendars): (&Timing, &Calendars),
        occurrences: &Occurrences,
        after: UnixMillis,
    ) -> Result<Option<UnixMillis>, TimingFault> {
        let next = occurrences.next(&self.compile(timing, calendars)?, after.0, &mut Budget::new(u32::MAX));
        Ok(next.map_err(TimingFault::new)?.map(UnixMillis))
    }

    /// Computes the last instant strictly before `before`.
    pub fn previous(
        &self,
        timing: &Timing,
        calendars: &Calendars,
        before: UnixMillis,
    ) -> Result<Option<UnixMillis>, TimingFault> {
        if timing.fixed_delay.is_some() {
            return Ok(None);
        }
        Ok(self.compile(timing, calendars)?.previous(before.0).map(UnixMillis))
    }
}

/// Reads the occurrences of a schedule that have passed, for its timing or for a new one.
pub fn occurrences(schedule: &Schedule, timing: &Timing) -> Occurrences {
    let stored = stored_occurrences(schedule, timing);
    // SLIP-5: an occurrence that an edit has left out stays so, wherever a holiday moves it. Another timing may use its day.
    let leaves_out = schedule.rare().second_instant.is_some() && *timing == schedule.definition.timing;
    if leaves_out { stored.all_done() } else { stored }
}

/// The [`occurrences`] without the one that an edit has left out.
pub fn stored_occurrences(schedule: &Schedule, timing: &Timing) -> Occurrences {
    Occurrences::decode(schedule.unmoved_rows(timing).as_ref().unwrap_or(&schedule.rare().occurrences))
}

/// Computes the delay between the nominal and the scheduled time of a run. It is stable for a schedule, and
/// ends before the next instant.
pub fn spread_for(
    uid: &DrawnId,
    window: Duration,
    nominal_at: UnixMillis,
    next: Option<UnixMillis>,
) -> Duration {
    let window = i64::try_from(window.as_millis()).unwrap_or(i64::MAX);
    let gap = next.map(|next| next.0.saturating_sub(nominal_at.0));
    let offset = uid.with_text(|uid| belfry_timing::spread_offset_millis(uid, window, gap));
    Duration::from_millis(u64::try_from(offset).unwrap_or(0))
}

/// Creates a value and caches it. Concurrent callers can create it twice.
fn remember<K: Hash + Eq, V: Clone>(
    kept: &Mutex<HashMap<K, V>>,
    key: K,
    max: usize,
    fresh: impl FnOnce() -> Result<V, TimingFault>,
) -> Result<V, TimingFault> {
    let fresh = fresh()?;
    let mut kept = kept.lock().unwrap_or_else(PoisonError::into_inner);
    if kept.len() >= max {
        kept.clear();
    }
    kept.insert(key, fresh.clone());
    Ok(fresh)
}

#[cfg(test)]
mod tests {
    use belfry_proto::v1 as pb;

    use super::*;
    use crate::codec::testing::definition;

    #[test]
    fn calendars_are_read_when_they_are_needed_and_only_their_current_version_is_kept() {
        let (mut state, timings) = (State::default(), Timings::default());
        let mut timing = Timing::of(Vec::new());
        timing.calendars = vec!["closed".into()];
        for index in 1..=3 {
            let given = pb::Calendar { days: vec![format!("*-01-0{index}")], ..Default::default() };
            let declared = normal::read_calendar(ScheduleKey::new("n", "closed"), given);
            let declared = belfry_core::object::Declared::Calendar(declared);
            let action = belfry_core::Action::PutObject { declared, expected: None };
            let command = belfry_core::Command { now: UnixMillis(0), request: None, note: None, action };
            state.apply(belfry_core::LogPosition { term: 1, index }, command).outcome.unwrap();
            let calendars = || timings.calendars(&state, "n", &timing).unwrap();
            assert_eq!(
                (calendars().unread(), calendars().read().unwrap().len(), calendars().unread()),
                (1, 1, 0)
            );
        }
        assert_eq!(timings.calendars.lock().unwrap().by_id.len(), 1);
    }

    #[test]
    fn a_fault_names_the_first_field_that_this_build_cannot_read() {
        let weekdays = ["8", "0"].map(|day| pb::Weekday { day: day.into(), nth: 0 }).into();
        let rule = pb::CalendarRule { weekdays, times: vec!["25:00".into()], ..Default::default() };
        let timing = &definition(vec![pb::rule::Rule::Calendar(rule)]).timing;
        let fault = Timings::default().compile(timing, &Calendars::default()).unwrap_err();
        assert_eq!(
            fault.to_string(),
            "cannot evaluate the timing: schedule.timing.include[0].calendar.weekdays: `8` is not a day: write MON, TUE, WED, THU, FRI, SAT or SUN"
        );
    }
}
