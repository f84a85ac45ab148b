//! The leader's questions whether a run could start.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::{Semaphore, mpsc};

use super::line::one_line;
use crate::pb;
use crate::pb::executor_message::Message;

/// The limit of the contract.
const MESSAGE_BYTES_MAX: usize = 1024;
/// Checks under way. A check of a disk that hangs keeps its place, so further ones get no answer.
const CHECKS_MAX: usize = 16;

/// Gives the things that were checked, or the obstacle.
pub(super) type Checker = Arc<dyn Fn(pb::Check) -> BoxFuture<'static, Result<String, String>> + Send + Sync>;

/// Answers checks beside the runtime.
pub(super) struct Checks {
    checker: Checker,
    places: Arc<Semaphore>,
}

impl Checks {
    pub(super) fn new(checker: Checker) -> Self {
        Self { checker, places: Arc::new(Semaphore::new(CHECKS_MAX)) }
    }

    /// Begins a check, whose answer goes to this connection.
    pub(super) fn begin(&self, check: pb::Check, outbound: &mpsc::Sender<pb::ExecutorMessage>) {
        let Ok(place) = self.places.clone().try_acquire_owned() else { return };
        // The connection must be able to end while the check hangs.
        let check_id = check.id;
        let (checking, outbound) = ((self.checker)(check), outbound.downgrade());
        tokio::spawn(async move {
            let result = checking.await;
            let can_start = result.is_ok();
            let (Ok(message) | Err(message)) = result;
            let checked = pb::Checked { check_id, can_start, message: one_line(&message, MESSAGE_BYTES_MAX) };
            if let Some(outbound) = outbound.upgrade() {
                // The leader has forgotten the questions of a connection that has ended.
                let _ = outbound.send(pb::ExecutorMessage { message: Some(Message::Checked(checked)) }).await;
            }
            drop(place);
        });
    }
}
