//! `GetAttention`: what needs a person now, by cause.
//!
//! The call looks only at schedules that may have a fault: those that the last round of [`liveness`](crate::liveness)
//! noted, those with debts, and those with runs that wait. It judges them anew, so that a mended one is gone at once.
//! Its cost does not depend on the number of schedules that sleep.

use std::collections::{BTreeMap, BTreeSet};

use belfry_core::account::Right;
use belfry_core::{Run, RunId, Schedule, ScheduleId, ScheduleKey, State, UnixMillis};
use belfry_diagnosis::now::{self, Facts, Node, Suspect, Unsettled};
use belfry_diagnosis::range::ROW_GRACE;
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use belfry_schedule::selector::Selector;

use super::runs::Scope;
use super::{Api, Freshness, encode};
use crate::access::{Caller, Permit};
use crate::errors::ApiError;
use crate::names::{self, NameError};
use crate::raft::Leadership;

/// Schedules with faults and the like that one call judges, and runs with an unknown outcome that it reads.
const LOOKED_AT_MAX: usize = 20_000;

/// Waiting runs that one call looks at, the newest first: a run that waits long is merged into a new one again and
/// again. Storms have more, but those that wait too long are noted by the next round of liveness.
const WAITING_MAX: usize = 4096;

/// Waiting runs looked at under one lock. Each may stand for hundreds of rows.
const WAITING_PER_SLICE: usize = 64;

/// Rows and schedules looked at under one lock: some milliseconds.
const STEPS_PER_SLICE: usize = 2_000;

/// The schedules that the question is about.
struct Question<'a> {
    caller: &'a Caller,
    scope: Scope,
    selector: Selector,
    now: UnixMillis,
}

impl Question<'_> {
    /// Reports whether the question is about a schedule. It is about none that the caller may not view.
    fn is_about(&self, schedule: &Schedule) -> bool {
        let is_inside = match &self.scope {
            Scope::Schedule(key) => schedule.key == *key,
            Scope::Namespace(namespace) => *schedule.key.namespace == **namespace,
            Scope::Everything => true,
        };
        is_inside
            && self.caller.sees(&schedule.key.namespace)
            && self.selector.fits(&schedule.definition.labels)
    }
}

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
        let question = Question { caller, scope, selector, now: self.0.clock.now() };

        let suspects = match &question.scope {
            Scope::Schedule(key) => {
                let id = self.0.replica.read(|state| state.schedule_named(key).map(|schedule| schedule.id));
                BTreeSet::from([id.ok_or(ApiError::ScheduleNotFound { name: request.parent })?])
            }
            Scope::Namespace(_) | Scope::Everything => {
                let namespace = match &question.scope {
                    Scope::Namespace(namespace) => Some(&**namespace),
                    Scope::Schedule(_) | Scope::Everything => None,
                };
                let mut suspects = match self.few_schedules() {
                    Some(all) => all,
                    None => {
                        let suspects = self.0.board.suspects(namespace, LOOKED_AT_MAX);
                        let suspects = self.0.stop.run_until_cancelled(suspects).await;
                        suspects.ok_or(ApiError::NodeStopping)?
                    }
                };
                suspects.extend(self.waiting(&question));
                suspects.extend(self.0.replica.read(|state| owing(state, &question)));
                suspects
            }
        };
        let attention = now::attention(&self.facts(&question, suspects, freshness));
        let (schedule_count, next) =
            self.0.replica.read(|state| (count(state, &question), next_instant(state, &question)));
        let (next_at, next_schedule) = next.unzip();
        Ok(pb::Attention {
            schedule_count,
            next_time: next_at.map(encode::timestamp),
            next_schedule: next_schedule.unwrap_or_default(),
            ..attention
        })
    }

    /// The facts about one schedule, which may be deleted.
    pub(super) fn facts_of(&self, caller: &Caller, key: &ScheduleKey, freshness: Freshness) -> Facts {
        let (scope, selector) = (Scope::Schedule(key.clone()), Selector::default());
        let id = self.0.replica.read(|state| state.schedule_named(key).map(|schedule| schedule.id));
        let question = Question { caller, scope, selector, now: self.0.clock.now() };
        self.facts(&question, id.into_iter().collect(), freshness)
    }

    fn facts(&self, question: &Question<'_>, suspects: BTreeSet<ScheduleId>, freshness: Freshness) -> Facts {
        // Clone it: the lock of the channel must not be held while the status is read, which takes it, too.
        let leadership = self.0.replica.leadership().borrow().clone();
        let nodes = self.nodes();
        // Any other read has just been confirmed by a majority.
        let is_cut_off = freshness == Freshness::Stale && !now::has_majority(&nodes);
        let is_led = !is_cut_off && !matches!(leadership, Leadership::Follower { leader: None });
        let (unsettled, is_whole) = self.unsettled(question);
        Facts {
            now: question.now,
            is_led,
            is_leader: is_led && matches!(leadership, Leadership::Leader { .. }),
            is_partial: !is_whole || suspects.len() >= LOOKED_AT_MAX,
            is_behind: self.0.replica.read(|state| is_behind(state, question)),
            nodes: if matches!(question.scope, Scope::Schedule(_)) { Vec::new() } else { nodes },
            executors: self.0.leader.known_executors(),
            suspects: self.suspects(question, suspects),
            unsettled,
        }
    }

    /// All schedules, if there are few. They need no round of liveness.
    fn few_schedules(&self) -> Option<BTreeSet<ScheduleId>> {
        self.0.replica.read(|state| {
            let are_few = state.schedule_count() <= STEPS_PER_SLICE;
            are_few.then(|| state.schedule_ids_from(ScheduleId::default()).collect())
        })
    }

    /// Schedules with runs that could begin, and have waited for a while.
    fn waiting(&self, question: &Question<'_>) -> Vec<ScheduleId> {
        let (mut found, mut before) = (Vec::new(), RunId(u64::MAX));
        for _slice in 0..WAITING_MAX / WAITING_PER_SLICE {
            let last = self.0.replica.read(|state| {
                let ids: Vec<_> = state.ready().range(..before).rev().take(WAITING_PER_SLICE).collect();
                let runs = ids.iter().filter_map(|id| state.run(*id));
                let late = runs.filter(|run| question.now.since(now::waits_since(state, run)) >= now::GRACE);
                found.extend(late.map(|run| run.schedule));
                ids.last().copied()
            });
            let Some(last) = last else { break };
            before = last;
        }
        found
    }

    /// Judges schedules, in slices so that no lock is held for long.
    fn suspects(&self, question: &Question<'_>, mut ids: BTreeSet<ScheduleId>) -> Vec<Suspect> {
        let (mut suspects, obstacles) = (Vec::new(), self.obstacles());
        ids.extend(obstacles.keys());
        while !ids.is_empty() {
            self.0.replica.read(|state| {
                let mut looked_at = 0;
                while looked_at < STEPS_PER_SLICE
                    && let Some(id) = ids.pop_first()
                {
                    looked_at += 1;
                    let schedule = state.schedule(id).filter(|schedule| !schedule.is_deleted());
                    let Some(schedule) = schedule.filter(|schedule| question.is_about(schedule)) else {
                        continue;
                    };
                    let moment =
                        crate::freeze::moment(state, &self.0.timings, schedule, question.now, &mut looked_at);
                    let mut suspect = Suspect::of(state, schedule, moment, &mut looked_at);
                    if let Some((run, obstacle)) = obstacles.get(&id)
                        && let Some(run) = state.run(*run)
                    {
                        suspect.add_obstacle(state, schedule, run, obstacle);
                    }
                    suspects.push(suspect);
                }
            });
        }
        suspects
    }

    /// For each schedule, the oldest running attempt whose work has not begun, with its obstacle.
    fn obstacles(&self) -> BTreeMap<ScheduleId, (RunId, String)> {
        let mut obstacles = BTreeMap::new();
        for slice in self.0.leader.obstacles().chunks(STEPS_PER_SLICE) {
            self.0.replica.read(|state| {
                for (id, token, obstacle) in slice {
                    let is_held = |run: &&Run| run.state.lease().is_some_and(|lease| lease.token == *token);
                    if let Some(run) = state.run(*id).filter(is_held) {
                        obstacles.entry(run.schedule).or_insert_with(|| (*id, obstacle.clone()));
                    }
                }
            });
        }
        obstacles
    }

    /// The newest runs with an unknown outcome, and whether these are all.
    fn unsettled(&self, question: &Question<'_>) -> (Vec<Unsettled>, bool) {
        let (mut found, mut before, mut left) = (Vec::new(), RunId(u64::MAX), LOOKED_AT_MAX);
        while left > 0 {
            let slice = self.0.replica.read(|state| {
                let ids: Vec<_> = state.unknown().range(..before).rev().take(STEPS_PER_SLICE).collect();
                let rows = ids.iter().filter_map(|id| state.run(*id));
                let rows = rows.filter_map(|run| Some((state.schedule(run.schedule)?, run)));
                let rows = rows.filter(|(schedule, _)| question.is_about(schedule));
                found.extend(rows.filter_map(|(schedule, run)| Unsettled::of(schedule, run)));
                ids
            });
            let Some(last) = slice.last() else { break };
            (before, left) = (*last, left.saturating_sub(slice.len()));
        }
        (found, left > 0)
    }

    /// The members, as this node sees them.
    fn nodes(&self) -> Vec<Node> {
        let guarded = &self.0.guarded;
        let (clocks, bound) = (guarded.comparison(), guarded.bound());
        let status = self.0.replica.status();
        let ahead = |id: u64, is_away: bool| {
            let clocks = clocks.as_ref().filter(|_| !is_away)?;
            if id == status.node_id.0 {
                return clocks.is_out(bound).then_some(clocks.own_ahead_ms);
            }
            let (_, ahead_ms) = clocks.others.iter().find(|(other, _)| *other == id)?;
            (!clocks.within(bound).any(|other| other == id)).then_some(*ahead_ms)
        };
        let node = |member: &crate::raft::MemberStatus| {
            let is_away = member.answers == Some(false);
            Node {
                id: member.id.0,
                address: member.member.api_address.clone(),
                votes: member.voter,
                is_away,
                silent_for: member.silent_for,
                clock_ahead_ms: ahead(member.id.0, is_away),
            }
        };
        status.members.iter().map(node).collect()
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

/// The number of schedules in question. Unknown with a selector, which would have to look at each.
fn count(state: &State, question: &Question<'_>) -> u64 {
    if !question.selector.is_empty() {
        return 0;
    }
    match &question.scope {
        Scope::Schedule(_) => 1,
        Scope::Namespace(namespace) => state.schedules_in(namespace),
        Scope::Everything if question.caller.may_on(Right::View, None).is_ok() => {
            state.schedule_count() as u64
        }
        Scope::Everything => {
            let account = question.caller.account();
            let own = account.into_iter().flat_map(|account| account.namespaces.keys());
            own.map(|namespace| state.schedules_in(namespace)).sum()
        }
    }
}

/// Schedules with debts that count. Beyond the limit, a new debt is found by the next round of liveness.
fn owing(state: &State, question: &Question<'_>) -> Vec<ScheduleId> {
    let schedules = state.unwell().take(LOOKED_AT_MAX).filter_map(|id| state.schedule(id));
    let counts =
        |schedule: &&Schedule| question.is_about(schedule) && now::is_suspect(state, schedule, question.now);
    schedules.filter(counts).map(|schedule| schedule.id).collect()
}

/// Reports whether an instant in question has been without its row for too long. Behind a long backlog any may be.
fn is_behind(state: &State, question: &Question<'_>) -> bool {
    let late = state.due().all().take_while(|(at, _)| at.plus(ROW_GRACE) <= question.now);
    late.enumerate().any(|(seen, (_, id))| {
        let schedule = state.schedule(id);
        seen == STEPS_PER_SLICE || schedule.is_some_and(|schedule| question.is_about(schedule))
    })
}

/// The next instant that starts a run, if it is among the next ones of the cluster.
fn next_instant(state: &State, question: &Question<'_>) -> Option<(UnixMillis, String)> {
    let mut due = state.due().all().take(STEPS_PER_SLICE);
    due.find_map(|(at, id)| {
        let schedule = state.schedule(id).filter(|schedule| question.is_about(schedule))?;
        let is_paused = schedule.pause.as_ref().is_some_and(|pause| pause.covers(at));
        (!is_paused).then(|| (at, names::schedule_name(&schedule.key)))
    })
}
