//! Archives: the readers that copy ended runs and the audit out of the cluster. Feature level 9.
//!
//! An archive reads two tracks, each in the order of its sequences. The state keeps no copy of a record, only the place of
//! each archive.
//!
//! | record | its sequence |
//! |---|---|
//! | a change of the audit | its own |
//! | a row that was last changed before the archive was registered | its handle, which is below [`Archive::first_entry`] |
//! | any other ended row | its [entry](crate::run::Rare::entry), which each later change of the row draws anew |
//!
//! - ARCHIVE-1: a sequence that an archive has passed never gets a record. So an export that continues behind its last line
//!   writes each record once.
//! - ARCHIVE-2: a record that leaves the state before an archive has confirmed it is part of a [`Gap`] of that archive.

use arcstr::ArcStr;

use crate::data::ids::{ScheduleKey, UnixMillis};
use crate::data::object::Calendar;
use crate::data::run::Run;

/// The namespace of an archive that has all namespaces.
pub const ALL_NAMESPACES: &str = "-";

/// Limit on the archives of a namespace. Retention asks each of them about each record.
pub const ARCHIVES_MAX: usize = 8;

/// Limit on the namespaces that have archives. An account that views all namespaces can name any number of them.
pub const ARCHIVED_NAMESPACES_MAX: usize = 4096;

/// A registered archive.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Archive {
    /// Its name, in the namespace whose records it has, or in [`ALL_NAMESPACES`].
    pub key: ScheduleKey,
    /// The id that its folder has drawn. Only the export into that folder may move it.
    pub folder: ArcStr,
    /// It has the changes of the cluster too, so only administrators may read it.
    pub has_cluster: bool,
    /// The first entry that was drawn after its registration.
    pub first_entry: u64,
    /// Its place among the ended rows.
    pub runs: Track,
    /// Its place in the audit.
    pub changes: Track,
    /// The last time that retention dropped a record which it waited for.
    pub lost_at: Option<UnixMillis>,
}

/// The place of an archive in one kind of records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Track {
    /// The first sequence that it has not confirmed.
    pub next: u64,
    /// The records that it has lost, until it confirms their gap.
    pub gap: Option<Gap>,
}

/// Records that an archive may lack.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Gap {
    /// The highest sequence among them. The gap is read in its place.
    pub sequence: u64,
    /// Their greatest number. `None` after a restore, because the former cluster may have had any number.
    pub count: Option<u64>,
    /// The time of the oldest one.
    pub from: UnixMillis,
    /// The time of the newest one.
    pub until: UnixMillis,
}

/// The first unread sequence of each track.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Position {
    /// Among the ended rows.
    pub runs: u64,
    /// In the audit.
    pub changes: u64,
}

impl Archive {
    /// An archive that has read nothing.
    pub fn new(key: ScheduleKey, folder: ArcStr, by_administrator: bool, first_entry: u64) -> Self {
        let has_cluster = by_administrator && key.namespace == ALL_NAMESPACES;
        Self {
            key,
            folder,
            has_cluster,
            first_entry,
            runs: Track::default(),
            changes: Track::default(),
            lost_at: None,
        }
    }

    /// Reports whether it has the records of a namespace. `None` stands for the changes of the cluster.
    pub fn covers(&self, namespace: Option<&str>) -> bool {
        namespace
            .map_or(self.has_cluster, |name| [name, ALL_NAMESPACES].contains(&self.key.namespace.as_str()))
    }

    /// The sequence at which it reads an ended row.
    pub fn sequence_of(&self, run: &Run) -> u64 {
        if run.rare.entry >= self.first_entry { run.rare.entry } else { run.id.0 }
    }

    /// The archive as the CLI of feature level 6 reads it in a snapshot, because it refuses unknown kinds of objects.
    pub fn disguise(&self) -> Calendar {
        Calendar::in_place_of("archives", &self.key)
    }
}

impl Track {
    /// Moves on. A repeated or late confirmation changes nothing.
    pub(crate) fn confirm(&mut self, next: u64) {
        self.next = self.next.max(next);
        self.gap.take_if(|gap| gap.sequence < self.next);
    }

    /// Adds records to the gap (ARCHIVE-2).
    pub(crate) fn lose(&mut self, lost: Gap) {
        self.gap = Some(self.gap.map_or(lost, |gap| Gap {
            sequence: gap.sequence.max(lost.sequence),
            count: gap.count.zip(lost.count).map(|(one, other)| one + other),
            from: gap.from.min(lost.from),
            until: gap.until.max(lost.until),
        }));
    }
}

impl Gap {
    /// The gap of one record.
    pub(crate) fn of_one(sequence: u64, at: UnixMillis) -> Self {
        Self { sequence, count: Some(1), from: at, until: at }
    }
}

/// The time of an ended row's record: its end, or the verdict on it.
pub fn recorded_at(run: &Run) -> Option<UnixMillis> {
    let ended_at = run.state.ended_at()?;
    Some(run.rare.resolution.as_ref().map_or(ended_at, |verdict| verdict.at.max(ended_at)))
}
