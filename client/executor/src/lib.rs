//! The stock handlers. An executor can offer them without any code of its own.
//!
//! - [`CommandHandler`], offered as `command`, runs programs.
//! - [`HttpHandler`], offered as `http`, makes HTTP requests.
//! - [`SignedHandler`], offered as `belfry.http`, makes signed HTTP requests and polls for their results.
//! - [`JobHandler`], offered as `job`, runs Jobs of Kubernetes.
//! - [`CronJobHandler`], offered as `kubernetes.cronjob`, adopts CronJobs and runs their Jobs.
//! - [`ContainerHandler`], offered as `container`, runs commands in containers of docker or podman.
//! - [`ProgramHandler`] runs one program, under a name that the executor's host gives it.
//!
//! [`Offer`] chooses among them, and guards the host.
//!
//! ```no_run
//! use belfry_sdk::executor::Executor;
//!
//! # async fn example() -> Result<(), belfry_sdk::executor::ExecutorError> {
//! let executor = belfry_executor::stock(Executor::builder().endpoints(["belfry-0:7400"]).slots(8)).build()?;
//! executor.run(std::future::pending()).await?;
//! # Ok(())
//! # }
//! ```
//!
//! - STOCK-1: a run that was cancelled leaves no process of its group behind.
//! - STOCK-2: a command that cannot be started is a failed run with a message that says why, never a dead
//!   executor. If only this machine has no room for it now, the run goes back instead.
//! - STOCK-3: an attempt sends its request once. No redirect is followed. The status decides as soon as it is known.
//! - STOCK-4: an ending says what happened. Work that provably never began is handed back, the program's own result
//!   decides about work that ended, and all other work is reported as unknown.

mod command;
mod container;
mod cronjob;
mod http;
mod job;
mod offer;
mod outputs;
mod program;
mod secrets;
mod signed;
mod status;

use belfry_kube::innermost;
use belfry_sdk::executor::ExecutorBuilder;

pub use command::{CommandHandler, Prepare, TAKEN_FROM, TakenOver};
pub use container::{Allowance, AllowedVolume, ContainerError, ContainerHandler};
pub use cronjob::{CronJobHandler, Translate};
pub use http::HttpHandler;
pub use job::{AccessError, ClusterAccess, JobHandler};
pub use offer::Offer;
pub use outputs::{OutputFolder, OutputLimits};
pub use program::ProgramHandler;
pub use secrets::Secrets;
pub use signed::SignedHandler;

/// The name of the handler for schedules whose target is a command.
pub const COMMAND: &str = "command";
/// The name of the handler for schedules whose target is an HTTP request.
pub const HTTP: &str = "http";
/// The name of the handler for schedules whose payload is the manifest of a Job.
pub const JOB: &str = "job";
/// The name of the handler for schedules whose target is a container.
pub const CONTAINER: &str = "container";

/// Adds the stock handlers that need nothing but this machine: commands and HTTP requests.
#[must_use]
pub fn stock(builder: ExecutorBuilder) -> ExecutorBuilder {
    let builder = builder.checker(|asked| command::check(command::OfHost::default(), asked));
    builder.handler(COMMAND, CommandHandler::new()).handler(HTTP, HttpHandler::new())
}

/// Adds the stock handlers, and the one of containers.
#[must_use]
pub fn containers(builder: ExecutorBuilder, handler: ContainerHandler) -> ExecutorBuilder {
    stock(builder)
        .handler(belfry_schedule::container::WITH_OPTIONS, handler.clone())
        .handler(CONTAINER, handler)
}

/// Adds the handler of Kubernetes Jobs, and gives cancelled runs the time that their pods need to end.
#[must_use]
pub fn jobs(builder: ExecutorBuilder, handler: JobHandler) -> ExecutorBuilder {
    builder.abort_after(JobHandler::ABORT_AFTER).handler(JOB, handler)
}
