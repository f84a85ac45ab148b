//! Seals the secrets of channels anew when the keys of the cluster have changed.
//!
//! A rotation adds a key before it removes one, and each key gets a copy. So the secrets outlive the rotation.

use std::time::Duration;

use belfry_core::channel::Amendment;
use belfry_core::{Action, Command};

use crate::channels::resealed;
use crate::clock::SharedClock;
use crate::keyring::Keyring;
use crate::raft::{Leadership, Replica};

/// Time between two looks. A node reads its key file every 10 s, so no rotation passes in between.
const PERIOD: Duration = Duration::from_secs(1);
/// Channels in one command. The secrets of each have 10 KiB at most.
const BATCH_MAX: usize = 64;

/// Runs for ever, and acts while this node leads.
pub(crate) async fn run(replica: Replica, keyring: Keyring, clock: SharedClock) {
    let leadership = replica.leadership();
    loop {
        let leads = matches!(*leadership.borrow(), Leadership::Leader { .. });
        if !(leads && reseal_some(&replica, &keyring, &clock).await) {
            tokio::time::sleep(PERIOD).await;
        }
    }
}

/// Returns true if a batch was stored.
async fn reseal_some(replica: &Replica, keyring: &Keyring, clock: &SharedClock) -> bool {
    let keys = keyring.now();
    let amendments: Vec<_> = replica.read(|state| {
        let stale = state.channels().filter_map(|(object, channel)| {
            Some(Amendment {
                channel: object.id,
                memory: None,
                secrets: Some(resealed(channel, &keys.keys)?),
            })
        });
        stale.take(BATCH_MAX).collect()
    });
    let count = amendments.len();
    let command =
        Command { now: clock.now(), request: None, note: None, action: Action::AmendChannels(amendments) };
    let is_stored = count > 0 && replica.propose(&command).await.is_ok();
    if is_stored {
        tracing::info!(channels = count, "the secrets of channels are sealed with the current cluster keys");
    }
    is_stored
}
