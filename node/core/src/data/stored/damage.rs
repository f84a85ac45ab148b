//! Errors of stored records that do not make a state.

use thiserror::Error;

/// Records that contradict each other: the store that they come from is damaged.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum RestoreError {
    /// A record names one that is not there.
    #[error("{what} {id} names a record that does not exist")]
    Dangling {
        /// Kind of record.
        what: &'static str,
        /// Its id.
        id: u64,
    },
    /// An older release has rewritten the records, without the parts that it does not know.
    #[error(
        "an older `belfry` restored it from a snapshot of feature level 8, and dropped work that was waiting: restore that snapshot again with this release"
    )]
    RestoredByOlder,
    /// Two records have the same identity.
    #[error("{what} {id} exists twice")]
    Twice {
        /// Kind of record.
        what: &'static str,
        /// Its id.
        id: u64,
    },
    /// Two records are further apart than a state can hold.
    #[error("{what} {id} is too far from {what} {first}")]
    TooFar {
        /// Kind of record.
        what: &'static str,
        /// Its id.
        id: u64,
        /// The id of the first one.
        first: u64,
    },
}
