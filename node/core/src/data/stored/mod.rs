//! The stored form of the state: records in blocks, and their digests.

mod canonical;
mod contents;
mod damage;
mod records;

pub(crate) use records::DirtyBlocks;

pub use canonical::{Digester, digest_of};
pub use contents::Contents;
pub use damage::RestoreError;
pub use records::{BlockId, BlockKind, Record, Restore, Totals};
