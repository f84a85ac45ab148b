//! The output of one attempt on its way into its file.
//!
//! The attempt appends to a buffer. The writer takes all of it at once. What does not fit into the buffer is missing in
//! the file, where a line stands in its place.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use belfry_sdk::executor::OutputCopy;
use belfry_sdk::pb;
use futures_util::future::BoxFuture;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::names::FileName;
use super::{Common, FILE_MODE, FOLDER_MODE, OutputFolder, caught};

/// Most bytes of an attempt that wait for the writer.
const WAITING_MAX: usize = 256 * 1024;
/// Above this a command waits with its further output. The rest of the buffer has room for a pipe that is full when
/// the command has ended.
const WAITING_HIGH: usize = 64 * 1024;
/// Files for one attempt: more than clusters that were set up anew leave behind.
const TRIES_MAX: u32 = 1000;

/// A file, and the bytes that wait to be written to it.
#[derive(Debug)]
pub(super) struct OutputFile {
    name: FileName,
    common: Arc<Common>,
    to_write: SyncSender<Arc<Self>>,
    this: Weak<Self>,
    waiting: Mutex<Waiting>,
    /// Notified after each write. One task waits at a time.
    written: Notify,
    /// For the writer alone.
    open: Mutex<Open>,
}

#[derive(Debug, Default)]
struct Waiting {
    bytes: Vec<u8>,
    /// Bytes that did not fit behind these.
    gap: u64,
    is_queued: bool,
    has_ended: bool,
    is_closed: bool,
    /// The place of the file, once it exists.
    path: Option<PathBuf>,
    /// All bytes that the file lacks.
    missing: u64,
}

impl Waiting {
    /// Counts the bytes as missing instead of keeping them in memory.
    fn give_up(&mut self) {
        self.gap += std::mem::take(&mut self.bytes).len() as u64;
    }
}

#[derive(Debug, Default)]
struct Open {
    file: Option<File>,
    length: u64,
    /// Bytes that are missing since the last write.
    lost: u64,
}

impl OutputFile {
    pub(super) fn new(name: FileName, folder: &OutputFolder) -> Arc<Self> {
        Arc::new_cyclic(|this| Self {
            name,
            common: Arc::clone(&folder.common),
            to_write: folder.to_write.clone(),
            this: this.clone(),
            waiting: Mutex::default(),
            written: Notify::new(),
            open: Mutex::default(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        // Every change is complete before anything can panic.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[cfg(test)]
    pub(super) fn waiting_bytes(&self) -> usize {
        self.lock().bytes.len()
    }

    /// Queues the file for the writer. Without a place in the queue its bytes are missing.
    fn wake_writer(&self, waiting: &mut Waiting) {
        if waiting.is_queued {
            return;
        }
        let Some(this) = self.this.upgrade() else { return };
        waiting.is_queued = self.to_write.try_send(this).is_ok();
        if !waiting.is_queued {
            waiting.give_up();
            if waiting.has_ended {
                let lost = std::mem::take(&mut waiting.gap);
                waiting.missing += lost;
                self.common.missing_bytes.fetch_add(lost, Ordering::Relaxed);
                waiting.is_closed = true;
            }
        }
    }

    /// Waits for the writer, as long as it gets on (LOGFILE-1).
    async fn wait_until(&self, done: impl Fn(&Waiting) -> bool) {
        while !done(&self.lock()) {
            let patience = self.common.patience_left();
            if patience.is_zero() {
                return self.common.warn(&self.name, &"the disk is not responding");
            }
            // The loop looks again after a write, and when the present one takes too long.
            let _ = timeout(patience, self.written.notified()).await;
        }
    }

    /// Writes everything that waits. Called by the writer alone.
    pub(super) fn write_out(&self) {
        self.common.set_writing(Some(Instant::now()));
        let (bytes, gap, has_ended) = {
            let mut waiting = self.lock();
            waiting.is_queued = false;
            (std::mem::take(&mut waiting.bytes), std::mem::take(&mut waiting.gap), waiting.has_ended)
        };
        let open = &mut *self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let written = caught(|| self.append(open, &bytes));
        let written = written.unwrap_or_else(|| Err(io::Error::other("the writer panicked")));
        let lost = gap + if written.is_ok() { 0 } else { bytes.len() as u64 };
        open.lost += lost;
        if let Err(cause) = &written {
            caught(|| self.common.warn(&self.name, cause));
        }
        if has_ended {
            // A gap at the end is said there, if the disk takes it.
            caught(|| self.append(open, b""));
            open.file = None;
        }
        self.common.missing_bytes.fetch_add(lost, Ordering::Relaxed);
        self.common.set_writing(None);
        let mut waiting = self.lock();
        waiting.missing += lost;
        waiting.is_closed |= has_ended;
        self.written.notify_one();
    }

    /// Appends bytes, behind a line about those that are missing before them. If this fails, none of them is there.
    fn append(&self, open: &mut Open, bytes: &[u8]) -> io::Result<()> {
        let line = match open.lost {
            0 => String::new(),
            lost => format!("\n[{lost} bytes are missing here]\n"),
        };
        let text = [line.as_bytes(), bytes].concat();
        if text.is_empty() {
            return Ok(());
        }
        let length = open.length + text.len() as u64;
        let taken = self.common.take_room(open.length, length)?;
        let written = self.write_to(open, &text);
        match written {
            Ok(()) => (open.length, open.lost) = (length, 0),
            Err(_) => self.common.give_back(taken),
        }
        written
    }

    fn write_to(&self, open: &mut Open, text: &[u8]) -> io::Result<()> {
        let file = match &mut open.file {
            Some(file) => file,
            None => open.file.insert(self.create()?),
        };
        file.write_all(text).or_else(|cause| {
            // Only whole pieces are kept, so that the numbers of missing bytes are right.
            file.set_len(open.length)?;
            Err(cause)
        })
    }

    fn create(&self) -> io::Result<File> {
        match self.try_to_create() {
            // The upkeep of any executor may have removed the folder while it was empty.
            Err(cause) if cause.kind() == ErrorKind::NotFound => self.try_to_create(),
            created => created,
        }
    }

    fn try_to_create(&self) -> io::Result<File> {
        let FileName { namespace, schedule, .. } = &self.name;
        let of_namespace = self.common.folder.join(namespace);
        let folder = of_namespace.join(schedule);
        make_folder(&of_namespace)?;
        make_folder(&folder)?;
        for number in 0..TRIES_MAX {
            let path = folder.join(self.name.file(number));
            // `create_new` follows no link.
            match OpenOptions::new().append(true).create_new(true).mode(FILE_MODE).open(&path) {
                Ok(file) => {
                    // LOGFILE-3. Some network disks know no locks. There the age of the files has to do.
                    let _ = file.try_lock();
                    self.lock().path = Some(path);
                    return Ok(file);
                }
                Err(cause) if cause.kind() == ErrorKind::AlreadyExists => {}
                Err(cause) => return Err(cause),
            }
        }
        Err(io::Error::new(ErrorKind::AlreadyExists, "there are a thousand files of this name"))
    }
}

/// Makes a folder unless there is one. A link could lead out of the folder of outputs (LOGFILE-2).
fn make_folder(path: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(FOLDER_MODE).create(path) {
        Err(cause) if cause.kind() != ErrorKind::AlreadyExists => Err(cause),
        Err(_) if !fs::symlink_metadata(path)?.is_dir() => {
            Err(io::Error::new(ErrorKind::NotADirectory, format!("{} is not a folder", path.display())))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

impl OutputCopy for OutputFile {
    fn write(&self, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        let mut waiting = self.lock();
        // After a gap nothing fits until the writer has taken the rest: so all bytes of it lie together.
        let fits = waiting.gap == 0
            && !self.common.stands_still()
            && (waiting.bytes.is_empty() || waiting.bytes.len() + bytes.len() <= WAITING_MAX);
        if fits {
            waiting.bytes.extend_from_slice(bytes);
        } else {
            waiting.gap += bytes.len() as u64;
        }
        self.wake_writer(&mut waiting);
    }

    fn room(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.wait_until(|waiting| waiting.bytes.len() <= WAITING_HIGH))
    }

    fn end(&self) {
        let mut waiting = self.lock();
        waiting.has_ended = true;
        if self.common.stands_still() {
            waiting.give_up();
        }
        self.wake_writer(&mut waiting);
    }

    fn closed(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.wait_until(|waiting| waiting.is_closed))
    }

    fn file(&self) -> Option<pb::OutputFile> {
        let waiting = self.lock();
        let path = waiting.path.as_ref()?.to_string_lossy().into_owned();
        let is_stuck = self.common.stands_still();
        let missing_bytes =
            waiting.missing + if is_stuck { waiting.bytes.len() as u64 + waiting.gap } else { 0 };
        Some(pb::OutputFile { host: self.common.host.clone(), path, missing_bytes })
    }
}
