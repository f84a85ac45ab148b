//! Calendars, pools, namespaces, backfills, accounts, tokens and channels: in commands and in records.

use std::sync::Arc;
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::account::{Account, Login, Person, Right, Session, SessionKind, Token};
use belfry_core::backfill::{Backfill, BackfillCounts, BackfillMode, BackfillScope, BackfillState};
use belfry_core::channel::{Amendment, Channel, Secrets};
use belfry_core::object::{Calendar, Closed, Declared, Namespace, Object, ObjectKind, Pool, Rate};
use belfry_core::{BackfillId, ObjectId, Revision, ScheduleId, ScheduleKey, UnixMillis};
use belfry_internal as pb;
use pb::object::Object as Wire;

use super::records::{decode_reason, decode_verdict, encode_verdict};
use super::{CodecError, archives, definition, owners, repairs, required};

pub(super) fn encode(object: &Object) -> pb::Object {
    pb::Object {
        id: object.id.0,
        revision: object.revision.0,
        updated_unix_ms: object.updated_at.0,
        closed_reason: object.closed.map_or(0, |closed| closed.reason as u32),
        closed_until_unix_ms: object.closed.map_or(0, |closed| closed.until.0),
        channel: object.channel().map(|channel| encode_channel(channel)),
        owner: object.owner().map(owners::encode),
        archive: object.archive().map(archives::encode).map(Box::new),
        object: Some(match &object.kind {
            ObjectKind::Archive(archive) => Wire::Calendar(encode_calendar(&archive.disguise())),
            ObjectKind::Channel(channel) => Wire::Calendar(encode_calendar(&channel.disguise())),
            ObjectKind::Owner(owner) => Wire::Calendar(encode_calendar(&owner.disguise())),
            ObjectKind::Calendar(calendar) => Wire::Calendar(encode_calendar(calendar)),
            ObjectKind::Pool(pool) => Wire::Pool(encode_pool(pool)),
            ObjectKind::Namespace(namespace) => Wire::Namespace(encode_namespace(namespace)),
            ObjectKind::Backfill(backfill) => Wire::Backfill(encode_backfill(backfill)),
            ObjectKind::Account(account) => Wire::Account(encode_account(account)),
            ObjectKind::Token(token) => Wire::Token(encode_token(token)),
        }),
    }
}

pub(super) fn decode(object: pb::Object) -> Result<Object, CodecError> {
    let until = UnixMillis(object.closed_until_unix_ms);
    let closed = decode_reason(object.closed_reason)?.map(|reason| Closed { reason, until });
    let kind = match required(object.object, "Object", "object")? {
        Wire::Calendar(calendar) => match (object.channel, object.owner, object.archive) {
            (Some(channel), ..) => ObjectKind::Channel(decode_channel(channel)),
            (None, Some(owner), _) => ObjectKind::Owner(owners::decode(owner, Revision(object.revision))?),
            (None, None, Some(archive)) => ObjectKind::Archive(Box::new(archives::decode(*archive))),
            (None, None, None) => ObjectKind::Calendar(decode_calendar(calendar)),
        },
        Wire::Pool(pool) => ObjectKind::Pool(decode_pool(pool)),
        Wire::Namespace(namespace) => ObjectKind::Namespace(decode_namespace(namespace)),
        Wire::Backfill(backfill) => {
            ObjectKind::Backfill(Box::new(decode_backfill(BackfillId(object.id), backfill)?))
        }
        Wire::Account(account) => ObjectKind::Account(Arc::new(decode_account(account)?)),
        Wire::Token(token) => ObjectKind::Token(decode_token(&token)?),
    };
    Ok(Object {
        id: ObjectId(object.id),
        revision: Revision(object.revision),
        updated_at: UnixMillis(object.updated_unix_ms),
        closed,
        kind,
    })
}

pub(super) fn encode_declared(declared: &Declared) -> pb::put_object::Object {
    use pb::put_object::Object as Put;
    match declared {
        Declared::Calendar(calendar) => Put::Calendar(encode_calendar(calendar)),
        Declared::Channel(channel) => Put::Channel(encode_channel(channel)),
        Declared::Pool(pool) => Put::Pool(encode_pool(pool)),
        Declared::Namespace(namespace) => Put::Namespace(encode_namespace(namespace)),
        Declared::Account(account) => Put::Account(encode_account(account)),
        Declared::Token(token) => Put::Token(encode_token(token)),
    }
}

pub(super) fn decode_declared(put: pb::put_object::Object) -> Result<Declared, CodecError> {
    use pb::put_object::Object as Put;
    Ok(match put {
        Put::Calendar(calendar) => Declared::Calendar(decode_calendar(calendar)),
        Put::Channel(channel) => Declared::Channel(decode_channel(channel)),
        Put::Pool(pool) => Declared::Pool(decode_pool(pool)),
        Put::Namespace(namespace) => Declared::Namespace(decode_namespace(namespace)),
        Put::Account(account) => Declared::Account(Arc::new(decode_account(account)?)),
        Put::Token(token) => Declared::Token(decode_token(&token)?),
    })
}

fn encode_channel(channel: &Channel) -> pb::Channel {
    pb::Channel {
        namespace: channel.key.namespace.to_string(),
        name: channel.key.name.to_string(),
        declared: channel.declared.clone(),
        secrets: Some(encode_secrets(&channel.secrets)),
        memory: channel.memory.clone(),
    }
}

/// Copies the bytes. A slice would keep the whole log entry or block in memory.
fn decode_channel(channel: pb::Channel) -> Arc<Channel> {
    Arc::new(Channel {
        key: ScheduleKey::new(channel.namespace, channel.name),
        declared: channel.declared.to_vec().into(),
        secrets: channel.secrets.as_ref().map(decode_secrets).unwrap_or_default(),
        memory: channel.memory.to_vec().into(),
    })
}

fn encode_secrets(secrets: &Secrets) -> pb::SealedSecrets {
    pb::SealedSecrets { version: secrets.version, sealed: secrets.sealed.clone() }
}

fn decode_secrets(secrets: &pb::SealedSecrets) -> Secrets {
    Secrets { version: secrets.version, sealed: secrets.sealed.to_vec().into() }
}

pub(super) fn encode_amendment(amendment: &Amendment) -> pb::amend_channels::Item {
    pb::amend_channels::Item {
        channel: amendment.channel.0,
        memory: amendment.memory.clone(),
        secrets: amendment.secrets.as_ref().map(encode_secrets),
    }
}

pub(super) fn decode_amendment(item: &pb::amend_channels::Item) -> Amendment {
    Amendment {
        channel: ObjectId(item.channel),
        memory: item.memory.as_ref().map(|memory| memory.to_vec().into()),
        secrets: item.secrets.as_ref().map(decode_secrets),
    }
}

fn encode_account(account: &Account) -> pb::Account {
    pb::Account {
        name: account.name.to_string(),
        description: account.description.clone(),
        admin: account.admin,
        namespaces: account
            .namespaces
            .iter()
            .map(|(name, right)| (name.to_string(), *right as u32))
            .collect(),
        pools: account.pools.iter().map(ToString::to_string).collect(),
        login_issuer: account.login.as_ref().map_or_else(String::new, |login| login.issuer.to_string()),
        login_claims: account.login.iter().flat_map(|login| &login.claims).map(texts).collect(),
    }
}

fn texts((name, value): (&ArcStr, &ArcStr)) -> (String, String) {
    (name.to_string(), value.to_string())
}

fn decode_account(account: pb::Account) -> Result<Account, CodecError> {
    let right = |(name, number): (String, u32)| {
        let right = Right::from_number(number);
        let right = right.ok_or(CodecError::Unknown { field: "right", value: number.into() })?;
        Ok((name.into(), right))
    };
    Ok(Account {
        name: account.name.into(),
        description: account.description,
        admin: account.admin,
        namespaces: account.namespaces.into_iter().map(right).collect::<Result<_, CodecError>>()?,
        pools: account.pools.into_iter().map(Into::into).collect(),
        login: (!account.login_issuer.is_empty()).then(|| Login {
            issuer: account.login_issuer.into(),
            claims: account
                .login_claims
                .into_iter()
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
        }),
    })
}

fn encode_token(token: &Token) -> pb::Token {
    pb::Token {
        account: token.account.to_string(),
        hash: token.hash.to_vec().into(),
        cluster_key: token.cluster_key.to_vec().into(),
        created_unix_ms: token.created_at.0,
        expires_unix_ms: token.expires_at.map(|at| at.0),
        session: token.session.as_deref().map(encode_session),
    }
}

fn encode_session(session: &Session) -> pb::Session {
    pb::Session {
        is_for_command_line: session.kind == SessionKind::CommandLine,
        parent: session.parent.map(|parent| parent.to_vec().into()).unwrap_or_default(),
        account: session.account.to_string(),
        person: session.person.as_deref().map(|person| pb::session::Person {
            issuer: person.issuer.to_string(),
            key: person.key.to_vec().into(),
            subject: person.subject.to_string(),
            name: person.name.to_string(),
            accounts: person.accounts.iter().map(|(name, login)| (name.to_string(), *login)).collect(),
        }),
    }
}

fn decode_session(session: &pb::Session) -> Result<Arc<Session>, CodecError> {
    let person = |person: &pb::session::Person| {
        Ok::<_, CodecError>(Arc::new(Person {
            issuer: person.issuer.as_str().into(),
            key: fixed(&person.key, "key of an issuer")?,
            subject: person.subject.as_str().into(),
            name: person.name.as_str().into(),
            accounts: person.accounts.iter().map(|(name, login)| (name.into(), *login)).collect(),
        }))
    };
    Ok(Arc::new(Session {
        kind: if session.is_for_command_line { SessionKind::CommandLine } else { SessionKind::Browser },
        parent: (!session.parent.is_empty()).then(|| fixed(&session.parent, "token hash")).transpose()?,
        account: session.account.as_str().into(),
        person: session.person.as_ref().map(person).transpose()?,
    }))
}

fn decode_token(token: &pb::Token) -> Result<Token, CodecError> {
    Ok(Token {
        account: token.account.as_str().into(),
        hash: fixed(&token.hash, "token hash")?,
        cluster_key: fixed(&token.cluster_key, "cluster key")?,
        created_at: UnixMillis(token.created_unix_ms),
        expires_at: token.expires_unix_ms.map(UnixMillis),
        session: token.session.as_ref().map(decode_session).transpose()?,
    })
}

/// Reads bytes of a fixed number.
pub(super) fn fixed<const N: usize>(bytes: &[u8], field: &'static str) -> Result<[u8; N], CodecError> {
    bytes.try_into().map_err(|_| CodecError::Unknown { field, value: bytes.len() as u64 })
}

fn encode_calendar(calendar: &Calendar) -> pb::Calendar {
    let period =
        |(from, until): &(String, String)| pb::calendar::Period { from: from.clone(), until: until.clone() };
    pb::Calendar {
        namespace: calendar.key.namespace.to_string(),
        name: calendar.key.name.to_string(),
        time_zone: calendar.time_zone.clone().unwrap_or_default(),
        days: calendar.days.clone(),
        complete_until: calendar.complete_until.clone(),
        working_days: calendar.working_days.clone(),
        sources: (*calendar.sources).clone(),
        periods: calendar.periods.iter().map(period).collect(),
        description: calendar.description.clone(),
    }
}

fn decode_calendar(calendar: pb::Calendar) -> Calendar {
    Calendar {
        key: ScheduleKey::new(calendar.namespace, calendar.name),
        time_zone: Some(calendar.time_zone).filter(|zone| !zone.is_empty()),
        days: calendar.days,
        complete_until: calendar.complete_until,
        working_days: calendar.working_days,
        sources: calendar.sources.into(),
        periods: calendar.periods.into_iter().map(|period| (period.from, period.until)).collect(),
        description: calendar.description,
    }
}

fn encode_pool(pool: &Pool) -> pb::Pool {
    pb::Pool {
        name: pool.name.to_string(),
        slots: pool.slots,
        rate_count: pool.rate.map_or(0, |rate| rate.count),
        rate_per_ms: pool.rate.map_or(0, |rate| millis(rate.per)),
        paused: pool.paused.as_ref().map(encode_verdict),
        description: pool.description.clone(),
    }
}

fn decode_pool(pool: pb::Pool) -> Pool {
    let rate = Rate { count: pool.rate_count, per: Duration::from_millis(pool.rate_per_ms) };
    Pool {
        name: pool.name.into(),
        slots: pool.slots,
        rate: (rate.count > 0).then_some(rate),
        paused: pool.paused.map(decode_verdict),
        description: pool.description,
    }
}

fn encode_namespace(namespace: &Namespace) -> pb::Namespace {
    pb::Namespace {
        name: namespace.name.to_string(),
        running_max: namespace.running_max,
        schedules_max: namespace.schedules_max,
        weight: namespace.weight,
        strict_clients: namespace.was_strict,
        spread_ms: namespace.spread.map(millis),
        pools: namespace.pools.iter().map(ToString::to_string).collect(),
        description: namespace.description.clone(),
    }
}

fn decode_namespace(namespace: pb::Namespace) -> Namespace {
    Namespace {
        name: namespace.name.into(),
        running_max: namespace.running_max,
        schedules_max: namespace.schedules_max,
        weight: namespace.weight,
        was_strict: namespace.strict_clients,
        spread: namespace.spread_ms.map(Duration::from_millis),
        pools: namespace.pools.into_iter().map(Into::into).collect(),
        description: namespace.description,
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

const RUNNING: u32 = 1;
const PAUSED: u32 = 2;
const CANCELLED: u32 = 3;
const COMPLETED: u32 = 4;

fn encode_backfill(backfill: &Backfill) -> pb::Backfill {
    let (state, verdict, completed) = match &backfill.state {
        BackfillState::Running => (RUNNING, None, 0),
        BackfillState::Paused(verdict) => (PAUSED, Some(verdict), 0),
        BackfillState::Cancelled(verdict) => (CANCELLED, Some(verdict), 0),
        BackfillState::Completed { at } => (COMPLETED, None, at.0),
    };
    let counts = &backfill.counts;
    pb::Backfill {
        schedule: backfill.schedule.0,
        from_unix_ms: backfill.from_at.0,
        until_unix_ms: backfill.until_at.0,
        mode: backfill.mode as u32,
        scope: encode_scope(backfill.scope),
        repair: backfill.repair.as_ref().map(repairs::encode_windows),
        part_count: backfill.part_count,
        timing: backfill.timing.as_ref().map(|timing| timing.declared.clone()),
        created: Some(encode_verdict(&backfill.created)),
        expected: backfill.expected,
        cursor_unix_ms: backfill.cursor.0,
        state,
        verdict: verdict.map(encode_verdict),
        completed_unix_ms: completed,
        created_count: counts.created,
        present_count: counts.present,
        succeeded_count: counts.succeeded,
        unsuccessful_count: counts.unsuccessful,
        not_started_count: counts.not_started,
    }
}

fn decode_backfill(id: BackfillId, backfill: pb::Backfill) -> Result<Backfill, CodecError> {
    let verdict = backfill.verdict.map(decode_verdict);
    let given = || required(verdict.clone(), "Backfill", "verdict");
    Ok(Backfill {
        id,
        schedule: ScheduleId(backfill.schedule),
        from_at: UnixMillis(backfill.from_unix_ms),
        until_at: UnixMillis(backfill.until_unix_ms),
        mode: decode_mode(backfill.mode)?,
        scope: decode_scope(backfill.scope),
        repair: backfill.repair.as_ref().map(repairs::decode_windows),
        part_count: backfill.part_count,
        timing: backfill.timing.map(definition::read_timing).transpose()?,
        created: decode_verdict(required(backfill.created, "Backfill", "created")?),
        expected: backfill.expected,
        cursor: UnixMillis(backfill.cursor_unix_ms),
        state: match backfill.state {
            RUNNING => BackfillState::Running,
            PAUSED => BackfillState::Paused(given()?),
            CANCELLED => BackfillState::Cancelled(given()?),
            COMPLETED => BackfillState::Completed { at: UnixMillis(backfill.completed_unix_ms) },
            other => return Err(CodecError::Unknown { field: "backfill state", value: other.into() }),
        },
        counts: BackfillCounts {
            created: backfill.created_count,
            present: backfill.present_count,
            succeeded: backfill.succeeded_count,
            unsuccessful: backfill.unsuccessful_count,
            not_started: backfill.not_started_count,
        },
    })
}

/// Encodes a scope. The default has no bytes, as at lower feature levels.
pub(super) fn encode_scope(scope: BackfillScope) -> Option<pb::BackfillScope> {
    let BackfillScope { failed, partial, owed_only } = scope;
    (scope != BackfillScope::default()).then_some(pb::BackfillScope { failed, partial, owed_only })
}

pub(super) fn decode_scope(scope: Option<pb::BackfillScope>) -> BackfillScope {
    let pb::BackfillScope { failed, partial, owed_only } = scope.unwrap_or_default();
    BackfillScope { failed, partial, owed_only }
}

pub(super) fn decode_mode(mode: u32) -> Result<BackfillMode, CodecError> {
    match mode {
        1 => Ok(BackfillMode::Missing),
        2 => Ok(BackfillMode::Reprocess),
        other => Err(CodecError::Unknown { field: "backfill mode", value: other.into() }),
    }
}
