//! One attempt: runs user code within its time, catches its panics, and puts its outcome into
//! the words of the contract.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::{FutureExt as _, poll};
use tokio::time::{Instant, timeout};
use tokio_util::task::TaskTracker;
use tracing::{Instrument as _, Span};

use super::caught::{caught, message_of};
use super::context::{RunContext, Told};
use super::copy::OutputCopy;
use super::ends;
use super::handler::{Boxed, Outcome};
use super::leases::Lease;
use super::observer::Observed;
use super::output::OutputTail;
use super::stop::Cancellation;
use crate::pb;
use crate::pb::completion::{Detail, Result as RunResult};
use crate::time::{UnixMillis, after};

/// The time that a cancelled handler has to stop: twice the 5 s between SIGTERM and
/// SIGKILL of the command handler.
pub(super) const ABORT_AFTER: Duration = Duration::from_secs(10);
/// Longest wait for the copy of an output. With [`ABORT_AFTER`] it stays below the default lease, after which the
/// leader gives up an attempt that has passed its timeout.
const COPY_TIME_MAX: Duration = Duration::from_secs(10);
/// Limit of a message in the contract.
const MESSAGE_BYTES_MAX: usize = 1024;

/// Carries a lease out and tells the runtime the result.
///
/// Waits have boxes of their own, because most handlers of a storm end at their first poll.
pub(super) async fn carry_out(lease: Lease, abort_after: Duration, span: Span) {
    let (run_id, fencing_token) = (lease.offer.run_id, lease.fencing_token);
    let lease_duration = Duration::from_millis(lease.offer.terms.grant.lease_duration_ms);
    let (run, attempt) = (lease.offer.run.clone(), lease.offer.terms.grant.attempt);
    let told = Arc::clone(&lease.told);
    let output = &told.output;
    let observer = told.shared.observer.get();
    let observed = observer.map(|observer| Observed::begin(observer, &lease.offer.terms.grant.handler));
    let mut outcome = match told.stop.cancellation() {
        // EXEC-6: the cancel arrived together with the lease.
        Some(cancellation @ Cancellation::Requested { .. }) => {
            Outcome::cancelled(format!("{cancellation}, before it began"))
        }
        _ => {
            // Catch panics around everything (SHARED-1): dropping a future may panic, and so may
            // the log when the span ends.
            let told = &told;
            let attempt = async move { within_its_time(lease, told, abort_after).instrument(span).await };
            AssertUnwindSafe(attempt).catch_unwind().await.unwrap_or_else(panicked)
        }
    };
    if let Some(at_work) = told.at_work.get() {
        Box::pin(until_idle(at_work, &told)).await;
        // RESULT-8. A handler is dropped at 9:01, and at 9:02 its thread finds that the bank never answered.
        if told.detail() == Detail::Unknown
            && let Outcome::TimedOut { message } | Outcome::Cancelled { message, .. } = &outcome
        {
            outcome = Outcome::failed(message);
        }
    }
    let ended_at = Instant::now();
    if let Some(copy) = output.end_copy() {
        // The outcome is settled: a slow copy does not use up the time of the attempt.
        Box::pin(until_closed(copy, COPY_TIME_MAX.min(lease_duration / 2))).await;
    }
    let mut completion = completion(run_id, fencing_token, outcome, output);
    completion.set_detail(detail(completion.result(), told.detail()));
    completion.sequel = told.sequel().clone();
    if !told.is_left() {
        caught(|| ends::log(&run, attempt, &completion));
    }
    if let Some(observed) = observed {
        let result = if told.is_left() { RunResult::Unspecified } else { completion.result() };
        observed.end(result, ended_at);
    }
    told.shared.end(completion, ended_at, told.is_left());
}

/// Waits for the code that goes on without the future of its handler.
async fn until_idle(at_work: &TaskTracker, told: &Told) {
    at_work.close();
    tokio::select! {
        () = at_work.wait() => {}
        // The end of the process ends that code, too.
        () = told.stop.executor_ends() => {}
    }
}

async fn until_closed(copy: Arc<dyn OutputCopy>, limit: Duration) {
    let closed = async move {
        if timeout(limit, copy.closed()).await.is_err() {
            tracing::warn!("the copy of an output is late: its run is reported before it is complete");
        }
    };
    // SHARED-1. The panic hook has reported it.
    let _ = AssertUnwindSafe(closed).catch_unwind().await;
}

async fn within_its_time(lease: Lease, told: &Told, abort_after: Duration) -> Outcome {
    if told.stop.is_abandoned() {
        return Outcome::NotStarted { message: "the executor is gone".to_owned() };
    }
    let Lease { offer, fencing_token, told: own } = lease;
    let handler = Arc::clone(&offer.terms.handler);
    let context = RunContext::of(*offer, fencing_token, own, UnixMillis::now());
    let mut user_code = handler.run_boxed(context);
    let ended = match poll!(&mut user_code) {
        Poll::Ready(outcome) => Some(outcome),
        Poll::Pending => Box::pin(until_told(&mut user_code, told, abort_after)).await,
    };
    // A guard in the handler may still choose the detail.
    drop(user_code);
    let cancellation = told.stop.cancellation();
    if matches!(ended, Some(Outcome::NotStarted { .. })) {
        told.choose(obstacle(cancellation.as_ref(), told.detail()));
    }
    if cancellation == Some(Cancellation::Draining) && told.detail() == Detail::Unspecified {
        told.choose(Detail::Killed);
    }
    reported(cancellation.as_ref(), ended, told.detail())
}

/// The detail of a handler's report that its work has not begun. `chosen` is the detail that it has set.
fn obstacle(cancellation: Option<&Cancellation>, chosen: Detail) -> Detail {
    match cancellation {
        None if chosen == Detail::BlockedHere => Detail::BlockedHere,
        None | Some(Cancellation::AttemptTimeout { .. }) => Detail::Blocked,
        // The run did not wait for anything: it was told to end.
        Some(Cancellation::Requested { .. } | Cancellation::Draining) => Detail::Unspecified,
    }
}

/// The chosen detail if it fits the result.
fn detail(result: RunResult, chosen: Detail) -> Detail {
    let fits = match chosen {
        Detail::Unspecified => false,
        Detail::Blocked => matches!(result, RunResult::NotStarted | RunResult::Failed),
        Detail::BlockedHere => result == RunResult::NotStarted,
        Detail::Unknown | Detail::Unanswered | Detail::Doubtful | Detail::Killed => {
            result == RunResult::Failed
        }
    };
    if fits { chosen } else { Detail::Unspecified }
}

/// The outcome of user code, or `None` if it did not end in time.
async fn until_told(user_code: &mut Boxed<'_>, told: &Told, abort_after: Duration) -> Option<Outcome> {
    let Told { stop, deadline, .. } = told;
    let (mut timed_out, mut is_told) = (false, false);
    loop {
        tokio::select! {
            biased;
            () = stop.abandoned() => return None,
            () = stop.asked_to(), if !is_told => {
                is_told = true;
                // The attempt timeout has a line of its own.
                if !timed_out && let Some(cancellation) = stop.cancellation() {
                    tracing::info!(cancellation = cancellation.to_string(), "cancelling the run");
                }
            }
            outcome = &mut *user_code => return Some(outcome),
            () = stop.overdue() => return None,
            // The attempt timeout also holds during the grace of a cancellation.
            () = deadline.passed(), if !timed_out => {
                timed_out = true;
                let timeout = deadline.allowed();
                tracing::warn!(?timeout, "the attempt timeout passed");
                let drop_at = after(Instant::now(), abort_after);
                stop.ask(Cancellation::AttemptTimeout { timeout }, drop_at);
            }
        }
    }
}

/// The outcome to report, given the reason for which the run was told to end. `ended` is `None` if the
/// handler did not end by itself and was dropped. `chosen` is the detail that it has set.
fn reported(cancellation: Option<&Cancellation>, ended: Option<Outcome>, chosen: Detail) -> Outcome {
    let ended = match ended {
        Some(ended) => ended,
        None if chosen == Detail::Unknown => Outcome::failed("it was dropped, and its work may go on"),
        None => Outcome::cancelled("it did not stop when cancelled and was dropped"),
    };
    let Some(cancellation) = cancellation else { return unasked(ended) };
    let (exit_code, last_words) = last_words(&ended);
    let separator = if last_words.is_empty() { "" } else { ": " };
    let message = format!("{cancellation}{separator}{last_words}");
    match (cancellation, ended) {
        // A retry would do the work again.
        (_, success @ (Outcome::Succeeded | Outcome::SucceededWith { .. })) => success,
        // No work was cut short.
        (Cancellation::AttemptTimeout { .. }, Outcome::NotStarted { .. }) => Outcome::failed(message),
        // RESULT-8: a timeout is retried, and this work may be done.
        (Cancellation::AttemptTimeout { .. }, Outcome::Failed { .. } | Outcome::FailedForGood { .. })
            if chosen == Detail::Unknown =>
        {
            Outcome::Failed { exit_code, message }
        }
        (Cancellation::AttemptTimeout { .. }, _) => Outcome::TimedOut { message },
        // Nothing has happened and nothing shall: the run must not be offered again.
        (Cancellation::Requested { .. }, Outcome::Cancelled { .. } | Outcome::NotStarted { .. }) => {
            Outcome::Cancelled { exit_code, message }
        }
        (
            Cancellation::Draining,
            Outcome::Failed { .. } | Outcome::TimedOut { .. } | Outcome::Cancelled { .. },
        ) => Outcome::Failed { exit_code, message },
        (Cancellation::Draining, Outcome::FailedForGood { .. }) => {
            Outcome::FailedForGood { exit_code, message }
        }
        // The handler knows best: its work may have come to an end after all.
        (Cancellation::Requested { .. } | Cancellation::Draining, ended) => ended,
    }
}

/// The outcome of a run that was not told to end. If it says that it was cancelled, that was its own
/// decision and counts as a failure.
fn unasked(ended: Outcome) -> Outcome {
    match ended {
        Outcome::Cancelled { exit_code, message } => Outcome::Failed { exit_code, message },
        Outcome::Succeeded
        | Outcome::SucceededWith { .. }
        | Outcome::Failed { .. }
        | Outcome::FailedForGood { .. }
        | Outcome::TimedOut { .. }
        | Outcome::NotStarted { .. } => ended,
    }
}

fn last_words(ended: &Outcome) -> (Option<i32>, &str) {
    match ended {
        Outcome::Succeeded => (None, ""),
        Outcome::SucceededWith { exit_code, message } => (Some(*exit_code), message),
        Outcome::Failed { exit_code, message }
        | Outcome::FailedForGood { exit_code, message }
        | Outcome::Cancelled { exit_code, message } => (*exit_code, message),
        Outcome::TimedOut { message } | Outcome::NotStarted { message } => (None, message),
    }
}

fn panicked(payload: Box<dyn Any + Send>) -> Outcome {
    Outcome::failed(format!("the handler panicked: {}", message_of(&*payload)))
}

fn completion(run_id: u64, fencing_token: u64, outcome: Outcome, output: &OutputTail) -> pb::Completion {
    use pb::completion::Result;
    let non_retryable = matches!(outcome, Outcome::FailedForGood { .. });
    let (result, exit_code, message) = match outcome {
        Outcome::Succeeded => (Result::Succeeded, None, String::new()),
        Outcome::SucceededWith { exit_code, message } => (Result::Succeeded, Some(exit_code), message),
        Outcome::Failed { exit_code, message } | Outcome::FailedForGood { exit_code, message } => {
            (Result::Failed, exit_code, message)
        }
        Outcome::Cancelled { exit_code, message } => (Result::Cancelled, exit_code, message),
        Outcome::TimedOut { message } => (Result::TimedOut, None, message),
        Outcome::NotStarted { message } => (Result::NotStarted, None, message),
    };
    let (output_tail, output_bytes, output_file) = output.at_the_end();
    pb::Completion {
        run_id,
        fencing_token,
        result: result.into(),
        exit_code,
        message: shortened(output.masked(&message).into_owned()),
        output_tail,
        output_bytes,
        output_file,
        non_retryable,
        detail: Detail::Unspecified.into(),
        sequel: None,
        // Set when the completion is sent.
        ended_ago_ms: 0,
    }
}

/// Cuts `message` to at most [`MESSAGE_BYTES_MAX`], between two characters.
fn shortened(mut message: String) -> String {
    message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
    message
}

#[cfg(test)]
mod tests {
    use std::future::{poll_fn, ready};
    use std::sync::atomic::{AtomicU32, Ordering};

    use futures_util::future::BoxFuture;

    use super::super::handler::Handler;
    use super::super::observer::{Event, Observer};
    use super::super::offer::Offer;
    use super::*;

    #[test]
    fn shortens_at_a_character() {
        assert_eq!(shortened("é".repeat(600)).len(), 1024);
        assert_eq!(shortened(format!("a{}", "é".repeat(600))).len(), 1023);
        assert_eq!(shortened("short".into()), "short");
    }

    fn reported(cancellation: Option<&Cancellation>, ended: Option<Outcome>) -> Outcome {
        super::reported(cancellation, ended, Detail::Unspecified)
    }

    fn requested() -> Cancellation {
        Cancellation::Requested { reason: "by ann: wrong data".to_owned(), grace: Duration::from_secs(5) }
    }

    #[test]
    fn a_run_that_was_stopped_says_why_and_what_it_said_last() {
        let timeout = Cancellation::AttemptTimeout { timeout: Duration::from_secs(2) };
        let ended = Some(Outcome::failed("killed by signal 15 (SIGTERM)"));
        let message = "attempt timeout of 2s passed: killed by signal 15 (SIGTERM)".to_owned();
        assert_eq!(reported(Some(&timeout), ended), Outcome::TimedOut { message });
        assert_eq!(reported(Some(&timeout), Some(Outcome::Succeeded)), Outcome::Succeeded);
        let draining = Cancellation::Draining;
        assert_eq!(reported(Some(&draining), Some(Outcome::Succeeded)), Outcome::Succeeded);
        for ended in [None, Some(Outcome::cancelled("at row 7"))] {
            assert!(matches!(reported(Some(&draining), ended), Outcome::Failed { exit_code: None, .. }));
        }
    }

    #[test]
    fn a_cancelled_run_is_reported_so_unless_it_came_to_an_end_of_its_own() {
        let of = |ended| reported(Some(&requested()), ended);
        let cancelled = |words: &str| Outcome::cancelled(format!("cancelled: by ann: wrong data{words}"));
        assert_eq!(of(Some(Outcome::Succeeded)), Outcome::Succeeded);
        assert_eq!(of(Some(Outcome::failed("disk full"))), Outcome::failed("disk full"));
        assert_eq!(of(Some(Outcome::cancelled(""))), cancelled(""));
        assert_eq!(of(Some(Outcome::cancelled("at row 7"))), cancelled(": at row 7"));
        assert_eq!(of(Some(Outcome::NotStarted { message: "no".to_owned() })), cancelled(": no"));
        assert_eq!(of(None), cancelled(": it did not stop when cancelled and was dropped"));
        let exit_code = Some(143);
        let Outcome::Cancelled { exit_code: kept, .. } =
            of(Some(Outcome::Cancelled { exit_code, message: String::new() }))
        else {
            panic!("it was cancelled")
        };
        assert_eq!(kept, exit_code);
    }

    #[test]
    fn a_dropped_handler_that_chose_unknown_is_not_cancelled() {
        let outcome = super::reported(Some(&requested()), None, Detail::Unknown);
        assert!(matches!(outcome, Outcome::Failed { .. }), "{outcome:?}");
    }

    #[test]
    fn a_run_that_nobody_cancelled_has_failed_when_it_says_so() {
        assert_eq!(reported(None, Some(Outcome::cancelled("no more"))), Outcome::failed("no more"));
    }

    /// A lease of run 7 with the token 70, and the state that its attempt shares with the runtime.
    fn lease(handler: impl Handler) -> (Lease, Arc<Told>) {
        let told = Arc::new(Told::new(7, Instant::now(), Duration::from_secs(3600), Arc::default()));
        let run = "namespaces/n/schedules/s/runs/r".to_owned();
        let grant = pb::Grant { run_id: 7, run, attempt: 1, lease_duration_ms: 30_000, ..Default::default() };
        let offer = Box::new(Offer::single(grant, Arc::new(handler)).unwrap());
        (Lease { offer, fencing_token: 70, told: Arc::clone(&told) }, told)
    }

    /// The completion of an attempt, which reports exactly one.
    fn said(told: &Told) -> pb::Completion {
        let mut ended = Vec::new();
        told.shared.take_ended(&mut ended);
        assert_eq!(ended.len(), 1, "SHARED-1");
        let completion = ended.remove(0).completion;
        assert_eq!((completion.run_id, completion.fencing_token), (7, 70));
        completion
    }

    async fn never_begins(_: RunContext) -> Outcome {
        panic!("it has begun")
    }

    #[belfry_limit::test]
    async fn exec_6_what_is_cancelled_before_it_begins_is_not_begun() {
        let (lease, told) = lease(never_begins);
        told.stop.ask(requested(), Instant::now());
        carry_out(lease, ABORT_AFTER, Span::none()).await;
        let completion = said(&told);
        assert_eq!(completion.result(), pb::completion::Result::Cancelled);
        assert_eq!(completion.message, "cancelled: by ann: wrong data, before it began");
    }

    #[belfry_limit::test(paused)]
    async fn an_ending_says_whether_the_work_never_began_or_has_no_known_result() {
        let not_started = || Outcome::NotStarted { message: "the bank is away".to_owned() };
        let timeout = Cancellation::AttemptTimeout { timeout: Duration::from_secs(2) };
        type Code = fn(&RunContext) -> Option<Outcome>;
        let blocked: Code = |_| None;
        let full: Code = |run| {
            run.hold_offers(Duration::ZERO);
            None
        };
        let unanswered: Code = |run| Some(run.unanswered("no answer"));
        let after_all: Code = |run| {
            let _ = run.unknown("lost");
            Some(Outcome::Succeeded)
        };
        for (code, cancellation, expected) in [
            (blocked, None, (RunResult::NotStarted, Detail::Blocked)),
            (full, None, (RunResult::NotStarted, Detail::BlockedHere)),
            (blocked, Some(timeout.clone()), (RunResult::Failed, Detail::Blocked)),
            (blocked, Some(Cancellation::Draining), (RunResult::NotStarted, Detail::Unspecified)),
            (blocked, Some(requested()), (RunResult::Cancelled, Detail::Unspecified)),
            (|run| Some(run.unknown("lost")), None, (RunResult::Failed, Detail::Unknown)),
            (|run| Some(run.unknown("lost")), Some(timeout.clone()), (RunResult::Failed, Detail::Unknown)),
            (
                |run| Some(run.unknown("lost").non_retryable()),
                Some(timeout.clone()),
                (RunResult::Failed, Detail::Unknown),
            ),
            (unanswered, None, (RunResult::Failed, Detail::Unanswered)),
            (unanswered, Some(Cancellation::Draining), (RunResult::Failed, Detail::Unanswered)),
            (unanswered, Some(timeout), (RunResult::TimedOut, Detail::Unspecified)),
            (
                |_| Some(Outcome::cancelled("cut")),
                Some(Cancellation::Draining),
                (RunResult::Failed, Detail::Killed),
            ),
            (after_all, None, (RunResult::Succeeded, Detail::Unspecified)),
        ] {
            let (lease, told) = lease(move |run: RunContext| {
                cancellation.iter().for_each(|cancellation| run.cancel_trial(cancellation.clone()));
                ready(code(&run).unwrap_or_else(not_started))
            });
            carry_out(lease, ABORT_AFTER, Span::none()).await;
            let completion = said(&told);
            assert_eq!((completion.result(), completion.detail()), expected, "{}", completion.message);
        }
    }

    #[belfry_limit::test(paused)]
    async fn a_blocked_run_is_handed_back_at_once() {
        let (lease, told) = lease(|_: RunContext| ready(Outcome::NotStarted { message: String::new() }));
        let began_at = Instant::now();
        carry_out(lease, ABORT_AFTER, Span::none()).await;
        assert_eq!((said(&told).detail(), began_at.elapsed()), (Detail::Blocked, Duration::ZERO));
    }

    #[belfry_limit::test]
    async fn mask_2_messages_and_notes_are_masked_before_they_are_cut() {
        let (lease, told) = lease(|run: RunContext| async move {
            run.output.hide([("db", "correct horse battery")]);
            run.progress("x".repeat(240) + "correct horse battery");
            assert!(run.latest_progress().unwrap().ends_with("x[secret db]"));
            run.blocked("no login by correct horse battery");
            Outcome::failed("x".repeat(1010) + "correct horse battery")
        });
        carry_out(lease, ABORT_AFTER, Span::none()).await;
        assert!(said(&told).message.ends_with("x[secret db]"));
        assert_eq!(told.note.text().unwrap(), "no login by [secret db]");
    }

    #[belfry_limit::test]
    async fn a_failure_is_logged_with_its_run_and_without_secrets() {
        // With only one subscriber, tracing lets the first thread that reaches a log call decide for all whether it is enabled.
        let _second = tracing::Dispatch::new(tracing_subscriber::registry());
        let lines = OutputTail::new();
        let written = lines.clone();
        let log = tracing_subscriber::fmt().with_ansi(false).with_max_level(tracing::Level::ERROR);
        let _log = tracing::subscriber::set_default(log.with_writer(move || Lines(written.clone())).finish());
        let (lease, _) = lease(|run: RunContext| async move {
            run.output.hide([("db", "correct horse battery")]);
            Outcome::failed("no login by correct horse battery")
        });
        carry_out(lease, ABORT_AFTER, Span::none()).await;
        let line = "ERROR belfry_sdk::executor::ends: the attempt failed run=namespaces/n/schedules/s/runs/r \
                    attempt=1 cause=\"no login by [secret db]\"\n";
        assert!(lines.text().ends_with(line), "{}", lines.text());
    }

    struct Lines(OutputTail);

    impl std::io::Write for Lines {
        fn write(&mut self, text: &[u8]) -> std::io::Result<usize> {
            self.0.write(text);
            Ok(text.len())
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    /// A log that panics when a span ends.
    struct FailsAtTheEnd;

    impl tracing::Subscriber for FailsAtTheEnd {
        fn enabled(&self, _: &tracing::Metadata<'_>) -> bool {
            true
        }
        fn new_span(&self, _: &tracing::span::Attributes<'_>) -> tracing::Id {
            tracing::Id::from_u64(1)
        }
        fn record(&self, _: &tracing::Id, _: &tracing::span::Record<'_>) {}
        fn record_follows_from(&self, _: &tracing::Id, _: &tracing::Id) {}
        fn event(&self, _: &tracing::Event<'_>) {}
        fn enter(&self, _: &tracing::Id) {}
        fn exit(&self, _: &tracing::Id) {}
        fn try_close(&self, _: tracing::Id) -> bool {
            panic!("the log is full")
        }
    }

    #[belfry_limit::test]
    async fn shared_1_an_end_is_told_whatever_becomes_of_the_log() {
        let (lease, told) = lease(|_: RunContext| async { Outcome::Succeeded });
        let _log = tracing::subscriber::set_default(FailsAtTheEnd);
        carry_out(lease, ABORT_AFTER, tracing::info_span!("run")).await;
        assert_eq!(said(&told).message, "the handler panicked: the log is full");
    }

    #[belfry_limit::test(paused)]
    async fn what_ends_with_its_time_has_not_timed_out() {
        let (lease, told) = lease(|run: RunContext| async move {
            tokio::time::sleep(run.time_left()).await;
            Outcome::Succeeded
        });
        carry_out(lease, ABORT_AFTER, Span::none()).await;
        assert_eq!(said(&told).result(), pb::completion::Result::Succeeded);
    }

    /// A copy that needs some time after its end.
    #[derive(Debug)]
    struct Slow(Duration);

    impl OutputCopy for Slow {
        fn write(&self, _: &[u8]) {}
        fn room(&self) -> BoxFuture<'_, ()> {
            Box::pin(ready(()))
        }
        fn end(&self) {}
        fn closed(&self) -> BoxFuture<'_, ()> {
            Box::pin(tokio::time::sleep(self.0))
        }
        fn file(&self) -> Option<pb::OutputFile> {
            None
        }
    }

    /// A copy and an observer that fail whenever they are called.
    #[derive(Debug)]
    struct Panics;

    impl OutputCopy for Panics {
        fn write(&self, _: &[u8]) {
            panic!("write")
        }
        fn room(&self) -> BoxFuture<'_, ()> {
            panic!("room")
        }
        fn end(&self) {
            panic!("end")
        }
        fn closed(&self) -> BoxFuture<'_, ()> {
            panic!("closed")
        }
        fn file(&self) -> Option<pb::OutputFile> {
            panic!("file")
        }
    }

    impl Observer for Panics {
        fn observe(&self, _: Event<'_>) {
            panic!("observe")
        }
    }

    #[belfry_limit::test]
    async fn shared_1_an_end_is_told_whatever_becomes_of_copies_and_observers() {
        let (lease, told) = lease(|run: RunContext| async move {
            run.output.copy_to(Arc::new(Panics));
            run.output.line("done");
            Outcome::Succeeded
        });
        told.shared.observer.set(Arc::new(Panics)).unwrap();
        carry_out(lease, ABORT_AFTER, Span::none()).await;
        let completion = said(&told);
        assert_eq!(completion.result(), pb::completion::Result::Succeeded);
        assert_eq!(completion.output_tail, "done\n");
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_copy_changes_no_result() {
        for (copy_takes, reported_after) in [(5, 5), (3600, 10)] {
            let second = Duration::from_secs(1);
            let (lease, told) = lease(move |run: RunContext| async move {
                run.output.copy_to(Arc::new(Slow(copy_takes * second)));
                tokio::time::sleep(run.time_left() - second).await;
                Outcome::Succeeded
            });
            let began_at = Instant::now();
            carry_out(lease, ABORT_AFTER, Span::none()).await;
            let mut ended = Vec::new();
            told.shared.take_ended(&mut ended);
            assert_eq!(ended[0].completion.result(), pb::completion::Result::Succeeded);
            assert_eq!(ended[0].at - began_at, 3599 * second, "the end of the code counts");
            assert_eq!(ended[0].at.elapsed(), reported_after * second);
        }
    }

    #[belfry_limit::test(paused)]
    async fn a_run_is_over_when_its_thread_is_unless_the_process_ends() {
        let second = Duration::from_secs(1);
        let requested = Cancellation::Requested { reason: "by ops".to_owned(), grace: second };
        for (cancellation, ends_after) in [(requested, 60), (Cancellation::Draining, 1)] {
            let (lease, told) = lease(|run: RunContext| async move {
                let at_work = run.at_work();
                tokio::spawn(async move {
                    tokio::time::sleep(Duration::from_secs(60)).await;
                    drop(at_work);
                });
                std::future::pending::<Outcome>().await
            });
            let began_at = Instant::now();
            let attempt = tokio::spawn(carry_out(lease, ABORT_AFTER, Span::none()));
            tokio::task::yield_now().await;
            told.stop.ask(cancellation, began_at + second);
            attempt.await.unwrap();
            assert_eq!(began_at.elapsed().as_secs(), ends_after);
            said(&told);
        }
    }

    #[belfry_limit::test]
    async fn a_thread_that_outlives_its_handler_can_still_say_unknown() {
        // The test takes longer than the hour that `paused` allows.
        tokio::time::pause();
        let (lease, told) = lease(|run: RunContext| async move {
            let at_work = run.at_work();
            tokio::spawn(async move {
                tokio::time::sleep(run.time_left() + 2 * ABORT_AFTER).await;
                let _ = run.unknown("no answer from the bank");
                drop(at_work);
            });
            std::future::pending::<Outcome>().await
        });
        carry_out(lease, ABORT_AFTER, Span::none()).await;
        let completion = said(&told);
        assert_eq!((completion.result(), completion.detail()), (RunResult::Failed, Detail::Unknown));
    }

    #[belfry_limit::test]
    async fn stop_3_what_has_not_begun_when_its_executor_is_gone_does_not_begin() {
        let (lease, told) = lease(never_begins);
        told.stop.abandon();
        carry_out(lease, ABORT_AFTER, Span::none()).await;
        assert_eq!(said(&told).result(), pb::completion::Result::NotStarted);
    }

    #[belfry_limit::test]
    async fn stop_3_what_waits_when_its_executor_is_gone_goes_no_further() {
        let polled = Arc::new(AtomicU32::new(0));
        let counted = Arc::clone(&polled);
        let (lease, told) = lease(move |_: RunContext| {
            let counted = Arc::clone(&counted);
            poll_fn(move |_| {
                counted.fetch_add(1, Ordering::Relaxed);
                Poll::Pending
            })
        });
        let attempt = tokio::spawn(carry_out(lease, ABORT_AFTER, Span::none()));
        tokio::task::yield_now().await;
        let before = polled.load(Ordering::Relaxed);
        assert!(before > 0, "it has begun");
        told.stop.abandon();
        attempt.await.unwrap();
        assert_eq!(polled.load(Ordering::Relaxed), before);
        said(&told);
    }
}
