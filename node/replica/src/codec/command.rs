//! Commands as log entries.

use arcstr::ArcStr;
use belfry_core::backfill::{BackfillRequest, BackfillVerb, LastInstants};
use belfry_core::command::{
    Action, Command, LeaseLoss, Previous, Prune, RequestKey, ResumeMissed, Retime, Retimed, Rezoned, Slip,
    TriggerOverlap,
};
use belfry_core::coverage::Window;
use belfry_core::object::ObjectName;
use belfry_core::run::{Reason, Resolution};
use belfry_core::schedule::HoldKind;
use belfry_core::zones::LastPart;
use belfry_core::{
    BackfillId, FencingToken, Generation, Revision, RunId, ScheduleId, ScheduleKey, UnixMillis,
};
use belfry_internal as pb;
use belfry_internal::command::Action as Wire;
use bytes::Bytes;
use prost::Message;

use super::changes::{NoteDecoder, NoteEncoder};
use super::definition::{DefinitionDecoder, DefinitionEncoder, Stored};
use super::packed::{BeginBlob, FireBlob};
use super::records::encode_pause;
use super::{CodecError, archives, creation, objects, owners, packed, repairs, required};

/// Encodes a command as a log entry.
pub fn encode_command(command: &Command) -> Bytes {
    CommandEncoder::default().encode(command)
}

/// Decodes the command of a log entry.
pub fn decode_command(entry: &Bytes) -> Result<Command, CodecError> {
    CommandDecoder::default().decode(entry)
}

/// Encodes a sequence of commands. A definition that several share is encoded once.
#[derive(Default)]
pub struct CommandEncoder {
    definitions: DefinitionEncoder,
    notes: NoteEncoder,
}

impl CommandEncoder {
    /// Encodes a command as a log entry.
    pub fn encode(&mut self, command: &Command) -> Bytes {
        let (request_id, fingerprint) = match &command.request {
            Some(request) => (request.id.with_text(str::to_owned), request.fingerprint),
            None => Default::default(),
        };
        let message = pb::Command {
            now_unix_ms: command.now.0,
            request_id,
            fingerprint,
            note: command.note.as_ref().map(|note| self.notes.encode(note)),
            action: Some(encode_action(&command.action, &mut self.definitions)),
        };
        message.encode_to_vec().into()
    }
}

/// Decodes a sequence of commands. A definition that several share is decoded once.
#[derive(Default)]
pub struct CommandDecoder {
    definitions: DefinitionDecoder,
    notes: NoteDecoder,
    namespace: ArcStr,
}

impl CommandDecoder {
    /// Decodes the command of a log entry.
    pub fn decode(&mut self, entry: &Bytes) -> Result<Command, CodecError> {
        let message = pb::Command::decode(entry.clone())?;
        let request = (!message.request_id.is_empty())
            .then(|| RequestKey { id: message.request_id.into(), fingerprint: message.fingerprint });
        let action = decode_action(required(message.action, "Command", "action")?, self)?;
        let note = message.note.map(|note| self.notes.decode(&note)).transpose()?;
        Ok(Command { now: UnixMillis(message.now_unix_ms), request, note, action })
    }
}

fn encode_action(action: &Action, definitions: &mut DefinitionEncoder) -> Wire {
    match action {
        Action::CreateSchedule { key, uid, definition, previous, next_fire_at, calendars, pause } => {
            let (definition, declared) = definitions.encode(definition).fields();
            let create = pb::CreateSchedule {
                key: encode_key(key),
                uid: uid.with_text(str::to_owned),
                definition,
                declared,
                next_fire_unix_ms: next_fire_at.map(|at| at.0),
                first_period_ms: super::creation::encode_previous(
                    previous.and_then(Previous::at),
                    *next_fire_at,
                ),
                slip: previous.and_then(Previous::slip).map(encode_slip),
                pause: pause.as_ref().map(encode_pause),
                calendars_revision: calendars.0,
            };
            Wire::CreateSchedule(create.encode_to_vec().into())
        }
        Action::UpdateSchedule { key, expected, definition, retime, calendars, slip } => {
            let (retime, next) = match retime {
                Retime::Keep => (false, None),
                Retime::From(next) => (true, next.map(|at| at.0)),
            };
            let (definition, declared) = definitions.encode(definition).fields();
            Wire::UpdateSchedule(pb::UpdateSchedule {
                key: encode_key(key),
                expected_revision: expected.map(|revision| revision.0),
                definition,
                declared,
                retime,
                next_fire_unix_ms: next,
                calendars_revision: calendars.0,
                slip: slip.map(encode_slip),
            })
        }
        Action::DeleteSchedule { key, expected, dismiss } => Wire::DeleteSchedule(pb::DeleteSchedule {
            dismiss: *dismiss,
            key: encode_key(key),
            expected_revision: expected.map(|revision| revision.0),
        }),
        Action::PauseSchedule { key, expected, reason, actor, until, kind } => {
            Wire::PauseSchedule(pb::PauseSchedule {
                key: encode_key(key),
                expected_revision: expected.map(|revision| revision.0),
                reason: reason.clone(),
                actor: actor.clone(),
                until_unix_ms: until.map(|until| until.0),
                kind: kind.map_or(0, |kind| kind as u32),
            })
        }
        Action::ResumeSchedule { key, expected, reason, missed, since, actor } => {
            let (missed, from_at, instants) = match missed {
                // The default is 0, so that entries of feature level 1 keep their bytes.
                ResumeMissed::Skip => (0, UnixMillis::default(), 0),
                ResumeMissed::Owe => (4, UnixMillis::default(), 0),
                ResumeMissed::Coalesce => (2, UnixMillis::default(), 0),
                ResumeMissed::FireAll { from_at, expected } => (3, *from_at, *expected),
            };
            Wire::ResumeSchedule(pb::ResumeSchedule {
                key: encode_key(key),
                expected_revision: expected.map(|revision| revision.0),
                missed,
                actor: actor.to_string(),
                from_unix_ms: from_at.0,
                expected: instants,
                since_unix_ms: since.map(|since| since.0),
                reason: reason.clone(),
            })
        }
        Action::Downstream(action) => match encode_action(action, definitions) {
            Wire::TriggerSchedule(it) => {
                Wire::TriggerSchedule(pb::TriggerSchedule { downstream: true, ..it })
            }
            Wire::CreateBackfill(it) => Wire::CreateBackfill(pb::CreateBackfill { downstream: true, ..it }),
            other => other,
        },
        Action::EndPauses(schedules) => {
            Wire::EndPauses(pb::EndPauses { schedules: schedules.iter().map(|id| id.0).collect() })
        }
        Action::TriggerSchedule { key, actor, params, overlap, ignores_freeze, is_extra } => {
            Wire::TriggerSchedule(pb::TriggerSchedule {
                ignores_freeze: *ignores_freeze,
                is_extra: *is_extra,
                params: params.clone(),
                downstream: false,
                key: encode_key(key),
                actor: actor.to_string(),
                // The default is 0 here, too.
                overlap: match overlap {
                    TriggerOverlap::Wait => 0,
                    TriggerOverlap::Allow | TriggerOverlap::Refuse => *overlap as u32,
                },
            })
        }
        Action::CancelRun { run, actor, reason } => Wire::CancelRun(pb::CancelRun {
            run: run.0,
            actor: actor.to_string(),
            reason: reason.to_string(),
        }),
        Action::ResolveRun { run, resolution, actor, reason } => Wire::ResolveRun(pb::ResolveRun {
            run: run.0,
            outcome: *resolution as u32,
            actor: actor.to_string(),
            reason: reason.to_string(),
        }),
        Action::MakeUp { key, nominal_at, actor, reason } => Wire::MakeUp(pb::MakeUp {
            key: encode_key(key),
            nominal_unix_ms: nominal_at.0,
            actor: actor.to_string(),
            reason: reason.to_string(),
        }),
        Action::Repair { namespace, plan, actor, reason } => Wire::Repair(pb::Repair {
            namespace: namespace.to_string(),
            plan: Some(repairs::encode_plan(plan)),
            actor: actor.to_string(),
            reason: reason.to_string(),
        }),
        Action::Dismiss { key, within, actor, reason } => Wire::Dismiss(pb::Dismiss {
            key: encode_key(key),
            after_unix_ms: within.start.0,
            until_unix_ms: within.end.0,
            actor: actor.to_string(),
            reason: reason.to_string(),
        }),
        Action::RepeatRun { run, actor, reason, unless_done } => Wire::RepeatRun(pb::RepeatRun {
            unless_done: *unless_done,
            run: run.0,
            actor: actor.to_string(),
            reason: reason.to_string(),
        }),
        Action::PutObject { declared, expected } => Wire::PutObject(pb::PutObject {
            expected_revision: expected.map(|revision| revision.0),
            object: Some(objects::encode_declared(declared)),
        }),
        Action::DeleteObject { name, expected } => Wire::DeleteObject(pb::DeleteObject {
            expected_revision: expected.map(|revision| revision.0),
            name: Some(encode_name(name)),
        }),
        Action::AmendChannels(amendments) => Wire::AmendChannels(pb::AmendChannels {
            items: amendments.iter().map(objects::encode_amendment).collect(),
        }),
        Action::Declare(declare) => Wire::Declare(owners::encode_declare(declare)),
        Action::RegisterArchive { key, folder, by_administrator, creator } => {
            Wire::RegisterArchive(pb::ArchiveCall {
                creator: creator.to_string(),
                by_administrator: *by_administrator,
                ..archives::encode_call(key, folder, Default::default())
            })
        }
        Action::ReadArchive { key, folder, position } => {
            Wire::ReadArchive(archives::encode_call(key, folder, *position))
        }
        Action::ConfirmArchive { key, folder, position } => {
            Wire::ConfirmArchive(archives::encode_call(key, folder, *position))
        }
        Action::NoteSetBack(lost) => Wire::NoteSetBack(super::recovery::encode_lost(lost)),
        Action::ResumeCluster => Wire::ResumeCluster(true),
        Action::SetStanding { owner, expected, standing } => {
            Wire::SetStanding(owners::encode_set_standing(owner, *expected, standing))
        }
        Action::NoteSnapshot => Wire::NoteSnapshot(true),
        Action::NoteAlive => Wire::NoteAlive(true),
        Action::DoChores { batch } => Wire::DoChores(*batch),
        Action::ChangeRoster(change) => Wire::ChangeRoster(pb::ChangeRoster {
            schedule: change.group.0,
            revision: change.revision.0,
            joined: change.joined.clone(),
            left: change.left.iter().cloned().collect(),
        }),
        Action::Retime(retimed) => Wire::Retime(pb::Retime {
            items: retimed
                .iter()
                .map(|retimed| pb::retime::Item {
                    schedule: retimed.schedule.0,
                    generation: retimed.generation.0,
                    calendars_revision: retimed.calendars.0,
                    next_fire_unix_ms: retimed.next_fire_at.map(|at| at.0),
                    occurrences: retimed.occurrences.clone().into(),
                })
                .collect(),
        }),
        Action::Rezone { version, rezoned, last } => Wire::Rezone(pb::Rezone {
            version: version.clone(),
            items: rezoned
                .iter()
                .map(|rezoned| pb::rezone::Item {
                    schedule: rezoned.schedule.0,
                    generation: rezoned.generation.0,
                    former_unix_ms: rezoned.former.0,
                    next_fire_unix_ms: rezoned.next_fire_at.map(|at| at.0),
                })
                .collect(),
            last: *last == LastPart::Yes,
        }),
        Action::CreateBackfill { key, request } => Wire::CreateBackfill(pb::CreateBackfill {
            downstream: false,
            key: encode_key(key),
            from_unix_ms: request.from_at.0,
            until_unix_ms: request.until_at.0,
            mode: request.mode as u32,
            scope: objects::encode_scope(request.scope),
            expected: request.expected,
            actor: request.actor.to_string(),
            reason: request.reason.to_string(),
        }),
        Action::AdvanceBackfill { backfill, previous, instants, last } => {
            Wire::AdvanceBackfill(pb::AdvanceBackfill {
                backfill: backfill.0,
                previous_unix_ms: previous.map(|at| at.0),
                instants_unix_ms: instants.iter().map(|at| at.0).collect(),
                last: *last == LastInstants::Yes,
            })
        }
        Action::ControlBackfill { backfill, verb, actor, reason } => {
            Wire::ControlBackfill(pb::ControlBackfill {
                backfill: backfill.0,
                verb: *verb as u32,
                actor: actor.to_string(),
                reason: reason.to_string(),
            })
        }
        Action::Fire(groups) => match packed::encode_fire(groups) {
            FireBlob::Plain(blob) => Wire::Fire(blob),
            FireBlob::Detailed(blob) => Wire::FireWithDetails(blob),
        },
        Action::Begin(groups) => match packed::encode_begin(groups) {
            BeginBlob::Plain(blob) => Wire::Begin(blob),
            BeginBlob::Named(blob) => Wire::BeginNamed(blob),
        },
        Action::Complete(completions) => Wire::Complete(packed::encode_complete(completions)),
        Action::ExpireLeases(losses) => Wire::ExpireLeases(pb::ExpireLeases {
            items: losses
                .iter()
                .map(|loss| pb::expire_leases::Item {
                    run: loss.run.0,
                    fencing_token: loss.token.0,
                    reason: loss.reason as u32,
                })
                .collect(),
        }),
        Action::ExpireStarts(runs) => {
            Wire::ExpireStarts(pb::ExpireStarts { runs: runs.iter().map(|run| run.0).collect() })
        }
        Action::Prune(prune) => Wire::Prune(pb::Prune {
            runs: prune.runs.iter().map(|run| run.0).collect(),
            reports: prune.reports.iter().map(|run| run.0).collect(),
            outputs: prune.outputs.iter().map(|run| run.0).collect(),
            answers: prune.answers.clone(),
            changes_before: prune.changes_before,
            changes: prune.changes.clone(),
            formers: prune.formers.clone(),
            retired: prune.retired.iter().map(|id| id.0).collect(),
        }),
        Action::RaiseFeatureLevel(level) => Wire::RaiseFeatureLevel(pb::RaiseFeatureLevel { level: *level }),
    }
}

fn decode_action(action: Wire, decoder: &mut CommandDecoder) -> Result<Action, CodecError> {
    let is_downstream = matches!(
        action,
        Wire::TriggerSchedule(pb::TriggerSchedule { downstream: true, .. })
            | Wire::CreateBackfill(pb::CreateBackfill { downstream: true, .. })
    );
    let action = decode_alone(action, decoder)?;
    Ok(if is_downstream { Action::Downstream(Box::new(action)) } else { action })
}

fn decode_alone(action: Wire, decoder: &mut CommandDecoder) -> Result<Action, CodecError> {
    let definitions = &mut decoder.definitions;
    Ok(match action {
        Wire::CreateSchedule(create) => creation::decode(&create, &mut decoder.namespace, definitions)?,
        Wire::UpdateSchedule(update) => Action::UpdateSchedule {
            key: decode_key(update.key)?,
            expected: update.expected_revision.map(Revision),
            definition: definitions.decode(&Stored::of(&update.definition, &update.declared))?,
            retime: match update.retime {
                false => Retime::Keep,
                true => Retime::From(update.next_fire_unix_ms.map(UnixMillis)),
            },
            calendars: Revision(update.calendars_revision),
            slip: update.slip.map(decode_slip),
        },
        Wire::DeleteSchedule(delete) => Action::DeleteSchedule {
            key: decode_key(delete.key)?,
            expected: delete.expected_revision.map(Revision),
            dismiss: delete.dismiss,
        },
        Wire::PauseSchedule(pause) => Action::PauseSchedule {
            key: decode_key(pause.key)?,
            expected: pause.expected_revision.map(Revision),
            reason: pause.reason,
            actor: pause.actor,
            until: pause.until_unix_ms.map(UnixMillis),
            kind: HoldKind::from_number(pause.kind),
        },
        Wire::ResumeSchedule(resume) => Action::ResumeSchedule {
            key: decode_key(resume.key)?,
            expected: resume.expected_revision.map(Revision),
            reason: resume.reason,
            missed: match resume.missed {
                0 | 1 => ResumeMissed::Skip,
                2 => ResumeMissed::Coalesce,
                3 => ResumeMissed::FireAll {
                    from_at: UnixMillis(resume.from_unix_ms),
                    expected: resume.expected,
                },
                4 => ResumeMissed::Owe,
                other => return Err(unknown("missed", other)),
            },
            since: resume.since_unix_ms.map(UnixMillis),
            actor: resume.actor.into(),
        },
        Wire::EndPauses(end) => Action::EndPauses(end.schedules.into_iter().map(ScheduleId).collect()),
        Wire::TriggerSchedule(trigger) => Action::TriggerSchedule {
            ignores_freeze: trigger.ignores_freeze,
            is_extra: trigger.is_extra,
            key: decode_key(trigger.key)?,
            actor: trigger.actor.into(),
            params: trigger.params,
            overlap: match trigger.overlap {
                0 | 1 => TriggerOverlap::Wait,
                2 => TriggerOverlap::Allow,
                3 => TriggerOverlap::Refuse,
                other => return Err(unknown("overlap", other)),
            },
        },
        Wire::CancelRun(cancel) => Action::CancelRun {
            run: RunId(cancel.run),
            actor: cancel.actor.into(),
            reason: cancel.reason.into(),
        },
        Wire::ResolveRun(resolve) => Action::ResolveRun {
            run: RunId(resolve.run),
            resolution: decode_resolution(resolve.outcome)?,
            actor: resolve.actor.into(),
            reason: resolve.reason.into(),
        },
        Wire::RepeatRun(repeat) => Action::RepeatRun {
            run: RunId(repeat.run),
            actor: repeat.actor.into(),
            reason: repeat.reason.into(),
            unless_done: repeat.unless_done,
        },
        Wire::MakeUp(make_up) => Action::MakeUp {
            key: decode_key(make_up.key)?,
            nominal_at: UnixMillis(make_up.nominal_unix_ms),
            actor: make_up.actor.into(),
            reason: make_up.reason.into(),
        },
        Wire::Repair(repair) => Action::Repair {
            namespace: repair.namespace.into(),
            plan: Box::new(repairs::decode_plan(required(repair.plan, "Repair", "plan")?)?),
            actor: repair.actor.into(),
            reason: repair.reason.into(),
        },
        Wire::Dismiss(dismiss) => Action::Dismiss {
            key: decode_key(dismiss.key)?,
            within: Window::new(UnixMillis(dismiss.after_unix_ms), UnixMillis(dismiss.until_unix_ms)),
            actor: dismiss.actor.into(),
            reason: dismiss.reason.into(),
        },
        Wire::PutObject(put) => Action::PutObject {
            declared: objects::decode_declared(required(put.object, "PutObject", "object")?)?,
            expected: put.expected_revision.map(Revision),
        },
        Wire::DeleteObject(delete) => Action::DeleteObject {
            name: decode_name(required(delete.name, "DeleteObject", "name")?)?,
            expected: delete.expected_revision.map(Revision),
        },
        Wire::AmendChannels(amend) => {
            Action::AmendChannels(amend.items.iter().map(objects::decode_amendment).collect())
        }
        Wire::Declare(declare) => Action::Declare(Box::new(owners::decode_declare(declare, definitions)?)),
        Wire::RegisterArchive(call) => archives::decode_registration(call),
        Wire::ReadArchive(call) => archives::decode_read(call),
        Wire::ConfirmArchive(call) => archives::decode_confirmation(call),
        Wire::NoteSetBack(lost) => Action::NoteSetBack(Box::new(super::recovery::decode_lost(lost))),
        Wire::ResumeCluster(_) => Action::ResumeCluster,
        Wire::SetStanding(given) => owners::decode_set_standing(given)?,
        Wire::NoteSnapshot(_) => Action::NoteSnapshot,
        Wire::NoteAlive(_) => Action::NoteAlive,
        Wire::DoChores(batch) => Action::DoChores { batch },
        Wire::ChangeRoster(change) => Action::ChangeRoster(belfry_core::each::RosterChange {
            group: ScheduleId(change.schedule),
            revision: Revision(change.revision),
            joined: change.joined,
            left: change.left.into_iter().collect(),
        }),
        Wire::Retime(retime) => {
            let item = |item: pb::retime::Item| Retimed {
                schedule: ScheduleId(item.schedule),
                generation: Generation(item.generation),
                calendars: Revision(item.calendars_revision),
                occurrences: item.occurrences.into(),
                next_fire_at: item.next_fire_unix_ms.map(UnixMillis),
            };
            Action::Retime(retime.items.into_iter().map(item).collect())
        }
        Wire::Rezone(rezone) => {
            let item = |item: pb::rezone::Item| Rezoned {
                schedule: ScheduleId(item.schedule),
                generation: Generation(item.generation),
                former: UnixMillis(item.former_unix_ms),
                next_fire_at: item.next_fire_unix_ms.map(UnixMillis),
            };
            Action::Rezone {
                version: rezone.version,
                rezoned: rezone.items.into_iter().map(item).collect(),
                last: if rezone.last { LastPart::Yes } else { LastPart::No },
            }
        }
        Wire::CreateBackfill(create) => Action::CreateBackfill {
            key: decode_key(create.key)?,
            request: BackfillRequest {
                from_at: UnixMillis(create.from_unix_ms),
                until_at: UnixMillis(create.until_unix_ms),
                mode: objects::decode_mode(create.mode)?,
                scope: objects::decode_scope(create.scope),
                expected: create.expected,
                actor: create.actor.into(),
                reason: create.reason.into(),
            },
        },
        Wire::AdvanceBackfill(advance) => Action::AdvanceBackfill {
            backfill: BackfillId(advance.backfill),
            previous: advance.previous_unix_ms.map(UnixMillis),
            instants: advance.instants_unix_ms.into_iter().map(UnixMillis).collect(),
            last: if advance.last { LastInstants::Yes } else { LastInstants::No },
        },
        Wire::ControlBackfill(control) => Action::ControlBackfill {
            backfill: BackfillId(control.backfill),
            verb: match control.verb {
                1 => BackfillVerb::Pause,
                2 => BackfillVerb::Resume,
                3 => BackfillVerb::Cancel,
                4 => BackfillVerb::StopRepair,
                other => return Err(unknown("verb", other)),
            },
            actor: control.actor.into(),
            reason: control.reason.into(),
        },
        Wire::Fire(blob) => Action::Fire(packed::decode_fire(&FireBlob::Plain(blob))?),
        Wire::FireWithDetails(blob) => Action::Fire(packed::decode_fire(&FireBlob::Detailed(blob))?),
        Wire::Begin(blob) => Action::Begin(packed::decode_begin(&BeginBlob::Plain(blob))?),
        Wire::BeginNamed(blob) => Action::Begin(packed::decode_begin(&BeginBlob::Named(blob))?),
        Wire::Complete(blob) => Action::Complete(packed::decode_complete(&blob)?),
        Wire::ExpireLeases(expire) => {
            Action::ExpireLeases(expire.items.into_iter().map(decode_loss).collect::<Result<_, _>>()?)
        }
        Wire::ExpireStarts(expire) => Action::ExpireStarts(expire.runs.into_iter().map(RunId).collect()),
        Wire::Prune(prune) => Action::Prune(Prune {
            runs: prune.runs.into_iter().map(RunId).collect(),
            reports: prune.reports.into_iter().map(RunId).collect(),
            outputs: prune.outputs.into_iter().map(RunId).collect(),
            answers: prune.answers,
            changes_before: prune.changes_before,
            changes: prune.changes,
            formers: prune.formers,
            retired: prune.retired.into_iter().map(ScheduleId).collect(),
        }),
        Wire::RaiseFeatureLevel(raise) => Action::RaiseFeatureLevel(raise.level),
    })
}

pub(super) fn decode_resolution(number: u32) -> Result<Resolution, CodecError> {
    match number {
        1 => Ok(Resolution::Succeeded),
        2 => Ok(Resolution::Failed),
        3 => Ok(Resolution::DidNotRun),
        other => Err(unknown("outcome", other)),
    }
}

pub(super) fn unknown(field: &'static str, value: u32) -> CodecError {
    CodecError::Unknown { field, value: value.into() }
}

fn encode_name(name: &ObjectName) -> pb::delete_object::Name {
    use pb::delete_object::Name;
    match name {
        ObjectName::Calendar(key) => Name::Calendar(pb::ScheduleKey {
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
        }),
        ObjectName::Channel(key) => Name::Channel(pb::ScheduleKey {
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
        }),
        ObjectName::Owner(key) => {
            Name::Owner(pb::ScheduleKey { namespace: key.namespace.to_string(), name: key.name.to_string() })
        }
        ObjectName::Archive(key) => Name::Archive(pb::ScheduleKey {
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
        }),
        ObjectName::Pool(name) => Name::Pool(name.to_string()),
        ObjectName::Namespace(name) => Name::Namespace(name.to_string()),
        ObjectName::Account(name) => Name::Account(name.to_string()),
        ObjectName::Token(account, hash) => {
            Name::Token(pb::TokenName { account: account.to_string(), hash: hash.to_vec().into() })
        }
    }
}

fn decode_name(name: pb::delete_object::Name) -> Result<ObjectName, CodecError> {
    use pb::delete_object::Name;
    Ok(match name {
        Name::Calendar(key) => ObjectName::Calendar(ScheduleKey::new(key.namespace, key.name)),
        Name::Channel(key) => ObjectName::Channel(ScheduleKey::new(key.namespace, key.name)),
        Name::Owner(key) => ObjectName::Owner(ScheduleKey::new(key.namespace, key.name)),
        Name::Archive(key) => ObjectName::Archive(ScheduleKey::new(key.namespace, key.name)),
        Name::Pool(name) => ObjectName::Pool(name.into()),
        Name::Namespace(name) => ObjectName::Namespace(name.into()),
        Name::Account(name) => ObjectName::Account(name.into()),
        Name::Token(token) => {
            ObjectName::Token(token.account.into(), objects::fixed(&token.hash, "token hash")?)
        }
    })
}

fn encode_key(key: &ScheduleKey) -> Option<pb::ScheduleKey> {
    Some(pb::ScheduleKey { namespace: key.namespace.as_str().into(), name: key.name.as_str().into() })
}

fn decode_key(key: Option<pb::ScheduleKey>) -> Result<ScheduleKey, CodecError> {
    let key = required(key, "Command", "key")?;
    Ok(ScheduleKey::new(key.namespace, key.name))
}

fn decode_loss(item: pb::expire_leases::Item) -> Result<LeaseLoss, CodecError> {
    let reason = Reason::from_number(item.reason)
        .ok_or(CodecError::Unknown { field: "reason", value: item.reason.into() })?;
    Ok(LeaseLoss { run: RunId(item.run), token: FencingToken(item.fencing_token), reason })
}

pub(super) fn encode_slip(slip: Slip) -> pb::Slip {
    let (left_out_since_unix_ms, second_instant_unix_ms) = match slip {
        Slip::LeavesOut(since) => (Some(since.0), None),
        Slip::Skips(second) => (None, Some(second.0)),
        Slip::Doubles => (None, None),
    };
    pb::Slip { left_out_since_unix_ms, second_instant_unix_ms }
}

pub(super) fn decode_slip(slip: pb::Slip) -> Slip {
    match (slip.left_out_since_unix_ms, slip.second_instant_unix_ms) {
        (Some(since), _) => Slip::LeavesOut(UnixMillis(since)),
        (None, Some(second)) => Slip::Skips(UnixMillis(second)),
        (None, None) => Slip::Doubles,
    }
}
