//! Calls to the cluster, which Python waits for in a thread or in an event loop.

use std::os::fd::RawFd;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use belfry_sdk::ClientError;
use pyo3::exceptions::{PyOSError, PyRuntimeError};
use pyo3::{Py, PyAny, PyResult, Python, pyclass, pymethods};
use tokio::task::AbortHandle;

use crate::answer::Answer;
use crate::errors;
use crate::mailbox::Mailbox;
use crate::process::{Generation, runtime};

/// Longest time for which a waiting thread does not look for signals. People notice no less.
const SIGNALS: Duration = Duration::from_millis(100);

pub(crate) type Answered = Result<Answer, ClientError>;
type Answering = Pin<Box<dyn Future<Output = Answered> + Send>>;

/// A call that is made once something waits for it.
#[pyclass(frozen)]
pub(crate) struct Call {
    generation: Generation,
    future: Mutex<Option<Answering>>,
    running: Mutex<Option<AbortHandle>>,
}

impl Call {
    pub(crate) fn new(future: impl Future<Output = Answered> + Send + 'static) -> Self {
        Self {
            generation: Generation::current(),
            future: Mutex::new(Some(Box::pin(future))),
            running: Mutex::default(),
        }
    }

    fn take(&self) -> PyResult<Answering> {
        self.generation.check()?;
        let future = self.future.lock().unwrap_or_else(PoisonError::into_inner).take();
        future.ok_or_else(|| PyRuntimeError::new_err("the call was already made"))
    }
}

#[pymethods]
impl Call {
    /// Makes the call and waits for the answer. Ctrl-C ends the wait in the main thread.
    fn wait(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let (mut future, runtime) = (self.take()?, runtime()?);
        loop {
            let answered =
                py.detach(|| runtime.block_on(async { tokio::time::timeout(SIGNALS, &mut future).await }));
            match answered {
                Ok(answered) => return to_python(py, answered),
                Err(_) => py.check_signals()?,
            }
        }
    }

    /// Makes the call. The answer comes to the inbox with this key.
    fn start(&self, inbox: &Inbox, key: u64) -> PyResult<()> {
        let (future, answers) = (self.take()?, Arc::clone(&inbox.0));
        let running = runtime()?.spawn(async move { answers.push((key, future.await)) });
        *self.running.lock().unwrap_or_else(PoisonError::into_inner) = Some(running.abort_handle());
        Ok(())
    }

    /// Gives the call up. A change may have been made.
    fn abort(&self) {
        if let Some(running) = self.running.lock().unwrap_or_else(PoisonError::into_inner).take() {
            running.abort();
        }
    }
}

/// A key, and the answer or the exception.
type KeyedAnswer = (u64, Option<Py<PyAny>>, Option<Py<PyAny>>);

/// Answers for an event loop.
#[pyclass(frozen)]
pub(crate) struct Inbox(Arc<Mailbox<(u64, Answered)>>);

#[pymethods]
impl Inbox {
    #[new]
    fn new() -> PyResult<Self> {
        let mailbox = Mailbox::new();
        mailbox
            .map(|mailbox| Self(Arc::new(mailbox)))
            .map_err(|error| PyOSError::new_err(format!("no socket can be opened: {error}")))
    }

    /// Can be read while there are answers.
    fn fileno(&self) -> RawFd {
        self.0.fileno()
    }

    /// The keys of calls that have ended, each with the answer or the exception.
    fn answers(&self, py: Python<'_>) -> Vec<KeyedAnswer> {
        let of = |(key, answered)| match to_python(py, answered) {
            Ok(answer) => (key, Some(answer), None),
            Err(error) => (key, None, Some(error.into_value(py).into_any())),
        };
        self.0.take(usize::MAX).into_iter().map(of).collect()
    }
}

fn to_python(py: Python<'_>, answered: Answered) -> PyResult<Py<PyAny>> {
    match answered {
        Ok(answer) => answer.to_python(py),
        Err(error) => Err(errors::of_client(py, &error)),
    }
}
