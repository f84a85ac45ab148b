//! The answers of the leader to an executor, by its [`Manners`](super::Manners).

use std::time::Duration;

use belfry_proto::v1 as pb;
use pb::executor_message::Message;
use pb::executor_reply::Message as Reply;
use tokio::time::Instant;

use super::{Answers, Stage, TICK, millis, short};
use crate::breach::{Breach, check};
use crate::node::Stream;

impl Stage {
    pub(super) fn welcome(&mut self, mut stream: Stream) -> Result<(), Breach> {
        let first = stream.first.take();
        let words = first.as_ref().map_or("(no message)".to_owned(), |first| format!("{first:?}"));
        self.note(format!("← {}", short(&words)));
        self.book.dialled(first)?;
        self.stream = Some(stream);
        self.silent_ticks = 0;
        let keep_alive_ms = u32::try_from(millis(self.manners.keep_alive)).unwrap_or(u32::MAX);
        let (term, attempt_max_ms) = (self.book.streams.into(), millis(self.manners.attempt_max));
        let (origin_cluster_id, restored_unix_ms) = ("judge".to_owned(), self.manners.restored_unix_ms);
        let welcome = pb::Welcome {
            keep_alive_ms,
            term,
            attempt_max_ms,
            origin_cluster_id,
            restored_unix_ms,
            refusal: String::new(),
            knows_details: true,
            declared: (self.manners.takes_declarations && !self.book.hello.declaration.is_empty())
                .then(Default::default),
        };
        self.say(Reply::Welcome(welcome));
        Ok(())
    }

    /// Counts the silence of the executor. Its leases are lost when it is silent for longer than they last.
    pub(super) fn tick(&mut self) -> Result<(), Breach> {
        self.silent_ticks += 1;
        let silence = TICK * self.silent_ticks;
        let held =
            self.book.attempts().filter(|(_, attempt)| attempt.answered > 0 && attempt.acknowledged == 0);
        let leases = held.map(|(_, attempt)| Duration::from_millis(attempt.grant.lease_duration_ms));
        // Real clusters allow no lease that is shorter. A scenario does, for an answer that comes too late.
        let lease = leases.filter(|lease| *lease >= 2 * self.manners.keep_alive).min();
        let is_lost = self.stream.is_some() && lease.is_some_and(|lease| silence > lease);
        check("ALIVE-1", !is_lost, "a sign of life within the lease", format!("silence for {silence:?}"))
    }

    pub(super) fn hear(&mut self, message: pb::ExecutorMessage) -> Result<(), Breach> {
        self.silent_ticks = 0;
        let Some(message) = message.message else {
            return Err(Breach::new("DIAL-2", "messages of the contract", "an empty message"));
        };
        if !matches!(message, Message::KeepAlive(_)) {
            self.note(format!("← {}", short(&format!("{message:?}"))));
        }
        match message {
            Message::Hello(_) => Err(Breach::new("DIAL-2", "one Hello on each stream", "a second one")),
            // No scenario asks for a check, and a leader drops an answer that it does not wait for.
            Message::Checked(_) => Ok(()),
            Message::Credits(credits) => self.book.credited(credits.count),
            Message::Begins(begins) => {
                self.begin(&begins.begins);
                Ok(())
            }
            Message::Completions(completions) => self.complete(&completions.completions),
            Message::Declines(declines) => {
                declines.run_ids.iter().for_each(|run| self.book.declined(*run));
                Ok(())
            }
            Message::KeepAlive(_) => {
                if self.manners.answers_keep_alives {
                    self.say(Reply::KeepAlive(pb::KeepAlive {}));
                }
                Ok(())
            }
            Message::Drain(_) => {
                self.book.draining = true;
                Ok(())
            }
            Message::Outputs(outputs) => {
                self.book.outputs.extend(outputs.outputs);
                Ok(())
            }
            Message::Extensions(extensions) => {
                self.book.extensions.extend(extensions.extensions);
                Ok(())
            }
            Message::Progress(_) => Ok(()),
        }
    }

    fn begin(&mut self, begins: &[pb::Begin]) {
        let mut replies = Vec::new();
        for begin in begins {
            let id = self.book.asked(begin);
            // Real leaders refuse an attempt whose end they know.
            let id = id
                .filter(|id| self.manners.begins != Answers::Refused && self.book.of(*id).acknowledged == 0);
            let fencing_token = id.map_or(0, |id| self.book.lease(id));
            if let Some(id) = id
                && self.manners.begins == Answers::Given
            {
                self.book.answered(id);
            }
            replies.push(pb::BeginReply { run_id: begin.run_id, fencing_token, lost_fencing_token: 0 });
        }
        if self.manners.begins != Answers::Lost {
            self.say(Reply::BeginReplies(pb::BeginReplies { replies }));
        }
    }

    fn complete(&mut self, completions: &[pb::Completion]) -> Result<(), Breach> {
        let now = Instant::now();
        let mut acks = Vec::new();
        for completion in completions {
            let id = self.book.reported(completion, now)?;
            let pb::Completion { run_id, fencing_token, .. } = *completion;
            acks.push(pb::CompletionAck {
                run_id,
                fencing_token,
                accepted: self.manners.completions == Answers::Given,
            });
            if self.manners.completions != Answers::Lost {
                self.book.acknowledged(id);
            }
        }
        if self.manners.completions != Answers::Lost {
            self.say(Reply::CompletionAcks(pb::CompletionAcks { acks }));
        }
        Ok(())
    }
}
