//! An executor that a test controls: it begins and completes runs only when told to.

use std::collections::VecDeque;

use belfry_proto::v1::executor_message::Message;
use belfry_proto::v1::executor_reply::Message as Reply;
use belfry_proto::v1::executor_service_client::ExecutorServiceClient;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::*;

pub(super) struct Hand {
    messages: mpsc::Sender<pb::ExecutorMessage>,
    replies: Streaming<pb::ExecutorReply>,
    /// Offered runs that the test has not taken yet.
    grants: VecDeque<pb::Grant>,
}

/// A run with the right to execute it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Lease {
    pub(super) run_id: u64,
    pub(super) fencing_token: u64,
}

impl Hand {
    /// Connects with `slots` for a handler, and gives no credit.
    pub(super) async fn dial(alone: &Alone, handler: &str, slots: u32) -> Self {
        Self::dial_over(alone.channel.clone(), "hand", handler, slots).await
    }

    /// Connects under an id, over any connection.
    pub(super) async fn dial_over(channel: Channel, id: &str, handler: &str, slots: u32) -> Self {
        let hello =
            pb::Hello { executor_id: id.into(), handlers: vec![handler.into()], slots, ..Default::default() };
        Self::dial_with(channel, hello).await
    }

    /// Connects with any first message.
    pub(super) async fn dial_with(channel: Channel, hello: pb::Hello) -> Self {
        let (messages, outgoing) = mpsc::channel(64);
        let message = pb::ExecutorMessage { message: Some(Message::Hello(hello)) };
        messages.send(message).await.unwrap();
        let mut client = ExecutorServiceClient::new(channel);
        let replies = client.session(ReceiverStream::new(outgoing)).await.unwrap().into_inner();
        let mut hand = Self { messages, replies, grants: VecDeque::new() };
        assert!(matches!(hand.hear().await, Reply::Welcome(_)));
        hand
    }

    async fn say(&self, message: Message) {
        self.messages.send(pb::ExecutorMessage { message: Some(message) }).await.unwrap();
    }

    async fn hear(&mut self) -> Reply {
        self.replies.message().await.unwrap().expect("the session goes on").message.unwrap()
    }

    /// Waits for a reply that is no grant. Grants are kept.
    async fn hear_answer(&mut self) -> Reply {
        loop {
            match self.hear().await {
                Reply::Grants(grants) => self.grants.extend(grants.grants),
                other => return other,
            }
        }
    }

    /// Asks for no more offers.
    pub(super) async fn drain(&self) {
        self.say(Message::Drain(pb::Drain {})).await;
    }

    /// Gives credit for `count` runs.
    pub(super) async fn give_credit(&self, count: u32) {
        self.say(Message::Credits(pb::Credits { count })).await;
    }

    /// Sends keep-alives without reading the answers, until its stream ends.
    pub(super) async fn talk_to_the_end(&self) {
        let message = pb::ExecutorMessage { message: Some(Message::KeepAlive(pb::KeepAlive {})) };
        while self.messages.send(message.clone()).await.is_ok() {}
    }

    /// Waits for the next offered run.
    pub(super) async fn next_grant(&mut self) -> pb::Grant {
        loop {
            if let Some(grant) = self.grants.pop_front() {
                return grant;
            }
            match self.hear().await {
                Reply::Grants(grants) => self.grants.extend(grants.grants),
                other => panic!("{other:?} instead of grants"),
            }
        }
    }

    /// Waits for `count` cancelled runs.
    pub(super) async fn next_cancels(&mut self, count: usize) -> Vec<u64> {
        let mut told = Vec::new();
        while told.len() < count {
            let Reply::Cancels(cancels) = self.hear_answer().await else { panic!("no cancels") };
            told.extend(cancels.cancels.into_iter().map(|cancel| cancel.run_id));
        }
        told
    }

    /// Waits for the status that ends the stream.
    pub(super) async fn end(&mut self) -> Status {
        loop {
            if let Err(status) = self.replies.message().await {
                return status;
            }
        }
    }

    /// Gives credit for `count` runs, and waits until they are offered.
    pub(super) async fn take(&mut self, count: u32) -> Vec<pb::Grant> {
        self.give_credit(count).await;
        while self.grants.len() < count as usize {
            match self.hear().await {
                Reply::Grants(grants) => self.grants.extend(grants.grants),
                other => panic!("{other:?} instead of grants"),
            }
        }
        self.grants.drain(..).collect()
    }

    /// Begins runs in order.
    pub(super) async fn begin(&mut self, grants: &[pb::Grant]) -> Vec<Lease> {
        let leases = self.ask_to_begin(grants).await;
        assert!(leases.iter().all(|lease| lease.fencing_token != 0), "a run was refused: {leases:?}");
        leases
    }

    /// Asks to begin runs. A refused one has the token 0.
    pub(super) async fn ask_to_begin(&mut self, grants: &[pb::Grant]) -> Vec<Lease> {
        let begin = |grant: &pb::Grant| pb::Begin { run_id: grant.run_id, attempt: grant.attempt };
        self.say(Message::Begins(pb::Begins { begins: grants.iter().map(begin).collect() })).await;
        let mut leases = Vec::new();
        while leases.len() < grants.len() {
            let Reply::BeginReplies(answers) = self.hear_answer().await else { panic!("no begin reply") };
            leases.extend(
                answers
                    .replies
                    .into_iter()
                    .map(|answer| Lease { run_id: answer.run_id, fencing_token: answer.fencing_token }),
            );
        }
        leases
    }

    /// Waits for a question for output.
    pub(super) async fn next_question(&mut self) -> pb::OutputRequest {
        match self.hear_answer().await {
            Reply::OutputRequests(asked) if asked.requests.len() == 1 => asked.requests[0],
            other => panic!("{other:?} instead of a question"),
        }
    }

    /// Answers a question with the output from its position on.
    pub(super) async fn answer(&self, question: &pb::OutputRequest, data: &'static str) {
        let (request_id, position) = (question.id, question.position);
        let outputs = vec![pb::Output { request_id, position, data: data.into() }];
        self.say(Message::Outputs(pb::Outputs { outputs })).await;
    }

    /// Hands a run back before its work has begun.
    pub(super) async fn hand_back(&mut self, lease: &Lease, detail: pb::completion::Detail, message: &str) {
        let completion = pb::Completion {
            run_id: lease.run_id,
            fencing_token: lease.fencing_token,
            result: pb::completion::Result::NotStarted.into(),
            detail: detail.into(),
            message: message.to_owned(),
            ..Default::default()
        };
        self.say(Message::Completions(pb::Completions { completions: vec![completion] })).await;
        assert!(matches!(self.hear_answer().await, Reply::CompletionAcks(_)));
    }

    /// Reports that the result of a run is unknown, and waits until that is in the ledger.
    pub(super) async fn report_unknown(&mut self, lease: &Lease) {
        let completion = pb::Completion {
            run_id: lease.run_id,
            fencing_token: lease.fencing_token,
            result: pb::completion::Result::Failed.into(),
            detail: pb::completion::Detail::Unknown.into(),
            ..Default::default()
        };
        self.say(Message::Completions(pb::Completions { completions: vec![completion] })).await;
        assert!(matches!(self.hear_answer().await, Reply::CompletionAcks(_)));
    }

    /// Says what the work of a running attempt waits for, or with `blocked` false how far it is.
    pub(super) async fn note(&self, lease: &Lease, text: &str, blocked: bool) {
        let Lease { run_id, fencing_token } = *lease;
        let notes = vec![pb::ProgressNote { run_id, fencing_token, text: text.to_owned(), blocked }];
        self.say(Message::Progress(pb::Progress { notes })).await;
    }

    /// Reports a run as succeeded with the end of an output of `output_bytes`.
    pub(super) async fn succeed_with(&self, lease: &Lease, output_tail: &'static str, output_bytes: u64) {
        let completion = pb::Completion {
            run_id: lease.run_id,
            fencing_token: lease.fencing_token,
            result: pb::completion::Result::Succeeded.into(),
            output_tail: output_tail.into(),
            output_bytes,
            ..Default::default()
        };
        self.say(Message::Completions(pb::Completions { completions: vec![completion] })).await;
    }

    /// Reports runs as succeeded and waits until that is in the ledger.
    pub(super) async fn succeed(&mut self, leases: &[Lease]) {
        self.complete(leases, pb::completion::Result::Succeeded, "").await;
    }

    /// Reports runs as failed and waits until that is in the ledger.
    pub(super) async fn fail(&mut self, leases: &[Lease], message: &str) {
        self.complete(leases, pb::completion::Result::Failed, message).await;
    }

    pub(super) async fn complete(&mut self, leases: &[Lease], result: pb::completion::Result, message: &str) {
        self.report(
            leases,
            pb::Completion { result: result.into(), message: message.into(), ..Default::default() },
        )
        .await;
    }

    /// Sends one completion for each lease, and waits for the acknowledgements.
    pub(super) async fn report(&mut self, leases: &[Lease], end: pb::Completion) {
        let completion = |lease: &Lease| pb::Completion {
            run_id: lease.run_id,
            fencing_token: lease.fencing_token,
            ..end.clone()
        };
        let completions = leases.iter().map(completion).collect();
        self.say(Message::Completions(pb::Completions { completions })).await;
        let mut acknowledged = 0;
        while acknowledged < leases.len() {
            let Reply::CompletionAcks(acks) = self.hear_answer().await else { panic!("no acknowledgement") };
            assert!(acks.acks.iter().all(|ack| ack.accepted));
            acknowledged += acks.acks.len();
        }
    }

    /// Counts offers without credit.
    pub(super) fn unasked(&self) -> usize {
        self.grants.len()
    }
}
