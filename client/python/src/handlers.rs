//! The handlers that the executor knows. Each gives its run to Python and waits for the outcome.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use belfry_sdk::executor::{Handler, Outcome, RunContext};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::attempt::{Ending, Stage, Work};
use crate::engine::Event;
use crate::mailbox::Mailbox;
use crate::pool::{Place, Pool};

/// The time for which an executor takes no runs if functions that do not end have all threads.
const NO_THREAD: Duration = Duration::from_secs(1);

/// The number of the next attempt.
static NEXT_KEY: AtomicU64 = AtomicU64::new(1);

/// A function, for the threads of the pool.
pub(crate) struct Function {
    pub(crate) handler: usize,
    pub(crate) pool: Arc<Pool>,
    pub(crate) events: Arc<Mailbox<Event>>,
}

/// A message for the event loop.
pub(crate) enum Message {
    Begin(Box<Work>),
    /// Cancels the coroutine of the attempt with this key.
    Cancel(u64),
}

/// A coroutine function, for the event loop.
pub(crate) struct Coroutine {
    pub(crate) handler: usize,
    pub(crate) messages: Arc<Mailbox<Message>>,
}

impl Handler for Function {
    async fn run(&self, run: RunContext) -> Outcome {
        let Some(place) = self.pool.place() else {
            run.hold_offers(NO_THREAD);
            let message = "all threads are taken by functions that ignore cancellation";
            return Outcome::NotStarted { message: message.to_owned() };
        };
        let cancelled = run.cancelled.clone();
        let (work, stage, outcome) = work(run, self.handler, Some(place));
        let _given = GivenToThread { stage, cancelled, events: &self.events };
        self.pool.push(work);
        outcome.await.unwrap_or_else(lost)
    }
}

impl Handler for Coroutine {
    async fn run(&self, run: RunContext) -> Outcome {
        let cancelled = run.cancelled.clone();
        let (work, stage, mut outcome) = work(run, self.handler, None);
        let given = GivenToLoop { stage, key: work.key, messages: &self.messages };
        self.messages.push(Message::Begin(Box::new(work)));
        tokio::select! {
            biased;
            outcome = &mut outcome => return outcome.unwrap_or_else(lost),
            () = cancelled.cancelled() => self.messages.push(Message::Cancel(given.key)),
        }
        outcome.await.unwrap_or_else(lost)
    }
}

fn work(
    run: RunContext,
    handler: usize,
    place: Option<Place>,
) -> (Work, Arc<Stage>, oneshot::Receiver<Outcome>) {
    let (outcome, heard) = oneshot::channel();
    let stage = Arc::new(Stage::default());
    let key = NEXT_KEY.fetch_add(1, Ordering::Relaxed);
    let ending = Ending { place, outcome, at_work: run.at_work() };
    let work = Work { run, handler, key, stage: Arc::clone(&stage), ending };
    (work, stage, heard)
}

/// The outcome of an attempt that Python dropped. Its code may have begun.
fn lost(_: oneshot::error::RecvError) -> Outcome {
    Outcome::failed("the thread of the handler ended without a result")
}

/// A run in the hands of a thread. Dropped before the end of its function, it has the thread interrupted.
struct GivenToThread<'a> {
    stage: Arc<Stage>,
    cancelled: CancellationToken,
    events: &'a Mailbox<Event>,
}

impl Drop for GivenToThread<'_> {
    fn drop(&mut self) {
        if self.stage.give_up() {
            // Also if nothing was cancelled, because the executor itself is gone.
            self.cancelled.cancel();
            self.events.push(Event::Overdue(Arc::clone(&self.stage)));
        }
    }
}

/// A run in the hands of the event loop. Dropped before the end of its coroutine, it has it cancelled once more.
struct GivenToLoop<'a> {
    stage: Arc<Stage>,
    key: u64,
    messages: &'a Mailbox<Message>,
}

impl Drop for GivenToLoop<'_> {
    fn drop(&mut self) {
        if self.stage.give_up() {
            self.messages.push(Message::Cancel(self.key));
        }
    }
}
