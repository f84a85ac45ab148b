//! Timeouts and cancellations.

use super::*;

#[belfry_limit::test(paused)]
async fn a_run_is_cancelled_at_its_attempt_timeout() {
    let mut leader = FakeLeader::start().await;
    let _subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    session.lease(pb::Grant { attempt_timeout_ms: 20, ..grant(7, "patient") }, 70).await;
    let completion = session.completion().await;
    assert_eq!(completion.result(), RunResult::TimedOut);
    assert_eq!(completion.message, "attempt timeout of 20ms passed: stopped when asked");
}

#[belfry_limit::test(paused)]
async fn a_run_that_extends_itself_outlives_its_attempt_timeout_and_says_so_to_each_leader() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start(&leader);
    let mut session = leader.session().await;
    session.welcome(3_600_000).await;
    session.lease(pb::Grant { attempt_timeout_ms: 60_000, ..grant(7, "played") }, 70).await;
    let (run, decide) = subject.next_start().await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(run.extend() >= run.deadline);
    let Message::Extensions(said) = session.hear_work().await else { panic!("it was extended") };
    let extension = said.extensions[0];
    assert_eq!((extension.run_id, extension.fencing_token), (7, 70));
    assert!((1..=60_000).contains(&extension.for_ms), "{}", extension.for_ms);
    session.fail(Status::unavailable("another leads")).await;
    let mut session = leader.session().await;
    assert!((1..=60_000).contains(&session.hello.held[0].extended_for_ms));
    // A leader that allows no extension is not asked for one.
    session.welcome(0).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let before = run.time_left();
    run.extend();
    run.progress("half");
    assert!(matches!(session.hear_work().await, Message::Progress(_)));
    assert!(run.time_left() <= before, "it is not extended");
    decide.send(Outcome::Succeeded).unwrap();
    assert_eq!(session.completion().await.result(), RunResult::Succeeded);
}

#[belfry_limit::test(paused)]
async fn an_attempt_that_goes_on_extending_itself_ends_at_what_the_cluster_allows() {
    let mut leader = FakeLeader::start().await;
    let extends = |run: RunContext| async move {
        while !run.cancelled.is_cancelled() {
            run.extend();
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Outcome::failed("stopped when asked")
    };
    let _subject = Subject::start_with(&leader, |builder| builder.handler("extends", extends));
    let mut session = leader.session().await;
    session.welcome(50).await;
    session.lease(pb::Grant { attempt_timeout_ms: 20, ..grant(7, "extends") }, 70).await;
    let completion = loop {
        match session.hear_work().await {
            Message::Extensions(_) => {}
            Message::Completions(completions) => break completions.completions[0].clone(),
            other => panic!("heard {other:?}"),
        }
    };
    assert_eq!(completion.result(), RunResult::TimedOut);
    let message = completion.message;
    assert!(
        message.starts_with("attempt timeout of ") && message.ends_with(": stopped when asked"),
        "{message}"
    );
}

#[belfry_limit::test(paused)]
async fn a_success_after_the_attempt_timeout_is_a_success() {
    let mut leader = FakeLeader::start().await;
    let late = |run: RunContext| async move {
        run.cancelled.cancelled().await;
        Outcome::Succeeded
    };
    let _subject = Subject::start_with(&leader, |builder| builder.handler("late", late));
    let mut session = leader.welcomed().await;
    session.lease(pb::Grant { attempt_timeout_ms: 20, ..grant(7, "late") }, 70).await;
    assert_eq!(session.completion().await.result(), RunResult::Succeeded);
}

#[belfry_limit::test(paused)]
async fn a_run_that_ignores_its_cancellation_is_dropped() {
    let mut leader = FakeLeader::start().await;
    let _subject = Subject::start_with(&leader, |builder| builder.abort_after(Duration::from_millis(20)));
    let mut session = leader.welcomed().await;
    session.lease(pb::Grant { attempt_timeout_ms: 20, ..grant(7, "stuck") }, 70).await;
    let completion = session.completion().await;
    assert_eq!(completion.result(), RunResult::TimedOut);
    assert!(
        completion.message.ends_with("it did not stop when cancelled and was dropped"),
        "{}",
        completion.message
    );
}

#[belfry_limit::test(paused)]
async fn a_cancelled_run_learns_who_wants_it_and_ends_within_its_grace() {
    let mut leader = FakeLeader::start().await;
    let (subject, mut session, run, decide) = playing(&mut leader).await;
    for _ in 0..2 {
        session.cancel(7, 70, 3_600_000).await;
    }
    run.cancelled.cancelled().await;
    let (reason, grace) = ("by ann: wrong data".to_owned(), Duration::from_secs(3600));
    assert_eq!(run.cancellation(), Some(Cancellation::Requested { reason, grace }));
    decide.send(Outcome::cancelled("at row 7")).unwrap();
    let completion = session.completion().await;
    assert_eq!((completion.fencing_token, completion.result()), (70, RunResult::Cancelled));
    assert_eq!(completion.message, "cancelled: by ann: wrong data: at row 7");
    // A late cancel changes nothing.
    session.cancel(7, 70, 0).await;
    session.acknowledge(&completion).await;
    let summary = subject.stop().await;
    assert_eq!((summary.started, summary.cancelled, summary.failed, summary.undelivered), (1, 1, 0, 0));
}

#[belfry_limit::test(paused)]
async fn a_cancelled_run_that_comes_to_its_end_is_reported_as_it_ended() {
    for (outcome, result) in [
        (Outcome::Succeeded, RunResult::Succeeded),
        (Outcome::failed("disk full"), RunResult::Failed),
        (Outcome::NotStarted { message: "had not begun".into() }, RunResult::Cancelled),
    ] {
        let mut leader = FakeLeader::start().await;
        let mut subject = Subject::start(&leader);
        let mut session = leader.welcomed().await;
        session.lease(grant(7, "played"), 70).await;
        let (run, decide) = subject.next_start().await;
        session.cancel(7, 70, 3_600_000).await;
        run.cancelled.cancelled().await;
        decide.send(outcome).unwrap();
        assert_eq!(session.completion().await.result(), result);
    }
}

#[belfry_limit::test(paused)]
async fn a_cancelled_run_that_does_not_end_is_dropped_after_its_grace() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start_with(&leader, |builder| builder.abort_after(Duration::from_millis(20)));
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "played"), 70).await;
    let (_run, _never) = subject.next_start().await;
    session.cancel(7, 70, 20).await;
    let completion = session.completion().await;
    assert_eq!(completion.result(), RunResult::Cancelled);
    let expected = "cancelled: by ann: wrong data: it did not stop when cancelled and was dropped";
    assert_eq!(completion.message, expected);
}

#[belfry_limit::test(paused)]
async fn a_cancel_with_less_grace_shortens_the_rest() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start_with(&leader, |builder| builder.abort_after(Duration::from_millis(20)));
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "played"), 70).await;
    let (_run, _never) = subject.next_start().await;
    session.cancel(7, 70, u64::MAX).await;
    session.cancel(7, 70, 0).await;
    assert_eq!(session.completion().await.result(), RunResult::Cancelled);
}

#[belfry_limit::test(paused)]
async fn a_cancel_gives_no_time_beyond_the_attempt_timeout() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start_with(&leader, |builder| builder.abort_after(Duration::from_millis(20)));
    let mut session = leader.welcomed().await;
    session.lease(pb::Grant { attempt_timeout_ms: 200, ..grant(7, "played") }, 70).await;
    let (_run, _never) = subject.next_start().await;
    session.cancel(7, 70, u64::MAX).await;
    // The first of the two deadlines to pass names the result.
    let result = session.completion().await.result();
    assert!(matches!(result, RunResult::Cancelled | RunResult::TimedOut), "{result:?}");
}

#[belfry_limit::test(paused)]
async fn a_run_that_is_cancelled_before_its_lease_is_answered_does_not_start() {
    let mut leader = FakeLeader::start().await;
    let subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    session.grant([grant(7, "panics")]).await;
    assert_eq!(session.begins().await.len(), 1);
    session.cancel(7, 70, 0).await;
    session.answer(7, 70).await;
    let completion = session.completion().await;
    assert_eq!((completion.fencing_token, completion.result()), (70, RunResult::Cancelled));
    assert_eq!(completion.message, "cancelled: by ann: wrong data, before it began");
    session.acknowledge(&completion).await;
    let summary = subject.stop().await;
    assert_eq!((summary.started, summary.cancelled, summary.not_started), (0, 1, 0));
}

#[belfry_limit::test(paused)]
async fn a_cancel_with_another_token_is_ignored() {
    let mut leader = FakeLeader::start().await;
    let (mut subject, mut session, run, decide) = playing(&mut leader).await;
    session.cancel(7, 69, 0).await;
    // The executor reads messages in order: it has read the cancel before the next one.
    session.lease(grant(8, "played"), 80).await;
    subject.next_start().await;
    assert!(!run.cancelled.is_cancelled() && run.cancellation().is_none());
    decide.send(Outcome::Succeeded).unwrap();
    let completions = session.completions(2).await;
    assert!(completions.iter().any(|end| end.run_id == 7 && end.result() == RunResult::Succeeded));
}

#[belfry_limit::test(paused)]
async fn a_cancel_comes_through_after_a_reconnect() {
    let mut leader = FakeLeader::start().await;
    let (_subject, session, run, decide) = playing(&mut leader).await;
    session.fail(Status::unavailable("leadership moved")).await;
    let mut session = leader.welcomed().await;
    assert_eq!(session.hello.held, [pb::Held { run_id: 7, fencing_token: 70, extended_for_ms: 0 }]);
    session.cancel(7, 70, 3_600_000).await;
    run.cancelled.cancelled().await;
    drop(session);
    session = leader.welcomed().await;
    session.cancel(7, 70, 3_600_000).await;
    decide.send(Outcome::cancelled("")).unwrap();
    assert_eq!(session.completion().await.result(), RunResult::Cancelled);
}

#[belfry_limit::test(paused)]
async fn exec_7_a_panic_of_the_loop_is_an_error_and_stops_the_runs() {
    let mut leader = FakeLeader::start().await;
    let (breaks, broken) = oneshot::channel::<()>();
    let (begins, mut begun) = mpsc::channel(1);
    let waits = move |_: RunContext| {
        let begins = begins.clone();
        async move {
            let (_alive, dropped) = oneshot::channel::<()>();
            begins.send(dropped).await.unwrap();
            std::future::pending::<Outcome>().await
        }
    };
    let executor = Executor::at([leader.endpoint.as_str()])
        .dialer(in_memory())
        .namespace("n")
        .handler("waits", waits)
        .build()
        .unwrap();
    let probe = executor.probe();
    // The loop polls this future itself.
    let ended = tokio::spawn(executor.run(async {
        broken.await.unwrap();
        panic!("the reason")
    }));
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "waits"), 70).await;
    let dropped = begun.recv().await.unwrap();
    breaks.send(()).unwrap();
    let error = ended.await.unwrap().unwrap_err();
    assert!(matches!(&error, ExecutorError::Panicked { message } if message == "the reason"), "{error}");
    assert!(!probe.is_connected());
    dropped.await.unwrap_err();
}
