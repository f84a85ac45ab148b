//! Protects stored settings from clients that are too old to know them.
//!
//! - SENDER-1: a write changes only what its sender can know (KEEP-1). A write that cannot keep the rest is refused.
//! - SENDER-2: a sender without the header `belfry-level` has level 7 at most. If it returns the status that it has read, the
//!   newest field in its request shows its level: the status has `words` whenever the schedule has a newer setting.
//! - SENDER-3: any other sender without the header may drop settings up to level 7, because a correct pipeline sends the same
//!   bytes. The loss is reported, and a namespace with `strict_clients` refuses it.

use belfry_core::Feature;
use belfry_proto::LEVEL_HEADER;
use belfry_proto::v1 as pb;
use belfry_schedule::level::{self, Hidden};
use belfry_schedule::{INVALID_FIELD, Mask, Violations};
use http::HeaderMap;
use prost::Message;

use super::Api;
use crate::access::Permit;
use crate::errors::ApiError;

/// The level of the last release whose clients send no header.
const WITHOUT_HEADER: u32 = 7;

/// Reads the level that a client states.
pub(super) fn stated_level(headers: &HeaderMap) -> Result<Option<u32>, Violations> {
    let Some(value) = headers.get(LEVEL_HEADER) else { return Ok(None) };
    match value.to_str().unwrap_or_default().parse() {
        Ok(level @ level::OLDEST..) => Ok(Some(level)),
        Ok(_) | Err(_) => {
            let why =
                format!("must be the feature level that the client knows, such as {}", belfry_proto::LEVEL);
            Err(Violations::one(LEVEL_HEADER, why, INVALID_FIELD))
        }
    }
}

/// The levels that the sender of a write may have.
#[derive(Clone, Debug)]
pub(super) struct Sender {
    least: u32,
    most: u32,
    /// The paths of its mask that name newer fields.
    mask: Vec<String>,
}

impl Sender {
    /// The sender of a request of the type `message`. `stated` is the value of its header.
    pub(super) fn of(stated: Option<u32>, message: &str, request: &impl Message) -> Self {
        if let Some(level) = stated {
            return Self { least: level, most: level, mask: Vec::new() };
        }
        let shown = level::parts(message, &request.encode_to_vec()).into_iter().map(|part| part.known);
        let least = shown.fold(level::OLDEST, u32::max).min(WITHOUT_HEADER);
        Self { least, most: WITHOUT_HEADER, mask: Vec::new() }
    }

    /// The sender of an update of a schedule (SENDER-2).
    pub(super) fn of_update(stated: Option<u32>, request: &pb::UpdateScheduleRequest) -> Self {
        let mut sender = Self::of(stated, "UpdateScheduleRequest", request);
        for path in request.update_mask.iter().flat_map(|mask| &mask.paths) {
            let level = Mask::level_of(path);
            if level > 0 && !sender.mask.contains(path) {
                sender.least = sender.least.max(level).min(sender.most);
                sender.mask.push(path.clone());
            }
        }
        if request.schedule.as_ref().is_some_and(|schedule| schedule.status.is_some()) {
            sender.most = sender.least;
        }
        sender
    }

    /// Puts the settings that the sender cannot know back into a write. Returns it with the names of the settings that it drops
    /// although the sender may not know them.
    fn protect<M: Message + Default>(
        &self,
        message: &str,
        stored: &M,
        written: M,
    ) -> Result<(M, String), ApiError> {
        if self.least >= belfry_proto::LEVEL
            || level::newest(message, &stored.encode_to_vec()).is_none_or(|part| part.needed <= self.least)
        {
            return Ok((written, String::new()));
        }
        let (written, hidden) = level::keep(message, stored, &written, self.most, &self.mask);
        if !hidden.lost.is_empty() {
            return Err(ApiError::ClientTooOld { parts: Vec::from_iter(hidden.lost).join(", ") });
        }
        if self.least == self.most {
            return Ok((written, String::new()));
        }
        let (_, Hidden { kept, lost, removed }) =
            level::keep(message, stored, &written, self.least, &self.mask);
        Ok((written, Vec::from_iter(&(&kept | &lost) | &removed).join(", ")))
    }
}

impl Api {
    /// Protects a resource of a namespace from a write. Returns the resource to store, and the names of the settings that it
    /// drops (SENDER-3).
    pub(super) fn protect<M: Message + Default>(
        &self,
        sender: &Sender,
        namespace: &str,
        message: &str,
        stored: &M,
        written: M,
    ) -> Result<(M, String), ApiError> {
        let (written, dropped) = sender.protect(message, stored, written)?;
        if !dropped.is_empty()
            && self.0.replica.read(|state| state.namespace(namespace).is_some_and(|it| it.strict_clients))
        {
            return Err(ApiError::StrictClients { namespace: namespace.to_owned(), parts: dropped });
        }
        Ok((written, dropped))
    }

    /// A permit whose entry in the audit names dropped settings. Members of an older release would not store them.
    pub(super) fn dropping(&self, permit: &Permit, dropped: &str) -> Permit {
        if self.0.replica.read(|state| state.has(Feature::StrictClients)) {
            permit.dropping(dropped)
        } else {
            permit.clone()
        }
    }
}
