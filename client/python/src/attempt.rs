//! One attempt of a run, on its way to Python and back.
//!
//! ```text
//!   WAITING ──begin──► RUNNING ──finish──► ENDED
//!      └──────given up────┴──────────────► GIVEN UP: its code is interrupted, and reported once it has ended
//! ```

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use belfry_sdk::UnixMillis;
use belfry_sdk::executor::{AtWork, Cancellation, Outcome, RunContext, RunName};
use pyo3::exceptions::PyValueError;
use pyo3::types::{PyAnyMethods as _, PyBytes};
use pyo3::{Bound, FromPyObject, Py, PyAny, PyResult, Python, pyclass, pymethods};
use tokio::sync::oneshot;

use crate::pool::Place;
use crate::process::{Generation, runtime};

const WAITING: u8 = 0;
const RUNNING: u8 = 1;
const ENDED: u8 = 2;
const GIVEN_UP: u8 = 3;

/// The stage of an attempt, for both sides.
#[derive(Default)]
pub(crate) struct Stage {
    stage: AtomicU8,
    /// The thread of Python that runs it, by the number that Python gave it.
    thread: AtomicU64,
}

impl Stage {
    /// Notes that the code of a run begins in a thread. Returns false if the run was given up (PY-3).
    fn begin(&self, thread: u64) -> bool {
        self.thread.store(thread, Ordering::Relaxed);
        self.stage.compare_exchange(WAITING, RUNNING, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }

    /// Notes that the executor gave the run up. Returns true if its code is still running.
    pub(crate) fn give_up(&self) -> bool {
        let gives_up = |stage| (stage != ENDED).then_some(GIVEN_UP);
        self.stage.try_update(Ordering::AcqRel, Ordering::Acquire, gives_up) == Ok(RUNNING)
    }
}

/// A run for Python.
pub(crate) struct Work {
    pub(crate) run: RunContext,
    /// The handler, by its place in the list of the engine.
    pub(crate) handler: usize,
    /// Its number among all attempts of this process.
    pub(crate) key: u64,
    pub(crate) stage: Arc<Stage>,
    pub(crate) ending: Ending,
}

/// The way back to the executor.
pub(crate) struct Ending {
    /// Dropped first: the next run may take the place as soon as it hears of the outcome.
    pub(crate) place: Option<Place>,
    pub(crate) outcome: oneshot::Sender<Outcome>,
    /// The run is not over before its code is.
    pub(crate) at_work: AtWork,
}

impl Work {
    /// The attempt for Python, unless it was given up.
    pub(crate) fn begin(self, thread: u64) -> Option<Attempt> {
        self.stage.begin(thread).then(|| Attempt {
            generation: Generation::current(),
            begun: Some(Box::new(Begun {
                run: self.run,
                handler: self.handler,
                key: self.key,
                stage: self.stage,
                ending: Mutex::new(Some(self.ending)),
            })),
        })
    }
}

struct Begun {
    run: RunContext,
    handler: usize,
    key: u64,
    stage: Arc<Stage>,
    ending: Mutex<Option<Ending>>,
}

/// An attempt whose code runs in Python.
#[pyclass(frozen)]
pub(crate) struct Attempt {
    generation: Generation,
    /// Always there. It is taken out in a forked process, where dropping it could wait for a lock for ever (FORK-1).
    begun: Option<Box<Begun>>,
}

impl Drop for Attempt {
    fn drop(&mut self) {
        if self.generation != Generation::current() {
            std::mem::forget(self.begun.take());
        }
    }
}

impl Attempt {
    fn begun(&self) -> PyResult<&Begun> {
        self.generation.check()?;
        Ok(self.begun.as_deref().expect("only its drop takes it"))
    }

    fn run(&self) -> PyResult<&RunContext> {
        self.begun().map(|begun| &begun.run)
    }
}

/// The facts that a test chooses for a trial.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
struct TrialFacts {
    nominal_time: i64,
    window_start: i64,
    merged_count: u32,
    params: BTreeMap<String, String>,
    item: Option<String>,
    attempt: u32,
    max_attempts: u32,
    idempotency_key: String,
    period_key: String,
    fencing_token: u64,
    manual: bool,
    backfill: bool,
}

#[pymethods]
impl Attempt {
    /// An attempt without a cluster.
    #[staticmethod]
    fn trial(name: String, payload: Vec<u8>, facts: TrialFacts) -> PyResult<Self> {
        let name = RunName::parse(name).ok_or_else(|| {
            PyValueError::new_err("name: write namespaces/NAMESPACE/schedules/SCHEDULE/runs/RUN")
        })?;
        let (outcome, _) = oneshot::channel();
        let mut run = RunContext::for_trial(name, payload).with_period_key(facts.period_key);
        run.nominal_time = UnixMillis(facts.nominal_time);
        run.scheduled_time = run.nominal_time;
        run.window_start = UnixMillis(facts.window_start);
        run.merged_count = facts.merged_count;
        run.params = facts.params;
        run.item = facts.item;
        run.attempt = facts.attempt;
        run.max_attempts = facts.max_attempts;
        run.idempotency_key = facts.idempotency_key;
        run.fencing_token = facts.fencing_token;
        run.manual = facts.manual;
        run.backfill = facts.backfill;
        let at_work = run.at_work();
        let work = Work {
            run,
            handler: 0,
            key: 0,
            stage: Arc::default(),
            ending: Ending { place: None, outcome, at_work },
        };
        Ok(work.begin(0).expect("a new attempt was not given up"))
    }

    #[getter]
    fn handler(&self) -> PyResult<usize> {
        self.begun().map(|begun| begun.handler)
    }

    #[getter]
    fn key(&self) -> PyResult<u64> {
        self.begun().map(|begun| begun.key)
    }

    #[getter]
    fn name(&self) -> PyResult<&str> {
        self.run().map(|run| run.run.as_str())
    }

    #[getter]
    fn namespace(&self) -> PyResult<&str> {
        self.run().map(|run| run.run.namespace())
    }

    #[getter]
    fn schedule(&self) -> PyResult<&str> {
        self.run().map(|run| run.run.schedule())
    }

    /// Milliseconds since 1970 in UTC, like all instants here.
    #[getter]
    fn nominal_time(&self) -> PyResult<i64> {
        self.run().map(|run| run.nominal_time.0)
    }

    #[getter]
    fn scheduled_time(&self) -> PyResult<i64> {
        self.run().map(|run| run.scheduled_time.0)
    }

    #[getter]
    fn window_start(&self) -> PyResult<i64> {
        self.run().map(|run| run.window_start.0)
    }

    #[getter]
    fn params(&self) -> PyResult<BTreeMap<String, String>> {
        self.run().map(|run| run.params.clone())
    }

    #[getter]
    fn merged_count(&self) -> PyResult<u32> {
        self.run().map(|run| run.merged_count)
    }

    #[getter]
    fn item(&self) -> PyResult<Option<String>> {
        self.run().map(|run| run.item.clone())
    }

    #[getter]
    fn attempt(&self) -> PyResult<u32> {
        self.run().map(|run| run.attempt)
    }

    #[getter]
    fn max_attempts(&self) -> PyResult<u32> {
        self.run().map(|run| run.max_attempts)
    }

    #[getter]
    fn period_key(&self) -> PyResult<&str> {
        self.run().map(RunContext::period_key)
    }

    #[getter]
    fn idempotency_key(&self) -> PyResult<&str> {
        self.run().map(|run| run.idempotency_key.as_str())
    }

    #[getter]
    fn fencing_token(&self) -> PyResult<u64> {
        self.run().map(|run| run.fencing_token)
    }

    #[getter]
    fn manual(&self) -> PyResult<bool> {
        self.run().map(|run| run.manual)
    }

    #[getter]
    fn backfill(&self) -> PyResult<bool> {
        self.run().map(|run| run.backfill)
    }

    #[getter]
    fn trace_parent(&self) -> PyResult<Option<&str>> {
        self.run().map(RunContext::trace_parent)
    }

    #[getter]
    fn payload<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyBytes>> {
        self.run().map(|run| PyBytes::new(py, &run.payload))
    }

    /// The seconds until the attempt times out.
    #[getter]
    fn time_left(&self) -> PyResult<f64> {
        self.run().map(|run| run.time_left().as_secs_f64())
    }

    /// The reason why the run is to end, once it is.
    #[getter]
    fn cancellation(&self) -> PyResult<Option<String>> {
        let run = self.run()?;
        let reason =
            || run.cancellation().as_ref().map_or("the executor is gone".to_owned(), ToString::to_string);
        Ok(run.cancelled.is_cancelled().then(reason))
    }

    /// True if a user or the overlap policy has cancelled the run.
    #[getter]
    fn cancel_requested(&self) -> PyResult<bool> {
        self.run().map(|run| matches!(run.cancellation(), Some(Cancellation::Requested { .. })))
    }

    #[getter]
    fn timed_out(&self) -> PyResult<bool> {
        self.run().map(|run| matches!(run.cancellation(), Some(Cancellation::AttemptTimeout { .. })))
    }

    /// True if the executor no longer waits for the outcome of the code.
    #[getter]
    fn given_up(&self) -> PyResult<bool> {
        self.begun().map(|begun| begun.stage.stage.load(Ordering::Acquire) == GIVEN_UP)
    }

    fn progress(&self, note: &str) -> PyResult<()> {
        self.run()?.progress(note);
        Ok(())
    }

    #[getter]
    fn latest_progress(&self) -> PyResult<Option<String>> {
        self.run().map(RunContext::latest_progress)
    }

    /// Returns the new deadline.
    fn extend(&self) -> PyResult<i64> {
        self.run().map(|run| run.extend().0)
    }

    fn hide(&self, name: &str, value: &str) -> PyResult<()> {
        self.run()?.output.hide([(name, value)]);
        Ok(())
    }

    fn masked(&self, text: &str) -> PyResult<String> {
        self.run().map(|run| run.output.masked(text).into_owned())
    }

    fn write(&self, text: &str) -> PyResult<()> {
        self.run()?.output.write(text.as_bytes());
        Ok(())
    }

    #[getter]
    fn output<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyBytes>> {
        self.run().map(|run| PyBytes::new(py, &run.output.bytes()))
    }

    /// Waits until the run is to end, or for some seconds.
    fn wait(&self, py: Python<'_>, seconds: f64) -> PyResult<()> {
        let (cancelled, limit) = (&self.run()?.cancelled, duration("seconds", seconds)?);
        let runtime = runtime()?;
        py.detach(|| {
            // Either way the time is over.
            let _ = runtime.block_on(async { tokio::time::timeout(limit, cancelled.cancelled()).await });
        });
        Ok(())
    }

    /// Tells a trial to end.
    fn cancel_trial(&self, reason: String) -> PyResult<()> {
        let grace = Duration::from_secs(30);
        self.run()?.cancel_trial(Cancellation::Requested { reason, grace });
        Ok(())
    }

    /// Reports the end of the code. Returns false if the run had been given up before.
    fn finish(&self, result: &str, exit_code: Option<i32>, message: String) -> PyResult<bool> {
        let outcome = match result {
            "succeeded" if exit_code.is_none() && message.is_empty() => Outcome::Succeeded,
            "succeeded" => Outcome::SucceededWith { exit_code: exit_code.unwrap_or(0), message },
            "failed" => Outcome::Failed { exit_code, message },
            "failed for good" => Outcome::FailedForGood { exit_code, message },
            "cancelled" => Outcome::Cancelled { exit_code, message },
            "not started" => Outcome::NotStarted { message },
            "unknown" => self.run()?.unknown(message),
            "unanswered" => self.run()?.unanswered(message),
            _ => return Err(PyValueError::new_err(format!("result: unknown value {result:?}"))),
        };
        let Begun { stage, ending, .. } = self.begun()?;
        let is_heard = stage.stage.swap(ENDED, Ordering::AcqRel) == RUNNING;
        let ending = ending.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(Ending { place, outcome: told, at_work }) = ending {
            drop((place, at_work));
            // A run that was given up has no listener.
            let _ = told.send(outcome);
        }
        Ok(is_heard)
    }
}

/// A span of time from Python, whose numbers may be anything.
pub(crate) fn duration(name: &str, seconds: f64) -> PyResult<Duration> {
    Duration::try_from_secs_f64(seconds)
        .map_err(|error| PyValueError::new_err(format!("{name}: {seconds} is not a valid duration: {error}")))
}

/// A function that goes on although its run was given up.
#[pyclass(frozen)]
pub(crate) struct Overdue(pub(crate) Arc<Stage>);

#[pymethods]
impl Overdue {
    /// Calls `interrupt` with the thread, if the function is still running there. No other code of Python runs between
    /// the look and the call, as long as `interrupt` is a function in C.
    fn interrupt(&self, interrupt: &Bound<'_, PyAny>, exception: Py<PyAny>) -> PyResult<bool> {
        // RUNNING has become GIVEN UP, and the end of the function makes it ENDED.
        let is_running = self.0.stage.load(Ordering::Acquire) == GIVEN_UP;
        if is_running {
            interrupt.call1((self.0.thread.load(Ordering::Relaxed), exception))?;
        }
        Ok(is_running)
    }
}
