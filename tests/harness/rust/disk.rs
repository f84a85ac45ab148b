//! A small disk in memory, to be filled, and a disk that refuses writes. Both need root.
//!
//! The name of a disk has the process id of its test, so that the next test can unmount the disks of killed
//! ones.

use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use nix::unistd::geteuid;
use tempfile::TempDir;

/// Prefix of the names of these disks.
const PREFIX: &str = "belfry-test-";
/// Name of the file that fills a disk.
const FILLER: &str = "filler";

/// A file system of few megabytes in the place of a folder. Unmounted when dropped.
pub struct SmallDisk {
    folder: PathBuf,
}

impl SmallDisk {
    /// Returns an error if this machine cannot make such a disk.
    pub fn possible() -> anyhow::Result<()> {
        ensure!(geteuid().is_root(), "mounting a small disk needs root");
        unmount_stale()?;
        let probe = tempfile::tempdir()?;
        drop(Self::mount(probe.path(), 1)?);
        Ok(())
    }

    /// Puts a disk of this size in the place of a folder, and moves the content of the folder onto it.
    pub fn in_place_of(folder: &Path, mebibytes: u64) -> anyhow::Result<Self> {
        let aside = folder.with_extension("aside");
        std::fs::rename(folder, &aside)?;
        std::fs::create_dir(folder)?;
        let disk = Self::mount(folder, mebibytes)?;
        run("cp", &["-a", &format!("{}/.", aside.display()), &folder.to_string_lossy()])?;
        std::fs::remove_dir_all(aside)?;
        Ok(disk)
    }

    fn mount(folder: &Path, mebibytes: u64) -> anyhow::Result<Self> {
        let size = format!("size={mebibytes}m");
        let name = format!("{PREFIX}{}", std::process::id());
        run("mount", &["-t", "tmpfs", "-o", &size, &name, &folder.to_string_lossy()])?;
        Ok(Self { folder: folder.to_owned() })
    }

    /// Fills the disk until the system reports that it is full.
    pub fn fill(&self) -> anyhow::Result<()> {
        let mut file = OpenOptions::new().create(true).append(true).open(self.folder.join(FILLER))?;
        for size in [64 * 1024, 1024, 1] {
            let piece = vec![0; size];
            loop {
                match file.write_all(&piece) {
                    Ok(()) => {}
                    Err(error) if error.kind() == ErrorKind::StorageFull => break,
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(())
    }

    /// Fills the disk, and leaves room for so many bytes.
    pub fn fill_but(&self, bytes: u64) -> anyhow::Result<()> {
        self.fill()?;
        let file = OpenOptions::new().write(true).open(self.folder.join(FILLER))?;
        Ok(file.set_len(file.metadata()?.len().saturating_sub(bytes))?)
    }

    /// Frees the space again.
    pub fn free(&self) -> anyhow::Result<()> {
        Ok(std::fs::remove_file(self.folder.join(FILLER))?)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily: a node that is about to be killed may still have files open.
        let _ = run("umount", &["-l", &self.folder.to_string_lossy()]);
    }
}

/// ext4 on a loop device whose file lies on a [`SmallDisk`]. Once the small disk is full, the device refuses
/// writes to new places, after the system has accepted them from the program. A disk that breaks does this
/// too, and a thin volume that cannot grow.
pub struct FailingDisk {
    backing: SmallDisk,
    /// Holds the folder of the backing disk and the one that is mounted.
    folder: TempDir,
}

impl FailingDisk {
    /// A disk of 64 MiB, of which 24 can be written.
    pub fn new() -> anyhow::Result<Self> {
        SmallDisk::possible()?;
        let folder = tempfile::tempdir()?;
        let below = folder.path().join("below");
        std::fs::create_dir(&below)?;
        std::fs::create_dir(folder.path().join("on"))?;
        let disk = Self { backing: SmallDisk::mount(&below, 24)?, folder };
        let image = disk.image();
        File::create(&image)?.set_len(64 << 20)?;
        // Make no journal: an error in it would end the whole file system.
        run("mkfs.ext4", &["-q", "-F", "-O", "^has_journal", &image])?;
        disk.mount()?;
        Ok(disk)
    }

    /// The folder that it is mounted on.
    pub fn path(&self) -> PathBuf {
        self.folder.path().join("on")
    }

    fn image(&self) -> String {
        self.backing.folder.join("image").to_string_lossy().into_owned()
    }

    fn mount(&self) -> anyhow::Result<()> {
        let device = run("losetup", &["-f", "--show", &self.image()])?;
        let device = device.trim();
        let name = device.rsplit('/').next().unwrap_or_default();
        // Limit the size of writes. Of a larger one the device would write only the part that has a place,
        // and report a success.
        std::fs::write(format!("/sys/block/{name}/queue/max_sectors_kb"), "4")?;
        let mounted = run("mount", &[device, &self.path().to_string_lossy()]);
        // Detach the device as soon as its last use ends.
        run("losetup", &["-d", device])?;
        mounted.map(drop)
    }

    /// Makes the disk refuse writes to new places.
    pub fn fail(&self) -> anyhow::Result<()> {
        self.backing.fill()
    }

    /// Makes the disk accept all writes again.
    pub fn mend(&self) -> anyhow::Result<()> {
        self.backing.free()
    }

    /// Mounts the disk anew, so that the system loses its cache as in a power cut.
    pub fn mount_anew(&self) -> anyhow::Result<()> {
        run("umount", &[&self.path().to_string_lossy()])?;
        self.mount()
    }
}

impl Drop for FailingDisk {
    fn drop(&mut self) {
        let _ = run("umount", &["-l", &self.path().to_string_lossy()]);
    }
}

/// Unmounts the disks of tests that were killed.
fn unmount_stale() -> anyhow::Result<()> {
    for line in std::fs::read_to_string("/proc/mounts")?.lines() {
        let mut words = line.split(' ');
        let (Some(name), Some(folder)) = (words.next(), words.next()) else { continue };
        let owner = name.strip_prefix(PREFIX).and_then(|owner| owner.parse::<u32>().ok());
        if owner.is_some_and(|owner| !Path::new(&format!("/proc/{owner}")).exists()) {
            // Ignore an error: another test may unmount it at the same time.
            let _ = run("umount", &["-l", folder]);
        }
    }
    Ok(())
}

/// Turns one bit of a file.
pub fn flip_a_bit(path: &Path, at: usize) -> anyhow::Result<()> {
    let mut content = std::fs::read(path)?;
    let byte = content.get_mut(at).with_context(|| format!("{} is shorter", path.display()))?;
    *byte ^= 0x10;
    Ok(std::fs::write(path, content)?)
}

/// Cuts a file as a torn write does.
pub fn cut(path: &Path, length: u64) -> anyhow::Result<()> {
    Ok(File::options().write(true).open(path)?.set_len(length)?)
}

fn run(program: &str, arguments: &[&str]) -> anyhow::Result<String> {
    let output = Command::new(program).args(arguments).output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`{program} {}` failed: {}", arguments.join(" "), said.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
