//! The memory that this node may use. Quotas follow from it, and so does the number of calls that work at once.

use std::fs;
use std::num::NonZero;
use std::path::Path;
use std::sync::LazyLock;

use nix::sys::resource::{Resource, getrlimit};

/// The variable that names the memory where the system sets no limit, such as the request of a pod. It is no key of the
/// configuration, because an older release in the same pod would refuse that.
const VARIABLE: &str = "BELFRY_MEMORY_BYTES";

/// The least of the variable, the limits of this process and its control groups, and the memory of the machine.
pub fn bytes_max() -> u64 {
    let of_process = getrlimit(Resource::RLIMIT_DATA).ok().map(|(soft, _hard)| soft);
    let of_system = of_system(|path| fs::read_to_string(path).ok());
    [declared(), of_process, of_system]
        .into_iter()
        .flatten()
        .filter(|bytes| *bytes > 0)
        .min()
        .unwrap_or(u64::MAX)
}

/// The memory of a node for each processor that works on calls. A judgement or a forecast of consequences takes about 50 MiB, and
/// the quotas were measured with two processors in 1 GiB.
const BYTES_PER_PROCESSOR: u64 = 512 << 20;

/// The number of processors that may work on calls. A small pod on a large host must not use them all.
pub(crate) fn processors_for_calls() -> usize {
    static COUNT: LazyLock<usize> = LazyLock::new(|| {
        processors_within(bytes_max(), std::thread::available_parallelism().map_or(1, NonZero::get))
    });
    *COUNT
}

fn processors_within(bytes: u64, present: usize) -> usize {
    present.min(usize::try_from(bytes / BYTES_PER_PROCESSOR).unwrap_or(usize::MAX).max(2))
}

fn declared() -> Option<u64> {
    let value = std::env::var(VARIABLE).ok()?;
    let bytes = value.trim().parse().ok();
    if bytes.is_none() {
        tracing::warn!(value, "{VARIABLE} is ignored: it must be a number of bytes, such as 1073741824");
    }
    bytes
}

/// Reads the files of Linux: proc_meminfo(5), and cgroups(7) in both versions.
fn of_system(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let meminfo = read(Path::new("/proc/meminfo"))?;
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let mut least = total.split_whitespace().next()?.parse::<u64>().ok()?.saturating_mul(1024);
    for line in read(Path::new("/proc/self/cgroup")).unwrap_or_default().lines() {
        let (root, group, files) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            // Above `memory.high` the node is throttled, which costs it its elections.
            [_, "", group] => ("/sys/fs/cgroup", group, ["memory.max", "memory.high"]),
            // `memory.stat` also has the limits of the groups that a container cannot see.
            [_, "memory", group] => {
                ("/sys/fs/cgroup/memory", group, ["memory.limit_in_bytes", "memory.stat"])
            }
            _ => continue,
        };
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        let paths = groups.flat_map(|group| files.map(|file| Path::new(root).join(group).join(file)));
        let limits = paths.filter_map(|path| {
            read(&path)?
                .lines()
                .find_map(|it| it.trim_start_matches("hierarchical_memory_limit ").parse().ok())
        });
        least = limits.fold(least, u64::min);
    }
    Some(least)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        let own = [("/proc/meminfo", "MemTotal:    8 kB\nMemFree: 1 kB\n"), ("/proc/self/cgroup", groups)];
        of_system(|path| {
            Some(own.iter().chain(files).find(|(name, _)| Path::new(name) == path)?.1.to_owned())
        })
    }

    #[test]
    fn a_small_node_on_a_large_host_works_on_few_calls_at_once() {
        let sizes = [(256, 64), (1024, 64), (8192, 64), (8192, 4), (1024, 1)];
        assert_eq!(sizes.map(|(mib, present)| processors_within(mib << 20, present)), [2, 2, 16, 4, 1]);
    }

    #[test]
    fn the_least_limit_of_the_machine_and_the_control_groups_counts() {
        assert_eq!(check("0::/\n", &[("/sys/fs/cgroup/memory.max", "max\n")]), Some(8192));
        let nested = [("/sys/fs/cgroup/a/b/memory.max", "max\n"), ("/sys/fs/cgroup/a/memory.max", "500\n")];
        assert_eq!(check("0::/a/b\n", &nested), Some(500));
        let in_container = [("/sys/fs/cgroup/memory/memory.limit_in_bytes", "700\n")];
        assert_eq!(check("5:cpu:/docker/1\n4:memory:/docker/1\n", &in_container), Some(700));
        let throttled = [("/sys/fs/cgroup/a/memory.max", "900\n"), ("/sys/fs/cgroup/a/memory.high", "600\n")];
        assert_eq!(check("0::/a/b\n", &throttled), Some(600));
        let above = [("/sys/fs/cgroup/memory/memory.stat", "cache 5\nhierarchical_memory_limit 400\n")];
        assert_eq!(check("4:memory:/docker/1\n", &above), Some(400));
    }
}
