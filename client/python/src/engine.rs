//! An executor of the SDK, and its events for Python.

use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::sync::{Arc, Mutex, PoisonError};

use belfry_sdk::executor::{Executor, ExecutorError, Probe, Summary};
use pyo3::exceptions::{PyOSError, PyRuntimeError, PyValueError};
use pyo3::{Bound, IntoPyObjectExt as _, Py, PyAny, PyResult, Python, pyclass, pymethods};
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;

use crate::attempt::{Overdue, Stage, duration};
use crate::errors;
use crate::handlers::{Coroutine, Function, Message};
use crate::log::{self, Content, Entry, Log};
use crate::mailbox::Mailbox;
use crate::options::Connection;
use crate::pool::{Pool, Seat};
use crate::process::{Generation, runtime};
use crate::schedule::DeclaredSet;

/// Most messages that the event loop takes at once. In between it serves the coroutines that run already.
const MESSAGES_AT_ONCE: usize = 256;

/// An event for the thread that attends the executor.
pub(crate) enum Event {
    /// The pool needs another thread.
    Thread,
    /// The function of a run that was given up is still running.
    Overdue(Arc<Stage>),
    /// The executor has ended.
    Ended,
}

/// An executor whose handlers are Python's.
#[pyclass(frozen)]
pub(crate) struct Engine {
    generation: Generation,
    /// Taken out when it starts.
    executor: Mutex<Option<Executor>>,
    probe: Probe,
    shutdown: CancellationToken,
    running: Mutex<Option<AbortHandle>>,
    ended: Arc<Mutex<Option<Result<Summary, ExecutorError>>>>,
    pool: Arc<Pool>,
    events: Arc<Mailbox<Event>>,
    messages: Arc<Mailbox<Message>>,
    log: Arc<Log>,
}

#[pymethods]
impl Engine {
    /// `handlers` are a name, a limit of its own, and whether it is a coroutine function.
    #[new]
    #[pyo3(signature = (connection, handlers, *, slots, pool, name, labels, grace, namespaces, declared))]
    #[expect(clippy::too_many_arguments, reason = "they are Python's keywords")]
    fn new(
        connection: Connection,
        handlers: Vec<(String, Option<u32>, bool)>,
        slots: u32,
        pool: Option<String>,
        name: Option<String>,
        labels: BTreeMap<String, String>,
        grace: f64,
        namespaces: Vec<String>,
        declared: Option<&DeclaredSet>,
    ) -> PyResult<Self> {
        let mailbox = |error: std::io::Error| PyOSError::new_err(format!("no socket can be opened: {error}"));
        let events = Arc::new(Mailbox::new().map_err(mailbox)?);
        let messages = Arc::new(Mailbox::new().map_err(mailbox)?);
        let threads = Arc::new(Pool::new(usize::try_from(slots).unwrap_or(usize::MAX), Arc::clone(&events)));

        let mut builder = Executor::builder().slots(slots).grace(duration("grace", grace)?);
        builder = match connection.endpoints {
            Some(endpoints) => builder.endpoints(endpoints),
            None => builder.endpoints_from_env(),
        };
        if let Some(credentials) = connection.credentials {
            builder = builder.credentials(credentials);
        }
        if let Some(pool) = pool {
            builder = builder.pool(pool);
        }
        if let Some(name) = name {
            builder = builder.display_name(name);
        }
        if let Some(set) = declared {
            builder = builder.declare(&set.owner, set.schedules.clone());
            for name in &set.remove {
                builder = builder.removed(name);
            }
        }
        for namespace in namespaces {
            builder = builder.namespace(namespace);
        }
        for (key, value) in labels {
            builder = builder.label(key, value);
        }
        for (handler, (name, slots, is_coroutine)) in handlers.into_iter().enumerate() {
            if let Some(slots) = slots {
                builder = builder.handler_slots(name.clone(), slots);
            }
            builder = if is_coroutine {
                builder.handler(name, Coroutine { handler, messages: Arc::clone(&messages) })
            } else {
                let (pool, events) = (Arc::clone(&threads), Arc::clone(&events));
                builder.handler(name, Function { handler, pool, events })
            };
        }
        let executor = builder.build().map_err(|error| PyValueError::new_err(error.to_string()))?;
        Ok(Self {
            generation: Generation::current(),
            probe: executor.probe(),
            executor: Mutex::new(Some(executor)),
            shutdown: CancellationToken::new(),
            running: Mutex::default(),
            ended: Arc::default(),
            pool: threads,
            events,
            messages,
            log: Arc::new(Log::new().map_err(mailbox)?),
        })
    }

    /// Begins to take runs. `level` is the lowest level of the log that Python wants.
    fn start(&self, py: Python<'_>, level: u8) -> PyResult<()> {
        self.generation.check()?;
        let executor = lock(&self.executor).take();
        let executor = executor.ok_or_else(|| PyRuntimeError::new_err("the executor was already started"))?;
        log::listen(py, &self.log, level);
        let (shutdown, ended) = (self.shutdown.clone(), Arc::clone(&self.ended));
        let events = Arc::clone(&self.events);
        let running = runtime()?.spawn(async move {
            let result = executor.run(shutdown.cancelled_owned()).await;
            *lock(&ended) = Some(result);
            events.push(Event::Ended);
        });
        *lock(&self.running) = Some(running.abort_handle());
        Ok(())
    }

    /// Raises in a process that was forked from the engine's.
    fn check_process(&self) -> PyResult<()> {
        self.generation.check()
    }

    /// Returns true while the leader may offer runs.
    fn is_connected(&self) -> bool {
        self.generation.check().is_ok() && self.probe.is_connected()
    }

    /// Takes no more runs, and ends when the running ones have.
    fn stop(&self) -> PyResult<()> {
        self.generation.check()?;
        self.shutdown.cancel();
        Ok(())
    }

    /// Ends at once. Runs that have not ended become UNKNOWN.
    fn abandon(&self) -> PyResult<()> {
        self.generation.check()?;
        if let Some(running) = lock(&self.running).take() {
            running.abort();
        }
        Ok(())
    }

    /// Lets threads end that have no run, and the thread of the log after its last line.
    fn close(&self) {
        self.pool.close();
        log::close(&self.log);
    }

    /// Has the thread of the log call `write`, without waiting for it.
    fn log(&self, level: u8, write: Py<PyAny>) -> PyResult<()> {
        self.generation.check()?;
        self.log.push(Some((level, Content::Call(write))));
        Ok(())
    }

    /// Can be read while there are lines for the log.
    fn lines_fileno(&self) -> RawFd {
        self.log.fileno()
    }

    /// The lines since the last call, each with its level. `None` ends the log.
    fn lines(&self) -> PyResult<Vec<Entry>> {
        self.generation.check()?;
        Ok(self.log.take())
    }

    /// Can be read while there are events.
    fn events_fileno(&self) -> RawFd {
        self.events.fileno()
    }

    /// The events since the last call: a `Seat` for a new thread, an `Overdue` function, or `None` for the end.
    fn events(&self, py: Python<'_>) -> PyResult<Vec<Py<PyAny>>> {
        self.generation.check()?;
        let of = |event| match event {
            Event::Thread => Seat::new(Arc::clone(&self.pool)).into_py_any(py),
            Event::Overdue(stage) => Overdue(stage).into_py_any(py),
            Event::Ended => Ok(py.None()),
        };
        self.events.take(usize::MAX).into_iter().map(of).collect()
    }

    /// Can be read while there are messages for the event loop.
    fn messages_fileno(&self) -> RawFd {
        self.messages.fileno()
    }

    /// Messages for the event loop: an `Attempt` that begins, or the key of one that is cancelled.
    fn messages(&self, py: Python<'_>, thread: u64) -> PyResult<Vec<Py<PyAny>>> {
        self.generation.check()?;
        let of = |message| match message {
            Message::Begin(work) => work.begin(thread).map(|attempt| attempt.into_py_any(py)),
            Message::Cancel(key) => Some(key.into_py_any(py)),
        };
        self.messages.take(MESSAGES_AT_ONCE).into_iter().filter_map(of).collect()
    }

    /// The totals, by name, or the reason why the executor could not go on.
    fn summary<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let summary = match lock(&self.ended).take() {
            Some(Ok(summary)) => summary,
            Some(Err(error)) => return Err(errors::of_executor(py, &error)),
            None => return Err(PyRuntimeError::new_err("the executor has not ended")),
        };
        let totals = [
            ("started", summary.started),
            ("succeeded", summary.succeeded),
            ("failed", summary.failed),
            ("timed_out", summary.timed_out),
            ("cancelled", summary.cancelled),
            ("not_started", summary.not_started),
            ("undelivered", summary.undelivered),
        ];
        BTreeMap::from(totals).into_py_any(py).map(|totals| totals.into_bound(py))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    // Every change is a single step, so a panic elsewhere does not spoil it.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
