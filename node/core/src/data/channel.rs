//! Channels: the receivers that are told when something needs attention. Feature level 7.
//!
//! The state machine stores their bytes and reads none of them.
//!
//! - CHANNEL-1: a put keeps the memory, and an amendment keeps the revision. So users and the leader do not undo each
//!   other's changes.

use bytes::Bytes;

use crate::data::ids::{ObjectId, ScheduleKey};
use crate::data::object::Calendar;

/// Limit on the channels of a namespace. The notifier looks at each of them for each cause.
pub const CHANNELS_MAX: usize = 256;
/// Limit on the memory of a channel. A block of 16 objects then has 2 MiB at most.
pub const MEMORY_BYTES_MAX: usize = 128 * 1024;

/// A channel. The id of its object is never given to another one, so it serves as its uid.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Channel {
    /// Its name, unique within its namespace.
    pub key: ScheduleKey,
    /// The user's declaration in normal form, without secrets.
    pub declared: Bytes,
    /// Its secrets.
    pub secrets: Secrets,
    /// The notifier's record of incidents and deliveries.
    pub memory: Bytes,
}

impl Channel {
    /// The channel as the CLI of feature level 6 reads it in a snapshot, because it refuses unknown kinds of objects.
    pub fn disguise(&self) -> Calendar {
        Calendar::in_place_of("channels", &self.key)
    }
}

/// The secrets of a channel.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Secrets {
    /// Rises when a user changes them. Equal versions have equal secrets, though other keys may have sealed them.
    pub version: u64,
    /// The secrets as the proposer sealed them. Empty if there are none.
    pub sealed: Bytes,
}

/// The bytes are never shown: a cluster without a key cannot seal them.
impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Secrets").field("version", &self.version).finish_non_exhaustive()
    }
}

/// The leader's change of a channel. It is void if the channel has been deleted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Amendment {
    /// The object of the channel.
    pub channel: ObjectId,
    /// The new memory, of at most [`MEMORY_BYTES_MAX`].
    pub memory: Option<Bytes>,
    /// Its secrets, sealed with other keys. They are left out if a user has stored another version meanwhile.
    pub secrets: Option<Secrets>,
}
