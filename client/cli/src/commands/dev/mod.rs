//! `belfry dev`: a whole cluster in one process, to try Belfry with. The parts are the real ones: nodes that
//! replicate over loopback, stores in a folder, an executor that dials in.

mod company;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use belfry_sdk::executor::{Executor, ExecutorError, Summary};
use belfry_sdk::{Client, ClientError, ClientOptions, LOCAL_NODE, pb};
use belfry_server::clock::SystemClock;
use belfry_server::config::{Config, Member};
use belfry_server::node::{Handover, Listeners, Node};
use clap::Args;
use tokio::net::TcpListener;
use tokio::task::JoinError;
use tokio_util::sync::CancellationToken;

use super::executor::{files, init};
use super::{Context, cannot_start, signals};
use crate::exit::{Exit, Failure};
use crate::logs::{self, LogFormat, Usually};
use crate::outlet::Outlet;
use crate::output::Table;
use crate::output::view::RunView;
use crate::text;

const DEMO: &str = "namespaces/default/schedules/hello";

/// Interval between looks for new rows.
const LOOK_PERIOD: Duration = Duration::from_millis(300);

/// Rows per look.
const LOOK_ROWS: i32 = 100;

/// Slots of the executor.
const SLOTS: u32 = 16;

/// Open files beside those of the slots. With them the process has the 1024 that Linux allows by default: the 256 of
/// macOS are few for up to five nodes and their callers.
const FILES_BESIDE: u64 = 896;

#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    /// Nodes of the cluster: 1, 3 or 5.
    #[arg(long, default_value_t = 3, value_parser = number_of_nodes)]
    nodes: u8,
    /// Folder to keep the stores in; the next start carries on from there. Default: below $XDG_DATA_HOME or
    /// ~/.local/share.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Address that the first node listens on for the API; port 0 lets the system choose. Metrics are two
    /// ports above, and the dashboard three, if these are free.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7400")]
    api: SocketAddr,
    /// Serve other users of this machine, and other hosts that reach the --api address: they can run commands here.
    #[arg(long)]
    insecure: bool,
    /// Do not create the schedule `hello`.
    #[arg(long)]
    no_demo: bool,
    /// Start with a small company that has a few troubles to look at. It has stores of its own.
    #[arg(long, conflicts_with = "no_demo")]
    demo: bool,
}

fn number_of_nodes(text: &str) -> Result<u8, String> {
    match text.parse() {
        Ok(nodes @ (1 | 3 | 5)) => Ok(nodes),
        Ok(_) | Err(_) => {
            Err("choose 1, 3 or 5: an even number of nodes tolerates no extra failure".to_owned())
        }
    }
}

/// Runs the cluster until it is told to stop.
pub(crate) fn run(context: &Context, args: DevArgs) -> Result<(), Failure> {
    if init::is_needed() {
        return init::run();
    }
    if !args.api.ip().is_loopback() && !args.insecure {
        return Err(Failure::usage(format!(
            "other hosts can reach {}, and could run commands here: add --insecure to allow that, or run `belfry node` with a cluster key",
            args.api
        )));
    }
    logs::detach(LogFormat::Text).map_err(|error| cannot_start(&error))?;
    match (args.demo, context.global.verbose) {
        // The troubles of the demo are meant, and the dashboard shows them.
        (true, 0) => logs::start_with_filter(LogFormat::Text, "off")?,
        (_, verbosity) => logs::start(LogFormat::Text, Usually::Warnings, verbosity),
    }
    files::make_room(SLOTS, FILES_BESIDE);
    // The output of this command is a log, too: the cluster does not depend on its reader.
    let out = Outlet::open(std::io::stdout(), |lines| format!("[{lines} lines are missing here]\n"));
    let out = out.map_err(|error| cannot_start(&error))?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|error| cannot_start(&error))?;
    let result = runtime.block_on(Box::pin(serve(context, &args, &out)));
    runtime.shutdown_timeout(Duration::from_secs(1));
    out.flush();
    result
}

async fn serve(context: &Context, args: &DevArgs, out: &Outlet) -> Result<(), Failure> {
    let mut signals = signals()?;
    let folder = data_folder(args)?;
    let cluster = DevCluster::start(&folder, args).await?;
    let say = |line: &str| out.write(context.printer.fitted(&format!("{line}\n")));
    // Announce the cluster only once all of its features are in force.
    tokio::select! {
        () = cluster.upgraded() => out.write(context.printer.fitted(&welcome(&cluster, &folder))),
        fault = cluster.fatal() => return Err(failed(&fault)),
        () = signals.next() => {
            cluster.stop().await;
            return Ok(());
        }
    }

    let shutdown = CancellationToken::new();
    let builder = Executor::builder()
        .endpoints(cluster.endpoints.clone())
        .display_name("dev")
        .label("host", "dev")
        .slots(SLOTS);
    let executor = belfry_executor::stock(builder.all_namespaces()).build().map_err(|e| failed(&e))?;
    let mut executing = tokio::spawn(executor.run(shutdown.clone().cancelled_owned()));

    let client = Client::connect(ClientOptions::new(cluster.endpoints.clone()))?;
    let mut is_drained = false;
    let mut shown = Box::pin(show(context, &client, &cluster, args, out));
    let ended = loop {
        tokio::select! {
            result = &mut shown => break result,
            fault = cluster.fatal() => break Err(failed(&fault)),
            result = &mut executing, if !is_drained => match check_drained(result) {
                Ok(()) => {
                    is_drained = true;
                    say(&drained(&program(), &cluster));
                }
                Err(failure) => break Err(failure),
            },
            () = signals.next() => break Ok(()),
        }
    };
    drop(shown);
    say("\ndraining: waiting for running work; press Ctrl-C again to exit now");
    shutdown.cancel();
    tokio::select! {
        () = async {
            if !executing.is_finished() {
                // Ignore the result: the executor logs completions that it could not deliver.
                let _ = executing.await;
            }
            cluster.stop().await;
        } => {}
        () = signals.next() => return Err(Failure::silent(Exit::Interrupted)),
    }
    if ended.is_ok() {
        say("stopped; the next start continues from here");
    }
    ended
}

/// Judges the end of the executor. Only a drain lets the cluster go on without it.
fn check_drained(ended: Result<Result<Summary, ExecutorError>, JoinError>) -> Result<(), Failure> {
    match ended {
        Ok(Ok(summary)) if summary.drain_requested => Ok(()),
        Ok(Ok(_)) => Err(failed(&"the executor exited without being drained")),
        Ok(Err(error)) => Err(failed(&error)),
        Err(error) => Err(failed(&format!("the executor has ended: {error}"))),
    }
}

fn failed(error: &dyn std::fmt::Display) -> Failure {
    Failure::new(Exit::Failed, error.to_string())
}

/// The folder of the stores. Each number of nodes has its own, because it is another cluster.
fn data_folder(args: &DevArgs) -> Result<PathBuf, Failure> {
    let from_home = || std::env::var_os("HOME").map(|home| Path::new(&home).join(".local/share"));
    let base = match &args.data {
        Some(data) => data.clone(),
        None => match std::env::var_os("XDG_DATA_HOME").map(PathBuf::from).or_else(from_home) {
            Some(base) => base.join("belfry/dev"),
            None => return Err(Failure::usage("HOME is not set: name a folder with --data DIR")),
        },
    };
    let folder = base.join(format!("{}{}-nodes", if args.demo { "demo-" } else { "" }, args.nodes));
    std::fs::create_dir_all(&folder).map_err(|error| {
        failed(&format!(
            "cannot create the folder {}: {error}; name another with --data DIR",
            folder.display()
        ))
    })?;
    Ok(folder)
}

struct DevCluster {
    nodes: Vec<Node>,
    endpoints: Vec<String>,
    admin: SocketAddr,
    web: Option<SocketAddr>,
}

impl DevCluster {
    async fn start(folder: &Path, args: &DevArgs) -> Result<Self, Failure> {
        let mut bound = Vec::new();
        for id in 1..=u64::from(args.nodes) {
            let mut config = Config::default();
            config.node.id = id;
            config.node.data = folder.join(format!("node-{id}")).to_string_lossy().into_owned();
            let any = SocketAddr::new(args.api.ip(), 0).to_string();
            config.listen.api = if id == 1 { args.api.to_string() } else { any.clone() };
            config.listen.peer.clone_from(&any);
            config.listen.admin = any;
            config.listen.web = String::new();
            if id == 1 {
                config.listen.admin = free(args.api, ADMIN_ABOVE).await;
                config.listen.web = free(args.api, WEB_ABOVE).await;
            }
            config.security.insecure = args.insecure;
            let listeners = Listeners::bind(&config).await.map_err(|error| {
                failed(&format!("{error} (choose another address with --api, such as 127.0.0.1:0)"))
            })?;
            let addresses = listeners.addresses().map_err(|error| cannot_start(&error))?;
            bound.push((config, listeners, addresses));
        }
        let members: Vec<_> = bound
            .iter()
            .map(|(config, _, [api, peer, _])| Member {
                id: config.node.id,
                api: api.to_string(),
                peer: peer.to_string(),
            })
            .collect();
        let endpoints = members.iter().map(|member| format!("http://{}", member.api)).collect();
        let [_, _, admin] = bound[0].2;
        let web = bound[0].1.web_address();
        let mut nodes = Vec::new();
        for (mut config, listeners, _) in bound {
            config.cluster.name = "dev".to_owned();
            config.cluster.bootstrap = true;
            config.notify.hosts.extend(["localhost", "127.0.0.1", "[::1]"].map(str::to_owned));
            config.web.public_url = web.map(|web| format!("http://{web}")).unwrap_or_default();
            config.cluster.members.clone_from(&members);
            let node = Node::start(&config, listeners, Arc::new(SystemClock)).await;
            nodes.push(node.map_err(|error| failed(&error))?);
        }
        Ok(Self { nodes, endpoints, admin, web })
    }

    /// Waits until every node has all features of this release in force.
    async fn upgraded(&self) {
        futures_util::future::join_all(self.nodes.iter().map(Node::upgraded)).await;
    }

    async fn fatal(&self) -> belfry_server::raft::Fault {
        let (fault, _, _) =
            futures_util::future::select_all(self.nodes.iter().map(|node| Box::pin(node.fatal()))).await;
        fault
    }

    /// Stops all nodes at once: no node remains that could take over leadership.
    async fn stop(self) {
        futures_util::future::join_all(self.nodes.into_iter().map(|node| node.stop(Handover::Skip))).await;
    }
}

/// The distance of the port for metrics from that of the API, and of the port for the dashboard, as the docs say: 7402 and
/// 7403 for 7400.
const ADMIN_ABOVE: u16 = 2;
const WEB_ABOVE: u16 = 3;

/// The address for an API address with a port so far above it. `None` if the system chooses the port.
fn usual(api: SocketAddr, above: u16) -> Option<SocketAddr> {
    let port = api.port().checked_add(above)?;
    if api.port() == 0 { None } else { Some(SocketAddr::new(api.ip(), port)) }
}

/// The usual address if it is free, or one with a port that the system chooses.
async fn free(api: SocketAddr, above: u16) -> String {
    match usual(api, above) {
        Some(usual) if TcpListener::bind(usual).await.is_ok() => usual.to_string(),
        Some(_) | None => SocketAddr::new(api.ip(), 0).to_string(),
    }
}

/// Creates the first schedules and prints suggestions. Without a company, it shows each run as it ends.
async fn show(
    context: &Context,
    client: &Client,
    cluster: &DevCluster,
    args: &DevArgs,
    out: &Outlet,
) -> Result<(), Failure> {
    if args.demo {
        out.write("\nCreating a small company with five problems. This takes some seconds.\n");
        company::make(&cluster.endpoints).await?;
        out.write(context.printer.fitted(&what_to_try(&program(), cluster, args)));
        return std::future::pending().await;
    }
    let mut ended = EndedRuns::default();
    // Skip runs that ended in an earlier session.
    ended.take(list(client).await?);
    if !args.no_demo {
        create_demo(client).await?;
    }
    out.write(context.printer.fitted(&what_to_try(&program(), cluster, args)));
    let mut table = Table::new(RunView::log_headers());
    loop {
        let runs = ended.take(list(client).await?).into_iter().map(RunView::from);
        let rows: Vec<_> = runs.map(|run| run.log_cells(text::now_millis())).collect();
        if !rows.is_empty() {
            out.write(context.printer.fitted(&context.printer.lay_out(&mut table, &rows)));
        }
        tokio::time::sleep(LOOK_PERIOD).await;
    }
}

/// The newest rows. Waits for a leader as long as it takes.
async fn list(client: &Client) -> Result<Vec<pb::Run>, Failure> {
    loop {
        let request = pb::ListRunsRequest {
            parent: "namespaces/-/schedules/-".into(),
            page_size: LOOK_ROWS,
            ..Default::default()
        };
        match client.list_runs(request).await {
            Ok(page) => return Ok(page.runs),
            Err(ClientError::NoLeader(_) | ClientError::Unreachable { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

async fn create_demo(client: &Client) -> Result<(), Failure> {
    let every = prost_types::Duration { seconds: 5, nanos: 0 };
    let shell = "echo \"hello from attempt $BELFRY_ATTEMPT of $BELFRY_RUN\"";
    let schedule = pb::Schedule {
        description: "made by `belfry dev`".into(),
        liveness: Some(pb::Liveness { owes: pb::Owes::Latest.into(), ..Default::default() }),
        timing: Some(pb::Timing {
            include: vec![pb::Rule {
                rule: Some(pb::rule::Rule::Interval(pb::Interval { every: Some(every), phase: None })),
            }],
            time_zone: String::new(),
            ..Default::default()
        }),
        target: Some(pb::Target {
            target: Some(pb::target::Target::Command(pb::CommandTarget {
                shell: shell.into(),
                ..Default::default()
            })),
        }),
        ..Default::default()
    };
    let (parent, schedule_id) = DEMO.split_once("/schedules/").expect("DEMO names a schedule");
    let request = pb::CreateScheduleRequest {
        parent: parent.into(),
        schedule_id: schedule_id.into(),
        schedule: Some(schedule),
        ..Default::default()
    };
    match client.create_schedule(request).await {
        Ok(_) | Err(ClientError::AlreadyExists(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// The greeting, with addresses and folders. Its first line names the endpoint, for scripts.
fn welcome(cluster: &DevCluster, folder: &Path) -> String {
    let nodes = match cluster.nodes.len() {
        1 => "one node".to_owned(),
        several => format!("{several} nodes"),
    };
    let page = cluster.web.map_or_else(String::new, |web| format!("  dashboard  http://{web}\n"));
    format!(
        "belfry on {}: {nodes} and an executor in this process\n{page}  stores     {}\n  metrics    http://{}/metrics\n",
        cluster.endpoints[0],
        folder.display(),
        cluster.admin
    )
}

/// The message after a drain of the executor. The cluster goes on without one.
fn drained(belfry: &str, cluster: &DevCluster) -> String {
    format!(
        "\nthe executor was drained and has exited; the cluster is still up, and runs wait for another executor:\n  {belfry} executor --endpoint {}\n",
        cluster.endpoints[0]
    )
}

/// The path by which this program was called. Under cargo it is not in the PATH.
fn program() -> String {
    std::env::args().next().unwrap_or_else(|| "belfry".to_owned())
}

fn what_to_try(belfry: &str, cluster: &DevCluster, args: &DevArgs) -> String {
    let endpoint = &cluster.endpoints[0];
    let export = format!("export BELFRY_ENDPOINT={endpoint}");
    let create = format!("{belfry} schedule create tick --cron '*/10 * * * * *' --command date");
    let pause = format!("{belfry} schedule pause hello --reason 'seen enough'");
    let export = (endpoint != LOCAL_NODE).then_some(export);
    let first_steps = [
        Some(format!("{belfry} cluster status")),
        Some(create),
        Some(format!("{belfry} schedule trigger tick --wait")),
        Some(format!("{belfry} schedule describe tick")),
        (!args.no_demo).then_some(pause),
    ];
    let steps: Vec<_> = if args.demo {
        company::TOUR.map(|words| format!("{belfry} {words}")).into()
    } else {
        first_steps.into_iter().flatten().collect()
    };
    let lines: String = export.into_iter().chain(steps).map(|line| format!("  {line}\n")).collect();
    let end = if args.demo { "Ctrl-C stops it." } else { "Runs as they end (Ctrl-C stops):" };
    format!("\nIn another terminal:\n{lines}\n{end}\n")
}

/// Finds rows that have ended since the last look.
#[derive(Default)]
struct EndedRuns {
    /// Names that were shown already, oldest first: at most twice the rows of a look.
    said: VecDeque<String>,
}

impl EndedRuns {
    /// Returns the runs that have ended and were not returned before, oldest first. `runs` has the newest first.
    fn take(&mut self, runs: Vec<pb::Run>) -> Vec<pb::Run> {
        let new: Vec<_> = runs
            .into_iter()
            .rev()
            .filter(|run| run.end_time.is_some() && !self.said.contains(&run.name))
            .collect();
        self.said.extend(new.iter().map(|run| run.name.clone()));
        while self.said.len() > 2 * LOOK_ROWS as usize {
            self.said.pop_front();
        }
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_ports_are_those_that_docs_name() {
        let address =
            |api: &str, above| usual(api.parse().unwrap(), above).map(|address| address.to_string());
        assert_eq!(address("127.0.0.1:7400", ADMIN_ABOVE).as_deref(), Some("127.0.0.1:7402"));
        assert_eq!(address("127.0.0.1:7400", WEB_ABOVE).as_deref(), Some("127.0.0.1:7403"));
        assert_eq!((address("127.0.0.1:0", 2), address("127.0.0.1:65535", 2)), (None, None));
    }

    #[belfry_limit::test]
    async fn only_a_drain_lets_the_cluster_go_on_without_its_executor() {
        let said = |ended| check_drained(ended).map_err(|failure| failure.report());
        let mut summary = Summary::default();
        assert!(said(Ok(Ok(summary))).unwrap_err().contains("without being drained"));
        summary.drain_requested = true;
        assert_eq!(said(Ok(Ok(summary))), Ok(()));
        let panicked = ExecutorError::Panicked { message: "the reason".to_owned() };
        assert!(said(Ok(Err(panicked))).unwrap_err().contains("the reason"));
        let task = tokio::spawn(async { panic!("the reason") });
        assert!(said(task.await).unwrap_err().contains("the reason"));
    }

    fn run(name: &str, ended: bool) -> pb::Run {
        let end_time = ended.then_some(prost_types::Timestamp { seconds: 1, nanos: 0 });
        pb::Run { name: name.into(), end_time, ..Default::default() }
    }

    #[test]
    fn each_run_is_said_once_when_it_has_ended() {
        let mut ended = EndedRuns::default();
        let names = |runs: Vec<pb::Run>| runs.into_iter().map(|run| run.name).collect::<Vec<_>>();
        assert_eq!(names(ended.take(vec![run("b", true), run("a", true)])), ["a", "b"]);
        assert_eq!(names(ended.take(vec![run("c", false), run("b", true), run("a", true)])), [""; 0]);
        assert_eq!(names(ended.take(vec![run("c", true), run("b", true)])), ["c"]);
    }
}
