//! The order in which connections are read from.
//!
//! A runtime works off its tasks in the order in which they woke. A thousand connections with data would be a
//! thousand tasks before that of an executor, and each of them brings further work. So the connections of
//! callers take turns. Only a few of them are read from at a time. The others wait here, in the order in
//! which they came, with their bytes still in the kernel. The queue of the runtime stays short, and
//! connections that need no turn find it so.
//!
//! ```text
//!   callers, 1000 ready ──► turns, a few at a time ──┐
//!   executors ───────────────────────────────────────┴──► queue of the runtime ──► threads
//! ```
//!
//! - TURN-1: a connection with an executor's stream needs no turn.
//! - TURN-2: a turn ends when nothing is left to read, after [`TURN_BYTES`], and when the peer does not take
//!   the data written to it. Such a connection does not wait for a turn either. So no connection keeps the
//!   others from being read.
//! - TURN-3: after a connection is handed over to other threads, its bytes wake those threads.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead as _, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::PollSemaphore;

use super::connections::Seat;

/// Bytes read in one turn: some hundred calls. A connection with the calls of many clients, such as that of a
/// node that passes them on, takes one turn after the other.
const TURN_BYTES: usize = 16 * 1024;

/// The turns that are taken at the same time.
#[derive(Clone, Debug)]
pub(super) struct Turns(Arc<Semaphore>);

impl Turns {
    pub(super) fn new(at_once: usize) -> Self {
        Self(Arc::new(Semaphore::new(at_once)))
    }
}

/// A connection that takes turns.
#[derive(Debug)]
pub(crate) struct Caller {
    /// `None` only while it is moved.
    stream: Option<TcpStream>,
    moved: bool,
    turns: Turns,
    /// Set while the connection waits for a turn.
    queue: Option<PollSemaphore>,
    turn: Option<Turn>,
    seat: Seat,
    pub(super) is_of_other_user: bool,
}

#[derive(Debug)]
struct Turn {
    _permit: OwnedSemaphorePermit,
    bytes_left: usize,
}

impl Caller {
    pub(super) fn new(stream: TcpStream, turns: Turns, seat: Seat) -> Self {
        Self {
            stream: Some(stream),
            moved: false,
            turns,
            queue: None,
            turn: None,
            seat,
            is_of_other_user: false,
        }
    }

    pub(super) fn seat(&self) -> &Seat {
        &self.seat
    }

    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.seat.poll_taken_away(cx).is_ready() {
            // End the stream, as if the peer had closed it.
            self.give_way();
            return Poll::Ready(Ok(()));
        }
        if self.seat.use_of().carries_executors() {
            // TURN-1.
            self.give_way();
            return Pin::new(self.stream()?).poll_read(cx, into);
        }
        let mut turn = match self.turn.take() {
            Some(turn) => turn,
            None => {
                // An idle connection does not queue.
                ready!(self.stream()?.poll_read_ready(cx))?;
                let queue = self.queue.get_or_insert_with(|| PollSemaphore::new(self.turns.0.clone()));
                let permit = ready!(queue.poll_acquire(cx)).expect("turns are never closed");
                self.queue = None;
                Turn { _permit: permit, bytes_left: TURN_BYTES }
            }
        };
        let before = into.filled().len();
        // Any result other than bytes ends the turn (TURN-2).
        ready!(Pin::new(self.stream()?).poll_read(cx, into))?;
        let read = into.filled().len() - before;
        turn.bytes_left = turn.bytes_left.saturating_sub(read);
        if read > 0 && turn.bytes_left > 0 {
            self.turn = Some(turn);
        }
        Poll::Ready(Ok(()))
    }

    /// Reads the first bytes without taking them. This needs no turn: a connection that shows nothing gets none.
    pub(super) fn poll_peek(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<usize>> {
        if self.seat.poll_taken_away(cx).is_ready() {
            return Poll::Ready(Ok(0));
        }
        self.stream()?.poll_peek(cx, into)
    }

    /// The socket, if the connection still has one.
    pub(super) fn socket(&self) -> Option<&TcpStream> {
        self.stream.as_ref()
    }

    #[cfg(test)]
    pub(super) fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_read_ready(cx)
    }

    /// Writes by calling `write`.
    pub(super) fn poll_written<T>(
        &mut self,
        cx: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut TcpStream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let written = write(Pin::new(self.stream()?), cx);
        if written.is_pending() {
            // TURN-2.
            self.give_way();
            if self.seat.poll_taken_away(cx).is_ready() {
                return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
            }
        }
        written
    }

    pub(super) fn is_write_vectored(&self) -> bool {
        self.stream.as_ref().is_some_and(TcpStream::is_write_vectored)
    }

    /// The stream, registered with the threads that work on it (TURN-3).
    fn stream(&mut self) -> io::Result<&mut TcpStream> {
        if !self.moved && self.seat.use_of().is_handed_over() {
            self.moved = true;
            if let Some(stream) = self.stream.take() {
                self.stream = Some(TcpStream::from_std(stream.into_std()?)?);
            }
        }
        // The stream could not be moved, because there was no room for another registered file.
        self.stream.as_mut().ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    /// Gives up the turn, or the wait for one. A queue that is not asked again would keep the turn
    /// that it is given.
    fn give_way(&mut self) {
        (self.turn, self.queue) = (None, None);
    }
}
