//! The limit of open files of an executor.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Files of one run: its input, its output and the process itself, and as many again while it starts.
const FILES_PER_SLOT: u64 = 8;
/// Files of the executor itself, with room to spare.
pub(super) const FILES_BESIDE: u64 = 256;

/// Raises the limit of open files to the number that the slots need and `beside` more, as far as the system allows.
///
/// The limit is no higher, because commands inherit it. Some programs loop over all possible file numbers, of
/// which containers allow a thousand million.
pub(crate) fn make_room(slots: u32, beside: u64) {
    let needed = u64::from(slots) * FILES_PER_SLOT + beside;
    let raised = getrlimit(Resource::RLIMIT_NOFILE).and_then(|(soft, hard)| {
        let allowed = soft.max(needed.min(hard));
        setrlimit(Resource::RLIMIT_NOFILE, allowed, hard).map(|()| allowed)
    });
    match raised {
        Ok(allowed) if allowed >= needed => {}
        Ok(allowed) => tracing::warn!(
            allowed,
            needed,
            slots,
            "the open-file limit is too low for this many slots: raise the hard limit (LimitNOFILE of systemd) or use fewer slots"
        ),
        Err(error) => tracing::warn!(%error, "cannot raise the open-file limit"),
    }
}
