//! Proposes changes: request ids, etags, feature levels, and retries while the ticker records instants.

use std::sync::Arc;
use std::time::Duration;

use belfry_core::command::{RequestKey, Retime};
use belfry_core::object::Declared;
use belfry_core::{
    Action, Command, Definition, Feature, LogPosition, Outcome, Rejection, Revision, Schedule, UnixMillis,
};
use belfry_proto::methods::Mutation;
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use tokio::sync::watch;
use xxhash_rust::xxh3::xxh3_64;

use super::Api;
use super::admission::Candidate;
use crate::access::{Caller, Permit};
use crate::codec::CommandEncoder;
use crate::codec::definition::{self, TooNew};
use crate::errors::ApiError;
use crate::leader::Leader;
use crate::shares::pace;

/// The etag that matches every revision of a resource that exists. A change with it creates nothing.
pub(crate) const ANY_ETAG: &str = "*";

/// Room in which most requests can be encoded without being measured first.
const USUAL_REQUEST_BYTES: usize = 512;

/// Takes the id out of a request, and returns its identity: the id and a fingerprint of the rest. `None`
/// without an id.
pub(super) fn request_key<M: Mutation>(
    request: &mut M,
    caller: &Caller,
    found: &mut Violations,
) -> Option<RequestKey> {
    let id = std::mem::take(request.request_id());
    found.limit("request_id", id.len(), belfry_schedule::Limits::REQUEST_ID_BYTES_MAX, "bytes");
    if id.is_empty() {
        return None;
    }
    // Maps are encoded in order, so equal requests have equal bytes.
    let mut bytes = Vec::with_capacity(USUAL_REQUEST_BYTES);
    bytes.extend_from_slice(M::NAME.as_bytes());
    request.encode_raw(&mut bytes);
    Some(RequestKey { id: caller.own_id(id).into(), fingerprint: xxh3_64(&bytes) })
}

/// Reads the revision of an etag. An empty etag and [`ANY_ETAG`] are `None`, and match every revision.
pub(super) fn revision(field: &str, etag: &str, found: &mut Violations) -> Option<Revision> {
    if etag.is_empty() || etag == ANY_ETAG {
        return None;
    }
    let revision = etag.parse().ok().filter(|revision: &u64| revision.to_string() == etag);
    if revision.is_none() {
        found.add(field, "is not an etag that this API gives out: pass one back as it came, or none");
    }
    revision.map(Revision)
}

/// Checks an etag as a proposal would.
pub(super) fn check_revision(schedule: &Schedule, expected: Option<Revision>) -> Result<(), ApiError> {
    match expected {
        Some(expected) if expected != schedule.revision => {
            let (key, current) = (schedule.key.clone(), schedule.revision);
            Err(Rejection::RevisionMismatch { key, current }.into())
        }
        Some(_) | None => Ok(()),
    }
}

impl Api {
    /// Proposes an action. A rejection is an error.
    pub(super) async fn propose(
        &self,
        permit: &Permit,
        now: UnixMillis,
        request: Option<RequestKey>,
        action: Action,
    ) -> Result<Outcome, ApiError> {
        self.propose_command(permit.clone(), Command { now, request, note: None, action }).await
    }

    /// Proposes a command. A rejection is an error.
    pub(super) async fn propose_command(
        &self,
        permit: Permit,
        command: Command,
    ) -> Result<Outcome, ApiError> {
        let proposed = self.propose_together(vec![Ok((permit, command))]).await;
        proposed.into_iter().next().unwrap_or(Err(ApiError::WrongOutcome))
    }

    /// Proposes up to [`PROPOSALS_MAX`](super::PROPOSALS_MAX) commands together. Those that are errors
    /// already are passed through. Returns the results in order, once all are known.
    pub(super) async fn propose_together(
        &self,
        commands: Vec<Result<(Permit, Command), ApiError>>,
    ) -> Vec<Result<Outcome, ApiError>> {
        let replica = &self.0.replica;
        let starts = commands.iter().flatten().any(|(_, command)| starts_timing(&command.action));
        let is_in_doubt = starts && self.is_time_in_doubt().await;
        // Encode first: while the commands wait for permits, only their bytes are in memory.
        let (mut prepared, mut results) = (Vec::with_capacity(commands.len()), Vec::new());
        let mut encoder = CommandEncoder::default();
        results.extend(commands.into_iter().map(|command| {
            let (permit, mut command) = command?;
            if is_in_doubt && starts_timing(&command.action) {
                return Err(ApiError::TimeInDoubt);
            }
            command.note = self.note(&permit, &command.action);
            let demand = replica.read(|state| state.demand(&command.action));
            let encoded = replica.prepare(&mut encoder, &command)?;
            pace::charge_command(encoded.bytes());
            let request = command.request.map(|request| request.id);
            let action = (demand.reach > 0).then(|| Box::new(command.action));
            prepared.push(Candidate {
                action,
                command: encoded,
                request,
                demand,
                is_limited: permit.is_limited(),
            });
            Ok(())
        }));
        // The encoder remembers the last definition, which may have a large payload.
        drop(encoder);
        let api = self.clone();
        let mut written = pace::unpaced(async move { api.admit(prepared).await }).await.into_iter();
        let written = |proposed: Result<(), ApiError>| {
            proposed.and_then(|()| written.next().ok_or(ApiError::WrongOutcome)?)
        };
        results.into_iter().map(written).collect()
    }

    /// True if the commands that were just made may be dated too early (CLOCK-6).
    async fn is_time_in_doubt(&self) -> bool {
        let clock = &self.0.guarded;
        if clock.ahead_ms().is_none() {
            // CLOCK-4. The commands have the time of a clock that was not compared yet.
            Box::pin(self.0.leader.begun()).await;
            if clock.comparison().is_some_and(|comparison| comparison.is_out(clock.bound())) {
                return true;
            }
        }
        clock.is_in_doubt()
    }

    /// Refuses a part of a request while the cluster lacks the feature for it.
    pub(super) fn needs(&self, feature: Feature, what: &'static str) -> Result<(), ApiError> {
        let level = self.0.replica.read(belfry_core::State::feature_level);
        if level < feature.level() {
            return Err(ApiError::FeatureLevel { what, level, needed: feature.level() });
        }
        Ok(())
    }

    /// Defines a schedule by its normal form. Refuses a field that a member of the cluster does not understand
    /// yet.
    pub(super) fn define(&self, schedule: pb::Schedule) -> Result<Arc<Definition>, ApiError> {
        let level = self.0.replica.read(belfry_core::State::feature_level);
        definition::define(schedule, level).map_err(|TooNew { what, needed }| ApiError::FeatureLevel {
            what,
            level,
            needed,
        })
    }

    /// Proposes again while the schedule is not caught up with its instants. The ticker records them within
    /// milliseconds.
    pub(super) async fn propose_patiently(
        &self,
        permit: &Permit,
        request: Option<RequestKey>,
        action: impl Fn() -> Action,
    ) -> Result<Outcome, ApiError> {
        let mut patience = Patience::new(self);
        loop {
            match self.propose(permit, self.0.clock.now(), request.clone(), action()).await {
                Err(error) if patience.again(&error).await => {}
                other => return other,
            }
        }
    }
}

/// True if instants begin to run from the date of this action on.
fn starts_timing(action: &Action) -> bool {
    matches!(
        action,
        Action::CreateSchedule { .. }
            | Action::UpdateSchedule { retime: Retime::From(Some(_)), .. }
            | Action::Declare(_)
            | Action::ResumeSchedule { .. }
            | Action::PutObject { declared: Declared::Calendar(_), .. }
    )
}

/// True if a proposal can succeed once the ticker has recorded the instants that are due.
pub(super) fn is_not_caught_up(error: &ApiError) -> bool {
    matches!(error, ApiError::Rejected(Rejection::NotCaughtUp { .. }))
}

/// Limits the repetitions of a proposal that was rejected as NOT_CAUGHT_UP.
pub(super) struct Patience {
    leader: Arc<Leader>,
    applied: watch::Receiver<LogPosition>,
    tried: u32,
}

/// Repetitions, and the longest wait before each: one second in all, ten times the delay of a busy ticker.
const TRIES: u32 = 20;
const WAIT_MAX: Duration = Duration::from_millis(50);

impl Patience {
    pub(super) fn new(api: &Api) -> Self {
        Self { leader: api.0.leader.clone(), applied: api.0.replica.applied(), tried: 0 }
    }

    /// Returns true if the proposal should be repeated. Waits until something was applied.
    pub(super) async fn again(&mut self, error: &ApiError) -> bool {
        let ApiError::Rejected(Rejection::NotCaughtUp { key }) = error else { return false };
        if self.tried == TRIES {
            return false;
        }
        self.leader.release_instants(key);
        self.tried += 1;
        self.applied.borrow_and_update();
        // On a busy cluster something is applied all the time. A short pause keeps the repetitions from being
        // used up.
        tokio::time::sleep(Duration::from_millis(u64::from(self.tried))).await;
        // On a timeout, or if the replica has ended, the next proposal reports the reason.
        let _ = tokio::time::timeout(WAIT_MAX, self.applied.changed()).await;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fingerprint_is_that_of_the_request_without_its_id() {
        let key = |request: &pb::PauseScheduleRequest| {
            request_key(&mut request.clone(), &Caller::anybody(), &mut Violations::default())
        };
        let request =
            pb::PauseScheduleRequest { name: "n".into(), request_id: "a".into(), ..Default::default() };
        let other = pb::PauseScheduleRequest { request_id: "b".into(), ..request.clone() };
        let (first, second) = (key(&request).unwrap(), key(&other).unwrap());
        assert_eq!((first.id, second.id), ("a".into(), "b".into()));
        assert_eq!(first.fingerprint, second.fingerprint);
        let changed = pb::PauseScheduleRequest { reason: "r".into(), ..request.clone() };
        assert_ne!(key(&changed).unwrap().fingerprint, first.fingerprint);
        // A pause and a resume with the same fields are two requests.
        let mut resume =
            pb::ResumeScheduleRequest { name: "n".into(), request_id: "a".into(), ..Default::default() };
        let resume = request_key(&mut resume, &Caller::anybody(), &mut Violations::default()).unwrap();
        assert_ne!(resume.fingerprint, first.fingerprint);
        assert_eq!(key(&pb::PauseScheduleRequest::default()), None);
    }

    #[test]
    fn request_ids_and_etags_are_checked() {
        let mut found = Violations::default();
        let mut long = pb::PauseScheduleRequest { request_id: "x".repeat(65), ..Default::default() };
        request_key(&mut long, &Caller::anybody(), &mut found);
        for etag in ["x", "07", "-1", "+7"] {
            assert_eq!(revision("etag", etag, &mut found), None);
        }
        assert_eq!(found.all().len(), 5);
        let mut found = Violations::default();
        assert_eq!(revision("etag", "7", &mut found), Some(Revision(7)));
        assert_eq!(revision("etag", "", &mut found), None);
        assert!(found.all().is_empty());
    }
}
