//! The context of a run, which its handler receives.

use crate::pb;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::claim::Claim;
use super::deadline::Deadline;
use super::handler::Outcome;
use super::input;
use super::offer::Offer;
use super::output::OutputTail;
use super::progress::Note;
use super::reported::Reported;
use super::result::NonRetryable;
use super::shared::Shared;
use super::stop::{Cancellation, Stop};
use crate::pb::completion::Detail;
use crate::time::{UnixMillis, after};

/// The resource name of a run: `namespaces/{namespace}/schedules/{schedule}/runs/{run}`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RunName(String);

impl RunName {
    /// Reads a resource name. `None` if it is not the name of a run.
    #[must_use]
    pub fn parse(text: String) -> Option<Self> {
        Self::of(text).ok()
    }

    /// Reads a resource name. Returns the text if it is not the name of a run.
    pub(super) fn of(text: String) -> Result<Self, String> {
        let is_one = is_run_name(&text);
        if is_one { Ok(Self(text)) } else { Err(text) }
    }

    /// The whole name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The namespace of the run.
    #[must_use]
    pub fn namespace(&self) -> &str {
        first_segment(&self.0["namespaces/".len()..])
    }

    /// The schedule of the run, without its namespace. That of an item is `SCHEDULE@ITEM`.
    #[must_use]
    pub fn schedule(&self) -> &str {
        first_segment(&self.0["namespaces/".len() + self.namespace().len() + "/schedules/".len()..])
    }
}

/// The text before the first slash. For a few bytes a plain loop is faster than `split`.
fn first_segment(text: &str) -> &str {
    &text[..text.bytes().position(|byte| byte == b'/').unwrap_or(text.len())]
}

impl fmt::Display for RunName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns true if `text` is the name of a run. Reads it in one pass, because each grant has one.
fn is_run_name(text: &str) -> bool {
    let mut rest = text.as_bytes();
    for (collection, is_last) in [("namespaces/", false), ("schedules/", false), ("runs/", true)] {
        let Some(named) = rest.strip_prefix(collection.as_bytes()) else { return false };
        let end = named.iter().position(|&byte| byte == b'/').unwrap_or(named.len());
        // Only the last part ends with the text.
        if end == 0 || (end == named.len()) != is_last {
            return false;
        }
        rest = named.get(end + 1..).unwrap_or_default();
    }
    true
}

/// The attempt timeout, the longest attempt and the lease of a trial: the defaults of a
/// schedule and of a cluster.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(3600);
const TRIAL_MAX_MS: u64 = 24 * 3600 * 1000;
const TRIAL_LEASE: Duration = Duration::from_secs(30);

/// The context of a run: facts about it, and ways to talk to the executor.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RunContext {
    /// The run's resource name, which includes its namespace and its schedule.
    pub run: RunName,
    /// The instant that the run stands for. The timing names it, however late the run is.
    pub nominal_time: UnixMillis,
    /// The planned start: the nominal time plus the spread of the schedule.
    pub scheduled_time: UnixMillis,
    /// The run stands for all instants after this one, up to its nominal time.
    pub window_start: UnixMillis,
    /// The number of older instants merged into this run.
    pub merged_count: u32,
    /// The item to work on, if the schedule has [items](crate::Schedule::each).
    pub item: Option<String>,
    /// The number of this attempt, from 1.
    pub attempt: u32,
    /// The most attempts that the run may have. If the last one fails, the run has failed.
    pub max_attempts: u32,
    /// Equal to [`RunContext::period_key`].
    pub idempotency_key: String,
    taken_over: Option<Box<TakenOver>>,
    /// A number that grows with every lease of the schedule. A system that the run writes to can refuse
    /// tokens smaller than one it has seen.
    pub fencing_token: u64,
    /// The instant at which the attempt times out, by the clock of this machine.
    /// [`RunContext::extend`] returns a later one.
    pub deadline: UnixMillis,
    /// The time that the cluster waits for a silent executor. After that another one may begin the run again.
    pub lease: Duration,
    /// True if a user triggered the run by hand.
    pub manual: bool,
    /// True if the run makes up for an instant of the past: it belongs to a backfill, or
    /// to a resume after a pause.
    pub backfill: bool,
    /// True if the run must not overlap with other runs of its schedule. Work that can outlive its attempt waits for the
    /// work of earlier runs then.
    pub alone: bool,
    /// See [`RunContext::trace_parent`].
    pub(super) trace_parent: String,
    /// The payload in the schedule's target. For the stock handlers it is the encoded target.
    pub payload: Bytes,
    /// The values of the schedule's parameters: those that a trigger gave, and the defaults of the others.
    pub params: BTreeMap<String, String>,
    /// The output of the run, for people to read.
    pub output: OutputTail,
    /// Fires when the run must stop: it was cancelled, its attempt timeout passed, or the executor's grace
    /// period did. [`RunContext::cancellation`] gives the reason.
    pub cancelled: CancellationToken,
    told: Arc<Told>,
}

/// The facts that a run has from an earlier one. Few runs have any.
#[derive(Clone, Debug, Default)]
struct TakenOver {
    /// Empty if it equals the idempotency key.
    period_key: String,
    follow_at: String,
}

/// State that the runtime and the code of a run share.
#[derive(Debug)]
pub(super) struct Told {
    run_id: u64,
    left: AtomicBool,
    /// The [`Detail`] that the handler has chosen for its outcome.
    detail: AtomicI32,
    sequel: Mutex<Option<Box<pb::completion::Sequel>>>,
    pub(super) stop: Stop,
    pub(super) note: Note,
    pub(super) deadline: Deadline,
    pub(super) reported: Reported,
    pub(super) output: OutputTail,
    /// Code that goes on when the future of the handler is dropped. Few handlers have any.
    pub(super) at_work: OnceLock<TaskTracker>,
    pub(super) shared: Arc<Shared>,
}

/// Keeps the end of a run from being reported: see [`RunContext::at_work`].
#[derive(Debug)]
#[must_use = "the run may be over once this is dropped"]
pub struct AtWork(#[expect(dead_code, reason = "its drop tells of the end")] TaskTrackerToken);

impl Told {
    /// The state of an attempt that begins now.
    pub(super) fn new(run_id: u64, now: Instant, timeout: Duration, shared: Arc<Shared>) -> Self {
        Self {
            run_id,
            left: AtomicBool::new(false),
            detail: AtomicI32::new(0),
            sequel: Mutex::default(),
            stop: Stop::new(),
            note: Note::default(),
            deadline: Deadline::new(now, timeout),
            reported: Reported::default(),
            output: OutputTail::new(),
            at_work: OnceLock::new(),
            shared,
        }
    }

    /// Returns true if another process is to report the attempt.
    pub(super) fn is_left(&self) -> bool {
        self.left.load(Ordering::Acquire)
    }

    /// The detail that the handler has chosen. It counts only with an outcome that it fits.
    pub(super) fn detail(&self) -> Detail {
        Detail::try_from(self.detail.load(Ordering::Acquire)).unwrap_or_default()
    }

    /// The wishes of the handler for the next attempt.
    pub(super) fn sequel(&self) -> MutexGuard<'_, Option<Box<pb::completion::Sequel>>> {
        self.sequel.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn choose(&self, detail: Detail) {
        self.detail.store(detail.into(), Ordering::Release);
    }
}

impl RunContext {
    /// A context without a cluster, for trying a handler in a test: attempt 1 of a manual run that is
    /// due now and may take an hour.
    #[must_use]
    pub fn for_trial(run: RunName, payload: impl Into<Bytes>) -> Self {
        let now = UnixMillis::now();
        let shared = Shared::default();
        shared.attempt_max.set(TRIAL_MAX_MS);
        let told = Told::new(0, Instant::now(), TRIAL_TIMEOUT, Arc::new(shared));
        Self {
            idempotency_key: run.as_str().to_owned(),
            taken_over: None,
            run,
            nominal_time: now,
            scheduled_time: now,
            window_start: now,
            merged_count: 0,
            item: None,
            attempt: 1,
            max_attempts: 1,
            fencing_token: 1,
            deadline: now.after(TRIAL_TIMEOUT),
            lease: TRIAL_LEASE,
            manual: true,
            backfill: false,
            alone: true,
            trace_parent: String::new(),
            payload: payload.into(),
            params: BTreeMap::new(),
            output: OutputTail::new(),
            cancelled: told.stop.token(),
            told: Arc::new(told),
        }
    }

    /// A context without a cluster, for a test of a handler that takes its input beside the context. Each has an
    /// idempotency key of its own.
    ///
    /// ```
    /// # use belfry_sdk::RunContext;
    /// async fn invoice(run: RunContext, customer: u64) -> anyhow::Result<()> {
    ///     run.output.line(&format!("customer {customer}"));
    ///     Ok(())
    /// }
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let run = RunContext::trial();
    /// invoice(run.clone(), 4711).await.unwrap();
    /// assert_eq!(run.output.text(), "customer 4711\n");
    /// # });
    /// ```
    #[must_use]
    pub fn trial() -> Self {
        let name = "namespaces/default/schedules/trial/runs/trial".to_owned();
        let idempotency_key = crate::random::ulid().to_string();
        Self { idempotency_key, ..Self::for_trial(RunName(name), Bytes::new()) }
    }

    /// Gives a trial the value of a parameter.
    ///
    /// ```
    /// let run = belfry_sdk::RunContext::trial().with_param("region", "us");
    /// assert_eq!(run.params["region"], "us");
    /// ```
    #[must_use]
    pub fn with_param(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.params.insert(name.into(), value.into());
        self
    }

    /// The key that names the work. Pass it to a payment API, or store it in a unique column, and the work is done once.
    ///
    /// All runs for one period and item share it: attempts, repairs, repeats and backfills. Only a run that a person asks
    /// for although the work is done has another. A run for several periods has the key of the newest.
    #[must_use]
    pub fn period_key(&self) -> &str {
        self.taken_over
            .as_ref()
            .map(|it| &it.period_key)
            .filter(|key| !key.is_empty())
            .unwrap_or(&self.idempotency_key)
    }

    /// Gives a trial a period key.
    #[must_use]
    pub fn with_period_key(mut self, key: impl Into<String>) -> Self {
        self.taken_over.get_or_insert_default().period_key = key.into();
        self
    }

    /// The payload, read as JSON. No payload stands for `null`. An input that cannot be read is an error that names the
    /// field and that no retry can mend.
    ///
    /// ```
    /// # use belfry_sdk::RunContext;
    /// async fn invoice(run: RunContext) -> anyhow::Result<()> {
    ///     let customer: u64 = run.input()?;
    ///     run.output.line(&format!("customer {customer}"));
    ///     Ok(())
    /// }
    /// ```
    pub fn input<I: DeserializeOwned>(&self) -> Result<I, NonRetryable> {
        input::read(&self.payload)
    }

    /// The context of a granted run with its lease.
    pub(super) fn of(offer: Offer, fencing_token: u64, told: Arc<Told>, now: UnixMillis) -> Self {
        let grant = &offer.terms.grant;
        Self {
            run: offer.run,
            nominal_time: offer.nominal_time,
            scheduled_time: offer.scheduled_time,
            window_start: offer.window_start,
            merged_count: grant.merged_count,
            item: (!grant.item.is_empty()).then(|| grant.item.clone()),
            attempt: grant.attempt,
            // A leader without retries sends 0.
            max_attempts: grant.max_attempts.max(grant.attempt),
            idempotency_key: offer.idempotency_key,
            taken_over: (!offer.period_key.is_empty() || !grant.follow_at.is_empty()).then(|| {
                Box::new(TakenOver { period_key: offer.period_key, follow_at: grant.follow_at.clone() })
            }),
            fencing_token,
            deadline: now.after(told.deadline.allowed()),
            lease: Duration::from_millis(grant.lease_duration_ms),
            manual: grant.manual,
            backfill: grant.backfill,
            alone: grant.alone,
            trace_parent: grant.trace_parent.clone(),
            payload: grant.payload.clone(),
            params: grant.params.clone(),
            output: told.output.clone(),
            cancelled: told.stop.token(),
            told,
        }
    }

    /// Notes the progress of the run, for people: `run.progress("42 of 100")`. A note is
    /// one line, cut to 256 bytes.
    ///
    /// Costs next to nothing and never waits. The latest note is passed on about once a second, and others
    /// are dropped. Notes are no part of the ledger, and nothing depends on them.
    pub fn progress(&self, note: impl AsRef<str>) {
        if self.told.note.write(&self.output.masked(note.as_ref())) {
            self.told.shared.noted.notify_one();
        }
    }

    /// Notes that the work has not begun, and what it waits for. The cluster reports a wait of more than 10 seconds.
    /// The next call of [`RunContext::progress`] ends the wait.
    ///
    /// This is for a wait that must go on within the attempt. Prefer [`Outcome::NotStarted`], which frees the slot.
    pub fn blocked(&self, note: impl AsRef<str>) {
        if self.told.note.write_blocked(&self.output.masked(note.as_ref())) {
            self.told.shared.noted.notify_one();
        }
    }

    /// The outcome of work that began and whose result is not known. The run becomes UNKNOWN, or what the schedule's
    /// `--on-unknown` says.
    ///
    /// ```
    /// # use belfry_sdk::executor::{Outcome, RunContext};
    /// # async fn commit() -> std::io::Result<()> { Ok(()) }
    /// async fn handler(run: RunContext) -> Outcome {
    ///     match commit().await {
    ///         Ok(()) => Outcome::Succeeded,
    ///         Err(error) => run.unknown(format!("the connection broke during the commit: {error}")),
    ///     }
    /// }
    /// ```
    #[must_use = "the handler must return this outcome"]
    pub fn unknown(&self, message: impl Into<String>) -> Outcome {
        self.told.choose(Detail::Unknown);
        Outcome::failed(message)
    }

    /// The outcome of a request that carried the idempotency key and got no answer. The schedule's retries apply,
    /// because the receiver can recognise a repetition. After the last attempt it is as [`RunContext::unknown`].
    #[must_use = "the handler must return this outcome"]
    pub fn unanswered(&self, message: impl Into<String>) -> Outcome {
        // A retry would also repeat another part of the work, whose result is unknown.
        if self.told.detail() != Detail::Unknown {
            self.told.choose(Detail::Unanswered);
        }
        Outcome::failed(message)
    }

    /// Notes that the failure which the handler returns is the word of a proxy. The run fails and is retried as usual, and
    /// a repair asks before it runs that period.
    pub fn doubt_failure(&self) {
        if self.told.detail() == Detail::Unspecified {
            self.told.choose(Detail::Doubtful);
        }
    }

    /// Notes that a signal or its platform has ended the work whose failure the handler returns. The run fails and is retried as
    /// usual, and a repair asks before it runs that period.
    pub fn note_killed(&self) {
        if self.told.detail() == Detail::Unspecified {
            self.told.choose(Detail::Killed);
        }
    }

    /// Sets the least time until the next try of a handler that returns [`Outcome::NotStarted`]. The attempt timeout limits it.
    pub fn retry_after(&self, wait: Duration) {
        self.told.sequel().get_or_insert_default().retry_after_ms =
            u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
    }

    /// For the stock handler of signed requests: hands work on that goes on at a path, when its executor stops.
    #[doc(hidden)]
    pub fn hand_on(&self, path: String) {
        self.told.sequel().get_or_insert_default().follow_at = path;
    }

    /// The path at which a former attempt has left its work.
    #[doc(hidden)]
    #[must_use]
    pub fn follow_at(&self) -> Option<&str> {
        self.taken_over.as_ref().map(|it| it.follow_at.as_str()).filter(|path| !path.is_empty())
    }

    /// The time that [`RunContext::retry_after`] has set. For tests of handlers.
    #[must_use]
    pub fn wanted_wait(&self) -> Duration {
        Duration::from_millis(self.told.sequel().as_ref().map_or(0, |sequel| sequel.retry_after_ms))
    }

    /// The detail that [`RunContext::unknown`], [`RunContext::unanswered`] or [`RunContext::hold_offers`] has added to
    /// the outcome. For tests of handlers.
    #[must_use]
    pub fn detail(&self) -> Detail {
        self.told.detail()
    }

    /// The latest note about the progress of the run.
    #[must_use]
    pub fn latest_progress(&self) -> Option<String> {
        self.told.note.text()
    }

    /// Asks for more time because the run makes progress: the attempt timeout of its schedule starts again.
    /// Returns the new deadline, by the clock of this machine.
    ///
    /// So the attempt timeout becomes the longest time between two calls, and stuck code is still
    /// ended. In all an attempt takes no longer than the cluster allows (24 hours). A run that was told
    /// to end gets no more time. Costs next to nothing and never waits.
    ///
    /// ```
    /// # use belfry_sdk::executor::{Outcome, RunContext};
    /// # async fn copy(batch: u32) {}
    /// async fn handler(run: RunContext) -> Outcome {
    ///     for batch in 0..1000 {
    ///         copy(batch).await;
    ///         run.extend();
    ///     }
    ///     Outcome::Succeeded
    /// }
    /// ```
    pub fn extend(&self) -> UnixMillis {
        let Told { stop, deadline, shared, .. } = &*self.told;
        let now = Instant::now();
        if stop.cancellation().is_none() && deadline.extend(now, shared.attempt_max.get()) {
            shared.noted.notify_one();
        }
        UnixMillis::now().after(deadline.at().saturating_duration_since(now))
    }

    /// The time until the attempt times out. An attempt that ends at exactly that instant has not timed out.
    #[must_use]
    pub fn time_left(&self) -> Duration {
        self.told.deadline.at().saturating_duration_since(Instant::now())
    }

    /// Says that code is at work for this run which cannot be dropped, such as a thread. The run is over once the handler
    /// has ended and all these guards are dropped, so that no other attempt begins beside that code.
    ///
    /// ```
    /// # use belfry_sdk::executor::RunContext;
    /// # fn compute() {}
    /// async fn report(run: RunContext) -> anyhow::Result<()> {
    ///     let at_work = run.at_work();
    ///     let computed = tokio::task::spawn_blocking(move || {
    ///         compute();
    ///         drop(at_work);
    ///     });
    ///     Ok(computed.await?)
    /// }
    /// ```
    pub fn at_work(&self) -> AtWork {
        AtWork(self.told.at_work.get_or_init(TaskTracker::new).token())
    }

    /// Makes this executor take no runs, of any handler, for this long. Runs that have begun go on.
    ///
    /// This is for an attempt that cannot begin because its machine has no room now. It also returns
    /// [`Outcome::NotStarted`]: the run then goes to another executor, and does
    /// not come back here at once.
    pub fn hold_offers(&self, hold_for: Duration) {
        if self.told.detail() == Detail::Unspecified {
            self.told.choose(Detail::BlockedHere);
        }
        self.told.shared.hold_offers(after(Instant::now(), hold_for));
    }

    /// The parent for the spans of this attempt, as the header `traceparent` of the W3C has it. `None` if the cluster
    /// sends no traces.
    ///
    /// With it the spans of the handler stand below those of the run:
    /// `TraceContextPropagator::new().extract(&HashMap::from([("traceparent".to_owned(), parent.to_owned())]))`.
    #[must_use]
    pub fn trace_parent(&self) -> Option<&str> {
        Some(self.trace_parent.as_str()).filter(|parent| !parent.is_empty())
    }

    /// The claim on this attempt, for work that outlives its executor. If this process ends first, another
    /// one can go on with the attempt. `None` in a trial.
    #[must_use]
    pub fn claim(&self) -> Option<Claim> {
        let executor_id = self.told.shared.executor_id.get()?;
        Some(Claim::of(self, executor_id, self.told.run_id))
    }

    /// Leaves the attempt to a process that has its [`Claim`]: this executor reports nothing, whatever the
    /// handler returns. This is for a shutdown that the work survives. The run stays RUNNING until its lease
    /// is lost, or another process takes it up.
    pub fn leave(&self) {
        self.told.left.store(true, Ordering::Release);
    }

    /// Returns true after [`RunContext::leave`]. For tests of handlers.
    #[must_use]
    pub fn is_left(&self) -> bool {
        self.told.is_left()
    }

    /// Completes after the end of the attempt: with true once the cluster has answered its report, with false
    /// if this executor ends before. Keep the evidence of how the attempt ended until then.
    ///
    /// ```
    /// # use belfry_sdk::executor::{Outcome, RunContext};
    /// # async fn work() -> Outcome { Outcome::Succeeded }
    /// # async fn remove_files() {}
    /// async fn handler(run: RunContext) -> Outcome {
    ///     let reported = run.reported();
    ///     tokio::spawn(async move {
    ///         if reported.await {
    ///             remove_files().await;
    ///         }
    ///     });
    ///     work().await
    /// }
    /// ```
    pub fn reported(&self) -> impl Future<Output = bool> + Send + 'static {
        self.told.reported.listen()
    }

    /// Tells the handler of a trial that its end is reported. In a cluster the
    /// runtime does so after the answer.
    pub fn report_trial(&self) {
        self.told.reported.take().tell();
    }

    /// The reason why the run must stop, or `None` until [`RunContext::cancelled`] fires.
    ///
    /// ```
    /// # use belfry_sdk::executor::{Cancellation, Outcome, RunContext};
    /// # async fn work() -> Outcome { Outcome::Succeeded }
    /// async fn handler(run: RunContext) -> Outcome {
    ///     tokio::select! {
    ///         outcome = work() => outcome,
    ///         () = run.cancelled.cancelled() => {
    ///             if let Some(Cancellation::Requested { reason, grace }) = run.cancellation() {
    ///                 run.output.line(&format!("to end within {grace:?}: {reason}"));
    ///             }
    ///             Outcome::cancelled("stopped between two batches")
    ///         }
    ///     }
    /// }
    /// ```
    #[must_use]
    pub fn cancellation(&self) -> Option<Cancellation> {
        self.told.stop.cancellation()
    }

    /// Tells the handler of a trial to end, as the runtime does with a run. The
    /// handler's future is not dropped.
    pub fn cancel_trial(&self, cancellation: Cancellation) {
        self.told.stop.ask(cancellation, after(Instant::now(), Duration::MAX));
    }

    /// The context as environment variables of a process. Instants are RFC 3339 in UTC; `BELFRY_TRIGGER` is
    /// `timer` or `manual`, `BELFRY_BACKFILL` is `true` or `false`. `TRACEPARENT` is there if the cluster sends traces.
    #[must_use]
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let mut variables = vec![
            ("BELFRY_RUN", self.run.to_string()),
            ("BELFRY_NAMESPACE", self.run.namespace().to_owned()),
            ("BELFRY_SCHEDULE", self.run.schedule().to_owned()),
            ("BELFRY_NOMINAL_TIME", self.nominal_time.to_string()),
            ("BELFRY_SCHEDULED_TIME", self.scheduled_time.to_string()),
            ("BELFRY_ATTEMPT", self.attempt.to_string()),
            ("BELFRY_MAX_ATTEMPTS", self.max_attempts.to_string()),
            ("BELFRY_PERIOD_KEY", self.period_key().to_owned()),
            ("BELFRY_IDEMPOTENCY_KEY", self.idempotency_key.clone()),
            ("BELFRY_FENCING_TOKEN", self.fencing_token.to_string()),
            ("BELFRY_WINDOW_START", self.window_start.to_string()),
            ("BELFRY_MERGED_COUNT", self.merged_count.to_string()),
            ("BELFRY_DEADLINE", self.deadline.to_string()),
            ("BELFRY_TRIGGER", if self.manual { "manual" } else { "timer" }.to_owned()),
            ("BELFRY_BACKFILL", self.backfill.to_string()),
        ];
        variables.extend(self.item.clone().map(|item| ("BELFRY_ITEM", item)));
        variables.extend(self.trace_parent().map(|parent| ("TRACEPARENT", parent.to_owned())));
        variables
    }

    /// All variables for a process: [`RunContext::environment`], and `BELFRY_PARAM_{NAME}` for each parameter.
    #[must_use]
    pub fn variables(&self) -> Vec<(String, String)> {
        let context = self.environment().into_iter().map(|(name, value)| (name.to_owned(), value));
        let named = |name: &String| format!("BELFRY_PARAM_{}", name.to_ascii_uppercase());
        context.chain(self.params.iter().map(|(name, value)| (named(name), value.clone()))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_names_of_runs_only() {
        let name = RunName::parse("namespaces/n/schedules/s/runs/r".into()).unwrap();
        assert_eq!((name.namespace(), name.schedule()), ("n", "s"));
        for text in [
            "",
            "namespaces/n/schedules/s",
            "namespaces/n/schedules//runs/r",
            "a/n/b/s/c/r",
            "namespaces/n/schedules/s/runs/r/x",
            "namespaces/n/schedules/s/runs/r/",
            "namespaces/n/schedules/s/runs/",
            "namespaces/n/schedules/s/runs",
            "namespaces//schedules/s/runs/r",
            "namespaces/n/schedules/s/",
        ] {
            assert_eq!(RunName::parse(text.into()), None, "{text}");
        }
    }

    #[test]
    fn writes_all_variables() {
        let grant = crate::pb::Grant {
            run: "namespaces/n/schedules/s/runs/r".into(),
            attempt: 2,
            max_attempts: 5,
            backfill: true,
            idempotency_key: "key".into(),
            nominal_unix_ms: 3_600_000,
            scheduled_unix_ms: 3_601_500,
            window_start_unix_ms: 0,
            merged_count: 4,
            trace_parent: "00-1-2-03".into(),
            ..Default::default()
        };
        let timeout = Duration::from_secs(60);
        let told = Arc::new(Told::new(0, Instant::now(), timeout, Arc::default()));
        let offer = Offer::single(grant, Arc::new(|_: RunContext| async { Outcome::Succeeded })).unwrap();
        let run = RunContext::of(offer, 77, told, UnixMillis(7_200_000));
        let written: Vec<String> =
            run.environment().into_iter().map(|(name, value)| format!("{name}={value}")).collect();
        let expected = "BELFRY_RUN=namespaces/n/schedules/s/runs/r BELFRY_NAMESPACE=n BELFRY_SCHEDULE=s \
            BELFRY_NOMINAL_TIME=1970-01-01T01:00:00Z BELFRY_SCHEDULED_TIME=1970-01-01T01:00:01.500Z BELFRY_ATTEMPT=2 \
            BELFRY_MAX_ATTEMPTS=5 BELFRY_PERIOD_KEY=key BELFRY_IDEMPOTENCY_KEY=key BELFRY_FENCING_TOKEN=77 BELFRY_WINDOW_START=1970-01-01T00:00:00Z \
            BELFRY_MERGED_COUNT=4 BELFRY_DEADLINE=1970-01-01T02:01:00Z BELFRY_TRIGGER=timer BELFRY_BACKFILL=true \
            TRACEPARENT=00-1-2-03";
        assert_eq!(written.join(" "), expected);
    }
}
