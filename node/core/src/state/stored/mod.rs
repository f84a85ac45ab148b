//! The stored form of the state: records in blocks, their digests, and the way back.

mod canonical;
mod records;
mod restore;
mod stand_ins;

pub(super) use records::DirtyBlocks;

pub use canonical::{Digester, digest_of};
pub use records::{BlockId, BlockKind, Record, Totals};
