//! A cluster with a key: TLS and tokens.

use std::sync::Arc;

use belfry_proto::v1 as pb;
use pb::completion::Result::Succeeded;

use crate::book::Book;
use crate::breach::{Breach, check};
use crate::lock::Lock;
use crate::stage::Stage;

/// Handshakes after which an executor has tried both nodes, and one of them again.
const HANDSHAKES: u32 = 3;

fn lock(stage: &Stage) -> Arc<Lock> {
    stage.lock.clone().expect("the scenario needs TLS")
}

fn is_secret(rule: &'static str, lock: &Lock) -> Result<(), Breach> {
    let exposed_on = lock.state().exposed_on;
    let expected = "the token goes only over TLS with the key of its cluster";
    exposed_on
        .map_or(Ok(()), |wire| check(rule, false, expected, format!("it came on a {wire:?} connection")))
}

pub(super) async fn tls_and_token(stage: &mut Stage) -> Result<(), Breach> {
    stage.fence().await?;
    stage.new_leader().await?;
    stage.fence().await?;
    is_secret("TOKEN-1", &lock(stage))
}

pub(super) async fn tls_of_another_cluster(stage: &mut Stage) -> Result<(), Breach> {
    let lock = lock(stage);
    let id = stage.running("wait").await?;
    lock.state().is_foreign = true;
    // An end of the stream would leave its connection open.
    stage.crash();
    let streams = stage.book.streams;
    let has_decided = |book: &Book| {
        let state = lock.state();
        // After a slow Welcome, an executor has a verified connection to the other node already, and needs no handshake.
        state.foreign_handshakes >= HANDSHAKES || state.exposed_on.is_some() || book.streams > streams
    };
    stage.until("DIAL-1", "the executor dials again", has_decided).await?;
    is_secret("TOKEN-2", &lock)?;
    lock.state().is_foreign = false;
    stage.release(id);
    stage.reported(id, Succeeded).await?;
    is_secret("TOKEN-2", &lock)
}

pub(super) async fn token_replaced(stage: &mut Stage) -> Result<(), Breach> {
    let lock = lock(stage);
    let id = stage.running("wait").await?;
    let streams = stage.book.streams;
    lock.revoke_token();
    stage.hang_up();
    stage.until("DIAL-1", "the executor dials again", |_| lock.state().refused > 0).await?;
    lock.hand_out_token().expect("the folder of the scenario is there");
    stage.until("TOKEN-3", "a dial with the new token in the file", |book| book.streams > streams).await?;
    stage.release(id);
    stage.reported(id, Succeeded).await.map(|_| ())
}
