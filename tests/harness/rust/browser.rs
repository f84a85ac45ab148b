//! A browser without a screen, for the tests of the dashboard: Chromium, driven by the plain calls of WebDriver.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use crate::cluster::PATIENCE;

/// The programs of a browser.
#[derive(Clone, Debug)]
pub struct Programs {
    chromium: PathBuf,
    driver: PathBuf,
}

/// Finds Chromium and its driver on the PATH. Both are Debian packages.
pub fn programs() -> anyhow::Result<Programs> {
    let find = |name: &str| {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let found = std::env::split_paths(&path).map(|folder| folder.join(name)).find(|path| path.exists());
        found.with_context(|| format!("{name} is missing: apt-get install chromium chromium-driver"))
    };
    Ok(Programs { chromium: find("chromium")?, driver: find("chromedriver")? })
}

/// A browser with a profile of its own, ended when dropped.
#[derive(Debug)]
pub struct Browser {
    driver: Child,
    port: u16,
    session: String,
    _profile: TempDir,
}

impl Browser {
    /// Starts a browser with an empty page.
    pub async fn start(programs: &Programs) -> anyhow::Result<Self> {
        let profile = TempDir::with_prefix("belfry-browser-")?;
        let mut driver = Command::new(&programs.driver)
            .args(["--port=0", "--allowed-ips=127.0.0.1"])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            // A group of its own: the browser that it starts ends with it.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .context("chromedriver does not start")?;
        let port = port_of(&mut driver).await?;
        let mut browser = Self { driver, port, session: String::new(), _profile: profile };
        let answer = browser
            .call("POST", "/session", &capabilities(&programs.chromium, browser._profile.path()))
            .await?;
        browser.session = answer["sessionId"].as_str().context("chromedriver names no session")?.to_owned();
        // Chromium's start tab logs errors of its own on a machine without a network. Leave it, and drop its lines.
        browser.ask("POST", "/url", &json!({ "url": "about:blank" })).await?;
        browser.complaints().await?;
        Ok(browser)
    }

    /// Opens another tab, and goes there. Returns the handle of that tab.
    pub async fn new_tab(&self) -> anyhow::Result<String> {
        let tab = self.ask("POST", "/window/new", &json!({ "type": "tab" })).await?;
        let handle = tab["handle"].as_str().context("chromedriver names no tab")?.to_owned();
        self.go_to(&handle).await?;
        Ok(handle)
    }

    /// Goes to a tab.
    pub async fn go_to(&self, tab: &str) -> anyhow::Result<()> {
        self.ask("POST", "/window", &json!({ "handle": tab })).await?;
        Ok(())
    }

    /// Opens an address.
    pub async fn open(&self, address: &str) -> anyhow::Result<()> {
        // Two addresses that differ behind `#` are one document. The empty one between them loads it anew.
        self.ask("POST", "/url", &json!({ "url": "about:blank" })).await?;
        self.ask("POST", "/url", &json!({ "url": address })).await?;
        Ok(())
    }

    /// Runs a script in the page, and gives what it returns.
    pub async fn run(&self, script: &str) -> anyhow::Result<Value> {
        self.ask("POST", "/execute/sync", &json!({ "script": script, "args": [] })).await
    }

    /// Waits until an expression is true in the page, and gives its value.
    pub async fn wait(&self, expression: &str) -> anyhow::Result<Value> {
        let start = Instant::now();
        while start.elapsed() < PATIENCE {
            let value = self.run(&format!("return {expression}")).await?;
            if !matches!(value, Value::Null | Value::Bool(false)) && value != "" && value != 0 {
                return Ok(value);
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let page = self.run("return document.body.innerText").await?;
        bail!(
            "never true: {expression}\n{}\n{}",
            page.as_str().unwrap_or_default(),
            self.complaints().await?.join("\n")
        )
    }

    /// Waits until the page shows a text.
    pub async fn see(&self, text: &str) -> anyhow::Result<()> {
        // The text of a style sheet's `text-transform` and of hidden parts is left out, as for a reader.
        self.wait(&format!("document.body.innerText.includes({})", json!(text))).await?;
        Ok(())
    }

    /// Presses the first visible button or link with this text, as a pointer does.
    pub async fn press(&self, text: &str) -> anyhow::Result<()> {
        let all = "[...document.querySelectorAll('dialog[open] button')].concat([...document.querySelectorAll('main button, main a, header a, #said a, #who')])";
        let found = format!("{all}.find(one => one.innerText.trim() === {} && !one.disabled)", json!(text));
        // One script finds and clicks, because the page can be drawn again between two.
        self.wait(&format!("(one => (one?.click(), Boolean(one)))({found})")).await?;
        Ok(())
    }

    /// Waits for the element that a selector names, and clicks twice on its place with the mouse.
    pub async fn double_click(&self, selector: &str) -> anyhow::Result<()> {
        let element = self.wait(&format!("document.querySelector({})", json!(selector))).await?;
        let go = json!({ "type": "pointerMove", "origin": element, "x": 0, "y": 0 });
        let [down, up] = ["pointerDown", "pointerUp"].map(|kind| json!({ "type": kind, "button": 0 }));
        let mouse = json!({ "type": "pointer", "id": "mouse", "actions": [go, down, up, down, up] });
        self.ask("POST", "/actions", &json!({ "actions": [mouse] })).await?;
        Ok(())
    }

    /// Types into the field of this name in the open dialog.
    pub async fn fill(&self, name: &str, text: &str) -> anyhow::Result<()> {
        self.enter(&format!("dialog[open] [name={name}]"), text).await
    }

    /// Types into the field that a selector names.
    pub async fn enter(&self, selector: &str, text: &str) -> anyhow::Result<()> {
        let field = format!("document.querySelector({})", json!(selector));
        self.wait(&format!("Boolean({field})")).await?;
        let set = format!(
            "{field}.value = {}; {field}.dispatchEvent(new Event('input', {{ bubbles: true }}))",
            json!(text)
        );
        self.run(&set).await?;
        Ok(())
    }

    /// Presses a key in the element that has the focus.
    pub async fn key(&self, key: &str) -> anyhow::Result<()> {
        let press = |kind: &str| json!({ "type": kind, "value": key });
        let keys = json!({ "actions": [{ "type": "key", "id": "keys", "actions": [press("keyDown"), press("keyUp")] }] });
        self.ask("POST", "/actions", &keys).await?;
        Ok(())
    }

    /// Sends a command of Chromium's own protocol.
    pub async fn command(&self, command: &str, parameters: Value) -> anyhow::Result<Value> {
        self.ask("POST", "/goog/cdp/execute", &json!({ "cmd": command, "params": parameters })).await
    }

    /// The errors that the browser has logged since the last call: of scripts, and of the policy for content.
    pub async fn complaints(&self) -> anyhow::Result<Vec<String>> {
        let log = self.ask("POST", "/se/log", &json!({ "type": "browser" })).await?;
        let entries = log.as_array().into_iter().flatten();
        // Answers with an error status are part of the page's work.
        let own = entries.filter(|entry| entry["source"] != "network");
        Ok(own.filter_map(|entry| entry["message"].as_str().map(str::to_owned)).collect())
    }

    async fn ask(&self, method: &str, path: &str, body: &Value) -> anyhow::Result<Value> {
        self.call(method, &format!("/session/{}{path}", self.session), body).await
    }

    async fn call(&self, method: &str, path: &str, body: &Value) -> anyhow::Result<Value> {
        let body = body.to_string();
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: 127.0.0.1:{}\r\nconnection: close\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            self.port,
            body.len()
        );
        let exchange = async {
            let mut stream = BufReader::new(TcpStream::connect(("127.0.0.1", self.port)).await?);
            stream.write_all(request.as_bytes()).await?;
            answer_of(&mut stream).await
        };
        let exchange = tokio::time::timeout(PATIENCE, exchange);
        let (status, body) =
            exchange.await.with_context(|| format!("chromedriver does not answer {path}"))??;
        ensure!(status.contains(" 200 "), "chromedriver refuses {path}: {}", String::from_utf8_lossy(&body));
        let mut answer: Value = serde_json::from_slice(&body)?;
        Ok(answer["value"].take())
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Chromium runs in the group of its driver.
        if let Some(id) = self.driver.id().and_then(|id| i32::try_from(id).ok()) {
            let _ =
                nix::sys::signal::killpg(nix::unistd::Pid::from_raw(id), nix::sys::signal::Signal::SIGKILL);
        }
    }
}

/// Reads the status line and the body of an answer. The driver leaves the connection open behind it.
async fn answer_of(stream: &mut BufReader<TcpStream>) -> anyhow::Result<(String, Vec<u8>)> {
    let mut status = String::new();
    stream.read_line(&mut status).await?;
    let mut length = 0;
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        let Some((name, value)) = line.split_once(':') else { break };
        if name.eq_ignore_ascii_case("content-length") {
            length = value.trim().parse()?;
        }
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    Ok((status, body))
}

/// Reads the port that the system has given to the driver.
async fn port_of(driver: &mut Child) -> anyhow::Result<u16> {
    let mut lines = BufReader::new(driver.stdout.take().expect("it is piped")).lines();
    while let Some(line) = tokio::time::timeout(PATIENCE, lines.next_line()).await?? {
        let port = line.rsplit_once("successfully on port ").map(|(_, port)| port.trim_end_matches('.'));
        if let Some(port) = port.and_then(|port| port.parse().ok()) {
            // The driver must not write into a closed pipe.
            tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
            return Ok(port);
        }
    }
    bail!("chromedriver names no port")
}

fn capabilities(chromium: &Path, profile: &Path) -> Value {
    let mut arguments = [
        "--headless",
        "--disable-gpu",
        // Without a GPU, each frame of an animation takes CPU from the nodes.
        "--force-prefers-reduced-motion",
        "--disable-quic",
        "--no-first-run",
        "--disable-background-networking",
        "--disable-component-update",
        "--disable-sync",
        "--window-size=1280,900",
    ]
    .map(str::to_owned)
    .to_vec();
    arguments.push(format!("--user-data-dir={}", profile.display()));
    if nix::unistd::geteuid().is_root() {
        // Chromium has no sandbox for root.
        arguments.push("--no-sandbox".to_owned());
    }
    json!({ "capabilities": { "alwaysMatch": {
        "browserName": "chrome",
        "goog:chromeOptions": { "binary": chromium, "args": arguments },
        "goog:loggingPrefs": { "browser": "ALL" },
    } } })
}
