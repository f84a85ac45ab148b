//! A folder of snapshots whose names have the time, as `belfry cluster snapshot save --keep` makes it. Files with other
//! names are left alone.

use std::io;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use jiff::civil::DateTime;

use crate::exit::{Exit, Failure};

/// The name of a snapshot. Names sort as their times do.
const NAME: &str = "belfry-%Y%m%dT%H%M%SZ.snapshot";

/// The file for a snapshot that is saved at this time.
pub(super) fn file_at(folder: &Path, time: Timestamp) -> PathBuf {
    folder.join(time.strftime(NAME).to_string())
}

/// The path itself, or the newest snapshot if it is a folder.
pub(crate) fn resolve(path: &Path) -> Result<PathBuf, Failure> {
    if !path.is_dir() {
        return Ok(path.to_owned());
    }
    let none =
        || format!("the folder {} has no snapshot that `save --keep` made: name a file", path.display());
    files(path, "")?.pop().ok_or_else(|| Failure::new(Exit::NotFound, none()))
}

/// Deletes the oldest snapshots until `keep` are left, and the remains of earlier saves that were killed. The file
/// `saved` stays even if the clock was set back.
pub(super) fn prune(folder: &Path, saved: &Path, keep: usize) -> Result<(), Failure> {
    let old = files(folder, "")?.into_iter().rev().filter(|file| file != saved).skip(keep.saturating_sub(1));
    let remains = files(folder, ".partial")?.into_iter().filter(|file| file.as_path() < saved);
    old.chain(remains)
        .try_for_each(|file| std::fs::remove_file(&file).map_err(|error| cannot("delete", &file, &error)))
}

/// The files whose names are that of a snapshot with this ending, the oldest first.
fn files(folder: &Path, ending: &str) -> Result<Vec<PathBuf>, Failure> {
    let entries = std::fs::read_dir(folder).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.map_err(|error| cannot("read", folder, &error))?;
    let time = |entry: &std::fs::DirEntry| {
        DateTime::strptime(NAME, entry.file_name().to_str()?.strip_suffix(ending)?).ok()
    };
    let mut files: Vec<_> =
        entries.iter().filter(|entry| time(entry).is_some()).map(std::fs::DirEntry::path).collect();
    files.sort();
    Ok(files)
}

fn cannot(verb: &str, path: &Path, error: &io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("cannot {verb} {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_snapshots_and_foreign_files_stay() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        assert_eq!(resolve(folder).unwrap_err().exit(), Exit::NotFound);
        let day = |day: u8| file_at(folder, format!("2026-03-{day:02}T02:17:00Z").parse().unwrap());
        let killed = day(2).with_extension("snapshot.partial");
        let foreign = [folder.join("belfry-before-upgrade.snapshot"), folder.join("notes")];
        for file in [day(1), day(9), day(10), day(11), killed].iter().chain(&foreign) {
            std::fs::write(file, "").unwrap();
        }
        let left = || std::fs::read_dir(folder).unwrap().count();
        assert_eq!(resolve(folder).unwrap(), folder.join("belfry-20260311T021700Z.snapshot"));

        prune(folder, &day(11), 3).unwrap();
        assert_eq!((files(folder, "").unwrap(), left()), (vec![day(9), day(10), day(11)], 5));
        // The clock was set back.
        prune(folder, &day(9), 1).unwrap();
        assert_eq!((files(folder, "").unwrap(), left()), (vec![day(9)], 3));
    }
}
