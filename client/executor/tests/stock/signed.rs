//! The handler `belfry.http`. Each test plays the receiver, one request at a time. tests/sdks/http has real receivers.

use std::time::Duration;

use belfry_executor::{Secrets, SignedHandler};
use belfry_sdk::executor::{Cancellation, Handler as _, Outcome, RunContext, RunName};
use belfry_sdk::pb::completion::Detail;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

use crate::http::{answer, is_whole};

const KEY: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
const ACCEPTED: &str = "202 Accepted\r\nlocation: /status\r\nretry-after: 1";
const LONG: Duration = Duration::from_secs(600);

/// An attempt under way, and its receiver.
struct Scene {
    listener: TcpListener,
    folder: TempDir,
    run: RunContext,
    attempt: JoinHandle<Outcome>,
}

struct Request {
    stream: TcpStream,
    head: String,
    body: Value,
}

impl Scene {
    /// Only the namespace `shop` has a key.
    async fn begin(namespace: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("shop")).unwrap();
        std::fs::write(folder.path().join("shop/jobs"), KEY).unwrap();
        std::fs::write(folder.path().join("shop/gate"), "open sesame").unwrap();
        let url = format!("http://ann:pw@{}/jobs", listener.local_addr().unwrap());
        let payload =
            json!({ "url": url, "key": "jobs", "body": "ü", "secret_headers": { "x-gate": "gate" } });
        let name = RunName::parse(format!("namespaces/{namespace}/schedules/pay@lyon/runs/r")).unwrap();
        let mut run = RunContext::for_trial(name, payload.to_string()).with_param("dry_run", "no");
        run.item = Some("lyon".to_owned());
        let handler =
            SignedHandler::new(folder.path()).unwrap().secrets(Secrets::new(folder.path()).unwrap());
        let context = run.clone();
        let attempt = tokio::spawn(async move { handler.run(context).await });
        Self { listener, folder, run, attempt }
    }

    /// Accepted work, with a poll that gets no answer.
    async fn polling() -> (Self, Request) {
        let scene = Self::begin("shop").await;
        scene.take("run.start").await.answer(ACCEPTED, "").await;
        let silent = scene.take("run.status").await;
        (scene, silent)
    }

    async fn take(&self, kind: &str) -> Request {
        let accepted = tokio::time::timeout(Duration::from_secs(60), self.listener.accept()).await;
        let (mut stream, _) = accepted.unwrap().unwrap();
        let mut bytes = Vec::new();
        while !is_whole(&bytes) {
            assert_ne!(stream.read_buf(&mut bytes).await.unwrap(), 0, "the request is cut short");
        }
        let (head, body) = std::str::from_utf8(&bytes).unwrap().split_once("\r\n\r\n").unwrap();
        let body: Value = serde_json::from_str(body).unwrap();
        assert_eq!(body["type"], kind);
        Request { stream, head: head.to_owned(), body }
    }

    fn cancel(&self, grace: Duration) {
        self.run.cancel_trial(Cancellation::Requested { reason: String::new(), grace });
    }

    /// Checks a part of the outcome's debug form, and its detail. Returns the output.
    async fn ends(self, words: &str, detail: Detail) -> String {
        let outcome = format!("{:?}", self.attempt.await.unwrap());
        assert!(outcome.contains(words), "{outcome}");
        assert_eq!(self.run.detail(), detail, "{outcome}");
        self.run.output.text()
    }
}

impl Request {
    async fn answer(&mut self, status: &str, body: &str) {
        self.stream.write_all(answer(status, body).as_bytes()).await.unwrap();
    }

    fn header(&self, name: &str) -> &str {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap()
    }
}

async fn skip(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

#[belfry_limit::test]
async fn the_body_describes_the_run_and_the_output_hides_the_key() {
    let scene = Scene::begin("shop").await;
    let mut start = scene.take("run.start").await;
    let data = &start.body["data"];
    for (variable, _) in scene.run.environment() {
        assert!(!data[variable.trim_start_matches("BELFRY_").to_lowercase()].is_null(), "{variable}");
    }
    assert_eq!(data["url"], format!("http://{}/jobs", scene.listener.local_addr().unwrap()));
    assert_eq!(data["schedule"], "pay");
    assert_eq!(data["fencing_token"], "1");
    assert_eq!(data["params"]["dry_run"], "no");
    assert_eq!(data["body"], "ü");
    assert_eq!(start.header("x-gate"), "open sesame");
    assert!(!start.head.contains("\nbelfry-") && !start.head.contains("idempotency"), "{}", start.head);
    start.answer("400 Oops", &format!("{KEY} open sesame")).await;
    assert_eq!(scene.ends("Failed {", Detail::Unspecified).await, "whsec_[secret jobs]= [secret gate]");
}

#[belfry_limit::test]
async fn a_run_gets_no_key_of_another_namespace() {
    Scene::begin("other").await.ends("other/jobs", Detail::Unspecified).await;
}

#[belfry_limit::test]
async fn a_start_can_end_the_attempt() {
    for (status, words, detail) in [
        ("200 OK", "Succeeded", Detail::Unspecified),
        ("307 Moved\r\nlocation: /new", "redirects are not followed", Detail::Unknown),
        ("503 Busy\r\nretry-after: 1", "a proxy may have", Detail::Unknown),
        ("429 Busy", "NotStarted", Detail::Unspecified),
        ("202 Accepted", "no Location", Detail::Unknown),
        ("garbage", "no answer", Detail::Unknown),
    ] {
        let scene = Scene::begin("shop").await;
        scene.take("run.start").await.answer(status, "").await;
        scene.ends(words, detail).await;
    }
}

#[belfry_limit::test]
async fn a_start_states_its_result_or_its_wait() {
    let scene = Scene::begin("shop").await;
    scene.take("run.start").await.answer("200 OK", r#"{"state": "failed", "output": "no funds"}"#).await;
    assert_eq!(scene.ends("Failed {", Detail::Unspecified).await, "no funds");

    let scene = Scene::begin("shop").await;
    let run = scene.run.clone();
    scene.take("run.start").await.answer("503 Busy\r\nretry-after: 3600", r#"{"state": "deferred"}"#).await;
    scene.ends("NotStarted", Detail::Unspecified).await;
    assert_eq!(run.wanted_wait(), Duration::from_secs(3600));
}

#[belfry_limit::test]
async fn polling_outlasts_a_deploy_and_follows_a_new_key() {
    let (scene, broken) = Scene::polling().await;
    drop(broken);
    let mut before = scene.take("run.status").await;
    std::fs::write(scene.folder.path().join("shop/jobs"), format!("{KEY}\n{KEY}")).unwrap();
    before.answer("502 Bad Gateway\r\nretry-after: 1", "").await;
    let mut after = scene.take("run.status").await;
    assert!(after.head.starts_with("POST /status "));
    assert_ne!(before.header("webhook-id"), after.header("webhook-id"));
    assert_eq!(after.header("webhook-signature").split(' ').count(), 2);
    after.answer("200 OK", r#"{"state": "succeeded", "output": "paid"}"#).await;
    assert_eq!(scene.ends("Succeeded", Detail::Unspecified).await, "paid");
}

#[belfry_limit::test]
async fn a_run_that_stays_missing_is_unknown() {
    let (scene, mut poll) = Scene::polling().await;
    poll.answer("404 Not Found\r\nretry-after: 60", "").await;
    while !scene.run.latest_progress().unwrap().contains("404") {
        tokio::task::yield_now().await;
    }
    skip(Duration::from_secs(60)).await;
    scene.take("run.status").await.answer("404 Not Found", "").await;
    scene.ends("has lost the run", Detail::Unknown).await;
}

#[belfry_limit::test]
async fn a_cancel_waits_for_the_start_and_is_repeated_until_it_arrives() {
    let scene = Scene::begin("shop").await;
    let mut start = scene.take("run.start").await;
    scene.cancel(LONG);
    start.answer("202 Accepted\r\nlocation: /status\r\nretry-after: 50", "").await;
    scene.take("run.cancel").await.answer("502 Bad Gateway", "").await;
    scene.take("run.status").await.answer(ACCEPTED, "").await;
    scene.take("run.cancel").await.answer(ACCEPTED, "").await;
    scene.take("run.status").await.answer("200 OK", r#"{"state": "cancelled"}"#).await;
    scene.ends("Cancelled", Detail::Unspecified).await;
}

#[belfry_limit::test]
async fn an_unconfirmed_cancel_is_unknown() {
    let (scene, _silent) = Scene::polling().await;
    scene.cancel(LONG);
    scene.take("run.cancel").await.answer(ACCEPTED, "").await;
    skip(LONG).await;
    scene.ends("the work may go on", Detail::Unknown).await;
}

#[belfry_limit::test]
async fn the_receiver_is_asked_to_stop_before_the_timeout() {
    let (scene, _silent) = Scene::polling().await;
    skip(scene.run.time_left() - Duration::from_secs(10)).await;
    scene.take("run.cancel").await.answer("200 OK", r#"{"state": "cancelled"}"#).await;
    scene.ends("TimedOut", Detail::Unspecified).await;
}

#[belfry_limit::test]
async fn a_shutdown_leaves_the_work_running() {
    let (scene, _silent) = Scene::polling().await;
    scene.run.cancel_trial(Cancellation::Draining);
    scene.ends("the work may go on", Detail::Unknown).await;
}

#[belfry_limit::test]
async fn a_dropped_attempt_is_unknown() {
    let scene = Scene::begin("shop").await;
    let _silent = scene.take("run.start").await;
    scene.attempt.abort();
    scene.attempt.await.unwrap_err();
    assert_eq!(scene.run.detail(), Detail::Unknown);
}
