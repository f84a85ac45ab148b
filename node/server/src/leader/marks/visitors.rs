//! The executors that have worked for a second cluster. Their runs and tokens may have the numbers of other runs here, so
//! they are refused until they restart.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belfry_core::UnixMillis;
use belfry_core::command::{Action, Command, Prune};
use belfry_proto::v1 as pb;
use tokio::time::Instant;
use tonic::Status;

use crate::access::Caller;
use crate::errors;
use crate::leader::Shared;

/// More than a person reads.
const LISTED_MAX: usize = 64;

/// Time for which a visitor is listed. It dials each node in that time.
const LISTED_FOR: Duration = Duration::from_secs(60);

/// The visitors of one reign by their ids, each with the time of its last Hello.
#[derive(Default)]
pub(in crate::leader) struct Visitors(Mutex<BTreeMap<String, (pb::ExecutorStatus, Instant)>>);

impl Visitors {
    pub(in crate::leader) fn list(&self) -> Vec<pb::ExecutorStatus> {
        self.current().values().map(|(executor, _)| executor.clone()).collect()
    }

    /// Lists a visitor if there is room. Reports whether that is news.
    fn note(&self, executor: &pb::ExecutorStatus) -> bool {
        let mut all = self.current();
        if all.len() >= LISTED_MAX && !all.contains_key(&executor.executor_id) {
            return false;
        }
        let former = all.insert(executor.executor_id.clone(), (executor.clone(), Instant::now()));
        former.is_none_or(|(former, _)| former.refusal != executor.refusal)
    }

    fn current(&self) -> MutexGuard<'_, BTreeMap<String, (pb::ExecutorStatus, Instant)>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, (_, at)| at.elapsed() < LISTED_FOR);
        all
    }
}

/// Names a visitor in the list of executors, the log and the audit. Gives the answer to its Hello, after which it tries its other nodes.
pub(in crate::leader) async fn refuse(
    shared: &Shared,
    caller: &Caller,
    executor: pb::ExecutorStatus,
    signed_at: UnixMillis,
) -> Status {
    let refusal = format!(
        "{} has worked for a second cluster with this id until {}. If that was a test copy, stop it, check the runs that it has \
         started, and restart this executor. If this cluster came from a backup, work may run twice: first follow \
         \"Restored machines\" in the manual",
        executor.display_name,
        belfry_timing::format_time(signed_at.0)
    );
    let executor = pb::ExecutorStatus { refusal, draining: true, ..executor };
    if shared.marks.visitors.note(&executor) {
        tracing::error!(executor = executor.executor_id, cause = executor.refusal, "an executor is refused");
        let note = caller.is_known().note("RefuseExecutor", format!("executors/{}", executor.display_name));
        let action = Action::Prune(Prune::default());
        shared
            .propose("refusal", &Command { now: shared.clock.now(), request: None, note: Some(note), action })
            .await;
    }
    let again = errors::dial_again();
    Status::with_details(again.code(), executor.refusal, again.details().to_vec().into())
}
