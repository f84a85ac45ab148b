//! `TailRun`: the output of a run while it runs.
//!
//! ```text
//!   DUE ──► RUNNING: asks its executor for the next piece ──► over: the stored end of the output, then the state
//!    ▲                                                   │
//!    └──────────── another attempt follows ──────────────┘
//! ```
//! A reader has no queue: it asks for the next piece when its stream has room.
//!
//! - TAIL-2: each byte of an attempt is sent at most once, in order. A gap says that some before it are missing.
//! - TAIL-3: another process can take up an attempt, and its output begins anew. So does a reader, with a gap, if the
//!   process has written less than the reader has read. Otherwise the reader goes on at its position.

use std::time::Duration;

use arcstr::ArcStr;
use belfry_core::run::{Report, RunState};
use belfry_core::{FencingToken, LogPosition, RunId, State};
use belfry_proto::v1 as pb;
use belfry_schedule::Violations;
use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::watch::{Changes, Watching};
use super::{Api, encode};
use crate::access::Caller;
use crate::errors::ApiError;
use crate::leader::{NotAsked, Question};
use crate::names;

/// The longest time without a message. It lets a client tell a quiet run from a dead connection.
const SIGN_OF_LIFE_EVERY: Duration = Duration::from_secs(5);
/// The time between two looks at the ledger.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The time that an executor has to come back. A change of the leader takes seconds.
const AWAY_MAX: Duration = Duration::from_secs(10);
/// The time after which a question is repeated: the executor drops the oldest ones if there are very many.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// The present state of a run, for its readers.
enum Now {
    Running {
        attempt: u32,
        executor: ArcStr,
        executor_name: ArcStr,
        token: FencingToken,
    },
    /// No attempt runs. `report` is that of the last one.
    Idle {
        attempt: u32,
        report: Option<Report>,
        ended: Option<pb::run::State>,
    },
}

impl Now {
    fn of(state: &State, id: RunId) -> Option<Self> {
        let run = state.run(id)?;
        let attempt = run.attempt.0;
        Some(match &run.state {
            RunState::Running(lease) => Self::Running {
                attempt,
                executor: lease.executor.clone(),
                executor_name: lease.executor_name.clone(),
                token: lease.token,
            },
            RunState::Due { .. } | RunState::Ended { .. } => Self::Idle {
                attempt,
                report: state.report(id).cloned(),
                ended: run.state.ending().map(|_| encode::run_state(&run.state)),
            },
        })
    }
}

/// The place of a reader: the bytes up to `position` of the output of `attempt` were sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct OutputPosition {
    attempt: u32,
    position: u64,
}

impl OutputPosition {
    /// Moves to another attempt, which has an output of its own.
    fn turn_to(&mut self, attempt: u32) {
        if self.attempt != attempt {
            *self = Self { attempt, position: 0 };
        }
    }

    /// The message for a piece of output that begins at `position`.
    fn told(&mut self, position: u64, data: Bytes) -> pb::RunOutput {
        let gap = position != self.position;
        self.position = position + data.len() as u64;
        pb::RunOutput { data, gap, attempt: self.attempt, position, ..Default::default() }
    }

    /// The part of a report's output that was not sent yet.
    fn rest(&mut self, report: &Report) -> Option<pb::RunOutput> {
        let kept = report.output_tail.len() as u64;
        let size = report.output_bytes.max(kept);
        // Old executors do not tell the size. The reader may have had the kept part, too.
        let is_unknown = report.output_bytes == 0 && self.position > kept;
        if self.position == size || size == 0 || is_unknown {
            return None;
        }
        // TAIL-3
        let wanted = if self.position > size { 0 } else { self.position };
        let first = wanted.max(size - kept);
        let from = usize::try_from(first - (size - kept)).unwrap_or(usize::MAX);
        let data = report.output_tail.slice(from.min(report.output_tail.len())..);
        let told = self.told(first, data);
        self.position = size;
        Some(told)
    }
}

struct Reader {
    api: Api,
    watching: Watching,
    run: RunId,
    name: String,
    place: OutputPosition,
    question: Option<(FencingToken, Instant, Question<pb::Output>)>,
    /// The time since when the executor is away.
    away_since: Option<Instant>,
    applied: watch::Receiver<LogPosition>,
    begun_at: Instant,
    told_at: Option<Instant>,
    is_over: bool,
}

impl Api {
    pub(super) async fn tail(
        &self,
        caller: &Caller,
        request: pb::TailRunRequest,
    ) -> Result<Changes<pb::RunOutput>, ApiError> {
        let mut found = Violations::default();
        let name = found.take("name", names::parse_run(&request.name, self.name_max()));
        let (key, run) = found.or(name)?;
        let watching = Watching::begin(caller, Some(key.namespace.to_string()))?;
        let (run, _) = self.find_run(&caller.is_known(), &key, run, &request.name).await?;
        let reader = Reader {
            api: self.clone(),
            watching,
            run,
            name: request.name,
            place: OutputPosition { attempt: request.attempt, position: request.position },
            question: None,
            away_since: None,
            applied: self.0.replica.applied(),
            begun_at: Instant::now(),
            told_at: None,
            is_over: false,
        };
        Ok(Box::pin(futures_util::stream::unfold(Some(reader), |reader| async {
            let mut reader = reader.filter(|reader| !reader.is_over)?;
            match reader.next().await {
                Ok(output) => Some((Ok(output), Some(reader))),
                Err(error) => Some((Err(error.status()), None)),
            }
        })))
    }
}

impl Reader {
    async fn next(&mut self) -> Result<pb::RunOutput, ApiError> {
        loop {
            self.watching.go_on(&self.api.0.guard)?;
            self.applied.borrow_and_update();
            let replica = &self.api.0.replica;
            let now = replica.loads().outside(|| replica.read(|state| Now::of(state, self.run)))?;
            let now = now.ok_or_else(|| ApiError::RunNotFound { name: self.name.clone() })?;
            if let Some(output) = self.look(now).await? {
                self.told_at = Some(Instant::now());
                return Ok(output);
            }
        }
    }

    /// The next message, or `None` after some time or a change of the ledger.
    async fn look(&mut self, now: Now) -> Result<Option<pb::RunOutput>, ApiError> {
        match now {
            Now::Idle { attempt, report, ended } => {
                self.question = None;
                self.place.turn_to(attempt);
                let rest = report.and_then(|report| self.place.rest(&report));
                if let Some(state) = ended {
                    self.is_over = true;
                    let last = rest.unwrap_or_else(|| self.sign_of_life());
                    return Ok(Some(pb::RunOutput { state: state.into(), ..last }));
                }
                if rest.is_some() {
                    return Ok(rest);
                }
            }
            Now::Running { attempt, executor, executor_name, token } => {
                self.place.turn_to(attempt);
                self.ask(&executor, &executor_name, token)?;
            }
        }
        let Some(told_at) = self.told_at else {
            // The first message comes at once. That of a running run comes from its executor.
            if self.question.is_none() {
                return Ok(Some(self.sign_of_life()));
            }
            return self.hear(self.begun_at + SIGN_OF_LIFE_EVERY).await;
        };
        self.hear(told_at + SIGN_OF_LIFE_EVERY).await
    }

    /// Asks the executor for the next piece, unless that was done.
    fn ask(
        &mut self,
        executor: &ArcStr,
        executor_name: &ArcStr,
        token: FencingToken,
    ) -> Result<(), ApiError> {
        let is_open = |(asked, at, _): &(FencingToken, Instant, Question<pb::Output>)| {
            *asked == token && at.elapsed() < ASK_AGAIN_AFTER
        };
        if self.question.as_ref().is_some_and(is_open) {
            return Ok(());
        }
        let questions = self.api.0.leader.questions().ok_or(ApiError::NoLeader)?;
        let question = pb::OutputRequest {
            id: 0,
            run_id: self.run.0,
            fencing_token: token.0,
            position: self.place.position,
            at_once: self.told_at.is_none(),
        };
        let name = || if executor_name.is_empty() { executor.to_string() } else { executor_name.to_string() };
        self.question = match questions.ask(executor, question) {
            Ok(question) => {
                self.away_since = None;
                Some((token, Instant::now(), question))
            }
            Err(NotAsked::TooOld) => return Err(ApiError::ExecutorTooOld { executor: name() }),
            Err(NotAsked::Away) if self.away_since.get_or_insert_with(Instant::now).elapsed() > AWAY_MAX => {
                return Err(ApiError::ExecutorAway { executor: name() });
            }
            Err(NotAsked::Away) => None,
        };
        Ok(())
    }

    /// Waits for the answer of the executor, a change of the ledger, or the time of the next sign of life.
    async fn hear(&mut self, sign_at: Instant) -> Result<Option<pb::RunOutput>, ApiError> {
        let leadership = self.api.0.leader.reign_ended().ok_or(ApiError::NoLeader)?;
        let answer = async {
            match &mut self.question {
                Some((_, _, question)) => question.answer().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = self.api.0.stop.cancelled() => return Err(ApiError::NodeStopping),
            () = leadership.cancelled() => return Err(ApiError::NoLeader),
            answer = answer => {
                self.question = None;
                if let Some(output) = answer {
                    return Ok(Some(self.place.told(output.position, output.data)));
                }
            }
            () = sleep_until(sign_at) => return Ok(Some(self.sign_of_life())),
            changed = self.applied.changed() => {
                if changed.is_err() {
                    return Err(ApiError::NodeStopping);
                }
            }
        }
        // On a busy cluster something changes all the time.
        sleep(LOOK_EVERY).await;
        Ok(None)
    }

    fn sign_of_life(&self) -> pb::RunOutput {
        let OutputPosition { attempt, position } = self.place;
        pb::RunOutput { attempt, position, ..Default::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(output: &'static str, size: u64) -> Report {
        Report { output_tail: output.into(), output_bytes: size, ..Report::default() }
    }

    fn rest(position: u64, report: &Report) -> Option<(Bytes, bool, u64)> {
        let mut place = OutputPosition { attempt: 1, position };
        let told = place.rest(report)?;
        assert_eq!(place.rest(report), None, "TAIL-2: once");
        Some((told.data, told.gap, told.position))
    }

    #[test]
    fn tail_2_the_rest_follows_what_was_sent() {
        let whole = report("one\ntwo\n", 8);
        assert_eq!(rest(0, &whole), Some(("one\ntwo\n".into(), false, 0)));
        assert_eq!(rest(4, &whole), Some(("two\n".into(), false, 4)));
        assert_eq!(rest(8, &whole), None);
        let cut = report("two\n", 8);
        assert_eq!(rest(4, &cut), Some(("two\n".into(), false, 4)));
        assert_eq!(rest(6, &cut), Some(("o\n".into(), false, 6)));
        assert_eq!(rest(1, &cut), Some(("two\n".into(), true, 4)));
        // Retention has dropped the output.
        assert_eq!(rest(1, &report("", 8)), Some((Bytes::new(), true, 8)));
        // The size is unknown: the report is that of an older executor.
        assert_eq!(rest(0, &report("one\n", 0)), Some(("one\n".into(), false, 0)));
    }

    #[test]
    fn tail_3_a_reader_begins_anew_with_another_process() {
        let mut place = OutputPosition { attempt: 1, position: 9 };
        let told = place.told(0, "one\n".into());
        assert_eq!((told.gap, told.position, place.position), (true, 0, 4));
        assert_eq!(rest(9, &report("one\n", 4)), Some(("one\n".into(), true, 0)));
        assert_eq!(rest(9, &report("", 0)), None, "it wrote nothing");
    }

    #[test]
    fn another_attempt_has_an_output_of_its_own() {
        let mut place = OutputPosition { attempt: 1, position: 9 };
        place.turn_to(1);
        assert!(!place.told(9, "x".into()).gap);
        place.turn_to(2);
        let told = place.told(0, "y".into());
        assert_eq!((told.gap, told.attempt, told.position), (false, 2, 0));
        assert!(place.told(5, "z".into()).gap);
    }
}
