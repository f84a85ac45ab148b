//! A queue from threads of Rust to one thread of Python, which waits for it as for a socket.
//!
//! - BOX-1: the socket can be read while the queue holds something. Many items that come together are told once.

use std::collections::VecDeque;
use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsRawFd as _, RawFd};
use std::os::unix::net::UnixStream;
use std::sync::{Mutex, MutexGuard, PoisonError};

pub(crate) struct Mailbox<T> {
    items: Mutex<VecDeque<T>>,
    bell: UnixStream,
    heard: UnixStream,
}

impl<T> Mailbox<T> {
    pub(crate) fn new() -> io::Result<Self> {
        let (bell, heard) = UnixStream::pair()?;
        bell.set_nonblocking(true)?;
        heard.set_nonblocking(true)?;
        Ok(Self { items: Mutex::default(), bell, heard })
    }

    /// The descriptor that can be read while there are items.
    pub(crate) fn fileno(&self) -> RawFd {
        self.heard.as_raw_fd()
    }

    pub(crate) fn push(&self, item: T) {
        self.push_within(usize::MAX, item);
    }

    /// Drops the oldest item if `limit` wait already, and returns true then.
    pub(crate) fn push_within(&self, limit: usize, item: T) -> bool {
        let mut items = self.lock();
        items.push_back(item);
        if items.len() == 1 {
            self.ring();
        }
        items.len() > limit && items.pop_front().is_some()
    }

    pub(crate) fn len(&self) -> usize {
        self.lock().len()
    }

    /// Takes the oldest items, at most `limit`.
    pub(crate) fn take(&self, limit: usize) -> Vec<T> {
        // Read first: a ring between this and the lock costs an empty look, and none is lost. There are few bytes.
        let _ = (&self.heard).read(&mut [0; 64]);
        let mut items = self.lock();
        let taken = items.len().min(limit);
        let taken = items.drain(..taken).collect();
        if !items.is_empty() {
            self.ring();
        }
        taken
    }

    fn ring(&self) {
        // A full socket can be read already.
        let _ = (&self.bell).write(&[1]);
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<T>> {
        // Every change is a single step, so a panic elsewhere does not spoil it.
        self.items.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
