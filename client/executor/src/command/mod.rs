//! The handler `command`: runs a program, or a text in the shell.
//!
//! The payload is an encoded `CommandTarget`. The process gets
//!
//! - the environment of the executor without its own `BELFRY_*` settings, then that of the target, then the
//!   run's `BELFRY_*` variables. A command that was [taken over](taken_over) gets that of its former scheduler in place of the first;
//! - a process group of its own, so that a cancelled run ends with its children and grandchildren (STOCK-1);
//! - one pipe for both of its outputs, so that the tail shows them in the order in which they were written.
//!
//! When a run is to end, its process group and its descendants get SIGTERM. The run is over when all its processes have ended.
//! SIGKILL follows after the grace of a cancel, or 5 s after an attempt timeout or a shutdown. If the executor dies, its [`watchdog`] kills them.
//!
//! With a `user` the process gets that user's uid, gid, supplementary groups, HOME, USER, LOGNAME and SHELL.
//! A working folder that begins with `~` lies in the home of the user that the command runs as.
//!
//! A machine without room for another process or open file starts nothing. The run goes back as not started,
//! and the executor takes no more runs for a moment.

mod check;
mod child;
mod error;
mod first_program;
mod group;
mod identity;
mod process;
mod start;
mod taken_over;
mod users;
mod watchdog;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use belfry_sdk::executor::{Handler, Outcome, RunContext};
use belfry_sdk::pb;
use bytes::Bytes;
use nix::errno::Errno;
use nix::unistd::User;
use prost::Message as _;

pub(crate) use check::check;
pub(crate) use error::is_without_room;
use error::{CommandError, look_closer};
use identity::{Identity, IdentityError, in_home, login_variables};
use start::{on_a_thread, with_rights_of};
pub use taken_over::{Prepare, TAKEN_FROM, TakenOver};
pub(crate) use users::{UserNotAllowed, Users};

use crate::secrets::{self, Secrets};

/// Time between SIGTERM and SIGKILL if no cancel sets it: enough to flush and unlock, and well within the
/// 10 s that the runtime waits.
pub(crate) const KILL_AFTER: Duration = Duration::from_secs(5);

/// Time for which the executor takes no runs when its machine cannot start a process. Meanwhile the leader
/// offers the run to another one.
pub(crate) const HOLD_OFFERS_FOR: Duration = Duration::from_secs(1);

/// Runs a program as the process of a run: its output is the run's, and a cancelled run ends it. If this
/// fails, nothing was started.
pub(crate) async fn supervise(
    command: Command,
    stdin: Bytes,
    run: &RunContext,
    kill_after: Duration,
) -> std::io::Result<Outcome> {
    process::supervise(command, None, stdin, run, kill_after).await
}

/// Runs a program as [`supervise`] does, as the user that the host chooses for it.
pub(crate) async fn supervise_as(
    users: &Users,
    mut command: Command,
    run: &RunContext,
) -> std::io::Result<Outcome> {
    let identity = users.identity().await?;
    if let Some(identity) = &identity {
        identity.assume(&mut command);
    }
    let ended = process::supervise(command, identity.as_ref(), run.payload.clone(), run, KILL_AFTER).await;
    ended.map_err(|cause| match identity {
        Some(Identity { name, .. }) if cause.raw_os_error() == Some(Errno::EPERM as i32) => {
            std::io::Error::other(IdentityError::NotAllowed { user: name })
        }
        Some(_) | None => cause,
    })
}

/// Runs programs.
#[derive(Clone, Copy, Debug)]
pub struct CommandHandler {
    kill_after: Duration,
    prepare: Option<Prepare>,
}

/// The limits and the secrets that the executor's host sets for commands.
#[derive(Clone, Debug, Default)]
pub(crate) struct OfHost {
    pub(crate) secrets: Option<Secrets>,
    pub(crate) users: Users,
}

/// Runs programs as the executor's host allows it.
#[derive(Clone, Debug)]
pub(crate) struct HostCommandHandler(pub(crate) CommandHandler, pub(crate) OfHost);

impl Handler for HostCommandHandler {
    async fn run(&self, run: RunContext) -> Outcome {
        let Self(handler, of_host) = self;
        handler.run_within(of_host, run).await
    }
}

impl CommandHandler {
    /// A handler that gives a process 5 s between SIGTERM and SIGKILL. A cancel sets its own time.
    #[must_use]
    pub fn new() -> Self {
        Self { kill_after: KILL_AFTER, prepare: None }
    }

    /// Sets the time between SIGTERM and SIGKILL.
    #[must_use]
    pub fn kill_after(self, kill_after: Duration) -> Self {
        Self { kill_after, ..self }
    }

    /// Sets the function that prepares the commands which were taken over from cron or systemd.
    #[must_use]
    pub fn taken_over(self, prepare: Prepare) -> Self {
        Self { prepare: Some(prepare), ..self }
    }

    async fn try_run(&self, of_host: &OfHost, run: &RunContext) -> Result<Outcome, CommandError> {
        let mut invocation = Invocation::read(run.payload.clone())?;
        let identity =
            invocation.prepare(of_host, |secrets, wanted| secrets::values(secrets, wanted, run)).await?;
        if let Some((prepare, asked)) = self.prepare.zip(invocation.as_taken_over(run)) {
            match on_a_thread(move || prepare(&asked))
                .await
                .map_err(|cause| invocation.cannot_start(&cause))?
            {
                Ok(variables) => invocation.inherited = Some(variables),
                Err(why) => {
                    // The former scheduler may do this work.
                    run.doubt_failure();
                    run.output.line(&why);
                    return Ok(Outcome::failed(why).non_retryable());
                }
            }
        }
        let stdin = invocation.stdin.clone();
        let command = invocation.command(identity.as_ref(), run);
        match process::supervise(command, identity.as_ref(), stdin, run, self.kill_after).await {
            Ok(outcome) => Ok(outcome),
            Err(cause) => Err(invocation.not_started(cause, identity.as_ref()).await),
        }
    }
}

impl Default for CommandHandler {
    fn default() -> Self {
        Self::new()
    }
}

impl Handler for CommandHandler {
    async fn run(&self, run: RunContext) -> Outcome {
        self.run_within(&OfHost::default(), run).await
    }
}

impl CommandHandler {
    async fn run_within(&self, of_host: &OfHost, run: RunContext) -> Outcome {
        match self.try_run(of_host, &run).await {
            Ok(outcome) => outcome,
            Err(error) => {
                let message = error.to_string();
                if error.is_of_the_machine() {
                    run.hold_offers(HOLD_OFFERS_FOR);
                }
                if error.is_of_the_moment() {
                    return Outcome::NotStarted { message };
                }
                run.output.line(&message);
                let failed = Outcome::Failed { exit_code: error.exit_code(), message };
                if error.is_of_the_target() { failed.non_retryable() } else { failed }
            }
        }
    }
}

/// A valid target.
#[derive(Debug)]
struct Invocation {
    program: String,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    /// The variables that take the place of the executor's and the user's.
    inherited: Option<BTreeMap<String, String>>,
    folder: Option<PathBuf>,
    user: Option<String>,
    /// The entry of that user, once it is looked up.
    login: Option<User>,
    stdin: Bytes,
    /// Variables with the names of their secrets.
    secrets: BTreeMap<String, String>,
}

impl Invocation {
    fn read(payload: Bytes) -> Result<Self, CommandError> {
        let target = pb::CommandTarget::decode(payload)?;
        let mut argv = match (target.argv.is_empty(), target.shell.is_empty()) {
            (false, true) => target.argv,
            (true, false) => vec!["/bin/sh".to_owned(), "-c".to_owned(), target.shell],
            (true, true) => return Err(CommandError::NoProgram),
            (false, false) => return Err(CommandError::TwoPrograms),
        };
        refuse_nul("the command", &argv)?;
        for (name, value) in target.environment.iter().chain(&target.secrets) {
            if name.is_empty() || name.contains('=') {
                return Err(CommandError::VariableName { name: name.clone() });
            }
            refuse_nul("the environment", [name, value])?;
        }
        refuse_nul("the working folder", [&target.working_directory])?;
        let arguments = argv.split_off(1);
        let program = argv.remove(0);
        if program.is_empty() {
            return Err(CommandError::NoProgram);
        }
        Ok(Self {
            program,
            arguments,
            environment: target.environment.into_iter().collect(),
            inherited: None,
            folder: Some(target.working_directory).filter(|folder| !folder.is_empty()).map(PathBuf::from),
            user: Some(target.user).filter(|user| !user.is_empty()),
            login: None,
            stdin: target.stdin,
            secrets: target.secrets,
        })
    }

    /// The steps before a start, which a check takes too: the guard of users, the secrets, and the user.
    async fn prepare(
        &mut self,
        of_host: &OfHost,
        read: impl FnOnce(
            Option<&Secrets>,
            BTreeMap<String, String>,
        ) -> Result<BTreeMap<String, String>, secrets::SecretError>,
    ) -> Result<Option<Identity>, CommandError> {
        of_host.users.check(self.user.as_deref())?;
        self.environment.extend(read(of_host.secrets.as_ref(), std::mem::take(&mut self.secrets))?);
        self.look_up_user().await
    }

    /// Looks up the user that the command runs as, and that user's home. `None` stands for the
    /// executor's own user.
    async fn look_up_user(&mut self) -> Result<Option<Identity>, CommandError> {
        let (user, folder) = (self.user.clone(), self.folder.clone());
        if user.is_none() && !folder.as_ref().is_some_and(|folder| folder.starts_with("~")) {
            return Ok(None);
        }
        let look_up = move || {
            let user = user.map(|user| identity::find(&user)).transpose()?;
            let identity = user.clone().map(Identity::of_found).transpose()?.flatten();
            let folder = folder.map(|folder| in_home(folder, identity.as_ref())).transpose()?;
            Ok::<_, IdentityError>((identity, folder, user))
        };
        // The lookup may ask a server.
        let found = on_a_thread(look_up).await.map_err(|cause| self.cannot_start(&cause))?;
        let identity;
        (identity, self.folder, self.login) = found?;
        Ok(identity)
    }

    fn as_taken_over(&self, run: &RunContext) -> Option<TakenOver> {
        self.environment.iter().any(|(name, _)| name == TAKEN_FROM).then(|| TakenOver {
            namespace: run.run.namespace().to_owned(),
            nominal_at: run.nominal_time.0,
            is_unasked: run.attempt == 1 && !run.manual && !run.backfill,
            user: self.user.clone(),
            variables: self.environment.iter().cloned().collect(),
        })
    }

    fn command(&self, identity: Option<&Identity>, run: &RunContext) -> Command {
        let mut command = Command::new(&self.program);
        command.args(&self.arguments);
        clean_environment(&mut command);
        if let Some(identity) = identity {
            identity.assume(&mut command);
        }
        // The executor's own user needs them, too: systemd gives root no HOME.
        if let Some(user) = &self.login {
            command.envs(login_variables(&user.name, &user.dir, &user.shell));
        }
        if let Some(inherited) = &self.inherited {
            command.env_clear().envs(inherited);
        }
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        command.envs(run.variables());
        if let Some(folder) = &self.folder {
            command.current_dir(folder);
        }
        command
    }

    /// The reason why nothing was started. The system's error always sounds as if the program were the cause.
    async fn not_started(&self, cause: std::io::Error, identity: Option<&Identity>) -> CommandError {
        let errno = cause.raw_os_error().map(Errno::from_raw);
        match (errno, &self.user) {
            (Some(Errno::E2BIG), _) => return CommandError::TooLong,
            (Some(Errno::EPERM), Some(user)) => {
                return IdentityError::NotAllowed { user: user.clone() }.into();
            }
            (Some(Errno::EAGAIN), Some(user)) if identity.is_some() => {
                return CommandError::UserIsFull { user: user.clone() };
            }
            _ => {}
        }
        let error = self.cannot_start(&cause);
        if error.is_of_the_machine() {
            return error;
        }
        let (program, folder) = (self.program.clone(), self.folder.clone());
        // Look with the rights of the command: the answer must not tell of files that its user cannot reach.
        let closer = with_rights_of(identity.cloned(), move || look_closer(program, folder, errno));
        closer.await.ok().flatten().unwrap_or(error)
    }

    fn cannot_start(&self, cause: &std::io::Error) -> CommandError {
        let errno = cause.raw_os_error().map(Errno::from_raw);
        CommandError::Start { program: self.program.clone(), why: cause.to_string(), errno }
    }
}

/// Takes the executor's own settings out of the environment: commands must not see its addresses and its token, nor
/// take the trace in which it was started for their own.
pub(crate) fn clean_environment(command: &mut Command) {
    let is_own_setting = |name: &std::ffi::OsStr| {
        name.as_encoded_bytes().starts_with(b"BELFRY_") || name == "TRACEPARENT" || name == "TRACESTATE"
    };
    for (name, _) in std::env::vars_os().filter(|(name, _)| is_own_setting(name)) {
        command.env_remove(name);
    }
}

fn refuse_nul<'a>(
    what: &'static str,
    texts: impl IntoIterator<Item = &'a String>,
) -> Result<(), CommandError> {
    if texts.into_iter().any(|text| text.contains('\0')) { Err(CommandError::Nul { what }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(target: &pb::CommandTarget) -> Result<Invocation, String> {
        Invocation::read(target.encode_to_vec().into()).map_err(|error| error.to_string())
    }

    #[test]
    fn takes_exactly_one_of_argv_and_shell() {
        let argv = pb::CommandTarget { argv: vec!["echo".into(), "a b".into()], ..Default::default() };
        let invocation = read(&argv).unwrap();
        assert_eq!((invocation.program.as_str(), invocation.arguments), ("echo", vec!["a b".to_owned()]));
        let shell = pb::CommandTarget { shell: "echo $X".into(), ..Default::default() };
        let invocation = read(&shell).unwrap();
        assert_eq!(invocation.program, "/bin/sh");
        assert_eq!(invocation.arguments, ["-c", "echo $X"]);
        assert!(read(&pb::CommandTarget::default()).unwrap_err().contains("names no program"));
        let both = pb::CommandTarget { shell: "true".into(), ..argv };
        assert!(read(&both).unwrap_err().contains("names two programs"));
    }

    /// The error of a command whose start fails with `errno`.
    async fn not_started(user: &str, errno: Errno) -> CommandError {
        let target = pb::CommandTarget { shell: "true".into(), user: user.to_owned(), ..Default::default() };
        let invocation = Invocation::read(target.encode_to_vec().into()).unwrap();
        let identity = Identity {
            name: user.to_owned(),
            uid: 4711,
            gid: 4711,
            groups: Vec::new(),
            home: PathBuf::new(),
            shell: PathBuf::new(),
        };
        let cause = std::io::Error::from_raw_os_error(errno as i32);
        invocation.not_started(cause, if user.is_empty() { None } else { Some(&identity) }).await
    }

    #[belfry_limit::test]
    async fn says_that_the_executor_may_not_become_the_user() {
        let words = not_started("postgres", Errno::EPERM).await.to_string();
        assert!(words.starts_with("the executor may not become the user \"postgres\""), "{words}");
    }

    #[belfry_limit::test]
    async fn a_machine_without_room_is_not_a_fault_of_the_target() {
        for errno in [Errno::EAGAIN, Errno::ENOMEM, Errno::EMFILE, Errno::ENFILE] {
            let error = not_started("", errno).await;
            assert!(error.is_of_the_moment() && error.is_of_the_machine(), "{errno}");
        }
        for errno in [Errno::ENOENT, Errno::EACCES, Errno::ENOEXEC, Errno::E2BIG] {
            let error = not_started("", errno).await;
            assert!(!error.is_of_the_moment(), "{errno}");
            assert_eq!(error.is_of_the_target(), errno == Errno::E2BIG, "{errno}");
        }
    }

    #[belfry_limit::test]
    async fn a_user_without_room_holds_up_no_other_runs() {
        let error = not_started("postgres", Errno::EAGAIN).await;
        assert!(error.is_of_the_moment() && !error.is_of_the_machine(), "{error}");
        assert!(not_started("postgres", Errno::EMFILE).await.is_of_the_machine());
    }

    #[belfry_limit::test]
    async fn a_program_that_is_being_replaced_is_tried_again() {
        let error = not_started("", Errno::ETXTBSY).await;
        assert!(error.is_of_the_moment() && !error.is_of_the_machine(), "{error}");
    }

    #[test]
    fn refuses_what_no_process_can_be_given() {
        let nul = pb::CommandTarget { shell: "a\0b".into(), ..Default::default() };
        assert!(read(&nul).unwrap_err().contains("NUL"));
        let environment = [("A=B".to_owned(), String::new())].into();
        let name = pb::CommandTarget { shell: "true".into(), environment, ..Default::default() };
        assert!(read(&name).unwrap_err().contains("\"A=B\""));
        assert!(Invocation::read(Bytes::from_static(b"\xff")).is_err());
    }
}
