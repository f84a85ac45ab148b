//! Ends a test that hangs. Rust's test runner has no limit of its own, and any read of a pipe or a socket can wait for ever.

use std::cell::OnceCell;
use std::io::Write as _;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// Several times the duration of the longest test on two slow processors.
const LIMIT: Duration = Duration::from_secs(15 * 60);

/// Fails the whole program if the calling test does not end within [`LIMIT`]. Outside of a test it does nothing.
pub fn watch_this_test() {
    thread_local! {
        static WATCH: OnceCell<Sender<()>> = const { OnceCell::new() };
    }
    // The runner gives each test a thread of its own, with the test's path as its name.
    let Some(test) = std::thread::current().name().filter(|name| name.contains("::")).map(str::to_owned)
    else {
        return;
    };
    WATCH.with(|watch| _ = watch.get_or_init(|| unless_dropped(LIMIT, move || give_up(&test))));
}

/// Calls `expired` after `limit`, unless the result has been dropped by then.
fn unless_dropped(limit: Duration, expired: impl FnOnce() + Send + 'static) -> Sender<()> {
    let (alive, ended) = mpsc::channel();
    std::thread::spawn(move || {
        if ended.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
            expired();
        }
    });
    alive
}

fn give_up(test: &str) {
    // The runner would capture `eprintln`, and never print it.
    let _ = writeln!(std::io::stderr(), "\ntest {test} has not ended within {LIMIT:?}");
    // An exit runs no destructors, so nothing else would end the nodes.
    for thread in std::fs::read_dir("/proc/self/task").into_iter().flatten().flatten() {
        let children = std::fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        for child in children.split_whitespace().flat_map(str::parse) {
            let _ = kill(Pid::from_raw(child), Signal::SIGKILL);
        }
    }
    std::process::exit(101);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_watch_that_is_kept_expires() {
        let (tell, told) = mpsc::channel();
        let also = tell.clone();
        drop(unless_dropped(LIMIT, move || also.send("dropped").unwrap()));
        let _kept = unless_dropped(Duration::ZERO, move || tell.send("kept").unwrap());
        assert_eq!(told.recv_timeout(LIMIT), Ok("kept"));
        assert_eq!(told.recv_timeout(LIMIT), Err(RecvTimeoutError::Disconnected));
    }
}
