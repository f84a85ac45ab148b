//! Reads the commands of archives, and shows their records.

use std::fmt::Write as _;

use belfry_core::archive::Position;
use belfry_core::archive::pages::{self, Item};
use belfry_core::command::Action;

use super::World;
use super::words::{Words, key};

impl World {
    /// `register NAME`, `read NAME` from the confirmed position, or `confirm NAME` for all records so far. `runs=` gives another
    /// position. The folder is `f`, or that of `folder=`.
    pub(super) fn archive_action(&self, words: &Words<'_>) -> Action {
        let (key, folder) = (key(words.words[2]), words.options.get("folder").copied().unwrap_or("f").into());
        if words.words[1] == "register" {
            return Action::RegisterArchive { key, folder, by_administrator: false, creator: "".into() };
        }
        let archive = self.state.archive(&key);
        let given = |usual: Option<Position>| {
            let usual = usual.unwrap_or_default();
            Position {
                runs: words.options.get("runs").map_or(usual.runs, |runs| runs.parse().unwrap()),
                ..usual
            }
        };
        if words.words[1] == "read" {
            let confirmed =
                archive.map(|it| Position { runs: it.runs.unconfirmed(), changes: it.changes.unconfirmed() });
            return Action::ReadArchive { key, folder, position: given(confirmed) };
        }
        Action::ConfirmArchive { key, folder, position: given(archive.map(|it| pages::end(&self.state, it))) }
    }

    /// The rows and gaps that an archive has not confirmed.
    pub(super) fn unconfirmed(&self, name: &str) -> String {
        let archive = self.state.archive(&key(name)).unwrap();
        let mut out = String::new();
        for (sequence, item) in pages::runs(&self.state, archive, archive.runs.unconfirmed()) {
            match item {
                Some(Item::Run(run)) => {
                    writeln!(out, "  {sequence}: #{} {}", run.id, run.state.name()).unwrap()
                }
                Some(Item::Gap(gap)) => {
                    let (count, [from, until]) = (gap.count, [gap.from, gap.until].map(|at| at.0 / 1000));
                    writeln!(out, "  {sequence}: gap of {count:?} from {from} to {until}").unwrap();
                }
                Some(Item::Change(_)) | None => {}
            }
        }
        out
    }

    /// The details of the newest entry of the audit.
    pub(super) fn audited(&self) -> String {
        let (_, change) = self.state.changes_before(u64::MAX).next().unwrap();
        let details = change.details.as_deref().cloned().unwrap_or_default();
        let mut out = format!("  mode={:?} one-off={}\n", details.mode, change.is_of_one_off);
        for work in details.work {
            let periods: Vec<_> =
                work.periods.iter().map(|it| (it.start.0 / 1000, it.end.0 / 1000)).collect();
            let runs: Vec<_> = work.runs.iter().map(|it| (it.window.end.0 / 1000, it.verdict)).collect();
            writeln!(out, "  {} periods={periods:?} runs={runs:?}", work.name).unwrap();
        }
        out
    }
}
