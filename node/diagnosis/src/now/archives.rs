//! Archives that are behind, or whose folders have seen a lost history.

use std::time::Duration;

use belfry_core::archive::Archive;
use belfry_core::coverage::Window;
use belfry_core::object::Object;
use belfry_core::{State, UnixMillis};
use belfry_proto::v1 as pb;

use crate::names::{self, short_archive};
use crate::steps;
use crate::words::time;

/// An archive is behind after this long without an export. A daily export may be late by some hours.
const SILENCE_MAX: Duration = Duration::from_secs(30 * 3600);

/// Lost records stay a cause for this long, so that a person hears of them even if the export has caught up.
const LOSS_NOTICE: Duration = Duration::from_secs(24 * 3600);

/// An archive that is behind.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct LateArchive {
    /// Its resource name.
    pub(super) name: String,
    /// The time since which it is behind, if that is known.
    pub(super) since: Option<UnixMillis>,
    exported_at: UnixMillis,
    trouble: ArchiveTrouble,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum ArchiveTrouble {
    /// It has lost records.
    Loss,
    /// Its runs that are not exported fill more than half of the ledger.
    Backlog,
    /// It has had no export for [`SILENCE_MAX`].
    Silence,
    /// Its folder has records of this time that the cluster lacks. Any viewer can claim that, so it decides nothing.
    SetBack(Window),
}

impl LateArchive {
    /// Returns `None` unless the archive is behind. The cluster keeps at most `rows_max` rows.
    pub fn of(
        state: &State,
        (object, archive): (&Object, &Archive),
        rows_max: usize,
        now: UnixMillis,
    ) -> Option<Self> {
        let exported_at = object.updated_at;
        // A gap without a count comes from a restore, and is not the fault of the export.
        let has_gap = [archive.runs, archive.changes]
            .iter()
            .any(|track| track.gap.is_some_and(|gap| gap.count.is_some()));
        let backlog = state.end_of_archives().runs.saturating_sub(archive.runs.next.max(archive.first_entry));
        let (trouble, since) = if has_gap || archive.lost_at.is_some_and(|at| now.since(at) < LOSS_NOTICE) {
            (ArchiveTrouble::Loss, archive.lost_at)
        } else if now.since(exported_at) > SILENCE_MAX {
            (ArchiveTrouble::Silence, Some(exported_at))
        } else if archive.runs.gap.is_none() && backlog.min(state.rows_under(archive)) > rows_max as u64 / 2 {
            (ArchiveTrouble::Backlog, None)
        } else {
            archive.set_back.map(|lost| (ArchiveTrouble::SetBack(lost), Some(lost.end)))?
        };
        Some(Self { name: names::archive_name(&archive.key), since, exported_at, trouble })
    }

    /// The state on its card.
    pub(super) fn state(&self) -> &'static str {
        if matches!(self.trouble, ArchiveTrouble::SetBack(_)) { "Ahead of the cluster" } else { "Behind" }
    }

    /// The sentence of its cause.
    pub fn text(&self) -> String {
        let (name, exported) = (short_archive(&self.name), time(self.exported_at));
        match self.trouble {
            ArchiveTrouble::Loss => {
                format!(
                    "Archive {name} has lost records, which its files mark as a gap. Its last export was at {exported}"
                )
            }
            ArchiveTrouble::Backlog => format!(
                "Archive {name} is behind by half of the rows that the cluster keeps, and loses runs once the ledger is full. \
                 Its last export was at {exported}"
            ),
            ArchiveTrouble::Silence => {
                format!("Archive {name} has not been exported since {exported}, and retention waits for it")
            }
            ArchiveTrouble::SetBack(lost) => format!(
                "The folder of archive {name} has records that the cluster does not know, so the cluster may have gone back in \
                 time. Then work from {} to {} may have run twice, and the changes of that time are lost",
                time(lost.start),
                time(lost.end)
            ),
        }
    }

    pub(super) fn steps(&self) -> Vec<pb::Step> {
        let export = match self.trouble {
            ArchiveTrouble::Loss | ArchiveTrouble::Backlog => {
                "Check that its export runs. If it does, run it more often, or with --follow"
            }
            ArchiveTrouble::Silence => "Start its export again, into the same folder",
            ArchiveTrouble::SetBack(_) => {
                let check = "If the nodes came back from a backup, look for runs that have begun twice by its files, and repeat the lost changes";
                return vec![
                    steps::advice(check, ""),
                    steps::advice("Then end this warning", "belfry cluster resume"),
                ];
            }
        };
        let (namespace, name) = (names::namespace_of(&self.name), names::last_segment(&self.name));
        let delete = format!("belfry archive delete {name} -N {namespace}");
        vec![
            steps::advice(export, ""),
            steps::advice("If the archive is not needed any more, delete it", delete),
        ]
    }
}
