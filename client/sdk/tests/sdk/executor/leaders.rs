//! Connections to leaders.

use super::*;

#[belfry_limit::test(paused)]
async fn keeps_alive_and_leaves_a_silent_leader() {
    let mut leader = FakeLeader::start().await;
    let _subject = Subject::start(&leader);
    let mut silent = leader.welcomed_with_keep_alive(10).await;
    let mut keep_alives = 0;
    while let Some(message) = silent.hear().await {
        keep_alives += u32::from(message == Message::KeepAlive(pb::KeepAlive {}));
    }
    assert_eq!(keep_alives, 3);
    leader.welcomed().await;
}

#[belfry_limit::test(paused)]
async fn a_leader_that_is_heard_is_not_left() {
    let mut leader = FakeLeader::start().await;
    let _subject = Subject::start(&leader);
    let mut session = leader.welcomed_with_keep_alive(100).await;
    let mut keep_alives = 0;
    while keep_alives < 10 {
        if session.hear().await.expect("it stays") == Message::KeepAlive(pb::KeepAlive {}) {
            session.say(Reply::KeepAlive(pb::KeepAlive {})).await;
            keep_alives += 1;
        }
    }
}

#[belfry_limit::test(paused)]
async fn follows_the_hint_to_the_leader() {
    let follower = FakeLeader::start().await;
    let mut leader = FakeLeader::start().await;
    let metadata = [("leader_address".to_owned(), leader.endpoint.clone())];
    let details = ErrorDetails::with_error_info("NOT_LEADER", "belfry", metadata);
    follower.refuse_next(Status::with_error_details(Code::Unavailable, "ask the leader", details));
    let _subject = Subject::start(&follower);
    leader.welcomed().await;
}

#[belfry_limit::test(paused)]
async fn tries_the_next_node_when_one_is_gone() {
    let mut leader = FakeLeader::start().await;
    let gone = FakeLeader::start().await.endpoint.clone();
    let here = leader.endpoint.clone();
    let executor = Executor::builder()
        .all_namespaces()
        .endpoints([gone, here])
        .dialer(in_memory())
        .handler("h", |_: RunContext| async { Outcome::Succeeded })
        .build()
        .unwrap();
    let running = tokio::spawn(executor.run(std::future::pending()));
    leader.welcomed().await;
    running.abort();
}

#[belfry_limit::test(paused)]
async fn leaves_a_cluster_that_a_restore_has_replaced() {
    let mut leader = FakeLeader::start().await;
    let _subject = Subject::start(&leader);
    for (origin, restored_unix_ms, is_served) in [
        ("a", 0, true),
        ("a", 20, true),
        ("a", 0, false),
        ("a", 10, false),
        ("", 0, false),
        ("a", 20, true),
        ("b", 0, true),
        ("", 0, true),
    ] {
        let mut session = leader.session().await;
        let welcome =
            pb::Welcome { origin_cluster_id: origin.into(), restored_unix_ms, ..Default::default() };
        session.say(Reply::Welcome(welcome)).await;
        let has_credit = matches!(session.hear().await, Some(Message::Credits(_)));
        assert_eq!(has_credit, is_served, "origin {origin:?}, restored at {restored_unix_ms}");
    }
}

#[belfry_limit::test(paused)]
async fn gives_up_when_the_cluster_refuses_it() {
    let leader = FakeLeader::start().await;
    leader.refuse_next(Status::permission_denied("pool batch is not yours"));
    let error = Subject::start(&leader).ended.await.unwrap().unwrap_err();
    assert_eq!(
        error.to_string(),
        "the cluster refuses this executor: pool batch is not yours; correct its settings and start it again"
    );
}

#[belfry_limit::test(paused)]
async fn a_storm_of_short_runs_is_carried_in_batches() {
    const RUNS: u64 = 5_000;
    let mut leader = FakeLeader::start().await;
    let subject = Subject::start_with(&leader, |builder| {
        builder.slots(1000).handler("nothing", |_: RunContext| async { Outcome::Succeeded })
    });
    let mut session = leader.welcomed().await;
    let (mut granted, mut completed, mut messages) = (0, 0, 0_u64);
    while completed < RUNS {
        messages += 1;
        match session.hear().await.unwrap() {
            Message::Credits(credits) => {
                let upto = RUNS.min(granted + u64::from(credits.count));
                session.grant((granted + 1..=upto).map(|run_id| grant(run_id, "nothing"))).await;
                granted = upto;
            }
            Message::Begins(begins) => {
                let leased = |begin: pb::Begin| pb::BeginReply {
                    run_id: begin.run_id,
                    fencing_token: begin.run_id,
                    lost_fencing_token: 0,
                };
                let replies = begins.begins.into_iter().map(leased).collect();
                session.say(Reply::BeginReplies(pb::BeginReplies { replies })).await;
            }
            Message::Completions(completions) => {
                completed += completions.completions.len() as u64;
                let acked = |end: pb::Completion| pb::CompletionAck {
                    run_id: end.run_id,
                    fencing_token: end.fencing_token,
                    accepted: true,
                };
                let acks = completions.completions.into_iter().map(acked).collect();
                session.say(Reply::CompletionAcks(pb::CompletionAcks { acks })).await;
            }
            other => panic!("unexpected {other:?}"),
        }
    }
    assert!(messages < RUNS, "{messages} messages for {RUNS} runs");
    drop(session);
    let summary = subject.stop().await;
    assert_eq!((summary.started, summary.succeeded), (RUNS, RUNS));
}

#[belfry_limit::test(paused)]
async fn a_machine_without_room_takes_no_more_runs_for_a_while() {
    let mut leader = FakeLeader::start().await;
    let _subject = Subject::start_with(&leader, |builder| {
        builder.handler("full", |run: RunContext| async move {
            run.hold_offers(Duration::from_secs(3600));
            Outcome::NotStarted { message: "no room".to_owned() }
        })
    });
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "full"), 70).await;
    let completion = session.completion().await;
    assert_eq!((completion.result(), completion.message.as_str()), (RunResult::NotStarted, "no room"));
    session.grant([grant(8, "played")]).await;
    assert_eq!(session.hear_work().await, Message::Declines(pb::Declines { run_ids: vec![8] }));
}
