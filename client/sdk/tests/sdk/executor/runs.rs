//! Offers, begins, reports and limits of runs.

use super::*;

#[belfry_limit::test(paused)]
async fn says_who_it_is_and_gives_credit_for_its_slots() {
    let mut leader = FakeLeader::start().await;
    let subject = Subject::start_with(&leader, |builder| builder.pool("batch").display_name("me"));
    let mut session = leader.welcomed().await;
    let hello = session.hello.clone();
    assert_eq!((hello.pool.as_str(), hello.display_name.as_str(), hello.slots), ("batch", "me", 4));
    assert_eq!(hello.handlers, ["chatty", "panics", "patient", "played", "stuck"]);
    assert_eq!(hello.executor_id.len(), 26);
    assert_eq!(session.hear().await, Some(Message::Credits(pb::Credits { count: 4 })));
    let summary = subject.stop().await;
    assert_eq!((summary.sessions, summary.drain_requested), (1, false));
}

#[belfry_limit::test(paused)]
async fn says_its_labels_and_the_slots_of_its_handlers() {
    let mut leader = FakeLeader::start().await;
    let _subject = Subject::start_with(&leader, |builder| {
        builder.label("zone", "eu-1").label("gpu", "").handler_slots("stuck", 2)
    });
    let hello = leader.welcomed().await.hello.clone();
    assert_eq!(
        hello.labels,
        [("zone".to_owned(), "eu-1".to_owned()), ("gpu".to_owned(), String::new())].into()
    );
    assert_eq!(hello.handler_slots, [("stuck".to_owned(), 2)].into());
}

#[belfry_limit::test(paused)]
async fn takes_no_more_runs_of_a_handler_than_it_has_slots() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start_with(&leader, |builder| builder.handler_slots("played", 1));
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "played"), 70).await;
    let (_run, decide) = subject.next_start().await;
    session.grant([grant(8, "played")]).await;
    assert_eq!(session.hear_work().await, Message::Declines(pb::Declines { run_ids: vec![8] }));
    session.lease(grant(9, "stuck"), 90).await;
    decide.send(Outcome::Succeeded).unwrap();
    assert_eq!(session.completion().await.run_id, 7);
    session.lease(grant(8, "played"), 80).await;
    assert_eq!(subject.next_start().await.0.fencing_token, 80);
}

#[belfry_limit::test(paused)]
async fn user_code_starts_with_its_lease_and_ends_with_an_acknowledgement() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    session.lease(pb::Grant { merged_count: 3, payload: "p".into(), ..grant(7, "played") }, 70).await;
    let (run, decide) = subject.next_start().await;
    assert_eq!((run.fencing_token, run.attempt, run.merged_count), (70, 1, 3));
    assert_eq!((run.idempotency_key.as_str(), run.payload.as_ref()), ("key-7", b"p".as_slice()));
    assert_eq!(run.period_key(), "key-7", "a grant without a period key");
    run.output.line("hello");
    decide.send(Outcome::Succeeded).unwrap();
    let completion = session.completion().await;
    assert_eq!(
        (completion.run_id, completion.fencing_token, completion.result()),
        (7, 70, RunResult::Succeeded)
    );
    assert_eq!(completion.output_tail, "hello\n");
    session.acknowledge(&completion).await;
    let summary = subject.stop().await;
    assert_eq!((summary.started, summary.succeeded, summary.undelivered), (1, 1, 0));
}

#[belfry_limit::test(paused)]
async fn a_lost_answer_to_begin_is_asked_for_again() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    session.grant([grant(7, "played")]).await;
    let begin = pb::Begin { run_id: 7, attempt: 1 };
    assert_eq!(session.begins().await, [begin]);
    drop(session);
    let mut session = leader.welcomed().await;
    assert!(session.hello.held.is_empty(), "it does not know its token, so it cannot name the lease");
    assert_eq!(session.begins().await, [begin]);
    session.answer(7, 70).await;
    let (run, _decide) = subject.next_start().await;
    assert_eq!(run.fencing_token, 70);
}

#[belfry_limit::test(paused)]
async fn a_refused_begin_starts_nothing() {
    let mut leader = FakeLeader::start().await;
    let subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "played"), 0).await;
    let summary = subject.stop().await;
    assert_eq!((summary.started, summary.undelivered), (0, 0));
}

#[belfry_limit::test(paused)]
async fn runs_go_on_without_a_connection_and_are_named_in_the_next_hello() {
    let mut leader = FakeLeader::start().await;
    let (_subject, session, run, decide) = playing(&mut leader).await;
    session.fail(Status::unavailable("leadership moved")).await;
    let mut session = leader.welcomed().await;
    assert_eq!(session.hello.held, [pb::Held { run_id: 7, fencing_token: 70, extended_for_ms: 0 }]);
    assert_eq!(session.hear().await, Some(Message::Credits(pb::Credits { count: 3 })));
    assert!(!run.cancelled.is_cancelled());
    decide.send(Outcome::Succeeded).unwrap();
    assert_eq!(session.completion().await.fencing_token, 70);
}

#[belfry_limit::test(paused)]
async fn a_completion_is_said_again_until_it_is_acknowledged() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "played"), 70).await;
    subject.next_start().await.1.send(Outcome::failed("no luck")).unwrap();
    let first = session.completion().await;
    for _ in 0..2 {
        drop(session);
        session = leader.welcomed().await;
        assert_eq!(session.hello.held, [pb::Held { run_id: 7, fencing_token: 70, extended_for_ms: 0 }]);
        let again = session.completion().await;
        assert!(again.ended_ago_ms >= first.ended_ago_ms);
        assert_eq!(pb::Completion { ended_ago_ms: first.ended_ago_ms, ..again }, first);
    }
    session.acknowledge(&first).await;
    // The executor reads messages in order: it has read the acknowledgement before the next one.
    session.lease(grant(8, "played"), 80).await;
    subject.next_start().await;
    drop(session);
    let session = leader.welcomed().await;
    assert!(session.hello.held.iter().all(|held| held.run_id == 8), "{:?}", session.hello.held);
}

#[belfry_limit::test(paused)]
async fn an_attempt_that_is_granted_and_answered_twice_runs_once() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    session.grant([grant(7, "played"), grant(7, "played")]).await;
    assert_eq!(session.begins().await.len(), 1);
    session.answer(7, 70).await;
    session.answer(7, 70).await;
    session.grant([grant(7, "played")]).await;
    assert_eq!(session.hear_work().await, Message::Declines(pb::Declines { run_ids: vec![7] }));
    subject.next_start().await.1.send(Outcome::Succeeded).unwrap();
    let completion = session.completion().await;
    session.acknowledge(&completion).await;
    session.grant([grant(7, "played")]).await;
    assert_eq!(session.hear_work().await, Message::Declines(pb::Declines { run_ids: vec![7] }));
    assert_eq!(subject.stop().await.started, 1);
}

#[belfry_limit::test(paused)]
async fn a_panic_is_a_failed_run_and_the_executor_lives_on() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "panics"), 70).await;
    let completion = session.completion().await;
    assert_eq!(completion.result(), RunResult::Failed);
    assert_eq!(completion.message, "the handler panicked: no such table: s");
    session.lease(grant(8, "played"), 80).await;
    assert_eq!(subject.next_start().await.0.fencing_token, 80);
}

#[belfry_limit::test(paused)]
async fn user_code_ends_with_an_executor_that_nobody_waits_for() {
    let mut leader = FakeLeader::start().await;
    let (subject, _session, _run, mut decide) = playing(&mut leader).await;
    subject.ended.abort();
    // The code held the other end.
    decide.closed().await;
}

#[belfry_limit::test(paused)]
async fn progress_is_passed_on_without_a_flood() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "played"), 70).await;
    session.lease(grant(8, "played"), 80).await;
    let (seven, _goes_on) = subject.next_start().await;
    let (eight, _goes_on_too) = subject.next_start().await;
    for number in 1..=1000 {
        seven.progress(format!("{number} of 1000"));
        // Let the runtime see each note.
        tokio::task::yield_now().await;
    }
    eight.progress("half\n");
    assert_eq!(eight.latest_progress().as_deref(), Some("half"));
    let mut messages = 0;
    let mut heard = std::collections::BTreeMap::new();
    while heard.get(&70).map(String::as_str) != Some("1000 of 1000") || !heard.contains_key(&80) {
        let Message::Progress(progress) = session.hear_work().await else { panic!("nothing else goes on") };
        messages += 1;
        heard.extend(progress.notes.into_iter().map(|note| (note.fencing_token, note.text)));
    }
    assert!(messages < 100, "{messages} messages");
}

#[belfry_limit::test(paused)]
async fn a_run_knows_its_attempts_and_may_rule_out_more() {
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    let third = pb::Grant { attempt: 3, max_attempts: 5, backfill: true, ..grant(7, "played") };
    session.lease(third, 70).await;
    let (run, decide) = subject.next_start().await;
    assert_eq!((run.attempt, run.max_attempts, run.backfill), (3, 5, true));
    decide.send(Outcome::failed("there is no customer 4711").non_retryable()).unwrap();
    let completion = session.completion().await;
    assert_eq!((completion.result(), completion.non_retryable), (RunResult::Failed, true));
    assert_eq!(completion.message, "there is no customer 4711");
    // A leader without retries.
    session.lease(grant(8, "played"), 80).await;
    let (run, decide) = subject.next_start().await;
    assert_eq!((run.attempt, run.max_attempts, run.backfill), (1, 1, false));
    decide.send(Outcome::failed("no luck")).unwrap();
    assert!(!session.completion().await.non_retryable);
}

#[belfry_limit::test(paused)]
async fn output_and_message_are_cut_to_their_limits() {
    let mut leader = FakeLeader::start().await;
    let _subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    session.lease(grant(7, "chatty"), 70).await;
    let completion = session.completion().await;
    assert_eq!((completion.result(), completion.exit_code), (RunResult::Succeeded, Some(3)));
    assert_eq!((completion.output_tail.len(), completion.message.len()), (64 * 1024, 1024));
    assert!(completion.output_tail.ends_with(b"line 19998\nline 19999\n"));
}

#[belfry_limit::test(paused)]
async fn unknown_handlers_and_malformed_names_are_declined() {
    let mut leader = FakeLeader::start().await;
    let subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    session.grant([grant(7, "nobody"), pb::Grant { run: "rubbish".into(), ..grant(8, "played") }]).await;
    assert_eq!(session.hear_work().await, Message::Declines(pb::Declines { run_ids: vec![7, 8] }));
    assert_eq!(subject.stop().await.declined, 2);
}

#[belfry_limit::test(paused)]
async fn output_is_sent_while_a_run_is_running_if_the_leader_asks() {
    let mut leader = FakeLeader::start().await;
    let (_subject, mut session, run, decide) = playing(&mut leader).await;
    assert!(session.hello.sends_output);
    run.output.line("one");
    let ask = |id, position| {
        let (run_id, fencing_token, at_once) = (7, 70, position == 0);
        let request = pb::OutputRequest { id, run_id, fencing_token, position, at_once };
        Reply::OutputRequests(pb::OutputRequests { requests: vec![request] })
    };
    let told = |request_id, position, data: &'static str| {
        let outputs = vec![pb::Output { request_id, position, data: data.into() }];
        Message::Outputs(pb::Outputs { outputs })
    };
    session.say(ask(1, 0)).await;
    assert_eq!(session.hear_work().await, told(1, 0, "one\n"));
    session.say(ask(2, 4)).await;
    run.output.line("two");
    assert_eq!(session.hear_work().await, told(2, 4, "two\n"));
    // A question that has no answer at the end of the run gets none.
    session.say(ask(3, 8)).await;
    decide.send(Outcome::Succeeded).unwrap();
    let completion = session.completion().await;
    assert_eq!((completion.output_tail.as_ref(), completion.output_bytes), (&b"one\ntwo\n"[..], 8));
}

#[belfry_limit::test(paused)]
async fn each_sibling_is_an_offer_of_its_own_with_the_terms_of_its_grant() {
    let sibling = |run_id| {
        let pb::Grant { run, idempotency_key, .. } = grant(run_id, "");
        pb::Sibling {
            run_id,
            run,
            idempotency_key,
            period_key: format!("period-{run_id}"),
            nominal_unix_ms: 5,
            scheduled_unix_ms: 6,
            window_start_unix_ms: 0,
        }
    };
    let mut leader = FakeLeader::start().await;
    let mut subject = Subject::start(&leader);
    let mut session = leader.welcomed().await;
    assert!(session.hello.takes_siblings);
    let nameless = pb::Sibling { run: "rubbish".into(), ..sibling(2) };
    let played = pb::Grant {
        attempt: 2,
        payload: "p".into(),
        params: [("dry".to_owned(), "yes".to_owned())].into(),
        window_start_unix_ms: 1,
        siblings: [nameless].into_iter().chain((3..=6).map(sibling)).collect(),
        ..grant(1, "played")
    };
    session.grant([played, pb::Grant { siblings: vec![sibling(8)], ..grant(7, "nobody") }]).await;
    assert_eq!(session.begins().await, [1, 3, 4, 5].map(|run_id| pb::Begin { run_id, attempt: 2 }));
    assert_eq!(session.hear_work().await, Message::Declines(pb::Declines { run_ids: vec![2, 6, 7, 8] }));
    session.answer(1, 0).await;
    session.answer(4, 40).await;
    let (run, _decide) = subject.next_start().await;
    assert_eq!((run.run.as_str(), &*run.idempotency_key), ("namespaces/n/schedules/s/runs/4", "key-4"));
    assert_eq!(run.period_key(), "period-4");
    assert_eq!([run.nominal_time.0, run.scheduled_time.0, run.window_start.0], [5, 6, 0]);
    assert_eq!(
        (run.fencing_token, run.attempt, &*run.payload, &*run.params["dry"]),
        (40, 2, &b"p"[..], "yes")
    );
}
