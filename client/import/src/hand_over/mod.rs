//! Moves the entries of this host's cron or systemd to Belfry, and back.
//!
//! ```text
//!   take over:   create, held ──► the scheduler lets go, and marks the entry ──► resume from the marked instant
//!   give back:   hold ──► the scheduler takes the entry back ──► delete
//! ```
//!
//! - HANDS-1: one side lets go before the other one begins. So a command that is killed delays work, and doubles none.
//! - HANDS-2: the marks and the holds are the whole state of a hand-over. Either command goes on from any state.
//! - HANDS-3: while neither side has an entry, its schedule has a hold that nodes report.
//! - HANDS-4: a switch keeps clear of the entry's instants, by the clocks of both the host and the cluster.

pub(crate) mod binding;
mod cluster;
mod executors;
mod give_back;
pub(crate) mod host;
mod pairs;
mod take_over;

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

pub use self::binding::{machine_label, prepare_run};
pub(crate) use self::cluster::SOURCE_LABEL;
pub use self::give_back::GiveBack;
use self::host::Host;
pub use self::take_over::TakeOver;
use crate::{Found, ImportArgs, ImportError, Origin};

/// The latest start of a run whose scheduler makes up for nothing. It outlasts a restart of a node or an executor.
pub(crate) const LATE_MAX: Duration = Duration::from_secs(600);
/// The longest wait for a moment to switch. A timer may be a minute late, and a clock some seconds off.
const WAIT_MAX: Duration = Duration::from_secs(75);
/// The time between two looks for such a moment.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The flags of a hand-over.
#[derive(Clone, Copy, Debug, Args)]
pub struct HandOverArgs {
    /// On its host: move the work to Belfry, so that no instant is lost or doubled. Shows the plan first.
    #[arg(long, group = "hand_over", conflicts_with_all = ["apply", "from", "executor_label"])]
    pub take_over: bool,
    /// Undo --take-over.
    #[arg(long, group = "hand_over", conflicts_with_all = ["apply", "from", "executor_label", "only"])]
    pub give_back: bool,
    /// Carry out the plan of --take-over or --give-back without a question.
    // A script may have BELFRY_YES for all its commands, so a plain import takes the flag, too.
    #[arg(short, long)]
    pub yes: bool,
}

/// The crontabs or timers that a command names, as they are on this host.
pub struct Sources {
    pub(crate) origin: &'static Origin,
    /// The name of their scheduler, for people.
    pub(crate) owner: &'static str,
    /// The command without its direction, for the reason of a hold.
    pub(crate) command: String,
    pub(crate) host: Host,
    pub(crate) namespace: String,
    pub(crate) args: ImportArgs,
    /// The entries that their scheduler runs, as drafts.
    pub(crate) found: Found,
    pub(crate) all: Vec<Box<dyn Source>>,
    /// The marks of timers that are gone. Each would keep a later timer of its name from starting.
    pub(crate) stray_marks: Vec<PathBuf>,
}

/// One crontab or timer.
pub(crate) trait Source {
    /// Its path or name, which is unique on the host.
    fn place(&self) -> &str;

    fn entries(&self) -> &[Entry];

    /// The reason why it has no entries, if nothing of it is on the host. Its schedules may have outlasted it.
    fn absence(&self) -> Option<&str>;

    /// The reason why the scheduler cannot let go now. The new schedules have rows for the instants after `created_at`.
    fn keeps_hold(&self, created_at: i64) -> Result<Option<Wait>, String>;

    /// Stops some entries, and marks them with their schedules. Gives the time from which each is Belfry's. An entry that
    /// has its mark already keeps it.
    fn let_go(&mut self, taken: &[Taken], say: fn(&str)) -> Result<Vec<i64>, NotMoved>;

    /// The reason why the scheduler cannot take its entries back now, if Belfry lets go between two times of the cluster.
    fn cannot_begin(&self, held: (i64, i64), is_running: bool) -> Option<String>;

    /// Starts all entries again. Belfry has had the instants up to `until`.
    fn take_back(&mut self, until: i64, say: fn(&str)) -> Result<(), NotMoved>;
}

/// A line of a crontab, or a timer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// The place of its draft.
    pub(crate) place: String,
    /// Its identity within its source.
    pub(crate) key: String,
    /// The digest of its text. That of a line goes on with a hyphen, and the digest of its variables.
    pub(crate) digest: String,
    pub(crate) side: Side,
}

/// The scheduler's part in an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Runs,
    /// It has let go, and the mark names the schedule.
    Marked(String),
    /// A timer is stopped, and has no mark.
    Stopped,
}

/// An entry with its schedule.
pub(crate) struct Taken {
    /// Its index in the entries of its source.
    pub(crate) entry: usize,
    pub(crate) schedule: String,
    pub(crate) created_at: i64,
}

/// The reason to wait, and the earliest time at which it can end.
pub(crate) struct Wait {
    pub(crate) why: String,
    pub(crate) until: i64,
}

/// The reason why a scheduler has not let go, or not taken back.
#[derive(Debug)]
pub(crate) enum NotMoved {
    /// Its entries are as before.
    Untouched(String),
    /// Some steps were taken.
    Halfway(String),
}

impl Sources {
    /// The schedules that marks name.
    fn marked(&self) -> Vec<String> {
        let entries = self.all.iter().flat_map(|source| source.entries());
        entries
            .filter_map(|entry| if let Side::Marked(name) = &entry.side { Some(name.clone()) } else { None })
            .collect()
    }

    /// Refuses a source that neither exists nor has schedules: its name is probably misspelt.
    fn refuse_absent(&self, pairs: &[pairs::Pairs]) -> Result<(), ImportError> {
        let mut unknown = self.all.iter().zip(pairs).filter(|(_, pairs)| pairs.others.is_empty());
        let why = unknown.find_map(|(source, _)| Some(format!("{}: {}", source.place(), source.absence()?)));
        why.map_or(Ok(()), |why| Err(ImportError::usage(why)))
    }

    /// The sentences of a plan about the stray marks.
    fn about_stray_marks(&self) -> impl Iterator<Item = String> {
        self.stray_marks.iter().map(|mark| format!("{} has no timer, and is removed.", mark.display()))
    }

    fn remove_stray_marks(&self) -> Result<(), ImportError> {
        self.stray_marks.iter().try_for_each(|mark| {
            fs::remove_file(mark).map_err(|error| {
                ImportError::HandOver(format!("cannot remove {}: {error}", mark.display()))
            })?;
            // A folder with other drop-ins stays.
            let _ = fs::remove_dir(mark.with_file_name(""));
            Ok(())
        })
    }

    /// The error of a hand-over that the same command can finish.
    fn broken_off(&self, place: &str, why: &dyn std::fmt::Display) -> ImportError {
        ImportError::HandOver(format!("{place}: {why}. The hand-over is open: give the same command again"))
    }
}

/// Reports whether a switch keeps clear of all instants (HANDS-4). `next` gives the first instant after a time. The
/// scheduler needs `before` and `after` milliseconds around `now`, and the cluster has acted within `held`.
pub(crate) fn is_clear(
    next: impl Fn(i64) -> Option<i64>,
    (before, after): (i64, i64),
    held: (i64, i64),
    now: i64,
) -> bool {
    next(held.0.min(now - before)).is_none_or(|instant| instant > held.1.max(now + after))
}

/// The time of this host.
pub(crate) fn now() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// HANDS-4
    #[test]
    fn a_switch_keeps_clear_of_instants_by_both_clocks() {
        let minutes = |after: i64| Some(after - after % 60 + 60);
        for (cluster, host, expected) in [
            (630, 630, true),
            (604, 604, false),
            (605, 605, true),
            (652, 652, false),
            // Belfry would skip the minute that cron has missed.
            (590, 610, false),
            // Belfry has run the minute that cron would run again.
            (665, 640, false),
            (601, 640, true),
        ] {
            assert_eq!(is_clear(minutes, (5, 8), (cluster, cluster), host), expected, "{cluster} {host}");
        }
    }
}
