//! The proofs by which callers, executors and nodes know each other.
//!
//! ```text
//!   cluster key ──► certificates of nodes        token ──► the account of its holder
//!        └────────► statements of operators        └─────► the one cluster that gets to see it
//! ```
//! One secret, the cluster key, lies in a file on every node. Nodes make their certificates from it at each
//! start, so there is nothing to issue, to copy or to renew.
//!
//! - TRUST-1: only holders of a cluster key have certificates. So every certificate is that of a node.
//! - TRUST-2: a caller sends its token only to a node that proves the key which the token names.
//! - TRUST-3: two sides with one key in common reach each other, however many other keys they have. So the keys
//!   of a cluster change in two copies of a file, in any order.
//! - TRUST-4: certificates never expire. A clock that is wrong cuts no node off.

mod ahead;
mod fingerprint;
mod keys;
#[cfg(feature = "node")]
mod node;
mod provider;
#[cfg(feature = "node")]
mod seal;
#[cfg(feature = "node")]
mod signed;
mod statement;
mod tls;
mod token;

pub use ahead::Ahead;
pub use fingerprint::{BadFingerprint, Fingerprint};
pub use keys::{ClusterKeys, KEYS_MAX, KeyError};
#[cfg(feature = "node")]
pub use node::{Accepted, Authority, CertificateError, NodeTls, OwnCertificate};
#[cfg(feature = "node")]
pub use seal::{is_sealed_by, seal, sealing_keys, unseal};
#[cfg(feature = "node")]
pub use signed::Signer;
pub use statement::{STATEMENT_LASTS, StatementError};
pub use tls::{BadAuthority, HandshakeError, TrustedNodes, trusted_keys};
pub use token::{BadToken, Token, TokenHash};
