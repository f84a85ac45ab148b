//! Runs for functions, which threads of Python take one by one.
//!
//! A function may block, so a thread takes no run before it has ended the last one. Few threads are woken all the same:
//! a woken thread gets the interpreter lock once the others wait for something, or after some milliseconds. Until then
//! they go on with the queue. A thread that finds more than one run wakes the next thread.
//!
//! - THREADS-1: while runs wait, a thread is on its way to them, or all threads are busy.
//! - THREADS-2: a function that does not end keeps its place. Places are as many as slots.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pyo3::{Py, PyResult, Python, pyclass, pymethods};

use crate::attempt::{Attempt, Work};
use crate::engine::Event;
use crate::mailbox::Mailbox;
use crate::process::Generation;

/// The time after which a thread without work ends.
const IDLE: Duration = Duration::from_secs(60);

pub(crate) struct Pool {
    generation: Generation,
    places: usize,
    state: Mutex<State>,
    woken: Condvar,
    events: Arc<Mailbox<Event>>,
}

#[derive(Default)]
struct State {
    waiting: VecDeque<Work>,
    /// Runs that wait or whose functions have not ended.
    taken: usize,
    threads: usize,
    idle: usize,
    /// Threads that were told to wake and have not noticed it.
    told: usize,
    /// True while a thread is on its way to the queue.
    is_coming: bool,
    is_closed: bool,
}

impl Pool {
    pub(crate) fn new(places: usize, events: Arc<Mailbox<Event>>) -> Self {
        Self {
            generation: Generation::current(),
            places,
            state: Mutex::default(),
            woken: Condvar::new(),
            events,
        }
    }

    /// Takes a place for a run. `None` if functions that do not end have all of them (THREADS-2).
    pub(crate) fn place(self: &Arc<Self>) -> Option<Place> {
        let mut state = self.lock();
        let is_free = state.taken < self.places;
        if is_free {
            state.taken += 1;
        }
        is_free.then(|| Place(Arc::clone(self)))
    }

    pub(crate) fn push(&self, work: Work) {
        let mut state = self.lock();
        state.waiting.push_back(work);
        self.wake_one(&mut state);
    }

    /// Lets threads end that have nothing to do.
    pub(crate) fn close(&self) {
        self.lock().is_closed = true;
        self.woken.notify_all();
    }

    fn wake_one(&self, state: &mut State) {
        if state.is_coming || state.waiting.is_empty() {
            return;
        }
        if state.idle > 0 {
            state.idle -= 1;
            state.told += 1;
            self.woken.notify_one();
        } else if state.threads < self.places {
            state.threads += 1;
            self.events.push(Event::Thread);
        } else {
            return;
        }
        state.is_coming = true;
    }

    /// Waits until there may be work. Returns false if the thread is to end.
    fn wait(&self) -> bool {
        let mut state = self.lock();
        if !state.waiting.is_empty() {
            return true;
        }
        if state.is_closed {
            return false;
        }
        state.idle += 1;
        let waits = |state: &mut State| state.told == 0 && !state.is_closed;
        let (mut state, _) =
            self.woken.wait_timeout_while(state, IDLE, waits).unwrap_or_else(PoisonError::into_inner);
        if state.told > 0 {
            state.told -= 1;
            return true;
        }
        state.idle -= 1;
        false
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Every change is a single step, so a panic elsewhere does not spoil it.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A place of the pool, which is free again when this is dropped.
pub(crate) struct Place(Arc<Pool>);

impl Drop for Place {
    fn drop(&mut self) {
        self.0.lock().taken -= 1;
    }
}

/// The right of one thread of Python to take runs.
#[pyclass(frozen)]
pub(crate) struct Seat {
    pool: Arc<Pool>,
    /// True until the thread comes for the first time.
    is_new: AtomicBool,
}

impl Seat {
    pub(crate) fn new(pool: Arc<Pool>) -> Self {
        Self { pool, is_new: AtomicBool::new(true) }
    }

    /// The next run that may begin.
    fn take(&self, thread: u64) -> Option<Attempt> {
        loop {
            let work = {
                let mut state = self.pool.lock();
                let work = state.waiting.pop_front()?;
                self.pool.wake_one(&mut state);
                work
            };
            // Outside of the lock, because it may free its place.
            if let Some(attempt) = work.begin(thread) {
                return Some(attempt);
            }
        }
    }
}

#[pymethods]
impl Seat {
    /// Waits for the next run. `None` if the thread is to end.
    #[pyo3(name = "next")]
    fn next_run(&self, py: Python<'_>, thread: u64) -> PyResult<Option<Py<Attempt>>> {
        self.pool.generation.check()?;
        if self.is_new.swap(false, Ordering::Relaxed) {
            self.pool.lock().is_coming = false;
        }
        loop {
            if let Some(attempt) = self.take(thread) {
                return Py::new(py, attempt).map(Some);
            }
            let goes_on = py.detach(|| self.pool.wait());
            // The thread has the interpreter lock now: another one may come (THREADS-1).
            self.pool.lock().is_coming = false;
            if !goes_on {
                return Ok(None);
            }
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        // FORK-1: another thread may have held the lock when this process was forked.
        if self.pool.generation == Generation::current() {
            let mut state = self.pool.lock();
            state.threads -= 1;
            state.is_coming = false;
            self.pool.wake_one(&mut state);
        }
    }
}
