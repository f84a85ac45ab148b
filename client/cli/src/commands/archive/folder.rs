//! The folder of an archive.
//!
//! ```text
//!   archive.json             the id of the folder, its archive, and the newest file and the position of each track
//!   runs/2027-03-25.jsonl    one record in each line
//!   audit/2027-03-25.jsonl
//! ```
//! - APPEND-1: `archive.json` names a file before that is created. So after a crash only that file can have further lines,
//!   and the export continues behind the last whole one. After an error, such as a full disk, the export cuts them off.
//! - APPEND-2: no name of a file is used twice, and only the newest file of a track grows. So files can be moved away after
//!   any export that was not killed, and a copy elsewhere is never replaced by a shorter one.

use std::fs::{DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, BufRead as _, BufReader, Seek as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use belfry_document::written;
use belfry_sdk::pb;
use serde::{Deserialize, Serialize};

use crate::exit::{Exit, Failure};

const STATE: &str = "archive.json";
const LOCK: &str = ".lock";

/// The folders of the tracks, in the order of [`State::tracks`].
const TRACKS: [&str; 2] = ["runs", "audit"];

/// The version of the layout.
const FORMAT: u32 = 1;

/// The files have commands and former definitions, so other users cannot read them.
const FOLDER_MODE: u32 = 0o750;
const FILE_MODE: u32 = 0o640;

/// An open folder. No other export can open it meanwhile.
#[derive(Debug)]
pub(super) struct Folder {
    path: PathBuf,
    state: State,
    _lock: File,
}

/// The origin of the records.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Source {
    /// The folder is new, or its registration has failed.
    Nothing,
    /// The resource name of its archive.
    Archive(String),
    Snapshot,
}

/// The content of `archive.json`.
#[derive(Debug, Serialize, Deserialize)]
struct State {
    format: u32,
    folder_id: String,
    source: Source,
    tracks: [Track; 2],
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Track {
    /// The first sequence that the files lack.
    next: u64,
    /// The name of the newest file. It begins with its day.
    file: String,
    /// The length of that file at `next`.
    bytes: u64,
    /// The latest day that ever had a file.
    latest_day: String,
}

/// The part of a line that tells its place.
#[derive(Deserialize)]
struct Line {
    sequence: u64,
}

impl Folder {
    /// Opens a folder or creates it, and finishes the work of an export that was killed.
    pub(super) fn open(path: &Path) -> Result<Self, Failure> {
        Self::open_or_fail(path).map_err(|error| unusable(path, &error))
    }

    fn open_or_fail(path: &Path) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(FOLDER_MODE).create(path)?;
        let lock = OpenOptions::new().create(true).append(true).mode(FILE_MODE).open(path.join(LOCK))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => {
                io::Error::other("another export is writing to it; wait for that one")
            }
            TryLockError::Error(error) => error,
        })?;
        let state = match std::fs::read(path.join(STATE)) {
            Ok(bytes) => State::read(&bytes)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => State::new(path)?,
            Err(error) => return Err(error),
        };
        let mut folder = Self { path: path.to_owned(), state, _lock: lock };
        (0..TRACKS.len()).try_for_each(|track| folder.recover(track))?;
        folder.save()?;
        Ok(folder)
    }

    /// The id that the folder has drawn.
    pub(super) fn id(&self) -> &str {
        &self.state.folder_id
    }

    pub(super) fn source(&self) -> &Source {
        &self.state.source
    }

    pub(super) fn set_source(&mut self, source: Source) -> Result<(), Failure> {
        self.state.source = source;
        self.save().map_err(|error| unusable(&self.path, &error))
    }

    /// The first run and the first change that it lacks.
    pub(super) fn position(&self) -> (u64, u64) {
        (self.state.tracks[0].next, self.state.tracks[1].next)
    }

    /// Appends a page, and returns once it would survive a loss of power.
    pub(super) fn store(&mut self, page: &pb::ArchivePage) -> Result<(), Failure> {
        self.store_or_fail(page).map_err(|error| {
            // If that fails too, the next export takes the lines over.
            drop(self.take_back());
            unusable(&self.path, &error)
        })
    }

    /// Cuts the files back to the stored position. A person who makes room by moving them away then doubles nothing.
    fn take_back(&mut self) -> io::Result<()> {
        self.state = State::read(&std::fs::read(self.path.join(STATE))?)?;
        for track in (0..TRACKS.len()).filter(|track| self.file_of(*track).is_file()) {
            OpenOptions::new()
                .write(true)
                .open(self.file_of(track))?
                .set_len(self.state.tracks[track].bytes)?;
        }
        Ok(())
    }

    fn store_or_fail(&mut self, page: &pb::ArchivePage) -> io::Result<()> {
        for part in &page.parts {
            let has_date = belfry_timing::parse_date(&part.day).is_some();
            match TRACKS.iter().position(|name| *name == part.track) {
                Some(track) if has_date => self.append(track, part, &page.today)?,
                _ => {
                    return Err(io::Error::other(
                        "the cluster sends files that this release does not know; upgrade it",
                    ));
                }
            }
        }
        (self.state.tracks[0].next, self.state.tracks[1].next) = (page.next_run, page.next_change);
        self.save()
    }

    fn append(&mut self, track: usize, part: &pb::archive_page::Part, today: &str) -> io::Result<()> {
        let (Some(first), Some(last)) = (part.records.first(), part.records.last()) else { return Ok(()) };
        let exists = self.file_of(track).is_file();
        if self.state.tracks[track].turn_to(&part.day, today, first.sequence, exists) {
            self.save()?;
        }
        let mut lines = Vec::new();
        for record in &part.records {
            serde_json::to_writer(&mut lines, &written(record))?;
            lines.push(b'\n');
        }
        let folder = self.path.join(TRACKS[track]);
        DirBuilder::new().recursive(true).mode(FOLDER_MODE).create(&folder)?;
        let mut file =
            OpenOptions::new().create(true).append(true).mode(FILE_MODE).open(self.file_of(track))?;
        file.write_all(&lines)?;
        file.sync_data()?;
        let track = &mut self.state.tracks[track];
        if track.bytes == 0 {
            File::open(folder)?.sync_all()?;
        }
        (track.next, track.bytes) = (last.sequence + 1, track.bytes + lines.len() as u64);
        Ok(())
    }

    /// Takes over the whole lines that follow the stored position, and cuts off the rest (APPEND-1).
    fn recover(&mut self, place: usize) -> io::Result<()> {
        let path = self.file_of(place);
        if !path.is_file() {
            return Ok(());
        }
        let track = &mut self.state.tracks[place];
        let mut file = OpenOptions::new().read(true).write(true).open(&path)?;
        let length = file.metadata()?.len();
        let mut last = *b"\n";
        if length < track.bytes
            || (track.bytes > 0 && file.read_exact_at(&mut last, track.bytes - 1).is_ok() && last != *b"\n")
        {
            let name = format!("{}/{}", TRACKS[place], track.file);
            let advice = "bring that back, or move the file away if a whole copy exists elsewhere";
            return Err(io::Error::other(format!("{name} is not as the export has left it; {advice}")));
        }
        file.seek(io::SeekFrom::Start(track.bytes))?;
        let (mut lines, mut line) = (BufReader::new(&file), Vec::new());
        while lines.read_until(b'\n', &mut line)? > 0
            && line.ends_with(b"\n")
            && let Ok(Line { sequence }) = serde_json::from_slice(&line)
        {
            (track.next, track.bytes) = (track.next.max(sequence + 1), track.bytes + line.len() as u64);
            line.clear();
        }
        if track.bytes < length {
            file.set_len(track.bytes)?;
        }
        // The killed export may have synced neither the lines nor the name.
        file.sync_data()?;
        File::open(self.path.join(TRACKS[place]))?.sync_all()
    }

    fn file_of(&self, track: usize) -> PathBuf {
        self.path.join(TRACKS[track]).join(&self.state.tracks[track].file)
    }

    /// Replaces `archive.json` at once.
    fn save(&self) -> io::Result<()> {
        let partial = self.path.join(".archive.partial");
        let mut file =
            OpenOptions::new().create(true).write(true).truncate(true).mode(FILE_MODE).open(&partial)?;
        file.write_all(&[serde_json::to_vec_pretty(&self.state)?, b"\n".to_vec()].concat())?;
        file.sync_data()?;
        std::fs::rename(partial, self.path.join(STATE))?;
        File::open(&self.path)?.sync_all()
    }
}

impl State {
    /// The state of a folder without files.
    fn new(path: &Path) -> io::Result<Self> {
        let has_files =
            |track: &&str| path.join(track).read_dir().is_ok_and(|mut files| files.next().is_some());
        if let Some(track) = TRACKS.into_iter().find(has_files) {
            return Err(io::Error::other(format!(
                "it has files in {track}/ and no {STATE}; bring that file back, or choose a new folder"
            )));
        }
        let folder_id = belfry_server::random::ulid().to_string();
        Ok(Self { format: FORMAT, folder_id, source: Source::Nothing, tracks: Default::default() })
    }

    fn read(bytes: &[u8]) -> io::Result<Self> {
        let damaged = |why: &dyn std::fmt::Display| {
            io::Error::other(format!(
                "{STATE} is damaged ({why}); bring back its newest copy, or choose a new folder"
            ))
        };
        let state: Self = serde_json::from_slice(bytes).map_err(|error| damaged(&error))?;
        if state.format != FORMAT {
            return Err(io::Error::other(format!("a newer release has written {STATE}; use that release")));
        }
        if state.tracks.iter().any(|track| track.file.contains('/') || track.file.starts_with('.')) {
            return Err(damaged(&"it names a file outside the folder"));
        }
        Ok(state)
    }
}

impl Track {
    /// Chooses the file for the records of a day that begin at a sequence (APPEND-2). Reports whether it is another one.
    ///
    /// A late record of 3 May goes into the file of 5 May, if that is the newest one. If that file has been moved away, the
    /// record begins `2027-05-05_SEQUENCE.jsonl`.
    fn turn_to(&mut self, day: &str, today: &str, sequence: u64, exists: bool) -> bool {
        // A clock that was ahead must not keep all later records in its file.
        let newest = self.file.get(..day.len()).filter(|newest| *newest <= today);
        let day = newest.map_or(day, |newest| newest.max(day)).to_owned();
        if newest == Some(&day) && exists {
            return false;
        }
        self.file = if day > self.latest_day {
            format!("{day}.jsonl")
        } else {
            format!("{day}_{sequence:016}.jsonl")
        };
        (self.bytes, self.latest_day) = (0, day.max(std::mem::take(&mut self.latest_day)));
        true
    }
}

fn unusable(path: &Path, error: &io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("cannot export into {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A page of runs with these days in May and these sequences.
    fn page(records: &[(u32, u64)]) -> pb::ArchivePage {
        let part = |(day, sequence): &(u32, u64)| pb::archive_page::Part {
            track: "runs".into(),
            day: format!("2027-05-{day:02}"),
            records: vec![pb::ArchiveRecord { sequence: *sequence, ..Default::default() }],
        };
        let next_run = records.last().map_or(0, |(_, sequence)| sequence + 1);
        pb::ArchivePage {
            parts: records.iter().map(part).collect(),
            next_run,
            today: "2027-05-20".into(),
            ..Default::default()
        }
    }

    /// The name of each file of runs, with its sequences.
    fn files(path: &Path) -> Vec<String> {
        let files = std::fs::read_dir(path.join("runs")).unwrap().map(|file| file.unwrap().path());
        let mut all: Vec<_> = files
            .map(|file| {
                let text = std::fs::read_to_string(&file).unwrap();
                let lines: Vec<_> =
                    text.lines().map(|it| serde_json::from_str::<Line>(it).unwrap().sequence).collect();
                format!("{} {lines:?}", file.file_name().unwrap().display())
            })
            .collect();
        all.sort();
        all
    }

    #[test]
    fn append_1_an_export_that_is_killed_at_any_byte_continues_behind_its_last_whole_line() {
        let all = [(3, 1), (3, 2), (3, 4), (3, 7)];
        let whole = tempfile::tempdir().unwrap();
        let mut folder = Folder::open(whole.path()).unwrap();
        folder.store(&page(&all[..1])).unwrap();
        let (state, first) =
            (std::fs::read(whole.path().join(STATE)).unwrap(), folder.state.tracks[0].bytes as usize);
        folder.store(&page(&all[1..])).unwrap();
        let lines = std::fs::read(folder.file_of(0)).unwrap();
        // After a loss of power the end of a file may be zeros.
        for (cut, zeros) in (first..=lines.len())
            .step_by(7)
            .chain([lines.len() - 1, lines.len()])
            .zip([0, 9].into_iter().cycle())
        {
            let killed = tempfile::tempdir().unwrap();
            std::fs::create_dir(killed.path().join("runs")).unwrap();
            std::fs::write(killed.path().join(STATE), &state).unwrap();
            std::fs::write(
                killed.path().join("runs/2027-05-03.jsonl"),
                [&lines[..cut], &vec![0; zeros]].concat(),
            )
            .unwrap();
            let mut folder = Folder::open(killed.path()).unwrap();
            let rest: Vec<_> =
                all.into_iter().filter(|(_, sequence)| *sequence >= folder.position().0).collect();
            folder.store(&page(&rest)).unwrap();
            assert_eq!(files(killed.path()), ["2027-05-03.jsonl [1, 2, 4, 7]"], "cut at {cut}");
        }
    }

    #[test]
    fn append_2_only_the_newest_file_grows_and_no_name_comes_twice() {
        let path = tempfile::tempdir().unwrap();
        let mut folder = Folder::open(path.path()).unwrap();
        folder.store(&page(&[(3, 1), (5, 2), (3, 3)])).unwrap();
        assert_eq!(files(path.path()), ["2027-05-03.jsonl [1]", "2027-05-05.jsonl [2, 3]"]);
        std::fs::remove_dir_all(path.path().join("runs")).unwrap();
        // The clock was ahead on the 28th.
        folder.store(&page(&[(4, 4), (28, 5), (6, 6)])).unwrap();
        let names = [
            "2027-05-05_0000000000000004.jsonl [4]",
            "2027-05-06_0000000000000006.jsonl [6]",
            "2027-05-28.jsonl [5]",
        ];
        assert_eq!(files(path.path()), names);
    }

    #[test]
    fn append_1_a_page_that_fails_leaves_no_line_behind() {
        let path = tempfile::tempdir().unwrap();
        let mut folder = Folder::open(path.path()).unwrap();
        folder.store(&page(&[(3, 1)])).unwrap();
        let mut both = page(&[(3, 2), (3, 3)]);
        both.parts[1].track = "audit".into();
        std::fs::write(path.path().join("audit"), "no folder").unwrap();
        // Naming the file of the audit stores the position behind the first part.
        assert!(folder.store(&both).is_err());
        assert_eq!(
            (files(path.path()), folder.position()),
            (vec!["2027-05-03.jsonl [1, 2]".to_owned()], (3, 0))
        );
        let mut unknown = page(&[(3, 3), (3, 4)]);
        unknown.parts[1].track = "newer".into();
        assert!(folder.store(&unknown).is_err());
        assert_eq!(
            (files(path.path()), folder.position()),
            (vec!["2027-05-03.jsonl [1, 2]".to_owned()], (3, 0))
        );
    }

    #[test]
    fn a_folder_that_cannot_be_continued_is_refused() {
        let path = tempfile::tempdir().unwrap();
        let refusal = || Folder::open(path.path()).unwrap_err().to_string();
        let mut folder = Folder::open(path.path()).unwrap();
        folder.store(&page(&[(3, 1)])).unwrap();
        assert!(refusal().contains("another export is writing"));
        drop(folder);
        let file = path.path().join("runs/2027-05-03.jsonl");
        for changed in [std::fs::read_to_string(&file).unwrap().replace('\n', "\r\n"), "{".to_owned()] {
            std::fs::write(&file, changed).unwrap();
            assert!(refusal().contains("runs/2027-05-03.jsonl is not as the export has left it"));
        }
        std::fs::write(path.path().join(STATE), "").unwrap();
        assert!(refusal().contains("archive.json is damaged"));
        std::fs::remove_file(path.path().join(STATE)).unwrap();
        assert!(refusal().contains("has files in runs/ and no archive.json"));
    }
}
