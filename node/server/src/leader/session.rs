//! One executor's stream.
//!
//! A session reads its stream and passes batches on; it does not wait for their commit. A slow
//! executor delays no other: when its outbox is full, its stream ends, and it dials again with
//! a list of the runs that it holds.

use std::fmt::Display;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::command::{Begin, Completion, Retryable};
use belfry_core::run::{AttemptResult, OutputFile, Report};
use belfry_core::{AttemptNo, FencingToken, RunId, State, UnixMillis};
use belfry_proto::v1 as pb;
use belfry_proto::v1::executor_service_server::ExecutorService;
use bytes::Bytes;
use futures_util::{FutureExt as _, Stream, StreamExt};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Request, Response, Status, Streaming};

use super::commit::{BeginBatch, CompletionBatch, ENTRY_BYTES_MAX};
use super::dispatch::{Executor, SessionId};
use super::dispatch_loop::Event;
use super::expiry;
use super::hello::NAME_BYTES_MAX;
use super::latest_notes::{Progress, lease_of};
use super::marks::{Heard, visitors};
use super::questions::Answers;
use super::refused::{self, Refusal};
use super::{Declarations, Leader, Reign, Shared};
use crate::access::{Caller, Guard, Purpose};
use crate::errors::{self, ApiError};

/// Messages in the outbox of one executor.
const OUTBOX_MAX: usize = 256;

/// Runs in one message of an executor.
const RUNS_PER_MESSAGE_MAX: usize = 4096;

/// Bytes of output kept with a run, counted from its end.
const OUTPUT_TAIL_BYTES_MAX: usize = 64 * 1024;

/// Bytes of a message kept with a run.
const MESSAGE_BYTES_MAX: usize = 1024;
/// Limits of the place of an output: those of Linux for the names of machines, with a domain, and for paths.
const HOST_BYTES_MAX: usize = 255;
const PATH_BYTES_MAX: usize = 4096;

/// Bytes of a progress note: one line.
const PROGRESS_BYTES_MAX: usize = 256;

/// Longest time of one attempt, extensions included. Beyond a day, the next run of a daily schedule would
/// wait. Large queue services allow 12 hours.
const ATTEMPT_MAX: Duration = Duration::from_secs(24 * 3600);

/// Longest silence of a new stream before its Hello.
const HELLO_TIMEOUT: Duration = Duration::from_secs(10);

/// Handlers that the log names of an executor.
const LOGGED_HANDLERS_MAX: usize = 16;

type Reply = Result<pb::ExecutorReply, Status>;

/// The queue of messages to one executor. It never waits: if it is full or closed, the session ends.
#[derive(Clone)]
pub(super) struct Outbox {
    sender: mpsc::Sender<Reply>,
    ended: CancellationToken,
}

impl Outbox {
    /// Creates an empty outbox, and the end from which the stream takes its messages.
    pub(super) fn open(ended: CancellationToken) -> (Self, mpsc::Receiver<Reply>) {
        let (sender, receiver) = mpsc::channel(OUTBOX_MAX);
        (Self { sender, ended }, receiver)
    }

    pub(super) fn send(&self, message: pb::executor_reply::Message) {
        self.send_marked(message, Bytes::new());
    }

    /// Sends a message with one of the [marks](super::marks).
    pub(super) fn send_marked(&self, message: pb::executor_reply::Message, mark: Bytes) {
        if self.sender.try_send(Ok(pb::ExecutorReply { message: Some(message), mark })).is_err() {
            self.end();
        }
    }

    /// Sends a message that may get lost. Returns false if the session is busy or over.
    pub(super) fn send_if_idle(&self, message: pb::executor_reply::Message) -> bool {
        let reply = pb::ExecutorReply { message: Some(message), mark: Bytes::new() };
        self.room() > 0 && self.sender.try_send(Ok(reply)).is_ok()
    }

    /// The number of messages with grants that fit. Half of the outbox is reserved
    /// for replies and acknowledgements.
    pub(super) fn room(&self) -> usize {
        self.sender.capacity().saturating_sub(OUTBOX_MAX / 2)
    }

    /// Ends the session. The executor dials again and reports the runs that it holds.
    pub(super) fn end(&self) {
        self.ended.cancel();
    }
}

/// The executor service of this node. It answers while the node leads.
pub struct ExecutorSessions {
    leader: Arc<Leader>,
    guard: Guard,
    next_session: AtomicU64,
}

impl ExecutorSessions {
    /// Creates the service of a leader.
    pub fn new(leader: Arc<Leader>, guard: Guard) -> Self {
        Self { leader, guard, next_session: AtomicU64::new(1) }
    }
}

#[tonic::async_trait]
impl ExecutorService for ExecutorSessions {
    type SessionStream = Pin<Box<dyn Stream<Item = Reply> + Send>>;

    async fn session(
        &self,
        request: Request<Streaming<pb::ExecutorMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        // Of two streams of an executor, the later one counts, however long each waits.
        let session = SessionId(self.next_session.fetch_add(1, Ordering::Relaxed));
        let Some(reign) = self.leader.begun().await else {
            return Err(errors::not_leader(&self.leader.replica));
        };
        let caller = Caller::of(&request);
        let mut messages = request.into_inner();
        let greeting = hello(&reign, self.leader.declarations(), &caller, &mut messages).await?;
        let mandate = Mandate { caller, guard: self.guard.clone(), judged_at: Instant::now() };
        let (outbox, receiver) = Outbox::open(reign.ended.child_token());
        let ended = outbox.ended.clone();
        tokio::spawn(serve(reign, session, mandate, greeting, messages, outbox));
        // When the session ends, tell the executor to dial again, without waiting for the rest of the outbox.
        let replies = ReceiverStream::new(receiver).take_until(async move { ended.cancelled().await });
        let end = futures_util::stream::once(async { Err(ApiError::DialAgain.status()) });
        Ok(Response::new(Box::pin(replies.chain(end))))
    }
}

/// The first message of a stream.
struct Greeting {
    executor: Executor,
    /// The leases that it holds.
    held: Vec<pb::Held>,
    mark: bytes::Bytes,
    answers: Answers,
    /// The answer to its declaration.
    declared: Option<pb::Declared>,
    /// The executor counts for its declared set until this is dropped.
    counts: DropGuard,
}

/// Reads the first message of a stream. A refusal is the answer to the call itself.
async fn hello(
    reign: &Reign,
    declarations: &Declarations,
    caller: &Caller,
    messages: &mut Streaming<pb::ExecutorMessage>,
) -> Result<Greeting, Status> {
    let refuse = |field: &str, why: String| Err(errors::invalid_argument(field, &why));
    let first = match tokio::time::timeout(HELLO_TIMEOUT, messages.message()).await {
        Ok(message) => message?,
        Err(_elapsed) => return refuse("hello", "the first message of a session must come at once".into()),
    };
    let Some(pb::executor_message::Message::Hello(hello)) = first.and_then(|first| first.message) else {
        return refuse("hello", "the first message of a session must be Hello".into());
    };
    let limits = &reign.shared.limits;
    super::hello::check(&hello, limits.slots_max)?;
    let handlers = hello.handlers.iter().map(|handler| handler.as_str().into()).collect();
    let pool = if hello.pool.is_empty() { "default" } else { &hello.pool };
    if let Err(denied) = caller.may_execute(pool) {
        // REFUSED-2
        note_refusal(reign, caller, pb::ExecutorStatus { pool: pool.into(), ..Default::default() }, &denied);
        return Err(ApiError::from(denied).into());
    }
    let Shared { marks, replica, clock, .. } = &*reign.shared;
    let heard = reign.ended.run_until_cancelled(marks.hear(replica, &hello.mark, clock.now()));
    match tokio::time::timeout(HELLO_TIMEOUT, heard).await.ok().flatten() {
        Some(Heard::Welcome) => {}
        Some(Heard::Visitor(signed_at)) => {
            let executor = pb::ExecutorStatus {
                executor_id: caller.executor_id(pool, hello.executor_id),
                display_name: clipped(hello.display_name, NAME_BYTES_MAX),
                pool: pool.into(),
                ..Default::default()
            };
            return Err(visitors::refuse(&reign.shared, caller, executor, signed_at).await);
        }
        Some(Heard::Undecided) | None => return Err(ApiError::DialAgain.status()),
    }
    let gone = reign.ended.child_token();
    let counts = gone.clone().drop_guard();
    let declared = declarations.bring(&hello, pool, caller, &gone).await?;
    let mut executor = Executor::new(
        // An id belongs to its account: it is shown to others, and they could say it.
        caller.executor_id(pool, hello.executor_id).into(),
        clipped(hello.display_name, NAME_BYTES_MAX),
        clipped(hello.version, NAME_BYTES_MAX),
        pool.into(),
        handlers,
        hello.slots,
    )
    .with_labels(hello.labels.into_iter().map(|(key, value)| (key.into(), value.into())).collect())
    .with_namespaces(hello.namespaces.into_iter().map(ArcStr::from).collect())
    .with_handler_slots(
        hello.handler_slots.into_iter().map(|(handler, slots)| (handler.into(), slots)).collect(),
    );
    (executor.owner, executor.timed) = super::declared::names_in(&hello.declaration).unwrap_or_default();
    executor.takes_params = hello.takes_params;
    executor.takes_siblings = hello.takes_siblings;
    (executor.knows_items, executor.has_fixed_name) = (hello.knows_items, hello.has_fixed_name);
    let answers = Answers { output: hello.sends_output, checks: hello.answers_checks };
    Ok(Greeting { executor, held: hello.held, mark: hello.mark, answers, declared, counts })
}

/// Remembers that an executor was turned away or cut off. It has an id if it was connected.
fn note_refusal(reign: &Reign, caller: &Caller, mut executor: pb::ExecutorStatus, cause: &impl Display) {
    let Some(token) = caller.token() else { return };
    let (account, token) = (account_of(caller, &executor.pool), belfry_core::object::token_id(&token.hash));
    executor.refusal = refused::in_words(&account, cause);
    let (had_right, at) = (!executor.executor_id.is_empty(), reign.shared.clock.now());
    reign.shared.refused.note(Refusal { account, token, had_right, executor, at });
}

/// The name of the caller's account that may execute a pool, or else of its first one.
fn account_of(caller: &Caller, pool: &str) -> ArcStr {
    let executing = caller.accounts().iter().find(|account| account.may_execute(pool));
    executing.or(caller.account()).map(|account| account.name.clone()).unwrap_or_default()
}

/// The right of an executor to its runs.
#[derive(Clone)]
struct Mandate {
    caller: Caller,
    guard: Guard,
    judged_at: Instant,
}

/// Time between two judgements of an executor. It sends a sign of life as often.
const JUDGE_EVERY: Duration = Duration::from_secs(1);
/// Time between two judgements of an executor that is silent.
const JUDGE_SILENT_EVERY: Duration = Duration::from_secs(5);
/// Time after which an executor with an expired token dials again. It may have a new one by then.
const EXPIRED_FOR: Duration = Duration::from_secs(60);

impl Mandate {
    /// Judges the executor by its present rights, if that is due.
    fn renew(&mut self, pool: &str) -> Result<(), ApiError> {
        if self.judged_at.elapsed() >= JUDGE_EVERY {
            self.judged_at = Instant::now();
            self.caller = self.guard.again(&self.caller, Purpose::Session)?;
            self.caller.may_execute(pool)?;
        }
        Ok(())
    }

    /// Reports whether the executor may begin runs. With an expired token it may only report their ends.
    fn may_begin(&self, now: UnixMillis) -> bool {
        !self.caller.is_expired(now)
    }

    /// The reason why the executor may begin no runs, for people. `None` if it may.
    fn refusal(&self, pool: &str, now: UnixMillis) -> Option<String> {
        if self.may_begin(now) {
            return None;
        }
        let cause = self.guard.again(&self.caller, Purpose::Call).err()?;
        Some(refused::in_words(&account_of(&self.caller, pool), &cause))
    }

    /// Keeps the begins and completions that the executor may ask for, and returns the others. The numbers and tokens
    /// of runs can be guessed, so they must be its own runs, or such of a pool that it may execute.
    fn keep_own<T>(
        &self,
        reign: &Reign,
        executor: &str,
        items: &mut Vec<T>,
        run: impl Fn(&T) -> RunId,
    ) -> Vec<T> {
        if self.caller.token().is_none() {
            return Vec::new();
        }
        let may_begin = self.may_begin(reign.shared.clock.now());
        let is_allowed = |state: &State, item: &mut T| {
            let Some(run) = state.run(run(item)) else { return false };
            let is_own = run.state.lease().is_some_and(|lease| *lease.executor == *executor);
            let pool = || Some(&state.schedule(run.schedule)?.definition_of(run.generation).pool);
            is_own || (may_begin && pool().is_some_and(|pool| self.caller.may_execute(pool).is_ok()))
        };
        reign.shared.replica.read(|state| items.extract_if(.., |item| !is_allowed(state, item)).collect())
    }
}

/// Reads one stream to its end.
async fn serve(
    reign: Arc<Reign>,
    session: SessionId,
    mut mandate: Mandate,
    greeting: Greeting,
    mut messages: Streaming<pb::ExecutorMessage>,
    outbox: Outbox,
) {
    let Greeting { mut executor, held, mark, answers, declared, counts } = greeting;
    let id = executor.executor_id.clone();
    let name = ArcStr::from(executor.display_name.as_str());
    let pool = executor.pool.clone();
    let handlers: Vec<_> = executor.handlers.iter().take(LOGGED_HANDLERS_MAX).collect();
    tracing::info!(
        executor = %id, name = executor.display_name, pool = %executor.pool, slots = executor.slots,
        ?handlers, "executor connected"
    );
    let refusal = mandate.refusal(&pool, reign.shared.clock.now());
    let began_expired = refusal.is_some();
    match refusal {
        Some(refusal) => {
            tracing::warn!(executor = %id, "the token of an executor has expired: it begins no more runs");
            (executor.draining, executor.refusal) = (true, refusal);
        }
        None => reign.shared.refused.forget(&account_of(&mandate.caller, &pool), &pool),
    }
    let status = executor.status();
    let is_cut_off = std::sync::atomic::AtomicBool::new(false);
    let cut_off = |caller: &Caller, error: ApiError| {
        if is_cut_off.swap(true, Ordering::Relaxed) {
            return;
        }
        tracing::warn!(executor = %id, %error, "an executor is cut off");
        note_refusal(&reign, caller, status.clone(), &error);
    };
    let ended = outbox.ended.clone();
    let (mut silent, last, of) = (mandate.clone(), mandate.clone(), pool.clone());
    let judged = async {
        loop {
            if silent.caller.token().is_some()
                && let Err(error) = silent.renew(&of)
            {
                return cut_off(&silent.caller, error);
            }
            tokio::time::sleep(JUDGE_SILENT_EVERY).await;
        }
    };
    let work = async {
        let mut counts = (!began_expired).then_some(counts);
        let runs = held.iter().map(|held| held.run_id).collect();
        let lost = reign.shared.replica.read(|state| expiry::reported_elsewhere(state, &id, &runs));
        // Store the extensions before the executor counts as heard. From then on the leader gives up
        // attempts that overran without one.
        let extensions = held.into_iter().filter(|held| held.extended_for_ms > 0);
        extend(&reign, &id, extensions.map(|held| (held.run_id, held.fencing_token, held.extended_for_ms)));
        reign.shared.liveness.hear(&id, Instant::now());
        let lineage = reign.shared.replica.lineage();
        let welcome = pb::Welcome {
            origin_cluster_id: lineage.origin,
            restored_unix_ms: lineage.restored_at.map_or(0, |at| at.0),
            keep_alive_ms: u32::try_from(reign.shared.limits.keep_alive.as_millis()).unwrap_or(u32::MAX),
            term: reign.term,
            attempt_max_ms: u64::try_from(ATTEMPT_MAX.as_millis()).expect("a day fits"),
            knows_details: true,
            refusal: executor.refusal.clone(),
            declared,
        };
        reign.shared.marks.renew(&reign.shared.replica, reign.shared.clock.now());
        outbox.send_marked(pb::executor_reply::Message::Welcome(welcome), reign.shared.marks.newest_or(mark));
        // Questions come after the welcome, which is the first message.
        reign.shared.questions.joined(&id, session, outbox.clone(), answers);
        let joined = Event::Joined { session, executor: Box::new(executor), outbox: outbox.clone() };
        if reign.events.send(joined).await.is_err() {
            return;
        }
        for lost in lost.chunks(expiry::BATCH_MAX) {
            expiry::lose(&reign.shared, reign.shared.clock.now(), lost.to_vec()).await;
        }
        let begun_at = Instant::now();
        while let Ok(Some(message)) = messages.message().await {
            if let Err(error) = mandate.renew(&pool) {
                cut_off(&mandate.caller, error);
                break;
            }
            let is_expired = !mandate.may_begin(reign.shared.clock.now());
            if is_expired && (!began_expired || begun_at.elapsed() >= EXPIRED_FOR) {
                // The executor dials again, by a newer token if it has one.
                break;
            }
            reign.shared.liveness.hear(&id, Instant::now());
            if matches!(message.message, Some(pb::executor_message::Message::Drain(_))) {
                drop(counts.take());
            }
            let handled = handle(&reign, session, &mandate, (&id, &name), &outbox, message);
            if heard_meanwhile(&reign, &id, handled).await.is_none() {
                break;
            }
        }
    };
    tokio::select! {
        // After a panic the session ends like any other, and the executor dials again.
        _ = AssertUnwindSafe(work).catch_unwind() => {}
        () = judged => {}
        () = ended.cancelled() => {}
    }
    // The removal of a cluster key ends the connection before the stream is judged again.
    if let Err(unknown) = last.guard.again(&last.caller, Purpose::Session) {
        cut_off(&last.caller, unknown.into());
    }
    outbox.end();
    reign.shared.questions.left(&id, session);
    tracing::info!(executor = %id, "executor disconnected");
    // Ignore the error: the dispatch loop ends with its reign.
    let _ = reign.events.send(Event::Left { session }).await;
}

/// Waits for `handled`. Meanwhile the executor counts as heard: if the queues of this node are full, nothing
/// reads the stream, and the silence is not the executor's.
async fn heard_meanwhile(
    reign: &Reign,
    executor: &ArcStr,
    handled: impl Future<Output = Option<()>>,
) -> Option<()> {
    let mut handled = std::pin::pin!(handled);
    loop {
        match tokio::time::timeout(reign.shared.limits.keep_alive, &mut handled).await {
            Ok(result) => return result,
            Err(_still_waiting) => reign.shared.liveness.hear(executor, Instant::now()),
        }
    }
}

/// Passes one message on. Returns `None` if the session should end.
async fn handle(
    reign: &Reign,
    session: SessionId,
    mandate: &Mandate,
    (executor, executor_name): (&ArcStr, &ArcStr),
    outbox: &Outbox,
    message: pb::ExecutorMessage,
) -> Option<()> {
    use pb::executor_message::Message;
    match message.message? {
        Message::Hello(_) => None,
        Message::KeepAlive(_) => {
            outbox.send_marked(
                pb::executor_reply::Message::KeepAlive(pb::KeepAlive {}),
                reign.shared.marks.newest(),
            );
            Some(())
        }
        Message::Credits(credits) => {
            reign.events.send(Event::Credits { session, count: credits.count }).await.ok()
        }
        Message::Progress(progress) => {
            note(reign, executor, progress.notes);
            Some(())
        }
        Message::Outputs(outputs) => {
            reign.shared.questions.answer(executor, outputs.outputs);
            Some(())
        }
        Message::Checked(checked) => {
            reign.shared.questions.checked(executor, checked);
            Some(())
        }
        Message::Extensions(extensions) => {
            let extensions = extensions.extensions.into_iter().take(RUNS_PER_MESSAGE_MAX);
            extend(reign, executor, extensions.map(|one| (one.run_id, one.fencing_token, one.for_ms)));
            Some(())
        }
        Message::Drain(_) => reign.events.send(Event::Draining { session }).await.ok(),
        Message::Declines(declines) => {
            let runs = declines.run_ids.into_iter().take(RUNS_PER_MESSAGE_MAX).map(RunId).collect();
            reign.events.send(Event::Declined { session, runs }).await.ok()
        }
        Message::Begins(begins) => {
            if begins.begins.len() > RUNS_PER_MESSAGE_MAX {
                return None;
            }
            let begins = begins.begins.into_iter();
            let mut begins: Vec<_> = begins
                .map(|begin| Begin { run: RunId(begin.run_id), attempt: AttemptNo(begin.attempt) })
                .collect();
            let refused = mandate.keep_own(reign, executor, &mut begins, |begin| begin.run);
            refuse_begins(outbox, &refused);
            if begins.is_empty() {
                return Some(());
            }
            let runs = begins.iter().map(|begin| begin.run).collect();
            reign.events.send(Event::Settled { session, runs }).await.ok()?;
            let (executor, executor_name) = (executor.clone(), executor_name.clone());
            let batch = BeginBatch { session, executor, executor_name, begins, outbox: outbox.clone() };
            let bytes = batch.weight_bytes();
            reign.begins.send(batch, bytes).await
        }
        Message::Completions(completions) => {
            if completions.completions.len() > RUNS_PER_MESSAGE_MAX {
                return None;
            }
            let received_at = reign.shared.clock.now();
            let sent = completions.completions;
            let mut completions = Vec::with_capacity(sent.len());
            for sent in sent {
                completions.push(completion(sent, received_at)?);
            }
            let refused = mandate.keep_own(reign, executor, &mut completions, |completion| completion.run);
            refuse_completions(outbox, &refused);
            let runs: Vec<_> = completions.iter().map(|completion| completion.run).collect();
            reign.shared.progress.forget(runs.iter().copied());
            reign.shared.extended.forget(runs.iter().copied());
            reign.events.send(Event::Ended { session, runs }).await.ok()?;
            for completions in in_parts(completions) {
                let texts =
                    completions.iter().map(|it| it.report.output_tail.len() + it.report.message.len());
                let texts = texts.sum();
                let turn = reign.shared.replica.bulk_turn(texts).await;
                let batch =
                    CompletionBatch { session, completions, received_at, outbox: outbox.clone(), turn };
                let bytes = size_of_val(&*batch.completions) + batch.weight_bytes();
                reign.completions.send(batch, bytes).await?;
            }
            Some(())
        }
    }
}

fn refuse_begins(outbox: &Outbox, refused: &[Begin]) {
    if refused.is_empty() {
        return;
    }
    let replies =
        refused.iter().map(|begin| pb::BeginReply { run_id: begin.run.0, ..Default::default() }).collect();
    outbox.send(pb::executor_reply::Message::BeginReplies(pb::BeginReplies { replies }));
}

/// Answers completions, so that the executor repeats them no more.
fn refuse_completions(outbox: &Outbox, refused: &[Completion]) {
    if refused.is_empty() {
        return;
    }
    let acks = refused.iter().map(|completion| pb::CompletionAck {
        run_id: completion.run.0,
        fencing_token: completion.token.0,
        accepted: false,
    });
    outbox.send(pb::executor_reply::Message::CompletionAcks(pb::CompletionAcks { acks: acks.collect() }));
}

/// Stores progress notes about attempts that the executor holds (NOTE-1).
fn note(reign: &Reign, executor: &ArcStr, notes: Vec<pb::ProgressNote>) {
    let mut notes = notes;
    notes.truncate(RUNS_PER_MESSAGE_MAX);
    reign.shared.replica.read(|state| {
        notes.retain(|note| {
            let lease = lease_of(state, RunId(note.run_id), FencingToken(note.fencing_token));
            lease.is_some_and(|lease| lease.executor == *executor)
        });
    });
    for note in notes {
        let progress = Progress { text: clipped(note.text, PROGRESS_BYTES_MAX), is_blocked: note.blocked };
        reign.shared.progress.note(RunId(note.run_id), FencingToken(note.fencing_token), progress);
    }
}

/// Stores extended deadlines of attempts that the executor holds. An extension is a run, a
/// token and the milliseconds from now.
fn extend(reign: &Reign, executor: &ArcStr, extensions: impl Iterator<Item = (u64, u64, u64)>) {
    let extensions: Vec<_> = extensions.collect();
    if extensions.is_empty() {
        return;
    }
    let now = reign.shared.clock.now();
    let until: Vec<_> = reign.shared.replica.read(|state| {
        let held = |(run, token, for_ms)| {
            let (run, token) = (RunId(run), FencingToken(token));
            Some((
                run,
                token,
                extended_until(state, executor, run, token, Duration::from_millis(for_ms), now)?,
            ))
        };
        extensions.into_iter().filter_map(held).collect()
    });
    for (run, token, until) in until {
        reign.shared.extended.note(run, token, until);
    }
}

/// The extended deadline of an attempt whose executor asked for `wanted` more time. It is at most one
/// attempt timeout from now, and at most [`ATTEMPT_MAX`] after the begin. Returns `None` if the
/// executor does not hold the attempt.
fn extended_until(
    state: &State,
    executor: &ArcStr,
    run: RunId,
    token: FencingToken,
    wanted: Duration,
    now: UnixMillis,
) -> Option<UnixMillis> {
    let lease = lease_of(state, run, token).filter(|lease| lease.executor == *executor)?;
    let run = state.run(run)?;
    let policies = &state.schedule(run.schedule)?.definition_of(run.generation).policies;
    Some(now.plus(wanted.min(policies.attempt_timeout)).min(lease.begun_at.plus(ATTEMPT_MAX)))
}

/// Splits completions into parts that each fit a log entry. An entry that is refused for its size
/// would be refused on every retry.
fn in_parts(mut completions: Vec<Completion>) -> Vec<Vec<Completion>> {
    let (mut cuts, mut bytes) = (Vec::new(), 0);
    for (at, completion) in completions.iter().enumerate() {
        let weight = completion.report.weight_bytes();
        if at > 0 && bytes + weight > ENTRY_BYTES_MAX as u64 {
            cuts.push(at);
            bytes = 0;
        }
        bytes += weight;
    }
    // Cut from the end, so that the first part stays where it is. Most messages have no other.
    let mut parts: Vec<_> = cuts.into_iter().rev().map(|at| completions.split_off(at)).collect();
    if !completions.is_empty() {
        parts.push(completions);
    }
    parts.reverse();
    parts
}

/// Length of the path at which signed work is followed. With a longer one the run is UNKNOWN.
const FOLLOW_AT_BYTES_MAX: usize = 2048;

/// The exit codes by which a shell or a container reports a signal that its executor has not seen: 128 and its number.
const SIGNAL_EXIT_CODES: std::ops::RangeInclusive<i32> = 129..=159;

/// Reads a completion and cuts its texts to the size that is kept. Returns `None` if it has no result.
fn completion(completion: pb::Completion, now: UnixMillis) -> Option<Completion> {
    use pb::completion::{Detail, Result as Wire};
    let result = match (completion.result(), completion.detail()) {
        (Wire::NotStarted | Wire::Failed, Detail::Blocked) => AttemptResult::Blocked,
        (Wire::NotStarted, Detail::BlockedHere) => AttemptResult::BlockedHere,
        (Wire::Failed, Detail::Unknown) => AttemptResult::Unknown,
        (Wire::Failed, Detail::Unanswered) => AttemptResult::Unanswered,
        (Wire::Failed, Detail::Doubtful) => AttemptResult::Doubtful,
        (Wire::Failed, Detail::Killed) => AttemptResult::Killed,
        (Wire::Failed, _) if completion.exit_code.is_some_and(|code| SIGNAL_EXIT_CODES.contains(&code)) => {
            AttemptResult::Killed
        }
        (Wire::Succeeded, _) => AttemptResult::Succeeded,
        (Wire::Failed, _) => AttemptResult::Failed,
        (Wire::TimedOut, _) => AttemptResult::TimedOut,
        (Wire::NotStarted, _) => AttemptResult::NotStarted,
        // Executors report this only after a request to cancel, which every member then understands.
        (Wire::Cancelled, _) => AttemptResult::Cancelled,
        (Wire::Unspecified, _) => return None,
    };
    let sequel = completion.sequel.map(|sequel| *sequel).unwrap_or_default();
    let wait = Duration::from_millis(sequel.retry_after_ms.saturating_sub(completion.ended_ago_ms));
    let wished = result == AttemptResult::Blocked && !wait.is_zero();
    let blocked = wished.then(|| belfry_core::run::Blocked::until(now.plus(wait.min(ATTEMPT_MAX))));
    let is_handed_on =
        result == AttemptResult::Unknown && (1..=FOLLOW_AT_BYTES_MAX).contains(&sequel.follow_at.len());
    let output = completion.output_tail;
    let tail_from = output.len().saturating_sub(OUTPUT_TAIL_BYTES_MAX);
    Some(Completion {
        run: RunId(completion.run_id),
        token: FencingToken(completion.fencing_token),
        result,
        ended_ago: Duration::from_millis(completion.ended_ago_ms),
        retryable: if completion.non_retryable { Retryable::Never } else { Retryable::Perhaps },
        report: Report {
            exit_code: completion.exit_code,
            message: clipped(completion.message, MESSAGE_BYTES_MAX),
            // Copy the output. A slice would keep the whole message in memory.
            output_tail: Bytes::copy_from_slice(&output[tail_from..]),
            output_bytes: completion.output_bytes,
            output_file: completion.output_file.and_then(|file| output_file(*file)),
            blocked,
            follow_at: is_handed_on.then(|| Box::new(sequel.follow_at)),
            ..Report::default()
        },
    })
}

/// Reads where an output is. A place that was cut would be another one, so a longer one is dropped, and an empty one, too.
fn output_file(file: pb::OutputFile) -> Option<Box<OutputFile>> {
    let pb::OutputFile { host, path, missing_bytes } = file;
    let fits = (1..=HOST_BYTES_MAX).contains(&host.len()) && (1..=PATH_BYTES_MAX).contains(&path.len());
    fits.then(|| Box::new(OutputFile { host, path, missing_bytes }))
}

/// Cuts a text to at most `max` bytes, between two characters.
fn clipped(mut text: String, max: usize) -> String {
    if text.len() > max {
        let end = (0..=max).rev().find(|at| text.is_char_boundary(*at)).unwrap_or(0);
        text.truncate(end);
        text.shrink_to_fit();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::leader::expiry::tests::{EXECUTOR, NOW, running};

    #[test]
    fn an_extension_is_one_timeout_from_now_on_and_has_an_end() {
        let (state, run, token) = running();
        let hour = Duration::from_secs(3600);
        let until = |executor: &str, token, wanted, now| {
            extended_until(&state, &executor.into(), run, token, wanted, now)
        };
        assert_eq!(until(EXECUTOR, token, hour / 2, NOW), Some(NOW.plus(hour / 2)));
        assert_eq!(until(EXECUTOR, token, 30 * hour, NOW), Some(NOW.plus(hour)), "its attempt timeout");
        let late = NOW.plus(ATTEMPT_MAX - hour / 4);
        assert_eq!(until(EXECUTOR, token, hour, late), Some(NOW.plus(ATTEMPT_MAX)));
        assert_eq!(until("other", token, hour, NOW), None);
        assert_eq!(until(EXECUTOR, FencingToken(99), hour, NOW), None);
    }

    #[test]
    fn completions_are_cut_into_parts_that_fit_an_entry() {
        let with_output = |run: u64, bytes: usize| Completion {
            run: RunId(run),
            token: FencingToken(run),
            result: AttemptResult::Failed,
            ended_ago: Duration::ZERO,
            retryable: Retryable::Perhaps,
            report: Report { output_tail: vec![b'x'; bytes].into(), ..Report::default() },
        };
        let half = ENTRY_BYTES_MAX / 2;
        let completions = vec![
            with_output(1, half),
            with_output(2, half - 100),
            with_output(3, half),
            with_output(4, 2 * ENTRY_BYTES_MAX),
            with_output(5, 0),
        ];
        let parts: Vec<Vec<_>> = in_parts(completions)
            .iter()
            .map(|part| part.iter().map(|completion| completion.run.0).collect())
            .collect();
        assert_eq!(parts, [vec![1, 2], vec![3], vec![4], vec![5]]);
    }
}
