//! The output of running attempts, for readers.
//!
//! ```text
//!   reader ──── question ───► OutputRequest ───► executor
//!      ◄───────── answer ◄──────── Output ◄─────────┘
//! ```
//! A reader asks for the next piece once it has passed the former one on. So no output waits here, and a reader that is
//! too slow misses what has left the executor's buffer.
//!
//! No output goes through the log before its run ends.
//!
//! - TAIL-1: only the executor that was asked can answer.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arcstr::ArcStr;
use belfry_proto::v1 as pb;
use tokio::sync::oneshot;

use super::dispatch::SessionId;
use super::session::Outbox;

/// The place where readers and executors meet.
#[derive(Default)]
pub(crate) struct Tails(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    executors: HashMap<ArcStr, Connected>,
    asked: HashMap<u64, Asked>,
    last_id: u64,
}

struct Connected {
    session: SessionId,
    /// `None` for an executor of a release that cannot answer.
    outbox: Option<Outbox>,
}

struct Asked {
    executor: ArcStr,
    answer: oneshot::Sender<pb::Output>,
}

/// The reason why an executor was not asked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum NotAsked {
    /// It is not connected, or its connection is busy. That may pass.
    Away,
    /// Its release cannot answer.
    TooOld,
}

/// A question that waits for its answer. Dropping it takes it back.
pub(crate) struct Question {
    tails: Arc<Tails>,
    id: u64,
    answer: oneshot::Receiver<pb::Output>,
}

impl Question {
    /// The next piece of output, or `None` if the executor has left. Dropping the future loses nothing.
    pub(crate) async fn answer(&mut self) -> Option<pb::Output> {
        (&mut self.answer).await.ok()
    }
}

impl Drop for Question {
    fn drop(&mut self) {
        self.tails.lock().asked.remove(&self.id);
    }
}

impl Tails {
    /// Asks an executor for output. The question needs no id.
    pub(crate) fn ask(
        self: &Arc<Self>,
        executor: &str,
        question: pb::OutputRequest,
    ) -> Result<Question, NotAsked> {
        let mut inner = self.lock();
        let inner = &mut *inner;
        let (executor, connected) = inner.executors.get_key_value(executor).ok_or(NotAsked::Away)?;
        let outbox = connected.outbox.as_ref().ok_or(NotAsked::TooOld)?;
        let id = inner.last_id + 1;
        let requests = vec![pb::OutputRequest { id, ..question }];
        let message = pb::executor_reply::Message::OutputRequests(pb::OutputRequests { requests });
        if !outbox.send_if_idle(message) {
            return Err(NotAsked::Away);
        }
        let (sender, answer) = oneshot::channel();
        let asked = Asked { executor: executor.clone(), answer: sender };
        inner.last_id = id;
        inner.asked.insert(id, asked);
        Ok(Question { tails: self.clone(), id, answer })
    }

    /// Passes answers on. An answer that nobody waits for is dropped.
    pub(super) fn answer(&self, executor: &ArcStr, outputs: Vec<pb::Output>) {
        let mut inner = self.lock();
        for output in outputs {
            let is_asked = |asked: &Asked| asked.executor == *executor;
            if inner.asked.get(&output.request_id).is_some_and(is_asked)
                && let Some(asked) = inner.asked.remove(&output.request_id)
            {
                // The reader may have left.
                let _ = asked.answer.send(output);
            }
        }
    }

    /// Notes the connection of an executor. The latest one counts.
    pub(super) fn joined(&self, executor: &ArcStr, session: SessionId, outbox: Option<Outbox>) {
        let mut inner = self.lock();
        inner.executors.insert(executor.clone(), Connected { session, outbox });
        // The executor has forgotten the questions of its former connection.
        inner.asked.retain(|_, asked| asked.executor != *executor);
    }

    /// Notes the end of a connection.
    pub(super) fn left(&self, executor: &ArcStr, session: SessionId) {
        let mut inner = self.lock();
        if inner.executors.get(executor).is_some_and(|connected| connected.session == session) {
            inner.executors.remove(executor);
            inner.asked.retain(|_, asked| asked.executor != *executor);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
