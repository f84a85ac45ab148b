//! A cluster of real processes.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use belfry_sdk::pb::cluster_service_client::ClusterServiceClient;
use belfry_sdk::{Client, ClientOptions, pb};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, Command};

use crate::binary;
use crate::netns::Network;
use crate::port::Port;
use crate::proxy::{Link, Proxy};
use crate::secured::{self, Key};

/// Longest wait for any event. It is generous, because machines are busy. No test takes that long.
pub const PATIENCE: Duration = Duration::from_secs(120);
/// Limit of one call with its retries. It is below [`PATIENCE`], so that a command can still print its error.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Ports in a network namespace: the defaults of a node, because no other process needs them there.
const PORTS_OF_A_NAMESPACE: [u16; 3] = [7400, 7401, 7402];

/// The settings of a cluster.
#[derive(Default)]
pub struct Setup {
    size: u64,
    config: String,
    network: Option<Network>,
    link: Option<Link>,
    secured: bool,
    belfry: Option<PathBuf>,
    environment: BTreeMap<u64, Vec<(OsString, OsString)>>,
}

/// Nodes and executors, ended when dropped.
pub struct Cluster {
    // Drop the processes first, because they use the other fields.
    nodes: BTreeMap<u64, Child>,
    executors: BTreeMap<String, Child>,
    proxies: BTreeMap<u64, Proxy>,
    /// The address at which other nodes reach a node, if it is not the one that it listens on.
    detours: BTreeMap<u64, SocketAddr>,
    network: Option<Network>,
    key: Option<Key>,
    /// True if clients and executors show the key.
    is_key_shown: bool,
    folder: TempDir,
    belfry: PathBuf,
    addresses: BTreeMap<u64, Addresses>,
    /// The ports of all nodes on loopback. They stay reserved while a node is down, and after its removal.
    ports: Vec<Port>,
    environment: BTreeMap<u64, Vec<(OsString, OsString)>>,
}

#[derive(Clone, Copy)]
struct Addresses {
    api: SocketAddr,
    peer: SocketAddr,
    admin: SocketAddr,
}

impl Setup {
    /// Nodes `1..=size` on loopback.
    pub fn new(size: u64) -> Self {
        Self { size, ..Self::default() }
    }

    /// Adds to every configuration file.
    pub fn config(mut self, extra: &str) -> Self {
        self.config.push_str(extra);
        self
    }

    /// Puts each node and executor into a namespace of this network: `node-1`, `executor-NAME`. Other hosts reach
    /// such nodes, so they have a cluster key.
    pub fn network(self, network: Network) -> Self {
        Self { network: Some(network), ..self }.secured()
    }

    /// Gives the nodes a cluster key, which clients and executors show.
    pub fn secured(self) -> Self {
        Self { secured: true, ..self }
    }

    /// Sends the traffic between nodes through a proxy that delays it.
    pub fn link(mut self, link: Link) -> Self {
        self.link = Some(link);
        self
    }

    /// Uses another `belfry` than that of this build.
    pub fn belfry(mut self, belfry: PathBuf) -> Self {
        self.belfry = Some(belfry);
        self
    }

    /// Sets a variable of a node's environment.
    pub fn environment(mut self, node: u64, name: &str, value: impl Into<OsString>) -> Self {
        self.environment.entry(node).or_default().push((name.into(), value.into()));
        self
    }

    /// Starts all nodes and waits until one of them leads.
    pub async fn start(self) -> anyhow::Result<Cluster> {
        let Self { size, config, mut network, link, secured, belfry, environment } = self;
        let mut addresses = BTreeMap::new();
        let mut ports = Vec::new();
        for id in 1..=size {
            let of_node = match &mut network {
                Some(network) => Addresses::in_namespace(network.join(&place(id))?),
                None => Addresses::on_loopback(&mut ports)?,
            };
            addresses.insert(id, of_node);
        }
        let mut proxies = BTreeMap::new();
        if let Some(link) = link {
            ensure!(network.is_none(), "the proxies are on loopback");
            for (id, of_node) in &addresses {
                proxies.insert(*id, Proxy::start(of_node.peer, link).await?);
            }
        }
        let folder = TempDir::with_prefix("belfry-test-")?;
        let mut cluster = Cluster {
            nodes: BTreeMap::new(),
            executors: BTreeMap::new(),
            proxies,
            detours: BTreeMap::new(),
            network,
            is_key_shown: secured,
            key: secured.then(|| Key::new(folder.path())).transpose()?,
            folder,
            belfry: belfry.map_or_else(binary::belfry, Ok)?,
            addresses,
            ports,
            environment,
        };
        for id in 1..=size {
            cluster.write_config(id, true, &config)?;
            cluster.start_node(id)?;
        }
        cluster.wait_for_leader().await?;
        Ok(cluster)
    }
}

/// The place of a node in a network.
pub fn place(node: u64) -> String {
    format!("node-{node}")
}

impl Cluster {
    /// Starts nodes `1..=size` and waits until one of them leads. `extra` is added to every configuration
    /// file.
    pub async fn start(size: u64, extra: &str) -> anyhow::Result<Self> {
        Setup::new(size).config(extra).start().await
    }

    /// Gives a further node its ports and its configuration, which knows all nodes so far and may not
    /// bootstrap.
    pub fn prepare_node(&mut self, id: u64, extra: &str) -> anyhow::Result<()> {
        let addresses = match &mut self.network {
            Some(network) => Addresses::in_namespace(network.join(&place(id))?),
            None => Addresses::on_loopback(&mut self.ports)?,
        };
        self.addresses.insert(id, addresses);
        self.write_config(id, false, extra)
    }

    /// Lets the other nodes reach a node by another address, from the next start of each on: through a slow
    /// link.
    pub fn detour(&mut self, id: u64, through: SocketAddr, extra: &str) -> anyhow::Result<()> {
        self.detours.insert(id, through);
        self.addresses.keys().try_for_each(|node| self.write_config(*node, true, extra))
    }

    /// Forgets a removed node: later configurations and calls leave it out.
    pub fn forget_node(&mut self, id: u64) {
        self.nodes.remove(&id);
        self.addresses.remove(&id);
    }

    /// Folder of everything: configuration, data, logs, journals.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The network of a cluster that was started on one.
    pub fn network(&self) -> &Network {
        self.network.as_ref().expect("this cluster was started on a network")
    }

    /// The proxy in front of a node's peer port. The cluster must have one.
    pub fn proxy(&self, id: u64) -> &Proxy {
        &self.proxies[&id]
    }

    /// Gives the nodes a key, from the next start of each on. While they are migrating they also take callers that do
    /// not show it.
    pub fn secure(&mut self, is_migrating: bool) -> anyhow::Result<()> {
        let key = self.key.take().map_or_else(|| Key::new(self.folder.path()), Ok)?;
        self.key = Some(key.migrating(is_migrating));
        Ok(())
    }

    /// Has the clients and executors that are made from now on show the key.
    pub fn show_key(&mut self) {
        self.is_key_shown = true;
    }

    /// The cluster key. The cluster must have one.
    pub fn key(&self) -> &Key {
        self.key.as_ref().expect("this cluster was started with a key")
    }

    /// The key, if clients and executors show it.
    pub fn shown_key(&self) -> Option<&Key> {
        if self.is_key_shown { self.key.as_ref() } else { None }
    }

    /// Addresses of the client APIs.
    pub fn endpoints(&self) -> Vec<String> {
        self.addresses.keys().map(|id| self.endpoint(*id)).collect()
    }

    /// Address of one node's client API.
    pub fn endpoint(&self, id: u64) -> String {
        let scheme = if self.shown_key().is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.addresses[&id].api)
    }

    /// Address of one node's admin HTTP.
    pub fn admin(&self, id: u64) -> String {
        self.addresses[&id].admin.to_string()
    }

    /// A client of all nodes, whose calls outlast a busy machine.
    pub fn client(&self) -> anyhow::Result<Client> {
        let mut options = self.options(self.endpoints())?;
        options.timeout = CALL_TIMEOUT;
        Ok(Client::connect(options)?)
    }

    /// A client of all nodes with the SDK's default limits, as a service has them.
    pub fn default_client(&self) -> anyhow::Result<Client> {
        Ok(Client::connect(self.options(self.endpoints())?)?)
    }

    /// The options of a client of some nodes.
    pub fn options(&self, endpoints: impl IntoIterator<Item = String>) -> anyhow::Result<ClientOptions> {
        let options = ClientOptions::new(endpoints);
        match self.shown_key() {
            Some(key) => key.show(options),
            None => Ok(options),
        }
    }

    /// host:port of one node's service for other nodes.
    pub fn peer(&self, id: u64) -> String {
        self.addresses[&id].peer.to_string()
    }

    /// A metric without labels. `None` if the node does not answer, or has no metric of this name.
    pub async fn metric(&self, id: u64, name: &str) -> Option<f64> {
        let mut stream = tokio::net::TcpStream::connect(self.admin(id)).await.ok()?;
        stream.write_all(b"GET /metrics HTTP/1.1\r\nhost: node\r\nconnection: close\r\n\r\n").await.ok()?;
        let mut text = String::new();
        stream.read_to_string(&mut text).await.ok()?;
        let line = text.lines().find(|line| line.split(' ').next() == Some(name))?;
        line.split(' ').nth(1)?.parse().ok()
    }

    /// The data folder of a node.
    pub fn data(&self, id: u64) -> PathBuf {
        self.folder.path().join(format!("data-{id}"))
    }

    /// Runs the command line against these nodes and waits for its end.
    pub async fn cli(&self, nodes: &[u64], arguments: &[&str]) -> anyhow::Result<Ended> {
        let endpoints: Vec<_> = nodes.iter().map(|id| self.endpoint(*id)).collect();
        let output = Command::new(&self.belfry)
            .args(arguments)
            .env("BELFRY_ENDPOINT", endpoints.join(","))
            .env("BELFRY_TIMEOUT", format!("{}s", CALL_TIMEOUT.as_secs()))
            .envs(self.shown_key().into_iter().flat_map(Key::environment))
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .output();
        let output = tokio::time::timeout(PATIENCE, output).await.context("the command does not end")??;
        Ok(Ended {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }

    /// Waits until the log of a node contains a text.
    pub async fn wait_for_log(&self, id: u64, text: &str) -> anyhow::Result<()> {
        let path = self.folder.path().join(format!("node-{id}.log"));
        let start = Instant::now();
        while start.elapsed() < PATIENCE {
            if std::fs::read_to_string(&path).unwrap_or_default().contains(text) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        bail!("node {id} never said {text:?}\n{}", self.logs())
    }

    /// The address of a node's dashboard. Its configuration must have one.
    pub async fn web(&self, id: u64) -> anyhow::Result<SocketAddr> {
        self.wait_for_log(id, "node runs").await?;
        let log = self.log(id)?;
        let (_, rest) = log.rsplit_once(" web=").context("the node names no address of its dashboard")?;
        let address = rest.split_whitespace().next().unwrap_or_default();
        Ok(address.trim_matches('"').parse()?)
    }

    fn write_config(&self, id: u64, bootstrap: bool, extra: &str) -> anyhow::Result<()> {
        let mut text = format!(
            "[node]\nid = {id}\ndata = {:?}\n\n[cluster]\nname = \"test\"\nbootstrap = {bootstrap}\nmembers = [\n",
            self.data(id)
        );
        for (id, addresses) in &self.addresses {
            let proxied = self.proxies.get(id).map(Proxy::address);
            let peer = self.detours.get(id).copied().or(proxied).unwrap_or(addresses.peer);
            writeln!(text, "  {{ id = {id}, api = \"{}\", peer = \"{peer}\" }},", addresses.api)?;
        }
        let Addresses { api, peer, admin } = self.addresses[&id];
        write!(text, "]\n\n[listen]\napi = \"{api}\"\npeer = \"{peer}\"\nadmin = \"{admin}\"\n\n{extra}\n")?;
        Ok(std::fs::write(self.config_path(id), text)?)
    }

    /// Configuration file of a node.
    pub fn config_path(&self, id: u64) -> PathBuf {
        self.folder.path().join(format!("node-{id}.toml"))
    }

    /// Sets the `belfry` for later starts: another release.
    pub fn belfry(&mut self, belfry: PathBuf) {
        self.belfry = belfry;
    }

    /// Starts a node, for the first time or again.
    pub fn start_node(&mut self, id: u64) -> anyhow::Result<()> {
        let config = self.config_path(id);
        let environment = self.environment.get(&id).cloned().unwrap_or_default();
        let arguments = ["node", "--config", &config.to_string_lossy()].map(str::to_owned);
        let child = self.spawn(&place(id), &self.belfry, &arguments, &environment)?;
        self.nodes.insert(id, child);
        Ok(())
    }

    /// Starts an executor with the stock handlers.
    pub fn start_executor(&mut self, name: &str, slots: u32) -> anyhow::Result<()> {
        let belfry = self.belfry.clone();
        let arguments = [
            "executor",
            "--endpoint",
            &self.endpoints().join(","),
            "--pool",
            "default",
            "--slots",
            &slots.to_string(),
            "--name",
            name,
            "--grace",
            "1s",
        ];
        self.start_executor_of(name, &belfry, &arguments.map(str::to_owned))
    }

    /// Starts a program as an executor.
    pub fn start_executor_of(
        &mut self,
        name: &str,
        program: &Path,
        arguments: &[String],
    ) -> anyhow::Result<()> {
        let place = format!("executor-{name}");
        if let Some(network) = &mut self.network {
            network.join(&place)?;
        }
        let child = self.spawn(&place, program, arguments, &[])?;
        self.executors.insert(name.to_owned(), child);
        Ok(())
    }

    fn spawn(
        &self,
        place: &str,
        program: &Path,
        arguments: &[String],
        environment: &[(OsString, OsString)],
    ) -> anyhow::Result<Child> {
        let path = self.folder.path().join(format!("{place}.log"));
        let log = std::fs::OpenOptions::new().create(true).append(true).open(path)?;
        let mut words = self.network.as_ref().map_or_else(Vec::new, |network| network.enter(place));
        words.push(program.to_string_lossy().into_owned());
        words.extend_from_slice(arguments);
        Command::new(&words[0])
            .args(&words[1..])
            .envs(self.key.iter().flat_map(Key::environment))
            .envs(environment.iter().cloned())
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("{} does not start", words[0]))
    }

    /// Kills a node with SIGKILL and waits for its end.
    pub async fn kill_node(&mut self, id: u64) -> anyhow::Result<()> {
        let mut child = self.nodes.remove(&id).context("this node does not run")?;
        child.kill().await?;
        Ok(())
    }

    /// Stops a node with SIGTERM and waits until it has gone by itself.
    pub async fn stop_node(&mut self, id: u64) -> anyhow::Result<()> {
        let child = self.nodes.remove(&id).context("this node does not run")?;
        terminate(child).await
    }

    /// Kills an executor with SIGKILL.
    pub async fn kill_executor(&mut self, name: &str) -> anyhow::Result<()> {
        let mut child = self.executors.remove(name).context("this executor does not run")?;
        child.kill().await?;
        Ok(())
    }

    /// Stops an executor with SIGTERM and waits until it has drained.
    pub async fn stop_executor(&mut self, name: &str) -> anyhow::Result<()> {
        let child = self.executors.remove(name).context("this executor does not run")?;
        terminate(child).await
    }

    /// Stalls a node with SIGSTOP, and waits until the kernel reports it as stopped.
    pub async fn stall_node(&self, id: u64) -> anyhow::Result<()> {
        stall(self.nodes.get(&id).context("this node does not run")?).await
    }

    /// Lets a stalled node go on.
    pub fn wake_node(&self, id: u64) -> anyhow::Result<()> {
        signal(self.nodes.get(&id).context("this node does not run")?, Signal::SIGCONT)
    }

    /// Stalls an executor with SIGSTOP. The commands that it has started go on.
    pub async fn stall_executor(&self, name: &str) -> anyhow::Result<()> {
        stall(self.executors.get(name).context("this executor does not run")?).await
    }

    /// Lets a stalled executor go on.
    pub fn wake_executor(&self, name: &str) -> anyhow::Result<()> {
        signal(self.executors.get(name).context("this executor does not run")?, Signal::SIGCONT)
    }

    /// Waits until a node has ended by itself, and returns its exit status.
    pub async fn wait_for_exit(&mut self, id: u64) -> anyhow::Result<ExitStatus> {
        let mut child = self.nodes.remove(&id).context("this node does not run")?;
        let status = tokio::time::timeout(PATIENCE, child.wait()).await;
        Ok(status.with_context(|| format!("node {id} does not end\n{}", self.logs()))??)
    }

    /// The log of a node, over all its starts.
    pub fn log(&self, id: u64) -> anyhow::Result<String> {
        Ok(std::fs::read_to_string(self.folder.path().join(format!("{}.log", place(id))))?)
    }

    /// Returns true if a node was started and this test has not ended it.
    pub fn runs(&self, id: u64) -> bool {
        self.nodes.contains_key(&id)
    }

    /// Process ids of the nodes and executors that run.
    pub fn pids(&self) -> Vec<u32> {
        self.processes().into_values().collect()
    }

    /// Process ids of the running nodes and executors, by name.
    pub fn processes(&self) -> BTreeMap<String, u32> {
        let nodes = self.nodes.iter().map(|(id, child)| (place(*id), child.id()));
        let executors = self.executors.iter().map(|(name, child)| (format!("executor-{name}"), child.id()));
        nodes.chain(executors).filter_map(|(name, pid)| Some((name, pid?))).collect()
    }

    /// The status of the cluster as a node sees it, or `None` if it does not answer at once. Use it in loops.
    pub async fn status(&self, id: u64) -> Option<pb::ClusterStatus> {
        let mut options = self.options([self.endpoint(id)]).ok()?;
        options.timeout = Duration::from_millis(500);
        let client = Client::connect(options).ok()?;
        client.get_cluster_status(pb::GetClusterStatusRequest {}).await.ok()
    }

    /// Waits until a node answers with its status.
    pub async fn wait_for_status(&self, id: u64) -> anyhow::Result<pb::ClusterStatus> {
        let mut options = self.options([self.endpoint(id)])?;
        options.timeout = PATIENCE;
        let client = Client::connect(options)?;
        Ok(client.get_cluster_status(pb::GetClusterStatusRequest {}).await?)
    }

    /// Waits until a node reports that another one does not answer it.
    pub async fn wait_until_away(&self, id: u64, other: u64) -> anyhow::Result<()> {
        let start = Instant::now();
        while start.elapsed() < PATIENCE {
            let status = self.status(id).await.unwrap_or_default();
            if status.nodes.iter().any(|node| node.node_id == other && node.answers == Some(false)) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        bail!("node {id} never said that {other} is away\n{}", self.logs())
    }

    /// Waits until a running node leads, and returns its id.
    pub async fn wait_for_leader(&self) -> anyhow::Result<u64> {
        let running: Vec<_> = self.nodes.keys().copied().collect();
        self.wait_for_leader_of(&running).await
    }

    /// Waits until one of these nodes leads, by their own status, and returns its id.
    pub async fn wait_for_leader_of(&self, nodes: &[u64]) -> anyhow::Result<u64> {
        let start = Instant::now();
        while start.elapsed() < PATIENCE {
            for id in nodes {
                let Some(status) = self.status(*id).await.filter(|status| status.writable) else { continue };
                if nodes.contains(&status.leader_id) {
                    return Ok(status.leader_id);
                }
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        bail!("no leader within {PATIENCE:?}\n{}", self.logs())
    }

    /// Waits until the feature level that every node understands is in force. A new cluster has a leader before that.
    pub async fn wait_for_level(&self) -> anyhow::Result<()> {
        let start = Instant::now();
        while start.elapsed() < PATIENCE {
            let said = self.client()?.list_members(pb::ListMembersRequest {}).await?;
            if said.members.iter().all(|member| member.feature_level == Some(said.feature_level)) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        bail!("the feature level does not rise to that of the nodes\n{}", self.logs())
    }

    /// Waits until a node is ready, as the step of a rolling restart does.
    pub async fn wait_until_ready(&self, id: u64) -> anyhow::Result<()> {
        let start = Instant::now();
        while start.elapsed() < PATIENCE {
            if self.is_ready(id).await.unwrap_or(false) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        bail!("node {id} is not ready within {PATIENCE:?}\n{}", self.logs())
    }

    /// Waits until a started node is ready or has ended. Returns true if it is ready.
    pub async fn becomes_ready(&mut self, id: u64) -> anyhow::Result<bool> {
        let start = Instant::now();
        while start.elapsed() < PATIENCE {
            if self.nodes.get_mut(&id).context("this node does not run")?.try_wait()?.is_some() {
                return Ok(false);
            }
            if self.is_ready(id).await.unwrap_or(false) {
                return Ok(true);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        bail!("node {id} neither ends nor is ready\n{}", self.logs())
    }

    /// Makes a node the leader, with as many tries as that takes.
    pub async fn lead(&self, id: u64) -> anyhow::Result<()> {
        let start = Instant::now();
        while start.elapsed() < PATIENCE {
            if self.wait_for_leader().await? == id {
                return Ok(());
            }
            // Ignore an error: the node may be behind, or another one may be elected. The next round asks
            // again.
            let _ = self.ask_to_lead(id).await;
        }
        bail!("node {id} does not come to lead\n{}", self.logs())
    }

    /// Asks for a node to become the leader, once.
    pub async fn ask_to_lead(&self, id: u64) -> anyhow::Result<()> {
        let request = pb::TransferLeadershipRequest { to_node_id: id, ..Default::default() };
        self.default_client()?.transfer_leadership(request).await?;
        Ok(())
    }

    async fn is_ready(&self, id: u64) -> anyhow::Result<bool> {
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
        let ask = async {
            let mut stream = tokio::net::TcpStream::connect(self.addresses[&id].admin).await?;
            stream.write_all(b"GET /readyz HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n").await?;
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await?;
            anyhow::Ok(answer.starts_with("HTTP/1.1 200"))
        };
        tokio::time::timeout(Duration::from_secs(1), ask).await?
    }

    /// Waits until every running node has applied the same log, and returns the digest of each.
    pub async fn settled_digests(&self) -> anyhow::Result<BTreeMap<u64, String>> {
        let start = Instant::now();
        // The digest of a large state holds up its node, so it is forced only once the indexes were equal.
        let mut is_forced = false;
        loop {
            // Ask all nodes at once: while anything writes, the last of several calls would see a later state.
            let asked = self.nodes.keys().map(|id| self.digest(*id, is_forced));
            let answers = futures_util::future::try_join_all(asked).await;
            if let Ok(answers) = &answers
                && answers.iter().all(|(index, _)| *index == answers[0].0)
            {
                if answers.iter().all(|(_, digest)| !digest.is_empty()) {
                    let digests = answers.iter().map(|(_, digest)| digest.clone());
                    return Ok(self.nodes.keys().copied().zip(digests).collect());
                }
                is_forced = true;
            }
            if start.elapsed() > PATIENCE {
                bail!("the nodes did not settle within {PATIENCE:?}: {answers:?}\n{}", self.logs());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// The log index of a node, and the digest of its whole state. That of a large state is empty unless forced.
    async fn digest(&self, id: u64, is_forced: bool) -> anyhow::Result<(u64, String)> {
        let ask = async {
            let (mut client, mut request) = match self.shown_key() {
                Some(key) => (
                    ClusterServiceClient::new(key.channel(&self.endpoint(id)).await?),
                    secured::shown(pb::GetClusterStatusRequest {}, &key.proof()?)?,
                ),
                None => (
                    ClusterServiceClient::connect(self.endpoint(id)).await?,
                    tonic::Request::new(pb::GetClusterStatusRequest {}),
                ),
            };
            if is_forced {
                request.metadata_mut().insert("belfry-digest", "full".parse()?);
            }
            anyhow::Ok(client.get_cluster_status(request).await?.into_inner())
        };
        let status = tokio::time::timeout(PATIENCE, ask).await??;
        Ok((status.applied_index, status.state_digest))
    }

    /// The last lines of every log, for failures.
    pub fn logs(&self) -> String {
        let mut out = String::new();
        let Ok(entries) = std::fs::read_dir(self.folder.path()) else { return out };
        for path in entries.flatten().map(|entry| entry.path()) {
            if path.extension().is_some_and(|extension| extension == "log") {
                let text = std::fs::read_to_string(&path).unwrap_or_default();
                let lines: Vec<_> = text.lines().collect();
                let tail = lines[lines.len().saturating_sub(25)..].join("\n");
                let _ = writeln!(out, "--- {}\n{tail}", path.display());
            }
        }
        out
    }
}

/// The result of a command line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ended {
    /// Its exit code.
    pub code: Option<i32>,
    /// Its stdout.
    pub stdout: String,
    /// Its stderr.
    pub stderr: String,
}

impl Ended {
    /// Its stdout, or an error if it failed.
    pub fn ok(self) -> anyhow::Result<String> {
        ensure!(self.code == Some(0), "it ended with {:?}: {}", self.code, self.stderr);
        Ok(self.stdout)
    }
}

async fn terminate(mut child: Child) -> anyhow::Result<()> {
    let pid = child.id().context("the process has ended already")?;
    kill(Pid::from_raw(pid.cast_signed()), Signal::SIGTERM)?;
    let status =
        tokio::time::timeout(PATIENCE, child.wait()).await.context("it does not stop on SIGTERM")??;
    ensure!(status.success(), "it stopped with {status}");
    Ok(())
}

fn signal(child: &Child, signal: Signal) -> anyhow::Result<()> {
    let pid = child.id().context("the process has ended already")?;
    Ok(kill(Pid::from_raw(pid.cast_signed()), signal)?)
}

async fn stall(child: &Child) -> anyhow::Result<()> {
    signal(child, Signal::SIGSTOP)?;
    let pid = child.id().context("the process has ended already")?;
    let start = Instant::now();
    while start.elapsed() < PATIENCE {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
        // The state follows the name, which is in parentheses (proc_pid_stat(5)).
        if stat.rsplit(") ").next().is_some_and(|rest| rest.starts_with('T')) {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    bail!("process {pid} does not stop on SIGSTOP")
}

impl Addresses {
    fn in_namespace(address: Ipv4Addr) -> Self {
        let [api, peer, admin] = PORTS_OF_A_NAMESPACE.map(|port| SocketAddr::new(address.into(), port));
        Self { api, peer, admin }
    }

    /// Reserves three ports, and adds them to `ports`.
    fn on_loopback(ports: &mut Vec<Port>) -> anyhow::Result<Self> {
        let reserved = [Port::reserve()?, Port::reserve()?, Port::reserve()?];
        let [api, peer, admin] = reserved.each_ref().map(Port::address);
        ports.extend(reserved);
        Ok(Self { api, peer, admin })
    }
}
