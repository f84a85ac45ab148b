//! `GetAttention`: what needs a person now, by cause. [`inquiry`](crate::inquiry) gathers the facts.

use std::collections::BTreeSet;

use belfry_core::account::Right;
use belfry_core::{Schedule, ScheduleId, ScheduleKey, State, UnixMillis};
use belfry_diagnosis::now::{self, Facts};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_schedule::selector::Selector;

use super::runs::Scope;
use super::{Api, Freshness, encode, report};
use crate::access::{Caller, Permit};
use crate::errors::ApiError;
use crate::inquiry::{Question, STEPS_PER_SLICE};
use crate::names::{self, NameError};
use crate::shares::pace::breathe;

/// Schedules that an answer lists as firing next.
const UPCOMING_MAX: usize = 5;

impl Api {
    pub(super) async fn attention(
        &self,
        caller: &Caller,
        request: pb::GetAttentionRequest,
        freshness: Freshness,
    ) -> Result<pb::Attention, ApiError> {
        let mut found = Violations::default();
        let scope = found.take("parent", parse(&request.parent, self.name_max()));
        let selector = found.take("selector", Selector::parse(&request.selector)).unwrap_or_default();
        let scope = found.or(scope)?;
        self.barrier(&permit(caller, &scope)?, freshness).await?;
        let _turn = self.0.long_reads.turn(caller.party()).await;
        let scope = self.0.replica.read(|state| scope.by_present_name(state));
        let namespace = match &scope {
            Scope::Namespace(namespace) => Some(&**namespace),
            Scope::Schedule(_) | Scope::Everything => None,
        };
        let is_about = |schedule: &Schedule| {
            is_about(caller, &scope, schedule) && selector.fits(&schedule.definition.labels)
        };
        let inquiry = &self.0.inquiry;
        let question =
            Question { namespaces: namespaces(caller, &scope), is_about: &is_about, now: self.0.clock.now() };

        let mut unwatched = String::new();
        let mut facts = if let Scope::Schedule(key) = &scope {
            let ids = self.0.replica.read(|state| with_items(state, key));
            let ids = ids.ok_or(ApiError::ScheduleNotFound { name: request.parent })?;
            self.facts(&question, ids, freshness).of_one_schedule()
        } else {
            let suspects = self.0.stop.run_until_cancelled(inquiry.candidates(&question)).await;
            let mut facts = self.facts(&question, suspects.ok_or(ApiError::NodeStopping)?, freshness);
            facts.omits_healthy = inquiry.omits_healthy();
            if selector.is_empty() {
                facts.channels = inquiry.failing_channels(namespace, |namespace| caller.sees(namespace));
                // An archive of all namespaces holds the rows of each.
                facts.archives = inquiry.late_archives(facts.now, |it| match it {
                    belfry_core::archive::ALL_NAMESPACES => caller.may_on(Right::View, None).is_ok(),
                    it => namespace.is_none_or(|asked| asked == it) && caller.sees(it),
                });
                let is_asked = |it: &str| namespace.is_none_or(|asked| asked == it) && caller.sees(it);
                facts.calendars = inquiry.ending_calendars(is_asked);
                facts.sets = inquiry.stranded_sets(facts.now, is_asked);
                facts.hosts = inquiry.unsafe_hosts(&facts, is_asked);
                (facts.unmatched, unwatched) =
                    inquiry.unmatched(&question, &facts, caller.administers().is_ok());
            }
            if caller.administers().is_ok() {
                facts.tokens = inquiry.last_tokens();
            }
            facts
        };
        let is_narrowed = !selector.is_empty() || matches!(scope, Scope::Schedule(_));
        if is_narrowed {
            inquiry.add_upstream(&question, &mut facts);
        }
        let attention = now::attention(&facts);
        let (schedule_count, next) = self.0.replica.read(|state| {
            // A count by a selector would have to look at each schedule.
            (
                if selector.is_empty() { count(state, caller, &scope) } else { 0 },
                next_instants(state, &question),
            )
        });
        let upcoming = next.iter().map(|(at, key)| pb::ScheduleTime {
            schedule: names::schedule_name(&key.declared()),
            time: Some(encode::timestamp(*at)),
        });
        Ok(pb::Attention {
            schedule_count,
            next_time: next.first().map(|(at, _)| encode::timestamp(*at)),
            next_schedule: next.first().map(|(_, key)| names::schedule_name(key)).unwrap_or_default(),
            upcoming: upcoming.collect(),
            unwatched,
            next_deadline: if is_narrowed { None } else { inquiry.next_deadline(&question) },
            ..attention
        })
    }

    /// Fills in the health of schedules that the caller may view.
    ///
    /// The facts about an item take over a kilobyte, and a page may stand for all items of a cluster. So it is judged in parts.
    pub(super) async fn add_health(&self, schedules: Vec<&mut pb::Schedule>, freshness: Freshness) {
        let mut rest = schedules.into_iter();
        while rest.len() > 0 {
            breathe().await;
            let (mut part, mut ids, mut namespaces) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
            while ids.len() < STEPS_PER_SLICE
                && let Some(schedule) = rest.next()
            {
                let mut next = now::NextRun::default();
                if let Ok(key) = names::parse_schedule(&schedule.name, usize::MAX) {
                    self.0.replica.read(|state| {
                        ids.extend(with_items(state, &key).unwrap_or_default());
                        if let Some(stored) = state.schedule_named(&key) {
                            next = now::NextRun::of(state, stored, self.0.clock.now());
                        }
                    });
                    namespaces.insert(key.namespace.to_string());
                }
                part.push((schedule, next));
            }
            let is_about = |schedule: &Schedule| ids.contains(&schedule.id);
            let question =
                Question { namespaces: Some(namespaces), is_about: &is_about, now: self.0.clock.now() };
            now::add_health(&self.facts(&question, ids.clone(), freshness).of_one_schedule(), part);
        }
    }

    /// The facts about one schedule, which may be deleted.
    pub(super) fn facts_of(&self, caller: &Caller, key: &ScheduleKey, freshness: Freshness) -> Facts {
        let scope = self.0.replica.read(|state| Scope::Schedule(key.clone()).by_present_name(state));
        let ids = self.0.replica.read(|state| with_items(state, key));
        let is_about = |schedule: &Schedule| is_about(caller, &scope, schedule);
        let question =
            Question { namespaces: namespaces(caller, &scope), is_about: &is_about, now: self.0.clock.now() };
        self.facts(&question, ids.unwrap_or_default(), freshness).of_one_schedule()
    }

    fn facts(&self, question: &Question<'_>, suspects: BTreeSet<ScheduleId>, freshness: Freshness) -> Facts {
        let facts = self.0.inquiry.facts(question, suspects);
        // Any other read has just been confirmed by a majority.
        let is_cut_off = freshness == Freshness::Stale && !now::has_majority(&facts.nodes);
        Facts { is_led: facts.is_led && !is_cut_off, is_leader: facts.is_leader && !is_cut_off, ..facts }
    }
}

/// The schedule of a name, and its items.
fn with_items(state: &State, key: &ScheduleKey) -> Option<BTreeSet<ScheduleId>> {
    let schedule = state.schedule_named(key)?;
    Some(state.items_under(schedule).chain([schedule]).map(|schedule| schedule.id).collect())
}

/// Reports whether a scope has a schedule. It has none that the caller may not view.
fn is_about(caller: &Caller, scope: &Scope, schedule: &Schedule) -> bool {
    let is_inside = match scope {
        Scope::Schedule(key) => schedule.key.is_within(key),
        Scope::Namespace(namespace) => *schedule.key.namespace == **namespace,
        Scope::Everything => true,
    };
    is_inside && caller.sees(&schedule.key.namespace)
}

/// The namespaces of a scope that the caller may view. `None` stands for all.
fn namespaces(caller: &Caller, scope: &Scope) -> Option<BTreeSet<String>> {
    match scope {
        Scope::Schedule(key) => Some([key.namespace.to_string()].into()),
        Scope::Namespace(namespace) => Some([namespace.to_string()].into()),
        Scope::Everything => report::permit(caller, None).map_or(Some(BTreeSet::new()), |(_, own)| own),
    }
}

/// Reads a scope: a namespace, all of them, or one schedule.
fn parse(parent: &str, max: usize) -> Result<Scope, NameError> {
    match parent.split('/').count() {
        4.. => names::parse_schedule(parent, max).map(Scope::Schedule),
        _ => names::parse_namespaces(parent, max).map(|namespace| Scope::of(namespace, None)),
    }
}

/// Judges the right to a scope. In all namespaces together, a caller learns of those that it may view.
fn permit(caller: &Caller, scope: &Scope) -> Result<Permit, ApiError> {
    Ok(match scope {
        Scope::Schedule(ScheduleKey { namespace, .. }) => caller.may(Right::View, namespace)?,
        Scope::Namespace(namespace) => caller.may(Right::View, namespace)?,
        Scope::Everything => caller.is_known(),
    })
}

/// The number of schedules in a scope, without items.
fn count(state: &State, caller: &Caller, scope: &Scope) -> u64 {
    let declared_in = |namespace: &str| state.schedules_in(namespace) - state.item_count(Some(namespace));
    match scope {
        Scope::Schedule(_) => 1,
        Scope::Namespace(namespace) => declared_in(namespace),
        Scope::Everything if caller.may_on(Right::View, None).is_ok() => {
            state.schedule_count() as u64 - state.item_count(None)
        }
        Scope::Everything => {
            let account = caller.account();
            let own = account.into_iter().flat_map(|account| account.namespaces.keys());
            own.map(|namespace| declared_in(namespace)).sum()
        }
    }
}

/// The next instants that start a run, if they are among the next ones of the cluster or the question is about few.
/// The first item of a schedule stands for the others.
fn next_instants(state: &State, question: &Question<'_>) -> Vec<(UnixMillis, ScheduleKey)> {
    let due = state.due().all().take(STEPS_PER_SLICE).filter_map(|(_, id)| state.schedule(id));
    let near = first_starts(state, due.filter(|schedule| (question.is_about)(schedule)));
    if near.len() < UPCOMING_MAX
        && let Some(mut few) = question.few(state)
    {
        few.sort_by_key(|schedule| (schedule.next_fire_at, schedule.id));
        return first_starts(state, few.into_iter());
    }
    near
}

/// The first instants that no pause covers, of schedules in the order of their next instants.
fn first_starts<'a>(
    state: &State,
    schedules: impl Iterator<Item = &'a Schedule>,
) -> Vec<(UnixMillis, ScheduleKey)> {
    let mut seen = BTreeSet::new();
    let starts = schedules.filter_map(|schedule| {
        let at = schedule.next_fire_at?;
        let is_paused = schedule.pause.as_ref().is_some_and(|pause| pause.covers(at));
        (!is_paused && seen.insert(state.declared(schedule.id))).then(|| (at, schedule.key.clone()))
    });
    starts.take(UPCOMING_MAX).collect()
}
