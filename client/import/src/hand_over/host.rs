//! This machine: its name and zone, its programs, and files that change in one step.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::unistd::{Uid, gethostname};
use rustix::fs::{XattrFlags, fsetxattr, getxattr};

use crate::ImportError;
use crate::apply::hash;

/// The time that `crontab` and `systemctl` get.
const PROGRAM_MAX: Duration = Duration::from_secs(60);
const USUAL_PATH: &str = "/usr/bin:/bin";
/// The extended attributes that decide who may read a file.
const ATTRIBUTES: [&str; 2] = ["security.selinux", "system.posix_acl_access"];

/// The host on which a hand-over runs.
pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) machine: String,
    /// Reasons to doubt that its scheduler would run an entry.
    pub(crate) warnings: Vec<String>,
    locks: Vec<File>,
}

impl Host {
    pub(crate) fn this() -> Result<Self, ImportError> {
        let name =
            gethostname().ok().and_then(|name| name.into_string().ok()).filter(|name| !name.is_empty());
        let name =
            name.ok_or_else(|| ImportError::usage("this host has no name: set one with `hostnamectl`"))?;
        let folder = folder();
        let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder);
        made.map_err(|error| ImportError::usage(format!("cannot create {}: {error}", folder.display())))?;
        Ok(Self { name, machine: machine(), warnings: Vec::new(), locks: Vec::new() })
    }

    /// The start of the names of its schedules.
    pub(crate) fn prefix(&self) -> String {
        let short = self.name.split('.').next().unwrap_or_default();
        format!("{}-", short.replace(|sign: char| !sign.is_ascii_alphanumeric() && sign != '_', "-"))
    }

    /// Keeps other hand-overs away from a source until this process ends.
    pub(crate) fn lock(&mut self, place: &str) -> Result<(), ImportError> {
        let path = format!("{}.lock", file_of(place));
        let file = File::create(&path)
            .map_err(|error| ImportError::usage(format!("cannot create {path}: {error}")))?;
        file.try_lock().map_err(|_| {
            ImportError::HandOver(format!("{place}: another hand-over is under way: wait for its end"))
        })?;
        self.locks.push(file);
        Ok(())
    }
}

/// The folder for locks, copies and notes.
pub(crate) fn folder() -> PathBuf {
    match std::env::home_dir() {
        Some(home) if !Uid::effective().is_root() => home.join(".local/state/belfry-cron"),
        _ => PathBuf::from("/var/lib/belfry-cron"),
    }
}

/// The path of a file about a source, without its ending.
pub(crate) fn file_of(place: &str) -> String {
    format!("{}/{}", folder().display(), place.trim_start_matches('/').replace(['/', ' '], "_"))
}

/// Notes the time up to which Belfry has had the instants of a source, for the runs that still wait (HANDS-6).
pub(super) fn note_given_back(place: &str, at: i64) -> Result<(), String> {
    write(format!("{}.given-back", file_of(place)).as_ref(), at.to_string().as_bytes(), 0o600)
}

pub(super) fn given_back_at(place: &str) -> Option<i64> {
    fs::read_to_string(format!("{}.given-back", file_of(place))).ok()?.parse().ok()
}

/// The time of the last change of a file. Unlike the time of its content, no program can set it back.
pub(crate) fn written_at(path: &Path) -> Option<i64> {
    path.metadata().ok().map(|file| file.ctime() * 1000 + file.ctime_nsec() / 1_000_000)
}

/// A word for this machine. systemd asks programs not to pass its id itself on.
pub(crate) fn machine() -> String {
    let id = fs::read_to_string("/etc/machine-id").unwrap_or_default();
    hash(format!("belfry {}", id.trim()).as_bytes())
}

/// The zone of this host.
pub(crate) fn zone() -> Result<String, ImportError> {
    let linked = fs::read_link("/etc/localtime").ok();
    let linked = linked.and_then(|path| {
        Some(path.to_str()?.rsplit_once("zoneinfo/")?.1.trim_start_matches("posix/").to_owned())
    });
    let named = || Some(fs::read_to_string("/etc/timezone").ok()?.trim().to_owned());
    let zone =
        linked.or_else(named).or_else(|| (!Path::new("/etc/localtime").exists()).then(|| "UTC".to_owned()));
    zone.ok_or_else(|| {
        ImportError::usage("/etc/localtime does not name the zone of this host: give it with --tz")
    })
}

/// Runs a program of the host, and gives its output.
pub(crate) fn run(program: &str, arguments: &[&str]) -> Result<Vec<u8>, String> {
    let called = format!("`{program} {}`", arguments.join(" "));
    let mut command = Command::new(program);
    // An executor has the PATH of /etc/environment, which may lack these.
    command.env(
        "PATH",
        std::env::var("PATH").map_or_else(|_| USUAL_PATH.to_owned(), |own| format!("{own}:{USUAL_PATH}")),
    );
    // Times are read as UTC. The variable of Debian's `crontab` would add a header to its listing.
    command
        .args(arguments)
        .env("TZ", "UTC")
        .env("LC_ALL", "C")
        .env_remove("CRONTAB_NOHEADER")
        .stdin(Stdio::null());
    let (tell, told) = std::sync::mpsc::channel();
    let waiting = std::thread::Builder::new().spawn(move || tell.send(command.output()));
    waiting.map_err(|error| format!("cannot run {called}: {error}"))?;
    match told.recv_timeout(PROGRAM_MAX) {
        Ok(Ok(output)) if output.status.success() => Ok(output.stdout),
        Ok(Ok(output)) => {
            Err(format!("{called} has failed: {}", String::from_utf8_lossy(&output.stderr).trim()))
        }
        Ok(Err(error)) => Err(format!("cannot run {called}: {error}")),
        Err(_) => Err(format!("{called} has not ended within a minute")),
    }
}

/// The next content of a file, on its disk under a name that cron and systemd ignore.
pub(crate) struct Staged {
    path: PathBuf,
    staged: PathBuf,
}

impl Staged {
    /// The content gets the owner and the rights of the present file. `mode` is for a new one.
    pub(crate) fn new(path: &Path, bytes: &[u8], mode: u32) -> io::Result<Self> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let this = Self { path: path.to_owned(), staged: path.with_file_name(format!(".{name}.belfry~")) };
        // A command that was killed may have left one.
        let _ = fs::remove_file(&this.staged);
        let mut file = File::options().write(true).create_new(true).mode(mode).open(&this.staged)?;
        if let Ok(former) = path.metadata() {
            fchown(&file, Some(former.uid()), Some(former.gid()))?;
            file.set_permissions(former.permissions())?;
            for attribute in ATTRIBUTES {
                let mut value = [0; 4096];
                if let Ok(length) = getxattr(path, attribute, &mut value[..]) {
                    fsetxattr(&file, attribute, &value[..length], XattrFlags::empty())?;
                }
            }
        }
        file.write_all(bytes)?;
        file.sync_all()?;
        Ok(this)
    }

    /// Replaces the file. After an error it is as before.
    pub(crate) fn replace(&self) -> io::Result<()> {
        fs::rename(&self.staged, &self.path)
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        // It is gone if it has replaced the file.
        let _ = fs::remove_file(&self.staged);
    }
}

/// Writes a file in one step, so that it outlasts a power cut.
pub(crate) fn write(path: &Path, bytes: &[u8], mode: u32) -> Result<(), String> {
    let written = Staged::new(path, bytes, mode).and_then(|staged| staged.replace());
    written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    sync_folder_of(path)
}

/// Makes the name of a file, or its removal, outlast a power cut.
pub(crate) fn sync_folder_of(path: &Path) -> Result<(), String> {
    let folder = path.parent().unwrap_or(path);
    File::open(folder)
        .and_then(|folder| folder.sync_all())
        .map_err(|error| format!("cannot sync {}: {error}", folder.display()))
}
