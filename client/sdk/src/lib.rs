//! Belfry for programs: schedules, and the code that they run.
//!
//! ```no_run
//! use belfry_sdk::{Executor, RunContext, Schedule};
//!
//! async fn invoice(run: RunContext, customer: u64) -> anyhow::Result<()> {
//!     run.output.line(&format!("invoice of {} for customer {customer}", run.nominal_time));
//!     Ok(())
//! }
//!
//! #[tokio::main]
//! async fn main() -> anyhow::Result<()> {
//!     let daily = Schedule::cron("0 9 * * 1-5").tz("Europe/Berlin").handler("invoice", &4711);
//!     Executor::from_env().handler("invoice", invoice).declare("shop", [daily]).build()?.run_until_signal().await?;
//!     Ok(())
//! }
//! ```
//!
//! - [`Schedule`] declares when something runs, and by which rules. [An executor declares](executor::ExecutorBuilder::declare) all those of a service.
//! - [`Executor`] takes runs for its handlers and reports how they ended. The code of a run starts at most once,
//!   whatever happens to the network or to the leader meanwhile.
//! - [`Client`] also triggers runs, waits for them, and makes every other call of the contract. It speaks to any node,
//!   follows leadership and repeats calls that are safe to repeat.
//! - [`pb`] has the messages of the contract, for everything that has no words of its own here.
//!
//! A handler that has effects outside passes [`RunContext::period_key`] on, which is equal for
//! all attempts for one period, or has the other side refuse a [`RunContext::fencing_token`] older than
//! one it has seen.
//!
//! # Credentials
//!
//! A cluster with a key asks callers for a token. [`Client::from_env`] and [`Executor::from_env`] find it in the
//! environment. [`ClientOptions::credentials`] and [`executor::ExecutorBuilder::credentials`] take one, or a file with one.
//! Connections are then secured by TLS.
//!
//! ```no_run
//! use belfry_sdk::{Client, ClientOptions, Credentials};
//!
//! # fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let token = Credentials::token_file("/etc/myapp/belfry.token")?;
//! let client = Client::connect(ClientOptions::new(["belfry-0:7400", "belfry-1:7400"]).credentials(token))?;
//! # Ok(())
//! # }
//! ```
//!
//! # Dependencies
//!
//! The SDK does not change the `rustls` provider, the key order of `serde_json` or the time zone source of `jiff`. Any tokio
//! runtime with `enable_all()` works. To serve the traits in [`pb`], add `tonic` with its default features.
//!
//! # Invariants
//!
//! - SDK-1: a mutation has one request id for all its tries, so that a repeated try is not a second write.
//! - SDK-2: an answer that got lost is never reported as a failure: the caller learns that the outcome is
//!   unknown.
//! - SDK-3: user code starts only after its lease has been answered, and never twice for one (run, attempt).
//! - SDK-4: the result of a run is kept, and reported again, until the leader has acknowledged it.
//! - SDK-5: a watch that moves to another node misses no change, or ends with an error.
//! - DECLARE-1: an update changes the target, the rules of the timing, and the other fields that the program names.
//! - SDK-8: a token goes to the nodes of its cluster alone, and never to another host in plain.

mod address;
mod backoff;
mod client;
mod credentials;
mod error;
pub mod executor;
mod lookout;
pub mod names;
mod process_owner;
pub mod random;
mod run;
mod schedule;
mod signals;
mod stored;
mod time;
pub mod transport;

/// The messages of the contract, `belfry.v1`. They get new fields: end a literal with `..Default::default()`.
pub use belfry_proto::v1 as pb;

/// The types of instants, durations and masks in these messages.
pub use prost_types;

pub use address::LOCAL_NODE;
pub use client::{
    Call, Client, ClientOptions, Declare, ItemResult, Resolution, SchedulePages, SnapshotParts, Trigger,
    Watch,
};
pub use credentials::{Credentials, CredentialsError};
pub use error::{ClientError, FieldViolation, Refusal};
pub use executor::{Executor, NonRetryable, Outcome, RunContext};
pub use process_owner::note_owner;
pub use run::{Run, RunReason, RunState};
pub use schedule::{Misfire, OnHoliday, OnUnknown, Overlap, Owes, Rule, Schedule, Window};
pub use signals::Signals;
pub use stored::{ScheduleState, StoredSchedule};
pub use time::UnixMillis;
