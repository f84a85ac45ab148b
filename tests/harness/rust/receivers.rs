//! Receivers of channels on loopback: the real Mailpit, `smtp-sink` and Alertmanager, and stand-ins for Slack, Teams and PagerDuty.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use axum::http::StatusCode;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio_util::task::AbortOnDropHandle;

use crate::cluster::PATIENCE;
use crate::port::Port;

const ALERTMANAGER: &str = "/usr/bin/prometheus-alertmanager";

/// The routing key that the stand-in for PagerDuty knows.
pub const ROUTING_KEY: &str = "0123456789abcdef0123456789abcdef";

/// Finds the program of Mailpit, and checks that Alertmanager is installed.
pub fn installed() -> anyhow::Result<PathBuf> {
    ensure!(
        Path::new(ALERTMANAGER).exists(),
        "Alertmanager is missing: apt-get install prometheus-alertmanager"
    );
    let mailpit = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/mailpit/bin/mailpit");
    ensure!(mailpit.exists(), "Mailpit is missing: run tests/hosts/receivers/install.sh");
    Ok(mailpit)
}

/// Finds a file that `tests/hosts/receivers/install.sh` has unpacked.
pub fn tool(path: &str) -> anyhow::Result<PathBuf> {
    let tool = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/receivers").join(path);
    ensure!(tool.exists(), "{path} is missing: run tests/hosts/receivers/install.sh");
    Ok(tool)
}

/// The test server of Postfix. It ends when dropped.
#[derive(Debug)]
pub struct SmtpSink {
    /// Its address.
    pub address: SocketAddr,
    _process: Child,
    _port: Port,
    folder: tempfile::TempDir,
}

impl SmtpSink {
    const PROGRAM: &str = "postfix/usr/sbin/smtp-sink";

    /// Checks that it is installed.
    pub fn installed() -> anyhow::Result<()> {
        tool(Self::PROGRAM).map(drop)
    }

    /// Starts it with further flags.
    pub async fn start(flags: &[&str]) -> anyhow::Result<Self> {
        let port = Port::reserve()?;
        let address = port.address();
        let folder = tempfile::tempdir()?;
        let mut command = Command::new(tool(Self::PROGRAM)?);
        command.env("LD_LIBRARY_PATH", tool("postfix/usr/lib/postfix")?).current_dir(folder.path());
        // Root must name a user, and others must not.
        if nix::unistd::geteuid().is_root() {
            command.args(["-u", "root"]);
        }
        command.args(["-t", "3600", "-D", "mails"]).args(flags).arg(address.to_string()).arg("16");
        let process = command.stdin(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
        listens(address).await?;
        Ok(Self { address, _process: process, _port: port, folder })
    }

    /// The recipients of all mails, oldest first.
    pub fn recipients(&self) -> Vec<String> {
        let mails = std::fs::read_to_string(self.folder.path().join("mails")).unwrap_or_default();
        let all = mails.lines().filter_map(|line| line.strip_prefix("X-Rcpt-Args: <")?.strip_suffix('>'));
        all.map(str::to_owned).collect()
    }
}

/// A real receiver with an API in JSON. It ends when dropped.
#[derive(Debug)]
pub struct Real {
    /// The address of its API.
    pub address: SocketAddr,
    command: Command,
    process: Child,
    _ports: Vec<Port>,
}

impl Real {
    /// Starts Mailpit with further flags. Returns the address of its SMTP server, too.
    pub async fn mailpit(
        program: &Path,
        folder: &Path,
        flags: &[String],
    ) -> anyhow::Result<(Self, SocketAddr)> {
        let ports = [Port::reserve()?, Port::reserve()?];
        let [address, smtp] = ports.each_ref().map(Port::address);
        let mut command = Command::new(program);
        command.args(["--disable-version-check", "--smtp-disable-rdns", "--smtp-strict-rfc-headers"]);
        command.args([format!("--listen={address}"), format!("--smtp={smtp}")]).args(flags);
        command.arg("--database").arg(folder.join(format!("mailpit-{}.db", smtp.port())));
        let mailpit = Self::start(address, ports.into(), command).await?;
        listens(smtp).await?;
        Ok((mailpit, smtp))
    }

    /// Starts an Alertmanager that notifies nobody.
    pub async fn alertmanager(folder: &Path) -> anyhow::Result<Self> {
        let port = Port::reserve()?;
        let (address, config) = (port.address(), folder.join("alertmanager.yaml"));
        std::fs::write(&config, "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n")?;
        let mut command = Command::new(ALERTMANAGER);
        command.arg("--config.file").arg(config).arg("--storage.path").arg(folder.join("alertmanager"));
        command.args([format!("--web.listen-address={address}"), "--cluster.listen-address=".to_owned()]);
        Self::start(address, vec![port], command).await
    }

    async fn start(address: SocketAddr, ports: Vec<Port>, mut command: Command) -> anyhow::Result<Self> {
        let process = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        listens(address).await?;
        Ok(Self { address, command, process, _ports: ports })
    }

    /// Kills it, and starts it again.
    pub async fn restart(&mut self) -> anyhow::Result<()> {
        self.process.kill().await?;
        self.process = self.command.spawn()?;
        listens(self.address).await
    }

    /// Reads a path of its API.
    pub async fn get(&self, path: &str) -> anyhow::Result<Value> {
        let (mut stream, mut answer) = (TcpStream::connect(self.address).await?, String::new());
        stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {}\r\n\r\n", self.address).as_bytes()).await?;
        stream.read_to_string(&mut answer).await?;
        serde_json::from_str(answer.split_once("\r\n\r\n").unwrap_or_default().1).context(answer)
    }
}

/// Waits until a server takes connections.
pub async fn listens(address: SocketAddr) -> anyhow::Result<()> {
    let start = Instant::now();
    while TcpStream::connect(address).await.is_err() {
        ensure!(start.elapsed() < PATIENCE, "nothing listens on {address}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// A service that a [`StandIn`] plays.
#[derive(Clone, Copy, Debug)]
pub enum Service {
    /// An incoming webhook: one message a second, and as much text as Discord takes in this form.
    Slack,
    /// A Workflows webhook: four messages a second, of 28 KB each.
    Teams,
    /// The Events API v2: 120 events a minute, and its limits on fields.
    PagerDuty,
}

/// A server that keeps the published limits of a service. It ends when dropped.
#[derive(Debug)]
pub struct StandIn {
    /// Its address.
    pub url: String,
    book: Arc<Mutex<Book>>,
    _server: AbortOnDropHandle<()>,
}

/// The state of a stand-in.
#[derive(Debug, Default)]
pub struct Book {
    /// The bodies that it has accepted.
    pub taken: Vec<Value>,
    /// The requests that broke a limit.
    pub breaches: Vec<String>,
    /// The statuses of its next answers. A 429 asks for a wait of 2 seconds.
    pub faults: VecDeque<u16>,
    /// True while it answers 503.
    pub is_away: bool,
    closed_until: Option<Instant>,
}

impl StandIn {
    /// Starts a server whose first answers are these faults.
    pub async fn start(service: Service, faults: &[u16]) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}/services/T0/B0/s3cr3tpath", listener.local_addr()?);
        let book = Arc::new(Mutex::new(Book { faults: faults.iter().copied().collect(), ..Book::default() }));
        let of_server = book.clone();
        let answer = move |body: String| {
            let status = of_server.lock().unwrap_or_else(PoisonError::into_inner).answer(service, &body);
            let wait = if status == 429 { "2" } else { "0" };
            std::future::ready((
                StatusCode::from_u16(status).unwrap_or_default(),
                [("retry-after", wait)],
                "ok",
            ))
        };
        let routes = axum::Router::new().fallback(axum::routing::post(answer));
        let server = tokio::spawn(async move { axum::serve(listener, routes).await.unwrap_or_default() });
        Ok(Self { url, book, _server: AbortOnDropHandle::new(server) })
    }

    /// Its state.
    pub fn book(&self) -> MutexGuard<'_, Book> {
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Book {
    fn answer(&mut self, service: Service, body: &str) -> u16 {
        let now = Instant::now();
        if self.is_away {
            return 503;
        }
        if self.closed_until.is_some_and(|until| now < until) {
            self.breaches.push(format!("too early: {body}"));
            return 429;
        }
        if let Some(status) = self.faults.pop_front() {
            self.closed_until = (status == 429).then(|| now + Duration::from_secs(2));
            return status;
        }
        let json: Value = serde_json::from_str(body).unwrap_or_default();
        let has =
            |text: &Value, max| text.as_str().is_some_and(|text| (1..=max).contains(&text.chars().count()));
        let (is_valid, status, gap_ms) = match service {
            Service::Slack => (has(&json["text"], 2000), 200, 1000),
            Service::Teams => {
                let is_card =
                    json["attachments"][0]["contentType"] == "application/vnd.microsoft.card.adaptive";
                (json["type"] == "message" && is_card && body.len() <= 28_000, 202, 250)
            }
            Service::PagerDuty => {
                let payload = &json["payload"];
                let is_trigger = json["event_action"] == "trigger"
                    && has(&payload["summary"], 1024)
                    && has(&payload["source"], 255)
                    && ["critical", "error", "warning", "info"].iter().any(|it| payload["severity"] == *it);
                let is_event = json["routing_key"] == ROUTING_KEY && has(&json["dedup_key"], 255);
                (
                    is_event && body.len() <= 512_000 && (is_trigger || json["event_action"] == "resolve"),
                    202,
                    500,
                )
            }
        };
        if !is_valid {
            self.breaches.push(format!("invalid: {body}"));
            return 400;
        }
        self.closed_until = Some(now + Duration::from_millis(gap_ms));
        self.taken.push(json);
        status
    }
}
