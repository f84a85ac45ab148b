//! A log entry that panics on every node (MACHINE-2), and the commands of the log in words for the person who rescues it.

use std::fmt;
use std::net::IpAddr;

use belfry_core::{Action, Command, UnixMillis};

/// The panic of a log entry.
#[derive(Debug, thiserror::Error)]
#[error(
    "applying log entry {index}{} panicked: this is a bug, and each start meets it again; `belfry cluster snapshot save FILE \
     --data FOLDER --stop-before {index}` saves all that came before: see \"A command crashes all nodes\" in docs/runbooks.md",
    command.as_ref().map(|command| format!(" ({command})")).unwrap_or_default()
)]
pub(super) struct Crash {
    pub(super) index: u64,
    pub(super) command: Option<Told>,
}

/// A command without its content, which may have secrets.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Told {
    /// The time of its proposal.
    pub at: UnixMillis,
    /// The call of a caller, or the work of the leader.
    pub what: String,
    /// The account of the caller, which is empty in a cluster without a key. `None` for the work of the leader.
    pub caller: Option<String>,
    /// The address of the caller.
    pub address: Option<IpAddr>,
}

impl Told {
    pub(super) fn of(command: &Command) -> Self {
        let note = command.note.as_ref();
        let work = || match &command.action {
            Action::Fire(_) => "the rows of due instants",
            Action::Begin(_) => "the starts of runs",
            Action::Complete(_) => "the results of runs",
            _other => "the leader's upkeep",
        };
        Self {
            at: command.now,
            what: note.map_or_else(|| work().to_owned(), |note| format!("{} {}", note.method, note.resource)),
            caller: note.map(|note| note.caller.to_string()),
            address: note.and_then(|note| note.address),
        }
    }
}

impl fmt::Display for Told {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        if let Some(caller) = self.caller.as_ref().filter(|caller| !caller.is_empty()) {
            write!(f, " by {caller}")?;
        }
        self.address.map_or(Ok(()), |address| write!(f, " from {address}"))
    }
}
