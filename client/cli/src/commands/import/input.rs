//! Reads the input of an import: a file, stdin or a folder, up to a limit.

use std::path::{Path, PathBuf};

use crate::exit::Failure;

/// The text of a file, or of stdin for `-`.
pub(super) fn read(file: &str) -> Result<String, Failure> {
    belfry_files::read(Path::new(file)).map_err(|error| Failure::usage(error.to_string()))
}

/// The files of a folder in order of their names, or `None` if the path is no folder.
pub(super) fn files_of(folder: &str) -> Result<Option<Vec<PathBuf>>, Failure> {
    let path = Path::new(folder);
    if folder == "-" || !path.is_dir() {
        return Ok(None);
    }
    let cannot_read = |error: std::io::Error| Failure::usage(format!("cannot read {folder}: {error}"));
    let entries = path.read_dir().map_err(cannot_read)?;
    let mut files: Vec<PathBuf> = entries
        .map(|entry| entry.map(|entry| entry.path()))
        .collect::<Result<_, _>>()
        .map_err(cannot_read)?;
    files.retain(|file| file.is_file());
    files.sort_unstable();
    Ok(Some(files))
}
