//! A small API server of Kubernetes for the faults that a real one cannot be made to show: lost answers, calls that hang,
//! and versions that are too old. The scenarios in `tests/hosts/kubernetes` cover everything else.
//!
//! It has one namespace, and is the Job controller and the only node, too. A pod with the image `done` succeeds at once.
//! Any other works until [`ApiServer::finish`], or until its Job is deleted. Changes come in the order of a real cluster.
//!
//! [`ApiServer::started`] has an item for each pod that began to work, so it shows the real runs.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::cluster::PATIENCE;

/// The collection of an object, such as `jobs`, and its name.
type Key = (String, String);

/// The server; it ends when dropped.
pub struct ApiServer {
    address: SocketAddr,
    shared: Arc<Shared>,
    accepting: JoinHandle<()>,
}

/// A fault of a call.
#[derive(Clone, Debug)]
pub enum Fault {
    /// The call is answered with this status and not carried out.
    Status(u16),
    /// The call is answered with 403 and this message, and not carried out.
    Forbidden(&'static str),
    /// The call is answered with 429, and with these seconds in Retry-After.
    Busy(u32),
    /// The call is carried out and answered with 500.
    FailsAfterwards,
    /// The call is carried out, and the connection is closed without an answer.
    Unanswered,
    /// The call has no answer until [`ApiServer::heal`]. Its caller can be killed meanwhile.
    Hangs {
        /// True if the call is carried out before that.
        carried_out: bool,
    },
}

struct Planned {
    /// The call, as in [`ApiServer::calls`]; empty for any call.
    call: String,
    /// The number of such calls that pass before.
    after: usize,
    fault: Fault,
}

#[derive(Default)]
struct World {
    version: u64,
    objects: BTreeMap<Key, Value>,
    /// The events, each with its version and its collection.
    events: Vec<(u64, String, Value)>,
    /// Watches from before this version are refused as too old.
    compacted: u64,
    /// The number of restores. Each one ends all watches.
    restores: u64,
    started: Vec<String>,
    calls: Vec<String>,
    planned: Vec<Planned>,
}

struct Shared {
    world: Mutex<World>,
    /// Counts changes of the world.
    changed: watch::Sender<u64>,
    /// The number of calls that hang.
    hanging: watch::Sender<usize>,
}

struct Request {
    method: String,
    path: Vec<String>,
    query: BTreeMap<String, String>,
    body: Value,
}

/// An answer: a document, a text, or the events since a version.
enum Answer {
    Json(u16, Value),
    Text(String),
    Events { collection: String, since: u64, restores: u64 },
}

impl ApiServer {
    /// Listens on a port of the system's choice.
    pub async fn start() -> std::io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let shared = Arc::new(Shared {
            world: Mutex::new(World { version: 1, ..World::default() }),
            changed: watch::Sender::new(0),
            hanging: watch::Sender::new(0),
        });
        let served = Arc::clone(&shared);
        let accepting = tokio::spawn(async move {
            let mut connections = tokio::task::JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream, Arc::clone(&served)));
            }
        });
        Ok(Self { address, shared, accepting })
    }

    /// Its address, as `kubectl proxy` would print it.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// The Job of each pod that began to work.
    pub fn started(&self) -> Vec<String> {
        self.shared.world().started.clone()
    }

    /// The calls so far: `create jobs`, `get jobs`, `list pods`, `watch events`, `read log` and so on.
    pub fn calls(&self) -> Vec<String> {
        self.shared.world().calls.clone()
    }

    /// The present Jobs.
    pub fn jobs(&self) -> Vec<Value> {
        self.shared.world().all("jobs").cloned().collect()
    }

    /// Plans a fault for one call, after so many of its kind have passed. An empty name stands for any call.
    pub fn plan(&self, call: &str, after: usize, fault: Fault) {
        self.shared.world().planned.push(Planned { call: call.to_owned(), after, fault });
    }

    /// Ends hanging calls, and forgets planned faults.
    pub fn heal(&self) {
        self.shared.world().planned.clear();
        self.shared.hanging.send_replace(0);
    }

    /// Completes when a call hangs.
    pub async fn hangs(&self) {
        self.until(|server| *server.shared.hanging.borrow() > 0).await;
    }

    /// Completes when the condition holds. Panics if that takes too long: a test that fails tells more than
    /// one that hangs.
    pub async fn until(&self, is_so: impl Fn(&Self) -> bool) {
        let mut changed = self.shared.changed.subscribe();
        let becomes_so = async {
            while !is_so(self) {
                changed.changed().await.expect("the sender lives as long as the server");
            }
        };
        if timeout(PATIENCE, becomes_so).await.is_err() {
            panic!("it did not become so in {PATIENCE:?}, after {:?}", self.calls());
        }
    }

    /// Lets all pods that are at work succeed.
    pub fn finish(&self) {
        self.change(|world| world.working().iter().for_each(|job| world.succeed(job)));
    }

    /// Lets all pods that are at work succeed, and forgets all events before a watch has had them.
    pub fn finish_and_compact(&self) {
        self.change(|world| {
            world.working().iter().for_each(|job| world.succeed(job));
            world.compacted = world.version;
        });
    }

    /// Goes back to an empty backup. Watches end without an error, as when an API server shuts down.
    pub fn restore(&self) {
        self.change(|world| {
            world.objects.clear();
            world.events.clear();
            world.version = 1;
            world.restores += 1;
        });
    }

    /// Evicts all pods that are at work. They exit with 0, and are gone before their Jobs are complete.
    pub fn evict(&self) {
        let condition =
            json!({"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"});
        self.change(|world| {
            for job in world.working() {
                world.edit("pods", &job, |pod| pod["status"]["conditions"] = json!([condition]));
                world.remove_pod(&job, 0);
                world.complete(&job);
            }
        });
    }

    fn change(&self, change: impl FnOnce(&mut World)) {
        change(&mut self.shared.world());
        self.shared.tell();
    }
}

impl Drop for ApiServer {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

impl Shared {
    fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn tell(&self) {
        self.changed.send_modify(|count| *count += 1);
    }
}

/// Answers the requests of one connection, one after the other.
async fn serve(mut stream: TcpStream, shared: Arc<Shared>) {
    let mut buffer = Vec::new();
    while let Some(request) = read(&mut stream, &mut buffer).await {
        let call = request.call();
        let fault = {
            let mut world = shared.world();
            world.calls.push(call.clone());
            world.fault_of(&call)
        };
        shared.tell();
        let carry_out = || {
            let answer = shared.world().answer(&request);
            shared.tell();
            answer
        };
        let answer = match fault {
            None => carry_out(),
            Some(Fault::Status(code)) => refusal(code, "", "told to fail"),
            Some(Fault::Forbidden(message)) => refusal(403, "Forbidden", message),
            Some(Fault::Busy(seconds)) => {
                let text = format!(
                    "HTTP/1.1 429 Too Many Requests\r\nretry-after: {seconds}\r\ncontent-length: 0\r\n\r\n"
                );
                if stream.write_all(text.as_bytes()).await.is_err() {
                    return;
                }
                continue;
            }
            Some(Fault::FailsAfterwards) => {
                carry_out();
                refusal(500, "InternalError", "told to fail")
            }
            Some(Fault::Unanswered) => {
                carry_out();
                return;
            }
            Some(Fault::Hangs { carried_out }) => {
                if carried_out {
                    carry_out();
                }
                let mut hanging = shared.hanging.subscribe();
                shared.hanging.send_modify(|count| *count += 1);
                shared.tell();
                let _ = hanging.wait_for(|count| *count == 0).await;
                return;
            }
        };
        if send(&mut stream, answer, &shared).await.is_err() {
            return;
        }
    }
}

async fn read(stream: &mut TcpStream, buffer: &mut Vec<u8>) -> Option<Request> {
    let head = loop {
        if let Some(end) = buffer.windows(4).position(|four| four == b"\r\n\r\n") {
            break String::from_utf8_lossy(&buffer.drain(..end + 4).collect::<Vec<_>>()).into_owned();
        }
        if stream.read_buf(buffer).await.ok()? == 0 {
            return None;
        }
    };
    let length =
        head.lines().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let length: usize = length.unwrap_or(0);
    while buffer.len() < length {
        if stream.read_buf(buffer).await.ok()? == 0 {
            return None;
        }
    }
    let body: Vec<u8> = buffer.drain(..length).collect();
    let mut words = head.split(' ');
    let (method, target) = (words.next()?.to_owned(), words.next()?);
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let pair = |pair: &str| pair.split_once('=').map(|(key, value)| (key.to_owned(), decoded(value)));
    Some(Request {
        method,
        path: path.split('/').filter(|part| !part.is_empty()).map(str::to_owned).collect(),
        query: query.split('&').filter_map(pair).collect(),
        body: serde_json::from_slice(&body).unwrap_or_default(),
    })
}

/// Decodes a value of a query.
fn decoded(text: &str) -> String {
    let mut pieces = text.split('%');
    let mut bytes = pieces.next().unwrap_or_default().as_bytes().to_vec();
    for piece in pieces {
        let (code, rest) = piece.split_at(piece.len().min(2));
        bytes.push(u8::from_str_radix(code, 16).unwrap_or(b'?'));
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8_lossy(&bytes).replace('+', " ")
}

async fn send(stream: &mut TcpStream, answer: Answer, shared: &Shared) -> std::io::Result<()> {
    let (status, body) = match answer {
        Answer::Json(status, body) => (status, body.to_string()),
        Answer::Text(text) => (200, text),
        Answer::Events { collection, since, restores } => {
            return send_events(stream, &collection, since, restores, shared).await;
        }
    };
    let text = format!("HTTP/1.1 {status} Status\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(text.as_bytes()).await
}

/// Sends events until the client goes, or until it has missed some.
async fn send_events(
    stream: &mut TcpStream,
    collection: &str,
    mut since: u64,
    restores: u64,
    shared: &Shared,
) -> std::io::Result<()> {
    stream.write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n").await?;
    let mut changed = shared.changed.subscribe();
    while shared.world().restores == restores {
        let lines = {
            let world = shared.world();
            let new = world.events.iter().filter(|(version, of, _)| *version > since && of == collection);
            let lines: String = new.map(|(_, _, event)| format!("{event}\n")).collect();
            (std::mem::replace(&mut since, world.version) >= world.compacted).then_some(lines)
        };
        let Some(lines) = lines else {
            let expired =
                json!({"type": "ERROR", "object": status(410, "Expired", "too old resource version")});
            stream.write_all(format!("{expired}\n").as_bytes()).await?;
            break;
        };
        stream.write_all(lines.as_bytes()).await?;
        let mut gone = [0];
        tokio::select! {
            _ = changed.changed() => {}
            _ = stream.read(&mut gone) => break,
        }
    }
    Err(std::io::ErrorKind::ConnectionAborted.into())
}

fn refusal(code: u16, reason: &str, message: &str) -> Answer {
    Answer::Json(code, status(code, reason, message))
}

fn status(code: u16, reason: &str, message: &str) -> Value {
    json!({"kind": "Status", "status": "Failure", "reason": reason, "message": message, "code": code})
}

impl Request {
    fn call(&self) -> String {
        let (collection, name) = self.key();
        let verb = match self.method.as_str() {
            "POST" => "create",
            "DELETE" => "delete",
            "PATCH" => "patch",
            _ if self.path.last().is_some_and(|part| part == "log") => return "read log".to_owned(),
            _ if self.query.contains_key("watch") => "watch",
            _ if name.is_empty() => "list",
            _ => "get",
        };
        format!("{verb} {collection}")
    }

    fn key(&self) -> Key {
        let mut parts = self.path.iter().skip_while(|part| *part != "namespaces").skip(2).cloned();
        (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
    }

    fn selects(&self, object: &Value) -> bool {
        let selector = self.query.get("labelSelector").and_then(|selector| selector.split_once('='));
        selector.is_none_or(|(label, value)| object["metadata"]["labels"][label] == value)
    }
}

impl World {
    /// Takes the planned fault of this call, if there is one.
    fn fault_of(&mut self, call: &str) -> Option<Fault> {
        let mut due = None;
        for (index, planned) in self.planned.iter_mut().enumerate() {
            if planned.call.is_empty() || planned.call == call {
                match planned.after.checked_sub(1) {
                    Some(left) => planned.after = left,
                    None => due = due.or(Some(index)),
                }
            }
        }
        due.map(|index| self.planned.remove(index).fault)
    }

    fn answer(&mut self, request: &Request) -> Answer {
        let key @ (collection, name) = &request.key();
        match (request.call().split(' ').next().unwrap_or_default(), self.objects.get(key).cloned()) {
            ("create", _) => self.create(request.body.clone()),
            ("watch", _) => {
                let since = request.query.get("resourceVersion").and_then(|version| version.parse().ok());
                Answer::Events {
                    collection: collection.clone(),
                    since: since.unwrap_or(0),
                    restores: self.restores,
                }
            }
            ("list", _) => {
                let items = Vec::from_iter(self.all(collection).filter(|object| request.selects(object)));
                Answer::Json(
                    200,
                    json!({"metadata": {"resourceVersion": self.version.to_string()}, "items": items}),
                )
            }
            (_, None) => refusal(404, "NotFound", "there is no such object"),
            ("read", Some(_)) => Answer::Text(format!("2026-01-01T00:00:00.000000000Z log of {name}\n")),
            ("delete", Some(job)) => {
                self.delete(name);
                Answer::Json(200, job)
            }
            (_, Some(object)) => Answer::Json(200, object),
        }
    }

    fn all(&self, collection: &str) -> impl Iterator<Item = &Value> {
        self.objects.iter().filter(move |((of, _), _)| of == collection).map(|(_, object)| object)
    }

    /// Creates a Job and starts its pod, which has the same name.
    fn create(&mut self, mut job: Value) -> Answer {
        let name = job["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        if self.objects.contains_key(&("jobs".to_owned(), name.clone())) {
            return refusal(409, "AlreadyExists", &format!("jobs.batch {name:?} already exists"));
        }
        let uid = format!("uid-{}", self.version);
        job["metadata"]["uid"] = uid.as_str().into();
        self.put("ADDED", "jobs", job.clone());
        let mut metadata = job["spec"]["template"]["metadata"].clone();
        metadata["name"] = name.as_str().into();
        metadata["namespace"] = job["metadata"]["namespace"].clone();
        metadata["uid"] = format!("pod-{uid}").into();
        metadata["labels"]["batch.kubernetes.io/controller-uid"] = uid.as_str().into();
        metadata["ownerReferences"] = json!([{"kind": "Job", "name": name, "uid": uid, "controller": true}]);
        let status =
            json!({"phase": "Running", "containerStatuses": [{"name": "main", "state": {"running": {}}}]});
        self.put(
            "ADDED",
            "pods",
            json!({"metadata": metadata, "spec": {"nodeName": "node-1"}, "status": status}),
        );
        self.started.push(name.clone());
        if job["spec"]["template"]["spec"]["containers"][0]["image"] == "done" {
            self.succeed(&name);
        }
        Answer::Json(201, job)
    }

    /// The names of the Jobs whose pods are at work.
    fn working(&self) -> Vec<String> {
        let working = self.all("pods").filter(|pod| pod["status"]["phase"] == "Running");
        working.filter_map(|pod| pod["metadata"]["name"].as_str().map(str::to_owned)).collect()
    }

    fn succeed(&mut self, job: &str) {
        self.end_pod(job, 0);
        self.complete(job);
    }

    fn complete(&mut self, job: &str) {
        let status = json!({"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]});
        self.edit("jobs", job, |job| job["status"] = status);
    }

    fn end_pod(&mut self, job: &str, exit_code: i32) {
        if self.working().iter().any(|working| working == job) {
            self.edit("pods", job, |pod| {
                pod["status"]["phase"] = if exit_code == 0 { "Succeeded" } else { "Failed" }.into();
                pod["status"]["containerStatuses"][0]["state"] =
                    json!({"terminated": {"exitCode": exit_code}});
            });
        }
    }

    fn delete(&mut self, job: &str) {
        self.edit("jobs", job, |job| {
            job["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
            job["metadata"]["finalizers"] = json!(["foregroundDeletion"]);
        });
        self.remove_pod(job, 143);
        self.remove("jobs", job);
    }

    fn remove_pod(&mut self, job: &str, exit_code: i32) {
        self.edit("pods", job, |pod| pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into());
        self.end_pod(job, exit_code);
        self.remove("pods", job);
    }

    fn edit(&mut self, collection: &str, name: &str, change: impl FnOnce(&mut Value)) {
        if let Some(mut object) = self.objects.remove(&(collection.to_owned(), name.to_owned())) {
            change(&mut object);
            self.put("MODIFIED", collection, object);
        }
    }

    fn remove(&mut self, collection: &str, name: &str) {
        if let Some(object) = self.objects.remove(&(collection.to_owned(), name.to_owned())) {
            self.put("DELETED", collection, object);
        }
    }

    fn put(&mut self, event: &str, collection: &str, mut object: Value) {
        self.version += 1;
        object["metadata"]["resourceVersion"] = self.version.to_string().into();
        self.events.push((self.version, collection.to_owned(), json!({"type": event, "object": object})));
        if event != "DELETED" {
            let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
            self.objects.insert((collection.to_owned(), name), object);
        }
    }
}
