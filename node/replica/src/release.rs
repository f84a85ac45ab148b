//! The version and the commit of a program.
//!
//! The program sets its commit when it starts. If this crate were compiled with it, each commit would build it again.

use std::sync::OnceLock;

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Sets the commit that this program was built from. Only the first call counts.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// The release of a node. A part that is not known is empty.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Release {
    /// The version, such as 0.2.0.
    pub version: String,
    /// The commit that it was built from.
    pub commit: String,
}

impl Release {
    /// The release of this program.
    pub fn own() -> Self {
        let commit = COMMIT.get().copied().unwrap_or_default();
        Self { version: env!("CARGO_PKG_VERSION").to_owned(), commit: commit.to_owned() }
    }
}
