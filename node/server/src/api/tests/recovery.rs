//! Marks that prove a set-back, the record of snapshots, and the limits of a repair of restored time.

use std::time::Duration;

use belfry_internal::Mark;
use belfry_trust::{ClusterKeys, Signer};
use futures_util::StreamExt as _;
use pb::executor_message::Message;
use pb::executor_service_client::ExecutorServiceClient;
use pb::repair_service_client::RepairServiceClient;
use prost::Message as _;

use super::access::Guarded;
use super::*;

/// Dials with a mark. Returns the mark of the Welcome.
async fn dial(guarded: &Guarded, token: &str, mark: Vec<u8>) -> Vec<u8> {
    try_to_dial(guarded, token, mark).await.unwrap()
}

async fn try_to_dial(guarded: &Guarded, token: &str, mark: Vec<u8>) -> Result<Vec<u8>, Status> {
    let hello = pb::Hello {
        executor_id: "E".into(),
        display_name: "web-1".into(),
        pool: "team".into(),
        handlers: vec!["bill".into()],
        slots: 1,
        mark: mark.into(),
        ..Default::default()
    };
    let hello = pb::ExecutorMessage { message: Some(Message::Hello(hello)) };
    let messages = tokio_stream::once(hello).chain(tokio_stream::pending());
    let mut replies = ExecutorServiceClient::new(guarded.by(token)).session(messages).await?;
    Ok(replies.get_mut().message().await?.unwrap().mark.into())
}

#[belfry_limit::test(paused)]
async fn mark_4_a_visitor_of_a_copy_is_refused_and_named_once() {
    let guarded = Guarded::start().await;
    let token = guarded.account("team", &[], &["team"]).await;
    let signer = Signer::new(&guarded.keys);
    let own = Mark::decode(signer.check(&dial(&guarded, &token, Vec::new()).await).unwrap()).unwrap();
    let of_copy = Mark { index: own.index + 1000, term: own.term + 1, reign: own.reign + 1, ..own };
    for _ in 0..3 {
        let refusal = try_to_dial(&guarded, &token, signer.sign(&of_copy.encode_to_vec())).await.unwrap_err();
        assert_eq!(refusal.code(), Code::Unavailable);
        assert!(refusal.message().starts_with("web-1 has worked for a second cluster"), "{refusal}");
    }
    guarded.alone.replica().read(|state| {
        assert_eq!(state.last_restore(), None);
        assert_eq!(
            state.changes_before(u64::MAX).filter(|(_, it)| it.note.resource == "executors/web-1").count(),
            1
        );
    });
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn mark_1_an_executor_proves_a_set_back_and_cannot_invent_one() {
    let guarded = Guarded::start().await;
    let token = guarded.account("team", &[], &["team"]).await;
    let seen = || guarded.alone.replica().read(|state| (state.last_restore().cloned(), state.last_token().0));
    let signer = Signer::new(&guarded.keys);
    let own = dial(&guarded, &token, Vec::new()).await;
    let mark = Mark::decode(signer.check(&own).unwrap()).unwrap();
    let later = Mark { index: mark.index + 1000, fencing_token: 1 << 50, ..mark };
    let foreign = Mark { cluster_id: "another".into(), ..later.clone() }.encode_to_vec();
    let later = later.encode_to_vec();
    let before = seen();
    for harmless in [
        own.clone(),
        later.clone(),
        [&own[..33], &later].concat(),
        Signer::default().sign(&later),
        Signer::new(&ClusterKeys::generate()).sign(&later),
        signer.sign(&foreign),
    ] {
        dial(&guarded, &token, harmless).await;
        assert_eq!(seen(), before);
    }

    dial(&guarded, &token, signer.sign(&later)).await;
    let noticed = seen();
    assert!(noticed.0.is_some() && noticed.1 > 1 << 50, "{noticed:?}");
    let mut cluster = ClusterServiceClient::new(guarded.by(&guarded.statement()));
    let resumed = cluster.resume_cluster(pb::ResumeClusterRequest::default()).await.unwrap();
    assert!(resumed.into_inner().had_gone_back);

    guarded.alone.clock.step_ms(1000);
    dial(&guarded, &token, signer.sign(&later)).await;
    assert_eq!(seen(), noticed, "a proof counts once");
    assert_eq!(guarded.alone.replica().read(State::recovery).set_back, None);
    guarded.alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn a_snapshot_counts_when_its_caller_has_it() {
    let alone = Alone::start().await;
    let saved_at = || alone.replica().read(State::recovery).snapshot_saved_at;
    let save = async |will_confirm| {
        let parts = alone.cluster().save_snapshot(pb::SaveSnapshotRequest { will_confirm }).await.unwrap();
        assert!(parts.into_inner().all(|part| std::future::ready(part.is_ok())).await);
        rest().await;
    };
    let confirm = async |cluster_id, validate_only| {
        let request = pb::ConfirmSnapshotRequest { cluster_id, validate_only };
        alone.cluster().confirm_snapshot(request).await.unwrap();
    };
    let own = alone.replica().cluster_id().unwrap();
    save(true).await;
    confirm("another".to_owned(), false).await;
    confirm(own.clone(), true).await;
    assert_eq!(saved_at(), None);
    confirm(own, false).await;
    let first = saved_at().unwrap();

    // A released client confirms nothing.
    alone.clock.step_ms(1000);
    save(false).await;
    alone.until(|state| state.recovery().snapshot_saved_at > Some(first)).await;
    alone.stop().await;
}

#[belfry_limit::test(paused)]
async fn restored_time_is_taken_only_with_its_bounds() {
    let alone = Alone::start().await;
    let asked = pb::RepairRequest {
        parent: "namespaces/team".into(),
        restored: true,
        validate_only: true,
        ..Default::default()
    };
    let mut repairs = RepairServiceClient::new(alone.channel.clone());
    assert_eq!(fields(&repairs.repair(asked.clone()).await.unwrap_err()), ["from_time"]);
    let from_time = Some(prost_types::Timestamp { seconds: 60, nanos: 0 });
    let done = pb::RepairRequest { from_time, mode: pb::repair_request::Mode::Done.into(), ..asked };
    assert_eq!(fields(&repairs.repair(done).await.unwrap_err()), ["to_time"]);
    alone.stop().await;
}

/// A client waits three seconds for one of several nodes.
#[belfry_limit::test(paused)]
async fn the_answer_begins_before_a_slow_snapshot_is_written() {
    let alone = Alone::start().await;
    machine::DISK_TIME.set(Duration::from_secs(90));
    let begun = tokio::time::Instant::now();
    let parts = alone.cluster().save_snapshot(pb::SaveSnapshotRequest::default()).await.unwrap();
    assert!(begun.elapsed() < Duration::from_secs(1), "{:?}", begun.elapsed());
    let parts: Vec<_> = parts.into_inner().map(|part| part.unwrap().part.unwrap()).collect().await;
    assert!(matches!(parts[..], [pb::snapshot_part::Part::Head(_), _, ..]), "{parts:?}");
    assert!(begun.elapsed() >= machine::DISK_TIME.replace(Duration::ZERO));
    alone.stop().await;
}
