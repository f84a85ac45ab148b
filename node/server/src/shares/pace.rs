//! Shares processor time between callers.
//!
//! ```text
//!   call ──► in debt or slow? ──yes──► the caller's line ──► one step ──► charged to the caller's purse
//!                   └────────────────no─────────────────────────┘
//! ```
//! A step is one poll of a call or of its stream. The time is measured, so a handler needs no estimate of its cost. It
//! only calls [`breathe`] in its loops, and holds nothing across an `await` that other callers need.
//!
//! - CPU-1: while another caller is active, a caller gets a quarter of the processors. Its calls wait for the rest. A
//!   caller that is alone gets everything.
//! - CPU-2: long steps leave the threads that serve calls. One caller has at most half as many of them under way as
//!   there are processors.
//! - CPU-3: on a runtime with one thread nothing is measured. A simulation must not depend on the speed of its machine.
//! - CPU-4: a computation that cannot breathe holds much memory. So all callers together have no more of them under way than one may.

use std::cell::Cell;
use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{sleep, timeout};

use super::Party;

/// The processors are divided by this number for one caller's part (CPU-1).
const PARTS: u32 = 4;
/// Time for which a caller counts as active after a call of its own began, breathed or waited for a place.
const ACTIVE_FOR: Duration = Duration::from_secs(1);
/// Idle time that a caller may save up, so that a page that loads ten things at once waits for none.
const SAVED_MAX: Duration = Duration::from_millis(200);
/// Longest wait that a caller can owe.
const DEBT_MAX: Duration = Duration::from_secs(5);
/// Time after which [`breathe`] ends a step.
const STEP: Duration = Duration::from_millis(1);
/// The time of a step aside. It holds up no other caller, and each one hands the tasks of its thread to another thread.
const STEP_ASIDE: Duration = Duration::from_millis(4);
/// A step of this length could not breathe. The steps of its caller count as long for [`SLOW_FOR`].
const SLOW_STEP: Duration = Duration::from_millis(10);
const SLOW_FOR: Duration = Duration::from_secs(60);
/// Time after which a turn passes on. A stream whose reader has stalled does not take its turn.
const TURN_MAX: Duration = Duration::from_secs(1);
/// Time between two tries of a computation that finds no place (CPU-4).
const PLACE_TRIED_EVERY: Duration = Duration::from_millis(20);
/// Purses from which on idle ones are forgotten.
const SWEEP_FROM: usize = 1024;

/// Estimates for the work of other tasks: TLS and HTTP/2 for a message, and the log of all nodes for a command.
const MESSAGE: Duration = Duration::from_micros(20);
const MESSAGE_BYTE: Duration = Duration::from_nanos(5);
const COMMAND: Duration = Duration::from_micros(30);
const COMMAND_BYTE: Duration = Duration::from_nanos(50);

/// The places of computations that cannot breathe (CPU-4).
static PLACES: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(crate::memory::processors_for_calls().div_ceil(2)));

/// The purses of all callers. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Purses {
    book: Arc<Mutex<BalanceSheet>>,
    processors: u32,
}

#[derive(Default, Debug)]
struct BalanceSheet {
    balances: HashMap<Party, Balance>,
    sweep_at: usize,
    /// The two callers that were active last, the latest first.
    active: [Option<(Party, Instant)>; 2],
}

#[derive(Debug)]
struct Balance {
    /// The instant at which the work so far is paid for.
    paid_at: Instant,
    slow_until: Instant,
    line: Arc<Semaphore>,
}

/// The time of one caller.
#[derive(Clone, Debug)]
pub(crate) struct Purse {
    of: Purses,
    party: Party,
    line: Arc<Semaphore>,
}

/// Paces the steps of one call or stream.
#[derive(Debug)]
pub(crate) struct Pacer {
    purse: Purse,
    is_long: bool,
    waiting: Option<oneshot::Receiver<Turn>>,
}

/// The right to one step. The next in line goes on when it is dropped.
type Turn = oneshot::Sender<()>;

/// The step that runs on this thread.
#[derive(Clone, Copy)]
struct Step {
    begun_at: Instant,
    /// Work that it has handed to other tasks.
    caused: Duration,
    may_be_held: bool,
    is_aside: bool,
    has_breathed: bool,
}

impl Step {
    fn is_over(&self) -> bool {
        self.begun_at.elapsed() + self.caused >= if self.is_aside { STEP_ASIDE } else { STEP }
    }
}

thread_local! {
    static RUNNING: Cell<Option<Step>> = const { Cell::new(None) };
}

impl Default for Purses {
    fn default() -> Self {
        let processors = crate::memory::processors_for_calls();
        Self { book: Arc::default(), processors: u32::try_from(processors).unwrap_or(1) }
    }
}

impl Purses {
    /// Returns the purse of a caller that begins a call.
    pub(crate) fn open(&self, party: &Party) -> Purse {
        let (now, mut book) = (Instant::now(), self.book());
        book.note_active(party, now);
        if book.balances.len() >= book.sweep_at.max(SWEEP_FROM) {
            book.balances
                .retain(|_, it| Arc::strong_count(&it.line) > 1 || it.paid_at.max(it.slow_until) > now);
            book.sweep_at = 2 * book.balances.len();
        }
        let balance = book.balances.entry(party.clone()).or_insert_with(|| {
            let turns = if *party == Party::Anybody { self.processors } else { self.processors.div_ceil(2) };
            Balance { paid_at: saved(now), slow_until: now, line: Arc::new(Semaphore::new(turns as usize)) }
        });
        Purse { of: self.clone(), party: party.clone(), line: balance.line.clone() }
    }

    fn book(&self) -> MutexGuard<'_, BalanceSheet> {
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BalanceSheet {
    fn note_active(&mut self, party: &Party, now: Instant) {
        if matches!(party, Party::Named(_)) {
            if self.active[0].as_ref().is_some_and(|(latest, _)| latest != party) {
                self.active.swap(0, 1);
            }
            self.active[0] = Some((party.clone(), now));
        }
    }

    fn has_company(&self, party: &Party, now: Instant) -> bool {
        self.active.iter().flatten().any(|(other, at)| other != party && now < *at + ACTIVE_FOR)
    }
}

fn saved(now: Instant) -> Instant {
    now.checked_sub(SAVED_MAX).unwrap_or(now)
}

impl Purse {
    /// Runs the work of a call. A call that is known to be long, such as one with a large body, says so.
    pub(crate) async fn pace<T>(&self, is_long: bool, work: impl Future<Output = T>) -> T {
        let (mut pacer, mut work) = (Pacer { is_long, ..self.pacer() }, pin!(work));
        poll_fn(|cx| pacer.poll(cx, |cx| work.as_mut().poll(cx))).await
    }

    pub(crate) fn pacer(&self) -> Pacer {
        Pacer { purse: self.clone(), is_long: false, waiting: None }
    }

    /// Charges a message that was received or sent.
    pub(crate) fn charge_message(&self, bytes: usize) {
        self.charge(MESSAGE + times(MESSAGE_BYTE, bytes), false, Instant::now());
    }

    fn is_charged(&self) -> bool {
        self.party != Party::Anybody
    }

    fn charge(&self, work: Duration, is_slow: bool, now: Instant) {
        if !self.is_charged() {
            return;
        }
        let mut book = self.of.book();
        let has_company = book.has_company(&self.party, now);
        let Some(balance) = book.balances.get_mut(&self.party) else { return };
        if is_slow {
            balance.slow_until = now + SLOW_FOR;
        }
        if has_company {
            let paid_at = balance.paid_at.max(saved(now)) + work * PARTS / self.of.processors;
            balance.paid_at = paid_at.min(now + DEBT_MAX);
        }
    }

    /// Returns the time that the caller must wait, and whether its steps count as long.
    fn standing(&self, now: Instant) -> (Duration, bool) {
        if !self.is_charged() {
            return (Duration::ZERO, false);
        }
        let book = self.of.book();
        let Some(balance) = book.balances.get(&self.party) else { return (Duration::ZERO, false) };
        let debt = balance.paid_at.saturating_duration_since(now);
        let is_due = !debt.is_zero() && book.has_company(&self.party, now);
        (if is_due { debt } else { Duration::ZERO }, now < balance.slow_until)
    }

    /// Joins the line. A task keeps the place, so that a waiter that is not polled holds nobody up for long.
    fn queue(&self) -> oneshot::Receiver<Turn> {
        let (purse, (mut give, given)) = (self.clone(), oneshot::channel());
        tokio::spawn(async move {
            let wait = async {
                let place = purse.line.acquire().await;
                loop {
                    match purse.standing(Instant::now()).0 {
                        Duration::ZERO => return place,
                        debt => sleep(debt.min(ACTIVE_FOR)).await,
                    }
                }
            };
            let _place = tokio::select! {
                place = wait => place,
                () = give.closed() => return,
            };
            let (turn, over) = oneshot::channel();
            if give.send(turn).is_ok() {
                let _ = timeout(TURN_MAX, over).await;
            }
        });
        given
    }
}

impl Pacer {
    /// Takes one step, once it is the caller's turn.
    pub(crate) fn poll<T>(
        &mut self,
        cx: &mut Context<'_>,
        step: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        // A stream of the web listener wraps one of the API, and pays for both.
        if RUNNING.get().is_some() || !has_threads() {
            return step(cx);
        }
        let (debt, is_slow) = self.purse.standing(Instant::now());
        let is_long = self.is_long || is_slow;
        if self.waiting.is_none() && (is_long || !debt.is_zero()) {
            self.waiting = Some(self.purse.queue());
        }
        let _turn = match &mut self.waiting {
            Some(waiting) => ready!(Pin::new(waiting).poll(cx)).ok(),
            None => None,
        };
        self.waiting = None;
        let measured = || self.measure(is_long, || step(cx));
        if is_long { aside(measured) } else { measured() }
    }

    fn measure<T>(&mut self, is_aside: bool, step: impl FnOnce() -> T) -> T {
        /// Ends the step, also after a panic.
        struct Running;
        impl Drop for Running {
            fn drop(&mut self) {
                RUNNING.set(None);
            }
        }
        let may_be_held = self.purse.is_charged();
        let before = may_be_held.then(thread_time);
        let begun = Step {
            begun_at: Instant::now(),
            caused: Duration::ZERO,
            may_be_held,
            is_aside,
            has_breathed: false,
        };
        RUNNING.set(Some(begun));
        let _running = Running;
        let result = step();
        let ended = RUNNING.get().unwrap_or(begun);
        if ended.has_breathed {
            self.is_long = true;
            self.purse.of.book().note_active(&self.purse.party, Instant::now());
        }
        if let Some(worked) = before.map(|before| thread_time().saturating_sub(before)) {
            self.purse.charge(worked + ended.caused, worked >= SLOW_STEP, Instant::now());
        }
        result
    }
}

/// Ends the step of a call if it has become long. The deadline of the call is checked then, and the call goes on beside
/// the threads that serve calls (CPU-2).
pub(crate) async fn breathe() {
    poll_fn(|cx| match RUNNING.get() {
        Some(step) if step.is_over() => {
            note_long();
            cx.waker().wake_by_ref();
            Poll::Pending
        }
        Some(_) | None => Poll::Ready(()),
    })
    .await;
}

/// Runs a computation that cannot breathe as a long step of its call: in its caller's turn, and aside (CPU-2, CPU-4).
/// Returns `None` if it has not begun by the `deadline`.
pub(crate) async fn long<T>(deadline: Option<tokio::time::Instant>, work: impl FnOnce() -> T) -> Option<T> {
    let is_late = || deadline.is_some_and(|deadline| tokio::time::Instant::now() >= deadline);
    // The node's own work waits for no caller.
    if RUNNING.get().is_none() {
        return (!is_late()).then(|| aside(work));
    }
    note_long();
    tokio::task::yield_now().await;
    // In a queue, a place could go to a call that must first wait for its caller's turn.
    loop {
        // The items of a batch share their steps.
        breathe().await;
        if is_late() {
            return None;
        }
        if let Ok(_place) = PLACES.try_acquire() {
            return Some(aside(work));
        }
        // The caller stays active while it waits, so that those who have the places get only their part (CPU-1).
        note_long();
        sleep(PLACE_TRIED_EVERY).await;
    }
}

/// Makes the running call a long one, and keeps its caller active.
fn note_long() {
    RUNNING.set(RUNNING.get().map(|step| Step { has_breathed: true, ..step }));
}

/// Charges a command to the call that proposes it.
pub(crate) fn charge_command(bytes: usize) {
    if let Some(step) = RUNNING.get().filter(|step| step.may_be_held) {
        RUNNING.set(Some(Step { caused: step.caused + COMMAND + times(COMMAND_BYTE, bytes), ..step }));
    }
}

/// Runs work that holds something which other callers need. It goes on while its caller waits for a turn.
pub(crate) async fn unpaced<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> T {
    if !RUNNING.get().is_some_and(|step| step.may_be_held) {
        return work.await;
    }
    match tokio_util::task::AbortOnDropHandle::new(tokio::spawn(work)).await {
        Ok(done) => done,
        Err(ended) if ended.is_panic() => std::panic::resume_unwind(ended.into_panic()),
        // The runtime is shutting down, and drops this task next.
        Err(_cancelled) => std::future::pending().await,
    }
}

/// Runs a long computation, while another thread takes over the tasks of this one.
pub(crate) fn aside<T>(work: impl FnOnce() -> T) -> T {
    if has_threads() { tokio::task::block_in_place(work) } else { work() }
}

/// CPU-3
fn has_threads() -> bool {
    Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread)
}

/// The processor time of this thread. A wait for a lock or for the scheduler is not the caller's fault.
fn thread_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}

fn times(each: Duration, count: usize) -> Duration {
    each.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn named(purses: &Purses, name: &str) -> Purse {
        purses.open(&Party::Named(name.into()))
    }

    #[test]
    fn cpu_1_a_caller_waits_only_while_another_one_is_active() {
        let purses = Purses { processors: 2, ..Purses::default() };
        let (now, anna) = (Instant::now(), named(&purses, "anna"));
        purses.open(&Party::Strangers);
        anna.charge(SECOND, false, now);
        assert_eq!(anna.standing(now).0, Duration::ZERO, "strangers are no company");

        let ben = named(&purses, "ben");
        let now = Instant::now();
        purses.book().active.iter_mut().flatten().for_each(|(_, at)| *at = now);
        anna.charge(SECOND, false, now);
        assert_eq!((anna.standing(now).0, ben.standing(now).0), (2 * SECOND - SAVED_MAX, Duration::ZERO));
        assert_eq!(anna.standing(now + ACTIVE_FOR).0, Duration::ZERO, "ben has left");
    }

    #[test]
    fn purses_without_calls_or_debts_are_forgotten() {
        let purses = Purses::default();
        let kept = named(&purses, "kept");
        (0..3 * SWEEP_FROM).for_each(|number| _ = named(&purses, &number.to_string()));
        let book = purses.book();
        assert!(book.balances.len() <= SWEEP_FROM && book.balances.contains_key(&kept.party));
    }

    /// The only thread of the runtime would never run the task that the step waits for.
    #[belfry_limit::test(threads = 1)]
    async fn cpu_2_a_call_that_has_breathed_holds_up_no_other_task() {
        let purse = named(&Purses::default(), "anna");
        let call = async move {
            let work = async {
                charge_command(1 << 20);
                breathe().await;
                let (tell, told) = std::sync::mpsc::channel();
                tokio::spawn(async move { tell.send(()) });
                told.recv_timeout(60 * SECOND)
            };
            purse.pace(false, work).await
        };
        tokio::spawn(call).await.unwrap().unwrap();
    }

    #[belfry_limit::test(threads = 1)]
    async fn a_long_computation_counts_for_its_caller() {
        let purse = named(&Purses::default(), "anna");
        let begun_at = Instant::now();
        let compute = || {
            let until = thread_time() + SLOW_STEP;
            while thread_time() < until {}
        };
        purse.pace(false, long(None, compute)).await;
        assert!(purse.standing(begun_at).1);
    }

    #[belfry_limit::test(threads = 1)]
    async fn cpu_4_long_computations_of_different_callers_take_turns() {
        let (purses, under_way) = (Purses::default(), Arc::new(()));
        let places = purses.processors.div_ceil(2) as usize;
        let call = |number| {
            let (purse, under_way) = (named(&purses, &format!("team-{number}")), Arc::downgrade(&under_way));
            let count = move || {
                let _own = under_way.upgrade();
                std::thread::sleep(Duration::from_millis(50));
                under_way.strong_count() - 1
            };
            tokio::spawn(async move { purse.pace(false, long(None, count)).await.unwrap() })
        };
        let seen = futures_util::future::try_join_all((0..4 * places).map(call)).await.unwrap();
        assert!(seen.iter().all(|count| *count <= places), "{seen:?}");
    }

    #[belfry_limit::test(threads = 1)]
    async fn items_that_have_waited_for_a_place_get_a_step_each() {
        let purses = Purses::default();
        let taken = PLACES.acquire_many(purses.processors.div_ceil(2)).await.unwrap();
        let item = |_| {
            long(None, || {
                std::thread::sleep(PLACE_TRIED_EVERY);
                RUNNING.get().unwrap().begun_at
            })
        };
        let batch = futures_util::future::join_all((0..4).map(item));
        let purse = named(&purses, "anna");
        let steps = tokio::spawn(async move { purse.pace(false, batch).await });
        sleep(3 * PLACE_TRIED_EVERY).await;
        drop(taken);
        assert_eq!(std::collections::BTreeSet::from_iter(steps.await.unwrap()).len(), 4);
    }

    #[belfry_limit::test(threads = 1)]
    async fn a_wait_for_a_place_ends_at_its_deadline() {
        let purses = Purses::default();
        let _taken = PLACES.acquire_many(purses.processors.div_ceil(2)).await.unwrap();
        let deadline = tokio::time::Instant::now() + 3 * PLACE_TRIED_EVERY;
        assert_eq!(named(&purses, "anna").pace(false, long(Some(deadline), || ())).await, None);
    }

    #[belfry_limit::test(threads = 1)]
    async fn cpu_1_a_caller_that_waits_for_a_place_stays_active() {
        let purses = Purses::default();
        let _taken = PLACES.acquire_many(purses.processors.div_ceil(2)).await.unwrap();
        let (anna, ben) = (named(&purses, "anna"), named(&purses, "ben"));
        let _waits = tokio::spawn(async move { ben.pace(false, long(None, || ())).await });
        for _ in 0..3 {
            purses.book().active = [None, None];
            while !purses.book().has_company(&anna.party, Instant::now()) {
                sleep(PLACE_TRIED_EVERY).await;
            }
        }
    }

    #[belfry_limit::test(threads = 1)]
    async fn an_endless_call_ends_at_its_deadline() {
        let endless = async {
            loop {
                breathe().await;
            }
        };
        let purse = Purses::default().open(&Party::Anybody);
        timeout(Duration::from_millis(20), purse.pace(false, endless)).await.unwrap_err();
    }
}
