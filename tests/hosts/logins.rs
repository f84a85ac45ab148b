//! Logins on real nodes: single sign-on in a browser against a real provider, and the commands around tokens.
//!
//! Needs chromium, chromedriver, Node.js and `provider/install.sh`.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;
use std::time::{Duration, Instant};

use belfry_tests::browser::{self, Browser};
use belfry_tests::cluster::{Cluster, PATIENCE, Setup};
use belfry_tests::prefix::PrefixProxy;
use belfry_tests::provider::{self, Provider};
use belfry_tests::{binary, secured};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::Command;

/// The settings of nodes that serve the dashboard on a free port. They continue the section `[listen]`.
const WEB: &str = "web = \"127.0.0.1:0\"\n";
/// The secret of the client, with characters that must be encoded.
const SECRET: &str = "s3cret +&:%=";
const SCHEDULES: &str = "/v1/namespaces/billing/schedules";

/// Runs a command as the holder of the cluster key.
async fn admin(cluster: &Cluster, line: &str) -> String {
    let arguments: Vec<_> = line.split(' ').collect();
    cluster.cli(&[1, 2, 3], &arguments).await.unwrap().ok().unwrap()
}

/// A command of a person who has a login file of their own, and no cluster key.
fn own_command(cluster: &Cluster, line: &str) -> Command {
    let mut command = Command::new(binary::belfry().unwrap());
    command.args(line.split(' ')).env_clear().env("HOME", cluster.folder());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

/// Runs such a command. Returns its exit code and all that it printed.
async fn own(cluster: &Cluster, line: &str, input: &str) -> (Option<i32>, String) {
    let mut child = own_command(cluster, line).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).await.unwrap();
    let ended = child.wait_with_output().await.unwrap();
    (ended.status.code(), String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap())
}

/// Begins a stale read at the web port of a node. `shown` is a header.
async fn begin_get(cluster: &Cluster, node: u64, path: &str, shown: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(cluster.web(node).await.unwrap()).await.unwrap();
    let head = "host: localhost\r\nconnection: close\r\nbelfry-consistency: stale";
    stream.write_all(format!("GET {path} HTTP/1.1\r\n{head}\r\n{shown}\r\n\r\n").as_bytes()).await.unwrap();
    BufReader::new(stream)
}

async fn rest_of(mut stream: BufReader<TcpStream>) -> String {
    let mut text = String::new();
    tokio::time::timeout(PATIENCE, stream.read_to_string(&mut text)).await.unwrap().unwrap();
    text
}

/// Repeats a stale read until its answer contains a text.
async fn answers(cluster: &Cluster, node: u64, path: &str, shown: &str, wanted: &str) {
    let start = Instant::now();
    loop {
        let answer = rest_of(begin_get(cluster, node, path, shown).await).await;
        if answer.contains(wanted) {
            return;
        }
        assert!(start.elapsed() < PATIENCE, "node {node} never says {wanted}: {answer}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Opens a watch, and waits until the node has taken it.
async fn watch(cluster: &Cluster, node: u64, shown: &str) -> BufReader<TcpStream> {
    let mut stream = begin_get(cluster, node, &format!("{SCHEDULES}/-/runs:watch"), shown).await;
    let mut status = String::new();
    stream.read_line(&mut status).await.unwrap();
    assert!(status.contains("200 OK"), "{status}");
    stream
}

/// Signs on as a person. The node that ends the sign-on is another one than the node that began it.
async fn sign_on(browser: &Browser, balancer: &PrefixProxy, nodes: [std::net::SocketAddr; 2], person: &str) {
    balancer.balance(vec![nodes[0]]);
    browser.press("Log in with company").await.unwrap();
    browser.see("The provider").await.unwrap();
    balancer.balance(vec![nodes[1]]);
    browser.enter("[name=person]", person).await.unwrap();
    browser.press("Sign in").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_person_signs_on_at_a_real_provider_and_logs_out_everywhere() {
    let needed = browser::programs().and_then(|programs| Ok((programs, provider::installed()?)));
    let (programs, folder) = needed.unwrap();
    let balancer = PrefixProxy::without_nodes().await.unwrap();
    let groups = json!({ "anna": ["staff", "ops"], "guest": ["visitors"] });
    let setup = json!({ "page": balancer.page(), "secret": SECRET, "groups": groups });
    let provider = Provider::start(&folder, &setup).await.unwrap();
    let secret = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&secret, format!("{SECRET}\n")).unwrap();
    let config = format!(
        "{WEB}[[security.issuers]]\nname = \"company\"\nurl = {:?}\naudience = \"belfry\"\nsso = true\n\
         client_secret_file = {:?}\nscopes = [\"email\", \"groups\"]\n",
        provider.url,
        secret.path()
    );
    let mut cluster = Setup::new(3).secured().config(&config).start().await.unwrap();
    secured::takes_accounts(&cluster).await.unwrap();
    admin(&cluster, "account set everybody --view billing,shop --login company --claim groups=staff").await;
    admin(&cluster, "account set ops --run billing --login company --claim groups=ops").await;
    admin(&cluster, "schedule create dunning -N billing --cron @yearly --command true").await;
    let leader = cluster.wait_for_leader().await.unwrap();
    let (follower, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let followers = [cluster.web(follower).await.unwrap(), cluster.web(other).await.unwrap()];
    balancer.balance(followers.into());
    let browser = Browser::start(&programs).await.unwrap();
    let place = "#/namespaces/billing/schedules/dunning";
    browser.open(&format!("{}{place}", balancer.page())).await.unwrap();

    // Refusals of the provider and of the cluster are shown.
    sign_on(&browser, &balancer, followers, "").await;
    browser.see("The provider refused the sign-on: no name was given").await.unwrap();
    sign_on(&browser, &balancer, followers, "guest").await;
    browser.see("no account has a login that matches \"guest@example.com\"").await.unwrap();
    browser.command("Network.clearBrowserCookies", json!({})).await.unwrap();

    sign_on(&browser, &balancer, followers, "anna").await;
    browser.see("anna@example.com").await.unwrap();
    balancer.balance(followers.into());
    assert_eq!(browser.run("return location.search + location.hash").await.unwrap(), place);
    browser.press("Pause…").await.unwrap();
    browser.fill("reason", "a test").await.unwrap();
    browser.press("Pause").await.unwrap();
    browser.see("Paused by company:anna@example.com").await.unwrap();
    let audit = admin(&cluster, "audit --by anna@example.com").await;
    assert!(audit.contains("ops (anna@example.com)") && audit.contains("PauseSchedule"), "{audit}");
    let audit = admin(&cluster, "audit --by company:anna -o json").await;
    assert!(audit.contains("\"company:anna\""), "{audit}");

    browser.press("anna@example.com").await.unwrap();
    browser.press("Token for the command line").await.unwrap();
    let token = browser.wait("document.querySelector('dialog[open] [name=token]')?.value").await.unwrap();
    browser.press("Close").await.unwrap();
    let (code, said) =
        own(&cluster, &format!("login {}", cluster.endpoints().join(",")), token.as_str().unwrap()).await;
    assert!(code == Some(0) && said.contains("logged in as anna@example.com"), "{said}");
    let sessions = admin(&cluster, "session list --of anna@example.com").await;
    assert!(sessions.contains("browser") && sessions.contains("command line"), "{sessions}");

    // The session outlives the leader, and a restart while the provider is away.
    let cookies = browser.command("Network.getCookies", json!({})).await.unwrap();
    let cookies: Vec<&Value> = cookies["cookies"].as_array().unwrap().iter().collect();
    let [cookie] = cookies.as_slice() else { panic!("{cookies:?}") };
    assert_eq!((&cookie["httpOnly"], &cookie["sameSite"]), (&json!(true), &json!("Strict")));
    let cookie = format!("cookie: belfry={}", cookie["value"].as_str().unwrap());
    drop(provider);
    cluster.stop_node(leader).await.unwrap();
    cluster.start_node(leader).unwrap();
    cluster.wait_until_ready(leader).await.unwrap();
    cluster.wait_for_log(leader, "the keys of an issuer cannot be read").await.unwrap();
    answers(&cluster, leader, SCHEDULES, &cookie, "200 OK").await;
    let (_, who) = own(&cluster, "whoami", "").await;
    assert!(who.contains("run billing, view shop") && who.contains("everybody, ops"), "{who}");
    cluster.settled_digests().await.unwrap();

    // A logout that fails leaves its dialog open, and says so there.
    browser.command("Network.enable", json!({})).await.unwrap();
    browser.command("Network.setBlockedURLs", json!({ "urls": ["*/logout"] })).await.unwrap();
    browser.press("anna@example.com").await.unwrap();
    browser.press("Log out").await.unwrap();
    browser
        .wait("document.querySelector('dialog[open]')?.innerText.includes('still logged in')")
        .await
        .unwrap();
    browser.command("Network.setBlockedURLs", json!({ "urls": [] })).await.unwrap();

    // Logging out ends the cookie, the token and open streams on every node.
    cluster.wait_for_leader().await.unwrap();
    let watched = watch(&cluster, leader, &cookie).await;
    browser.press("Log out").await.unwrap();
    browser.see("Log in to Belfry").await.unwrap();
    assert!(rest_of(watched).await.contains("TOKEN_UNKNOWN"));
    for node in 1..=3 {
        answers(&cluster, node, SCHEDULES, &cookie, "401 Unauthorized").await;
    }
    assert_eq!(own(&cluster, "schedule list -N billing", "").await.0, Some(4));
    assert_eq!(browser.complaints().await.unwrap(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_cut_off_stops_answering_accounts() {
    let config = format!("{WEB}[security]\ncut_off_for = \"1s\"\n");
    let mut cluster = Setup::new(3).secured().config(&config).start().await.unwrap();
    secured::takes_accounts(&cluster).await.unwrap();
    admin(&cluster, "account set ben --view billing").await;
    let ben = format!("authorization: Bearer {}", admin(&cluster, "account token ben").await.trim());
    let leader = cluster.wait_for_leader().await.unwrap();
    let (follower, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    answers(&cluster, follower, SCHEDULES, &ben, "200 OK").await;
    let watched = watch(&cluster, follower, &ben).await;
    cluster.kill_node(other).await.unwrap();
    cluster.kill_node(leader).await.unwrap();

    answers(&cluster, follower, SCHEDULES, &ben, "CUT_OFF").await;
    assert!(rest_of(watched).await.contains("CUT_OFF"));
    // The person on call still sees the status, and the holder of the key everything.
    answers(&cluster, follower, "/v1/cluster", &ben, "200 OK").await;
    let key = format!("authorization: Bearer {}", cluster.key().proof().unwrap());
    answers(&cluster, follower, SCHEDULES, &key, "200 OK").await;
    cluster.start_node(other).unwrap();
    answers(&cluster, follower, SCHEDULES, &ben, "200 OK").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_warn_of_logins_and_tokens_that_will_disappoint() {
    let cluster = Setup::new(1).secured().start().await.unwrap();
    secured::takes_accounts(&cluster).await.unwrap();
    let cli = async |line: &str| cluster.cli(&[1], &line.split(' ').collect::<Vec<_>>()).await.unwrap();
    let set = cli("account set ci --edit billing --login k8s --claim sub=x").await;
    assert!(set.code == Some(0) && set.stderr.contains("has no issuer \"k8s\""), "{}", set.stderr);

    let path = cluster.folder().join("ci.token");
    for (mode, warns) in [(0o644, true), (0o600, false)] {
        let file = std::fs::File::create(&path).unwrap();
        file.set_permissions(std::fs::Permissions::from_mode(mode)).unwrap();
        let mut command = own_command(&cluster, "account token ci");
        command.envs(cluster.key().environment()).env("BELFRY_ENDPOINT", cluster.endpoint(1)).stdout(file);
        let said =
            String::from_utf8(command.spawn().unwrap().wait_with_output().await.unwrap().stderr).unwrap();
        assert_eq!(said.contains("chmod 600"), warns, "{said}");
    }

    // The token of a pipeline ends while it waits for a run.
    cli("schedule create long -N billing --cron @yearly --command true").await.ok().unwrap();
    let mut command = own_command(&cluster, "schedule trigger long -N billing --wait");
    let mut waiting =
        command.env("BELFRY_TOKEN_FILE", &path).env("BELFRY_ENDPOINT", cluster.endpoint(1)).spawn().unwrap();
    let (mut said, mut text) = (BufReader::new(waiting.stderr.take().unwrap()), String::new());
    while !text.contains("waiting for") {
        assert_ne!(said.read_line(&mut text).await.unwrap(), 0, "{text}");
    }
    cli("account delete ci").await.ok().unwrap();
    said.read_to_string(&mut text).await.unwrap();
    assert!(text.contains("continues: do not start it again"), "{text}");
    assert_eq!(waiting.wait().await.unwrap().code(), Some(4));
}
