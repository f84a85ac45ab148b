//! Questions of callers to executors: for the output of a running attempt, and whether a run could start.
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
use pb::executor_reply::Message;
use tokio::sync::oneshot;

use super::dispatch::SessionId;
use super::session::Outbox;

/// The place where callers and executors meet.
#[derive(Default)]
pub(crate) struct Questions(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    executors: HashMap<ArcStr, ExecutorStream>,
    asked: HashMap<u64, Asked>,
    last_id: u64,
}

struct ExecutorStream {
    session: SessionId,
    outbox: Outbox,
    answers: Answers,
}

/// The questions that an executor answers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answers {
    pub(super) output: bool,
    pub(super) checks: bool,
}

struct Asked {
    executor: ArcStr,
    asker: Asker,
}

enum Asker {
    Reader(oneshot::Sender<pb::Output>),
    Checker(oneshot::Sender<pb::Checked>),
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
pub(crate) struct Question<A> {
    questions: Arc<Questions>,
    id: u64,
    answer: oneshot::Receiver<A>,
}

impl<A> Question<A> {
    /// The answer, or `None` if the executor has left. Dropping the future loses nothing.
    pub(crate) async fn answer(&mut self) -> Option<A> {
        (&mut self.answer).await.ok()
    }
}

impl<A> Drop for Question<A> {
    fn drop(&mut self) {
        self.questions.lock().asked.remove(&self.id);
    }
}

impl Questions {
    /// Asks an executor for output. The question needs no id.
    pub(crate) fn ask(
        self: &Arc<Self>,
        executor: &str,
        question: pb::OutputRequest,
    ) -> Result<Question<pb::Output>, NotAsked> {
        self.send(executor, Asker::Reader, |id, answers| {
            let requests = vec![pb::OutputRequest { id, ..question }];
            answers.output.then_some(Message::OutputRequests(pb::OutputRequests { requests }))
        })
    }

    /// Asks an executor whether a run could start. The check needs no id.
    pub(crate) fn check(
        self: &Arc<Self>,
        executor: &str,
        check: pb::Check,
    ) -> Result<Question<pb::Checked>, NotAsked> {
        self.send(executor, Asker::Checker, |id, answers| {
            answers.checks.then_some(Message::Check(pb::Check { id, ..check }))
        })
    }

    /// Sends a question. `message` gives `None` if the executor does not answer such questions.
    fn send<A>(
        self: &Arc<Self>,
        executor: &str,
        asker: fn(oneshot::Sender<A>) -> Asker,
        message: impl FnOnce(u64, Answers) -> Option<Message>,
    ) -> Result<Question<A>, NotAsked> {
        let mut inner = self.lock();
        let inner = &mut *inner;
        let (executor, connected) = inner.executors.get_key_value(executor).ok_or(NotAsked::Away)?;
        let id = inner.last_id + 1;
        if !connected.outbox.send_if_idle(message(id, connected.answers).ok_or(NotAsked::TooOld)?) {
            return Err(NotAsked::Away);
        }
        let (sender, answer) = oneshot::channel();
        let asked = Asked { executor: executor.clone(), asker: asker(sender) };
        inner.last_id = id;
        inner.asked.insert(id, asked);
        Ok(Question { questions: self.clone(), id, answer })
    }

    /// Passes output on. An answer that nobody waits for is dropped.
    pub(super) fn answer(&self, executor: &ArcStr, outputs: Vec<pb::Output>) {
        for output in outputs {
            if let Some(Asker::Reader(reader)) = self.take(executor, output.request_id) {
                // The reader may have left.
                let _ = reader.send(output);
            }
        }
    }

    /// Passes the result of a check on.
    pub(super) fn checked(&self, executor: &ArcStr, checked: pb::Checked) {
        if let Some(Asker::Checker(checker)) = self.take(executor, checked.check_id) {
            // The caller may have left.
            let _ = checker.send(checked);
        }
    }

    /// Ends a question that was put to this executor (TAIL-1).
    fn take(&self, executor: &ArcStr, id: u64) -> Option<Asker> {
        let mut inner = self.lock();
        inner.asked.get(&id).filter(|asked| asked.executor == *executor)?;
        Some(inner.asked.remove(&id)?.asker)
    }

    /// Notes the connection of an executor. The latest one counts.
    pub(super) fn joined(&self, executor: &ArcStr, session: SessionId, outbox: Outbox, answers: Answers) {
        let mut inner = self.lock();
        inner.executors.insert(executor.clone(), ExecutorStream { session, outbox, answers });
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
