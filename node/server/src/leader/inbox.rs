//! The queue between the sessions and a committer.
//!
//! - INBOX-1: a batch counts by its bytes, so that thousands of small ones can share one commit.
//! - INBOX-2: a session waits while the queue is full, and sessions get room in the order in which they came.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// Bytes that wait for one committer: a thousand completions with the longest output.
const BYTES_MAX: u32 = 64 << 20;

/// Bytes after which the committer takes no further batch. Sessions get room again only when it takes some.
const TAKEN_BYTES_MAX: usize = 16 << 20;

/// Bytes that a batch counts besides its items.
const BATCH_BYTES: usize = 1024;

/// The side of the queue into which sessions put batches.
pub(super) struct Sender<T> {
    batches: mpsc::UnboundedSender<(T, OwnedSemaphorePermit)>,
    room: Arc<Semaphore>,
}

/// The side of the queue from which the committer takes batches.
pub(super) struct Inbox<T>(mpsc::UnboundedReceiver<(T, OwnedSemaphorePermit)>);

/// Creates an empty queue.
pub(super) fn open<T>() -> (Sender<T>, Inbox<T>) {
    let (batches, receiver) = mpsc::unbounded_channel();
    (Sender { batches, room: Arc::new(Semaphore::new(BYTES_MAX as usize)) }, Inbox(receiver))
}

impl<T> Sender<T> {
    /// Queues a batch whose items have `bytes`. Returns `None` if the committer has ended.
    pub(super) async fn send(&self, batch: T, bytes: usize) -> Option<()> {
        let bytes = u32::try_from(bytes + BATCH_BYTES).unwrap_or(u32::MAX).min(BYTES_MAX);
        let room = self.room.clone().acquire_many_owned(bytes).await.ok()?;
        self.batches.send((batch, room)).ok()
    }
}

impl<T> Inbox<T> {
    /// Waits for a batch, and takes the ones behind it, too. Returns `None` if the reign has ended.
    pub(super) async fn take(&mut self) -> Option<Vec<T>> {
        let (first, mut room) = self.0.recv().await?;
        let mut taken = vec![first];
        while room.num_permits() < TAKEN_BYTES_MAX
            && let Ok((batch, more)) = self.0.try_recv()
        {
            room.merge(more);
            taken.push(batch);
        }
        Some(taken)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[belfry_limit::test]
    async fn inbox_1_many_small_batches_are_taken_together() {
        let (sender, mut inbox) = open();
        for batch in 0..10_000 {
            sender.send(batch, 16).await.unwrap();
        }
        assert_eq!(inbox.take().await, Some((0..10_000).collect()));
        drop(sender);
        assert_eq!(inbox.take().await, None);
    }

    #[belfry_limit::test]
    async fn inbox_2_a_small_batch_does_not_pass_a_large_one_that_waits() {
        let (sender, mut inbox) = open();
        let half = BYTES_MAX as usize / 2;
        sender.send("first", half).await.unwrap();
        let (mut large, mut small) =
            (Box::pin(sender.send("large", half)), Box::pin(sender.send("small", 1)));
        assert_eq!(((&mut large).now_or_never(), (&mut small).now_or_never()), (None, None));
        assert_eq!(inbox.take().await, Some(vec!["first"]));
        assert_eq!((large.await, small.await), (Some(()), Some(())));
        assert_eq!(inbox.take().await, Some(vec!["large"]), "it is more than is taken at once");
        assert_eq!(inbox.take().await, Some(vec!["small"]));
    }

    #[belfry_limit::test]
    async fn a_session_that_waits_learns_of_the_end_of_the_committer() {
        let (sender, inbox) = open();
        sender.send("larger than the queue", 2 * BYTES_MAX as usize).await.unwrap();
        let mut waiting = Box::pin(sender.send("next", 1));
        assert_eq!((&mut waiting).now_or_never(), None);
        drop(inbox);
        assert_eq!(waiting.await, None);
    }
}
