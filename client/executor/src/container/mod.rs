//! The handler `container`: runs a command in a container of this machine, by calling `docker` or `podman`.
//!
//! The payload is an encoded `ContainerTarget`. The process in the container gets the environment of the
//! target and the run's `BELFRY_*` variables.
//!
//! ```text
//!  create (pulls the image) ──► start --attach ──let go──► inspect ──ended──► rm ──► outcome
//!                                     │                    │  ▲
//!                                     │                 runs  let go
//!                                     │                    ▼  │
//!                                     ├──────────────── attach
//!                                     └─cancelled─► SIGTERM, passed on ──grace──► SIGKILL ──► rm
//! ```
//!
//! A proxy in front of docker's socket must also allow `info` and `events`. Rootless podman needs ranges in `/etc/subuid`
//! and `/etc/subgid`. docker creates a missing working directory, while podman fails unless it is a volume's target.
//!
//! - CONTAINER-1: the name of a container follows from the lease, and only one container can have it. So a
//!   lease starts at most one container.
//! - CONTAINER-2: the container is removed after the attempt, however it ended, and is killed first if it
//!   still runs. Only an executor that is killed itself leaves its containers behind.
//! - CONTAINER-3: no end of an attempt is reported while its container may still run, because the next
//!   attempt would begin beside it. The run is left instead, and becomes UNKNOWN.
//! - CONTAINER-4: containers that former attempts left on this machine are killed and removed before a
//!   new one is made.
//! - CONTAINER-5: exit code 0 is no success if the engine had told the container to stop. Many programs answer SIGTERM
//!   with it, however far they are.
//! - CONTAINER-6: where the host names its users, a container runs with the numbers that one of them has on the host,
//!   and gains no privileges by a setuid program of its image.

mod allowance;
mod engine;
mod removal;
mod stops;

use std::time::Duration;

use belfry_sdk::executor::{Handler, Outcome, RunContext};
use belfry_sdk::pb;
use bytes::Bytes;
use prost::Message as _;
use tokio::time::sleep;

use crate::command::{HOLD_OFFERS_FOR, KILL_AFTER, UserNotAllowed, Users, is_without_room, supervise};
pub use allowance::{Allowance, AllowedVolume};
use engine::{CALL_MAX, Engine, EngineError, Phase, State, says_connection_broke, says_daemon_is_away};
use removal::{Container, Containers};
use stops::Stops;

/// Time between two tries.
const TRY_AGAIN: Duration = Duration::from_secs(1);

/// Runs containers.
#[derive(Clone, Debug)]
pub struct ContainerHandler {
    engine: Engine,
    containers: Containers,
    kill_after: Duration,
    users: Users,
    allowance: Allowance,
}

impl ContainerHandler {
    /// A handler that calls `program`: `docker`, `podman`, or another one that takes the same arguments.
    #[must_use]
    pub fn new(program: impl Into<String>) -> Self {
        let engine = Engine::new(program.into());
        let (containers, users, allowance) = Default::default();
        Self { engine, containers, kill_after: KILL_AFTER, users, allowance }
    }

    /// Lets schedules ask for these options.
    #[must_use]
    pub fn allowing(self, allowance: Allowance) -> Self {
        Self { allowance, ..self }
    }

    /// Runs containers as these users alone.
    pub(crate) fn of(self, users: Users) -> Self {
        Self { users, ..self }
    }

    /// Sets the time between SIGTERM and SIGKILL for runs whose cancel does not set it.
    #[must_use]
    pub fn kill_after(self, kill_after: Duration) -> Self {
        Self { kill_after, ..self }
    }

    /// Checks that the engine answers. The error says why it cannot run containers.
    pub async fn check(&self) -> Result<(), ContainerError> {
        Ok(self.engine.answers().await?)
    }

    /// A warning if the limit of processors is above those of the engine's host. Docker refuses such containers.
    pub async fn cpus_warning(&self) -> Option<String> {
        let hundredths = self.allowance.cpus_max?;
        let cpus = self.engine.cpus().await?;
        (hundredths.div_ceil(100) > cpus).then(|| {
            format!("--container-cpus-max is above the host's processors, so containers without a lower --cpus cannot start: set it to {cpus} or less")
        })
    }

    /// Blocks until the containers of all runs are removed, but for at most 10 seconds. Call it before the
    /// process ends, because that breaks removals off.
    pub fn wait_until_removed(&self) {
        let left = self.containers.wait_until_removed(CALL_MAX);
        if left > 0 {
            tracing::warn!(
                left,
                "containers are left: `docker ps --all --filter label=belfry.run` shows them"
            );
        }
    }

    async fn attempt(&self, run: &RunContext) -> Result<Outcome, ContainerError> {
        let wanted = Wanted::read(run, &self.users, &self.allowance).await?;
        let not_started = || Outcome::NotStarted { message: "the container was not started".to_owned() };
        let Some((mut container, stops)) = self.create(&wanted, run).await? else { return Ok(not_started()) };
        run.cancelled.run_until_cancelled(stops.until_open()).await;
        let start = self.engine.start(&wanted.name, !wanted.stdin.is_empty());
        container.may_run(true);
        let let_go = match supervise(start, wanted.stdin, run, self.kill_after).await {
            Ok(Outcome::NotStarted { .. }) => {
                container.may_run(false);
                return Ok(not_started());
            }
            Ok(let_go) => let_go,
            Err(error) => {
                container.may_run(false);
                return Err(self.engine.not_called(error).into());
            }
        };
        // From here on only the engine can tell that the container was not started.
        let outcome = self.follow(&wanted.name, run, &mut container, &stops, let_go).await;
        container.remove().await;
        Ok(outcome)
    }

    /// Follows a container after the engine has let go of it, until it ends or the run is told to end.
    async fn follow(
        &self,
        name: &str,
        run: &RunContext,
        container: &mut Container,
        stops: &Stops,
        mut let_go: Outcome,
    ) -> Outcome {
        while !matches!(let_go, Outcome::Cancelled { .. }) {
            let (state, was_stopped) = tokio::select! {
                state = self.state(name, run, stops) => state,
                () = run.cancelled.cancelled() => break,
            };
            if state.phase != Phase::Running {
                container.may_run(state.phase == Phase::NeverStarted);
                return judge(state, was_stopped, run);
            }
            run.progress("the engine detached from the container, which is still running");
            tokio::select! {
                () = sleep(TRY_AGAIN) => {}
                () = run.cancelled.cancelled() => break,
            }
            let attached = supervise(self.engine.attach(name), Bytes::new(), run, self.kill_after).await;
            // A failed attachment changes nothing.
            let_go = attached.unwrap_or_else(|error| Outcome::failed(error.to_string()));
        }
        // The container may still run. It is removed next, without waiting for the engine to
        // report its state.
        match let_go {
            Outcome::Cancelled { .. } => let_go,
            _ => Outcome::cancelled("the container was killed"),
        }
    }

    /// The state of the container, and whether the engine has stopped it (CONTAINER-5). Asks until the engine answers.
    async fn state(&self, name: &str, run: &RunContext, stops: &Stops) -> (State, bool) {
        let mut daemon_was_away = false;
        loop {
            match self.engine.state(name).await {
                Ok(state) => {
                    let was_stopped = state.phase == Phase::Ended && stops.was_stopped(daemon_was_away).await;
                    return (state, was_stopped);
                }
                Err(error) => {
                    daemon_was_away |= says_daemon_is_away(&error.to_string());
                    run.progress(format!("the state of the container is not known: {error}"));
                }
            }
            sleep(TRY_AGAIN).await;
        }
    }

    /// Makes the container, for which the engine may pull the image. `None` if the run was told
    /// to end meanwhile.
    async fn create(
        &self,
        wanted: &Wanted,
        run: &RunContext,
    ) -> Result<Option<(Container, Stops)>, ContainerError> {
        if !self.remove_former(run).await? {
            return Ok(None);
        }
        let stops = tokio::select! {
            stops = Stops::follow(&self.engine, &wanted.name) => stops?,
            () = run.cancelled.cancelled() => return Ok(None),
        };
        let container = self.containers.add(&self.engine, &wanted.name, run);
        let created = tokio::select! {
            created = self.engine.create(&wanted.arguments, &wanted.variables) => created,
            // The engine may have made the container by now. It is removed.
            () = run.cancelled.cancelled() => return Ok(None),
        };
        match created {
            Ok(()) => Ok(Some((container, stops))),
            // The engine may still make the container.
            Err(error @ EngineError::Away { .. }) => Err(error.into()),
            Err(error) => {
                // CONTAINER-1: the name may belong to a container that was started before.
                container.was_not_made();
                Err(error.into())
            }
        }
    }

    /// Kills and removes the run's containers of former leases (CONTAINER-4). A first attempt may have some, too, if it
    /// was handed back. Returns false if the run was told to end meanwhile.
    async fn remove_former(&self, run: &RunContext) -> Result<bool, ContainerError> {
        let label = label(run);
        let names = tokio::select! {
            names = self.engine.labelled(&label) => names?,
            () = run.cancelled.cancelled() => return Ok(false),
        };
        for name in names.iter().filter(|name| token(name).is_some_and(|token| token < run.fencing_token)) {
            let removed = async {
                while let Err(error) = self.engine.remove(name).await {
                    run.progress(format!(
                        "the container {name} of an earlier attempt may still be running: {error}"
                    ));
                    sleep(TRY_AGAIN).await;
                }
            };
            tokio::select! {
                () = removed => {}
                () = run.cancelled.cancelled() => {
                    // CONTAINER-3
                    run.leave();
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
}

impl Handler for ContainerHandler {
    async fn run(&self, run: RunContext) -> Outcome {
        match self.attempt(&run).await {
            Ok(outcome) => outcome,
            Err(error) => {
                let message = error.to_string();
                match &error {
                    ContainerError::Engine(EngineError::Away { .. } | EngineError::NoRoom { .. }) => {
                        tracing::warn!(run = %run.run, message, "the run is handed back");
                        run.hold_offers(HOLD_OFFERS_FOR);
                        Outcome::NotStarted { message }
                    }
                    ContainerError::Engine(error) if error.may_pass() => Outcome::NotStarted { message },
                    ContainerError::User(cause) if is_without_room(cause) => Outcome::NotStarted { message },
                    ContainerError::Engine(_) | ContainerError::User(_) => {
                        run.output.line(&message);
                        Outcome::failed(message)
                    }
                    ContainerError::Payload(_)
                    | ContainerError::Target { .. }
                    | ContainerError::Variable { .. }
                    | ContainerError::NotAllowed(_)
                    | ContainerError::UserNotAllowed(_) => Outcome::failed(message).non_retryable(),
                }
            }
        }
    }
}

/// The reason why a container was not started.
#[derive(Debug, thiserror::Error)]
pub enum ContainerError {
    /// The payload is no encoded target.
    #[error("the payload is not a container: {0}")]
    Payload(#[from] prost::DecodeError),
    /// A field of the target is wrong.
    #[error("{field} {why}")]
    Target {
        /// The field of the target.
        field: &'static str,
        /// The mistake and its fix.
        why: &'static str,
    },
    /// The engine cannot take a variable.
    #[error(
        "the variable {name:?} cannot go into a container: it needs a plain name and a value of one line, so encode the value or pass it as stdin"
    )]
    Variable {
        /// Its name.
        name: String,
    },
    /// The executor's host does not allow an option.
    #[error("{0}")]
    NotAllowed(String),
    /// The executor's host does not allow the user.
    #[error(transparent)]
    UserNotAllowed(#[from] UserNotAllowed),
    /// The user cannot be looked up on the executor's host.
    #[error(transparent)]
    User(std::io::Error),
    /// `docker` or `podman` refused.
    #[error(transparent)]
    Engine(#[from] EngineError),
}

impl ContainerError {
    /// Returns true if the error lasts until the program is installed.
    #[must_use]
    pub fn is_of_the_installation(&self) -> bool {
        matches!(self, Self::Engine(EngineError::NoProgram { .. }))
    }
}

/// The container that a valid target describes.
#[derive(Debug)]
struct Wanted {
    name: String,
    /// The arguments of `create`.
    arguments: Vec<String>,
    /// The environment, as [`env_file`] writes it.
    variables: String,
    stdin: Bytes,
}

impl Wanted {
    async fn read(run: &RunContext, users: &Users, allowance: &Allowance) -> Result<Self, ContainerError> {
        let target = pb::ContainerTarget::decode(run.payload.clone())?;
        let options = allowance.arguments(&target).map_err(ContainerError::NotAllowed)?;
        let pb::ContainerTarget { image, command, .. } = target;
        let command = command.unwrap_or_default();
        let wrong = |field, why| Err(ContainerError::Target { field, why });
        // The image stands where an option could.
        if !image.starts_with(|sign: char| sign.is_ascii_alphanumeric()) {
            return wrong("image", "is not the name of an image: write it as in registry.example/backup:3");
        }
        if !command.argv.is_empty() && !command.shell.is_empty() {
            return wrong(
                "command",
                "names two programs: give argv or shell, or neither for the image's default",
            );
        }
        // CONTAINER-6
        let named = Some(command.user.as_str()).filter(|user| !user.is_empty());
        if named.is_some() {
            users.check(named)?;
        }
        let numbers = users.numbers(named).await.map_err(ContainerError::User)?;
        let name = name(run);
        let mut arguments = vec![
            format!("--name={name}"),
            format!("--label=belfry.run={}", run.run),
            format!("--label={}", label(run)),
        ];
        arguments.extend(options);
        let of_run = run.variables();
        let given = command.environment.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let variables =
            env_file(given.chain(of_run.iter().map(|(name, value)| (name.as_ref(), value.as_str()))))?;
        let mut option = |name: &str, value: &str| {
            if !value.is_empty() {
                arguments.push(format!("--{name}={value}"));
            }
        };
        option("workdir", &command.working_directory);
        option("user", &numbers.map_or_else(|| command.user.clone(), |(uid, gid)| format!("{uid}:{gid}")));
        option(
            "security-opt",
            if numbers.is_some_and(|(uid, _)| uid != 0) { "no-new-privileges" } else { "" },
        );
        option("entrypoint", if command.shell.is_empty() { "" } else { "/bin/sh" });
        if !command.stdin.is_empty() {
            arguments.push("--interactive".to_owned());
        }
        arguments.push(image);
        if command.shell.is_empty() {
            arguments.extend(command.argv);
        } else {
            arguments.extend(["-c".to_owned(), command.shell]);
        }
        if arguments.iter().chain([&variables]).any(|text| text.contains('\0')) {
            return wrong("the target", "contains a NUL byte: it cannot be passed to a process");
        }
        Ok(Self { name, arguments, variables, stdin: command.stdin })
    }
}

/// Writes variables as the engine reads them from a file: one in each line, without quotes.
///
/// Every user of the host can read arguments. In the engine's own environment, `LD_PRELOAD` or `DOCKER_HOST` would steer the engine.
fn env_file<'a>(variables: impl Iterator<Item = (&'a str, &'a str)>) -> Result<String, ContainerError> {
    let line = |(name, value): (&str, &str)| {
        let is_name = !name.is_empty()
            && !name.starts_with('#')
            && !name.contains(|sign: char| sign == '=' || sign.is_whitespace());
        (is_name && !value.contains(['\n', '\r']))
            .then(|| format!("{name}={value}\n"))
            .ok_or_else(|| ContainerError::Variable { name: name.to_owned() })
    };
    variables.map(line).collect()
}

/// The name of a lease's container (CONTAINER-1). The idempotency key sets it apart from those of other
/// clusters, and of a former schedule with the same name.
fn name(run: &RunContext) -> String {
    let allowed = |sign: char| if sign.is_ascii_alphanumeric() || "_.-".contains(sign) { sign } else { '-' };
    let key: String = run.idempotency_key.chars().map(allowed).collect();
    format!("belfry-{key}-{}-{}", run.attempt, run.fencing_token)
}

/// The fencing token in the name of a container.
fn token(name: &str) -> Option<u64> {
    name.rsplit('-').next()?.parse().ok()
}

/// The label on the containers of all attempts for a period.
fn label(run: &RunContext) -> String {
    format!("belfry.idempotency-key={}", run.idempotency_key)
}

/// The outcome for the end of a container (STOCK-4). If the engine remembers no error, its last message
/// is in the output.
fn judge(state: State, was_stopped: bool, run: &RunContext) -> Outcome {
    let hides_result = state.may_hide_a_stop();
    let State { phase, exit_code, out_of_memory, error } = state;
    let failed = |message| Outcome::Failed { exit_code: Some(exit_code), message };
    let killed = |message| {
        run.note_killed();
        failed(message)
    };
    match phase {
        Phase::NeverStarted if error.is_empty() => {
            let output = run.output.text();
            let words = output.lines().last().unwrap_or("the engine gave no reason");
            // A daemon that ends between the start of the process and its record of that still calls the container `created`.
            if says_connection_broke(words) {
                return run.unknown(format!("the engine went away while it started the container: {words}"));
            }
            let message = format!("the container could not start: {words}");
            if says_daemon_is_away(words) { Outcome::NotStarted { message } } else { Outcome::failed(message) }
        }
        Phase::NeverStarted => failed(format!("the container could not start: {error}")),
        Phase::Running => run.unknown("the container is still running"),
        Phase::Absent => run.unknown("the container was removed before its exit code was read"),
        Phase::Ended if was_stopped && hides_result => run.unknown(format!(
            "the container was stopped from outside, or its daemon restarted: exit code {exit_code} does not say whether its work is done"
        )),
        // The engine sets the flag if any process in the container was killed, such as a worker that its parent replaces.
        Phase::Ended if exit_code == 0 => {
            let message = if out_of_memory { "a process in the container was killed for lack of memory" } else { "" };
            Outcome::SucceededWith { exit_code, message: message.to_owned() }
        }
        Phase::Ended if out_of_memory => {
            killed(format!("exit code {exit_code}: the container was killed, because it ran out of memory"))
        }
        Phase::Ended if was_stopped => killed(format!("exit code {exit_code}: the container was stopped from outside")),
        Phase::Ended => failed(format!("exit code {exit_code}")),
    }
}

#[cfg(test)]
mod tests {
    use belfry_sdk::executor::RunName;

    use super::*;

    fn wanted(target: &pb::ContainerTarget) -> Result<Wanted, String> {
        let name = RunName::parse("namespaces/n/schedules/s/runs/r".to_owned()).unwrap();
        let mut run = RunContext::for_trial(name, target.encode_to_vec());
        run.idempotency_key = "01M-2026:Z".to_owned();
        futures_util::FutureExt::now_or_never(Wanted::read(&run, &Users::default(), &Allowance::default()))
            .unwrap()
            .map_err(|error| error.to_string())
    }

    fn container(command: pb::CommandTarget) -> pb::ContainerTarget {
        pb::ContainerTarget { image: "backup:3".to_owned(), command: Some(command), ..Default::default() }
    }

    fn behind_the_labels(target: pb::CommandTarget) -> Vec<String> {
        wanted(&container(target)).unwrap().arguments.split_off(3)
    }

    #[test]
    fn a_target_becomes_arguments() {
        let shell = pb::CommandTarget {
            shell: "echo $A".to_owned(),
            environment: [("A".to_owned(), "b c".to_owned())].into(),
            working_directory: "/srv".to_owned(),
            user: "1000:1000".to_owned(),
            stdin: "in".into(),
            ..Default::default()
        };
        let expected = [
            "--workdir=/srv",
            "--user=1000:1000",
            "--entrypoint=/bin/sh",
            "--interactive",
            "backup:3",
            "-c",
            "echo $A",
        ];
        assert_eq!(behind_the_labels(shell), expected);
        let argv = pb::CommandTarget { argv: vec!["--full".to_owned()], ..Default::default() };
        assert_eq!(behind_the_labels(argv), ["backup:3", "--full"]);
        assert_eq!(behind_the_labels(pb::CommandTarget::default()), ["backup:3"]);
    }

    #[test]
    fn variables_are_lines_of_a_file() {
        let with = |name: &str, value: &str| {
            let environment = [(name.to_owned(), value.to_owned())].into();
            wanted(&container(pb::CommandTarget { environment, ..Default::default() })).map(|it| it.variables)
        };
        assert!(with("A", " 'b' = c").unwrap().starts_with("A= 'b' = c\nBELFRY_"));
        // The engine would give the container the executor's own `TOKEN`.
        for (name, value) in [("A", "b\nTOKEN"), ("A", "b\r"), ("TOKEN\nA", "b"), ("#A", "b"), ("", "b")] {
            assert!(with(name, value).unwrap_err().contains("a value of one line"), "{name}={value}");
        }
    }

    #[test]
    fn container_1_the_name_is_that_of_the_lease() {
        let wanted = wanted(&container(pb::CommandTarget::default())).unwrap();
        assert_eq!(wanted.name, "belfry-01M-2026-Z-1-1");
        assert_eq!(
            wanted.arguments[..3],
            [
                "--name=belfry-01M-2026-Z-1-1",
                "--label=belfry.run=namespaces/n/schedules/s/runs/r",
                "--label=belfry.idempotency-key=01M-2026:Z"
            ]
        );
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        let refusal = |target: pb::ContainerTarget| wanted(&target).unwrap_err();
        for image in ["", "--privileged", " x"] {
            let target = pb::ContainerTarget { image: image.to_owned(), ..Default::default() };
            assert!(refusal(target).starts_with("image is not the name"), "{image}");
        }
        let both =
            pb::CommandTarget { argv: vec!["a".to_owned()], shell: "b".to_owned(), ..Default::default() };
        assert!(refusal(container(both)).contains("two programs"));
        let nul = pb::CommandTarget { shell: "a\0b".to_owned(), ..Default::default() };
        assert!(refusal(container(nul)).contains("NUL"));
    }

    #[test]
    fn a_stop_from_outside_counts_whatever_the_exit_code_is() {
        use pb::completion::Detail;
        let detail = |exit_code, was_stopped| {
            let run = RunContext::trial();
            let state = State { phase: Phase::Ended, exit_code, out_of_memory: false, error: String::new() };
            assert!(matches!(judge(state, was_stopped, &run), Outcome::Failed { .. }));
            run.detail()
        };
        assert_eq!([detail(1, true), detail(137, true)], [Detail::Killed; 2]);
        assert_eq!([detail(0, true), detail(1, false)], [Detail::Unknown, Detail::Unspecified]);
    }

    #[test]
    fn a_start_without_an_answer_is_not_handed_back() {
        let judged = |words: &str| {
            let state = State {
                phase: Phase::NeverStarted,
                exit_code: 0,
                out_of_memory: false,
                error: String::new(),
            };
            let run = RunContext::trial();
            run.output.line(words);
            (matches!(judge(state, false, &run), Outcome::NotStarted { .. }), run.detail())
        };
        let broke = r#"error during connect: Post "http://docker/v1.45/containers/box/start": EOF"#;
        assert_eq!(judged(broke), (false, pb::completion::Detail::Unknown));
        assert!(judged("Cannot connect to the Docker daemon. Is the docker daemon running?").0);
    }

    #[test]
    fn the_end_of_a_container_is_told_in_words() {
        let message = |phase, exit_code, out_of_memory, error: &str| {
            let state = State { phase, exit_code, out_of_memory, error: error.to_owned() };
            let run = RunContext::trial();
            run.output.write(b"Pulling\nno program nope\n");
            match judge(state, false, &run) {
                Outcome::Failed { message, .. } => message,
                other => panic!("{other:?}"),
            }
        };
        assert!(message(Phase::Ended, 137, true, "").contains("it ran out of memory"));
        assert_eq!(message(Phase::Ended, 3, false, ""), "exit code 3");
        let never = message(Phase::NeverStarted, 127, false, "no such file");
        assert_eq!(never, "the container could not start: no such file");
        // podman reports exit code 0 for a container that never ran.
        assert!(message(Phase::NeverStarted, 0, false, "").ends_with("start: no program nope"));
        assert!(message(Phase::Absent, 0, false, "").contains("was removed"));
    }

    #[belfry_limit::test]
    async fn container_6_a_container_runs_as_an_allowed_user_of_the_host() {
        let arguments = async |user: &str, allowed: &str| {
            let command = Some(pb::CommandTarget { user: user.into(), ..Default::default() });
            let mut run = RunContext::trial();
            run.payload = pb::ContainerTarget { image: "backup".into(), command, ..Default::default() }
                .encode_to_vec()
                .into();
            Wanted::read(&run, &Users::new(vec![allowed.into()]), &Allowance::default())
                .await
                .map(|wanted| wanted.arguments.join(" "))
        };
        let nobody = nix::unistd::User::from_name("nobody").unwrap().unwrap();
        let expected =
            format!("--user={}:{} --security-opt=no-new-privileges backup", nobody.uid, nobody.gid);
        for user in ["", "nobody"] {
            assert!(arguments(user, "nobody").await.unwrap().ends_with(&expected));
        }
        for user in ["root", "0", "nobody:0"] {
            assert!(
                matches!(arguments(user, "nobody").await, Err(ContainerError::UserNotAllowed(_))),
                "{user}"
            );
        }
        assert!(!arguments("", "root").await.unwrap().contains("--user"), "the image chooses");
    }
}
