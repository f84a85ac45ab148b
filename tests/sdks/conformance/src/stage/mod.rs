//! The leader's side of a scenario: two nodes, one executor, and the book about both.
//!
//! A leader answers by itself, as a real one does. A scenario changes its [`Manners`], and says what it expects.

mod answers;

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use belfry_proto::v1 as pb;
use pb::completion::Result as Ending;
use pb::executor_reply::Message as Reply;
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, timeout_at};

use crate::book::{AttemptId, Book, words};
use crate::breach::{Breach, check};
use crate::lock::Lock;
use crate::node::{self, Door, Node, Stream};
use crate::scenarios::Need;
use crate::subject::{Event, Program, Subject};

/// Longest wait for anything that an executor does at once. Loaded machines and interpreters need some of it.
pub(crate) const PATIENCE: Duration = Duration::from_secs(10);
/// Longest wait for the first Hello: virtual machines start slowly.
const START_PATIENCE: Duration = Duration::from_secs(30);
/// Interval at which silence is measured. It is counted in ticks, so that a judge that stood still blames nobody.
const TICK: Duration = Duration::from_millis(50);
/// Lines of evidence that are kept.
const EVIDENCE_MAX: usize = 25;
const LAST_WORDS_MAX: usize = 10;

/// The lease of an offer, unless a scenario chooses another one.
const LEASE: Duration = Duration::from_secs(20);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3600);
const ATTEMPT_MAX: Duration = Duration::from_secs(24 * 3600);

/// The treatment of a kind of message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answers {
    /// Committed and answered.
    Given,
    /// Committed, and the answer is lost.
    Lost,
    /// Answered by a refusal.
    Refused,
}

/// The behaviour of the leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Manners {
    pub(crate) begins: Answers,
    pub(crate) completions: Answers,
    pub(crate) answers_keep_alives: bool,
    /// Holds for streams that begin from now on.
    pub(crate) keep_alive: Duration,
    /// The time of the restore that made the cluster, for streams that begin from now on.
    pub(crate) restored_unix_ms: i64,
    /// The longest attempt with extensions, for streams that begin from now on. Zero: no extensions.
    pub(crate) attempt_max: Duration,
    /// Welcome answers a declaration, as from feature level 9 on.
    pub(crate) takes_declarations: bool,
}

const POLITE: Manners = Manners {
    begins: Answers::Given,
    completions: Answers::Given,
    answers_keep_alives: true,
    keep_alive: Duration::from_secs(1),
    restored_unix_ms: 0,
    attempt_max: ATTEMPT_MAX,
    takes_declarations: true,
};

pub(crate) struct Stage {
    pub(crate) book: Book,
    pub(crate) manners: Manners,
    pub(crate) door: Arc<Door>,
    /// The key of the cluster, if it has one.
    pub(crate) lock: Option<Arc<Lock>>,
    pub(crate) subject: Subject,
    /// The end of the process.
    pub(crate) exit: Option<ExitStatus>,
    scenario: &'static str,
    nodes: [Option<Node>; 2],
    dialled: mpsc::Receiver<Stream>,
    stream: Option<Stream>,
    ticks: Interval,
    silent_ticks: u32,
    may_exit: bool,
    last_run: u64,
    began_at: Instant,
    evidence: VecDeque<String>,
    folder: TempDir,
}

enum Happened {
    Dialled(Box<Stream>),
    Said(Option<Box<pb::ExecutorMessage>>),
    Process(io::Result<Event>),
    Tick,
}

impl Stage {
    /// Starts the nodes and the executor.
    pub(crate) fn start(scenario: &'static str, program: &Program, need: Option<Need>) -> io::Result<Self> {
        let has_key = need == Some(Need::Tls);
        let folder = tempfile::tempdir()?;
        let door = Arc::new(Door::default());
        let lock = has_key.then(|| Lock::new(folder.path())).transpose()?.map(Arc::new);
        let ([first, second], addresses, dialled): (_, [SocketAddr; 2], _) =
            node::start(&door, lock.as_ref())?;
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ok(Self {
            book: Book::default(),
            manners: Manners {
                takes_declarations: need != Some(Need::Declaration { is_taken: false }),
                ..POLITE
            },
            door,
            subject: Subject::start(program, &addresses, folder.path(), lock.as_deref(), need)?,
            lock,
            exit: None,
            scenario,
            nodes: [Some(first), Some(second)],
            dialled,
            stream: None,
            ticks,
            silent_ticks: 0,
            may_exit: false,
            last_run: 0,
            began_at: Instant::now(),
            evidence: VecDeque::new(),
            folder,
        })
    }

    /// Waits for the first stream.
    pub(crate) async fn open(&mut self) -> Result<(), Breach> {
        self.within(START_PATIENCE, "DIAL-1", "the executor dials a node", |book| book.streams > 0).await
    }

    // ---- offers

    /// An offer of a new run, not sent yet.
    pub(crate) fn grant(&mut self, handler: &str, payload: impl Into<Vec<u8>>) -> pb::Grant {
        self.last_run += 1;
        let run = format!("namespaces/conformance/schedules/{}/runs/{}", self.scenario, self.last_run);
        pb::Grant {
            run_id: self.last_run,
            idempotency_key: run.clone(),
            run,
            attempt: 1,
            max_attempts: 3,
            handler: handler.to_owned(),
            payload: payload.into().into(),
            nominal_unix_ms: 1_800_000_000_000,
            scheduled_unix_ms: 1_800_000_000_000,
            window_start_unix_ms: 1_799_999_999_000,
            attempt_timeout_ms: millis(ATTEMPT_TIMEOUT),
            lease_duration_ms: millis(LEASE),
            ..Default::default()
        }
    }

    /// An offer of a new run that goes on until [`Stage::release`].
    pub(crate) fn grant_waiting(&mut self, handler: &str) -> pb::Grant {
        let path = self.folder.path().join((self.last_run + 1).to_string());
        self.grant(handler, path.as_os_str().as_encoded_bytes())
    }

    /// Lets the code of a waiting run end.
    pub(crate) fn release(&mut self, id: AttemptId) {
        self.note(format!("· run {} may end", id.run));
        std::fs::write(self.folder.path().join(id.run.to_string()), "")
            .expect("the folder of the scenario is there");
    }

    /// Sends offers, whatever the credit.
    pub(crate) fn send(&mut self, grants: Vec<pb::Grant>) -> Vec<AttemptId> {
        let ids = grants.iter().map(|grant| self.book.offered(grant.clone())).collect();
        self.say(Reply::Grants(pb::Grants { grants }));
        ids
    }

    /// Offers a run once the executor has room for it.
    pub(crate) async fn offer(&mut self, grant: pb::Grant) -> Result<AttemptId, Breach> {
        self.until("GRANT-2", "credit for the free slots", |book| book.credits > 0).await?;
        Ok(self.send(vec![grant]).remove(0))
    }

    /// Offers a waiting run, and waits until its code has started.
    pub(crate) async fn running(&mut self, handler: &str) -> Result<AttemptId, Breach> {
        let grant = self.grant_waiting(handler);
        let id = self.offer(grant).await?;
        self.until("BEGIN-1", format!("the code of run {} starts", id.run), |book| book.of(id).began > 0)
            .await?;
        Ok(id)
    }

    /// Carries a short run out. So all messages before it have been read.
    pub(crate) async fn fence(&mut self) -> Result<(), Breach> {
        let grant = self.grant("succeed", "fence");
        let id = self.offer(grant).await?;
        self.reported(id, Ending::Succeeded).await.map(|_| ())
    }

    // ---- expectations

    /// Plays on until the book shows what the rule asks for.
    pub(crate) async fn until(
        &mut self,
        rule: &'static str,
        expected: impl Into<String>,
        holds: impl Fn(&Book) -> bool,
    ) -> Result<(), Breach> {
        self.within(PATIENCE, rule, expected, holds).await
    }

    /// Plays on until the book shows what the rule asks for, or the time is up.
    pub(crate) async fn within(
        &mut self,
        limit: Duration,
        rule: &'static str,
        expected: impl Into<String>,
        holds: impl Fn(&Book) -> bool,
    ) -> Result<(), Breach> {
        let deadline = Instant::now() + limit;
        while !holds(&self.book) {
            if self.exit.is_some() {
                return Err(Breach::new("DRAIN-3", expected, "the process has ended before"));
            }
            match timeout_at(deadline, self.step()).await {
                Ok(stepped) => stepped?,
                Err(_) => {
                    return Err(Breach::new(rule, expected, format!("it did not come within {limit:?}")));
                }
            }
        }
        Ok(())
    }

    /// Plays on for a while.
    pub(crate) async fn pass(&mut self, time: Duration) -> Result<(), Breach> {
        let deadline = Instant::now() + time;
        while self.exit.is_none()
            && let Ok(stepped) = timeout_at(deadline, self.step()).await
        {
            stepped?;
        }
        Ok(())
    }

    /// Waits for the report of an attempt that comes to its own end.
    pub(crate) async fn reported(&mut self, id: AttemptId, result: Ending) -> Result<pb::Completion, Breach> {
        self.reported_by("RESULT-1", "RESULT-2", id, result).await
    }

    /// Waits for the report of an attempt, which must have this result because of a rule.
    pub(crate) async fn ended_by(
        &mut self,
        rule: &'static str,
        id: AttemptId,
        result: Ending,
    ) -> Result<(), Breach> {
        self.reported_by(rule, rule, id, result).await.map(|_| ())
    }

    async fn reported_by(
        &mut self,
        to_report: &'static str,
        to_say_so: &'static str,
        id: AttemptId,
        result: Ending,
    ) -> Result<pb::Completion, Breach> {
        let expected = format!("run {} is reported as {}", id.run, result.as_str_name());
        self.until(to_report, expected.clone(), |book| book.of(id).report().is_some()).await?;
        let report = self.book.of(id).report().expect("it was just seen").clone();
        check(to_say_so, report.result() == result, expected, words(&report))?;
        Ok(report)
    }

    // ---- the leader

    /// Sends a message on the present stream, if there is one.
    pub(crate) fn say(&mut self, reply: Reply) {
        // Keep-alives would push everything else out of the evidence.
        if !matches!(reply, Reply::KeepAlive(_)) {
            self.note(format!("→ {}", short(&format!("{reply:?}"))));
        }
        self.send_reply(pb::ExecutorReply { message: Some(reply), ..Default::default() });
    }

    /// Sends a keep-alive with a mark.
    pub(crate) fn mark(&mut self, mark: &'static str) {
        self.note(format!("→ the mark {mark:?}"));
        self.send_reply(pb::ExecutorReply {
            message: Some(Reply::KeepAlive(pb::KeepAlive {})),
            mark: mark.into(),
        });
    }

    /// Sends a message of a later release. Its kind is unknown to this one, so it reads as an empty message.
    pub(crate) fn say_something_new(&mut self) {
        self.note("→ (a message of a later release)".to_owned());
        self.send_reply(pb::ExecutorReply::default());
    }

    fn send_reply(&mut self, reply: pb::ExecutorReply) {
        if self.stream.as_ref().is_some_and(|stream| !stream.say(reply)) {
            self.stream = None;
        }
    }

    /// Answers a Begin by hand.
    pub(crate) fn answer(&mut self, id: AttemptId) {
        let fencing_token = self.book.lease(id);
        self.book.answered(id);
        let replies = vec![pb::BeginReply { run_id: id.run, fencing_token, lost_fencing_token: 0 }];
        self.say(Reply::BeginReplies(pb::BeginReplies { replies }));
    }

    /// Answers a Begin whose lease was lost meanwhile.
    pub(crate) fn answer_as_lost(&mut self, id: AttemptId) {
        let lost_fencing_token = self.book.lease(id);
        self.book.answered(id);
        let replies = vec![pb::BeginReply { run_id: id.run, fencing_token: 0, lost_fencing_token }];
        self.say(Reply::BeginReplies(pb::BeginReplies { replies }));
    }

    /// Tells an attempt to end, by the token of a lease.
    pub(crate) fn cancel(&mut self, id: AttemptId, fencing_token: u64, grace: Duration) {
        let reason = "by a user: wrong data".to_owned();
        let cancels = vec![pb::Cancel { run_id: id.run, fencing_token, grace_ms: millis(grace), reason }];
        self.say(Reply::Cancels(pb::Cancels { cancels }));
    }

    /// Ends the stream as a leader does whose reign is over.
    pub(crate) fn hang_up(&mut self) {
        self.note("· leadership moves: the stream ends".to_owned());
        if let Some(stream) = self.stream.take() {
            stream.end();
        }
    }

    /// Kills the node that has the stream.
    pub(crate) fn crash(&mut self) {
        self.note("· the node of the stream dies".to_owned());
        if let Some(stream) = self.stream.take() {
            self.nodes[stream.node] = None;
        }
    }

    /// Waits until the executor has dialled again.
    pub(crate) async fn next_stream(&mut self) -> Result<(), Breach> {
        let streams = self.book.streams;
        self.until("DIAL-1", "the executor dials again", |book| book.streams > streams).await
    }

    /// Ends the stream, and waits for the next one.
    pub(crate) async fn new_leader(&mut self) -> Result<(), Breach> {
        self.hang_up();
        self.next_stream().await
    }

    /// Sends SIGTERM to the executor. From now on it may end.
    pub(crate) fn terminate(&mut self) {
        self.note("· SIGTERM".to_owned());
        self.may_exit = true;
        self.subject.terminate();
    }

    /// Tells the executor to drain. From now on it may end.
    pub(crate) fn drain(&mut self) {
        self.may_exit = true;
        self.say(Reply::DrainRequest(pb::DrainRequest {}));
    }

    /// Lets the process end by itself.
    pub(crate) fn may_exit(&mut self) {
        self.may_exit = true;
    }

    /// Plays on until the process has ended. Returns false if it has not.
    pub(crate) async fn ends_within(&mut self, limit: Duration) -> Result<bool, Breach> {
        let deadline = Instant::now() + limit;
        while self.exit.is_none() {
            match timeout_at(deadline, self.step()).await {
                Ok(stepped) => stepped?,
                Err(_) => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Ends the executor, and checks the book.
    pub(crate) async fn close(&mut self) -> Result<(), Breach> {
        self.manners = POLITE;
        self.door.refuse(0);
        let left = self.book.attempts().filter(|(_, attempt)| attempt.ended < attempt.began);
        let left: Vec<_> = left.map(|(id, _)| id).collect();
        left.into_iter().for_each(|id| self.release(id));
        self.terminate();
        // Scenarios about drains judge whether it ends. Here only its last lines count.
        if self.ends_within(PATIENCE).await? { self.book.closed() } else { Ok(()) }
    }

    /// The last lines of the transcript and of the executor's log.
    pub(crate) fn evidence(&self) -> Vec<String> {
        let log = self.subject.last_words(LAST_WORDS_MAX).into_iter().map(|line| format!("stderr: {line}"));
        self.evidence.iter().cloned().chain(log).collect()
    }

    // ---- events

    async fn step(&mut self) -> Result<(), Breach> {
        let happened = tokio::select! {
            Some(stream) = self.dialled.recv() => Happened::Dialled(Box::new(stream)),
            said = next_of(&mut self.stream) => Happened::Said(said.map(Box::new)),
            event = self.subject.next(), if self.exit.is_none() => Happened::Process(event),
            _ = self.ticks.tick() => Happened::Tick,
        };
        match happened {
            Happened::Dialled(stream) => self.welcome(*stream),
            Happened::Said(Some(message)) => self.hear(*message),
            Happened::Said(None) => {
                self.note("← (the executor has ended the stream)".to_owned());
                self.stream = None;
                Ok(())
            }
            Happened::Process(Ok(Event::Line(line))) => {
                self.note(format!("* {}", short(&line)));
                self.book.wrote(&line)
            }
            Happened::Process(Ok(Event::Exited(status))) => {
                self.note(format!("* the process has ended: {status}"));
                self.exit = Some(status);
                check(
                    "DIAL-1",
                    self.may_exit,
                    "an executor that goes on",
                    format!("the process ended: {status}"),
                )
            }
            Happened::Process(Err(error)) => {
                Err(Breach::new("DIAL-1", "an executor that goes on", error.to_string()))
            }
            Happened::Tick => self.tick(),
        }
    }

    fn note(&mut self, line: String) {
        if self.evidence.len() == EVIDENCE_MAX {
            self.evidence.pop_front();
        }
        self.evidence.push_back(format!("{:7.3} {line}", self.began_at.elapsed().as_secs_f64()));
    }
}

async fn next_of(stream: &mut Option<Stream>) -> Option<pb::ExecutorMessage> {
    match stream {
        Some(stream) => stream.next().await,
        None => std::future::pending().await,
    }
}

/// Cuts a line to a length that people read.
fn short(line: &str) -> String {
    const CHARACTERS_MAX: usize = 300;
    match line.char_indices().nth(CHARACTERS_MAX) {
        Some((end, _)) => format!("{} …", &line[..end]),
        None => line.to_owned(),
    }
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
