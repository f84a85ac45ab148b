//! Writes commands that are proposed at the same time into the log together.
//!
//! ```text
//!   propose ───────────► of the leader ──┐
//!   propose_together ──► of callers ─────┴─► gathered, up to a limit ──► one write, one message per follower
//! ```
//! Adjacent edits of schedules form a group, which is one entry of the log. Consensus and the log have a cost
//! per entry, and the edits share it.
//!
//! - PROPOSE-1 a proposal that was taken gets an answer. If the node ends first, the answer is
//!   dropped and the outcome is unknown.
//! - PROPOSE-2 a proposal waits for others only as its [`Haste`] allows. Each queue keeps its order.
//! - PROPOSE-3 the leader's own proposals are taken before those of callers.
//! - GROUP-1 no two commands of an entry are about one schedule. The revision of a schedule is the log index
//!   of its last edit, so two edits need two entries.
//! - GROUP-2 an entry of several commands has the effect of one entry for each, one after the other. A
//!   rejected command does not keep the others from being applied.

use std::collections::HashSet;

use belfry_core::{Applied, ScheduleKey};
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use openraft::errors::ClientWriteError;
use openraft::raft::WriteOption;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::types::{LogId, Proposal, Raft, TypeConfig};

/// Proposals that may wait in a queue. Further callers wait for a place.
pub(super) const WAITING_MAX: usize = 1024;
/// Proposals taken and written at once. openraft sends up to 300 entries in a message.
const TAKEN_MAX: usize = 256;
/// The number from which proposals do not wait for others: the cost of a write is small beside theirs.
const GATHERED_MAX: usize = 128;
const _: () = assert!(GATHERED_MAX <= TAKEN_MAX);
/// Bytes of commands in one entry, unless a single command has more. An entry is
/// read, sent and written as a whole.
const GROUP_BYTES_MAX: usize = 256 << 10;
/// Commands in one entry. The state is locked while an entry is applied, and its changes are reported as one.
/// A deletion may end 1100 waiting runs, so 32 deletions take an eighth of the change log.
const GROUP_COMMANDS_MAX: usize = 32;

/// The position and the result of a command, or the reason why it is not known to be written.
pub(super) type Written = Result<(LogId, Applied), ClientWriteError<TypeConfig>>;

/// The time at which a proposal is written. A write costs every node a sync and a message, however much it carries, so
/// all proposals that wait go with the first one that cannot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Haste {
    /// Write it without a wait.
    AtOnce,
    /// Write it once no write is under way, and at this time at the latest.
    AfterWrites(Instant),
    /// Write it with another proposal, and at this time at the latest.
    WithOthers(Instant),
}

/// A proposal that waits for the next write.
#[derive(Debug)]
pub(super) struct Waiting {
    /// The encoded command.
    pub(super) command: Bytes,
    /// The schedule that the command edits. `None` if it does anything else.
    pub(super) edited: Option<ScheduleKey>,
    /// The time at which it is written.
    pub(super) haste: Haste,
    /// The position of the command among those of its caller, from 0 on.
    pub(super) number: usize,
    /// Takes the result to the caller.
    pub(super) answer: Answer,
}

/// Takes results to a caller, each with the position of its command.
pub(super) type Answer = mpsc::UnboundedSender<(usize, Written)>;

/// Hands groups to consensus until the node stops.
pub(super) async fn run(
    raft: Raft,
    mut of_leader: mpsc::Receiver<Waiting>,
    mut of_callers: mpsc::Receiver<Waiting>,
) {
    let mut taken = Vec::with_capacity(TAKEN_MAX);
    let mut under_way = FuturesUnordered::new();
    let mut until = None;
    loop {
        let room = TAKEN_MAX - taken.len();
        tokio::select! {
            biased;
            Some(()) = under_way.next() => {}
            Some(own) = of_leader.recv() => taken.push(own),
            count = of_callers.recv_many(&mut taken, room) => if count == 0 { return },
            () = async { sleep_until(until.unwrap_or_else(Instant::now)).await }, if until.is_some() => {}
        }
        until = wait_until(&taken, !under_way.is_empty()).filter(|until| *until > Instant::now());
        if until.is_some() || taken.is_empty() {
            continue;
        }
        let (proposals, answers): (Vec<_>, Vec<_>) = groups(taken.drain(..))
            .into_iter()
            .map(|Group { commands, answers, .. }| (Proposal::of_group(commands), answers))
            .unzip();
        let Ok(mut results) = raft.client_write_many(proposals, WriteOption::default()).await else {
            continue;
        };
        under_way.push(async move {
            for answers in answers {
                let Some(Ok(result)) = results.next().await else { return };
                match result {
                    Ok(written) => answer(answers, written.log_id, written.response),
                    Err(error) => {
                        for (number, answer) in answers {
                            // The caller may have gone away.
                            let _ = answer.send((number, Err(error.clone())));
                        }
                    }
                }
            }
        });
    }
}

/// The time until which these proposals wait for more. `None` if they are to be written now (PROPOSE-2).
fn wait_until(taken: &[Waiting], is_writing: bool) -> Option<Instant> {
    if taken.len() >= GATHERED_MAX {
        return None;
    }
    let until = |waiting: &Waiting| match waiting.haste {
        Haste::AtOnce => None,
        Haste::AfterWrites(latest) => is_writing.then_some(latest),
        Haste::WithOthers(latest) => Some(latest),
    };
    taken.iter().map(until).min().flatten()
}

fn answer(answers: Vec<(usize, Answer)>, id: LogId, applied: Vec<Applied>) {
    assert_eq!(answers.len(), applied.len(), "every command of an entry is answered");
    for ((number, answer), applied) in answers.into_iter().zip(applied) {
        // The caller may have gone away.
        let _ = answer.send((number, Ok((id, applied))));
    }
}

/// The commands of one entry, with a way to answer each.
#[derive(Default)]
struct Group {
    commands: Vec<Bytes>,
    answers: Vec<(usize, Answer)>,
    bytes: usize,
    /// It has so few keys that chosen collisions do no harm.
    edited: HashSet<ScheduleKey, foldhash::fast::FixedState>,
}

impl Group {
    /// True if one more command may join the group (GROUP-1).
    fn takes(&self, waiting: &Waiting) -> bool {
        // A group that names no schedule holds a command that is no edit. Nothing may join it.
        let is_new = |key| !self.edited.is_empty() && !self.edited.contains(key);
        waiting.edited.as_ref().is_some_and(is_new)
            && self.commands.len() < GROUP_COMMANDS_MAX
            && self.bytes + waiting.command.len() <= GROUP_BYTES_MAX
    }

    fn add(&mut self, waiting: Waiting) {
        self.bytes += waiting.command.len();
        self.commands.push(waiting.command);
        self.answers.push((waiting.number, waiting.answer));
        self.edited.extend(waiting.edited);
    }
}

/// Divides proposals into entries, in their order. A proposal that may not join the last entry begins the next.
fn groups(taken: impl Iterator<Item = Waiting>) -> Vec<Group> {
    let mut groups = Vec::<Group>::new();
    for waiting in taken {
        match groups.last_mut() {
            Some(group) if group.takes(&waiting) => group.add(waiting),
            Some(_) | None => {
                let mut group = Group::default();
                group.add(waiting);
                groups.push(group);
            }
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::tests::key;

    fn waiting(edited: Option<&str>, bytes: usize) -> Waiting {
        let (answer, _) = mpsc::unbounded_channel();
        Waiting {
            command: vec![0; bytes].into(),
            edited: edited.map(key),
            haste: Haste::AtOnce,
            number: 0,
            answer,
        }
    }

    fn sizes(all: &[(Option<&str>, usize)]) -> Vec<usize> {
        let groups = groups(all.iter().map(|(edited, bytes)| waiting(*edited, *bytes)));
        groups.into_iter().map(|group| group.commands.len()).collect()
    }

    #[test]
    fn propose_2_proposals_go_with_the_most_urgent_one() {
        use Haste::{AfterWrites, AtOnce, WithOthers};
        let until = |all: &[Haste], is_writing| {
            let taken: Vec<_> = all.iter().map(|&haste| Waiting { haste, ..waiting(None, 1) }).collect();
            wait_until(&taken, is_writing)
        };
        let soon = Instant::now();
        let later = soon + std::time::Duration::from_millis(1);
        assert_eq!(until(&[WithOthers(later)], false), Some(later));
        assert_eq!(until(&[WithOthers(later), AtOnce], true), None);
        assert_eq!(until(&[WithOthers(later), AfterWrites(soon)], true), Some(soon));
        assert_eq!(until(&[WithOthers(later), AfterWrites(soon)], false), None);
        assert_eq!(until(&[AfterWrites(later); GATHERED_MAX], true), None, "enough have gathered");
    }

    #[test]
    fn group_1_an_entry_edits_a_schedule_once() {
        let edits = [(Some("a"), 1), (Some("b"), 1), (Some("a"), 1), (Some("b"), 1), (Some("b"), 1)];
        assert_eq!(sizes(&edits), [2, 2, 1]);
    }

    #[test]
    fn what_is_no_edit_of_one_schedule_has_an_entry_of_its_own() {
        let others = [(None, 1), (Some("a"), 1), (None, 1), (None, 1), (Some("b"), 1), (Some("c"), 1)];
        assert_eq!(sizes(&others), [1, 1, 1, 1, 2]);
    }

    #[test]
    fn an_entry_is_no_larger_than_it_has_to_be() {
        let large = [(Some("a"), GROUP_BYTES_MAX - 1), (Some("b"), 1), (Some("c"), 1)];
        assert_eq!(sizes(&large), [2, 1]);
        let larger = [(Some("a"), 1), (Some("b"), GROUP_BYTES_MAX + 1), (Some("c"), 1)];
        assert_eq!(sizes(&larger), [1, 1, 1]);
        let names: Vec<_> = (0..=GROUP_COMMANDS_MAX).map(|number| number.to_string()).collect();
        let many: Vec<_> = names.iter().map(|name| (Some(name.as_str()), 1)).collect();
        assert_eq!(sizes(&many), [GROUP_COMMANDS_MAX, 1]);
    }
}
