//! The limits of the folder: the oldest files make room.
//!
//! One thread looks through the folder now and then, and when the writer finds that it gets full. So the writer never
//! waits for that.

use std::fs::{self, DirEntry, OpenOptions, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Weak;
use std::thread;
use std::time::{Duration, SystemTime};

use super::names::is_of_an_output;
use super::{Common, OutputLimits, caught};

/// Time between two looks at a folder that does not get full. Other executors may write there, too.
const LOOK_EVERY: Duration = Duration::from_secs(600);
/// Least time between two looks. A folder may be full of files that are being written.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// Room that a file takes on most disks at least, and in steps.
const BLOCK_BYTES: u64 = 4096;

/// The room in the folder.
#[derive(Debug, Default)]
pub(super) struct Room {
    /// The size of all files.
    pub(super) used: u64,
    /// The part of it that this executor has written since the last look began.
    written: u64,
}

/// A file in the folder.
#[derive(Clone, Debug, PartialEq, Eq)]
struct FoundFile {
    path: PathBuf,
    bytes: u64,
    modified: SystemTime,
}

impl Common {
    /// Takes room for a file that grows from one length to another, and returns its size. Fails if there is none.
    pub(super) fn take_room(&self, from: u64, to: u64) -> io::Result<u64> {
        let max = self.limits.bytes_max;
        if to > max / 2 {
            return Err(io::Error::new(ErrorKind::FileTooLarge, "it takes half of the room for all outputs"));
        }
        let more = room_of(to) - if from == 0 { 0 } else { room_of(from) };
        let mut room = self.lock_room();
        let used = room.used + more;
        if used > getting_full(max) {
            self.tidy_soon();
        }
        if used > max {
            return Err(io::Error::new(
                ErrorKind::StorageFull,
                "the outputs of running runs take all the room",
            ));
        }
        room.used = used;
        room.written += more;
        Ok(more)
    }

    /// Gives room back that nothing was written to.
    pub(super) fn give_back(&self, bytes: u64) {
        let mut room = self.lock_room();
        room.used = room.used.saturating_sub(bytes);
        room.written = room.written.saturating_sub(bytes);
    }

    /// Removes the files beyond the limits.
    pub(super) fn tidy(&self, now: SystemTime) {
        self.lock_room().written = 0;
        let files = match look_through(&self.folder, now) {
            Ok(files) => files,
            Err(cause) => {
                let folder = self.folder.display();
                return tracing::warn!(%folder, %cause, "cannot look for old outputs");
            }
        };
        let mut used: u64 = files.iter().map(|file| file.bytes).sum();
        for file in surplus(files, self.limits, now) {
            match remove(&file.path) {
                Ok(true) => {
                    used -= file.bytes;
                    // The folders of the schedule and of the namespace go with their last file.
                    let folders = file.path.ancestors().skip(1).take(2);
                    let _ = folders.map(fs::remove_dir).take_while(Result::is_ok).count();
                }
                // A run still writes to it.
                Ok(false) => {}
                Err(cause) => {
                    tracing::warn!(file = %file.path.display(), %cause, "cannot remove an old output");
                }
            }
        }
        let mut room = self.lock_room();
        room.used = used + room.written;
    }
}

/// Looks through the folder until nothing uses it any more.
pub(super) fn run(common: Weak<Common>) {
    while let Some(common) = common.upgrade() {
        caught(|| common.tidy(SystemTime::now()));
        drop(common);
        thread::sleep(LOOK_AGAIN);
        thread::park_timeout(LOOK_EVERY);
    }
}

/// The size from which on old files make room.
fn getting_full(max: u64) -> u64 {
    max / 8 * 7
}

fn room_of(bytes: u64) -> u64 {
    bytes.max(1).next_multiple_of(BLOCK_BYTES)
}

/// The files to remove, oldest first: those that are too old, and if the folder gets full, a quarter of it.
fn surplus(mut files: Vec<FoundFile>, limits: OutputLimits, now: SystemTime) -> Vec<FoundFile> {
    let mut used: u64 = files.iter().map(|file| file.bytes).sum();
    let keep = if used > getting_full(limits.bytes_max) { limits.bytes_max / 4 * 3 } else { u64::MAX };
    files.sort_by_key(|file| file.modified);
    let is_surplus = |file: &&FoundFile| {
        let age = now.duration_since(file.modified).unwrap_or_default();
        let is_surplus = used > keep || age > limits.age_max;
        used -= if is_surplus { file.bytes } else { 0 };
        is_surplus
    };
    // The later ones are younger, and there is room for them.
    let count = files.iter().take_while(is_surplus).count();
    files.truncate(count);
    files
}

/// Finds the outputs in the folders of schedules. Follows no links.
fn look_through(folder: &Path, now: SystemTime) -> io::Result<Vec<FoundFile>> {
    let mut found = Vec::new();
    for namespace in folders_in(folder)? {
        for schedule in folders_in(&namespace)? {
            for item in items(&schedule)? {
                if item.file_name().to_str().is_some_and(is_of_an_output)
                    && let Ok(about) = item.metadata()
                    && about.is_file()
                {
                    let modified = about.modified().unwrap_or(now);
                    found.push(FoundFile { path: item.path(), bytes: room_of(about.len()), modified });
                }
            }
        }
    }
    Ok(found)
}

/// The folders in a folder. One that another executor has just removed has none.
fn folders_in(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let is_folder = |item: &DirEntry| item.file_type().is_ok_and(|kind| kind.is_dir());
    Ok(items(folder)?.filter(is_folder).map(|item| item.path()).collect())
}

fn items(folder: &Path) -> io::Result<impl Iterator<Item = DirEntry>> {
    let items = match fs::read_dir(folder) {
        Ok(items) => Some(items),
        Err(cause) if matches!(cause.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => None,
        Err(cause) => return Err(cause),
    };
    Ok(items.into_iter().flatten().filter_map(Result::ok))
}

/// Removes a file unless an executor writes to it (LOGFILE-3).
fn remove(path: &Path) -> io::Result<bool> {
    let removed = match OpenOptions::new().append(true).open(path) {
        Ok(file) if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) => return Ok(false),
        Ok(_) => fs::remove_file(path),
        Err(cause) => Err(cause),
    };
    match removed {
        // Another executor was faster.
        Err(cause) if cause.kind() == ErrorKind::NotFound => Ok(true),
        removed => removed.map(|()| true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn removed(files: &[(u64, u64)], bytes_max: u64, age_max: u64) -> Vec<String> {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000);
        let found = |&(age, bytes): &(u64, u64)| FoundFile {
            path: age.to_string().into(),
            bytes,
            modified: now - Duration::from_secs(age),
        };
        let limits = OutputLimits { bytes_max, age_max: Duration::from_secs(age_max) };
        let surplus = surplus(files.iter().map(found).collect(), limits, now);
        surplus.into_iter().map(|file| file.path.display().to_string()).collect()
    }

    #[test]
    fn the_oldest_files_make_room() {
        let files = [(1, 30), (9, 20), (5, 20), (7, 20)];
        assert_eq!(removed(&files, 200, 100), [""; 0]);
        assert_eq!(removed(&files, 100, 100), ["9"], "down to three quarters");
        assert_eq!(removed(&files, 60, 100), ["9", "7", "5"]);
        assert_eq!(removed(&files, 200, 6), ["9", "7"]);
        assert_eq!(removed(&files, 10, 100), ["9", "7", "5", "1"]);
    }
}
