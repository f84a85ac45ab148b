//! One attempt: its code, its time limit, and the report of its end.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use belfry_proto::v1 as pb;
use pb::completion::{Detail, Result as Ending};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

/// Limits of the contract.
const MESSAGE_BYTES_MAX: usize = 1024;
const OUTPUT_BYTES_MAX: usize = 64 * 1024;

/// The reason why code is to end, and when it is ended by force.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Told {
    pub(crate) why: Option<Ending>,
    end_at: Option<Instant>,
}

impl Told {
    /// Tells the code to end. A second call never gives it more time.
    pub(crate) fn ask(&mut self, why: Ending, end_at: Instant) {
        self.why.get_or_insert(why);
        self.end_at = Some(self.end_at.map_or(end_at, |former| former.min(end_at)));
    }
}

/// The time limit of an attempt.
pub(crate) struct Deadline {
    at: watch::Sender<Instant>,
    first: Instant,
    /// No extension goes beyond it.
    last: Instant,
    timeout: Duration,
}

impl Deadline {
    pub(crate) fn new(grant: &pb::Grant, attempt_max: Duration, broken: &str) -> Self {
        let (now, timeout) = (Instant::now(), Duration::from_millis(grant.attempt_timeout_ms));
        let first = if broken == "TIMEOUT-1" { by_the_clock(grant) } else { now + timeout };
        Self { at: watch::Sender::new(first), first, last: first.max(now + attempt_max), timeout }
    }

    fn at(&self) -> Instant {
        *self.at.borrow()
    }

    fn extend(&self) {
        self.at.send_replace(self.last.min(Instant::now() + self.timeout));
    }

    /// The time to the deadline if it was extended, or else 0.
    pub(crate) fn extended_for_ms(&self) -> u64 {
        let left = if self.at() > self.first { self.at() - Instant::now() } else { Duration::ZERO };
        u64::try_from(left.as_millis()).unwrap_or(u64::MAX)
    }

    async fn passed(&self) {
        while Instant::now() < self.at() {
            sleep_until(self.at()).await;
        }
    }
}

/// Runs the code of a handler, and returns its report.
pub(crate) async fn carry_out(
    grant: pb::Grant,
    token: u64,
    told: watch::Receiver<Told>,
    deadline: Arc<Deadline>,
    broken: &str,
) -> pb::Completion {
    let payload = String::from_utf8_lossy(&grant.payload).into_owned();
    let (tell, ending) = watch::channel(false);
    let (running, mut all_ended) = mpsc::channel(1);
    let code =
        tokio::spawn(handler(grant.clone(), token, payload.clone(), ending, Arc::clone(&deadline), running));
    let stop = code.abort_handle();
    let mut code = std::pin::pin!(code);
    let (mut told, mut why, mut end_at) = (told, None, None::<Instant>);
    let (result, exit_code, message) = loop {
        tokio::select! {
            ended = &mut code => break ended.unwrap_or((Ending::Failed, None, "panicked".to_owned())),
            Ok(()) = told.changed() => {
                let now = *told.borrow_and_update();
                (why, end_at) = (why.or(now.why), now.end_at);
                tell.send_replace(true);
            }
            () = deadline.passed(), if why.is_none() => {
                (why, end_at) = (Some(Ending::TimedOut), Some(Instant::now() + Duration::from_secs(1)));
                tell.send_replace(true);
            }
            () = sleep_until(end_at.unwrap_or_else(Instant::now)), if end_at.is_some() => {
                if broken != "RESULT-6" {
                    stop.abort();
                    // A thread cannot be aborted. The code has ended when no part of it holds `running`.
                    let _ = all_ended.recv().await;
                }
                break (Ending::Cancelled, None, "it did not end by itself".to_owned());
            }
        }
    };
    // Code that came to a result of its own has that result, unless its time was up.
    let result = match (result, why) {
        (_, Some(Ending::TimedOut)) => Ending::TimedOut,
        (Ending::Cancelled, why) => why.unwrap_or(Ending::Failed),
        (result, _) => result,
    };
    let message = if broken == "RESULT-2" { String::new() } else { message };
    let (message, output) = if broken == "RESULT-3" { (message, payload) } else { cut(message, payload) };
    let detail = match (result, grant.handler.as_str()) {
        _ if broken == "RESULT-8" => Detail::Unspecified,
        (Ending::Failed, "unknown") => Detail::Unknown,
        (Ending::Failed, "unanswered") => Detail::Unanswered,
        (Ending::Failed, _) if why == Some(Ending::Failed) => Detail::Killed,
        _ => Detail::Unspecified,
    };
    pb::Completion {
        detail: detail.into(),
        run_id: grant.run_id,
        fencing_token: token,
        result: result.into(),
        exit_code,
        message,
        output_tail: output.into(),
        ..Default::default()
    }
}

/// A deadline by two clocks that differ.
fn by_the_clock(grant: &pb::Grant) -> Instant {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    let due = u64::try_from(grant.scheduled_unix_ms).unwrap_or_default() + grant.attempt_timeout_ms;
    Instant::now() + Duration::from_millis(due).saturating_sub(now)
}

fn cut(mut message: String, output: String) -> (String, String) {
    message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
    let from = output.ceil_char_boundary(output.len().saturating_sub(OUTPUT_BYTES_MAX));
    (message, output[from..].to_owned())
}

type Outcome = (Ending, Option<i32>, String);

/// The handlers that the judge asks for.
async fn handler(
    grant: pb::Grant,
    token: u64,
    payload: String,
    mut ending: watch::Receiver<bool>,
    deadline: Arc<Deadline>,
    running: mpsc::Sender<()>,
) -> Outcome {
    println!("began {} {token}", grant.run);
    let outcome = match grant.handler.as_str() {
        "fail" => (Ending::Failed, Some(3), payload),
        "unknown" | "unanswered" => (Ending::Failed, None, payload),
        "key" => (Ending::Failed, None, grant.period_key.clone()),
        name @ ("wait" | "extend") => tokio::select! {
            () = exists(&payload, (name == "extend").then_some(&*deadline)) => succeeded(),
            _ = ending.wait_for(|is_ending| *is_ending) => (Ending::Cancelled, None, "told to end".to_owned()),
        },
        "stubborn" => {
            exists(&payload, None).await;
            succeeded()
        }
        "compute" => {
            let computed = tokio::task::spawn_blocking(move || {
                let _running = running;
                compute(&payload);
            });
            computed.await.map_or((Ending::Failed, None, "panicked".to_owned()), |()| succeeded())
        }
        _ => succeeded(),
    };
    println!("ended {} {token}", grant.run);
    outcome
}

fn succeeded() -> Outcome {
    (Ending::Succeeded, None, String::new())
}

async fn exists(file: &str, to_extend: Option<&Deadline>) {
    while !Path::new(file).exists() {
        if let Some(deadline) = to_extend {
            deadline.extend();
        }
        sleep(Duration::from_millis(10)).await;
    }
}

pub(crate) fn compute(millis: &str) {
    let (began_at, time) = (Instant::now(), Duration::from_millis(millis.parse().unwrap_or_default()));
    while began_at.elapsed() < time {
        std::hint::spin_loop();
    }
}
