//! Objects: calendars, pools, namespaces, accounts, sessions and channels.
//!
//! This folder owns [`Catalog`], and the objects that have names.

mod accounts;
mod calendars;
mod channels;
mod edits;
mod limits;
mod sessions;

use std::collections::{BTreeMap, BTreeSet};

use crate::data::account::TokenHash;
use crate::data::ids::{ObjectId, ScheduleId, ScheduleKey};
use crate::data::tables::ObjectNames;

pub(crate) use edits::check_revision;

/// The objects that have names.
#[derive(Clone, Default)]
pub(crate) struct Catalog {
    object_ids: ObjectNames,
    /// Tokens by the hash that a caller shows.
    tokens: BTreeMap<TokenHash, ObjectId>,
    /// Schedules by the calendars that they use.
    calendar_users: BTreeMap<ScheduleKey, BTreeSet<ScheduleId>>,
}
