//! Reads the input of an import: a file, stdin or a folder, up to a limit.

use std::path::{Path, PathBuf};

use crate::ImportError;

impl From<belfry_files::TextError> for ImportError {
    fn from(error: belfry_files::TextError) -> Self {
        Self::usage(error.to_string())
    }
}

/// The files of a folder in order of their names, or `None` if the path is no folder.
pub(super) fn files_of(folder: &str) -> Result<Option<Vec<PathBuf>>, ImportError> {
    let path = Path::new(folder);
    if folder == "-" || !path.is_dir() {
        return Ok(None);
    }
    Ok(Some(entries_of(path)?.into_iter().filter(|file| file.is_file()).collect()))
}

/// Everything in a folder, in order of the names.
pub(super) fn entries_of(folder: &Path) -> Result<Vec<PathBuf>, ImportError> {
    let entries = folder.read_dir().and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut entries: Vec<PathBuf> =
        entries.map_err(|error| ImportError::usage(format!("cannot read {}: {error}", folder.display())))?;
    entries.sort_unstable();
    Ok(entries)
}
