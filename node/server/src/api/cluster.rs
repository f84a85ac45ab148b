//! `ClusterService`.

use std::pin::Pin;
use std::time::Duration;

use belfry_core::zones::{ZoneChange, ZoneMove};
use belfry_core::{FEATURE_LEVEL, State};
use belfry_proto::v1 as pb;
use belfry_proto::v1::cluster_service_server::ClusterService;
use belfry_schedule::Violations;
use belfry_schedule::names::check_segment;
use belfry_trust::Fingerprint;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use tonic::{Request, Response, Status};

use super::Api;
use super::encode::timestamp;
use super::members::member_name;
use crate::access::{Caller, Purpose, Stranger};
use crate::clock::Comparison;
use crate::errors::{ApiError, not_leader};
use crate::names;
use crate::raft::{Leadership, MemberStatus, NodeId, Saving, SavingError};
use crate::release::Release;

/// The header that asks for the digest however long it takes. Its only value is `full`.
const DIGEST: &str = "belfry-digest";

/// The digest is computed without the header up to this many records and bytes. It takes about a microsecond
/// a record, and a millisecond for some megabytes; log entries wait meanwhile.
const DIGEST_RECORDS_MAX: usize = 20_000;
const DIGEST_BYTES_MAX: usize = 8 << 20;

/// The resource of audit entries that are about no single member.
pub(super) const CLUSTER: &str = "cluster";

/// Longest time for sending a snapshot: a state of 10 GB over a slow link.
const SAVING_MAX: Duration = Duration::from_secs(3600);

#[tonic::async_trait]
impl ClusterService for Api {
    async fn get_cluster_status(
        &self,
        request: Request<pb::GetClusterStatusRequest>,
    ) -> Result<Response<pb::ClusterStatus>, Status> {
        let whole_digest = request.metadata().get(DIGEST).is_some_and(|value| value == "full");
        Ok(Response::new(self.cluster_status(&Caller::of(&request), whole_digest)))
    }

    async fn transfer_leadership(
        &self,
        request: Request<pb::TransferLeadershipRequest>,
    ) -> Result<Response<pb::TransferLeadershipResponse>, Status> {
        let caller = Caller::of(&request);
        let pb::TransferLeadershipRequest { to_node_id, validate_only } = request.into_inner();
        let to = (to_node_id != 0).then_some(NodeId(to_node_id));
        let replica = &self.0.replica;
        let mut leader = replica.successor(to).map_err(ApiError::Transfer)?;
        if !validate_only && leader != replica.node_id() {
            self.record(&caller, "TransferLeadership", to.map_or_else(|| CLUSTER.to_owned(), member_name))
                .await;
            leader = replica.transfer_leadership(to).await.map_err(ApiError::Transfer)?;
        }
        Ok(Response::new(pb::TransferLeadershipResponse { leader_id: leader.0 }))
    }

    async fn list_executors(
        &self,
        request: Request<pb::ListExecutorsRequest>,
    ) -> Result<Response<pb::ListExecutorsResponse>, Status> {
        Ok(Response::new(self.executors(&Caller::of(&request), request.get_ref()).await?))
    }

    async fn drain_executor(
        &self,
        request: Request<pb::DrainExecutorRequest>,
    ) -> Result<Response<pb::DrainExecutorResponse>, Status> {
        let caller = Caller::of(&request);
        let pb::DrainExecutorRequest { executor_id: executor, validate_only } = request.into_inner();
        let missing = || ApiError::ExecutorNotFound { executor: executor.chars().take(80).collect() }.into();
        self.0.leader.update_executors().await;
        if !self.0.leader.executors().iter().any(|one| one.executor_id == executor) {
            return Err(missing());
        }
        if !validate_only {
            let id: String = executor.escape_debug().take(self.name_max()).collect();
            self.record(&caller, "DrainExecutor", format!("executors/{id}")).await;
            if !self.0.leader.drain_executor(&executor).await {
                return Err(missing());
            }
        }
        Ok(Response::new(pb::DrainExecutorResponse {}))
    }

    async fn list_members(
        &self,
        _request: Request<pb::ListMembersRequest>,
    ) -> Result<Response<pb::ListMembersResponse>, Status> {
        Ok(Response::new(self.list_members().await))
    }

    async fn add_member(
        &self,
        request: Request<pb::AddMemberRequest>,
    ) -> Result<Response<pb::AddMemberResponse>, Status> {
        Ok(Response::new(self.add_member(&Caller::of(&request), request.into_inner()).await?))
    }

    async fn remove_member(
        &self,
        request: Request<pb::RemoveMemberRequest>,
    ) -> Result<Response<pb::RemoveMemberResponse>, Status> {
        Ok(Response::new(self.remove_member(&Caller::of(&request), request.get_ref()).await?))
    }

    async fn raise_feature_level(
        &self,
        request: Request<pb::RaiseFeatureLevelRequest>,
    ) -> Result<Response<pb::RaiseFeatureLevelResponse>, Status> {
        Ok(Response::new(self.raise_level(&Caller::of(&request), request.into_inner()).await?))
    }

    async fn resume_cluster(
        &self,
        request: Request<pb::ResumeClusterRequest>,
    ) -> Result<Response<pb::ResumeClusterResponse>, Status> {
        Ok(Response::new(self.end_recovery(&Caller::of(&request), request.into_inner()).await?))
    }

    async fn confirm_snapshot(
        &self,
        request: Request<pb::ConfirmSnapshotRequest>,
    ) -> Result<Response<pb::ConfirmSnapshotResponse>, Status> {
        Ok(Response::new(self.confirm_saved(&Caller::of(&request), request.into_inner()).await?))
    }

    type SaveSnapshotStream = Pin<Box<dyn Stream<Item = Result<pb::SnapshotPart, Status>> + Send>>;

    async fn save_snapshot(
        &self,
        request: Request<pb::SaveSnapshotRequest>,
    ) -> Result<Response<Self::SaveSnapshotStream>, Status> {
        let saving = self.0.replica.begin_saving().await.map_err(ApiError::Saving)?;
        // The answer begins before the file is written. Clients give a silent node up after some seconds, and begin again.
        let parts = self.clone().snapshot_parts(Caller::of(&request), saving, request.get_ref().will_confirm);
        // A client that stops reading must not block the next one for ever.
        let parts = stream::once(parts).try_flatten().take_until(tokio::time::sleep(SAVING_MAX));
        Ok(Response::new(Box::pin(parts)))
    }
}

impl Api {
    /// Writes a snapshot, and returns its head and its bytes.
    async fn snapshot_parts(
        self,
        caller: Caller,
        saving: Saving,
        will_confirm: bool,
    ) -> Result<impl Stream<Item = Result<pb::SnapshotPart, Status>>, Status> {
        let guard = self.0.guard.clone();
        let saved =
            self.0.replica.save_snapshot(saving, self.0.clock.now()).await.map_err(ApiError::Saving)?;
        self.record(&caller, "SaveSnapshot", CLUSTER.to_owned()).await;
        let head = pb::snapshot_part::Head {
            cluster_id: saved.info.cluster_id.clone(),
            node_id: saved.info.node.0,
            applied_index: saved.position.index,
            bytes: saved.bytes,
        };
        let (api, receiver, cluster_id) = (self.clone(), caller.clone(), head.cluster_id.clone());
        let confirm = async move {
            if !will_confirm {
                // The caller has the whole file, whether or not the cluster can record that.
                api.confirm_saved(&receiver, pb::ConfirmSnapshotRequest { cluster_id, validate_only: false })
                    .await
                    .ok();
            }
        };
        let part = |part| pb::SnapshotPart { part: Some(part) };
        let data = saved.into_chunks().map(move |chunk| {
            // Judge the caller again: its right may have ended.
            guard
                .again(&caller, Purpose::Call)
                .map_err(ApiError::from)?
                .administers()
                .map_err(ApiError::from)?;
            match chunk {
                Ok(data) => Ok(part(pb::snapshot_part::Part::Data(data))),
                Err(error) => Err(ApiError::Saving(SavingError::Disk(error)).into()),
            }
        });
        // An error ends the call before this.
        let data = data.chain(stream::once(confirm).filter_map(async |()| None));
        Ok(stream::iter([Ok(part(pb::snapshot_part::Part::Head(head)))]).chain(data))
    }

    fn cluster_status(&self, caller: &Caller, whole_digest: bool) -> pb::ClusterStatus {
        let replica = &self.0.replica;
        let raft = replica.status();
        let leadership = replica.leadership().borrow().clone();
        let leader = match &leadership {
            Leadership::Leader { .. } => Some(raft.node_id),
            Leadership::Follower { leader } => leader.as_ref().map(|(id, _)| *id),
        };
        let executors = match &leadership {
            Leadership::Leader { .. } => self.executors_for(caller).executors,
            Leadership::Follower { .. } => Vec::new(),
        };
        let guarded = &self.0.guarded;
        let clocks = guarded.comparison();
        let status = pb::ClusterStatus {
            cluster_id: raft.cluster_id.unwrap_or_default(),
            node_id: raft.node_id.0,
            leader_id: leader.map_or(0, |leader| leader.0),
            term: raft.term,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            tzdata_version: belfry_timing::tzdata_version().to_owned(),
            nodes: raft
                .members
                .iter()
                .map(|member| pb::NodeStatus {
                    clock_ahead_ms: match &clocks {
                        // The last reading is kept for a while. It says nothing about a node that does not answer.
                        Some(clocks) if member.answers != Some(false) => {
                            clock_ahead(clocks, member.id, raft.node_id)
                        }
                        _ => None,
                    },
                    ..node_status(member, replica.release(member.id), leader)
                })
                .collect(),
            executors,
            concerns: self.0.inquiry.cluster_concerns(self.0.clock.now()),
            // The unguarded clock (CLOCK-1): its offset is a field of its own.
            now: Some(timestamp(guarded.raw())),
            // A follower knows a leader only while that leader has a quorum.
            writable: leader.is_some(),
            clock_offset_max_ms: u64::try_from(guarded.bound().as_millis()).unwrap_or(u64::MAX),
            ..Default::default()
        };
        let is_held = replica.holds_feature_level() || self.0.leader.held_level().is_some();
        // Read digest and index together: a digest describes the state at one index.
        replica.read_at(|at, state| {
            let records = state.record_count();
            let digest = match whole_digest {
                true => Some(state.digest()),
                false if records <= DIGEST_RECORDS_MAX => state.digest_within(DIGEST_BYTES_MAX),
                false => None,
            };
            let count = |name: &str| state.census().get(name);
            pb::ClusterStatus {
                feature_level: state.feature_level(),
                held_feature_level: match is_held && state.feature_level() < FEATURE_LEVEL {
                    true => FEATURE_LEVEL,
                    false => 0,
                },
                last_snapshot_time: state.recovery().snapshot_saved_at.map(timestamp),
                paused: state.recovery().is_paused,
                schedule_count: state.schedule_count() as u64,
                due_count: count("DUE"),
                running_count: count("RUNNING"),
                run_count: state.run_count() as u64,
                cluster_tzdata_version: state.zones().version.clone(),
                zone_change: state.zones().change.as_ref().map(|change| zone_change(change, caller)),
                applied_index: at.index,
                security: Some(self.security(state)),
                state_digest: digest.map(|digest| digest.to_string()).unwrap_or_default(),
                ..status
            }
        })
    }
}

impl Api {
    async fn executors(
        &self,
        caller: &Caller,
        request: &pb::ListExecutorsRequest,
    ) -> Result<pb::ListExecutorsResponse, Status> {
        let pb::ListExecutorsRequest { pool } = request;
        if !pool.is_empty() {
            let mut found = Violations::default();
            found.take("pool", check_segment("pool", pool, self.name_max()));
            found.check().map_err(ApiError::from)?;
        }
        // Leadership may have moved since the call came here. An empty list would be wrong then.
        if self.0.leader.begun().await.is_none() {
            return Err(not_leader(&self.0.replica));
        }
        self.0.leader.update_executors().await;
        let mut listed = self.executors_for(caller);
        for executors in [&mut listed.executors, &mut listed.refused] {
            executors.retain(|executor| pool.is_empty() || executor.pool == *pool);
            executors.sort_by(|one, other| order(one).cmp(&order(other)));
        }
        Ok(listed)
    }

    fn security(&self, state: &State) -> pb::Security {
        use pb::security::{CallerWithoutToken, Mode};
        let keyring = self.0.guard.keyring();
        let mode = match keyring {
            None => Mode::Open,
            Some(keyring) if keyring.takes_plain() => Mode::Migrating,
            Some(_) => Mode::On,
        };
        let keys = keyring.map_or_else(Vec::new, |keyring| keyring.now().keys.fingerprints());
        let stranger = |stranger: Stranger| CallerWithoutToken {
            address: stranger.address.to_string(),
            method: stranger.method.to_owned(),
            last_time: Some(timestamp(stranger.at)),
        };
        let now = self.0.clock.now();
        let is_in_force = |key: [u8; 16]| keys.contains(&Fingerprint::from_bytes(key));
        let tokens = state.tokens().filter(|token| is_in_force(token.cluster_key));
        let ends = tokens.filter_map(|token| token.expires_at).filter(|at| *at > now);
        pb::Security {
            mode: mode.into(),
            cluster_keys: keys.iter().map(ToString::to_string).collect(),
            callers_without_token: self.0.guard.strangers().into_iter().map(stranger).collect(),
            next_token_expiry: ends.min().map(timestamp),
            issuers: keyring.iter().flat_map(|it| &it.settings().issuers).map(|it| it.name.clone()).collect(),
        }
    }
}

/// The order of listed executors.
fn order(executor: &pb::ExecutorStatus) -> (&str, &str, &str) {
    (&executor.pool, &executor.display_name, &executor.executor_id)
}

fn zone_change(change: &ZoneChange, caller: &Caller) -> pb::ZoneChange {
    let step = |step: &ZoneMove| pb::zone_change::Move {
        schedule: names::schedule_name(&step.key),
        former_time: Some(timestamp(step.former)),
        next_time: step.next.map(timestamp),
    };
    pb::ZoneChange {
        from_version: change.from.clone(),
        to_version: change.to.clone(),
        change_time: Some(timestamp(change.at)),
        moved_count: change.moved,
        moves: change.named.iter().filter(|step| caller.sees(&step.key.namespace)).map(step).collect(),
    }
}

fn node_status(status: &MemberStatus, release: Release, leader: Option<NodeId>) -> pb::NodeStatus {
    pb::NodeStatus {
        node_id: status.id.0,
        api_address: status.member.api_address.clone(),
        peer_address: status.member.peer_address.clone(),
        voter: status.voter,
        leader: leader == Some(status.id),
        matched_index: status.matched_index,
        silent_ms: status.silent_for.map(|silent| u64::try_from(silent.as_millis()).unwrap_or(u64::MAX)),
        clock_ahead_ms: None,
        answers: status.answers,
        version: release.version,
        commit: release.commit,
        api_unreachable_from: status.api_port.unreachable_from.iter().map(|from| from.0).collect(),
    }
}

fn clock_ahead(clocks: &Comparison, node: NodeId, me: NodeId) -> Option<i64> {
    if node == me {
        return Some(clocks.own_ahead_ms);
    }
    clocks.others.iter().find(|(other, _)| *other == node.0).map(|(_, ahead)| *ahead)
}
