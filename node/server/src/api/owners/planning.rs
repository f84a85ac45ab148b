//! Completes the plan of [`belfry_core::owner::planner`] with edits and next instants, and words its answer.

use std::sync::Arc;

use belfry_core::command::Retime;
use belfry_core::owner::planner::{Names, Pair, Plan, Refusal, freed_names};
use belfry_core::owner::{Declare, MEMBERS_MAX, Member, Origin, Owner, Put, Role, Set, Terms, members_with};
use belfry_core::schedule::Pause;
use belfry_core::{Definition, Revision, Schedule, ScheduleKey, State, UnixMillis};
use belfry_diagnosis::items::fits_group;
use belfry_proto::v1 as pb;
use belfry_schedule::settings::{differences, with_edits};
use belfry_schedule::{CRON_JOB, INVALID_FIELD, Violations};
use pb::declaration::{Action, Entry};

use super::sets::Pauses;
use super::warnings::{gap_warning, off_warning, revival_warning};
use super::{Source, VersionRequest, roles};
use crate::api::Api;
use crate::api::edit_notes::counts_from;
use crate::codec::definition::declared;
use crate::errors::ApiError;
use crate::shares::pace::breathe;
use crate::timings::Assumed;

/// Warnings of a switch that are stored. They end up in one sentence.
const WARNINGS_MAX: usize = 5;

impl Api {
    pub(super) async fn plan_declaration(
        &self,
        call: &VersionRequest,
        owner: Option<&Owner>,
        now: UnixMillis,
    ) -> Result<(Declare, pb::Declaration), ApiError> {
        let version = call.source.version(owner);
        let mut terms = self.terms(call, owner);
        let (set, mut pauses) = match &call.source {
            Source::Given { schedules, remove, .. } | Source::Running { schedules, remove, .. } => {
                let (mut members, mut pauses) =
                    self.read_members(&call.owner, schedules, remove, &[]).await?;
                let digest =
                    if let Source::Running { digest, .. } = call.source { Some(digest) } else { None };
                // A former name in an old release takes the rename back.
                let is_old = owner.zip(digest).is_some_and(|(owner, digest)| owner.dropped.contains(&digest));
                if !is_old {
                    terms.freed =
                        self.0.replica.read(|state| freed_names(state, &call.owner, &members, remove));
                }
                if !terms.freed.is_empty() {
                    // A member with such a name is new, so it has its own pause and its own values of `H`.
                    (members, pauses) =
                        self.read_members(&call.owner, schedules, remove, &terms.freed).await?;
                }
                let declared_at =
                    owner.and_then(|owner| owner.set(version)).map_or(now, |kept| kept.declared_at);
                (Arc::new(Set { version, declared_at, members, digest }), pauses)
            }
            Source::Kept { .. } => (kept_set(&call.owner, owner, version)?, Pauses::new()),
        };
        if let Source::Running { roles, pauses: of_roles, .. } = &call.source {
            terms.roles.clone_from(roles);
            pauses = of_roles.clone().into_iter().chain(pauses).collect();
        }
        let stays = terms.origin == Origin::Switch && owner.is_some_and(|it| it.version == version);
        let plan =
            self.0.replica.read(|state| plan_roles(state, &call.owner, &set.members, &mut terms, stays))?;
        match &call.source {
            // A role may have only handlers. An empty set may as well be a mistake, so it retires nothing as the last one.
            Source::Running { remove, roles, .. }
                if plan.pairs.is_empty() && remove.is_empty() && !roles.is_empty() =>
            {
                if !plan.leaving.is_empty() {
                    return Err(Refusal::Empty.into());
                }
            }
            Source::Running { .. } if stays => {}
            Source::Running { origin: Origin::Switch, .. } => {
                let executors = self.0.leader.executors();
                let has_executor = |it: &Schedule| {
                    let claim = self.0.replica.read(|state| state.claim(it, &it.definition));
                    let is_allowed =
                        |one: &&pb::ExecutorStatus| claim.as_ref().is_none_or(|it| it.owner == one.owner);
                    executors.iter().filter(is_allowed).any(fits_group(it, true))
                };
                terms.withdrawn =
                    plan.leaving.iter().filter(|it| !has_executor(it)).map(|it| it.id).collect();
            }
            Source::Running { remove, roles, .. } => check_release(&plan, &set.members, remove, roles)?,
            Source::Given { remove, .. } => plan.check_removals(remove)?,
            Source::Kept { .. } => {}
        }
        let mut answer = pb::Declaration { applied: true, version, ..Default::default() };
        let mut puts = Vec::new();
        for pair in &plan.pairs {
            breathe().await;
            let put = self.plan_put(call, pair, now, &mut answer.warnings)?;
            answer.schedules.push(entry(pair, &put.definition));
            let mut pause = pauses.remove(put.name.as_str());
            let was_paused = |state: &State| {
                let key = ScheduleKey::new(call.owner.namespace.clone(), put.name.clone());
                state.deleted_named(&key).next().is_some_and(|deleted| deleted.pause.is_some())
            };
            let may_have_had_pause = terms.origin == Origin::Switch && self.0.replica.read(was_paused);
            if pair.current.is_none() && (may_have_had_pause || matches!(call.source, Source::Kept { .. })) {
                pause = Some(self.pause_of_recreated());
                answer.warnings.push(format!(
                    "{0}: was deleted, and begins paused: run `belfry schedule resume {1}/{0}` if it should run",
                    put.name, call.owner.namespace
                ));
            }
            puts.push(Put {
                pause: pause.map(|it| Pause { actor: call.permit.signed(&it.actor), ..it }),
                ..put
            });
        }
        answer
            .schedules
            .sort_by_cached_key(|entry| set.members.iter().position(|it| it.name == entry.schedule_id));
        answer.schedules.extend(plan.leaving.iter().map(|schedule| Entry {
            schedule_id: schedule.key.name.to_string(),
            action: Action::Retired.into(),
            ..Default::default()
        }));
        let leaving = plan.leaving.iter().map(|schedule| schedule.id).collect();
        let expected = owner.map(|owner| owner.revision);
        let mut declare = Declare { owner: call.owner.clone(), expected, set, puts, leaving, terms };
        for pair in plan.pairs.iter().filter(|pair| pair.restores()) {
            answer.warnings.extend(self.0.replica.read(|state| gap_warning(state, &declare, &plan, pair)));
        }
        if declare.terms.origin == Origin::Switch && !declare.terms.roles.is_empty() {
            let off = plan.pairs.iter().filter_map(off_warning);
            let revived =
                plan.pairs.iter().filter_map(|it| revival_warning(owner?, &declare.terms.roles, it, now));
            declare.terms.warnings =
                off.chain(revived).chain(answer.warnings.iter().cloned()).take(WARNINGS_MAX).collect();
        }
        Ok((declare, answer))
    }

    /// The origin of a declaration, and the versions that have executors.
    fn terms(&self, call: &VersionRequest, owner: Option<&Owner>) -> Terms {
        let running = self.0.leader.declarations().running().get(&call.owner).cloned().unwrap_or_default();
        let roles = match (&call.source, owner) {
            (Source::Kept { version, .. }, Some(owner)) => {
                roles::after_command(owner, *version, &self.0.leader.executors())
            }
            (Source::Kept { .. } | Source::Given { .. } | Source::Running { .. }, _) => Vec::new(),
        };
        let of_roles = if let Source::Running { roles, .. } = &call.source { &roles[..] } else { &[] };
        let digests = running.iter().map(|set| set.digest).chain(of_roles.iter().map(|role| role.digest));
        let running = digests.filter_map(|digest| Some(owner?.set_of_digest(digest)?.version)).collect();
        let origin = match call.source {
            Source::Given { .. } => Origin::Version,
            Source::Running { origin, .. } => origin,
            Source::Kept { .. } => Origin::Person,
        };
        Terms { origin, running, roles, ..Terms::default() }
    }

    /// The pause of a schedule that a roll-back creates again. Any former pause has gone with the deletion.
    fn pause_of_recreated(&self) -> Pause {
        let given = pb::Pause { reason: "created again by a roll-back".to_owned(), ..Default::default() };
        self.read_pause("", &given, &mut Violations::default())
    }

    fn plan_put(
        &self,
        call: &VersionRequest,
        pair: &Pair,
        now: UnixMillis,
        warnings: &mut Vec<String>,
    ) -> Result<Put, ApiError> {
        let name = pair.member.name.clone();
        let current = pair.current.as_ref();
        let key = current.map_or_else(
            || ScheduleKey::new(call.owner.namespace.clone(), name.clone()),
            |it| it.key.clone(),
        );
        if current.is_some_and(|it| it.definition.target.handler == CRON_JOB) {
            return Err(ApiError::Adopted { key });
        }
        let definition = match call.source {
            Source::Kept { reset: true, .. } => pair.member.definition.clone(),
            Source::Kept { reset: false, .. } | Source::Given { .. } | Source::Running { .. } => {
                self.keep_edits(pair, warnings)?
            }
        };
        if pair.restores() || current.is_none_or(|it| it.definition != definition) {
            self.check_pool(&call.permit, &key, &definition)?;
        }
        let (retime, calendars) = self.next_of_member(&key, pair, &definition, now)?;
        if retime == Retime::From(None)
            && definition.timing_upstream().is_none()
            && !definition.timing.allows_never
        {
            warnings.push(format!("{name}: its timing has no instant from now on, so nothing runs"));
        }
        let mut notes = self.edit_notes(&key, &definition, retime, &Assumed::new(), now);
        notes.extend(self.overruled_history(&key, &definition));
        warnings.extend(notes.iter().map(|note| format!("{name}: {note}")));
        let (previous, (retime, slip)) = match (current, retime) {
            (Some(current), _) => (None, self.with_slip(current, &definition, retime, &Assumed::new(), now)?),
            (None, Retime::From(first)) => {
                let start = self.start_of_return(&key, &definition, first, &Assumed::new(), now)?;
                let start = start.map_or_else(|| self.start_alone(&key, &definition.timing, first), Ok)?;
                (start.previous, (Retime::From(start.next_fire_at), start.slip))
            }
            (None, Retime::Keep) => (None, (retime, None)),
        };
        let current = current.map(|it| (it.id, it.revision));
        Ok(Put {
            previous,
            name,
            current,
            uid: crate::random::ulid().into(),
            pause: None,
            slip,
            definition,
            retime,
            calendars,
        })
    }

    /// The definition of a member with the edits that survive. Edits that do not fit must not keep a service from starting.
    fn keep_edits(&self, pair: &Pair, warnings: &mut Vec<String>) -> Result<Arc<Definition>, ApiError> {
        if let (Some(former), Some(current)) = (&pair.former, &pair.current)
            && *former != current.definition
        {
            let next = declared(&pair.member.definition);
            let stored = declared(&current.definition);
            let merged = with_edits(&declared(former), &stored, &next);
            let edits = differences(&next, &merged).join(", ");
            // Each `H` keeps the value that it has on the side from which its rule comes.
            let has_new_rules =
                merged.timing.as_ref().map(|it| &it.include) != stored.timing.as_ref().map(|it| &it.include);
            let known = if has_new_rules { &next } else { &stored };
            let mut found = Violations::default();
            let merged = self.read_owned(&current.key, known, merged, &mut found);
            let Some(why) = found.all().first() else { return self.define(merged) };
            warnings.push(format!(
                "{}: the edits of {edits} are dropped, because they do not fit ({why})",
                pair.member.name
            ));
        }
        Ok(pair.member.definition.clone())
    }

    /// Reports whether the timing of a retired schedule may have had an instant. Otherwise a new one counts from now.
    fn has_missed(&self, retired: &Schedule, now: UnixMillis) -> bool {
        match self.next_after(
            &retired.key,
            &retired.definition.timing,
            retired.timed_after(),
            &Assumed::new(),
        ) {
            Ok((Some(next), _)) => next <= now,
            Ok((None, _)) | Err(_) => true,
        }
    }

    /// The next instant of a member, with the revision of its calendars.
    fn next_of_member(
        &self,
        key: &ScheduleKey,
        pair: &Pair,
        new: &Definition,
        now: UnixMillis,
    ) -> Result<(Retime, Revision), ApiError> {
        if new.timing_upstream().is_some() {
            return Ok((Retime::From(None), Revision::default()));
        }
        let after = match &pair.current {
            None => now,
            // A daily schedule is retired on Monday noon and returns on Thursday noon. It has missed Tuesday to Thursday.
            Some(current) if pair.restores() && self.has_missed(current, now) => current.timed_after(),
            Some(current) if pair.restores() && current.definition.timing == new.timing => {
                current.timed_after()
            }
            Some(current)
                if current.definition.timing == new.timing && current.definition.max_runs == new.max_runs =>
            {
                return Ok((Retime::Keep, Revision::default()));
            }
            Some(current) => counts_from(current, new, now),
        };
        let assumed = Assumed::new();
        let (mut next, calendars) = self.next_after(key, &new.timing, after, &assumed)?;
        if let Some(current) = &pair.current {
            next = self.first_open(current, new, next, &assumed)?;
        }
        Ok((Retime::From(next), calendars.revision()))
    }
}

/// Divides the schedules among the roles of `terms`, and plans them all. `stays` is true if `own` is in force already.
fn plan_roles(
    state: &State,
    key: &ScheduleKey,
    own: &[Member],
    terms: &mut Terms,
    stays: bool,
) -> Result<Plan, ApiError> {
    let (names, owner) = (Names { state, owner: key, freed: &terms.freed }, state.owner(key));
    if terms.origin == Origin::Executor {
        // A job that has moved to this role is no longer removed.
        terms.roles.iter_mut().for_each(|role| role.removed.retain(|name| !roles::runs(own, name)));
    }
    roles::divide(names, own, &mut terms.roles);
    let mut members: Vec<_> = members_with(own, &terms.roles).cloned().collect();
    let mut found = Violations::default();
    found.limit(
        "schedules",
        members.len(),
        MEMBERS_MAX,
        "schedules, with those that other processes declare",
    );
    found.check()?;
    if let Some(owner) = owner {
        if terms.origin == Origin::Switch {
            roles::inherit_handlers(&mut terms.roles, &owner.standing.roles, &members);
        }
        // A schedule that a person has deleted returns only with a set that comes into force.
        let is_deleted =
            |it: &Member| owner.member(&it.name).is_some() && names.stored(&it.name, None).is_none();
        members.retain(|it| !is_deleted(it) || (!stays && own.contains(it)));
    }
    Ok(Plan::of_roles(names, &members, own)?)
}

/// Refuses the set of a new process if it looks like a mistake. `roles` have all their members.
fn check_release(plan: &Plan, own: &[Member], remove: &[String], roles: &[Role]) -> Result<(), ApiError> {
    let has = |members: &[Member], pair: &Pair| members.iter().any(|it| it.name == pair.member.name);
    let (pairs, others): (Vec<_>, Vec<_>) = plan.pairs.iter().cloned().partition(|pair| has(own, pair));
    if pairs.is_empty() && !others.is_empty() && plan.leaving.is_empty() {
        return Ok(());
    }
    let plan = Plan { pairs, leaving: plan.leaving.clone() };
    plan.check_removals(remove)?;
    plan.check_handlers(remove)?;
    let former = roles::predecessors(own, roles);
    let is_former = |pair: &Pair| former.iter().any(|role| has(&role.members, pair));
    let mut staying: Vec<_> = others.into_iter().filter(is_former).map(|it| it.member).collect();
    // The refusal names the likeliest former name.
    staying.sort_by_key(|old| !own.iter().any(|new| new.resembles(old)));
    Ok(plan.check_twins(&staying)?)
}

fn kept_set(key: &ScheduleKey, owner: Option<&Owner>, version: u64) -> Result<Arc<Set>, ApiError> {
    let owner = owner.ok_or_else(|| ApiError::OwnerNotFound { key: key.clone() })?;
    owner.set(version).cloned().ok_or_else(|| {
        let kept: Vec<_> = owner.sets.iter().map(|set| set.version.to_string()).collect();
        let why = format!("{version} is not kept: use one of {}, or declare a higher one", kept.join(", "));
        Violations::one("version", why, INVALID_FIELD).into()
    })
}

fn entry(pair: &Pair, definition: &Definition) -> Entry {
    let mut entry = Entry { schedule_id: pair.member.name.to_string(), ..Default::default() };
    let Some(current) = &pair.current else { return Entry { action: Action::Created.into(), ..entry } };
    let new = declared(definition);
    entry.changed_fields = differences(&declared(&current.definition), &new);
    entry.edited_fields = differences(&declared(&pair.member.definition), &new);
    let action = if current.key.name != pair.member.name {
        entry.formerly = current.key.name.to_string();
        Action::Renamed
    } else if pair.restores() {
        Action::Restored
    } else if pair.former.is_none() {
        Action::Adopted
    } else if entry.changed_fields.is_empty() {
        Action::Unchanged
    } else {
        Action::Updated
    };
    Entry { action: action.into(), ..entry }
}
