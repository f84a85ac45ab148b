//! The output of a run, read while it runs.

use tonic::Streaming;

use super::hand::{Hand, Lease};
use super::*;

const NAME: &str = "namespaces/team/schedules/invoices";

/// A run that an executor has begun.
async fn running(alone: &Alone, sends_output: bool) -> (Hand, Lease, String) {
    alone.create("team", "invoices").await;
    let run = alone.trigger(NAME).await.name;
    let mut hand = Hand::dial_with(alone.channel.clone(), hello(sends_output, Vec::new())).await;
    let grants = hand.take(1).await;
    let leases = hand.begin(&grants).await;
    (hand, leases[0], run)
}

fn hello(sends_output: bool, held: Vec<pb::Held>) -> pb::Hello {
    pb::Hello {
        executor_id: "hand".into(),
        display_name: "host-1".into(),
        handlers: vec!["bill".into()],
        slots: 1,
        sends_output,
        held,
        ..Default::default()
    }
}

async fn tail(alone: &Alone, name: &str, position: u64) -> Streaming<pb::RunOutput> {
    let attempt = u32::from(position > 0);
    let request = pb::TailRunRequest { name: name.into(), attempt, position };
    alone.runs().tail_run(request).await.unwrap().into_inner()
}

/// The next message with output or a state: its text, whether some is missing before it, and the state.
async fn next(outputs: &mut Streaming<pb::RunOutput>) -> (String, bool, pb::run::State) {
    loop {
        let output = outputs.message().await.unwrap().expect("the stream goes on");
        if !output.data.is_empty() || output.state() != pb::run::State::Unspecified {
            let text = String::from_utf8(output.data.to_vec()).unwrap();
            return (text, output.gap, output.state());
        }
    }
}

#[belfry_limit::test(paused)]
async fn tail_2_a_reader_gets_each_byte_once_and_then_the_end() {
    use pb::run::State::{Succeeded, Unspecified};
    let alone = Alone::start().await;
    let (mut hand, lease, run) = running(&alone, true).await;
    let mut outputs = tail(&alone, &run, 0).await;
    let first = hand.next_question().await;
    assert_eq!((first.run_id, first.fencing_token, first.position), (lease.run_id, lease.fencing_token, 0));
    assert!(first.at_once);
    hand.answer(&first, "one\n").await;
    assert_eq!(next(&mut outputs).await, ("one\n".into(), false, Unspecified));
    let second = hand.next_question().await;
    assert_eq!((second.position, second.at_once), (4, false));
    // The run ends before the question has an answer: its report has the rest.
    hand.succeed_with(&lease, "ne\ntwo\n", 8).await;
    assert_eq!(next(&mut outputs).await, ("two\n".into(), false, Succeeded));
    assert!(outputs.message().await.unwrap().is_none());

    // Of a run that is over, the stored end is sent.
    assert_eq!(next(&mut tail(&alone, &run, 0).await).await, ("ne\ntwo\n".into(), true, Succeeded));
    assert_eq!(next(&mut tail(&alone, &run, 4).await).await, ("two\n".into(), false, Succeeded));
    assert_eq!(next(&mut tail(&alone, &run, 8).await).await, (String::new(), false, Succeeded));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn tail_3_a_reader_hears_the_process_that_took_the_attempt_up() {
    use pb::run::State::{Succeeded, Unspecified};
    let alone = Alone::start().await;
    let (mut hand, lease, run) = running(&alone, true).await;
    let mut outputs = tail(&alone, &run, 0).await;
    let first = hand.next_question().await;
    hand.answer(&first, "a long beginning\n").await;
    assert_eq!(next(&mut outputs).await, ("a long beginning\n".into(), false, Unspecified));

    let held = pb::Held { run_id: lease.run_id, fencing_token: lease.fencing_token, extended_for_ms: 0 };
    let mut successor = Hand::dial_with(alone.channel.clone(), hello(true, vec![held])).await;
    let question = successor.next_question().await;
    assert_eq!(question.position, 17);
    successor.answer(&pb::OutputRequest { position: 0, ..question }, "again\n").await;
    assert_eq!(next(&mut outputs).await, ("again\n".into(), true, Unspecified));
    assert_eq!(successor.next_question().await.position, 6);
    successor.succeed_with(&lease, "again\nthe end\n", 14).await;
    assert_eq!(next(&mut outputs).await, ("the end\n".into(), false, Succeeded));
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn an_executor_of_an_older_release_is_not_asked() {
    let alone = Alone::start().await;
    let (mut hand, lease, run) = running(&alone, false).await;
    let refused = tail(&alone, &run, 0).await.message().await.unwrap_err();
    assert_eq!(told(&refused), (Code::FailedPrecondition, "EXECUTOR_TOO_OLD".into()));
    assert!(refused.message().contains("host-1"), "{refused}");
    hand.succeed(&[lease]).await;
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_reader_waits_for_the_begin() {
    let alone = Alone::start().await;
    alone.create("team", "invoices").await;
    let run = alone.trigger(NAME).await.name;
    let mut outputs = tail(&alone, &run, 0).await;
    let first = outputs.message().await.unwrap().expect("the first message comes at once");
    assert_eq!((first.data.len(), first.state()), (0, pb::run::State::Unspecified));
    let cancel = pb::CancelRunRequest { name: run, reason: "enough".into(), ..Default::default() };
    alone.runs().cancel_run(cancel).await.unwrap();
    assert_eq!(next(&mut outputs).await, (String::new(), false, pb::run::State::Cancelled));
    alone.stop().await;
}
