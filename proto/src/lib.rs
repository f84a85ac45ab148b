//! The public contract as generated code, and the codec that reads and writes its messages.
//!
//! - [`v1`] is the public API. It only grows.
//! - [`methods`] has the right and the place that the contract declares for each method of the public API.

mod codec;
#[cfg(feature = "reflect")]
mod marks;
pub mod methods;

pub use codec::{Codec, RawCodec, decode};
#[cfg(feature = "reflect")]
pub use marks::{level_of_value, marks};

/// The feature level of this contract.
pub const LEVEL: u32 = 11;

/// The header in which a client states the feature level of its contract.
pub const LEVEL_HEADER: &str = "belfry-level";

/// The header in the answer to a watch of health: the milliseconds since the node found its leader, or lost it.
pub const LEADER_AGE_HEADER: &str = "belfry-leader-age-ms";

/// The public API, `belfry.v1`.
#[allow(missing_docs, clippy::all)]
pub mod v1 {
    tonic::include_proto!("belfry.v1");

    /// Gives clients the method `connect`. The generator writes it only with its feature `transport`, which would add the
    /// method to the clients that a user's own build generates, too. There it collides with a call named `Connect`.
    macro_rules! connect {
        ($($client:ty),* $(,)?) => {$(
            impl $client {
                /// Connects to an endpoint.
                pub async fn connect<D>(endpoint: D) -> Result<Self, tonic::transport::Error>
                where
                    D: TryInto<tonic::transport::Endpoint>,
                    D::Error: Into<tonic::codegen::StdError>,
                {
                    Ok(Self::new(tonic::transport::Endpoint::new(endpoint)?.connect().await?))
                }
            }
        )*};
    }

    connect!(
        account_service_client::AccountServiceClient<tonic::transport::Channel>,
        archive_service_client::ArchiveServiceClient<tonic::transport::Channel>,
        audit_service_client::AuditServiceClient<tonic::transport::Channel>,
        repair_service_client::RepairServiceClient<tonic::transport::Channel>,
        backfill_service_client::BackfillServiceClient<tonic::transport::Channel>,
        calendar_service_client::CalendarServiceClient<tonic::transport::Channel>,
        channel_service_client::ChannelServiceClient<tonic::transport::Channel>,
        cluster_service_client::ClusterServiceClient<tonic::transport::Channel>,
        executor_service_client::ExecutorServiceClient<tonic::transport::Channel>,
        namespace_service_client::NamespaceServiceClient<tonic::transport::Channel>,
        overview_service_client::OverviewServiceClient<tonic::transport::Channel>,
        owner_service_client::OwnerServiceClient<tonic::transport::Channel>,
        pool_service_client::PoolServiceClient<tonic::transport::Channel>,
        run_service_client::RunServiceClient<tonic::transport::Channel>,
        schedule_service_client::ScheduleServiceClient<tonic::transport::Channel>,
    );
}

/// The encoded `FileDescriptorSet` of all files, for gRPC server reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The descriptors of all messages, to find their fields by name or number. They are decoded once.
#[cfg(feature = "reflect")]
pub fn descriptors() -> &'static prost_reflect::DescriptorPool {
    static POOL: std::sync::LazyLock<prost_reflect::DescriptorPool> = std::sync::LazyLock::new(|| {
        prost_reflect::DescriptorPool::decode(DESCRIPTORS).expect("the build wrote these descriptors")
    });
    &POOL
}

/// The comments of the public contract, by file and path in it, as `SourceCodeInfo` counts. They are decoded each time.
#[cfg(feature = "reflect")]
pub fn comments() -> std::collections::HashMap<(String, Vec<i32>), String> {
    const COMMENTS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/comments.bin"));
    let set = <prost_types::FileDescriptorSet as prost::Message>::decode(COMMENTS);
    let files = set.expect("the build wrote these comments").file;
    let of_file = |file: prost_types::FileDescriptorProto| {
        let (name, info) = (file.name.unwrap_or_default(), file.source_code_info.unwrap_or_default());
        info.location.into_iter().map(move |location| {
            ((name.clone(), location.path), location.leading_comments.unwrap_or_default())
        })
    };
    files.into_iter().flat_map(of_file).collect()
}

#[cfg(all(test, feature = "reflect"))]
mod tests {
    #[test]
    fn messages_are_found_by_name() {
        let schedule = super::descriptors().get_message_by_name("belfry.v1.Schedule").unwrap();
        assert_eq!(schedule.get_field_by_name("timing").unwrap().number(), 7);
    }

    /// Executors in other languages are generated from it alone.
    #[test]
    fn the_contract_of_executors_needs_no_other_file() {
        let file = super::descriptors().get_file_by_name("belfry/v1/executors.proto").unwrap();
        assert_eq!(file.dependencies().count(), 0);
    }

    #[test]
    fn comments_are_found_by_path() {
        let watch = super::descriptors().get_message_by_name("belfry.v1.WatchRunsResponse").unwrap();
        let place = (watch.parent_file().name().to_owned(), watch.path().to_vec());
        assert!(super::comments()[&place].contains("The first response comes at once."));
    }
}
