//! The configuration of a node: one TOML file, environment variables and flags over it.
//!
//! ```text
//!   default ◄── file (--config) ◄── environment (BELFRY_SECTION__KEY) ◄── flags     the right one wins
//! ```
//! An environment variable is a key of the configuration if and only if it begins with `BELFRY_` and has two
//! underscores between section and key: `BELFRY_NODE__ID=2` is `node.id`. Every other `BELFRY_*` variable is
//! ignored, because it has another reader: the command line (`BELFRY_CONFIG`, `BELFRY_ENDPOINT`,
//! `BELFRY_NAMESPACE`, `BELFRY_OUTPUT`, …), a command that an executor runs (`BELFRY_RUN`, …), or a program
//! in Kubernetes, which sets `BELFRY_SERVICE_HOST` and others for a service named `belfry`. One underscore
//! would not be enough: `BELFRY_NODE_PORT` could be both.
//!
//! Invariants:
//! - CONFIG-1: a key that does not exist is an error that names the key and its place. It is never ignored.
//! - CONFIG-2: a [`Config`] from [`Config::load`] has passed every check.

mod check;
mod load;
mod otel;
mod text;

pub use load::{ConfigError, LoadOptions, Problem, Provenance};
pub use otel::Collector;
pub use text::Period;

use belfry_core::retention::Retention;
use serde::{Deserialize, Serialize};

/// A section of the configuration: a struct, its defaults and its documentation from one description.
macro_rules! section {
    (
        $(#[doc = $about:literal])+
        $name:ident { $( $(#[doc = $doc:literal])+ $field:ident: $type:ty = $default:expr, )+ }
    ) => {
        $(#[doc = $about])+
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct $name { $( $(#[doc = $doc])+ pub $field: $type, )+ }

        impl Default for $name {
            fn default() -> Self {
                Self { $( $field: $default, )+ }
            }
        }

        impl $name {
            /// The purpose of the section.
            const ABOUT: &'static str = concat!($($about),+);
            /// The purpose of each field.
            const FIELDS: &'static [(&'static str, &'static str)] =
                &[$( (stringify!($field), concat!($($doc),+)), )+];
        }
    };
}

/// All settings. The module's documentation lists their sources.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// This node.
    pub node: Node,
    /// The cluster that it belongs to.
    pub cluster: Cluster,
    /// The addresses on which it listens.
    pub listen: Listen,
    /// The dashboard and the API as JSON.
    pub web: Web,
    /// Its log on standard error.
    pub log: Log,
    /// Consensus and storage.
    pub raft: Raft,
    /// The allowed difference between clocks.
    pub clock: Clock,
    /// Limits for clients and executors.
    pub limits: Limits,
    /// Limits of the ledger.
    pub retention: Retain,
    /// The dispatch of runs to executors.
    pub dispatch: Dispatch,
    /// The receivers that channels may name.
    pub notify: Notify,
    /// The mail server of channels.
    pub mail: Mail,
    /// Reports of problems, by HTTP.
    pub webhooks: Webhooks,
    /// Traces of runs.
    pub traces: Traces,
    /// Metrics of single schedules.
    pub metrics: Metrics,
    /// A sign of life of the whole cluster.
    pub liveness: Liveness,
    /// The key of the cluster.
    pub security: Security,
    /// The collector that the variables of OpenTelemetry name, or the reason why it cannot be used. It is no key.
    #[serde(skip)]
    pub otel: Option<Result<Collector, String>>,
}

section! {
    /// This node: the only section that differs between the nodes of a cluster.
    Node {
        /// The number of this node in `cluster.members`. A node that is alone needs none. With `cluster.join`
        /// a node draws its own number, and keeps it in its data folder.
        id: u64 = 0,
        /// With `cluster.join`: the name or the address by which the other nodes reach this one, on the
        /// ports of `listen`.
        host: String = String::new(),
        /// The folder of its log and its state. A node that loses it must come back under a new id.
        data: String = "data".to_owned(),
    }
}

section! {
    /// The cluster. This section is equal on all of its nodes.
    Cluster {
        /// A name for people. The nodes of two clusters are kept apart by an id that each cluster
        /// makes when it begins.
        name: String = "belfry".to_owned(),
        /// Lets the node with the lowest id, or the first one of `join`, make a new cluster of all members.
        /// It does so only if its folder is empty and no member knows of a cluster. A node that is alone
        /// does so in any case.
        bootstrap: bool = false,
        /// `host:port` of the node-to-node services of the nodes that make the cluster at its first start:
        /// `["node-1:7401", "node-2:7401", "node-3:7401"]`. Every node that is no member asks them to let it
        /// in: an additional one, and one that lost its disk. Use it instead of `members`.
        join: Vec<String> = Vec::new(),
        /// All nodes, with ids that you choose and the addresses at which others reach them: `[{ id = 1, api
        /// = "host:7400", peer = "host:7401" }, …]`. Without this and `join` the node is alone.
        members: Vec<Member> = Vec::new(),
    }
}

/// One node of a cluster, as others reach it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// Its id: unique, never 0, never given to another disk.
    pub id: u64,
    /// `host:port` of its API.
    pub api: String,
    /// `host:port` of its node-to-node service.
    pub peer: String,
}

section! {
    /// The addresses on which this node listens. With `cluster.members` or `cluster.join` the default is all
    /// interfaces, because other nodes and the probes of an orchestrator come from outside. A node that is
    /// alone listens on the loopback interface, because this release asks for no password.
    Listen {
        /// `address:port` for clients and executors (gRPC).
        api: String = "127.0.0.1:7400".to_owned(),
        /// `address:port` for other nodes (gRPC).
        peer: String = "127.0.0.1:7401".to_owned(),
        /// `address:port` for health and metrics (HTTP).
        admin: String = "127.0.0.1:7402".to_owned(),
        /// `address:port` for the dashboard and the API as JSON (HTTP). Empty: none. The default is the loopback
        /// interface on every node, and a node whose port 7403 is taken goes on without it. See docs/rest.md.
        web: String = WEB_USUAL.to_owned(),
    }
}

/// The default of `listen.web`.
const WEB_USUAL: &str = "127.0.0.1:7403";

section! {
    /// The dashboard and the API as JSON, on `listen.web`.
    Web {
        /// Names by which browsers reach this node, beside `localhost` and addresses: `["belfry.example.com"]`. Name
        /// those of a proxy, too. Requests to any other name are refused.
        hosts: Vec<String> = Vec::new(),
        /// The address at which people reach the dashboard: `https://belfry.example.com`. Messages of channels and
        /// events of webhooks link to it, and its name counts as one of `hosts`. Empty: they have no links.
        public_url: String = String::new(),
    }
}

impl Web {
    /// The address of a page of the dashboard, such as that of a resource name. `None` without a `public_url`.
    pub(crate) fn link(&self, page: &str) -> Option<String> {
        (!self.public_url.is_empty()).then(|| format!("{}/#/{page}", self.public_url.trim_end_matches('/')))
    }

    /// `hosts`, and the name in `public_url`.
    pub(crate) fn all_hosts(&self) -> Vec<String> {
        let public = self.public_url.parse::<http::Uri>().ok();
        self.hosts.iter().cloned().chain(public.and_then(|url| url.host().map(str::to_owned))).collect()
    }
}

impl Node {
    /// `host` in the form that it has in front of a port.
    fn host_in_address(&self) -> String {
        let is_ipv6 = self.host.parse::<std::net::Ipv6Addr>().is_ok();
        if is_ipv6 { format!("[{}]", self.host) } else { self.host.clone() }
    }
}

impl Listen {
    fn on_all_interfaces() -> Self {
        let open = |text: String| text.replace("127.0.0.1", "0.0.0.0");
        let Self { api, peer, admin, web } = Self::default();
        Self { api: open(api), peer: open(peer), admin: open(admin), web }
    }

    /// Returns true if the web listener may be left out because its port is taken. Several nodes on one machine have
    /// the same default.
    pub fn web_is_usual(&self) -> bool {
        self.web == WEB_USUAL
    }
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// For people.
    Text,
    /// For machines: one object per line.
    Json,
}

section! {
    /// The log that a node writes to standard error.
    Log {
        /// `text` or `json`.
        format: LogFormat = LogFormat::Text,
        /// Least level, or a filter such as `info,belfry_server=debug`. By default openraft logs only errors:
        /// it would warn of an absent node ten times a second, and the leader reports that once.
        level: String = "info,openraft=error".to_owned(),
    }
}

section! {
    /// Consensus and storage. With the defaults a new leader is elected about a second after the leader
    /// has fallen silent. After a planned hand-over, or a crash that closes its connections, there is no such wait.
    Raft {
        /// Time between two heartbeats of the leader, in milliseconds.
        heartbeat_ms: u64 = 100,
        /// Shortest time that a voter waits before it stands for election, once the leader counts as
        /// lost, in milliseconds.
        election_min_ms: u64 = 300,
        /// Time of silence after which a leader counts as lost, and longest time that a voter waits
        /// then, in milliseconds.
        election_max_ms: u64 = 500,
        /// Time between two checkpoints, which write changes to the embedded store so that the log before
        /// them can go. A checkpoint comes earlier after many changes, and later in a storm, by up to
        /// 16 MiB of log. Several changes of one record are written once. A restart applies the log since
        /// the last checkpoint.
        checkpoint_interval: Period = Period::from_secs(30),
        /// Log that is kept behind the last checkpoint, so that a node that was away for a moment
        /// needs no snapshot.
        log_keep_mib: u64 = 32,
    }
}

section! {
    /// The clocks of the nodes, which are compared every second. By the median of the clocks, nothing fires
    /// more than `offset_max` early. A leader whose clock differs more from the median hands leadership to a
    /// node whose clock does not.
    Clock {
        /// Longest distance of a clock from the median, ahead or behind.
        offset_max: Period = Period::from_millis(500),
        /// Time for which a node that is alone holds back a jump ahead of its clock, because no other clock
        /// confirms it. After a suspended machine wakes up, runs are late by this time. After a jump back,
        /// such a node starts no new timing for at most this time.
        jump_held_for: Period = Period::from_secs(60),
    }
}

section! {
    /// Limits for clients and executors. A request beyond one of them is refused with a
    /// message that names it.
    Limits {
        /// Payload of a schedule: its encoded target.
        payload_bytes_max: usize = belfry_schedule::Limits::DEFAULT.payload_bytes_max,
        /// Names of namespaces, schedules, pools, handlers and actors.
        name_bytes_max: usize = belfry_schedule::Limits::DEFAULT.name_bytes_max,
        /// Labels of a schedule.
        labels_max: usize = belfry_schedule::Limits::DEFAULT.labels_max,
        /// The key of one label, and its value.
        label_bytes_max: usize = belfry_schedule::Limits::DEFAULT.label_bytes_max,
        /// Description of a schedule, reason of a pause.
        description_bytes_max: usize = belfry_schedule::Limits::DEFAULT.description_bytes_max,
        /// Schedules, calendars, backfills and waiting runs of one namespace, in a cluster with a key. Beyond it only
        /// administrators can add to the namespace. See docs/sharing.md.
        namespace_bytes_max: u64 = 1024 * 1024 * 1024,
        /// Request ids that are remembered for one account that is no administrator, for `retention.answers_for`.
        request_ids_max: u64 = 2_000_000,
        /// Shortest lease that a schedule may ask for: at least two keep-alives, because one may be lost.
        lease_min: Period = Period(belfry_schedule::Limits::DEFAULT.lease_min),
        /// One gRPC message, in either direction.
        message_bytes_max: usize = 16 * 1024 * 1024,
        /// Items on a page of a list.
        page_size_max: usize = 1000,
        /// Executors connected to the cluster. One account may have half of them.
        executors_max: usize = 20_000,
        /// Slots of one executor.
        slots_max: u32 = 10_000,
        /// Calls that this node works on at once, without the streams of executors. Further ones are refused,
        /// and may be tried again. One account may have half of them.
        request_concurrency_max: usize = 4096,
        /// Connections of clients and executors to this node. A further one takes the place of the one that
        /// has been idle for longest. Their number never exceeds half of the files that the process may open.
        connections_max: usize = 16_384,
        /// Streams of changes and of live output (WatchRuns, WatchSchedules, TailRun) that this node serves at
        /// once. One account may have half of them.
        watchers_max: usize = 512,
        /// Longest time for one call. Clients may ask for less.
        request_timeout_max: Period = Period::from_secs(60),
    }
}

section! {
    /// Limits of the ledger. The limit that is reached first removes the oldest rows. The last success and
    /// the last failure of a schedule stay, and so does every run that has not ended. A limit that all namespaces
    /// share takes from those that keep most.
    Retain {
        /// Age of ended rows.
        rows_for: Period = Period::from_secs(30 * 24 * 3600),
        /// Ended rows of one schedule.
        rows_per_schedule_max: u64 = 1000,
        /// Rows in all.
        rows_max: usize = 1_000_000,
        /// Messages and output of runs, in all. Beyond it output is dropped from the schedule that keeps
        /// most: the oldest first, and that of its last failure last.
        reports_bytes_max: u64 = 256 * 1024 * 1024,
        /// Time for which the answer to a request id is remembered.
        answers_for: Period = Period::from_secs(3600),
        /// Age of changes that callers made: `belfry audit` and `belfry schedule history` show them.
        changes_for: Period = Period::from_secs(400 * 24 * 3600),
        /// These changes in all namespaces, with the definitions that they replaced. Changes of accounts, pools and the cluster
        /// may have this size again.
        changes_bytes_max: u64 = 32 * 1024 * 1024,
    }
}

section! {
    /// The dispatch of runs to executors.
    Dispatch {
        /// Time after which an offer that was not begun goes to another executor.
        offer_timeout: Period = Period::from_secs(5),
        /// Catch-up and backfill runs started in one second, over all pools. Runs that are on time have no
        /// such limit and go first.
        catch_up_starts_per_second: u32 = 50,
        /// Time between two signs of life that executors are asked for.
        keep_alive: Period = Period::from_secs(1),
        /// Fires in one log entry.
        fire_batch_max: usize = 4096,
        /// Begins in one log entry.
        begin_batch_max: usize = 4096,
        /// Completions in one log entry.
        complete_batch_max: usize = 4096,
    }
}

section! {
    /// The receivers that channels may name. See docs/channels.md.
    Notify {
        /// The hosts to which channels may send: a name or an address, with or without a port, or `*.example.com`. The
        /// editors of every namespace can make the leader send a POST to them.
        hosts: Vec<String> = ["hooks.slack.com", "events.pagerduty.com", "events.eu.pagerduty.com"].map(str::to_owned).into(),
    }
}

/// The protection of connections to the mail server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MailTls {
    /// TLS after the greeting. A server that does not offer it gets no mail.
    Starttls,
    /// TLS from the first byte.
    Tls,
    /// No TLS.
    None,
}

section! {
    /// The SMTP server through which channels send mail. See docs/channels.md.
    Mail {
        /// `host:port`. Empty: channels cannot send mail.
        server: String = String::new(),
        /// The sender: `belfry@example.com`, or `Belfry <belfry@example.com>`.
        from: String = String::new(),
        /// `starttls` (usually port 587), `tls` (port 465), or `none` for a relay that needs no password.
        tls: MailTls = MailTls::Starttls,
        /// A file with further certificate authorities, beside those of the system.
        ca_file: String = String::new(),
        /// The user to log in as. Empty: no login.
        user: String = String::new(),
        /// A file with the password of the user. It is read for each mail.
        password_file: String = String::new(),
    }
}

section! {
    /// Reports of problems, which the leader sends by a signed POST. See docs/monitoring.md.
    Webhooks {
        /// `[{ url = "https://…", events = ["run.failed", …], secret_file = "/etc/belfry/hook.secret" }, …]`.
        /// An endpoint without `events` gets all but `work.owed`.
        endpoints: Vec<Webhook> = Vec::new(),
        /// Longest time for one request.
        timeout: Period = Period::from_secs(10),
        /// Time for which an event is tried again before it is given up.
        retry_for: Period = Period::from_secs(3600),
        /// Events that wait for one endpoint. Further ones are dropped, counted and logged.
        queue_max: usize = 1000,
    }
}

section! {
    /// Traces of runs and API calls, which nodes send to a collector by OTLP. See docs/monitoring.md.
    Traces {
        /// The collector, such as `http://127.0.0.1:4318`: `/v1/traces` is added to it. Empty: no traces. If the key
        /// is not given at all, the variables `OTEL_EXPORTER_OTLP_*` are read.
        endpoint: String = String::new(),
        /// A file with headers for the requests, one on each line, such as `Authorization: Bearer …`.
        headers_file: String = String::new(),
        /// The share of runs, and of changes by callers without a trace, that is sent, from 0 to 1. Runs that failed, were
        /// triggered or repeated are always sent.
        sample: f64 = 1.0,
    }
}

section! {
    /// Metrics of single schedules, on `listen.admin`. That port asks for no token. See docs/monitoring.md.
    Metrics {
        /// The schedules that have metrics of their own, by their labels: `tier=critical`, or `belfry/cronjob` for
        /// adopted CronJobs. Empty: none.
        schedule_selector: String = String::new(),
        /// The most schedules that have them. If the selector fits more, the oldest have them.
        schedules_max: usize = 1000,
    }
}

/// An identity provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Issuer {
    /// Its name in the logins of accounts.
    pub name: String,
    /// The claim `iss` of its tokens.
    pub url: String,
    /// The claim `aud` of tokens that are for this cluster.
    pub audience: String,
    /// Its public keys (RFC 7517): a file or an address. Empty: they are found by discovery.
    #[serde(default)]
    pub keys: String,
    /// A file with the certificate authorities that its addresses are checked by. Empty: those of the system.
    #[serde(default)]
    pub ca_file: String,
    /// A file with a token that is shown when its keys are fetched, as the API server of Kubernetes wants it.
    #[serde(default)]
    pub token_file: String,
    /// The longest lifetime of a token that is taken.
    #[serde(default = "Issuer::usual_lifetime_max")]
    pub lifetime_max: Period,
    /// True if the dashboard offers single sign-on by it. `audience` is the id of the client.
    #[serde(default)]
    pub sso: bool,
    /// A file with the secret of the client. Empty for a public client.
    #[serde(default)]
    pub client_secret_file: String,
    /// The scopes that single sign-on asks for, beside `openid`.
    #[serde(default = "Issuer::usual_scopes")]
    pub scopes: Vec<String>,
}

impl Issuer {
    /// Kubernetes extends the tokens of pods to a year.
    fn usual_lifetime_max() -> Period {
        Period::from_secs(400 * 24 * 3600)
    }

    fn usual_scopes() -> Vec<String> {
        vec!["profile".to_owned(), "email".to_owned()]
    }
}

/// An address that receives events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Webhook {
    /// `http://` or `https://`.
    pub url: String,
    /// Kinds of events. Empty: all but `work.owed`.
    #[serde(default)]
    pub events: Vec<String>,
    /// A file with the secret that signs requests. It is a file so that a printed configuration does
    /// not show the secret.
    #[serde(default)]
    pub secret_file: String,
}

section! {
    /// A dead man's switch: an address that is pinged only while the cluster works.
    Liveness {
        /// `http://` or `https://`. Empty: no pings.
        ping_url: String = String::new(),
        /// Time between two pings, which are GET requests by the leader.
        ping_interval: Period = Period::from_secs(60),
        /// There is no ping while an instant older than this has no row.
        row_grace: Period = Period::from_secs(60),
        /// Lets `/liveness` on `listen.admin` name schedules and runs. That port asks for no token. Otherwise it has
        /// counts only, and `metrics.schedule_selector` is refused.
        list_schedules: bool = true,
    }
}

section! {
    /// Access to the cluster. Without a key everybody may do everything. See docs/security.md.
    Security {
        /// The file of the cluster key, which `belfry key new` makes. It is equal on all nodes, and read again
        /// when it changes. With it, connections are secured by TLS, and callers show a token.
        key_file: String = String::new(),
        /// Also takes callers without TLS, and lets those without a token do everything. It is for the time in
        /// which a running cluster and its users get their keys and tokens.
        migrating: bool = false,
        /// Identity providers whose JSON Web Tokens name callers:
        /// `[{ name = "company", url = "https://login.example.com", audience = "belfry", sso = true }, …]`.
        /// docs/logins.md lists all keys of an issuer.
        issuers: Vec<Issuer> = Vec::new(),
        /// The lifetime of a session of the dashboard, and of the tokens that it gives out for `belfry login`.
        session_for: Period = Period::from_secs(8 * 3600),
        /// The longest lifetime that `belfry account token` may give a new token. 0s: no limit.
        token_lifetime_max: Period = Period::from_secs(0),
        /// The time for which a node without a leader still answers stale reads and watches of accounts. It cannot
        /// learn of revoked tokens meanwhile.
        cut_off_for: Period = Period::from_secs(60),
        /// A folder with `tls.crt` and `tls.key` of your own certificate authority, for callers that check names. Nodes
        /// and tokens do not need it.
        tls_dir: String = String::new(),
        /// Lets a new node without a key listen on addresses that other hosts reach.
        insecure: bool = false,
    }
}

impl Config {
    /// Reads the configuration from all sources and checks it. Returns the origin of each value too.
    pub fn load(options: LoadOptions) -> Result<(Config, Provenance), ConfigError> {
        load::load(options)
    }

    /// The effective configuration as TOML, each line with its origin: the output of `--print-config`.
    pub fn render_with_provenance(&self, provenance: &Provenance) -> String {
        text::render(self, &|key| match self.otel.as_ref().filter(|_| key == "traces.endpoint") {
            Some(Ok(collector)) => format!("# not given: traces go to {}", collector.named_by),
            Some(Err(why)) => format!("# not given, and {why}"),
            None => format!("# from {}", provenance.origin(key)),
        })
    }

    /// All keys with their defaults and meanings, as TOML: the reference in the documentation.
    pub fn reference() -> String {
        text::reference()
    }

    /// The limits of the ledger, as the core takes them.
    pub fn retention(&self) -> Retention {
        let (keep, has_key) = (&self.retention, !self.security.key_file.is_empty());
        Retention {
            rows_for: keep.rows_for.0,
            rows_per_schedule_max: keep.rows_per_schedule_max,
            rows_max: keep.rows_max,
            reports_bytes_max: keep.reports_bytes_max,
            answers_for: keep.answers_for.0,
            changes_for: keep.changes_for.0,
            changes_bytes_max: keep.changes_bytes_max,
            // Retention takes some time, so it begins before calls are refused.
            crowded_from_bytes: if has_key { self.limits.namespace_bytes_max / 4 * 3 } else { u64::MAX },
        }
    }

    /// Returns true if no other nodes are configured.
    pub fn is_alone(&self) -> bool {
        self.cluster.members.is_empty() && !self.joins()
    }

    /// The address at which other hosts get in without a key, unless that is wanted.
    pub fn open_address(&self) -> Option<String> {
        let is_guarded = !self.security.key_file.is_empty() || self.security.insecure;
        let is_open = |address: &&String| {
            address.parse::<std::net::SocketAddr>().is_ok_and(|address| !address.ip().is_loopback())
        };
        [&self.listen.api, &self.listen.peer, &self.listen.web]
            .into_iter()
            .find(is_open)
            .filter(|_| !is_guarded)
            .cloned()
    }

    /// The names and addresses by which others reach this node.
    pub fn hosts(&self) -> Vec<String> {
        let own = self.members().into_iter().filter(|member| member.id == self.node.id);
        let hosts = own.flat_map(|member| [member.api, member.peer]).filter_map(|address| {
            let authority = address.parse::<http::uri::Authority>().ok()?;
            Some(authority.host().trim_matches(['[', ']']).to_owned())
        });
        let hosts: std::collections::BTreeSet<String> = hosts.collect();
        hosts.into_iter().collect()
    }

    /// Returns true if the node becomes a member by itself, under an id that it draws.
    pub fn joins(&self) -> bool {
        !self.cluster.join.is_empty()
    }

    /// The nodes whose ids are known beforehand, including this one. A node that is alone reaches itself at
    /// the address on which it listens.
    pub fn members(&self) -> Vec<Member> {
        if !self.cluster.members.is_empty() {
            return self.cluster.members.clone();
        }
        let reach = |listen: &str| match listen.rsplit_once(':') {
            Some((_, port)) if self.joins() => format!("{}:{port}", self.node.host_in_address()),
            _ => listen.replace("0.0.0.0", "127.0.0.1").replace("[::]", "[::1]"),
        };
        vec![Member { id: self.node.id, api: reach(&self.listen.api), peer: reach(&self.listen.peer) }]
    }

    /// Returns true if this node may make a new cluster where there is none. Of the nodes in `cluster.join`
    /// the first one does.
    pub fn bootstraps(&self) -> bool {
        let lowest = self.cluster.members.iter().map(|member| member.id).min();
        let is_founder = self.joins() || lowest == Some(self.node.id);
        self.is_alone() || (self.cluster.bootstrap && is_founder)
    }
}

impl Limits {
    /// The limits of what users declare.
    pub fn of_declarations(&self) -> belfry_schedule::Limits {
        belfry_schedule::Limits {
            payload_bytes_max: self.payload_bytes_max,
            name_bytes_max: self.name_bytes_max,
            labels_max: self.labels_max,
            label_bytes_max: self.label_bytes_max,
            description_bytes_max: self.description_bytes_max,
            lease_min: self.lease_min.0,
        }
    }
}

/// A section with its description and the descriptions of its fields.
struct Section {
    name: &'static str,
    about: &'static str,
    fields: &'static [(&'static str, &'static str)],
}

/// All sections, in the order in which they are shown.
const SECTIONS: [Section; 17] = [
    Section { name: "node", about: Node::ABOUT, fields: Node::FIELDS },
    Section { name: "cluster", about: Cluster::ABOUT, fields: Cluster::FIELDS },
    Section { name: "listen", about: Listen::ABOUT, fields: Listen::FIELDS },
    Section { name: "web", about: Web::ABOUT, fields: Web::FIELDS },
    Section { name: "log", about: Log::ABOUT, fields: Log::FIELDS },
    Section { name: "raft", about: Raft::ABOUT, fields: Raft::FIELDS },
    Section { name: "clock", about: Clock::ABOUT, fields: Clock::FIELDS },
    Section { name: "limits", about: Limits::ABOUT, fields: Limits::FIELDS },
    Section { name: "retention", about: Retain::ABOUT, fields: Retain::FIELDS },
    Section { name: "dispatch", about: Dispatch::ABOUT, fields: Dispatch::FIELDS },
    Section { name: "notify", about: Notify::ABOUT, fields: Notify::FIELDS },
    Section { name: "mail", about: Mail::ABOUT, fields: Mail::FIELDS },
    Section { name: "webhooks", about: Webhooks::ABOUT, fields: Webhooks::FIELDS },
    Section { name: "traces", about: Traces::ABOUT, fields: Traces::FIELDS },
    Section { name: "metrics", about: Metrics::ABOUT, fields: Metrics::FIELDS },
    Section { name: "liveness", about: Liveness::ABOUT, fields: Liveness::FIELDS },
    Section { name: "security", about: Security::ABOUT, fields: Security::FIELDS },
];

#[cfg(test)]
mod tests;
