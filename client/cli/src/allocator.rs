//! The allocator of the program.

use std::env;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

/// The allocator of the system took a sixth of the CPU time of a storm. That of musl, which static binaries
/// have, is slower still.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Milliseconds for which mimalloc keeps freed memory. Its default of a second adds 130 MiB to the peak of a full node.
const PURGE_DELAY: (&str, &str) = ("MIMALLOC_PURGE_DELAY", "10");
/// A larger node has room for that. It keeps the default, which makes a storm a tenth faster.
const SMALL_NODE_BYTES_MAX: u64 = 4 << 30;

/// Starts a small node again in the same process, unless it has [`PURGE_DELAY`].
///
/// mimalloc reads that variable before `main`, and has no safe function that sets it.
pub(crate) fn restart_with_short_purge_delay() {
    if belfry_server::memory::bytes_max() > SMALL_NODE_BYTES_MAX {
        return;
    }
    let ((variable, millis), mut words) = (PURGE_DELAY, env::args_os());
    if let (None, Ok(program), Some(name)) = (env::var_os(variable), env::current_exe(), words.next()) {
        // This returns only if it fails. The node then runs with the default.
        let _failure = Command::new(program).arg0(name).args(words).env(variable, millis).exec();
    }
}
