//! Protects stored settings from clients that are too old to know them.
//!
//! - SENDER-1: a write changes only what its sender can know (KEEP-1). A write that cannot keep the rest is refused.
//! - SENDER-2: a sender without the header `belfry-level` has level 7 at most. If it returns the status that it has read, the
//!   newest field in its request shows its level: the status has `words` whenever the schedule has a newer setting.
//! - SENDER-3: any other sender without the header may drop settings up to level 7, because a correct pipeline sends the same
//!   bytes. The loss is reported, and a namespace with `strict_clients` refuses it.
//! - SENDER-4: two things of level 8 are no fields: the signature of a request, and the owner of a schedule. A write of a lower
//!   level that drops one is a loss as in SENDER-3.
//! - SENDER-5: a body of REST knows each field that it names, also with an empty value.
//! - SENDER-6: a client of level 7 gets the steps of level 7. REST without the header gets those of both levels.

use belfry_core::{Feature, State};
use belfry_diagnosis::level_7::{Lowering, Newer};
use belfry_proto::LEVEL_HEADER;
use belfry_proto::v1 as pb;
use belfry_schedule::level::{self, Hidden};
use belfry_schedule::{INVALID_FIELD, Mask, Violations};
use http::HeaderMap;
use prost::Message;

use super::{Api, Freshness};
use crate::access::{Caller, Client, Permit};
use crate::errors::ApiError;

/// The header by which REST passes on the newer fields that a body names with an empty value.
pub(crate) const NAMED_HEADER: &str = "belfry-named";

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

/// Reads what the headers of a call say about its client.
pub(super) fn client_of(headers: &HeaderMap) -> Result<Client, Violations> {
    let named = headers.get(NAMED_HEADER).map(|paths| paths.to_str().unwrap_or_default().into());
    Ok(Client { level: stated_level(headers)?, named })
}

/// Reports whether a client may be older than a feature.
pub(super) fn may_lack(client: &Client, feature: Feature) -> bool {
    client.level.unwrap_or(WITHOUT_HEADER) < feature.level()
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
    /// The sender of a request of the type `message`.
    pub(super) fn of(client: &Client, message: &str, request: &impl Message) -> Self {
        let named = client.named.iter().flat_map(|paths| paths.split_terminator(','));
        let mask = named.map(str::to_owned).collect();
        if let Some(level) = client.level {
            return Self { least: level, most: level, mask };
        }
        let shown = level::parts(message, &request.encode_to_vec()).into_iter().map(|part| part.known);
        let least = shown.fold(level::OLDEST, u32::max).min(WITHOUT_HEADER);
        Self { least, most: WITHOUT_HEADER, mask }
    }

    /// The sender of an update of a schedule (SENDER-2).
    pub(super) fn of_update(client: &Client, request: &pb::UpdateScheduleRequest) -> Self {
        let mut sender = Self::of(client, "UpdateScheduleRequest", request);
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
        self.may_drop(namespace, &dropped)?;
        Ok((written, dropped))
    }

    /// Adds a loss of SENDER-4 to the names of the dropped settings, if the client may not know of it.
    pub(super) fn protect_unmarked(
        &self,
        client: &Client,
        namespace: &str,
        part: &str,
        dropped: &mut String,
    ) -> Result<(), ApiError> {
        if may_lack(client, Feature::Owners) {
            *dropped += &if dropped.is_empty() { part.to_owned() } else { format!(", {part}") };
        }
        self.may_drop(namespace, dropped)
    }

    fn may_drop(&self, namespace: &str, dropped: &str) -> Result<(), ApiError> {
        let is_strict = |state: &State| state.namespace(namespace).is_some_and(|it| it.strict_clients);
        if !dropped.is_empty() && self.0.replica.read(is_strict) {
            return Err(ApiError::StrictClients {
                namespace: namespace.to_owned(),
                parts: dropped.to_owned(),
            });
        }
        Ok(())
    }

    pub(super) async fn report_for_client(
        &self,
        caller: &Caller,
        request: pb::ReportRunsRequest,
        freshness: Freshness,
    ) -> Result<pb::ReportRunsResponse, ApiError> {
        let mut answer = self.report(caller, request, freshness).await?;
        for report in answer.schedules.iter_mut().filter(|it| !it.discrepancies.is_empty()) {
            self.lower_steps(caller, |lowering| lowering.report(report));
        }
        Ok(answer)
    }

    pub(super) async fn explain_for_client(
        &self,
        caller: &Caller,
        request: pb::ExplainRunRequest,
        freshness: Freshness,
    ) -> Result<pb::RunExplanation, ApiError> {
        let mut answer = self.explain(caller, request, freshness).await?;
        self.lower_steps(caller, |lowering| lowering.explanation(&mut answer));
        Ok(answer)
    }

    pub(super) async fn attention_for_client(
        &self,
        caller: &Caller,
        request: pb::GetAttentionRequest,
        freshness: Freshness,
    ) -> Result<pb::Attention, ApiError> {
        let mut answer = self.attention(caller, request, freshness).await?;
        self.lower_steps(caller, |lowering| {
            lowering.concerns(&mut answer.concerns);
            lowering.concerns(&mut answer.past_concerns);
        });
        Ok(answer)
    }

    /// Gives an answer the steps that its caller can take (SENDER-6).
    fn lower_steps(&self, caller: &Caller, lower: impl FnOnce(Lowering<'_>)) {
        let client = caller.client();
        if may_lack(client, Feature::Repairs) {
            let newer =
                if client.level.is_none() && client.named.is_some() { Newer::Kept } else { Newer::Replaced };
            self.0.replica.read(|state| lower(Lowering { state, newer }));
        }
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
