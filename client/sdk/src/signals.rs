//! The signals that tell a process to end.

use std::io;

#[cfg(unix)]
use tokio::signal::unix::{Signal, SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows::{CtrlC, ctrl_c};

/// SIGTERM and SIGINT.
#[cfg(unix)]
#[derive(Debug)]
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// SIGHUP, until the first signal has come.
    hangup: Option<Signal>,
}

#[cfg(unix)]
impl Signals {
    /// Listens from now on. The signals stop ending the process by themselves.
    pub fn listen() -> io::Result<Self> {
        let (terminate, interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
        Ok(Self { terminate, interrupt, hangup: None })
    }

    /// Listens for SIGHUP too, unless the process ignores it, as under `nohup`.
    ///
    /// SIGHUP counts only as the first signal. A terminal that closes may send it twice, and systemd may send it right
    /// after SIGTERM.
    pub fn with_hangup(self) -> io::Result<Self> {
        let hangup = if may_ignore_hangup() { None } else { Some(signal(SignalKind::hangup())?) };
        Ok(Self { hangup, ..self })
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) {
        let hangup = async { self.hangup.as_mut()?.recv().await };
        tokio::select! {
            biased;
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
            Some(()) = hangup => {}
        }
        self.hangup = None;
    }
}

/// Returns false if the process is known not to ignore SIGHUP. Only Linux tells that to safe code.
#[cfg(unix)]
fn may_ignore_hangup() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    // SIGHUP is the lowest bit of the mask.
    ignored.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok()).is_none_or(|mask| mask & 1 != 0)
}

/// Ctrl-C.
#[cfg(windows)]
#[derive(Debug)]
pub struct Signals(CtrlC);

#[cfg(windows)]
impl Signals {
    /// Listens from now on. Ctrl-C stops ending the process by itself.
    pub fn listen() -> io::Result<Self> {
        ctrl_c().map(Self)
    }

    /// Waits for the next Ctrl-C.
    pub async fn next(&mut self) {
        self.0.recv().await;
    }
}
