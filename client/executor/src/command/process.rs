//! One process and its group, from start to end.
//!
//! ```text
//!  start ──► running ──exit───────────────────────────────────────────► the rest of its output ──► outcome
//!               └─cancelled─► SIGTERM ─the whole group ended, or grace─► SIGKILL to the group ─┘
//! ```
//!
//! The grace is that of the cancel, or else the handler's. It holds for all processes of the group: a shell
//! dies of SIGTERM at once, while the program that it started still tidies up.
//!
//! Background processes may go on after the run. Their output is read and dropped, because writing to a pipe
//! without a reader would end them (SIGPIPE). A `cat` does that, so they also outlive the executor. At most
//! [`LEFT_PIPES_MAX`] pipes are read this way at a time.

use std::future::pending;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::pin::pin;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use belfry_sdk::executor::{Cancellation, Outcome, OutputTail, RunContext};
use bytes::Bytes;
use nix::sys::signal::Signal;
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::pipe::{Receiver, Sender};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until, timeout};

use super::child::{Child, Watch};
use super::group::Group;
use super::identity::Identity;
use super::start::start;

/// Time to wait for output after the process has ended. Its own output is in the pipe already. Only children
/// that it left in the background still hold the pipe, and they must not hold the run.
const OUTPUT_AFTER_EXIT: Duration = Duration::from_secs(1);
/// Bytes read at a time.
const READ_BYTES: usize = 16 * 1024;
/// Most pipes that background processes keep open: a quarter of the 1024 files that a process
/// may open by default.
const LEFT_PIPES_MAX: usize = 256;

static LEFT_PIPES: Semaphore = Semaphore::const_new(LEFT_PIPES_MAX);

/// Starts the command and waits for its end. Dropping the future kills its process group. If the run is
/// cancelled already, or if this fails, nothing was started.
pub(super) async fn supervise(
    mut command: Command,
    identity: Option<&Identity>,
    stdin: Bytes,
    run: &RunContext,
    kill_after: Duration,
) -> io::Result<Outcome> {
    let (output, both_outputs) = io::pipe()?;
    let output = Receiver::from_owned_fd(OwnedFd::from(output))?;
    command.stdout(both_outputs.try_clone()?).stderr(both_outputs);
    let input = if stdin.is_empty() {
        command.stdin(Stdio::null());
        None
    } else {
        let (read, input) = io::pipe()?;
        command.stdin(read);
        Some(Sender::from_owned_fd(OwnedFd::from(input))?)
    };
    command.process_group(0);
    if run.cancelled.is_cancelled() {
        return Ok(Outcome::NotStarted { message: "cancelled before the command was started".to_owned() });
    }
    let (child, group) = start(command, identity).await?;
    Ok(watch(child, group, feed(input, stdin), output, run, kill_after).await)
}

/// Waits for the end of a child that leads a process group.
async fn watch(
    mut child: Child,
    mut group: Group,
    feed: impl Future<Output = ()>,
    mut output: Receiver,
    run: &RunContext,
    kill_after: Duration,
) -> Outcome {
    let mut feed = pin!(feed);
    let mut copy = Box::pin(copy_all(&mut output, &run.output, Pace::AsRoomAllows));
    let (mut fed, mut copied) = (false, false);
    let (mut exit, mut stop) = (None, StopStep::NotAsked);
    while exit.is_none() || matches!(stop, StopStep::Asked { .. }) {
        tokio::select! {
            status = child.wait(), if exit.is_none() => exit = Some(status),
            () = group.ended(), if exit.is_some() => break,
            () = &mut feed, if !fed => fed = true,
            () = &mut copy, if !copied => copied = true,
            () = run.cancelled.cancelled(), if matches!(stop, StopStep::NotAsked) => {
                group.signal(Signal::SIGTERM);
                // An instant that is too late for the clock never comes.
                stop = StopStep::Asked { kill_at: Instant::now().checked_add(grace(run, kill_after)) };
            }
            () = stop.overdue() => {
                group.signal(Signal::SIGKILL);
                stop = StopStep::Forced;
            }
        }
    }
    let cancelled = !matches!(stop, StopStep::NotAsked);
    if cancelled || matches!(exit, Some(Err(_))) {
        // STOCK-1: this also reaches processes that cannot be seen, because /proc is hidden. A run of unknown
        // end may be tried again, so nothing of it may go on beside the next attempt.
        group.signal(Signal::SIGKILL);
    }
    group.release();
    drop(copy);
    // The rest of the output does not wait for room: the run is over.
    let held = !copied
        && timeout(OUTPUT_AFTER_EXIT, copy_all(&mut output, &run.output, Pace::AtOnce)).await.is_err();
    if held {
        leave(output);
    }
    match exit.expect("the loop ends after the process") {
        Ok(status) => {
            if status.signal().is_some() {
                run.note_killed();
            }
            outcome(status, cancelled)
        }
        Err(error) => run.unknown(format!("the exit status of the command cannot be read: {error}")),
    }
}

/// The steps that stop a cancelled process.
enum StopStep {
    NotAsked,
    Asked { kill_at: Option<Instant> },
    Forced,
}

impl StopStep {
    /// Completes when the time after SIGTERM is over.
    async fn overdue(&self) {
        match self {
            Self::Asked { kill_at: Some(kill_at) } => sleep_until(*kill_at).await,
            Self::Asked { kill_at: None } | Self::NotAsked | Self::Forced => pending().await,
        }
    }
}

/// The time between SIGTERM and SIGKILL.
fn grace(run: &RunContext, kill_after: Duration) -> Duration {
    match run.cancellation() {
        Some(Cancellation::Requested { grace, .. }) => grace,
        _ => kill_after,
    }
}

/// Writes the input. A process need not read it.
async fn feed(stdin: Option<Sender>, bytes: Bytes) {
    if let Some(mut stdin) = stdin
        && let Err(error) = stdin.write_all(&bytes).await
    {
        tracing::debug!(%error, "the process did not read all of its input");
    }
}

/// The pace at which output is read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pace {
    AtOnce,
    /// Not faster than the disk takes it, if the whole output is kept.
    AsRoomAllows,
}

/// Copies the output until no process holds the pipe.
async fn copy_all(output: &mut Receiver, tail: &OutputTail, pace: Pace) {
    let mut buffer = vec![0; READ_BYTES];
    loop {
        match output.read(&mut buffer).await {
            Ok(0) => return,
            Ok(count) => {
                tail.write(&buffer[..count]);
                if pace == Pace::AsRoomAllows {
                    tail.room().await;
                }
            }
            Err(error) => {
                tracing::warn!(%error, "cannot read the output of the process");
                return;
            }
        }
    }
}

/// Lets background processes go on writing after their run.
fn leave(output: Receiver) {
    match LEFT_PIPES.try_acquire() {
        Ok(permit) => drop(tokio::spawn(drain(output, permit))),
        Err(_) => tracing::warn!(
            limit = LEFT_PIPES_MAX,
            "too many background processes hold their runs' output open: this one will be ended when it writes; have such commands write to a file"
        ),
    }
}

/// Reads and drops the output until no process holds the pipe.
async fn drain(output: Receiver, _permit: SemaphorePermit<'static>) {
    if let Err(error) = drain_by_cat(&output).await {
        tracing::debug!(%error, "the executor itself reads the output of a process in the background");
    }
    while output.readable().await.is_ok() {
        match output.try_read(&mut [0; READ_BYTES]) {
            Ok(0) => return,
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => {
                return tracing::warn!(%error, "cannot read the output of a process in the background");
            }
        }
    }
}

async fn drain_by_cat(output: &Receiver) -> io::Result<()> {
    let mut cat = Command::new("/bin/cat");
    cat.env_clear().current_dir("/").process_group(0).stdout(Stdio::null()).stderr(Stdio::null());
    cat.stdin(output.as_fd().try_clone_to_owned()?);
    let watch = Watch::new()?;
    let flags = fcntl_getfl(output)?;
    // `cat` shares this flag, and would take an empty pipe for an error.
    fcntl_setfl(output, flags - OFlags::NONBLOCK)?;
    let ended = async { watch.start(cat)?.wait().await }.await;
    fcntl_setfl(output, flags)?;
    ended.map(drop)
}

/// The outcome for an exit status. A process that was told to end has not succeeded, even with exit code 0:
/// its work was cut short.
fn outcome(status: ExitStatus, cancelled: bool) -> Outcome {
    let (exit_code, message) = match status.code() {
        Some(0) if !cancelled => return Outcome::SucceededWith { exit_code: 0, message: String::new() },
        Some(code) => (Some(code), format!("exit code {code}")),
        None => {
            let signal = status.signal().unwrap_or_default();
            let name = Signal::try_from(signal).map_or("unknown", Signal::as_str);
            (None, format!("killed by signal {signal} ({name})"))
        }
    };
    if cancelled { Outcome::Cancelled { exit_code, message } } else { Outcome::Failed { exit_code, message } }
}
