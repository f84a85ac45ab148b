//! `RepairService`: plans a repair, proposes it, and follows it.

mod drafts;
mod planning;
mod started;

use std::collections::BTreeSet;

use belfry_core::account::Right;
use belfry_core::backfill::Backfill;
use belfry_core::coverage::Window;
use belfry_core::repair::{Mode, PAGE_SIZE, Plan, Target, Tracker};
use belfry_core::{Action, Feature, Outcome, Rejection, State, UnixMillis};
use belfry_diagnosis::repair_status::Waiting;
use belfry_proto::v1 as pb;
use belfry_proto::v1::repair_service_server::RepairService;
use belfry_schedule::Violations;

pub(super) use self::drafts::Drafts;
use self::planning::RepairQuery;
use super::consequences::Flags;
use super::delegate::delegate;
use super::encode::timestamp;
use super::propose::request_key;
use super::{Api, Freshness, report};
use crate::access::Caller;
use crate::codec::normal::instant;
use crate::codec::repairs;
use crate::errors::ApiError;
use crate::names;
use crate::shares::pace::breathe;

/// Records that are read under one lock: about a millisecond.
const READ_PER_SLICE: usize = 2_000;

/// Size of an encoded plan. A full page has about 300 KB.
const PLAN_BYTES_MAX: usize = 512 * 1024;

impl RepairService for Api {
    delegate! {
        call repair(RepairRequest) -> pb::RepairResponse = start_repair;
        call check_repair(CheckRepairRequest) -> pb::RepairProgress = track_repair;
        call list_repairs(ListRepairsRequest) -> pb::ListRepairsResponse = find_repairs;
        call get_repair(GetRepairRequest) -> pb::RepairStatus = show_repair;
        call stop_repair(StopRepairRequest) -> pb::RepairStatus = end_repair;
    }
}

impl Api {
    async fn start_repair(
        &self,
        caller: &Caller,
        mut request: pb::RepairRequest,
    ) -> Result<pb::RepairResponse, ApiError> {
        let mut found = Violations::default();
        let mut explain = std::mem::take(&mut request.explain);
        let request_key = request_key(&mut request, caller, &mut found);
        if !request.validate_only || !request.reason.is_empty() {
            self.check_words("", &request.reason, &request.actor, &mut found);
        }
        let given = if request.plan.is_empty() { None } else { read_plan(&request.plan, &mut found) };
        let question = RepairQuery::read(&request, self.name_max(), &mut found);
        let question = found.or(question)?;
        let permit = match &question.namespace {
            Some(namespace) => caller.may(Right::Run, namespace)?,
            None => report::permit(caller, None)?.0,
        };
        self.barrier(&permit, Freshness::Linearizable).await?;
        let turn = self.0.long_reads.turn(caller.party()).await;
        let (plan, mut answer) = match given {
            Some(plan) => {
                self.check_namespace(&plan, names::namespace_of(&request.parent))?;
                (plan, pb::RepairResponse { parent: request.parent.clone(), ..Default::default() })
            }
            None => self.plan_page(caller, &question).await?,
        };
        if plan.request.renews_keys {
            self.needs(Feature::Periods, "new_key")?;
        }
        answer.plan = repairs::write_plan(&plan).into();
        answer.has_work = plan.has_work();
        let has_runs = |target: &&Target| target.has_work() && plan.request.mode != Mode::Done;
        let repaired: Vec<_> = plan.targets.iter().filter(has_runs).cloned().collect();
        let action = Action::Repair {
            namespace: names::namespace_of(&answer.parent).into(),
            plan: Box::new(plan),
            actor: caller.signed(&request.actor).into(),
            reason: request.reason.into(),
        };
        if explain && answer.has_work {
            let flags = Flags::take(request.validate_only, &mut explain);
            let foreseen =
                self.look_ahead(&permit, flags, request_key.as_ref(), &action).await.map_err(explained)?;
            answer.consequences = foreseen.consequences.map(|told| *told);
        }
        drop(turn);
        if request.validate_only {
            return Ok(answer);
        }
        let mut started_at = self.0.clock.now();
        if answer.has_work {
            let outcome = self.propose(&permit, started_at, request_key, action).await.map_err(explained)?;
            let Outcome::Repaired { at, .. } = outcome else {
                return Err(ApiError::WrongOutcome);
            };
            started_at = at;
            answer.repairs = self.0.replica.read(|state| repairs_of(state, &repaired, at));
        }
        Ok(pb::RepairResponse { start_time: Some(timestamp(started_at)), ..answer })
    }

    async fn track_repair(
        &self,
        caller: &Caller,
        request: pb::CheckRepairRequest,
    ) -> Result<pb::RepairProgress, ApiError> {
        let mut found = Violations::default();
        let namespace = found.take("parent", names::parse_namespace(&request.parent, self.name_max()));
        let plan = read_plan(&request.plan, &mut found);
        let started_at: Option<UnixMillis> = request.start_time.as_ref().and_then(instant);
        let started_at =
            found.take("start_time", started_at.ok_or("is required: pass that of the answer of Repair"));
        let ((namespace, plan), started_at) = found.or(namespace.zip(plan).zip(started_at))?;
        let permit = caller.may(Right::View, namespace)?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        self.check_namespace(&plan, namespace)?;
        let _turn = self.0.long_reads.turn(caller.party()).await;
        let mut tracker = self.0.replica.read(|state| Tracker::new(state, plan, started_at));
        self.take_steps(|state, read| tracker.step(state, read)).await;
        let now = self.0.clock.now();
        let (mut progress, waiting) = self.0.replica.read(|state| {
            let foremost = tracker.progress.foremost.and_then(|id| Waiting::of(state, state.run(id)?, now));
            (belfry_diagnosis::repair::progress(state, &tracker.progress), foremost)
        });
        if !progress.is_over
            && let Some(mut waiting) = waiting
        {
            self.complete_wait(caller, &mut waiting).await;
            progress.summary.extend(waiting.sentence().map(|sentence| format!(" {sentence}")));
        }
        Ok(progress)
    }

    /// Refuses the plan of another namespace, which the caller may not be allowed to see.
    fn check_namespace(&self, plan: &Plan, namespace: &str) -> Result<(), Violations> {
        let is_own = self
            .0
            .replica
            .read(|state| plan.schedules(state).all(|schedule| schedule.key.namespace == namespace));
        let mut found = Violations::default();
        if !is_own {
            found.add("plan", "belongs to another namespace: use the `parent` of its answer");
        }
        found.check()
    }

    /// Repeats a step until it returns false, and lets go of the state in between. The step counts the records that it reads.
    async fn take_steps(&self, mut step: impl FnMut(&State, &mut usize) -> bool) {
        let mut goes_on = true;
        while goes_on {
            self.0.replica.read(|state| {
                let mut read = 0;
                while goes_on && read < READ_PER_SLICE {
                    goes_on = step(state, &mut read);
                }
            });
            breathe().await;
        }
    }
}

/// Adds the command that names the period of an open run to the refusal of a record that does not.
fn explained(error: ApiError) -> ApiError {
    match error {
        ApiError::Rejected(Rejection::NotSettled { key, instants, is_named: false }) => {
            let refusal = belfry_diagnosis::repair::unnamed_run(&key, instants);
            ApiError::Gate { reason: "NOT_SETTLED", key, refusal }
        }
        other => other,
    }
}

/// The names of the repairs that have taken the work of some targets at `at`, newest first.
fn repairs_of(state: &State, targets: &[Target], at: UnixMillis) -> Vec<String> {
    let mut all = BTreeSet::new();
    for (target, schedule) in targets.iter().filter_map(|it| Some((it, state.schedule(it.schedule)?))) {
        let has_work = |part: &&Backfill| {
            let range = Window::of_range(part.from_at, part.until_at);
            let was_open =
                part.created.at < at && part.state.ended_at().is_none_or(|ended_at| ended_at >= at);
            part.created.at == at
                || (was_open && (target.resumes || target.windows.all().any(|it| it.shares_work(range))))
        };
        let parts = state.backfills_of(schedule.id).filter(|it| it.repair.is_some()).filter(has_work);
        all.extend(parts.map(|it| (it.created.at, &schedule.key.namespace)));
    }
    all.into_iter().rev().map(|(at, namespace)| names::repair_name(namespace, at)).collect()
}

fn read_plan(bytes: &[u8], found: &mut Violations) -> Option<Plan> {
    let plan = if bytes.len() <= PLAN_BYTES_MAX { repairs::read_plan(bytes).ok() } else { None };
    let size =
        |plan: &Plan| plan.targets.iter().map(Target::size).sum::<usize>() + plan.request.verdicts.len();
    let plan = plan.filter(|plan| size(plan) <= 2 * PAGE_SIZE);
    found.take("plan", plan.ok_or("is not a plan that this API gives out: pass one back as it came"))
}
