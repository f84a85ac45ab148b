//! The declarations that executors bring in their Hello. The API decides about them, so they pass through here on their way up.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::ScheduleKey;
use belfry_diagnosis::now::RunningSet;
use belfry_proto::v1 as pb;
use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::access::Caller;
use crate::errors::ApiError;

/// Longest wait of a first Welcome for the decision. The SDKs wait five seconds for a Welcome.
const DECIDED_WITHIN: Duration = Duration::from_secs(3);

const UNDECIDED: &str =
    "the cluster has not decided about the declared schedules yet: see `belfry owner list`";

/// The declaration of one session.
pub(crate) struct Brought {
    /// An encoded `DeclareSchedulesRequest`, not checked yet.
    pub(crate) bytes: Bytes,
    /// The handlers of the executor, each with its pool.
    pub(crate) handlers: Vec<(ArcStr, ArcStr)>,
    pub(crate) caller: Caller,
    /// Fires when the executor drains or its session ends.
    pub(crate) gone: CancellationToken,
    /// Takes the answer for the first Welcome of a process. `None` if it has had one.
    pub(crate) first: Option<oneshot::Sender<Result<pb::Declared, Status>>>,
}

/// The way from the sessions to the API, and the sets that the API has found running.
pub(crate) struct Declarations {
    sender: mpsc::Sender<Brought>,
    receiver: tokio::sync::Mutex<mpsc::Receiver<Brought>>,
    running: Mutex<BTreeMap<ScheduleKey, Vec<RunningSet>>>,
}

impl Declarations {
    pub(super) fn new(executors_max: usize) -> Self {
        let (sender, receiver) = mpsc::channel(executors_max.max(1));
        Self { sender, receiver: receiver.into(), running: Mutex::default() }
    }

    /// Passes the declaration of a Hello on, and gives the answer for its Welcome. A process that has had a Welcome may hold
    /// leases, so it neither waits nor is refused.
    pub(super) async fn bring(
        &self,
        hello: &pb::Hello,
        pool: &str,
        caller: &Caller,
        gone: &CancellationToken,
    ) -> Result<Option<pb::Declared>, Status> {
        if hello.declaration.is_empty() {
            return Ok(None);
        }
        let (first, answer) = oneshot::channel();
        let brought = Brought {
            // A slice would keep the whole Hello in memory.
            bytes: Bytes::copy_from_slice(&hello.declaration),
            handlers: hello.handlers.iter().map(|handler| (pool.into(), handler.into())).collect(),
            caller: caller.clone(),
            gone: gone.clone(),
            first: (!hello.has_declared).then_some(first),
        };
        self.sender.try_send(brought).map_err(|_| ApiError::DialAgain.status())?;
        if hello.has_declared {
            return Ok(Some(pb::Declared::default()));
        }
        match tokio::time::timeout(DECIDED_WITHIN, answer).await {
            Ok(Ok(answer)) => answer.map(Some),
            Ok(Err(_reign_ended)) => Err(ApiError::DialAgain.status()),
            Err(_elapsed) => {
                Ok(Some(pb::Declared { warnings: vec![UNDECIDED.to_owned()], notes: Vec::new() }))
            }
        }
    }

    /// Waits for declarations, and takes all that have come. Dropping the future loses none.
    pub(crate) async fn next(&self) -> Vec<Brought> {
        let mut all = Vec::new();
        self.receiver.lock().await.recv_many(&mut all, usize::MAX).await;
        all
    }

    /// The owners whose set in force is about to give way to another one.
    pub(crate) fn switching(&self) -> Vec<ScheduleKey> {
        let running = self.running();
        running
            .iter()
            .filter(|(_, sets)| sets.iter().any(|set| set.is_next))
            .map(|(key, _)| key.clone())
            .collect()
    }

    /// The sets that have executors, by owner.
    pub(crate) fn running(&self) -> MutexGuard<'_, BTreeMap<ScheduleKey, Vec<RunningSet>>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
