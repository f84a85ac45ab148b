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
//! - ARCHIVE-3: the log has the end of each page before a folder gets it. So a folder that is further has records of a lost
//!   history, however many records the cluster has made since. It gets a [seam](Track::seam), and then all records that it lacks.

use arcstr::ArcStr;

use crate::data::coverage::Window;
use crate::data::ids::{ScheduleKey, UnixMillis};
use crate::data::object::Calendar;
use crate::data::run::Run;

/// The namespace of an archive that has all namespaces.
pub const ALL_NAMESPACES: &str = "-";

/// Limit on the archives that one caller begins in a namespace. Retention asks each of them about each record.
pub const ARCHIVES_MAX: usize = 8;

/// Limit on the archives of a namespace, beyond which only administrators begin one.
pub const ARCHIVES_IN_ALL_MAX: usize = 32;

/// Limit on the sequences of a folder. JSON numbers end there.
pub const SEQUENCE_MAX: u64 = 1 << 53;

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
    /// The caller that has registered it. Empty without a key, and if that was below feature level 10.
    pub creator: ArcStr,
    /// No page has gone beyond this position (ARCHIVE-3). `None` until it is read at feature level 10.
    pub read_until: Option<Position>,
    /// The time in which its folder has seen a lost history, until a person acknowledges that.
    pub set_back: Option<Window>,
}

/// The place of an archive in one kind of records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Track {
    /// The first sequence that it has not confirmed.
    pub next: u64,
    /// The records that it has lost, until it confirms their gap.
    pub gap: Option<Gap>,
    /// The distance of the folder's sequences from those of the cluster. They keep rising after a set-back.
    pub shift: u64,
    /// The gap between a lost history and this one, until it is confirmed. Its sequence is that of the folder.
    ///
    /// The folder has 0 to 149, and the copy was read up to 100. The seam is 150, and record 100 of the cluster becomes 151.
    pub seam: Option<Gap>,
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
            creator: ArcStr::new(),
            read_until: None,
            set_back: None,
        }
    }

    /// A position of its folder in the sequences of the cluster.
    pub fn in_cluster(&self, position: Position) -> Position {
        Position {
            runs: self.runs.in_cluster(position.runs),
            changes: self.changes.in_cluster(position.changes),
        }
    }

    /// Reports whether a position of its folder lies beyond all pages that the log knows of (ARCHIVE-3).
    pub fn is_unread(&self, position: Position) -> bool {
        self.in_cluster(position).exceeds(self.reach())
    }

    /// The furthest position that its folder can have without a further gap.
    pub(crate) fn reach(&self) -> Position {
        let read = self.read_until.unwrap_or_default();
        Position { runs: self.runs.reach(read.runs), changes: self.changes.reach(read.changes) }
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

impl Position {
    /// Reports whether it is further than another one in any track.
    pub fn exceeds(self, other: Self) -> bool {
        self.runs > other.runs || self.changes > other.changes
    }
}

impl Track {
    /// The first sequence of the folder that it has not confirmed.
    pub fn unconfirmed(&self) -> u64 {
        self.seam.map_or(self.next + self.shift, |seam| seam.sequence)
    }

    /// The first sequence of the cluster that a folder lacks, if it lacks its own from `next` on.
    pub(crate) fn in_cluster(&self, next: u64) -> u64 {
        if self.seam.is_some_and(|seam| next <= seam.sequence) {
            self.next
        } else {
            next.saturating_sub(self.shift)
        }
    }

    fn reach(&self, read_until: u64) -> u64 {
        // The gap of a restore lies behind all sequences of the former cluster, and accounts for them.
        let of_restore = self.gap.filter(|gap| gap.count.is_none()).map_or(0, |gap| gap.sequence);
        read_until.max(self.next).max(of_restore)
    }

    /// Moves on to a sequence of the folder. A repeated or late confirmation changes nothing.
    pub(crate) fn confirm(&mut self, next: u64) {
        self.next = self.next.max(self.in_cluster(next));
        self.gap.take_if(|gap| gap.sequence < self.next);
        self.seam.take_if(|seam| seam.sequence < next);
    }

    /// Puts a seam at the `next` sequence of a folder, which has the records of this history up to `reach` at most.
    pub(crate) fn join(&mut self, next: u64, reach: u64, lost: Window) {
        let next = next.max(self.unconfirmed());
        self.confirm(next.min(reach + self.shift));
        self.shift = next + 1 - self.next;
        self.seam = Some(Gap { sequence: next, count: None, from: lost.start, until: lost.end });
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
