//! The library behind `belfry apply`: it reads declared resources, compares them with stored ones, and writes them to
//! a cluster. It prints nothing.
//!
//! ```text
//!   text ──► documents ──► Document ──► made, made_together ──► before and after ──► changes
//!   text ──► overlay ──► pb::Schedule ──► differences ──► update
//! ```
//! - MANIFEST-1: a document declares its object completely: a field that it leaves out gets its default. A pause
//!   counts only when the document creates the schedule or pool; later `pause` and `resume` decide.
//! - MANIFEST-2: applying the same documents again changes nothing.

mod batch;
mod declare;
mod declared;
mod document;
mod overlay;
mod secrets;

pub use self::batch::{After, Made, batches, in_calls, made_together, write};
pub use self::declare::{Mode, TRIES_MAX, calendars_of, creation, made, update, uses};
pub use self::declared::{Change, by_hand, changes, changes_between, differences, exported};
pub use self::document::{Document, DocumentKind, Unread, documents};
pub use self::overlay::overlay;
pub use self::secrets::{Secrets, Source};
