//! File operations that are easy to get wrong: making a name durable, replacing a whole file, and reading
//! from the disk itself.

use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

#[cfg(target_os = "linux")]
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};

use super::StoreError;

/// A folder that every file system makes at the top of a volume. Only root may read it.
pub(super) const LOST_AND_FOUND: &str = "lost+found";

/// Makes the names inside `folder` durable. Otherwise a new file may be gone after a power cut,
/// with its content.
pub(super) fn sync_folder(folder: &Path) -> Result<(), StoreError> {
    File::open(folder).and_then(|file| file.sync_all()).map_err(StoreError::io("sync the folder", folder))
}

/// Makes a folder that only this user may enter, and the folders above it. Makes their names durable.
pub(super) fn make_private_folder(path: &Path) -> io::Result<()> {
    make_folder(path, 0o700)
}

fn make_folder(path: &Path, mode: u32) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    make_folder(parent, 0o777)?;
    match DirBuilder::new().mode(mode).create(path) {
        // Another process has made it meanwhile.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => {}
        made => made?,
    }
    File::open(parent)?.sync_all()
}

/// Makes the next reads of `path`, and of all files in it, come from the disk (STORE-3).
///
/// After a failed write the system may keep the new content in memory and count it as written. Readers then
/// see it, and the next sync succeeds, with nothing on the disk. So this function writes all content that
/// still waits, and then drops it from memory. macOS has no call for the latter.
pub(super) fn read_from_disk(path: &Path) -> Result<(), StoreError> {
    if path.is_dir() {
        for item in fs::read_dir(path).map_err(StoreError::io("list", path))? {
            let item = item.map_err(StoreError::io("list", path))?;
            if item.file_name() != LOST_AND_FOUND {
                read_from_disk(&item.path())?;
            }
        }
        return sync_folder(path);
    }
    if !path.is_file() {
        return Ok(());
    }
    let give_up_memory = || -> io::Result<()> {
        let file = File::open(path)?;
        file.sync_all()?;
        #[cfg(target_os = "linux")]
        posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?;
        Ok(())
    };
    give_up_memory().map_err(StoreError::io("sync", path))
}

/// Creates or replaces `path`. After a crash it holds the old content or the new one, never a part.
pub(super) fn write_whole(path: &Path, content: &[u8]) -> Result<(), StoreError> {
    write_whole_by(path, |out| out.write_all(content))
}

/// Does what [`write_whole`] does, for content that comes in pieces.
pub(super) fn write_whole_by(
    path: &Path,
    write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
) -> Result<(), StoreError> {
    let fresh = fresh_name(path);
    let written = || -> io::Result<()> {
        let mut out = BufWriter::new(File::create(&fresh)?);
        write(&mut out)?;
        out.into_inner().map_err(io::IntoInnerError::into_error)?.sync_all()
    };
    written().map_err(StoreError::io("write", &fresh))?;
    fs::rename(&fresh, path).map_err(StoreError::io("put in place", path))?;
    sync_folder(path.parent().unwrap_or(Path::new(".")))
}

/// The name under which a file is prepared before it is put in place.
pub(super) fn fresh_name(path: &Path) -> std::path::PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(FRESH_SUFFIX);
    name.into()
}

/// The end of the name of a file that is not in place yet. Such a file has no meaning after a crash.
pub(super) const FRESH_SUFFIX: &str = ".new";
