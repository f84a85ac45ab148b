//! Lets the commands of callers into the log, as far as there is room and time for them.
//!
//! - ADMIT-1: the commands under way visit at most [`REACH_MAX`] further schedules, unless there is only one that visits any.
//!   So a fire waits behind little work, however many large schedules are edited at once. Other commands pass them.

use std::time::Duration;

use belfry_core::state::Demand;
use belfry_core::{Action, DrawnId, Outcome};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep};

use super::Api;
use crate::errors::ApiError;
use crate::raft::{Prepared, ProposeError};

/// The items of one schedule: some tens of milliseconds.
pub(super) const REACH_MAX: usize = belfry_core::each::ITEMS_MAX;

/// Longest rest after commands of that reach.
const REST_MAX: Duration = Duration::from_millis(200);

/// A command that is ready to be proposed.
pub(super) struct Candidate {
    pub(super) command: Prepared,
    pub(super) request: Option<DrawnId>,
    pub(super) demand: Demand,
    /// The action, if it has a reach and may wait long.
    pub(super) action: Option<Box<Action>>,
    /// Quotas apply to its caller.
    pub(super) is_limited: bool,
}

impl Api {
    /// Proposes commands in their order, and gives their results.
    pub(super) async fn admit(&self, mut candidates: Vec<Candidate>) -> Vec<Result<Outcome, ApiError>> {
        let mut results = Vec::with_capacity(candidates.len());
        while !candidates.is_empty() {
            let (count, reach) = first_part(candidates.iter().map(|candidate| candidate.demand.reach));
            if reach == 0 {
                results.extend(self.write(std::mem::take(&mut candidates)).await);
                continue;
            }
            let turn = self.0.reach.clone().acquire_many_owned(reach as u32).await.expect(OPEN);
            // The commands before them may have added items.
            for Candidate { action, demand, .. } in &mut candidates[..count] {
                if let Some(action) = action {
                    *demand = self.0.replica.read(|state| state.demand(action));
                }
            }
            if candidates[..count].iter().map(|it| it.demand.reach.min(REACH_MAX)).sum::<usize>() <= reach {
                results.extend(self.write_in_turn(candidates.drain(..count).collect(), turn).await);
            }
        }
        results
    }

    /// ADMIT-1. The commands keep their turn and their room if the caller gives up, because they are applied anyway.
    async fn write_in_turn(
        &self,
        part: Vec<Candidate>,
        turn: OwnedSemaphorePermit,
    ) -> Vec<Result<Outcome, ApiError>> {
        let (api, (answer, answered)) = (self.clone(), tokio::sync::oneshot::channel());
        let count = part.len();
        tokio::spawn(async move {
            let began_at = Instant::now();
            // The caller may have gone away.
            let _ = answer.send(api.write(part).await);
            // Leave time for other work, and for the slowest follower, which no commit waits for.
            sleep(began_at.elapsed().min(REST_MAX)).await;
            drop(turn);
        });
        answered
            .await
            .unwrap_or_else(|_| (0..count).map(|_| Err(ProposeError::OutcomeUnknown.into())).collect())
    }

    async fn write(&self, part: Vec<Candidate>) -> Vec<Result<Outcome, ApiError>> {
        let replica = &self.0.replica;
        let _bulk = replica.bulk_turn(part.iter().map(|candidate| candidate.command.bytes()).sum()).await;
        let _turn = self.0.proposals.acquire_many(part.len() as u32).await.expect(OPEN);
        // Check the room only now: commands that waited for their turn at the same time may have taken it.
        let (mut admitted, mut rooms) = (Vec::with_capacity(part.len()), Vec::with_capacity(part.len()));
        for Candidate { command, request, demand, is_limited, .. } in part {
            let room = if is_limited {
                replica.read(|state| self.0.room.reserve(state, request.as_ref(), demand))
            } else {
                Ok(None)
            };
            if room.is_ok() {
                admitted.push(command);
            }
            rooms.push(room);
        }
        let mut written = replica.propose_together(admitted).await.into_iter();
        let results = rooms.into_iter().map(|room| {
            room?;
            let (_, applied) = written.next().ok_or(ApiError::WrongOutcome)??;
            applied.noted.iter().for_each(|change| self.log_change(change));
            Ok(applied.outcome?)
        });
        results.collect()
    }
}

const OPEN: &str = "the semaphore is never closed";

/// Number of the first commands that may be proposed together, and their reach.
fn first_part(reaches: impl Iterator<Item = usize>) -> (usize, usize) {
    let (mut count, mut sum) = (0, 0);
    for reach in reaches.map(|reach| reach.min(REACH_MAX)) {
        if sum + reach > REACH_MAX {
            break;
        }
        (count, sum) = (count + 1, sum + reach);
    }
    (count, sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admit_1_large_commands_go_one_at_a_time() {
        assert_eq!(first_part([0, 0, 0].into_iter()), (3, 0));
        assert_eq!(first_part([4000, 0, 4000, 4000].into_iter()), (3, 8000));
        assert_eq!(first_part([50_000, 0, 1].into_iter()), (2, REACH_MAX));
    }
}
