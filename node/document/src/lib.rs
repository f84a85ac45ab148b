//! Messages of the contract as documents, in both directions, by their descriptors. The command line, REST and
//! annotations in Kubernetes share this reader and this writer.
//!
//! ```text
//!   message ──► bytes ──► Written ──► JSON, YAML        write.rs
//!   YAML, JSON ──► Reader ──► message                   read.rs
//!                    both by a Shape                    shape.rs
//! ```
//! - SHAPE-1: field names and enums are those of the contract. Instants are RFC 3339. Bytes are text or, under
//!   another name, base64.
//! - SHAPE-2: a new field of the contract needs no code here, and comes behind the others. One that only nodes
//!   set is `output_only` in the contract.

mod read;
mod shape;
#[cfg(test)]
mod tests;
mod write;

pub use self::read::{Dialect, Reader, mask_paths};
pub use self::shape::{BASE64, Documented, Shape};
pub use self::write::{Written, number_in, rest_json, text_in, written};
pub use belfry_proto::marks;
