//! Packs the rows of ended runs, so that they take little memory (`belfry_core::State::pack_ended`).
//!
//! - PACK-1 a round waits some seconds for the end of a storm (WRITE-4). After each slice it rests for many times as long
//!   as the slice took, so that a log entry waits for one slice at most.

use std::sync::Arc;
use std::time::Duration;

use belfry_core::{RunId, State};
use tokio::time::Instant;

use super::checkpointer::{STORM_LOOK, calm};
use super::state_machine::Shared;

/// Pause between two rounds. A user who reads the same page again does so within that time.
const PACK_EVERY: Duration = Duration::from_secs(5);
/// Pause after a slice, which takes some 0.3 ms.
const REST: Duration = Duration::from_millis(3);

/// Packs until the node stops.
pub(super) async fn run(shared: Arc<Shared>) {
    loop {
        tokio::time::sleep(PACK_EVERY).await;
        // A timeout is a storm that goes on.
        let _ = tokio::time::timeout(PACK_EVERY, calm(|| shared.applied_bytes(), STORM_LOOK)).await;
        // Limit the time: steady readers must not keep the node from packing.
        let until = Instant::now() + PACK_EVERY;
        while Instant::now() < until
            && let Some(read) = shared.rearrange(State::forget_unpacked)
        {
            drop(read);
            tokio::time::sleep(REST).await;
        }
        let mut unpacked = Some(RunId::default());
        while let Some(from) = unpacked {
            unpacked = shared.rearrange(|state| state.pack_ended(from));
            tokio::time::sleep(REST).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::state_machine::Replicated;
    use super::*;
    use crate::codec::testing::frozen;

    /// Packing shows only in memory: a read unpacks a row that was packed.
    #[belfry_limit::test(paused)]
    async fn pack_1_rows_that_are_over_are_packed_and_what_was_read_is_let_go_of() {
        let replicated = Replicated { state: frozen(1, 20), ..Replicated::default() };
        let shared = Shared::new(replicated, usize::MAX);
        let a_round = || tokio::time::timeout(PACK_EVERY + PACK_EVERY / 2, run(shared.clone()));
        let read = || assert!(shared.read(|state| state.runs_from(RunId::default()).next().is_some()));
        let forget = || shared.rearrange(State::forget_unpacked);

        read();
        assert!(forget().is_none(), "it was not packed yet");
        a_round().await.expect_err("it packs for ever");
        read();
        assert!(forget().is_some(), "it was packed, and unpacked to be read");
        read();
        a_round().await.expect_err("it packs for ever");
        assert!(forget().is_none(), "a round lets go of it");
    }
}
