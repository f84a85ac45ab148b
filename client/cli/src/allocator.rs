//! The allocator of the program.

use std::ffi::c_long;

use mimalloc::sys::mi_option_purge_delay;

/// The allocator of the system took a sixth of the CPU time of a storm. That of musl, which static binaries
/// have, is slower still.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Milliseconds for which a small node keeps freed memory. mimalloc's default of a second adds 130 MiB to the peak of a full node.
const SHORT_PURGE_DELAY: c_long = 10;
/// A larger node has room for that. It keeps the default, which makes a storm a tenth faster.
const SMALL_NODE_BYTES_MAX: u64 = 4 << 30;

/// Lets a node with little memory give freed pages back at once.
pub(crate) fn fit_to_node(bytes_max: u64) {
    if bytes_max <= SMALL_NODE_BYTES_MAX {
        mimalloc::option_set(mi_option_purge_delay, SHORT_PURGE_DELAY);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_small_node_has_a_short_purge_delay() {
        let delays = [5 << 30, 1 << 30].map(|bytes| {
            fit_to_node(bytes);
            mimalloc::option_get(mi_option_purge_delay)
        });
        assert_eq!(delays, [1000, 10]);
    }
}
