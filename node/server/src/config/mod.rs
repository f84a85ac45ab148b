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
mod shared;
mod text;

pub use load::{ConfigError, LoadOptions, Problem, Provenance};
pub use otel::Collector;
pub use shared::{Settings, kept_by_all};
pub use text::Period;

use belfry_core::quota::Quota;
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
    /// This node. No other section differs between nodes.
    Node {
        /// This node's number in `cluster.members`; a single node needs none. With `cluster.join`, the node
        /// picks one and stores it in its data directory.
        id: u64 = 0,
        /// With `cluster.join`: the host at which other nodes reach this one, on the `listen` ports.
        host: String = String::new(),
        /// Directory for the log and state. A node that loses it needs a new id.
        data: String = "data".to_owned(),
    }
}

section! {
    /// Identical on all nodes.
    Cluster {
        /// Display name. Clusters are distinguished by a generated id.
        name: String = "belfry".to_owned(),
        /// Lets the lowest id, or the first node in `join`, create the cluster if its directory is empty and
        /// no member knows of one. A single node always does.
        bootstrap: bool = false,
        /// Peer addresses of the founding nodes: `["node-1:7401", "node-2:7401", "node-3:7401"]`. New nodes,
        /// and those that lost their disk, join through them. Excludes `members`.
        join: Vec<String> = Vec::new(),
        /// All nodes, with ids you choose and reachable addresses: `[{ id = 1, api = "host:7400", peer =
        /// "host:7401" }, …]`. Without this or `join`, the node runs alone.
        members: Vec<Member> = Vec::new(),
        /// Keeps the feature level after an upgrade until `belfry cluster raise-level`, so that the old program can come back.
        /// One node with it is enough. Older programs refuse this key, and ignore its variable `BELFRY_HOLD_FEATURE_LEVEL`.
        hold_feature_level: bool = false,
        /// Age of the last snapshot from which on backups count as stopped. `0s`: they never do.
        snapshot_age_max: Period = Period::from_secs(2 * 24 * 3600),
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
    /// Listen addresses, as `address:port`. The default is loopback for a single node, and all interfaces
    /// with `cluster.members` or `cluster.join`.
    Listen {
        /// Clients and executors (gRPC).
        api: String = "127.0.0.1:7400".to_owned(),
        /// Other nodes (gRPC).
        peer: String = "127.0.0.1:7401".to_owned(),
        /// Health and metrics (HTTP).
        admin: String = "127.0.0.1:7402".to_owned(),
        /// Dashboard and JSON API (HTTP). Empty: off. The default is always loopback; if port 7403 is
        /// taken, it is off. See docs/rest.md.
        web: String = WEB_USUAL.to_owned(),
    }
}

/// The default of `listen.web`.
const WEB_USUAL: &str = "127.0.0.1:7403";

section! {
    /// The dashboard and JSON API, on `listen.web`.
    Web {
        /// Host names that browsers may use besides `localhost` and IP addresses, including a proxy's:
        /// `["belfry.example.com"]`. Others are refused.
        hosts: Vec<String> = Vec::new(),
        /// The dashboard's URL, for links in notifications: `https://belfry.example.com`.
        /// Its host is added to `hosts`. Empty: no links.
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
    /// Logging to standard error.
    Log {
        /// `text` or `json`.
        format: LogFormat = LogFormat::Text,
        /// Minimum level, or a filter such as `info,belfry_server=debug`. The default hides openraft's
        /// repeated warnings about absent nodes, which the leader reports once.
        level: String = "info,openraft=error".to_owned(),
    }
}

section! {
    /// Consensus and storage. By default, a silent leader is replaced in about a second. A hand-over, or a
    /// crash that closes connections, skips that wait.
    Raft {
        /// Interval between the leader's heartbeats.
        heartbeat_ms: u64 = 100,
        /// Minimum wait before a voter stands for election, once the leader is lost.
        election_min_ms: u64 = 300,
        /// Maximum for that wait, and the silence after which the leader counts as lost.
        election_max_ms: u64 = 500,
        /// Interval between checkpoints, which store each changed record once so that older log can be
        /// deleted. They come earlier after many changes, and up to 16 MiB of log later in a burst. A restart
        /// replays the log since the last one.
        checkpoint_interval: Period = Period::from_secs(30),
        /// Log kept from before the last checkpoint, so that a briefly absent node needs no snapshot. A node keeps at least
        /// 32 bytes for each schedule.
        log_keep_mib: u64 = 32,
    }
}

section! {
    /// Node clocks are compared every second. Nothing fires more than `offset_max` early by their median. A
    /// leader that is further off hands over to a node that is not.
    Clock {
        /// Maximum offset from the median, in either direction.
        offset_max: Period = Period::from_millis(500),
        /// Time that a single node distrusts a forward clock jump; runs are this late after a suspend. After
        /// a backward jump, it starts no new timing for at most this long.
        jump_held_for: Period = Period::from_secs(60),
    }
}

section! {
    /// Limits for clients and executors. A refusal names the limit.
    Limits {
        /// A schedule's encoded target.
        payload_bytes_max: usize = belfry_schedule::Limits::DEFAULT.payload_bytes_max,
        /// Names of namespaces, schedules, pools, handlers and actors.
        name_bytes_max: usize = belfry_schedule::Limits::DEFAULT.name_bytes_max,
        /// Labels per schedule.
        labels_max: usize = belfry_schedule::Limits::DEFAULT.labels_max,
        /// Each label key and value.
        label_bytes_max: usize = belfry_schedule::Limits::DEFAULT.label_bytes_max,
        /// Schedule descriptions and pause reasons.
        description_bytes_max: usize = belfry_schedule::Limits::DEFAULT.description_bytes_max,
        /// One namespace's schedules, calendars, backfills and waiting runs, if the cluster has a key. Its share of a
        /// node's memory is a limit, too, and as a rule the lower one. Only administrators can exceed them. See docs/sharing.md.
        namespace_bytes_max: u64 = 1 << 40,
        /// Request ids remembered per non-administrator account, for `retention.answers_for`. 0: as many as the
        /// node's memory has room for, which is 1.6 million on an empty node with 1 GiB.
        request_ids_max: u64 = 0,
        /// Shortest lease for a schedule: at least two keep-alives, since one may be lost.
        lease_min: Period = Period(belfry_schedule::Limits::DEFAULT.lease_min),
        /// One gRPC message, in either direction.
        message_bytes_max: usize = 16 * 1024 * 1024,
        /// Items per list page.
        page_size_max: usize = 1000,
        /// Executors connected to the cluster. One account may use half.
        executors_max: usize = 20_000,
        /// Slots per executor.
        slots_max: u32 = 10_000,
        /// Concurrent calls per node, excluding executor streams. Further calls are refused and can be
        /// retried. One account may use half.
        request_concurrency_max: usize = 4096,
        /// Client and executor connections per node, capped at half the open-file limit. A further one
        /// replaces the longest idle.
        connections_max: usize = 16_384,
        /// WatchRuns, WatchSchedules and TailRun streams per node. One account may use half.
        watchers_max: usize = 512,
        /// Time limit per call. Clients may ask for less.
        request_timeout_max: Period = Period::from_secs(60),
    }
}

section! {
    /// Ledger limits. Reaching any removes the oldest rows, except unfinished runs and each schedule's last
    /// success and failure. Shared limits trim the largest namespaces first.
    Retain {
        /// Age of ended rows.
        rows_for: Period = Period::from_secs(30 * 24 * 3600),
        /// Newest ended rows that each schedule keeps at any age, unless it has its own `--keep-for`.
        rows_per_schedule_min: u64 = 50,
        /// Ended rows per schedule.
        rows_per_schedule_max: u64 = 1000,
        /// Total rows.
        rows_max: usize = 1_000_000,
        /// Total run messages and output. The schedule that keeps most loses output first: oldest first, its
        /// last failure last.
        reports_bytes_max: u64 = 256 * 1024 * 1024,
        /// Time for which a request id is remembered.
        answers_for: Period = Period::from_secs(3600),
        /// Age of changes in `belfry audit` and `belfry schedule history`.
        changes_for: Period = Period::from_secs(400 * 24 * 3600),
        /// Total size of those changes and the definitions they replaced. Triggers, changes of one-offs,
        /// and account, pool and cluster changes each get the same amount again.
        changes_bytes_max: u64 = 32 * 1024 * 1024,
    }
}

section! {
    /// Dispatch of runs to executors.
    Dispatch {
        /// Time before an unstarted offer goes to another executor.
        offer_timeout: Period = Period::from_secs(5),
        /// Catch-up and backfill starts, across all pools. A pool takes half of its own rate instead, if that is more. On-time runs are unlimited and go first.
        catch_up_starts_per_second: u32 = 50,
        /// Time without executors after which the declared schedules of a service give way to those of the release that runs.
        roll_back_after: Period = Period::from_secs(60),
        /// Interval between executors' keep-alives.
        keep_alive: Period = Period::from_secs(1),
        /// Fires per log entry, and as many steps in chains.
        fire_batch_max: usize = belfry_core::chores::BATCH_DEFAULT as usize,
        /// Run starts per log entry.
        begin_batch_max: usize = 4096,
        /// Completions per log entry.
        complete_batch_max: usize = 4096,
    }
}

section! {
    /// Allowed receivers for channels. See docs/channels.md.
    Notify {
        /// Names or addresses, with an optional port, or `*.example.com`. Any namespace's editors can make
        /// the leader POST to them.
        hosts: Vec<String> = ["hooks.slack.com", "events.pagerduty.com", "events.eu.pagerduty.com", "*.environment.api.powerplatform.com"].map(str::to_owned).into(),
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
    /// The SMTP server for channels. See docs/channels.md.
    Mail {
        /// `host:port`. Empty: channels cannot send mail.
        server: String = String::new(),
        /// The sender: `belfry@example.com`, or `Belfry <belfry@example.com>`.
        from: String = String::new(),
        /// Domains that channels may send to: `["example.com", "*.example.com"]`. Empty: that of `from`.
        domains: Vec<String> = Vec::new(),
        /// `starttls` (usually port 587), `tls` (port 465), or `none` for a relay that needs no password.
        tls: MailTls = MailTls::Starttls,
        /// Certificate authorities to trust besides the system's.
        ca_file: String = String::new(),
        /// Login name. Empty: no login.
        user: String = String::new(),
        /// File with the password, read for each mail.
        password_file: String = String::new(),
    }
}

section! {
    /// OTLP traces of runs and API calls. See docs/monitoring.md.
    Traces {
        /// The collector, such as `http://127.0.0.1:4318`; `/v1/traces` is appended. Empty: no traces. If
        /// unset, `OTEL_EXPORTER_OTLP_*` variables apply.
        endpoint: String = String::new(),
        /// File with request headers, one per line, such as `Authorization: Bearer …`.
        headers_file: String = String::new(),
        /// Sampled share (0 to 1) of runs, and of changes by untraced callers. Failed, triggered and repeated
        /// runs are always sent.
        sample: f64 = 1.0,
    }
}

section! {
    /// Per-schedule metrics on `listen.admin`, which needs no token. See docs/monitoring.md.
    Metrics {
        /// Labels of the schedules to export: `tier=critical`, or `belfry/cronjob` for adopted CronJobs.
        /// Empty: none.
        schedule_selector: String = String::new(),
        /// If more schedules match, namespaces get equal shares, each for its oldest.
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

section! {
    /// A dead man's switch: a URL that is pinged only while the cluster works.
    Liveness {
        /// `http://` or `https://`. Empty: no pings.
        ping_url: String = String::new(),
        /// Interval between the leader's GET requests.
        ping_interval: Period = Period::from_secs(60),
        /// Pings stop while an instant older than this has no row.
        row_grace: Period = Period::from_secs(60),
        /// Lets `/liveness` on `listen.admin`, which needs no token, name schedules and runs. If false, it
        /// shows only counts, and `metrics.schedule_selector` is refused.
        list_schedules: bool = true,
    }
}

section! {
    /// Access control. Without a key, the node serves only its own user and root, on loopback. See docs/security.md.
    Security {
        /// The cluster key from `belfry key new`: identical on all nodes, and reloaded when it changes. It
        /// makes TLS and tokens required.
        key_file: String = String::new(),
        /// Also accepts callers without TLS, and gives those without a token full access. Use it while
        /// securing a running cluster.
        migrating: bool = false,
        /// Identity providers for JSON Web Tokens: `[{ name = "company", url = "https://login.example.com",
        /// audience = "belfry", sso = true }, …]`. docs/logins.md lists all keys.
        issuers: Vec<Issuer> = Vec::new(),
        /// Lifetime of dashboard sessions and the tokens they issue for `belfry login`.
        session_for: Period = Period::from_secs(8 * 3600),
        /// Maximum lifetime of new tokens from `belfry account token`. 0s: no limit.
        token_lifetime_max: Period = Period::from_secs(0),
        /// Time that a leaderless node still serves accounts' stale reads and watches, unaware of revoked
        /// tokens.
        cut_off_for: Period = Period::from_secs(60),
        /// Directory with `tls.crt` and `tls.key` from your own certificate authority, for callers that
        /// verify host names. Nodes and tokens do not need it.
        tls_dir: String = String::new(),
        /// Lets a node without a key listen on any address, and gives everyone who connects full access.
        insecure: bool = false,
    }
}

impl Security {
    /// Returns true if other users and hosts may connect: the node has a key, or is told to be insecure.
    pub(crate) fn admits_others(&self) -> bool {
        !self.key_file.is_empty() || self.insecure
    }
}

impl Config {
    /// Reads the configuration from all sources and checks it. Returns the origin of each value too.
    pub fn load(options: LoadOptions) -> Result<(Config, Provenance), ConfigError> {
        load::load(options)
    }

    /// The effective configuration as TOML, each line with its origin: the output of `--print-config`.
    pub fn render_with_provenance(&self, provenance: &Provenance) -> String {
        text::render(self, &|key| match (key, &self.otel) {
            ("traces.endpoint", Some(Ok(collector))) => {
                format!("# not given: traces go to {}", collector.named_by)
            }
            ("traces.endpoint", Some(Err(why))) => format!("# not given, and {why}"),
            _ => format!("# from {}", provenance.origin(key)),
        })
    }

    /// All keys with their defaults and meanings, as TOML: the reference in the documentation.
    pub fn reference() -> String {
        text::reference()
    }

    /// The limits of the ledger, as the core takes them.
    pub fn retention(&self) -> Retention {
        let keep = &self.retention;
        Retention {
            rows_for: keep.rows_for.0,
            rows_per_schedule_min: keep.rows_per_schedule_min,
            rows_per_schedule_max: keep.rows_per_schedule_max,
            rows_max: keep.rows_max,
            reports_bytes_max: keep.reports_bytes_max,
            answers_for: keep.answers_for.0,
            changes_for: keep.changes_for.0,
            changes_bytes_max: keep.changes_bytes_max,
            quota: self.quota(),
            gives_way: Retain::is_usual(keep.rows_max, keep.reports_bytes_max, keep.changes_bytes_max),
        }
    }

    /// The limits on the bytes of a namespace. Without a key, every caller is an administrator.
    pub fn quota(&self) -> Quota {
        if self.security.key_file.is_empty() {
            return Quota::NONE;
        }
        Quota {
            namespace_bytes_max: self.limits.namespace_bytes_max,
            memory_bytes: crate::memory::bytes_max(),
        }
    }

    /// Returns true if no other nodes are configured.
    pub fn is_alone(&self) -> bool {
        self.cluster.members.is_empty() && !self.joins()
    }

    /// The address at which other hosts get in without a key, unless that is wanted.
    pub fn open_address(&self) -> Option<String> {
        let is_open = |address: &&String| {
            address.parse::<std::net::SocketAddr>().is_ok_and(|address| !address.ip().is_loopback())
        };
        let addresses = [&self.listen.api, &self.listen.peer, &self.listen.web];
        if self.security.admits_others() { None } else { addresses.into_iter().find(is_open).cloned() }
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
const SECTIONS: [Section; 16] = [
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
    Section { name: "traces", about: Traces::ABOUT, fields: Traces::FIELDS },
    Section { name: "metrics", about: Metrics::ABOUT, fields: Metrics::FIELDS },
    Section { name: "liveness", about: Liveness::ABOUT, fields: Liveness::FIELDS },
    Section { name: "security", about: Security::ABOUT, fields: Security::FIELDS },
];

#[cfg(test)]
mod tests;
