//! Executors in a cluster that teams share: the runs that they get, and what callers learn of them.

use std::time::Duration;

use belfry_proto::v1::account::Right;
use belfry_proto::v1::executor_message::Message;
use belfry_proto::v1::executor_reply::Message as Reply;
use belfry_proto::v1::executor_service_client::ExecutorServiceClient;
use belfry_proto::v1::fact::Wait;
use belfry_proto::v1::pool_service_client::PoolServiceClient;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::access::Guarded;
use super::*;

/// Longest wait for anything that must happen.
const PATIENCE: Duration = Duration::from_secs(60);

/// The stream of an executor with credit for one run.
struct Session {
    messages: mpsc::Sender<pb::ExecutorMessage>,
    replies: tonic::Streaming<pb::ExecutorReply>,
}

impl Session {
    async fn open(guarded: &Guarded, token: &str, pool: &str, namespaces: &[&str]) -> Result<Self, Status> {
        let hello = pb::Hello {
            executor_id: format!("E{}", namespaces.concat()),
            display_name: "host-7".into(),
            pool: pool.into(),
            handlers: vec!["bill".into()],
            namespaces: namespaces.iter().map(|name| (*name).to_owned()).collect(),
            slots: 1,
            ..Default::default()
        };
        let (messages, sent) = mpsc::channel(16);
        for message in [Message::Hello(hello), Message::Credits(pb::Credits { count: 1 })] {
            messages.send(pb::ExecutorMessage { message: Some(message) }).await.unwrap();
        }
        let replies =
            ExecutorServiceClient::new(guarded.by(token)).session(ReceiverStream::new(sent)).await?;
        Ok(Self { messages, replies: replies.into_inner() })
    }

    async fn hear(&mut self) -> Reply {
        self.replies.message().await.unwrap().unwrap().message.unwrap()
    }

    async fn say(&self, message: Message) {
        self.messages.send(pb::ExecutorMessage { message: Some(message) }).await.unwrap();
    }

    /// The first offer.
    async fn offer(&mut self) -> pb::Grant {
        assert!(matches!(self.hear().await, Reply::Welcome(_)));
        let Reply::Grants(mut grants) = self.hear().await else { panic!("no offer") };
        grants.grants.remove(0)
    }
}

/// Creates a schedule in a namespace, and returns the name of a run of it.
async fn trigger(guarded: &Guarded, namespace: &str) -> String {
    let mut schedules = guarded.schedules_by(&guarded.statement());
    let name = schedules.create_schedule(creation(namespace, "invoices")).await.unwrap().into_inner().name;
    let request = pb::TriggerScheduleRequest { name, ..Default::default() };
    schedules.trigger_schedule(request).await.unwrap().into_inner().name
}

/// Asks until there is an answer.
async fn until<T>(ask: impl AsyncFn() -> Option<T>) -> T {
    let answered = async {
        loop {
            if let Some(answer) = ask().await {
                return answer;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, answered).await.expect("the answer comes")
}

/// The executors as a caller sees them, once the list is as expected.
async fn listed(
    guarded: &Guarded,
    token: &str,
    holds: impl Fn(&pb::ListExecutorsResponse) -> bool,
) -> pb::ListExecutorsResponse {
    until(async || {
        let mut cluster = ClusterServiceClient::new(guarded.by(token));
        Some(cluster.list_executors(pb::ListExecutorsRequest::default()).await.unwrap().into_inner())
            .filter(&holds)
    })
    .await
}

/// The reason why a run waits, once it is of this kind.
async fn waits(guarded: &Guarded, run: &str, wait: Wait) -> String {
    until(async || {
        let request = pb::ExplainRunRequest { name: run.into(), ..Default::default() };
        let mut runs = RunServiceClient::new(guarded.by(&guarded.statement()));
        let facts = runs.explain_run(request).await.unwrap().into_inner().facts;
        Some(facts.into_iter().find(|fact| fact.wait() == wait)?.sentence)
    })
    .await
}

#[belfry_limit::test(paused)]
async fn an_executor_is_offered_its_namespaces_and_reads_no_output() {
    let guarded = Guarded::start().await;
    let token = guarded.account("runs", &[], &["default"]).await;
    let (other, own) = (trigger(&guarded, "bank").await, trigger(&guarded, "shop").await);
    let mut session = Session::open(&guarded, &token, "", &["shop"]).await.unwrap();
    let pb::Grant { run, run_id, .. } = session.offer().await;
    assert_eq!(run, own);
    assert!(waits(&guarded, &other, Wait::ExecutorOfNamespace).await.contains("1 for other namespaces"));

    session.say(Message::Begins(pb::Begins { begins: vec![pb::Begin { run_id, attempt: 1 }] })).await;
    let Reply::BeginReplies(answers) = session.hear().await else { panic!("no answer") };
    let fencing_token = answers.replies[0].fencing_token;
    let (result, message, output_tail) =
        (pb::completion::Result::Succeeded.into(), "private".into(), "private".into());
    let completion =
        pb::Completion { run_id, fencing_token, result, message, output_tail, ..Default::default() };
    session.say(Message::Completions(pb::Completions { completions: vec![completion] })).await;
    assert!(matches!(session.hear().await, Reply::CompletionAcks(_)));
    let read = async |token: &str| {
        let request = pb::GetRunRequest { name: own.clone() };
        RunServiceClient::new(guarded.by(token)).get_run(request).await.unwrap().into_inner()
    };
    assert_eq!(read(&guarded.statement()).await.output_tail, "private");
    let run = read(&token).await;
    assert_eq!((run.state(), run.fencing_token), (pb::run::State::Succeeded, fencing_token));
    assert!(!format!("{run:?}").contains("private"), "{run:?}");
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn sight_1_executors_and_pools_are_described_to_those_who_use_them() {
    let guarded = Guarded::start().await;
    let (admin, runs) = (guarded.statement(), guarded.account("runs", &[], &["default"]).await);
    let shop = guarded.account("shop", &[("shop", Right::View)], &[]).await;
    let other = guarded.account("other", &[("other", Right::Edit)], &[]).await;
    let none = guarded.account("none", &[], &[]).await;
    let pool =
        Some(pb::Pool { name: "pools/shop".into(), description: "in rack 4".into(), ..Default::default() });
    PoolServiceClient::new(guarded.by(&admin))
        .put_pool(pb::PutPoolRequest { pool, ..Default::default() })
        .await
        .unwrap();
    let _session = Session::open(&guarded, &runs, "", &["bank", "shop"]).await.unwrap();
    for (token, namespaces, description) in [
        (&admin, &["bank", "shop"][..], "in rack 4"),
        (&runs, &["bank", "shop"], ""),
        (&shop, &["shop"], "in rack 4"),
        (&other, &[], ""),
        (&none, &[], ""),
    ] {
        let executors = listed(&guarded, token, |listed| !listed.executors.is_empty()).await.executors;
        assert_eq!(executors[0].namespaces, namespaces);
        let status = ClusterServiceClient::new(guarded.by(token))
            .get_cluster_status(pb::GetClusterStatusRequest {})
            .await;
        for text in [format!("{executors:?}"), format!("{:?}", status.unwrap().into_inner().executors)] {
            assert_eq!(
                ["host-7", "runs/", "bill"].map(|word| text.contains(word)),
                [!namespaces.is_empty(); 3],
                "{text}"
            );
        }
        let pools =
            PoolServiceClient::new(guarded.by(token)).list_pools(pb::ListPoolsRequest::default()).await;
        assert_eq!(pools.unwrap().into_inner().pools[0].description, description);
    }
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_expired_token_is_named_to_the_executor_and_to_people() {
    let guarded = Guarded::start().await;
    let lasting = guarded.account("clinic", &[], &["default"]).await;
    let soon = guarded.alone.clock.now().plus(Duration::from_secs(60));
    let token = guarded.token("clinic", Some(crate::api::encode::timestamp(soon))).await;
    let viewer = guarded.account("viewer", &[("shop", Right::View)], &[]).await;
    let run = trigger(&guarded, "shop").await;
    guarded.alone.clock.step_ms(61_000);
    let is_told = |text: &str| text.contains("account clinic") && text.contains("expired at");

    let mut session = Session::open(&guarded, &token, "", &[]).await.unwrap();
    assert!(matches!(session.hear().await, Reply::Welcome(welcome) if is_told(&welcome.refusal)));
    assert!(is_told(&waits(&guarded, &run, Wait::ExecutorWithToken).await));
    drop(session);
    listed(&guarded, &viewer, |listed| listed.executors.is_empty()).await;

    // After a day it is turned away before its Hello.
    guarded.alone.clock.step_ms(25 * 3_600_000);
    assert!(Session::open(&guarded, &token, "", &[]).await.is_err());
    listed(&guarded, &viewer, |listed| listed.refused.iter().any(|one| is_told(&one.refusal))).await;
    let _session = Session::open(&guarded, &lasting, "", &[]).await.unwrap();
    listed(&guarded, &viewer, |listed| listed.refused.is_empty()).await;
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn refused_2_only_an_executor_that_had_its_right_is_named_by_its_own_words() {
    let guarded = Guarded::start().await;
    let (admin, runs) = (guarded.statement(), guarded.account("runs", &[], &["default"]).await);
    let none = guarded.account("none", &[], &[]).await;
    let run = trigger(&guarded, "shop").await;
    let mut session = Session::open(&guarded, &runs, "", &[]).await.unwrap();
    session.offer().await;
    for (token, pool) in [(none.as_str(), "read-this"), (&none, "default"), ("belfry_unknown", "default")] {
        assert!(Session::open(&guarded, token, pool, &[]).await.is_err());
    }
    let deletion = pb::DeleteAccountRequest { name: "accounts/runs".into(), ..Default::default() };
    guarded.accounts().delete_account(deletion).await.unwrap();
    let refused = listed(&guarded, &admin, |listed| listed.executors.is_empty() && listed.refused.len() > 1)
        .await
        .refused;
    let names: Vec<_> = refused.iter().map(|one| (one.pool.as_str(), one.display_name.as_str())).collect();
    assert_eq!(names, [("default", ""), ("default", "host-7")]);
    assert!(refused[0].refusal.contains("none may not execute"), "{refused:?}");
    assert!(waits(&guarded, &run, Wait::ExecutorWithToken).await.contains("account runs"));
    assert_eq!(listed(&guarded, &none, |_| true).await.refused, []);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_dead_pool_of_another_namespace_withholds_no_all_clear() {
    let guarded = Guarded::start().await;
    let viewer = guarded.account("viewer", &[("shop", Right::View)], &[]).await;
    trigger(&guarded, "bank").await;
    guarded.alone.clock.step_ms(20_000);
    let ask = async |token: &str| {
        let request = pb::GetAttentionRequest { parent: "namespaces/-".into(), ..Default::default() };
        RunServiceClient::new(guarded.by(token)).get_attention(request).await.unwrap().into_inner()
    };
    // A new leader waits some seconds for its executors.
    assert!(ask(&viewer).await.all_clear);
    until(async || (ask(&guarded.statement()).await.urgent_count > 0).then_some(())).await;
    let told = ask(&viewer).await;
    assert!(told.all_clear && told.concerns.is_empty(), "{told:?}");
    guarded.alone.stop().await;
}
