//! Attempts that another process takes up.

use super::*;

/// Begins run 7 and leaves it. Returns the claim, and the id of the executor.
async fn left_behind(leader: &mut FakeLeader) -> (Claim, String) {
    let mut subject = Subject::start_with(leader, |builder| builder.grace(Duration::ZERO));
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "played"), 70).await;
    let (run, decide) = subject.next_start().await;
    let claim = run.claim().unwrap();
    subject.shutdown.cancel();
    run.cancelled.cancelled().await;
    run.leave();
    decide.send(Outcome::cancelled("it goes on")).unwrap();
    assert_eq!(session.hear_work().await, Message::Drain(pb::Drain {}));
    assert_eq!(session.hear().await, None, "nothing is reported");
    let summary = subject.ended.await.unwrap().unwrap();
    assert_eq!((summary.left, summary.undelivered, summary.failed), (1, 0, 0));
    (Claim::parse(&claim.to_string()).unwrap(), session.hello.executor_id)
}

#[belfry_limit::test(paused)]
async fn an_attempt_that_was_left_is_taken_up_under_the_same_id() {
    let mut leader = FakeLeader::start().await;
    let (claim, id) = left_behind(&mut leader).await;
    let goes_on = |run: RunContext| async move {
        assert_eq!((run.attempt, run.idempotency_key.as_str(), run.payload.len()), (1, "key-7", 0));
        Outcome::Succeeded
    };
    let builder = Executor::builder()
        .all_namespaces()
        .endpoints([leader.endpoint.as_str()])
        .dialer(in_memory())
        .handler("played", goes_on);
    let executor = builder.take_up([claim]).build().unwrap();
    assert_eq!(executor.id(), id);
    let ended = tokio::spawn(executor.run(std::future::pending()));
    let mut session = leader.welcomed().await;
    assert_eq!(session.hello.held, [pb::Held { run_id: 7, fencing_token: 70, extended_for_ms: 0 }]);
    assert_eq!(session.hear().await, Some(Message::Drain(pb::Drain {})), "it takes no new runs");
    let completion = session.completion().await;
    assert_eq!((completion.fencing_token, completion.result()), (70, RunResult::Succeeded));
    session.acknowledge(&completion).await;
    assert_eq!(ended.await.unwrap().unwrap().succeeded, 1);
}

#[belfry_limit::test(paused)]
async fn whoever_goes_on_with_an_attempt_makes_way_when_its_executor_is_back() {
    let mut leader = FakeLeader::start().await;
    let (claim, _) = left_behind(&mut leader).await;
    let builder =
        Executor::builder().all_namespaces().endpoints([leader.endpoint.as_str()]).dialer(in_memory());
    let builder = builder.handler("played", |_: RunContext| std::future::pending());
    let ended = tokio::spawn(builder.take_up([claim]).build().unwrap().run(std::future::pending()));
    let session = leader.welcomed().await;
    // The leader ends the stream of the former session when an executor dials again.
    session.fail(Status::unavailable("dial again")).await;
    assert_eq!(ended.await.unwrap().unwrap().undelivered, 1);
}
