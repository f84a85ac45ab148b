//! The calls of `ClusterService` that end a trial or a recovery, and the record of saved snapshots.

use belfry_core::recovery::Recovery;
use belfry_core::{Action, FEATURE_LEVEL, Outcome, State};
use belfry_proto::v1 as pb;

use super::{Api, Freshness};
use crate::access::Caller;
use crate::errors::ApiError;
use crate::leader::upgrade;
use crate::raft::{MemberLevel, MembershipError};

impl Api {
    pub(super) async fn raise_level(
        &self,
        caller: &Caller,
        request: pb::RaiseFeatureLevelRequest,
    ) -> Result<pb::RaiseFeatureLevelResponse, ApiError> {
        let permit = caller.administers()?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        let former_level = self.0.replica.read(State::feature_level);
        let members = self.0.replica.member_levels().await;
        let newest = members.iter().filter_map(|member| member.level).max().unwrap_or(FEATURE_LEVEL);
        if newest <= former_level {
            return Ok(pb::RaiseFeatureLevelResponse {
                former_level,
                feature_level: former_level,
                notes: Vec::new(),
            });
        }
        let MemberLevel { node, level, .. } = upgrade::oldest(&members);
        let Some(feature_level) = level.filter(|level| *level > former_level) else {
            return Err(MembershipError::NotUpgraded { node, level }.into());
        };
        if !request.validate_only {
            self.propose(&permit, self.0.clock.now(), None, Action::RaiseFeatureLevel(feature_level)).await?;
        }
        Ok(pb::RaiseFeatureLevelResponse { former_level, feature_level, notes: Vec::new() })
    }

    pub(super) async fn end_recovery(
        &self,
        caller: &Caller,
        request: pb::ResumeClusterRequest,
    ) -> Result<pb::ResumeClusterResponse, ApiError> {
        let permit = caller.administers()?;
        self.barrier(&permit, Freshness::Linearizable).await?;
        let has_archive = self.0.replica.read(State::has_archive_set_back);
        let answer = |before: Recovery| pb::ResumeClusterResponse {
            was_paused: before.is_paused,
            had_gone_back: before.set_back.is_some() || has_archive,
        };
        let foreseen = answer(self.0.replica.read(State::recovery));
        if request.validate_only || foreseen == pb::ResumeClusterResponse::default() {
            return Ok(foreseen);
        }
        match self.propose(&permit, self.0.clock.now(), None, Action::ResumeCluster).await? {
            Outcome::Recovery(both) => Ok(answer(both[0])),
            _other => Err(ApiError::WrongOutcome),
        }
    }

    pub(super) async fn confirm_saved(
        &self,
        caller: &Caller,
        request: pb::ConfirmSnapshotRequest,
    ) -> Result<pb::ConfirmSnapshotResponse, ApiError> {
        let permit = caller.administers()?;
        let counts = self.0.replica.cluster_id() == Some(request.cluster_id);
        if counts && !request.validate_only {
            self.propose(&permit, self.0.clock.now(), None, Action::NoteSnapshot).await?;
        }
        Ok(pb::ConfirmSnapshotResponse {})
    }
}
