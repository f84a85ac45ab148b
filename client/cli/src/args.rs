//! The command line as a whole: global flags and the tree of commands.
//!
//! - ARGS-1: every flag can be given as `BELFRY_…`; the command line wins. The exception is `schedule set`: a
//!   variable that happens to be in the environment must not change a schedule.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::FalseyValueParser;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use crate::commands::{
    account, apply, archive, audit, backfill, bench, calendar, channel, cluster, completion, dev, executor,
    import, key, kubernetes, login, manual, namespace, node, owner, pool, repair, repairs, report, run,
    schedule, session, simulate, why,
};
use crate::exit::{EXIT_CODES, Failure};
use crate::login::Login;
use crate::output::Format;
use crate::slips;

/// The default node, on this machine.
const LOCAL_NODE: &str = "127.0.0.1:7400";

/// Belfry, a distributed cron: every run starts at most once, and late rather than not at all.
#[derive(Debug, Parser)]
#[command(name = "belfry", version, after_long_help = EXIT_CODES, arg_required_else_help = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: GlobalArgs,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Flags of every command.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct GlobalArgs {
    /// Node to talk to, as host:port or http://host:port; repeatable or comma-separated.
    #[arg(long, global = true, value_name = "URL", value_delimiter = ',', default_value = LOCAL_NODE)]
    pub(crate) endpoint: Vec<String>,
    /// Namespace for names that do not include one; `-` for all.
    #[arg(short = 'N', long, global = true, default_value = "default")]
    pub(crate) namespace: String,
    /// True if the user chose the namespace.
    #[arg(skip)]
    pub(crate) names_namespace: bool,
    /// File with the token of an account. Default: the token in BELFRY_TOKEN, or that of `belfry login`.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// File with the cluster key, which gives full access.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,
    /// Cluster key to trust with a JSON Web Token: its fingerprint, or a file that `belfry key ca` made. Belfry's
    /// own tokens already identify their cluster.
    #[arg(long, global = true, value_name = "FINGERPRINT|FILE")]
    pub(crate) ca: Option<String>,
    /// Time limit for one call, including retries.
    #[arg(long, global = true, value_name = "DURATION", default_value = "10s", value_parser = belfry_timing::parse_duration)]
    pub(crate) timeout: Duration,
    /// Format of the data on stdout.
    #[arg(short, long, global = true, value_name = "FORMAT", value_enum, default_value_t)]
    pub(crate) output: Format,
    /// Disable colours. The variable NO_COLOR does this too.
    #[arg(long, global = true)]
    pub(crate) no_color: bool,
    /// Log more to stderr; repeat for more detail.
    #[arg(short, long, global = true, action = ArgAction::Count)]
    pub(crate) verbose: u8,
}

/// The commands of `belfry`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create, change, inspect and trigger schedules.
    #[command(subcommand)]
    Schedule(schedule::ScheduleCommand),
    /// List, repeat and cancel runs.
    #[command(subcommand)]
    Run(run::RunCommand),
    /// Print the output of a schedule's newest run, or of a named run.
    Logs(run::LogsArgs),
    /// Create or update schedules from YAML or JSON files.
    Apply(apply::ApplyArgs),
    /// Show the changes that an apply would make, with the fires that move. Exits with 1 when there are
    /// differences.
    Diff(apply::DiffArgs),
    /// Write schedules as documents for `belfry apply`.
    Export(apply::ExportArgs),
    /// Inspect the services that declare schedules, and roll their schedules back.
    #[command(subcommand)]
    Owner(owner::OwnerCommand),
    /// Run a schedule for past instants.
    #[command(subcommand)]
    Backfill(backfill::BackfillCommand),
    /// Simulate an outage: the instants that it misses, and the runs that make up for them.
    Simulate(simulate::SimulateArgs),
    /// Manage calendars: holidays, maintenance windows, freezes.
    #[command(subcommand)]
    Calendar(calendar::CalendarCommand),
    /// Manage notification channels: Slack, Teams, PagerDuty, mail, Alertmanager, webhooks.
    #[command(subcommand)]
    Channel(channel::ChannelCommand),
    /// Limit how many runs use a resource at once, or pause all runs for maintenance.
    #[command(subcommand)]
    Pool(pool::PoolCommand),
    /// Manage the limits and shares of namespaces.
    #[command(subcommand)]
    Namespace(namespace::NamespaceCommand),
    /// Let people and programs in: set the permissions of an account, then create its token for the CLI and the dashboard.
    #[command(subcommand)]
    Account(account::AccountCommand),
    /// Save a token for later commands. It is read from the terminal or from stdin.
    Login(login::LoginArgs),
    /// Forget the token of `belfry login`. A token from the dashboard is ended, too.
    Logout,
    /// List and end dashboard sessions and the tokens that they issued.
    #[command(subcommand)]
    Session(session::SessionCommand),
    /// Show your account and its permissions.
    Whoami,
    /// List the changes that people and programs made, newest first.
    Audit(audit::AuditArgs),
    /// Keep ended runs and the audit for years, in files of JSON lines.
    #[command(subcommand)]
    Archive(archive::ArchiveCommand),
    /// List the schedules that did not run as expected. Exits with 1 if there are any.
    Report(report::ReportArgs),
    /// Explain why a run is in its state, or why there is none, and what to do.
    Why(why::WhyArgs),
    /// Run the work that schedules owe, in chain order. Shows its plan first.
    Repair(repair::RepairArgs),
    /// List, follow and stop the repairs that have started.
    #[command(subcommand)]
    Repairs(repairs::RepairsCommand),
    /// Manage the cluster.
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Create and rotate the key that secures a cluster.
    #[command(subcommand)]
    Key(key::KeyCommand),
    /// Turn the jobs of other schedulers into schedules.
    #[command(subcommand)]
    Import(import::ImportCommand),
    /// Execute runs: commands, HTTP requests, containers and Kubernetes Jobs.
    Executor(executor::ExecutorArgs),
    /// Run a node of a cluster.
    Node(node::NodeArgs),
    /// Try Belfry: a cluster in this process, with an executor and a schedule.
    Dev(dev::DevArgs),
    /// Benchmark a cluster with a generated load.
    Bench(bench::BenchArgs),
    /// Write a shell completion script to stdout.
    #[command(after_help = completion::WHERE)]
    Completion(completion::CompletionArgs),
    /// Write the manual pages, one for each command, into a folder.
    #[command(hide = true)]
    Manual(manual::ManualArgs),
    /// Run a step of the Helm chart, in a pod.
    #[command(subcommand, hide = true)]
    Kubernetes(kubernetes::KubernetesCommand),
    /// Print the version and the commit.
    Version,
}

impl Cli {
    /// Reads the arguments that [`command`] parsed.
    pub(crate) fn read(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut cli = Self::from_arg_matches(matches)?;
        let is_given = |flag| matches.value_source(flag) != Some(ValueSource::DefaultValue);
        cli.global.names_namespace = is_given("namespace");
        // Commands that need the login report it if it is damaged.
        if let Ok(Some(login)) = Login::current() {
            if !is_given("endpoint") {
                cli.global.endpoint.clone_from(&login.endpoints);
            }
            if let Some(namespace) = &login.namespace
                && !is_given("namespace")
            {
                cli.global.namespace.clone_from(namespace);
            }
        }
        Ok(cli)
    }
}

/// The command line. Its flags fall back to environment variables (ARGS-1).
pub(crate) fn command() -> clap::Command {
    with_environment(Cli::command())
}

fn with_environment(command: clap::Command) -> clap::Command {
    let command = command.mut_args(with_variable);
    command.mut_subcommands(|sub| match sub.get_name() {
        "set" => sub,
        _other => with_environment(sub),
    })
}

fn with_variable(arg: Arg) -> Arg {
    let Some(long) = arg.get_long().filter(|long| !matches!(*long, "help" | "version")) else { return arg };
    // clap needs names that live as long as the process. The leak is bounded by the number of flags.
    let variable: &'static str = format!("BELFRY_{}", long.replace('-', "_").to_uppercase()).leak();
    let arg = arg.env(variable).hide_env(true);
    match arg.get_action() {
        ArgAction::SetTrue => arg.value_parser(FalseyValueParser::new()),
        _other => arg,
    }
}

/// Reports whether a command line needs nothing but `--reason`.
pub(crate) fn lacks_only_reason(error: &clap::Error) -> bool {
    let Some(ContextValue::Strings(missing)) = error.get(ContextKind::InvalidArg) else { return false };
    error.kind() == ErrorKind::MissingRequiredArgument
        && matches!(&missing[..], [only] if only.starts_with("--reason "))
}

/// Turns an error of the command line into one line (EXIT-1): the finding, the first tip and a pointer to the
/// help.
pub(crate) fn refusal(error: &clap::Error) -> Failure {
    let text = error.render().to_string();
    let mut message = String::new();
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    for line in lines.by_ref().take_while(|line| !line.starts_with("For more")) {
        if let Some(usage) = line.strip_prefix("Usage: ") {
            let is_command = |word: &&str| word.chars().all(|c| c.is_ascii_lowercase() || c == '-');
            let words = usage.split(' ').take_while(|word| is_command(word) && !word.starts_with('-'));
            message.push_str(&format!("; see `{} --help`", words.collect::<Vec<_>>().join(" ")));
            break;
        }
        match line.strip_prefix("tip: ") {
            Some(tip) if !message.contains("; ") => message.push_str(&format!("; {tip}")),
            Some(_) => {}
            None => message.push_str(&format!(" {line}")),
        }
    }
    let message = message.trim_start();
    let message = message.strip_prefix("error: ").unwrap_or(message);
    match (slips::advice(message), message.split_once("; ")) {
        (Some(advice), Some((finding, _))) => Failure::usage(format!("{finding}; {advice}")),
        _other => Failure::usage(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a line without the variables of the person who runs the tests.
    fn parse(line: &str) -> Result<Cli, clap::Error> {
        let words = std::iter::once("belfry").chain(line.split_whitespace());
        Cli::command().try_get_matches_from(words).and_then(|matches| Cli::from_arg_matches(&matches))
    }

    #[test]
    fn the_tree_is_sound() {
        command().debug_assert();
    }

    #[test]
    fn endpoints_are_lists() {
        let cli = parse("schedule list --endpoint a:1,b:1 --endpoint c:1").unwrap();
        assert_eq!(cli.global.endpoint, ["a:1", "b:1", "c:1"]);
        assert_eq!(parse("schedule list").unwrap().global.endpoint, [LOCAL_NODE]);
    }

    #[test]
    fn every_flag_has_a_variable_except_those_of_set() {
        fn check(path: &str, command: &clap::Command) {
            for arg in command.get_arguments().filter(|arg| arg.get_long().is_some()) {
                assert_eq!(arg.get_env().is_some(), !path.ends_with(" set"), "{path} --{}", arg.get_id());
            }
            for sub in command.get_subcommands() {
                check(&format!("{path} {}", sub.get_name()), sub);
            }
        }
        check("belfry", &command());
    }

    #[test]
    fn n_is_a_count_and_capital_n_a_namespace() {
        assert!(parse("schedule next @daily -n 3 -N ops").is_ok());
        assert!(parse("schedule next @daily --every 1h -n 0").is_err());
    }

    #[test]
    fn what_other_tools_call_it_is_understood() {
        assert!(parse("schedule update x --every 1h").is_ok() && parse("schedule run x").is_ok());
        assert!(parse("version").is_ok());
    }

    #[test]
    fn commands_without_a_cluster_offer_no_calendars() {
        let help = parse("schedule next --help").unwrap_err().to_string();
        assert!(help.contains("--exclude-cron") && !help.contains("--freeze-calendar"), "{help}");
    }

    #[test]
    fn a_wrong_command_line_is_one_line() {
        for (line, expected) in [
            (
                "schedule create x --evry 1h",
                "unexpected argument '--evry' found; a similar argument exists: '--every'; see `belfry schedule create --help`",
            ),
            (
                "schedule pause",
                "the following required arguments were not provided: --reason <TEXT> <NAME>...; see `belfry schedule pause --help`",
            ),
            (
                "schedule list -o xml",
                "invalid value 'xml' for '--output <FORMAT>' [possible values: table, wide, json, yaml, name]; a similar value exists: 'yaml'",
            ),
            (
                "dev --nodes 2",
                "invalid value '2' for '--nodes <NODES>': choose 1, 3 or 5: an even number of nodes tolerates no extra failure",
            ),
        ] {
            assert_eq!(refusal(&parse(line).unwrap_err()).to_string(), expected);
        }
    }
}
