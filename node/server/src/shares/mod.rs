//! Each caller's share of a node: places for calls, streams and bytes ([`places`]), processor time ([`pace`]), and turns
//! for calls that need much memory ([`turns`]).
//!
//! - SHARE-1: an account takes a further place only while it holds fewer than are free. So it never holds more than
//!   half of them, and what it leaves is shared by the same rule.
//! - SHARE-2: callers that the node does not know have one share together.
//! - SHARE-3: without a cluster key there is one caller, and it may take everything.

pub(crate) mod pace;
mod places;
mod turns;

use arcstr::ArcStr;

pub use self::places::{NoPlace, Stock};
pub(crate) use self::places::{Place, Places};
pub(crate) use self::turns::{Turn, Turns};

/// The owner of a share.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Party {
    /// Every caller of a cluster that asks nobody who they are.
    Anybody,
    /// All callers without a valid token.
    Strangers,
    /// An account, a person with a login, or the holder of the cluster key.
    Named(ArcStr),
}
