//! Answers on their way to slow readers.
//!
//! ```text
//!   answer ──► hyper ──► TLS ──► kernel ──► reader
//!      the body ends ┘        └ all is sent: the connection is idle
//! ```
//! - SENT-1: a connection stays in use until the kernel has the whole answer. So it is not closed for another one (CONN-3).
//!   By HTTP/2, the part of an answer that waits for the window of its reader does not count. Browsers have windows of
//!   megabytes.
//! - SENT-2: a connection ends if its reader takes nothing for [`STALLED_MAX`]. Otherwise such readers could hold all
//!   places for ever.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use http::Response;
use http_body_util::BodyExt as _;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use tonic::body::Body;

use crate::transport;

/// Longest time in which a reader takes nothing of an answer: that of nginx (`send_timeout`).
const STALLED_MAX: Duration = Duration::from_secs(60);

/// The place for the latest request of a connection whose answer has ended, and may not be sent yet.
#[derive(Clone, Default)]
pub(super) struct Unsent(Arc<Mutex<Option<transport::Request>>>);

impl Unsent {
    /// Ties a request to its answer (SENT-1).
    pub(super) fn hold(&self, request: Option<transport::Request>, answer: Response<Body>) -> Response<Body> {
        let held = OpenRequest { request, unsent: self.clone() };
        answer.map(|body| {
            // The closure is dropped with the body, and `held` with it.
            Body::new(body.map_err(move |error| {
                let _ = &held;
                error
            }))
        })
    }

    fn put(&self, request: Option<transport::Request>) {
        let mut place = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let former = std::mem::replace(&mut *place, request);
        drop(place);
        // Drop the former one last: in between, the connection would count as idle.
        drop(former);
    }
}

/// A request whose answer has not ended.
struct OpenRequest {
    request: Option<transport::Request>,
    unsent: Unsent,
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        self.unsent.put(self.request.take());
    }
}

/// A connection that knows when its answers are sent.
pub(super) struct Sending<S> {
    stream: S,
    unsent: Unsent,
    stalled: Option<Pin<Box<Sleep>>>,
}

impl<S> Sending<S> {
    pub(super) fn new(stream: S, unsent: Unsent) -> Self {
        Self { stream, unsent, stalled: None }
    }

    /// Passes the result of a write on, or ends a wait that takes too long (SENT-2).
    fn within_time<T>(&mut self, cx: &mut Context<'_>, written: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.stalled = None;
            return written;
        }
        let stalled = self.stalled.get_or_insert_with(|| Box::pin(sleep(STALLED_MAX)));
        ready!(stalled.as_mut().poll(cx));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client is not reading")))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Sending<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, into)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Sending<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.within_time(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, parts);
        self.within_time(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// Hyper flushes only what it has written out.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(cx);
        let flushed = ready!(self.within_time(cx, flushed));
        self.unsent.put(None);
        Poll::Ready(flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let ended = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.within_time(cx, ended)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[belfry_limit::test(paused)]
    async fn sent_2_a_reader_that_takes_nothing_is_left() {
        let (reader, stream) = tokio::io::duplex(4);
        let mut sending = Sending::new(stream, Unsent::default());
        sending.write_all(b"four").await.unwrap();
        let refused = sending.write_all(b"more").await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::TimedOut);
        drop(reader);
    }
}
