//! Creates or updates the object that one document declares.
//!
//! - ETAG-1: a write succeeds only on the state that was compared before. So a concurrent pause of a pool
//!   is kept.

use std::collections::{BTreeMap, BTreeSet};

use belfry_schedule::names::{last, namespace_of};
use belfry_schedule::{Violations, after};
use belfry_sdk::{Client, ClientError, pb};

use crate::declared::exported;
use crate::document::Document;

/// Tries of a change while concurrent changes win.
pub const TRIES_MAX: u32 = 5;

/// Applies documents, or only checks them.
#[derive(Clone, Debug)]
pub enum Mode {
    /// Changes the cluster.
    Write,
    /// Changes the cluster, and asks for the consequences of each update.
    WriteAndExplain,
    /// Checks schedules as if these calendars were stored already.
    Check {
        /// By name.
        calendars: BTreeMap<String, pb::Calendar>,
        /// The names of the schedules among the documents. `after` may name them.
        schedules: BTreeSet<String>,
        /// Asks for the consequences of each update, which may take the node seconds.
        explains: bool,
    },
}

impl Mode {
    /// Returns true if nothing is changed.
    pub fn is_check(&self) -> bool {
        matches!(self, Self::Check { .. })
    }

    /// A check that assumes the calendars among these documents, and asks for consequences.
    pub fn check(documents: &[Document]) -> Self {
        Self::assuming(documents, true)
    }

    /// Such a check that asks only for the resulting resources.
    pub fn compare(documents: &[Document]) -> Self {
        Self::assuming(documents, false)
    }

    fn explains(&self) -> bool {
        matches!(self, Self::WriteAndExplain | Self::Check { explains: true, .. })
    }

    fn assuming(documents: &[Document], explains: bool) -> Self {
        let calendars = documents.iter().filter_map(|document| match document {
            Document::Calendar(calendar) => Some((calendar.name.clone(), calendar.clone())),
            Document::Namespace(_)
            | Document::Pool(_)
            | Document::Account(_)
            | Document::Channel(_)
            | Document::Schedule(_) => None,
        });
        let schedules = documents.iter().filter_map(Document::schedule).map(|schedule| schedule.name.clone());
        Self::Check { calendars: calendars.collect(), schedules: schedules.collect(), explains }
    }

    /// The schedules that a schedule names, and that will be written before it.
    fn assumed_schedules(&self, schedule: &pb::Schedule) -> Vec<String> {
        let Self::Check { schedules, .. } = self else { return Vec::new() };
        after::named(schedule)
            .filter(|name| schedules.contains(name))
            .map(|name| last(&name).to_owned())
            .collect()
    }

    /// The assumed calendars that a schedule uses.
    pub fn assumed(&self, schedule: &pb::Schedule) -> Vec<pb::Calendar> {
        match self {
            Self::Write | Self::WriteAndExplain => Vec::new(),
            Self::Check { calendars, .. } => {
                let used = calendars_of(schedule).collect::<BTreeSet<_>>();
                used.iter().filter_map(|name| calendars.get(name)).cloned().collect()
            }
        }
    }
}

/// The calendars that a schedule uses, by resource name.
pub fn calendars_of(schedule: &pb::Schedule) -> impl Iterator<Item = String> {
    let namespace = namespace_of(&schedule.name).to_owned();
    let used = schedule.timing.iter().flat_map(|timing| &timing.calendars);
    used.map(move |used| format!("namespaces/{namespace}/calendars/{}", used.calendar))
}

/// Resource names of all objects that a schedule uses: its namespace, pool and calendars, and the schedules before it.
pub fn uses(schedule: &pb::Schedule) -> impl Iterator<Item = String> {
    let namespace = format!("namespaces/{}", namespace_of(&schedule.name));
    let pool = if schedule.pool.is_empty() { "default" } else { &schedule.pool };
    [namespace, format!("pools/{pool}")]
        .into_iter()
        .chain(calendars_of(schedule))
        .chain(after::named(schedule))
}

/// Applies a document and returns the object before and after. A check returns the object as it would become.
pub async fn made(
    client: &Client,
    document: &Document,
    mode: &Mode,
) -> Result<(Option<Document>, Document), ClientError> {
    let mut tries = 0;
    loop {
        tries += 1;
        let before = current(client, document).await?;
        match Box::pin(declare(client, document.clone(), before.as_ref(), mode)).await {
            Err(ClientError::Conflict(_)) if tries < TRIES_MAX => {}
            after => return Ok((before, after?)),
        }
    }
}

/// Reads the object that the cluster has under this name.
async fn current(client: &Client, document: &Document) -> Result<Option<Document>, ClientError> {
    let name = document.name().to_owned();
    let read = match document {
        Document::Namespace(_) => {
            client.get_namespace(pb::GetNamespaceRequest { name }).await.map(Document::Namespace)
        }
        Document::Pool(_) => client.get_pool(pb::GetPoolRequest { name }).await.map(Document::Pool),
        Document::Account(_) => {
            client.get_account(pb::GetAccountRequest { name }).await.map(Document::Account)
        }
        Document::Calendar(_) => {
            client.get_calendar(pb::GetCalendarRequest { name }).await.map(Document::Calendar)
        }
        Document::Channel(_) => {
            client.get_channel(pb::GetChannelRequest { name }).await.map(Box::new).map(Document::Channel)
        }
        Document::Schedule(_) => client
            .get_schedule(pb::GetScheduleRequest { name })
            .await
            .map(|schedule| Document::Schedule(Box::new(schedule))),
    };
    match read {
        Ok(current) => Ok(Some(current)),
        Err(ClientError::NotFound(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Creates or updates the object of a document (MANIFEST-1, ETAG-1).
async fn declare(
    client: &Client,
    document: Document,
    before: Option<&Document>,
    mode: &Mode,
) -> Result<Document, ClientError> {
    let (validate_only, request_id) = (mode.is_check(), String::new());
    // An export has namespaces, pools and the channels of the cluster, too, which an editor may read and not put.
    if let Some(before @ (Document::Channel(_) | Document::Namespace(_) | Document::Pool(_))) = before
        && exported(before) == exported(&document)
    {
        return Ok(before.clone());
    }
    match document {
        Document::Namespace(namespace) => {
            let etag = match before {
                Some(Document::Namespace(before))
                    if namespace.pools.is_empty() && !before.pools.is_empty() =>
                {
                    return Err(would_open_pools(before));
                }
                Some(Document::Namespace(before)) => before.etag.clone(),
                Some(_) | None => String::new(),
            };
            let namespace = Some(pb::Namespace { etag, ..namespace });
            let request = pb::PutNamespaceRequest { namespace, request_id, validate_only };
            client.put_namespace(request).await.map(Document::Namespace)
        }
        Document::Pool(pool) => {
            let (etag, pause) = match before {
                Some(Document::Pool(before)) => (before.etag.clone(), before.pause.clone()),
                Some(_) | None => (String::new(), pool.pause.clone()),
            };
            let pool = Some(pb::Pool { etag, pause, ..pool });
            client.put_pool(pb::PutPoolRequest { pool, request_id, validate_only }).await.map(Document::Pool)
        }
        Document::Account(account) => {
            let etag = match before {
                Some(Document::Account(before)) => before.etag.clone(),
                Some(_) | None => String::new(),
            };
            let account = Some(pb::Account { etag, ..account });
            let request = pb::PutAccountRequest { account, request_id, validate_only };
            client.put_account(request).await.map(Document::Account)
        }
        Document::Calendar(calendar) => {
            let etag = match before {
                Some(Document::Calendar(before)) => before.etag.clone(),
                Some(_) | None => String::new(),
            };
            let calendar = Some(pb::Calendar { etag, ..calendar });
            let explain = mode.explains();
            let request = pb::PutCalendarRequest { calendar, request_id, validate_only, explain };
            client.put_calendar(request).await.map(Document::Calendar)
        }
        Document::Channel(channel) => {
            let etag = match before {
                Some(Document::Channel(before)) => before.etag.clone(),
                Some(_) | None => String::new(),
            };
            let channel = Some(pb::Channel { etag, ..*channel });
            let request = pb::PutChannelRequest { channel, request_id, validate_only };
            client.put_channel(request).await.map(Box::new).map(Document::Channel)
        }
        Document::Schedule(schedule) => {
            // Create and pause in one call, so that the schedule is never active in between.
            let made = if before.is_none() && schedule.pause.is_some() {
                Box::pin(client.create_schedule(creation(*schedule, mode))).await?
            } else {
                Box::pin(client.update_schedule(update(*schedule, mode))).await?
            };
            Ok(Document::Schedule(Box::new(made)))
        }
    }
}

/// A field that is left out must not widen rights.
fn would_open_pools(stored: &pb::Namespace) -> ClientError {
    let (name, pools, mut found) = (last(&stored.name), stored.pools.join(", "), Violations::default());
    let why = format_args!(
        "is empty or left out, which would open the pool default to {name}: write `pools: [{pools}]`, or run `belfry namespace set {name} --pools none`"
    );
    found.add("namespace.pools", why);
    ClientError::invalid(found)
}

/// A request that creates a schedule together with its pause.
pub fn creation(schedule: pb::Schedule, mode: &Mode) -> pb::CreateScheduleRequest {
    pb::CreateScheduleRequest {
        parent: format!("namespaces/{}", namespace_of(&schedule.name)),
        schedule_id: last(&schedule.name).to_owned(),
        validate_only: mode.is_check(),
        assumed_calendars: mode.assumed(&schedule),
        assumed_schedules: mode.assumed_schedules(&schedule),
        schedule: Some(pb::Schedule { name: String::new(), ..schedule }),
        ..Default::default()
    }
}

/// A request that creates or replaces a schedule and leaves out its pause.
pub fn update(schedule: pb::Schedule, mode: &Mode) -> pb::UpdateScheduleRequest {
    pb::UpdateScheduleRequest {
        update_mask: Some(prost_types::FieldMask { paths: vec!["*".to_owned()] }),
        allow_missing: true,
        explain: mode.explains(),
        validate_only: mode.is_check(),
        assumed_calendars: mode.assumed(&schedule),
        assumed_schedules: mode.assumed_schedules(&schedule),
        schedule: Some(schedule),
        ..Default::default()
    }
}
