//! The dispatcher's view of the ledger: the runs that may begin, their needs, and the limits of pools and
//! namespaces.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::definition::Settings;
use belfry_core::each::Taker;
use belfry_core::object::{ObjectKind, ObjectName};
use belfry_core::owner::Claim;
use belfry_core::run::Trigger;
use belfry_core::{Definition, Effect, Run, RunId, Schedule, State, UnixMillis};
use tokio::time::Instant;

use super::dispatch::{
    Class, Dispatch, Extras, Ledger, NamespaceLimits, Need, PoolLimits, Priority, Rate, ReadyRun,
};
use super::first_offers::FirstOffers;
use super::grants::Offered;
use super::rolling::Rolling;
use crate::freeze::Freeze;
use crate::timings::Timings;

/// A row made this long after its instant is recovery work. It goes after runs that are on time
/// and counts against the catch-up budget. Shorter delays come from a change of leader or a
/// slow disk, and cannot cause a flood.
const RECOVERY_AFTER: Duration = Duration::from_secs(60);

/// Needs in the cache. A full cache is cleared and fills up again on demand.
const NEEDS_MAX: usize = 1024;

/// Rows that a new leader searches for begins that still count towards a rate. The
/// search takes some milliseconds.
const RECENT_ROWS_MAX: usize = 16_384;

/// Returns true if a run of the timing counts against the catch-up budget.
pub fn is_recovery(run: &Run) -> bool {
    run.created_at.since(run.scheduled_at) >= RECOVERY_AFTER
}

/// A cache of the needs of runs. Equal needs share their texts, so that the dispatcher compares them quickly.
#[derive(Default)]
pub(super) struct Needs {
    known: HashMap<(String, String), Need>,
    no_extras: Arc<Extras>,
    first_offers: FirstOffers,
    /// The definition that was asked for last, and its need. Schedules that are due
    /// together often share one definition.
    last: Option<(Arc<Definition>, Need)>,
}

impl Needs {
    fn of(&mut self, definition: &Arc<Definition>, taker: Taker, claim: Option<Claim>) -> Need {
        if let Some((last, need)) = &self.last
            && Arc::ptr_eq(last, definition)
            && need.extras.taker == taker
            && need.extras.claim == claim
        {
            return need.clone();
        }
        let (target, Settings { pool, params, executor_labels, .. }) =
            (&definition.target, &*definition.settings);
        let selector = executor_labels.iter().map(|(key, value)| (key.into(), value.into())).collect();
        let need = self.intern(
            pool,
            &target.handler,
            Extras { selector, has_params: !params.is_empty(), taker, claim },
        );
        self.last.insert((definition.clone(), need)).1.clone()
    }

    /// The need of a run. Work that was handed on needs an executor that can follow it.
    fn of_run(
        &mut self,
        state: &State,
        run: &Run,
        definition: &Arc<Definition>,
        schedule: &Schedule,
    ) -> Need {
        let need = self.of(definition, schedule.taker(), state.claim(schedule, definition));
        match state.followed_at(run) {
            Some(_) => Need { handler: belfry_schedule::SIGNED_FOLLOW.into(), ..need },
            None => need,
        }
    }

    fn intern(&mut self, pool: &str, handler: &str, extras: Extras) -> Need {
        if extras != *self.no_extras {
            return Need { pool: pool.into(), handler: handler.into(), extras: Arc::new(extras) };
        }
        if self.known.len() >= NEEDS_MAX {
            self.known.clear();
        }
        self.known
            .entry((pool.to_owned(), handler.to_owned()))
            .or_insert_with(|| Need {
                pool: pool.into(),
                handler: handler.into(),
                extras: self.no_extras.clone(),
            })
            .clone()
    }
}

/// The ledger as the dispatcher reads it, under one lock.
pub(super) struct Ledgered<'a> {
    state: &'a State,
    timings: &'a Timings,
    now: UnixMillis,
    /// The runs that got no grant because a freeze holds them.
    frozen: RefCell<Vec<RunId>>,
    rolling: &'a RefCell<Rolling>,
}

impl<'a> Ledgered<'a> {
    pub(super) fn new(
        state: &'a State,
        timings: &'a Timings,
        now: UnixMillis,
        rolling: &'a RefCell<Rolling>,
    ) -> Self {
        Self { state, timings, now, frozen: RefCell::default(), rolling }
    }

    /// The runs that the dispatcher dropped because a freeze holds them.
    pub(super) fn into_frozen(self) -> Vec<RunId> {
        self.frozen.into_inner()
    }
}

impl<'a> Ledger for Ledgered<'a> {
    type Grant = Offered<'a>;

    fn may_begin(&self, id: RunId) -> bool {
        self.state.ready().contains(&id)
    }

    fn grant(&self, id: RunId) -> Option<(Offered<'a>, usize)> {
        if !self.may_begin(id) {
            return None;
        }
        let run = self.state.run(id)?;
        let schedule = self.state.schedule(run.schedule)?;
        if crate::freeze::holds(self.state, self.timings, run, self.now) {
            self.frozen.borrow_mut().push(id);
            return None;
        }
        if let Some(room) = self.state.room_in_group(schedule)
            && !self.rolling.borrow_mut().admits(self.state, schedule, run, room)
        {
            return None;
        }
        let offered = Offered::new(schedule, run);
        let bytes = offered.weight_bytes();
        Some((offered, bytes))
    }

    fn running_in_pool(&self, pool: &str) -> u32 {
        self.state.running_in_pool(pool)
    }

    fn running_in_namespace(&self, namespace: &str) -> u32 {
        self.state.running_in_namespace(namespace)
    }
}

/// The freeze that holds a run which could begin otherwise (FREEZE-2).
pub(super) fn freeze_of(state: &State, timings: &Timings, id: RunId, now: UnixMillis) -> Option<Freeze> {
    let run = state.run(id)?;
    if state.ready().contains(&id) { Freeze::holding(state, timings, run, now) } else { None }
}

/// Reports whether there is such a freeze. That costs less than finding its end.
pub(super) fn is_frozen(state: &State, timings: &Timings, id: RunId, now: UnixMillis) -> bool {
    state.ready().contains(&id)
        && state.run(id).is_some_and(|run| crate::freeze::holds(state, timings, run, now))
}

/// The effects that tell a new dispatcher of all declared pools and namespaces.
pub(super) fn all_limits(state: &State) -> Vec<Effect> {
    let objects = state.objects_from(&ObjectName::Pool("".into()));
    let effects = objects.map_while(|object| Effect::limit(&object.kind.name()?));
    effects.collect()
}

/// The limits of a pool. One that is not declared has none.
pub(super) fn pool_limits(state: &State, name: &str) -> PoolLimits {
    state.pool(name).map_or_else(PoolLimits::default, |pool| PoolLimits {
        slots: pool.slots,
        rate: pool.rate.map(|rate| Rate { per: rate.per, count: rate.count }),
        paused: pool.paused.is_some(),
    })
}

/// The limits of a namespace. One that is not declared has none.
pub(super) fn namespace_limits(state: &State, name: &str) -> NamespaceLimits {
    state.namespace(name).map_or_else(NamespaceLimits::default, |namespace| NamespaceLimits {
        weight: namespace.weight,
        max_running: namespace.running_max,
    })
}

/// Begins that still count towards the rate of their pool, oldest first, each with its age. The search covers
/// a limited number of rows, because the cluster waits for its new leader.
pub(super) fn recent_starts(state: &State, now: UnixMillis) -> Vec<(ArcStr, Duration)> {
    let pools = state.objects_from(&ObjectName::Pool("".into())).filter_map(|object| match &object.kind {
        ObjectKind::Pool(pool) => pool.rate.map(|rate| (pool.name.as_str(), rate.per)),
        _other => None,
    });
    let rates: HashMap<&str, Duration> = pools.collect();
    if rates.is_empty() {
        return Vec::new();
    }
    let rows = state.runs_before(RunId(u64::MAX)).take(RECENT_ROWS_MAX);
    let mut starts: Vec<_> = rows
        .filter_map(|run| {
            let ago = now.since(run.state.lease()?.begun_at);
            let pool = &state.schedule(run.schedule)?.definition_of(run.generation).pool;
            rates.get(pool.as_str()).is_some_and(|per| ago < *per).then(|| (ArcStr::from(pool.as_str()), ago))
        })
        .collect();
    starts.sort_by_key(|(_, ago)| Reverse(*ago));
    starts
}

/// A run in the form that the dispatcher takes. Returns `None` if it may not begin.
pub(super) fn ready_run(state: &State, now: UnixMillis, id: RunId, needs: &mut Needs) -> Option<ReadyRun> {
    if !state.ready().contains(&id) {
        return None;
    }
    let run = state.run(id)?;
    let schedule = state.schedule(run.schedule)?;
    let definition = schedule.definition_of(run.generation);
    let class = match run.trigger {
        _ if run.is_hastened() => Class::OnTime,
        Trigger::CatchUp if is_recovery(run) => Class::CatchUp,
        Trigger::Timer | Trigger::Manual | Trigger::CatchUp => Class::OnTime,
        // The timing does not wait for it. In a lower class it would starve beside a busy one.
        Trigger::Resume | Trigger::Repeat if state.waits_elsewhere(run) => Class::OnTime,
        Trigger::Backfill(_) | Trigger::Resume | Trigger::Repeat => Class::Backfill,
    };
    let next_try_at = state.blocked(id).map(|blocked| blocked.next_try_at);
    let need = needs.of_run(state, run, definition, schedule);
    let awaited_until = match need.extras.claim {
        Some(_) => None,
        None => needs.first_offers.awaited_until(state, schedule, definition),
    };
    let wait = run.not_before().max(next_try_at.max(awaited_until).unwrap_or_default()).since(now);
    Some(ReadyRun {
        id,
        need,
        namespace: schedule.key.namespace.clone(),
        class,
        priority: Priority::new(definition.priority.get()).unwrap_or_default(),
        since: state.queued_at(run),
        // Add a millisecond: the ledger refuses a begin that comes too early.
        not_before: (!wait.is_zero()).then(|| Instant::now() + wait + Duration::from_millis(1)),
    })
}

/// The ready runs that yield to on-time runs, and hold up their own schedules meanwhile.
pub(super) fn blockers(state: &State, dispatch: &Dispatch, ready: &[RunId]) -> Vec<RunId> {
    let blocks = |id: &RunId| {
        dispatch.is_outranked(*id) && state.run(*id).is_some_and(|run| state.holds_up_timing(run))
    };
    ready.iter().copied().filter(blocks).collect()
}

#[cfg(test)]
mod tests {
    use belfry_core::command::{Action, Command};
    use belfry_core::object::{Declared, Pool, Rate};

    use super::*;
    use crate::leader::expiry::tests::{NOW, running};

    #[test]
    fn rate_1_begins_under_the_former_leader_count_towards_the_rate() {
        let (mut state, run, _) = running();
        assert_eq!(recent_starts(&state, NOW), [], "no pool has a rate");
        let pool = state.schedule(state.run(run).unwrap().schedule).unwrap().definition.pool.clone();
        let rate = Some(Rate { count: 1, per: Duration::from_secs(60) });
        let name = ArcStr::from(pool.as_str());
        let declared =
            Pool { name: name.clone(), slots: None, rate, paused: None, description: String::new() };
        let action = Action::PutObject { declared: Declared::Pool(declared), expected: None };
        let at = belfry_core::LogPosition { term: 1, index: 99 };
        state.apply(at, Command { now: NOW, request: None, note: None, action }).outcome.unwrap();
        let begun_at = state.run(run).unwrap().state.lease().unwrap().begun_at;
        let after = |seconds| begun_at.plus(Duration::from_secs(seconds));
        assert_eq!(recent_starts(&state, after(59)), [(name, Duration::from_secs(59))]);
        assert_eq!(recent_starts(&state, after(60)), []);
    }

    #[test]
    fn a_new_leader_reads_the_limits_that_the_former_one_was_told_of() {
        let mut state = State::default();
        let mut apply = |action| {
            let at = belfry_core::LogPosition { term: 1, index: 1 };
            state.apply(at, Command { now: NOW, request: None, note: None, action }).effects
        };
        let put = |name: &str| {
            let description = String::new();
            let pool = Pool { name: name.into(), slots: Some(2), rate: None, paused: None, description };
            Action::PutObject { declared: Declared::Pool(pool), expected: None }
        };
        let told = apply(put("kept"));
        assert_eq!(told, [Effect::LimitPool("kept".into())]);
        apply(put("gone"));
        let delete = Action::DeleteObject { name: ObjectName::Pool("gone".into()), expected: None };
        assert_eq!(apply(delete), [Effect::LimitPool("gone".into())]);

        assert_eq!(all_limits(&state), told);
        assert_eq!(pool_limits(&state, "kept").slots, Some(2));
        assert_eq!(pool_limits(&state, "gone"), PoolLimits::default());
    }

    #[test]
    fn what_was_asked_for_last_is_not_the_need_of_another_definition() {
        let (state, run, _) = running();
        let schedule = state.run(run).and_then(|run| state.schedule(run.schedule));
        let one = schedule.expect("`running` made both").definition.clone();
        let with = |change: fn(&mut Definition)| {
            let mut other = Definition::clone(&one);
            change(&mut other);
            Arc::new(other)
        };
        let others = [
            with(|definition| definition.pool = "other".into()),
            with(|definition| definition.target.handler = "other".into()),
            with(|definition| definition.executor_labels = [("zone".into(), "b".into())].into()),
        ];
        let mut needs = Needs::default();
        let need = needs.of(&one, Taker::Any, None);
        assert_eq!(needs.of(&with(|_| ()), Taker::Any, None), need, "alike, and not the same");
        for host in ["web-1", "web-2"] {
            let taker = Taker::Named(host.into());
            assert_eq!(
                needs.of(&one, taker.clone(), None).extras.taker,
                taker,
                "items share their definition"
            );
        }
        for other in others {
            let (asked, afresh) =
                (needs.of(&other, Taker::Any, None), Needs::default().of(&other, Taker::Any, None));
            assert!(asked == afresh && asked != need);
            assert_eq!(needs.of(&one, Taker::Any, None), need);
        }
    }
}
