//! The flags of an executor for containers.

use belfry_executor::{Allowance, AllowedVolume, ContainerHandler};
use belfry_schedule::container;
use clap::Args;

use crate::exit::Failure;

#[derive(Debug, Args)]
pub(super) struct ContainerArgs {
    /// Run containers, too: the runs of schedules with an image. PROGRAM is docker or podman.
    #[arg(long, value_name = "PROGRAM", conflicts_with = "jobs")]
    container: Option<String>,
    /// Let containers mount exactly this path of the host or this named volume, read-only with `:ro`. Repeatable.
    #[arg(long, value_name = "SOURCE[:ro]", requires = "container")]
    allow_volume: Vec<AllowedVolume>,
    /// Let containers join this network. Repeatable.
    #[arg(long, value_name = "NETWORK", requires = "container")]
    #[arg(value_parser = |name: &str| container::check_network(name).map(|()| name.to_owned()))]
    allow_network: Vec<String>,
    /// Let schedules pull their image for each attempt.
    #[arg(long, requires = "container")]
    allow_pull: bool,
    /// Maximum memory for a container, as in 4GiB. Also the limit if the schedule sets none.
    #[arg(long, value_name = "SIZE", value_parser = container::memory, requires = "container")]
    container_memory_max: Option<u64>,
    /// Maximum CPUs for a container, as in 1.5. Also the limit if the schedule sets none.
    #[arg(long, value_name = "N", value_parser = container::cpus, requires = "container")]
    container_cpus_max: Option<u64>,
}

impl ContainerArgs {
    /// The handler, if the flags ask for one.
    pub(super) fn handler(&self) -> Result<Option<ContainerHandler>, Failure> {
        let allowance = Allowance {
            volumes: self.allow_volume.clone(),
            networks: self.allow_network.clone(),
            memory_max: self.container_memory_max,
            cpus_max: self.container_cpus_max,
            pull: self.allow_pull,
        };
        allowance.check().map_err(Failure::usage)?;
        Ok(self.container.as_ref().map(|program| ContainerHandler::new(program).allowing(allowance)))
    }
}
