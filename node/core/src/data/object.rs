//! Objects: calendars, pools and namespaces, which schedules name, backfills, which name schedules, accounts
//! with their tokens, channels, owners and archives.
//!
//! An object is a small document that is written whole. It has a handle, so that it is stored in blocks like
//! other records.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use arcstr::ArcStr;

use crate::data::account::{Account, Token, TokenHash};
use crate::data::archive::Archive;
use crate::data::backfill::Backfill;
use crate::data::channel::Channel;
use crate::data::coverage::Window;
use crate::data::ids::{ObjectId, Revision, ScheduleKey, UnixMillis};
use crate::data::owner::Owner;
use crate::data::run::{Reason, Verdict};
use crate::data::weight;

/// One object as it is stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Object {
    /// Handle.
    pub id: ObjectId,
    /// Version for optimistic concurrency: the log index of its last change.
    pub revision: Revision,
    /// Instant of its last change.
    pub updated_at: UnixMillis,
    /// The last time that a pool or a namespace took no more runs. Absent below feature level 6.
    pub closed: Option<Closed>,
    /// Its kind, with its data.
    pub kind: ObjectKind,
}

impl Object {
    /// The channel, if it is one.
    pub fn channel(&self) -> Option<&Arc<Channel>> {
        if let ObjectKind::Channel(channel) = &self.kind { Some(channel) } else { None }
    }

    /// The archive, if it is one.
    pub fn archive(&self) -> Option<&Archive> {
        if let ObjectKind::Archive(archive) = &self.kind { Some(archive) } else { None }
    }

    /// The owner, if it is one.
    pub fn owner(&self) -> Option<&Owner> {
        if let ObjectKind::Owner(owner) = &self.kind { Some(owner) } else { None }
    }
}

/// The last time that a pool or a namespace took no more runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Closed {
    /// Reason.
    pub reason: Reason,
    /// Its end.
    pub until: UnixMillis,
}

/// Kind of an object, with its data.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ObjectKind {
    /// Days and periods.
    Calendar(Calendar),
    /// A semaphore. Its runs hold a slot each.
    Pool(Pool),
    /// A tenant.
    Namespace(Namespace),
    /// A range of instants that are run after the fact.
    Backfill(Box<Backfill>),
    /// A person, a program or an executor.
    Account(Arc<Account>),
    /// A secret by which an account is known.
    Token(Token),
    /// A receiver of messages.
    Channel(Arc<Channel>),
    /// A service that declares schedules.
    Owner(Arc<Owner>),
    /// A reader of ended runs and of the audit.
    Archive(Box<Archive>),
}

/// An object as a user declares it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Declared {
    /// A calendar.
    Calendar(Calendar),
    /// A pool.
    Pool(Pool),
    /// A namespace.
    Namespace(Namespace),
    /// An account. Its tokens stay as they are.
    Account(Arc<Account>),
    /// A token of an account.
    Token(Token),
    /// A channel. Its memory stays as it is. An expected revision of 0 means that it must be new.
    Channel(Arc<Channel>),
}

/// The name of an object that a user declares.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ObjectName {
    /// A calendar belongs to a namespace.
    Calendar(ScheduleKey),
    /// A pool belongs to the cluster.
    Pool(ArcStr),
    /// A namespace belongs to the cluster.
    Namespace(ArcStr),
    /// An account belongs to the cluster.
    Account(ArcStr),
    /// A token belongs to an account.
    Token(ArcStr, TokenHash),
    /// A channel belongs to a namespace.
    Channel(ScheduleKey),
    /// An owner belongs to a namespace.
    Owner(ScheduleKey),
    /// An archive belongs to a namespace, or to all of them.
    Archive(ScheduleKey),
}

impl std::fmt::Display for ObjectName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ObjectName::Calendar(key) => write!(f, "calendar {key}"),
            ObjectName::Channel(key) => write!(f, "channel {key}"),
            ObjectName::Owner(key) => write!(f, "owner {key}"),
            ObjectName::Archive(key) => write!(f, "archive {key}"),
            ObjectName::Pool(name) => write!(f, "pool {name}"),
            ObjectName::Namespace(name) => write!(f, "namespace {name}"),
            ObjectName::Account(name) => write!(f, "account {name}"),
            ObjectName::Token(account, hash) if account.is_empty() => write!(f, "session {}", token_id(hash)),
            ObjectName::Token(account, hash) => write!(f, "token {} of account {account}", token_id(hash)),
        }
    }
}

/// Bytes of a hash that make the id of its token.
pub(crate) const TOKEN_ID_BYTES: usize = 6;

/// The id of a token, which is no secret: the first 12 digits of its hash.
pub fn token_id(hash: &TokenHash) -> String {
    use std::fmt::Write as _;
    let mut id = String::with_capacity(12);
    hash[..TOKEN_ID_BYTES]
        .iter()
        .for_each(|byte| write!(id, "{byte:02x}").expect("writing to a string cannot fail"));
    id
}

/// Named days and periods. They are texts to the core: proposers alone evaluate them, as they do timings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Calendar {
    /// Its name, unique within its namespace.
    pub key: ScheduleKey,
    /// IANA zone of its days. `None` means the zone of the schedule that uses it.
    pub time_zone: Option<String>,
    /// Whole days: `2026-12-25`, or `*-12-25` for every year.
    pub days: Vec<String>,
    /// Dates that are working days, whatever the workweek and `days` say.
    pub working_days: Vec<String>,
    /// Half-open periods of civil or UTC times.
    pub periods: Vec<(String, String)>,
    /// The feed of each imported entry. Feature level 11.
    pub sources: Arc<BTreeMap<String, String>>,
    /// The last day for which it is complete, or nothing.
    pub complete_until: String,
    /// For people.
    pub description: String,
}

impl Calendar {
    /// An empty calendar that stands for an object of another kind. No real calendar has a slash in its name.
    pub(crate) fn in_place_of(kind: &str, key: &ScheduleKey) -> Self {
        let key = ScheduleKey::new(key.namespace.clone(), format!("{kind}/{}", key.name));
        Calendar {
            key,
            time_zone: None,
            days: Vec::new(),
            working_days: Vec::new(),
            sources: Arc::default(),
            periods: Vec::new(),
            complete_until: String::new(),
            description: String::new(),
        }
    }
}

/// A named semaphore: a run holds a slot from its begin to its end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pool {
    /// Its name.
    pub name: ArcStr,
    /// Limit of runs at once.
    pub slots: Option<u32>,
    /// Limit of starts per time. The leader keeps it, so a change of leader may exceed it once.
    pub rate: Option<Rate>,
    /// The pause, while none of its runs may begin.
    pub paused: Option<Verdict>,
    /// For people.
    pub description: String,
}

/// Number of starts in a time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Rate {
    /// Number of starts.
    pub count: u32,
    /// The time.
    pub per: Duration,
}

impl Rate {
    /// The starts a second at which a pool with this rate catches up on its own. `None` if the cluster's `shared` ones are
    /// no fewer. Half of the rate stays for runs that are on time.
    pub fn catch_up_per_second(self, shared: u32) -> Option<u32> {
        let half = u128::from(self.count) * 500 / self.per.as_millis().max(1);
        Some(u32::try_from(half).unwrap_or(u32::MAX)).filter(|half| *half > shared)
    }
}

/// A tenant. A namespace that is not declared has no limits and weight 1.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Namespace {
    /// Its name.
    pub name: ArcStr,
    /// Limit of runs at once.
    pub running_max: Option<u32>,
    /// Limit of schedules.
    pub schedules_max: Option<u64>,
    /// Share of starts when several namespaces wait for the same executors.
    pub weight: u32,
    /// Spread of schedules without one of their own.
    pub spread: Option<Duration>,
    /// The pools that its editors may use. Empty: `default` and the pool of its own name.
    pub pools: BTreeSet<ArcStr>,
    /// A setting of feature levels 8 to 10. It has no effect, but digests cover it.
    pub was_strict: bool,
    /// For people.
    pub description: String,
}

impl Declared {
    /// Its name.
    pub fn name(&self) -> ObjectName {
        match self {
            Declared::Calendar(calendar) => ObjectName::Calendar(calendar.key.clone()),
            Declared::Channel(channel) => ObjectName::Channel(channel.key.clone()),
            Declared::Pool(pool) => ObjectName::Pool(pool.name.clone()),
            Declared::Namespace(namespace) => ObjectName::Namespace(namespace.name.clone()),
            Declared::Account(account) => ObjectName::Account(account.name.clone()),
            Declared::Token(token) => ObjectName::Token(token.account.clone(), token.hash),
        }
    }
}

impl From<Declared> for ObjectKind {
    fn from(declared: Declared) -> Self {
        match declared {
            Declared::Calendar(calendar) => ObjectKind::Calendar(calendar),
            Declared::Channel(channel) => ObjectKind::Channel(channel),
            Declared::Pool(pool) => ObjectKind::Pool(pool),
            Declared::Namespace(namespace) => ObjectKind::Namespace(namespace),
            Declared::Account(account) => ObjectKind::Account(account),
            Declared::Token(token) => ObjectKind::Token(token),
        }
    }
}

/// Bytes of an object besides its texts, and bytes that each text takes besides its characters.
pub(crate) const OBJECT_BYTES: usize = 300;
const TEXT_BYTES: usize = 32;

impl ObjectKind {
    /// Its size in memory, about. That of a backfill stays the same while it goes on.
    pub fn weight_bytes(&self) -> u64 {
        fn of<T: AsRef<str>>(texts: impl IntoIterator<Item = T>) -> usize {
            texts.into_iter().map(|text| TEXT_BYTES + text.as_ref().len()).sum()
        }
        let texts = match self {
            ObjectKind::Calendar(Calendar { days, working_days, periods, sources, description, .. }) => {
                description.len()
                    + of(days)
                    + of(working_days)
                    + of(sources.keys().chain(sources.values()))
                    + of(periods.iter().flat_map(|(start, end)| [start, end]))
            }
            ObjectKind::Pool(pool) => pool.description.len(),
            ObjectKind::Namespace(namespace) => namespace.description.len() + of(&namespace.pools),
            ObjectKind::Backfill(backfill) => {
                let windows = backfill.repair.as_ref().map_or(0, |it| it.all().count() * size_of::<Window>());
                windows
                    + backfill.created.reason.len()
                    + backfill.timing.as_ref().map_or(0, |it| it.declared.len())
            }
            ObjectKind::Account(account) => {
                account.description.len() + of(account.namespaces.keys().chain(&account.pools))
            }
            ObjectKind::Token(_) | ObjectKind::Archive(_) => 0,
            ObjectKind::Owner(owner) => return weight::of_owner(owner),
            // The memory has a limit of its own, and no caller could be refused for it.
            ObjectKind::Channel(channel) => channel.declared.len() + channel.secrets.sealed.len(),
        };
        (OBJECT_BYTES + texts) as u64
    }

    /// The name of an object that users declare. Backfills have none.
    pub fn name(&self) -> Option<ObjectName> {
        match self {
            ObjectKind::Calendar(calendar) => Some(ObjectName::Calendar(calendar.key.clone())),
            ObjectKind::Pool(pool) => Some(ObjectName::Pool(pool.name.clone())),
            ObjectKind::Namespace(namespace) => Some(ObjectName::Namespace(namespace.name.clone())),
            ObjectKind::Account(account) => Some(ObjectName::Account(account.name.clone())),
            ObjectKind::Token(token) => Some(ObjectName::Token(token.account.clone(), token.hash)),
            ObjectKind::Channel(channel) => Some(ObjectName::Channel(channel.key.clone())),
            ObjectKind::Owner(owner) => Some(ObjectName::Owner(owner.key.clone())),
            ObjectKind::Archive(archive) => Some(ObjectName::Archive(archive.key.clone())),
            ObjectKind::Backfill(_) => None,
        }
    }
}
