//! The log of the SDK, for Python's `logging`.
//!
//! One executor at a time passes it on: the last one that was started and has not ended. The log has a queue and a thread of Python to
//! itself, because `logging` may wait for a pipe for ever.

use std::io;
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError, Weak};

use pyo3::{IntoPyObject, Py, PyAny, Python};
use tracing::level_filters::LevelFilter;
use tracing::{Level, Metadata};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::mailbox::Mailbox;
use crate::process::PerProcess;

/// Most lines that wait for Python. The oldest ones make room.
const WAITING_MAX: usize = 1000;
/// Python's level of warnings. Lines below it fill at most half of the queue, so that they do not push failures out.
const WARNING: u8 = 30;

static LISTENERS: PerProcess<Mutex<Vec<Weak<Log>>>> = PerProcess::new();
static INSTALLED: Once = Once::new();

/// A line with its level as Python counts them, or `None` for the end of the log.
pub(crate) type Entry = Option<(u8, Content)>;

/// The content of a line.
#[derive(IntoPyObject)]
pub(crate) enum Content {
    /// From the SDK.
    Text(String),
    /// From Python, which logs it by calling it.
    Call(Py<PyAny>),
}

/// The lines that wait for Python.
pub(crate) struct Log {
    waiting: Mailbox<Entry>,
    /// Lines that were dropped since Python last took some.
    lost: AtomicU64,
}

impl Log {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self { waiting: Mailbox::new()?, lost: AtomicU64::new(0) })
    }

    /// The descriptor that can be read while there are lines.
    pub(crate) fn fileno(&self) -> RawFd {
        self.waiting.fileno()
    }

    pub(crate) fn push(&self, entry: Entry) {
        let is_minor = entry.as_ref().is_some_and(|(level, _)| *level < WARNING);
        if (is_minor && self.waiting.len() >= WAITING_MAX / 2) || self.waiting.push_within(WAITING_MAX, entry)
        {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Takes all lines, behind a warning about those that were dropped.
    pub(crate) fn take(&self) -> Vec<Entry> {
        let lost = self.lost.swap(0, Ordering::Relaxed);
        let warning =
            (lost > 0).then(|| Some((WARNING, Content::Text(format!("log lines were lost lines={lost}")))));
        warning.into_iter().chain(self.waiting.take(usize::MAX)).collect()
    }
}

/// Passes the log on to this queue. The first call sets the lowest level, as Python counts them.
pub(crate) fn listen(py: Python<'_>, log: &Arc<Log>, level: u8) {
    lock(LISTENERS.get_or_default(py)).push(Arc::downgrade(log));
    INSTALLED.call_once(|| {
        let filter = match level {
            0..=10 => LevelFilter::DEBUG,
            11..=20 => LevelFilter::INFO,
            21..=30 => LevelFilter::WARN,
            _ => LevelFilter::ERROR,
        };
        let format = tracing_subscriber::fmt()
            .with_max_level(filter)
            .with_ansi(false)
            .with_level(false)
            .with_target(false)
            .without_time()
            .with_writer(Lines);
        // Python logs the ends of attempts itself, with their exceptions. It logs the warnings of calls without an executor, too.
        let targets = Targets::new()
            .with_default(filter)
            .with_target("belfry_sdk::executor::ends", LevelFilter::OFF)
            .with_target("belfry_sdk::client::ensure", LevelFilter::OFF)
            .with_target("belfry_sdk::client::declare", LevelFilter::OFF);
        // Other code of this module would have to install another one, and none does.
        let _ = format.finish().with(targets).try_init();
    });
}

/// Ends this log after its last line. The executor that was started before takes over.
pub(crate) fn close(log: &Arc<Log>) {
    if let Some(listeners) = LISTENERS.get() {
        lock(listeners).retain(|listener| listener.as_ptr() != Arc::as_ptr(log));
    }
    log.push(None);
}

fn lock<T>(listeners: &Mutex<T>) -> MutexGuard<'_, T> {
    listeners.lock().unwrap_or_else(PoisonError::into_inner)
}

struct Lines;

/// One line of the log.
struct Line {
    level: u8,
    text: Vec<u8>,
}

impl<'a> MakeWriter<'a> for Lines {
    type Writer = Line;

    fn make_writer(&'a self) -> Line {
        Line { level: 20, text: Vec::new() }
    }

    fn make_writer_for(&'a self, metadata: &Metadata<'_>) -> Line {
        let level = match *metadata.level() {
            Level::ERROR => 40,
            Level::WARN => WARNING,
            Level::INFO => 20,
            Level::DEBUG | Level::TRACE => 10,
        };
        Line { level, text: Vec::new() }
    }
}

impl io::Write for Line {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.text.extend_from_slice(text);
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        let listener = LISTENERS.get().and_then(|all| lock(all).iter().rev().find_map(Weak::upgrade));
        if let Some(log) = listener {
            let text = String::from_utf8_lossy(&self.text).trim_end().to_owned();
            log.push(Some((self.level, Content::Text(text))));
        }
    }
}
