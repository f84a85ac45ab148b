//! Runs the withdrawn periods of schedules that return. Upholds OWNER-5 and OWNER-10: after a failure here they stay owed.

use std::collections::BTreeMap;

use belfry_core::coverage::{PeriodKind, Stretch, Window};
use belfry_core::definition::{Definition, MisfirePolicy};
use belfry_core::owner::Declare;
use belfry_core::repair::{Plan, Request, Windows, joined};
use belfry_core::{Action, Schedule, ScheduleId, ScheduleKey, State, UnixMillis};

use super::VersionRequest;
use crate::api::Api;
use crate::api::consequences::Told;

/// The withdrawn time of schedules and items.
pub(super) type Withdrawn = BTreeMap<ScheduleId, Vec<Window>>;

/// The withdrawn time that a declaration makes owed, and whose policies allow a late run.
pub(super) fn withdrawn(state: &State, declare: &Declare) -> Withdrawn {
    let puts = declare.puts.iter().filter(|put| may_run_late(&put.definition));
    let stored = puts.filter_map(|put| state.schedule(put.current?.0));
    let all = stored.flat_map(|it| state.items_under(it).chain([it]));
    // The repair leaves out a gap that stays in doubt (OWNER-9).
    all.map(|it| (it.id, time_of(it))).filter(|(_, windows)| !windows.is_empty()).collect()
}

fn may_run_late(definition: &Definition) -> bool {
    let policies = &definition.policies;
    policies.start_deadline.is_none() && !matches!(policies.misfire, MisfirePolicy::Skip { .. })
}

/// The time in which a schedule or item has had no runs because of a retirement, and that no timing catches up on.
fn time_of(schedule: &Schedule) -> Vec<Window> {
    let missed = if schedule.is_retired() { &schedule.rare().absences[..] } else { &[] };
    let missed = missed.iter().map(Stretch::window);
    joined(schedule.withdrawn().iter().copied().chain(missed))
}

impl Api {
    /// The consequences of a declaration, with those of the repair that follows it.
    pub(super) async fn explain_declaration(&self, now: UnixMillis, declare: Declare) -> Told {
        let withdrawn = self.0.replica.read(|state| withdrawn(state, &declare));
        let owner = declare.owner.clone();
        let mut actions = vec![Action::Declare(Box::new(declare))];
        if !withdrawn.is_empty()
            && let Ok(checked) = self.try_patiently(now, &actions, false, None, |excerpt| excerpt).await
        {
            actions.extend(plan(&checked.state, &withdrawn).map(|plan| repair(&owner, plan)));
        }
        self.explain_edits(now, &actions, None, |excerpt| excerpt).await
    }

    pub(super) async fn run_withdrawn(&self, call: &VersionRequest, withdrawn: Withdrawn) {
        let Some(plan) = self.0.replica.read(|state| plan(state, &withdrawn)) else { return };
        let action = repair(&call.owner, plan);
        if let Err(error) = self.propose(&call.permit, self.0.clock.now(), None, action).await {
            tracing::warn!(owner = %call.owner, %error, "the withdrawn periods of a returned schedule stay owed");
        }
    }
}

fn repair(owner: &ScheduleKey, plan: Plan) -> Action {
    Action::Repair {
        namespace: owner.namespace.clone(),
        plan: Box::new(plan),
        actor: belfry_core::schedule::BELFRY.into(),
        reason: "the schedule has returned from its retirement".into(),
    }
}

/// A repair of the withdrawn time alone, and of the downstream runs that were skipped for it. A failure beside it is a person's.
fn plan(state: &State, withdrawn: &Withdrawn) -> Option<Plan> {
    let windows = withdrawn.values().flatten().copied();
    let range = windows.reduce(|all, one| Window::new(all.start.min(one.start), all.end.max(one.end)))?;
    let heads = withdrawn.keys().map(|id| state.declared(*id)).collect::<std::collections::BTreeSet<_>>();
    let mut plan = state.plan_repair(&Request { range: Some(range), ..Request::default() }, heads);
    for target in &mut plan.targets {
        let definition = state.schedule(target.schedule).map(|it| &it.definition);
        let follows = definition.is_some_and(|it| it.chain.is_some() && may_run_late(it));
        let own = withdrawn.get(&target.schedule).map_or(&[][..], Vec::as_slice);
        let allowed = if follows { &target.windows.owed } else { own };
        let planned =
            |window: &Window| target.windows.owed.iter().map(|owed| owed.within(*window)).collect::<Vec<_>>();
        let owed: Vec<_> = allowed.iter().flat_map(planned).filter(|window| !window.is_empty()).collect();
        target.windows = Windows {
            renewed: Vec::new(),
            owed: state.time_of_kind(target.schedule, &owed, PeriodKind::Missed),
            stale: Vec::new(),
        };
        (target.triggers, target.replaced, target.resumes) = (Vec::new(), Vec::new(), false);
    }
    plan.has_work().then_some(plan)
}
