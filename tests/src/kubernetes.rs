//! A small API server of Kubernetes: keeps Jobs and pods, tells watchers of changes, and fails on request.
//!
//! It is the Job controller and the only node, too. The image of a pod's first container determines its
//! behaviour: `exit-N` ends at once with that code, `works` goes on until [`ApiServer::finish`] or until its
//! Job is deleted, `stubborn` also after that until [`ApiServer::kill`], `out-of-memory` is killed,
//! `missing` cannot be pulled, `rejected` is refused by its node, and `over-quota` gets no pod.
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

/// A name within a namespace.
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
    jobs: BTreeMap<Key, Value>,
    pods: BTreeMap<Key, Value>,
    /// The events of Jobs, each with its version.
    events: Vec<(u64, Key, Value)>,
    /// Watches from before this version are refused as too old.
    compacted: u64,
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
    Events { key: Key, since: u64 },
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

    /// The calls so far: `create job`, `list jobs`, `watch jobs`, `delete job`, `list pods`, `read log`.
    pub fn calls(&self) -> Vec<String> {
        self.shared.world().calls.clone()
    }

    /// The present Jobs.
    pub fn jobs(&self) -> Vec<Value> {
        self.shared.world().jobs.values().cloned().collect()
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

    /// Ends all pods that are at work, with this exit code.
    pub fn finish(&self, exit_code: i32) {
        self.change(|world| {
            let working: Vec<Key> = world.working();
            working.iter().for_each(|job| {
                world.end(job, exit_code, if exit_code == 0 { "Completed" } else { "Error" })
            });
        });
    }

    /// Begins to evict the pods that are at work. They go on until [`ApiServer::finish`] or [`ApiServer::finish_and_remove`].
    pub fn evict(&self) {
        self.change(|world| {
            for key in world.working() {
                let pod = world.pods.get_mut(&pod_of(&key)).expect("the Job has a pod");
                pod["status"]["conditions"] =
                    json!([{"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}]);
                world.put("MODIFIED", &key, world.jobs[&key].clone());
            }
        });
    }

    /// Ends all pods that are at work with exit code 0 and removes them at once, as after an eviction.
    pub fn finish_and_remove(&self) {
        self.change(|world| {
            for key in world.working() {
                world.end(&key, 0, "Completed");
                world.pods.remove(&pod_of(&key));
            }
        });
    }

    /// Deletes all Jobs and leaves their pods, as `kubectl delete --cascade=orphan` does.
    pub fn orphan_all(&self) {
        self.change(|world| world.jobs.clear());
    }

    /// Ends the pods of Jobs that are being deleted, or are gone.
    pub fn kill(&self) {
        self.change(|world| {
            let World { jobs, pods, .. } = world;
            pods.retain(|pod, _| jobs.keys().any(|job| pod_of(job) == *pod));
            let deleted =
                world.jobs.iter().filter(|(_, job)| !job["metadata"]["deletionTimestamp"].is_null());
            let deleted: Vec<Key> = deleted.map(|(key, _)| key.clone()).collect();
            deleted.iter().for_each(|job| world.remove(job));
        });
    }

    /// Deletes all Jobs, as another client would.
    pub fn delete_all(&self) {
        self.change(|world| {
            let all: Vec<Key> = world.jobs.keys().cloned().collect();
            all.iter().for_each(|job| world.remove(job));
        });
    }

    /// Forgets all events, so that watches must begin anew.
    pub fn compact(&self) {
        let mut world = self.shared.world();
        world.version += 1;
        world.compacted = world.version;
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
            world.calls.push(call.to_owned());
            world.fault_of(call)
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
        Answer::Events { key, since } => return send_events(stream, &key, since, shared).await,
    };
    let text = format!("HTTP/1.1 {status} Status\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(text.as_bytes()).await
}

/// Sends the first events that come, and then ends the watch, as proxies and API servers do now and then.
async fn send_events(stream: &mut TcpStream, key: &Key, since: u64, shared: &Shared) -> std::io::Result<()> {
    stream.write_all(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").await?;
    let mut changed = shared.changed.subscribe();
    let lines = loop {
        let lines: String = {
            let world = shared.world();
            let new = world.events.iter().filter(|(version, of, _)| *version > since && of == key);
            new.map(|(_, _, event)| format!("{event}\n")).collect()
        };
        if !lines.is_empty() {
            break lines;
        }
        let mut gone = [0];
        tokio::select! {
            _ = changed.changed() => {}
            _ = stream.read(&mut gone) => return Err(std::io::ErrorKind::ConnectionAborted.into()),
        }
    };
    stream.write_all(format!("{:x}\r\n{lines}\r\n", lines.len()).as_bytes()).await?;
    Err(std::io::ErrorKind::ConnectionAborted.into())
}

fn refusal(code: u16, reason: &str, message: &str) -> Answer {
    Answer::Json(
        code,
        json!({"kind": "Status", "status": "Failure", "reason": reason, "message": message, "code": code}),
    )
}

impl Request {
    fn call(&self) -> &'static str {
        let is_watch = self.query.contains_key("watch");
        match (self.method.as_str(), self.path.last().map(String::as_str)) {
            ("POST", _) => "create job",
            ("DELETE", _) => "delete job",
            (_, Some("jobs")) if is_watch => "watch jobs",
            (_, Some("jobs")) => "list jobs",
            (_, Some("pods")) => "list pods",
            _ => "read log",
        }
    }

    /// The part of the path behind another one.
    fn behind(&self, collection: &str) -> String {
        let at = self.path.iter().position(|part| part == collection);
        at.and_then(|at| self.path.get(at + 1)).cloned().unwrap_or_default()
    }

    fn selects(&self, object: &Value) -> bool {
        let labels = &object["metadata"]["labels"];
        let by_label = self.query.get("labelSelector").is_none_or(|selector| {
            selector.split(',').all(|part| match part.split_once('=') {
                Some((label, value)) => labels[label] == value,
                None => !labels[part].is_null(),
            })
        });
        let name =
            self.query.get("fieldSelector").and_then(|selector| selector.strip_prefix("metadata.name="));
        by_label && name.is_none_or(|name| object["metadata"]["name"] == name)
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
        let namespace = request.behind("namespaces");
        match request.call() {
            "create job" => self.create(namespace, request.body.clone()),
            "delete job" => self.delete(&(namespace, request.behind("jobs"))),
            "watch jobs" => {
                let since = request
                    .query
                    .get("resourceVersion")
                    .and_then(|version| version.parse().ok())
                    .unwrap_or(0);
                let name = request.query.get("fieldSelector").map(|text| text.replace("metadata.name=", ""));
                if since < self.compacted {
                    return refusal(410, "Expired", "too old resource version");
                }
                Answer::Events { key: (namespace, name.unwrap_or_default()), since }
            }
            "list jobs" => self.list(&self.jobs, &namespace, request),
            "list pods" => self.list(&self.pods, &namespace, request),
            _ => match self.pods.get(&(namespace, request.behind("pods"))) {
                Some(pod) => Answer::Text(format!(
                    "log of {}\n",
                    pod["metadata"]["labels"]["job-name"].as_str().unwrap_or("?")
                )),
                None => refusal(404, "NotFound", "there is no such pod"),
            },
        }
    }

    fn list(&self, objects: &BTreeMap<Key, Value>, namespace: &str, request: &Request) -> Answer {
        let of = objects.iter().filter(|((of, _), object)| of == namespace && request.selects(object));
        let items: Vec<&Value> = of.map(|(_, object)| object).collect();
        Answer::Json(200, json!({"metadata": {"resourceVersion": self.version.to_string()}, "items": items}))
    }

    fn create(&mut self, namespace: String, mut job: Value) -> Answer {
        let Some(name) = job["metadata"]["name"].as_str().map(str::to_owned) else {
            return refusal(422, "Invalid", "Job.batch is invalid: metadata.name: Required value");
        };
        let key = (namespace, name);
        if self.jobs.contains_key(&key) {
            return refusal(409, "AlreadyExists", &format!("jobs.batch {:?} already exists", key.1));
        }
        let template = job["spec"]["template"].clone();
        let image = template["spec"]["containers"][0]["image"].as_str().unwrap_or_default().to_owned();
        if image.is_empty() {
            return refusal(
                422,
                "Invalid",
                "Job.batch is invalid: spec.template.spec.containers[0].image: Required value",
            );
        }
        job["status"] = json!({});
        self.put("ADDED", &key, job.clone());
        let mut labels = template["metadata"]["labels"].clone();
        // A Job with a selector of its own has only its own labels.
        if job["spec"]["manualSelector"] != true {
            labels["job-name"] = key.1.as_str().into();
        }
        match image.as_str() {
            "over-quota" => {}
            "rejected" => self.reject(&key, &labels),
            _ => self.start(&key, labels, &image),
        }
        match image.strip_prefix("exit-").and_then(|code| code.parse().ok()) {
            Some(code) => self.end(&key, code, if code == 0 { "Completed" } else { "Error" }),
            None if image == "out-of-memory" => self.end(&key, 137, "OOMKilled"),
            None => {}
        }
        Answer::Json(201, job)
    }

    fn start(&mut self, job: &Key, labels: Value, image: &str) {
        let state = if image == "missing" {
            json!({"waiting": {"reason": "ImagePullBackOff", "message": "not found"}})
        } else {
            self.started.push(job.1.clone());
            json!({"running": {"startedAt": "2026-01-01T00:00:00Z"}})
        };
        let pod = json!({
            "metadata": {"name": format!("{}-x7x7x", job.1), "namespace": job.0, "labels": labels},
            "spec": {"nodeName": "node-1"},
            "status": {
                "phase": if image == "missing" { "Pending" } else { "Running" },
                "containerStatuses": [{"name": "main", "image": image, "state": state}],
            },
        });
        self.pods.insert(pod_of(job), pod);
    }

    /// Gives a Job a pod that the kubelet does not admit.
    fn reject(&mut self, key: &Key, labels: &Value) {
        let pod = json!({
            "metadata": {"name": pod_of(key).1, "namespace": key.0, "labels": labels},
            "status": {"phase": "Failed", "reason": "OutOfcpu", "message": "Pod was rejected"},
        });
        self.pods.insert(pod_of(key), pod);
        let mut job = self.jobs[key].clone();
        job["status"] = json!({"failed": 1, "conditions": [{"type": "Failed", "status": "True"}]});
        self.put("MODIFIED", key, job);
    }

    /// Jobs whose pods are at work.
    fn working(&self) -> Vec<Key> {
        let is_working =
            |key: &&Key| self.pods.get(&pod_of(key)).is_some_and(|pod| pod["status"]["phase"] == "Running");
        self.jobs.keys().filter(is_working).cloned().collect()
    }

    /// Ends the pod of a Job, and the Job with it.
    fn end(&mut self, key: &Key, exit_code: i32, reason: &str) {
        let (phase, condition) =
            if exit_code == 0 { ("Succeeded", "Complete") } else { ("Failed", "Failed") };
        let pod = self.pods.get_mut(&pod_of(key)).expect("the Job has a pod");
        pod["status"]["phase"] = phase.into();
        pod["status"]["containerStatuses"][0]["state"] =
            json!({"terminated": {"exitCode": exit_code, "reason": reason}});
        let mut job = self.jobs[key].clone();
        job["status"]["conditions"] =
            json!([{"type": condition, "status": "True", "reason": "BackoffLimitExceeded"}]);
        self.put("MODIFIED", key, job);
    }

    fn delete(&mut self, key: &Key) -> Answer {
        let Some(mut job) = self.jobs.get(key).cloned() else {
            return refusal(404, "NotFound", "there is no such Job");
        };
        job["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
        let is_stubborn = job["spec"]["template"]["spec"]["containers"][0]["image"] == "stubborn";
        self.put("MODIFIED", key, job);
        if !is_stubborn {
            self.remove(key);
        }
        Answer::Json(200, json!({}))
    }

    fn remove(&mut self, key: &Key) {
        self.pods.remove(&pod_of(key));
        let job = self.jobs[key].clone();
        self.put("DELETED", key, job);
        self.jobs.remove(key);
    }

    fn put(&mut self, event: &str, key: &Key, mut job: Value) {
        self.version += 1;
        job["metadata"]["resourceVersion"] = self.version.to_string().into();
        self.events.push((self.version, key.clone(), json!({"type": event, "object": job})));
        self.jobs.insert(key.clone(), job);
    }
}

fn pod_of(job: &Key) -> Key {
    (job.0.clone(), format!("{}-x7x7x", job.1))
}
