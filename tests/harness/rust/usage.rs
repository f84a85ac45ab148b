//! The usage of processes: memory, CPU, disk.

use std::path::Path;

use anyhow::Context as _;

/// The resident memory of a process, by /proc (proc(5)).
pub fn memory_kib(pid: u32) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let memory = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    Ok(memory.and_then(|rest| rest.split_whitespace().next()).context("no VmRSS")?.parse()?)
}

/// The greatest resident memory of a process so far.
pub fn peak_bytes(pid: u32) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let peak =
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")).context("the process has ended")?;
    Ok(peak.trim().trim_end_matches(" kB").parse::<u64>()? * 1024)
}

/// User and system time of a process so far: fields 14 and 15 of /proc/PID/stat, in clock ticks of 10 ms
/// (proc_pid_stat(5)).
pub fn cpu_ms(pid: u32) -> anyhow::Result<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    let fields: Vec<_> = after_name.split_whitespace().collect();
    let ticks = |field: usize| -> anyhow::Result<u64> { Ok(fields.get(field - 3).unwrap_or(&"").parse()?) };
    Ok((ticks(14)? + ticks(15)?) * 10)
}

/// Bytes that the files of a folder take on the disk.
pub fn of_folder(folder: &Path) -> anyhow::Result<u64> {
    use std::os::unix::fs::MetadataExt as _;
    let mut bytes = 0;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        bytes += match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => of_folder(&entry.path())?,
            Ok(metadata) => metadata.blocks() * 512,
            // The file was deleted after the folder was read.
            Err(_) => 0,
        };
    }
    Ok(bytes)
}
