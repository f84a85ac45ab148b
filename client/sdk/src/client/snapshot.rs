//! A snapshot of the cluster, as it arrives.

use std::fmt;

use belfry_proto::v1 as pb;
use belfry_proto::v1::cluster_service_client::ClusterServiceClient;
use tonic::Streaming;

use super::{Call, Client};
use crate::error::ClientError;

/// The parts of a snapshot. Verify them after the last one: a stream that was cut off ends like a complete
/// one.
pub struct SnapshotParts(Streaming<pb::SnapshotPart>);

impl fmt::Debug for SnapshotParts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SnapshotParts")
    }
}

impl SnapshotParts {
    /// The next part, or `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<pb::snapshot_part::Part>, ClientError> {
        match self.0.message().await {
            Ok(message) => Ok(message.and_then(|message| message.part)),
            Err(status) => Err(ClientError::refused(status)),
        }
    }
}

impl Client {
    /// Saves the committed state, including every change that was acknowledged before the call. The head
    /// comes first, then the bytes of a file that `belfry cluster snapshot` verifies and restores.
    pub fn save_snapshot(&self) -> Call<'_, SnapshotParts> {
        self.save_snapshot_with(pb::SaveSnapshotRequest::default())
    }

    /// Saves the committed state as [`Client::save_snapshot`] does, by a request of the caller.
    pub fn save_snapshot_with(&self, request: pb::SaveSnapshotRequest) -> Call<'_, SnapshotParts> {
        Box::pin(async move {
            let send = |connection, request| async move {
                ClusterServiceClient::new(connection).save_snapshot(request).await
            };
            Ok(SnapshotParts(self.open("save_snapshot", request, send).await?))
        })
    }
}
