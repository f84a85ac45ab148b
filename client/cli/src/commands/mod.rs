//! The commands: each turns its arguments into calls and their answers into output.

pub(crate) mod account;
pub(crate) mod apply;
pub(crate) mod archive;
pub(crate) mod audit;
pub(crate) mod backfill;
pub(crate) mod bench;
pub(crate) mod calendar;
pub(crate) mod channel;
pub(crate) mod cluster;
mod common;
pub(crate) mod completion;
mod consequences;
pub(crate) mod dev;
mod documents;
mod entries;
pub(crate) mod executor;
pub(crate) mod import;
pub(crate) mod key;
pub(crate) mod kubernetes;
mod lists;
pub(crate) mod login;
pub(crate) mod manual;
pub(crate) mod namespace;
pub(crate) mod node;
pub(crate) mod owner;
pub(crate) mod pool;
mod problems;
mod range;
pub(crate) mod repair;
pub(crate) mod repairs;
pub(crate) mod report;
pub(crate) mod run;
#[cfg(test)]
mod samples;
pub(crate) mod schedule;
mod scope;
pub(crate) mod session;
pub(crate) mod simulate;
mod timings;
mod values;
pub(crate) mod watch;
pub(crate) mod why;

use std::future::Future;
use std::pin::Pin;

use belfry_sdk::executor::{Executor, ExecutorBuilder};
use belfry_sdk::{Client, ClientOptions, Credentials, CredentialsError, Signals};

pub(crate) use self::common::reason_from_person;
use crate::args::{Cli, Command, GlobalArgs};
use crate::exit::{Exit, Failure};
use crate::login::Login;
use crate::logs::{self, LogFormat, Usually};
use crate::names::Noun;
use crate::output::Printer;

/// The context in which every command runs.
pub(crate) struct Context {
    pub(crate) global: GlobalArgs,
    pub(crate) printer: Printer,
}

impl Context {
    /// A client of the cluster that the global flags name. It connects with its first call.
    pub(crate) fn client(&self) -> Result<Client, Failure> {
        logs::start(LogFormat::Text, Usually::Warnings, self.global.verbose);
        self.client_of(&self.global.endpoint)
    }

    /// A client of some nodes of that cluster.
    pub(crate) fn client_of<T: Into<String>>(
        &self,
        endpoints: impl IntoIterator<Item = T>,
    ) -> Result<Client, Failure> {
        let options = ClientOptions { timeout: self.global.timeout, ..ClientOptions::new(endpoints) };
        Ok(Client::connect(match self.credentials()? {
            Some(credentials) => options.credentials(credentials),
            None => options,
        })?)
    }

    /// An executor of that cluster.
    pub(crate) fn executor(&self) -> Result<ExecutorBuilder, Failure> {
        Ok(executor_of(&self.global.endpoint, self.credentials()?))
    }

    /// The credentials that the user gave, or else those of the login (CREDENTIAL-1).
    pub(crate) fn credentials(&self) -> Result<Option<Credentials>, Failure> {
        let GlobalArgs { key_file, token_file, endpoint, .. } = &self.global;
        let token = std::env::var("BELFRY_TOKEN").ok().filter(|token: &String| !token.is_empty());
        let of_variable = |token: &str| {
            Credentials::token(token).map_err(|error| Failure::usage(format!("BELFRY_TOKEN: {error}")))
        };
        // A flag goes before a variable: the shell of an administrator must not give its key to an executor.
        let is_flag = |file: &Option<std::path::PathBuf>, variable| {
            file.is_some() && *file != std::env::var_os(variable).map(Into::into)
        };
        let prefers_key = is_flag(key_file, "BELFRY_KEY_FILE") || !is_flag(token_file, "BELFRY_TOKEN_FILE");
        let key_file = if prefers_key { key_file.as_ref() } else { None };
        let given = match (key_file, token_file, token) {
            (Some(file), _, _) => Some(Credentials::key_file(file)),
            (None, Some(file), _) => Some(Credentials::token_file(file)),
            (None, None, Some(token)) => Some(Ok(of_variable(&token)?)),
            (None, None, None) => {
                let login = Login::current()?.filter(|login| login.covers(endpoint));
                login.map(|login| Credentials::token(&login.token))
            }
        };
        let refuse = |error: CredentialsError| Failure::usage(error.to_string());
        let given = match (given.transpose().map_err(refuse)?, &self.global.ca) {
            (Some(given), Some(authority)) => Some(given.trusting(authority).map_err(refuse)?),
            (given, _) => given,
        };
        given.iter().try_for_each(Credentials::check).map_err(refuse)?;
        Ok(given)
    }

    /// `namespaces/{namespace}`.
    pub(crate) fn parent(&self) -> String {
        format!("namespaces/{}", self.global.namespace)
    }

    /// The resource name of a schedule.
    pub(crate) fn schedule(&self, name: &str) -> Result<String, Failure> {
        self.named(Noun::Schedule, name)
    }

    /// The resource name of a run.
    pub(crate) fn run(&self, name: &str) -> Result<String, Failure> {
        self.named(Noun::Run, name)
    }

    /// The resource name for a name that the user typed.
    pub(crate) fn named(&self, noun: Noun, typed: &str) -> Result<String, Failure> {
        noun.resource_name(&self.global.namespace, typed).map_err(Failure::usage)
    }
}

/// An executor that dials these nodes.
pub(crate) fn executor_of(endpoints: &[String], credentials: Option<Credentials>) -> ExecutorBuilder {
    let builder = Executor::builder().endpoints(endpoints.iter().cloned()).all_namespaces();
    match credentials {
        Some(credentials) => builder.credentials(credentials),
        None => builder,
    }
}

/// Carries out a command line.
pub(crate) fn run(cli: Cli) -> Result<(), Failure> {
    let no_color = cli.global.no_color || std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let context = Context { printer: Printer::new(cli.global.output, no_color), global: cli.global };
    match cli.command {
        Command::Schedule(command) => schedule::run(&context, command),
        Command::Run(command) => run::run(&context, command),
        Command::Logs(args) => run::run(&context, run::RunCommand::Logs(args)),
        Command::Apply(args) => apply::run(&context, &args),
        Command::Diff(args) => apply::run_diff(&context, &args),
        Command::Export(args) => apply::run_export(&context, &args),
        Command::Owner(command) => owner::run(&context, command),
        Command::Simulate(args) => simulate::run(&context, &args),
        Command::Calendar(command) => calendar::run(&context, command),
        Command::Channel(command) => channel::run(&context, command),
        Command::Backfill(command) => backfill::run(&context, command),
        Command::Pool(command) => pool::run(&context, command),
        Command::Namespace(command) => namespace::run(&context, command),
        Command::Account(command) => account::run(&context, command),
        Command::Audit(args) => audit::run(&context, &args),
        Command::Archive(command) => archive::run(&context, command),
        Command::Login(args) => login::login(&context, &args),
        Command::Logout => login::logout(&context),
        Command::Session(command) => session::run(&context, command),
        Command::Whoami => login::who_am_i(&context),
        Command::Key(command) => key::run(&context, command),
        Command::Kubernetes(command) => kubernetes::run(&context, command),
        Command::Report(args) => report::run(&context, &args),
        Command::Repair(args) => repair::run(&context, &args),
        Command::Repairs(command) => repairs::run(&context, command),
        Command::Why(args) => why::run(&context, &args),
        Command::Cluster(command) => cluster::run(&context, command),
        Command::Bench(args) => bench::run(&context, &args),
        Command::Import(command) => import::run(&context, command),
        Command::Executor(args) => executor::run(&context, args),
        Command::Node(args) => node::run(&context, args),
        Command::Dev(args) => dev::run(&context, args),
        Command::Completion(args) => completion::run(&context, &args),
        Command::Manual(args) => manual::run(&context, &args),
        Command::Version => {
            let release = crate::text::release(env!("CARGO_PKG_VERSION"), crate::COMMIT);
            context.printer.text(&format!("belfry {release}\n"))
        }
    }
}

/// Runs a conversation with a cluster until it ends or is interrupted.
pub(crate) fn converse(conversation: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    // Boxed, the runtime around it is compiled once, and not for each command.
    drive(Box::pin(conversation))
}

fn drive(conversation: Pin<Box<dyn Future<Output = Result<(), Failure>> + '_>>) -> Result<(), Failure> {
    // One thread is enough for a few calls.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::new(Exit::Failed, format!("cannot start: {error}")))?;
    runtime.block_on(async {
        tokio::select! {
            result = conversation => result,
            // Without a handler for signals the default applies, which ends the process too.
            Ok(()) = tokio::signal::ctrl_c() => Err(Failure::silent(Exit::Interrupted)),
        }
    })
}

/// The signals that tell this process to end. They replace the default handlers.
pub(crate) fn signals() -> Result<Signals, Failure> {
    Signals::listen().and_then(Signals::with_hangup).map_err(|error| cannot_start(&error))
}

/// A failure of the system at start.
pub(crate) fn cannot_start(error: &std::io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("cannot start: {error}"))
}
