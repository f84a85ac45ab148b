//! Failed calls in the log of a node. Clients try again, so a fault that lasts has one line in a minute.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tonic::Code;
use tracing::Level;
use tracing::field::display;

use super::methods::{Kind, Method};
use crate::errors::code_name;
use crate::traces::TraceId;

/// Least time between two lines about the same method and code.
const LINES_APART: Duration = Duration::from_secs(60);

/// A call that failed.
pub(super) struct Failure<'a> {
    pub(super) method: &'static Method,
    pub(super) code: Code,
    pub(super) why: &'a str,
    /// The name of the caller, if the cluster knows it.
    pub(super) caller: Option<&'a str>,
    pub(super) address: Option<IpAddr>,
    pub(super) taken: Duration,
    pub(super) trace_id: Option<TraceId>,
}

/// The level for a failure. Refusals that the caller can mend are everyday answers, and the caller has read them.
fn level(kind: Kind, code: Code) -> Level {
    match code {
        Code::Internal | Code::Unknown | Code::DataLoss => Level::ERROR,
        Code::Unavailable | Code::DeadlineExceeded | Code::ResourceExhausted => match kind {
            Kind::Call | Kind::Probe => Level::WARN,
            // Streams end whenever leadership moves.
            Kind::Stream | Kind::Executor => Level::DEBUG,
        },
        Code::Ok
        | Code::Cancelled
        | Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::FailedPrecondition
        | Code::Aborted
        | Code::OutOfRange
        | Code::Unimplemented
        | Code::Unauthenticated => Level::DEBUG,
    }
}

/// The last lines about failures, by method and code. Both are from fixed tables, so there are few.
#[derive(Debug, Default)]
pub(super) struct Failures(Mutex<BTreeMap<(&'static str, i32), LastLogged>>);

#[derive(Debug)]
struct LastLogged {
    at: Instant,
    /// Failures since then.
    untold: u64,
}

impl Failures {
    /// Logs a failure at its level, or at DEBUG if its kind has had a line within a minute.
    pub(super) fn log(&self, failure: &Failure<'_>) {
        let &Failure { method, code, why, caller, address, taken, trace_id } = failure;
        let level = level(method.kind, code);
        let is_grave = level < Level::DEBUG;
        let others = if is_grave { self.count(method.name(), code, Instant::now()) } else { None };
        let (method, code) = (method.name(), code_name(code));
        let (address, trace_id) = (address.map(display), trace_id.map(display));
        // The level of a line is fixed when it is compiled.
        macro_rules! line {
            ($level:ident) => {
                tracing::$level!(
                    method,
                    caller,
                    code,
                    address,
                    ?taken,
                    trace_id,
                    others,
                    why,
                    "a call failed"
                )
            };
        }
        match (level, others) {
            (Level::ERROR, Some(_)) => line!(error),
            (_, Some(_)) => line!(warn),
            (_, None) => line!(debug),
        }
    }

    /// Counts a failure. If it is time for a line, returns the number of those since the last one.
    fn count(&self, method: &'static str, code: Code, now: Instant) -> Option<u64> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(told) = known.get_mut(&(method, code.into())) else {
            known.insert((method, code.into()), LastLogged { at: now, untold: 0 });
            return Some(0);
        };
        if now.saturating_duration_since(told.at) < LINES_APART {
            told.untold += 1;
            return None;
        }
        told.at = now;
        Some(std::mem::take(&mut told.untold))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everyday_answers_and_streams_that_move_are_no_warnings() {
        assert_eq!(level(Kind::Call, Code::NotFound), Level::DEBUG);
        assert_eq!(level(Kind::Call, Code::Unavailable), Level::WARN);
        assert_eq!(level(Kind::Stream, Code::Unavailable), Level::DEBUG);
        assert_eq!(level(Kind::Stream, Code::Internal), Level::ERROR);
    }

    #[test]
    fn a_fault_that_lasts_has_a_line_a_minute() {
        let (failures, start) = (Failures::default(), Instant::now());
        let count = |code, seconds| failures.count("GetRun", code, start + Duration::from_secs(seconds));
        assert_eq!(count(Code::Unavailable, 0), Some(0));
        assert_eq!(count(Code::Internal, 1), Some(0), "another fault");
        assert_eq!(count(Code::Unavailable, 1), None);
        assert_eq!(count(Code::Unavailable, 59), None);
        assert_eq!(count(Code::Unavailable, 60), Some(2));
        assert_eq!(count(Code::Unavailable, 61), None);
    }
}
