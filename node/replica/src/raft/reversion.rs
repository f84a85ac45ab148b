//! Finds a follower whose data folder was replaced by an older copy, such as the snapshot of a virtual machine.
//!
//! Such a node has the right incarnation, and has forgotten entries that it acknowledged. openraft would never send them
//! again. So each stream of appends says how far the follower has acknowledged the log to this leader.
//!
//! - REVERT-1 a follower whose log ends before that refuses the stream, and ends with a fault.

use tonic::metadata::MetadataMap;

use super::types::LeaderId;
use crate::store::LogState;

const KEY: &str = "belfry-acknowledged";

/// The last index that a follower has acknowledged to a leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Acknowledged {
    pub(super) leader: LeaderId,
    pub(super) index: u64,
}

impl Acknowledged {
    pub(super) fn write(self, metadata: &mut MetadataMap) {
        let text = format!("{} {} {}", self.leader.term, self.leader.node_id, self.index);
        metadata.insert(KEY, text.parse().expect("digits and blanks are valid in a header"));
    }

    /// `None` if the leader does not say it.
    pub(super) fn read(metadata: &MetadataMap) -> Option<Self> {
        let mut numbers = metadata.get(KEY)?.to_str().ok()?.split(' ').map(|number| number.parse().ok());
        let (term, node_id, index) = (numbers.next()??, numbers.next()??, numbers.next()??);
        Some(Self { leader: LeaderId { term, node_id }, index })
    }

    /// The last index that this node has, if it lies before the acknowledged one (REVERT-1).
    pub(super) fn lost_after(self, log: &LogState, applied: u64) -> Option<u64> {
        // A newer leader may have removed entries that were not committed.
        let has_newer_leader =
            log.vote.is_some_and(|vote| LeaderId { term: vote.term, node_id: vote.node } > self.leader);
        let last = log.last.map_or(0, |id| id.index).max(applied);
        (last < self.index && !has_newer_leader).then_some(last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{LogId, Vote};

    #[test]
    fn revert_1_only_a_newer_leader_explains_a_shorter_log() {
        let said = Acknowledged { leader: LeaderId { term: 3, node_id: 2 }, index: 10 };
        let mut metadata = MetadataMap::new();
        assert_eq!(Acknowledged::read(&metadata), None);
        said.write(&mut metadata);
        assert_eq!(Acknowledged::read(&metadata), Some(said));
        let check = |(term, node), index, applied| {
            let (vote, last) = (Vote { term, node, committed: true }, LogId { term: 1, node: 1, index });
            said.lost_after(&LogState { vote: Some(vote), last: Some(last), ..LogState::default() }, applied)
        };
        assert_eq!([check((3, 2), 9, 5), check((1, 3), 9, 5)], [Some(9); 2]);
        assert_eq!([check((3, 2), 10, 5), check((3, 2), 2, 12)], [None; 2]);
        assert_eq!([check((4, 1), 9, 5), check((3, 3), 9, 5)], [None; 2]);
    }
}
