//! `AuditService`: the changes that callers made, and a log line for each.
//!
//! - AUDIT-1: a command carries its own entry. A call about members, the leader, executors or snapshots is no command, so
//!   its entry is written before it takes effect. A caller who hangs up cannot avoid the entry.
//! - AUDIT-2: such a call goes on if its entry cannot be written, because it may be the rescue of the cluster. The node
//!   logs a warning then.

use std::time::Duration;

use belfry_core::account::Right;
use belfry_core::backfill::BackfillVerb;
use belfry_core::change::{Change, Note};
use belfry_core::command::Prune;
use belfry_core::ids::DrawnId;
use belfry_core::object::{Declared, Object, ObjectKind, ObjectName, token_id};
use belfry_core::owner::Origin;
use belfry_core::{Action, Command, Revision, State};
use belfry_diagnosis::audit::{ORDERED_WITHIN, add_details};
use belfry_proto::v1 as pb;
use belfry_proto::v1::audit_service_server::AuditService;
use belfry_schedule::Violations;
use prost::Message as _;
use tonic::{Request, Response, Status};

use super::credentials::{declaration, hides_credentials};
use super::encode::timestamp;
use super::pages::{self, PAGE_BYTES_MAX, Place};
use super::{Api, Freshness};
use crate::access::{Caller, Permit};
use crate::codec::normal::instant;
use crate::errors::ApiError;
use crate::names;

/// The target of log lines about callers: `log.level` can select it.
pub(super) const AUDIT: &str = "audit";
/// Changes that are read for one page. It keeps the time short for which log entries wait.
const READ_PER_PAGE_MAX: usize = 10_000;
/// Schedules of one repair that a list shows. With all 10 000, a page could exceed the 4 MiB that clients usually take.
const WORK_LISTED_MAX: usize = 1000;
/// Longest wait for the entry of a call that is no command (AUDIT-2). A healthy cluster takes milliseconds.
const ENTRY_WAIT_MAX: Duration = Duration::from_secs(2);

#[tonic::async_trait]
impl AuditService for Api {
    async fn list_changes(
        &self,
        request: Request<pb::ListChangesRequest>,
    ) -> Result<Response<pb::ListChangesResponse>, Status> {
        let (freshness, caller) = (Freshness::of(&request), Caller::of(&request));
        Ok(Response::new(self.changes(&caller, request.into_inner(), freshness).await?))
    }
}

/// The changes that a caller asks for.
struct Selection {
    /// A resource, for the changes of it and of everything below it. Empty: all of them.
    parent: String,
    request: pb::ListChangesRequest,
    start_at: Option<belfry_core::UnixMillis>,
}

impl Selection {
    fn has(&self, change: &Change) -> bool {
        let (at, note, by) = (change.at, &change.note, self.request.caller.as_str());
        let is_end = |rest: &str| rest.is_empty() || rest.starts_with('/');
        let is_within =
            |parent: &str| parent.is_empty() || note.resource.strip_prefix(parent).is_some_and(is_end);
        self.start_at.is_none_or(|start_at| at >= start_at)
            && is_within(&self.parent)
            && (is_within(&self.request.resource) || self.has_work_of(change))
            && (by.is_empty() || [&note.caller, &note.subject, &note.person].iter().any(|name| *name == by))
    }

    /// Reports whether a change has taken up work of the selected schedule, or of one of its items.
    fn has_work_of(&self, change: &Change) -> bool {
        if change.work().is_empty() {
            return false;
        }
        let Ok(key) = names::parse_schedule(&self.request.resource, usize::MAX) else { return false };
        let is_own = |name: &str| name == key.name || belfry_schedule::each::declared(name) == key.name;
        change.namespace() == Some(&key.namespace) && change.work().iter().any(|work| is_own(&work.name))
    }
}

impl Api {
    async fn changes(
        &self,
        caller: &Caller,
        request: pb::ListChangesRequest,
        freshness: Freshness,
    ) -> Result<pb::ListChangesResponse, ApiError> {
        let mut found = Violations::default();
        let namespace = found.take("parent", names::parse_namespaces(&request.parent, self.name_max()));
        let size = pages::size(request.page_size, self.0.limits.page_size_max, &mut found);
        let start_at = request.start_time.as_ref().and_then(|time| {
            let time = instant(time);
            if time.is_none() {
                found.add("start_time", "is not a time");
            }
            time
        });
        let pb::ListChangesRequest { resource, caller: by, with_former, .. } = &request;
        let list = format!("ListChanges {} {resource:?} {by:?} {start_at:?} {with_former}", request.parent);
        let before = match pages::place(&list, &request.page_token, &mut found) {
            Some(Place::Change(sequence)) => sequence,
            Some(_of_another_list) => return Err(pages::foreign().into()),
            None => u64::MAX,
        };
        let namespace = found.or(namespace)?;
        let permit = caller.may_on(Right::View, namespace)?;
        let parent = match namespace {
            Some(namespace) => names::namespace_name(namespace),
            None if caller.administers().is_ok() => String::new(),
            None => "namespaces".to_owned(),
        };
        self.barrier(&permit, freshness).await?;
        let selection = Selection { parent, request, start_at };
        let (changes, next) = self.0.replica.read(|state| read_page(state, &selection, before, size));
        Ok(pb::ListChangesResponse {
            changes,
            next_page_token: next.map_or_else(String::new, |next| pages::token(&list, &Place::Change(next))),
        })
    }

    /// Notes a change that a caller asks for. `None` for commands that only the leader proposes.
    pub(super) fn note(&self, permit: &Permit, action: &Action) -> Option<Note> {
        use names::{account_name, backfill_name, calendar_name, namespace_name, pool_name, schedule_name};
        let run_name = |run| {
            let name = |state: &State| {
                let run = state.run(run)?;
                Some(names::run_name(&state.schedule(run.schedule)?.key, run))
            };
            self.0.replica.read(name).unwrap_or_default()
        };
        // A call by a former name belongs in the history of the renamed schedule.
        let present_name = |key: &belfry_core::ScheduleKey| {
            let renamed = self.0.replica.read(|state| state.renamed(key));
            schedule_name(renamed.as_ref().unwrap_or(key))
        };
        let (method, resource) = match action {
            Action::CreateSchedule { key, .. } => ("CreateSchedule", schedule_name(key)),
            Action::UpdateSchedule { key, .. } => ("UpdateSchedule", present_name(key)),
            Action::DeleteSchedule { key, .. } => ("DeleteSchedule", schedule_name(key)),
            Action::PauseSchedule { key, .. } => ("PauseSchedule", present_name(key)),
            // The API asks by it for the answer to a repeated request. It cannot succeed.
            Action::ResumeSchedule { expected: Some(Revision(0)), .. } => return None,
            Action::ResumeSchedule { key, .. } => ("ResumeSchedule", present_name(key)),
            Action::TriggerSchedule { key, .. } => ("TriggerSchedule", present_name(key)),
            Action::Downstream(action) => return self.note(permit, action),
            // No caller has asked for it.
            Action::Declare(declare) if declare.terms.origin == Origin::Switch => {
                let note =
                    Caller::anybody().is_known().note("FollowExecutors", names::owner_name(&declare.owner));
                return Some(Note { caller: belfry_core::schedule::BELFRY.into(), ..note });
            }
            Action::Declare(declare) => {
                let is_kept = |state: &State| {
                    state.owner(&declare.owner).is_some_and(|it| it.set(declare.set.version).is_some())
                };
                let method =
                    if self.0.replica.read(is_kept) { "UseOwnerVersion" } else { "DeclareSchedules" };
                (method, names::owner_name(&declare.owner))
            }
            Action::RegisterArchive { key, .. } => ("RegisterArchive", names::archive_name(key)),
            Action::MakeUp { key, .. } => ("MakeUp", present_name(key)),
            Action::Repair { namespace, plan, .. } => {
                // The backfills and rows of a repair have its actor and reason, too.
                let mut changed = plan.targets.iter().filter(|target| target.has_work());
                let only = match (changed.next(), changed.next()) {
                    (Some(only), None) => {
                        self.0.replica.read(|state| Some(state.schedule(only.schedule)?.key.clone()))
                    }
                    _none_or_several => None,
                };
                (
                    "Repair",
                    schedule_name(
                        &only.unwrap_or_else(|| belfry_core::ScheduleKey::new(namespace.clone(), "-")),
                    ),
                )
            }
            Action::Dismiss { key, .. } => ("DismissDebt", present_name(key)),
            Action::CancelRun { run, .. } => ("CancelRun", run_name(*run)),
            Action::ResolveRun { run, .. } => ("ResolveRun", run_name(*run)),
            Action::RepeatRun { run, .. } => ("RepeatRun", run_name(*run)),
            Action::PutObject { declared, .. } => match declared {
                Declared::Calendar(calendar) => ("PutCalendar", calendar_name(&calendar.key)),
                Declared::Channel(channel) => ("PutChannel", names::channel_name(&channel.key)),
                Declared::Pool(pool) => ("PutPool", pool_name(&pool.name)),
                Declared::Namespace(namespace) => ("PutNamespace", namespace_name(&namespace.name)),
                Declared::Account(account) => ("PutAccount", account_name(&account.name)),
                // Any account can log in and out as often as it likes, which must not fill the audit.
                Declared::Token(token) if token.session.is_some() => return None,
                Declared::Token(token) => ("AddToken", token_name(&token.account, &token.hash)),
            },
            Action::DeleteObject { name, .. } => match name {
                ObjectName::Calendar(key) => ("DeleteCalendar", calendar_name(key)),
                ObjectName::Channel(key) => ("DeleteChannel", names::channel_name(key)),
                ObjectName::Owner(key) => ("DeleteOwner", names::owner_name(key)),
                ObjectName::Archive(key) => ("DeleteArchive", names::archive_name(key)),
                ObjectName::Pool(name) => ("DeletePool", pool_name(name)),
                ObjectName::Namespace(name) => ("DeleteNamespace", namespace_name(name)),
                ObjectName::Account(name) => ("DeleteAccount", account_name(name)),
                ObjectName::Token(account, hash) if account.is_empty() && permit.shows(hash) => return None,
                ObjectName::Token(account, hash) if account.is_empty() => {
                    ("EndSession", format!("sessions/{}", token_id(hash)))
                }
                ObjectName::Token(account, hash) => ("RevokeToken", token_name(account, hash)),
            },
            Action::CreateBackfill { key, .. } => ("CreateBackfill", present_name(key)),
            Action::ControlBackfill { backfill, verb, .. } => {
                let name = |state: &State| {
                    let found = state.backfill(*backfill)?;
                    let key = &state.schedule(found.schedule)?.key;
                    Some(match verb {
                        BackfillVerb::StopRepair => names::repair_name(&key.namespace, found.created.at),
                        BackfillVerb::Pause | BackfillVerb::Resume | BackfillVerb::Cancel => {
                            backfill_name(key, *backfill)
                        }
                    })
                };
                let method = match verb {
                    BackfillVerb::Pause => "PauseBackfill",
                    BackfillVerb::Resume => "ResumeBackfill",
                    BackfillVerb::Cancel => "CancelBackfill",
                    BackfillVerb::StopRepair => "StopRepair",
                };
                (method, self.0.replica.read(name).unwrap_or_default())
            }
            // Each export confirms, and an entry would give the next export something to confirm.
            Action::ReadArchive { .. } | Action::ConfirmArchive { .. } => return None,
            Action::ResumeCluster => ("ResumeCluster", super::cluster::CLUSTER.to_owned()),
            Action::RaiseFeatureLevel(level) => {
                ("RaiseFeatureLevel", crate::leader::upgrade::level_name(*level))
            }
            // SaveSnapshot has written the entry.
            Action::NoteSnapshot => return None,
            Action::EndPauses(_)
            | Action::NoteAlive
            | Action::SetStanding { .. }
            | Action::AmendChannels(_)
            | Action::ChangeRoster(_)
            | Action::DoChores { .. }
            | Action::Retime(_)
            | Action::Rezone { .. }
            | Action::AdvanceBackfill { .. }
            | Action::Fire(_)
            | Action::Begin(_)
            | Action::Complete(_)
            | Action::ExpireLeases(_)
            | Action::ExpireStarts(_)
            | Action::Prune(_)
            | Action::NoteSetBack(_) => return None,
        };
        Some(permit.note(method, resource))
    }

    /// Writes the entry of a call that is no command (AUDIT-1, AUDIT-2).
    pub(super) async fn record(&self, caller: &Caller, method: &'static str, resource: String) {
        let note = caller.is_known().note(method, resource);
        // An empty prune changes nothing in any release, so its note is all that stays.
        let (now, action) = (self.0.clock.now(), Action::Prune(Prune::default()));
        let command = Command { now, request: None, note: Some(note.clone()), action };
        let why = match tokio::time::timeout(ENTRY_WAIT_MAX, self.0.replica.propose(&command)).await {
            Ok(Ok((_, applied))) => return applied.noted.iter().for_each(|change| self.log_change(change)),
            Ok(Err(error)) => error.to_string(),
            Err(_elapsed) => "a majority of the nodes did not store it in time".to_owned(),
        };
        let Note { caller, token, subject, address, method, resource, .. } = note;
        let subject = Some(subject.as_str()).filter(|subject| !subject.is_empty());
        let address = address.map(tracing::field::display);
        tracing::warn!(target: AUDIT, %caller, %token, subject, address, %method, %resource, why, "the call continues without an audit entry");
    }

    /// Writes a log line about a change that this node answered. A cluster without a key has none.
    pub(super) fn log_change(&self, change: &Change) {
        if self.0.guard.keyring().is_none() || !tracing::enabled!(target: AUDIT, tracing::Level::INFO) {
            return;
        }
        let Note { caller, token, subject, person, address, method, resource, .. } = &change.note;
        let [subject, person] =
            [subject, person].map(|name| Some(name.as_str()).filter(|name| !name.is_empty()));
        let address = address.map(tracing::field::display);
        let request = change.request.as_ref().map(|id| own_part(&change.note, id));
        let [before, after] = rights(change).map(|rights| (!rights.is_empty()).then(|| rights.join(", ")));
        tracing::info!(target: AUDIT, %caller, %token, subject, person, address, %method, %resource, request, before, after, "changed");
    }
}

fn token_name(account: &str, hash: &belfry_core::account::TokenHash) -> String {
    format!("{}/tokens/{}", names::account_name(account), token_id(hash))
}

/// The rights before and after a change, in words.
fn rights(change: &Change) -> [Vec<String>; 2] {
    let sides = [change.before.as_deref(), change.after.as_deref()];
    let is_of_namespace = sides.iter().flatten().any(|it| matches!(it.kind, ObjectKind::Namespace(_)));
    sides.map(|side| match side.map_or_else(Vec::new, rights_of) {
        // A namespace that names no pools does not lose all of them.
        none if none.is_empty() && is_of_namespace => vec!["usual pools".to_owned()],
        rights => rights,
    })
}

fn rights_of(object: &Object) -> Vec<String> {
    match &object.kind {
        ObjectKind::Account(account) => {
            let admin = account.admin.then(|| "admin".to_owned());
            let on = account.namespaces.iter().map(|(name, right)| format!("{} {name}", right.name()));
            let pools = account.pools.iter().map(|pool| format!("execute {pool}"));
            let login = account.login.iter().map(|login| {
                let claims = login.claims.iter().map(|(name, value)| format!(" {name}={value}"));
                format!("login {}{}", login.issuer, claims.collect::<String>())
            });
            admin.into_iter().chain(on).chain(pools).chain(login).collect()
        }
        ObjectKind::Token(token) => {
            let end = token.expires_at.map(|at| belfry_timing::format_time(at.0));
            vec![format!("expires {}", end.as_deref().unwrap_or("never"))]
        }
        ObjectKind::Namespace(namespace) => {
            namespace.pools.iter().map(|pool| format!("pool {pool}")).collect()
        }
        ObjectKind::Calendar(_)
        | ObjectKind::Pool(_)
        | ObjectKind::Backfill(_)
        | ObjectKind::Channel(_)
        | ObjectKind::Archive(_)
        | ObjectKind::Owner(_) => Vec::new(),
    }
}

/// Reads changes, the newest first. Returns them with the sequence at which the next page ends.
fn read_page(
    state: &State,
    selection: &Selection,
    before: u64,
    size: usize,
) -> (Vec<pb::Change>, Option<u64>) {
    let (mut page, mut bytes) = (Vec::new(), 0);
    for (read, (sequence, change)) in state.changes_before(before).enumerate() {
        if selection.start_at.is_some_and(|start_at| change.at.plus(ORDERED_WITHIN) < start_at) {
            break;
        }
        if read == READ_PER_PAGE_MAX || page.len() == size || bytes > PAGE_BYTES_MAX {
            return (page, Some(sequence + 1));
        }
        if selection.has(change) {
            let change = encode(state, sequence, change, selection.request.with_former, WORK_LISTED_MAX);
            bytes += change.encoded_len();
            page.push(change);
        }
    }
    (page, None)
}

pub(super) fn encode(
    state: &State,
    id: u64,
    change: &Change,
    with_former: bool,
    work_max: usize,
) -> pb::Change {
    let Change { at, request, note, former, .. } = change;
    let former = if with_former { former.as_ref() } else { None };
    let former = former.map(|former| pb::Schedule {
        name: note.resource.to_string(),
        generation: former.generation.0,
        ..declaration(&former.definition, hides_credentials(state))
    });
    let [rights_before, rights_after] = rights(change);
    let mut message = pb::Change {
        id,
        change_time: Some(timestamp(*at)),
        caller: note.caller.to_string(),
        token_id: note.token.to_string(),
        subject: note.subject.to_string(),
        person: note.person.to_string(),
        address: note.address.map_or_else(String::new, |address| address.to_string()),
        method: note.method.to_string(),
        resource: note.resource.to_string(),
        request_id: request.as_ref().map_or_else(String::new, |id| own_part(note, id)),
        former,
        actor: change.actor.to_string(),
        reason: change.reason.to_string(),
        rights_before,
        rights_after,
        warning: match change.note.dropped.as_str() {
            "" => String::new(),
            parts => format!("Its client may not have known what it dropped: {parts}"),
        },
        ..Default::default()
    };
    add_details(change, work_max, &mut message);
    message
}

/// The request id as the caller chose it: the ids of a caller with a token have their owner before them.
fn own_part(note: &Note, id: &DrawnId) -> String {
    id.with_text(|id| match id.split_once('/') {
        Some((_, own)) if !note.token.is_empty() => own.to_owned(),
        _ => id.to_owned(),
    })
}
