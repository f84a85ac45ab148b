//! Process 1 of a container whose command is an executor.
//!
//! A process that a command leaves in the background becomes a child of process 1. After its end it takes up
//! a place in the table of processes until process 1 asks for its exit status. An executor cannot ask for the
//! status of every child: it would take the status of its commands away from itself. So process 1 only starts
//! the executor, passes signals on, asks for exit statuses, and ends as the executor does.
//! An executor built with an SDK lacks this, and needs `docker run --init` if it leaves child processes behind.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use tokio::signal::unix::{SignalKind, signal};

use crate::commands::{cannot_start, signals};
use crate::exit::Failure;

/// Shells add this to the number of a signal to make an exit code.
const SIGNALLED: i32 = 128;
/// The exit code if the status of the executor is unknown.
const UNTOLD: i32 = 1;

/// Returns true if this process gets the children of other processes when those end.
pub(crate) fn is_needed() -> bool {
    #[cfg(target_os = "linux")]
    if nix::sys::prctl::get_child_subreaper() == Ok(true) {
        return true;
    }
    std::process::id() == 1
}

/// Runs this command line once more in a child and ends the process with its exit code. Returns only if that
/// fails.
pub(crate) fn run() -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let exit_code = runtime.map_err(|error| cannot_start(&error))?.block_on(supervise())?;
    std::process::exit(exit_code)
}

async fn supervise() -> Result<i32, Failure> {
    let mut told = signals()?;
    let mut child_ended = signal(SignalKind::child()).map_err(|error| cannot_start(&error))?;
    let program = std::env::current_exe().map_err(|error| cannot_start(&error))?;
    let mut command = Command::new(program);
    // Give the child a group of its own, so that Ctrl-C reaches it only once, through this process.
    command.args(std::env::args_os().skip(1)).process_group(0);
    let child = command.spawn().map_err(|error| cannot_start(&error))?;
    let child = Pid::from_raw(i32::try_from(child.id()).expect("the number of a process fits"));
    loop {
        if let Some(exit_code) = reap(child) {
            return Ok(exit_code);
        }
        tokio::select! {
            _ = child_ended.recv() => {}
            () = told.next() => {
                if let Err(error) = kill(child, Signal::SIGTERM) {
                    tracing::debug!(%error, "the executor was not signalled");
                }
            }
        }
    }
}

/// Asks for the exit status of all children that have ended. Returns the exit code of `child` if it has
/// ended.
fn reap(child: Pid) -> Option<i32> {
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(ended, code)) if ended == child => return Some(code),
            Ok(WaitStatus::Signaled(ended, signal, _)) if ended == child => {
                return Some(SIGNALLED + signal as i32);
            }
            // Only running children are left. `child` may have ended with a status that could not be read.
            Ok(WaitStatus::StillAlive) => return (kill(child, None) == Err(Errno::ESRCH)).then_some(UNTOLD),
            Err(Errno::ECHILD) => return Some(UNTOLD),
            // `nix` has no name for a real-time signal, and answers EINVAL for the child that it ended.
            Ok(_) | Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;

    use super::*;

    /// The test runs itself in a new process, because `reap` would also take the children of other tests.
    #[belfry_limit::test]
    #[expect(clippy::zombie_processes, reason = "`reap` waits for them")]
    fn an_executor_that_a_real_time_signal_ended_is_over() {
        const ALONE: &str = "BELFRY_TEST_ALONE";
        if std::env::var_os(ALONE).is_none() {
            let name = "an_executor_that_a_real_time_signal_ended_is_over";
            let mut alone = Command::new(std::env::current_exe().unwrap());
            let ended = alone.args([name, "--test-threads=1"]).env(ALONE, "1").output().unwrap();
            assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stdout));
            return;
        }
        let shell = |script: &str| {
            let child = Command::new("/bin/sh").args(["-c", script]).spawn().unwrap();
            Pid::from_raw(i32::try_from(child.id()).unwrap())
        };
        let until_over = |child| loop {
            if let Some(code) = reap(child) {
                return code;
            }
            std::thread::yield_now();
        };
        assert_eq!(until_over(shell("exit 3")), 3);
        assert_eq!(until_over(shell("kill -TERM $$")), 143);
        assert_eq!(until_over(shell("kill -40 $$")), UNTOLD);
        // Another child outlives it, until its input ends.
        let other = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        assert_eq!(until_over(shell("kill -40 $$")), UNTOLD);
        drop(other);
    }
}
