//! The resources that this process uses, and the room on its disk.

use std::fs;
use std::time::Duration;

use nix::sys::resource::{Resource, UsageWho, getrlimit, getrusage};
use nix::sys::time::{TimeVal, TimeValLike as _};

pub use crate::store::DiskRoom;

/// Ticks in a second, in which Linux tells the start of a process (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

/// The use of the system by a process. Systems without Linux's /proc, such as macOS, tell only a part of it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProcessUsage {
    /// User and system CPU time since its start.
    pub cpu: Duration,
    /// Resident memory.
    pub resident_bytes: Option<u64>,
    /// Time from the beginning of 1970 to its start.
    pub started_at: Option<Duration>,
    /// Files and connections that it has open.
    pub open_files: Option<u64>,
    /// Files and connections that it may have open.
    pub open_files_max: Option<u64>,
}

impl ProcessUsage {
    /// Reads the usage of this process. Returns `None` if the system does not tell it.
    pub fn read() -> Option<Self> {
        let usage = getrusage(UsageWho::RUSAGE_SELF).ok()?;
        let read = |path| fs::read_to_string(path).ok();
        let stats = read("/proc/self/stat").zip(read("/proc/stat"));
        let files = fs::read_dir("/proc/self/fd").or_else(|_| fs::read_dir("/dev/fd"));
        Some(Self {
            cpu: duration(usage.user_time()) + duration(usage.system_time()),
            resident_bytes: read("/proc/self/status").and_then(|status| resident_bytes(&status)),
            started_at: stats.and_then(|(of_process, of_system)| started_at(&of_process, &of_system)),
            open_files: files.ok().map(|files| files.count() as u64),
            open_files_max: open_files_max(),
        })
    }
}

/// The number of files and connections that this process may have open.
pub(crate) fn open_files_max() -> Option<u64> {
    getrlimit(Resource::RLIMIT_NOFILE).ok().map(|(soft, _hard)| soft)
}

fn duration(time: TimeVal) -> Duration {
    Duration::from_micros(time.num_microseconds().unsigned_abs())
}

/// Reads the line `VmRSS:     5432 kB` (proc_pid_status(5)).
fn resident_bytes(status: &str) -> Option<u64> {
    let rest = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: u64 = rest.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib * 1024)
}

/// Reads the start of a process: its 22nd value, counted in ticks since the boot (proc_pid_stat(5)). The
/// second value is a name that may contain blanks and brackets.
fn started_at(of_process: &str, of_system: &str) -> Option<Duration> {
    let (_, values) = of_process.rsplit_once(") ")?;
    let ticks: f64 = values.split(' ').nth(19)?.parse().ok()?;
    let booted_at: f64 =
        of_system.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()?;
    Duration::try_from_secs_f64(booted_at + ticks / TICKS_PER_SECOND).ok()
}

#[cfg(test)]
mod tests {
    use std::time::{SystemTime, UNIX_EPOCH};

    use super::*;

    #[test]
    fn reads_what_the_kernel_writes() {
        assert_eq!(resident_bytes("VmHWM:\t 9000 kB\nVmRSS:\t    5432 kB\n"), Some(5432 * 1024));
        assert_eq!(resident_bytes("VmHWM:\t 9000 kB\n"), None);
    }

    #[test]
    fn a_name_with_brackets_is_no_value() {
        let of_process = "7 (a) b) S 1 7 7 0 -1 4194304 1 0 0 0 1 2 0 0 20 0 9 0 250 1 2";
        let started_at = started_at(of_process, "cpu 1 2\nbtime 1700000000\n");
        assert_eq!(started_at, Some(Duration::from_millis(1_700_000_002_500)));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn this_process_takes_something() {
        let usage = ProcessUsage::read().unwrap();
        assert!(
            usage.resident_bytes > Some(0)
                && usage.open_files > Some(0)
                && usage.open_files <= usage.open_files_max
        );
        let age = SystemTime::now().duration_since(UNIX_EPOCH + usage.started_at.unwrap()).unwrap();
        assert!(age < Duration::from_secs(86_400), "{age:?}");
    }
}
