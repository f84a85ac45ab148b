//! Copies schedules into a state of their own, fires their missed instants, and counts the endings of the rows.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use belfry_core::command::{Fire, FireGroup, Freeze};
use belfry_core::definition::{MisfirePolicy, Settings};
use belfry_core::run::Ending;
use belfry_core::{
    Action, Definition, FEATURE_LEVEL, Outcome, Rejection, Revision, ScheduleId, ScheduleKey, UnixMillis,
};
use belfry_schedule::{Limits, Reader, Violations, after};
use belfry_sdk::pb;
use belfry_server::codec::definition::define;
use belfry_server::leader::is_recovery;
use belfry_timing::{HashSeed, Timing};
use serde::Serialize;

use super::Downtime;
use super::instants::{Bundle, Detail};
use super::recovery::Cluster;
use crate::commands::timings::{Timings, lacks_instants, scheduled};
use crate::exit::Failure;
use crate::text;

/// Most rows of chains and items, which multiply: about a gigabyte. The misfire policy bounds those of any other schedule.
const ROWS_MAX: usize = 5_000_000;
/// The instant after the missed ones, in the year 9999. Without one a schedule would be completed.
const NEVER: UnixMillis = UnixMillis(253_370_764_800_000);

/// An outage of some schedules.
pub(super) struct Outage {
    pub(super) cluster: Cluster,
    span: Downtime,
    /// The names of the schedules that others wait for.
    upstream: BTreeSet<String>,
    declared: BTreeMap<ScheduleId, Declared>,
    /// The real uids of schedules and items whose runs are spread. The offsets follow from them.
    uids: HashMap<ScheduleId, String>,
    /// By namespace, timing and detail, which many schedules share.
    bundles: HashMap<(String, String, Detail), Rc<[Bundle]>>,
    /// The rows of chains and items.
    rows: usize,
}

/// A declared schedule. Its items have the same instants.
struct Declared {
    name: String,
    is_selected: bool,
    /// `None` without instants of its own.
    timing: Option<Timing>,
    spread_ms: i64,
    bundles: Rc<[Bundle]>,
}

/// The result of a simulated outage.
#[derive(Default)]
pub(super) struct Simulated {
    pub(super) affected: Vec<Affected>,
    /// Starts of recovery in each minute after the cluster is back, up to the last one with any.
    pub(super) starts: Vec<u64>,
    /// The last start of recovery, after the cluster is back.
    pub(super) last_start: Option<Duration>,
}

/// A selected schedule that misses instants.
pub(super) struct Affected {
    pub(super) name: String,
    pub(super) pool: String,
    pub(super) misfire: MisfirePolicy,
    pub(super) fate: InstantCounts,
}

/// The result for the instants of one or several schedules. Each item counts by itself.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct InstantCounts {
    pub(super) schedules: u64,
    pub(super) missed: u64,
    /// Instants that run. Of these, `on_time` are no recovery.
    pub(super) run: u64,
    pub(super) on_time: u64,
    pub(super) merged: u64,
    pub(super) skipped: u64,
    pub(super) expired: u64,
    /// Instants that wait for work which another schedule has skipped.
    #[serde(skip_serializing_if = "super::report::is_zero")]
    pub(super) waiting: u64,
}

impl Outage {
    pub(super) fn new(span: Downtime, upstream: BTreeSet<String>) -> Self {
        Self {
            cluster: Cluster::new(UnixMillis(span.from - 1)),
            span,
            upstream,
            declared: BTreeMap::new(),
            uids: HashMap::new(),
            bundles: HashMap::new(),
            rows: 0,
        }
    }

    /// Creates a schedule right before the outage. The schedules that it names must be there.
    pub(super) fn add(
        &mut self,
        schedule: &pb::Schedule,
        items: &[&pb::Schedule],
        is_selected: bool,
        timings: &mut Timings,
    ) -> Result<(), Failure> {
        let definition = definition(schedule, items).map_err(|failure| failure.about(&schedule.name))?;
        let members = if items.is_empty() { &[schedule] } else { items };
        let timing = if lacks_instants(schedule) || is_completed(schedule) {
            None
        } else {
            Some(timings.compile(schedule)?)
        };
        let bundles = match &timing {
            Some(timing) => self.bundles_of(schedule, members, timing, definition.policies.misfire),
            None => self.delayed(schedule),
        };
        let next_fire_at = Some(bundles.first().map_or(NEVER, |first| UnixMillis(first.at)));
        let refused = |rejection: Rejection| Failure::usage(rejection.to_string());
        let creation = Action::CreateSchedule {
            key: key(schedule),
            uid: schedule.uid.as_str().into(),
            definition,
            previous: None,
            next_fire_at,
            calendars: Revision::default(),
            pause: None,
        };
        let Outcome::Schedule(created) = self.cluster.try_apply(creation).map_err(refused)? else {
            unreachable!("a creation answers with its schedule")
        };
        // A downstream schedule without a timing takes its instants from the head of its chain.
        let head = self.declared.get(&self.cluster.state.timed_by(&created).id);
        let bundles = head.map_or(bundles, |head| head.bundles.clone());
        if !items.is_empty() || self.is_linked(schedule) {
            self.rows += bundles.len() * members.len();
        }
        let spread_ms = timings.spread_of(schedule);
        self.declared.insert(
            created.id,
            Declared { name: schedule.name.clone(), is_selected, timing, spread_ms, bundles },
        );
        for member in members {
            if spread_ms > 0
                && let Some(copy) = self.cluster.state.schedule_named(&key(member))
            {
                self.uids.insert(copy.id, member.uid.clone());
            }
            let until = pause_end(member).map(UnixMillis);
            if member.pause.is_some() && until.is_none_or(|until| until > self.cluster.now) {
                self.cluster.apply(Action::PauseSchedule {
                    key: key(member),
                    expected: None,
                    reason: String::new(),
                    actor: String::new(),
                    until,
                    kind: None,
                });
            }
        }
        Ok(())
    }

    fn is_linked(&self, schedule: &pb::Schedule) -> bool {
        !schedule.after.is_empty() || self.upstream.contains(&schedule.name)
    }

    fn bundles_of(
        &mut self,
        schedule: &pb::Schedule,
        members: &[&pb::Schedule],
        timing: &Timing,
        misfire: MisfirePolicy,
    ) -> Rc<[Bundle]> {
        let detail = if !self.is_linked(schedule) {
            Detail::of(misfire, members.iter().copied().filter_map(pause_end).collect())
        } else {
            Detail::FULL
        };
        // Names of calendars are valid only within their namespace.
        let has_calendars = schedule.timing.as_ref().is_some_and(|timing| !timing.calendars.is_empty());
        let scope = if has_calendars { text::namespace_of(&schedule.name) } else { "" };
        let known = self.bundles.entry((scope.to_owned(), timing.canonical().to_owned(), detail));
        known.or_insert_with_key(|(.., detail)| detail.bundles(timing, self.span).into()).clone()
    }

    /// A fixed delay counts from the end of a run, so at most its next instant is missed.
    fn delayed(&self, schedule: &pb::Schedule) -> Rc<[Bundle]> {
        match schedule.status.as_ref().and_then(|status| status.next_times.first()).map(text::millis) {
            Some(at) if (self.span.from..self.span.until).contains(&at) => [Bundle { at, count: 1 }].into(),
            _ => Rc::default(),
        }
    }

    /// Refuses a simulation that would take too much memory.
    pub(super) fn check_size(&self) -> Result<(), Failure> {
        if self.rows > ROWS_MAX {
            return Err(Failure::usage(format!(
                "this outage needs more than {ROWS_MAX} simulated runs: choose fewer schedules with -l or -N, or a shorter --outage"
            )));
        }
        Ok(())
    }

    /// Ends the outage, and fires the missed instants in their order.
    pub(super) fn fire(&mut self) {
        let now = UnixMillis(self.span.until);
        self.cluster.now = now;
        while let Some(group) = self.next_fires() {
            let fired = self.cluster.apply(Action::Fire(vec![group]));
            assert!(matches!(fired, Outcome::Fired(tally) if tally.refused == 0), "each fire is taken");
        }
        let ended = self.cluster.state.pause_ends().take_while(|(end, _)| *end <= now);
        let ended = ended.map(|(_, id)| id).collect();
        self.cluster.apply(Action::EndPauses(ended));
    }

    fn next_fires(&self) -> Option<FireGroup> {
        let due = self.cluster.state.due();
        let (nominal_at, _) = due.until(self.cluster.now).next()?;
        let fires = due.until(nominal_at).map(|(at, id)| self.fire_of(id, at.0)).collect();
        Some(FireGroup { nominal_at, fires })
    }

    fn fire_of(&self, id: ScheduleId, at: i64) -> Fire {
        let state = &self.cluster.state;
        let declared = &self.declared[&state.declared(id)];
        let next = declared.bundle_from(at + 1).map_or(NEVER, |next| UnixMillis(next.at));
        let mut fire = Fire::new(id, state.schedule(id).expect("it is due").generation, Some(next));
        let Some(timing) = &declared.timing else { return fire };
        if timing.frozen_by(at).is_some() {
            fire.freeze = Freeze::Frozen;
        }
        if let Some(uid) = self.uids.get(&id) {
            fire.spread_for =
                Duration::from_millis(scheduled(uid, timing, declared.spread_ms, at).abs_diff(at));
        }
        fire
    }

    /// Counts the rows of the selected schedules (SIM-1).
    pub(super) fn count(&self) -> Simulated {
        let state = &self.cluster.state;
        let mut simulated = Simulated::default();
        for (id, declared) in self.declared.iter().filter(|(_, declared)| declared.is_selected) {
            let schedule = state.schedule(*id).expect("no copy is deleted");
            let mut fate = InstantCounts { schedules: 1, ..InstantCounts::default() };
            for run in state.items_under(schedule).chain([schedule]).flat_map(|it| state.rows(it.id)) {
                let count = declared.bundle_from(run.nominal_at.0).map_or(1, |bundle| bundle.count);
                fate.note(run.state.ending(), count);
                match run.state.lease() {
                    Some(lease) if is_recovery(run) => {
                        simulated.note_start(lease.begun_at.since(UnixMillis(self.span.until)))
                    }
                    Some(_) => fate.on_time += 1,
                    None => {}
                }
            }
            if fate.missed > 0 {
                let Settings { pool, policies, .. } = &*schedule.definition.settings;
                simulated.affected.push(Affected {
                    name: declared.name.clone(),
                    pool: pool.clone(),
                    misfire: policies.misfire,
                    fate,
                });
            }
        }
        simulated
    }
}

impl Declared {
    fn bundle_from(&self, at: i64) -> Option<&Bundle> {
        self.bundles.get(self.bundles.partition_point(|bundle| bundle.at < at))
    }
}

impl Simulated {
    fn note_start(&mut self, after: Duration) {
        let minute = usize::try_from(after.as_secs() / 60).expect("a recovery has a limit");
        if self.starts.len() <= minute {
            self.starts.resize(minute + 1, 0);
        }
        self.starts[minute] += 1;
        self.last_start = self.last_start.max(Some(after));
    }
}

impl InstantCounts {
    fn note(&mut self, ending: Option<Ending>, count: u64) {
        self.missed += count;
        match ending {
            Some(Ending::Succeeded | Ending::Failed(_) | Ending::TimedOut | Ending::Unknown(_)) => {
                self.run += count
            }
            Some(Ending::Merged { .. }) => self.merged += count,
            Some(Ending::Skipped(_) | Ending::Cancelled(_)) => self.skipped += count,
            Some(Ending::Expired) => self.expired += count,
            None => self.waiting += count,
        }
    }

    pub(super) fn add(&mut self, other: InstantCounts) {
        self.schedules += other.schedules;
        self.missed += other.missed;
        self.run += other.run;
        self.on_time += other.on_time;
        self.merged += other.merged;
        self.skipped += other.skipped;
        self.expired += other.expired;
        self.waiting += other.waiting;
    }
}

/// The definition of a copy. Any timing and target will do: it is told its instants, and runs nothing.
fn definition(schedule: &pb::Schedule, items: &[&pb::Schedule]) -> Result<Arc<Definition>, Failure> {
    let handler = pb::HandlerTarget { handler: "simulated".to_owned(), ..Default::default() };
    let begun = schedule.status.as_ref().map_or(0, |status| status.begun_count);
    let mut copy = pb::Schedule {
        timing: None,
        target: Some(pb::Target { target: Some(pb::target::Target::Handler(handler)) }),
        params: Vec::new(),
        labels: BTreeMap::new(),
        description: String::new(),
        max_runs: schedule.max_runs.saturating_sub(begun),
        completion_action: pb::CompletionAction::Keep.into(),
        ..schedule.clone()
    };
    if after::timing_upstream(schedule).is_none() || is_completed(schedule) {
        let hourly =
            pb::Interval { every: Some(text::proto_duration(Duration::from_secs(3600))), phase: None };
        let include = vec![pb::Rule { rule: Some(pb::rule::Rule::Interval(hourly)) }];
        copy.timing = Some(pb::Timing { include, ..Default::default() });
    }
    let reader = Reader {
        limits: Limits::UNKNOWN,
        seed: HashSeed::new("", ""),
        now: None,
        stored: &pb::Schedule::default(),
    };
    let mut found = Violations::default();
    let mut copy = reader.schedule(copy, &mut found);
    found.check()?;
    if let Some(each) = &mut copy.each
        && !items.is_empty()
    {
        // A roster becomes the list of its present executors.
        each.executors = false;
        each.items = items.iter().filter_map(|item| Some(key(item).item()?.to_owned())).collect();
    }
    Ok(define(copy, FEATURE_LEVEL).expect("this release knows its own fields"))
}

fn key(schedule: &pb::Schedule) -> ScheduleKey {
    ScheduleKey::new(text::namespace_of(&schedule.name), text::short_name(&schedule.name))
}

fn is_completed(schedule: &pb::Schedule) -> bool {
    schedule.state() == pb::schedule::State::Completed
}

fn pause_end(schedule: &pb::Schedule) -> Option<i64> {
    schedule.pause.as_ref()?.until.as_ref().map(text::millis)
}
