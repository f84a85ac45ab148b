//! `belfry executor` without a subcommand: executes runs until it is told to stop. These are commands and
//! HTTP requests, with `--container` also containers, or with `--jobs` Jobs of Kubernetes.
//!
//! The first SIGTERM or SIGINT drains: no run begins, and running ones get the grace period. The second
//! signal ends the process at once. After `belfry executor drain` the process ends with its last run and with
//! exit code 0, so a supervisor may start it again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use belfry_executor::{
    COMMAND, CONTAINER, ClusterAccess, CommandHandler, ContainerHandler, CronJobHandler, HTTP, HttpHandler,
    JobHandler, Offer, OutputFolder, ProgramHandler, Secrets, SignedHandler,
};
use belfry_schedule::container::WITH_OPTIONS;
use belfry_sdk::executor::{Executor, ExecutorBuilder, ExecutorError, Summary};
use belfry_timing::parse_duration;
use clap::{Args, ValueEnum};
use nix::unistd::Uid;
use tonic::Code;

use super::containers::ContainerArgs;
use super::metrics::{self, ExecutorMetrics};
use super::outputs::OutputArgs;
use super::{files, init};
use crate::commands::{Context, cannot_start};
use crate::exit::{Exit, Failure};
use crate::logs::{self, LogFormat, Usually};

#[derive(Debug, Args)]
pub(super) struct ServeArgs {
    /// Pool whose runs it takes.
    #[arg(long, default_value = "default")]
    pool: String,
    /// Number of runs that it takes at once.
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=65_536))]
    slots: u32,
    /// Number of its slots that one handler, such as `command` or `http`, may use at once.
    #[arg(long, value_name = "HANDLER=N", value_parser = handler_slots)]
    handler_slots: Vec<(String, u32)>,
    /// A label, by which schedules choose their executors. Repeatable. The label `host` is its --name by default, or else the
    /// name of the host.
    #[arg(long, value_name = "KEY=VALUE", value_parser = label)]
    label: Vec<(String, String)>,
    /// Fixed name, under which it joins the rosters of --each-executor. Default: host and process.
    #[arg(long)]
    name: Option<String>,
    /// Time that runs get to finish after a stop signal. Default: 30s, or 5s with --jobs, because Kubernetes Jobs
    /// continue without the executor.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    grace: Option<Duration>,
    /// Run Kubernetes Jobs instead of commands and plain HTTP requests: the runs of schedules with the handler `job`,
    /// and of the CronJobs that it adopts.
    #[arg(long)]
    jobs: bool,
    /// Take the runs of this namespace, and create their Jobs only in the Kubernetes namespace with the same name,
    /// or in KUBE_NS. Repeatable.
    #[arg(long, value_name = "NAMESPACE[=KUBE_NS]", value_parser = pair, requires = "jobs")]
    #[arg(conflicts_with_all = ["kube_namespace", "allow_namespace"])]
    pair_namespace: Vec<(String, String)>,
    /// A Kubernetes namespace in which schedules of any namespace may create Jobs. Repeatable. Without it and
    /// --pair-namespace: that of its own pod.
    #[arg(long, value_name = "NS", requires = "jobs")]
    kube_namespace: Vec<String>,
    /// Maximum time that a Job may be blocked from starting its first container. Then the Job is deleted, and its
    /// run is retried. Default: 10m.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "jobs")]
    start_timeout: Option<Duration>,
    /// Outside Kubernetes: use the API server of this file's current context.
    #[arg(long, value_name = "FILE", requires = "jobs", conflicts_with = "kube_server")]
    kubeconfig: Option<PathBuf>,
    /// Outside Kubernetes: the address of an API server that asks for no credentials, as `kubectl proxy`
    /// prints it.
    #[arg(long, value_name = "URL", requires = "jobs")]
    kube_server: Option<String>,
    /// Offer a handler that runs this program of the host, with the payload as its input. Then commands and HTTP
    /// requests need --offer. Repeatable.
    #[arg(long, value_name = "HANDLER=PATH", value_parser = program, conflicts_with = "jobs")]
    program: Vec<(String, PathBuf)>,
    /// Offer only these handlers, in addition to those of --program and --container.
    #[arg(long, value_name = "HANDLER", value_enum, value_delimiter = ',', conflicts_with = "jobs")]
    offer: Vec<Stock>,
    /// Take only runs of this namespace. Repeatable.
    #[arg(long, value_name = "NAMESPACE")]
    allow_namespace: Vec<String>,
    /// Run commands, programs and containers only as these users of the host: `shop,backup`. Repeatable.
    #[arg(long, value_name = "USER", value_delimiter = ',', value_parser = user, conflicts_with = "jobs")]
    allow_user: Vec<String>,
    /// Folder with the secrets that schedules name: the file NAMESPACE/SECRET has the value. Beside commands it needs one --allow-namespace.
    #[arg(long, value_name = "DIR", conflicts_with = "jobs")]
    secrets: Option<PathBuf>,
    /// Offer signed HTTP requests, with the keys in this folder: the file NAMESPACE/KEY has one whsec_ key per line.
    #[arg(long, value_name = "DIR")]
    signing_keys: Option<PathBuf>,
    #[command(flatten)]
    containers: ContainerArgs,
    #[command(flatten)]
    outputs: OutputArgs,
    /// Serve probes and metrics on this address: /healthz, /readyz and /metrics.
    #[arg(long, value_name = "ADDRESS:PORT", value_parser = address)]
    metrics: Option<SocketAddr>,
    /// Format of log lines.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    log_format: LogFormat,
}

/// The stock handlers that need nothing but this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Stock {
    /// Commands.
    Command,
    /// HTTP requests.
    Http,
}

/// The limits of a Hello, in which a cron host has a further label.
const LABELS_MAX: usize = 64;
const LABEL_BYTES_MAX: usize = 128;

/// The default of `--grace`: long enough for most runs that have begun.
const GRACE: Duration = Duration::from_secs(30);
/// The default of `--grace` with `--jobs`. Jobs go on without the executor, so only those that are about to
/// end need it.
const GRACE_OF_JOBS: Duration = Duration::from_secs(5);

fn label(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) => Ok((key.to_owned(), value.to_owned())),
        None => Err("write KEY=VALUE".to_owned()),
    }
}

fn user(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("name the users, as in shop,backup".to_owned()),
        user => Ok(user.to_owned()),
    }
}

fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=').unwrap_or((text, text)) {
        ("", _) | (_, "") => Err("write NAMESPACE or NAMESPACE=KUBE_NS".to_owned()),
        (namespace, paired) => Ok((namespace.to_owned(), paired.to_owned())),
    }
}

fn program(text: &str) -> Result<(String, PathBuf), String> {
    let (handler, path) = text.split_once('=').ok_or("write HANDLER=PATH")?;
    let path = PathBuf::from(path);
    match std::fs::metadata(&path) {
        _ if !path.is_absolute() => {
            Err("give the program's absolute path, as in nightly=/opt/nightly.sh".to_owned())
        }
        Err(cause) => Err(format!("{} cannot be run: {cause}", path.display())),
        Ok(file) if !file.is_file() || file.permissions().mode() & 0o111 == 0 => {
            Err(format!("{} is not executable: check its permissions", path.display()))
        }
        Ok(_program) => Ok((handler.to_owned(), path)),
    }
}

fn address(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| "write an IP address and a port, as in 127.0.0.1:7404".to_owned())
}

fn handler_slots(text: &str) -> Result<(String, u32), String> {
    let (handler, slots) = text.split_once('=').ok_or("write HANDLER=N")?;
    let slots = slots.parse().map_err(|_| format!("{slots:?} is not a number of slots"))?;
    Ok((handler.to_owned(), slots))
}

pub(super) fn run(context: &Context, args: ServeArgs) -> Result<(), Failure> {
    // Commands run as the same user, and must not read the token out of this process.
    #[cfg(target_os = "linux")]
    let hidden = nix::sys::prctl::set_dumpable(false);
    if init::is_needed() {
        return init::run();
    }
    logs::detach(args.log_format).map_err(|error| cannot_start(&error))?;
    logs::start(args.log_format, Usually::Progress, context.global.verbose);
    #[cfg(target_os = "linux")]
    if let Err(error) = hidden {
        tracing::warn!(%error, "other processes of this user can read the memory of the executor");
    }
    files::make_room(args.slots, files::FILES_BESIDE);
    let jobs = if args.jobs { Some(job_handler(&args)?) } else { None };
    let containers = args.containers.handler()?;
    let has_secrets = |name: &str| args.secrets.is_some() && matches!(name, COMMAND | HTTP);
    let limit = |builder: ExecutorBuilder, (name, slots): &(String, u32)| {
        let builder = builder.handler_slots(name, *slots);
        // Runs with secrets and containers with options have a handler of their own.
        match name.as_str() {
            CONTAINER if containers.is_some() => builder.handler_slots(WITH_OPTIONS, *slots),
            name if has_secrets(name) => builder.handler_slots(format!("{name}+secrets"), *slots),
            _ => builder,
        }
    };
    let builder = args.handler_slots.iter().fold(describe(context.executor()?, &args), limit);
    let outputs = args.outputs.open()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|error| cannot_start(&error))?;
    let client = args.jobs.then(|| runtime.block_on(async { context.client() })).transpose()?;
    let cron_jobs = jobs.clone().zip(client.clone());
    let cron_jobs = cron_jobs.map(|(jobs, client)| CronJobHandler::new(jobs, &served(&args), client));
    let offer = offer(&args, jobs.clone(), containers.clone(), outputs.clone())?;
    let offer = Offer { cron_jobs: cron_jobs.clone(), ..offer };
    let as_root = offer.work_as_root().join(", ");
    let port = args.metrics.map(metrics::listen).transpose()?;
    let metrics =
        port.map(|port| (port, Arc::new(ExecutorMetrics::new(&offer.handlers(), args.slots, outputs))));
    let builder = match &metrics {
        Some((_, metrics)) => builder.observer(metrics.clone()),
        None => builder,
    };
    let executor = offer.to(builder).build().map_err(|error| Failure::usage(error.to_string()))?;
    let result = runtime.block_on(async {
        if let Some((port, metrics)) = metrics {
            metrics::serve(port, metrics).map_err(|error| cannot_start(&error))?;
        }
        if let Some(containers) = &containers {
            look_for_engine(containers).await?;
        }
        if Uid::effective().is_root() && !as_root.is_empty() {
            tracing::warn!(
                "runs as root: schedules may run {as_root} as root; --allow-user limits them to other users"
            );
        }
        let (Some(handler), Some(cron_jobs), Some(client)) = (jobs, cron_jobs, client) else {
            return serve(executor, &args).await;
        };
        let id = executor.id().to_owned();
        let describe = || {
            // The credentials were good at the start.
            describe(context.executor().unwrap_or_default(), &args)
        };
        tokio::select! {
            ended = serve(executor, &args) => ended,
            never = handler.take_up(&id, &client, describe, || connected(context)) => match never {},
            never = cron_jobs.adopt(&args.pool, belfry_import::translate_adopted) => match never {},
        }
    });
    // Do not wait for threads that are still busy after the grace period.
    runtime.shutdown_background();
    if let Some(containers) = containers {
        containers.wait_until_removed();
    }
    result
}

/// The handlers that the flags ask for, with the guards of this host.
fn offer(
    args: &ServeArgs,
    jobs: Option<JobHandler>,
    containers: Option<ContainerHandler>,
    outputs: Option<OutputFolder>,
) -> Result<Offer, Failure> {
    let has = |stock| match args.offer.as_slice() {
        [] => jobs.is_none() && args.program.is_empty(),
        offered => offered.contains(&stock),
    };
    let secrets = args.secrets.as_ref().map(|folder| {
        let refuse =
            |cause| Failure::usage(format!("--secrets {} cannot be read: {cause}", folder.display()));
        Secrets::new(folder).map_err(refuse)
    });
    let offer = Offer {
        commands: has(Stock::Command).then(|| CommandHandler::new().taken_over(belfry_import::prepare_run)),
        http: has(Stock::Http).then(HttpHandler::new),
        signed: signed_handler(args)?,
        containers,
        jobs,
        cron_jobs: None,
        programs: args.program.iter().map(|(name, path)| (name.clone(), ProgramHandler::new(path))).collect(),
        users: args.allow_user.clone(),
        secrets: secrets.transpose()?,
        namespaces: served(args),
        outputs,
    };
    let readers = offer.work_near_foreign_secrets().join(" and ");
    if !readers.is_empty() {
        let fix = match offer.foreign_secrets().first() {
            Some(folder) if offer.namespaces.len() == 1 => {
                format!("take {} away from this executor", folder.display())
            }
            Some(_) | None => {
                "give exactly one --allow-namespace, and only the files of that namespace".to_owned()
            }
        };
        return Err(Failure::usage(format!(
            "{readers} could read the secrets or signing keys of other namespaces: offer only requests (--offer http), or {fix}"
        )));
    }
    Ok(offer)
}

fn signed_handler(args: &ServeArgs) -> Result<Option<SignedHandler>, Failure> {
    let Some(folder) = &args.signing_keys else { return Ok(None) };
    let handler = SignedHandler::new(folder).map_err(|cause| {
        Failure::usage(format!(
            "--signing-keys {} must be a folder with files NAMESPACE/KEY: {cause}",
            folder.display()
        ))
    })?;
    if let Some(secrets) = &args.secrets
        && secrets.canonicalize().ok() == folder.canonicalize().ok()
    {
        return Err(Failure::usage(
            "--signing-keys and --secrets need different folders: a schedule can send a secret to any address",
        ));
    }
    Ok(Some(handler))
}

/// The namespaces whose runs the executor takes. Empty: all of them.
fn served(args: &ServeArgs) -> Vec<String> {
    args.pair_namespace.iter().map(|(namespace, _)| namespace).chain(&args.allow_namespace).cloned().collect()
}

/// The executor as its flags describe it, still without handlers.
fn describe(builder: ExecutorBuilder, args: &ServeArgs) -> ExecutorBuilder {
    let builder = builder.pool(&args.pool).slots(args.slots).grace(args.grace.unwrap_or(if args.jobs {
        GRACE_OF_JOBS
    } else {
        GRACE
    }));
    let builder = match &args.name {
        Some(name) => builder.display_name(name),
        None => builder,
    };
    let builder = host_label(args).into_iter().fold(builder, |builder, host| builder.label("host", host));
    let builder = args.label.iter().fold(builder, |builder, (key, value)| builder.label(key, value));
    belfry_import::machine_label(&args.label)
        .into_iter()
        .fold(builder, |builder, (key, value)| builder.label(key, value))
}

/// The default of the label `host`. An executor whose Hello has no room for it goes without.
fn host_label(args: &ServeArgs) -> Option<String> {
    if args.label.iter().any(|(key, _)| key == "host") {
        return None;
    }
    let host = args.name.clone().or_else(|| nix::unistd::gethostname().ok()?.into_string().ok())?;
    (host.len() <= LABEL_BYTES_MAX && !host.contains(char::is_control) && args.label.len() < LABELS_MAX - 1)
        .then_some(host)
}

fn job_handler(args: &ServeArgs) -> Result<JobHandler, Failure> {
    let access = match (&args.kube_server, &args.kubeconfig) {
        (Some(address), _) => ClusterAccess::Address(address.clone()),
        (None, Some(file)) => ClusterAccess::Kubeconfig(file.clone()),
        (None, None) => ClusterAccess::Pod,
    };
    let pairs = BTreeMap::from_iter(args.pair_namespace.iter().cloned());
    if let Some((namespace, _)) =
        args.pair_namespace.iter().find(|(namespace, paired)| pairs[namespace] != *paired)
    {
        return Err(Failure::usage(format!(
            "--pair-namespace names {namespace} twice: give it one Kubernetes namespace"
        )));
    }
    let handler = if pairs.is_empty() {
        JobHandler::new(&access, args.kube_namespace.clone())
    } else {
        JobHandler::paired(&access, pairs)
    };
    let handler = handler.map_err(|error| Failure::usage(error.to_string()))?;
    tracing::info!(namespaces = ?handler.namespaces(), "creates Kubernetes Jobs");
    for risk in handler.risks(&served(args)) {
        tracing::warn!("{risk}");
    }
    Ok(handler.start_timeout(args.start_timeout.unwrap_or(JobHandler::START_TIMEOUT)))
}

/// The ids of the connected executors, or `None` if the leader does not answer.
async fn connected(context: &Context) -> Option<BTreeSet<String>> {
    match super::connected(context).await {
        // The name of its account stands before the id that an executor has drawn.
        Ok(executors) => {
            let drawn = |id: String| id.rsplit('/').next().unwrap_or_default().to_owned();
            Some(executors.into_iter().map(|executor| drawn(executor.executor_id)).collect())
        }
        Err(failure) => {
            tracing::debug!(?failure, "it is not known which executors are connected");
            None
        }
    }
}

/// Fails at the start if the container engine is not installed. Its daemon may start later than the executor,
/// so a missing daemon is only a warning.
async fn look_for_engine(containers: &ContainerHandler) -> Result<(), Failure> {
    match containers.check().await {
        Err(error) if error.is_of_the_installation() => Err(Failure::usage(error.to_string())),
        Err(error) => {
            tracing::warn!(%error, "runs with an image wait");
            Ok(())
        }
        Ok(()) => {
            if let Some(warning) = containers.cpus_warning().await {
                tracing::warn!("{warning}");
            }
            Ok(())
        }
    }
}

async fn serve(executor: Executor, args: &ServeArgs) -> Result<(), Failure> {
    tracing::info!(executor_id = executor.id(), pool = args.pool, slots = args.slots, "executor starts");
    match executor.run_until(crate::commands::signals()?).await {
        Ok(summary) => ended(&summary),
        Err(ExecutorError::Interrupted) => Err(Failure::silent(Exit::Interrupted)),
        Err(error) => {
            let is_of_access = |code| matches!(code, Code::Unauthenticated | Code::PermissionDenied);
            let exit = match &error {
                ExecutorError::Refused { status, .. } if is_of_access(status.code()) => Exit::Auth,
                _other => Exit::Failed,
            };
            Err(Failure::new(exit, error.to_string()))
        }
    }
}

fn ended(summary: &Summary) -> Result<(), Failure> {
    tracing::info!(
        started = summary.started,
        succeeded = summary.succeeded,
        failed = summary.failed,
        timed_out = summary.timed_out,
        cancelled = summary.cancelled,
        drain_requested = summary.drain_requested,
        left = summary.left,
        undelivered = summary.undelivered,
        "executor has ended"
    );
    match summary.undelivered {
        0 => Ok(()),
        count => Err(Failure::new(
            Exit::Failed,
            format!(
                "the cluster did not receive the results of {count} run(s): they become UNKNOWN, see `belfry run list --state unknown`"
            ),
        )),
    }
}
