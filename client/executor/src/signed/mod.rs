//! The handler `belfry.http`: starts work by a signed request, and follows it to its result.
//!
//! ```text
//! run.start  ──► the target's URL    202, Location
//! run.status ──► the location        202, until 200 {"state": …}
//! run.cancel ──► the location        after a cancel, or shortly before the attempt timeout
//! ```
//!
//! - SIGNED-1: accepted work has the result that the receiver states, or an unknown one. A payment accepted at 9:00 whose
//!   poll meets a proxy's 502 at 9:01 has not failed, and a retry could pay twice.
//! - SIGNED-2: polls go to the origin of the start, because they carry its secret headers. They go to another path, because
//!   a receiver that ignores `type` would start the work at each poll.
//!
//! The payload is JSON with `url` and `key`, and optionally `headers`, `secret_headers` and `body`.
//!
//! An executor that stops hands the location on at the end of its grace. Another one polls there in a further attempt, which
//! counts against the retries but is made even if none is left. A cancel between the two does not reach the receiver.
//!
//! Upholds STOCK-3: the start is sent once, by the client of the plain handler.

mod follow;
mod keys;
mod request;
mod verdict;

use self::follow::{ANSWER_BYTES_MAX, stated_outcome};
use crate::http::Answer;
use crate::status::retry_after;
use reqwest::{StatusCode, Url};
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use belfry_sdk::executor::{Cancellation, Handler, Outcome, RunContext};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use self::follow::{StopDecision, follow};
pub(crate) use self::keys::KeyError;
use self::request::{RequestKind, Requests};
use self::verdict::{Cause, StartAnswer};
use crate::http::{BODY_MARGIN, Dial, HttpError};
use crate::{HttpHandler, Secrets, innermost};

/// The longest time that a receiver gets to stop before the attempt timeout: the default grace of a cancel.
const TIMEOUT_GRACE_MAX: Duration = Duration::from_secs(10);
/// Even a cancel without grace is sent. The runtime drops a handler 2 seconds after the grace.
const CANCEL_GRACE_MIN: Duration = Duration::from_secs(1);

/// Makes HTTP requests that are signed by Standard Webhooks, and polls for their results.
#[derive(Clone, Debug)]
pub struct SignedHandler {
    http: HttpHandler,
    key_folder: PathBuf,
    secrets: Option<Secrets>,
}

impl SignedHandler {
    /// A handler whose keys are the files `NAMESPACE/KEY` in a folder. Fails if the folder cannot be read.
    pub fn new(key_folder: impl Into<PathBuf>) -> io::Result<Self> {
        let key_folder = key_folder.into();
        std::fs::read_dir(&key_folder)?;
        Ok(Self { http: HttpHandler::new(), key_folder, secrets: None })
    }

    pub(crate) fn key_folder(&self) -> &std::path::Path {
        &self.key_folder
    }

    /// Gives requests the secrets that they name.
    #[must_use]
    pub fn secrets(self, secrets: Secrets) -> Self {
        Self { secrets: Some(secrets), ..self }
    }

    async fn try_run(&self, run: &RunContext) -> Result<Outcome, HttpError> {
        let mut requests = Requests::new(self, run)?;
        let dial = Dial::new(run, &requests.url);
        let (stop, stopping) = watch::channel(None);
        let mut out_of_time = pin!(until_out_of_time(run, &dial, &stop));
        let started = match run.follow_at() {
            Some(path) => verdict::at_path(&requests.url, path)
                .map(|location| (location, Duration::ZERO))
                .map_err(|cause| run.unknown(format!("the work cannot be followed: {cause}"))),
            None => start(run, &mut requests, &dial, out_of_time.as_mut()).await,
        };
        let (location, pause) = match started {
            Ok(accepted) => accepted,
            Err(outcome) => return Ok(outcome),
        };
        let path = verdict::path_of(&location);
        requests.url = location;
        run.progress("the receiver has accepted the run");
        Ok(tokio::select! {
            biased;
            outcome = follow(run, requests, pause, stopping) => outcome,
            () = out_of_time => {
                let (host, latest) = (&dial.host, run.latest_progress().unwrap_or_default());
                if run.cancellation() == Some(Cancellation::Draining) {
                    run.hand_on(path);
                }
                run.unknown(format!("no result from {host} in time, the work may go on: {latest}"))
            }
        })
    }
}

/// Sends the start. Gives the address to poll and the wait before that, or else the outcome of the attempt.
async fn start(
    run: &RunContext,
    requests: &mut Requests<'_>,
    dial: &Arc<Dial>,
    out_of_time: impl Future<Output = ()>,
) -> Result<(Url, Duration), Outcome> {
    let host = &dial.host;
    let sent = tokio::select! {
        biased;
        sent = dial.send(requests.sign(RequestKind::Start)) => sent.map_err(|error| (error.is_connect(), innermost(&error))),
        () = out_of_time => Err((dial.is_unsent(), "the executor stopped waiting".to_owned())),
    };
    let response = sent.map_err(|(is_unsent, cause)| match is_unsent {
        true => dial.not_started(&cause),
        false => run.unknown(format!("no answer from {host}, the work may have begun: {cause}")),
    })?;
    let (status, headers) = (response.status(), response.headers().clone());
    // Accepted work must be followed, also if the body of that answer has no end.
    let bytes_max = if status == StatusCode::ACCEPTED { 0 } else { ANSWER_BYTES_MAX };
    let answer = Answer::read(response, run, bytes_max).await;
    Err(match verdict::of_start(&requests.url, status, &headers, &answer.body) {
        StartAnswer::Accepted(location) => {
            return Ok((location, verdict::pause(&headers, SystemTime::now())));
        }
        StartAnswer::Ended => answer.outcome(&[], run),
        StartAnswer::Stated(stated) => stated_outcome(run, stated).expect("the receiver has stated an end"),
        StartAnswer::Deferred => {
            run.retry_after(retry_after(&headers, SystemTime::now()).unwrap_or_default());
            Outcome::NotStarted { message: format!("{host} asks to try later: status {status}") }
        }
        StartAnswer::Unknown(cause) => {
            answer.keep_output(run);
            run.unknown(format!("{}, the work may have begun: {cause}", answer.message))
        }
    })
}

impl Handler for SignedHandler {
    async fn run(&self, run: RunContext) -> Outcome {
        let guard = UnknownIfDropped(&run);
        let outcome = self.try_run(&run).await.unwrap_or_else(|error| match run.follow_at() {
            Some(_) => run.unknown(format!("the work cannot be followed: {error}")),
            None => error.outcome(),
        });
        std::mem::forget(guard);
        outcome
    }
}

/// Keeps a dropped attempt from counting as cancelled (SIGNED-1). A second cancel or a shutdown shortens the grace of a
/// cancel without notice.
struct UnknownIfDropped<'a>(&'a RunContext);

impl Drop for UnknownIfDropped<'_> {
    fn drop(&mut self) {
        let _ = self.0.unknown("");
    }
}

/// Announces when the receiver is to stop, and completes when the attempt can wait no longer.
///
/// The attempt timeout ends the wait. So an attempt that times out at 10:00:00 cancels at 9:59:50,
/// and work that ends at 9:59:55 still succeeds. A shutdown cancels nothing: the next executor follows the work.
async fn until_out_of_time(run: &RunContext, dial: &Dial, stop: &watch::Sender<Option<StopDecision>>) {
    let time_left = run.time_left().saturating_sub(BODY_MARGIN);
    let deadline = Instant::now() + time_left;
    let timeout = async {
        sleep_until(deadline - TIMEOUT_GRACE_MAX.min(time_left / 5)).await;
        stop.send_replace(Some(StopDecision { cause: Cause::Timeout, give_up_at: deadline }));
        sleep_until(deadline).await;
    };
    tokio::select! {
        () = timeout => return,
        () = run.cancelled.cancelled() => {}
    }
    if let Some(Cancellation::Requested { grace, .. }) = run.cancellation()
        && !dial.is_unsent()
    {
        let now = Instant::now();
        let give_up_at = now + grace.max(CANCEL_GRACE_MIN).min(deadline.saturating_duration_since(now));
        stop.send_replace(Some(StopDecision { cause: Cause::Cancel, give_up_at }));
        sleep_until(give_up_at).await;
    }
}
