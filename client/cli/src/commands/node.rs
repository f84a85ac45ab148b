//! `belfry node`: runs a node of a cluster.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use belfry_server::clock::SystemClock;
use belfry_server::config::{Config, ConfigError, LoadOptions, LogFormat as ConfigLogFormat};
use belfry_server::node::{Handover, Listeners, Node, NodeError};
use belfry_server::raft::Fault;
use clap::Args;

use super::{Context, cannot_start, signals};
use crate::exit::{Exit, Failure};
use crate::logs::{self, LogFormat};

#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// Configuration file, in TOML.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// `node.id`: its number in `cluster.members`.
    #[arg(long, value_name = "N")]
    id: Option<u64>,
    /// `node.data`: the folder of its log and its state.
    #[arg(long, value_name = "DIR")]
    data: Option<String>,
    /// `security.insecure`: run without a cluster key, and let every user and host that connects do everything.
    #[arg(long)]
    insecure: bool,
    /// Any other key of the configuration, such as `raft.heartbeat_ms=200`; repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = key_and_value)]
    overrides: Vec<(String, String)>,
    /// Print the effective configuration with the source of each value, and exit.
    #[arg(long)]
    print_config: bool,
}

fn key_and_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) => Ok((key.trim().to_owned(), value.trim().to_owned())),
        None => Err("write it as KEY=VALUE".to_owned()),
    }
}

/// Runs a node until it is told to stop.
pub(crate) fn run(context: &Context, args: NodeArgs) -> Result<(), Failure> {
    let print_config = args.print_config;
    let is_empty = |file: &&PathBuf| file.metadata().is_ok_and(|file| file.is_file() && file.len() == 0);
    if let Some(file) = args.config.as_ref().filter(is_empty) {
        crate::output::warning(&format!("--config {} is empty, so it changes no default", file.display()));
    }
    let (config, provenance) = Config::load(load_options(args)).map_err(config_failure)?;
    if print_config {
        return context.printer.text(&config.render_with_provenance(&provenance));
    }
    let format = match config.log.format {
        ConfigLogFormat::Text => LogFormat::Text,
        ConfigLogFormat::Json => LogFormat::Json,
    };
    logs::detach(format).map_err(|error| cannot_start(&error))?;
    logs::start_with_filter(format, &config.log.level)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|error| cannot_start(&error))?;
    let result = runtime.block_on(serve(config));
    // Do not wait for disk calls that are still under way after a second signal or a fault.
    runtime.shutdown_timeout(Duration::from_secs(1));
    result
}

fn load_options(args: NodeArgs) -> LoadOptions {
    let id = args.id.map(|id| ("node.id".to_owned(), id.to_string()));
    let data = args.data.map(|data| ("node.data".to_owned(), data));
    let insecure = args.insecure.then(|| ("security.insecure".to_owned(), "true".to_owned()));
    let overrides = id.into_iter().chain(data).chain(insecure).chain(args.overrides).collect();
    LoadOptions::from_process(args.config, overrides)
}

/// The failure for an invalid configuration: exit code 2, one line per finding.
fn config_failure(error: ConfigError) -> Failure {
    let text = error.to_string();
    let mut lines = text.lines();
    let mut failure = Failure::usage(lines.next().unwrap_or_default());
    lines.for_each(|line| failure.also(Failure::usage(line)));
    failure
}

async fn serve(config: Config) -> Result<(), Failure> {
    let mut signals = signals()?;
    let failed = |error: &dyn std::fmt::Display| Failure::new(Exit::Failed, error.to_string());
    let listeners = Listeners::bind(&config).await.map_err(|error| failed(&error))?;
    let web = listeners.web_address().map(tracing::field::display);
    let started = Node::start(&config, listeners, Arc::new(SystemClock)).await;
    let node = started.map_err(|error| match error {
        NodeError::Open { .. } | NodeError::Keys(_) => Failure::usage(error.to_string()),
        other => failed(&other),
    })?;
    tracing::info!(
        node = node.replica().node_id().0,
        api = config.listen.api,
        peer = config.listen.peer,
        admin = config.listen.admin,
        web,
        data = config.node.data,
        "node runs"
    );
    let fault = tokio::select! {
        fault = node.fatal() => Some(fault),
        () = signals.next() => None,
    };
    let fault = match fault {
        // Do not exit: the supervisor would start the node again, and it would join again although an
        // operator has removed it.
        Some(Fault::Removed { .. }) if config.joins() => {
            tracing::warn!("this node is waiting to be stopped: it rejoins the cluster at its next start");
            signals.next().await;
            None
        }
        fault => fault,
    };
    if let Some(fault) = fault {
        // Skip hand-over and drain, because the stores are in an unknown state. The exit code tells the
        // supervisor if another start can help.
        let exit = match fault {
            Fault::Storage(_) | Fault::Consensus(_) | Fault::Task(_) | Fault::OlderMember { .. } => {
                Exit::Failed
            }
            Fault::Removed { .. } | Fault::Wiped { .. } | Fault::Reverted { .. } => Exit::NoMember,
        };
        return Err(Failure::new(exit, fault.to_string()));
    }
    tracing::info!("signal: handing over and draining, a second one exits immediately");
    tokio::select! {
        () = node.stop(Handover::Try) => {
            tracing::info!("node has ended");
            Ok(())
        }
        () = signals.next() => Err(Failure::silent(Exit::Interrupted)),
    }
}
