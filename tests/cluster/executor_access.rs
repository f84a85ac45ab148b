//! Executors that ask for more than their account allows, through the leader and through a follower.

#![allow(clippy::unwrap_used, reason = "this is a test")]

use std::time::{Duration, SystemTime};

use belfry_sdk::pb::executor_message::Message;
use belfry_sdk::pb::executor_reply::Message as Reply;
use belfry_sdk::pb::executor_service_client::ExecutorServiceClient;
use belfry_sdk::{Client, pb};
use belfry_tests::by_hand;
use belfry_tests::cluster::{Cluster, PATIENCE};
use belfry_tests::secured;
use belfry_trust::Token;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

/// The stream of an executor that says what a test lets it say.
struct Session {
    messages: mpsc::Sender<pb::ExecutorMessage>,
    replies: Streaming<pb::ExecutorReply>,
}

impl Session {
    /// Connects as the executor `E` of a pool.
    async fn open(cluster: &Cluster, node: u64, token: &str, pool: &str) -> Result<Self, Status> {
        let (messages, sent) = mpsc::channel(16);
        let hello = pb::Hello {
            executor_id: "E".into(),
            pool: pool.into(),
            handlers: vec!["command".into()],
            slots: 4,
            ..Default::default()
        };
        messages.send(pb::ExecutorMessage { message: Some(Message::Hello(hello)) }).await.unwrap();
        let channel = cluster.key().channel(&cluster.endpoint(node)).await.unwrap();
        let request = secured::shown(ReceiverStream::new(sent), token).unwrap();
        let replies = ExecutorServiceClient::new(channel).session(request).await?.into_inner();
        Ok(Self { messages, replies })
    }

    async fn say(&self, message: Message) {
        self.messages.send(pb::ExecutorMessage { message: Some(message) }).await.unwrap();
    }

    /// The next reply of a kind.
    async fn hear<T>(&mut self, kind: impl Fn(Reply) -> Option<T>) -> T {
        let heard = async {
            loop {
                let reply = self.replies.message().await.unwrap().unwrap();
                if let Some(found) = reply.message.and_then(&kind) {
                    return found;
                }
            }
        };
        tokio::time::timeout(PATIENCE, heard).await.unwrap()
    }

    /// Takes up a run that is offered, and returns it with its fencing token.
    async fn take_run(&mut self) -> (u64, u64) {
        self.say(Message::Credits(pb::Credits { count: 1 })).await;
        let offered = |reply| match reply {
            Reply::Grants(grants) => Some(grants.grants[0].run_id),
            _other => None,
        };
        let run_id = self.hear(offered).await;
        (run_id, self.begin(run_id).await)
    }

    /// Begins a run, and returns its fencing token: 0 if it may not.
    async fn begin(&mut self, run_id: u64) -> u64 {
        self.say(Message::Begins(pb::Begins { begins: vec![pb::Begin { run_id, attempt: 1 }] })).await;
        let answered = |reply| match reply {
            Reply::BeginReplies(answers) => Some(answers.replies[0].fencing_token),
            _other => None,
        };
        self.hear(answered).await
    }

    /// Reports that a run has succeeded. Returns true if that was accepted.
    async fn complete(&mut self, (run_id, fencing_token): (u64, u64)) -> bool {
        let result = pb::completion::Result::Succeeded.into();
        let completion = pb::Completion { run_id, fencing_token, result, ..Default::default() };
        self.say(Message::Completions(pb::Completions { completions: vec![completion] })).await;
        let answered = |reply| match reply {
            Reply::CompletionAcks(acks) => Some(acks.acks[0].accepted),
            _other => None,
        };
        self.hear(answered).await
    }
}

/// Makes an account that executes the runs of a pool, and returns a token of it with its id.
async fn executor(admin: &Client, cluster: &Cluster, name: &str, pool: &str) -> (String, String) {
    let name = format!("accounts/{name}");
    let account = pb::Account { name: name.clone(), pools: vec![pool.into()], ..Default::default() };
    admin.put_account(pb::PutAccountRequest { account: Some(account), ..Default::default() }).await.unwrap();
    token(admin, cluster, name, None).await
}

async fn token(
    admin: &Client,
    cluster: &Cluster,
    name: String,
    expire_time: Option<SystemTime>,
) -> (String, String) {
    let token = Token::draw(cluster.key().fingerprint());
    let hash = token.hash().0.to_vec().into();
    let expire_time = expire_time.map(prost_types::Timestamp::from);
    let added = pb::AddTokenRequest { name, hash, expire_time, ..Default::default() };
    (token.reveal(), admin.add_token(added).await.unwrap().id)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_executor_has_the_runs_of_its_pools_alone() {
    let (cluster, nodes) = secured::cluster().await.unwrap();
    let admin = cluster.client().unwrap();
    let (own, _) = executor(&admin, &cluster, "own", "default").await;
    let (other, _) = executor(&admin, &cluster, "other", "reports").await;
    let schedule = by_hand::create(&admin, "s", "true").await.unwrap();
    for node in nodes {
        let refused = Session::open(&cluster, node, &other, "default").await.err().unwrap();
        assert_eq!(refused.code(), Code::PermissionDenied, "{refused}");

        // Both call themselves E.
        let mut first = Session::open(&cluster, node, &own, "default").await.unwrap();
        let mut second = Session::open(&cluster, node, &other, "reports").await.unwrap();
        let run = by_hand::trigger(&admin, &schedule).await.unwrap();
        let (run_id, fencing_token) = first.take_run().await;
        assert_ne!(fencing_token, 0);
        assert_eq!(second.begin(run_id).await, 0, "it began a run of another pool");
        assert!(!second.complete((run_id, fencing_token)).await, "it ended a run of another pool");
        assert!(first.complete((run_id, fencing_token)).await);
        by_hand::wait_for(&admin, &run, &[pb::run::State::Succeeded]).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_executor_ends_its_runs_after_its_token_and_is_cut_off_when_that_is_revoked() {
    let (cluster, nodes) = secured::cluster().await.unwrap();
    let admin = cluster.client().unwrap();
    let schedule = by_hand::create(&admin, "s", "true").await.unwrap();
    for node in nodes {
        let name = format!("e{node}");
        let (lasting, id) = executor(&admin, &cluster, &name, "default").await;
        // Only the next call must end before this time.
        let expires_at = SystemTime::now() + Duration::from_secs(10);
        let (short, _) = token(&admin, &cluster, format!("accounts/{name}"), Some(expires_at)).await;

        let run = by_hand::trigger(&admin, &schedule).await.unwrap();
        let mut session = Session::open(&cluster, node, &lasting, "default").await.unwrap();
        let begun = session.take_run().await;
        tokio::time::sleep(expires_at.duration_since(SystemTime::now()).unwrap_or_default()).await;
        // The executor dials again, as after a change of the leader.
        let mut session = Session::open(&cluster, node, &short, "default").await.unwrap();
        assert!(session.complete(begun).await, "the end of a run was refused after the token");
        by_hand::wait_for(&admin, &run, &[pb::run::State::Succeeded]).await.unwrap();
        // Numbers of runs follow each other.
        let next = by_hand::trigger(&admin, &schedule).await.unwrap();
        assert_eq!(session.begin(begun.0 + 1).await, 0, "it began a run after its token");

        let mut session = Session::open(&cluster, node, &lasting, "default").await.unwrap();
        session.take_run().await;
        let revoke =
            pb::RevokeTokenRequest { name: format!("accounts/{name}"), token_id: id, ..Default::default() };
        admin.revoke_token(revoke).await.unwrap();
        let cut_off = async { while let Ok(Some(_)) = session.replies.message().await {} };
        tokio::time::timeout(PATIENCE, cut_off).await.unwrap();
        let refused = Session::open(&cluster, node, &lasting, "default").await.err().unwrap();
        assert_eq!(refused.code(), Code::Unauthenticated, "{refused}");
        by_hand::wait_for(&admin, &next, &[pb::run::State::Unknown]).await.unwrap();
    }
}
