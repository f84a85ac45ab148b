//! Files with the whole outputs of attempts, of which the ledger keeps the last 64 KiB.
//!
//! ```text
//!  attempt ──► waiting bytes ──► writer, one thread ──► FOLDER/NAMESPACE/SCHEDULE/RUN.ATTEMPT.log
//!     ▲              │                  │ the folder gets full
//!     └── has room ──┘                  └──► upkeep, one thread: removes the oldest files
//! ```
//!
//! The files stay on the executor's machine, and the row names their place. Otherwise every node would have to hold
//! them.
//!
//! - LOGFILE-1: a disk that is full, broken or stands still fails no run. It holds one up for five seconds at most, and
//!   further ones not at all. The file then lacks a part. The file, the row of the run and the log say so. No output
//!   waits in memory for a disk that stands still.
//! - LOGFILE-2: the names in a run lead to no place outside of the folder.
//! - LOGFILE-3: files that an executor writes to are locked, so that no other one removes them.
//! - LOGFILE-4: a panic ends neither of the two threads. It costs one write, or one look at the folder.

mod file;
mod names;
mod upkeep;

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, Thread};
use std::time::{Duration, SystemTime};

use belfry_sdk::executor::RunContext;
use tokio::time::Instant;

use file::OutputFile;
use names::FileName;
use upkeep::Room;

/// Outputs may be secret: they are for the executor's user alone.
const FOLDER_MODE: u32 = 0o700;
const FILE_MODE: u32 = 0o600;
/// Most files that wait for the writer. Executors have fewer slots, so only a disk that stands still lets more come.
const FILES_MAX: usize = 16 * 1024;
/// The time after which a write counts as standing still. A busy disk takes seconds.
const PATIENCE: Duration = Duration::from_secs(5);
/// Time between two lines in the log about outputs that could not be kept.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The limits of a folder. The oldest files make room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutputLimits {
    /// The size of all files. One file takes half of it at most.
    pub bytes_max: u64,
    /// The time that a file is kept after it was written to.
    pub age_max: Duration,
}

/// A folder for the whole outputs of attempts. Several executors of one user may share it.
#[derive(Clone, Debug)]
pub struct OutputFolder {
    common: Arc<Common>,
    /// Files that have something to write. Each is there once at most.
    to_write: SyncSender<Arc<OutputFile>>,
}

/// State that the files share with the two threads.
#[derive(Debug)]
struct Common {
    folder: PathBuf,
    host: String,
    limits: OutputLimits,
    room: Mutex<Room>,
    upkeep: Mutex<Option<Thread>>,
    /// The begin of the present write.
    writing_since: Mutex<Option<Instant>>,
    missing_bytes: AtomicU64,
    warned_at: Mutex<Option<Instant>>,
}

impl OutputFolder {
    /// Takes a folder, and makes it if there is none. Fails if no file can be created in it. A full disk is no such
    /// failure, because runs go on without their files.
    pub fn open(folder: &Path, limits: OutputLimits) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(FOLDER_MODE).create(folder)?;
        let folder = fs::canonicalize(folder)?;
        try_out(&folder)?;
        let host = nix::unistd::gethostname().map(|name| name.to_string_lossy().into_owned());
        let common = Arc::new(Common {
            folder,
            host: host.unwrap_or_default(),
            limits,
            room: Mutex::default(),
            upkeep: Mutex::default(),
            writing_since: Mutex::default(),
            missing_bytes: AtomicU64::new(0),
            warned_at: Mutex::default(),
        });
        let (to_write, writes) = sync_channel(FILES_MAX);
        thread::Builder::new().name("outputs".to_owned()).spawn(move || write_all(&writes))?;
        let upkeep = Arc::downgrade(&common);
        let upkeep =
            thread::Builder::new().name("outputs-upkeep".to_owned()).spawn(|| upkeep::run(upkeep))?;
        *common.upkeep.lock().unwrap_or_else(PoisonError::into_inner) = Some(upkeep.thread().clone());
        Ok(Self { common, to_write })
    }

    /// The size of the files, as far as this executor knows it.
    pub fn bytes(&self) -> u64 {
        self.common.lock_room().used
    }

    /// The bytes of outputs that could not be kept so far.
    pub fn missing_bytes(&self) -> u64 {
        self.common.missing_bytes.load(Ordering::Relaxed)
    }

    /// Keeps the output of an attempt from now on.
    pub(crate) fn keep(&self, run: &RunContext) {
        match FileName::of(&run.run, run.attempt) {
            Some(name) => run.output.copy_to(OutputFile::new(name, self)),
            None => {
                tracing::warn!(run = %run.run, "the names in this run are not valid file names: its output is not kept");
            }
        }
    }
}

impl Common {
    fn lock_room(&self) -> std::sync::MutexGuard<'_, Room> {
        // Every change is a single step, so a panic elsewhere does not spoil it.
        self.room.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes the begin of a write, or its end.
    fn set_writing(&self, since: Option<Instant>) {
        *self.writing_since.lock().unwrap_or_else(PoisonError::into_inner) = since;
    }

    /// The time after which the disk stands still if the present write goes on. Zero if it does so now.
    fn patience_left(&self) -> Duration {
        let since = *self.writing_since.lock().unwrap_or_else(PoisonError::into_inner);
        since.map_or(PATIENCE, |since| PATIENCE.saturating_sub(since.elapsed()))
    }

    fn stands_still(&self) -> bool {
        self.patience_left().is_zero()
    }

    /// Wakes the thread that removes old files.
    fn tidy_soon(&self) {
        if let Some(upkeep) = &*self.upkeep.lock().unwrap_or_else(PoisonError::into_inner) {
            upkeep.unpark();
        }
    }

    /// Says that an output is not kept as a whole. Many runs may suffer from one cause, so few of them are named.
    fn warn(&self, name: &FileName, cause: &dyn std::fmt::Display) {
        let mut warned_at = self.warned_at.lock().unwrap_or_else(PoisonError::into_inner);
        if warned_at.is_none_or(|at| at.elapsed() > WARN_EVERY) {
            *warned_at = Some(Instant::now());
            let folder = self.folder.display();
            tracing::warn!(%folder, output = %name, %cause, "cannot save all of the output; the run continues");
        }
    }
}

/// Writes what waits, until no executor and no file is left.
fn write_all(files: &Receiver<Arc<OutputFile>>) {
    for file in files {
        file.write_out();
    }
}

/// Does one step of a thread. Returns `None` after a panic, which the panic hook has reported (LOGFILE-4).
fn caught<T>(step: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(step)).ok()
}

/// Creates a file and removes it.
fn try_out(folder: &Path) -> io::Result<()> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let trial = folder.join(format!(".trial-{}-{}", std::process::id(), now.as_nanos()));
    match OpenOptions::new().write(true).create_new(true).mode(FILE_MODE).open(&trial) {
        Ok(_file) => fs::remove_file(&trial),
        Err(cause) if matches!(cause.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => {
            tracing::warn!(folder = %folder.display(), %cause, "no output can be kept until there is room");
            Ok(())
        }
        Err(cause) => Err(cause),
    }
}

#[cfg(test)]
mod tests;
