//! The client: the nodes that it asks, the calls that it repeats, and the errors that it reports.

use std::time::Duration;

use belfry_sdk::transport::Dialer;
use belfry_sdk::{Client, ClientError, ClientOptions, pb};
use tokio::net::{TcpListener, TcpSocket};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::fake_api::{FakeNode, Play, status};
use crate::network::in_memory;

/// A client in memory, with a minute for each call.
fn client(nodes: &[&str]) -> Client {
    Client::connect(ClientOptions { dialer: in_memory(), ..options(nodes) }).unwrap()
}

fn over_tcp(nodes: &[&str]) -> Client {
    Client::connect(options(nodes)).unwrap()
}

fn options(nodes: &[&str]) -> ClientOptions {
    ClientOptions { timeout: Duration::from_secs(60), ..ClientOptions::new(nodes.iter().copied()) }
}

async fn get(client: &Client) -> Result<pb::Schedule, ClientError> {
    client.get_schedule(pb::GetScheduleRequest { name: "namespaces/n/schedules/s".into() }).await
}

async fn pause(client: &Client) -> Result<pb::Schedule, ClientError> {
    let request_id = "R1".to_owned();
    client.pause_schedule(pb::PauseScheduleRequest { request_id, ..Default::default() }).await
}

/// An address that refuses connections while its socket lives. The socket is bound, so that no other program
/// gets the port, and does not listen.
fn nobody() -> (String, TcpSocket) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    (socket.local_addr().unwrap().to_string(), socket)
}

#[belfry_limit::test]
async fn finds_the_node_that_works_and_stays_with_it() {
    let refusing = FakeNode::start([Play::Refuse(Status::unavailable("shutting down"))]).await;
    let working = FakeNode::start([]).await;
    let nobody = nobody();
    let client = over_tcp(&[&nobody.0, &refusing.endpoint, &working.endpoint]);
    for _ in 0..3 {
        assert_eq!(get(&client.clone()).await.unwrap().name, "namespaces/n/schedules/s");
    }
    assert_eq!((refusing.calls().len(), working.calls().len()), (1, 3));
}

#[belfry_limit::test(paused)]
async fn follows_the_hint_to_a_leader_that_was_not_named() {
    let leader = FakeNode::start([]).await;
    let metadata = [("leader_address", leader.endpoint.as_str())];
    let follower = FakeNode::start([Play::Refuse(status(Code::Unavailable, "NOT_LEADER", &metadata))]).await;
    let client = client(&[&follower.endpoint]);
    get(&client).await.unwrap();
    get(&client).await.unwrap();
    assert_eq!((follower.calls().len(), leader.calls().len()), (1, 2));
}

#[belfry_limit::test(paused)]
async fn repeats_a_mutation_under_one_request_id() {
    let unavailable = || Play::Refuse(Status::unavailable("leadership moved"));
    let node = FakeNode::start([unavailable(), unavailable(), Play::Answer]).await;
    let client = client(&[&node.endpoint]);
    client.pause_schedule(pb::PauseScheduleRequest::default()).await.unwrap();
    let calls = node.calls();
    assert_eq!(calls.len(), 3);
    assert!(calls[0].len() == "pause ".len() + 26 && calls.iter().all(|call| *call == calls[0]), "{calls:?}");
    pause(&client).await.unwrap();
    assert_eq!(node.calls()[3], "pause R1");
}

#[belfry_limit::test(paused)]
async fn a_refusal_is_the_last_word() {
    let details = ErrorDetails::with_bad_request_violation("reason", "is empty");
    let plays = [
        Play::Refuse(Status::with_error_details(Code::InvalidArgument, "cannot pause", details)),
        Play::Refuse(status(Code::Aborted, "ETAG_MISMATCH", &[])),
        Play::Refuse(status(Code::NotFound, "SCHEDULE_NOT_FOUND", &[])),
        Play::Refuse(status(Code::ResourceExhausted, "TOO_MANY_SCHEDULES", &[])),
    ];
    let node = FakeNode::start(plays).await;
    let client = client(&[&node.endpoint]);
    let invalid = pause(&client).await.unwrap_err();
    assert_eq!(invalid.to_string(), "invalid request: cannot pause; reason: is empty");
    assert_eq!(invalid.fields()[0].field, "reason");
    let conflict = pause(&client).await.unwrap_err();
    assert!(matches!(conflict, ClientError::Conflict(_)) && conflict.reason() == Some("ETAG_MISMATCH"));
    assert!(matches!(pause(&client).await, Err(ClientError::NotFound(_))));
    assert!(matches!(pause(&client).await, Err(ClientError::ResourceExhausted(_))));
    assert_eq!(node.calls().len(), 4);
}

#[belfry_limit::test(paused)]
async fn a_lost_answer_leaves_the_outcome_of_a_mutation_unknown() {
    let node = FakeNode::start([Play::Hang]).await;
    let client = client(&[&node.endpoint]);
    let error = pause(&client).await.unwrap_err();
    assert!(
        matches!(&error, ClientError::OutcomeUnknown { request_id: Some(id), .. } if id == "R1"),
        "{error}"
    );
    assert!(matches!(get(&client).await, Err(ClientError::Unreachable { .. })), "a read has no outcome");
}

#[belfry_limit::test(paused)]
async fn a_refusal_at_the_door_does_not_say_what_became_of_a_lost_try() {
    let lost = || Play::Refuse(Status::unavailable("going away"));
    let full = || Play::Refuse(status(Code::ResourceExhausted, "TOO_MANY_CALLS", &[]));
    let not_found = Play::Refuse(status(Code::NotFound, "SCHEDULE_NOT_FOUND", &[]));
    let node = FakeNode::start([lost(), full(), lost(), full(), lost(), not_found]).await;
    let client = client(&[&node.endpoint]);
    let error = pause(&client).await.unwrap_err();
    assert!(
        matches!(&error, ClientError::OutcomeUnknown { request_id: Some(id), cause }
            if id == "R1" && cause.contains("too_many_calls")),
        "{error}"
    );
    assert!(matches!(get(&client).await, Err(ClientError::ResourceExhausted(_))), "a read has no outcome");
    // The state machine knows the request by its id, so its refusal holds for the lost try too.
    assert!(matches!(pause(&client).await, Err(ClientError::NotFound(_))));
}

#[belfry_limit::test(paused)]
async fn after_a_lost_try_one_that_is_too_much_for_now_is_tried_again() {
    let lost = Play::Refuse(Status::unavailable("going away"));
    let details = ErrorDetails::with_retry_info(Some(Duration::from_millis(1)));
    let full = Play::Refuse(Status::with_error_details(Code::ResourceExhausted, "too many calls", details));
    let node = FakeNode::start([lost, full, Play::Answer]).await;
    pause(&client(&[&node.endpoint])).await.unwrap();
    assert_eq!(node.calls(), ["pause R1", "pause R1", "pause R1"]);
}

#[belfry_limit::test(paused)]
async fn a_call_that_a_node_cancelled_is_tried_again() {
    let node = FakeNode::start([Play::Refuse(Status::cancelled("Timeout expired")), Play::Answer]).await;
    pause(&client(&[&node.endpoint])).await.unwrap();
    assert_eq!(node.calls(), ["pause R1", "pause R1"]);
}

#[belfry_limit::test]
async fn limits_may_be_for_ever() {
    let node = FakeNode::start([]).await;
    let (timeout, try_timeout, connect_timeout) = (Duration::MAX, Duration::MAX, Duration::MAX);
    let endpoints = vec![node.endpoint.clone()];
    let options =
        ClientOptions { endpoints, timeout, try_timeout, connect_timeout, dialer: Dialer::default() };
    get(&Client::connect(options).unwrap()).await.unwrap();
}

#[belfry_limit::test(paused)]
async fn a_run_that_was_made_is_never_reported_as_not_done() {
    // The fake node knows no calls about runs.
    let node = FakeNode::start([]).await;
    let error = client(&[&node.endpoint]).trigger("invoice").wait(Duration::from_secs(60)).await.unwrap_err();
    let text = error.to_string();
    let ClientError::NotEnded { run, cause: Some(cause), .. } = error else { panic!("{text}") };
    assert_eq!(run.name(), "namespaces/default/schedules/invoice/runs/1");
    assert!(
        cause.is_unknown_call() && text.starts_with("the run was created, but its result is not known"),
        "{text}"
    );

    let node = FakeNode::start([Play::Refuse(status(Code::NotFound, "SCHEDULE_NOT_FOUND", &[]))]).await;
    let error = client(&[&node.endpoint]).trigger("invoice").wait(Duration::from_secs(60)).await.unwrap_err();
    assert!(matches!(error, ClientError::NotFound(_)), "{error}");
}

#[belfry_limit::test(paused)]
async fn a_mutation_that_nobody_received_is_not_unknown() {
    let nobodies = [nobody(), nobody()];
    let client = client(&[&nobodies[0].0, &nobodies[1].0]);
    let error = pause(&client).await.unwrap_err();
    assert!(
        matches!(&error, ClientError::Unreachable { endpoints, cause }
            if endpoints.len() == 2 && cause.contains("refused")),
        "{error}"
    );
}

#[belfry_limit::test(paused)]
async fn says_that_the_login_cannot_be_checked_and_that_nothing_was_done() {
    let node = FakeNode::start([Play::Refuse(status(Code::Unavailable, "ISSUER_NOT_READ", &[]))]).await;
    let error = pause(&client(&[&node.endpoint])).await.unwrap_err();
    assert!(matches!(error, ClientError::Unreachable { .. }), "{error}");
    assert_eq!(error.reason(), Some("ISSUER_NOT_READ"));
    assert_eq!(error.to_string(), "the cluster cannot check this login yet: issuer_not_read");
}

#[belfry_limit::test(paused)]
async fn says_that_there_is_no_leader() {
    let node = FakeNode::start([Play::Refuse(status(Code::Unavailable, "NO_LEADER", &[]))]).await;
    let error = pause(&client(&[&node.endpoint])).await.unwrap_err();
    assert!(matches!(error, ClientError::NoLeader(_)), "{error}");
    assert!(node.calls().len() > 1, "an election takes a moment, so it tries again");
}

#[belfry_limit::test(paused)]
async fn reports_the_answer_of_a_node_rather_than_the_absence_of_others() {
    let node = FakeNode::start([Play::Refuse(status(Code::Unavailable, "NO_LEADER", &[]))]).await;
    let away = [(); 8].map(|()| nobody());
    let endpoints: Vec<_> =
        [&node.endpoint].into_iter().chain(away.iter().map(|it| &it.0)).map(String::as_str).collect();
    let error = pause(&client(&endpoints)).await.unwrap_err();
    assert!(matches!(error, ClientError::NoLeader(_)), "{error}");
}

#[belfry_limit::test(paused)]
async fn leaves_a_node_that_hangs() {
    let hanging = FakeNode::start([Play::Hang]).await;
    let working = FakeNode::start([]).await;
    let options = ClientOptions {
        try_timeout: Duration::from_millis(100),
        dialer: in_memory(),
        ..options(&[&hanging.endpoint, &working.endpoint])
    };
    pause(&Client::connect(options).unwrap()).await.unwrap();
    assert_eq!(
        (hanging.calls(), working.calls()),
        (vec!["pause R1".to_owned()], vec!["pause R1".to_owned()])
    );
}

#[belfry_limit::test]
async fn survives_a_connection_that_breaks_under_a_call() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let breaking = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    let working = FakeNode::start([]).await;
    pause(&over_tcp(&[&breaking, &working.endpoint])).await.unwrap();
    assert_eq!(working.calls(), ["pause R1"]);
}

#[belfry_limit::test]
async fn a_transfer_of_leadership_is_not_repeated_once_it_was_sent() {
    let node = FakeNode::start([Play::Refuse(Status::unavailable("going away"))]).await;
    let nobody = nobody();
    let client = over_tcp(&[&nobody.0, &node.endpoint]);
    let error = client.transfer_leadership(pb::TransferLeadershipRequest::default()).await.unwrap_err();
    assert!(matches!(error, ClientError::OutcomeUnknown { request_id: None, .. }), "{error}");
    assert_eq!(node.calls(), ["transfer"]);
}

#[belfry_limit::test(paused)]
async fn refuses_options_that_cannot_work() {
    let none: [&str; 0] = [];
    assert!(matches!(Client::connect(ClientOptions::new(none)), Err(ClientError::NoEndpoints)));
    let error = Client::connect(ClientOptions::new(["https://a:1"])).unwrap_err();
    assert!(error.to_string().contains("https needs a token"), "{error}");
}

/// SDK-5.
#[belfry_limit::test(paused)]
async fn a_watch_goes_on_at_another_node_behind_what_it_has_told() {
    let first = FakeNode::start([Play::Answer, Play::Refuse(Status::unavailable("gone"))]).await;
    let compacted = Play::Refuse(status(Code::OutOfRange, "REVISION_COMPACTED", &[]));
    let second = FakeNode::start([Play::Answer, compacted]).await;
    let client = client(&[&first.endpoint, &second.endpoint]);
    let request = pb::WatchSchedulesRequest { start_revision: 5, ..Default::default() };
    let mut watch = client.watch_schedules(request);
    assert_eq!(watch.next().await.unwrap().unwrap().revision, 7);
    assert_eq!(watch.next().await.unwrap().unwrap().revision, 9);
    let error = watch.next().await.unwrap().unwrap_err();
    assert!(matches!(error, ClientError::Compacted(_)), "{error}");
    assert!(watch.next().await.is_none());
    assert_eq!(
        (first.calls()[0].as_str(), &second.calls()[..]),
        ("watch 5", &["watch 7".into(), "watch 9".into()][..])
    );
}

/// SDK-6.
#[belfry_limit::test(paused)]
async fn a_batch_keeps_the_ids_of_its_items_and_answers_each() {
    let node = FakeNode::start([Play::Refuse(Status::unavailable("leadership moved")), Play::Answer]).await;
    let client = client(&[&node.endpoint]);
    let item = |id: &str| pb::CreateScheduleRequest { request_id: id.to_owned(), ..Default::default() };
    let answers = client.batch_create_schedules(vec![item("R1"), item("")]).await.unwrap();
    let [Ok(taken), Err(ClientError::AlreadyExists(refusal))] = &answers[..] else { panic!("{answers:?}") };
    assert_eq!(taken.name, "taken");
    assert_eq!(refusal.reason.as_deref(), Some("SCHEDULE_EXISTS"));
    let calls = node.calls();
    assert!(calls[0].starts_with("batch_create R1 ") && calls[0].len() == "batch_create R1 ".len() + 26);
    assert_eq!(calls[0], calls[1], "sent again as it was");
}

/// SDK-6.
#[belfry_limit::test(paused)]
async fn a_batch_is_sent_again_for_items_that_found_no_leader() {
    let node = FakeNode::start([Play::Answer]).await;
    let client = client(&[&node.endpoint]);
    let item = |id: &str| pb::CreateScheduleRequest { schedule_id: id.to_owned(), ..Default::default() };
    let answers = client.batch_create_schedules(vec![item("a"), item("leaderless")]).await.unwrap();
    assert!(matches!(&answers[..], [Ok(_), Err(ClientError::AlreadyExists(_))]), "{answers:?}");
    let calls = node.calls();
    assert_eq!((calls.len(), &calls[0]), (2, &calls[1]), "all of them, with the same ids");
}

/// SDK-7.
#[belfry_limit::test(paused)]
async fn a_list_that_breaks_is_taken_up_behind_its_last_page() {
    use tokio_stream::StreamExt as _;
    let stopping = Play::Refuse(Status::unavailable("stopping"));
    let node = FakeNode::start([Play::Answer, stopping, Play::Answer]).await;
    let request = pb::ListSchedulesRequest::default();
    let pages: Vec<_> = client(&[&node.endpoint]).stream_schedules(request).collect().await;
    let names: Vec<_> = pages.into_iter().map(|page| page.unwrap().schedules[0].name.clone()).collect();
    assert_eq!(names, ["page 0", "page 1", "page 2"]);
    assert_eq!(node.calls(), ["stream ", "stream 1", "stream 1", "stream 2"]);
}

#[belfry_limit::test(paused)]
async fn a_snapshot_may_take_longer_than_a_call() {
    // The fake node checks that the call comes without a time limit.
    let node = FakeNode::start([]).await;
    assert!(client(&[&node.endpoint]).save_snapshot().await.unwrap().next().await.unwrap().is_none());
    assert_eq!(node.calls(), ["snapshot"]);
}

#[belfry_limit::test(paused)]
async fn an_older_cluster_gets_no_request_with_a_field_that_it_would_drop() {
    let node = FakeNode::start([]).await;
    let client = client(&[&node.endpoint]);
    let put = |every_pause| {
        let channel = Some(pb::Channel { every_pause, ..Default::default() });
        client.put_channel(pb::PutChannelRequest { channel, ..Default::default() })
    };
    assert_eq!(put(true).await.unwrap_err().reason(), Some("FEATURE_LEVEL"));
    assert_eq!(node.calls(), ["status", "members"]);

    // The fake node has no channels.
    assert_ne!(put(false).await.unwrap_err().reason(), Some("FEATURE_LEVEL"));
    assert_eq!(node.calls().len(), 2, "a request without such a field needs no question");
}
