//! The calls of `docker` or `podman`, with arguments that both understand.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::process::Child;
use tokio::time::{Instant, sleep, timeout};

use crate::command::clean_environment;

/// Limit of a call that only looks at a container or removes it.
pub(super) const CALL_MAX: Duration = Duration::from_secs(10);
/// Time between two questions to an engine that is making a container.
const ASK_EVERY: Duration = Duration::from_secs(5);
/// Longest time without an answer to them. A restart of the daemon takes less.
pub(super) const SILENT_MAX: Duration = Duration::from_secs(30);

/// The exit code of a container whose end the daemon has missed.
const LOST: i32 = 255;
/// Parts of the refusals of `create` that waiting does not mend, as docker and podman word them.
const LASTING: [&str; 14] = [
    "not found",
    "manifest unknown",
    "name unknown",
    "no matching manifest",
    "short-name",
    "access denied",
    "access to the resource is denied",
    "unauthorized",
    "no basic auth credentials",
    "invalid reference",
    "invalid argument",
    "is invalid",
    "no command",
    "in use",
];

/// The program that starts containers.
#[derive(Clone, Debug)]
pub(super) struct Engine {
    program: String,
}

/// The reason why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The program cannot be started.
    #[error(
        "cannot start {program:?}: {cause}; install it on this machine, or start its executor without --container"
    )]
    NoProgram {
        /// `docker` or `podman`.
        program: String,
        /// The system's message.
        cause: io::Error,
    },
    /// This machine has no room for another process.
    #[error("this machine cannot start {program:?} now: {cause}")]
    NoRoom {
        /// `docker` or `podman`.
        program: String,
        /// The system's message.
        cause: io::Error,
    },
    /// The program is there, but its engine does not answer.
    #[error("{program} does not work on this machine: {words}")]
    Away {
        /// `docker` or `podman`.
        program: String,
        /// The program's message.
        words: String,
    },
    /// The engine refused this container.
    #[error("{program} {call}: {words}")]
    Refused {
        /// `docker` or `podman`.
        program: String,
        /// The call, such as `create`.
        call: &'static str,
        /// The program's message.
        words: String,
    },
}

impl EngineError {
    /// Returns true if a later `create` may succeed, as after a registry was away or busy. A refusal in unknown words
    /// counts as such: the run waits and says why, and is not lost.
    pub(super) fn may_pass(&self) -> bool {
        let Self::Refused { words, .. } = self else { return false };
        let words = words.to_lowercase();
        !LASTING.iter().any(|lasting| words.contains(lasting))
    }

    fn says_absent(&self) -> bool {
        matches!(self, Self::Refused { words, .. } if words.to_lowercase().contains("no such container"))
    }
}

/// Returns true if a message of the program says that it had no connection to the daemon of docker, or lost it.
pub(super) fn says_daemon_is_away(words: &str) -> bool {
    let lower = words.to_lowercase();
    let parts = ["connect to the docker daemon", "connect to the docker api"];
    parts.iter().any(|part| lower.contains(part)) || says_connection_broke(words)
}

/// Returns true if a message of the program says that a call got no answer, so that the daemon may have carried it out.
pub(super) fn says_connection_broke(words: &str) -> bool {
    let words = words.to_lowercase();
    words.contains("error during connect") || words.trim_end_matches('"').ends_with(" eof")
}

/// The progress of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// There is no such container.
    Absent,
    NeverStarted,
    Running,
    Ended,
}

/// The state of a container, as the engine reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct State {
    pub(super) phase: Phase,
    pub(super) exit_code: i32,
    pub(super) out_of_memory: bool,
    /// The reason why the container could not be started.
    pub(super) error: String,
}

impl State {
    const ABSENT: Self =
        Self { phase: Phase::Absent, exit_code: 0, out_of_memory: false, error: String::new() };
    const FORMAT: &str = "{{.State.Status}} {{.State.ExitCode}} {{.State.OOMKilled}} {{.State.Error}}";

    /// Returns true if the exit code could also be that of a container that the engine has stopped or lost.
    pub(super) fn may_hide_a_stop(&self) -> bool {
        self.phase == Phase::Ended && matches!(self.exit_code, 0 | LOST)
    }

    fn read(text: &str) -> Option<Self> {
        let mut words = text.trim().splitn(4, ' ');
        let phase = match words.next()? {
            "created" | "configured" | "initialized" => Phase::NeverStarted,
            "exited" | "stopped" | "dead" => Phase::Ended,
            _running => Phase::Running,
        };
        Some(Self {
            phase,
            exit_code: words.next()?.parse().ok()?,
            out_of_memory: words.next()? == "true",
            error: words.next().unwrap_or_default().to_owned(),
        })
    }
}

impl Engine {
    pub(super) fn new(program: String) -> Self {
        Self { program }
    }

    /// Makes a container. Pulling its image may take any time, as long as the engine answers. Dropping the
    /// future ends the call. `variables` is the text of an env file.
    pub(super) async fn create(&self, arguments: &[String], variables: &str) -> Result<(), EngineError> {
        let arguments =
            ["create", "--env-file=/dev/stdin"].into_iter().chain(arguments.iter().map(String::as_str));
        let made = tokio::select! {
            made = self.call(arguments, "create", variables) => made,
            away = self.silence() => Err(away),
        };
        let refused = match made {
            Err(refused @ EngineError::Refused { .. }) => refused,
            made => return made.map(drop),
        };
        // The engine may be away. It has no exit code for that, so ask.
        self.answers().await.and(Err(refused))
    }

    /// Completes when the engine has not answered for [`SILENT_MAX`].
    async fn silence(&self) -> EngineError {
        let mut heard_at = Instant::now();
        loop {
            sleep(ASK_EVERY).await;
            match self.answers().await {
                Err(away @ EngineError::Away { .. }) if heard_at.elapsed() >= SILENT_MAX => return away,
                Err(EngineError::Away { .. }) => {}
                // Other errors do not show that the engine has stopped its work.
                _ => heard_at = Instant::now(),
            }
        }
    }

    /// Succeeds if the engine works.
    pub(super) async fn answers(&self) -> Result<(), EngineError> {
        self.list(&["--quiet", "--last=1"]).await.map(drop)
    }

    /// Names of the containers with this label, including those that have ended.
    pub(super) async fn labelled(&self, label: &str) -> Result<Vec<String>, EngineError> {
        let filter = format!("--filter=label={label}");
        let names = self.list(&["--all", &filter, "--format={{.Names}}"]).await?;
        Ok(names.lines().map(|name| name.trim().to_owned()).collect())
    }

    async fn list(&self, options: &[&str]) -> Result<String, EngineError> {
        let away = |words| EngineError::Away { program: self.program.clone(), words };
        let arguments = std::iter::once("ps").chain(options.iter().copied());
        match timeout(CALL_MAX, self.call(arguments, "ps", "")).await {
            Ok(Err(EngineError::Refused { words, .. })) => Err(away(words)),
            Ok(answer) => answer,
            Err(_) => Err(away(format!("{NO_ANSWER} {CALL_MAX:?}"))),
        }
    }

    /// The command that starts a container. It shows the container's output and passes signals on until
    /// the container ends.
    pub(super) fn start(&self, name: &str, has_input: bool) -> Command {
        let mut command = Command::new(&self.program);
        clean_environment(&mut command);
        command.args(["start", "--attach"]).args(has_input.then_some("--interactive")).arg(name);
        command
    }

    /// The command that attaches to a running container. It shows the container's output and passes signals
    /// on until the container ends.
    pub(super) fn attach(&self, name: &str) -> Command {
        let mut command = Command::new(&self.program);
        clean_environment(&mut command);
        command.args(["attach", "--no-stdin", name]);
        command
    }

    /// The state of a container. An error leaves it open.
    pub(super) async fn state(&self, name: &str) -> Result<State, EngineError> {
        let arguments = ["inspect", "--type=container", "--format", State::FORMAT, name];
        match self.call_within(arguments, "inspect").await {
            Ok(answer) => State::read(&answer).ok_or_else(|| EngineError::Refused {
                program: self.program.clone(),
                call: "inspect",
                words: format!("cannot read the answer {answer:?}"),
            }),
            Err(error) if error.says_absent() => Ok(State::ABSENT),
            Err(error) => Err(error),
        }
    }

    /// The processors of the daemon's host. `None` if the daemon is away, and for podman, which does not know the question.
    pub(super) async fn cpus(&self) -> Option<u64> {
        let answer = self.call_within(["info", "--format={{.NCPU}}"], "info").await.ok()?;
        answer.trim().parse().ok().filter(|cpus| *cpus > 0)
    }

    /// Asks whether containers outlive the daemon. `None` for podman, which has no daemon and does not know the question.
    pub(super) async fn live_restore(&self) -> Result<Option<bool>, EngineError> {
        match self.call_within(["info", "--format={{.LiveRestoreEnabled}}"], "info").await {
            Ok(answer) => Ok(answer.trim().parse().ok()),
            Err(EngineError::Refused { program, words, .. })
                if says_daemon_is_away(&words) || words.contains(NO_ANSWER) =>
            {
                Err(EngineError::Away { program, words })
            }
            Err(EngineError::Refused { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Starts a process that prints a container's events as `NAME ACTION SIGNAL`, beginning with those that the daemon
    /// still keeps. It ends with the daemon, or when it is dropped.
    pub(super) fn events(&self, name: &str) -> Result<Child, EngineError> {
        // A process that has lost its executor ends at its next line, which is `destroy` at the latest. If the container
        // was never created, it stays until the daemon ends. `--until` is no remedy: its break could hide a container's end.
        let actions = ["create", "start", "kill", "die", "stop", "destroy"];
        tokio::process::Command::from(quiet(&self.program))
            .args(["events", "--since=1", &format!("--filter=container={name}")])
            .args(actions.map(|action| format!("--filter=event={action}")))
            .arg("--format={{.Actor.Attributes.name}} {{.Action}} {{.Actor.Attributes.signal}}")
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| self.not_called(error))
    }

    /// Kills and removes a container. After an error the container may still run.
    pub(super) async fn remove(&self, name: &str) -> Result<(), EngineError> {
        // Without the kill, podman waits 10 seconds. The kill fails if the container has ended,
        // which does not matter.
        let _ = self.call_within(["kill", "--signal=KILL", name], "kill").await;
        match self.call_within(["rm", "--force", "--volumes", name], "rm").await {
            Err(error) if !error.says_absent() => Err(error),
            _ => Ok(()),
        }
    }

    /// The error if the program itself cannot be started.
    pub(super) fn not_called(&self, cause: io::Error) -> EngineError {
        let program = self.program.clone();
        match cause.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied => {
                EngineError::NoProgram { program, cause }
            }
            _ => EngineError::NoRoom { program, cause },
        }
    }

    async fn call<'a>(
        &self,
        arguments: impl IntoIterator<Item = &'a str>,
        call: &'static str,
        input: &str,
    ) -> Result<String, EngineError> {
        let mut command = tokio::process::Command::from(quiet(&self.program));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = command.args(arguments).kill_on_drop(true).spawn();
        let mut child = child.map_err(|error| self.not_called(error))?;
        let mut stdin = child.stdin.take().expect("it is piped");
        // An engine that ends before it has read all tells why.
        let feed = async move { drop(stdin.write_all(input.as_bytes()).await) };
        let ((), output) = tokio::join!(feed, child.wait_with_output());
        let output = output.map_err(|error| self.not_called(error))?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        Err(EngineError::Refused { program: self.program.clone(), call, words: last_words(&output) })
    }

    /// Makes a call that only looks at a container or ends it.
    async fn call_within<'a>(
        &self,
        arguments: impl IntoIterator<Item = &'a str>,
        call: &'static str,
    ) -> Result<String, EngineError> {
        let late = |_| EngineError::Refused {
            program: self.program.clone(),
            call,
            words: format!("no answer within {CALL_MAX:?}"),
        };
        timeout(CALL_MAX, self.call(arguments, call, "")).await.map_err(late)?
    }
}

/// The words of a call that took too long.
const NO_ANSWER: &str = "no answer within";

/// A command that reads no input and gets no signals from the terminal.
fn quiet(program: &str) -> Command {
    let mut command = Command::new(program);
    clean_environment(&mut command);
    command.stdin(Stdio::null()).process_group(0);
    command
}

/// The last line of the program's error output. The lines before it show the progress of a pull.
fn last_words(output: &Output) -> String {
    let complaint = String::from_utf8_lossy(&output.stderr);
    let hint = |line: &&str| line.starts_with("See '") || line.starts_with("Run '") || line.trim().is_empty();
    match complaint.lines().rfind(|line| !hint(line)) {
        Some(line) => line.trim().to_owned(),
        None => output.status.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_how_a_container_is() {
        let state = |phase, exit_code, out_of_memory, error: &str| {
            Some(State { phase, exit_code, out_of_memory, error: error.to_owned() })
        };
        assert_eq!(State::read("exited 3 true \n"), state(Phase::Ended, 3, true, ""));
        assert_eq!(State::read("running 0 false"), state(Phase::Running, 0, false, ""));
        let never = state(Phase::NeverStarted, 127, false, "exec: no file");
        assert_eq!(State::read("created 127 false exec: no file\n"), never);
        assert_eq!(State::read("<no value>"), None);
    }

    #[test]
    fn a_registry_that_is_away_is_waited_for_and_an_unknown_image_is_not() {
        let may_pass = |words: &str| {
            EngineError::Refused { program: String::new(), call: "create", words: words.to_owned() }
                .may_pass()
        };
        assert!(may_pass("received unexpected HTTP status: 503 Service Unavailable"));
        assert!(may_pass("toomanyrequests: pull rate limit"));
        assert!(may_pass("dial tcp 127.0.0.1:5998: connect: connection refused"));
        assert!(!may_pass("manifest for x:1 not found: manifest unknown"));
        assert!(!may_pass("pull access denied for x, repository does not exist"));
    }
}
