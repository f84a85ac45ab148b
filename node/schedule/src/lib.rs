//! Reads what a schedule says: it checks messages of the contract, brings them into a normal form, and
//! compiles their timings.
//!
//! ```text
//!                                  Violations
//!                                      ▲
//!   a request ──► mask (updates) ──► reader ──► the same message in normal form ──► compile ──► belfry_timing::Timing
//!                   ▲                  ▲
//!                   │               defaults, limits
//!           the stored schedule
//! ```
//! A node reads requests with it, and the command line answers `belfry schedule next` with it: the two cannot
//! disagree. Everything here is a pure function: no clock, no I/O, no state.
//!
//! - NORMAL-1: in a normal form every default is filled in, times and texts are written in one way, and
//!   fields that only a cluster fills in are empty. Schedules that declare the same have equal normal forms.
//! - NORMAL-2: a field that is stored already is not checked again: limits may have changed since, and its
//!   instant may have passed.
//! - NORMAL-3: all violations are noted, not the first one alone, each with its field and a way out.

pub mod after;
pub mod calendar_entries;
mod compile;
pub mod container;
pub mod defaults;
mod dialects;
pub mod each;
pub mod filter;
pub mod holds;
pub mod level;
mod mask;
pub mod names;
pub mod params;
mod policies;
mod reader;
mod resources;
pub mod secrets;
pub mod selector;
pub mod settings;
mod signed;
mod target;
pub mod text;
mod time;
mod timing;
mod violations;
pub mod words;

pub use compile::{
    CalendarProblem, calendar, calendar_rule, compile, compile_as_written, parse_calendar_rule,
};
pub use dialects::without_dialects;
pub use mask::Mask;
pub use reader::{Limits, Reader};
pub use resources::{
    HIDDEN, MAIL_ADDRESSES_MAX, ignores_reminders, is_mail_address, read_calendar, read_channel,
    read_namespace, read_pause, read_pool,
};
pub use signed::{SIGNED_FOLLOW, SIGNED_HTTP, SignedTarget, SignedTargetError};
pub use target::{COMMAND, CONTAINER, CRON_JOB, HTTP, handler_with_secrets, requested_host};
pub use time::{duration, instant, span, timestamp};
pub use timing::{allows_never, by_hand, is_by_hand, is_one_off, may_never_fire, moves};
pub use violations::{INVALID_CRON, INVALID_FIELD, PAYLOAD_TOO_LARGE, Violation, Violations};

/// The start of a warning that clients pass on: a write has succeeded, and will not run what it asks for.
pub const RUNS_NOTHING: &str = "this call runs nothing: ";

/// The label by which imported schedules are found again: `belfry schedule list -l imported-from=crontab`.
pub const ORIGIN_LABEL: &str = "imported-from";
