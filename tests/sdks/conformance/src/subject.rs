//! The executor under test: a child process, and the lines in which its code says what it does.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::{AsyncBufReadExt as _, BufReader, Split};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use crate::lock::Lock;
use crate::scenarios::Need;

/// The program and its arguments.
pub type Program = [String];

pub(crate) struct Subject {
    child: Child,
    /// `None` after the last line.
    lines: Option<Split<BufReader<ChildStdout>>>,
    log: PathBuf,
    /// Its end tells the executor that the judge is gone, even if the judge was killed.
    _stdin: Option<ChildStdin>,
}

/// An event of the process.
pub(crate) enum Event {
    Line(String),
    Exited(ExitStatus),
}

impl Subject {
    /// Starts the executor. Settings of the user's own cluster do not reach it.
    pub(crate) fn start(
        program: &Program,
        nodes: &[SocketAddr; 2],
        folder: &Path,
        lock: Option<&Lock>,
        need: Option<Need>,
    ) -> io::Result<Self> {
        let Some((name, arguments)) = program.split_first() else {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "no program given"));
        };
        let log = folder.join("executor.log");
        let mut command = Command::new(name);
        for (variable, _) in
            std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"BELFRY_"))
        {
            command.env_remove(variable);
        }
        if matches!(need, Some(Need::Declaration { .. })) {
            command.env("BELFRY_CONFORMANCE_DECLARE", "1");
        }
        let mut child = command
            .args(arguments)
            .env("BELFRY_ENDPOINT", format!("{},{}", nodes[0], nodes[1]))
            .envs(lock.into_iter().flat_map(Lock::variables))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(&log)?)
            .kill_on_drop(true)
            .spawn()?;
        let lines = child.stdout.take().map(|stdout| BufReader::new(stdout).split(b'\n'));
        let stdin = child.stdin.take();
        Ok(Self { child, lines, log, _stdin: stdin })
    }

    /// Waits for the next event. Dropping the future loses nothing.
    pub(crate) async fn next(&mut self) -> io::Result<Event> {
        if let Some(lines) = &mut self.lines {
            if let Some(line) = lines.next_segment().await? {
                return Ok(Event::Line(String::from_utf8_lossy(&line).trim_end().to_owned()));
            }
            self.lines = None;
        }
        self.child.wait().await.map(Event::Exited)
    }

    /// Sends SIGTERM. A process that is gone does not get it.
    pub(crate) fn terminate(&self) {
        if let Some(id) = self.child.id().and_then(|id| i32::try_from(id).ok()) {
            let _ = kill(Pid::from_raw(id), Signal::SIGTERM);
        }
    }

    /// The last lines that the executor wrote to stderr.
    pub(crate) fn last_words(&self, lines: usize) -> Vec<String> {
        let log = std::fs::read(&self.log).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let all: Vec<&str> = log.lines().collect();
        all[all.len().saturating_sub(lines)..].iter().map(|line| (*line).to_owned()).collect()
    }
}
