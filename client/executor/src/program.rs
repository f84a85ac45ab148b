//! Programs that the executor's host offers by name. The cluster says which of them run and when, and nothing else.

use std::path::{Path, PathBuf};
use std::process::Command;

use belfry_sdk::executor::{Handler, Outcome, RunContext};

use crate::command::{HOLD_OFFERS_FOR, Users, clean_environment, is_without_room, supervise_as};

/// Runs one program: without arguments, with the variables of the run, and with its payload as standard input.
#[derive(Clone, Debug)]
pub struct ProgramHandler {
    program: PathBuf,
    users: Users,
}

impl ProgramHandler {
    /// A handler for this program.
    pub fn new(program: impl Into<PathBuf>) -> Self {
        Self { program: program.into(), users: Users::default() }
    }

    /// Runs the program as one of these users.
    pub(crate) fn of(self, users: Users) -> Self {
        Self { users, ..self }
    }

    /// The program.
    pub fn program(&self) -> &Path {
        &self.program
    }
}

impl Handler for ProgramHandler {
    async fn run(&self, run: RunContext) -> Outcome {
        let mut command = Command::new(&self.program);
        clean_environment(&mut command);
        command.envs(run.variables());
        let outcome = supervise_as(&self.users, command, &run).await;
        outcome.unwrap_or_else(|cause| {
            if is_without_room(&cause) {
                run.hold_offers(HOLD_OFFERS_FOR);
                return Outcome::NotStarted {
                    message: format!("this machine cannot start a process now: {cause}"),
                };
            }
            let message = format!("cannot start {}: {cause}", self.program.display());
            if cause.kind() == std::io::ErrorKind::ExecutableFileBusy {
                return Outcome::NotStarted { message };
            }
            run.output.line(&message);
            Outcome::failed(message)
        })
    }
}
