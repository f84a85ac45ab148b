//! The records of an archive, a page at a time.

use crate::data::archive::{Archive, Gap, Position, Track, recorded_at};
use crate::data::change::Change;
use crate::data::command::Rejection;
use crate::data::ids::{RunId, ScheduleKey, UnixMillis};
use crate::data::run::Run;
use crate::rules::State;

/// One record of a track.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Item<'a> {
    /// An ended row.
    Run(&'a Run),
    /// A change of the audit.
    Change(&'a Change),
    /// Records that are lost.
    Gap(Gap),
}

/// The sequences of a track from some place on, in order. Those of other readers have no item, so a caller can bound its work.
/// The caller continues behind the last sequence that it has seen, and finally at the [`end`]. All are sequences of the folder.
pub trait Sequences<'a>: Iterator<Item = (u64, Option<Item<'a>>)> {}

impl<'a, T: Iterator<Item = (u64, Option<Item<'a>>)>> Sequences<'a> for T {}

/// The archive that a folder may read from a position on.
pub fn opened<'a>(
    state: &'a State,
    key: &ScheduleKey,
    folder: &str,
    from: Position,
) -> Result<&'a Archive, Rejection> {
    let archive = state.archive_at(key, folder, from)?;
    // Retention has not waited for the records in between.
    if from.runs < archive.runs.unconfirmed() || from.changes < archive.changes.unconfirmed() {
        let why = "has confirmed more records than its folder holds, so the folder is an older copy";
        return Err(Rejection::WrongFolder { key: key.clone(), why });
    }
    Ok(archive)
}

/// The position of a folder that has all records so far.
pub fn end(state: &State, archive: &Archive) -> Position {
    let end = state.end_of_archives();
    Position {
        runs: end.runs.max(archive.first_entry) + archive.runs.shift,
        changes: end.changes + archive.changes.shift,
    }
}

/// The ended rows of an archive.
pub fn runs<'a>(state: &'a State, archive: &'a Archive, next: u64) -> impl Sequences<'a> {
    let from = archive.runs.in_cluster(next);
    let item = move |sequence: u64, run: &'a Run| {
        let is_own = run.state.ended_at().is_some()
            && archive.sequence_of(run) == sequence
            && archive.covers(Some(&state.slots[&run.schedule].schedule.key.namespace));
        (sequence, is_own.then_some(Item::Run(run)))
    };
    let past = state.runs.range(RunId(from.min(archive.first_entry))..RunId(archive.first_entry));
    let entries = state.entries_from(from.max(archive.first_entry));
    let rows = past.map(move |run| item(run.id.0, run));
    for_folder(rows.chain(entries.map(move |(entry, id)| item(entry, &state.runs[&id]))), archive.runs, next)
}

/// The changes of an archive.
pub fn changes<'a>(state: &'a State, archive: &'a Archive, next: u64) -> impl Sequences<'a> {
    let all = state.noted().all().range(archive.changes.in_cluster(next)..);
    let changes =
        all.map(|(sequence, it)| (sequence, archive.covers(it.namespace()).then_some(Item::Change(it))));
    for_folder(changes, archive.changes, next)
}

/// Adds the seam and the gap of a track to the sequences of the cluster, and turns them into those of the folder.
fn for_folder<'a>(sequences: impl Sequences<'a>, track: Track, next: u64) -> impl Sequences<'a> {
    let seam =
        track.seam.filter(|seam| next <= seam.sequence).map(|seam| (seam.sequence, Some(Item::Gap(seam))));
    let rest = with_gap(sequences, track, track.in_cluster(next));
    seam.into_iter().chain(rest.map(move |(sequence, item)| (sequence + track.shift, item)))
}

/// Puts the gap of a track in its place.
fn with_gap<'a>(sequences: impl Sequences<'a>, track: Track, from: u64) -> impl Sequences<'a> {
    let mut sequences = sequences.peekable();
    let mut gap = track.gap.filter(|gap| gap.sequence >= from);
    std::iter::from_fn(move || {
        match gap.take_if(|gap| sequences.peek().is_none_or(|(next, _)| *next > gap.sequence)) {
            // The folder may have had some of the records before they were dropped.
            Some(gap) => {
                let count = gap.count.map(|count| count.min(gap.sequence - from + 1));
                Some((gap.sequence, Some(Item::Gap(Gap { count, ..gap }))))
            }
            None => sequences.next(),
        }
    })
}

impl Item<'_> {
    /// The time that it speaks of.
    pub fn time(&self) -> UnixMillis {
        match self {
            Item::Run(run) => recorded_at(run).unwrap_or(run.created_at),
            Item::Change(change) => change.at,
            Item::Gap(gap) => gap.until,
        }
    }

    /// The time that chooses its file. Rows from before the registration come in order of creation, so they go by that.
    pub fn filed_at(&self, archive: &Archive) -> UnixMillis {
        match self {
            Item::Run(run) if archive.sequence_of(run) < archive.first_entry => run.created_at,
            Item::Gap(gap) => gap.from,
            Item::Run(_) | Item::Change(_) => self.time(),
        }
    }
}
