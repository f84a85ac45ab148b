//! Writes checkpoints in the background, and lets the log be purged behind them.
//!
//! The state lives in memory. A checkpoint has its blocks, its position in the log and a digest, which the next start
//! verifies. A node that stops writes one, because reading it is faster than applying the log again.
//!
//! - WRITE-1 the log is purged only up to a durable checkpoint. Its last bytes are kept for followers that
//!   were away for a moment: they get entries instead of a whole snapshot. A large state keeps more, because a node
//!   needs longer to restart. A leader also waits for its [`Stragglers`].
//! - WRITE-2 nodes write at different moments, because a cluster that pauses all at once is late.
//! - WRITE-3 checkpoints that are brought forward take a small share of the time, however much changes. A
//!   storm changes the same blocks again and again, so a checkpoint in its midst is written for nothing.
//! - WRITE-4 no checkpoint begins in the midst of a storm, unless the storm brings much log. Most storms are
//!   over within seconds, and a checkpoint that could wait must not make runs late.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use tokio::time::Instant;

use super::checkpoint::Checkpoints;
use super::config::RaftConfig;
use super::log::RaftLog;
use super::state_machine::Shared;
use super::stragglers::Stragglers;
use super::types::{LogId, Raft};

/// Longest wait for a checkpoint. After that the checkpointer logs a warning and goes on, and so does the
/// checkpoint: there is only one at a time.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(60);

/// The pause after a checkpoint before another one is brought forward, in multiples of the time that it took
/// (WRITE-3). So these checkpoints use a fifth of one core at most, which a storm hardly notices. Regular
/// checkpoints do not wait for this pause.
const REST: u32 = 4;

/// Log that is kept for each schedule (WRITE-1). Loading one takes about 10 µs, so a follower that restarts needs no snapshot
/// unless the log grows by over 3 MB a second.
const KEPT_BYTES_PER_SCHEDULE: u64 = 32;

/// Log per second that indicates a storm: some 30 000 runs, or a thousand changed schedules (WRITE-4).
const STORM_BYTES_PER_SECOND: u64 = 256 << 10;
/// Log that a storm may bring before a checkpoint begins in its midst. A node that restarts has to apply it
/// again. A storm brings as much within a minute or two.
///
/// A run takes some ten bytes of log, so a storm of a million runs ends before this limit. Creating a
/// schedule takes a hundred bytes and more: the limit is reached after some hundred thousand of them,
/// because a checkpoint lies in memory while it is written. There is no limit by time: a slow machine takes
/// longer for the same storm, and would have a checkpoint in its midst.
const STORM_BYTES_MAX: u64 = 16 << 20;
/// Interval between two looks for a storm.
pub(super) const STORM_LOOK: Duration = Duration::from_millis(250);
/// Looks in a row that must find no storm. A slow disk may interrupt a storm for a moment.
const CALM_LOOKS: u32 = 2;

pub(super) struct Checkpointer {
    pub(super) raft: Raft,
    pub(super) config: Arc<RaftConfig>,
    pub(super) shared: Arc<Shared>,
    pub(super) checkpoints: Arc<Checkpoints>,
    pub(super) log: RaftLog,
    pub(super) stragglers: Stragglers,
}

impl Checkpointer {
    /// Runs until the core ends. An error here fails openraft's snapshot, and with it the node.
    pub(super) async fn run(self) {
        let mut rest = Duration::ZERO;
        let mut asked = 0;
        for round in 0.. {
            let pause = jittered(self.config.checkpoint_every, self.config.node_id.0, round);
            tokio::select! {
                biased;
                () = self.shared.bulk.needs_checkpoint() => {}
                () = due(&self.shared, pause, rest) => {}
            }
            let unsaved = self.shared.bulk.unsaved_bytes();
            let begun = Instant::now();
            if self.write().await.is_err() || self.purge(&mut asked).await.is_err() {
                return;
            }
            self.shared.bulk.note_saved(unsaved);
            rest = jittered(begun.elapsed() * REST, self.config.node_id.0, round);
        }
    }

    async fn write(&self) -> Result<(), CoreEnded> {
        let applied = self.shared.applied();
        if applied.is_none() || self.checkpoints.head().is_some_and(|head| head.applied == applied) {
            return Ok(());
        }
        self.raft.trigger().snapshot().await.map_err(|_| CoreEnded)?;
        let index = |id: Option<LogId>| id.map(|id| id.index);
        let wait = self.raft.wait(Some(CHECKPOINT_TIMEOUT));
        let written = move |metrics: &openraft::RaftMetrics<_>| index(metrics.snapshot) >= index(applied);
        match wait.metrics(written, "checkpoint written").await {
            Ok(_) => Ok(()),
            Err(openraft::metrics::WaitError::ShuttingDown) => Err(CoreEnded),
            Err(openraft::metrics::WaitError::Timeout(..)) => {
                tracing::warn!("a checkpoint takes longer than {CHECKPOINT_TIMEOUT:?}: the disk is slow");
                Ok(())
            }
        }
    }

    /// Asks for a purge. `asked` is the index of the last such request.
    async fn purge(&self, asked: &mut u64) -> Result<(), CoreEnded> {
        self.stragglers.give_up(*asked);
        let schedules = self.shared.read(belfry_core::State::schedule_count) as u64;
        let kept = kept_bytes(self.config.log_keep_bytes, schedules);
        let Some(upto) = self.log.purgeable(kept) else { return Ok(()) };
        // WRITE-1.
        let upto = upto.min(self.checkpoints.index());
        let purged = self.log.port().state().purged.map_or(0, |id| id.index);
        if upto <= purged {
            return Ok(());
        }
        let forced = |bytes| self.log.purgeable(kept + bytes).unwrap_or(purged);
        let upto = self.stragglers.purgeable(upto, forced, |member| self.matched(member));
        *asked = upto;
        self.raft.trigger().purge_log(upto).await.map_err(|_| CoreEnded)
    }

    /// The last entry that a member has. `None` if this node does not lead it.
    fn matched(&self, member: u64) -> Option<u64> {
        let metrics = self.raft.metrics();
        let matched = *metrics.borrow_watched().replication.as_ref()?.get(&member)?;
        Some(matched.map_or(0, |id| id.index))
    }
}

/// The bytes of log that stay behind a checkpoint (WRITE-1). A configuration that keeps none is followed.
fn kept_bytes(configured: u64, schedules: u64) -> u64 {
    if configured == 0 { 0 } else { configured.max(schedules * KEPT_BYTES_PER_SCHEDULE) }
}

/// Waits until a checkpoint is due: after `pause`, or earlier if `rest` is over and much has changed.
/// Then waits for the end of a storm.
async fn due(shared: &Shared, pause: Duration, rest: Duration) {
    tokio::select! {
        () = tokio::time::sleep(pause) => {}
        () = shared.many_dirty(rest) => {}
    }
    calm(|| shared.applied_bytes(), STORM_LOOK.min(pause)).await;
}

/// Waits until there is no storm, or until the storm has brought much log (WRITE-4). `applied_bytes`
/// returns the bytes applied so far.
pub(super) async fn calm(applied_bytes: impl Fn() -> u64, look: Duration) {
    let bytes = applied_bytes();
    let (mut looked, mut before, mut calm_looks) = (Instant::now(), bytes, 0);
    while before - bytes < STORM_BYTES_MAX && calm_looks < CALM_LOOKS {
        tokio::time::sleep(look).await;
        let now = applied_bytes();
        let most = u128::from(STORM_BYTES_PER_SECOND) * looked.elapsed().as_millis() / 1000;
        calm_looks = if u128::from(now - before) < most { calm_looks + 1 } else { 0 };
        (looked, before) = (Instant::now(), now);
    }
}

/// openraft has stopped.
struct CoreEnded;

/// Changes `every` by up to a fifth (WRITE-2). The result depends only on the node's id and the
/// round, so that simulations repeat.
fn jittered(every: Duration, node: u64, round: u64) -> Duration {
    // SplitMix64's finalizer spreads neighbouring numbers.
    let mut mixed = (node << 32 ^ round).wrapping_add(0x9E37_79B9_7F4A_7C15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    let share = u32::try_from((mixed ^ (mixed >> 31)) % 401).expect("below 401");
    every * (800 + share) / 1000
}

#[cfg(test)]
mod tests {
    use super::super::state_machine::Replicated;
    use super::super::state_machine::tests::apply;
    use super::super::tests::create;
    use super::*;

    #[belfry_limit::test(paused)]
    async fn write_4_a_storm_is_waited_for_but_not_for_ever() {
        // The rate of the storm in bytes per second, its duration in seconds, and the expected wait.
        let storm = STORM_BYTES_PER_SECOND;
        for (rate, lasts, waits) in [
            (storm / 2, 3600, STORM_LOOK * CALM_LOOKS),
            (2 * storm, 3, Duration::from_secs(3) + STORM_LOOK * CALM_LOOKS),
            (2 * storm, 3600, Duration::from_secs(STORM_BYTES_MAX / (2 * storm))),
            (STORM_BYTES_MAX / 2, 3600, Duration::from_secs(2)),
        ] {
            let began = Instant::now();
            let applied =
                || rate * u64::try_from(began.elapsed().as_millis()).unwrap().min(lasts * 1000) / 1000;
            calm(applied, STORM_LOOK).await;
            // Timers are precise to a millisecond.
            let late = began.elapsed().saturating_sub(waits);
            assert!(
                began.elapsed() >= waits && late < STORM_LOOK / 2,
                "{rate}/s for {lasts} s: {:?}",
                began.elapsed()
            );
        }
    }

    #[belfry_limit::test(paused)]
    async fn a_checkpoint_is_due_after_the_pause_and_the_storm() {
        let shared = Shared::new(Replicated::default(), usize::MAX);
        let (pause, rest, storm) = (Duration::from_secs(1), Duration::ZERO, Duration::from_secs(5));
        let (step, began) = (Duration::from_millis(10), Instant::now());
        let applied = async {
            let mut index = 0;
            while began.elapsed() < storm {
                tokio::time::sleep(step).await;
                let bytes = shared.applied_bytes();
                while u128::from(shared.applied_bytes() - bytes) * 500
                    < u128::from(STORM_BYTES_PER_SECOND) * step.as_millis()
                {
                    index += 1;
                    apply(&shared, index, &create(&format!("s{index}")));
                }
            }
        };
        tokio::join!(due(&shared, pause, rest), applied);
        let waited = began.elapsed();
        assert!(storm < waited && waited < storm + STORM_LOOK * (CALM_LOOKS + 1), "{waited:?}");
        due(&shared, pause, rest).await;
        assert_eq!(began.elapsed(), waited + pause + STORM_LOOK * CALM_LOOKS);
    }

    #[test]
    fn write_1_a_large_state_keeps_more_log() {
        assert_eq!([0, 1_000_000, 10_000_000].map(|count| kept_bytes(32 << 20, count) >> 20), [32, 32, 305]);
    }

    #[test]
    fn jitter_stays_within_a_fifth_and_differs() {
        let every = Duration::from_secs(5);
        let pauses: Vec<_> = (0..100).map(|round| jittered(every, 1, round)).collect();
        assert!(pauses.iter().all(|pause| (Duration::from_secs(4)..=Duration::from_secs(6)).contains(pause)));
        assert!(pauses.windows(2).any(|pair| pair[0] != pair[1]));
        assert_ne!(jittered(every, 1, 0), jittered(every, 2, 0));
    }
}
