//! The code of a run, which users write, and its outcome.

use std::future::Future;
use std::pin::Pin;

use super::context::RunContext;

/// The code of a run.
///
/// Any `Fn(RunContext) -> impl Future<Output = Outcome>` is a handler, and [`super::IntoHandler`] makes one of functions
/// with an input or another result. It is called once per attempt, and many calls run at a time (up to the slots of the
/// executor). It must not block its thread, because neither timeout nor shutdown can stop code that does not await. Use
/// [`tokio::task::spawn_blocking`] for such code.
pub trait Handler: Send + Sync + 'static {
    /// Runs one attempt to its end.
    ///
    /// The handler is to stop when `run.cancelled` fires. Later its future is dropped: about 2 s after the
    /// grace that came with a cancellation, or [`super::ExecutorBuilder::abort_after`] after the attempt
    /// timeout or the end of a shutdown's grace period. A panic fails the run and leaves the executor alive.
    fn run(&self, run: RunContext) -> impl Future<Output = Outcome> + Send;
}

impl<F, R> Handler for F
where
    F: Fn(RunContext) -> R + Send + Sync + 'static,
    R: Future<Output = Outcome> + Send,
{
    fn run(&self, run: RunContext) -> impl Future<Output = Outcome> + Send {
        self(run)
    }
}

/// The outcome of an attempt. Messages are for people, and at most 1 KiB of each is kept.
///
/// [`RunContext::unknown`] and [`RunContext::unanswered`] make the outcome of work whose result is not known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The run did its work.
    Succeeded,
    /// The run did its work, and reports a code and a message.
    SucceededWith {
        /// Exit or status code.
        exit_code: i32,
        /// One line.
        message: String,
    },
    /// The run did not do its work.
    Failed {
        /// Exit or status code, where there is one.
        exit_code: Option<i32>,
        /// One line that says what went wrong.
        message: String,
    },
    /// The run did not do its work, and trying again is useless. The schedule's retry policy does not apply.
    FailedForGood {
        /// Exit or status code, where there is one.
        exit_code: Option<i32>,
        /// One line that says what went wrong.
        message: String,
    },
    /// The run ended because [`RunContext::cancelled`] fired. The runtime reports the reason: CANCELLED, the
    /// attempt timeout, or a failure by shutdown. Without a cancellation the outcome is a failure.
    Cancelled {
        /// Exit or status code, where there is one.
        exit_code: Option<i32>,
        /// One line that says how far the run came.
        message: String,
    },
    /// The run gave up for want of time. The runtime reports the attempt timeout by itself.
    TimedOut {
        /// One line that says what the run waited for.
        message: String,
    },
    /// The work could not begin, and the run has had no effect at all. The same attempt is offered again after a
    /// back-off, and fails once it has waited for its attempt timeout.
    NotStarted {
        /// One line that says why it did not start.
        message: String,
    },
}

impl Outcome {
    /// A failure without an exit code.
    pub fn failed(message: impl Into<String>) -> Self {
        Self::Failed { exit_code: None, message: message.into() }
    }

    /// Turns a failure into one that no further attempt can mend. Other outcomes stay as they are.
    ///
    /// ```
    /// # use belfry_sdk::executor::Outcome;
    /// let outcome = Outcome::failed("there is no customer 4711").non_retryable();
    /// # assert!(matches!(outcome, Outcome::FailedForGood { .. }));
    /// ```
    #[must_use]
    pub fn non_retryable(self) -> Self {
        match self {
            Self::Failed { exit_code, message } => Self::FailedForGood { exit_code, message },
            Self::Succeeded
            | Self::SucceededWith { .. }
            | Self::FailedForGood { .. }
            | Self::Cancelled { .. }
            | Self::TimedOut { .. }
            | Self::NotStarted { .. } => self,
        }
    }

    /// An end because of [`RunContext::cancelled`], without an exit code.
    pub fn cancelled(message: impl Into<String>) -> Self {
        Self::Cancelled { exit_code: None, message: message.into() }
    }
}

/// A boxed future of user code.
pub(crate) type Boxed<'a> = Pin<Box<dyn Future<Output = Outcome> + Send + 'a>>;

/// A handler of any type.
pub(crate) trait AnyHandler: Send + Sync {
    fn run_boxed(&self, run: RunContext) -> Boxed<'_>;
}

impl<H: Handler> AnyHandler for H {
    fn run_boxed(&self, run: RunContext) -> Boxed<'_> {
        Box::pin(self.run(run))
    }
}
