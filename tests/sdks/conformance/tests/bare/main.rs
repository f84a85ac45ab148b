//! An executor without an SDK, written from `proto/executors.md`.
//!
//! With the id of a rule as its argument it breaks that rule. So tests show that the judge notices.
//!
//! One loop owns the stream and the table of what is held. Code runs in tasks (`attempt.rs`) and tells the loop its end.

mod attempt;
mod secured;

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::sync::Arc;
use std::time::Duration;

use belfry_proto::v1 as pb;
use pb::completion::Result as Ending;
use pb::executor_message::Message;
use pb::executor_reply::Message as Reply;
use pb::executor_service_client::ExecutorServiceClient;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming};

use attempt::{Deadline, Told, carry_out, compute};

const SLOTS: u32 = 8;
const NAMESPACE: &str = "conformance";
const GRACE: Duration = Duration::from_secs(10);
/// Time in which code ends that was told to. Then it is aborted.
const ABORT_AFTER: Duration = Duration::from_secs(1);
const HANDLERS: [&str; 10] =
    ["succeed", "fail", "wait", "stubborn", "compute", "blocked", "unknown", "unanswered", "extend", "key"];
/// Least number of started attempts that are remembered.
const REMEMBERED_MIN: usize = 10_000;
const FOR_EVER: Duration = Duration::from_secs(365 * 24 * 3600);

/// The state of a run that this executor holds.
enum Held {
    Asked { grant: pb::Grant, asked_at: Instant, cancelled: Option<u64> },
    Running { token: u64, tell: watch::Sender<Told>, deadline: Arc<Deadline> },
    Ended { completion: pb::Completion, ended_at: Instant },
}

type Ends = mpsc::UnboundedSender<(u64, pb::Completion)>;

struct Executor {
    /// The rule to break, or an empty text.
    broken: String,
    id: String,
    held: BTreeMap<u64, Held>,
    /// The attempts that were started last, and those before them.
    started: [HashSet<(u64, String, u32)>; 2],
    /// Offers that the leader may still make.
    allowed: u32,
    /// The longest attempt that the leader allows, with extensions.
    attempt_max: Duration,
    draining: bool,
    /// The last mark of a leader.
    mark: Vec<u8>,
    /// A leader has answered the declaration.
    has_declared: bool,
    outbound: Option<mpsc::Sender<pb::ExecutorMessage>>,
    ends: Ends,
}

/// A stream after its welcome.
struct Session {
    outbound: mpsc::Sender<pb::ExecutorMessage>,
    inbound: Streaming<pb::ExecutorReply>,
    keep_alive: Duration,
    attempt_max: Duration,
    /// The origin of its cluster, and the time of its restore.
    cluster: (String, i64),
    mark: Vec<u8>,
    is_declared: bool,
}

/// Ends the process when the judge is gone: stdin ends then.
fn end_with_the_judge() {
    std::thread::spawn(|| {
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        std::process::exit(1);
    });
}

#[tokio::main]
async fn main() {
    end_with_the_judge();
    let nodes = std::env::var("BELFRY_ENDPOINT").expect("the judge sets it");
    let nodes: Vec<_> = nodes.split(',').map(str::to_owned).collect();
    let (ends, mut ended) = mpsc::unbounded_channel();
    let mut executor = Executor {
        broken: std::env::args().nth(1).unwrap_or_default(),
        id: random_id(),
        held: BTreeMap::new(),
        started: Default::default(),
        allowed: 0,
        attempt_max: Duration::ZERO,
        draining: false,
        mark: Vec::new(),
        has_declared: false,
        outbound: None,
        ends,
    };
    let mut terminated = signal(SignalKind::terminate()).expect("a process can listen for SIGTERM");
    let mut grace_ends_at = None;
    let (mut session, mut dials) = (None, 0);
    let mut dialling = Box::pin(dial(nodes[0].clone(), executor.hello(), Duration::ZERO));
    let (mut keep_alive_at, mut silent) = (Instant::now(), 0);
    let mut served = (String::new(), 0);
    while !(executor.draining && executor.held.is_empty()) {
        tokio::select! {
            dialled = &mut dialling, if session.is_none() => match dialled {
                Ok(opened) if executor.breaks("DIAL-6") || !is_replaced(&opened.cluster, &served) => {
                    executor.has_declared |= opened.is_declared;
                    let is_too_old = !executor.has_declared && !declaration().is_empty();
                    assert!(!is_too_old || executor.breaks("SET-2"), "the cluster is too old to take schedules");
                    served.clone_from(&opened.cluster);
                    executor.mark.clone_from(&opened.mark);
                    (dials, silent, keep_alive_at) = (0, 0, Instant::now() + opened.keep_alive);
                    executor.attempt_max = if executor.breaks("EXTEND-2") { FOR_EVER } else { opened.attempt_max };
                    executor.welcomed(opened.outbound.clone());
                    session = Some(opened);
                }
                Err(_) if executor.breaks("DIAL-1") => return,
                Ok(_) | Err(_) => {
                    dials += 1;
                    let wait = Duration::from_millis(50 << (dials / nodes.len()).min(6));
                    dialling = Box::pin(dial(nodes[dials % nodes.len()].clone(), executor.hello(), wait));
                }
            },
            said = next_of(&mut session) => {
                silent = 0;
                if let Some(reply) = said.as_ref().filter(|reply| !reply.mark.is_empty() && !executor.breaks("DIAL-7")) {
                    executor.mark = reply.mark.to_vec();
                }
                match said {
                    Some(pb::ExecutorReply { message: Some(reply), .. }) => executor.hear(reply),
                    Some(pb::ExecutorReply { message: None, .. }) if !executor.breaks("DIAL-5") => {}
                    Some(_) | None => (session, dials) = (None, dials + 1),
                }
            }
            () = sleep_until(keep_alive_at), if session.is_some() => {
                let keep_alive = session.as_ref().map_or(FOR_EVER, |session| session.keep_alive);
                (keep_alive_at, silent) = (Instant::now() + keep_alive, silent + 1);
                executor.say(Message::KeepAlive(pb::KeepAlive {}));
                executor.say_extensions();
                if silent > 3 && !executor.breaks("ALIVE-2") {
                    session = None;
                }
            }
            Some((run, completion)) = ended.recv() => executor.ended(run, completion),
            _ = terminated.recv() => {
                if executor.breaks("DRAIN-3") {
                    return;
                }
                executor.drain();
                grace_ends_at = Some(Instant::now() + if executor.breaks("DRAIN-2") { Duration::ZERO } else { GRACE });
            }
            () = sleep_until(grace_ends_at.unwrap_or_else(|| Instant::now() + FOR_EVER)) => {
                grace_ends_at = None;
                executor.tell_all(Ending::Failed);
            }
        }
        executor.give_credit();
        // The stream is lost if either half is.
        if session.is_some() != executor.outbound.is_some() {
            (session, executor.outbound) = (None, None);
            executor.disconnected();
            dialling = Box::pin(dial(nodes[dials % nodes.len()].clone(), executor.hello(), Duration::ZERO));
        }
    }
}

fn is_replaced((origin, restored): &(String, i64), served: &(String, i64)) -> bool {
    *restored < served.1 && (origin.is_empty() || *origin == served.0)
}

async fn next_of(session: &mut Option<Session>) -> Option<pb::ExecutorReply> {
    match session {
        Some(session) => session.inbound.message().await.ok().flatten(),
        None => std::future::pending().await,
    }
}

/// Opens a stream: Hello goes first, and the welcome comes back.
async fn dial(node: String, hello: pb::Hello, wait: Duration) -> Result<Session, Status> {
    sleep(wait).await;
    let open = async {
        let broken = std::env::args().nth(1).unwrap_or_default();
        let connected = secured::connect(&node, &broken).await;
        let (channel, token) = connected.map_err(|error| Status::unavailable(error.to_string()))?;
        let (outbound, messages) = mpsc::channel(10_000);
        let hello = pb::ExecutorMessage { message: Some(Message::Hello(hello)) };
        outbound.try_send(hello).expect("a new channel has room");
        let mut request = Request::new(ReceiverStream::new(messages));
        if let Some(token) = token {
            let header = format!("Bearer {token}").parse().expect("a token has letters and digits");
            request.metadata_mut().insert("authorization", header);
        }
        let mut inbound = ExecutorServiceClient::new(channel).session(request).await?.into_inner();
        let pb::ExecutorReply { message, mark } = inbound.message().await?.unwrap_or_default();
        match message {
            Some(Reply::Welcome(welcome)) => {
                let keep_alive = Duration::from_millis(welcome.keep_alive_ms.into());
                let cluster = (welcome.origin_cluster_id, welcome.restored_unix_ms);
                let attempt_max = Duration::from_millis(welcome.attempt_max_ms);
                Ok(Session {
                    outbound,
                    inbound,
                    keep_alive,
                    attempt_max,
                    cluster,
                    mark: mark.into(),
                    is_declared: welcome.declared.is_some(),
                })
            }
            other => Err(Status::unavailable(format!("no welcome: {other:?}"))),
        }
    };
    timeout(Duration::from_secs(5), open).await.unwrap_or_else(|_| Err(Status::unavailable("no answer")))
}

/// The schedules that the judge asks for, as Hello carries them. Empty if it asks for none.
fn declaration() -> Vec<u8> {
    if std::env::var_os("BELFRY_CONFORMANCE_DECLARE").is_none() {
        return Vec::new();
    }
    let cron = pb::rule::Rule::Cron(pb::Cron { expression: "0 2 * * *".into(), ..Default::default() });
    let handler =
        pb::target::Target::Handler(pb::HandlerTarget { handler: "succeed".into(), ..Default::default() });
    let schedule = pb::Schedule {
        timing: Some(pb::Timing { include: vec![pb::Rule { rule: Some(cron) }], ..Default::default() }),
        target: Some(pb::Target { target: Some(handler) }),
        ..Default::default()
    };
    let nightly = pb::DeclaredSchedule {
        schedule_id: "nightly".into(),
        schedule: Some(schedule),
        ..Default::default()
    };
    let name = format!("namespaces/{NAMESPACE}/owners/conformance");
    prost::Message::encode_to_vec(&pb::DeclareSchedulesRequest {
        name,
        schedules: vec![nightly],
        ..Default::default()
    })
}

fn random_id() -> String {
    format!("{:016x}", RandomState::new().build_hasher().finish())
}

impl Executor {
    fn breaks(&self, rule: &str) -> bool {
        self.broken == rule
    }

    /// Sends a message. A stream without room ends: the next one begins with everything that has no answer.
    fn say(&mut self, message: Message) {
        let message = pb::ExecutorMessage { message: Some(message) };
        self.outbound.take_if(|outbound| outbound.try_send(message).is_err());
    }

    fn hello(&self) -> pb::Hello {
        let held = self.held.iter().filter_map(|(run, held)| {
            let (fencing_token, extended_for_ms) = match held {
                Held::Asked { .. } => return None,
                Held::Running { token, deadline, .. } => (*token, deadline.extended_for_ms()),
                Held::Ended { completion, .. } => (completion.fencing_token, 0),
            };
            Some(pb::Held { run_id: *run, fencing_token, extended_for_ms })
        });
        pb::Hello {
            executor_id: if self.breaks("DIAL-2") { random_id() } else { self.id.clone() },
            handlers: HANDLERS.map(str::to_owned).to_vec(),
            namespaces: vec![NAMESPACE.to_owned()],
            slots: SLOTS,
            held: if self.breaks("DIAL-3") { Vec::new() } else { held.collect() },
            sends_output: self.breaks("OUTPUT-1"),
            mark: self.mark.clone().into(),
            declaration: declaration().into(),
            has_declared: self.has_declared && !self.breaks("SET-1"),
            ..Default::default()
        }
    }

    /// Begins a stream: everything without an answer is said again.
    fn welcomed(&mut self, outbound: mpsc::Sender<pb::ExecutorMessage>) {
        (self.outbound, self.allowed) = (Some(outbound), 0);
        if self.draining && !self.breaks("DRAIN-1") {
            self.say(Message::Drain(pb::Drain {}));
        }
        for run in self.held.keys().copied().collect::<Vec<_>>() {
            self.say_again(run);
        }
    }

    fn say_again(&mut self, run: u64) {
        match self.held.get_mut(&run) {
            Some(Held::Asked { grant, asked_at, .. }) if self.broken != "BEGIN-3" => {
                *asked_at = Instant::now();
                let attempt = grant.attempt;
                self.say(Message::Begins(pb::Begins { begins: vec![pb::Begin { run_id: run, attempt }] }));
            }
            Some(Held::Ended { completion, ended_at }) if self.broken != "RESULT-1" => {
                let ended_ago = if self.broken == "RESULT-4" { Duration::ZERO } else { ended_at.elapsed() };
                let ended_ago_ms = u64::try_from(ended_ago.as_millis()).unwrap_or(u64::MAX);
                let completions = vec![pb::Completion { ended_ago_ms, ..completion.clone() }];
                self.say(Message::Completions(pb::Completions { completions }));
            }
            Some(_) | None => {}
        }
    }

    /// Tells the leader the deadlines that were extended.
    fn say_extensions(&mut self) {
        let running = self.held.iter().filter_map(|(run, held)| match held {
            Held::Running { token, deadline, .. } => Some(pb::Extension {
                run_id: *run,
                fencing_token: *token,
                for_ms: deadline.extended_for_ms(),
            }),
            Held::Asked { .. } | Held::Ended { .. } => None,
        });
        let extensions: Vec<_> = running.filter(|extension| extension.for_ms > 0).collect();
        if !extensions.is_empty() && !self.attempt_max.is_zero() && !self.breaks("EXTEND-1") {
            self.say(Message::Extensions(pb::Extensions { extensions }));
        }
    }

    fn disconnected(&mut self) {
        if self.breaks("DIAL-4") {
            self.tell_all(Ending::Failed);
        }
    }

    fn free(&self) -> u32 {
        let busy = self.held.values().filter(|held| !matches!(held, Held::Ended { .. })).count();
        SLOTS.saturating_sub(u32::try_from(busy).unwrap_or(u32::MAX))
    }

    fn give_credit(&mut self) {
        let free = if self.breaks("GRANT-2") { SLOTS + 1 } else { self.free() };
        let count = free.saturating_sub(self.allowed);
        if count > 0 && !self.draining && self.outbound.is_some() {
            self.allowed += count;
            self.say(Message::Credits(pb::Credits { count }));
        }
    }

    fn hear(&mut self, reply: Reply) {
        match reply {
            Reply::Grants(grants) => grants.grants.into_iter().for_each(|grant| self.offered(grant)),
            Reply::BeginReplies(replies) => replies.replies.iter().for_each(|reply| self.answered(reply)),
            Reply::CompletionAcks(acks) => acks.acks.iter().for_each(|ack| self.acknowledged(ack)),
            Reply::Cancels(cancels) => cancels.cancels.iter().for_each(|cancel| self.cancelled(cancel)),
            Reply::DrainRequest(_) => self.drain(),
            Reply::Welcome(_) | Reply::Check(_) | Reply::KeepAlive(_) | Reply::OutputRequests(_) => {}
        }
    }

    fn offered(&mut self, grant: pb::Grant) {
        self.allowed = self.allowed.saturating_sub(1);
        let (run_id, attempt) = (grant.run_id, grant.attempt);
        if matches!(self.held.get(&run_id), Some(Held::Asked { grant, .. }) if grant.attempt == attempt) {
            return;
        }
        let started = (run_id, grant.run.clone(), attempt);
        let is_known =
            self.held.contains_key(&run_id) || self.started.iter().any(|some| some.contains(&started));
        let is_own = grant.run.split('/').nth(1) == Some(NAMESPACE) || self.breaks("GRANT-3");
        let is_offered = is_own && HANDLERS.contains(&grant.handler.as_str());
        if self.draining || self.free() == 0 || (is_known && !self.breaks("BEGIN-2")) || !is_offered {
            if !self.breaks("GRANT-1") {
                self.say(Message::Declines(pb::Declines { run_ids: vec![run_id] }));
            }
            return;
        }
        if self.breaks("BEGIN-1") {
            println!("began {} 0", grant.run);
        }
        self.held.insert(run_id, Held::Asked { grant, asked_at: Instant::now(), cancelled: None });
        self.say(Message::Begins(pb::Begins { begins: vec![pb::Begin { run_id, attempt }] }));
    }

    fn answered(&mut self, reply: &pb::BeginReply) {
        let (run_id, is_lost) = (reply.run_id, reply.lost_fencing_token != 0);
        let fencing_token = if is_lost { reply.lost_fencing_token } else { reply.fencing_token };
        let Some(Held::Asked { grant, asked_at, cancelled }) = self.held.get(&run_id) else { return };
        let is_late = asked_at.elapsed() >= Duration::from_millis(grant.lease_duration_ms);
        let (grant, is_cancelled) = (grant.clone(), *cancelled == Some(fencing_token));
        if fencing_token == 0 {
            self.held.remove(&run_id);
            return;
        }
        let unstarted = match () {
            () if is_lost && !self.breaks("BEGIN-5") => Some(Ending::NotStarted),
            () if is_cancelled => Some(Ending::Cancelled),
            () if self.draining || (is_late && !self.breaks("BEGIN-4")) => Some(Ending::NotStarted),
            () => None,
        };
        if let Some(result) = unstarted {
            let result = result.into();
            return self
                .ended(run_id, pb::Completion { run_id, fencing_token, result, ..Default::default() });
        }
        if grant.handler == "blocked"
            && !std::path::Path::new(&*String::from_utf8_lossy(&grant.payload)).exists()
        {
            let (result, message) = (Ending::NotStarted.into(), "the file is missing".to_owned());
            let mut report = pb::Completion { run_id, fencing_token, result, message, ..Default::default() };
            if !self.breaks("RESULT-7") {
                report.set_detail(pb::completion::Detail::Blocked);
            }
            return self.ended(run_id, report);
        }
        if self.started[0].len() == REMEMBERED_MIN {
            self.started[1] = std::mem::take(&mut self.started[0]);
        }
        self.started[0].insert((run_id, grant.run.clone(), grant.attempt));
        if self.breaks("ALIVE-1") && grant.handler == "compute" {
            compute(&String::from_utf8_lossy(&grant.payload));
        }
        let (tell, told) = watch::channel(Told::default());
        let deadline = Arc::new(Deadline::new(&grant, self.attempt_max, &self.broken));
        self.held
            .insert(run_id, Held::Running { token: fencing_token, tell, deadline: Arc::clone(&deadline) });
        let (ends, broken) = (self.ends.clone(), self.broken.clone());
        tokio::spawn(async move {
            let mut grant = grant;
            if grant.period_key.is_empty() || broken == "GRANT-4" {
                grant.period_key.clone_from(&grant.idempotency_key);
            }
            let completion = carry_out(grant, fencing_token, told, deadline, &broken).await;
            // The loop ends only when nothing is held.
            let _ = ends.send((run_id, completion));
        });
    }

    fn ended(&mut self, run: u64, completion: pb::Completion) {
        self.held.insert(run, Held::Ended { completion, ended_at: Instant::now() });
        if self.breaks("RESULT-1") {
            // It is said once.
            self.broken.clear();
            self.say_again(run);
            "RESULT-1".clone_into(&mut self.broken);
            return;
        }
        self.say_again(run);
    }

    fn acknowledged(&mut self, ack: &pb::CompletionAck) {
        let is_same = |held: &Held| matches!(held, Held::Ended { completion, .. } if completion.fencing_token == ack.fencing_token);
        if self.held.get(&ack.run_id).is_some_and(is_same) && (ack.accepted || !self.breaks("RESULT-5")) {
            self.held.remove(&ack.run_id);
        }
    }

    fn cancelled(&mut self, cancel: &pb::Cancel) {
        let is_any = self.breaks("CANCEL-1");
        match self.held.get_mut(&cancel.run_id) {
            Some(Held::Asked { cancelled, .. }) if self.broken != "CANCEL-3" => {
                *cancelled = Some(cancel.fencing_token)
            }
            Some(Held::Running { token, tell, .. })
                if (*token == cancel.fencing_token || is_any) && self.broken != "CANCEL-2" =>
            {
                let end_at = Instant::now() + Duration::from_millis(cancel.grace_ms);
                let is_first = tell.borrow().why.is_none();
                if is_first || self.broken != "CANCEL-4" {
                    tell.send_modify(|told| told.ask(Ending::Cancelled, end_at));
                }
            }
            Some(_) | None => {}
        }
    }

    fn drain(&mut self) {
        self.draining = true;
        if !self.breaks("DRAIN-1") {
            self.say(Message::Drain(pb::Drain {}));
        }
    }

    /// Tells all running code to end.
    fn tell_all(&self, why: Ending) {
        for held in self.held.values() {
            if let Held::Running { tell, .. } = held {
                tell.send_modify(|told| told.ask(why, Instant::now() + ABORT_AFTER));
            }
        }
    }
}
