//! Waiting until the cluster knows how an attempt ended.

use std::sync::{Mutex, PoisonError};

use tokio::sync::oneshot;

use super::lazy::Lazy;

/// The listeners of a running attempt. Without listeners it takes no memory on the heap.
#[derive(Debug, Default)]
pub(super) struct Reported {
    listeners: Lazy<Mutex<Listeners>>,
}

/// The listeners of an attempt that has ended.
#[derive(Debug, Default)]
pub(super) struct Listeners(Vec<oneshot::Sender<bool>>);

impl Reported {
    /// Completes with true when the report was answered, and with false if that cannot happen any more.
    pub(super) fn listen(&self) -> impl Future<Output = bool> + Send + 'static {
        let (tell, told) = oneshot::channel();
        // A list is valid after every operation, so a panic elsewhere does not spoil it.
        self.listeners.force().lock().unwrap_or_else(PoisonError::into_inner).0.push(tell);
        async move { told.await.unwrap_or(false) }
    }

    pub(super) fn take(&self) -> Listeners {
        let Some(listeners) = self.listeners.get() else { return Listeners::default() };
        std::mem::take(&mut *listeners.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Listeners {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Tells all listeners that the report was answered.
    pub(super) fn tell(self) {
        for listener in self.0 {
            // A listener that has gone away is no fault.
            let _ = listener.send(true);
        }
    }
}
