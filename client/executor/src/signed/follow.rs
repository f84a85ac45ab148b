//! Polls accepted work until the receiver gives its result, and passes a cancel on.

use std::time::{Duration, SystemTime};

use belfry_sdk::executor::{Outcome, RunContext};
use reqwest::{RequestBuilder, StatusCode};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::request::{RequestKind, Requests};
use super::verdict::{self, Cause, Poll};
use crate::http::read_start;
use crate::innermost;

/// Limit of one poll, which only looks a state up.
const POLL_TIMEOUT: Duration = Duration::from_secs(30);
/// Limit of an answer. It leaves room for the 64 KiB of output that are kept, however JSON escapes them.
pub(super) const ANSWER_BYTES_MAX: usize = 1024 * 1024;
/// Bounds of the wait between polls during a grace, which is too short for the receiver's own pace.
const GRACE_PAUSE_MIN: Duration = Duration::from_millis(100);
const GRACE_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The decision to ask the receiver to stop.
#[derive(Clone, Copy, Debug)]
pub(super) struct StopDecision {
    pub(super) cause: Cause,
    pub(super) give_up_at: Instant,
}

/// Polls until there is a result, first after `pause`. The caller limits the time.
pub(super) async fn follow(
    run: &RunContext,
    requests: Requests<'_>,
    pause: Duration,
    mut stopping: watch::Receiver<Option<StopDecision>>,
) -> Outcome {
    let mut polls = Polls { run, requests, pause, missing_since: None, is_cancel_delivered: false };
    loop {
        let stop = *stopping.borrow_and_update();
        tokio::select! {
            biased;
            outcome = polls.round(stop) => {
                if let Some(outcome) = outcome {
                    return outcome;
                }
            }
            // A cancel waits neither for a pause nor for a silent poll.
            Ok(()) = stopping.changed() => {}
        }
    }
}

struct Polls<'a> {
    run: &'a RunContext,
    requests: Requests<'a>,
    pause: Duration,
    /// The time since which all polls were told that the run does not exist.
    missing_since: Option<Instant>,
    is_cancel_delivered: bool,
}

impl Polls<'_> {
    /// Waits and polls once. An undelivered cancel goes first, so a receiver that refuses cancels is still polled.
    async fn round(&mut self, stop: Option<StopDecision>) -> Option<Outcome> {
        let Some(StopDecision { cause, give_up_at }) = stop else {
            sleep(self.pause).await;
            return self.ask(RequestKind::Status, None).await;
        };
        if !self.is_cancel_delivered
            && let Some(outcome) = self.ask(RequestKind::Cancel, Some(cause)).await
        {
            return Some(outcome);
        }
        let time_left = give_up_at.saturating_duration_since(Instant::now());
        sleep((time_left / 2).clamp(GRACE_PAUSE_MIN, GRACE_PAUSE_MAX)).await;
        self.ask(RequestKind::Status, Some(cause)).await
    }

    async fn ask(&mut self, kind: RequestKind, asked: Option<Cause>) -> Option<Outcome> {
        let run = self.run;
        self.requests.reread_keys();
        let PollAnswer { status, pause, body } = match fetch(self.requests.sign(kind)).await {
            Ok(answer) => answer,
            Err(error) => {
                self.missing_since = None;
                run.progress(format!("the last poll got no answer: {}", innermost(&error)));
                return None;
            }
        };
        self.pause = pause;
        if kind == RequestKind::Cancel && status.is_success() {
            self.is_cancel_delivered = true;
        }
        match verdict::of_poll(status, &body, self.missing_for(status), asked) {
            Poll::Running if asked.is_some() => {
                run.progress("the receiver was asked to stop, and is still working")
            }
            Poll::Running => run.progress("the receiver is working"),
            Poll::Unclear if body.len() == ANSWER_BYTES_MAX => {
                run.progress("the last poll got more than 1 MiB")
            }
            Poll::Unclear => run.progress(format!("the last poll got status {status} without a known state")),
            Poll::Lost => {
                return Some(
                    run.unknown(format!("the receiver has lost the run: status {status} for a minute")),
                );
            }
            stated @ (Poll::Unknown { .. } | Poll::Ended { .. }) => return stated_outcome(run, stated),
        }
        None
    }

    /// Notes a status, and returns for how long the run has been missing.
    fn missing_for(&mut self, status: StatusCode) -> Duration {
        if verdict::is_missing(status) {
            return self.missing_since.get_or_insert_with(Instant::now).elapsed();
        }
        self.missing_since = None;
        Duration::ZERO
    }
}

/// The outcome that a receiver has stated, if it has. Its output becomes that of the run.
pub(super) fn stated_outcome(run: &RunContext, stated: Poll) -> Option<Outcome> {
    let (outcome, output) = match stated {
        Poll::Unknown { message, output, is_final: false } => (run.unknown(message), output),
        Poll::Unknown { message, output, is_final: true } => (run.unknown(message).non_retryable(), output),
        Poll::Ended { outcome, output } => (outcome, output),
        Poll::Running | Poll::Unclear | Poll::Lost => return None,
    };
    run.output.write(output.as_bytes());
    Some(outcome)
}

struct PollAnswer {
    status: StatusCode,
    pause: Duration,
    body: Vec<u8>,
}

async fn fetch(request: RequestBuilder) -> reqwest::Result<PollAnswer> {
    let mut response = request.timeout(POLL_TIMEOUT).send().await?;
    let mut body = Vec::new();
    read_start(&mut response, &mut body, ANSWER_BYTES_MAX).await?;
    Ok(PollAnswer {
        status: response.status(),
        pause: verdict::pause(response.headers(), SystemTime::now()),
        body,
    })
}
