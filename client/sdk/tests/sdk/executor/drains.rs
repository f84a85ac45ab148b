//! Shutdowns and drains.

use super::*;

#[belfry_limit::test(paused)]
async fn draining_takes_nothing_new_and_delivers_what_runs() {
    let mut leader = FakeLeader::start().await;
    let (subject, mut session, run, decide) = playing(&mut leader).await;
    session.grant([grant(8, "played")]).await;
    assert_eq!(session.begins().await.len(), 1);
    subject.shutdown.cancel();
    assert_eq!(session.hear_work().await, Message::Drain(pb::Drain {}));
    session.grant([grant(9, "played")]).await;
    assert_eq!(session.hear_work().await, Message::Declines(pb::Declines { run_ids: vec![9] }));
    session.answer(8, 80).await;
    let handed_back = session.completion().await;
    assert_eq!((handed_back.run_id, handed_back.result()), (8, RunResult::NotStarted));
    session.acknowledge(&handed_back).await;
    assert!(!run.cancelled.is_cancelled());
    decide.send(Outcome::Succeeded).unwrap();
    // The connection breaks right before the last acknowledgement.
    let completion = session.completion().await;
    drop(session);
    let mut session = leader.welcomed().await;
    assert_eq!(session.hear_work().await, Message::Drain(pb::Drain {}));
    assert_eq!(session.completion().await.fencing_token, completion.fencing_token);
    session.acknowledge(&completion).await;
    let summary = subject.ended.await.unwrap().unwrap();
    assert_eq!((summary.started, summary.not_started, summary.declined, summary.undelivered), (1, 1, 1, 0));
}

#[belfry_limit::test(paused)]
async fn what_outlives_the_grace_period_is_cancelled_and_reported() {
    let mut leader = FakeLeader::start().await;
    let subject = Subject::start_with(&leader, |builder| {
        builder.grace(Duration::from_millis(20)).abort_after(Duration::from_millis(20))
    });
    let mut session = leader.welcomed().await;
    session.grant([grant(7, "patient"), grant(8, "stuck")]).await;
    assert_eq!(session.begins().await.len(), 2);
    session.answer(7, 70).await;
    session.answer(8, 80).await;
    // The decline comes after the answers, so both runs have started before the shutdown.
    session.grant([grant(9, "nobody")]).await;
    assert!(matches!(session.hear_work().await, Message::Declines(_)));
    subject.shutdown.cancel();
    assert_eq!(session.hear_work().await, Message::Drain(pb::Drain {}));
    let mut completions = session.completions(2).await;
    completions.sort_by_key(|completion| completion.run_id);
    for (completion, (run_id, end)) in
        completions.into_iter().zip([(7, "stopped when asked"), (8, "was dropped")])
    {
        assert_eq!((completion.run_id, completion.result()), (run_id, RunResult::Failed));
        assert!(completion.message.ends_with(end), "{}", completion.message);
        session.acknowledge(&completion).await;
    }
    assert_eq!(subject.ended.await.unwrap().unwrap().failed, 2);
}

#[belfry_limit::test(paused)]
async fn the_cluster_may_drain_it_and_it_ends_with_its_last_run() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start_with(&leader, |builder| builder.grace(Duration::ZERO));
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "played"), 70).await;
    let (run, decide) = subject.next_start().await;
    for _ in 0..2 {
        session.say(Reply::DrainRequest(pb::DrainRequest {})).await;
    }
    assert_eq!(session.hear_work().await, Message::Drain(pb::Drain {}));
    session.grant([grant(8, "played")]).await;
    assert_eq!(session.hear_work().await, Message::Declines(pb::Declines { run_ids: vec![8] }));
    // The next leader does not have to ask again.
    drop(session);
    let mut session = leader.welcomed().await;
    assert_eq!(session.hear_work().await, Message::Drain(pb::Drain {}));
    assert!(!run.cancelled.is_cancelled(), "nobody is about to kill the process");
    decide.send(Outcome::Succeeded).unwrap();
    let completion = session.completion().await;
    session.acknowledge(&completion).await;
    let summary = subject.ended.await.unwrap().unwrap();
    assert!(summary.drain_requested);
    assert_eq!((summary.started, summary.succeeded, summary.undelivered), (1, 1, 0));
}

#[belfry_limit::test(paused)]
async fn a_shutdown_gives_a_drained_executor_its_grace() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start_with(&leader, |builder| builder.grace(Duration::from_millis(20)));
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "played"), 70).await;
    let (run, decide) = subject.next_start().await;
    session.say(Reply::DrainRequest(pb::DrainRequest {})).await;
    assert_eq!(session.hear_work().await, Message::Drain(pb::Drain {}));
    subject.shutdown.cancel();
    run.cancelled.cancelled().await;
    assert_eq!(run.cancellation(), Some(Cancellation::Draining));
    decide.send(Outcome::cancelled("at row 7")).unwrap();
    let completion = session.completion().await;
    assert_eq!(completion.result(), RunResult::Failed);
    assert_eq!(completion.message, "the executor shut down and the grace period passed: at row 7");
    session.acknowledge(&completion).await;
    assert!(subject.ended.await.unwrap().unwrap().drain_requested);
}

#[belfry_limit::test(paused)]
async fn the_grace_period_may_be_for_ever() {
    let mut leader = FakeLeader::start().await;
    let subject = Subject::start_with(&leader, |builder| {
        builder.grace(Duration::MAX).abort_after(Duration::MAX).connect_timeout(Duration::MAX)
    });
    let _session = leader.welcomed().await;
    assert_eq!(subject.stop().await.undelivered, 0);
}

#[belfry_limit::test(paused)]
async fn a_probe_says_that_a_dropped_executor_takes_no_runs() {
    let mut leader = FakeLeader::start().await;
    let executor = Executor::builder()
        .all_namespaces()
        .endpoints([leader.endpoint.as_str()])
        .dialer(in_memory())
        .handler("stuck", |_: RunContext| std::future::pending())
        .build()
        .unwrap();
    let probe = executor.probe();
    let running = tokio::spawn(executor.run(std::future::pending()));
    leader.welcomed().await.lease(grant(7, "stuck"), 70).await;
    assert!(probe.is_connected());
    running.abort();
    running.await.unwrap_err();
    assert!(!probe.is_connected());
}

#[belfry_limit::test]
async fn the_first_signal_drains_and_the_second_one_ends() {
    let mut leader = FakeLeader::start().await;
    let executor = Executor::builder()
        .all_namespaces()
        .endpoints([leader.endpoint.as_str()])
        .handler("stuck", |_: RunContext| std::future::pending())
        .build()
        .unwrap();
    let probe = executor.probe();
    let ended = tokio::spawn(executor.run_until_signal());
    // The executor sends Hello only after it has begun to listen for signals.
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "stuck"), 70).await;
    assert!(probe.is_connected());
    let signal = |name: &str| {
        let line = format!("kill {name} {}", std::process::id());
        assert!(std::process::Command::new("sh").args(["-c", &line]).status().unwrap().success());
    };
    signal("-TERM");
    assert_eq!(session.hear_work().await, Message::Drain(pb::Drain {}));
    assert!(!probe.is_connected(), "it takes no more runs");
    // A new connection takes none either.
    drop(session);
    let mut session = leader.welcomed().await;
    assert_eq!(session.hear_work().await, Message::Drain(pb::Drain {}));
    assert!(!probe.is_connected());
    signal("-INT");
    assert!(matches!(ended.await.unwrap(), Err(ExecutorError::Interrupted)));
}
